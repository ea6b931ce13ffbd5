//! The requests that a command makes.

use crate::api::{self, path, text};
use crate::command::{Command, Verb};
use crate::reply::{Error, Reply, Result, Row, reason, refused};
use crate::table::{self, Changes, collection};
use crate::{namelist, network, subscriptions};
use postroad_client::Client;
use postroad_import::attributes::Kind;
use postroad_model::definition::{BASE_TOPIC, is_command_queue};
use postroad_model::percent::percent_encoded;
use serde_json::{Value as Json, json};

/// Carries out a command with the permissions of the connection's user.
///
/// # Errors
/// The command is not supported, the broker has refused it, or the connection has failed.
pub async fn execute(client: &Client, command: &Command) -> Result<Reply> {
    let mut reply = command.check()?;
    let (kind, name) = (command.kind, command.name.as_str());
    let own = path(collection(kind), name);
    let done = match command.verb {
        Verb::Display if kind == Kind::Namelist => {
            return Ok(Reply { rows: vec![namelist::display(client).await?], ..reply });
        }
        _ if kind == Kind::Namelist => namelist::alter(client, command).await.map(|()| "altered")?,
        Verb::Display => return Ok(Reply { rows: display(client, command).await?, ..reply }),
        Verb::Define | Verb::Alter => {
            reply.warnings = change(client, command).await?;
            if command.verb == Verb::Define { "defined" } else { "altered" }
        }
        Verb::Delete if kind == Kind::Subscription => {
            subscriptions::delete(client, name, command.has("PURGE")).await.map(|()| "deleted")?
        }
        Verb::Delete => {
            let query = if command.has("PURGE") { "?discard=true" } else { "" };
            api::request(client, "DELETE", &format!("{own}{query}"), None).await.map(|_| "deleted")?
        }
        Verb::Clear if kind == Kind::TopicString => {
            api::request(client, "DELETE", &format!("{own}/retained"), None).await.map(|_| "cleared")?
        }
        Verb::Clear => {
            api::request(client, "POST", &format!("{own}/purge"), Some(json!({}))).await.map(|_| "cleared")?
        }
        Verb::Start => {
            api::request(client, "POST", &format!("{own}/start"), None).await.map(|_| "started")?
        }
        Verb::Stop => api::request(client, "POST", &format!("{own}/stop"), None).await.map(|_| "stopped")?,
        Verb::Suspend | Verb::Resume => return network::suspend(client, command).await,
    };
    Ok(Reply { done: Some(format!("{}({name}) {done}", kind.keyword())), ..reply })
}

fn not_found(kind: Kind, name: &str) -> Error {
    let reason = match kind {
        Kind::Subscription => reason::NO_SUBSCRIPTION,
        Kind::ChannelStatus => reason::NO_CHANNEL_STATUS,
        _ => reason::UNKNOWN_OBJECT,
    };
    refused(reason, format!("{}({name}) was not found", kind.keyword()))
}

/// The resources of one type whose name is `name`, or begins with what stands before its `*`.
async fn resources(client: &Client, kind: Kind, name: &str) -> Result<Vec<Json>> {
    match (kind, name.strip_suffix('*')) {
        (Kind::Manager, _) => Ok(vec![api::request(client, "GET", "status", None).await?]),
        (Kind::ClusterManager, _) => network::members(client, name).await,
        (Kind::ClusterQueue, _) => network::instances(client, name).await,
        (Kind::Connection, _) => network::connections(client, name).await,
        (Kind::Subscription, _) => Ok(subscriptions::matching(client, name)
            .await?
            .iter()
            .map(subscriptions::Subscription::resource)
            .collect()),
        (_, Some(prefix)) => {
            let before = prefix.char_indices().next_back().map_or("", |(at, _)| &prefix[..at]);
            api::list(client, collection(kind), prefix, before).await
        }
        (_, None) => Ok(api::find(client, &path(collection(kind), name)).await?.into_iter().collect()),
    }
}

async fn display(client: &Client, command: &Command) -> Result<Vec<Row>> {
    let kinds = match command.shown_kind() {
        Kind::Queue => Kind::QUEUES.to_vec(),
        kind => vec![kind],
    };
    let is_generic = command.name.ends_with('*');
    let mut rows = Vec::new();
    for kind in kinds {
        let mut found = resources(client, kind, &command.name).await?;
        found.retain(|it| {
            command.value("CLUSTER").is_none_or(|pool| network::matches(pool, text(&it["pool"])))
        });
        rows.extend(found.iter().map(|it| table::row(kind, it)));
        if !is_generic && !rows.is_empty() {
            break;
        }
    }
    if rows.is_empty() {
        return Err(not_found(command.kind, &command.name));
    }
    rows.sort();
    let is_asked = |keyword: &str| {
        command.has(keyword) || command.filter.as_ref().is_some_and(|it| it.keyword == keyword)
    };
    let names_some = command.parameters.iter().any(|(_, value)| value.is_none());
    let is_status = matches!(
        command.shown_kind(),
        Kind::QueueStatus | Kind::ClusterManager | Kind::ClusterQueue | Kind::Connection
    );
    let shows_all = command.has("ALL") || (!names_some && (!is_generic || is_status));
    let mut shown = Vec::new();
    for mut row in rows {
        if command.filter.as_ref().map_or(Ok(true), |filter| filter.matches(&row))? {
            let name = row[0].0;
            row.retain(|(keyword, _)| {
                shows_all
                    || is_asked(keyword)
                    || [name, "TYPE", "STATUS", "CHLTYPE", "CLUSQMGR"].contains(keyword)
            });
            shown.push(row);
        }
    }
    Ok(shown)
}

/// `DEFINE` or `ALTER`; the warnings.
async fn change(client: &Client, command: &Command) -> Result<Vec<String>> {
    let (kind, name, is_new) = (command.kind, command.name.as_str(), command.verb == Verb::Define);
    let held = resources(client, kind, name).await?.pop();
    match held {
        None if !is_new => return Err(not_found(kind, name)),
        // These objects of the root are implied while they have no definition, so also after `DELETE TOPIC`.
        Some(ref it) if kind == Kind::Topic && name != BASE_TOPIC && it["made_by"] == "broker" => {}
        Some(_) if is_new && !command.has("REPLACE") => {
            let reason =
                if kind == Kind::Subscription { reason::SUBSCRIPTION_EXISTS } else { reason::EXISTS };
            return Err(refused(
                reason,
                format!("{}({name}) already exists: add REPLACE, or use ALTER", kind.keyword()),
            ));
        }
        _ => {}
    }
    let command = with_like(client, command).await?;
    let is_transmission = table::is_transmission(&command);
    let mut changes = table::changes(&command, is_transmission)?;
    if kind == Kind::Local && (is_command_queue(name) || held.as_ref().is_some_and(|it| it["stream"] == true))
    {
        // A dump defines the queues of streams as local queues.
        changes.patch["stream"] = true.into();
    }
    if name.starts_with("SYSTEM.") && ["TARGET", "RNAME"].iter().any(|it| command.value(it) == Some("")) {
        return Ok(vec![format!(
            "{name} was ignored: it is a system object without a target, and is not used for defaults"
        )]);
    }
    let base = held.filter(|_| !is_new).unwrap_or_default();
    drop_overrides(&command, &base, &mut changes.patch);
    match kind {
        Kind::Subscription => {
            subscriptions::change(client, name, base, &changes.patch).await?;
            return Ok(changes.warnings);
        }
        Kind::Local if !is_transmission => switch_trigger(&command, &base, &mut changes),
        Kind::Alias => target_topic_object(&base, &mut changes.patch),
        _ => {}
    }
    if is_new && matches!(kind, Kind::Local | Kind::Model) {
        // IBM MQ's defaults, as `postroad import mqsc` writes them.
        for (member, default) in [("capacity", 5_000), ("max_delivery_attempts", -1)] {
            if changes.patch.get(member).is_none() {
                changes.patch[member] = default.into();
            }
        }
    }
    let method = if is_new { "PUT" } else { "PATCH" };
    let changed = api::request(client, method, &path(collection(kind), name), Some(changes.patch)).await?;
    changes
        .warnings
        .extend(changed["warnings"].as_array().into_iter().flatten().map(|it| text(it).to_owned()));
    Ok(changes.warnings)
}

/// The command with the attributes of the object that `LIKE` names, where it has none of its own.
async fn with_like(client: &Client, command: &Command) -> Result<Command> {
    let mut whole = command.clone();
    if let Some(like) = command.value("LIKE") {
        let model = resources(client, command.kind, like).await?.pop().filter(|_| !like.ends_with('*'));
        let model = model.ok_or_else(|| not_found(command.kind, like))?;
        let is_own = |keyword| command.parameters.iter().any(|own| table::setting(own).0 == keyword);
        let copied = table::settable(command.kind, &model);
        whole.parameters.extend(copied.iter().filter(|it| !is_own(table::setting(it).0)).cloned());
    }
    Ok(whole)
}

/// The attributes of a queue, or of the cluster queue of that name at another broker.
///
/// # Errors
/// As [`execute`].
pub async fn inquire_queue(client: &Client, name: &str) -> Result<Row> {
    let unknown = match display(client, &Command::new(Verb::Display, Kind::Queue, name).with("ALL")).await {
        Err(error @ Error::Refused { reason: reason::UNKNOWN_OBJECT, .. }) => error,
        rows => return Ok(rows?.pop().unwrap_or_default()),
    };
    let query = format!("explain?address={}", percent_encoded(&format!("queue:///{name}")));
    let mut instance = match api::request(client, "GET", &query, None).await {
        Ok(explained) if explained["candidates"][0].is_object() => explained["candidates"][0].clone(),
        Ok(_) | Err(Error::Refused { .. }) => return Err(unknown),
        Err(error) => return Err(error),
    };
    instance["name"] = name.into();
    instance["queue"] = name.into();
    instance["reply_only"] = instance["is_put_disabled"].take();
    Ok(table::row(Kind::Remote, &instance))
}

/// Resets the settings that apply to all clients where they would override a changed default in the table `mqi`.
fn drop_overrides(command: &Command, held: &Json, patch: &mut Json) {
    // A stored `exclusive` without a table `mqi` stands for `DEFSOPT(EXCL)`, so `NOSHARE` must leave such a table.
    let option = command.value("DEFSOPT");
    if option == Some("SHARED") && held["exclusive"] == true && held["mqi"].is_null() {
        patch["exclusive"] = command.has("NOSHARE").into();
    }
    if patch["exclusive"] == true || (option.is_some() && held["exclusive"] == true) {
        let is_exclusive = option.map_or(held["mqi"]["exclusive_input"] == true, |it| it == "EXCL");
        patch["mqi"]["exclusive_input"] = is_exclusive.into();
    }
    if patch["mqi"]["default_persistent"] == false && held["type"] == "persistent" {
        patch["type"] = "mixed".into();
    }
    for setting in ["default_persistent", "default_priority"] {
        let new = &patch["mqi"][setting];
        if !new.is_null() && !held[setting].is_null() && held[setting] != *new {
            patch[setting] = Json::Null;
        }
    }
}

/// `TRIGGER` and `TRIGTYPE` are one setting, so a trigger that is off keeps its type in `mqi.trigger_type`.
fn switch_trigger(command: &Command, held: &Json, changes: &mut Changes) {
    let before = held["trigger"]["type"].as_str().filter(|it| *it != "off");
    let is_on = command.has("TRIGGER") || (before.is_some() && !command.has("NOTRIGGER"));
    let patch = &changes.patch["trigger"];
    if !is_on && patch.is_null() && before.is_none() {
        return;
    }
    let has_depth =
        patch["depth"].as_u64().or(held["trigger"]["depth"].as_u64()).is_some_and(|depth| depth > 1);
    let implied = if has_depth && !held.is_null() { "depth" } else { "first" };
    let named = patch["type"]
        .as_str()
        .or(before)
        .or(held["mqi"]["trigger_type"].as_str())
        .unwrap_or(implied)
        .to_owned();
    changes.patch["trigger"]["type"] = if is_on { named.as_str() } else { "off" }.into();
    if !is_on || named == "off" {
        changes.patch["mqi"]["trigger_type"] = named.into();
    }
}

/// The `TARGET` of an alias for a topic is a topic object.
fn target_topic_object(held: &Json, patch: &mut Json) {
    let now = |member| patch.get(member).unwrap_or(&held[member]);
    let target = text(now("target")).trim_start_matches("topic-object://");
    if patch.get("target").is_some() || patch.get("kind").is_some() {
        let is_topic = now("kind") == "topic";
        patch["target"] = if is_topic {
            format!("topic-object://{}", target.replace('/', "%2F"))
        } else {
            target.to_owned()
        }
        .into();
    }
}
