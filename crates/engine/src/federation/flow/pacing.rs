//! How much the flows of a link give to its adapter: together about one window of the line (LNK-25).
//!
//! A message that is given can't be overtaken in its flow, and can't take another route. So the backlog stays in the queues, and each
//! flow has only its share waiting for the line. The adapter decides which flow writes next.

use crate::broker::Broker;
use crate::client::consumer::Consumer;
use crate::client::flow_window::LineShare;
use crate::command::{ConnId, ConsumerKey};
use crate::federation::peer::connection::Link;
use crate::scheduler::Task;
use crate::state::State;
use postroad_engine_api::LineReport;
use postroad_model::definition::LinkSettings;

/// The unwritten bytes up to which a route with a chosen `prefetch` diverts by that alone.
const COUNTED: u64 = 64 << 20;
/// The most that a link gives ahead while many connections are not written to.
const AHEAD_IN_CROWD: u64 = 512 << 10;

/// Whether a link's routes are full by its window, and not by the count of their messages in flight (NET-407).
pub(crate) fn is_elastic(link: &Link) -> bool {
    link.settings.prefetch == LinkSettings::DEFAULT_PREFETCH && !link.is_foreign()
}

/// Whether a flow is a route whose messages could go to somebody else.
fn has_rivals(state: &State, flow: &Consumer) -> bool {
    let queue = state.stores[flow.store].expect_queue();
    flow.turn.is_none() && (queue.routes.all.len() > 1 || !queue.rings.is_empty())
}

/// The unwritten bytes that a route may have in any case, because its messages are counted.
fn counted_bytes(state: &State, conn: ConnId) -> u64 {
    if state.federation.peers.of_conn(conn).is_some_and(is_elastic) { 0 } else { COUNTED }
}

/// The line of a flow, if its neighbour is a Postroad.
pub(super) fn line_of(broker: &Broker, key: ConsumerKey) -> Option<&LineShare> {
    broker.clients.conns.get(&broker.clients.consumers[key].conn)?.line.as_deref()
}

/// The bytes that a flow may give now. Its last message may exceed them.
pub(super) fn room(broker: &Broker, key: ConsumerKey) -> u64 {
    let (state, flow) = (broker.state(), &broker.clients.consumers[key]);
    let (Some(line), Some(under_way)) = (line_of(broker, key), &flow.under_way) else { return u64::MAX };
    let ahead = if broker.clients.is_crowded() { line.ahead.min(AHEAD_IN_CROWD) } else { line.ahead };
    let counted = if has_rivals(state, flow) { counted_bytes(state, flow.conn) } else { 0 };
    line.room_for(under_way, ahead, counted)
}

/// Stops a flow that has no room, or lets it go on.
///
/// A route without room is full, so others take its messages. But room is also used up while a sync or the first round trips of a
/// connection take their time. Until the adapter calls the line full, the messages whose turn it is wait for that route.
pub(super) fn review(broker: &mut Broker, key: ConsumerKey) {
    let was_saturated = broker.clients.count_unwritten(key);
    let Some(line) = line_of(broker, key) else { return };
    let (state, flow) = (broker.state(), &broker.clients.consumers[key]);
    let (conn, is_relieved) = (flow.conn, was_saturated && !line.is_saturated());
    let is_stopped = room(broker, key) == 0;
    let is_awaited =
        is_stopped && !line.is_full && has_rivals(state, flow) && counted_bytes(state, conn) == 0;
    let flow = &mut broker.clients.consumers[key];
    let Some(under_way) = &mut flow.under_way else { return };
    let now = (is_stopped && !is_awaited, is_awaited);
    if (std::mem::replace(&mut flow.held, now.0), std::mem::replace(&mut under_way.is_awaited, now.1)) != now
    {
        broker.storage.work.schedule(Task::Dispatch(flow.store));
        broker.note_window(key);
    }
    if is_relieved {
        review_all(broker, conn);
    }
}

fn review_all(broker: &mut Broker, conn: ConnId) {
    let Some(state) = broker.clients.conns.get(&conn) else { return };
    for key in state.consumers.iter().copied().collect::<Vec<_>>() {
        review(broker, key);
    }
}

/// A flow has left its link, and with it what it had not written.
pub(crate) fn on_flow_left(broker: &mut Broker, flow: &Consumer) {
    let line = broker.clients.conns.get_mut(&flow.conn).and_then(|conn| conn.line.as_deref_mut());
    if let Some((line, under_way)) = line.zip(flow.under_way.as_deref()) {
        let was_saturated = line.is_saturated();
        line.forget(under_way);
        if was_saturated {
            review_all(broker, flow.conn);
        }
    }
}

/// Whether the messages whose turn it is wait for this route.
pub(crate) fn is_awaited(route: &Consumer) -> bool {
    route.under_way.as_ref().is_some_and(|under_way| under_way.is_awaited)
}

/// A link's adapter reports.
pub(crate) fn on_report(broker: &mut Broker, conn: ConnId, report: &LineReport) {
    let Some(link) = broker.storage.state.federation.peers.of_conn_mut(conn) else { return };
    link.line = Some(report.view);
    let Some(line) = broker.clients.conns.get_mut(&conn).and_then(|it| it.line.as_deref_mut()) else {
        return;
    };
    let is_changed = line.is_full != report.view.is_full;
    line.update(report);
    for &(attach, written) in &report.written {
        let flows = &broker.storage.state.federation.flows;
        let attachment = flows.attaches.get(&attach).and_then(|key| flows.outflows[*key].attachment);
        if let Some((_, key)) = attachment.filter(|it| it.conn == conn).and_then(|it| it.open)
            && let Some(under_way) = &mut broker.clients.consumers[key].under_way
        {
            under_way.note_written(written);
            if under_way.lanes.is_some() {
                // A message that is being sent ahead may have expired, or been purged.
                broker.storage.work.schedule(Task::Dispatch(broker.clients.consumers[key].store));
            }
            review(broker, key);
        }
    }
    if is_changed {
        review_all(broker, conn);
    }
}
