//! How failed deliveries come back.

use crate::fields::Fault;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How failed deliveries come back, shared by queues and named objects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RedeliverySettings {
    /// Number of failed deliveries after which a message is dead-lettered. -1: no limit. 0 is invalid.
    #[schemars(range(min = -1))]
    pub max_delivery_attempts: i32,
    /// Delay before a failed message is redelivered.
    #[schemars(extend("x-unit" = "ms"))]
    pub redelivery_delay: u64,
    /// Exponential backoff multiplier for the redelivery delay.
    #[schemars(range(min = 0))]
    pub redelivery_multiplier: f64,
    /// Maximum redelivery delay. Not set: ten times redelivery_delay.
    #[schemars(extend("x-unit" = "ms", "x-blank" = true))]
    pub max_redelivery_delay: Option<u64>,
    /// Random jitter, as a fraction of the delay. 0: none, 1: up to twice as long.
    #[schemars(range(min = 0, max = 1))]
    pub redelivery_spread: f64,
    /// Dead-letter queue. Not set: the broker's.
    #[schemars(extend("x-is" = "queue", "x-blank" = true))]
    pub dead_letter_queue: Option<String>,
    /// Whether dead letters go to a separate queue, DLQ.NAME.
    pub dead_letter_per_source: bool,
    /// Whether the delivery count is written to disk before each delivery, so that a crash counts as a failed attempt. Costs one
    /// write per delivery of a persistent message.
    pub persist_count_before_delivery: bool,
    /// Whether a rejected message is redelivered. The delays and max_delivery_attempts then apply only to rejections.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub retry_rejected: bool,
    /// Whether non-persistent messages that fail or expire are dropped instead of becoming dead letters.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schemars(extend("default" = false))]
    pub discard_non_persistent: bool,
}

impl Default for RedeliverySettings {
    fn default() -> Self {
        Self {
            max_delivery_attempts: 10,
            redelivery_delay: 0,
            redelivery_multiplier: 1.0,
            max_redelivery_delay: None,
            redelivery_spread: 0.0,
            dead_letter_queue: None,
            dead_letter_per_source: false,
            persist_count_before_delivery: false,
            retry_rejected: false,
            discard_non_persistent: false,
        }
    }
}

impl RedeliverySettings {
    pub(super) fn conflict(&self) -> Option<Fault> {
        (self.max_delivery_attempts == 0).then(|| {
            let advice = "specify the number of delivery attempts, or -1 for no limit";
            Fault::new("max_delivery_attempts", "can't be 0", advice)
        })
    }

    /// Whether a message that has failed or expired becomes a dead letter.
    #[must_use]
    pub const fn keeps_dead(&self, is_persistent: bool) -> bool {
        is_persistent || !self.discard_non_persistent
    }

    /// Milliseconds to wait before attempt number `failed + 1`, `failed` being the attempts so far (AK-7). `chance`
    /// decides where within the spread.
    #[must_use]
    pub fn delay_ms(&self, failed: u32, chance: u32) -> u64 {
        let delay = self.even_delay_ms(failed);
        let spread = self.redelivery_spread.clamp(0.0, 1.0);
        let part = f64::from(chance) / f64::from(u32::MAX) * 2.0 - 1.0;
        #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // far below 2^52 ms, never negative
        let spread = (delay as f64 * (1.0 + spread * part)) as u64;
        spread
    }

    /// The delay without its spread.
    fn even_delay_ms(&self, failed: u32) -> u64 {
        if self.redelivery_delay == 0 || failed == 0 {
            return 0;
        }
        let cap = self.max_redelivery_delay.unwrap_or_else(|| self.redelivery_delay.saturating_mul(10));
        let power = i32::try_from(failed - 1).unwrap_or(i32::MAX);
        #[allow(clippy::cast_precision_loss)] // delays are far below 2^52 ms
        let grown = self.redelivery_delay as f64 * self.redelivery_multiplier.max(0.0).powi(power);
        #[allow(clippy::cast_precision_loss, clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // clamped to `cap`, never negative
        let capped = grown.clamp(0.0, cap as f64) as u64;
        capped
    }
}
