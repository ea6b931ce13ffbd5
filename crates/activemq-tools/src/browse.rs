//! The operation `browse`: messages in the form of ActiveMQ's composite data.

use crate::jolokia::{Failure, MAX_RESPONSE};
use crate::{Access, Audited, Backend, qualified};
use chrono::{DateTime, SecondsFormat};
use postroad_adapter::{Body, Draft, id_text};
use postroad_amqp_codec::decode::Decode;
use postroad_amqp_codec::{Reader, Value as Amqp};
use postroad_api::{EventView, Page, Selection, StoreKind, ask};
use postroad_model::message::{Message, bad_message};
use postroad_model::refusal::Refusal;
use serde_json::{Value, json};

/// Messages of one browse, as ActiveMQ's `maxBrowsePageSize`.
const MAX_MESSAGES: usize = 400;
/// Bytes of a binary body that are shown.
const PREVIEW: usize = 255;
/// The id of a message that has none in the form of JMS. The event id follows.
const EVENT_ID: &str = "ID:postroad-event:";
const PROPERTY_TYPES: [&str; 8] = ["String", "Boolean", "Byte", "Short", "Int", "Long", "Float", "Double"];

/// The message that `browse` has shown with this id.
pub(crate) fn selection_of_id(id: &str) -> Selection {
    match id.strip_prefix(EVENT_ID).and_then(|event| event.parse().ok()) {
        Some(event) => Selection { from: Some(event), to: Some(event), filter: None },
        None => Selection {
            filter: Some(format!("JMSMessageID = '{}'", id.replace('\'', "''"))),
            ..Selection::default()
        },
    }
}

pub(crate) async fn messages(
    backend: &impl Backend,
    queue: &str,
    selector: Option<&str>,
) -> Result<Value, Failure> {
    let filter = selector.filter(|text| !text.trim().is_empty()).map(str::to_owned);
    let selection = Selection { filter, ..Selection::default() };
    let (mut shown, mut bytes, mut after) = (Vec::new(), 0, None);
    loop {
        let page = Page { after, limit: MAX_MESSAGES - shown.len() };
        let (events, next) = backend
            .ask(ask::browse_store(StoreKind::Queue, queue.to_owned(), selection.clone(), page))
            .await?;
        for event in events {
            // It may have been consumed meanwhile.
            let Some(message) = backend.ask(ask::message(queue.to_owned(), event.id)).await? else {
                continue;
            };
            bytes += message.len();
            if bytes > MAX_RESPONSE {
                let text = format!(
                    "the messages exceed the browse limit of {} MiB: use a selector",
                    MAX_RESPONSE >> 20
                );
                return Err(Failure::too_large(text));
            }
            shown.push(composite(queue, &event, &message)?);
        }
        after = next;
        if after.is_none() || shown.len() >= MAX_MESSAGES {
            break;
        }
    }
    let resource = qualified(StoreKind::Queue, queue);
    let action = format!("Browse {resource} (Jolokia browse)");
    backend.audit(Audited { access: Access::Read, action, resource, count: Some(shown.len() as u64) }).await;
    Ok(shown.into())
}

fn composite(queue: &str, event: &EventView, message: &Message) -> Result<Value, Refusal> {
    let draft = Draft::of(message);
    let id = event.message_id.clone().filter(|id| id.starts_with("ID:") && id.len() < 1_024);
    let mut listed: Vec<_> = draft.properties.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let cause = event.dead_letter.as_ref().map(|dead| format!("{}: {}", dead.reason, dead.text));
    listed.extend(cause.iter().map(|cause| format!("dlqDeliveryFailureCause={cause}")));
    let kind = |is_queue| if is_queue { StoreKind::Queue } else { StoreKind::Channel };
    let original =
        event.dead_letter.as_ref().map(|dead| qualified(kind(dead.named_object.is_none()), &dead.dest));
    let mut shown = json!({
        "JMSMessageID": id.unwrap_or_else(|| format!("{EVENT_ID}{}", event.id)),
        "JMSDestination": qualified(StoreKind::Queue, queue),
        "JMSCorrelationID": draft.correlation_id.map(id_text),
        "JMSReplyTo": draft.reply_to.map(|to| qualified(kind(to.is_queue), &to.name)),
        "JMSType": draft.subject,
        "JMSDeliveryMode": if event.durable { "PERSISTENT" } else { "NON-PERSISTENT" },
        "JMSExpiration": event.expires,
        "JMSPriority": event.priority,
        "JMSRedelivered": event.delivery_count > 0,
        "JMSTimestamp": date(draft.created_at.unwrap_or(event.arrived.cast_signed())),
        "JMSXGroupID": draft.group,
        "JMSXGroupSeq": draft.group_sequence.unwrap_or(0),
        "JMSXUserID": message.user_name(),
        "OriginalDestination": original,
        "PropertiesText": format!("{{{}}}", listed.join(", ")),
    });
    for kind in PROPERTY_TYPES {
        shown[format!("{kind}Properties")] = json!({});
    }
    let whole = postroad_amqp_codec::message::Message::decode(&mut Reader::new(message.bytes()))
        .map_err(bad_message)?;
    for (name, value) in whole.application_properties.unwrap_or_default().iter() {
        if let Some((name, (kind, value))) = name.as_str().zip(typed(value)) {
            shown[format!("{kind}Properties")][name] = value;
        }
    }
    if let Some(cause) = cause {
        shown["StringProperties"]["dlqDeliveryFailureCause"] = cause.into();
    }
    match draft.body {
        Body::Text(text) if event.body_map.is_some() => shown["ContentMap"] = text.into(),
        Body::Text(text) => shown["Text"] = text.into(),
        Body::Data(data) => {
            shown["BodyLength"] = data.len().into();
            shown["BodyPreview"] = data.iter().take(PREVIEW).map(|byte| byte.cast_signed()).collect();
        }
    }
    Ok(shown)
}

/// One of [`PROPERTY_TYPES`] and the value, if JMS has such properties.
fn typed(value: &Amqp) -> Option<(&'static str, Value)> {
    Some(match value {
        Amqp::Bool(value) => ("Boolean", json!(value)),
        Amqp::Byte(value) => ("Byte", json!(value)),
        Amqp::Short(value) => ("Short", json!(value)),
        Amqp::Int(value) => ("Int", json!(value)),
        Amqp::Float(value) => ("Float", json!(value)),
        Amqp::Double(value) => ("Double", json!(value)),
        other => match other.as_str() {
            Some(text) => ("String", json!(text)),
            None => ("Long", json!(other.as_i64()?)),
        },
    })
}

fn date(ms: i64) -> Option<String> {
    Some(DateTime::from_timestamp_millis(ms)?.to_rfc3339_opts(SecondsFormat::Millis, true))
}
