//! MQMD's ids of 24 bytes and names of 48 characters, for the longer ones of other clients (MQI-9).
//!
//! Every process shows an id in the same form, which the broker's selectors know. A process also remembers the latest ones, so that
//! its reply has the request's own value.

use crate::connection::lock;
use postroad_client::codec::message::MessageId;
use postroad_model::message_id::{hex, id_text};
use postroad_selector::{HASHED_ID, mq_id};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;

/// A message id, correlation id or group id.
pub(crate) type Id = [u8; 24];
pub(crate) const NONE: Id = [0; 24];

/// Bytes of memory for the values that are remembered. That is enough for 50,000 ids of Qpid JMS.
const MEMORY: usize = 8 << 20;
/// Bytes that an entry takes besides its text.
const ENTRY: usize = 112;
/// The beginning of a name that stands for an address.
const REFERENCE: &str = "$ref.";

struct Originals {
    by_id: BTreeMap<Id, MessageId>,
    /// Oldest first, with the bytes that each takes.
    order: VecDeque<(Id, usize)>,
    bytes: usize,
}

static ORIGINALS: Mutex<Originals> =
    Mutex::new(Originals { by_id: BTreeMap::new(), order: VecDeque::new(), bytes: 0 });

fn remember(id: Id, original: MessageId) -> Id {
    let bytes = ENTRY + id_text(original.clone()).len();
    let mut all = lock(&ORIGINALS);
    if all.by_id.insert(id, original).is_none() {
        all.order.push_back((id, bytes));
        all.bytes += bytes;
    }
    while all.bytes > MEMORY
        && let Some((oldest, bytes)) = all.order.pop_front()
    {
        all.by_id.remove(&oldest);
        all.bytes -= bytes;
    }
    id
}

fn original(id: &Id) -> Option<MessageId> {
    lock(&ORIGINALS).by_id.get(id).cloned()
}

/// 24 bytes that depend only on a name.
pub(crate) fn digest(name: &str) -> Id {
    // The prefix is too long for an id, so even a short name is hashed.
    mq_id(&format!("the name of an IBM MQ object: {name}"))
}

/// An id that no other message has.
pub(crate) fn fresh() -> Id {
    let mut id = *b"AMQ PRD ................";
    id[8..].copy_from_slice(uuid::Uuid::new_v4().as_bytes());
    id
}

/// An id of AMQP as MQMD shows it.
pub(crate) fn shown(id: MessageId) -> Id {
    match &id {
        MessageId::Binary(bytes) if let Ok(whole) = Id::try_from(&bytes[..]) => whole,
        MessageId::Binary(bytes) if bytes.is_empty() => NONE,
        _ => match mq_id(&id_text(id.clone())) {
            NONE => NONE,
            form => remember(form, id),
        },
    }
}

/// An id of MQMD as it is sent.
pub(crate) fn sent(id: &Id) -> Option<MessageId> {
    (*id != NONE).then(|| original(id).unwrap_or_else(|| MessageId::Binary(id.to_vec().into())))
}

/// A group id as it is sent, which is always text.
pub(crate) fn sent_group(id: &Id) -> Option<String> {
    sent(id).map(|sent| if let MessageId::String(text) = sent { text } else { format!("ID:{}", hex(id)) })
}

/// A selector for the messages whose `identifier` is shown as this id.
pub(crate) fn selector(identifier: &str, id: &Id) -> String {
    let original = original(id);
    // Only the broker can tell which id has this hash.
    match identifier {
        _ if original.is_some() || !id.starts_with(HASHED_ID) => {}
        "JMSMessageID" => return format!("postroad_mq_message_id = '{}'", hex(id)),
        "JMSCorrelationID" => return format!("postroad_mq_correlation_id = '{}'", hex(id)),
        _ => {}
    }
    let content = &id[..id.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)];
    let mut texts = vec![format!("ID:{}", hex(id))];
    texts.extend(
        std::str::from_utf8(content).ok().filter(|it| !it.contains(char::is_control)).map(str::to_owned),
    );
    texts.extend(original.map(id_text));
    let quoted: Vec<String> = texts.iter().map(|text| format!("'{}'", text.replace('\'', "''"))).collect();
    format!("{identifier} IN ({})", quoted.join(", "))
}

/// A queue name that stands for an address which MQMD can't hold.
pub(crate) fn reference(address: &str) -> String {
    let id = remember(digest(address), MessageId::String(address.to_owned()));
    format!("{REFERENCE}{}", hex(&id[HASHED_ID.len()..]))
}

/// The address that such a name stands for.
pub(crate) fn referenced(name: &str) -> Option<String> {
    let number = u128::from_str_radix(name.strip_prefix(REFERENCE)?, 16).ok()?;
    original(&[&HASHED_ID[..], &number.to_be_bytes()].concat().try_into().ok()?).map(id_text)
}
