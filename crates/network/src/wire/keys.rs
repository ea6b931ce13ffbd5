//! The kind and name of each [`Key`] on the wire.

use crate::entry::{Key, Name};
use std::borrow::Cow;

/// The reserved broker names, or their prefixes, that stand for newer kinds of key.
mod reserved {
    pub(super) const SESSION: &str = "$client/";
    pub(super) const HOST: &str = "$host/";
    pub(super) const CAPABILITIES: &str = "$keeps";
    pub(super) const DEFINED: &str = "$link/";
    pub(super) const OWNER: &str = "$owner/";
    pub(super) const RETAINS: &str = "$retains";
    pub(super) const SUBSCRIPTION: &str = "$subscription/";
    pub(super) const TEMPORARY_QUEUE: &str = "$temp-queue/";
    pub(super) const TEMPORARY_TOPIC: &str = "$temp-topic/";
    pub(super) const VIRTUAL_QUEUE: &str = "$virtual/";
    pub(super) const QUEUE_PATTERN: &str = "$wildcard/";
    pub(super) const OFFERED: &str = "$offered/";
    pub(super) const ROLE: &str = "$role";
    pub(super) const WATCH: &str = "$watch/";
}

impl Key {
    /// The number of the key's kind on the wire, and the prefix of its name there.
    pub(super) const fn wire_kind(&self) -> (u8, &'static str) {
        match self {
            Self::Link(_) => (0, ""),
            Self::Queue(_) => (1, ""),
            Self::Topic(_) => (2, ""),
            Self::Channel(_) => (3, ""),
            Self::Awaited(_) => (4, ""),
            Self::Session(_) => (4, reserved::SESSION),
            Self::Host(_) => (4, reserved::HOST),
            Self::Capabilities => (4, reserved::CAPABILITIES),
            Self::Owner(_) => (4, reserved::OWNER),
            Self::Retains => (4, reserved::RETAINS),
            Self::Subscription(_) => (4, reserved::SUBSCRIPTION),
            Self::TemporaryQueue(_) => (4, reserved::TEMPORARY_QUEUE),
            Self::TemporaryTopic(_) => (4, reserved::TEMPORARY_TOPIC),
            Self::VirtualQueue(_) => (4, reserved::VIRTUAL_QUEUE),
            Self::QueuePattern(_) => (4, reserved::QUEUE_PATTERN),
            Self::Offered(_) => (4, reserved::OFFERED),
            Self::Defined(_) => (4, reserved::DEFINED),
            Self::Role => (4, reserved::ROLE),
            Self::Watch(_) => (4, reserved::WATCH),
            Self::Unknown { kind, .. } => (*kind, ""),
        }
    }

    /// The name on the wire, which operators also see in lists of the table. It is not meant to be parsed.
    #[must_use]
    pub fn wire_name(&self) -> Cow<'_, str> {
        match self.wire_kind() {
            (_, "") => Cow::Borrowed(self.name()),
            (_, prefix) => Cow::Owned([prefix, self.name()].concat()),
        }
    }

    pub(crate) fn wire_name_len(&self) -> usize {
        self.wire_kind().1.len() + self.name().len()
    }

    pub(super) fn from_wire(kind: u8, name: &str) -> Self {
        let unknown = || Self::Unknown { kind, name: name.into() };
        let behind = |prefix, key: fn(Name) -> Self| name.strip_prefix(prefix).map(|rest| key(rest.into()));
        match (kind, name) {
            (0, _) => Self::Link(name.into()),
            (1, _) => Self::Queue(name.into()),
            (2, _) => Self::Topic(name.into()),
            (3, _) => Self::Channel(name.into()),
            (4, _) if !name.starts_with('$') => Self::Awaited(name.into()),
            (4, reserved::CAPABILITIES) => Self::Capabilities,
            (4, reserved::RETAINS) => Self::Retains,
            (4, reserved::ROLE) => Self::Role,
            (4, _) => behind(reserved::SESSION, Self::Session)
                .or_else(|| behind(reserved::HOST, Self::Host))
                .or_else(|| behind(reserved::OWNER, Self::Owner))
                .or_else(|| behind(reserved::SUBSCRIPTION, Self::Subscription))
                .or_else(|| behind(reserved::TEMPORARY_QUEUE, Self::TemporaryQueue))
                .or_else(|| behind(reserved::TEMPORARY_TOPIC, Self::TemporaryTopic))
                .or_else(|| behind(reserved::VIRTUAL_QUEUE, Self::VirtualQueue))
                .or_else(|| behind(reserved::QUEUE_PATTERN, Self::QueuePattern))
                .or_else(|| behind(reserved::OFFERED, Self::Offered))
                .or_else(|| behind(reserved::WATCH, Self::Watch))
                .or_else(|| behind(reserved::DEFINED, Self::Defined))
                .unwrap_or_else(unknown),
            _ => unknown(),
        }
    }
}
