//! Any bytes as a stream of frames: refused, or read, written and read again to the same.
#![no_main]

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use postroad_amqp_codec::frame::{
    Frame, FrameBody, ProtocolHeader, decode_frame, split_frame, split_transfer, write_empty_frame,
    write_frame, write_sasl_frame,
};
use postroad_amqp_codec::performative::Performative;

const MAX_FRAME_SIZE: u32 = 4096;

fuzz_target!(|data: &[u8]| {
    if let Ok(Some(header)) = ProtocolHeader::decode(data) {
        assert_eq!(header.to_bytes(), data[..8]);
    }
    let mut input = BytesMut::from(data);
    loop {
        let usual =
            split_transfer(&mut input.clone(), MAX_FRAME_SIZE).map(|(channel, transfer, payload)| Frame {
                channel,
                body: FrameBody::Amqp { performative: Performative::Transfer(transfer), payload },
            });
        let bytes = split_frame(&mut input, MAX_FRAME_SIZE).ok().flatten();
        let frame = bytes.clone().and_then(|bytes| decode_frame(bytes).ok());
        assert!(
            usual.is_none() || usual == frame,
            "a usual transfer is read as the general decoder reads it"
        );
        if bytes.is_none() {
            break;
        }
        let Some(frame) = frame else { continue };
        let again = decode_frame(write(&frame)).expect("what was written can be read");
        assert_eq!(again, frame);
    }
});

fn write(frame: &Frame) -> Bytes {
    let mut out = BytesMut::new();
    match &frame.body {
        FrameBody::Empty => write_empty_frame(&mut out, frame.channel),
        FrameBody::Amqp { performative, payload } => {
            write_frame(&mut out, frame.channel, performative, payload.len());
            out.extend_from_slice(payload);
        }
        FrameBody::Sasl(body) => {
            write_sasl_frame(&mut out, body);
        }
    }
    out.freeze()
}
