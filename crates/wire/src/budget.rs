//! Memory that the connections of a protocol share for large packets that have come in part.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Bytes that each connection may hold in any case, so that small packets always pass.
const FREE: usize = 16 * 1024;

/// The bytes that are left.
#[derive(Debug)]
pub struct Budget(AtomicUsize);

impl Budget {
    /// Room for so many bytes.
    #[must_use]
    pub fn new(bytes: usize) -> Arc<Self> {
        Arc::new(Self(AtomicUsize::new(bytes)))
    }
}

/// The part of one connection. It goes back when this is dropped.
#[derive(Debug)]
pub struct Share {
    budget: Arc<Budget>,
    held: usize,
}

impl Share {
    /// A share without bytes.
    #[must_use]
    pub fn of(budget: &Arc<Budget>) -> Self {
        Self { budget: Arc::clone(budget), held: 0 }
    }

    /// The connection holds so many bytes now; false if there is no room for them.
    pub fn resize(&mut self, bytes: usize) -> bool {
        let wanted = bytes.saturating_sub(FREE);
        let left = |left: usize| (left + self.held).checked_sub(wanted);
        let fits = wanted == self.held
            || self.budget.0.try_update(Ordering::Relaxed, Ordering::Relaxed, left).is_ok();
        if fits {
            self.held = wanted;
        }
        fits
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}
