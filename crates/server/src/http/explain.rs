//! `/api/v1/explain`: where an address leads, and who gets its messages.
//!
//! Each broker explains one leg: the resolution of an address, and the receivers there. The broker that was asked follows the
//! receivers that pass messages on, with the caller's permissions.

use super::body::Params;
use super::errors::{ApiError, ApiResult};
use super::{App, remote};
use crate::handoff::admin::AdminError;
use axum::Json;
use futures_util::future::join_all;
use postroad_api::{Arrival, Destination, Leg, MatchView, Onward, Receiver, ask};
use postroad_model::address::{Address, Kind};
use postroad_model::percent::percent_encoded;
use postroad_model::refusal::Code;
use postroad_resolver::{Intent, Place};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Receivers of a publication that one broker names at most.
const RECEIVERS: usize = 100;
/// Legs that one trace follows at most.
const LEGS: usize = 200;
/// The time after which a trace begins no further leg.
const WITHIN: Duration = Duration::from_secs(10);
/// Destinations that the summary names.
const SUMMARISED: usize = 3;

/// `?address=&intent=&verbose=&trace=&leg=`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ExplainParams {
    address: String,
    #[serde(default = "put")]
    #[schemars(with = "String")]
    intent: Intent,
    #[serde(default)]
    verbose: bool,
    /// Follows the messages to their receivers, over joins, subscriptions and links.
    #[serde(default)]
    trace: bool,
    /// Explains only one leg of a trace: the JSON text of a receiver's `onward.leg`.
    leg: Option<String>,
}

const fn put() -> Intent {
    Intent::Put
}

/// How an address is resolved; `text` is the same for people. With `trace`, `next` has the further stations of its messages.
pub(super) async fn explain(
    app: App,
    Params(ExplainParams { address, intent, verbose, trace, leg }): Params<ExplainParams>,
) -> ApiResult<Json<Value>> {
    if (trace || leg.is_some()) && intent != Intent::Put {
        let text = "only sending can be traced: omit 'intent'";
        return Err(ApiError::bad_value("query", "trace", text));
    }
    if let Some(leg) = leg {
        let leg =
            serde_json::from_str(&leg).map_err(|e| ApiError::bad_value("query", "leg", e.to_string()))?;
        return Ok(Json(nested(explain_leg(&app, address, leg, verbose).await?)));
    }
    let meaning = postroad_adapter_openwire::other_meaning(&address);
    if trace {
        let mut stations = explain_leg(&app, address, Leg::default(), verbose).await?;
        stations.first_mut().into_iter().zip(meaning).for_each(|(first, note)| add_note(first, &note));
        return Ok(Json(Trace::follow(&app, stations, verbose).await));
    }
    let mut explanation = app.admin.ask(ask::explain(address, intent)).await?;
    explanation.notes.extend(meaning);
    if let (Intent::Put, Ok(Place::Topic(topic) | Place::Channel(topic))) = (intent, &explanation.result) {
        let (receivers, note) = receivers_of(&app, topic.clone(), Leg::default()).await?;
        explanation.notes.extend(receivers.iter().map(told).chain(note));
    }
    Ok(Json(explanation.json(verbose)))
}

/// This broker's station, and for an address of another broker those on the route to it.
async fn explain_leg(app: &App, address: String, leg: Leg, verbose: bool) -> ApiResult<Vec<Value>> {
    let (mut own, route) = app.admin.ask(ask::trace(address, verbose, leg.clone())).await?;
    if let Some(topic) = own["topic"].as_str().map(str::to_owned) {
        let (receivers, note) = receivers_of(app, topic, leg).await?;
        own["receivers"] = json!(receivers);
        note.iter().for_each(|note| add_note(&mut own, note));
    }
    Ok(std::iter::once(own).chain(route).collect())
}

/// The subscriptions, joins and brokers of a topic that the caller may see, and a note if there are more.
async fn receivers_of(app: &App, topic: String, leg: Leg) -> ApiResult<(Vec<Receiver>, Option<String>)> {
    let (found, total) = match app.admin.ask(ask::match_topic(topic, RECEIVERS, leg)).await {
        Err(AdminError::Refused(refusal)) if refusal.code == Code::NotAuthorized => {
            let note = "listing receivers requires the permission 'view' for the topic";
            return Ok((Vec::new(), Some(note.to_owned())));
        }
        result => result?,
    };
    let receiver = |MatchView { subscription, filter, to, gets, why, onward }| {
        let through = to.map(|to| format!("{to}, through ")).unwrap_or_default();
        Receiver { name: format!("{through}{subscription} ({filter})"), gets, why, onward }
    };
    let more = (total > RECEIVERS).then(|| format!("only the first {RECEIVERS} receivers are listed"));
    Ok((found.into_iter().map(receiver).collect(), more))
}

fn told(Receiver { name, gets, why, .. }: &Receiver) -> String {
    format!("{} {name}: {why}", if *gets { "goes to" } else { "does not go to" })
}

fn add_line(station: &mut Value, line: &str) {
    station["text"] = format!("{}  {line}\n", word(station, "/text")).into();
}

fn add_note(station: &mut Value, note: &str) {
    add_line(station, note);
    if let Some(notes) = station["notes"].as_array_mut() {
        notes.push(note.into());
    }
}

fn word<'a>(station: &'a Value, pointer: &str) -> &'a str {
    station.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// The first station, with the others in its member `next`.
fn nested(stations: Vec<Value>) -> Value {
    let mut stations = stations.into_iter();
    let mut first = stations.next().unwrap_or_else(|| json!({}));
    first["next"] = stations.collect();
    first
}

/// A leg that is yet to be explained.
struct Pending {
    onward: Onward,
    /// The brokers that the message has crossed before it.
    way: Vec<String>,
    /// The station of an addressed message's last broker. It lacks only its receivers.
    resolved: Option<Value>,
}

/// The stations of an address's messages, in the order of their distance.
#[derive(Default)]
struct Trace {
    stations: Vec<Value>,
    destinations: Vec<Destination>,
    /// The most hops with which each channel or topic was reached. A circle of joins ends where it gains none.
    reached: BTreeMap<(String, String, String), u16>,
    followed: BTreeSet<Onward>,
    pending: Vec<Pending>,
    /// The brokers beyond which the route is unknown.
    unknown: BTreeSet<String>,
}

impl Trace {
    async fn follow(app: &App, first: Vec<Value>, verbose: bool) -> Value {
        let (mut trace, until) = (Self::default(), Instant::now() + WITHIN);
        trace.add_leg(first, &Leg::default(), Vec::new());
        while !trace.pending.is_empty() {
            let pending = std::mem::take(&mut trace.pending);
            let may_ask = Instant::now() < until;
            let asked = trace.followed.len().saturating_sub(pending.len());
            let answers = pending.iter().zip(asked..).map(|(it, number)| async move {
                match may_ask && number < LEGS {
                    true => ask_for(app, &it.onward, verbose).await,
                    false => Err(ApiError::unavailable("the trace has reached its limit of size or time")),
                }
            });
            let answers = join_all(answers).await;
            pending.into_iter().zip(answers).for_each(|(it, answer)| trace.take(it, answer));
        }
        let summary = trace.summary();
        let mut answer = nested(trace.stations);
        (answer["summary"], answer["destinations"]) = (summary.into(), json!(trace.destinations));
        answer["complete"] = trace.unknown.is_empty().into();
        answer
    }

    fn take(&mut self, Pending { onward, way, resolved }: Pending, answer: ApiResult<Vec<Value>>) {
        let Onward { broker, address, leg } = onward;
        let stations = match (answer, resolved) {
            (Ok(stations), None) => stations,
            (Ok(stations), Some(mut resolved)) => {
                let Some(own) = stations.first() else { return };
                resolved["receivers"] = own["receivers"].clone();
                let notes = own["notes"].as_array().into_iter().flatten().filter_map(Value::as_str);
                notes.for_each(|note| add_note(&mut resolved, note));
                vec![resolved]
            }
            (Err(error), resolved) => {
                let text = format!("{address} at {broker}\n");
                let bare = || json!({ "at": broker, "address": address, "text": text, "notes": [] });
                let mut station = resolved.unwrap_or_else(bare);
                add_note(&mut station, &format!("the receivers there are unknown: {}", error.message()));
                self.unknown.insert(broker);
                vec![station]
            }
        };
        self.add_leg(stations, &leg, way);
    }

    /// Adds the stations of one leg. All but the first are on the route of an addressed message.
    fn add_leg(&mut self, stations: Vec<Value>, leg: &Leg, mut way: Vec<String>) {
        let last = stations.len().saturating_sub(1);
        for (number, mut station) in stations.into_iter().enumerate().filter(|(_, it)| it.is_object()) {
            let at = word(&station, "/at").to_owned();
            if way.last() != Some(&at) {
                way.push(at.clone());
            }
            station["way"] = json!(way);
            let kind = match word(&station, "/result/place") {
                "queue" => Some(Kind::Queue),
                "channel" | "topic" => Some(Kind::Channel),
                "remote" if number == last && station.get("error").is_none() => {
                    self.unknown.insert(at.clone());
                    None
                }
                _ => None,
            };
            if number == 0 || kind.is_none() {
                self.add_station(station, leg, &way);
                continue;
            }
            let name = word(&station, "/result/name").to_owned();
            let address = Address { name, kind, ..Address::default() }.to_string();
            let leg = Leg { arrival: Arrival::Addressed, ..leg.copy() };
            self.add_pending(Onward { broker: at, address, leg }, &way, Some(station));
        }
    }

    fn add_pending(&mut self, onward: Onward, way: &[String], resolved: Option<Value>) {
        let mut key = onward.clone();
        if key.leg.arrival == Arrival::Published {
            // A broker takes a publication once, over whichever route it comes first.
            key.leg.passed.clear();
        }
        if self.followed.insert(key) {
            self.pending.push(Pending { onward, way: way.to_vec(), resolved });
        }
    }

    fn add_station(&mut self, mut station: Value, leg: &Leg, way: &[String]) {
        let (broker, name) = (word(&station, "/at").to_owned(), word(&station, "/result/name").to_owned());
        let place = match word(&station, "/result/place") {
            "created-by-use" if station.get("topic").is_some() => "channel",
            "created-by-use" | "dynamic" => "queue",
            place @ ("queue" | "channel" | "topic") => place,
            _ => return self.stations.push(station),
        }
        .to_owned();
        if place != "queue" {
            let hops = leg.hops_left.map_or(u16::MAX, u16::from);
            let key = (broker.clone(), place.clone(), name.clone());
            if self.reached.get(&key).is_some_and(|before| *before >= hops) {
                return;
            }
            self.reached.insert(key, hops);
        }
        let all = Vec::<Receiver>::deserialize(&station["receivers"]).unwrap_or_default();
        all.iter().for_each(|receiver| add_line(&mut station, &told(receiver)));
        let receivers = all.iter().any(|it| it.gets && it.onward.is_none());
        let onward: Vec<Onward> = all.into_iter().filter_map(|it| it.onward).collect();
        let is_left = match &*place {
            "queue" => onward.iter().any(|it| it.leg.arrival == Arrival::Forwarded),
            "channel" => !onward.is_empty(),
            _ => true,
        };
        let end = Destination { broker, place, name, way: way.to_vec(), receivers };
        let is_same =
            |it: &Destination| (&it.broker, &it.place, &it.name) == (&end.broker, &end.place, &end.name);
        if (receivers || !is_left) && !self.destinations.iter().any(is_same) {
            self.destinations.push(end);
        }
        onward.into_iter().for_each(|onward| self.add_pending(onward, way, None));
        self.stations.push(station);
    }

    /// The result in one or two sentences.
    fn summary(&self) -> String {
        let named = |end: &Destination| {
            let between = end.way.get(1..end.way.len().saturating_sub(1)).unwrap_or_default();
            let via =
                if between.is_empty() { String::new() } else { format!(", via {}", between.join(", ")) };
            format!("{} {} at {}{via}", end.place, end.name, end.broker)
        };
        let error = self.stations.iter().map(|it| word(it, "/error/message")).find(|it| !it.is_empty());
        let known = match (self.destinations.as_slice(), error) {
            ([], Some(error)) => format!("Messages can't be delivered: {error}."),
            ([], None) if self.unknown.is_empty() => "Nobody receives the messages.".to_owned(),
            ([], None) => String::new(),
            ([end], _) if !end.receivers && self.unknown.is_empty() => {
                format!("Messages go to {}, and wait there.", named(end))
            }
            (all @ [first, ..], _) => {
                let is_one_queue = self.reached.is_empty() && all.iter().all(|it| it.name == first.name);
                let mut ends: Vec<String> = all.iter().take(SUMMARISED).map(named).collect();
                ends.extend((all.len() > SUMMARISED).then(|| format!("{} more", all.len() - SUMMARISED)));
                format!("Messages go to {}.", ends.join(if is_one_queue { "; or to " } else { "; and to " }))
            }
        };
        if self.unknown.is_empty() {
            return known;
        }
        let brokers = Vec::from_iter(self.unknown.iter().map(String::as_str)).join(", ");
        format!("{known} The route is unknown from {brokers} on.").trim_start().to_owned()
    }
}

/// The stations of a leg, from the broker at which it begins.
async fn ask_for(app: &App, onward: &Onward, verbose: bool) -> ApiResult<Vec<Value>> {
    let Onward { broker, address, leg } = onward.clone();
    if broker == app.info.name {
        return explain_leg(app, address, leg, verbose).await;
    }
    let (address, leg) = (percent_encoded(&address), percent_encoded(&json!(leg).to_string()));
    let path = format!("/explain?address={address}&verbose={verbose}&leg={leg}");
    let mut first = remote::look(&app.admin, &app.info.name, broker, &path).await?;
    let Some(Value::Array(route)) = first.as_object_mut().and_then(|it| it.remove("next")) else {
        return Err(ApiError::internal());
    };
    Ok(std::iter::once(first).chain(route).collect())
}
