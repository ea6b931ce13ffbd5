//! Clients and brokers that come by HTTP and want AMQP, MQTT or STOMP over WebSocket. They log in by the means of their protocol.

use super::ServerInfo;
use super::errors::ApiError;
use super::guard::{is_foreign, strange_host};
use crate::reactor::protocols::{PROTOCOLS, Row};
use crate::reactor::websocket::Upgraded;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use postroad_model::refusal::{Code, Refusal};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

/// To who serves clients, and who may come.
#[derive(Clone)]
struct Gate {
    sockets: mpsc::UnboundedSender<Upgraded>,
    /// Shared, because the router clones the gate for each of its routes, and for each request.
    info: Arc<ServerInfo>,
    /// The protocols of the path, among which the subprotocol chooses.
    protocols: &'static [Row],
}

/// Adds WebSocket to the routes of a listener. Clients choose their protocol by the subprotocol, at any path that no protocol has for itself.
pub(crate) fn with_websockets(
    router: Router,
    sockets: &mpsc::UnboundedSender<Upgraded>,
    info: &ServerInfo,
) -> Router {
    let info = Arc::new(info.clone());
    let gate = |protocols| Gate { sockets: sockets.clone(), info: Arc::clone(&info), protocols };
    let router = router.layer(from_fn_with_state(gate(PROTOCOLS), divert));
    let own =
        PROTOCOLS.iter().flat_map(|row| row.paths.iter().map(|path| (*path, std::slice::from_ref(row))));
    own.chain([("/ws", PROTOCOLS)]).fold(router, |router, (path, protocols)| {
        router.merge(Router::new().route(path, get(upgrade)).with_state(gate(protocols)))
    })
}

/// Whether a client asks for WebSocket. Members of a cluster call a path of their own.
pub(crate) fn is_websocket_client(request: &Request) -> bool {
    request.method() == Method::GET
        && names(request.headers(), header::UPGRADE, "websocket")
        && request.uri().path() != crate::cluster::PACKETS
}

/// Takes such a request away from the console and from REST.
async fn divert(gate: State<Gate>, request: Request, next: Next) -> Response {
    if is_websocket_client(&request) { upgrade(gate, request).await } else { next.run(request).await }
}

async fn upgrade(State(gate): State<Gate>, mut request: Request) -> Response {
    let log = &gate.info.statistics.connections;
    let mut origin = super::Origin::of(&request);
    if let Some(error) = stranger(&gate.info, &request) {
        let reason = error.message().to_owned();
        let response = error.into_response();
        log.refused_websocket(&request, origin.peer, response.status().as_u16(), &reason);
        return response;
    }
    let served =
        || gate.protocols.iter().flat_map(|row| row.subprotocols.iter().map(move |name| (*name, row)));
    // Pages that make their own WebSocket for a text protocol often name no subprotocol.
    let unnamed = gate.protocols.iter().filter(|row| row.is_text).map(|row| (None, row));
    let mut offers = served().map(|(name, protocol)| (Some(name), protocol)).chain(unnamed);
    let chosen = offers.find(|(name, _)| asks(request.headers(), *name));
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY);
    let Some((key, (subprotocol, protocol))) = key.zip(chosen) else {
        let subprotocol = served().map(|(name, _)| name).collect::<Vec<_>>().join("' or '");
        let path = request.uri().path();
        let text = format!("{path} requires WebSocket version 13 with the subprotocol '{subprotocol}'");
        log.refused_websocket(&request, origin.peer, StatusCode::UPGRADE_REQUIRED.as_u16(), &text);
        let mut answer = (StatusCode::UPGRADE_REQUIRED, text).into_response();
        answer.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        return answer;
    };
    let accept = derive_accept_key(key.as_bytes());
    // A browser shows its certificate whichever page asks.
    origin.certified.take_if(|_| is_foreign(request.headers()));
    let is_rebound = !gate.info.any_host && strange_host(&request).is_some();
    origin.anonymous_user.take_if(|_| is_rebound || is_foreign(request.headers()));
    let upgraded = hyper::upgrade::on(&mut request);
    crate::tasks::spawn(async move {
        match upgraded.await.map(|upgraded| super::connections::into_socket(upgraded, origin)) {
            // A broker that stops serves nobody.
            Ok(Some(upgraded)) => {
                drop(gate.sockets.send(Upgraded { protocol, ..upgraded }));
            }
            Ok(None) => tracing::error!("failed to obtain the TCP socket of a WebSocket connection"),
            Err(error) => tracing::debug!(%error, "a client disconnected during the WebSocket handshake"),
        }
    });
    let headers = [
        (header::CONNECTION, "upgrade"),
        (header::UPGRADE, "websocket"),
        (header::SEC_WEBSOCKET_ACCEPT, &accept),
    ];
    let subprotocol = subprotocol.map(|name| [(header::SEC_WEBSOCKET_PROTOCOL, name)]);
    (StatusCode::SWITCHING_PROTOCOLS, subprotocol, headers).into_response()
}

/// Whether the request is for what is served here (RFC 6455, section 4.2.1).
fn asks(headers: &HeaderMap, subprotocol: Option<&str>) -> bool {
    let names = |name, word| names(headers, name, word);
    names(header::CONNECTION, "upgrade")
        && names(header::UPGRADE, "websocket")
        && names(header::SEC_WEBSOCKET_VERSION, "13")
        && match subprotocol {
            Some(name) => names(header::SEC_WEBSOCKET_PROTOCOL, name),
            None => !headers.contains_key(header::SEC_WEBSOCKET_PROTOCOL),
        }
}

/// Whether a header lists a word.
fn names(headers: &HeaderMap, name: HeaderName, word: &str) -> bool {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|part| part.trim().eq_ignore_ascii_case(word))
}

/// Without logins, a page of another site could use an operator's browser to connect.
fn stranger(info: &ServerInfo, request: &Request) -> Option<ApiError> {
    if !info.logins.is_open() {
        return None;
    }
    if !info.any_host
        && let Some(host) = strange_host(request)
    {
        return Some(ApiError::strange_host(&host));
    }
    is_foreign(request.headers()).then(|| {
        let text =
            "cross-origin connection refused: when authentication is disabled, only the broker's own pages may connect. Configure users to allow other pages";
        ApiError::from(Refusal::new(Code::NotAuthorized, request.uri().path(), text))
    })
}
