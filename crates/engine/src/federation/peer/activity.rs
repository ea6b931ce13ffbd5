//! The work in progress at a broker and on its links, from which an observer of all brokers can tell that a network is idle.

use crate::admin::{ActivityView, LinkActivity, LinkCounters};
use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::peer::connection::Link;
use crate::federation::peer::operations::flows_of;
use crate::federation::publication::{leaf_summary, receipts};
use crate::storage::Storage;

pub(crate) fn of_broker(broker: &mut Broker) -> ActivityView {
    let awaits_receipts = receipts::are_awaited(&mut broker.storage.state);
    let Storage { state, work } = &broker.storage;
    let links =
        state.federation.peers.link_names.values().filter_map(|key| state.federation.peers.links.get(key));
    ActivityView {
        broker: state.settings.name.clone(),
        busy: broker.has_tasks()
            || work.awaits_sync()
            || broker.reads.loading.is_active()
            || state.federation.ownership.awaits_any_table(&state.federation.peers)
            || state.federation.routing.demand.is_lingering(state.now.mono)
            || leaf_summary::is_delayed(state)
            || awaits_receipts,
        links: links.map(|link| of_link(broker, link)).collect(),
    }
}

fn of_link(broker: &Broker, link: &Link) -> LinkActivity {
    let state = &broker.storage.state;
    let refused = flows_of(state, link).filter(|flow| flow.refused.is_some() && !flow.is_open());
    let refused = refused.filter_map(|flow| state.store(flow.queue)).filter(|queue| !queue.log.is_empty());
    LinkActivity {
        name: link.name.to_string(),
        peer: link.neighbour_name().map(str::to_owned),
        state: link.state(),
        unconfirmed: flows_of(state, link).map(|flow| flow.given.len() as u64).sum(),
        refused_flows: refused.count() as u64,
        forwarded_total: link.forwarded,
        outbound: link.conn.map(|conn| outbound(broker, link, conn)).unwrap_or_default(),
        inbound: link.conn.map(|conn| inbound(broker, link, conn)).unwrap_or_default(),
    }
}

fn outbound(broker: &Broker, link: &Link, conn: ConnId) -> LinkCounters {
    let attaches = broker.storage.state.federation.flows.outflows.values().filter_map(|flow| flow.attachment);
    let credits = attaches.filter(|attach| attach.conn == conn).map(|attach| {
        let consumer = attach.open.and_then(|(_, key)| broker.clients.consumers.get(key));
        consumer.map_or(0, |consumer| consumer.limit.saturating_sub(consumer.sent))
    });
    counters(link.controls_sent, credits)
}

fn inbound(broker: &Broker, link: &Link, conn: ConnId) -> LinkCounters {
    let flows = broker.storage.state.federation.flows.inflows.values();
    let credits = flows.filter_map(|flow| broker.clients.producers.get(flow.producer?)?.credit_on(conn));
    counters(link.controls_received, credits)
}

/// `credits` has one item for each flow.
fn counters(control_messages: u64, credits: impl Iterator<Item = u64>) -> LinkCounters {
    let mut counters = LinkCounters { control_messages, flows: 0, credit: 0 };
    for credit in credits {
        counters.flows += 1;
        counters.credit = counters.credit.saturating_add(credit);
    }
    counters
}
