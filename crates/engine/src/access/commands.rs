//! The permission that each command needs. The matches have no catch-all arm, so a new command must declare its own.
//!
//! `admit` enforces the two needs that name no address. For each other need, its variant says where it is decided.

use crate::broker::Broker;
use crate::command::{Command, ConnId, LinkNo};
use crate::effect::{Effect, Step};
use crate::session::SessionRequest;
use postroad_model::refusal::Refusal;

/// The permission that a command needs, and the place that decides it.
enum Need<'a> {
    /// `connect` on the broker.
    Connect { conn: ConnId, user: &'a str },
    /// The claim to a durable subscription. `link` gets the refusal; a command without one has no reply.
    Subscription { conn: ConnId, link: Option<LinkNo>, name: &'a str, global: bool },
    /// `send` on each destination. `check_address` decides when an address resolves, and again after permissions change.
    Send,
    /// `receive` or `browse` on each source. `check_address` decides at the attach, and `review_consumers` after a change.
    Receive,
    /// The command runs, and the engine leaves out each item that the user may not know of.
    Filtered,
    /// It touches only a link, a transaction or a session that this connection was allowed to open.
    Held,
    /// `link` for the peer's login. Federation then decides for each destination.
    Peer,
    /// The permissions that `access::requests` declares for the management request.
    Operator,
    /// No client can cause it: the server or a configured bridge does.
    Internal,
}

fn need(command: &Command) -> Need<'_> {
    use Command as C;
    match command {
        C::Connect { conn, client } => Need::Connect { conn: *conn, user: &client.user },
        C::FindSubscription { conn, link, name, global }
        | C::DeleteSubscription { conn, link, name, global } => {
            Need::Subscription { conn: *conn, link: Some(*link), name, global: *global }
        }
        C::ExpireSubscription { conn, name } => {
            Need::Subscription { conn: *conn, link: None, name, global: false }
        }
        C::OpenProducer { .. } | C::Publish { .. } | C::PublishOnce { .. } | C::PublishToEach(_) => {
            Need::Send
        }
        C::OpenConsumer { .. } | C::DeclareQueue { .. } => Need::Receive,
        C::Watch { .. } | C::WatchTemporaries { .. } | C::Xa { .. } => Need::Filtered,
        C::Disconnect { .. }
        | C::SetDisconnectCause { .. }
        | C::Flush { .. }
        | C::SignOn { .. }
        | C::SignOff { .. }
        | C::AnnounceProducer { .. }
        | C::KeepTemporary(_)
        | C::CloseProducer { .. }
        | C::Credit { .. }
        | C::AcknowledgeIndividually { .. }
        | C::Settle { .. }
        | C::Confirm { .. }
        | C::CloseConsumer { .. }
        | C::Declare { .. }
        | C::Discharge { .. }
        | C::Commit(_)
        | C::MarkRollbackOnly { .. }
        | C::TolerateRefusals { .. }
        | C::CloseCoordinator { .. } => Need::Held,
        C::Link { .. }
        | C::OpenFlow { .. }
        | C::ForgetFlow { .. }
        | C::Arrive { .. }
        | C::Flow { .. }
        | C::ControlReceived { .. }
        | C::Foreign { .. } => Need::Peer,
        C::Session { ask, .. } => need_of_session(ask),
        C::Admin { .. } => Need::Operator,
        C::Written { .. }
        | C::Loaded { .. }
        | C::CallerRefused { .. }
        | C::CallFailed { .. }
        | C::LinkLost { .. }
        | C::Line { .. }
        | C::Bridge { .. } => Need::Internal,
    }
}

const fn need_of_session(request: &SessionRequest) -> Need<'static> {
    use SessionRequest as R;
    match request {
        // Opening registers a will, and resumes only the sessions of the same user.
        R::Open(_) | R::Publish { .. } | R::ForgetRetained { .. } => Need::Send,
        R::Subscribe { .. } | R::Renew { .. } => Need::Receive,
        R::Unsubscribe { .. }
        | R::Release { .. }
        | R::Receive { .. }
        | R::Complete { .. }
        | R::Leave { .. } => Need::Held,
    }
}

/// Whether a command may run. If not, its client gets the refusal.
pub(crate) fn admit(broker: &mut Broker, command: &Command) -> bool {
    match need(command) {
        Need::Connect { conn, user } => {
            let Err(refusal) = broker.storage.state.check_connect(user) else { return true };
            broker.storage.work.emit(Step(0), Effect::ConnectRefused { conn, refusal });
            false
        }
        Need::Subscription { conn, link, name, global } => {
            let Err(refusal) = check_subscription(broker, conn, name, global) else { return true };
            if let Some(link) = link {
                broker.storage.work.refuse_link(conn, link, refusal);
            }
            false
        }
        Need::Send
        | Need::Receive
        | Need::Filtered
        | Need::Held
        | Need::Peer
        | Need::Operator
        | Need::Internal => true,
    }
}

/// A subscription that does not exist passes: the command's handler reports that.
fn check_subscription(broker: &Broker, conn: ConnId, name: &str, global: bool) -> Result<(), Refusal> {
    let found = broker.subscription(conn, name, global);
    found.map_or(Ok(()), |key| broker.storage.state.check_claim(key, broker.user_of(conn)))
}
