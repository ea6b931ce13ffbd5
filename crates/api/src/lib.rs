//! Requests of operators and the broker's answers, as plain data.
//!
//! This crate knows requests, answers, and the rule by which the configuration file and operators' changes live
//! together (`written`). It must never know how a request is carried out, HTTP, or the command line.

pub mod ask;
mod audit;
mod bridges;
mod count;
mod drain;
mod explain;
mod interest;
mod monitor;
mod network;
mod objects;
mod overview;
mod past;
mod plan;
mod policies;
mod repair;
mod request;
mod rest;
mod shown;
mod sites;
mod states;
mod topics;
mod transactions;
mod view;
mod written;

pub use audit::{Access, AccessKind};
pub use bridges::{BridgeCounters, BridgeFlowView, BridgeView};
pub use count::{ClientCount, CountRequest, Counts, EndCount, MAX_ENDS, MAX_FILTERS, StoreCount};
pub use drain::{Backlog, Drained};
pub use explain::{Arrival, Destination, Leg, Onward, Receiver};
pub use interest::{
    ChannelMode, ConditionView, ExplainedInterest, InterestRequest, InterestView, InterestedView,
};
pub use monitor::{
    ConsumerFigures, DestinationFigures, Job, JobId, JobPlace, MonitorRequest, Monitored, Totals, Waits,
};
pub use network::{
    AT_LEAST_ONCE, AbsentView, ActivityView, BlockedView, Disposal, InstanceView, LinkActivity, LinkCounters,
    LinkOrder, NetworkRequest, RestingView, Retirement, RetirementView, RouteView, SuspensionView,
};
pub use objects::{ConsumerView, ObjectRate, ObjectView};
pub use overview::{
    Alarm, BrokerOverview, History, LinkOverview, MachineView, NetworkLink, NetworkOverview, Notice,
    Overview, Severity,
};
pub use past::{Custody, DeletedRequest, DeletedView, PublicationView, ReturnView, SearchPlace};
pub use plan::{OnLoss, PlanRequest, Planned, Removed, RemovedUser, Step};
pub use policies::{
    Declared, Discard, InheritedSettings, PoliciesConfigured, PolicyRequest, Proposal, Sources,
};
pub use repair::Repair;
pub use request::{
    ConsoleRequest, ObjectChange, ObjectQuery, Origin, Page, Request, Resend, RightOn, Selection, StoreKind,
};
pub use rest::{
    ClientRow, ClientTransport, Concerns, ConfigDiff, Conflict, Digest, Disconnect, Invited, Items,
    MemberHealth, MemberState, MemberView, Missing, Port, Problem, Purged, Remarks, Resent, Rights, Session,
    Station, StoreRow, StreamAt, StreamCheck, Topology, Unasked,
};
pub use sites::{SiteSwitch, SiteView};
pub use states::{JoinState, LinkState};
pub use topics::{Inherited, MatchView, TopicRequest, TopicView};
pub use transactions::{TransactionRequest, TransactionView};
pub use view::{
    BodyPiece, BudgetShare, BudgetView, DeadLetterView, DefinitionView, DemandView, EventView, FlowView,
    JobView, JoinCounters, JoinView, LineView, LinkView, NeighbourView, NetworkBrokerView, NetworkLinkView,
    Response, RightView, ScheduledView, SettingsView, StatusView, StoppedView, StoreCounters, StoreView,
    Stuck, property_bytes,
};
pub use written::{
    Change, Changed, Comparison, Difference, Exported, OWN, Refused, Reload, Thing, Undo, Written, changed,
    settled,
};
