//! Reading messages back from the journal, for whoever has a thread for it.

use bytes::Bytes;
use postroad_engine::{Loaded, Wanted};
use postroad_journal::{Error, Location, Read, Reader, SegmentNumber};

/// Bytes of frames that are in memory at once, unless one is larger.
const AT_ONCE: u64 = 4 << 20;

/// Reads messages. Each frame's checksum is looked at, so what is damaged is never served; then the reason names the file
/// and the place in it.
pub fn read_messages(reader: &Reader, wanted: &[Wanted]) -> Vec<Loaded> {
    try_read_messages(reader, wanted).0
}

/// As [`read_messages`], and whether the system has reported an I/O error. Unlike a wrong checksum, that may pass.
pub fn try_read_messages(reader: &Reader, wanted: &[Wanted]) -> (Vec<Loaded>, bool) {
    let mut has_io_error = false;
    // A frame may hold thousands of messages, and is read once for all of them.
    let by_frame: Vec<&[Wanted]> = wanted.chunk_by(|one, next| one.place.frame == next.place.frame).collect();
    let (mut loaded, mut rest) = (Vec::with_capacity(wanted.len()), by_frame.as_slice());
    while !rest.is_empty() {
        let mut bytes = 0;
        let fits = |location: &Location| {
            let before = bytes;
            bytes += u64::from(location.length);
            before < AT_ONCE
        };
        let locations: Vec<_> = rest.iter().map(|messages| location(&messages[0])).take_while(fits).collect();
        for (messages, frame) in rest.iter().zip(reader.read_all(&locations)) {
            has_io_error |= matches!(frame, Err(Error::Io { .. }));
            loaded.extend(messages.iter().map(|wanted| Loaded {
                body: wanted.body,
                bytes: frame.as_ref().map_err(Error::to_string).and_then(|frame| cut_out(frame, wanted)),
            }));
        }
        rest = &rest[locations.len()..];
    }
    (loaded, has_io_error)
}

fn location(wanted: &Wanted) -> Location {
    let frame = wanted.place.frame;
    Location { segment: SegmentNumber(frame.segment), offset: frame.offset, length: frame.length }
}

fn cut_out(frame: &Read, wanted: &Wanted) -> Result<Bytes, String> {
    let payload = frame.payload();
    let (at, length) = (wanted.place.at as usize, wanted.length as usize);
    let end = at.checked_add(length).filter(|&end| end <= payload.len());
    // The copy lets the frame go: what else is in it need not stay in memory.
    end.map(|end| Bytes::copy_from_slice(&payload[at..end]))
        .ok_or_else(|| format!("the frame at {:?} is too short to contain the message", location(wanted)))
}
