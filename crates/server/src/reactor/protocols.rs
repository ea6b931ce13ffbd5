//! The table of protocols: a row for each, with all that the server must know of it.

use super::shared_port::SharedPort;
use postroad_adapter::ProtocolAdapter;
use postroad_adapter_amqp::{self as amqp, AdapterConfig, DeadLetterView, Partials, Staging};
use postroad_adapter_mqtt as mqtt;
use postroad_adapter_openwire as openwire;
use postroad_adapter_stomp as stomp;
use postroad_amqp::AcceptSasl;
use postroad_config::{Config, DeadLetterCompat, Protocol, SecurityMode};
use postroad_engine::ConnId;
use postroad_model::dialect::{Dialect, Names};
use postroad_wire::Budget;
use std::sync::Arc;

/// A protocol that clients speak.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) protocol: Protocol,
    /// Its name in the log.
    pub(crate) title: &'static str,
    /// Its own paths for WebSocket; `/ws` serves all.
    pub(crate) paths: &'static [&'static str],
    /// Its subprotocols of WebSocket, the preferred one first.
    pub(crate) subprotocols: &'static [&'static str],
    /// Over WebSocket each frame is a message of its own, and may be text.
    pub(crate) is_text: bool,
    /// Bytes that may wait unsent in the system. An urgent answer can go first only while the others are in the adapter.
    pub(crate) unsent: u32,
    /// Reads the settings. AMQP's are given, because links share their limits with clients.
    configure: fn(&Config, &Adapters) -> Factory,
}

/// All of them. Where a client offers several subprotocols, the earlier row wins.
pub(crate) const PROTOCOLS: &[Row] = &[
    Row {
        protocol: Protocol::Amqp,
        title: "AMQP 1.0",
        paths: &["/ws/amqp"],
        subprotocols: &["amqp"],
        is_text: false,
        unsent: 256 << 10,
        configure: |config, all| amqp_factory(Arc::clone(&all.links), activemq_names(config)),
    },
    Row {
        protocol: Protocol::Mqtt,
        title: "MQTT",
        paths: &["/ws/mqtt", "/mqtt"],
        subprotocols: &["mqtt", "mqttv3.1"],
        is_text: false,
        unsent: 32 << 10,
        configure: |_, all| mqtt_factory(Arc::clone(&all.mqtt)),
    },
    Row {
        protocol: Protocol::Stomp,
        title: "STOMP",
        paths: &["/ws/stomp", "/stomp"],
        subprotocols: &["v12.stomp", "v11.stomp", "v10.stomp", "stomp"],
        is_text: true,
        unsent: 256 << 10,
        configure: |config, _| stomp_factory(Arc::new(stomp_config(config)), activemq_names(config)),
    },
    Row {
        protocol: Protocol::Openwire,
        title: "OpenWire",
        paths: &[],
        subprotocols: &[],
        is_text: false,
        unsent: 256 << 10,
        configure: |config, all| {
            openwire_factory(
                Arc::new(openwire_config(config)),
                amqp_factory(Arc::clone(&all.links), activemq_names(config)),
            )
        },
    },
];

/// The protocol of links.
pub(crate) const AMQP: &Row = &PROTOCOLS[0];

/// The listeners that others are told to call for AMQP. Those for OpenWire serve it, too, and an imported file may have no others.
pub(crate) fn amqp_listeners(config: &Config) -> Protocol {
    let has_own = config.listeners.iter().any(|listener| listener.protocol == Protocol::Amqp);
    if has_own { Protocol::Amqp } else { Protocol::Openwire }
}

/// A client that has just connected.
pub(crate) struct Accepted<'a> {
    pub(crate) conn: ConnId,
    /// Its address, for people.
    pub(crate) peer: String,
    pub(crate) now_ms: u64,
    /// Its listener refuses a message that names another sender than the login.
    pub(crate) checks_user_id: bool,
    /// The dialect of its listener.
    pub(crate) dialect: Dialect,
    pub(crate) is_websocket: bool,
    /// The listeners of the cluster's members that are like its own, if it is to be told of them.
    pub(crate) members: &'a dyn Fn() -> Option<Vec<(String, u16)>>,
}

type Factory = Box<dyn Fn(Accepted<'_>) -> Box<dyn ProtocolAdapter> + Send>;

/// Makes the adapters of all protocols.
pub(crate) struct Adapters {
    /// The settings for calls to neighbours.
    pub(crate) links: Arc<AdapterConfig>,
    /// The same for calls to ActiveMQ.
    pub(crate) foreign_links: Arc<openwire::AdapterConfig>,
    /// The settings for clients of MQTT, with their counters.
    pub(crate) mqtt: Arc<mqtt::AdapterConfig>,
    factories: std::collections::BTreeMap<Protocol, Factory>,
}

impl Adapters {
    /// As the configuration says.
    pub(crate) fn new(config: &Config) -> Self {
        let links = Arc::new(adapter_config(config));
        let (foreign_links, mqtt) = (Arc::new(openwire_config(config)), Arc::new(mqtt_config(config)));
        let mut all = Self { links, foreign_links, mqtt, factories: std::collections::BTreeMap::new() };
        all.factories = PROTOCOLS.iter().map(|row| (row.protocol, (row.configure)(config, &all))).collect();
        all
    }

    /// The adapter for a client.
    pub(crate) fn accept(&self, row: &Row, client: Accepted<'_>) -> Box<dyn ProtocolAdapter> {
        self.factories[&row.protocol](client)
    }
}

fn amqp_factory(settings: Arc<AdapterConfig>, activemq: Names) -> Factory {
    Box::new(move |client| {
        let mut adapter = amqp::Adapter::new(client.conn, Arc::clone(&settings), client.peer, client.now_ms);
        adapter.check_user_ids(client.checks_user_id);
        if client.dialect == Dialect::ActiveMq {
            adapter.use_names(activemq.clone());
        }
        if let Some(members) = (client.members)() {
            adapter.offer_members(members);
        }
        Box::new(adapter)
    })
}

fn mqtt_factory(settings: Arc<mqtt::AdapterConfig>) -> Factory {
    Box::new(move |client| {
        let mut adapter = mqtt::Adapter::new(client.conn, Arc::clone(&settings), client.peer, client.now_ms);
        adapter.use_dialect(client.dialect);
        Box::new(adapter)
    })
}

fn stomp_factory(settings: Arc<stomp::AdapterConfig>, activemq: Names) -> Factory {
    Box::new(move |client| {
        let mut adapter = stomp::Adapter::new(client.conn, Arc::clone(&settings), client.peer, client.now_ms);
        if client.dialect == Dialect::ActiveMq {
            adapter.use_names(activemq.clone());
        }
        adapter.check_user_ids(client.checks_user_id);
        if client.is_websocket {
            adapter.keep_frames_apart();
        }
        Box::new(adapter)
    })
}

/// Links and programs that have moved to AMQP go on calling ActiveMQ's port.
fn openwire_factory(settings: Arc<openwire::AdapterConfig>, amqp: Factory) -> Factory {
    Box::new(move |client| {
        let mut adapter =
            openwire::Adapter::new(client.conn, Arc::clone(&settings), client.peer.clone(), client.now_ms);
        adapter.check_user_ids(client.checks_user_id);
        Box::new(SharedPort::new(Box::new(adapter), amqp(client)))
    })
}

fn openwire_config(config: &Config) -> openwire::AdapterConfig {
    let mqtt::AdapterConfig { anonymous, open_timeout_ms, .. } = mqtt_config(config);
    let broker = &config.broker;
    let max_message = usize::try_from(broker.max_message_size).unwrap_or(usize::MAX);
    let memory = usize::try_from(broker.memory / 4).unwrap_or(usize::MAX);
    openwire::AdapterConfig {
        broker: broker.name.clone(),
        dead_letter_queue: dead_letter_queue(config).to_owned(),
        shares_dead_letters: config.broker.dead_letter_routing
            == postroad_model::settings::DeadLetterRouting::Demand,
        serves_tools: config.tools.activemq_tools,
        anonymous,
        open_timeout_ms,
        max_message,
        unfinished: Budget::new(
            memory.max(max_message.saturating_add(openwire::BESIDE_MESSAGE).saturating_mul(2)),
        ),
    }
}

/// The memory for unfinished packets of MQTT, or frames of STOMP: a quarter of `memory`, and up to a half for two of the largest messages.
fn unfinished_budget(config: &Config) -> Arc<Budget> {
    let (memory, largest) = (config.broker.memory, config.broker.max_message_size);
    let bytes = largest.saturating_mul(2).clamp(memory / 4, memory / 2).max(8 << 20);
    Budget::new(usize::try_from(bytes).unwrap_or(usize::MAX))
}

fn mqtt_config(config: &Config) -> mqtt::AdapterConfig {
    let max_packet =
        usize::try_from(config.broker.max_message_size).unwrap_or(usize::MAX).min(mqtt::MAX_PACKET);
    let seed = uuid::Uuid::new_v4().as_u64_pair().0;
    mqtt::AdapterConfig {
        broker: config.broker.name.clone(),
        anonymous: config.security.mode == SecurityMode::Open,
        open_timeout_ms: Some(config.limits.login_timeout).filter(|&ms| ms > 0),
        max_packet,
        traffic: Arc::default(),
        show_sender: config.limits.show_sender,
        unfinished: unfinished_budget(config),
        seed,
        max_session_expiry: u32::try_from(config.limits.max_session_expiry.div_ceil(1_000))
            .unwrap_or(u32::MAX),
    }
}

fn stomp_config(config: &Config) -> stomp::AdapterConfig {
    let mqtt::AdapterConfig { anonymous, open_timeout_ms, seed, .. } = mqtt_config(config);
    let (max_frame, unfinished) = (openwire_config(config).max_message, unfinished_budget(config));
    let wall_clock = || crate::clock::wall().cast_signed();
    stomp::AdapterConfig {
        anonymous,
        open_timeout_ms,
        max_frame,
        unfinished,
        seed,
        wall_clock,
        serves_tools: config.tools.activemq_tools,
    }
}

/// The names of a client with ActiveMQ's dialect.
pub(crate) fn activemq_names(config: &Config) -> Names {
    Names::new(Dialect::ActiveMq, &dead_letter_queue(config).into())
}

/// The queue that ActiveMQ's name for the dead-letter queue means.
pub(crate) fn dead_letter_queue(config: &Config) -> &str {
    let is_defined = config.definitions.iter().any(|defined| defined.written.name == openwire::DEAD_LETTERS);
    if is_defined { openwire::DEAD_LETTERS } else { &config.broker.dead_letter_queue }
}

/// A random id of this process. Broker names do not tell unrelated brokers apart.
pub(crate) static INSTANCE: std::sync::LazyLock<String> =
    std::sync::LazyLock::new(|| uuid::Uuid::new_v4().to_string());

/// The settings of AMQP's adapter.
#[must_use]
fn adapter_config(config: &Config) -> AdapterConfig {
    let open = config.security.mode == SecurityMode::Open;
    let limits = &config.limits;
    let unfinished = (config.broker.memory / 2)
        .max(config.broker.max_message_size.saturating_add(Staging::BESIDE_MESSAGE));
    AdapterConfig {
        broker: config.broker.name.clone(),
        sasl: AcceptSasl { anonymous: open, plain: true, skip: open },
        max_frame_size: limits.max_frame_size,
        channel_max: limits.max_sessions.saturating_sub(1),
        handle_max: limits.max_links.saturating_sub(1),
        idle_timeout_ms: timeout(limits.idle_timeout),
        open_timeout_ms: timeout(limits.login_timeout),
        max_message_size: config.broker.max_message_size,
        staging: Arc::new(Staging::new(unfinished)),
        partials: Arc::new(Partials::new(unfinished)),
        dead_letters: dead_letter_view(config),
        anyone_may_link: open,
        instance: INSTANCE.clone(),
        dead_letter_queue: config.broker.dead_letter_queue.clone(),
        ..AdapterConfig::default()
    }
}

/// Milliseconds as AMQP counts them; 0 means none, and more than it can count the most that it can.
fn timeout(ms: u64) -> Option<u32> {
    Some(u32::try_from(ms).unwrap_or(u32::MAX)).filter(|&ms| ms > 0)
}

fn dead_letter_view(config: &Config) -> DeadLetterView {
    DeadLetterView {
        expose_properties: config.dead_letters.expose_properties,
        compat: match config.dead_letters.compat {
            DeadLetterCompat::None => None,
            DeadLetterCompat::Artemis => Some(amqp::DeadLetterCompat::Artemis),
        },
    }
}
