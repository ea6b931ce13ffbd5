//! Listeners: sockets that are bound before anything else is promised, and the loops that accept from them.

use crate::adapter::Adapter;
use crate::connection::{self, Arrival, Shared};
use crate::newcomers::Newcomers;
use crate::tls;
use postroad_config::Protocol;
use postroad_durable::ConnIds;
use postroad_engine::ConnId;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// Connections that wait to be accepted.
const BACKLOG: u32 = 1_024;
/// Connections at most that have not logged in and opened, and the part of all that they may be.
const NEWCOMERS: usize = 256;
const NEWCOMERS_PART: usize = 4;
/// How long each has for that in any case.
const GRACE: Duration = Duration::from_secs(2);
/// How long accepting rests after an error such as too many open files.
const REST: Duration = Duration::from_millis(100);

/// Numbers and counts connections over all listeners.
#[derive(Debug)]
pub(crate) struct Connections {
    table: Mutex<Table>,
    limit: usize,
    newcomers: Arc<Newcomers>,
    /// The operator was told that the limit is reached.
    told: AtomicBool,
}

#[derive(Debug, Default)]
struct Table {
    ids: ConnIds,
    open: usize,
}

impl Connections {
    /// At most `limit` connections at once.
    #[must_use]
    pub(crate) fn new(limit: usize) -> Self {
        let newcomers = Newcomers::new(NEWCOMERS.min(limit / NEWCOMERS_PART).max(1), GRACE, usize::MAX);
        Self { table: Mutex::default(), limit, newcomers: Arc::new(newcomers), told: AtomicBool::new(false) }
    }

    /// Somebody has connected from this address: a number for the connection, unless there are too many. Then the operator is
    /// told, once.
    pub(crate) async fn arrive(&self, peer: SocketAddr) -> Option<(ConnId, Arrival)> {
        let (newcomer, give_way) = self.newcomers.enter(peer.ip());
        let mut conn = self.enter();
        if conn.is_none() {
            // Those that have to give way to this one leave now.
            tokio::task::yield_now().await;
            conn = self.enter();
        }
        if conn.is_some() {
            self.told.store(false, Ordering::Relaxed);
        } else if !self.told.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                %peer,
                limit = self.limit,
                "max_connections is reached: further connections are refused"
            );
        }
        Some((conn?, Arrival { peer, newcomer, give_way, certified: None }))
    }

    /// A number for a new connection, unless there are too many.
    pub(crate) fn enter(&self) -> Option<ConnId> {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        (table.open < self.limit).then(|| {
            table.open += 1;
            table.ids.take()
        })
    }

    /// A connection is over, and the engine loop has been told.
    pub(crate) fn leave(&self, conn: ConnId) {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        table.open -= 1;
        table.ids.give_back(conn);
    }
}

/// Binds a listening socket.
///
/// # Errors
/// If the address is taken or not this machine's.
pub(crate) fn bind(address: SocketAddr) -> std::io::Result<std::net::TcpListener> {
    use socket2::{Domain, Protocol, Socket, Type};
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // A restart must not wait for old connections to time out in the system.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG.try_into().unwrap_or(i32::MAX))?;
    Ok(socket.into())
}

/// Accepts connections of clients that speak AMQP, MQTT or STOMP, with TLS or without, until the broker stops. Runs within a `LocalSet`.
pub(crate) async fn accept(
    listener: TcpListener,
    (protocol, tls): (Protocol, bool),
    connections: Arc<Connections>,
    mut shared: Shared,
) {
    let mut failing = false;
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = shared.stop.wait_for(|stop| *stop) => return,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => {
                failing = false;
                accepted
            }
            Err(error) => {
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(%error, "connections can't be accepted");
                }
                tokio::time::sleep(REST).await;
                continue;
            }
        };
        let Some((conn, arrival)) = connections.arrive(peer).await else { continue };
        // Everything that is ready goes out in one write, so waiting for more would only add latency.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%peer, %error, "TCP_NODELAY can't be set");
        }
        let (shared, connections) = (shared.clone(), Arc::clone(&connections));
        tokio::task::spawn_local(async move {
            // The time for the login runs from here, and a handshake takes part of it.
            let mut adapter = shared.adapters.accept(protocol, conn, peer, shared.clock.mono());
            shared.offer_members(&mut adapter, tls);
            if tls {
                // In a box of its own: connections without TLS take no memory for it.
                Box::pin(serve_encrypted(stream, adapter, conn, arrival, shared)).await;
            } else {
                connection::serve(stream, adapter, conn, Some(arrival), shared).await;
            }
            connections.leave(conn);
        });
    }
}

/// Serves a connection after its handshake, if there is one. Until then it is a newcomer as all others.
async fn serve_encrypted(
    stream: TcpStream,
    mut adapter: Adapter,
    conn: ConnId,
    mut arrival: Arrival,
    mut shared: Shared,
) {
    let accepted = tokio::select! {
        accepted = shared.certificates.accept(stream) => accepted,
        () = arrival.give_way.told() => return,
        _ = shared.stop.wait_for(|stop| *stop) => return,
    };
    match accepted {
        Ok(stream) => {
            arrival.certify(tls::certified(&stream), &mut adapter, &shared.logins);
            connection::serve(*stream, adapter, conn, Some(arrival), shared).await;
        }
        Err(error) => tls::report(arrival.peer, &error),
    }
}
