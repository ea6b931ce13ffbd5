//! The connections of bridges: a task for each definition calls its server, and calls again. Only a broker that serves clients has a
//! reactor, so in a cluster the leader runs them.

use crate::handoff::admin::{AdminError, AdminHandle};
use crate::handoff::bridges::Running;
use crate::reactor::dial::{self, Access};
use crate::reactor::{Adapter, Reactor};
use postroad_amqp::InitiateSasl;
use postroad_api::{LinkState, ask};
use postroad_bridge::{Bridge, Setup, SharedStatus, Status};
use postroad_model::definition::{BridgeProtocol, BridgeSettings, Noun, Plain};
use postroad_model::url::mask_urls;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// Bytes of a fetched message that are read in any case: the largest packet of MQTT. A server sends an unconfirmed message again and
/// again, so one that is too large must be taken and made a dead letter.
const LARGEST: usize = (256 << 20) + 5;

/// The facts about the broker that its bridges need.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    pub(crate) admin: AdminHandle,
    pub(crate) broker: String,
    pub(crate) max_message_size: u64,
}

/// One bridge with one version of its settings.
#[derive(Clone)]
struct Caller {
    reactor: Rc<Reactor>,
    home: Rc<Home>,
    name: String,
    settings: Arc<BridgeSettings>,
    running: Running,
}

/// Runs the bridges that are defined, until the broker stops.
pub(super) async fn run(reactor: Rc<Reactor>, home: Home) {
    let (home, mut stop) = (Rc::new(home), reactor.stop.clone());
    let (bridges, mut tasks) = (&home.admin.bridges, BTreeMap::new());
    let mut changes = bridges.changed.subscribe();
    let following = async {
        loop {
            let change = *changes.borrow_and_update();
            match follow(&reactor, &home, &mut tasks).await {
                Ok(()) => drop(bridges.followed.send_replace(change)),
                Err(AdminError::Stopped) => return,
                Err(error) => tracing::error!(%error, "failed to read the bridge definitions"),
            }
            // The sender lives as long as `home`.
            let _ = changes.changed().await;
        }
    };
    tokio::select! {
        () = following => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

/// Ends the tasks whose settings have changed, and starts those that are missing.
async fn follow(
    reactor: &Rc<Reactor>,
    home: &Rc<Home>,
    tasks: &mut BTreeMap<String, (Caller, JoinHandle<()>)>,
) -> Result<(), AdminError> {
    let listed = home.admin.ask(ask::list_definitions(Noun::Bridge, None, usize::MAX)).await?;
    let defined: BTreeMap<&String, &BridgeSettings> = listed
        .iter()
        .filter_map(|item| Some((&item.name, BridgeSettings::unwrap(&item.definition)?)))
        .collect();
    let outdated: Vec<_> =
        tasks.extract_if(.., |name, (caller, _)| defined.get(name) != Some(&&*caller.settings)).collect();
    for (_, (Caller { running, .. }, _)) in &outdated {
        running.status.lock().is_stopping = true;
        running.wake.notify_waiters();
    }
    for (name, (_, task)) in outdated {
        if let Err(error) = task.await {
            tracing::error!(bridge = name, %error, "bridge task failed");
        }
    }
    let mut all = home.admin.bridges.running();
    all.retain(|name, _| defined.contains_key(name));
    for (name, settings) in defined {
        if tasks.contains_key(name) {
            continue;
        }
        let status = SharedStatus::default();
        let counters = all.get(name).map(|earlier| earlier.status.lock().counters).unwrap_or_default();
        let (state, reason) = if settings.enabled {
            (LinkState::Calling, "")
        } else {
            (LinkState::Stopped, "stopped by an operator")
        };
        *status.lock() = Status {
            state,
            reason: reason.into(),
            since: reactor.clock.mono(),
            counters,
            ..Status::default()
        };
        let running = Running { status, clock: reactor.clock, wake: Arc::default() };
        all.insert(name.clone(), running.clone());
        let settings = Arc::new(settings.clone());
        let caller = Caller {
            reactor: Rc::clone(reactor),
            home: Rc::clone(home),
            name: name.clone(),
            settings,
            running,
        };
        tasks.insert(name.clone(), (caller.clone(), crate::tasks::spawn_local(caller.keep_calling())));
    }
    Ok(())
}

impl Caller {
    fn is_stopping(&self) -> bool {
        self.running.status.lock().is_stopping || *self.reactor.stop.borrow()
    }

    /// Waits for `work`; `None` if an operator or the end of the broker comes first.
    async fn unless_woken<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let (mut stop, woken) = (self.reactor.stop.clone(), self.running.wake.notified());
        if self.is_stopping() {
            return None;
        }
        tokio::select! {
            done = work => Some(done),
            () = woken => None,
            _ = stop.wait_for(|stop| *stop) => None,
        }
    }

    async fn keep_calling(self) {
        let (backoff, mut failed) = (&self.settings.backoff, 0_u32);
        while self.settings.enabled && !self.is_stopping() {
            let Some(reason) = self.call().await.filter(|_| !self.is_stopping()) else { continue };
            let now = self.reactor.clock.mono();
            let delay = {
                let mut status = self.running.status.lock();
                let has_run = status.state == LinkState::Running;
                let was_well = has_run && (status.has_culprit || now - status.since >= backoff.min_uptime);
                failed = if was_well { 1 } else { failed.saturating_add(1) };
                let delay = backoff.delay_ms(failed, uuid::Uuid::new_v4().as_fields().0);
                if status.reason != reason {
                    tracing::warn!(bridge = self.name, reason, "bridge is not connected");
                }
                status.since = if has_run { now } else { status.since };
                status.next_call = delay.map(|delay| now.saturating_add(delay));
                (status.state, status.reason) = match delay {
                    Some(_) => (LinkState::Retrying, reason),
                    None => (LinkState::Stopped, format!("gave up after {failed} attempts: {reason}")),
                };
                delay
            };
            let pause = tokio::time::sleep(delay.map_or(Duration::MAX, Duration::from_millis));
            if self.unless_woken(pause).await.is_none() {
                failed = 0;
            }
            let mut status = self.running.status.lock();
            (status.state, status.next_call) = (LinkState::Calling, None);
        }
    }

    /// Tries each address until a server accepts the login, and serves that connection. The reason of the end; `None` if an operator
    /// has broken the call off.
    async fn call(&self) -> Option<String> {
        let logins = match self.unless_woken(dial::logins(self.settings.auth.as_ref())).await? {
            Ok(logins) => logins,
            Err(reason) => return Some(reason),
        };
        let mut reasons = Vec::new();
        for (login, address) in
            logins.iter().flat_map(|login| self.settings.address.iter().map(move |it| (login, it)))
        {
            let reason = self.serve(address, login).await?;
            reasons.push(format!("{}: {reason}", mask_urls(address)));
            if self.running.status.lock().state == LinkState::Running {
                return reasons.pop();
            }
        }
        Some(reasons.join("; "))
    }

    async fn serve(&self, address: &str, login: &InitiateSasl) -> Option<String> {
        let Self { reactor, home, settings, .. } = self;
        let subprotocol = if settings.speaks() == BridgeProtocol::Amqp { "amqp" } else { "mqtt" };
        let access = Access {
            ca: &settings.ca,
            auth: settings.auth.as_ref(),
            subprotocol,
            trusts_system: true,
            alpn: settings.alpn.as_deref(),
            policy: None,
        };
        let connecting = async {
            dial::connect(settings.endpoint(address).map_err(|refusal| refusal.message)?, access, reactor)
                .await
        };
        let (peer, connected) = match self.unless_woken(connecting).await? {
            Ok(connected) => connected,
            Err(reason) => return Some(reason),
        };
        let setup = Setup {
            broker: home.broker.clone(),
            name: self.name.clone(),
            settings: Arc::clone(settings),
            host: peer.host,
            address: peer.address,
            login: login.clone(),
            largest: usize::try_from(home.max_message_size)
                .map_or(usize::MAX, |own| own.saturating_add(1 << 20))
                .max(LARGEST),
            seed: uuid::Uuid::new_v4().as_u64_pair().0,
        };
        let adapter = |conn| -> Adapter {
            Box::new(Bridge::new(conn, setup, self.running.status.clone(), reactor.clock.mono()))
        };
        Some(connected.serve(adapter, reactor).await.unwrap_or_default())
    }
}
