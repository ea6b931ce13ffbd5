//! `/api/v1/transactions`: XA transactions that are prepared, and wait for their managers (OW-17).

use super::App;
use super::body::{Names, NoParams};
use super::errors::ApiResult;
use axum::Json;
use postroad_api::{Items, ask};
use serde_json::{Value, json};

pub(super) async fn list(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(Items {
        items: app.admin.change().await.ask(ask::list_transactions()).await?,
        next: None
    })))
}

pub(super) async fn commit(app: App, Names(id): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(app.admin.change().await.ask(ask::decide_transaction(id, true)).await?)))
}

pub(super) async fn roll_back(app: App, Names(id): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(app.admin.change().await.ask(ask::decide_transaction(id, false)).await?)))
}
