//! Users and their rights: neither what the broker says to a client nor what it does for him is a way around them.

use super::Draft;
use super::broker::{Broker, Fate};
use super::network::Network;
use super::script::{attempted, check, continue_with};
use crate::admin::{Request, Resend, Response, Selection, StoreKind};
use crate::{ConsumerSource, ConsumerSpec, ProducerTarget};
use postroad_model::address::Address;
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Definition, LinkSettings, Noun, Right};
use postroad_model::refusal::{Code, Refusal};
use std::collections::BTreeMap;

/// Asks for logins from now on, and lets the clients of the tests use these queues and topics alone.
fn allow(broker: &mut Broker, queues: &[(&str, &[Right])], topics: &[(&str, &[Right])]) {
    let entry = |(queue, topic, rights): (&str, &str, &[Right])| AuthoritySettings {
        queue: queue.into(),
        topic: topic.into(),
        who: "user:anonymous".into(),
        allow: rights.to_vec(),
        ..AuthoritySettings::default()
    };
    let queues = queues.iter().map(|(queue, rights)| entry((queue, "", rights)));
    let entries = queues.chain(topics.iter().map(|(topic, rights)| entry(("", topic, rights))));
    for (number, settings) in entries.enumerate() {
        let request = Request::PutDefinition {
            name: format!("E{number}"),
            definition: Definition::Authority(settings),
        };
        broker.ask(request).unwrap();
    }
    broker.ask(Request::SetUsers(Some(BTreeMap::from([("anonymous".to_owned(), Vec::new())])))).unwrap();
}

fn refused_to_send(broker: &mut Broker, to: &str) -> Refusal {
    broker.producer("C", ProducerTarget::Address(Address::parse(to, None).unwrap())).unwrap_err()
}

#[test]
fn a_transmission_queue_is_not_suggested() {
    let mut broker = check("queue MUNICH-1 transmission=true");
    assert!(!refused_to_send(&mut broker, "MUNICH.1").to_string().contains("did you mean"));
}

#[test]
fn names_are_suggested_only_to_those_who_may_use_them() {
    let mut broker = check("queue ORDERS-1\nqueue ORDERS.22\nchannel prices-1");
    assert!(refused_to_send(&mut broker, "ORDERS.1").to_string().contains("did you mean 'ORDERS-1'"));
    allow(&mut broker, &[("ORDERS.>", &[Right::Send, Right::Receive])], &[]);
    let refusal = refused_to_send(&mut broker, "ORDERS.1");
    assert_eq!(refusal.code, Code::UnknownQueue);
    assert!(!refusal.to_string().contains("ORDERS-1"), "{refusal}");
    // One that he may use is still suggested.
    assert!(refused_to_send(&mut broker, "ORDERS.222").to_string().contains("did you mean 'ORDERS.22'"));
    let spec = ConsumerSpec::new(ConsumerSource::Address(Address::parse("ORDERS.1", None).unwrap()));
    let refusal = broker.consume("R", "C", spec, 1).unwrap_err();
    assert!(!refusal.to_string().contains("ORDERS-1"), "{refusal}");
    // An anonymous producer is told no more, within a transaction or not.
    for txn in ["", "txn=T"] {
        if !txn.is_empty() {
            continue_with(&mut broker, "begin T by=C");
        }
        let refusal = attempted(&mut broker, &format!("publish * x{{to=ORDERS.1}} by=C {txn}")).unwrap_err();
        assert!(!refusal.to_string().contains("ORDERS-1"), "{refusal}");
    }
}

#[test]
fn reports_go_only_where_the_sender_may_send() {
    let mut broker = check("queue OWN\nqueue PAYROLL\nqueue ANSWERS");
    allow(&mut broker, &[("OWN", &[Right::Send]), ("ANSWERS", &[Right::Send])], &[]);
    let target = ProducerTarget::Address(Address::parse("OWN?report=coa+full", None).unwrap());
    let producer = broker.producer("C", target).unwrap();
    for (reply_to, allowed) in [("PAYROLL", false), ("ANSWERS", true)] {
        let draft = Draft { reply_to: Some(reply_to.into()), id: Some("1".into()), ..Draft::new("forged") };
        let tag = broker.publish(&producer, draft.incoming());
        match broker.fate(&producer, tag) {
            Fate::Accepted => assert!(allowed, "a report went to {reply_to}"),
            Fate::Refused(refusal) => {
                assert!(!allowed, "{refusal}");
                assert_eq!(refusal.code, Code::NotAuthorized);
            }
            Fate::Waiting => panic!("not answered"),
        }
    }
    continue_with(&mut broker, "stored PAYROLL =\nstored ANSWERS = forged");
}

#[test]
fn a_message_is_returned_only_to_where_its_sender_may_send() {
    let mut broker = check("queue OWN\nqueue PAYROLL\nqueue ANSWERS");
    let rights = [Right::Send, Right::Receive];
    allow(&mut broker, &[("OWN", &rights), ("ANSWERS", &rights[..1])], &[]);
    let target = ProducerTarget::Address(Address::parse("OWN", None).unwrap());
    let producer = broker.producer("C", target).unwrap();
    for reply_to in ["PAYROLL", "ANSWERS"] {
        let draft = Draft { reply_to: Some(reply_to.into()), ..Draft::new(reply_to) };
        let tag = broker.publish(&producer, draft.incoming());
        assert_eq!(broker.fate(&producer, tag), Fate::Accepted);
    }
    continue_with(&mut broker, "consume A OWN by=C\nreject A PAYROLL ANSWERS");
    let selection = Selection::default();
    let request = Request::Resend { queue: "DLQ".to_owned(), selection, to: Resend::Return };
    let Ok(Response::Resent { resent: 1, stuck, .. }) = broker.ask(request) else {
        panic!("one is returned")
    };
    assert!(stuck[0].reason.contains("no permission to send"), "{stuck:?}");
    continue_with(&mut broker, "stored PAYROLL =\nstored ANSWERS = ANSWERS");
}

#[test]
fn queued_commands_do_nothing_for_which_their_sender_lacks_the_right() {
    let mut broker = check(
        "queue MINE
         queue OTHERS
         stream Sport
         publish topic://Sport/a kept{retain}
         command Sport RegSub Topic=a QName=OTHERS",
    );
    let (mine, topics): (&[Right], &[Right]) = (&[Right::Send, Right::Receive], &[Right::Receive]);
    allow(&mut broker, &[("Sport", mine), ("MINE", mine)], &[(BASE_TOPIC, topics)]);
    continue_with(
        &mut broker,
        "# Neither deletes retained publications of others, nor ends their subscriptions, nor has answers put into their queues.
         command Sport DeletePub Topic=a
         command Sport DeregSub RegOpt=DeregAll QName=OTHERS
         command Sport RegSub Topic=b QName=MINE reply=OTHERS",
    );
    broker.ask(Request::SetUsers(None)).unwrap();
    continue_with(
        &mut broker,
        "consume A topic://Sport/a
         got A = kept
         publish topic://Sport/a 1
         consume O OTHERS
         got O = a:kept a:1",
    );
}

#[test]
fn a_command_that_a_join_brings_subscribes_nothing() {
    let mut broker = check("queue R\nstream Sport\nchannel in\njoin in->Sport");
    let entry = |queue: &str, topic: &str| AuthoritySettings {
        queue: queue.into(),
        topic: topic.into(),
        who: "anyone".into(),
        allow: vec![Right::Send, Right::Receive],
        ..AuthoritySettings::default()
    };
    for (name, entry) in [("QUEUES", entry(">", "")), ("TOPICS", entry("", BASE_TOPIC))] {
        let definition = Definition::Authority(entry);
        broker.ask(Request::PutDefinition { name: name.into(), definition }).unwrap();
    }
    allow(&mut broker, &[], &[]);
    continue_with(
        &mut broker,
        "command in RegSub Topic=a QName=R
         command Sport RegSub Topic=b QName=R
         publish topic://Sport/a 1
         publish topic://Sport/b 2
         consume R R
         got R = b:2",
    );
}

#[test]
fn the_address_of_a_subscribed_queue_has_a_length() {
    let long = "&".repeat(2_000);
    check(&format!(
        "queue R\nstream Sport
         command Sport RegSub Topic=a reply=R?{long}
         publish topic://Sport/a 1
         consume R R
         got R = error:3076"
    ));
}

#[test]
fn an_administrator_who_is_one_no_more_loses_his_consumers() {
    let mut broker = check("queue PAYROLL");
    let groups = BTreeMap::from([("anonymous".to_owned(), vec!["admin".to_owned()])]);
    broker.ask(Request::SetUsers(Some(groups))).unwrap();
    continue_with(&mut broker, "consume A PAYROLL");
    allow(&mut broker, &[], &[]);
    continue_with(&mut broker, "ended A = NOT_AUTHORIZED");
}

#[test]
fn a_connection_that_was_refused_does_nothing() {
    let mut broker = check("channel c\nconsume A c durable=X global=X\ndetach A\npublish c 1");
    let (conn, link) = (crate::ConnId(999), crate::LinkNo(0));
    let target = ProducerTarget::Address(Address::parse("made", None).unwrap());
    let before = (broker.engine.state().objects.len(), broker.engine.state().queues.len());
    broker.handle(crate::Command::DeleteSubscription { conn, link, name: "X".into(), global: true });
    broker.handle(crate::Command::OpenProducer { conn, link, target: Box::new(target) });
    assert_eq!((broker.engine.state().objects.len(), broker.engine.state().queues.len()), before);
}

#[test]
fn a_correlation_id_that_names_subscriptions_has_a_length() {
    let long = "x".repeat(300);
    let mut broker = check("queue R\nstream Sport\nqueue ANSWERS");
    let fields = [("Topic", "a"), ("QName", "R"), ("RegOpt", "CorrelAsId")];
    let data = postroad_rfh::command(postroad_rfh::Version::Two, "RegSub", &fields, true);
    let target = ProducerTarget::Address(Address::parse("Sport", None).unwrap());
    let producer = broker.producer("C", target).unwrap();
    for correlation_id in [long.as_str(), "short"] {
        let draft = Draft {
            data: Some(data.clone()),
            correlation_id: Some(correlation_id.to_owned()),
            reply_to: Some("ANSWERS".into()),
            ..Draft::default()
        };
        broker.publish(&producer, draft.incoming());
    }
    continue_with(&mut broker, "publish topic://Sport/a 1\nconsume R R\ngot R = a:1");
}

#[test]
fn a_join_of_a_neighbour_fills_a_queue_only_if_its_user_may() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue PAYROLL\nqueue OPEN");
    let may_send = AuthoritySettings {
        queue: "OPEN".into(),
        who: "user:link".into(),
        allow: vec![Right::Send],
        ..AuthoritySettings::default()
    };
    let request = Request::PutDefinition { name: "E".into(), definition: Definition::Authority(may_send) };
    net.brokers[1].ask(request).unwrap();
    net.brokers[1].ask(Request::SetUsers(Some(BTreeMap::new()))).unwrap();
    net.link(0, "b", 1, LinkSettings::default());
    continue_with(&mut net.brokers[0], "channel c\njoin c->PAYROLL@b\njoin c->OPEN@b\npublish c 1 2");
    net.settle();
    continue_with(&mut net.brokers[1], "stored PAYROLL =\nstored OPEN = 1 2");
    // It waits, and goes on once the right is there.
    continue_with(&mut net.brokers[0], "view c->PAYROLL@b lag_events=2");
    net.brokers[1].ask(Request::SetUsers(None)).unwrap();
    net.wait(60_000);
    net.settle();
    continue_with(&mut net.brokers[1], "stored PAYROLL = 1 2");
}

#[test]
fn a_report_is_no_command() {
    let mut broker = check("queue OWN\nstream Sport");
    allow(&mut broker, &[("OWN", &[Right::Send]), ("Sport", &[Right::Send])], &[]);
    let target = ProducerTarget::Address(Address::parse("OWN?report=coa+full", None).unwrap());
    let producer = broker.producer("C", target).unwrap();
    // Everybody may give this command, so only its refusal leaves a dead letter.
    let data = postroad_rfh::command(postroad_rfh::Version::Two, "RegPub", &[("Topic", "a")], true);
    let draft = Draft { data: Some(data), reply_to: Some("Sport".into()), ..Draft::default() };
    broker.publish(&producer, draft.incoming());
    continue_with(&mut broker, "view DLQ depth=1\nretry 1\nview DLQ depth=1");
}

#[test]
fn a_command_that_is_retried_has_the_rights_of_its_sender() {
    let mut broker = check("stream Sport\nconsume A topic://Sport/a");
    let send: &[Right] = &[Right::Send];
    allow(&mut broker, &[("Sport", send)], &[(BASE_TOPIC, &[Right::Receive])]);
    continue_with(&mut broker, "command Sport Publish Topic=a data=1\nretry\nview DLQ depth=1\ngot A =");
    allow(&mut broker, &[("Sport", send)], &[(BASE_TOPIC, &[Right::Send, Right::Receive])]);
    continue_with(&mut broker, "retry\nview DLQ depth=0\ngot A = 1");
}

#[test]
fn an_answer_is_no_command() {
    let mut broker = check("stream Sport\nconsume A topic://Sport/a");
    allow(&mut broker, &[("Sport", &[Right::Send])], &[(BASE_TOPIC, &[Right::Receive])]);
    // The answer to a command that failed repeats it.
    continue_with(&mut broker, "command Sport Publish Topic=a data=1 reply=Sport\ngot A =");
    let (kind, name) = (StoreKind::Queue, "DLQ".to_owned());
    let all = |page| Request::BrowseStore { kind, name: name.clone(), selection: Selection::default(), page };
    let letters = broker.browse(all).unwrap().into_iter().filter_map(|event| event.dead_letter);
    assert_eq!(letters.map(|letter| letter.reason).collect::<Vec<_>>(), ["NOT_AUTHORIZED"]);
}

/// A broker `hub` with users, which a broker `branch` with a durable subscriber has called.
fn hub() -> Network {
    let mut net = Network::new(&["hub", "branch"]);
    let may_receive = AuthoritySettings {
        topic: BASE_TOPIC.into(),
        who: "user:link".into(),
        allow: vec![Right::Receive],
        ..AuthoritySettings::default()
    };
    allow(&mut net.brokers[0], &[], &[(BASE_TOPIC, &[Right::Send])]);
    let definition = Definition::Authority(may_receive);
    net.brokers[0].ask(Request::PutDefinition { name: "L".into(), definition }).unwrap();
    net.link(1, "hub", 0, LinkSettings::default());
    continue_with(&mut net.brokers[1], "consume S topic://t/# durable=S credit=9");
    net.settle();
    net
}

#[test]
fn a_neighbour_that_is_away_after_a_restart_holds_no_publications_in_the_log() {
    let mut net = hub();
    net.apart = true;
    net.crash(0);
    net.cut();
    net.brokers[0].ask(Request::SetUsers(Some([("link".into(), Vec::new())].into()))).unwrap();
    continue_with(&mut net.brokers[0], "publish topic://t/x 1");
    let state = net.brokers[0].engine.state();
    assert_eq!(state.stores[state.fanout.log.unwrap()].log.len(), 0);
    net.apart = false;
    super::detours::pass(&mut net, 40);
    continue_with(&mut net.brokers[1], "got S = 1");
}

#[test]
fn publications_wait_for_a_neighbour_whose_user_is_gone_after_a_restart() {
    let mut net = hub();
    net.apart = true;
    net.brokers[0].ask(Request::DeleteDefinition { noun: Noun::Authority, name: "L".into() }).unwrap();
    net.crash(0);
    net.cut();
    net.brokers[0].ask(Request::SetUsers(Some(BTreeMap::new()))).unwrap();
    continue_with(&mut net.brokers[0], "publish topic://t/x 1");
    net.brokers[0].ask(Request::SetUsers(None)).unwrap();
    net.apart = false;
    super::detours::pass(&mut net, 40);
    continue_with(&mut net.brokers[1], "got S = 1");
}

#[test]
fn the_user_of_a_dead_link_has_no_say_while_another_link_runs() {
    let mut net = hub();
    super::detours::enable(&mut net.brokers[1], "hub", false);
    net.link(0, "down", 1, LinkSettings { to: "branch".into(), ..LinkSettings::default() });
    net.settle();
    net.brokers[0].ask(Request::DeleteDefinition { noun: Noun::Authority, name: "L".into() }).unwrap();
    continue_with(&mut net.brokers[0], "publish topic://t/x 1");
    net.settle();
    continue_with(&mut net.brokers[1], "got S = 1");
}
