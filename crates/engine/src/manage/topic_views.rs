//! Operators' views of topics: their settings and subscribers, and the deletion of retained publications.

use crate::admin::{
    Arrival, Inherited, Leg, MatchView, Onward, Page, Response, Selection, TopicRequest, TopicView,
};
use crate::broker::Broker;
use crate::channel::reader::{ReaderKey, Who};
use crate::federation;
use crate::join::{Join, Stop};
use crate::manage::browse::browse_events;
use crate::state::State;
use crate::state::runtime::Runtime;
use crate::topic::{figures, retained, settings};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{Reach, Switch, TopicSettings};
use postroad_model::id::ObjectKey;
use postroad_model::login::user_name;
use postroad_model::mention::Mention;
use postroad_model::name::{check_topic, check_topic_filter};
use postroad_model::refusal::Refusal;
use postroad_topics::{has_wildcards, matches};
use std::collections::BTreeSet;
use std::ops::Bound;

/// Names of one kind that one request looks at, at most.
const LOOKS: usize = 5_000;

pub(crate) fn answer_about_topics(
    broker: &mut Broker,
    request: TopicRequest,
    by: Option<&str>,
) -> Result<Response, Refusal> {
    let (most, levels) =
        (broker.storage.state.settings.max_topic_bytes, broker.storage.state.settings.max_levels);
    match request {
        TopicRequest::Status { topic, after, limit } => {
            check_topic_filter(&topic, most, levels)?;
            Ok(show_topics(&broker.storage.state, &topic, after.as_deref(), limit))
        }
        TopicRequest::Match { topic, limit, leg } => {
            check_topic(&topic, most, levels)?;
            Ok(show_matches(&broker.storage.state, &topic, limit, &leg))
        }
        TopicRequest::Retained { topic } => {
            check_topic(&topic, most, levels)?;
            let id = retained::kept_event(&broker.storage.state, &topic).map(|event| event.id);
            let (Some(_), Some(store)) = (id, broker.storage.state.fanout.retained) else {
                return Ok(Response::Events { items: Vec::new(), next: None });
            };
            let selection = Selection { from: id, to: id, filter: None };
            browse_events(broker, store, &topic, &selection, None, &Page { after: None, limit: 1 }, None)
        }
        TopicRequest::Tail { topic, after } => {
            check_topic_filter(&topic, most, levels)?;
            settings::check_filter_cost(&broker.storage.state, &topic)?;
            let State { runtime: Runtime { traffic, .. }, now, .. } = &mut broker.storage.state;
            Ok(Response::Publications { items: traffic.tails.read(topic, after, by, *now)?, next: None })
        }
        TopicRequest::Clear { topic } => {
            check_topic_filter(&topic, most, levels)?;
            Ok(Response::Purged { purged: retained::forget_retained(broker, &topic) as u64 })
        }
        TopicRequest::Figures(measured) => {
            figures::publish(broker, measured);
            Ok(Response::Done)
        }
    }
}

/// A topic; of a filter all those that something here has as its name.
fn show_topics(state: &State, filter: &str, after: Option<&str>, limit: usize) -> Response {
    if !has_wildcards(filter) {
        return Response::Topics { items: vec![topic_view(state, filter)], next: None };
    }
    let (names, horizon) = names_behind(state, after);
    let mut found = names.into_iter().filter(|name| !has_wildcards(name) && matches(filter, name));
    let items: Vec<TopicView> = found.by_ref().take(limit).map(|name| topic_view(state, name)).collect();
    let last = items.last().map(|item| item.topic.clone()).filter(|_| found.next().is_some());
    Response::Topics { items, next: last.or_else(|| horizon.map(str::to_owned)) }
}

/// The names of channels, topic objects, retained or recent publications and subscriptions behind a name, as far as all of them were
/// looked at; that is where, if there are more.
fn names_behind<'a>(state: &'a State, after: Option<&str>) -> (BTreeSet<&'a str>, Option<&'a str>) {
    let behind = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
    let kinds: [Vec<&str>; 4] = [
        state.channels.range::<str, _>(behind).map(|(name, _)| &**name).take(LOOKS).collect(),
        state.topics.objects.range::<str, _>(behind).map(|(name, _)| name.as_str()).take(LOOKS).collect(),
        state.topics.kept.range::<str, _>(behind).map(|(name, _)| &**name).take(LOOKS).collect(),
        state.federation.local_filters_behind(behind, LOOKS),
    ];
    let cut = kinds.iter().filter(|names| names.len() == LOOKS);
    let horizon = cut.filter_map(|names| names.last().copied()).min();
    let recent =
        state.runtime.traffic.topics.all().map(|(name, _)| &**name).filter(|name| after < Some(*name));
    let names = kinds.iter().flatten().copied().chain(recent);
    (names.filter(|name| horizon.is_none_or(|horizon| *name <= horizon)).collect(), horizon)
}

fn topic_view(state: &State, topic: &str) -> TopicView {
    let channel = state.channels.get(topic).and_then(|key| state.store(*key));
    let newest = channel.and_then(|store| store.channel()).map(|channel| channel.last_offer);
    let retained_time = retained::kept_event(state, topic).map(|event| event.arrived);
    let counter = state.runtime.traffic.topics.get(topic);
    let newest = newest.max(Some(counter.last)).filter(|time| *time != 0).max(retained_time);
    TopicView {
        topic: topic.to_owned(),
        object: state.topics.objects.get(topic).cloned(),
        channel: channel.is_some(),
        publish: inherited(state, topic, |settings| settings.publish, Switch::Enabled),
        subscribe: inherited(state, topic, |settings| settings.subscribe, Switch::Enabled),
        scope: inherited(state, topic, |settings| settings.scope, Reach::All),
        max_expiry_ms: inherited(state, topic, |settings| settings.max_expiry, 0),
        subscribers: readers_of(state, topic).len(),
        retained_time,
        last_publication_time: newest,
        published_total: counter.published,
        rate: 0.0,
    }
}

fn inherited<T>(
    state: &State,
    topic: &str,
    get: impl Fn(&TopicSettings) -> Option<T>,
    default: T,
) -> Inherited<T> {
    match settings::topic_setting(state, topic, get) {
        Some((value, from)) => Inherited { value, from: Some(from.to_owned()) },
        None => Inherited { value: default, from: None },
    }
}

/// Who reads the publications of a topic: those with a filter, and those of its channel.
fn readers_of(state: &State, topic: &str) -> Vec<ReaderKey> {
    let mut readers = Vec::new();
    state.fanout.filters.matches(topic, &mut readers);
    state.add_group_members(&mut readers);
    let channel = state.channels.get(topic).and_then(|key| state.store(*key)?.channel());
    readers.extend(channel.into_iter().flat_map(|channel| &channel.readers.all));
    readers
}

fn show_matches(state: &State, topic: &str, limit: usize, leg: &Leg) -> Response {
    let mut readers = readers_of(state, topic);
    let archives = state.channels.get(topic).into_iter().flat_map(|key| &state.stores[*key].archives_out);
    readers.extend(archives.filter_map(|join| Some(state.joins.get(join)?.reader)));
    if leg.arrival == Arrival::Published && !federation::enters_channel(state, topic) {
        readers.clear();
        state.fanout.filters.matches(topic, &mut readers);
        state.add_group_members(&mut readers);
    }
    // The neighbour on the way stands for the brokers behind it.
    readers.retain(
        |key| !matches!(state.readers[*key].who, Who::Join(join) if state.joins[&join].keeps_for.is_some()),
    );
    // Joins come first, so that a truncated list still has the whole route.
    readers.sort_by_key(|key| !matches!(state.readers[*key].who, Who::Join(_)));
    let total = readers.len();
    let items = readers.into_iter().take(limit).filter_map(|reader| match_view(state, topic, reader, leg));
    Response::Matches { items: items.collect(), total }
}

fn match_view(state: &State, topic: &str, key: ReaderKey, leg: &Leg) -> Option<MatchView> {
    let join = match state.readers.get(key)?.who {
        Who::Object(object) => return match_of_object(state, topic, object, leg),
        Who::Join(join) => state.joins.get(&join)?,
        Who::Volatile => {
            let (subscription, filter) = ("an unnamed subscription".to_owned(), topic.to_owned());
            return Some(MatchView {
                subscription,
                why: why(topic, topic),
                filter,
                gets: true,
                ..MatchView::default()
            });
        }
    };
    let filter = state.federation.remote_filter(join, topic).unwrap_or(topic).to_owned();
    let (subscription, to, onward, reason) = match &join.interested {
        Some(neighbour) => {
            let onward = federation::to_subscribers(state, join, (neighbour, topic), leg);
            (format!("broker {neighbour}"), None, onward, "it has subscribers, or leads to some".to_owned())
        }
        None => {
            let reason = join.settings.filter.as_ref().map_or_else(
                || "the join has no filter".to_owned(),
                |filter| format!("for events that match the filter \"{filter}\""),
            );
            (
                format!("join {}", join.name),
                Some(join.settings.destination.clone()),
                over_join(state, join, leg),
                reason,
            )
        }
    };
    let why = onward.as_ref().map_or_else(|no| (*no).to_owned(), |_| reason);
    Some(MatchView { subscription, filter, to, gets: onward.is_ok(), why, onward: onward.ok() })
}

/// The next leg of an event that a join forwards, or the reason why it does not.
fn over_join(state: &State, join: &Join, leg: &Leg) -> Result<Onward, &'static str> {
    let settings = &join.settings;
    let hops_left = match leg.hops_left {
        Some(0) => return Err("the event has reached its hop limit"),
        left => left.map_or(settings.max_hops, |left| (left - 1).min(settings.max_hops)),
    };
    if !settings.enabled {
        return Err("the join is paused, and its events wait");
    }
    if join.stop == Some(Stop::Standby) {
        return Err("the join is a standby");
    }
    let address = match state.find_destination(settings).and_then(|key| state.store(key)) {
        Some(store) => {
            let kind = Some(if store.is_queue() { Kind::Queue } else { Kind::Channel });
            Address { name: store.name.to_string(), kind, ..Address::default() }.to_string()
        }
        None if state.destination_away(settings).is_some() => settings.destination.clone(),
        None => return Err("its destination does not exist, and its events wait"),
    };
    Ok(Onward {
        broker: state.settings.name.clone(),
        address,
        leg: Leg { hops_left: Some(hops_left), ..leg.copy() },
    })
}

fn match_of_object(state: &State, topic: &str, key: ObjectKey, leg: &Leg) -> Option<MatchView> {
    let object = state.objects.get(&key)?;
    let topics = object.settings.topics.as_deref();
    let filter = match topics.map(|topics| topics.filter.as_str()) {
        Some("") => crate::hooks::session_filters(state, &object.owner)
            .and_then(|filters| filters.keys().find(|it| matches(it, topic)).map(|it| it.to_string())),
        filter => filter.map(str::to_owned),
    };
    let filter = filter.unwrap_or_else(|| topic.to_owned());
    let is_withheld = topics.is_some_and(|topics| state.withholds(&topics.user, topic));
    let mut why = why(&filter, topic);
    if let Some(topics) = topics.filter(|_| is_withheld) {
        why = format!(
            "the filter matches, but the {} may not receive this topic",
            Mention::User(user_name(&topics.user))
        );
    } else if let Some(selector) = object.settings.selector.as_ref().or(object.bound.as_ref()) {
        why.push_str(&format!(", for publications that match the selector \"{selector}\""));
    }
    let to = topics.map(|topics| topics.to.clone()).filter(|to| !to.is_empty());
    let broker = state.settings.name.clone();
    let onward =
        to.clone().filter(|_| !is_withheld).map(|address| Onward { broker, address, leg: leg.copy() });
    Some(MatchView { subscription: object.id(), filter, to, gets: !is_withheld, why, onward })
}

/// Why a filter matches a topic.
fn why(filter: &str, topic: &str) -> String {
    let text = if filter == topic {
        "the subscription names this exact topic"
    } else {
        "the subscription's filter matches"
    };
    text.to_owned()
}
