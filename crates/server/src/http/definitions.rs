//! `/api/v1/aliases`, `remotes`, `broker-aliases`, `links`, `topics`, `streams` and `subscriptions`: definitions that hold no messages, all in one way.

use super::App;
use super::answers::Large;
use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::ApiResult;
use super::paging::PageParams;
use super::settings::{drop_name, with_patterns};
use super::shapes;
use crate::handoff::admin::Change;
use axum::Json;
use axum::response::Response as HttpResponse;
use postroad_api::ask::{self, Ask};
use postroad_api::{DefinitionView, LinkOrder, LinkState, LinkView};
use postroad_model::definition::{Noun, Plain};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Duration, Instant};

pub(super) async fn list<S: Plain + Send>(app: App, Params(page): Params<PageParams>) -> ApiResult<Large> {
    let request = |after, limit| ask::list_definitions(S::NOUN, after, limit);
    page.in_pieces(&app, request, |item| item.name.clone(), shapes::definition).await
}

pub(super) async fn show<S: Plain + Send>(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    let mut view = app.admin.ask(ask::show_definition(S::NOUN, name)).await?;
    app.admin.file().place(&mut view.differs);
    Ok(Json(shapes::definition(&view)))
}

/// Creates, or replaces all settings: those that the body leaves out take their defaults.
pub(super) async fn put<S: Plain + Send>(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let definition = with_patterns(&name, &S::default(), body)?.wrap();
    changed(app.admin.change().await, ask::put_definition(name, definition)).await
}

/// Changes what the body names and keeps the rest.
pub(super) async fn alter<S: Plain + Send>(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let change = app.admin.change().await;
    let held: S = change.read(ask::settings(name.clone())).await?;
    let definition = with_patterns(&name, &held, body)?.wrap();
    changed(change, ask::put_definition(name, definition)).await
}

pub(super) async fn delete<S: Plain + Send>(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    let change = app.admin.change().await;
    let file = change.file();
    let name = change.ask(ask::delete_definition(S::NOUN, name)).await?;
    Ok(Json(shapes::deleted(&name, file.line(S::NOUN, &name))))
}

pub(super) async fn start(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    changed(app.admin.change().await, ask::order_link(name, LinkOrder::Start)).await
}

pub(super) async fn stop(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    changed(app.admin.change().await, ask::order_link(name, LinkOrder::Stop)).await
}

pub(super) async fn drain(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    let mut view = app.admin.change().await.ask(ask::order_link(name.clone(), LinkOrder::Drain)).await?;
    // A link without a backlog is stopped in the response, although it first settles with its peer.
    let is_settling = |link: &LinkView| {
        link.state == LinkState::Draining && link.neighbour.is_some() && link.waiting + link.given == 0
    };
    let deadline = Instant::now() + Duration::from_secs(3);
    while view.link.as_deref().is_some_and(is_settling) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(10)).await;
        view = app.admin.ask(ask::show_definition(Noun::Link, name.clone())).await?;
    }
    app.admin.file().place(&mut view.differs);
    Ok(shapes::defined(false, shapes::definition(&view)))
}

/// `?delivered=true&queue=`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Doubt {
    delivered: bool,
    queue: Option<String>,
}

pub(super) async fn resolve(
    app: App,
    Names(name): Names<String>,
    Params(Doubt { delivered, queue }): Params<Doubt>,
) -> ApiResult<HttpResponse> {
    let order = LinkOrder::Resolve { queue, delivered };
    changed(app.admin.change().await, ask::order_link(name, order)).await
}

pub(super) async fn changed(change: Change<'_>, request: Ask<DefinitionView>) -> ApiResult<HttpResponse> {
    let file = change.file();
    let mut view = change.ask(request).await?;
    file.place(&mut view.differs);
    Ok(shapes::defined(view.created, shapes::definition(&view)))
}
