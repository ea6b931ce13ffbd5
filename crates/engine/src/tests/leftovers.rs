//! Abandoned client objects go away: after their expiry, the state and the checkpoint do not depend on their number.

use super::broker::Broker;
use super::network::Network;
use super::script::{continue_with, run_lines};
use crate::command::{ConsumerSource, ConsumerSpec};
use crate::scheduler::mix;
use crate::{Command, Lifetime, SessionRequest, Subscription, TemporaryNode};
use postroad_model::definition::LinkSettings;
use postroad_model::settings::BrokerSettings;
use postroad_record::FilterOptions;
use postroad_testkit::proves;

const UNUSED_MS: u64 = 4_000;
const MIN_AGE_MS: u64 = 120_000;

/// The scripts for each kind of client: its set-up at the last broker, the sends at the first one, and its last actions.
/// `#` is a number that no other client has.
const KINDS: [[&str; 3]; 10] = [
    ["consume C# q# conn=c# credit=5", "publish q# m by=p#", "got C# = m\nack C# m"],
    ["consume C# q# conn=c# credit=5 selector=\"n = #\"", "publish q# m{ttl=2000} by=p#", ""],
    ["consume C# q# conn=c# credit=5", "publish q# m{group=g#} by=p#", "got C# = m\nack C# m"],
    ["consume C# q# conn=c# credit=5", "publish q# m{delay=60000,ttl=1000} by=p#", ""],
    ["consume C# q# conn=c# browse", "", ""],
    ["consume C# topic://t/# conn=c# credit=5", "publish topic://t/# m by=p#", "got C# = m"],
    ["consume C# topic://t/# conn=c# shared=s#", "publish topic://t/# m by=p#", ""],
    [
        "consume C# topic://t/# conn=c# durable=s# expiry=connection-close,5",
        "publish topic://t/# m by=p#",
        "",
    ],
    ["begin T# by=c#\npublish q# m by=c# txn=T#", "", ""],
    ["publish topic://nobody/# m by=c#", "", ""],
];

fn network(brokers: usize) -> Network {
    let names = &["a", "b"][..brokers];
    let mut net = Network::new(names);
    for (salt, (name, broker)) in (1..).zip(names.iter().zip(&mut net.brokers)) {
        let mut settings = BrokerSettings {
            name: (*name).to_owned(),
            auto_create_queues: vec![">".into()],
            delete_unused_after: UNUSED_MS,
            ..BrokerSettings::default()
        };
        settings.defaults.queue.dedupe.min_age = MIN_AGE_MS;
        *broker = Broker::salted(settings, salt);
    }
    if brokers > 1 {
        net.link(0, "a-b", 1, LinkSettings::default());
    }
    net.settle();
    net
}

fn pass(net: &mut Network, ms: u64, step: u64) {
    for _ in 0..ms / step {
        net.wait(step);
        net.settle();
    }
}

/// One client of a kind comes and goes. The kinds behind those of [`KINDS`] need commands that scripts lack.
fn abandon(net: &mut Network, kind: usize, number: u64) {
    let (last, client) = (net.brokers.len() - 1, format!("c{number}"));
    if let Some(scripts) = KINDS.get(kind) {
        for (script, at) in scripts.iter().zip([last, 0, last]) {
            run_lines(&mut net.brokers[at], &script.replace('#', &number.to_string()));
            net.settle();
        }
        if !scripts[1].is_empty() {
            net.brokers[0].cut(&format!("p{number}"));
        }
    } else if kind == KINDS.len() {
        let conn = net.brokers[last].open_session(&client, 5);
        let (filter, options) = (format!("t/{number}"), FilterOptions { qos: 1, ..FilterOptions::default() });
        let subscriptions = vec![Subscription { filter, options, retained: false, only_if_new: false }];
        let ask = Box::new(SessionRequest::Subscribe { id: 1, subscriptions });
        net.brokers[last].send(Command::Session { conn, ask });
    } else {
        let node =
            TemporaryNode { lifetime: Lifetime::default(), private: true, is_topic: kind.is_multiple_of(2) };
        net.brokers[last]
            .consume(&client, &client, ConsumerSpec::new(ConsumerSource::Temporary(node)), 1)
            .unwrap();
    }
    net.settle();
    net.brokers[last].cut(&client);
    net.settle();
}

/// The counts of each broker's state, and the bytes of its checkpoint, after `each` clients of every kind.
fn left_after(brokers: usize, each: u64) -> Vec<([u64; 8], usize)> {
    let mut net = network(brokers);
    let mut clients: Vec<_> =
        (0..KINDS.len() + 3).flat_map(|kind| (0..each).map(move |_| kind)).zip(0..).collect();
    clients.sort_by_key(|(_, number)| mix(*number));
    for (kind, number) in clients {
        abandon(&mut net, kind, number);
    }
    pass(&mut net, 2 * MIN_AGE_MS, UNUSED_MS / 2);
    let left = |broker: &mut Broker| {
        broker.check_digest();
        let (mut bytes, state, work) = (0, broker.engine.state(), &broker.engine.broker.storage.work);
        broker.engine.snapshot(&mut |piece| bytes += piece.len());
        let counts = [
            state.queues.len() + state.channels.len(),
            state.objects.len(),
            state.bodies.len(),
            state.retired_origins.len(),
            state.federation.inflows().len(),
            work.wall_timers.len(),
            broker.engine.broker.clients.conns.len(),
            usize::try_from(broker.engine.broker.client_memory()).unwrap(),
        ];
        (counts.map(|count| count as u64), bytes)
    };
    net.brokers.iter_mut().map(left).collect()
}

#[test]
fn the_state_does_not_depend_on_the_number_of_abandoned_objects() {
    for brokers in [1, 2] {
        for (few, many) in left_after(brokers, 1).into_iter().zip(left_after(brokers, 10)) {
            assert_eq!(few.0, many.0, "with {brokers} brokers");
            // Counters take a byte more when they are larger.
            assert!(
                many.1 <= few.1 + 32,
                "with {brokers} brokers: {} bytes, and {} after ten times as many",
                few.1,
                many.1
            );
        }
    }
    proves("STOMP-12");
}

#[test]
fn a_deleted_queue_still_recognises_duplicates_and_takes_messages_of_other_brokers() {
    let mut net = network(2);
    continue_with(&mut net.brokers[1], "consume C q conn=c credit=5");
    continue_with(&mut net.brokers[0], "channel c\njoin c->q@b\npublish c 1 2");
    net.settle();
    continue_with(&mut net.brokers[1], "got C = 1 2\nack C 1 2\ncut c");
    continue_with(&mut net.brokers[0], "delete c->q@b");
    pass(&mut net, 20 * UNUSED_MS, UNUSED_MS / 2);
    assert!(!net.brokers[1].engine.state().queues.contains_key("q"));
    net.brokers[1].check_digest();
    continue_with(&mut net.brokers[0], "publish c 3\njoin c->q@b start=1");
    pass(&mut net, UNUSED_MS, UNUSED_MS / 2);
    continue_with(&mut net.brokers[1], "stored q = 3");
    proves("DUP-5");
}

#[test]
fn a_low_budget_names_its_largest_users() {
    let mut broker = Broker::with(BrokerSettings { max_scheduled: 10, ..Broker::settings() });
    let scheduled = |broker: &Broker| {
        let budget =
            broker.engine.status().budgets.into_iter().find(|it| it.name == "scheduled_messages").unwrap();
        (
            budget.used,
            budget.limit,
            budget.largest.into_iter().map(|it| (it.name, it.used)).collect::<Vec<_>>(),
        )
    };
    continue_with(&mut broker, "queue a\nqueue b\npublish a 1{delay=9000} 2{delay=9000}");
    assert_eq!(scheduled(&broker), (2, 10, vec![]));
    continue_with(&mut broker, &format!("publish b{}", " 3{delay=9000}".repeat(7)));
    assert_eq!(scheduled(&broker), (9, 10, vec![("b".to_owned(), 7), ("a".to_owned(), 2)]));
}
