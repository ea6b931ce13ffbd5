//! Headers, options and names of other brokers that have no effect here. Releases accept them, so each gets a warning (DIA-8).

mod message;
mod names;

pub use message::of_message;
pub(crate) use message::{is_doubtful_annotation, is_doubtful_property};
pub use names::{UNSEEN, of_identifier, of_source, of_target};

/// The name of a header or an option, and the way to get its effect.
pub type Advice = (&'static str, &'static str);

/// The advice for a virtual host of RabbitMQ.
pub const VIRTUAL_HOSTS: &str =
    "virtual hosts are not supported: use name prefixes, or run one broker per virtual host";
/// The advice for a consumer that wants none of its own messages from a queue or a shared subscription.
pub const NO_LOCAL: Advice = (
    "no-local",
    "this option applies only to unshared topic subscriptions: set a property on the messages, and use a selector",
);
const CONVERT: &str = "message bodies are not converted: encode the body in the application and send bytes";

/// The subjects of which the log has warned for one connection.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Vec<&'static str>);

impl Warnings {
    /// Whether the log has yet to warn of this subject. From now on it has.
    pub fn is_first(&mut self, subject: &'static str) -> bool {
        let is_first = !self.0.contains(&subject);
        self.0.extend(is_first.then_some(subject));
        is_first
    }

    /// Names a header without effect in the log, once.
    #[cold]
    pub fn warn(&mut self, peer: &str, client: &str, (header, advice): Advice) {
        if self.is_first(header) {
            tracing::warn!(%peer, %client, header, advice, "a client uses a header, option or name that has no effect here");
        }
    }
}
