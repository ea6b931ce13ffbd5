//! The one table of refusals: each code has one AMQP condition and one HTTP status.

use std::fmt;

/// A request that was refused: the stable code, what it was about, and one sentence that says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    /// The stable code.
    pub code: Code,
    /// The name of the object it is about.
    pub object: String,
    /// One sentence: what is wrong, and what to do.
    pub message: String,
}

impl Code {
    /// Whether a message may be taken later that was refused with this code.
    #[must_use]
    pub const fn is_for_room(self) -> bool {
        matches!(
            self,
            Self::QueueFull | Self::ChannelFull | Self::JoinSpoolFull | Self::DiskFull | Self::LimitReached
        )
    }
}

impl Refusal {
    /// A refusal about `object`.
    pub fn new(code: Code, object: impl Into<String>, message: impl Into<String>) -> Self {
        Self { code, object: object.into(), message: message.into() }
    }
}

macro_rules! codes {
    ($( $(#[doc = $doc:literal])* $name:ident = $text:literal, $amqp:literal, $http:literal, $mq:expr; )*) => {
        /// A stable refusal code. The word is what programs may compare.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code { $( $(#[doc = $doc])* $name, )* }

        impl Code {
            /// Every code, in the order of the manual.
            pub const ALL: &[Self] = &[$( Self::$name, )*];

            /// The stable word, as in `QUEUE_FULL`.
            #[must_use]
            pub const fn as_str(self) -> &'static str { match self { $( Self::$name => $text, )* } }

            /// The meaning, in a sentence.
            #[must_use]
            pub const fn help(self) -> &'static str { match self { $( Self::$name => concat!($($doc),*), )* } }

            /// The AMQP error condition.
            #[must_use]
            pub const fn amqp_condition(self) -> &'static str { match self { $( Self::$name => $amqp, )* } }

            /// The HTTP status.
            #[must_use]
            pub const fn http_status(self) -> u16 { match self { $( Self::$name => $http, )* } }

            /// IBM MQ's number for it, where there is one.
            #[must_use]
            pub const fn mq_code(self) -> Option<u32> { match self { $( Self::$name => $mq, )* } }
        }
    };
}

codes! {
    /// The address is malformed, or has an unknown option (ADR-8).
    BadAddress = "BAD_ADDRESS", "amqp:invalid-field", 400, Some(2152);
    /// The name is invalid (ADR-3, CH-2).
    BadName = "BAD_NAME", "amqp:invalid-field", 400, None;
    /// The topic string is invalid for publishing (TT-2).
    BadTopic = "BAD_TOPIC", "amqp:invalid-field", 400, Some(2425);
    /// No topic object of that name (TO-3).
    TopicObjectNotFound = "TOPIC_OBJECT_NOT_FOUND", "amqp:not-found", 404, Some(2085);
    /// No stream of that name.
    StreamNotFound = "STREAM_NOT_FOUND", "amqp:not-found", 404, Some(3082);
    /// No subscription of that name.
    SubscriptionNotFound = "SUBSCRIPTION_NOT_FOUND", "amqp:not-found", 404, Some(3073);
    /// No ACL entry of that name.
    AuthorityNotFound = "AUTHORITY_NOT_FOUND", "amqp:not-found", 404, None;
    /// No user of that name.
    UserNotFound = "USER_NOT_FOUND", "amqp:not-found", 404, None;
    /// Publishing to the topic is disabled (TT-7).
    PublishInhibited = "PUBLISH_INHIBITED", "amqp:not-allowed", 422, Some(2051);
    /// Subscribing to the topic is disabled (TT-7).
    SubscribeInhibited = "SUBSCRIBE_INHIBITED", "amqp:not-allowed", 422, Some(2051);
    /// Another topic object has the same topic string (TO-1).
    TopicStringInUse = "TOPIC_STRING_IN_USE", "amqp:precondition-failed", 409, None;
    /// The topics of two streams would overlap (STR-8).
    StreamCollision = "STREAM_COLLISION", "amqp:precondition-failed", 409, None;
    /// Dead letter: a message on a stream's queue is not a command (QC-12).
    NotACommand = "NOT_A_COMMAND", "amqp:invalid-field", 400, None;
    /// Dead letter: a command failed, and its sender requested no reply (QC-12).
    CommandFailed = "COMMAND_FAILED", "amqp:invalid-field", 400, None;
    /// A setting outside its range.
    BadValue = "BAD_VALUE", "amqp:invalid-field", 400, None;
    /// A capacity outside its range.
    BadCapacity = "BAD_CAPACITY", "amqp:invalid-field", 400, None;
    /// A publish key without a name or with depth 0.
    BadPublishKey = "BAD_PUBLISH_KEY", "amqp:invalid-field", 400, None;
    /// A dead event store that is the store itself.
    DesSelf = "DES_SELF", "amqp:invalid-field", 400, None;
    /// The message is malformed.
    BadMessage = "BAD_MESSAGE", "amqp:decode-error", 400, None;
    /// A selector that does not parse (FIL-2).
    FilterSyntax = "FILTER_SYNTAX", "amqp:invalid-field", 400, None;
    /// A setting or table that does not exist.
    UnknownKey = "UNKNOWN_KEY", "amqp:invalid-field", 400, None;
    /// A required setting is missing.
    MissingKey = "MISSING_KEY", "amqp:invalid-field", 400, None;
    /// Two settings conflict, or a setting has no effect.
    Conflict = "CONFLICT", "amqp:invalid-field", 400, None;
    /// No local destination of that name (RES-L14).
    UnknownQueue = "QUEUE_NOT_FOUND", "amqp:not-found", 404, Some(2085);
    /// No channel of that name.
    ChannelNotFound = "CHANNEL_NOT_FOUND", "amqp:not-found", 404, None;
    /// No route to that broker (RES-X10).
    UnknownBroker = "BROKER_NOT_FOUND", "amqp:not-found", 404, Some(2087);
    /// The target of an alias does not exist (RES-L11).
    AliasBaseNotFound = "ALIAS_BASE_NOT_FOUND", "amqp:not-found", 404, Some(2082);
    /// An alias whose target is an alias, a template or a broker alias (RES-L12).
    AliasBaseType = "ALIAS_BASE_TYPE", "amqp:precondition-failed", 409, Some(2001);
    /// A broker name was given where a queue name is needed (RES-L10).
    RemoteQueueName = "REMOTE_QUEUE_NAME", "amqp:precondition-failed", 409, Some(2184);
    /// The named transmission queue does not exist (RES-X2).
    XmitqNotFound = "XMITQ_NOT_FOUND", "amqp:precondition-failed", 409, Some(2196);
    /// The object named as a transmission queue is not a queue (RES-X3, RES-X6).
    XmitqType = "XMITQ_TYPE", "amqp:precondition-failed", 409, Some(2091);
    /// The queue named as a transmission queue is an ordinary queue (RES-B7, RES-X4, RES-X6).
    XmitqUsage = "XMITQ_USAGE", "amqp:precondition-failed", 409, Some(2092);
    /// The default transmission queue does not exist (RES-X9).
    DefXmitqNotFound = "DEF_XMITQ_NOT_FOUND", "amqp:precondition-failed", 409, Some(2197);
    /// The default transmission queue is not a queue (RES-X9).
    DefXmitqType = "DEF_XMITQ_TYPE", "amqp:precondition-failed", 409, Some(2198);
    /// The default transmission queue is an ordinary queue (RES-X9).
    DefXmitqUsage = "DEF_XMITQ_USAGE", "amqp:precondition-failed", 409, Some(2199);
    /// A template or a transmission queue where a queue is needed (RES-B5, RPL-5).
    QType = "Q_TYPE", "amqp:not-allowed", 422, Some(2057);
    /// A client sends to a transmission queue (RES-L3).
    XmitqDirectPut = "XMITQ_DIRECT_PUT", "amqp:not-allowed", 422, None;
    /// Sending to that name is disabled (RES-L5).
    PutInhibited = "PUT_INHIBITED", "amqp:not-allowed", 422, Some(2051);
    /// Consuming from that name is disabled (RES-L5).
    GetInhibited = "GET_INHIBITED", "amqp:not-allowed", 422, Some(2016);
    /// A report was requested without a reply-to.
    MissingReplyTo = "MISSING_REPLY_TO", "amqp:invalid-field", 400, Some(2027);
    /// The temporary reply queue no longer exists.
    TempGone = "TEMP_GONE", "amqp:not-found", 404, Some(2085);
    /// No alias of that name.
    AliasNotFound = "ALIAS_NOT_FOUND", "amqp:not-found", 404, None;
    /// No remote queue of that name.
    RemoteNotFound = "REMOTE_NOT_FOUND", "amqp:not-found", 404, None;
    /// No broker alias of that name.
    BrokerAliasNotFound = "BROKER_ALIAS_NOT_FOUND", "amqp:not-found", 404, None;
    /// No template of that name.
    TemplateNotFound = "TEMPLATE_NOT_FOUND", "amqp:not-found", 404, None;
    /// No link of that name.
    LinkNotFound = "LINK_NOT_FOUND", "amqp:not-found", 404, None;
    /// No bridge of that name.
    BridgeNotFound = "BRIDGE_NOT_FOUND", "amqp:not-found", 404, None;
    /// No policy of that name.
    PolicyNotFound = "POLICY_NOT_FOUND", "amqp:not-found", 404, None;
    /// A change of settings would expire or evict stored messages, and was not confirmed with `discard`.
    WouldDiscard = "WOULD_DISCARD", "amqp:precondition-failed", 409, None;
    /// A link without an address, or with one that does not parse (NET-E01).
    LinkBadAddress = "LINK_BAD_ADDRESS", "amqp:invalid-field", 400, None;
    /// The peer broker has another name, or no common protocol version (LNK-1).
    LinkPeerMismatch = "LINK_PEER_MISMATCH", "amqp:not-allowed", 409, None;
    /// The link has no in-doubt messages.
    NothingInDoubt = "NOTHING_IN_DOUBT", "amqp:precondition-failed", 409, None;
    /// A transmission queue that holds messages can't be deleted.
    XmitqInUse = "XMITQ_IN_USE", "amqp:resource-locked", 409, None;
    /// Messages wait in a transmission queue that no link serves (RES-11).
    XmitqUnserved = "XMITQ_UNSERVED", "amqp:precondition-failed", 409, None;
    /// The address leads to another broker.
    NotLocal = "NOT_LOCAL", "amqp:not-allowed", 422, Some(2045);
    /// Another object has that name (ADR-2).
    NameTaken = "NAME_TAKEN", "amqp:precondition-failed", 409, None;
    /// The configuration file defines the object, and has `changes = "refuse"`.
    DefinedInFile = "DEFINED_IN_FILE", "amqp:not-allowed", 409, None;
    /// The queue holds messages, and their deletion was not confirmed.
    QueueNotEmpty = "QUEUE_NOT_EMPTY", "amqp:precondition-failed", 409, None;
    /// The channel holds events, and their deletion was not confirmed.
    ChannelNotEmpty = "CHANNEL_NOT_EMPTY", "amqp:precondition-failed", 409, None;
    /// A queue with joins or consumers (DEL-4).
    QueueInUse = "QUEUE_IN_USE", "amqp:resource-locked", 409, None;
    /// A channel with joins or consumers (DEL-4).
    ChannelInUse = "CHANNEL_IN_USE", "amqp:resource-locked", 409, None;
    /// A full channel (RET-5).
    ChannelFull = "CHANNEL_FULL", "amqp:resource-limit-exceeded", 507, None;
    /// A full queue.
    QueueFull = "QUEUE_FULL", "amqp:resource-limit-exceeded", 507, Some(2053);
    /// The disk is full. Publishers are refused, and consumers continue.
    DiskFull = "DISK_FULL", "amqp:resource-limit-exceeded", 507, None;
    /// The message exceeds the size limit.
    MsgTooBig = "MSG_TOO_BIG", "amqp:link:message-size-exceeded", 422, Some(2030);
    /// The spool that keeps events for joins is full (FWD-2).
    JoinSpoolFull = "JOIN_SPOOL_FULL", "amqp:resource-limit-exceeded", 507, None;
    /// A join whose source is a queue (JOIN-2).
    JoinSourceIsQueue = "JOIN_SOURCE_IS_QUEUE", "amqp:not-allowed", 422, None;
    /// A join from a store to itself (JOIN-8).
    JoinSelf = "JOIN_SELF", "amqp:not-allowed", 422, None;
    /// The source of a join does not exist.
    JoinSourceNotFound = "JOIN_SOURCE_NOT_FOUND", "amqp:not-found", 404, None;
    /// The destination of a join does not exist.
    JoinDestNotFound = "JOIN_DEST_NOT_FOUND", "amqp:not-found", 404, None;
    /// A join without a destination (JOIN-3).
    JoinNoDestination = "JOIN_NO_DESTINATION", "amqp:invalid-field", 400, None;
    /// The same join with other attributes (JOIN-7).
    JoinExists = "JOIN_EXISTS", "amqp:precondition-failed", 409, None;
    /// Interest settings apply only to channels.
    InterestNotAChannel = "INTEREST_NOT_A_CHANNEL", "amqp:not-allowed", 422, None;
    /// No join of that name.
    JoinNotFound = "JOIN_NOT_FOUND", "amqp:not-found", 404, None;
    /// A hop limit outside 0 to 255 (HOP-4).
    JoinBadHops = "JOIN_BAD_HOPS", "amqp:invalid-field", 400, None;
    /// An archive join to a channel (ARC-1).
    ArchiveNeedsQueue = "ARCHIVE_NEEDS_QUEUE", "amqp:not-allowed", 422, None;
    /// No link leads to the destination of a join.
    LinkMissing = "LINK_MISSING", "amqp:precondition-failed", 409, None;
    /// An exclusive object with a consumer (ERR-1), or a delete with one.
    ObjectInUse = "OBJECT_IN_USE", "amqp:resource-locked", 409, None;
    /// No such named object.
    ObjectNotFound = "OBJECT_NOT_FOUND", "amqp:not-found", 404, None;
    /// No scheduled message has that number (QU-9).
    ScheduledNotFound = "SCHEDULED_NOT_FOUND", "amqp:not-found", 404, None;
    /// The store holds no message with that event id.
    MessageNotFound = "MESSAGE_NOT_FOUND", "amqp:not-found", 404, None;
    /// A queued command requested retained publications, and none matches.
    NothingRetained = "NOTHING_RETAINED", "amqp:not-found", 404, None;
    /// An object of this name exists with other settings (ERR-3).
    ObjectExists = "OBJECT_EXISTS", "amqp:precondition-failed", 409, None;
    /// The subscription exists as another kind, or is active with another definition (ERR-4).
    ObjectKindConflict = "OBJECT_KIND_CONFLICT", "amqp:illegal-state", 409, None;
    /// The selector differs from that of the other consumers of a shared object.
    SelectorConflict = "SELECTOR_CONFLICT", "amqp:not-allowed", 409, None;
    /// Not possible on this kind of store.
    ObjectNotAllowedHere = "OBJECT_NOT_ALLOWED_HERE", "amqp:not-allowed", 422, None;
    /// A durable subscription needs a client id (ERR-9).
    ClientIdRequired = "CLIENT_ID_REQUIRED", "amqp:invalid-field", 400, None;
    /// Another connection has exclusive use of the client id (AM-2).
    ClientIdInUse = "CLIENT_ID_IN_USE", "amqp:invalid-field", 409, None;
    /// A limit of the broker is reached.
    LimitReached = "LIMIT_REACHED", "amqp:resource-limit-exceeded", 429, None;
    /// Not supported by this version (ERR-12).
    NotSupported = "NOT_SUPPORTED", "amqp:not-implemented", 422, None;
    /// An imported message would be dropped: it is a duplicate, or its channel has no subscriber.
    NotStored = "NOT_STORED", "amqp:precondition-failed", 409, None;
    /// Not possible in the present state (ERR-12).
    IllegalState = "ILLEGAL_STATE", "amqp:illegal-state", 409, None;
    /// No client has a connection of that number.
    ClientNotFound = "CLIENT_NOT_FOUND", "amqp:not-found", 404, None;
    /// An operator detached the consumers of a named object (OP-7).
    DetachedByOperator = "DETACHED_BY_OPERATOR", "amqp:link:detach-forced", 409, None;
    /// An operator closed the client's connection.
    ClosedByOperator = "CLOSED_BY_OPERATOR", "amqp:connection:forced", 409, None;
    /// Another broker did not respond to a management request: there is no route, or it timed out.
    BrokerUnreachable = "BROKER_UNREACHABLE", "amqp:not-found", 504, None;
    /// A transaction that was never begun, or has ended (TX-2).
    TxnUnknown = "TXN_UNKNOWN", "amqp:transaction:unknown-id", 404, None;
    /// A transaction that could not be committed, and was rolled back (TX-3).
    TxnRolledBack = "TXN_ROLLED_BACK", "amqp:transaction:rollback", 409, Some(2003);
    /// A transaction was idle for too long, and was rolled back (TX-5).
    TxnTimeout = "TXN_TIMEOUT", "amqp:transaction:timeout", 409, Some(2003);
    /// Permission denied.
    NotAuthorized = "NOT_AUTHORIZED", "amqp:unauthorized-access", 403, Some(2035);
    /// The object was deleted while it was in use (OP-6).
    Deleted = "DELETED", "amqp:resource-deleted", 409, None;
    /// Dead letter: the body is not binary or text, and the subscriber accepts only bytes (ERR-15).
    Unconvertible = "UNCONVERTIBLE", "amqp:not-implemented", 422, None;
    /// Dead letter: the stored message is corrupt on disk.
    MessageDamaged = "MESSAGE_DAMAGED", "amqp:internal-error", 500, None;
    /// Dead letter: the delivery limit was reached (AK-8).
    MaxAttempts = "MAX_ATTEMPTS", "amqp:internal-error", 409, None;
    /// Dead letter: the consumer rejected it (AK-2).
    Rejected = "REJECTED", "amqp:internal-error", 409, None;
    /// Dead letter: it expired (QU-6).
    Expired = "EXPIRED", "amqp:internal-error", 409, None;
    /// Dead letter: it is too old for duplicate detection (DUP-7).
    DuplicateUndecidable = "DUPLICATE_UNDECIDABLE", "amqp:internal-error", 409, None;
    /// Dead letter: it arrived under a name that leads elsewhere (ARR-4).
    SecondRename = "SECOND_RENAME", "amqp:internal-error", 409, None;
    /// Dead letter: it would enter a broker for the second time (ARR-6).
    RouteLoop = "ROUTE_LOOP", "amqp:internal-error", 409, None;
    /// Dead letter: it waited for a broker that an operator has retired.
    BrokerRetired = "BROKER_RETIRED", "amqp:not-found", 409, None;
    /// Dead letter: it has passed too many brokers (ARR-6).
    HopLimit = "HOP_LIMIT", "amqp:internal-error", 409, None;
    /// Dead letter: a peer broker wrongly claims that it was published at this broker.
    ForgedOrigin = "FORGED_ORIGIN", "amqp:internal-error", 409, None;
    /// Alarm: this broker was restored from an old copy, and has sent a peer broker more than it remembers (LNK-9).
    SenderRegressed = "SENDER_REGRESSED", "amqp:internal-error", 409, None;
    /// Alarm: a peer broker was restored from an old copy, and lacks messages that it had confirmed (LNK-10).
    ReceiverRegressed = "RECEIVER_REGRESSED", "amqp:internal-error", 409, None;
    /// Configuration: the file can't be read.
    FileUnreadable = "FILE_UNREADABLE", "amqp:internal-error", 500, None;
    /// Configuration: the file is not TOML.
    Syntax = "SYNTAX", "amqp:invalid-field", 400, None;
    /// Configuration: the broker's dead-letter queue is defined with an expiry (DLQ-1).
    BadDeadLetterQueue = "BAD_DEAD_LETTER_QUEUE", "amqp:invalid-field", 400, None;
    /// Configuration: a referenced queue or channel is not defined in the file.
    DestinationNotFound = "DESTINATION_NOT_FOUND", "amqp:not-found", 404, None;
    /// Configuration: joins form a loop, which is allowed but often a mistake (LOOP-1).
    JoinLoop = "JOIN_LOOP", "amqp:not-allowed", 409, None;
    /// Configuration: a hop limit stops events before a store that the joins lead to (HOP-3).
    JoinHopLimit = "JOIN_HOP_LIMIT", "amqp:not-allowed", 409, None;
    /// Configuration: two listeners have one address.
    ListenerAddressTaken = "LISTENER_ADDRESS_TAKEN", "amqp:not-allowed", 409, None;
    /// Configuration: a listener is open to the network without authentication.
    OpenToNetwork = "OPEN_TO_NETWORK", "amqp:not-allowed", 409, None;
    /// Configuration: authentication is required, but there are no users.
    NoUsers = "NO_USERS", "amqp:not-allowed", 409, None;
    /// Another consumer took over (EX-5).
    Stolen = "STOLEN", "amqp:link:stolen", 409, None;
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl serde::Serialize for Code {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_unique_and_statuses_are_errors() {
        let mut words: Vec<_> = Code::ALL.iter().map(|c| c.as_str()).collect();
        words.sort_unstable();
        words.dedup();
        assert_eq!(words.len(), Code::ALL.len());
        assert!(Code::ALL.iter().all(|c| (400..600).contains(&c.http_status())));
    }
}
