//! Flows: the ordered transfer of messages from a queue to a neighbour, under sequence numbers.
//!
//! Both ends remember on disk how far a flow has come: the sender under which number it gave a message away, the receiver
//! the last number that it took. When a line is cut, or either broker dies, the next attach compares the two, and nothing
//! stays in doubt (docs/internals/link-protocol.md).
//!
//! A flow's numbers begin above those of all flows that have ended. A receiver that was restored or salvaged may still know an
//! earlier flow of that name, and would confirm new messages by its numbers.

pub(crate) mod activemq_drain;
pub(crate) mod channel_wait;
mod invariants;
pub(crate) mod joins;
pub(crate) mod lanes;
pub(crate) mod message_ids;
pub(crate) mod pacing;
pub(crate) mod parallel_links;
pub(crate) mod parked;
pub(crate) mod placement;
pub(crate) mod receive;
pub(crate) mod receiver;
mod redelivery;
pub(crate) mod redirect;
pub(crate) mod send;
pub(crate) mod sender;
pub(crate) mod transit;

use crate::command::{ConnId, ConsumerKey, FlowAttach, ProducerKey};
use crate::federation::flow::channel_wait::ChannelWait;
use crate::federation::flow::parked::Parked;
use crate::federation::flow::send::Onward;
use crate::federation::routing::detour::Detour;
use crate::state::LinkKey;
use postroad_model::address::Address;
use postroad_model::id::{BrokerId, EventId, FlowKey, InflowKey, StoreKey};
use postroad_model::transit::Destination;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Index, IndexMut};
use std::sync::Arc;

/// The numbers that one flow can use up for the later ones, whatever its neighbour has claimed.
const MAX_USED: u64 = 1 << 40;

/// Both ends of the flows on all links.
#[derive(Debug, Default)]
pub(super) struct Flows {
    /// The sending ends of flows.
    pub(super) outflows: Outflows,
    /// Attaches of them that are asked for or open.
    attaches: BTreeMap<FlowAttach, FlowKey>,
    last_attach: u64,
    /// The receiving ends of flows.
    pub(super) inflows: BTreeMap<InflowKey, Inflow>,
    inflow_names: BTreeMap<(BrokerId, String), InflowKey>,
    next_inflow: u64,
    /// Flows that ended while nothing led to their neighbours: each neighbour, and the name of the queue.
    pub(super) pending_detaches: BTreeSet<(Arc<str>, Arc<str>)>,
    /// Addressed messages that wait for room in their stores.
    parked: Parked,
    /// Facts that the latest message took along, and their source: the next messages mostly take the same.
    onward: Option<Onward>,
}

/// The sending end of a flow.
#[derive(Debug)]
pub(crate) struct Outflow {
    /// Its number.
    pub(crate) key: FlowKey,
    /// The queue whose messages it sends.
    pub(crate) queue: StoreKey,
    /// The neighbour's name. Any link that leads there may carry it.
    pub(crate) to: Arc<str>,
    /// The store at the neighbour, or at a broker behind it; `None`: each message names its destination.
    pub(crate) target: Option<String>,
    /// The target, if it is at a broker behind the neighbour. The messages take it along.
    pub(crate) behind: Option<Destination>,
    /// The number above which its own begin.
    pub(crate) floor: u64,
    /// The number that the next message gets.
    pub(crate) next: u64,
    /// The last number given to a message on disk.
    pub(crate) sent: u64,
    /// The last number of a message on disk that the neighbour said it has.
    pub(crate) told: u64,
    /// Messages that the neighbour may have and has not confirmed, by ascending number.
    pub(crate) given: VecDeque<Given>,
    /// The neighbour's start when it last answered.
    pub(crate) incarnation: Option<u64>,
    /// The attach that is asked for or open.
    pub(crate) attachment: Option<Attachment>,
    /// Why the neighbour took no more.
    pub(crate) refused: Option<Refused>,
    /// The last refusal that was logged, and when, in monotonic milliseconds.
    pub(crate) logged: Option<(String, u64)>,
    /// What it takes, if it leads another way than its messages mostly go.
    pub(crate) detour: Option<Detour>,
    /// For a route: the links to the neighbour that lead to a consumer.
    pub(crate) carriers: Vec<LinkKey>,
    /// The queued publications that filters have discarded since the start, for the log.
    pub(crate) withheld: u64,
}

/// A message that was given to a neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Given {
    /// Under which number.
    pub(crate) number: u64,
    /// The message.
    pub(crate) event: EventId,
    /// Whether it is on disk here.
    pub(crate) durable: bool,
}

/// An attach of the sending end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attachment {
    /// The connection.
    pub(crate) conn: ConnId,
    /// Which attach.
    pub(crate) attach: FlowAttach,
    /// Once the neighbour has answered: the number of the first delivery, and the flow's place among the consumers.
    pub(crate) open: Option<(u64, ConsumerKey)>,
    /// The largest message that the neighbour takes, in bytes; 0 means any.
    pub(crate) max_message_size: u64,
}

impl Attachment {
    /// Whether the neighbour takes a message of so many bytes.
    pub(crate) const fn takes(&self, size: u64) -> bool {
        self.max_message_size == 0 || size <= self.max_message_size
    }
}

/// A refusal by the neighbour.
#[derive(Clone, Debug)]
pub(crate) struct Refused {
    /// Its reason.
    pub(crate) reason: String,
    /// When it is tried again, in monotonic milliseconds.
    pub(crate) until: u64,
    /// The delay before that, in milliseconds.
    pub(crate) delay: u64,
    /// It has refused the flow itself, and not a message for which it had no room.
    pub(crate) is_of_attach: bool,
}

impl Outflow {
    /// A flow that has nothing under way.
    pub(crate) fn new(key: FlowKey, queue: StoreKey, to: &str, target: Option<String>) -> Self {
        let address = target.as_deref().and_then(|target| Address::parse(target, None).ok());
        let behind = address.and_then(|to| Some(Destination { store: to.name, broker: to.broker? }));
        Self {
            key,
            queue,
            to: to.into(),
            target,
            behind,
            floor: 0,
            next: 1,
            sent: 0,
            told: 0,
            given: VecDeque::new(),
            incarnation: None,
            attachment: None,
            refused: None,
            logged: None,
            detour: None,
            carriers: Vec::new(),
            withheld: 0,
        }
    }

    /// Its numbers begin behind these.
    pub(crate) fn number_from(&mut self, sent: u64, told: u64) {
        (self.sent, self.told) = (sent, told);
        self.next = sent.max(told).saturating_add(1);
    }

    /// Keeps its numbers above this one.
    pub(crate) fn set_floor(&mut self, floor: u64) {
        (self.floor, self.sent) = (floor, self.sent.max(floor));
        self.next = self.next.max(floor.saturating_add(1));
    }

    /// The floor for a flow that follows it.
    pub(crate) fn last_used(&self) -> u64 {
        self.sent.min(self.floor.saturating_add(MAX_USED))
    }

    /// Whether the neighbour has answered its attach.
    pub(crate) fn is_open(&self) -> bool {
        self.attachment.is_some_and(|attachment| attachment.open.is_some())
    }

    /// Whether it has never given a message away.
    pub(crate) const fn is_unused(&self) -> bool {
        self.next - 1 <= self.floor
    }

    /// The store that the neighbour is asked for; `None`: each message names its destination.
    pub(crate) fn asked_target(&self) -> Option<String> {
        self.target.clone().filter(|_| self.behind.is_none())
    }

    /// Notes that a message was given away.
    pub(crate) fn note_given(&mut self, number: u64, event: EventId, durable: bool) {
        debug_assert!(self.given.back().is_none_or(|last| last.number < number), "sequence must increase");
        self.given.push_back(Given { number, event, durable });
        self.next = self.next.max(number.saturating_add(1));
        if durable {
            self.sent = self.sent.max(number);
        }
    }

    /// Forgets a message that has left its queue; `confirmed` if the neighbour has it.
    pub(crate) fn forget(&mut self, event: EventId, confirmed: bool) {
        // Mostly it is the oldest one.
        let at = self.given.iter().position(|given| given.event == event);
        if let Some(given) = at.and_then(|at| self.given.remove(at))
            && confirmed
            && given.durable
        {
            self.told = self.told.max(given.number);
        }
    }

    /// The messages that were given under these numbers.
    pub(crate) fn given_between(&self, first: u64, last: u64) -> Vec<EventId> {
        let from = self.given.partition_point(|given| given.number < first);
        let given = self.given.iter().skip(from).take_while(|given| given.number <= last);
        given.map(|given| given.event).collect()
    }
}

/// The sending ends of all flows, which are found by number and by queue.
#[derive(Debug, Default)]
pub(crate) struct Outflows {
    flows: BTreeMap<FlowKey, Outflow>,
    queues: BTreeSet<(StoreKey, FlowKey)>,
    next: u32,
    /// The highest number on disk of a flow that has ended.
    pub(crate) used: u64,
}

impl Outflows {
    pub(crate) fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    /// The number for a new flow.
    pub(crate) const fn next_key(&self) -> FlowKey {
        FlowKey(self.next)
    }

    pub(crate) fn get(&self, key: &FlowKey) -> Option<&Outflow> {
        self.flows.get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &FlowKey) -> Option<&mut Outflow> {
        self.flows.get_mut(key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Outflow> {
        self.flows.values()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Outflow> {
        self.flows.values_mut()
    }

    /// The flows from one queue.
    pub(crate) fn of_queue(&self, queue: StoreKey) -> impl Iterator<Item = &Outflow> {
        let keys = self.queues.range((queue, FlowKey(0))..=(queue, FlowKey(u32::MAX)));
        keys.filter_map(|(_, key)| self.flows.get(key))
    }

    pub(crate) fn insert(&mut self, flow: Outflow) {
        self.next = self.next.max(flow.key.0.saturating_add(1));
        self.queues.insert((flow.queue, flow.key));
        self.flows.insert(flow.key, flow);
    }

    pub(crate) fn remove(&mut self, key: &FlowKey) -> Option<Outflow> {
        let flow = self.flows.remove(key)?;
        self.queues.remove(&(flow.queue, flow.key));
        Some(flow)
    }
}

impl Index<FlowKey> for Outflows {
    type Output = Outflow;

    fn index(&self, key: FlowKey) -> &Outflow {
        self.flows.get(&key).expect("a flow that is referred to exists")
    }
}

impl IndexMut<FlowKey> for Outflows {
    fn index_mut(&mut self, key: FlowKey) -> &mut Outflow {
        self.flows.get_mut(&key).expect("a flow that is referred to exists")
    }
}

/// The receiving end of a flow.
#[derive(Debug)]
pub(crate) struct Inflow {
    /// Its number.
    pub(crate) key: InflowKey,
    /// The neighbour.
    pub(crate) peer: BrokerId,
    /// Its name there.
    pub(crate) name: String,
    /// The last number taken at all.
    pub(crate) seen: u64,
    /// The last number taken of a message that was on disk at the neighbour.
    pub(crate) stored: u64,
    /// The latest attach: the neighbour's start, and its count of attaches.
    pub(crate) attach: (u64, u64),
    /// The producer of the open attach. What an older line still brings names another one, and is dropped.
    pub(crate) producer: Option<ProducerKey>,
    /// The number of the message that can't be taken at present, and how often it came.
    pub(crate) tries: (u64, u32),
    /// The latest tries of publications whose channels were full.
    pub(crate) channel_wait: Option<ChannelWait>,
    /// Queues for whose room a message has waited in vain, and the id that the next one there would have got.
    pub(crate) full: BTreeMap<StoreKey, EventId>,
    /// Messages that were here already, by another way or from before a copy was restored: they were not stored again.
    pub(crate) known: u64,
    /// Its last attach was ended here because a message could not be taken.
    pub(crate) was_full: bool,
}

impl Inflow {
    /// A flow of which so much was taken.
    pub(crate) const fn new(key: InflowKey, peer: BrokerId, name: String, stored: u64) -> Self {
        Self {
            key,
            peer,
            name,
            seen: stored,
            stored,
            attach: (0, 0),
            producer: None,
            tries: (0, 0),
            channel_wait: None,
            full: BTreeMap::new(),
            known: 0,
            was_full: false,
        }
    }
}

impl Flows {
    /// A connection is gone, so the flows on it are detached.
    pub(crate) fn on_disconnected(&mut self, conn: ConnId) {
        for flow in self.outflows.values_mut() {
            if let Some(attachment) = flow.attachment.take_if(|attachment| attachment.conn == conn) {
                self.attaches.remove(&attachment.attach);
            }
        }
    }

    pub(crate) fn remove_outflow(&mut self, key: FlowKey) -> Option<Outflow> {
        let flow = self.outflows.remove(&key)?;
        if let Some(attachment) = flow.attachment {
            self.attaches.remove(&attachment.attach);
        }
        Some(flow)
    }

    pub(crate) fn remove_inflow(&mut self, key: InflowKey) {
        if let Some(inflow) = self.inflows.remove(&key) {
            self.inflow_names.remove(&(inflow.peer, inflow.name));
        }
    }

    #[cfg(test)]
    pub(crate) fn outflow_of(&self, attach: FlowAttach) -> Option<&Outflow> {
        self.outflows.get(self.attaches.get(&attach)?)
    }

    /// Messages of a neighbour that were here already.
    pub(crate) fn known_from(&self, peer: Option<BrokerId>) -> u64 {
        let flows = self.inflows.values().filter(|inflow| Some(inflow.peer) == peer);
        flows.map(|inflow| inflow.known).sum()
    }

    /// The flow from a queue to a neighbour.
    pub(crate) fn flow_of(&self, queue: StoreKey, to: &str) -> Option<FlowKey> {
        self.outflows.of_queue(queue).find(|flow| &*flow.to == to).map(|flow| flow.key)
    }

    /// The number for a new flow from a neighbour.
    pub(crate) const fn next_inflow(&self) -> InflowKey {
        InflowKey(self.next_inflow)
    }

    /// A number for an attach.
    pub(crate) const fn next_attach(&mut self) -> FlowAttach {
        self.last_attach += 1;
        FlowAttach(self.last_attach)
    }

    /// A message of a neighbour was taken.
    pub(crate) fn apply_taken(&mut self, key: InflowKey, number: u64, durable: bool) {
        let Some(inflow) = self.inflows.get_mut(&key) else { return };
        inflow.seen = inflow.seen.max(number);
        if durable {
            inflow.stored = inflow.stored.max(number);
        }
    }

    /// A flow begins, or begins anew; its open attach goes on.
    pub(crate) fn insert_outflow(&mut self, mut outflow: Outflow) {
        if let Some(before) = self.outflows.remove(&outflow.key) {
            outflow.attachment = before.attachment;
            outflow.set_floor(before.floor);
            outflow.given = before.given;
        }
        self.outflows.insert(outflow);
    }

    pub(crate) fn insert_inflow(&mut self, key: InflowKey, peer: BrokerId, name: String, stored: u64) {
        self.next_inflow = self.next_inflow.max(key.0.saturating_add(1));
        let mut inflow = Inflow::new(key, peer, name.clone(), stored);
        if let Some(before) = self.inflows.remove(&key) {
            (inflow.attach, inflow.producer) = (before.attach, before.producer);
        }
        self.inflow_names.insert((peer, name), key);
        self.inflows.insert(key, inflow);
    }
}

#[cfg(test)]
mod tests {
    use crate::federation::flow::*;

    #[test]
    fn what_was_given_is_forgotten_in_any_order() {
        let mut flow = crate::federation::flow::Outflow::new(FlowKey(1), StoreKey(3), "munich", None);
        flow.number_from(6, 5);
        for number in 7..12 {
            flow.note_given(number, number * 10, number != 11);
        }
        assert_eq!((flow.next, flow.sent), (12, 10), "the last one is not on disk");
        assert_eq!(flow.given_between(8, 10), [80, 90, 100]);
        for event in [70, 90, 90, 500] {
            flow.forget(event, event == 90);
        }
        assert_eq!(flow.told, 9, "that one was confirmed");
        assert_eq!(flow.given_between(0, u64::MAX), [80, 100, 110]);
    }
}
