//! Scripts of IBM MQ.

mod addresses;
mod authorities;
mod channels;
mod cluster;
mod directory;
mod hierarchy;
mod inserts;
mod keywords;
mod manager;
mod objects;
mod peers;
mod queues;
mod rights;
mod script;
mod tls;
mod topics;
mod triggers;
mod users;
mod workload;

use crate::account::{Accountant, Subject};
use crate::attributes::{self, Effect, Kind};
use crate::document::{Document, Head};
use crate::{Fate, Fault, Imported, Options};
use keywords::Known;
use objects::{Attribute, Object, Objects, note};
use postroad_model::definition::{BASE_TOPIC, DEFAULT_STREAM, DEFAULT_SUBPOINT};
use postroad_model::fields::Settings;
use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// Commands that define nothing, with what to do instead.
const OTHERS: &[(&str, Fate, &str)] = &[
    (
        "SET POLICY",
        Fate::Missing,
        "messages are not signed or encrypted: applications must do this themselves",
    ),
    ("SET LOG", Fate::Needless, "the broker frees journal segments automatically, without archiving"),
    ("SET", Fate::Missing, "not recognised by the importer"),
    ("SUSPEND", Fate::Missing, "run 'postroad broker suspend' when the broker has started"),
    ("START", Fate::Needless, "links and listeners start with the broker"),
    (
        "STOP",
        Fate::Changed,
        "to stop a channel, set enabled = false on its link; all listeners start with the broker",
    ),
    ("DISPLAY", Fate::Needless, "use 'postroad queue list', 'postroad link list' and similar commands"),
    (
        "CLEAR",
        Fate::Needless,
        "the new broker starts empty; to remove messages later, use 'postroad queue purge'",
    ),
];

/// The list of the queues that are streams.
const STREAMS: &str = "SYSTEM.QPUBSUB.QUEUE.NAMELIST";

/// The model queue that applications open for their replies.
const DEFAULT_MODEL: &str = "SYSTEM.DEFAULT.MODEL.QUEUE";

/// Imports the text.
pub(super) fn import(text: &str, options: &Options) -> Result<Imported, Fault> {
    let mut script = script::read(text)?;
    let name = options.broker_name.clone().or(script.queue_manager.take());
    inserts::replace(&mut script, name.as_deref(), options)?;
    if script.commands.is_empty() {
        return Err(Fault::new(1, "no MQSC commands found: check whether dmpmqcfg failed"));
    }
    let mut accountant = Accountant::default();
    if let Some(line) = script.unread {
        let note = "like runmqsc, the importer stops at END: remove END to import the rest";
        let subject = Subject { line, name: "the text after END".to_owned() };
        accountant.note(&subject, line, "", Fate::Missing, note);
    }
    let (mut objects, mut records, mut started) = (Objects::default(), Vec::new(), BTreeMap::new());
    let mut rules = Vec::new();
    for command in script.commands {
        if matches!(
            (command.verb, command.kind()),
            ("START" | "STOP", "CHANNEL" | "CHL" | "LISTENER" | "LSTR")
        ) {
            let kind = if command.kind().starts_with('C') { "CHANNEL" } else { "LISTENER" };
            started.insert((kind, command.value(command.kind()).to_owned()), command.verb == "START");
        }
        if rights::is_record(&command) {
            records.push(command);
        } else if addresses::is_rule(&command) {
            rules.push(command);
        } else if !objects.apply(&command, &mut accountant) {
            let (fate, note) = fate_of_other(&command);
            objects::whole(&mut accountant, &command, fate, note);
        }
    }
    let mut objects = objects.finish();
    let is_disabled =
        objects.iter().any(|object| object.kind == "QMGR" && object.text("CHLAUTH") == "DISABLED");
    let needs_password = directory::requires_password(&objects)
        || (!is_disabled && rules.iter().any(|rule| rule.value("CHCKCLNT") == "REQUIRED"));
    let first_rule = rules.first().filter(|_| !is_disabled);
    let is_restricted =
        !records.is_empty() || first_rule.is_some() || objects.iter().any(directory::checks_passwords);
    let rules = addresses::Rules::read(&rules, !is_disabled, &mut accountant);
    let cluster = cluster::Cluster::read(name.as_deref(), &objects, options)?;
    cluster.adopt_topics(&mut objects);
    let hierarchy = hierarchy::Hierarchy::read(&objects, &options.children);
    let directory = directory::in_use(&objects);
    let mut importer = Importer {
        accountant,
        started,
        rules,
        cluster,
        hierarchy,
        directory,
        is_restricted,
        ..Importer::default()
    };
    importer.users.needs_password = needs_password;
    importer.users.adopts_login = directory::adopts_login(&objects);
    importer.workload = workload::Workload::read(&objects);
    importer.objects(objects, name.as_deref());
    importer.rights(&records);
    if let Some(rule) = first_rule.filter(|_| !importer.is_reachable) {
        let note = "the script has no channel or listener, so the broker listens on loopback, and no rule's addresses are \
                    imported: import it together with the script that defines them";
        objects::whole(&mut importer.accountant, rule, Fate::Missing, note);
    }
    let account = importer.accountant.finish();
    Ok(Imported { config: importer.out.text("an IBM MQ script", &account), account, jndi: None })
}

/// The fate of a command that defines no known object.
fn fate_of_other(command: &script::Command) -> (Fate, &'static str) {
    if matches!(command.verb, "DEFINE" | "ALTER" | "DELETE") {
        return (Fate::Missing, "the importer does not support this object type");
    }
    let words = format!("{} {}", command.verb, command.kind());
    let other = OTHERS.iter().find(|(verb, ..)| *verb == words || *verb == command.verb);
    other.map_or((Fate::Needless, "the command defines no object"), |(_, fate, note)| (*fate, note))
}

/// The objects that were read so far.
#[derive(Default)]
struct Importer {
    accountant: Accountant,
    out: Document,
    /// Kinds of the queues and queue-like objects by name.
    queues: BTreeMap<String, &'static str>,
    /// Queues with `GET(DISABLED)`. An alias has its own permissions, so it must be closed too.
    get_disabled: BTreeSet<String>,
    /// Topic strings of the topic objects.
    topics: BTreeMap<String, String>,
    /// The topic objects and streams that were defined.
    topic_objects: BTreeSet<String>,
    /// The aliases whose target is a topic.
    topic_aliases: BTreeSet<String>,
    cluster: cluster::Cluster,
    workload: workload::Workload,
    hierarchy: hierarchy::Hierarchy,
    /// The `AUTHINFO` of the LDAP directory that checks logins.
    directory: Option<String>,
    /// The topic strings at which an object stands.
    taken_topics: BTreeSet<String>,
    /// The private topics that only a scope keeps from crossing cluster links.
    namesakes: BTreeSet<String>,
    /// Names and topic strings of the streams.
    streams: BTreeMap<String, String>,
    /// The largest message that the broker takes, in bytes.
    max_message_size: u64,
    own_name: Option<String>,
    /// Ports that have a listener.
    ports: BTreeSet<u16>,
    /// Address and description of each listener of the queue manager.
    listeners: Vec<(String, String)>,
    /// The port under which other members of a cluster know the queue manager.
    cluster_port: Option<u16>,
    /// The names of its cluster receivers.
    cluster_receivers: Vec<String>,
    /// The names of other members by their addresses, as far as the scripts tell.
    member_names: BTreeMap<String, String>,
    /// For each channel that is called at those listeners, its demands if it has TLS.
    called_with_tls: Vec<Option<tls::ChannelTls>>,
    /// The names of those channels.
    called: Vec<String>,
    rules: addresses::Rules,
    triggers: triggers::Triggers,
    users: users::Users,
    /// The channels and listeners that the script starts (true) or stops.
    started: BTreeMap<(&'static str, String), bool>,
    /// Messages come from other brokers.
    takes_messages: bool,
    /// Clients or brokers connect from elsewhere.
    is_reachable: bool,
    /// The script has authority records or `CHLAUTH` rules, or checks passwords.
    is_restricted: bool,
}

impl Importer {
    fn objects(&mut self, objects: Vec<Object>, name: Option<&str>) {
        let objects = self.prepare_triggers(objects);
        // IBM MQ makes its own objects in each queue manager.
        let (own, mut objects): (Vec<_>, Vec<_>) =
            objects.into_iter().partition(|object| self.is_unused(object));
        for mut object in own {
            let note = match object.has_defaults() {
                true => "an IBM MQ system object; objects that are based on it inherit its settings",
                false => "an IBM MQ system object",
            };
            if directory::checks_passwords(&object) {
                self.value(&mut object, "CHCKCLNT", Fate::Changed, directory::LOCAL_USERS);
                self.value(&mut object, "CHCKLOCL", Fate::Changed, directory::LOCAL_USERS);
            }
            self.whole(object, Fate::Needless, note);
        }
        self.name(name);
        self.own_name = name.map(str::to_owned);
        self.learn_names(&objects);
        self.learn_members(&objects);
        // Streams replace queues, and any definition may name an object of another member.
        for list in objects.extract_if(.., |object| object.kind == "NAMELIST" && object.name == STREAMS) {
            self.streams(list);
        }
        self.foreign_objects();
        self.join_pools();
        if !self.hierarchy.is_member() {
            self.namesakes = self.cluster.namesakes();
        }
        // The broker's limits bound those of its queues, and cluster receivers limit the links of cluster senders.
        objects.sort_by_key(|it| (it.kind != "QMGR", it.has_defaults(), it.text("CHLTYPE") == "CLUSSDR"));
        self.max_message_size = 100 << 20;
        // That of operators.
        self.ports.insert(8161);
        for object in objects {
            match object.kind {
                "QMGR" => self.manager(object),
                "QLOCAL" if self.streams.contains_key(&object.name) => {
                    self.whole(object, Fate::Changed, "imported as a [[stream]] with default settings");
                }
                "QLOCAL" => self.local_queue(object),
                "QREMOTE" => self.remote_queue(object),
                "QALIAS" => self.alias(object),
                "QMODEL" => self.model(object),
                "CHANNEL" => self.channel(object),
                "LISTENER" => self.listener(object),
                "TOPIC" => self.topic(object),
                "SUB" => self.subscription(object),
                "SERVICE" => self.whole(object, Fate::Missing, "start the service outside the broker"),
                "AUTHINFO" if self.directory.as_ref() == Some(&object.name) => self.directory(object),
                "AUTHINFO" => self.whole(object, Fate::Missing, "define each user as a [[user]]"),
                "NAMELIST" if self.workload.lists_clusters(&object.name) => {
                    self.whole(object, Fate::Taken, "its names are used as pools");
                }
                "NAMELIST" => self.whole(
                    object,
                    Fate::Missing,
                    "only namelists of streams and of clusters are imported",
                ),
                _ => self.whole(object, Fate::Missing, "Postroad has no equivalent"),
            }
        }
        self.implied_topics();
        self.join_members();
        self.connections();
        self.renames();
    }

    /// Collects what definitions need to know of objects that may come after them.
    fn learn_names(&mut self, objects: &[Object]) {
        for object in objects {
            match object.kind {
                "QLOCAL" | "QREMOTE" | "QALIAS" | "QMODEL" => {
                    self.queues.insert(object.name.clone(), object.kind);
                    if object.text("GET") == "DISABLED" {
                        self.get_disabled.insert(object.name.clone());
                    }
                    if object.text("TARGTYPE") == "TOPIC" {
                        self.topic_aliases.insert(object.name.clone());
                    }
                }
                "CHANNEL" if object.text("CHLTYPE") == "CLUSRCVR" => {
                    self.cluster_receivers.push(object.name.clone());
                }
                "TOPIC" => {
                    self.topics.insert(object.name.clone(), object.text("TOPICSTR").to_owned());
                }
                _ => {}
            }
        }
    }

    /// Whether an object is one of IBM MQ itself that does no work for the user.
    fn is_unused(&self, object: &Object) -> bool {
        let is_started = || self.started.get(&(object.kind, object.name.clone())) == Some(&true);
        let is_used = match object.kind {
            _ if !object.name.starts_with("SYSTEM.") || object.name == STREAMS => true,
            // crtmqm makes SYSTEM.LISTENER.TCP.1 for the port that it is given.
            "LISTENER" if !object.name.starts_with("SYSTEM.DEFAULT.") => true,
            "LISTENER" => {
                !matches!(object.text("PORT"), "" | "0")
                    || matches!(object.text("CONTROL"), "QMGR" | "STARTONLY")
                    || is_started()
            }
            "CHANNEL" => {
                matches!(object.text("CHLTYPE"), "SVRCONN" | "AMQP") && (object.is_altered || is_started())
            }
            "TOPIC" if [DEFAULT_STREAM, DEFAULT_SUBPOINT].contains(&object.name.as_str()) => {
                !object.text("TOPICSTR").is_empty()
            }
            "TOPIC" => object.name == BASE_TOPIC,
            "QMODEL" => object.name == DEFAULT_MODEL,
            "AUTHINFO" => self.directory.as_ref() == Some(&object.name),
            "QLOCAL" => self.triggers.writes_to(&object.name),
            _ => false,
        };
        !is_used
    }

    /// Notes one fate for an object with everything that is left of it.
    fn whole(&mut self, mut object: Object, fate: Fate, text: &str) {
        self.subject(&object, fate, text);
        object.take_all().values().for_each(|attribute| note(&mut self.accountant, attribute, fate, text));
    }

    /// Notes what became of an object itself.
    fn subject(&mut self, object: &Object, fate: Fate, text: &str) {
        self.accountant.note(&object.subject, object.subject.line, "", fate, text);
    }

    fn note(&mut self, attribute: &Attribute, fate: Fate, text: &str) {
        note(&mut self.accountant, attribute, fate, text);
    }

    /// Notes an attribute, and returns its value unless that is blank.
    fn value(&mut self, object: &mut Object, keyword: &str, fate: Fate, text: &str) -> Option<String> {
        let attribute = object.take(keyword)?;
        let is_blank = attribute.value().trim().is_empty();
        self.note(&attribute, if is_blank { Fate::Needless } else { fate }, if is_blank { "" } else { text });
        (!is_blank).then(|| attribute.value().to_owned())
    }

    /// A number within a range; anything else is noted.
    fn number<T>(
        &mut self,
        object: &mut Object,
        keyword: &str,
        range: RangeInclusive<T>,
        text: &str,
    ) -> Option<T>
    where
        T: FromStr + PartialOrd + Display,
    {
        let attribute = object.take(keyword)?;
        let number = attribute.value().parse().ok().filter(|number| range.contains(number));
        if number.is_some() {
            self.note(&attribute, Fate::Taken, text);
        } else {
            let why = format!("the value is not a number from {} to {}", range.start(), range.end());
            self.note(&attribute, Fate::Missing, &why);
        }
        number
    }

    /// The text of `DESCR` becomes a comment.
    fn description(&mut self, object: &mut Object) -> String {
        self.value(object, "DESCR", Fate::Taken, "a comment").unwrap_or_default()
    }

    /// Translates and notes the attributes that are left of an object by the table, and returns their settings.
    fn translate(&mut self, object: &mut Object) -> Json {
        let mut patch = object.defaults();
        let is_transmission = object.is_transmission();
        let inherited = self.workload.inherited(object);
        for (keyword, attribute) in object.take_all() {
            let apply =
                |kind| attributes::apply(kind, is_transmission, attribute.setting(&keyword), &mut patch);
            let effect = if attribute.is_blank() {
                Some(Effect::Holds)
            } else {
                Kind::of_keyword(object.kind).and_then(apply)
            };
            match effect {
                Some(Effect::Setting(setting)) => self.note(&attribute, Fate::Taken, setting),
                Some(Effect::Holds | Effect::ReadOnly) => self.note(&attribute, Fate::Needless, ""),
                Some(Effect::Ineffective(why)) => self.note(&attribute, Fate::Needless, why),
                Some(Effect::Differs(why)) => self.note(&attribute, Fate::Changed, why),
                Some(Effect::Refused(why)) => self.note(&attribute, Fate::Missing, &why),
                None => self.note(&attribute, Fate::Missing, "not recognised by the importer"),
            }
        }
        inherited.complete(&mut patch);
        patch
    }

    /// The settings of an object. `None`, with an entry, if one of them is refused.
    fn settings<S: Settings>(&mut self, object: &mut Object) -> Option<S> {
        let patch = self.translate(object);
        let refused = |fault: postroad_model::fields::Fault| fault.refusal(S::NOUN, &object.name).message;
        let why = match objects::settings_of(patch) {
            Ok(settings) => return Some(settings),
            Err(faults) => faults.into_iter().map(refused).collect::<Vec<_>>().join("; "),
        };
        self.subject(object, Fate::Missing, &why);
        None
    }

    /// Notes everything that is left of an object: what is known to be of no account, and what is not known.
    fn rest(&mut self, mut object: Object, known: &[Known]) {
        for (keyword, attribute) in object.take_all() {
            let (fate, text) = keywords::fate(known, &keyword, &attribute);
            self.note(&attribute, fate, text);
        }
    }

    /// Names may change once more where a message arrives, as in IBM MQ (ARR-4).
    fn renames(&mut self) {
        let has = |kind: &str| self.queues.values().any(|known| *known == kind);
        let rename = match (has("QREMOTE"), has("QALIAS")) {
            _ if !self.takes_messages => return,
            (true, _) => "any",
            (false, true) => "alias",
            _ => return,
        };
        let broker = self.out.table(Head::Broker);
        broker.comment(
            "arrival_rename: resolve aliases and remote queues for messages that arrive from other brokers.",
        );
        broker.set("arrival_rename", rename);
    }
}

/// The commands of a script, without interpreting them.
pub(crate) fn commands(text: &str) -> Result<Vec<crate::MqscCommand>, crate::Fault> {
    let command = |script::Command { line, verb, parameters }| {
        let parameters = parameters.into_iter().map(|it| (it.keyword.into(), it.value.map(String::from)));
        crate::MqscCommand { line, verb, parameters: parameters.collect() }
    };
    Ok(script::read(text)?.commands.into_iter().map(command).collect())
}
