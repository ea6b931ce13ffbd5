//! Dispatch: which message goes to which consumer of a queue (SH-3), and how a delivery leaves, whoever it is for.

use crate::broker::Broker;
use crate::client::composite::turns;
use crate::client::consumer::Consumer;
use crate::client::deliver::DeliveredFrom;
use crate::client::run;
use crate::collections::slots::Slots;
use crate::command::ConsumerKey;
use crate::hooks;
use crate::message::bodies::{Bodies, Sight};
use crate::queue::Queue;
use crate::queue::groups::{GroupChange, Groups};
use crate::queue::rings::Turn;
use crate::scheduler::budget::TurnBudget;
use crate::scheduler::{Task, Work};
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::event_log::Entry;
use crate::store::sent_marks::BLOCK;
use crate::view::View;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::refusal::Code;
use postroad_record::Removal;
use std::cmp::Reverse;

/// Deliveries that one task of dispatch makes at most before others have a turn.
const DELIVERIES_PER_TASK: usize = 256;
/// Deliverable messages from which on producers wait while consumers do.
const BEHIND_FROM: u64 = 4_096;
/// Deliverable messages from which on producers slow down for consumers that could make up for them.
const MUCH_WAITS: u64 = 16_384;
/// With this many ready messages, dispatch waits for the sync, so that unsynced messages use no credit.
const BURST: u64 = 32;
/// Credit from which on consumers count as able to take a burst.
pub(crate) const WIDE_WINDOW: u64 = 256;
/// Messages that one task of dispatch tries against selectors at most.
const TRIES_PER_TASK: usize = 2_000;

/// Text of a dead letter whose bytes can't be read.
pub(crate) const DAMAGED: &str =
    "its bytes can't be read from the disk any more: the log says which file and where";

/// How far a task of dispatch came.
enum Done {
    /// Nothing more can be delivered now.
    All,
    /// There is more, for its next turn.
    Part,
    /// The next message must be read first.
    Reading,
    /// Selective consumers are to be asked about more messages.
    Searching,
    /// The next message is on its way to the disk.
    Syncing,
}

/// Result of a look for the next delivery.
pub(crate) enum Found {
    /// A message and its consumer.
    Choice(Choice),
    /// A selective consumer must be asked about this message, which is not in memory.
    Unread(EventId),
    /// Nothing, or not yet.
    Nothing,
}

/// The choice of the next delivery.
pub(crate) struct Choice {
    /// The consumer that gets it.
    pub(crate) consumer: ConsumerKey,
    /// The message.
    pub(crate) event: EventId,
    /// Its priority here.
    pub(crate) level: u8,
    /// The consumer's turn; `None`: a route.
    pub(crate) turn: Option<Turn>,
}

impl Broker {
    /// Delivers what can be delivered from a queue; whether there is more to do.
    pub(crate) fn dispatch_queue(&mut self, key: StoreKey) -> bool {
        let done = self.dispatch_some(key);
        let behind = matches!(done, Done::Part | Done::Reading);
        if let Some(store) = self.storage.state.store_mut(key) {
            let is_transmission = store.is_transmission();
            let queue = store.expect_queue_mut();
            queue.keeps_up = match done {
                Done::Syncing => true,
                Done::Part => queue.keeps_up,
                Done::All => queue.keeps_up && queue.ready.len() <= 4 * queue.window().min(BLOCK),
                Done::Reading | Done::Searching => false,
            };
            if std::mem::replace(&mut queue.behind, behind) && !behind {
                self.storage.work.schedule(Task::Release(key));
            }
            // A neighbour that has messages under way takes the next ones when these are confirmed.
            let is_flowing = is_transmission && queue.delivered > 0;
            // Producers that are slowed down keep the backlog at about `MUCH_WAITS`, now below and now above.
            let leave_soon =
                (matches!(done, Done::Part) || is_flowing) && queue.ready.len() <= 2 * MUCH_WAITS;
            let stay = if queue.keeps_up || leave_soon { 0 } else { queue.ready.len() };
            store.log.keep_hot(store.log.len().saturating_sub(stay));
        }
        matches!(done, Done::Part | Done::Searching) || (matches!(done, Done::All) && self.drop_pending(key))
    }

    fn dispatch_some(&mut self, key: StoreKey) -> Done {
        if !self.storage.has_assembled(key) {
            self.finish_drains(key);
            return Done::All;
        }
        self.look_again_at_returned(key);
        let mut tries = TRIES_PER_TASK;
        let before = self.storage.state.stores[key].counters.delivered_total;
        let done = self.dispatch_with(key, &mut tries);
        let has_delivered =
            |store: &Store| store.counters.delivered_total > before && !store.is_transmission();
        if self.storage.state.store(key).is_some_and(has_delivered) {
            self.storage.mark_backlog(key);
        }
        if tries < TRIES_PER_TASK
            && let Some(queue) = self.storage.state.store_mut(key).and_then(Store::queue_mut)
        {
            queue.passed_over = true;
            if queue.routes.owners.as_mut().is_some_and(|owners| owners.wishes.get_mut().are_new()) {
                hooks::review_owners_soon(&mut self.storage, key);
            }
        }
        done
    }

    fn dispatch_with(&mut self, key: StoreKey, tries: &mut usize) -> Done {
        let mut left = DELIVERIES_PER_TASK;
        while left > 0 && !self.storage.work.is_step_long() {
            left -= 1;
            match self.choose(key, tries, false) {
                Found::Choice(choice) => {
                    let store = &self.storage.state.stores[key];
                    // A flow waits for a record of its own, which can share the sync of its message.
                    let consumer = &self.clients.consumers[choice.consumer];
                    let is_client = consumer.flow.is_none();
                    if consumer.part.as_ref().is_some_and(|part| part.window() == 0) {
                        turns::note_stop(self, choice.consumer);
                        continue;
                    }
                    if is_client
                        && store.expect_queue().waits_for_disk(&store.log[choice.event], &self.storage.work)
                    {
                        self.storage.work.wake_when_durable(Task::Dispatch(key));
                        return Done::Syncing;
                    }
                    if !self.take_choice(key, &choice, &mut left) {
                        return Done::Reading;
                    }
                    if is_client {
                        left -= run::from_queue(self, key, left);
                    }
                    if self.storage.state.turn.have_looked_enough() {
                        break;
                    }
                }
                Found::Unread(event) => {
                    if !self.load_or_wait(key, event, Task::Dispatch(key)) {
                        return Done::All;
                    }
                }
                Found::Nothing if *tries == 0 => return Done::Searching,
                Found::Nothing => {
                    self.count_unwanted(key);
                    self.finish_drains(key);
                    return Done::All;
                }
            }
        }
        Done::Part
    }

    /// Nothing more can be delivered. What nobody here wants must not keep neighbours from sending what somebody does.
    fn count_unwanted(&mut self, key: StoreKey) {
        let (state, consumers) = (&self.storage.state, &self.clients.consumers);
        let queue = state.stores[key].expect_queue();
        if queue.routes.narrowed.is_some() {
            // Neighbours get as much credit as consumers have.
            self.storage.work.schedule(Task::Release(key));
        }
        if state.stores[key].came_from.is_empty() || queue.ready.len() == queue.unwanted {
            return;
        }
        let here = queue.rings.all().map(|consumer| consumers[consumer].window(state.settings.max_window));
        let routes = queue.routes.open().map(|route| hooks::window_of(state, &consumers[route]));
        let mut windows = here.chain(routes).peekable();
        let are_all_idle = windows.peek().is_some() && windows.all(|window| window > 0);
        drop(windows);
        let (before, ready) = (queue.unwanted, queue.ready.len());
        self.storage.state.stores[key].expect_queue_mut().unwanted =
            if are_all_idle { ready } else { before.min(ready) };
        if are_all_idle && ready > before {
            self.storage.work.schedule(Task::Release(key));
        }
    }

    /// Delivers a message that was chosen, or does what is to be done with it instead; false if it must be read first.
    /// A flow takes some of the deliveries that are `left` with it.
    fn take_choice(&mut self, key: StoreKey, choice: &Choice, left: &mut usize) -> bool {
        let id = choice.event;
        let store = &self.storage.state.stores[key];
        let entry = &store.log[id];
        let leaves = store.leaves_at(entry.event());
        if leaves != 0 && leaves <= self.storage.state.now.wall {
            if self.storage.state.dead_letters_by_keys(key)
                && !self.load_or_wait(key, id, Task::Dispatch(key))
            {
                return false;
            }
            // Its timer may not have had its turn yet: an expired message is never delivered (QU-6).
            if !self.expire_one(key, id) {
                self.storage.keep_expired(key, id);
            }
            return true;
        }
        match self.storage.state.bodies.sight(entry.event().body) {
            Sight::Here => {
                self.read_on(key, id, EventId::MAX, Task::Dispatch(key));
                match self.clients.consumers[choice.consumer].flow {
                    Some(flow) => *left -= hooks::give_to_neighbour(self, key, choice, flow, *left),
                    None => self.deliver_from_queue(key, choice),
                }
            }
            Sight::Away => return self.load_or_wait(key, id, Task::Dispatch(key)),
            Sight::Lost => self.dead_letter_from_queue(key, id, Code::MessageDamaged, DAMAGED),
        }
        true
    }

    /// Finds the next message and who gets it: the best message first, consumers in turn, and routes to others if no consumer here
    /// takes anything. `only_here` leaves out the routes.
    pub(crate) fn choose(&mut self, key: StoreKey, tries: &mut usize, only_here: bool) -> Found {
        let store = &self.storage.state.stores[key];
        let queue = store.expect_queue();
        let Some(first) = queue.ready.first() else { return Found::Nothing };
        let (State { bodies, turn, .. }, now) = (&self.storage.state, self.storage.state.now.mono);
        let groups = Some(&queue.groups).filter(|groups| !groups.is_empty() && !queue.is_exclusive());
        let shared = queue.routes.owners.as_ref().map(|_| &self.storage.state);
        let offer = Offer { store, queue, bodies, turn, groups, shared, now };
        if queue.is_exclusive() && !queue.rings.is_empty() {
            if store.backlog_of.is_some() && !queue.delayed.is_empty() {
                // Named objects that keep their order wait for an event that is delayed (AK-7).
                return Found::Nothing;
            }
            if super::serial::rotates(&self.storage.state, store) {
                let turns = super::serial::candidates(queue);
                return best_of(turns, &offer, &mut self.clients.consumers, tries, first);
            }
            let active = queue.rings.active().into_iter();
            return match best_of(active, &offer, &mut self.clients.consumers, tries, first) {
                // The active consumer may be at another broker.
                Found::Nothing if shared.is_some() && !only_here && *tries > 0 => {
                    hooks::choose_route(self, key, tries)
                }
                found => found,
            };
        }
        // Routes that compete have the priority 0, so consumers above it are asked before them.
        let compete = queue.routes.compete && !only_here && !queue.is_exclusive();
        let before_routes = if compete { queue.rings.priorities_above(0) } else { usize::MAX };
        for ring in queue.rings.in_turn().take(before_routes) {
            let best = best_of(ring, &offer, &mut self.clients.consumers, tries, first);
            if !matches!(best, Found::Nothing) || *tries == 0 {
                return best;
            }
        }
        if compete {
            return hooks::choose_among_all(self, key, tries);
        }
        // Mostly no other broker has consumers for it.
        if only_here || queue.routes.are_closed() {
            Found::Nothing
        } else {
            hooks::choose_route(self, key, tries)
        }
    }

    /// A queue's consumer may have window now, or none any more.
    pub(crate) fn note_window(&mut self, consumer: ConsumerKey) {
        let max_window = self.storage.state.settings.max_window;
        let state = &mut self.clients.consumers[consumer];
        let (store, turn, open) = (state.store, state.turn, state.unshared_window(max_window) > 0);
        if std::mem::replace(&mut state.listed_open, open) == open {
            return;
        }
        if let (Some(turn), Some(queue)) =
            (turn, self.storage.state.store_mut(store).and_then(|s| s.queue_mut()))
        {
            queue.rings.set_open(turn, open);
        }
    }

    /// Whether a consumer's own filter and its refusals let an event through.
    pub(crate) fn consumer_wants(&self, consumer: ConsumerKey, store: StoreKey, id: EventId) -> bool {
        let (Some(state), Some(store)) =
            (self.clients.consumers.get(consumer), self.storage.state.store(store))
        else {
            return false;
        };
        let State { bodies, turn, .. } = &self.storage.state;
        wants((store, bodies, turn), state, id)
    }

    fn deliver_from_queue(&mut self, key: StoreKey, choice: &Choice) {
        let id = choice.event;
        let consumer = &mut self.clients.consumers[choice.consumer];
        let (tag, presettled) = (consumer.note_sent(id), consumer.presettled);
        self.storage.hand_out(key, choice.level, std::iter::once(id), choice.turn);
        let store = &mut self.storage.state.stores[key];
        let entry = &store.log[id];
        let failed = entry.failed();
        let body = entry.event().body;
        let queue = store.expect_queue_mut();
        // On an exclusive queue one consumer has all groups.
        let message = if queue.is_exclusive() { None } else { self.storage.state.bodies.get(body) };
        let group = message.map_or(GroupChange::default(), |m| queue.groups.give(id, m, choice.consumer));
        let first = id > queue.returned_up_to;
        self.note_window(choice.consumer);
        let from = DeliveredFrom::Queue { failed, first, begins_group: group.begins() };
        self.send_from_store(choice.consumer, key, id, tag, from);
        if group.ends() {
            self.look_again_everywhere(key);
        }
        if presettled {
            self.take_out(key, &[id], Removal::Consumed);
        }
    }
}

impl Storage {
    /// Messages of one priority are with consumers now; the last of these had `turn`.
    pub(crate) fn hand_out(
        &mut self,
        key: StoreKey,
        level: u8,
        ids: impl Iterator<Item = EventId>,
        turn: Option<Turn>,
    ) {
        let store = &mut self.state.stores[key];
        if !store.came_from.is_empty() {
            // Neighbours may send more for them.
            self.work.schedule(Task::Release(key));
            store.expect_queue_mut().routes.narrowed.iter_mut().for_each(|more| *more += 1);
        }
        for id in ids {
            store.hold_for_consumer(id);
            let queue = store.expect_queue_mut();
            queue.ready.remove(level, id);
            queue.delivered += 1;
        }
        let queue = store.expect_queue_mut();
        queue.last_read = self.state.now.wall;
        if let Some(turn) = turn {
            queue.rings.served(turn);
        }
    }
}

impl State {
    /// Whether dispatch lags: messages are ready, consumers have credit, and the messages are not sent yet. Producers wait
    /// meanwhile: otherwise they would fill the disk with messages that could go to a consumer at once.
    pub(crate) fn is_behind(&self, key: StoreKey) -> bool {
        let queue = self.store(key).and_then(Store::queue);
        queue.is_some_and(|queue| queue.behind && queue.ready.len() > BEHIND_FROM)
    }

    /// Whether to throttle producers so that consumers of about the same speed can drain the backlog. Otherwise it would
    /// stay: reading it from the disk slows down the consumers, and not the producers.
    pub(crate) fn is_catching_up(&self, key: StoreKey) -> bool {
        let queue = self.store(key).and_then(Store::queue);
        queue.is_some_and(|queue| queue.pace.is_close && queue.ready.len() > MUCH_WAITS)
    }

    /// Counts a message that came to a queue with a backlog, for [`Self::is_catching_up`].
    pub(crate) fn note_arrival(&mut self, key: StoreKey) {
        let Some(store) = self.stores.get_mut(key) else { return };
        let delivered = store.counters.delivered_total;
        if let Some(queue) = store.queue_mut() {
            queue.pace.note_arrival(queue.ready.len() > MUCH_WAITS, delivered);
        }
    }
}

impl Queue {
    /// Whether a message of a busy queue stays there until it is durable. It can't leave the broker before, and would use up
    /// its consumer's credit meanwhile.
    pub(crate) fn waits_for_disk(&self, entry: &Entry, work: &Work) -> bool {
        entry.after() > work.durable
            && self.ready.len() >= BURST
            && self.window() >= WIDE_WINDOW
            && self.draining.is_empty()
    }
}

/// The messages that consumers of a queue are offered.
struct Offer<'a> {
    store: &'a Store,
    queue: &'a Queue,
    bodies: &'a Bodies,
    turn: &'a TurnBudget,
    /// Message groups, if consumers have some.
    groups: Option<&'a Groups<ConsumerKey>>,
    /// The state, if other brokers may own messages of the queue.
    shared: Option<&'a State>,
    /// Monotonic time in milliseconds.
    now: u64,
}

impl Offer<'_> {
    /// Whether a message waits for the consumer that has its group. What that one does not want is for all others.
    fn is_for_another(&self, id: EventId, consumer: ConsumerKey, consumers: &Slots<Consumer>) -> bool {
        if self.shared.is_some_and(|state| hooks::is_kept_from_consumers(state, self.store, id)) {
            return true;
        }
        let owner = self.groups.and_then(|groups| {
            let message = self.bodies.get(self.store.log.get(id)?.event().body)?;
            groups.owner(message).filter(|owner| *owner != consumer)
        });
        let owner = owner.and_then(|owner| consumers.get(owner));
        owner.is_some_and(|owner| wants((self.store, self.bodies, self.turn), owner, id))
    }
}

/// The first message that some taker must read before it can name its next one. Takers that are further on need not be asked
/// before: the cache may never hold the messages of all at once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstUnread(Option<EventId>);

impl FirstUnread {
    /// One more taker has come to a message that is not in memory.
    pub(crate) fn note(&mut self, store: &Store, id: EventId) {
        self.0 = self.before(store, Some(id)).or(Some(id));
    }

    /// That message, unless one that is at hand goes before it.
    #[inline]
    pub(crate) fn before(self, store: &Store, at_hand: Option<EventId>) -> Option<EventId> {
        let place = |id| (Reverse(store.expect_queue().level(store.log[id].event().priority)), id);
        self.0.filter(|unread| at_hand.is_none_or(|id| place(*unread) <= place(id)))
    }
}

/// The best message for consumers of one priority, and the first of them in turn that takes it.
fn best_of(
    turns: impl Iterator<Item = (Turn, ConsumerKey)>,
    offer: &Offer<'_>,
    consumers: &mut Slots<Consumer>,
    tries: &mut usize,
    first: (u8, EventId),
) -> Found {
    let (mut best, mut asked): (Option<Choice>, u64) = (None, 0);
    let mut unread = FirstUnread::default();
    for (turn, consumer) in turns {
        let Some(state) = consumers.get(consumer) else { continue };
        let selective = state.is_selective() || offer.is_for_another(first.1, consumer, consumers);
        let found = if selective { candidate(offer, consumer, consumers, tries) } else { Ok(Some(first)) };
        if let Err(id) = found {
            unread.note(offer.store, id);
        } else if let Ok(Some((level, event))) = found {
            let better = |b: &Choice| (Reverse(level), event) < (Reverse(b.level), b.event);
            if best.as_ref().is_none_or(better) {
                best = Some(Choice { consumer, event, level, turn: Some(turn) });
            }
        }
        // Nobody further on can get a better message than the first one.
        if !selective || *tries == 0 {
            break;
        }
        asked += 1;
    }
    offer.turn.note_steps(asked);
    match unread.before(offer.store, best.as_ref().map(|best| best.event)) {
        Some(id) => Found::Unread(id),
        None => best.map_or(Found::Nothing, Found::Choice),
    }
}

/// The next message that a consumer would take which does not take every message; `Err` with one that must be read before it
/// can be told.
fn candidate(
    offer: &Offer<'_>,
    consumer: ConsumerKey,
    consumers: &mut Slots<Consumer>,
    tries: &mut usize,
) -> Result<Option<(u8, EventId)>, EventId> {
    let &Offer { store, queue, bodies, turn, groups, shared, now } = offer;
    let Some(state) = consumers.get_mut(consumer) else { return Ok(None) };
    state.withheld.forget_gone(&store.log);
    while let Some(id) = state.withheld.take_due(now) {
        if let Some(entry) = store.log.get(id) {
            state.look_again(queue.level(entry.event().priority), id);
        }
    }
    if state.withheld.is_full() {
        return Ok(None);
    }
    loop {
        let Some(state) = consumers.get(consumer) else { return Ok(None) };
        let Some((level, id)) = queue.ready.after(state.scanned) else { return Ok(None) };
        if *tries == 0 {
            return Ok(None);
        }
        *tries -= 1;
        if state.withheld.waits_until(id, now).is_none() {
            if (state.filter.is_some() || groups.is_some() || shared.is_some()) && is_away(store, bodies, id)
            {
                return Err(id);
            }
            if turn.puts_off_selector(state.filter.as_ref(), bodies, &store.log, id) {
                *tries = 0;
                return Ok(None);
            }
            let wanted =
                wants((store, bodies, turn), state, id) && !offer.is_for_another(id, consumer, consumers);
            if turn.have_looked_enough() {
                *tries = 0;
            }
            if wanted {
                return Ok(Some((level, id)));
            }
        }
        if let Some(state) = consumers.get_mut(consumer) {
            state.scanned[usize::from(level)] = id;
        }
    }
}

/// Whether the message of an event is in the journal only.
fn is_away(store: &Store, bodies: &Bodies, id: EventId) -> bool {
    store.log.get(id).is_some_and(|entry| matches!(bodies.sight(entry.event().body), Sight::Away))
}

/// Whether a consumer's own filter and its refusals let an event through.
fn wants((store, bodies, turn): (&Store, &Bodies, &TurnBudget), state: &Consumer, id: EventId) -> bool {
    if state.withheld.has_refused(id) {
        return false;
    }
    if let Some(detour) = state.detour {
        let entry = &store.log[id];
        return detour.takes(store, entry, bodies.size(entry.event().body));
    }
    let Some(filter) = &state.filter else { return true };
    let entry = &store.log[id];
    let Some(message) = bodies.get(entry.event().body) else { return false };
    turn.passes(filter, &View::new(message, entry.event()))
}
