//! The options of every TCP socket.
//!
//! Postroad writes everything that is ready at once, so Nagle's algorithm could only add latency. Every socket that [`listen`]
//! accepts or this crate connects therefore has `TCP_NODELAY`. Nothing else opens a socket that carries messages.

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use std::io::Result;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

/// Connections that wait to be accepted.
const BACKLOG: i32 = 4_096;
/// Unanswered probes or retransmissions after which a host counts as unreachable.
pub(crate) const PROBES: u8 = 3;
/// The longest keepalive time and interval that Linux accepts, in seconds.
const LONGEST: u64 = 32_767;

/// Sets the options that all sockets have.
pub(crate) fn prepare<'s>(socket: impl Into<SockRef<'s>>) -> Result<()> {
    socket.into().set_tcp_nodelay(true)
}

/// Binds a non-blocking listening socket. Accepted sockets inherit its options, whichever code accepts them.
///
/// # Errors
/// The address is in use, or does not belong to this machine.
pub fn listen(address: SocketAddr) -> Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    prepare(&socket)?;
    // A restart must not wait for old connections to leave TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Sets TCP keepalive for the connections that a listener accepts from now on. The kernel closes an idle one whose host has been
/// unreachable for about `timeout`.
///
/// The kernel sends no probes while data is unacknowledged; [`crate::SendState`] covers that case. `TCP_USER_TIMEOUT` is not
/// set, because it also closes the connection of a live peer whose receive window stays zero (see tcp(7)).
///
/// # Errors
/// The kernel refuses an option.
pub fn set_keepalive(listener: &TcpListener, timeout: Duration) -> Result<()> {
    let socket = SockRef::from(listener);
    let part = |parts: u64| Duration::from_secs((timeout.as_secs() / parts).clamp(1, LONGEST));
    let keepalive = TcpKeepalive::new().with_time(part(2)).with_interval(part(2 * u64::from(PROBES)));
    socket.set_tcp_keepalive(&keepalive.with_retries(PROBES.into()))
}

/// Turns TCP keepalive off for a connection whose protocol has heartbeats with a longer time limit.
///
/// # Errors
/// The kernel refuses the option.
pub fn end_keepalive(stream: &tokio::net::TcpStream) -> Result<()> {
    SockRef::from(stream).set_keepalive(false)
}

/// Limits the bytes that the kernel buffers unsent (`TCP_NOTSENT_LOWAT`). Does nothing outside Linux.
///
/// # Errors
/// The kernel refuses the option.
pub fn limit_unsent(stream: &tokio::net::TcpStream, bytes: u32) -> Result<()> {
    #[cfg(target_os = "linux")]
    SockRef::from(stream).set_tcp_notsent_lowat(bytes)?;
    #[cfg(not(target_os = "linux"))]
    let _ = (stream, bytes);
    Ok(())
}

/// Acknowledges received data now, instead of up to 40 ms later (`TCP_QUICKACK`). Does nothing outside Linux.
///
/// # Errors
/// The kernel refuses the option.
pub fn acknowledge(stream: &tokio::net::TcpStream) -> Result<()> {
    #[cfg(target_os = "linux")]
    SockRef::from(stream).set_tcp_quickack(true)?;
    #[cfg(not(target_os = "linux"))]
    let _ = stream;
    Ok(())
}

/// Makes closing the socket reset the connection, even if the process is killed (`SO_LINGER` of zero).
///
/// # Errors
/// The kernel refuses the option.
pub fn reset_on_close(stream: &tokio::net::TcpStream) -> Result<()> {
    SockRef::from(stream).set_linger(Some(Duration::ZERO))
}

/// Closes the sending side, so that the peer reads the end of the stream while its own bytes are still accepted.
///
/// # Errors
/// The connection has ended.
pub fn finish_sending(stream: &tokio::net::TcpStream) -> Result<()> {
    SockRef::from(stream).shutdown(std::net::Shutdown::Write)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener() -> (tokio::net::TcpListener, TcpListener, u16) {
        let listener = listen(([127, 0, 0, 1], 0).into()).unwrap();
        let port = listener.local_addr().unwrap().port();
        (tokio::net::TcpListener::from_std(listener.try_clone().unwrap()).unwrap(), listener, port)
    }

    #[tokio::test]
    async fn both_ends_of_a_connection_have_nodelay() {
        let (accepting, _, port) = listener();
        assert!(crate::connect("127.0.0.1", port).await.unwrap().nodelay().unwrap());
        assert!(crate::connect_blocking("127.0.0.1", port).unwrap().nodelay().unwrap());
        assert!(accepting.accept().await.unwrap().0.nodelay().unwrap());
    }

    #[tokio::test]
    async fn accepted_sockets_inherit_the_keepalive_times() {
        let (accepting, listener, port) = listener();
        for (timeout_ms, first, between) in [(60_000, 30, 10), (1, 1, 1), (u64::MAX, LONGEST, LONGEST)] {
            set_keepalive(&listener, Duration::from_millis(timeout_ms)).unwrap();
            let _client = crate::connect("127.0.0.1", port).await.unwrap();
            let (accepted, _) = accepting.accept().await.unwrap();
            let socket = SockRef::from(&accepted);
            assert!(socket.keepalive().unwrap());
            assert_eq!(socket.tcp_keepalive_time().unwrap().as_secs(), first);
            assert_eq!(socket.tcp_keepalive_interval().unwrap().as_secs(), between);
        }
    }
}
