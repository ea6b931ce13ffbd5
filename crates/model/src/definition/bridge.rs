//! Settings of a bridge: an outgoing connection to an AMQP 1.0 or MQTT server of any make.

use super::endpoint::{AMQP, MQTT};
use super::{Backoff, DestinationKind, Direction, Endpoint, LinkAuth, Noun};
use crate::address::Address;
use crate::fields::{Fault, Settings};
use crate::name::{check_broker_name, check_object_name};
use crate::pattern::Syntax;
use crate::refusal::{Code, Refusal};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A bridge is a client of its own broker. Its client id and its user are this and its name. No user who logs in has such a name.
pub const BRIDGE_CLIENT: &str = "$bridge|";

/// Rules of one bridge at most.
const MAX_RULES: usize = 256;
/// Bytes of an address or a topic filter at most. It names a subscription, too.
const MAX_ADDRESS: usize = 200;

/// The protocol of a bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum BridgeProtocol {
    /// AMQP 1.0.
    Amqp,
    /// MQTT 5.
    Mqtt5,
    /// MQTT 3.1.1.
    Mqtt311,
}

/// Messages that an AMQP bridge moves from one address to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BridgeRule {
    /// Source address. *@BROKER selects all messages in that broker's transmission queue.
    #[schemars(extend("x-is" = "name"))]
    pub from: String,
    /// Target address. Empty: same as the source. With *@BROKER, * is replaced by each message's queue name.
    #[serde(default)]
    pub to: String,
    /// Type of the address on the server. Topics are fetched with a durable subscription.
    #[serde(default)]
    pub kind: DestinationKind,
    /// Selector that messages must match.
    #[serde(default)]
    #[schemars(extend("x-is" = "selector"))]
    pub selector: Option<String>,
    /// Maximum messages per second. Not set: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub rate: Option<u32>,
}

impl BridgeRule {
    /// The address to which its messages go.
    #[must_use]
    pub fn target(&self) -> &str {
        if self.to.is_empty() { &self.from } else { &self.to }
    }

    /// The broker whose messages a rule that sends takes from their transmission queue.
    #[must_use]
    pub fn served_broker(&self) -> Option<&str> {
        served_broker(&self.from)
    }

    /// The address at the server of such a message for this queue.
    #[must_use]
    pub fn target_for(&self, queue: &str) -> String {
        if self.to.is_empty() { queue.to_owned() } else { self.to.replace('*', queue) }
    }

    /// Its selector, unless that is blank.
    #[must_use]
    pub fn selector(&self) -> Option<&str> {
        self.selector.as_deref().filter(|text| !text.trim().is_empty())
    }
}

fn served_broker(address: &str) -> Option<&str> {
    address.strip_prefix("*@").filter(|broker| check_broker_name(broker).is_ok())
}

/// Topics that cross an MQTT bridge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BridgeTopics {
    /// Topic or filter (with + and #), excluding the prefixes.
    #[schemars(extend("x-is" = "name"))]
    pub filter: String,
    /// Direction in which messages are forwarded.
    #[serde(default)]
    pub direction: Direction,
    /// 1: at least once (acknowledged). 0: at most once.
    #[serde(default = "confirmed")]
    #[schemars(range(max = 1))]
    pub qos: u8,
    /// Topic prefix at this broker, such as plant/.
    #[serde(default)]
    pub local_prefix: String,
    /// Topic prefix at the server.
    #[serde(default)]
    pub remote_prefix: String,
    /// Maximum messages per second. Not set: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub rate: Option<u32>,
}

const fn confirmed() -> u8 {
    1
}

impl BridgeTopics {
    /// The filter at this broker.
    #[must_use]
    pub fn local(&self) -> String {
        format!("{}{}", self.local_prefix, self.filter)
    }

    /// The filter at the server.
    #[must_use]
    pub fn remote(&self) -> String {
        format!("{}{}", self.remote_prefix, self.filter)
    }

    fn fault(&self) -> Option<(&'static str, &'static str)> {
        let is_prefix =
            |prefix: &String| (prefix.is_empty() || prefix.ends_with('/')) && !prefix.contains(['+', '#']);
        let (local, remote) = (self.local(), self.remote());
        if !Syntax::Slashes.accepts(&self.filter, |_| true) {
            Some(("has a misplaced wildcard", "use + for a whole level, and # only as the last level"))
        } else if !is_prefix(&self.local_prefix) || !is_prefix(&self.remote_prefix) {
            Some(("has an invalid prefix", "end it with /, and do not use + or #"))
        } else if [&local, &remote].iter().any(|it| it.starts_with("$share/") || it.starts_with("$queue/")) {
            Some(("refers to a shared subscription or a queue", "specify a topic"))
        } else if local.contains("::") || !is_address(&local) || !is_address(&remote) {
            Some(("is invalid", ADDRESS_ADVICE))
        } else {
            None
        }
    }
}

const ADDRESS_ADVICE: &str =
    "use at most 200 bytes, without | or control characters; a topic can't contain ::";

fn is_address(text: &str) -> bool {
    text.len() <= MAX_ADDRESS && check_object_name(text).is_ok()
}

/// Settings of a bridge.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BridgeSettings {
    /// Server URLs (required), tried in order: amqp://HOST:PORT, mqtt://HOST:PORT or ws://HOST:PORT/PATH; with TLS amqps://, mqtts:// or
    /// wss://.
    pub address: Vec<String>,
    /// Protocol. Not set: MQTT 5 if an address starts with mqtt, otherwise AMQP.
    pub protocol: Option<BridgeProtocol>,
    /// Set to false to disable the connection.
    pub enabled: bool,
    /// Credentials for the server.
    pub auth: Option<LinkAuth>,
    /// CA certificates (PEM) used to verify the server. Empty: the system's and those in [tls].
    pub ca: String,
    /// The ALPN protocol name to offer in the TLS handshake, such as x-amzn-mqtt-ca.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alpn: Option<String>,
    /// AMQP: the RabbitMQ virtual host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub virtual_host: Option<String>,
    /// Server name for loop detection. Use the same name in all bridges to one server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Client id that identifies the session and durable subscriptions on the server. Empty: postroad:BROKER:BRIDGE.
    pub client_id: String,
    /// AMQP: rules that forward messages from local addresses to the server.
    pub send: Vec<BridgeRule>,
    /// AMQP: rules that fetch messages from the server to local addresses.
    pub fetch: Vec<BridgeRule>,
    /// MQTT: topics to forward.
    pub topics: Vec<BridgeTopics>,
    /// MQTT 5: how long the server keeps the session after a disconnect. 0: no persistent session, also in 3.1.1.
    #[schemars(extend("x-unit" = "s"))]
    pub session_expiry: u32,
    /// MQTT 3.1.1: connect as a bridge, so that the server does not echo messages and preserves the retain flag. If refused, the
    /// bridge connects as a regular client.
    pub bridge_mode: bool,
    /// MQTT 3.1.1: client id of the server's bridge to this broker, such as postroad:SERVER:BRIDGE. Its messages are not echoed back.
    pub peer_client_id: String,
    /// Maximum number of unacknowledged messages per rule.
    #[schemars(range(min = 1, max = 10_000))]
    pub prefetch: u16,
    /// Time without traffic after which the connection is considered lost.
    #[schemars(extend("x-unit" = "ms"), range(min = 1_000, max = 3_600_000))]
    pub dead: u32,
    /// Delays between reconnection attempts, and before a refused address is retried.
    pub backoff: Backoff,
}

impl Default for BridgeSettings {
    fn default() -> Self {
        Self {
            address: Vec::new(),
            protocol: None,
            enabled: true,
            auth: None,
            ca: String::new(),
            alpn: None,
            virtual_host: None,
            server_name: None,
            client_id: String::new(),
            send: Vec::new(),
            fetch: Vec::new(),
            topics: Vec::new(),
            session_expiry: 30 * 24 * 3_600,
            bridge_mode: true,
            peer_client_id: String::new(),
            prefetch: 1_000,
            dead: 30_000,
            backoff: Backoff::default(),
        }
    }
}

/// Where a rule that fetches resumes at its server. A rule that has stored nothing yet sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FetchPosition {
    /// The rule first ran at this time, in milliseconds since 1970, and has stored no message of a stream.
    Since(u64),
    /// The offset of the next message in a stream.
    Offset(u64),
}

/// A place of this broker from which a bridge takes messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlet {
    /// Address.
    pub address: String,
    /// Only messages that match.
    pub selector: Option<String>,
    /// The name of the bridge's durable subscription, unless the address is a queue's.
    pub subscription: String,
}

impl Outlet {
    /// The broker whose messages it takes from their transmission queue.
    #[must_use]
    pub fn served_broker(&self) -> Option<&str> {
        served_broker(&self.address)
    }

    /// The name depends on no other rule, and not on the target: a corrected target gets the backlog.
    fn new(address: String, selector: Option<&str>) -> Self {
        // FNV-1a. The name is stored, so this never changes.
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let hash = selector.map(|text| text.bytes().fold(0xcbf2_9ce4_8422_2325, mix));
        let subscription = hash.map_or_else(|| address.clone(), |hash| format!("{address} {hash:016x}"));
        Self { address, selector: selector.map(str::to_owned), subscription }
    }
}

impl BridgeSettings {
    /// The protocol that it speaks.
    #[must_use]
    pub fn speaks(&self) -> BridgeProtocol {
        let is_mqtt = self.address.iter().any(|address| address.starts_with("mqtt"));
        self.protocol.unwrap_or(if is_mqtt { BridgeProtocol::Mqtt5 } else { BridgeProtocol::Amqp })
    }

    /// Reads one of its addresses.
    ///
    /// # Errors
    /// `LINK_BAD_ADDRESS` with what is wrong.
    pub fn endpoint(&self, address: &str) -> Result<Endpoint, Refusal> {
        Endpoint::parse_for(address, if self.speaks() == BridgeProtocol::Amqp { &AMQP } else { &MQTT })
    }

    /// The topics that go to the server.
    pub fn topics_out(&self) -> impl Iterator<Item = &BridgeTopics> {
        self.topics.iter().filter(|topics| topics.direction != Direction::In)
    }

    /// The topics that come from the server.
    pub fn topics_in(&self) -> impl Iterator<Item = &BridgeTopics> {
        self.topics.iter().filter(|topics| topics.direction != Direction::Out)
    }

    /// The places from which it takes messages, in the order of `send` or of [`Self::topics_out`].
    #[must_use]
    pub fn outlets(&self) -> Vec<Outlet> {
        let sent = self.send.iter().map(|rule| Outlet::new(rule.from.clone(), rule.selector()));
        sent.chain(self.topics_out().map(|topics| Outlet::new(format!("topic://{}", topics.local()), None)))
            .collect()
    }

    /// The key of each stored [`FetchPosition`], in the order of `fetch` or of [`Self::topics_in`]. The format must not change.
    #[must_use]
    pub fn position_keys(&self) -> Vec<String> {
        let host = self.virtual_host.as_deref().unwrap_or_default();
        let fetched = self.fetch.iter().enumerate().map(|(at, rule)| {
            let (to, selector) = (rule.target(), rule.selector());
            let is_same = |other: &&BridgeRule| {
                other.from == rule.from && other.target() == to && other.selector() == selector
            };
            let repetition = self.fetch[..at].iter().filter(is_same).count();
            format!("{}|{repetition}|{host}|{to}|{}", rule.from, selector.unwrap_or_default())
        });
        fetched
            .chain(
                self.topics_in()
                    .map(|topics| format!("{}|{}|{}", topics.remote(), topics.qos, self.client_id)),
            )
            .collect()
    }

    /// The position key of each rule in `fetch` that `before` lacks, with those of the removed rules that read the same address.
    /// So a rule whose target or selector is corrected resumes where it was.
    #[must_use]
    pub fn inherited_positions(&self, before: &Self) -> Vec<(String, Vec<String>)> {
        if self.virtual_host != before.virtual_host {
            return Vec::new();
        }
        let keys = self.position_keys();
        let earlier_keys = before.position_keys();
        let removed_from = |address: &str| {
            let earlier = before.fetch.iter().zip(&earlier_keys);
            let removed = earlier.filter(|(rule, key)| rule.from == address && !keys.contains(key));
            removed.map(|(_, key)| key.clone()).collect()
        };
        let added = self.fetch.iter().zip(&keys).filter(|(_, key)| !earlier_keys.contains(key));
        added.map(|(rule, key)| (key.clone(), removed_from(&rule.from))).collect()
    }

    fn bad_name(&self) -> Option<Fault> {
        if self.virtual_host.is_some() && self.speaks() != BridgeProtocol::Amqp {
            return Some(Fault::new(
                "virtual_host",
                "applies only to AMQP",
                "for MQTT, specify the user as VHOST:USER",
            ));
        }
        let names =
            [("alpn", &self.alpn), ("virtual_host", &self.virtual_host), ("server_name", &self.server_name)];
        let is_bad = |name: &str| name.is_empty() || name.len() > 255 || name.contains(char::is_control);
        let (setting, _) = names.into_iter().find(|(_, name)| name.as_deref().is_some_and(is_bad))?;
        Some(Fault::new(setting, "is invalid", "use 1 to 255 bytes of text"))
    }

    /// Two rules must not share a subscription, here or at the server.
    fn bad_repetition(&self) -> Option<Fault> {
        let outlets = self.outlets();
        let here = outlets.iter().map(|outlet| (true, &outlet.subscription, &outlet.address));
        let topics = self.fetch.iter().filter(|rule| rule.kind == DestinationKind::Topic);
        let mut seen = BTreeSet::new();
        let mut all = here.chain(topics.map(|rule| (false, &rule.from, &rule.from)));
        let (_, _, address) = all.find(|(sends, name, _)| !seen.insert((*sends, *name)))?;
        Some(Fault::new(
            "",
            format!("has two rules that fetch the same messages from '{address}'"),
            "move the second rule to a separate bridge",
        ))
    }

    fn bad_address(&self) -> Option<Fault> {
        if self.address.is_empty() {
            let advice = "set address = [\"amqp://HOST:PORT\"] or [\"mqtt://HOST:PORT\"]";
            return Some(Fault::new("", "has no address", advice).with_code(Code::LinkBadAddress));
        }
        let refusal = self.address.iter().find_map(|address| self.endpoint(address).err())?;
        Some(Fault::new("address", "is invalid", refusal.message).with_code(refusal.code))
    }

    fn bad_lists(&self) -> Option<Fault> {
        let (amqp, mqtt) = (self.send.len() + self.fetch.len(), self.topics.len());
        let (own, other, advice) = match self.speaks() {
            BridgeProtocol::Amqp => (amqp, mqtt, "use 'send' or 'fetch' for AMQP"),
            _ => (mqtt, amqp, "use 'topics' for MQTT"),
        };
        match own {
            _ if other > 0 => Some(Fault::new("", "has rules for a different protocol", advice)),
            0 => Some(Fault::new("", "has no rules", advice)),
            1..=MAX_RULES => None,
            _ => {
                let why = format!("has {own} rules, but the limit is {MAX_RULES}");
                Some(Fault::new("", why, "define a second bridge").with_code(Code::LimitReached))
            }
        }
    }

    fn bad_rule(&self) -> Option<Fault> {
        let judge = |list: &str, at: usize, rule: &BridgeRule, here: &str| {
            let path = format!("{list}.{at}");
            if !is_address(&rule.from) || !is_address(rule.target()) {
                return Some(
                    Fault::new(path, "has an invalid address", ADDRESS_ADVICE).with_code(Code::BadAddress),
                );
            }
            let refusal = Address::parse(here, None).err()?;
            Some(Fault::new(path, "has an invalid address", refusal.message).with_code(refusal.code))
        };
        let sent = self.send.iter().enumerate().filter_map(|(at, rule)| judge("send", at, rule, &rule.from));
        let fetched =
            self.fetch.iter().enumerate().filter_map(|(at, rule)| judge("fetch", at, rule, rule.target()));
        let topics = self.topics.iter().enumerate().filter_map(|(at, topics)| {
            let (why, advice) = topics.fault()?;
            Some(Fault::new(format!("topics.{at}"), why, advice).with_code(Code::BadTopic))
        });
        sent.chain(fetched).chain(topics).next()
    }
}

impl Settings for BridgeSettings {
    const NOUN: Noun = Noun::Bridge;

    fn conflicts(&self) -> Vec<Fault> {
        let ids = [("client_id", &self.client_id), ("peer_client_id", &self.peer_client_id)];
        let id = ids.into_iter().find(|(_, id)| id.len() > 255 || id.contains(char::is_control));
        let id = id.map(|(setting, _)| Fault::new(setting, "is invalid", "use at most 255 bytes of text"));
        let peer = Some(&self.peer_client_id).filter(|id| {
            !id.is_empty() && id.strip_prefix("postroad:").is_none_or(|rest| !rest.contains(':'))
        });
        let peer = peer.map(|_| {
            Fault::new(
                "peer_client_id",
                "has an invalid format",
                "use the client id of the server's bridge, such as postroad:SERVER:BRIDGE",
            )
        });
        let auth = self.auth.as_ref().and_then(LinkAuth::fault);
        [
            self.bad_address(),
            self.bad_lists(),
            self.bad_rule(),
            self.bad_repetition(),
            self.bad_name(),
            id,
            peer,
            auth,
            self.backoff.fault(),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fields::merge;
    use serde_json::{Value, json};

    fn read(written: &Value) -> Result<BridgeSettings, Code> {
        let settings = merge(&BridgeSettings::default(), written.as_object().unwrap());
        let settings = settings.map_err(|faults| faults[0].code)?;
        settings.check("b").map(|()| settings).map_err(|refusal| refusal.code)
    }

    #[test]
    fn the_address_says_the_protocol_and_the_port() {
        let mqtt =
            read(&json!({ "address": ["mqtts://h", "ws://h"], "topics": [{ "filter": "a/#" }] })).unwrap();
        assert_eq!((mqtt.speaks(), mqtt.topics[0].qos), (BridgeProtocol::Mqtt5, 1));
        assert_eq!(mqtt.endpoint("mqtts://h").unwrap().port, 8883);
        assert_eq!(mqtt.endpoint("ws://h").unwrap().path, "/mqtt");
        assert_eq!(mqtt.endpoint("amqp://h").unwrap_err().code, Code::LinkBadAddress);
    }

    #[test]
    fn a_subscription_keeps_its_name_whatever_the_other_rules_are() {
        let names = |send: Value| {
            let outlets = read(&json!({ "address": "amqp://h", "send": send })).map(|it| it.outlets());
            outlets.map(|all| all.into_iter().map(|it| it.subscription).collect::<Vec<_>>())
        };
        let (plain, chosen) = (json!({ "from": "a" }), json!({ "from": "a", "to": "c", "selector": "a" }));
        assert_eq!(names(json!([plain, chosen])).unwrap(), ["a", "a af63dc4c8601ec8c"]);
        assert_eq!(names(json!([chosen])).unwrap(), ["a af63dc4c8601ec8c"]);
        assert_eq!(names(json!([plain, { "from": "a", "to": "c" }])), Err(Code::BadValue));
    }

    #[test]
    fn a_rule_keeps_its_position_when_rules_are_reordered_or_corrected() {
        let bridge = |targets: &[&str]| {
            let fetch: Vec<Value> = targets.iter().map(|to| json!({ "from": "log", "to": to })).collect();
            read(&json!({ "address": "amqp://h", "fetch": fetch })).unwrap()
        };
        let before = bridge(&["a", "b"]);
        let [a, b] = before.position_keys().try_into().unwrap();
        assert_eq!(bridge(&["b", "a"]).position_keys(), [b.clone(), a.clone()]);
        assert_eq!(bridge(&["b"]).position_keys(), [b]);
        let corrected = bridge(&["b", "c"]);
        assert_eq!(corrected.inherited_positions(&before), [(corrected.position_keys()[1].clone(), vec![a])]);
        assert_eq!(bridge(&["a", "b", "c"]).inherited_positions(&before)[0].1, [""; 0]);
    }

    #[test]
    fn rules_that_could_not_work_are_refused() {
        let topics = |topics| json!({ "address": "mqtt://h", "topics": [topics] });
        for (written, code) in [
            (json!({ "send": [{ "from": "a" }] }), Code::LinkBadAddress),
            (json!({ "address": "amqp://h" }), Code::BadValue),
            (json!({ "address": "amqp://h", "topics": [{ "filter": "a" }] }), Code::BadValue),
            (json!({ "address": "amqp://h", "send": [{ "to": "a" }] }), Code::BadValue),
            (json!({ "address": "amqp://h", "fetch": [{ "from": "a", "to": "b?x=1" }] }), Code::BadAddress),
            (topics(json!({ "filter": "a/#/b" })), Code::BadTopic),
            (topics(json!({ "filter": "a+" })), Code::BadTopic),
            (topics(json!({ "filter": "#", "local_prefix": "a" })), Code::BadTopic),
            (topics(json!({ "filter": "#", "remote_prefix": "$share/g/" })), Code::BadTopic),
            (topics(json!({ "filter": "a", "qos": 2 })), Code::BadValue),
        ] {
            assert_eq!(read(&written).unwrap_err(), code, "{written}");
        }
    }
}
