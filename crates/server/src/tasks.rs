//! Background tasks, as one type. tokio compiles its whole task machinery for each type of future that it spawns.

use futures_util::FutureExt;
use tokio::task::JoinHandle;

/// As [`tokio::spawn`].
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(task.boxed())
}

/// As [`tokio::task::spawn_local`].
pub(crate) fn spawn_local(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    tokio::task::spawn_local(task.boxed_local())
}

/// Returns when the other ready tasks have run and the sockets have been polled. Must run in a `LocalSet`.
///
/// `yield_now` alone ends at any wake-up of its task, such as the engine's reply to a connection. A task of its own has no other waker.
pub(crate) async fn yield_to_sockets() {
    // It fails only when the thread shuts down.
    drop(spawn_local(tokio::task::yield_now()).await);
}

/// Does work that may block for ever, such as on a hung disk. Neither the caller nor the end of the process waits for it.
pub(crate) fn detach(name: &str, work: impl FnOnce() + Send + 'static) {
    if let Err(error) =
        std::thread::Builder::new().name(format!("postroad-{name}")).stack_size(8 << 20).spawn(work)
    {
        tracing::error!(%error, name, "failed to start a thread");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::io::Write;
    use std::task::Poll;
    use tokio::task::LocalSet;

    #[tokio::test]
    async fn a_wake_up_does_not_end_the_yield_before_the_sockets_are_polled() {
        let (mut client, server) = std::os::unix::net::UnixStream::pair().unwrap();
        server.set_nonblocking(true).unwrap();
        let server = tokio::net::UnixStream::from_std(server).unwrap();
        let task = async move {
            client.write_all(b"x").unwrap();
            poll_fn(|context| {
                context.waker().wake_by_ref();
                Poll::Ready(())
            })
            .await;
            yield_to_sockets().await;
            assert!(server.readable().now_or_never().is_some());
        };
        LocalSet::new().run_until(async { spawn_local(task).await }).await.unwrap();
    }
}
