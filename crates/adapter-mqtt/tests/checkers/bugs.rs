//! Bugs that are put between adapters and engine on purpose.

use postroad_adapter::Draft;
use postroad_engine::{Command, Effect, SessionEvent, SessionRequest};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    None,
    /// These packets leave before their step is on disk.
    EarlyPubRec,
    EarlyPubRel,
    EarlyPubComp,
    /// A resumed session is answered before all that it did is on disk.
    EarlyResume,
    /// A packet id is used again before its PUBCOMP is on disk.
    EarlyReuse,
    /// A packet id is used again while its PUBREL has no answer.
    Reuse,
    /// The broker forgets which PUBREL it owes.
    NoOwed,
    /// Packet ids begin anew with each connection.
    IdsFromMemory,
    /// A will is published though its client is back in time.
    HastyWill,
    /// A session does not outlive its connection.
    ForgottenSession,
    /// An empty message does not end the retained one.
    RetainedForEver,
    /// Fields that AMQP does not have are lost.
    NoNotes,
}

impl Bug {
    /// Whether an effect does not wait for its step.
    pub fn is_early(self, effect: &Effect) -> bool {
        let Effect::Session { event, .. } = effect else {
            return self == Self::EarlyPubRec && matches!(effect, Effect::Published { .. });
        };
        matches!(
            (self, &**event),
            (Self::EarlyPubRel, SessionEvent::Received { .. })
                | (Self::EarlyPubComp, SessionEvent::Released { .. })
                | (Self::EarlyResume, SessionEvent::Opened { .. })
                | (Self::EarlyReuse, SessionEvent::Completed { .. })
        )
    }

    /// Changes an effect, or makes up one that follows it.
    pub fn on_effect(self, effect: &mut Effect) -> Option<Effect> {
        match (self, effect) {
            (Self::IdsFromMemory, Effect::Deliver(delivery)) => delivery.event = delivery.tag,
            (Self::NoNotes, Effect::Deliver(delivery)) => {
                delivery.message = Draft::of(&delivery.message).into_incoming().unwrap().message;
            }
            (_, Effect::Session { conn, event }) => match (self, &mut **event) {
                (Self::NoOwed, SessionEvent::Opened { owed, .. }) => owed.clear(),
                (Self::Reuse, &mut SessionEvent::Received { id }) => {
                    return Some(Effect::Session {
                        conn: *conn,
                        event: Box::new(SessionEvent::Completed { id }),
                    });
                }
                _ => {}
            },
            _ => {}
        }
        None
    }

    pub fn on_command(self, command: &mut Command) {
        let Command::Session { ask, .. } = command else { return };
        match (self, &mut **ask) {
            (Self::HastyWill, SessionRequest::Open(open)) => {
                open.will.iter_mut().for_each(|will| will.delay = 0);
            }
            (Self::ForgottenSession, SessionRequest::Open(open)) => open.expiry = 0,
            (Self::RetainedForEver, SessionRequest::ForgetRetained { topic, .. }) => topic.push('x'),
            _ => {}
        }
    }
}
