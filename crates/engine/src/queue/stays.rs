//! Messages that stay in their queue, though a queue of that name has consumers at another broker.

use crate::join::Join;
use crate::queue::routes::RemoteConsumers;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::id::StoreKey;
use postroad_model::settings::JoinSettings;
use postroad_record::StoredEvent;
use std::sync::Arc;

/// Why a message does not go to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stays {
    /// Its sender chose this broker's queue.
    Addressed,
    /// That broker has a copy of its own, and would drop this one as known.
    OwnCopy,
}

impl Stays {
    /// For operators.
    pub(crate) const fn reason(self) -> &'static str {
        match self {
            Self::Addressed => "they were sent to the queue at this broker, and only its consumers get them",
            Self::OwnCopy => "a join brought them, and the brokers with consumers have copies of their own",
        }
    }
}

/// How demand names a join that fills its queue: the channel, and in a second line the filter, if there is one.
fn copy_name(join: &JoinSettings) -> String {
    join.filter.as_ref().map_or_else(|| join.source.clone(), |filter| format!("{}\n{filter}", join.source))
}

impl Storage {
    /// A join was made, altered or deleted: other brokers are told which copies its queue gets.
    pub(crate) fn note_copies(&mut self, join: &JoinSettings) {
        if self.work.replaying || self.state.links.table.is_empty() {
            return;
        }
        let queue = self.state.find_destination(join).filter(|key| self.state.stores[*key].is_public_queue());
        if let Some(queue) = queue {
            self.note_demand(queue);
        }
    }
}

impl State {
    /// The joins that fill a queue, as its demand names them.
    pub(crate) fn copies_into(&self, queue: StoreKey) -> Vec<Arc<str>> {
        let name = &*self.stores[queue].name;
        let joins = self.joins.values().filter(|join| join.settings.destination.contains(name));
        joins.filter(|join| self.fills(join, queue)).map(|join| copy_name(&join.settings).into()).collect()
    }

    fn fills(&self, join: &Join, queue: StoreKey) -> bool {
        !join.settings.archive && self.find_destination(&join.settings) == Some(queue)
    }

    /// Why a message of a queue does not go to these consumers at another broker.
    pub(crate) fn stays(&self, queue: &Store, event: &StoredEvent, from: &RemoteConsumers) -> Option<Stays> {
        let extra = event.extra.as_ref()?;
        if event.destination().is_some() {
            return Some(Stays::Addressed);
        }
        let source = self.stores.of_identity(*extra.path.last()?)?;
        let joins_of =
            |store: &Store| store.joins_out.iter().filter_map(|key| self.joins.get(key)).collect::<Vec<_>>();
        let leads_away = |store: &Store, name: &str| {
            joins_of(store)
                .iter()
                .filter_map(|join| self.destination_away(&join.settings))
                .any(|to| to.name == name)
        };
        let is_made_there = |join: &&Join| {
            let is_named =
                |copy: &Arc<str>| **copy == *join.settings.source || **copy == *copy_name(&join.settings);
            from.copies.iter().any(is_named) && self.fills(join, queue.key)
        };
        // A channel of the same name there has other events, unless the channel is carried between brokers.
        let is_shared = || {
            let mut passed = extra.path.iter().filter_map(|uid| self.stores.of_identity(*uid));
            extra.transit.is_some() || passed.any(|store| leads_away(store, &store.name))
        };
        let has_copy =
            leads_away(source, &queue.name) || (joins_of(source).iter().any(is_made_there) && is_shared());
        has_copy.then_some(Stays::OwnCopy)
    }
}
