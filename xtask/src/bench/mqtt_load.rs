//! The load for brokers of MQTT 3.1.1. It goes in rounds: each publisher sends some messages, and all subscribers read them. So no
//! broker has a reason to drop one. The load sets the pace, so the figures are costs, and no rates.

use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use super::process::{cpu, memory};

/// Messages of a publisher in one round.
const ROUND: u8 = 50;
const PAYLOAD: [u8; 16] = [b'x'; 16];
/// Clients that connect at the same time.
const AT_ONCE: usize = 50;
const PATIENCE: Duration = Duration::from_secs(30);
/// Time before the memory of silent clients is measured: a broker's statistics have seen them by then.
const SILENCE: Duration = Duration::from_secs(5);

const CONNECT: u8 = 0x10;
const CONNACK: u8 = 0x20;
const PUBLISH: u8 = 0x30;
const PUBACK: u8 = 0x40;
const SUBSCRIBE: u8 = 0x82;
const SUBACK: u8 = 0x90;

/// A load, and its figure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    /// Each topic has one publisher and `each` subscribers: microseconds of CPU for a message that is received.
    Messages { qos: u8, topics: u32, each: u32 },
    /// KiB of memory for a client.
    Silent,
    /// Microseconds of CPU for a new client.
    Arrivals,
}

/// A client whose session outlives its connection. All its packets have less than 128 bytes.
struct Client(BufReader<TcpStream>);

impl Client {
    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes)
    }

    /// Reads a packet that must have this first byte.
    fn expect(&mut self, first: u8) -> io::Result<Vec<u8>> {
        let mut head = [0; 2];
        self.0.read_exact(&mut head)?;
        let mut body = vec![0; head[1].into()];
        self.0.read_exact(&mut body)?;
        let is_refusal = matches!((first, body.last()), (CONNACK, Some(1..)) | (SUBACK, Some(0x80..)));
        if head[0] != first || is_refusal {
            return Err(io::Error::other(format!("the broker sent {head:02x?} {body:02x?}")));
        }
        Ok(body)
    }
}

/// A byte, the length of the parts, and the parts: a packet, or with 0 a text.
fn counted(first: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&[first, u8::try_from(body.len()).unwrap_or(u8::MAX)], &body[..]].concat()
}

fn topic(number: u32) -> Vec<u8> {
    counted(0, &[format!("line/{number}/events").as_bytes()])
}

/// Connects clients. With `(qos, topics)` each subscribes to one of so many topics.
fn connect(port: u16, name: &str, count: u32, filter: Option<(u8, u32)>) -> io::Result<Vec<Client>> {
    let (numbers, mut all): (Vec<u32>, _) = ((0..count).collect(), Vec::new());
    for numbers in numbers.chunks(AT_ONCE) {
        let mut clients = Vec::new();
        for number in numbers {
            let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
            socket.set_nodelay(true)?;
            socket.set_read_timeout(Some(PATIENCE))?;
            let id = counted(0, &[format!("{name}{number}").as_bytes()]);
            socket.write_all(&counted(CONNECT, &[b"\0\x04MQTT\x04\0\x0e\x10", &id]))?;
            clients.push(Client(BufReader::new(socket)));
        }
        for (client, number) in clients.iter_mut().zip(numbers) {
            client.expect(CONNACK)?;
            if let Some((qos, topics)) = filter {
                client.send(&counted(SUBSCRIBE, &[&[0, 1], &topic(number % topics), &[qos]]))?;
            }
        }
        for client in clients.iter_mut().filter(|_| filter.is_some()) {
            client.expect(SUBACK)?;
        }
        all.append(&mut clients);
    }
    Ok(all)
}

fn round(publishers: &mut [Client], subscribers: &mut [Client], qos: u8) -> io::Result<()> {
    let first = PUBLISH | qos << 1;
    for (publisher, topic) in publishers.iter_mut().zip((0..).map(topic)) {
        let message = |id| counted(first, &[&topic, &[0, id][..2 * usize::from(qos)], &PAYLOAD]);
        publisher.send(&(1..=ROUND).map(message).collect::<Vec<_>>().concat())?;
    }
    for subscriber in subscribers {
        let mut answers = Vec::new();
        for _ in 0..ROUND {
            let message = subscriber.expect(first)?;
            if let Some([.., high, low]) = message.strip_suffix(&PAYLOAD).filter(|_| qos > 0) {
                answers.extend([PUBACK, 2, *high, *low]);
            }
        }
        subscriber.send(&answers)?;
    }
    for publisher in publishers.iter_mut().filter(|_| qos > 0) {
        (0..ROUND).try_for_each(|_| publisher.expect(PUBACK).map(drop))?;
    }
    Ok(())
}

/// Puts the broker with this port and process id under load: the figure. `many` clients are silent, or arrive.
pub(crate) fn run(
    (port, pid): (u16, u32),
    shape: Shape,
    (warmup, duration): (Duration, Duration),
    many: u32,
) -> io::Result<f64> {
    let used = || {
        let kib = || Some(f64::from(u32::try_from(memory(pid)? >> 10).ok()?));
        let used = if matches!(shape, Shape::Silent) { kib() } else { cpu(pid).map(|seconds| seconds * 1e6) };
        used.ok_or_else(|| io::Error::other("the broker has ended"))
    };
    let Shape::Messages { qos, topics, each } = shape else {
        let before = used()?;
        let _clients = connect(port, "silent", many, Some((1, many)))?;
        if matches!(shape, Shape::Silent) {
            std::thread::sleep(SILENCE);
        }
        return Ok((used()? - before) / f64::from(many));
    };
    let mut subscribers = connect(port, "subscriber", topics * each, Some((qos, topics)))?;
    let mut publishers = connect(port, "publisher", topics, None)?;
    let mut cost = |time| {
        let (began, before, mut received) = (Instant::now(), used()?, 0.0);
        while began.elapsed() < time {
            round(&mut publishers, &mut subscribers, qos)?;
            received += f64::from(topics * each) * f64::from(ROUND);
        }
        io::Result::Ok((used()? - before) / received)
    };
    cost(warmup)?;
    cost(duration)
}
