//! What is written reads back; what is no frame is refused.

use super::*;
use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

const LIMIT: usize = 1 << 16;

fn written(structure: &Structure) -> Vec<u8> {
    let mut frames = Frames::default();
    let length = frames.push(structure);
    let bytes: Vec<u8> = frames.take().flatten().collect();
    assert!(bytes.len() == length && frames.is_empty());
    bytes
}

fn read(bytes: &[u8]) -> Result<Option<Structure>, DecodeError> {
    decode(&mut BytesMut::from(bytes), LIMIT)
}

fn framed(fields: &[u8]) -> Vec<u8> {
    [&u32::try_from(fields.len()).unwrap().to_be_bytes(), fields].concat()
}

fn primitives() -> impl Strategy<Value = Primitive> {
    let simple = prop_oneof![
        Just(Primitive::Null),
        any::<bool>().prop_map(Primitive::Boolean),
        any::<i8>().prop_map(Primitive::Byte),
        any::<u16>().prop_map(Primitive::Char),
        any::<i16>().prop_map(Primitive::Short),
        any::<i32>().prop_map(Primitive::Int),
        any::<i64>().prop_map(Primitive::Long),
        (-1e9..1e9).prop_map(Primitive::Double),
        (-1e9_f32..1e9).prop_map(Primitive::Float),
        ("[a\0é€😀]{0,6}", prop_oneof![Just(1), Just(9_000)])
            .prop_map(|(text, times)| Primitive::String(text.repeat(times))),
        Just(Primitive::Garbled(Bytes::from_static(b"\xed\xa0\x80"))),
        any::<Vec<u8>>().prop_map(|bytes| Primitive::Bytes(bytes.into())),
    ];
    simple.prop_recursive(3, 16, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Primitive::List),
            prop::collection::vec(("[a😀]{0,3}", inner), 0..4).prop_map(Primitive::Map),
        ]
    })
}

fn dispatches() -> impl Strategy<Value = Structure> {
    let name = || prop::option::of("[a:\0é😀]{0,9}");
    let content = prop::option::of(prop::collection::vec(any::<u8>(), 0..3_000));
    (prop::sample::select(&MessageKind::ALL[..]), name(), name(), any::<(i64, bool, bool)>(), content)
        .prop_map(|(kind, connection, group, (sequence, is_topic, is_temporary), content)| {
            let producer = Some(ProducerId { connection, value: 1, session: -1 });
            let message = Message {
                id: Some(MessageId { producer: producer.clone(), sequence, ..MessageId::default() }),
                producer,
                destination: Some(Destination { name: "a.b".into(), is_topic, is_temporary }),
                transaction: Some(LocalTransactionId { value: sequence, connection: None }.into()),
                broker_path: Some(vec![BrokerId { value: group.clone() }]),
                group,
                content: content.map(|bytes| Bytes::from(bytes).into()),
                ..Message::default()
            };
            MessageDispatch {
                message: Some(Structure::Message(kind, Box::new(message))),
                ..MessageDispatch::default()
            }
            .into()
        })
}

proptest! {
    #![proptest_config(Config { failure_persistence: None, rng_seed: RngSeed::Fixed(0x61616), ..Config::default() })]

    #[test]
    fn what_is_written_reads_back_however_it_is_cut(frame in dispatches(), cut in any::<prop::sample::Index>()) {
        let whole = written(&frame);
        let (first, second) = whole.split_at(cut.index(whole.len()));
        let mut bytes = BytesMut::from(first);
        prop_assert_eq!(decode(&mut bytes, LIMIT), Ok(None));
        bytes.extend_from_slice(second);
        prop_assert_eq!(decode(&mut bytes, LIMIT), Ok(Some(frame)));
        prop_assert!(bytes.is_empty());
    }

    #[test]
    fn a_frame_that_lacks_its_end_is_refused(frame in dispatches(), cut in any::<prop::sample::Index>()) {
        let fields = &written(&frame)[4..];
        prop_assert_eq!(read(&framed(&fields[..cut.index(fields.len())])), Err(DecodeError::Cut));
    }

    #[test]
    fn a_damaged_frame_is_refused_or_reads_back(
        frame in dispatches(),
        changes in prop::collection::vec((0..120_usize, any::<u8>()), 1..4),
    ) {
        let mut bytes = written(&frame);
        let length = bytes.len();
        changes.into_iter().for_each(|(at, byte)| bytes[at % length] = byte);
        if let Ok(Some(other)) = read(&bytes) {
            prop_assert_eq!(read(&written(&other)), Ok(Some(other)));
        }
    }

    #[test]
    fn maps_and_streams_read_back(entries in prop::collection::vec(("[a😀]{0,3}", primitives()), 0..5)) {
        prop_assert_eq!(decode_map(&encode_map(&entries)), Ok(entries.clone()));
        let values: Vec<_> = entries.into_iter().map(|(_, value)| value).collect();
        prop_assert_eq!(decode_list(&encode_list(&values)), Ok(values));
    }

    #[test]
    fn text_reads_back_in_both_forms(text in any::<String>()) {
        let java = text::encode(&text);
        prop_assert!(java.iter().all(|byte| (1..0xf0).contains(byte)));
        prop_assert_eq!(text::decode(&java), Some(text.as_str().into()));
        prop_assert_eq!(text::decode(text.as_bytes()), Some(text.as_str().into()));
    }
}

#[test]
fn text_is_written_as_java_does() {
    assert_eq!(*text::encode("a\0😀"), *b"a\xc0\x80\xed\xa0\xbd\xed\xb8\x80");
    assert_eq!(text::decode(b"\xed\xa0\xbda"), None);
    let long = BrokerId { value: Some("😀".repeat(20_000)) };
    assert_eq!(read(&written(&long.into())), Ok(Some(BrokerId { value: Some("😀".repeat(8_191)) }.into())));
}

#[test]
fn what_is_beyond_the_limits_is_refused() {
    assert_eq!(read(&[0, 1, 0, 1]), Err(DecodeError::TooLarge { size: LIMIT + 1, limit: LIMIT }));
    assert_eq!(read(&framed(&[99])), Err(DecodeError::Type(99)));
    assert_eq!(read(&framed(&[124, 0, 7])), Err(DecodeError::Rest(1)));
    let removal = |object| Structure::from(RemoveInfo { object: Some(object), ..RemoveInfo::default() });
    let deep = (0..MAX_DEPTH).fold(BrokerId::default().into(), |inner, _| removal(inner));
    assert_eq!(read(&written(&deep)), Err(DecodeError::TooDeep));
    let wide =
        ProducerInfo { broker_path: Some(vec![BrokerId::default(); 2_000]), ..ProducerInfo::default() };
    assert_eq!(read(&written(&wide.into())), Err(DecodeError::TooMany));
    assert_eq!(decode_list(&[12, 0, 0, 0, 1].repeat(100).into()), Err(DecodeError::TooDeep));
    assert_eq!(decode_list(&vec![0; MAX_VALUES + 1].into()), Err(DecodeError::TooMany));
    assert_eq!(decode_list(&Bytes::from_static(&[10, 0x7f, 0xff, 0xff, 0xff])), Err(DecodeError::Cut));
}

#[test]
fn a_password_is_not_printed() {
    let login = ConnectionInfo { password: Some(Secret("s3cret".into())), ..ConnectionInfo::default() };
    assert!(!format!("{login:?}").contains("s3cret"));
}
