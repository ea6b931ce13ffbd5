//! A change of policies reaches every destination in bounded steps, also across a crash, and older members never see one.

use super::broker::Broker;
use super::script::{continue_with, run_lines};
use crate::admin::{Request, Response, SettingsView, StoreKind};
use postroad_model::definition::{Plain, PolicySettings, PolicyTarget};
use postroad_model::settings::QueueSettings;

fn policy(pattern: &str, setting: &str, value: u64) -> Request {
    let mut policy = PolicySettings::of(PolicyTarget::Queue, pattern);
    policy.values.insert(setting.to_owned(), value.into());
    Request::PutDefinition { name: pattern.to_owned(), definition: policy.wrap() }
}

fn queue(name: String) -> Request {
    Request::PutQueue { name, settings: QueueSettings::default(), force: false }
}

fn with_capacity(broker: &mut Broker, capacity: u32) -> usize {
    let Ok(Response::Stores { items }) =
        broker.ask(Request::ListStores { kind: StoreKind::Queue, after: None, limit: 1_000 })
    else {
        panic!("no list")
    };
    items
        .iter()
        .filter(|it| matches!(&it.settings, SettingsView::Queue(queue) if queue.capacity == capacity))
        .count()
}

#[test]
fn a_change_goes_on_after_a_crash_at_any_of_its_steps() {
    let mut broker = Broker::new();
    (0..200).for_each(|number| drop(broker.ask(queue(format!("q.{number}"))).unwrap()));
    let before = broker.synced.len();
    broker.ask(policy("q.>", "capacity", 5)).unwrap();
    broker.check_digest();
    let steps = broker.synced.clone();
    assert!(steps.len() - before >= 4, "one step for the policy, and several for the queues");
    for end in before..=steps.len() {
        broker.start_from(steps[..end].to_vec());
        assert_eq!(with_capacity(&mut broker, 5), if end == before { 0 } else { 200 }, "{end}");
        broker.restart_clean(true);
    }
}

#[test]
fn a_new_ttl_expires_a_backlog_of_several_pages() {
    let mut broker = Broker::new();
    broker.ask(queue("q".to_owned())).unwrap();
    continue_with(&mut broker, "publish q 1..1500");
    broker.wait(5_000);
    continue_with(&mut broker, "publish q 1501..1510");
    broker.ask(policy("q", "ttl", 4_000)).unwrap();
    let depth = |broker: &Broker| broker.engine.status().events;
    assert_eq!(depth(&broker), 10);
    broker.crash();
    assert_eq!(depth(&broker), 10);
    broker.wait(4_001);
    assert_eq!(depth(&broker), 0);
}

#[test]
fn a_subscription_is_trimmed_to_max_bytes_while_its_consumer_acknowledges() {
    let mut broker = Broker::new();
    let mut policy = PolicySettings::of(PolicyTarget::Subscription, "c");
    policy.values.insert("max_bytes".to_owned(), 1_000.into());
    broker.ask(Request::PutDefinition { name: "c".to_owned(), definition: policy.wrap() }).unwrap();
    continue_with(&mut broker, "channel c\nobject c::o\nconsume A c::o credit=10\npublish c 1000..3999");
    let backlog = |broker: &mut Broker| match broker.ask(Request::ShowObject {
        channel: "c".to_owned(),
        owner: None,
        name: "o".to_owned(),
    }) {
        Ok(Response::Object(view)) => (view.backlog, view.bytes),
        other => panic!("{other:?}"),
    };
    let (events, bytes) = backlog(&mut broker);
    assert_eq!(events, 3_000);
    broker.runs_tasks = false;
    broker.now.mono += 1_000;
    for number in 1_000..1_005 {
        assert!(broker.engine.run(broker.now, 1));
        run_lines(&mut broker, &format!("ack A {number}"));
    }
    broker.runs_tasks = true;
    broker.run();
    assert_eq!(backlog(&mut broker).0, 1_000 / (bytes / events));
}
