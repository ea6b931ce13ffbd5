//! The origin of a channel's event as a publication, by which each broker recognises duplicates.
//!
//! Every broker that stores an event in a channel publishes it under the channel's name. Joins bring one event to many brokers, so
//! all of them must give that publication the same origin:
//! - under the name of the channel where it began, the event's own;
//! - under any other name, [`Origin::under_name`] with the topic's name in the network. Its provenance then has the store of the
//!   event's own origin, so that a channel which takes the publication can give that origin to its joins again.
//!
//! Names that cross links are those of the network, because a stream may have another topic string at each broker. `origin_store` has the
//! first name of a joined event, and the topic of a publication. [`first_name`] finds the first name of both.

use crate::channel::switch_off::Switch;
use crate::federation::publication::channel_mode;
use crate::message::transit::first_name;
use crate::state::State;
use crate::store::Store;
use crate::store::origins::Verdict;
use postroad_model::id::{Origin, StoreKey};
use postroad_model::transit::{Destination, Transit};
use postroad_record::{Extra, StoredEvent};
use std::sync::Arc;

/// The facts of an event as a publication. `$topics` remembers the origins of those that have a transit.
pub(crate) fn publication_of(state: &State, channel: &Store, event: &StoredEvent) -> Extra {
    let before = event.extra.as_deref().cloned().unwrap_or_default();
    let (origin, name) = (channel.origin_of(event), &channel.name);
    let came_as_publication = before.topic.is_some() && before.interest_hops > 0;
    let is_same = before.origin.is_none() || came_as_publication || !is_other_name(state, channel, &before);
    let origin_store = Some(state.federation.publications.local.outward(name).to_string());
    // A publication that only passes through this broker goes on to the brokers behind it.
    let is_local = before.is_local || (!came_as_publication && Switch::Send.is_off(state, channel));
    let own = Extra { origin_store, topic: Some(Arc::clone(name)), is_local, ..before.clone() };
    if is_same && before.origin_store.is_some() {
        // It has been published under this name at the brokers that it has passed.
        Extra { origin: Some(origin), origin_store: before.origin_store, ..own }
    } else if is_same {
        // It begins here, also if a client of another broker has addressed it.
        let transit = before.transit.filter(|_| before.dead.is_none()).map(|_| Arc::default());
        Extra { origin: Some(origin), transit, ..own }
    } else if before.archived || before.dead.is_some() || state.federation.peers.links.is_empty() {
        Extra { origin: None, transit: None, ..own }
    } else {
        let transit = Transit { from: first_store(state, &before), ..Transit::default() };
        let mut provenance = before.provenance;
        provenance.add_origin_store(origin.store);
        Extra {
            origin: Some(renamed_origin(state, origin, name)),
            transit: Some(Arc::new(transit)),
            provenance,
            ..own
        }
    }
}

/// Where a renamed event began, for channels that take its publication.
fn first_store(state: &State, extra: &Extra) -> Option<Destination> {
    let known = extra.transit.as_ref().and_then(|transit| transit.from.as_ref());
    let broker = known.map_or(&state.settings.name, |from| &from.broker).clone();
    Some(Destination { store: first_name(extra)?.to_owned(), broker })
}

/// Whether a parcel for `$topics` is an event that began in the channel of its topic here, and so was published here.
pub(crate) fn has_come_home(state: &State, target: StoreKey, parcel: &StoredEvent) -> bool {
    let extra = parcel.extra.as_ref().filter(|_| state.fanout.log == Some(target));
    let began_here = |extra: &Arc<Extra>| {
        let channel = state.store(*state.channels.get(extra.topic.as_ref()?)?)?;
        Some(channel.was_identity(extra.origin?.store))
    };
    extra.and_then(began_here).unwrap_or(false)
}

/// The origin of a parcel for `$topics` whose event was published here under the same topic. Another broker has given the event a
/// second name, because a stream covers that topic at only one of the two. `None` also if brokers besides `from` want the parcel.
pub(crate) fn published_here(
    state: &State,
    target: StoreKey,
    parcel: &StoredEvent,
    from: &str,
) -> Option<Origin> {
    let extra = parcel
        .extra
        .as_ref()
        .filter(|extra| state.fanout.log == Some(target) && extra.provenance.is_joined())?;
    let (origin, topic, name) = (extra.origin?, extra.topic.as_ref()?, extra.origin_store.as_ref()?);
    let channel = state.store(*state.channels.get(topic)?)?;
    let own = extra.provenance.origin_before_renaming(origin, name)?;
    let has_event = channel.was_identity(own.store) || channel.origins.judge(own) == Verdict::Duplicate;
    let goes_on = || {
        let joins = state.stores[target].joins_out.iter().filter_map(|join| state.joins.get(join));
        let mut onward = joins.filter(|join| join.interested.as_deref().is_some_and(|to| to != from));
        onward.any(|join| state.fanout.filters.has(topic, &join.reader))
    };
    (has_event && *state.federation.publications.local.outward(topic) != **name && !goes_on())
        .then_some(origin)
}

/// The origin of a parcel as a publication, if joins have renamed it and its channel takes publications of other brokers.
pub(crate) fn published_as(state: &State, target: StoreKey, parcel: &StoredEvent) -> Option<Origin> {
    let (store, extra) = (&state.stores[target], parcel.extra.as_ref()?);
    let takes_them = !store.is_queue()
        && !state.federation.peers.links.is_empty()
        && channel_mode::takes_publications(state, store);
    let is_renamed = || extra.topic.is_none() && is_other_name(state, store, extra);
    extra
        .origin
        .filter(|_| takes_them && is_renamed())
        .map(|origin| renamed_origin(state, origin, &store.name))
}

/// The origin that joins give an event: also of one that came as a publication under another name, it is the event's own.
pub(crate) fn origin_for_joins(state: &State, store: &Store, event: &StoredEvent) -> Origin {
    let origin = store.origin_of(event);
    let came = event.extra.as_ref().filter(|extra| !store.is_hidden && extra.topic.is_some());
    let came = came.filter(|extra| !is_other_name(state, store, extra));
    came.and_then(|extra| extra.provenance.origin_before_renaming(origin, extra.origin_store.as_ref()?))
        .unwrap_or(origin)
}

/// The name under which a publication goes to neighbours. All copies with one origin have one name, whatever streams there are here.
pub(crate) fn onward_topic(state: &State, topic: &str, extra: &Extra) -> Arc<str> {
    state.federation.publications.local.onward(topic, extra.origin_store.as_deref())
}

/// Whether joins have renamed an event that is in this channel.
fn is_other_name(state: &State, channel: &Store, extra: &Extra) -> bool {
    extra
        .origin_store
        .as_ref()
        .is_some_and(|name| state.federation.publications.local.streams.inward(name) != *channel.name)
}

/// The origin of the publication that a renamed event becomes in a channel here.
fn renamed_origin(state: &State, origin: Origin, channel: &str) -> Origin {
    origin.under_name(&state.federation.publications.local.outward(channel))
}

/// The store where an event began, as this broker would name it.
pub(crate) fn origin_name(state: &State, extra: &Extra) -> Option<Arc<str>> {
    first_name(extra).map(|name| state.federation.publications.local.inward(name))
}
