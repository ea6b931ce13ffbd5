//! The figures of `TCP_INFO`, read through `sock_diag(7)` as `ss` does, because that needs no `unsafe` code.

use super::SendState;
use netlink_packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use netlink_packet_sock_diag::inet::nlas::Nla;
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use netlink_packet_sock_diag::{SockDiagMessage, constants as linux};
use socket2::{Domain, Socket, Type};
use std::io::{Error, Read, Result};
use std::net::SocketAddr;
use std::time::Duration;

const NETLINK_SOCK_DIAG: i32 = 4;
/// Offsets in `tcp_info` of `linux/tcp.h`. The library's own type refuses the shorter structure of kernels before 5.4.
const TCPI_RETRANSMITS: usize = 2;
const TCPI_PROBES: usize = 3;
const TCPI_LAST_DATA_RECV: usize = 52;
const TCPI_LAST_ACK_RECV: usize = 56;
const TCPI_BYTES_ACKED: usize = 120;

pub(super) fn ask(local: SocketAddr, peer: SocketAddr) -> Result<Option<SendState>> {
    let domain = Domain::from(i32::from(linux::AF_NETLINK));
    let mut kernel = Socket::new(domain, Type::DGRAM, Some(NETLINK_SOCK_DIAG.into()))?;
    // The kernel queues its response before `send` returns.
    kernel.set_nonblocking(true)?;
    kernel.send(&request(local, peer))?;
    let mut bytes = [0; 2_048];
    let length = kernel.read(&mut bytes)?;
    let response = match NetlinkMessage::deserialize(&bytes[..length]).map_err(Error::other)?.payload {
        NetlinkPayload::InnerMessage(SockDiagMessage::InetResponse(response)) => response,
        NetlinkPayload::Error(error) => return Err(error.to_io()),
        _ => return Err(Error::other("the sock_diag response describes no socket")),
    };
    // For a closed connection the kernel describes its listener.
    let is_open = matches!(response.header.state, linux::TCP_ESTABLISHED | linux::TCP_CLOSE_WAIT);
    if !is_open || response.header.send_queue == 0 {
        return Ok(None);
    }
    let state =
        response.nlas.iter().find_map(|it| if let Nla::TcpInfo(info) = it { read(info) } else { None });
    state.map(Some).ok_or_else(|| Error::other("the sock_diag response is incomplete"))
}

fn request(local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    let (family, interface_id) = match peer {
        SocketAddr::V4(_) => (linux::AF_INET, 0),
        SocketAddr::V6(peer) => (linux::AF_INET6, peer.scope_id()),
    };
    let socket_id = SocketId {
        source_port: local.port(),
        destination_port: peer.port(),
        source_address: local.ip(),
        destination_address: peer.ip(),
        interface_id,
        // Any socket with these addresses.
        cookie: [0xFF; 8],
    };
    let (extensions, states) = (ExtensionFlags::INFO, StateFlags::all());
    let request = InetRequest { family, protocol: linux::IPPROTO_TCP, extensions, states, socket_id };
    let mut message = NetlinkMessage::from(SockDiagMessage::InetRequest(request));
    message.header.flags = NLM_F_REQUEST;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    bytes
}

fn read(info: &[u8]) -> Option<SendState> {
    let ms = |at| Some(u32::from_ne_bytes(*info.get(at..)?.first_chunk()?));
    Some(SendState {
        silence: Duration::from_millis(ms(TCPI_LAST_DATA_RECV)?.min(ms(TCPI_LAST_ACK_RECV)?).into()),
        unanswered: *info.get(TCPI_RETRANSMITS)?.max(info.get(TCPI_PROBES)?),
        acknowledged: u64::from_ne_bytes(*info.get(TCPI_BYTES_ACKED..)?.first_chunk()?),
    })
}
