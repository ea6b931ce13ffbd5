//! Destinations as clients write them, and the temporary queues and topics of a connection.

use crate::adapter::Adapter;
use crate::fault::{Fault, required};
use crate::receipts::MAX_NAME;
use postroad_adapter::Destination;
use postroad_engine_api::{Command, ProducerTarget, Resolved, TemporaryNode};
use postroad_model::address::Kind;
use postroad_model::dialect::MISSING;
use postroad_model::ineffective::{of_source, of_target};
use postroad_model::name::shorten;
use postroad_stomp::Frame;
use std::collections::BTreeMap;

pub(crate) const TEMP_QUEUE: &str = "/temp-queue/";
const TEMP_TOPIC: &str = "/temp-topic/";

/// The temporary destinations of a connection, by the client's names.
#[derive(Debug, Default)]
pub(crate) struct Destinations {
    temporary: BTreeMap<String, Destination>,
    /// The one that the engine is making.
    asked: Option<String>,
}

impl Destinations {
    /// Where a header of a frame leads. A plain name is a queue, unless the frame says otherwise in the words of Artemis.
    pub(crate) fn find(&self, frame: &Frame, header: &'static str) -> Result<Destination, Fault> {
        let text = required(frame, header)?;
        if let Some(temporary) = self.temporary.get(text) {
            return Ok(temporary.clone());
        }
        for (prefix, is_queue) in [("/queue/", true), ("/amq/queue/", true), ("/topic/", false)] {
            if let Some(name) = text.strip_prefix(prefix).filter(|name| !name.is_empty()) {
                return Ok(Destination { name: name.to_owned(), is_queue });
            }
        }
        if text.is_empty() || text.starts_with('/') {
            return Err(Fault::value(header, text, "use /queue/NAME or /topic/NAME"));
        }
        let kind = frame.header("destination-type").or_else(|| frame.header("subscription-type"));
        let is_topic = header == "destination" && kind == Some("MULTICAST");
        Ok(Destination { name: text.to_owned(), is_queue: !is_topic })
    }

    /// The place for answers that a frame names. A name that is no destination here is passed on as that of a queue.
    pub(crate) fn reply_to(&self, frame: &Frame) -> Option<Destination> {
        let text = frame.header("reply-to").filter(|text| !text.is_empty())?;
        Some(self.find(frame, "reply-to").unwrap_or_else(|_| Destination::queue(text)))
    }

    pub(crate) const fn is_waiting(&self) -> bool {
        self.asked.is_some()
    }

    pub(crate) fn made(&mut self, resolved: Resolved) {
        let made = Destination { name: resolved.address, is_queue: resolved.is_queue };
        self.temporary.extend(self.asked.take().map(|name| (name, made)));
    }
}

/// Whether a name begins with a slash, and with no prefix to which a broker gives a meaning.
fn is_unprefixed(name: &str) -> bool {
    let prefixes =
        ["/queue/", "/topic/", "/amq/queue/", "/exchange/", "/remote-temp-", TEMP_QUEUE, TEMP_TOPIC];
    name.starts_with('/') && !prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// A destination as clients write it.
pub(crate) fn text_of(to: &Destination) -> String {
    format!("/{}/{}", if to.is_queue { "queue" } else { "topic" }, to.name)
}

/// The kind that a client has given a destination.
pub(crate) const fn kind_of(to: &Destination) -> Kind {
    if to.is_queue { Kind::Queue } else { Kind::Topic }
}

impl Adapter {
    /// The destination of a SEND or SUBSCRIBE. Names and headers without their effect get a warning.
    pub(crate) fn destination_of(&mut self, frame: &Frame) -> Result<Destination, Fault> {
        self.check_headers(frame)?;
        let found = match (self.destinations.find(frame, "destination"), frame.header("destination")) {
            // In ActiveMQ a name without a known prefix is a queue.
            (Err(_), Some(name)) if self.names.is_activemq() && is_unprefixed(name) => {
                Destination::queue(name)
            }
            (found, _) => found?,
        };
        let find = if frame.command == "SEND" { of_target } else { of_source };
        if let Some(advice) = find(&found.name, Some(kind_of(&found))) {
            self.warn_of(advice);
        } else if self.names.misses_dialect(&found.name) {
            let (peer, client) = (&self.peer_address, &self.client);
            tracing::warn!(%peer, %client, name = shorten(&found.name), "{MISSING}");
        }
        Ok(found)
    }

    /// Asks for a temporary destination that a frame names for the first time; whether there is one. A producer that is never
    /// closed makes it, so it lives as long as the connection.
    pub(crate) fn make_temporary(&mut self, frame: &Frame, commands: &mut Vec<Command>) -> bool {
        let is_new = |name: &&str| {
            (name.starts_with(TEMP_QUEUE) || name.starts_with(TEMP_TOPIC))
                && name.len() <= MAX_NAME
                && !self.destinations.temporary.contains_key(*name)
        };
        let mut named = ["destination", "reply-to"].into_iter().filter_map(|header| frame.header(header));
        let Some(name) = named.find(is_new) else { return false };
        self.destinations.asked = Some(name.to_owned());
        let node = TemporaryNode {
            private: true,
            is_topic: name.starts_with(TEMP_TOPIC),
            ..TemporaryNode::default()
        };
        let (link, target) = (self.subscriptions.next_link(), ProducerTarget::Temporary(node));
        commands.push(Command::OpenProducer { conn: self.conn, link, target: Box::new(target) });
        true
    }
}
