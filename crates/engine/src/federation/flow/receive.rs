//! The receipt of messages on a flow. Each is stored, recognised as a duplicate or dead-lettered in one step with its sequence
//! number. Otherwise the flow waits.

use crate::access::Subject;
use crate::broker::Broker;
use crate::client::binding;
use crate::client::redelivery::Tries;
use crate::command::{Arriving, ConnId, LinkNo, ProducerKey};
use crate::effect::Step;
use crate::federation::Federation;
use crate::federation::flow::channel_wait::ChannelWait;
use crate::federation::flow::message_ids::{is_sent_again, known_by};
use crate::federation::flow::placement::{
    Placement, pinned, place_addressed, place_recalled, place_repeated,
};
use crate::federation::flow::{parked, receiver, redirect};
use crate::federation::ownership::{entry_brokers, recall, relay_copies};
use crate::federation::peer::activemq;
use crate::federation::peer::connection;
use crate::federation::peer::connection::Concern;
use crate::federation::publication::late_subscribers;
use crate::federation::publication::order::{barriers, holds, resends, stamps};
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::rebuilt_broker::Early;
use crate::federation::publication::subscription::stand_in;
use crate::federation::publication::{
    custody, duplicates, mode_change, origin, rebuilt_broker, subscription,
};
use crate::ingest::arrive::{AfterCrash, Arrival, undecidable};
use crate::ingest::event::Facts;
use crate::ingest::{Body, Candidate, Source};
use crate::report::Reporter;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::dead_letter;
use crate::store::dead_letter::{Cause, is_of_peer};
use crate::store::origins::MAX_STORES;
use crate::store::role::Role;
use crate::topic::publish;
use crate::traffic;
use postroad_engine_api::foreign::ForeignArrival;
use postroad_model::address::Options;
use postroad_model::definition::DestinationKind;
use postroad_model::id::{EventId, InflowKey, Origin, StoreKey, StoreUid};
use postroad_model::message::Incoming;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::{Carried, Transit};
use postroad_record::{Component, Extra, Feedback, Place, Record, StoredEvent};
use std::sync::Arc;

/// Full queues that a flow remembers.
const FULL_QUEUES: usize = 1_000;

/// The facts of a transfer that its event does not keep.
struct Delivery {
    /// It names its destination, as opposed to following demand or a join.
    is_addressed: bool,
    /// It is recalled to its entry broker.
    is_returning: bool,
    ttl_ms: Option<u32>,
    tries: Tries,
    /// The topic of a publication that is sent again for one broker.
    repeated_topic: Option<String>,
}

/// Why a flow brings no more.
enum Stop {
    /// The message can't be taken now: the neighbour keeps it, and comes again.
    Refused(Refusal),
    /// The neighbour says what can't be true. Its link ends, and no other one.
    Lie(String),
}

/// Takes a run of messages of one flow.
struct Intake<'a> {
    broker: &'a mut Broker,
    conn: ConnId,
    link: LinkNo,
    inflow: InflowKey,
    /// The store that the flow names; `None`: each message names its own.
    target: Option<StoreKey>,
    on_demand: bool,
    /// The neighbour has the present message on disk.
    is_stored: bool,
    /// The present publication came before its subscribers, and is taken again when it is repeated.
    came_early: bool,
    /// The facts that the latest message brought, and its way. No definition or right changes within a run.
    latest: Option<(Arc<Transit>, Placement)>,
}

/// Messages came on a flow. Each one is a step of its own.
pub(crate) fn take(broker: &mut Broker, key: ProducerKey, messages: Vec<Arriving>) {
    let Some(producer) = broker.clients.producers.get(key) else { return };
    let Some(inflow) =
        producer.inflow().filter(|inflow| broker.storage.state.federation.flows.inflows.contains_key(inflow))
    else {
        return;
    };
    let (conn, link, target, on_demand) =
        (producer.conn(), producer.link(), producer.store(), producer.is_on_demand());
    let mut intake = Intake {
        broker,
        conn,
        link,
        inflow,
        target,
        on_demand,
        is_stored: false,
        came_early: false,
        latest: None,
    };
    let mut after = Step(0);
    let run = (messages.len() as u64, messages.iter().map(|it| it.message.message.len() as u64).sum());
    for arriving in messages {
        intake.broker.storage.work.commit();
        let Some(producer) = intake.broker.clients.producers.get_mut(key) else { return };
        producer.note_received();
        let taken = intake.take(arriving);
        if let Some(queue) = target.filter(|_| on_demand) {
            relay_copies::require_owners(intake.broker, queue);
        }
        match taken {
            Ok(step) => after = after.max(step),
            Err(Stop::Refused(refusal)) => return receiver::stop_flow(broker, key, refusal),
            Err(Stop::Lie(text)) => {
                if let Some(link) = broker.state().federation.peers.of_conn(conn).map(|link| link.key) {
                    connection::hang_up(broker, link, conn, &text);
                }
                return;
            }
        }
    }
    if let Some(producer) = broker.clients.producers.get_mut(key) {
        producer.note_run(run, broker.storage.state.now.mono);
    }
    broker.replenish(key, after);
}

impl Intake<'_> {
    const fn state(&self) -> &State {
        &self.broker.storage.state
    }

    /// Takes one message; the step for which its answer waits.
    fn take(&mut self, arriving: Arriving) -> Result<Step, Stop> {
        let Arriving { tag, number, stored, mut message, mut carried, foreign } = arriving;
        self.check_claims(number, &carried)?;
        self.is_stored = stored;
        carried.report = self.state().reports_of_neighbour(self.conn, carried.report, &message.message);
        let size = message.message.len() as u64;
        self.broker.storage.state.charge_neighbour(self.conn, size, stored).map_err(Stop::Refused)?;
        let (digest, unusable) = if self.state().federation.peers.activemq.is_near {
            self.read_foreign(&mut message, &carried, foreign)
        } else {
            (None, None)
        };
        let placement = unusable.map_or_else(|| self.placement(&carried, &message), |refusal| Err(*refusal));
        if let Ok(Placement { mark: Some(mark), .. }) = placement {
            // A join may send its event again over another route, and the destination recognises it by its origin (DUP-1).
            if !carried.provenance.is_joined() {
                carried.origin = None;
            }
            carried.provenance.push_redirection(mark);
        }
        if self.state().federation.publications.shared.stand_in.is_asking()
            && self.target == self.state().fanout.log
        {
            stand_in::mark_arrival(&mut self.broker.storage.state, &mut carried);
        }
        let resend = resends::Arriving::of(self.state(), &carried);
        let taken = match placement {
            // A copy that the link's filters stop is no dead letter: its original stays where it was published.
            _ if self.is_filtered(&carried) => Ok(()),
            Ok(placement) if is_sent_again(self.state(), placement.store, &message, &carried) => {
                self.broker.storage.state.count(placement.store, |c| c.deduplicated_total += 1);
                Ok(())
            }
            Ok(placement) if self.state().federation.peers.activemq.is_near => {
                self.take_once(placement, message, carried, digest)
            }
            Ok(placement) => self.take_into(placement, message, carried),
            // It has a queue here as soon as there is room for one.
            Err(refusal) if refusal.code == Code::LimitReached && carried.provenance.is_returning() => {
                Err(refusal)
            }
            Err(refusal) if refusal.code == Code::QType => {
                self.take_for_alias(message, carried, digest, &refusal)
            }
            Err(refusal) => self.take_dead(message, carried, &refusal),
        };
        taken.map_err(Stop::Refused)?;
        let storage = &mut self.broker.storage;
        resend.into_iter().for_each(|resend| resend.finish(storage));
        storage.record(Record::Taken { inflow: self.inflow, number }, stored);
        let after = storage.work.step_under_way();
        storage.work.emit_accepted(after, self.conn, self.link, tag);
        if let Some(target) = self.target {
            storage.state.note_arrival(target);
        }
        Ok(after)
    }

    /// The digest of a message in a network with ActiveMQ, and the reason if it is of no use.
    #[cold]
    fn read_foreign(
        &self,
        message: &mut Incoming,
        carried: &Carried,
        facts: Option<Box<ForeignArrival>>,
    ) -> (Option<u64>, Option<Box<Refusal>>) {
        if let Some(end) = message
            .absolute_expiry
            .filter(|_| self.state().federation.flows.inflows[&self.inflow].peer.is_foreign())
        {
            // ActiveMQ names the end, and not the time that is left.
            message.ttl_ms =
                Some(u32::try_from(end.saturating_sub(self.state().now.wall)).unwrap_or(u32::MAX));
        }
        match facts.map(|facts| *facts) {
            Some(ForeignArrival::Digest(digest)) => (Some(digest), None),
            Some(ForeignArrival::Unusable(refusal)) => (None, Some(Box::new(refusal))),
            None => (activemq::digest_of_publication(message, carried), None),
        }
    }

    /// Takes a message in a network with ActiveMQ, unless it has come before.
    fn take_once(
        &mut self,
        placement: Placement,
        message: Incoming,
        carried: Carried,
        digest: Option<u64>,
    ) -> Result<(), Refusal> {
        let (state, store) = (self.state(), placement.store);
        let is_publication = state.fanout.log == Some(store);
        // A publication that only passes on its way to one broker must go on.
        let digest = digest.filter(|_| is_publication || carried.topic.is_none());
        let is_back = |transit: &Arc<Transit>| {
            state.is_on_path(transit) && transit.path.iter().any(|id| id.is_foreign())
        };
        let is_back =
            is_publication && !is_addressed(&carried) && carried.transit.as_ref().is_some_and(is_back);
        if !is_back && digest.is_none_or(|digest| !state.federation.peers.activemq.has(digest)) {
            self.came_early = false;
            self.take_into(placement, message, carried)?;
            if let Some(digest) = digest.filter(|_| !self.came_early) {
                let source = activemq::source_of(self.state(), self.conn);
                activemq::note_taken(&mut self.broker.storage, source, digest, self.is_stored);
            }
            return Ok(());
        }
        if let Some(origin) = carried.origin.filter(|_| is_publication) {
            // Its broker may ask for a receipt.
            self.broker
                .storage
                .record(Record::OriginTaken { store, origin, at: self.state().now.wall }, true);
        }
        self.broker.storage.state.federation.count_repeat(self.conn, self.inflow);
        Ok(())
    }

    /// Whether it is a publication that `include` and `exclude` keep out.
    fn is_filtered(&self, carried: &Carried) -> bool {
        let topic = carried.topic.as_ref().filter(|_| self.brings_publications());
        topic.is_some_and(|topic| !self.state().filters_let_in(self.conn, DestinationKind::Topic, topic))
    }

    /// Checks what a message says of its number and of its last broker.
    fn check_claims(&self, number: u64, carried: &Carried) -> Result<(), Stop> {
        let inflow = &self.state().federation.flows.inflows[&self.inflow];
        let (name, seen) = (&inflow.name, inflow.seen);
        if carried.transit.as_ref().and_then(|transit| transit.path.last()) != Some(&inflow.peer) {
            let text = format!(
                "the routing path of message {number} for '{name}' does not end with the peer that sent it"
            );
            return Err(Stop::Lie(text));
        }
        if number <= seen {
            let text = format!(
                "message {number} arrived after message {seen}: sequence numbers of a flow must increase"
            );
            return Err(Stop::Refused(Refusal::new(Code::BadValue, shorten(name), text)));
        }
        Ok(())
    }

    /// Where a message goes; if nowhere, why it is a dead letter.
    fn placement(&mut self, carried: &Carried, message: &Incoming) -> Result<Placement, Refusal> {
        let (storage, conn) = (&mut self.broker.storage, self.conn);
        storage.state.check_publication(conn, self.target, carried)?;
        check_origin(storage, conn, carried)?;
        if self.target.is_none() && carried.provenance.is_returning() {
            return place_recalled(storage, conn, carried);
        }
        if let (Some((known, placement)), Some(transit)) = (&self.latest, &carried.transit)
            && Arc::ptr_eq(known, transit)
        {
            return Ok(placement.clone());
        }
        let Placement { store, transit, mark } = match self.target {
            Some(store) if self.on_demand => {
                entry_brokers::note_arrival(storage, store, carried);
                Placement::to(store, carried.transit.clone())
            }
            Some(store) if storage.state.fanout.log == Some(store) && is_addressed(carried) => {
                place_repeated(storage, store, carried)?
            }
            Some(store) => Placement::to(store, pinned(&storage.state, store, carried)),
            None => place_addressed(storage, conn, carried, Some(message))?,
        };
        let transit = transit.map(|transit| storage.state.with_link_user(conn, store, transit));
        let placement = Placement { store, transit, mark };
        // A mark, and the choice of an instance, depend on more than the facts that messages share.
        let is_shared =
            mark.is_none() && (self.target.is_some() || !binding::may_balance(&storage.state, carried));
        self.latest =
            carried.transit.clone().filter(|_| is_shared).map(|brought| (brought, placement.clone()));
        Ok(placement)
    }

    fn take_into(
        &mut self,
        Placement { store, transit, .. }: Placement,
        message: Incoming,
        carried: Carried,
    ) -> Result<(), Refusal> {
        if let Some(origin) = carried.origin {
            check_room_for_origin(self.state(), store, origin.store)?;
        }
        let delivery = Delivery {
            is_addressed: is_addressed(&carried),
            is_returning: self.target.is_none() && carried.provenance.is_returning(),
            ttl_ms: message.ttl_ms,
            tries: Tries { failed: carried.failed_attempts(), counted: carried.counted },
            repeated_topic: if is_addressed(&carried) && self.target.is_some() {
                carried.topic.clone()
            } else {
                None
            },
        };
        let event =
            arriving_event(&mut self.broker.storage.state, self.conn, store, message, carried, transit);
        let body = event.body;
        let is_late = self.brings_publications() && mode_change::is_before_closing(self.state(), &event);
        let late = is_late.then(|| event.clone());
        let taken = self.take_event(store, event, &delivery);
        if let Some(event) = late.filter(|_| taken.is_ok()) {
            mode_change::keep_for_closed(self.broker, &event);
        }
        self.broker.storage.state.bodies.release(body, false);
        taken
    }

    /// Decides what an arriving event is: expired, a repeated publication, a recalled message, a retained one, or an ordinary one.
    fn take_event(
        &mut self,
        store: StoreKey,
        mut event: StoredEvent,
        delivery: &Delivery,
    ) -> Result<(), Refusal> {
        if let Some(ttl) = delivery.ttl_ms
            && ttl < u32::MAX
            && (self.on_demand || delivery.is_returning)
        {
            // The shortest time to live counts from the send, and not anew at each broker.
            event.expires = event.expires.min(self.state().now.wall.saturating_add(ttl.into()));
        }
        if delivery.ttl_ms == Some(0) && self.broker.expire_on_arrival(store, &mut event) {
            // Its time was over on the way (ARR-7).
            self.broker.storage.state.count(store, |c| c.expired_total += 1);
            Reporter::new(self.broker).owe(&event, event.report_options(), Feedback::Expired);
            return Ok(());
        }
        let origin = event.extra.as_ref().and_then(|extra| extra.origin);
        match &delivery.repeated_topic {
            Some(topic) if self.target != Some(store) => return self.keep_repeated(store, event, topic),
            Some(_) => rebuilt_broker::renew_passed(self.state(), &mut event),
            None => {}
        }
        if delivery.is_returning && self.state().stores[store].is_public_queue() {
            return match recall::take_back(self.broker, store, &event, delivery.tries) {
                Err(refusal) if matches!(refusal.code, Code::MsgTooBig | Code::PutInhibited) => {
                    self.dead_letter(&event, store, &refusal)
                }
                taken => taken,
            };
        }
        if self.state().fanout.log == Some(store) {
            if Role::of(&self.state().federation.flows.inflows[&self.inflow].name) == Role::Retained {
                return subscription::retained::take(self.broker, &event);
            }
            subscription::retained::forget_older(self.broker, &event);
            if self.drops_second_name(store, &event) {
                return Ok(());
            }
        }
        let (store, mut event) = publish::place_by_topic(self.state(), store, event);
        let early = if self.brings_publications()
            && !delivery.is_addressed
            && duplicates::drop_overtaken(self.broker, store, &event)
        {
            Some(Early::Unwanted)
        } else {
            rebuilt_broker::comes_early(self.state(), self.conn, store, &event)
        };
        self.came_early = early.is_some();
        if matches!(early, Some(Early::Unwanted)) {
            // Its origin stays unknown: this broker takes it if it is repeated for a subscriber.
            return Ok(());
        }
        let held = match early {
            Some(_) => None,
            None if !self.brings_publications() => barriers::hold_joined(self.broker, store, &event),
            None => barriers::hold_publication(self.broker, store, &event)
                .or_else(|| holds::hold(self.broker, store, &event, delivery.repeated_topic.is_some())),
        };
        if let Some(held) = held {
            return held;
        }
        if self.target.is_none()
            && let Some(parked) = parked::behind_others(self.broker, store, &event)
        {
            return parked;
        }
        let marks = [early.map(|_| Mark::Passed), delivery.repeated_topic.as_ref().map(|_| Mark::Repeated)];
        self.store(store, &mut event, delivery, (origin, marks))
    }

    /// Whether the flow leads to the log of all topics.
    fn brings_publications(&self) -> bool {
        self.target.is_some() && self.target == self.state().fanout.log
    }

    /// Drops a publication whose event subscribers here have had under the same topic; whether it is one.
    fn drops_second_name(&mut self, log: StoreKey, event: &StoredEvent) -> bool {
        let state = self.state();
        let from = state.federation.peers.of_conn(self.conn).and_then(|link| link.neighbour_name());
        let Some(origin) = from.and_then(|from| origin::published_here(state, log, event, from)) else {
            return false;
        };
        // Its broker may ask for a receipt.
        self.broker
            .storage
            .record(Record::OriginTaken { store: log, origin, at: self.state().now.wall }, true);
        true
    }

    /// Stores an event, or lets it wait, or makes a dead letter of it.
    fn store(
        &mut self,
        store: StoreKey,
        event: &mut StoredEvent,
        &Delivery { is_addressed, tries, .. }: &Delivery,
        (origin, marks): (Option<Origin>, [Option<Mark>; 2]),
    ) -> Result<(), Refusal> {
        // A publication for the auto-created channel of its topic.
        let is_for_channel = self.target.is_some_and(|target| target != store);
        if is_of_peer(event) && self.state().stores[store].is_queue() {
            // A dead letter does not expire (DLQ-4).
            event.expires = 0;
            self.broker.storage.protect_dead_letters(store);
            dead_letter::note_dead_letter(&mut self.broker.storage);
        }
        let is_returning = event.extra.as_ref().is_some_and(|extra| extra.provenance.is_returning());
        let may_be_missed = self.state().federation.peers.rosters.has_predecessor
            && marks[0].is_none()
            && self.brings_publications();
        let publication = may_be_missed.then(|| event.clone());
        let topic = event.extra.as_ref().and_then(|extra| extra.topic.clone());
        let arrival = if is_returning && self.is_stored && self.state().stores[store].is_transmission() {
            recall::pass_on_disk(self.broker, store, event)
        } else if self.is_gone_after_crash(event) {
            self.broker.arrive_as(store, event, AfterCrash::IsGone)
        } else {
            arrive(self.broker, store, event)
        };
        if let Arrival::Stored(Some(id)) = arrival {
            keep_tries(&mut self.broker.storage, store, id, tries);
            if self.on_demand {
                relay_copies::note_stored(&mut self.broker.storage, store, id);
            }
            if is_returning {
                recall::note_passing(&mut self.broker.storage, store, id);
            }
        }
        if let (Arrival::Stored(_), Some(origin), Some(log)) = (&arrival, origin, self.state().fanout.log) {
            marks.into_iter().flatten().for_each(|mark| mark.set(&mut self.broker.storage, log, origin));
            if let Some(publication) = publication {
                late_subscribers::keep(self.broker, &publication, marks[1].is_some());
            }
        }
        match arrival {
            Arrival::Stored(_) => {
                let body = crate::message::bodies::BodySource::Held(event.body);
                traffic::count_received(
                    &mut self.broker.storage.state,
                    store,
                    topic.as_ref(),
                    &body,
                    &Facts::of(event),
                );
                Ok(())
            }
            Arrival::Known { .. } => {
                stamps::note_duplicate(self.broker, event);
                self.broker.storage.state.federation.count_repeat(self.conn, self.inflow);
                Ok(())
            }
            Arrival::NoRoom(refusal) if is_for_channel && self.may_wait_for_channel() => Err(refusal),
            Arrival::Refused(refusal) | Arrival::NoRoom(refusal) if is_for_channel => {
                self.dead_letter_and_publish(event, store, refusal)
            }
            Arrival::NoRoom(refusal)
                if self.target.is_none() && parked::may_park(self.state(), self.conn, store, &refusal) =>
            {
                parked::park(self.broker, store, event)
            }
            Arrival::NoRoom(refusal) if !is_addressed || self.may_wait(store) => Err(refusal),
            Arrival::Refused(refusal) | Arrival::NoRoom(refusal) => self.dead_letter(event, store, &refusal),
            Arrival::Undecidable => self.dead_letter(event, store, &undecidable(self.state(), store)),
        }
    }

    /// Whether a message can't come again after a crash of this broker. A Postroad neighbour gives a message that it has only in
    /// memory to one start of this broker alone (NET-1001). Joins and publications make copies, which may take several routes.
    fn is_gone_after_crash(&self, event: &StoredEvent) -> bool {
        let is_only_copy = |extra: &Extra| {
            !extra.provenance.is_joined()
                && !extra.provenance.is_returning()
                && extra.topic.is_none()
                && !extra.archived
        };
        !self.is_stored
            && event.extra.as_deref().is_some_and(is_only_copy)
            && !self.state().federation.peers.activemq.is_near
    }

    /// Keeps a publication that is repeated for a broker further on. It keeps the name that its topic has in the network.
    fn keep_repeated(&mut self, queue: StoreKey, mut event: StoredEvent, topic: &str) -> Result<(), Refusal> {
        if let Some(extra) = &mut event.extra {
            Arc::make_mut(extra).topic = Some(topic.into());
        }
        let room = self.broker.admit(
            queue,
            Source::Repeated,
            &Candidate::new(Body::Held(event.body), &Facts::of(&event)),
        );
        if let (Ok(()), Some(broker)) = (&room, self.state().stores[queue].role().kept_for()) {
            custody::copy_publication(self.broker, &event, queue, None);
            let last = self.state().stores[queue].last_id();
            self.broker.storage.state.federation.publications.receipts.note_repeated(broker, last);
            self.broker.storage.work.schedule(Task::Talk);
        }
        room
    }

    /// A publication that the channel of its topic does not take is a dead letter for that channel, and still goes to filters and other
    /// brokers. All topics share one flow, so it must not wait for ever.
    fn dead_letter_and_publish(
        &mut self,
        event: &mut StoredEvent,
        channel: StoreKey,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let Some(topics) = self.target.filter(|_| !self.state().runtime.index_memory.is_full()) else {
            return Err(refusal);
        };
        // Room comes first: a publication that is sent again would be a dead letter again.
        self.broker.make_room(topics, true, &[])?;
        self.dead_letter(event, channel, &refusal)?;
        match self.broker.arrive(topics, event) {
            Arrival::NoRoom(refusal) => Err(refusal),
            // If it is too large or too old for the filters as well, it is a dead letter already.
            Arrival::Stored(_) | Arrival::Known { .. } | Arrival::Refused(_) | Arrival::Undecidable => Ok(()),
        }
    }

    /// Notes a try, and says whether a publication may wait once more.
    fn may_wait_for_channel(&mut self) -> bool {
        let State { federation, now, .. } = &mut self.broker.storage.state;
        let Some(link) = federation.peers.of_conn(self.conn).map(|link| Arc::clone(&link.settings)) else {
            return true;
        };
        let Some(inflow) = federation.flows.inflows.get_mut(&self.inflow) else { return true };
        let wait = ChannelWait::with_try(inflow.channel_wait, &link, now.mono, inflow.seen);
        !inflow.channel_wait.insert(wait).is_over(&link)
    }

    /// Counts a try, and says whether an addressed message may wait once more: one full queue must not stop a link for long.
    fn may_wait(&mut self, store: StoreKey) -> bool {
        let next_id = self.state().store(store).map_or(0, |store| store.next_id);
        let is_in_vain = self.state().federation.flows.parked.is_in_vain(store, next_id);
        let peers = &self.state().federation.peers;
        let most = peers.of_conn(self.conn).map_or(0, |link| link.settings.message_retry_count);
        let Some(inflow) = self.broker.storage.state.federation.flows.inflows.get_mut(&self.inflow) else {
            return false;
        };
        // Nothing could be stored there since another one waited in vain.
        if is_in_vain || inflow.full.get(&store) == Some(&next_id) {
            return false;
        }
        // The message comes again under another number; the last number taken stays the same.
        let tries = if inflow.tries.0 == inflow.seen { inflow.tries.1 } else { 0 };
        inflow.tries = (inflow.seen, tries + 1);
        if tries < most {
            return true;
        }
        if inflow.full.len() == FULL_QUEUES {
            inflow.full.clear();
        }
        inflow.full.insert(store, next_id);
        false
    }

    /// Publishes a message for the alias of a topic object, as if a client had sent it here. Any other one has no way.
    #[cold]
    fn take_for_alias(
        &mut self,
        message: Incoming,
        carried: Carried,
        digest: Option<u64>,
        refusal: &Refusal,
    ) -> Result<(), Refusal> {
        let Some(topic) = redirect::topic_behind_alias(self.state(), &carried) else {
            return self.take_dead(message, carried, refusal);
        };
        if let Err(refusal) = self.state().check_bringing(self.conn, &Subject::Topic(topic.clone())) {
            return self.take_dead(message, carried, &refusal);
        }
        if digest.is_some_and(|digest| self.state().federation.peers.activemq.has(digest)) {
            self.broker.storage.state.federation.count_repeat(self.conn, self.inflow);
            return Ok(());
        }
        let log = self.broker.storage.topic_log();
        let transit =
            carried.transit.clone().map(|transit| self.state().with_link_user(self.conn, log, transit));
        let event = arriving_event(&mut self.broker.storage.state, self.conn, log, message, carried, transit);
        // The provenance tells subscriptions how often the message has come back to them.
        let Extra { provenance, report, publisher, .. } = event.extra.as_deref().cloned().unwrap_or_default();
        let extra = Extra { provenance, report, publisher, ..Extra::default() };
        let published =
            publish::publish_to_topic(self.broker, &topic, event.body, &Facts::of(&event), extra, None);
        self.broker.storage.state.runtime.traffic.received += u64::from(published.is_ok());
        let taken = published.or_else(|refusal| self.dead_letter(&event, log, &refusal));
        self.broker.storage.state.bodies.release(event.body, false);
        if let Some(digest) = digest.filter(|_| taken.is_ok()) {
            let source = activemq::source_of(self.state(), self.conn);
            activemq::note_taken(&mut self.broker.storage, source, digest, self.is_stored);
        }
        taken
    }

    /// A message without a way becomes a dead letter of the broker that found out.
    fn take_dead(&mut self, message: Incoming, carried: Carried, refusal: &Refusal) -> Result<(), Refusal> {
        let queue = self.broker.storage.dead_letter_queue();
        let size = message.message.len() as u64;
        let is_publication = self.brings_publications();
        if self.state().discards_beyond_quota(self.conn, queue, size, refusal, is_publication) {
            return Ok(());
        }
        self.broker.storage.state.check_dead_letters(self.conn, queue, size, refusal)?;
        // A retry must not run a command as the user whom the neighbour names.
        let transit =
            carried.transit.clone().map(|transit| self.state().with_link_user(self.conn, queue, transit));
        let event =
            arriving_event(&mut self.broker.storage.state, self.conn, queue, message, carried, transit);
        let taken = self.dead_letter(&event, queue, refusal);
        self.broker.storage.state.bodies.release(event.body, false);
        taken
    }

    fn dead_letter(
        &mut self,
        event: &StoredEvent,
        store: StoreKey,
        refusal: &Refusal,
    ) -> Result<(), Refusal> {
        let may_be_resent = !self.is_stored && self.brings_publications();
        let origin = event.extra.as_ref().and_then(|extra| extra.origin).filter(|_| may_be_resent);
        if origin.is_some_and(|origin| Mark::Dead.is_set_here(self.state(), origin)) {
            return Ok(());
        }
        let topic = || event.extra.as_ref()?.topic.as_deref().map(str::to_owned);
        let dest = event.destination().map(|to| to.store.clone()).or_else(topic);
        let dest = dest.unwrap_or_else(|| self.state().address_of(self.target.unwrap_or(store)));
        let (code, text) = (refusal.code, refusal.message.clone());
        let link = self.state().federation.peers.of_conn(self.conn).map_or("", |link| &*link.name);
        let component = Component::Link(link).into();
        let cause = Cause { code, text, component, named_object: None, annotations: None };
        let queue = self.broker.storage.dead_letter_queue();
        if self.broker.store_dead_letter(queue, store, event, &dest, &cause) {
            tracing::warn!(%dest, reason = %code, "a message from a peer was dead-lettered");
            // A dead letter in memory ends with the crash, and the resend replaces it.
            if let Some(origin) = origin.filter(|_| self.broker.writes_all_dead_letters()) {
                Mark::Dead.set_here(&mut self.broker.storage, origin);
            }
            return Ok(());
        }
        let text = format!("'{dest}' can't accept the message ({code}), and the dead-letter queue is full");
        Err(Refusal::new(Code::QueueFull, dest, text))
    }
}

/// Offers an event of a neighbour to its store.
pub(super) fn arrive(broker: &mut Broker, store: StoreKey, event: &mut StoredEvent) -> Arrival {
    if event.extra.as_ref().is_some_and(|extra| extra.archived) {
        broker.arrive_in_archive(store, event)
    } else {
        broker.arrive(store, event)
    }
}

/// Gives a message that has moved into a queue the attempts that have failed before (NET-1105).
pub(crate) fn keep_tries(storage: &mut Storage, queue: StoreKey, event: EventId, tries: Tries) {
    if tries == Tries::default() {
        return;
    }
    let store = &storage.state.stores[queue];
    if let Some(on_disk) = store.log.get(event).filter(|_| store.is_queue()).map(|entry| entry.on_disk()) {
        let Tries { failed, counted } = tries;
        storage.record(Record::Attempted { place: Place::Store(queue), event, failed, counted }, on_disk);
    }
}

/// Refuses a message that is said to have been published here, and has not been: it would pass for one that will be. What else
/// a neighbour says of where messages come from can't be checked.
fn check_origin(storage: &mut Storage, conn: ConnId, carried: &Carried) -> Result<(), Refusal> {
    let Some(origin) = carried.origin else { return Ok(()) };
    let of_here = storage.state.stores.of_identity(origin.store);
    // After a restore from an old copy a neighbour may know more.
    let Some(store) = of_here.filter(|store| store.identity_proved && origin.event >= store.next_id) else {
        return Ok(());
    };
    let name = store.name.to_string();
    let text = format!(
        "the peer reports that a message originated here as event {} of '{name}', but that event does not exist",
        origin.event
    );
    storage.state.federation.peers.warn(conn, Concern::Origin, text.clone());
    Err(Refusal::new(Code::ForgedOrigin, name, text))
}

pub(super) fn is_addressed(carried: &Carried) -> bool {
    carried.transit.as_ref().is_some_and(|transit| transit.destination.is_some())
}

/// Refuses messages of ever new stores: a store remembers from which it took which messages.
fn check_room_for_origin(state: &State, store: StoreKey, origin: StoreUid) -> Result<(), Refusal> {
    let target = state.store(store).filter(|store| !store.forgets_origins());
    if target.is_none_or(|store| store.origins.has_room_for(origin, state.now.wall, &store.dedupe())) {
        return Ok(());
    }
    let name = state.address_of(store);
    let text = format!(
        "'{name}' has reached the duplicate detection limit of {MAX_STORES} source queues and channels"
    );
    Err(Refusal::new(Code::LimitReached, name, text))
}

/// The event that an arriving message becomes. Its message is among the bodies, held until it is let go.
fn arriving_event(
    state: &mut State,
    conn: ConnId,
    store: StoreKey,
    mut message: Incoming,
    carried: Carried,
    transit: Option<Arc<Transit>>,
) -> StoredEvent {
    let message_id = known_by(state, store, &message, &carried).map(std::borrow::Cow::into_owned);
    match (message.ttl_ms, message.absolute_expiry) {
        // More than the 49 days that a header can say.
        (Some(u32::MAX), Some(_)) => message.ttl_ms = None,
        // Clocks differ: only the time to live that is left counts.
        _ => message.absolute_expiry = None,
    }
    let expires =
        state.store(store).map_or(0, |store| state.facts(store, &Options::default(), &message).expires);
    let body = state.bodies.add(message.message);
    state.bodies.hold(body, false);
    let from = transit.as_ref().and_then(|transit| transit.from.as_ref());
    let published_as = carried.topic.as_ref().filter(|_| state.fanout.log == Some(store));
    let extra = Extra {
        origin: carried.origin,
        origin_store: published_as.or(from.map(|from| &from.store)).cloned(),
        hops_left: carried.hops_left,
        provenance: carried.provenance,
        archived: carried.archived.is_some(),
        archive_duplicate: carried.archived == Some(true),
        interest_hops: carried.interest_hops,
        report: carried.report,
        message_id,
        publisher: Extra::publisher_of(state.neighbour_user(conn), None),
        topic: carried.topic.map(|name| state.federation.publications.local.inward(&name)),
        dead: carried.failure.and_then(|failure| state.header_of_peer(*failure)),
        transit,
        ..Extra::default()
    };
    StoredEvent {
        id: 0,
        body,
        arrived: state.now.wall,
        expires,
        priority: message.priority.min(9),
        durable: message.durable,
        extra: Some(Arc::new(extra)),
    }
}

impl Federation {
    /// Counts a message that was here already. The flows from ActiveMQ come and go, so its link has the count.
    pub(in crate::federation) fn count_repeat(&mut self, conn: ConnId, inflow: InflowKey) {
        let link = self.peers.of_conn_mut(conn).filter(|link| link.is_foreign());
        let count = link
            .map(|link| &mut link.repeats)
            .or_else(|| Some(&mut self.flows.inflows.get_mut(&inflow)?.known));
        count.into_iter().for_each(|count| *count += 1);
    }
}
