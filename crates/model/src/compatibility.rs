//! `[broker] compatibility`: the behaviours that changed between releases, and the release that introduced each.
//!
//! Add a row only for a change that a working application would notice. Security fixes and corrected wrong results apply at every
//! value. The table generates docs/reference/compatibility.md and the output of `postroad upgrade check`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The release whose behaviour a broker has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Compatibility {
    /// Release 0.2. The default for a data directory that comes from 0.1 or 0.2.
    #[serde(rename = "0.2")]
    V0_2,
    /// Release 0.3. The default for every other data directory that has recorded no value.
    #[default]
    #[serde(rename = "0.3")]
    V0_3,
    /// Release 0.4.
    #[serde(rename = "0.4")]
    V0_4,
    /// Release 0.5.
    #[serde(rename = "0.5")]
    V0_5,
    /// Release 0.6.
    #[serde(rename = "0.6")]
    V0_6,
    /// Release 0.7.
    #[serde(rename = "0.7")]
    V0_7,
}

impl Compatibility {
    /// The value that new configuration files get.
    pub const NEWEST: Self = Self::V0_7;
    /// All values, oldest first.
    pub const ALL: [Self; 6] = [Self::V0_2, Self::V0_3, Self::V0_4, Self::V0_5, Self::V0_6, Self::V0_7];

    /// The value as the configuration file spells it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::V0_2 => "0.2",
            Self::V0_3 => "0.3",
            Self::V0_4 => "0.4",
            Self::V0_5 => "0.5",
            Self::V0_6 => "0.6",
            Self::V0_7 => "0.7",
        }
    }

    /// The value with this spelling.
    #[must_use]
    pub fn of_version(version: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|value| value.as_str() == version)
    }

    /// Whether the newer form of a behaviour applies.
    #[inline]
    #[must_use]
    pub const fn has(self, behaviour: Behaviour) -> bool {
        self as u8 >= behaviour.change().since as u8
    }
}

/// Reads a value of the command line: a version, or `latest`.
impl FromStr for Compatibility {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = if text == "latest" { Some(Self::NEWEST) } else { Self::of_version(text) };
        found.ok_or_else(|| format!("expected one of: {}, latest", Self::ALL.map(Self::as_str).join(", ")))
    }
}

impl fmt::Display for Compatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The parts of a broker that a change can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Links that have `include`.
    LinksWithInclude,
    /// Queues whose messages may cross a link.
    SharedQueues,
    /// Queues with `publisher_dedupe` whose messages may cross a link.
    SharedDedupingQueues,
    /// Transmission queues that the broker has created for its links.
    TransmissionQueues,
    /// Queues that take IBM MQ's publish/subscribe commands.
    CommandQueues,
    /// Listeners that serve one of these protocols, named as in `[[listener]]`.
    Listeners(&'static [&'static str]),
    /// Every listener.
    AllListeners,
    /// Scripts that run `postroad`.
    CommandLine,
}

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    /// A stable name for the manual and for JSON.
    pub name: &'static str,
    /// The lowest value at which `after` applies.
    pub since: Compatibility,
    /// The parts that `postroad upgrade check` lists.
    pub scope: Scope,
    /// The behaviour below `since`, in Markdown.
    pub before: &'static str,
    /// The behaviour from `since` on, in Markdown.
    pub after: &'static str,
}

macro_rules! behaviours {
    ($($variant:ident($name:literal, $since:ident, $scope:expr) { before: $before:literal, after: $after:literal, })*) => {
        /// A behaviour that depends on [`Compatibility`]. Each variant names the newer form.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Behaviour {
            $(#[doc = $after] $variant,)*
        }

        impl Behaviour {
            /// All behaviours, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Its row of the table.
            #[inline]
            #[must_use]
            pub const fn change(self) -> &'static Change {
                match self {
                    $(Self::$variant => &Change {
                        name: $name,
                        since: Compatibility::$since,
                        scope: $scope,
                        before: $before,
                        after: $after,
                    },)*
                }
            }
        }
    };
}

behaviours! {
    InboundInclude("inbound-include", V0_3, Scope::LinksWithInclude) {
        before: "A link's `include` limits only what this broker sends.",
        after: "A link's `include` also limits what this broker accepts, so it must list the destinations of both directions.",
    }
    NetworkOwners("network-owners", V0_3, Scope::SharedQueues) {
        before: "Each broker selects its own consumer for an exclusive queue or a message group.",
        after: "An exclusive queue or a message group has one consumer among all linked brokers.",
    }
    InheritedSettings("inherited-settings", V0_3, Scope::SharedQueues) {
        before: "An auto-created queue uses its own broker's defaults.",
        after: "An auto-created queue inherits `exclusive` and the redelivery settings from a peer's queue of the same name.",
    }
    NetworkDedupe("network-dedupe", V0_3, Scope::SharedDedupingQueues) {
        before: "`publisher_dedupe` ignores messages that another broker forwards on demand.",
        after: "`publisher_dedupe` also drops forwarded messages with a known id, so ids must be unique across sites.",
    }
    VendorProperties("vendor-properties", V0_3, Scope::AllListeners) {
        before: "`_AMQ_DUPL_ID`, `_AMQ_SCHED_DELIVERY` and `ActiveMQ.Retain` are ordinary properties, as are `AMQ_SCHEDULED_TIME` \
            outside STOMP and the group properties over REST. Retain properties are case-sensitive.",
        after: "`_AMQ_DUPL_ID` drops duplicates, `_AMQ_SCHED_DELIVERY` and `AMQ_SCHEDULED_TIME` delay delivery, and `ActiveMQ.Retain` \
            retains the message. Over REST, `JMSXGroupID` or `_AMQ_GROUP_ID` sets the group. Retain properties ignore case.",
    }
    StompBareTopics("stomp-bare-topics", V0_3, Scope::Listeners(&["stomp"])) {
        before: "A STOMP `SEND` to a name without a prefix goes to the queue.",
        after: "A STOMP `SEND` to a name without a prefix goes to the topic, if only a topic has that name.",
    }
    StompHeaders("stomp-headers", V0_3, Scope::Listeners(&["stomp"])) {
        before: "Selectors treat STOMP headers as strings. `_AMQ_GROUP_ID`, `JMSXGroupSeq`, `timestamp` and `content-encoding` are \
            ordinary properties, and messages have no timestamp. `activemq.retroactive` is ignored, and `amq-msg-type` is \
            case-sensitive.",
        after: "Selectors read numbers and booleans in STOMP headers. `_AMQ_GROUP_ID`, `JMSXGroupSeq`, `timestamp` and \
            `content-encoding` set message fields. `activemq.retroactive:false` skips retained messages, and `amq-msg-type` ignores case.",
    }
    AmqpLinkOptions("amqp-link-options", V0_3, Scope::Listeners(&["amqp"])) {
        before: "`rabbitmq:priority` is ignored. A dynamic queue is deleted when its link detaches.",
        after: "`rabbitmq:priority` sets a consumer's priority. A dynamic queue exists until its link or connection is closed.",
    }
    QueuedPubSubOptions("queued-pubsub-options", V0_3, Scope::CommandQueues) {
        before: "IBM MQ's subscriber options `Pers` and `NonPers` are ignored. The folders `jms` and `mcd` set no message fields.",
        after: "`Pers` and `NonPers` apply, so a restart drops the backlog of a `NonPers` subscriber. The folders `jms` and `mcd` set \
            correlation id, reply-to, group, timestamp and type.",
    }
    TcpKeepalive("tcp-keepalive", V0_3, Scope::AllListeners) {
        before: "Accepted connections have no TCP keepalive.",
        after: "TCP keepalive closes a connection whose host is unreachable for `idle_timeout`. Raise that for devices that sleep while connected.",
    }
    PurgePrompt("purge-prompt", V0_3, Scope::CommandLine) {
        before: "`queue purge` and `channel purge` never ask for confirmation.",
        after: "`queue purge` and `channel purge` ask for confirmation on a terminal, unless `--yes` is given.",
    }
    TtlAfterDelay("ttl-after-delay", V0_4, Scope::AllListeners) {
        before: "The time to live of a delayed message starts when it is sent.",
        after: "The time to live starts after `AMQ_SCHEDULED_DELAY` or `x-opt-delivery-delay`, as in ActiveMQ.",
    }
    OpenWireTextBytes("openwire-text-bytes", V0_4, Scope::Listeners(&["openwire"])) {
        before: "OpenWire consumers receive all strings in Java's modified UTF-8, so the C++ client sees emoji as invalid UTF-8.",
        after: "Strings from OpenWire producers are passed unchanged, as in ActiveMQ. The Java client can't decode emoji sent by the C++ client.",
    }
    DurableFindsObject("durable-finds-object", V0_4, Scope::AllListeners) {
        before: "A durable subscriber with the name of a channel's named object gets a separate, empty subscription. A warning is logged.",
        after: "A durable subscriber with the name of a channel's named object attaches to that object, unless its client already has such a subscription.",
    }
    LeadingSlash("leading-slash", V0_4, Scope::AllListeners) {
        before: "`/NAME` and `NAME` are different queues. Over REST, a message for the topic `/NAME` does not reach the channel `NAME`.",
        after: "`/NAME` resolves to the defined queue or channel `NAME`, as in Universal Messaging, unless an object named `/NAME` exists.",
    }
    SerialRotates("serial-rotates", V0_4, Scope::AllListeners) {
        before: "The first consumer of a `serial` named object receives all events, as with `priority`.",
        after: "A `serial` named object delivers to its consumers round-robin, one unacknowledged event at a time.",
    }
    VirtualTopicRule("virtual-topic-rule", V0_4, Scope::AllListeners) {
        before: "Without `[[virtual_topic]]`, a queue `Consumer.NAME.VirtualTopic.TOPIC` receives publications once it has had a \
            consumer. Each broker creates its own copies, and links forward the topic.",
        after: "Without `[[virtual_topic]]`, the default rule applies: a consumer queue receives publications as soon as it exists, \
            and its consumers need `receive` on the topic. Only the entry broker creates copies, so links must forward the queue.",
    }
    NetworkWildcards("network-wildcards", V0_4, Scope::SharedQueues) {
        before: "A consumer with a queue wildcard reads only queues that exist at its own broker.",
        after: "A wildcard consumer also receives from matching queues on linked brokers. These queues are auto-created on its broker.",
    }
    TransmissionPriority("transmission-priority", V0_4, Scope::TransmissionQueues) {
        before: "An auto-created transmission queue sends addressed messages in arrival order.",
        after: "An auto-created transmission queue sends addressed messages in priority order, as in IBM MQ. Events of joins keep their order.",
    }
    OrderThroughOutages("order-through-outages", V0_4, Scope::SharedQueues) {
        before: "If a broker is unreachable for 5 seconds, messages of an exclusive queue or message group may be delivered out of \
            order.",
        after: "To preserve order, later messages of an exclusive queue or group wait until the unreachable broker returns, or an \
            operator runs `link resolve`. Only queues and groups without pending earlier messages fail over.",
    }
    SubscriptionStart("subscription-start", V0_4, Scope::SharedQueues) {
        before: "A new network subscription may also receive, out of order, publications accepted before this broker learned of it.",
        after: "A new network subscription receives publications in order, starting when this broker learns of it. Once publications \
            are routed through the subscription's home broker, later ones are too. Leaf brokers are unaffected.",
    }
    RoamingDropsWill("roaming-drops-will", V0_4, Scope::Listeners(&["mqtt"])) {
        before: "When an MQTT client moves to another broker, the retained will of its old connection is published as non-retained, \
            possibly after the client's newer messages.",
        after: "When an MQTT client moves to another broker, its retained will is not published. A non-retained will still is.",
    }
    WildcardNeedsPermission("wildcard-needs-permission", V0_4, Scope::AllListeners) {
        before: "A consumer with a queue wildcard is accepted even if its user may not read any matching queue.",
        after: "A wildcard consumer that may not read any matching queue is refused with `NOT_AUTHORIZED`, as in ActiveMQ.",
    }
    StompNackRejects("stomp-nack-rejects", V0_4, Scope::Listeners(&["stomp"])) {
        before: "With `dialect = \"activemq\"`, a STOMP `NACK` requeues the message.",
        after: "In the ActiveMQ dialect, `NACK` rejects the message, unless it has `requeue:true`.",
    }
    DeadLettersOnDisk("dead-letters-on-disk", V0_4, Scope::AllListeners) {
        before: "Dead letters of non-persistent messages are lost on restart.",
        after: "Dead letters of non-persistent messages are written to disk, as in ActiveMQ, unless their queue is in-memory.",
    }
    AmqpManagement("amqp-management", V0_4, Scope::Listeners(&["amqp"])) {
        before: "Definitions can be read and changed only over HTTP.",
        after: "AMQP clients can read and change destination definitions, subject to their permissions. MQI and `postroad mqsc` require this.",
    }
    ReloadNeedsRestart("reload-needs-restart", V0_4, Scope::CommandLine) {
        before: "`config reload` lists the changes that need a restart, and exits with 0.",
        after: "`config reload` lists the changes that need a restart, and exits with 1.",
    }
    ConfirmDiscards("confirm-discards", V0_4, Scope::CommandLine) {
        before: "Lowering the `ttl` or a limit of a queue or channel discards stored messages immediately, and reports their number.",
        after: "A change that would discard stored messages is refused unless confirmed with `--discard`.",
    }
    PeerInclude("peer-include", V0_5, Scope::LinksWithInclude) {
        before: "A link's `include` does not limit a connection that its peer opens under another link name.",
        after: "A connection that the peer opens under another link name is limited by the `include` of that peer's links.",
    }
    AuditResources("audit-resources", V0_5, Scope::CommandLine) {
        before: "The `resource` of an audit record is the path or the address of the request, such as `queues/orders/purge`.",
        after: "An audit record's `resource` has one canonical form, such as `queue://orders` or `links/munich`.",
    }
    PatternSpellings("pattern-spellings", V0_5, Scope::CommandLine) {
        before: "A pattern in the wrong wildcard syntax, such as `order.>` for topics, matches only that literal name, and causes a \
            warning.",
        after: "Patterns in requests, and in files that set this compatibility, accept either wildcard syntax, or are refused with a \
            suggestion. Stored definitions are unaffected.",
    }
    ActiveMqHeaders("activemq-headers", V0_5, Scope::Listeners(&["stomp", "amqp", "mqtt"])) {
        before: "With `dialect = \"activemq\"`, STOMP frames have Postroad's headers, and statistics replies are JSON. Only OpenWire \
            consumers receive ActiveMQ's dead-letter properties. MQTT clients receive no advisories.",
        after: "In the ActiveMQ dialect, STOMP frames match ActiveMQ's: `server` names ActiveMQ, only bytes messages have \
            `content-length`, `persistent:false` is omitted, and statistics replies are XML. STOMP and AMQP consumers receive the \
            dead-letter properties. In a `SEND`, headers such as `JMSDeliveryMode` set message fields, and `ttl` and `expiration` are \
            ordinary properties. An active durable subscription can't be deleted. Delivery starts 5 ms after a `SUBSCRIBE` receipt. \
            AMQP topic addresses have the prefix `topic://`. MQTT clients can receive but not publish advisories. `/api/message` \
            ignores `JMSExpiration`, and `sendTextMessage` honours `timeToLive`.",
    }
    StompAbortKeeps("stomp-abort-keeps", V0_5, Scope::Listeners(&["stomp"])) {
        before: "With `dialect = \"activemq\"`, a STOMP `ABORT` requeues the messages acknowledged in the transaction.",
        after: "In the ActiveMQ dialect, the messages of an aborted transaction remain with their consumer, which can acknowledge them again.",
    }
    LiteralNames("literal-names", V0_5, Scope::Listeners(&["openwire", "stomp", "amqp"])) {
        before: "Over OpenWire and in the ActiveMQ dialect, `@` in a queue name always introduces a broker name, and names that begin \
            with `$` are reserved. An unprefixed name may be a topic.",
        after: "Over OpenWire and in the ActiveMQ dialect, `a@b` is a local queue if `b` is not a known broker, and that queue exists \
            or there are no links. Only `$tmp.`, `$SYS/` and `$postroad` are reserved prefixes. An unprefixed name is a queue, and a \
            topic name ends at `?`.",
    }
    DeadLetterWildcards("dead-letter-wildcards", V0_5, Scope::AllListeners) {
        before: "Queue wildcards never match the broker's dead-letter queue.",
        after: "A queue wildcard with a literal prefix, such as `ActiveMQ.DLQ.>`, also matches the dead-letter queue.",
    }
    UnseenIdentifiers("unseen-identifiers", V0_5, Scope::AllListeners) {
        before: "A consumer's selector may use `JMSXDeliveryCount` or `JMSXProducerTXID`, which evaluate to NULL. A warning is logged.",
        after: "A selector that uses `JMSXDeliveryCount` or `JMSXProducerTXID` is refused.",
    }
    ChannelsTakePublications("channels-take-publications", V0_5, Scope::AllListeners) {
        before: "Subscribers of a defined channel receive publications from linked brokers only through joins and interest settings.",
        after: "Subscribers of a defined channel receive publications from linked brokers, unless the channel has interest settings \
            or a remote join, here or at a peer. If a distant broker feeds it through a filtered join, set `can_receive`.",
    }
    NewDeadEvents("new-dead-events", V0_5, Scope::AllListeners) {
        before: "A dead event in a channel keeps its origin, so joins drop it as a duplicate of the original. Wildcard subscribers \
            can receive it from each linked broker.",
        after: "A dead event gets a new origin. Joins forward it, and wildcard subscribers receive it once.",
    }
    MqscDefaults("mqsc-defaults", V0_5, Scope::CommandLine) {
        before: "In `postroad mqsc` and PCF, a queue's `DEFPSIST` also sets `type`, `DEFSOPT` sets `exclusive`, and `MAXMSGL` counts \
            the whole message. An alias's `DEFPSIST` and `DEFPRTY` apply to all clients. `GET`, `MSGDLVSQ` and other consumer \
            attributes also apply with `USAGE(XMITQ)`.",
        after: "`DEFPSIST`, `DEFPRTY` and `DEFSOPT` are only defaults for MQI applications, and `MAXMSGL` counts the data. Consumer \
            attributes have no effect with `USAGE(XMITQ)`.",
    }
    ProcessPatterns("process-patterns", V0_6, Scope::AllListeners) {
        before: "`retain_topics`, `[auto_create]`, `[[virtual_topic]]`, `[[zone]]` and the rules of `[interest]` each accept one \
            wildcard syntax. A pattern in the other one matches only that literal name, and causes a warning.",
        after: "Process settings accept either wildcard syntax, as policies do, and a misplaced wildcard is an error. Patterns that \
            matched nothing take effect, also in `delete_match`: run `postroad check` first.",
    }
    UndeliverableHere("undeliverable-here", V0_6, Scope::Listeners(&["amqp"])) {
        before: "In the ActiveMQ dialect, a message that an AMQP consumer settles as `undeliverable-here` stays in its queue.",
        after: "It becomes a dead letter, as in ActiveMQ. Qpid JMS uses that outcome when `maxRedeliveries` is exceeded.",
    }
    ClusterWorkload("cluster-workload", V0_6, Scope::CommandLine) {
        before: "In `postroad mqsc` and PCF, `CLUSTER` only advertises a queue, so each sending broker uses one instance. The MQI \
            library ignores the `MQOO_BIND_` options.",
        after: "`CLUSTER`, `DEFBIND`, `CLWLPRTY` and `CLWLUSEQ` set `balance`, so the instances take turns. The `MQOO_BIND_` options \
            override `DEFBIND`.",
    }
    AtomicSync("atomic-sync", V0_6, Scope::CommandLine) {
        before: "If `config reload --sync` refuses to delete something, it applies the rest, but deletes no ACL entries.",
        after: "If the check of `config reload --sync` refuses a step, nothing is changed.",
    }
    ConfirmJoinBacklog("confirm-join-backlog", V0_6, Scope::CommandLine) {
        before: "A join loses its backlog when its destination is deleted with `--cascade`, or when it becomes a standby.",
        after: "While a join has a backlog, deleting its destination needs `--discard`, and it can't become a standby.",
    }
    LineWindow("line-window", V0_7, Scope::SharedQueues) {
        before: "A route is full when `prefetch` messages are in flight or unconsumed at the peer.",
        after: "With the default `prefetch`, a route is full when its link's window is, or when 1,000 messages wait unconsumed at \
            the peer. More may be in flight.",
    }
    DestinationLanes("destination-lanes", V0_7, Scope::TransmissionQueues) {
        before: "Addressed messages of one priority leave a transmission queue in order, whatever their destinations.",
        after: "Each destination keeps its order, but passes a large message for another one, or its backlog on a full line.",
    }
    LinkCompression("link-compression", V0_7, Scope::TransmissionQueues) {
        before: "A link compresses only with the setting `compression`.",
        after: "A link without that setting compresses while the network is the bottleneck.",
    }
    SlashStarPatterns("slash-star-patterns", V0_7, Scope::CommandLine) {
        before: "In `purge --pattern` and `delete --pattern`, a `*` between slashes matches any text, so `news/*` includes `news/a/b`.",
        after: "Such a pattern is refused, as in definitions. Use `news/+` for one level, or `news/#` for all.",
    }
    OrderWithoutClocks("order-without-clocks", V0_7, Scope::SharedQueues) {
        before: "An exclusive queue or a message group moves to its new consumer after 10 seconds, even if a reachable broker has not \
            replied. Messages may then be delivered out of order. When a route changes, publications can overtake earlier ones. \
            A channel takes publications while the peer that joins it is offline, and `interest clear` discards the backlog.",
        after: "The move waits for every reachable broker, and a publication for a durable subscriber waits for the earlier ones of its \
            entry broker. Messages wait for their lost entry broker in more cases of a moving consumer. `order_timeout` or \
            `link resolve` ends these waits. A channel keeps its mode through an outage, and its backlog through a change of mode.",
    }
    InheritedOff("inherited-off", V0_7, Scope::AllListeners) {
        before: "`can_send = false` and `can_receive = false` mean \"not set\" in a rule of `[interest]` and in `[defaults.channel]`.",
        after: "They stop forwarding for defined channels, as they do in a channel or a policy. `postroad check` lists them below 0.7.",
    }
    RepliesWait("replies-wait", V0_7, Scope::Listeners(&["openwire"])) {
        before: "In a cluster, a reply to a temporary queue is refused or dropped until its `failover:` client has reconnected.",
        after: "After a change of leader or a drain, replies wait for 60 seconds for that client, also if it never returns.",
    }
    ResentXa("resent-xa", V0_7, Scope::Listeners(&["openwire"])) {
        before: "An XA branch that a `failover:` client resends is committed without its acknowledgements, so the messages that it \
            received are delivered again. A warning is logged.",
        after: "A resent branch that may lack acknowledgements is rolled back. On a connection with consumers, that can also hit a \
            branch that only sends.",
    }
    ModifiedCounts("modified-counts", V0_7, Scope::Listeners(&["amqp"])) {
        before: "`count_released` counts only the outcome `released`, and so not `release()` in Python.",
        after: "`count_released` also counts `modified` without flags as a failed delivery.",
    }
    AmqpOperations("amqp-operations", V0_7, Scope::Listeners(&["amqp"])) {
        before: "Over AMQP, links can only be read, and clients and the network can't be listed.",
        after: "AMQP clients can list those, stop and start links, and suspend the broker, subject to their permissions. \
            `postroad mqsc` requires this for its commands for clusters, channels and connections.",
    }
    AnonymousWithoutSasl("anonymous-without-sasl", V0_7, Scope::Listeners(&["amqp"])) {
        before: "A listener with `anonymous_user` answers an AMQP client that skips SASL with the SASL header, and disconnects it.",
        after: "Such a client becomes the anonymous user. One that logs in only after it gets the SASL header must now begin with SASL.",
    }
    BusyTopicSeries("busy-topic-series", V0_7, Scope::AllListeners) {
        before: "Of more than 100 topics, the 100 with the most publications have a series in `/metrics`.",
        after: "The 100 busiest topics of the last minutes have one, except those with only one publication.",
    }
}
