//! `postroad join`.

use super::api::{Answer, Api, ApiArgs, Path};
use super::failure::{Failure, Outcome};
use super::flags::{AnySettings, Flags, Said};
use super::print::{self, Column, cut, member};
use super::values::name_matches;
use clap::{Args, Subcommand};
use postroad_model::settings::JoinSettings;
use serde_json::{Map, Value};

/// Joins: what arrives in a channel goes to another channel or queue too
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
    /// Make a join and print its name; the same again changes nothing
    Create(Creation),
    /// Change settings; those that are not named stay as they are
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
    },
    /// Stop forwarding; events wait
    Pause(Name),
    /// Forward again, beginning with what waits
    Resume(Name),
    #[command(visible_alias = "rm")]
    /// Delete one; prints how many events it had not forwarded
    Delete {
        #[command(flatten)]
        name: Name,
        /// Forward what waits first
        #[arg(long)]
        drain: bool,
    },
}

#[derive(Debug, Args)]
struct Name {
    /// The join's name
    name: String,
}

#[derive(Debug, Args)]
struct Creation {
    /// The channel that is read
    source: String,
    /// The channel or queue that is written
    destination: String,
    /// A name, if not SOURCE->DESTINATION
    #[arg(long, conflicts_with = "both")]
    name: Option<String>,
    /// Make the join back as well
    #[arg(long)]
    both: bool,
    #[command(flatten)]
    settings: Flags<JoinSettings>,
    #[command(flatten)]
    any: AnySettings,
}

const JOIN: &[Column] = &[
    ("JOIN", |j| member(j, "name")),
    ("SOURCE", |j| member(j, "source")),
    ("DESTINATION", |j| member(j, "destination")),
    ("STATE", |j| state(j)),
    ("LAG", |j| member(j, "lag_events")),
    ("FORWARDED", |j| member(j, "forwarded_total")),
    ("HOPS", |j| member(j, "max_hops")),
    ("FILTER", |j| cut(&member(j, "filter"), 40)),
];

fn state(join: &Value) -> String {
    match join.get("reason").and_then(Value::as_str).unwrap_or_default() {
        "" => member(join, "state"),
        reason => format!("{} ({})", member(join, "state"), print::harmless(reason)),
    }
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
                let answer = api.patch(&path(&name), body.clone())?.body;
                if !api.json {
                    print::file_says(&answer, &body);
                }
                done(&api, &answer, "altered")
            }
            Verb::Show(name) => {
                let join = api.get(&path(&name))?;
                if api.json {
                    return print::json(&join);
                }
                print::resource(&join, &["name", "source", "destination", "state", "reason", "lag_events"])
            }
            Verb::List { store, incoming, outgoing } => list(&api, store.as_deref(), incoming, outgoing),
            Verb::Pause(name) => switch(&api, &name, "pause", "paused"),
            Verb::Resume(name) => switch(&api, &name, "resume", "resumed"),
            Verb::Delete { name, drain } => {
                let answer = api.delete(&path(&name).flag("drain", drain))?;
                if !api.json {
                    print::file_still_defines(&answer);
                }
                let left = format!("deleted, {} not forwarded", member(&answer, "not_forwarded"));
                done(&api, &answer, &left)
            }
        }
    }
}

fn switch(api: &Api, name: &Name, verb: &str, what: &str) -> Outcome {
    let answer = api.post(&path(name).word(verb), Map::new())?.body;
    if !api.json {
        print::file_says(&answer, &Map::from_iter([("enabled".to_owned(), Value::Null)]));
    }
    done(api, &answer, what)
}

fn path(name: &Name) -> Path {
    Path::of("joins").name(&name.name)
}

fn done(api: &Api, answer: &Value, what: &str) -> Outcome {
    if api.json {
        return print::json(answer);
    }
    print::warnings(answer);
    print::line(&format!("join '{}' {what}", member(answer, "name")))
}

fn list(api: &Api, store: Option<&str>, incoming: bool, outgoing: bool) -> Outcome {
    let mut path = Path::of("joins");
    if let Some(store) = store.filter(|store| !store.contains('*')) {
        path = path.query("store", store);
    }
    let mut items = api.list(&path)?;
    if let Some(store) = store {
        let at = |join: &Value, end| {
            name_matches(store, join.get(end).and_then(Value::as_str).unwrap_or_default())
        };
        items.retain(|join| (!outgoing && at(join, "destination")) || (!incoming && at(join, "source")));
    }
    if api.json {
        return print::json_items(items);
    }
    print::table(JOIN, &items, "no joins")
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
        joins.iter().for_each(print::warnings);
        joins.iter().try_for_each(|join| print::line(&member(join, "name")))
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
                api.delete(&Path::of("joins").name(&member(&there.body, "name"))).map_err(|_| {
                    Failure::failed(format!(
                        "only one of both joins was made: '{}'",
                        member(&there.body, "name")
                    ))
                    .with_advice("delete it, or make the other one")
                })?;
            }
            Err(failure)
        }
    }
}
