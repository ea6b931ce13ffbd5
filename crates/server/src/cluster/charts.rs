//! A follower copies the leader's charts of the last day, and continues them if it becomes the leader (MEM-26).
//!
//! They change with every round, and a gap does no harm, so they are not in the log. The anchors of the leader's audit log come along
//! (AU-30): an entry for them that can't be committed would block checkpoints and changes of members.

use crate::cluster::Transport;
use crate::cluster::call::{self, SECRET};
use crate::stats::Charts;
use axum::body::Body;
use axum::extract::Request;
use axum::http::HeaderName;
use postroad_audit::Anchor;
use std::time::Duration;
use tokio::sync::watch;

/// The path at which a leader hands out its charts.
pub(crate) const CHARTS: &str = "/cluster/charts";
/// The header with the anchors, as JSON.
pub(crate) const ANCHORS: HeaderName = HeaderName::from_static("postroad-audit-anchors");
/// The time between two copies, and after a failed one.
const INTERVAL: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_secs(2);
/// Bytes of the charts at most.
const LONGEST: usize = 4 << 20;

/// Copies from each leader in turn, until this member follows no more.
pub(super) async fn keep_copying(transport: Transport, mut leader: watch::Receiver<Option<String>>) {
    while let Ok(Some(address)) = leader.wait_for(Option::is_some).await.map(|known| known.clone()) {
        let pause = match copy(&transport, &address).await {
            Ok((charts, anchors)) => {
                transport.keep_charts(charts, anchors);
                tracing::debug!(leader = address, "copied the leader's charts and audit anchors");
                INTERVAL
            }
            Err(error) => {
                tracing::debug!(leader = address, error, "failed to copy the leader's charts");
                RETRY
            }
        };
        if let Ok(Err(_)) = tokio::time::timeout(pause, leader.changed()).await {
            return;
        }
    }
}

async fn copy(transport: &Transport, leader: &str) -> Result<(Charts, Vec<Anchor>), String> {
    let request = Request::get(CHARTS).header(SECRET, transport.common().secrets.shown());
    let request = request.body(Body::empty()).map_err(|error| error.to_string())?;
    let answer = call::ask(leader, transport.certificates(), request).await?;
    if !answer.status().is_success() {
        return Err(call::reason(answer).await);
    }
    let anchors = answer.headers().get(ANCHORS).map(|it| serde_json::from_slice(it.as_bytes())).transpose();
    let anchors = anchors.map_err(|error| error.to_string())?.unwrap_or_default();
    let read = tokio::time::timeout(INTERVAL, axum::body::to_bytes(Body::new(answer), LONGEST)).await;
    let text = read.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    Ok((serde_json::from_slice(&text).map_err(|error| error.to_string())?, anchors))
}
