//! Which publications the subscription of a virtual topic's queue copies (VT-2 to VT-4, VT-7).

use super::{PREFIX, rule_for, rules, subscription_of};
use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::federation;
use crate::scheduler::budget::is_too_costly;
use crate::state::State;
use crate::topic::settings;
use crate::view::View;
use postroad_model::dialect::{queue_of_prefix, topic_as_written};
use postroad_model::provenance::FillMarker;
use postroad_model::settings::{VirtualRole, VirtualTopic};
use postroad_record::{Extra, StoredEvent};
use postroad_topics::has_wildcards;

/// Marks that one broker gives a publication. A path has room for 32 stores.
const MAX_MARKS: usize = 8;

/// The marker of a publication that a broker has copied into a queue. A blank name stands for all queues.
fn mark(state: &State, topic: &str, queue: &str) -> FillMarker {
    FillMarker::of_virtual_queue(&state.federation.network_topic(topic), queue)
}

/// The marks for a publication that leaves this broker.
pub(crate) fn marks_for(state: &State, topic: &str, extra: &Extra) -> Vec<FillMarker> {
    let written = topic.bytes().any(|byte| byte == b'%').then(|| topic_as_written(topic));
    if !rules(state).iter().any(|rule| rule.has_topic(written.as_deref().unwrap_or(topic))) {
        return Vec::new();
    }
    let filled = state.objects_matching(topic).filter_map(role_and_queue);
    let mut queues: Vec<&str> = filled
        .filter(|(role, queue)| is_copied_here(state, *role, queue, extra, topic))
        .map(|it| it.1)
        .collect();
    if queues.len() > MAX_MARKS {
        queues = vec![""];
    }
    queues.into_iter().map(|queue| mark(state, topic, queue)).collect()
}

fn role_and_queue(object: &Object) -> Option<(VirtualRole, &str)> {
    object.settings.topics.as_ref()?.virtual_role.zip(object.name.strip_prefix(PREFIX))
}

/// Whether a subscription that a rule made leaves out a publication that its filter matches.
pub(crate) fn leaves_out(broker: &Broker, object: &Object, event: &StoredEvent) -> bool {
    let state = &broker.storage.state;
    let Some((topics, (role, queue))) = object.settings.topics.as_deref().zip(role_and_queue(object)) else {
        return false;
    };
    let Some((extra, topic)) = event.extra.as_deref().and_then(|it| Some((it, it.topic.as_deref()?))) else {
        return false;
    };
    if !is_copied_here(state, role, queue, extra, topic) {
        return true;
    }
    rule_for(state, queue).is_some_and(|(rule, _)| {
        (has_wildcards(&topics.filter) && !is_for_wildcard(state, rule, queue, topic))
            || (rule.selector_aware && !is_selected(broker, queue, event))
    })
}

/// Whether the copy of a publication for a queue is this broker's job.
fn is_copied_here(state: &State, role: VirtualRole, queue: &str, extra: &Extra, topic: &str) -> bool {
    let is_for_peers = role == VirtualRole::ForPeers;
    if role == VirtualRole::Dormant
        || (is_for_peers && (extra.is_local || !settings::goes_abroad(state, topic)))
    {
        return false;
    }
    // A client of another broker may have addressed it to this one. It enters the network here.
    let transit = extra.transit.as_ref().filter(|it| it.destination.is_none() || extra.interest_hops > 0);
    let path = transit.map_or(&[][..], |transit| &transit.path);
    let Some(&neighbour) = path.last() else { return true };
    // ActiveMQ copies into the queues that have demand.
    let is_copied = path.iter().any(|broker| broker.is_foreign())
        || [queue, ""].into_iter().any(|queue| extra.provenance.has_fill_marker(mark(state, topic, queue)));
    // Without a copy so far, its entry broker has no rules, or had not heard of the queue.
    (!is_copied && !is_for_peers) || federation::is_queue_cut_off(state, neighbour, queue)
}

/// Whether a queue with wildcards in its name takes a topic. Its consumers also read the topic's own queue, if that exists.
fn is_for_wildcard(state: &State, rule: &VirtualTopic, queue: &str, topic: &str) -> bool {
    let written = topic_as_written(topic);
    let own_queue = rule.split(queue).map(|(prefix, _)| queue_of_prefix(prefix, &written));
    rule.has_topic(&written)
        && settings::topics_to_subscribe(state, topic).is_ok()
        && own_queue.is_none_or(|own| subscription_of(state, &own).is_none())
}

/// Whether a consumer of the queue, here or at another broker, selects a publication.
fn is_selected(broker: &Broker, queue: &str, event: &StoredEvent) -> bool {
    let state = &broker.storage.state;
    let (Some(&key), Some(message)) = (state.queues.get(queue), state.bodies.get(event.body)) else {
        return true;
    };
    let (queue, view) = (state.stores[key].expect_queue(), View::new(message, event));
    // A message for which a selector is too costly waits in the queue.
    let passes = |selector| is_too_costly(selector, &view) || state.turn.passes(selector, &view);
    let mut here = queue.rings.all().filter_map(|consumer| broker.clients.consumers.get(consumer));
    let mut elsewhere = queue.routes.demand.iter().filter(|demand| demand.always_over.is_none());
    here.any(|consumer| consumer.filter.as_ref().is_none_or(&passes))
        || elsewhere.any(|demand| demand.selectors.is_empty() || demand.selectors.iter().any(&passes))
}
