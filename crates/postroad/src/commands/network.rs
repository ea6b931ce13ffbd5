//! `postroad explain` and `postroad net`: where addresses lead, and what the brokers of a network know of each other.

use super::api::{Api, ApiArgs, Path};
use super::failure::{Failure, Outcome};
use super::print::{self, Column, cut, member};
use clap::{Args, Subcommand, ValueEnum};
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
  postroad explain PAY@munich --trace                   asks munich, too
  postroad explain orders --intent consume
  postroad explain message ID:7c2f --trace               where a message is, at all brokers, and which joins took it
  postroad explain right shop-1 ORDERS.EU receive       whether a user may, and which entry decides
  postroad explain PAYMENTS --with postroad.toml        a file with which no broker runs yet")]
pub(crate) struct ExplainCommand {
    #[command(flatten)]
    api: ApiArgs,
    /// The address, as a client writes it. The word 'address' may stand before it
    #[arg(required = true, num_args = 1..=4, value_name = "ADDRESS")]
    address: Vec<String>,
    /// Use of the address
    #[arg(long, value_enum, default_value_t = Use::Put)]
    intent: Use,
    /// Ask this configuration file, not a broker
    #[arg(long, value_name = "FILE")]
    with: Option<PathBuf>,
    /// Ask each broker on the way too, up to the one that has the queue. Of a message: ask all brokers
    #[arg(long, conflicts_with_all = ["with", "intent"])]
    trace: bool,
    /// Of a message: look only into this queue or channel
    #[arg(long, value_name = "NAME")]
    r#in: Option<String>,
    /// Also show the rules that were passed over
    #[arg(long, short = 'v')]
    verbose: bool,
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
        if api.json {
            print::json(&answer)?;
        } else {
            let allowed = answer.get("allowed") == Some(&Value::Bool(true));
            let (may, reason) = (if allowed { "yes" } else { "no " }, member(&answer, "reason"));
            print::line(&format!("{may} {right:<8} {}: {reason}", member(&answer, "on")))?;
        }
        lacks |= answer.get("allowed") == Some(&Value::Bool(false));
    }
    match right {
        Some(right) if lacks => Err(Failure::failed(format!("the user '{user}' lacks the right '{right}'"))),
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
            [noun, user, on, right] if noun == "right" => {
                return explain_right(&self.api.connect()?, user, on, Some(right));
            }
            _ => {
                return Err(Failure::usage("one address is explained at a time")
                    .with_advice("write 'postroad explain ADDRESS'"));
            }
        };
        let json = self.api.json;
        let explanation = match &self.with {
            Some(file) => explain_with(file, address, self.intent.intent(), self.verbose)?,
            None => {
                let path = Path::of("explain").query("address", address).query("intent", self.intent.word());
                let path = path.flag("verbose", self.verbose).flag("trace", self.trace);
                self.api.connect()?.get(&path)?
            }
        };
        let next = explanation.get("next").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        if json {
            print::json(&explanation)?;
        } else {
            for station in std::iter::once(&explanation).chain(next) {
                let text = station.get("text").and_then(Value::as_str).unwrap_or_default();
                text.lines().try_for_each(|line| print::line(&print::harmless(line)))?;
            }
        }
        if next.last().unwrap_or(&explanation).get("error").is_some() {
            Err(Failure::silent())
        } else {
            Ok(())
        }
    }
}

impl ExplainCommand {
    /// Says where a message is. Exit code 1 if no broker has it.
    fn explain_message(&self, id: &str) -> Outcome {
        let api = self.api.clone().connect()?;
        let path = Path::of("explain").word("message").query("id", id).flag("trace", self.trace);
        let path = if let Some(store) = &self.r#in { path.query("in", store) } else { path };
        let answer = api.get(&path)?;
        if api.json {
            print::json(&answer)?;
        }
        let next = answer.get("next").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let mut is_found = false;
        for station in std::iter::once(&answer).chain(next) {
            is_found |= ["found", "history"].iter().any(|list| station[list].get(0).is_some());
            let text = station.get("text").and_then(Value::as_str).unwrap_or_default();
            if !api.json {
                text.lines().try_for_each(|line| print::line(&print::harmless(line)))?;
            }
        }
        if is_found { Ok(()) } else { Err(Failure::silent()) }
    }
}

fn explain_with(file: &FilePath, address: &str, intent: Intent, verbose: bool) -> Outcome<Value> {
    // Faults of its listeners or users do not matter here.
    let options = Options { allow_open_remote: true, stores_elsewhere: true, ..Options::default() };
    let (config, report) = postroad_config::load(file, &options);
    let config = config.ok_or_else(|| {
        Failure::failed(format!("the configuration can't be used:\n{report}"))
            .with_advice(format!("correct it; 'postroad check {}' says the same", file.display()))
    })?;
    let explained = config.explain(address, intent);
    explained
        .map(|explanation| explanation.json(verbose))
        .map_err(|refusal| Failure::failed(refusal.to_string()))
}

/// The network: which brokers are linked, and what their consumers want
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
    /// Show the brokers that links lead to, with the shortest way to each, and all links
    Topology,
    /// Show which brokers have consumers, and for which queues
    Demand,
    /// Show over which links messages of a queue go to consumers at other brokers, the best one first
    Routes {
        /// The queue
        queue: String,
        /// Brokers that a message has passed, as A,B: it visits none of them again
        #[arg(long, value_name = "BROKERS", default_value = "", hide_default_value = true)]
        passed: String,
    },
    /// Show messages that can't go to the brokers which want them, and why
    Stuck,
}

const BROKER: &[Column] = &[
    ("BROKER", |b| member(b, "name")),
    ("OVER LINK", |b| member(b, "via")),
    ("HOPS", |b| member(b, "hops")),
    ("COST", |b| member(b, "cost")),
];

const LINK: &[Column] = &[
    ("FROM", |l| member(l, "broker")),
    ("TO", |l| member(l, "to")),
    ("LINK", |l| member(l, "link")),
    ("COST", |l| member(l, "cost")),
    ("SENDS", |l| member(l, "sends")),
];

const DEMAND: &[Column] = &[
    ("KIND", |d| member(d, "kind")),
    ("NAME", |d| member(d, "name")),
    ("BROKER", |d| member(d, "broker")),
    ("CONSUMERS", |d| member(d, "consumers")),
    ("SELECTORS", |d| cut(&member(d, "selectors"), 60)),
];

const ROUTE: &[Column] = &[
    ("LINK", |r| member(r, "link")),
    ("STATE", |r| member(r, "state")),
    ("TO", |r| member(r, "to")),
    ("HOPS", |r| member(r, "hops")),
    ("COST", |r| member(r, "cost")),
    ("PRIORITY", |r| member(r, "priority")),
    ("WINDOW", |r| member(r, "window")),
    ("REASON", |r| member(r, "reason")),
];

const RESTING: &[Column] = &[
    ("QUEUE", |r| member(r, "queue")),
    ("MESSAGES", |r| member(r, "messages")),
    ("REASON", |r| member(r, "reason")),
];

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
                let items =
                    |name: &str| network.get(name).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
                print::table(BROKER, items("brokers"), "no links lead to other brokers")?;
                if items("links").is_empty() {
                    return Ok(());
                }
                print::line("")?;
                print::table(LINK, items("links"), "no links")
            }
            Verb::Demand => {
                let items = api.list(&path.word("demand"))?;
                if api.json {
                    return print::json_items(items);
                }
                print::table(DEMAND, &items, "nobody is known to wait for messages")
            }
            Verb::Routes { queue, passed } => {
                let path = path.word("routes").name(&queue).query("passed", &passed);
                shown(&api.get(&path)?, api.json, ROUTE, "no links lead to other brokers")
            }
            Verb::Stuck => shown(
                &api.get(&path.word("resting"))?,
                api.json,
                RESTING,
                "no message waits for a way to another broker",
            ),
        }
    }
}

/// Prints the items of an answer.
fn shown(answer: &Value, json: bool, columns: &[Column], nothing: &str) -> Outcome {
    if json {
        return print::json(answer);
    }
    let items = answer.get("items").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    print::table(columns, items, nothing)
}
