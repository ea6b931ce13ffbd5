//! The user id that a message states: consumers authorise by it, so it must be the sender's own (AU-17).

use super::company::{DIRECTORY_USER, TOKEN_USER};
use crate::state::State;
use postroad_amqp_codec::message::{ValueRef, map_entries};
use postroad_model::login::user_name;
use postroad_model::mention::Mention;
use postroad_model::message::Message;
use postroad_model::refusal::{Code, Refusal};

impl State {
    /// Refuses a message that states another user than this principal's. STOMP has no field for the user id, so its
    /// consumers read the property `user-id`.
    pub(crate) fn check_stated_user(&self, principal: &str, message: &Message) -> Result<(), Refusal> {
        let user = user_name(principal);
        // Some clients write an empty id for none.
        let is_own = |id: &[u8]| {
            id.is_empty() || str::from_utf8(id).is_ok_and(|id| id == user || self.is_login_name(user, id))
        };
        let is_id = |key: &str| key == "JMSXUserID" || key == "user-id";
        // A key may be repeated, and consumers differ in the value that they take.
        let properties = map_entries(message.application_properties()).into_iter().flatten().flatten();
        let mut ids = properties.filter(|entry| entry.key.as_str().is_some_and(is_id));
        let are_own =
            ids.all(|entry| match ValueRef::read(&mut postroad_amqp_codec::Reader::new(entry.value)) {
                Ok(ValueRef::Null) => true,
                Ok(ValueRef::Binary(id)) => is_own(id),
                Ok(value) => value.as_str().is_some_and(|id| is_own(id.as_bytes())),
                Err(_) => false,
            });
        if are_own && message.user_id().is_none_or(is_own) {
            return Ok(());
        }
        let text = format!(
            "the message's user-id {}: omit it, or set it to the authenticated user",
            Mention::ExpectedUser(user)
        );
        Err(Refusal::new(Code::NotAuthorized, "user-id", text))
    }

    /// Whether an id is an external user's name without its prefix, and no local user has that name.
    fn is_login_name(&self, user: &str, id: &str) -> bool {
        let is_plain = user.strip_prefix(TOKEN_USER) == Some(id)
            || user.strip_prefix(DIRECTORY_USER).is_some_and(|name| name == id.to_lowercase());
        is_plain && self.local_groups(id).is_none()
    }
}
