//! The overview for a caller who may not view everything: its figures and alarms cover only the visible destinations.

use super::overview::MAX_ALARMS;
use super::{App, clients};
use crate::handoff::visible::Visible;
use crate::stats::{ActiveAlarm, AlarmCode, LARGEST, Situation, StoreLine, Subject, Table, headline};
use postroad_api::{Alarm, Overview, StoreKind};

pub(super) fn limit(app: &App, whole: Overview) -> Overview {
    let visible = &app.admin.visible;
    if visible.is_all() {
        return whole;
    }
    let table = app.info.statistics.table();
    let is_visible = |line: &&StoreLine| visible.store(line.count.kind, &line.count.name);
    let stores: Vec<&StoreLine> = table.stores().filter(is_visible).collect();
    let counts = stores.iter().map(|line| &line.count);
    let backlog = table.backlog(visible);
    // Channels count their own events, and their readers' deliveries.
    let has_no_channel = |name: &str| table.store(StoreKind::Channel, name).is_none();
    let topics = table.pubsub.topics.iter().filter(|(name, _)| has_no_channel(name) && visible.channel(name));
    let subscriptions = table
        .pubsub
        .subscriptions
        .values()
        .filter(|it| it.to.is_empty() && has_no_channel(&it.channel) && visible.subscription(it));
    let alarms = table.alarms().filter(|alarm| shows_alarm(&table, visible, alarm));
    let mut alarms: Vec<Alarm> = alarms
        .map(|alarm| Alarm {
            broker: whole.name.clone(),
            why: alarm.view.why.split(LARGEST).take(1).collect(),
            ..alarm.view.clone()
        })
        .collect();
    let alarms_omitted = alarms.len().saturating_sub(MAX_ALARMS);
    alarms.truncate(MAX_ALARMS);
    let well = format!("{} is running.", whole.name);
    let changes = whole.changes.iter().filter(|notice| visible.notice_by(&notice.by)).cloned().collect();
    let base = match visible.broker() {
        true => whole,
        false => Overview {
            name: whole.name,
            version: whole.version,
            uptime_seconds: whole.uptime_seconds,
            ..Overview::default()
        },
    };
    Overview {
        headline: headline(&alarms, Situation { well: &well, other_way: false }),
        state: alarms.iter().map(|alarm| alarm.severity).max().unwrap_or_default(),
        in_rate: stores
            .iter()
            .map(|line| line.stored.rate())
            .chain(topics.map(|(_, line)| line.published.rate))
            .sum(),
        out_rate: stores
            .iter()
            .map(|line| line.delivered.rate())
            .chain(subscriptions.map(|line| line.delivered.rate))
            .sum(),
        waits: backlog.messages,
        oldest_ms: backlog.oldest_ms,
        dead_letters: counts.clone().filter(|it| it.dead_letters).map(|it| it.depth).sum(),
        messages: counts.clone().map(|it| it.depth).sum(),
        message_bytes: counts.clone().map(|it| it.bytes).sum(),
        clients: table.clients().filter(|line| clients::is_visible(line, visible)).count(),
        queues: counts.clone().filter(|it| it.kind == StoreKind::Queue && !it.transmission).count(),
        channels: counts.filter(|it| it.kind == StoreKind::Channel).count(),
        joins: table.joins().filter(|line| visible.join(&line.view)).count(),
        alarms,
        alarms_omitted,
        changes,
        ..base
    }
}

pub(super) fn shows_alarm(table: &Table, visible: &Visible, alarm: &ActiveAlarm) -> bool {
    match &alarm.subject {
        Subject::Store(kind, name) => visible.store(*kind, name),
        Subject::Join(name) => table.join(name).is_some_and(|line| visible.join(&line.view)),
        Subject::Backlog(number, _) => {
            table.pubsub.subscriptions.get(number).is_some_and(|line| visible.subscription(line))
        }
        Subject::Client(_, consumer) => visible.end(consumer),
        Subject::ThisBroker | Subject::Broker(_) | Subject::Budget(_) | Subject::Member(_) => {
            visible.broker()
        }
        // Other alarms of links and bridges name the destinations that are refused.
        Subject::Link(_) => visible.broker() && alarm.code == AlarmCode::LinkCut,
        Subject::File | Subject::Bridge(_) | Subject::Site(_) | Subject::Subscription(_) => false,
    }
}
