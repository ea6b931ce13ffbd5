//! Paces the connections that a follower opens to the leader for its clients. In a reconnect storm, clients wait in line here.

use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// Concurrent handshakes. Those of two followers fit into the leader's places for unauthenticated HTTP connections.
const HANDSHAKES: usize = 16;
/// How long a client waits while no handshake ends, as in a cluster without a leader.
const STALLED: Duration = Duration::from_secs(5);

/// The line of clients that wait for a connection to the leader.
#[derive(Debug)]
pub(super) struct Pacing {
    turns: Semaphore,
    /// When the latest handshake ended.
    progress: Mutex<Instant>,
}

impl Pacing {
    pub(super) fn new() -> Self {
        Self { turns: Semaphore::new(HANDSHAKES), progress: Mutex::new(Instant::now()) }
    }

    /// Runs a handshake in its turn. `None` if the line has stalled.
    pub(super) async fn run<T>(&self, handshake: impl Future<Output = T>) -> Option<T> {
        let progress = || self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        let mut in_turn = pin!(async {
            let _turn = self.turns.acquire().await;
            handshake.await
        });
        let mut deadline = Instant::now() + STALLED;
        while Instant::now() < deadline {
            if let Ok(result) = timeout_at(deadline, &mut in_turn).await {
                *progress() = Instant::now();
                return Some(result);
            }
            deadline = *progress() + STALLED;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn clients_wait_for_as_long_as_the_line_moves() {
        let pacing = Pacing::new();
        let began = Instant::now();
        let client = |_| pacing.run(async { tokio::time::sleep(STALLED / 2).await });
        let results = futures_util::future::join_all((0..HANDSHAKES * 10).map(client)).await;
        assert!(results.iter().all(Option::is_some));
        assert_eq!(began.elapsed(), STALLED * 5);
        assert_eq!(pacing.run(std::future::pending::<()>()).await, None);
    }
}
