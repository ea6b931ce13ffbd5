//! `POST /api/v1/messages`: a message that an operator sends.

use super::App;
use super::body::{JsonBody, NoParams, Noted};
use super::errors::{ApiError, ApiResult};
use super::settings::merge;
use super::warnings;
use axum::{Extension, Json};
use bytes::Bytes;
use postroad_amqp_codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_amqp_codec::{Encode, Map, Value as AmqpValue};
use postroad_api::ask;
use postroad_model::fields::Members;
use postroad_model::message::Incoming;
use postroad_model::properties::ineffective;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A message as JSON.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Sent {
    /// Where to, as a client writes it; compulsory.
    to: String,
    /// The text.
    body: String,
    message_id: Option<String>,
    /// 0 to 9.
    priority: Option<u8>,
    /// False: it may be lost when the broker ends.
    durable: Option<bool>,
}

postroad_model::described!(Sent);

/// Sends a message with a text body. The answer comes when it is stored.
pub(super) async fn send(
    app: App,
    caller: Option<Extension<crate::Caller>>,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<(Extension<Noted>, Json<Value>)> {
    // Their names are the application's.
    let properties = match body.remove("properties") {
        None | Some(Value::Null) => Members::new(),
        Some(Value::Object(properties)) => properties,
        Some(_) => {
            return Err(ApiError::bad_value("message", "properties", "properties are an object: { ... }"));
        }
    };
    let sent: Sent = merge("a message", "message", &Sent::default(), &body)?;
    if sent.to.is_empty() {
        return Err(ApiError::bad_value("message", "to", "a message needs an address: write 'to'"));
    }
    let address = sent.to.clone();
    let message = Bytes::from(encoded(sent, properties)?);
    for (name, advice) in ineffective(&Incoming::parse_owned(&message)?.message) {
        warnings::warn(&format!("the property '{name}' has no effect: {advice}"));
    }
    let user = caller.map(|Extension(caller)| caller.user);
    app.admin.ask(ask::send(address.clone(), message, user)).await?;
    // The content of messages must not appear in the log.
    Ok((Extension(Noted(format!("to {address}"))), Json(json!({ "to": address }))))
}

fn encoded(sent: Sent, said: Members) -> ApiResult<Vec<u8>> {
    let mut properties = Map::default();
    for (name, value) in said {
        let value = match value {
            Value::Bool(is_so) => AmqpValue::Bool(is_so),
            Value::String(text) => AmqpValue::String(text),
            Value::Number(number) => match (number.as_i64(), number.as_f64()) {
                (Some(number), _) => AmqpValue::Long(number),
                (None, number) => AmqpValue::Double(number.unwrap_or_default()),
            },
            Value::Null | Value::Array(_) | Value::Object(_) => {
                let text = format!("property '{name}' must be a text, a number, true or false");
                return Err(ApiError::bad_value("message", "properties", text));
            }
        };
        properties.insert(AmqpValue::String(name), value);
    }
    let header = Header {
        durable: sent.durable.unwrap_or(true),
        priority: sent.priority.unwrap_or(Header::DEFAULT_PRIORITY),
        ..Header::default()
    };
    let message_id = sent.message_id.map(MessageId::String);
    let message = Message {
        header: Some(header),
        properties: message_id.map(|id| Properties { message_id: Some(id), ..Properties::default() }),
        application_properties: (!properties.is_empty()).then_some(properties),
        body: Body::Value(AmqpValue::String(sent.body)),
        ..Message::default()
    };
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    Ok(bytes)
}
