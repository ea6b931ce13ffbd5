//! `postroad channel` and `postroad queue`.

use super::api::{Api, ApiArgs, Path};
use super::clients::{ImportArgs, transfer::ExportArgs};
use super::consent;
use super::dead_letters::resend;
use super::define::{Definition, Kind, Name};
use super::events::{BrowseArgs, PurgeArgs};
use super::failure::{Failure, Outcome};
use super::flags::{Flags, Said};
use super::lists::ListArgs;
use super::print::{self, bytes, cell};
use super::scheduled::ScheduledArgs;
use super::shared_queue;
use super::values::bulk_pattern;
use clap::{Args, Subcommand};
use postroad_api::{DeletedView, Remarks, StoreView};
use postroad_model::fields::{Described, Members};
use postroad_model::settings::{ChannelSettings, QueueSettings};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::io::IsTerminal;

/// Channels: stored, ordered streams of events that many can read
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad channel create orders --retention interest
  postroad channel create rates/eur --ttl 1h --publish-key ISIN
  postroad channel alter orders --capacity 1000000
  postroad channel browse orders --filter \"region = 'EU'\" --max 10
  postroad channel purge orders --range ..1000
  postroad channel delete orders --cascade")]
pub(crate) struct ChannelCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb<ChannelFlags>,
}

/// Queues: each message waits until one consumer takes it
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad queue create jobs --redelivery-delay 5s --max-delivery-attempts 3
  postroad queue alter jobs --expiry-queue EXPIRED
  postroad queue list 'orders.*'
  postroad queue browse jobs --max 10
  postroad queue scheduled jobs --cancel 7
  postroad queue pause jobs
  postroad queue move jobs jobs.later --filter \"region = 'EU'\"
  postroad queue export jobs jobs.jsonl
  postroad queue purge jobs --all
  postroad queue purge jobs --all --network
  postroad queue delete jobs --force")]
pub(crate) struct QueueCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: QueueVerb,
}

#[derive(Debug, Subcommand)]
enum QueueVerb {
    #[command(flatten)]
    Common(Verb<Flags<QueueSettings>>),
    /// Pause delivery to consumers; producers can still send
    Pause(Name),
    /// Resume delivery to consumers
    Resume(Name),
    /// Move messages to another queue or a channel, without loss or duplicates
    Move {
        /// The source queue
        from: String,
        /// The destination; QUEUE@BROKER for another broker
        to: String,
        #[command(flatten)]
        which: PurgeArgs,
        /// Also move the queue's messages at linked brokers
        #[arg(long, conflicts_with_all = ["id", "range"])]
        network: bool,
    },
}

/// Legend for the less obvious columns of the lists.
const LEGEND: &str = "\
Columns:
  SCHEDULED   messages waiting for their delivery time
  UNACKED     messages delivered but not yet acknowledged
  STRANDED    messages that match no consumer's selector
  CREATED BY  operator, configuration (the file), first-use (auto-created) or broker

A second table has NAME, BACKLOG, OLDEST, IN/S, OUT/S, CONSUMERS and REASON, measured every 2 seconds.
It is shown with --watch, or when you filter or sort by its columns.";

#[derive(Debug, Subcommand)]
enum Verb<S: Args> {
    /// Create one; nothing changes if it exists with the same settings
    ///
    /// Example, after 'postroad queue' or 'postroad channel': create orders --type persistent --capacity 100000 --ttl 7d
    Create {
        #[command(flatten)]
        definition: Definition<S>,
        /// Create a queue even if a channel has its name; clients that specify no kind then reach the queue
        #[arg(long)]
        force: bool,
    },
    /// Change the given settings
    Alter {
        #[command(flatten)]
        definition: Definition<S>,
        /// Confirm that stored messages may expire or be evicted
        #[arg(long)]
        discard: bool,
    },
    /// Show the settings and state of one
    #[command(visible_alias = "info")]
    Show {
        #[command(flatten)]
        name: Name,
        /// For a queue: also count its messages at linked brokers
        #[arg(long)]
        network: bool,
    },
    /// List all, or those whose names match
    #[command(visible_alias = "ls", after_help = LEGEND)]
    List(ListArgs),
    /// Delete one; asks first if it holds messages. 'postroad undelete' restores one that held any
    #[command(visible_alias = "rm")]
    Delete(Deletion),
    /// Remove messages permanently; asks first on a terminal
    Purge {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        which: PurgeArgs,
        /// Treat the name as a pattern, such as 'tmp.>' or 'tmp*', and purge each match except transmission queues and the broker's own
        /// destinations, such as DLQ
        #[arg(long, conflicts_with_all = ["network", "id", "range"])]
        pattern: bool,
        /// Do not ask
        #[arg(long, short)]
        yes: bool,
        /// For a queue: also remove its messages at linked brokers
        #[arg(long, conflicts_with_all = ["id", "range"])]
        network: bool,
    },
    /// Write its messages as JSON Lines without consuming them
    Export(ExportArgs),
    /// Send the messages of an export, or lines like {"body": "text", "properties": {"region": "EU"}}
    Import(ImportArgs),
    /// Show messages without consuming them
    Browse {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        which: BrowseArgs,
    },
    /// Show or cancel scheduled (delayed) messages
    Scheduled {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        which: ScheduledArgs,
    },
}

#[derive(Debug, Args)]
struct Deletion {
    #[command(flatten)]
    name: Name,
    /// Treat the name as a pattern, such as 'tmp.>' or 'tmp*', and delete each match except transmission queues and the broker's own
    /// destinations, such as DLQ
    #[arg(long)]
    pattern: bool,
    /// Delete the joins from and to it as well
    #[arg(long)]
    cascade: bool,
    /// Detach its consumers
    #[arg(long)]
    force: bool,
    /// Delete the messages in it as well
    #[arg(long)]
    discard: bool,
}

/// The settings of a channel.
#[derive(Debug, Args)]
struct ChannelFlags {
    #[command(flatten)]
    flags: Flags<ChannelSettings>,
    /// Keep only the newest events for each value of a property, DEPTH of them (default 1); repeatable
    #[arg(long = "publish-key", value_name = "PROPERTY[:DEPTH]", help_heading = "Settings")]
    publish_key: Vec<String>,
}

impl Said for ChannelFlags {
    type Settings = ChannelSettings;

    fn said(self) -> Outcome<Members> {
        let mut said = self.flags.said()?;
        if !self.publish_key.is_empty() {
            let keys: Outcome<Vec<Value>> = self.publish_key.iter().map(|key| publish_key(key)).collect();
            said.insert("publish_keys".to_owned(), keys?.into());
        }
        Ok(said)
    }
}

fn publish_key(written: &str) -> Outcome<Value> {
    let Some((name, depth)) = written.rsplit_once(':') else {
        return Ok(serde_json::json!({ "name": written, "depth": 1 }));
    };
    let depth: u32 = depth.parse().map_err(|_| {
        Failure::usage(format!("'{written}' is not a valid publish key"))
            .with_advice("use --publish-key PROPERTY or --publish-key PROPERTY:DEPTH, such as ISIN:5")
    })?;
    Ok(serde_json::json!({ "name": name, "depth": depth }))
}

/// Members of a store that are shown first.
const FIRST: &[&str] = &[
    "name",
    "kind",
    "type",
    "made_by",
    "mode",
    "mode_cause",
    "not_set",
    "depth",
    "network_depth",
    "other_brokers",
    "not_counted",
    "bytes",
    "consumers",
];

const CHANNEL: Kind<StoreView<ChannelSettings>> = Kind {
    word: "channel",
    collection: "channels",
    exists: "CHANNEL_EXISTS",
    first: FIRST,
    settings: ChannelSettings::fields,
    columns: &[
        ("CHANNEL", |s| cell(&s.name)),
        ("TYPE", |s| cell(&s.settings.store_type)),
        ("RETENTION", |s| cell(&s.settings.retention)),
        ("EVENTS", |s| cell(&s.depth)),
        ("SCHEDULED", |s| cell(&s.scheduled)),
        ("SIZE", |s| bytes(s.bytes)),
        ("FIRST", |s| cell(&s.first_event_id)),
        ("LAST", |s| cell(&s.last_event_id)),
        ("CONSUMERS", |s| cell(&s.consumers)),
        ("MADE BY|CREATED BY", |s| cell(&s.made_by)),
    ],
};

const QUEUE: Kind<StoreView<QueueSettings>> = Kind {
    word: "queue",
    collection: "queues",
    exists: "QUEUE_EXISTS",
    first: FIRST,
    settings: QueueSettings::fields,
    columns: &[
        ("QUEUE", |s| cell(&s.name)),
        ("TYPE", |s| cell(&s.settings.store_type)),
        ("MESSAGES", |s| cell(&s.depth)),
        ("SCHEDULED", |s| cell(&s.scheduled)),
        ("SIZE", |s| bytes(s.bytes)),
        ("IN DELIVERY|UNACKED", |s| cell(&s.in_delivery)),
        ("STRANDED", |s| cell(&s.stranded)),
        ("CONSUMERS", |s| cell(&s.consumers)),
        ("MADE BY|CREATED BY", |s| cell(&s.made_by)),
    ],
};

impl ChannelCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        if matches!(self.verb, Verb::Show { network: true, .. } | Verb::Purge { network: true, .. }) {
            return Err(Failure::usage("--network applies only to queues")
                .with_advice("specify another broker with --at"));
        }
        self.verb.run(self.api, &CHANNEL)
    }
}

impl QueueCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let (name, paused) = match self.verb {
            QueueVerb::Common(verb) => return verb.run_on_queue(self.api),
            QueueVerb::Move { from, to, which, network } => {
                let (api, path) = (self.api.connect()?, Path::of("queues").name(&from));
                let is_single = which.id().is_some();
                if network {
                    shared_queue::move_to(&api, &from, &to, &which)?;
                } else {
                    resend(&api, from.clone(), "forward", Some(to), which)?;
                }
                note_left_out(&api.get(&path), &[HELD, SCHEDULED]);
                if !is_single {
                    let advice = if network { STAYED } else { INCLUDE };
                    shared_queue::note_others(&api, &from, advice);
                }
                return Ok(());
            }
            QueueVerb::Pause(name) => (name, true),
            QueueVerb::Resume(name) => (name, false),
        };
        let api = self.api.connect()?;
        let answer =
            api.patch(&QUEUE.path(&name), Members::from_iter([("paused".to_owned(), paused.into())]))?;
        QUEUE.done(&api, &answer.body, &Members::new(), if paused { "paused" } else { "resumed" })
    }
}

const INCLUDE: &str = "Add --network to include them";
const STAYED: &str = "They did not match the filter, or are scheduled or unacknowledged";

impl<S: Said> Verb<S> {
    /// As [`Self::run`], with regard to the queue's messages at other brokers.
    fn run_on_queue(self, args: ApiArgs) -> Outcome {
        let others = match self {
            Self::Show { name, network: true } => {
                let api = args.connect()?;
                return QUEUE.print(&api, shared_queue::describe(&api, &name.name)?);
            }
            Self::Purge { name, which, yes, network: true, .. } => {
                let api = args.connect()?;
                shared_queue::purge(&api, &name.name, which, !yes && print::is_attended())?;
                shared_queue::note_others(&api, &name.name, STAYED);
                if let Some(here) = api.find(&QUEUE.path(&name)).transpose() {
                    note_left_out(&here, &[HELD]);
                }
                return Ok(());
            }
            Self::Purge { ref name, ref which, pattern: false, .. } if which.id().is_none() => {
                Some(name.name.clone())
            }
            Self::Export(ref export) if !export.network => Some(export.name.clone()),
            _ => None,
        };
        let is_purge = matches!(self, Self::Purge { .. });
        self.run(args.clone(), &QUEUE)?;
        // An export over AMQP has said already that it found no HTTP listener.
        if let Some(queue) = others
            && let Ok(api) = args.connect()
        {
            if is_purge {
                note_left_out(&api.get(&Path::of("queues").name(&queue)), &[HELD]);
            }
            shared_queue::note_others(&api, &queue, INCLUDE);
        }
        Ok(())
    }

    fn run(self, args: ApiArgs, kind: &Kind<impl DeserializeOwned>) -> Outcome {
        let path = |name: &Name| kind.path(name);
        // Export and import need no HTTP listener.
        let api = || args.clone().connect();
        match self {
            Self::Create { definition, force } => definition.create(&api()?, kind, force),
            Self::Alter { definition, discard } => definition.alter_or_discard(&api()?, kind, discard),
            Self::Show { name, .. } => kind.show(&api()?, &name),
            Self::List(list) => list.stores(&api()?, kind),
            Self::Delete(deletion) if deletion.pattern => {
                let api = api()?;
                matching(&api, kind, &deletion.name)?
                    .into_iter()
                    .try_for_each(|name| Deletion { name, ..deletion }.run(&api, kind))
            }
            Self::Purge { name, which, yes, pattern: true, network } => {
                matching(&api()?, kind, &name)?.into_iter().try_for_each(|name| {
                    print::note(&format!("{} '{}':", kind.word, name.name));
                    Self::Purge { name, which: which.clone(), yes, pattern: false, network }
                        .run(args.clone(), kind)
                })
            }
            Self::Delete(deletion) => deletion.run(&api()?, kind),
            Self::Purge { name, which, yes, .. } if yes || !print::is_attended() => {
                which.run(&api()?, &path(&name).word("purge"))
            }
            Self::Purge { name, which, .. } => {
                which.run_if_wanted(&api()?, &path(&name).word("purge"), &name.name)
            }
            Self::Export(export) => {
                let path = path(&Name { name: export.name.clone() });
                export.run(args.clone(), kind.word)?;
                note_left_out(&api().and_then(|it| it.get(&path)), &[SCHEDULED]);
                Ok(())
            }
            Self::Import(import) => import.run(args, kind.word),
            Self::Browse { name, which } => which.run(&api()?, path(&name).word("browse")),
            Self::Scheduled { name, which } => which.run(&api()?, &path(&name).word("scheduled")),
        }
    }
}

/// The stores whose names match a pattern, except transmission queues and those that the broker has created for itself.
fn matching(api: &Api, kind: &Kind<impl DeserializeOwned>, pattern: &Name) -> Outcome<Vec<Name>> {
    let wanted = bulk_pattern(&pattern.name)?;
    let all = api.list(&Path::of(kind.collection))?;
    let names = all
        .iter()
        .filter(|it| it["made_by"] != "broker" && it["transmission"] != true)
        .filter_map(|it| it["name"].as_str());
    let names = names.filter(|name| !name.starts_with('$') && wanted.matches(name));
    let names: Vec<Name> = names.map(|name| Name { name: name.to_owned() }).collect();
    if names.is_empty() {
        return Err(Failure::failed(format!("no {} matches '{}'", kind.word, cell(&pattern.name))));
    }
    Ok(names)
}

impl Deletion {
    fn run(self, api: &Api, kind: &Kind<impl DeserializeOwned>) -> Outcome {
        let path = kind.path(&self.name).flag("cascade", self.cascade).flag("force", self.force);
        let answer = match consent::delete(api, path, self.discard) {
            Err(failure) if failure.code().ends_with("_IN_USE") => {
                return Err(failure.with_advice(
                    "use --cascade to delete its joins too, or --force to detach its consumers",
                ));
            }
            answer => answer?,
        };
        api.tell(&answer, |deleted: Remarks| {
            print::file_still_defines(&deleted);
            // A hint for people only, who may lack the right to this list.
            let kept = std::io::stderr().is_terminal().then(|| api.views(&Path::of("deleted")));
            let kept: Vec<DeletedView> = kept.and_then(Result::ok).unwrap_or_default();
            if kept.last().is_some_and(|kept| *kept.name == deleted.name) {
                print::note(&format!("restore it with 'postroad undelete {}'", deleted.name));
            }
            format!("{} '{}' deleted", kind.word, cell(&deleted.name))
        })
    }
}

/// A count of a store's messages that a command leaves out, and what they are.
type LeftOut = (&'static str, &'static str);

const HELD: LeftOut = ("in_delivery", "awaiting acknowledgement by a link or consumer");
const SCHEDULED: LeftOut = ("scheduled", "scheduled for later delivery");

/// Says on standard error how many messages of a store a command has left out. Its work is done, so it does not fail.
fn note_left_out(store: &Outcome<serde_json::Value>, kinds: &[LeftOut]) {
    for (member, which) in kinds {
        match store.as_ref().map(|store| store[member].as_u64().unwrap_or_default()) {
            Ok(0) => {}
            Ok(count) => eprintln!("note: messages {which} were skipped: {count}"),
            Err(failure) => {
                eprintln!(
                    "note: messages {which} were skipped, and could not be counted: {}",
                    failure.what()
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publish_keys_have_a_depth() {
        assert_eq!(publish_key("ISIN").unwrap(), serde_json::json!({ "name": "ISIN", "depth": 1 }));
        assert_eq!(publish_key("a:b:5").unwrap(), serde_json::json!({ "name": "a:b", "depth": 5 }));
        assert!(publish_key("a:b").is_err());
    }
}
