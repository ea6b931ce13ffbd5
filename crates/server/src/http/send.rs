//! `POST /api/v1/messages`: a message that an operator sends.

use super::App;
use super::body::{JsonBody, NoParams, Noted};
use super::errors::{ApiError, ApiResult};
use super::settings::merge;
use axum::{Extension, Json};
use postroad_adapter::{Body, Destination, Draft};
use postroad_amqp_codec::message::MessageId;
use postroad_api::ask;
use postroad_model::address::{Address, Kind};
use postroad_model::fields::Members;
use postroad_model::ineffective::{self, Advice};
use postroad_model::message::Incoming;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// A message to send, in JSON form.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Sent {
    /// Destination address, as a client would specify it; required.
    to: String,
    /// The body, as text.
    body: String,
    message_id: Option<String>,
    /// The id of the message to which this one replies.
    correlation_id: Option<String>,
    /// The address for replies.
    reply_to: Option<String>,
    /// MIME type of the body. If set, the body is sent as UTF-8 bytes instead of text.
    content_type: Option<String>,
    /// Priority, from 0 to 9.
    priority: Option<u8>,
    /// If false, the message may be lost when the broker stops.
    durable: Option<bool>,
    /// Time to live. 0: no limit.
    #[schemars(extend("x-unit" = "ms"))]
    ttl: u32,
    /// Whether a publication becomes the retained message of its topic.
    retain: bool,
}

postroad_model::described!(Sent);

/// Sends a message with a text body. The answer comes when it is stored.
pub(super) async fn send(
    app: App,
    _: NoParams,
    JsonBody(mut body): JsonBody,
) -> ApiResult<(Extension<Noted>, Json<Value>)> {
    // Their names are the application's.
    let properties = match body.remove("properties") {
        None | Some(Value::Null) => Members::new(),
        Some(Value::Object(properties)) => properties,
        Some(_) => {
            return Err(ApiError::bad_value(
                "message",
                "properties",
                "properties must be an object: { ... }",
            ));
        }
    };
    let sent: Sent = merge("a message", "message", &Sent::default(), &body)?;
    if sent.to.is_empty() {
        return Err(ApiError::bad_value("message", "to", "a message requires an address: set 'to'"));
    }
    let address = sent.to.clone();
    let message = draft(sent, properties)?.encode();
    let read = Incoming::parse_owned(&message)?;
    let unheeded: Vec<_> = ineffective::of_message(&read.message, read.priority).collect();
    let user = app.admin.principal().map(str::to_owned);
    app.admin.ask(ask::send(address.clone(), message, user)).await?;
    let mut answer = json!({ "to": address });
    if !unheeded.is_empty() {
        answer["warnings"] = unheeded.into_iter().map(warn_of).collect();
    }
    // The content of messages must not appear in the log.
    Ok((Extension(Noted(format!("to {address}"))), Json(answer)))
}

/// The warning of a property without effect. The log gets it once, since a program may send the property in each message (DIA-8).
fn warn_of((header, advice): Advice) -> String {
    static LOGGED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    if LOGGED.lock().unwrap_or_else(PoisonError::into_inner).insert(header) {
        tracing::warn!(header, advice, "a property of a message sent over REST has no effect");
    }
    format!("the property '{header}' has no effect: {advice}")
}

fn draft(sent: Sent, properties: Members) -> ApiResult<Draft> {
    if sent.content_type.as_ref().is_some_and(|kind| !kind.is_ascii()) {
        return Err(ApiError::bad_value(
            "message",
            "content_type",
            "a content type must contain only ASCII characters",
        ));
    }
    let Address { kind, name, .. } = Address::parse(&sent.to, None)?;
    let mut draft = Draft {
        to: Destination { name, is_queue: matches!(kind, None | Some(Kind::Queue)) },
        assumes_queues: true,
        // AMQP allows a content type only for a body of bytes.
        body: if sent.content_type.is_some() { Body::Data(sent.body.into()) } else { Body::Text(sent.body) },
        content_type: sent.content_type,
        message_id: sent.message_id.map(MessageId::String),
        correlation_id: sent.correlation_id.map(MessageId::String),
        reply_to: sent.reply_to.map(Destination::queue),
        durable: sent.durable.unwrap_or(true),
        priority: sent.priority,
        ttl_ms: (sent.ttl > 0).then_some(sent.ttl.into()),
        retain: sent.retain,
        ..Draft::default()
    };
    for (name, value) in properties {
        if !draft.add_property(&name, value) {
            let text = format!("property '{name}' must be a string, a number, true or false");
            return Err(ApiError::bad_value("message", "properties", text));
        }
    }
    draft.read_group_properties();
    Ok(draft)
}
