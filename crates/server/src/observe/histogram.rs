//! A histogram of durations that one thread writes and another one reads.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Upper bounds of the buckets, in microseconds. A last bucket has none.
const BOUNDS: [u32; 16] = [
    10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000,
    5_000_000,
];

/// Counts of durations, by their size.
#[derive(Debug, Default)]
pub(crate) struct Histogram {
    counts: [AtomicU64; BOUNDS.len() + 1],
    nanoseconds: AtomicU64,
}

impl Histogram {
    pub(crate) fn record(&self, time: Duration) {
        let nanoseconds = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.counts[BOUNDS.partition_point(|&bound| u64::from(bound) * 1_000 < nanoseconds)]
            .fetch_add(1, Relaxed);
        self.nanoseconds.fetch_add(nanoseconds, Relaxed);
    }

    /// Each bound in seconds, with the number of durations up to it. The last bucket has no bound.
    pub(crate) fn buckets(&self) -> impl Iterator<Item = (Option<f64>, u64)> {
        let mut total = 0;
        self.counts.iter().enumerate().map(move |(at, count)| {
            total += count.load(Relaxed);
            (BOUNDS.get(at).map(|&bound| f64::from(bound) / 1e6), total)
        })
    }

    pub(crate) fn sum(&self) -> Duration {
        Duration::from_nanos(self.nanoseconds.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_include_their_bound_and_all_below() {
        let histogram = Histogram::default();
        for nanoseconds in [10_000, 10_001, 9_000_000_000] {
            histogram.record(Duration::from_nanos(nanoseconds));
        }
        let buckets: Vec<_> = histogram.buckets().collect();
        assert_eq!(buckets[..2], [(Some(0.000_01), 1), (Some(0.000_025), 2)]);
        assert_eq!(buckets[15..], [(Some(5.0), 2), (None, 3)]);
        assert_eq!(histogram.sum(), Duration::from_nanos(9_000_020_001));
    }
}
