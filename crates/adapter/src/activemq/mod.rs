//! ActiveMQ's behaviour that does not depend on a protocol. Adapters only encode the results.
//!
//! - [`advisory`]: advisories, from the engine's watches;
//! - [`enlisted`]: the effect of a rollback on acknowledgements;
//! - [`xstream`]: maps and advisories as XML and JSON;
//! - this file: JMS headers as text, the reply-to and the original destination of a message, and the properties of a dead letter.
//!
//! Names are in [`postroad_model::dialect`].

pub mod advisory;
pub mod enlisted;
pub mod xstream;

use crate::{Destination, Draft, id_of};
use postroad_amqp_codec::Value;
use postroad_engine_api::Delivery;
use postroad_model::address::unescape;
use postroad_model::dialect::{TEMPORARY, kind_and_name, virtual_topic};
use postroad_model::message::Message;
use postroad_model::name::{queue_pattern_matches, shorten};
use postroad_model::refusal::{Code, Refusal};

/// The annotation with the composite destination to which a message was sent: `queue://A,B` or `topic://A,B`.
/// It also keeps the original destination of a message that ActiveMQ has forwarded or dead-lettered.
pub const COMPOSITE: &str = "x-opt-openwire-composite";
/// The property with the reason of a dead letter.
pub const FAILURE_CAUSE: &str = "dlqDeliveryFailureCause";

/// The original destination of a delivery. `to` is the message's own address, and `queue` the consumer's queue as its client writes it.
/// For a dead letter from a virtual topic's queue it is that queue, so that an application that resends it does not reach the other queues.
#[must_use]
pub fn original_destination(
    delivery: &Delivery,
    to: Option<&str>,
    queue: Option<&str>,
) -> Option<Destination> {
    let message = &delivery.message;
    let name = to.map(|to| to.strip_prefix("topic://").unwrap_or(to));
    let was_topic = || name != to || message.is_to_topic();
    // A rule for virtual topics may give their queues any prefix.
    let feeds =
        |queue: &str| name.is_some_and(|it| queue.len() > it.len() && queue.ends_with(it) && was_topic());
    if let Some(dead) = &delivery.annotations.dead {
        let failed_in = Destination::written(&dead.dest, true);
        if virtual_topic(&failed_in.name).is_some() || feeds(&failed_in.name) {
            return Some(failed_in);
        }
        return Some(match name {
            Some(name) => Destination { name: name.to_owned(), is_queue: !was_topic() },
            None => Destination::written(&dead.dest, !was_topic()),
        });
    }
    if let Some((scheme, name)) = message.annotation(COMPOSITE).and_then(|it| it.as_str()?.split_once("://"))
    {
        return Some(Destination { name: name.to_owned(), is_queue: scheme != "topic" });
    }
    let queue = queue?;
    let is_named = |name| {
        virtual_topic(queue).is_some_and(|it| it == name || queue_pattern_matches(&unescape(it), name))
    };
    name.filter(|name| is_named(name) || feeds(queue)).map(Destination::topic)
}

/// The properties that ActiveMQ adds to a dead letter; none for other deliveries. They replace the message's own. So they omit the
/// original values that a message has from an earlier failure.
#[must_use]
pub fn dead_letter_properties(delivery: &Delivery) -> Vec<(&'static str, Value)> {
    let Some(dead) = &delivery.annotations.dead else { return Vec::new() };
    let mut all = vec![("originalExpiration", Value::Long(dead.expires.cast_signed()))];
    if !delivery.durable {
        all.push(("originalDeliveryMode", Value::String("NON_PERSISTENT".to_owned())));
    }
    all.retain(|(name, _)| delivery.message.application_property(name).is_none());
    all.push((FAILURE_CAUSE, Value::String(dead.failure_cause())));
    all
}

/// Sets the field that a JMS header such as `JMSPriority` stands for; false for another name.
///
/// # Errors
/// `BAD_VALUE` for text that the field can't take, or `BAD_ADDRESS` for a reply-to without a name.
pub fn set_jms_header(draft: &mut Draft, name: &str, text: &str) -> Result<bool, Refusal> {
    let bad = || Refusal::new(Code::BadValue, name, format!("invalid value for {name}: '{}'", shorten(text)));
    let number = || text.trim().parse::<i64>().ok().filter(|it| (0..1 << 62).contains(it)).ok_or_else(bad);
    match name {
        "JMSCorrelationID" => draft.correlation_id = Some(id_of(text)),
        "JMSType" => draft.subject = Some(text.to_owned()),
        "JMSXGroupID" => draft.group = Some(text.to_owned()),
        "JMSXGroupSeq" => {
            draft.group_sequence = Some(text.parse::<i32>().map_err(|_| bad())?.cast_unsigned());
        }
        "JMSPriority" => {
            draft.priority = Some(u8::try_from(number()?).ok().filter(|it| *it <= 9).ok_or_else(bad)?);
        }
        "JMSDeliveryMode" => {
            draft.durable = match text.trim().to_ascii_lowercase().replace(['-', '_'], "").as_str() {
                "persistent" | "2" | "true" => true,
                "nonpersistent" | "1" | "false" => false,
                _ => return Err(bad()),
            };
        }
        "JMSExpiration" => draft.expires_at = Some(number()?).filter(|at| *at > 0).or(draft.expires_at),
        "JMSReplyTo" => {
            let to = match text.split_once("://") {
                Some(("topic", name)) => Destination::topic(name),
                Some(("queue", name)) => Destination::queue(name),
                _ => Destination::queue(text),
            };
            if to.name.is_empty() {
                return Err(Refusal::new(Code::BadAddress, name, bad().message));
            }
            draft.reply_to = Some(to);
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// A message with `topic://` before its `to` and its reply-to, where only an annotation says that they are topics. Without the
/// prefix, an AMQP application that sends to such an address would reach a queue.
#[must_use]
pub fn with_prefixed_topics(message: &Message) -> Option<Message> {
    let is_bare = |name: &&str| !name.starts_with(TEMPORARY) && kind_and_name(name, None).0.is_none();
    let prefixed = |name: &str| format!("topic://{name}");
    let to = message.to().filter(|name| is_bare(name) && message.is_to_topic()).map(prefixed);
    let is_topic = |name: &&str| !Draft::reply_to_of(message, (*name).to_owned()).is_queue;
    let reply_to = message.reply_to().filter(is_bare).filter(is_topic).map(prefixed);
    if to.is_none() && reply_to.is_none() {
        return None;
    }
    let changed = message.with_properties(2 * "topic://".len(), |properties| {
        properties.to = to.or(properties.to.take());
        properties.reply_to = reply_to.or(properties.reply_to.take());
    });
    changed.ok()
}
