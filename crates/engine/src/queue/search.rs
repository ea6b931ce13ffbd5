//! The search for the next delivery among consumers that do not take every message: selectors, refusals and groups (QU-11, QU-12).

use crate::client::consumer::Consumer;
use crate::collections::slots::Slots;
use crate::command::ConsumerKey;
use crate::federation;
use crate::message::bodies::Sight;
use crate::queue::Queue;
use crate::queue::dispatch::{Choice, Found};
use crate::queue::groups::{Groups, bucket_of};
use crate::queue::idle::IdleSelectors;
use crate::queue::rings::{RingView, Turn};
use crate::scheduler::budget::CHEAP;
use crate::state::State;
use crate::store::Store;
use crate::view::View;
use postroad_model::id::EventId;
use smallvec::SmallVec;
use std::cmp::Reverse;

/// A message that must be read before the search can go on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unread {
    pub(crate) event: EventId,
    /// The consumer that has to examine it. Read-ahead follows that consumer's course.
    pub(crate) by: Option<ConsumerKey>,
}

/// The first message that some taker must read before it can name its next one. Takers that are further on need not be asked
/// before: the cache may never hold the messages of all at once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FirstUnread(Option<Unread>);

impl FirstUnread {
    /// One more taker has come to a message that is not in memory.
    pub(crate) fn note(&mut self, store: &Store, unread: Unread) {
        self.0 = self.before(store, Some(unread.event)).or(Some(unread));
    }

    /// That message, unless one that is at hand goes before it.
    #[inline]
    pub(crate) fn before(self, store: &Store, at_hand: Option<EventId>) -> Option<Unread> {
        let place = |id| (Reverse(store.level_of(store.log[id].event())), id);
        self.0.filter(|unread| at_hand.is_none_or(|id| place(unread.event) <= place(id)))
    }
}

/// A search among the consumers of one priority for the best message, and the first of them in turn that takes it.
pub(super) struct Search<'a> {
    state: &'a State,
    store: &'a Store,
    queue: &'a Queue,
    consumers: &'a mut Slots<Consumer>,
    /// Messages that may still be examined in this task.
    tries: &'a mut usize,
    /// Message groups, if consumers have some.
    groups: Option<&'a Groups<ConsumerKey>>,
    /// The level and the id of the first deliverable message.
    first: (u8, EventId),
    best: Option<Choice>,
    unread: FirstUnread,
}

/// The result of asking one consumer.
enum Answer {
    Takes(u8, EventId),
    Unread(EventId),
    /// It takes none of the deliverable messages.
    Idle,
    /// It has not examined all of them.
    Undecided,
}

impl<'a> Search<'a> {
    #[inline]
    pub(super) fn new(
        (state, store): (&'a State, &'a Store),
        consumers: &'a mut Slots<Consumer>,
        tries: &'a mut usize,
        first: (u8, EventId),
    ) -> Self {
        let queue = store.expect_queue();
        let groups = Some(&queue.groups).filter(|groups| !groups.is_empty() && !queue.is_exclusive());
        Self {
            state,
            store,
            queue,
            consumers,
            tries,
            groups,
            first,
            best: None,
            unread: FirstUnread::default(),
        }
    }

    /// Asks these consumers, in this order.
    #[inline]
    pub(super) fn among(mut self, turns: impl Iterator<Item = (Turn, ConsumerKey)>) -> Found {
        self.ask(turns, |_, _| {});
        self.found()
    }

    /// Asks the consumers of a ring that have window.
    #[inline]
    pub(super) fn in_ring(mut self, ring: RingView<'_>) -> Found {
        match ring.idle_selectors() {
            None => self.ask(ring.in_turn(), |_, _| {}),
            Some(idle) => self.ask_with_idle(ring, &mut idle.borrow_mut()),
        }
        self.found()
    }

    #[inline]
    fn found(self) -> Found {
        match self.unread.before(self.store, self.best.as_ref().map(|best| best.event)) {
            Some(unread) => Found::Unread(unread),
            None => self.best.map_or(Found::Nothing, Found::Choice),
        }
    }

    #[inline]
    fn ask(
        &mut self,
        turns: impl Iterator<Item = (Turn, ConsumerKey)>,
        mut on_idle: impl FnMut(Turn, ConsumerKey),
    ) {
        let mut asked = 0;
        for (turn, consumer) in turns {
            let Some(state) = self.consumers.get(consumer) else { continue };
            // Without its cursor it would read the first message again, only to find that another consumer has its group.
            let has_skipped = state.cursor.has_passed(self.first.0, self.first.1);
            let is_selective =
                state.is_selective() || has_skipped || self.is_for_another(self.first.1, consumer);
            let answer =
                if is_selective { self.examine(consumer) } else { Answer::Takes(self.first.0, self.first.1) };
            match answer {
                Answer::Takes(level, event) => {
                    self.propose(Choice { consumer, event, level, turn: Some(turn) });
                    // Nobody further on can get a better message than the first one.
                    if event == self.first.1 {
                        break;
                    }
                }
                Answer::Unread(event) => self.unread.note(self.store, Unread { event, by: Some(consumer) }),
                Answer::Idle => on_idle(turn, consumer),
                Answer::Undecided => {}
            }
            if *self.tries == 0 {
                break;
            }
            asked += 1;
        }
        self.state.turn.note_steps(asked);
    }

    #[inline]
    fn propose(&mut self, choice: Choice) {
        let rank =
            |it: &Choice| (Reverse(it.level), it.event, it.turn.map(|turn| self.queue.rings.rank(turn)));
        if self.best.as_ref().is_none_or(|best| rank(&choice) < rank(best)) {
            self.best = Some(choice);
        }
    }

    /// Finds the next message that a consumer takes.
    fn examine(&mut self, consumer: ConsumerKey) -> Answer {
        let Self { state, store, queue, .. } = *self;
        let (own, now) = (&mut self.consumers[consumer], state.now.mono);
        state.turn.note_steps(own.cursor.catch_up(&queue.returns) as u64);
        own.withheld.forget_gone(&store.log);
        while let Some(id) = own.withheld.take_due(now) {
            if let Some(entry) = store.log.get(id) {
                own.cursor.revisit(queue.level_of(entry.event()), id);
            }
        }
        if own.withheld.is_full() {
            return Answer::Undecided;
        }
        let mut passed = 0;
        loop {
            let own = &mut self.consumers[consumer];
            let Some((level, id)) = own.cursor.next(&queue.ready) else { return Answer::Idle };
            if *self.tries == 0 {
                return Answer::Undecided;
            }
            *self.tries -= 1;
            let candidate = state.next_candidate(store, own.equality(), id);
            if candidate > id || own.withheld.waits_until(id, now).is_some() {
                own.cursor.skip(level, id, id.max(candidate - 1));
            } else if let Some(answer) = self.examine_message(consumer, level, id) {
                return answer;
            } else {
                passed += 1;
                let last = self.last_of_busy_groups(consumer, id, passed);
                self.consumers[consumer].cursor.skip(level, id, last);
            }
            if state.turn.have_looked_enough() {
                *self.tries = 0;
            }
        }
    }

    /// The end of the run behind `id` of messages that are known to wait for other consumers' groups. The search for it costs a
    /// step for each busy bucket, so it is made only as often as the messages that were `passed` one by one pay for it.
    fn last_of_busy_groups(&self, consumer: ConsumerKey, id: EventId, passed: usize) -> EventId {
        let Some(groups) = self.groups.filter(|_| passed >= 4 && passed.is_power_of_two()) else { return id };
        let is_taken = |bucket| {
            let owner = groups.owner_of_bucket(bucket).filter(|owner| *owner != consumer);
            owner.and_then(|owner| self.consumers.get(owner)).is_some_and(|owner| !owner.is_selective())
        };
        self.state.next_beside_groups(self.store, (id + 1, passed), is_taken) - 1
    }

    /// Decides about one message; `None` if the consumer skips it.
    fn examine_message(&mut self, consumer: ConsumerKey, level: u8, id: EventId) -> Option<Answer> {
        let (Self { state, store, queue, .. }, own) = (&*self, &self.consumers[consumer]);
        let needs_message = own.filter.is_some() || self.groups.is_some() || queue.routes.owners.is_some();
        if needs_message && self.is_away(id) {
            return Some(Answer::Unread(id));
        }
        if state.turn.puts_off_selector(own.filter.as_ref(), &state.bodies, &store.log, id) {
            *self.tries = 0;
            return Some(Answer::Undecided);
        }
        if !wants(state, store, own, id) {
            state.index_skipped(store, own.equality(), id);
            return None;
        }
        if self.is_for_another(id, consumer) {
            let must_wait = queue.routes.owners.is_some() && federation::holds_up_queue(state, store, id);
            return must_wait.then_some(Answer::Undecided);
        }
        if state.turn.have_looked_enough() {
            *self.tries = 0;
        }
        Some(Answer::Takes(level, id))
    }

    #[inline(never)]
    fn ask_with_idle(&mut self, ring: RingView<'_>, idle: &mut IdleSelectors) {
        let mut joining = SmallVec::<(Turn, ConsumerKey), 2>::new();
        self.ask(ring.in_turn_among(&idle.others), |turn, consumer| joining.push((turn, consumer)));
        for (turn, consumer) in joining {
            let own = &self.consumers[consumer];
            let is_plain = own.detour.is_none() && !own.is_screened && own.withheld.is_empty();
            if let Some(selector) =
                own.filter.as_ref().filter(|selector| is_plain && selector.equality().is_some())
            {
                idle.join(turn.number(), selector, &own.cursor);
            }
        }
        // Members that have left must be asked before a message that follows theirs is chosen.
        for turn in self.ask_members(ring, idle) {
            self.ask(ring.open(turn).map(|consumer| (turn, consumer)).into_iter(), |_, _| {});
        }
    }

    /// Moves the cursor of the idle selectors to the first message that one of them takes. Returns the members that have left.
    fn ask_members(&mut self, ring: RingView<'_>, idle: &mut IdleSelectors) -> Vec<Turn> {
        let Self { state, store, queue, .. } = *self;
        let (mut left, mut matching) = (Vec::new(), Vec::new());
        state.turn.note_steps(idle.cursor.catch_up(&queue.returns) as u64);
        while let Some((level, id)) = idle.cursor.next(&queue.ready).filter(|_| !idle.index().is_empty()) {
            let is_beaten = |best: &Choice| (Reverse(best.level), best.event) < (Reverse(level), id);
            if *self.tries == 0 || self.best.as_ref().is_some_and(is_beaten) {
                break;
            }
            *self.tries -= 1;
            if self.is_away(id) {
                self.unread.note(store, Unread { event: id, by: None });
                break;
            }
            let Some(is_evaluated) = self.match_members(idle, id, &mut matching) else {
                *self.tries = 0;
                break;
            };
            let mut turns: SmallVec<Turn, 2> = matching.iter().map(|&number| ring.turn(number)).collect();
            turns.sort_unstable_by_key(|&turn| queue.rings.rank(turn));
            let mut open = turns.iter().filter_map(|&turn| Some((turn, ring.open(turn)?)));
            if let Some((turn, consumer)) =
                open.find(|&(_, consumer)| is_evaluated && self.member_takes(consumer, id))
            {
                self.propose(Choice { consumer, event: id, level, turn: Some(turn) });
                break;
            }
            // They may want it later, so each goes on with a cursor of its own.
            for turn in turns {
                idle.leave(turn.number(), ring.open(turn));
                self.consumers[ring.consumer(turn)].cursor = idle.cursor.clone();
                left.push(turn);
            }
            idle.cursor.pass(level, id);
            if state.turn.have_looked_enough() {
                *self.tries = 0;
            }
        }
        left
    }

    /// Puts the members whose selectors match a message into `matching`; or all of them, with `false`, if one evaluation for all
    /// would cost too much. `None` if it has to wait for a later turn.
    fn match_members(&self, idle: &IdleSelectors, id: EventId, matching: &mut Vec<u64>) -> Option<bool> {
        let (State { bodies, turn, .. }, event) = (self.state, self.store.log[id].event());
        matching.clear();
        let Some(message) = bodies.get(event.body) else { return Some(true) };
        let view = View::new(message, event);
        let cost = view.cost(idle.index().weight(&view, 0));
        if cost > CHEAP {
            idle.index().keys(matching);
            return Some(false);
        }
        if turn.puts_off(|| cost) || !turn.may_cost(cost) {
            return None;
        }
        idle.index().matches(&view, matching);
        Some(true)
    }

    /// Whether a consumer takes a message that matches its selector.
    fn member_takes(&self, consumer: ConsumerKey, id: EventId) -> bool {
        let own = &self.consumers[consumer];
        let withheld = &own.withheld;
        let is_withheld = withheld.is_full()
            || withheld.has_refused(id)
            || (own.is_screened && self.state.is_screened_from(own, self.store, self.store.log[id].event()))
            || withheld.waits_until(id, self.state.now.mono).is_some();
        !is_withheld && !self.is_for_another(id, consumer)
    }

    /// Whether a message waits for the consumer that has its group. What that one does not want is for all others.
    #[inline]
    fn is_for_another(&self, id: EventId, consumer: ConsumerKey) -> bool {
        let Self { state, store, queue, .. } = *self;
        queue.rebalance.as_ref().is_some_and(|it| it.holds_back(state.bodies.get(store.log[id].event().body)))
            || (queue.routes.owners.is_some() && federation::is_kept_from_consumers(state, store, id))
            || (self.groups.is_some() && waits_for_group(state, store, self.consumers, id, Some(consumer)))
    }

    /// Whether the message of an event is in the journal only.
    fn is_away(&self, id: EventId) -> bool {
        matches!(self.state.bodies.sight(self.store.log[id].event().body), Sight::Away)
    }
}

/// Whether a consumer other than `asking` has the group of a message, and wants it. The message is then offered again when the
/// group is free.
pub(crate) fn waits_for_group(
    state: &State,
    store: &Store,
    consumers: &Slots<Consumer>,
    id: EventId,
    asking: Option<ConsumerKey>,
) -> bool {
    let groups = &store.expect_queue().groups;
    let message =
        store.log.get(id).filter(|_| !groups.is_empty()).and_then(|it| state.bodies.get(it.event().body));
    let Some(message) = message else { return false };
    let owner =
        groups.owner(message).filter(|owner| Some(*owner) != asking).and_then(|owner| consumers.get(owner));
    let waits = owner.is_some_and(|owner| wants(state, store, owner, id));
    if waits && let Some(bucket) = bucket_of(message) {
        state.index_skipped_group(store, bucket, id);
    }
    waits
}

/// Whether a consumer's own filter, its refusals and its user's denials let an event through.
pub(super) fn wants(state: &State, store: &Store, consumer: &Consumer, id: EventId) -> bool {
    if consumer.withheld.has_refused(id)
        || (consumer.is_screened && state.is_screened_from(consumer, store, store.log[id].event()))
    {
        return false;
    }
    if let Some(detour) = consumer.detour {
        let entry = &store.log[id];
        return detour.takes(store, entry, state.bodies.size(entry.event().body));
    }
    let Some(filter) = &consumer.filter else { return true };
    let entry = &store.log[id];
    let Some(message) = state.bodies.get(entry.event().body) else { return false };
    state.turn.passes(filter, &View::new(message, entry.event()))
}
