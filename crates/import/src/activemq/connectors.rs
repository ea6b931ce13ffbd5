//! Where clients connect, and how much the broker may use: `[[listener]]`, `[limits]`.

use super::Importer;
use super::uri::Uri;
use crate::Fate;
use crate::document::{CERTIFICATE, Head, is_host};
use crate::xml::{Element, Known, children, tag};
use postroad_model::fields::unit::show_size;
use postroad_model::tls::{TlsPolicy, TlsVersion};

/// The least memory that is written. Messages that are cached count too, and they take 32 MiB.
const LEAST_MEMORY: u64 = 256 << 20;

/// Attributes of `transportConnector` that become nothing.
const CONNECTOR: &[Known] = &[
    (&["name", "enableStatusMonitor", "auditNetworkProducers", "allowLinkStealing"], Fate::Needless, ""),
    (
        &[
            "discoveryUri",
            "updateClusterClients",
            "rebalanceClusterClients",
            "updateClusterClientsOnRemove",
            "updateClusterFilter",
        ],
        Fate::Missing,
        "discovery is not supported: configure explicit addresses for brokers and clients",
    ),
];

/// Attributes of store elements that let a broker confirm what is not on disk.
const SYNCS: [&str; 3] = ["enableJournalDiskSyncs", "journalDiskSyncStrategy", "journalDiskSyncInterval"];

/// Options of connectors that become limits of the whole broker.
const CONNECTIONS: &str = "maximumConnections";
const FRAME_SIZE: &str = "wireFormat.maxFrameSize";

/// Options of connectors that become TLS settings of their listeners.
const CLIENT_AUTH: &str = "needClientAuth";
const PROTOCOLS: &str = "enabledProtocols";
const SUITES: &str = "enabledCipherSuites";
const CERTIFICATE_USERS: &str = "certificates are not imported as users: define each user as a [[user]] with certificate = true. Name it after \
                                 the certificate's common name, because other fields are not compared";

/// Elements of a store by which a standby broker takes over.
const STANDBY: [&str; 5] =
    ["replicatedLevelDB", "jdbcPersistenceAdapter", "locker", "shared-file-locker", "lease-database-locker"];

impl Importer<'_> {
    pub(super) fn transport_connectors(&mut self, block: Element<'_>, has_passwords: bool) {
        self.reading.container(block);
        let mut served = Vec::new();
        let mut ports = vec![self.http_address.1];
        for connector in children(block).filter(|child| tag(*child) == "transportConnector") {
            self.reading.container(connector);
            if self.reading.flag(connector, "autoStart") == Some(false) {
                self.reading.whole(
                    connector,
                    Fate::Missing,
                    "not imported: all listeners start with the broker",
                );
                continue;
            }
            if let Some(uri) = self.address(connector) {
                let (fate, note) = self.listener(&uri, &mut ports, has_passwords);
                self.reading.attribute(connector, "uri", fate, &note);
                if matches!(fate, Fate::Taken | Fate::Changed) {
                    self.other_options(connector, &uri, has_passwords);
                    served.push((connector, uri));
                }
            }
            if self.has_activemq_neighbours
                && self.reading.flag(connector, "auditNetworkProducers") == Some(true)
            {
                let note = "Postroad does not need this option. Disable it on the remaining ActiveMQ brokers, or they may deliver \
                            duplicates to virtual topic queues";
                self.reading.attribute(connector, "auditNetworkProducers", Fate::Changed, note);
            }
            self.reading.known(connector, CONNECTOR);
        }
        if self.out.count(Head::Listener) > 0 {
            let (host, port) = &self.http_address;
            self.out.http_listener_at(&format!("{host}:{port}"));
        }
        if let Some(limits) = self.common_limit(&served, CONNECTIONS, "[limits] max_connections") {
            let all = limits.into_iter().fold(0, u64::saturating_add);
            self.out.table(Head::Limits).set("max_connections", all.clamp(1, 1_000_000));
        }
        let sizes = self.common_limit(&served, FRAME_SIZE, "[broker] max_message_size");
        if let Some(size) = sizes.into_iter().flatten().max() {
            self.out.table(Head::Broker).set("max_message_size", show_size(size.clamp(1, 1 << 30)));
        }
    }

    /// The address of a connector. Its parts may hold placeholders that are not known.
    pub(super) fn address(&mut self, connector: Element<'_>) -> Option<Uri> {
        let partly = self.reading.text(connector, "uri").as_deref().and_then(Uri::parse);
        partly.or_else(|| self.reading.parsed(connector, "uri", Uri::parse, "is not a valid address"))
    }

    /// The values of a limit, if every connector has it. Otherwise it would bind connectors that had none.
    fn common_limit(
        &mut self,
        served: &[(Element<'_>, Uri)],
        option: &str,
        setting: &str,
    ) -> Option<Vec<u64>> {
        let limits: Option<Vec<u64>> =
            served.iter().map(|(_, uri)| uri.option(option)?.parse().ok()).collect();
        let (fate, why) = match limits.as_deref() {
            None => (
                Fate::Missing,
                "was not set: it applies to all listeners, but not every connector has this option",
            ),
            Some([]) => return None,
            Some([_]) => return limits,
            Some([first, rest @ ..]) if option == FRAME_SIZE && rest.iter().all(|size| size == first) => {
                return limits;
            }
            Some(_) if option == FRAME_SIZE => {
                (Fate::Changed, "is set to the largest value among the connectors, for all listeners")
            }
            Some(_) => (Fate::Changed, "is set to the sum of all connectors, shared by all listeners"),
        };
        for (connector, _) in served.iter().filter(|(_, uri)| uri.option(option).is_some()) {
            self.reading.note(*connector, fate, &format!("option {option}: {setting} {why}"));
        }
        limits
    }

    /// Accounts for the options of a connector that become no setting.
    fn other_options(&mut self, connector: Element<'_>, uri: &Uri, has_passwords: bool) {
        let (mut notes, is_tls) = (Vec::new(), served(&uri.scheme).is_some_and(|served| served.tls));
        if is_tls {
            notes = tls_policy(uri).1;
        }
        for (name, value) in &uri.options {
            let why = match name.trim_start_matches("transport.") {
                CONNECTIONS | FRAME_SIZE => continue,
                CLIENT_AUTH if is_tls && !has_passwords && !value.eq_ignore_ascii_case("false") => {
                    CERTIFICATE_USERS
                }
                CLIENT_AUTH | PROTOCOLS | SUITES if is_tls => continue,
                CLIENT_AUTH if !value.eq_ignore_ascii_case("false") => {
                    self.has_logins = true;
                    "the connector has no TLS, so its clients must log in with a password"
                }
                _ => "listeners have no equivalent setting; see [limits] and [tls]",
            };
            notes.push(format!("option {}: {why}", crate::account::shown(name)));
        }
        if !notes.is_empty() {
            self.reading.note(connector, Fate::Missing, &notes.join(". "));
        }
    }

    /// Makes the listener of a connector, and says what became of it.
    fn listener(&mut self, uri: &Uri, ports: &mut Vec<u16>, has_passwords: bool) -> (Fate, String) {
        let missing = |note: &str| (Fate::Missing, note.to_owned());
        let scheme = uri.scheme.as_str();
        if scheme == "vm" {
            return (Fate::Needless, "the in-process transport is not supported".to_owned());
        }
        let Some(Served { protocol, tls, port }) = served(scheme) else {
            return missing("unsupported protocol: this version supports OpenWire, AMQP, MQTT and STOMP");
        };
        let Some((host, port)) = host_and_port(&uri.rest, port) else {
            return missing("not imported: the address is not HOST:PORT");
        };
        if port != 0 && ports.contains(&port) {
            return missing(&format!("port {port} is used by another listener"));
        }
        ports.push(port);
        let mut notes = Vec::new();
        let needs_certificate =
            uri.option(CLIENT_AUTH).is_some_and(|value| !value.eq_ignore_ascii_case("false"));
        if !needs_certificate {
            self.password_listeners.push(self.out.count(Head::Listener));
        }
        let listener = self.out.listener(protocol, &format!("{host}:{port}"), tls);
        if tls {
            crate::tls::restrict(listener, &tls_policy(uri).0);
        }
        if tls && needs_certificate {
            self.has_logins = true;
            listener
                .set("client_certificate", if has_passwords { "required-with-password" } else { "required" });
            notes.push("clients need a certificate: set [tls] client_ca to the clients' CA".to_owned());
            notes.push("Reissue certificates of X.509 version 1 as version 3".to_owned());
        }
        if protocol == "http" {
            listener.set("websocket_only", true);
            if !has_passwords {
                notes.push(
                    "without authentication, cross-origin requests are refused: define a [[user]] for browsers"
                        .to_owned(),
                );
            }
        }
        if protocol != "openwire" {
            listener.set("dialect", "activemq");
        }
        if !matches!(host, "localhost" | "127.0.0.1" | "[::1]") {
            self.is_reachable = true;
        }
        if scheme.starts_with("auto") {
            let note = "this port serves only OpenWire and AMQP: add MQTT and STOMP listeners with dialect = \"activemq\"";
            notes.push(note.to_owned());
        }
        if tls {
            notes.push(CERTIFICATE.to_owned());
        }
        match notes.is_empty() {
            true => (Fate::Taken, "[[listener]]".to_owned()),
            false => (Fate::Changed, notes.join("; ")),
        }
    }

    pub(super) fn system_usage(&mut self, block: Element<'_>) {
        self.reading.container(block);
        for element in block.descendants().skip(1).filter(Element::is_element) {
            self.reading.container(element);
            match tag(element) {
                "memoryUsage" => self.memory(element),
                "storeUsage" => self.disk(element),
                "tempUsage" => {
                    self.reading.known(element, &[(&["limit", "percentLimit", "name"], Fate::Needless, "")]);
                }
                _ => {
                    let names = &super::flow_control::SEND_FAILS;
                    let note = "imported only for queues with a memoryLimit. For other queues, producers are blocked while memory is \
                         low, and refused at the disk limit";
                    self.reading.known(element, &[(names, Fate::Missing, note)]);
                }
            }
        }
    }

    fn disk(&mut self, element: Element<'_>) {
        self.reading.attribute(element, "name", Fate::Needless, "");
        // A percentage goes before the limit.
        let percent =
            self.reading.number(element, "percentLimit", 0..=100_u64).filter(|percent| *percent > 0);
        let (limit, names) = match percent {
            Some(percent) => {
                let total = self
                    .reading
                    .parsed(element, "total", bytes, "is not a valid size")
                    .filter(|total| *total > 0);
                (total.map(|total| (total / 100 * percent).max(1)), &["limit", "percentLimit", "total"][..])
            }
            None => (self.reading.parsed(element, "limit", bytes, "is not a valid size"), &["limit"][..]),
        };
        let (fate, note) = match limit {
            Some(0) => (Fate::Taken, "unlimited (the default)"),
            Some(limit) => {
                self.out.table(Head::Limits).set("max_stored", show_size(limit.min(1 << 50)));
                (
                    Fate::Changed,
                    "mapped to [limits] max_stored, which counts message bytes, not file sizes. At the limit, sends from clients are \
                                 refused instead of blocked; messages from other brokers are still accepted",
                )
            }
            None if percent.is_some() => {
                (Fate::Missing, "the importer can't determine the disk size: set [limits] max_stored")
            }
            None => return self.reading.known(element, &[(&["percentLimit", "total"], Fate::Needless, "")]),
        };
        names.iter().for_each(|name| self.reading.attribute(element, name, fate, note));
        self.reading.known(element, &[(&["percentLimit", "total"], Fate::Needless, "")]);
    }

    fn memory(&mut self, element: Element<'_>) {
        let note = "[limits] memory defaults to 2GiB; change it if needed";
        self.reading
            .known(element, &[(&["percentOfJvmHeap", "percentUsageMinDelta", "name"], Fate::Needless, note)]);
        let Some(limit) = self.reading.parsed(element, "limit", bytes, "is not a valid size") else { return };
        let memory = limit.clamp(LEAST_MEMORY, 1 << 50);
        self.out.table(Head::Limits).set("memory", show_size(memory));
        let (fate, note) = if memory == limit {
            (Fate::Taken, "[limits] memory".to_owned())
        } else {
            (Fate::Changed, format!("[limits] memory = {}, including cached messages", show_size(memory)))
        };
        self.reading.attribute(element, "limit", fate, &note);
    }

    pub(super) fn store(&mut self, block: Element<'_>) {
        for element in block.descendants().filter(Element::is_element) {
            for name in SYNCS {
                self.reading.attribute(
                    element,
                    name,
                    Fate::Changed,
                    "messages are written to disk before they are confirmed",
                );
            }
        }
        if let Some(shared) = block.descendants().find(|element| STANDBY.contains(&tag(*element))) {
            let note =
                "shared-storage failover is not supported: create a cluster with 'postroad serve --join'";
            self.reading.note(shared, Fate::Missing, note);
        }
        let note = "stored messages are not imported: move them with 'postroad drain activemq'";
        self.reading.whole(block, Fate::Changed, note);
    }
}

/// The TLS policy of a connector, and a note on each restriction that it can't keep.
fn tls_policy(uri: &Uri) -> (TlsPolicy, Vec<String>) {
    let (mut policy, unsupported) = crate::tls::of_suites(uri.option(SUITES).unwrap_or_default());
    let mut notes = Vec::new();
    if let Some(versions) = uri.option(PROTOCOLS) {
        let has = |version: &str| versions.split(',').any(|it| it.trim().eq_ignore_ascii_case(version));
        match (has("TLSv1.2"), has("TLSv1.3")) {
            (true, true) => {}
            (false, true) => policy.min_version = Some(TlsVersion::V1_3),
            (_, false) => notes.push(format!("option {PROTOCOLS}: the listener accepts TLS 1.2 and 1.3")),
        }
    }
    if policy.suites().next().is_none() {
        policy.ciphers.clear();
    }
    if uri.option(SUITES).is_some()
        && policy.ciphers.is_empty()
        && (!unsupported.is_empty() || policy.min_version.is_some())
    {
        notes.push(format!(
            "option {SUITES}: the listener accepts all supported cipher suites of its TLS versions"
        ));
    } else if !unsupported.is_empty() {
        notes.push(format!(
            "option {SUITES}: {} is not supported",
            crate::account::shown(&unsupported.join(", "))
        ));
    }
    (policy, notes)
}

/// The protocol that stands for a connector's, and its usual port in ActiveMQ.
struct Served {
    protocol: &'static str,
    tls: bool,
    port: u16,
}

/// Reads a scheme such as `stomp+nio+ssl`. `None` if nothing stands for it.
fn served(scheme: &str) -> Option<Served> {
    let mut words = scheme.split('+');
    let first = words.next()?;
    let tls = matches!(first, "ssl" | "wss") || words.clone().any(|word| word == "ssl");
    let (protocol, port) = match first {
        "amqp" => ("amqp", if tls { 5671 } else { 5672 }),
        "mqtt" => ("mqtt", if tls { 8883 } else { 1883 }),
        "stomp" => ("stomp", if tls { 61612 } else { 61613 }),
        "ws" | "wss" => ("http", 61614),
        "tcp" | "nio" | "ssl" | "auto" | "openwire" => ("openwire", if tls { 61617 } else { 61616 }),
        _ => return None,
    };
    words.all(|word| matches!(word, "nio" | "ssl")).then_some(Served { protocol, tls, port })
}

/// Splits `HOST:PORT`. `None` if a listener can't be there.
pub(super) fn host_and_port(text: &str, default: u16) -> Option<(&str, u16)> {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
        _ => (text, default),
    };
    is_host(host).then_some((host, port))
}

/// Reads `20 mb`, `1gb` or a number of bytes.
pub(super) fn bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_lowercase();
    let units = [("", 1), ("k", 1 << 10), ("m", 1 << 20), ("g", 1 << 30), ("t", 1 << 40)];
    postroad_model::fields::unit::read(text.strip_suffix('b').unwrap_or(&text), &units)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_written_as_in_activemq() {
        let sizes = ["20 mb", "1GB", "512", "3 weeks", "", "99999999999 tb"].map(bytes);
        assert_eq!(sizes, [Some(20 << 20), Some(1 << 30), Some(512), None, None, None]);
    }

    #[test]
    fn hosts_are_names_or_addresses() {
        assert_eq!(host_and_port("0.0.0.0:61616", 1), Some(("0.0.0.0", 61616)));
        assert_eq!(host_and_port("[::1]", 1), Some(("[::1]", 1)));
        assert_eq!(host_and_port("b1", 1), Some(("b1", 1)));
        for bad in ["", ":1", "a b:1", "a:99999", "${host}:1", "[x]:1"] {
            assert_eq!(host_and_port(bad, 1), None, "{bad}");
        }
    }
}
