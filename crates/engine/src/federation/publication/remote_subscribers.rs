//! Subscribers at other brokers (HI-1, HI-9).
//!
//! For each neighbour that leads to some there is a join from `$topics` here to `$topics` there, with the filters of all of them.
//! So lost connections, order and duplicates are the join's business. The network's table forgets a broker that is away, and is empty
//! after a start. So the filters of durable subscriptions are on disk here, until their own broker says that they have ended.
//! A broker that is gone for good says nothing. So each broker tells for whom it keeps filters, and a way ends when the next
//! broker on it has given up: that begins where the link is deleted. The end of a way loses nothing, because `custody` holds a copy.
//!
//! When a better way appears, publications may still wait on the *old way*. They can't take the new one where that leads back to a
//! broker that they have passed. So each broker tells where its old ways lead, and they end one after the other, from the publisher on.

use crate::broker::Broker;
use crate::channel::fanout::TOPICS;
use crate::federation::flow::joins;
use crate::federation::peer::{activemq, roster};
use crate::federation::publication::custody::Rescue;
use crate::federation::publication::{custody, leaf_summary, order};
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::INTEREST_JOIN;
use crate::store::role::kept_queue;
use postroad_model::address::Address;
use postroad_model::id::{EventId, JoinKey};
use postroad_model::settings::JoinSettings;
use postroad_network::{Awaited, Key, Network};
use postroad_record::{MadeBy, Record};
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Filters that one turn looks at.
const FILTERS_PER_TURN: usize = 1_024;
/// Milliseconds for which an old way is used beside the new one, until all brokers agree about the ways.
const OVERLAP_MS: u64 = 5_000;

/// A broker with subscribers, and the neighbour on the way to it.
type Way = (String, String);

/// The interest of other brokers in topics.
#[derive(Debug, Default)]
pub(crate) struct RemoteInterest {
    /// The ways of each filter, by its name in the network.
    wanted: TrackedMap<Arc<str>, BTreeMap<Way, Use>>,
    /// For each neighbour the filters in the names of this broker, and how many ways need each.
    filed: BTreeMap<String, BTreeMap<String, u32>>,
    /// Filters to look at now, and with the next tick.
    due: BTreeSet<Arc<str>>,
    undecided: BTreeSet<Arc<str>>,
    all_due: bool,
    /// How many durable ways lead to each broker, and the brokers of which others have not been told that.
    awaited: BTreeMap<String, u32>,
    untold: BTreeSet<String>,
    /// The joins are to be looked at when all filters have been.
    joins_due: bool,
    /// Joins to neighbours that are left behind, while their publications are rescued.
    rescues: BTreeMap<JoinKey, Rescue>,
    /// Durable ways that are not known to be the best one, and their filters.
    old: BTreeMap<Way, BTreeSet<Arc<str>>>,
    pub(crate) summary: leaf_summary::Schedule,
}

#[derive(Clone, Copy, Debug)]
struct Use {
    durable: bool,
    replaced: Option<Replaced>,
}

/// What an old way has to take before it ends.
#[derive(Clone, Copy, Debug)]
struct Replaced {
    /// Since when there is a better way, and no other old way leads here.
    since: u64,
    /// The last publication that the better way may have missed.
    up_to: EventId,
    /// The last message of the join's transmission queue, once all those publications have been put there.
    queued: Option<EventId>,
}

/// The words of one broker about a filter.
struct Heard {
    durable: bool,
    /// The neighbour on the best way to it, if there is a way.
    via: Option<String>,
}

enum Fate {
    Unforwarded,
    Ends,
    Undecided,
}

impl RemoteInterest {
    /// The peers over which publications go to a broker that subscribes with exactly this filter.
    pub(crate) fn next_hops(&self, filter: &str, broker: &str) -> impl Iterator<Item = &str> {
        let ways = self.wanted.get(filter).into_iter().flat_map(BTreeMap::keys);
        ways.filter(move |(to, _)| to == broker).map(|(_, via)| via.as_str())
    }

    /// The brokers that subscribe with exactly this filter.
    pub(crate) fn brokers_of(&self, filter: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.wanted.get(filter).into_iter().flat_map(BTreeMap::keys).map(|(broker, _)| broker.as_str())
    }

    /// The filters of other brokers, by their names in the network.
    pub(crate) fn filters(&self) -> impl Iterator<Item = &str> {
        self.wanted.keys().map(|filter| &**filter)
    }

    /// A broker said something new about a filter.
    pub(crate) fn look_at(&mut self, filter: Arc<str>) {
        self.due.insert(filter);
    }

    /// Another broker has begun or ceased to keep publications for this one.
    pub(crate) fn look_at_broker(&mut self, broker: &str) {
        self.all_due |= self.awaits(broker);
    }

    /// Whether a durable way leads to a broker.
    pub(crate) fn awaits(&self, broker: &str) -> bool {
        self.awaited.contains_key(broker)
    }

    /// The brokers to which a durable way leads over a neighbour.
    pub(crate) fn durable_behind(&self, neighbour: &str) -> BTreeSet<&str> {
        let ways = self.wanted.values().flatten().filter(|((_, via), used)| used.durable && via == neighbour);
        ways.map(|((broker, _), _)| broker.as_str()).collect()
    }

    fn count_way(&mut self, broker: &str, begins: bool) {
        let before = self.awaited.remove(broker).unwrap_or(0);
        let count = if begins { before + 1 } else { before - 1 };
        self.awaited.extend((count > 0).then(|| (broker.to_owned(), count)));
        self.untold.extend((before == 0 || count == 0).then(|| broker.to_owned()));
    }

    fn note_old(&mut self, way: &Way, filter: &Arc<str>, is_old: bool) {
        let was_there = self.old.contains_key(way);
        if is_old {
            self.old.entry(way.clone()).or_default().insert(Arc::clone(filter));
        } else if self.old.get_mut(way).is_some_and(|filters| filters.remove(filter) && filters.is_empty()) {
            self.old.remove(way);
        }
        self.untold.extend((was_there != self.old.contains_key(way)).then(|| way.0.clone()));
    }

    /// The neighbours to which old ways to a broker lead.
    fn old_ways<'a>(&'a self, broker: &'a str) -> impl Iterator<Item = &'a str> {
        let ways = self.old.range((broker.to_owned(), String::new())..).map(|(way, _)| way);
        ways.take_while(move |(to, _)| to == broker).map(|(_, via)| via.as_str())
    }

    /// Links have changed.
    pub(crate) const fn look_at_all(&mut self) {
        self.all_due = true;
    }

    /// A second has passed.
    pub(crate) fn tick(&mut self) {
        self.due.append(&mut self.undecided);
        self.joins_due |= !self.rescues.is_empty();
    }

    /// Whether the ways follow the table.
    pub(crate) fn is_up_to_date(&self) -> bool {
        self.due.is_empty() && !self.all_due
    }

    /// The filters that have a durable way.
    pub(crate) fn durable_filters(&self) -> impl Iterator<Item = &Arc<str>> {
        self.wanted
            .iter()
            .filter(|(_, ways)| ways.values().any(|used| used.durable))
            .map(|(filter, _)| filter)
    }

    /// The filters by which publications go to a neighbour.
    pub(crate) fn filters_for(&self, neighbour: Option<&str>) -> impl Iterator<Item = &String> + use<'_> {
        neighbour.and_then(|to| self.filed.get(to)).into_iter().flat_map(BTreeMap::keys)
    }

    /// The durable part, for a checkpoint.
    pub(crate) fn visit(&self, sink: &mut Sink<'_>) {
        sink.each(&self.wanted, |filter, ways, visit| {
            ways.iter()
                .filter(|(_, used)| used.durable)
                .for_each(|(way, _)| visit(record(filter, way.clone(), true)));
        });
    }
}

fn record(filter: &str, (broker, via): Way, wanted: bool) -> Record {
    Record::TopicWanted { filter: filter.to_owned(), broker, via, wanted }
}

/// The name of the join that takes publications to a neighbour.
pub(crate) fn join_name(to: &str) -> String {
    format!("{INTEREST_JOIN}{to}/{TOPICS}")
}

/// Sends neighbours what they and the brokers behind them want from now on; whether there is more to do.
pub(crate) fn follow_topics(broker: &mut Broker) -> bool {
    if std::mem::take(&mut broker.storage.state.federation.publications.remote.all_due) {
        roster::follow_brokers(&mut broker.storage);
        let State { federation, .. } = &mut broker.storage.state;
        (federation.publications.remote.all_due, federation.publications.remote.joins_due) = (false, true);
        federation.publications.remote.due.extend(federation.peers.rosters.filters().cloned());
        let keys =
            federation.routing.network.iter().flat_map(|network| network.all_demand()).map(|(key, ..)| key);
        let told = keys.filter(|key| matches!(key, Key::Topic(_))).map(Key::name);
        let due = &mut federation.publications.remote.due;
        due.extend(told.chain(federation.publications.remote.wanted.keys()).cloned());
    }
    for _ in 0..FILTERS_PER_TURN {
        let Some(filter) = broker.storage.state.federation.publications.remote.due.pop_first() else { break };
        let is_decided = roster::follow_rosters(broker, &filter);
        let storage = &mut broker.storage;
        if !is_decided {
            storage.state.federation.publications.remote.undecided.insert(Arc::clone(&filter));
        }
        Follower { storage, filter }.follow();
        storage.state.federation.publications.remote.summary.is_due = true;
        storage.work.end_long_step();
    }
    let storage = &mut broker.storage;
    storage.store_widened_positions();
    tell_awaited(&mut storage.state);
    let distant = &mut storage.state.federation.publications.remote;
    let more = !distant.due.is_empty();
    // A retirement goes through the same queues.
    if more || !distant.joins_due || !broker.storage.state.federation.peers.retirements.is_empty() {
        return more;
    }
    review_topic_joins(broker);
    let distant = &mut broker.storage.state.federation.publications.remote;
    distant.joins_due = distant.rescues.values().any(|rescue| !rescue.is_blocked);
    distant.joins_due
}

fn review_topic_joins(here: &mut Broker) {
    let mut rescues = std::mem::take(&mut here.storage.state.federation.publications.remote.rescues);
    let log = here.storage.state.fanout.log.and_then(|log| here.storage.state.store(log));
    for key in log.map(|log| log.joins_out.clone()).unwrap_or_default() {
        let join = here.storage.state.joins.get(&key).filter(|join| join.keeps_for.is_none());
        let Some(to) = join.and_then(|join| join.interested.as_deref()) else { continue };
        let has_ways =
            here.storage.state.federation.publications.remote.filters_for(Some(to)).next().is_some();
        if has_ways || !here.storage.state.federation.is_left_behind(to) {
            // It may have waited for its neighbour to log in.
            here.storage.work.schedule(Task::Join(key));
            continue;
        }
        let federation = &here.storage.state.federation;
        let hub = federation.default_link().and_then(|link| link.neighbour_name()).map(str::to_owned);
        if here.storage.state.federation.is_leaf() && hub.is_none() {
            continue;
        }
        let mut rescue = rescues.remove(&key).unwrap_or_else(|| {
            tracing::info!(%to, "last link to a peer deleted: its pending publications are kept for the brokers that have subscribers");
            Rescue::default()
        });
        rescue.is_blocked = false;
        let has_more = joins::join_queue(&here.storage.state, key).is_some_and(|queue| match &hub {
            Some(hub) => custody::rescue_to_hub(here, queue, hub, &mut rescue),
            None => custody::rescue(here, queue, &mut rescue),
        });
        if has_more {
            here.storage.state.federation.publications.remote.rescues.insert(key, rescue);
        } else {
            here.end_join(key);
            let state = &mut here.storage.state;
            custody::kept_queues(state)
                .into_iter()
                .for_each(|(broker, _)| state.federation.publications.receipts.note_cut(broker));
        }
    }
}

/// Brings the ways of one filter in line with the network's table.
struct Follower<'a> {
    storage: &'a mut Storage,
    filter: Arc<str>,
}

impl Follower<'_> {
    fn follow(&mut self) {
        let heard = self.heard();
        let wanted = &self.storage.state.federation.publications.remote.wanted;
        let ways = wanted.get(&self.filter).cloned().unwrap_or_default();
        for (way, Use { durable, .. }) in ways {
            let fate = self.fate(&way, durable, heard.get(&way.0));
            let best = heard.get(&way.0).and_then(|heard| heard.via.as_ref());
            let is_old = durable && !matches!(fate, Fate::Ends) && best != Some(&way.1);
            self.storage.state.federation.publications.remote.note_old(&way, &self.filter, is_old);
            match fate {
                Fate::Unforwarded => {}
                Fate::Ends => {
                    // At a leaf it ends some time after its link, and may have been the last one of a join.
                    self.storage.state.federation.publications.remote.joins_due |=
                        self.storage.state.federation.has_been_leaf();
                    self.storage.record(record(&self.filter, way, false), durable);
                }
                Fate::Undecided => {
                    let undecided = &mut self.storage.state.federation.publications.remote.undecided;
                    undecided.insert(Arc::clone(&self.filter));
                }
            }
        }
        for (broker, Heard { durable, via }) in heard {
            let Some(via) = via else { continue };
            if !self.storage.state.join_index.by_name.contains_key(&join_name(&via)) {
                tracing::info!(to = %via, "started forwarding topics to a peer that has subscribers");
                let to = Address { name: TOPICS.to_owned(), broker: Some(via.clone()), ..Address::default() };
                make_topic_join(self.storage, &via, to.to_string());
            }
            let way = (broker, via);
            match self.use_of(&way) {
                Some(used) => used.replaced = None,
                None => {
                    // Until the disk has room, the way is in memory. Each tick makes it anew.
                    let waits = durable && self.storage.state.runtime.disk.is_full;
                    self.storage
                        .state
                        .federation
                        .publications
                        .remote
                        .undecided
                        .extend(waits.then(|| Arc::clone(&self.filter)));
                    self.storage.record(record(&self.filter, way, true), durable && !waits);
                }
            }
        }
    }

    fn use_of(&mut self, way: &Way) -> Option<&mut Use> {
        self.storage.state.federation.publications.remote.wanted.get_mut(&self.filter)?.get_mut(way)
    }

    /// The brokers that want the filter, by name.
    fn heard(&mut self) -> BTreeMap<String, Heard> {
        // Each hub must stamp all publications of a leaf, also if a cheaper route to it leads over another hub (docs/adr/0016).
        let feeds_each_hub = self.storage.state.federation.is_leaf();
        let (federation, key) = (&mut self.storage.state.federation, Key::Topic(Arc::clone(&self.filter)));
        let demand = federation.routing.network.iter().flat_map(|network| network.wanting(&key));
        let demand: Vec<_> = demand.map(|demand| (demand.broker, demand.wanted.durable)).collect();
        let words = |(broker, durable)| {
            let is_hub = feeds_each_hub && federation.sending_link(broker).is_some();
            let network = federation.routing.network.as_mut()?;
            let name = network.name(broker)?.to_string();
            let next =
                network.next_hop(broker, &[], Some(&key), 0).map(|next| if is_hub { broker } else { next });
            let via =
                next.and_then(|next| federation.sending_link(next)?.neighbour_name().map(str::to_owned));
            // Of the ids of an ActiveMQ broker that of a link here counts, unless another one knows of a durable subscription.
            let rank = (
                via.is_some(),
                !broker.is_foreign(),
                broker.is_foreign() && durable,
                broker.is_foreign() && next == Some(broker),
            );
            Some((rank, (name, Heard { durable, via })))
        };
        let mut heard: Vec<_> = demand.into_iter().filter_map(words).collect();
        // A broker that was set up anew counts, and not its namesake that is gone.
        heard.sort_by_key(|(rank, _)| *rank);
        heard.into_iter().map(|(_, heard)| heard).collect()
    }

    fn fate(&mut self, way @ (broker, via): &Way, durable: bool, heard: Option<&Heard>) -> Fate {
        let federation = &self.storage.state.federation;
        let is_left = federation.is_left_behind(via);
        let is_covered = || federation.peers.rosters.covers(broker, &self.filter);
        match heard {
            _ if federation.peers.rosters.is_retired(broker) => Fate::Ends,
            _ if durable && broker == via && federation.peers.activemq.keeps(via, &self.filter) => {
                Fate::Unforwarded
            }
            // Another hub must get the publications first.
            _ if durable && is_left && federation.is_leaf() => self.fate_behind_summary(way),
            _ if (is_left || federation.peers.rosters.renamed(broker).is_some())
                && (!durable || is_covered()) =>
            {
                Fate::Ends
            }
            // Nothing else keeps its publications: it is from before there were rosters.
            None if is_left => self.fate_of_left(broker),
            Some(heard) if durable && !heard.durable && federation.has_been_leaf() => {
                if self.is_settled() {
                    Fate::Ends
                } else {
                    Fate::Undecided
                }
            }
            Some(heard) if heard.durable != durable => Fate::Ends,
            Some(heard) if heard.via.as_ref() == Some(via) => Fate::Unforwarded,
            Some(heard) if heard.via.is_some() && !federation.is_cut_off(via) => self.fate_of_replaced(way),
            _ if !durable => Fate::Ends,
            // While its link is down, publications come that others have sent this way only.
            Some(_) => Fate::Unforwarded,
            None if !federation.has_been_leaf() => self.fate_of_unheard(way),
            // Only a hub itself tells its summary.
            None if federation.is_leaf() && federation.is_cut_off(via) => Fate::Unforwarded,
            None => match self.fate_of_unheard(way) {
                Fate::Ends => self.fate_behind_summary(way),
                other => other,
            },
        }
    }

    fn is_settled(&mut self) -> bool {
        self.storage.state.federation.routing.network.as_mut().is_some_and(Network::is_settled)
    }

    /// A way that a hub's summary replaces, or one for a summary that is replaced. Its successors have other filters, so it ends only
    /// after all of them are known.
    fn fate_behind_summary(&mut self, way: &Way) -> Fate {
        if self.is_settled() { self.fate_of_replaced(way) } else { Fate::Undecided }
    }

    /// The table does not have the filter of a durable way. Its broker decides, or in its absence the neighbour.
    fn fate_of_unheard(&mut self, (broker, via): &Way) -> Fate {
        let Some(network) = self.storage.state.federation.routing.network.as_mut() else {
            return Fate::Unforwarded;
        };
        // A link over which ActiveMQ only sends knows nothing of its subscribers.
        let mut speaks = |name| {
            network
                .broker(name)
                .filter(|id| !id.is_foreign() || network.next_hop(*id, &[], None, 0).is_some())
        };
        let Some(decides) = speaks(broker).or_else(|| speaks(via)) else {
            return Fate::Unforwarded;
        };
        if network.awaiting(broker).any(|(keeper, _)| keeper == decides) {
            Fate::Unforwarded
        } else if network.is_complete(decides) {
            Fate::Ends
        } else {
            Fate::Undecided
        }
    }

    /// An old way ends when its neighbour has all publications that the new one did not get.
    fn fate_of_replaced(&mut self, way: &Way) -> Fate {
        let state = &self.storage.state;
        let (now, last) =
            (state.now.mono, state.fanout.log.and_then(|log| state.store(log)).map_or(0, Store::last_id));
        let join = state.join_index.by_name.get(&join_name(&way.1)).copied();
        let next = join.map_or(EventId::MAX, |join| state.join_position(join));
        // Behind a link that only receives they wait until it sends again, and no further ones are to join them.
        let sending = join.filter(|_| state.federation.peers.send_to(&way.1));
        let queue = sending.and_then(|join| state.store(joins::join_queue(state, join)?));
        let oldest_queued = queue.and_then(|queue| queue.log.first()).map(|entry| entry.event().id);
        let last_queued = queue.map_or(0, Store::last_id);
        let is_fed = is_fed_by_old_way(&mut self.storage.state, &way.0);
        let Some(used) = self.use_of(way) else { return Fate::Unforwarded };
        let anew = Replaced { since: now, up_to: last, queued: None };
        let replaced = used.replaced.get_or_insert(anew);
        if is_fed && used.durable {
            *replaced = anew;
        }
        if now < replaced.since.saturating_add(OVERLAP_MS) {
            replaced.up_to = last;
            return Fate::Undecided;
        }
        if next <= replaced.up_to {
            return Fate::Undecided;
        }
        let queued = *replaced.queued.get_or_insert(last_queued);
        if oldest_queued.is_some_and(|oldest| oldest <= queued) { Fate::Undecided } else { Fate::Ends }
    }

    /// A way whose neighbour is left behind ends only on the word of its own broker.
    fn fate_of_left(&mut self, broker: &str) -> Fate {
        let federation = &mut self.storage.state.federation;
        let name = federation.peers.rosters.renamed(broker).unwrap_or(broker);
        let Some(network) = federation.routing.network.as_mut() else { return Fate::Unforwarded };
        let Some(id) = network.broker(name) else { return Fate::Unforwarded };
        if network.is_complete(id) { Fate::Ends } else { Fate::Undecided }
    }
}

/// Makes the join from `$topics` that takes the filters filed under `to`, unless it is there.
pub(crate) fn make_topic_join(storage: &mut Storage, to: &str, destination: String) {
    let name = join_name(to);
    if storage.state.join_index.by_name.contains_key(&name) {
        return;
    }
    let source = storage.topic_log();
    let last = storage.state.store(source).map_or(0, Store::last_id);
    let cursor = order::new_hub::begin(storage, to).map_or(last, |cursor| cursor.min(last));
    let settings = JoinSettings {
        source: TOPICS.to_owned(),
        destination,
        allow_missing: true,
        ..JoinSettings::default()
    };
    let (join, made_by) = (JoinKey(storage.state.join_index.next_key), MadeBy::Broker);
    storage.record(Record::JoinCreated { join, name, source, settings, cursor, made_by }, true);
}

/// Publications wait for a neighbour from now on, although it has not asked for them yet. [`queue_for`] makes their join.
pub(crate) fn begin_way(storage: &mut Storage, filter: &str, neighbour: &str) {
    storage.record(record(filter, (neighbour.to_owned(), neighbour.to_owned()), true), true);
}

/// The transmission queue of the publications for a neighbour to which a way leads.
pub(crate) fn queue_for(storage: &mut Storage, neighbour: &str) -> Option<postroad_model::id::StoreKey> {
    let to = Address { name: TOPICS.to_owned(), broker: Some(neighbour.to_owned()), ..Address::default() };
    make_topic_join(storage, neighbour, to.to_string());
    let join = *storage.state.join_index.by_name.get(&join_name(neighbour))?;
    joins::open_join_queue(storage, join, &to)
}

/// Ends the ways to a broker and over it.
pub(crate) fn end_ways_of(storage: &mut Storage, broker: &str) {
    activemq::end_subscriptions(storage, broker);
    let all = storage.state.federation.publications.remote.wanted.iter();
    let all = all.flat_map(|(filter, ways)| ways.iter().map(move |(way, used)| (filter, way, used.durable)));
    let its = all.filter(|(_, (to, via), _)| to == broker || via == broker);
    for (filter, way, durable) in
        its.map(|(filter, way, durable)| (Arc::clone(filter), way.clone(), durable)).collect::<Vec<_>>()
    {
        storage.state.federation.publications.remote.note_old(&way, &filter, false);
        storage.record(record(&filter, way, false), durable);
    }
}

/// A join begins or ends: publications look for its reader by the filters of its neighbour.
pub(crate) fn file_join(storage: &mut Storage, key: JoinKey, begins: bool) {
    let State { joins, federation, fanout, .. } = &mut storage.state;
    let Some(join) = joins.get(&key).filter(|join| Some(join.source) == fanout.log) else { return };
    for filter in federation.publications.remote.filters_for(join.interested.as_deref()) {
        if begins {
            fanout.filters.insert(filter, join.reader);
        } else {
            fanout.filters.remove(filter, &join.reader);
        }
    }
}

/// Tells the network for which brokers publications are kept here.
fn tell_awaited(state: &mut State) {
    let Some(network) = state.federation.routing.network.as_mut() else { return };
    let distant = &mut state.federation.publications.remote;
    for broker in std::mem::take(&mut distant.untold) {
        let awaited = Awaited { old_routes: distant.old_ways(&broker).map(Arc::from).collect() };
        let value = distant.awaited.contains_key(&broker).then(|| awaited.into());
        network.set(Key::Awaited(broker.into()), value, state.now.mono);
    }
}

/// Whether another broker's old way to `broker` leads here, or to a broker that can't say where its own lead. Old ways that
/// form a circle don't wait for each other.
fn is_fed_by_old_way(state: &mut State, broker: &str) -> bool {
    let Some(network) = state.federation.routing.network.as_mut() else { return false };
    let named = |(keeper, it): (_, &Awaited)| Some((network.name(keeper)?.clone(), it.old_routes.to_vec()));
    let mut old: BTreeMap<Arc<str>, Vec<Arc<str>>> = network.awaiting(broker).filter_map(named).collect();
    let mut further: Vec<Arc<str>> =
        state.federation.publications.remote.old_ways(broker).map(Arc::from).collect();
    while let Some(next) = further.pop() {
        further.extend(old.remove(&next).into_iter().flatten());
    }
    let mut is_silent = |name: &str| network.broker(name).is_none_or(|id| !network.is_complete(id));
    old.values().flatten().any(|via| **via == *state.settings.name || is_silent(via))
}

/// A way begins, durable or not, or ends.
pub(crate) fn apply_wanted(state: &mut State, filter: &str, way: &Way, wanted: bool, durable: bool) {
    let distant = &mut state.federation.publications.remote;
    let ways = distant.wanted.entry(filter.into()).or_default();
    let before = ways.remove(way);
    ways.extend(wanted.then(|| (way.clone(), Use { durable, replaced: None })));
    if ways.is_empty() {
        distant.wanted.remove(filter);
    }
    let is_kept = wanted && durable;
    if before.is_some_and(|used| used.durable) != is_kept {
        distant.count_way(&way.0, is_kept);
    }
    if before.is_some() != wanted {
        file_wanted(state, filter, &way.1, wanted);
    }
}

/// Takes all filters out before the streams change, or puts them in again.
pub(crate) fn file_all_wanted(state: &mut State, begins: bool) {
    let wanted = std::mem::take(&mut state.federation.publications.remote.wanted);
    for (filter, ways) in wanted.iter() {
        ways.keys().for_each(|(_, via)| file_wanted(state, filter, via, begins));
    }
    state.federation.publications.remote.wanted = wanted;
    let rosters = state.federation.peers.rosters.all.iter();
    let kept = rosters.flat_map(|(id, roster)| roster.filters.iter().map(|filter| (*id, Arc::clone(filter))));
    for (broker, filter) in kept.collect::<Vec<_>>() {
        file_wanted(state, &filter, &kept_queue(broker), begins);
    }
}

/// The filters here for which publications go over a neighbour, and that no roster has.
pub(crate) fn unkept_filters(state: &State, broker: &str) -> Vec<String> {
    let is_unkept = |filter: &str, ways: &BTreeMap<Way, Use>| {
        let mut durable = ways.iter().filter(|((_, via), used)| used.durable && via == broker);
        durable.any(|((to, _), _)| !state.federation.peers.rosters.covers(to, filter))
    };
    let unkept =
        state.federation.publications.remote.wanted.iter().filter(|(filter, ways)| is_unkept(filter, ways));
    unkept.flat_map(|(filter, _)| state.federation.publications.local.streams.heard(filter)).collect()
}

/// Counts a filter for the join of a neighbour, or of a queue of kept publications.
pub(crate) fn file_wanted(state: &mut State, told: &str, via: &str, begins: bool) {
    let join = state.join_index.by_name.get(&join_name(via)).and_then(|key| state.joins.get(key));
    if begins && !state.fanout.absent.is_empty() {
        state.fanout.absent.widened.extend(join.map(|join| join.key));
    }
    let reader = join.map(|join| join.reader);
    let filed = state.federation.publications.remote.filed.entry(via.to_owned()).or_default();
    for filter in state.federation.publications.local.streams.heard(told) {
        let before = filed.remove(&filter).unwrap_or(0);
        let count = if begins { before + 1 } else { before.saturating_sub(1) };
        match reader {
            Some(reader) if count == 0 => drop(state.fanout.filters.remove(&filter, &reader)),
            Some(reader) if before == 0 => drop(state.fanout.filters.insert(&filter, reader)),
            _ => {}
        }
        filed.extend((count > 0).then_some((filter, count)));
    }
}

impl RemoteInterest {
    pub(super) fn check_invariants(&self, state: &State) {
        assert!(
            self.wanted.values().all(|ways| !ways.is_empty()),
            "publication: a wanted filter has a route"
        );
        let mut counts = self.filed.values().flat_map(BTreeMap::values).chain(self.awaited.values());
        assert!(counts.all(|count| *count > 0), "publication: unused filters and brokers are forgotten");
        // A neighbour gets only the publications that match the filters of its join.
        for join in
            state.fanout.log.iter().flat_map(|log| &state.stores[*log].joins_out).map(|key| &state.joins[key])
        {
            for filter in
                self.filters_for(join.interested.as_deref()).filter(|it| !postroad_topics::has_wildcards(it))
            {
                let matches = state.fanout.filters.has(filter, &join.reader);
                assert!(matches, "publication: a peer's join matches the topics that it wants");
            }
        }
    }

    pub(super) fn weight(&self) -> usize {
        self.wanted.len() + self.filed.values().map(BTreeMap::len).sum::<usize>()
    }
}
