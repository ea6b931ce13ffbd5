//! Requests to other members, over their HTTP listeners.

use crate::reactor::socket::Wire;
use crate::reactor::tls::Certificates;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri, header};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use std::time::Duration;

/// How long a connection may take.
const CONNECT: Duration = Duration::from_secs(2);
/// How long a member may take for the head of an answer.
const ANSWER: Duration = Duration::from_secs(30);
/// The header by which members show that they are.
pub(crate) const SECRET: HeaderName = HeaderName::from_static("postroad-cluster");
/// The proof of `auth::membership`, for a broker that no longer has the secret.
pub(crate) const PROOF: HeaderName = HeaderName::from_static("postroad-proof");
/// Which member asks.
pub(crate) const MEMBER: HeaderName = HeaderName::from_static("postroad-member");
/// Its facts, as JSON.
pub(crate) const INFO: HeaderName = HeaderName::from_static("postroad-info");
/// The number of the process that takes a connection for packets.
pub(crate) const PROCESS: HeaderName = HeaderName::from_static("postroad-process");
/// Bytes of an answer at most that is no state.
pub(super) const LONGEST_ANSWER: usize = 64 * 1024;
/// The protocol of the client for whom it asks.
pub(crate) const SPEAKS: HeaderName = HeaderName::from_static("postroad-speaks");

/// A connection to the member at a URL `http(s)://HOST:PORT`.
async fn connect(url: &str, certificates: &Certificates) -> Result<Wire, String> {
    let uri: Uri = url.parse().map_err(|error| format!("'{url}' is not a valid URL: {error}"))?;
    let host = uri.host().ok_or_else(|| format!("'{url}' has no host"))?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let port = uri.port_u16().ok_or_else(|| format!("'{url}' has no port"))?;
    let connecting = async {
        let stream = postroad_dial::connect(host, port).await.map_err(|error| error.to_string())?;
        if uri.scheme_str() == Some("https") {
            return Ok(Wire::Tls(certificates.connect(stream, host, "").await?));
        }
        Ok(Wire::Plain(stream))
    };
    tokio::time::timeout(CONNECT, connecting).await.unwrap_or_else(|_| Err("connection timed out".to_owned()))
}

/// Asks the member at a URL, and gives the answer when its head is there.
pub(crate) async fn ask(
    url: &str,
    certificates: &Certificates,
    mut request: Request<Body>,
) -> Result<Response<Incoming>, String> {
    let stream = connect(url, certificates).await?;
    if !request.headers().contains_key(header::HOST)
        && let Some(authority) = url.split_once("://").and_then(|(_, host)| HeaderValue::from_str(host).ok())
    {
        request.headers_mut().insert(header::HOST, authority);
    }
    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
    crate::tasks::spawn(async move {
        // The client sees errors when it reads the answer.
        let _ = connection.with_upgrades().await;
    });
    let answered = tokio::time::timeout(ANSWER, sender.send_request(request)).await;
    answered.map_err(|_| "request timed out".to_owned())?.map_err(|error| match error.is_parse() {
        true => format!(
            "{error}: specify the member's HTTP listener (usually port 8161), with https:// if it uses TLS"
        ),
        false => error.to_string(),
    })
}

/// Asks the member at a URL for a connection that is no more HTTP's. Gives it with the headers of the answer.
pub(crate) async fn upgrade(
    url: &str,
    certificates: &Certificates,
    path: &str,
    headers: impl IntoIterator<Item = (HeaderName, String)>,
) -> Result<(TokioIo<Upgraded>, HeaderMap), String> {
    let mut request =
        Request::get(path).header(header::CONNECTION, "upgrade").header(header::UPGRADE, "postroad");
    for (name, value) in headers {
        request = request.header(name, value);
    }
    let request = request.body(Body::empty()).map_err(|error| error.to_string())?;
    let answer = tokio::time::timeout(2 * CONNECT, ask(url, certificates, request)).await;
    let answer = answer.map_err(|_| "request timed out".to_owned())??;
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Err(reason(answer).await);
    }
    let headers = answer.headers().clone();
    let upgraded = hyper::upgrade::on(answer).await.map_err(|error| error.to_string())?;
    Ok((TokioIo::new(upgraded), headers))
}

/// The reason that a refusal gives.
pub(super) async fn reason(answer: Response<Incoming>) -> String {
    let status = answer.status();
    let read = tokio::time::timeout(CONNECT, axum::body::to_bytes(Body::new(answer), LONGEST_ANSWER)).await;
    let text = read.ok().and_then(Result::ok).unwrap_or_default();
    let refusal: serde_json::Value = serde_json::from_slice(&text).unwrap_or_default();
    refusal["message"].as_str().map_or_else(|| format!("received HTTP status {status}"), str::to_owned)
}

/// The JSON of a short answer.
pub(super) async fn json<T: serde::de::DeserializeOwned>(answer: Response<Incoming>) -> Result<T, String> {
    let text = axum::body::to_bytes(Body::new(answer), LONGEST_ANSWER).await;
    serde_json::from_slice(&text.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}
