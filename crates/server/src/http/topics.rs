//! `/api/v1/topic-strings`: topics by their strings, which no definition needs to name.

use super::App;
use super::answers::Large;
use super::body::{Names, NoParams, Params};
use super::errors::ApiResult;
use super::paging::{PageParams, first_page};
use super::{events, shapes};
use axum::Json;
use postroad_api::ask;
use postroad_model::pattern::{Pattern, Purpose};
use serde_json::{Value, json};

/// What holds for a topic, or for those that a filter matches.
pub(super) async fn status(
    app: App,
    Names(topic): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Large> {
    let limit = page.limit()?;
    let (mut items, next) = app.admin.ask(ask::topic_status(topic, page.after, limit)).await?;
    for item in &mut items {
        item.rate = app
            .info
            .statistics
            .table()
            .pubsub
            .topics
            .get(&*item.topic)
            .map_or(0.0, |line| line.published.rate);
    }
    let mut page = first_page(&items, limit, |item| item.topic.clone(), |item| json!(item));
    page.next = page.next.or(next);
    Ok(page)
}

/// Which subscriptions get what is published on a topic.
pub(super) async fn matches(
    app: App,
    Names(topic): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Json<Value>> {
    let (items, total) =
        app.admin.ask(ask::match_topic(topic, page.limit()?, postroad_api::Leg::default())).await?;
    Ok(Json(json!({ "items": items, "total": total })))
}

/// Deletes the retained publications.
pub(super) async fn clear(app: App, Names(topic): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    events::purge(&app, ask::clear_topic(topic)).await
}

/// The retained publication, as a list of at most one message.
pub(super) async fn retained(app: App, Names(topic): Names<String>, _: NoParams) -> ApiResult<Large> {
    let (items, _) = app.admin.ask(ask::retained(topic)).await?;
    Ok(first_page(&items, 1, |event| event.id.to_string(), shapes::event))
}

#[derive(Debug, Default, serde::Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TailParams {
    /// The id of the last publication that the caller has seen.
    after: u64,
}

/// The latest publications. The first request starts the tail, which ends ten seconds after the last.
pub(super) async fn tail(
    app: App,
    Names(topic): Names<String>,
    Params(params): Params<TailParams>,
) -> ApiResult<Large> {
    // The engine reports a filter that is invalid.
    let topic = Pattern::parse(&topic, Purpose::Subscription).map_or(topic, |it| it.as_str().to_owned());
    let items = app.admin.ask(ask::tail_topic(topic, params.after)).await?;
    let shape = |item: &postroad_api::PublicationView| {
        let mut event = shapes::event(&item.event);
        event["topic"] = json!(item.topic);
        event
    };
    Ok(first_page(&items, items.len(), |item| item.event.id.to_string(), shape))
}
