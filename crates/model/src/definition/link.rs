//! Settings of a link: the connection to a neighbour broker.

use super::filter::{DestinationPattern, LinkLimits, MAX_PATTERNS};
use super::{Endpoint, Noun, bad_if_written, bad_name};
use crate::fields::{Fault, Settings};
use crate::name::{check_broker_name, check_queue_name};
use crate::refusal::Code;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The broker that calls the other one (LNK-17).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Initiate {
    /// This broker connects to `address`, and again when the connection is lost.
    #[default]
    Always,
    /// This broker waits for the neighbour to connect.
    Never,
}

/// Which way messages cross.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Both ways.
    #[default]
    Both,
    /// From this broker to the neighbour.
    Out,
    /// From the neighbour to this broker.
    In,
}

/// When the window of a queue on a link opens again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CreditMode {
    /// When a message leaves the neighbour's queue: full means that the consumers there are busy.
    #[default]
    Demand,
    /// When the neighbour has stored the message: full means that the neighbour has no room.
    Store,
}

/// The measure by which equal routes share messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Balance {
    /// A broker counts as many consumers as it has.
    #[default]
    PerConsumer,
    /// Each broker counts as one consumer.
    PerBroker,
}

/// The reaction of a link to a neighbour that lacks messages which it had confirmed (LNK-10).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnRegress {
    /// Raises the alarm and goes on.
    #[default]
    Continue,
    /// Raises the alarm and stops.
    Stop,
}

/// Rights of operators at other brokers, when they ask this one over a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Operators {
    /// Nothing.
    None,
    /// Look. At a broker with logins: only at stores on which the neighbour has a right, and not at messages, users or rights.
    #[default]
    View,
    /// Look at everything and change it.
    Manage,
}

/// Rights of a neighbour that this broker calls. Authority entries name it `user:BROKER`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LinkRights {
    /// Everything that no authority entry denies.
    #[default]
    UnlessDenied,
    /// Only what authority entries allow.
    Granted,
}

impl LinkRights {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// How this broker logs in at the neighbour. The password itself is in no definition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LinkAuth {
    /// The user there; compulsory.
    pub user: String,
    /// The file that holds the password.
    pub password_file: Option<String>,
    /// The environment variable that holds the password.
    pub password_env: Option<String>,
    /// The PEM file of a client certificate. Without a password, it must name the user.
    pub certificate: Option<String>,
    /// The PEM file of that certificate's private key.
    pub key: Option<String>,
}

impl LinkAuth {
    pub(super) fn fault(&self) -> Option<Fault> {
        let passwords = [&self.password_file, &self.password_env].into_iter().flatten().count();
        let has_proof = passwords == 1 || (passwords == 0 && self.certificate.is_some());
        let bad = self.user.is_empty() || !has_proof || self.certificate.is_some() != self.key.is_some();
        bad.then(|| {
            Fault::new(
                "auth",
                "is incomplete",
                "write user, and password_file, password_env, or certificate and key",
            )
        })
    }
}

/// How long a link waits before it connects again (NET-103).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Backoff {
    /// The delay before the first further attempt.
    #[schemars(extend("x-unit" = "ms"))]
    pub first: u64,
    /// The longest delay.
    #[schemars(extend("x-unit" = "ms"))]
    pub max: u64,
    /// Factor by which each further delay grows; 1 keeps the first.
    pub factor: f64,
    /// Attempts before the link stops for good; 0 means never.
    pub max_attempts: u32,
    /// How long a connection must have lived for the count to begin anew.
    #[schemars(extend("x-unit" = "ms"))]
    pub min_uptime: u64,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { first: 1_000, max: 30_000, factor: 2.0, max_attempts: 0, min_uptime: 5_000 }
    }
}

impl Backoff {
    /// How much shorter or longer than planned a delay is by chance, so that neighbours don't all call at once.
    const SPREAD: f64 = 0.2;

    pub(super) fn fault(&self) -> Option<Fault> {
        let Self { first, max, factor, .. } = *self;
        if first == 0 || max < first {
            return Some(Fault::new(
                "backoff.first",
                "is out of range",
                "write more than 0, and not more than max",
            ));
        }
        let bad = !(1.0..=1_000.0).contains(&factor);
        bad.then(|| Fault::new("backoff.factor", "is out of range", "write a number from 1 to 1000"))
    }

    /// Milliseconds to wait after `failed` attempts in a row, at least 1; `None` if the link gives up. `chance` decides
    /// where within 20 % round the planned delay; half of `u32::MAX` is the planned delay itself.
    #[must_use]
    pub fn delay_ms(&self, failed: u32, chance: u32) -> Option<u64> {
        if self.max_attempts > 0 && failed >= self.max_attempts {
            return None;
        }
        let power = i32::try_from(failed.saturating_sub(1)).unwrap_or(i32::MAX);
        #[allow(clippy::cast_precision_loss)] // delays are far below 2^52 ms
        let (first, max) = (self.first as f64, self.max as f64);
        let planned = (first * self.factor.max(1.0).powi(power)).min(max);
        let part = f64::from(chance) / f64::from(u32::MAX) * 2.0 - 1.0;
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // at most 1.2 times `max`, never negative
        let delay = (planned * (1.0 + Self::SPREAD * part)).round() as u64;
        Some(delay.max(1))
    }
}

/// Settings of a link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LinkSettings {
    /// The neighbour's name. A broker with another name is refused. Blank: any broker.
    pub to: String,
    /// Where the neighbour listens, tried in this order: amqp://HOST:PORT or wss://HOST:PORT/PATH; for ActiveMQ openwire://HOST:PORT.
    pub address: Vec<String>,
    /// The broker that calls the other one.
    pub initiate: Initiate,
    /// False means stopped.
    pub enabled: bool,
    /// Which way messages cross.
    pub direction: Direction,
    /// The login at the neighbour.
    pub auth: Option<LinkAuth>,
    /// The time between signs of life.
    #[schemars(extend("x-unit" = "ms"))]
    pub heartbeat: u64,
    /// The silence after which the neighbour counts as dead.
    #[schemars(extend("x-unit" = "ms"))]
    pub dead: u64,
    /// Delays between attempts to connect.
    pub backoff: Backoff,
    /// The reaction to a neighbour with an old copy of its data.
    pub on_regress: OnRegress,
    /// Transmission queues that the link serves. None: the one with the neighbour's name.
    pub xmitq: Vec<String>,
    /// Attempts to deliver an addressed message to a full queue before it becomes a dead letter.
    pub message_retry_count: u32,
    /// The time between them.
    #[schemars(extend("x-unit" = "ms"))]
    pub message_retry_interval: u64,
    /// How many ordinary links the way over this one counts as.
    #[schemars(range(min = 1))]
    pub cost: u16,
    /// Whether longer ways have a lower priority.
    pub hop_priority: bool,
    /// A message crosses while it has passed fewer brokers than this. -1: no limit.
    #[schemars(range(min = -1))]
    pub message_ttl: i16,
    /// The link is used for routes of at most so many hops in all. -1: no limit.
    #[schemars(range(min = -1))]
    pub consumer_ttl: i16,
    /// Messages of one queue under way or unconsumed at the neighbour, at most.
    #[schemars(range(min = 1))]
    pub prefetch: u32,
    /// When that window opens again.
    pub credit_mode: CreditMode,
    /// The measure by which equal routes share messages.
    pub balance: Balance,
    /// Rights that operators of brokers behind this link have here.
    pub operators: Operators,
    /// Rights of the neighbour when this broker calls it. A neighbour that calls has those of its user.
    // Cluster members of level 1 refuse a definition with this member.
    #[serde(skip_serializing_if = "LinkRights::is_default")]
    #[schemars(extend("default" = "unless-denied"))]
    pub rights: LinkRights,
    /// Destinations that cross on demand, in both directions. None: all.
    pub include: Vec<DestinationPattern>,
    /// Destinations that always cross.
    pub r#static: Vec<DestinationPattern>,
    /// Destinations that never cross on demand, in either direction.
    pub exclude: Vec<DestinationPattern>,
    /// The file with the authorities that count on the neighbour's certificate. Blank: those of [tls].
    pub ca: String,
}

impl Default for LinkSettings {
    fn default() -> Self {
        Self {
            to: String::new(),
            address: Vec::new(),
            initiate: Initiate::default(),
            enabled: true,
            direction: Direction::default(),
            auth: None,
            heartbeat: 1_000,
            dead: 3_000,
            backoff: Backoff::default(),
            on_regress: OnRegress::default(),
            xmitq: Vec::new(),
            message_retry_count: 10,
            message_retry_interval: 1_000,
            cost: 1,
            hop_priority: true,
            message_ttl: 16,
            consumer_ttl: 16,
            prefetch: 1_000,
            credit_mode: CreditMode::default(),
            balance: Balance::default(),
            operators: Operators::default(),
            rights: LinkRights::default(),
            include: Vec::new(),
            r#static: Vec::new(),
            exclude: Vec::new(),
            ca: String::new(),
        }
    }
}

impl LinkSettings {
    /// The limits on messages, as other brokers are told.
    #[must_use]
    pub fn limits(&self) -> LinkLimits {
        // No path is longer than 64 brokers, so a limit above 255 is none.
        let hops = |ttl: i16| u8::try_from(ttl).ok();
        LinkLimits {
            message_ttl: hops(self.message_ttl),
            consumer_ttl: hops(self.consumer_ttl),
            include: self.include.clone(),
            r#static: self.r#static.clone(),
            exclude: self.exclude.clone(),
        }
    }
}

impl Settings for LinkSettings {
    const NOUN: Noun = Noun::Link;

    fn conflicts(&self) -> Vec<Fault> {
        let dead = (self.heartbeat == 0 || self.dead <= self.heartbeat)
            .then(|| Fault::new("dead", "is too short", "write more than heartbeat, which can't be 0"));
        let to = bad_if_written("to", &self.to, check_broker_name);
        let queues = self.xmitq.iter().find_map(|queue| bad_name("xmitq", check_queue_name(queue)));
        let auth = self.auth.as_ref().and_then(LinkAuth::fault);
        let faults = [self.bad_address(), to, queues, dead, self.backoff.fault(), auth, self.bad_patterns()];
        faults.into_iter().flatten().collect()
    }
}

impl LinkSettings {
    fn bad_address(&self) -> Option<Fault> {
        if self.address.is_empty() && self.initiate == Initiate::Always {
            let advice = "write address = [\"amqp://HOST:PORT\"]";
            return Some(Fault::new("", "has no address", advice).with_code(Code::LinkBadAddress));
        }
        let refusal = self.address.iter().find_map(|address| Endpoint::parse(address).err())?;
        Some(Fault::new("address", "can't be used", refusal.message).with_code(refusal.code))
    }

    fn bad_patterns(&self) -> Option<Fault> {
        let lists = [("include", &self.include), ("static", &self.r#static), ("exclude", &self.exclude)];
        let count: usize = lists.iter().map(|(_, list)| list.len()).sum();
        if count > MAX_PATTERNS {
            let why = format!("has {count} patterns, the limit is {MAX_PATTERNS}");
            return Some(Fault::new("", why, "use wildcards").with_code(Code::LimitReached));
        }
        let bad = |pattern: &DestinationPattern| !(1..=255).contains(&pattern.pattern.len());
        let (name, _) = lists.into_iter().find(|(_, list)| list.iter().any(bad))?;
        Some(Fault::new(name, "holds a bad pattern", "write patterns of 1 to 255 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link() -> LinkSettings {
        LinkSettings { address: vec!["amqp://b1".into()], ..LinkSettings::default() }
    }

    #[test]
    fn delays_double_up_to_the_longest_and_spread_by_chance() {
        let backoff = Backoff::default();
        let delays: Vec<_> = (1..=8).map(|failed| backoff.delay_ms(failed, u32::MAX / 2).unwrap()).collect();
        assert_eq!(delays, [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 30_000]);
        assert_eq!((backoff.delay_ms(1, 0), backoff.delay_ms(1, u32::MAX)), (Some(800), Some(1_200)));
        assert_eq!(backoff.delay_ms(u32::MAX, u32::MAX / 2), Some(30_000));
        let few = Backoff { max_attempts: 3, factor: 1.0, ..backoff };
        assert_eq!((few.delay_ms(2, u32::MAX / 2), few.delay_ms(3, 0)), (Some(1_000), None));
    }

    #[test]
    fn each_setting_is_held_to_its_range() {
        link().check("l").unwrap();
        LinkSettings { initiate: Initiate::Never, address: Vec::new(), ..link() }.check("l").unwrap();
        let auth = LinkAuth { user: "me".into(), ..LinkAuth::default() };
        let many = vec![DestinationPattern::queue("a"); MAX_PATTERNS + 1];
        for (faulty, code) in [
            (LinkSettings { address: Vec::new(), ..link() }, Code::LinkBadAddress),
            (LinkSettings { address: vec!["b1".into()], ..link() }, Code::LinkBadAddress),
            (LinkSettings { to: "b 1".into(), ..link() }, Code::BadName),
            (LinkSettings { xmitq: vec!["a@b".into()], ..link() }, Code::BadName),
            (LinkSettings { cost: 0, ..link() }, Code::BadValue),
            (LinkSettings { prefetch: 0, ..link() }, Code::BadValue),
            (LinkSettings { message_ttl: -2, ..link() }, Code::BadValue),
            (LinkSettings { dead: 1_000, ..link() }, Code::BadValue),
            (LinkSettings { backoff: Backoff { max: 1, ..Backoff::default() }, ..link() }, Code::BadValue),
            (
                LinkSettings { backoff: Backoff { factor: f64::NAN, ..Backoff::default() }, ..link() },
                Code::BadValue,
            ),
            (LinkSettings { auth: Some(auth), ..link() }, Code::BadValue),
            (LinkSettings { include: many, ..link() }, Code::LimitReached),
            (LinkSettings { exclude: vec![DestinationPattern::topic("")], ..link() }, Code::BadValue),
        ] {
            assert_eq!(faulty.check("l").unwrap_err().code, code, "{faulty:?}");
        }
    }

    #[test]
    fn minus_one_is_no_limit() {
        let limits = LinkSettings { message_ttl: -1, consumer_ttl: 0, ..link() }.limits();
        assert_eq!((limits.message_ttl, limits.consumer_ttl), (None, Some(0)));
        assert!(limits.admits_all());
    }
}
