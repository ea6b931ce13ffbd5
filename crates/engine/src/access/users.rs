//! Users that come and go. Entries name a user by its name, so a new user of that name has them. It gets no session of the former one.

use crate::broker::Broker;
use crate::session::manager::SessionManager;
use crate::state::State;
use crate::topic::network::register_of;
use postroad_access::Person;
use postroad_model::definition::Noun;
use postroad_model::login::user_name;
use std::collections::BTreeMap;

/// The end of a deleted user's name in its sessions and subscriptions. No user can have such a name.
pub(super) const DELETED: &str = "|deleted";

/// Entries that a warning names.
const NAMED: usize = 10;

impl Broker {
    /// Marks the sessions and subscriptions of a deleted user, so that no new user owns them. The entries for the name still apply.
    pub(crate) fn disown(&mut self, user: &str) {
        let state = &self.storage.state;
        // The configuration file may have a user of this name.
        if !state.was_deleted(user) {
            return;
        }
        let former = format!("{user}{DELETED}");
        // A network subscription belongs to the users of this name at all brokers.
        let own = state.objects.values().filter(|object| {
            object.settings.topics.as_ref().is_some_and(|it| user_name(&it.user) == user)
                && register_of(state, object).is_none()
        });
        for key in own.map(|object| object.key).collect::<Vec<_>>() {
            self.set_principal(key, former.clone());
        }
        SessionManager::new(self).change_user(user, &former);
    }
}

impl State {
    /// Warnings for an operator who makes a user, or changes one.
    pub(crate) fn user_warning(&self, noun: Noun, name: &str, created: bool) -> Option<String> {
        if noun == Noun::User && !self.knows_users() {
            return Some("this broker lets everybody in without a login: write mode = \"secure\" under [security] in its file".to_owned());
        }
        if noun != Noun::User || !created {
            return None;
        }
        let entries = self.entries_naming(name).map(|entries| {
            tracing::warn!(user = name, %entries, "a new user has the rights of authority entries that were there before");
            format!(
                "authority entries name the user '{name}' already, and hold for it: {entries}. Delete them if they were for an earlier user of that name"
            )
        });
        let subscribers = self.objects.values().filter_map(|object| object.settings.topics.as_ref());
        let has_backlog = subscribers
            .map(|topics| topics.user.as_str())
            .chain(self.sessions.users())
            .any(|user| user == name);
        let backlog = has_backlog.then(|| {
            format!("an earlier user '{name}' has left subscriptions or MQTT sessions, and this one can resume them with their backlog. Delete them if it must not")
        });
        [entries, backlog].into_iter().flatten().reduce(|first, second| format!("{first}. Also, {second}"))
    }

    /// The configuration file is about to have these users.
    pub(super) fn warn_of_heirs(&self, people: Option<&BTreeMap<String, Vec<String>>>) {
        let is_new = |user: &&String| self.was_deleted(user);
        for user in people.into_iter().flat_map(BTreeMap::keys).filter(is_new) {
            if let Some(entries) = self.entries_naming(user) {
                tracing::warn!(user, %entries, "a new user has the rights of authority entries that were there before");
            }
        }
    }

    /// The entries for just this user, as a list for people; `None` if there are none.
    fn entries_naming(&self, user: &str) -> Option<String> {
        let entries = self.access.entries.of(Person { user, groups: &[] });
        let own = entries.filter(|(.., entry)| entry.who != "anyone").take(NAMED);
        let names: Vec<String> = own.map(|(_, name, _)| format!("'{name}'")).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }
}
