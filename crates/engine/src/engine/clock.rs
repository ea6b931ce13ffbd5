//! The engine's two clocks. Absolute times follow the system clock, and durations follow the monotonic clock.
//!
//! Records hold every deadline as a time of the system clock, because no other clock outlives a restart. When that clock steps, the
//! deadlines that stand for durations move with it. For messages this happens in memory only, so replay and followers see no step.

use crate::manage::deleted;
use crate::scheduler::{Now, Task};
use crate::storage::Storage;
use postroad_model::id::StoreKey;

/// The clocks must drift apart by so many milliseconds at once to count as a step.
const STEP_MS: u64 = 1_000;

impl Storage {
    #[inline]
    pub(crate) fn set_now(&mut self, now: Now) {
        let before = self.state.now;
        self.state.now = Now { wall: now.wall, mono: before.mono.max(now.mono) };
        let expected = before.wall.saturating_add(self.state.now.mono - before.mono);
        if std::mem::replace(&mut self.work.knows_time, true) && now.wall.abs_diff(expected) >= STEP_MS {
            self.follow_step(now.wall.wrapping_sub(expected).cast_signed());
        }
    }

    #[cold]
    fn follow_step(&mut self, by: i64) {
        tracing::warn!(
            step_ms = by,
            "the system clock has stepped: absolute times follow it, and delays and times to live keep their length"
        );
        self.state.sessions.note_step(by);
        self.work.schedule(Task::Sessions);
        deleted::follow_clock(self, by);
        let stores = self.state.stores.awake();
        let timed = stores.filter(|store| !store.durations.is_empty() || store.schedule.len() > 0);
        for key in timed.map(|store| store.key).collect::<Vec<StoreKey>>() {
            let store = &mut self.state.stores[key];
            store.schedule.follow_clock(by);
            store.durations.follow_clock(by);
            // Expiry looks too early at the pages whose times have moved forward, and notes the right ones then.
            if by < 0 {
                store.lifetimes.advance(by.unsigned_abs());
            }
            self.work.schedule(Task::Due(key));
            self.work.schedule(Task::Expire(key));
        }
    }

    pub(super) fn ring_timers(&mut self) {
        while let Some(&(at, task)) =
            self.work.wall_timers.first().filter(|&&(at, _)| at <= self.state.now.wall)
        {
            self.work.wall_timers.remove(&(at, task));
            self.work.schedule(task);
        }
        self.work.ring(self.state.now.mono);
    }
}
