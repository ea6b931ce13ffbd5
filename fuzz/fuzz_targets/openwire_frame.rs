//! Any bytes as frames of OpenWire, and as its maps and streams: refused, or read, written and read again to the same.
#![no_main]

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use postroad_openwire::{Frames, decode, decode_list, decode_map, decode_version, encode_list, encode_map};

const LIMIT: usize = 1 << 14;

fuzz_target!(|data: &[u8]| {
    // A fuzzer seldom finds the right length by itself.
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX).to_be_bytes();
    for mut bytes in [BytesMut::from(data), length.iter().chain(data).collect()] {
        while let Ok(Some(frame)) = decode(&mut bytes, LIMIT) {
            let mut frames = Frames::default();
            frames.push(&frame);
            let mut again: BytesMut = frames.take().flatten().collect();
            assert_eq!(decode(&mut again, usize::MAX), Ok(Some(frame)));
            assert!(again.is_empty());
        }
    }
    // Values are compared as bytes, since a NaN is not equal to itself.
    let data = Bytes::copy_from_slice(data);
    if let Ok(Some(frame)) = decode_version(&mut data[..].into(), LIMIT, 9) {
        let mut frames = Frames::default();
        frames.set_version(9);
        frames.push(&frame);
        assert!(matches!(decode_version(&mut frames.take().flatten().collect(), usize::MAX, 9), Ok(Some(_))));
    }
    if let Ok(written) = decode_map(&data).map(|entries| encode_map(&entries)) {
        assert_eq!(decode_map(&written).map(|entries| encode_map(&entries)), Ok(written));
    }
    if let Ok(written) = decode_list(&data).map(|values| encode_list(&values)) {
        assert_eq!(decode_list(&written).map(|values| encode_list(&values)), Ok(written));
    }
});
