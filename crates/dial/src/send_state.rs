//! Whether a peer's host acknowledges what is sent to it, according to Linux.

#[cfg(target_os = "linux")]
mod sock_diag;

use crate::socket::PROBES;
use std::io::Result;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// The two addresses that identify a TCP connection.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code))]
pub struct Endpoints {
    local: SocketAddr,
    peer: SocketAddr,
}

/// The state of a connection with data that the peer has not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SendState {
    /// The time since the last segment from the peer.
    pub silence: Duration,
    /// Consecutive retransmissions or zero-window probes without a response.
    pub unanswered: u8,
    /// The bytes that the peer's host has acknowledged since the connection began.
    pub acknowledged: u64,
}

impl SendState {
    /// Whether the peer's host has not responded for `timeout`.
    ///
    /// Silence alone is no evidence: a live peer that does not read responds to each zero-window probe, but these can be two
    /// minutes apart.
    #[must_use]
    pub fn is_unreachable(self, timeout: Duration) -> bool {
        self.silence >= timeout && self.unanswered >= PROBES
    }
}

impl Endpoints {
    /// The addresses of a socket. `None` once the connection has been reset, which its next read or write reports.
    #[must_use]
    pub fn of(stream: &TcpStream) -> Option<Self> {
        Some(Self { local: stream.local_addr().ok()?, peer: stream.peer_addr().ok()? })
    }

    /// Asks the kernel, without blocking. `None` if all data is acknowledged, or the connection is closed.
    ///
    /// # Errors
    /// The system is not Linux, or does not let this process use `sock_diag`.
    pub fn send_state(self) -> Result<Option<SendState>> {
        cfg_select! {
            target_os = "linux" => sock_diag::ask(self.local, self.peer),
            _ => Err(std::io::ErrorKind::Unsupported.into()),
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use socket2::{SockFilter, SockRef};
    use std::time::Instant;
    use tokio::io::AsyncWriteExt;

    /// The connecting and the accepted end.
    async fn connection() -> (TcpStream, TcpStream) {
        let listener = crate::socket::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let client = crate::connect("127.0.0.1", listener.local_addr().unwrap().port()).await.unwrap();
        (client, listener.accept().await.unwrap().0)
    }

    async fn await_state(stream: &TcpStream, is_wanted: impl Fn(SendState) -> bool) -> SendState {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            match Endpoints::of(stream).unwrap().send_state().unwrap() {
                Some(state) if is_wanted(state) => return state,
                state => assert!(Instant::now() < deadline, "{state:?}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    #[tokio::test]
    async fn a_host_that_drops_all_packets_is_unreachable() {
        let (client, mut server) = connection().await;
        assert_eq!(Endpoints::of(&server).unwrap().send_state().unwrap(), None);
        // BPF: return 0.
        SockRef::from(&client).attach_filter(&[SockFilter::new(0x06, 0, 0, 0)]).unwrap();
        server.write_all(b"x").await.unwrap();
        let state = await_state(&server, |state| state.is_unreachable(Duration::from_secs(1))).await;
        assert!(!state.is_unreachable(Duration::from_secs(600)));
    }

    #[tokio::test]
    async fn a_host_with_a_zero_window_is_reachable() {
        let (_client, server) = connection().await;
        server.writable().await.unwrap();
        while server.try_write(&vec![0; 1 << 20]).is_ok() {}
        let timeout = Duration::from_secs(1);
        assert!(!await_state(&server, |state| state.silence >= timeout).await.is_unreachable(timeout));
    }

    #[test]
    fn the_error_of_the_kernel_is_reported() {
        // No socket has port 0.
        let nobody = SocketAddr::from(([127, 0, 0, 1], 0));
        let error = Endpoints { local: nobody, peer: nobody }.send_state().unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
    }
}
