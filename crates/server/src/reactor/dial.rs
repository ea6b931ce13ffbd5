//! Calls to neighbour brokers: the addresses of a link in their order, a connection, a login.

use crate::handoff::Input;
use crate::reactor::listener::keep_backlog_out;
use crate::reactor::protocols::AMQP;
use crate::reactor::socket::Wire;
use crate::reactor::tls::Tls;
use crate::reactor::websocket::WebSocket;
use crate::reactor::{Adapter, Reactor, connection, websocket};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_adapter_amqp::{Adapter as Caller, Dialled};
use postroad_adapter_openwire as openwire;
use postroad_amqp::InitiateSasl;
use postroad_config::{Password, ProxySettings};
use postroad_durable::Dial;
use postroad_engine::{Command, ConnId};
use postroad_model::definition::{Endpoint, LinkAuth, LinkSettings, Transport};
use postroad_model::mention::Mention;
use postroad_model::tls::TlsPolicy;
use postroad_model::url::mask_urls;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::mpsc;

/// How long one address may take to connect.
const CONNECT: Duration = Duration::from_secs(5);

/// Makes the calls that the engine asks for, until the broker stops.
pub(super) async fn answer_dials(reactor: Rc<Reactor>, mut dials: mpsc::UnboundedReceiver<Dial>) {
    let mut stop = reactor.stop.clone();
    loop {
        let dial = tokio::select! {
            dial = dials.recv() => dial,
            _ = stop.wait_for(|stop| *stop) => return,
        };
        let Some(dial) = dial else { return };
        let reactor = Rc::clone(&reactor);
        crate::tasks::spawn_local(async move {
            if let Err(reason) = call(&dial, &reactor).await {
                let command = Command::CallFailed { call: dial.call, reason };
                reactor.engine.send(Input::Command(Box::new(command)));
            }
        });
    }
}

/// Tries each address until a neighbour answers, and serves the connection to its end.
async fn call(dial: &Dial, reactor: &Rc<Reactor>) -> Result<(), String> {
    let (files, link) = (Arc::clone(&reactor.link_files), LinkSettings::clone(&dial.settings));
    let link =
        tokio::task::spawn_blocking(move || files.localise(link)).await.map_err(|error| error.to_string())?;
    let logins = logins(link.auth.as_ref()).await?;
    let (policy, mut reasons) = (link.tls_policy(), Vec::new());
    for (login, address) in
        logins.iter().flat_map(|login| dial.settings.address.iter().map(move |it| (login, it)))
    {
        let mut stop = reactor.stop.clone();
        let access = Access {
            ca: &link.ca,
            auth: link.auth.as_ref(),
            subprotocol: "amqp",
            policy: Some(&policy),
            ..Access::default()
        };
        let endpoint = Endpoint::parse(address).map_err(|refusal| refusal.message)?;
        let mut ended = None;
        // The broker at an address of ActiveMQ may have been replaced. Its port serves AMQP then.
        for is_foreign in [true, false].into_iter().skip(usize::from(!endpoint.is_openwire)) {
            let connected = tokio::select! {
                connected = connect(endpoint.clone(), access, reactor) => connected,
                _ = stop.wait_for(|stop| *stop) => return Err("the broker is stopping".into()),
            };
            let adapter = if is_foreign { caller_of_activemq } else { caller };
            ended = match connected {
                Ok((peer, connected)) => {
                    connected.serve(|conn| adapter(conn, peer, dial, login.clone(), reactor), reactor).await
                }
                Err(reason) => Some(reason),
            };
            if ended.as_deref() != Some(openwire::IS_POSTROAD) {
                break;
            }
        }
        match ended {
            Some(reason) => reasons.push(format!("{}: {reason}", mask_urls(address))),
            None => return Ok(()),
        }
    }
    Err(reasons.join("; "))
}

/// The adapter for a connection to a neighbour.
fn caller(
    conn: ConnId,
    Peer { host, address }: Peer,
    dial: &Dial,
    login: InitiateSasl,
    reactor: &Reactor,
) -> Adapter {
    let Dial { call, settings, hello } = dial.clone();
    let dialled = Dialled { call, hello, settings, host, login };
    let config = Arc::clone(&reactor.adapters.links);
    Box::new(Caller::call(conn, config, dialled, address, reactor.clock.mono()))
}

/// The same where the neighbour may be ActiveMQ.
fn caller_of_activemq(
    conn: ConnId,
    peer: Peer,
    dial: &Dial,
    login: InitiateSasl,
    reactor: &Reactor,
) -> Adapter {
    let Dial { call, settings, hello } = dial.clone();
    let login =
        if let InitiateSasl::Plain { user, password, .. } = login { Some((user, password)) } else { None };
    let (config, dialled) =
        (Arc::clone(&reactor.adapters.foreign_links), openwire::Dialled { call, hello, settings, login });
    Box::new(openwire::Adapter::call(conn, config, dialled, peer.address, reactor.clock.mono()))
}

/// A connection that this broker has made.
pub(super) enum Connected {
    Tcp(TcpStream),
    Tls(Box<Tls>),
    WebSocket(Box<WebSocket>),
}

impl Connected {
    /// Serves it until it ends. The reason is the adapter's, or that there was no room for a connection.
    pub(super) async fn serve(
        self,
        adapter: impl FnOnce(ConnId) -> Adapter,
        reactor: &Rc<Reactor>,
    ) -> Option<String> {
        let Some(seat) = reactor.connections.enter() else {
            return Some("this broker has reached its max_connections limit".into());
        };
        let (adapter, reactor) = (adapter(seat.conn), Rc::clone(reactor));
        match self {
            Self::Tcp(stream) => connection::serve(stream, adapter, seat.conn, None, reactor).await,
            Self::Tls(stream) => connection::serve(*stream, adapter, seat.conn, None, reactor).await,
            Self::WebSocket(stream) => connection::serve(*stream, adapter, seat.conn, None, reactor).await,
        }
    }
}

/// The other end of it.
pub(super) struct Peer {
    /// The host, as the address names it.
    pub(super) host: String,
    /// The network address.
    pub(super) address: String,
}

/// The settings for the layers below the protocol.
#[derive(Clone, Copy, Default)]
pub(super) struct Access<'a> {
    /// The file with the authorities that count; blank for those of the broker.
    pub(super) ca: &'a str,
    /// It may name a client certificate.
    pub(super) auth: Option<&'a LinkAuth>,
    /// The subprotocol of WebSocket.
    pub(super) subprotocol: &'static str,
    /// With a blank `ca`, the system's CAs count besides the broker's.
    pub(super) trusts_system: bool,
    /// The ALPN protocol name to offer.
    pub(super) alpn: Option<&'a str>,
    /// The restrictions that replace those of `[tls]`.
    pub(super) policy: Option<&'a TlsPolicy>,
}

/// Connects to an address of a link or a bridge.
pub(super) async fn connect(
    endpoint: Endpoint,
    access: Access<'_>,
    reactor: &Reactor,
) -> Result<(Peer, Connected), String> {
    if reactor.is_isolated {
        return Err("this broker was started with --isolated".into());
    }
    let connecting = async {
        let authority = endpoint.authority();
        let Endpoint { transport, tls, host, port, path, .. } = endpoint;
        let proxy =
            reactor.proxy.as_ref().filter(|proxy| transport == Transport::WebSocket && proxy.serves(&host));
        let stream = match proxy {
            Some(proxy) => through(proxy, &authority)
                .await
                .map_err(|error| format!("the proxy connection failed: {error}"))?,
            None => postroad_dial::connect(&host, port).await.map_err(|error| error.to_string())?,
        };
        keep_backlog_out(&stream, AMQP.unsent);
        let peer = stream.peer_addr().ok().filter(|_| proxy.is_none());
        let address = peer.map_or_else(|| authority.clone(), |peer| peer.to_string());
        let wire = if tls {
            Wire::Tls(reactor.certificates.connect_as(stream, &host, access).await?)
        } else {
            Wire::Plain(stream)
        };
        let connected = match (transport, wire) {
            (Transport::Tcp, Wire::Plain(stream)) => Connected::Tcp(stream),
            (Transport::Tcp, Wire::Tls(stream)) => Connected::Tls(stream),
            (Transport::WebSocket, wire) => {
                // The URL only names the target in the request; the connection exists already.
                let url = format!("ws://{authority}{path}");
                Connected::WebSocket(Box::new(websocket::connect(wire, &url, access.subprotocol).await?))
            }
        };
        Ok((Peer { host, address }, connected))
    };
    let connected = tokio::time::timeout(CONNECT, connecting).await;
    connected.unwrap_or_else(|_| Err(format!("connection timed out after {} s", CONNECT.as_secs())))
}

/// A connection to `HOST:PORT` through the proxy.
async fn through(proxy: &ProxySettings, authority: &str) -> std::io::Result<TcpStream> {
    let mut login = None;
    if let (Some(user), Some(password)) = (&proxy.user, proxy.password.clone()) {
        let password = tokio::task::spawn_blocking(move || password.read()).await??;
        login = Some(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))));
    }
    let mut stream = postroad_dial::connect(&proxy.host, proxy.port).await?;
    postroad_dial::tunnel(&mut stream, authority, login.as_deref()).await?;
    Ok(stream)
}

/// The credentials to try in turn. Another product may take the line end of a variable as part of the password.
pub(super) async fn logins(auth: Option<&LinkAuth>) -> Result<Vec<InitiateSasl>, String> {
    let mut logins = vec![login(auth).await?];
    if let Some(LinkAuth { user, password_env: Some(variable), .. }) = auth
        && let Ok(password) = std::env::var(variable)
        && password.ends_with(['\r', '\n'])
    {
        logins.push(InitiateSasl::Plain { authzid: String::new(), user: user.clone(), password });
    }
    Ok(logins)
}

/// How to log in at a neighbour or a server.
async fn login(auth: Option<&LinkAuth>) -> Result<InitiateSasl, String> {
    let Some(LinkAuth { user, password_file, password_env, certificate, .. }) = auth.cloned() else {
        return Ok(InitiateSasl::Anonymous { trace: String::new() });
    };
    let password = match (password_file, password_env) {
        (Some(file), _) => Password::File(file.into()),
        (None, Some(variable)) => Password::Environment(variable),
        (None, None) if certificate.is_some() => return Ok(InitiateSasl::External { authzid: user }),
        (None, None) => return Err(format!("no password is configured for {}", Mention::User(&user))),
    };
    // The file may be on a disk that does not answer.
    let read = tokio::task::spawn_blocking(move || password.read()).await;
    match read {
        Ok(Ok(password)) => Ok(InitiateSasl::Plain { authzid: String::new(), user, password }),
        Ok(Err(error)) => Err(format!("failed to read the password of {}: {error}", Mention::User(&user))),
        Err(error) => Err(error.to_string()),
    }
}
