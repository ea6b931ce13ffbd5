//! The values in properties, and in the bodies of maps and streams: each is a type byte and its bytes.

use crate::field::{Field, Reader, Sink};
use crate::{DecodeError, text};
use bytes::Bytes;

/// Values in one map or stream, with all that are nested in them.
pub const MAX_VALUES: usize = 100_000;
/// Bytes of text from which on Java writes a length of 32 bits.
const LONG_TEXT: usize = 8_191;

/// A value of Java.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs)] // named as in Java
pub enum Primitive {
    Null,
    Boolean(bool),
    Byte(i8),
    /// One unit of UTF-16.
    Char(u16),
    Short(i16),
    Int(i32),
    Long(i64),
    Double(f64),
    Float(f32),
    String(String),
    /// A string whose bytes are written as they are, such as one that is no Unicode.
    Garbled(Bytes),
    Bytes(Bytes),
    Map(Vec<(String, Self)>),
    List(Vec<Self>),
}

impl Primitive {
    /// Makes all strings in this value be written in standard UTF-8, as ActiveMQ-CPP writes them.
    pub fn use_standard_utf8(&mut self) {
        match self {
            Self::String(text) => *self = Self::Garbled(std::mem::take(text).into()),
            Self::Map(entries) => entries.iter_mut().for_each(|(_, value)| value.use_standard_utf8()),
            Self::List(values) => values.iter_mut().for_each(Self::use_standard_utf8),
            _ => {}
        }
    }
}

/// The values of a map or a stream, and the encoding of their strings.
#[derive(Debug)]
pub struct Decoded<T> {
    /// In the order of the wire.
    pub values: Vec<T>,
    /// See [`text::is_standard_only`].
    pub has_standard_utf8: bool,
}

impl Decoded<(String, Primitive)> {
    /// Reads a map.
    ///
    /// # Errors
    /// As [`decode_map`].
    pub fn map(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes, MAX_VALUES);
        let values = read_entries(&mut reader)?;
        let has_standard_utf8 = reader.has_standard_utf8;
        reader.finish().map(|()| Self { values, has_standard_utf8 })
    }
}

impl Decoded<Primitive> {
    /// Reads a stream.
    ///
    /// # Errors
    /// As [`decode_map`].
    pub fn list(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes, MAX_VALUES);
        let values =
            std::iter::from_fn(|| (!reader.is_at_end()).then(|| reader.read())).collect::<Result<_, _>>()?;
        Ok(Self { values, has_standard_utf8: reader.has_standard_utf8 })
    }
}

impl Field for Primitive {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let string = |bytes, reader: &mut Reader<'_>| match text::decode(bytes) {
            Some(text) => {
                reader.has_standard_utf8 |= text::is_standard_only(bytes);
                Self::String(text.into_owned())
            }
            None => Self::Garbled(reader.share(bytes)),
        };
        reader.nested(|reader| {
            Ok(match reader.read::<u8>()? {
                0 => Self::Null,
                1 => Self::Boolean(reader.read()?),
                2 => Self::Byte(reader.read()?),
                3 => Self::Char(reader.read()?),
                4 => Self::Short(reader.read()?),
                5 => Self::Int(reader.read()?),
                6 => Self::Long(reader.read()?),
                7 => Self::Double(reader.read()?),
                8 => Self::Float(reader.read()?),
                9 => string(reader.short_bytes()?, reader),
                10 => Self::Bytes(reader.read()?),
                11 => Self::Map(read_entries(reader)?),
                12 => {
                    Self::List((0..reader.read::<i32>()?).map(|_| reader.read()).collect::<Result<_, _>>()?)
                }
                13 => string(reader.long_bytes()?, reader),
                other => return Err(DecodeError::Type(other)),
            })
        })
    }

    fn write(&self, out: &mut impl Sink) {
        fn typed(kind: u8, value: &impl Field, out: &mut impl Sink) {
            kind.write(out);
            value.write(out);
        }
        match self {
            Self::Null => out.put(&[0]),
            Self::Boolean(value) => typed(1, value, out),
            Self::Byte(value) => typed(2, value, out),
            Self::Char(value) => typed(3, value, out),
            Self::Short(value) => typed(4, value, out),
            Self::Int(value) => typed(5, value, out),
            Self::Long(value) => typed(6, value, out),
            Self::Double(value) => typed(7, value, out),
            Self::Float(value) => typed(8, value, out),
            Self::String(value) => write_string(&text::encode(value), out),
            Self::Garbled(bytes) => write_string(bytes, out),
            Self::Bytes(value) => typed(10, value, out),
            Self::Map(entries) => {
                out.put(&[11]);
                write_entries(entries, out);
            }
            Self::List(values) => {
                out.put(&[12]);
                out.put_length(values.len());
                values.iter().for_each(|value| value.write(out));
            }
        }
    }
}

fn write_string(bytes: &[u8], out: &mut impl Sink) {
    match u16::try_from(bytes.len()) {
        Ok(length) if bytes.len() < LONG_TEXT => {
            out.put(&[9]);
            length.write(out);
        }
        _ => {
            out.put(&[13]);
            out.put_length(bytes.len());
        }
    }
    out.put(bytes);
}

/// A negative count stands for null, which has no entries.
fn read_entries(reader: &mut Reader<'_>) -> Result<Vec<(String, Primitive)>, DecodeError> {
    let count = reader.read::<i32>()?;
    let entry = |_| {
        let name = text::decode(reader.short_bytes()?).ok_or(DecodeError::Name)?;
        Ok((name.into_owned(), reader.read()?))
    };
    (0..count).map(entry).collect()
}

fn write_entries(entries: &[(String, Primitive)], out: &mut impl Sink) {
    out.put_length(entries.len());
    for (name, value) in entries {
        out.put_short_text(name);
        value.write(out);
    }
}

/// Reads properties, or the body of a map message.
///
/// # Errors
/// When the bytes are no map, or one beyond [`MAX_VALUES`] or [`crate::MAX_DEPTH`].
pub fn decode_map(bytes: &Bytes) -> Result<Vec<(String, Primitive)>, DecodeError> {
    Ok(Decoded::map(bytes)?.values)
}

/// Writes properties, or the body of a map message.
#[must_use]
pub fn encode_map(entries: &[(String, Primitive)]) -> Bytes {
    let mut out = Vec::new();
    write_entries(entries, &mut out);
    out.into()
}

/// Reads the body of a stream message: values without a count.
///
/// # Errors
/// As [`decode_map`].
pub fn decode_list(bytes: &Bytes) -> Result<Vec<Primitive>, DecodeError> {
    Ok(Decoded::list(bytes)?.values)
}

/// Writes the body of a stream message.
#[must_use]
pub fn encode_list(values: &[Primitive]) -> Bytes {
    let mut out = Vec::new();
    values.iter().for_each(|value| value.write(&mut out));
    out.into()
}
