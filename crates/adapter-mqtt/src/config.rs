//! The settings of an adapter: facts about its broker, and limits for its clients.

use crate::traffic::Traffic;
use postroad_wire::Budget;
use std::sync::Arc;

/// The settings of an MQTT protocol adapter; shared by its connections.
#[derive(Clone, Debug)]
pub struct AdapterConfig {
    /// The broker's name.
    pub broker: String,
    /// Clients may come without a user.
    pub anonymous: bool,
    /// Within how many milliseconds a client must have sent its CONNECT; `None`: no limit.
    pub open_timeout_ms: Option<u64>,
    /// The largest packet taken, in bytes.
    pub max_packet: usize,
    /// Memory for packets that have come in part.
    pub unfinished: Arc<Budget>,
    /// Seconds that a session may outlive its connection.
    pub max_session_expiry: u32,
    /// Deliveries of version 5 name their sender in a user property.
    pub show_sender: bool,
    /// Fresh randomness of this start: ids of messages and of nameless clients are made of it.
    pub seed: u64,
    /// The counters of all connections.
    pub traffic: Arc<Traffic>,
}

impl Default for AdapterConfig {
    fn default() -> Self {
        Self {
            broker: String::from("postroad"),
            anonymous: true,
            open_timeout_ms: Some(10_000),
            max_packet: 4 << 20,
            max_session_expiry: 30 * 24 * 3_600,
            unfinished: Budget::new(64 << 20),
            show_sender: false,
            seed: 0,
            traffic: Arc::default(),
        }
    }
}
