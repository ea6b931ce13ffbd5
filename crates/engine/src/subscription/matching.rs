//! Which events a subscription gets. Fan-out, catching up, retention, expiry and backlog counts all ask here.

use crate::access::Clearance;
use crate::channel::reader::{Position, Reader, ReaderKey};
use crate::hooks;
use crate::scheduler::budget::is_too_costly;
use crate::state::State;
use crate::store::event_log::Entry;
use crate::view::View;
use postroad_model::id::EventId;
use postroad_record::StoredEvent;
use std::sync::Arc;

impl State {
    /// Whether a reader owes an event that is stored: it holds it, or has still to look at it.
    pub(crate) fn is_pending_for(&self, key: ReaderKey, id: EventId) -> bool {
        let reader = &self.readers[key];
        if reader.pending().contains_key(&id) || reader.passed.contains(id) {
            return true;
        }
        let ahead = matches!(reader.position, Position::Behind(at) if id >= at);
        ahead
            && !reader.done.contains(id)
            && (self.reader_matches(key, id) || self.is_too_costly_for(key, id))
    }

    /// Whether only the selector of a named object could keep an event from it, and that is too costly to evaluate. The object owes
    /// the event until it is a dead letter.
    pub(crate) fn is_too_costly_for(&self, key: ReaderKey, id: EventId) -> bool {
        let reader = &self.readers[key];
        let Some(filter) = reader.filter_of(id).filter(|_| reader.who.object().is_some()) else {
            return false;
        };
        let entry = self.store(reader.store).and_then(|store| store.log.get(id));
        entry.map(Entry::event).is_some_and(|event| {
            self.bodies
                .get(event.body)
                .is_some_and(|message| is_too_costly(filter, &View::new(message, event)))
                && self.has_topic_of(key, event)
                && self.may_have(key, event)
        })
    }

    /// Whether the user of a subscription may not have a publication on this topic, though its filter matches (AU-8).
    fn is_withheld(&self, reader: &Reader, topic: &str) -> bool {
        match reader.cleared {
            Some((at, Clearance::All)) if at == self.runtime.definitions_changed => return false,
            Some((at, Clearance::None)) if at == self.runtime.definitions_changed => return true,
            _ => {}
        }
        let object = reader.who.object().and_then(|object| self.objects.get(&object));
        let topics = object.and_then(|object| object.settings.topics.as_ref());
        topics
            .is_some_and(|topics| self.withholds(&topics.user, topic) || self.check_filling(topics).is_err())
    }

    /// Whether an event is one that the reader is to have.
    pub(crate) fn reader_matches(&self, key: ReaderKey, id: EventId) -> bool {
        let reader = &self.readers[key];
        let entry = self.store(reader.store).and_then(|s| s.log.get(id));
        entry.is_some_and(|entry| self.reader_wants(key, entry.event()))
    }

    /// The same for an event that need not lie in the reader's channel.
    pub(crate) fn reader_wants(&self, key: ReaderKey, event: &StoredEvent) -> bool {
        self.has_topic_of(key, event) && self.wants_besides_topic(key, event)
    }

    fn has_topic_of(&self, key: ReaderKey, event: &StoredEvent) -> bool {
        let reader = &self.readers[key];
        let has_topic = |filter: &Arc<str>| {
            if reader.is_session() {
                let has = self.fanout.filters.has(topic_of(event), &key);
                self.note_steps();
                has
            } else {
                postroad_topics::matches(filter, topic_of(event))
            }
        };
        reader.topics.as_ref().is_none_or(has_topic)
    }

    /// Whether a reader that the index of topics has found for an event of its channel wants it.
    pub(crate) fn found_reader_wants(&self, key: ReaderKey, id: EventId) -> bool {
        let entry = self.stores[self.readers[key].store].log.get(id);
        entry.is_some_and(|entry| self.wants_besides_topic(key, entry.event()))
    }

    /// Whether the permissions, selector and no-local option (AM-10) of a reader let an event pass.
    pub(crate) fn wants_besides_topic(&self, key: ReaderKey, event: &StoredEvent) -> bool {
        if !self.may_have(key, event) {
            return false;
        }
        let Some(filter) = self.readers[key].filter_of(event.id) else { return true };
        // Where the message is not in memory only those come here who can't wait for it: it counts as wanted.
        let Some(message) = self.bodies.get(event.body) else { return true };
        self.turn.passes(filter, &View::new(message, event))
    }

    /// The same without the selector.
    fn may_have(&self, key: ReaderKey, event: &StoredEvent) -> bool {
        let reader = &self.readers[key];
        if reader.is_own(event) {
            return false;
        }
        if reader.is_session()
            && !reader.who.object().is_some_and(|object| hooks::session_wants(self, object, event))
        {
            return false;
        }
        reader.topics.is_none()
            || !self.is_withheld(reader, topic_of(event))
            || event.id < reader.permitted_below
    }
}

/// The topic of a publication; empty for other events.
fn topic_of(event: &StoredEvent) -> &str {
    event.extra.as_ref().and_then(|extra| extra.topic.as_deref()).unwrap_or_default()
}
