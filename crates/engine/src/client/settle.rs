//! Outcomes of deliveries, and the ends of consumers: what these have not finished comes back (AK-2, AK-5, AM-14).

use crate::broker::Broker;
use crate::channel::reader::{Position, ReaderKey, Who};
use crate::client::composite::{outcomes, parts};
use crate::client::consumer::Source;
use crate::client::redelivery::{Return, Tries};
use crate::command::{CloseMode, ConnId, ConsumerKey, Leftover, LinkNo, Settlement};
use crate::effect::{Effect, Step};
use crate::federation;
use crate::scheduler::Task;
use crate::storage::Storage;
use crate::store::temporary::Maker;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::refusal::Refusal;
use postroad_network::ownership::Assignment;
use postroad_record::{MadeBy, Owner};

impl Broker {
    pub(crate) fn settle(
        &mut self,
        key: ConsumerKey,
        first: u64,
        last: u64,
        outcome: Settlement,
        confirm: bool,
    ) {
        let before = self.storage.work.step_done();
        let Some(consumer) = self.clients.consumers.get_mut(key) else {
            return outcomes::settle(self, key, (first, last), outcome, confirm);
        };
        let closed = consumer.close_range(first, last);
        let (conn, link) = (consumer.conn, consumer.link);
        let mut refused = None;
        if !closed.is_empty() {
            self.note_window(key);
            let meant = super::released::as_failure(self, key, &closed, &outcome);
            refused = self.apply_outcome(key, &closed, meant.as_ref().unwrap_or(&outcome)).err();
        }
        let after = self.storage.work.step_since(before);
        if confirm {
            self.storage.work.emit(after, Effect::Settled { conn, link, first, last, outcome, txn: None });
        } else if after > Step(0)
            && let Some(conn) = self.clients.conns.get_mut(&conn)
        {
            conn.unconfirmed = after;
        }
        if let Some(refusal) = refused {
            self.throw_out(key, refusal);
        }
    }

    /// Exempts a consumer, or each part of a composite one, from the cumulative acknowledgement of its named object (EX-4).
    pub(crate) fn acknowledge_individually(&mut self, key: ConsumerKey) {
        for part in self.clients.composites.parts_of(key).chain([key]) {
            if let Some(Source::Reader(reader)) = self.clients.consumers.get(part).map(|it| it.source)
                && let Some(reader) = self.storage.state.readers.get_mut(reader)
            {
                reader.acknowledges_individually = true;
            }
        }
    }

    /// Answers a connection once the outcomes are durable for which it has asked no confirmation.
    pub(crate) fn confirm_outcomes(&mut self, conn: ConnId, link: LinkNo, tag: u64) {
        if let Some(state) = self.clients.conns.get(&conn) {
            self.storage.work.emit_accepted(state.unconfirmed, conn, link, tag);
        }
    }

    /// The outcome takes place even if what it adds to the messages is refused. It may take several steps, each of them
    /// with the whole outcome of some messages.
    fn apply_outcome(
        &mut self,
        key: ConsumerKey,
        closed: &[(u64, EventId)],
        outcome: &Settlement,
    ) -> Result<(), Refusal> {
        let consumer = &self.clients.consumers[key];
        self.apply_outcome_at((consumer.store, consumer.source), key, closed, outcome)
    }

    /// As [`Self::apply_outcome`], for a consumer that may be gone.
    pub(crate) fn apply_outcome_at(
        &mut self,
        (store, source): (StoreKey, Source),
        key: ConsumerKey,
        closed: &[(u64, EventId)],
        outcome: &Settlement,
    ) -> Result<(), Refusal> {
        let at_once = match outcome {
            Settlement::Accepted | Settlement::Released => closed.len(),
            // Each may become a dead letter, and then its message may go to disk.
            Settlement::Modified { .. } | Settlement::Rejected { .. } => 1,
        };
        let mut annotated = Ok(());
        for closed in closed.chunks(at_once.max(1)) {
            self.storage.work.end_long_step();
            if let (Ok(()), Settlement::Modified { annotations: Some(added), .. }) = (&annotated, outcome) {
                annotated = self.storage.annotate(store, source, closed, added);
            }
            match source {
                Source::Queue => self.settle_in_queue(store, key, closed, outcome),
                Source::Reader(reader) => self.settle_for_reader(reader, key, closed, outcome),
                Source::Browser { .. } => return annotated,
            }
        }
        if let Settlement::Released | Settlement::Modified { .. } = outcome {
            self.storage.state.count(store, |c| c.returned_total += closed.len() as u64);
            if let Some(consumer) = self.clients.consumers.get_mut(key) {
                consumer.returned += closed.len() as u64;
            }
        }
        if let Settlement::Released | Settlement::Modified { undeliverable_here: false, .. } = outcome {
            closed.iter().for_each(|&(_, id)| self.note_return(key, id));
        }
        annotated
    }

    /// A consumer returned a message by an outcome of its own. If it does nothing else, it has to wait before it gets the
    /// message again (AK-2).
    pub(crate) fn note_return(&mut self, key: ConsumerKey, id: EventId) {
        let now = self.storage.state.now.mono;
        let Some(consumer) = self.clients.consumers.get_mut(key) else { return };
        let Some(until) = consumer.withheld.note_return(id, now) else { return };
        let (conn, store) = (consumer.conn, consumer.store);
        if consumer.source == Source::Queue {
            self.storage.work.wake_at(until, Task::Dispatch(store));
        }
        if !std::mem::replace(&mut consumer.reported, true)
            && let (Some(conn), Some(store)) =
                (self.clients.conns.get(&conn), self.storage.state.store(store))
        {
            let (client, address) = (&conn.client.id, &conn.client.address);
            tracing::warn!(
                %client, %address, store = %store.name, event = id,
                "delaying redelivery: a consumer returned the same message 10 times"
            );
        }
    }

    pub(crate) fn close_consumer(&mut self, key: ConsumerKey, mode: CloseMode, leftover: Leftover) {
        let before = self.storage.work.step_done();
        let back = match leftover {
            Leftover::Released => Return::Released,
            Leftover::MaybeSeen => Return::LinkEnded,
        };
        let Some(consumer) = self.clients.consumers.get(key) else { return parts::close(self, key, back) };
        let (conn, link, store, reader) =
            (consumer.conn, consumer.link, consumer.store, self.left_alone_by(key));
        self.take_back(key, |_| back);
        self.link_left(store, Maker::Consumer(key));
        if let Some(reader) = reader {
            match mode {
                CloseMode::Detach => {}
                CloseMode::Close => self.end_subscription(reader),
                CloseMode::Expire => self.lost_with_connection(reader),
            }
        }
        let after = self.storage.work.step_since(before);
        self.storage.work.emit(after, Effect::LinkClosed { conn, link });
    }

    /// The reader of the subscription whose last consumer this is.
    pub(crate) fn left_alone_by(&self, key: ConsumerKey) -> Option<ReaderKey> {
        let (consumer, state) = (self.clients.consumers.get(key)?, &self.storage.state);
        if let Source::Reader(reader) = consumer.source {
            return Some(reader);
        }
        let queue = state.store(consumer.store)?;
        let object = queue.backlog_of.or_else(|| {
            federation::network_object_of(state, &queue.name).filter(|_| consumer.flow.is_none())
        })?;
        state
            .objects
            .get(&object)
            .filter(|_| queue.expect_queue().rings.all().nth(1).is_none())
            .map(|object| object.reader)
    }

    /// A closed (not merely detached) consumer ends the durable subscription of its client (AM-6); never a native
    /// object (AM-17), nor one that the configuration defines.
    fn end_subscription(&mut self, reader: ReaderKey) {
        let Some(Who::Object(object)) = self.storage.state.readers.get(reader).map(|r| r.who) else { return };
        let state = &self.storage.state.objects[&object];
        if state.owner != Owner::Native
            && state.made_by == MadeBy::FirstUse
            && federation::ends_by_close(&mut self.storage.state, object)
        {
            self.delete_object_now(object);
        }
    }

    /// A consumer is lost with its connection.
    pub(crate) fn lose_consumer(&mut self, key: ConsumerKey) {
        // Where it was at work on a message of a transaction, that one counts.
        let in_transaction =
            self.clients.consumers.get(key).is_some_and(|consumer| consumer.lost_at.is_some());
        self.take_back(key, |oldest| Return::ConnectionLost { oldest: oldest && !in_transaction });
    }

    /// Detaches a consumer by the broker's own decision.
    pub(crate) fn throw_out(&mut self, key: ConsumerKey, refusal: Refusal) {
        let Some(consumer) = self.clients.consumers.get(key) else { return parts::fail(self, key, refusal) };
        if consumer.part.is_some() {
            return parts::fail_part(self, key, refusal);
        }
        let (conn, link, store) = (consumer.conn, consumer.link, consumer.store);
        let (after, before) = (consumer.after, self.storage.work.step_done());
        self.clients.note_thrown_out(key, conn, Some(store));
        self.take_back(key, |_| Return::LinkEnded);
        self.link_left(store, Maker::Consumer(key));
        let after = after.max(self.storage.work.step_since(before));
        self.storage.work.emit(after, Effect::DetachLink { conn, link, refusal });
    }

    /// Removes a consumer, and returns its deliveries without outcome in the way that `how` says. It is told which is the
    /// oldest.
    pub(super) fn take_back(&mut self, key: ConsumerKey, how: impl Fn(bool) -> Return) {
        let Some(consumer) = self.clients.consumers.get_mut(key) else { return };
        let closed = consumer.close_all();
        let (store, source) = (consumer.store, consumer.source);
        let conn = consumer.conn;
        let cause = self.disconnect_cause(conn);
        for (at, &(tag, id)) in closed.iter().enumerate() {
            self.storage.work.end_long_step();
            let back = how(at == 0).caused_by(cause);
            match source {
                Source::Queue => self.return_to_queue(store, key, id, back),
                Source::Reader(reader) => self.return_to_reader(reader, key, (tag, id), back),
                Source::Browser { .. } => {}
            }
        }
        self.remove_consumer(key);
    }

    /// Forgets a consumer that has no deliveries without outcome.
    pub(crate) fn remove_consumer(&mut self, key: ConsumerKey) {
        // Bytes that it was sent are still to be written.
        self.count_on_the_way(key);
        super::watch::note_leaving(self, key);
        let Some(consumer) = self.clients.consumers.remove(key) else { return };
        if consumer.awaits_memory {
            self.clients.delivery_memory.cancel(key);
        }
        if let Some(conn) = self.clients.conns.get_mut(&consumer.conn) {
            conn.consumers.remove(&key);
        }
        if consumer.under_way.is_some() {
            federation::on_flow_left(self, &consumer);
        }
        if let Some(store) = self.storage.state.store_mut(consumer.store) {
            store.consumers.remove(&key);
        }
        match consumer.source {
            Source::Queue => {
                self.clients.sole.remove(&(consumer.store, key));
                let mut freed = Vec::new();
                if let Some(queue) = self.storage.state.store_mut(consumer.store).and_then(|s| s.queue_mut())
                {
                    freed = queue.groups.leave(key);
                    queue.draining.remove(&key);
                    queue.routes.detach(key);
                    if let Some(turn) = consumer.turn {
                        queue.rings.detach(turn);
                    }
                    if queue.rings.is_empty() {
                        (queue.assembled, queue.assembling_since) = (false, None);
                        // Routes skip the groups of a sole owner elsewhere for as long as there are consumers here.
                        if consumer.turn.is_some()
                            && queue.routes.assignment().is_some_and(Assignment::has_sole_owner)
                        {
                            queue.offer_all_again();
                        }
                    }
                }
                if !freed.is_empty() {
                    // Routes skip the messages of a group for as long as any consumer here wants them.
                    self.restart_routes(consumer.store);
                }
                for bucket in freed {
                    self.storage.state.offer_bucket_again(consumer.store, bucket);
                }
                federation::on_demand_changed(&mut self.storage, consumer.store);
                self.storage.left_backlog(consumer.store);
                if consumer.turn.is_some() {
                    crate::trigger::consumer_left(&mut self.storage, consumer.store);
                }
                self.storage.work.schedule(Task::Dispatch(consumer.store));
            }
            Source::Reader(reader) => self.storage.leave_reader(reader, key),
            Source::Browser { .. } => {}
        }
        parts::note_removed(self, key, &consumer);
    }

    /// Why a message has used up its attempts, for people.
    pub(crate) fn last_attempt(
        &self,
        consumer: ConsumerKey,
        back: Return,
        tries: Tries,
        limit: i32,
    ) -> String {
        let client = self.clients.name_of(consumer);
        let what = match back {
            Return::ConnectionLost { .. } | Return::Interrupted => "lost its connection",
            Return::Rejected => "rejected it",
            Return::Released | Return::LinkEnded | Return::Failed => "returned it as failed",
        };
        // The limit may have been higher before.
        let failed = u32::try_from(limit).map_or(tries.counted, |limit| tries.counted.min(limit));
        format!("{failed} of {limit} delivery attempts failed; last attempt: {client} {what}")
    }
}

impl Storage {
    fn leave_reader(&mut self, key: ReaderKey, consumer: ConsumerKey) {
        let Some(reader) = self.state.readers.get(key) else { return };
        if reader.consumer != Some(consumer) {
            return;
        }
        if reader.who == Who::Volatile {
            self.drop_reader(key);
            return;
        }
        let object = reader.who.object();
        if !reader.passed.is_empty() && reader.position == Position::Tail {
            self.state.leave_tail(key);
        }
        if let Some(reader) = self.state.readers.get_mut(key) {
            reader.forget_consumer();
        }
        if let Some(object) = object {
            self.note_offline(object);
        }
        self.list_need(key);
        self.work.schedule(Task::Feed(key));
    }
}
