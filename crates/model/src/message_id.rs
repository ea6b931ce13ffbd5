//! Message ids and correlation ids as text.

use postroad_amqp_codec::message::MessageId;

/// An id as JMS programs write it.
#[must_use]
pub fn id_text(id: MessageId) -> String {
    match id {
        MessageId::String(text) => text,
        MessageId::Binary(bytes) => format!("ID:AMQP_BINARY:{}", hex(&bytes).to_uppercase()),
        MessageId::Ulong(number) => format!("ID:AMQP_ULONG:{number}"),
        MessageId::Uuid(bytes) => {
            format!(
                "ID:AMQP_UUID:{}",
                [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&bytes[part])).join("-")
            )
        }
    }
}

/// The id that [`id_text`] has made this text of, so that an answer brings the id of its question.
#[must_use]
pub fn id_of(text: &str) -> MessageId {
    let bytes = |digits: &str| data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok();
    let typed = || match text.strip_prefix("ID:AMQP_")?.split_once(':')? {
        ("BINARY", digits) => Some(MessageId::Binary(bytes(digits)?.into())),
        ("ULONG", digits) => digits.parse().ok().map(MessageId::Ulong),
        ("UUID", digits) => bytes(&digits.replace('-', ""))?.try_into().ok().map(MessageId::Uuid),
        _ => None,
    };
    typed().filter(|id| id_text(id.clone()) == text).unwrap_or_else(|| MessageId::String(text.to_owned()))
}

/// Bytes as hexadecimal digits in lower case.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}
