//! Subscriptions into a queue that a consumer asks for by `TOPIC::QUEUE` (DIA-5). They run with the permissions of the consumer's user.

use super::{PREFIX, address_of, review, rule_for, settings_of};
use crate::access::Subject;
use crate::broker::Broker;
use crate::command::ConnId;
use crate::topic::settings;
use crate::topic::subscribe::reader_of;
use postroad_model::definition::Right;
use postroad_model::dialect::is_queue_of_topic;
use postroad_model::id::StoreKey;
use postroad_model::name::check_object_name;
use postroad_model::refusal::Refusal;

/// Sees to it that a queue gets the publications of a topic, unless a rule decides, or an operator's join or subscription fills it.
///
/// # Errors
/// `NOT_AUTHORIZED` if the user may not subscribe to the topic or fill the queue, and the refusals of a new subscription.
pub(crate) fn fill(broker: &mut Broker, conn: ConnId, queue: StoreKey, topic: &str) -> Result<(), Refusal> {
    let state = &broker.storage.state;
    let queue = &state.stores[queue].name.to_string();
    if rule_for(state, queue).is_some() || is_queue_of_topic(queue, topic) {
        return Ok(());
    }
    let user = broker.user_of(conn);
    // The subscription runs as its first consumer's user. A later one takes it over if that user has lost the right.
    let takes_over = settings_of(state, queue).is_some_and(|made| {
        let may_receive = state.check_right(&made.user, Right::Receive, &Subject::Topic(made.filter.clone()));
        may_receive.and_then(|()| state.check_filling(made)).is_err() || made.virtual_role.is_some()
    });
    let to = address_of(queue);
    let mut subscriptions = state.objects.values().filter_map(|object| object.settings.topics.as_ref());
    let is_filled = state.joins.values().any(|join| join.settings.destination == *queue)
        || subscriptions.any(|topics| topics.to == to);
    if is_filled && !takes_over {
        return Ok(());
    }
    let name = format!("{PREFIX}{queue}");
    check_object_name(&name)?;
    state.check_right(user, Right::Receive, &Subject::Topic(topic.to_owned()))?;
    let mut topics = *reader_of(topic, user);
    topics.to = to;
    state.check_filling(&topics)?;
    settings::topics_to_subscribe(state, topic)?;
    state.check_disk(&name)?;
    broker.check_first_use(conn)?;
    review::subscribe(broker, queue, topics);
    Ok(())
}

/// An operator's join now brings a topic into a queue. The subscription that a consumer has asked for would duplicate it.
pub(super) fn is_replaced(broker: &Broker, queue: &str) -> bool {
    let state = &broker.storage.state;
    let held = settings_of(state, queue).zip(state.queues.get(queue));
    held.is_some_and(|(held, key)| review::is_filled_by_operator(state, *key, &held.filter))
}
