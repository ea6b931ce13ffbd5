//! `postroad join`.

use super::api::{Answer, Api, ApiArgs, Path, read};
use super::consent;
use super::failure::{Failure, Outcome};
use super::flags::{AnySettings, Flags, Said};
use super::print::{self, Column, cell, cut};
use super::rows::Rows;
use super::values::name_matches;
use clap::{Args, Subcommand};
use postroad_api::{JoinView, Remarks};
use postroad_model::fields::Described;
use postroad_model::settings::JoinSettings;
use serde_json::{Map, Value};

/// Joins: forward a channel's events to another channel or queue
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad join create orders orders.eu --filter \"region = 'EU'\"
  postroad join create orders audit --archive
  postroad join create left right --both
  postroad join list orders
  postroad join pause 'orders->orders.eu'
  postroad join delete 'orders->orders.eu' --drain")]
pub(crate) struct JoinCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a join and print its name; repeating the command changes nothing
    Create(Creation),
    /// Change the given settings
    Alter {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        settings: Flags<JoinSettings>,
        #[command(flatten)]
        any: AnySettings,
    },
    /// Show the settings and state of one
    #[command(visible_alias = "info")]
    Show(Name),
    /// List all, or those at one channel or queue
    #[command(visible_alias = "ls")]
    List {
        /// Only joins from or to this channel or queue; * stands for any text: 'orders.*'
        store: Option<String>,
        /// Only those that end there
        #[arg(long = "in", requires = "store", conflicts_with = "outgoing")]
        incoming: bool,
        /// Only those that begin there
        #[arg(long = "out", requires = "store")]
        outgoing: bool,
        #[command(flatten)]
        rows: Rows,
    },
    /// Stop forwarding; events wait
    Pause(Name),
    /// Resume forwarding, starting with the backlog
    Resume(Name),
    #[command(visible_alias = "rm")]
    /// Delete one; prints how many events it had not forwarded
    Delete {
        #[command(flatten)]
        name: Name,
        /// Forward the backlog first
        #[arg(long)]
        drain: bool,
        /// Delete its backlog too, without asking
        #[arg(long)]
        discard: bool,
    },
}

#[derive(Debug, Args)]
struct Name {
    /// The join's name
    name: String,
}

#[derive(Debug, Args)]
struct Creation {
    /// The source channel
    source: String,
    /// The destination channel or queue
    destination: String,
    /// A name, if not SOURCE->DESTINATION
    #[arg(long, conflicts_with = "both")]
    name: Option<String>,
    /// Also create the reverse join
    #[arg(long)]
    both: bool,
    #[command(flatten)]
    settings: Flags<JoinSettings>,
    #[command(flatten)]
    any: AnySettings,
}

const JOIN: &[Column<JoinView>] = &[
    ("JOIN", |j| cell(&j.name)),
    ("SOURCE", |j| cell(&j.settings.source)),
    ("DESTINATION", |j| cell(&j.settings.destination)),
    ("STATE", state),
    ("LAG", |j| cell(&j.lag_events)),
    ("FORWARDED", |j| cell(&j.counters.forwarded_total)),
    ("HOPS", |j| cell(&j.settings.max_hops)),
    ("FILTER", |j| cut(&cell(&j.settings.filter), 40)),
];

fn state(join: &JoinView) -> String {
    let state = join.state.as_str();
    if join.reason.is_empty() { state.to_owned() } else { format!("{state} ({})", cell(&join.reason)) }
}

impl JoinCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        match self.verb {
            Verb::Create(creation) => creation.run(&api),
            Verb::Alter { name, settings, any } => {
                let mut body = settings.said()?;
                any.add_to(&mut body);
                // An empty filter lets everything pass.
                if let Some(filter) = body.get_mut("filter").filter(|filter| **filter == "") {
                    *filter = Value::Null;
                }
                api.tell(&api.patch(&path(&name), body.clone())?.body, |join| done(&join, &body, "altered"))
            }
            Verb::Show(name) => api.show_definition(
                api.get(&path(&name))?,
                &["name", "source", "destination", "state", "reason", "lag_events"],
                JoinSettings::fields(),
            ),
            Verb::List { store, incoming, outgoing, rows } => {
                rows.table(&api, JOIN, matching(&api, store.as_deref(), incoming, outgoing)?, "no joins")
            }
            Verb::Pause(name) => switch(&api, &name, "pause", "paused"),
            Verb::Resume(name) => switch(&api, &name, "resume", "resumed"),
            Verb::Delete { name, drain, discard } => {
                let answer = consent::delete(&api, path(&name).flag("drain", drain), discard)?;
                api.tell(&answer, |join: Remarks| {
                    done(&join, &Map::new(), &format!("deleted, {} not forwarded", cell(&join.not_forwarded)))
                })
            }
        }
    }
}

fn switch(api: &Api, name: &Name, verb: &str, what: &str) -> Outcome {
    let answer = api.post(&path(name).word(verb), Map::new())?.body;
    api.tell(&answer, |join| done(&join, &Map::from_iter([("enabled".to_owned(), Value::Null)]), what))
}

fn path(name: &Name) -> Path {
    Path::of("joins").name(&name.name)
}

fn done(join: &Remarks, changed: &Map<String, Value>, what: &str) -> String {
    print::file_says(join, changed);
    print::file_still_defines(join);
    print::warnings(&join.warnings);
    format!("join '{}' {what}", cell(&join.name))
}

fn matching(
    api: &Api,
    store: Option<&str>,
    incoming: bool,
    outgoing: bool,
) -> Outcome<Vec<serde_json::Value>> {
    let mut path = Path::of("joins");
    if let Some(store) = store.filter(|store| !store.contains('*')) {
        path = path.query("store", store);
    }
    let mut items = Vec::new();
    for item in api.list(&path)? {
        if let Some(store) = store {
            let JoinSettings { source, destination, .. } = read::<JoinView>(&item)?.settings;
            if (outgoing || !name_matches(store, &destination)) && (incoming || !name_matches(store, &source))
            {
                continue;
            }
        }
        items.push(item);
    }
    Ok(items)
}

impl Creation {
    fn run(self, api: &Api) -> Outcome {
        let mut body = self.settings.said()?;
        body.extend(self.name.map(|name| ("name".to_owned(), name.into())));
        self.any.add_to(&mut body);
        let joins = create(api, &body, &self.source, &self.destination, self.both)?;
        if api.json {
            return match <[Value; 1]>::try_from(joins) {
                Ok([join]) => print::json(&join),
                Err(joins) => print::json_items(joins),
            };
        }
        let joins: Vec<Remarks> = read(&joins.into())?;
        joins.iter().for_each(|join| print::warnings(&join.warnings));
        joins.iter().try_for_each(|join| print::line(&cell(&join.name)))
    }
}

/// One join, or both directions; if the second can't be made the first goes again (JOIN-5).
fn create(
    api: &Api,
    body: &Map<String, Value>,
    source: &str,
    destination: &str,
    both: bool,
) -> Outcome<Vec<Value>> {
    let make = |from: &str, to: &str| -> Outcome<Answer> {
        let mut body = body.clone();
        body.insert("source".to_owned(), from.into());
        body.insert("destination".to_owned(), to.into());
        api.post(&Path::of("joins"), body)
    };
    let there = make(source, destination)?;
    if !both {
        return Ok(vec![there.body]);
    }
    match make(destination, source) {
        Ok(back) => Ok(vec![there.body, back.body]),
        Err(failure) => {
            if there.created {
                let name = read::<Remarks>(&there.body)?.name;
                api.delete(&Path::of("joins").name(&name)).map_err(|_| {
                    Failure::failed(format!("only one of the two joins was created: '{}'", cell(&name)))
                        .with_advice("delete that join, or create the reverse join")
                })?;
            }
            Err(failure)
        }
    }
}
