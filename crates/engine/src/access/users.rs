//! Users that come and go. A new user gets no session or subscription of a former one with its name, unless it returns to the
//! configuration file with the same credentials (USR-6).

use crate::admin::RemovedUser;
use crate::broker::Broker;
use crate::federation;
use crate::session::manager::SessionManager;
use crate::state::State;
use postroad_model::definition::Noun;
use postroad_model::login::{PRINCIPAL_SEPARATOR, user_name};
use postroad_network::register::Register;
use postroad_record::{Fact, SubscriptionGeneration, UserIdentity};
use std::collections::{BTreeMap, BTreeSet};

/// The end of a deleted user's name in its sessions and subscriptions. No user can have such a name.
pub(super) const DELETED: &str = "|deleted";

/// Entries that a warning names.
const NAMED: usize = 10;

/// The former name of a principal that stands for a deleted user.
pub(crate) fn removed_user(principal: &str) -> Option<&str> {
    user_name(principal).strip_suffix(DELETED)
}

impl Broker {
    /// Marks the sessions and subscriptions of a deleted user, so that no new user owns them. The entries for the name still apply.
    pub(crate) fn disown(&mut self, user: &str) {
        let state = &self.storage.state;
        if !state.knows_users() {
            return self.storage.mark_former_grants(user, &format!("{user}{DELETED}"));
        }
        // The configuration file may have a user of this name.
        if !state.was_deleted(user) {
            return;
        }
        let verifier = state.facts.identities.get(user).map(|it| it.verifier.clone());
        // Each removal gets its own principal, so that users who have shared a name get back only what was theirs.
        let mut former = format!("{user}{DELETED}");
        if verifier.is_some() {
            former = format!(
                "{former}{PRINCIPAL_SEPARATOR}{}.{}",
                state.now.wall, state.runtime.definitions_changed
            );
        }
        // Users of this name at other brokers keep a network subscription, so only this broker notes the loss.
        let registers =
            state.objects.values().filter_map(|object| federation::network_subscription_of(state, object));
        let (lost, kept): (Vec<_>, Vec<_>) = registers.partition(|it| it.user == user && !it.is_shared);
        let mut notes: BTreeMap<_, _> = state.facts.disowned.keys().map(|id| (id.clone(), None)).collect();
        for register in kept {
            notes.remove(&register.id());
        }
        notes.extend(lost.into_iter().map(|register| (register.id(), Some(generation(register)))));
        notes.retain(|id, generation| state.facts.disowned.get(id) != generation.as_ref());
        let own = state.objects.values().filter(|object| {
            state.subscriber_of(object).is_some_and(|it| user_name(it) == user)
                && federation::network_subscription_of(state, object).is_none()
        });
        let own: Vec<_> = own.map(|object| object.key).collect();
        if !own.is_empty() {
            tracing::warn!(
                user,
                "user deleted: its subscriptions keep their backlog, but a user with the same name and other credentials can't resume them"
            );
        }
        for key in own {
            self.set_principal(key, former.clone());
        }
        self.storage.mark_former_grants(user, &former);
        if let Some(verifier) = verifier {
            let disowned = notes.iter().filter_map(|(id, it)| Some((id.clone(), (*it)?))).collect();
            self.set_identity(&former, Some(UserIdentity { verifier, disowned }));
        }
        for (subscription, generation) in notes {
            self.storage.record_fact(Fact::Disowned { subscription, generation });
        }
        SessionManager::new(self).change_user(user, &former);
    }

    fn set_identity(&mut self, principal: &str, identity: Option<UserIdentity>) {
        if self.storage.state.facts.identities.get(principal) != identity.as_ref() {
            self.storage.record_fact(Fact::UserIdentity { principal: principal.to_owned(), identity });
        }
    }

    /// Stores the verifiers of a file that is about to be applied, and gives returning users what they owned.
    pub(crate) fn identify_users(&mut self, verifiers: BTreeMap<String, String>, returned: &[String]) {
        // If the file is not applied after all, the next one must disown these users again.
        let known = &self.storage.state.facts.file_users;
        let users: BTreeSet<&String> = known.iter().chain(verifiers.keys()).collect();
        if users.len() > known.len() {
            self.storage.record_fact(Fact::FileUsers(users.into_iter().cloned().collect()));
        }
        self.storage.restore_former_grants(&verifiers, returned);
        for (user, verifier) in verifiers {
            self.set_identity(&user, Some(UserIdentity { verifier, disowned: BTreeMap::new() }));
            self.storage.work.end_long_step();
        }
        for principal in returned {
            self.reinstate(principal);
            self.storage.work.end_long_step();
        }
        self.storage.review_former_grants();
        let state = &self.storage.state;
        let owners: BTreeSet<String> = state.removed_users().into_iter().map(|it| it.principal).collect();
        let unused =
            state.facts.identities.keys().filter(|it| removed_user(it).is_some() && !owners.contains(*it));
        for principal in unused.cloned().collect::<Vec<_>>() {
            self.set_identity(&principal, None);
        }
    }

    /// Undoes [`Self::disown`].
    fn reinstate(&mut self, former: &str) {
        let state = &self.storage.state;
        let Some((user, identity)) = removed_user(former).zip(state.facts.identities.get(former).cloned())
        else {
            return;
        };
        let own = state.objects.values().filter(|it| state.subscriber_of(it) == Some(former));
        for key in own.map(|object| object.key).collect::<Vec<_>>() {
            self.set_principal(key, user.to_owned());
        }
        for (subscription, generation) in identity.disowned {
            if self.storage.state.facts.disowned.get(&subscription) == Some(&generation) {
                self.storage.record_fact(Fact::Disowned { subscription, generation: None });
            }
        }
        SessionManager::new(self).change_user(former, user);
        tracing::info!(
            user,
            "user restored with the same credentials: it can resume its sessions and subscriptions"
        );
    }

    /// Disowns the users who have left the configuration file, also while the broker was stopped.
    pub(crate) fn disown_removed_users(&mut self) {
        let state = &self.storage.state;
        let Some(people) = &state.access.people else { return };
        let users: Vec<String> = people.keys().cloned().collect();
        if state.facts.file_users != users {
            for user in state.facts.file_users.clone() {
                self.disown(&user);
                if users.binary_search(&user).is_err() {
                    self.set_identity(&user, None);
                }
            }
            self.storage.record_fact(Fact::FileUsers(users));
        }
    }
}

const fn generation(register: &Register) -> SubscriptionGeneration {
    SubscriptionGeneration { line: register.line, after: register.after }
}

impl State {
    /// The removed users of the file that still own a session, a subscription or an ACL entry.
    pub(crate) fn removed_users(&self) -> Vec<RemovedUser> {
        let subscribers = self.objects.values().filter_map(|it| self.subscriber_of(it));
        let grantees = self.facts.former_grants.values().map(String::as_str);
        let owners: BTreeSet<&str> = subscribers
            .chain(self.sessions.users())
            .chain(grantees)
            .filter(|it| removed_user(it).is_some())
            .collect();
        let removed = self.facts.identities.iter().filter_map(|(principal, identity)| {
            let name = removed_user(principal)?.to_owned();
            let is_owner = owners.contains(principal.as_str())
                || identity.disowned.iter().any(|(id, it)| self.facts.disowned.get(id) == Some(it));
            is_owner.then(|| RemovedUser {
                name,
                principal: principal.clone(),
                verifier: identity.verifier.clone(),
            })
        });
        removed.collect()
    }

    /// Whether the owner of a network subscription was deleted at this broker.
    pub(crate) fn is_disowned(&self, register: &Register) -> bool {
        self.facts.disowned.get(&register.id()) == Some(&generation(register))
    }

    /// Warnings for an operator who makes a user, or changes one.
    pub(crate) fn user_warning(&self, noun: Noun, name: &str, created: bool) -> Option<String> {
        if noun == Noun::User && !self.knows_users() {
            return Some("authentication is disabled: to enable it, set mode = \"secure\" under [security] in the configuration file".to_owned());
        }
        if noun == Noun::User && self.access.waiting_sites.contains(name) {
            return Some(super::former_grants::WAITING_SITE.to_owned());
        }
        if noun != Noun::User || !created {
            return None;
        }
        let entries = self.entries_naming(name).map(|entries| {
            tracing::warn!(user = name, %entries, "existing ACL entries match the name of a newly created user, and apply to that user");
            format!(
                "existing ACL entries apply to the user '{name}': {entries}. Delete them if they were intended for a previous \
                 user with that name"
            )
        });
        let subscribers = self.objects.values().filter_map(|object| object.settings.topics.as_ref());
        let has_backlog = subscribers
            .map(|topics| topics.user.as_str())
            .chain(self.sessions.users())
            .any(|user| user == name);
        let backlog = has_backlog.then(|| {
            format!("the new user can resume the subscriptions or MQTT sessions of a previous user '{name}', including their \
                 backlog. Delete them to prevent this")
        });
        [entries, backlog].into_iter().flatten().reduce(|first, second| format!("{first}. Also, {second}"))
    }

    /// The configuration file is about to have these users.
    pub(super) fn warn_of_heirs(&self, people: Option<&BTreeMap<String, Vec<String>>>) {
        let is_new = |user: &&String| self.was_deleted(user);
        for user in people.into_iter().flat_map(BTreeMap::keys).filter(is_new) {
            if let Some(entries) = self.entries_naming(user) {
                tracing::warn!(user, %entries, "existing ACL entries match the name of a newly created user, and apply to that user");
            }
        }
    }

    /// The entries that allow something to just this user, as a list for people; `None` if there are none.
    fn entries_naming(&self, user: &str) -> Option<String> {
        let names: Vec<String> =
            self.grants_to(user).iter().take(NAMED).map(|name| format!("'{name}'")).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }
}
