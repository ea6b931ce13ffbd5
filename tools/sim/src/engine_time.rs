//! The latest time that any deadline inside the engine can have reached, worked out apart from it. Absolute times follow the wall
//! clock, and durations follow the monotonic clock, so this time follows whichever is ahead.

use postroad_engine::Now;

/// That time, as the checks know it.
#[derive(Clone, Copy, Debug, Default)]
pub struct EngineTime {
    /// Milliseconds since 1970.
    pub wall: u64,
    mono: u64,
}

impl EngineTime {
    /// The broker is told the time.
    pub fn tell(&mut self, now: Now) {
        self.wall = now.wall.max(self.wall + now.mono.saturating_sub(self.mono));
        self.mono = now.mono;
    }
}
