//! Settings that many things have alike are kept once.

use std::collections::VecDeque;
use std::sync::Arc;

/// Values that are remembered. Things with the same settings mostly come in crowds.
const LATEST: usize = 8;

/// The latest different values.
#[derive(Debug)]
pub(crate) struct Alike<T>(VecDeque<Arc<T>>);

impl<T> Default for Alike<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T: PartialEq> Alike<T> {
    /// The value, shared with an equal one if that was here lately.
    pub(crate) fn share(&mut self, value: T) -> Arc<T> {
        if let Some(known) = self.0.iter().find(|known| ***known == value) {
            return Arc::clone(known);
        }
        let new = Arc::new(value);
        self.0.truncate(LATEST - 1);
        self.0.push_front(Arc::clone(&new));
        new
    }
}
