//! Alarms: what lasts and needs somebody. Each is found anew from the table alone: that of a store when the store was
//! counted, any other in every round.

use super::headline::grouped;
use super::store_lines::StoreLine;
use super::table::{ClientLine, JoinLine, LinkLine, Table};
use crate::auth::certificates::Health;
use postroad_api::{Alarm, LinkState, Severity, StoreKind};
use postroad_model::id::WallMs;

/// All codes.
pub(crate) const CODES: [&str; 31] = [
    "CERTIFICATE_EXPIRES",
    "CERTIFICATE_UNUSABLE",
    "DISK_FULL",
    "DISK_LOW",
    "MEMORY_LOW",
    "BUDGET_LOW",
    "MEMBER_SILENT",
    "MEMBER_DAMAGED",
    "MEMBER_DIFFERS",
    "MEMBER_EXPECTED",
    "MEMBER_FILE_DIFFERS",
    "MEMBER_TWICE",
    "STANDBY_BEHIND",
    "STANDBY_NOT_SYNCHRONOUS",
    "BROKER_SILENT",
    "LINK_CUT",
    "LINK_REFUSED",
    "LINK_WARNED",
    "BRIDGE_CUT",
    "BRIDGE_REFUSED",
    "BRIDGE_SESSION",
    "XMITQ_UNSERVED",
    "BROKER_ABSENT",
    "QUEUE_BLOCKED",
    "JOIN_WAITS",
    "SUBSCRIPTION_STOPPED",
    "TRANSACTION_IN_DOUBT",
    "CLIENT_STUCK",
    "MESSAGES_REFUSED",
    "DEAD_LETTERS",
    "QUEUE_UNATTENDED",
];

/// Milliseconds that a link may take to connect, and a join to go on, before that is an alarm.
const PATIENCE: u64 = 3_000;
/// Milliseconds after which a client that answers nothing stands still, and a queue without consumers is left alone.
const STILL: u64 = 60_000;

/// Milliseconds for which a queue may wait for another broker. A failover to another route or consumer takes less.
const FAILOVER: u64 = 10_000;

/// Milliseconds of lag from which a standby site is an alarm.
const STANDBY_LAG: u64 = 10_000;

/// The part of a limit for memory above which its use is an alarm.
const MEMORY_PERCENT: u64 = 80;

/// Milliseconds before its expiry from which a certificate is an alarm.
const EXPIRES_SOON: u64 = 14 * 24 * 3_600_000;

/// Everything that is the matter now, but for what [`of_store`] finds.
pub(super) fn find(table: &Table) -> Vec<Alarm> {
    let mut alarms = Vec::new();
    if table.status().is_some_and(|status| status.disk_full) {
        alarms.push(Alarm {
            code: "DISK_FULL".into(),
            severity: Severity::Bad,
            noun: "broker".into(),
            what: "The disk is full".to_owned(),
            why: "Publishers are refused until space is freed. Consumers are not affected.".to_owned(),
            since: table.at(),
            ..Alarm::default()
        });
    }
    let now = table.at();
    alarms.extend([disk_low(table), memory_low(table)].into_iter().flatten());
    let budgets = table.status().into_iter().flat_map(|status| &status.budgets);
    alarms.extend(budgets.filter_map(|budget| super::budgets::alarm(budget, now)));
    alarms.extend(of_certificates(&table.certificates, now));
    alarms.extend(table.members.iter().filter_map(|member| silent(member, now)));
    alarms.extend(table.members.iter().flat_map(|member| of_member(member, now)));
    alarms.extend(table.sites.iter().flat_map(|site| of_site(site, now)));
    alarms.extend(expected(table, now));
    alarms.extend(
        table.status().into_iter().flat_map(|status| &status.blocked).filter_map(|it| blocked(it, now)),
    );
    alarms.extend(table.links().filter_map(|link| cut(link, now)));
    alarms.extend(table.links().filter_map(|link| refused(link, now)));
    alarms.extend(table.links().filter_map(warned));
    alarms.extend(table.bridges.iter().filter_map(|bridge| bridge.alarm(now)));
    alarms.extend(table.bridges.iter().filter_map(super::bridges::BridgeLine::session_alarm));
    let unserved = table.status().into_iter().flat_map(|status| &status.unserved);
    alarms.extend(unserved.filter_map(|name| without_link(table.store(StoreKind::Queue, name)?, now)));
    alarms.extend(
        table.status().into_iter().flat_map(|status| &status.absent).filter_map(|broker| absent(broker, now)),
    );
    alarms.extend(table.status().into_iter().flat_map(|status| &status.stopped).map(|it| stopped(it, now)));
    alarms.extend(table.joins().filter_map(|join| waits(join, now)));
    alarms.extend(table.status().and_then(|status| in_doubt(status.in_doubt, now)));
    alarms.extend(table.clients().filter_map(|client| stuck(client, now)));
    alarms
}

/// The notice that an alarm is over.
pub(super) fn over(alarm: &Alarm) -> String {
    let object = &alarm.object;
    match &*alarm.code {
        "LINK_CUT" => alarm.what.replace("is down", "is running again"),
        "LINK_REFUSED" => alarm.what.replace("refuses messages", "accepts messages again"),
        "LINK_WARNED" => alarm.what.replace("has a warning", "no longer has a warning"),
        "BRIDGE_CUT" => format!("Bridge {object} is connected again"),
        "BRIDGE_REFUSED" => format!("Bridge {object} no longer has blocked rules"),
        "BRIDGE_SESSION" => format!("The session alarm of bridge {object} was cleared"),
        "XMITQ_UNSERVED" => format!("{object} is served by a link again, or is empty"),
        "MEMBER_SILENT" => format!("Member {object} is responding again, or was removed"),
        "STANDBY_BEHIND" => format!("Site {object} has caught up, or was removed"),
        "STANDBY_NOT_SYNCHRONOUS" => "Replication has returned to its configured mode".to_owned(),
        "BROKER_ABSENT" => format!("Broker {object} has reconnected, or was retired"),
        "QUEUE_BLOCKED" => format!("{object} is no longer waiting for another broker"),
        "JOIN_WAITS" => format!("Join {object} is running again"),
        "CLIENT_STUCK" => {
            alarm.what.replace("is stalled", "is acknowledging messages again, or has disconnected")
        }
        "MESSAGES_REFUSED" => format!("{object} accepts messages again"),
        "QUEUE_UNATTENDED" => format!("{object} has a consumer again, or is empty"),
        "SUBSCRIPTION_STOPPED" => format!("Subscription {object} is running again, or was deleted"),
        "TRANSACTION_IN_DOUBT" => "No transactions remain in doubt".to_owned(),
        "DEAD_LETTERS" => "No dead letters remain".to_owned(),
        "CERTIFICATE_EXPIRES" => "The certificate was renewed".to_owned(),
        "CERTIFICATE_UNUSABLE" => "The certificate files are valid again".to_owned(),
        "DISK_FULL" => "Disk space has recovered".to_owned(),
        "DISK_LOW" => "Disk space is no longer low".to_owned(),
        "BUDGET_LOW" => format!("Budget {object} is below its warning level again"),
        "MEMORY_LOW" => "Memory is no longer low".to_owned(),
        _ => format!("Cleared: {}", alarm.what),
    }
}

fn of_machine(table: &Table, code: &'static str, what: &str, why: String) -> Alarm {
    let (code, noun, what) = (code.into(), "broker".into(), what.to_owned());
    Alarm { code, severity: Severity::Warn, noun, since: table.at(), what, why, ..Alarm::default() }
}

fn disk_low(table: &Table) -> Option<Alarm> {
    let machine = table.machine?;
    let free = machine.disk_free_bytes.filter(|free| *free < machine.disk_low_bytes)?;
    let why =
        format!("{} MiB are free. Consume or purge a backlog, or enlarge the disk.", grouped(free >> 20));
    (!table.status()?.disk_full).then(|| of_machine(table, "DISK_LOW", "The disk is almost full", why))
}

fn memory_low(table: &Table) -> Option<Alarm> {
    let near = |used: u64, limit: u64| {
        (used > limit / 100 * MEMORY_PERCENT)
            .then(|| format!("{} of {} MiB", grouped(used >> 20), grouped(limit >> 20)))
    };
    let of_process =
        table.machine.and_then(|machine| near(machine.memory_bytes?, machine.memory_limit_bytes?));
    let of_messages =
        table.status().and_then(|status| near(status.message_memory, status.message_memory_limit));
    let why = match (of_process, of_messages) {
        (Some(used), _) => format!(
            "The process is using {used} allowed by its container, and will be killed if it exceeds the limit. Raise the container \
             limit, or lower [limits] memory."
        ),
        (None, Some(used)) => format!(
            "Messages are using {used}. Producers are blocked at the limit: add consumers, or raise [limits] memory."
        ),
        (None, None) => return None,
    };
    Some(of_machine(table, "MEMORY_LOW", "Memory usage is near the limit", why))
}

fn of_certificates(health: &Health, now: WallMs) -> impl Iterator<Item = Alarm> {
    let alarm = |code: &'static str, severity, what, why| Alarm {
        code: code.into(),
        severity,
        noun: "broker".into(),
        since: now,
        what,
        why,
        ..Alarm::default()
    };
    let left = health.expires.map(|expires| expires.saturating_sub(now));
    let expires = left.filter(|&left| left < EXPIRES_SOON).map(|left| {
        let (severity, what) = match left {
            0 => (Severity::Bad, "The certificate has expired".to_owned()),
            _ => (Severity::Warn, format!("The certificate expires in {}", age(left))),
        };
        let why =
            "Clients reject expired certificates. Replace the files, or run 'postroad certificate renew'.";
        alarm("CERTIFICATE_EXPIRES", severity, what, why.to_owned())
    });
    let unusable = health.fault.as_ref().map(|fault| {
        let why = format!("{fault}. The previous certificates remain in use, but a restart would fail.");
        alarm(
            "CERTIFICATE_UNUSABLE",
            Severity::Warn,
            "Changed certificate files can't be used".to_owned(),
            why,
        )
    });
    expires.into_iter().chain(unusable)
}

fn silent(view: &crate::cluster::MemberView, now: WallMs) -> Option<Alarm> {
    (view.silent_ms >= PATIENCE).then(|| Alarm {
        code: "MEMBER_SILENT".into(),
        severity: Severity::Bad,
        noun: "member".into(),
        object: view.member.to_string(),
        what: format!("Member {} at {} does not respond", view.member, view.address),
        why: if view.disk_full {
            "Redundancy is reduced. The member last reported a full disk: free up space on it."
        } else {
            "Redundancy is reduced. Start or replace the member, and check its log and the leader's log."
        }
        .to_owned(),
        since: now.saturating_sub(view.silent_ms),
        ..Alarm::default()
    })
}

fn of_member(view: &crate::cluster::MemberView, now: WallMs) -> impl Iterator<Item = Alarm> {
    let member = view.member;
    let alarm = Alarm { noun: "member".into(), object: member.to_string(), since: now, ..Alarm::default() };
    let damaged = view.concerns.damage.as_ref().map(|damage| Alarm {
        code: "MEMBER_DAMAGED".into(),
        severity: Severity::Bad,
        what: format!("The disk of member {member} is damaged"),
        why: format!(
            "Messages are read from other members. Move this member's data directory aside, and rejoin it to the cluster. {damage}."
        ),
        ..alarm.clone()
    });
    let miscounts = view.differs.then(|| Alarm {
        code: "MEMBER_DIFFERS".into(),
        severity: Severity::Bad,
        what: format!("Member {member} has different message counts than the leader"),
        why: "See the member's log for the affected store. Make a backup, report this bug, move the member's data directory \
             aside, and rejoin it.".to_owned(),
        ..alarm.clone()
    });
    let twice = view.twin.map(|machine| Alarm {
        code: "MEMBER_TWICE".into(),
        severity: Severity::Bad,
        what: format!("A second process at {machine} is connecting as member {member}"),
        why: format!("The process uses a copy of the member's data directory and is refused. Stop it; the real member is at {}.", view.address),
        ..alarm.clone()
    });
    let differs = view.concerns.file_differs.as_ref().filter(|all| !all.is_empty()).map(|all| Alarm {
        code: "MEMBER_FILE_DIFFERS".into(),
        severity: Severity::Warn,
        what: format!("The configuration of member {member} differs from the cluster's in {}", all.join(", ")),
        why: "A changed file takes effect once all members have started with it. To apply the leader's file now, run \
             'postroad config reload'.".to_owned(),
        ..alarm
    });
    damaged.into_iter().chain(miscounts).chain(twice).chain(differs)
}

fn of_site(site: &postroad_api::SiteView, now: WallMs) -> impl Iterator<Item = Alarm> {
    let name = &site.name;
    let alarm = Alarm {
        severity: Severity::Bad,
        noun: "site".into(),
        object: name.clone(),
        since: now,
        ..Alarm::default()
    };
    let behind = site.lag_ms.filter(|lag| *lag >= STANDBY_LAG).map(|lag| Alarm {
        code: "STANDBY_BEHIND".into(),
        what: format!("Standby site {name} is behind"),
        why: format!(
            "A forced switch would lose the messages of the last {}. Check the site's members and the WAN connection.",
            age(lag)
        ),
        since: now.saturating_sub(lag),
        ..alarm.clone()
    });
    let unsynchronised = match (site.replication, site.role) {
        ("blocked", _) => Some((
            format!("Producers are blocked by standby site {name}"),
            "Restore the site, or set on_standby_loss to alarm and reload the configuration.",
        )),
        ("degraded", "standby") => Some((
            format!("Replication to site {name} is asynchronous"),
            "The site is lagging. Check its members and the WAN connection.",
        )),
        ("degraded", _) => Some((
            "There is no standby site".to_owned(),
            "Confirmed messages are stored at only one site. Add a member at another site.",
        )),
        _ => None,
    };
    let unsynchronised = unsynchronised.map(|(what, why)| Alarm {
        code: "STANDBY_NOT_SYNCHRONOUS".into(),
        what,
        why: why.to_owned(),
        ..alarm
    });
    behind.into_iter().chain(unsynchronised)
}

fn expected(table: &Table, now: WallMs) -> Option<Alarm> {
    let (what, at) = match table.called_as_member {
        Some((peer, at)) if now.saturating_sub(at) < PATIENCE => {
            (format!("The cluster at {peer} treats this standalone broker as a member"), at)
        }
        _ if table.status()?.is_lost_member => {
            ("This standalone broker is running in place of a member that lost its disk".to_owned(), now)
        }
        _ => return None,
    };
    Some(Alarm {
        code: "MEMBER_EXPECTED".into(),
        severity: Severity::Bad,
        noun: "broker".into(),
        what,
        why: "Messages on this broker are not replicated to the cluster. Keep this data directory, and restart with --join and a new \
             directory. If this broker was never a member, restart it to clear the alarm.".to_owned(),
        since: at,
        ..Alarm::default()
    })
}

fn cut(link: &LinkLine, now: WallMs) -> Option<Alarm> {
    let view = &link.view;
    if !link.enabled || link.runs() || now.saturating_sub(link.since) < PATIENCE {
        return None;
    }
    let waiting = view.waiting + view.given;
    let mut why = if link.reason.is_empty() { String::new() } else { format!("{}. ", capital(&link.reason)) };
    match view.next_call_in_ms {
        Some(next) => why.push_str(&format!("Next attempt in {}.", age(next))),
        None if view.state == LinkState::Waiting => why.push_str("Waiting for the peer to connect."),
        None if view.state == LinkState::Stopped => {
            why.push_str("It does not reconnect until it is started or its settings change.");
        }
        None => why.push_str("Connecting."),
    }
    if waiting > 0 {
        why.push_str(&format!(" {} for it.", waiting_messages(waiting)));
    }
    Some(Alarm {
        code: "LINK_CUT".into(),
        severity: Severity::Bad,
        noun: "link".into(),
        object: link.name.clone(),
        since: link.since,
        what: format!("Link to {} is down", link.to()),
        why,
        count: waiting,
        ..Alarm::default()
    })
}

/// A link runs, and its neighbour has been refusing messages for long.
fn refused(link: &LinkLine, now: WallMs) -> Option<Alarm> {
    let waited = u64::try_from(link.refused_for.as_millis()).ok().filter(|ms| *ms >= STILL)?;
    let flow = link.view.flows.iter().find(|flow| !flow.refused.is_empty())?;
    let waiting = flow.waiting + flow.given;
    Some(Alarm {
        code: "LINK_REFUSED".into(),
        severity: Severity::Bad,
        noun: "link".into(),
        object: link.name.clone(),
        since: now.saturating_sub(waited),
        what: format!("Broker {} refuses messages", link.to()),
        why: format!("{}. {} for it.", capital(&flow.refused), waiting_messages(waiting)),
        count: waiting,
        ..Alarm::default()
    })
}

/// What else an operator should know of a link: callers that were refused, names that two brokers have, clocks that differ.
fn warned(link: &LinkLine) -> Option<Alarm> {
    let warning = Some(link.view.warning.as_str()).filter(|warning| !warning.is_empty())?;
    Some(Alarm {
        code: "LINK_WARNED".into(),
        severity: Severity::Warn,
        noun: "link".into(),
        object: link.name.clone(),
        since: link.since,
        what: format!("Link to {} has a warning", link.to()),
        why: format!("{}. Run `link start` to clear this warning.", capital(warning)),
        ..Alarm::default()
    })
}

fn without_link(queue: &StoreLine, now: WallMs) -> Option<Alarm> {
    let count = &queue.count;
    (count.depth > 0 && now.saturating_sub(count.oldest) >= PATIENCE).then(|| Alarm {
        code: "XMITQ_UNSERVED".into(),
        severity: Severity::Bad,
        noun: "queue".into(),
        object: count.name.to_string(),
        since: count.oldest,
        what: format!("Transmission queue {} has no link", count.name),
        why: format!(
            "{} in this queue for another broker. For the cause, run 'postroad net stuck'.",
            waiting_messages(count.depth)
        ),
        count: count.depth,
        ..Alarm::default()
    })
}

fn absent(broker: &postroad_api::AbsentView, now: WallMs) -> Option<Alarm> {
    let name = &broker.name;
    (now.saturating_sub(broker.oldest) >= STILL).then(|| Alarm {
        code: "BROKER_ABSENT".into(),
        severity: Severity::Warn,
        noun: "broker".into(),
        object: name.clone(),
        since: broker.oldest,
        what: format!("Messages are waiting for subscribers on {name}"),
        why: format!(
            "{} for that broker. If it is permanently lost, run 'postroad broker retire {name}'.",
            waiting_messages(broker.waiting)
        ),
        count: broker.waiting,
        ..Alarm::default()
    })
}

fn blocked(view: &postroad_api::BlockedView, now: WallMs) -> Option<Alarm> {
    (view.waited_ms >= FAILOVER).then(|| Alarm {
        code: "QUEUE_BLOCKED".into(),
        severity: Severity::Bad,
        noun: "queue".into(),
        object: view.queue.clone(),
        since: now.saturating_sub(view.waited_ms),
        what: format!("Messages in {} are waiting for another broker", view.queue),
        why: format!(
            "{}. If a broker is permanently lost, run 'postroad broker retire NAME'. Set the queue's order_timeout to limit the wait.",
            capital(&view.reason)
        ),
        count: view.waiting,
        ..Alarm::default()
    })
}

fn waits(join: &JoinLine, now: WallMs) -> Option<Alarm> {
    let view = &join.view;
    let since = join.waits_since.filter(|since| now.saturating_sub(*since) >= PATIENCE)?;
    let reason = if view.reason.is_empty() { "its events are not forwarded" } else { &view.reason };
    Some(Alarm {
        code: "JOIN_WAITS".into(),
        severity: Severity::Bad,
        noun: "join".into(),
        object: view.name.clone(),
        since,
        what: format!("Join {} is blocked", view.name),
        why: format!(
            "{}. Backlog: {} in {}.",
            capital(reason),
            events(view.lag_events),
            view.settings.source
        ),
        count: view.lag_events,
        ..Alarm::default()
    })
}

fn stopped(subscription: &postroad_api::StoppedView, now: WallMs) -> Alarm {
    let postroad_api::StoppedView { name, reason, .. } = subscription;
    Alarm {
        code: "SUBSCRIPTION_STOPPED".into(),
        severity: Severity::Warn,
        noun: "subscription".into(),
        object: name.clone(),
        since: now,
        what: format!("Subscription {name} is stopped"),
        why: format!("Grant the permission, or delete the subscription: {reason}."),
        ..Alarm::default()
    }
}

fn in_doubt(count: u64, now: WallMs) -> Option<Alarm> {
    let subject = if count == 1 { "transaction is" } else { "transactions are" };
    (count > 0).then(|| Alarm {
        code: "TRANSACTION_IN_DOUBT".into(),
        severity: Severity::Warn,
        noun: "broker".into(),
        since: now,
        what: format!("{} XA {subject} in doubt", grouped(count)),
        why: "Their messages are locked until the transaction manager commits or rolls back. Check that it is running, or see \
             'postroad transaction list'.".to_owned(),
        count,
        ..Alarm::default()
    })
}

fn stuck(client: &ClientLine, now: WallMs) -> Option<Alarm> {
    let (since, end) = client.longest_held()?;
    if end.window > 0 || now.saturating_sub(since) < STILL {
        return None;
    }
    let store = end.store.as_deref().unwrap_or("a queue");
    let (name, held) = (client.name(), messages(end.held));
    Some(Alarm {
        code: "CLIENT_STUCK".into(),
        severity: Severity::Warn,
        noun: "client".into(),
        object: client.count.number.to_string(),
        since,
        what: format!("Client {name} is stalled"),
        why: format!(
            "The client has held {held} from {store} for {} without acknowledging any.",
            age(now.saturating_sub(since))
        ),
        count: end.held,
        ..Alarm::default()
    })
}

pub(super) fn of_store(table: &Table, store: &StoreLine, now: WallMs) -> Option<Alarm> {
    let count = &store.count;
    let name = count.name.to_string();
    let noun = if count.kind == StoreKind::Queue { "queue" } else { "channel" };
    let alarm = Alarm {
        severity: Severity::Warn,
        noun: noun.into(),
        object: name.clone(),
        since: now,
        ..Alarm::default()
    };
    let refused = store.refused.rate();
    if refused > 0.0 {
        return Some(Alarm {
            code: "MESSAGES_REFUSED".into(),
            what: format!("{name} refuses messages"),
            why: format!(
                "Refused messages: {refused} per second over the last ten seconds. Check whether the destination is full."
            ),
            ..alarm
        });
    }
    if count.kind == StoreKind::Channel || count.depth == 0 || count.transmission {
        return None;
    }
    let since = count.oldest;
    if count.dead_letters {
        let is_usual = table.status().is_some_and(|status| status.dead_letter_queue == *name);
        let place = if is_usual { String::new() } else { format!(" in {name}") };
        let letters = if count.depth == 1 { "dead letter" } else { "dead letters" };
        return Some(Alarm {
            code: "DEAD_LETTERS".into(),
            since,
            what: format!("{} {letters}{place}", grouped(count.depth)),
            why: "Check why the messages could not be delivered, then retry them.".to_owned(),
            count: count.depth,
            ..alarm
        });
    }
    // An archive is there to be filled.
    let is_left = (count.consumers == 0 || count.paused)
        && now.saturating_sub(since) >= STILL
        && !table.is_archive(&name);
    is_left.then(|| Alarm {
        code: "QUEUE_UNATTENDED".into(),
        since,
        what: if count.paused {
            format!("{name} is paused")
        } else {
            format!("Queue '{name}' has no consumers")
        },
        why: format!("{}, the oldest for {}.", waiting_messages(count.depth), age(now.saturating_sub(since))),
        count: count.depth,
        ..alarm
    })
}

fn messages(count: u64) -> String {
    format!("{} message{}", grouped(count), if count == 1 { "" } else { "s" })
}

pub(super) fn waiting_messages(count: u64) -> String {
    format!("{} {} waiting", messages(count), if count == 1 { "is" } else { "are" })
}

fn events(count: u64) -> String {
    format!("{} event{}", grouped(count), if count == 1 { "" } else { "s" })
}

/// A duration as people say it: its largest unit.
pub(crate) fn age(ms: u64) -> String {
    match ms / 1_000 {
        0 => "less than 1 s".to_owned(),
        seconds @ 1..60 => format!("{seconds} s"),
        seconds @ 60..3_600 => format!("{} min", seconds / 60),
        seconds @ 3_600..86_400 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

pub(super) fn capital(text: &str) -> String {
    if text.split(' ').next().is_some_and(|word| word.contains("://")) {
        return text.to_owned();
    }
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use postroad_api::{FlowView, LinkView};
    use postroad_model::definition::LinkSettings;

    #[test]
    fn a_refusal_is_an_alarm_when_it_has_lasted() {
        let mut link = None;
        let mut after = |seconds, refusal: &str| {
            let oldest_ms = Some(10 * STILL);
            let flow =
                FlowView { queue: "B".into(), waiting: 2, given: 1, oldest_ms, refused: refusal.into() };
            let view = LinkView {
                blocked: String::new(),
                state: LinkState::Running,
                since: 0,
                reason: String::new(),
                delivery: String::new(),
                warning: String::new(),
                neighbour: None,
                forwarded_total: 0,
                duplicates_total: 0,
                next_call_in_ms: None,
                waiting: 2,
                given: 1,
                oldest_ms,
                flows: vec![flow],
            };
            let next = LinkLine::next(link.take(), "B", &LinkSettings::default(), view, seconds);
            refused(link.insert(next), 1_000_000).map(|alarm| alarm.why)
        };
        assert_eq!([after(1.0, "no room"), after(59.0, "no room")], [None, None]);
        assert_eq!(after(1.0, "no room").as_deref(), Some("No room. 3 messages are waiting for it."));
        assert_eq!([after(1.0, ""), after(1.0, "no room")], [None, None]);
    }
}
