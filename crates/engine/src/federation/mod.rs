//! Federation: everything that links to other brokers add to a single broker.
//!
//! This file is the whole interface, and the parts behind it are private. The rest of the engine reports events (`on_…`) and
//! asks questions. All calls are synchronous, because federation's records belong to the same step as their cause.
//!
//! | part | subject |
//! | --- | --- |
//! | `peer` | connections to neighbours, their identity, filters and permissions |
//! | `flow` | the transfer of messages, their confirmation, and duplicate detection |
//! | `routing` | the network table, demand, interest, leaves, and the choice of a route |
//! | `ownership` | the one owner of an exclusive queue or a message group |
//! | `publication` | publications, subscriptions and retained messages across brokers |
//!
//! `driver` gives each part its turn, and `records` applies and checkpoints their durable state.
//!
//! Every message that crosses a link leaves from a queue: a *transmission queue*, or a queue with consumers elsewhere. A *flow*
//! takes messages from it as a consumer does, numbers them, and removes each when the neighbour confirms it.

mod driver;
mod flow;
mod ownership;
mod peer;
mod publication;
mod records;
mod routing;
#[cfg(test)]
pub(crate) mod testing;

use crate::admin::{AbsentView, BlockedView, ConsoleRequest, LinkView, Request, Response, StoppedView};
use crate::broker::Broker;
use crate::channel::reader::Reader;
use crate::channel::switch_off::Switch;
use crate::command::{Command, ConnId, ConsumerKey};
use crate::federation::routing::{
    Routing, advertise, advertised, demand, gossip, interest_views, leaf, network_views, plan, route_views,
    trace, unforwarded, wildcards,
};
use crate::join::Join;
use crate::scheduler::Task;
use crate::session::SessionManager;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use flow::{Flows, activemq_drain, joins, pacing, parked, receive, receiver, sender};
use ownership::{Ownership, new_peers, waits};
use peer::{Peers, activemq, connection, filters, identity, operations, remote_admin, retire};
use postroad_model::definition::{Definition, LinkLimits};
use postroad_model::id::{BrokerId, EventId, FlowKey, JoinKey, StoreKey, WallMs};
use postroad_model::refusal::Refusal;
use postroad_record::{Record, Removal, SessionKey, StoredEvent};
use postroad_store::checkpoint::Sink;
use publication::{Publications, channel_mode, forward, remote_subscribers, subscription};
use std::sync::Arc;

// Records.
pub(crate) use records::{apply, apply_given, apply_taken, on_definition_changing, on_link_stored};
pub(crate) use routing::advertise::{apply_advertised, split_advertisement};

// The start and the stop, and connections that end.

pub(crate) use ownership::agreement::on_started;
pub(crate) use ownership::orderly_stop::awaits_neighbours;
pub(crate) use peer::connection::on_connection_lost;

// Changes that neighbours may have to be told.
pub(crate) use peer::activemq::on_temporary_changed;
pub(crate) use publication::forward::{is_stopped_at_either_end, on_filter_changed, on_streams_changed};
pub(crate) use routing::demand::on_demand_changed;
pub(crate) use routing::interest::{on_channel_changed, on_subscribers_changed};
pub(crate) use routing::wildcards::on_wildcards_changed;

// An address is resolved: it may name a queue that other brokers advertise.
pub(crate) use routing::advertised::{
    advertised_attributes, advertised_instances, advertising_host, on_instance_chosen,
};

// A queue dispatches: a route may take a message, and another broker may own its group.
pub(crate) use flow::lanes::{Lanes, choose_in_lanes};
pub(crate) use flow::pacing::on_flow_left;
pub(crate) use flow::send::send_to_neighbour;
pub(crate) use ownership::agreement::on_owners_outdated;
pub(crate) use ownership::groups::GroupFilter;
pub(crate) use ownership::{holds_up_queue, is_kept_from_consumers};
pub(crate) use routing::detour::Detour;
pub(crate) use routing::plan::is_sent_statically;
pub(crate) use routing::replay::brokers_that_want;
pub(crate) use routing::selection::{awaits_route, choose_among_all, choose_route, window_of_route};

// A queue exists only for messages that pass through this broker.
pub(crate) use flow::transit::{create_expiry_queue, create_transit_queue};

// A join forwards to another broker, through a transmission queue of its own.
pub(crate) use flow::joins::{
    can_reach, check_via, join_backlog_on_link, join_of, join_queue, open_join_queue, why_join_waits,
};
pub(crate) use publication::custody::open_kept_queue;

// An event is a publication, and has one origin and one name in the whole network.
pub(crate) use publication::bridge_echo::{mark_topology, publish_unless_carried};
pub(crate) use publication::origin::{
    has_come_home, onward_topic, origin_for_joins, origin_name, publication_of, published_as,
};
pub(crate) use publication::subscription::fill_markers::fill_markers;
pub(crate) use publication::subscription::published::on_event_stored;

// Subscribers at other brokers want a topic.
pub(crate) use publication::channel_mode::{Exchange, is_routed_at_origin, mode_of, stores_publications};
pub(crate) use publication::forward::{
    check_filter_capacity, is_network_topic, join_owing, passes_topics, warn_if_closed,
};
pub(crate) use publication::late_subscribers::{may_have_missed, on_subscription_replaced};
pub(crate) use publication::mode_change::{
    is_for_channel_here as is_kept_for_channel, is_owed as is_owed_to_channel, mark_join_copy, must_join_wait,
};
pub(crate) use publication::order::barriers::{hold_publication, mark_copy as set_barrier};
pub(crate) use publication::order::new_hub::lacks_backlog as hub_lacks_backlog;
pub(crate) use publication::order::stamps::{note_stored as on_publication_stored, stamp_copy};

// A subscription belongs to the network: its backlog is a queue that the brokers share.
pub(crate) use publication::subscription::attach::{
    check_subscriber, end_everywhere, ends_by_close, is_consumed_elsewhere, open_network_subscription,
};
pub(crate) use publication::subscription::entry::is_filled_elsewhere;
pub(crate) use publication::subscription::succession::origin_of_copy;
pub(crate) use publication::subscription::watch::holds_command;
pub(crate) use publication::subscription::{network_object_of, network_queue_of, network_subscription_of};

// An MQTT session follows its client from broker to broker.
pub(crate) use publication::session_takeover::on_session_changing;
pub(crate) use publication::subscription::sessions::{
    on_session_filter_changed, subscribe_session, unsubscribe_session,
};

// A topic's retained publication belongs to the network.
pub(crate) use publication::subscription::retained::{
    next_retain_stamp, on_retained_changed, remove_retained,
};

// A virtual topic's queue has consumers at other brokers.
pub(crate) use publication::virtual_queues::{is_queue_cut_off, queues_with_demand, review_virtual_queue};

// An operator asks who gets a publication.
pub(crate) use routing::receivers::{enters_channel, to_subscribers};

// An operator changes a link or a bridge.
pub(crate) use peer::operations::{
    check_nothing_in_doubt, check_strands_nothing, delete_link, enable_link, on_link_defined, order_link,
    unservable_queue,
};
pub(crate) use routing::leaf::check_bridge;

/// The state of federation.
#[derive(Debug, Default)]
pub(crate) struct Federation {
    peers: Peers,
    flows: Flows,
    routing: Routing,
    ownership: Ownership,
    publications: Publications,
}

// Commands, tasks and operators' requests that belong to federation.

/// Performs a command of a link's adapter.
pub(crate) fn on_command(broker: &mut Broker, command: Command) {
    match command {
        Command::Link { conn, neighbour } => connection::link_up(broker, conn, *neighbour),
        Command::LinkLost { conn, reason } => on_connection_lost(&mut broker.storage, conn, &reason),
        Command::CallFailed { call, reason } => connection::call_failed(&mut broker.storage, &call, &reason),
        Command::CallerRefused { caller, refusal } => {
            identity::note_refused_caller(&mut broker.storage.state, &caller, &refusal);
        }
        Command::ControlReceived { conn, words } => gossip::hear(broker, conn, &words),
        Command::Foreign { conn, news } => activemq::hear(broker, conn, *news),
        // The sending end of a flow: its attach, credit and confirmations.
        Command::Flow { conn, attach, event } => sender::flow_event(broker, conn, attach, event),
        Command::Line { conn, report } => pacing::on_report(broker, conn, &report),
        // The receiving end.
        Command::OpenFlow { conn, link, request } => receiver::open_flow(broker, conn, link, &request),
        Command::Arrive { producer, messages } => receive::take(broker, producer, messages),
        Command::ForgetFlow { producer } => receiver::forget_flow(broker, producer),
        other => unreachable!("{other:?} is no command of a link"),
    }
}

/// Runs a task, and returns whether it has more to do.
pub(crate) fn run_task(broker: &mut Broker, task: Task) -> bool {
    match task {
        Task::Talk => driver::talk(broker),
        Task::Link(link) => connection::run_link(broker, link),
        Task::Retire => retire::go_on_retiring(broker),
        Task::PlanRoutes(queue) => {
            plan::plan_routes(broker, queue);
            // Its statement about the queue's owners may be new.
            broker.storage.work.schedule(Task::Talk);
            false
        }
        other => unreachable!("{other:?} is no task of federation"),
    }
}

/// Carries out an operator's request about the network. `None` if it is answered later.
pub(crate) fn on_request(
    broker: &mut Broker,
    reply: u64,
    request: Request,
) -> Result<Option<Response>, Refusal> {
    Ok(match request {
        Request::Explain { address, intent } => {
            Some(Response::Explained(Box::new(route_views::explained(broker, &address, intent)?)))
        }
        Request::Trace { address, verbose, leg } => {
            trace::trace_address(broker, reply, &address, &leg, verbose)?;
            None
        }
        Request::Interest(request) => Some(interest_views::answer_interest(broker.state(), request)?),
        Request::Network(request) => route_views::answer_network(broker, reply, request)?,
        Request::Console(ConsoleRequest::Drain { backlog, messages }) => {
            Some(activemq_drain::drain(broker, &backlog, messages)?)
        }
        Request::Console(ConsoleRequest::AskBroker { broker: name, text }) => {
            remote_admin::ask_broker(&mut broker.storage, reply, name, text)
        }
        Request::Console(ConsoleRequest::AnswerBroker { number, text }) => {
            Some(remote_admin::answer_broker(&mut broker.storage, number, text))
        }
        other => unreachable!("{other:?} is no request about the network"),
    })
}

/// Checks the invariants of all parts, and returns about how many entries it has read. It panics if one does not hold.
pub(crate) fn check_invariants(broker: &Broker) -> usize {
    let Federation { peers, flows, routing, ownership, publications } = &broker.state().federation;
    peers.check_invariants(broker);
    flows.check_invariants(broker);
    routing.check_invariants(broker);
    ownership.check_invariants(broker);
    publications.check_invariants(broker);
    peers.weight() + flows.weight() + publications.weight()
}

// Events of the broker.

/// The broker starts at this time.
pub(crate) fn on_start(storage: &mut Storage, started: WallMs) {
    // A broker that was restored from an old copy must not seem older to its neighbours than it was.
    let incarnation = (storage.state.federation.peers.incarnation + 1).max(started);
    storage.record(Record::Begun { incarnation }, true);
    filters::share_all_filters(storage);
    gossip::make_network(&mut storage.state);
    demand::find_made_queues(&mut storage.state);
    subscription::entry::note_role(storage, started);
    subscription::note_definitions(storage);
    parked::find_parked(storage);
    publication::order::stamps::on_start(&mut storage.state);
    publication::order::holds::on_start(storage);
}

/// The journal has been replayed, so the links can connect.
pub(crate) fn on_replayed(storage: &mut Storage) {
    sender::wake_links(storage);
}

/// An orderly stop begins, which neighbours are told.
pub(crate) fn on_stop(storage: &mut Storage) {
    if storage.state.federation.has_links() {
        storage.work.schedule(Task::Talk);
    }
}

/// The broker's settings have changed.
pub(crate) fn on_settings_changed(storage: &mut Storage) {
    advertise::mark_all_dirty(storage);
    let State { federation, channels, .. } = &mut storage.state;
    channels.keys().for_each(|channel| federation.routing.interest.look_at(Arc::clone(channel)));
    storage.work.schedule(Task::Talk);
}

/// All of a configuration file has been applied.
pub(crate) fn on_configuration_applied(storage: &mut Storage) {
    storage.state.federation.routing.interest.look_again();
    storage.work.schedule(Task::Talk);
}

/// A topic object was defined, altered or deleted.
pub(crate) fn on_topic_object_changed(storage: &mut Storage, name: &str, definition: Option<&Definition>) {
    subscription::retained::note_topic_object(&mut storage.state, name, definition);
    subscription::note_definitions(storage);
}

// Events of stores.

/// A queue or channel was created or restored.
pub(crate) fn on_store_created(storage: &mut Storage, key: StoreKey) {
    let name = Arc::clone(&storage.state.stores[key].name);
    if !storage.state.stores[key].in_memory {
        wildcards::note_queue(storage, &name);
    }
    if advertise::is_advertised(&storage.state.stores[key]) {
        on_demand_changed(storage, key);
    }
    advertised::warn_if_hidden(&storage.state, &name);
    if plan::may_leave(&storage.state, &name) {
        storage.work.schedule(Task::PlanRoutes(key));
    }
}

/// An operator or a policy has changed a store's settings.
pub(crate) fn on_store_altered(storage: &mut Storage, key: StoreKey) {
    joins::refit_queues_of_joins(storage, key);
    if storage.state.store(key).is_some_and(Store::is_queue) {
        on_demand_changed(storage, key);
    }
}

/// A store is about to be deleted, and still has its readers.
pub(crate) fn on_store_deleting(storage: &mut Storage, key: StoreKey) {
    on_channel_changed(storage, key);
    demand::withdraw_demand(storage, key);
    subscription::note_queue(storage, key);
}

/// Its joins and named objects are gone, so its flows can end.
pub(crate) fn on_store_isolated(broker: &mut Broker, key: StoreKey) {
    let name = Arc::clone(&broker.state().stores[key].name);
    wildcards::note_queue(&mut broker.storage, &name);
    if broker.state().stores[key].owner.is_some() {
        on_temporary_changed(&mut broker.storage, key, false);
    }
    sender::end_flows(broker, key);
}

// Events of consumers, subscriptions and joins.

/// A consumer has attached to a queue. Returns the time by which it ranks among the consumers of all brokers.
pub(crate) fn on_consumer_attached(
    storage: &mut Storage,
    queue: StoreKey,
    consumer: ConsumerKey,
    now: WallMs,
) -> WallMs {
    let rank = storage.state.federation.ownership.rank_of_attach(&storage.state.stores[queue].name, now);
    leaf::note_attach(storage, queue, consumer);
    on_demand_changed(storage, queue);
    rank
}

/// A channel has got a named object.
pub(crate) fn on_object_added(storage: &mut Storage, channel: StoreKey) {
    forward::note_object(storage, channel, true);
    on_subscribers_changed(storage, channel);
}

/// A channel has lost a reader.
pub(crate) fn on_reader_removed(storage: &mut Storage, reader: &Reader) {
    if reader.who.object().is_some() {
        forward::note_object(storage, reader.store, false);
    }
    on_subscribers_changed(storage, reader.store);
}

/// A subscription to topics has begun or ended. `fills` is the queue that it fills, if any.
pub(crate) fn on_subscription_changed(storage: &mut Storage, fills: &str, is_defined: bool) {
    if !fills.is_empty() {
        unforwarded::note_filled(storage, fills);
    }
    if is_defined {
        subscription::note_definitions(storage);
    }
}

/// An MQTT client has opened a session. Returns whether it had one, if other brokers decide that.
pub(crate) fn on_session_opened(
    manager: &mut SessionManager<'_>,
    key: SessionKey,
    is_clean: bool,
) -> Option<bool> {
    let is_incomplete = manager.lacks_filters(key);
    manager.stamp(key, is_clean);
    let is_present = subscription::sessions::follow_network(manager, key, is_clean);
    if is_incomplete { Some(false) } else { is_present }
}

/// A join was created.
pub(crate) fn on_join_added(storage: &mut Storage, key: JoinKey) {
    on_join_altered(storage, key);
    on_subscribers_changed(storage, storage.state.joins[&key].source);
}

/// A join is about to be altered or deleted.
pub(crate) fn on_join_changing(storage: &mut Storage, key: JoinKey) {
    remote_subscribers::file_join(storage, key, false);
}

/// A join has new settings.
pub(crate) fn on_join_altered(storage: &mut Storage, key: JoinKey) {
    let settings = storage.state.joins[&key].settings.clone();
    unforwarded::note_copies(storage, &settings);
    remote_subscribers::file_join(storage, key, true);
}

/// A join was deleted.
pub(crate) fn on_join_removed(storage: &mut Storage, join: &Join) {
    unforwarded::note_copies(storage, &join.settings);
    on_subscribers_changed(storage, join.source);
    storage.state.federation.routing.interest.forget(join.key);
}

/// Events that only change federation's own state, and its share of a checkpoint.
impl Federation {
    /// The system clock has stepped.
    pub(crate) fn on_clock_step(&mut self, shifted: impl Fn(WallMs) -> WallMs) {
        self.peers.links.values_mut().for_each(|link| link.since = shifted(link.since));
    }

    /// A message that a flow had sent has left its queue.
    pub(crate) fn on_given_removed(&mut self, flow: FlowKey, event: EventId, why: Removal) {
        if let Some(flow) = self.flows.outflows.get_mut(&flow) {
            flow.forget(event, why == Removal::Forwarded);
        }
    }

    /// A topic's retained publication has left without a successor.
    pub(crate) fn on_retained_gone(&mut self, topic: &str, event: &StoredEvent) {
        self.publications.on_retained_gone(topic, event);
    }

    /// The record that precedes the definitions.
    pub(crate) fn visit_incarnation(&self, visit: &mut dyn FnMut(Record)) {
        if self.has_started_before() {
            visit(Record::Begun { incarnation: self.peers.incarnation });
        }
    }

    /// The subscribers, subscriptions and rosters of other brokers.
    pub(crate) fn visit_remote_state(&self, sink: &mut Sink<'_>) {
        self.publications.remote.visit(sink);
        self.publications.shared.visit(sink);
        sink.few(|visit| self.peers.rosters.visit(visit));
    }

    /// The learned routes, and those that ordered messages have taken.
    pub(crate) fn visit_routes(&self, visit: &mut dyn FnMut(Record)) {
        for (broker, queue) in &self.routing.next_hops {
            visit(Record::WayLearned { broker: broker.to_string(), queue: queue.to_string() });
        }
        self.ownership.visit(visit);
    }

    /// The positions of all flows, which follow the events of their queues.
    pub(crate) fn visit_positions(&self, sink: &mut Sink<'_>) {
        self.peers.activemq.visit(sink);
        sink.few(|visit| self.visit_flows(visit));
    }
}

/// Questions about links and brokers.
impl Federation {
    pub(crate) fn has_links(&self) -> bool {
        !self.peers.links.is_empty()
    }

    /// Whether this broker has no links, and has learned of no other broker.
    pub(crate) fn is_alone(&self) -> bool {
        !self.has_links() && self.routing.next_hops.is_empty()
    }

    /// Whether the network has had an ActiveMQ broker since this start.
    pub(crate) const fn has_activemq(&self) -> bool {
        self.peers.activemq.is_near
    }

    /// Whether the journal so far has recorded a start.
    pub(crate) const fn has_started_before(&self) -> bool {
        self.peers.incarnation > 0
    }

    /// The name of the link that a connection belongs to. `None` for a client.
    pub(crate) fn link_name(&self, conn: ConnId) -> Option<&str> {
        Some(&self.peers.of_conn(conn)?.name)
    }

    /// The neighbour on a connection.
    pub(crate) fn peer_on(&self, conn: ConnId) -> Option<BrokerId> {
        self.peers.of_conn(conn)?.peer()
    }

    /// The user as whom the neighbour on a connection acts.
    pub(crate) fn user_of_link(&self, conn: ConnId) -> Option<&str> {
        self.peers.of_conn(conn)?.acts_as()
    }

    /// Whether a link that sends leads to this neighbour.
    pub(crate) fn sends_to(&self, broker: &str) -> bool {
        self.peers.send_to(broker)
    }

    /// The name of a broker that the network table knows.
    pub(crate) fn broker_name(&self, broker: BrokerId) -> Option<&str> {
        Some(self.routing.network.as_ref()?.name(broker)?)
    }

    /// The present name of a broker that had this one.
    pub(crate) fn renamed_broker(&self, former: &str) -> Option<&str> {
        self.peers.rosters.renamed(former)
    }

    pub(crate) fn neighbour_of_flow(&self, flow: FlowKey) -> Option<Arc<str>> {
        self.flows.outflows.get(&flow).map(|flow| Arc::clone(&flow.to))
    }

    pub(crate) fn queue_of_flow(&self, flow: FlowKey) -> Option<StoreKey> {
        self.flows.outflows.get(&flow).map(|flow| flow.queue)
    }
}

/// Questions about topics. A stream may have another topic string at each broker, so topics have a name in the network.
impl Federation {
    /// The local name of a topic of the network.
    pub(crate) fn local_topic(&self, name: &str) -> Arc<str> {
        self.publications.local.inward(name)
    }

    /// The name in the network of a local topic.
    pub(crate) fn network_topic(&self, topic: &str) -> String {
        self.publications.local.outward_text(topic)
    }

    /// Whether a subscription here has exactly this filter.
    pub(crate) fn has_local_filter(&self, filter: &str) -> bool {
        self.publications.local.has_filter(filter)
    }

    /// The first `count` of those filters in a range.
    pub(crate) fn local_filters_behind(
        &self,
        range: (std::ops::Bound<&str>, std::ops::Bound<&str>),
        count: usize,
    ) -> Vec<&str> {
        self.publications.local.filters_behind(range).take(count).collect()
    }

    /// The filter of a remote subscriber for which a join forwards this topic.
    pub(crate) fn remote_filter(&self, join: &Join, topic: &str) -> Option<&str> {
        let filters = self.publications.remote.filters_for(join.interested.as_deref());
        filters.map(String::as_str).find(|filter| postroad_topics::matches(filter, topic))
    }
}

// Questions that need more than federation's own state.

/// Whether a queue must not dispatch yet, because this broker is a leaf that has yet to hear of its consumers and owners.
#[inline]
pub(crate) fn holds_dispatch(storage: &mut Storage, queue: StoreKey) -> bool {
    storage.state.federation.is_leaf() && leaf::holds_messages(storage, queue)
}

/// The transmission queue of the route that was last learned to a broker.
pub(crate) fn learned_route<'a>(state: &'a State, broker: &str) -> Option<&'a str> {
    let name = leaf::way_name(state, broker)?;
    if state.federation.peers.rosters.is_retired(broker) {
        return None;
    }
    Some(state.federation.routing.next_hops.get(name)?)
}

/// Whether an event was published at a neighbour, or has been in its channel of the same name (INT-3).
pub(crate) fn has_been_at(state: &State, neighbour: &str, event: &StoredEvent) -> bool {
    state.federation.came_from(neighbour, event)
}

/// Whether a join must wait, because the permissions of its neighbour are not known yet.
pub(crate) fn join_awaits_login(state: &State, join: &Join) -> bool {
    state.awaits_login(join)
}

/// Whether a user is that of a neighbour which may do all that no ACL entry denies.
pub(crate) fn is_trusted_neighbour(state: &State, user: &str) -> bool {
    state.is_trusted_neighbour(user)
}

/// Whether messages for a queue of another broker leave over a link whose neighbour acts as `user`.
pub(crate) fn is_reached_as(state: &State, user: &str, queue: &str, broker: &str) -> bool {
    let mut links = state.federation.peers.links.values();
    links.any(|link| link.acts_as() == Some(user) && state.leads_over(link, queue, broker))
}

/// Whether the neighbour on a connection may stay after a change of users or permissions. `None` for a client.
pub(crate) fn recheck_login(state: &State, conn: ConnId) -> Option<Result<(), Refusal>> {
    let neighbour = state.federation.peers.of_conn(conn)?.neighbour.as_ref()?;
    let is_called = neighbour.call.is_some();
    Some(if is_called { Ok(()) } else { identity::check_login(neighbour, state.may_link(&neighbour.user)) })
}

/// Users or permissions have changed: flows that are no longer allowed end.
pub(crate) fn on_permissions_changed(broker: &mut Broker) {
    broker.review_neighbours();
}

/// The flows whose queues a damaged journal has lost.
pub(crate) fn orphaned_flows(state: &State) -> impl Iterator<Item = FlowKey> {
    let flows = state.federation.flows.outflows.values();
    flows.filter(|flow| state.store(flow.queue).is_none()).map(|flow| flow.key)
}

// Descriptions for operators.

/// Federation's share of the broker's status.
pub(crate) struct LinkStatus {
    pub(crate) count: usize,
    pub(crate) down: Vec<String>,
    pub(crate) warned: Vec<String>,
    pub(crate) unserved: Vec<String>,
    pub(crate) absent: Vec<AbsentView>,
    pub(crate) blocked: Vec<BlockedView>,
}

pub(crate) fn status(state: &State) -> LinkStatus {
    let peers = &state.federation.peers;
    LinkStatus {
        count: peers.links.len(),
        down: peers.named_where(|link| !link.runs()),
        warned: peers.named_where(|link| !link.warnings.is_empty()),
        unserved: network_views::unserved_queues(state),
        absent: retire::absent_brokers(state),
        blocked: waits::views(state)
            .chain(new_peers::views(state))
            .chain(publication::order::holds::views(state))
            .take(100)
            .collect(),
    }
}

pub(crate) fn describe_link(state: &State, name: &str) -> Option<LinkView> {
    Some(operations::link_view(state, state.federation.peers.named(name)?))
}

/// The warning for a link that takes the filters of another link to the same peer.
pub(crate) fn link_warning(state: &State, name: &str) -> Option<String> {
    filters::inherited_filters(state, state.federation.peers.named(name)?)
}

/// A link whose filters keep some destinations from its peer.
pub(crate) struct FilteredLink<'s> {
    pub(crate) name: &'s str,
    /// `None` until the peer's name is known.
    pub(crate) peer: Option<&'s str>,
    pub(crate) is_enabled: bool,
    pub(crate) limits: &'s LinkLimits,
}

/// All links with filters.
pub(crate) fn filtered_links(state: &State) -> impl Iterator<Item = FilteredLink<'_>> {
    let links = state.federation.peers.links.values().filter(|link| !link.limits.admits_all());
    links.map(|link| FilteredLink {
        name: &link.name,
        peer: link.neighbour_name(),
        is_enabled: link.settings.enabled,
        limits: &link.limits,
    })
}

/// Gives a link the warning that it carries virtual topics without their queues.
pub(crate) fn warn_of_virtual_queues(state: &mut State, link: &str, text: &str) {
    let peers = &mut state.federation.peers;
    if let Some(link) = peers.link_names.get(link).and_then(|key| peers.links.get_mut(key)) {
        link.note(connection::Concern::VirtualQueues, Some(text.to_owned()));
    }
}

/// All links with that warning.
pub(crate) fn stopped_links(state: &State) -> impl Iterator<Item = StoppedView> {
    state.federation.peers.links.values().filter_map(|link| {
        let reason = filters::inherited_filters(state, link)?;
        Some(StoppedView { noun: "link".to_owned(), name: link.name.to_string(), reason })
    })
}

/// The warning for a transmission queue that no link serves.
pub(crate) fn unserved_warning(state: &State, store: &Store) -> Option<String> {
    network_views::is_unserved(state, store).then(|| network_views::unserved(&store.name, store.log.len()))
}

/// The warning for a channel that keeps the publications of other brokers from its subscribers, without being told to.
pub(crate) fn closed_channel_warning(state: &State, name: &str) -> Option<String> {
    let channel = &state.stores[state.channels[name]];
    let is_closed =
        !channel_mode::takes_publications(state, channel) && !Switch::Receive.is_off(state, channel);
    is_closed.then(|| forward::closed_warning(name))
}
