//! When what happens, and how everybody knows.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::super::failure::Failure;
use super::payload;

/// The clients that take part, and the time.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    pub(super) producers: u32,
    /// How many consumers get each message.
    pub(super) copies: u64,
    pub(super) warmup: Duration,
    pub(super) duration: Duration,
}

/// The setup steps, in order. All threads complete one before any begins the next.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stage {
    Probed = 1,
    ConsumersAttached,
    ProducersAttached,
}

/// One run.
#[derive(Debug)]
pub(super) struct Plan {
    shape: Shape,
    threads: u32,
    /// Distinguishes this run's messages from older ones.
    pub(super) run: u64,
    /// Completed stages, summed over all threads.
    stages: AtomicU32,
    subscribed: AtomicBool,
    began: OnceLock<Instant>,
    aborted: AtomicBool,
    changed: Notify,
    /// Messages sent so far, of all producers.
    sent: AtomicU64,
    received: AtomicU64,
    /// Producers that have stopped.
    done: AtomicU32,
}

/// Between connecting and the first message: time for the last thread to get going.
const RUN_UP: Duration = Duration::from_millis(50);

impl Plan {
    pub(super) fn new(shape: Shape, threads: u32) -> Self {
        Self {
            shape,
            threads,
            run: payload::new_run_id(),
            stages: AtomicU32::new(0),
            subscribed: AtomicBool::new(false),
            began: OnceLock::new(),
            aborted: AtomicBool::new(false),
            changed: Notify::new(),
            sent: AtomicU64::new(0),
            received: AtomicU64::new(0),
            done: AtomicU32::new(0),
        }
    }

    /// Somebody has failed: nobody waits any longer.
    pub(super) fn abort(&self) {
        self.aborted.store(true, Ordering::SeqCst);
        self.changed.notify_waiters();
    }

    pub(super) fn is_aborted(&self) -> bool {
        self.aborted.load(Ordering::SeqCst)
    }

    /// Waits until the run has failed.
    pub(super) async fn aborted(&self) {
        let _ = self.until(|| false).await;
    }

    pub(super) fn mark_subscribed(&self) {
        self.subscribed.store(true, Ordering::SeqCst);
    }

    /// Whether the broker may hold durable subscriptions of this run.
    pub(super) fn has_subscriptions(&self) -> bool {
        self.subscribed.load(Ordering::SeqCst)
    }

    /// Waits until all threads have completed `stage`.
    pub(super) async fn wait_for_threads(&self, stage: Stage) -> Result<(), Failure> {
        self.stages.fetch_add(1, Ordering::SeqCst);
        self.changed.notify_waiters();
        self.until(|| self.stages.load(Ordering::SeqCst) >= stage as u32 * self.threads).await
    }

    /// Waits until all threads have attached everything; then time runs.
    pub(super) async fn start(&self) -> Result<(), Failure> {
        self.wait_for_threads(Stage::ProducersAttached).await?;
        self.began.get_or_init(|| Instant::now() + RUN_UP);
        self.changed.notify_waiters();
        Ok(())
    }

    /// Waits until time runs: when it began.
    pub(super) async fn began(&self) -> Result<Instant, Failure> {
        self.until(|| self.began.get().is_some()).await?;
        Ok(self.start_time())
    }

    /// Waits until `reached`; a silent failure when another part has failed.
    async fn until(&self, reached: impl Fn() -> bool) -> Result<(), Failure> {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            if self.is_aborted() {
                return Err(Failure::silent());
            }
            if reached() {
                return Ok(());
            }
            changed.await;
        }
    }

    /// Waits until `moment`, or until the run has failed.
    pub(super) async fn sleep_until(&self, moment: Instant) {
        let _ = tokio::time::timeout_at(moment.into(), self.aborted()).await;
    }

    pub(super) fn start_time(&self) -> Instant {
        self.began.get().copied().unwrap_or_else(Instant::now)
    }

    /// Nanoseconds since the start.
    pub(super) fn now(&self) -> u64 {
        nanos(self.start_time().elapsed())
    }

    /// When measuring begins and ends, in nanoseconds since the start.
    pub(super) fn measured(&self) -> (u64, u64) {
        (nanos(self.shape.warmup), nanos(self.shape.warmup + self.shape.duration))
    }

    /// When measuring begins, as an instant, and when it ends.
    pub(super) fn measured_instants(&self) -> (Instant, Instant) {
        let from = self.start_time() + self.shape.warmup;
        (from, from + self.shape.duration)
    }

    pub(super) fn add_sent(&self, count: u64) {
        self.sent.fetch_add(count, Ordering::Relaxed);
    }

    pub(super) fn add_received(&self, count: u64) {
        self.received.fetch_add(count, Ordering::Relaxed);
    }

    pub(super) fn producer_done(&self) {
        self.done.fetch_add(1, Ordering::SeqCst);
    }

    /// Whether nothing more is sent.
    pub(super) fn is_sent(&self) -> bool {
        match self.shape.producers {
            // Messages that waited before are received until the time is over.
            0 => self.now() >= self.measured().1,
            producers => self.done.load(Ordering::SeqCst) == producers,
        }
    }

    /// Whether everything that was sent has been received.
    pub(super) fn is_complete(&self) -> bool {
        let expected = self.sent.load(Ordering::SeqCst) * self.shape.copies;
        self.is_sent() && self.received.load(Ordering::SeqCst) >= expected
    }

    /// Messages sent and received so far.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.sent.load(Ordering::Relaxed), self.received.load(Ordering::Relaxed))
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}
