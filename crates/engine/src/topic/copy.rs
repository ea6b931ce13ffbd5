//! The publication that an event of a channel is, and how each broker knows it again.
//!
//! Every broker that stores an event in a channel publishes it under the channel's name. Joins bring one event to many brokers, so
//! all of them must give that publication the same origin:
//! - under the name of the channel where it began, the event's own;
//! - under any other name, [`Origin::under_name`] with the topic's name in the network. Its path then has the store of the
//!   event's own origin, so that a channel which takes the publication can give that origin to its joins again.

use crate::state::State;
use crate::store::Store;
use postroad_model::id::{Origin, StoreKey, StoreUid};
use postroad_model::transit::{Destination, Transit};
use postroad_record::{Extra, MadeBy, StoredEvent};
use std::sync::Arc;

impl State {
    /// The facts of an event as a publication; `None` if another broker publishes it for the filters here. `$topics` remembers the
    /// origins of those that have a transit.
    pub(super) fn publication_of(&self, channel: &Store, event: &StoredEvent) -> Option<Extra> {
        let before = event.extra.as_deref().cloned().unwrap_or_default();
        let (origin, name) = (channel.origin_of(event), &channel.name);
        let is_renamed = channel.is_other_name_for(&before);
        if is_renamed && before.interest_hops > 0 && before.topic.is_none() {
            return None;
        }
        let is_same = before.origin.is_none() || before.interest_hops > 0 || !is_renamed;
        let own =
            Extra { origin_store: Some(name.to_string()), topic: Some(Arc::clone(name)), ..before.clone() };
        Some(if is_same && before.origin_store.is_some() {
            // It has been published under this name at the brokers that it has passed.
            Extra { origin: Some(origin), origin_store: before.origin_store, ..own }
        } else if is_same {
            // It begins here, also if a client of another broker has addressed it.
            let transit = before.transit.filter(|_| before.dead.is_none()).map(|_| Arc::default());
            Extra { origin: Some(origin), transit, ..own }
        } else if before.archived || before.dead.is_some() || self.links.table.is_empty() {
            Extra { origin: None, transit: None, ..own }
        } else {
            let transit = Transit { from: self.first_store(name, &before), ..Transit::default() };
            let mut path = before.path;
            if !path.contains(&origin.store) {
                path.insert(0, origin.store);
            }
            Extra {
                origin: Some(self.renamed_origin(origin, name)),
                transit: Some(Arc::new(transit)),
                path,
                ..own
            }
        })
    }

    /// Where a renamed event began, for channels that take its publication. The topic of a stream must tell its stream there instead.
    fn first_store(&self, topic: &Arc<str>, extra: &Extra) -> Option<Destination> {
        let store = extra.origin_store.clone().filter(|_| self.topics.abroad.outward(topic) == *topic)?;
        let known = extra.transit.as_ref().and_then(|transit| transit.from.as_ref());
        let broker = known.map_or(&self.settings.name, |from| &from.broker).clone();
        Some(Destination { store, broker })
    }

    /// Whether a parcel for `$topics` is an event that began in the channel of its topic here, and so was published here.
    pub(crate) fn has_come_home(&self, target: StoreKey, parcel: &StoredEvent) -> bool {
        let extra = parcel.extra.as_ref().filter(|_| self.topics.log == Some(target));
        let began_here = |extra: &Arc<Extra>| {
            let channel = self.store(*self.channels.get(extra.topic.as_ref()?)?)?;
            Some(channel.was_identity(extra.origin?.store))
        };
        extra.and_then(began_here).unwrap_or(false)
    }

    /// The origin of a parcel as a publication, if joins have renamed it and its channel takes publications of other brokers.
    pub(crate) fn published_as(&self, target: StoreKey, parcel: &StoredEvent) -> Option<Origin> {
        let (store, extra) = (&self.stores[target], parcel.extra.as_ref()?);
        let takes_them =
            store.made_by == MadeBy::FirstUse && !store.is_queue() && !self.links.table.is_empty();
        let is_renamed = || extra.topic.is_none() && store.is_other_name_for(extra);
        extra
            .origin
            .filter(|_| takes_them && is_renamed())
            .map(|origin| self.renamed_origin(origin, &store.name))
    }

    /// The origin that joins give an event: also of one that came as a publication under another name, it is the event's own.
    pub(crate) fn origin_for_joins(&self, store: &Store, event: &StoredEvent) -> Origin {
        let origin = store.origin_of(event);
        let came = event.extra.as_ref().filter(|extra| !store.is_hidden && extra.topic.is_some());
        came.and_then(|extra| behind(origin, &extra.path, &store.name)).unwrap_or(origin)
    }

    /// The name under which a publication goes to neighbours. They know topics of streams by other names.
    pub(crate) fn name_abroad(&self, topic: &str, extra: &Extra) -> Arc<str> {
        let first = extra.origin_store.as_deref().filter(|_| extra.interest_hops > 0);
        // That of a renamed event tells where the event began instead of its first name.
        let is_renamed = |first: &str| {
            first != topic && extra.origin.is_some_and(|origin| behind(origin, &extra.path, topic).is_some())
        };
        self.topics.abroad.onward(topic, first.map(|first| if is_renamed(first) { topic } else { first }))
    }

    /// The origin of the publication that a renamed event becomes in a channel here.
    fn renamed_origin(&self, origin: Origin, channel: &str) -> Origin {
        origin.under_name(&self.topics.abroad.outward(channel))
    }
}

impl Store {
    /// Whether joins have renamed an event: it began in a store of another name.
    fn is_other_name_for(&self, extra: &Extra) -> bool {
        extra.origin_store.as_deref().is_some_and(|first| first != &*self.name)
    }
}

/// The event's own origin, if the publication's is that of a renamed event with this name in the network.
fn behind(origin: Origin, path: &[StoreUid], name: &str) -> Option<Origin> {
    path.iter().map(|&store| Origin { store, ..origin }).find(|own| own.under_name(name) == origin)
}
