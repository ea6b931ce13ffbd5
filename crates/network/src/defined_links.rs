//! The links that brokers have defined, up or down. They tell a route that is down from one that does not exist.

use crate::role::Role;
use crate::{Key, LinkState, Name, Network, Value};
use postroad_model::id::BrokerId;
use std::collections::BTreeSet;

/// A link as it was when it was last up.
#[derive(Clone, Debug)]
pub struct LastState {
    /// The broker that has defined it.
    pub from: BrokerId,
    /// Its name there.
    pub name: Name,
    /// Its state.
    pub link: LinkState,
    /// Whether that broker was a leaf.
    pub is_of_leaf: bool,
}

impl Network {
    /// Publishes [`Key::Defined`] for these links, and withdraws it for all others.
    pub fn set_defined_links(&mut self, names: &BTreeSet<Name>, now: u64) {
        let all = self.wide.entries.keys_after(Key::Defined("".into()));
        let all = all.take_while(|key| matches!(key, Key::Defined(_)));
        let deleted: Vec<Key> = all.filter(|key| !names.contains(key.name())).cloned().collect();
        for key in deleted {
            self.set(key, None, now);
        }
        for name in names {
            self.set(Key::Defined(name.clone()), Some(Value::Present), now);
        }
    }

    /// Whether a broker says that it has defined a link.
    #[must_use]
    pub fn defines_link(&self, broker: BrokerId, name: &Name) -> bool {
        self.wide.entries.get(broker, &Key::Defined(name.clone())).is_some()
    }

    /// A table for questions about routes alone, in which these links are up besides those that are up now. Between brokers that
    /// are linked now, an end counts only if the other broker has one that is down too: that of a deleted link would never come up.
    #[must_use]
    pub fn with_links_up(&self, links: impl Iterator<Item = LastState>) -> Self {
        let linked: BTreeSet<_> = self.links().map(|(from, _, link)| (from, link.to)).collect();
        let is_linked = |one, other| linked.contains(&(one, other)) && linked.contains(&(other, one));
        let up: BTreeSet<_> = self.links().map(|(from, name, _)| (from, name)).collect();
        let links: Vec<LastState> = links.filter(|it| !up.contains(&(it.from, &it.name))).collect();
        let down: BTreeSet<_> = links.iter().map(|it| (it.from, it.link.to)).collect();
        let links = links
            .into_iter()
            .filter(|it| !is_linked(it.from, it.link.to) || down.contains(&(it.link.to, it.from)));
        let present = self.links().map(|(from, name, link)| LastState {
            from,
            name: name.clone(),
            link: link.clone(),
            is_of_leaf: self.is_other_leaf(from),
        });
        let mut all = Self::new(self.own, "", 1);
        let entries = &mut all.wide.entries;
        for (LastState { from, name, link, is_of_leaf }, number) in links.chain(present).zip((1..).step_by(2))
        {
            entries.introduce(from, self.name(from).map_or("", |name| name));
            entries.put(from, number, Key::Link(name), Some(Value::Link(link.into())), 0);
            let role = if is_of_leaf { Role::Leaf { uses_advertised: false } } else { Role::Hub };
            entries.put(from, number + 1, Key::Role, Some(role.into()), 0);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use postroad_model::definition::{DestinationPattern, LinkSettings};

    const A: BrokerId = BrokerId([1; 16]);
    const B: BrokerId = BrokerId([2; 16]);

    fn ends(name: &str, settings: &LinkSettings) -> impl Iterator<Item = LastState> {
        let end = |(from, to)| LastState {
            from,
            name: name.into(),
            link: LinkState::new(to, settings),
            is_of_leaf: false,
        };
        [(A, B), (B, A)].map(end).into_iter()
    }

    #[test]
    fn half_a_link_is_no_route_beside_one_that_is_up() {
        let has_route =
            |mut network: Network| network.next_hop(B, &[], Some(&Key::Topic("t/x".into())), 0).is_some();
        let (alone, open) = (Network::new(A, "a", 1), LinkSettings::default());
        assert!(has_route(alone.with_links_up(ends("former", &open))));

        let filtered = LinkSettings { exclude: vec![DestinationPattern::topic("t/x")], ..open.clone() };
        let linked = alone.with_links_up(ends("present", &filtered));
        assert!(has_route(linked.with_links_up(ends("stopped", &open))));
        assert!(!has_route(linked.with_links_up(ends("deleted", &open).take(1))));
    }
}
