//! Log lines about clients that break the rules: one for each connection, session, link or kind of refusal, never one
//! for each frame or message.

use crate::adapter::Adapter;
use postroad_amqp::{Error, PeerIncompatible, PeerMisbehaved};
use postroad_amqp_codec::{AmqpError, Value};
use postroad_model::refusal::{Code, Refusal};

impl Adapter {
    /// The log gets this once for each connection.
    #[cold]
    pub(crate) fn report_too_large(&mut self, bytes: usize) {
        if self.warnings.is_first("max-message-size") {
            let (peer, client) = self.who();
            tracing::warn!(%peer, %client, bytes, "a message was not delivered, because it exceeds the receiver's max-message-size");
        }
    }

    /// The connection is over by the client's fault.
    pub(crate) fn report_failed(&self, error: &Error) {
        // The refused login has been logged already, with its user and the reason.
        if matches!(error, Error::PeerIncompatible(PeerIncompatible::Authentication(_))) {
            return;
        }
        let (peer, client) = self.who();
        tracing::warn!(%peer, %client, %error, "connection closed after a client error");
    }

    /// A client logs in as one user, to act as another.
    pub(crate) fn report_other_identity(&self, user: &str, authzid: &str) {
        let (peer, reason) = (&self.who().0, "a user can't authenticate on behalf of another user");
        tracing::warn!(user, %peer, protocol = "amqp", reason, authzid, "login refused");
    }

    /// A session is over by the client's fault.
    pub(crate) fn report_session(&self, error: &PeerMisbehaved) {
        let (peer, client) = self.who();
        tracing::warn!(%peer, %client, %error, "session ended after a client error");
    }

    /// A link is over by the client's fault.
    pub(crate) fn report_link(&self, error: &PeerMisbehaved) {
        let (peer, client) = self.who();
        tracing::warn!(%peer, %client, %error, "link detached after a client error");
    }

    /// A link, or a connection, was not granted.
    pub(crate) fn report_refused(&self, what: &'static str, refusal: &Refusal) {
        let (peer, client) = self.who();
        if self.peer.is_some() {
            // The broker that sends on a flow reports why it waits, and comes again and again.
            tracing::debug!(%peer, %client, error = %refusal, "refused a peer's request to forward a queue");
            return;
        }
        tracing::warn!(%peer, %client, code = %refusal.code, error = %refusal, "{what} was refused");
    }

    /// A link was not granted, for what its attach says.
    pub(crate) fn report_bad_attach(&self, error: &AmqpError) {
        let (peer, client) = self.who();
        let (code, text) = (reason(error), error.description.as_deref().unwrap_or_default());
        tracing::warn!(%peer, %client, code, error = text, "link refused");
    }

    /// A message was not taken: the first on its link.
    pub(crate) fn report_rejected(&self, error: &AmqpError) {
        let (peer, client) = self.who();
        let (code, text) = (reason(error), error.description.as_deref().unwrap_or_default());
        tracing::warn!(
            %peer, %client, code, error = text,
            "message refused; further refusals on this link are counted but not logged"
        );
    }

    /// The engine ended a link.
    pub(crate) fn report_detached(&self, refusal: &Refusal) {
        let (peer, client) = self.who();
        let (code, error) = (refusal.code, refusal);
        // Actions of operators and of other clients are no fault of this one.
        if self.peer.is_some() {
            tracing::debug!(%peer, %client, %code, %error, "flow detached");
        } else if matches!(code, Code::Deleted | Code::Stolen) {
            tracing::info!(%peer, %client, %code, %error, "link detached");
        } else {
            tracing::warn!(%peer, %client, %code, %error, "link detached");
        }
    }
}

/// The stable code that an error carries.
fn reason(error: &AmqpError) -> &str {
    let info = error.info.as_ref();
    info.and_then(|info| info.get("reason")).and_then(Value::as_str).unwrap_or(error.condition.as_str())
}
