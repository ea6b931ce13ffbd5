//! Time for bulk writing, which the connections of a thread share.
//!
//! The runtime runs its tasks in the order in which they were woken. If a thousand subscribers each have much to write, a client with one
//! message would wait for all of them. So bulk work stands in a line of its own, and stops after a slice of time until all other tasks have run.
//! A connection that sends much stands in the same line before it is read again.

use postroad_engine::Effect;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;

/// Time of bulk work between two rounds of the other tasks.
pub(crate) const SLICE: Duration = Duration::from_millis(4);
/// The longest time that a busy connection is not read because others write.
const READERS_WAIT: Duration = Duration::from_millis(50);
/// Effects that are no bulk work.
const FEW: usize = 16;
/// The same in bytes of messages.
const FEW_BYTES: usize = 16 * 1024;
/// Bytes that are translated and written together: one packet of the loopback, and one buffer of an adapter.
const PIECE: usize = 60 * 1024;
/// Bytes that an effect takes on the wire besides its message, about.
const AROUND: usize = 96;

/// Whether it takes long to translate and write these effects.
pub(crate) fn is_bulk(effects: &[Effect]) -> bool {
    effects.len() > FEW || effects.iter().map(bytes_of).sum::<usize>() > FEW_BYTES
}

/// How many of the first effects are written together.
pub(crate) fn piece(effects: &[Effect]) -> usize {
    let mut bytes = 0;
    let is_last = |effect: &Effect| {
        bytes += AROUND + bytes_of(effect);
        bytes >= PIECE
    };
    effects.iter().position(is_last).map_or(effects.len(), |last| last + 1)
}

fn bytes_of(effect: &Effect) -> usize {
    match effect {
        Effect::Deliver(delivery) => delivery.message.len(),
        Effect::Transfer(transfer) => transfer.message.len(),
        _ => 0,
    }
}

/// The line for bulk work. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace(Arc<Line>);

#[derive(Debug, Default)]
struct Line {
    /// Held by the first in the line; the others get it in the order in which they came.
    first: Mutex<()>,
    /// Nanoseconds of the slice that are spent.
    spent: AtomicU64,
}

impl Pace {
    /// Waits until bulk work may be done. While the slice lasts and nobody waits, that is at once.
    pub(crate) async fn admit(&self) {
        let _first = self.0.first.lock().await;
        if Duration::from_nanos(self.0.spent.load(Ordering::Relaxed)) >= SLICE {
            tokio::task::yield_now().await;
            self.0.spent.store(0, Ordering::Relaxed);
        }
    }

    /// Waits for the bulk work that stands in the line now, but not for long.
    pub(crate) async fn let_writers_pass(&self) {
        // Behind a very long line the caller goes on without its turn.
        let _ = tokio::time::timeout(READERS_WAIT, self.admit()).await;
    }

    /// Notes bulk work that was done.
    pub(crate) fn spend(&self, time: Duration) {
        let nanos = u64::try_from(time.min(SLICE).as_nanos()).unwrap_or_default();
        self.0.spent.fetch_add(nanos, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::rc::Rc;
    use tokio::task::{LocalSet, spawn_local};

    #[test]
    fn a_small_task_waits_for_one_slice_and_bulk_work_keeps_its_order() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        LocalSet::new().block_on(&runtime, async {
            let (pace, done) = (Pace::default(), Rc::new(RefCell::new(Vec::new())));
            let writer = |number: usize| {
                let (pace, done) = (pace.clone(), Rc::clone(&done));
                spawn_local(async move {
                    pace.admit().await;
                    done.borrow_mut().push(number);
                    pace.spend(SLICE / 4);
                })
            };
            let writers: Vec<_> = (0..1_000).map(writer).collect();
            let seen = Rc::clone(&done);
            assert_eq!(spawn_local(async move { seen.borrow().len() }).await.unwrap(), 4);
            for writer in writers {
                writer.await.unwrap();
            }
            assert!(done.borrow().iter().copied().eq(0..1_000));
        });
    }

    #[test]
    fn a_busy_reader_comes_behind_the_writers_that_wait() {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        LocalSet::new().block_on(&runtime, async {
            let pace = Pace::default();
            let write = |pace: Pace| async move {
                pace.admit().await;
                pace.spend(SLICE);
            };
            let writers: Vec<_> = (0..10).map(|_| spawn_local(write(pace.clone()))).collect();
            tokio::task::yield_now().await;
            pace.let_writers_pass().await;
            assert!(writers.iter().all(tokio::task::JoinHandle::is_finished));

            let (_line, began) = (pace.0.first.lock().await, tokio::time::Instant::now());
            pace.let_writers_pass().await;
            assert_eq!(began.elapsed(), READERS_WAIT);
        });
    }
}
