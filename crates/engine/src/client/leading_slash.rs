//! Names as Universal Messaging writes them: `/shop/orders` means the defined channel or queue `shop/orders` (CH-2, ADR-20).

use crate::broker::Broker;
use crate::command::ConnId;
use crate::state::State;
use crate::store::Store;
use postroad_model::address::{Address, Kind};
use postroad_record::MadeBy;
use std::borrow::Cow;

impl Broker {
    /// The address that a client means. MQTT clients and bridges mean the topic that they write, because they match it themselves.
    pub(crate) fn address_meant<'a>(&self, conn: ConnId, address: &'a Address) -> Cow<'a, Address> {
        let is_literal =
            || self.clients.conns.get(&conn).is_some_and(|it| it.session.is_some() || it.is_bridge());
        match self.storage.state.channel_without_slash(address) {
            Some(channel) if !is_literal() => Cow::Owned(channel),
            _ if address.options.literal => {
                self.storage.state.queue_with_at_sign(address).map_or(Cow::Borrowed(address), Cow::Owned)
            }
            _ => Cow::Borrowed(address),
        }
    }
}

impl State {
    /// The address that an operator means who sends a message.
    pub(crate) fn operators_address(&self, address: Address) -> Address {
        let channel = self.channel_without_slash(&address);
        channel.or_else(|| self.queue_with_at_sign(&address)).unwrap_or(address)
    }

    /// The defined channel `NAME` for the topic `/NAME`, unless that topic has subscribers of its own.
    fn channel_without_slash(&self, address: &Address) -> Option<Address> {
        let is_topic = address.kind == Some(Kind::Topic) && address.object.is_none();
        let name = address.name.strip_prefix('/').filter(|_| is_topic)?;
        let is_defined =
            self.channels.get(name).is_some_and(|key| self.stores[*key].made_by != MadeBy::FirstUse);
        let is_in_use = || {
            self.federation.has_local_filter(&address.name)
                || self.channels.contains_key(address.name.as_str())
        };
        (is_defined && !is_in_use()).then(|| Address { name: name.to_owned(), ..address.clone() })
    }

    /// The name of the queue that is meant: `NAME` for `/NAME`, if that is defined and nothing has the name as written.
    pub(crate) fn queue_meant<'n>(&self, written: &'n str) -> &'n str {
        let Some(name) = written.strip_prefix('/') else { return written };
        let is_defined = |store: &Store| {
            matches!(store.made_by, MadeBy::Configuration | MadeBy::Operator) && !store.is_transmission()
        };
        let is_meant = !self.queues.contains_key(written)
            && !self.has_definition(written)
            && self.queues.get(name).is_some_and(|key| is_defined(&self.stores[*key]));
        if is_meant { name } else { written }
    }
}
