//! The rows of the tables, and the log of the rows that were tried.

use serde::{Serialize, Serializer};

/// The part of an address that a row looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    /// Table 1.
    Broker,
    /// Table 2.
    Queue,
    /// Table 3.
    Xmitq,
}

impl Part {
    /// As `explain` prints it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Broker => "broker part",
            Self::Queue => "queue part",
            Self::Xmitq => "xmitq",
        }
    }
}

macro_rules! rows {
    ($( $(#[$doc:meta])* $name:ident = $id:literal, $part:ident; )*) => {
        /// A row of tables 1 to 3, or a rule that decides before or instead of one.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Row { $( $(#[$doc])* $name, )* }

        impl Row {
            /// Every row, in the order in which they are tried.
            pub const ALL: &[Self] = &[$( Self::$name, )*];

            /// The id in the specification, such as `RES-B1`.
            #[must_use]
            pub const fn id(self) -> &'static str { match self { $( Self::$name => $id, )* } }

            /// The part of the address that it examines.
            #[must_use]
            pub const fn part(self) -> Part { match self { $( Self::$name => Part::$part, )* } }
        }
    };
}

rows! {
    /// No broker is written.
    B1 = "RES-B1", Broker;
    /// This broker.
    B2 = "RES-B2", Broker;
    /// A transmission queue of that name.
    B3 = "RES-B3", Broker;
    /// A broker alias for any member of the cluster.
    B4 = "RES-B4", Broker;
    /// A broker alias for this broker.
    B5 = "RES-B5", Broker;
    /// A broker alias for another broker.
    B6 = "RES-B6", Broker;
    /// A queue of that name.
    B7 = "RES-B7", Broker;
    /// A remote queue or a template of that name.
    B8 = "RES-B8", Broker;
    /// An alias of that name, or nothing.
    B9 = "RES-B9", Broker;
    /// A broker, but no queue.
    NoQueue = "RES-1", Broker;
    /// A queue.
    L1 = "RES-L1", Queue;
    /// A channel.
    L2 = "RES-L2", Queue;
    /// A transmission queue.
    L3 = "RES-L3", Queue;
    /// A template.
    L4 = "RES-L4", Queue;
    /// An alias of a queue or channel.
    L5 = "RES-L5", Queue;
    /// An alias of a remote queue.
    L6 = "RES-L6", Queue;
    /// A queue that another broker advertises.
    L7 = "RES-L7", Queue;
    /// A remote queue.
    L8 = "RES-L8", Queue;
    /// A remote queue that leads back here.
    L9 = "RES-L9", Queue;
    /// A broker alias.
    L10 = "RES-L10", Queue;
    /// An alias of nothing.
    L11 = "RES-L11", Queue;
    /// An alias of what can't have one.
    L12 = "RES-L12", Queue;
    /// Nothing, and first use may create it.
    L13 = "RES-L13", Queue;
    /// Nothing.
    L14 = "RES-L14", Queue;
    /// Consuming is possible only at the broker that has the queue.
    NotLocal = "RES-2", Queue;
    /// A message that arrives keeps its destination.
    Renamed = "ARR-4", Queue;
    /// The rule for reply-to addresses.
    Reply = "RPL-1", Queue;
    /// A topic object, whose topic string goes before what is written.
    Object = "TO-2", Queue;
    /// A topic that has no channel.
    Topic = "TT-3", Queue;
    /// A filter for topics.
    Filter = "WC-1", Queue;
    /// A broker alias that another broker advertises.
    AdvertisedAlias = "RES-L15", Broker;
    /// The written transmission queue.
    X1 = "RES-X1", Xmitq;
    /// Nothing of the written name.
    X2 = "RES-X2", Xmitq;
    /// No queue of the written name, but something else.
    X3 = "RES-X3", Xmitq;
    /// An ordinary queue of the written name.
    X4 = "RES-X4", Xmitq;
    /// The transmission queue with the broker's name.
    X5 = "RES-X5", Xmitq;
    /// Something else with the broker's name.
    X6 = "RES-X6", Xmitq;
    /// A way that neighbours told.
    X7 = "RES-X7", Xmitq;
    /// The default transmission queue.
    X8 = "RES-X8", Xmitq;
    /// A default that is no transmission queue.
    X9 = "RES-X9", Xmitq;
    /// No default.
    X10 = "RES-X10", Xmitq;
}

impl Serialize for Row {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

/// Receives the rows that were tried. `()` ignores them at no cost; a `Vec<Tried>` keeps them.
pub trait Log {
    /// `row` was tried with the object `name`.
    fn tried(&mut self, row: Row, name: &str, matched: bool);
}

impl Log for () {
    #[inline(always)]
    fn tried(&mut self, _: Row, _: &str, _: bool) {}
}

/// One entry of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tried {
    /// The row.
    pub row: Row,
    /// The name that was looked up.
    pub name: String,
    /// Whether it matched.
    pub matched: bool,
}

impl Log for Vec<Tried> {
    fn tried(&mut self, row: Row, name: &str, matched: bool) {
        self.push(Tried { row, name: name.to_owned(), matched });
    }
}
