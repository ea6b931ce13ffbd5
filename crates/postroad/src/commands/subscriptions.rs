//! `postroad subscription`: all forms of subscription under one noun.

use super::api::{Api, ApiArgs, Path, read};
use super::consent;
use super::define::{Definition, Kind, Name, Pattern};
use super::events::{BrowseArgs, PurgeArgs};
use super::failure::{Failure, Outcome};
use super::flags::Flags;
use super::print::{cell, written};
use clap::{Args, Subcommand};
use postroad_api::ObjectView;
use postroad_model::definition::SubscriptionSettings;
use postroad_model::fields::{Described, Members};
use postroad_model::pattern::{self, Purpose};
use postroad_model::settings::NamedObjectSettings;

/// Subscriptions of clients and MQTT sessions, and those that fill a queue
///
/// An MQTT session is listed as '$mqtt'. To select one, give its client id as the name.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad subscription list
  postroad subscription show nightly --owner client:reports
  postroad subscription browse nightly --max 10
  postroad subscription create results --topic 'Sport/Soccer/#' --to RESULTS
  postroad subscription create legacy --topic 'Sport/#' --to OLD.PROGRAM --form rfh2")]
pub(crate) struct SubscriptionCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create one that copies publications to a queue; repeating the command changes nothing
    Create(Box<Definition<Flags<SubscriptionSettings>>>),
    /// Change the settings of one that copies publications to a queue
    Alter(Box<Definition<Flags<SubscriptionSettings>>>),
    /// Show the settings and state of one
    #[command(visible_alias = "info")]
    Show(Choice),
    /// List all
    #[command(visible_alias = "ls")]
    List(Pattern),
    /// Show the backlog of one
    Browse {
        #[command(flatten)]
        choice: Choice,
        #[command(flatten)]
        which: BrowseArgs,
    },
    /// Remove messages from the backlog of one
    Purge {
        #[command(flatten)]
        choice: Choice,
        #[command(flatten)]
        which: PurgeArgs,
    },
    /// Delete one
    #[command(visible_alias = "rm")]
    Delete {
        #[command(flatten)]
        choice: Choice,
        /// Detach its consumers
        #[arg(long)]
        force: bool,
        /// Delete its backlog too, without asking
        #[arg(long)]
        discard: bool,
    },
}

/// One row of the list.
#[derive(Debug, Args)]
struct Choice {
    #[command(flatten)]
    name: Name,
    /// Its owner, if several have that name: native, global or client:ID
    #[arg(long)]
    owner: Option<String>,
    /// Its topic, filter or channel, if several have that name
    #[arg(long)]
    topic: Option<String>,
}

const SUBSCRIPTION: Kind<ObjectView> = Kind {
    word: "subscription",
    collection: "subscriptions",
    exists: "SUBSCRIPTION_EXISTS",
    first: &["name", "topic", "to", "owner", "channel", "backlog"],
    settings: SubscriptionSettings::fields,
    columns: &[
        ("SUBSCRIPTION", |s| cell(&s.name)),
        ("OWNER", |s| cell(&s.owner)),
        ("TOPICS|", |s| cell(&s.channel)),
        ("|TOPICS", |s| if s.filters.is_empty() { cell(&s.channel) } else { cell(&s.filters.join(" ")) }),
        ("TO", |s| written(s.settings.topics.as_ref().map_or("", |topics| &topics.to))),
        ("WAITING|BACKLOG", |s| cell(&s.backlog)),
        ("|SIZE", |s| super::print::bytes(s.bytes)),
        ("|OLDEST", |s| super::lists::age(s.oldest_ms.unwrap_or(0))),
        ("|SKIPPED", |s| cell(&s.skipped_events)),
        ("|CONSUMERS", |s| cell(&s.consumers.len())),
    ],
};

/// The list that has every form.
fn all() -> Path {
    Path::of("named-objects")
}

fn path_of(view: &ObjectView) -> Path {
    Path::of(SUBSCRIPTION.collection).name(&view.channel).name(&view.owner).name(&view.name)
}

/// The name that all MQTT sessions have.
const MQTT_SESSION: &str = "$mqtt";

/// The client id, if the subscription is an MQTT session.
fn mqtt_client(view: &ObjectView) -> Option<&str> {
    view.owner.strip_prefix("client:").filter(|_| view.name == MQTT_SESSION)
}

/// A client's text as one word of a shell command.
fn shell_word(text: &str) -> String {
    format!("'{}'", cell(&text).replace('\'', r"'\''"))
}

/// Whether `subscription create` or the configuration file has defined it.
fn is_definition(view: &ObjectView) -> bool {
    let fills_queue = view.settings.topics.as_ref().is_some_and(|topics| !topics.to.is_empty());
    fills_queue && view.owner == "native" && ["operator", "configuration"].contains(&view.created_by)
}

impl Choice {
    /// The subscriptions with this name that the options allow.
    fn named(&self, api: &Api, name: &str) -> Outcome<Vec<ObjectView>> {
        let stored =
            self.topic.as_ref().and_then(|it| pattern::Pattern::parse(it, Purpose::Subscription).ok());
        let mut found = Vec::new();
        for item in api.list(&all().query("match", name))? {
            let view: ObjectView = read(&item)?;
            let has_topic = self.topic.as_ref().is_none_or(|topic| *topic == view.channel)
                || stored.as_ref().is_some_and(|stored| stored.as_str() == view.channel);
            if view.name == name && has_topic && self.owner.as_ref().is_none_or(|it| *it == view.owner) {
                found.push(view);
            }
        }
        Ok(found)
    }

    /// The subscription that is meant. A definition comes first, as its name is unique, and an MQTT client id last.
    fn find(&self, api: &Api) -> Outcome<Option<ObjectView>> {
        let name = &self.name.name;
        let mut found = self.named(api, name)?;
        if found.is_empty() {
            found = self.named(api, MQTT_SESSION)?;
            found.retain(|view| mqtt_client(view) == Some(name));
        }
        if let Some(at) = found.iter().position(is_definition) {
            return Ok(Some(found.swap_remove(at)));
        }
        if let [first, _, ..] = &found[..] {
            let what = format!("{} subscriptions are named '{}'", found.len(), cell(name));
            let (owner, topic) = (shell_word(&first.owner), shell_word(&first.channel));
            let advice = format!(
                "select one from 'postroad subscription list', for example with --owner {owner} --topic {topic}"
            );
            return Err(Failure::failed(what).with_advice(advice));
        }
        Ok(found.pop())
    }

    fn not_found(&self) -> Failure {
        let what = format!("no such subscription '{}' [SUBSCRIPTION_NOT_FOUND]", cell(&self.name.name));
        Failure::failed(what).with_advice("see 'postroad subscription list'".to_owned())
    }

    /// The path of its state and backlog.
    fn state(&self, api: &Api) -> Outcome<Path> {
        self.find(api)?.as_ref().map(path_of).ok_or_else(|| self.not_found())
    }

    /// Refuses to delete an MQTT session by its client id alone: a script may mean a definition that it has deleted already.
    fn check_deletion(&self, api: &Api) -> Outcome {
        let is_session = |view: &ObjectView| !is_definition(view) && view.name != self.name.name;
        let Some(view) = self.find(api)?.filter(|view| is_session(view) && self.owner.is_none()) else {
            return Ok(());
        };
        let what = format!("'{}' is the client id of an MQTT session", cell(&self.name.name));
        let advice = format!("confirm the deletion with --owner {}", shell_word(&view.owner));
        Err(Failure::failed(what).with_advice(advice))
    }

    /// The path of its state, unless it is a definition. The broker reports a name that nothing has.
    fn undefined(&self, api: &Api) -> Outcome<Option<Path>> {
        match self.find(api)? {
            None if self.owner.is_some() || self.topic.is_some() => Err(self.not_found()),
            found => Ok(found.filter(|view| !is_definition(view)).as_ref().map(path_of)),
        }
    }
}

impl SubscriptionCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        match self.verb {
            Verb::Create(definition) => definition.create(&api, &SUBSCRIPTION, false),
            Verb::Alter(definition) => definition.alter(&api, &SUBSCRIPTION),
            Verb::List(pattern) => {
                let names = |view: &ObjectView| {
                    [view.name.as_str()].into_iter().chain(mqtt_client(view)).map(|it| cell(&it)).collect()
                };
                pattern.list_by(&api, api.list(&all())?, names, SUBSCRIPTION.columns, "subscriptions")
            }
            Verb::Show(choice) => match choice.undefined(&api)? {
                Some(path) => {
                    api.show_definition(api.get(&path)?, SUBSCRIPTION.first, NamedObjectSettings::fields())
                }
                None => SUBSCRIPTION.show(&api, &choice.name),
            },
            Verb::Browse { choice, which } => which.run(&api, choice.state(&api)?.word("events")),
            Verb::Purge { choice, which } => which.run(&api, &choice.state(&api)?.word("purge")),
            Verb::Delete { choice, force, discard } => {
                choice.check_deletion(&api)?;
                let answer = match choice.undefined(&api)? {
                    Some(path) => consent::delete(&api, path.flag("force", force), discard)?,
                    None => api.delete(&SUBSCRIPTION.path(&choice.name))?,
                };
                SUBSCRIPTION.done(&api, &answer, &Members::new(), "deleted")
            }
        }
    }
}
