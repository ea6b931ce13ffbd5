//! The bytes that a link may have in flight (docs/adr/0013).
//!
//! The sender puts *marks* between its frames, and the peer echoes each as soon as it reads it. An echo yields a round-trip time and
//! a rate. As in BBR, the window follows the highest recent rate and the round trip of the empty line, so it keeps the line busy
//! and leaves the buffers of its routers nearly empty.

use std::collections::VecDeque;

/// The window of a new connection, and the smallest one.
const FIRST: u64 = 8 << 10;
const LEAST: u64 = 4 << 10;
const MOST: u64 = 64 << 20;
/// The window covers one and a half round trips, and this time in which either broker is busy otherwise.
const SLACK_MS: u64 = 60;
/// The bounds of a slice: what one flow writes before the next has its turn.
const SLICE: (u64, u64) = (1 << 10, 256 << 10);
/// The round trip is measured again after this time, or after 30 round trips. A full line is drained for that.
const REMEASURE_MS: u64 = 10_000;
/// A line is full once messages have waited for it so long, and until none has for as long.
const FULL_MS: u64 = 500;
/// The time for which a link with a bandwidth limit may catch up.
const BURST_MS: u64 = 20;

/// The bytes that have arrived, when the last of them was sent, and when its arrival was learned.
#[derive(Clone, Copy, Debug, Default)]
struct Confirmed {
    bytes: u64,
    sent_at: u64,
    at: u64,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    at: u64,
    /// The bytes sent before it.
    sent: u64,
    /// The latest confirmation when it was sent.
    since: Confirmed,
    /// Nothing was in flight before it, so its echo gives the round trip of the empty line.
    is_probe: bool,
}

/// One direction of a connection. Times are monotonic milliseconds.
#[derive(Debug)]
pub(super) struct Window {
    size: u64,
    sent: u64,
    /// The bytes that were sent before the latest mark.
    marked: u64,
    marks: VecDeque<Mark>,
    confirmed: Confirmed,
    /// The highest rate of the current period and of the one before, in bytes per second, and the start of the current one.
    rates: (u64, u64),
    period: u64,
    round_trip: Option<u64>,
    latest_round_trip: u64,
    /// When the latest probe was sent.
    probed: Option<u64>,
    /// The first and the latest time at which messages waited, without a pause of [`FULL_MS`].
    waited: Option<(u64, u64)>,
    bandwidth: Option<u64>,
    /// With a bandwidth limit: the time in microseconds until which the bytes so far have used it up.
    paid_until: u64,
}

impl Window {
    pub(super) fn new() -> Self {
        Self {
            size: FIRST,
            sent: 0,
            marked: 0,
            marks: VecDeque::new(),
            confirmed: Confirmed::default(),
            rates: (0, 0),
            period: 0,
            round_trip: None,
            latest_round_trip: 0,
            probed: None,
            waited: None,
            bandwidth: None,
            paid_until: 0,
        }
    }

    pub(super) fn limit_to(&mut self, bandwidth: Option<u64>) {
        self.bandwidth = bandwidth.map(|bytes| bytes.max(1));
    }

    pub(super) const fn bandwidth(&self) -> Option<u64> {
        self.bandwidth
    }

    pub(super) const fn size(&self) -> u64 {
        self.size
    }

    /// Bytes per second.
    pub(super) fn rate(&self) -> u64 {
        // Each paced slice crosses at the speed of the network.
        self.rates.0.max(self.rates.1).min(self.bandwidth.unwrap_or(u64::MAX))
    }

    /// The round trip of the empty line.
    pub(super) const fn round_trip(&self) -> Option<u64> {
        self.round_trip
    }

    /// The latest round trip, with the time in queues.
    pub(super) const fn latest_round_trip(&self) -> u64 {
        self.latest_round_trip
    }

    pub(super) fn slice(&self) -> u64 {
        (self.size / 8).min(self.bandwidth.map_or(u64::MAX, |bytes| bytes / 10)).clamp(SLICE.0, SLICE.1)
    }

    /// Whether a further slice may be sent.
    #[inline]
    pub(super) fn is_open(&self, now: u64) -> bool {
        let has_room = self.sent - self.confirmed.bytes < self.size && !self.needs_probe(now);
        (has_room || self.marks.is_empty()) && self.paid_until <= now * 1_000
    }

    fn needs_probe(&self, now: u64) -> bool {
        let period = REMEASURE_MS.max(30 * self.round_trip.unwrap_or(0));
        self.probed.is_none_or(|at| now >= at + period)
    }

    /// Messages wait for the line.
    pub(super) fn note_waiting(&mut self, now: u64) {
        self.waited = Some((self.waited.map_or(now, |(since, _)| since), now));
    }

    /// No message waits.
    pub(super) fn note_idle(&mut self, now: u64) {
        self.waited.take_if(|(_, latest)| now >= *latest + FULL_MS);
    }

    /// For how long messages have been waiting.
    pub(super) fn waiting_time(&self) -> Option<u64> {
        self.waited.map(|(since, latest)| latest - since)
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting_time().is_some_and(|ms| ms >= FULL_MS)
    }

    /// When the window or [`Self::is_full`] may change without an echo.
    pub(super) fn next_deadline(&self, now: u64, is_waiting: bool) -> Option<u64> {
        let (since, latest) = self.waited?;
        if !is_waiting {
            return Some(latest + FULL_MS);
        }
        let paid = Some(self.paid_until.div_ceil(1_000)).filter(|at| *at > now);
        paid.into_iter().chain((!self.is_full()).then_some(since + FULL_MS)).min()
    }

    /// Notes a mark in front of the next bytes if the round trip is due to be measured, and says so.
    pub(super) fn probe(&mut self, now: u64) -> bool {
        let is_due = self.marks.is_empty() && self.needs_probe(now);
        if is_due {
            self.probed = Some(now);
            self.confirmed = Confirmed { bytes: self.sent, sent_at: now, at: now };
            self.mark(now, true);
        }
        is_due
    }

    /// Notes bytes that are sent. Returns whether a mark is to follow them.
    pub(super) fn note_sent(&mut self, now: u64, bytes: u64) -> bool {
        if self.marks.is_empty() && now > self.confirmed.at {
            // The pause says nothing about the line.
            self.confirmed = Confirmed { bytes: self.sent, sent_at: now, at: now };
        }
        self.sent += bytes;
        if let Some(bandwidth) = self.bandwidth {
            let from = self.paid_until.max(now.saturating_sub(BURST_MS) * 1_000);
            self.paid_until = from + bytes * 1_000_000 / bandwidth;
        }
        // While the line is drained for a probe, confirmations and control messages must not prolong that.
        let is_due = self.sent - self.marked >= self.slice() && !self.needs_probe(now);
        if is_due {
            self.mark(now, false);
        }
        is_due
    }

    fn mark(&mut self, now: u64, is_probe: bool) {
        self.marked = self.sent;
        self.marks.push_back(Mark { at: now, sent: self.sent, since: self.confirmed, is_probe });
    }

    /// The number of marks without an echo.
    pub(super) fn unanswered(&self) -> usize {
        self.marks.len()
    }

    /// The oldest mark is answered. Returns false if there is none.
    pub(super) fn note_echo(&mut self, now: u64) -> bool {
        let Some(mark) = self.marks.pop_front() else { return false };
        let took = now - mark.at;
        let round_trip = self.round_trip.filter(|_| !mark.is_probe).map_or(took, |known| known.min(took));
        (self.round_trip, self.latest_round_trip) = (Some(round_trip), took);
        let arrived = mark.sent - self.confirmed.bytes;
        self.confirmed = Confirmed { bytes: mark.sent, sent_at: mark.at, at: now };
        if mark.is_probe {
            return true;
        }
        // Only a line for which messages have waited shows how little it carries.
        let was_limit = self.waited.is_some_and(|(_, latest)| latest >= mark.at);
        if was_limit && now >= self.period + FULL_MS.max(4 * took) {
            (self.rates, self.period) = ((0, self.rates.0), now);
        }
        // Echoes that were held up come close together, so the rate is at most that at which the bytes were sent.
        let time = (now - mark.since.at).max(mark.at - mark.since.sent_at);
        let rate = (mark.sent - mark.since.bytes) * 1_000 / time.max(1);
        self.rates.0 = self.rates.0.max(rate);
        let wanted = self.rate().saturating_mul(round_trip * 3 / 2 + SLACK_MS) / 1_000;
        // It doubles in a round trip at most, so a shaper's allowance for bursts can't inflate it.
        let size = wanted.min(self.size + arrived);
        self.size = if was_limit { size } else { size.max(self.size) }.clamp(LEAST, MOST);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sender with a backlog, behind a router with an unlimited buffer.
    struct Path {
        window: Window,
        now: u64,
        /// Microseconds until which the router is busy.
        busy_until: u64,
        echoes: VecDeque<u64>,
    }

    impl Path {
        fn new() -> Self {
            Self { window: Window::new(), now: 0, busy_until: 0, echoes: VecDeque::new() }
        }

        /// Runs for 20 s, and then measures 40 s: the share of `rate` in per cent, and the longest wait in the router.
        fn run(&mut self, rate: u64, round_trip: u64) -> (u64, u64) {
            let (start, mut before, mut longest) = (self.now, 0, 0);
            for now in start..start + 60_000 {
                if now == start + 20_000 {
                    (before, longest) = (self.window.confirmed.bytes, 0);
                }
                while self.echoes.pop_front_if(|at| *at <= now).is_some() {
                    assert!(self.window.note_echo(now));
                }
                while self.window.is_open(now) {
                    self.busy_until = self.busy_until.max(now * 1_000);
                    longest = longest.max(self.busy_until / 1_000 - now);
                    if self.window.probe(now) {
                        self.echoes.push_back(self.busy_until / 1_000 + round_trip);
                    }
                    let bytes = self.window.slice();
                    self.busy_until += bytes * 1_000_000 / rate;
                    if self.window.note_sent(now, bytes) {
                        self.echoes.push_back(self.busy_until / 1_000 + round_trip);
                    }
                }
                self.window.note_waiting(now);
            }
            self.now += 60_000;
            ((self.window.confirmed.bytes - before) * 100 / 40 / rate, longest)
        }
    }

    #[test]
    fn every_line_is_kept_busy_with_a_short_queue() {
        for rate in [8_000, 32_000, 250_000, 12_500_000] {
            for round_trip in [1, 80, 160, 600] {
                let (share, longest) = Path::new().run(rate, round_trip);
                assert!(share >= 92, "{rate} B/s, {round_trip} ms: {share} %");
                assert!(
                    longest <= round_trip * 3 / 2 + 80 + 5_000_000 / rate,
                    "{rate} B/s, {round_trip} ms: {longest} ms"
                );
            }
        }
    }

    #[test]
    fn the_window_follows_a_line_that_changes() {
        let mut path = Path::new();
        for (rate, round_trip) in
            [(250_000, 40), (32_000, 40), (1_000_000, 40), (1_000_000, 300), (250_000, 20)]
        {
            let (share, longest) = path.run(rate, round_trip);
            assert!(
                share >= 90 && longest <= round_trip * 3 / 2 + 200,
                "{rate} B/s, {round_trip} ms: {share} %, {longest} ms"
            );
        }
    }

    #[test]
    fn a_bandwidth_limit_is_used_and_not_exceeded() {
        let mut path = Path::new();
        path.window.limit_to(Some(50_000));
        assert!((9..=10).contains(&path.run(500_000, 80).0));
        assert_eq!(path.window.rate(), 50_000);
        assert!((2_850_000..=3_010_000).contains(&path.window.sent), "{}", path.window.sent);
    }
}
