//! `/api/v1/overview`, `/api/v1/network` and `/api/v1/activity`: one look at this broker, at all of them, and at what happened.
//!
//! No broker collects figures for the others. The one that is asked for the network asks all others, once for everybody who
//! looks, and not at all when nobody does.

use super::body::{NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::remote;
use super::{App, ServerInfo};
use super::{limited_overview, paging};
use crate::stats::{AlarmCode, Backlog, Condition, PERIOD, Situation, headline};
use axum::Json;
use postroad_api::{
    Alarm, BrokerOverview, LinkOverview, NetworkLink, NetworkOverview, Notice, Overview, Topology, ask,
};
use postroad_api::{NetworkBrokerView, NetworkLinkView};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// How long another broker may take for its overview.
const WITHIN: Duration = Duration::from_secs(2);
/// Alarms of one broker that others are told.
pub(super) const MAX_ALARMS: usize = 50;
/// Notices of one broker that others are told.
const MAX_CHANGES: usize = 8;
/// The state of a link of which neither end responds.
const UNKNOWN: &str = "unknown";

/// An overview of this broker, from the table of statistics.
fn own(info: &ServerInfo) -> Overview {
    let table = info.statistics.table();
    let mut overview = Overview {
        name: info.name.clone(),
        version: info.version.clone(),
        uptime_seconds: info.started.elapsed().as_secs(),
        ..Overview::default()
    };
    let Some(status) = table.status() else { return overview };
    let well = format!("{} is running.", info.name);
    let alarms = table.alarms().map(|alarm| &alarm.view);
    let with_name = |alarm: &Alarm| Alarm { broker: info.name.clone(), ..alarm.clone() };
    let Backlog { messages: waits, oldest_ms } = table.backlog(&crate::handoff::visible::Visible::default());
    let dead = table.stores().filter(|store| store.count.dead_letters);
    let links = table.links().map(|link| LinkOverview {
        name: link.name.clone(),
        to: link.to().to_owned(),
        state: if link.enabled { link.view.state.as_str().into() } else { "stopped".into() },
        since: link.since,
        activemq: !link.view.delivery.is_empty(),
        reason: link.reason.clone(),
        rate: link.forwarded.rate(),
        waits: link.view.waiting + link.view.given,
        oldest_ms: link.view.oldest_ms.unwrap_or_default(),
        next_call_in_ms: link.view.next_call_in_ms,
        round_trip_ms: link.view.transport.as_ref().and_then(|line| line.round_trip_ms),
        cost: link.cost,
        samples: link.forwarded.samples(),
    });
    overview = Overview {
        headline: headline(alarms.clone(), Situation { well: &well, other_way: false }),
        state: table.worst().unwrap_or_default(),
        in_rate: table.stored.rate(),
        out_rate: table.delivered.rate(),
        waits,
        oldest_ms,
        dead_letters: dead.map(|store| store.count.depth).sum(),
        messages: status.messages as u64,
        message_bytes: status.message_bytes,
        clients: table.clients().count(),
        // Transmission queues belong to their links.
        queues: status.queues.saturating_sub(table.stores().filter(|store| store.count.transmission).count()),
        channels: status.channels,
        joins: status.joins,
        machine: table.machine,
        message_memory: status.message_memory,
        message_memory_limit: status.message_memory_limit,
        stored: table.stored.samples(),
        delivered: table.delivered.samples(),
        waiting: table.waiting.samples(),
        links: links.collect(),
        alarms_omitted: table.alarms().count().saturating_sub(MAX_ALARMS),
        alarms: alarms.take(MAX_ALARMS).map(with_name).collect(),
        changes: table.notices().take(MAX_CHANGES).map(|notice| at(notice, &info.name)).collect(),
        ..overview
    };
    overview
}

fn at(notice: &Notice, broker: &str) -> Notice {
    Notice { broker: broker.to_owned(), ..notice.clone() }
}

pub(super) async fn overview(app: App, _: NoParams) -> ApiResult<Json<Overview>> {
    Ok(Json(limited_overview::limit(&app, own(&app.info))))
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ActivityParams {
    limit: Option<usize>,
}

/// Shows the latest notices, the newest first.
pub(super) async fn activity(
    app: App,
    Params(ActivityParams { limit }): Params<ActivityParams>,
) -> ApiResult<Json<Value>> {
    let limit = paging::limit(limit, 100)?;
    let table = app.info.statistics.table();
    let items: Vec<Notice> = table
        .notices()
        .filter(|it| app.admin.visible.notice_by(&it.by))
        .take(limit)
        .map(|notice| at(notice, &app.info.name))
        .collect();
    Ok(Json(json!({ "items": items })))
}

/// The time after which the facts that were fetched for one user are dropped.
const KEPT_FOR_USER: Duration = Duration::from_secs(600);

/// The facts about the network by user, with the time of their last use. `None` stands for all administrators.
pub(crate) type Networks = BTreeMap<Option<String>, (Arc<tokio::sync::Mutex<Network>>, Instant)>;

/// Facts about the network, and when they were asked for last.
#[derive(Debug, Default)]
pub(crate) struct Network {
    asked: Option<Instant>,
    brokers: BTreeMap<String, BrokerOverview>,
    latest: NetworkOverview,
}

/// The whole network. Administrators share one round of questions, and each other user has its own.
pub(super) async fn network(app: App, _: NoParams) -> ApiResult<Json<NetworkOverview>> {
    if !app.admin.visible.is_all() {
        // Other brokers do not know the caller's permissions.
        let overview = limited_overview::limit(&app, own(&app.info));
        let now = app.info.statistics.now();
        let own = BrokerOverview {
            answers: true,
            answered: now,
            hops: Some(0),
            overview: Overview { links: Vec::new(), ..overview },
            ..BrokerOverview::default()
        };
        return Ok(Json(merged(&app.info.name, &BTreeMap::from([(app.info.name.clone(), own)]), &[], now)));
    }
    // Another broker may deny names to a user who views everything here.
    let mut limited = app.admin.principal().map(str::to_owned);
    if let Some(principal) = &limited
        && app.admin.ask(ask::grants(principal.clone())).await?.is_none()
    {
        limited = None;
    }
    let asking = if limited.is_some() { app.clone() } else { app.unrestricted() };
    let network = {
        let mut all = app.info.network.lock().await;
        all.retain(|user, (_, used)| user.is_none() || used.elapsed() < KEPT_FOR_USER);
        let (network, used) = all.entry(limited).or_insert_with(|| (Arc::default(), Instant::now()));
        *used = Instant::now();
        Arc::clone(network)
    };
    let mut network = network.lock().await;
    if network.asked.is_none_or(|asked| asked.elapsed() >= PERIOD / 2) {
        network.refresh(&asking).await?;
    }
    Ok(Json(network.latest.clone()))
}

impl Network {
    async fn refresh(&mut self, app: &App) -> ApiResult<()> {
        let Topology { brokers, links, .. } = app.admin.ask(ask::topology()).await?;
        let own = own(&app.info);
        let now = app.info.statistics.now();
        self.ask_all(app, &own.name, &brokers, now).await;
        let answered = BrokerOverview {
            answers: true,
            answered: now,
            hops: Some(0),
            overview: own,
            ..BrokerOverview::default()
        };
        self.brokers.insert(app.info.name.clone(), answered);
        self.latest = merged(&app.info.name, &self.brokers, &links, now);
        self.asked = Some(Instant::now());
        Ok(())
    }

    /// Asks every other broker for its overview, all at once.
    async fn ask_all(&mut self, app: &App, own: &str, brokers: &[NetworkBrokerView], now: u64) {
        let mut asked = JoinSet::new();
        for broker in brokers.iter().filter(|broker| broker.via.is_some() && !broker.activemq) {
            let (admin, own, name) = (app.admin.clone(), own.to_owned(), broker.name.clone());
            asked.spawn(async move {
                let looked = timeout(WITHIN, remote::look(&admin, &own, name.clone(), "/overview")).await;
                let late = || Err(ApiError::unavailable(format!("broker {name} does not respond")));
                let overview = looked.unwrap_or_else(|_| late());
                (name, overview.map_err(|error| error.message().to_owned()))
            });
        }
        for known in self.brokers.values_mut() {
            (known.answers, known.hops) = (false, None);
            known.reason = "there is currently no route to that broker".to_owned();
        }
        for broker in brokers {
            let known = self.brokers.entry(broker.name.clone()).or_default();
            known.overview.name.clone_from(&broker.name);
            (known.hops, known.activemq) = (broker.hops, broker.activemq);
            known.reason = if broker.activemq {
                "it is an ActiveMQ broker"
            } else {
                "there is currently no route to that broker"
            }
            .to_owned();
        }
        // A broker that is gone for good is not mentioned by any other.
        let linked =
            self.brokers.values().filter(|known| known.answered > 0).flat_map(|known| &known.overview.links);
        let named: BTreeSet<String> = linked
            .map(|link| link.to.clone())
            .chain(brokers.iter().map(|broker| broker.name.clone()))
            .collect();
        self.brokers.retain(|name, _| named.contains(name) || name == own);
        while let Some(Ok((name, answer))) = asked.join_next().await {
            let Some(known) = self.brokers.get_mut(&name) else { continue };
            match answer.and_then(|answer| serde_json::from_value(answer).map_err(|error| error.to_string()))
            {
                Ok(overview) => {
                    (known.answers, known.answered, known.overview) = (true, now, overview);
                    known.reason.clear();
                }
                Err(reason) => known.reason = reason,
            }
        }
    }
}

/// The ends of a link, the first by name in front.
type Ends = (String, String);

fn ends(a: &str, b: &str) -> Ends {
    let (a, b) = if a <= b { (a, b) } else { (b, a) };
    (a.to_owned(), b.to_owned())
}

/// One picture of what the brokers say, each link and each alarm once.
fn merged(
    own: &str,
    brokers: &BTreeMap<String, BrokerOverview>,
    known: &[NetworkLinkView],
    now: u64,
) -> NetworkOverview {
    let mut links = merged_links(brokers, known);
    let other_way = mark_detours(&mut links);
    let joined = joined(brokers, &links);
    links.retain(|(a, _), _| joined.contains(a));
    let shown: Vec<&BrokerOverview> = joined.iter().filter_map(|name| brokers.get(name)).collect();
    let mut alarms: Vec<Alarm> = Vec::new();
    let mut cut: BTreeMap<Ends, Alarm> = BTreeMap::new();
    for broker in brokers.values().filter(|broker| broker.answers) {
        for alarm in &broker.overview.alarms {
            let to = broker
                .overview
                .links
                .iter()
                .find(|link| alarm.code == AlarmCode::LinkCut.as_str() && link.name == alarm.object);
            let Some(to) = to else {
                alarms.push(alarm.clone());
                continue;
            };
            let (a, b) = ends(&alarm.broker, &to.to);
            let what = format!("Link {a} – {b} is down");
            let other = cut.remove(&(a.clone(), b.clone()));
            let count = other.as_ref().map_or(0, |other| other.count) + alarm.count;
            // The end with the larger backlog names its queues.
            let told = other.filter(|other| other.count > alarm.count).unwrap_or_else(|| alarm.clone());
            cut.insert((a, b), Alarm { what, count, ..told });
        }
    }
    alarms.extend(cut.into_values());
    let behind = behind(brokers, &links);
    let is_silent =
        |it: &&&BrokerOverview| !it.answers && !it.activemq && !behind.contains_key(&it.overview.name);
    alarms.extend(shown.iter().filter(is_silent).map(|broker| silent(broker, &behind, now)));
    alarms.sort_by(|a, b| b.severity.cmp(&a.severity).then(a.since.cmp(&b.since)));
    let answering = brokers.values().filter(|broker| broker.answers);
    let mut changes: Vec<Notice> = answering.flat_map(|broker| broker.overview.changes.clone()).collect();
    changes.sort_by_key(|change| std::cmp::Reverse(change.time));
    changes.truncate(MAX_CHANGES);
    let bare = |broker: &BrokerOverview| {
        let overview = Overview {
            links: Vec::new(),
            alarms: Vec::new(),
            changes: Vec::new(),
            ..broker.overview.clone()
        };
        BrokerOverview { behind: behind.get(&overview.name).cloned(), overview, ..broker.clone() }
    };
    NetworkOverview {
        name: own.to_owned(),
        headline: headline(&alarms, Situation { well: "No problems found.", other_way }),
        brokers: shown.into_iter().map(bare).collect(),
        links: links.into_values().collect(),
        alarms,
        changes,
    }
}

/// Each link once, with the figures of both ends.
fn merged_links(
    brokers: &BTreeMap<String, BrokerOverview>,
    known: &[NetworkLinkView],
) -> BTreeMap<Ends, NetworkLink> {
    let mut links: BTreeMap<Ends, NetworkLink> = BTreeMap::new();
    // A broker that answers names its links itself. The last word of its neighbour may name one that is deleted.
    let answers = |name: &str| brokers.get(name).is_some_and(|broker| broker.answers);
    let last_words =
        brokers.values().flat_map(|it| it.overview.links.iter().map(|link| (&it.overview.name, &link.to)));
    let all = known.iter().map(|link| (&link.broker, &link.to)).chain(last_words);
    for (from, to) in all.filter(|(from, to)| !answers(from) && !answers(to)) {
        let (a, b) = ends(from, to);
        let link =
            NetworkLink { a: a.clone(), b: b.clone(), state: UNKNOWN.into(), ..NetworkLink::default() };
        links.insert((a, b), link);
    }
    for broker in brokers.values().filter(|broker| broker.answers) {
        for link in &broker.overview.links {
            let (a, b) = ends(&broker.overview.name, &link.to);
            let entry = links.entry((a.clone(), b.clone())).or_insert_with(|| NetworkLink {
                a,
                b,
                ..NetworkLink::default()
            });
            tell(entry, &broker.overview.name, link);
        }
    }
    links
}

/// The brokers that answer, and those to which links lead from them.
fn joined(
    brokers: &BTreeMap<String, BrokerOverview>,
    links: &BTreeMap<Ends, NetworkLink>,
) -> BTreeSet<String> {
    let mut waiting: Vec<&String> =
        brokers.iter().filter(|(_, broker)| broker.answers).map(|(name, _)| name).collect();
    let mut joined = BTreeSet::new();
    while let Some(name) = waiting.pop() {
        if joined.insert(name.clone()) {
            waiting.extend(links.keys().filter(|(a, b)| a == name || b == name).flat_map(|(a, b)| [a, b]));
        }
    }
    joined
}

/// The brokers that only unknown links lead to, each with the nearest silent broker that is a peer of a responding one.
fn behind(
    brokers: &BTreeMap<String, BrokerOverview>,
    links: &BTreeMap<Ends, NetworkLink>,
) -> BTreeMap<String, String> {
    let (mut seen, mut beyond) = (BTreeSet::<&String>::new(), BTreeMap::<&String, Vec<&String>>::new());
    for ((a, b), link) in links {
        if link.state == UNKNOWN {
            beyond.entry(a).or_default().push(b);
            beyond.entry(b).or_default().push(a);
        } else {
            seen.extend([a, b]);
        }
    }
    let is_postroad = |name: &&&String| brokers.get(**name).is_some_and(|broker| !broker.activemq);
    let mut waiting: VecDeque<_> = seen.iter().filter(is_postroad).map(|name| (*name, *name)).collect();
    let mut behind = BTreeMap::new();
    while let Some((name, first)) = waiting.pop_front() {
        for next in beyond.get(name).into_iter().flatten().filter(|next| seen.insert(**next)) {
            behind.insert((*next).clone(), first.clone());
            waiting.push_back((*next, first));
        }
    }
    behind
}

/// Adds what the broker at one end says of a link.
fn tell(entry: &mut NetworkLink, broker: &str, link: &LinkOverview) {
    let rate = if entry.a == broker { &mut entry.there } else { &mut entry.back };
    // Several links may lead to one neighbour.
    *rate = Some(rate.unwrap_or_default() + link.rate);
    entry.waits += link.waits;
    entry.round_trip_ms = entry.round_trip_ms.max(link.round_trip_ms);
    entry.oldest_ms = entry.oldest_ms.max(link.oldest_ms);
    let state = match &*link.state {
        state @ ("running" | "stopped") => state,
        _ => "cut",
    };
    // If one end was stopped, the other can't connect; and a cut is noticed at one end first.
    let rank = |state: &str| ["", "running", "cut", "stopped"].iter().position(|known| *known == state);
    if rank(state) > rank(&entry.state) || entry.since == 0 {
        entry.state =
            if rank(state) > rank(&entry.state) { state.to_owned().into() } else { entry.state.clone() };
        (entry.since, entry.next_call_in_ms) = (link.since, link.next_call_in_ms);
        entry.reason.clone_from(&link.reason);
    }
    let missing = link.samples.len().saturating_sub(entry.samples.len());
    entry.samples.splice(0..0, std::iter::repeat_n(0.0, missing));
    let offset = entry.samples.len() - link.samples.len();
    for (sum, sample) in entry.samples[offset..].iter_mut().zip(&link.samples) {
        *sum += sample;
    }
}

/// Marks the links on the shortest way round each link that is cut; whether there is one round all of them.
fn mark_detours(links: &mut BTreeMap<Ends, NetworkLink>) -> bool {
    let cut: Vec<Ends> =
        links.iter().filter(|(_, link)| link.state == "cut").map(|(ends, _)| ends.clone()).collect();
    let mut round_all = !cut.is_empty();
    for (a, b) in cut {
        let way = way(links, &a, &b);
        round_all &= !way.is_empty();
        for ends in way {
            if let Some(link) = links.get_mut(&ends) {
                link.detour = Some((a.clone(), b.clone()));
            }
        }
    }
    round_all
}

/// The links on a shortest way between two brokers; none if there is no way.
fn way(links: &BTreeMap<Ends, NetworkLink>, from: &str, to: &str) -> Vec<Ends> {
    let mut before: BTreeMap<&str, Option<(&str, &Ends)>> = BTreeMap::from([(from, None)]);
    let mut waiting = VecDeque::from([from]);
    while let Some(at) = waiting.pop_front() {
        for (ends, _) in links.iter().filter(|(_, link)| link.state == "running") {
            let next = match ends {
                (a, b) if a == at => b.as_str(),
                (a, b) if b == at => a.as_str(),
                _ => continue,
            };
            if !before.contains_key(next) {
                before.insert(next, Some((at, ends)));
                waiting.push_back(next);
            }
        }
    }
    let (mut way, mut at) = (Vec::new(), to);
    while let Some(Some((previous, ends))) = before.get(at) {
        way.push((*ends).clone());
        at = previous;
    }
    way
}

fn silent(broker: &BrokerOverview, behind: &BTreeMap<String, String>, now: u64) -> Alarm {
    let hidden = behind.iter().filter(|(_, first)| **first == broker.overview.name);
    let hidden = hidden.map(|(name, _)| name.as_str()).collect();
    let since = if broker.answered == 0 { now } else { broker.answered };
    Alarm {
        broker: broker.overview.name.clone(),
        ..Condition::BrokerSilent { broker, hidden }.since(since).view
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broker(name: &str, links: &[(&str, &'static str)]) -> (String, BrokerOverview) {
        let links = links.iter().map(|(to, state)| LinkOverview {
            name: (*to).into(),
            to: (*to).into(),
            state: (*state).into(),
            rate: 5.0,
            waits: 2,
            samples: vec![5.0],
            ..LinkOverview::default()
        });
        let links: Vec<LinkOverview> = links.collect();
        let cut = links.iter().filter(|link| link.state != "running").map(|link| Alarm {
            code: "LINK_CUT".into(),
            broker: name.into(),
            object: link.name.clone(),
            count: 2,
            ..Alarm::default()
        });
        let overview = Overview { name: name.into(), alarms: cut.collect(), links, ..Overview::default() };
        (name.into(), BrokerOverview { answers: true, overview, ..BrokerOverview::default() })
    }

    #[test]
    fn each_link_is_shown_once_with_what_both_ends_say() {
        let brokers = BTreeMap::from([broker("a", &[("b", "running")]), broker("b", &[("a", "running")])]);
        let network = merged("a", &brokers, &[], 0);
        assert_eq!(network.headline, "No problems found.");
        let [link] = network.links.as_slice() else { panic!("{:?}", network.links) };
        assert_eq!(
            (link.there, link.back, link.waits, &link.samples[..]),
            (Some(5.0), Some(5.0), 4, &[10.0][..])
        );
    }

    #[test]
    fn a_cut_link_is_one_alarm_and_its_detour_is_marked() {
        let brokers = BTreeMap::from([
            broker("a", &[("b", "retrying"), ("c", "running")]),
            broker("b", &[("a", "running"), ("c", "running")]),
            broker("c", &[("a", "running"), ("b", "running")]),
        ]);
        let network = merged("a", &brokers, &[], 0);
        assert_eq!(network.headline, "One link is down; queues use another route.");
        assert_eq!(network.alarms.len(), 1);
        assert_eq!(network.alarms[0].what, "Link a – b is down");
        let detours = network.links.iter().filter(|link| link.detour.is_some());
        assert_eq!(detours.map(|link| link.a.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    }

    #[test]
    fn silent_brokers_are_shown_while_a_link_leads_to_them() {
        let silent = |(name, broker)| (name, BrokerOverview { answers: false, ..broker });
        let shown = |own: &[(&str, &'static str)], last_words: &[(&str, &str)]| {
            let (b, c) =
                (broker("b", &[("a", "running"), ("c", "running")]), broker("c", &[("b", "running")]));
            let brokers = BTreeMap::from([broker("a", own), silent(b), silent(c)]);
            let link = |&(broker, to): &(&str, &str)| NetworkLinkView {
                broker: broker.into(),
                to: to.into(),
                ..NetworkLinkView::default()
            };
            let network = merged("a", &brokers, &Vec::from_iter(last_words.iter().map(link)), 9);
            (network.brokers.len(), network.links.len(), network.alarms.len())
        };
        assert_eq!(shown(&[], &[("b", "a"), ("b", "c")]), (1, 0, 0), "the link was deleted");
        assert_eq!(
            shown(&[("b", "retrying")], &[]),
            (3, 2, 2),
            "only b is reported, and its link to c is unknown"
        );
    }

    #[test]
    fn a_broker_that_is_silent_is_shown_with_its_last_figures() {
        let (name, mut lost) = broker("b", &[("a", "running")]);
        (lost.answers, lost.answered, lost.overview.waits) = (false, 7, 12);
        let brokers = BTreeMap::from([broker("a", &[("b", "retrying")]), (name, lost)]);
        let network = merged("a", &brokers, &[], 9);
        assert_eq!(network.headline, "One broker does not respond. One link is down.");
        assert_eq!((network.brokers[1].overview.waits, network.links[0].back), (12, None));
    }
}
