//! A stored message that an operator edits and sends again. It differs from the stored one only by the edit.

use super::{browse, dead_letters};
use crate::admin::{Repair, Resend, Response, StoreKind};
use crate::broker::Broker;
use crate::ingest::checks::with_user_id;
use crate::ingest::client::Sent;
use crate::state::State;
use postroad_amqp_codec::message::{Body, Message as Sections, MessageId, Properties};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{Decode, Encode, Map, Reader, Symbol, Value};
use postroad_model::address::{Address, Kind};
use postroad_model::fields::unit::duration_ms;
use postroad_model::id::{EventId, WallMs};
use postroad_model::login::user_name;
use postroad_model::message::{MAX_PRIORITY, Message, bad_message};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::transit::Transit;
use postroad_record::{Extra, StoredEvent};
use serde_json::Value as Json;
use std::sync::Arc;

/// Sends the edited message. A dead letter goes where its retry would go, and leaves its queue. Another message stays, and its
/// store gets the copy.
pub(super) fn repair(
    broker: &mut Broker,
    (kind, name): (StoreKind, &str),
    id: EventId,
    repair: &Repair,
    principal: Option<&str>,
) -> Result<Response, Refusal> {
    let (key, entry, stored) = browse::stored_message(broker, (kind, name), id)?;
    let is_dead =
        kind == StoreKind::Queue && entry.event().extra.as_ref().is_some_and(|it| it.dead.is_some());
    if is_dead && entry.hold().is_out() {
        let text =
            format!("message {id} is being delivered to a consumer: try again when it is back in '{name}'");
        return Err(Refusal::new(Code::IllegalState, name, text));
    }
    let to = match &repair.to {
        Some(address) => Resend::Forward(address.clone()),
        None if is_dead => Resend::Retry,
        None => {
            let kind = Some(if kind == StoreKind::Queue { Kind::Queue } else { Kind::Topic });
            Resend::Forward(Address { kind, name: name.to_owned(), ..Address::default() }.to_string())
        }
    };
    let mut event = entry.event().clone();
    dead_letters::authorize(&broker.storage.state, principal, &event, &to)?;
    let state = &broker.storage.state;
    let mut message = edited(stored, repair)?;
    edit_event(&mut event, repair, state.now.wall)?;
    if let Some(ttl) = ttl_of(repair)? {
        message = with_expiry(message, ttl, state.now.wall)?;
    }
    if message != *stored {
        if let Some(principal) = principal.filter(|it| !state.is_admin(it)) {
            message = attribute(state, principal, &mut event, message)?;
        }
        check_reports(state, principal, &mut event, stored, &message)?;
    }
    if matches!(to, Resend::Retry)
        && let Some(object) = state.object_of_dead(&event)?
    {
        // These edits are not in the message's bytes, which the retry compares.
        if event.priority != entry.event().priority || repair.ttl.is_some() {
            state.check_takes_edit(object, &event)?;
        }
        // A named object gets its dead letter back without the checks of a send.
        if message.len() > stored.len() {
            state.check_size(&state.stores[state.objects[&object].store], message.len() as u64)?;
        }
    }
    event.body = broker.storage.state.bodies.take_in(Sent::New(message));
    // If no store takes the new body, its release frees it.
    broker.storage.state.bodies.hold(event.body, false);
    let sent = if is_dead {
        dead_letters::resend_one(broker, key, &event, &to)
    } else {
        dead_letters::send_copy(broker, key, &event, &to, None)
    };
    broker.storage.state.bodies.release(event.body, false);
    sent.map(|()| Response::Done)
}

fn edit_event(event: &mut StoredEvent, repair: &Repair, now: WallMs) -> Result<(), Refusal> {
    if let Some(priority) = repair.priority {
        if priority > MAX_PRIORITY {
            return Err(bad_value("priority", format!("the priority {priority} is not between 0 and 9")));
        }
        event.priority = priority;
    }
    if let Some(ttl) = ttl_of(repair)? {
        let after = |start: WallMs| if ttl == 0 { 0 } else { start.saturating_add(ttl) };
        match event.extra.as_mut().and_then(|extra| Arc::make_mut(extra).dead.as_mut()) {
            // A retry gives a dead letter the time that it had left when it died.
            Some(dead) => dead.expires = after(dead.time),
            None => event.expires = after(now),
        }
    }
    Ok(())
}

/// The new time to live in milliseconds. Zero means for ever.
fn ttl_of(repair: &Repair) -> Result<Option<u64>, Refusal> {
    let ttl = repair.ttl.as_deref().map(duration_ms).transpose();
    ttl.map_err(|why| bad_value("ttl", format!("invalid time to live: {why}")))
}

/// Moves the `absolute-expiry-time` of a message that has one, because a consumer may drop the message by it.
fn with_expiry(message: Message, ttl: u64, now: WallMs) -> Result<Message, Refusal> {
    if !message.has_absolute_expiry() {
        return Ok(message);
    }
    let at = (ttl > 0).then(|| Timestamp(i64::try_from(now.saturating_add(ttl)).unwrap_or(i64::MAX)));
    message.with_properties(0, |all| all.absolute_expiry_time = at).map_err(bad_message)
}

/// Reports and returns copy a message to its reply-to address, so whoever changes it needs a sender's permission for that (RPT-3).
fn check_reports(
    state: &State,
    principal: Option<&str>,
    event: &mut StoredEvent,
    stored: &Message,
    message: &Message,
) -> Result<(), Refusal> {
    let before = event.report_options();
    let asked = match message.reply_to() {
        address if address == stored.reply_to() => before,
        // The broker's mark was about the old address.
        Some(_) => ReportOptions::from_bits(before.bits() & !before.only_marks().bits()),
        None => ReportOptions::default(),
    };
    // The mark of a copied message is not about the address (QU-24).
    let asked = asked.with_copy_mark(before.copy_mark());
    let report = principal.map_or(Ok(asked), |user| state.reports_for(|| user, asked, message))?;
    if report != before {
        Arc::make_mut(event.extra.get_or_insert_default()).report = report;
    }
    Ok(())
}

/// Makes the operator the sender of what it has changed. Only an administrator may write in another user's name, as in an import.
fn attribute(
    state: &State,
    principal: &str,
    event: &mut StoredEvent,
    message: Message,
) -> Result<Message, Refusal> {
    let extra = Arc::make_mut(event.extra.get_or_insert_default());
    extra.publisher = Extra::publisher_of(Some(principal), extra.client_id());
    // A queued command runs with the permissions of this user.
    if let Some(transit) = extra.transit.as_mut().filter(|transit| transit.user.is_some()) {
        *transit = Arc::new(Transit { user: Some(principal.to_owned()), ..Transit::clone(transit) });
    }
    let states_user = message.user_name().is_some() || message.application_property("JMSXUserID").is_some();
    if state.settings.populate_user_id || states_user {
        with_user_id(&message, user_name(principal))
    } else {
        Ok(message)
    }
}

/// The message with the edits. Without any, it keeps its exact bytes.
fn edited(stored: &Message, repair: &Repair) -> Result<Message, Refusal> {
    let original = Sections::decode(&mut Reader::new(&stored.bare())).map_err(bad_message)?;
    let mut sections = original.clone();
    if let Some(text) = &repair.body {
        sections.body = edited_body(&original.body, text)?;
        // The encoding, such as gzip, described the old body.
        if let Some(headers) = sections.properties.as_mut().filter(|_| sections.body != original.body) {
            headers.content_encoding = None;
        }
    }
    if !(repair.properties.is_empty() && repair.remove.is_empty()) {
        edit_properties(sections.application_properties.get_or_insert_default(), repair)?;
    }
    if repair.correlation_id.is_some() || repair.reply_to.is_some() || repair.content_type.is_some() {
        edit_headers(sections.properties.get_or_insert_default(), repair)?;
    }
    if sections == original {
        return Ok(stored.clone());
    }
    let mut bytes = stored.annotations().unwrap_or_default().to_vec();
    sections.encode(&mut bytes);
    Message::from_stored(bytes.into(), stored.annotations_len()).map_err(bad_message)
}

/// A body of the same type with this text.
fn edited_body(body: &Body, text: &str) -> Result<Body, Refusal> {
    let text = text.to_owned();
    match body {
        Body::Data(_) => Ok(Body::Data(vec![text.into()])),
        Body::Value(Value::Binary(_)) => Ok(Body::Value(Value::Binary(text.into()))),
        Body::Empty | Body::Value(Value::Null | Value::String(_)) => Ok(Body::Value(Value::String(text))),
        Body::Value(_) | Body::Sequence(_) => Err(bad_value(
            "body",
            "the body is neither text nor bytes: only properties and headers can be edited",
        )),
    }
}

fn edit_headers(headers: &mut Properties, repair: &Repair) -> Result<(), Refusal> {
    let unless_empty = |text: &String| (!text.is_empty()).then(|| text.clone());
    if let Some(id) = &repair.correlation_id {
        headers.correlation_id = unless_empty(id).map(MessageId::String);
    }
    if let Some(address) = &repair.reply_to {
        headers.reply_to = unless_empty(address);
    }
    if let Some(name) = &repair.content_type {
        let symbol = unless_empty(name).as_deref().map(Symbol::new).transpose();
        headers.content_type = symbol
            .map_err(|_| bad_value("content_type", "a content type must contain only ASCII characters"))?;
    }
    Ok(())
}

fn edit_properties(properties: &mut Map, repair: &Repair) -> Result<(), Refusal> {
    for name in &repair.remove {
        if properties.get(name).is_none() {
            return Err(bad_value("remove", format!("the message has no property '{name}'")));
        }
        properties.0.retain(|(key, _)| key.as_str() != Some(name));
    }
    for (name, given) in &repair.properties {
        if name.is_empty() {
            return Err(bad_value("properties", "a property name must not be empty"));
        }
        let Some(new) = value_of(given) else {
            return Err(bad_value(
                "properties",
                format!("property '{name}' must be a string, a number, true or false"),
            ));
        };
        let value = match properties.get(name).filter(|old| !old.is_null()) {
            None => Some(new),
            Some(old) => of_same_type(old, &given.as_str().map_or_else(|| given.to_string(), str::to_owned)),
        };
        let Some(value) = value else {
            let text = format!(
                "the new value does not fit the type of property '{name}': to change the type, remove the property and set it again"
            );
            return Err(bad_value("properties", text));
        };
        properties.insert(name.as_str(), value);
    }
    Ok(())
}

/// The value of a new property.
fn value_of(given: &Json) -> Option<Value> {
    match given {
        Json::String(text) => Some(Value::String(text.clone())),
        Json::Bool(truth) => Some(Value::Bool(*truth)),
        Json::Number(number) => (number.as_i64().map(Value::Long))
            .or_else(|| number.as_u64().map(Value::Ulong))
            .or_else(|| number.as_f64().map(Value::Double)),
        Json::Null | Json::Array(_) | Json::Object(_) => None,
    }
}

/// Reads a text as a value of the type that `old` has.
fn of_same_type(old: &Value, text: &str) -> Option<Value> {
    // Digits that are too large for the type parse as infinity.
    let fits = |is_finite: bool| is_finite || !text.contains(|sign: char| sign.is_ascii_digit());
    match old {
        Value::String(_) => Some(Value::String(text.to_owned())),
        Value::Symbol(_) => Symbol::new(text).ok().map(Value::Symbol),
        Value::Binary(_) => Some(Value::Binary(text.to_owned().into())),
        Value::Bool(_) => text.parse().ok().map(Value::Bool),
        Value::Ubyte(_) => text.parse().ok().map(Value::Ubyte),
        Value::Ushort(_) => text.parse().ok().map(Value::Ushort),
        Value::Uint(_) => text.parse().ok().map(Value::Uint),
        Value::Ulong(_) => text.parse().ok().map(Value::Ulong),
        Value::Byte(_) => text.parse().ok().map(Value::Byte),
        Value::Short(_) => text.parse().ok().map(Value::Short),
        Value::Int(_) => text.parse().ok().map(Value::Int),
        Value::Long(_) => text.parse().ok().map(Value::Long),
        Value::Float(_) => text.parse().ok().filter(|it: &f32| fits(it.is_finite())).map(Value::Float),
        Value::Double(_) => text.parse().ok().filter(|it: &f64| fits(it.is_finite())).map(Value::Double),
        Value::Char(_) => text.parse().ok().map(Value::Char),
        Value::Timestamp(_) => text.parse().ok().map(Value::Timestamp),
        Value::Uuid(_) => uuid::Uuid::parse_str(text).ok().map(|id| Value::Uuid(id.into_bytes())),
        _ => None,
    }
}

fn bad_value(member: &str, text: impl Into<String>) -> Refusal {
    Refusal::new(Code::BadValue, member, text.into())
}
