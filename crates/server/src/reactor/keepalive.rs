//! TCP keepalive: finds the clients that are gone without a word, where their protocol has no heart-beats.

use socket2::{SockRef, TcpKeepalive};
use std::time::Duration;

/// Probes without an answer after which a connection ends.
const PROBES: u32 = 3;
/// The longest time that Linux takes for either option, in seconds.
const LONGEST: u64 = 32_767;

/// Lets the system end each connection of a listener whose peer has not answered for about `timeout_ms`.
///
/// Accepted sockets inherit the options, so this covers every protocol and every role of a cluster's member.
///
/// # Errors
/// If the system refuses an option.
pub(crate) fn watch_peers(listener: &std::net::TcpListener, timeout_ms: u64) -> std::io::Result<()> {
    let part = |parts: u64| Duration::from_secs((timeout_ms / 1_000 / parts).clamp(1, LONGEST));
    let keepalive = TcpKeepalive::new().with_time(part(2)).with_interval(part(2 * u64::from(PROBES)));
    SockRef::from(listener).set_tcp_keepalive(&keepalive.with_retries(PROBES))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn accepted_sockets_inherit_the_times() {
        for (timeout_ms, first, between) in [(60_000, 30, 10), (1, 1, 1), (u64::MAX, LONGEST, LONGEST)] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            watch_peers(&listener, timeout_ms).unwrap();
            let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (accepted, _) = listener.accept().unwrap();
            let socket = SockRef::from(&accepted);
            assert!(socket.keepalive().unwrap());
            assert_eq!(socket.tcp_keepalive_time().unwrap().as_secs(), first);
            assert_eq!(socket.tcp_keepalive_interval().unwrap().as_secs(), between);
        }
    }
}
