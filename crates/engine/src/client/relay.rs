//! Producers without an address: each message names its own. All clients of MQTT and STOMP send in this way.

use crate::broker::Broker;
use crate::client::place::Placed;
use crate::command::ConnId;
use postroad_model::address::{Address, Kind, Options};
use postroad_model::definition::Right;
use postroad_model::message::Incoming;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_resolver::Intent;

/// The topic of a connection's latest message. Its place and the user's right hold until the definitions change.
#[derive(Debug)]
pub(crate) struct LatestTopic {
    to: String,
    definitions: u64,
    placed: Placed,
    options: Options,
}

impl Broker {
    /// The place that a message names, with the options of its address.
    ///
    /// # Errors
    /// The refusal of the address, or `NOT_AUTHORIZED`.
    pub(super) fn place_relayed(
        &mut self,
        conn: ConnId,
        message: &Incoming,
    ) -> Result<(Placed, Options), Refusal> {
        let topic = message.to.as_ref().filter(|_| message.to_kind == Some(Kind::Topic));
        let definitions = self.storage.state.definitions_changed;
        let latest = self.clients.conns.get(&conn).and_then(|conn| conn.latest_topic.as_ref());
        if let Some(latest) =
            latest.filter(|latest| Some(&latest.to) == topic && latest.definitions == definitions)
        {
            return Ok((latest.placed.clone(), latest.options.clone()));
        }
        let address = relay_address(message)?;
        self.check_address(conn, &address, Right::Send)?;
        super::place::check_no_leading_slash(self, conn, &address)?;
        let (placed, options) = (self.place_for(conn, &address, Intent::Put)?, address.options);
        // Queues come and go without a change of the definitions.
        let is_channel = self.storage.state.store(placed.store).is_some_and(|store| !store.is_queue());
        if let (Some(to), Some(conn)) = (topic.filter(|_| is_channel), self.clients.conns.get_mut(&conn)) {
            let latest =
                LatestTopic { to: to.clone(), definitions, placed: placed.clone(), options: options.clone() };
            conn.latest_topic = Some(Box::new(latest));
        }
        Ok((placed, options))
    }
}

/// The address that a message of an anonymous producer names.
pub(crate) fn relay_address(message: &Incoming) -> Result<Address, Refusal> {
    let Some(to) = message.to.as_deref() else {
        let text = "an anonymous producer must name an address in the message's 'to' property";
        return Err(Refusal::new(Code::BadAddress, String::new(), text));
    };
    let address = Address::parse(to, message.to_kind)?;
    if address.object.is_some() {
        let text = format!("'{}' is a named object: publish to its channel", shorten(to));
        return Err(Refusal::new(Code::ObjectNotAllowedHere, shorten(&address.name), text));
    }
    Ok(address)
}
