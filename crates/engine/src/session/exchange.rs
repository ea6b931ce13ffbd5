//! Messages of QoS 2: each packet id is open from the step that stores or removes its message until both ends have forgotten it.

use crate::command::{ConnId, ConsumerKey, ProducerKey, Settlement};
use crate::effect::Effect;
use crate::session::SessionEvent;
use crate::session::manager::SessionManager;
use postroad_model::message::Incoming;
use postroad_record::{SessionChange, SessionKey};

/// Packet ids that a session may have open also while the memory for clients is used up.
const FEW_OPEN: usize = 64;

impl SessionManager<'_> {
    /// Takes a message, unless its packet id is open with the same checksum: then it is a repeated one. A client that has
    /// lost its memory uses open packet ids for other messages.
    pub(super) fn publish(
        &mut self,
        (conn, key): (ConnId, SessionKey),
        (producer, tag): (ProducerKey, u64),
        (id, checksum): (u16, u32),
        message: Box<Incoming>,
    ) {
        let known = self.session(key).and_then(|session| session.taken.get(&id).copied());
        if known == Some(checksum) {
            return self.broker.accept_repeated(producer, tag);
        }
        let has_many =
            known.is_none() && self.session(key).is_some_and(|session| session.taken.len() >= FEW_OPEN);
        if has_many && let Err(refusal) = self.state().check_room_in_session() {
            // The client comes back, releases what is open, and sends this again. Nothing may overtake it.
            self.broker.close_producer_quietly(producer);
            self.broker.set_disconnect_cause(conn, crate::command::DisconnectCause::Broker);
            let work = &mut self.broker.storage.work;
            return work.emit(work.latest_step(), Effect::HangUp { conn, refusal });
        }
        self.change(key, SessionChange::Taken { id, checksum });
        if !self.broker.publish(producer, tag, message, false) {
            self.change(key, SessionChange::Released { id });
        }
    }

    pub(super) fn release(&mut self, (conn, key): (ConnId, SessionKey), id: u16) {
        if self.session(key).is_some_and(|session| session.taken.contains_key(&id)) {
            self.change(key, SessionChange::Released { id });
        }
        self.tell(conn, SessionEvent::Released { id });
    }

    pub(super) fn receive(
        &mut self,
        (conn, key): (ConnId, SessionKey),
        (consumer, tag): (ConsumerKey, u64),
        id: u16,
    ) {
        self.broker.settle(consumer, tag, tag, Settlement::Accepted, false);
        self.change(key, SessionChange::Owes { id });
        self.tell(conn, SessionEvent::Received { id });
    }

    pub(super) fn complete(&mut self, (conn, key): (ConnId, SessionKey), id: u16) {
        if self.session(key).is_some_and(|session| session.owed.contains(&id)) {
            self.change(key, SessionChange::Completed { id });
        }
        self.tell(conn, SessionEvent::Completed { id });
    }
}
