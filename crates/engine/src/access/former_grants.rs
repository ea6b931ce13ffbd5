//! The permissions of a deleted user don't pass to a new user of that name (USR-7).
//!
//! A deletion only marks the entries: they still fill the user's subscriptions, and the user may return to the file (USR-6). They
//! lose their `allow` when another user gets the name. A site would lose its queued publications with them, so its new user waits
//! without any permission until it is granted `receive` again.

use super::users::removed_user;
use crate::definition::{self, Defined};
use crate::state::State;
use crate::storage::Storage;
use postroad_access::{ADMIN, Person};
use postroad_model::definition::{
    AuthoritySettings, BASE_TOPIC, Definition, Noun, Plain, Right, UserSettings,
};
use postroad_model::refusal::Refusal;
use postroad_record::{Fact, MadeBy, Record};
use std::collections::{BTreeMap, BTreeSet};

/// The entry that keeps `connect` restricted when the last entry that allows it is revoked.
const CONNECT_ENTRY: &str = "connect-restricted";

/// The warning about a site's new user that waits.
pub(super) const WAITING_SITE: &str = "publications are kept for the site of a deleted user with this name, so the new user can't link yet: \
    grant it 'receive' again, or delete the former ACL entries to discard them";

impl State {
    /// The entries that allow something to this user by name.
    pub(super) fn grants_to(&self, user: &str) -> Vec<String> {
        let entries = self.access.entries.of(Person { user, groups: &[] });
        let own = entries.filter(|(.., entry)| entry.who != "anyone" && !entry.allow.is_empty());
        own.map(|(_, name, _)| name.to_owned()).collect()
    }

    /// The entries that were written for an earlier user of this name.
    pub(crate) fn former_grants(&self, user: &str) -> impl Iterator<Item = &str> {
        let marked =
            self.facts.former_grants.iter().filter(move |(_, owner)| removed_user(owner) == Some(user));
        marked.map(|(entry, _)| entry.as_str())
    }

    /// Whether a user is a site with remote subscribers that only the `former` entries let have their publications.
    fn must_wait(&self, user: &str, former: &[String]) -> bool {
        let brokers = definition::plain::<UserSettings>(self, user).map_or(&[][..], |it| &it.brokers);
        let is_its_site = |site: &str| site == user || brokers.iter().any(|it| it == site || it == "*");
        let Some(person) = self.person(user) else { return false };
        let (old, new): (Vec<_>, Vec<_>) =
            self.access.entries.of(person).partition(|(_, name, _)| former.iter().any(|it| it == name));
        let hears =
            |entry: &AuthoritySettings| entry.queue.is_empty() && entry.allow.contains(&Right::Receive);
        // An entry for others too may be about unrelated topics.
        let is_meant = |entry: &AuthoritySettings| {
            entry.who.strip_prefix("user:") == Some(user)
                || entry.topic.is_empty()
                || entry.topic == BASE_TOPIC
        };
        old.iter().any(|(.., entry)| hears(entry))
            && !new.iter().any(|(.., entry)| hears(entry) && is_meant(entry))
            && self.joins.values().any(|join| join.interested.as_deref().is_some_and(is_its_site))
    }

    /// Refuses a new user while an entry for an earlier one can't be changed at run time.
    pub(crate) fn check_former_grants(&self, user: &str) -> Result<(), Refusal> {
        self.former_grants(user)
            .try_for_each(|entry| definition::check_changeable(self, Noun::Authority, entry))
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

    /// Leaves their entries to the `returned` principals, and to the users of a file that has both user and entry.
    pub(super) fn restore_former_grants(&mut self, users: &BTreeMap<String, String>, returned: &[String]) {
        for (entry, former) in self.state.facts.former_grants.clone() {
            let is_in_file = removed_user(&former).is_some_and(|user| users.contains_key(user))
                && definition::said(&self.state, Noun::Authority, &entry).is_some();
            if is_in_file || returned.contains(&former) {
                self.unmark_former_grant(&entry);
            }
        }
    }

    /// Revokes the marked entries whose names have a new user, and notes the sites that have to wait for that.
    pub(super) fn review_former_grants(&mut self) {
        let state = &self.state;
        // A start applies definitions before it knows the users.
        if !state.knows_users() {
            return;
        }
        let mut heirs: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (entry, former) in &state.facts.former_grants {
            // A user of the file has its identity before it can log in.
            let exists = |user: &&str| {
                state.local_groups(user).is_some() || state.facts.identities.contains_key(*user)
            };
            if let Some(user) = removed_user(former).filter(exists) {
                heirs.entry(user.to_owned()).or_default().push(entry.clone());
            }
        }
        let mut waiting = BTreeSet::new();
        for (user, entries) in heirs {
            if !self.state.must_wait(&user, &entries) {
                entries.iter().for_each(|entry| self.revoke(entry, &user));
                continue;
            }
            if !self.state.access.waiting_sites.contains(&user) {
                tracing::warn!(user, "{WAITING_SITE}");
            }
            waiting.insert(user);
        }
        if self.state.access.waiting_sites != waiting {
            self.state.access.waiting_sites = waiting;
            self.state.runtime.definitions_changed += 1;
        }
    }
}
