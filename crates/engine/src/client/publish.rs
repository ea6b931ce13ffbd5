//! Publishing: a client's message becomes an event of one store, or is refused (DUP-2, FWD-1).

use crate::broker::Broker;
use crate::client::place::Placed;
use crate::command::{ConnId, ProducerKey};
use crate::effect::{Effect, Publication, Step};
use crate::state::State;
use postroad_model::address::{Kind, Options};
use postroad_model::id::StoreKey;
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use std::sync::Arc;

impl Broker {
    /// Takes a message from a producer; whether it was accepted.
    pub(crate) fn publish(
        &mut self,
        key: ProducerKey,
        tag: u64,
        mut message: Box<Incoming>,
        settled: bool,
    ) -> bool {
        let moved = self.place_again(key, Some(&message));
        let Some(producer) = self.clients.producers.get_mut(key) else { return false };
        producer.note_received();
        let (conn, link, store) = (producer.conn(), producer.link(), producer.store());
        let (placed, options) = producer.target();
        let checked = self.check_user_id(conn, &mut message);
        let spare = (settled && self.storage.state.may_not_arrive(store, &message)).then(|| message.clone());
        let (lost, durable, is_unanswered) =
            (moved.as_ref().err().cloned(), message.durable, message.is_unanswered);
        let outcome = checked.and(moved).and_then(|()| self.publish_to(conn, placed, options, message));
        let outcome = match (outcome, spare) {
            (Err(refusal), Some(message)) if self.keep_unresolved(conn, store, &message, &refusal) => {
                Ok(Step(0))
            }
            (outcome, _) => outcome,
        };
        // The outcome waits for what it promises; a refusal for nothing.
        let after =
            outcome.as_ref().map_or(Step(0), |promised| self.storage.work.step_under_way().max(*promised));
        let is_accepted = outcome.is_ok();
        match outcome {
            Ok(_) if settled => {}
            Ok(_) => self.storage.work.emit_accepted(after, conn, link, tag),
            // The sender has no answer to look at: only the link's end can tell it.
            Err(refusal) if settled => {
                self.storage.work.emit(Step(0), Effect::DetachLink { conn, link, refusal });
            }
            Err(refusal) => {
                let client = &self.clients.conns[&conn];
                // Its client sends it again with all that follow, so those must not be stored now.
                let is_resent = refusal.code.is_for_room() || refusal.code == Code::NotAuthorized;
                if (durable && is_resent && client.stops_when_full) || client.is_bridge() {
                    self.close_producer_quietly(key);
                }
                let outcome = Publication::Refused(Arc::new(refusal));
                // A later answer covers an unanswered message, whose dead letter must be on disk by then.
                let after = if is_unanswered { self.storage.work.step_under_way() } else { Step(0) };
                self.storage
                    .work
                    .emit(after, Effect::Published { conn, link, first: tag, last: tag, outcome });
            }
        }
        if let Some(refusal) = lost.filter(|_| !settled) {
            self.storage.work.emit(Step(0), Effect::DetachLink { conn, link, refusal });
        }
        if let Some(store) = store {
            self.storage.state.note_arrival(store);
        }
        if let Some(producer) = self.clients.producers.get_mut(key) {
            producer.needs_disk = after > Step(0);
        }
        self.replenish(key, after);
        is_accepted
    }

    /// Accepts a message that was taken before. The answer must not overtake the first one.
    pub(crate) fn accept_repeated(&mut self, key: ProducerKey, tag: u64) {
        let Some(producer) = self.clients.producers.get_mut(key) else { return };
        producer.note_received();
        let (conn, link, after) = (producer.conn(), producer.link(), self.storage.work.latest_step());
        self.storage.work.emit_accepted(after, conn, link, tag);
        self.replenish(key, after);
    }

    /// Keeps a settled message that can't go where its sender wanted; whether it is kept (RES-10).
    fn keep_unresolved(
        &mut self,
        conn: ConnId,
        store: Option<StoreKey>,
        message: &Incoming,
        refusal: &Refusal,
    ) -> bool {
        let state = &self.storage.state;
        let (address, kind) = match store.and_then(|store| state.store(store)) {
            Some(store) => (
                state.address_of(store.key),
                Some(if store.is_queue() { Kind::Queue } else { Kind::Channel }),
            ),
            None => (message.to.clone().unwrap_or_default(), message.to_kind),
        };
        self.dead_letter_unresolved(conn, (&address, kind), message, refusal)
    }

    /// Publishes, and says for which earlier step the answer must wait besides the one under way.
    fn publish_to(
        &mut self,
        conn: ConnId,
        placed: Option<Placed>,
        options: Options,
        message: Box<Incoming>,
    ) -> Result<Step, Refusal> {
        let before = self.storage.state.stores.of_first_use();
        let (placed, mut options) = match self.place_of_message(conn, placed, options, &message) {
            Ok(placed) => placed,
            Err(refusal) => return self.keep_refused(conn, &message, refusal).map(|()| Step(0)),
        };
        let key = placed.store;
        self.check_reported(conn, &mut options, &message)
            .and_then(|()| self.charge(conn, message.message.len()))
            .inspect_err(|_| self.undo_first_use(key, before))?;
        match self.publish_into(conn, placed, &options, message) {
            Ok(Some(step)) => Ok(step),
            refused => {
                self.storage.state.count(key, |c| c.refused_total += u64::from(refused.is_err()));
                self.undo_first_use(key, before);
                refused.map(|_| Step(0))
            }
        }
    }

    /// Where a message goes: to the address of its producer, or to its own.
    #[expect(clippy::inline_always, reason = "it saves copies of its result on the hot path")]
    #[inline(always)]
    pub(crate) fn place_of_message(
        &mut self,
        conn: ConnId,
        placed: Option<Placed>,
        options: Options,
        message: &Incoming,
    ) -> Result<(Placed, Options), Refusal> {
        if let Some(placed) = placed {
            return Ok((placed, options));
        }
        self.place_relayed(conn, message)
    }

    /// Refuses a message whose reports would go where its sender may not send, or marks it.
    pub(crate) fn check_reported(
        &self,
        conn: ConnId,
        options: &mut Options,
        message: &Incoming,
    ) -> Result<(), Refusal> {
        let asked = options.report.unwrap_or(message.report);
        let report = self.storage.state.reports_for(|| self.user_of(conn), asked, &message.message)?;
        if report != asked {
            options.report = Some(report);
        }
        Ok(())
    }
}

impl State {
    /// Whether a message's own address, or its size, may be a reason to refuse it.
    fn may_not_arrive(&self, store: Option<StoreKey>, message: &Incoming) -> bool {
        let size = message.message.len() as u64;
        store.and_then(|store| self.store(store)).is_none_or(|store| self.check_size(store, size).is_err())
    }
}
