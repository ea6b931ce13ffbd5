//! Copies bytes between a follower's client and the leader.
//!
//! The way in which the leader's connection ends tells it the cause (AK-10). If the client ends its side, by a close or a crash, the
//! follower closes in order. Any other end resets the connection, and the kernel does that even if the follower is killed.

use crate::reactor::socket::Wire;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, sink, split};

/// How long both sides have to close once nothing more can be sent to the client.
const CLOSING: Duration = Duration::from_secs(5);
/// How long a client that has closed its side has to read the rest.
const DRAINING: Duration = Duration::from_secs(60);

/// Copies until both sides have closed. Dropping the future resets the leader's connection.
pub(super) async fn pipe(client: impl AsyncRead + AsyncWrite, leader: Upgraded) -> io::Result<()> {
    let parts = leader.downcast::<TokioIo<Wire>>().map_err(|_| io::ErrorKind::Unsupported)?;
    let leader = parts.io.into_inner();
    let socket = leader.socket().ok_or(io::ErrorKind::NotConnected)?;
    socket2::SockRef::from(socket).set_linger(Some(Duration::ZERO))?;
    // A copy, so that the HTTP buffer is freed.
    let early = parts.read_buf.to_vec();
    drop(parts.read_buf);
    let (from_leader, to_leader) = split(leader);
    let mut from_leader = early.as_slice().chain(from_leader);
    let (mut from_client, to_client) = split(client);
    let mut upstream = pin!(futures_util::future::maybe_done(forward(&mut from_client, to_leader)));
    {
        let mut downstream = pin!(forward(&mut from_leader, to_client));
        tokio::select! {
            () = &mut upstream => tokio::time::timeout(DRAINING, downstream).await?,
            () = &mut downstream => {}
        }
    }
    // The leader must close first, or it would take a crashed client for a broken relay.
    let mut discarded = sink();
    let closed = async { tokio::join!(upstream, copy(&mut from_leader, &mut discarded)).1 };
    tokio::time::timeout(CLOSING, closed).await?.map(drop)
}

/// Copies one direction, and closes it in order however it ends.
async fn forward(from: &mut (impl AsyncRead + Unpin), mut to: impl AsyncWrite + Unpin) {
    let copied = copy(from, &mut to).await;
    if let Err(error) = copied.and(to.shutdown().await) {
        tracing::debug!(%error, "relayed connection lost");
    }
}
