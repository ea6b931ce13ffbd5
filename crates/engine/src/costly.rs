//! Commands that may cost far more than their size. Whoever drives the engine can let others go first.

use crate::command::{Command, ConnId, ConsumerSource};
use crate::engine::Engine;
use crate::session::SessionAsk;

/// Steps in the index of filters from which on a publication counts as costly.
const MANY_STEPS: u64 = 1_024;

impl Engine {
    /// The client id of a connection. A client's next connection must not go first.
    #[must_use]
    pub fn client_of(&self, conn: ConnId) -> Option<&str> {
        self.broker.clients.conns.get(&conn).map(|conn| conn.client.id.as_str())
    }

    /// Whether a command may take milliseconds: a subscription that searches many retained publications, or a publication
    /// among filters of many shapes.
    #[must_use]
    #[inline]
    pub fn is_costly(&self, command: &Command) -> bool {
        let topics = &self.state().topics;
        let has_many_shapes = topics.filters.most_steps() >= MANY_STEPS;
        match command {
            Command::Publish { producer, .. } => {
                let store = || self.state().store(self.broker.clients.producers.get(*producer)?.store()?);
                has_many_shapes && store().is_none_or(|store| !store.is_queue())
            }
            Command::OpenConsumer { spec, .. } => {
                matches!(&spec.source, ConsumerSource::Address(address) if topics.has_long_search(&address.name))
            }
            Command::Session { ask, .. } => match &**ask {
                SessionAsk::Subscribe { subscriptions, .. } => {
                    subscriptions.iter().any(|subscription| topics.has_long_search(&subscription.filter))
                }
                _ => has_many_shapes,
            },
            _ => false,
        }
    }
}
