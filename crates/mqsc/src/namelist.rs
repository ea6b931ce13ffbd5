//! `SYSTEM.QPUBSUB.QUEUE.NAMELIST`: a view of the queues that have the setting `stream` (STR-1).

use crate::api::{self, path, text};
use crate::command::{Command, Verb};
use crate::reply::{Result, Row, Value, reason, refused};
use postroad_client::Client;
use postroad_model::definition::SYSTEM_PREFIX;
use serde_json::json;
use std::collections::BTreeSet;

/// The only namelist that a broker has.
pub(crate) const STREAMS: &str = "SYSTEM.QPUBSUB.QUEUE.NAMELIST";

/// Checks the parameters of a command.
pub(crate) fn check(command: &Command) -> Result<()> {
    if command.filter.is_some() {
        return Err(refused(reason::SYNTAX, "WHERE is not supported for NAMELIST"));
    }
    for (keyword, value) in &command.parameters {
        match (command.verb, keyword.as_str(), value) {
            (Verb::Display, "ALL" | "NAMES", None)
            | (Verb::Define | Verb::Alter, "NAMES" | "DESCR", Some(_))
            | (Verb::Define, "REPLACE", None) => {}
            _ => {
                return Err(refused(
                    reason::SYNTAX,
                    format!("{keyword} is not valid here: a NAMELIST has only NAMES"),
                ));
            }
        }
    }
    if command.verb == Verb::Define && !command.has("REPLACE") {
        return Err(refused(
            reason::EXISTS,
            format!("NAMELIST({STREAMS}) already exists: add REPLACE, or use ALTER"),
        ));
    }
    Ok(())
}

async fn names(client: &Client) -> Result<Vec<String>> {
    Ok(api::list(client, "streams", "", "").await?.iter().map(|it| text(&it["name"]).to_owned()).collect())
}

pub(crate) async fn display(client: &Client) -> Result<Row> {
    let names = names(client).await?.join(",");
    Ok(vec![("NAMELIST", Value::Text(STREAMS.to_owned())), ("NAMES", Value::Text(names))])
}

/// Makes the listed queues streams. The other streams become ordinary queues, and keep their topic objects (STR-13).
pub(crate) async fn alter(client: &Client, command: &Command) -> Result<()> {
    let Some(list) = command.value("NAMES") else { return Ok(()) };
    let is_named = |name: &&str| !name.is_empty() && !name.starts_with(SYSTEM_PREFIX);
    let wanted: BTreeSet<&str> = list.split([',', ' ', '\'']).filter(is_named).collect();
    let held = names(client).await?;
    let held: BTreeSet<&str> = held.iter().map(String::as_str).filter(is_named).collect();
    for name in wanted.difference(&held) {
        if api::find(client, &path("queues", name)).await?.is_none() {
            return Err(refused(
                reason::UNKNOWN_OBJECT,
                format!("QLOCAL({name}) was not found: define the stream's queue first"),
            ));
        }
    }
    for name in wanted.difference(&held) {
        api::request(client, "PUT", &path("streams", name), Some(json!({}))).await?;
    }
    for name in held.difference(&wanted) {
        api::request(client, "PATCH", &path("queues", name), Some(json!({ "stream": false }))).await?;
    }
    Ok(())
}
