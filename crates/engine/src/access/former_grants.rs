//! The permissions of a deleted user don't pass to a new user of that name (USR-7).
//!
//! A deletion only marks the entries: they still fill the user's subscriptions, and the user may return to the file (USR-6). They
//! lose their `allow` when another user gets the name.

use super::users::removed_user;
use crate::broker::Broker;
use crate::definition::{self, Defined};
use crate::state::State;
use crate::storage::Storage;
use postroad_access::{ADMIN, Person};
use postroad_model::definition::{AuthoritySettings, Definition, Noun, Plain, Right};
use postroad_model::refusal::Refusal;
use postroad_record::{Fact, MadeBy, Record};
use std::collections::BTreeMap;

/// The entry that keeps `connect` restricted when the last entry that allows it is revoked.
const CONNECT_ENTRY: &str = "connect-restricted";

impl State {
    /// The entries that allow something to this user by name.
    pub(super) fn grants_to(&self, user: &str) -> Vec<String> {
        let entries = self.access.entries.of(Person { user, groups: &[] });
        let own = entries.filter(|(.., entry)| entry.who != "anyone" && !entry.allow.is_empty());
        own.map(|(_, name, _)| name.to_owned()).collect()
    }

    /// The entries that were written for an earlier user of this name.
    fn former_grants(&self, user: &str) -> Vec<String> {
        let marked = self.facts.former_grants.iter().filter(|(_, owner)| removed_user(owner) == Some(user));
        marked.map(|(entry, _)| entry.clone()).collect()
    }

    /// Refuses a new user while an entry for an earlier one can't be changed at run time.
    pub(crate) fn check_former_grants(&self, user: &str) -> Result<(), Refusal> {
        let entries = self.former_grants(user);
        entries.iter().try_for_each(|entry| definition::check_changeable(self, Noun::Authority, entry))
    }
}

impl Storage {
    /// Marks the entries of a deleted user with the principal that stands for it.
    pub(super) fn mark_former_grants(&mut self, user: &str, former: &str) {
        for entry in self.state.grants_to(user) {
            if !self.state.facts.former_grants.contains_key(&entry) {
                self.record_fact(Fact::FormerGrant { entry, principal: Some(former.to_owned()) });
            }
        }
    }

    /// Removes the mark of an entry. One that is written again is meant for the next user of its name.
    pub(crate) fn unmark_former_grant(&mut self, entry: &str) {
        if self.state.facts.former_grants.contains_key(entry) {
            self.record_fact(Fact::FormerGrant { entry: entry.to_owned(), principal: None });
        }
    }

    /// Takes the `allow` from an entry, and deletes one that denies nothing.
    fn revoke(&mut self, name: &str, user: &str) {
        self.unmark_former_grant(name);
        let Some(Defined { definition: Definition::Authority(mut entry), made_by }) =
            self.state.definitions.get(&(Noun::Authority, name.to_owned())).cloned()
        else {
            return;
        };
        // A release that does not know the mark may have changed the entry.
        if !(Person { user, groups: &[] }).is(&entry.who) || entry.who == "anyone" {
            return;
        }
        let (allowed, name) = (std::mem::take(&mut entry.allow), name.to_owned());
        tracing::warn!(
            user,
            entry = name,
            "revoked the permissions of a deleted user, because a new user has its name"
        );
        let record = match entry.deny.is_empty() {
            true => Record::Undefined { noun: Noun::Authority, name },
            false => Record::Defined { name, definition: entry.wrap(), made_by },
        };
        self.record(record, true);
        if allowed.contains(&Right::Connect) && !self.state.access.entries.allows_some(Right::Connect) {
            self.restrict_connect();
        }
    }

    /// Every user may connect while no entry allows it. Administrators always may, so this entry grants nothing.
    fn restrict_connect(&mut self) {
        let mut name = CONNECT_ENTRY.to_owned();
        while definition::exists(&self.state, Noun::Authority, &name) {
            name.push('-');
        }
        let (who, allow) = (format!("group:{ADMIN}"), vec![Right::Connect]);
        let definition = AuthoritySettings { who, allow, ..AuthoritySettings::default() }.wrap();
        self.record(Record::Defined { name, definition, made_by: MadeBy::Operator }, true);
    }
}

impl Broker {
    /// Revokes the permissions of earlier users with the name of one that an operator has created.
    pub(crate) fn revoke_former_grants(&mut self, user: &str) {
        let entries = self.storage.state.former_grants(user);
        for entry in &entries {
            self.storage.revoke(entry, user);
        }
        if !entries.is_empty() {
            self.review_consumers();
        }
    }

    /// The same for the users of a file. The `returned` principals keep their entries, and so does a file that has both user and entry.
    pub(super) fn settle_former_grants(&mut self, users: &BTreeMap<String, String>, returned: &[String]) {
        let mut has_revoked = false;
        for (entry, former) in self.storage.state.facts.former_grants.clone() {
            let Some(user) = removed_user(&former).filter(|user| users.contains_key(*user)) else { continue };
            if returned.contains(&former)
                || definition::said(&self.storage.state, Noun::Authority, &entry).is_some()
            {
                self.storage.unmark_former_grant(&entry);
            } else {
                self.storage.revoke(&entry, user);
                has_revoked = true;
            }
        }
        if has_revoked {
            self.review_consumers();
        }
    }
}
