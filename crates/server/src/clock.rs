//! The two times of a running broker.

use postroad_engine::Now;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Reads both clocks. Copies agree with each other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start: Duration,
}

impl Clock {
    /// A clock whose monotonic time begins now.
    #[must_use]
    pub(crate) fn new() -> Self {
        Self { start: since_boot() }
    }

    /// Wall time and monotonic time in milliseconds.
    #[must_use]
    pub(crate) fn now(&self) -> Now {
        Now { wall: wall(), mono: self.mono() }
    }

    /// Monotonic milliseconds since the clock was made.
    #[must_use]
    pub(crate) fn mono(&self) -> u64 {
        millis(self.elapsed())
    }

    /// The same, exactly.
    #[must_use]
    pub(crate) fn elapsed(&self) -> Duration {
        since_boot().saturating_sub(self.start)
    }

    /// The instant of a monotonic time, for timers.
    #[must_use]
    pub(crate) fn instant(&self, mono: u64) -> tokio::time::Instant {
        // A millisecond late rather than early: early would find nothing due and spin.
        let left = Duration::from_millis(mono.saturating_add(1)).saturating_sub(self.elapsed());
        (Instant::now() + left).into()
    }
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}

/// Milliseconds since 1970.
pub(crate) fn wall() -> u64 {
    millis(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Monotonic time that goes on while the machine is suspended, unlike [`Instant`]: the lease of a leader must end meanwhile.
fn since_boot() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = rustix::time::ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    let clock = rustix::time::ClockId::Monotonic;
    rustix::time::clock_gettime(clock).try_into().unwrap_or_default()
}

/// A time in whole milliseconds.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn the_clock_is_that_of_the_uptime() {
        let uptime = std::fs::read_to_string("/proc/uptime").unwrap();
        let uptime = Duration::from_secs_f64(uptime.split(' ').next().unwrap().parse().unwrap());
        assert!(since_boot().abs_diff(uptime) < Duration::from_secs(60));
    }

    /// A time namespace looks like a machine that was suspended for a day. Where there are none, only the test above runs.
    #[test]
    fn the_clock_counts_the_time_in_which_the_machine_was_suspended() {
        let suspended = || {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--time", "--boottime", "86400", "--fork"]);
            command
        };
        if !suspended().arg("true").output().is_ok_and(|output| output.status.success()) {
            return eprintln!("skipped: time namespaces are not available on this machine");
        }
        let test = std::env::current_exe().unwrap();
        let output = suspended().arg(test).arg("the_clock_is_that_of_the_uptime").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }
}
