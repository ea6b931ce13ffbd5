//! The mode of a channel: whether it takes the publications of linked brokers (INT-18).
//!
//! An auto-created channel is a topic like any other, and does unless `can_receive` is off. So does a defined channel, unless an operator
//! routes its name: with interest settings or a join to another broker, here or at a neighbour. Then only these decide what it gets.
//! A rule with `keep_topic_mode` leaves that to the channel's own interest settings.

use crate::channel::switch_off::{Switch, settings_not_set};
use crate::federation::publication::forward;
use crate::federation::routing::channel_switches;
use crate::join::Join;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_api::ChannelMode;
use postroad_model::address::Kind;
use postroad_model::id::BrokerId;
use postroad_model::transit::Transit;
use postroad_network::{Key, Wanted};
use postroad_record::{Extra, Fact, MadeBy};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Subscribers or brokers that a warning names.
const NAMED: usize = 10;

/// The reason for a channel's mode.
#[derive(Clone, Copy, Debug)]
enum Cause<'s> {
    AutoCreated,
    Unrouted,
    KeptByRule,
    ReceiveOff,
    Interest,
    OwnedByBroker,
    Join(&'s Join),
    Peer(BrokerId),
}

fn cause_of<'s>(state: &'s State, channel: &Store) -> Cause<'s> {
    if Switch::Receive.is_off(state, channel) {
        Cause::ReceiveOff
    } else if channel.made_by == MadeBy::FirstUse {
        Cause::AutoCreated
    } else if channel_switches::is_switched_on(state, channel) {
        Cause::Interest
    } else if !may_be_open(channel) {
        Cause::OwnedByBroker
    } else if keeps_topic_mode(state, channel) {
        Cause::KeptByRule
    } else if let Some(join) = remote_join(state, channel) {
        Cause::Join(join)
    } else {
        let peer = state.federation.publications.routed_by_neighbours.get(&channel.name);
        let stored = || stored_peers(state, &channel.name).next();
        peer.copied().or_else(stored).map_or(Cause::Unrouted, Cause::Peer)
    }
}

/// Whether a channel takes the publications of linked brokers while it has subscribers.
pub(crate) fn takes_publications(state: &State, channel: &Store) -> bool {
    matches!(cause_of(state, channel), Cause::AutoCreated | Cause::Unrouted | Cause::KeptByRule)
}

/// A channel's mode and its cause, for operators.
pub(crate) fn mode_of(state: &State, channel: &Store) -> ChannelMode {
    let (mode, cause) = match cause_of(state, channel) {
        Cause::AutoCreated => ("topic", "the channel is auto-created".to_owned()),
        Cause::Unrouted => {
            ("topic", "no interest setting is on, and no join leads to another broker".to_owned())
        }
        Cause::KeptByRule => ("topic", "an interest rule sets keep_topic_mode".to_owned()),
        Cause::ReceiveOff => ("joins", "can_receive is off".to_owned()),
        Cause::Interest if channel_switches::is_in_zone(state, &channel.name) => {
            ("interest", "the channel is shared in a zone".to_owned())
        }
        Cause::Interest => ("interest", "can_send or can_receive is on".to_owned()),
        Cause::OwnedByBroker => ("joins", "the broker owns the channel".to_owned()),
        Cause::Join(join) => ("joins", format!("join '{}' leads to another broker", join.name)),
        Cause::Peer(peer) => {
            let peer = state.federation.peers.rosters.name_of(peer);
            ("joins", format!("peer '{peer}' has a remote join or an interest setting for the channel"))
        }
    };
    ChannelMode { mode: mode.to_owned(), mode_cause: cause, not_set: settings_not_set(state, channel) }
}

/// The parts of a channel's exchange of publications that a change can end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exchange {
    /// Its subscribers get the publications of other brokers.
    receives: bool,
    /// The defined channels of peers get its events.
    feeds_peers: bool,
    /// Any other broker does.
    sends: bool,
}

impl Exchange {
    /// The exchange of the channel or topic with this name.
    pub(crate) fn of(state: &State, name: &str) -> Self {
        let channel = state.channels.get(name).and_then(|key| state.store(*key));
        Self {
            receives: channel.is_none_or(|it| takes_publications(state, it)),
            feeds_peers: routed_entry(state, name).is_none(),
            sends: !Switch::Send.is_off_for(state, name),
        }
    }

    /// The defined channels that have subscribers at any broker, each with the exchange that its last [`review`] found.
    pub(crate) fn of_subscribed(state: &State) -> impl Iterator<Item = (&Store, Self)> {
        state.federation.publications.exchanges.iter().filter_map(|(name, exchange)| {
            let channel = state.store(*state.channels.get(name)?)?;
            let is_subscribed = has_subscribers(channel)
                || !forward::subscribed_brokers(state, name, true).is_empty()
                || forward::announcing_brokers(state, name).next().is_some();
            is_subscribed.then_some((channel, *exchange))
        })
    }

    /// Warnings that name the subscribers whom a change since this exchange has cut off.
    pub(crate) fn warnings(self, state: &State, name: &str) -> Vec<String> {
        let Some(channel) = state.channels.get(name).and_then(|key| state.store(*key)) else {
            return Vec::new();
        };
        let (now, mut warnings) = (Self::of(state, name), Vec::new());
        if self.receives && !now.receives && has_subscribers(channel) && state.federation.has_links() {
            warnings.push(format!(
                "{} no longer receive the publications of linked brokers to '{name}', because {}{}",
                subscribers_of(state, channel),
                mode_of(state, channel).mode_cause,
                advice(state, channel)
            ));
        }
        let stops_all = self.sends && !now.sends;
        let mut brokers = forward::subscribed_brokers(state, name, stops_all);
        if !stops_all {
            // A peer leaves the topic mode also if it gets the topic only from others, or is offline now.
            brokers.extend(forward::announcing_brokers(state, name));
            brokers.retain(|it| self.feeds_peers && !now.feeds_peers && state.federation.peers.lead_to(it));
        }
        if !brokers.is_empty() {
            let brokers = listed(brokers.iter().copied());
            warnings.push(if stops_all {
                format!("subscribers at {brokers} no longer receive the events of '{name}', because can_send is off")
            } else {
                let advice = advice(state, channel);
                format!("subscribers of a defined channel '{name}' at {brokers} no longer receive it as a topic{advice}")
            });
        }
        warnings
    }
}

fn advice(state: &State, channel: &Store) -> &'static str {
    match cause_of(state, channel) {
        Cause::Join(_) | Cause::Peer(_) => ". To keep that, add an interest rule with keep_topic_mode = true",
        Cause::Interest => ". They need can_receive at their broker, and can_send at the publisher's",
        _ => "",
    }
}

fn listed<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = names.len().saturating_sub(NAMED);
    let named = names.take(NAMED).map(|name| format!("'{name}'")).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}

fn subscribers_of(state: &State, channel: &Store) -> String {
    let readers = channel.channel().into_iter().flat_map(|it| &it.readers.all);
    let objects = readers.filter_map(|key| state.objects.get(&state.readers.get(*key)?.who.object()?));
    let names: Vec<&str> = objects.map(|object| &*object.name).collect();
    match names.is_empty() {
        true => "the subscribers here".to_owned(),
        false => format!("the subscribers here, such as {},", listed(names.into_iter())),
    }
}

/// Whether a channel stores a publication that arrives now. What a defined channel and its joins get must not depend on the wildcard
/// subscribers that happen to attract publications to this broker.
pub(crate) fn stores_publications(state: &State, channel: &Store) -> bool {
    (channel.made_by == MadeBy::FirstUse || has_subscribers(channel)) && takes_publications(state, channel)
}

/// Whether a publication is from a peer that had routed this channel. The peer's announcement of that may come later.
pub(crate) fn is_routed_at_origin(state: &State, channel: &Store, publication: &Extra) -> bool {
    let is_from_peer = |transit: &Arc<Transit>| {
        // Joins may have carried the event before it was published.
        let origin = transit.path.get(transit.path.len().saturating_sub(publication.interest_hops as usize));
        let peers = &state.federation.peers;
        origin.is_some_and(|origin| peers.lead_to(&peers.rosters.name_of(*origin)))
    };
    publication.provenance.is_routed()
        && matches!(cause_of(state, channel), Cause::Unrouted)
        && publication.transit.as_ref().is_some_and(is_from_peer)
}

/// Whether a channel has other readers than its joins.
pub(crate) fn has_subscribers(channel: &Store) -> bool {
    channel.channel().is_some_and(|it| it.readers.all.len() > channel.joins_out.len())
}

/// Whether a store is a defined channel for which this rule applies.
pub(crate) fn may_be_open(store: &Store) -> bool {
    let is_defined = matches!(store.made_by, MadeBy::Operator | MadeBy::Configuration);
    is_defined && !store.is_queue()
}

fn keeps_topic_mode(state: &State, channel: &Store) -> bool {
    state.runtime.patterns.keep_topic_mode.iter().any(|it| it.matches(&channel.name))
}

fn remote_join<'s>(state: &'s State, channel: &Store) -> Option<&'s Join> {
    let mut joins =
        channel.joins_out.iter().chain(&channel.archives_out).filter_map(|it| state.joins.get(it));
    joins.find(|join| state.destination_away(&join.settings).is_some_and(|to| to.kind != Some(Kind::Queue)))
}

fn is_routed_here(state: &State, channel: &Store) -> bool {
    channel_switches::is_switched_on(state, channel)
        || (remote_join(state, channel).is_some() && !keeps_topic_mode(state, channel))
}

/// The entry that tells neighbours that a channel is routed here, if its interest does not.
pub(crate) fn routed_entry(state: &State, name: &str) -> Option<Wanted> {
    let channel = state.store(*state.channels.get(name)?)?;
    let mut entry = Wanted::new(0, []);
    entry.can_receive = false;
    (may_be_open(channel) && is_routed_here(state, channel)).then_some(entry)
}

/// Whether the last [`review`] has found a channel routed here. Before the first one, whether it is.
pub(crate) fn is_reviewed_as_routed(state: &State, name: &str) -> bool {
    let exchange = state.federation.publications.exchanges.get(name);
    exchange.map_or_else(|| routed_entry(state, name).is_some(), |it| !it.feeds_peers)
}

/// Whether an entry of a neighbour is a [`routed_entry`], and no interest.
pub(crate) fn is_routed_entry(state: &State, name: &str, entry: &Wanted) -> bool {
    entry.consumers == 0 && !entry.can_receive && !channel_switches::is_in_zone(state, name)
}

/// The settings or joins of a channel have changed, here or at a neighbour.
pub(crate) fn review(storage: &mut Storage, name: &Arc<str>) {
    let State { federation, .. } = &mut storage.state;
    let network = federation.routing.network.as_mut();
    let demand = network.map(|it| it.demand(&Key::Channel(Arc::clone(name)))).unwrap_or_default();
    let peers: Vec<BrokerId> = demand.iter().map(|it| it.broker).collect();
    match peers.first() {
        Some(&peer) => drop(federation.publications.routed_by_neighbours.insert(Arc::clone(name), peer)),
        None => drop(federation.publications.routed_by_neighbours.remove(name)),
    }
    let before = federation.publications.exchanges.remove(name);
    store_routing_peers(storage, name, peers.into_iter().collect());
    let Some(&key) = storage.state.channels.get(name) else { return };
    let state = &mut storage.state;
    if may_be_open(&state.stores[key]) {
        for detail in before.map(|it| it.warnings(state, name)).unwrap_or_default() {
            tracing::warn!(channel = %name, detail, "a change of the channel's mode has cut off subscribers");
        }
        let now = Exchange::of(state, name);
        state.federation.publications.exchanges.insert(Arc::clone(name), now);
    }
    forward::note_topic_channel(storage, key);
}

fn stored_peers<'s>(state: &'s State, name: &'s str) -> impl Iterator<Item = BrokerId> + 's {
    let all = &state.facts.routing_peers;
    let first = (!all.is_empty()).then(|| (name.to_owned(), BrokerId::default()));
    let from = first.into_iter().flat_map(|first| all.range(first..));
    from.take_while(move |(channel, _)| channel == name).map(|(_, peer)| *peer)
}

/// Stores the peers that decide a channel's mode, so that it does not change while they are offline.
fn store_routing_peers(storage: &mut Storage, name: &str, mut peers: BTreeSet<BrokerId>) {
    let state = &mut storage.state;
    let stored: BTreeSet<BrokerId> = stored_peers(state, name).collect();
    let channel = state.channels.get(name).and_then(|key| state.store(*key));
    if channel.is_some_and(|it| may_be_open(it) && !is_routed_here(state, it)) {
        peers.extend(stored.iter().filter(|peer| is_offline(state, **peer)));
    } else {
        peers.clear();
    }
    for &peer in peers.symmetric_difference(&stored) {
        storage.record_fact(Fact::RoutedByPeer {
            channel: name.to_owned(),
            peer,
            holds: peers.contains(&peer),
        });
    }
}

/// Whether a peer still has a link here, and has not said what it routes since that was last connected.
fn is_offline(state: &mut State, peer: BrokerId) -> bool {
    let federation = &mut state.federation;
    let network = federation.routing.network.as_mut();
    let is_heard = network.is_some_and(|it| it.is_neighbour(peer) && it.has_heard(peer));
    !is_heard
        && !federation.is_gone(peer)
        && !federation.is_left_behind(&federation.peers.rosters.name_of(peer))
}
