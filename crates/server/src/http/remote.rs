//! `/api/v1/at/BROKER/…`: the same questions, asked of another broker of the network. The request crosses the links with its
//! user's permissions, and the broker that is meant hands it to its own routes (AU-27).

use super::App;
use super::errors::{ApiError, ApiResult};
use crate::handoff::admin::AdminHandle;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request as HttpRequest;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response as HttpResponse};
use axum::{Json, Router};
use postroad_access::Grants;
use postroad_api::{Origin, ask};
use postroad_engine::RemoteRequest;
use postroad_model::login::user_name;
use postroad_model::percent::percent_decoded;
use postroad_model::refusal::{Code, Refusal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::cell::LazyCell;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tower::Service;

/// Bytes of an answer that crosses links.
pub(super) const MAX_ANSWER: usize = 256 * 1024;
/// How long the own routes may take for an answer. The asker has given up by then.
const WITHIN: Duration = Duration::from_secs(5);
/// Where all routes are.
pub(super) const ROOT: &str = "/api/v1";

/// A request that came over links, as the layer of each route sees it.
#[derive(Clone, Debug)]
pub(super) struct FromAfar {
    /// The operator and the broker where he logged in: `ops@hamburg`.
    pub(super) user: String,
    pub(super) may_manage: bool,
    /// The source of the user's permissions; `None` if only the links limit it.
    pub(super) origin: Option<Origin>,
}

/// A request on its way.
#[derive(Debug, Serialize, Deserialize)]
struct Carried {
    method: String,
    /// Below [`ROOT`], with the query.
    path: String,
    body: String,
    principal: Principal,
}

/// The user of a request.
#[derive(Debug, Serialize, Deserialize)]
struct Principal {
    /// `USER@BROKER`.
    name: String,
    /// Its permissions at its own broker; `None` if it may do everything there.
    grants: Option<Grants>,
}

/// An answer on its way.
#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    status: u16,
    body: Value,
}

/// Passes a request on, and the answer back.
pub(super) async fn ask(app: App, request: HttpRequest) -> ApiResult<HttpResponse> {
    if request.extensions().get::<FromAfar>().is_some() {
        let text = "a request can be forwarded only once: send it directly to the target broker";
        return Err(Refusal::new(Code::NotSupported, "request", text).into());
    }
    let whole = request.uri().path_and_query().map_or("", |path| path.as_str()).to_owned();
    let below = whole.strip_prefix(ROOT).and_then(|path| path.strip_prefix("/at/")).unwrap_or_default();
    let (broker, path) = below.split_once('/').ok_or_else(|| ApiError::no_such_path(&whole))?;
    let broker = percent_decoded(broker);
    let method = request.method().to_string();
    let body = to_bytes(request.into_body(), MAX_ANSWER).await;
    let body = body
        .map_err(|_| ApiError::body_too_large("a request to another broker can't exceed 256 KiB".into()))?;
    let body = String::from_utf8_lossy(&body).into_owned();
    let user = format!("{}@{}", app.admin.principal().map_or("operator", user_name), app.info.name);
    let Answer { status, body } = asked(&app.admin, broker, user, (method, format!("/{path}"), body)).await?;
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    Ok((status, Json(body)).into_response())
}

/// Fetches a page of another broker.
///
/// # Errors
/// Why it does not.
pub(super) async fn look(admin: &AdminHandle, name: &str, broker: String, path: &str) -> ApiResult<Value> {
    let user = format!("{}@{name}", admin.principal().map_or("console", user_name));
    let Answer { status, body } =
        asked(admin, broker, user, ("GET".to_owned(), path.to_owned(), String::new())).await?;
    if status == 200 {
        return Ok(body);
    }
    let why = body.get("message").and_then(Value::as_str).unwrap_or("failed to read the broker's response");
    Err(ApiError::unavailable(why))
}

/// Sends a request with the permissions of the handle's principal.
async fn asked(
    admin: &AdminHandle,
    broker: String,
    name: String,
    (method, path, body): (String, String, String),
) -> ApiResult<Answer> {
    let grants = match admin.principal() {
        Some(principal) => admin.ask(ask::grants(principal.to_owned())).await?.map(Arc::unwrap_or_clone),
        None => None,
    };
    let text = json!(Carried { method, path, body, principal: Principal { name, grants } });
    let answer = admin.ask(ask::ask_broker(broker, text.to_string())).await?;
    serde_json::from_str(&answer).map_err(|_| ApiError::internal())
}

/// Answers what operators of other brokers ask of this one, until the broker stops. Runs within a `LocalSet`.
pub(crate) async fn answer_remote(
    mut requests: mpsc::UnboundedReceiver<RemoteRequest>,
    routes: impl FnOnce() -> Router,
    admin: AdminHandle,
) {
    // A broker without links never needs them.
    let routes = LazyCell::new(routes);
    while let Some(request) = requests.recv().await {
        let (routes, admin) = (Router::clone(&routes), admin.clone());
        crate::tasks::spawn_local(async move {
            let answering = answer(routes, &request);
            let answer = tokio::time::timeout(WITHIN, answering).await.unwrap_or_else(|_| {
                refused(
                    StatusCode::SERVICE_UNAVAILABLE,
                    "UNAVAILABLE",
                    "timed out waiting for the broker's response",
                )
            });
            let text = json!(answer).to_string();
            // A broker that stops expects no answer.
            let _ = admin.ask(ask::answer_broker(request.number, text)).await;
        });
    }
}

async fn answer(mut routes: Router, request: &RemoteRequest) -> Answer {
    let Ok(Carried { method, path, body, principal }) = serde_json::from_str(&request.text) else {
        let text = "the request can't be read: check that both brokers run the same version";
        return refused(StatusCode::BAD_REQUEST, "BAD_VALUE", text);
    };
    let origin = principal.grants.map(|grants| Origin::Peer(Arc::new(grants)));
    let carried =
        HttpRequest::builder().method(method.as_str()).uri(format!("{ROOT}{path}")).body(Body::from(body));
    let Ok(mut carried) = carried else {
        return refused(StatusCode::BAD_REQUEST, "BAD_VALUE", "the request's path or method is invalid");
    };
    carried.extensions_mut().insert(FromAfar {
        user: principal.name,
        may_manage: request.may_manage,
        origin,
    });
    let Ok(response) = super::paging::OVER_LINK.scope((), routes.call(carried)).await;
    let status = response.status().as_u16();
    let body: Result<Bytes, _> = to_bytes(response.into_body(), MAX_ANSWER).await;
    match body.ok().map(|body| serde_json::from_slice(&body)) {
        Some(Ok(body)) => Answer { status, body },
        Some(Err(_)) => {
            refused(StatusCode::BAD_REQUEST, "NOT_SUPPORTED", "only JSON can be forwarded over links")
        }
        None => {
            let text = "the response exceeds the 256 KiB limit for links: request fewer items";
            refused(StatusCode::PAYLOAD_TOO_LARGE, "ANSWER_TOO_LARGE", text)
        }
    }
}

fn refused(status: StatusCode, code: &str, message: &str) -> Answer {
    let body = json!({ "code": code, "message": message, "object": "request", "detail": null });
    Answer { status: status.as_u16(), body }
}
