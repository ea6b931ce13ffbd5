//! The REST interface, health and metrics: HTTP requests in, operators' requests to the engine out.
//!
//! This module knows paths, JSON and statuses (interface.md "REST"). It must never know how the engine carries out a
//! request. Each refusal has the engine's code, or one of the few that only HTTP needs (`errors`).
//!
//! `routes` is the one table of all of them. A file per noun; `settings` reads bodies, `shapes` writes answers, `guard` keeps strangers out.

mod activemq;
mod answers;
mod backlogs;
mod backups;
mod body;
mod bridges;
mod busy;
mod causes;
mod clients;
mod configuration;
mod connections;
mod console;
mod console_logins;
mod dead_letters;
mod definitions;
mod deleted;
mod drain;
mod errors;
mod events;
mod explain;
mod gate;
mod grants;
mod guard;
mod handlers;
mod interest;
mod invitations;
mod joins;
mod limited_overview;
mod lists;
mod members;
mod metrics;
mod named_objects;
mod network;
mod node;
mod openapi;
mod openid;
mod origin;
mod overview;
mod paging;
mod policies;
mod policy_effects;
mod preview;
mod receive;
mod remote;
mod rights;
mod routes;
mod scheduled;
mod send;
mod session;
mod settings;
mod shapes;
mod sites;
mod status;
mod stores;
mod streams;
mod topics;
mod trace;
mod transactions;
mod upgrade;
mod users;
mod warnings;

pub use crate::handoff::admin::{AdminCall, AdminError, AdminHandle, ReloadCall};
pub use answers::Answers;
pub use backups::Backups;
pub(crate) use connections::{Limits, Places, Visitor};
pub(crate) use console::routes as console_routes;
pub(crate) use console_logins::{ConsoleLogins, LoginTable};
pub(crate) use invitations::Reach;
pub(crate) use members::{Founder, Joined, Joining, charts_route, member_routes, state_of_elected};
pub use metrics::{Metric, metric_list};
pub(crate) use metrics::{Process, follower_metrics};
pub(crate) use node::ManagementNode;
pub(crate) use origin::Origin;
pub(crate) use receive::{Connector, Receivers};
pub(crate) use remote::answer_remote;
pub(crate) use rights::refuse_unless_allowed;
pub use routes::{Path, paths};
pub(crate) use sites::{Forks, Leaderless};
pub(crate) use streams::compare_streams;
pub(crate) use upgrade::{is_websocket_client, with_websockets};

use crate::auth::login::{Logins, Users};
use crate::cluster::MemberGate;
use crate::stats::Statistics;
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::{Method, Uri};
use axum::middleware::{from_fn_with_state, map_response_with_state};
use axum::routing::{get, post};
use errors::ApiError;
use postroad_config::SecurityMode;
use postroad_model::settings::Defaults;
use std::sync::Arc;
use std::time::Instant;

/// Bytes of a request's body at most.
const MAX_BODY_BYTES: usize = 1 << 20;

/// Facts about the process, and the logins, for the HTTP interface.
#[derive(Clone, Debug)]
pub struct ServerInfo {
    /// The broker's name.
    pub name: String,
    /// The program's version.
    pub version: String,
    /// When the broker started.
    pub started: Instant,
    /// The users who may use the interface. Health checks are open to everybody.
    pub logins: Logins,
    /// Defaults for definitions that are created over HTTP, in place of the engine's. The broker itself sets none.
    pub defaults: Arc<Defaults>,
    /// Sources of backups.
    pub backups: Backups,
    /// Places for large answers.
    pub answers: Answers,
    /// Without logins: whether requests may name any host, not only an IP address or `localhost`. For listeners that
    /// others reach by names which the broker can't know.
    pub any_host: bool,
    /// The table of statistics.
    pub(crate) statistics: Statistics,
    /// The audit log.
    pub(crate) audit: crate::audit::Audit,
    /// Its disk and memory.
    pub(crate) machine: crate::stats::Machine,
    /// Facts about the other brokers.
    pub(crate) network: Arc<tokio::sync::Mutex<overview::Networks>>,
    /// The logins of consoles.
    pub(crate) sessions: ConsoleLogins,
    /// How other brokers reach this one.
    pub(crate) reach: Reach,
    /// The way to the other members, if this is one of a cluster.
    pub(crate) gate: Option<MemberGate>,
    /// The way to make a single broker the first member of a cluster.
    pub(crate) founder: Option<Founder>,
    /// The takeovers that the data has been through.
    pub(crate) forks: Arc<Forks>,
    /// Stops the broker if a caller shows a later generation.
    pub(crate) fence: Option<crate::cluster::fencing::Fence>,
    /// The interfaces for ActiveMQ's tools, if they are served.
    pub(crate) tools: Option<(Arc<crate::tools::Tools>, Receivers)>,
}

impl ServerInfo {
    /// A broker that starts now and lets everybody in who can connect.
    #[must_use]
    pub fn new(name: String) -> Self {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let logins = Logins::new(SecurityMode::Open, Users::default());
        Self {
            name,
            version,
            started: Instant::now(),
            logins,
            defaults: Arc::default(),
            any_host: false,
            audit: crate::audit::Audit::default(),
            statistics: Statistics::default(),
            machine: crate::stats::Machine::default(),
            network: Arc::default(),
            sessions: ConsoleLogins::default(),
            backups: Backups::of(None),
            answers: Answers::default(),
            reach: Reach::default(),
            gate: None,
            founder: None,
            forks: Arc::default(),
            fence: None,
            tools: None,
        }
    }
}

/// Parts that every handler has.
#[derive(Clone)]
struct App {
    admin: AdminHandle,
    info: Arc<ServerInfo>,
}

impl App {
    /// The same with [`AdminHandle::unrestricted`].
    fn unrestricted(&self) -> Self {
        Self { admin: self.admin.unrestricted(), info: Arc::clone(&self.info) }
    }
}

/// All routes over one engine.
pub fn router(handle: AdminHandle, info: ServerInfo) -> Router {
    let app = App { admin: handle, info: Arc::new(info) };
    let log = Arc::clone(&app.info.statistics.connections);
    let count = move |response: axum::response::Response| {
        log.count_request(response.status().as_u16());
        std::future::ready(response)
    };
    let guarded = Router::new()
        .route("/metrics", get(metrics::metrics))
        .with_state(app.clone())
        .merge(routes::router(&app))
        .layer(map_response_with_state(app.info.answers.clone(), answers::limit_unread))
        .layer(from_fn_with_state(app.clone(), guard::record_denial))
        .layer(from_fn_with_state(app.clone(), guard::guard))
        .merge(activemq::router(&app));
    let single = app
        .info
        .gate
        .is_none()
        .then(|| Router::new().route(crate::cluster::PACKETS, get(members::no_member)));
    let open = single
        .unwrap_or_default()
        .route(&format!("{}/{{broker}}", crate::cluster::fencing::GENERATION), post(sites::generation))
        .route("/healthz", get(status::healthz))
        .route("/readyz", get(status::readyz))
        .route("/api/v1/session", post(session::log_in))
        .route("/api/v1/session/openid", get(openid::offered).post(openid::begin))
        .route(openid::CALLBACK, get(openid::finish))
        .with_state(app)
        .merge(console::routes());
    with_fallbacks(open.merge(guarded)).layer(axum::middleware::map_response(count))
}

/// The routes for operators of other brokers, who were let in there.
pub(crate) fn remote_router(handle: AdminHandle, info: ServerInfo) -> Router {
    let app = App { admin: handle, info: Arc::new(info) };
    with_fallbacks(routes::router(&app).layer(from_fn_with_state(app, guard::record_denial)))
}

fn with_fallbacks(router: Router) -> Router {
    router
        .fallback(no_such_path)
        .method_not_allowed_fallback(method_not_allowed)
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
}

async fn no_such_path(uri: Uri) -> ApiError {
    ApiError::no_such_path(uri.path())
}

async fn method_not_allowed(method: Method, uri: Uri) -> ApiError {
    ApiError::method_not_allowed(method.as_str(), uri.path())
}

#[cfg(test)]
mod tests;
