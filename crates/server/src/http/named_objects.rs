//! `/api/v1/channels/{channel}/named-objects` for native objects, `/api/v1/subscriptions` for those that clients
//! made, `/api/v1/named-objects` for all.

use super::App;
use super::answers::Large;
use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::events::{self, BrowseParams};
use super::paging::{PageParams, first_page, limit};
use super::policies::{patched, replaced};
use super::settings::{drop_name, take_name};
use super::shapes;
use axum::Json;
use axum::response::Response as HttpResponse;
use postroad_api::{ObjectChange, ObjectQuery, ObjectRate, ObjectView, Selection, ask};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

/// A named object as a path names it.
pub(super) struct Key {
    channel: String,
    owner: Option<String>,
    name: String,
}

/// The names in the path of a native object.
#[derive(Deserialize)]
pub(super) struct Native {
    channel: String,
    name: String,
}

/// The names in the path of any subscription. The owner is `client:ID`, `global` for one that clients without an id share, or `native`.
#[derive(Deserialize)]
pub(super) struct Owned {
    channel: String,
    owner: String,
    name: String,
}

/// The names in a path that leads to a named object.
pub(super) trait ObjectPath {
    fn key(self) -> ApiResult<Key>;
}

impl ObjectPath for Native {
    fn key(self) -> ApiResult<Key> {
        Ok(Key { channel: self.channel, owner: None, name: self.name })
    }
}

impl ObjectPath for Owned {
    fn key(self) -> ApiResult<Key> {
        if self.owner == "native" {
            return Native { channel: self.channel, name: self.name }.key();
        }
        // A blank id stands for all clients that have none.
        let client = if self.owner == "global" { Some("") } else { self.owner.strip_prefix("client:") };
        let Some(client) = client else {
            let text = format!("invalid owner '{}': expected client:ID, global or native", self.owner);
            return Err(ApiError::bad_value(&self.owner, "owner", text));
        };
        Ok(Key { channel: self.channel, owner: Some(client.to_owned()), name: self.name })
    }
}

pub(super) async fn list(
    app: App,
    Names(channel): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Large> {
    let query = ObjectQuery { channel: Some(channel), by_id: true, ..ObjectQuery::default() };
    listed(&app, &query, page.limit()?, page.after).await
}

/// Which of all named objects.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ObjectParams {
    channel: Option<String>,
    owner: Option<String>,
    /// Lists only objects whose channel, owner or name contains this text.
    r#match: Option<String>,
    limit: Option<usize>,
    after: Option<String>,
}

impl ObjectParams {
    async fn listed(self, app: &App, only_subscriptions: bool) -> ApiResult<Large> {
        let text = self.r#match.map(|text| text.to_lowercase());
        let query =
            ObjectQuery { channel: self.channel, owner: self.owner, text, only_subscriptions, by_id: false };
        listed(app, &query, limit(self.limit, 500)?, self.after).await
    }
}

pub(super) async fn list_all(app: App, Params(params): Params<ObjectParams>) -> ApiResult<Large> {
    params.listed(&app, false).await
}

pub(super) async fn list_subscriptions(app: App, Params(params): Params<ObjectParams>) -> ApiResult<Large> {
    params.listed(&app, true).await
}

async fn listed(app: &App, query: &ObjectQuery, limit: usize, mut after: Option<String>) -> ApiResult<Large> {
    let cursor = |object: &ObjectView| query.cursor(&object.channel, &object.id);
    let mut items = Vec::new();
    // An answer lacks the objects that were deleted while it was counted, so only an empty one ends the list.
    while items.len() <= limit {
        let mut more =
            app.admin.ask(ask::page_objects(query.clone(), after, limit + 1 - items.len())).await?;
        more.sort_by_cached_key(cursor);
        let Some(last) = more.last() else { break };
        after = Some(cursor(last));
        items.append(&mut more);
    }
    let items: Vec<_> = items.into_iter().map(|view| with_rates(app, view)).collect();
    Ok(first_page(&items, limit, cursor, shapes::object))
}

fn with_rates(app: &App, view: ObjectView) -> ObjectView {
    match app.info.statistics.table().pubsub.subscriptions.get(&view.number) {
        Some(line) => {
            ObjectView { rate: ObjectRate { added: line.added.rate, delivered: line.delivered.rate }, ..view }
        }
        None => view,
    }
}

pub(super) async fn create(
    app: App,
    Names(channel): Names<String>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    let Some(name) = take_name(&mut body)? else {
        return Err(ApiError::bad_value(&channel, "name", "a named object requires a name"));
    };
    define(&app, channel, name, &body).await
}

/// Creates; the same again changes nothing, other attributes are refused (NO-11).
pub(super) async fn put(
    app: App,
    Names(Native { channel, name }): Names<Native>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    define(&app, channel, name, &body).await
}

async fn define(
    app: &App,
    channel: String,
    name: String,
    body: &Map<String, Value>,
) -> ApiResult<HttpResponse> {
    let settings = replaced(app, &channel, &name, body).await?;
    let view = app.admin.ask(ask::create_object(channel, name, settings)).await?;
    Ok(shapes::defined(view.created, shapes::object(&view)))
}

pub(super) async fn show<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    let Key { channel, owner, name } = path.key()?;
    Ok(Json(shapes::object(&with_rates(&app, app.admin.ask(ask::show_object(channel, owner, name)).await?))))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct DeleteParams {
    force: bool,
    discard: bool,
}

pub(super) async fn delete<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    Params(DeleteParams { force, discard }): Params<DeleteParams>,
) -> ApiResult<Json<Value>> {
    let Key { channel, owner, name } = path.key()?;
    let name = app.admin.ask(ask::delete_object(channel, owner, name, force, discard)).await?;
    Ok(Json(shapes::deleted(&name, None)))
}

pub(super) async fn browse<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    Params(params): Params<BrowseParams>,
) -> ApiResult<Large> {
    let Key { channel, owner, name } = path.key()?;
    let request =
        |selection, page| ask::browse_object(channel.clone(), owner.clone(), name.clone(), selection, page);
    params.show(&app, request).await
}

pub(super) async fn purge<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<Json<Value>> {
    let Key { channel, owner, name } = path.key()?;
    let selection = events::selection(&name, &body)?;
    events::purge(&app, ask::purge_object(channel, owner, name, selection)).await
}

/// Changes the settings that the body names. The object keeps what it owes.
pub(super) async fn alter(
    app: App,
    Names(Native { channel, name }): Names<Native>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<Json<Value>> {
    drop_name(&name, &mut body)?;
    let change = app.admin.change().await;
    let held = change.read(ask::show_object(channel.clone(), None, name.clone())).await?;
    let settings = ObjectChange::Settings(Box::new(patched(&name, &held.settings, held.inheritance, &body)?));
    Ok(Json(shapes::object(&change.ask(ask::change_object(channel, None, name, settings)).await?)))
}

async fn changed<P: ObjectPath>(app: &App, path: P, change: ObjectChange) -> ApiResult<Json<Value>> {
    let Key { channel, owner, name } = path.key()?;
    Ok(Json(shapes::object(&app.admin.ask(ask::change_object(channel, owner, name, change)).await?)))
}

/// It collects events, and gives none to its consumers.
pub(super) async fn pause<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    changed(&app, path, ObjectChange::Enabled(false)).await
}

pub(super) async fn resume<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    changed(&app, path, ObjectChange::Enabled(true)).await
}

pub(super) async fn detach<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    changed(&app, path, ObjectChange::Detached).await
}

/// A whole number of a body that has nothing else.
fn only(body: &Map<String, Value>, names: &[&'static str]) -> ApiResult<(&'static str, u64)> {
    let mut members = body.iter();
    let found = match (members.next(), members.next()) {
        (Some((name, value)), None) => {
            names.iter().find(|known| **known == name.as_str()).zip(value.as_u64())
        }
        _ => None,
    };
    let text = || format!("set one of {} to a whole number", names.join(", "));
    found.map(|(name, value)| (*name, value)).ok_or_else(|| ApiError::bad_value("body", "body", text()))
}

/// `{"event_id": N}` or `{"time": MS}`.
pub(super) async fn seek<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<Json<Value>> {
    let change = match only(&body, &["event_id", "time"])? {
        ("time", time) => ObjectChange::Time(time),
        (_, id) => ObjectChange::Event(id),
    };
    changed(&app, path, change).await
}

/// `{"up_to": N}`: records everything up to an event as finished.
pub(super) async fn acknowledge<P: ObjectPath>(
    app: App,
    Names(path): Names<P>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<Json<Value>> {
    let (_, up_to) = only(&body, &["up_to"])?;
    let Key { channel, owner, name } = path.key()?;
    let selection = Selection { to: Some(up_to), ..Selection::default() };
    events::purge(&app, ask::purge_object(channel, owner, name, selection)).await
}

/// `{"to": NAME}`.
pub(super) async fn rename(
    app: App,
    Names(Native { channel, name }): Names<Native>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<Json<Value>> {
    let Some(to) = body.get("to").and_then(Value::as_str).filter(|_| body.len() == 1) else {
        return Err(ApiError::bad_value(&name, "to", "specify the new name: {\"to\": \"NAME\"}"));
    };
    changed(&app, Native { channel, name }, ObjectChange::Name(to.to_owned())).await
}
