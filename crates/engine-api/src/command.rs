//! Commands: everything that the world tells the engine. A protocol adapter turns its protocol into these, and keeps
//! no state that the engine has.

use crate::session::SessionRequest;
use crate::watch::{ProducerLabel, Watch};
use crate::xa::XaOrder;
use bytes::Bytes;
use postroad_api as admin;
use postroad_model::address::Address;
use postroad_model::definition::Outlet;
use postroad_model::dialect::Source;
use postroad_model::id::BodyId;
use postroad_model::message::Incoming;
use postroad_model::refusal::Refusal;
use postroad_model::settings::{ExpiryPolicy, Start};
use postroad_model::transit::{Carried, FlowAnswer, FlowRequest, Hello};
use std::sync::Arc;

/// A client connection, numbered by the server; never reused while the broker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// A link of one connection, numbered by its protocol adapter. A number may be reused once the engine has been told of
/// the close and has answered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkNo(pub u32);

/// A producer's place in the engine, given in [`crate::Effect::ProducerOpened`]. Stale keys are recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerKey {
    /// The slot.
    pub index: u32,
    /// How often the slot was used before.
    pub generation: u32,
}

/// A consumer's place in the engine, given in [`crate::Effect::ConsumerOpened`]. Stale keys are recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConsumerKey {
    /// The slot.
    pub index: u32,
    /// How often the slot was used before.
    pub generation: u32,
}

/// A transaction, numbered by the engine in [`crate::Effect::Declared`]; never given twice while the broker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxnNo(pub u64);

/// The [`Client::protocol`] of a bridge of this broker. Its first refused message ends a producer, so that none overtakes it.
pub const BRIDGE_PROTOCOL: &str = "bridge";

/// A request that only a bridge of this broker may make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BridgeRequest {
    /// Attaches a consumer to a place that the bridge's definition names. Answer: `ConsumerOpened` or `LinkRefused`.
    Consume {
        /// Under which number.
        link: LinkNo,
        /// The place.
        outlet: Outlet,
    },
    /// Recomputes a producer's credit from the free capacity of its store. Answer: `ProducerCredit`, if it has changed.
    RefreshCredit {
        /// The producer.
        producer: ProducerKey,
    },
    /// As [`Command::Publish`], for a publication that other brokers have sent to the server. If links have carried it here, it is
    /// only confirmed, after `BridgeNews::Echo`.
    PublishUnlessCarried {
        /// The producer.
        producer: ProducerKey,
        /// The delivery's dense number on its link.
        tag: u64,
        /// The message. Its `to` is the address here.
        message: Box<Incoming>,
        /// Each broker that has sent it, with the [`Annotations::topology`](crate::Annotations::topology) of that delivery.
        senders: Vec<(String, std::num::NonZeroU64)>,
    },
    /// Asks where a rule resumes. Answer: `BridgeNews::Position`, if one is stored.
    LoadPosition {
        /// The link of the rule's producer.
        link: LinkNo,
        /// The rule's key.
        key: String,
    },
    /// Stores where a rule resumes. Not answered.
    StorePosition {
        /// The rule's key.
        key: String,
        /// The next offset of a stream. `None` stores the present time, unless the rule has a position.
        offset: Option<u64>,
    },
    /// The retained publication of a topic is to go. Not answered.
    ForgetRetained {
        /// The topic.
        topic: String,
    },
}

/// The client of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// The client id (AMQP container-id).
    pub id: String,
    /// The authenticated principal, `anonymous` if none. [`postroad_model::login::user_name`] gives its user.
    pub user: String,
    /// The peer's network address, for people.
    pub address: String,
    /// Its protocol, as a listener names it; empty for the broker's own clients.
    pub protocol: &'static str,
    /// A second connection with the same client id is to be refused (AM-2).
    pub sole: bool,
    /// Its messages are refused if their user id names another user (AU-17).
    pub checks_user_id: bool,
}

/// How long a temporary queue or topic lives: as long as the link that made it, and beyond that until this is so; never longer
/// than its connection (AMQP part 3, section 3.5.10).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lifetime {
    /// No longer.
    #[default]
    OnClose,
    /// No link sends to it or takes from it.
    OnNoLinks,
    /// Until it holds no message.
    OnNoMessages,
    /// Both.
    OnNoLinksOrMessages,
}

/// A new temporary queue or topic, as a link asks for it (ADR-9).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TemporaryNode {
    /// How long it lives.
    pub lifetime: Lifetime,
    /// Only its own connection consumes from it, as JMS demands.
    pub private: bool,
    /// Each of its consumers gets every message.
    pub is_topic: bool,
}

/// A link that made a temporary queue or topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maker {
    /// A producer.
    Producer(ProducerKey),
    /// A consumer.
    Consumer(ConsumerKey),
}

/// Settings that a client wants for a queue, if its use makes that queue (STOMP-15).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueArguments {
    /// Messages held at most, and whether further ones are refused; else the oldest go.
    pub capacity: Option<(u32, bool)>,
    /// Milliseconds that a message stays at most.
    pub ttl: Option<u64>,
    /// The queue for its dead letters, and for what time or capacity removes.
    pub dead_letters: Option<String>,
}

/// A message for several destinations: each gets a copy, or none does (DIA-3).
#[derive(Clone, Debug)]
pub struct CompositeSend {
    /// Which producer. It has no address of its own.
    pub producer: ProducerKey,
    /// The delivery's dense number on its link.
    pub tag: u64,
    /// One copy for each destination, which its `to` names.
    pub copies: Vec<Incoming>,
    /// A copy for a deleted temporary destination is dropped. Otherwise it fails the whole send (OW-3).
    pub skips_deleted_temporaries: bool,
    /// Identifies a send that its client repeats after a failover. Ignored in a transaction (OW-11).
    pub number: Option<SendNumber>,
    /// The sender has forgotten it.
    pub settled: bool,
    /// The transaction that it is sent in, if any.
    pub txn: Option<TxnNo>,
}

/// Where a producer sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProducerTarget {
    /// One address for all messages.
    Address(Address),
    /// The same, but no topic that nobody subscribes to while a queue has its name: somebody meant the queue.
    Heard(Address),
    /// Each message names its own in `to` (anonymous relay).
    PerMessage,
    /// A new temporary queue or topic.
    Temporary(TemporaryNode),
    /// The same with a name that the client chose. It has a colon, and stands behind `$tmp.` (OW-9).
    NamedTemporary(TemporaryNode, String),
}

impl ProducerTarget {
    /// The address, if all messages have one.
    #[must_use]
    pub const fn address(&self) -> Option<&Address> {
        match self {
            Self::Address(address) | Self::Heard(address) => Some(address),
            Self::PerMessage | Self::Temporary(_) | Self::NamedTemporary(..) => None,
        }
    }
}

/// Where a consumer reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsumerSource {
    /// A queue, channel, topic or native named object.
    Address(Address),
    /// A new temporary queue or topic.
    Temporary(TemporaryNode),
    /// Several destinations, or all queues that match a wildcard. They share one credit and one sequence of delivery numbers
    /// (DIA-2, DIA-3).
    Composite(Vec<Source>),
}

/// How a durable subscription expires (AM-6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expiry {
    /// When that begins.
    pub policy: ExpiryPolicy,
    /// Seconds that it then waits for a consumer.
    pub timeout: u32,
}

/// How a consumer wants to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSpec {
    /// Where.
    pub source: ConsumerSource,
    /// Only what matches; the text of a selector.
    pub selector: Option<String>,
    /// Leaves out what the same client published (AM-10).
    pub no_local: bool,
    /// A new subscription does not begin with the retained publications.
    pub skips_retained: bool,
    /// It also gets the earlier ones that `retain_count` keeps (POL-14).
    pub is_retroactive: bool,
    /// Looks without taking (QU-2).
    pub browse: bool,
    /// The address must exist: nothing is auto-created for this consumer.
    pub must_exist: bool,
    /// Deliveries are finished when sent.
    pub presettled: bool,
    /// A durable subscription of this name, owned by the client (AM-5).
    pub durable: Option<String>,
    /// If the address turns out to be a queue, the consumer reads that, and needs no durable subscription (AM-5).
    pub may_be_queue: bool,
    /// Other consumers share the subscription (AM-4).
    pub sharing: Option<Sharing>,
    /// Treatment of a durable subscription that exists with another definition.
    pub if_other: IfOther,
    /// How a durable expires.
    pub expiry: Expiry,
    /// Where a durable begins when it is created; `None` means `new`.
    pub start: Option<Start>,
    /// Consumer priority (AM-17).
    pub priority: i32,
    /// While a queue has such consumers, the first of them gets all its messages (OW-6).
    pub exclusive: bool,
    /// The client acknowledges seldom. It may hold as many deliveries as a transaction takes, whatever `max_window` says (OW-5).
    pub holds_many: bool,
    /// The prefetch that the client has declared, or 0. `max_pending` counts beyond it (LIM-2).
    pub prefetch: u32,
    /// The queue is to get the publications of this topic from now on, if nothing fills it yet (OW-14).
    pub virtual_topic: Option<String>,
    /// A named object that is consumed instead of `source`, if it exists ([`Source::named_object`]).
    pub named_object: Option<Box<Address>>,
    /// The client's name for the consumer, for advisories (OW-20).
    pub label: Option<Arc<str>>,
    /// When the consumer excludes those of other connections from its queue (AM-19).
    pub sole: Sole,
    /// A browser starts behind the message with this priority and event id, and also sees later arrivals (AM-20).
    pub browse_after: Option<(u8, u64)>,
    /// The consumer is detached when it gives credit while its queue is paused (AM-22).
    pub fails_if_paused: bool,
}

/// When a consumer excludes those of other connections from its queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sole {
    /// Never.
    #[default]
    Never,
    /// If the queue has the setting `exclusive`.
    IfExclusive,
    /// Always.
    Always,
}

/// A subscription whose consumers compete for its messages (AM-4). It ends with the last of them, unless it is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharing {
    /// Its name.
    pub name: String,
    /// All clients share it by its name; else those with the same client id.
    pub global: bool,
}

/// Treatment of a durable subscription that exists with another topic, selector or no-local (AM-11).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IfOther {
    /// Replace it, and delete its backlog, as JMS wants.
    #[default]
    Redefine,
    /// A consumer without a selector takes it as it is, any other is refused.
    Keep,
    /// The consumer is refused, and told what a change would delete.
    Refuse,
}

impl ConsumerSpec {
    /// A consumer of `source` that takes every message and settles it, at priority 0.
    pub fn new(source: ConsumerSource) -> Self {
        Self {
            source,
            selector: None,
            no_local: false,
            skips_retained: false,
            is_retroactive: false,
            browse: false,
            must_exist: false,
            presettled: false,
            durable: None,
            may_be_queue: false,
            sharing: None,
            if_other: IfOther::Redefine,
            expiry: Expiry::default(),
            start: None,
            priority: 0,
            exclusive: false,
            holds_many: false,
            prefetch: 0,
            virtual_topic: None,
            named_object: None,
            label: None,
            sole: Sole::Never,
            browse_after: None,
            fails_if_paused: false,
        }
    }

    /// The same for the destinations that a name in ActiveMQ's syntax lists.
    #[must_use]
    pub fn of_sources(sources: Vec<Source>) -> Self {
        match <[Source; 1]>::try_from(sources) {
            Ok([only]) if only.is_queue_pattern => Self::new(ConsumerSource::Composite(vec![only])),
            Ok([Source { address, virtual_topic, named_object, .. }]) => {
                Self { virtual_topic, named_object, ..Self::new(ConsumerSource::Address(address)) }
            }
            Err(several) => Self::new(ConsumerSource::Composite(several)),
        }
    }
}

/// The outcome of a delivery, as its consumer says (AK-2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Settlement {
    /// Finished.
    Accepted,
    /// Back, not counted.
    Released,
    /// Back, counted if it failed, not to this consumer again if undeliverable here.
    Modified {
        /// Counts as a failed attempt.
        failed: bool,
        /// Not to be offered to this consumer again.
        undeliverable_here: bool,
        /// Annotations for whoever gets it next, as a map of AMQP (part 3, section 3.4.5).
        annotations: Option<Bytes>,
    },
    /// To the dead-letter queue at once.
    Rejected {
        /// The consumer's words, if it gave any.
        reason: Option<String>,
    },
}

/// The end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnEnd {
    /// All of it becomes true.
    Commit,
    /// None of it does.
    RollBack,
}

/// A commit with the outcomes that it makes final.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// On which connection.
    pub conn: ConnId,
    /// The link of its coordinator.
    pub link: LinkNo,
    /// The delivery that asks for it.
    pub tag: u64,
    /// Which transaction.
    pub txn: TxnNo,
    /// Deliveries that are accepted: their consumer, the first number and the last.
    pub accepted: Vec<(ConsumerKey, u64, u64)>,
}

/// By this a message is known when its client sends it again (OW-11).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendNumber {
    /// The client's name for the producer, which no other producer of its user has.
    pub producer: String,
    /// Rises by one with each message of the producer.
    pub sequence: u64,
}

/// A client says who it is, on a connection that may serve one client after another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignOn {
    /// The client id.
    pub id: String,
    /// No other connection may have it (AM-2).
    pub sole: bool,
    /// The client keeps this name when it connects again. Its user's earlier connection with the name ends (OW-10).
    pub token: String,
}

/// How a consumer ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseMode {
    /// The consumer leaves, a durable subscription stays (detach).
    Detach,
    /// A durable subscription ends with it (close).
    Close,
    /// The consumer leaves, and a durable subscription begins to expire: its policy says so.
    Expire,
}

/// The way in which deliveries without outcome come back from a consumer that leaves in order (AM-14).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leftover {
    /// Released: the client detached, and so gave back what it had not used.
    Released,
    /// Flagged as redelivered, and not counted: the link ended with its session or connection, or by a fault. A program may
    /// have seen them.
    MaybeSeen,
}

/// A neighbour broker at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// The broker's description of itself.
    pub hello: Hello,
    /// The user as whom it logged in.
    pub user: String,
    /// The brokers that may log in as this user, by name, `*` for any. `None`: there are no logins, or this broker called.
    pub speaks_for: Option<Arc<[String]>>,
    /// Its network address, for people.
    pub address: String,
    /// The call of ours that it answered; `None`: it called us.
    pub call: Option<Call>,
}

/// Somebody who calls and says that he is a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The name that he says.
    pub name: String,
    /// The user as whom he logged in.
    pub user: String,
    /// His network address, for people.
    pub address: String,
}

impl Caller {
    /// Who a neighbour says it is.
    #[must_use]
    pub fn of(neighbour: &Neighbour) -> Self {
        let Neighbour { hello, user, address, .. } = neighbour;
        Self { name: hello.name.clone(), user: user.clone(), address: address.clone() }
    }
}

/// A call to a neighbour ([`crate::Effect::Dial`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The link.
    pub link: String,
    /// Which call of this link.
    pub number: u64,
}

/// One attach of a flow to a neighbour; never given twice while the broker runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FlowAttach(pub u64);

/// Messages from a neighbour about a flow that this broker sends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FlowEvent {
    /// The neighbour answered the attach.
    Attached {
        /// The last number that the neighbour has.
        answer: FlowAnswer,
        /// The largest message that it takes, in bytes; 0 means any.
        max_message_size: u64,
    },
    /// The neighbour takes deliveries up to this number, counted from the attach. The number may also fall.
    Credit(u64),
    /// The neighbour has these deliveries, counted from the attach.
    Accepted {
        /// The first one.
        first: u64,
        /// The last one.
        last: u64,
    },
    /// A delivery, counted from the attach, was not sent: the message is larger than the neighbour takes.
    TooLarge {
        /// Which delivery.
        delivery: u64,
        /// The largest message that it takes, in bytes.
        limit: u64,
    },
    /// The neighbour never takes a delivery, counted from the attach. Only ActiveMQ says so.
    Refused {
        /// Which delivery.
        delivery: u64,
        /// The reason for its dead letter.
        refusal: Box<Refusal>,
    },
    /// A delivery, counted from the attach, was given up: its message expired while it was being written.
    Expired(u64),
    /// The message of an [`Effect::SendAhead`](crate::Effect::SendAhead) is written.
    SentAhead(u64),
    /// The connection has ended. This delivery, counted from the attach, and all later ones were never written.
    Unsent(u64),
    /// The neighbour can take no more now, or never could. The flow is not attached any more.
    Ended {
        /// The neighbour's reason.
        reason: String,
    },
}

/// The side that is responsible for the end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectCause {
    /// The client crashed, fell silent or broke the protocol. Its unsettled deliveries are failed attempts (AK-5).
    Client,
    /// The broker ended it for a reason of its own, or a relay broke. No delivery attempt is used up (AK-10).
    Broker,
    /// A cluster member was drained, and the client is expected back. As [`Self::Broker`], and its will waits as after a failover.
    Drain,
}

// Each message moves a command several times, and a larger value is moved by a call of `memcpy`. Box the fields of a large variant.
const _: () = assert!(size_of::<Command>() <= 128);

/// One thing that happened outside. Each is answered by effects; nothing is answered before it is durable.
#[derive(Clone, Debug)]
pub enum Command {
    /// A connection was opened. Answer: `Connected` or `ConnectRefused`.
    Connect {
        /// Its number.
        conn: ConnId,
        /// The client.
        client: Client,
    },
    /// A connection ended. What its consumers have then was lost with it (AK-5): after an orderly end they were closed
    /// before.
    Disconnect {
        /// Its number.
        conn: ConnId,
    },
    /// Sets the cause of a connection's end, which is the client by default. It is set in advance, because a closing handshake or
    /// the client's next connection can end its consumers before `Disconnect` does.
    SetDisconnectCause {
        /// Which connection.
        conn: ConnId,
        /// The cause.
        cause: DisconnectCause,
    },
    /// A closing connection waits for the replies to its commands so far. Answer: `Flushed`.
    Flush {
        /// Which connection.
        conn: ConnId,
    },
    /// A client begins on a connection. Answer: `SignedOn` or `ConnectRefused`.
    SignOn {
        /// Which connection.
        conn: ConnId,
        /// The client.
        client: Box<SignOn>,
    },
    /// A client that has closed its links gives up its id. Answer: `LinkClosed`, when all that it did is durable.
    SignOff {
        /// Which connection.
        conn: ConnId,
        /// Under which link number the answer goes out.
        link: LinkNo,
    },
    /// A connection wants to know of the temporary destinations that clients of its user have named. Answer: `Temporary` for each,
    /// now and later, and `LinkClosed` behind those of now.
    WatchTemporaries {
        /// Which connection.
        conn: ConnId,
        /// Under which link number the answer goes out.
        link: LinkNo,
    },
    /// A connection begins a watch, or ends it. Answer: `Seen` with all that exists, and again with each change.
    Watch {
        /// Which connection.
        conn: ConnId,
        /// Under which link number the answers go out.
        link: LinkNo,
        /// The subject; `None` ends the watch.
        watch: Option<Box<Watch>>,
    },
    /// A producer of an OpenWire client has begun or ended, for watches. Not answered.
    AnnounceProducer {
        /// On which connection.
        conn: ConnId,
        /// Its numbers there.
        label: ProducerLabel,
        /// Whether it sends to a topic, and the stored name; `None` when it ends.
        destination: Option<(bool, Arc<str>)>,
    },
    /// A producer attaches. Answer: `ProducerOpened` or `LinkRefused`.
    OpenProducer {
        /// On which connection.
        conn: ConnId,
        /// Under which number.
        link: LinkNo,
        /// Where it sends.
        target: Box<ProducerTarget>,
    },
    /// A producer sent a whole message. Answer: `Published`, unless it was settled.
    Publish {
        /// Which producer.
        producer: ProducerKey,
        /// The delivery's dense number on its link.
        tag: u64,
        /// The message and what the broker reads of it.
        message: Box<Incoming>,
        /// The sender has forgotten it; a refusal must end the link instead.
        settled: bool,
        /// The transaction that it is sent in, if any.
        txn: Option<TxnNo>,
    },
    /// As `Publish`, but a message that is on disk already is only confirmed. Answer: `Published`.
    PublishOnce {
        /// Which producer.
        producer: ProducerKey,
        /// The delivery's dense number on its link.
        tag: u64,
        /// The message and what the broker reads of it.
        message: Box<Incoming>,
        /// By which it is known.
        number: Box<SendNumber>,
    },
    /// As `Publish`, to several destinations.
    PublishToEach(Box<CompositeSend>),
    /// A client is about to use a queue, and wants these settings. Not answered: the log says if they have no effect.
    DeclareQueue {
        /// On which connection.
        conn: ConnId,
        /// The queue, and the settings.
        wanted: Box<(Address, QueueArguments)>,
    },
    /// A link is about to be detached, and not closed. The temporary destination that it made stays until its connection ends. Not answered.
    KeepTemporary(Maker),
    /// A producer leaves. Answer: `LinkClosed`.
    CloseProducer {
        /// Which.
        producer: ProducerKey,
    },
    /// A consumer attaches. Answer: `ConsumerOpened` or `LinkRefused`.
    OpenConsumer {
        /// On which connection.
        conn: ConnId,
        /// Under which number.
        link: LinkNo,
        /// How.
        spec: Box<ConsumerSpec>,
    },
    /// A consumer may be sent deliveries up to this number. Answer to `drain`: `Drained`.
    Credit {
        /// Which consumer.
        consumer: ConsumerKey,
        /// Deliveries that it ever takes, counted from its attach; may also fall.
        limit: u64,
        /// True if the consumer wants the messages that there are now, and then to be told that there are no more.
        drain: bool,
    },
    /// The consumer's later acknowledgements cover only the deliveries that they name, also on a cumulative named object (EX-4).
    AcknowledgeIndividually {
        /// The consumer.
        consumer: ConsumerKey,
    },
    /// Outcomes of a range of deliveries. Answer: `Settled`, where the consumer waits for it.
    Settle {
        /// Which consumer.
        consumer: ConsumerKey,
        /// First delivery number.
        first: u64,
        /// Last delivery number.
        last: u64,
        /// The outcome of each.
        outcome: Settlement,
        /// The consumer waits for the broker to settle.
        confirm: bool,
        /// The transaction that makes them final, if any.
        txn: Option<TxnNo>,
    },
    /// A client begins a transaction (TX-1). Answer: `Declared`, or `Published` with a refusal.
    Declare {
        /// On which connection.
        conn: ConnId,
        /// The link of its coordinator.
        link: LinkNo,
        /// The delivery that asks for it.
        tag: u64,
    },
    /// A client ends a transaction (TX-2). Answer: `Published`.
    Discharge {
        /// On which connection.
        conn: ConnId,
        /// The link of its coordinator.
        link: LinkNo,
        /// The delivery that asks for it.
        tag: u64,
        /// Which transaction.
        txn: TxnNo,
        /// Commit or roll back.
        end: TxnEnd,
    },
    /// A client commits a transaction together with outcomes. If it is refused, those deliveries stay with their consumers (OW-7).
    /// Answer: `Published`.
    Commit(Box<Commit>),
    /// A transaction manager gives an order. Answer: `Xa`.
    Xa {
        /// On which connection.
        conn: ConnId,
        /// Goes into the answer.
        tag: u64,
        /// The order.
        order: Box<XaOrder>,
    },
    /// A message of a transaction was refused before the engine could see it, so the transaction can't be committed. Not
    /// answered.
    MarkRollbackOnly {
        /// On which connection.
        conn: ConnId,
        /// Which transaction.
        txn: TxnNo,
        /// Why the message was refused.
        refusal: Refusal,
    },
    /// From now on, a refused message does not prevent the commit if its sender is told of the refusal (TX-7). Not answered.
    TolerateRefusals {
        /// On which connection.
        conn: ConnId,
        /// Which transaction.
        txn: TxnNo,
    },
    /// Asks to be told when the connection's outcomes without `confirm` so far are durable. Answer: `Published`, as accepted.
    Confirm {
        /// On which connection.
        conn: ConnId,
        /// The link of the answer.
        link: LinkNo,
        /// The tag of the answer.
        tag: u64,
    },
    /// The link of a coordinator ends, and with it the transactions that were begun on it (TX-4). Answer: `LinkClosed`.
    CloseCoordinator {
        /// On which connection.
        conn: ConnId,
        /// Which link.
        link: LinkNo,
    },
    /// A connection has written so many bytes of the messages that it was sent ([`postroad_model::message::Message::len`]
    /// of each), or has dropped them. Without this its consumers are held at some point, so that a client that does not
    /// read takes bounded memory.
    Written {
        /// Which connection.
        conn: ConnId,
        /// Bytes since the last time.
        bytes: u64,
    },
    /// A consumer leaves. Answer: `LinkClosed`.
    CloseConsumer {
        /// Which.
        consumer: ConsumerKey,
        /// The meaning for a durable subscription.
        mode: CloseMode,
        /// The way in which deliveries without outcome come back.
        leftover: Leftover,
    },
    /// Asks for a durable subscription of the client by name (AM-7). Answer: `SubscriptionFound` or `LinkRefused`.
    FindSubscription {
        /// On which connection.
        conn: ConnId,
        /// Under which link number the answer goes out.
        link: LinkNo,
        /// The subscription's name.
        name: String,
        /// True for a subscription that clients without an id share.
        global: bool,
    },
    /// A durable subscription of the client, whose consumer left before, begins to expire. Not answered.
    ExpireSubscription {
        /// On which connection.
        conn: ConnId,
        /// The subscription's name.
        name: String,
    },
    /// Deletes a durable subscription of the client. Answer: `SubscriptionDeleted` or `LinkRefused`.
    DeleteSubscription {
        /// On which connection.
        conn: ConnId,
        /// Under which link number the answer goes out.
        link: LinkNo,
        /// The subscription's name.
        name: String,
        /// True for a subscription that clients without an id share.
        global: bool,
    },
    /// A connection is one of a link: the peer is a neighbour broker. Answer: `Linked` or `ConnectRefused`.
    Link {
        /// The connection.
        conn: ConnId,
        /// The neighbour.
        neighbour: Box<Neighbour>,
    },
    /// Somebody called as a broker, and was turned away before the engine heard of it.
    CallerRefused {
        /// Who.
        caller: Box<Caller>,
        /// Why.
        refusal: Refusal,
    },
    /// A call came to nothing: nobody answered, or the connection ended before its `Link`.
    CallFailed {
        /// Which call.
        call: Call,
        /// Why, for people.
        reason: String,
    },
    /// A neighbour wants to send on a flow. Answer: `FlowOpened` or `LinkRefused`.
    OpenFlow {
        /// On which connection.
        conn: ConnId,
        /// Under which link number.
        link: LinkNo,
        /// Which flow.
        request: Box<FlowRequest>,
    },
    /// A flow of a neighbour ends for good: its numbers are forgotten. Answer: `LinkClosed`.
    ForgetFlow {
        /// Its producer, from `FlowOpened`.
        producer: ProducerKey,
    },
    /// A neighbour sent messages. Answer: `Published`, and `DetachLink` at the first one that can't be taken now.
    Arrive {
        /// The flow's producer, from `FlowOpened`.
        producer: ProducerKey,
        /// The messages, in their order.
        messages: Vec<Arriving>,
    },
    /// Something happened on a flow that this broker sends on.
    Flow {
        /// The connection.
        conn: ConnId,
        /// Which attach of it.
        attach: FlowAttach,
        /// What.
        event: FlowEvent,
    },
    /// A neighbour says something about the network (`Say` of the crate `network`).
    ControlReceived {
        /// The connection.
        conn: ConnId,
        /// Its words.
        words: Bytes,
    },
    /// The adapter of a link to ActiveMQ has news.
    Foreign {
        /// The connection.
        conn: ConnId,
        /// The news.
        news: Box<crate::foreign::ForeignNews>,
    },
    /// The connection of a link is over. `Disconnect` follows.
    LinkLost {
        /// Which connection.
        conn: ConnId,
        /// Why, for people.
        reason: String,
    },
    /// A link has written messages, or its line has changed.
    Line {
        /// The connection.
        conn: ConnId,
        /// The news.
        report: Box<crate::LineReport>,
    },
    /// Messages that were asked for were read.
    Loaded {
        /// Each that was asked for.
        loaded: Vec<Loaded>,
    },
    /// A client that speaks MQTT asks something of its session.
    Session {
        /// On which connection.
        conn: ConnId,
        /// The request.
        ask: Box<SessionRequest>,
    },
    /// A bridge asks something.
    Bridge {
        /// On which connection.
        conn: ConnId,
        /// The request.
        ask: Box<BridgeRequest>,
    },
    /// An operator's request. Answer: `AdminReply`.
    Admin {
        /// Goes into the answer.
        reply: u64,
        /// The request.
        request: Box<admin::Request>,
    },
}

/// A message from a neighbour.
#[derive(Clone, Debug)]
pub struct Arriving {
    /// The delivery's dense number on its link.
    pub tag: u64,
    /// The sender's sequence number on this flow.
    pub number: u64,
    /// The message was on disk there.
    pub stored: bool,
    /// The message; of its times only the time to live that is left counts.
    pub message: Incoming,
    /// Facts that came with the message.
    pub carried: Carried,
    /// Further facts, if the neighbour is ActiveMQ.
    pub foreign: Option<Box<crate::foreign::ForeignArrival>>,
}

/// Result of reading a message.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// Which message.
    pub body: BodyId,
    /// Its bytes, or why they can't be had, with the place.
    pub bytes: Result<Bytes, String>,
}
