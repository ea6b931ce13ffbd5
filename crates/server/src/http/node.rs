//! The management node of AMQP: a part of the REST routes, with the permissions of the connection's user (AM-21).

use super::remote::{FromAfar, ROOT};
use super::{ServerInfo, remote_router};
use crate::auth::login::Caller;
use crate::handoff::admin::AdminHandle;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::header;
use postroad_model::refusal::{Code, Refusal};
use serde::Deserialize;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::OnceLock;
use tower::Service;

/// A reply waits in memory until its link has credit.
const MAX_REPLY: usize = 256 * 1024;

/// Answers the requests of all connections.
#[derive(Debug)]
pub(crate) struct ManagementNode {
    admin: AdminHandle,
    info: ServerInfo,
    /// Built for the first request, because most brokers never get one.
    routes: OnceLock<Router>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeRequest {
    method: String,
    /// Below [`ROOT`], without a leading slash, and with the query.
    path: String,
    body: Option<Value>,
}

/// Whether the node serves a route: the definitions of destinations, links, clients and the network. It serves no messages and no users.
fn is_served(method: &str, path: &str) -> bool {
    let segments: Vec<&str> = path.split('?').next().unwrap_or_default().split('/').collect();
    match segments[..] {
        ["status" | "links"] | ["links", _] => method == "GET",
        ["queues" | "aliases" | "remotes" | "templates" | "topics" | "streams" | "subscriptions"]
        | ["queues" | "aliases" | "remotes" | "templates" | "topics" | "streams" | "subscriptions", _]
        | ["queues", _, "purge"]
        | ["subscriptions", _, _, _]
        | ["topic-strings", _, "subscriptions" | "retained"] => true,
        // Further parameters would query other brokers.
        ["explain"] => method == "GET" && !path.contains('&'),
        // The runbook of an IBM MQ cluster needs these.
        ["clients"] | ["network", "instances" | "topology"] => method == "GET",
        ["links", _, "start" | "stop"] | ["network", "suspend" | "resume"] => method == "POST",
        _ => false,
    }
}

impl ManagementNode {
    pub(crate) const fn new(admin: AdminHandle, info: ServerInfo) -> Self {
        Self { admin, info, routes: OnceLock::new() }
    }

    /// The reply to a request: JSON with the `status` and the `body` of the response. Without authentication there is no caller.
    pub(crate) async fn answer(
        &self,
        caller: Option<Caller>,
        peer: &str,
        text: &str,
    ) -> Result<String, Refusal> {
        let refusal = |code, text: String| Refusal::new(code, "request", text);
        let invalid =
            |why: String| refusal(Code::BadValue, format!("the management request is invalid: {why}"));
        let NodeRequest { method, path, body } =
            serde_json::from_str(text).map_err(|error| invalid(error.to_string()))?;
        if !is_served(&method, &path) {
            return Err(refusal(
                Code::NotSupported,
                "this endpoint is not available over AMQP: use HTTP".to_owned(),
            ));
        }
        let request = Request::builder().method(method.as_str()).uri(format!("{ROOT}/{path}"));
        let request = request.header(header::CONTENT_TYPE, "application/json");
        let mut request = request
            .body(body.map_or_else(Body::empty, |body| Body::from(body.to_string())))
            .map_err(|error| invalid(error.to_string()))?;
        if let Some(caller) = caller {
            request.extensions_mut().insert(caller);
        } else {
            // An open broker may offer AMQP to the network and keep HTTP to its own host.
            let may_manage = peer.parse::<SocketAddr>().is_ok_and(|it| it.ip().to_canonical().is_loopback());
            if !may_manage && method != "GET" {
                let text = "without authentication, only clients on the broker's host may change definitions over AMQP";
                return Err(refusal(Code::NotAuthorized, text.to_owned()));
            }
            request.extensions_mut().insert(FromAfar {
                user: format!("anonymous@{peer}"),
                may_manage,
                origin: None,
            });
        }
        let mut routes =
            self.routes.get_or_init(|| remote_router(self.admin.clone(), self.info.clone())).clone();
        let Ok(response) = routes.call(request).await;
        let status = response.status().as_u16();
        let unreadable =
            |why: String| refusal(Code::IllegalState, format!("failed to read the response: {why}"));
        let body = to_bytes(response.into_body(), MAX_REPLY).await.map_err(|_| {
            refusal(
                Code::LimitReached,
                format!("the reply exceeds {MAX_REPLY} bytes: request fewer items with 'limit'"),
            )
        })?;
        let body: Value = serde_json::from_slice(&body).map_err(|it| unreadable(it.to_string()))?;
        Ok(json!({ "status": status, "body": body }).to_string())
    }
}
