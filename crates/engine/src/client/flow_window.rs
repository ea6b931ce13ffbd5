//! The window of a neighbour's flow grows with its line (docs/adr/0013).
//!
//! A *round* lasts until a message comes for which the flow had no credit at its beginning, so it takes a round trip at least. While
//! the window is what holds the flow back, a larger one brings more messages in the same time. Otherwise it makes the rounds longer.
//! So the window is one and a half times what came within the time of the shortest round.
//!
//! Credit counts messages, and the receiver can't know how large the next ones are. So the sender bounds the bytes ([`UnderWay`]).

use std::collections::VecDeque;

/// Messages of the first window, and of the smallest: what a line of 100 ms holds.
pub(crate) const LEAST: u64 = 16_384;
/// Messages of the largest window: as many frames as a neighbour's session may send ahead.
const MOST: u64 = 65_536;
/// Bytes up to which a window grows, and from which on the sender waits for answers.
const MOST_BYTES: u64 = 64 << 20;

/// The messages that a flow may have under way.
#[derive(Debug)]
pub(crate) struct FlowWindow {
    size: u64,
    round: Option<Round>,
    /// Milliseconds of the shortest round.
    shortest: u64,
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
        Self { size: LEAST, round: None, shortest: u64::MAX }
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
}

impl UnderWay {
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Bytes that may still be sent. The last message may be larger.
    pub(crate) const fn room(&self) -> u64 {
        MOST_BYTES.saturating_sub(self.bytes)
    }

    /// Notes a run that ends before this delivery.
    pub(crate) fn note_sent(&mut self, end: u64, bytes: u64) {
        self.runs.push_back((end, bytes));
        self.bytes += bytes;
    }

    /// Notes the answer to a delivery. All before it have left the line, too.
    pub(crate) fn note_answered(&mut self, delivery: u64) {
        while let Some((_, bytes)) = self.runs.pop_front_if(|(end, _)| *end <= delivery.saturating_add(1)) {
            self.bytes -= bytes;
        }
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
