//! The users, ACL entries and subscriptions to which the permissions of release 0.8 make a difference, for `upgrade check`.

use super::Report;
use crate::access::Subject;
use crate::channel::named_object::Object;
use crate::definition;
use crate::state::State;
use postroad_model::definition::{AuthoritySettings, LinkSettings, Noun, Plain, Right, UserSettings};
use std::collections::BTreeSet;

impl Report {
    /// The report for a broker with authentication. Nothing is migrated for these changes.
    pub(crate) fn of_access(state: &State) -> Self {
        let mut report = Self::default();
        let Some(people) = &state.access.people else { return report };
        let is_unowned =
            |it: &&Object| it.takes_subscriber() && !state.facts.subscribers.contains_key(&it.key);
        for object in state.objects.values().map(|it| &**it).filter(is_unowned) {
            let effect = "it will belong to the next user who resumes it".to_owned();
            report.add("subscription-owner", Noun::Subscription, &object.name, effect);
        }
        let mut users: BTreeSet<&str> = people.keys().map(String::as_str).collect();
        for ((_, name), defined) in &state.definitions {
            if let Some(entry) = AuthoritySettings::unwrap(&defined.definition) {
                report.add_entry(state, name, entry);
            }
            users.extend(UserSettings::unwrap(&defined.definition).map(|_| name.as_str()));
        }
        for user in users.into_iter().filter(|user| state.person(user).is_some()) {
            report.add_user(state, user);
        }
        report
    }

    fn add_entry(&mut self, state: &State, name: &str, entry: &AuthoritySettings) {
        if let Some(topic) =
            state.denied_string(entry).filter(|it| !definition::exists(state, Noun::Channel, it))
        {
            let effect =
                format!("it denies the topic '{topic}' and its subtopics, although nothing defines them");
            self.add("deny-without-definition", Noun::Authority, name, effect);
        }
        // External users and the peers that this broker calls have no definition.
        let is_peer = |user: &str| {
            let mut links = state
                .definitions
                .iter()
                .filter_map(|((_, name), it)| Some((name, LinkSettings::unwrap(&it.definition)?)));
            links.any(|(name, link)| name == user || link.to == user)
        };
        if let Some(user) = entry.who.strip_prefix("user:")
            && !entry.allow.is_empty()
            && !user.contains(':')
            && state.was_deleted(user)
            && !is_peer(user)
            && !state.facts.former_grants.contains_key(name)
        {
            let effect = format!(
                "no such user exists, so the next one gets the ACL entry '{name}': delete it if the user was deleted"
            );
            self.add("deleted-user", Noun::User, user, effect);
        }
    }

    fn add_user(&mut self, state: &State, user: &str) {
        let letters = Subject::Queue(state.settings.dead_letter_queue.clone());
        let is_screened =
            |right| state.has_denial(user, right) && state.verdict(user, right, &letters).allowed;
        if [Right::Receive, Right::Browse, Right::Manage].into_iter().any(is_screened) {
            let effect = "its denials also apply to the dead letters of those destinations".to_owned();
            self.add("denied-dead-letters", Noun::User, user, effect);
        }
        if !state.settings.populate_user_id && state.verdict(user, Right::Send, &Subject::Any).allowed {
            let effect = "its messages are refused if they state another user's id".to_owned();
            self.add("user-id", Noun::User, user, effect);
        }
    }
}
