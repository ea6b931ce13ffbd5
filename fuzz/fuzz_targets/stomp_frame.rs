//! Any bytes as frames of STOMP: refused, or read, written and read again to the same.
#![no_main]

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use postroad_stomp::{Frame, Version, decode};

const LIMIT: usize = 1 << 14;

/// The headers as all versions can write them: only 1.2 has an escape for a carriage return.
fn headers(frame: &Frame) -> Vec<[String; 2]> {
    let said = frame.headers.iter().filter(|(name, _)| name != "content-length");
    said.map(|(name, value)| [name, value].map(|text| text.replace('\r', " "))).collect()
}

fuzz_target!(|bytes: &[u8]| {
    for version in Version::ALL {
        // Escapes make a head longer, and a longer one would be refused.
        let mut input = BytesMut::from(&bytes[..bytes.len().min(LIMIT)]);
        while let Ok(Some(frame)) = decode(&mut input, version, LIMIT) {
            let mut written = BytesMut::new();
            frame.encode(version, &mut written);
            let again = decode(&mut written, version, LIMIT).expect("what was written can be read");
            let again = again.expect("what was written is a whole frame");
            assert_eq!(headers(&again), headers(&frame));
            assert_eq!((again.command, again.body), (frame.command, frame.body));
            assert_eq!(&written[..], b"\n");
        }
    }
});
