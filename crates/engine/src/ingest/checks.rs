//! Checks of a message by itself, which [`admit`](super) makes.

use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation;
use crate::state::State;
use crate::store::Store;
use crate::store::message_ids::MAX_KNOWN_ID;
use postroad_amqp_codec::Value;
use postroad_model::message::{Incoming, Message, bad_message};
use postroad_model::refusal::{Code, Refusal};

/// The message as `populate_user_id` stores it for this sender.
pub(crate) fn with_user_id(message: &Message, user: &str) -> Result<Message, Refusal> {
    let id = Some(user.to_owned().into());
    let mut message = message.with_properties(user.len(), |all| all.user_id = id).map_err(bad_message)?;
    // Some consumers would see the sender's property instead.
    for name in ["JMSXUserID", "user-id"] {
        if message.application_property(name).is_some() {
            message = message
                .with_application_property(name, Value::String(user.to_owned()))
                .map_err(bad_message)?;
        }
    }
    Ok(message)
}

impl Broker {
    /// Refuses a message that names another user than its sender's login (AU-17). This is the first
    /// check of a client's message: a later refusal may keep the message as a dead letter. Then `populate_user_id` applies.
    #[expect(clippy::inline_always, reason = "it saves copies of its result on the hot path")]
    #[inline(always)]
    pub(crate) fn check_user_id(&self, conn: ConnId, message: &mut Incoming) -> Result<(), Refusal> {
        if self.storage.state.knows_users() || !self.clients.checking_user_id.is_empty() {
            self.compare_user_id(conn, message)?;
        }
        if self.storage.state.settings.populate_user_id {
            self.populate_user_id(conn, message)
        } else {
            Ok(())
        }
    }

    #[inline(never)]
    fn populate_user_id(&self, conn: ConnId, incoming: &mut Incoming) -> Result<(), Refusal> {
        // An administrator's import restores the messages of other users.
        if incoming.import.is_none() || !self.storage.state.is_admin(self.user_of(conn)) {
            incoming.message = with_user_id(&incoming.message, self.name_of_user(conn))?;
        }
        Ok(())
    }

    #[inline(never)]
    fn compare_user_id(&self, conn: ConnId, Incoming { message, .. }: &Incoming) -> Result<(), Refusal> {
        if message.application_properties().is_empty() && message.user_id().is_none() {
            return Ok(());
        }
        let (state, client) = (&self.storage.state, &self.clients.open(conn)?.client);
        // Administrators, bridges and links pass on the messages of others, and `populate_user_id` corrects the id.
        let is_exempt = || {
            state.settings.populate_user_id
                || state.person(&client.user).is_none()
                || federation::recheck_login(state, conn).is_some()
        };
        match state.check_stated_user(&client.user, message) {
            Err(_) if !client.checks_user_id && is_exempt() => Ok(()),
            checked => checked,
        }
    }
}

impl State {
    /// The largest message that a store takes, in bytes.
    pub(crate) fn size_limit(&self, store: &Store) -> u64 {
        match store.max_message_size() {
            0 => self.settings.max_message_size,
            own => own.min(self.settings.max_message_size),
        }
    }

    /// Refuses what comes although the credit was taken back, once that is too much.
    pub(crate) fn check_memory(&self, store: &Store) -> Result<(), Refusal> {
        let (held, memory) = (self.bodies.resident(), self.settings.memory);
        if held <= memory.saturating_add(memory / 4) {
            return Ok(());
        }
        let text = format!(
            "message memory ({held} bytes) exceeds the broker's limit of {memory}: retry when consumers have caught up"
        );
        Err(Refusal::new(Code::LimitReached, store.name.to_string(), text))
    }

    /// Refuses a message above the limit.
    #[inline]
    pub(crate) fn check_size(&self, store: &Store, size: u64) -> Result<(), Refusal> {
        let limit = self.size_limit(store);
        if size <= limit { Ok(()) } else { Err(too_big(store, size, limit)) }
    }
}

/// Refuses every message of a queue with `put = false` (QU-21).
#[inline]
pub(crate) fn check_put(store: &Store) -> Result<(), Refusal> {
    if store.queue().is_none_or(|queue| queue.settings.put) { Ok(()) } else { Err(put_inhibited(store)) }
}

#[cold]
fn put_inhibited(store: &Store) -> Refusal {
    let text = format!("sending to queue '{}' is disabled: set its 'put' to true", store.name);
    Refusal::new(Code::PutInhibited, store.name.to_string(), text)
}

#[cold]
fn too_big(store: &Store, size: u64, limit: u64) -> Refusal {
    let text =
        format!("the message size ({size} bytes) exceeds the maximum for '{}' ({limit} bytes)", store.name);
    Refusal::new(Code::MsgTooBig, store.name.to_string(), text)
}

/// A store that recognises repeated message-ids keeps each of them in memory for hours or days.
///
/// # Errors
/// `BAD_MESSAGE` for a long one.
pub(crate) fn check_message_id(store: &Store, message_id: Option<&str>) -> Result<(), Refusal> {
    let length = message_id.map_or(0, str::len);
    if length <= MAX_KNOWN_ID || !message_id.is_some_and(|id| store.recognises(id)) {
        return Ok(());
    }
    let text = format!(
        "the message-id is too long for duplicate detection in '{}': {length} bytes, maximum {MAX_KNOWN_ID}",
        store.name
    );
    Err(Refusal::new(Code::BadMessage, store.name.to_string(), text))
}
