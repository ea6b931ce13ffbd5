//! Virtual topics (VT-1 to VT-8): the broker where a publication enters copies it into each matching queue, and only queues cross links.
//!
//! Each such queue has a subscription `virtual:QUEUE`, which makes the copies like any subscription into a queue (`deliver`). It asks
//! no other broker for the topic. Instead the broker announces the queue, and every broker that can reach it creates the queue, too.
//!
//! - `review`: keeps queues, subscriptions and announcements in line with the rules;
//! - `entry`: decides whether a subscription copies a publication;
//! - `by_consumer`: subscriptions that a consumer asks for, where no rule decides.

pub(crate) mod by_consumer;
pub(crate) mod entry;
pub(crate) mod review;

use crate::access::Subject;
use crate::state::State;
use crate::store::role::Role;
use postroad_model::definition::Right;
use postroad_model::id::ObjectKey;
use postroad_model::settings::{TopicReader, VirtualTopic};
use postroad_record::Owner;
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

/// The prefix of a subscription's name, before that of its queue.
const PREFIX: &str = "virtual:";

/// The queues that are to be reviewed.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// Before the next command.
    due: BTreeSet<Arc<str>>,
    /// With the next tick.
    pub(crate) undecided: BTreeSet<Arc<str>>,
}

/// The rules in force; none if virtual topics are switched off.
pub(crate) fn rules(state: &State) -> &[VirtualTopic] {
    static DEFAULT: LazyLock<[VirtualTopic; 1]> = LazyLock::new(Default::default);
    let settings = &state.settings;
    if !settings.has_virtual_topics {
        &[]
    } else if settings.virtual_topics.is_empty() {
        &*DEFAULT
    } else {
        &state.runtime.patterns.virtual_topics
    }
}

/// The first rule that covers a queue, and the topic or filter that fills it.
pub(crate) fn rule_for<'a>(state: &'a State, queue: &str) -> Option<(&'a VirtualTopic, String)> {
    let found = rules(state).iter().find_map(|rule| Some((rule, rule.topics_of(queue)?)));
    found.filter(|_| Role::of(queue).is_ordinary() && queue != state.settings.dead_letter_queue)
}

/// The topics on which a reader of a queue needs `receive`, too (VT-5).
pub(crate) fn guarded_topics(state: &State, right: Right, queue: &str) -> Option<Subject> {
    matches!(right, Right::Receive | Right::Browse).then(|| topics_to_receive(state, queue))?
}

/// The same for a client or operator, whose message would also auto-create the queue and so subscribe it.
pub(crate) fn guarded_for_user(state: &State, right: Right, queue: &str) -> Option<Subject> {
    match right {
        Right::Send => topics_to_receive(state, queue).filter(|_| !state.queues.contains_key(queue)),
        _ => guarded_topics(state, right, queue),
    }
}

/// The topics that fill a queue, if its rule asks for the permission on them.
pub(crate) fn topics_to_receive(state: &State, queue: &str) -> Option<Subject> {
    let (_, topics) = rule_for(state, queue).filter(|(rule, _)| rule.needs_topic_permission)?;
    Some(if postroad_topics::has_wildcards(&topics) {
        Subject::Topics(topics)
    } else {
        Subject::Topic(topics)
    })
}

/// The subscription that was made for a queue.
pub(crate) fn subscription_of(state: &State, queue: &str) -> Option<ObjectKey> {
    state.find_object(state.fanout.log?, &Owner::Native, &format!("{PREFIX}{queue}"))
}

pub(crate) fn settings_of<'a>(state: &'a State, queue: &str) -> Option<&'a TopicReader> {
    state.objects[&subscription_of(state, queue)?].settings.topics.as_deref()
}

/// The address of a queue with this stored name.
fn address_of(queue: &str) -> String {
    queue.replace('%', "%25")
}
