//! `/api/v1/channels` and `/api/v1/queues`: what both kinds of store have in common.

use super::App;
use super::answers::Large;
use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::ApiResult;
use super::events::{self, BrowseParams};
use super::paging::PageParams;
use super::settings::{drop_name, merge, settings};
use super::shapes;
use crate::handoff::admin::Change;
use axum::Json;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::Response as HttpResponse;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_api::{BodyPiece, SettingsView, StoreKind, ask};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The stores of one kind.
#[derive(Clone)]
pub(super) struct Stores {
    pub(super) app: App,
    pub(super) kind: StoreKind,
}

impl FromRequestParts<Self> for Stores {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(parts: &mut Parts, stores: &Self) -> Result<Self, Self::Rejection> {
        Ok(Self { app: App::from_request_parts(parts, &stores.app).await?, kind: stores.kind })
    }
}

pub(super) async fn list(stores: Stores, Params(page): Params<PageParams>) -> ApiResult<Large> {
    let request = |after, limit| ask::list_stores(stores.kind, after, limit);
    page.in_pieces(&stores.app, request, |store| store.name.clone(), shapes::store).await
}

pub(super) async fn show(stores: Stores, Names(name): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    let mut view = stores.app.admin.ask(ask::show_store(stores.kind, name)).await?;
    stores.app.admin.file().place(&mut view.differs);
    Ok(Json(shapes::store(&view)))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PutParams {
    /// Also a queue beside a channel of its name.
    force: bool,
}

/// Creates, or replaces all settings: those that the body leaves out take their defaults.
pub(super) async fn put(
    stores: Stores,
    Names(name): Names<String>,
    Params(PutParams { force }): Params<PutParams>,
    JsonBody(body): JsonBody,
) -> ApiResult<HttpResponse> {
    let defaults = match stores.kind {
        StoreKind::Channel => SettingsView::Channel(stores.app.info.defaults.channel.clone()),
        StoreKind::Queue => SettingsView::Queue(stores.app.info.defaults.queue.clone()),
    };
    define(stores.app.admin.change().await, name, &defaults, body, force).await
}

/// Changes what the body names and keeps the rest.
pub(super) async fn alter(
    stores: Stores,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<HttpResponse> {
    let change = stores.app.admin.change().await;
    let view = change.read(ask::show_store(stores.kind, name)).await?;
    define(change, view.name, &view.settings, body, true).await
}

async fn define(
    change: Change<'_>,
    name: String,
    base: &SettingsView,
    mut body: Map<String, Value>,
    force: bool,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let request = match base {
        SettingsView::Channel(base) => ask::put_channel(name.clone(), settings(&name, base, &body)?),
        SettingsView::Queue(base) => ask::put_queue(name.clone(), settings(&name, base, &body)?, force),
    };
    let file = change.file();
    let mut view = change.ask(request).await?;
    file.place(&mut view.differs);
    Ok(shapes::defined(view.created, shapes::store(&view)))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct DeleteParams {
    cascade: bool,
    force: bool,
    discard: bool,
}

pub(super) async fn delete(
    stores: Stores,
    Names(name): Names<String>,
    Params(DeleteParams { cascade, force, discard }): Params<DeleteParams>,
) -> ApiResult<Json<Value>> {
    let change = stores.app.admin.change().await;
    let file = change.file();
    let name = change.ask(ask::delete_store(stores.kind, name, cascade, force, discard)).await?;
    Ok(Json(shapes::deleted(&name, file.line(stores.kind.noun(), &name))))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PurgeParams {
    /// Only says how many events that are, and which is the newest: with it as `to`, a purge removes no others.
    dry_run: bool,
}

pub(super) async fn purge(
    stores: Stores,
    Names(name): Names<String>,
    Params(PurgeParams { dry_run }): Params<PurgeParams>,
    JsonBody(body): JsonBody,
) -> ApiResult<Json<Value>> {
    let mut selection = events::selection(&name, &body)?;
    if dry_run {
        let newest = stores.app.admin.ask(ask::show_store(stores.kind, name.clone())).await?.last_event_id;
        let to = *selection.to.get_or_insert(newest);
        let (purged, more) =
            events::count(&stores.app.unrestricted(), (stores.kind, &name), &selection).await?;
        return Ok(Json(json!({ "purged": purged, "more": more, "to": to })));
    }
    events::purge(&stores.app, ask::purge_store(stores.kind, name, selection)).await
}

pub(super) async fn browse(
    stores: Stores,
    Names(name): Names<String>,
    Params(params): Params<BrowseParams>,
) -> ApiResult<Large> {
    let Stores { app, kind } = stores;
    let request = |selection, page| ask::browse_store(kind, name.clone(), selection, page);
    params.show(&app, request).await
}

/// The same with the parameters in the body, where a long filter has room.
pub(super) async fn browse_by_body(
    state: Stores,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<Large> {
    let params = merge("a browse", &name, &BrowseParams::default(), &body)?;
    browse(state, Names(name), Params(params)).await
}

/// Bytes of a body in one answer at most.
const PIECE: usize = 4 << 20;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct BodyParams {
    /// The first byte of the piece.
    from: usize,
    /// Bytes of the piece at most; no more than 4 MiB.
    max: Option<usize>,
}

/// A piece of the body of a message.
pub(super) async fn body(
    Stores { app, kind }: Stores,
    Names((name, id)): Names<(String, u64)>,
    Params(BodyParams { from, max }): Params<BodyParams>,
) -> ApiResult<Json<BodyPiece>> {
    let range = from..from.saturating_add(max.unwrap_or(PIECE).min(PIECE));
    let BodyPiece { form, size, data } = app.admin.ask(ask::body(kind, name, id, range)).await?;
    Ok(Json(BodyPiece { form, size, data: STANDARD.encode(data) }))
}
