//! Commands against the table of attributes of `postroad_import::attributes`: their checks, and the settings that they change.

use crate::api::text;
use crate::command::{Command, Verb};
use crate::reply::{Result, Row, Value, reason, refused};
use Kind::{
    Alias, Channel, ChannelStatus, ClusterManager, ClusterQueue, Connection, Local, Manager, Model, Namelist,
    Queue, QueueStatus, Remote, Subscription, Topic, TopicString,
};
use Verb::{Alter, Clear, Define, Delete, Display, Resume, Start, Stop, Suspend};
use postroad_import::attributes::{self, Effect, Kind, is_flag};
use serde_json::{Value as Json, json};

/// The REST collection of a type.
pub(crate) const fn collection(kind: Kind) -> &'static str {
    match kind {
        Local | Queue | QueueStatus => "queues",
        Alias => "aliases",
        Remote => "remotes",
        Model => "templates",
        Topic => "topics",
        TopicString => "topic-strings",
        Subscription => "subscriptions",
        Channel | ChannelStatus => "links",
        ClusterManager | ClusterQueue => "network/instances",
        Connection => "clients",
        Manager => "status",
        Namelist => "streams",
    }
}

pub(crate) const fn verbs(kind: Kind) -> &'static [Verb] {
    match kind {
        Local => &[Display, Define, Alter, Delete, Clear],
        Alias | Remote | Model | Topic | Subscription => &[Display, Define, Alter, Delete],
        TopicString => &[Clear],
        Namelist => &[Display, Define, Alter],
        Channel => &[Start, Stop],
        Manager => &[Display, Suspend, Resume],
        Queue | QueueStatus | ChannelStatus | ClusterManager | ClusterQueue | Connection => &[Display],
    }
}

/// All attributes of an object, from its REST resource.
#[must_use]
pub fn row(kind: Kind, resource: &Json) -> Row {
    let name = Value::Text(text(&resource["name"]).to_owned());
    let mut row = match kind {
        Topic | Subscription | ClusterManager | Connection => vec![(kind.keyword(), name)],
        ChannelStatus => vec![("CHANNEL", name)],
        Manager => vec![("QMNAME", name)],
        QueueStatus => vec![("QUEUE", name)],
        _ => vec![("QUEUE", name), ("TYPE", Value::Word(kind.keyword()))],
    };
    row.extend(attributes::show(kind, resource));
    if kind == ClusterManager && resource["is_suspended"].is_null() {
        // A broker publishes these only with its instances.
        row.retain(|(keyword, _)| !matches!(*keyword, "SUSPEND" | "CLWLPRTY"));
    }
    row
}

/// The attributes that `LIKE` copies, as parameters.
pub(crate) fn settable(kind: Kind, resource: &Json) -> Vec<(String, Option<String>)> {
    let is_settable = |(keyword, value): &(&str, Value)| {
        let effect = attributes::apply(kind, false, (keyword, &value.to_string()), &mut Json::Null);
        matches!(effect, Some(Effect::Setting(_) | Effect::Differs(_))) || *keyword == "TRIGGER"
    };
    let parameter = |(keyword, value): (&str, Value)| match is_flag(keyword) {
        true => (value.to_string(), None),
        false => (keyword.to_owned(), Some(value.to_string())),
    };
    attributes::show(kind, resource).filter(is_settable).map(parameter).collect()
}

/// The keyword of an attribute that a parameter sets, and the value.
pub(crate) fn setting((keyword, value): &(String, Option<String>)) -> (&str, Option<&str>) {
    attributes::of_parameter(keyword, value.as_deref())
}

/// Checks the parameters of `DISPLAY`, and returns warnings.
pub(crate) fn check_display(command: &Command) -> Result<Vec<String>> {
    let kind = if command.shown_kind() == ClusterQueue { ClusterQueue } else { command.kind };
    let is_known = |keyword: &str| {
        attributes::keywords(kind).any(|it| it == keyword) || matches!(keyword, "TYPE" | "QMNAME")
    };
    if let Some(filter) = command.filter.as_ref().filter(|filter| !is_known(&filter.keyword)) {
        return Err(refused(reason::SYNTAX, format!("{} can't be used in WHERE", filter.keyword)));
    }
    let mut warnings = Vec::new();
    for (keyword, value) in &command.parameters {
        match (kind, keyword.as_str(), value.as_deref()) {
            (_, "ALL", None)
            | (ChannelStatus, "CURRENT", None)
            | (QueueStatus, "TYPE", Some("QUEUE"))
            | (Connection, "TYPE", Some("CONN"))
            | (ClusterManager | ClusterQueue, "CLUSTER", Some(_))
            | (ClusterQueue, "TYPE", Some("QCLUSTER"))
            | (Queue, "TYPE", Some("ALL")) => {}
            (Queue, "TYPE", Some(kind))
                if Kind::of_keyword(kind).is_some_and(|it| Kind::QUEUES.contains(&it)) => {}
            (_, keyword, None) if is_known(keyword) => {}
            (_, keyword, None) => warnings.push(format!("the attribute {keyword} is not available")),
            (_, keyword, Some(value)) => {
                return Err(refused(reason::SYNTAX, format!("DISPLAY does not support {keyword}({value})")));
            }
        }
    }
    Ok(warnings)
}

/// The settings that a command changes.
pub(crate) struct Changes {
    /// A JSON merge patch.
    pub(crate) patch: Json,
    pub(crate) warnings: Vec<String>,
}

/// Whether a parameter is an option of its command, and no attribute.
fn is_option(command: &Command, keyword: &str, value: Option<&str>) -> bool {
    match (command.verb, keyword, value) {
        (Define, "REPLACE" | "NOREPLACE", None) | (Define, "LIKE", Some(_)) | (Alter, "FORCE", None) => true,
        (Delete, "PURGE" | "NOPURGE", None) => matches!(command.kind, Local | Kind::Subscription),
        (Suspend | Resume, "CLUSTER" | "CLUSNL", Some(_))
        | (Suspend | Stop, "MODE", Some("QUIESCE"))
        | (Stop, "MODE", Some("FORCE" | "TERMINATE"))
        | (Stop, "STATUS", Some("STOPPED")) => true,
        (Clear, "CLTRTYPE", Some("RETAINED")) | (Clear, "SCOPE", Some("LOCAL")) => {
            command.kind == TopicString
        }
        _ => false,
    }
}

/// Translates the attributes of a command. `is_transmission` selects the rows for a transmission queue.
pub(crate) fn changes(command: &Command, is_transmission: bool) -> Result<Changes> {
    let mut changes = Changes { patch: json!({}), warnings: Vec::new() };
    for (at, parameter) in command.parameters.iter().enumerate() {
        let (keyword, value) = setting(parameter);
        if command.parameters[..at].iter().any(|earlier| setting(earlier).0 == keyword) {
            return Err(refused(reason::SYNTAX, format!("{keyword} is specified twice")));
        }
        if is_option(command, keyword, value) {
            continue;
        }
        let unknown =
            || refused(reason::SYNTAX, format!("{keyword} is not supported for {}", command.kind.keyword()));
        if !matches!(command.verb, Define | Alter) {
            return Err(unknown());
        }
        let parameter = (keyword, value.unwrap_or_default());
        let effect = attributes::apply(command.kind, is_transmission, parameter, &mut changes.patch)
            .ok_or_else(unknown)?;
        let value = value
            .ok_or_else(|| refused(reason::SYNTAX, format!("{keyword} requires a value in parentheses")))?;
        let invalid =
            |why: &str| refused(reason::VALUE, format!("{keyword}({value}) is not supported: {why}"));
        match effect {
            Effect::Setting(_) | Effect::Holds => {}
            Effect::Ineffective(why) => changes.warnings.push(format!("{keyword} has no effect: {why}")),
            Effect::Differs(why) => {
                changes.warnings.push(format!("{keyword}({value}) differs from IBM MQ: {why}"));
            }
            Effect::Refused(why) => return Err(invalid(&why)),
            Effect::ReadOnly => return Err(invalid("the attribute is read-only")),
        }
    }
    if command.value("PUBSCOPE").zip(command.value("SUBSCOPE")).is_some_and(|(one, other)| one != other) {
        return Err(refused(
            reason::VALUE,
            "PUBSCOPE and SUBSCOPE map to one setting and must have the same value",
        ));
    }
    Ok(changes)
}

/// Whether a command defines a transmission queue.
pub(crate) fn is_transmission(command: &Command) -> bool {
    command.value("USAGE") == Some("XMITQ")
}
