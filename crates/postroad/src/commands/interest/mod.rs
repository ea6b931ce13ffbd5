//! `postroad interest`: channels that go to neighbour brokers with subscribers.

mod explain;
mod run;
mod watch;

use super::api::{Api, ApiArgs, Path, read};
use super::failure::{Failure, Outcome};
use super::print::{self, Column, cell, written, yes_or_no};
use super::values::bulk_pattern;
use clap::{Args, Subcommand};
use postroad_api::{InterestView, InterestedView, Remarks, StatusView};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::io::IsTerminal;

/// Interest: forward channels to peer brokers while they have subscribers
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad interest show
  postroad interest set 'news/#' send=on receive=on
  postroad interest --broker http://munich --broker http://rome set rates receive=on
  postroad interest --broker http://munich --broker http://rome explain rates --from munich --to rome
  postroad interest --broker http://munich --broker http://rome run switches.txt")]
pub(crate) struct InterestCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(flatten)]
    brokers: Brokers,
    #[command(subcommand)]
    verb: Verb,
}

/// The brokers that a command is for.
#[derive(Clone, Debug, Args)]
struct Brokers {
    /// A broker, instead of --url; repeat it for several
    #[arg(long = "broker", global = true, value_name = "URL")]
    urls: Vec<String>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the interest settings of channels, and which peer brokers get their events
    Show {
        /// Only this channel
        channel: Option<String>,
    },
    /// Change the interest settings of a channel
    ///
    /// Settings: send=on|off, receive=on|off, relay=on|off, relay-max-hops=N, filter=off|union
    Set {
        /// The channel, or a pattern such as 'news/#' for all that match
        channel: String,
        /// Settings to change
        #[arg(required = true, value_name = "SWITCH=VALUE", value_parser = switch)]
        switches: Vec<(String, Value)>,
    },
    /// Remove the interest settings of a channel
    ///
    /// Its events may then cross as publications of its topic. To stop all forwarding, use 'set CHANNEL send=off receive=off'.
    Clear {
        /// The channel, or a pattern
        channel: String,
    },
    /// Print each change as it happens, until it is interrupted
    Watch,
    /// Explain why a channel's events are or are not forwarded between two brokers
    Explain(explain::Question),
    /// Run these commands from a file, one per line, at all given brokers
    ///
    /// A line may name its own brokers with --broker. Empty lines and lines that start with '#' are ignored.
    Run(run::Series),
}

/// Reads `SWITCH=VALUE`, as a member of a request.
fn switch(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected SWITCH=VALUE, such as send=on")?;
    let member = match name {
        "send" => "can_send",
        "receive" => "can_receive",
        "relay" => "relay",
        "relay-max-hops" => "relay_max_hops",
        "filter" => "interest_filter",
        _ => return Err("valid switches are send, receive, relay, relay-max-hops and filter".to_owned()),
    };
    let value = match (member, value) {
        ("interest_filter", word) => word.into(),
        ("relay_max_hops", number) => number.parse::<u8>().map_err(|_| "expected a number up to 255")?.into(),
        (_, "on") => true.into(),
        (_, "off") => false.into(),
        _ => return Err("expected on or off".to_owned()),
    };
    Ok((member.to_owned(), value))
}

/// A channel's interest, and the name of the broker that told it.
#[derive(Deserialize)]
struct Told {
    broker: String,
    #[serde(flatten)]
    view: InterestView,
}

const CHANNEL: &[Column<Told>] = &[
    ("BROKER", |c| cell(&c.broker)),
    ("CHANNEL", |c| cell(&c.view.channel)),
    ("SEND", |c| state_cell(&c.view, "can_send", c.view.can_send)),
    ("RECEIVE", |c| state_cell(&c.view, "can_receive", c.view.can_receive)),
    ("SUBSCRIBERS", |c| yes_or_no(c.view.subscribers)),
    ("NEIGHBOURS|PEERS", |c| {
        written(&c.view.neighbours.iter().map(neighbour).collect::<Vec<_>>().join("; "))
    }),
];

fn on_or_off(is_on: bool) -> String {
    if is_on { "on" } else { "off" }.to_owned()
}

/// The state for a neighbour, such as `rome: forwarding`.
fn neighbour(InterestedView { broker, state, reason, .. }: &InterestedView) -> String {
    if reason.is_empty() { format!("{broker}: {state}") } else { format!("{broker}: {state} ({reason})") }
}

/// Whether a setting is on, off or not set.
fn state_of(view: &InterestView, setting: &str, is_on: bool) -> String {
    if is_on || view.switched_off.iter().any(|it| it == setting) {
        on_or_off(is_on)
    } else {
        "not set".to_owned()
    }
}

/// The same in a table. Scripts read piped tables, and expect only `on` and `off`.
fn state_cell(view: &InterestView, setting: &str, is_on: bool) -> String {
    if std::io::stdout().is_terminal() { state_of(view, setting, is_on) } else { on_or_off(is_on) }
}

impl InterestCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        match self.verb {
            Verb::Run(series) => series.run(&self.api, &self.brokers),
            verb => verb.run(&self.brokers.connect(&self.api)?),
        }
    }
}

impl Brokers {
    /// The brokers that are named, or the one of `--url`.
    fn connect(&self, api: &ApiArgs) -> Outcome<Vec<Api>> {
        if self.urls.is_empty() {
            return Ok(vec![api.clone().connect()?]);
        }
        self.urls.iter().map(|url| api.at(url).connect()).collect()
    }
}

impl Verb {
    fn run(self, brokers: &[Api]) -> Outcome {
        match self {
            Self::Show { channel } => show(brokers, channel.as_deref()),
            Self::Set { channel, switches } => set(brokers, &channel, &switches.into_iter().collect()),
            Self::Clear { channel } => {
                let switches = ["can_send", "can_receive", "interest_filter", "relay", "relay_max_hops"];
                set(
                    brokers,
                    &channel,
                    &switches.map(|switch| (switch.to_owned(), Value::Null)).into_iter().collect(),
                )
            }
            Self::Watch => watch::watch(brokers),
            Self::Explain(question) => question.run(brokers),
            Self::Run(_) => Err(Failure::usage("a script can't run another script")),
        }
    }
}

/// The broker's own name.
fn name_of(broker: &Api) -> Outcome<String> {
    Ok(cell(&broker.view::<StatusView>(&Path::of("status"))?.name))
}

fn of_channel(channel: &str) -> Path {
    Path::of("channels").name(channel).word("interest")
}

/// Shows what the brokers say. One that can't be asked does not hide the others.
fn show(brokers: &[Api], channel: Option<&str>) -> Outcome {
    let (mut all, mut failed) = (Vec::new(), Ok(()));
    for broker in brokers {
        match channels_of(broker, channel) {
            Ok(mut channels) => all.append(&mut channels),
            Err(failure) => failed = failed.and(Err(failure)),
        }
    }
    if brokers.iter().any(|broker| broker.json) {
        print::json_items(all)?;
    } else if !all.is_empty() || failed.is_ok() {
        print::table(
            CHANNEL,
            &read::<Vec<Told>>(&all.into())?,
            "no channel has interest settings: see 'postroad interest set --help'",
        )?;
    }
    failed
}

fn channels_of(broker: &Api, channel: Option<&str>) -> Outcome<Vec<Value>> {
    let name = name_of(broker)?;
    let mut channels = match channel {
        Some(channel) => vec![broker.get(&of_channel(channel))?],
        None => broker.list(&Path::of("interest"))?,
    };
    for channel in &mut channels {
        channel["broker"] = name.as_str().into();
    }
    Ok(channels)
}

/// Sets switches of a channel, or of all that match a pattern, at each broker.
fn set(brokers: &[Api], channel: &str, switches: &Map<String, Value>) -> Outcome {
    let is_pattern = channel.split('/').any(|level| matches!(level, "+" | "#"));
    let mut changed = Vec::new();
    for broker in brokers {
        let name = name_of(broker)?;
        let channels = if is_pattern {
            let wanted = bulk_pattern(channel)?;
            let all: Vec<Remarks> = broker.views(&Path::of("channels"))?;
            all.into_iter().map(|one| one.name).filter(|name| wanted.matches(name)).collect()
        } else {
            vec![channel.to_owned()]
        };
        if channels.is_empty() {
            let text = format!("no channel of broker '{name}' matches '{channel}'");
            return Err(Failure::failed(text).with_advice("create the channels first"));
        }
        for channel in channels {
            let mut view = broker.patch(&of_channel(&channel), switches.clone())?.body;
            view["broker"] = name.as_str().into();
            changed.push(view);
        }
    }
    if brokers.iter().any(|broker| broker.json) {
        return print::json_items(changed);
    }
    changed.iter().try_for_each(|channel| {
        print::warnings(&read::<Remarks>(channel)?.warnings);
        let Told { broker, view } = read(channel)?;
        let name = cell(&view.channel);
        let send = state_of(&view, "can_send", view.can_send);
        let receive = state_of(&view, "can_receive", view.can_receive);
        print::line(&format!("channel '{name}' at '{broker}': send {send}, receive {receive}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn switches_are_on_or_off() {
        assert_eq!(switch("send=on"), Ok(("can_send".into(), true.into())));
        assert_eq!(switch("relay-max-hops=2"), Ok(("relay_max_hops".into(), 2.into())));
        assert_eq!(switch("filter=union"), Ok(("interest_filter".into(), "union".into())));
        assert!(["send", "send=yes", "sned=on", "relay-max-hops=x"].iter().all(|text| switch(text).is_err()));
    }
}
