//! `postroad named-object`.

use super::api::{Api, ApiArgs, Path};
use super::consent;
use super::define::Pattern;
use super::events::{BrowseArgs, PurgeArgs};
use super::failure::Outcome;
use super::flags::{AnySettings, Flags, Said};
use super::print::{self, Column, cell, cut};
use super::values::utc;
use clap::{Args, Subcommand};
use postroad_api::{ObjectView, Remarks};
use postroad_model::fields::{Described, Members};
use postroad_model::settings::NamedObjectSettings;
use serde_json::Value;

/// Named objects: durable subscriptions to a channel
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad named-object create orders billing --selector \"region = 'EU'\" --start all
  postroad named-object list --channel orders
  postroad named-object browse orders billing --max 10
  postroad named-object purge orders billing --id 17
  postroad named-object alter orders billing --selector \"region = 'US'\"
  postroad named-object seek orders billing --event-id 1000
  postroad named-object delete orders billing
  postroad named-object delete orders nightly --owner client:reports --force --discard")]
pub(crate) struct NamedObjectCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

/// Legend for the less obvious columns of the list.
const LEGEND: &str = "\
Columns:
  OWNER     native, or the client id of a durable subscription
  BACKLOG   events not yet acknowledged
  ACKED TO  all events up to this id are acknowledged";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create one; repeating the command changes nothing
    Create(Box<Creation>),
    /// List all, including durable subscriptions created by clients
    #[command(visible_alias = "ls", after_help = LEGEND)]
    List {
        #[command(flatten)]
        pattern: Pattern,
        /// Only those of this channel
        #[arg(long)]
        channel: Option<String>,
        /// Only those of this owner: native, or client:ID
        #[arg(long)]
        owner: Option<String>,
    },
    /// Show the settings and state of one
    #[command(visible_alias = "info")]
    Show(Key),
    /// Delete one, with its position in the channel
    #[command(visible_alias = "rm")]
    Delete {
        #[command(flatten)]
        key: Key,
        /// Detach its consumer
        #[arg(long)]
        force: bool,
        /// Delete its backlog too, without asking
        #[arg(long)]
        discard: bool,
    },
    /// Remove events from its backlog
    Purge {
        #[command(flatten)]
        key: Key,
        #[command(flatten)]
        which: PurgeArgs,
    },
    /// Show its backlog
    Browse {
        #[command(flatten)]
        key: Key,
        #[command(flatten)]
        which: BrowseArgs,
    },
    /// Change settings; the backlog is kept, and a new selector applies to later events
    Alter(Box<Creation>),
    /// Rename one
    Rename {
        /// Its channel
        channel: String,
        /// Its name
        name: String,
        /// Its new name
        to: String,
    },
    /// Pause delivery; it keeps collecting events
    Pause(Key),
    /// Resume delivery
    Resume(Key),
    /// Detach its consumers
    Detach(Key),
    /// Acknowledge all events up to a given one
    Ack {
        #[command(flatten)]
        key: Key,
        /// The last event to acknowledge
        #[arg(long, value_name = "ID")]
        up_to: u64,
    },
    /// Move its position to any event that the channel still holds
    Seek {
        #[command(flatten)]
        key: Key,
        #[command(flatten)]
        to: Position,
    },
}

#[derive(Debug, Args)]
struct Key {
    /// Its channel
    channel: String,
    /// Its name
    name: String,
    /// Owner: client:ID for a durable subscription
    #[arg(long, value_name = "OWNER", default_value = "native")]
    owner: String,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Position {
    /// The event
    #[arg(long, value_name = "ID")]
    event_id: Option<u64>,
    /// The first event that arrived at this time or later: 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = utc)]
    time: Option<u64>,
}

#[derive(Debug, Args)]
struct Creation {
    /// Its channel
    channel: String,
    /// Its name
    name: String,
    #[command(flatten)]
    settings: Flags<NamedObjectSettings>,
    /// The same as --persistent=false
    #[arg(long, overrides_with = "persistent")]
    no_persistent: bool,
    #[command(flatten)]
    any: AnySettings,
}

const OBJECT: &[Column<ObjectView>] = &[
    ("CHANNEL", |o| cell(&o.channel)),
    ("NAME", |o| cell(&o.name)),
    ("OWNER", |o| cell(&o.owner)),
    ("TYPE", |o| cell(&o.settings.object_type)),
    ("BACKLOG", |o| cell(&o.backlog)),
    ("IN DELIVERY|UNACKED", |o| cell(&o.in_delivery)),
    ("FINISHED TO|ACKED TO", |o| cell(&o.last_event_id)),
    ("CONSUMERS", |o| cell(&o.consumers.len())),
    ("SELECTOR", |o| cut(&cell(&o.settings.selector), 40)),
];

impl Key {
    fn path(&self) -> Path {
        if self.owner == "native" {
            return native(&self.channel).name(&self.name);
        }
        Path::of("subscriptions").name(&self.channel).name(&self.owner).name(&self.name)
    }

    fn change(
        &self,
        api: &Api,
        verb: &str,
        body: impl IntoIterator<Item = (&'static str, Value)>,
        done: &str,
    ) -> Outcome {
        let body = body.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        let answer = api.post(&self.path().word(verb), body)?.body;
        api.tell(&answer, |_: Remarks| {
            format!("named object '{}' of channel '{}' {done}", self.name, self.channel)
        })
    }
}

fn native(channel: &str) -> Path {
    Path::of("channels").name(channel).word("named-objects")
}

impl NamedObjectCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        match self.verb {
            Verb::Create(creation) => creation.run(&api),
            Verb::List { pattern, channel, owner } => list(&api, &pattern, channel, owner),
            Verb::Show(key) => api.show_definition(
                api.get(&key.path())?,
                &["channel", "name", "owner", "type", "backlog", "last_event_id"],
                NamedObjectSettings::fields(),
            ),
            Verb::Delete { key, force, discard } => {
                let answer = consent::delete(&api, key.path().flag("force", force), discard)?;
                api.tell(&answer, |_: Remarks| {
                    format!("named object '{}' of channel '{}' deleted", key.name, key.channel)
                })
            }
            Verb::Purge { key, which } => which.run(&api, &key.path().word("purge")),
            Verb::Browse { key, which } => which.run(&api, key.path().word("events")),
            Verb::Alter(creation) => creation.alter(&api),
            Verb::Rename { channel, name, to } => {
                let key = Key { channel, name, owner: "native".to_owned() };
                let done = format!("renamed to '{}'", print::harmless(&to));
                key.change(&api, "rename", [("to", to.into())], &done)
            }
            Verb::Pause(key) => key.change(&api, "pause", [], "paused"),
            Verb::Resume(key) => key.change(&api, "resume", [], "resumed"),
            Verb::Detach(key) => key.change(&api, "detach", [], "now has no consumers"),
            Verb::Ack { key, up_to } => {
                let done = format!("has acknowledged all events up to {up_to}");
                key.change(&api, "ack", [("up_to", up_to.into())], &done)
            }
            Verb::Seek { key, to: Position { event_id, time } } => {
                let id = event_id.map(|id| ("event_id", Value::from(id)));
                key.change(&api, "seek", id.or_else(|| Some(("time", time?.into()))), "repositioned")
            }
        }
    }
}

fn list(api: &Api, pattern: &Pattern, channel: Option<String>, owner: Option<String>) -> Outcome {
    let parameters = [("channel", channel), ("owner", owner)];
    let path = parameters.iter().fold(Path::of("named-objects"), |path, (name, value)| match value {
        Some(value) => path.query(name, value),
        None => path,
    });
    pattern.list(api, api.list(&path)?, 2, OBJECT, "named objects")
}

impl Creation {
    fn alter(self, api: &Api) -> Outcome {
        self.send(api, |path, body| Ok((api.patch(path, body)?.body, "altered")))
    }

    fn run(self, api: &Api) -> Outcome {
        self.send(api, |path, body| {
            let answer = api.put(path, body)?;
            Ok((answer.body, if answer.created { "created" } else { "already exists" }))
        })
    }

    fn send(
        self,
        api: &Api,
        request: impl FnOnce(&Path, Members) -> Outcome<(Value, &'static str)>,
    ) -> Outcome {
        let mut body = self.settings.said()?;
        body.extend(self.no_persistent.then(|| ("persistent".to_owned(), false.into())));
        self.any.add_to(&mut body);
        let (answer, done) = request(&native(&self.channel).name(&self.name), body)?;
        api.tell(&answer, |object: Remarks| {
            print::warnings(&object.warnings);
            format!("named object '{}' of channel '{}' {done}", self.name, self.channel)
        })
    }
}
