//! Each request with the type of its answer: `admin.ask(ask::show_join(name))` gives a [`JoinView`].
//!
//! A new request is a row of the table below, under its answer.

use crate::{
    BodyPiece, Change, ClientCount, ConsoleRequest, CountRequest, Counts, Custody, DefinitionView,
    DeletedRequest, DeletedView, DemandView, Difference, EventView, ExplainedInterest, InterestRequest,
    InterestView, JoinView, LinkOrder, MatchView, NetworkRequest, ObjectChange, ObjectQuery, ObjectView,
    Page, PublicationView, Purged, Request, Resent, Response, RestingView, Retirement, RetirementView,
    RightOn, RightView, RouteView, ScheduledView, SearchPlace, Selection, SettingsView, StatusView,
    StoreCount, StoreKind, StoreView, TopicRequest, TopicView, Topology, TransactionRequest, TransactionView,
    Written,
};
use crate::{
    ConsumerFigures, DestinationFigures, Job, JobId, JobPlace, MonitorRequest, Monitored, PolicyRequest,
    Totals,
};
use crate::{InstanceView, OnLoss, PlanRequest, Planned, Step, SuspensionView};
use bytes::Bytes;
use postroad_model::definition::{BridgeSettings, Definition, Noun, Plain, Right};
use postroad_model::id::EventId;
use postroad_model::id::StoreKey;
use postroad_model::settings::{
    BrokerSettings, ChannelSettings, Defaults, JoinSettings, NamedObjectSettings, QueueSettings,
};
use postroad_resolver::{Explanation, Intent};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A request whose answer is a `T`. Only the table makes one.
#[derive(Debug)]
#[non_exhaustive]
pub struct Ask<T> {
    /// Its row in the table.
    pub name: &'static str,
    /// What the engine gets.
    pub request: Request,
    /// Takes the answer out of the engine's response. `None`: the engine and the table disagree.
    pub read: fn(Response) -> Option<T>,
}

/// Items, and where the next page begins if there may be more.
pub type Paged<T, Cursor = String> = (Vec<T>, Option<Cursor>);

macro_rules! table {
    ($($answer:ty = $response:pat => $value:expr, {
        $($name:ident $(<$kind:ident>)? ($($argument:ident: $type:ty),*) => $request:expr;)+
    })+) => {
        /// The names of all rows.
        pub const ALL: &[&str] = &[$($(stringify!($name)),+),+];
        $($(
            #[doc = concat!("Asks `", stringify!($request), "`.")]
            pub fn $name $(<$kind: Plain>)? ($($argument: $type),*) -> Ask<$answer> {
                use Request::*;
                let read = |response| if let $response = response { Some($value) } else { None };
                Ask { name: stringify!($name), request: $request, read }
            }
        )+)+
    };
}

table! {
    StoreView = Response::Store(view) => *view, {
        put_channel(name: String, settings: ChannelSettings) => PutChannel { name, settings };
        put_queue(name: String, settings: QueueSettings, force: bool) => PutQueue { name, settings, force };
        show_store(kind: StoreKind, name: String) => ShowStore { kind, name };
        undelete(number: u64, name: Option<String>) =>
            Console(ConsoleRequest::Deleted(DeletedRequest::Undelete { number, name }));
    }
    (String, ChannelSettings) = Response::Store(view) => match view.settings {
        SettingsView::Channel(settings) => (view.name, settings),
        SettingsView::Queue(_) => return None,
    }, {
        channel_settings(name: String) => ShowStore { kind: StoreKind::Channel, name };
    }
    Vec<StoreView> = Response::Stores { items } => items, {
        list_stores(kind: StoreKind, after: Option<String>, limit: usize) => ListStores { kind, after, limit };
    }
    String = Response::Deleted { name } => name, {
        delete_store(kind: StoreKind, name: String, cascade: bool, force: bool, discard: bool) =>
            DeleteStore { kind, name, cascade, force, discard };
        delete_object(channel: String, owner: Option<String>, name: String, force: bool, discard: bool) =>
            DeleteObject { channel, owner, name, force, discard };
        delete_definition(noun: Noun, name: String) => DeleteDefinition { noun, name };
        delete_bridge(name: String, on_loss: OnLoss) => Plan(PlanRequest::Bridge(name, None, on_loss));
        forget_deleted(number: u64) => Console(ConsoleRequest::Deleted(DeletedRequest::Forget { number }));
    }
    Vec<DeletedView> = Response::Kept { items } => items, {
        list_deleted() => Console(ConsoleRequest::Deleted(DeletedRequest::List));
    }
    Vec<TransactionView> = Response::Transactions { items } => items, {
        list_transactions() => Console(ConsoleRequest::Transactions(TransactionRequest::List));
    }
    TransactionView = Response::Transactions { items } => items.into_iter().next()?, {
        decide_transaction(id: String, is_commit: bool) =>
            Console(ConsoleRequest::Transactions(TransactionRequest::Decide { id, is_commit }));
    }
    Purged = Response::Purged { purged } => Purged { purged }, {
        purge_store(kind: StoreKind, name: String, selection: Selection) => PurgeStore { kind, name, selection };
        purge_object(channel: String, owner: Option<String>, name: String, selection: Selection) =>
            PurgeObject { channel, owner, name, selection };
        clear_topic(topic: String) => Topic(TopicRequest::Clear { topic });
        cancel_jobs(ids: Vec<JobId>) => Console(ConsoleRequest::Monitor(MonitorRequest::CancelJobs(ids)));
    }
    Paged<EventView> = Response::Events { items, next } => (items, next), {
        retained(topic: String) => Topic(TopicRequest::Retained { topic });
        browse_store(kind: StoreKind, name: String, selection: Selection, page: Page) =>
            BrowseStore { kind, name, selection, page };
        search_store(kind: StoreKind, name: String, selection: Selection, text: String, page: Page) =>
            SearchStore { kind, name, selection, text, page };
        browse_object(channel: String, owner: Option<String>, name: String, selection: Selection, page: Page) =>
            BrowseObject { channel, owner, name, selection, page };
    }
    Resent = Response::Resent { resent, stuck, next, last } => Resent { resent, stuck, next, to: last }, {
        resend(queue: String, selection: Selection, to: crate::Resend) => Resend { queue, selection, to };
    }
    Paged<ScheduledView> = Response::Scheduled { items, next } => (items, next), {
        list_scheduled(kind: StoreKind, name: String, page: Page) => ListScheduled { kind, name, page };
    }
    u64 = Response::Cancelled { number } => number, {
        cancel_scheduled(kind: StoreKind, name: String, number: u64) => CancelScheduled { kind, name, number };
    }
    ObjectView = Response::Object(view) => *view, {
        create_object(channel: String, name: String, settings: NamedObjectSettings) =>
            CreateObject { channel, name, settings };
        show_object(channel: String, owner: Option<String>, name: String) => ShowObject { channel, owner, name };
        change_object(channel: String, owner: Option<String>, name: String, change: ObjectChange) =>
            ChangeObject { channel, owner, name, change };
    }
    Vec<ObjectView> = Response::Objects { items } => items, {
        count_objects(from: u64) => CountObjects { from };
        list_objects(channel: Option<String>) => ListObjects { channel };
        page_objects(query: ObjectQuery, after: Option<String>, limit: usize) => PageObjects { query, after, limit };
    }
    JoinView = Response::Join(view) => *view, {
        create_join(name: Option<String>, settings: JoinSettings) => CreateJoin { name, settings };
        alter_join(name: String, settings: JoinSettings) => AlterJoin { name, settings };
        show_join(name: String) => ShowJoin { name };
        enable_join(name: String, enabled: bool) => EnableJoin { name, enabled };
    }
    Vec<JoinView> = Response::Joins { items } => items, {
        list_joins(store: Option<String>) => ListJoins { store };
        page_joins(store: Option<String>, after: Option<String>, limit: usize) => PageJoins { store, after, limit };
    }
    (String, u64) = Response::JoinDeleted { name, not_forwarded } => (name, not_forwarded), {
        delete_join(name: String, drain: bool, discard: bool) => DeleteJoin { name, drain, discard };
    }
    DefinitionView = Response::Definition(view) => *view, {
        put_definition(name: String, definition: Definition) => PutDefinition { name, definition };
        show_definition(noun: Noun, name: String) => ShowDefinition { noun, name };
        order_link(name: String, order: LinkOrder) => Link { name, order };
        put_bridge(name: String, settings: BridgeSettings, on_loss: OnLoss) =>
            Plan(PlanRequest::Bridge(name, Some(Box::new(settings)), on_loss));
        enable_bridge(name: String, enabled: bool) => EnableBridge { name, enabled };
    }
    S = Response::Definition(view) => S::unwrap(&view.definition)?.clone(), {
        settings<S>(name: String) => ShowDefinition { noun: S::NOUN, name };
    }
    Vec<DefinitionView> = Response::Definitions { items } => items, {
        list_definitions(noun: Noun, after: Option<String>, limit: usize) => ListDefinitions { noun, after, limit };
    }
    InterestView = Response::Interest { items, .. } => items.into_iter().next()?, {
        show_interest(channel: String) => Interest(InterestRequest::Show { channel });
    }
    Vec<InterestView> = Response::Interest { items, .. } => items, {
        list_interest(after: Option<String>, limit: usize) => Interest(InterestRequest::List { after, limit });
    }
    u64 = Response::Interest { changes, .. } => changes, {
        interest_changes() => Interest(InterestRequest::List { after: None, limit: 0 });
    }
    ExplainedInterest = Response::ExplainedInterest(explained) => *explained, {
        explain_interest(channel: String, from: Option<String>, to: String) =>
            Interest(InterestRequest::Explain { channel, from, to });
    }
    Explanation = Response::Explained(explanation) => *explanation, {
        explain(address: String, intent: Intent) => Explain { address, intent };
    }
    (Value, Vec<Value>) = Response::Traced { mut stations } => (stations.first_mut()?.take(), stations.split_off(1)), {
        trace(address: String, verbose: bool, leg: crate::Leg) => Trace { address, verbose, leg };
    }
    RightView = Response::Right(view) => *view, {
        explain_right(user: String, right: Right, on: RightOn) => ExplainRight { user, right, on };
    }
    Paged<TopicView> = Response::Topics { items, next } => (items, next), {
        topic_status(topic: String, after: Option<String>, limit: usize) =>
            Topic(TopicRequest::Status { topic, after, limit });
    }
    (Vec<MatchView>, usize) = Response::Matches { items, total } => (items, total), {
        match_topic(topic: String, limit: usize, leg: crate::Leg) => Topic(TopicRequest::Match { topic, limit, leg });
    }
    Topology = Response::Network { brokers, links } => Topology { brokers, links, here: None }, {
        topology() => Network(NetworkRequest::Topology);
        sharing(queue: String) => Network(NetworkRequest::Sharing(queue));
    }
    Vec<DemandView> = Response::Demand { items } => items, {
        demand() => Network(NetworkRequest::Demand);
    }
    Vec<RouteView> = Response::Routes { items } => items, {
        routes(queue: String, passed: Vec<String>) => Network(NetworkRequest::Routes { queue, passed });
    }
    Vec<RestingView> = Response::Resting { items } => items, {
        resting() => Network(NetworkRequest::Resting);
    }
    crate::ActivityView = Response::Activity(view) => view, {
        activity() => Network(NetworkRequest::Activity);
    }
    Vec<InstanceView> = Response::Instances { items } => items, {
        instances() => Network(NetworkRequest::Instances);
    }
    SuspensionView = Response::Suspension(view) => view, {
        suspend(is_suspended: bool) => Network(NetworkRequest::Suspend(is_suspended));
    }
    RetirementView = Response::Retirement(view) => *view, {
        retire(order: Retirement) => Network(NetworkRequest::Retire(Box::new(order)));
    }
    (bool, Vec<Change>) = Response::Configured { created, changes } => (created, changes), {
        configure(written: Written) => Configure(Box::new(written));
        set_users(users: Option<BTreeMap<String, Vec<String>>>) => SetUsers(users);
        set_broker(settings: BrokerSettings) => SetBroker(Box::new(settings));
    }
    (bool, bool, u64) = Response::Unconfigured { deleted, stays, not_forwarded } => (deleted, stays, not_forwarded), {
        unconfigure(noun: Noun, name: String) => Unconfigure { noun, name };
    }
    Vec<(Noun, String)> = Response::ConfiguredThings { items } => items, {
        list_configured() => ListConfigured;
    }
    Paged<Difference, (Noun, String)> = Response::Differences { items, next } => (items, next), {
        list_differences(after: Option<(Noun, String)>) => ListDifferences { after };
    }
    crate::InheritedSettings = Response::Inherited(settings) => settings, {
        inherited(noun: Noun, name: String) => Policy(PolicyRequest::Inherited { noun, name });
    }
    Paged<crate::Discard, StoreKey> = Response::Discards { items, next } => (items, next), {
        discards(proposal: Arc<crate::Proposal>, from: StoreKey) => Policy(PolicyRequest::Discards { proposal, from });
    }
    crate::PoliciesConfigured = Response::PoliciesConfigured(outcome) => outcome, {
        configure_policies(file: Arc<crate::Declared>) => Policy(PolicyRequest::Configure(file));
        sync_policies(file: Arc<crate::Declared>) => Policy(PolicyRequest::Sync(file));
    }
    crate::Reload = Response::Planned(Planned::Effect(effect)) => *effect, {
        check_steps(steps: Vec<Step>, on_loss: OnLoss, removed: Arc<crate::Removed>) =>
            Plan(PlanRequest::Check(steps, on_loss, removed));
        apply_step(step: Step, on_loss: OnLoss) => Plan(PlanRequest::Apply(step, on_loss));
    }
    Vec<crate::StoppedView> = Response::Planned(Planned::Leftovers(items)) => items, {
        leftovers() => Plan(PlanRequest::Leftovers);
    }
    Vec<crate::RemovedUser> = Response::Planned(Planned::RemovedUsers(items)) => items, {
        removed_users() => Plan(PlanRequest::RemovedUsers);
    }
    bool = Response::Pending(is_pending) => is_pending, {
        advance_policies() => Policy(PolicyRequest::Advance);
    }
    crate::Comparison = Response::Compared(comparison) => *comparison, {
        compare(definitions: Vec<Written>) => Compare(definitions);
    }
    (Paged<crate::Exported, (Noun, String)>, Defaults) = Response::Exported { items, next, defaults } => ((items, next), *defaults), {
        export(after: Option<(Noun, String)>) => Export { after };
    }
    [Vec<String>; 3] = Response::Separated { links, joins, bridges } => [links, joins, bridges], {
        separate() => Separate;
    }
    StatusView = Response::Status(view) => *view, {
        status() => Status;
        claimed(trusted: bool, configured: bool) => Claimed { trusted, configured };
    }
    Vec<StoreCount> = Response::Counted(Counts::Stores(counts)) => counts, {
        count_stores(kind: StoreKind, after: Option<Arc<str>>, limit: usize) =>
            Console(ConsoleRequest::Count(CountRequest::Stores { kind, after, limit }));
        count_changed_stores(limit: usize) => Console(ConsoleRequest::Count(CountRequest::ChangedStores { limit }));
    }
    Option<Vec<(StoreKind, Arc<str>)>> = Response::Counted(Counts::Gone(names)) => names, {
        gone_stores() => Console(ConsoleRequest::Count(CountRequest::GoneStores));
    }
    Vec<u64> = Response::Counted(Counts::Stranded(counts)) => counts, {
        count_stranded(queues: Vec<Arc<str>>) => Console(ConsoleRequest::Count(CountRequest::Stranded(queues)));
    }
    Vec<(Arc<str>, u64)> = Response::Counted(Counts::Topics(counts)) => counts, {
        count_topics() => Console(ConsoleRequest::Count(CountRequest::Topics));
    }
    Vec<PublicationView> = Response::Publications { items, .. } => items, {
        tail_topic(topic: String, after: u64) => Topic(TopicRequest::Tail { topic, after });
    }
    Vec<ClientCount> = Response::Counted(Counts::Clients(counts)) => counts, {
        count_clients(after: Option<u64>, limit: usize) =>
            Console(ConsoleRequest::Count(CountRequest::Clients { after, limit }));
    }
    Paged<DestinationFigures> = Response::Monitored(Monitored::Destinations(items, next)) => (items, next), {
        list_figures(kind: StoreKind, after: Option<String>) =>
            Console(ConsoleRequest::Monitor(MonitorRequest::Destinations { kind, after }));
    }
    Option<DestinationFigures> = Response::Monitored(Monitored::Destinations(mut items, _)) => items.pop(), {
        figures(kind: StoreKind, name: String) => Console(ConsoleRequest::Monitor(MonitorRequest::Destination { kind, name }));
    }
    Paged<ConsumerFigures, u64> = Response::Monitored(Monitored::Consumers(items, next)) => (items, next), {
        list_consumers(after: Option<u64>) => Console(ConsoleRequest::Monitor(MonitorRequest::Consumers { after }));
    }
    Totals = Response::Monitored(Monitored::Totals(totals)) => totals, {
        totals() => Console(ConsoleRequest::Monitor(MonitorRequest::Totals));
    }
    Option<postroad_model::message::Message> = Response::Monitored(Monitored::Message(message)) => message, {
        message(queue: String, event: EventId) => Console(ConsoleRequest::Monitor(MonitorRequest::Message { queue, event }));
    }
    Paged<Job, JobPlace> = Response::Monitored(Monitored::Jobs(items, next)) => (items, next), {
        list_jobs(from: JobPlace, for_removal: bool) =>
            Console(ConsoleRequest::Monitor(MonitorRequest::Jobs { from, for_removal }));
    }
    BodyPiece<Bytes> = Response::Body(piece) => piece, {
        body(kind: StoreKind, name: String, event: EventId, range: std::ops::Range<usize>, whole: bool) =>
            Console(ConsoleRequest::Body { kind, name, event, range, whole });
    }
    Custody = Response::Custody(custody) => custody, {
        custody(kind: StoreKind, name: String, event: EventId) => Console(ConsoleRequest::Custody { kind, name, event });
    }
    Paged<PublicationView, SearchPlace> = Response::Publications { items, next } => (items, next), {
        publications(filter: String, from: SearchPlace) => Console(ConsoleRequest::Publications { filter, from });
    }
    String = Response::Answered { text } => text, {
        ask_broker(broker: String, text: String) => Console(ConsoleRequest::AskBroker { broker, text });
    }
    String = Response::Principal(principal) => principal, {
        admit_company_user(user: String, groups: Vec<String>, issued: u64) => AdmitCompanyUser { user, groups, issued };
    }
    Option<Arc<postroad_access::Visibility>> = Response::Visibility(visibility) => visibility, {
        visibility(principal: String) => Visibility { principal };
    }
    Option<Arc<postroad_access::Grants>> = Response::Grants(grants) => grants, {
        grants(principal: String) => Grants { principal };
    }
    () = Response::Done => (), {
        repair(kind: StoreKind, name: String, event: EventId, repair: Box<crate::Repair>) =>
            Repair { kind, name, event, repair };
        provide(kind: StoreKind, name: String) => Console(ConsoleRequest::Monitor(MonitorRequest::Provide { kind, name }));
        identify_users(verifiers: BTreeMap<String, String>, returned: Vec<String>) =>
            Plan(PlanRequest::Identify { verifiers, returned });
        applying(begins: bool) => Applying(begins);
        check_join(name: Option<String>, settings: JoinSettings) => Console(ConsoleRequest::CheckJoin { name, settings });
        publish_figures(figures: Vec<(String, String)>) => Topic(TopicRequest::Figures(figures));
        reclaim_space(is_wanted: bool) => ReclaimSpace(is_wanted);
        disk_low(is_low: bool) => DiskLow(is_low);
        set_company_sources(sources: BTreeMap<String, Vec<String>>) => SetCompanySources(sources);
        send(address: String, message: Bytes, user: Option<String>) =>
            Console(ConsoleRequest::Send { address, message, user });
        drain(backlog: crate::Backlog, messages: Vec<crate::Drained>) =>
            Console(ConsoleRequest::Drain { backlog: Box::new(backlog), messages });
        close_client(number: u64, by: String) => Console(ConsoleRequest::CloseClient { number, by });
        answer_broker(number: u64, text: String) => Console(ConsoleRequest::AnswerBroker { number, text });
    }
}
