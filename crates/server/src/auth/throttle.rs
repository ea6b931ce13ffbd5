//! Slows down those who guess passwords. Logins of one user from one address are looked at one after the other once some have failed, with a
//! pause between them that doubles. Other users and other addresses are not held up.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};

/// The pause behind the first failure.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// The longest pause.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// A login that would have to wait longer is not looked at.
const PATIENCE: Duration = Duration::from_secs(5);
/// Failures are forgotten after such a time without another one.
const MEMORY: Duration = Duration::from_secs(60);
/// The users of one address fall into so many groups: whoever tries names at random is slowed down, too.
const GROUPS: u64 = 16;
/// Addresses and groups that are remembered.
const REMEMBERED: usize = 16_384;

/// Logins that failed lately.
#[derive(Debug, Default)]
pub(crate) struct Guesses {
    failed: HashMap<(IpAddr, u64), Failed>,
    /// Its keys are drawn at random, so nobody can choose a name that falls into the group of another.
    hasher: RandomState,
}

#[derive(Debug)]
struct Failed {
    count: u32,
    last: Instant,
    /// When the next login is looked at.
    next: Instant,
    /// Logins that were not looked at, since the last that was.
    unchecked: u64,
}

impl Failed {
    fn pause(&self) -> Duration {
        let doubled = 1_u32.checked_shl(self.count.saturating_sub(1)).unwrap_or(u32::MAX);
        FIRST_PAUSE.saturating_mul(doubled).min(LONGEST_PAUSE)
    }
}

impl Guesses {
    /// Failures count for the name and for its group. Another user's login ends the group's pause, but not the name's.
    fn keys(&self, address: IpAddr, user: &str) -> [(IpAddr, u64); 2] {
        let address = match address.to_canonical() {
            // One machine has as many addresses of its network as it likes.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        };
        let name = self.hasher.hash_one(user);
        [(address, name | GROUPS), (address, name % GROUPS)]
    }

    /// A login begins: how long it has to wait, or `None` if it is not to be looked at.
    pub(crate) fn begin(&mut self, now: Instant, address: IpAddr, user: &str) -> Option<Duration> {
        let [name, group] = self.keys(address, user);
        Some(self.wait_of(now, name)?.max(self.wait_of(now, group)?))
    }

    fn wait_of(&mut self, now: Instant, key: (IpAddr, u64)) -> Option<Duration> {
        let Some(failed) = self.failed.get_mut(&key) else { return Some(Duration::ZERO) };
        if now.duration_since(failed.last) >= MEMORY {
            self.failed.remove(&key);
            return Some(Duration::ZERO);
        }
        let turn = failed.next.max(now);
        let wait = turn.duration_since(now);
        if wait > PATIENCE {
            failed.unchecked += 1;
            return None;
        }
        failed.next = turn + failed.pause();
        Some(wait)
    }

    /// A login failed. Gives how many were not looked at since the last one that failed.
    pub(crate) fn failed(&mut self, now: Instant, address: IpAddr, user: &str) -> u64 {
        self.keys(address, user).into_iter().map(|key| self.count(now, key)).sum()
    }

    fn count(&mut self, now: Instant, key: (IpAddr, u64)) -> u64 {
        if self.failed.len() >= REMEMBERED {
            self.failed.retain(|_, failed| now.duration_since(failed.last) < MEMORY);
        }
        if self.failed.len() >= REMEMBERED {
            // Guesses from thousands of addresses at once: this does not stop them anyway.
            self.failed.clear();
        }
        let new = Failed { count: 0, last: now, next: now, unchecked: 0 };
        let failed = self.failed.entry(key).or_insert(new);
        failed.count = failed.count.saturating_add(1);
        failed.last = now;
        failed.next = failed.next.max(now + failed.pause());
        std::mem::take(&mut failed.unchecked)
    }

    /// A login succeeded: whoever it was knows the password.
    pub(crate) fn succeeded(&mut self, address: IpAddr, user: &str) {
        for key in self.keys(address, user) {
            self.failed.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn many_at_once_are_no_faster_than_one_after_the_other() {
        let (mut guesses, now) = (Guesses::default(), Instant::now());
        for _ in 0..6 {
            guesses.failed(now, HERE, "jo");
        }
        let waits: Vec<_> = (0..1_000).map_while(|_| guesses.begin(now, HERE, "jo")).collect();
        assert_eq!(waits, [2, 4].map(Duration::from_secs));
        assert_eq!(guesses.begin(now, HERE, "jo"), None);
        assert_eq!(guesses.failed(now, HERE, "jo"), 2, "those that were not looked at");
        assert_eq!(guesses.begin(now + MEMORY, HERE, "jo"), Some(Duration::ZERO));
    }

    #[test]
    fn logins_of_other_users_do_not_end_the_pause() {
        let (mut guesses, now) = (Guesses::default(), Instant::now());
        guesses.failed(now, HERE, "admin");
        (0..1_000).for_each(|device| guesses.succeeded(HERE, &device.to_string()));
        assert_eq!(guesses.begin(now, HERE, "admin"), Some(FIRST_PAUSE));
    }

    #[test]
    fn an_ipv6_network_counts_as_one_address() {
        let mut guesses = Guesses::default();
        let [one, other, far] =
            ["2001:db8::1", "2001:db8::ffff:2", "2001:db8:0:1::1"].map(|a| a.parse().unwrap());
        let now = Instant::now();
        guesses.failed(now, one, "jo");
        assert_ne!(guesses.begin(now, other, "jo"), Some(Duration::ZERO));
        assert_eq!(guesses.begin(now, far, "jo"), Some(Duration::ZERO));
    }

    #[test]
    fn names_and_addresses_at_random_do_not_fill_the_memory() {
        let (mut guesses, now) = (Guesses::default(), Instant::now());
        for n in 0..100_000_u32 {
            guesses.failed(now, HERE, &n.to_string());
            guesses.failed(now, IpAddr::from(n.to_be_bytes()), "jo");
        }
        assert!(guesses.failed.len() <= REMEMBERED);
    }
}
