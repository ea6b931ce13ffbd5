//! The protocol adapters: one face for all of them, and what each is told, from the configuration.

use bytes::BytesMut;
use postroad_adapter_amqp::{AdapterConfig, DeadLetterView, Staging};
use postroad_adapter_mqtt as mqtt;
use postroad_adapter_stomp as stomp;
use postroad_amqp::AcceptSasl;
use postroad_amqp_codec::AmqpError;
use postroad_amqp_codec::error::condition;
use postroad_config::{Config, DeadLetterCompat, Protocol, SecurityMode};
use postroad_engine::{Command, ConnId, Effect};
use postroad_model::login::{Farewell, Login, LoginRequest};
use postroad_wire::{Budget, Output};
use std::net::SocketAddr;
use std::sync::Arc;

/// The settings of all adapters.
#[derive(Clone, Debug)]
pub(crate) struct Adapters {
    /// AMQP's.
    pub(crate) amqp: Arc<AdapterConfig>,
    /// MQTT's.
    pub(crate) mqtt: Arc<mqtt::AdapterConfig>,
    /// STOMP's.
    pub(crate) stomp: Arc<stomp::AdapterConfig>,
}

impl Adapters {
    /// As the configuration says.
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            amqp: Arc::new(adapter_config(config)),
            mqtt: Arc::new(mqtt_config(config)),
            stomp: Arc::new(stomp_config(config)),
        }
    }

    /// The adapter for a client that has just connected, and speaks this protocol. HTTP has none.
    pub(crate) fn accept(&self, protocol: Protocol, conn: ConnId, peer: SocketAddr, now_ms: u64) -> Adapter {
        let peer = peer.to_string();
        match protocol {
            Protocol::Mqtt => {
                Adapter::Mqtt(Box::new(mqtt::Adapter::new(conn, Arc::clone(&self.mqtt), peer, now_ms)))
            }
            Protocol::Stomp => {
                Adapter::Stomp(Box::new(stomp::Adapter::new(conn, Arc::clone(&self.stomp), peer, now_ms)))
            }
            Protocol::Amqp | Protocol::Http => Adapter::Amqp(Box::new(postroad_adapter_amqp::Adapter::new(
                conn,
                Arc::clone(&self.amqp),
                peer,
                now_ms,
            ))),
        }
    }
}

/// The adapter of one connection, whatever it speaks.
#[derive(Debug)]
pub(crate) enum Adapter {
    Amqp(Box<postroad_adapter_amqp::Adapter>),
    Mqtt(Box<mqtt::Adapter>),
    Stomp(Box<stomp::Adapter>),
}

macro_rules! each {
    ($adapter:expr, $one:ident => $call:expr) => {
        match $adapter {
            Adapter::Amqp($one) => $call,
            Adapter::Mqtt($one) => $call,
            Adapter::Stomp($one) => $call,
        }
    };
}

impl Adapter {
    pub(crate) const fn protocol(&self) -> Protocol {
        match self {
            Self::Amqp(_) => Protocol::Amqp,
            Self::Mqtt(_) => Protocol::Mqtt,
            Self::Stomp(_) => Protocol::Stomp,
        }
    }

    /// Says whether messages are refused whose `user-id` is not that of the login. Only AMQP has one.
    pub(crate) fn check_user_ids(&mut self, checks: bool) {
        if let Self::Amqp(adapter) = self {
            adapter.check_user_ids(checks);
        }
    }

    pub(crate) fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        each!(self, adapter => adapter.input(now_ms, bytes, commands));
    }

    pub(crate) fn effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        each!(self, adapter => adapter.effect(effect, commands));
    }

    pub(crate) fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        each!(self, adapter => adapter.output(out, commands));
    }

    pub(crate) fn is_clogged(&self) -> bool {
        each!(self, adapter => adapter.is_clogged())
    }

    /// The peer lives, although there is no input for the adapter.
    pub(crate) fn note_life(&mut self, now_ms: u64) {
        each!(self, adapter => adapter.note_life(now_ms));
    }

    pub(crate) fn is_closed(&self) -> bool {
        each!(self, adapter => adapter.is_closed())
    }

    pub(crate) fn next_deadline(&self) -> Option<u64> {
        each!(self, adapter => adapter.next_deadline())
    }

    pub(crate) fn deadline(&mut self, now_ms: u64, commands: &mut Vec<Command>) {
        each!(self, adapter => adapter.deadline(now_ms, commands));
    }

    pub(crate) fn lost(&mut self, commands: &mut Vec<Command>) {
        each!(self, adapter => adapter.lost(commands));
    }

    pub(crate) fn report_unread(&self, bytes: usize) {
        each!(self, adapter => adapter.report_unread(bytes));
    }

    pub(crate) fn certify(&mut self, user: &str) {
        each!(self, adapter => adapter.certify(user));
    }

    pub(crate) fn poll_login(&mut self) -> Option<LoginRequest> {
        each!(self, adapter => adapter.poll_login())
    }

    pub(crate) fn login_result(&mut self, login: Login, commands: &mut Vec<Command>) {
        match self {
            Self::Amqp(adapter) => adapter.login_result(login, commands),
            Self::Mqtt(adapter) => adapter.login_result(&login, commands),
            Self::Stomp(adapter) => adapter.login_result(&login, commands),
        }
    }

    /// Ends the connection by the broker's decision.
    pub(crate) fn shut_down(&mut self, farewell: Farewell<'_>, commands: &mut Vec<Command>) {
        match self {
            Self::Amqp(adapter) => adapter.shut_down(match farewell {
                Farewell::Stopping => AmqpError::new(condition::CONNECTION_FORCED, "the broker is stopping"),
                Farewell::Removed(text) => AmqpError::new(condition::UNAUTHORIZED_ACCESS, text),
            }),
            Self::Mqtt(adapter) => adapter.shut_down(farewell, commands),
            Self::Stomp(adapter) => adapter.shut_down(farewell, commands),
        }
    }

    /// Only brokers that were called have something to say of the end.
    pub(crate) fn note_end(&mut self, reason: &str) {
        if let Self::Amqp(adapter) = self {
            adapter.note_end(reason);
        }
    }

    /// Why a call to a neighbour broker came to nothing.
    pub(crate) fn unanswered(&self) -> Option<String> {
        if let Self::Amqp(adapter) = self { adapter.unanswered() } else { None }
    }
}

fn mqtt_config(config: &Config) -> mqtt::AdapterConfig {
    let usual = mqtt::AdapterConfig::default();
    let largest = usize::try_from(config.broker.max_message_size).unwrap_or(usize::MAX);
    let seed = uuid::Uuid::new_v4().as_u64_pair().0;
    mqtt::AdapterConfig {
        anonymous: config.security.mode == SecurityMode::Open,
        open_timeout_ms: Some(config.limits.login_timeout).filter(|&ms| ms > 0),
        max_packet: usual.max_packet.min(largest),
        unfinished: Budget::new(
            usize::try_from(config.broker.memory / 4).unwrap_or(usize::MAX).max(2 * usual.max_packet),
        ),
        seed,
        max_session_expiry: u32::try_from(config.limits.max_session_expiry.div_ceil(1_000))
            .unwrap_or(u32::MAX),
    }
}

fn stomp_config(config: &Config) -> stomp::AdapterConfig {
    let mqtt::AdapterConfig { anonymous, open_timeout_ms, max_packet, unfinished, seed, .. } =
        mqtt_config(config);
    stomp::AdapterConfig { anonymous, open_timeout_ms, max_frame: max_packet, unfinished, seed }
}

/// The settings of AMQP's adapter.
#[must_use]
fn adapter_config(config: &Config) -> AdapterConfig {
    let open = config.security.mode == SecurityMode::Open;
    let limits = &config.limits;
    AdapterConfig {
        broker: config.broker.name.clone(),
        sasl: AcceptSasl { anonymous: open, plain: true, skip: open },
        max_frame_size: limits.max_frame_size,
        channel_max: limits.max_sessions.saturating_sub(1),
        handle_max: limits.max_links.saturating_sub(1),
        idle_timeout_ms: timeout(limits.idle_timeout),
        open_timeout_ms: timeout(limits.login_timeout),
        max_message_size: config.broker.max_message_size,
        staging: Arc::new(Staging::new(
            (config.broker.memory / 2)
                .max(config.broker.max_message_size.saturating_add(Staging::BESIDE_MESSAGE)),
        )),
        dead_letters: dead_letter_view(config),
        anyone_may_link: open,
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
            DeadLetterCompat::Artemis => Some(postroad_adapter_amqp::DeadLetterCompat::Artemis),
        },
    }
}
