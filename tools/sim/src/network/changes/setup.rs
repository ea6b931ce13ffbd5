//! The network as its operator has defined it.

use super::Changes;
use crate::random::Random;
use std::collections::{BTreeMap, BTreeSet};

/// Three hubs and three branches. `N` has no link at first.
pub(in crate::network) const NAMES: &[&str] = &["G", "H", "N", "X", "Y", "Z"];
/// The hub that has clients, and is never replaced.
pub(super) const CENTRE: usize = 0;
/// The hub that may fail for good.
pub(super) const OLD_HUB: usize = 1;
pub(super) const HUBS: [usize; 3] = [CENTRE, OLD_HUB, 2];
pub(super) const BRANCHES: [usize; 3] = [X, Y, Z];
pub(super) const PUBLISHERS: [usize; 4] = [CENTRE, X, Y, Z];
const X: usize = 3;
const Y: usize = 4;
const Z: usize = 5;
/// The link that joins and interest use. It is never deleted.
pub(super) const FIXED_LINK: LinkId = LinkId { from: X, to: CENTRE, is_parallel: false };
/// The subscription that reads the defined channel.
pub(super) const NAMED_OBJECT: &str = "object";
/// The subscription that begins during the history.
pub(super) const LATE: &str = "late-Y";

/// The topics of the publications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    /// Only wildcards match it.
    Gold,
    /// It has an auto-created channel.
    Oil,
    /// Links may exclude it.
    Secret,
    /// It has a defined channel at two brokers, and one publisher.
    Channel,
}

impl Topic {
    pub(super) const ALL: [Self; 4] = [Self::Gold, Self::Oil, Self::Secret, Self::Channel];

    pub(super) const fn name(self) -> &'static str {
        ["prices/gold", "prices/oil", "prices/secret", "stock/gold"][self as usize]
    }

    pub(super) fn address(self) -> String {
        format!("topic://{}", self.name())
    }

    /// The subscriptions that match it.
    pub(super) const fn subscriptions(self) -> &'static [&'static str] {
        match self {
            Self::Gold => &["all-G", "all-Z", LATE, "gold-G", "gold-X"],
            Self::Oil => &["all-G", "all-Z", LATE, "oil-Y"],
            Self::Secret => &["all-G", "all-Z", LATE],
            Self::Channel => &["gold-G", "gold-X", NAMED_OBJECT],
        }
    }
}

/// A durable subscription.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subscription {
    pub(super) name: &'static str,
    pub(super) broker: usize,
    pub(super) filter: &'static str,
}

/// A link, from the broker that defines it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LinkId {
    pub(super) from: usize,
    pub(super) to: usize,
    /// It is the second link between its brokers.
    pub(super) is_parallel: bool,
}

impl LinkId {
    pub(super) const fn new(from: usize, to: usize) -> Self {
        Self { from, to, is_parallel: false }
    }

    pub(super) fn name(self) -> String {
        format!("{}-{}", if self.is_parallel { "also" } else { "to" }, NAMES[self.to])
    }
}

/// The settings of a link.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Link {
    pub(super) is_stopped: bool,
    pub(super) excludes_secret: bool,
    /// All brokers have seen it up with this filter.
    pub(super) is_known: bool,
}

/// The way in which the channel's events get from its source to the named object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Carrier {
    Topic,
    Interest,
    /// A join with this number that admits the first colour.
    Join(u64),
    /// The target has `can_receive`, and the source has no setting.
    Closed,
    /// The source has `can_send = false`.
    Off,
}

/// The definitions, and what the brokers know of them for certain.
#[derive(Debug)]
pub(super) struct Setup {
    pub(super) links: BTreeMap<LinkId, Link>,
    pub(super) failed_hub: Option<usize>,
    /// The broker that publishes to the channel.
    pub(super) source: usize,
    /// The broker of its named object.
    pub(super) target: usize,
    pub(super) carrier: Carrier,
    /// The source knows whether the target's channel is open.
    pub(super) is_mode_known: bool,
    /// `None` until the late subscription begins, and then whether all brokers know it.
    pub(super) is_late_known: Option<bool>,
}

impl Setup {
    pub(super) fn new(changes: Changes, random: &mut Random) -> Self {
        let pairs = [(X, CENTRE), (CENTRE, X), (Y, Z)];
        let needs_peers = matches!(changes, Changes::Interest | Changes::Joins);
        let (source, target) = pairs[random.index(if needs_peers { 2 } else { pairs.len() })];
        let mut links = vec![LinkId::new(OLD_HUB, CENTRE), FIXED_LINK];
        for branch in BRANCHES {
            let hubs: &[usize] = [&[OLD_HUB][..], &[OLD_HUB], &[CENTRE], &[CENTRE, OLD_HUB]][random.index(4)];
            links.extend(hubs.iter().map(|hub| LinkId::new(branch, *hub)));
        }
        Self {
            links: links.into_iter().map(|id| (id, Link::default())).collect(),
            failed_hub: None,
            source,
            target,
            carrier: Carrier::Topic,
            is_mode_known: true,
            is_late_known: None,
        }
    }

    /// Whether a link connects the brokers of the channel.
    pub(super) const fn has_peers(&self) -> bool {
        self.source == CENTRE || self.target == CENTRE
    }

    /// All subscriptions, also the late one before it begins.
    pub(super) fn all_subscriptions(&self) -> impl Iterator<Item = Subscription> + use<> {
        let all = [
            ("all-G", CENTRE, "prices/#"),
            ("gold-G", CENTRE, "+/gold"),
            ("gold-X", X, "+/gold"),
            ("oil-Y", Y, Topic::Oil.name()),
            (LATE, Y, "prices/#"),
            ("all-Z", Z, "prices/#"),
            (NAMED_OBJECT, self.target, Topic::Channel.name()),
        ];
        all.into_iter().map(|(name, broker, filter)| Subscription { name, broker, filter })
    }

    /// The subscriptions that have begun.
    pub(super) fn subscriptions(&self) -> impl Iterator<Item = Subscription> + use<> {
        let has_late = self.is_late_known.is_some();
        self.all_subscriptions().filter(move |it| has_late || it.name != LATE)
    }

    /// Notes that the network has been whole for long enough to spread every change.
    pub(super) fn note_known(&mut self) {
        self.links.values_mut().for_each(|link| link.is_known = true);
        self.is_mode_known = true;
        self.is_late_known = self.is_late_known.and(Some(true));
    }

    /// Adds the brokers to which the excluded topic can get from these at the moment.
    pub(super) fn spread_secret(&self, brokers: &mut BTreeSet<usize>) {
        self.spread(brokers, |_, link, _| !link.is_stopped);
    }

    /// Whether the excluded topic has a route over hubs that the brokers know, and that is up or will return.
    pub(super) fn has_known_route(&self, from: usize, to: usize) -> bool {
        let mut brokers = BTreeSet::from([from]);
        self.spread(&mut brokers, |id, link, sender| {
            let has_failed = self.failed_hub.is_some_and(|hub| hub == id.from || hub == id.to);
            link.is_known && !has_failed && (sender == from || HUBS.contains(&sender))
        });
        brokers.contains(&to)
    }

    /// Adds the brokers behind the links that admit the excluded topic, and that `carries` accepts for the sending broker.
    fn spread(&self, brokers: &mut BTreeSet<usize>, carries: impl Fn(LinkId, &Link, usize) -> bool) {
        for _ in NAMES {
            for (id, link) in self.links.iter().filter(|(_, link)| !link.excludes_secret) {
                for (sender, receiver) in [(id.from, id.to), (id.to, id.from)] {
                    if brokers.contains(&sender) && carries(*id, link, sender) {
                        brokers.insert(receiver);
                    }
                }
            }
        }
    }
}
