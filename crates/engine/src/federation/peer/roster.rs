//! Rosters: the stored facts about each broker that this one has heard of (docs/adr/0009).
//!
//! The network's table forgets a broker that is away. A roster stays: it has the broker's id, its present and former names, and the
//! filters of its durable subscriptions. A filter ends on the word of its own broker, or when an operator retires that broker.

use crate::broker::Broker;
use crate::federation::Federation;
use crate::federation::flow::sender;
use crate::federation::publication::known_channels;
use crate::federation::publication::rebuilt_hub;
use crate::federation::publication::{custody, remote_subscribers};
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::kept_queue;
use postroad_model::id::BrokerId;
use postroad_network::{Capabilities, Feature, Key, MAX_BROKERS, MAX_TABLE, Network};
use postroad_record::Record;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Brokers that are remembered, retired ones too.
const MAX_ROSTERS: usize = 4 * MAX_BROKERS;
/// Former names that are remembered of one broker.
const MAX_FORMER: usize = 64;

/// One broker.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    pub(crate) name: String,
    /// Names that lead to it until another broker takes them, oldest first.
    pub(crate) former: Vec<String>,
    /// Rises when the broker is retired, and when it comes back all the same: it is odd while the broker is retired.
    pub(crate) term: u32,
    /// The filters of its durable subscriptions, by their names in the network.
    pub(crate) filters: BTreeSet<Arc<str>>,
    /// The monotonic time at which each filter was added, if that was since the start.
    pub(crate) learned_at: BTreeMap<Arc<str>, u64>,
    /// The monotonic time at which the last link to it went down; 0 if none has since the start.
    pub(crate) lost_at: u64,
}

impl Roster {
    pub(crate) const fn is_retired(&self) -> bool {
        self.term % 2 == 1
    }

    fn record(&self, id: BrokerId) -> Record {
        Record::BrokerKnown { id, name: self.name.clone(), former: self.former.clone(), term: self.term }
    }
}

/// The meaning of a broker's name. Of several meanings the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Named {
    Retired,
    Former(BrokerId),
    Present,
}

/// All rosters, this broker's own too. That one has no filters.
#[derive(Debug, Default)]
pub(crate) struct Rosters {
    pub(crate) all: BTreeMap<BrokerId, Roster>,
    names: BTreeMap<String, Named>,
    /// The brokers that have each filter.
    holders: BTreeMap<Arc<str>, BTreeSet<BrokerId>>,
    /// Bytes of all filters.
    bytes: usize,
    /// This broker was set up anew, and the one that had its name is not retired.
    pub(crate) has_predecessor: bool,
    /// The same, or that one is retired.
    pub(crate) had_predecessor: bool,
    /// Rises with each change.
    pub(crate) changes: u64,
    /// The brokers in the network's table that keep publications and give receipts.
    pub(crate) keepers: BTreeSet<BrokerId>,
    /// The leaves in the network's table. They give receipts, but their hubs keep their publications.
    pub(crate) leaves: BTreeSet<BrokerId>,
}

impl Rosters {
    /// The name that a broker has now, if this is a former one.
    pub(crate) fn renamed(&self, name: &str) -> Option<&str> {
        match self.names.get(name)? {
            Named::Former(id) => Some(&self.all.get(id)?.name),
            Named::Present | Named::Retired => None,
        }
    }

    /// All names that brokers have or had.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.names.keys().map(String::as_str)
    }

    /// Whether a broker has this name, here or away.
    pub(crate) fn is_present(&self, name: &str) -> bool {
        self.names.get(name) == Some(&Named::Present)
    }

    /// Whether another broker has the same name as this one, as after a replacement.
    pub(crate) fn has_namesake(&self, broker: BrokerId) -> bool {
        let Some(roster) = self.all.get(&broker) else { return false };
        self.all.iter().any(|(id, other)| *id != broker && other.name == roster.name)
    }

    /// Whether only retired brokers had this name.
    pub(crate) fn is_retired(&self, name: &str) -> bool {
        self.names.get(name) == Some(&Named::Retired)
    }

    /// Whether a roster has this filter for a broker of this name, present or former.
    pub(crate) fn covers(&self, name: &str, filter: &str) -> bool {
        let name = self.renamed(name).unwrap_or(name);
        self.holders.get(filter).into_iter().flatten().any(|id| self.all[id].name == name)
    }

    /// The filters of all rosters.
    pub(crate) fn filters(&self) -> impl Iterator<Item = &Arc<str>> {
        self.holders.keys()
    }

    /// The name of a broker; its id if it has no roster.
    pub(crate) fn name_of(&self, id: BrokerId) -> String {
        self.all.get(&id).map_or_else(|| id.to_string(), |roster| roster.name.clone())
    }

    /// For a checkpoint.
    pub(crate) fn visit(&self, visit: &mut dyn FnMut(Record)) {
        for (&broker, roster) in &self.all {
            visit(roster.record(broker));
            for filter in &roster.filters {
                visit(Record::FilterKept { broker, filter: filter.to_string(), kept: true });
            }
        }
    }

    /// Applies [`Record::BrokerKnown`].
    pub(crate) fn apply_known(&mut self, id: BrokerId, name: String, former: Vec<String>, term: u32) {
        let is_new = !self.all.contains_key(&id);
        let roster = self.all.entry(id).or_default();
        (roster.name, roster.former, roster.term) = (name, former, term);
        self.changes += 1;
        if !is_new {
            self.names.clear();
        }
        for (&id, roster) in if is_new { self.all.range(id..=id) } else { self.all.range(..) } {
            let (own, former) = if roster.is_retired() {
                (Named::Retired, Named::Retired)
            } else {
                (Named::Present, Named::Former(id))
            };
            for (name, meaning) in
                roster.former.iter().map(|name| (name, former)).chain([(&roster.name, own)])
            {
                let known = self.names.entry(name.clone()).or_insert(meaning);
                *known = meaning.max(*known);
            }
        }
    }
}

impl Federation {
    /// Whether links connect a broker with this one now.
    pub(in crate::federation) fn is_there(&mut self, broker: BrokerId) -> bool {
        self.routing.network.as_mut().is_some_and(|network| network.is_joined(broker))
            || self.peers.conn_to(broker).is_some()
    }

    /// The broker that is there under the name of one that is not: that one was set up anew.
    pub(in crate::federation) fn heir_of(&mut self, broker: BrokerId) -> Option<BrokerId> {
        if self.is_there(broker) {
            return None;
        }
        self.routing.network.as_mut()?.broker(&self.peers.rosters.all.get(&broker)?.name)
    }

    /// Whether a broker is the peer of a link, or the best route to it leads over that peer.
    pub(in crate::federation) fn is_behind_link(&mut self, link: &str, broker: BrokerId) -> bool {
        let next = self.routing.network.as_mut().and_then(|network| network.next_hop(broker, &[], None, 0));
        let peer = self.peers.named(link).and_then(|it| it.peer().or(it.met.as_ref().map(|(_, id)| *id)));
        peer.is_some_and(|peer| peer == broker || Some(peer) == next)
    }

    /// Whether the data of a broker is gone for good: it was retired, or set up anew.
    pub(in crate::federation) fn is_gone(&mut self, broker: BrokerId) -> bool {
        let is_retired = self.peers.rosters.all.get(&broker).is_some_and(Roster::is_retired);
        (is_retired && !self.is_there(broker)) || self.heir_of(broker).is_some()
    }

    /// Whether nothing can reach a neighbour under this name any more: its links were deleted, or it was renamed or retired.
    pub(in crate::federation) fn is_left_behind(&self, neighbour: &str) -> bool {
        let is_over =
            self.peers.rosters.renamed(neighbour).is_some() || self.peers.rosters.is_retired(neighbour);
        !self.peers.may_lead_to(neighbour) || (is_over && !self.is_connected(neighbour))
    }
}

/// Notes whether a roster has this broker's name and another id.
pub(crate) fn note_predecessor(state: &mut State) {
    let (own, rosters) = (BrokerId(state.broker_id), &mut state.federation.peers.rosters);
    let mut others = rosters.all.iter().filter(|(id, it)| **id != own && it.name == state.settings.name);
    rosters.had_predecessor = others.clone().next().is_some();
    rosters.has_predecessor = others.any(|(_, roster)| !roster.is_retired());
}

/// Applies [`Record::FilterKept`].
pub(crate) fn apply_filter_kept(state: &mut State, broker: BrokerId, filter: &str, kept: bool) {
    let rosters = &mut state.federation.peers.rosters;
    let Some(roster) = rosters.all.get_mut(&broker) else { return };
    if roster.filters.contains(filter) == kept {
        return;
    }
    let filter: Arc<str> = filter.into();
    let holders = rosters.holders.entry(Arc::clone(&filter)).or_default();
    if kept {
        roster.filters.insert(Arc::clone(&filter));
        holders.insert(broker);
        rosters.bytes += filter.len();
    } else {
        roster.filters.remove(&filter);
        roster.learned_at.remove(&filter);
        holders.remove(&broker);
        rosters.bytes -= filter.len();
        if holders.is_empty() {
            rosters.holders.remove(&filter);
        }
    }
    rosters.changes += 1;
    let is_kept_for_any = rosters.holders.contains_key(&filter);
    state.federation.publications.order.stamps.note_filter(&filter, is_kept_for_any);
    remote_subscribers::file_wanted(state, &filter, &kept_queue(broker), kept);
}

/// Publishes this broker's entry [`Key::Capabilities`], which depends on its topic objects.
pub(crate) fn announce_capabilities(state: &mut State) {
    let capabilities = Capabilities::new(|feature| match feature {
        Feature::StandIn => state.federation.publications.shared.stand_in.is_asking(),
        Feature::LocalTopics => crate::topic::settings::has_local_topics(state),
        Feature::VirtualTopics => state.settings.has_virtual_topics,
    });
    if let Some(network) = state.federation.routing.network.as_mut() {
        network.set(Key::Capabilities, Some(capabilities.into()), state.now.mono);
    }
}

/// Links have changed: remembers the brokers that are there, and tells them that this one keeps publications.
pub(crate) fn follow_brokers(storage: &mut Storage) {
    if storage.state.federation.peers.links.is_empty() {
        return;
    }
    let own = BrokerId(storage.state.broker_id);
    note_predecessor(&mut storage.state);
    announce_capabilities(&mut storage.state);
    let federation = &mut storage.state.federation;
    let Some(network) = federation.routing.network.as_mut() else { return };
    federation.peers.rosters.keepers = network.holders(&Key::Capabilities).collect();
    federation.peers.rosters.leaves = network.leaves().collect();
    let mut there: Vec<BrokerId> = network.brokers().collect();
    // Other leaves come into a leaf's view and leave it, which says nothing about them.
    let is_passing = |id| federation.routing.leaf.is_some() && federation.peers.rosters.leaves.contains(&id);
    there.retain(|id| *id == own || (network.is_joined(*id) && !is_passing(*id)));
    let named = there.into_iter().filter_map(|id| Some((id, Arc::clone(network.name(id)?))));
    // A neighbour has said its name itself, and the table may still have its former one.
    let named: Vec<_> = named.filter(|(_, name)| !name.is_empty()).collect();
    let neighbours = federation.peers.by_peer();
    let as_said = |(id, name): (BrokerId, Arc<str>)| {
        let said = neighbours.get(&id).and_then(|federation| federation[0].neighbour_name());
        (id, said.unwrap_or(&name).to_owned(), said.is_some())
    };
    for (id, name, is_neighbour) in named.into_iter().map(as_said).collect::<Vec<_>>() {
        meet(storage, id, &name, is_neighbour);
    }
}

/// A broker is there under this name.
pub(crate) fn meet(storage: &mut Storage, id: BrokerId, name: &str, is_neighbour: bool) {
    if id.is_foreign() {
        return;
    }
    let federation = &storage.state.federation;
    let known = federation.peers.rosters.all.get(&id);
    if known.is_some_and(|known| known.name == name && !known.is_retired()) {
        return;
    }
    let mut met = federation.peers.links.values().filter_map(|link| link.met.as_ref());
    let met = met.find(|(before, its_id)| *its_id == id && before != name).map(|(before, _)| before);
    if met.is_some() && storage.state.knows_users() && !is_neighbour {
        // A login proves a name. Nobody further away gets the messages of a neighbour by naming its id.
        return;
    }
    let before = known.map(|known| &known.name).or(met).filter(|before| *before != name).cloned();
    let (mut former, term) = known.map_or((Vec::new(), 0), |known| (known.former.clone(), known.term));
    if term % 2 == 1 {
        tracing::warn!(broker = %name, "a broker that was retired has reconnected to the network");
    }
    former.retain(|former| former != name);
    former.extend(before.clone());
    if known.is_none() {
        rebuilt_hub::note_successor(storage, name);
    }
    remember(storage, id, name, former, term.saturating_add(term % 2));
    if let Some(before) = before {
        tracing::warn!(broker = %name, %before, "a broker was renamed: its former name is now an alias");
        turn_flows(storage);
    }
}

/// Writes a roster's head, unless there are too many.
pub(crate) fn remember(storage: &mut Storage, id: BrokerId, name: &str, mut former: Vec<String>, term: u32) {
    let all = &storage.state.federation.peers.rosters.all;
    if all.len() >= MAX_ROSTERS && !all.contains_key(&id) {
        tracing::error!(broker = %name, limit = MAX_ROSTERS, "limit of known brokers reached: publications are not stored for this \
             broker's subscribers");
        return;
    }
    former.drain(..former.len().saturating_sub(MAX_FORMER));
    storage.record(Record::BrokerKnown { id, name: name.to_owned(), former, term }, true);
    storage.state.federation.routing.offline_rosters.tell_again(id);
    storage.state.federation.publications.remote.look_at_all();
    storage.state.federation.routing.interest.look_at_all();
}

/// Sets the term of a broker that has a roster.
pub(crate) fn set_term(storage: &mut Storage, id: BrokerId, term: u32) {
    let Some(known) = storage.state.federation.peers.rosters.all.get(&id).filter(|known| known.term != term)
    else {
        return;
    };
    let (name, former) = (known.name.clone(), known.former.clone());
    remember(storage, id, &name, former, term);
}

/// The name of a retired broker leads to another one from now on.
pub(crate) fn pass_name(storage: &mut Storage, name: &str, to: BrokerId) {
    let Some(known) = storage.state.federation.peers.rosters.all.get(&to) else { return };
    if known.name != name && !known.former.iter().any(|former| former == name) {
        let (own, term) = (known.name.clone(), known.term);
        let former = known.former.iter().cloned().chain([name.to_owned()]).collect();
        remember(storage, to, &own, former, term);
    }
}

/// Flows go on under a neighbour's new name. It knows them by their queues, and so can say what it has of the messages in doubt.
/// The name can be known before the old connection is seen to be dead, so this is tried again and again.
pub(crate) fn turn_flows(storage: &mut Storage) {
    let federation = &storage.state.federation;
    let flows = federation.flows.outflows.values().filter(|flow| flow.attachment.is_none());
    let turned = flows.filter(|flow| flow.target.is_some() || !flow.given.is_empty()).filter_map(|old| {
        let rosters = &federation.peers.rosters;
        let to =
            rosters.renamed(&old.to).filter(|name| federation.flows.flow_of(old.queue, name).is_none())?;
        let (queue, target, sent, told) = (old.queue, old.target.clone(), old.sent, old.told);
        Some(Record::FlowMade { flow: old.key, queue, to: to.to_owned(), target, sent, told })
    });
    let turned: Vec<Record> = turned.collect();
    if !turned.is_empty() {
        turned.into_iter().for_each(|record| storage.record(record, true));
        sender::wake_links(storage);
    }
}

/// Brings the rosters in line with what the network's table says of a filter; false if it must be looked at again.
pub(crate) fn follow_rosters(here: &mut Broker, filter: &Arc<str>) -> bool {
    let storage = &mut here.storage;
    if storage.state.federation.is_leaf() {
        rebuilt_hub::follow_own_filter(storage, filter);
    }
    let (federation, key) = (&mut storage.state.federation, Key::Topic(Arc::clone(filter)));
    let Some(network) = federation.routing.network.as_mut().filter(|network| !network.is_leaf()) else {
        return true;
    };
    let durable = network.wanting(&key).into_iter().filter(|demand| demand.wanted.durable);
    let mut modes: Vec<_> =
        durable.map(|demand| (demand.broker, demand.wanted.names_open_channel())).collect();
    let durable: BTreeSet<BrokerId> = modes.iter().map(|(broker, _)| *broker).collect();
    let holders = federation.peers.rosters.holders.get(filter).cloned().unwrap_or_default();
    let mut new: Vec<BrokerId> = durable.difference(&holders).copied().collect();
    new.retain(|id| network.next_hop(*id, &[], Some(&key), 0).is_some());
    let mut silent: Vec<BrokerId> = holders.difference(&durable).copied().collect();
    silent.retain(|id| network.is_joined(*id));
    let (mut ended, unsure): (Vec<_>, Vec<_>) = silent.into_iter().partition(|id| network.is_complete(*id));
    // A broker that was set up anew takes the filter over.
    let is_taken_over = |id: &&BrokerId| federation.heir_of(**id).is_some_and(|heir| durable.contains(&heir));
    ended.extend(holders.iter().filter(is_taken_over));
    modes.retain(|(id, is_open)| {
        (holders.contains(id) || new.contains(id))
            && known_channels::is_open(&storage.state, *id, filter) != *is_open
    });
    if storage.state.runtime.disk.is_full {
        return modes.is_empty() && new.is_empty() && ended.is_empty() && unsure.is_empty();
    }
    new.into_iter().for_each(|broker| _ = keep_filter(storage, broker, filter));
    let holders = storage.state.federation.peers.rosters.holders.get(filter);
    modes.retain(|(id, _)| holders.is_some_and(|it| it.contains(id)));
    for (broker, is_open) in modes.into_iter().chain(ended.iter().map(|id| (*id, false))) {
        known_channels::follow(here, broker, filter, is_open);
    }
    ended.into_iter().for_each(|broker| end_filter(&mut here.storage, broker, filter));
    unsure.is_empty()
}

/// At a leaf: stops keeping publications for the filters from before it was one, as soon as its hubs get them.
pub(crate) fn hand_over_filters(storage: &mut Storage) {
    let State { federation, .. } = &mut storage.state;
    if !federation.peers.rosters.holders.is_empty()
        && federation.publications.remote.is_up_to_date()
        && federation.routing.network.as_mut().is_some_and(Network::is_settled)
    {
        for (filter, brokers) in federation.peers.rosters.holders.clone() {
            brokers.into_iter().for_each(|broker| end_filter(storage, broker, &filter));
            storage.work.end_long_step();
        }
    }
}

/// From now on publications are kept for a filter of a broker. Returns whether that is new.
pub(crate) fn keep_filter(storage: &mut Storage, broker: BrokerId, filter: &str) -> bool {
    let rosters = &storage.state.federation.peers.rosters;
    let roster = rosters.all.get(&broker);
    let Some(roster) = roster.filter(|it| !it.is_retired() && !it.filters.contains(filter)) else {
        return false;
    };
    if rosters.bytes + filter.len() > MAX_TABLE {
        tracing::error!(broker = %roster.name, filter, "too many topic filters from other brokers: run 'postroad broker retire' for \
             brokers that no longer exist");
        return false;
    }
    custody::begin_keeping(storage, broker);
    storage.record(Record::FilterKept { broker, filter: filter.to_owned(), kept: true }, true);
    let State { federation, now, .. } = &mut storage.state;
    federation
        .peers
        .rosters
        .all
        .entry(broker)
        .and_modify(|it| _ = it.learned_at.insert(filter.into(), now.mono));
    federation.routing.offline_rosters.tell_again(broker);
    true
}

pub(crate) fn end_filter(storage: &mut Storage, broker: BrokerId, filter: &str) {
    storage.record(Record::FilterKept { broker, filter: filter.to_owned(), kept: false }, true);
    known_channels::note(storage, broker, &filter.into(), false);
}

impl Rosters {
    pub(super) fn check_invariants(&self) {
        let mut filters = 0;
        let mut bytes = 0;
        for (id, roster) in &self.all {
            assert!(self.names.contains_key(&roster.name), "peer: a roster is found by its name");
            for filter in &roster.filters {
                assert!(
                    self.holders.get(filter).is_some_and(|it| it.contains(id)),
                    "peer: a roster is found by its filters"
                );
                filters += 1;
                bytes += filter.len();
            }
        }
        assert_eq!(
            self.holders.values().map(BTreeSet::len).sum::<usize>(),
            filters,
            "peer: each holder has its filter"
        );
        assert_eq!(self.bytes, bytes, "peer: the size of the filters is counted");
    }
}
