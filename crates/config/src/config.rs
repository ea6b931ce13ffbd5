//! The configuration as the broker uses it: typed, complete, every default filled in.

use crate::company::{LdapSettings, OauthSettings, Provider};
use crate::names::Names;
use crate::telemetry::{LogSettings, TraceSettings};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ipnet::IpNet;
use postroad_api::Written;
use postroad_model::definition::UserSettings;
use postroad_model::fields::Settings;
use postroad_model::refusal::Refusal;
use postroad_model::settings::BrokerSettings;
use postroad_model::tls::{TlsPolicy, TlsVersion};
use postroad_model::url::{UrlParts, is_host_name, join_address, split_address};
use postroad_resolver::{Explanation, Intent};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The data folder used when nothing names one.
pub const DEFAULT_DATA_DIR: &str = "data";

/// Milliseconds for which deleted stores are kept.
const KEEP_DELETED: u64 = 24 * 3_600_000;

/// Everything that a broker is told before it starts.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// True when the broker was started without a file: it then says so.
    pub development: bool,
    /// `serve --isolated`: no client and no neighbour is served. No file sets it.
    pub is_isolated: bool,
    /// The file, if the configuration was loaded from one.
    pub file: Option<PathBuf>,
    /// Where the journal and everything else that must survive lives.
    pub data_dir: PathBuf,
    /// `[broker]` and `[auto_create]`.
    pub broker: BrokerSettings,
    /// `dlq_...` of `[broker]`.
    pub dead_letters: DeadLetterSettings,
    /// `activemq_...` of `[broker]`.
    pub tools: ToolSettings,
    /// `[storage]`.
    pub storage: StorageSettings,
    /// `[limits]`.
    pub limits: LimitSettings,
    /// `[log]`.
    pub log: LogSettings,
    /// `[traces]`.
    pub traces: TraceSettings,
    /// `[security]`.
    pub security: SecuritySettings,
    /// `[ldap]`.
    pub ldap: Option<Provider<LdapSettings>>,
    /// `[oauth]`.
    pub oauth: Option<Provider<OauthSettings>>,
    /// `[tls]`.
    pub tls: TlsSettings,
    /// `[proxy]`.
    pub proxy: Option<crate::ProxySettings>,
    /// `[cluster]`.
    pub cluster: crate::ClusterSettings,
    /// `[[listener]]`.
    pub listeners: Vec<Listener>,
    /// `[[queue]]`, `[[channel]]`, `[[join]]` and so on, in an order in which nothing names what comes later.
    pub definitions: Vec<Definition>,
    /// `[[user]]`.
    pub users: Vec<User>,
    /// The tables that are no definitions, as a file with `expand_env` writes them, without secrets.
    pub tables: postroad_model::fields::Members,
    /// The settings of definitions that come from environment variables.
    pub references: crate::variables::References,
    /// The flags of `serve` that override the file.
    pub overrides: Overrides,
}

/// Flags of `serve` that override the file. They are needed to read it again.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overrides {
    /// `--data-dir`.
    pub data_dir: Option<PathBuf>,
    /// `--name`.
    pub name: Option<String>,
    /// `--listen`.
    pub listeners: Vec<Listener>,
    /// `--allow-open-remote`.
    pub allow_open_remote: bool,
}

impl Config {
    /// The configuration of a broker without a file: listeners on loopback, queues and channels made by first use, no
    /// logins.
    #[must_use]
    pub fn development(broker_name: &str) -> Self {
        let mut config = Self::with_file(broker_name);
        config.development = true;
        config.broker.auto_create_queues = vec![String::from(">")];
        config.broker.auto_create_channels = vec![String::from("#")];
        config.listeners = Listener::development();
        config
    }

    /// Lowers the limits for memory that are not written, so that they fit into a container of so many bytes.
    pub fn fit_into(&mut self, container: u64) {
        let BrokerSettings { memory, client_memory, cache, .. } = &mut self.broker;
        for ((limit, parts), is_written) in
            [(memory, 4), (client_memory, 8), (cache, 16)].into_iter().zip(self.limits.sized)
        {
            if !is_written {
                *limit = (*limit).min(container / parts).max(1 << 20);
            }
        }
    }

    /// Whether a directory or a token issuer has users for this broker.
    #[must_use]
    pub const fn has_company_logins(&self) -> bool {
        self.ldap.is_some() || self.oauth.is_some()
    }

    /// How a broker with this configuration will resolve an address.
    ///
    /// # Errors
    /// `BAD_ADDRESS` if the text is no address.
    pub fn explain(&self, address: &str, intent: Intent) -> Result<Explanation, Refusal> {
        let definitions = self.definitions.iter().map(|definition| &definition.written);
        Names::new(&self.broker, definitions).explain(address, intent)
    }

    /// The configuration of an empty file, before listeners are filled in: nothing is made by first use.
    pub(crate) fn with_file(broker_name: &str) -> Self {
        Self {
            development: false,
            is_isolated: false,
            file: None,
            data_dir: PathBuf::from(DEFAULT_DATA_DIR),
            broker: BrokerSettings {
                name: broker_name.to_owned(),
                keep_deleted: KEEP_DELETED,
                ..BrokerSettings::default()
            },
            dead_letters: DeadLetterSettings::default(),
            tools: ToolSettings::default(),
            storage: StorageSettings::default(),
            limits: LimitSettings::default(),
            log: LogSettings::default(),
            traces: TraceSettings::default(),
            security: SecuritySettings::default(),
            ldap: None,
            oauth: None,
            tls: TlsSettings::default(),
            proxy: None,
            cluster: crate::ClusterSettings::default(),
            listeners: Vec::new(),
            definitions: Vec::new(),
            users: Vec::new(),
            tables: Default::default(),
            references: Default::default(),
            overrides: Overrides::default(),
        }
    }

    /// Makes the data folder, certificates and password files, where they are relative, start at `folder`.
    pub(crate) fn anchor(&mut self, folder: &Path) {
        self.data_dir = folder.join(&self.data_dir);
        let TlsSettings { certificate, key, key_password_file, ca, client_ca, client_crl, .. } =
            &mut self.tls;
        for path in [certificate, key, key_password_file, ca, client_ca, client_crl].into_iter().flatten() {
            *path = folder.join(&*path);
        }
        self.ldap.iter_mut().for_each(|ldap| ldap.anchor(folder));
        self.oauth.iter_mut().for_each(|oauth| oauth.anchor(folder));
        let of_proxy = self.proxy.iter_mut().map(|proxy| &mut proxy.password);
        for password in self.users.iter_mut().map(|user| &mut user.password).chain(of_proxy) {
            if let Some(Password::File(path)) = password {
                *path = folder.join(&*path);
            }
        }
        // Links and bridges have the only definitions that name files.
        for defined in &mut self.definitions {
            if let Some(Value::String(path)) = defined.written.settings.get_mut("ca")
                && !path.is_empty()
            {
                *path = folder.join(&*path).display().to_string();
            }
            for key in ["password_file", "certificate", "key"] {
                let auth = defined.written.settings.get_mut("auth");
                if let Some(Value::String(path)) = auth.and_then(|auth| auth.get_mut(key)) {
                    *path = folder.join(&*path).display().to_string();
                }
            }
        }
    }
}

/// The interfaces for ActiveMQ's tools (AMT-1).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolSettings {
    /// They are served.
    pub activemq_tools: bool,
    /// The `brokerName` that they report, if it is not the broker's name.
    pub activemq_name: Option<String>,
}

/// How dead letters are shown to those who consume them (DLQ-6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetterSettings {
    /// `dlq_expose_properties`: with their header as application properties, too.
    pub expose_properties: bool,
    /// `dlq_compat`: with what programs of another broker look for.
    pub compat: DeadLetterCompat,
}

/// The broker whose programs read dead letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DeadLetterCompat {
    /// Nobody's in particular.
    #[default]
    None,
    /// Artemis'.
    Artemis,
}

/// `[storage]`: the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StorageSettings {
    /// Bytes of one segment file.
    pub segment_size: u64,
    /// Bytes of journal after which a checkpoint is written; bounds the time of a restart.
    pub checkpoint_every: u64,
    /// Freed segment files that are kept for reuse.
    pub spare_segments: usize,
    /// Free bytes of the disk below which `DISK_LOW` is raised; `None`: 2 GiB, or an eighth of a smaller disk.
    pub warn_below: Option<u64>,
}

impl Default for StorageSettings {
    fn default() -> Self {
        Self { segment_size: 64 << 20, checkpoint_every: 256 << 20, spare_segments: 16, warn_below: None }
    }
}

/// `[limits]`: what protects the broker from its clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LimitSettings {
    /// Connections at one time.
    pub max_connections: u32,
    /// Sessions of one AMQP connection.
    pub max_sessions: u16,
    /// Links of one AMQP session.
    pub max_links: u32,
    /// Threads that serve connections; `None`: one for each core.
    pub threads: Option<u16>,
    /// Largest AMQP frame in bytes.
    pub max_frame_size: u32,
    /// Milliseconds of silence after which a connection counts as gone.
    pub idle_timeout: u64,
    /// Milliseconds that a new connection has to open and log in.
    pub login_timeout: u64,
    /// Milliseconds that a session of MQTT may outlive its connection: `max_session_expiry` of `[mqtt]`.
    pub max_session_expiry: u64,
    /// Whether deliveries of MQTT 5 name their sender: `show_sender` of `[mqtt]`.
    pub show_sender: bool,
    /// Milliseconds between two updates of the figures below `$SYS`: `sys_interval` of `[mqtt]`. 0: there are none.
    pub sys_interval: u64,
    /// Bytes of the disk that are kept for administrators; `None`: 256 MiB, or a sixteenth of a smaller disk.
    pub admin_disk: Option<u64>,
    /// Whether `memory`, `client_memory` and `cache` are written. Those that are not follow the limit of the container.
    pub sized: [bool; 3],
}

impl Default for LimitSettings {
    fn default() -> Self {
        Self {
            max_connections: 10_000,
            max_sessions: 256,
            max_links: 1_024,
            threads: None,
            max_frame_size: 64 << 10,
            idle_timeout: 60_000,
            login_timeout: 10_000,
            max_session_expiry: 30 * 24 * 3_600_000,
            show_sender: false,
            sys_interval: 10_000,
            admin_disk: None,
            sized: [false; 3],
        }
    }
}

/// `[security]`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SecuritySettings {
    /// Whether clients must log in. Not written: `secure` as soon as a user is defined, else `open`.
    pub mode: SecurityMode,
    /// Lets a listener that others can reach go without logins.
    pub allow_open_remote: bool,
}

/// Whether clients must log in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SecurityMode {
    /// Everybody is let in, with or without a login.
    #[default]
    Open,
    /// Only users who log in.
    Secure,
}

/// `[tls]`: PEM files. A running broker notices when they change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TlsSettings {
    /// The certificate that listeners with `tls = true` show, and those between it and the root. With it there is a key.
    pub certificate: Option<PathBuf>,
    /// Its private key.
    pub key: Option<PathBuf>,
    /// The passphrase of that key and of those of links and bridges, where they are encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_password_file: Option<PathBuf>,
    /// The authorities that neighbours' certificates must come from; without it, those that the system trusts.
    pub ca: Option<PathBuf>,
    /// The authorities that clients' certificates must come from; without it, no client is asked for one.
    pub client_ca: Option<PathBuf>,
    /// Their lists of revoked certificates.
    pub client_crl: Option<PathBuf>,
    /// The defaults of listeners and links, which also apply to bridges and between cluster members.
    #[serde(flatten)]
    pub policy: TlsPolicy,
}

/// Whether the clients of a listener need a certificate (TLS-13).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientCertificate {
    /// A client may show one, and log in with it.
    #[default]
    Optional,
    /// A client must show one, and logs in with it or with a password.
    Required,
    /// A client must show one, and must also log in with a password or a token.
    RequiredWithPassword,
}

impl ClientCertificate {
    /// Whether a client without a certificate passes the handshake.
    #[must_use]
    pub const fn is_optional(&self) -> bool {
        matches!(self, Self::Optional)
    }
}

/// A protocol that a listener speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    /// AMQP 1.0 over TCP.
    Amqp,
    /// MQTT 3.1.1 and 5.0 over TCP.
    Mqtt,
    /// STOMP 1.0 to 1.2 over TCP.
    Stomp,
    /// OpenWire 10 to 12 over TCP, for ActiveMQ's clients. The port serves AMQP, too.
    Openwire,
    /// The REST API, health and metrics.
    Http,
}

impl Protocol {
    /// The protocol of a URL's scheme, and whether that asks for TLS: `amqp`, `amqps` and so on.
    pub(crate) fn of_scheme(scheme: &str) -> Option<(Self, bool)> {
        let named = |name: &str| crate::value::word(name).ok();
        named(scheme).map(|plain| (plain, false)).or_else(|| Some((named(scheme.strip_suffix('s')?)?, true)))
    }

    /// The port that a listener without one gets.
    #[must_use]
    pub const fn default_port(self, tls: bool) -> u16 {
        match self {
            Self::Amqp if tls => 5671,
            Self::Amqp => 5672,
            Self::Mqtt if tls => 8883,
            Self::Mqtt => 1883,
            Self::Stomp if tls => 61614,
            Self::Stomp => 61613,
            Self::Openwire if tls => 61617,
            Self::Openwire => 61616,
            Self::Http => 8161,
        }
    }

    /// The word, as it is configured.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Amqp => "amqp",
            Self::Mqtt => "mqtt",
            Self::Stomp => "stomp",
            Self::Openwire => "openwire",
            Self::Http => "http",
        }
    }
}

/// `[[listener]]`: a socket that clients connect to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Listener {
    /// The protocol.
    pub protocol: Protocol,
    /// Host name or address, without brackets.
    pub host: String,
    /// Port; 0 means any free one.
    pub port: u16,
    /// Whether connections are encrypted, with the certificate of `[tls]`.
    pub tls: bool,
    /// What it asks of its clients.
    #[serde(flatten)]
    pub options: ListenerOptions,
}

/// Switches of a listener.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ListenerOptions {
    /// The networks whose clients may connect. None: all that `deny_from` does not name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub allow_from: Vec<IpNet>,
    /// The networks whose clients may not.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deny_from: Vec<IpNet>,
    /// A listener for HTTP serves clients over WebSocket, and neither REST nor the console.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub websocket_only: bool,
    /// Each connection begins with a header of the PROXY protocol, which names the client behind a load balancer.
    pub proxy_protocol: bool,
    /// Messages whose `user-id` is not the user of their login are refused.
    pub check_user_id: bool,
    /// The user of messaging clients that send no credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anonymous_user: Option<String>,
    /// The way in which its clients write names. That of an `http` listener holds for clients over WebSocket.
    pub dialect: postroad_model::dialect::Dialect,
    /// Whether its clients need a certificate.
    #[serde(skip_serializing_if = "ClientCertificate::is_optional")]
    pub client_certificate: ClientCertificate,
    /// The lowest version of TLS, if it is not that of `[tls]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_min_version: Option<TlsVersion>,
    /// The cipher suites, if they are not those of `[tls]`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tls_ciphers: Vec<String>,
}

impl ListenerOptions {
    /// Its own restrictions on TLS.
    #[must_use]
    pub fn tls_policy(&self) -> TlsPolicy {
        TlsPolicy { min_version: self.tls_min_version, ciphers: self.tls_ciphers.clone() }
    }

    /// Whether a client may connect: the smallest network with its address decides, and `deny_from` where both lists have it (LIM-3).
    #[must_use]
    pub fn admits(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        let best =
            |list: &[IpNet]| list.iter().filter(|net| net.contains(&client)).map(IpNet::prefix_len).max();
        match (best(&self.allow_from), best(&self.deny_from)) {
            (None, None) => self.allow_from.is_empty(),
            (allowed, denied) => allowed > denied,
        }
    }
}

impl Listener {
    /// Whether the other members of a cluster can use it. They show no certificate.
    #[must_use]
    pub fn serves_members(&self) -> bool {
        self.serves_rest() && self.options.client_certificate.is_optional()
    }

    /// Whether it serves REST.
    #[must_use]
    pub fn serves_rest(&self) -> bool {
        self.protocol == Protocol::Http && !self.options.websocket_only
    }

    /// The listeners of a broker that was told none: AMQP, MQTT and HTTP on loopback.
    #[must_use]
    pub fn loopback() -> Vec<Self> {
        [Protocol::Amqp, Protocol::Mqtt, Protocol::Http].map(Self::on_loopback).into()
    }

    /// The listeners of a broker without a file: OpenWire, too.
    #[must_use]
    pub fn development() -> Vec<Self> {
        [Protocol::Amqp, Protocol::Mqtt, Protocol::Openwire, Protocol::Http].map(Self::on_loopback).into()
    }

    fn on_loopback(protocol: Protocol) -> Self {
        Self {
            protocol,
            host: String::from("127.0.0.1"),
            port: protocol.default_port(false),
            tls: false,
            options: ListenerOptions::default(),
        }
    }

    /// Reads `HOST:PORT`, `HOST`, `[IPV6]:PORT` or an IPv6 address; without a port the protocol's own is used.
    ///
    /// # Errors
    /// One sentence that says what is wrong.
    pub fn parse(protocol: Protocol, tls: bool, address: &str) -> Result<Self, String> {
        let is_ip = |host: &str| host.parse::<IpAddr>().is_ok();
        let (host, port) = if is_ip(address) { (address, None) } else { split_address(address)? };
        let port = match port {
            Some(port) => {
                port.parse().map_err(|_| String::from("the port must be a number from 0 to 65535"))?
            }
            None => protocol.default_port(tls),
        };
        if !is_ip(host) && !is_host_name(host) {
            return Err(String::from("the host must be an IP address or a host name"));
        }
        Ok(Self { protocol, host: host.to_owned(), port, tls, options: ListenerOptions::default() })
    }

    /// Reads `amqp://HOST:PORT`, `mqtt://`, `stomp://`, `openwire://` or `http://`, with TLS `amqps://` and so on.
    ///
    /// # Errors
    /// One sentence that says what is wrong.
    pub fn of_url(url: &str) -> Result<Self, String> {
        let UrlParts { scheme, login, address, path } = UrlParts::of(url);
        let (protocol, tls) = scheme
            .filter(|_| login.is_none() && path.trim_matches('/').is_empty())
            .and_then(Protocol::of_scheme)
            .ok_or("expected SCHEME://HOST:PORT, where SCHEME is amqp, mqtt, stomp, openwire or http")?;
        Self::parse(protocol, tls, address)
    }

    /// `HOST:PORT`, with brackets round an IPv6 address, as sockets are opened.
    #[must_use]
    pub fn address(&self) -> String {
        join_address(&self.host, self.port)
    }

    /// Whether only programs on this machine can connect. A host name other than `localhost` counts as reachable.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        match self.host.parse::<IpAddr>() {
            Ok(address) => address.to_canonical().is_loopback(),
            Err(_) => self.host.eq_ignore_ascii_case("localhost"),
        }
    }

    /// Whether both can't be open at the same time.
    pub(crate) fn collides(&self, other: &Self) -> bool {
        let everywhere = |listener: &Self| {
            listener.host.parse::<IpAddr>().is_ok_and(|address| address.to_canonical().is_unspecified())
        };
        let same_host = self.host.eq_ignore_ascii_case(&other.host) || everywhere(self) || everywhere(other);
        self.port != 0 && self.port == other.port && same_host
    }
}

/// A thing that the file defines, and where.
#[derive(Clone, Debug, PartialEq)]
pub struct Definition {
    /// The settings in the file, `[defaults]` included. [`postroad_api::OWN`] tells the two apart.
    pub written: Written,
    /// The line where the definition begins; 0 if it is not in the main file.
    pub line: usize,
    /// The line of each setting that is written.
    pub lines: BTreeMap<String, usize>,
}

impl Definition {
    /// A definition that stands in no file.
    pub fn new<S: Settings>(name: impl Into<String>, settings: &S) -> Self {
        Self { written: Written::new(name, settings), line: 0, lines: BTreeMap::new() }
    }
}

/// `[[user]]`: somebody who may log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The login name.
    pub name: String,
    /// Where the password is. A user with a certificate may have none.
    pub password: Option<Password>,
    /// `certificate`: a client certificate with this common name logs the user in.
    pub certificate: bool,
    /// `link`: a broker may connect as this user.
    pub link: bool,
    /// `brokers`: which brokers may do so, [`Self::ANY_BROKER`] for any. None: the one that has the user's name.
    pub brokers: Vec<String>,
    /// `groups`: what the user may do is what they may. Without this line he belongs to `admin`.
    pub groups: Vec<String>,
}

impl User {
    /// The hash of the password, if the configuration has one in place of the password.
    #[must_use]
    pub fn password_hash(&self) -> Option<&str> {
        if let Some(Password::Hash(hash)) = &self.password { Some(hash) } else { None }
    }

    /// Stands for every broker in `brokers`.
    pub const ANY_BROKER: &str = "*";

    /// The names of the brokers that may connect as this user.
    #[must_use]
    pub fn speaks_for(&self) -> Vec<String> {
        match (self.link, self.brokers.as_slice()) {
            (false, _) => Vec::new(),
            (true, []) => vec![self.name.clone()],
            (true, brokers) => brokers.to_vec(),
        }
    }
}

/// Where a user's password is kept. Never printed.
#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    /// In the configuration file.
    Plain(String),
    /// In an environment variable; a line end after it does not belong to it.
    Environment(String),
    /// In a file; a line end after it does not belong to it.
    File(PathBuf),
    /// Nowhere: the configuration has only its salted hash.
    Hash(String),
}

impl Password {
    /// Whether a text has the form `pbkdf2-sha256:ROUNDS:SALT:HASH`, with salt and hash in Base64. More rounds would stall logins.
    pub(crate) fn is_hash(text: &str) -> bool {
        let bytes_in = |part: &str| BASE64_STANDARD.decode(part).ok().map(|bytes| bytes.len());
        let parts: Vec<&str> = text.strip_prefix(UserSettings::KEPT).unwrap_or_default().split(':').collect();
        let [rounds, salt, hash] = parts[..] else { return false };
        matches!(
            (rounds.parse(), bytes_in(salt), bytes_in(hash)),
            (Ok(1..=10_000_000_u32), Some(8..=64), Some(32))
        )
    }

    /// Fetches the password.
    ///
    /// # Errors
    /// The variable is not set, or the file can't be read, or the password is empty.
    pub fn read(&self) -> std::io::Result<String> {
        let text = match self {
            Self::Plain(text) => text.clone(),
            Self::Hash(_) => return Err(std::io::Error::other("the password is stored only as a hash")),
            Self::Environment(variable) => postroad_text::secret_variable(variable).map_err(|error| {
                std::io::Error::new(std::io::ErrorKind::NotFound, format!("{variable}: {error}"))
            })?,
            Self::File(path) => postroad_text::file(path)
                .and_then(postroad_text::password)
                .map_err(|error| std::io::Error::new(error.kind(), format!("{}: {error}", path.display())))?,
        };
        if text.is_empty() {
            return Err(std::io::Error::new(std::io::ErrorKind::InvalidData, "the password is empty"));
        }
        Ok(text)
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(_) => f.write_str("Plain(..)"),
            Self::Hash(_) => f.write_str("Hash(..)"),
            Self::Environment(variable) => f.debug_tuple("Environment").field(variable).finish(),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listener(address: &str) -> Result<Listener, String> {
        Listener::parse(Protocol::Amqp, false, address)
    }

    #[test]
    fn addresses_are_host_and_port() {
        for (text, printed, loopback) in [
            ("127.0.0.1:5672", "127.0.0.1:5672", true),
            ("127.0.0.1", "127.0.0.1:5672", true),
            ("localhost:0", "localhost:0", true),
            ("[::1]:1234", "[::1]:1234", true),
            ("::1", "[::1]:5672", true),
            ("[::]", "[::]:5672", false),
            ("[::ffff:127.0.0.1]:1", "[::ffff:127.0.0.1]:1", true),
            ("0.0.0.0:5672", "0.0.0.0:5672", false),
            ("broker.example.org:7", "broker.example.org:7", false),
        ] {
            let parsed = listener(text).unwrap();
            assert_eq!((parsed.address().as_str(), parsed.is_loopback()), (printed, loopback), "{text}");
        }
        for bad in
            ["", ":5672", "host:", "host:65536", "host:-1", "[::1", "[::1]5", "a b:1", "amqp://x:1", "1:2:3"]
        {
            assert!(listener(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_smallest_network_decides_who_may_connect() {
        let admitted = |allow: &[&str], deny: &[&str]| {
            let read = |list: &[&str]| list.iter().map(|net| net.parse().unwrap()).collect();
            let options =
                ListenerOptions { allow_from: read(allow), deny_from: read(deny), ..Default::default() };
            ["10.0.0.1", "::ffff:10.1.0.1", "10.1.2.3", "::1"]
                .map(|client| options.admits(client.parse().unwrap()))
        };
        assert_eq!(admitted(&[], &[]), [true; 4]);
        assert_eq!(admitted(&[], &["10.1.0.0/16"]), [true, false, false, true]);
        assert_eq!(admitted(&["10.0.0.0/8", "10.1.2.3/32"], &["10.1.0.0/16"]), [true, false, true, false]);
        assert_eq!(admitted(&["10.0.0.0/8"], &["10.0.0.0/8"]), [false; 4]);
    }

    #[test]
    fn the_wildcard_address_takes_the_port_everywhere() {
        let a = listener("0.0.0.0:5672").unwrap();
        assert!(a.collides(&listener("127.0.0.1:5672").unwrap()));
        assert!(!a.collides(&listener("127.0.0.1:5673").unwrap()));
        let free = listener("127.0.0.1:0").unwrap();
        assert!(!free.collides(&free));
    }

    #[test]
    fn passwords_are_read_and_never_printed() {
        assert_eq!(Password::Plain("s3cret".into()).read().unwrap(), "s3cret");
        assert!(!format!("{:?}", Password::Plain("s3cret".into())).contains("s3cret"));
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("password");
        std::fs::write(&path, "of a file\n").unwrap();
        assert_eq!(Password::File(path).read().unwrap(), "of a file");
        assert!(Password::File(folder.path().join("none")).read().is_err());
        assert!(Password::Environment("POSTROAD_TEST_SURELY_NOT_SET".into()).read().is_err());
    }

    #[test]
    fn without_a_file_the_broker_is_open_on_loopback_only() {
        let config = Config::development("A");
        assert!(config.development && config.listeners.iter().all(Listener::is_loopback));
        assert_eq!(config.security.mode, SecurityMode::Open);
        assert_eq!(config.broker.auto_create_queues, [">"]);
        assert_eq!(config.broker.auto_create_channels, ["#"]);
        assert_eq!(config.broker.name, "A");
    }
}
