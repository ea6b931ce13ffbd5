//! The facts that travel with a message over a link: the delivery annotation `x-opt-postroad`, and header and stored
//! bytes round it (docs/internals/link-protocol.md, "Transfer").

use postroad_amqp_codec::composite::{FieldWriter, encode_fields};
use postroad_amqp_codec::message::{Header, ValueRef, map_entries, write_delivery_annotations};
use postroad_amqp_codec::performative::DeliveryTag;
use postroad_amqp_codec::{Buffer, Decode, DecodeError, DecodeErrorKind, Encode, Reader};
use postroad_engine_api::Transfer;
use postroad_model::id::{BrokerId, Origin, StoreUid};
use postroad_model::provenance::Provenance;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::transit::{Carried, Destination, Failure, Transit};
use std::fmt::Display;
use std::sync::Arc;

/// The annotation's key.
const KEY: &str = "x-opt-postroad";
/// Bytes that a neighbour allows for annotations on top of its largest message.
pub(crate) const MAX_ANNOTATIONS: usize = 64 * 1024;
/// Bytes of annotations that a broker reads. That is room for the marks of 260,000 subscriptions, which no network table holds.
pub(super) const MAX_LONG_ANNOTATIONS: usize = 4 * 1024 * 1024;
/// Bytes of annotations up to which later messages may refer to them.
const MAX_KEPT: usize = 1024;

/// The descriptors, for people who read dumps: where each value stands says what it is.
mod code {
    pub(super) const CARRIED: u64 = 1;
    pub(super) const TRANSIT: u64 = 2;
    pub(super) const DESTINATION: u64 = 3;
    pub(super) const FAILURE: u64 = 4;
}

/// The tag of a delivery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tag {
    /// The number under which the message is given away.
    pub number: u64,
    /// Whether it is on disk at the sender.
    pub stored: bool,
    /// The event id of its origin, if the message has no annotation: all else is as in the latest one of its flow.
    pub event: Option<u64>,
    /// The id under which the stored bytes have arrived in parts. The payload is then only what stands before them.
    pub parts: Option<u64>,
}

/// The bits of a tag's ninth byte.
const IS_STORED: u8 = 1;
const HAS_PARTS: u8 = 2;

impl Tag {
    pub(crate) fn write(self) -> DeliveryTag {
        let mut bytes = [0; 25];
        bytes[..8].copy_from_slice(&self.number.to_be_bytes());
        bytes[8] = if self.stored { IS_STORED } else { 0 } | if self.parts.is_some() { HAS_PARTS } else { 0 };
        let mut len = 9;
        for id in [self.parts, self.event].into_iter().flatten() {
            bytes[len..len + 8].copy_from_slice(&id.to_be_bytes());
            len += 8;
        }
        DeliveryTag::new(&bytes[..len]).unwrap_or_default()
    }

    /// `None` if the tag has another form.
    pub(crate) fn read(tag: &DeliveryTag) -> Option<Self> {
        let (number, rest) = tag.as_bytes().split_first_chunk::<8>()?;
        let (&flags, mut event) = rest.split_first().filter(|(flags, _)| **flags <= IS_STORED | HAS_PARTS)?;
        let mut parts = None;
        if flags & HAS_PARTS != 0 {
            let (id, rest) = event.split_first_chunk()?;
            (parts, event) = (Some(u64::from_be_bytes(*id)), rest);
        }
        let event = if event.is_empty() { None } else { Some(u64::from_be_bytes(event.try_into().ok()?)) };
        Some(Self { number: u64::from_be_bytes(*number), stored: flags & IS_STORED != 0, event, parts })
    }
}

/// The number and the origin's event id of a flow's latest message. They cross as their differences from these, which
/// mostly repeat, and so compress to nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    number: u64,
    event: u64,
}

impl Counters {
    /// Turns the counters of the next message into differences.
    pub(crate) fn subtract(&mut self, number: &mut u64, carried: &mut Carried) {
        *number = number.wrapping_sub(std::mem::replace(&mut self.number, *number));
        if let Some(Origin { event, .. }) = &mut carried.origin {
            *event = event.wrapping_sub(std::mem::replace(&mut self.event, *event));
        }
    }

    /// The reverse.
    pub(crate) fn add(&mut self, number: &mut u64, carried: &mut Carried) {
        self.number = self.number.wrapping_add(*number);
        *number = self.number;
        if let Some(Origin { event, .. }) = &mut carried.origin {
            self.event = self.event.wrapping_add(*event);
            *event = self.event;
        }
    }
}

/// The latest annotation of a flow, which both of its ends keep. That of the next message mostly differs in the event id of its origin alone.
#[derive(Debug, Default)]
pub(crate) struct Latest(Option<Carried>);

impl Latest {
    fn keep(&mut self, carried: &Carried, section_len: usize) {
        self.0 = (section_len <= MAX_KEPT).then(|| carried.clone());
    }

    /// The event id of the origin, if nothing else differs.
    fn only_difference(&mut self, carried: &Carried) -> Option<u64> {
        let known = self.0.as_mut()?;
        let event = carried.origin?.event;
        known.origin.as_mut()?.event = event;
        (known == carried).then_some(event)
    }

    /// Writes the annotation, unless the event id that is returned says all.
    fn write(&mut self, carried: &Carried, out: &mut Vec<u8>) -> Option<u64> {
        let event = self.only_difference(carried);
        if event.is_none() {
            let start = out.len();
            write_delivery_annotations(out, [(KEY, Form(carried))]);
            self.keep(carried, out.len() - start);
        }
        event
    }

    /// Writes what stands before the stored bytes of a transfer: header and annotation.
    pub(crate) fn write_front(&mut self, transfer: &Transfer, out: &mut Vec<u8>) -> Tag {
        let header = Header {
            durable: transfer.durable,
            priority: transfer.priority,
            ttl: transfer.ttl_ms,
            ..Header::default()
        };
        if header != Header::default() {
            header.encode(out);
        }
        Tag {
            number: transfer.number,
            stored: transfer.stored,
            event: self.write(&transfer.carried, out),
            parts: None,
        }
    }

    /// Reads what a message takes along, from its tag and its delivery annotations.
    ///
    /// # Errors
    /// `BAD_MESSAGE`.
    pub(crate) fn read(&mut self, tag: Tag, section: &[u8], memory: &mut Memory) -> Result<Carried, Refusal> {
        let refusal = |reason: &dyn Display| {
            let text = format!("failed to decode the delivery annotations of a peer's message: {reason}");
            Refusal::new(Code::BadMessage, "message", text)
        };
        let Some(event) = tag.event else {
            let carried = memory.read(section).map_err(|error| refusal(&error))?;
            self.keep(&carried, section.len());
            return Ok(carried);
        };
        let again = self.0.as_ref().and_then(|known| {
            Some(Carried { origin: Some(Origin { event, ..known.origin? }), ..known.clone() })
        });
        again.ok_or_else(|| refusal(&"the delivery tag refers to earlier annotations that were never sent"))
    }
}

/// The annotation's value.
#[derive(Clone, Copy)]
struct Form<'a>(&'a Carried);

impl Encode for Form<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        let Carried {
            origin,
            hops_left,
            provenance,
            archived,
            transit,
            interest_hops,
            report,
            topic,
            failed,
            counted,
            known_by_id,
            failure,
        } = self.0;
        encode_fields(code::CARRIED, out, |fields| {
            let origin = origin.map(Origin::to_bytes);
            fields.put_optional(origin.as_ref().map(|bytes| ValueRef::Binary(bytes)).as_ref());
            fields.put_optional(hops_left.as_ref());
            put_id_bytes(provenance.as_bytes(), fields);
            fields.put_optional(archived.as_ref());
            fields.put_optional(transit.as_deref().map(Way).as_ref());
            fields.put_unless(interest_hops, &0);
            fields.put_unless(&report.bits(), &0);
            fields.put_optional(topic.as_ref());
            fields.put_unless(failed, &0);
            fields.put_unless(counted, &0);
            fields.put_unless(known_by_id, &false);
            fields.put_optional(failure.as_deref().map(FailureForm).as_ref());
        });
    }
}

/// The header of a dead letter.
struct FailureForm<'a>(&'a Failure);

impl Encode for FailureForm<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        let Failure { reason, dest, text, time, count, expires } = self.0;
        encode_fields(code::FAILURE, out, |fields| {
            fields.put(reason);
            fields.put(dest);
            fields.put(text);
            fields.put(time);
            fields.put(count);
            fields.put(expires);
        });
    }
}

fn read_failure(bytes: &[u8]) -> Result<Box<Failure>, DecodeError> {
    let (_, mut fields) = Reader::new(bytes).composite()?;
    let failure = Failure {
        reason: fields.optional()?.unwrap_or_default(),
        dest: fields.optional()?.unwrap_or_default(),
        text: fields.optional()?.unwrap_or_default(),
        time: fields.optional()?.unwrap_or_default(),
        count: fields.optional()?.unwrap_or_default(),
        expires: fields.optional()?.unwrap_or_default(),
    };
    fields.finish()?;
    Ok(Box::new(failure))
}

/// The facts that neighbouring messages share.
struct Way<'a>(&'a Transit);

impl Encode for Way<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        let Transit { path, destination, from, user } = self.0;
        encode_fields(code::TRANSIT, out, |fields| {
            put_ids(path.iter().map(|broker| broker.0), fields);
            fields.put_optional(destination.as_ref().map(Place).as_ref());
            fields.put_optional(from.as_ref().map(Place).as_ref());
            fields.put_optional(user.as_ref());
        });
    }
}

/// Ids of 16 bytes each, in one `binary`.
fn put_ids<B: Buffer>(ids: impl Iterator<Item = [u8; 16]>, fields: &mut FieldWriter<'_, B>) {
    put_id_bytes(&ids.flatten().collect::<Vec<u8>>(), fields);
}

fn put_id_bytes<B: Buffer>(bytes: &[u8], fields: &mut FieldWriter<'_, B>) {
    fields.put_optional((!bytes.is_empty()).then_some(&ValueRef::Binary(bytes)));
}

/// A store and its broker.
struct Place<'a>(&'a Destination);

impl Encode for Place<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        encode_fields(code::DESTINATION, out, |fields| {
            fields.put(&self.0.store);
            fields.put(&self.0.broker);
        });
    }
}

/// Reads what messages of a neighbour brought along. One that comes behind another mostly has the same `Transit`: both
/// share it.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    transit: Option<(Vec<u8>, Arc<Transit>)>,
}

impl Memory {
    /// Reads a delivery-annotations section; an empty one brings nothing along.
    ///
    /// # Errors
    /// If the annotation has another form, or more bytes than [`MAX_LONG_ANNOTATIONS`].
    fn read(&mut self, section: &[u8]) -> Result<Carried, DecodeError> {
        if section.len() > MAX_LONG_ANNOTATIONS {
            let kind = DecodeErrorKind::TooLong {
                expected: "the delivery annotations of a message",
                limit: MAX_LONG_ANNOTATIONS,
                found: section.len(),
            };
            return Err(Reader::new(section).error(kind));
        }
        if section.is_empty() {
            return Ok(Carried::default());
        }
        for entry in map_entries(section)? {
            let entry = entry?;
            if entry.key.as_str() == Some(KEY) {
                return self.carried(&mut Reader::new(entry.value));
            }
        }
        Ok(Carried::default())
    }

    fn carried(&mut self, reader: &mut Reader<'_>) -> Result<Carried, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let carried = Carried {
            origin: fields.optional::<Wire<Origin>>()?.map(|wire| wire.0),
            hops_left: fields.optional()?,
            provenance: fields
                .optional::<Wire<Provenance>>()?
                .map_or_else(Provenance::default, |wire| wire.0),
            archived: fields.optional()?,
            transit: fields.raw()?.map(|bytes| self.transit(bytes)).transpose()?,
            interest_hops: fields.optional()?.unwrap_or_default(),
            report: ReportOptions::from_peer(fields.optional()?.unwrap_or_default()),
            topic: fields.optional()?,
            failed: fields.optional()?.unwrap_or_default(),
            counted: fields.optional()?.unwrap_or_default(),
            known_by_id: fields.optional()?.unwrap_or_default(),
            failure: fields.raw()?.map(read_failure).transpose()?,
        };
        fields.finish()?;
        Ok(carried)
    }

    fn transit(&mut self, bytes: &[u8]) -> Result<Arc<Transit>, DecodeError> {
        if let Some((_, transit)) = self.transit.as_ref().filter(|(latest, _)| latest == bytes) {
            return Ok(Arc::clone(transit));
        }
        let (_, mut fields) = Reader::new(bytes).composite()?;
        let transit = Arc::new(Transit {
            path: fields.optional::<Wire<Vec<BrokerId>>>()?.map_or_else(Vec::new, |wire| wire.0),
            destination: fields.optional::<Wire<Destination>>()?.map(|wire| wire.0),
            from: fields.optional::<Wire<Destination>>()?.map(|wire| wire.0),
            user: fields.optional()?,
        });
        fields.finish()?;
        self.transit = Some((bytes.to_vec(), Arc::clone(&transit)));
        Ok(transit)
    }
}

/// A value in its form inside the annotation.
struct Wire<T>(T);

impl Decode for Wire<Origin> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let start = reader.clone();
        let bytes = reader.binary()?;
        let parts = bytes.split_first_chunk::<16>().zip(bytes.last_chunk::<8>());
        match parts.filter(|_| bytes.len() == 24) {
            Some(((store, _), event)) => {
                Ok(Self(Origin { store: StoreUid(*store), event: u64::from_be_bytes(*event) }))
            }
            None => Err(start.error(odd_length("an origin of 24 bytes", bytes))),
        }
    }
}

const fn odd_length(expected: &'static str, found: &[u8]) -> DecodeErrorKind {
    DecodeErrorKind::InvalidChoice { expected, value: found.len() as u64 }
}

/// Ids that stand one behind the other. `parse` gives `None` if the last one is incomplete.
fn ids<T>(reader: &mut Reader<'_>, parse: impl Fn(&[u8]) -> Option<T>) -> Result<Wire<T>, DecodeError> {
    let start = reader.clone();
    let bytes = reader.binary()?;
    parse(bytes).map(Wire).ok_or_else(|| start.error(odd_length("ids of 16 bytes each", bytes)))
}

impl Decode for Wire<Provenance> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        ids(reader, Provenance::from_bytes)
    }
}

impl Decode for Wire<Vec<BrokerId>> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        ids(reader, |bytes| {
            let (whole, rest) = bytes.as_chunks();
            rest.is_empty().then(|| whole.iter().copied().map(BrokerId).collect())
        })
    }
}

impl Decode for Wire<Destination> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let store = fields.mandatory("destination", "store")?;
        let broker = fields.mandatory("destination", "broker")?;
        fields.finish()?;
        Ok(Self(Destination { store, broker }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Facts of which each field changes now and then.
    fn facts(number: u8) -> Carried {
        let every = |period: u8| number / period % 2;
        let to = Destination {
            store: "q".repeat(1 + 1_300 * usize::from(every(43) * every(7))),
            broker: "b".into(),
        };
        let transit = Transit { path: vec![BrokerId([7; 16])], destination: Some(to), ..Transit::default() };
        let origin = Origin { store: StoreUid([every(11); 16]), event: u64::from(number) << 20 };
        Carried {
            origin: (!number.is_multiple_of(50)).then_some(origin),
            hops_left: Some(every(13)),
            provenance: Provenance::from_bytes(&[3; 16].repeat(every(17).into())).unwrap(),
            archived: Some(every(19) == 1),
            transit: Some(Arc::new(transit)),
            interest_hops: every(23).into(),
            report: ReportOptions::from_bits(u32::from(every(29)) << 8),
            topic: (every(31) == 1).then(|| "news".into()),
            failed: every(37).into(),
            counted: every(41).into(),
            known_by_id: every(47) == 1,
            failure: (number >= 127).then(|| {
                let text = "no time is left".into();
                Box::new(Failure {
                    reason: "EXPIRED".into(),
                    dest: "q".into(),
                    text,
                    time: 7,
                    count: 1,
                    expires: 5,
                })
            }),
        }
    }

    #[test]
    fn an_annotation_that_is_left_out_is_read_like_one_that_is_written() {
        let (mut sender, mut receiver, mut memory) =
            (Latest::default(), Latest::default(), Memory::default());
        let mut left_out = 0;
        for (number, carried) in (0..).zip((0..=u8::MAX).map(facts)) {
            let mut section = Vec::new();
            let tag = Tag {
                number,
                stored: number % 3 == 0,
                event: sender.write(&carried, &mut section),
                parts: (number % 5 == 0).then_some(number << 9),
            };
            assert_eq!(Tag::read(&tag.write()), Some(tag));
            assert_eq!(receiver.read(tag, &section, &mut memory).unwrap(), carried);
            left_out += usize::from(section.is_empty());
        }
        assert!(left_out > 100, "{left_out}");
    }

    #[test]
    fn a_tag_that_refers_to_nothing_is_refused() {
        let tag = Tag { event: Some(1), ..Tag::default() };
        let refusal = Latest::default().read(tag, &[], &mut Memory::default()).unwrap_err();
        assert!(refusal.message.ends_with("that were never sent"), "{refusal}");
    }
}
