//! Settings of a link: the connection to a neighbour broker.

use super::filter::{DestinationPattern, LinkLimits, MAX_PATTERNS};
use super::{Endpoint, Noun, bad_if_written, bad_name};
use crate::fields::{Fault, Settings};
use crate::name::{check_broker_name, check_queue_name};
use crate::refusal::Code;
use crate::tls::{TlsPolicy, TlsVersion};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The broker that calls the other one (LNK-17).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Initiate {
    /// This broker connects to `address`, and reconnects.
    #[default]
    Always,
    /// This broker waits for the peer broker to connect.
    Never,
}

/// Direction in which messages are forwarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Both directions.
    #[default]
    Both,
    /// From this broker to the peer broker.
    Out,
    /// From the peer broker to this broker.
    In,
}

/// When the window of a queue on a link opens again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CreditMode {
    /// When a message leaves the peer broker's queue, so the window follows its consumers.
    #[default]
    Demand,
    /// When the peer broker has stored the message, so the window follows its free capacity.
    Store,
}

/// When a link compresses its traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Compression {
    /// While the network is the bottleneck.
    Auto,
    /// Always.
    On,
    /// Never, in either direction.
    Off,
}

/// Load balancing across routes of equal cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Balance {
    /// In proportion to each broker's consumers.
    #[default]
    PerConsumer,
    /// Equally per broker.
    PerBroker,
}

/// The reaction of a link to a neighbour that lacks messages which it had confirmed (LNK-10).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnRegress {
    /// Raise the alarm and continue.
    #[default]
    Continue,
    /// Raise the alarm and stop the link.
    Stop,
}

/// Rights of operators at other brokers, when they ask this one over a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Operators {
    /// No access.
    None,
    /// Read-only. With authentication: only stores for which the peer broker has a permission, and no messages, users or ACL
    /// entries.
    #[default]
    View,
    /// Full access.
    Manage,
}

/// Rights of a neighbour that this broker calls. Authority entries name it `user:BROKER`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LinkRights {
    /// Everything that no ACL entry denies.
    #[default]
    UnlessDenied,
    /// Only what ACL entries allow.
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
    /// User name; required.
    pub user: String,
    /// File that contains the password.
    pub password_file: Option<String>,
    /// Environment variable that contains the password.
    pub password_env: Option<String>,
    /// Client certificate (PEM). Without a password, it must identify the user.
    pub certificate: Option<String>,
    /// Private key (PEM) of the certificate.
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
                "set user, and one of password_file, password_env, or certificate and key",
            )
        })
    }
}

/// How long a link waits before it connects again (NET-103).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Backoff {
    /// Delay before the first retry.
    #[schemars(extend("x-unit" = "ms"))]
    pub first: u64,
    /// Maximum delay.
    #[schemars(extend("x-unit" = "ms"))]
    pub max: u64,
    /// Backoff multiplier. 1: constant delay.
    pub factor: f64,
    /// Maximum attempts before giving up. 0: no limit.
    pub max_attempts: u32,
    /// Connection uptime after which the attempt count is reset.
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
                "use a value greater than 0 and no greater than max",
            ));
        }
        let bad = !(1.0..=1_000.0).contains(&factor);
        bad.then(|| Fault::new("backoff.factor", "is out of range", "use a number from 1 to 1000"))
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
    /// Name of the peer broker. A broker with another name is refused. Empty: any broker.
    pub to: String,
    /// URLs of the peer broker, tried in order: amqp://HOST:PORT or wss://HOST:PORT/PATH; for ActiveMQ openwire://HOST:PORT.
    pub address: Vec<String>,
    /// Which broker opens the connection.
    pub initiate: Initiate,
    /// Set to false to disable the connection.
    pub enabled: bool,
    /// Direction in which messages are forwarded.
    pub direction: Direction,
    /// Credentials for the peer broker.
    pub auth: Option<LinkAuth>,
    /// Heartbeat interval.
    #[schemars(extend("x-unit" = "ms"))]
    pub heartbeat: u64,
    /// Time without traffic after which the peer broker is considered down.
    #[schemars(extend("x-unit" = "ms"))]
    pub dead: u64,
    /// Compression of the link's traffic. Not set: auto.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compression: Option<Compression>,
    /// Maximum number of bytes that the link sends per second, after compression. Not set: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1_000, max = 1_099_511_627_776_u64), extend("x-unit" = "bytes"))]
    pub bandwidth: Option<u64>,
    /// Delays between reconnection attempts.
    pub backoff: Backoff,
    /// Action if the peer broker was restored from an old backup.
    pub on_regress: OnRegress,
    /// Transmission queues that the link serves. Not set: the one named after the peer broker.
    pub xmitq: Vec<String>,
    /// Delivery attempts to a full queue before an addressed message is dead-lettered.
    pub message_retry_count: u32,
    /// Interval between the retries of message_retry_count.
    #[schemars(extend("x-unit" = "ms"))]
    pub message_retry_interval: u64,
    /// Routing cost of the link, in hops.
    #[schemars(range(min = 1))]
    pub cost: u16,
    /// Whether longer routes have a lower priority.
    pub hop_priority: bool,
    /// Hop limit: forward only messages that have crossed fewer brokers than this. -1: no limit.
    #[schemars(range(min = -1))]
    pub message_ttl: i16,
    /// Maximum length, in hops, of routes that use this link. -1: no limit.
    #[schemars(range(min = -1))]
    pub consumer_ttl: i16,
    /// Flow-control window: maximum number of a queue's messages in flight or unconsumed at the peer broker. The default value
    /// does not count those in flight.
    #[schemars(range(min = 1))]
    pub prefetch: u32,
    /// When the peer broker replenishes flow-control credit.
    pub credit_mode: CreditMode,
    /// Load balancing across routes of equal cost.
    pub balance: Balance,
    /// Remote management access for operators who connect through this link.
    pub operators: Operators,
    /// Permissions of the peer broker on outbound connections. On inbound connections, its user's permissions apply.
    #[serde(skip_serializing_if = "LinkRights::is_default")]
    #[schemars(extend("default" = "unless-denied"))]
    pub rights: LinkRights,
    /// Destinations that are forwarded on demand, in both directions. Not set: all.
    pub include: Vec<DestinationPattern>,
    /// Destinations that are forwarded even without remote consumers.
    pub r#static: Vec<DestinationPattern>,
    /// Destinations that are never forwarded on demand, in either direction.
    pub exclude: Vec<DestinationPattern>,
    /// CA certificates (PEM) used to verify the peer broker. Empty: those in [tls].
    pub ca: String,
    /// Lowest TLS version of outbound connections. Not set: min_version of [tls].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_min_version: Option<TlsVersion>,
    /// Cipher suites of outbound connections, by their IANA names. Not set: ciphers of [tls].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_ciphers: Option<Vec<String>>,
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
            compression: None,
            bandwidth: None,
            backoff: Backoff::default(),
            on_regress: OnRegress::default(),
            xmitq: Vec::new(),
            message_retry_count: 10,
            message_retry_interval: 1_000,
            cost: 1,
            hop_priority: true,
            message_ttl: 16,
            consumer_ttl: 16,
            prefetch: Self::DEFAULT_PREFETCH,
            credit_mode: CreditMode::default(),
            balance: Balance::default(),
            operators: Operators::default(),
            rights: LinkRights::default(),
            include: Vec::new(),
            r#static: Vec::new(),
            exclude: Vec::new(),
            ca: String::new(),
            tls_min_version: None,
            tls_ciphers: None,
        }
    }
}

impl LinkSettings {
    /// The default of `prefetch`. It does not count messages in flight (NET-407).
    pub const DEFAULT_PREFETCH: u32 = 1_000;

    /// Whether it has `compression` or `bandwidth`, which a peer before 0.7 ignores.
    #[must_use]
    pub const fn has_line_settings(&self) -> bool {
        self.compression.is_some() || self.bandwidth.is_some()
    }

    /// Whether it has settings that releases before 0.7 can't read.
    #[must_use]
    pub const fn needs_level_5(&self) -> bool {
        self.has_line_settings() || self.tls_min_version.is_some() || self.tls_ciphers.is_some()
    }

    /// Its own restrictions on TLS.
    #[must_use]
    pub fn tls_policy(&self) -> TlsPolicy {
        TlsPolicy { min_version: self.tls_min_version, ciphers: self.tls_ciphers.clone().unwrap_or_default() }
    }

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
        let dead = (self.heartbeat == 0 || self.dead <= self.heartbeat).then(|| {
            Fault::new("dead", "is too short", "use a value greater than heartbeat, which must not be 0")
        });
        let to = bad_if_written("to", &self.to, check_broker_name);
        let queues = self.xmitq.iter().find_map(|queue| bad_name("xmitq", check_queue_name(queue)));
        let auth = self.auth.as_ref().and_then(LinkAuth::fault);
        let faults = [self.bad_address(), to, queues, dead, self.backoff.fault(), auth, self.bad_patterns()];
        faults.into_iter().flatten().chain(self.bad_tls()).collect()
    }
}

impl LinkSettings {
    /// A warning for each pattern of `exclude` that keeps back less than it seems to (NET-607).
    pub fn exclude_warnings(&self) -> impl Iterator<Item = String> {
        self.exclude
            .iter()
            .filter_map(DestinationPattern::misspelling)
            .map(|why| format!("in 'exclude', {why}"))
    }

    fn bad_address(&self) -> Option<Fault> {
        if self.address.is_empty() && self.initiate == Initiate::Always {
            let advice = "set address = [\"amqp://HOST:PORT\"]";
            return Some(Fault::new("", "has no address", advice).with_code(Code::LinkBadAddress));
        }
        let refusal = self.address.iter().find_map(|address| Endpoint::parse(address).err())?;
        Some(Fault::new("address", "is invalid", refusal.message).with_code(refusal.code))
    }

    fn bad_tls(&self) -> Option<Fault> {
        let policy = self.tls_policy();
        let is_plain = |address: &String| Endpoint::parse(address).is_ok_and(|endpoint| !endpoint.tls);
        if !policy.is_default() && self.address.iter().any(is_plain) {
            let why = "has no TLS, although the link restricts its version or cipher suites";
            return Some(Fault::new("address", why, "use amqps:// or wss://"));
        }
        policy.fault("tls_ciphers")
    }

    fn bad_patterns(&self) -> Option<Fault> {
        let lists = [("include", &self.include), ("static", &self.r#static), ("exclude", &self.exclude)];
        let count: usize = lists.iter().map(|(_, list)| list.len()).sum();
        if count > MAX_PATTERNS {
            let why = format!("has {count} patterns, but the limit is {MAX_PATTERNS}");
            return Some(Fault::new("", why, "use wildcards").with_code(Code::LimitReached));
        }
        let bad = |pattern: &DestinationPattern| !(1..=255).contains(&pattern.pattern.len());
        let (name, _) = lists.into_iter().find(|(_, list)| list.iter().any(bad))?;
        Some(Fault::new(name, "contains an invalid pattern", "use patterns of 1 to 255 bytes"))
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
    fn an_exclude_in_another_syntax_gets_a_warning() {
        let warnings = |pattern| LinkSettings { exclude: vec![pattern], ..link() }.exclude_warnings().count();
        for text in ["A.>", ">", "A.*.B", "a/*", "A.#", "a+/b", "topic://a", "+/$dots/A.#", "+/$dots/A*"] {
            assert_eq!(warnings(DestinationPattern::topic(text)), 1, "{text}");
        }
        for text in ["A.#", "#", "a/+", "a/>", "A*", "A.B>", "queue://A"] {
            assert_eq!(warnings(DestinationPattern::queue(text)), 1, "{text}");
        }
        for text in ["#", "a/+/b", "A.B", "+/$dots/A.*.>"] {
            assert_eq!(warnings(DestinationPattern::topic(text)), 0, "{text}");
        }
        for text in [">", "A.*.B", "a/b", "C++"] {
            assert_eq!(warnings(DestinationPattern::queue(text)), 0, "{text}");
        }
    }

    #[test]
    fn a_misspelt_pattern_for_private_streams_gets_a_warning() {
        let warnings = |pattern| LinkSettings { exclude: vec![pattern], ..link() }.exclude_warnings().count();
        for text in [
            "$private-stream",
            "$Private_Streams",
            "$privte-streams",
            "$private-streams/#",
            "private-streams",
        ] {
            assert_eq!(warnings(DestinationPattern::topic(text)), 1, "{text}");
        }
        assert_eq!(warnings(DestinationPattern::queue("$private-streams")), 1);
        for text in ["$private-streams", "private/streams", "$stream/private", "$plain/streams"] {
            assert_eq!(warnings(DestinationPattern::topic(text)), 0, "{text}");
        }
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
