//! What is written arrives in the settings.

use super::sound;
use crate::{
    Config, DeadLetterCompat, DeadLetterSettings, Definition, Listener, Password, Protocol, SecurityMode,
    User,
};
use postroad_api::settled;
use postroad_model::fields::Settings;
use postroad_model::settings::{
    AckPolicy, BrokerSettings, ChannelSettings, JoinRole, JoinSettings, LateCopies, NamedObjectSettings,
    OnBlock, OnDefinitionChange, PublishKey, PublisherDedupe, QueueSettings, Retention, Start, StoreType,
    Takeover, UnknownKind,
};

fn definition<'c>(config: &'c Config, name: &str) -> &'c Definition {
    config.definitions.iter().find(|defined| defined.written.name == name).unwrap()
}

/// The settings that a broker makes of what the file says.
fn read_back<S: Settings>(config: &Config, name: &str) -> S {
    let written = &definition(config, name).written;
    assert_eq!(written.noun, S::NOUN);
    settled(None, None, &written.settings).unwrap()
}

#[test]
fn an_empty_file_means_the_defaults() {
    let config = sound("");
    assert_eq!(
        config.broker,
        BrokerSettings { name: "A".into(), keep_deleted: 86_400_000, ..BrokerSettings::default() }
    );
    assert_eq!(config.listeners, Listener::loopback());
    assert_eq!(config.security.mode, SecurityMode::Open);
    assert!(!config.development);
}

const EVERY_KEY: &str = r#"
    [broker]
    name = "eu/1"
    data_dir = "/var/lib/postroad"
    dead_letter_queue = "DEAD"
    unknown_kind = "topic"
    max_message_size = "4MiB"
    max_window = 100
    spool_max_events = 10
    spool_max_bytes = "1_000B"
    transaction_timeout = "2m"
    max_scheduled = 11
    max_topic_bytes = 512
    max_levels = 16
    dlq_expose_properties = true
    dlq_compat = "artemis"
    [auto_create]
    enabled = true
    match = ["temp.>"]
    queue_arguments = true
    delete_after = "2m"
    [storage]
    segment_size = "16MiB"
    checkpoint_every = "32MiB"
    [limits]
    max_connections = 1
    max_sessions = 2
    max_links = 3
    threads = 5
    max_frame_size = "512B"
    idle_timeout = "4s"
    login_timeout = "5ms"
    memory = "6MiB"
    client_memory = "5MiB"
    cache = "7MiB"
    [interest]
    linger = "8s"
    grace = "9ms"
    [log]
    level = "debug"
"#;

#[test]
fn every_key_of_the_broker_arrives() {
    let config = sound(EVERY_KEY);
    let dead_letters = DeadLetterSettings { expose_properties: true, compat: DeadLetterCompat::Artemis };
    assert_eq!(config.dead_letters, dead_letters);
    // How much a piece of a job does is no setting, and [defaults] have a test of their own.
    let broker = BrokerSettings {
        name: "eu/1".into(),
        dead_letter_queue: "DEAD".into(),
        unknown_kind: UnknownKind::Topic,
        max_message_size: 4 << 20,
        max_window: 100,
        auto_create_queues: vec!["temp.>".into()],
        auto_create_channels: Vec::new(),
        takes_queue_arguments: true,
        delete_unused_after: 120_000,
        spool_max_events: 10,
        spool_max_bytes: 1_000,
        transaction_timeout: 120_000,
        max_scheduled: 11,
        interest_linger: 8_000,
        interest_grace: 9,
        memory: 6 << 20,
        client_memory: 5 << 20,
        cache: 7 << 20,
        max_connections: 1,
        max_topic_bytes: 512,
        max_levels: 16,
        keep_deleted: 86_400_000,
        ..BrokerSettings::default()
    };
    assert_eq!(config.broker, broker);
    assert_eq!(config.data_dir.to_str(), Some("/var/lib/postroad"));
    assert_eq!((config.storage.segment_size, config.storage.checkpoint_every), (16 << 20, 32 << 20));
    let limits = &config.limits;
    assert_eq!((limits.max_connections, limits.max_sessions, limits.max_links), (1, 2, 3));
    assert_eq!((limits.max_frame_size, limits.idle_timeout, limits.login_timeout), (512, 4_000, 5));
    assert_eq!(limits.threads, Some(5));
    assert_eq!(config.log.level.as_str(), "debug");
}

#[test]
fn users_and_listeners_arrive() {
    let config = sound(
        r#"
        [[user]]
        name = "u"
        password_env = "U"
        link = true
        brokers = ["munich"]
        groups = ["bridges"]
        [[listener]]
        protocol = "http"
        address = "[::1]"
    "#,
    );
    assert_eq!(config.security.mode, SecurityMode::Secure, "users are there to be asked for");
    assert_eq!(
        config.users,
        [User {
            name: "u".into(),
            password: Some(Password::Environment("U".into())),
            certificate: false,
            link: true,
            brokers: vec!["munich".into()],
            groups: vec!["bridges".into()],
        }]
    );
    assert_eq!(
        config.listeners,
        [Listener {
            protocol: Protocol::Http,
            host: "::1".into(),
            port: 8161,
            tls: false,
            options: Default::default()
        }]
    );
}

#[test]
fn users_are_there_to_be_asked_for() {
    let config = sound(
        r#"
        [[user]]
        name = "u"
        groups = ["admin"]
        password_env = "U"
        [[user]]
        name = "bridge"
        groups = ["admin"]
        password_env = "B"
        link = true
    "#,
    );
    assert_eq!(config.security.mode, SecurityMode::Secure);
    let user = |name: &str, variable: &str, link| User {
        name: name.into(),
        password: Some(Password::Environment(variable.into())),
        certificate: false,
        link,
        brokers: Vec::new(),
        groups: vec!["admin".into()],
    };
    assert_eq!(config.users, [user("u", "U", false), user("bridge", "B", true)]);
}

#[test]
fn every_key_of_a_channel_arrives() {
    let config = sound(
        r#"
        [[channel]]
        name = "\\rates//local"
        type = "reliable"
        ttl = "1h"
        capacity = 1_000_000
        honour_capacity = false
        retention = "interest"
        dead_event_store = "DLQ"
        publish_keys = [{ name = "ISIN" }]
        scope = "local"
        first_event_id = 100
        publisher_dedupe = "message-id"
        publisher_dedupe_window = "60s"
        dedupe = { min_ids = 5, min_age = "1d", late = "accept" }
        expose_origin = false
        max_message_size = "1KiB"
    "#,
    );
    let settings = ChannelSettings {
        store_type: StoreType::Reliable,
        ttl: 3_600_000,
        capacity: 1_000_000,
        honour_capacity: false,
        retention: Retention::Interest,
        dead_event_store: Some("DLQ".into()),
        publish_keys: vec![PublishKey { name: "ISIN".into(), depth: 1 }],
        first_event_id: 100,
        publisher_dedupe: PublisherDedupe::MessageId,
        publisher_dedupe_window: 60_000,
        dedupe: postroad_model::settings::DedupeSettings {
            min_ids: 5,
            min_age: 86_400_000,
            late: LateCopies::Accept,
        },
        expose_origin: false,
        max_message_size: 1_024,
        ..ChannelSettings::default()
    };
    assert_eq!(read_back::<ChannelSettings>(&config, "rates/local"), settings);
}

/// What the queue of the next test says, over the defaults.
fn every_queue_setting() -> QueueSettings {
    let mut queue = QueueSettings {
        store_type: StoreType::Persistent,
        ttl: 60_000,
        capacity: 7,
        honour_capacity: false,
        dead_event_store: Some("DLQ".into()),
        expiry_queue: Some("DLQ".into()),
        expiry_default: 2_000,
        expiry_min: 3_000,
        expiry_max: 4_000,
        no_expiry: true,
        exclusive: true,
        max_priority: 0,
        ..QueueSettings::default()
    };
    queue.redelivery.redelivery_delay = 1_000;
    queue.redelivery.redelivery_multiplier = 2.0;
    queue.redelivery.max_redelivery_delay = Some(9_000);
    queue.redelivery.redelivery_spread = 0.5;
    queue.redelivery.max_delivery_attempts = -1;
    queue.redelivery.dead_letter_queue = Some("DLQ".into());
    queue.redelivery.dead_letter_per_source = true;
    queue.redelivery.persist_count_before_delivery = true;
    queue
}

#[test]
fn every_key_of_a_queue_and_an_object_arrives_over_the_defaults() {
    let config = sound(
        r#"
        [defaults.queue]
        ttl = "1m"
        redelivery_delay = "5s"
        [defaults.named_object]
        persistent = false
        [[queue]]
        name = "q"
        type = "persistent"
        capacity = 7
        honour_capacity = false
        dead_event_store = "DLQ"
        expiry_queue = "DLQ"
        expiry_default = "2s"
        expiry_min = "3s"
        expiry_max = "4s"
        no_expiry = true
        exclusive = true
        max_priority = 0
        redelivery_delay = "1s"
        redelivery_multiplier = 2
        max_redelivery_delay = "9s"
        redelivery_spread = 0.5
        max_delivery_attempts = -1
        dead_letter_queue = "DLQ"
        dead_letter_per_source = true
        persist_count_before_delivery = true
        [[channel]]
        name = "c"
        [[channel.named_object]]
        name = "o"
        start_event_id = 0
        selector = "a = 1"
        no_local = true
        ack_policy = "individual"
        consumer_takeover = "steal"
        on_definition_change = "refuse"
        max_delivery_attempts = 3
    "#,
    );
    assert_eq!(read_back::<QueueSettings>(&config, "q"), every_queue_setting());
    let mut object = NamedObjectSettings {
        persistent: false,
        start_event_id: Start::Oldest,
        selector: Some("a = 1".into()),
        no_local: true,
        ack_policy: Some(AckPolicy::Individual),
        consumer_takeover: Takeover::Steal,
        on_definition_change: OnDefinitionChange::Refuse,
        ..NamedObjectSettings::default()
    };
    object.redelivery.max_delivery_attempts = 3;
    assert_eq!(read_back::<NamedObjectSettings>(&config, "c::o"), object);
}

#[test]
fn every_key_of_a_join_arrives() {
    let config = sound(
        r#"
        channel = [{ name = "a" }, { name = "b" }]
        [[join]]
        name = "primary"
        source = "channel://a"
        destination = "b"
        [[join]]
        name = "second"
        source = "/a"
        destination = "queue:///DLQ"
        max_hops = 0
        filter = "x LIKE 'y%'"
        archive = true
        propagate_purge = true
        via = "auto"
        start = 17
        allow_missing = true
        enabled = false
        split_horizon = false
        on_block = "backpressure"
        role = "standby"
        standby_for = "primary"
        standby_delay = "2s"
        batch = 10
        in_flight = 20
    "#,
    );
    assert_eq!(read_back::<JoinSettings>(&config, "primary").max_hops, 10);
    let settings = JoinSettings {
        source: "a".into(),
        destination: "queue:///DLQ".into(),
        max_hops: 0,
        filter: Some("x LIKE 'y%'".into()),
        archive: true,
        propagate_purge: true,
        via: "auto".into(),
        start: Start::At(17),
        allow_missing: true,
        enabled: false,
        split_horizon: false,
        on_block: OnBlock::Backpressure,
        role: JoinRole::Standby,
        standby_for: Some("primary".into()),
        standby_delay: 2_000,
        batch: 10,
        in_flight: 20,
        topics: Vec::new(),
    };
    assert_eq!(read_back::<JoinSettings>(&config, "second"), settings);
    let primary = definition(&config, "primary");
    assert_eq!(primary.written.settings["source"], "a");
    assert_eq!(primary.written.settings.keys().collect::<Vec<_>>(), ["destination", "source"]);
}

#[test]
fn a_segment_has_whole_blocks() {
    let (config, report) = super::read("[storage]\nsegment_size = \"1025KiB\"\n");
    assert!(config.is_none() && report.to_string().contains("a multiple of 4 KiB"), "{report}");
}
