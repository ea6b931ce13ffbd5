//! Checks of a message by itself, which [`admit`](super) makes.

use crate::state::State;
use crate::store::Store;
use crate::store::message_ids::MAX_KNOWN_ID;
use postroad_model::refusal::{Code, Refusal};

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
            "the broker holds messages of {held} bytes, more than its memory of {memory}: send again when consumers \
             have taken some"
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

#[cold]
fn too_big(store: &Store, size: u64, limit: u64) -> Refusal {
    let text = format!("the message has {size} bytes, '{}' takes at most {limit}", store.name);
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
        "'{}' recognises repeated messages by their message-id, which may have {MAX_KNOWN_ID} bytes, not {length}",
        store.name
    );
    Err(Refusal::new(Code::BadMessage, store.name.to_string(), text))
}
