//! Messages that the broker itself sends: reports, copies, and dead letters that go on. Each is new at the place that it comes to: what
//! that place remembers of earlier copies must not swallow it.

use crate::broker::Broker;
use crate::client::place::Placed;
use crate::ingest::client::Sent;
use crate::ingest::event::{Entry, Facts};
use crate::ingest::{Body, Candidate, Source};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::Transit;
use postroad_record::Extra;
use std::sync::Arc;

impl Broker {
    /// Stores a message where its address leads.
    ///
    /// # Errors
    /// The refusal of the queue or the channel, for its size, for want of room, or of a command without a sender. Then nothing has changed.
    pub(crate) fn post(
        &mut self,
        placed: Placed,
        sent: Sent,
        facts: &Facts,
        extra: Extra,
    ) -> Result<(), Refusal> {
        self.post_from(Source::Broker, placed, sent, facts, extra)
    }

    /// The same with the checks of another source.
    pub(super) fn post_from(
        &mut self,
        source: Source,
        placed: Placed,
        sent: Sent,
        facts: &Facts,
        mut extra: Extra,
    ) -> Result<(), Refusal> {
        let Placed { store: target, envelope, topic, .. } = placed;
        let state = &self.storage.state;
        let Some(store) = state.store(target).filter(|store| !store.deleted) else {
            return Err(Refusal::new(Code::Deleted, "", "the queue or channel was just deleted"));
        };
        if !state.is_wanted(store, topic.as_ref()) {
            // As any publication that nobody subscribes to (TT-3).
            return Ok(());
        }
        let before = extra.transit.take();
        let (from, user) = before.map_or((None, None), |old| (old.from.clone(), old.user.clone()));
        let is_command = state.takes_commands(target);
        if is_command && user.is_none() && state.knows_users() {
            let text = format!(
                "'{}' accepts commands only from authenticated users, but this message has no user",
                store.name
            );
            return Err(Refusal::new(Code::NotAuthorized, store.name.to_string(), text));
        }
        let max_expiry = topic.as_ref().map_or(0, |topic| topic.max_expiry);
        let facts = &Facts { expires: state.capped(facts.expires, max_expiry), ..facts.clone() };
        // Of a topic without a channel the subscriptions are found by its name.
        extra.topic = topic.filter(|_| store.is_hidden).map(|topic| Arc::clone(&topic.name)).or(extra.topic);
        let body = match &sent {
            Sent::New(message) => Body::New(message),
            Sent::Held(body) => Body::Held(*body),
        };
        let may_be_copied = self.check_copy_mark(target, extra.report)?;
        self.admit(target, source, &Candidate { may_be_copied, ..Candidate::new(body, facts) })?;
        extra.transit = match envelope {
            Some(envelope) => Some(Arc::new(Transit { from, user, ..Transit::clone(&envelope) })),
            // A command may do what its sender may do.
            None => is_command.then(|| Arc::new(Transit { user, ..Transit::default() })),
        };
        let body = self.storage.state.bodies.take_in(sent);
        let extra = (!extra.is_empty()).then(|| self.storage.state.runtime.latest_extras.of_posted(extra));
        self.enter(target, body, facts, extra, Entry::stored_if(true));
        Ok(())
    }
}
