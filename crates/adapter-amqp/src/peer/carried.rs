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

/// Writes messages for a neighbour. One that comes behind another mostly has the same `Transit`: its bytes are kept.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    latest: Option<(Arc<Transit>, Vec<u8>)>,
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
        let transit = carried.transit.as_ref().map(|transit| self.encoded(transit));
        write_delivery_annotations(out, [(KEY, Form { carried, transit })]);
    }

    fn encoded(&mut self, transit: &Arc<Transit>) -> &[u8] {
        let known = self.latest.take().filter(|(latest, _)| Arc::ptr_eq(latest, transit));
        let latest = known.unwrap_or_else(|| {
            let mut bytes = Vec::new();
            encode_fields(code::TRANSIT, &mut bytes, |fields| put_transit(transit, fields));
            (Arc::clone(transit), bytes)
        });
        &self.latest.insert(latest).1
    }
}

/// The annotation's value.
#[derive(Clone, Copy)]
struct Form<'a> {
    carried: &'a Carried,
    /// As it is encoded.
    transit: Option<&'a [u8]>,
}

impl Encode for Form<'_> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        let Carried { origin, hops_left, path, archived, transit: _, interest_hops, report, topic } =
            self.carried;
        encode_fields(code::CARRIED, out, |fields| {
            let origin = origin.map(Origin::to_bytes);
            fields.put_optional(origin.as_ref().map(|bytes| ValueRef::Binary(bytes)).as_ref());
            fields.put_optional(hops_left.as_ref());
            put_ids(path.iter().map(|store| store.0), fields);
            fields.put_optional(archived.as_ref());
            fields.put_optional(self.transit.map(ValueRef::Other).as_ref());
            fields.put_unless(interest_hops, &0);
            fields.put_unless(&report.bits(), &0);
            fields.put_optional(topic.as_ref());
        });
    }
}

fn put_transit<B: Buffer>(transit: &Transit, fields: &mut FieldWriter<'_, B>) {
    put_ids(transit.path.iter().map(|broker| broker.0), fields);
    fields.put_optional(transit.destination.as_ref().map(Place).as_ref());
    fields.put_optional(transit.from.as_ref().map(Place).as_ref());
    fields.put_optional(transit.user.as_ref());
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
    latest: Option<(Vec<u8>, Arc<Transit>)>,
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
        if let Some((_, transit)) = self.latest.as_ref().filter(|(latest, _)| latest == bytes) {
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
        self.latest = Some((bytes.to_vec(), Arc::clone(&transit)));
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
