//! Any bytes from a peer broker after its `open` frame: line frames, compressed or not, are read or end the connection.
#![no_main]

use bytes::{Buf, Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use postroad_adapter_amqp::{Adapter, ProtocolAdapter};
use postroad_amqp::{Config, Connection, InitiateSasl, Output};
use postroad_amqp_codec::{Fields, Symbol};
use postroad_engine::{Command, ConnId};
use std::sync::Arc;

/// The header and the `open` frame of a broker that calls.
fn greeting() -> BytesMut {
    let mut properties = Fields::new();
    properties.insert("broker-id", Bytes::from_static(&[7; 16]));
    properties.insert("link", "hub");
    properties.insert("postroad:compatibility", "0.7");
    for (key, number) in [("incarnation", 1_u64), ("time", 0), ("lowest-version", 1), ("highest-version", 3)] {
        properties.insert(key, number);
    }
    let desired_capabilities = vec![Symbol::from_static("postroad-link")];
    let config = Config { container_id: "shop".into(), desired_capabilities, properties, ..Config::default() };
    let mut output = Output::new();
    Connection::initiate(config, InitiateSasl::Skip, 0).poll_output(&mut output);
    BytesMut::from(&output.copy_to_bytes(output.remaining())[..])
}

fuzz_target!(|data: &[u8]| {
    let mut adapter = Adapter::new(ConnId(1), Arc::default(), "peer".into(), 0);
    let (mut input, mut commands) = (greeting(), Vec::new());
    adapter.input(0, &mut input, &mut commands);
    assert!(matches!(commands[..], [Command::Link { .. }]), "{commands:?}");
    for (now, piece) in (0..).zip(data.chunks(61)) {
        input.extend_from_slice(piece);
        adapter.input(now, &mut input, &mut commands);
        adapter.output(&mut Output::new(), &mut commands);
    }
    adapter.lost(&mut commands);
    assert_eq!(commands.iter().filter(|command| matches!(command, Command::Disconnect { .. })).count(), 1);
});
