//! The objects that are defined at the end of a script (IMP-3).

use super::script::{Command, Parameter};
use crate::account::{Accountant, Fate, Subject};
use crate::attributes::{self, Kind};
use compact_str::CompactString;
use postroad_model::fields::{Fault, Members, Settings, merge};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::rc::Rc;

/// Keywords that say how a command works, not what it defines.
const MODES: [&str; 10] = [
    "LIKE",
    "REPLACE",
    "NOREPLACE",
    "FORCE",
    "NOFORCE",
    "PURGE",
    "NOPURGE",
    "IGNSTATE",
    "CMDSCOPE",
    "QSGDISP",
];

/// Kinds of objects, each with its short form and the object that gives it its defaults.
const KINDS: &[(&str, &str, &str)] = &[
    ("QLOCAL", "QL", "SYSTEM.DEFAULT.LOCAL.QUEUE"),
    ("QREMOTE", "QR", "SYSTEM.DEFAULT.REMOTE.QUEUE"),
    ("QALIAS", "QA", "SYSTEM.DEFAULT.ALIAS.QUEUE"),
    ("QMODEL", "QM", "SYSTEM.DEFAULT.MODEL.QUEUE"),
    ("CHANNEL", "CHL", ""),
    ("LISTENER", "LSTR", "SYSTEM.DEFAULT.LISTENER.TCP"),
    ("TOPIC", "TOPIC", "SYSTEM.DEFAULT.TOPIC"),
    ("SUB", "SUB", "SYSTEM.DEFAULT.SUB"),
    ("QMGR", "QMGR", ""),
    ("NAMELIST", "NL", ""),
    ("PROCESS", "PRO", ""),
    ("SERVICE", "SERVICE", ""),
    ("AUTHINFO", "AUTHINFO", ""),
    ("COMMINFO", "COMMINFO", ""),
    ("STGCLASS", "STC", ""),
    ("CFSTRUCT", "CFSTRUCT", ""),
];

/// Types of channels, each with the object that gives it its defaults.
const CHANNELS: [(&str, &str); 9] = [
    ("SDR", "SYSTEM.DEF.SENDER"),
    ("SVR", "SYSTEM.DEF.SERVER"),
    ("RCVR", "SYSTEM.DEF.RECEIVER"),
    ("RQSTR", "SYSTEM.DEF.REQUESTER"),
    ("SVRCONN", "SYSTEM.DEF.SVRCONN"),
    ("CLNTCONN", "SYSTEM.DEF.CLNTCONN"),
    ("CLUSSDR", "SYSTEM.DEF.CLUSSDR"),
    ("CLUSRCVR", "SYSTEM.DEF.CLUSRCVR"),
    ("AMQP", "SYSTEM.DEF.AMQP"),
];

const QUEUE_DEFAULTS: [(&str, &str); 5] =
    [("MAXDEPTH", "5000"), ("MAXMSGL", "4194304"), ("BOTHRESH", "0"), ("DEFPRTY", "0"), ("DEFPSIST", "NO")];

/// The default settings with a patch. Its nulls and empty tables change nothing, and are not to be written.
pub(super) fn settings_of<S: Settings>(patch: Json) -> Result<S, Vec<Fault>> {
    fn pruned(value: Json) -> Option<Json> {
        let Json::Object(members) = value else { return Some(value).filter(|it| !it.is_null()) };
        let members: Members =
            members.into_iter().filter_map(|(name, it)| Some((name, pruned(it)?))).collect();
        (!members.is_empty()).then_some(Json::Object(members))
    }
    match pruned(patch) {
        Some(Json::Object(members)) => merge(&S::default(), &members),
        _ => Ok(S::default()),
    }
}

/// An attribute of an object. A dump has millions, so it is small.
#[derive(Clone, Debug)]
pub(super) struct Attribute {
    parameter: Parameter,
    /// The command that says it, or that copies it.
    subject: Rc<Subject>,
    /// True if it comes from another object, whose own entry tells what was taken over.
    is_copy: bool,
}

impl Attribute {
    /// Empty if it is a keyword without a value.
    pub(super) fn value(&self) -> &str {
        self.parameter.value.as_deref().unwrap_or_default()
    }

    /// The keyword and the value by which the table of attributes knows it.
    pub(super) fn setting<'a>(&'a self, keyword: &'a str) -> (&'a str, &'a str) {
        let (keyword, value) = attributes::of_parameter(keyword, self.parameter.value.as_deref());
        (keyword, value.unwrap_or_default())
    }

    /// True if it has a value, and that is blank.
    pub(super) fn is_blank(&self) -> bool {
        self.parameter.value.as_ref().is_some_and(|value| value.trim().is_empty())
    }
}

type Attributes = BTreeMap<CompactString, Attribute>;

/// An object that exists at the end of the script.
#[derive(Clone, Debug)]
pub(super) struct Object {
    pub(super) kind: &'static str,
    pub(super) name: String,
    /// The command that defines it.
    pub(super) subject: Rc<Subject>,
    /// True if a command alters it.
    pub(super) is_altered: bool,
    attributes: Attributes,
}

impl Object {
    /// The value of an attribute.
    pub(super) fn text(&self, keyword: &str) -> &str {
        self.attributes.get(keyword).map_or("", Attribute::value)
    }

    /// Whether it has an attribute, with or without a value.
    pub(super) fn has(&self, keyword: &str) -> bool {
        self.attributes.contains_key(keyword)
    }

    pub(super) fn is_transmission(&self) -> bool {
        self.text("USAGE") == "XMITQ"
    }

    /// The settings for IBM MQ's defaults of a queue, where Postroad has others (IMP-8).
    pub(super) fn defaults(&self) -> Json {
        let mut patch = Json::Null;
        if let Some(kind) = Kind::of_keyword(self.kind).filter(|kind| Kind::QUEUES.contains(kind)) {
            for default in QUEUE_DEFAULTS {
                attributes::apply(kind, self.is_transmission(), default, &mut patch);
            }
        }
        patch
    }

    /// Whether other objects get their defaults from it.
    pub(super) fn has_defaults(&self) -> bool {
        KINDS.iter().map(|kind| kind.2).chain(CHANNELS.map(|kind| kind.1)).any(|name| name == self.name)
    }

    /// A copy for the import of another member. Its entries have this subject, and are only those that need attention.
    pub(super) fn adopted(&self, subject: Subject) -> Self {
        let subject = Rc::new(subject);
        Self { attributes: copies(&self.attributes, &subject), subject, ..self.clone() }
    }

    /// Removes an attribute, for an entry of its own.
    pub(super) fn take(&mut self, keyword: &str) -> Option<Attribute> {
        self.attributes.remove(keyword)
    }

    /// Removes all attributes that are left.
    pub(super) fn take_all(&mut self) -> Attributes {
        std::mem::take(&mut self.attributes)
    }
}

/// Notes what became of an attribute.
pub(super) fn note(accountant: &mut Accountant, attribute: &Attribute, fate: Fate, note: &str) {
    if !attribute.is_copy || matches!(fate, Fate::Changed | Fate::Missing) {
        accountant.note(
            &attribute.subject,
            attribute.parameter.line,
            &shown(&attribute.parameter),
            fate,
            note,
        );
    }
}

/// The objects of a queue manager.
#[derive(Default)]
pub(super) struct Objects {
    objects: BTreeMap<(&'static str, String), Object>,
}

impl Objects {
    /// Does what a command says. False if it defines nothing, which somebody else must note.
    pub(super) fn apply(&mut self, command: &Command, accountant: &mut Accountant) -> bool {
        let Some((first, rest)) = command.parameters.split_first() else { return false };
        let kind = KINDS.iter().find(|(long, short, _)| first.keyword == *long || first.keyword == *short);
        let Some((kind, _, default)) = kind else { return false };
        if !matches!(command.verb, "DEFINE" | "ALTER" | "DELETE") {
            return false;
        }
        let name = String::from(first.value.clone().unwrap_or_default());
        let subject = Rc::new(subject(command));
        let channel = CHANNELS.iter().find(|(of, _)| *kind == "CHANNEL" && command.value("CHLTYPE") == *of);
        let default = channel.map_or(*default, |(_, default)| default);
        let key = (space(kind, command), name.clone());
        let earlier = self.objects.get(&key).map(|object| object.subject.line);
        let has = |keyword: &str| rest.iter().any(|it| attributes::long_form(&it.keyword) == keyword);
        let why = match (command.verb, earlier) {
            ("DEFINE", Some(line)) if !has("REPLACE") => {
                Some(format!("REPLACE is not specified, so the definition on line {line} applies"))
            }
            // Every queue manager has the objects of IBM MQ itself.
            ("ALTER" | "DELETE", None) if *kind != "QMGR" && !name.starts_with("SYSTEM.") => {
                Some("the object is not defined in the script".to_owned())
            }
            _ => None,
        };
        if let Some(why) = why {
            let fate = if earlier.is_some() { Fate::Needless } else { Fate::Missing };
            whole(accountant, command, fate, &why);
            return true;
        }
        if command.verb == "DELETE" {
            whole(accountant, command, Fate::Taken, "the object is not imported");
        }
        if command.verb != "ALTER" {
            let replaced = self.objects.remove(&key).map(|object| object.attributes).unwrap_or_default();
            let fate = format!("replaced or deleted on line {}", command.line);
            replaced.values().for_each(|attribute| note(accountant, attribute, Fate::Needless, &fate));
        }
        if command.verb == "DELETE" {
            return true;
        }
        let default = if command.verb == "DEFINE" { default } else { "" };
        let attributes = self.inherited(key.0, &name, default, rest, &subject, accountant);
        let object = Object { kind, name, subject: Rc::clone(&subject), is_altered: false, attributes };
        let object = self.objects.entry(key).or_insert(object);
        object.is_altered |= command.verb == "ALTER";
        // How a command works has its effect here, and needs no entry.
        let is_mode = |parameter: &&Parameter| MODES.contains(&attributes::long_form(&parameter.keyword));
        for parameter in rest.iter().filter(|parameter| !is_mode(parameter)) {
            let attribute =
                Attribute { parameter: parameter.clone(), subject: Rc::clone(&subject), is_copy: false };
            // SHARE and NOSHARE are one attribute.
            let keyword = &parameter.keyword;
            let opposite = keyword.strip_prefix("NO").map_or_else(|| format!("NO{keyword}"), str::to_owned);
            let opposite = object.attributes.remove(opposite.as_str());
            if let Some(old) =
                object.attributes.insert(attributes::long_form(keyword).into(), attribute).or(opposite)
            {
                note(accountant, &old, Fate::Needless, &format!("changed on line {}", parameter.line));
            }
        }
        true
    }

    /// Attributes that a definition has from `LIKE`, or from the object with the defaults of its kind.
    fn inherited(
        &self,
        space: &'static str,
        name: &str,
        default: &str,
        parameters: &[Parameter],
        subject: &Rc<Subject>,
        accountant: &mut Accountant,
    ) -> Attributes {
        let like = parameters.iter().find(|parameter| parameter.keyword == "LIKE");
        let model = like.and_then(|like| like.value.as_deref()).unwrap_or(default);
        let found =
            self.objects.get(&(space, model.to_owned())).filter(|_| model != name && !model.is_empty());
        if let Some(like) = like {
            let (fate, why) = match found {
                Some(_) => (Fate::Taken, "the settings of the LIKE object are copied"),
                None if model.starts_with("SYSTEM.") => (Fate::Needless, "IBM MQ defaults"),
                None => (Fate::Missing, "the object is not defined in the script"),
            };
            accountant.note(subject, like.line, &shown(like), fate, why);
        }
        found.map(|object| copies(&object.attributes, subject)).unwrap_or_default()
    }

    /// The objects in the order of their definitions.
    pub(super) fn finish(self) -> Vec<Object> {
        let mut objects: Vec<Object> = self.objects.into_values().collect();
        objects.sort_by_key(|object| object.subject.line);
        objects
    }
}

/// The attributes of another object, as part of the command `subject`.
fn copies(attributes: &Attributes, subject: &Rc<Subject>) -> Attributes {
    let mut attributes = attributes.clone();
    for attribute in attributes.values_mut() {
        (attribute.is_copy, attribute.parameter.line) = (true, subject.line);
        attribute.subject = Rc::clone(subject);
    }
    attributes
}

/// All kinds of queues share their names. A channel of clients may be named as one of the queue manager.
fn space(kind: &'static str, command: &Command) -> &'static str {
    match kind {
        "QLOCAL" | "QREMOTE" | "QALIAS" | "QMODEL" => "QUEUE",
        "CHANNEL" if command.value("CHLTYPE") == "CLNTCONN" => "CLNTCONN",
        other => other,
    }
}

/// A parameter as it is written, without a password.
fn shown(parameter: &Parameter) -> String {
    let Parameter { keyword, value, .. } = parameter;
    let is_secret = ["PASSWORD", "LDAPPWD", "SSLCRYP", "KEYRPWD", "SSLKEYRPWD", "SSLKEYP", "INITKEY"]
        .contains(&keyword.as_str());
    match value {
        Some(_) if is_secret => format!("{keyword}(...)"),
        Some(value) => format!("{keyword}({value})"),
        None => keyword.to_string(),
    }
}

/// The name of a command for people.
pub(super) fn subject(command: &Command) -> Subject {
    let object = command.parameters.first().map(shown).unwrap_or_default();
    let name = if command.verb == "DEFINE" { object } else { format!("{} {object}", command.verb) };
    Subject { line: command.line, name: crate::account::shown(name.trim()) }
}

/// Notes what became of a command with all its parameters.
pub(super) fn whole(accountant: &mut Accountant, command: &Command, fate: Fate, note: &str) {
    let subject = subject(command);
    accountant.note(&subject, command.line, "", fate, note);
    for parameter in command.parameters.iter().skip(1) {
        accountant.note(&subject, parameter.line, &shown(parameter), fate, note);
    }
}
