//! Channels: each event is offered once to the readers at the tail, and read by those behind at their own pace.

pub(crate) mod alter;
pub(crate) mod backlog_count;
pub(crate) mod fanout;
pub(crate) mod fill;
pub(crate) mod named_object;
pub(crate) mod outcome;
pub(crate) mod page_counts;
pub(crate) mod reader;
pub(crate) mod reader_table;
pub(crate) mod retention;
pub(crate) mod switch_off;

use crate::broker::Broker;
use crate::channel::fanout::absent::Absence;
use crate::channel::reader::{Attempts, Pending, Position, Reader, ReaderKey, Readers, Who};
use crate::channel::retention::Candidates;
use crate::client::deliver::DeliveredFrom;
use crate::client::run;
use crate::command::ConsumerKey;
use crate::hooks;
use crate::message::bodies::Sight;
use crate::queue::dispatch::DAMAGED;
use crate::scheduler::Task;
use crate::scheduler::budget::CHEAP;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::view::View;
use postroad_model::id::{EventId, JoinKey, StoreKey, WallMs};
use postroad_model::refusal::Code;
use postroad_model::settings::{ChannelSettings, Retention, StoreType};

/// Events that one task of fan-out offers at most.
const OFFERS_PER_TASK: usize = 64;
/// Events that one task reads for a reader behind at most. There may be thousands of them, and others wait for all. One
/// more than a task offers, so that a reader reaches the tail again.
const READS_PER_TASK: usize = OFFERS_PER_TASK + 1;
/// New events from which on readers at the tail get them in runs.
const RUN_FROM: u64 = 8;
/// Readers that one task of fan-out serves in runs at most.
const RUNS_PER_TASK: usize = 128;

/// The parts of a channel besides its events.
#[derive(Debug)]
pub(crate) struct Channel {
    /// Its settings.
    pub settings: ChannelSettings,
    /// Its readers.
    pub readers: Readers,
    /// Every event at or below this id was offered to the readers at the tail.
    pub offered: EventId,
    /// How many events were offered since the start.
    pub offers: u64,
    /// When the latest of them was, in wall-clock milliseconds; 0: none since the start.
    pub last_offer: WallMs,
    /// The events that may be unneeded although an older one is needed.
    pub candidates: Candidates,
}

impl Channel {
    /// A channel without readers.
    #[must_use]
    pub(crate) fn new(settings: ChannelSettings, first_id: EventId) -> Self {
        let (readers, candidates) = Default::default();
        Self { settings, readers, offered: first_id - 1, offers: 0, last_offer: 0, candidates }
    }

    /// Whether events go as soon as nobody needs them.
    #[must_use]
    pub(crate) fn keeps_by_interest(&self) -> bool {
        self.settings.retention == Retention::Interest || self.settings.store_type == StoreType::Transient
    }

    /// The lowest event that a reader needs; everything not yet offered counts as needed.
    #[must_use]
    pub(crate) fn lowest_need(&self) -> EventId {
        self.readers.needs.first().map_or(self.offered + 1, |&(id, _)| id.min(self.offered + 1))
    }
}

impl Broker {
    /// Offers new events to the readers at the tail; whether there is more to do.
    pub(crate) fn fan_out(&mut self, key: StoreKey) -> bool {
        let store = &self.storage.state.stores[key];
        let channel = store.expect_channel();
        let next = channel.offered + 1;
        if store.next_id < next + RUN_FROM {
            return self.offer_events(key, true);
        }
        // Readers that take everything leave the tail for a moment, and then read all that was offered in one run.
        let takes_all = |reader: &ReaderKey| {
            self.storage.state.readers[*reader].begin <= next && run::ready_consumer(self, *reader).is_some()
        };
        let plain = channel.readers.plain.iter().copied().take(RUNS_PER_TASK);
        let in_runs: Vec<ReaderKey> = plain.filter(takes_all).collect();
        in_runs.iter().for_each(|&reader| self.storage.fall_behind(reader, next));
        let more = self.offer_events(key, true);
        for reader in in_runs {
            if self.feed(reader) {
                self.storage.work.schedule(Task::Feed(reader));
            }
        }
        more
    }

    /// As [`Self::fan_out`], for what can't wait for messages to be read: such an event is one that every reader wants.
    pub(crate) fn fan_out_now(&mut self, key: StoreKey) -> bool {
        self.offer_events(key, false)
    }

    fn offer_events(&mut self, key: StoreKey, may_wait: bool) -> bool {
        let (mut wanting, mut slow): (Vec<ReaderKey>, Vec<ReaderKey>) = Default::default();
        for _ in 0..OFFERS_PER_TASK {
            let store = &self.storage.state.stores[key];
            let channel = store.expect_channel();
            let Some(entry) = store.log.first_from(channel.offered + 1) else {
                self.storage.all_offered(key);
                return false;
            };
            let id = entry.event().id;
            if self.storage.state.fanout.retained == Some(key) {
                // It has no readers: new subscriptions take what they want.
                self.storage.state.note_offer(key, id);
                continue;
            }
            if store.is_hidden {
                self.offer_to_topics(key, id);
                if self.storage.state.turn.is_turn_over() {
                    return true;
                }
                continue;
            }
            let is_watched = !(channel.readers.plain.is_empty() && channel.readers.filtered.is_empty());
            if may_wait && is_watched && !self.load_or_wait(key, id, Task::FanOut(key)) {
                return false;
            }
            let store = &self.storage.state.stores[key];
            let (Some(channel), Some(entry)) = (store.channel(), store.log.get(id)) else { return false };
            let (State { bodies, turn, .. }, filtered) = (&self.storage.state, &channel.readers.filtered);
            wanting.clear();
            slow.clear();
            let view = bodies.get(entry.event().body).map(|message| View::new(message, entry.event()));
            let cost =
                view.as_ref().map_or(0, |view| view.cost(filtered.weight(view, view.weight_for(CHEAP))));
            if may_wait && turn.puts_off(|| cost) {
                return true;
            }
            match view {
                Some(view) if turn.may_cost(cost) => filtered.matches(&view, &mut wanting),
                // Each looks for itself, in a piece of work of its own.
                Some(_) => filtered.keys(&mut slow),
                None => filtered.keys(&mut wanting),
            }
            wanting.extend(channel.readers.plain.iter().copied());
            slow.extend(&channel.readers.changing);
            self.storage.state.note_offer(key, id);
            for &reader in &wanting {
                self.offer(reader, id);
            }
            for &reader in &slow {
                self.storage.look_later(reader, id);
            }
            if self.storage.state.turn.is_turn_over() {
                break;
            }
        }
        true
    }

    /// Offers an event of `$topics` to the readers at the tail whose filters match its topic.
    fn offer_to_topics(&mut self, key: StoreKey, id: EventId) {
        let mut wanting = self.storage.state.readers_of_topic(key, id);
        let groups = self.storage.group_absent(id, &mut wanting);
        if !crate::channel::fanout::batch::offer(self, key, id, &wanting) {
            self.offer_to_each(key, id, &wanting);
        }
        if !groups.is_empty() {
            self.storage.keep_for_groups(key, id, &groups, &wanting);
        }
    }

    fn offer_to_each(&mut self, key: StoreKey, id: EventId, wanting: &[ReaderKey]) {
        self.storage.state.note_offer(key, id);
        for &reader in wanting {
            let Some(found) = self.storage.state.readers.get_mut(reader) else { continue };
            found.note_turn_of(id);
            // Those behind find it by themselves.
            if found.position != Position::Tail || id < found.begin {
                continue;
            }
            self.storage.state.clear_reader(reader);
            if self.storage.work.is_step_long() || self.storage.state.turn.have_looked_enough() {
                self.storage.look_later(reader, id);
            } else if self.storage.state.found_reader_wants(reader, id) {
                self.offer(reader, id);
            } else if self.storage.state.is_too_costly_for(reader, id) {
                self.storage.look_later(reader, id);
            }
        }
    }

    /// Offers one event to a reader at the tail: it is sent on at once, or the reader falls behind.
    fn offer(&mut self, key: ReaderKey, id: EventId) {
        let reader = &self.storage.state.readers[key];
        if let Who::Join(_) = reader.who {
            return self.storage.look_later(key, id);
        }
        if id < reader.begin || (reader.no_local.is_some() && !self.storage.state.found_reader_wants(key, id))
        {
            return;
        }
        if self.storage.state.is_expired(reader.store, id) {
            if self.storage.state.wants_expired(key, id) {
                self.storage.look_later(key, id);
            }
            return;
        }
        if reader.fills_queue {
            return hooks::put_or_wait(self, key, id);
        }
        if let Some(queue) = reader.backlog {
            let is_decided = reader.filter.is_none() || self.storage.state.is_here(reader.store, id);
            if is_decided
                && !self.storage.state.turn.has_copied_too_much()
                && !self.storage.waits_for_memory(key, queue)
            {
                self.storage.fill(key, queue, id);
            } else {
                self.storage.look_later(key, id);
            }
            return;
        }
        match reader.consumer {
            Some(consumer)
                if !reader.is_paused
                    && reader.first_returned().is_none()
                    && self.has_window(consumer)
                    && self.storage.state.is_here(reader.store, id) =>
            {
                let store = reader.store;
                if self.consumer_wants(consumer, store, id) {
                    if !self.reserve_event(consumer, store, id) {
                        return self.storage.fall_behind(key, id);
                    }
                    self.send_to_reader(key, consumer, id);
                } else if let Some(reader) = self.storage.state.readers.get_mut(key) {
                    reader.passed.insert(id, id);
                }
                self.storage.list_need(key);
            }
            consumer => {
                self.storage.fall_behind(key, id);
                // No credit and no outcome may be due from a consumer that can take more, to wake its reader.
                // The same task parks a part whose composite has no credit.
                let max_window = self.storage.state.settings.max_window;
                let consumer = consumer.and_then(|consumer| self.clients.consumers.get(consumer));
                if consumer.is_some_and(|consumer| consumer.unshared_window(max_window) > 0) {
                    self.storage.work.schedule(Task::Feed(key));
                }
            }
        }
    }

    pub(crate) fn has_window(&self, consumer: ConsumerKey) -> bool {
        self.clients
            .consumers
            .get(consumer)
            .is_some_and(|t| t.window(self.storage.state.settings.max_window) > 0)
    }

    /// Moves a reader past what it does not want, and sends its consumer what it may have; whether there is more to do.
    pub(crate) fn feed(&mut self, key: ReaderKey) -> bool {
        self.storage.form_groups();
        let reader = &self.storage.state.readers[key];
        if matches!(reader.who, Who::Join(_)) || reader.absence == Absence::Grouped {
            return false;
        }
        if reader.backlog.is_some() || reader.fills_queue {
            let backlog = reader.backlog;
            let more = self.fill_up(key, backlog);
            let queue = backlog.and_then(|queue| self.storage.state.store(queue)).filter(|_| !more);
            if let Some(queue) = queue.filter(|queue| !queue.expect_queue().draining.is_empty()) {
                self.storage.work.schedule(Task::Dispatch(queue.key));
            }
            if self.storage.state.readers.get(key).is_none() {
                // Its subscription has ended, because its queue is gone.
                return false;
            }
            self.storage.list_need(key);
            return more;
        }
        self.storage.state.forget_passed(key);
        let more = self.feed_some(key);
        self.storage.list_need(key);
        more
    }

    /// The next event of a reader; one that its consumer returns again and again has to wait (AK-2).
    fn next_for(&mut self, key: ReaderKey) -> Next {
        let next = self.storage.state.next_for(key);
        let Next::Again(id) = next else { return next };
        let now = self.storage.state.now.mono;
        let consumer = self.storage.state.readers.get(key).and_then(|reader| reader.consumer);
        let Some(consumer) = consumer.and_then(|key| self.clients.consumers.get_mut(key)) else {
            return next;
        };
        while consumer.withheld.take_due(now).is_some() {}
        consumer.withheld.waits_until(id, now).map_or(next, Next::Wait)
    }

    fn feed_some(&mut self, key: ReaderKey) -> bool {
        let mut left = READS_PER_TASK;
        while left > 0 {
            left -= 1;
            let next = self.next_for(key);
            if let Next::Unread(id) = next {
                let store = self.storage.state.readers.get(key).map(|reader| reader.store);
                // The message was not in memory a moment ago, so this asks for it.
                if store.is_none_or(|store| !self.load_or_wait(store, id, Task::Feed(key))) {
                    return false;
                }
                continue;
            }
            // Without a consumer it waits at the first event that somebody will have to take.
            let reader = self.storage.state.readers.get(key);
            let (consumer, is_paused) =
                reader.map_or((None, false), |reader| (reader.consumer, reader.is_paused));
            match (next, consumer) {
                (Next::Looked, _) if self.storage.state.turn.have_looked_enough() => return true,
                (Next::Looked, _) => {}
                (Next::TooCostly(id), _) => return self.dead_letter_too_costly(key, id),
                (Next::New(id) | Next::Gone(id), _) if self.storage.state.wants_expired(key, id) => {
                    self.storage.state.readers[key].leave_to_expiry(id);
                }
                (Next::Gone(id), _) => self.storage.finish_undelivered(key, id),
                (Next::New(id) | Next::Again(id), Some(consumer))
                    if !is_paused && self.has_window(consumer) =>
                {
                    let store = self.clients.consumers.get(consumer).map(|consumer| consumer.store);
                    if store
                        .is_some_and(|store| !self.load_for_consumer(consumer, store, id, Task::Feed(key)))
                        || !self.send_or_pass(key, consumer, id)
                    {
                        return false;
                    }
                    left -= run::to_reader(self, key, left);
                }
                (Next::End, _) if self.storage.awaits_offers(key) => return false,
                (next, consumer) => {
                    if let (Next::Wait(due), Some(_)) = (next, consumer) {
                        self.storage.work.wake_at(due, Task::Feed(key));
                    }
                    if let Some(consumer) = consumer {
                        self.finish_drain(consumer);
                    }
                    return false;
                }
            }
        }
        true
    }

    /// Sends an event to a reader's consumer, unless its own filter passes over it: then it waits for the next one.
    /// False if the consumer must wait for memory.
    fn send_or_pass(&mut self, key: ReaderKey, consumer: ConsumerKey, id: EventId) -> bool {
        let store = self.storage.state.readers[key].store;
        let sight = self.storage.state.sight_of(store, id);
        let is_wanted =
            !matches!(sight, None | Some(Sight::Lost)) && self.consumer_wants(consumer, store, id);
        if is_wanted && !self.reserve_event(consumer, store, id) {
            return false;
        }
        let reader = &mut self.storage.state.readers[key];
        if let Position::Behind(at) = reader.position
            && at == id
        {
            reader.position = Position::Behind(id + 1);
        }
        match sight {
            None => self.storage.finish_undelivered(key, id),
            Some(Sight::Lost) => self.dead_letter_from_reader(key, id, Code::MessageDamaged, DAMAGED),
            Some(_) if is_wanted => self.send_to_reader(key, consumer, id),
            Some(_) => {
                if let Some(reader) = self.storage.state.readers.get_mut(key) {
                    reader.forgive(id);
                    reader.passed.insert(id, id);
                }
            }
        }
        true
    }

    /// Sends an event to a reader's consumer.
    fn send_to_reader(&mut self, key: ReaderKey, consumer: ConsumerKey, id: EventId) {
        let state = &mut self.clients.consumers[consumer];
        let (tag, presettled) = (state.note_sent(id), state.presettled);
        let reader = &mut self.storage.state.readers[key];
        reader.set_pending(id, Pending::Delivered(tag));
        let (store, who) = (reader.store, reader.who);
        let first = id > reader.returned_up_to;
        let Attempts { failed, after, .. } = reader.attempts.get(&id).copied().unwrap_or_default();
        let from = match who {
            Who::Object(object) => DeliveredFrom::Object { object, failed, after, first },
            Who::Volatile | Who::Join(_) => DeliveredFrom::Volatile { failed, first },
        };
        self.send_from_store(consumer, store, id, tag, from);
        if presettled {
            hooks::Reporter::new(self).read(key, &[(tag, id)]);
            self.storage.finish_for_reader(key, &[(tag, id)]);
        }
    }
}

impl Storage {
    fn all_offered(&mut self, key: StoreKey) {
        let store = &mut self.state.stores[key];
        let last = store.last_id();
        let channel = store.expect_channel_mut();
        channel.offered = channel.offered.max(last);
        for reader in std::mem::take(&mut channel.readers.draining) {
            self.work.schedule(Task::Feed(reader));
        }
        self.work.schedule(Task::Trim(key));
    }

    /// The reader leaves the tail, and looks for itself at what comes from `id` on, unless that is before its beginning.
    pub(crate) fn look_later(&mut self, key: ReaderKey, id: EventId) {
        let reader = self.state.readers.get(key).filter(|reader| id >= reader.begin);
        let Some(who) = reader.map(|reader| reader.who) else { return };
        self.fall_behind(key, id);
        self.work.schedule(match who {
            Who::Join(join) => Task::Join(join),
            Who::Object(_) | Who::Volatile => Task::Feed(key),
        });
    }

    /// The reader leaves the tail: from `id` on it is read at its own pace.
    pub(crate) fn fall_behind(&mut self, key: ReaderKey, id: EventId) {
        if let Some(Who::Join(join)) = self.state.readers.get(key).map(|reader| reader.who)
            && let Some(join) = self.state.joins.get_mut(&join)
        {
            join.offers_seen = join.offers_seen.saturating_add(1);
        }
        self.state.leave_tail(key);
        if let Some(reader) = self.state.readers.get_mut(key) {
            reader.position = Position::Behind(id);
        }
        self.list_need(key);
    }

    /// Puts a reader that has looked at everything into the index of readers at the tail.
    pub(crate) fn reach_tail(&mut self, key: ReaderKey) {
        let earlier_up_to = self.state.earlier_filters_end(key);
        let reader = &mut self.state.readers[key];
        reader.position = Position::Tail;
        let (store, filter, who, begin) = (reader.store, reader.filter.clone(), reader.who, reader.begin);
        let by_topic = reader.topics.is_some();
        let channel = self.state.stores[store].expect_channel_mut();
        // Events before its beginning are not kept back by its filter.
        let offers = channel.offers.saturating_add(begin.saturating_sub(channel.offered + 1));
        match filter {
            // The index of topics finds this reader.
            _ if by_topic => {}
            _ if earlier_up_to > channel.offered => {
                channel.readers.changing.insert(key);
            }
            Some(filter) => {
                channel.readers.filtered.insert(&filter, key);
            }
            None => {
                channel.readers.plain.insert(key);
            }
        }
        if let Who::Join(join) = who
            && let Some(join) = self.state.joins.get_mut(&join)
        {
            join.offers_seen = offers;
        }
        self.list_need(key);
    }

    /// Brings a reader's entry in the channel's list of lowest needs up to date.
    pub(crate) fn list_need(&mut self, key: ReaderKey) {
        let reader = &mut self.state.readers[key];
        // A group keeps only the events that it matches.
        let need = reader.lowest_need().filter(|_| reader.absence != Absence::Grouped);
        let (store, listed) = (reader.store, std::mem::replace(&mut reader.listed, need));
        let is_join = matches!(reader.who, Who::Join(_));
        if listed == need {
            return;
        }
        // Other readers finish events one by one.
        let copies = is_join || reader.fills_queue || reader.backlog.is_some();
        let Some(channel) = self.state.store_mut(store).and_then(|s| s.channel_mut()) else { return };
        channel.readers.list(key, listed, need, is_join);
        if !channel.keeps_by_interest() {
            return;
        }
        self.work.schedule(Task::Trim(store));
        if let Some(first) = listed.filter(|first| copies && !self.state.is_kept_for_group(key, *first)) {
            self.release(store, first, need.map_or(EventId::MAX, |need| need.saturating_sub(1)));
        }
    }

    /// A reader that has looked at everything stands at the tail. True if what was stored since must be offered before
    /// its consumer can be told that there is nothing more.
    fn awaits_offers(&mut self, key: ReaderKey) -> bool {
        let reader = &self.state.readers[key];
        let (store, behind) = (reader.store, matches!(reader.position, Position::Behind(_)));
        if behind {
            self.reach_tail(key);
        }
        let state = &mut self.state.stores[store];
        let last = state.last_id();
        let Some(channel) = state.channel_mut().filter(|channel| channel.offered < last) else {
            return false;
        };
        channel.readers.draining.insert(key);
        self.work.schedule(Task::FanOut(store));
        true
    }
}

impl State {
    /// An event is offered to the readers at the tail.
    pub(crate) fn note_offer(&mut self, key: StoreKey, id: EventId) {
        let now = self.now.wall;
        if let Some(channel) = self.store_mut(key).and_then(|store| store.channel_mut()) {
            channel.offered = id;
            channel.offers += 1;
            channel.last_offer = now;
        }
    }

    /// Takes a reader out of the channel's index of readers at the tail.
    pub(crate) fn leave_tail(&mut self, key: ReaderKey) {
        let Some(reader) = self.readers.get(key).filter(|reader| reader.position == Position::Tail) else {
            return;
        };
        let (store, filter, who) = (reader.store, reader.filter.clone(), reader.who);
        if reader.topics.is_some() {
            return;
        }
        if let Who::Join(join) = who {
            self.count_kept_back(join, store);
        }
        let Some(channel) = self.store_mut(store).and_then(|s| s.channel_mut()) else { return };
        if channel.readers.changing.remove(&key) {
            return;
        }
        match filter {
            Some(filter) => {
                channel.readers.filtered.remove(&filter, &key);
            }
            None => {
                channel.readers.plain.remove(&key);
            }
        }
    }

    /// Counts the events that were offered while a join stood at the tail and did not reach it: its filter kept them
    /// back.
    fn count_kept_back(&mut self, join: JoinKey, store: StoreKey) {
        let offers = self.store(store).and_then(Store::channel).map_or(0, |channel| channel.offers);
        if let Some(join) = self.joins.get_mut(&join) {
            join.counters.filtered_total += offers.saturating_sub(join.offers_seen);
            join.offers_seen = offers;
        }
    }

    /// Forgets events that a consumer's own filter passed over and that have left the channel since: no other
    /// consumer can take them (EX-6).
    fn forget_passed(&mut self, key: ReaderKey) {
        let first = |reader: &Reader| Some((reader.store, reader.passed.iter().next()?.0));
        while let Some((store, passed)) = self.readers.get(key).and_then(first) {
            let store = &self.stores[store];
            let stored = store.log.first_from(passed).map_or(EventId::MAX, |entry| entry.event().id);
            if stored == passed {
                return;
            }
            if let Some(reader) = self.readers.get_mut(key) {
                reader.passed.trim_below(stored);
                reader.refused.trim_below(stored);
                reader.expiring.trim_below(stored);
            }
        }
    }

    /// Looks for the next event of a reader: what came back and what it has not looked at, in the order of ids.
    pub(crate) fn next_for(&mut self, key: ReaderKey) -> Next {
        self.clear_reader(key);
        let reader = &self.readers[key];
        let returned = reader.first_returned();
        let found = self.next_unseen(reader);
        let unseen = found.filter(|&id| returned.is_none_or(|(first, _)| id < first));
        let Some(id) = unseen else {
            return match returned {
                Some((id, _)) if self.is_over(reader.store, id) => Next::Gone(id),
                // Order goes before progress: newer events wait for the delayed one (AK-7).
                Some((_, due)) if due > self.now.mono => Next::Wait(due),
                Some((id, _)) => Next::Again(id),
                None => Next::End,
            };
        };
        let store = &self.stores[reader.store];
        let candidate = self.next_candidate(store, reader.equality(), id);
        if candidate > id {
            let position = Position::Behind(candidate.min(store.expect_channel().offered + 1));
            self.readers[key].position = position;
            return Next::Looked;
        }
        if reader.filter_of(id).is_some() && self.is_unread(reader.store, id) {
            return Next::Unread(id);
        }
        if self.turn.puts_off_selector(reader.filter_of(id), &self.bodies, &self.stores[reader.store].log, id)
        {
            return Next::Looked;
        }
        let is_open = (!self.is_expired(reader.store, id) || self.wants_expired(key, id))
            && !reader.done.contains(id)
            && !reader.pending().contains_key(&id)
            && !reader.passed.contains(id);
        if is_open && self.is_too_costly_for(key, id) {
            self.readers[key].position = Position::Behind(id);
            return Next::TooCostly(id);
        }
        let wanted = is_open && (!reader.skips_some() || self.reader_matches(key, id));
        if !wanted {
            self.index_skipped(store, reader.equality(), id);
        } else if let Some(delayed) = reader.attempts.get(&id).filter(|it| it.not_before > self.now.mono) {
            return Next::Wait(delayed.not_before);
        }
        let position = Position::Behind(if wanted { id } else { id + 1 });
        if let Some(reader) = self.readers.get_mut(key) {
            reader.position = position;
        }
        if wanted { Next::New(id) } else { Next::Looked }
    }

    /// Whether an event has left its store, or its time is over.
    fn is_over(&self, store: StoreKey, id: EventId) -> bool {
        !self.is_stored(store, id) || self.is_expired(store, id)
    }

    /// Whether an event is still in its store.
    fn is_stored(&self, store: StoreKey, id: EventId) -> bool {
        self.store(store).is_some_and(|store| store.log.get(id).is_some())
    }

    /// The next offered event that a reader behind has not looked at.
    fn next_unseen(&self, reader: &Reader) -> Option<EventId> {
        let Position::Behind(at) = reader.position else { return None };
        let store = self.store(reader.store)?;
        let offered = store.channel()?.offered;
        store.log.first_from(at).map(|entry| entry.event().id).filter(|&id| id <= offered)
    }
}

/// Result of a look for the next event.
pub(crate) enum Next {
    /// An event that it wants and has not sent yet; the reader stands at it.
    New(EventId),
    /// An event that came back.
    Again(EventId),
    /// An event that came back and has left the channel since, or expired: nobody is to have it, so it must hold nothing
    /// (EX-6).
    Gone(EventId),
    /// An event that came back and waits for its redelivery delay, until this monotonic time in milliseconds.
    Wait(u64),
    /// An event that it does not want, and the reader is past it; or one that costs too much for this task.
    Looked,
    /// An event whose message must be read before it can be told whether it wants it.
    Unread(EventId),
    /// An event for which its selector is too costly to evaluate; the reader stands at it.
    TooCostly(EventId),
    /// Nothing more.
    End,
}
