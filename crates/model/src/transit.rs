//! Facts that brokers tell each other about a message that crosses a link. They travel beside the message, never
//! inside it.

use crate::definition::{Compression, Direction};
use crate::id::{BrokerId, Origin, WallMs};

use crate::provenance::Provenance;
use crate::report::ReportOptions;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Facts that neighbouring messages have in common: one value serves a whole run of them. Nothing that differs from
/// message to message may stand here, or each stored message would need a copy of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Transit {
    /// The brokers that the message came through, oldest first; never one twice.
    pub path: Vec<BrokerId>,
    /// Where an addressed message goes.
    pub destination: Option<Destination>,
    /// Broker and store where it was published, for people and archives.
    pub from: Option<Destination>,
    /// The user who published it.
    pub user: Option<String>,
}

/// A queue or a channel, and the broker that has it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Destination {
    /// Its name there.
    pub store: String,
    /// The broker's name.
    pub broker: String,
}

/// Facts that a message brings along over a link.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Carried {
    /// The origin; `None`: the sending store keeps no origins, and none is to be remembered.
    pub origin: Option<Origin>,
    /// Further stores that it may cross by joins; `None`: no limit (HOP-2).
    pub hops_left: Option<u8>,
    /// The stores that it came through by joins (LOOP-3), and its markers.
    pub provenance: Provenance,
    /// An archive join recorded it: whether it repeats an event (ARC-3).
    pub archived: Option<bool>,
    /// The facts that its neighbours share.
    pub transit: Option<Arc<Transit>>,
    /// Links that it crossed only because of subscribers, this one included, since a client or a join brought it (INT-3).
    pub interest_hops: u32,
    /// The reports that its sender still wants (RPT-1).
    pub report: ReportOptions,
    /// The name of its topic in the network, where the flow carries publications of many topics.
    pub topic: Option<String>,
    /// Its delivery count. See [`Carried::failed_attempts`].
    pub failed: u32,
    /// Those of them that count toward `max_delivery_attempts`.
    pub counted: u32,
    /// True if the queue that took it from a client recognises repeated message-ids (DUP-11).
    pub known_by_id: bool,
    /// Why it is a dead letter (OW-21).
    pub failure: Option<Box<Failure>>,
}

impl Carried {
    /// The attempts that have failed. A message that was only sent before a restart has a delivery count of 1,
    /// and a mark in its `report`.
    #[must_use]
    pub fn failed_attempts(&self) -> u32 {
        self.failed.saturating_sub(self.report.is_maybe_sent().into())
    }
}

/// The part of a dead letter's header that means the same at every broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// The code of the reason.
    pub reason: String,
    /// The queue or topic that the message was for.
    pub dest: String,
    /// The reason in a sentence.
    pub text: String,
    /// When it became a dead letter.
    pub time: WallMs,
    /// How often it has become one.
    pub count: u32,
    /// Its expiry time before that; 0: none.
    pub expires: WallMs,
}

/// The description that a broker gives of itself when a link is connected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// Its name, unique in its network.
    pub name: String,
    /// Its id, made with its data folder.
    pub id: BrokerId,
    /// A number that rises with each start.
    pub incarnation: u64,
    /// The link's name at the broker that calls.
    pub link: String,
    /// Which way messages cross, as this broker defines the link.
    pub direction: Direction,
    /// The time of its clock, in milliseconds since 1970.
    pub time: WallMs,
    /// Its part in routing.
    pub role: LinkRole,
    /// The generation of its data.
    pub generation: Generation,
    /// The latest generation that it knows of the broker at the other end, if that is above 0.
    pub peer_generation: Option<(BrokerId, Generation)>,
    /// How it uses the connection; `None` for ActiveMQ.
    pub line: Option<LineTerms>,
}

/// The settings of a link's connection. An auto-created link takes them from its peer (LNK-28).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LineTerms {
    /// The heartbeat interval in milliseconds.
    pub heartbeat: u64,
    /// The milliseconds of silence after which the peer counts as down.
    pub dead: u64,
    /// When this end compresses. `None`: never, but the peer may.
    pub compression: Option<Compression>,
    /// The bytes that this end sends per second at most.
    pub bandwidth: Option<u64>,
}

/// The generation of a broker's data. It rises when a replica takes over without the consent of the other members (DR-1).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// 0 until the first takeover.
    pub number: u64,
    /// The number, signed with the secret of the cluster that was replaced. Only its members can verify that.
    pub proof: String,
}

/// The part that a broker takes in routing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkRole {
    /// It has the network's whole table, and serves leaves.
    Router,
    /// It has a default route, and needs neighbours that are routers.
    Leaf,
    /// It says nothing, like ActiveMQ. It has the whole table, and can't serve leaves.
    Unannounced,
}

/// A flow that a broker wants to send on: the messages of one of its queues, in one order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlowRequest {
    /// Its name, unique among the flows of its sender to this neighbour: that of the queue.
    pub name: String,
    /// Where its messages go; `None`: each one names its destination.
    pub target: Option<String>,
    /// The queue is forwarded on demand: it is made if it is not there, and so many messages of the flow may lie in it.
    pub window: Option<u32>,
    /// `window` counts only messages that wait at the receiver, and not those in flight.
    pub is_elastic: bool,
    /// Rises with each attach of the flow, so that a late one of an old line is recognised.
    pub attach: u64,
    /// The sender begins anew: the receiver forgets the numbers that it knows.
    pub anew: bool,
    /// The settings of a queue that is forwarded on demand.
    pub traits: QueueTraits,
}

/// The settings of a queue that hold on its messages' way, too. A broker in between gives them to the queue that it makes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueTraits {
    /// True if all messages are kept on disk.
    pub is_persistent: bool,
    /// True if all messages take one way.
    pub keeps_order: bool,
    /// The highest priority that is told apart; `None`: all are.
    pub max_priority: Option<u8>,
    /// The queue that takes expired messages.
    pub expiry_queue: Option<String>,
    /// Its redelivery settings as JSON; `None` if nobody has chosen them.
    pub redelivery: Option<String>,
}

/// The last numbers that the receiver of a flow has taken, when the flow is attached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowAnswer {
    /// The last number taken at all.
    pub seen: u64,
    /// The last number taken of a message that was on disk at the sender.
    pub stored: u64,
}

/// A durable subscription at an ActiveMQ neighbour, or behind it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignSubscription {
    /// Its topic or filter, by its name in the network.
    pub filter: String,
    /// Its client id, a line feed, and its name.
    pub owner: String,
    /// The brokers behind the neighbour on the way to it, by ActiveMQ's ids.
    pub behind: Vec<String>,
}
