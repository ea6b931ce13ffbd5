//! The task `Talk`, which gives each part of federation its turn: at once after a change, and once a second.

use crate::broker::Broker;
use crate::federation::flow::parked;
use crate::federation::ownership::{agreement, new_peers, orderly_stop};
use crate::federation::peer::retire::Retiring;
use crate::federation::peer::{operations, roster};
use crate::federation::publication::order::{holds, new_hub, stamps};
use crate::federation::publication::subscription::{follow, stand_in};
use crate::federation::publication::{
    bridge_echo, forward, known_channels, leaf_summary, mode_change, rebuilt_hub, receipts,
    remote_subscribers,
};
use crate::federation::routing::detour::Detours;
use crate::federation::routing::gossip::send_table;
use crate::federation::routing::unrouted::UnroutedMessages;
use crate::federation::routing::{
    demand, idle_consumers, interest, known_links, leaf, offline_rosters, redaction, replay, stranded, trace,
};
use crate::scheduler::Task;
use postroad_model::id::BrokerId;

/// Milliseconds between two looks at what is over.
const TICK_MS: u64 = 1_000;

/// Does the periodic work of routing, and sets its timer.
fn tick(broker: &mut Broker, now: u64) {
    broker.storage.state.federation.routing.next_tick = now.saturating_add(TICK_MS);
    broker.storage.work.wake_at(now.saturating_add(TICK_MS), Task::Talk);
    if let Some(network) = broker.storage.state.federation.routing.network.as_mut() {
        network.tick(now);
    }
    if broker.state().federation.is_leaf() {
        leaf::tick(&mut broker.storage);
        roster::hand_over_filters(&mut broker.storage);
    }
    demand::tidy_routes(broker);
    crate::topic::virtual_topic::review::tick(&mut broker.storage.state);
    idle_consumers::tell_idle(broker);
    roster::turn_flows(&mut broker.storage);
    Detours::new(broker).plan();
    if broker.state().federation.routing.joins_move {
        Detours::new(broker).plan_joins();
    }
    broker.storage.state.federation.publications.remote.tick();
    stamps::review(&mut broker.storage.state);
    mode_change::tick(&mut broker.storage.state);
}

/// Says what is new to the neighbours, and follows what they said; whether there is more to do.
pub(crate) fn talk(broker: &mut Broker) -> bool {
    let now = broker.state().now.mono;
    let more_parked = parked::move_on(broker);
    if broker.state().federation.peers.links.is_empty() {
        agreement::end_all(broker);
        broker.storage.state.federation.publications.receipts.note_no_links();
        return follow::review_due(broker, true)
            | remote_subscribers::follow_topics(broker)
            | interest::follow_interest(broker)
            | holds::review(broker, true)
            | more_parked;
    }
    let is_tick = now >= broker.state().federation.routing.next_tick;
    if is_tick {
        tick(broker, now);
    }
    if std::mem::take(&mut broker.storage.state.federation.routing.demand.reads_resting) || is_tick {
        replay::wake_resting(broker, is_tick);
        idle_consumers::give_to_idle(broker, is_tick);
    }
    let more_ways = (is_tick || broker.state().federation.routing.more_at_dead_ends)
        && UnroutedMessages::new(broker).send_on();
    broker.storage.state.federation.routing.more_at_dead_ends = more_ways;
    trace::give_up_questions(&mut broker.storage);
    broker.storage.state.tell_borders();
    bridge_echo::follow_topology(&mut broker.storage.state);
    demand::tell_demand(broker);
    forward::tell_topics(broker);
    known_channels::review(&mut broker.storage);
    let topology = broker.state().federation.routing.topology;
    new_peers::follow_table(&mut broker.storage.state);
    let unplanned = demand::follow_demand(broker, is_tick);
    let unplanned = agreement::review_due(broker, is_tick) || unplanned;
    if !unplanned {
        orderly_stop::follow(&mut broker.storage);
    }
    if orderly_stop::review_drains(&mut broker.storage) {
        operations::stop_drained_links(broker);
    }
    let unplanned = follow::review_due(broker, is_tick) || unplanned;
    stand_in::follow(&mut broker.storage);
    known_channels::follow_hubs(broker);
    let more_topics = remote_subscribers::follow_topics(broker) || new_hub::copy_backlogs(broker);
    let has_moved = broker.state().federation.routing.topology != topology;
    if has_moved && broker.state().federation.peers.activemq.is_near {
        leaf::end_second_gateways(broker);
    }
    leaf_summary::update(&mut broker.storage, has_moved || is_tick);
    let more_channels = interest::follow_interest(broker);
    if is_tick {
        known_links::forget_deleted(&mut broker.storage);
        // A retirement that is under way has yet to pass its broker's name on.
        let retirements = broker.state().federation.peers.retirements.iter();
        let withheld: Vec<BrokerId> = retirements.flat_map(Retiring::brokers).copied().collect();
        offline_rosters::tell_rosters(&mut broker.storage, None, &withheld);
    }
    if is_tick || broker.state().federation.routing.stranded.more {
        stranded::send_stranded(broker);
    }
    let more_ways =
        rebuilt_hub::pass_on(broker, is_tick) || more_ways || broker.state().federation.routing.stranded.more;
    let more_topics = holds::review(broker, is_tick) || more_topics;
    receipts::ask_for_receipts(broker, is_tick);
    redaction::follow_topology(&mut broker.storage.state, is_tick);
    let Some(has_more) = send_table(&mut broker.storage) else { return false };
    has_more || more_channels || more_topics || more_ways || unplanned || more_parked
}
