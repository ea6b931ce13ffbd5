//! The text of a configuration file.

use crate::account::{Account, Entry, Fate, shown};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::AuthoritySettings;
use postroad_model::fields::{Settings, show};
use postroad_model::refusal::Refusal;
use postroad_model::settings::{JoinSettings, NamedObjectSettings};
use postroad_selector::Selector;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The tables of a configuration, in the order in which they are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Head {
    Broker,
    Listener,
    Tls,
    Security,
    Ldap,
    User,
    Limits,
    AutoCreate,
    DefaultQueue,
    DefaultChannel,
    Policy,
    VirtualTopic,
    Queue,
    Channel,
    Alias,
    Remote,
    BrokerAlias,
    Join,
    Link,
    Template,
    Topic,
    Stream,
    Subscription,
    Authority,
}

impl Head {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Broker => "[broker]",
            Self::Listener => "[[listener]]",
            Self::Tls => "[tls]",
            Self::Security => "[security]",
            Self::Ldap => "[ldap]",
            Self::User => "[[user]]",
            Self::Limits => "[limits]",
            Self::AutoCreate => "[auto_create]",
            Self::DefaultQueue => "[defaults.queue]",
            Self::DefaultChannel => "[defaults.channel]",
            Self::Policy => "[[policy]]",
            Self::VirtualTopic => "[[virtual_topic]]",
            Self::Queue => "[[queue]]",
            Self::Channel => "[[channel]]",
            Self::Alias => "[[alias]]",
            Self::Remote => "[[remote]]",
            Self::BrokerAlias => "[[broker_alias]]",
            Self::Join => "[[join]]",
            Self::Link => "[[link]]",
            Self::Template => "[[template]]",
            Self::Topic => "[[topic]]",
            Self::Stream => "[[stream]]",
            Self::Subscription => "[[subscription]]",
            Self::Authority => "[[authority]]",
        }
    }
}

/// One table of the file.
#[derive(Debug, Default)]
pub(crate) struct Table {
    comments: Vec<String>,
    values: Vec<(String, Value)>,
    /// The named objects of a channel.
    named_objects: Vec<Self>,
}

impl Table {
    /// Writes a setting, in place of an earlier value.
    pub(crate) fn set(&mut self, key: &str, value: impl Into<Value>) -> &mut Self {
        let value = value.into();
        match self.values.iter_mut().find(|(known, _)| known == key) {
            Some((_, old)) => *old = value,
            None => self.values.push((key.to_owned(), value)),
        }
        self
    }

    /// Adds a named object to the table of a channel.
    pub(crate) fn named_object(&mut self, name: &str, settings: &NamedObjectSettings) {
        let mut table = Self::default();
        differences(table.set("name", name), settings, &NamedObjectSettings::default());
        self.named_objects.push(table);
    }

    fn write(&self, head: &str, text: &mut String) {
        text.push('\n');
        for line in &self.comments {
            text.push_str(&format!("# {}\n", comment(line)));
        }
        text.push_str(head);
        text.push('\n');
        for (key, value) in &self.values {
            text.push_str(&format!("{key} = {}\n", written(value)));
        }
        for object in &self.named_objects {
            object.write("[[channel.named_object]]", text);
        }
    }

    /// Writes a comment above the table.
    pub(crate) fn comment(&mut self, text: &str) -> &mut Self {
        let text = text.trim();
        if !text.is_empty() && !self.comments.iter().any(|known| known == text) {
            self.comments.push(text.to_owned());
        }
        self
    }
}

/// A configuration file under construction.
#[derive(Debug, Default)]
pub(crate) struct Document {
    /// Tables by their head, and those that may be repeated also by their order.
    tables: BTreeMap<(Head, usize), Table>,
    /// Source and destination of each join.
    joins: BTreeSet<(String, String)>,
    /// The user of each password file, by its path in lower case.
    password_files: BTreeMap<String, String>,
}

impl Document {
    /// The one table with this head.
    pub(crate) fn table(&mut self, head: Head) -> &mut Table {
        self.tables.entry((head, 0)).or_default()
    }

    /// Another table with this head.
    pub(crate) fn add(&mut self, head: Head) -> &mut Table {
        let next = self.count(head);
        self.tables.entry((head, next)).or_default()
    }

    /// The table with this head that was added after `index` others.
    pub(crate) fn nth(&mut self, head: Head, index: usize) -> &mut Table {
        self.tables.entry((head, index)).or_default()
    }

    /// The table with this head that defines a name.
    pub(crate) fn named(&mut self, head: Head, name: &str) -> Option<&mut Table> {
        let mut tables = self.tables.range_mut((head, 0)..=(head, usize::MAX)).map(|(_, table)| table);
        tables.find(|table| table.values.iter().any(|(key, value)| key == "name" && value == name))
    }

    /// How many tables there are with this head.
    pub(crate) fn count(&self, head: Head) -> usize {
        let last = self.tables.range((head, 0)..=(head, usize::MAX)).next_back();
        last.map_or(0, |((_, at), _)| at + 1)
    }

    /// Defines a thing with the settings that differ from `base`.
    ///
    /// # Errors
    /// The name or a setting is refused.
    pub(crate) fn define<S: Settings>(
        &mut self,
        head: Head,
        name: &str,
        settings: &S,
        base: &S,
    ) -> Result<&mut Table, Refusal> {
        S::NOUN.check_name(name)?;
        settings.check(name)?;
        let table = self.add(head);
        table.set("name", name);
        differences(table, settings, base);
        Ok(table)
    }

    /// The path of a user's password file. No other user has it, even where the file system ignores case.
    pub(crate) fn password_file(&mut self, prefix: &str, name: &str) -> String {
        let mut file = format!("secrets/{prefix}{}", file_name(name));
        while self.password_files.entry(file.to_lowercase()).or_insert_with(|| name.to_owned()) != name {
            file.push('_');
        }
        file
    }

    /// Adds a user with a password file.
    pub(crate) fn password_user(&mut self, name: &str, groups: &[&str]) -> &mut Table {
        let file = self.password_file("user-", name);
        self.add(Head::User).set("name", name).set("password_file", file).set("groups", groups)
    }

    /// Adds the administrator, which turns authentication on.
    pub(crate) fn administrator(&mut self, name: &str) -> &mut Table {
        let user = self.add(Head::User).set("name", name).set("password_file", format!("secrets/{name}"));
        user.set("groups", vec!["admin"])
    }

    /// Adds a listener. One with TLS gets the files of `postroad init`.
    pub(crate) fn listener(&mut self, protocol: &str, address: &str, tls: bool) -> &mut Table {
        if tls {
            self.table(Head::Tls).set("certificate", "tls/broker.pem").set("key", "tls/broker.key");
        }
        let table = self.add(Head::Listener).set("protocol", protocol).set("address", address);
        if tls { table.set("tls", true) } else { table }
    }

    /// Adds the listener for operators.
    pub(crate) fn http_listener(&mut self) {
        self.http_listener_at("127.0.0.1:8161");
    }

    /// The same at another address.
    pub(crate) fn http_listener_at(&mut self, address: &str) {
        self.listener("http", address, false).comment("For operators: REST API, health and metrics.");
    }

    /// Defines an authority entry.
    ///
    /// # Errors
    /// Why that is not possible.
    pub(crate) fn authority(&mut self, settings: &AuthoritySettings) -> Result<(), String> {
        let name = format!("imported-{}", self.count(Head::Authority) + 1);
        let defined = self.define(Head::Authority, &name, settings, &AuthoritySettings::default());
        defined.map(drop).map_err(|refusal| refusal.message)
    }

    /// Allows or denies the right to connect.
    pub(crate) fn connect(&mut self, who: &str, is_allowed: bool) {
        let name = format!("imported-{}", self.count(Head::Authority) + 1);
        let entry = self.add(Head::Authority).set("name", name).set("who", who);
        entry.set(if is_allowed { "allow" } else { "deny" }, vec!["connect"]);
    }

    /// Joins a channel to a queue or channel.
    ///
    /// # Errors
    /// Why that is not possible.
    pub(crate) fn join(
        &mut self,
        name: &str,
        source: &str,
        to: &Address,
        filter: Option<String>,
    ) -> Result<(), String> {
        if let Some(Err(error)) = filter.as_deref().map(Selector::parse) {
            return Err(format!("the selector does not parse: {error}"));
        }
        if to.kind == Some(Kind::Channel) && to.name == source {
            return Err("a channel can't be joined to itself".to_owned());
        }
        let destination = to.to_string();
        if self.joins.contains(&(source.to_owned(), destination.clone())) {
            return Err("another join has the same source and destination".to_owned());
        }
        let settings = JoinSettings {
            source: source.to_owned(),
            destination: destination.clone(),
            filter,
            ..JoinSettings::default()
        };
        let defined = self.define(Head::Join, name, &settings, &JoinSettings::default());
        defined.map_err(|refusal| refusal.message)?;
        self.joins.insert((source.to_owned(), destination));
        Ok(())
    }

    /// The text, with everything above it that needs a person.
    pub(crate) fn text(self, source: &str, account: &Account) -> String {
        let mut text =
            format!("# Imported from {source}. Validate this file with 'postroad check' before use.\n");
        let open = open(account);
        if !open.is_empty() {
            text.push_str("#\n# Differences from the source:\n");
        }
        for line in open {
            text.push_str(&format!("# - {}\n", comment(&line)));
        }
        for ((head, _), table) in &self.tables {
            table.write(head.as_str(), &mut text);
        }
        text
    }
}

/// The parts that need a person: a line for each reason.
fn open(account: &Account) -> Vec<String> {
    let mut reasons: BTreeMap<(Fate, &str), Vec<&Entry>> = BTreeMap::new();
    for entry in account.entries.iter().filter(|entry| matches!(entry.fate, Fate::Changed | Fate::Missing)) {
        reasons.entry((entry.fate, &entry.note)).or_default().push(entry);
    }
    let mut entries: Vec<Vec<&Entry>> = reasons.into_values().collect();
    entries.sort_by_key(|entries| entries.first().map(|entry| entry.line));
    let line = |entries: Vec<&Entry>| {
        let first = entries.first()?;
        Some(match entries.len() - 1 {
            0 => first.to_string(),
            more => format!("line {} and {more} more: {}: {}", first.line, first.fate.as_str(), first.note),
        })
    };
    entries.into_iter().filter_map(line).collect()
}

/// Writes the settings that differ from `base`.
pub(crate) fn differences<S: Settings>(table: &mut Table, settings: &S, base: &S) {
    let base = show(base);
    for (key, value) in show(settings) {
        if base.get(&key) != Some(&value) && !value.is_null() {
            table.set(&key, without_nulls(value));
        }
    }
}

/// TOML has no null: an absent key means the same.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(members) => members.into_iter().filter(|(_, value)| !value.is_null()).collect(),
        other => other,
    }
}

/// A comment may hold no control characters.
fn comment(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// A value as TOML. Its strings are those of JSON but for one character.
fn written(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(written).collect::<Vec<_>>().join(", ")),
        Value::Object(members) if members.is_empty() => "{}".to_owned(),
        Value::Object(members) => {
            let members = members.iter().map(|(key, value)| format!("{key} = {}", written(value)));
            format!("{{ {} }}", members.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string().replace('\u{7f}', "\\u007f"),
    }
}

/// The advice for a listener with TLS.
pub(crate) const CERTIFICATE: &str = "store the certificate in tls/broker.pem and its key in tls/broker.key";

/// The advice for a link with TLS.
pub(crate) const DISABLED_FOR_TLS: &str =
    "the link is disabled: set 'ca' to the peer's CA certificate, then set enabled = true";

/// Whether a text is a host name, an IPv4 address, or an IPv6 address in brackets.
pub(crate) fn is_host(host: &str) -> bool {
    let name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => (1..=253).contains(&host.len()) && host.chars().all(name),
    }
}

/// The name of another broker's group here, where the group `admin` may do everything.
pub(crate) fn group_name(name: &str) -> &str {
    if name == "admin" { "imported-admin" } else { name }
}

/// A name as a file can have it.
pub(crate) fn file_name(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "._-".contains(c) { c } else { '_' };
    shown(name).chars().map(plain).collect()
}
