//! `/api/v1/deleted`: deleted queues and channels that can be brought back (UND-1).

use super::body::{Names, NoParams, Params};
use super::errors::ApiResult;
use super::{App, shapes};
use axum::Json;
use postroad_api::{Items, ask};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

/// `?name=`: another name than the one that the store had.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct UndeleteParams {
    name: Option<String>,
}

pub(super) async fn list(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(Items { items: app.admin.change().await.ask(ask::list_deleted()).await?, next: None })))
}

pub(super) async fn undelete(
    app: App,
    Names(number): Names<u64>,
    Params(UndeleteParams { name }): Params<UndeleteParams>,
) -> ApiResult<Json<Value>> {
    Ok(Json(shapes::store(&app.admin.change().await.ask(ask::undelete(number, name)).await?)))
}

pub(super) async fn forget(app: App, Names(number): Names<u64>, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(shapes::deleted(&app.admin.change().await.ask(ask::forget_deleted(number)).await?, None)))
}
