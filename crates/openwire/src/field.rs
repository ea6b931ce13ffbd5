//! The kinds of fields that structures consist of. Numbers are big-endian; all else begins with a byte that is 0 for null.

use crate::{DecodeError, MAX_DEPTH, VERSIONS, text};
use bytes::Bytes;

/// Bytes that are being read.
pub(crate) struct Reader<'a> {
    whole: &'a Bytes,
    rest: &'a [u8],
    depth: u8,
    /// Values that may still be made. Each takes more memory than it has bytes.
    values: usize,
    /// The protocol version, which decides the fields of a structure.
    pub(crate) version: i32,
    /// A string value was in standard UTF-8, and Java would have written other bytes.
    pub(crate) has_standard_utf8: bool,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(whole: &'a Bytes, values: usize) -> Self {
        Self { whole, rest: whole, depth: 0, values, version: *VERSIONS.end(), has_standard_utf8: false }
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(DecodeError::Cut)?;
        self.rest = rest;
        Ok(taken)
    }

    pub(crate) fn read<T: Field>(&mut self) -> Result<T, DecodeError> {
        T::read(self)
    }

    /// Bytes behind a length of 16 bits.
    pub(crate) fn short_bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = self.read::<u16>()?;
        self.take(length.into())
    }

    /// Bytes behind a length of 32 bits.
    pub(crate) fn long_bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = usize::try_from(self.read::<i32>()?).map_err(|_| DecodeError::Cut)?;
        self.take(length)
    }

    /// Bytes that were taken, without a copy.
    pub(crate) fn share(&self, taken: &[u8]) -> Bytes {
        self.whole.slice_ref(taken)
    }

    /// Reads a value that may hold others.
    pub(crate) fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        self.values = self.values.checked_sub(1).ok_or(DecodeError::TooMany)?;
        if self.depth >= MAX_DEPTH {
            return Err(DecodeError::TooDeep);
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    pub(crate) const fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) const fn finish(self) -> Result<(), DecodeError> {
        if self.is_at_end() { Ok(()) } else { Err(DecodeError::Rest(self.rest.len())) }
    }
}

/// Takes what is written.
pub(crate) trait Sink {
    fn put(&mut self, bytes: &[u8]);

    /// The protocol version, which decides the fields of a structure.
    fn version(&self) -> i32 {
        *VERSIONS.end()
    }

    /// Bytes that need not be copied.
    fn share(&mut self, bytes: &Bytes) {
        self.put(bytes);
    }

    fn put_length(&mut self, length: usize) {
        // Invariant: no message has more than 1 GiB.
        self.put(&i32::try_from(length).unwrap_or(i32::MAX).to_be_bytes());
    }

    fn put_short_text(&mut self, text: &str) {
        let (length, bytes) = text::encode_short(text);
        self.put(&length.to_be_bytes());
        self.put(&bytes);
    }
}

/// Measures a structure without writing it.
pub(crate) struct Counter {
    pub(crate) bytes: usize,
    pub(crate) version: i32,
}

impl Sink for Counter {
    fn put(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len();
    }

    fn version(&self) -> i32 {
        self.version
    }
}

impl Sink for Vec<u8> {
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

pub(crate) trait Field: Sized {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError>;
    fn write(&self, out: &mut impl Sink);
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl Field for $number {
            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                reader.read().map(Self::from_be_bytes)
            }

            fn write(&self, out: &mut impl Sink) {
                out.put(&self.to_be_bytes());
            }
        }
    )*};
}
numbers!(u8 i8 u16 i16 i32 i64 f32 f64);

impl<const N: usize> Field for [u8; N] {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.take(N)?.try_into().map_err(|_| DecodeError::Cut)
    }

    fn write(&self, out: &mut impl Sink) {
        out.put(self);
    }
}

impl Field for bool {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(reader.read::<u8>()? != 0)
    }

    fn write(&self, out: &mut impl Sink) {
        u8::from(*self).write(out);
    }
}

impl<T: Field> Field for Option<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read::<bool>()?.then(|| reader.read()).transpose()
    }

    fn write(&self, out: &mut impl Sink) {
        self.is_some().write(out);
        if let Some(value) = self {
            value.write(out);
        }
    }
}

impl<T: Field> Field for Box<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read().map(Self::new)
    }

    fn write(&self, out: &mut impl Sink) {
        T::write(self, out);
    }
}

/// What is no Unicode becomes the replacement character.
impl Field for String {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let bytes = reader.short_bytes()?;
        Ok(text::decode(bytes).unwrap_or_else(|| Self::from_utf8_lossy(bytes)).into_owned())
    }

    fn write(&self, out: &mut impl Sink) {
        out.put_short_text(self);
    }
}

impl Field for Bytes {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.long_bytes().map(|bytes| reader.share(bytes))
    }

    fn write(&self, out: &mut impl Sink) {
        out.put_length(self.len());
        out.share(self);
    }
}

/// An array. Its elements that are null are left out.
impl<T: Field> Field for Vec<T> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.read::<u16>()?;
        (0..count).filter_map(|_| reader.read::<Option<T>>().transpose()).collect()
    }

    fn write(&self, out: &mut impl Sink) {
        let count = u16::try_from(self.len()).unwrap_or(u16::MAX);
        count.write(out);
        for element in &self[..count.into()] {
            true.write(out);
            element.write(out);
        }
    }
}
