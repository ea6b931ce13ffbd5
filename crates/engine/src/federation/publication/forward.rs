//! The local interest in topics (HI-1). Each broker tells all others for which topics it has subscribers, and sends what they
//! want to the neighbour on the way to them.
//!
//! Filters are entries of the network's table. This module tells them, and `remote_subscribers` follows those of others.

use crate::broker::Broker;
use crate::channel::reader::Who;
use crate::channel::switch_off::Switch;
use crate::federation::peer::connection::Link;
use crate::federation::peer::filters;
use crate::federation::publication::subscription::stand_in;
use crate::federation::publication::{channel_mode, custody, duplicates, known_channels, remote_subscribers};
use crate::federation::routing::channel_switches;
use crate::join::Join;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::topic::settings;
use crate::topic::settings::before_wildcards;
use postroad_model::definition::{Border, Crossing, DestinationKind};
use postroad_model::id::{BrokerId, StoreKey};
use postroad_model::name::shorten;
use postroad_model::provenance::Digest;
use postroad_model::refusal::{Code, Refusal};
use postroad_network::{Key, Network, Value, Wanted};
use postroad_record::{MadeBy, StoredEvent};
use postroad_topics::Streams;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// The interest in topics here, as other brokers are told.
#[derive(Debug, Default)]
pub(crate) struct LocalInterest {
    /// The streams, by which topics have other names in the network.
    pub(crate) streams: Streams,
    /// For each filter, how many subscriptions there are, and how many of them are durable.
    subscriptions: BTreeMap<Arc<str>, (u32, u32)>,
    /// The monotonic time since which a filter has durable subscriptions, if that began after the start.
    durable_since: BTreeMap<Arc<str>, u64>,
    /// The same for the named objects of each channel.
    objects_since: BTreeMap<StoreKey, u64>,
    /// Filters whose subscriptions have changed since others were told.
    due: BTreeSet<Arc<str>>,
    /// The brokers that were told of each filter.
    told: BTreeMap<Arc<str>, BTreeSet<String>>,
    /// For which filters each name was told, and whether these have durable subscriptions.
    names: BTreeMap<String, BTreeMap<Arc<str>, bool>>,
    /// The names with durable subscriptions, as the stamps of publications have them.
    durable_digests: BTreeSet<Digest>,
}

/// The subscriptions of a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Interest {
    None,
    Volatile,
    /// At least one is durable.
    Durable,
}

impl LocalInterest {
    /// The name of a topic in the network.
    pub(crate) fn outward(&self, topic: &str) -> Arc<str> {
        self.streams.outward(topic).into()
    }

    /// The same as a text of its own.
    pub(crate) fn outward_text(&self, topic: &str) -> String {
        self.streams.outward(topic).into()
    }

    /// The name under which a publication goes on. It keeps the name that its first broker gave it, whatever streams the brokers on
    /// its way have.
    pub(crate) fn onward(&self, topic: &str, first_name: Option<&str>) -> Arc<str> {
        first_name
            .filter(|name| self.streams.inward(name) == topic)
            .map_or_else(|| self.outward(topic), Arc::from)
    }

    /// The topic here that has this name in the network.
    pub(crate) fn inward(&self, name: &str) -> Arc<str> {
        self.streams.inward(name).into()
    }

    /// Whether a subscription here has just this filter.
    pub(crate) fn has_filter(&self, filter: &str) -> bool {
        self.subscriptions.contains_key(filter)
    }

    /// The filters that have had durable subscriptions here since before a monotonic time, or since the start.
    pub(crate) fn durable_before(&self, time: u64) -> impl Iterator<Item = &Arc<str>> {
        let durable =
            self.subscriptions.iter().filter(|(_, (_, durable))| *durable > 0).map(|(filter, _)| filter);
        durable.filter(move |filter| self.durable_since.get(*filter).is_none_or(|since| *since < time))
    }

    /// The filters of the durable subscriptions here, by their names in the network.
    pub(crate) fn durable_names(&self) -> impl Iterator<Item = &String> {
        self.names
            .iter()
            .filter(|(_, filters)| filters.values().any(|durable| *durable))
            .map(|(name, _)| name)
    }

    /// Whether one of these filters has this digest.
    pub(crate) fn is_durable(&self, filter: Digest) -> bool {
        self.durable_digests.contains(&filter)
    }

    /// Whether a channel has had named objects since before a monotonic time, or since the start.
    pub(crate) fn has_objects_before(&self, channel: &Store, time: u64) -> bool {
        channel.channel().is_some_and(|it| it.readers.objects > 0)
            && self.objects_since.get(&channel.key).is_none_or(|since| *since < time)
    }

    /// The filters of subscriptions here in their order.
    pub(crate) fn filters_behind(&self, behind: (Bound<&str>, Bound<&str>)) -> impl Iterator<Item = &str> {
        self.subscriptions.range::<str, _>(behind).map(|(filter, _)| &**filter)
    }

    /// `is_channel`: a channel of that name may be due, too.
    fn note(&mut self, filter: &str, more: bool, durable: bool, is_channel: bool) {
        let filter: Arc<str> = filter.into();
        let (all, kept) = self.subscriptions.entry(Arc::clone(&filter)).or_default();
        let change = |count: &mut u32| *count = if more { *count + 1 } else { count.saturating_sub(1) };
        change(all);
        if durable {
            change(kept);
        }
        if *all == 0 {
            self.subscriptions.remove(&filter);
            if !is_channel && !self.told.contains_key(&filter) {
                // Nobody has heard of it. Without links nothing else would take it out.
                self.due.remove(&filter);
                return;
            }
        }
        self.due.insert(filter);
    }

    /// Says otherwise what is wanted of a filter; the names of which others are to be told something new.
    fn tell(&mut self, filter: &Arc<str>, wanted: Interest) -> BTreeSet<String> {
        let names = if wanted == Interest::None { BTreeSet::new() } else { self.streams.told(filter) };
        let before = self.told.remove(filter).unwrap_or_default();
        for name in before.difference(&names) {
            if let Some(filters) = self.names.get_mut(name) {
                filters.remove(filter);
            }
        }
        for name in &names {
            self.names
                .entry(name.clone())
                .or_default()
                .insert(Arc::clone(filter), wanted == Interest::Durable);
        }
        let touched = before.union(&names).cloned().collect();
        if !names.is_empty() {
            self.told.insert(Arc::clone(filter), names);
        }
        touched
    }

    /// The interest that others are told under a name.
    fn wanted(&mut self, name: &str, is_channel: bool) -> Option<Value> {
        self.durable_digests.remove(&Digest::of_filter(name));
        let filters = self.names.get(name).filter(|filters| !filters.is_empty());
        let Some(filters) = filters else {
            self.names.remove(name);
            return None;
        };
        let mut wanted = Wanted::new(u32::try_from(filters.len()).unwrap_or(u32::MAX), []);
        wanted.durable = filters.values().any(|durable| *durable);
        self.durable_digests.extend(wanted.durable.then(|| Digest::of_filter(name)));
        Some(Value::Wanted(wanted.with_open_channel(is_channel)))
    }
}

/// Tells other brokers for which topics there are subscribers here.
pub(crate) fn tell_topics(broker: &mut Broker) {
    let now = broker.storage.state.now.mono;
    for filter in std::mem::take(&mut broker.storage.state.federation.publications.local.due) {
        let wanted = wants_from_abroad(&broker.storage.state, &filter);
        let state = &mut broker.storage.state;
        if state.federation.routing.network.is_none() {
            return;
        }
        for name in state.federation.publications.local.tell(&filter, wanted) {
            let (state, name) = (&mut broker.storage.state, Arc::<str>::from(name));
            let is_open = known_channels::is_open_here(state, &name);
            let value = state.federation.publications.local.wanted(&name, is_open);
            let Some(network) = state.federation.routing.network.as_mut() else { return };
            network.set(Key::Topic(Arc::clone(&name)), value, now);
            let (own, is_stored) = (BrokerId(state.broker_id), is_open && !network.is_leaf());
            known_channels::note(&mut broker.storage, own, &name, is_stored);
            broker.storage.work.end_long_step();
        }
    }
}

/// A subscription to topics began or ended.
pub(crate) fn on_filter_changed(storage: &mut Storage, filter: &str, more: bool, durable: bool) {
    let is_channel = storage.state.channels.contains_key(filter);
    let abroad = &mut storage.state.federation.publications.local;
    abroad.note(filter, more, durable, is_channel);
    if durable {
        match abroad.subscriptions.get(filter) {
            Some((_, 1))
                if more && !storage.work.replaying && !storage.state.federation.peers.links.is_empty() =>
            {
                abroad.durable_since.insert(filter.into(), storage.state.now.mono);
            }
            None | Some((_, 0)) => drop(abroad.durable_since.remove(filter)),
            Some(_) => {}
        }
    }
    tell_topics_soon(storage);
}

/// A named object of a channel began or ended.
pub(crate) fn note_object(storage: &mut Storage, channel: StoreKey, more: bool) {
    let state = &mut storage.state;
    let objects = state.store(channel).and_then(Store::channel).map_or(0, |it| it.readers.objects);
    let is_first = more && objects == 1;
    if is_first && !storage.work.replaying && !state.federation.peers.links.is_empty() {
        state.federation.publications.local.objects_since.insert(channel, state.now.mono);
    } else if is_first || objects == 0 {
        state.federation.publications.local.objects_since.remove(&channel);
    }
}

/// Whether the subscribers of a store may count as subscribers of a topic.
fn may_be_topic(store: &Store) -> bool {
    let is_auto_created = store.made_by == MadeBy::FirstUse && !store.is_queue() && !store.in_memory;
    is_auto_created || channel_mode::may_be_open(store)
}

/// Subscribers of a channel came or went.
pub(crate) fn note_topic_channel(storage: &mut Storage, channel: StoreKey) {
    if let Some(store) = storage.state.store(channel).filter(|store| may_be_topic(store)) {
        let name = Arc::clone(&store.name);
        storage.state.federation.publications.local.due.insert(name);
        tell_topics_soon(storage);
    }
}

pub(crate) fn tell_topics_soon(storage: &mut Storage) {
    if !storage.work.replaying && !storage.state.federation.peers.links.is_empty() {
        storage.work.schedule(Task::Talk);
    }
}

/// Streams have changed: topics may have other names in the network.
pub(crate) fn on_streams_changed(storage: &mut Storage) {
    let streams = settings::streams(&storage.state)
        .map(|(name, string)| (name.to_owned(), string.to_owned()))
        .collect();
    if storage.state.federation.publications.local.streams != streams {
        remote_subscribers::file_all_wanted(&mut storage.state, false);
        storage.state.federation.publications.local.streams = streams;
        remote_subscribers::file_all_wanted(&mut storage.state, true);
        tell_all_topics(&mut storage.state);
        tell_topics_soon(storage);
        filters::share_all_filters(storage);
    }
}

/// The first neighbour is there, or streams or scopes have changed: every filter is to be told.
pub(crate) fn tell_all_topics(state: &mut State) {
    let made = |store: &&Store| may_be_topic(store);
    let channels = state.channels.values().filter_map(|key| state.store(*key)).filter(made);
    let channels: Vec<Arc<str>> = channels.map(|store| Arc::clone(&store.name)).collect();
    let abroad = &mut state.federation.publications.local;
    abroad.due.extend(abroad.subscriptions.keys().chain(abroad.told.keys()).cloned());
    abroad.due.extend(channels);
}

/// Refuses a filter that is new here while the table of the network is half full. At its limit links would end.
pub(crate) fn check_filter_capacity(state: &State, filter: &str) -> Result<(), Refusal> {
    let is_crowded = !state.federation.peers.links.is_empty()
        && state.federation.routing.network.as_ref().is_some_and(Network::is_crowded);
    let is_known =
        || state.federation.publications.local.has_filter(filter) || state.channels.contains_key(filter);
    if !is_crowded || is_known() {
        return Ok(());
    }
    let text = "the network has reached its limit of topic filters, including recently removed ones: use fewer or shorter filters";
    Err(Refusal::new(Code::LimitReached, shorten(filter), text))
}

/// Whether a name is a plain topic, with subscribers here or at a linked broker.
pub(crate) fn is_network_topic(state: &State, name: &str) -> bool {
    let is_plain = state
        .channels
        .get(name)
        .is_none_or(|key| channel_mode::takes_publications(state, &state.stores[*key]));
    let is_wanted =
        |network: &Network| network.is_wanted(&Key::Topic(state.federation.publications.local.outward(name)));
    is_plain
        && (state.federation.publications.local.told.contains_key(name)
            || state.federation.routing.network.as_ref().is_some_and(is_wanted))
}

/// The warning for an operator who has defined a channel for such a topic.
pub(crate) fn closed_warning(name: &str) -> String {
    format!(
        "'{name}' is a channel here but a topic on linked brokers, so their publications don't arrive: create a join, or set can_send \
             on those brokers and can_receive on this one"
    )
}

/// A client subscribes to a topic. The log tells once if a defined channel keeps publications of linked brokers from it.
pub(crate) fn warn_if_closed(state: &mut State, key: StoreKey) {
    let store = &state.stores[key];
    if store.is_queue() || store.in_memory || may_be_topic(store) || state.federation.peers.links.is_empty() {
        return;
    }
    let is_meant = channel_switches::is_switched_on(state, store)
        || Switch::Receive.is_off(state, store)
        || !store.came_from.is_empty()
        || !settings::goes_abroad(state, &store.name);
    if !is_meant && state.federation.publications.closed.insert(key) {
        tracing::warn!(
            channel = %store.name,
            "a client subscribed to a topic that is a defined channel: to receive publications from linked brokers, create a \
             join, or set can_send on those brokers and can_receive on this one"
        );
    }
}

/// Whether subscribers here want publications of other brokers, and whether one of them is durable.
fn wants_from_abroad(state: &State, filter: &str) -> Interest {
    if !settings::goes_abroad(state, before_wildcards(filter)) {
        return Interest::None;
    }
    let (all, durable) =
        state.federation.publications.local.subscriptions.get(filter).copied().unwrap_or_default();
    let channel = state.channels.get(filter).and_then(|key| state.store(*key));
    let channel = channel.filter(|store| channel_mode::takes_publications(state, store) && !store.in_memory);
    let read = channel.is_some_and(channel_mode::has_subscribers);
    let kept = channel.and_then(Store::channel).is_some_and(|it| it.readers.objects > 0);
    match (all > 0 || read, durable > 0 || kept) {
        (false, _) => Interest::None,
        (true, false) => Interest::Volatile,
        (true, true) => Interest::Durable,
    }
}

/// Whether a publication goes to the neighbour of a join that reads `$topics`.
pub(crate) fn passes_topics(state: &State, join: &Join, event: &StoredEvent) -> bool {
    let may_leave = event.extra.as_ref().filter(|extra| !extra.is_local);
    may_leave.and_then(|extra| extra.topic.as_ref()).is_some_and(|topic| {
        state.fanout.filters.has(topic, &join.reader)
            && settings::goes_abroad(state, topic)
            && match join.keeps_for {
                Some(broker) => may_leave.is_some_and(|extra| {
                    custody::enters_here(state, extra, broker) && duplicates::is_owed(state, extra, broker)
                }),
                None => join.interested.as_ref().is_none_or(|to| {
                    let is_relayed = may_leave.is_some_and(|extra| extra.interest_hops > 0);
                    !(state.federation.is_leaf() && is_relayed)
                        && stand_in::delegate(state, topic, event.id).is_none_or(|(_, hub)| *hub == **to)
                        && lets_topic_pass(state, to, topic)
                        && !state.federation.has_been_at_foreign(to, event)
                }),
            }
    })
}

/// Whether the events of a channel or topic go to a broker as publications, because that subscribes to its name (INT-18).
pub(crate) fn is_published_to(state: &State, name: &str, broker: &str) -> bool {
    is_published_for(state, name, broker, &state.federation.publications.local.outward(name))
}

/// The filters with wildcards by which other brokers subscribe to a topic.
fn remote_wildcards<'s>(state: &'s State, name: &'s str) -> impl Iterator<Item = &'s str> {
    let publications = &state.federation.publications;
    publications.remote.filters().filter(move |filter| {
        postroad_topics::has_wildcards(filter)
            && publications.local.streams.heard(filter).iter().any(|it| postroad_topics::matches(it, name))
    })
}

/// Whether they go to a broker's wildcard subscribers, which need no channel there.
pub(crate) fn reaches_wildcards(state: &State, name: &str, broker: &str) -> bool {
    remote_wildcards(state, name).any(|filter| is_published_for(state, name, broker, filter))
}

/// Whether wildcard subscribers here ask other brokers for a topic.
pub(crate) fn has_wildcard_subscribers(state: &State, name: &str) -> bool {
    let mut told = state.federation.publications.local.told.keys();
    told.any(|filter| postroad_topics::has_wildcards(filter) && postroad_topics::matches(filter, name))
}

/// The other brokers that subscribe to a topic by its name, or also `by_wildcard`.
pub(crate) fn subscribed_brokers<'s>(
    state: &'s State,
    name: &'s str,
    by_wildcard: bool,
) -> BTreeSet<&'s str> {
    let publications = &state.federation.publications;
    let mut brokers: BTreeSet<&str> =
        publications.remote.brokers_of(&publications.local.outward(name)).collect();
    if by_wildcard {
        brokers
            .extend(remote_wildcards(state, name).flat_map(|filter| publications.remote.brokers_of(filter)));
    }
    brokers
}

/// The other brokers that announce a subscription to a topic by its name, whether or not a route admits it.
pub(crate) fn announcing_brokers<'s>(state: &'s State, name: &str) -> impl Iterator<Item = &'s str> {
    let key = Key::Topic(state.federation.publications.local.outward(name));
    state.federation.routing.network.iter().flat_map(move |network| {
        network.wanting(&key).into_iter().filter_map(|it| network.name(it.broker)).map(|name| &**name)
    })
}

fn is_published_for(state: &State, name: &str, broker: &str, filter: &str) -> bool {
    let mut next_hops = state.federation.publications.remote.next_hops(filter, broker);
    !Switch::Send.is_off_for(state, name)
        && settings::goes_abroad(state, name)
        && next_hops.any(|to| state.federation.is_connected(to) && lets_topic_pass(state, to, name))
}

/// The name of a join that has yet to copy an event of `$topics` for the subscribers of another broker.
pub(crate) fn join_owing<'s>(state: &'s State, store: StoreKey, event: &StoredEvent) -> Option<&'s str> {
    if state.fanout.log != Some(store) || state.federation.peers.links.is_empty() {
        return None;
    }
    state.readers_of_topic(store, event.id).into_iter().find_map(|reader| {
        let Who::Join(key) = state.readers[reader].who else { return None };
        let join = state.joins.get(&key).filter(|join| join.keeps_for.is_none())?;
        let is_owed = event.id >= state.join_position(key)
            && passes_topics(state, join, event)
            && !state.federation.came_from(join.interested.as_ref()?, event);
        is_owed.then_some(join.name.as_str())
    })
}

/// Whether a publication may go to a neighbour. Its subscribers' filters may match more than the links let through.
pub(crate) fn lets_topic_pass(state: &State, to: &str, topic: &str) -> bool {
    passes_to(state, to, topic, state.federation.is_leaf())
}

/// Whether a neighbour wants the publications of a topic, and may get them.
pub(crate) fn is_sent_to(state: &State, to: &str, topic: &str) -> bool {
    custody::topic_join(state, to).is_some_and(|join| state.fanout.filters.has(topic, &join.reader))
        && lets_topic_pass(state, to, topic)
}

/// Whether this broker's own filters or ACL entries keep a publication from a neighbour. `name` is its topic in the network.
pub(crate) fn is_withheld_from(state: &State, to: &str, name: &str) -> bool {
    !passes_to(state, to, &state.federation.publications.local.inward(name), false)
}

/// The same with the neighbour's filters, as far as they are known.
pub(crate) fn is_stopped_at_either_end(state: &State, to: &str, name: &str) -> bool {
    !passes_to(state, to, &state.federation.publications.local.inward(name), true)
}

fn passes_to(state: &State, to: &str, topic: &str, follows_peer_borders: bool) -> bool {
    let links = state
        .federation
        .peers
        .links
        .values()
        .filter(|link| link.neighbour_name() == Some(to) && link.sends());
    let crosses = |link: &Link| {
        let name = || state.federation.publications.local.outward(topic);
        // A hub's summary has wider filters than those by which it admits topics.
        let is_admitted = || {
            let admits =
                |it: &Border| [&it.send, &it.filters].iter().all(|rules| rules.may_pass_topics(&name()));
            link.peer_borders.is_empty() || link.peer_borders.iter().any(admits)
        };
        (link.limits.admits_all() || link.limits.crossing(DestinationKind::Topic, &name()) != Crossing::Never)
            && (!follows_peer_borders || is_admitted())
    };
    let mut links = links.peekable();
    (links.peek().is_none() || links.any(crosses)) && state.may_hear(to, topic)
}

impl LocalInterest {
    pub(super) fn check_invariants(&self) {
        for (all, durable) in self.subscriptions.values() {
            assert!(
                *all > 0 && durable <= all,
                "publication: a filter's durable subscriptions are among its subscriptions"
            );
        }
        for (filter, names) in &self.told {
            let has_filter = |name| self.names.get(name).is_some_and(|filters| filters.contains_key(filter));
            assert!(names.iter().all(has_filter), "publication: an announced name knows its filters");
        }
    }

    pub(super) fn weight(&self) -> usize {
        self.subscriptions.len() + self.told.len()
    }
}
