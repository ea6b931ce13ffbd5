//! Clients of a follower: each is passed on to the leader, whatever it speaks.

use crate::ServeError;
use crate::audit::SecurityLog;
use crate::auth::login::{Logins, Users, Via};
use crate::cluster::MemberGate;
use crate::cluster::Transport;
use crate::cluster::call::{self, MEMBER, SECRET, SPEAKS};
use crate::cluster::pacing::Pacing;
use crate::http::{
    Leaderless, Limits, Origin, Places, Process, Visitor, console_routes, follower_metrics, member_routes,
    state_of_elected,
};
use crate::observe::Histogram;
use crate::reactor::connection::Arrival;
use crate::reactor::entrance::Entrance;
use crate::reactor::host_watch::{HostWatch, Watched};
use crate::reactor::listener::{Connections, keep_backlog_out};
use crate::reactor::protocols::{AMQP, PROTOCOLS};
use crate::reactor::socket::{QuickAck, Wire};
use crate::reactor::tls::Certificates;
use crate::startup::broker::Bound;
use crate::stats::Machine;
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use futures_util::StreamExt;
use hyper_util::rt::TokioIo;
use postroad_config::{Config, ListenerOptions, Protocol};
use postroad_dial::Endpoints;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tower::Service;

/// The path at which a leader takes the clients of others.
pub(crate) const RELAY: &str = "/cluster/amqp";
/// The path at which a follower asks the leader to drain its clients.
pub(crate) const DRAIN: &str = "/cluster/drain";
/// How long a follower that stops waits for that drain.
const DRAIN_LIMIT: Duration = Duration::from_secs(6);
/// How long its clients then have to read their last replies.
const LAST_REPLIES: Duration = Duration::from_millis(500);
/// The path that responds only while a machine with an empty data folder waits to join.
pub(super) const EMPTY: &str = "/cluster/empty";
/// How long the next attempt waits.
const REST: Duration = Duration::from_millis(100);
/// How long a leader may take to answer and to end its connections after another one was elected.
const FAREWELL: Duration = Duration::from_secs(1);
/// How long accepting rests after an error such as too many open files.
const PAUSE: Duration = Duration::from_millis(100);

/// The tools for passing clients on.
#[derive(Clone)]
pub(crate) struct Relay {
    /// The URL of the leader, while one is known.
    pub(crate) leader: watch::Receiver<Option<String>>,
    pub(crate) transport: Transport,
    pub(crate) certificates: Certificates,
    /// Places for clients.
    pub(crate) places: Arc<Connections>,
    pacing: Arc<Pacing>,
    /// Whether this member is stopping. Each relayed client holds a receiver.
    stopping: watch::Sender<bool>,
    /// The initial state of each client's watch.
    host_watch: HostWatch,
    /// Durations of this member's writes.
    pub(super) sync: Arc<Histogram>,
    /// Checks the logins of a forced site switch, and records the TLS handshakes that this member refuses.
    logins: Logins,
    /// The data directory, for the audit record of that switch.
    directory: Arc<std::path::Path>,
    name: Arc<str>,
    machine: Machine,
    started: Instant,
}

impl Relay {
    pub(super) fn new(
        config: &Config,
        leader: watch::Receiver<Option<String>>,
        transport: Transport,
        certificates: Certificates,
        host_watch: HostWatch,
        security: SecurityLog,
    ) -> Self {
        let places = usize::try_from(config.limits.max_connections).unwrap_or(usize::MAX);
        let logins = Logins::new(config.security.mode, Users::default()).recorded_in(security);
        certificates.guard(logins.clone());
        Self {
            leader,
            transport,
            certificates,
            places: Arc::new(Connections::new(places)),
            pacing: Arc::new(Pacing::new()),
            stopping: watch::Sender::new(false),
            host_watch,
            sync: Arc::default(),
            logins,
            directory: config.data_dir.as_path().into(),
            name: config.broker.name.as_str().into(),
            machine: Machine::of(config),
            started: Instant::now(),
        }
    }

    /// Serves a socket until it is dropped. Runs within a `LocalSet`.
    pub(crate) async fn serve(self, bound: Bound, gate: MemberGate) {
        let Bound { protocol, address, loopback, tls, options, socket } = bound;
        let listener = match TcpListener::from_std(socket) {
            Ok(listener) => Entrance::new(listener, options),
            Err(error) => return tracing::error!(%address, %error, "failed to start the listener"),
        };
        if protocol != Protocol::Http {
            return self.serve_clients(listener, (protocol, tls)).await;
        }
        let certificates = tls.then(|| self.certificates.clone());
        let (_stop, stopped) = watch::channel(false);
        let places = Places::new(Limits::default()).with_overflow(Arc::clone(&self.places));
        let router =
            if listener.options.websocket_only { self.websockets() } else { self.router(gate, loopback) };
        places.serve(listener, certificates, router, stopped).await;
    }

    /// Turns new clients away, and has the leader drain the others.
    pub(super) async fn drain(self) {
        self.stopping.send_replace(true);
        let leader = self.leader.borrow().clone();
        let Some(leader) = leader.filter(|_| !self.stopping.is_closed()) else { return };
        let drained = tokio::select! {
            drained = tokio::time::timeout(DRAIN_LIMIT, self.ask_for_drain(&leader)) => drained,
            // A handover has drained them.
            () = self.is_deposed(&leader) => Ok(Ok(())),
        };
        match drained.unwrap_or_else(|_| Err("request timed out".to_owned())) {
            Ok(()) => drop(tokio::time::timeout(LAST_REPLIES, self.stopping.closed()).await),
            Err(error) => tracing::warn!(leader, error, "stopping without a drain of this member's clients"),
        }
    }

    async fn ask_for_drain(&self, leader: &str) -> Result<(), String> {
        let secret = self.transport.common().secrets.shown();
        let request = Request::post(DRAIN).header(MEMBER, self.transport.me()).header(SECRET, secret);
        let request = request.body(Body::empty()).map_err(|error| error.to_string())?;
        let answer = call::ask(leader, &self.certificates, request).await?;
        if answer.status().is_success() { Ok(()) } else { Err(call::reason(answer).await) }
    }

    async fn serve_clients(self, mut listener: Entrance, (protocol, tls): (Protocol, bool)) {
        loop {
            let Ok((stream, peer)) = listener.accept().await else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            if *self.stopping.borrow() {
                continue;
            }
            let Some((seat, arrival)) = self.places.arrive(Via { protocol, peer }).await else { continue };
            let (relay, options) = (self.clone(), listener.options.clone());
            crate::tasks::spawn_local(async move {
                if let Some(row) = PROTOCOLS.iter().find(|row| row.protocol == protocol) {
                    keep_backlog_out(&stream, row.unsent);
                }
                // It may be a link, whose `dead` can be longer than the probes wait. The leader watches AMQP's heartbeats.
                if protocol == Protocol::Amqp
                    && let Err(error) = postroad_dial::socket::end_keepalive(&stream)
                {
                    tracing::warn!(%error, "failed to turn off TCP keepalive for a relayed connection");
                }
                relay.pass_on(stream, (protocol, tls), &options, arrival).await;
                drop(seat);
            });
        }
    }

    /// A client is a newcomer here during its TLS handshake, and at the leader until it has logged in.
    async fn pass_on(
        &self,
        stream: TcpStream,
        (protocol, tls): (Protocol, bool),
        options: &ListenerOptions,
        mut arrival: Arrival,
    ) {
        let peer = arrival.via.peer;
        let endpoints = Endpoints::of(&stream);
        let accepted = tokio::select! {
            accepted = Wire::accept(stream, tls.then_some(&self.certificates), options) => accepted,
            () = arrival.give_way.told() => return,
        };
        let Ok((client, certified)) = accepted.map_err(|error| self.certificates.report(arrival.via, &error))
        else {
            return;
        };
        drop(arrival);
        let origin = Origin::new(peer, tls, certified, options);
        let headers = || {
            let secrets = &self.transport.common().secrets;
            [
                (SECRET, secrets.shown()),
                (SPEAKS, protocol.as_str().to_owned()),
                origin.header(&self.transport),
            ]
        };
        let connecting = async {
            loop {
                let leader = self.leader.clone().wait_for(Option::is_some).await.ok()?.clone()?;
                let connected = tokio::select! {
                    connected = call::upgrade(&leader, &self.certificates, RELAY, headers()) => connected,
                    () = self.is_deposed(&leader) => Err("another member is the leader".to_owned()),
                };
                match connected {
                    Ok((stream, _)) => return Some((leader, stream.into_inner())),
                    Err(error) => {
                        tracing::debug!(%peer, leader, error, "can't forward a client connection to the leader yet");
                    }
                }
                // The next attempt follows at once if the leader changes.
                let _ = tokio::time::timeout(REST, self.is_deposed(&leader)).await;
            }
        };
        let Some(connected) = Box::pin(self.pacing.run(connecting)).await else {
            return tracing::warn!(%peer, "client disconnected: the cluster has no leader");
        };
        // This member's role has ended. The client connects again.
        let Some((leader, stream)) = connected else { return };
        match protocol {
            // Only the leader knows which frames get no reply, so all are acknowledged.
            Protocol::Mqtt | Protocol::Stomp => {
                self.pipe(Watched::new(QuickAck(client), endpoints, self.host_watch), stream, &leader).await;
            }
            _ => self.pipe(Watched::new(client, endpoints, self.host_watch), stream, &leader).await,
        }
    }

    /// Carries bytes between a client and a leader, as long as that one leads.
    async fn pipe(
        &self,
        client: impl AsyncRead + AsyncWrite,
        stream: hyper::upgrade::Upgraded,
        leader: &str,
    ) {
        let stopping = self.stopping.subscribe();
        if *stopping.borrow() {
            // The drain may be over already, and nothing was read from this client.
            return;
        }
        tokio::select! {
            piped = super::pipe::pipe(client, stream) => {
                if let Err(error) = piped {
                    tracing::debug!(leader, %error, "a relayed connection did not close in order");
                }
            }
            // One that stands still, or is cut off, closes no connection.
            () = self.is_given_up(leader) => {}
        }
    }

    /// Ends when this is the leader no more, and had time to end its connections itself.
    async fn is_given_up(&self, leader: &str) {
        self.is_deposed(leader).await;
        tokio::time::sleep(FAREWELL).await;
    }

    /// Ends when this is the leader no more.
    async fn is_deposed(&self, leader: &str) {
        // The wait fails only when this member's role ends, and its connections end with that.
        let _ = self.leader.clone().wait_for(|known| known.as_deref() != Some(leader)).await;
    }

    /// The routes of a listener with `websocket_only`.
    fn websockets(self) -> Router {
        let pass = async |relay: State<Self>, request: Request| {
            let is_client = crate::http::is_websocket_client(&request);
            if is_client { ask_leader(relay, request).await } else { StatusCode::NOT_FOUND.into_response() }
        };
        Router::new().fallback(pass).with_state(self)
    }

    /// The member's own paths; everything else is the leader's.
    fn router(self, gate: MemberGate, is_loopback: bool) -> Router {
        let own = gate.clone();
        let ready = move |State(relay): State<Self>| async move {
            let is_ready = relay.leader.borrow().is_some()
                && !relay.transport.awaits_rollout()
                && own.answer(super::FromMember::IsReady).await == Some(true);
            if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
        };
        let believing =
            axum::middleware::map_request_with_state(self.transport.clone(), Origin::believe_members);
        let own = gate.clone();
        let state = async move |relay, request: Request| {
            let headers = request.headers().clone();
            match state_of_elected(own, &headers).await {
                Some(state) => state,
                None => ask_leader(relay, request).await,
            }
        };
        let leaderless =
            Leaderless::new(gate.clone(), self.logins.clone(), is_loopback, Arc::clone(&self.directory));
        let sites = async move |relay: State<Self>, request: Request| {
            let has_leader = relay.leader.borrow().is_some();
            if has_leader { ask_leader(relay, request).await } else { leaderless.respond(request).await }
        };
        Router::new()
            .route("/api/v1/sites", get(sites.clone()))
            .route("/api/v1/sites/{site}/switch", post(sites))
            .route("/healthz", get(healthy))
            .route("/readyz", get(ready))
            .route(super::STATE, get(state))
            .route("/metrics", get(metrics))
            .route("/", get(console))
            .route("/console/{file}", get(console))
            .fallback(ask_leader)
            .with_state(self)
            .merge(member_routes(gate, None))
            .layer(believing)
    }
}

/// Turns everybody away while this member waits for its state, so that they try another member at once. It `is_empty` if it has never
/// been a member.
pub(super) async fn turning_away<T>(
    sockets: &[Bound],
    certificates: &Certificates,
    is_empty: bool,
    work: impl Future<Output = Result<T, ServeError>>,
) -> Result<T, ServeError> {
    let (tasks, (_stop, stopped)) = (tokio::task::LocalSet::new(), watch::channel(false));
    for bound in sockets {
        let listener = bound.socket.try_clone().and_then(TcpListener::from_std);
        let listener =
            listener.map_err(|source| ServeError::Bind { address: bound.address.to_string(), source })?;
        if bound.protocol == Protocol::Http {
            let refusal = || async {
                unavailable(
                    "UNAVAILABLE",
                    "this member is waiting for its disk or for a cluster snapshot: connect to another member",
                )
            };
            let router = Router::new().route("/healthz", get(healthy)).fallback(refusal);
            let router = if is_empty { router.route(EMPTY, get(StatusCode::NO_CONTENT)) } else { router };
            let tls = bound.tls.then(|| certificates.clone());
            let listener = Entrance::new(listener, bound.options.clone());
            tasks.spawn_local(Places::new(Limits::default()).serve(listener, tls, router, stopped.clone()));
        } else {
            tasks.spawn_local(async move {
                loop {
                    if listener.accept().await.is_err() {
                        tokio::time::sleep(PAUSE).await;
                    }
                }
            });
        }
    }
    tasks.run_until(work).await
}

async fn healthy() -> &'static str {
    "{\"status\":\"ok\"}"
}

/// The figures of this member alone. Only a leader can check a login, so without one a secured member tells no more than `/readyz`.
async fn metrics(State(relay): State<Relay>, mut request: Request) -> Response {
    let (has_leader, headers) = (relay.leader.borrow().is_some(), request.headers().clone());
    let mut is_allowed = !relay.transport.info().secure;
    if has_leader {
        // This path needs the same right.
        *request.uri_mut() = Uri::from_static("/api/v1/members");
        let answer = ask_leader(State(relay.clone()), request).await;
        if answer.status().is_client_error() {
            return answer;
        }
        is_allowed |= answer.status().is_success();
    }
    let process = is_allowed.then(|| Process {
        name: &relay.name,
        started: relay.started,
        machine: relay.machine.measure(),
        certificate_expires: relay.certificates.health().expires,
        sync: &relay.sync,
    });
    follower_metrics(&headers, has_leader, process.as_ref())
}

/// The leader's console fits the leader's REST interface. Without a leader this member's own one tells what is the matter.
async fn console(State(relay): State<Relay>, request: Request) -> Response {
    if relay.leader.borrow().is_some() {
        return ask_leader(State(relay), request).await;
    }
    let Ok(response) = console_routes().call(request).await;
    response
}

async fn ask_leader(State(relay): State<Relay>, mut request: Request) -> Response {
    let leader = relay.leader.borrow().clone();
    let Some(leader) = leader else {
        return no_quorum(&relay.transport);
    };
    Origin::pass_on(&mut request, &relay.transport);
    let visitor =
        request.extensions().get::<Visitor>().filter(|_| request.uri().path().starts_with("/api/")).cloned();
    if crate::http::is_websocket_client(&request) {
        let mut response = pass_on_websocket(relay, leader, request).await;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            response.headers_mut().insert(header::CONNECTION, header::HeaderValue::from_static("close"));
        }
        return response;
    }
    // ActiveMQ's interfaces consume and run operations with GET.
    let path = request.uri().path();
    let only_reads =
        request.method().is_safe() && !["/api/message", "/api/jolokia"].iter().any(|it| path.starts_with(it));
    let answered = tokio::select! {
        answered = call::ask(&leader, &relay.certificates, request) => answered,
        () = relay.is_given_up(&leader) => Err("another member is the leader".into()),
    };
    match answered {
        Ok(answer) => {
            if matches!(answer.status(), StatusCode::OK | StatusCode::NO_CONTENT) {
                // The leader has let this client in. Without a free place it stays a newcomer.
                let _ = visitor.map(|visitor| visitor.admit());
                let given_up = async move { relay.is_given_up(&leader).await };
                return answer
                    .map(|body| Body::from_stream(Body::new(body).into_data_stream().take_until(given_up)));
            }
            answer.map(Body::new)
        }
        Err(error) if only_reads => {
            unavailable("UNAVAILABLE", &format!("the cluster leader is unreachable: {error}"))
        }
        Err(error) => unavailable(
            "OUTCOME_UNKNOWN",
            &format!(
                "the cluster leader did not respond ({error}). The request may have been executed: check before retrying"
            ),
        ),
    }
}

/// A WebSocket goes through as bytes, and waits in the same line as other clients.
async fn pass_on_websocket(relay: Relay, leader: String, mut request: Request) -> Response {
    let Some(visitor) = request.extensions().get::<Visitor>() else {
        return unavailable("UNAVAILABLE", "a WebSocket requires a connection to an HTTP listener");
    };
    visitor.note_seated();
    let endpoints = visitor.endpoints();
    let Some(seat) = relay.places.enter() else {
        return unavailable("UNAVAILABLE", "this member has reached its max_connections limit");
    };
    let client = hyper::upgrade::on(&mut request);
    let answered = tokio::select! {
        answered = relay.pacing.run(call::ask(&leader, &relay.certificates, request)) => answered,
        () = relay.is_deposed(&leader) => Some(Err("another member is the leader".into())),
    };
    let mut answer = match answered.unwrap_or_else(|| Err("request timed out".into())) {
        Ok(answer) => answer,
        Err(error) => {
            return unavailable("UNAVAILABLE", &format!("the cluster leader is unreachable: {error}"));
        }
    };
    if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
        let server = hyper::upgrade::on(&mut answer);
        // The bytes are WebSocket frames, so only the subprotocol identifies AMQP.
        let subprotocol = answer.headers().get(header::SEC_WEBSOCKET_PROTOCOL);
        let is_amqp = subprotocol.is_some_and(|chosen| AMQP.subprotocols.iter().any(|name| chosen == name));
        let watch = if is_amqp { HostWatch::OFF } else { relay.host_watch };
        crate::tasks::spawn(async move {
            if let (Ok(client), Ok(server)) = (client.await, server.await) {
                relay.pipe(Watched::new(TokioIo::new(client), endpoints, watch), server, &leader).await;
            }
            drop(seat);
        });
    }
    answer.map(Body::new)
}

/// The response of a member that has no leader.
pub(crate) fn no_quorum(transport: &Transport) -> Response {
    let members = transport.situation();
    let advice = match transport.sites().of.is_empty() {
        true => "",
        false => ". If the active site is lost, see 'postroad site switch --force'",
    };
    unavailable(
        "NO_QUORUM",
        &format!(
            "no leader is reachable: {members}. The cluster requires a quorum: a majority of its voters must be connected{advice}"
        ),
    )
}

fn unavailable(code: &str, message: &str) -> Response {
    let body = serde_json::json!({ "code": code, "message": message, "object": "cluster", "detail": null });
    (StatusCode::SERVICE_UNAVAILABLE, axum::Json(body)).into_response()
}
