//! Record format 1, which release 9d49bd3 wrote. It is read as today's records and never written.
//!
//! Only the extra facts of an event differ from today's bytes. Frames stay as they are, because checkpoints point at the
//! bodies in them: a folder holds frames of both formats until the old ones are freed.

use crate::pages::take_events_with;
use crate::{DeadLetter, Extra, Malformed, Record, StoredEvent, put_events};
use postroad_model::id::{BodyId, EventId, Origin, StoreKey, WallMs};
use postroad_model::provenance::Provenance;
use postroad_model::refusal::Code;
use serde::Deserialize;
use std::sync::Arc;

/// The numbers of the records that hold events.
const STORED: u8 = 7;
const ARRIVED: u8 = 22;
const EVENT_PAGE: u8 = 32;
const SPOOLED: u8 = 33;
const SCHEDULED: u8 = 34;

#[derive(Deserialize)]
struct OldEvent {
    id: EventId,
    body: BodyId,
    arrived: WallMs,
    expires: WallMs,
    priority: u8,
    durable: bool,
    extra: Option<OldExtra>,
}

#[derive(Deserialize)]
struct OldExtra {
    origin: Option<Origin>,
    origin_store: Option<String>,
    hops_left: Option<u8>,
    provenance: Provenance,
    /// Today `interest_hops` has this place, with another meaning.
    _generation: u32,
    publisher: Option<String>,
    message_id: Option<String>,
    dead: Option<OldDeadLetter>,
    archived: bool,
    archive_duplicate: bool,
}

#[derive(Deserialize)]
struct OldDeadLetter {
    reason: String,
    reason_code: u32,
    dest: String,
    event_id: EventId,
    named_object: Option<String>,
    address: Option<String>,
    component: crate::StoredComponent,
    time: WallMs,
    count: u32,
    text: String,
    expires: WallMs,
}

/// Takes one record from the front of a step.
pub(crate) fn take_record(bytes: &[u8]) -> Result<(Record, &[u8]), Malformed> {
    match bytes.split_first() {
        Some((&STORED, fields)) => {
            take(fields, |(store, event): (StoreKey, OldEvent)| Record::Stored { store, event: event.into() })
        }
        Some((&SPOOLED, fields)) => take(fields, |(store, event): (StoreKey, OldEvent)| Record::Spooled {
            store,
            event: event.into(),
        }),
        Some((&ARRIVED, fields)) => {
            take(fields, |(store, arrival, event, duplicate): (StoreKey, u64, OldEvent, bool)| {
                Record::Arrived { store, arrival, event: event.into(), duplicate }
            })
        }
        Some((&SCHEDULED, fields)) => {
            take(fields, |(store, number, due, event): (StoreKey, u64, WallMs, OldEvent)| Record::Scheduled {
                store,
                number,
                due,
                event: event.into(),
            })
        }
        Some((&EVENT_PAGE, fields)) => {
            let ((store, mut old), rest) = postcard::take_from_bytes::<(StoreKey, &[u8])>(fields)?;
            let events = take_events_with::<OldExtra>(&mut old).map_err(|_| Malformed::Invalid)?;
            let mut page = Vec::new();
            put_events(events.iter().map(|paged| (&paged.event, paged.failed, paged.counted)), &mut page);
            Ok((Record::EventPage { store, page: page.into() }, rest))
        }
        _ => Ok(postcard::take_from_bytes(bytes)?),
    }
}

fn take<'a, T: Deserialize<'a>>(
    fields: &'a [u8],
    record: impl FnOnce(T) -> Record,
) -> Result<(Record, &'a [u8]), Malformed> {
    let (fields, rest) = postcard::take_from_bytes(fields)?;
    Ok((record(fields), rest))
}

impl From<OldEvent> for StoredEvent {
    fn from(OldEvent { id, body, arrived, expires, priority, durable, extra }: OldEvent) -> Self {
        let extra = extra.map(|extra| Arc::new(extra.into()));
        Self { id, body, arrived, expires, priority, durable, extra }
    }
}

impl From<OldExtra> for Extra {
    fn from(old: OldExtra) -> Self {
        Self {
            origin: old.origin,
            origin_store: old.origin_store,
            hops_left: old.hops_left,
            provenance: old.provenance,
            publisher: old.publisher,
            message_id: old.message_id,
            dead: old.dead.map(|dead| Box::new(dead.into())),
            archived: old.archived,
            archive_duplicate: old.archive_duplicate,
            ..Self::default()
        }
    }
}

impl From<OldDeadLetter> for DeadLetter {
    fn from(old: OldDeadLetter) -> Self {
        // A rule or selector for a reason must find the old dead letters of that reason, too.
        let reason = match old.reason.as_str() {
            "UNKNOWN_QUEUE" => Code::UnknownQueue.as_str().to_owned(),
            "UNKNOWN_BROKER" => Code::UnknownBroker.as_str().to_owned(),
            "STORE_FULL" => Code::ChannelFull.as_str().to_owned(),
            _ => old.reason,
        };
        Self {
            reason,
            reason_code: old.reason_code,
            dest: old.dest,
            dest_broker: None,
            event_id: old.event_id,
            named_object: old.named_object,
            address: old.address,
            component: old.component,
            time: old.time,
            count: old.count,
            text: old.text,
            expires: old.expires,
        }
    }
}
