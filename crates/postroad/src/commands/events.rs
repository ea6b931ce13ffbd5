//! Which events a purge or a browse means, and how events are shown.

use super::api::{Api, Path, read};
use super::clients::parse;
use super::failure::{Failure, Outcome};
use super::print::{self, Column, bytes, cell, cut, time, written};
use super::values::id_range;
use clap::{ArgGroup, Args};
use postroad_api::{EventView, Purged};
use serde_json::{Map, Value};
use std::time::{SystemTime, UNIX_EPOCH};

/// Characters of a body or of properties that a table shows.
pub(crate) const SHOWN: usize = 60;

/// Which events are meant.
#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("which").required(true).multiple(true))]
pub(crate) struct PurgeArgs {
    /// All messages
    #[arg(long, group = "which", conflicts_with_all = ["id", "range", "filter", "older_than"])]
    all: bool,
    /// The message with this id
    #[arg(long, group = "which", value_name = "ID", conflicts_with = "range")]
    id: Option<u64>,
    /// The messages with ids from A to B, both included; either may be omitted
    #[arg(long, group = "which", value_name = "A..B", value_parser = id_range)]
    range: Option<(Option<u64>, Option<u64>)>,
    /// Only messages that match this selector
    #[arg(long, group = "which", value_name = "SELECTOR")]
    filter: Option<String>,
    /// Only messages that arrived longer ago than this, such as 30m or 7d
    #[arg(long, group = "which", value_name = "TIME", value_parser = arrived_before)]
    older_than: Option<String>,
}

/// The selector for messages of at least this age, by the clock of this machine.
fn arrived_before(age: &str) -> Result<String, String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_err(|error| error.to_string())?;
    Ok(format!("postroad_arrival_time < {}", now.saturating_sub(parse::duration(age)?).as_millis()))
}

impl PurgeArgs {
    /// As the members of a request's body.
    pub(crate) fn body(self) -> Map<String, Value> {
        let (from, to) = self.range.unwrap_or((self.id, self.id));
        let members = [("from", from.map(Value::from)), ("to", to.map(Value::from))];
        let filter = match (self.filter, self.older_than) {
            (Some(filter), Some(age)) => Some(format!("({filter}) AND {age}")),
            (filter, age) => filter.or(age),
        };
        let mut body = Map::new();
        for (name, value) in members.into_iter().chain([("filter", filter.map(Value::from))]) {
            body.extend(value.map(|value| (name.to_owned(), value)));
        }
        body
    }

    /// Removes them and says how many there were.
    pub(crate) fn run(self, api: &Api, path: &Path) -> Outcome {
        removed(api, path, self.body())
    }

    /// The one event that is meant, if it is named by its id.
    pub(crate) const fn id(&self) -> Option<u64> {
        self.id
    }

    /// Counts them, asks, and removes those that were counted.
    pub(crate) fn run_if_wanted(self, api: &Api, path: &Path, name: &str) -> Outcome {
        let mut body = self.body();
        let counted = api.post(&path.clone().flag("dry_run", true), body.clone())?.body;
        let more = if counted["more"] == true { " or more" } else { "" };
        // Only a purge without bounds takes scheduled messages, too.
        let is_all = body.is_empty();
        let rest = if is_all { ", plus all scheduled and newly arriving messages," } else { "" };
        let question =
            format!("Remove {}{more} from '{}'{rest} permanently?", counted["purged"], written(name));
        if (is_all || counted["purged"] != 0) && !print::asks(&question)? {
            return Err(Failure::failed("nothing was removed"));
        }
        if !is_all {
            body.insert("to".to_owned(), counted["to"].clone());
        }
        removed(api, path, body)
    }
}

fn removed(api: &Api, path: &Path, body: Map<String, Value>) -> Outcome {
    api.tell(&api.post(path, body)?.body, |Purged { purged }| format!("{purged} removed"))
}

/// Which events to look at.
#[derive(Debug, Args)]
pub(crate) struct BrowseArgs {
    /// Only ids from this one on
    #[arg(long, value_name = "ID")]
    from: Option<u64>,
    /// Only ids up to this one
    #[arg(long, value_name = "ID")]
    to: Option<u64>,
    /// Only messages that match this selector
    #[arg(long, value_name = "SELECTOR", visible_alias = "selector")]
    filter: Option<String>,
    /// Maximum number to show
    #[arg(long, short = 'n', value_name = "N", default_value_t = 1_000, visible_alias = "count")]
    max: u32,
}

impl BrowseArgs {
    /// One event.
    pub(crate) const fn one(id: u64) -> Self {
        Self { from: Some(id), to: Some(id), filter: None, max: 1 }
    }

    /// The path with these as parameters.
    pub(crate) fn on(&self, mut path: Path) -> Path {
        for (name, id) in [("from", self.from), ("to", self.to)] {
            if let Some(id) = id {
                path = path.query(name, &id.to_string());
            }
        }
        if let Some(filter) = &self.filter {
            path = path.query("filter", filter);
        }
        path
    }

    /// As many of what `fetch` finds as are wanted. Says on standard error that there are more.
    pub(crate) fn first(&self, fetch: impl FnOnce(usize) -> Outcome<Vec<Value>>) -> Outcome<Vec<Value>> {
        let max = self.max as usize;
        let mut events = fetch(max + 1)?;
        if events.len() > max {
            events.truncate(max);
            eprintln!("note: showing only the first {max}: use --max, --from or --filter to see others");
        }
        Ok(events)
    }

    /// Shows them.
    pub(crate) fn run(&self, api: &Api, path: Path) -> Outcome {
        let path = self.on(path);
        let events = self.first(|max| api.first(&path, max))?;
        if api.json {
            return print::json_items(events);
        }
        let events: Vec<EventView> = read(&events.into())?;
        print::table(
            if events.iter().any(|event| event.destination.is_some()) { ON_THE_WAY } else { EVENT },
            &events,
            "no events",
        )
    }
}

pub(super) const EVENT: &[Column<EventView>] = &[
    ("ID", |e| cell(&e.id)),
    ("ARRIVED", |e| time(e.arrived)),
    ("|STATE", state),
    ("PRIO", |e| cell(&e.priority)),
    ("TRIES|ATTEMPTS", |e| cell(&e.delivery_count)),
    ("COUNTED", counted),
    ("SIZE", |e| bytes(e.size)),
    ("MESSAGE ID", |e| cut(&cell(&e.message_id), 40)),
    ("PROPERTIES", |e| cut(&properties(&e.properties), SHOWN)),
    ("BODY", |e| cut(&cell(&e.body), SHOWN)),
];

/// Messages that wait for a link.
const ON_THE_WAY: &[Column<EventView>] = &[
    ("ID", |e| cell(&e.id)),
    ("ARRIVED", |e| time(e.arrived)),
    ("|STATE", state),
    ("FOR|DESTINATION", |e| cell(&e.destination)),
    ("SIZE", |e| bytes(e.size)),
    ("MESSAGE ID", |e| cut(&cell(&e.message_id), 40)),
    ("PROPERTIES", |e| cut(&properties(&e.properties), SHOWN)),
    ("BODY", |e| cut(&cell(&e.body), SHOWN)),
];

fn state(event: &EventView) -> String {
    if event.in_delivery { "unacked" } else { "ready" }.to_owned()
}

/// How many of the failed attempts count, and of how many: of what a crashed client had prefetched, only the oldest message
/// comes nearer to the dead-letter queue.
fn counted(event: &EventView) -> String {
    cell(&event.max_attempts.map(|limit| format!("{} of {limit}", event.counted_attempts)))
}

/// Application properties in one line.
pub(crate) fn properties(properties: &[(String, String)]) -> String {
    written(&properties.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" "))
}
