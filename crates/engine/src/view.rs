//! The properties of an event that selectors see: those of the message as it was published, read where it lies
//! (FIL-3), and those of a dead letter's header (DLQ-3).

use postroad_amqp_codec::message::{ValueRef, find_in_map};
use postroad_model::message::{Message, UNTYPED};
use postroad_record::{DeadLetter, HeaderValue, StoredEvent};
use postroad_selector::{LIKE_WEIGHT, Properties, Value};

/// An event and its message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View<'a> {
    /// The message.
    pub message: &'a Message,
    /// The broker's facts.
    pub event: &'a StoredEvent,
}

impl Properties for View<'_> {
    fn property(&self, identifier: &str) -> Value<'_> {
        match identifier {
            "JMSPriority" => Value::Long(i64::from(self.event.priority)),
            "JMSDeliveryMode" if self.event.durable => Value::Text("PERSISTENT"),
            "JMSDeliveryMode" => Value::Text("NON_PERSISTENT"),
            "JMSMessageID" => value(self.message.message_id()),
            "JMSCorrelationID" => value(self.message.correlation_id()),
            "JMSType" => value(self.message.subject()),
            "JMSTimestamp" => value(self.message.creation_time()),
            "JMSXGroupID" => value(self.message.group_id()),
            _ => self.dead_letter(identifier).unwrap_or_else(|| {
                match self.message.application_property(identifier) {
                    None => self.field(identifier),
                    found => value(found),
                }
            }),
        }
    }

    fn converts_texts(&self) -> bool {
        self.message.annotations().is_some_and(|all| find_in_map(all, UNTYPED).is_some())
    }
}

impl View<'_> {
    /// The cost of an evaluation with this weight, in bytes: as if a LIKE read every byte.
    pub(crate) fn cost(&self, weight: impl Into<u64>) -> u64 {
        weight.into().saturating_mul(self.bytes()) / u64::from(LIKE_WEIGHT)
    }

    /// The highest weight that costs no more than this.
    pub(crate) fn weight_for(&self, cost: u64) -> u64 {
        cost * u64::from(LIKE_WEIGHT) / self.bytes()
    }

    /// Also a look at nothing costs something.
    fn bytes(&self) -> u64 {
        u64::from(self.message.selectable_bytes()) + 64
    }

    /// The field that ActiveMQ or Artemis means by an identifier. A property of that name goes first.
    fn field(&self, identifier: &str) -> Value<'_> {
        match identifier {
            "JMSXGroupSeq" => {
                self.message.group_sequence().map_or(Value::Null, |it| Value::Long(it.cast_signed().into()))
            }
            "JMSXUserID" => self.message.user_name().map_or(Value::Null, Value::Text),
            "AMQPriority" => self.property("JMSPriority"),
            "AMQTimestamp" => self.property("JMSTimestamp"),
            "AMQUserID" => self.property("JMSMessageID"),
            "AMQGroupID" => self.property("JMSXGroupID"),
            "AMQDurable" => Value::Text(if self.event.durable { "DURABLE" } else { "NON_DURABLE" }),
            "AMQExpiration" => value(Some(ValueRef::Uint(self.event.expires))),
            _ => Value::Null,
        }
    }

    /// A field of the dead-letter header, if that is meant and there is one.
    fn dead_letter(&self, identifier: &str) -> Option<Value<'_>> {
        if !identifier.starts_with(DeadLetter::PROPERTY_PREFIX) {
            return None;
        }
        let dead = self.event.extra.as_ref()?.dead.as_ref()?;
        if identifier == "postroad_dl_reply_to" {
            return Some(self.message.reply_to().map_or(Value::Null, Value::Text));
        }
        let field = dead.header(None).find(|field| field.property == identifier)?;
        Some(match field.value {
            HeaderValue::Word(text) | HeaderValue::Text(text) => Value::Text(text),
            HeaderValue::Int(number) => Value::Long(number.into()),
            HeaderValue::Id(number) | HeaderValue::Time(number) => {
                i64::try_from(number).map_or(Value::Opaque, Value::Long)
            }
        })
    }
}

fn value(found: Option<ValueRef<'_>>) -> Value<'_> {
    match found {
        None | Some(ValueRef::Null) => Value::Null,
        Some(ValueRef::Bool(b)) => Value::Bool(b),
        Some(ValueRef::Int(n) | ValueRef::Timestamp(n)) => Value::Long(n),
        Some(ValueRef::Uint(n)) => i64::try_from(n).map_or(Value::Opaque, Value::Long),
        Some(ValueRef::Float(x)) => Value::Double(x),
        Some(ValueRef::Text(s) | ValueRef::Symbol(s)) => Value::Text(s),
        // The property exists, and so is not null, though nothing can be compared with it.
        Some(ValueRef::Binary(_) | ValueRef::Uuid(_) | ValueRef::Other(_)) => Value::Opaque,
    }
}
