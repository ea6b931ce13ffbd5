//! `/api/v1/deleted`: deleted queues and channels that can be brought back (UND-1).

use super::body::{Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::{App, shapes};
use axum::Json;
use axum::extract::State;
use postroad_api::{ConsoleRequest, DeletedRequest, Request, Response};
use serde::Deserialize;
use serde_json::{Value, json};

/// `?name=`: another name than the one that the store had.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct UndeleteParams {
    name: Option<String>,
}

pub(super) async fn list(
    State(app): State<App>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<Json<Value>> {
    ask(&app, DeletedRequest::List).await
}

pub(super) async fn undelete(
    State(app): State<App>,
    Names(number): Names<u64>,
    Params(UndeleteParams { name }): Params<UndeleteParams>,
) -> ApiResult<Json<Value>> {
    ask(&app, DeletedRequest::Undelete { number, name }).await
}

pub(super) async fn forget(
    State(app): State<App>,
    Names(number): Names<u64>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<Json<Value>> {
    ask(&app, DeletedRequest::Forget { number }).await
}

async fn ask(app: &App, request: DeletedRequest) -> ApiResult<Json<Value>> {
    match app.admin.change().await.request(Request::Console(ConsoleRequest::Deleted(request))).await? {
        Response::Kept { items } => Ok(Json(json!({ "items": items }))),
        Response::Store(view) => Ok(Json(shapes::store(&view))),
        Response::Deleted { name } => Ok(Json(shapes::deleted(&name, None))),
        _ => Err(ApiError::odd_answer()),
    }
}
