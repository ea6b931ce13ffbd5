//! Refusals as reason codes of MQTT 5 (section 2.4).

use postroad_model::refusal::Code;
use postroad_mqtt::reason;

/// The reason code for a refusal.
pub(crate) const fn reason_of(code: Code) -> u8 {
    match code {
        Code::NotAuthorized | Code::PublishInhibited | Code::SubscribeInhibited => reason::NOT_AUTHORIZED,
        Code::BadTopic | Code::BadAddress | Code::BadName | Code::ObjectNotAllowedHere => {
            reason::BAD_TOPIC_NAME
        }
        Code::MsgTooBig => reason::PACKET_TOO_LARGE,
        Code::Stolen => reason::SESSION_TAKEN_OVER,
        Code::ClosedByOperator => reason::ADMINISTRATIVE_ACTION,
        Code::NotSupported => reason::IMPLEMENTATION_SPECIFIC,
        code if code.is_for_room() => reason::QUOTA_EXCEEDED,
        _ => reason::UNSPECIFIED,
    }
}

/// The same among the codes that the answer to a message may have.
pub(crate) const fn reason_for_message(code: Code) -> u8 {
    match reason_of(code) {
        known @ (reason::NOT_AUTHORIZED
        | reason::BAD_TOPIC_NAME
        | reason::QUOTA_EXCEEDED
        | reason::UNSPECIFIED) => known,
        _ => reason::IMPLEMENTATION_SPECIFIC,
    }
}

/// The same for the answer to a filter.
pub(crate) const fn reason_for_filter(code: Code) -> u8 {
    match reason_for_message(code) {
        reason::BAD_TOPIC_NAME => reason::BAD_TOPIC_FILTER,
        other => other,
    }
}
