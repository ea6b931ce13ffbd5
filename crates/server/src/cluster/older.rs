//! Keeps this release out of a running cluster whose `compatibility` is below 0.7.
//!
//! The first leader of this release migrates such a cluster's data, and the older members must not run meanwhile. So the cluster is
//! stopped and upgraded as a whole. [`MemberInfo::check`](super::MemberInfo::check) refuses an older member that starts later.

use crate::cluster::{MemberError, PACKETS, call};
use crate::reactor::tls::Certificates;
use axum::body::Body;
use axum::http::{HeaderName, Request, StatusCode};
use futures_util::future::join_all;
use std::time::Duration;

/// The header by which a member of release 0.8 or later differs from an older one when it refuses a stranger.
pub(crate) const FIXED_COMPATIBILITY: HeaderName = HeaderName::from_static("postroad-compatibility");
/// How long a start waits for the other members. One that is slower counts as stopped.
const WITHIN: Duration = Duration::from_secs(2);

/// The kind of process at a member's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Nothing,
    OlderMember,
    UpgradedMember,
}

/// Calls a member without the cluster's secret. Members of all releases refuse that themselves, also without a leader, and change
/// nothing.
async fn probe(address: &str, certificates: &Certificates) -> Found {
    let Ok(request) = Request::get(PACKETS).body(Body::empty()) else { return Found::Nothing };
    match tokio::time::timeout(WITHIN, call::ask(address, certificates, request)).await {
        Ok(Ok(response)) if response.headers().contains_key(FIXED_COMPATIBILITY) => Found::UpgradedMember,
        Ok(Ok(response)) if response.status() == StatusCode::FORBIDDEN => Found::OlderMember,
        _ => Found::Nothing,
    }
}

/// Checks that a cluster whose stored `compatibility` is below 0.7 has been stopped. If an upgraded member runs, it has been.
///
/// # Errors
/// [`MemberError::OlderCluster`] if only members of an older release respond at these addresses.
pub(super) async fn check_stopped(others: &[String], certificates: &Certificates) -> Result<(), MemberError> {
    let found = join_all(others.iter().map(|address| probe(address, certificates))).await;
    match found.iter().position(|it| *it == Found::OlderMember) {
        Some(older) if !found.contains(&Found::UpgradedMember) => {
            Err(MemberError::OlderCluster(others[older].clone()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::response::IntoResponse;
    use postroad_config::Config;

    /// The address of a server that gives this response to every request.
    async fn member(response: impl IntoResponse + Clone + Send + Sync + 'static) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(async move || response.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let router = router.clone();
                let service = hyper::service::service_fn(move |request| {
                    tower::Service::call(&mut router.clone(), request)
                });
                let stream = hyper_util::rt::TokioIo::new(stream);
                tokio::spawn(hyper::server::conn::http1::Builder::new().serve_connection(stream, service));
            }
        });
        address
    }

    #[tokio::test]
    async fn a_cluster_still_runs_if_only_older_members_respond() {
        let certificates = Certificates::read(&Config::development("A")).unwrap();
        let older = member(StatusCode::FORBIDDEN).await;
        let upgraded = member((StatusCode::FORBIDDEN, [(FIXED_COMPATIBILITY, "0.7")])).await;
        let starting = member(StatusCode::SERVICE_UNAVAILABLE).await;

        let checked = check_stopped(&[starting.clone(), older.clone()], &certificates).await;
        assert!(matches!(checked, Err(MemberError::OlderCluster(address)) if address == older));
        check_stopped(&[starting], &certificates).await.unwrap();
        check_stopped(&[older, upgraded], &certificates).await.unwrap();
    }
}
