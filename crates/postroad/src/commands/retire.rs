//! `postroad broker retire`: a broker is gone for good, and the others stop keeping messages for it.

use super::api::{Api, ApiArgs, Path, read};
use super::failure::Outcome;
use super::print::{self, Column, cell};
use clap::{Args, Subcommand};
use postroad_api::{RetirementView, Topology};
use serde_json::{Map, Value};

/// Other brokers of the network: retire one that is gone for good
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad broker retire munich --dry-run
  postroad broker retire munich --to augsburg
  postroad broker retire munich --discard")]
pub(crate) struct BrokerCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Stop keeping messages for a broker, and delete the links to it. Without an option, messages that wait become dead letters
    Retire(Retire),
}

#[derive(Debug, Args)]
struct Retire {
    /// The broker that is gone
    name: String,
    /// Send the messages to this broker, which also takes over the name
    #[arg(long, value_name = "BROKER", conflicts_with = "discard")]
    to: Option<String>,
    /// Discard as many messages as are shown
    #[arg(long)]
    discard: bool,
    /// Only show what waits
    #[arg(long)]
    dry_run: bool,
}

const WAITING: &[Column<RetirementView>] = &[
    ("AT", |b| cell(&b.broker)),
    ("PUBLICATIONS", |b| cell(&b.publications)),
    ("MESSAGES", |b| cell(&b.messages)),
    ("EVENTS", |b| cell(&b.events)),
    ("IN DOUBT", |b| cell(&b.in_doubt)),
    ("REDIRECTED", |b| cell(&b.redirected)),
    ("DISCARDED", |b| cell(&b.discarded)),
    ("DEAD LETTERS", |b| cell(&b.dead_lettered)),
];

impl BrokerCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let Verb::Retire(retire) = self.verb;
        retire.run(&self.api.connect()?)
    }
}

impl Retire {
    fn run(&self, api: &Api) -> Outcome {
        let here = api.get(&self.path(None))?;
        let topology: Topology = api.view(&Path::of("network").word("topology"))?;
        let mut views = Vec::new();
        // This broker comes last: it tells all others, and they make dead letters of what is left.
        for broker in topology.brokers.iter().filter(|broker| broker.via.is_some()).map(|broker| &broker.name)
        {
            match api.get(&self.path(Some(broker))).and_then(|view| self.carry_out(api, Some(broker), view)) {
                Ok(view) => views.push(view),
                Err(failure) => print::note(&format!(
                    "what waits at broker {broker} becomes dead letters when that broker hears of it: {}",
                    failure.what()
                )),
            }
        }
        views.insert(0, self.carry_out(api, None, here)?);
        if api.json {
            return print::json_items(views);
        }
        let views: Vec<RetirementView> = read(&views.into())?;
        print::table(WAITING, &views, "")?;
        if self.dry_run {
            return Ok(());
        }
        for view in &views {
            let at = &view.broker;
            for link in &view.links {
                print::note(&format!("take link '{link}' out of the configuration file of {at}"));
            }
            for join in view.joins.iter().filter(|_| self.to.is_none()) {
                print::note(&format!("join '{join}' at {at} goes on collecting events: delete it"));
            }
        }
        print::line(&format!("broker '{}' retired", self.name))
    }

    /// The resource at this broker, or at another one.
    fn path(&self, at: Option<&str>) -> Path {
        let network = at.map_or_else(|| Path::of("network"), |at| Path::of("at").name(at).word("network"));
        network.word("brokers").name(&self.name)
    }

    /// Retires the broker at one that has said what waits there.
    fn carry_out(&self, api: &Api, at: Option<&str>, waiting: Value) -> Outcome<Value> {
        if self.dry_run {
            return Ok(waiting);
        }
        let mut path = self.path(at).word("retire").flag("only_here", at.is_some());
        if let Some(to) = &self.to {
            path = path.query("to", to);
        } else if self.discard {
            let RetirementView { publications, messages, events, in_doubt, .. } = read(&waiting)?;
            let shown = publications + messages + events + in_doubt;
            path = path.query("discard", &shown.to_string());
        }
        Ok(api.post(&path, Map::new())?.body)
    }
}
