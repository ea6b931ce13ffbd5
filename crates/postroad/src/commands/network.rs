//! `postroad explain` and `postroad net`: where addresses lead, and what the brokers of a network know of each other.

use super::api::{Api, ApiArgs, Path, read};
use super::failure::{Failure, Outcome};
use super::print::{self, Column, cell, cut};
use super::rows::Rows;
use clap::{Args, Subcommand, ValueEnum};
use postroad_api::{
    DemandView, NetworkBrokerView, NetworkLinkView, RestingView, RightView, RouteView, Station, Topology,
};
use postroad_config::Options;
use postroad_resolver::Intent;
use serde_json::Value;
use std::path::{Path as FilePath, PathBuf};

/// Say where messages for an address go, and which rules decided it
///
/// Exit code 1 if they go nowhere.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad explain PAY@munich
  postroad explain PAY@munich --trace                   also queries munich
  postroad explain orders --intent consume
  postroad explain message ID:7c2f --trace               traces a message across all brokers and joins
  postroad explain access shop-1 receive ORDERS.EU      checks a permission, and shows the ACL entry
  postroad explain right shop-1 ORDERS.EU               checks all permissions
  postroad explain PAYMENTS --with postroad.toml        uses a file instead of a running broker")]
pub(crate) struct ExplainCommand {
    #[command(flatten)]
    api: ApiArgs,
    /// The address, as a client writes it. The word 'address' may stand before it
    #[arg(required = true, num_args = 1..=4, value_name = "ADDRESS")]
    address: Vec<String>,
    /// Use of the address
    #[arg(long, value_enum, default_value_t = Use::Put)]
    intent: Use,
    /// Use this configuration file instead of a running broker
    #[arg(long, value_name = "FILE")]
    with: Option<PathBuf>,
    /// Follow the messages to their receivers, over joins and links. For a message: ask all brokers
    #[arg(long, conflicts_with_all = ["with", "intent"])]
    trace: bool,
    /// For a message: search only this queue or channel
    #[arg(long, value_name = "NAME")]
    r#in: Option<String>,
}

/// The use of an address.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Use {
    /// A client sends to it
    Put,
    /// A client consumes from it
    Consume,
    /// A message for it came from another broker
    Arrive,
    /// A message names it as its reply address
    Reply,
}

impl Use {
    const fn intent(self) -> Intent {
        match self {
            Self::Put => Intent::Put,
            Self::Consume => Intent::Get,
            Self::Arrive => Intent::Arrive,
            Self::Reply => Intent::Reply,
        }
    }

    /// The word in the REST interface.
    const fn word(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Consume => "consume",
            Self::Arrive => "arrive",
            Self::Reply => "reply",
        }
    }
}

/// Says what a user may do with what an address means: all rights, or one. The broker is `.`.
fn explain_right(api: &Api, user: &str, on: &str, right: Option<&String>) -> Outcome {
    let all = ["send", "receive", "browse", "manage", "view"];
    let rights: Vec<&str> = right.map_or_else(|| all.to_vec(), |right| vec![right]);
    let mut lacks = false;
    for right in rights {
        let path =
            Path::of("explain").word("right").query("user", user).query("on", on).query("right", right);
        let answer = api.get(&path)?;
        let RightView { allowed, on, reason, .. } = read(&answer)?;
        let may = if allowed { "yes" } else { "no " };
        api.tell(&answer, |_: Value| format!("{may} {right:<8} {}: {}", cell(&on), cell(&reason)))?;
        lacks |= !allowed;
    }
    match right {
        Some(right) if lacks => {
            Err(Failure::failed(format!("the user '{user}' lacks the permission '{right}'")))
        }
        _ => Ok(()),
    }
}

impl ExplainCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let address = match self.address.as_slice() {
            [address] => address,
            [noun, address] if noun == "address" => address,
            [noun, id] if noun == "message" => return self.explain_message(id),
            [noun, user, on] if noun == "right" => {
                return explain_right(&self.api.connect()?, user, on, None);
            }
            [noun, user, action, on] if noun == "access" => {
                return explain_right(&self.api.connect()?, user, on, Some(action));
            }
            [noun, ..] if noun == "access" => {
                return Err(Failure::usage("'explain access' requires a user, an action and a name")
                    .with_advice("use 'postroad explain access USER ACTION NAME'"));
            }
            [noun, user, on, right] if noun == "right" => {
                return explain_right(&self.api.connect()?, user, on, Some(right));
            }
            _ => {
                return Err(Failure::usage("only one address can be explained at a time")
                    .with_advice("use 'postroad explain ADDRESS'"));
            }
        };
        let json = self.api.json;
        let explanation = match &self.with {
            Some(file) => explain_with(file, address, self.intent.intent(), self.api.verbose)?,
            None => {
                let path = Path::of("explain").query("address", address).query("intent", self.intent.word());
                let path = path.flag("verbose", self.api.verbose).flag("trace", self.trace);
                self.api.connect()?.get(&path)?
            }
        };
        let stations = stations(&explanation, json)?;
        let arrives = stations.iter().any(|station| !station.destinations.is_empty());
        if !arrives && stations.iter().any(|it| it.error.is_some()) { Err(Failure::silent()) } else { Ok(()) }
    }

    /// Says where a message is. Exit code 1 if no broker has it.
    fn explain_message(&self, id: &str) -> Outcome {
        let api = self.api.clone().connect()?;
        let path = Path::of("explain").word("message").query("id", id).flag("trace", self.trace);
        let path = if let Some(store) = &self.r#in { path.query("in", store) } else { path };
        let stations = stations(&api.get(&path)?, api.json)?;
        let is_found =
            stations.iter().any(|station| !station.found.is_empty() || !station.history.is_empty());
        if is_found { Ok(()) } else { Err(Failure::silent()) }
    }
}

/// Writes what each broker says, and gives it.
fn stations(answer: &Value, json: bool) -> Outcome<Vec<Station>> {
    let mut first: Station = read(answer)?;
    let mut stations = std::mem::take(&mut first.next);
    stations.insert(0, first);
    if json {
        print::json(answer)?;
    } else {
        let mut lines =
            stations.iter().flat_map(|station| station.text.lines()).chain(stations[0].summary.lines());
        lines.try_for_each(|line| print::line(&print::harmless(line)))?;
    }
    Ok(stations)
}

fn explain_with(file: &FilePath, address: &str, intent: Intent, verbose: bool) -> Outcome<Value> {
    // Faults of its listeners or users do not matter here.
    let options = Options { allow_open_remote: true, stores_elsewhere: true, ..Options::default() };
    let (config, report) = postroad_config::load(file, &options);
    let config = config.ok_or_else(|| {
        Failure::failed(format!("the configuration can't be used:\n{report}"))
            .with_advice(format!("correct it, and validate it with 'postroad check {}'", file.display()))
    })?;
    let explained = config.explain(address, intent);
    explained
        .map(|explanation| explanation.json(verbose))
        .map_err(|refusal| Failure::failed(refusal.to_string()))
}

/// Show the network's topology, routes and consumer demand
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad net topology
  postroad net demand --json
  postroad net routes orders
  postroad net stuck")]
pub(crate) struct NetCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the reachable brokers, the shortest route to each, and all links
    Topology,
    /// Show which brokers have consumers, and for which queues
    Demand(Rows),
    /// Show the routes from a queue to its remote consumers, the best one first
    Routes {
        /// The queue
        queue: String,
        /// Brokers that a message has already passed, as A,B; it does not revisit them
        #[arg(long, value_name = "BROKERS", default_value = "", hide_default_value = true)]
        passed: String,
    },
    /// Show messages that can't reach their remote consumers, and why
    Stuck(Rows),
}

const BROKER: &[Column<NetworkBrokerView>] = &[
    ("BROKER", |b| {
        if b.activemq { format!("{}, {}", cell(&b.name), postroad_api::AT_LEAST_ONCE) } else { cell(&b.name) }
    }),
    ("OVER LINK|VIA LINK", |b| cell(&b.via)),
    ("HOPS", |b| cell(&b.hops)),
    ("COST", |b| cell(&b.cost)),
];

const LINK: &[Column<NetworkLinkView>] = &[
    ("FROM", |l| cell(&l.broker)),
    ("TO", |l| cell(&l.to)),
    ("LINK", |l| cell(&l.link)),
    ("COST", |l| cell(&l.cost)),
    ("SENDS", |l| cell(&l.sends)),
];

const DEMAND: &[Column<DemandView>] = &[
    ("KIND", |d| cell(&d.kind)),
    ("NAME", |d| cell(&d.name)),
    ("BROKER", |d| cell(&d.broker)),
    ("CONSUMERS", |d| cell(&d.consumers)),
    ("SELECTORS", |d| cut(&cell(&d.selectors), 60)),
];

const ROUTE: &[Column<RouteView>] = &[
    ("LINK", |r| cell(&r.link)),
    ("STATE", |r| cell(&r.state)),
    ("TO", |r| cell(&r.to)),
    ("HOPS", |r| cell(&r.hops)),
    ("COST", |r| cell(&r.cost)),
    ("PRIORITY", |r| cell(&r.priority)),
    ("WINDOW", |r| cell(&r.window)),
    ("REASON", |r| cell(&r.reason)),
];

const RESTING: &[Column<RestingView>] =
    &[("QUEUE", |r| cell(&r.queue)), ("MESSAGES", |r| cell(&r.messages)), ("REASON", |r| cell(&r.reason))];

impl NetCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        let path = Path::of("network");
        match self.verb {
            Verb::Topology => {
                let network = api.get(&path.word("topology"))?;
                if api.json {
                    return print::json(&network);
                }
                let Topology { brokers, links, .. } = read(&network)?;
                print::table(BROKER, &brokers, "there are no links to other brokers")?;
                if links.is_empty() {
                    return Ok(());
                }
                print::line("")?;
                print::table(LINK, &links, "no links")
            }
            Verb::Demand(rows) => {
                rows.table(&api, DEMAND, api.list(&path.word("demand"))?, "no known remote consumers")
            }
            Verb::Routes { queue, passed } => {
                let path = path.word("routes").name(&queue).query("passed", &passed);
                api.table(ROUTE, api.list(&path)?, "there are no links to other brokers")
            }
            Verb::Stuck(rows) => rows.table(
                &api,
                RESTING,
                api.list(&path.word("resting"))?,
                "no messages are waiting for a route to another broker",
            ),
        }
    }
}
