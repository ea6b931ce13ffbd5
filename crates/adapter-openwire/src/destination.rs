//! Destinations as clients write them (OW-3). `postroad_model::dialect` reads their names.

use crate::adapter::{Adapter, AdapterConfig};
use crate::fault::Fault;
use postroad_model::address::{Address, Kind, at_broker};
pub use postroad_model::dialect::DEAD_LETTERS;
use postroad_model::dialect::{self, Source};
pub(crate) use postroad_model::dialect::{ADVISORY, TEMPORARY, is_pattern};
use postroad_model::name::shorten;
use postroad_model::refusal::Code;
use postroad_openwire::Destination;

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

/// A sentence for operators, if an address means something else over OpenWire than in the other protocols.
#[must_use]
pub fn other_meaning(address: &str) -> Option<String> {
    let name = ["queue://", "topic://"].iter().find_map(|kind| address.strip_prefix(kind)).unwrap_or(address);
    let meaning = match dialect::virtual_topic(name).filter(|_| !address.starts_with("topic://")) {
        _ if name.contains(',') => "each comma-separated name is a separate destination (OW-3)".to_owned(),
        _ if name.starts_with(ADVISORY) => {
            "this is an advisory topic, which only consumers can use (OW-20)".to_owned()
        }
        _ if is_pattern(name) => {
            "consumers receive from all matching queues, and sends are refused (OW-13, OW-19)".to_owned()
        }
        Some(topic) => format!("this queue receives messages from the virtual topic {topic} (VT-1)"),
        None if name == DEAD_LETTERS => {
            "this is the broker's dead-letter queue, unless the configuration defines this name (OW-3)"
                .to_owned()
        }
        None => return None,
    };
    Some(format!("over OpenWire, {meaning}"))
}

impl Adapter {
    /// Reads a destination that is not composite. It may have wildcards (OW-13, OW-19).
    pub(crate) fn source_of(&self, destination: &Destination) -> Result<Source, Fault> {
        let Destination { name, is_topic, is_temporary } = destination;
        if name.starts_with(ADVISORY) && *is_topic {
            let text = format!(
                "'{}' is an advisory topic: only Connection, Queue, Topic, TempQueue, TempTopic and the topics under \
                 Consumer, Producer, MessageDLQd and Expired are supported, and they can't be combined with other topics",
                shorten(name)
            );
            return Err(Fault::new(Code::NotSupported, text));
        }
        let kind = Some(if *is_topic { Kind::Topic } else { Kind::Queue });
        if *is_temporary {
            return Ok(Address::parse(&self.config.name_of(destination), kind)?.into());
        }
        Ok(self.names.destination(name, kind)?)
    }

    /// The address for sends to a destination that is not composite.
    pub(crate) fn target_of(&self, destination: &Destination) -> Result<Address, Fault> {
        Ok(self.source_of(destination)?.into_target(&destination.name)?)
    }
}

impl AdapterConfig {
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

    /// The destination of a stored name, without the escapes that a client does not write (DIA-7).
    pub(crate) fn as_written(&self, name: &str, is_topic: bool) -> Destination {
        self.destination_of(&dialect::as_written(name, is_topic), is_topic)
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
