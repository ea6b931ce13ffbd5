//! The direct way for usual encodings takes what clients send, and reads nothing otherwise than the general decoder.

use crate::message::{
    Body, Header, Message, Sections, Span, check_annotations, check_application_properties,
};
use crate::performative::{DeliveryTag, Transfer};
use crate::{Decode, Encode, Map, Reader, format, usual};

/// The bytes with each one changed to each value, and cut at each place.
fn damaged(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let changed = |at, byte| [&bytes[..at], &[byte], &bytes[at + 1..]].concat();
    (0..bytes.len())
        .flat_map(move |at| (0..=255).map(move |byte| changed(at, byte)).chain([bytes[..at].to_vec()]))
}

fn message() -> Message {
    let mut properties = Map::new();
    properties.insert("region", "EU");
    properties.insert("price", 250_i64);
    properties.insert("new", true);
    Message {
        header: Some(Header {
            durable: true,
            priority: 7,
            ttl: Some(60_000),
            first_acquirer: true,
            delivery_count: 2,
        }),
        application_properties: Some(properties),
        body: Body::Data(vec![b"body"[..].into()]),
        ..Message::default()
    }
}

#[test]
fn transfers_are_read_alike() {
    let transfer = Transfer {
        handle: 3,
        delivery_id: Some(70_000),
        delivery_tag: Some(DeliveryTag::from_number(300)),
        message_format: Some(0),
        settled: Some(false),
        batchable: true,
        ..Transfer::default()
    };
    let bytes = [&transfer.to_bytes()[..], b"payload"].concat();
    assert_eq!(usual::transfer(&bytes), Some((transfer, 7)));
    for bytes in damaged(&bytes) {
        let Some((transfer, payload)) = usual::transfer(&bytes) else { continue };
        let mut reader = Reader::new(&bytes);
        assert_eq!((Transfer::decode(&mut reader), reader.remaining().len()), (Ok(transfer), payload));
    }
}

#[test]
fn sections_and_headers_are_read_alike() {
    let bytes = message().to_bytes();
    assert!(Sections::scan_usual(&bytes).is_some());
    assert_eq!(usual::header(&bytes), message().header);
    for bytes in damaged(&bytes) {
        if let Some(sections) = Sections::scan_usual(&bytes) {
            assert_eq!(Sections::scan_any(&bytes), Ok(sections));
        }
        if let Some(header) = usual::header(&bytes) {
            assert_eq!(Header::decode(&mut Reader::new(&bytes)), Ok(header));
        }
    }
}

#[test]
fn maps_are_checked_alike() {
    let bytes = message().to_bytes();
    let section = Sections::scan(&bytes).unwrap().application_properties.unwrap().of(&bytes);
    let mut keys = Vec::new();
    assert!(usual::simple_map(section, format::STRING_8, |key| keys.push(key.to_vec())).is_some());
    assert_eq!(keys, [&b"region"[..], b"price", b"new"]);
    let symbols: Vec<u8> =
        section.iter().map(|&b| if b == format::STRING_8 { format::SYMBOL_8 } else { b }).collect();
    for bytes in damaged(section).chain(damaged(&symbols)) {
        // Both assert that the general way takes what the direct one took.
        let all = Span { start: 0, end: bytes.len().try_into().unwrap() };
        let _ = (check_application_properties(&bytes, all, |_| ()), check_annotations(&bytes, all));
    }
}
