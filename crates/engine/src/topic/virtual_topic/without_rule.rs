//! Queues of virtual topics at a broker that has no rules (VT-8).
//!
//! A *holder* is a broker at which the queue has had a consumer, or is covered by a rule. One that subscribes to the topic makes its own
//! copies, which is right as long as it is the only holder. With several, the broker where a publication enters makes the one copy and
//! marks the publication, as under a rule. That never takes a publication to a broker which its topic can't reach.

use super::{address_of, by_consumer, review, settings_of, subscription_of};
use crate::broker::Broker;
use crate::link::routing::plan;
use crate::state::State;
use crate::topic::network::follow::are_all_there;
use crate::topic::{deliver, settings};
use postroad_model::id::BrokerId;
use postroad_model::refusal::Refusal;
use postroad_model::settings::{TopicReader, VirtualRole};
use postroad_network::Key;
use std::sync::Arc;

/// The other holders of a queue, as far as the publications that enter here concern them.
#[derive(Default)]
struct Holders {
    /// Those that a copy can reach, now or when they are back.
    count: usize,
    /// One of them does not subscribe to the topic.
    needs_copies: bool,
    /// The topic reaches a holder that the queue does not reach. A marked publication would be lost to it.
    is_blocked: bool,
}

impl Holders {
    fn of(state: &mut State, queue: &Arc<str>, topic: &str) -> Self {
        let announcement = Key::VirtualQueue(Arc::clone(queue));
        let entries = state.links.network.iter().flat_map(|network| network.wanting(&announcement));
        let entries: Vec<(BrokerId, bool)> = entries.map(|it| (it.broker, it.wanted.consumers > 0)).collect();
        let topic = Key::Topic(state.topics.abroad.outward_text(topic).into());
        let queue = Key::Queue(Arc::clone(queue));
        let mut holders = Self::default();
        for (holder, subscribes) in entries {
            let is_away = state.links.network.as_mut().is_some_and(|network| !network.is_joined(holder));
            let mut reaches =
                |destination| plan::reaches_any(state, &announcement, destination, |it| it == holder);
            if is_away {
                holders.count += 1;
            } else if reaches(&topic) {
                holders.count += 1;
                holders.needs_copies |= !subscribes;
                holders.is_blocked |= !reaches(&queue);
            }
        }
        holders
    }
}

/// Announces a subscription that a consumer has asked for, and copies for other holders where that is needed.
pub(super) fn review(broker: &mut Broker, queue: &Arc<str>, topic: &str) -> Result<(), Refusal> {
    let state = &mut broker.storage.state;
    let held = settings_of(state, queue).cloned();
    let holders = Holders::of(state, queue, topic);
    let role = held.as_ref().and_then(|held| held.virtual_role);
    let own = held.filter(|_| matches!(role, None | Some(VirtualRole::Subscribing)));
    let is_holder = own.as_ref().is_some_and(|own| by_consumer::is_permitted(state, own));
    review::announce(&mut broker.storage, queue, is_holder.then_some(VirtualRole::Subscribing));
    if let Some(own) = own {
        let marks = is_holder && holders.count > 0 && !holders.is_blocked;
        review::subscribe(
            broker,
            queue,
            TopicReader { virtual_role: marks.then_some(VirtualRole::Subscribing), ..own },
        );
        return Ok(());
    }
    let state = &mut broker.storage.state;
    if role.is_none() && !holders.is_blocked && (holders.count > 1 || holders.needs_copies) {
        return copy_for_peers(broker, queue, topic);
    }
    if role == Some(VirtualRole::ForPeers) && (holders.is_blocked || holders.count == 0) {
        if !holders.is_blocked && !are_all_there(state) {
            state.topics.virtual_queues.undecided.insert(Arc::clone(queue));
        } else if let Some(object) = subscription_of(state, queue) {
            deliver::end_filling(broker, object);
        }
    }
    Ok(())
}

fn copy_for_peers(broker: &mut Broker, queue: &str, topic: &str) -> Result<(), Refusal> {
    settings::topics_to_subscribe(&broker.storage.state, topic)?;
    let key = review::provide_queue(&mut broker.storage, queue)?;
    if !review::is_filled_by_operator(&broker.storage.state, key, topic) {
        let topics = TopicReader {
            filter: topic.to_owned(),
            to: address_of(queue),
            virtual_role: Some(VirtualRole::ForPeers),
            ..TopicReader::default()
        };
        review::subscribe(broker, queue, topics);
    }
    Ok(())
}
