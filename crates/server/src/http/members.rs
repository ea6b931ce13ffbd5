//! `/api/v1/members`, for operators and for who wants to join; and `/cluster`, for the members themselves.

use super::body::NoParams;
use super::errors::{ApiError, ApiResult};
use super::{App, Origin};
use crate::audit::Audit;
use crate::auth::membership::witnesses;
use crate::cluster::fencing::{self, SUPERSEDED};
use crate::cluster::takeover::{Step, TAKEOVER, is_frozen};
use crate::cluster::{
    ANCHORS, Amendment, CHARTS, Change, DRAIN, FIXED_COMPATIBILITY, FromMember, INFO, Lacking, MEMBER,
    MESSAGES, MemberGate, MemberInfo, MemberView, Mismatch, PACKETS, PROCESS, PROOF, RELAY, Receiver, SECRET,
    SIZE, SPEAKS, STATE, TWIN, send_state,
};
use crate::reactor::protocols::{AMQP, PROTOCOLS};
use crate::reactor::websocket::Upgraded;
use crate::stats::Statistics;
use axum::body::Body;
use axum::extract::{FromRequest, Path, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use postroad_api::Items;
use postroad_cluster::{TooOld, Unchanged};
use postroad_config::member_url;
use postroad_durable::member::StateCopy;
use postroad_journal::Reader;
use postroad_model::refusal::Code;
use postroad_model::release::COMPATIBILITY;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

/// The way to make a broker of its own the first member of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Founder {
    /// Its facts. Without an address it is reached where the second member found it.
    pub(crate) info: MemberInfo,
    /// Takes the URL at which it is to be reached.
    pub(crate) found: mpsc::UnboundedSender<String>,
}

/// Pieces of the state on their way to a member.
const PIECES: usize = 4;

impl MemberGate {
    pub(super) async fn ask<T>(
        &self,
        question: impl FnOnce(oneshot::Sender<T>) -> FromMember,
    ) -> ApiResult<T> {
        self.answer(question).await.ok_or_else(busy)
    }

    /// Checks that another machine can be a member of this cluster.
    fn check(&self, other: &MemberInfo) -> Result<(), Mismatch> {
        self.transport().info().check(other, self.transport().common().settings.compatibility())
    }

    /// The member that a request comes from.
    fn asker(&self, headers: &HeaderMap) -> Option<u64> {
        headers.get(MEMBER).filter(|_| self.knows(headers))?.to_str().ok()?.parse().ok()
    }

    /// Whether a request shows what only members know.
    fn knows(&self, headers: &HeaderMap) -> bool {
        let shown = headers.get(SECRET).and_then(|shown| shown.to_str().ok());
        shown.is_some_and(|shown| self.transport().common().secrets.admit(shown))
    }
}

pub(super) fn busy() -> ApiError {
    ApiError::unavailable(Unchanged::Busy.to_string())
}

fn text<'r>(request: &'r Request, name: &HeaderName) -> Option<&'r str> {
    request.headers().get(name)?.to_str().ok()
}

/// The member that wants to join, and the address at which it found this one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Joining {
    /// The facts of the new member.
    pub(crate) info: MemberInfo,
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
pub(super) async fn list(app: App) -> ApiResult<Json<Value>> {
    let mut items: Vec<MemberView> = Vec::new();
    if let Some(gate) = &app.info.gate {
        items = gate.ask(FromMember::List).await?;
        if let Some(leader) = items.iter_mut().find(|view| view.role == "leader") {
            leader.lost_by_handover = gate.ask(FromMember::LostByHandover).await?;
        }
    }
    Ok(Json(json!(Items { items, next: None })))
}

/// Lets a new member join. A broker of its own becomes the first member of a cluster, for which it starts anew.
pub(super) async fn join(app: App, _: NoParams, Json(joining): Json<Joining>) -> ApiResult<Json<Joined>> {
    let Joining { info, found_at } = joining;
    for url in [&info.address, &found_at] {
        if member_url(url, false, 0).as_ref() != Ok(url) {
            return Err(conflict(&format!("'{url}' is not a valid member address: use http(s)://HOST:PORT")));
        }
    }
    let Some(gate) = &app.info.gate else {
        let Some(Founder { info: mut own, found }) = app.info.founder.clone() else {
            return Err(ApiError::unavailable("this broker can't become a member of a cluster"));
        };
        let has_witness =
            app.admin.file().applied().is_some_and(|config| witnesses(&config).next().is_some());
        if !app.info.logins.is_open() && !has_witness && !own.is_configured() {
            return Err(conflict(
                &"the first member could not recognise its cluster after losing its disk: give its configuration file an \
                  administrator with a password, or set [cluster] advertise there",
            ));
        }
        if own.address.is_empty() {
            own.address = found_at;
        }
        own.check(&info, Some(COMPATIBILITY)).map_err(|mismatch| conflict(&mismatch))?;
        let level = app.admin.ask(postroad_api::ask::status()).await?.record_level;
        TooOld::check(info.level, level).map_err(|old| conflict(&old))?;
        // A broker that stops founds nothing.
        let _ = found.send(own.address);
        return Err(ApiError::unavailable(
            "the broker is restarting as the first member of a cluster: try again",
        ));
    };
    gate.check(&info).map_err(|mismatch| conflict(&mismatch))?;
    let member =
        gate.ask(|answer| FromMember::Change(Change::Admit(info.address, info.level), answer)).await?;
    let member = member.map_err(|refusal| match refusal {
        Unchanged::TooOld(old) => conflict(&old),
        // Each of the other reasons may pass.
        _ => ApiError::unavailable(refusal.to_string()),
    })?;
    Ok(Json(Joined { member, secret: gate.transport().common().secrets.shown() }))
}

/// Lets another member lead. This one drains its clients' connections.
pub(super) async fn lead(app: App, Path(member): Path<u64>, _: NoParams) -> ApiResult<Json<Value>> {
    let (lost, mut counted) = oneshot::channel();
    let mut answer = tell(&app, Change::Lead(member, lost)).await?;
    // A member that leads already counts nothing.
    answer["lost"] = counted.try_recv().unwrap_or(0).into();
    Ok(answer)
}

/// Ends the membership of another member.
pub(super) async fn remove(app: App, Path(member): Path<u64>, _: NoParams) -> ApiResult<Json<Value>> {
    tell(&app, Change::Remove(member)).await
}

/// Replaces the members' secret. The old one ends only when every disk has the new one, so no member is locked out.
pub(super) async fn rotate_secret(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    let gate = gate_of(&app)?;
    let _alone = gate.rotation.try_lock().map_err(|_| busy())?;
    if let Some(silent) = gate.ask(FromMember::List).await?.iter().find(|view| !view.reached) {
        let member = silent.member;
        return Err(conflict(&format!(
            "member {member} does not respond, and would not receive the new secret: start or remove it"
        )));
    }
    for step in [Amendment::AddSecret, Amendment::DropOldSecrets] {
        gate.amend(step).await.ok_or_else(busy)?;
        gate.amend(Amendment::Confirm).await.ok_or_else(busy)?;
        gate.ask(FromMember::Written).await?;
        gate.ask(FromMember::Everywhere).await?;
    }
    tracing::info!("cluster secret rotated");
    Ok(Json(json!({})))
}

pub(super) fn gate_of(app: &App) -> ApiResult<&MemberGate> {
    app.info.gate.as_ref().ok_or_else(|| conflict(&"this broker is standalone, so it has no cluster members"))
}

async fn tell(app: &App, change: Change) -> ApiResult<Json<Value>> {
    let answer = gate_of(app)?.answer(|answer| FromMember::Change(change, answer)).await;
    let unknown =
        "the members did not confirm the change, but it may still take effect: see 'postroad member list'";
    match answer.ok_or_else(|| ApiError::outcome_unknown(unknown))? {
        Ok(member) => Ok(Json(json!({ "member": member }))),
        Err(Unchanged::Busy) => Err(busy()),
        Err(refusal) => Err(conflict(&refusal)),
    }
}

fn conflict(why: &dyn std::fmt::Display) -> ApiError {
    ApiError::coded(Code::Conflict, "cluster", why.to_string())
}

/// The answer to a request without the cluster's secret.
fn stranger() -> Response {
    let text = "the broker at this address is a member of another cluster";
    ([(FIXED_COMPATIBILITY, COMPATIBILITY)], ApiError::coded(Code::NotAuthorized, "cluster", text))
        .into_response()
}

/// What members ask each other. `sockets` leads to who serves clients, at a member that leads.
pub(crate) fn member_routes(gate: MemberGate, sockets: Option<mpsc::UnboundedSender<Upgraded>>) -> Router {
    let routes = Router::new().route(PACKETS, get(packets)).route(MESSAGES, post(messages));
    let routes = routes.route(TAKEOVER, post(takeover));
    let routes = match sockets {
        Some(sockets) => {
            let relay = move |State(gate): State<MemberGate>, request| relay(gate, request, sockets.clone());
            routes.route(STATE, get(state)).route(RELAY, get(relay)).route(DRAIN, post(drain))
        }
        None => routes,
    };
    routes.with_state(gate)
}

/// The route at which followers copy the leader's charts and audit anchors.
pub(crate) fn charts_route(gate: MemberGate, statistics: Statistics, audit: Audit) -> Router {
    let charts = async move |headers: HeaderMap| {
        if !gate.knows(&headers) {
            return stranger();
        }
        let anchors = serde_json::json!(audit.anchors().await).to_string();
        ([(ANCHORS, anchors)], Json(statistics.table().charts())).into_response()
    };
    Router::new().route(CHARTS, get(charts))
}

/// The answer of a single broker to members that call it. It may have been one of them, and have lost its disk. Anybody can call,
/// so a broker with logins ignores a call without a proof, unless its file is that of a member.
pub(super) async fn no_member(app: App, request: Request) -> Response {
    let (broker, generation) = (app.info.forks.broker, app.info.forks.fence().map_or(0, |it| it.number));
    if info_of(&request).is_some_and(|info| fencing::is_earlier(&info, broker, generation)) {
        return conflict(&SUPERSEDED).into_response();
    }
    let configured = app.info.founder.as_ref().is_some_and(|it| it.info.is_configured());
    let (is_call, peer) = (info_of(&request).is_some(), Origin::of(&request).peer.ip());
    let (file, proof) = (app.admin.file(), text(&request, &PROOF).map(str::to_owned));
    let trusted = match file.applied().zip(proof) {
        _ if app.info.logins.is_open() => true,
        Some((config, proof)) => is_call && app.info.logins.is_member(&config, &proof, peer).await,
        None => false,
    };
    if is_call && (configured || trusted) {
        let statistics = &app.info.statistics;
        if statistics.table().called_as_member.replace((peer, statistics.now())).is_none() {
            tracing::error!(%peer, "a cluster treats this standalone broker as a member: if it replaces a member that lost its disk, \
                 keep this data directory and restart with --join and a new directory");
        }
        // A broker that stops takes no messages anyway.
        drop(app.admin.ask(postroad_api::ask::claimed(trusted, configured)).await);
    }
    conflict(
        &"the broker at this address is not a member of a cluster: keep its data directory, and restart it with --join and a \
          new directory",
    )
    .into_response()
}

/// The facts that a calling member tells of itself.
fn info_of(request: &Request) -> Option<MemberInfo> {
    serde_json::from_str(text(request, &INFO)?).ok()
}

/// A member sends packets from now on.
async fn packets(State(gate): State<MemberGate>, request: Request) -> Response {
    let (from, info, transport) = (gate.asker(request.headers()), info_of(&request), gate.transport());
    // Before the secret: a replaced member may have an older one.
    let own = transport.info().broker.unwrap_or_default();
    if let Some(info) = info.as_ref().filter(|info| fencing::is_earlier(info, own, transport.generation())) {
        let stays = from.is_some_and(|from| transport.addresses().get(&from) == Some(&info.address));
        let why = if stays {
            "this member has not yet fetched the snapshot that follows the site takeover"
        } else {
            SUPERSEDED
        };
        return conflict(&why).into_response();
    }
    let Some(from) = from else { return stranger() };
    let Some(info) = info else {
        return conflict(&"the member did not report its version: install the same version on all members")
            .into_response();
    };
    if let Err(mismatch) = gate.check(&info) {
        if mismatch.is_too_old() {
            transport.note_too_old(from, &info.version);
        }
        return conflict(&mismatch).into_response();
    }
    if info.generation > transport.generation() && !is_frozen(&gate).await {
        return conflict(&"this member's data is from an earlier generation, before the last takeover")
            .into_response();
    }
    if gate.transport().refuses_twin(from, info.process, Origin::of(&request).peer.ip()) {
        let address = &info.address;
        return conflict(&format!(
            "{TWIN} {from} at {address}. If this process runs on a copy of its data directory, stop this process"
        ))
        .into_response();
    }
    let process = gate.transport().info().process.map(|process| [(PROCESS, HeaderValue::from(process))]);
    (process, upgrade(request, move |connection| gate.transport().came(from, info, connection)))
        .into_response()
}

/// The leader asks for messages that are damaged on its disk.
async fn messages(State(gate): State<MemberGate>, request: Request) -> Response {
    if !gate.knows(request.headers()) {
        return stranger();
    }
    match Json::<Lacking>::from_request(request, &()).await {
        Ok(Json(lacking)) => {
            gate.ask(|answer| FromMember::Messages(lacking, answer)).await.map(Json).into_response()
        }
        Err(rejection) => rejection.into_response(),
    }
}

/// Another member forces a site switch.
async fn takeover(State(gate): State<MemberGate>, request: Request) -> Response {
    if !gate.knows(request.headers()) {
        return stranger();
    }
    match Json::<(u64, Step)>::from_request(request, &()).await {
        Ok(Json((member, _))) if member != gate.transport().me() => {
            conflict(&"another member already uses this address").into_response()
        }
        Ok(Json((_, step))) => {
            gate.ask(|answer| FromMember::Takeover(step, answer)).await.map(Json).into_response()
        }
        Err(rejection) => rejection.into_response(),
    }
}

/// A follower is about to stop. The response comes when its clients are drained.
async fn drain(State(gate): State<MemberGate>, headers: HeaderMap) -> Response {
    let Some(member) = gate.asker(&headers) else { return stranger() };
    gate.ask(|answer| FromMember::Drain(member, answer)).await.into_response()
}

/// A member passes a client on.
async fn relay(gate: MemberGate, request: Request, sockets: mpsc::UnboundedSender<Upgraded>) -> Response {
    if !gate.knows(request.headers()) {
        return stranger();
    }
    if sockets.is_closed() {
        // The follower keeps its client waiting for the next leader.
        return busy().into_response();
    }
    let speaks = text(&request, &SPEAKS);
    let protocol = PROTOCOLS.iter().find(|row| speaks == Some(row.protocol.as_str())).unwrap_or(AMQP);
    upgrade(request, move |connection| {
        // A broker that stops serves nobody.
        let _ = sockets.send(Upgraded { protocol, relayed: true, ..connection });
    })
}

fn upgrade(mut request: Request, take: impl FnOnce(Upgraded) + Send + 'static) -> Response {
    let origin = Origin::of(&request);
    let upgraded = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        match upgraded.await.map(|upgraded| super::connections::into_socket(upgraded, origin)) {
            Ok(Some(connection)) => take(connection),
            Ok(None) => tracing::error!("failed to obtain the TCP socket of a member's connection"),
            Err(error) => tracing::debug!(%error, "a member disconnected during the handshake"),
        }
    });
    let headers = [(header::CONNECTION, "upgrade"), (header::UPGRADE, "postroad")];
    (StatusCode::SWITCHING_PROTOCOLS, headers).into_response()
}

/// Everything that the leader has.
async fn state(State(gate): State<MemberGate>, headers: HeaderMap) -> Response {
    let (Some(member), Some(reader)) = (gate.asker(&headers), gate.reader.clone()) else {
        return stranger();
    };
    match gate.ask(|answer| FromMember::Copy(member, Box::new(Receiver::of(&headers)), answer)).await {
        Ok(Err(refusal)) => ApiError::unavailable(refusal.to_string()).into_response(),
        Ok(Ok(copy)) => state_for(member, copy, reader, gate),
        Err(error) => error.into_response(),
    }
}

/// The state of a member that does not lead, if no member can begin to lead without the one that asks.
pub(crate) async fn state_of_elected(gate: MemberGate, headers: &HeaderMap) -> Option<Response> {
    let member = gate.asker(headers)?;
    let (copy, reader) =
        gate.answer(|answer| FromMember::Applied(member, Box::new(Receiver::of(headers)), answer)).await?;
    Some(state_for(member, copy, reader, gate))
}

fn state_for(member: u64, copy: StateCopy, reader: Reader, gate: MemberGate) -> Response {
    tracing::info!(member, entry = copy.index(), "sending a snapshot to a member");
    let size = (SIZE, HeaderValue::from(copy.bytes()));
    let (pieces, mut sent) = mpsc::channel(PIECES);
    // Reads from the disk.
    crate::tasks::detach("snapshot", move || {
        if let Err(error) = send_state(copy, (&reader, &gate), member, &pieces) {
            tracing::error!(member, %error, "failed to send the snapshot to a member");
            let _ = pieces.blocking_send(Err(error));
        }
    });
    let body = Body::from_stream(futures_util::stream::poll_fn(move |context| sent.poll_recv(context)));
    let kind = (header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    ([kind, size], body).into_response()
}
