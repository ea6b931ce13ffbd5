//! Things that are renamed, deleted and made again, or brought back: what refers to them follows, and nothing else changes.

use super::broker::Broker;
use super::script::{check, check_with, continue_with};
use crate::admin::{ConsoleRequest, DeletedRequest, ObjectChange, Request, Response};
use postroad_model::refusal::Code;
use postroad_model::settings::{BrokerSettings, DeadLetterAction, DeadLetterRule};

#[test]
fn the_object_of_a_subscription_keeps_its_name() {
    let mut broker = check("queue q\nsubscription s topic=a/# to=q");
    let change = ObjectChange::Name("t".into());
    let request = Request::ChangeObject { channel: "$topics".into(), owner: None, name: "s".into(), change };
    assert_eq!(broker.ask(request).map(drop).map_err(|refusal| refusal.code), Err(Code::NotSupported));
    continue_with(&mut broker, "subscription s delete\npublish topic://a/b 1\nstored q =");
}

#[test]
fn rules_apply_to_a_new_dead_letter_queue() {
    let (action, to) = (DeadLetterAction::Forward, "aside".to_owned());
    let rule = DeadLetterRule { when: None, action, to, attempts: 1, interval: 1_000 };
    let mut broker = Broker::new();
    broker.engine.configure(BrokerSettings { dead_letter_rules: vec![rule], ..Broker::settings() });
    continue_with(
        &mut broker,
        "queue q
         queue aside
         publish q 1 2
         consume A q
         reject A 1
         stored aside = 1
         delete DLQ force
         reject A 2
         stored aside = 1 2",
    );
}

#[test]
fn undelete_begins_the_expiry_of_its_own_subscriptions_only() {
    let mut broker = check_with(
        BrokerSettings { keep_deleted: 60_000, ..Broker::settings() },
        "channel c
         channel other
         consume A c durable=A expiry=connection-close,1
         consume B other durable=B expiry=connection-close,1
         detach A
         detach B
         publish c 1
         delete c cascade force",
    );
    let about_deleted = |request| Request::Console(ConsoleRequest::Deleted(request));
    let Ok(Response::Kept { items }) = broker.ask(about_deleted(DeletedRequest::List)) else { panic!() };
    broker.ask(about_deleted(DeletedRequest::Undelete { number: items[0].number, name: None })).unwrap();
    continue_with(
        &mut broker,
        "view c::A/A backlog=1\nwait 2000\nview c::A/A => OBJECT_NOT_FOUND\nview other::B/B backlog=0",
    );
}
