//! The durable records: every change that the broker's state can make, and their encoding in the journal.
//!
//! This crate knows the meaning and the byte form of each record (drawn in `docs/internals/records.md`). It must
//! never know why a record was made (the engine decides) or where it lies (the journal keeps it). A record carries
//! outcomes only: everything that depended on time, credit or chance stands in it as a fact, so that replay decides
//! nothing.
//!
//! A *step* is a list of records in one journal frame: all of it is there after a crash, or none.
//! The order of the variants *is* the format: new ones go to the end, none is removed or reordered; the golden
//! file in `tests/` fails when that is forgotten. Definitions are kept as JSON inside their record, so that a
//! setting with a default can be added without a new format.

mod codec;
mod columns;
mod component;
mod dead_letter;
mod event;
mod fact;
mod fork;
mod format_1;
mod kept;
mod origins;
mod pages;
mod prepared;
mod session;
#[cfg(test)]
mod tests;
mod usual;

pub use codec::{
    BodyRef, DecodeError, Encoder, Format, Item, Malformed, append, append_body, decode_step, read_step,
};
pub use columns::{put_column, put_number, take_column, take_number};
pub use component::{Component, StoredComponent};
pub use dead_letter::{DeadLetter, HeaderField, HeaderValue};
pub use event::{Extra, Feedback, StoredEvent};
pub use fact::{
    AdvertisedSettings, ClockSteps, Delegation, Fact, FactKey, FileSettings, KnownChannel, KnownInstance,
    KnownLink, Leftover, MqiAttributes, RawFact, RedeliveryDelay, ResendBatch, STEP_MS,
    SubscriptionGeneration, Upgrade, UserIdentity,
};
pub use fork::{Fork, ForkedStore, Replicated};
pub use kept::{KeptJoin, KeptObject, KeptReader};
pub use origins::{IdBlock, Ids, KnownOrigins};
pub use pages::{
    BodyPlace, FramePlace, PAGE, PageError, PagedEvent, StoredBody, first_event, put_bodies, put_events,
    take_bodies, take_events, take_lengths,
};
pub use prepared::{Decision, PreparedAcks, PreparedBranch, PreparedSend, Xid};
pub use session::{FilterOptions, SessionChange, SessionKey, Will};

use bytes::Bytes;
use postroad_model::annotations::Repeat;
use postroad_model::definition::{Definition, Noun};
use postroad_model::id::{
    BodyId, BrokerId, EventId, FlowKey, InflowKey, JobKey, JoinKey, ObjectKey, Origin, StoreKey, StoreUid,
    WallMs,
};
use postroad_model::provenance::RetainStamp;
use postroad_model::settings::{ChannelSettings, Defaults, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_model::transit::Generation;
use serde::{Deserialize, Serialize};

/// The format of all that is encoded here. Each frame of the journal carries it; [`Format`] names those that are read.
/// Raise it with every change that an older or a newer program would misread. A new record raises [`LEVEL`] instead.
pub const FORMAT: u8 = 4;

/// The highest level of records that this program reads and writes: see [`Record::level`].
pub const LEVEL: u8 = 5;

/// An inclusive range of event ids.
pub type IdRange = (EventId, EventId);

/// The definition of a store, by its kind.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StoreDefinition {
    /// A channel.
    Channel(#[serde(with = "codec::as_json")] ChannelSettings),
    /// A queue.
    Queue(#[serde(with = "codec::as_json")] QueueSettings),
    /// The queue of a shared named object: what its consumers have yet to finish.
    Backlog {
        /// Which object.
        object: ObjectKey,
        /// The settings of the queue.
        #[serde(with = "codec::as_json")]
        settings: QueueSettings,
    },
}

/// The maker of a definition; decides who may remove it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MadeBy {
    /// The broker itself (the dead-letter queue).
    Broker,
    /// The configuration file.
    Configuration,
    /// An operator, through REST or the command line.
    Operator,
    /// A client, by using the address for the first time.
    FirstUse,
    /// A neighbour broker, for messages that pass through on their way to consumers.
    Transit,
}

/// The owner of a named object (NO-7).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Owner {
    /// Made by configuration or an operator; its name is unique on its channel.
    Native,
    /// Made by a client; its name is unique for the client id.
    Client(String),
    /// Made by a client without an id, and shared by all of these; its name is unique among such.
    Global,
}

/// Why events left a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// A consumer took them.
    Consumed,
    /// Their time was over.
    Expired,
    /// An operator purged them.
    Purged,
    /// The store was full (`honour_capacity = false`).
    Evicted,
    /// A newer event with the same publish key came.
    Replaced,
    /// They went to the dead-letter queue.
    DeadLettered,
    /// Nobody needs them any more (`retention = "interest"`).
    Unneeded,
    /// A neighbour broker has them, or an operator sent them to another place.
    Forwarded,
}

/// Why a message that waited for its delivery time waits no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Unscheduling {
    /// Its time came: it is stored in the same step, if anybody needs it.
    Due,
    /// Its life was over before.
    Expired,
    /// An operator cancelled it.
    Cancelled,
    /// An operator purged the store, or deleted it.
    Purged,
}

/// The place that a delivery count or a sent mark belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Place {
    /// A queue.
    Store(StoreKey),
    /// A named object.
    Object(ObjectKey),
}

/// The work of a job, done a bounded piece at a time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Work {
    /// Removes events of a store.
    Purge {
        /// Which store.
        store: StoreKey,
        /// The first event id.
        from: EventId,
        /// The last one: what came after the purge was asked for stays.
        to: EventId,
        /// Only what matches this selector.
        filter: Option<String>,
        /// Joins whose destinations lose the copies (FWD-3).
        joins: Vec<JoinKey>,
    },
    /// Finishes events of a named object (OP-2).
    PurgeObject {
        /// Which object.
        object: ObjectKey,
        /// The first event id.
        from: EventId,
        /// The last one.
        to: EventId,
        /// Only what matches this selector.
        filter: Option<String>,
    },
    /// Removes everything in a store that is deleted; its name is free already.
    Delete {
        /// Which store.
        store: StoreKey,
    },
    /// Keeps a deleted store, so that an operator can bring it back; its name is free already.
    Keep {
        /// Which store.
        store: StoreKey,
        /// When it goes for good.
        until: WallMs,
    },
    /// Keeps a join or named object as long as the store with which it was deleted.
    KeepReader {
        /// That store.
        with: StoreKey,
        /// The queue of a shared object. It counts as deleted from now on.
        queue: Option<StoreKey>,
        /// The join or object.
        reader: KeptReader,
    },
}

/// One durable change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Record {
    /// The data folder belongs to this broker: its id, made with the folder.
    BrokerCreated {
        /// The broker id.
        id: [u8; 16],
    },
    /// A store was defined.
    StoreCreated {
        /// Its number.
        store: StoreKey,
        /// Its identity as an origin.
        uid: StoreUid,
        /// Its name.
        name: String,
        /// Its kind and settings.
        definition: StoreDefinition,
        /// The maker.
        made_by: MadeBy,
    },
    /// The settings of a store changed.
    StoreAltered {
        /// Which store.
        store: StoreKey,
        /// The new settings; the kind never changes.
        definition: StoreDefinition,
        /// The owner of the definition now.
        made_by: MadeBy,
    },
    /// A store and everything in it is gone.
    StoreDeleted {
        /// Which store.
        store: StoreKey,
    },
    /// From the next event on the store is another origin (DUP-3).
    StoreUidRenewed {
        /// Which store.
        store: StoreKey,
        /// The new identity.
        uid: StoreUid,
        /// The first event id that is given under it.
        from: EventId,
    },
    /// Event ids below this one are given in memory and never again after a restart.
    IdsReserved {
        /// Which store.
        store: StoreKey,
        /// The first id that is not reserved.
        below: EventId,
    },
    /// The bytes of a message, before the first event that holds it.
    Body {
        /// Its broker-wide number.
        id: BodyId,
        /// Bytes of the message-annotations section at the start; the bare message follows.
        annotations: u32,
        /// The sections, encoded as AMQP 1.0.
        bytes: Bytes,
    },
    /// An event was stored.
    Stored {
        /// Where.
        store: StoreKey,
        /// The event.
        event: StoredEvent,
    },
    /// Events left a store.
    Removed {
        /// Which store.
        store: StoreKey,
        /// Which ids; ids in between that are not there are no error.
        ids: Vec<IdRange>,
        /// Why.
        why: Removal,
        /// Joins of the store still need them: they leave what can be read, not the disk (FWD-2).
        kept: bool,
    },
    /// A delivery attempt failed.
    Attempted {
        /// The place.
        place: Place,
        /// Which event.
        event: EventId,
        /// Failed attempts so far.
        failed: u32,
        /// Attempts that count toward the limit (AK-5).
        counted: u32,
    },
    /// Deliveries up to this id may have been sent (AK-10).
    Sent {
        /// From where.
        place: Place,
        /// The highest id that may have been sent.
        up_to: EventId,
    },
    /// A named object was created.
    ObjectCreated {
        /// Its number.
        object: ObjectKey,
        /// Its channel.
        store: StoreKey,
        /// The owner.
        owner: Owner,
        /// Its name in its owner's space.
        name: String,
        /// Its settings.
        #[serde(with = "codec::as_json")]
        settings: NamedObjectSettings,
        /// The first event that it owes.
        low: EventId,
        /// The maker.
        made_by: MadeBy,
    },
    /// The settings of a named object changed.
    ObjectAltered {
        /// Which object.
        object: ObjectKey,
        /// The new settings.
        #[serde(with = "codec::as_json")]
        settings: NamedObjectSettings,
    },
    /// A named object is gone.
    ObjectDeleted {
        /// Which object.
        object: ObjectKey,
    },
    /// A named object finished events: everything below `low`, and `done` at or above it.
    ObjectMoved {
        /// Which object.
        object: ObjectKey,
        /// The lowest event still owed.
        low: EventId,
        /// Single events finished above it.
        done: Vec<IdRange>,
    },
    /// Events that an object still owed are gone (RET-6).
    ObjectSkipped {
        /// Which object.
        object: ObjectKey,
        /// How many so far.
        total: u64,
    },
    /// A join was created.
    JoinCreated {
        /// Its number.
        join: JoinKey,
        /// Its name.
        name: String,
        /// The source channel.
        source: StoreKey,
        /// Its settings.
        #[serde(with = "codec::as_json")]
        settings: JoinSettings,
        /// The highest source event settled; for an archive join the highest arrival.
        cursor: u64,
        /// The maker.
        made_by: MadeBy,
    },
    /// The settings of a join changed.
    JoinAltered {
        /// Which join.
        join: JoinKey,
        /// The new settings.
        #[serde(with = "codec::as_json")]
        settings: JoinSettings,
        /// The new filter holds for events above this id (FIL-4).
        filter_from: EventId,
    },
    /// A join is gone.
    JoinDeleted {
        /// Which join.
        join: JoinKey,
    },
    /// A join settled source events up to here.
    JoinMoved {
        /// Which join.
        join: JoinKey,
        /// The new cursor.
        cursor: u64,
    },
    /// A stored event may cross more stores than was thought (HOP-6).
    HopsRaised {
        /// Where.
        store: StoreKey,
        /// Which event.
        event: EventId,
        /// The new hops_left; `None` means unlimited.
        hops_left: Option<u8>,
        /// Joins whose cursor had passed the event offer it again.
        reoffer: bool,
    },
    /// An event that was offered again after its hops_left rose was settled by a join (HOP-6).
    Reoffered {
        /// Which join.
        join: JoinKey,
        /// Which source event.
        event: EventId,
    },
    /// Something reached a store from which an archive join reads (ARC-3).
    Arrived {
        /// Where.
        store: StoreKey,
        /// The arrival's number there, from 1.
        arrival: u64,
        /// The event that it became, or the first one that it repeats.
        event: StoredEvent,
        /// Whether it repeats an event.
        duplicate: bool,
    },
    /// An origin that no event of the store shows any more was taken (DUP-4).
    OriginTaken {
        /// By which store.
        store: StoreKey,
        /// What.
        origin: Origin,
        /// When, for the age of the window.
        at: WallMs,
    },
    /// Everything that a store has taken of one origin store (DUP-4); in checkpoints.
    OriginsKnown {
        /// By which store.
        store: StoreKey,
        /// The origin store.
        origin: StoreUid,
        /// What.
        known: KnownOrigins,
    },
    /// Deliveries up to this id may have been sent before a stop that was not clean (AK-10).
    Suspected {
        /// From where.
        place: Place,
        /// The highest id that may have been sent.
        up_to: EventId,
    },
    /// A message-id was seen by a store that recognises repeated ones (DUP-11); in checkpoints.
    MessageIdSeen {
        /// By which store.
        store: StoreKey,
        /// The message-id as text.
        message_id: String,
        /// The event that it became.
        event: EventId,
        /// When.
        at: WallMs,
    },
    /// A job began; all of its pieces follow in steps of their own.
    JobStarted {
        /// Its number.
        job: JobKey,
        /// The work.
        work: Work,
    },
    /// A job has done a piece.
    JobMoved {
        /// Which job.
        job: JobKey,
        /// How many of its joins' destinations it has been through.
        stage: u32,
        /// The next event to look at, there or in its own store.
        at: EventId,
        /// Events removed so far.
        done: u64,
    },
    /// A job is done. The deletion of a store ends with `StoreDeleted` instead.
    JobEnded {
        /// Which job.
        job: JobKey,
    },
    /// The values of the publish keys that an event has, before the event itself.
    Keyed {
        /// The store.
        store: StoreKey,
        /// Which event.
        event: EventId,
        /// Each key's name, and its value as text.
        values: Vec<(String, String)>,
    },
    /// Bodies that lie in the journal already; in checkpoints.
    BodyPage {
        /// The page, as [`put_bodies`] writes it.
        page: Bytes,
    },
    /// Events of a store; in checkpoints.
    EventPage {
        /// The store.
        store: StoreKey,
        /// The page, as [`put_events`] writes it.
        page: Bytes,
    },
    /// An event that only the joins of a store still need (FWD-2); in checkpoints.
    Spooled {
        /// Where.
        store: StoreKey,
        /// The event.
        event: StoredEvent,
    },
    /// A message was taken that waits for its delivery time beside the events of a store (QU-9).
    Scheduled {
        /// The store.
        store: StoreKey,
        /// Its number among those that wait there, from 1, never given again.
        number: u64,
        /// When it becomes an event.
        due: WallMs,
        /// The event that it becomes. Its id is 0 until then, and its arrival is the time when the message was taken.
        event: StoredEvent,
    },
    /// Messages wait for their delivery time no more.
    Unscheduled {
        /// The store.
        store: StoreKey,
        /// Which numbers; some in between that do not wait are no error.
        numbers: Vec<IdRange>,
        /// Why.
        why: Unscheduling,
    },
    /// Numbers of waiting messages below this one may be given in memory, and never again after a restart.
    NumbersReserved {
        /// The store.
        store: StoreKey,
        /// The first number that is not reserved.
        below: u64,
    },
    /// A purge takes waiting messages too: those up to this number.
    JobCovers {
        /// Which job.
        job: JobKey,
        /// The last number.
        scheduled: u64,
    },
    /// Consumers added annotations to a message that came back (AMQP part 3, section 3.4.5).
    Annotated {
        /// From where they had it.
        place: Place,
        /// Which event.
        event: EventId,
        /// All that were added so far, as one message-annotations section.
        annotations: Bytes,
    },
    /// The broker started; the number rises with each start.
    Begun {
        /// Which start it is.
        incarnation: u64,
    },
    /// An alias, a remote queue, a broker alias or a link was defined, or defined anew.
    Defined {
        /// Its name.
        name: String,
        /// Its kind and settings.
        #[serde(with = "codec::as_json")]
        definition: Definition,
        /// The maker.
        made_by: MadeBy,
    },
    /// Such a definition is gone.
    Undefined {
        /// Its kind.
        noun: Noun,
        /// Its name.
        name: String,
    },
    /// A flow to a neighbour begins, or begins anew.
    FlowMade {
        /// Its number.
        flow: FlowKey,
        /// The queue whose messages it sends.
        queue: StoreKey,
        /// The neighbour's name.
        to: String,
        /// The store at the neighbour; `None`: each message names its destination.
        target: Option<String>,
        /// The last number given to a message on disk.
        sent: u64,
        /// The last number of a message on disk that the neighbour said it has.
        told: u64,
    },
    /// A flow is gone, with its queue.
    FlowEnded {
        /// Which flow.
        flow: FlowKey,
    },
    /// A message was given to a neighbour under this number. It may have it from now on.
    Given {
        /// On which flow.
        flow: FlowKey,
        /// The number.
        number: u64,
        /// The message.
        event: EventId,
    },
    /// The neighbour said what it has. All other messages that were given on the flow are free again.
    Answered {
        /// On which flow.
        flow: FlowKey,
        /// The last number of a message on disk that it has.
        stored: u64,
    },
    /// A flow from a neighbour begins, or begins anew.
    InflowMade {
        /// Its number.
        inflow: InflowKey,
        /// The neighbour.
        peer: BrokerId,
        /// The flow's name there.
        name: String,
        /// The last number taken.
        stored: u64,
    },
    /// A message from a neighbour was taken: stored, known already, or dead-lettered, in the same step.
    Taken {
        /// On which flow.
        inflow: InflowKey,
        /// Its number.
        number: u64,
    },
    /// A neighbour has ended a flow.
    InflowEnded {
        /// Which flow.
        inflow: InflowKey,
    },
    /// A fact holds from now on, or no longer holds.
    Fact(Box<Fact>),
    /// A join brought a copy of an event that had come only because of subscribers: it may go on to neighbours (INT-3).
    BroughtByJoin {
        /// Where.
        store: StoreKey,
        /// Which event.
        event: EventId,
    },
    /// Messages for a broker further on wait in this transmission queue, also while no link is up.
    WayLearned {
        /// The broker's name.
        broker: String,
        /// The queue.
        queue: String,
    },
    /// A join to another broker sends again what is behind an earlier event, because that broker has an old copy of its data.
    JoinRestarted {
        /// Which join.
        join: JoinKey,
        /// The cursor from now on.
        cursor: u64,
    },
    /// Messages that nothing on disk holds and whose numbers are below `below` are gone, but for a few. A start
    /// forgets them at its end anyway; a member of a cluster that follows reads records for ever.
    Swept {
        /// The first message that is not meant.
        below: BodyId,
        /// Messages that events in the leader's memory hold, ascending: a later record may name them.
        but: Vec<BodyId>,
    },
    /// A consumer brought the selector of a shared object (SH-9).
    ObjectBound {
        /// Which object.
        object: ObjectKey,
        /// The new selector of the object.
        selector: String,
        /// The first event to which that applies.
        from: EventId,
    },
    /// An operator changed a named object: its name, its settings or its position (OP-3 to OP-5).
    ObjectSet {
        /// Which object.
        object: ObjectKey,
        /// Its name from now on.
        name: String,
        /// Its settings from now on.
        #[serde(with = "codec::as_json")]
        settings: NamedObjectSettings,
        /// The lowest event that it owes from now on.
        low: EventId,
        /// Single events finished above it.
        done: Vec<IdRange>,
    },
    /// Something has changed of the session of a client that speaks MQTT.
    Session {
        /// Which session.
        session: SessionKey,
        /// What.
        change: SessionChange,
    },
    /// A deleted store that was kept is there again. Its job ends.
    StoreUndeleted {
        /// Which store.
        store: StoreKey,
        /// Its name from now on.
        name: String,
    },
    /// Publications go to a neighbour for the subscribers of a broker, or do so no more. On disk for durable subscriptions (HI-9).
    TopicWanted {
        /// The filter, as the network names it.
        filter: String,
        /// The broker with the subscribers.
        broker: String,
        /// The neighbour on the way to it.
        via: String,
        /// False: no more.
        wanted: bool,
    },
    /// An exclusive named object owes an event again that it had finished: its dead letter is retried (AK-9).
    ObjectOwes {
        /// Which object.
        object: ObjectKey,
        /// Which event.
        event: EventId,
    },
    /// Records of this level may follow. Its own level is 1, whatever it says.
    Level {
        /// The level of the data from here on.
        level: u8,
    },
    /// The leader of a cluster has so many events on disk at this place of the log. The other members compare.
    Counted {
        /// Each store that has any, ascending, with their number.
        stores: Vec<(StoreKey, u64)>,
    },
    /// A link has led to a broker other than before. While the link is there, no broker of another name may have that id.
    Met {
        /// The link.
        link: String,
        /// The broker's name.
        name: String,
        /// Its id.
        id: BrokerId,
    },
    /// The neighbour of a link has come in another way than before. Its rights decide what is kept for it while it is away.
    LoggedIn {
        /// The link.
        link: String,
        /// As which user; `None` if it was called.
        user: Option<String>,
    },
    /// The head of a roster: a broker was heard of, renamed or retired.
    BrokerKnown {
        /// The broker.
        id: BrokerId,
        /// Its present name.
        name: String,
        /// Other names that lead to it.
        former: Vec<String>,
        /// Odd while it is retired.
        term: u32,
    },
    /// Publications are kept for a filter of another broker's durable subscriptions, or are not any more.
    FilterKept {
        /// The broker.
        broker: BrokerId,
        /// The filter, by its name in the network.
        filter: String,
        /// Whether they are kept from now on.
        kept: bool,
    },
    /// A user of a directory or a token issuer has logged in, or is forgotten.
    CompanyUser {
        /// Its name.
        user: String,
        /// Its groups; `None` if it is forgotten.
        groups: Option<Vec<String>>,
        /// When.
        at: WallMs,
        /// When the first token with these groups was issued; 0 if that is not known.
        issued: WallMs,
    },
    /// A user or neighbour was given a request whose reply-to is a temporary destination of another broker.
    MayAnswer {
        /// The destination, `@`, its broker, NUL, and the user.
        key: String,
    },
    /// The messages of a producer that have these numbers were taken, and are not taken again.
    SendsTaken {
        /// Its user, NUL, and the client's name for it.
        producer: String,
        /// The first number.
        first: u64,
        /// The last number.
        last: u64,
    },
    /// A branch of an XA transaction was prepared. It holds its messages until it is resolved.
    Prepared {
        /// Which branch.
        xid: Xid,
        /// Its work.
        branch: Box<PreparedBranch>,
    },
    /// A branch is prepared no more. The records of its commit stand in the same step.
    Resolved {
        /// Which branch.
        xid: Xid,
        /// The decision, if it is to be remembered. `None` also forgets an earlier one.
        decision: Option<Decision>,
    },
    /// A message that was scheduled in this step is scheduled again when it is due.
    Repeats {
        /// The store.
        store: StoreKey,
        /// Its number among those that wait there.
        number: u64,
        /// The times.
        repeat: Box<Repeat>,
    },
    /// A subscription of the network has this definition from now on.
    SubscriptionKnown {
        /// Its id in the network.
        id: String,
        /// The definition as JSON; `None` if it is forgotten.
        text: Option<String>,
    },
    /// The retained publication of a topic of the network was removed.
    RetainedRemoved {
        /// The topic.
        topic: String,
        /// The time and the broker of the removal; `None` if the topic has a retained publication again.
        stamp: Option<RetainStamp>,
    },
    /// Messages of an ActiveMQ broker were taken, and are not taken again.
    ForeignTaken {
        /// The neighbour's name, or that of a drain.
        source: String,
        /// Their digests, oldest first.
        digests: Vec<u64>,
    },
    /// An ActiveMQ neighbour has told of a durable subscription, or of its end.
    ForeignSubscribed {
        /// The neighbour's name.
        neighbour: String,
        /// The subscription.
        subscription: Box<postroad_model::transit::ForeignSubscription>,
        /// False if it has ended.
        exists: bool,
    },
    /// The data comes from release 0.1 or 0.2.
    UpgradedFrom0_2,
    /// Where a rule of a bridge resumes at its server.
    BridgePosition {
        /// The bridge's name.
        bridge: String,
        /// The rule's key.
        key: String,
        /// `None` if the rule was removed.
        position: Option<postroad_model::definition::FetchPosition>,
    },
    /// `[defaults]` has these values from now on. The first such record is also the baseline: stored settings without an
    /// inheritance are compared with it.
    DefaultsSet {
        /// The values.
        #[serde(with = "codec::as_json")]
        defaults: Box<Defaults>,
    },
    /// Every destination has the settings that the present policies and defaults give it.
    PoliciesApplied,
    /// Messages of an exclusive queue or of groups may still be on a route. It replaces the earlier record of that route.
    RouteTaken {
        /// The queue's name.
        queue: String,
        /// The neighbour's name.
        to: String,
        /// The broker with the consumer.
        owner: BrokerId,
        /// A bitmap of the buckets of groups, and then one bit for the whole queue. Empty: the route is forgotten.
        keys: Vec<u64>,
    },
    /// A replica took over, and began a new generation. Only checkpoints have this record.
    Forked {
        /// The generation, and what the replica had.
        fork: Box<Fork>,
    },
    /// The broker at the other end of a link has this generation. Lower ones are refused from now on.
    GenerationMet {
        /// The link's name.
        link: String,
        /// That broker.
        id: BrokerId,
        /// Its generation.
        generation: Generation,
    },
    /// This broker has started as a leaf, or as an ordinary broker after it was one.
    LeafUntil {
        /// The time at which it ceased to be a leaf; the greatest value while it is one.
        until: WallMs,
    },
    /// A network subscription that this broker does not fill begins or ceases to need its publications.
    SubscriptionSkipped {
        /// Its id; blank for unknown ones behind a durable filter.
        id: String,
        /// The broker that takes the publications for it.
        home: BrokerId,
        /// The topic below which it needs them; blank for the root.
        topic: String,
        /// False at the end.
        is_skipped: bool,
    },
    /// This broker begins or ceases to record every network subscription that it does not fill.
    SkipsTracked {
        /// The time at which it began; 0 at the end.
        since: WallMs,
    },
    /// Flows that have ended gave numbers up to this one, so later flows begin above it.
    NumbersUsed {
        /// The flow that begins above it; `None`: all that are yet to be made.
        flow: Option<FlowKey>,
        /// The number.
        last: u64,
    },
}

impl Record {
    /// The lowest level of a program that reads this record. It may be written only behind a [`Record::Level`] of at least that, so
    /// that the members of a cluster can be upgraded one by one. All records that a release adds get the next level.
    #[must_use]
    pub const fn level(&self) -> u8 {
        match self {
            Self::Level { .. }
            | Self::Counted { .. }
            | Self::Met { .. }
            | Self::LoggedIn { .. }
            | Self::Session { change: SessionChange::Since { .. }, .. } => 1,
            Self::Defined { definition: Definition::Bridge(_), .. }
            | Self::Undefined { noun: Noun::Bridge, .. }
            | Self::BrokerKnown { .. }
            | Self::FilterKept { .. }
            | Self::CompanyUser { .. }
            | Self::ForeignSubscribed { .. }
            | Self::ForeignTaken { .. }
            | Self::MayAnswer { .. }
            | Self::Prepared { .. }
            | Self::Repeats { .. }
            | Self::Resolved { .. }
            | Self::SubscriptionKnown { .. }
            | Self::RetainedRemoved { .. }
            | Self::Session { change: SessionChange::Stamped { .. }, .. }
            | Self::SendsTaken { .. } => 2,
            Self::UpgradedFrom0_2
            | Self::BridgePosition { .. }
            | Self::Defined { definition: Definition::Policy(_), .. }
            | Self::Undefined { noun: Noun::Policy, .. }
            | Self::DefaultsSet { .. }
            | Self::PoliciesApplied
            | Self::RouteTaken { .. }
            | Self::Forked { .. }
            | Self::GenerationMet { .. }
            | Self::LeafUntil { .. }
            | Self::SubscriptionSkipped { .. }
            | Self::SkipsTracked { .. }
            | Self::NumbersUsed { .. } => 3,
            Self::Defined { definition: Definition::Link(link), .. } if link.needs_level_5() => 5,
            Self::Defined { definition: Definition::Authority(entry), .. } if entry.needs_level_5() => 5,
            _ => 0,
        }
    }
}
