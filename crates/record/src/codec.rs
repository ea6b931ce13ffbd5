//! The byte form of records: postcard, one record after the other, to the end of the frame.

use crate::columns::put_number;
use crate::{FORMAT, Record, format_1, usual};
use bytes::Bytes;
use postcard::{DeserializerError, UnexpectedEnd};
use postroad_model::id::BodyId;
use serde::Deserialize;
use std::convert::Infallible;

/// Bytes that the records beside a body usually take.
const ROOM_BESIDE_BODY: usize = 192;

/// A journal frame whose payload is no list of records.
#[derive(Debug, thiserror::Error)]
#[error("failed to read record {index} of the journal frame at byte {offset}: {source}")]
pub struct DecodeError {
    /// Which record of the step, from 0.
    pub index: usize,
    /// Where it begins in the payload, in bytes.
    pub offset: usize,
    /// The error.
    pub source: Malformed,
}

/// The reason why stored bytes can't be decoded. Postcard's own errors have no readable text.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum Malformed {
    /// Bytes are missing.
    #[error("the data ends too early")]
    Truncated,
    /// They are no value of the expected type.
    #[error("the data contains an invalid value")]
    Invalid,
}

impl From<DeserializerError<UnexpectedEnd, Infallible>> for Malformed {
    fn from(error: DeserializerError<UnexpectedEnd, Infallible>) -> Self {
        match error {
            DeserializerError::Decode(postcard::DecodeError::Pop(_)) => Self::Truncated,
            _ => Self::Invalid,
        }
    }
}

/// The number of [`Record::Body`] among the records.
const BODY: u8 = 6;

/// A [`Record::Body`] without a copy of its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct BodyRef<'a> {
    /// Its broker-wide number.
    pub id: BodyId,
    /// Bytes of the message-annotations section at the start.
    pub annotations: u32,
    /// The sections, encoded as AMQP 1.0.
    #[serde(borrow)]
    pub bytes: &'a [u8],
}

/// The items of a step, one after the other.
#[allow(clippy::large_enum_variant)] // looked at one by one, and never kept
#[derive(Clone, Debug, PartialEq)]
pub enum Item<'a> {
    /// The bytes of a message, which begin at this byte of the payload.
    Body(BodyRef<'a>, u32),
    /// Any other record.
    Record(Record),
}

/// Appends a body; the byte of the payload at which its own bytes begin.
pub fn append_body(body: &BodyRef<'_>, step: &mut Vec<u8>) -> u32 {
    // Else the step grows by doubling while the body goes in, and copies itself each time.
    step.reserve(body.bytes.len() + ROOM_BESIDE_BODY);
    // As the record would be, but with the bytes copied as one.
    step.push(BODY);
    put_number(body.id.0, step);
    put_number(u64::from(body.annotations), step);
    put_number(body.bytes.len() as u64, step);
    step.extend_from_slice(body.bytes);
    u32::try_from(step.len() - body.bytes.len()).unwrap_or(u32::MAX)
}

/// Appends the byte form of `record` to the payload of a step.
pub fn append(record: &Record, step: &mut Vec<u8>) {
    Encoder::default().append(record, step);
}

/// Writes many records. What one shares with the one before is not encoded again.
#[derive(Debug, Default)]
pub struct Encoder {
    latest: usual::LatestTransit,
}

impl Encoder {
    /// As [`append`].
    pub fn append(&mut self, record: &Record, step: &mut Vec<u8>) {
        if let Record::Body { id, annotations, bytes } = record {
            append_body(&BodyRef { id: *id, annotations: *annotations, bytes }, step);
            return;
        }
        let start = step.len();
        if usual::append(record, &mut self.latest, step) {
            debug_assert_eq!(postcard::to_vec(record).ok().as_deref(), step.get(start..));
            return;
        }
        // Invariant: a Vec takes any number of bytes, and every field has a fixed or prefixed length.
        postcard::serialize_with_flavor(record, Behind(step)).expect("a record always has a byte form");
    }
}

/// Lets postcard write behind what a step has.
struct Behind<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for Behind<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Reads the records of a step in order.
///
/// # Errors
/// [`DecodeError`] at the first record that can't be read.
pub fn decode_step(payload: &[u8]) -> Result<Vec<Record>, DecodeError> {
    let mut records = Vec::new();
    read_step(payload, &mut |item| {
        records.push(match item {
            Item::Body(BodyRef { id, annotations, bytes }, _) => {
                Record::Body { id, annotations, bytes: Bytes::copy_from_slice(bytes) }
            }
            Item::Record(record) => record,
        });
    })?;
    Ok(records)
}

/// Reads what a step holds in order, without copying bodies.
///
/// # Errors
/// [`DecodeError`] at the first record that can't be read; `visit` has seen those before it.
pub fn read_step<'a>(payload: &'a [u8], visit: &mut dyn FnMut(Item<'a>)) -> Result<(), DecodeError> {
    Format::Current.read_step(payload, visit)
}

/// The formats of records that a release has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Format 1.
    One,
    /// [`FORMAT`].
    Current,
}

impl Format {
    /// The format that a frame names, if this program reads it.
    #[must_use]
    pub const fn numbered(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::One),
            FORMAT => Some(Self::Current),
            _ => None,
        }
    }

    /// As [`read_step`], for a step of this format.
    ///
    /// # Errors
    /// As [`read_step`].
    pub fn read_step<'a>(
        self,
        payload: &'a [u8],
        visit: &mut dyn FnMut(Item<'a>),
    ) -> Result<(), DecodeError> {
        let (mut rest, mut index) = (payload, 0);
        while let Some(&first) = rest.first() {
            let offset = payload.len() - rest.len();
            let failed = |source| DecodeError { index, offset, source };
            if first == BODY {
                let (body, after) = postcard::take_from_bytes::<BodyRef<'a>>(&rest[1..])
                    .map_err(|error| failed(error.into()))?;
                let at = payload.len() - after.len() - body.bytes.len();
                visit(Item::Body(body, u32::try_from(at).unwrap_or(u32::MAX)));
                rest = after;
            } else {
                let (record, after) = match self {
                    Self::One => format_1::take_record(rest),
                    Self::Current => postcard::take_from_bytes(rest).map_err(Malformed::from),
                }
                .map_err(failed)?;
                visit(Item::Record(record));
                rest = after;
            }
            index += 1;
        }
        Ok(())
    }
}

/// Definitions as JSON text inside a record.
pub(crate) mod as_json {
    use serde::de::{DeserializeOwned, Error as _};
    use serde::ser::Error as _;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<T: Serialize, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
        serde_json::to_string(value).map_err(S::Error::custom)?.serialize(to)
    }

    pub(crate) fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        let text = String::deserialize(from)?;
        serde_json::from_str(&text).map_err(D::Error::custom)
    }
}
