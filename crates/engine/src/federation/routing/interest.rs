//! Interest: a channel goes to the neighbours that have subscribers of it, and only while they have some (INT-1 to INT-15).
//!
//! Each broker tells its neighbours which of its channels with `can_receive` have subscribers. A broker that has a channel of
//! that name with `can_send` makes a join to the neighbour's channel, and deletes it after the last subscriber has left. Order,
//! lost connections and duplicates are the join's business.

use crate::broker::Broker;
use crate::channel::reader::{Reader, Who};
use crate::channel::switch_off::Switch;
use crate::client::consume::parse_selector;
use crate::federation::Federation;
use crate::federation::flow::{joins, parallel_links, sender};
use crate::federation::peer::connection::Link;
use crate::federation::publication::{channel_mode, forward, mode_change};
use crate::federation::routing::channel_switches;
use crate::join;
use crate::join::lifecycle::Lifecycle;
use crate::join::{Join, Stop, lifecycle};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::INTEREST_JOIN;
use crate::upgrade;
use postroad_model::address::Address;
use postroad_model::id::{BrokerId, JoinKey, StoreKey};
use postroad_model::settings::{InterestFilter, JoinSettings, Replay, Zone};
use postroad_network::{Key, Network, NoWay, Value, Wanted};
use postroad_record::{MadeBy, Record, StoredEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Channels that one turn looks at.
const CHANNELS_PER_TURN: usize = 256;
/// A channel with more subscribers than this wants every event: their selectors are not compared.
const SELECTORS_READ: usize = 256;
/// Milliseconds that the subscribers of a neighbour have to come back, when it is connected again and has been heard.
const SETTLE_MS: u64 = 5_000;
/// Milliseconds until a join is tried again that a full disk prevented.
const RETRY_MS: u64 = 1_000;

/// State of interest besides the joins that it made.
#[derive(Debug, Default)]
pub(crate) struct Interest {
    /// Channels whose settings or subscribers changed, here or at a neighbour.
    due: BTreeSet<Arc<str>>,
    /// Channels that are due again when the configuration file is applied whole.
    put_off: BTreeSet<Arc<str>>,
    /// Links have changed: every channel is due.
    all_due: bool,
    /// When channels are due again, in monotonic milliseconds.
    alarms: BTreeSet<(u64, Arc<str>)>,
    /// The neighbours that had said what they want, at the last look.
    neighbours: Vec<BrokerId>,
    /// Rises with every channel that is looked at, because something about it has changed.
    pub(crate) changes: u64,
    /// Why each join stands, and since when, in wall-clock milliseconds.
    joins: BTreeMap<JoinKey, (Standing, u64)>,
}

/// Why a join for a neighbour's subscribers stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The neighbour has subscribers.
    Wanted {
        /// One of them is to have what is published while it is offline.
        durable: bool,
    },
    /// The last subscriber has left. The join ends at this monotonic time.
    Left(u64),
    /// The neighbour is connected again, and has until the first time to say what it wants. Should it go, it is away as before.
    Back(u64, Option<u64>),
    /// The neighbour is not connected. Events are held for it, up to this monotonic time if there is one.
    Away(Option<u64>),
}

impl Interest {
    /// Every channel is to be looked at.
    pub(crate) const fn look_at_all(&mut self) {
        self.all_due = true;
    }

    /// A neighbour said something new of its channel of this name.
    pub(crate) fn look_at(&mut self, channel: Arc<str>) {
        self.due.insert(channel);
    }

    /// The channels that were put off are to be looked at.
    pub(crate) fn look_again(&mut self) {
        self.due.append(&mut self.put_off);
    }

    /// A join is gone.
    pub(crate) fn forget(&mut self, join: JoinKey) {
        self.joins.remove(&join);
    }

    /// Why a join stands, and since when. After a start nobody knows what its subscribers were: it stands until the
    /// neighbour is back.
    pub(crate) fn standing(&self, join: JoinKey) -> (Standing, u64) {
        self.joins.get(&join).copied().unwrap_or((Standing::Away(None), 0))
    }
}

/// Decides which joins a channel needs. It changes nothing.
struct Plan<'a> {
    state: &'a State,
    channel: &'a Store,
    /// Neighbours that have subscribers, by name.
    wanted: &'a BTreeMap<Arc<str>, Wanted>,
}

/// A change that a plan asks for.
enum Deed {
    /// Make a join to this neighbour.
    Begin(Arc<str>, Standing, Option<String>),
    /// Keep a join, for this reason and with this filter; `None`: with the one that it has.
    Keep(JoinKey, Standing, Option<Option<String>>),
    /// Let a join forward its backlog, and no new events.
    Drain(JoinKey),
    /// Delete a join, for this reason.
    End(JoinKey, &'static str),
}

impl Plan<'_> {
    fn deeds(&self) -> Vec<Deed> {
        let joins = self.channel.joins_out.iter().filter_map(|key| self.state.joins.get(key));
        let joins: BTreeMap<&Arc<str>, &Join> =
            joins.filter_map(|join| Some((join.interested.as_ref()?, join))).collect();
        let lacking = self.wanted.iter().filter(|(to, _)| self.sends(to) && !joins.contains_key(to));
        let begun =
            lacking.map(|(to, wanted)| Deed::Begin(Arc::clone(to), standing_of(wanted), filter_of(wanted)));
        let kept = joins.iter().map(|(to, join)| match self.standing(to, join) {
            Ok(standing) => {
                let filter = self.wanted.get(*to).map(filter_of);
                Deed::Keep(join.key, standing, filter.or_else(|| join.is_leftover().then_some(None)))
            }
            Err(_) if self.owes_backlog(to, join) => Deed::Drain(join.key),
            Err(reason) => Deed::End(join.key, reason),
        });
        kept.chain(begun).collect()
    }

    fn sends(&self, to: &str) -> bool {
        let is_on = is_told_of(self.channel) && channel_switches::sends_to(self.state, self.channel, to);
        is_on && !is_withheld(self.state, self.channel, to)
    }

    /// Whether a durable subscriber is owed the events from before `can_send` was cleared. Only an explicit `false`, a link filter or
    /// an ACL entry withholds them (INT-8).
    fn owes_backlog(&self, to: &str, join: &Join) -> bool {
        let state = self.state;
        let is_durable = matches!(
            state.federation.routing.interest.standing(join.key).0,
            Standing::Wanted { durable: true } | Standing::Away(None) | Standing::Back(_, None)
        );
        (join.is_leftover() || (is_durable && !self.sends(to)))
            && is_told_of(self.channel)
            && !Switch::Send.is_off(state, self.channel)
            && !is_withheld(state, self.channel, to)
    }

    /// Why a join stands from now on, or why it ends (INT-7, INT-8, INT-9).
    fn standing(&self, to: &str, join: &Join) -> Result<Standing, &'static str> {
        let (federation, settings, now) = (&self.state.federation, &self.state.settings, self.state.now.mono);
        if !self.sends(to) {
            return Err("can_send was disabled");
        }
        if let Some(wanted) = self.wanted.get(to) {
            return Ok(standing_of(wanted));
        }
        let rosters = &federation.peers.rosters;
        let is_over = rosters
            .renamed(to)
            .map_or_else(|| !federation.peers.may_lead_to(to), |now| federation.has_heard(now));
        // Events that wait are not dropped: the neighbour gets them over a new link, unless it is retired.
        if is_over
            && joins::join_backlog_on_link(self.state, join.key) == 0
            && join::forward::join_backlog(self.state, join.key) == 0
        {
            return Err("the link to the peer no longer exists");
        }
        let leaves = |linger: u64| Standing::Left(now.saturating_add(linger));
        let topic = federation.publications.local.outward(&self.channel.name);
        let is_up = !federation.is_cut_off(to)
            && federation.has_heard(to)
            && !parallel_links::awaits_link(self.state, to, &topic);
        let standing = match (federation.routing.interest.standing(join.key).0, is_up) {
            (Standing::Wanted { .. }, true) => leaves(settings.interest_linger),
            (Standing::Away(held), true) => {
                Standing::Back(now.saturating_add(settings.interest_linger.max(SETTLE_MS)), held)
            }
            (Standing::Back(_, held), false) => Standing::Away(held),
            (Standing::Wanted { durable }, false) => {
                Standing::Away((!durable).then(|| now.saturating_add(settings.interest_grace)))
            }
            (same, _) => same,
        };
        match standing {
            Standing::Left(until) | Standing::Back(until, _) if until <= now => {
                Err("the peer no longer has subscribers")
            }
            Standing::Away(Some(until)) if until <= now => Err("the peer was offline for too long"),
            _ => Ok(standing),
        }
    }
}

/// Whether a link filter or an ACL entry keeps a channel from a neighbour.
fn is_withheld(state: &State, channel: &Store, to: &str) -> bool {
    forward::is_withheld_from(state, to, &state.federation.publications.local.outward(&channel.name))
}

const fn standing_of(wanted: &Wanted) -> Standing {
    Standing::Wanted { durable: wanted.durable }
}

/// A filter for what matches one of the selectors at the neighbour (INT-13). If it can't be stored, all events cross, and the
/// neighbour applies its selectors itself.
fn filter_of(wanted: &Wanted) -> Option<String> {
    let each: Vec<String> = wanted.selectors().iter().map(|selector| format!("({selector})")).collect();
    let all = parse_selector(Some(&each.join(" OR "))).ok()??;
    Some(all.source().to_owned())
}

/// Tells neighbours what is new of the channels here, and makes and deletes joins for what they told; whether there is
/// more to do.
pub(crate) fn follow_interest(broker: &mut Broker) -> bool {
    find_due_channels(&mut broker.storage.state);
    for _ in 0..CHANNELS_PER_TURN {
        let Some(name) = broker.storage.state.federation.routing.interest.due.pop_first() else {
            return false;
        };
        broker.storage.state.federation.routing.interest.changes += 1;
        mode_change::before_review(broker, &name);
        channel_mode::review(&mut broker.storage, &name);
        let state = &broker.storage.state;
        let subscribed =
            subscribed(state, &name).or_else(|| channel_mode::routed_entry(state, &name)).map(Value::Wanted);
        let now = broker.storage.state.now.mono;
        if let Some(network) = broker.storage.state.federation.routing.network.as_mut() {
            network.set(Key::Channel(Arc::clone(&name)), subscribed, now);
        }
        let state = &mut broker.storage.state;
        let zone =
            if channel_switches::is_in_zone(state, &name) { state.settings.zone.as_ref() } else { None };
        let wanted = state.federation.wanted_by_neighbours(&name, zone);
        let channel =
            broker.storage.state.channels.get(&name).and_then(|key| broker.storage.state.store(*key));
        // The joins of a deleted channel went with it.
        let Some(channel) = channel else { continue };
        let key = channel.key;
        for deed in (Plan { state: &broker.storage.state, channel, wanted: &wanted }).deeds() {
            match deed {
                Deed::Begin(to, standing, filter) => {
                    begin_interest(&mut broker.storage, key, &to, standing, filter);
                }
                Deed::Keep(join, standing, filter) => {
                    keep_interest(&mut broker.storage, join, &name, standing, filter);
                }
                Deed::End(..) | Deed::Drain(_) if broker.storage.state.runtime.is_half_applied => {
                    broker.storage.state.federation.routing.interest.put_off.insert(Arc::clone(&name));
                }
                Deed::Drain(join) => drain_interest(&mut broker.storage, join),
                Deed::End(join, reason) => end_interest(broker, join, reason),
            }
        }
    }
    true
}

fn drain_interest(storage: &mut Storage, key: JoinKey) {
    let Some(join) = storage.state.joins.get(&key).filter(|join| !join.is_leftover()) else { return };
    let (channel, to) = (&join.settings.source, join.interested.as_deref().unwrap_or_default());
    tracing::info!(%channel, %to, "forwarding a channel to a peer ends after the events that are waiting");
    let settings = Lifecycle::encode_leftover(&join.settings);
    lifecycle::record_altered(storage, key, settings);
    let log = storage.topic_log();
    let next = storage.state.stores[log].next_id;
    storage.state.federation.publications.order.stamps.forget_latest(next);
}

/// The neighbours whose publications must wait for the backlog of a channel whose `can_send` was cleared. They don't wait for a
/// backlog that the neighbour refuses, or that waits for publications itself.
pub(crate) fn draining_to(state: &State) -> impl Iterator<Item = &str> {
    let is_refused = |queue| {
        let mut flows = state.federation.flows.outflows.of_queue(queue);
        flows.any(|flow| flow.refused.as_ref().is_some_and(|it| it.is_of_attach))
    };
    let leftovers = state.join_index.leftovers.iter().filter_map(|key| state.joins.get(key));
    leftovers
        .filter(move |it| {
            it.stop != Some(Stop::Predecessor) && !joins::join_queue(state, it.key).is_some_and(is_refused)
        })
        .filter_map(|it| it.interested.as_deref())
}

fn end_interest(broker: &mut Broker, key: JoinKey, reason: &str) {
    let Some(join) = broker.storage.state.joins.get(&key) else { return };
    let (channel, to) = (join.settings.source.clone(), join.interested.clone().unwrap_or_default());
    let (state, source) = (&broker.storage.state, &broker.storage.state.stores[join.source]);
    let is_barred = Switch::Send.is_off(state, source) || is_withheld(state, source, &to);
    if is_barred && upgrade::has_older_backlog(state, join) {
        return drain_to_dead_letters(broker, key, &channel);
    }
    let not_sent = broker.delete_join_now(key);
    if not_sent == 0 {
        tracing::info!(%channel, %to, reason, "stopped forwarding a channel to a peer");
    } else {
        tracing::warn!(%channel, %to, reason, not_sent, "stopped forwarding a channel to a peer");
    }
}

/// The join takes no new events, and ends when its backlog is in the dead-letter queue.
fn drain_to_dead_letters(broker: &mut Broker, key: JoinKey, channel: &str) {
    drain_interest(&mut broker.storage, key);
    let queue = joins::join_queue(broker.state(), key);
    let flows = queue.into_iter().flat_map(|queue| broker.state().federation.flows.outflows.of_queue(queue));
    // The peer may or may not have these messages.
    let in_doubt = flows.filter(|flow| flow.attachment.is_none() && !flow.given.is_empty());
    for flow in in_doubt.map(|flow| flow.key).collect::<Vec<_>>() {
        sender::back_out(&mut broker.storage, flow, |_| true);
    }
    let has_more = queue.is_some_and(|queue| upgrade::dead_letter_backlog(broker, queue));
    let again = broker.state().now.mono.saturating_add(if has_more { 1 } else { RETRY_MS });
    wake_interest(&mut broker.storage, channel, again);
}

/// Subscribers of a channel came or went.
pub(crate) fn on_subscribers_changed(storage: &mut Storage, channel: StoreKey) {
    forward::note_topic_channel(storage, channel);
    if storage.state.store(channel).is_some_and(|store| concerns_neighbours(&storage.state, store)) {
        on_channel_changed(storage, channel);
    }
}

fn concerns_neighbours(state: &State, channel: &Store) -> bool {
    channel_switches::is_switched_on(state, channel) || channel_mode::may_be_open(channel)
}

/// A channel was made or altered, or is about to be deleted.
pub(crate) fn on_channel_changed(storage: &mut Storage, channel: StoreKey) {
    if storage.work.replaying {
        return;
    }
    storage.state.federation.routing.interest.changes += 1;
    if storage.state.federation.peers.links.is_empty() {
        return;
    }
    if let Some(store) = storage.state.store(channel).filter(|store| !store.is_queue()) {
        storage.state.federation.routing.interest.due.insert(Arc::clone(&store.name));
        storage.work.schedule(Task::Talk);
    }
}

/// A neighbour has subscribers of a channel: from now on it gets what is stored (INT-8).
fn begin_interest(
    storage: &mut Storage,
    key: StoreKey,
    to: &str,
    standing: Standing,
    filter: Option<String>,
) {
    let store = &storage.state.stores[key];
    if store.in_memory {
        // A join is on disk, and would outlive it.
        return;
    }
    let replays = store.channel().is_some_and(|channel| channel.settings.replay == Replay::All);
    // The neighbour recognises what it has from an earlier time.
    let (source, cursor) = (store.name.to_string(), if replays { 0 } else { store.last_id() });
    if storage.state.runtime.disk.is_full {
        return wake_interest(storage, &source, storage.state.now.mono.saturating_add(RETRY_MS));
    }
    tracing::info!(channel = %source, %to, "started forwarding a channel to a peer that has subscribers");
    let name = format!("{INTEREST_JOIN}{to}/{source}");
    let destination =
        Address { name: source.clone(), broker: Some(to.to_owned()), ..Address::default() }.to_string();
    let settings =
        JoinSettings { source, destination, filter, allow_missing: true, ..JoinSettings::default() };
    let (join, made_by) = (JoinKey(storage.state.join_index.next_key), MadeBy::Broker);
    storage.record(Record::JoinCreated { join, name, source: key, settings, cursor, made_by }, true);
    storage.state.federation.routing.interest.joins.insert(join, (standing, storage.state.now.wall));
}

fn keep_interest(
    storage: &mut Storage,
    key: JoinKey,
    channel: &str,
    standing: Standing,
    filter: Option<Option<String>>,
) {
    let (before, since) = storage.state.federation.routing.interest.standing(key);
    if before != standing {
        let both_wanted = [before, standing].iter().all(|one| matches!(one, Standing::Wanted { .. }));
        let since = if both_wanted { since } else { storage.state.now.wall };
        storage.state.federation.routing.interest.joins.insert(key, (standing, since));
        if let Standing::Left(until) | Standing::Back(until, _) | Standing::Away(Some(until)) = standing {
            wake_interest(storage, channel, until);
        }
    }
    let to = storage.state.joins.get(&key).and_then(|join| join.interested.as_deref());
    if to.is_some_and(|to| storage.state.federation.is_left_behind(to)) {
        wake_interest(storage, channel, (storage.state.now.mono / RETRY_MS + 1) * RETRY_MS);
    }
    let Some(join) = storage.state.joins.get(&key) else { return };
    if let Some(filter) = filter.filter(|filter| *filter != join.settings.filter) {
        let settings = JoinSettings { filter, ..join.settings.clone() };
        lifecycle::record_altered(storage, key, settings);
    }
}

fn wake_interest(storage: &mut Storage, channel: &str, at: u64) {
    storage.state.federation.routing.interest.alarms.insert((at, Arc::from(channel)));
    storage.work.wake_at(at, Task::Talk);
}

/// Notes the channels that are due because links changed, or because their time has come.
fn find_due_channels(state: &mut State) {
    let (federation, now) = (&mut state.federation, state.now.mono);
    let mut neighbours = federation.routing.network.as_mut().map(Network::neighbours).unwrap_or_default();
    neighbours.retain(|id| federation.routing.network.as_ref().is_some_and(|network| network.has_heard(*id)));
    let interest = &mut federation.routing.interest;
    if neighbours != interest.neighbours {
        interest.neighbours = neighbours;
        interest.all_due = true;
    }
    while let Some((_, channel)) = interest.alarms.first().filter(|(at, _)| *at <= now).cloned() {
        interest.alarms.pop_first();
        interest.due.insert(channel);
    }
    if std::mem::take(&mut interest.all_due) {
        let stores = state.channels.values().filter_map(|key| state.stores.get(*key));
        let matters = stores.filter(|store| concerns_neighbours(state, store));
        let names: Vec<Arc<str>> = matters.map(|store| Arc::clone(&store.name)).collect();
        state.federation.routing.interest.due.extend(names);
    }
}

/// The interest in a channel here, as neighbours are told; `None` if the channel takes nothing from them (INT-4).
pub(crate) fn subscribed(state: &State, name: &str) -> Option<Wanted> {
    let store = state.store(*state.channels.get(name)?).filter(|store| is_told_of(store))?;
    if Switch::Receive.is_off(state, store) {
        return None;
    }
    let can_receive = channel_switches::receives_from_all(state, store);
    let channel = store.channel().filter(|_| can_receive || channel_switches::is_in_zone(state, name))?;
    let joins = store.joins_out.iter().chain(&store.archives_out).filter_map(|key| state.joins.get(key));
    // Joins that brokers make for each other's subscribers do not count as interest. Otherwise two brokers would
    // keep each other busy for ever.
    let defined: Vec<&Join> = joins.filter(|join| join.interested.is_none()).collect();
    let readers = &channel.readers;
    let durable = readers.objects > 0 || !defined.is_empty();
    let any = durable || readers.all.len() > store.joins_out.len();
    let few = readers.all.len() + store.archives_out.len() <= SELECTORS_READ;
    let selectors = if channel.settings.interest_filter == InterestFilter::Union && few {
        let is_counted = |reader: &&Reader| !matches!(reader.who, Who::Join(_));
        let readers = readers.all.iter().filter_map(|key| state.readers.get(*key)).filter(is_counted);
        let readers = readers.map(|reader| reader.filter.as_ref().map(|filter| Arc::from(filter.source())));
        let joins = defined.iter().map(|join| join.settings.filter.as_deref().map(Arc::from));
        // One without a selector wants everything.
        readers.chain(joins).collect::<Option<Vec<Arc<str>>>>().unwrap_or_default()
    } else {
        Vec::new()
    };
    let mut wanted = Wanted::new(u32::from(any), selectors);
    (wanted.durable, wanted.can_receive) = (durable, can_receive);
    Some(wanted)
}

/// Whether neighbours may know of it: temporary topics are their connection's business.
const fn is_told_of(store: &Store) -> bool {
    !store.deleted && store.owner.is_none()
}

impl Federation {
    /// Neighbours that have subscribers of a channel and a link over which they can get its events, by name.
    fn wanted_by_neighbours(
        &mut self,
        channel: &Arc<str>,
        zone: Option<&Zone>,
    ) -> BTreeMap<Arc<str>, Wanted> {
        let Some(network) = self.routing.network.as_mut() else { return BTreeMap::new() };
        let demand = network.demand(&Key::Channel(Arc::clone(channel)));
        let demand = demand.into_iter().filter(|demand| demand.wanted.consumers > 0);
        let mut demand: Vec<(BrokerId, Wanted)> =
            demand.map(|demand| (demand.broker, demand.wanted.clone())).collect();
        let topic = Key::Topic(Arc::clone(channel));
        demand.retain(|(broker, _)| {
            let mut links =
                self.peers.links.values().filter(|link| link.sends() && link.peer() == Some(*broker));
            links.any(|link| {
                link.conn.is_some()
                    && network.way(&link.name, *broker, &[], Some(&topic)) != Err(NoWay::Filtered)
            })
        });
        let name = |broker| Some(Arc::from(self.sending_link(broker)?.neighbour_name()?));
        let named = demand.into_iter().filter_map(|(broker, wanted)| Some((name(broker)?, wanted)));
        let receives = |(to, wanted): &(Arc<str>, Wanted)| {
            wanted.can_receive || zone.is_some_and(|zone| zone.has_member(to))
        };
        named.filter(receives).collect()
    }

    /// A connected link over which events go to a neighbour.
    pub(in crate::federation) fn sending_link(&self, broker: BrokerId) -> Option<&Link> {
        let sends = |link: &&Link| link.conn.is_some() && link.sends();
        self.peers.links.values().filter(sends).find(|link| link.peer() == Some(broker))
    }

    /// Whether events can't go to a neighbour for now: no link to it is connected, or none of those that send.
    pub(in crate::federation) fn is_cut_off(&self, neighbour: &str) -> bool {
        let sending = || {
            self.peers
                .links
                .values()
                .filter(|link| link.sends() && link.neighbour_name().is_none_or(|name| name == neighbour))
        };
        let is_down = sending().next().is_some() && sending().all(|link| link.conn.is_none());
        is_down || !self.is_connected(neighbour)
    }

    /// Whether a neighbour has said what it wants. On a thin line its words may come long after the connection.
    fn has_heard(&self, neighbour: &str) -> bool {
        let links = self.peers.links.values().filter(|link| link.neighbour_name() == Some(neighbour));
        links.filter_map(Link::peer).any(|peer| self.routing.interest.neighbours.contains(&peer))
    }

    /// Whether a link to the neighbour is connected.
    pub(in crate::federation) fn is_connected(&self, neighbour: &str) -> bool {
        self.peers.links.values().any(|link| link.conn.is_some() && link.neighbour_name() == Some(neighbour))
    }

    /// Whether an event was published at a neighbour, or has been in its channel of the same name (INT-3).
    pub(in crate::federation) fn came_from(&self, neighbour: &str, event: &StoredEvent) -> bool {
        // An event that a client has addressed to this channel is published here, wherever the client is.
        let Some(extra) = event.extra.as_ref().filter(|extra| extra.provenance.is_joined()) else {
            return false;
        };
        let Some(path) = extra.transit.as_ref().map(|transit| &transit.path) else { return false };
        let link = self.peers.links.values().find(|link| link.neighbour_name() == Some(neighbour));
        let Some(peer) = link.and_then(Link::peer) else { return false };
        let same_channel = usize::try_from(extra.interest_hops).unwrap_or(usize::MAX).max(1);
        path.first() == Some(&peer) || path.iter().rev().take(same_channel).any(|broker| *broker == peer)
    }
}

impl Interest {
    pub(super) fn check_invariants(&self, state: &State) {
        for key in self.joins.keys() {
            let is_for_neighbour = state.joins.get(key).is_some_and(|join| join.interested.is_some());
            assert!(is_for_neighbour, "routing: interest names only the joins that it has created");
        }
    }
}
