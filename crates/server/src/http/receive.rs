//! The consumer and the composite producer behind `/api/message`: a client of the engine for the time of one request (AMT-4).

use super::errors::{ApiError, ApiResult};
use crate::auth::login::Caller;
use crate::handoff::mailbox::{Inbox, mailbox};
use crate::handoff::{EngineHandle, Input};
use crate::reactor::listener::{Connections, Seat};
use postroad_activemq_tools::rest::Receive;
use postroad_engine::{
    Client, CloseMode, Command, CompositeSend, ConsumerKey, ConsumerSpec, Delivery, Effect, Expiry, Leftover,
    LinkNo, ProducerTarget, Publication, Settlement,
};
use postroad_model::login::ANONYMOUS;
use postroad_model::message::Incoming;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::ExpiryPolicy;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

const LINK: LinkNo = LinkNo(0);
/// The reason why [`Consumer::connect`] fails.
pub(super) const NO_SEAT: &str = "max_connections limit reached: try again later";
/// The time for which a send waits while producers are blocked.
const CREDIT_WITHIN: Duration = Duration::from_secs(10);
/// Seconds for which the subscription of a `clientId` waits for the next request.
const SUBSCRIPTION_IDLE_S: u32 = 30 * 60;
/// Requests that may wait for a message. Further ones return at once, so that monitoring still gets a connection.
static WAITING: Semaphore = Semaphore::const_new(24);

/// The way to the engine, and the places that all connections share.
#[derive(Clone, Debug)]
pub(crate) struct Receivers {
    pub(crate) engine: EngineHandle,
    pub(crate) connections: Arc<Connections>,
}

/// The means to connect a request's client to the engine.
#[derive(Debug)]
pub(crate) struct Connector {
    pub(super) receivers: Receivers,
    pub(super) peer: SocketAddr,
}

impl Connector {
    /// Sends the copies for a composite destination, and returns when all are stored (DIA-3).
    pub(crate) async fn send_to_each(
        &self,
        caller: Option<&Caller>,
        copies: Vec<Incoming>,
    ) -> Result<(), Refusal> {
        let full = |text| Refusal::new(Code::LimitReached, "broker", text);
        let client = Consumer::connect(&self.receivers, caller, self.peer, None);
        let mut client = client.ok_or_else(|| full(NO_SEAT))?;
        client.send(Command::OpenProducer {
            conn: client.seat.conn,
            link: LINK,
            target: Box::new(ProducerTarget::PerMessage),
        });
        let opened = |effect| match effect {
            Effect::ProducerOpened { producer, credit, .. } => Some((producer, credit)),
            _ => None,
        };
        let (producer, credit) = client.next(opened).await?;
        if credit == 0 {
            let granted = client.next(|effect| matches!(effect, Effect::ProducerCredit { .. }).then_some(()));
            let granted = tokio::time::timeout(CREDIT_WITHIN, granted).await;
            granted.map_err(|_| full("the broker's memory limit is reached: try again later"))??;
        }
        client.send(Command::PublishToEach(Box::new(CompositeSend {
            producer,
            tag: 0,
            copies,
            skips_deleted_temporaries: false,
            number: None,
            settled: false,
            txn: None,
        })));
        let outcome =
            |effect| if let Effect::Published { outcome, .. } = effect { Some(outcome) } else { None };
        match client.next(outcome).await? {
            Publication::Refused(refusal) => Err(Refusal::clone(&refusal)),
            _ => Ok(()),
        }
    }
}

/// The reason why an awaited effect does not come.
enum Ended {
    Refused(Refusal),
    Stopping,
}

const STOPPING: &str = "the broker is stopping: try again";

impl From<Ended> for ApiError {
    fn from(ended: Ended) -> Self {
        if let Ended::Refused(refusal) = ended { refusal.into() } else { Self::unavailable(STOPPING) }
    }
}

impl From<Ended> for Refusal {
    fn from(ended: Ended) -> Self {
        if let Ended::Refused(refusal) = ended {
            refusal
        } else {
            Self::new(Code::IllegalState, "broker", STOPPING)
        }
    }
}

/// Dropping it ends its connection, and a message that it has not acknowledged goes back.
pub(super) struct Consumer {
    engine: EngineHandle,
    seat: Seat,
    inbox: Inbox,
    effects: VecDeque<Effect>,
    key: Option<ConsumerKey>,
    has_delivery: bool,
}

impl Drop for Consumer {
    fn drop(&mut self) {
        // No application has seen what it holds, so that must not count as a failed attempt.
        if let Some(consumer) = self.key {
            self.send(Command::CloseConsumer {
                consumer,
                mode: CloseMode::Expire,
                leftover: Leftover::Released,
            });
        }
        self.send(Command::Disconnect { conn: self.seat.conn });
        self.engine.send(Input::Unregister { conn: self.seat.conn });
    }
}

impl Consumer {
    pub(super) fn connect(
        receivers: &Receivers,
        caller: Option<&Caller>,
        peer: SocketAddr,
        id: Option<String>,
    ) -> Option<Self> {
        let seat = receivers.connections.enter()?;
        let ((effects, inbox), conn) = (mailbox(), seat.conn);
        receivers.engine.send(Input::Register { conn, effects });
        let consumer = Self {
            engine: receivers.engine.clone(),
            seat,
            inbox,
            effects: VecDeque::new(),
            key: None,
            has_delivery: false,
        };
        let client = Client {
            id: id.unwrap_or_else(|| format!("rest:{peer}")),
            user: caller.map_or(ANONYMOUS, Caller::principal).to_owned(),
            address: peer.to_string(),
            protocol: "http",
            sole: false,
            checks_user_id: false,
        };
        consumer.send(Command::Connect { conn, client });
        Some(consumer)
    }

    fn send(&self, command: Command) {
        self.engine.send(Input::Commands {
            conn: self.seat.conn,
            commands: vec![command],
            brake: self.inbox.brake(),
        });
    }

    /// The next effect that `pick` takes. A refusal ends the wait. It may be cancelled without losing an effect.
    async fn next<T>(&mut self, pick: impl Fn(Effect) -> Option<T>) -> Result<T, Ended> {
        loop {
            match self.effects.pop_front() {
                Some(
                    Effect::ConnectRefused { refusal, .. }
                    | Effect::LinkRefused { refusal, .. }
                    | Effect::DetachLink { refusal, .. }
                    | Effect::HangUp { refusal, .. },
                ) => return Err(Ended::Refused(refusal)),
                // A message that was delivered is acknowledged and returned first.
                Some(Effect::Closing { .. }) if !self.has_delivery => return Err(Ended::Stopping),
                Some(effect) => {
                    self.has_delivery |= matches!(effect, Effect::Deliver(_));
                    if let Some(picked) = pick(effect) {
                        return Ok(picked);
                    }
                }
                None => {
                    let effects = poll_fn(|context| self.inbox.poll_recv(context)).await;
                    self.effects = effects.ok_or(Ended::Stopping)?.into();
                }
            }
        }
    }

    /// Attaches, and waits for one message until the time is over.
    pub(super) async fn wait(
        &mut self,
        receive: &Receive,
        selector: Option<String>,
    ) -> ApiResult<Option<Box<Delivery>>> {
        let spec = ConsumerSpec {
            selector,
            skips_retained: true,
            durable: receive.subscription.as_ref().map(|(_, name)| name.clone()),
            expiry: Expiry { policy: ExpiryPolicy::LinkDetach, timeout: SUBSCRIPTION_IDLE_S },
            ..ConsumerSpec::of_sources(receive.sources.clone())
        };
        self.send(Command::OpenConsumer { conn: self.seat.conn, link: LINK, spec: Box::new(spec) });
        let opened =
            |effect| if let Effect::ConsumerOpened { consumer, .. } = effect { Some(consumer) } else { None };
        let consumer = self.next(opened).await?;
        self.key = Some(consumer);
        self.send(Command::AcknowledgeIndividually { consumer });
        let outcome = |effect| match effect {
            Effect::Deliver(delivery) => Some(Some(delivery)),
            Effect::Drained { .. } => Some(None),
            _ => None,
        };
        self.send(Command::Credit { consumer, limit: 1, drain: false });
        if let Ok(_place) = WAITING.try_acquire()
            && let Ok(delivered) =
                tokio::time::timeout(Duration::from_millis(receive.wait_ms), self.next(outcome)).await
        {
            return Ok(delivered?);
        }
        // A message that is there must be returned, however short the time was.
        self.send(Command::Credit { consumer, limit: 1, drain: true });
        Ok(self.next(outcome).await?)
    }

    /// Acknowledges the delivery, if there was one, and leaves. It returns when both are durable.
    pub(super) async fn finish(&mut self, receive: &Receive, tag: Option<u64>) -> ApiResult<()> {
        let Some(consumer) = self.key else { return Ok(()) };
        let mode = if receive.is_last { CloseMode::Close } else { CloseMode::Expire };
        if let Some(tag) = tag {
            self.send(Command::Settle {
                consumer,
                first: tag,
                last: tag,
                outcome: Settlement::Accepted,
                confirm: true,
                txn: None,
            });
            self.next(|effect| matches!(effect, Effect::Settled { .. }).then_some(())).await?;
        }
        self.key = None;
        self.send(Command::CloseConsumer { consumer, mode, leftover: Leftover::Released });
        let closed = self.next(|effect| matches!(effect, Effect::LinkClosed { .. }).then_some(())).await;
        // An acknowledged message must reach the caller, even if the connection has ended meanwhile.
        if tag.is_some() { Ok(()) } else { Ok(closed?) }
    }

    /// Deletes the subscription of a `clientId`, if there is one.
    pub(super) async fn unsubscribe(&mut self, receive: &Receive) -> ApiResult<()> {
        let Some((_, name)) = receive.subscription.clone() else { return Ok(()) };
        self.send(Command::DeleteSubscription { conn: self.seat.conn, link: LINK, name, global: false });
        match self.next(|effect| matches!(effect, Effect::SubscriptionDeleted { .. }).then_some(())).await {
            Err(Ended::Refused(refusal)) if refusal.code == Code::SubscriptionNotFound => Ok(()),
            deleted => Ok(deleted?),
        }
    }
}
