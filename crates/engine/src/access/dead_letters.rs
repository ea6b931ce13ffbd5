//! A `deny` follows a message into the broker's dead-letter queue, which all destinations share (AU-32).

use super::Subject;
use super::requests::Operator;
use crate::admin::Selection;
use crate::broker::Broker;
use crate::client::consumer::{Consumer, Source};
use crate::command::ConsumerKey;
use crate::definition;
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use crate::subscription::identity::is_for_filled_queue;
use postroad_access::{Verdict, way_of_queue};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Right;
use postroad_model::id::EventId;
use postroad_model::name::normalise_channel_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{Component, DeadLetter, StoredEvent};
use postroad_store::cursor::Cursor;

impl State {
    /// The part of a name behind that of the broker's dead-letter queue: empty for the queue itself, or the source of `DLQ.SOURCE`.
    fn source_in_name<'a>(&self, queue: &'a str) -> Option<&'a str> {
        let rest = queue.strip_prefix(self.settings.dead_letter_queue.as_str())?;
        rest.strip_prefix('.').or_else(|| rest.is_empty().then_some(rest))
    }

    /// Whether some messages of a store may be denied to a user who may use the store.
    pub(crate) fn screens(&self, store: &Store) -> bool {
        store.is_queue() && self.source_in_name(&store.name).is_some()
    }

    /// The destinations that a dead letter came from or was going to. A name of unknown kind counts as both kinds.
    fn origins(&self, dead: &DeadLetter) -> Vec<Subject> {
        let parsed = |text: &str| Address::parse(text, None).ok().map(|it| (it.kind, it.name));
        let (kind, name) = match dead.component.get() {
            _ if is_for_filled_queue(dead) => parsed(&dead.dest).map(|(_, name)| (Some(Kind::Queue), name)),
            Component::Queue(queue) if queue == dead.dest => Some((Some(Kind::Queue), dead.dest.clone())),
            _ if dead.named_object.is_some() => Some((Some(Kind::Topic), dead.dest.clone())),
            Component::Channel(_) => Some((Some(Kind::Topic), dead.dest.clone())),
            _ => parsed(dead.address.as_deref().unwrap_or(&dead.dest)),
        }
        .unwrap_or_else(|| (None, dead.dest.clone()));
        let mut origins = Vec::new();
        if let Component::Join(join) = dead.component.get()
            && let Some(join) = definition::join_named(self, join)
        {
            origins.push(Subject::Topic(normalise_channel_name(&join.settings.source)));
        }
        if kind != Some(Kind::Queue) {
            origins.push(Subject::Topic(name.clone()));
        }
        if matches!(kind, None | Some(Kind::Queue)) {
            // A dead letter may have failed again in the queue for its source.
            let source = self.source_in_name(&name).filter(|source| !source.is_empty()).map(str::to_owned);
            origins
                .extend(source.into_iter().flat_map(|it| [Subject::Queue(it.clone()), Subject::Topic(it)]));
            origins.push(Subject::Queue(name));
        }
        origins
    }

    /// Whether an entry denies a permission for the origin of a message in a store that [`screens`](Self::screens). A `deny` that also
    /// covers the store does not count: the user got there by a more specific `allow` (AU-4).
    pub(crate) fn is_denied_letter(
        &self,
        user: &str,
        right: Right,
        store: &Store,
        event: &StoredEvent,
    ) -> bool {
        let Some(extra) = event.extra.as_deref() else { return false };
        let Some(dead) = extra.dead.as_deref().filter(|_| self.person(user).is_some()) else { return false };
        let topic = extra.topic.as_deref().map(|topic| Subject::Topic(topic.to_owned()));
        self.origins(dead).into_iter().chain(topic).any(|origin| match self.verdict(user, right, &origin) {
            Verdict { allowed: false, entry: Some((_, on)) } => way_of_queue(&store.name).all(|it| it != on),
            _ => false,
        })
    }

    /// Whether a consumer must skip a message.
    #[cold]
    pub(crate) fn is_screened_from(&self, consumer: &Consumer, store: &Store, event: &StoredEvent) -> bool {
        let right =
            if matches!(consumer.source, Source::Browser { .. }) { Right::Browse } else { Right::Receive };
        consumer.user.as_deref().is_some_and(|user| self.is_denied_letter(user, right, store, event))
    }
}

fn denied_letters(queue: &str) -> Refusal {
    let text = format!(
        "the request covers dead letters in '{queue}' from a destination that an ACL entry denies you: select other messages by their ids"
    );
    Refusal::new(Code::NotAuthorized, queue, text)
}

impl Operator<'_> {
    /// The queue of a subject, if it screens its messages.
    fn screening(&self, subject: &Subject) -> Option<&Store> {
        let Subject::Queue(name) = subject else { return None };
        let key = self.state.queues.get(self.state.queue_meant(name))?;
        self.state.store(*key).filter(|store| self.state.screens(store))
    }

    /// The permission to browse one message.
    pub(super) fn browse_message(&self, subject: &Subject, id: EventId) -> Result<(), Refusal> {
        self.need(Right::Browse, subject)?;
        let Some(store) = self.screening(subject) else { return Ok(()) };
        let is_denied = |event| self.state.is_denied_letter(self.principal, Right::Browse, store, event);
        if store.log.get(id).is_some_and(|entry| is_denied(entry.event())) {
            Err(denied_letters(&store.name))
        } else {
            Ok(())
        }
    }

    /// Whether the principal is denied to remove a message. With `reads`, the request also reveals it, so that either `receive` or
    /// `browse` must reach it.
    pub(crate) fn is_denied_change(&self, store: &Store, event: &StoredEvent, reads: bool) -> bool {
        let is_denied = |right| self.state.is_denied_letter(self.principal, right, store, event);
        let has_other = |right| {
            !is_denied(right)
                && self.state.verdict(self.principal, right, &Subject::Queue(store.name.to_string())).allowed
        };
        let hides = |right, other| is_denied(right) && !has_other(other);
        self.state.screens(store)
            && (is_denied(Right::Manage)
                || (reads && (hides(Right::Receive, Right::Browse) || hides(Right::Browse, Right::Receive))))
    }

    /// Refuses to remove a range of messages with a denied dead letter in it. Only a principal with a denial pays for the search.
    pub(super) fn change_letters(
        &self,
        subject: &Subject,
        selection: &Selection,
        reads: bool,
    ) -> Result<(), Refusal> {
        let may_be_denied =
            || self.state.has_denial(self.principal, Right::Manage) || (reads && self.has_read_denial());
        let Some(store) = self.screening(subject).filter(|_| may_be_denied()) else { return Ok(()) };
        let events = store.log.from(selection.from.unwrap_or(0)).map(|entry| entry.event());
        let mut events = events.take_while(|event| selection.to.is_none_or(|to| event.id <= to));
        if events.any(|event| self.is_denied_change(store, event, reads)) {
            Err(denied_letters(&store.name))
        } else {
            Ok(())
        }
    }

    /// Refuses to lead all dead letters to another place, where a denial of the principal would not follow them.
    pub(super) fn divert_letters(&self, source: &Subject) -> Result<(), Refusal> {
        match source {
            Subject::Queue(name) if self.state.source_in_name(name).is_some() && self.has_read_denial() => {
                let text = format!(
                    "'{name}' can hold dead letters that an ACL entry denies you, so you can't redirect its messages"
                );
                Err(Refusal::new(Code::NotAuthorized, name, text))
            }
            _ => Ok(()),
        }
    }

    fn has_read_denial(&self) -> bool {
        [Right::Receive, Right::Browse].into_iter().any(|right| self.state.has_denial(self.principal, right))
    }
}

impl Broker {
    /// Decides whether a consumer's messages are checked one by one, and offers it again those that it has skipped.
    pub(crate) fn review_screening(&mut self, key: ConsumerKey) {
        let Some(consumer) = self.clients.consumers.get_mut(key) else { return };
        let state = &self.storage.state;
        let is_screened = consumer.user.is_some()
            && state.access.entries.has_denials()
            && state.stores.peek(consumer.store).is_some_and(|store| state.screens(&store));
        if std::mem::replace(&mut consumer.is_screened, is_screened) {
            consumer.cursor = Cursor::default();
            self.storage.work.schedule(Task::Dispatch(consumer.store));
        }
    }
}
