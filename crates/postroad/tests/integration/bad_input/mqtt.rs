//! Clients that speak MQTT, and do what they must not.

use super::broker::{Broker, PATIENCE};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

const LISTENER: &str = "[[listener]]\nprotocol = \"mqtt\"\naddress = \"127.0.0.1:0\"\n";
/// CONNECT of 3.1.1 with a clean session and the client id `a`.
const CONNECT: &[u8] = b"\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01a";
const CONNACK: &[u8] = b"\x20\x02\x00\x00";

fn start() -> (Broker, SocketAddr) {
    let broker = Broker::start(LISTENER);
    let line = broker.wait_for("serving MQTT");
    let address = line.split("address=").nth(1).unwrap().trim().parse().unwrap();
    (broker, address)
}

fn connect(address: SocketAddr) -> TcpStream {
    let mut client = TcpStream::connect(address).unwrap();
    client.set_read_timeout(Some(PATIENCE)).unwrap();
    client.write_all(CONNECT).unwrap();
    assert_eq!(read(&mut client, CONNACK.len()), CONNACK);
    client
}

fn read(client: &mut TcpStream, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    client.read_exact(&mut bytes).unwrap();
    bytes
}

/// Whether the broker has closed the connection; what it sent before is left out.
fn is_closed(client: &mut TcpStream) -> bool {
    match client.read_to_end(&mut Vec::new()) {
        Ok(_) => true,
        Err(error) => error.kind() == ErrorKind::ConnectionReset,
    }
}

#[test]
fn packets_that_are_none_end_their_connection_and_no_other() {
    let (broker, address) = start();
    let mut innocent = TcpStream::connect(address).unwrap();
    innocent.write_all(b"\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01i").unwrap();
    assert_eq!(read(&mut innocent, 4), CONNACK);
    for (packet, said) in [
        (&b"\x00\x00"[..], "packet type 0 is reserved"),
        (b"\x30\x03\x00\x01#", "a topic name must not contain wildcards"),
        (b"\x30\x05\x00\x09abc", "truncated field"),
        (b"\x82\x02\x00\x01", "no topic filters"),
        (b"\x32\x05\x00\x01a\x00\x00", "a packet id can't be 0"),
        (b"\x30\xff\xff\xff\x7f", "exceeds the limit"),
        (b"\xc0\xff\xff\xff\xff", "a variable byte integer exceeds 4 bytes"),
        (CONNECT, "duplicate CONNECT"),
        (b"\x20\x02\x00\x00", "clients must not send this packet type"),
    ] {
        let mut client = connect(address);
        client.write_all(packet).unwrap();
        assert!(is_closed(&mut client), "{said}");
        broker.wait_for(said);
    }
    innocent.write_all(b"\xc0\x00").unwrap();
    assert_eq!(read(&mut innocent, 2), b"\xd0\x00");
}

#[test]
fn strangers_are_turned_away() {
    let (broker, address) = start();
    for (bytes, answer) in [
        (&b"\x10\x0d\x00\x04MQTT\x03\x02\x00\x00\x00\x01a"[..], &b"\x20\x02\x00\x01"[..]),
        (b"\x10\x0c\x00\x04MQTT\x04\x00\x00\x00\x00\x00", b"\x20\x02\x00\x02"),
        (b"GET / HTTP/1.1\r\n\r\n", b""),
        (b"AMQP\x00\x01\x00\x00", b""),
        (b"\xc0\x00", b""),
    ] {
        let mut client = TcpStream::connect(address).unwrap();
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        client.write_all(bytes).unwrap();
        let mut got = Vec::new();
        // A reset says the same.
        let _ = client.read_to_end(&mut got);
        assert_eq!(got, answer, "{bytes:?}");
    }
    drop(connect(address));
    broker.wait_for("a persistent session requires a client id");
}

#[test]
fn a_packet_id_that_is_used_again_for_another_message_loses_none() {
    let (_broker, address) = start();
    let mut reader = connect(address);
    reader.write_all(b"\x82\x08\x00\x01\x00\x03t/#\x02").unwrap();
    assert_eq!(read(&mut reader, 5), b"\x90\x03\x00\x01\x02");
    let mut writer = TcpStream::connect(address).unwrap();
    writer.set_read_timeout(Some(PATIENCE)).unwrap();
    writer.write_all(b"\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01b").unwrap();
    assert_eq!(read(&mut writer, 4), CONNACK);
    // The same message twice, and then another one, all with the packet id 7.
    for payload in *b"xxy" {
        writer.write_all(&[0x34, 8, 0, 3, b't', b'/', b'1', 0, 7, payload]).unwrap();
        assert_eq!(read(&mut writer, 4), b"\x50\x02\x00\x07");
    }
    let payloads: Vec<u8> = (0..2).map(|_| read(&mut reader, 10)[9]).collect();
    assert_eq!(payloads, b"xy");
    reader.write_all(b"\xc0\x00").unwrap();
    assert_eq!(read(&mut reader, 2), b"\xd0\x00", "there is no third message");
}

#[test]
fn two_devices_with_one_id_take_turns_and_the_broker_lives() {
    let (broker, address) = start();
    let mut before = connect(address);
    let began = std::time::Instant::now();
    for _ in 0..4 {
        let now = connect(address);
        assert!(is_closed(&mut before));
        before = now;
    }
    assert!(began.elapsed().as_millis() >= 1_990, "the last two wait for a second each");
    broker.wait_for("two devices appear to share a client id");
    broker.wait_for("another connection has taken over the client id 'a'");
    before.write_all(b"\xc0\x00").unwrap();
    assert_eq!(read(&mut before, 2), b"\xd0\x00");
}
