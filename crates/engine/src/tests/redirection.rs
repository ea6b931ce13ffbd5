//! A client's message has the same outcome whether or not a remote queue sends it back through a hub (ARR-6).
//!
//! The hub `a` has links to `b`, `c` and `d`, and the remote queues of `d` lead to `b` and `c`. Each history runs twice: its client
//! sends at `d`, and then at the hub by way of `d`.

use super::Draft;
use super::broker::Fate;
use super::histories::config;
use super::links::{define, send};
use super::meaning::{linked, play};
use super::network::Network;
use super::script::{attempt, stored};
use crate::admin::Request;
use postroad_model::definition::{BrokerAliasSettings, Definition, RemoteSettings};
use postroad_model::settings::ArrivalRename;
use proptest::prelude::*;

const HUB: usize = 0;
const OFFICE: usize = 3;
/// Each destination, and the broker that its remote queue names.
const DESTINATIONS: [(&str, &str); 5] =
    [("rates", "b"), ("arrivals", "b"), ("unique", "b"), ("late", "b"), ("work", "any")];

#[derive(Clone, Debug)]
enum Action {
    Send {
        to: usize,
        priority: u8,
        id: Option<u8>,
        is_durable: bool,
    },
    CutOff,
    Reconnect,
    /// Creates the queue `late`, and retries the dead letters that were meant for it.
    Retry,
}

fn action() -> impl Strategy<Value = Action> {
    let send = (0..DESTINATIONS.len(), 0..10_u8, proptest::option::of(0..3_u8), any::<bool>());
    prop_oneof![
        12 => send.prop_map(|(to, priority, id, is_durable)| Action::Send { to, priority, id, is_durable }),
        1 => Just(Action::CutOff),
        1 => Just(Action::Reconnect),
        1 => Just(Action::Retry),
    ]
}

fn network() -> Network {
    let mut net = linked(&[(1, HUB), (2, HUB), (OFFICE, HUB)]);
    net.brokers[HUB].engine.broker.storage.state.settings.use_advertised = true;
    net.brokers[OFFICE].engine.broker.storage.state.settings.arrival_rename = ArrivalRename::Any;
    define(&mut net.brokers[HUB], "any", Definition::BrokerAlias(BrokerAliasSettings::default()));
    for (queue, broker) in DESTINATIONS {
        let xmitq = if broker == "any" { "a" } else { "" };
        let remote = RemoteSettings {
            queue: queue.into(),
            broker: broker.into(),
            xmitq: xmitq.into(),
            ..RemoteSettings::default()
        };
        define(&mut net.brokers[OFFICE], &format!("to-{queue}"), Definition::Remote(remote));
    }
    play(
        &mut net,
        r#"ab: channel rates can_send=true can_receive=true; object rates::reader
           b: queue arrivals max_priority=0; queue unique publisher_dedupe=message-id
           bc: queue work advertise=true balance={"bind":"message"}
           pass 2"#,
    );
    net
}

fn reconnect(net: &mut Network) {
    if net.barred.take().is_some() {
        play(net, "pass 6");
    }
}

/// The contents of all destinations and dead-letter queues after a history.
fn outcome(history: &[Action], sender: usize) -> Vec<String> {
    let mut net = network();
    for (number, action) in history.iter().enumerate() {
        match *action {
            Action::Send { to, priority, id, is_durable } => {
                let draft = Draft {
                    priority: Some(priority),
                    id: id.map(|id| id.to_string()),
                    nondurable: !is_durable,
                    ..Draft::new(&number.to_string())
                };
                let address = format!("to-{}{}", DESTINATIONS[to].0, if sender == HUB { "@d" } else { "" });
                assert_eq!(send(&mut net.brokers[sender], &address, &draft), Fate::Accepted);
            }
            Action::CutOff => {
                net.barred = Some([HUB, 1]);
                net.cut_at(&[HUB, 1]);
            }
            Action::Reconnect => reconnect(&mut net),
            Action::Retry => {
                play(&mut net, "b: queue late");
                attempt(&mut net.brokers[1], "retry");
            }
        }
        net.settle();
    }
    reconnect(&mut net);
    let mut contents = Vec::new();
    for (index, broker) in net.brokers.iter_mut().enumerate() {
        for name in DESTINATIONS.iter().map(|(name, _)| *name).chain(["DLQ"]) {
            let messages = stored(broker, name).unwrap_or_default();
            contents
                .extend((!messages.is_empty()).then(|| format!("{index} {name}: {}", messages.join(" "))));
        }
    }
    contents
}

#[test]
fn a_redirected_event_reaches_the_subscribers_at_the_hub() {
    let history = [Action::Send { to: 0, priority: 4, id: None, is_durable: true }];
    assert_eq!(outcome(&history, HUB), ["0 rates: 0", "1 rates: 0"]);
}

proptest! {
    #![proptest_config(config(16))]

    #[test]
    fn a_redirection_changes_no_outcome(history in proptest::collection::vec(action(), 1..30)) {
        prop_assert_eq!(outcome(&history, HUB), outcome(&history, OFFICE));
    }
}

#[test]
fn a_redirected_event_of_a_join_is_stored_once() {
    let mut net = network();
    play(&mut net, "c: channel source; publish source 1..3");
    for _ in 0..2 {
        play(
            &mut net,
            "c: join source->to-arrivals@d name=feed start=\"all\"\npass 2\nb: stored arrivals = 1..3",
        );
        net.brokers[2].ask(Request::DeleteJoin { name: "feed".into(), drain: false, discard: true }).unwrap();
    }
}

#[test]
fn a_message_for_a_remote_queue_of_an_unknown_broker_is_a_dead_letter() {
    let mut net = network();
    let remote = RemoteSettings { queue: "q".into(), broker: "z".into(), ..RemoteSettings::default() };
    define(&mut net.brokers[OFFICE], "to-nowhere", Definition::Remote(remote));
    play(&mut net, "pass 2");
    assert_eq!(send(&mut net.brokers[HUB], "to-nowhere@d", &Draft::new("1")), Fate::Accepted);
    play(&mut net, "pass 2\nd: stored DLQ = 1");
}
