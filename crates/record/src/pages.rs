//! Pages: many events of a store, or many bodies, as columns. What is cold lies in memory in this form, and
//! checkpoints write it (ADR 0005).

use crate::columns::{put_column, put_number, take_column, take_number};
use crate::{Extra, StoredEvent};
use postroad_model::id::{BodyId, Origin};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Events or bodies in one page at most.
pub const PAGE: usize = 512;

/// Where a frame of the journal lies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FramePlace {
    /// The number of its segment, never used twice.
    pub segment: u64,
    /// Bytes from the start of the segment to the frame's header.
    pub offset: u32,
    /// Bytes of its payload.
    pub length: u32,
}

/// Where the bytes of a message lie.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BodyPlace {
    /// In this frame.
    pub frame: FramePlace,
    /// From this byte of its payload on.
    pub at: u32,
}

/// A stored message without its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredBody {
    /// Its broker-wide number.
    pub id: BodyId,
    /// Bytes in all.
    pub length: u32,
    /// Bytes of them that are the message-annotations section.
    pub annotations: u32,
    /// Where they lie.
    pub place: BodyPlace,
}

/// An event of a page, with what is durable of its failed attempts in a queue.
#[derive(Clone, Debug, PartialEq)]
pub struct PagedEvent {
    /// The event.
    pub event: StoredEvent,
    /// Failed attempts.
    pub failed: u32,
    /// Attempts that count toward the limit (AK-5).
    pub counted: u32,
}

/// A page that can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("failed to read a checkpoint page: {0}")]
pub struct PageError(&'static str);

impl PageError {
    /// The events belong into another page, or came before.
    pub const MISPLACED: Self = Self("its events are out of sequence");
}

/// Appends a page of events: their count, a column for each field, then the extra facts.
///
/// # Panics
/// Never: the facts always have a byte form.
pub fn put_events<'a>(
    events: impl ExactSizeIterator<Item = (&'a StoredEvent, u32, u32)> + Clone,
    out: &mut Vec<u8>,
) {
    put_number(events.len() as u64, out);
    put_column(events.clone().map(|(event, ..)| event.id), out);
    put_column(events.clone().map(|(event, ..)| event.body.0), out);
    put_column(events.clone().map(|(event, ..)| event.arrived), out);
    put_column(events.clone().map(|(event, ..)| event.expires), out);
    put_column(events.clone().map(|(event, ..)| u64::from(event.priority)), out);
    put_column(events.clone().map(|(event, ..)| u64::from(event.durable)), out);
    put_column(events.clone().map(|(_, failed, _)| u64::from(failed)), out);
    put_column(events.clone().map(|(.., counted)| u64::from(counted)), out);
    put_extras(events.map(|(event, ..)| event.extra.as_deref()), out);
}

/// Extra facts of neighbours mostly differ in the event id of the origin and in the message-id: those have columns of
/// their own, and what is left is written once for all that have it.
fn put_extras<'a>(extras: impl Iterator<Item = Option<&'a Extra>> + Clone, out: &mut Vec<u8>) {
    let mut kinds = Kinds::default();
    let numbers: Vec<u64> =
        extras.clone().map(|extra| extra.map_or(0, |extra| kinds.number_of(extra))).collect();
    put_column(numbers.into_iter(), out);
    put_number(kinds.numbers.len() as u64, out);
    out.extend_from_slice(&kinds.bytes);
    let with = extras.flatten();
    put_column(with.clone().filter_map(|extra| extra.origin).map(|origin| origin.event), out);
    for id in with.filter_map(|extra| extra.message_id.as_ref()) {
        put_postcard(id, out);
    }
}

/// Kinds that an event is compared with before its own kind is looked up.
const RECENT: usize = 4;

/// The kinds of one page, numbered from 1. Each event may have a kind of its own, for example by its topic.
#[derive(Default)]
struct Kinds<'a> {
    /// Facts of the kinds that were looked up last, with their numbers.
    recent: VecDeque<(&'a Extra, u64)>,
    /// The number of each kind, by its bytes.
    numbers: BTreeMap<Vec<u8>, u64>,
    /// The bytes of all kinds, in the order of their numbers.
    bytes: Vec<u8>,
}

impl<'a> Kinds<'a> {
    fn number_of(&mut self, extra: &'a Extra) -> u64 {
        if let Some((_, number)) = self.recent.iter().find(|(known, _)| is_same_kind(extra, known)) {
            return *number;
        }
        let (start, next) = (self.bytes.len(), self.numbers.len() as u64 + 1);
        put_postcard(&kind_of(extra), &mut self.bytes);
        let number = *self.numbers.entry(self.bytes[start..].to_vec()).or_insert(next);
        if number != next {
            self.bytes.truncate(start);
        }
        self.recent.truncate(RECENT - 1);
        self.recent.push_front((extra, number));
        number
    }
}

/// The facts without what differs from event to event.
fn kind_of(extra: &Extra) -> Extra {
    Extra {
        origin: extra.origin.map(|origin| Origin { store: origin.store, event: 0 }),
        message_id: extra.message_id.as_ref().map(|_| String::new()),
        ..extra.clone()
    }
}

/// Whether [`kind_of`] both is the same, without a copy of them.
fn is_same_kind(extra: &Extra, kind: &Extra) -> bool {
    let Extra {
        origin,
        origin_store,
        hops_left,
        provenance,
        interest_hops,
        publisher,
        message_id,
        dead,
        archived,
        archive_duplicate,
        transit,
        topic,
        is_local,
        report,
        feedback,
    } = extra;
    *topic == kind.topic
        && origin.map(|origin| origin.store) == kind.origin.map(|origin| origin.store)
        && message_id.is_some() == kind.message_id.is_some()
        && (origin_store, hops_left, provenance) == (&kind.origin_store, &kind.hops_left, &kind.provenance)
        && (interest_hops, publisher, dead) == (&kind.interest_hops, &kind.publisher, &kind.dead)
        && (archived, archive_duplicate) == (&kind.archived, &kind.archive_duplicate)
        && (transit, is_local) == (&kind.transit, &kind.is_local)
        && (report, feedback) == (&kind.report, &kind.feedback)
}

fn put_postcard<T: Serialize>(value: &T, out: &mut Vec<u8>) {
    // Invariant: a Vec takes any number of bytes, and every field has a fixed or prefixed length.
    *out =
        postcard::serialize_with_flavor(value, std::mem::take(out)).expect("facts always have a byte form");
}

/// Takes a page of events from the front.
///
/// # Errors
/// [`PageError`] if the bytes are none, or hold more events than a page may.
pub fn take_events(bytes: &mut &[u8]) -> Result<Vec<PagedEvent>, PageError> {
    take_events_with::<Extra>(bytes)
}

/// As [`take_events`], of a page whose extra facts have the bytes of `E`.
pub(crate) fn take_events_with<E: DeserializeOwned + Into<Extra>>(
    bytes: &mut &[u8],
) -> Result<Vec<PagedEvent>, PageError> {
    let count = take_count(bytes)?;
    let mut column = |what| take_column(bytes, count).ok_or(PageError(what));
    let (ids, bodies) = (column("event ids")?, column("bodies")?);
    let (arrived, expires) = (column("arrival times")?, column("expiry times")?);
    let (priorities, durable) = (column("priorities")?, column("durability")?);
    let (failed, counted) = (column("attempts")?, column("counted attempts")?);
    let extras = take_extras::<E>(bytes, count)?;
    let mut events = Vec::with_capacity(count);
    for (at, extra) in extras.into_iter().enumerate() {
        events.push(PagedEvent {
            event: StoredEvent {
                id: ids[at],
                body: BodyId(bodies[at]),
                arrived: arrived[at],
                expires: expires[at],
                priority: narrow(priorities[at], "priorities")?,
                durable: durable[at] != 0,
                extra,
            },
            failed: narrow(failed[at], "attempts")?,
            counted: narrow(counted[at], "counted attempts")?,
        });
    }
    Ok(events)
}

fn take_extras<E: DeserializeOwned + Into<Extra>>(
    bytes: &mut &[u8],
    count: usize,
) -> Result<Vec<Option<Arc<Extra>>>, PageError> {
    let wrong = PageError("event metadata");
    let numbers = take_column(bytes, count).ok_or(wrong)?;
    let kinds = take_number(bytes).ok_or(wrong)?;
    let mut known = Vec::new();
    for _ in 0..kinds {
        known.push(Arc::new(take_postcard::<E>(bytes).ok_or(wrong)?.into()));
    }
    let mut extras = Vec::with_capacity(count);
    for number in numbers {
        let kind = match number.checked_sub(1) {
            None => None,
            Some(at) => Some(usize::try_from(at).ok().and_then(|at| known.get(at)).ok_or(wrong)?),
        };
        extras.push(kind.cloned());
    }
    let origins = extras.iter().flatten().filter(|extra| extra.origin.is_some()).count();
    let origins = take_column(bytes, origins).ok_or(wrong)?;
    // Events without facts of their own share those of their kind.
    for (extra, event) in extras.iter_mut().flatten().filter(|extra| extra.origin.is_some()).zip(origins) {
        Arc::make_mut(extra).origin = extra.origin.map(|origin| Origin { event, ..origin });
    }
    for extra in extras.iter_mut().flatten().filter(|extra| extra.message_id.is_some()) {
        Arc::make_mut(extra).message_id = Some(take_postcard(bytes).ok_or(wrong)?);
    }
    Ok(extras)
}

/// Appends a page of bodies: their count, then a column for each field.
pub fn put_bodies(bodies: impl ExactSizeIterator<Item = StoredBody> + Clone, out: &mut Vec<u8>) {
    put_number(bodies.len() as u64, out);
    put_column(bodies.clone().map(|body| body.id.0), out);
    put_column(bodies.clone().map(|body| u64::from(body.length)), out);
    put_column(bodies.clone().map(|body| u64::from(body.annotations)), out);
    put_column(bodies.clone().map(|body| body.place.frame.segment), out);
    put_column(bodies.clone().map(|body| u64::from(body.place.frame.offset)), out);
    put_column(bodies.clone().map(|body| u64::from(body.place.frame.length)), out);
    put_column(bodies.map(|body| u64::from(body.place.at)), out);
}

/// Takes a page of bodies from the front.
///
/// # Errors
/// [`PageError`] if the bytes are none, or hold more bodies than a page may.
pub fn take_bodies(bytes: &mut &[u8]) -> Result<Vec<StoredBody>, PageError> {
    let count = take_count(bytes)?;
    let mut column = |what| take_column(bytes, count).ok_or(PageError(what));
    let (ids, lengths, annotations) = (column("body ids")?, column("lengths")?, column("annotations")?);
    let (segments, offsets) = (column("segments")?, column("offsets")?);
    let (frames, places) = (column("frames")?, column("places")?);
    let mut bodies = Vec::with_capacity(count);
    for at in 0..count {
        let frame = FramePlace {
            segment: segments[at],
            offset: narrow(offsets[at], "offsets")?,
            length: narrow(frames[at], "frames")?,
        };
        bodies.push(StoredBody {
            id: BodyId(ids[at]),
            length: narrow(lengths[at], "lengths")?,
            annotations: narrow(annotations[at], "annotations")?,
            place: BodyPlace { frame, at: narrow(places[at], "places")? },
        });
    }
    Ok(bodies)
}

/// The numbers and the lengths of the bodies of a page, the first two of its columns, for whoever needs no more.
///
/// # Errors
/// As [`take_bodies`].
pub fn take_lengths(bytes: &mut &[u8]) -> Result<(Vec<u64>, Vec<u64>), PageError> {
    let count = take_count(bytes)?;
    let mut column = |what| take_column(bytes, count).ok_or(PageError(what));
    Ok((column("body ids")?, column("lengths")?))
}

/// The id and the time of arrival of the first event of a page, without reading all of the page.
#[must_use]
pub fn first_event(mut bytes: &[u8]) -> Option<(u64, u64)> {
    let count = take_count(&mut bytes).ok()?;
    let mut first = || take_column(&mut bytes, count)?.first().copied();
    let (id, _body, arrived) = (first()?, first()?, first()?);
    Some((id, arrived))
}

fn take_count(bytes: &mut &[u8]) -> Result<usize, PageError> {
    let count = take_number(bytes).and_then(|count| usize::try_from(count).ok());
    count.filter(|&count| count <= PAGE).ok_or(PageError("count"))
}

fn take_postcard<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    *bytes = rest;
    Some(value)
}

fn narrow<T: TryFrom<u64>>(value: u64, what: &'static str) -> Result<T, PageError> {
    T::try_from(value).map_err(|_| PageError(what))
}
