//! The `open` frames of a link: two brokers describe themselves (docs/internals/link-protocol.md, "Handshake").

use crate::config::AdapterConfig;
use bytes::Bytes;
use postroad_amqp::{Config, PeerTerms};
use postroad_amqp_codec::performative::Open;
use postroad_amqp_codec::{Fields, Symbol, Value};
use postroad_model::definition::{Compression, Direction, LinkSettings};
use postroad_model::id::BrokerId;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::release;
use postroad_model::transit::{Generation, Hello, LineTerms, LinkRole};
use std::ops::RangeInclusive;

/// The capability by which a connection is a link's: desired by the broker that calls, offered by the one that answers.
pub(crate) const LINK: Symbol = Symbol::from_static("postroad-link");
/// The version of the link protocol.
const VERSION: u32 = 3;
/// The property by which a broker says as which release it behaves.
const BEHAVIOUR: &str = "postroad:compatibility";
/// Transfer frames that a neighbour may send ahead. A client's window would hold a long line back.
const WINDOW: u32 = 65_536;
/// Milliseconds within which a neighbour must have answered a call (NET-109).
const ANSWER_MS: u32 = 10_000;
/// Links of a connection between brokers: each queue and channel that crosses takes one. A neighbour may have 10,000 flows, and
/// both brokers attach on the same session. The limit for clients does not count here.
const HANDLE_MAX: u32 = 32_767;

const BROKER_ID: &str = "broker-id";
const INCARNATION: &str = "incarnation";
const NAME: &str = "link";
const DIRECTION: &str = "direction";
const TIME: &str = "time";
const ROLE: &str = "role";
const ROUTER: &str = "router";
const LEAF: &str = "leaf";
/// The properties of the sender's generation: its number and its proof.
const GENERATION: [&str; 2] = ["generation", "generation-proof"];
/// The same for the receiver's generation, as the sender knows it.
const PEER_GENERATION: [&str; 2] = ["peer-generation", "peer-generation-proof"];
const PEER_ID: &str = "peer-id";
/// Bytes of a proof at most. A longer one counts as missing.
const LONGEST_PROOF: usize = 512;
const HEARTBEAT: &str = "heartbeat";
const BANDWIDTH: &str = "bandwidth";
const COMPRESSION: &str = "compression";
const COMPRESSIONS: [(Compression, &str); 3] =
    [(Compression::Auto, "auto"), (Compression::On, "on"), (Compression::Off, "off")];
const PARTIAL_BYTES: &str = "partial-bytes";
const LOWEST: &str = "lowest-version";
const HIGHEST: &str = "highest-version";

/// The settings of a link's connection that differ from a client's.
pub(crate) fn terms(link: &LinkSettings) -> PeerTerms {
    let ms = |ms: u64| Some(u32::try_from(ms).unwrap_or(u32::MAX));
    PeerTerms {
        idle_timeout_ms: ms(link.dead),
        heartbeat_ms: ms(link.heartbeat),
        incoming_window: WINDOW,
        handle_max: HANDLE_MAX,
    }
}

/// The protocol settings of a connection by which this broker calls: the usual ones with those of the link.
pub(crate) fn calling(config: &AdapterConfig, host: String, hello: &Hello, link: &LinkSettings) -> Config {
    let PeerTerms { idle_timeout_ms, heartbeat_ms, incoming_window, handle_max } = terms(link);
    let usual = config.protocol();
    let properties =
        usual.properties.0.into_iter().chain(properties(hello, config.partial_bytes()).0).collect();
    Config {
        hostname: Some(host),
        idle_timeout_ms,
        heartbeat_ms,
        incoming_window,
        handle_max,
        open_timeout_ms: Some(ANSWER_MS),
        offered_capabilities: Vec::new(),
        desired_capabilities: vec![LINK],
        properties,
        ..usual
    }
}

/// The properties of an `open` frame that say who we are; our name is the container-id.
pub(crate) fn properties(hello: &Hello, partial_bytes: u64) -> Fields {
    let mut fields = Fields::new();
    fields.insert(BROKER_ID, Bytes::copy_from_slice(&hello.id.0));
    fields.insert(INCARNATION, hello.incarnation);
    fields.insert(NAME, hello.link.as_str());
    fields.insert(DIRECTION, word(hello.direction));
    fields.insert(TIME, hello.time);
    match hello.role {
        LinkRole::Router => fields.insert(ROLE, ROUTER),
        LinkRole::Leaf => fields.insert(ROLE, LEAF),
        LinkRole::Unannounced => {}
    }
    insert_generation(&mut fields, GENERATION, &hello.generation);
    if let Some((id, generation)) = &hello.peer_generation {
        fields.insert(PEER_ID, Bytes::copy_from_slice(&id.0));
        insert_generation(&mut fields, PEER_GENERATION, generation);
    }
    if let Some(terms) = hello.line {
        fields.insert(HEARTBEAT, terms.heartbeat);
        if let Some(bytes) = terms.bandwidth {
            fields.insert(BANDWIDTH, bytes);
        }
        if let Some((_, word)) = COMPRESSIONS.iter().find(|(known, _)| Some(*known) == terms.compression) {
            fields.insert(COMPRESSION, *word);
        }
    }
    fields.insert(PARTIAL_BYTES, partial_bytes);
    fields.insert(LOWEST, VERSION);
    fields.insert(HIGHEST, VERSION);
    fields
}

fn insert_generation(fields: &mut Fields, [number, proof]: [&'static str; 2], generation: &Generation) {
    if generation.number > 0 {
        fields.insert(number, generation.number);
        fields.insert(proof, generation.proof.as_str());
    }
}

/// Reads who a neighbour is.
///
/// # Errors
/// `LINK_PEER_MISMATCH` if it runs another protocol version or an earlier behaviour, or if something is missing.
pub(crate) fn read(open: &Open) -> Result<Hello, Refusal> {
    let name = open.container_id.as_str();
    let mismatch = |text: String| Refusal::new(Code::LinkPeerMismatch, shorten(name), text);
    let property = |key: &str| open.properties.as_ref().and_then(|properties| properties.get(key));
    let lacks = |key: &str| mismatch(format!("broker '{}' did not send its {key}", shorten(name)));
    let number = |key: &str| property(key).and_then(Value::as_u64).ok_or_else(|| lacks(key));
    check_release(name, number(LOWEST)?..=number(HIGHEST)?, property(BEHAVIOUR).and_then(Value::as_str))
        .map_err(mismatch)?;
    let id = |key: &str| match property(key) {
        Some(Value::Binary(id)) => <[u8; 16]>::try_from(&id[..]).ok().map(BrokerId),
        _ => None,
    };
    let generation = |[number, proof]: [&str; 2]| {
        let proof = property(proof).and_then(Value::as_str).filter(|proof| proof.len() <= LONGEST_PROOF);
        let number = property(number).and_then(Value::as_u64).unwrap_or(0);
        Generation { number, proof: proof.unwrap_or_default().to_owned() }
    };
    Ok(Hello {
        name: name.to_owned(),
        id: id(BROKER_ID).ok_or_else(|| lacks(BROKER_ID))?,
        incarnation: number(INCARNATION)?,
        link: property(NAME).and_then(Value::as_str).ok_or_else(|| lacks(NAME))?.to_owned(),
        direction: property(DIRECTION).and_then(Value::as_str).map_or(Direction::Both, direction),
        time: number(TIME)?,
        role: match property(ROLE).and_then(Value::as_str) {
            Some(ROUTER) => LinkRole::Router,
            Some(LEAF) => LinkRole::Leaf,
            _ => LinkRole::Unannounced,
        },
        generation: generation(GENERATION),
        peer_generation: id(PEER_ID).map(|id| (id, generation(PEER_GENERATION))),
        line: read_terms(open),
    })
}

/// Refuses a neighbour that does not behave as this release does, with the steps to take.
fn check_release(name: &str, versions: RangeInclusive<u64>, behaviour: Option<&str>) -> Result<(), String> {
    let (name, own) = (shorten(name), env!("CARGO_PKG_VERSION"));
    if *versions.start() > VERSION.into() {
        return Err(format!(
            "broker '{name}' requires link protocol version {}, but this broker supports {VERSION}: upgrade this broker",
            versions.start()
        ));
    }
    let runs = match behaviour.filter(|_| versions.contains(&VERSION.into())) {
        None => "a release before 0.7".to_owned(),
        Some(value) if release::is_current(value) => return Ok(()),
        Some(value) => format!("compatibility {}", shorten(value)),
    };
    Err(format!(
        "broker '{name}' runs {runs}: stop it, upgrade it to {own} and start it, without changing its compatibility setting"
    ))
}

fn number(open: &Open, key: &str) -> Option<u64> {
    open.properties.as_ref()?.get(key)?.as_u64()
}

/// The terms of a neighbour. Its `dead` is AMQP's idle time-out.
fn read_terms(open: &Open) -> Option<LineTerms> {
    let dead = 2 * u64::from(open.idle_time_out.filter(|ms| *ms > 0)?);
    let word = open.properties.as_ref().and_then(|properties| properties.get(COMPRESSION)?.as_str());
    Some(LineTerms {
        heartbeat: number(open, HEARTBEAT)?.clamp(1, dead - 1),
        dead,
        compression: COMPRESSIONS
            .iter()
            .find(|(_, known)| Some(*known) == word)
            .map(|(compression, _)| *compression),
        bandwidth: number(open, BANDWIDTH),
    })
}

/// The bytes of large messages that may be incomplete at a neighbour.
pub(crate) fn partial_bytes(open: &Open) -> u64 {
    number(open, PARTIAL_BYTES).unwrap_or(0)
}

const fn word(direction: Direction) -> &'static str {
    match direction {
        Direction::Both => "both",
        Direction::Out => "out",
        Direction::In => "in",
    }
}

fn direction(word: &str) -> Direction {
    let known = [Direction::Out, Direction::In].into_iter().find(|known| self::word(*known) == word);
    known.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERMS: LineTerms = LineTerms {
        heartbeat: 10_000,
        dead: 60_000,
        compression: Some(Compression::Off),
        bandwidth: Some(8_000),
    };

    fn open(change: impl FnOnce(&mut Fields)) -> Open {
        let hello = Hello {
            name: "munich".into(),
            id: BrokerId([7; 16]),
            incarnation: 3,
            link: "m".into(),
            direction: Direction::Out,
            time: 1_000,
            role: LinkRole::Leaf,
            generation: Generation { number: 5, proof: "own".into() },
            peer_generation: Some((BrokerId([8; 16]), Generation { number: 6, proof: "theirs".into() })),
            line: Some(TERMS),
        };
        let mut fields = properties(&hello, 1 << 20);
        fields.insert(BEHAVIOUR, "0.7");
        change(&mut fields);
        Open {
            container_id: hello.name,
            idle_time_out: Some(30_000),
            properties: Some(fields),
            ..Open::default()
        }
    }

    #[test]
    fn a_broker_reads_what_another_says() {
        let hello = read(&open(|_| ())).unwrap();
        assert_eq!((hello.name.as_str(), hello.id, hello.incarnation), ("munich", BrokerId([7; 16]), 3));
        assert_eq!((hello.link.as_str(), hello.direction, hello.time), ("m", Direction::Out, 1_000));
        assert_eq!(hello.generation, Generation { number: 5, proof: "own".into() });
        let theirs = Generation { number: 6, proof: "theirs".into() };
        assert_eq!(hello.peer_generation, Some((BrokerId([8; 16]), theirs)));
        assert_eq!(hello.line, Some(TERMS));
        // Versions that are not known yet don't matter while one is common.
        assert!(read(&open(|fields| fields.insert(HIGHEST, 9_u32))).is_ok());
    }

    #[test]
    fn an_earlier_release_or_behaviour_is_refused() {
        let code =
            |key, value: Value| read(&open(|fields| fields.insert(key, value))).err().map(|it| it.code);
        for value in ["0.2", "0.6"] {
            assert_eq!(code(BEHAVIOUR, value.into()), Some(Code::LinkPeerMismatch), "{value}");
        }
        assert_eq!(code(BEHAVIOUR, Value::Null), Some(Code::LinkPeerMismatch));
        assert_eq!(code(HIGHEST, 2_u32.into()), Some(Code::LinkPeerMismatch));
        assert_eq!(code(LOWEST, 1_u32.into()), None, "release 0.7 offers the versions 1 to 3");
    }

    #[test]
    fn another_version_and_missing_facts_are_refused() {
        let newer = open(|fields| {
            fields.insert(LOWEST, 4_u32);
            fields.insert(HIGHEST, 5_u32);
        });
        let refusal = read(&newer).unwrap_err();
        assert_eq!(refusal.code, Code::LinkPeerMismatch);
        for key in [BROKER_ID, INCARNATION, NAME, TIME, LOWEST, HIGHEST] {
            let said = read(&open(|fields| fields.insert(key, Value::Null))).unwrap_err().message;
            assert!(said.ends_with(&format!("did not send its {key}")), "{said}");
        }
    }
}
