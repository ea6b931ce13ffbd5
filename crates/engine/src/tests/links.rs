//! Links between brokers: what crosses them arrives once, whatever happens to lines and brokers.

use super::Draft;
use super::broker::{Broker, Fate};
use super::meaning::play;
use super::network::{Network, state_of};
use super::rerouting::texts;
use super::script::continue_with;
use crate::admin::{Request, Resend, Response, Selection};
use crate::{Command, Effect, ProducerTarget};
use postroad_engine_api::LineReport;
use postroad_model::address::Address;
use postroad_model::definition::{
    BrokerAliasSettings, Definition, Direction, Initiate, LinkSettings, Noun, RemoteSettings,
};
use postroad_model::refusal::Code;
use postroad_record::Record;
use postroad_testkit::proves;

/// Sends to an address, and tells what became of it.
pub(super) fn send(broker: &mut Broker, address: &str, draft: &Draft) -> Fate {
    let target = ProducerTarget::Address(Address::parse(address, None).unwrap());
    let producer = match broker.producer("client", target) {
        Ok(producer) => producer,
        Err(refusal) => return Fate::Refused(refusal.into()),
    };
    let tag = broker.publish(&producer, draft.incoming());
    broker.fate(&producer, tag)
}

pub(super) fn sent(broker: &mut Broker, address: &str, texts: &[&str]) {
    for text in texts {
        assert_eq!(send(broker, address, &Draft::new(text)), Fate::Accepted, "{text} to {address}");
    }
}

#[test]
fn a_message_for_a_queue_of_a_neighbour_is_read_there() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAY");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    assert_eq!(state_of(&net.brokers[0].engine, "b").0, "running");
    assert_eq!(state_of(&net.brokers[1].engine, "a").0, "running", "the called one has a link, too");
    sent(&mut net.brokers[0], "PAY@b", &["1", "2", "3"]);
    net.settle();
    continue_with(&mut net.brokers[1], "stored PAY = 1 2 3");
    continue_with(&mut net.brokers[0], "view b depth=0");
    // And back, with no further definition.
    continue_with(&mut net.brokers[0], "queue REPLY");
    sent(&mut net.brokers[1], "REPLY@a", &["ok"]);
    net.settle();
    continue_with(&mut net.brokers[0], "stored REPLY = ok");
}

/// Tells the first broker that its link has written so many bytes of the flow of this effect.
fn report_written(net: &mut Network, effect: &Effect, bytes: u64, ahead: u64) {
    let Effect::Transfer(transfer) = effect else { panic!("{effect:?}") };
    let report = LineReport { written: vec![(transfer.attach, bytes)], ahead, ..LineReport::default() };
    net.brokers[0].handle(Command::Line { conn: transfer.conn, report: Box::new(report) });
    net.brokers[0].handle(Command::Written { conn: transfer.conn, bytes: ahead });
}

#[test]
fn a_neighbour_is_given_as_much_ahead_as_its_adapter_asks_for() {
    let mut net = Network::new(&["a", "b"]);
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    net.stalled = Some(0);
    sent(&mut net.brokers[0], "PAY@b", &[&*"x".repeat(256 << 10); 50]);
    let given = [8 << 20, 512 << 10, 2 << 20, 1 << 20].map(|ahead| {
        net.settle();
        let held = std::mem::take(&mut net.held);
        report_written(&mut net, &held[0].1, u64::MAX, ahead);
        held.len()
    });
    assert_eq!(given, [4, 32, 2, 8], "1 MiB until the first report");
}

#[test]
fn large_messages_behind_small_ones_fill_no_more_than_64_mib_of_the_line() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAY");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    sent(&mut net.brokers[0], "PAY@b", &["small"; 10]);
    net.settle();
    net.stalled = Some(0);
    sent(&mut net.brokers[0], "PAY@b", &[&*"x".repeat(1 << 20); 70]);
    // The line takes all that is written, and brings nothing to the neighbour.
    let mut written = 0;
    for _ in 0..70 {
        net.settle();
        let first = net.held[0].1.clone();
        report_written(&mut net, &first, u64::MAX, 1 << 20);
        written = net.held.len();
    }
    assert_eq!(written, 64);
    net.stalled = None;
    net.settle();
    let state = &net.brokers[1].engine.broker.storage.state;
    assert_eq!(state.stores[state.queues["PAY"]].log.len(), 80);
}

#[test]
fn each_message_of_a_run_goes_its_own_way() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAY\nqueue SHIP");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    // The neighbour reads all of them at once.
    sent(&mut net.brokers[0], "PAY@b", &["1", "2"]);
    sent(&mut net.brokers[0], "SHIP@b", &["3", "4"]);
    sent(&mut net.brokers[0], "NOWHERE@b", &["5", "6"]);
    for (text, nondurable) in [("7", true), ("8", false)] {
        assert_eq!(
            send(&mut net.brokers[0], "PAY@b", &Draft { nondurable, ..Draft::new(text) }),
            Fate::Accepted
        );
    }
    net.settle();
    continue_with(&mut net.brokers[1], "stored PAY = 1 2 7 8\nstored SHIP = 3 4\nstored DLQ = 5 6");
    continue_with(&mut net.brokers[0], "view b depth=0");
}

#[test]
fn a_link_without_a_neighbours_name_waits_for_whoever_calls_it() {
    let mut net = Network::new(&["a", "b", "c"]);
    let waits =
        LinkSettings { initiate: Initiate::Never, direction: Direction::In, ..LinkSettings::default() };
    define(&mut net.brokers[1], "a.to.b", Definition::Link(Box::new(waits)));
    net.link(0, "a.to.b", 1, LinkSettings::default());
    net.settle();
    assert_eq!(state_of(&net.brokers[1].engine, "a.to.b").0, "running");
    assert_eq!(
        net.brokers[1].engine.broker.storage.state.federation.links().len(),
        1,
        "no other link is made"
    );
    // Another broker that uses the name does not take the connection away.
    net.link(2, "a.to.b", 1, LinkSettings::default());
    net.settle();
    let federation = &net.brokers[1].engine.broker.storage.state.federation;
    let neighbour = |name: &str| federation.link(name).and_then(|link| link.neighbour_name());
    assert_eq!(neighbour("a.to.b"), Some("a"));
    assert_eq!(neighbour("c.a.to.b"), Some("c"));
}

/// Each caller leaves a definition and a queue, so their number must have a limit, and their names must be free.
#[test]
fn callers_leave_a_limited_number_of_links() {
    let mut net = Network::new(&["a", "b", "orders"]);
    for number in 0..17 {
        net.link(0, &format!("l{number}"), 1, LinkSettings::default());
    }
    net.settle();
    let made = |net: &Network| net.brokers[1].engine.broker.storage.state.federation.links().len();
    assert_eq!(made(&net), 16);
    let (state, reason) = state_of(&net.brokers[0].engine, "l16");
    assert!(state != "running" && reason.contains("(16 for 'a'"), "{state}: {reason}");
    continue_with(&mut net.brokers[1], "queue orders");
    net.link(2, "b", 1, LinkSettings::default());
    net.settle();
    assert_eq!(made(&net), 16);
    let (state, reason) = state_of(&net.brokers[2].engine, "b");
    assert!(state != "running" && reason.contains("'orders': the name is in use"), "{state}: {reason}");
}

#[test]
fn a_message_goes_over_a_broker_in_between() {
    let mut net = Network::new(&["a", "b", "c"]);
    continue_with(&mut net.brokers[2], "queue PAY");
    net.link(0, "b", 1, LinkSettings::default());
    net.link(1, "c", 2, LinkSettings::default());
    net.settle();
    let settings = &mut net.brokers[0].engine.broker.storage.state.settings;
    settings.default_xmitq = "b".into();
    sent(&mut net.brokers[0], "PAY@c", &["1", "2"]);
    net.settle();
    continue_with(&mut net.brokers[2], "stored PAY = 1 2");
    // A broker that nobody knows: the broker that finds out keeps the message, with the reason.
    sent(&mut net.brokers[0], "PAY@nowhere", &["lost"]);
    net.settle();
    continue_with(&mut net.brokers[1], "stored DLQ = lost");
}

#[test]
fn a_neighbour_forgets_a_flow_that_ended_while_it_was_away() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[0], "channel orders");
    continue_with(&mut net.brokers[1], "channel orders");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    continue_with(&mut net.brokers[0], "join orders->orders@b\npublish orders 1");
    net.settle();
    let flows = |net: &Network| net.brokers[1].engine.broker.storage.state.federation.inflows().len();
    assert_eq!(flows(&net), 2, "that of the link, and that of the join");
    net.cut();
    continue_with(&mut net.brokers[0], "delete orders->orders@b");
    for _ in 0..10 {
        net.wait(1_000);
        net.settle();
    }
    assert_eq!(state_of(&net.brokers[0].engine, "b").0, "running");
    assert_eq!(flows(&net), 1);
}

#[test]
fn a_join_reaches_another_broker_and_begins_where_it_is_told() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[0], "channel orders\npublish orders 1 2");
    continue_with(&mut net.brokers[1], "channel orders");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    continue_with(&mut net.brokers[0], "join orders->orders@b start=all filter=\"color = 'R'\"");
    continue_with(&mut net.brokers[0], "publish orders 3{color=R} 4 5{color=R}");
    net.settle();
    continue_with(&mut net.brokers[1], "stored orders = 3 5");
    net.cut();
    continue_with(&mut net.brokers[0], "publish orders 6{color=R}");
    net.wait(60_000);
    net.settle();
    continue_with(&mut net.brokers[1], "stored orders = 3 5 6");
}

#[test]
fn joins_reach_a_broker_behind_a_neighbour() {
    let mut net = Network::new(&["a", "b", "c"]);
    continue_with(&mut net.brokers[0], "channel orders\npublish orders 1");
    continue_with(&mut net.brokers[2], "channel orders\nqueue backup");
    net.link(0, "b", 1, LinkSettings::default());
    net.link(1, "c", 2, LinkSettings::default());
    net.settle();
    net.wait(2_000);
    net.settle();
    // Both copies of an event wait in one transmission queue at the broker in between.
    continue_with(&mut net.brokers[0], "join orders->orders@c start=all\njoin orders->backup@c");
    continue_with(&mut net.brokers[0], "publish orders 2 3");
    net.settle();
    continue_with(&mut net.brokers[2], "stored orders = 1 2 3\nstored backup = 2 3");
    // A direct link takes the joins over.
    net.link(0, "c", 2, LinkSettings::default());
    net.settle();
    net.wait(2_000);
    net.settle();
    let of_joins = |net: &Network| {
        let federation = &net.brokers[0].engine.broker.storage.state.federation;
        federation.outflows().values().filter(|flow| flow.behind.is_some()).count()
    };
    assert_eq!(of_joins(&net), 0, "the longer way is not used any more");
    continue_with(&mut net.brokers[0], "publish orders 4");
    net.settle();
    continue_with(&mut net.brokers[2], "stored orders = 1 2 3 4\nstored backup = 2 3 4");
}

#[test]
fn a_busy_join_leaves_its_old_way() {
    let mut net = Network::new(&["a", "b", "c"]);
    continue_with(&mut net.brokers[2], "queue backup");
    net.link(0, "b", 1, LinkSettings::default());
    net.link(1, "c", 2, LinkSettings::default());
    net.settle();
    continue_with(&mut net.brokers[0], "channel orders\njoin orders->backup@c");
    net.settle();
    // The broker in between confirms nothing while the way changes.
    net.brokers[1].auto_sync = false;
    continue_with(&mut net.brokers[0], "publish orders 1");
    net.link(0, "c", 2, LinkSettings::default());
    net.settle();
    continue_with(&mut net.brokers[0], "publish orders 2..5");
    net.settle();
    continue_with(&mut net.brokers[2], "stored backup = 1 2 3 4 5");
    continue_with(&mut net.brokers[1], "sync on");
    net.settle();
    continue_with(&mut net.brokers[2], "stored backup = 1 2 3 4 5");
    let federation = &net.brokers[0].engine.broker.storage.state.federation;
    assert!(federation.outflows().values().all(|flow| flow.behind.is_none()));
}

#[test]
fn a_queue_that_does_not_exist_is_a_dead_letter_and_a_full_one_is_waited_for() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue small capacity=1\nqueue DLQ");
    net.link(0, "b", 1, LinkSettings { message_retry_count: 1_000, ..LinkSettings::default() });
    net.settle();
    sent(&mut net.brokers[0], "typo@b", &["x"]);
    net.settle();
    continue_with(&mut net.brokers[1], "stored DLQ = x\npurge DLQ");
    sent(&mut net.brokers[0], "small@b", &["1", "2"]);
    for _ in 0..5 {
        net.settle();
        net.wait(1_000);
    }
    continue_with(&mut net.brokers[1], "stored small = 1\npurge small");
    net.wait(60_000);
    net.settle();
    continue_with(&mut net.brokers[1], "stored small = 2\nstored DLQ =");
}

#[test]
fn a_link_to_itself_and_two_brokers_of_one_name_are_refused() {
    let mut net = Network::new(&["a", "b", "b"]);
    net.link(0, "self", 0, LinkSettings::default());
    net.link(0, "b", 1, LinkSettings::default());
    net.link(0, "other", 1, LinkSettings { to: "c".into(), ..LinkSettings::default() });
    net.settle();
    net.link(0, "twin", 2, LinkSettings::default());
    net.settle();
    let reason = |link: &str| state_of(&net.brokers[0].engine, link);
    assert_eq!(reason("b").0, "running");
    assert!(reason("self").1.contains("points to this broker itself"), "{:?}", reason("self"));
    assert!(
        reason("other").1.contains("expected broker 'c' at 10.0.0.9:1, but found 'b'"),
        "{:?}",
        reason("other")
    );
    assert!(reason("twin").1.contains("another broker named 'b'"), "{:?}", reason("twin"));
}

/// Defines an alias, a remote queue or a broker alias.
pub(super) fn define(broker: &mut Broker, name: &str, definition: Definition) {
    broker.ask(Request::PutDefinition { name: name.into(), definition }).unwrap();
}

fn resend(broker: &mut Broker, to: Resend) -> (u64, Vec<String>) {
    let (queue, selection) = ("DLQ".to_owned(), Selection::default());
    match broker.ask(Request::Resend { queue, selection, to }).unwrap() {
        Response::Resent { resent, stuck, next: None, .. } => {
            (resent, stuck.into_iter().map(|stuck| stuck.reason).collect())
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn names_lead_to_other_brokers_and_may_be_changed_under_attached_senders() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAY\nqueue OLD");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    let a = &mut net.brokers[0];
    let remote = |queue: &str| {
        let (queue, broker) = (queue.to_owned(), "b".to_owned());
        Definition::Remote(RemoteSettings { queue, broker, ..RemoteSettings::default() })
    };
    define(a, "PAYMENTS", remote("PAY"));
    define(
        a,
        "BANK",
        Definition::BrokerAlias(BrokerAliasSettings { broker: "b".into(), ..Default::default() }),
    );
    sent(a, "PAYMENTS", &["1"]);
    sent(a, "PAY@BANK", &["2"]);
    let target = ProducerTarget::Address(Address::parse("PAYMENTS", None).unwrap());
    let attached = a.producer("client", target).unwrap();
    define(a, "PAYMENTS", remote("OLD"));
    a.publish(&attached, Draft::new("3").incoming());
    a.ask(Request::DeleteDefinition { noun: Noun::Remote, name: "PAYMENTS".into() }).unwrap();
    let tag = a.publish(&attached, Draft::new("4").incoming());
    assert!(matches!(a.fate(&attached, tag), Fate::Refused(refusal) if refusal.code == Code::UnknownQueue));
    net.settle();
    continue_with(&mut net.brokers[1], "stored PAY = 1 2\nstored OLD = 3");
    proves("RES-4");
}

#[test]
fn answers_find_the_way_back() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAY");
    continue_with(&mut net.brokers[0], "queue REPLY");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    let alias = postroad_model::definition::AliasSettings { target: "REPLY".into(), ..Default::default() };
    define(&mut net.brokers[0], "ANSWERS", Definition::Alias(alias));
    let mut question = Draft::new("question").incoming();
    question.message = question.message.with_reply_to("ANSWERS").unwrap();
    let target = ProducerTarget::Address(Address::parse("PAY@b", None).unwrap());
    let producer = net.brokers[0].producer("client", target).unwrap();
    net.brokers[0].publish(&producer, question);
    net.settle();
    let state = &net.brokers[1].engine.broker.storage.state;
    let event = &state.store(state.queues["PAY"]).unwrap().log.first().unwrap().event();
    let reply_to = state.bodies.get(event.body).unwrap().reply_to().unwrap().to_owned();
    sent(&mut net.brokers[1], &reply_to, &["42"]);
    net.settle();
    continue_with(&mut net.brokers[0], "stored REPLY = 42");
    // The question itself died meanwhile: its sender gets it back.
    continue_with(&mut net.brokers[1], "consume C PAY\ngot C = question\nreject C question");
    assert_eq!(resend(&mut net.brokers[1], Resend::Return), (1, vec![]));
    net.settle();
    continue_with(&mut net.brokers[0], "view REPLY depth=2");
    proves("RPL-1");
}

#[test]
fn a_topic_for_answers_keeps_its_name() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAY");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    let annotations = vec![("x-opt-jms-reply-to", postroad_amqp_codec::Value::Byte(1))];
    let question = Draft { reply_to: Some("answers/42".into()), annotations, ..Draft::new("question") };
    let target = ProducerTarget::Address(Address::parse("PAY@b", None).unwrap());
    let producer = net.brokers[0].producer("client", target).unwrap();
    net.brokers[0].publish(&producer, question.incoming());
    net.settle();
    let state = net.brokers[1].engine.state();
    let event = &state.stores[state.queues["PAY"]].log.first().unwrap().event();
    assert_eq!(state.bodies.get(event.body).unwrap().reply_to(), Some("answers/42"));
}

#[test]
fn dead_letters_go_to_where_they_belong() {
    let mut net = Network::new(&["a", "b"]);
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    sent(&mut net.brokers[0], "PAY@b", &["1", "2"]);
    net.settle();
    let b = &mut net.brokers[1];
    continue_with(b, "stored DLQ = 1 2");
    let (resent, stuck) = resend(b, Resend::Retry);
    assert!(resent == 0 && stuck.len() == 2 && stuck[0].contains("PAY"), "{stuck:?}");
    continue_with(b, "queue PAY");
    assert_eq!(resend(b, Resend::Retry), (2, vec![]));
    continue_with(b, "stored PAY = 1 2\nstored DLQ =\nconsume C PAY\ngot C = 1 2\nreject C 1 2");
    // To the other broker, and to the same queue again: no memory of earlier copies swallows it.
    continue_with(&mut net.brokers[0], "queue LATE");
    assert_eq!(resend(&mut net.brokers[1], Resend::Forward("LATE@a".into())), (2, vec![]));
    net.settle();
    continue_with(&mut net.brokers[0], "stored LATE = 1 2");
}

#[test]
fn a_join_that_is_deleted_and_made_again_begins_anew_at_the_neighbour() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[0], "channel orders");
    continue_with(&mut net.brokers[1], "channel orders");
    net.link(0, "b", 1, LinkSettings::default());
    let join = "join orders->orders@b name=orders->b";
    let flows = |net: &Network| {
        let names = net.brokers[1]
            .engine
            .broker
            .storage
            .state
            .federation
            .inflows()
            .values()
            .map(|inflow| inflow.name.clone());
        names.filter(|name| name.starts_with("$join/")).count()
    };
    let mut all = String::new();
    for (number, is_cut) in [(1, false), (2, false), (3, true), (4, true)] {
        continue_with(&mut net.brokers[0], &format!("{join}\npublish orders {number}"));
        net.wait(60_000);
        net.settle();
        all += &format!(" {number}");
        continue_with(&mut net.brokers[1], &format!("stored orders ={all}"));
        assert_eq!(flows(&net), 1);
        if is_cut {
            // The neighbour does not hear that the flow is over.
            net.cut();
        }
        continue_with(&mut net.brokers[0], "delete orders->b");
        net.settle();
        assert_eq!(flows(&net), usize::from(is_cut));
    }
    // A flow that is attached again for lost numbers would have been detached before.
    let again = net.brokers[0]
        .seen_effects
        .iter()
        .find(|(_, effect)| matches!(effect, crate::Effect::DetachFlow { forget: false, .. }));
    assert!(again.is_none(), "{again:?}");
}

#[test]
fn a_flow_that_ended_while_the_line_was_cut_begins_again_without_alarm() {
    let mut net = Network::new(&["a", "b"]);
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    continue_with(&mut net.brokers[0], "queue jobs");
    continue_with(&mut net.brokers[1], "queue jobs\nconsume C jobs credit=0");
    net.settle();
    for round in 0..3 {
        sent(&mut net.brokers[0], "jobs", &[&round.to_string()]);
        net.settle();
        // The neighbour does not hear that nobody sends any more.
        if round == 1 {
            net.cut();
        }
        continue_with(&mut net.brokers[1], "close C");
        net.wait(40_000);
        net.settle();
        assert!(
            net.brokers[0]
                .engine
                .broker
                .storage
                .state
                .federation
                .outflows()
                .values()
                .all(|flow| &*flow.to != "b" || flow.target.is_none())
        );
        continue_with(&mut net.brokers[1], "consume C jobs credit=0");
        net.settle();
    }
    sent(&mut net.brokers[0], "jobs", &["3"]);
    net.settle();
    continue_with(&mut net.brokers[1], "stored jobs = 0 1 2 3");
    assert_eq!(net.regressed, 0, "a broker looked like an old copy");
}

#[test]
fn a_restored_neighbour_does_not_confirm_messages_by_the_numbers_of_an_earlier_flow() {
    for (confirmed, in_doubt, forgets) in [(0, 4, false), (1, 3, false), (4, 1, false), (0, 4, true)] {
        let mut net = Network::new(&["a", "b"]);
        net.link(0, "b", 1, LinkSettings::default());
        play(&mut net, "ab: queue jobs\nb: consume C jobs\npass 1");
        sent(&mut net.brokers[0], "jobs", &["x", "y", "z"]);
        play(&mut net, "pass 1\nb: ack C x y z");
        let backup = net.brokers[1].synced.clone();
        // The route ends, and a checkpoint has no trace of it.
        play(&mut net, "b: close C\npass 60");
        net.crash(0);
        net.brokers[0].restart_clean(true);
        if forgets {
            // Release 0.3 stores no such number, and a salvage can lose it.
            let mut checkpoint = Vec::new();
            net.brokers[0].engine.snapshot(&mut |piece| checkpoint.push(piece.to_vec()));
            net.brokers[0].synced = checkpoint;
            net.brokers[0].start_without(|record| matches!(record, Record::NumbersUsed { .. }));
        } else {
            net.brokers[0].set_clock(|wall| wall - 600_000);
        }
        net.cut();
        play(&mut net, "b: consume D jobs\npass 40");
        sent(&mut net.brokers[0], "jobs", &["lost"; 4][..confirmed]);
        play(&mut net, "pass 1");
        let later = &["1", "2", "3", "4"][..in_doubt];
        sent(&mut net.brokers[0], "jobs", later);
        net.brokers[0].linked.clear();
        net.crash(1);
        net.brokers[1].start_from(backup);
        net.cut();
        play(&mut net, "b: consume E jobs\npass 40");
        assert_eq!(texts(&net, 1, "E"), later, "{confirmed} confirmed");
        let warnings = &net.brokers[0].engine.state().federation.links().next().unwrap().warnings;
        let lacks =
            warnings.values().filter_map(|text| text.split_once("is missing messages ")?.1.split_once(" of"));
        let expected = (confirmed > 0).then(|| format!("1 to {confirmed}"));
        assert_eq!(lacks.map(|it| it.0.to_owned()).next(), expected, "{warnings:?}");
    }
    proves("LNK-10");
}

#[test]
fn a_full_queue_stops_others_only_for_as_many_attempts_as_the_link_allows() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue small capacity=1\nqueue PAY");
    net.link(0, "b", 1, LinkSettings { message_retry_count: 3, ..LinkSettings::default() });
    net.link(1, "a", 0, LinkSettings { message_retry_count: 3, ..LinkSettings::default() });
    net.settle();
    sent(&mut net.brokers[0], "small@b", &["1", "2", "3", "4", "5"]);
    sent(&mut net.brokers[0], "PAY@b", &["6"]);
    // Only the first one waits for room, and after the queue had some, one again.
    for _ in 0..5 {
        net.wait(1_000);
        net.settle();
    }
    continue_with(&mut net.brokers[1], "stored small = 1\nstored DLQ = 2 3 4 5\nstored PAY = 6");
    continue_with(&mut net.brokers[1], "consume A small credit=1\nack A 1\nclose A");
    sent(&mut net.brokers[0], "small@b", &["7", "8"]);
    net.settle();
    continue_with(&mut net.brokers[1], "stored small = 7\nstored DLQ = 2 3 4 5");
    proves("ARR-8");
}

#[test]
fn messages_for_a_broker_further_on_wait_while_the_network_is_down() {
    let mut net = Network::new(&["a", "b", "c"]);
    continue_with(&mut net.brokers[2], "queue PAY");
    net.link(0, "b", 1, LinkSettings::default());
    net.link(1, "c", 2, LinkSettings::default());
    net.settle();
    sent(&mut net.brokers[0], "PAY@c", &["1"]);
    net.settle();
    net.apart = true;
    net.cut();
    net.settle();
    for broker in 0..2 {
        net.crash(broker);
    }
    net.cut();
    sent(&mut net.brokers[0], "PAY@c", &["2"]);
    // One that is at the broker in between waits there, too.
    sent(&mut net.brokers[1], "PAY@c", &["3"]);
    net.apart = false;
    for _ in 0..4 {
        net.wait(31_000);
        net.settle();
    }
    let stored = super::script::stored(&mut net.brokers[2], "PAY").unwrap();
    assert!(stored.len() == 3 && stored[0] == "1", "{stored:?}");
}

#[test]
fn what_waits_for_a_link_is_not_forwarded_and_a_deleted_link_catches_nothing() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[0], "channel orders");
    net.link(0, "b", 1, LinkSettings::default());
    net.settle();
    net.apart = true;
    net.cut();
    let a = &mut net.brokers[0];
    continue_with(a, "join orders->away@b\npublish orders 1 2\nview orders->away@b lag_events=2");
    let deleted =
        a.ask(Request::DeleteJoin { name: "orders->away@b".into(), drain: false, discard: true }).unwrap();
    assert!(matches!(deleted, Response::JoinDeleted { not_forwarded: 2, .. }), "{deleted:?}");
    a.ask(Request::DeleteDefinition { noun: Noun::Link, name: "b".into() }).unwrap();
    assert!(!a.engine.broker.storage.state.queues.contains_key("b"));
    assert!(
        matches!(send(a, "PAY@b", &Draft::new("x")), Fate::Refused(refusal) if refusal.code == Code::UnknownBroker)
    );
}

#[test]
fn a_transmission_queue_stays_one_while_messages_wait() {
    let mut net = Network::new(&["a"]);
    continue_with(&mut net.brokers[0], "queue b transmission=true");
    sent(&mut net.brokers[0], "PAY@b", &["1"]);
    continue_with(&mut net.brokers[0], "queue b transmission=false => ILLEGAL_STATE");
    continue_with(&mut net.brokers[0], "purge b\nqueue b transmission=false");
}

#[test]
fn a_join_notices_a_restored_neighbour_after_its_source_was_restored_to_before_the_first_event() {
    fn publish_and_restore(net: &mut Network, events: &str, broker: usize, backup: Vec<Vec<u8>>) {
        for event in events.split(' ') {
            play(net, &format!("a: publish news {event}\npass 1"));
        }
        net.crash(broker);
        net.brokers[broker].start_from(backup);
    }
    for later in ["4", "4 5 6", "4 5 6 7"] {
        let mut net = Network::new(&["a", "b"]);
        net.link(0, "b", 1, LinkSettings::default());
        play(&mut net, "ab: channel news\na: join news->news@b name=news->b\npass 1");
        let backup = net.brokers[0].synced.clone();
        publish_and_restore(&mut net, "1 2 3", 0, backup);
        let backup = net.brokers[1].synced.clone();
        net.cut();
        play(&mut net, "pass 40");
        publish_and_restore(&mut net, later, 1, backup);
        net.cut();
        play(&mut net, &format!("pass 40\nb: stored news = 1 2 3 {later}"));
    }
    proves("LNK-10");
}
