//! Redelivery: one rule for queues and for the readers of channels (AK-2, AK-5, AK-7, AK-8, AM-14). It decides
//! whether a returned message is delivered again or becomes a dead letter, and changes nothing.

use postroad_amqp_codec::{Encode, Map, Symbol, Value};
use postroad_model::annotations::REDELIVERY_DELAY;
use postroad_model::settings::RedeliverySettings;

/// How a delivery came back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Return {
    /// Its consumer released it, or detached without an outcome for it.
    Released,
    /// Its session or connection ended in order, or the broker ended its link. A program may have seen it.
    LinkEnded,
    /// The broker ended its connection. It is marked as maybe sent, and is no failed attempt.
    Interrupted,
    /// Its consumer says that the attempt failed.
    Failed,
    /// Its consumer has rejected it, and `retry_rejected` is set.
    Rejected,
    /// Its connection was lost. Only the oldest delivery of a link counts toward the limit: a program was most likely at work
    /// on that one.
    ConnectionLost {
        /// True if it was the oldest delivery.
        oldest: bool,
    },
}

/// The attempts to deliver a message so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tries {
    /// How many failed, as clients are told.
    pub failed: u32,
    /// How many of them count toward `max_delivery_attempts`.
    pub counted: u32,
}

/// The next state of a returned message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Deliver it again after so many milliseconds; mostly at once.
    Again {
        /// The delay.
        delay: u64,
    },
    /// Make a dead letter: it has failed as often as it may.
    DeadLetter,
}

impl Tries {
    /// The attempts and the fate of a message after this return. `chance` gives a random number for the spread of the delay
    /// that follows so many failed attempts.
    pub(crate) fn after(
        self,
        back: Return,
        settings: &RedeliverySettings,
        chance: impl FnOnce(u32) -> u32,
    ) -> (Self, Fate) {
        let counts = match back {
            Return::Released | Return::Interrupted => return (self, Fate::Again { delay: 0 }),
            // The message is flagged as redelivered, but is not counted as failed: clients may have a limit of their
            // own.
            Return::LinkEnded => {
                return (Self { failed: self.failed.max(1), ..self }, Fate::Again { delay: 0 });
            }
            Return::Failed | Return::Rejected => true,
            Return::ConnectionLost { oldest } => oldest,
        };
        let failed = self.failed.saturating_add(1);
        let after = Self { failed, counted: self.counted.saturating_add(u32::from(counts)) };
        let limit = u32::try_from(settings.max_delivery_attempts).ok();
        if !counts || (settings.retry_rejected && back != Return::Rejected) {
            return (after, Fate::Again { delay: 0 });
        }
        if limit.is_some_and(|limit| after.counted >= limit) {
            return (after, Fate::DeadLetter);
        }
        (after, Fate::Again { delay: settings.delay_ms(after.counted, chance(failed)) })
    }
}

/// Whether a message is delivered again that is rejected after `counted` failed attempts. If not, its dead letter has the consumer's reason.
pub(crate) fn retries(settings: &RedeliverySettings, counted: u32) -> bool {
    let limit = u32::try_from(settings.max_delivery_attempts).ok();
    settings.retry_rejected && limit.is_none_or(|limit| counted.saturating_add(1) < limit)
}

/// The annotation that tells clients of a redelivery after a rejection, so that they don't reject it unread (POL-10).
pub(crate) fn retry_annotation(delay: u64) -> Vec<u8> {
    // Invariant: the name is ASCII.
    let name = Value::Symbol(Symbol::new(REDELIVERY_DELAY).expect("the name is a symbol"));
    let mut bytes = Vec::new();
    Value::Map(Map(vec![(name, Value::Long(delay.cast_signed()))])).encode(&mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_counted_attempts_delay_and_make_dead_letters() {
        let settings = RedeliverySettings {
            max_delivery_attempts: 3,
            redelivery_delay: 100,
            redelivery_multiplier: 2.0,
            ..RedeliverySettings::default()
        };
        let (again, later) = (|delay| Fate::Again { delay }, Return::ConnectionLost { oldest: false });
        for (back, (failed, counted), after, fate) in [
            (Return::Released, (0, 0), (0, 0), again(0)),
            (Return::Released, (5, 2), (5, 2), again(0)),
            (Return::LinkEnded, (0, 0), (1, 0), again(0)),
            (Return::LinkEnded, (5, 2), (5, 2), again(0)),
            (Return::Failed, (0, 0), (1, 1), again(100)),
            (Return::Failed, (5, 1), (6, 2), again(200)),
            (Return::Failed, (5, 2), (6, 3), Fate::DeadLetter),
            (later, (1, 0), (2, 0), again(0)),
            (later, (9, 2), (10, 2), again(0)),
            // The limit was higher before.
            (later, (9, 9), (10, 9), again(0)),
            (Return::ConnectionLost { oldest: true }, (2, 2), (3, 3), Fate::DeadLetter),
        ] {
            let tries = Tries { failed, counted };
            let expected = (Tries { failed: after.0, counted: after.1 }, fate);
            assert_eq!(tries.after(back, &settings, |_| 0), expected, "{back:?} after {tries:?}");
        }
        let never = RedeliverySettings { max_delivery_attempts: -1, ..settings };
        let tries = Tries { failed: u32::MAX, counted: u32::MAX };
        assert_eq!(tries.after(Return::Failed, &never, |_| 0), (tries, again(1_000)));
    }
}
