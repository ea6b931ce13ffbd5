//! Who may send to a temporary queue or topic (AU-16): its maker's user, users who were given a request that names it, and those
//! whom entries allow it. Its name is no right.
//!
//! A request counts only if its own sender could have answered it. Else somebody who knows the name could send a request to himself.

use super::Subject;
use crate::federation;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::Role;
use postroad_access::Person;
use postroad_model::definition::Right;
use postroad_model::id::StoreKey;
use postroad_model::login::user_name;
use postroad_model::message::Message;
use postroad_model::refusal::Refusal;
use postroad_record::{Record, StoredEvent};
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::cell::RefCell;

/// The latest pairs of user and temporary destination that are remembered at least. Twice as many are at most.
const REMEMBERED: usize = 50_000;
/// The same for those on disk.
const KEPT: usize = 10_000;
/// Bytes of the longest name and broker that are remembered. Real ones are shorter.
const LONGEST: usize = 128;

/// A temporary queue or topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReplyTo {
    pub(super) name: String,
    /// Its broker; `None`: this one.
    broker: Option<String>,
    pub(super) is_topic: bool,
}

impl ReplyTo {
    fn key_for(&self, user: &str) -> Box<str> {
        format!("{}@{}\0{user}", self.name, self.broker.as_deref().unwrap_or_default()).into()
    }
}

/// The latest keys: the newer half, and the older one. Nobody tells this broker when a destination of another one ends, so the oldest
/// are forgotten.
#[derive(Debug, Default)]
struct Latest<const HALF: usize>([TrackedMap<Box<str>, ()>; 2]);

impl<const HALF: usize> Latest<HALF> {
    fn insert(&mut self, key: Box<str>) {
        let [newer, older] = &mut self.0;
        if newer.insert(key, ()).is_none() && newer.len() >= HALF {
            *older = std::mem::take(newer);
        }
    }

    fn contains(&self, key: &str) -> bool {
        self.0.iter().any(|half| half.contains_key(key))
    }
}

/// Who was given a request that names which temporary destination. Deliveries only look at the state, hence the cells.
#[derive(Debug, Default)]
pub(super) struct Requests {
    seen: RefCell<Latest<REMEMBERED>>,
    /// Those for destinations of other brokers, which outlive a restart of this one.
    kept: Latest<KEPT>,
    /// Those that are to be kept at the end of the turn.
    unwritten: RefCell<Vec<String>>,
}

impl Requests {
    fn note(&self, to: &ReplyTo, user: &str) {
        let key = to.key_for(user);
        if to.broker.is_some() && !self.kept.0[0].contains_key(&key) {
            let mut unwritten = self.unwritten.borrow_mut();
            if unwritten.last().is_none_or(|last| **last != *key) {
                unwritten.push(key.to_string());
            }
        }
        self.seen.borrow_mut().insert(key);
    }

    /// Whether it is remembered. One that is used counts as new.
    fn recall(&self, to: &ReplyTo, user: &str) -> bool {
        let key = to.key_for(user);
        let is_known = self.seen.borrow().contains(&key) || self.kept.contains(&key);
        if is_known {
            self.note(to, user);
        }
        is_known
    }

    /// The records of a checkpoint. The older half is full or empty, so they bring back the same halves.
    pub(super) fn visit(&self, sink: &mut Sink<'_>) {
        for half in self.kept.0.iter().rev() {
            sink.each(half, |key, (), visit| visit(Record::MayAnswer { key: key.to_string() }));
        }
    }
}

impl Storage {
    /// Writes who was given requests in this turn. It is a step of its own, for which no delivery waits.
    #[inline]
    pub(crate) fn keep_requests(&mut self) {
        if !self.state.access.requests.unwritten.get_mut().is_empty() {
            self.write_requests();
        }
    }

    #[cold]
    fn write_requests(&mut self) {
        for key in self.state.access.requests.unwritten.take() {
            let is_kept = self.state.access.requests.kept.0[0].contains_key(key.as_str());
            if !is_kept && !self.state.runtime.disk.is_full {
                self.record(Record::MayAnswer { key }, true);
                self.work.end_long_step();
            }
        }
        self.work.commit();
    }
}

impl State {
    /// Applies [`Record::MayAnswer`].
    pub(crate) fn apply_may_answer(&mut self, key: String) {
        self.access.requests.kept.insert(key.into());
    }

    pub(super) fn temporary_named(&self, name: &str) -> Option<&Store> {
        let key = Role::of(name)
            .is_temporary()
            .then(|| self.queues.get(name).or_else(|| self.channels.get(name)))??;
        self.store(*key)
    }

    /// What a right to send to a temporary destination of this broker, or of another one, is about.
    pub(crate) fn temporary_subject(&self, name: &str, broker: Option<&str>) -> Subject {
        let broker = broker.filter(|broker| *broker != self.settings.name).map(str::to_owned);
        let is_topic = broker.is_none() && self.channels.contains_key(name);
        Subject::Temporary(Box::new(ReplyTo { name: name.to_owned(), broker, is_topic }))
    }

    /// Whether this is an attempt to read the temporary destination of another user.
    pub(super) fn is_foreign_temporary(&self, person: Person<'_>, right: Right, subject: &Subject) -> bool {
        let (Subject::Queue(name) | Subject::Topic(name) | Subject::Topics(name)) = subject else {
            return false;
        };
        matches!(right, Right::Browse | Right::Receive)
            && !person.is_admin()
            && self
                .temporary_named(name)
                .and_then(Store::maker_user)
                .is_some_and(|maker| maker != person.user)
    }

    /// Whether somebody may send there without an entry that says so.
    pub(super) fn may_answer(&self, person: Person<'_>, to: &ReplyTo) -> bool {
        let is_own = || match &to.broker {
            None => {
                let maker = self.temporary_named(&to.name).and_then(Store::maker_user);
                maker == Some(person.user) && self.has_some_right(person)
            }
            Some(broker) => federation::is_reached_as(self, person.user, &to.name, broker),
        };
        self.access.requests.recall(to, person.user) || is_own()
    }

    pub(crate) fn has_some_right(&self, person: Person<'_>) -> bool {
        let mut allowed = self
            .access
            .entries
            .of(person)
            .filter(|(.., entry)| person.is(&entry.who))
            .flat_map(|(.., entry)| &entry.allow);
        allowed.any(|right| matches!(right, Right::Send | Right::Receive))
    }

    /// Refuses a user who may not send to the temporary destination that was made for its producer.
    pub(crate) fn check_own_temporary(&self, user: &str, store: StoreKey) -> Result<(), Refusal> {
        let store = self.store(store).filter(|store| store.owner.is_some() && self.knows_users());
        store.map_or(Ok(()), |store| {
            self.check_right(user, Right::Send, &self.temporary_subject(&store.name, None))
        })
    }

    /// A user or a neighbour is given a message: it may answer.
    #[inline(never)]
    pub(crate) fn note_request(&self, user: &str, event: &StoredEvent, message: &Message) {
        let names_one = message.reply_to().is_some_and(|to| to.contains("$tmp."));
        if names_one
            && event.report_options().may_return()
            && self.person(user).is_some()
            && let Some(Subject::Temporary(to)) = self.subject_of_reply(message)
            && to.name.len() + to.broker.as_ref().map_or(0, String::len) <= LONGEST
        {
            self.access.requests.note(&to, user_name(user));
        }
    }
}
