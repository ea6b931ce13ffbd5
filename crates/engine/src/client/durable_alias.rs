//! A JMS durable subscriber finds the named object that an operator created, as in Universal Messaging (NO-7).

use crate::broker::Broker;
use crate::command::{ConnId, ConsumerSpec};
use postroad_model::address::{Address, Kind};
use postroad_record::Owner;

/// `CHANNEL::NAME`, if the consumer names a durable subscription that it does not have, and the channel has an object of that name.
pub(super) fn address_of_object(
    broker: &mut Broker,
    conn: ConnId,
    address: &Address,
    spec: &ConsumerSpec,
) -> Option<Address> {
    let durable =
        spec.durable.as_ref().filter(|_| address.object.is_none() && address.kind == Some(Kind::Topic))?;
    let name = spec.sharing.as_ref().map_or(durable, |sharing| &sharing.name);
    let state = &broker.storage.state;
    let store = *state.channels.get(address.name.as_str())?;
    state.find_object(store, &Owner::Native, name)?;
    let conn = broker.clients.conns.get_mut(&conn)?;
    let is_global = spec.sharing.as_ref().is_some_and(|sharing| sharing.global);
    let owner = if is_global { Owner::Global } else { Owner::Client(conn.client.id.clone()) };
    // An existing subscription keeps its backlog. A named object can't leave out its consumer's publications.
    if !spec.no_local && state.find_durable(&owner, name).is_none() {
        return Some(Address { object: Some(name.clone()), ..address.clone() });
    }
    if conn.warnings.is_first("subscription hides a named object") {
        tracing::warn!(
            client = %conn.client.id,
            channel = %address.name,
            subscription = %name,
            "a durable subscription has the same name as a named object, but does not receive its events: consume from CHANNEL::NAME, \
             or delete the subscription"
        );
    }
    None
}
