//! The durable facts in the state: how a record changes them, how a checkpoint writes them, and which ones a salvage keeps.
//!
//! All three name every kind, so a new kind does not compile until each handles it.

use crate::state::State;
use crate::storage::Storage;
use crate::topic::mq;
use crate::{definition, federation};
use postroad_model::definition::Noun;
use postroad_model::id::{BrokerId, EventId, ObjectKey};
use postroad_record::{
    ClockSteps, Delegation, Fact, FactKey, FileSettings, KnownChannel, KnownInstance, KnownLink, Leftover,
    Place, RawFact, Record, RedeliveryDelay, ResendBatch, SubscriptionGeneration, Upgrade, UserIdentity,
};
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The facts that hold. [`Fact`] describes each.
#[derive(Debug, Default)]
pub(crate) struct Facts {
    pub(crate) configured: BTreeMap<(Noun, String), FileSettings>,
    pub(crate) behaviour: Option<String>,
    pub(crate) upgrade: Option<Upgrade>,
    /// `State::clock_steps` has the steps in effect, which are none during replay.
    pub(crate) clock_steps: Option<ClockSteps>,
    pub(crate) file_users: Vec<String>,
    pub(crate) disowned: BTreeMap<String, SubscriptionGeneration>,
    pub(crate) resends: BTreeMap<Arc<str>, Vec<ResendBatch>>,
    pub(crate) instances: BTreeMap<String, Vec<KnownInstance>>,
    pub(crate) refused_peers: BTreeMap<String, String>,
    pub(crate) replaced: BTreeSet<BrokerId>,
    pub(crate) is_rebuilt: bool,
    pub(crate) is_suspended: bool,
    pub(crate) backfilled: BTreeSet<BrokerId>,
    pub(crate) hub_filters: BTreeSet<(BrokerId, String)>,
    pub(crate) known_channels: TrackedMap<(Arc<str>, BrokerId), KnownChannel>,
    pub(crate) closings: BTreeMap<BrokerId, u64>,
    pub(crate) outdated_hubs: BTreeSet<BrokerId>,
    pub(crate) routing_peers: BTreeSet<(String, BrokerId)>,
    pub(crate) new_hubs: BTreeSet<String>,
    pub(crate) delegation: Option<Delegation>,
    pub(crate) resolved_homes: BTreeSet<String>,
    pub(crate) delays: TrackedMap<(Place, EventId), RedeliveryDelay>,
    pub(crate) identities: BTreeMap<String, UserIdentity>,
    pub(crate) leftovers: BTreeMap<ObjectKey, Leftover>,
    pub(crate) missed: BTreeMap<(ObjectKey, String), Range<EventId>>,
    pub(crate) temporary_queues: TrackedMap<String, String>,
    pub(crate) known_links: TrackedMap<(BrokerId, Arc<str>), KnownLink>,
    pub(crate) subscribers: TrackedMap<ObjectKey, String>,
    pub(crate) former_grants: BTreeMap<String, String>,
    pub(crate) denied_topics: BTreeMap<String, Vec<String>>,
    unknown: BTreeMap<FactKey, RawFact>,
}

impl Storage {
    /// Records a fact in the current step.
    pub(crate) fn record_fact(&mut self, fact: Fact) {
        self.record(fact.into(), true);
    }

    pub(super) fn apply_fact(&mut self, fact: Fact) {
        let facts = &mut self.state.facts;
        // A key has one value, whether or not this release can read it.
        if !facts.unknown.is_empty() {
            facts.unknown.remove(RawFact::from(fact.clone()).key());
        }
        match fact {
            Fact::Configured { noun, name, settings } => put(&mut facts.configured, (noun, name), settings),
            Fact::Behaviour(release) => facts.behaviour = release,
            Fact::Upgraded(upgrade) => facts.upgrade = upgrade,
            Fact::ClockSteps(steps) => facts.clock_steps = steps,
            Fact::FileUsers(users) => facts.file_users = users,
            Fact::Disowned { subscription, generation } => put(&mut facts.disowned, subscription, generation),
            Fact::Resends { queue, batches } => {
                put(&mut facts.resends, queue.into(), (!batches.is_empty()).then_some(batches));
            }
            Fact::Advertised { name, settings } => {
                federation::apply_advertised(&mut self.state, &name, settings);
            }
            Fact::Instances { name, instances } => {
                put(&mut facts.instances, name, (!instances.is_empty()).then_some(instances));
            }
            Fact::RefusedPeer { link, peer } => put(&mut facts.refused_peers, link, peer),
            Fact::Replaced { broker, holds } => include(&mut facts.replaced, broker, holds),
            Fact::Rebuilt(holds) => facts.is_rebuilt = holds,
            Fact::Suspended(holds) => facts.is_suspended = holds,
            Fact::Backfilled { broker, holds } => include(&mut facts.backfilled, broker, holds),
            Fact::HubFilter { hub, filter, holds } => include(&mut facts.hub_filters, (hub, filter), holds),
            Fact::KnownChannel { broker, name, channel } => {
                put_tracked(&mut facts.known_channels, (name.into(), broker), channel);
            }
            Fact::Closings { hub, count } => put(&mut facts.closings, hub, count),
            Fact::OutdatedHub { hub, holds } => include(&mut facts.outdated_hubs, hub, holds),
            Fact::RoutedByPeer { channel, peer, holds } => {
                include(&mut facts.routing_peers, (channel, peer), holds);
            }
            Fact::NewHub { name, holds } => include(&mut facts.new_hubs, name, holds),
            Fact::Delegation(delegation) => facts.delegation = delegation,
            Fact::HomeResolved { subscription, holds } => {
                include(&mut facts.resolved_homes, subscription, holds);
            }
            Fact::UserIdentity { principal, identity } => put(&mut facts.identities, principal, identity),
            Fact::Leftover { object, leftover } => put(&mut facts.leftovers, object, leftover),
            Fact::Missed { object, filter, range } => put(&mut facts.missed, (object, filter), range),
            Fact::MqiAttributes(attributes) => mq::attributes::apply(self, attributes),
            Fact::Delayed { place, event, delay } => put_tracked(&mut facts.delays, (place, event), delay),
            Fact::TemporaryQueue { name, user } => put_tracked(&mut facts.temporary_queues, name, user),
            Fact::KnownLink { broker, name, link } => {
                put_tracked(&mut facts.known_links, (broker, name.into()), link.map(|it| *it));
            }
            Fact::Subscriber { object, user } => put_tracked(&mut facts.subscribers, object, user),
            Fact::FormerGrant { entry, principal } => put(&mut facts.former_grants, entry, principal),
            Fact::DeniedTopics { entry, topics } => {
                put(&mut facts.denied_topics, entry.clone(), (!topics.is_empty()).then_some(topics));
                self.state.index_branches(&entry);
            }
            Fact::Unknown(raw) => {
                if let Some(removal) = raw.removal() {
                    self.apply_fact(removal);
                    self.state.facts.unknown.insert(raw.key().clone(), raw);
                }
            }
        }
    }

    /// After a salvage: drops the facts about lost things. `lost_state` says that a part of a checkpoint is lost.
    pub(crate) fn salvage_facts(&mut self, lost_state: bool) {
        std::mem::take(&mut self.state.facts).visit(&mut Sink::direct(&mut |record| {
            if let Record::Fact(fact) = record
                && survives_salvage(&self.state, &fact, lost_state)
            {
                self.apply_fact(*fact);
            }
        }));
    }
}

impl Facts {
    /// Visits the facts of a checkpoint. MQI attributes are written with their definitions.
    pub(super) fn visit(&self, sink: &mut Sink<'_>) {
        sink.few(|visit| self.visit_few(&mut |fact| visit(fact.into())));
        sink.each(&self.delays, |&(place, event), &delay, visit| {
            visit(Fact::Delayed { place, event, delay: Some(delay) }.into());
        });
        sink.each(&self.temporary_queues, |name, user, visit| {
            visit(Fact::TemporaryQueue { name: name.clone(), user: Some(user.clone()) }.into());
        });
        sink.each(&self.subscribers, |&object, user, visit| {
            visit(Fact::Subscriber { object, user: Some(user.clone()) }.into());
        });
        sink.each(&self.known_links, |(broker, name), link, visit| {
            let link = Some(Box::new(link.clone()));
            visit(Fact::KnownLink { broker: *broker, name: name.to_string(), link }.into());
        });
        sink.each(&self.known_channels, |(name, broker), &channel, visit| {
            visit(
                Fact::KnownChannel { broker: *broker, name: name.to_string(), channel: Some(channel) }.into(),
            );
        });
    }

    /// The facts of which a broker has at most one.
    fn single(&self) -> impl Iterator<Item = Fact> {
        let all = [
            self.behaviour.is_some().then(|| Fact::Behaviour(self.behaviour.clone())),
            self.upgrade.is_some().then_some(Fact::Upgraded(self.upgrade)),
            self.clock_steps.is_some().then(|| Fact::ClockSteps(self.clock_steps.clone())),
            (!self.file_users.is_empty()).then(|| Fact::FileUsers(self.file_users.clone())),
            self.is_rebuilt.then_some(Fact::Rebuilt(true)),
            self.is_suspended.then_some(Fact::Suspended(true)),
            self.delegation.is_some().then(|| Fact::Delegation(self.delegation.clone())),
        ];
        all.into_iter().flatten()
    }

    fn visit_few(&self, visit: &mut dyn FnMut(Fact)) {
        let Self {
            configured,
            behaviour: _,
            upgrade: _,
            clock_steps: _,
            file_users: _,
            disowned,
            resends,
            instances,
            refused_peers: _,
            replaced: _,
            is_rebuilt: _,
            is_suspended: _,
            backfilled: _,
            hub_filters: _,
            known_channels: _,
            closings: _,
            outdated_hubs: _,
            routing_peers: _,
            new_hubs: _,
            delegation: _,
            resolved_homes,
            delays: _,
            identities,
            leftovers,
            missed,
            temporary_queues: _,
            known_links: _,
            subscribers: _,
            former_grants,
            denied_topics,
            unknown,
        } = self;
        self.single().for_each(&mut *visit);
        for (subscription, generation) in disowned {
            visit(Fact::Disowned { subscription: subscription.clone(), generation: Some(*generation) });
        }
        for ((noun, name), settings) in configured {
            visit(Fact::Configured { noun: *noun, name: name.clone(), settings: Some(settings.clone()) });
        }
        for (queue, batches) in resends {
            visit(Fact::Resends { queue: queue.to_string(), batches: batches.clone() });
        }
        for (name, instances) in instances {
            visit(Fact::Instances { name: name.clone(), instances: instances.clone() });
        }
        self.visit_peers(visit);
        for subscription in resolved_homes {
            visit(Fact::HomeResolved { subscription: subscription.clone(), holds: true });
        }
        for (principal, identity) in identities {
            visit(Fact::UserIdentity { principal: principal.clone(), identity: Some(identity.clone()) });
        }
        for (&object, leftover) in leftovers {
            visit(Fact::Leftover { object, leftover: Some(leftover.clone()) });
        }
        for ((object, filter), range) in missed {
            visit(Fact::Missed { object: *object, filter: filter.clone(), range: Some(range.clone()) });
        }
        for (entry, principal) in former_grants {
            visit(Fact::FormerGrant { entry: entry.clone(), principal: Some(principal.clone()) });
        }
        for (entry, topics) in denied_topics {
            visit(Fact::DeniedTopics { entry: entry.clone(), topics: topics.clone() });
        }
        unknown.values().cloned().map(Fact::Unknown).for_each(visit);
    }

    /// The facts about linked brokers.
    fn visit_peers(&self, visit: &mut dyn FnMut(Fact)) {
        for (link, peer) in &self.refused_peers {
            visit(Fact::RefusedPeer { link: link.clone(), peer: Some(peer.clone()) });
        }
        for &broker in &self.replaced {
            visit(Fact::Replaced { broker, holds: true });
        }
        for &broker in &self.backfilled {
            visit(Fact::Backfilled { broker, holds: true });
        }
        for (hub, filter) in &self.hub_filters {
            visit(Fact::HubFilter { hub: *hub, filter: filter.clone(), holds: true });
        }
        for (&hub, &count) in &self.closings {
            visit(Fact::Closings { hub, count: Some(count) });
        }
        for &hub in &self.outdated_hubs {
            visit(Fact::OutdatedHub { hub, holds: true });
        }
        for (channel, peer) in &self.routing_peers {
            visit(Fact::RoutedByPeer { channel: channel.clone(), peer: *peer, holds: true });
        }
        for name in &self.new_hubs {
            visit(Fact::NewHub { name: name.clone(), holds: true });
        }
    }

    /// Logs the facts that have no effect in this release.
    pub(super) fn warn_of_unknown(&self) {
        if let Some(first) = self.unknown.keys().next() {
            tracing::warn!(
                count = self.unknown.len(),
                ?first,
                "the data has state that this release can't read: it is kept, and has no effect"
            );
        }
    }
}

fn survives_salvage(state: &State, fact: &Fact, lost_state: bool) -> bool {
    match fact {
        // With this fact, the next start would take a lost definition for a deleted one, and not create it again.
        Fact::Configured { noun, name, .. } => {
            let may_be_lost = lost_state || matches!(noun, Noun::Queue | Noun::Channel);
            !may_be_lost || definition::exists(state, *noun, name)
        }
        // A broker that has lost its id is its own successor, and owes every broker another backfill.
        Fact::Backfilled { .. } => state.broker_id != [0; 16],
        // A new `$topics` gives the ids of the range to other publications.
        Fact::Delegation(_) => state.fanout.log.is_some(),
        Fact::Leftover { object, .. } | Fact::Missed { object, .. } | Fact::Subscriber { object, .. } => {
            state.objects.contains_key(object)
        }
        Fact::Behaviour(_)
        | Fact::Upgraded(_)
        | Fact::UserIdentity { .. }
        | Fact::ClockSteps(_)
        | Fact::FileUsers(_)
        | Fact::Disowned { .. }
        | Fact::Resends { .. }
        | Fact::RefusedPeer { .. }
        | Fact::Replaced { .. }
        | Fact::Rebuilt(_)
        | Fact::Suspended(_)
        | Fact::HubFilter { .. }
        | Fact::KnownChannel { .. }
        | Fact::Closings { .. }
        | Fact::OutdatedHub { .. }
        | Fact::RoutedByPeer { .. }
        | Fact::NewHub { .. }
        | Fact::HomeResolved { .. }
        | Fact::MqiAttributes(_)
        | Fact::Advertised { .. }
        | Fact::Instances { .. }
        | Fact::Delayed { .. }
        | Fact::TemporaryQueue { .. }
        | Fact::KnownLink { .. }
        | Fact::FormerGrant { .. }
        | Fact::DeniedTopics { .. }
        | Fact::Unknown(_) => true,
    }
}

fn put<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn put_tracked<K: Ord + Clone, V>(map: &mut TrackedMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}

fn include<T: Ord>(set: &mut BTreeSet<T>, item: T, is_included: bool) {
    if is_included {
        set.insert(item);
    } else {
        set.remove(&item);
    }
}
