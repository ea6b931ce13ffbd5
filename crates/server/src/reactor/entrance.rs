//! A listening socket that knows the address of each client: that of the connection, or the one that a load balancer names in a header of
//! the PROXY protocol, version 1 or 2.

use postroad_config::ListenerOptions;
use ppp::{v1, v2};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

/// How long a header may take. A load balancer sends it at once.
const PATIENCE: Duration = Duration::from_secs(5);
/// Connections at most whose header is awaited. The oldest one gives way.
const AWAITED: usize = 1_024;
/// Bytes of a header of version 1 at most, and of the part of version 2 that says its length.
const LONGEST_LINE: usize = 107;
const FIXED_PART: usize = 16;
/// Bytes behind that part at most.
const LONGEST_REST: usize = 4_096;
/// The least time between two lines of the log about refused addresses.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// Connections that are accepted before those get their turn.
const BATCH: u32 = 16;

/// Keeps a thread from accepting connections faster than it serves them. They would be closed as idle before they are read, and
/// would hold up a member's heartbeats.
#[derive(Debug, Default)]
pub(super) struct AcceptPace {
    accepted: u32,
}

impl AcceptPace {
    /// Call it before each accept, within a `LocalSet`.
    pub(super) async fn wait(&mut self) {
        self.accepted = (self.accepted + 1) % BATCH;
        if self.accepted == 0 {
            crate::tasks::yield_to_sockets().await;
        }
    }
}

/// The socket of a listener.
#[derive(Debug)]
pub(crate) struct Entrance {
    socket: TcpListener,
    pace: AcceptPace,
    pub(crate) options: ListenerOptions,
    reading: JoinSet<Option<(TcpStream, SocketAddr)>>,
    by_age: VecDeque<AbortHandle>,
    /// Connections that were closed for their address, and when the log last said so.
    refused: u64,
    told: Option<Instant>,
}

impl Entrance {
    pub(crate) fn new(socket: TcpListener, options: ListenerOptions) -> Self {
        Self {
            socket,
            pace: AcceptPace::default(),
            options,
            reading: JoinSet::new(),
            by_age: VecDeque::new(),
            refused: 0,
            told: None,
        }
    }

    /// The next client that may connect, and its address. Nothing is lost if the wait is given up.
    pub(crate) async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        self.pace.wait().await;
        loop {
            let (stream, peer) = self.next().await?;
            if self.options.admits(peer.ip()) {
                return Ok((stream, peer));
            }
            self.refused += 1;
            if self.told.is_none_or(|told| told.elapsed() >= TELL_EVERY) {
                self.told = Some(Instant::now());
                tracing::warn!(%peer, so_far = self.refused, "connection refused: the listener's allow_from or deny_from blocks the address");
            }
        }
    }

    async fn next(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        if !self.options.proxy_protocol {
            return self.socket.accept().await;
        }
        loop {
            tokio::select! {
                biased;
                Some(read) = self.reading.join_next() => {
                    if let Ok(Some(client)) = read {
                        return Ok(client);
                    }
                }
                accepted = self.socket.accept() => {
                    let (stream, peer) = accepted?;
                    self.by_age.retain(|task| !task.is_finished());
                    if self.by_age.len() == AWAITED && let Some(oldest) = self.by_age.pop_front() {
                        oldest.abort();
                    }
                    self.by_age.push_back(self.reading.spawn(introduce(stream, peer)));
                }
            }
        }
    }
}

async fn introduce(mut stream: TcpStream, peer: SocketAddr) -> Option<(TcpStream, SocketAddr)> {
    let read = tokio::time::timeout(PATIENCE, client_of(&mut stream)).await;
    match read.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        // A health check of the load balancer names no client.
        Ok(client) => return Some((stream, client.unwrap_or(peer))),
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::TimedOut) => {
            tracing::info!(%peer, %error, "connection is missing the PROXY protocol header that this listener requires");
        }
        Err(error) => {
            tracing::debug!(%peer, %error, "connection closed before the PROXY protocol header was received");
        }
    }
    None
}

/// Reads the header and not a byte more: what follows is the client's.
async fn client_of(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let bad = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
    let mut header = vec![0; b"PROXY".len()];
    stream.read_exact(&mut header).await?;
    if header == b"PROXY" {
        while header.last() != Some(&b'\n') && header.len() < LONGEST_LINE {
            header.push(stream.read_u8().await?);
        }
        return Ok(
            match v1::Header::try_from(&header[..]).map_err(|error| bad(error.to_string()))?.addresses {
                v1::Addresses::Tcp4(ends) => Some((ends.source_address, ends.source_port).into()),
                v1::Addresses::Tcp6(ends) => Some((ends.source_address, ends.source_port).into()),
                v1::Addresses::Unknown => None,
            },
        );
    }
    if !v2::PROTOCOL_PREFIX.starts_with(&header) {
        return Err(bad("invalid header signature".to_owned()));
    }
    let begun = header.len();
    header.resize(FIXED_PART, 0);
    stream.read_exact(&mut header[begun..]).await?;
    let rest = usize::from(u16::from_be_bytes([header[FIXED_PART - 2], header[FIXED_PART - 1]]));
    if rest > LONGEST_REST {
        return Err(bad(format!("the header exceeds {LONGEST_REST} bytes")));
    }
    header.resize(FIXED_PART + rest, 0);
    stream.read_exact(&mut header[FIXED_PART..]).await?;
    let header = v2::Header::try_from(&header[..]).map_err(|error| bad(error.to_string()))?;
    Ok(match (header.command, header.addresses) {
        (v2::Command::Proxy, v2::Addresses::IPv4(ends)) => {
            Some((ends.source_address, ends.source_port).into())
        }
        (v2::Command::Proxy, v2::Addresses::IPv6(ends)) => {
            Some((ends.source_address, ends.source_port).into())
        }
        _ => None,
    })
}
