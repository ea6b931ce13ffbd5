//! A `deny` for topics outlasts the topic object or channel that it names, because the topics go on working without it (AU-7).
//!
//! The entry also denies by topic string: the strings that it has covered, and its own text while no topic object has that name.

use crate::definition;
use crate::state::State;
use crate::storage::Storage;
use crate::topic::settings::string_of_object;
use postroad_access::On;
use postroad_model::definition::AuthoritySettings;
use postroad_record::Fact;

impl State {
    /// The text of a denying entry, if it stands for a topic string.
    pub(crate) fn denied_string<'a>(&self, entry: &'a AuthoritySettings) -> Option<&'a str> {
        let is_name = matches!(On::of(entry), On::Topic(_) | On::Own(_)) && !entry.topic.ends_with(".>");
        (is_name && !entry.deny.is_empty() && string_of_object(self, &entry.topic).is_none())
            .then_some(&entry.topic)
    }

    /// Updates the topic strings that an entry denies.
    pub(crate) fn index_branches(&mut self, name: &str) {
        let Some(entry) = definition::plain::<AuthoritySettings>(self, name) else { return };
        let mut strings = self.facts.denied_topics.get(name).cloned().unwrap_or_default();
        strings.extend(self.denied_string(entry).map(str::to_owned));
        self.access.entries.set_branches(name, strings);
    }

    /// Updates the entries that name a topic object, after it was created or deleted.
    pub(crate) fn index_branches_of(&mut self, object: &str) {
        for name in self.access.entries.denying(object) {
            self.index_branches(&name);
        }
    }
}

impl Storage {
    /// Keeps the topics denied that a name stands for, before a topic object of that name is created or deleted, or a channel is deleted.
    pub(crate) fn keep_denied_topics(&mut self, object: &str) {
        let channel = || self.state.channels.contains_key(object).then_some(object);
        let string = string_of_object(&self.state, object).or_else(channel).filter(|it| !it.is_empty());
        let Some(string) = string.map(str::to_owned) else { return };
        for entry in self.state.access.entries.denying(object) {
            let mut topics = self.state.facts.denied_topics.get(&entry).cloned().unwrap_or_default();
            if !topics.contains(&string) {
                topics.push(string.clone());
                self.record_fact(Fact::DeniedTopics { entry, topics });
            }
        }
    }

    /// Releases the kept topics of an entry that is about to be deleted, to name something else, or to deny nothing.
    pub(crate) fn release_denied_topics(&mut self, name: &str, new: Option<&AuthoritySettings>) {
        let old = definition::plain::<AuthoritySettings>(&self.state, name);
        let stays = old.zip(new).is_some_and(|(old, new)| old.topic == new.topic && !new.deny.is_empty());
        if !stays && self.state.facts.denied_topics.contains_key(name) {
            self.record_fact(Fact::DeniedTopics { entry: name.to_owned(), topics: Vec::new() });
        }
    }
}
