//! Bytes on their way to the clients. A connection that does not read is sent a bounded number of bytes, whatever
//! credit it gave.

use crate::broker::Broker;
use crate::client::consumer::{Consumer, Source};
use crate::client::{Clients, Conn};
use crate::command::{ConnId, ConsumerKey};
use crate::work::Task;

/// Bytes of messages that may be on the way to one connection before its consumers are held: enough to keep a fast
/// reader busy while the next turn is made.
const HELD_FROM: i64 = 1024 * 1024;
/// The same while many connections do not read: more than twice what is told of at once.
const HELD_IN_CROWD: i64 = 56 * 1024;
/// Bytes on the way to all connections from which on that holds.
const CROWD: i64 = 64 * 1024 * 1024;
/// A consumer's own count is added to its connection's when it has reached this, so that small messages cost no look
/// at the connection each.
const COUNTED_FROM: u64 = 16 * 1024;

/// Milliseconds for which a neighbour's connection is given messages ahead.
const AHEAD_MS: u64 = 64;
/// The most bytes that this comes to.
const MOST_AHEAD: u64 = 8 * 1024 * 1024;

/// The bytes that a neighbour's connection has taken lately. Every transfer waits for a sync, so a fixed bound would either let
/// a fast line stand idle, or put minutes of messages before an urgent one on a slow line.
#[derive(Debug, Default)]
pub(crate) struct LineSpeed {
    /// When the period began, in monotonic milliseconds.
    since: u64,
    /// Bytes in this period, and in the one before.
    bytes: [u64; 2],
}

impl LineSpeed {
    fn note_written(&mut self, bytes: u64, now: u64) {
        match now.saturating_sub(self.since) / AHEAD_MS {
            0 => self.bytes[0] = self.bytes[0].saturating_add(bytes),
            1 => (self.since, self.bytes) = (now, [bytes, self.bytes[0]]),
            _ => (self.since, self.bytes) = (now, [bytes, 0]),
        }
    }

    /// Bytes that the line takes in [`AHEAD_MS`], as far as that is known.
    fn ahead(&self) -> i64 {
        self.bytes[0].max(self.bytes[1]).min(MOST_AHEAD).cast_signed()
    }
}

impl Conn {
    /// Bytes on the way to it from which on its consumers are held, while so many are on the way to all connections.
    fn held_from(&self, to_all: i64) -> i64 {
        if to_all >= CROWD {
            return HELD_IN_CROWD;
        }
        self.line.as_ref().map_or(HELD_FROM, |line| line.ahead().max(HELD_FROM))
    }
}

impl Consumer {
    /// Whether it is time to add its bytes to the count of its connection.
    pub(crate) const fn has_much_uncounted(&self) -> bool {
        self.uncounted >= COUNTED_FROM
    }
}

impl Clients {
    /// Adds what a consumer was sent to the count of its connection. That connection, if its consumers are to be held now.
    pub(crate) fn count_on_the_way(&mut self, key: ConsumerKey) -> Option<ConnId> {
        let consumer = self.consumers.get_mut(key)?;
        let (conn, bytes) = (consumer.conn, std::mem::take(&mut consumer.uncounted));
        let state = self.conns.get_mut(&conn)?;
        state.on_the_way = state.on_the_way.saturating_add_unsigned(bytes);
        self.on_the_way = self.on_the_way.saturating_add_unsigned(bytes);
        let is_too_much = !state.held && state.on_the_way >= state.held_from(self.on_the_way);
        state.held |= is_too_much;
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
        if let Some(conn) = self.clients.count_on_the_way(key) {
            self.hold_consumers(conn, true);
        }
    }

    /// A connection has written so many bytes of messages to its socket.
    pub(crate) fn written(&mut self, conn: ConnId, bytes: u64) {
        let Some(state) = self.clients.conns.get_mut(&conn) else { return };
        if let Some(line) = &mut state.line {
            line.note_written(bytes, self.storage.state.now.mono);
        }
        // Consumers may not have counted all of these bytes yet, so the number can fall below zero for a while.
        state.on_the_way = state.on_the_way.saturating_sub_unsigned(bytes);
        self.clients.on_the_way = self.clients.on_the_way.saturating_sub_unsigned(bytes);
        // They go on once half of it is left.
        if state.held && state.on_the_way <= state.held_from(self.clients.on_the_way) / 2 {
            state.held = false;
            self.hold_consumers(conn, false);
        }
    }

    /// Stops or wakes all consumers of a connection. It happens once for many messages, so it may look at each.
    pub(crate) fn hold_consumers(&mut self, conn: ConnId, hold: bool) {
        let Some(state) = self.clients.conns.get(&conn) else { return };
        let consumers: Vec<ConsumerKey> = state.consumers.iter().copied().collect();
        for key in consumers {
            let consumer = &mut self.clients.consumers[key];
            consumer.held = hold;
            let (store, source) = (consumer.store, consumer.source);
            self.note_window(key);
            if !hold {
                self.storage.work.schedule(match source {
                    Source::Queue => Task::Dispatch(store),
                    Source::Reader(reader) => Task::Feed(reader),
                    Source::Browser { .. } => Task::Browse(key),
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Client;

    /// The bound of a connection after it has taken so many bytes each millisecond, in each of these seconds.
    fn bound_after(make: fn(Client) -> Conn, speeds: &[u64], to_all: i64) -> i64 {
        let mut conn = make(Client { id: "b".into(), user: "b".into(), address: String::new(), sole: false });
        let each_ms = speeds.iter().flat_map(|&bytes| std::iter::repeat_n(bytes, 1_000));
        for (now, bytes) in (0..).zip(each_ms) {
            conn.line.iter_mut().for_each(|line| line.note_written(bytes, now));
        }
        conn.held_from(to_all)
    }

    #[test]
    fn only_a_fast_line_to_a_neighbour_is_given_more() {
        assert_eq!(bound_after(Conn::of_neighbour, &[50_000], 0), 64 * 50_000);
        assert_eq!(bound_after(Conn::of_neighbour, &[1_000_000], 0), MOST_AHEAD.cast_signed());
        assert_eq!(bound_after(Conn::of_neighbour, &[1_000_000, 100], 0), HELD_FROM);
        assert_eq!(bound_after(Conn::of_neighbour, &[1_000_000], CROWD), HELD_IN_CROWD);
        assert_eq!(bound_after(Conn::new, &[1_000_000], 0), HELD_FROM);
    }
}
