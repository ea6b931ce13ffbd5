//! Frames: a structure behind its length.

use crate::field::{Counter, Field, Reader, Sink};
use crate::{DecodeError, Message, MessageKind, Structure, VERSIONS};
use bytes::{Buf, Bytes, BytesMut};

/// Structures in one frame. A message has about ten.
const MAX_STRUCTURES: usize = 1_024;
/// The type of the frame that lists all durable subscriptions of a broker. Its length bounds its structures.
const SUBSCRIPTIONS: u8 = 92;
/// Bodies of this many bytes and more are passed on as they are.
const SHARE_FROM: usize = 2_048;

/// Takes the first frame out of `bytes`; `None` while it is not whole. It may have `limit` bytes behind its length.
///
/// # Errors
/// When the bytes are no frame. A length beyond the limit is refused at once.
pub fn decode(bytes: &mut BytesMut, limit: usize) -> Result<Option<Structure>, DecodeError> {
    decode_version(bytes, limit, *VERSIONS.end())
}

/// As [`decode`], for a peer that has negotiated one of [`VERSIONS`].
///
/// # Errors
/// As [`decode`].
pub fn decode_version(
    bytes: &mut BytesMut,
    limit: usize,
    version: i32,
) -> Result<Option<Structure>, DecodeError> {
    let Some((length, behind)) = bytes.split_first_chunk() else { return Ok(None) };
    let size = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
    if size > limit {
        return Err(DecodeError::TooLarge { size, limit });
    }
    if behind.len() < size {
        return Ok(None);
    }
    bytes.advance(size_of::<u32>());
    let frame = bytes.split_to(size).freeze();
    let is_list = frame.first() == Some(&SUBSCRIPTIONS);
    let mut reader =
        Reader::new(&frame, if is_list { MAX_STRUCTURES.max(size / 16) } else { MAX_STRUCTURES });
    reader.version = version;
    let structure = reader.read()?;
    reader.finish()?;
    Ok(Some(structure))
}

/// Reads a message up to its transaction from the start of a frame, which is enough to refuse it. `None` if the frame is no message.
///
/// # Errors
/// [`DecodeError::Cut`] if that takes more bytes; otherwise as [`decode`].
pub fn decode_envelope(start: &[u8], version: i32) -> Result<Option<Message>, DecodeError> {
    let start = Bytes::copy_from_slice(start);
    let mut reader = Reader::new(&start, MAX_STRUCTURES);
    reader.version = version;
    reader.take(size_of::<u32>())?;
    let code = reader.read::<u8>()?;
    if !MessageKind::ALL.into_iter().any(|kind| kind as u8 == code) {
        return Ok(None);
    }
    Ok(Some(Message {
        head: reader.read()?,
        producer: reader.read()?,
        destination: reader.read()?,
        transaction: reader.read()?,
        ..Message::default()
    }))
}

/// Frames that wait to be sent. Small ones lie side by side, so that one write takes many.
#[derive(Debug, Default)]
pub struct Frames {
    chunks: Vec<Bytes>,
    tail: BytesMut,
    /// `None` means the newest.
    version: Option<i32>,
}

impl Frames {
    /// Writes all later frames in this protocol version.
    pub const fn set_version(&mut self, version: i32) {
        self.version = Some(version);
    }

    fn measure(&self, structure: &Structure) -> usize {
        let mut counter = Counter { bytes: 0, version: self.version() };
        structure.write(&mut counter);
        counter.bytes
    }

    /// Adds a frame, unless it has more than `limit` bytes behind its length; whether it was added.
    pub fn push_within(&mut self, structure: &Structure, limit: usize) -> bool {
        let size = self.measure(structure);
        if size <= limit {
            self.put_length(size);
            structure.write(self);
        }
        size <= limit
    }

    /// Adds a frame; its bytes.
    pub fn push(&mut self, structure: &Structure) -> usize {
        let size = self.measure(structure);
        self.put_length(size);
        structure.write(self);
        size + size_of::<u32>()
    }

    /// Whether nothing waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty() && self.tail.is_empty()
    }

    /// Takes all bytes, in their order.
    pub fn take(&mut self) -> impl Iterator<Item = Bytes> + use<> {
        let chunks = std::mem::take(&mut self.chunks);
        let tail = std::mem::take(&mut self.tail);
        chunks.into_iter().chain([tail.freeze()]).filter(|chunk| !chunk.is_empty())
    }
}

impl Sink for Frames {
    fn version(&self) -> i32 {
        self.version.unwrap_or(*VERSIONS.end())
    }

    fn put(&mut self, bytes: &[u8]) {
        self.tail.extend_from_slice(bytes);
    }

    fn share(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARE_FROM {
            return self.put(bytes);
        }
        self.chunks.extend([self.tail.split().freeze(), bytes.clone()]);
    }
}
