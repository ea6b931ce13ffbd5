//! Requests of operators.

use crate::{CountRequest, InterestRequest, LinkOrder, NetworkRequest, TopicRequest, Written};
use bytes::Bytes;
use postroad_model::definition::{Definition, Noun, Right};
use postroad_model::id::{EventId, WallMs};
use postroad_model::settings::{
    BrokerSettings, ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings,
};
use postroad_resolver::Intent;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The type of a store: a queue or a channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StoreKind {
    /// A channel.
    Channel,
    /// A queue.
    #[default]
    Queue,
}

impl StoreKind {
    /// The same as a kind of definition.
    #[must_use]
    pub const fn noun(self) -> Noun {
        match self {
            Self::Channel => Noun::Channel,
            Self::Queue => Noun::Queue,
        }
    }
}

/// Selects the events to purge, browse or acknowledge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Selection {
    /// First event id (optional).
    pub from: Option<EventId>,
    /// Last event id (optional).
    pub to: Option<EventId>,
    /// Optional selector.
    pub filter: Option<String>,
}

postroad_model::described!(Selection);

impl Selection {
    /// Whether its selector asks for more than one message id, which `explain` also finds with `view` alone.
    #[must_use]
    pub fn reads_properties(&self) -> bool {
        let filter = self.filter.as_deref().unwrap_or_default().trim();
        let id = filter.strip_prefix("JMSMessageID = '").and_then(|rest| rest.strip_suffix('\''));
        !filter.is_empty() && id.is_none_or(|id| id.contains('\''))
    }
}

/// Which page of a browse. A page may hold fewer events than asked for, even none, though more follow.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// Where it begins: what the page before gave as `next`.
    pub after: Option<String>,
    /// At most so many events.
    pub limit: usize,
}

/// Which named objects a list means.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectQuery {
    /// Only those of this channel.
    pub channel: Option<String>,
    /// Only those of this owner: `native`, `global` or `client:ID`.
    pub owner: Option<String>,
    /// Only those with this text in their channel, owner or name, in small letters.
    pub text: Option<String>,
    /// Only those that clients made, or that read topics.
    pub only_subscriptions: bool,
    /// The cursors are the ids alone, without the channel.
    pub by_id: bool,
}

impl ObjectQuery {
    /// The place of an object in the list. The separator sorts before whatever a channel's name may hold.
    #[must_use]
    pub fn cursor(&self, channel: &str, id: &str) -> String {
        if self.by_id { id.to_owned() } else { format!("{channel} {id}") }
    }
}

/// The thing that a right is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RightOn {
    /// The thing that an address names.
    Address(String),
    /// A queue.
    Queue(String),
    /// Name of a topic or channel.
    Topic(String),
    /// The broker.
    Broker,
    /// At least one resource, whichever it is.
    Any,
}

/// Where dead letters go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resend {
    /// To the queue or channel that they were for.
    Retry,
    /// To this address.
    Forward(String),
    /// To the address for answers that each has.
    Return,
}

/// A change of a named object by an operator.
#[derive(Clone, Debug, PartialEq)]
pub enum ObjectChange {
    /// Its settings, whole (OP-4).
    Settings(Box<NamedObjectSettings>),
    /// Its name (OP-5).
    Name(String),
    /// Whether its consumers get events (OP-9).
    Enabled(bool),
    /// The first event that it owes: its id (OP-3).
    Event(EventId),
    /// The first event that it owes: the first one that arrived at this time or later (OP-3).
    Time(WallMs),
    /// Its consumers are detached (OP-7).
    Detached,
}

/// Where a principal has logged in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// At this broker.
    Local,
    /// At another broker, where it has these permissions.
    Peer(std::sync::Arc<postroad_access::Grants>),
}

/// One request of an operator.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// A request whose response is [`Audited`](crate::Response::Audited) if it has changed, read or filled a destination.
    Audited(Box<Request>),
    /// About a change of configuration.
    Plan(crate::PlanRequest),
    /// Carries out a request if a principal has the permissions for it. All other requests are the broker's own.
    As {
        /// The principal.
        principal: String,
        /// Where it has logged in.
        origin: Origin,
        /// The request.
        request: Box<Request>,
    },
    /// Asks for the permissions that a principal's request takes to another broker.
    Grants {
        /// The principal.
        principal: String,
    },
    /// Asks which names a principal may see.
    Visibility {
        /// The principal.
        principal: String,
    },
    /// Creates a channel, or alters it if it is there.
    PutChannel {
        /// Name.
        name: String,
        /// Its settings, whole.
        settings: ChannelSettings,
    },
    /// Creates a queue, or alters it if it is there.
    PutQueue {
        /// Name.
        name: String,
        /// Its settings, whole.
        settings: QueueSettings,
        /// Also beside a channel of that name, whose clients then reach the queue if they name no kind (ADR-2).
        force: bool,
    },
    /// Shows a channel or queue.
    ShowStore {
        /// Object type.
        kind: StoreKind,
        /// Name.
        name: String,
    },
    /// Lists channels or queues in the order of their names.
    ListStores {
        /// Which kind.
        kind: StoreKind,
        /// Only names after this one.
        after: Option<String>,
        /// At most so many.
        limit: usize,
    },
    /// Deletes a channel or queue.
    DeleteStore {
        /// Object type.
        kind: StoreKind,
        /// Name.
        name: String,
        /// Joins from and to it go with it (DEL-4).
        cascade: bool,
        /// Consumers are detached; else they are a reason to refuse.
        force: bool,
        /// True to delete its messages with it; else they are a reason to refuse.
        discard: bool,
    },
    /// Removes events.
    PurgeStore {
        /// The store's kind.
        kind: StoreKind,
        /// Name.
        name: String,
        /// Which events.
        selection: Selection,
    },
    /// Reads events without changing anything.
    BrowseStore {
        /// The store's kind.
        kind: StoreKind,
        /// Name.
        name: String,
        /// Which events.
        selection: Selection,
        /// Which page of them.
        page: Page,
    },
    /// Like [`Self::BrowseStore`], for the messages whose body contains a text.
    SearchStore {
        /// The store's kind.
        kind: StoreKind,
        /// Name.
        name: String,
        /// Which events.
        selection: Selection,
        /// The text; case matters.
        text: String,
        /// Which page of them.
        page: Page,
    },
    /// Sends dead letters to where they belong: each leaves the queue in the step that puts it there.
    Resend {
        /// The queue that holds them.
        queue: String,
        /// Which.
        selection: Selection,
        /// Where to.
        to: Resend,
    },
    /// Sends a stored message again with edits. A dead letter leaves its queue in the same step, and another message stays.
    Repair {
        /// The store's kind.
        kind: StoreKind,
        /// Name.
        name: String,
        /// The message's event id.
        event: EventId,
        /// The edits.
        repair: Box<crate::Repair>,
    },
    /// Lists the messages of a store that wait for their delivery time, in the order in which it comes (QU-9).
    ListScheduled {
        /// The store's kind.
        kind: StoreKind,
        /// Name.
        name: String,
        /// Which page of them.
        page: Page,
    },
    /// Cancels a message that waits for its delivery time (QU-9).
    CancelScheduled {
        /// The store's kind.
        kind: StoreKind,
        /// Name.
        name: String,
        /// The message's number in the list.
        number: u64,
    },
    /// Creates a native named object; the same again changes nothing (NO-11).
    CreateObject {
        /// The channel name.
        channel: String,
        /// Name.
        name: String,
        /// Its settings.
        settings: NamedObjectSettings,
    },
    /// Shows a named object; `owner` is `None` for a native one, else the client id.
    ShowObject {
        /// The channel name.
        channel: String,
        /// Its owner.
        owner: Option<String>,
        /// Name.
        name: String,
    },
    /// Lists the named objects of a channel, or of all.
    ListObjects {
        /// Which channel.
        channel: Option<String>,
    },
    /// Lists a page of named objects, in the order of their cursors.
    PageObjects {
        /// Which ones.
        query: ObjectQuery,
        /// Only cursors after this one.
        after: Option<String>,
        /// At most so many.
        limit: usize,
    },
    /// Deletes a named object (OP-6).
    DeleteObject {
        /// The channel name.
        channel: String,
        /// Its owner.
        owner: Option<String>,
        /// Name.
        name: String,
        /// An attached consumer is detached; else it is a reason to refuse.
        force: bool,
        /// Its backlog is deleted; else that is a reason to refuse.
        discard: bool,
    },
    /// Changes a named object.
    ChangeObject {
        /// The channel name.
        channel: String,
        /// Its owner.
        owner: Option<String>,
        /// Name.
        name: String,
        /// The change.
        change: ObjectChange,
    },
    /// Finishes events of a named object (OP-2).
    PurgeObject {
        /// The channel name.
        channel: String,
        /// Its owner.
        owner: Option<String>,
        /// Name.
        name: String,
        /// Which events.
        selection: Selection,
    },
    /// Reads what a named object owes (OP-1).
    BrowseObject {
        /// The channel name.
        channel: String,
        /// Its owner.
        owner: Option<String>,
        /// Name.
        name: String,
        /// Which events.
        selection: Selection,
        /// Which page of them.
        page: Page,
    },
    /// Creates a join; the same again changes nothing (JOIN-7).
    CreateJoin {
        /// Its name; `None` lets the broker make it.
        name: Option<String>,
        /// Its settings.
        settings: JoinSettings,
    },
    /// Changes a join.
    AlterJoin {
        /// Name.
        name: String,
        /// Its settings, whole; source, destination and archive must be the same.
        settings: JoinSettings,
    },
    /// Shows a join.
    ShowJoin {
        /// Name.
        name: String,
    },
    /// Lists joins, also those that end at a store (JOIN-11).
    ListJoins {
        /// Only those from or to this store.
        store: Option<String>,
    },
    /// Lists a page of joins, in the order of their names.
    PageJoins {
        /// Only those from or to this store.
        store: Option<String>,
        /// Only names after this one.
        after: Option<String>,
        /// At most so many.
        limit: usize,
    },
    /// Deletes a join (DEL-1, DEL-2).
    DeleteJoin {
        /// Name.
        name: String,
        /// Forward the backlog first.
        drain: bool,
        /// A backlog that is not forwarded is deleted; else that is a reason to refuse.
        discard: bool,
    },
    /// Pauses or resumes a join.
    EnableJoin {
        /// Name.
        name: String,
        /// False pauses it.
        enabled: bool,
    },
    /// Makes a definition, or alters the one of its kind and name.
    PutDefinition {
        /// Name.
        name: String,
        /// Its settings, whole.
        definition: Definition,
    },
    /// Deletes a definition.
    DeleteDefinition {
        /// Object type.
        noun: Noun,
        /// Name.
        name: String,
    },
    /// Asks about channels that go to neighbours with subscribers.
    Interest(InterestRequest),
    /// Shows a definition; of a link also its state.
    ShowDefinition {
        /// Object type.
        noun: Noun,
        /// Name.
        name: String,
    },
    /// Lists the definitions of one kind in the order of their names.
    ListDefinitions {
        /// Which kind.
        noun: Noun,
        /// Only names after this one.
        after: Option<String>,
        /// At most so many.
        limit: usize,
    },
    /// Starts or stops a bridge.
    EnableBridge {
        /// Name.
        name: String,
        /// False stops it.
        enabled: bool,
    },
    /// Starts or stops a link, or settles what it has under way.
    Link {
        /// Name.
        name: String,
        /// The order.
        order: LinkOrder,
    },
    /// Says how an address is resolved, and what was tried.
    Explain {
        /// As a client writes it.
        address: String,
        /// The use.
        intent: Intent,
    },
    /// Says how an address is resolved here and by each broker on the way (EXP-3).
    Trace {
        /// As a client writes it.
        address: String,
        /// With the rules that were passed over.
        verbose: bool,
        /// The past of the message.
        leg: crate::Leg,
    },
    /// Asks about topics.
    Topic(TopicRequest),
    /// Asks about the network of brokers.
    Network(NetworkRequest),
    /// Makes a thing what the configuration file says, as far as the file says something new.
    Configure(Box<Written>),
    /// The configuration file defines this thing no more.
    Unconfigure {
        /// Object type.
        noun: Noun,
        /// The name of the definition; `CHANNEL::NAME` for a named object.
        name: String,
    },
    /// Asks about policies, or applies those of the configuration file.
    Policy(crate::PolicyRequest),
    /// Compares definitions of a file with those that run, and says what a reload would do with them.
    Compare(Vec<Written>),
    /// Lists the definitions of the file and of operators, as a file would have them.
    Export {
        /// Only things behind this one, as the page before gave it.
        after: Option<(Noun, String)>,
    },
    /// Lists what the configuration file defined when it was last read.
    ListConfigured,
    /// Lists where the broker runs differently from the configuration file.
    ListDifferences {
        /// Only things behind this one, as the page before gave it.
        after: Option<(Noun, String)>,
    },
    /// The users of the configuration with their groups; `None`: everybody is let in, and may do everything.
    SetUsers(Option<BTreeMap<String, Vec<String>>>),
    /// A user of a directory or a token issuer has logged in.
    AdmitCompanyUser {
        /// Its name at this broker.
        user: String,
        /// Its groups, sorted.
        groups: Vec<String>,
        /// When its token was issued, in milliseconds since 1970; 0 if that is not known.
        issued: u64,
    },
    /// The prefixes of the company users that the configuration has, each with the groups that make administrators.
    SetCompanySources(BTreeMap<String, Vec<String>>),
    /// The disk has no more free space than is kept for administrators, or has more again.
    DiskLow(bool),
    /// The `DISK_LOW` alarm was raised or cleared. While it holds, the journal returns unused space to the file system.
    ReclaimSpace(bool),
    /// A page of the subscriptions that have a backlog or recent deliveries, for statistics. An empty page is the last.
    CountObjects {
        /// Only those with this number or a higher one.
        from: u64,
    },
    /// Replaces the broker's settings, apart from its defaults. Those that need a restart must have the values in force.
    SetBroker(Box<BrokerSettings>),
    /// The configuration file is being applied, piece by piece, or that is over. Meanwhile the broker deletes nothing by its rules.
    Applying(bool),
    /// Says whether a user has a right, and which entry decides.
    ExplainRight {
        /// The user.
        user: String,
        /// The permission.
        right: Right,
        /// The resource.
        on: RightOn,
    },
    /// Makes this another broker than the one whose data was copied, and stops what leads to others.
    Separate,
    /// A cluster calls this single broker as its member, so it takes no messages for a while. Answered as `Status`.
    Claimed {
        /// The call counts at any time, not only soon after the start.
        trusted: bool,
        /// This broker's own configuration says that it belongs to a cluster.
        configured: bool,
    },
    /// The identity and state of the broker.
    Status,
    /// Asks for what the console needs besides.
    Console(ConsoleRequest),
}

/// Requests behind the console's pages. The statistics, notices and links use some of them, too.
#[derive(Clone, Debug, PartialEq)]
pub enum ConsoleRequest {
    /// Says whether a new join would be refused, and changes nothing.
    CheckJoin {
        /// Its name; `None` lets the broker make it.
        name: Option<String>,
        /// Its settings.
        settings: JoinSettings,
    },
    /// Sends a message.
    Send {
        /// Where to, as a client writes it.
        address: String,
        /// The message, as AMQP encodes it.
        message: Bytes,
        /// The user who sends it, where users log in; `None` for the broker itself.
        user: Option<String>,
    },
    /// Stores messages of an ActiveMQ broker that this one replaces.
    Drain {
        /// Their place.
        backlog: Box<crate::Backlog>,
        /// The messages, in their order.
        messages: Vec<crate::Drained>,
    },
    /// Asks which clients hold an event, and which have returned its message.
    Custody {
        /// The kind of its store.
        kind: StoreKind,
        /// The store.
        name: String,
        /// The event.
        event: EventId,
    },
    /// Reads a piece of the body of a stored message.
    Body {
        /// The kind of its store.
        kind: StoreKind,
        /// The store.
        name: String,
        /// The event.
        event: EventId,
        /// The bytes of the body that are wanted.
        range: std::ops::Range<usize>,
        /// Read the whole encoded message instead of its body.
        whole: bool,
    },
    /// Looks through a part of the subscriptions, sessions and retained publications.
    Publications {
        /// A selector.
        filter: String,
        /// Where the answer before said to go on.
        from: crate::SearchPlace,
    },
    /// Asks about deleted stores.
    Deleted(crate::DeletedRequest),
    /// Asks about prepared XA transactions.
    Transactions(crate::TransactionRequest),
    /// Asks for figures that change all the time.
    Count(CountRequest),
    /// Asks on behalf of a monitoring or management tool.
    Monitor(crate::MonitorRequest),
    /// Closes a client's connection.
    CloseClient {
        /// Identifying number.
        number: u64,
        /// The user, for the client to read.
        by: String,
    },
    /// Asks another broker of the network, over the links that lead there.
    AskBroker {
        /// Its name; this broker's own is allowed.
        broker: String,
        /// The question, as the HTTP interfaces of the two brokers write it.
        text: String,
    },
    /// Answers what an operator asked of this broker from another one.
    AnswerBroker {
        /// The number of the question.
        number: u64,
        /// The answer.
        text: String,
    },
}

impl Request {
    /// Whether it is an inquiry whose response contains no messages. Such a response need not wait for a stalled journal.
    #[must_use]
    pub fn is_about_state(&self) -> bool {
        match self {
            Self::As { request, .. } => request.is_about_state(),
            Self::BrowseStore { .. }
            | Self::ListScheduled { .. }
            | Self::Console(ConsoleRequest::Body { .. }) => false,
            other => other.is_inquiry(),
        }
    }

    /// Whether its response confirms no change of messages or definitions. Such a response need not wait for a synchronous standby, so
    /// operators can log in and look at a broker that is blocked.
    #[must_use]
    pub fn is_inquiry(&self) -> bool {
        use crate::{MonitorRequest as M, NetworkRequest as N, TopicRequest as T};
        use ConsoleRequest as C;
        match self {
            Self::As { request, .. } | Self::Audited(request) => request.is_inquiry(),
            Self::Console(request) => matches!(
                request,
                C::Count(_)
                    | C::CheckJoin { .. }
                    | C::Custody { .. }
                    | C::Body { .. }
                    | C::Transactions(crate::TransactionRequest::List)
                    | C::Deleted(crate::DeletedRequest::List)
                    | C::Monitor(
                        M::Destinations { .. } | M::Destination { .. } | M::Consumers { .. } | M::Totals
                    )
            ),
            other => matches!(
                other,
                Self::Visibility { .. }
                    | Self::Grants { .. }
                    | Self::ExplainRight { .. }
                    | Self::AdmitCompanyUser { .. }
                    | Self::SetCompanySources(_)
                    | Self::DiskLow(_)
                    | Self::ReclaimSpace(_)
                    | Self::CountObjects { .. }
                    | Self::Status
                    | Self::ShowStore { .. }
                    | Self::ListStores { .. }
                    | Self::BrowseStore { .. }
                    | Self::ListScheduled { .. }
                    | Self::ShowObject { .. }
                    | Self::ListObjects { .. }
                    | Self::PageObjects { .. }
                    | Self::ShowJoin { .. }
                    | Self::ListJoins { .. }
                    | Self::PageJoins { .. }
                    | Self::ShowDefinition { .. }
                    | Self::ListDefinitions { .. }
                    | Self::Explain { .. }
                    | Self::Interest(_)
                    | Self::Topic(T::Status { .. } | T::Match { .. } | T::Figures(_))
                    | Self::Compare(_)
                    | Self::Plan(
                        crate::PlanRequest::Check(..)
                            | crate::PlanRequest::Leftovers
                            | crate::PlanRequest::RemovedUsers
                    )
                    | Self::Export { .. }
                    | Self::ListConfigured
                    | Self::ListDifferences { .. }
                    | Self::Policy(
                        crate::PolicyRequest::Inherited { .. } | crate::PolicyRequest::Discards { .. }
                    )
                    | Self::Network(
                        N::Topology | N::Demand | N::Resting | N::Activity | N::Routes { .. } | N::Sharing(_)
                    )
            ),
        }
    }
}
