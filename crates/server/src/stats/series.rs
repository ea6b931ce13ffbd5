//! Rates of a counter, and what they were in the last two minutes.

use std::collections::VecDeque;

/// Samples that are kept: two minutes of them.
const SAMPLES: usize = 60;
/// Samples whose mean is the present rate: ten seconds.
const RECENT: usize = 5;

/// How fast a counter rises.
#[derive(Clone, Debug, Default)]
pub(crate) struct Series {
    total: Option<u64>,
    /// Samples of 0 before `rates`. So a silent client takes no memory for its samples.
    zeros: usize,
    /// Per second, oldest first.
    rates: VecDeque<f32>,
}

impl Series {
    /// Takes the counter's present value; `seconds` have passed since the one before.
    pub(crate) fn count(&mut self, total: u64, seconds: f32) {
        // A total at the first look was counted at an unknown time. A counter that fell began anew.
        let more = self.total.replace(total).map_or(0, |before| total.saturating_sub(before));
        #[allow(clippy::cast_precision_loss)] // a rate is for people
        self.push(more as f32 / seconds.max(0.1));
    }

    /// Takes a value that is no counter.
    pub(crate) fn push(&mut self, value: f32) {
        if self.len() == SAMPLES {
            match self.zeros.checked_sub(1) {
                Some(zeros) => self.zeros = zeros,
                None => drop(self.rates.pop_front()),
            }
        }
        if value == 0.0 && self.rates.iter().all(|rate| *rate == 0.0) {
            self.zeros += 1 + std::mem::take(&mut self.rates).len();
        } else {
            self.rates.push_back(value);
        }
    }

    /// Whether all samples are 0.
    pub(super) fn is_silent(&self) -> bool {
        self.rates.is_empty()
    }

    /// Adds samples of 0 to a series that is silent.
    pub(super) fn skip(&mut self, samples: usize) {
        debug_assert!(self.is_silent(), "only a series without traffic may skip samples");
        self.zeros = self.zeros.saturating_add(samples).min(SAMPLES);
    }

    fn len(&self) -> usize {
        self.zeros + self.rates.len()
    }

    /// The samples, oldest first, behind as many of 0 as make them `len`.
    fn padded(&self, len: usize) -> impl Iterator<Item = f32> {
        std::iter::repeat_n(0.0, len - self.rates.len()).chain(self.rates.iter().copied())
    }

    /// Per second, over the last ten.
    pub(crate) fn rate(&self) -> f64 {
        let recent = self.rates.iter().rev().take(RECENT);
        #[allow(clippy::cast_precision_loss)] // there are at most five
        let count = self.len().clamp(1, RECENT) as f64;
        rounded(recent.copied().map(f64::from).sum::<f64>() / count)
    }

    /// The latest sample.
    pub(super) fn latest(&self) -> f32 {
        self.rates.back().copied().unwrap_or_default()
    }

    /// The last two minutes, oldest first.
    pub(crate) fn samples(&self) -> Vec<f64> {
        self.padded(self.len()).map(|rate| rounded(f64::from(rate))).collect()
    }

    /// The sum of two.
    pub(crate) fn with(&self, other: &Self) -> Vec<f64> {
        let len = self.len().max(other.len());
        self.padded(len).zip(other.padded(len)).map(|(a, b)| rounded(f64::from(a + b))).collect()
    }
}

/// One digit behind the point is enough for a rate.
pub(crate) fn rounded(rate: f64) -> f64 {
    // The sum of no numbers is -0.0, and adding 0.0 drops that sign.
    (rate * 10.0).round() / 10.0 + 0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_the_mean_of_ten_seconds() {
        let mut series = Series::default();
        for total in [1_000, 1_000, 1_020, 1_060] {
            series.count(total, 2.0);
        }
        assert_eq!(series.samples(), [0.0, 0.0, 10.0, 20.0]);
        assert!((series.rate() - 7.5).abs() < 1e-9);
        // A client that attached anew counts from 0.
        series.count(10, 2.0);
        assert_eq!(series.samples().last(), Some(&0.0));
    }

    #[test]
    fn silence_takes_no_memory() {
        let mut series = Series::default();
        assert_eq!(series.rate().to_string(), "0");
        [0.0, 3.0, 0.0].into_iter().for_each(|value| series.push(value));
        assert_eq!(series.samples(), [0.0, 3.0, 0.0]);
        (0..SAMPLES).for_each(|_| series.push(0.0));
        assert_eq!((series.samples(), series.rates.capacity()), (vec![0.0; SAMPLES], 0));
    }

    #[test]
    fn only_two_minutes_are_kept() {
        let (mut long, mut short) = (Series::default(), Series::default());
        (0..100).for_each(|_| long.push(1.0));
        short.push(2.0);
        let sum = long.with(&short);
        assert_eq!((sum.len(), sum[0], sum[59]), (60, 1.0, 3.0));
        assert_eq!(short.with(&long), sum);
    }
}
