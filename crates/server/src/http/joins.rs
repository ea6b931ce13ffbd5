//! `/api/v1/joins`.

use super::App;
use super::answers::Large;
use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::ApiResult;
use super::paging::{first_page, limit};
use super::preview::preview;
use super::settings::{drop_name, settings, take_name};
use super::shapes;
use crate::handoff::admin::AdminError;
use axum::Json;
use axum::response::{IntoResponse, Response as HttpResponse};
use postroad_api::{JoinView, Remarks, ask};
use postroad_model::definition::Noun;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::JoinSettings;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ListParams {
    store: Option<String>,
    limit: Option<usize>,
    after: Option<String>,
}

pub(super) async fn list(app: App, Params(params): Params<ListParams>) -> ApiResult<Large> {
    let limit = limit(params.limit, 500)?;
    let items = app.admin.ask(ask::page_joins(params.store, params.after, limit + 1)).await?;
    let table = app.info.statistics.table();
    let rated = |view: &JoinView| {
        let mut join = shapes::join(view);
        join["rate"] = table.join(&view.name).map_or(0.0, |line| line.forwarded.rate()).into();
        join
    };
    Ok(first_page(&items, limit, |join| join.name.clone(), rated))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct CreateParams {
    /// Reports the effect without making changes.
    dry_run: bool,
}

pub(super) async fn create(
    app: App,
    Params(CreateParams { dry_run }): Params<CreateParams>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    let name = take_name(&mut body)?;
    let settings = joined("join", &JoinSettings::default(), &body)?;
    if dry_run {
        return Ok(preview(&app, name.as_deref(), &settings).await?.into_response());
    }
    Ok(answered(&app, app.admin.change().await.ask(ask::create_join(name, settings)).await?))
}

pub(super) async fn show(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    let mut view = app.admin.ask(ask::show_join(name)).await?;
    app.admin.file().place(&mut view.differs);
    Ok(Json(shapes::join(&view)))
}

/// Creates, or replaces all settings that can change.
pub(super) async fn put(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let settings = joined(&name, &JoinSettings::default(), &body)?;
    let mut change = app.admin.change().await;
    let exists = match change.read(ask::show_join(name.clone())).await {
        Ok(_) => true,
        Err(AdminError::Refused(refusal)) if refusal.code == Code::JoinNotFound => false,
        Err(error) => return Err(error.into()),
    };
    let request = if exists {
        change.end_drain(&name);
        ask::alter_join(name, settings)
    } else {
        ask::create_join(Some(name), settings)
    };
    Ok(answered(&app, change.ask(request).await?))
}

/// Changes what the body names and keeps the rest.
pub(super) async fn alter(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let mut change = app.admin.change().await;
    let view = change.read(ask::show_join(name.clone())).await?;
    let settings = joined(&name, &view.settings, &body)?;
    if body.contains_key("enabled") {
        change.end_drain(&name);
    }
    Ok(answered(&app, change.ask(ask::alter_join(name, settings)).await?))
}

/// Settings of a join, which can't do without a destination.
fn joined(name: &str, base: &JoinSettings, body: &Map<String, Value>) -> ApiResult<JoinSettings> {
    let settings = settings(name, base, body)?;
    if settings.destination.is_empty() {
        let text = "a join requires a destination: specify a channel or queue";
        return Err(Refusal::new(Code::JoinNoDestination, name, text).into());
    }
    Ok(settings)
}

fn answered(app: &App, mut view: JoinView) -> HttpResponse {
    app.admin.file().place(&mut view.differs);
    shapes::defined(view.created, shapes::join(&view))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct DeleteParams {
    drain: bool,
    discard: bool,
}

pub(super) async fn delete(
    app: App,
    Names(name): Names<String>,
    Params(DeleteParams { drain, discard }): Params<DeleteParams>,
) -> ApiResult<Json<Value>> {
    let mut change = app.admin.change().await;
    // Another join may take the name. One whose deletion is refused is still to be paused after its drain.
    if discard && !drain {
        change.end_drain(&name);
    }
    let file = change.file();
    let (name, not_forwarded) = change.ask(ask::delete_join(name, drain, discard)).await?;
    if !discard && !drain {
        app.admin.change().await.end_drain(&name);
    }
    let (line, not_forwarded) = (file.line(Noun::Join, &name), Some(not_forwarded));
    Ok(Json(json!(Remarks { name, line, not_forwarded, ..Remarks::default() })))
}

pub(super) async fn pause(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    enable(&app, name, false).await
}

pub(super) async fn resume(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    enable(&app, name, true).await
}

async fn enable(app: &App, name: String, enabled: bool) -> ApiResult<HttpResponse> {
    let mut change = app.admin.change().await;
    change.end_drain(&name);
    Ok(answered(app, change.ask(ask::enable_join(name, enabled)).await?))
}

/// Forwards what waits and leaves the join as it was. One that runs does so by itself; a paused one is resumed for
/// the purpose. `lag_events` of the answer says what is left.
pub(super) async fn drain(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<HttpResponse> {
    // A task of its own: it must pause the join again even if the caller has gone.
    match tokio::spawn(super::drain::drain(app.admin.clone(), name)).await {
        Ok(view) => Ok(answered(&app, view?)),
        Err(_) => Err(AdminError::Stopped.into()),
    }
}
