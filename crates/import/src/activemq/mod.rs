//! The XML configuration of ActiveMQ Classic.

mod anonymous;
pub(crate) mod beside;
mod cleaning;
mod composites;
mod connectors;
mod dead_letter_expiry;
mod destinations;
mod flow_control;
mod jaas;
mod link_rights;
mod links;
mod message_plugins;
mod mirrored_queues;
mod patterns;
mod policy;
mod policy_tables;
mod redelivery;
mod security;
mod uri;
mod virtual_topics;

use crate::document::{Document, Head};
use crate::xml::{self, Element, Known, Reading, children, tag};
use crate::{Fate, Fault, Imported, Options};
use postroad_model::definition::LinkSettings;
use postroad_model::name::check_broker_name;
use postroad_model::settings::{ChannelSettings, QueueSettings, RedeliverySettings, Retention, StoreType};
use std::collections::{BTreeMap, BTreeSet};

/// The dead-letter queue of a broker that names no other.
const DEAD_LETTERS: &str = "ActiveMQ.DLQ";

/// Attributes of `broker` that become nothing.
const BROKER: &[Known] = &[
    (
        &[
            "id",
            "start",
            "startAsync",
            "useShutdownHook",
            "destroyApplicationContextOnStop",
            "useJmx",
            "brokerId",
            "enableStatistics",
            "useLocalHostBrokerName",
            "useLoggingForShutdownErrors",
            "vmConnectorURI",
            "systemExitOnShutdown",
            "restartAllowed",
        ],
        Fate::Needless,
        "",
    ),
    (
        &["dataDirectory", "tmpDataDirectory", "persistenceAdapter", "persistenceFactory"],
        Fate::Needless,
        "Postroad stores all data in data_dir (default 'data')",
    ),
    (
        &["advisorySupport"],
        Fate::Needless,
        "advisories for destinations, clients, dead letters and expiry are always available over OpenWire",
    ),
    (
        &["schedulerSupport", "schedulerDirectory"],
        Fate::Changed,
        "delayed delivery is always enabled: use JMS setDeliveryDelay or AMQ_SCHEDULED_DELAY. Period, repeat and cron are \
         also supported",
    ),
    (&["offlineDurableSubscriberTaskSchedule"], Fate::Needless, "each subscription has its own timer"),
    (&["schedulePeriodForDestinationPurge"], Fate::Needless, "applies only if gcInactiveDestinations is set"),
    (
        &["useAuthenticatedPrincipalForJMSXUserID"],
        Fate::Needless,
        "populate_user_id always uses the authenticated user",
    ),
    (
        &["allowTempAutoCreationOnSend"],
        Fate::Missing,
        "temporary destinations are never auto-created on send",
    ),
    (&["deleteAllMessagesOnStartup"], Fate::Missing, "messages are not deleted at startup"),
    (&["monitorConnectionSplits", "splitSystemUsageForProducersConsumers"], Fate::Needless, ""),
];

/// Imports the text.
pub(super) fn import(text: &str, options: &Options) -> Result<Imported, Fault> {
    let wrapped = xml::wrap(text)?;
    let document = xml::parse(&wrapped)?;
    let root = document.root_element();
    let with_files =
        Options { properties: options.beside.placeholders(root, &options.properties), ..options.clone() };
    let mut importer = Importer::new(Reading::new(&wrapped, &with_files), options);
    importer.has_activemq_neighbours = options.has_activemq_neighbours;
    importer.document(root, options)?;
    let Importer { reading, out, .. } = importer;
    let account = reading.finish(root);
    Ok(Imported { config: out.text("an ActiveMQ configuration", &account), account, jndi: None })
}

/// The definitions that were read so far.
struct Importer<'o> {
    reading: Reading<'o>,
    beside: &'o beside::Beside,
    /// The placeholders of `--properties`.
    given: &'o BTreeMap<String, String>,
    /// The indexes of the listeners whose connectors required no client certificate.
    password_listeners: Vec<usize>,
    /// `[broker] retain_count`.
    retain_count: u16,
    /// The `ttl` of each dead-letter queue that a strategy names. 0: none.
    dead_letter_ttls: BTreeMap<String, u64>,
    /// A plugin overrides all dead-letter strategies.
    discards_dead_letters: bool,
    /// The host and the port of the HTTP listener.
    http_address: (String, u16),
    /// The passwords of the web console's administrators that are no users yet.
    console_admins: BTreeMap<&'o str, &'o str>,
    out: Document,
    /// Defaults of queues in ActiveMQ.
    original: QueueSettings,
    /// `[defaults.queue]`.
    queue_base: QueueSettings,
    /// `[defaults.channel]`.
    channel_base: ChannelSettings,
    /// The settings of each `policyEntry` and `redeliveryPolicy` for queues, by name or pattern.
    policies: BTreeMap<String, QueueSettings>,
    redeliveries: BTreeMap<String, RedeliverySettings>,
    /// The dead-letter settings of each `policyEntry` for topics.
    topic_policies: BTreeMap<String, QueueSettings>,
    /// The patterns of the topics that keep their last publication.
    last_images: BTreeSet<String>,
    /// The time after which an unused queue goes, in milliseconds. 0: never.
    delete_after: u64,
    /// The patterns of the queues that go so.
    deleted: BTreeSet<String>,
    /// The names of the composite queues that become aliases.
    composite_queues: BTreeSet<String>,
    /// Those that stay queues, and copy their messages.
    tapped_queues: BTreeSet<String>,
    /// The topics that the file names.
    topics: BTreeSet<String>,
    queues: BTreeSet<String>,
    channels: BTreeSet<String>,
    /// Whether the topics of composite queues have their `deny` yet.
    is_branch_closed: bool,
    /// Links by name, with the line of each.
    links: BTreeMap<String, (usize, LinkSettings)>,
    /// Names with which brokers log in at each other.
    link_users: BTreeSet<String>,
    grants: link_rights::Grants,
    /// The user of clients without credentials, if there is one.
    guest: String,
    /// Other machines can connect.
    is_reachable: bool,
    /// ActiveMQ did not let everybody in.
    has_logins: bool,
    /// Links call over OpenWire.
    has_activemq_neighbours: bool,
}

impl<'o> Importer<'o> {
    fn new(reading: Reading<'o>, options: &'o Options) -> Self {
        let mut original = QueueSettings {
            expiry_queue: Some(DEAD_LETTERS.to_owned()),
            max_priority: 0,
            ..QueueSettings::default()
        };
        // Only clients give up on a message.
        original.redelivery.max_delivery_attempts = -1;
        original.redelivery.discard_non_persistent = true;
        original.forwarding.order_timeout = 10_000;
        Self {
            reading,
            beside: &options.beside,
            given: &options.properties,
            password_listeners: Vec::new(),
            retain_count: 1,
            dead_letter_ttls: BTreeMap::new(),
            discards_dead_letters: false,
            http_address: ("127.0.0.1".to_owned(), 8161),
            console_admins: BTreeMap::new(),
            out: Document::default(),
            queue_base: original.clone(),
            original,
            channel_base: ChannelSettings { retention: Retention::Interest, ..ChannelSettings::default() },
            policies: BTreeMap::new(),
            redeliveries: BTreeMap::new(),
            topic_policies: BTreeMap::new(),
            last_images: BTreeSet::new(),
            delete_after: 0,
            deleted: BTreeSet::new(),
            composite_queues: BTreeSet::new(),
            tapped_queues: BTreeSet::new(),
            grants: link_rights::Grants::default(),
            guest: String::new(),
            topics: BTreeSet::new(),
            queues: BTreeSet::new(),
            channels: BTreeSet::new(),
            is_branch_closed: false,
            links: BTreeMap::new(),
            link_users: BTreeSet::new(),
            is_reachable: false,
            has_logins: false,
            has_activemq_neighbours: false,
        }
    }

    fn document(&mut self, root: Element<'_>, options: &Options) -> Result<(), Fault> {
        self.named_topics(root);
        let mut broker = None;
        let mut connectors = Vec::new();
        let mut console = None;
        for block in children(root) {
            let is_list = matches!(tag(block), "beans" | "blueprint");
            if is_list {
                self.reading.container(block);
                self.reading.known(block, &[(&["schemaLocation"], Fate::Needless, "")]);
            }
            let blocks = if is_list { children(block).collect() } else { vec![block] };
            for block in blocks {
                match tag(block) {
                    "broker" if children(block).any(|child| tag(child) == "server") => {
                        let message =
                            "this is the bootstrap.xml of ActiveMQ Artemis, not of ActiveMQ Classic";
                        return Err(Fault::new(self.reading.line(block), message));
                    }
                    "broker" => {
                        if let Some(first) = broker.replace(block) {
                            let first = self.reading.line(first);
                            let message = format!(
                                "there is another broker on line {first}: import each broker from a separate file"
                            );
                            return Err(Fault::new(self.reading.line(block), message));
                        }
                    }
                    "networkConnectors" => connectors.push(block),
                    "bean" | "property-placeholder" => self.java_object(block),
                    "import"
                        if block.attribute("resource").is_some_and(|name| name.contains("jetty"))
                            && console.is_none() =>
                    {
                        console = Some(block);
                    }
                    "import" => self.reading.whole(block, Fate::Missing, "Spring imports are not followed"),
                    _ => {}
                }
            }
        }
        if broker.is_none() && connectors.is_empty() {
            let message = "no 'broker' or 'networkConnectors' element found: this is not an ActiveMQ Classic configuration";
            return Err(Fault::new(1, message));
        }
        if let Some(import) = console {
            self.console(import, broker.is_some_and(security::has_passwords));
        }
        if let Some(broker) = broker {
            self.broker(broker, options)?;
        }
        connectors.into_iter().try_for_each(|block| self.network_connectors(block))
    }

    fn java_object(&mut self, bean: Element<'_>) {
        if beside::is_placeholder_bean(bean) {
            for location in beside::files_of_bean(bean) {
                self.read_file(bean, &location);
            }
            self.reading.whole(
                bean,
                Fate::Needless,
                "placeholders are resolved from --properties, and from its files unless another source may override them",
            );
        } else {
            self.reading.whole(bean, Fate::Missing, "Java beans are not supported");
        }
    }

    fn broker(&mut self, broker: Element<'_>, options: &Options) -> Result<(), Fault> {
        self.reading.container(broker);
        self.broker_name(broker, options);
        if let Some(persistent) = self.reading.flag(broker, "persistent") {
            if !persistent {
                self.original.store_type = StoreType::Reliable;
                self.channel_base.store_type = StoreType::Reliable;
            }
            let note = if persistent {
                "persistence is enabled by default"
            } else {
                "mapped to type = \"reliable\" in [defaults]: messages are kept in memory"
            };
            self.reading.attribute(broker, "persistent", Fate::Taken, note);
        }
        let settings = self.out.table(Head::Broker).set("dead_letter_queue", DEAD_LETTERS);
        settings.set("reply_routing", "demand").set("dead_letter_routing", "demand");
        settings.set("activemq_tools", true);
        self.message_plugins(broker);
        self.policies(broker);
        self.virtual_topics(broker);
        self.find_composite_queues(broker);
        self.write_defaults();
        self.reading.note(broker, Fate::Taken, "[broker]");
        for block in children(broker) {
            match tag(block) {
                "destinations" => self.destinations(block),
                "destinationInterceptors" => self.composites(block),
                "transportConnectors" => self.transport_connectors(block, security::has_passwords(broker)),
                "networkConnectors" => self.network_connectors(block)?,
                "systemUsage" => self.system_usage(block),
                "persistenceAdapter" | "persistenceFactory" => self.store(block),
                "sslContext" => {
                    let note = "export the certificate and key from the key store to tls/broker.pem and tls/broker.key";
                    self.reading.whole(block, Fate::Missing, note);
                }
                "commandAgent" => self.reading.whole(block, Fate::Missing, "use the REST API"),
                "managementContext" => {
                    self.reading.whole(
                        block,
                        Fate::Changed,
                        "JMX over RMI is not supported: use Jolokia at /api/jolokia, or the metrics",
                    );
                }
                "jmsBridgeConnectors" => {
                    self.reading.whole(block, Fate::Missing, "JMS bridges are not supported");
                }
                "shutdownHooks" | "tempDataStore" | "ioExceptionHandler" => {
                    self.reading.whole(block, Fate::Needless, "");
                }
                _ => {}
            }
        }
        self.write_policies(broker);
        // The users of links are known by now.
        self.plugins(broker);
        self.security(broker);
        self.reading.known(broker, BROKER);
        Ok(())
    }

    fn broker_name(&mut self, broker: Element<'_>, options: &Options) {
        // Tools name the broker in their requests. ActiveMQ's default is localhost.
        let old = broker.attribute("brokerName").filter(|name| !name.is_empty()).unwrap_or("localhost");
        let is_kept = options
            .broker_name
            .as_deref()
            .map_or(old != "localhost" && check_broker_name(old).is_ok(), |new| new == old);
        if !is_kept && !old.contains("${") {
            self.out.table(Head::Broker).set("activemq_name", old);
        }
        if let Some(name) = &options.broker_name {
            self.out.table(Head::Broker).set("name", name.as_str());
            self.reading.attribute(
                broker,
                "brokerName",
                Fate::Changed,
                &format!("the broker is named '{name}'"),
            );
            return;
        }
        let valid = |text: &str| check_broker_name(text).is_ok().then(|| text.to_owned());
        let why = "is not a valid broker name: set [broker] name, or pass --name";
        let Some(name) = self.reading.parsed(broker, "brokerName", valid, why) else { return };
        if name == "localhost" {
            let note = "broker names must be unique in a network: the host name is used unless you set [broker] name";
            self.reading.attribute(broker, "brokerName", Fate::Changed, note);
            return;
        }
        self.out.table(Head::Broker).set("name", name);
        self.reading.attribute(broker, "brokerName", Fate::Taken, "[broker] name");
    }

    /// Writes the settings that ActiveMQ has by default.
    fn write_defaults(&mut self) {
        let made = self.out.table(Head::AutoCreate);
        made.comment("ActiveMQ auto-creates queues and topics.").set("enabled", true);
        made.set("delete_after", format!("{}s", self.delete_after.div_ceil(1_000)));
        if !self.deleted.is_empty() && !self.deleted.contains(">") {
            made.set("delete_match", self.deleted.iter().map(String::as_str).collect::<Vec<_>>());
        }
        let queues = self.out.table(Head::DefaultQueue);
        queues.comment("Defaults for every queue, including auto-created ones.");
        crate::document::differences(queues, &self.queue_base, &QueueSettings::default());
        let channels = self.out.table(Head::DefaultChannel);
        channels.comment("Topics keep messages only until all subscribers have received them.");
        crate::document::differences(channels, &self.channel_base, &ChannelSettings::default());
    }
}
