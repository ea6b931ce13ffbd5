//! Network connectors: `[[link]]`.

use super::Importer;
use super::connectors::host_and_port;
use super::patterns::{destinations, is_pattern};
use super::security::password_advice;
use super::uri::{Uri, is_list};
use crate::account::shown;
use crate::document::{DISABLED_FOR_TLS, Head};
use crate::placeholders::is_known;
use crate::xml::{Element, Known, children, tag};
use crate::{Fate, Fault};
use postroad_model::definition::{
    Backoff, Balance, CreditMode, DestinationPattern, Direction, LinkAuth, LinkSettings,
};

/// Attributes of `networkConnector` that become nothing.
const CONNECTOR: &[Known] = &[
    (
        &[
            "dynamicOnly",
            "bridgeTempDestinations",
            "dispatchAsync",
            "alwaysSyncSend",
            "syncDurableSubs",
            "suppressDuplicateQueueSubscriptions",
            "suppressDuplicateTopicSubscriptions",
            "advisoryPrefetchSize",
            "advisoryAckPercentage",
            "checkDuplicateMessagesOnDuplex",
            "conduitNetworkQueueSubscriptions",
            "useBrokerNameAsIdSees",
            "useBrokerNamesAsIdSeed",
            "clientIdToken",
            "gcDestinationViews",
            "gcSweepTime",
            "brokerURL",
            "advisoryForFailedForward",
            "consumerPriorityBase",
        ],
        Fate::Needless,
        "",
    ),
    (&["useCompression"], Fate::Missing, "links do not compress or convert messages"),
    (&["useVirtualDestSubs"], Fate::Missing, "links forward a virtual topic's queues, not the topic itself"),
];

/// Attributes of `networkConnector` that keep destinations from crossing, in a form that is not read.
const FILTERS: [&str; 3] = ["destinationFilter", "excludedDestinations", "dynamicallyIncludedDestinations"];

/// The entry of a link that would let more cross than before.
pub(super) const DISABLED_FOR_FILTER: &str =
    "the link is disabled: complete its include and exclude lists, then set enabled = true";

/// Options of an address that [`backoff`] reads, or that a link does not need.
const OPTIONS: [&str; 7] = [
    "initialReconnectDelay",
    "maxReconnectDelay",
    "minConnectTime",
    "maxReconnectAttempts",
    "useExponentialBackOff",
    "backOffMultiplier",
    "randomize",
];

/// One link as the source describes it.
struct Link {
    name: String,
    settings: LinkSettings,
    /// The address is one with TLS.
    is_tls: bool,
}

impl Importer<'_> {
    pub(super) fn network_connectors(&mut self, block: Element<'_>) -> Result<(), Fault> {
        self.reading.container(block);
        for connector in children(block).filter(|child| tag(*child) == "networkConnector") {
            self.reading.container(connector);
            let settings = self.link_settings(connector);
            self.reading.known(connector, CONNECTOR);
            if settings.direction == Direction::Out {
                let note = "the connector is unidirectional: if the peer is Postroad, define a link with the same name and direction \
                     = \"in\" there, or messages will also flow in reverse. Give that link initiate = \"never\"";
                self.reading.note(connector, Fate::Changed, note);
            }
            if settings.auth.is_some() {
                let note = "if the peer also has a connector to this broker, name the peer on both links with to = \"NAME\": \
                            with authentication, only one direction works otherwise";
                self.reading.note(connector, Fate::Changed, note);
            }
            if settings.direction == Direction::Both {
                let note = "include and exclude apply in both directions. To configure TTLs, static and balance for the reverse \
                            direction, define a link with the same name and initiate = \"never\" on the peer";
                self.reading.note(connector, Fate::Changed, note);
            }
            let uri = self
                .reading
                .peek(connector, "uri")
                .filter(|uri| is_known(uri))
                .as_deref()
                .and_then(Uri::parse);
            if uri.is_some_and(|uri| uri.scheme == "masterslave" && uri.parts().len() < 2) {
                let message = "masterslave: requires at least two addresses; use static: for a single broker"
                    .to_owned();
                return Err(Fault::new(self.reading.line(connector), message));
            }
            for link in self.ends(connector, &settings) {
                self.link(connector, link)?;
            }
        }
        Ok(())
    }

    /// Everything but the addresses.
    fn link_settings(&mut self, connector: Element<'_>) -> LinkSettings {
        let reading = &mut self.reading;
        let mut link = LinkSettings {
            direction: Direction::Out,
            message_ttl: 1,
            consumer_ttl: 1,
            balance: Balance::PerBroker,
            credit_mode: CreditMode::Store,
            hop_priority: true,
            ..LinkSettings::default()
        };
        if let Some(duplex) = reading.flag(connector, "duplex") {
            link.direction = if duplex { Direction::Both } else { Direction::Out };
            reading.attribute(connector, "duplex", Fate::Taken, "direction");
        }
        // The specific settings win over the common one.
        if let Some(ttl) = reading.number(connector, "networkTTL", -1..=i16::MAX) {
            (link.message_ttl, link.consumer_ttl) = (ttl, ttl);
            reading.attribute(connector, "networkTTL", Fate::Taken, "mapped to message_ttl and consumer_ttl");
        }
        if let Some(ttl) = reading.number(connector, "messageTTL", -1..=i16::MAX) {
            link.message_ttl = ttl;
            reading.attribute(connector, "messageTTL", Fate::Taken, "message_ttl");
        }
        if let Some(ttl) = reading.number(connector, "consumerTTL", -1..=i16::MAX) {
            link.consumer_ttl = ttl;
            reading.attribute(connector, "consumerTTL", Fate::Taken, "consumer_ttl");
        }
        if let Some(on) = reading.flag(connector, "decreaseNetworkConsumerPriority") {
            link.hop_priority = on;
            reading.attribute(connector, "decreaseNetworkConsumerPriority", Fate::Taken, "hop_priority");
        } else {
            let note = "consumers with fewer hops have priority, as in ActiveMQ 5.18 and later; for the older behaviour, set \
                 hop_priority = false";
            reading.note(connector, Fate::Changed, note);
        }
        if let Some(starts) = reading.flag(connector, "autoStart") {
            link.enabled = starts;
            reading.attribute(connector, "autoStart", Fate::Taken, "enabled");
        }
        if reading.is(connector, "bridgeTempDestinations") == Some(false) {
            let note = "replies to temporary queues are routed over all links";
            reading.attribute(connector, "bridgeTempDestinations", Fate::Missing, note);
        }
        if let Some(on) = reading.flag(connector, "conduitSubscriptions") {
            link.balance = if on { Balance::PerBroker } else { Balance::PerConsumer };
            reading.attribute(connector, "conduitSubscriptions", Fate::Taken, "balance");
        }
        if let Some(prefetch) = reading.number(connector, "prefetchSize", 1..=u32::MAX) {
            link.prefetch = prefetch;
            reading.attribute(connector, "prefetchSize", Fate::Taken, "prefetch");
        }
        self.filters(connector, &mut link);
        link.auth = self.login(connector);
        link
    }

    /// What crosses. A link whose filters are not all known is disabled.
    fn filters(&mut self, connector: Element<'_>, link: &mut LinkSettings) {
        // No client can make a queue of this name, so nothing crosses on demand.
        let nothing = || vec![DestinationPattern::queue("$none")];
        for list in children(connector) {
            let (target, setting) = match tag(list) {
                "dynamicallyIncludedDestinations" => (&mut link.include, "include"),
                "staticallyIncludedDestinations" => (&mut link.r#static, "static"),
                "excludedDestinations" => (&mut link.exclude, "exclude"),
                _ => continue,
            };
            self.reading.container(list);
            for destination in children(list) {
                match self.patterns(destination, setting) {
                    Some(patterns) => target.extend(patterns),
                    None if setting == "exclude" => {
                        link.enabled = false;
                        self.reading.whole(destination, Fate::Missing, DISABLED_FOR_FILTER);
                    }
                    None => {}
                }
            }
            if setting == "include" && target.is_empty() && children(list).next().is_some() {
                *target = nothing();
            }
        }
        for name in FILTERS.into_iter().filter(|name| connector.has_attribute(*name)) {
            link.enabled = false;
            self.reading.attribute(connector, name, Fate::Missing, DISABLED_FOR_FILTER);
        }
        let only_static = self.reading.flag(connector, "staticBridge");
        if only_static.unwrap_or(connector.has_attribute("staticBridge")) {
            link.include = nothing();
        }
        if only_static.is_some() {
            self.reading.attribute(
                connector,
                "staticBridge",
                Fate::Taken,
                "mapped to an include list that matches no destination, so only static destinations are forwarded",
            );
        }
    }

    /// The patterns for one element of a list; `None` if it is not known what the element names.
    fn patterns(&mut self, destination: Element<'_>, setting: &str) -> Option<Vec<DestinationPattern>> {
        if matches!(tag(destination), "tempQueue" | "tempTopic") {
            let fate = if setting == "exclude" { Fate::Missing } else { Fate::Needless };
            self.reading.whole(destination, fate, "replies to temporary queues are always routed");
            return Some(Vec::new());
        } else if !matches!(tag(destination), "queue" | "topic") {
            return None;
        }
        self.reading.container(destination);
        let list = self.reading.text(destination, "physicalName").filter(|list| is_known(list))?;
        let (list, options) = list.split_once('?').unwrap_or((&list, ""));
        let (mut fate, mut note) = match options {
            "" => (Fate::Taken, setting.to_owned()),
            _ => (Fate::Changed, format!("{setting}; the option is ignored")),
        };
        let mut patterns = Vec::new();
        for (name, is_topic) in destinations(list, tag(destination) == "topic") {
            match name {
                _ if !is_topic => patterns.push(DestinationPattern::queue(name)),
                _ if name.starts_with("ActiveMQ.Advisory") => {}
                ">" => patterns.push(DestinationPattern::topic("#")),
                _ if !is_pattern(name) => patterns.push(DestinationPattern::topic(name)),
                // The dialect of the listeners turns the slashes of MQTT into dots.
                _ => patterns.push(DestinationPattern::topic(&format!("+/$dots/{name}"))),
            }
        }
        if patterns.is_empty() && fate == Fate::Taken {
            (fate, note) = (Fate::Needless, "advisories are not forwarded over links".to_owned());
        }
        self.reading.whole(destination, fate, &note);
        Some(patterns)
    }

    /// How the link logs in. Its definition holds no password.
    fn login(&mut self, connector: Element<'_>) -> Option<LinkAuth> {
        let is_remote = connector.has_attribute("remoteUserName");
        let (user_key, password_key) =
            if is_remote { ("remoteUserName", "remotePassword") } else { ("userName", "password") };
        let known = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let Some(user) = self.reading.parsed(connector, user_key, known, "is not a valid user name") else {
            self.reading.attribute(connector, password_key, Fate::Missing, "a password requires a user name");
            return None;
        };
        let file = self.out.password_file("", &user);
        self.reading.attribute(connector, user_key, Fate::Taken, "auth");
        let note = password_advice(self.reading.peek(connector, password_key).as_deref(), &file);
        self.reading.attribute(connector, password_key, Fate::Changed, &note);
        if is_remote {
            let note = "only the broker that opens a link sends credentials";
            self.reading.known(connector, &[(&["userName", "password"], Fate::Needless, note)]);
        }
        self.link_users.insert(user.clone());
        Some(LinkAuth { user, password_file: Some(file), ..LinkAuth::default() })
    }

    /// One link for each neighbour in the address.
    fn ends(&mut self, connector: Element<'_>, settings: &LinkSettings) -> Vec<Link> {
        let given = self.reading.text(connector, "name").filter(|name| is_known(name));
        let name = given.unwrap_or_else(|| format!("NC.{}", self.links.len() + 1));
        self.reading.attribute(connector, "name", Fate::Taken, "name");
        if !connector.has_attribute("uri") {
            self.reading.note(connector, Fate::Missing, "the connector has no address");
        }
        let Some(uri) = self.address(connector) else { return Vec::new() };
        let is_static = matches!(uri.scheme.as_str(), "static" | "fixed" | "simple");
        let neighbours: Vec<Option<Uri>> = match uri.scheme.as_str() {
            _ if is_static => uri.parts().into_iter().map(Uri::parse).collect(),
            "masterslave" | "failover" | "tcp" | "nio" | "ssl" | "auto" => vec![Some(uri.clone())],
            _ => Vec::new(),
        };
        if neighbours.is_empty() {
            let note = "discovery is not supported: list the peers as static:(tcp://HOST:PORT)";
            self.reading.attribute(connector, "uri", Fate::Missing, note);
        }
        let mut links = Vec::new();
        for (at, neighbour) in neighbours.iter().enumerate() {
            let Some((neighbour, (address, is_tls))) =
                neighbour.as_ref().and_then(|it| Some((it, addresses(it)?)))
            else {
                let note = format!("peer {} is not imported: its address is not tcp://HOST:PORT", at + 1);
                self.reading.attribute(connector, "uri", Fate::Missing, &note);
                continue;
            };
            let number = links.len() + 1;
            let name = if number == 1 { name.clone() } else { format!("{name}.{number}") };
            let scheme = if self.has_activemq_neighbours { "openwire" } else { "amqp" };
            let address = address.iter().map(|address| address.replacen("amqp", scheme, 1)).collect();
            let mut settings = LinkSettings { address, ..settings.clone() };
            settings.enabled &= !is_tls;
            // When an inner failover: gives up, static: calls it again.
            backoff(&mut settings.backoff, neighbour);
            settings.backoff.max_attempts = 0;
            backoff(&mut settings.backoff, &uri);
            let options = uri.options.iter().chain(&neighbour.options).map(|(name, _)| name.as_str());
            for option in options.filter(|option| !OPTIONS.contains(option)) {
                let advice = match option.rsplit('.').next() {
                    Some("enabledProtocols") => "not imported, see the link's tls_min_version",
                    Some("enabledCipherSuites") => "not imported, see the link's tls_ciphers",
                    _ => "links have no equivalent setting",
                };
                let note = format!("option {}: {advice}", shown(option));
                self.reading.note(connector, Fate::Missing, &note);
            }
            links.push(Link { name, settings, is_tls });
        }
        links
    }

    fn link(&mut self, connector: Element<'_>, link: Link) -> Result<(), Fault> {
        let Link { name, settings, is_tls } = link;
        let line = self.reading.line(connector);
        if let Some((first, known)) = self.links.get(&name) {
            if *known == settings {
                self.reading.whole(connector, Fate::Needless, &format!("duplicate of line {first}"));
                return Ok(());
            }
            let message = format!(
                "link '{name}' is already defined on line {first} with different settings: rename one of them"
            );
            return Err(Fault::new(line, message));
        }
        match self.out.define(Head::Link, &name, &settings, &LinkSettings::default()) {
            Ok(_) if is_tls => {
                self.reading.attribute(connector, "uri", Fate::Changed, DISABLED_FOR_TLS);
            }
            Ok(_) => {
                let note = if self.has_activemq_neighbours {
                    "mapped to a [[link]]: the peer can be ActiveMQ or Postroad; with ActiveMQ, messages are delivered at least once"
                } else {
                    "mapped to a [[link]]: the peer must be a Postroad broker with an AMQP listener on this port"
                };
                self.reading.attribute(connector, "uri", Fate::Changed, note);
            }
            Err(refusal) => {
                self.reading.whole(connector, Fate::Missing, &refusal.message);
                return Ok(());
            }
        }
        self.links.insert(name, (line, settings));
        Ok(())
    }
}

/// The addresses of one neighbour, and whether one of them is encrypted.
fn addresses(neighbour: &Uri) -> Option<(Vec<String>, bool)> {
    let inner: Vec<Uri>;
    let ends = if is_list(&neighbour.scheme) {
        inner = neighbour.parts().into_iter().map(Uri::parse).collect::<Option<_>>()?;
        inner.as_slice()
    } else {
        std::slice::from_ref(neighbour)
    };
    let mut addresses = Vec::new();
    let mut is_tls = false;
    for end in ends {
        let tls = end.scheme.contains("ssl") || matches!(end.scheme.as_str(), "https" | "wss");
        let (host, port) =
            host_and_port(&end.rest, if tls { 61617 } else { 61616 }).filter(|_| end.scheme != "vm")?;
        addresses.push(format!("{}://{host}:{port}", if tls { "amqps" } else { "amqp" }));
        is_tls |= tls;
    }
    (!addresses.is_empty()).then_some((addresses, is_tls))
}

/// Reads how a lost connection is made again.
fn backoff(backoff: &mut Backoff, uri: &Uri) {
    for (name, value) in &uri.options {
        let number = value.parse::<u64>().ok();
        match (name.as_str(), number) {
            ("initialReconnectDelay", Some(delay)) => backoff.first = delay.max(1),
            ("maxReconnectDelay", Some(delay)) => backoff.max = delay.max(1),
            ("minConnectTime", Some(time)) => backoff.min_uptime = time,
            ("maxReconnectAttempts", Some(count)) => {
                backoff.max_attempts = u32::try_from(count).unwrap_or(u32::MAX);
            }
            ("useExponentialBackOff", _) if value == "false" => backoff.factor = 1.0,
            ("backOffMultiplier", _) => {
                backoff.factor = value.parse().unwrap_or(backoff.factor).clamp(1.0, 1_000.0);
            }
            _ => {}
        }
    }
    backoff.max = backoff.max.max(backoff.first);
}
