use super::AlarmCode::{
    self, ClientStuck, DeadLetters, DiskFull, DiskLow, LinkRefused, MessagesRefused, QueueUnattended,
};
use crate::stats::store_lines::StoreRound;
use crate::stats::{Round, Table, listed};
use postroad_api::{
    ClientCount, DefinitionView, EndCount, FlowView, LinkState, LinkView, MachineView, Severity, StatusView,
    StoreCount, StoreCounters, StoreKind,
};
use postroad_model::definition::{LinkSettings, Plain};
use std::collections::BTreeSet;

/// Takes a round at a time in seconds, and returns the codes that hold.
fn round(table: &mut Table, seconds: u64, fill: impl FnOnce(&mut Round)) -> Vec<AlarmCode> {
    let stores = StoreRound { gone: vec![], changed: vec![], in_turn: vec![], after: None, is_last: true };
    let status = StatusView::default();
    let mut round =
        Round { at: seconds * 1_000, status, stores, joins: vec![], links: vec![], bridges: vec![] };
    fill(&mut round);
    table.take(round);
    table.alarms().map(|alarm| alarm.code).collect()
}

fn cleared(table: &Table) -> Vec<&str> {
    table.notices().filter(|it| it.severity == Severity::Info).map(|it| &*it.code).collect()
}

#[test]
fn the_manual_describes_exactly_the_declared_alarms() {
    let manual = include_str!("../../../../../docs/troubleshooting.md");
    let rows = manual.split_once("\n## Alarms\n").unwrap().1.lines();
    let described: BTreeSet<_> = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(described, AlarmCode::ALL.iter().map(|code| code.as_str()).collect());
    assert_eq!(described.len(), AlarmCode::ALL.len(), "two alarms share a code");
}

#[test]
fn a_refusal_does_not_clear_another_alarm_of_its_queue() {
    for (dead_letters, paused, lasting) in
        [(false, false, QueueUnattended), (false, true, QueueUnattended), (true, false, DeadLetters)]
    {
        let queue = |refused_total| StoreCount {
            name: "orders".into(),
            kind: StoreKind::Queue,
            transmission: false,
            paused,
            dead_letters,
            depth: 3,
            bytes: 3,
            oldest: 1_000,
            consumers: usize::from(paused),
            in_delivery: 0,
            scheduled: 0,
            last_event_id: 3,
            counters: StoreCounters { refused_total, ..StoreCounters::default() },
        };
        let mut table = Table::default();
        let mut at =
            |seconds, refused| round(&mut table, seconds, |it| it.stores.in_turn.push(queue(refused)));
        assert_eq!(at(100, 0), [lasting]);
        assert_eq!(at(102, 1), [lasting, MessagesRefused]);
        assert!((104..120).step_by(2).all(|seconds| at(seconds, 1).contains(&lasting)));
        assert_eq!(cleared(&table), ["MESSAGES_REFUSED"]);
        assert_eq!(round(&mut table, 120, |_| {}), [], "the queue was deleted");
        assert_eq!(cleared(&table), [lasting.as_str(), "MESSAGES_REFUSED"]);
    }
}

#[test]
fn a_disk_that_fills_up_is_still_low() {
    let mut table = Table::default();
    table.machine =
        Some(MachineView { disk_free_bytes: Some(1), disk_low_bytes: 2, ..MachineView::default() });
    assert_eq!(round(&mut table, 2, |_| {}), [DiskLow]);
    assert_eq!(round(&mut table, 4, |it| it.status.disk_full = true), [DiskFull, DiskLow]);
    assert!(cleared(&table).is_empty());
}

fn link(name: &str, view: LinkView) -> DefinitionView {
    DefinitionView {
        name: name.into(),
        created: false,
        made_by: "operator",
        definition: LinkSettings::default().wrap(),
        link: Some(Box::new(view)),
        bridge: None,
        warnings: vec![],
        differs: vec![],
    }
}

#[test]
fn lasting_refusals_of_a_peer_are_one_alarm_for_all_flows() {
    let mut table = Table::default();
    let mut at = |seconds, refusals: &[&str]| {
        let flow = |refused: &&str| FlowView {
            waiting: 2,
            given: 1,
            refused: (*refused).into(),
            ..FlowView::default()
        };
        let flows = refusals.iter().map(flow).collect();
        let view = LinkView { state: LinkState::Running, flows, ..LinkView::default() };
        round(&mut table, seconds, |it| it.links.push(link("B", view)));
        table
            .alarms()
            .map(|it| (it.code, it.view.count, it.view.why.split('.').take(1).collect()))
            .collect::<Vec<(_, _, String)>>()
    };
    assert_eq!([at(1, &["no room"]), at(60, &["no room"])], [[], []]);
    assert_eq!(at(61, &["no room"]), [(LinkRefused, 3, "No room".to_owned())]);
    assert_eq!(at(62, &["a", "", "b", "a"]), [(LinkRefused, 9, "A; b".to_owned())]);
    assert_eq!([at(63, &[""]), at(64, &["no room"])], [[], []]);
}

#[test]
fn each_stalled_consumer_counts_and_the_recovery_notice_keeps_the_name() {
    let end = |link, store: &str, window| EndCount {
        link,
        takes: true,
        browses: false,
        store: Some(store.into()),
        kind: Some(StoreKind::Queue),
        named_object: None,
        held: 1,
        first_held: Some(1),
        window,
        ..EndCount::default()
    };
    let ends = vec![end(1, "slow", 5), end(2, "a", 0), end(3, "b", 0)];
    let client = ClientCount {
        number: 7,
        id: "it is stalled".into(),
        user: String::new(),
        address: String::new(),
        protocol: "amqp",
        ends,
        ends_total: 3,
        sent: 0,
        given: 3,
        held: 3,
    };
    let mut table = Table::default();
    table.take_clients(vec![client], (None, None), 1_000);
    assert_eq!(round(&mut table, 60, |_| {}), []);
    assert_eq!(round(&mut table, 61, |_| {}), [ClientStuck]);
    assert_eq!(table.alarms().flat_map(|it| &it.affects).map(|it| &it.name).collect::<Vec<_>>(), ["a", "b"]);
    table.take_clients(vec![], (None, None), 62_000);
    assert_eq!(round(&mut table, 62, |_| {}), []);
    assert!(table.notices().next().unwrap().text.contains("it is stalled"));
}

#[test]
fn a_list_of_reasons_is_bounded() {
    assert_eq!(listed("a b a c d e f g h i j".split(' ')), "a; b; c; d; e; f; g; h; and 2 more");
}

#[test]
fn offline_subscriptions_raise_a_limited_number_of_alarms_after_a_minute() {
    let idle = crate::stats::pubsub::Meter { total: 0, rate: 0.0 };
    let line = |number| crate::stats::SubscriptionLine {
        id: format!("client:{number}/s"),
        channel: "news/#".into(),
        filters: Vec::new(),
        to: String::new(),
        backlog: 2,
        bytes: 20,
        oldest: 1_000,
        unattended_since: Some(1_000),
        added: idle,
        delivered: idle,
    };
    let mut table = Table::default();
    table.pubsub.subscriptions.extend((0..150).map(|number| (number, line(number))));
    assert_eq!(round(&mut table, 60, |_| ()), []);
    assert_eq!(round(&mut table, 61, |_| ()), [AlarmCode::SubscriptionUnattended; 100]);
    table.pubsub.subscriptions.values_mut().for_each(|line| line.unattended_since = None);
    assert_eq!(round(&mut table, 63, |_| ()), []);
}
