//! `/healthz`, `/readyz` and `/api/v1/status`.

use super::App;
use super::body::NoParams;
use super::errors::{ApiError, ApiResult};
use axum::Json;
use postroad_api::ask;
use serde_json::{Value, json};
use std::time::Duration;

/// An engine that takes longer than this for a look at itself is not ready.
const READY_WITHIN: Duration = Duration::from_secs(5);

/// The process answers.
pub(super) async fn healthz() -> Json<Value> {
    Json(json!({ "status": "ok" }))
}

/// The engine answers: recovery is over, and it is not stuck.
pub(super) async fn readyz(app: App) -> ApiResult<Json<Value>> {
    match tokio::time::timeout(READY_WITHIN, app.admin.ask(ask::status())).await {
        Ok(Ok(view)) if view.lacks_voters => Err(ApiError::unavailable(
            "the cluster has fewer voters than [cluster] min_voters requires: start the other members",
        )),
        Ok(Ok(status)) if Duration::from_millis(status.journal_wait_ms) >= READY_WITHIN => {
            Err(ApiError::unavailable("the journal is stalled: check the broker's disk and its log"))
        }
        Ok(answer) => Ok(answer.map(|_| Json(json!({ "status": "ready" })))?),
        Err(_) => Err(ApiError::unavailable("the broker is too busy to respond: check its log")),
    }
}

/// Shows the identity and state of the broker.
pub(super) async fn status(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    let view = app.admin.ask(ask::status()).await?;
    let mut status = serde_json::to_value(&view).unwrap_or_default();
    if let Value::Object(members) = &mut status {
        members.insert("version".to_owned(), app.info.version.as_str().into());
        members.insert("uptime_seconds".to_owned(), app.info.started.elapsed().as_secs().into());
        let machine = app.info.machine.measure();
        members.insert("disk_free_bytes".to_owned(), machine.disk_free_bytes.into());
        members.insert("memory_bytes".to_owned(), machine.memory_bytes.into());
    }
    Ok(Json(status))
}

/// The listeners of this process.
pub(super) async fn listeners(app: App, _: NoParams) -> Json<Value> {
    Json(json!({ "items": app.info.reach.listeners }))
}
