//! Connections that nobody knows yet: those of which no login, open frame or request has come. Opening them costs a stranger nothing, so
//! their number is limited. Where there are more, the oldest one of the address with the most gives way. So nobody is kept out by
//! somebody else's address, and a client that logs in at once always gets through.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The connections that nobody knows yet.
#[derive(Debug)]
pub(crate) struct Newcomers {
    waiting: Mutex<Waiting>,
    limit: usize,
    /// How long each may stay in any case: after a restart all clients come at once.
    grace: Duration,
    /// From so many on that does not count.
    most: usize,
}

#[derive(Debug, Default)]
struct Waiting {
    next: u64,
    /// By age.
    all: BTreeMap<u64, Entry>,
    by_address: BTreeMap<IpAddr, BTreeSet<u64>>,
    /// The operator was told that there are too many.
    told: bool,
}

#[derive(Debug)]
struct Entry {
    address: IpAddr,
    since: Instant,
    leave: oneshot::Sender<()>,
}

/// A connection that nobody knows yet. Drop this once it has shown who it is.
#[derive(Debug)]
pub(crate) struct Newcomer {
    among: Arc<Newcomers>,
    number: u64,
}

/// Tells a newcomer to give way.
#[derive(Debug)]
pub(crate) struct GiveWay(Option<oneshot::Receiver<()>>);

impl GiveWay {
    /// Ends when the connection is to be closed; never if it is known by then.
    pub(crate) async fn told(&mut self) {
        poll_fn(|context| self.poll_told(context)).await;
    }

    /// The same, to be polled.
    pub(crate) fn poll_told(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(told) = &mut self.0 else { return Poll::Pending };
        if ready!(Pin::new(told).poll(context)).is_ok() {
            return Poll::Ready(());
        }
        // The broker knows this connection, and never asks it to leave. A connection asks again for as long as it lives.
        self.0 = None;
        Poll::Pending
    }
}

impl Newcomers {
    /// At most `limit` of them, but for those that came within the last `grace`; with those at most `most`.
    pub(crate) fn new(limit: usize, grace: Duration, most: usize) -> Self {
        Self { waiting: Mutex::default(), limit, grace, most }
    }

    /// A connection from this address has just been accepted.
    pub(crate) fn enter(self: &Arc<Self>, address: IpAddr) -> (Newcomer, GiveWay) {
        let (leave, told) = oneshot::channel();
        let now = Instant::now();
        let mut waiting = self.waiting();
        let number = waiting.next;
        waiting.next += 1;
        waiting.all.insert(number, Entry { address, since: now, leave });
        waiting.by_address.entry(address).or_default().insert(number);
        self.make_way(&mut waiting, now);
        drop(waiting);
        (Newcomer { among: Arc::clone(self), number }, GiveWay(Some(told)))
    }

    /// Whether one more would close a connection within its grace period.
    pub(crate) fn is_full(&self) -> bool {
        let mut waiting = self.waiting();
        self.make_way(&mut waiting, Instant::now());
        waiting.all.len() >= self.most
    }

    /// Closes those that are too many.
    fn make_way(&self, waiting: &mut Waiting, now: Instant) {
        while waiting.all.len() > self.limit {
            let most = waiting.by_address.values().max_by_key(|numbers| numbers.len());
            let oldest = most.and_then(BTreeSet::first).copied();
            let crowded = waiting.all.len() > self.most;
            let is_due = |entry: &Entry| crowded || now.duration_since(entry.since) >= self.grace;
            let Some(number) = oldest.filter(|number| waiting.all.get(number).is_some_and(is_due)) else {
                return;
            };
            let Some(entry) = waiting.remove(number) else { return };
            if !std::mem::replace(&mut waiting.told, true) {
                let (address, limit) = (entry.address, self.limit);
                tracing::warn!(%address, limit, "too many idle unauthenticated connections: closing the oldest from this address");
            }
            // The connection may be over already.
            let _ = entry.leave.send(());
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Waiting {
    fn remove(&mut self, number: u64) -> Option<Entry> {
        let entry = self.all.remove(&number)?;
        if let Some(numbers) = self.by_address.get_mut(&entry.address) {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_address.remove(&entry.address);
            }
        }
        Some(entry)
    }
}

impl Drop for Newcomer {
    fn drop(&mut self) {
        let mut waiting = self.among.waiting();
        waiting.remove(self.number);
        waiting.told &= waiting.all.len() > self.among.limit / 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_told(way: &mut GiveWay) -> bool {
        way.0.as_mut().is_some_and(|told| told.try_recv().is_ok())
    }

    /// An open HTTP connection that had been admitted ended the HTTP thread when the broker stopped.
    #[tokio::test]
    async fn a_connection_that_is_known_can_ask_again_and_again() {
        let newcomers = Arc::new(Newcomers::new(3, Duration::ZERO, 9));
        let (newcomer, mut give_way) = newcomers.enter(IpAddr::from([127, 0, 0, 1]));
        drop(newcomer);
        for _ in 0..2 {
            let told = tokio::time::timeout(Duration::from_millis(1), give_way.told()).await;
            assert!(told.is_err(), "it may stay");
        }
    }

    #[test]
    fn the_address_with_the_most_loses_its_oldest() {
        let newcomers = Arc::new(Newcomers::new(3, Duration::ZERO, 9));
        let [crowd, other] = [[10, 0, 0, 1], [10, 0, 0, 2]].map(IpAddr::from);
        let mut alone = newcomers.enter(other);
        let mut many: Vec<_> = (0..5).map(|_| newcomers.enter(crowd)).collect();
        assert!(!is_told(&mut alone.1));
        let told: Vec<bool> = many.iter_mut().map(|(_, way)| is_told(way)).collect();
        assert_eq!(told, [true, true, true, false, false]);
        // Those that are known make room.
        drop(many.pop());
        let mut next = newcomers.enter(crowd);
        assert!(!is_told(&mut many[3].1) && !is_told(&mut next.1));
        drop((alone, many, next));
        assert!(newcomers.waiting().all.is_empty() && newcomers.waiting().by_address.is_empty());
    }

    #[test]
    fn whoever_has_just_come_may_stay() {
        let newcomers = Arc::new(Newcomers::new(1, Duration::from_secs(3_600), 9));
        let mut all: Vec<_> = (0..10).map(|_| newcomers.enter(IpAddr::from([127, 0, 0, 1]))).collect();
        let told = all.iter_mut().filter_map(|(_, way)| is_told(way).then_some(())).count();
        assert_eq!(told, 1, "only where there are far too many");
    }
}
