//! The trail of a message: the places that it has left over bridges. No bridge sends a message back to one of them.
//!
//! A place is `QUEUE@SERVER` or `topic://TOPIC@SERVER`. The trail is one text, with `|` between its places. Over AMQP it is a message annotation, and over
//! MQTT 5 a user property. MQTT 3.1.1 has no room for it, so there the listener notes from whose bridge a message came.

use postroad_amqp_codec::message::{ValueRef, write_message_annotations};
use postroad_model::message::Message;
use std::num::NonZeroU64;

/// The message annotation.
pub const ANNOTATION: &str = "x-opt-bridged-from";
/// The user property.
pub const PROPERTY: &str = "bridged-from";
/// The topic that stands for all of its server.
pub const ANYWHERE: &str = "*";
/// The topic on which an MQTT listener tells its broker's name to the bridge of another Postroad broker.
pub const NAME_TOPIC: &str = "$postroad/name";
/// The beginning of a bridge's usual client id, `postroad:BROKER:BRIDGE`.
const CLIENT: &str = "postroad:";
/// Bytes of a trail at most. The oldest places go first.
const LONGEST: usize = 4_096;

/// The usual client id of a bridge at its server.
#[must_use]
pub fn client_id(broker: &str, bridge: &str) -> String {
    format!("{CLIENT}{broker}:{bridge}")
}

/// The broker that such a client id names.
#[must_use]
pub fn broker_of(client_id: &str) -> Option<&str> {
    Some(client_id.strip_prefix(CLIENT)?.split_once(':')?.0)
}

/// The place that a queue is.
#[must_use]
pub fn queue(address: &str, server: &str) -> String {
    format!("{}@{server}", address.trim_start_matches("queue://")).replace('|', "%7C")
}

/// The place that a topic or a channel is.
#[must_use]
pub fn topic(address: &str, server: &str) -> String {
    let bare = ["topic://", "channel://"].iter().find_map(|scheme| address.strip_prefix(scheme));
    format!("topic://{}@{server}", bare.unwrap_or(address)).replace('|', "%7C")
}

/// The places that a message has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trail<'a>(&'a str);

impl<'a> Trail<'a> {
    /// The trail of a message. A bridge writes the property's places into the annotation, so that is the newer one.
    #[must_use]
    pub fn of(message: &'a Message) -> Self {
        let annotation = message.annotation(ANNOTATION);
        match annotation.or_else(|| message.application_property(PROPERTY)) {
            Some(ValueRef::Text(text)) => Self(text),
            _ => Self(""),
        }
    }

    /// Whether the message has left this place before.
    #[must_use]
    pub fn has(self, place: &str) -> bool {
        self.0.split('|').any(|known| known == place)
    }

    /// Whether the message has left this topic of a server, or came from that server without a word of the topic.
    #[must_use]
    pub fn has_been_at(self, address: &str, server: &str) -> bool {
        !self.0.is_empty() && [address, ANYWHERE].iter().any(|address| self.has(&topic(address, server)))
    }

    /// The brokers that have sent the message from this topic and also offered it to linked brokers, each with the digest of its links.
    #[must_use]
    pub fn senders_in_networks(self, address: &str) -> Vec<(String, NonZeroU64)> {
        let prefix = topic(address, "");
        let sender = |place: &str| {
            let (broker, digest) = place.strip_prefix(&prefix)?.split_once('~')?;
            Some((broker.to_owned(), NonZeroU64::new(u64::from_str_radix(digest, 16).ok()?)?))
        };
        self.0.split('|').filter_map(sender).collect()
    }

    /// The trail with the place from which a bridge sends the message. The digest of the network's links, if there is one, stands in a
    /// second copy of the place.
    #[must_use]
    pub fn sent_from(self, place: &str, topology: Option<NonZeroU64>) -> String {
        match topology {
            Some(digest) => Trail(&self.with(&format!("{place}~{digest:x}"))).with(place),
            None => self.with(place),
        }
    }

    /// The trail with one more place.
    fn with(self, place: &str) -> String {
        let mut room = LONGEST.saturating_sub(place.len());
        let fits = |known: &&str| room.checked_sub(known.len() + 1).map(|left| room = left).is_some();
        let others = self.0.rsplit('|').filter(|known| !known.is_empty() && *known != place);
        let mut places: Vec<&str> = others.take_while(fits).collect();
        places.reverse();
        places.push(place);
        places.join("|")
    }
}

/// Adds a place to the trail of a message that has come in.
pub fn mark(message: &mut Message, place: &str) {
    let (trail, mut section) = (Trail::of(message).with(place), Vec::new());
    // The annotations were checked when the message came in.
    if write_message_annotations(&mut section, None, [(ANNOTATION, trail.as_str())]).is_ok()
        && let Ok(marked) = message.annotated(&section)
    {
        *message = marked;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Draft;

    #[test]
    fn a_message_remembers_its_places_across_protocols() {
        let properties = vec![(PROPERTY.to_owned(), topic("topic://a|b", "A"))];
        let mut message = Draft { properties, ..Draft::default() }.into_incoming().unwrap().message;
        mark(&mut message, &topic(ANYWHERE, "B"));
        let trail = Trail::of(&message);
        assert!(trail.has_been_at("a|b", "A") && trail.has_been_at("any", "B"));
        assert!(!trail.has(&queue("a|b", "A")));
        assert!(!trail.has_been_at("a", "A") && !trail.has_been_at("a|b", "C"));
    }

    #[test]
    fn a_long_trail_loses_its_oldest_places() {
        let long =
            (0..2_000).fold(String::new(), |trail, at| Trail(&trail).with(&queue("q", &at.to_string())));
        assert!(long.len() <= LONGEST && Trail(&long).has("q@1999") && !Trail(&long).has("q@0"));
    }
}
