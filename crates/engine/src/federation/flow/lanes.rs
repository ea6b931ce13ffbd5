//! The destinations of one transmission queue take turns while its line is full, or carries a large message (LNK-27).
//!
//! They share one flow, whose messages arrive in the order of their numbers. So a large message gets its number only after its bytes
//! have been *sent ahead*. Until then it stays in the queue, and holds up only the later messages for its own destination.

use crate::broker::Broker;
use crate::client::delivery_memory::LARGE;
use crate::command::ConsumerKey;
use crate::effect::Effect;
use crate::federation::flow::pacing;
use crate::queue::dispatch::{Choice, Found};
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use postroad_model::id::{EventId, FlowKey, StoreKey};
use postroad_model::transit::Destination;
use postroad_record::StoredEvent;
use postroad_store::cursor::Cursor;
use postroad_store::id_set::IdSet;
use postroad_store::ready::{PRIORITIES, Ready};
use std::collections::{BTreeMap, VecDeque};

/// The most lanes of one queue. Messages behind the first one of a further destination wait until a lane is empty.
const MAX_LANES: usize = 4_096;
/// The most messages of one queue that are being sent ahead.
const MAX_AHEAD: usize = 16;

/// A priority level and a destination.
type LaneKey = (u8, Option<Destination>);

/// A message that is sent ahead.
#[derive(Debug)]
struct Ahead {
    event: EventId,
    lane: LaneKey,
    is_written: bool,
}

/// The deliverable messages of a transmission queue, by destination.
#[derive(Debug, Default)]
pub(crate) struct Lanes {
    /// The messages that are sorted into lanes.
    sorted: Cursor,
    /// It may still name messages that have left the queue.
    lanes: BTreeMap<LaneKey, IdSet>,
    /// The lanes of each level, in the order of their turns. The others are `parked`.
    rings: [VecDeque<LaneKey>; PRIORITIES],
    /// The lanes that wait for a message that is sent ahead.
    parked: Vec<LaneKey>,
    ahead: Vec<Ahead>,
    /// Some lanes may be parked because the flow waits for its turn to load a large message.
    awaits_memory: bool,
}

pub(super) fn destination_of(event: &StoredEvent) -> Option<&Destination> {
    event.extra.as_ref()?.transit.as_ref()?.destination.as_ref()
}

impl Lanes {
    /// Sorts the new messages. Returns false if some are left for a later task.
    fn sort(&mut self, state: &State, store: &Store, tries: &mut usize) -> bool {
        let queue = store.expect_queue();
        state.turn.note_steps(self.sorted.catch_up(&queue.returns) as u64);
        let mut key: LaneKey = (0, None);
        while let Some((level, id)) = self.sorted.next(&queue.ready) {
            if *tries == 0 || state.turn.have_looked_enough() {
                *tries = 0;
                return false;
            }
            *tries -= 1;
            let to = destination_of(store.log[id].event());
            key = (level, if key.1.as_ref() == to { key.1 } else { to.cloned() });
            if !self.lanes.contains_key(&key) {
                // A higher level always gets its lane: its messages must not wait for those of lower ones.
                let is_highest = self.rings[usize::from(level)..].iter().all(VecDeque::is_empty);
                if self.lanes.len() >= MAX_LANES * (1 + usize::from(is_highest)) {
                    break;
                }
                self.rings[usize::from(level)].push_back(key.clone());
                self.lanes.insert(key.clone(), IdSet::default());
            }
            self.lanes.get_mut(&key).map(|lane| lane.insert(id));
            self.sorted.pass(level, id);
        }
        true
    }

    /// The first message of the lane whose turn it is. A large one is named only if it is written, or `may_start` allows it.
    fn next(&mut self, ready: &Ready, may_start: impl Fn(EventId, usize) -> bool) -> Option<(u8, EventId)> {
        loop {
            let ring = self.rings.iter_mut().rev().find(|ring| !ring.is_empty())?;
            let key = ring.front()?;
            let (level, lane) = (key.0, self.lanes.get_mut(key)?);
            while let Some(gone) = lane.first().filter(|id| !ready.contains(level, *id)) {
                lane.remove(gone);
            }
            let Some(id) = lane.first() else {
                self.lanes.remove(key);
                ring.pop_front();
                continue;
            };
            let own = self.ahead.iter().find(|ahead| ahead.event == id);
            let is_behind = || self.parked.iter().any(|other| other.0 > level && other.1 == key.1);
            // One that is written holds the peer's memory, for which a later one of a higher level may wait.
            let must_wait =
                own.map_or_else(|| is_behind() || !may_start(id, self.ahead.len()), |own| !own.is_written);
            if !must_wait {
                return Some((level, id));
            }
            self.parked.extend(ring.pop_front());
        }
    }

    fn unpark(&mut self) {
        for key in self.parked.drain(..) {
            self.rings[usize::from(key.0)].push_back(key);
        }
    }

    /// The lane that [`Self::next`] has named has had its turn, which began with this message.
    pub(super) fn note_given(&mut self, level: u8, event: EventId) {
        let ring = &mut self.rings[usize::from(level)];
        ring.rotate_left(ring.len().min(1));
        if self.ahead.extract_if(.., |ahead| ahead.event == event).count() > 0 {
            self.unpark();
        }
    }

    /// Whether a message has been sent ahead.
    pub(crate) fn is_ahead(&self, event: EventId) -> bool {
        self.ahead.iter().any(|ahead| ahead.event == event)
    }

    pub(super) fn note_sent_ahead(&mut self, level: u8, event: &StoredEvent) {
        self.ahead.push(Ahead {
            event: event.id,
            lane: (level, destination_of(event).cloned()),
            is_written: false,
        });
    }

    /// The bytes of a message are written.
    pub(super) fn note_written(&mut self, event: EventId) {
        self.ahead.iter_mut().filter(|ahead| ahead.event == event).for_each(|ahead| ahead.is_written = true);
        self.unpark();
    }
}

/// The next message of a transmission queue, if its destinations take turns. `None` if it is served in its order.
pub(crate) fn choose_in_lanes(broker: &mut Broker, key: StoreKey, tries: &mut usize) -> Option<Found> {
    let store = &broker.storage.state.stores[key];
    let queue = store.expect_queue();
    let (turn, consumer) = queue.rings.first()?;
    let line = pacing::line_of(broker, consumer).filter(|line| line.is_measured)?;
    let (is_full, large) = (line.is_full, line.ahead);
    let (state, flow) = (&broker.storage.state, &mut broker.clients.consumers[consumer]);
    let is_large = |id: EventId| state.bodies.size(store.log[id].event().body) > large;
    let awaits_memory = flow.awaits_memory;
    let may_start = |id: EventId, ahead: usize| {
        let size = state.bodies.size(store.log[id].event().body);
        (size <= large || ahead < MAX_AHEAD) && (size < LARGE || !awaits_memory)
    };
    let is_open = flow.window(u32::MAX) > 0;
    let (outflow, lanes) = (flow.flow?, &mut flow.under_way.as_mut()?.lanes);
    if lanes.is_none() {
        let is_due = queue.ready.first().is_some_and(|(_, first)| is_full || is_large(first));
        if !is_due || !has_lanes(state, store, consumer, flow.detour.is_some(), outflow) {
            return None;
        }
    }
    let is_over = queue.ready.is_empty() || flow.detour.is_some() || queue.rings.all().nth(1).is_some();
    let own = lanes.get_or_insert_default();
    let is_gone = |ahead: &mut Ahead| is_over || !queue.ready.contains(ahead.lane.0, ahead.event);
    let gone: Vec<Ahead> = own.ahead.extract_if(.., is_gone).collect();
    if std::mem::replace(&mut own.awaits_memory, awaits_memory) && !awaits_memory || !gone.is_empty() {
        own.unpark();
    }
    let found = if is_over {
        *lanes = None;
        None
    } else if is_open && own.sort(state, store, tries) {
        let mut next = own.next(&queue.ready, may_start);
        if next.is_none() && own.sort(state, store, tries) {
            // The lanes that were empty have made way for further destinations.
            next = own.next(&queue.ready, may_start);
        }
        Some(next.map_or(Found::Nothing, |(level, event)| {
            Found::Choice(Choice { consumer, event, level, turn: Some(turn) })
        }))
    } else {
        Some(Found::Nothing)
    };
    let (attachment, after) = (state.federation.flows.outflows[outflow].attachment, flow.after);
    for (attachment, Ahead { event, .. }) in attachment.iter().cycle().zip(gone) {
        broker
            .storage
            .work
            .emit(after, Effect::CancelAhead { conn: attachment.conn, attach: attachment.attach, event });
    }
    found
}

/// Whether a flow is the only consumer of a queue of addressed messages, whose order across destinations is not promised.
fn has_lanes(state: &State, store: &Store, consumer: ConsumerKey, is_detour: bool, flow: FlowKey) -> bool {
    !is_detour
        && state.federation.flows.outflows[flow].target.is_none()
        && store.expect_queue().rings.all().eq([consumer])
}

/// The bytes of a message that was sent ahead are written, so it can be given.
pub(super) fn on_sent_ahead(broker: &mut Broker, consumer: ConsumerKey, event: EventId) {
    let flow = &mut broker.clients.consumers[consumer];
    if let Some(lanes) = flow.under_way.as_mut().and_then(|under_way| under_way.lanes.as_mut()) {
        lanes.note_written(event);
        broker.storage.work.schedule(Task::Dispatch(flow.store));
    }
}
