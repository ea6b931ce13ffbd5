//! Entries of the table, as brokers tell them to each other.

use crate::capabilities::Capabilities;
use crate::ownership::Statement;
use crate::register::Subscription;
use crate::role::{Role, Watch};
use crate::session::SessionClaim;
use crate::wire::{Encoded, Form};
use postroad_model::definition::{Border, Direction, LinkLimits, LinkSettings};
use postroad_model::id::BrokerId;
use postroad_model::settings::Advertisement;
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

/// A name that many entries share.
pub type Name = Arc<str>;

/// Maximum number of selectors in one entry. An entry with more matches every message.
pub const MAX_SELECTORS: usize = 16;

/// Maximum size of all selectors in one entry, in bytes. An entry with more matches every message.
pub const MAX_SELECTOR_BYTES: usize = 4_096;

/// The same for the entry of a queue, whose selectors are not counted. A broker of release 115e5c04 keeps to the two limits above.
pub const MAX_QUEUE_SELECTOR_BYTES: usize = 256 * 1024;

/// Maximum size of the names of all joins in one entry, in bytes.
pub const MAX_COPY_BYTES: usize = 64 * 1024;

/// The subject of an entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    /// A link of the broker that publishes the entry. The name is unique at that broker.
    Link(Name),
    /// Consumers of a queue.
    Queue(Name),
    /// Subscribers of a topic string, or of a filter with wildcards.
    Topic(Name),
    /// Subscribers of the channel of that name, and whether it receives from neighbours (INT-3).
    Channel(Name),
    /// The claim to the MQTT session with this client id.
    Session(Name),
    /// The broker advertises the queue, alias, remote queue or broker alias of this name.
    Host(Name),
    /// The broker keeps publications, gives receipts and agrees on owners. ActiveMQ lacks this entry.
    Capabilities,
    /// The broker's [`Statement`] about the owners of the queue of this name.
    Owner(Name),
    /// The broker accepts retained publications.
    Retains,
    /// The definition of the network subscription with this id.
    Subscription(Name),
    /// The broker has the temporary queue of this name, which lacks the prefix `$tmp.`.
    TemporaryQueue(Name),
    /// The same for a temporary topic.
    TemporaryTopic(Name),
    /// The broker has this queue of a virtual topic for its own clients, and wants the others to fill it.
    VirtualQueue(Name),
    /// Consumers of all queues that match this wildcard.
    QueuePattern(Name),
    /// The broker has this queue, and a wildcard at another broker matches it.
    Offered(Name),
    /// The broker is a leaf, or a hub of leaves.
    Role,
    /// The broker is a leaf that uses this queue, session or subscription, and needs the entries about it.
    Watch(Name),
    /// Publications are kept for durable subscriptions at the broker of that name, also while it is away.
    Awaited(Name),
    /// The broker has defined a link of this name, which may be down.
    Defined(Name),
    /// An entry of a newer release. It is stored and passed on.
    Unknown {
        /// Its kind on the wire.
        kind: u8,
        /// Its name on the wire.
        name: Name,
    },
}

impl Key {
    /// The name or id of the subject. It is empty for entries about the broker itself.
    #[must_use]
    pub fn name(&self) -> &Name {
        static NONE: LazyLock<Name> = LazyLock::new(Name::default);
        match self {
            Self::Link(name)
            | Self::Queue(name)
            | Self::Topic(name)
            | Self::Channel(name)
            | Self::Session(name)
            | Self::Host(name)
            | Self::Owner(name)
            | Self::Subscription(name)
            | Self::TemporaryQueue(name)
            | Self::TemporaryTopic(name)
            | Self::VirtualQueue(name)
            | Self::QueuePattern(name)
            | Self::Offered(name)
            | Self::Watch(name)
            | Self::Awaited(name)
            | Self::Defined(name)
            | Self::Unknown { name, .. } => name,
            Self::Capabilities | Self::Retains | Self::Role => &NONE,
        }
    }

    /// Whether the entry names users or client ids. A broker may withhold it, or its content, from a neighbour.
    #[must_use]
    pub const fn is_confidential(&self) -> bool {
        matches!(self, Self::Subscription(_) | Self::Session(_))
    }

    /// Whether the entry's value is [`Value::Wanted`].
    pub(crate) const fn is_demand(&self) -> bool {
        matches!(
            self,
            Self::Queue(_)
                | Self::Topic(_)
                | Self::Channel(_)
                | Self::QueuePattern(_)
                | Self::VirtualQueue(_)
                | Self::TemporaryQueue(_)
                | Self::TemporaryTopic(_)
        )
    }

    /// How far the entry goes.
    #[must_use]
    pub const fn reach(&self) -> Reach {
        match self {
            Self::Channel(_) => Reach::Near,
            _ => Reach::Wide,
        }
    }
}

/// How far an entry is copied. Each reach has its own table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// To every broker: neighbours pass it on.
    Wide,
    /// To direct neighbours.
    Near,
}

/// The value of an entry. `Value::from` creates the variants that hold an [`Encoded`] type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// For [`Key::Link`].
    Link(Arc<LinkState>),
    /// For the keys of queues, topics and channels, including patterns, virtual queues and temporary destinations.
    Wanted(Wanted),
    /// For [`Key::Offered`] and [`Key::Defined`], and for [`Key::Host`] with the default [`Advertisement`].
    Present,
    /// For any other [`Key::Host`].
    Host(Encoded<Advertisement>),
    /// For [`Key::Awaited`].
    Awaited(Encoded<Awaited>),
    /// For [`Key::Capabilities`].
    Capabilities(Encoded<Capabilities>),
    /// For [`Key::Owner`].
    Owner(Encoded<Statement>),
    /// For [`Key::Retains`].
    Retains(Encoded<Retains>),
    /// For [`Key::Role`].
    Role(Encoded<Role>),
    /// For [`Key::Session`].
    Session(Encoded<SessionClaim>),
    /// For [`Key::Subscription`].
    Subscription(Encoded<Subscription>),
    /// For [`Key::Watch`].
    Watch(Encoded<Watch>),
    /// For [`Key::Unknown`], and any value that this release can't read. It is passed on unchanged.
    Unknown(Encoded<()>),
}

/// The value of [`Key::Awaited`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Awaited {
    /// The next hops, by name, of replaced routes to the awaited broker on which publications may still wait.
    pub old_routes: Box<[Name]>,
}

/// The value of [`Key::Retains`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retains {
    /// When it changes, peers send their retained publications again.
    pub revision: u32,
}

/// A link that is up, as seen from one end. Ways use it only while both ends publish it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkState {
    /// The broker at the other end.
    pub to: BrokerId,
    /// Whether messages cross from this end to the other.
    pub sends: bool,
    /// Its cost, where an ordinary link costs 1.
    pub cost: u16,
    /// Whether longer ways have a lower priority.
    pub hop_priority: bool,
    /// Its filters and hop limits.
    pub limits: LinkLimits,
    /// The demand that this end lets through, in both directions.
    pub border: Border,
}

impl LinkState {
    /// The state of a link with these settings that is connected to the broker `to`.
    #[must_use]
    pub fn new(to: BrokerId, settings: &LinkSettings) -> Self {
        Self {
            to,
            sends: settings.direction != Direction::In,
            cost: settings.cost.max(1),
            hop_priority: settings.hop_priority,
            limits: settings.limits(),
            border: Border::default(),
        }
    }

    /// The same with a border.
    #[must_use]
    pub fn with_border(self, border: Border) -> Self {
        Self { limits: self.limits.narrowed_by(&border.receive), border, ..self }
    }
}

/// The consumers of a destination at one broker. The entry is withdrawn when the last one leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Number of consumers that count as demand.
    pub consumers: u32,
    /// Whether one of them is a durable subscription, which needs messages while it is offline. For queues: whether they are exclusive.
    pub durable: bool,
    /// For channels: whether `can_receive` is set. For queue wildcards: whether a consumer may receive all that match.
    pub can_receive: bool,
    /// For queues: the joins and subscriptions that fill it, sorted. This crate does not interpret their names.
    pub copies: Box<[Name]>,
    /// For queues: whether a consumer has credit and nothing to do. For topics, see [`Self::names_open_channel`].
    pub idle: bool,
    /// For ActiveMQ: the shortest paths to its consumers. Each has a line for each broker, with the id that ActiveMQ knows it by, and
    /// begins with the broker that has the entry.
    pub paths: Box<[Name]>,
    /// Selectors of the consumers. Empty: every message is wanted.
    selectors: Box<[Name]>,
}

impl Wanted {
    /// Demand of `consumers` consumers. Leave `selectors` empty if one of them has no selector.
    #[must_use]
    pub fn new(consumers: u32, selectors: impl IntoIterator<Item = Name>) -> Self {
        Self::within(consumers, selectors, (MAX_SELECTORS, MAX_SELECTOR_BYTES))
    }

    /// The same for a queue. A message that goes to the wrong consumers has to come back, so far more selectors are told.
    #[must_use]
    pub fn of_queue(consumers: u32, selectors: impl IntoIterator<Item = Name>) -> Self {
        Self::within(consumers, selectors, (usize::MAX, MAX_QUEUE_SELECTOR_BYTES))
    }

    fn within(
        consumers: u32,
        selectors: impl IntoIterator<Item = Name>,
        (most, most_bytes): (usize, usize),
    ) -> Self {
        let (mut distinct, mut bytes) = (BTreeSet::new(), 0);
        for selector in selectors {
            let length = selector.len();
            bytes += if distinct.insert(selector) { length } else { 0 };
            if distinct.len() > most || bytes > most_bytes {
                distinct.clear();
                break;
            }
        }
        Self {
            consumers,
            durable: false,
            can_receive: true,
            copies: Box::default(),
            idle: false,
            paths: Box::default(),
            selectors: distinct.into_iter().collect(),
        }
    }

    /// The same for a queue that these joins fill. Those beyond [`MAX_COPY_BYTES`] are left out.
    #[must_use]
    pub fn with_copies(self, copies: impl IntoIterator<Item = Name>) -> Self {
        let mut bytes = 0;
        let fits = |copy: &Name| {
            bytes += copy.len() + 5;
            bytes <= MAX_COPY_BYTES
        };
        Self { copies: BTreeSet::from_iter(copies).into_iter().take_while(fits).collect(), ..self }
    }

    /// The same with another value of `can_receive`.
    #[must_use]
    pub fn with_can_receive(self, can_receive: bool) -> Self {
        Self { can_receive, ..self }
    }

    /// The selectors of the consumers, sorted. Empty: every message is wanted.
    #[must_use]
    pub const fn selectors(&self) -> &[Name] {
        &self.selectors
    }
}

/// The approximate encoded size of an entry, in bytes.
pub(crate) fn size(key: &Key, value: Option<&Value>) -> usize {
    let body = match value.map(Value::form) {
        Some(Form::Link(link)) => {
            let limits = &link.limits;
            let patterns = limits.include.iter().chain(&limits.r#static).chain(&limits.exclude);
            let Border { receive, send, filters } = &link.border;
            let rules = [receive, send, filters].into_iter().flat_map(|rules| &rules.0);
            let patterns = patterns.chain(rules.map(|rule| &rule.pattern));
            40 + patterns.map(|pattern| pattern.pattern.len() + 8).sum::<usize>()
        }
        Some(Form::Demand(wanted)) => {
            8 + wanted
                .selectors()
                .iter()
                .chain(&wanted.copies)
                .chain(&wanted.paths)
                .map(|s| s.len() + 5)
                .sum::<usize>()
        }
        None => 1,
    };
    // `{}` decodes to a whole statement, so it counts like the shortest one that a broker writes.
    let least = if matches!(value, Some(Value::Owner(_))) { 180 } else { 0 };
    key.wire_name_len() + 16 + body.max(least)
}
