//! The window of a neighbour's flow grows with its line (docs/adr/0013).
//!
//! A *round* lasts until a message comes for which the flow had no credit at its beginning, so it takes a round trip at least. While
//! the window is what holds the flow back, a larger one brings more messages in the same time. Otherwise it makes the rounds longer.
//! So the window is one and a half times what came within the time of the shortest round.
//!
//! Credit counts messages, and the receiver can't know how large the next ones are. So the sender bounds the bytes ([`UnderWay`]),
//! and its flows share what may wait for the line ([`LineShare`]).

use crate::client::delivery_memory::LARGE;
use crate::federation::Lanes;
use postroad_engine_api::LineReport;
use std::collections::VecDeque;

/// Messages of the first window, and of the smallest: what a line of 100 ms holds.
pub(crate) const LEAST: u64 = 16_384;
/// Messages of the largest window: as many frames as a neighbour's session may send ahead.
const MOST: u64 = 65_536;
/// Bytes up to which a window grows, and from which on the sender waits for answers.
const MOST_BYTES: u64 = 64 << 20;
/// The unwritten bytes of all flows of a link from which on an idle flow gives nothing. Large messages have their own limit.
const SATURATED: u64 = 32 << 20;
/// The unwritten bytes that a link may have until its adapter has reported.
const FIRST_AHEAD: u64 = 1 << 20;
/// On a line with a shorter round trip, in milliseconds, `prefetch` covers the messages in flight.
const SHORT_MS: u64 = 5;

/// The messages that a flow may have under way.
#[derive(Debug)]
pub(crate) struct FlowWindow {
    size: u64,
    round: Option<Round>,
    /// Milliseconds of the shortest round.
    shortest: u64,
    /// For a flow whose `prefetch` does not count the messages in flight.
    pub(crate) pace: Option<Pace>,
}

/// The messages of a flow that consumers take within a round trip. Twice as many may be in flight, so the rate can grow.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    /// The start of the current round trip, and the messages that were consumed before.
    since: (u64, u64),
    in_flight: u64,
}

impl Pace {
    /// So many messages have been consumed in all.
    pub(crate) fn note(&mut self, consumed: u64, round_trip: u64, now: u64) {
        let (took, messages) = (now.saturating_sub(self.since.0), consumed.saturating_sub(self.since.1));
        if round_trip < SHORT_MS {
            *self = Self { since: (now, consumed), in_flight: 0 };
        } else if took > round_trip {
            *self = Self { since: (now, consumed), in_flight: 2 * messages * round_trip / took };
        } else {
            self.in_flight = self.in_flight.max(2 * messages);
        }
    }

    pub(crate) const fn in_flight(&self) -> u64 {
        self.in_flight
    }
}

#[derive(Debug)]
struct Round {
    /// Monotonic time in milliseconds.
    began: u64,
    /// The flow's credit at that time.
    credit: u64,
    messages: u64,
    bytes: u64,
}

impl FlowWindow {
    pub(crate) const fn new() -> Self {
        Self { size: LEAST, round: None, shortest: u64::MAX, pace: None }
    }

    pub(crate) const fn size(&self) -> u64 {
        self.size
    }

    /// Notes a run of messages and their bytes. The flow could still send `credit` further ones.
    pub(crate) fn note(&mut self, (messages, bytes): (u64, u64), credit: u64, now: u64) {
        let Some(round) = &mut self.round else {
            self.round = Some(Round { began: now, credit, messages: 0, bytes: 0 });
            return;
        };
        (round.messages, round.bytes) = (round.messages + messages, round.bytes + bytes);
        if round.messages <= round.credit {
            return;
        }
        let took = now.saturating_sub(round.began).max(1);
        self.shortest = self.shortest.min(took);
        let wanted = round.messages.saturating_mul(self.shortest).saturating_mul(3) / 2 / took;
        self.size = wanted.min(MOST_BYTES * round.messages / round.bytes.max(1)).clamp(LEAST, MOST);
        self.round = None;
    }
}

/// The bytes that a flow has sent and its neighbour has not answered.
#[derive(Debug, Default)]
pub(crate) struct UnderWay {
    /// For each run of messages: the number of the delivery behind it, and its bytes.
    runs: VecDeque<(u64, u64)>,
    bytes: u64,
    /// The bytes that it has given to the adapter in all, and those of them that are known to be written.
    given: u64,
    written: u64,
    /// Its part of [`LineShare::queued`].
    queued: u64,
    /// It has no room on its line, but is not full: see `federation::flow::pacing`.
    pub(crate) is_awaited: bool,
    /// Its destinations, while they take turns.
    pub(crate) lanes: Option<Box<Lanes>>,
}

/// The bytes that the flows of a link may give ahead of its line, as its adapter has reported.
#[derive(Debug)]
pub(crate) struct LineShare {
    /// The unwritten bytes of all flows together.
    pub(crate) ahead: u64,
    pub(crate) is_full: bool,
    /// Whether the adapter has reported. That of a link to ActiveMQ never does.
    pub(crate) is_measured: bool,
    /// Milliseconds; 0 if unknown.
    pub(crate) round_trip: u64,
    /// The flows that have unwritten bytes.
    busy: u64,
    /// Those bytes, up to [`LARGE`] of each flow.
    queued: u64,
}

impl Default for LineShare {
    fn default() -> Self {
        Self { ahead: FIRST_AHEAD, is_full: true, is_measured: false, round_trip: 0, busy: 0, queued: 0 }
    }
}

impl LineShare {
    pub(crate) fn update(&mut self, report: &LineReport) {
        (self.ahead, self.is_full, self.is_measured) = (report.ahead, report.view.is_full, true);
        self.round_trip = report.view.round_trip_ms.unwrap_or(0);
    }

    pub(crate) const fn is_saturated(&self) -> bool {
        self.queued >= SATURATED
    }

    /// The bytes that a flow may give if the link may have `ahead` unwritten, and the flow itself `least`.
    pub(crate) fn room_for(&self, flow: &UnderWay, ahead: u64, least: u64) -> u64 {
        let is_idle = flow.queued == 0;
        if is_idle && self.is_saturated() {
            return 0;
        }
        let share = (ahead / (self.busy + u64::from(is_idle))).max(least).max(1);
        share.saturating_sub(flow.given - flow.written)
    }

    /// Counts the unwritten bytes of a flow anew.
    pub(crate) fn count(&mut self, flow: &mut UnderWay) {
        self.forget(flow);
        flow.queued = (flow.given - flow.written).min(LARGE);
        self.busy += u64::from(flow.queued > 0);
        self.queued += flow.queued;
    }

    pub(crate) fn forget(&mut self, flow: &UnderWay) {
        self.busy -= u64::from(flow.queued > 0);
        self.queued -= flow.queued;
    }
}

impl UnderWay {
    /// The adapter has written so many bytes in all.
    pub(crate) fn note_written(&mut self, bytes: u64) {
        self.written = self.written.max(bytes.min(self.given));
    }

    /// Bytes that may still be sent. The last message may be larger.
    pub(crate) const fn room(&self) -> u64 {
        MOST_BYTES.saturating_sub(self.bytes)
    }

    /// Notes a run that ends before this delivery.
    pub(crate) fn note_sent(&mut self, end: u64, bytes: u64) {
        self.runs.push_back((end, bytes));
        self.bytes += bytes;
        self.given += bytes;
    }

    /// Notes the answer to a delivery. All before it have left the line, too.
    pub(crate) fn note_answered(&mut self, delivery: u64) {
        while let Some((_, bytes)) = self.runs.pop_front_if(|(end, _)| *end <= delivery.saturating_add(1)) {
            self.bytes -= bytes;
        }
        self.note_written(self.given - self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The window after 20 s on a line that carries so many messages each millisecond, and the messages of the last 5 s.
    fn on_line(round_trip: usize, width: u64, bytes: u64) -> (u64, u64) {
        let (mut window, mut received, mut before) = (FlowWindow::new(), 0, 0);
        let mut grants = VecDeque::from(vec![LEAST; round_trip]);
        for now in 0..20_000 {
            let granted = *grants.back().unwrap();
            let messages = width.min(grants.pop_front().unwrap() - received);
            received += messages;
            if messages > 0 {
                window.note((messages, messages * bytes), granted - received, now);
            }
            grants.push_back(granted.max(received + window.size()));
            before = if now < 15_000 { received } else { before };
        }
        (window.size(), received - before)
    }

    #[test]
    fn a_long_line_is_filled_and_a_short_one_gets_little_more() {
        let (window, carried) = on_line(300, 120, 1_024);
        assert!((36_000..MOST).contains(&window) && carried == 5_000 * 120, "{window} {carried}");
        assert!(on_line(2, 120, 1_024).0 < LEAST * 8 / 5);
    }

    #[test]
    fn growth_ends_at_the_bytes_or_the_messages() {
        assert_eq!(on_line(300, 1_000, 100).0, MOST);
        assert_eq!(on_line(300, 1_000, 2_048).0, MOST_BYTES / 2_048);
        assert_eq!(on_line(300, 1_000, 100_000).0, LEAST);
    }
}
