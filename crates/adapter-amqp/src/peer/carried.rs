//! The facts that travel with a message over a link: the delivery annotation `x-opt-postroad`, and header and stored
//! bytes round it (docs/internals/link-protocol.md, "Transfer").

use postroad_amqp_codec::composite::{FieldWriter, encode_fields};
use postroad_amqp_codec::message::{Header, ValueRef, map_entries, write_delivery_annotations};
use postroad_amqp_codec::performative::DeliveryTag;
use postroad_amqp_codec::{Buffer, Decode, DecodeError, DecodeErrorKind, Encode, Reader};
use postroad_engine::Transfer;
use postroad_model::id::{BrokerId, Origin, StoreUid};
use postroad_model::report::ReportOptions;
use postroad_model::transit::{Carried, Destination, Transit};
use std::sync::Arc;

/// The annotation's key.
const KEY: &str = "x-opt-postroad";
/// Bytes that the annotations of one message may have. Paths and names are far shorter.
pub(crate) const MAX_ANNOTATIONS: usize = 64 * 1024;

/// The descriptors, for people who read dumps: where each value stands says what it is.
mod code {
    pub(super) const CARRIED: u64 = 1;
    pub(super) const TRANSIT: u64 = 2;
    pub(super) const DESTINATION: u64 = 3;
}

/// The tag of a delivery: the number under which the message is given away, and whether it is on disk at the sender.
pub(crate) fn tag(number: u64, stored: bool) -> DeliveryTag {
    let mut tag = [0; 9];
    let (head, last) = tag.split_at_mut(8);
    head.copy_from_slice(&number.to_be_bytes());
    last.fill(u8::from(stored));
    DeliveryTag::new(&tag).unwrap_or_default()
}

/// Number and `stored` of a delivery; `None` if the tag has another form.
pub(crate) fn read_tag(tag: &DeliveryTag) -> Option<(u64, bool)> {
    let (number, stored) = tag.as_bytes().split_first_chunk::<8>()?;
    match stored {
        [0] => Some((u64::from_be_bytes(*number), false)),
        [1] => Some((u64::from_be_bytes(*number), true)),
        _ => None,
    }
}

/// The section of the latest message, with its meaning. That of the next one mostly differs in the event id of its origin alone.
#[derive(Debug)]
struct Latest {
    section: Vec<u8>,
    /// Where that id stands.
    event_at: usize,
    carried: Carried,
}

impl Latest {
    /// `None` unless the section begins with the annotation, and that with an origin.
    fn new(section: &[u8], carried: &Carried) -> Option<Self> {
        /// The bytes behind the descriptor and the head of a map or a list.
        const fn elements(bytes: &[u8]) -> Option<&[u8]> {
            match bytes {
                [0x00, 0x53, _, 0xc0 | 0xc1, _, _, rest @ ..]
                | [0x00, 0x53, _, 0xd0 | 0xd1, _, _, _, _, _, _, _, _, rest @ ..] => Some(rest),
                _ => None,
            }
        }
        let value = elements(section)?.strip_prefix(b"\xa3\x0e")?.strip_prefix(KEY.as_bytes())?;
        let (_store, from_event) = elements(value)?.strip_prefix(b"\xa0\x18")?.split_first_chunk::<16>()?;
        let event_at = section.len() - from_event.len();
        (from_event.len() >= 8).then(|| Self {
            section: section.to_vec(),
            event_at,
            carried: carried.clone(),
        })
    }

    /// The bytes before the event id, and behind it.
    fn around_event(&self) -> (&[u8], &[u8]) {
        (&self.section[..self.event_at], &self.section[self.event_at + 8..])
    }

    /// The meaning of a section that differs in the event id alone.
    fn read(&self, section: &[u8]) -> Option<Carried> {
        let (before, behind) = self.around_event();
        let event = section.strip_prefix(before)?.strip_suffix(behind)?.try_into().ok()?;
        let origin = Origin { event: u64::from_be_bytes(event), ..self.carried.origin? };
        Some(Carried { origin: Some(origin), ..self.carried.clone() })
    }

    /// Writes the section of facts that differ in the event id alone; whether they do.
    fn write(&self, carried: &Carried, out: &mut Vec<u8>) -> bool {
        let Carried { origin, hops_left, path, archived, transit, interest_hops, report, topic } = carried;
        let known = &self.carried;
        let is_same = origin.map(|origin| origin.store) == known.origin.map(|origin| origin.store)
            && (hops_left, path, archived) == (&known.hops_left, &known.path, &known.archived)
            && (transit, interest_hops) == (&known.transit, &known.interest_hops)
            && (report, topic) == (&known.report, &known.topic);
        let Some(origin) = origin.filter(|_| is_same) else { return false };
        let (before, behind) = self.around_event();
        out.extend_from_slice(before);
        out.extend_from_slice(&origin.event.to_be_bytes());
        out.extend_from_slice(behind);
        true
    }
}

/// Writes messages for a neighbour.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    latest: Option<Latest>,
}

impl Writer {
    /// Writes what stands before the stored bytes of a transfer: header and annotation.
    pub(crate) fn write_front(&mut self, transfer: &Transfer, out: &mut Vec<u8>) {
        let header = Header {
            durable: transfer.durable,
            priority: transfer.priority,
            ttl: transfer.ttl_ms,
            ..Header::default()
        };
        if header != Header::default() {
            header.encode(out);
        }
        let carried = &transfer.carried;
        if self.latest.as_ref().is_some_and(|latest| latest.write(carried, out)) {
            return;
        }
        let start = out.len();
        write_delivery_annotations(out, [(KEY, Form(carried))]);
        self.latest = Latest::new(&out[start..], carried);
    }
}

/// The annotation's value.
#[derive(Clone, Copy)]
struct Form<'a>(&'a Carried);

impl Encode for Form<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        let Carried { origin, hops_left, path, archived, transit, interest_hops, report, topic } = self.0;
        encode_fields(code::CARRIED, out, |fields| {
            let origin = origin.map(Origin::to_bytes);
            fields.put_optional(origin.as_ref().map(|bytes| ValueRef::Binary(bytes)).as_ref());
            fields.put_optional(hops_left.as_ref());
            put_ids(path.iter().map(|store| store.0), fields);
            fields.put_optional(archived.as_ref());
            fields.put_optional(transit.as_deref().map(Way).as_ref());
            fields.put_unless(interest_hops, &0);
            fields.put_unless(&report.bits(), &0);
            fields.put_optional(topic.as_ref());
        });
    }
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
    let bytes: Vec<u8> = ids.flatten().collect();
    fields.put_optional(Some(&ValueRef::Binary(&bytes)).filter(|_| !bytes.is_empty()));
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
    latest: Option<Latest>,
    transit: Option<(Vec<u8>, Arc<Transit>)>,
}

impl Memory {
    /// Reads a delivery-annotations section; an empty one brings nothing along.
    ///
    /// # Errors
    /// If the annotation has another form, or more bytes than [`MAX_ANNOTATIONS`].
    pub(crate) fn read(&mut self, section: &[u8]) -> Result<Carried, DecodeError> {
        if section.len() > MAX_ANNOTATIONS {
            let kind = DecodeErrorKind::TooLong {
                expected: "the delivery annotations of a message",
                limit: MAX_ANNOTATIONS,
                found: section.len(),
            };
            return Err(Reader::new(section).error(kind));
        }
        if section.is_empty() {
            return Ok(Carried::default());
        }
        if let Some(carried) = self.latest.as_ref().and_then(|latest| latest.read(section)) {
            return Ok(carried);
        }
        for entry in map_entries(section)? {
            let entry = entry?;
            if entry.key.as_str() == Some(KEY) {
                let carried = self.carried(&mut Reader::new(entry.value))?;
                self.latest = Latest::new(section, &carried);
                return Ok(carried);
            }
        }
        Ok(Carried::default())
    }

    fn carried(&mut self, reader: &mut Reader<'_>) -> Result<Carried, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let carried = Carried {
            origin: fields.optional::<Wire<Origin>>()?.map(|wire| wire.0),
            hops_left: fields.optional()?,
            path: fields.optional::<Wire<Vec<StoreUid>>>()?.map_or_else(Vec::new, |wire| wire.0),
            archived: fields.optional()?,
            transit: fields.raw()?.map(|bytes| self.transit(bytes)).transpose()?,
            interest_hops: fields.optional()?.unwrap_or_default(),
            report: ReportOptions::from_bits(fields.optional()?.unwrap_or_default()),
            topic: fields.optional()?,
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
            None => Err(start.error(odd_length("24 bytes for an origin", bytes))),
        }
    }
}

const fn odd_length(expected: &'static str, found: &[u8]) -> DecodeErrorKind {
    DecodeErrorKind::InvalidChoice { expected, value: found.len() as u64 }
}

/// Ids that stand one behind the other.
fn ids<T>(reader: &mut Reader<'_>, id: impl Fn([u8; 16]) -> T) -> Result<Wire<Vec<T>>, DecodeError> {
    let start = reader.clone();
    let bytes = reader.binary()?;
    let (whole, rest) = bytes.as_chunks::<16>();
    if !rest.is_empty() {
        return Err(start.error(odd_length("16 bytes for each id", bytes)));
    }
    Ok(Wire(whole.iter().copied().map(id).collect()))
}

impl Decode for Wire<Vec<StoreUid>> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        ids(reader, StoreUid)
    }
}

impl Decode for Wire<Vec<BrokerId>> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        ids(reader, BrokerId)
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
        let to = Destination { store: "q".repeat(1 + 300 * usize::from(every(43))), broker: "b".into() };
        let transit = Transit { path: vec![BrokerId([7; 16])], destination: Some(to), ..Transit::default() };
        let origin = Origin { store: StoreUid([every(11); 16]), event: u64::from(number) << 20 };
        Carried {
            origin: (!number.is_multiple_of(50)).then_some(origin),
            hops_left: Some(every(13)),
            path: vec![StoreUid([3; 16]); every(17).into()],
            archived: Some(every(19) == 1),
            transit: Some(Arc::new(transit)),
            interest_hops: every(23).into(),
            report: ReportOptions::from_bits(u32::from(every(29)) << 8),
            topic: (every(31) == 1).then(|| "news".into()),
        }
    }

    #[test]
    fn a_kept_section_is_written_and_read_like_a_new_one() {
        let (mut latest, mut memory, mut kept) = (None::<Latest>, Memory::default(), 0);
        for carried in (0..=u8::MAX).map(facts) {
            let (mut anew, mut again) = (Vec::new(), Vec::new());
            write_delivery_annotations(&mut anew, [(KEY, Form(&carried))]);
            if latest.is_some_and(|latest| latest.write(&carried, &mut again)) {
                assert_eq!(again, anew);
                kept += 1;
            }
            assert_eq!(memory.read(&anew).unwrap(), carried);
            latest = Latest::new(&anew, &carried);
        }
        assert!(kept > 100, "{kept}");
    }
}
