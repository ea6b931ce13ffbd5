//! The way between operators and the reactor's bridges: their status, and the word that definitions have changed.

use crate::clock::Clock;
use postroad_api::{DefinitionView, LinkState, PlanRequest, Request};
use postroad_bridge::SharedStatus;
use postroad_model::definition::{BridgeSettings, Noun, Plain};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// How long an answer waits for the bridges to follow a change.
const FOLLOWED_WITHIN: Duration = Duration::from_secs(10);

/// A bridge that the reactor runs.
#[derive(Clone, Debug)]
pub(crate) struct Running {
    pub(crate) status: SharedStatus,
    /// The clock of its times.
    pub(crate) clock: Clock,
    /// Ends its wait for the next call.
    pub(crate) wake: Arc<Notify>,
}

/// All bridges of this process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bridges {
    running: Arc<Mutex<BTreeMap<String, Running>>>,
    /// Counts the changes, and those of them that the reactor has followed.
    pub(crate) changed: watch::Sender<u64>,
    pub(crate) followed: watch::Sender<u64>,
}

impl Bridges {
    pub(crate) fn running(&self) -> MutexGuard<'_, BTreeMap<String, Running>> {
        // No change leaves it half done.
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a request may change a bridge.
    pub(crate) fn are_meant_by(request: &Request) -> bool {
        let noun = match request {
            Request::PutDefinition { definition, .. } => definition.noun(),
            Request::Plan(PlanRequest::Apply(step, _)) => step.thing().noun,
            Request::Plan(PlanRequest::Bridge(..)) => Noun::Bridge,
            Request::Configure(written) => written.noun,
            Request::DeleteDefinition { noun, .. } | Request::Unconfigure { noun, .. } => *noun,
            _ => return matches!(request, Request::EnableBridge { .. }),
        };
        noun == Noun::Bridge
    }

    /// Waits until the reactor has followed all changes so far: the connections of earlier settings have ended.
    pub(crate) async fn follow(&self) {
        let (change, mut followed) = (*self.changed.borrow(), self.followed.subscribe());
        let has_followed = async {
            tokio::select! {
                _ = followed.wait_for(|count| *count >= change) => {}
                () = self.changed.closed() => {}
            }
        };
        if tokio::time::timeout(FOLLOWED_WITHIN, has_followed).await.is_err() {
            tracing::warn!("timed out waiting for bridges to apply a change");
        }
    }

    /// Lets a bridge that waits call at once, and forgets its warning.
    pub(crate) fn wake(&self, name: &str) {
        if let Some(running) = self.running().get(name) {
            running.status.lock().warning.clear();
            running.status.lock().session_warning.clear();
            running.wake.notify_waiters();
        }
    }

    /// Adds the state of its connection to the engine's view of a bridge.
    pub(crate) fn complete(&self, definition: &mut DefinitionView) {
        let (Some(view), Some(settings)) =
            (&mut definition.bridge, BridgeSettings::unwrap(&definition.definition))
        else {
            return;
        };
        view.state = if settings.enabled { LinkState::Calling } else { LinkState::Stopped };
        if let Some(Running { status, clock, .. }) = self.running().get(&definition.name) {
            let (status, now) = (status.lock().clone(), clock.now());
            (view.state, view.reason, view.warning) = (status.state, status.reason, status.warning);
            view.since = now.wall.saturating_sub(now.mono.saturating_sub(status.since));
            view.next_call_in_ms = status.next_call.map(|next| next.saturating_sub(now.mono));
            view.counters = status.counters;
            view.session_warning = status.session_warning;
            for (flow, known) in
                view.flows.iter_mut().zip(status.flows).filter(|_| status.state == LinkState::Running)
            {
                (flow.given, flow.refused) = (known.given.min(flow.waiting), known.refused);
                flow.waiting -= flow.given;
            }
        }
        view.waiting = view.flows.iter().map(|flow| flow.waiting).sum();
        view.given = view.flows.iter().map(|flow| flow.given).sum();
    }
}
