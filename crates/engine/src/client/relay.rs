//! Producers without an address: each message names its own. All clients of MQTT and STOMP send in this way.

use crate::broker::Broker;
use crate::client::binding;
use crate::client::place::Placed;
use crate::command::ConnId;
use crate::federation;
use crate::topic::settings;
use postroad_model::address::{Address, Kind, Options};
use postroad_model::definition::Right;
use postroad_model::message::Incoming;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_resolver::{Affinity, Intent, Tables};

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
        let definitions = self.storage.state.runtime.definitions_changed;
        let latest = self.clients.conns.get(&conn).and_then(|conn| conn.latest_topic.as_ref());
        if let Some(latest) =
            latest.filter(|latest| Some(&latest.to) == topic && latest.definitions == definitions)
        {
            return Ok((latest.placed.clone(), latest.options.clone()));
        }
        let is_first = latest.is_none();
        let is_literal = |topic: &&str| topic.starts_with('$') || topic.contains("::");
        if let Some(topic) = topic.and_then(|to| to.strip_prefix("topic://")).filter(is_literal)
            && self.clients.conns.get(&conn).is_some_and(|conn| conn.session.is_some() || conn.is_bridge())
            && !self.storage.state.channels.contains_key(topic)
        {
            return Ok((self.place_literal(conn, topic)?, Options::default()));
        }
        let mut address = relay_address(message)?;
        if message.may_mean_topic && self.is_only_a_topic(&address) {
            address.kind = Some(Kind::Topic);
        }
        self.check_address(conn, &address, Right::Send)?;
        // Only for a connection's first topic, because devices may change it with each message.
        if is_first && address.kind == Some(Kind::Topic) {
            crate::topic::publish::report_dotted_twin(self, conn, &address.name);
        }
        let sender =
            binding::of_client(&self.storage.state, &address.options, Affinity::Key(conn.0), Some(message));
        let (placed, choice) = self.choose_place_for(conn, &address, Intent::Put, &sender)?;
        federation::on_instance_chosen(&mut self.storage.state, choice.as_ref());
        let options = address.options;
        // Queues come and go without a change of the definitions.
        let is_channel = self.storage.state.store(placed.store).is_some_and(|store| !store.is_queue());
        if let (Some(to), Some(conn)) = (topic.filter(|_| is_channel), self.clients.conns.get_mut(&conn)) {
            let latest =
                LatestTopic { to: to.clone(), definitions, placed: placed.clone(), options: options.clone() };
            conn.latest_topic = Some(Box::new(latest));
        }
        Ok((placed, options))
    }

    /// Whether a channel or a subscription has the name of an address, and no queue.
    fn is_only_a_topic(&self, address: &Address) -> bool {
        let state = &self.storage.state;
        address.broker.is_none()
            && state.object(&address.name).is_none()
            && federation::advertising_host(state, &address.name).is_none()
            && (state.channels.contains_key(address.name.as_str())
                || state.federation.has_local_filter(&address.name))
    }

    /// A topic of MQTT that would mean something else as an address.
    fn place_literal(&mut self, conn: ConnId, topic: &str) -> Result<Placed, Refusal> {
        let address = Address { kind: Some(Kind::Topic), name: topic.to_owned(), ..Address::default() };
        self.check_address(conn, &address, Right::Send)?;
        let settings = &self.storage.state.settings;
        postroad_model::name::check_topic(topic, settings.max_topic_bytes, settings.max_levels)?;
        let place = std::sync::Arc::new(settings::topic_to_publish(&self.storage.state, topic)?);
        Ok(Placed { topic: Some(place), ..Placed::here(self.storage.topic_log_for(topic)?) })
    }

    /// A refused message becomes a dead letter if its sender would not know, unless he lacks the right: MQTT 3.1.1 acknowledges it, and a
    /// client of STOMP may have asked for no receipt.
    ///
    /// # Errors
    /// The refusal itself, unless the message is to be acknowledged. Then `QUEUE_FULL` if the dead letter has no room.
    #[cold]
    pub(crate) fn keep_refused(
        &mut self,
        conn: ConnId,
        message: &Incoming,
        refusal: Refusal,
    ) -> Result<(), Refusal> {
        let (state, to) = (&self.storage.state, message.to.as_deref().unwrap_or_default());
        // Where there is no room, such a client loses its connection and sends the message again.
        // A bridge also waits until an operator has opened the store again.
        let may_pass = matches!(refusal.code, Code::PutInhibited | Code::PublishInhibited | Code::Deleted);
        let is_acknowledged = !refusal.code.is_for_room()
            && self
                .clients
                .conns
                .get(&conn)
                .is_some_and(|conn| conn.stops_when_full || (conn.is_bridge() && !may_pass));
        if !(is_acknowledged || message.is_unanswered) || refusal.code == Code::NotAuthorized {
            return Err(refusal);
        }
        let subject = state.subject_written(to, message.to_kind);
        if let Err(denial) = state.check_right(self.user_of(conn), Right::Send, &subject) {
            // The adapter of MQTT 3.1.1 would acknowledge any other refusal.
            let is_device = self.clients.conns.get(&conn).is_some_and(|conn| conn.stops_when_full);
            return Err(if is_device { denial } else { refusal });
        }
        match (self.dead_letter_refused(conn, (to, message.to_kind), message, &refusal), is_acknowledged) {
            (true, true) => Ok(()),
            (false, true) => {
                let text = format!("the message was refused and the dead-letter queue is full: {refusal}");
                Err(Refusal::new(Code::QueueFull, shorten(to), text))
            }
            (_, false) => Err(refusal),
        }
    }
}

/// The address that a message of an anonymous producer names.
pub(crate) fn relay_address(message: &Incoming) -> Result<Address, Refusal> {
    let Some(to) = message.to.as_deref() else {
        let text = "an anonymous producer must set the destination address in the message's 'to' property";
        return Err(Refusal::new(Code::BadAddress, String::new(), text));
    };
    let address = Address::parse(to, message.to_kind)?;
    if address.object.is_some() {
        let text = format!("'{}' is a named object: publish to its channel instead", shorten(to));
        return Err(Refusal::new(Code::ObjectNotAllowedHere, shorten(&address.name), text));
    }
    Ok(address)
}
