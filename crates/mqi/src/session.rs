//! The AMQP connection behind a connection handle: its objects, its unit of work, and reconnection (MQI-4, MQI-7).

use crate::channel::Plan;
use crate::open::Object;
use crate::reason::{Failure, Result, fail};
use crate::subscribe::Subscription;
use futures_util::FutureExt as _;
use libmqm_sys::{self as mq, exits};
use postroad_client::codec::Symbol;
use postroad_client::{Client, ConnectOptions, Coordinator, Error, Transaction};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Seconds for which a lost connection is made again, as IBM's `MQReconnectTimeout`.
const RECONNECT_SECONDS: u64 = 1_800;
/// Objects that a connection may have open.
const MAX_HANDLES: usize = 10_000;

/// The state of the unit of work.
#[derive(Default)]
enum Work {
    #[default]
    None,
    Open(Transaction),
    /// It ended with an earlier connection, and the application has yet to commit or back out.
    Lost,
}

/// The outcomes of the puts with `MQPMO_ASYNC_RESPONSE` since the last `MQSTAT`.
#[derive(Default)]
pub(crate) struct AsynchronousPuts {
    pub(crate) succeeded: i32,
    pub(crate) failed: i32,
    /// The reason and the object of the first failure.
    pub(crate) first_failure: Option<(i32, String)>,
}

pub(crate) struct Session {
    pub(crate) client: Client,
    /// The broker's name.
    pub(crate) broker: String,
    pub(crate) plan: Plan,
    /// One of `MQRCN_*`.
    reconnect: i32,
    pub(crate) objects: BTreeMap<i32, Object>,
    pub(crate) subscriptions: BTreeMap<i32, Subscription>,
    /// Each subscription that forwards to a queue holds a reference, so that the keeper drives the connection without a pause.
    pub(crate) forwarders: Arc<()>,
    pub(crate) asynchronous_puts: AsynchronousPuts,
    /// The connection was made again, and the event handler has not been told.
    pub(crate) has_reconnected: bool,
    /// An asynchronous put of a persistent message has failed in the unit of work, so that can only be backed out.
    pub(crate) must_back_out: bool,
    coordinator: Option<Coordinator>,
    work: Work,
}

/// Connects to the first broker of the plan that accepts the connection. Also returns its channel's `MQRCN_*`.
async fn dial(plan: &Plan) -> Result<(Client, String, i32)> {
    let mut failure = fail(mq::MQRC_HOST_NOT_AVAILABLE, "the channel has no address");
    for target in &plan.targets {
        match dial_one(&target.options, plan.manager.as_deref()).await {
            Ok((client, broker)) => return Ok((client, broker, target.reconnect)),
            // The first refusal says more than a later address that does not answer.
            Err(next) if failure.reason == mq::MQRC_HOST_NOT_AVAILABLE => failure = next,
            Err(_) => {}
        }
        if let Some(preference) = &target.preference {
            preference.move_to_end();
        }
    }
    Err(failure)
}

async fn dial_one(target: &ConnectOptions, manager: Option<&str>) -> Result<(Client, String)> {
    let client = Client::connect(target).await.map_err(|error| match &error {
        Error::ConnectionClosed(peer) if peer.condition == "amqp:unauthorized-access" => peer.clone().into(),
        Error::Unreachable { .. } | Error::Insecure { .. } | Error::Login { .. } | Error::LoginUnchecked => {
            error.into()
        }
        _ => fail(mq::MQRC_Q_MGR_NOT_AVAILABLE, format!("{}: {error}", target.url)),
    })?;
    let open = client.peer();
    // Other brokers would ignore the link properties for exclusive input and browse cursors.
    if open.properties.as_ref().is_none_or(|all| all.get("postroad:instance").is_none()) {
        // A broker that refuses the user opens the connection, and closes it at once.
        return Err(match client.close().await {
            Err(Error::ConnectionClosed(peer)) => peer.into(),
            _ => fail(mq::MQRC_ENVIRONMENT_ERROR, format!("{} is not a Postroad broker", target.url)),
        });
    }
    if let Some(manager) = manager.filter(|manager| *manager != open.container_id) {
        let text = format!("the broker at {} is '{}', not '{manager}'", target.url, open.container_id);
        return Err(fail(mq::MQRC_Q_MGR_NAME_ERROR, text));
    }
    Ok((client, open.container_id))
}

impl Session {
    pub(crate) async fn connect(mut plan: Plan) -> Result<Self> {
        let (client, broker, reconnect) = dial(&plan).await?;
        if reconnect == exits::MQRCN_Q_MGR {
            plan.manager = Some(broker.clone());
        }
        Ok(Self {
            client,
            broker,
            plan,
            reconnect,
            objects: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            forwarders: Arc::default(),
            asynchronous_puts: AsynchronousPuts::default(),
            has_reconnected: false,
            must_back_out: false,
            coordinator: None,
            work: Work::None,
        })
    }

    pub(crate) fn user(&self) -> &str {
        self.plan.targets.first().and_then(|target| target.options.url.user.as_deref()).unwrap_or_default()
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.client.failed().now_or_never().is_some()
    }

    pub(crate) const fn reconnects(&self) -> bool {
        matches!(self.reconnect, exits::MQRCN_YES | exits::MQRCN_Q_MGR)
    }

    /// The failure of a call whose outcome is unknown, so that it must not be repeated after a reconnection.
    pub(crate) fn in_doubt(&self, failure: Failure) -> Failure {
        match failure.reason {
            mq::MQRC_CONNECTION_BROKEN if self.reconnects() => {
                Failure { reason: mq::MQRC_CALL_INTERRUPTED, ..failure }
            }
            _ => failure,
        }
    }

    /// Makes a lost connection again, and opens its objects again.
    pub(crate) async fn reconnect(&mut self, mut interrupt: watch::Receiver<bool>) -> Result<()> {
        let seconds = std::env::var("POSTROAD_MQI_RECONNECT_SECONDS").ok().and_then(|it| it.parse().ok());
        let (began, limit) = (Instant::now(), Duration::from_secs(seconds.unwrap_or(RECONNECT_SECONDS)));
        let mut delay = Duration::from_millis(50);
        (self.client, self.broker) = loop {
            let attempt = async {
                tokio::time::sleep(delay).await;
                dial(&self.plan).await
            };
            let failure = tokio::select! {
                dialled = attempt => match dialled {
                    Ok((client, broker, _)) => break (client, broker),
                    Err(failure) => failure,
                },
                _ = interrupt.wait_for(|is_interrupted| *is_interrupted) => return Err(fail(mq::MQRC_CALL_INTERRUPTED, "")),
            };
            if began.elapsed() >= limit || failure.reason == mq::MQRC_NOT_AUTHORIZED {
                self.reconnect = exits::MQRCN_NO;
                return Err(Failure { reason: mq::MQRC_RECONNECT_FAILED, ..failure });
            }
            delay = (delay * 2).min(Duration::from_secs(2));
        };
        (self.coordinator, self.has_reconnected) = (None, true);
        if matches!(self.work, Work::Open(_)) {
            self.work = Work::Lost;
        }
        let mut objects = std::mem::take(&mut self.objects);
        for object in objects.values_mut() {
            self.reopen(object).await;
        }
        self.objects = objects;
        for subscription in self.subscriptions.values_mut() {
            subscription.reopen(&self.client, &self.forwarders).await;
        }
        Ok(())
    }

    pub(crate) fn object(&mut self, handle: i32) -> Result<&mut Object> {
        self.objects
            .get_mut(&handle)
            .ok_or_else(|| fail(mq::MQRC_HOBJ_ERROR, "the object handle is not valid"))
    }

    pub(crate) fn check_free_handle(&self) -> Result<()> {
        if self.objects.len() + self.subscriptions.len() >= MAX_HANDLES {
            return Err(fail(
                mq::MQRC_HANDLE_NOT_AVAILABLE,
                format!("the connection has reached the limit of {MAX_HANDLES} open objects"),
            ));
        }
        Ok(())
    }

    /// Fails if the unit of work has ended with an earlier connection.
    pub(crate) fn check_work(&self) -> Result<()> {
        match self.work {
            Work::Lost => Err(fail(
                mq::MQRC_BACKED_OUT,
                "the unit of work ended when the connection was lost: call MQBACK",
            )),
            _ => Ok(()),
        }
    }

    /// The transaction of the unit of work, which begins with its first message.
    pub(crate) async fn transaction(&mut self) -> Result<Transaction> {
        self.check_work()?;
        if let Work::Open(transaction) = &self.work {
            return Ok(transaction.clone());
        }
        let coordinator = match self.coordinator.take() {
            Some(coordinator) => coordinator,
            // A failed put leaves the rest of the unit of work intact, as in IBM MQ.
            None => {
                self.client.coordinator_with(&[Symbol::from_static("postroad:tolerate-refusals")]).await?
            }
        };
        let transaction = coordinator.begin().await?;
        (self.coordinator, self.work) = (Some(coordinator), Work::Open(transaction.clone()));
        Ok(transaction)
    }

    pub(crate) async fn commit(&mut self) -> Result<()> {
        if self.is_broken() && !matches!(self.work, Work::Lost) {
            if !self.reconnects() {
                self.work = Work::None;
            }
            return Err(self.client.failed().await.into());
        }
        if self.must_back_out {
            self.back_out().await?;
            return Err(fail(mq::MQRC_BACKED_OUT, "an asynchronous put failed: call MQSTAT for details"));
        }
        match (std::mem::take(&mut self.work), &self.coordinator) {
            (Work::None, _) => Ok(()),
            (Work::Open(transaction), Some(coordinator)) => match coordinator.commit(transaction).await {
                Err(Error::Transaction(refusal)) => {
                    self.note_backout();
                    Err(fail(mq::MQRC_BACKED_OUT, refusal.to_string()))
                }
                other => other.map_err(|error| self.in_doubt(error.into())),
            },
            _ => Err(fail(mq::MQRC_BACKED_OUT, "the unit of work ended when the connection was lost")),
        }
    }

    pub(crate) async fn back_out(&mut self) -> Result<()> {
        self.must_back_out = false;
        match (std::mem::take(&mut self.work), &self.coordinator) {
            (Work::Open(transaction), Some(coordinator)) => match coordinator.roll_back(transaction).await {
                // The broker refuses only a transaction that it has rolled back already.
                Ok(()) | Err(Error::Transaction(_)) => self.note_backout(),
                Err(error) => return Err(error.into()),
            },
            (Work::None, _) if self.is_broken() => return Err(self.client.failed().await.into()),
            _ => {}
        }
        Ok(())
    }

    fn note_backout(&mut self) {
        self.objects
            .values_mut()
            .filter_map(|object| object.input.as_mut())
            .for_each(crate::reader::Reader::note_return);
    }

    /// Commits, and closes the connection.
    pub(crate) async fn end(&mut self) -> Result<()> {
        self.reconnect = exits::MQRCN_NO;
        let committed = if matches!(self.work, Work::None) { Ok(()) } else { self.commit().await };
        self.subscriptions.clear();
        if !self.is_broken()
            && let Err(error) = self.client.close().await
        {
            crate::log::report("MQDISC", &error.into());
        }
        self.objects.clear();
        committed
    }
}
