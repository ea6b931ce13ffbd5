//! `/api/v1/topic-strings`: topics by their strings, which no definition needs to name.

use super::App;
use super::answers::Large;
use super::body::{Names, NoParams, Params};
use super::errors::ApiResult;
use super::events;
use super::paging::PageParams;
use axum::Json;
use postroad_api::ask;
use serde_json::{Value, json};

/// What holds for a topic, or for those that a filter matches.
pub(super) async fn status(
    app: App,
    Names(topic): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Large> {
    let limit = page.limit()?;
    let (items, next) = app.admin.ask(ask::topic_status(topic, page.after, limit)).await?;
    let mut page = Large::default();
    items.iter().for_each(|item| page.push(&json!(item)));
    page.next = next;
    Ok(page)
}

/// Which subscriptions get what is published on a topic.
pub(super) async fn matches(
    app: App,
    Names(topic): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Json<Value>> {
    let (items, total) = app.admin.ask(ask::match_topic(topic, page.limit()?)).await?;
    Ok(Json(json!({ "items": items, "total": total })))
}

/// Deletes the retained publications.
pub(super) async fn clear(app: App, Names(topic): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    events::purge(&app, ask::clear_topic(topic)).await
}
