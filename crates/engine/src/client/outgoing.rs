//! Bytes on their way to the clients. A connection that does not read is sent a bounded number of bytes, whatever
//! credit it gave.

use crate::broker::Broker;
use crate::client::composite::turns;
use crate::client::consumer::{Consumer, Source};
use crate::client::delivery_memory::{DeliveryMemory, LARGE};
use crate::client::{Clients, Conn};
use crate::command::{ConnId, ConsumerKey};
use crate::scheduler::Task;

/// Bytes of messages that may be on the way to one connection before its consumers are held: enough to keep a fast
/// reader busy while the next turn is made.
const HELD_FROM: i64 = 1024 * 1024;
/// The same while many connections do not read: more than twice what is told of at once.
const HELD_IN_CROWD: i64 = 56 * 1024;
/// Bytes on the way to all connections from which on that holds: a quarter of `[limits] memory`, within these bounds.
const MIN_CROWD: u64 = 8 * 1024 * 1024;
const MAX_CROWD: u64 = 64 * 1024 * 1024;
/// A consumer's own count is added to its connection's when it has reached this, so that small messages cost no look
/// at the connection each.
const COUNTED_FROM: u64 = 16 * 1024;
/// A neighbour is given as many bytes ahead as it took in so many milliseconds.
const AHEAD_MS: u64 = 64;
/// Bytes that the fastest neighbour is given ahead.
const MOST_AHEAD: u64 = 8 * 1024 * 1024;
/// Bytes that the flows of a held link share, so that a small message passes the backlog of another queue.
const PASSING: u64 = 512 * 1024;

/// The bytes that a neighbour's connection has taken lately. Every transfer waits for a sync, so a fixed bound would either let
/// a fast line stand idle, or put minutes of messages before an urgent one on a slow line.
#[derive(Debug, Default)]
pub(crate) struct Throughput {
    /// When the present period of [`AHEAD_MS`] began, in monotonic milliseconds.
    since: u64,
    present: u64,
    before: u64,
}

impl Throughput {
    fn note_written(&mut self, bytes: u64, now: u64) {
        match self.periods_until(now) {
            0 => self.present = self.present.saturating_add(bytes),
            1 => *self = Self { since: now, present: bytes, before: self.present },
            _ => *self = Self { since: now, present: bytes, before: 0 },
        }
    }

    /// Bytes that the connection takes in one period; 0 after a pause.
    fn ahead(&self, now: u64) -> i64 {
        let bytes = if self.periods_until(now) < 2 { self.present.max(self.before) } else { 0 };
        bytes.min(MOST_AHEAD).cast_signed()
    }

    const fn periods_until(&self, now: u64) -> u64 {
        now.saturating_sub(self.since) / AHEAD_MS
    }
}

impl Conn {
    /// Bytes on the way to it from which on its consumers are held, while so many are on the way to all connections.
    fn held_from(&self, to_all: i64, memory: &DeliveryMemory, now: u64) -> i64 {
        if to_all >= (memory.limit() / 2).clamp(MIN_CROWD, MAX_CROWD).cast_signed() {
            return HELD_IN_CROWD;
        }
        self.throughput.as_ref().map_or(HELD_FROM, |throughput| throughput.ahead(now).max(HELD_FROM))
    }
}

impl Consumer {
    /// The task that sends it messages.
    pub(super) const fn task(&self, key: ConsumerKey) -> Task {
        match self.source {
            Source::Queue => Task::Dispatch(self.store),
            Source::Reader(reader) => Task::Feed(reader),
            Source::Browser { .. } => Task::Browse(key),
        }
    }

    /// Whether it is time to add its bytes to the count of its connection.
    pub(crate) const fn has_much_uncounted(&self) -> bool {
        self.uncounted >= COUNTED_FROM
    }
}

impl Clients {
    /// Bytes that a flow may still give while its link is held; `None` if that is not held.
    pub(crate) fn passing_room(&self, key: ConsumerKey) -> Option<u64> {
        let consumer = &self.consumers[key];
        let conn = self.conns.get(&consumer.conn).filter(|conn| conn.held)?;
        let share = (PASSING / conn.consumers.len().max(1) as u64).max(COUNTED_FROM);
        Some(share.saturating_sub(consumer.under_way.as_ref()?.bytes()).min(conn.passing))
    }

    /// Notes bytes that a flow has given within its passing room.
    pub(crate) fn note_passed(&mut self, conn: ConnId, bytes: u64) {
        if let Some(conn) = self.conns.get_mut(&conn) {
            conn.passing = conn.passing.saturating_sub(bytes);
        }
    }

    /// Adds what a consumer was sent to the count of its connection. That connection, if its consumers are to be held now.
    pub(crate) fn count_on_the_way(&mut self, key: ConsumerKey, now: u64) -> Option<ConnId> {
        let consumer = self.consumers.get_mut(key)?;
        let (conn, bytes) = (consumer.conn, std::mem::take(&mut consumer.uncounted));
        let state = self.conns.get_mut(&conn)?;
        state.on_the_way = state.on_the_way.saturating_add_unsigned(bytes);
        self.on_the_way = self.on_the_way.saturating_add_unsigned(bytes);
        if bytes >= LARGE {
            self.delivery_memory.note_sent(key, conn, state.on_the_way);
        }
        let is_too_much =
            !state.held && state.on_the_way >= state.held_from(self.on_the_way, &self.delivery_memory, now);
        if is_too_much {
            (state.held, state.passing) = (true, PASSING);
        }
        is_too_much.then_some(conn)
    }
}

impl Broker {
    /// Notes a message that was just sent to a consumer.
    pub(crate) fn note_on_the_way(&mut self, key: ConsumerKey, bytes: usize) {
        let consumer = &mut self.clients.consumers[key];
        consumer.uncounted += bytes as u64;
        if consumer.has_much_uncounted() {
            self.count_on_the_way(key);
        }
    }

    /// Adds what a consumer was sent to the count of its connection, and holds that if it is too much.
    pub(crate) fn count_on_the_way(&mut self, key: ConsumerKey) {
        if let Some(conn) = self.clients.count_on_the_way(key, self.storage.state.now.mono) {
            self.hold_consumers(conn, true);
        }
    }

    /// A connection has written so many bytes of messages to its socket.
    pub(crate) fn written(&mut self, conn: ConnId, bytes: u64) {
        let Some(state) = self.clients.conns.get_mut(&conn) else { return };
        let now = self.storage.state.now.mono;
        if let Some(throughput) = &mut state.throughput {
            throughput.note_written(bytes, now);
        }
        self.clients.delivery_memory.note_written(conn, bytes, now);
        // Consumers may not have counted all of these bytes yet, so the number can fall below zero for a while.
        state.on_the_way = state.on_the_way.saturating_sub_unsigned(bytes);
        self.clients.on_the_way = self.clients.on_the_way.saturating_sub_unsigned(bytes);
        // Passing messages get half of the link at most. Otherwise they could keep it held, and larger ones waiting, for ever.
        state.passing = state.passing.saturating_add(bytes / 2).min(PASSING);
        // They go on once half of it is left.
        if state.held
            && state.on_the_way
                <= state.held_from(self.clients.on_the_way, &self.clients.delivery_memory, now) / 2
        {
            state.held = false;
            self.hold_consumers(conn, false);
        }
    }

    /// Stops or wakes all consumers of a connection. It happens once for many messages, so it may look at each.
    pub(crate) fn hold_consumers(&mut self, conn: ConnId, hold: bool) {
        let Some(state) = self.clients.conns.get(&conn) else { return };
        let mut consumers: Vec<ConsumerKey> = state.consumers.iter().copied().collect();
        // The first flow to go on may use up the link again, so a backlog comes last.
        consumers.sort_by_key(|key| self.clients.consumers[*key].under_way.as_ref().map(|sent| sent.bytes()));
        for key in consumers {
            let consumer = &mut self.clients.consumers[key];
            // A flow stops by itself, at the first message beyond its passing room.
            if consumer.part.is_some() || (hold && consumer.under_way.is_some()) {
                continue;
            }
            consumer.held = hold;
            let task = consumer.task(key);
            self.note_window(key);
            if !hold {
                self.storage.work.schedule(task);
            }
        }
        turns::note_held(self, conn);
    }
}
