//! Whether a peer's host acknowledges what is sent to it, according to Linux.
//!
//! The figures are those of `TCP_INFO`. They are read through `sock_diag(7)`, as `ss` does, because that needs no `unsafe` code.
//! The layouts are in `linux/netlink.h`, `linux/inet_diag.h` and `linux/tcp.h`.

use crate::socket::PROBES;
use socket2::{Domain, Protocol, Socket, Type};
use std::io::{Error, ErrorKind, Read, Result};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLMSG_ERROR: u16 = 2;
const NLM_F_REQUEST: u16 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;
const INET_DIAG_INFO: u16 = 2;
const TCP_ESTABLISHED: u8 = 1;
const TCP_CLOSE_WAIT: u8 = 8;

/// Sizes of `nlmsghdr`, of `inet_diag_msg`, and of a request: `nlmsghdr` and `inet_diag_req_v2`.
const HEADER: usize = 16;
const MESSAGE: usize = 72;
const REQUEST: u32 = 72;
/// Offsets in `nlmsghdr`.
const NLMSG_TYPE: usize = 4;
/// Offsets in `inet_diag_msg`.
const IDIAG_STATE: usize = 1;
const IDIAG_WQUEUE: usize = 60;
/// Offsets in `tcp_info`.
const TCPI_RETRANSMITS: usize = 2;
const TCPI_PROBES: usize = 3;
const TCPI_LAST_DATA_RECV: usize = 52;
const TCPI_LAST_ACK_RECV: usize = 56;
const TCPI_BYTES_ACKED: usize = 120;

/// The two addresses that identify a TCP connection.
#[derive(Clone, Copy, Debug)]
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
        if !cfg!(target_os = "linux") {
            return Err(ErrorKind::Unsupported.into());
        }
        let protocol = Protocol::from(NETLINK_SOCK_DIAG);
        let mut kernel = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(protocol))?;
        // The kernel queues its response before `send` returns.
        kernel.set_nonblocking(true)?;
        kernel.send(&self.request())?;
        let mut response = [0; 2_048];
        let length = kernel.read(&mut response)?;
        parse(&response[..length])
    }

    fn request(self) -> Vec<u8> {
        let (family, interface) = match self.peer {
            SocketAddr::V4(_) => (AF_INET, 0),
            SocketAddr::V6(peer) => (AF_INET6, peer.scope_id()),
        };
        let mut request = Vec::new();
        request.extend(REQUEST.to_ne_bytes());
        request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        request.extend(NLM_F_REQUEST.to_ne_bytes());
        // No sequence number and no port id.
        request.extend([0; 8]);
        request.extend([family, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0]);
        // All states.
        request.extend([0xFF; 4]);
        request.extend(self.local.port().to_be_bytes());
        request.extend(self.peer.port().to_be_bytes());
        for address in [self.local.ip(), self.peer.ip()] {
            match address {
                IpAddr::V4(address) => request.extend(address.octets().into_iter().chain([0; 12])),
                IpAddr::V6(address) => request.extend(address.octets()),
            }
        }
        request.extend(interface.to_ne_bytes());
        // No cookie.
        request.extend([0xFF; 8]);
        request
    }
}

fn parse(response: &[u8]) -> Result<Option<SendState>> {
    if u16::from_ne_bytes(field(response, NLMSG_TYPE)?) == NLMSG_ERROR {
        let code = i32::from_ne_bytes(field(response, HEADER)?);
        return Err(Error::from_raw_os_error(code.saturating_neg()));
    }
    // For a closed connection the kernel describes its listener.
    let [state] = field(response, HEADER + IDIAG_STATE)?;
    let queued = u32::from_ne_bytes(field(response, HEADER + IDIAG_WQUEUE)?);
    if !matches!(state, TCP_ESTABLISHED | TCP_CLOSE_WAIT) || queued == 0 {
        return Ok(None);
    }
    // An attribute has a length and a type of two bytes each, and is aligned to four bytes.
    let mut attribute = HEADER + MESSAGE;
    while u16::from_ne_bytes(field(response, attribute + 2)?) != INET_DIAG_INFO {
        let length = usize::from(u16::from_ne_bytes(field(response, attribute)?));
        attribute += length.max(4).next_multiple_of(4);
    }
    let info = attribute + 4;
    let [retransmits] = field(response, info + TCPI_RETRANSMITS)?;
    let [probes] = field(response, info + TCPI_PROBES)?;
    let since_data = u32::from_ne_bytes(field(response, info + TCPI_LAST_DATA_RECV)?);
    let since_ack = u32::from_ne_bytes(field(response, info + TCPI_LAST_ACK_RECV)?);
    Ok(Some(SendState {
        silence: Duration::from_millis(since_data.min(since_ack).into()),
        unanswered: retransmits.max(probes),
        acknowledged: u64::from_ne_bytes(field(response, info + TCPI_BYTES_ACKED)?),
    }))
}

fn field<const N: usize>(response: &[u8], offset: usize) -> Result<[u8; N]> {
    let bytes = response.get(offset..).and_then(<[u8]>::first_chunk);
    bytes.copied().ok_or_else(|| Error::new(ErrorKind::InvalidData, "the sock_diag response is incomplete"))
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
    fn errors_and_short_responses_are_reported() {
        let mut response = vec![0; HEADER];
        response[NLMSG_TYPE..][..2].copy_from_slice(&NLMSG_ERROR.to_ne_bytes());
        assert_eq!(parse(&response).unwrap_err().kind(), ErrorKind::InvalidData);
        response.extend((-2_i32).to_ne_bytes());
        assert_eq!(parse(&response).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
