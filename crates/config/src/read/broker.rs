//! `[broker]`, `[auto_create]`, `[storage]`, `[limits]`, `[interest]`, `[log]`, `[security]`, `[tls]`,
//! `[[user]]`.

use super::InheritedOff;
use super::{Defined, check_name, patterns, set};
use crate::config::{
    Config, LimitSettings, Password, SecurityMode, SecuritySettings, StorageSettings, TlsSettings, User,
};
use crate::diagnostic::OLDER_COMPATIBILITY_ADVICE;
use crate::source::Located;
use crate::table::{Places, Table};
use crate::telemetry::{LogSettings, TraceSettings};
use crate::value::quote;
use postroad_model::address::Address;
use postroad_model::definition::names_people;
use postroad_model::fields::{Bounds, Fault, Kind};
use postroad_model::name;
use postroad_model::pattern::PatternSetting;
use postroad_model::refusal::Code;
use postroad_model::release;
use postroad_model::settings::{
    BrokerSettings, DeadLetterAction, DeadLetterRule, InterestRule, Limit, UserLimits, VirtualTopicRule, Zone,
};
use postroad_selector::{Properties, Selector, Value};
use std::path::PathBuf;

/// Keys of `[broker]` that belong to clusters and topics.
const BROKER_LATER: &[&str] = &[
    "divert",
    "group_refresh",
    "topic_tree_life",
    "wildcard_auth",
    "dedupe_memory",
    "join_retry_min",
    "join_retry_max",
];

/// Reads `[broker]`.
pub(super) fn broker(mut table: Table<'_>, config: &mut Config) {
    if let Some(written) = table.text("name") {
        check_name(table.sink, written.span, name::check_broker_name(&written.value));
        config.broker.name = written.value;
    }
    if let Some(folder) = table.text("data_dir") {
        if folder.value.is_empty() {
            table.bad_value("data_dir", folder.span, "is empty", "specify a directory path");
        }
        config.data_dir = PathBuf::from(folder.value);
    }
    if let Some(queue) = table.text("dead_letter_queue") {
        check_name(table.sink, queue.span, name::check_queue_name(&queue.value));
        config.broker.dead_letter_queue = queue.value;
    }
    set(&mut config.dead_letters.expose_properties, table.boolean("dlq_expose_properties"));
    set(&mut config.dead_letters.compat, table.word("dlq_compat"));
    set(&mut config.tools.activemq_tools, table.boolean("activemq_tools"));
    if let Some(written) = table.text("activemq_name") {
        if written.value.is_empty() {
            table.bad_value(
                "activemq_name",
                written.span,
                "is empty",
                "specify the ActiveMQ brokerName that your management tools expect",
            );
        }
        config.tools.activemq_name = Some(written.value);
    }
    let broker = &mut config.broker;
    if let Some(queue) = table.text("default_xmitq") {
        if !queue.value.is_empty() {
            check_name(table.sink, queue.span, name::check_queue_name(&queue.value));
        }
        broker.default_xmitq = queue.value;
    }
    check_compatibility(&mut table);
    set(&mut broker.routing, table.word("routing"));
    set(&mut broker.leaf, table.boolean("leaf"));
    set(&mut broker.use_advertised, table.boolean("use_advertised"));
    set(&mut broker.balance_priority, table.integer("balance_priority", 0..=9));
    set(&mut broker.pools, table.texts("pools").map(|pools| pools.into_iter().map(|it| it.value).collect()));
    set(&mut broker.xmitq_permissions, table.boolean("xmitq_permissions"));
    set(&mut broker.arrival_rename, table.word("arrival_rename"));
    set(&mut broker.reply_routing, table.word("reply_routing"));
    set(&mut broker.dead_letter_routing, table.word("dead_letter_routing"));
    set(&mut broker.has_virtual_topics, table.boolean("virtual_topics"));
    set(
        &mut broker.retain_topics,
        patterns::list(&mut table, "retain_topics", PatternSetting::RetainedTopics),
    );
    set(&mut broker.retain_count, table.integer("retain_count", 1..=10_000));
    set(&mut broker.populate_user_id, table.boolean("populate_user_id"));
    set(&mut broker.force_persistence, table.boolean("force_persistence"));
    set(&mut broker.max_hops, table.integer("max_hops", 1..=64));
    set(&mut broker.max_transit_queues, table.integer("max_transit_queues", 0..=1_000_000));
    set(&mut broker.changes, table.word("changes"));
    set(&mut broker.unknown_kind, table.word("unknown_kind"));
    set(&mut broker.max_message_size, table.size("max_message_size", 1..=1 << 30));
    set(&mut broker.max_window, table.integer("max_window", 1..=65_535));
    set(&mut broker.spool_max_events, table.integer("spool_max_events", 1..=u64::from(u32::MAX)));
    set(&mut broker.spool_max_bytes, table.size("spool_max_bytes", 1..=1 << 50));
    set(&mut broker.transaction_timeout, table.duration("transaction_timeout"));
    set(&mut broker.keep_deleted, table.duration("keep_deleted"));
    set(&mut broker.max_scheduled, table.integer("max_scheduled", 1..=u64::from(u32::MAX)));
    set(&mut broker.max_topic_bytes, table.integer("max_topic_bytes", 1..=65_535));
    set(&mut broker.max_levels, table.integer("max_levels", 1..=1_024));
    table.unsupported(BROKER_LATER);
    table.finish();
}

/// Checks `compatibility`, which has no effect. A version without quotes is a likely mistake, so its error also lists the allowed values.
fn check_compatibility(table: &mut Table<'_>) {
    const KEY: &str = "compatibility";
    table.declare_words(KEY, &release::ACCEPTED);
    let Some(written) = table.get(KEY) else { return };
    let why = match written.get_ref().as_str() {
        Some(value) if release::ACCEPTED.contains(&value) => {
            if !release::is_current(value) {
                let why = format!("is {}, which no longer has an effect", quote(value));
                table.warn(&Fault::new(KEY, why, OLDER_COMPATIBILITY_ADVICE));
            }
            return;
        }
        Some(value) => format!("can't be {}", quote(value)),
        None => "must be a string".to_owned(),
    };
    let allowed = release::ACCEPTED.map(|value| format!("\"{value}\"")).join(", ");
    table.bad_value(KEY, table.place(KEY), &why, &format!("remove it, or use one of: {allowed}"));
}

/// Reads `[auto_create]` (RES-L13): off unless `enabled`; then everything unless patterns say less.
pub(super) fn auto_create(mut table: Table<'_>, broker: &mut BrokerSettings) {
    let enabled = table.boolean("enabled").unwrap_or(false);
    let queues = patterns::list(&mut table, "match", PatternSetting::Queues);
    let channels = patterns::list(&mut table, "channels", PatternSetting::CreatedChannels);
    set(&mut broker.takes_queue_arguments, table.boolean("queue_arguments"));
    set(&mut broker.delete_unused_after, table.duration("delete_after"));
    set(&mut broker.delete_unused_queues, patterns::list(&mut table, "delete_match", PatternSetting::Queues));
    if table.has("delete_match") && broker.delete_unused_queues.is_empty() {
        let advice = "specify queue patterns, or set delete_after = \"0s\" to disable automatic deletion";
        table.bad_value("delete_match", table.place("delete_match"), "is an empty list", advice);
    }
    if enabled {
        let everything = queues.is_none() && channels.is_none();
        let all = |pattern: &str| if everything { vec![pattern.to_owned()] } else { Vec::new() };
        broker.auto_create_queues = queues.unwrap_or_else(|| all(">"));
        broker.auto_create_channels = channels.unwrap_or_else(|| all("#"));
    }
    let (sink, at) = (table.sink, table.at);
    let places = table.finish();
    if !enabled && (places.has("match") || places.has("channels")) {
        let message = "the patterns in [auto_create] have no effect unless 'enabled' is true";
        sink.warn(Code::Conflict, at, message, "set enabled = true, or remove the patterns");
    }
}

/// Reads `[storage]`.
pub(super) fn storage(mut table: Table<'_>, storage: &mut StorageSettings) {
    set(&mut storage.segment_size, table.size("segment_size", 1 << 20..=1 << 30));
    if !storage.segment_size.is_multiple_of(4 << 10) {
        let place = table.place("segment_size");
        table.bad_value(
            "segment_size",
            place,
            "must be a multiple of 4 KiB",
            "specify the size in MiB, such as \"64MiB\"",
        );
    }
    set(&mut storage.checkpoint_every, table.size("checkpoint_every", 1 << 20..=1 << 40));
    set(&mut storage.spare_segments, table.integer("spare_segments", 2..=1_024));
    storage.warn_below = table.size("warn_below", 0..=1 << 50);
    table.finish();
}

/// Reads `[limits]`.
pub(super) fn limits(mut table: Table<'_>, limits: &mut LimitSettings, broker: &mut BrokerSettings) {
    set(&mut limits.max_connections, table.integer("max_connections", 1..=1_000_000));
    broker.max_connections = limits.max_connections;
    set(&mut limits.max_sessions, table.integer("max_sessions", 1..=u16::MAX));
    set(&mut limits.max_links, table.integer("max_links", 1..=1_000_000));
    limits.threads = table.integer("threads", 1..=256);
    // 512 bytes is the least that AMQP 1.0 part 2.7.1 allows.
    let frame = table.size("max_frame_size", 512..=1 << 30);
    set(&mut limits.max_frame_size, frame.and_then(|size| u32::try_from(size).ok()));
    set(&mut limits.idle_timeout, at_least_one(&mut table, "idle_timeout"));
    set(&mut limits.login_timeout, at_least_one(&mut table, "login_timeout"));
    limits.admin_disk = table.size("admin_disk", 0..=1 << 50);
    set(&mut broker.max_stored, table.size("max_stored", 0..=1 << 50));
    set(&mut broker.max_pending, table.integer("max_pending", 0..=u32::MAX));
    limits.sized = ["memory", "client_memory", "cache"].map(|key| table.has(key));
    set(&mut broker.memory, table.size("memory", 1 << 20..=1 << 50));
    set(&mut broker.client_memory, table.size("client_memory", 1 << 20..=1 << 50));
    set(&mut broker.cache, table.size("cache", 1 << 20..=1 << 50));
    table.finish();
}

/// Reads `[[user_limits]]`.
pub(super) fn user_limits(mut table: Table<'_>) -> Option<UserLimits> {
    let who = table.text("who");
    match &who {
        Some(who) if !names_people(&who.value) => {
            table.bad_value(
                "who",
                who.span,
                "is not a user or group",
                "use \"user:NAME\", \"group:NAME\" or \"anyone\"",
            );
        }
        None if !table.has("who") => table.missing(Code::MissingKey, "who", "\"user:shop\""),
        _ => {}
    }
    let mut read = |limit: Limit| match limit.is_size() {
        true => table.size(limit.key(), 0..=1 << 50),
        false => table.integer(limit.key(), 0..=u64::from(u32::MAX)),
    };
    let values = Limit::ALL.into_iter().filter_map(|limit| Some((limit, read(limit)?))).collect();
    table.finish();
    Some(UserLimits { who: who?.value, values })
}

/// Reads `[mqtt]`.
pub(super) fn mqtt(mut table: Table<'_>, limits: &mut LimitSettings) {
    set(&mut limits.max_session_expiry, at_least_one(&mut table, "max_session_expiry"));
    set(&mut limits.show_sender, table.boolean("show_sender"));
    set(&mut limits.sys_interval, table.duration("sys_interval"));
    table.finish();
}

/// Reads `[interest]`.
pub(super) fn interest(mut table: Table<'_>, broker: &mut BrokerSettings, offs: &mut Vec<InheritedOff>) {
    set(&mut broker.interest_linger, table.duration("linger"));
    set(&mut broker.interest_grace, table.duration("grace"));
    for mut rule in table.tables("rules", "[interest] rules") {
        let channels = patterns::one(&mut rule, "channels", PatternSetting::SharedChannels);
        if channels.is_none() && !rule.has("channels") {
            rule.missing(Code::MissingKey, "channels", "\"news/#\"");
        }
        let (can_send, can_receive) = (rule.boolean("can_send"), rule.boolean("can_receive"));
        let mut switched_off = Vec::new();
        for (setting, value) in [("can_send", can_send), ("can_receive", can_receive)] {
            if value == Some(false) {
                switched_off.push(setting.to_owned());
                let channels = Some(channels.clone().unwrap_or_default());
                offs.push(InheritedOff { setting, channels, at: rule.place(setting) });
            }
        }
        let channels = channels.unwrap_or_default();
        broker.interest_rules.push(InterestRule {
            channels,
            can_send: can_send.unwrap_or_default(),
            can_receive: can_receive.unwrap_or_default(),
            switched_off,
            keep_topic_mode: rule.boolean("keep_topic_mode").unwrap_or_default(),
        });
        rule.finish();
    }
    table.finish();
}

/// Reads `[[virtual_topic]]`.
pub(super) fn virtual_topic(mut table: Table<'_>) -> VirtualTopicRule {
    let mut rule = VirtualTopicRule::default();
    set(&mut rule.topic, patterns::one(&mut table, "topic", PatternSetting::VirtualTopics));
    set(&mut rule.prefix, patterns::one(&mut table, "prefix", PatternSetting::VirtualPrefix));
    set(&mut rule.selector_aware, table.boolean("selector_aware"));
    set(&mut rule.needs_topic_permission, table.boolean("needs_topic_permission"));
    table.finish();
    rule
}

/// Reads `[[zone]]`. Only the one that this broker is a member of matters to it.
pub(super) fn zone(mut table: Table<'_>, broker: &mut BrokerSettings) {
    let texts = |written: Option<Vec<Located<String>>>| {
        written.map(|texts| texts.into_iter().map(|text| text.value).collect::<Vec<String>>())
    };
    let name = table.text("name").map(|name| name.value).unwrap_or_default();
    let members = texts(table.texts("members")).unwrap_or_default();
    let channels = patterns::list(&mut table, "channels", PatternSetting::SharedChannels)
        .unwrap_or_else(|| vec!["#".to_owned()]);
    for (key, is_missing, example) in
        [("name", name.is_empty(), "\"emea\""), ("members", members.is_empty(), "[\"hamburg\", \"munich\"]")]
    {
        if is_missing && !table.has(key) {
            table.missing(Code::MissingKey, key, example);
        }
    }
    if members.contains(&broker.name) {
        if let Some(other) = broker.zone.as_ref().filter(|other| other.name != name) {
            let why = format!("includes this broker, which is already in zone {}", quote(&other.name));
            table.bad_value("members", table.place("members"), &why, "a broker can belong to only one zone");
        }
        broker.zone = Some(Zone { name, members, channels });
    }
    table.unsupported(&["autocreate"]);
    table.finish();
}

/// The reason of a dead letter, as a selector sees it.
struct Reason(Code);

impl Properties for Reason {
    fn property(&self, _: &str) -> Value<'_> {
        Value::Text(self.0.as_str())
    }
}

/// Reads `[[dlq_rule]]`. Patterns are short for conditions of its selector.
pub(super) fn dead_letter_rule(mut table: Table<'_>) -> Option<DeadLetterRule> {
    let mut conditions = Vec::new();
    if let Some(reason) = table.text("reason") {
        let condition = DeadLetterRule::reason_condition(&reason.value);
        let matches = |rule: Selector| Code::ALL.iter().any(|code| rule.matches(&Reason(*code)));
        if !Selector::parse(&condition).is_ok_and(matches) {
            let why = format!("matches no reason code, so the rule never applies: {}", quote(&reason.value));
            table.warn(&Fault::new("reason", why, "use a reason code such as QUEUE_FULL or MQRC_Q_FULL"));
        }
        conditions.push(condition);
    }
    for (key, property) in [
        ("dest", "postroad_dl_dest"),
        ("dest_broker", "postroad_dl_dest_broker"),
        ("reply_to", "postroad_dl_reply_to"),
    ] {
        let pattern = patterns::glob(&mut table, key);
        conditions.extend(pattern.map(|pattern| DeadLetterRule::condition(property, &pattern)));
    }
    if let Some(selector) = table.text("when") {
        table.selector("when", &selector);
        conditions.push(format!("({})", selector.value));
    }
    let action = table.word("action");
    if !table.has("action") {
        table.missing(Code::MissingKey, "action", "\"return\"");
    }
    let to = table.text("to");
    if to.is_some() != (action == Some(DeadLetterAction::Forward)) {
        let at = table.place("to");
        table.bad_value(
            "to",
            at,
            "must be used with action = \"forward\"",
            "set both settings, or remove both",
        );
    }
    let attempts = table.integer("attempts", 1..=1_000).unwrap_or(1);
    let interval = table.duration("interval").unwrap_or(60_000);
    table.finish();
    let when = (!conditions.is_empty()).then(|| conditions.join(" AND "));
    let to = to.map(|to| to.value).unwrap_or_default();
    Some(DeadLetterRule { when, action: action?, to, attempts, interval })
}

pub(super) fn at_least_one(table: &mut Table<'_>, key: &'static str) -> Option<u64> {
    let duration = table.duration(key);
    table.declare(key, || Kind::Duration { unit: 1, bounds: Bounds { least: 1, most: u64::MAX.into() } });
    let duration = duration?;
    if duration == 0 {
        let at = table.place(key);
        table.bad_value(key, at, "can't be 0", "specify a duration, such as \"30s\"");
        return None;
    }
    Some(duration)
}

/// Reads `[log]`.
pub(super) fn log(mut table: Table<'_>, log: &mut LogSettings) {
    set(&mut log.level, table.word("level"));
    set(&mut log.format, table.word("format"));
    for (key, setting) in [("notices", &mut log.notices), ("audit", &mut log.audit)] {
        let Some(address) = table.text(key) else { continue };
        if let Err(refusal) = Address::parse(&address.value, None) {
            table.bad_value(key, address.span, "is not a valid address", &refusal.message);
        }
        *setting = Some(address.value);
    }
    table.finish();
}

/// Reads `[traces]`.
pub(super) fn traces(mut table: Table<'_>, traces: &mut TraceSettings) {
    if let Some(url) = table.text("endpoint") {
        if !matches!(url.value.split_once("://"), Some(("http" | "https", host)) if !host.is_empty()) {
            let advice = "specify the collector's OTLP/HTTP URL, such as \"http://127.0.0.1:4318\"";
            table.bad_value("endpoint", url.span, "is not an HTTP URL", advice);
        }
        traces.endpoint = Some(url.value);
    }
    set(&mut traces.history, table.size("history", 0..=1 << 30));
    table.finish();
}

/// Reads `[security]`; without `mode` logins are demanded as soon as there are users.
pub(super) fn security(table: Option<Table<'_>>, users: bool, security: &mut SecuritySettings) -> Places {
    if users {
        security.mode = SecurityMode::Secure;
    }
    let Some(mut table) = table else { return Places::default() };
    set(&mut security.mode, table.word("mode"));
    set(&mut security.allow_open_remote, table.boolean("allow_open_remote"));
    table.finish()
}

/// Reads `[tls]`. What the files hold is looked at by who uses them.
pub(super) fn tls(mut table: Table<'_>, tls: &mut TlsSettings) {
    let mut file = |key| {
        let written = table.text(key)?;
        if written.value.is_empty() {
            table.bad_value(key, written.span, "is empty", "specify the path of a PEM file");
        }
        Some(PathBuf::from(written.value))
    };
    *tls = TlsSettings {
        certificate: file("certificate"),
        key: file("key"),
        key_password_file: file("key_password_file"),
        ca: file("ca"),
        client_ca: file("client_ca"),
        client_crl: file("client_crl"),
        policy: super::listener::tls_policy(&mut table, "min_version", "ciphers"),
    };
    if tls.client_crl.is_some() && !table.has("client_ca") {
        table.missing(Code::MissingKey, "client_ca", "\"path to the certificate of the CRL's issuer\"");
    }
    if tls.certificate.is_some() != tls.key.is_some() {
        let (absent, example) = match tls.key {
            None => ("key", "\"path to the certificate's private key\""),
            Some(_) => ("certificate", "\"path to the certificate for this key\""),
        };
        if !table.has(absent) {
            table.missing(Code::MissingKey, absent, example);
        }
    }
    table.finish();
}

/// Reads the groups of a user. Only an anonymous user and `admin` have a default (AU-1).
fn groups(table: &mut Table<'_>, user: Option<&str>, is_anonymous: bool) -> Vec<String> {
    const ADMIN: &str = "admin";
    let written = table.texts("groups");
    match user.filter(|_| !is_anonymous && !table.has("groups")) {
        Some(ADMIN) => return vec![ADMIN.to_owned()],
        Some(user) => {
            let message = format!("the user {} is missing 'groups'", crate::value::quote(user));
            let advice = "add the line groups = [] to give it only what ACL entries allow, or groups = [\"admin\"] for an administrator";
            table.sink.error(Code::MissingKey, table.at, message, advice);
        }
        None => {}
    }
    written.into_iter().flatten().map(|group| group.value).collect()
}

/// Reads `[[user]]`.
pub(super) fn user(mut table: Table<'_>, listeners: &[Defined<crate::Listener>]) -> Option<Defined<User>> {
    let written = table.text("name");
    let plain = table.text("password");
    let variable = table.text("password_env");
    let file = table.text("password_file");
    let hash = table.text("password_hash");
    if let Some(hash) = hash.as_ref().filter(|hash| !Password::is_hash(&hash.value)) {
        table.bad_value(
            "password_hash",
            hash.span,
            "is not a valid hash",
            "create one with 'postroad user hash'",
        );
    }
    let certificate = table.boolean("certificate").unwrap_or_default();
    let link = table.boolean("link").unwrap_or_default();
    let brokers = table.texts("brokers").unwrap_or_default();
    for broker in brokers.iter().filter(|broker| broker.value != User::ANY_BROKER) {
        check_name(table.sink, broker.span, name::check_broker_name(&broker.value));
    }
    if !link && !brokers.is_empty() {
        let message = "[[user]] sets 'brokers', but the user is not allowed to connect as a broker";
        table.sink.error(Code::Conflict, table.place("brokers"), message, "add link = true");
    }
    let mut anonymous = listeners.iter().filter_map(|it| it.value.options.anonymous_user.as_ref());
    let is_anonymous = written.as_ref().is_some_and(|name| anonymous.any(|it| *it == name.value));
    let groups = groups(&mut table, written.as_ref().map(|name| name.value.as_str()), is_anonymous);
    table.unsupported(&["roles"]);
    match &written {
        Some(login) => check_name(table.sink, login.span, name::check_object_name(&login.value)),
        None if !table.has("name") => table.missing(Code::MissingKey, "name", "\"the user name\""),
        None => {}
    }
    let given = [&plain, &variable, &file].into_iter().flatten();
    if let Some(empty) = given.clone().find(|given| given.value.is_empty()) {
        table.bad_value(
            "password",
            empty.span,
            "is empty",
            "specify the password, a file or an environment variable",
        );
    }
    if given.chain(&hash).count() > 1 {
        let message = "[[user]] has more than one password";
        let advice = "set only one of 'password', 'password_env', 'password_file' and 'password_hash'";
        table.sink.error(Code::Conflict, table.at, message, advice);
    }
    let password = plain
        .map(|text| Password::Plain(text.value))
        .or_else(|| variable.map(|text| Password::Environment(text.value)))
        .or_else(|| file.map(|text| Password::File(PathBuf::from(text.value))))
        .or_else(|| hash.map(|text| Password::Hash(text.value)));
    let needs_password = !certificate && !is_anonymous;
    if needs_password
        && !["password", "password_env", "password_file", "password_hash"].iter().any(|key| table.has(key))
    {
        table.missing(Code::MissingKey, "password_file", "\"path to the password file\"");
    }
    let places = table.finish();
    if password.is_none() && needs_password {
        return None;
    }
    let value = User {
        name: written?.value,
        password,
        certificate,
        link,
        brokers: brokers.into_iter().map(|broker| broker.value).collect(),
        groups,
    };
    Some(Defined { value, places })
}
