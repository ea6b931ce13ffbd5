//! Changes while events are stored and not offered yet: each event is treated as things were when it came.

use super::ahead::publish_without_turn;
use super::broker::Broker;
use super::script::{check, continue_with};
use crate::admin::{ObjectChange, Request};
use crate::{Command, ConnId, SessionRequest, Subscription};
use postroad_model::settings::{FilterBinding, JoinSettings, NamedObjectSettings, ObjectType};
use postroad_record::FilterOptions;

/// Publishes to `c`, and carries out a request before any task has its turn.
fn ask_behind(broker: &mut Broker, words: &str, request: Request) {
    publish_without_turn(broker, "c", words);
    broker.send(Command::Admin { reply: 0, request: Box::new(request) });
    broker.replies.remove(&0).unwrap().unwrap();
}

fn join_to_q() -> JoinSettings {
    JoinSettings { source: "c".into(), destination: "q".into(), ..JoinSettings::default() }
}

fn change_of_d(change: ObjectChange) -> Request {
    Request::ChangeObject { channel: "c".into(), owner: None, name: "d".into(), change }
}

#[test]
fn the_old_filter_of_a_join_holds_for_all_that_was_stored() {
    let mut broker = check("channel c\nqueue q\njoin c->q filter=\"a = 1\"");
    let settings = JoinSettings { filter: Some("a = 2".into()), ..join_to_q() };
    let request = Request::AlterJoin { name: "c->q".into(), settings };
    ask_behind(&mut broker, "1..200{a=0} 201{a=1} 202..400{a=0}", request);
    continue_with(&mut broker, "publish c 401{a=1} 402{a=2}\nstored q = 201 402");
}

#[test]
fn a_bound_selector_ends_when_the_object_binds_selectors_no_more() {
    let shared = NamedObjectSettings { object_type: ObjectType::Shared, ..Default::default() };
    let unbound = NamedObjectSettings { filter_binding: FilterBinding::Consumer, ..shared };
    for settings in [unbound, NamedObjectSettings::default()] {
        let mut broker =
            check("channel c\nobject c::d type=shared\nconsume A c::d selector=\"a = 1\"\ndetach A");
        broker.ask(change_of_d(ObjectChange::Settings(Box::new(settings)))).unwrap();
        continue_with(&mut broker, "publish c 1{a=2}\ncrash\nconsume B c::d\ngot B = 1");
    }
}

#[test]
fn the_old_selector_of_an_object_holds_for_all_that_was_stored() {
    for (selector, later) in [(Some("a = 2"), "402"), (None, "401 402")] {
        let mut broker = check("channel c\nobject c::d selector=\"a = 1\"");
        let settings = NamedObjectSettings { selector: selector.map(str::to_owned), ..Default::default() };
        let request = change_of_d(ObjectChange::Settings(Box::new(settings)));
        ask_behind(&mut broker, "1..200{a=0} 201{a=1} 202..400{a=0}", request);
        continue_with(
            &mut broker,
            &format!("publish c 401{{a=1}} 402{{a=2}}\nconsume A c::d\ngot A = 201 {later}"),
        );
    }
}

#[test]
fn a_join_waits_for_the_event_at_which_it_starts() {
    for between in ["", "restart", "restart checkpoint"] {
        check(&format!(
            "channel c\nqueue q\npublish c 1..5\njoin c->q start=10\npublish c 6\n{between}\npublish c 7..11
             stored q = 10 11
             view c->q filtered_total=0"
        ));
    }
}

#[test]
fn a_new_join_forwards_nothing_that_was_stored_before() {
    let mut broker = check("channel c\nqueue q");
    let settings = JoinSettings { start: postroad_model::settings::Start::New, ..join_to_q() };
    ask_behind(&mut broker, "1..400", Request::CreateJoin { name: None, settings });
    continue_with(&mut broker, "publish c 401\nstored q = 401");
}

#[test]
fn an_object_that_is_moved_forward_stays_there() {
    let mut broker = check("channel c\nobject c::d");
    ask_behind(&mut broker, "1..400", change_of_d(ObjectChange::Event(399)));
    continue_with(&mut broker, "consume A c::d\ngot A = 399 400");
}

fn subscribe_without_turn(broker: &mut Broker, conn: ConnId, filter: &str) {
    let (filter, options) = (filter.to_owned(), FilterOptions { qos: 1, ..FilterOptions::default() });
    let wanted = Subscription { filter, options, retained: true, only_if_new: false };
    let ask = SessionRequest::Subscribe { id: 1, subscriptions: vec![wanted] };
    broker.handle(Command::Session { conn, ask: Box::new(ask) });
}

#[test]
fn a_new_filter_of_a_session_gets_no_earlier_publications() {
    for (later, crashes) in [("", false), ("", true), ("101 102", false), ("101 102", true)] {
        // Enough subscribers to make publications wait in the line.
        let mut broker = Broker::new();
        (0..100).for_each(|n| continue_with(&mut broker, &format!("consume C{n} topic://t/# conn=C{n}")));
        let conn = broker.open_session("device", 3_600);
        subscribe_without_turn(&mut broker, conn, "other");
        broker.run();
        publish_without_turn(&mut broker, "topic://t/x", "1..99 100{retain}");
        subscribe_without_turn(&mut broker, conn, "t/#");
        publish_without_turn(&mut broker, "topic://t/x", later);
        if crashes {
            broker.crash();
        }
        broker.run();
        continue_with(&mut broker, &format!("owed $topics::device/$mqtt = 100 {later}"));
    }
}
