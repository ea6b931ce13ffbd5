//! The usual encodings of what every message brings, read directly from their bytes, and written directly.
//!
//! A function here gives `None` for anything unusual or wrong. The general decoder then reads the same bytes, and it alone
//! makes errors. Where both give a value they give the same one: debug builds and fuzz targets assert it for every input.

use crate::descriptor;
use crate::format;
use crate::message::Header;
use crate::performative::{DeliveryTag, Transfer};
use crate::writer::write_at;

/// Parts the bytes behind the first value, which must not be a described one.
#[inline]
pub(crate) fn split_value(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = match *bytes {
        [0x40..=0x4f, ..] => 1,
        [code @ 0x50..=0x9f, ..] => 1 + (1 << ((code >> 4) - 5)),
        [code @ 0xa0..=0xff, size, ..] if code & 0x10 == 0 => 2 + usize::from(size),
        [0xa0..=0xff, a, b, c, d, ..] => {
            usize::try_from(u32::from_be_bytes([a, b, c, d])).ok()?.checked_add(5)?
        }
        _ => return None,
    };
    bytes.split_at_checked(length)
}

/// A value with a descriptor of one byte.
pub(crate) struct Described<'a> {
    pub(crate) descriptor: u64,
    /// The value, from its format code on.
    pub(crate) value: &'a [u8],
    pub(crate) behind: &'a [u8],
}

impl<'a> Described<'a> {
    #[inline]
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        let [format::DESCRIBED, format::ULONG_SMALL, descriptor, ref rest @ ..] = *bytes else { return None };
        let (value, behind) = split_value(rest)?;
        Some(Self { descriptor: descriptor.into(), value, behind })
    }

    /// The elements, if the value is a list with this descriptor.
    #[inline]
    fn list(&self, descriptor: u64) -> Option<Elements<'a>> {
        match self.value {
            _ if self.descriptor != descriptor => None,
            [format::LIST_0] => Some(Elements { rest: &[], left: 0 }),
            value => Elements::of(value, format::LIST_8, format::LIST_32),
        }
    }
}

/// The elements of a list or map that are yet to be read.
struct Elements<'a> {
    rest: &'a [u8],
    left: u32,
}

impl<'a> Elements<'a> {
    #[inline]
    fn of(value: &'a [u8], small: u8, large: u8) -> Option<Self> {
        match *value {
            [code, _, count, ref rest @ ..] if code == small => Some(Self { rest, left: count.into() }),
            [code, _, _, _, _, a, b, c, d, ref rest @ ..] if code == large => {
                Some(Self { rest, left: u32::from_be_bytes([a, b, c, d]) })
            }
            _ => None,
        }
    }

    /// The next field, which may be null or left out. `read` gives a value and the bytes behind it.
    #[expect(clippy::inline_always, reason = "a call costs more than the field")]
    #[inline(always)]
    fn field<T>(&mut self, read: impl FnOnce(&'a [u8]) -> Option<(T, &'a [u8])>) -> Option<Option<T>> {
        let Some(left) = self.left.checked_sub(1) else { return Some(None) };
        let (value, rest) = match self.rest {
            [format::NULL, rest @ ..] => (None, rest),
            bytes => read(bytes).map(|(value, rest)| (Some(value), rest))?,
        };
        *self = Self { rest, left };
        Some(value)
    }

    /// A field that usually is null.
    #[inline]
    fn null<T>(&mut self) -> Option<Option<T>> {
        self.field(|_| None)
    }

    #[inline]
    fn flag(&mut self) -> Option<bool> {
        Some(self.field(boolean)?.unwrap_or(false))
    }

    const fn is_done(&self) -> bool {
        self.left == 0 && self.rest.is_empty()
    }
}

#[inline]
const fn boolean(bytes: &[u8]) -> Option<(bool, &[u8])> {
    match bytes {
        [format::TRUE, rest @ ..] => Some((true, rest)),
        [format::FALSE, rest @ ..] => Some((false, rest)),
        _ => None,
    }
}

#[inline]
const fn ubyte(bytes: &[u8]) -> Option<(u8, &[u8])> {
    let [format::UBYTE, value, rest @ ..] = bytes else { return None };
    Some((*value, rest))
}

#[inline]
fn uint(bytes: &[u8]) -> Option<(u32, &[u8])> {
    match *bytes {
        [format::UINT_0, ref rest @ ..] => Some((0, rest)),
        [format::UINT_SMALL, value, ref rest @ ..] => Some((value.into(), rest)),
        [format::UINT, a, b, c, d, ref rest @ ..] => Some((u32::from_be_bytes([a, b, c, d]), rest)),
        _ => None,
    }
}

/// The bytes of a short binary, string or symbol with this format code.
#[inline]
fn short(code: u8, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let [found, size, ref rest @ ..] = *bytes else { return None };
    rest.split_at_checked(size.into()).filter(|_| found == code)
}

/// A transfer without a state, and how many bytes of payload stand behind it.
#[inline]
pub(crate) fn transfer(bytes: &[u8]) -> Option<(Transfer, usize)> {
    let described = Described::read(bytes)?;
    let mut fields = described.list(descriptor::TRANSFER)?;
    let transfer = Transfer {
        handle: fields.field(uint)??,
        delivery_id: fields.field(uint)?,
        delivery_tag: Some(DeliveryTag::new(fields.field(|bytes| short(format::BINARY_8, bytes))??).ok()?),
        message_format: fields.field(uint)?,
        settled: fields.field(boolean)?,
        more: fields.flag()?,
        rcv_settle_mode: fields.null()?,
        state: fields.null()?,
        resume: fields.flag()?,
        aborted: fields.flag()?,
        batchable: fields.flag()?,
    };
    fields.is_done().then_some((transfer, described.behind.len()))
}

/// The bytes of a transfer that begins a delivery, has no state, and is its last one.
pub(crate) struct TransferBytes {
    bytes: [u8; Self::ROOM],
    len: usize,
}

impl TransferBytes {
    /// Descriptor and list head, three numbers, the longest tag and a flag.
    const ROOM: usize = 6 + 3 * 5 + 2 + DeliveryTag::MAX_LEN + 1;
    const DESCRIPTOR: u8 = descriptor::TRANSFER.to_le_bytes()[0];

    #[inline]
    pub(crate) fn of(transfer: &Transfer) -> Option<Self> {
        let Transfer {
            handle,
            delivery_id: Some(id),
            delivery_tag: Some(tag),
            message_format: Some(message_format),
            settled: Some(settled),
            more: false,
            rcv_settle_mode: None,
            state: None,
            resume: false,
            aborted: false,
            batchable: false,
        } = transfer
        else {
            return None;
        };
        let mut out = Self { bytes: [0; Self::ROOM], len: 0 };
        out.put(&[format::DESCRIBED, format::ULONG_SMALL, Self::DESCRIPTOR, format::LIST_8, 0, 5]);
        out.put_uint(*handle);
        out.put_uint(*id);
        out.put(&[format::BINARY_8, u8::try_from(tag.as_bytes().len()).ok()?]);
        out.put(tag.as_bytes());
        out.put_uint(*message_format);
        out.put(&[if *settled { format::TRUE } else { format::FALSE }]);
        out.bytes[4] = u8::try_from(out.len - 5).ok()?;
        Some(out)
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.bytes.get(..self.len).unwrap_or_default()
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        write_at(&mut self.bytes, self.len, bytes);
        self.len += bytes.len();
    }

    #[inline]
    fn put_uint(&mut self, number: u32) {
        match number.to_be_bytes() {
            [0, 0, 0, 0] => self.put(&[format::UINT_0]),
            [0, 0, 0, small] => self.put(&[format::UINT_SMALL, small]),
            [a, b, c, d] => self.put(&[format::UINT, a, b, c, d]),
        }
    }
}

/// A header section.
#[inline]
pub(crate) fn header(section: &[u8]) -> Option<Header> {
    let mut fields = Described::read(section)?.list(descriptor::HEADER)?;
    let header = Header {
        durable: fields.flag()?,
        priority: fields.field(ubyte)?.unwrap_or(Header::DEFAULT_PRIORITY),
        ttl: fields.field(uint)?,
        first_acquirer: fields.flag()?,
        delivery_count: fields.field(uint)?.unwrap_or(0),
    };
    fields.is_done().then_some(header)
}

/// Walks a map section whose keys are short ASCII texts with the format code `key`, and whose values are numbers, binaries or
/// short ASCII texts. `see` is shown each key.
#[inline]
pub(crate) fn simple_map(section: &[u8], key: u8, mut see: impl FnMut(&[u8])) -> Option<()> {
    let Elements { mut rest, left } =
        Elements::of(Described::read(section)?.value, format::MAP_8, format::MAP_32)?;
    for _ in 0..left / 2 {
        let (name, behind) = short(key, rest).filter(|(name, _)| name.is_ascii())?;
        rest = split_value(behind).filter(|(value, _)| is_simple(value))?.1;
        see(name);
    }
    (left % 2 == 0 && rest.is_empty()).then_some(())
}

#[inline]
const fn is_simple(value: &[u8]) -> bool {
    match value {
        [format::STRING_8 | format::SYMBOL_8, _, text @ ..] => text.is_ascii(),
        [format::NULL..=format::ULONG_0 | format::UBYTE..=format::LONG_SMALL, ..]
        | [format::UINT..=format::FLOAT | format::ULONG..=format::TIMESTAMP | format::BINARY_8, ..] => true,
        _ => false,
    }
}
