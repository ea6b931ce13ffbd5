//! The cause of a connection's end, which decides whether its unsettled deliveries are failed attempts (AK-5, AK-10).

use crate::broker::Broker;
use crate::client::redelivery::Return;
use crate::command::{ConnId, DisconnectCause};
use crate::effect::{Effect, Step};
use postroad_model::refusal::Refusal;

impl Broker {
    pub(crate) fn set_disconnect_cause(&mut self, conn: ConnId, cause: DisconnectCause) {
        if let Some(conn) = self.clients.conns.get_mut(&conn) {
            conn.disconnect_cause = cause;
        }
    }

    /// The disconnect cause that applies if this connection ends now.
    pub(crate) fn disconnect_cause(&self, conn: ConnId) -> DisconnectCause {
        if self.storage.state.is_stopping {
            return DisconnectCause::Broker;
        }
        self.clients.conns.get(&conn).map_or(DisconnectCause::Client, |conn| conn.disconnect_cause)
    }

    /// Closes a connection by the broker's decision.
    pub(crate) fn hang_up(&mut self, conn: ConnId, refusal: Refusal) {
        self.set_disconnect_cause(conn, DisconnectCause::Broker);
        self.storage.work.emit(Step(0), Effect::HangUp { conn, refusal });
    }
}

impl Return {
    /// How a delivery returns at the end of a connection with this cause.
    pub(crate) const fn caused_by(self, cause: DisconnectCause) -> Self {
        match (self, cause) {
            (Self::ConnectionLost { .. } | Self::LinkEnded, DisconnectCause::Broker) => Self::Interrupted,
            _ => self,
        }
    }

    /// With `persist_count_before_delivery`, an interrupted delivery shows in the count of every protocol.
    pub(crate) const fn counted_ahead(self, is_counted: bool) -> Self {
        if is_counted && matches!(self, Self::Interrupted) { Self::LinkEnded } else { self }
    }
}
