//! Any bytes as frames of STOMP: refused, or read, written and read again to the same.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use postroad_stomp::{Decoder, Frame, Version};

const LIMIT: usize = 1 << 14;

/// The headers as all versions can write them: only 1.2 has an escape for a carriage return.
fn headers(frame: &Frame) -> Vec<[String; 2]> {
    let said = frame.headers.iter().filter(|(name, _)| name != "content-length");
    said.map(|(name, value)| [name, value].map(|text| text.replace('\r', " "))).collect()
}

/// The frames up to the first fault, if the bytes come in pieces of this size.
fn frames(bytes: &[u8], version: Version, piece: usize) -> Vec<Frame> {
    let (mut decoder, mut input, mut frames) = (Decoder::default(), BytesMut::new(), Vec::new());
    for piece in bytes.chunks(piece) {
        input.extend_from_slice(piece);
        while let Some(frame) = decoder.decode(&mut input, version, LIMIT).transpose() {
            let Ok(frame) = frame else { return frames };
            frames.push(frame);
        }
    }
    frames
}

fuzz_target!(|bytes: &[u8]| {
    for version in Version::ALL {
        // Escapes make a head longer, and a longer one would be refused.
        let bytes = &bytes[..bytes.len().min(LIMIT)];
        let whole = frames(bytes, version, LIMIT);
        assert_eq!(frames(bytes, version, 3), whole);
        for frame in whole {
            let mut written = BytesMut::new();
            frame.encode(version, &mut written);
            let again = Decoder::default()
                .decode(&mut written, version, LIMIT)
                .expect("what was written can be read");
            let again = again.expect("what was written is a whole frame");
            assert_eq!(headers(&again), headers(&frame));
            assert_eq!((again.command, again.body), (frame.command, frame.body));
            assert_eq!(&written[..], b"\n");
        }
    }
});
