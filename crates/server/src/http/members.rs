//! `/api/v1/members`, for operators and for who wants to join; and `/cluster`, for the members themselves.

use super::App;
use super::errors::{ApiError, ApiResult};
use crate::cluster::{
    CARD, CLIENT, Card, Changed, FromMember, LETTERS, MEMBER, MemberView, Post, RELAY, SECRET, SPEAKS, STATE,
    hex,
};
use crate::websocket::Upgraded;
use aws_lc_rs::constant_time::verify_slices_are_equal;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Request, State};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use postroad_cluster::Unchanged;
use postroad_config::{Protocol, member_url};
use postroad_durable::member::{StateCopy, StateError};
use postroad_journal::Reader;
use postroad_model::refusal::Code;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The way to make a broker of its own the first member of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Founder {
    /// Its facts. Without an address it is reached where the second member found it.
    pub(crate) card: Card,
    /// Takes the URL at which it is to be reached.
    pub(crate) found: mpsc::UnboundedSender<String>,
}

/// How long the engine may take for an answer.
const ANSWER: Duration = Duration::from_secs(10);
/// Pieces of the state on their way to a member.
const PIECES: usize = 4;

/// The way to the other members, and for them.
#[derive(Clone, Debug)]
pub(crate) struct MemberGate {
    secret: [u8; 16],
    post: Post,
    engine: mpsc::UnboundedSender<FromMember>,
    /// Present at a member that leads.
    reader: Option<Reader>,
}

impl MemberGate {
    /// Letters go to `post`, everything else to `engine`.
    pub(crate) const fn new(secret: [u8; 16], post: Post, engine: mpsc::UnboundedSender<FromMember>) -> Self {
        Self { secret, post, engine, reader: None }
    }

    /// The same for a member that leads, whose messages are read with this.
    pub(crate) fn leads(self, reader: Reader) -> Self {
        Self { reader: Some(reader), ..self }
    }

    async fn ask<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> FromMember) -> ApiResult<T> {
        let (answer, answered) = oneshot::channel();
        let unavailable =
            || ApiError::unavailable("the members of the cluster change, or elect a leader: try again");
        self.engine.send(question(answer)).map_err(|_| unavailable())?;
        let answered = tokio::time::timeout(ANSWER, answered).await;
        answered.ok().and_then(Result::ok).ok_or_else(unavailable)
    }

    /// The secret that only members know.
    pub(super) const fn secret(&self) -> &[u8] {
        &self.secret
    }

    /// The members; none while this one changes its role.
    pub(crate) async fn members(&self) -> Vec<MemberView> {
        self.ask(FromMember::List).await.unwrap_or_default()
    }

    /// Whether a request shows what only members know.
    fn knows(&self, request: &Request) -> bool {
        let given = text(request, &SECRET).unwrap_or_default();
        verify_slices_are_equal(hex(&self.secret).as_bytes(), given.as_bytes()).is_ok()
    }
}

fn text<'r>(request: &'r Request, name: &HeaderName) -> Option<&'r str> {
    request.headers().get(name)?.to_str().ok()
}

/// The member that wants to join, and the address at which it found this one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Joining {
    /// The facts of the new member.
    pub(crate) card: Card,
    /// The URL at which it reaches the cluster.
    pub(crate) found_at: String,
}

/// The answer to a new member.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Joined {
    /// Its number.
    pub(crate) member: u64,
    /// The secret that members show to each other.
    pub(crate) secret: String,
}

/// The members; a broker of its own has none.
pub(super) async fn list(State(app): State<App>) -> ApiResult<Json<Value>> {
    let items: Vec<MemberView> = match &app.info.gate {
        Some(gate) => gate.ask(FromMember::List).await?,
        None => Vec::new(),
    };
    Ok(Json(json!({ "items": items })))
}

/// Lets a new member join. A broker of its own becomes the first member of a cluster, for which it starts anew.
pub(super) async fn join(State(app): State<App>, Json(joining): Json<Joining>) -> ApiResult<Json<Joined>> {
    let Joining { card, found_at } = joining;
    for url in [&card.address, &found_at] {
        if member_url(url, false, 0).as_ref() != Ok(url) {
            return Err(conflict(&format!("'{url}' is no address of a member: write http(s)://HOST:PORT")));
        }
    }
    let Some(gate) = &app.info.gate else {
        let Some(Founder { card: mut own, found }) = app.info.founder.clone() else {
            return Err(ApiError::unavailable("this broker can't become a member of a cluster"));
        };
        if own.address.is_empty() {
            own.address = found_at;
        }
        own.check(&card).map_err(|mismatch| conflict(&mismatch))?;
        // A broker that stops founds nothing.
        let _ = found.send(own.address);
        return Err(ApiError::unavailable("the broker becomes the first member of a cluster: try again"));
    };
    gate.post.card().check(&card).map_err(|mismatch| conflict(&mismatch))?;
    let member = gate.ask(|answer| FromMember::Admit(card.address, answer)).await?;
    // Each of these reasons may pass.
    let member = member.map_err(|refusal| ApiError::unavailable(refusal.to_string()))?;
    Ok(Json(Joined { member, secret: hex(&gate.secret) }))
}

/// Lets another member lead. This one ends its clients' connections.
pub(super) async fn lead(State(app): State<App>, Path(member): Path<u64>) -> ApiResult<Json<Value>> {
    tell(&app, member, FromMember::Lead).await
}

/// Ends the membership of another member.
pub(super) async fn remove(State(app): State<App>, Path(member): Path<u64>) -> ApiResult<Json<Value>> {
    tell(&app, member, FromMember::Remove).await
}

async fn tell(
    app: &App,
    member: u64,
    order: impl FnOnce(u64, Changed) -> FromMember,
) -> ApiResult<Json<Value>> {
    let gate =
        app.info.gate.as_ref().ok_or_else(|| conflict(&"this broker is no cluster, so it has no members"))?;
    match gate.ask(|answer| order(member, answer)).await? {
        Ok(member) => Ok(Json(json!({ "member": member }))),
        Err(busy @ Unchanged::Busy) => Err(ApiError::unavailable(busy.to_string())),
        Err(refusal) => Err(conflict(&refusal)),
    }
}

fn conflict(why: &dyn std::fmt::Display) -> ApiError {
    ApiError::coded(Code::Conflict, "cluster", why.to_string())
}

/// The answer to a request without the cluster's secret.
fn stranger() -> Response {
    ApiError::coded(
        Code::NotAuthorized,
        "cluster",
        "the broker at this address is a member of another cluster",
    )
    .into_response()
}

/// What members ask each other. `sockets` leads to who serves clients, at a member that leads.
pub(crate) fn member_routes(gate: MemberGate, sockets: Option<mpsc::UnboundedSender<Upgraded>>) -> Router {
    let routes = Router::new().route(LETTERS, get(letters));
    let routes = match sockets {
        Some(sockets) => {
            let relay = move |State(gate): State<MemberGate>, request| relay(gate, request, sockets.clone());
            routes.route(STATE, get(state)).route(RELAY, get(relay))
        }
        None => routes,
    };
    routes.with_state(gate)
}

/// A member sends letters from now on.
async fn letters(State(gate): State<MemberGate>, request: Request) -> Response {
    let from = text(&request, &MEMBER).and_then(|member| member.parse().ok());
    let Some(from) = from.filter(|_| gate.knows(&request)) else {
        return stranger();
    };
    let Ok(card) = serde_json::from_str::<Card>(text(&request, &CARD).unwrap_or_default()) else {
        return conflict(&"the member does not say its version: install the same on all members")
            .into_response();
    };
    if let Err(mismatch) = gate.post.card().check(&card) {
        return conflict(&mismatch).into_response();
    }
    upgrade(request, move |connection| gate.post.came(from, card, connection))
}

/// A member passes a client on.
async fn relay(gate: MemberGate, request: Request, sockets: mpsc::UnboundedSender<Upgraded>) -> Response {
    let client = text(&request, &CLIENT).and_then(|client| client.parse::<SocketAddr>().ok());
    let Some(client) = client.filter(|_| gate.knows(&request)) else {
        return stranger();
    };
    let certified = super::Certified::of(&request, Some(gate.secret()));
    let speaks = text(&request, &SPEAKS);
    let protocol =
        [Protocol::Mqtt, Protocol::Stomp].into_iter().find(|protocol| speaks == Some(protocol.as_str()));
    let protocol = protocol.unwrap_or(Protocol::Amqp);
    upgrade(request, move |connection| {
        // A broker that stops serves nobody.
        let _ = sockets.send(Upgraded { protocol, relayed: Some(client), certified, ..connection });
    })
}

fn upgrade(mut request: Request, take: impl FnOnce(Upgraded) + Send + 'static) -> Response {
    let upgraded = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        match upgraded.await.map(super::connections::into_socket) {
            Ok(Some(connection)) => take(connection),
            Ok(None) => tracing::error!("a member's connection has no TCP socket"),
            Err(error) => tracing::debug!(%error, "a member left before it had its connection"),
        }
    });
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, "postroad")];
    (StatusCode::SWITCHING_PROTOCOLS, headers).into_response()
}

/// Everything that the leader has: pieces, each behind a 0 and its length (4 bytes, little-endian); the last one behind a 1.
async fn state(State(gate): State<MemberGate>, request: Request) -> Response {
    let member = text(&request, &MEMBER).and_then(|member| member.parse::<u64>().ok());
    let (Some(member), Some(reader)) = (member.filter(|_| gate.knows(&request)), gate.reader.clone()) else {
        return stranger();
    };
    let copy = match gate.ask(FromMember::Copy).await {
        Ok(copy) => copy,
        Err(error) => return error.into_response(),
    };
    tracing::info!(member, entry = copy.index(), "a member gets the whole state");
    let (pieces, mut sent) = mpsc::channel(PIECES);
    // Reads from the disk.
    tokio::task::spawn_blocking(move || {
        if let Err(error) = send_state(copy, &reader, member, &pieces) {
            tracing::error!(member, %error, "the state can't be copied to a member");
            let _ = pieces.blocking_send(Err(error));
        }
    });
    let body = Body::from_stream(futures_util::stream::poll_fn(move |context| sent.poll_recv(context)));
    let kind = (header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    ([kind], body).into_response()
}

type Piece = Result<Bytes, StateError>;

fn send_state(
    mut copy: StateCopy,
    reader: &Reader,
    member: u64,
    to: &mpsc::Sender<Piece>,
) -> Result<(), StateError> {
    let send = |kind: u8, piece: &[u8]| {
        let length = u32::try_from(piece.len()).unwrap_or(u32::MAX).to_le_bytes();
        let framed: Vec<u8> = [kind].iter().chain(&length).chain(piece).copied().collect();
        to.blocking_send(Ok(framed.into())).is_ok()
    };
    while let Some(pieces) = copy.next(reader)? {
        if !pieces.iter().all(|piece| send(0, piece)) {
            // The member has gone; it will ask again.
            return Ok(());
        }
    }
    send(1, &copy.end(member));
    Ok(())
}
