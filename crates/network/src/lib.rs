//! Which brokers are linked, what their consumers want, and the way to each of them.
//!
//! **What it is.** A table that is replicated to every broker of a network. Each broker publishes which of its links are up,
//! and which queues, topics and channels have consumers there. Neighbours copy these entries and pass them on. [`Network`] is
//! one broker's copy, and answers questions from it.
//!
//! **How to use it.**
//! - *Publish* changes of this broker with [`set`](Network::set). Report connected neighbours with
//!   [`attach`](Network::attach) and [`detach`](Network::detach).
//! - *Exchange* messages: while a neighbour is [`waiting`](Network::waiting) and its control link has credit, send what
//!   [`say`](Network::say) returns. Pass received messages to [`hear`](Network::hear). Call [`tick`](Network::tick) once a
//!   second. [`Control`] encodes and decodes messages; decoding is safe for any bytes.
//! - *Ask* which brokers want a destination ([`demand`](Network::demand)), how long the way over a link is
//!   ([`way`](Network::way)), and which neighbour is next on the way to a broker ([`next_hop`](Network::next_hop)).
//!   [`topology`](Network::topology) and [`changed`](Network::changed) tell when the answers may have changed.
//!
//! ```
//! use postroad_model::{definition::LinkSettings, id::BrokerId};
//! use postroad_network::{Key, LinkState, Network, Value, Wanted};
//!
//! # use std::sync::Arc;
//! let (a, b) = (BrokerId([1; 16]), BrokerId([2; 16]));
//! let (mut at_a, mut at_b) = (Network::new(a, "A", 1), Network::new(b, "B", 1));
//! let link = |to| Some(Value::Link(Arc::new(LinkState::new(to, &LinkSettings::default()))));
//! at_a.set(Key::Link("a-b".into()), link(b), 0);
//! at_b.set(Key::Link("b-a".into()), link(a), 0);
//! at_b.set(Key::Queue("orders".into()), Some(Value::Wanted(Wanted::new(2, []))), 0);
//! at_a.attach(b);
//! at_b.attach(a);
//! // In real life the messages cross a link.
//! loop {
//!     let (from_a, from_b) = (at_a.say(b), at_b.say(a));
//!     if from_a.is_none() && from_b.is_none() {
//!         break;
//!     }
//!     from_a.into_iter().try_for_each(|say| at_b.hear(a, say, 0))?;
//!     from_b.into_iter().try_for_each(|say| at_a.hear(b, say, 0))?;
//! }
//! let orders = Key::Queue("orders".into());
//! let demand = at_a.demand(&orders);
//! assert_eq!((demand[0].broker, demand[0].wanted.consumers), (b, 2));
//! assert_eq!(at_a.way("a-b", b, &[], Some(&orders)).map(|way| way.priority), Ok(-5));
//! # Ok::<(), postroad_network::Fault>(())
//! ```
//!
//! A *leaf* ([`new_leaf`](Network::new_leaf)) has only the part of the table that concerns it, which its neighbours select.
//!
//! [`ownership`] builds on the table: it decides which broker serves an exclusive queue or a message group.
//!
//! **What it guarantees.** A change reaches all brokers as fast as the links carry it. After lost messages or a partition the
//! tables are equal again within some 10 seconds. Brokers that can't be reached are ignored at once, and forgotten after a
//! minute.
//!
//! **What is not in it.** Messages, queues, credit; connections and their states; which consumers count. It has no clock:
//! times are milliseconds of any clock that never goes back.

mod capabilities;
mod defined_links;
mod entries;
mod entry;
mod foreign;
mod gate;
mod graph;
mod hub;
mod leaf;
mod leaves;
mod lookup;
pub mod ownership;
pub mod register;
mod role;
mod say;
mod selection;
mod session;
mod subscriptions;
mod table;
#[cfg(test)]
mod tests;
mod ways;
mod wire;

pub use capabilities::{Capabilities, Feature};
pub use defined_links::LastState;
pub use entry::{
    Awaited, Key, LinkState, MAX_COPY_BYTES, MAX_QUEUE_SELECTOR_BYTES, MAX_SELECTOR_BYTES, MAX_SELECTORS,
    Name, Reach, Retains, Value, Wanted,
};
pub use foreign::{MAX_PATHS, temporary_key, temporary_of};
pub use hub::Summary;
pub use role::{Role, Watch};
pub use say::{Changes, Control, Holds, Origin, Part, Say, Version, View};
pub use session::SessionClaim;
pub use subscriptions::Redact;
pub use table::{Fault, MAX_BROKERS, MAX_TABLE};
pub use ways::{NoWay, Way};
pub use wire::{Encoded, MAX_CONTROL, MAX_RULES};

use postroad_model::definition::SUBSCRIPTION_QUEUE;
use postroad_model::id::BrokerId;
use std::collections::BTreeSet;
use table::Table;
use ways::Ways;

/// How often neighbours compare their tables, in milliseconds.
const COMPARE_EVERY: u64 = 10_000;
/// The heartbeats between two comparisons of tables that have not changed.
const IDLE_HEARTBEATS: u64 = 10;

/// A broker that wants a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand<'a> {
    /// The broker.
    pub broker: BrokerId,
    /// The demand of its consumers.
    pub wanted: &'a Wanted,
}

/// One broker's copy of the table, and the ways from it.
#[derive(Debug)]
pub struct Network {
    own: BrokerId,
    /// Links, queues and topics of all brokers.
    wide: Table,
    /// Channels of this broker and of its neighbours.
    near: Table,
    ways: Ways,
    compared: u64,
    /// The latest time of a tick or of a message.
    now: u64,
    /// The views of the neighbours that are leaves.
    hub: hub::Hub,
    /// The views that this broker holds, if it is a leaf.
    leaf: Option<leaf::Leaf>,
}

impl Network {
    /// The table of a broker that has just started. `incarnation` must rise with each start.
    #[must_use]
    pub fn new(own: BrokerId, name: &str, incarnation: u64) -> Self {
        Self {
            own,
            wide: Table::new(Reach::Wide, own, name, incarnation),
            near: Table::new(Reach::Near, own, name, incarnation),
            ways: Ways::default(),
            compared: 0,
            now: 0,
            hub: hub::Hub::default(),
            leaf: None,
        }
    }

    fn table(&mut self, reach: Reach) -> &mut Table {
        match reach {
            Reach::Wide => &mut self.wide,
            Reach::Near => &mut self.near,
        }
    }

    /// Publishes an entry of this broker, or withdraws it (`None`). After a start, publish everything before the first
    /// neighbour is attached: then no entry disappears for a moment.
    pub fn set(&mut self, key: Key, value: Option<Value>, now: u64) {
        debug_assert!(
            value.as_ref().is_none_or(|it| matches!(it, Value::Wanted(_)) == key.is_demand()),
            "{key:?}"
        );
        self.table(key.reach()).set(key, value, now);
    }

    /// Gives some of this broker's entries a new version, so that they are sent to every broker again.
    pub fn republish(&mut self, is_meant: impl Fn(&Key) -> bool, now: u64) {
        let own = self.wide.entries.broker(self.own).into_iter().flat_map(|own| own.since(0));
        let meant = own.filter(|(_, key, _)| is_meant(key));
        let entries: Vec<_> =
            meant.filter_map(|(_, key, value)| Some((key.clone(), value?.clone()))).collect();
        for (key, value) in entries {
            self.wide.set(key.clone(), None, now);
            self.wide.set(key, Some(value), now);
        }
    }

    /// Whether the table has half of its greatest size: clients should add nothing to it.
    #[must_use]
    pub const fn is_crowded(&self) -> bool {
        self.wide.entries.bytes() > MAX_TABLE / 2
    }

    /// A neighbour is connected. To use the link for messages, publish it with [`set`](Self::set).
    pub fn attach(&mut self, neighbour: BrokerId) {
        self.wide.attach(neighbour, false);
        self.near.attach(neighbour, false);
        self.hub.detach(neighbour);
        if let Some(leaf) = &mut self.leaf {
            leaf.attach(neighbour);
        }
    }

    /// Sets the heartbeat interval of an attached neighbour in milliseconds. A long one makes comparisons rare while nothing changes.
    pub fn set_heartbeat(&mut self, neighbour: BrokerId, heartbeat: u64) {
        let rounds = heartbeat.saturating_mul(IDLE_HEARTBEATS) / COMPARE_EVERY;
        self.wide.set_idle_rounds(neighbour, rounds);
        self.near.set_idle_rounds(neighbour, rounds);
    }

    /// A neighbour is no longer connected.
    pub fn detach(&mut self, neighbour: BrokerId) {
        self.wide.detach(neighbour);
        self.near.detach(neighbour);
        self.hub.detach(neighbour);
        if let Some(leaf) = &mut self.leaf {
            leaf.detach(neighbour, &mut self.wide.entries, self.own, self.now);
        }
    }

    /// Neighbours for which [`say`](Self::say) has a message.
    #[must_use]
    pub fn waiting(&self) -> BTreeSet<BrokerId> {
        let views = self.hub.waiting().chain(self.leaf.iter().flat_map(leaf::Leaf::waiting));
        self.wide.waiting().chain(self.near.waiting()).chain(views).collect()
    }

    /// The next message for a neighbour, usually at most 32 KiB.
    pub fn say(&mut self, to: BrokerId) -> Option<Say> {
        let version = self.wide.entries.version(self.own);
        let request = self.leaf.as_mut().and_then(|leaf| leaf.say(to, version)).map(Say::Holds);
        request
            .or_else(|| self.wide.say(to))
            .or_else(|| self.hub.say(to).map(Say::View))
            .or_else(|| self.near.say(to))
    }

    /// Handles a message of a neighbour.
    ///
    /// # Errors
    /// If the message contradicts itself, or the table is full. It had no effect, and the link should be closed.
    pub fn hear(&mut self, from: BrokerId, say: Say, now: u64) -> Result<(), Fault> {
        self.now = now;
        match say {
            Say::Holds(holds) => self.hub.hear_request(from, holds).then_some(()).ok_or(Fault::WrongRole),
            Say::View(view) => self.leaf.as_mut().ok_or(Fault::WrongRole)?.hear(
                from,
                view,
                &mut self.wide.entries,
                self.own,
                now,
            ),
            Say::Sum { reach, .. } | Say::Versions { reach, .. } | Say::Changes { reach, .. } => {
                if reach == Reach::Wide {
                    self.hub.hear_table(from, matches!(say, Say::Sum { .. }));
                }
                self.table(reach).hear(from, say, now)
            }
        }
    }

    /// Removes old entries, and compares the table with those of the neighbours (NET-204). Call it once a second.
    pub fn tick(&mut self, now: u64) {
        self.now = now;
        self.hub.tick(now);
        if let Some(leaf) = &mut self.leaf {
            leaf.tick(&mut self.wide.entries, self.own, now);
        }
        self.refresh();
        let graph = &self.ways.graph;
        // A leaf forgets a broker when its hubs do.
        self.wide.tidy(now, |id| self.leaf.is_some() || graph.is_joined(id));
        self.near.tidy(now, |id| graph.is_neighbour(id));
        if now.saturating_sub(self.compared) >= COMPARE_EVERY {
            self.compared = now;
            self.wide.compare_all();
            self.near.compare_all();
            self.leaf.iter_mut().for_each(leaf::Leaf::ask_again);
        }
    }

    fn refresh(&mut self) {
        self.ways.refresh(&self.wide.entries, self.own);
    }

    /// Whether another broker has an entry with this key, whether it can be reached or not.
    #[must_use]
    pub fn is_wanted(&self, key: &Key) -> bool {
        self.holders(key).next().is_some()
    }

    /// Other brokers that have demand with exactly this key, whether they can be reached or not.
    pub fn wanting(&self, key: &Key) -> Vec<Demand<'_>> {
        debug_assert!(key.is_demand(), "{key:?}");
        let demand = self.wide.entries.holders(key).filter_map(|(broker, value)| match value {
            Value::Wanted(wanted) if broker != self.own => Some(Demand { broker, wanted }),
            _ => None,
        });
        demand.collect()
    }

    /// Whether all entries of a broker have arrived. Only then a missing entry means something.
    #[must_use]
    pub fn is_complete(&self, broker: BrokerId) -> bool {
        self.wide.entries.is_complete(broker)
    }

    /// Other brokers that want a queue, topic filter or channel and can be reached, sorted by name.
    /// For a channel, only direct neighbours count.
    pub fn demand(&mut self, of: &Key) -> Vec<Demand<'_>> {
        self.refresh();
        let graph = &self.ways.graph;
        let is_near = of.reach() == Reach::Near;
        let entries = if is_near { &self.near.entries } else { &self.wide.entries };
        let reached = |id| if is_near { graph.is_neighbour(id) } else { graph.is_reached(id) };
        let mut demand: Vec<_> = entries
            .holders(of)
            .filter_map(|(broker, value)| match value {
                Value::Wanted(wanted) if broker != self.own && reached(broker) => {
                    Some(Demand { broker, wanted })
                }
                _ => None,
            })
            .collect();
        demand.sort_by_key(|demand| graph.rank(demand.broker));
        demand
    }

    /// Brokers that a link in any direction connects with this one, sorted by name.
    pub fn neighbours(&mut self) -> Vec<BrokerId> {
        self.refresh();
        self.ways.graph.neighbours().collect()
    }

    /// Whether a broker is one of these.
    pub fn is_neighbour(&mut self, broker: BrokerId) -> bool {
        self.refresh();
        self.ways.graph.is_neighbour(broker)
    }

    /// Whether a neighbour's entries about its channels have arrived since it connected. Only then a missing entry means something.
    #[must_use]
    pub fn has_heard(&self, neighbour: BrokerId) -> bool {
        self.near.has_heard(neighbour)
    }

    /// The entry of a neighbour about its channel of this name.
    #[must_use]
    pub fn said(&self, broker: BrokerId, channel: &Key) -> Option<&Wanted> {
        match self.near.entries.get(broker, channel)? {
            Value::Wanted(wanted) => Some(wanted),
            _ => None,
        }
    }

    /// The channels of which other brokers said something, sorted by name, behind this one.
    pub fn channels(&self, after: &str) -> impl Iterator<Item = &Name> {
        let own = self.own;
        let entries = &self.near.entries;
        let of_others = move |key: &&Key| entries.holders(key).any(|(broker, _)| broker != own);
        entries.keys_after(Key::Channel(after.into())).filter(of_others).map(Key::name)
    }

    /// The queues that any broker offers to wildcards.
    pub fn offered_queues(&self) -> impl Iterator<Item = &Name> {
        let keys = self.wide.entries.keys_after(Key::Offered("".into()));
        keys.take_while(|key| matches!(key, Key::Offered(_))).map(Key::name)
    }

    /// The shortest way to a broker over one of this broker's links. It avoids the brokers in `passed`, which the message has
    /// already been at. `destination` is a queue or topic that is forwarded on demand. Addressed messages have none: filters
    /// and hop limits of links don't apply to them.
    ///
    /// # Errors
    /// The reason why the message can't use the link.
    pub fn way(
        &mut self,
        link: &str,
        to: BrokerId,
        passed: &[BrokerId],
        destination: Option<&Key>,
    ) -> Result<Way, NoWay> {
        self.refresh();
        let behind = if to.is_foreign() { self.links_behind(to, passed, destination)? } else { 0 };
        self.ways.way(link, to, passed, destination, behind)
    }

    /// The next broker on the shortest way to `to`. The other arguments are those of [`way`](Self::way). If several neighbours
    /// are equally good, `spread` selects one; 0 is the first by name.
    pub fn next_hop(
        &mut self,
        to: BrokerId,
        passed: &[BrokerId],
        destination: Option<&Key>,
        spread: u64,
    ) -> Option<BrokerId> {
        self.refresh();
        let rank = self.ways.graph.rank(to).filter(|_| self.ways.graph.is_reached(to))?;
        let measure = |network: &mut Self, links: Vec<(_, Name)>| -> BTreeSet<_> {
            let ways = links.into_iter().filter_map(|(neighbour, link)| {
                let way = network.way(&link, to, passed, destination).ok()?;
                Some(((way.cost, way.hops), neighbour))
            });
            ways.collect()
        };
        let mut ways = measure(self, self.ways.graph.links_to(rank).collect());
        let direct = ways.first().map(|((cost, _), _)| *cost);
        ways.extend(measure(self, self.ways.graph.links_to_relays(direct).collect()));
        let best = ways.first()?.0;
        let equal: Vec<_> = ways.iter().take_while(|(length, _)| *length == best).collect();
        let chosen = usize::try_from(spread % equal.len() as u64).unwrap_or_default();
        self.ways.graph.id(equal[chosen].1)
    }

    /// The brokers that share a queue with this one as equals, this one included: links lead from each to all others that let the
    /// queue cross in both directions, with hop limits that every way keeps. Only brokers that `counts` accepts are members, or lead to members.
    pub fn circle(&mut self, queue: &Key, counts: impl Fn(BrokerId) -> bool) -> BTreeSet<BrokerId> {
        self.refresh();
        self.ways.graph.circle(queue, counts)
    }

    /// The brokers to or from which the filters of the links let a queue pass, this one included.
    pub fn sharing(&mut self, queue: &Key) -> BTreeSet<BrokerId> {
        self.refresh();
        self.ways.graph.sharing(queue)
    }

    /// Rises when links or brokers change. The results of all questions may then be different.
    #[must_use]
    pub const fn topology(&self) -> u64 {
        self.wide.entries.topology
    }

    /// Whether every publication of a topic passes from a broker to this one, if both exchange that topic. The table does not say
    /// which topics another broker keeps to itself, so no other may keep any.
    pub fn carries_topic(&mut self, from: BrokerId, topic: &str) -> bool {
        self.refresh();
        let (graph, entries) = (&self.ways.graph, &self.wide.entries);
        let relays = |broker| entries.capabilities(broker).is_some_and(Capabilities::relays_all_topics);
        let mut others = self.brokers().filter(|id| ![from, self.own].contains(id) && !id.is_foreign());
        others.all(|broker| !graph.is_joined(broker) || relays(broker))
            && graph.leads_here(from, &Key::Queue(format!("{SUBSCRIPTION_QUEUE}/{topic}").into()))
    }

    /// Whether a broker takes part in the protocols between brokers. ActiveMQ does not, and neither does one whose entries have yet to
    /// arrive.
    #[must_use]
    pub fn takes_part(&self, broker: BrokerId) -> bool {
        broker == self.own || self.wide.entries.capabilities(broker).is_some_and(|it| !it.is_outdated)
    }

    fn is_outdated(&self, broker: BrokerId) -> bool {
        self.wide.entries.capabilities(broker).is_some_and(|it| it.is_outdated)
    }

    /// The brokers that behave as a release before 0.7.
    pub fn outdated_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.holders(&Key::Capabilities).filter(|broker| self.is_outdated(*broker))
    }

    /// Whether a broker announces a feature.
    #[must_use]
    pub fn has_feature(&self, broker: BrokerId, feature: Feature) -> bool {
        self.wide.entries.capabilities(broker).is_some_and(|it| it.has(feature))
    }

    /// Whether a connected broker has no rules for virtual topics, as far as its complete entries show.
    pub fn lacks_virtual_topics(&mut self) -> bool {
        self.refresh();
        let has_rules = |broker| self.has_feature(broker, Feature::VirtualTopics);
        let mut others = self.brokers().filter(|id| *id != self.own && !id.is_foreign());
        others.any(|id| self.ways.graph.is_joined(id) && self.is_complete(id) && !has_rules(id))
    }

    /// Whether a link from a neighbour lets a queue cross to this broker, as of the latest question about ways. `None`: no link led
    /// from there to here.
    #[must_use]
    pub fn admits_from(&self, neighbour: BrokerId, queue: &Key) -> Option<bool> {
        self.ways.graph.admits_from(neighbour, queue)
    }

    /// A checksum of all links and their settings. Connected brokers compute the same while no link changes; 0 without links.
    pub fn links_digest(&mut self) -> u64 {
        self.refresh();
        let joined = self.wide.entries.links().filter(|(broker, ..)| self.ways.graph.is_joined(*broker));
        joined.fold(0, |sum, (broker, _, link)| {
            sum.wrapping_add(postroad_model::id::digest(&[&broker.0, &wire::link_bytes(link)]))
        })
    }

    /// Queues, topics and channels whose demand changed since the last call.
    pub fn changed(&mut self) -> BTreeSet<Key> {
        let mut changed = std::mem::take(&mut self.wide.entries.changed);
        changed.append(&mut self.near.entries.changed);
        changed
    }

    /// The broker of that name, if links connect it with this one. If two brokers have the name, the one with the lower id.
    pub fn broker(&mut self, name: &str) -> Option<BrokerId> {
        self.refresh();
        let named = self.wide.entries.brokers().filter(|(_, broker)| *broker.name == *name);
        let graph = &self.ways.graph;
        // Each link to an ActiveMQ broker gives it an id.
        let rank =
            |id: &BrokerId| id.is_foreign().then(|| (!graph.is_reached(*id), !graph.is_neighbour(*id)));
        named.map(|(id, _)| id).filter(|&id| graph.is_joined(id)).min_by_key(rank)
    }

    /// Whether links in any direction connect a broker with this one.
    pub fn is_joined(&mut self, broker: BrokerId) -> bool {
        self.refresh();
        self.ways.graph.is_joined(broker)
    }

    /// Whether the table has a broker, other than a leaf, that no links connect with this one. Such a broker is forgotten after a minute.
    pub fn has_lost_brokers(&mut self) -> bool {
        self.refresh();
        self.brokers()
            .any(|id| !id.is_foreign() && !self.ways.graph.is_joined(id) && !self.ways.graph.is_leaf(id))
    }

    /// Whether links connected a broker with this one less than `ms` milliseconds ago, and do not now. At a leaf that lasts until
    /// its hubs forget the broker.
    pub fn is_just_lost(&mut self, broker: BrokerId, ms: u64) -> bool {
        let is_recent = |lost: Option<u64>| lost.is_none_or(|at| self.now < at + ms);
        self.wide.entries.broker(broker).is_some_and(|it| is_recent(it.lost)) && !self.is_joined(broker)
    }

    /// Whether a way led to a broker when ways were last asked for.
    #[must_use]
    pub fn was_reached(&self, broker: BrokerId) -> bool {
        self.ways.graph.is_reached(broker)
    }

    /// The name of a broker.
    #[must_use]
    pub fn name(&self, broker: BrokerId) -> Option<&Name> {
        self.wide.entries.broker(broker).map(|broker| &broker.name)
    }

    /// All brokers that are known, this one too.
    pub fn brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.wide.entries.brokers().map(|(id, _)| id)
    }

    /// All destinations that are wanted, by whom, and how much; this broker's consumers too.
    pub fn all_demand(&self) -> impl Iterator<Item = (&Key, BrokerId, &Wanted)> {
        self.listing().filter(|(key, ..)| key.is_demand())
    }

    /// The same for operators, who also see consumed network subscriptions, in their wire form. That is not meant to be parsed.
    pub fn listing(&self) -> impl Iterator<Item = (&Key, BrokerId, &Wanted)> {
        let all = self.wide.entries.all().chain(self.near.entries.all());
        all.filter_map(|(key, broker, value)| match value.form() {
            // A channel that may receive has an entry without subscribers, too.
            wire::Form::Demand(wanted) if wanted.consumers > 0 => Some((key, broker, wanted)),
            _ => None,
        })
    }

    /// All published links: the broker that publishes it, its name there, and its state.
    pub fn links(&self) -> impl Iterator<Item = (BrokerId, &Name, &LinkState)> {
        self.wide.entries.links()
    }

    /// The links that one broker announces.
    pub fn links_of(&self, broker: BrokerId) -> impl Iterator<Item = &LinkState> {
        self.wide.entries.links_of(broker)
    }
}
