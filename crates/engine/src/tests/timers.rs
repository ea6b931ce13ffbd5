//! Timers: clients choose the times, so none may stay when it is of no use any more.

use super::broker::Broker;
use super::script::{check, continue_with};

fn timers(broker: &Broker) -> usize {
    broker.engine.broker.storage.work.wall_timers.len()
}

#[test]
fn a_store_has_one_timer_of_a_kind_and_takes_it_along() {
    for fact in ["ttl", "delay"] {
        let mut broker = check("queue q");
        let before = timers(&broker);
        for ms in (1_000..1_020).rev() {
            continue_with(&mut broker, &format!("publish q {ms}{{{fact}={ms}}}"));
        }
        assert_eq!(timers(&broker), before + 1, "{fact}");
        let depth = if fact == "ttl" { 15 } else { 5 };
        continue_with(&mut broker, &format!("wait 1004\nview q depth={depth}\ndelete q force"));
        assert_eq!(timers(&broker), before, "{fact}");
    }
}

#[test]
fn all_sessions_have_one_timer() {
    let mut broker = Broker::new();
    let before = timers(&broker);
    for expiry in (1_000..1_020).rev() {
        broker.open_session("device", expiry);
        broker.cut("device");
    }
    assert_eq!(timers(&broker), before + 1);
}

#[test]
fn a_subscription_that_expires_has_one_timer_and_takes_it_along() {
    let mut broker = check("channel c");
    let timers = |broker: &Broker| {
        let all = broker.engine.broker.storage.work.mono_timers.iter();
        all.filter(|(_, task)| matches!(task, crate::scheduler::Task::Lapse(_))).count()
    };
    for _ in 0..5 {
        continue_with(&mut broker, "consume A c durable=D expiry=link-detach,100000\ncut A\nwait 10");
    }
    assert_eq!(timers(&broker), 1);
    continue_with(&mut broker, "consume A c durable=D expiry=link-detach,100000\nclose A");
    assert_eq!(timers(&broker), 0);
}
