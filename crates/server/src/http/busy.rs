//! `/api/v1/stores`: queues and channels with their present rates, and why messages wait. Read from the table of statistics.

use super::App;
use super::answers::Large;
use super::body::{Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::limited_overview::shows_alarm;
use super::lists::ListParams;
use crate::handoff::visible::Visible;
use crate::stats::{ActiveAlarm, PAUSED, StoreLine, Subject, Table, listed};
use axum::Json;
use postroad_api::{History, Severity, StoreKind, StoreRow};
use postroad_model::refusal::Code;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The alarms that affect each store, with their short reasons, by kind and name of the store.
type Reasons<'a> = BTreeMap<(StoreKindName, &'a str), Vec<(&'a ActiveAlarm, &'a str)>>;
type StoreKindName = &'static str;

const fn word(kind: StoreKind) -> StoreKindName {
    match kind {
        StoreKind::Queue => "queue",
        StoreKind::Channel => "channel",
    }
}

fn reasons<'a>(table: &'a Table, visible: &Visible) -> Reasons<'a> {
    let mut reasons = Reasons::new();
    for alarm in table.alarms() {
        // A caller who may view a channel may not know all of its joins.
        if matches!(alarm.subject, Subject::Join(_)) && !shows_alarm(table, visible, alarm) {
            continue;
        }
        for store in &alarm.affects {
            reasons.entry((word(store.kind), &store.name)).or_default().push((alarm, &store.reason));
        }
    }
    reasons
}

/// For each channel the events that its slowest join has yet to forward, and since when it waits.
fn lags(table: &Table) -> BTreeMap<&str, (u64, Option<u64>)> {
    let mut lags = BTreeMap::new();
    for join in table.joins().filter(|join| join.view.settings.enabled) {
        let (source, lag) = (join.view.settings.source.as_str(), join.view.lag_events);
        let known: &mut (u64, Option<u64>) = lags.entry(source).or_default();
        if lag > known.0 {
            *known = (lag, join.waits_since);
        }
    }
    lags
}

fn row(
    table: &Table,
    line: &StoreLine,
    reasons: &Reasons<'_>,
    lags: &BTreeMap<&str, (u64, Option<u64>)>,
) -> StoreRow {
    let count = &line.count;
    let (name, is_queue) = (count.name.to_string(), count.kind == StoreKind::Queue);
    let (waits, since) = match lags.get(name.as_str()) {
        _ if is_queue => (count.depth, (count.depth > 0).then_some(count.oldest)),
        Some((lag, since)) => (*lag, *since),
        None => (0, None),
    };
    let alarms = reasons.get(&(word(count.kind), &*count.name)).into_iter().flatten();
    let severities = alarms.clone().map(|(alarm, _)| alarm.view.severity);
    let state = severities.chain(count.paused.then_some(Severity::Warn)).max().unwrap_or_default();
    let why = listed(count.paused.then_some(PAUSED).into_iter().chain(alarms.clone().map(|(_, why)| *why)));
    let codes: BTreeSet<_> = alarms.map(|(alarm, _)| alarm.code).collect();
    StoreRow {
        kind: count.kind,
        transmission: count.transmission,
        paused: count.paused,
        dead_letters: count.dead_letters,
        waits,
        oldest_ms: since.map_or(0, |since| table.at().saturating_sub(since)),
        depth: count.depth,
        last_event_id: count.last_event_id,
        bytes: count.bytes,
        in_rate: line.stored.rate(),
        out_rate: line.delivered.rate(),
        consumers: count.consumers,
        in_delivery: count.in_delivery,
        scheduled: count.scheduled,
        state,
        why,
        alarms: codes.into_iter().map(|code| code.as_str().to_owned()).collect(),
        name,
    }
}

/// Both kinds in one list.
pub(super) async fn list(app: App, Params(params): Params<ListParams>) -> ApiResult<Large> {
    if params.fresh {
        app.info.statistics.next_round().await;
    }
    let table = app.info.statistics.table();
    let (reasons, lags) = (reasons(&table, &app.admin.visible), lags(&table));
    let lines =
        table.stores().filter(|line| params.store.as_ref().is_none_or(|name| *name == *line.count.name));
    let lines = lines.filter(|line| app.admin.visible.store(line.count.kind, &line.count.name));
    params.page(lines.map(|line| row(&table, line, &reasons, &lags)), |row, members| {
        let samples = table.store(row.kind, &row.name).map(|line| line.stored.with(&line.delivered));
        members.insert("samples".into(), json!(samples));
    })
}

/// One of them, with its samples of both rates.
pub(super) async fn show(
    app: App,
    Names((kind, name)): Names<(StoreKind, String)>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    if app.info.statistics.table().store(kind, &name).is_none() {
        // One that was just made is in the next round.
        app.info.statistics.next_round().await;
    }
    let table = app.info.statistics.table();
    let line = table.store(kind, &name).ok_or_else(|| unknown(&app, kind, &name))?;
    let mut shown = json!(row(&table, line, &reasons(&table, &app.admin.visible), &lags(&table)));
    shown["stored"] = json!(line.stored.samples());
    shown["delivered"] = json!(line.delivered.samples());
    Ok(Json(shown))
}

fn unknown(app: &App, kind: StoreKind, name: &str) -> ApiError {
    let code = if kind == StoreKind::Queue { Code::UnknownQueue } else { Code::ChannelNotFound };
    ApiError::coded(code, name, format!("there is no {} '{name}' on broker {}", word(kind), app.info.name))
}

/// The last day of one of them.
pub(super) async fn history(
    app: App,
    Names((kind, name)): Names<(StoreKind, String)>,
    _: NoParams,
) -> ApiResult<Json<History>> {
    let table = app.info.statistics.table();
    Ok(Json(table.store(kind, &name).ok_or_else(|| unknown(&app, kind, &name))?.day.history()))
}

/// The last day of the broker.
pub(super) async fn whole_history(app: App, _: NoParams) -> Json<History> {
    Json(app.info.statistics.table().day.history())
}
