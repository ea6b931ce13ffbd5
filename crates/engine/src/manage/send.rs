//! A message that an operator sends.

use crate::admin::Response;
use crate::client::Conn;
use crate::command::{Client, ConnId};
use crate::engine::Engine;
use bytes::Bytes;
use postroad_model::address::Address;
use postroad_model::message::Incoming;
use postroad_model::refusal::Refusal;
use postroad_resolver::Intent;

/// No client's: the message has no publisher whose own subscriptions leave it out.
const NOBODY: ConnId = ConnId(u64::MAX);

impl Engine {
    /// Publishes to an address, as a client of this user would.
    pub(super) fn send(
        &mut self,
        address: &str,
        message: &Bytes,
        user: Option<String>,
    ) -> Result<Response, Refusal> {
        let address = Address::parse(address, None)?;
        let incoming = Incoming::parse_owned(message)?;
        let before = self.state().stores.of_first_use();
        let placed = self.storage().place(&address, Intent::Put)?;
        let (store, mut charged) = (placed.store, Ok(()));
        if let Some(user) = user {
            // For its limits, and for the sender of the message.
            let client = Client { id: "$operator".to_owned(), user, address: String::new(), sole: false };
            self.broker.clients.admit(NOBODY, Conn::new(client));
            charged = self.broker.charge(NOBODY, incoming.message.len());
        }
        let sent =
            charged.and_then(|()| self.broker.publish_into(NOBODY, placed, &address.options, incoming));
        self.broker.clients.forget(NOBODY);
        sent.map(|_| Response::Done).inspect_err(|_| self.broker.undo_first_use(store, before))
    }
}
