//! Finds clients whose host has become unreachable while data is sent to them, and servers that are still receiving a bridge's data.
//!
//! TCP keepalive covers only idle connections, and many STOMP clients use no heartbeats. So some time after a write, a connection
//! asks the kernel whether the data was acknowledged. An idle connection costs nothing.
//!
//! AMQP connections are exempt. They always have heartbeats, and a link's own `dead` must decide, also at a follower, which can't
//! tell a link from a client.

use postroad_dial::{Endpoints, SendState};
use std::io;
use std::pin::Pin;
use std::sync::Once;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

/// The shortest time between two checks of a connection, in milliseconds.
const SHORTEST_MS: u64 = 250;

/// When to check the host of one connection. Times are monotonic milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HostWatch {
    timeout_ms: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Off,
    /// The client has sent nothing, so its protocol is unknown.
    New,
    /// Everything was acknowledged at the last check.
    Idle,
    Due(u64),
}

impl HostWatch {
    /// Never checks.
    pub(crate) const OFF: Self = Self { timeout_ms: 0, state: State::Off };

    /// For a new connection, whose host may be unreachable for so long.
    pub(crate) fn new(timeout: Duration) -> Self {
        if cfg!(target_os = "linux") && !timeout.is_zero() {
            Self { timeout_ms: milliseconds(timeout), state: State::New }
        } else {
            Self::OFF
        }
    }

    /// The client has sent these bytes. The first one identifies AMQP, which the OpenWire port serves too.
    pub(crate) fn note_input(&mut self, bytes: &[u8]) {
        if self.state == State::New && !bytes.is_empty() {
            self.state = if super::shared_port::is_amqp(bytes) { State::Off } else { State::Idle };
        }
    }

    /// Bytes were written to the client.
    pub(crate) fn note_output(&mut self, now: impl FnOnce() -> u64) {
        if self.state == State::Idle {
            self.schedule(now(), self.timeout_ms / 2);
        }
    }

    /// The time of the next [`Self::check`].
    pub(crate) const fn due(&self) -> Option<u64> {
        if let State::Due(at) = self.state { Some(at) } else { None }
    }

    /// Asks the kernel, and schedules the next check if data is still unacknowledged.
    ///
    /// # Errors
    /// `TimedOut` if the host is unreachable.
    pub(crate) fn check(&mut self, now: u64, endpoints: Option<Endpoints>) -> io::Result<()> {
        match send_state(endpoints) {
            Some(sending) if sending.is_unreachable(Duration::from_millis(self.timeout_ms)) => {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client's host is unreachable"));
            }
            Some(sending) => {
                let left = self.timeout_ms.saturating_sub(milliseconds(sending.silence));
                self.schedule(now, left.max(self.timeout_ms / 8));
            }
            None => self.state = State::Idle,
        }
        Ok(())
    }

    fn schedule(&mut self, now: u64, delay_ms: u64) {
        self.state = State::Due(now.saturating_add(delay_ms.max(SHORTEST_MS)));
    }
}

/// `None` if the peer has acknowledged everything, or the kernel does not tell.
fn send_state(endpoints: Option<Endpoints>) -> Option<SendState> {
    static WARNING: Once = Once::new();
    endpoints?.send_state().unwrap_or_else(|error| {
        WARNING.call_once(|| {
            tracing::warn!(
                %error,
                "failed to read a connection's TCP state, so unreachable clients without heartbeats may stay connected \
                 longer than idle_timeout, and a bridge's slow upload may time out: allow the broker AF_NETLINK sockets"
            );
        });
        None
    })
}

/// The progress of a connection's output on a slow line.
#[derive(Debug, Default)]
pub(crate) struct UploadWatch {
    /// The bytes that the peer's host had acknowledged at the last progress.
    acknowledged: u64,
    /// The earliest time of the next check; `None` while nothing is on its way.
    due: Option<u64>,
}

impl UploadWatch {
    /// Bytes that count as progress. The host of a frozen server still acknowledges heartbeats, which stay below that.
    const PROGRESS: u64 = 1_024;

    /// Bytes were written, or wait in the stream.
    pub(crate) fn note_output(&mut self) {
        self.due.get_or_insert(0);
    }

    /// Whether the peer's host has taken more of an output that it has not received in full.
    pub(crate) fn has_progressed(&mut self, now: u64, endpoints: impl FnOnce() -> Option<Endpoints>) -> bool {
        if !cfg!(target_os = "linux") || self.due.is_none_or(|due| now < due) {
            return false;
        }
        let sending = send_state(endpoints());
        self.due = sending.map(|_| now.saturating_add(SHORTEST_MS));
        let further =
            sending.filter(|it| it.acknowledged >= self.acknowledged.saturating_add(Self::PROGRESS));
        further.inspect(|it| self.acknowledged = it.acknowledged).is_some()
    }
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The stream of a follower's client. All its operations fail once the client's host is unreachable. One task must poll them all.
pub(crate) struct Watched<S> {
    stream: S,
    endpoints: Option<Endpoints>,
    watch: HostWatch,
    began: Instant,
    timer: Option<Pin<Box<Sleep>>>,
    is_unreachable: bool,
}

impl<S> Watched<S> {
    pub(crate) fn new(stream: S, endpoints: Option<Endpoints>, watch: HostWatch) -> Self {
        Self { stream, endpoints, watch, began: Instant::now(), timer: None, is_unreachable: false }
    }

    /// Performs the checks that are due, and has the task woken for the next one.
    fn watch(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        while let Some(due) = self.watch.due().filter(|_| !self.is_unreachable) {
            let sleep =
                || tokio::time::sleep(Duration::from_millis(due).saturating_sub(self.began.elapsed()));
            if self.timer.get_or_insert_with(|| Box::pin(sleep())).as_mut().poll(context).is_pending() {
                break;
            }
            self.timer = None;
            self.is_unreachable =
                self.watch.check(milliseconds(self.began.elapsed()), self.endpoints).is_err();
        }
        if self.is_unreachable { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
    }

    /// The same before output. A check that is due now can't see that output, so another one must follow.
    fn watch_output(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.watch(context)?;
        self.watch.note_output(|| milliseconds(self.began.elapsed()));
        self.watch(context)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.watch(context)?;
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.watch.note_input(&buffer.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.watch_output(context)?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.watch_output(context)?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.watch(context)?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_write_schedules_one_check_unless_the_protocol_is_amqp() {
        let minute = Duration::from_secs(60);
        for (timeout, input, due) in
            [(minute, "CONNECT", Some(31_000)), (minute, "AMQP", None), (Duration::ZERO, "CONNECT", None)]
        {
            let mut watch = HostWatch::new(timeout);
            watch.note_input(b"");
            watch.note_input(input.as_bytes());
            watch.note_input(b"ACK");
            assert_eq!(watch.due(), None);
            watch.note_output(|| 1_000);
            watch.note_output(|| 2_000);
            assert_eq!(watch.due(), due, "{input}");
        }
    }
}
