//! Restores from old copies: a broker dies, and starts on a folder as it was some time ago. What it did since is gone, and the
//! other broker remembers it.

use super::Network;
use crate::check::Violation;

/// Milliseconds that a restore takes at least.
const TAKES_MS: u64 = 1_000;

/// A broker that was restored.
#[derive(Debug)]
pub(super) struct Restore {
    /// Which one.
    broker: usize,
    /// How many messages had been confirmed by then, by way.
    confirmed: Vec<usize>,
}

impl Network {
    /// Copies a broker's folder.
    pub(super) fn back_up(&mut self, at: usize) {
        let name = self.names[at];
        self.note(|| format!("the folder of {name} is copied"));
        self.copies[at] = Some((self.nodes[at].disk.copy(), self.accounts[at].clone()));
    }

    /// A broker dies, and starts on the copy of its folder, if there is one.
    pub(super) fn restore(&mut self, at: usize) -> Result<(), Violation> {
        let Some((copy, account)) = self.copies[at].clone() else {
            return Ok(());
        };
        self.kill(at);
        let name = self.names[at];
        self.note(|| format!("{name} is restored from the copy"));
        self.tally.restores += 1;
        let confirmed = self.confirmed.iter().map(Vec::len).collect();
        self.restores.push(Restore { broker: at, confirmed });
        self.nodes[at].disk = copy.copy();
        self.accounts[at] = account;
        self.now.mono += TAKES_MS;
        self.now.wall += TAKES_MS;
        self.start(at)
    }

    pub(super) fn was_restored(&self, at: usize) -> bool {
        self.restores.iter().any(|restore| restore.broker == at)
    }

    /// Messages may be missing that were confirmed before a restore, in one gap for each. What a join carries is sent again, as
    /// long as its source holds it: only a restored source loses something.
    pub(super) fn check_missing(&self, way: usize, is_join: bool) -> Result<(), Violation> {
        let (confirmed, received) = (&self.confirmed[way], &self.received[way]);
        let is_missing = |at: usize| confirmed.get(at).is_some_and(|number| !received.contains(number));
        let may_be = |at: usize| {
            let lost = |restore: &Restore| at < restore.confirmed[way] && (restore.broker == 0 || !is_join);
            self.restores.iter().any(lost)
        };
        if let Some(at) = (0..confirmed.len()).find(|&at| is_missing(at) && !may_be(at)) {
            let text = format!("message {} was confirmed and has not arrived", confirmed[at]);
            return Err(Violation::new("nothing is lost", text));
        }
        let gaps =
            (0..confirmed.len()).filter(|&at| is_missing(at) && (at == 0 || !is_missing(at - 1))).count();
        if gaps > self.restores.len() {
            let text = format!("{gaps} gaps after {} restores", self.restores.len());
            return Err(Violation::new("a restore leaves one gap", text));
        }
        Ok(())
    }
}
