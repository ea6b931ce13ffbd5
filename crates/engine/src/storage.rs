//! Storage: the durable state with the step that changes it, and the work that waits. Its methods know no client: who sends
//! and who consumes is decided above it.

use crate::scheduler::Work;
use crate::state::State;

/// Everything that is stored, and the step under way.
#[derive(Debug)]
pub(crate) struct Storage {
    /// The state that the journal rebuilds after a crash.
    pub(crate) state: State,
    /// The step under way, and the work that waits.
    pub(crate) work: Work,
}
