//! `/api/v1/clients`: who is connected, what each client sends, takes and holds, and the end of a connection.

use super::App;
use super::answers::Large;
use super::body::{Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::lists::ListParams;
use crate::auth::login::Caller;
use crate::handoff::visible::Visible;
use crate::stats::{ClientLine, Subject, Table};
use axum::{Extension, Json};
use postroad_api::{Alarm, ClientRow, EndCount, ask};
use postroad_engine::ConnId;
use postroad_model::refusal::{Code, Refusal};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The alarms of each client by its number, the most severe first.
type Alarms<'a> = BTreeMap<u64, Vec<&'a Alarm>>;

fn alarms(table: &Table) -> Alarms<'_> {
    let mut alarms = Alarms::new();
    for alarm in table.alarms() {
        if let Subject::Client(number, _) = alarm.subject {
            alarms.entry(number).or_default().push(&alarm.view);
        }
    }
    alarms
}

fn row(table: &Table, alarms: &Alarms<'_>, line: &ClientLine, visible: &Visible) -> ClientRow {
    let alarms = match alarms.get(&line.count.number) {
        Some(alarms) if line.count.ends.iter().all(|end| visible.end(end)) => alarms.as_slice(),
        _ => &[],
    };
    let ends = ends(line, visible);
    let links_total = ends.len() + line.count.ends_total.saturating_sub(line.count.ends.len());
    ClientRow {
        links_total,
        name: line.name().to_owned(),
        user: line.count.user.clone(),
        address: line.count.address.clone(),
        protocol: line.count.protocol.to_owned(),
        since: line.since,
        does: what_it_does(&ends, links_total),
        rate: line.messages.rate(),
        holds: line.count.held,
        held_ms: line.holding().map(|(since, _)| table.at().saturating_sub(since)).max().unwrap_or(0),
        state: alarms.first().map(|alarm| alarm.severity).unwrap_or_default(),
        why: alarms.iter().map(|alarm| alarm.why.as_str()).collect::<Vec<_>>().join(" "),
        id: line.count.number.to_string(),
    }
}

/// "takes orders.eu, sends to audit"; of many the first two.
fn what_it_does(ends: &[EndCount], total: usize) -> String {
    let mut parts: Vec<String> = Vec::new();
    for end in ends {
        let place = match (&end.store, &end.named_object) {
            _ if !end.topics.is_empty() => end.topics.join(" "),
            (Some(store), Some(object)) => format!("{store}::{object}"),
            (Some(store), None) => store.to_string(),
            (None, _) => "any address".to_owned(),
        };
        let verb = match (end.takes, end.browses) {
            (false, _) => "sends to",
            (true, true) => "browses",
            (true, false) => "takes",
        };
        let part = format!("{verb} {place}");
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    if parts.len() > 2 {
        let more = total - 2;
        parts.truncate(2);
        parts.push(format!("{more} more"));
    }
    parts.join(", ")
}

fn ends(line: &ClientLine, visible: &Visible) -> Vec<EndCount> {
    line.count.ends.iter().filter(|end| visible.end(end)).cloned().collect()
}

/// A client is visible through its producers and consumers.
pub(super) fn is_visible(line: &ClientLine, visible: &Visible) -> bool {
    visible.is_all() || line.count.ends.iter().any(|end| visible.end(end))
}

/// Whether a client has to do with a queue or channel.
fn uses(line: &ClientLine, store: &str, visible: &Visible) -> bool {
    line.count.ends.iter().any(|end| end.store.as_deref() == Some(store) && visible.end(end))
}

/// Clients with their present rates, from the table of statistics.
pub(super) async fn list(app: App, Params(params): Params<ListParams>) -> ApiResult<Large> {
    if params.fresh {
        app.info.statistics.next_round().await;
    }
    let table = app.info.statistics.table();
    let visible = &app.admin.visible;
    let clients = table
        .clients()
        .filter(|line| is_visible(line, visible))
        .filter(|line| params.store.as_ref().is_none_or(|store| uses(line, store, visible)));
    let alarms = alarms(&table);
    let rows = clients.map(|line| row(&table, &alarms, line, visible));
    params.page(rows, |row, members| {
        let line = row.id.parse().ok().and_then(|number| table.client(number));
        members.insert("samples".into(), json!(line.map(|line| line.messages.samples())));
        members.insert("links".into(), json!(line.map(|line| ends(line, visible))));
    })
}

fn unknown(client: &str) -> ApiError {
    let text = format!("no client has the id or name '{client}': it may have disconnected");
    Refusal::new(Code::ClientNotFound, client, text).into()
}

/// The number of the connection that an operator means. A number is never a name: a client chooses its name, and could take another one's id.
fn number_of(table: &Table, client: &str) -> ApiResult<u64> {
    if let Ok(number) = client.parse() {
        return Ok(number);
    }
    let mut numbers = table.clients().filter(|line| line.name() == client).map(|line| line.count.number);
    match (numbers.next(), numbers.count()) {
        (None, _) => Err(unknown(client)),
        (Some(number), 0) => Ok(number),
        (Some(_), others) => {
            let text =
                format!("{} clients are named '{client}': specify an id from the client list", others + 1);
            Err(ApiError::coded(Code::BadValue, client, text))
        }
    }
}

pub(super) async fn show(app: App, Names(meant): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    let table = app.info.statistics.table();
    let visible = &app.admin.visible;
    let line = table
        .client(number_of(&table, &meant)?)
        .filter(|line| is_visible(line, visible))
        .ok_or_else(|| unknown(&meant))?;
    let mut client = json!(row(&table, &alarms(&table), line, visible));
    client["samples"] = json!(line.messages.samples());
    client["links"] = json!(ends(line, visible));
    client["transport"] = json!(app.info.statistics.connections.transport(ConnId(line.count.number)));
    Ok(Json(client))
}

/// Closes a connection. What the client held goes to others, and it may come back.
pub(super) async fn close(
    app: App,
    caller: Option<Extension<Caller>>,
    Names(meant): Names<String>,
    _: NoParams,
) -> ApiResult<Json<Value>> {
    let by = caller
        .map_or_else(|| "an operator".to_owned(), |Extension(caller)| format!("operator {}", caller.user));
    let number = number_of(&app.info.statistics.table(), &meant)?;
    app.admin.ask(ask::close_client(number, by)).await?;
    Ok(Json(json!({ "id": number.to_string() })))
}

/// The latest connections that have ended. Their producers and consumers are gone, so a user with a limited view gets only its own.
pub(super) async fn disconnects(app: App, caller: Option<Extension<Caller>>, _: NoParams) -> Json<Value> {
    let is_own = |user: &str| caller.as_ref().is_some_and(|caller| caller.user == user);
    let counters = app.info.statistics.connections.counters();
    let items = counters.disconnects.iter().filter(|it| app.admin.visible.is_all() || is_own(&it.user));
    Json(json!({ "items": items.collect::<Vec<_>>() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(store: &str, takes: bool) -> EndCount {
        EndCount { takes, store: Some(store.into()), ..EndCount::default() }
    }

    #[test]
    fn what_a_client_does_is_said_in_words() {
        assert_eq!(what_it_does(&[end("a", true), end("b", false)], 2), "takes a, sends to b");
        let object = EndCount { named_object: Some("o".into()), ..end("c", true) };
        assert_eq!(what_it_does(&[object], 1), "takes c::o");
        let many: Vec<EndCount> = ["a", "b", "c", "d"].map(|store| end(store, false)).into();
        assert_eq!(what_it_does(&many, 14), "sends to a, sends to b, 12 more");
    }
}
