//! The frames that the link protocol adds to AMQP (docs/internals/link-protocol.md, "Line frames").

use bytes::{Buf, BufMut, Bytes, BytesMut};
use postroad_amqp_codec::frame::FRAME_HEADER_LEN;

/// The most bytes of a message in one frame, and the most that one compressed frame expands to.
pub(super) const MAX_DATA: usize = 60 * 1024;
/// The largest frame. Data that does not compress grows a little.
const MAX_FRAME: usize = 64 * 1024;
/// A compressed frame is padded so that it expands to at most this multiple of its size. That bounds the work for one read.
const MAX_EXPANSION: usize = 64;

const MARK: u8 = 0x50;
const ECHO: u8 = 0x51;
const COMPRESSED: u8 = 0x52;
const BEGIN: u8 = 0x53;
const PART: u8 = 0x54;
const CANCEL: u8 = 0x55;

/// A flow, as the frames of its sender name it, and a message in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartOf {
    pub(super) channel: u16,
    pub(super) handle: u32,
    pub(super) event: u64,
}

/// The length and the checksum of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) len: u64,
    pub(super) checksum: u64,
}

impl Content {
    pub(super) fn of(message: &[u8]) -> Self {
        Self { len: message.len() as u64, checksum: crc_fast::crc64_nvme(message) }
    }
}

/// A line frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Frame {
    /// Asks for an echo.
    Mark,
    /// Answers so many marks.
    Echo(u16),
    /// Other frames, compressed. `len` and `checksum` are those of the result.
    Compressed { len: u16, checksum: u32, data: Bytes },
    /// A message follows in parts, from this offset.
    Begin { of: PartOf, content: Content, offset: u64 },
    /// Its next bytes.
    Part { of: PartOf, data: Bytes },
    /// It gets no transfer.
    Cancel(PartOf),
}

/// Bytes that no broker sends.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Malformed {
    #[error("a frame of type {kind:#04x} has the invalid size {size}")]
    Size { kind: u8, size: usize },
    #[error("the frame type {0:#04x} is unknown")]
    Kind(u8),
    #[error("a compressed frame of {size} bytes expands to {len} bytes, which exceeds the limit")]
    Expansion { size: usize, len: usize },
}

impl Frame {
    /// Whether the input begins with the header of a line frame.
    pub(super) fn is_next(input: &[u8]) -> bool {
        input.first_chunk::<FRAME_HEADER_LEN>().is_some_and(|header| header[5] > 1)
    }

    /// Takes a line frame from the front of the input. `None` if there is another frame, or only a part of one.
    pub(super) fn split(input: &mut BytesMut) -> Result<Option<Self>, Malformed> {
        let Some(mut header) = input.get(..FRAME_HEADER_LEN).filter(|_| Self::is_next(input)) else {
            return Ok(None);
        };
        let (size, body_at) = (header.get_u32() as usize, usize::from(header.get_u8()) * 4);
        let (kind, number) = (header.get_u8(), header.get_u16());
        let least = match kind {
            MARK | ECHO => 0,
            COMPRESSED => 4,
            PART | CANCEL => 12,
            BEGIN => 36,
            other => return Err(Malformed::Kind(other)),
        };
        if size > MAX_FRAME || body_at < FRAME_HEADER_LEN || size < body_at + least {
            return Err(Malformed::Size { kind, size });
        }
        if kind == COMPRESSED && usize::from(number) > MAX_DATA.min(size * MAX_EXPANSION) {
            return Err(Malformed::Expansion { size, len: number.into() });
        }
        if input.len() < size {
            return Ok(None);
        }
        let mut body = input.split_to(size).freeze().split_off(body_at);
        let of = |body: &mut Bytes| PartOf { channel: number, handle: body.get_u32(), event: body.get_u64() };
        Ok(Some(match kind {
            MARK => Self::Mark,
            ECHO => Self::Echo(number),
            COMPRESSED => Self::Compressed { len: number, checksum: body.get_u32(), data: body },
            BEGIN => Self::Begin {
                of: of(&mut body),
                content: Content { len: body.get_u64(), checksum: body.get_u64() },
                offset: body.get_u64(),
            },
            PART => Self::Part { of: of(&mut body), data: body },
            _ => Self::Cancel(of(&mut body)),
        }))
    }

    /// The bytes before the frame's data, and that data.
    pub(super) fn encode(self) -> (Vec<u8>, Bytes) {
        let mut fields = Vec::new();
        let mut name = |of: PartOf| {
            fields.put_u32(of.handle);
            fields.put_u64(of.event);
            of.channel
        };
        let (kind, number, data) = match self {
            Self::Mark => (MARK, 0, Bytes::new()),
            Self::Echo(count) => (ECHO, count, Bytes::new()),
            Self::Part { of, data } => (PART, name(of), data),
            Self::Cancel(of) => (CANCEL, name(of), Bytes::new()),
            Self::Begin { of, content, offset } => {
                let channel = name(of);
                [content.len, content.checksum, offset].into_iter().for_each(|field| fields.put_u64(field));
                (BEGIN, channel, Bytes::new())
            }
            Self::Compressed { len, checksum, data } => {
                fields.put_u32(checksum);
                (COMPRESSED, len, data)
            }
        };
        let body = fields.len() + data.len();
        let least = if kind == COMPRESSED { usize::from(number).div_ceil(MAX_EXPANSION) } else { 0 };
        let body_at = least.saturating_sub(body).max(FRAME_HEADER_LEN).next_multiple_of(4);
        let mut head = Vec::with_capacity(body_at + fields.len());
        head.put_u32(u32::try_from(body_at + body).unwrap_or(u32::MAX));
        head.put_u8(u8::try_from(body_at / 4).unwrap_or(u8::MAX));
        head.put_u8(kind);
        head.put_u16(number);
        head.resize(body_at, 0);
        head.extend(fields);
        (head, data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn bytes_of(frame: Frame) -> BytesMut {
        let (head, data) = frame.encode();
        BytesMut::from(&[&head[..], &data[..]].concat()[..])
    }

    #[test]
    fn each_frame_is_read_as_written_once_it_is_whole() {
        let (of, data) = (PartOf { channel: 3, handle: 70_000, event: 1 << 40 }, Bytes::from_static(b"abc"));
        for frame in [
            Frame::Mark,
            Frame::Echo(300),
            Frame::Compressed { len: 61_440, checksum: 7, data: data.clone() },
            Frame::Begin { of, content: Content::of(b"abcdef"), offset: 3 },
            Frame::Part { of, data },
            Frame::Cancel(of),
        ] {
            let mut whole = bytes_of(frame.clone());
            for len in 0..whole.len() {
                assert_eq!(Frame::split(&mut BytesMut::from(&whole[..len])), Ok(None));
            }
            assert_eq!((Frame::split(&mut whole), whole.len()), (Ok(Some(frame)), 0));
        }
    }

    #[test]
    fn a_frame_that_expands_too_much_is_refused_by_its_header() {
        let mut input = BytesMut::from(&[0, 0, 0, 20, 2, COMPRESSED, 0x10, 0][..]);
        assert_eq!(Frame::split(&mut input), Err(Malformed::Expansion { size: 20, len: 4_096 }));
    }

    proptest! {
        #[test]
        fn any_header_is_read_or_refused(size in 0..80_u8, doff in 0..12_u8, kind in 0x4f..0x57_u8, rest: [u8; 32]) {
            let mut input = BytesMut::from(&[&[0, 0, 0, size, doff, kind][..], &rest, &rest].concat()[..]);
            let before = input.len();
            let taken = if matches!(Frame::split(&mut input), Ok(Some(_))) { size.into() } else { 0 };
            prop_assert_eq!(before - input.len(), taken);
        }
    }
}
