//! Writes the definitions and settings of a running broker as a configuration file without secrets.

use crate::config::{Config, Listener, ListenerOptions, SecurityMode};
use crate::save::{key_of, toml};
use crate::variables;
use postroad_api::Written;
use postroad_model::definition::Noun;
use postroad_model::fields::{Members, Settings, show};
use postroad_model::settings::Defaults;
use serde_json::{Value, json};
use std::path::{Path, absolute};
use toml_edit::{ArrayOfTables, DocumentMut, Item, Table};

/// The beginning of the environment variables that stand for secrets in an export.
pub const SECRET_PREFIX: &str = "POSTROAD_SECRET_";

/// Keys that hold a secret, each with the key that names an environment variable instead.
pub(crate) const SECRETS: [(&str, &str); 4] = [
    ("password", "password_env"),
    ("password_hash", "password_env"),
    ("bind_password", "bind_password_env"),
    ("client_secret", "client_secret_env"),
];

/// Keys that hold URLs of servers.
const URLS: [&str; 5] = ["address", "endpoint", "issuer", "join", "url"];

/// The tables of a file that are no definitions, with an environment variable in place of each secret.
pub(crate) fn process_tables(mut root: Members) -> Members {
    root.retain(|key, _| key != "defaults" && !Noun::ALL.into_iter().any(|noun| key_of(noun) == Some(key)));
    for (title, tables) in &mut root {
        items(tables)
            .iter_mut()
            .filter_map(Value::as_object_mut)
            .for_each(|table| hide_secrets(title, table));
    }
    root
}

fn hide_secrets(title: &str, table: &mut Members) {
    let variable = variable_of(title, table);
    for (secret, instead) in SECRETS {
        if table.remove(secret).is_some() {
            table.insert(instead.to_owned(), variable.as_str().into());
        }
    }
}

/// Replaces the query of each server URL in a table with a reference to a variable, and the whole of one with credentials.
fn hide_urls(title: &str, table: &mut Members) {
    let variable = variable_of(title, table);
    for (key, value) in table.iter_mut().filter(|(key, _)| URLS.contains(&key.as_str())) {
        for (number, url) in (1..).zip(items(value)) {
            // No name's part has two underscores before these words, so no two URLs share a variable.
            let reference = |part: &str| format!("${{{variable}__{part}_{number}}}");
            let Some(text) = url.as_str() else { continue };
            if text.contains('@') {
                *url = reference(&format!("URL_{}", key.to_ascii_uppercase())).into();
            } else if let Some((server, _)) = text.split_once('?').filter(|(_, query)| has_literal(query)) {
                *url = format!("{server}?{}", reference("QUERY")).into();
            }
        }
    }
}

/// The items of a list, or a single value.
fn items(value: &mut Value) -> &mut [Value] {
    match value {
        Value::Array(items) => items,
        single => std::slice::from_mut(single),
    }
}

/// Whether a query has a value that is more than a reference to a variable.
fn has_literal(query: &str) -> bool {
    postroad_model::url::parameters(query).any(|it| {
        let value = if it.name == it.text { it.text } else { it.value };
        let name = value.strip_prefix(variables::OPEN).and_then(|rest| rest.strip_suffix('}'));
        name.is_none_or(|name| name.contains([':', '}']))
    })
}

fn variable_of(title: &str, table: &Members) -> String {
    let name = table.get("name").and_then(Value::as_str).map(|name| format!("_{}", variable_part(name)));
    format!("{SECRET_PREFIX}{}{}", title.to_ascii_uppercase(), name.unwrap_or_default())
}

/// A name as part of an environment variable. No two names give the same text, or two users would share a password: `app-1` is
/// `APP_1`, and any byte but a small letter, a digit or a hyphen between those is `__` and its hexadecimal value.
fn variable_part(name: &str) -> String {
    let bytes = name.as_bytes();
    let is_plain = |at: usize| bytes.get(at).is_some_and(|it| it.is_ascii_lowercase() || it.is_ascii_digit());
    let part = |(at, &byte): (usize, &u8)| match byte {
        _ if is_plain(at) => char::from(byte.to_ascii_uppercase()).to_string(),
        b'-' if at > 0 && is_plain(at - 1) && is_plain(at + 1) => "_".to_owned(),
        _ => format!("__{byte:02X}"),
    };
    bytes.iter().enumerate().map(part).collect()
}

/// The tables in force: those of the start, with the live settings of the latest reload.
pub(crate) fn in_force(started: &Config, reloaded: &Config) -> Members {
    let mut tables = started.tables.clone();
    for section in crate::reference::declared() {
        let (title, new) = (section.name(), reloaded.tables.get(section.name()));
        if section.is_live {
            tables.remove(title);
            tables.extend(new.map(|table| (title.to_owned(), table.clone())));
            continue;
        }
        for key in section.settings.iter().filter(|it| !it.needs_restart).map(|it| &it.field.name) {
            let value = new.and_then(|table| table.get(key));
            if value.is_some() || tables.contains_key(title) {
                tables.entry(title).or_insert_with(|| json!({}))[key] = value.cloned().unwrap_or_default();
            }
        }
    }
    if started.is_bare() {
        tables.insert("auto_create".to_owned(), json!({ "enabled": true }));
    }
    // The key has no effect.
    if let Some(Value::Object(broker)) = tables.get_mut("broker") {
        broker.remove("compatibility");
    }
    // Without a file, these come from flags and variables.
    if started.development {
        let broker = tables.entry("broker").or_insert_with(|| json!({}));
        broker["name"] = json!(started.broker.name);
        broker["data_dir"] = json!(absolute(&started.data_dir).as_ref().unwrap_or(&started.data_dir));
        tables.insert("listener".to_owned(), started.listeners.iter().map(listener).collect());
    }
    tables
}

fn listener(listener: &Listener) -> Value {
    let usual = json!(ListenerOptions::default());
    let mut table = json!(listener.options).as_object().cloned().unwrap_or_default();
    table.retain(|key, value| usual.get(key) != Some(value));
    let Listener { host, port, .. } = listener;
    let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    table.insert("protocol".to_owned(), json!(listener.protocol));
    table.insert("address".to_owned(), address.into());
    table.extend(listener.tls.then(|| ("tls".to_owned(), true.into())));
    table.into()
}

fn unusual<S: Settings>(settings: &S) -> Value {
    let (mut shown, usual) = (show(settings), show(&S::default()));
    shown.retain(|name, value| usual.get(name) != Some(value));
    shown.values_mut().for_each(variables::escape);
    shown.into()
}

/// A user whom an operator created, as a table of the file.
fn user(Written { name, settings, .. }: &Written) -> Members {
    let mut table = settings.clone();
    table.retain(|key, value| key != "password" || *value == true);
    table.insert("name".to_owned(), name.as_str().into());
    table.extend(table.contains_key("brokers").then(|| ("link".to_owned(), true.into())));
    hide_secrets("user", &mut table);
    table.values_mut().for_each(variables::escape);
    table
}

/// Undoes [`Config::anchor`], so that the export means the same files when it stands in place of the file. An operator's relative
/// path starts at the working directory.
fn unanchor(key: &str, value: &mut Value, folder: &Path) {
    match value {
        Value::Object(auth) if key == "auth" => {
            auth.iter_mut().for_each(|(key, it)| unanchor(key, it, folder));
        }
        Value::String(path) if ["ca", "password_file", "certificate", "key"].contains(&key) => {
            // Only an empty path has no absolute form, and that names no file.
            if let (Ok(whole), Ok(folder)) = (absolute(&*path), absolute(folder.join("."))) {
                *path = whole.strip_prefix(folder).unwrap_or(&whole).display().to_string();
            }
        }
        _ => {}
    }
}

/// Whether two values of a setting are the same, or differ only in how they write the paths of files.
#[must_use]
pub fn is_same_apart_from_paths(key: &str, first: &Value, second: &Value) -> bool {
    let [first, second] = [first, second].map(|value| {
        let mut value = value.clone();
        unanchor(key, &mut value, Path::new(""));
        value
    });
    first == second
}

fn table_of(members: &Members) -> Table {
    let first = ["name", "queue", "channel", "topic", "source", "destination"];
    let leading = first.into_iter().filter_map(|key| members.get_key_value(key));
    let all = leading.chain(members.iter().filter(|(key, _)| !first.contains(&key.as_str())));
    all.filter_map(|(key, value)| Some((key.as_str(), Item::Value(toml(value)?)))).collect()
}

fn push(parent: &mut Table, key: &str, table: Table) {
    let list = parent.entry(key).or_insert_with(|| Item::ArrayOfTables(ArrayOfTables::new()));
    if let Some(list) = list.as_array_of_tables_mut() {
        list.push(table);
    }
}

/// The text of a file for a broker that started with `started`, last read `reloaded`, and has these defaults and definitions. The
/// definitions are as people write them, and each named object follows its channel.
#[must_use]
pub fn export(started: &Config, reloaded: &Config, defaults: &Defaults, definitions: &[Written]) -> String {
    let mut tables = in_force(started, reloaded);
    let (users, definitions): (Vec<_>, Vec<_>) = definitions.iter().partition(|it| it.noun == Noun::User);
    if let Some(listed) = tables.entry("user").or_insert_with(|| json!([])).as_array_mut() {
        let made = users.into_iter().filter(|it| !reloaded.users.iter().any(|user| user.name == it.name));
        listed.extend(made.map(|it| Value::Object(user(it))));
        // The mode follows from the users unless it is written.
        let has_logins = !listed.is_empty() || reloaded.has_company_logins();
        if has_logins != (started.security.mode == SecurityMode::Secure) {
            tables.entry("security").or_insert_with(|| json!({}))["mode"] = json!(started.security.mode);
        }
    }
    for (title, tables) in &mut tables {
        items(tables).iter_mut().filter_map(Value::as_object_mut).for_each(|table| hide_urls(title, table));
    }
    let mut document = DocumentMut::new();
    let broker = tables.remove_entry("broker");
    for (title, value) in broker.into_iter().chain(tables) {
        match value {
            Value::Object(table) => document[&title] = Item::Table(table_of(&table)),
            Value::Array(list) => list
                .iter()
                .filter_map(Value::as_object)
                .for_each(|it| push(&mut document, &title, table_of(it))),
            other => document[&title] = toml(&other).map_or(Item::None, Item::Value),
        }
    }
    let mut of_defaults = Table::new();
    of_defaults.set_implicit(true);
    let kinds = [
        ("queue", unusual(&defaults.queue)),
        ("channel", unusual(&defaults.channel)),
        ("named_object", unusual(&defaults.named_object)),
    ];
    for (key, settings) in kinds {
        of_defaults.extend(
            settings.as_object().filter(|it| !it.is_empty()).map(|it| (key, Item::Table(table_of(it)))),
        );
    }
    document["defaults"] = Item::Table(of_defaults);
    let folder = reloaded.file.as_deref().and_then(Path::parent).unwrap_or(Path::new(""));
    for Written { noun, name, settings, .. } in definitions {
        let mut settings = settings.clone();
        settings.iter_mut().for_each(|(key, value)| unanchor(key, value, folder));
        let object = name.split_once("::").filter(|_| *noun == Noun::NamedObject);
        settings.insert("name".to_owned(), object.map_or(name.as_str(), |(_, name)| name).into());
        for (setting, value) in &mut settings {
            match key_of(*noun).and_then(|title| reloaded.references.written(title, name, setting, value)) {
                Some(written) => value.clone_from(written),
                None => variables::escape(value),
            }
        }
        if let Some(key) = key_of(*noun) {
            hide_urls(key, &mut settings);
            push(&mut document, key, table_of(&settings));
        } else if let Some(channel) = document
            .get_mut("channel")
            .and_then(Item::as_array_of_tables_mut)
            .and_then(|it| it.iter_mut().last())
        {
            push(channel, "named_object", table_of(&settings));
        }
    }
    if document.to_string().contains(variables::OPEN) {
        document[variables::KEY] = toml_edit::value(true);
    }
    format!(
        "# Generated by 'postroad config export'. Secrets are replaced by environment variables named {SECRET_PREFIX}...\n\n{document}"
    )
}
