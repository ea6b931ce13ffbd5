//! A message as a line of an export.
//!
//! A line has the members of `receive --json`, for people and for `jq`. JSON has fewer types than AMQP, so the member `amqp` holds the
//! whole message. An import sends that, with those members that were edited.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_client::codec::message::{Body, Header, Message, MessageId};
use postroad_client::codec::{Decode, Encode, Map, Symbol, Value};
use serde::Deserialize;
use serde_json::Value as Json;

use super::{send, show};

type Members = serde_json::Map<String, Json>;

/// The line of a delivered message.
pub(super) fn write(message: Message) -> String {
    let message = as_sent(message);
    let mut line = show::to_json(&message);
    line["amqp"] = STANDARD.encode(message.to_bytes()).into();
    // JSON escapes only the first 32 control characters, and terminals obey the others, too.
    let line = line.to_string();
    let escape = |c: char| if c.is_control() { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
    if line.contains(char::is_control) { line.chars().map(escape).collect() } else { line }
}

/// A message without what the broker has added to its delivery, and without a delay that is over.
fn as_sent(message: Message) -> Message {
    let is_senders = |key: &Value| {
        key.as_str().is_none_or(|key| !key.starts_with("x-opt-postroad-") && key != send::DELAY.as_str())
    };
    let mut annotations = Map::new();
    for (key, value) in
        message.message_annotations.iter().flat_map(Map::iter).filter(|(key, _)| is_senders(key))
    {
        annotations.insert(key.clone(), value.clone());
    }
    Message {
        header: message.header.map(|header| Header { first_acquirer: false, delivery_count: 0, ..header }),
        delivery_annotations: None,
        message_annotations: Some(annotations).filter(|all| !all.is_empty()),
        ..message
    }
}

/// The message of a line, or what is wrong with it.
pub(super) fn read(text: &str) -> Result<Message, String> {
    let mut members: Members =
        serde_json::from_str(text).map_err(|error| format!("it is no JSON object: {error}"))?;
    let Some(amqp) = members.remove("amqp") else {
        if members.contains_key("delivery_count") {
            return Err("a line of an export needs its member 'amqp': keep it, and edit the others".into());
        }
        let header = Some(Header { durable: true, ..Header::default() });
        let is_data =
            ["content_type", "body"].iter().all(|name| members.get(*name).is_some_and(Json::is_string));
        let body = if is_data { Body::Data(Vec::new()) } else { Body::Value(Value::Null) };
        return edit(Message { header, body, ..Message::default() }, members, &Json::Null);
    };
    let bytes = amqp.as_str().and_then(|text| STANDARD.decode(text).ok()).ok_or("'amqp' is no Base64")?;
    let message = Message::decode_all(&bytes).map_err(|error| format!("'amqp' is no message: {error}"))?;
    // Both are read from text, so that fractions compare equal.
    let shown: Json = serde_json::from_str(&show::to_json(&message).to_string()).unwrap_or_default();
    members.retain(|name, value| shown[name] != *value);
    if let Some((name, _)) = members.iter().find(|(_, value)| value.is_null()) {
        return Err(format!("'{name}' can be changed, but not removed"));
    }
    if members.is_empty() { Ok(message) } else { edit(message, members, &shown["properties"]) }
}

/// The members that a person or a program may write.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    body: Option<String>,
    message_id: Option<String>,
    correlation_id: Option<String>,
    subject: Option<String>,
    reply_to: Option<String>,
    group_id: Option<String>,
    content_type: Option<String>,
    durable: Option<bool>,
    priority: Option<u8>,
    ttl_ms: Option<u32>,
    properties: Option<Members>,
}

/// Gives a message these members. A property that is as `shown` keeps its value, and each keeps its type.
fn edit(mut message: Message, members: Members, shown: &Json) -> Result<Message, String> {
    let written: Written = serde_json::from_value(members.into()).map_err(|error| error.to_string())?;
    let header = message.header.get_or_insert_default();
    header.durable = written.durable.unwrap_or(header.durable);
    header.priority = written.priority.unwrap_or(header.priority);
    header.ttl = written.ttl_ms.or(header.ttl);
    let content_type = written.content_type.map(|text| Symbol::new(text.as_str())).transpose();
    let content_type = content_type.map_err(|_| "a content type has ASCII characters only")?;
    let fields = message.properties.get_or_insert_default();
    fields.content_type = content_type.or(fields.content_type.take());
    fields.message_id = written.message_id.map(MessageId::String).or(fields.message_id.take());
    fields.correlation_id = written.correlation_id.map(MessageId::String).or(fields.correlation_id.take());
    fields.subject = written.subject.or(fields.subject.take());
    fields.reply_to = written.reply_to.or(fields.reply_to.take());
    fields.group_id = written.group_id.or(fields.group_id.take());
    if let Some(members) = written.properties {
        let (old, mut new) = (message.application_properties.take().unwrap_or_default(), Map::new());
        for (name, value) in members {
            let value = match old.iter().find(|(key, _)| key.as_str() == Some(&name)) {
                Some((_, old)) if is_same(&shown[&name], &value) => old.clone(),
                Some((_, old)) => like(old, &value).ok_or_else(|| {
                    format!("property '{name}' keeps its type, and {value} does not fit it")
                })?,
                None => property(&name, value)?,
            };
            new.insert(name.as_str(), value);
        }
        message.application_properties = Some(new).filter(|all| !all.is_empty());
    }
    if let Some(text) = written.body {
        message.body = match &message.body {
            Body::Data(parts) if show::as_text(&parts.concat()).is_some() => Body::Data(vec![text.into()]),
            Body::Empty | Body::Value(Value::Null | Value::String(_)) => Body::Value(Value::String(text)),
            _ => return Err("only a body that is text can be edited".into()),
        };
    }
    Ok(message)
}

/// Programs such as `jq` write every number as a double would be written.
fn is_same(shown: &Json, written: &Json) -> bool {
    let as_doubles = shown.as_f64().zip(written.as_f64());
    let is_rounded = |(shown, written): (f64, f64)| shown.to_bits() == written.to_bits();
    shown == written || as_doubles.is_some_and(is_rounded)
}

/// A new value of the old one's type, for the types of JMS but `float`.
fn like(old: &Value, new: &Json) -> Option<Value> {
    Some(match old {
        Value::Bool(_) => new.as_bool()?.into(),
        Value::String(_) => new.as_str()?.into(),
        Value::Byte(_) => Value::Byte(new.as_i64()?.try_into().ok()?),
        Value::Short(_) => Value::Short(new.as_i64()?.try_into().ok()?),
        Value::Int(_) => Value::Int(new.as_i64()?.try_into().ok()?),
        Value::Long(_) => Value::Long(new.as_i64()?),
        Value::Double(_) => Value::Double(new.as_f64()?),
        _ => return None,
    })
}

fn property(name: &str, value: Json) -> Result<Value, String> {
    Ok(match value {
        Json::Null => Value::Null,
        Json::Bool(is_so) => is_so.into(),
        Json::String(text) => text.as_str().into(),
        Json::Number(number) => {
            number.as_i64().map_or_else(|| number.as_f64().unwrap_or_default().into(), Value::from)
        }
        _ => return Err(format!("property '{name}' must be a text, a number, true or false")),
    })
}
