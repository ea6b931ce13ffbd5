//! `/api/v1/aliases`, `remotes`, `broker-aliases`, `links`, `topics`, `streams` and `subscriptions`: definitions that hold no messages, all in one way.

use super::App;
use super::answers::Large;
use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::paging::PageParams;
use super::settings::{drop_name, settings};
use super::shapes;
use crate::handoff::admin::Change;
use axum::Json;
use axum::extract::State;
use axum::response::Response as HttpResponse;
use postroad_api::{DefinitionView, LinkOrder, Request, Response};
use postroad_model::definition::Plain;
use serde::Deserialize;
use serde_json::Value;

pub(super) async fn list<S: Plain + Send>(
    State(app): State<App>,
    Params(page): Params<PageParams>,
) -> ApiResult<Large> {
    let request = |after, limit| Request::ListDefinitions { noun: S::NOUN, after, limit };
    let items = |response| if let Response::Definitions { items } = response { Some(items) } else { None };
    page.in_pieces(&app, request, items, |item| item.name.clone(), shapes::definition).await
}

pub(super) async fn show<S: Plain + Send>(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<Json<Value>> {
    let mut view = shown(app.admin.request(Request::ShowDefinition { noun: S::NOUN, name }).await?)?;
    app.admin.file().place(&mut view.differs);
    Ok(Json(shapes::definition(&view)))
}

pub(super) fn shown(response: Response) -> ApiResult<DefinitionView> {
    match response {
        Response::Definition(view) => Ok(*view),
        _ => Err(ApiError::odd_answer()),
    }
}

/// Creates, or replaces all settings: those that the body leaves out take their defaults.
pub(super) async fn put<S: Plain + Send>(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let definition = settings(&name, &S::default(), &body)?.wrap();
    changed(app.admin.change().await, Request::PutDefinition { name, definition }).await
}

/// Changes what the body names and keeps the rest.
pub(super) async fn alter<S: Plain + Send>(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let change = app.admin.change().await;
    let view = shown(change.read(Request::ShowDefinition { noun: S::NOUN, name: name.clone() }).await?)?;
    let held = S::unwrap(&view.definition).ok_or_else(ApiError::odd_answer)?;
    let definition = settings(&name, held, &body)?.wrap();
    changed(change, Request::PutDefinition { name, definition }).await
}

pub(super) async fn delete<S: Plain + Send>(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<Json<Value>> {
    let change = app.admin.change().await;
    let file = change.file();
    match change.request(Request::DeleteDefinition { noun: S::NOUN, name }).await? {
        Response::Deleted { name } => Ok(Json(shapes::deleted(&name, file.line(S::NOUN, &name)))),
        _ => Err(ApiError::odd_answer()),
    }
}

pub(super) async fn start(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<HttpResponse> {
    changed(app.admin.change().await, Request::Link { name, order: LinkOrder::Start }).await
}

pub(super) async fn stop(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<HttpResponse> {
    changed(app.admin.change().await, Request::Link { name, order: LinkOrder::Stop }).await
}

pub(super) async fn drain(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<HttpResponse> {
    changed(app.admin.change().await, Request::Link { name, order: LinkOrder::Drain }).await
}

/// `?delivered=true&queue=`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Doubt {
    delivered: bool,
    queue: Option<String>,
}

pub(super) async fn resolve(
    State(app): State<App>,
    Names(name): Names<String>,
    Params(Doubt { delivered, queue }): Params<Doubt>,
) -> ApiResult<HttpResponse> {
    let order = LinkOrder::Resolve { queue, delivered };
    changed(app.admin.change().await, Request::Link { name, order }).await
}

pub(super) async fn changed(change: Change<'_>, request: Request) -> ApiResult<HttpResponse> {
    let file = change.file();
    let mut view = shown(change.request(request).await?)?;
    file.place(&mut view.differs);
    Ok(shapes::defined(view.created, shapes::definition(&view)))
}
