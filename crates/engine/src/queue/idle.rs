//! The idle selectors of a queue: consumers that want none of its present messages (QU-22).
//!
//! They share one cursor, and an index of their selectors finds those that a new message matches. So a message costs the same with
//! ten waiting requesters as with a thousand. A member's own cursor stays valid, and it can leave at any time.

use crate::command::ConsumerKey;
use postroad_selector::{Selector, SelectorIndex};
use postroad_store::cursor::Cursor;
use std::collections::BTreeMap;

/// The idle selectors among the consumers of one priority. Consumers are known by their numbers in the ring.
#[derive(Debug, Default)]
pub(crate) struct IdleSelectors {
    /// No member takes a message that this cursor has passed.
    pub(super) cursor: Cursor,
    index: SelectorIndex<u64>,
    members: BTreeMap<u64, Selector>,
    /// The consumers with window that are no members.
    pub(super) others: BTreeMap<u64, ConsumerKey>,
}

impl IdleSelectors {
    /// No members, beside these consumers with window.
    pub(super) fn new(open: BTreeMap<u64, ConsumerKey>) -> Self {
        Self { others: open, ..Self::default() }
    }

    /// Adds a consumer whose cursor has passed every deliverable message.
    pub(super) fn join(&mut self, number: u64, selector: &Selector, cursor: &Cursor) {
        if self.members.is_empty() {
            self.cursor = cursor.clone();
        }
        self.index.insert(selector, number);
        self.members.insert(number, selector.clone());
        self.others.remove(&number);
    }

    /// Removes a member. `open` is its key if it has window.
    pub(super) fn leave(&mut self, number: u64, open: Option<ConsumerKey>) {
        if let Some(selector) = self.members.remove(&number) {
            self.index.remove(&selector, &number);
        }
        self.set_open(number, open);
    }

    /// A consumer has window, or has none.
    pub(super) fn set_open(&mut self, number: u64, open: Option<ConsumerKey>) {
        match open.filter(|_| !self.has(number)) {
            Some(consumer) => self.others.insert(number, consumer),
            None => self.others.remove(&number),
        };
    }

    pub(super) fn has(&self, number: u64) -> bool {
        self.members.contains_key(&number)
    }

    /// The selectors of the members.
    pub(super) const fn index(&self) -> &SelectorIndex<u64> {
        &self.index
    }
}
