//! `/api/v1/topic-strings`: topics by their strings, which no definition needs to name.

use super::App;
use super::answers::Large;
use super::body::{Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::events;
use super::paging::PageParams;
use axum::Json;
use axum::extract::State;
use postroad_api::{Request, Response, TopicRequest};
use serde_json::{Value, json};

/// What holds for a topic, or for those that a filter matches.
pub(super) async fn status(
    State(app): State<App>,
    Names(topic): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Large> {
    let limit = page.limit()?;
    let request = Request::Topic(TopicRequest::Status { topic, after: page.after, limit });
    let Response::Topics { items, next } = app.admin.request(request).await? else {
        return Err(ApiError::odd_answer());
    };
    let mut page = Large::default();
    items.iter().for_each(|item| page.push(&json!(item)));
    page.next = next;
    Ok(page)
}

/// Which subscriptions get what is published on a topic.
pub(super) async fn matches(
    State(app): State<App>,
    Names(topic): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Json<Value>> {
    let request = Request::Topic(TopicRequest::Match { topic, limit: page.limit()? });
    match app.admin.request(request).await? {
        Response::Matches { items, total } => Ok(Json(json!({ "items": items, "total": total }))),
        _ => Err(ApiError::odd_answer()),
    }
}

/// Deletes the retained publications.
pub(super) async fn clear(
    State(app): State<App>,
    Names(topic): Names<String>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<Json<Value>> {
    events::purged(&app.admin.request(Request::Topic(TopicRequest::Clear { topic })).await?)
}
