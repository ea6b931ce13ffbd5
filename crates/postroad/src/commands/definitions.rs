//! `postroad link`, `alias`, `remote`, `broker-alias` and `template`: names of queues, and how brokers reach each other.

use super::api::{Api, ApiArgs};
use super::define::{Definition, Kind, Name, Pattern};
use super::events::number;
use super::failure::Outcome;
use super::flags::{Flags, Said};
use super::invitations;
use super::print::{self, member};
use clap::{Args, Subcommand};
use postroad_model::definition::{
    AliasSettings, BrokerAliasSettings, LinkSettings, RemoteSettings, TemplateSettings,
};
use postroad_model::fields::{Members, Settings};
use serde_json::{Map, Value};

/// Links: connections to other brokers
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad link invite munich --allow send,receive           prints a line to be pasted at munich
  postroad link create munich --to munich --address amqp://munich:5672
  postroad link create munich --address ws://munich:8161 --set 'auth={\"user\":\"hamburg\",\"password_env\":\"MUNICH\"}'
  postroad link list
  postroad link stop munich
  postroad send PAY@munich 'to a queue there'")]
pub(crate) struct LinkCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: LinkVerb,
}

#[derive(Debug, Subcommand)]
enum LinkVerb {
    #[command(flatten)]
    Plain(Verb<LinkSettings>),
    /// Print one line that links another broker to this one, to be pasted there
    Invite {
        /// The name of the other broker
        broker: String,
        /// Where the other broker reaches this one: amqps://HOST:PORT. Repeatable; without it the listeners are named
        #[arg(long, value_name = "URL")]
        address: Vec<String>,
        #[command(flatten)]
        allowed: invitations::Allowed,
    },
    /// Link this broker to the one that printed the line
    Accept {
        /// The line
        #[arg(required = true, value_name = "INVITATION")]
        invitation: Vec<String>,
        /// Give an existing link of that name the address and the authority of this invitation
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        allowed: invitations::Allowed,
    },
    /// Connect again
    Start(Name),
    /// Disconnect; messages wait
    Stop(Name),
    /// Stop as soon as everything under way has arrived, so that nothing is left in doubt
    Drain(Name),
    /// Decide about messages in doubt, for a neighbour that never comes back
    Resolve {
        #[command(flatten)]
        name: Name,
        /// Only messages of this queue
        #[arg(long, value_name = "QUEUE")]
        queue: Option<String>,
        /// The neighbour has them: remove them here
        #[arg(long, conflicts_with = "backout", required_unless_present = "backout")]
        commit: bool,
        /// The neighbour does not have them: send them again
        #[arg(long)]
        backout: bool,
    },
}

/// Aliases: other names for queues and channels of this broker
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad alias create ORDERS.OLD --target orders
  postroad alias create NEWS --target news/eu --kind topic
  postroad alias list")]
pub(crate) struct AliasCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb<AliasSettings>,
}

/// Remote queues: names here for queues of other brokers
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad remote create PAYMENTS --queue PAY --broker munich
  postroad send PAYMENTS 'goes to PAY at munich'
  postroad explain PAYMENTS")]
pub(crate) struct RemoteCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb<RemoteSettings>,
}

/// Broker aliases: other names for brokers, or a choice of the way to them
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad broker-alias create BANK --broker munich
  postroad send PAY@BANK 'goes to PAY at munich'
  postroad broker-alias create munich.fast --broker munich --xmitq FAST")]
pub(crate) struct BrokerAliasCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb<BrokerAliasSettings>,
}

/// Templates: names that give each client a temporary queue of its own
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad template create REPLIES
  postroad template create REPLIES --capacity 100
  postroad receive REPLIES                     prints the name of the queue")]
pub(crate) struct TemplateCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb<TemplateSettings>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Verb<S: Settings + Send + Sync> {
    /// Define one; what exists with the same settings is left as it is
    Create(Box<Definition<Flags<S>>>),
    /// Change settings; those that are not named stay as they are
    Alter(Box<Definition<Flags<S>>>),
    /// Show one
    #[command(visible_alias = "info")]
    Show(Name),
    /// List all, or those whose names match
    #[command(visible_alias = "ls")]
    List(Pattern),
    /// Delete one
    #[command(visible_alias = "rm")]
    Delete(Name),
}

const LINK: Kind = Kind {
    word: "link",
    collection: "links",
    exists: "LINK_EXISTS",
    first: &[
        "name",
        "state",
        "reason",
        "warning",
        "since",
        "neighbour",
        "waiting",
        "given",
        "flows",
        "address",
        "to",
    ],
    columns: &[
        ("LINK", |l| member(l, "name")),
        ("NEIGHBOUR", neighbour),
        ("STATE", |l| member(l, "state")),
        ("SINCE", |l| print::time(number(l, "since"))),
        ("WAITING", |l| member(l, "waiting")),
        ("GIVEN", |l| member(l, "given")),
        ("OLDEST", |l| ago(l, "oldest_ms")),
        ("NEXT TRY", |l| ago(l, "next_call_in_ms")),
        ("WHY", why),
    ],
};

const ALIAS: Kind = Kind {
    word: "alias",
    collection: "aliases",
    exists: "ALIAS_EXISTS",
    first: &["name", "target", "kind"],
    columns: &[
        ("ALIAS", |a| member(a, "name")),
        ("TARGET", |a| member(a, "target")),
        ("KIND", |a| member(a, "kind")),
        ("PUT", |a| member(a, "put")),
        ("GET", |a| member(a, "get")),
        ("MADE BY", |a| member(a, "made_by")),
    ],
};

const REMOTE: Kind = Kind {
    word: "remote",
    collection: "remotes",
    exists: "REMOTE_EXISTS",
    first: &["name", "queue", "broker", "xmitq"],
    columns: &[
        ("REMOTE", |r| member(r, "name")),
        ("QUEUE", |r| member(r, "queue")),
        ("BROKER", |r| member(r, "broker")),
        ("XMITQ", |r| written(r, "xmitq")),
        ("MADE BY", |r| member(r, "made_by")),
    ],
};

const BROKER_ALIAS: Kind = Kind {
    word: "broker-alias",
    collection: "broker-aliases",
    exists: "BROKER_ALIAS_EXISTS",
    first: &["name", "broker", "xmitq"],
    columns: &[
        ("BROKER ALIAS", |b| member(b, "name")),
        ("BROKER", |b| written(b, "broker")),
        ("XMITQ", |b| written(b, "xmitq")),
        ("MADE BY", |b| member(b, "made_by")),
    ],
};

const TEMPLATE: Kind = Kind {
    word: "template",
    collection: "templates",
    exists: "TEMPLATE_EXISTS",
    first: &["name", "type", "capacity"],
    columns: &[
        ("TEMPLATE", |t| member(t, "name")),
        ("TYPE", |t| member(t, "type")),
        ("CAPACITY", |t| member(t, "capacity")),
        ("MADE BY", |t| member(t, "made_by")),
    ],
};

/// The broker at the other end, or the one that is expected there.
fn neighbour(link: &Value) -> String {
    match link.get("neighbour").filter(|neighbour| !neighbour.is_null()) {
        Some(neighbour) => member(neighbour, "name"),
        None => written(link, "to"),
    }
}

/// Why a link does not run, what its operator should know, and why the neighbour takes no more of a queue.
fn why(link: &Value) -> String {
    let flows = link.get("flows").and_then(Value::as_array).into_iter().flatten();
    let refused = flows
        .filter(|flow| written(flow, "refused") != "-")
        .map(|flow| format!("{}: {}", member(flow, "queue"), member(flow, "refused")));
    let said = ["reason", "warning"].map(|name| written(link, name)).into_iter().filter(|text| text != "-");
    let all: Vec<String> = said.chain(refused).collect();
    if all.is_empty() { "-".to_owned() } else { all.join("; ") }
}

/// A text, `-` for a blank one.
pub(super) fn written(item: &Value, name: &str) -> String {
    Some(member(item, name)).filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned())
}

/// A span of time in its largest whole unit.
fn ago(item: &Value, name: &str) -> String {
    let Some(ms) = item.get(name).and_then(Value::as_u64) else { return "-".to_owned() };
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)];
    let unit = units.into_iter().find(|(_, length)| ms >= *length);
    unit.map_or_else(|| format!("{ms}ms"), |(unit, length)| format!("{}{unit}", ms / length))
}

impl LinkCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        match self.verb {
            LinkVerb::Plain(verb) => verb.run(&api, &LINK),
            LinkVerb::Invite { broker, address, allowed } => {
                invitations::invite(&api, &broker, address, allowed)
            }
            LinkVerb::Accept { invitation, replace, allowed } => {
                invitations::accept(&api, &invitation, replace, allowed)
            }
            LinkVerb::Start(name) => switch(&api, &name, "start", "started"),
            LinkVerb::Stop(name) => switch(&api, &name, "stop", "stopped"),
            LinkVerb::Drain(name) => switch(&api, &name, "drain", "draining"),
            LinkVerb::Resolve { name, queue, commit, backout: _ } => {
                let path = LINK
                    .path(&name)
                    .word("resolve")
                    .query("delivered", if commit { "true" } else { "false" });
                let path = if let Some(queue) = &queue { path.query("queue", queue) } else { path };
                LINK.done(&api, &api.post(&path, Map::new())?.body, "resolved")
            }
        }
    }
}

fn switch(api: &Api, name: &Name, verb: &str, done: &str) -> Outcome {
    let answer = api.post(&LINK.path(name).word(verb), Map::new())?.body;
    if !api.json {
        print::file_says(&answer, &Members::from_iter([("enabled".to_owned(), Value::Null)]));
    }
    LINK.done(api, &answer, done)
}

impl AliasCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        self.verb.run(&self.api.connect()?, &ALIAS)
    }
}

impl RemoteCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        self.verb.run(&self.api.connect()?, &REMOTE)
    }
}

impl BrokerAliasCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        self.verb.run(&self.api.connect()?, &BROKER_ALIAS)
    }
}

impl TemplateCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        self.verb.run(&self.api.connect()?, &TEMPLATE)
    }
}

impl<S: Settings + Send + Sync> Verb<S>
where
    Flags<S>: Said<Settings = S>,
{
    /// Does it.
    pub(super) fn run(self, api: &Api, kind: &Kind) -> Outcome {
        match self {
            Self::Create(definition) => definition.create(api, kind, false),
            Self::Alter(definition) => definition.alter(api, kind),
            Self::Show(name) => kind.show(api, &name),
            Self::List(pattern) => kind.list(api, &pattern),
            Self::Delete(name) => {
                // An operator who may not look at the link can still delete it.
                let link = (kind.word == LINK.word).then(|| api.get(&kind.path(&name)).ok()).flatten();
                let answer = api.delete(&kind.path(&name))?;
                if !api.json {
                    if let Some(waiting) =
                        link.and_then(|link| link["waiting"].as_u64()).filter(|count| *count > 0)
                    {
                        print::note(&format!(
                            "messages that waited for this link are kept: {waiting}. 'postroad net stuck' lists them, and \
                             'postroad broker retire' settles those of a broker that is gone"
                        ));
                    }
                    print::file_still_defines(&answer);
                }
                kind.done(api, &answer, "deleted")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_link_says_why_nothing_crosses() {
        let flow = json!({ "queue": "$join/j", "refused": "the queue is full" });
        assert_eq!(why(&json!({ "reason": "", "flows": [flow] })), "$join/j: the queue is full");
        assert_eq!(
            why(&json!({ "reason": "stopped by an operator", "flows": [] })),
            "stopped by an operator"
        );
        assert_eq!(why(&json!({ "reason": "", "flows": [{ "refused": "" }] })), "-");
    }

    #[test]
    fn spans_of_time_are_short() {
        let shown = [999, 61_000, 7_200_000, 200_000_000].map(|ms| ago(&json!({ "t": ms }), "t"));
        assert_eq!(shown, ["999ms", "1m", "2h", "2d"]);
        assert_eq!(ago(&json!({ "t": null }), "t"), "-");
    }
}
