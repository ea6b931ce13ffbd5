//! Destinations as clients write them. Names are not translated (OW-3).

use crate::adapter::{AdapterConfig, MAX_ID};
use crate::fault::Fault;
use postroad_model::address::{Address, Kind, at_broker};
use postroad_model::dialect;
pub use postroad_model::dialect::DEAD_LETTERS;
pub(crate) use postroad_model::dialect::{ADVISORY, is_pattern};
use postroad_model::name::shorten;
use postroad_model::refusal::Code;
use postroad_openwire::Destination;
use postroad_topics::DOTTED;

/// The prefix of a temporary destination's address.
pub(crate) const TEMPORARY: &str = "$tmp.";

/// The destinations that a composite one consists of, each once; else the destination itself.
pub(crate) fn parts(whole: &Destination) -> Result<Vec<Destination>, Fault> {
    if !whole.name.contains(',') {
        return Ok(vec![whole.clone()]);
    }
    let mut parts = Vec::new();
    for name in dialect::split(&whole.name)? {
        let (name, is_topic, is_temporary) = match name.split_once("://") {
            Some(("queue", name)) => (name, false, false),
            Some(("topic", name)) => (name, true, false),
            Some(("temp-queue", name)) => (name, false, true),
            Some(("temp-topic", name)) => (name, true, true),
            _ => (name, whole.is_topic, whole.is_temporary),
        };
        let part = Destination { name: name.to_owned(), is_topic, is_temporary };
        if !parts.contains(&part) {
            parts.push(part);
        }
    }
    Ok(parts)
}

/// Leaves out the topics of a consumer that one of its wildcards has too, so that it gets their messages once.
pub(crate) fn drop_covered(parts: &mut Vec<Destination>) {
    let is_topic =
        |part: &Destination| part.is_topic && !part.is_temporary && !part.name.starts_with(ADVISORY);
    let wild = parts.iter().filter(|part| is_topic(part) && is_pattern(&part.name));
    let filters: Vec<String> = wild.map(|part| format!("{DOTTED}{}", part.name)).collect();
    let is_covered = |name: &str| filters.iter().any(|filter| postroad_topics::matches(filter, name));
    parts.retain(|part| !is_topic(part) || is_pattern(&part.name) || !is_covered(&part.name));
}

/// Whether a consumer of this destination takes from all queues that match (OW-19).
pub(crate) fn is_queue_pattern(queue: &Destination) -> bool {
    !queue.is_topic && !queue.is_temporary && is_pattern(&queue.name) && queue.name.len() <= MAX_ID
}

/// The topic whose publications the queue `Consumer.NAME.VirtualTopic.TOPIC` gets (OW-14).
pub(crate) fn virtual_topic(queue: &Destination) -> Option<&str> {
    dialect::virtual_topic(&queue.name).filter(|_| !queue.is_topic && !queue.is_temporary)
}

/// A sentence for operators, if an address means something else over OpenWire than in the other protocols.
#[must_use]
pub fn other_meaning(address: &str) -> Option<String> {
    let name = ["queue://", "topic://"].iter().find_map(|kind| address.strip_prefix(kind)).unwrap_or(address);
    let destination =
        Destination { name: name.to_owned(), is_topic: address.starts_with("topic://"), is_temporary: false };
    let meaning = match virtual_topic(&destination) {
        _ if name.contains(',') => {
            "each name between the commas is a destination of its own (OW-3)".to_owned()
        }
        _ if name.starts_with(ADVISORY) => {
            "this is an advisory topic, which only consumers may name (OW-20)".to_owned()
        }
        _ if is_pattern(name) => {
            "a consumer takes from all that match, and a send is refused (OW-13, OW-19)".to_owned()
        }
        Some(topic) => format!("its first consumer makes the topic {topic} fill this queue (OW-14)"),
        None if name == DEAD_LETTERS => {
            "this is the broker's dead-letter queue, unless the file defines this name (OW-3)".to_owned()
        }
        None => return None,
    };
    Some(format!("over OpenWire {meaning}"))
}

impl AdapterConfig {
    /// The address from which a consumer takes. That of topics may have wildcards (OW-13).
    pub(crate) fn source_of(&self, destination: &Destination) -> Result<Address, Fault> {
        let Destination { name, is_topic, is_temporary } = destination;
        if *is_topic && !is_temporary && is_pattern(name) && !name.starts_with(ADVISORY) {
            return Ok(Address::parse(&format!("{DOTTED}{name}"), Some(Kind::Topic))?);
        }
        self.address_of(destination)
    }

    /// The name that all protocols know a destination by.
    pub(crate) fn name_of(&self, destination: &Destination) -> String {
        match destination {
            Destination { name, is_temporary: true, .. } => format!("{TEMPORARY}{name}"),
            Destination { name, is_topic: false, .. } if name == DEAD_LETTERS => {
                self.dead_letter_queue.clone()
            }
            Destination { name, .. } => name.clone(),
        }
    }

    /// The same for a reply-to, which must lead back here from other brokers.
    pub(crate) fn reply_name_of(&self, destination: &Destination) -> String {
        let is_own = destination.is_temporary && !destination.is_topic && !destination.name.contains('@');
        if is_own { at_broker(&self.name_of(destination), &self.broker) } else { self.name_of(destination) }
    }

    /// The address of a destination that is not composite.
    pub(crate) fn address_of(&self, destination: &Destination) -> Result<Address, Fault> {
        let name = shorten(&destination.name);
        if is_pattern(&destination.name) && !destination.name.starts_with(ADVISORY) {
            let text = format!(
                "'{name}' has wildcards, which only consumers may write: name the destinations, with commas between them"
            );
            return Err(Fault::new(Code::NotSupported, text));
        }
        if destination.name.starts_with(ADVISORY) && (destination.is_topic || is_pattern(&destination.name)) {
            let text = format!(
                "'{name}' is an advisory topic: this broker has only Queue, Topic, TempQueue, TempTopic, Consumer.Queue.NAME and Consumer.Topic.NAME, for consumers that read no other topic"
            );
            return Err(Fault::new(Code::NotSupported, text));
        }
        let kind = if destination.is_topic { Kind::Topic } else { Kind::Queue };
        Ok(Address::parse(&self.name_of(destination), Some(kind))?)
    }

    /// The destination that has this name for all protocols.
    pub(crate) fn destination_of(&self, name: &str, is_topic: bool) -> Destination {
        let Some(chosen) = name.strip_prefix(TEMPORARY) else {
            return Destination { name: name.to_owned(), is_topic, is_temporary: false };
        };
        let chosen = chosen.strip_suffix(&at_broker("", &self.broker)).unwrap_or(chosen);
        Destination { name: chosen.to_owned(), is_topic, is_temporary: true }
    }
}
