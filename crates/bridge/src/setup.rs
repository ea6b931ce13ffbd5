//! The facts with which a bridge's connection begins, and the status that it shares with the server's other parts.

use crate::budget::RetryBudget;
use crate::triage::Triage;
use postroad_adapter::trail;
use postroad_amqp::InitiateSasl;
use postroad_api::{BridgeCounters, LinkState};
use postroad_model::definition::BridgeSettings;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Everything that one connection needs.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The name of this broker.
    pub broker: String,
    /// The name of the bridge.
    pub name: String,
    /// Its settings.
    pub settings: Arc<BridgeSettings>,
    /// The host that was called.
    pub host: String,
    /// The server's network address, for people.
    pub address: String,
    /// The login there, in AMQP's terms.
    pub login: InitiateSasl,
    /// Bytes of the largest message that is read. One that its store refuses becomes a dead letter.
    pub largest: usize,
    /// Fresh randomness: ids of messages are made of it.
    pub seed: u64,
}

impl Setup {
    /// The client id at the server.
    pub(crate) fn client_id(&self) -> String {
        match self.settings.client_id.as_str() {
            "" => trail::client_id(&self.broker, &self.name),
            written => written.to_owned(),
        }
    }

    /// The name in trails of a server that is no Postroad broker. Such servers have no names of their own, and `localhost` is
    /// another one at each site.
    pub(crate) fn foreign_server(&self) -> String {
        if let Some(name) = &self.settings.server_name {
            return format!(">{name}");
        }
        let first = self.settings.address.first().and_then(|address| self.settings.endpoint(address).ok());
        format!("{}>{}", self.broker, first.map(|endpoint| endpoint.authority()).unwrap_or_default())
    }

    /// Milliseconds before a rule that has failed so often in a row is tried again.
    pub(crate) fn pause(&self, failures: u32) -> u64 {
        let backoff = &self.settings.backoff;
        backoff.delay_ms(failures, u32::MAX / 2).unwrap_or(backoff.max)
    }
}

/// The status of a bridge. It outlasts its connections.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// Its state.
    pub state: LinkState,
    /// Since when it runs or does not, in monotonic milliseconds.
    pub since: u64,
    /// Why it does not run.
    pub reason: String,
    /// The latest trouble with a single message.
    pub warning: String,
    /// How the server has shortened or lost the MQTT session.
    pub session_warning: String,
    /// What is known about the server and MQTT's bridge bit.
    pub bridge_bit: BridgeBit,
    /// A test of that bit found no session, and has left an empty one.
    pub has_empty_session: bool,
    /// When it calls again, in monotonic milliseconds.
    pub next_call: Option<u64>,
    /// Its counters.
    pub counters: BridgeCounters,
    /// Its rules: first those that send, then those that fetch.
    pub flows: Vec<FlowStatus>,
    /// True if its connection is to end.
    pub is_stopping: bool,
    /// True if one message or a test of the bridge bit has ended the last connection. The server itself is well, then.
    pub has_culprit: bool,
}

/// The status of one rule.
#[derive(Clone, Debug, Default)]
pub struct FlowStatus {
    /// Messages that the server has not confirmed.
    pub given: u64,
    /// Why nothing crosses now.
    pub refused: String,
    /// The evidence about refused messages, between two connections.
    pub(crate) triage: Triage,
    /// The cost of its failed retries.
    pub(crate) budget: RetryBudget,
    /// Messages were under way when the last connection ended, so many times in a row.
    pub(crate) losses: u32,
}

/// Whether a server of MQTT 3.1.1 accepts the bridge bit. Some close the connection without a reply, as a server that restarts does too.
/// Without the bit a server sends messages back, so the bridge goes without it only if it fails between two logins that succeed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BridgeBit {
    /// No login has told anything yet.
    #[default]
    Untried,
    /// The last login had the bit, and failed.
    FailedOnce,
    /// The last two did. The next one tests whether the server is up.
    FailedTwice,
    /// The server has accepted that test, so the bit is tried again.
    Retrying,
    /// That has failed too.
    FailedRetry,
    /// The server accepts the bit.
    Accepted,
    /// The server accepts only logins without it.
    Refused,
}

impl BridgeBit {
    /// Whether the next login has the bit.
    pub(crate) const fn is_set(self) -> bool {
        matches!(self, Self::Untried | Self::FailedOnce | Self::Retrying | Self::Accepted)
    }

    /// The state after a login.
    pub(crate) const fn after_login(self, has_succeeded: bool) -> Self {
        match (self, has_succeeded) {
            (Self::Accepted, _) | (Self::Untried | Self::FailedOnce | Self::Retrying, true) => Self::Accepted,
            (Self::Refused, _) | (Self::FailedRetry, true) => Self::Refused,
            (Self::Untried, false) => Self::FailedOnce,
            (Self::FailedOnce, false) => Self::FailedTwice,
            (Self::FailedTwice, true) => Self::Retrying,
            (Self::Retrying, false) => Self::FailedRetry,
            (Self::FailedTwice | Self::FailedRetry, false) => Self::Untried,
        }
    }
}

/// A status that a connection writes and operators read.
#[derive(Clone, Debug, Default)]
pub struct SharedStatus(Arc<Mutex<Status>>);

impl SharedStatus {
    /// The status. Nothing may be waited for meanwhile.
    pub fn lock(&self) -> MutexGuard<'_, Status> {
        // Each field is whole by itself.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
