//! The sending end of a flow: it takes messages from a queue as a consumer does, and gives each away under a number.

use crate::broker::Broker;
use crate::client::consumer::{Consumer, Source};
use crate::command::{ConnId, ConsumerKey, FlowAttach, FlowEvent, LinkNo};
use crate::effect::{Effect, Step};
use crate::engine::Engine;
use crate::link::LinkKey;
use crate::link::flow::{Given, Outflow, Outline, Refused};
use crate::link::peer::connect::Concern;
use crate::link::routing::detour::{Detour, Detours};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::definition::{CreditMode, Definition, Noun, OnRegress};
use postroad_model::id::{EventId, FlowKey, StoreKey};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::QueueSettings;
use postroad_model::transit::{FlowAnswer, FlowRequest};
use postroad_record::{MadeBy, Record, Removal, StoreDefinition};
use std::sync::Arc;

/// Milliseconds before a flow that its neighbour refused is tried again: doubling from the first to the second.
const RETRY_MS: (u64, u64) = (100, 30_000);
/// Ended flows of which absent neighbours are told later.
const MAX_FAREWELLS: usize = 100_000;
/// Numbers that a crash may have taken back from this broker: those of messages that were not on disk.
const MAX_SKIPPED: u64 = 1 << 40;
/// No flow comes to a higher number. A neighbour that names one is asked to forget its numbers.
const HIGHEST_BELIEVED: u64 = 1 << 60;

impl Engine {
    /// Something happened on a flow to a neighbour.
    pub(crate) fn flow_event(&mut self, conn: ConnId, attach: FlowAttach, event: FlowEvent) {
        let Some(&key) = self.state().links.attaches.get(&attach) else { return };
        let Some(flow) = self.state().links.outflows.get(&key) else { return };
        let Some(line) = flow.line.filter(|line| (line.conn, line.attach) == (conn, attach)) else { return };
        match (event, line.open) {
            (FlowEvent::Attached { answer, max_message_size }, None) => {
                if let Some(line) =
                    self.broker.storage.state.links.outflows.get_mut(&key).and_then(|flow| flow.line.as_mut())
                {
                    line.max_message_size = max_message_size;
                }
                self.flow_attached(key, conn, answer);
            }
            (FlowEvent::Credit(limit), Some((_, consumer))) => self.broker.credit(consumer, limit, false),
            (FlowEvent::Accepted { first, last }, Some((base, _))) => {
                let (queue, number) = (flow.queue, |delivery: u64| base.saturating_add(delivery));
                let mut has = flow.given_between(number(first), number(last));
                has.sort_unstable();
                self.broker.storage.state.count(queue, |c| c.acked_total += has.len() as u64);
                self.broker.storage.state.links.count_forwarded(conn, has.len());
                self.broker.take_out(queue, &has, Removal::Forwarded);
                self.storage().work.schedule(Task::Dispatch(queue));
                if let Some(flow) =
                    self.broker.storage.state.links.outflows.get_mut(&key).filter(|_| !has.is_empty())
                {
                    flow.refused = None;
                }
                if self.state().links.outflows.get(&key).is_some_and(|flow| flow.given.is_empty()) {
                    self.end_unwanted_route(key);
                    Detours::new(&mut self.broker).end_if_over(key);
                    if self.state().links.of_conn(conn).is_some_and(|link| link.is_draining) {
                        self.stop_drained_links();
                    }
                }
            }
            (FlowEvent::TooLarge { delivery, limit }, Some((base, _))) => {
                self.too_large_for_neighbour(key, base.saturating_add(delivery), limit);
            }
            (FlowEvent::Ended { reason }, _) => self.flow_refused(key, reason),
            // Nothing comes before the attach is answered, and it is answered once.
            (FlowEvent::Credit(_) | FlowEvent::Accepted { .. } | FlowEvent::TooLarge { .. }, None)
            | (FlowEvent::Attached { .. }, Some(_)) => {}
        }
    }

    /// A message that the neighbour never takes becomes a dead letter here, and the flow goes on (LNK-19).
    fn too_large_for_neighbour(&mut self, key: FlowKey, number: u64, limit: u64) {
        let flow = &mut self.broker.storage.state.links.outflows[key];
        let Some(&event) = flow.given_between(number, number).first() else { return };
        flow.forget(event, false);
        crate::link::flow::send::dead_letter_too_large(&mut self.broker, key, event, limit);
    }

    /// The neighbour takes no more on a flow. What it was given stays given; it is asked again later.
    fn flow_refused(&mut self, key: FlowKey, reason: String) {
        let now = self.state().now.mono;
        let line = self.state().links.outflows.get(&key).and_then(|flow| flow.line);
        let link = line.and_then(|line| self.state().links.of_conn(line.conn));
        let addressed = link.map_or(RETRY_MS.1, |link| link.settings.message_retry_interval.max(RETRY_MS.0));
        let is_counted = self.state().are_tries_counted(key);
        let flow = &mut self.broker.storage.state.links.outflows[key];
        let before = flow.refused.take();
        let is_logged =
            flow.logged.as_ref().is_some_and(|(text, at)| *text == reason && now < at + RETRY_MS.1);
        if !is_logged && before.as_ref().is_none_or(|before| before.reason != reason) {
            flow.logged = Some((reason.clone(), now));
            tracing::warn!(to = %flow.to, %reason, "a neighbour refuses the messages of a queue");
        }
        let most = if is_counted { addressed } else { RETRY_MS.1 };
        let delay = before.map_or(RETRY_MS.0, |before| (before.delay * 2).min(most));
        flow.refused = Some(Refused { reason, until: now.saturating_add(delay), delay });
        let line = flow.line.take();
        if let Some(line) = line {
            self.broker.storage.state.links.attaches.remove(&line.attach);
            if let Some((_, consumer)) = line.open {
                self.broker.remove_consumer(consumer);
            }
            if let Some(link) = self.state().links.of_conn(line.conn).map(|link| link.key) {
                self.storage().work.wake_at(now.saturating_add(delay), Task::Link(link));
            }
        }
    }

    /// The neighbour said what it has: the rest is free, and the flow goes on behind that.
    fn flow_attached(&mut self, key: FlowKey, conn: ConnId, answer: FlowAnswer) {
        let incarnation = self.state().links.of_conn(conn).and_then(|link| link.neighbour.as_ref());
        let incarnation = incarnation.map(|neighbour| neighbour.hello.incarnation);
        let flow = &self.state().links.outflows[key];
        if answer.stored > flow.sent || answer.seen.saturating_sub(flow.next) > MAX_SKIPPED {
            return self.storage().begin_anew(key, conn, answer.seen.max(answer.stored));
        }
        if answer.stored < flow.told {
            self.storage().neighbour_regressed(key, conn, answer.stored);
        }
        let flow = &self.state().links.outflows[key];
        let queue = flow.queue;
        let (told, is_new_start) = (flow.told, flow.incarnation.is_some() && flow.incarnation != incarnation);
        let has = |given: &&Given| given.number <= if given.durable { answer.stored } else { answer.seen };
        let mut gone: Vec<EventId> = flow.given.iter().filter(has).map(|given| given.event).collect();
        // Messages that were not on disk and went to an earlier start of the neighbour may have been consumed there:
        // they are not sent again. A crash may lose them, and nothing is ever doubled.
        let lost = |given: &&Given| is_new_start && !given.durable && !has(given);
        let before = gone.len();
        gone.extend(flow.given.iter().filter(lost).map(|given| given.event));
        if gone.len() > before {
            let messages = gone.len() - before;
            tracing::warn!(to = %flow.to, messages, "non-persistent messages were lost with a crash of the neighbour");
        }
        self.broker.storage.state.links.count_forwarded(conn, before);
        gone.sort_unstable();
        self.broker.take_out(queue, &gone, Removal::Forwarded);
        let left = self.state().links.outflows.get(&key).is_some_and(|flow| !flow.given.is_empty());
        if left || told != answer.stored {
            self.storage().record(Record::Answered { flow: key, stored: answer.stored }, true);
        }
        let consumer = self.consume_for_flow(key, conn, queue);
        let flow = &mut self.broker.storage.state.links.outflows[key];
        flow.next = flow.next.max(answer.seen.saturating_add(1));
        flow.incarnation = incarnation;
        if let Some(line) = &mut flow.line {
            line.open = Some((flow.next, consumer));
        }
        self.storage().work.schedule(Task::Dispatch(queue));
        Detours::new(&mut self.broker).end_if_over(key);
        if self.state().links.of_conn(conn).is_some_and(|link| link.is_draining) {
            self.stop_drained_links();
        }
    }

    /// The flow's place among the consumers of its queue.
    fn consume_for_flow(&mut self, key: FlowKey, conn: ConnId, queue: StoreKey) -> ConsumerKey {
        let mut consumer = Consumer::new(conn, LinkNo(u32::MAX), queue, Source::Queue);
        consumer.flow = Some(key);
        // The flow itself remembers what it has given away.
        consumer.presettled = true;
        let flow = self.state().links.outflows.get(&key).filter(|flow| !self.state().is_own_flow(flow));
        consumer.detour = flow.map(|flow| {
            let limit = flow.line.map_or(0, |line| line.max_message_size);
            flow.detour.unwrap_or(Detour::Ending).within(limit)
        });
        self.broker.insert_consumer(consumer, 0)
    }
}

impl Broker {
    /// Ends the flows of a queue that is deleted.
    pub(crate) fn end_flows(&mut self, queue: StoreKey) {
        let flows = self.storage.state.links.outflows.of_queue(queue);
        let flows: Vec<(FlowKey, Option<Outline>)> = flows.map(|flow| (flow.key, flow.line)).collect();
        for (flow, line) in flows {
            self.end_flow(flow, line);
        }
    }

    /// Takes a flow off a link that may not carry it. Another link attaches it, and goes on from what the neighbour has.
    pub(crate) fn leave_wrong_link(&mut self, key: FlowKey) {
        let state = &self.storage.state;
        let Some(Outline { conn, attach, open, .. }) = state.links.outflows[key].line else { return };
        if state.links.of_conn(conn).is_none_or(|link| state.may_carry(link.key, key)) {
            return;
        }
        self.storage.state.links.outflows[key].line = None;
        self.storage.state.links.attaches.remove(&attach);
        if let Some((_, consumer)) = open {
            self.remove_consumer(consumer);
        }
        let after = self.storage.work.latest_step();
        self.storage.work.emit(after, Effect::DetachFlow { conn, attach, forget: false });
    }

    /// Ends a flow for good, at both ends.
    pub(crate) fn end_flow(&mut self, flow: FlowKey, line: Option<Outline>) {
        let state = &self.storage.state;
        let ended = state.links.outflows.get(&flow).filter(|flow| !flow.is_unused());
        let ended = ended.and_then(|f| Some((Arc::clone(&f.to), Arc::clone(&state.store(f.queue)?.name))));
        self.storage.record(Record::FlowEnded { flow }, true);
        let Some(Outline { conn, attach, open, .. }) = line else {
            let farewells = &mut self.storage.state.links.farewells;
            farewells.extend(ended.filter(|_| farewells.len() < MAX_FAREWELLS));
            return;
        };
        if let Some((_, consumer)) = open {
            self.remove_consumer(consumer);
        }
        // If a crash brought the flow back and the neighbour had forgotten it, the neighbour would look like an old copy.
        self.storage
            .work
            .emit(self.storage.work.step_under_way(), Effect::DetachFlow { conn, attach, forget: true });
    }
}

impl Storage {
    /// Makes the transmission queues that a link serves, as soon as its neighbour's name is known: messages wait there for the
    /// link (RES-7).
    pub(crate) fn make_served_queues(&mut self, key: LinkKey) {
        let Some(link) = self.state.links.table.get(&key) else { return };
        let Some(to) = link.neighbour_name().map(str::to_owned) else { return };
        let mut unserved = None;
        // A link that only receives is no way to its neighbour.
        for name in if link.sends() { link.served_queues() } else { Vec::new() } {
            match self.transmission_queue(&name) {
                Ok(queue) => drop(self.flow_to(queue, &to, None)),
                Err(refusal) => unserved = Some(refusal.message),
            }
        }
        let Some(link) = self.state.links.table.get_mut(&key) else { return };
        if let Some(reason) =
            unserved.as_ref().filter(|reason| link.warnings.get(&Concern::Queue) != Some(reason))
        {
            tracing::warn!(link = %link.name, %reason, "a link can't serve a queue");
        }
        link.note(Concern::Queue, unserved);
    }

    /// Attaches every flow that a link can carry and no other link does.
    pub(crate) fn attach_flows(&mut self, key: LinkKey) {
        let Some(link) = self.state.links.table.get(&key) else { return };
        let (Some(conn), Some(to)) = (link.conn, link.neighbour_name().map(str::to_owned)) else { return };
        if link.sends() {
            self.bid_farewell(conn, &to);
        }
        let now = self.state.now.mono;
        let later = self.state.links.outflows.values().filter(|flow| *flow.to == to && flow.line.is_none());
        let later = later.filter_map(|flow| flow.refused.as_ref()).map(|refused| refused.until);
        if let Some(until) = later.filter(|until| *until > now).min() {
            // The refusal may have come over another link, which is gone.
            self.work.wake_at(until, Task::Link(key));
        }
        let free = |flow: &&Outflow| {
            let may_go = flow.refused.as_ref().is_none_or(|refused| refused.until <= now);
            *flow.to == to && flow.line.is_none() && may_go
        };
        let flows = self.state.links.outflows.values().filter(free);
        let flows: Vec<(FlowKey, bool)> = flows.map(|flow| (flow.key, flow.is_unused())).collect();
        for (flow, is_unused) in flows {
            if self.state.may_carry(key, flow) {
                // The neighbour may know numbers of an earlier flow of that name, of whose end it never heard.
                self.attach_flow(flow, conn, is_unused);
            }
        }
    }

    /// Tells a neighbour of the flows that ended while it was away, or it would remember them for ever.
    fn bid_farewell(&mut self, conn: ConnId, to: &str) {
        let ended = self.state.links.farewells.extract_if(.., |(neighbour, _)| **neighbour == *to);
        for (_, queue) in ended.collect::<Vec<_>>() {
            let again = self.state.queues.get(&queue).and_then(|key| self.state.links.flow_of(*key, to));
            if again.is_none() {
                let attach = self.state.links.next_attach();
                let name = queue.to_string();
                let request = FlowRequest { name, target: None, window: None, attach: attach.0, anew: false };
                let after = self.work.latest_step();
                self.work.emit(after, Effect::AttachFlow { conn, attach, request: Box::new(request) });
                self.work.emit(after, Effect::DetachFlow { conn, attach, forget: true });
            }
        }
    }

    /// The transmission queue of this name, made now if nothing has the name (RES-7).
    pub(crate) fn transmission_queue(&mut self, name: &str) -> Result<StoreKey, Refusal> {
        self.state.check_transmission(name)?;
        if let Some(&key) = self.state.queues.get(name) {
            return Ok(key);
        }
        let settings = QueueSettings { transmission: true, max_priority: 0, ..QueueSettings::default() };
        Ok(self.create_store(name, StoreDefinition::Queue(settings), MadeBy::Broker, true))
    }

    /// The flow from a queue to a neighbour, made now if there is none.
    pub(crate) fn flow_to(&mut self, queue: StoreKey, to: &str, target: Option<String>) -> FlowKey {
        if let Some(flow) = self.state.links.flow_of(queue, to) {
            return flow;
        }
        let flow = self.state.links.outflows.next_key();
        let to = to.to_owned();
        self.record(Record::FlowMade { flow, queue, to, target, sent: 0, told: 0 }, true);
        flow
    }

    fn attach_flow(&mut self, key: FlowKey, conn: ConnId, anew: bool) {
        let attach = self.state.links.next_attach();
        let flow = &mut self.state.links.outflows[key];
        if let Some(before) = flow.line.replace(Outline { conn, attach, open: None, max_message_size: 0 }) {
            self.state.links.attaches.remove(&before.attach);
        }
        let (queue, target) = (flow.queue, flow.asked_target());
        self.state.links.attaches.insert(attach, key);
        let name = self.state.store(queue).map_or_else(String::new, |store| store.name.to_string());
        let on_demand = self.state.store(queue).is_some_and(|store| !store.is_transmission());
        let prefetch = self.state.links.of_conn(conn).map(|link| match link.settings.credit_mode {
            CreditMode::Demand => link.settings.prefetch,
            CreditMode::Store => u32::MAX,
        });
        let window = prefetch.filter(|_| on_demand);
        let request = Box::new(FlowRequest { name, target, window, attach: attach.0, anew });
        // A neighbour that knows numbers of a flow which a crash took back would take it for an old copy.
        self.work.emit(self.work.latest_step(), Effect::AttachFlow { conn, attach, request });
    }

    /// The neighbour has more than this broker gave away: this one was restored from an old copy (LNK-9). It sends what it
    /// holds again, and the neighbour recognises by its origin what it has.
    fn begin_anew(&mut self, key: FlowKey, conn: ConnId, stored: u64) {
        let flow = &self.state.links.outflows[key];
        let (queue, to, target) = (flow.queue, flow.to.to_string(), flow.target.clone());
        tracing::error!(
            code = %Code::SenderRegressed, %to, given = flow.sent, neighbour_has = stored,
            "this broker has an older state than its neighbour: was it restored from a copy? Its messages are sent again"
        );
        let text = "this broker was restored from an old copy: messages that it had sent before are sent again, and the neighbour drops those that it remembers";
        self.state.links.warn(conn, Concern::OldCopy, text.to_owned());
        let flow = &self.state.links.outflows[key];
        let (now, attach, before) = (self.state.now.mono, self.state.attach_of(key), flow.refused.clone());
        self.work.emit(Step(0), Effect::DetachFlow { conn, attach, forget: false });
        self.state.links.attaches.remove(&attach);
        self.record(Record::Answered { flow: key, stored: 0 }, true);
        // Numbers go on behind the neighbour's. Else the next restore would find it behind, and take it for the old copy.
        let sent = if stored <= HIGHEST_BELIEVED { stored } else { 0 };
        self.record(Record::FlowMade { flow: key, queue, to, target, sent, told: 0 }, true);
        // Not at once: a neighbour may claim it again and again.
        let delay = before.map_or(RETRY_MS.0, |before| (before.delay * 2).min(RETRY_MS.1));
        let reason = "the neighbour has more than this broker gave away".to_owned();
        if let Some(flow) = self.state.links.outflows.get_mut(&key) {
            flow.line = None;
            flow.refused = Some(Refused { reason, until: now.saturating_add(delay), delay });
        }
        self.wake_links();
    }

    /// The neighbour lacks messages that it had confirmed: it was restored from an old copy (LNK-10). A join sends again
    /// what its source still holds.
    fn neighbour_regressed(&mut self, key: FlowKey, conn: ConnId, stored: u64) {
        let flow = &self.state.links.outflows[key];
        let (first, last, queue) = (stored + 1, flow.told, flow.queue);
        let join = self.state.join_of(queue).and_then(|join| self.state.joins.get(&join));
        let (of, result) = match join {
            Some(join) => (format!("join '{}'", join.name), "those that its source still has are sent again"),
            None if self.state.stores[queue].is_transmission() => {
                let queue = self.state.address_of(queue);
                (
                    format!("those that were sent to its queues (transmission queue '{queue}')"),
                    "they are lost",
                )
            }
            None => (format!("queue '{}'", self.state.address_of(queue)), "they are lost"),
        };
        tracing::error!(
            code = %Code::ReceiverRegressed, to = %flow.to, first, last, of, result,
            "the neighbour lacks messages that it had confirmed: was it restored from a copy?"
        );
        let text = format!(
            "broker '{}' was restored from an old copy or set up anew, and lacks messages {first} to {last} of {of}: {result}",
            flow.to
        );
        self.state.links.warn(conn, Concern::Lacks(queue), text);
        if let Some(join) = self.state.join_of(queue) {
            self.restart_join(join);
        }
        let link = self.state.links.of_conn(conn);
        if let Some(link) = link.filter(|link| link.settings.on_regress == OnRegress::Stop) {
            let (name, mut settings) = (link.name.to_string(), (*link.settings).clone());
            settings.enabled = false;
            let known = self.state.definitions.get(&(Noun::Link, name.clone()));
            let made_by = known.map_or(MadeBy::Broker, |defined| defined.made_by);
            let definition = Definition::Link(Box::new(settings));
            self.record(Record::Defined { name, definition, made_by }, true);
        }
    }

    /// Something new is to be carried: each link that runs looks whether it can.
    pub(crate) fn wake_links(&mut self) {
        for key in self.state.links.table.keys() {
            self.work.schedule(Task::Link(*key));
        }
    }
}

impl State {
    /// Refuses a name for a transmission queue that something else has.
    pub(crate) fn check_transmission(&self, name: &str) -> Result<(), Refusal> {
        let queue = self.queues.get(name).and_then(|&key| self.store(key));
        if queue.map_or_else(|| !self.has_definition(name), Store::is_transmission) {
            return Ok(());
        }
        let text = format!(
            "'{name}' is the name of something else than a transmission queue: messages for a neighbour can't wait there"
        );
        Err(Refusal::new(Code::NameTaken, name, text))
    }

    /// Whether a link carries a flow: a join may ask for one link, and other links may be reserved for certain queues.
    pub(crate) fn may_carry(&self, link: LinkKey, flow: FlowKey) -> bool {
        let (Some(link), Some(flow)) = (self.links.table.get(&link), self.links.outflows.get(&flow)) else {
            return false;
        };
        if !link.sends() {
            return false;
        }
        if let Some(join) = self.join_of(flow.queue).and_then(|join| self.joins.get(&join)) {
            return (join.settings.via == "auto" || *join.settings.via == *link.name)
                && !self.bars_join(link, join);
        }
        let Some(store) = self.store(flow.queue) else { return false };
        if store.name.starts_with(crate::topic::kept::REPEAT_QUEUE) {
            return true;
        }
        if !store.is_transmission() {
            // While none of its own links runs, any other one can ask the neighbour what it has.
            let runs = |key| self.links.table.get(key).is_some_and(|link| link.conn.is_some());
            return flow.carriers.contains(&link.key) || !flow.carriers.iter().any(runs);
        }
        match link.settings.xmitq.as_slice() {
            // Detours lead over any of them.
            [] => *store.name == *flow.to || !self.is_own_flow(flow),
            names => names.iter().any(|name| **name == *store.name),
        }
    }

    /// Whether the neighbour gives up on a message after some tries: on one with an address, and on a publication (ARR-8).
    fn are_tries_counted(&self, flow: FlowKey) -> bool {
        let flow = &self.links.outflows[flow];
        let join = self.join_of(flow.queue).and_then(|join| self.joins.get(&join));
        let is_repeat = self.stores[flow.queue].name.starts_with(crate::topic::kept::REPEAT_QUEUE);
        flow.target.is_none() || is_repeat || join.is_some_and(|join| Some(join.source) == self.topics.log)
    }

    fn attach_of(&self, flow: FlowKey) -> FlowAttach {
        let line = self.links.outflows.get(&flow).and_then(|flow| flow.line);
        line.map_or(FlowAttach(0), |line| line.attach)
    }
}
