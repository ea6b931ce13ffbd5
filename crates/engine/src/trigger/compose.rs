//! The content of a trigger message (TRG-5).

use bytes::BytesMut;
use postroad_amqp_codec::message::{Body, MessageId, Properties, write_application_properties};
use postroad_amqp_codec::value::Timestamp;
use postroad_amqp_codec::{DecodeError, Encode, Value};
use postroad_model::id::StoreUid;
use postroad_model::message::Message;
use postroad_model::settings::TriggerSettings;
use postroad_model::trigger as names;

use crate::state::State;

/// The trigger message for a queue. Its body is the queue's name.
pub(super) fn message(
    state: &State,
    queue: &str,
    trigger: &TriggerSettings,
    id: StoreUid,
) -> Result<Message, DecodeError> {
    let mut out = BytesMut::with_capacity(512);
    let properties = Properties {
        message_id: Some(MessageId::String(format!("ID:{:032x}", u128::from_be_bytes(id.0)))),
        to: trigger.initiation_queue.clone(),
        creation_time: i64::try_from(state.now.wall).ok().map(Timestamp),
        ..Properties::default()
    };
    properties.encode(&mut out);
    let fields = [
        ("postroad_msg_type", Value::from("trigger")),
        (names::QUEUE, Value::from(queue)),
        (names::PROCESS, Value::from(trigger.process.as_str())),
        (names::DATA, Value::from(trigger.data.as_str())),
        (names::APPLICATION_TYPE, Value::Int(trigger.application_type)),
        (names::APPLICATION_ID, Value::from(trigger.application_id.as_str())),
        (names::ENVIRONMENT_DATA, Value::from(trigger.environment_data.as_str())),
        (names::USER_DATA, Value::from(trigger.user_data.as_str())),
        (names::BROKER, Value::from(state.settings.name.as_str())),
    ];
    write_application_properties(&mut out, None, fields)?;
    Body::Value(Value::from(queue)).encode(&mut out);
    Message::from_stored(out.freeze(), 0)
}
