//! `/api/v1/network`: the other brokers, their consumers, and the routes to them.

use super::App;
use super::answers::Large;
use super::body::{Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::paging::{PageParams, first_page};
use axum::Json;
use postroad_api::{
    ActivityView, DemandView, Disposal, InstanceView, Items, NetworkBrokerView, Retirement, ask,
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

/// `?queue=`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TopologyParams {
    /// Lists only the brokers that may hold messages of this queue, and omits the links.
    queue: Option<String>,
    /// With `queue`: lists only unreachable brokers. Each broker's `via` then names the local link to it, if that link's filters allow
    /// the queue.
    unreachable: bool,
}

/// The brokers of the network, the links between them, and the way to each.
pub(super) async fn topology(
    app: App,
    Params(TopologyParams { queue, unreachable }): Params<TopologyParams>,
) -> ApiResult<Json<Value>> {
    let only_unreachable = unreachable && queue.is_some();
    let is_for_queue = queue.is_some();
    let mut topology = app.admin.ask(queue.map_or_else(ask::topology, ask::sharing)).await?;
    if is_for_queue {
        // A user who may view only the queue can't read `/status`.
        let status = app.admin.ask(ask::status()).await?;
        topology.here =
            Some(NetworkBrokerView { name: status.name, id: status.broker_id, ..Default::default() });
    }
    topology.brokers.retain(|broker| !only_unreachable || broker.id.is_empty());
    Ok(Json(json!(topology)))
}

/// Which brokers have consumers, and for what.
pub(super) async fn demand(app: App, Params(page): Params<PageParams>) -> ApiResult<Large> {
    let limit = page.limit()?;
    let mut items = app.admin.ask(ask::demand()).await?;
    items.sort_by_cached_key(cursor);
    items.retain(|item| page.after.as_ref().is_none_or(|after| cursor(item) > *after));
    Ok(first_page(&items, limit, cursor, |item| json!(item)))
}

/// The instances of advertised names, by name and broker.
pub(super) async fn instances(app: App, Params(page): Params<PageParams>) -> ApiResult<Large> {
    // A space sorts before every character of a name.
    let cursor = |it: &InstanceView| format!("{} {}", it.name, it.broker);
    let limit = page.limit()?;
    let mut items = app.admin.ask(ask::instances()).await?;
    items.sort_by_cached_key(cursor);
    items.retain(|item| page.after.as_ref().is_none_or(|after| cursor(item) > *after));
    Ok(first_page(&items, limit, cursor, |item| json!(item)))
}

/// Makes other brokers avoid the advertised instances of this one.
pub(super) async fn suspend(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(app.admin.ask(ask::suspend(true)).await?)))
}

/// Ends that.
pub(super) async fn resume(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(app.admin.ask(ask::suspend(false)).await?)))
}

/// `?passed=A,B`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RouteParams {
    passed: String,
}

/// Over which links messages of a queue go to consumers at other brokers.
pub(super) async fn routes(
    app: App,
    Names(queue): Names<String>,
    Params(RouteParams { passed }): Params<RouteParams>,
) -> ApiResult<Json<Value>> {
    let passed = passed.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect();
    Ok(Json(json!(Items { items: app.admin.ask(ask::routes(queue, passed)).await?, next: None })))
}

/// Messages that can't go to the brokers which want them.
pub(super) async fn resting(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(json!(Items { items: app.admin.ask(ask::resting()).await?, next: None })))
}

/// The work in progress at this broker and on its links.
pub(super) async fn activity(app: App, _: NoParams) -> ApiResult<Json<ActivityView>> {
    Ok(Json(app.admin.ask(ask::activity()).await?))
}

/// The place in the list. Neither kinds nor names of brokers hold a blank.
fn cursor(item: &DemandView) -> String {
    format!("{} {} {}", item.kind, item.name, item.broker)
}

/// `?to=&discard=&only_here=`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RetireParams {
    to: Option<String>,
    discard: Option<u64>,
    only_here: bool,
}

/// What waits here for a broker that is gone.
pub(super) async fn waiting(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    retirement(&app, Retirement { name, disposal: None, only_here: true }).await
}

/// Retires a broker for good.
pub(super) async fn retire(
    app: App,
    Names(name): Names<String>,
    Params(RetireParams { to, discard, only_here }): Params<RetireParams>,
) -> ApiResult<Json<Value>> {
    let disposal = match (to, discard) {
        (Some(_), Some(_)) => {
            return Err(ApiError::bad_value(
                "query",
                "discard",
                "specify either 'to' or 'discard', not both",
            ));
        }
        (Some(to), None) => Disposal::Redirect(to),
        (None, Some(most)) => Disposal::Discard(most),
        (None, None) => Disposal::DeadLetters,
    };
    retirement(&app, Retirement { name, disposal: Some(disposal), only_here }).await
}

async fn retirement(app: &App, order: Retirement) -> ApiResult<Json<Value>> {
    Ok(Json(json!(app.admin.ask(ask::retire(order)).await?)))
}
