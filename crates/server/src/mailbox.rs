//! The way of effects from the engine loop to one connection. A channel of the runtime takes 1.4 KiB, also for a device that sleeps.

use postroad_engine::Effect;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

#[derive(Debug, Default)]
struct Mailbox {
    effects: Vec<Effect>,
    reader: Option<Waker>,
    is_closed: bool,
}

/// The end of the engine loop. Dropping it ends the connection.
#[derive(Debug)]
pub(crate) struct EffectSender(Arc<Mutex<Mailbox>>);

/// The end of the connection.
#[derive(Debug)]
pub(crate) struct Inbox(Arc<Mutex<Mailbox>>);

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
        self.change(|mailbox| {
            if mailbox.effects.is_empty() {
                mailbox.effects = effects;
            } else {
                mailbox.effects.extend(effects);
            }
        });
    }

    fn change(&self, change: impl FnOnce(&mut Mailbox)) {
        let mut mailbox = lock(&self.0);
        change(&mut mailbox);
        let reader = mailbox.reader.take();
        drop(mailbox);
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}

impl Drop for EffectSender {
    fn drop(&mut self) {
        self.change(|mailbox| mailbox.is_closed = true);
    }
}

impl Inbox {
    /// All effects that wait, as soon as there are some; `None` when no more can come.
    pub(crate) fn poll_recv(&self, context: &Context<'_>) -> Poll<Option<Vec<Effect>>> {
        let mut mailbox = lock(&self.0);
        if !mailbox.effects.is_empty() {
            return Poll::Ready(Some(std::mem::take(&mut mailbox.effects)));
        }
        if mailbox.is_closed {
            return Poll::Ready(None);
        }
        mailbox.reader = Some(context.waker().clone());
        Poll::Pending
    }
}
