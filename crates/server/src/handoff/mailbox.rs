//! The way of effects from the engine loop to one connection. A channel of the runtime takes 1.4 KiB, also for a device that sleeps.

use postroad_engine::Effect;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

#[derive(Debug, Default)]
struct Mailbox {
    effects: Vec<Effect>,
    reader: Option<Waker>,
    is_closed: bool,
    /// Commands of the connection wait for the engine.
    is_braked: bool,
    /// That has ended since the connection last looked.
    is_released: bool,
}

/// The end of the engine loop. Dropping it ends the connection.
#[derive(Debug)]
pub(crate) struct EffectSender(Arc<Mutex<Mailbox>>);

/// The end of the connection.
#[derive(Debug)]
pub(crate) struct Inbox(Arc<Mutex<Mailbox>>);

/// Keeps a connection from reading. It travels with the connection's commands.
#[derive(Debug)]
pub(crate) struct Brake(Arc<Mutex<Mailbox>>);

/// Both ends of an empty mailbox.
pub(crate) fn mailbox() -> (EffectSender, Inbox) {
    let shared = Arc::default();
    (EffectSender(Arc::clone(&shared)), Inbox(shared))
}

fn lock(mailbox: &Mutex<Mailbox>) -> MutexGuard<'_, Mailbox> {
    // No change leaves it half done.
    mailbox.lock().unwrap_or_else(PoisonError::into_inner)
}

impl EffectSender {
    /// Adds effects behind those that wait.
    pub(crate) fn send(&self, effects: Vec<Effect>) {
        change(&self.0, |mailbox| {
            if mailbox.effects.is_empty() {
                mailbox.effects = effects;
            } else {
                mailbox.effects.extend(effects);
            }
        });
    }
}

fn change(mailbox: &Mutex<Mailbox>, change: impl FnOnce(&mut Mailbox)) {
    let mut mailbox = lock(mailbox);
    change(&mut mailbox);
    let reader = mailbox.reader.take();
    drop(mailbox);
    if let Some(reader) = reader {
        reader.wake();
    }
}

impl Brake {
    /// Stops the reading, or lets it go on.
    pub(crate) fn set(&self, is_braked: bool) {
        change(&self.0, |mailbox| (mailbox.is_braked, mailbox.is_released) = (is_braked, !is_braked));
    }
}

impl Drop for EffectSender {
    fn drop(&mut self) {
        change(&self.0, |mailbox| mailbox.is_closed = true);
    }
}

impl Inbox {
    /// The brake of this connection.
    pub(crate) fn brake(&self) -> Brake {
        Brake(Arc::clone(&self.0))
    }

    /// Whether the connection is not to read.
    pub(crate) fn is_braked(&self) -> bool {
        lock(&self.0).is_braked
    }

    /// Whether effects wait.
    pub(crate) fn has_effects(&self) -> bool {
        !lock(&self.0).effects.is_empty()
    }

    /// All effects that wait, as soon as there are some or the brake is released; `None` when no more can come.
    pub(crate) fn poll_recv(&self, context: &Context<'_>) -> Poll<Option<Vec<Effect>>> {
        let mut mailbox = lock(&self.0);
        if std::mem::take(&mut mailbox.is_released) || !mailbox.effects.is_empty() {
            return Poll::Ready(Some(std::mem::take(&mut mailbox.effects)));
        }
        if mailbox.is_closed {
            return Poll::Ready(None);
        }
        mailbox.reader = Some(context.waker().clone());
        Poll::Pending
    }
}
