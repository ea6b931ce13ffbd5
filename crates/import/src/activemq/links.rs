//! Network connectors: `[[link]]`.

use super::Importer;
use super::connectors::host_and_port;
use super::uri::{Uri, is_list};
use crate::document::{Head, file_name};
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
            "autoStart",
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
            "useVirtualDestSubs",
            "advisoryForFailedForward",
            "consumerPriorityBase",
        ],
        Fate::Needless,
        "",
    ),
    (&["useCompression"], Fate::Missing, "messages cross as they are"),
    (&["destinationFilter"], Fate::Missing, "write include and exclude instead"),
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
                let note = "one way: define a link of this name with direction = \"in\" at the neighbour, or messages come back";
                self.reading.note(connector, Fate::Changed, note);
            }
            let uri = connector.attribute("uri").and_then(Uri::parse);
            if uri.is_some_and(|uri| uri.scheme == "masterslave" && uri.parts().len() < 2) {
                let message =
                    "masterslave: needs at least two addresses: write static: for one broker".to_owned();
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
            // So it is unless the file says otherwise.
            hop_priority: false,
            ..LinkSettings::default()
        };
        if let Some(duplex) = reading.flag(connector, "duplex") {
            link.direction = if duplex { Direction::Both } else { Direction::Out };
            reading.attribute(connector, "duplex", Fate::Taken, "direction");
        }
        // The specific settings win over the common one.
        if let Some(ttl) = reading.number(connector, "networkTTL", -1..=i16::MAX) {
            (link.message_ttl, link.consumer_ttl) = (ttl, ttl);
            reading.attribute(connector, "networkTTL", Fate::Taken, "message_ttl and consumer_ttl");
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
        }
        if let Some(on) = reading.flag(connector, "conduitSubscriptions") {
            link.balance = if on { Balance::PerBroker } else { Balance::PerConsumer };
            reading.attribute(connector, "conduitSubscriptions", Fate::Taken, "balance");
        }
        if let Some(prefetch) = reading.number(connector, "prefetchSize", 1..=u32::MAX) {
            link.prefetch = prefetch;
            reading.attribute(connector, "prefetchSize", Fate::Taken, "prefetch");
        }
        for list in children(connector) {
            let (target, note) = match tag(list) {
                "dynamicallyIncludedDestinations" => (&mut link.include, "include"),
                "staticallyIncludedDestinations" => (&mut link.r#static, "static"),
                "excludedDestinations" => (&mut link.exclude, "exclude"),
                _ => continue,
            };
            *target = self.patterns(list, note);
        }
        if let Some(only) = self.reading.flag(connector, "staticBridge") {
            if only {
                // No client can make a queue of this name, so nothing crosses on demand.
                link.include = vec![DestinationPattern::queue("$none")];
            }
            self.reading.attribute(connector, "staticBridge", Fate::Taken, "include, which matches nothing");
        }
        link.auth = self.login(connector);
        link
    }

    fn patterns(&mut self, list: Element<'_>, setting: &str) -> Vec<DestinationPattern> {
        self.reading.container(list);
        let mut patterns = Vec::new();
        for destination in children(list) {
            let Some(name) = self.reading.text(destination, "physicalName") else { continue };
            let (name, options) = name.split_once('?').unwrap_or((&name, ""));
            let is_topic = match tag(destination) {
                "queue" => false,
                "topic" => true,
                "tempQueue" | "tempTopic" => {
                    self.reading.whole(
                        destination,
                        Fate::Needless,
                        "replies find their way to temporary queues",
                    );
                    continue;
                }
                _ => continue,
            };
            if is_topic && name.starts_with("ActiveMQ.Advisory") {
                self.reading.whole(destination, Fate::Needless, "there are no advisories");
                continue;
            }
            let is_wild = is_topic && name != ">" && name.split('.').any(|level| matches!(level, "*" | ">"));
            let pattern = |name: &str| match (is_topic, is_wild) {
                (false, _) => DestinationPattern::queue(name),
                (true, true) => {
                    DestinationPattern::topic(&name.replace('.', "/").replace('*', "+").replace('>', "#"))
                }
                (true, false) => DestinationPattern::topic(if name == ">" { "#" } else { name }),
            };
            patterns.extend(name.split(',').map(|name| pattern(name.trim())));
            let (fate, note) = if is_wild {
                (
                    Fate::Changed,
                    format!(
                        "{setting}, for topics whose levels are split by '/': name the others one by one"
                    ),
                )
            } else if options.is_empty() {
                (Fate::Taken, setting.to_owned())
            } else {
                (Fate::Changed, format!("{setting}, without the option"))
            };
            self.reading.whole(destination, fate, &note);
        }
        patterns
    }

    /// How the link logs in. Its definition holds no password.
    fn login(&mut self, connector: Element<'_>) -> Option<LinkAuth> {
        let is_remote = connector.has_attribute("remoteUserName");
        let (user_key, password_key) =
            if is_remote { ("remoteUserName", "remotePassword") } else { ("userName", "password") };
        let known = |text: &str| (!text.contains("${") && !text.is_empty()).then(|| text.to_owned());
        let Some(user) = self.reading.parsed(connector, user_key, known, "is no user") else {
            self.reading.attribute(connector, password_key, Fate::Missing, "it counts with a user only");
            return None;
        };
        let file = format!("secrets/{}", file_name(&user));
        self.reading.attribute(connector, user_key, Fate::Taken, "auth");
        self.reading.attribute(
            connector,
            password_key,
            Fate::Changed,
            &format!("write the password into {file}"),
        );
        if is_remote {
            let note = "a link logs in at the neighbour only";
            self.reading.known(connector, &[(&["userName", "password"], Fate::Needless, note)]);
        }
        self.link_users.insert(user.clone());
        Some(LinkAuth { user, password_file: Some(file), ..LinkAuth::default() })
    }

    /// One link for each neighbour in the address.
    fn ends(&mut self, connector: Element<'_>, settings: &LinkSettings) -> Vec<Link> {
        let given = self.reading.text(connector, "name");
        let name = given.clone().unwrap_or_else(|| format!("NC.{}", self.links.len() + 1));
        self.reading.attribute(connector, "name", Fate::Taken, "name");
        if !connector.has_attribute("uri") {
            self.reading.note(connector, Fate::Missing, "it has no address");
        }
        let Some(uri) = self.reading.parsed(connector, "uri", Uri::parse, "is no address") else {
            return Vec::new();
        };
        let neighbours: Vec<Uri> = match uri.scheme.as_str() {
            "static" | "fixed" | "simple" => uri.parts().into_iter().filter_map(Uri::parse).collect(),
            "masterslave" | "failover" | "tcp" | "nio" | "ssl" | "auto" => vec![uri.clone()],
            _ => Vec::new(),
        };
        let mut links = Vec::new();
        for neighbour in neighbours {
            let Some((address, is_tls)) = addresses(&neighbour) else { continue };
            let number = links.len() + 1;
            let name = if number == 1 { name.clone() } else { format!("{name}.{number}") };
            let mut settings = LinkSettings { address, ..settings.clone() };
            settings.enabled = !is_tls;
            [&uri, &neighbour].into_iter().for_each(|uri| backoff(&mut settings.backoff, uri));
            links.push(Link { name, settings, is_tls });
        }
        if links.is_empty() {
            let note = "name the neighbours as static:(tcp://HOST:PORT): there is no discovery";
            self.reading.attribute(connector, "uri", Fate::Missing, note);
        }
        links
    }

    fn link(&mut self, connector: Element<'_>, link: Link) -> Result<(), Fault> {
        let Link { name, settings, is_tls } = link;
        let line = self.reading.line(connector);
        if let Some((first, known)) = self.links.get(&name) {
            if *known == settings {
                self.reading.whole(connector, Fate::Needless, &format!("it repeats line {first}"));
                return Ok(());
            }
            let message = format!(
                "link '{name}' is there already, in line {first}, with other settings: rename one of them"
            );
            return Err(Fault::new(line, message));
        }
        match self.out.define(Head::Link, &name, &settings, &LinkSettings::default()) {
            Ok(_) if is_tls => {
                let note = "the link is disabled until you write an amqps:// address";
                self.reading.attribute(connector, "uri", Fate::Missing, note);
            }
            Ok(_) => {
                let note =
                    "[[link]]: the neighbour must be a Postroad broker with an AMQP listener on this port";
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
        inner = neighbour.parts().into_iter().filter_map(Uri::parse).collect();
        inner.as_slice()
    } else {
        std::slice::from_ref(neighbour)
    };
    let mut addresses = Vec::new();
    let mut is_tls = false;
    for end in ends {
        let tls = end.scheme.contains("ssl");
        let (host, port) = host_and_port(&end.rest, if tls { 61617 } else { 61616 })?;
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
