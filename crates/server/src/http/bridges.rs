//! `/api/v1/bridges`: definitions whose answers have the state of a connection, and whose changes may delete waiting messages.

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
use postroad_api::{DefinitionView, OnLoss};
use postroad_model::definition::{BridgeSettings, Noun};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

/// `?discard=true`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Discard {
    /// Confirms that messages still pending for the bridge's removed rules may be deleted.
    discard: bool,
}

fn shown(app: &App, mut view: DefinitionView) -> Value {
    app.admin.file().place(&mut view.differs);
    app.admin.bridges.complete(&mut view);
    shapes::definition(&view)
}

pub(super) async fn list(app: App, Params(page): Params<PageParams>) -> ApiResult<Large> {
    let request = |after, limit| ask::list_definitions(Noun::Bridge, after, limit);
    page.in_pieces(&app, request, |item| item.name.clone(), |item| shown(&app, item.clone())).await
}

pub(super) async fn show(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    Ok(Json(shown(&app, app.admin.ask(ask::show_definition(Noun::Bridge, name)).await?)))
}

/// Creates, or replaces all settings: those that the body leaves out take their defaults.
pub(super) async fn put(
    app: App,
    Names(name): Names<String>,
    Params(discard): Params<Discard>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let wanted = with_patterns(&name, &BridgeSettings::default(), body)?;
    let change = app.admin.change().await;
    changed(&app, change, ask::put_bridge(name, wanted, discard.on_loss())).await
}

/// Changes what the body names and keeps the rest.
pub(super) async fn alter(
    app: App,
    Names(name): Names<String>,
    Params(discard): Params<Discard>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let change = app.admin.change().await;
    let wanted: BridgeSettings =
        with_patterns(&name, &change.read(ask::settings(name.clone())).await?, body)?;
    changed(&app, change, ask::put_bridge(name, wanted, discard.on_loss())).await
}

pub(super) async fn delete(
    app: App,
    Names(name): Names<String>,
    Params(discard): Params<Discard>,
) -> ApiResult<Json<Value>> {
    let change = app.admin.change().await;
    let file = change.file();
    let name = change.ask(ask::delete_bridge(name, discard.on_loss())).await?;
    app.admin.bridges.follow().await;
    Ok(Json(shapes::deleted(&name, file.line(Noun::Bridge, &name))))
}

pub(super) async fn start(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    app.admin.bridges.wake(&name);
    changed(&app, app.admin.change().await, ask::enable_bridge(name, true)).await
}

pub(super) async fn stop(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    changed(&app, app.admin.change().await, ask::enable_bridge(name, false)).await
}

async fn changed(app: &App, change: Change<'_>, request: Ask<DefinitionView>) -> ApiResult<HttpResponse> {
    let view = change.ask(request).await?;
    app.admin.bridges.follow().await;
    Ok(shapes::defined(view.created, shown(app, view)))
}

impl Discard {
    const fn on_loss(&self) -> OnLoss {
        if self.discard { OnLoss::Discard } else { OnLoss::Refuse }
    }
}
