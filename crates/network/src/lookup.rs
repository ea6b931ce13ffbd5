//! Typed lookups of other brokers' entries, sorted by broker id. They include unreachable brokers, and skip unreadable values.

use crate::register::Subscription;
use crate::{Awaited, Key, Network, Retains, SessionClaim, Value};
use postroad_model::id::BrokerId;
use postroad_model::settings::Advertisement;

impl Network {
    pub(crate) fn of_others(&self, key: &Key) -> impl Iterator<Item = (BrokerId, &Value)> + use<'_> {
        self.wide.entries.holders(key).filter(|(broker, _)| *broker != self.own)
    }

    /// The other brokers that have an entry with this key, readable or not.
    pub fn holders(&self, key: &Key) -> impl Iterator<Item = BrokerId> + use<'_> {
        self.of_others(key).map(|(broker, _)| broker)
    }

    /// Those of them to which a route leads.
    pub fn reachable_holders(&mut self, key: &Key) -> Vec<BrokerId> {
        self.refresh();
        self.holders(key).filter(|broker| self.was_reached(*broker)).collect()
    }

    /// The instances of an advertised name. An unreadable value counts as the default.
    pub fn advertisements(&self, name: &str) -> impl Iterator<Item = (BrokerId, Advertisement)> + use<'_> {
        self.of_others(&Key::Host(name.into())).map(|(broker, value)| match value {
            Value::Host(it) => (broker, (**it).clone()),
            _ => (broker, Advertisement::default()),
        })
    }

    /// The claims to an MQTT client id.
    pub fn session_claims(&self, client: &str) -> impl Iterator<Item = (BrokerId, &SessionClaim)> + use<'_> {
        self.of_others(&Key::Session(client.into())).filter_map(|(broker, value)| match value {
            Value::Session(it) => Some((broker, &**it)),
            _ => None,
        })
    }

    /// The entries about the network subscription with this id.
    pub fn subscriptions(&self, id: &str) -> impl Iterator<Item = (BrokerId, &Subscription)> + use<'_> {
        self.of_others(&Key::Subscription(id.into())).filter_map(|(broker, value)| match value {
            Value::Subscription(it) => Some((broker, &**it)),
            _ => None,
        })
    }

    /// The brokers that keep publications for the broker with this name.
    pub fn awaiting(&self, name: &str) -> impl Iterator<Item = (BrokerId, &Awaited)> + use<'_> {
        self.of_others(&Key::Awaited(name.into())).filter_map(|(broker, value)| match value {
            Value::Awaited(it) => Some((broker, &**it)),
            _ => None,
        })
    }

    /// The brokers that accept retained publications.
    pub fn retaining(&self) -> impl Iterator<Item = (BrokerId, &Retains)> + use<'_> {
        self.of_others(&Key::Retains).filter_map(|(broker, value)| match value {
            Value::Retains(it) => Some((broker, &**it)),
            _ => None,
        })
    }
}
