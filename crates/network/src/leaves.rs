//! The part of [`Network`] for leaves and their hubs (docs/adr/0014-leaves.md).

use crate::hub::Summary;
use crate::leaf::Leaf;
use crate::role::{Role, Watch};
use crate::subscriptions::{Redact, watch_name};
use crate::{Key, Name, Network, Value};
use postroad_model::id::BrokerId;

impl Network {
    /// The table of a leaf that has just started. Its neighbours must attach it with [`attach_leaf`](Self::attach_leaf).
    #[must_use]
    pub fn new_leaf(own: BrokerId, name: &str, incarnation: u64, uses_advertised: bool) -> Self {
        let mut network = Self::new(own, name, incarnation);
        network.wide.is_leaf = true;
        network.leaf = Some(Leaf::default());
        network.set(Key::Role, Some(Role::Leaf { uses_advertised }.into()), 0);
        network
    }

    /// Whether this broker is a leaf.
    #[inline]
    #[must_use]
    pub const fn is_leaf(&self) -> bool {
        self.leaf.is_some()
    }

    /// Whether another broker is one.
    #[must_use]
    pub fn is_other_leaf(&self, broker: BrokerId) -> bool {
        Role::is_leaf(&self.wide.entries, broker)
    }

    /// At a leaf: whether a connected hub has other leaves, or reaches other brokers.
    #[must_use]
    pub fn leads_on(&self, hub: BrokerId) -> bool {
        self.leaf.as_ref().is_some_and(|leaf| leaf.leads_on(hub))
    }

    /// The other brokers in the table that are leaves.
    pub fn leaves(&self) -> impl Iterator<Item = BrokerId> {
        self.holders(&Key::Role).filter(|broker| Role::is_leaf(&self.wide.entries, *broker))
    }

    /// As [`attach`](Self::attach), for a neighbour that is a leaf. It gets nothing until there is a [`Summary`].
    pub fn attach_leaf(&mut self, leaf: BrokerId, now: u64) {
        self.set(Key::Role, Some(Role::Hub.into()), now);
        self.wide.attach(leaf, true);
        self.near.attach(leaf, true);
        self.hub.attach(leaf);
    }

    /// Whether a leaf is attached.
    #[must_use]
    pub fn has_leaves(&self) -> bool {
        self.hub.has_leaves()
    }

    /// The summary that the attached leaves get. It is dropped with the last of them.
    #[must_use]
    pub const fn summary(&self) -> Option<&Summary> {
        self.hub.summary()
    }

    /// Replaces that summary.
    pub fn set_summary(&mut self, summary: Summary) {
        self.hub.set_summary(summary);
    }

    /// Works out what the attached leaves must be told. Call it before [`waiting`](Self::waiting).
    pub fn update_views(&mut self, redact: Redact, now: u64) {
        if !self.hub.has_leaves() {
            self.wide.entries.touched = None;
            return;
        }
        self.refresh();
        self.hub.follow(&mut self.wide.entries, &self.ways.graph);
        self.hub.update(&self.wide.entries, &self.ways.graph, self.own, redact, now);
    }

    /// At a leaf: asks the hubs for the entries about a queue, or stops that.
    pub fn watch(&mut self, queue: &Name, watch: Option<&Watch>, now: u64) {
        let Some(leaf) = &mut self.leaf else { return };
        let key = Key::Watch(queue.clone());
        let before = self.wide.entries.watch(self.own, queue).cloned();
        self.wide.set(key, watch.cloned().map(Value::from), now);
        leaf.note_watch(queue, before, watch, self.wide.entries.version(self.own).number);
    }

    /// At a leaf: whether a connected hub has yet to send the entries about a watched queue. When that ends,
    /// [`changed`](Self::changed) has the queue's [`Key::Watch`].
    #[must_use]
    pub fn awaits(&self, queue: &str) -> bool {
        self.leaf.as_ref().is_some_and(|leaf| leaf.awaits(queue))
    }

    /// At a leaf: asks the hubs for the entries with a [`Key::Session`] or a [`Key::Subscription`], or stops that.
    pub fn watch_entries(&mut self, key: &Key, is_wanted: bool, now: u64) {
        self.watch(&watch_name(key), is_wanted.then(Watch::default).as_ref(), now);
    }

    /// At a leaf: whether a hub is connected, and each connected one has sent the entries that were asked for with this key.
    #[must_use]
    pub fn has_entries(&self, key: &Key) -> bool {
        self.leaf.as_ref().is_some_and(|leaf| leaf.is_settled() && !leaf.awaits(&watch_name(key)))
    }

    /// At a leaf: whether this hub has sent them.
    #[must_use]
    pub fn has_answered(&self, hub: BrokerId, key: &Key) -> bool {
        let incarnation = self.wide.entries.version(self.own).incarnation;
        self.leaf.as_ref().is_some_and(|leaf| leaf.has_answered(hub, &watch_name(key), incarnation))
    }

    /// Whether the table has all that the neighbours had to say when they connected.
    pub fn is_settled(&mut self) -> bool {
        self.refresh();
        let mut links = self.links().filter(|(from, ..)| self.ways.graph.is_joined(*from));
        match &self.leaf {
            Some(leaf) => leaf.is_settled(),
            None => links.all(|(.., link)| link.to == self.own || self.is_complete(link.to)),
        }
    }

    /// Whether the table has caught up with that of a connected neighbour.
    #[must_use]
    pub fn has_caught_up(&self, neighbour: BrokerId) -> bool {
        if let Some(has_heard) = self.hub.has_heard(neighbour, &self.wide.entries) {
            return has_heard;
        }
        self.leaf
            .as_ref()
            .map_or_else(|| self.wide.has_caught_up(neighbour), |leaf| leaf.has_heard(neighbour))
    }

    /// At a leaf: [`Summary::is_whole`] of all its connected hubs. `None` at other brokers.
    #[must_use]
    pub fn is_whole(&self) -> Option<bool> {
        self.leaf.as_ref().map(Leaf::is_whole)
    }

    /// At a leaf: [`Summary::closings`] of each connected hub that has sent its view.
    pub fn closings_of_hubs(&self) -> impl Iterator<Item = (BrokerId, Option<u64>)> {
        self.leaf.iter().flat_map(Leaf::closings_of_hubs)
    }

    /// At a leaf: the number of leaves that a hub had when it last spoke.
    #[must_use]
    pub fn leaves_of(&self, hub: BrokerId) -> u32 {
        self.leaf.as_ref().map_or(0, |leaf| leaf.leaves_of(hub))
    }
}
