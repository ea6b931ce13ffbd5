//! The choice of segments for one round of compaction while disk space is short.

use postroad_engine::SegmentUse;
use std::collections::BTreeSet;

/// The most bytes that a rewritten message takes besides its own.
const AROUND_MESSAGE: u64 = 32;

/// A segment with live messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    number: u64,
    size: u64,
    /// The bytes that its messages take when they are rewritten.
    cost: u64,
}

impl Candidate {
    pub(super) const fn new(number: u64, size: u64, held: &SegmentUse) -> Self {
        // One message may not fit at the end of a segment. So a segment that is packed already never seems to have space.
        let cost = held.bytes() + held.messages() * AROUND_MESSAGE + held.bytes() / held.messages();
        Self { number, size, cost }
    }
}

/// The limits of a round.
#[derive(Debug)]
pub(super) struct Round {
    /// In the order of the log.
    pub(super) candidates: Vec<Candidate>,
    /// The bytes that may be rewritten.
    pub(super) budget: u64,
    /// The bytes that a segment must give back to be worth its rewriting.
    pub(super) least_gain: u64,
}

impl Round {
    /// For a single broker: the emptiest segments, if they give back `needed` bytes together.
    pub(super) fn emptiest(mut self, needed: u64) -> BTreeSet<u64> {
        self.candidates.retain(|it| it.cost + self.least_gain <= it.size);
        self.candidates.sort_by_key(|it| it.cost * 8 / it.size);
        let chosen = within(self.budget, &self.candidates);
        let gain: u64 = chosen.iter().map(|it| it.size - it.cost).sum();
        chosen.iter().filter(|_| gain >= needed).map(|it| it.number).collect()
    }

    /// For a cluster: the beginning of the oldest run of adjacent segments that gives space back to every member.
    ///
    /// The segments of other members have other boundaries. So each end of a run costs them half a segment of `size` bytes, unless the
    /// neighbour there is not `is_used` any more. Then they gain that much, so the next round continues where this one ends.
    pub(super) fn adjacent(self, size: u64, checkpoint: u64, is_used: impl Fn(u64) -> bool) -> BTreeSet<u64> {
        let half = (size / 2).cast_signed();
        let end = |neighbour: u64| if is_used(neighbour) { -half } else { half };
        let overhead = self.least_gain.max(checkpoint).cast_signed();
        // The first segment of the best run that ends at the present one, and its gain without the last end.
        let (mut first, mut gain) = (0, i64::MIN);
        let mut best: Option<(usize, i64)> = None;
        for (at, it) in self.candidates.iter().enumerate() {
            let anew = end(it.number.wrapping_sub(1));
            if anew > gain {
                if best.is_some() {
                    break;
                }
                (first, gain) = (at, anew);
            }
            gain += it.size.cast_signed() - it.cost.cast_signed() - overhead;
            let total = gain + end(it.number + 1);
            if total > best.map_or(0, |(_, most)| most) {
                best = Some((at, total));
            }
        }
        let run = best.map_or(&[][..], |(last, _)| &self.candidates[first..=last]);
        within(self.budget, run).iter().map(|it| it.number).collect()
    }
}

/// The first of these segments that fit into the budget together.
fn within(budget: u64, segments: &[Candidate]) -> &[Candidate] {
    let mut cost = 0;
    let fitting = segments.iter().take_while(|it| {
        cost += it.cost;
        cost <= budget
    });
    &segments[..fitting.count()]
}
