//! The declaration of every alarm. A new one also needs a check in `detect`, and a row in `docs/troubleshooting.md`.

use super::{ActiveAlarm, Affected, LARGEST, PAUSED, Subject};
use crate::cluster::MemberView;
use crate::stats::headline::Headline::{self, Counted, Custom, Fixed};
use crate::stats::phrases::{age, capital, counted, grouped, listed, plural, waiting_messages};
use crate::stats::{BridgeLine, ClientLine, LinkLine, SubscriptionLine, Table};
use postroad_api::Severity::{Bad, Warn};
use postroad_api::StoreKind::{self, Channel, Queue};
use postroad_api::{
    AbsentView, Alarm, BlockedView, BrokerOverview, BudgetView, EndCount, JoinView, LinkState, MemberState,
    StoppedView, StoreCount,
};
use postroad_model::id::WallMs;
use std::net::IpAddr;

/// Each entry is a variant of [`Condition`], whose fields all members except `headline` can use.
/// `count` is the number of affected messages, and `affects` lists the destinations that show the alarm.
macro_rules! alarms {
    ($( $name:ident $({ $($field:ident: $type:ty),* })? => {
        code: $code:literal, severity: $severity:expr, subject: $subject:expr,
        text: $text:expr, remedy: $remedy:expr, recovery: $recovery:expr, headline: $headline:expr,
        $(count: $count:expr,)? $(affects: $affects:expr,)?
    } )*) => {
        /// The cause of an alarm, with the facts for its texts.
        pub(crate) enum Condition<'a> { $( $name $({ $($field: $type),* })?, )* }

        /// The kind of a [`Condition`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum AlarmCode { $( $name, )* }

        impl AlarmCode {
            /// Every code, the most urgent first.
            pub(crate) const ALL: &[Self] = &[$( Self::$name, )*];

            /// The stable code, such as `DISK_FULL`.
            pub(crate) const fn as_str(self) -> &'static str { match self { $( Self::$name => $code, )* } }

            pub(in crate::stats) fn headline(self) -> Headline { match self { $( Self::$name => $headline, )* } }
        }

        impl Condition<'_> {
            /// The alarm for a condition that began at the given time.
            pub(crate) fn since(self, since: WallMs) -> ActiveAlarm {
                match self { $( Self::$name $({ $($field),* })? => {
                    let subject = $subject;
                    let (noun, object) = subject.noun_and_object();
                    let view = Alarm {
                        code: $code.into(), severity: $severity, noun: noun.into(), object, since,
                        what: $text.into(), why: $remedy.into(), $(count: $count,)? ..Alarm::default()
                    };
                    let affects = std::iter::empty()$(.chain($affects))?.collect();
                    ActiveAlarm { code: AlarmCode::$name, subject, view, recovery: $recovery.into(), affects }
                } )* }
            }
        }
    };
}

// The most urgent first: a headline names the first two that hold.
alarms! {
    DiskFull { table: &'a Table } => {
        code: "DISK_FULL", severity: Bad, subject: Subject::ThisBroker,
        text: "The disk is full",
        remedy: format!("Publishers are refused until space is freed. Consumers are not affected.{}", largest(table)),
        recovery: "Disk space has recovered",
        headline: Fixed("The disk is full: publishers are refused."),
    }
    StandbyNotSynchronous { site: &'a str, standby: Standby } => {
        code: "STANDBY_NOT_SYNCHRONOUS", severity: Bad, subject: Subject::Site(site.into()),
        text: match standby {
            Standby::Blocking => format!("Producers are blocked by standby site {site}"),
            Standby::Lagging => format!("Replication to site {site} is asynchronous"),
            Standby::Missing => "There is no standby site".to_owned(),
        },
        remedy: match standby {
            Standby::Blocking => "Restore the site, or set on_standby_loss to alarm and reload the configuration.",
            Standby::Lagging => "The site is lagging. Check its members and the WAN connection.",
            Standby::Missing => "Confirmed messages are stored at only one site. Add a member at another site.",
        },
        recovery: "Replication has returned to its configured mode",
        headline: Fixed("No standby site is in sync for synchronous replication."),
    }
    StandbyBehind { site: &'a str, lag_ms: u64 } => {
        code: "STANDBY_BEHIND", severity: Bad, subject: Subject::Site(site.into()),
        text: format!("Standby site {site} is behind"),
        remedy: format!(
            "A forced switch would lose the messages of the last {}. Check the site's members and the WAN connection.",
            age(lag_ms)
        ),
        recovery: format!("Site {site} has caught up, or was removed"),
        headline: Counted("standby site is", "standby sites are", "behind."),
    }
    MemberDiskFull { view: &'a MemberView } => {
        code: "MEMBER_DISK_FULL", severity: Bad, subject: member(view),
        text: format!("The disk of member {} is full", view.member),
        remedy: "Redundancy is reduced. Consume or purge a backlog, or enlarge the disk. The member then catches up by itself.",
        recovery: format!("Member {} has disk space again, or was removed", view.member),
        headline: Counted("member has", "members have", "a full disk."),
    }
    MemberSilent { view: &'a MemberView } => {
        code: "MEMBER_SILENT", severity: Bad, subject: member(view),
        text: format!("Member {} at {} does not respond", view.member, view.address),
        remedy: if view.disk_full {
            "Redundancy is reduced. The member last reported a full disk: free up space on it."
        } else if view.health.is_some_and(|health| health.state == MemberState::FetchingSnapshot) {
            "Redundancy is reduced. The member was last fetching a snapshot, and responds again once it has stored it."
        } else {
            "Redundancy is reduced. Start or replace the member, and check its log and the leader's log."
        },
        recovery: format!("Member {} is responding again, or was removed", view.member),
        headline: Counted("member does", "members do", "not respond."),
    }
    MemberTooOld { view: &'a MemberView } => {
        code: "MEMBER_TOO_OLD", severity: Bad, subject: member(view),
        text: format!("Member {} at {} runs an older release, and is refused", view.member, view.address),
        remedy: "Redundancy is reduced. Stop the member, upgrade it to the leader's release, and start it.",
        recovery: format!("Member {} was upgraded or removed", view.member),
        headline: Counted("member needs", "members need", "an upgrade."),
    }
    MemberExpected { cluster: Option<IpAddr> } => {
        code: "MEMBER_EXPECTED", severity: Bad, subject: Subject::ThisBroker,
        text: expected_by(cluster),
        remedy: "Messages on this broker are not replicated to the cluster. Keep this data directory, and restart with --join \
                 and a new directory. If this broker was never a member, restart it to clear the alarm.",
        recovery: format!("Cleared: {}", expected_by(cluster)),
        headline: Fixed("A cluster treats this broker as its member."),
    }
    MemberTwice { view: &'a MemberView, host: IpAddr } => {
        code: "MEMBER_TWICE", severity: Bad, subject: member(view),
        text: format!("A second process at {host} is connecting as member {}", view.member),
        remedy: format!(
            "The process uses a copy of the member's data directory and is refused. Stop it; the real member is at {}.",
            view.address
        ),
        recovery: format!("Cleared: A second process at {host} is connecting as member {}", view.member),
        headline: Fixed("Two processes claim to be the same cluster member."),
    }
    MemberDamaged { view: &'a MemberView, damage: &'a str } => {
        code: "MEMBER_DAMAGED", severity: Bad, subject: member(view),
        text: format!("The disk of member {} is damaged", view.member),
        remedy: format!(
            "Messages are read from other members. Move this member's data directory aside, and rejoin it to the cluster. {damage}."
        ),
        recovery: format!("Cleared: The disk of member {} is damaged", view.member),
        headline: Fixed("The disk of a member is damaged."),
    }
    MemberDiffers { view: &'a MemberView } => {
        code: "MEMBER_DIFFERS", severity: Bad, subject: member(view),
        text: format!("Member {} has different message counts than the leader", view.member),
        remedy: "See the member's log for the affected store. Make a backup, report this bug, move the member's data directory \
                 aside, and rejoin it.",
        recovery: format!("Cleared: Member {} has different message counts than the leader", view.member),
        headline: Fixed("A member's message counts differ from the leader's."),
    }
    BrokerSilent { broker: &'a BrokerOverview, hidden: Vec<&'a str> } => {
        code: "BROKER_SILENT", severity: Bad, subject: Subject::Broker(broker.overview.name.clone()),
        text: format!("Broker {} does not respond", broker.overview.name),
        remedy: format!(
            "{}. Check that it is running, and that its links are up. {}{}",
            capital(&broker.reason),
            if broker.answered == 0 { "It has not responded yet." } else { "Its last reported statistics are shown." },
            if hidden.is_empty() { String::new() } else { format!(" Behind it, in an unknown state: {}.", listed(hidden)) }
        ),
        recovery: format!("Broker {} is responding again", broker.overview.name),
        headline: Counted("broker does", "brokers do", "not respond."),
    }
    LinkCut { link: &'a LinkLine, waiting: u64 } => {
        code: "LINK_CUT", severity: Bad, subject: Subject::Link(link.name.clone()),
        text: format!("Link to {} is down", link.to()),
        remedy: format!(
            "{} Check that {} is running, and the link's address, network and credentials.{}{}",
            reconnection(&link.reason, link.view.state, link.view.next_call_in_ms), link.to(), backlog(waiting), held_up(link)
        ),
        recovery: format!("Link to {} is running again", link.to()),
        headline: Custom(|totals| {
            let down = if totals.has_other_route { "down; queues use another route." } else { "down." };
            counted(totals.alarms, "link is", "links are", down)
        }),
        count: waiting,
        affects: [affected(Queue, &link.name, format!("link {} is down", link.name))],
    }
    QueueBlocked { view: &'a BlockedView } => {
        code: "QUEUE_BLOCKED", severity: Bad, subject: Subject::Store(Queue, view.queue.clone()),
        text: format!("Messages in {} are waiting for another broker", view.queue),
        remedy: format!(
            "{}. If a broker is permanently lost, run 'postroad broker retire NAME'. To limit the wait, set order_timeout on the \
             queue, or in a topic policy for publications.",
            capital(&view.reason)
        ),
        recovery: format!("{} is no longer waiting for another broker", view.queue),
        headline: Counted("queue is waiting", "queues are waiting", "for another broker."),
        count: view.waiting,
        affects: [affected(Queue, &view.queue, "blocked by another broker")],
    }
    LinkRefused { link: &'a LinkLine, reasons: Vec<&'a str>, waiting: u64 } => {
        code: "LINK_REFUSED", severity: Bad, subject: Subject::Link(link.name.clone()),
        text: format!("Broker {} refuses messages", link.to()),
        remedy: format!(
            "{}. {} for it. Free capacity there, or grant this broker the permission.",
            capital(&listed(reasons)), waiting_messages(waiting)
        ),
        recovery: format!("Broker {} accepts messages again", link.to()),
        headline: Counted("peer refuses", "peers refuse", "messages."),
        count: waiting,
    }
    BridgeCut { bridge: &'a BridgeLine, waiting: u64 } => {
        code: "BRIDGE_CUT", severity: Bad, subject: Subject::Bridge(bridge.name.clone()),
        text: format!("Bridge {} is down", bridge.name),
        remedy: format!(
            "{} Check that the server is running, and the bridge's address, network and credentials.{}",
            reconnection(&bridge.view.reason, bridge.view.state, bridge.view.next_call_in_ms), backlog(waiting)
        ),
        recovery: format!("Bridge {} is connected again", bridge.name),
        headline: Counted("bridge is", "bridges are", "down."),
        count: waiting,
    }
    BridgeRefused { bridge: &'a BridgeLine, waiting: u64 } => {
        code: "BRIDGE_REFUSED", severity: Bad, subject: Subject::Bridge(bridge.name.clone()),
        text: format!("A rule of bridge {} is blocked", bridge.name),
        remedy: format!(
            "{}.{} Create the address, free capacity in it, or grant the bridge's user the permission.",
            bridge.view.refusals(), backlog(waiting)
        ),
        recovery: format!("Bridge {} no longer has blocked rules", bridge.name),
        headline: Counted("bridge has", "bridges have", "a blocked rule."),
        count: waiting,
    }
    BridgeSession { bridge: &'a BridgeLine } => {
        code: "BRIDGE_SESSION", severity: Warn, subject: Subject::Bridge(bridge.name.clone()),
        text: format!("The MQTT session of bridge {} was shortened or lost", bridge.name),
        remedy: format!(
            "{}. Raise the server's session limits, or lower session_expiry. To clear this alarm, run 'postroad bridge start {}'.",
            capital(&bridge.view.session_warning), bridge.name
        ),
        recovery: format!("The session alarm of bridge {} was cleared", bridge.name),
        headline: Counted("bridge has", "bridges have", "a shortened or lost session."),
    }
    XmitqUnserved { queue: &'a StoreCount } => {
        code: "XMITQ_UNSERVED", severity: Bad, subject: destination(queue),
        text: format!("Transmission queue {} has no link", queue.name),
        remedy: format!(
            "{} in this queue for another broker. Create a link to it, or retire it. For the cause, run 'postroad net stuck'.",
            waiting_messages(queue.depth)
        ),
        recovery: format!("{} is served by a link again, or is empty", queue.name),
        headline: Counted("transmission queue has", "transmission queues have", "messages but no link."),
        count: queue.depth,
        affects: [affected(Queue, &queue.name, "not served by a link")],
    }
    BrokerAbsent { broker: &'a AbsentView } => {
        code: "BROKER_ABSENT", severity: Warn, subject: Subject::Broker(broker.name.clone()),
        text: format!("Messages are waiting for subscribers on {}", broker.name),
        remedy: format!(
            "{} for that broker. Start it. If it is permanently lost, run 'postroad broker retire {}'.",
            waiting_messages(broker.waiting), broker.name
        ),
        recovery: format!("Broker {} has reconnected, or was retired", broker.name),
        headline: Counted("broker with subscribers is", "brokers with subscribers are", "offline."),
        count: broker.waiting,
    }
    JoinWaits { join: &'a JoinView } => {
        code: "JOIN_WAITS", severity: Bad, subject: Subject::Join(join.name.clone()),
        text: format!("Join {} is blocked", join.name),
        remedy: format!(
            "{}. Backlog: {} in {}. Create the destination, free capacity there, or restore the link to it.",
            capital(if join.reason.is_empty() { "its events are not forwarded" } else { &join.reason }),
            plural(join.lag_events, "event"), join.settings.source
        ),
        recovery: format!("Join {} is running again", join.name),
        headline: Counted("join is", "joins are", "blocked."),
        count: join.lag_events,
        affects: [affected(Channel, &join.settings.source, format!("join {} is blocked", join.name))],
    }
    SubscriptionStopped { view: &'a StoppedView } => {
        code: "SUBSCRIPTION_STOPPED", severity: Warn, subject: Subject::Subscription(view.name.clone()),
        text: format!("Subscription {} is stopped", view.name),
        remedy: format!("Grant the permission, or delete the subscription: {}.", view.reason),
        recovery: format!("Subscription {} is running again, or was deleted", view.name),
        headline: Fixed("Subscriptions are stopped by a missing permission."),
    }
    DefinitionRefused { first: &'a postroad_api::Refused, definitions: u64 } => {
        code: "DEFINITION_REFUSED", severity: Warn, subject: Subject::File,
        text: format!("{} of the configuration file could not be applied", plural(definitions, "definition")),
        remedy: format!(
            "See 'postroad config diff', correct the file, and reload it. {}: {}.",
            capital(&first.thing.noun.named(&first.thing.name)), first.message
        ),
        recovery: "The configuration file is in force",
        headline: Fixed("A part of the configuration file is not in force."),
    }
    BacklogKept { view: &'a StoppedView } => {
        code: "BACKLOG_KEPT", severity: Warn,
        subject: if view.noun == "join" { Subject::Join(view.name.clone()) } else { Subject::Subscription(view.name.clone()) },
        text: format!("{} {} is kept for its backlog", capital(&view.noun), view.name),
        remedy: format!("{}. Let it finish, restore the definition, or discard the messages with 'postroad {} delete'.", capital(&view.reason), view.noun),
        recovery: format!("The backlog of {} {} was forwarded, restored or deleted", view.noun, view.name),
        headline: Fixed("Removed definitions have left messages behind."),
    }
    TransactionInDoubt { transactions: u64 } => {
        code: "TRANSACTION_IN_DOUBT", severity: Warn, subject: Subject::ThisBroker,
        text: format!("{} {} in doubt", plural(transactions, "XA transaction"), if transactions == 1 { "is" } else { "are" }),
        remedy: "Their messages are locked until the transaction manager commits or rolls back. Check that it is running, or see \
                 'postroad transaction list'.",
        recovery: "No transactions remain in doubt",
        headline: Fixed("XA transactions are in doubt."),
        count: transactions,
    }
    MemberSlow { view: &'a MemberView, sync_ms: u64 } => {
        code: "MEMBER_SLOW", severity: Warn, subject: member(view),
        text: format!("The disk of member {} is slow", view.member),
        remedy: format!("Its latest write or read has taken {} ms. Check the disk, and any limit on its throughput.", grouped(sync_ms)),
        recovery: format!("The disk of member {} is no longer reported as slow", view.member),
        headline: Counted("member has", "members have", "a slow disk."),
    }
    MemberBehind { view: &'a MemberView } => {
        code: "MEMBER_BEHIND", severity: Warn, subject: member(view),
        text: format!("Member {} is catching up", view.member),
        remedy: "Redundancy is reduced: stop no other member. If its lag does not shrink, check its disk and its network.",
        recovery: format!("Member {} is no longer catching up", view.member),
        headline: Counted("member is", "members are", "catching up."),
    }
    DiskLow { table: &'a Table, follower: Option<&'a MemberView>, free_bytes: u64 } => {
        code: "DISK_LOW", severity: Warn, subject: follower.map_or(Subject::ThisBroker, member),
        text: format!("The disk{} is almost full", of_follower(follower)),
        remedy: format!("{} MiB are free. Consume or purge a backlog, or enlarge the disk.{}", grouped(free_bytes >> 20), largest(table)),
        recovery: format!("Disk space{} is no longer low", of_follower(follower)),
        headline: Headline::Unless(AlarmCode::DiskFull, "The disk is almost full."),
    }
    MemoryLow { follower: Option<&'a MemberView>, process: Option<Usage>, messages: Option<Usage> } => {
        code: "MEMORY_LOW", severity: Warn, subject: follower.map_or(Subject::ThisBroker, member),
        text: format!("Memory usage{} is near the limit", of_follower(follower)),
        remedy: [
            process.map(|usage| format!(
                "The process is using {usage} allowed by its container, and will be killed if it exceeds the limit. Raise the \
                 container limit, or lower [limits] memory."
            )),
            messages.map(|usage| format!(
                "Messages are using {usage}. Producers are blocked at the limit: add consumers, or raise [limits] memory."
            )),
        ].into_iter().flatten().collect::<Vec<_>>().join(" "),
        recovery: format!("Memory{} is no longer low", of_follower(follower)),
        headline: Fixed("Memory usage is near the limit."),
    }
    BudgetLow { budget: &'a BudgetView } => {
        code: "BUDGET_LOW", severity: Warn, subject: Subject::Budget(budget.name.clone()),
        text: format!("Budget {} is nearly exhausted", budget.name),
        remedy: format!("{} {}.", budget_usage(budget), budget.remedy),
        recovery: format!("Budget {} is below its warning level again", budget.name),
        headline: Counted("budget is", "budgets are", "nearly exhausted."),
    }
    CertificateExpires { left_ms: u64 } => {
        code: "CERTIFICATE_EXPIRES", severity: if left_ms == 0 { Bad } else { Warn }, subject: Subject::ThisBroker,
        text: match left_ms {
            0 => "The certificate has expired".to_owned(),
            _ => format!("The certificate expires in {}", age(left_ms)),
        },
        remedy: "Clients reject expired certificates. Replace the files, or run 'postroad certificate renew'.",
        recovery: "The certificate was renewed",
        headline: Counted("certificate", "certificates", "must be renewed."),
    }
    CertificateUnusable { fault: String } => {
        code: "CERTIFICATE_UNUSABLE", severity: Warn, subject: Subject::ThisBroker,
        text: "Changed certificate files can't be used",
        remedy: format!("{fault}. Correct the files. The previous certificates remain in use, but a restart would fail."),
        recovery: "The certificate files are valid again",
        headline: Counted("new certificate", "new certificates", "can't be used."),
    }
    MemberCertificateExpires { view: &'a MemberView, left_ms: u64 } => {
        code: "MEMBER_CERTIFICATE_EXPIRES", severity: if left_ms == 0 { Bad } else { Warn }, subject: member(view),
        text: match left_ms {
            0 => format!("The certificate of member {} has expired", view.member),
            _ => format!("The certificate of member {} expires in {}", view.member, age(left_ms)),
        },
        remedy: "Clients and other members reject expired certificates. Renew the certificate on that machine.",
        recovery: format!("The certificate of member {} was renewed", view.member),
        headline: Counted("member's certificate", "members' certificates", "must be renewed."),
    }
    MemberCertificateUnusable { view: &'a MemberView } => {
        code: "MEMBER_CERTIFICATE_UNUSABLE", severity: Warn, subject: member(view),
        text: format!("The changed certificate files of member {} can't be used", view.member),
        remedy: "Correct the files; its log has the reason. Its previous certificates remain in use, but its restart would fail.",
        recovery: format!("The certificate files of member {} are valid again", view.member),
        headline: Counted("member has", "members have", "certificate files that can't be used."),
    }
    MemberClock { view: &'a MemberView, offset_ms: i64 } => {
        code: "MEMBER_CLOCK_DIFFERS", severity: Warn, subject: member(view),
        text: format!(
            "The clock of member {} is {} {} the leader's",
            view.member, age(offset_ms.unsigned_abs()), if offset_ms > 0 { "ahead of" } else { "behind" }
        ),
        remedy: "As leader it would expire and release messages at the wrong time. Synchronise the clocks of all members.",
        recovery: format!("The clock of member {} agrees with the leader's", view.member),
        headline: Fixed("The members' clocks differ."),
    }
    TooFewVoters { voters: usize, required: usize } => {
        code: "TOO_FEW_VOTERS", severity: if voters < required { Bad } else { Warn }, subject: Subject::ThisBroker,
        text: format!("The cluster has only {}", plural(voters as u64, "voter")),
        remedy: match voters < required {
            true => format!("Messages are refused until {required} members vote, as min_voters requires. Add members."),
            false => "The cluster stops if either of them fails. Add a third member.".to_owned(),
        },
        recovery: "The cluster has enough voters",
        headline: Fixed("The cluster has too few voters."),
    }
    MemberFileDiffers { view: &'a MemberView, parts: String } => {
        code: "MEMBER_FILE_DIFFERS", severity: Warn, subject: member(view),
        text: format!("The configuration of member {} differs from the cluster's in {parts}", view.member),
        remedy: "A changed file takes effect once all members have started with it. To apply the leader's file now, run \
                 'postroad config reload'.",
        recovery: format!("Cleared: The configuration of member {} differs from the cluster's in {parts}", view.member),
        headline: Fixed("A member's configuration file differs from the cluster settings."),
    }
    ClientStuck { client: &'a ClientLine, stalled: Vec<&'a EndCount>, longest: &'a EndCount, held_ms: u64 } => {
        code: "CLIENT_STUCK", severity: Warn, subject: Subject::Client(client.count.number, Box::new(longest.clone())),
        text: format!("Client {} is stalled", client.name()),
        remedy: format!(
            "The client has held {} from {} for {} without acknowledging any. Check the application, or close its connection to \
             have the messages redelivered.",
            plural(longest.held, "message"), longest.store.as_deref().unwrap_or("a queue"), age(held_ms)
        ),
        recovery: format!("Client {} is acknowledging messages again, or has disconnected", client.name()),
        headline: Counted("client is", "clients are", "stalled."),
        count: longest.held,
        affects: stalled.iter().filter_map(|end| {
            Some(affected(end.kind?, end.store.as_deref()?, format!("{} is stalled", client.name())))
        }),
    }
    MessagesRefused { store: &'a StoreCount, rate: f64 } => {
        code: "MESSAGES_REFUSED", severity: Warn, subject: destination(store),
        text: format!("{} refuses messages", store.name),
        remedy: format!("Refused messages: {rate} per second over the last ten seconds. If it is full, add consumers or raise its capacity."),
        recovery: format!("{} accepts messages again", store.name),
        headline: Counted("store refuses", "stores refuse", "messages."),
        affects: [affected(store.kind, &store.name, "refuses messages")],
    }
    LinkWarned { link: &'a LinkLine } => {
        code: "LINK_WARNED", severity: Warn, subject: Subject::Link(link.name.clone()),
        text: format!("Link to {} has a warning", link.to()),
        remedy: format!("{}. Fix the cause. To clear this warning, run 'postroad link start {}'.", capital(&link.view.warning), link.name),
        recovery: format!("Link to {} no longer has a warning", link.to()),
        headline: Counted("link has", "links have", "a warning."),
    }
    DeadLetters { queue: &'a StoreCount, is_default: bool } => {
        code: "DEAD_LETTERS", severity: Warn, subject: destination(queue),
        text: plural(queue.depth, "dead letter") + &if is_default { String::new() } else { format!(" in {}", queue.name) },
        remedy: "Check why the messages could not be delivered, then retry them.",
        recovery: "No dead letters remain",
        headline: Custom(|totals| match totals.messages {
            1 => "There is one dead letter.".to_owned(),
            letters => format!("There are {} dead letters.", grouped(letters)),
        }),
        count: queue.depth,
        affects: [affected(Queue, &queue.name, "dead letters")],
    }
    QueueUnattended { queue: &'a StoreCount, waited_ms: u64 } => {
        code: "QUEUE_UNATTENDED", severity: Warn, subject: destination(queue),
        text: if queue.paused { format!("{} is paused", queue.name) } else { format!("Queue '{}' has no consumers", queue.name) },
        remedy: format!(
            "{}, the oldest for {}. {}", waiting_messages(queue.depth), age(waited_ms),
            if queue.paused { "Resume the queue." } else { "Start a consumer, or check the links to the brokers that have one." }
        ),
        recovery: format!("{} has a consumer again, or is empty", queue.name),
        headline: Counted("queue has", "queues have", "messages but no consumer."),
        count: queue.depth,
        affects: [affected(Queue, &queue.name, if queue.paused { PAUSED } else { "no consumers" })],
    }
    SubscriptionUnattended { number: u64, line: &'a SubscriptionLine, waited_ms: u64 } => {
        code: "SUBSCRIPTION_UNATTENDED", severity: Warn, subject: Subject::Backlog(number, line.name()),
        text: format!("Subscription {} has no active consumer", line.name()),
        remedy: format!(
            "{} ({}), the oldest for {}. Start its consumer, delete it, or limit it with a policy.",
            waiting_messages(line.backlog), size(line.bytes), age(waited_ms)
        ),
        recovery: format!("Cleared: Subscription {} has no active consumer", line.name()),
        headline: Counted("subscription has", "subscriptions have", "messages but no consumer."),
        count: line.backlog,
    }
}

/// Why synchronous replication does not work.
#[derive(Clone, Copy)]
pub(crate) enum Standby {
    Blocking,
    Lagging,
    Missing,
}

/// Memory in use and its limit, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Usage {
    pub(super) used: u64,
    pub(super) limit: u64,
}

impl std::fmt::Display for Usage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} MiB", grouped(self.used >> 20), grouped(self.limit >> 20))
    }
}

fn member(view: &MemberView) -> Subject {
    Subject::Member(view.member.to_string())
}

fn of_follower(follower: Option<&MemberView>) -> String {
    follower.map(|view| format!(" of member {}", view.member)).unwrap_or_default()
}

fn destination(store: &StoreCount) -> Subject {
    Subject::Store(store.kind, store.name.to_string())
}

fn affected(kind: StoreKind, name: &str, reason: impl Into<String>) -> Affected {
    Affected { kind, name: name.to_owned(), reason: reason.into() }
}

fn expected_by(cluster: Option<IpAddr>) -> String {
    match cluster {
        Some(cluster) => format!("The cluster at {cluster} treats this standalone broker as a member"),
        None => "This standalone broker is running in place of a member that lost its disk".to_owned(),
    }
}

/// Why a link or bridge is down, and when it connects again.
fn reconnection(reason: &str, state: LinkState, next_attempt_ms: Option<u64>) -> String {
    let next = match (next_attempt_ms, state) {
        (Some(ms), _) => &format!("Next attempt in {}.", age(ms)),
        (None, LinkState::Waiting) => "Waiting for the peer to connect.",
        (None, LinkState::Stopped) => "It does not reconnect until it is started or its settings change.",
        (None, _) => "Connecting.",
    };
    if reason.is_empty() { next.to_owned() } else { format!("{}. {next}", capital(reason)) }
}

fn backlog(waiting: u64) -> String {
    if waiting == 0 { String::new() } else { format!(" {} for it.", waiting_messages(waiting)) }
}

fn size(bytes: u64) -> String {
    match bytes {
        ..0x400 => format!("{bytes} B"),
        0x400..0x100_0000 => format!("{} KiB", grouped(bytes >> 10)),
        _ => format!("{} MiB", grouped(bytes >> 20)),
    }
}

/// A sentence about the three queues with the most messages for a link.
fn held_up(link: &LinkLine) -> String {
    let flows = link.view.flows.iter().map(|flow| (flow.waiting + flow.given, &flow.queue));
    most(flows.filter(|(messages, _)| *messages > 0), grouped)
}

/// A sentence about the three queues, channels and subscriptions with the most bytes.
fn largest(table: &Table) -> String {
    let stores = table
        .stores()
        .filter(|line| line.count.bytes > 0)
        .map(|line| (line.count.bytes, line.count.name.to_string()));
    let subscriptions =
        table.pubsub.backlogs().map(|(_, line)| (line.bytes, format!("subscription {}", line.name())));
    most(stores.chain(subscriptions), size)
}

fn most(
    backlogs: impl Iterator<Item = (u64, impl Ord + std::fmt::Display)>,
    shown: fn(u64) -> String,
) -> String {
    let mut all: std::collections::BinaryHeap<_> = backlogs.collect();
    let names: Vec<String> = std::iter::from_fn(|| all.pop())
        .take(3)
        .map(|(amount, name)| format!("{name} ({})", shown(amount)))
        .collect();
    if names.is_empty() { String::new() } else { format!("{LARGEST}{}.", names.join(", ")) }
}

fn budget_usage(budget: &BudgetView) -> String {
    let shown = if budget.name.ends_with("_bytes") { size } else { grouped };
    let largest: Vec<String> =
        budget.largest.iter().map(|share| format!("{} ({})", share.name, shown(share.used))).collect();
    let largest =
        if largest.is_empty() { String::new() } else { format!(" Largest: {}.", largest.join(", ")) };
    format!("{} of {} in use.{largest}", shown(budget.used), shown(budget.limit))
}
