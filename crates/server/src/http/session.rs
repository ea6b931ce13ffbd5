//! `/api/v1/session`: the login of the console. A cookie stands for the login, so that no page ever holds a password.
//!
//! Browsers send cookies whoever made the request. So a change that comes with one counts only if the browser says that
//! the broker's own page made it (`guard`).

use super::App;
use super::body::{JsonBody, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::guard::{foreign_page, is_foreign};
use super::origin::Origin;
use crate::auth::login::{Caller, Via};
use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use postroad_config::Protocol;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// A login ends when it was not used for so long.
const IDLE: Duration = Duration::from_secs(12 * 3_600);
/// Logins at a time. Beyond that the one that was not used for the longest time ends: of the same user, if there is one.
const MOST: usize = 1_000;

/// The logins of consoles, by their tokens. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    open: Arc<Mutex<BTreeMap<String, Session>>>,
}

#[derive(Debug)]
struct Session {
    caller: Caller,
    used: Instant,
}

impl Sessions {
    fn open(&self) -> MutexGuard<'_, BTreeMap<String, Session>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A token for somebody who has just logged in.
    fn begin(&self, caller: Caller) -> String {
        let token = format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple());
        let mut open = self.open();
        open.retain(|_, session| session.used.elapsed() < IDLE);
        if open.len() >= MOST
            && let Some(oldest) = open
                .iter()
                .min_by_key(|(_, session)| (session.caller.user != caller.user, session.used))
                .map(|(token, _)| token.clone())
        {
            open.remove(&oldest);
        }
        open.insert(token.clone(), Session { caller, used: Instant::now() });
        token
    }

    /// The user who logged in with this token.
    fn caller(&self, token: &str) -> Option<Caller> {
        let mut open = self.open();
        let session = open.get_mut(token).filter(|session| session.used.elapsed() < IDLE)?;
        session.used = Instant::now();
        Some(session.caller.clone())
    }
}

/// The cookie's name has the port in it, because browsers send cookies to all ports of a host.
fn cookie_name(headers: &HeaderMap) -> String {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let port =
        host.rsplit_once(':').map(|(_, port)| port).filter(|port| port.bytes().all(|b| b.is_ascii_digit()));
    format!("postroad-{}", port.unwrap_or("http"))
}

fn token(headers: &HeaderMap) -> Option<&str> {
    let name = cookie_name(headers);
    let cookies = headers.get_all(header::COOKIE).into_iter().filter_map(|value| value.to_str().ok());
    let mut cookies =
        cookies.flat_map(|value| value.split(';')).filter_map(|cookie| cookie.trim().split_once('='));
    cookies.find(|(known, _)| *known == name).map(|(_, token)| token)
}

/// Whom the request's cookie stands for, if it has one that counts.
pub(super) fn caller(app: &App, headers: &HeaderMap) -> Option<Caller> {
    app.info.sessions.caller(token(headers)?).filter(|caller| app.info.logins.still_has(caller))
}

/// Shows the user who is logged in, and the ports at which that user can speak AMQP.
pub(super) async fn show(
    State(app): State<App>,
    caller: Option<Extension<Caller>>,
    Params(NoParams {}): Params<NoParams>,
) -> ApiResult<Json<Value>> {
    let user = caller.map(|Extension(caller)| caller.user);
    let amqp: Vec<Value> =
        app.info.reach.ports.iter().map(|(port, tls)| json!({ "port": port, "tls": tls })).collect();
    Ok(Json(
        json!({ "broker": app.info.name, "user": user, "open": app.info.logins.is_open(), "amqp": amqp }),
    ))
}

/// Logs in: `{"user": …, "password": …}`.
pub(super) async fn log_in(State(app): State<App>, request: Request) -> Response {
    match try_log_in(&app, request).await {
        Ok(response) => response,
        Err(error) => error.without_challenge().into_response(),
    }
}

/// Bytes of a login's body. Anybody may send one, and JSON takes up to a hundred times its length in memory.
const MAX_LOGIN: usize = 8 << 10;

async fn try_log_in(app: &App, mut request: Request) -> ApiResult<Response> {
    if is_foreign(request.headers()) {
        return Err(foreign_page(&request));
    }
    let via = Via { protocol: Protocol::Http, peer: Origin::of(&request).peer };
    let name = cookie_name(request.headers());
    // The page's own address says whether the browser uses TLS, also behind a proxy.
    let origin = request.headers().get(header::ORIGIN);
    let secure =
        if origin.is_some_and(|origin| origin.as_bytes().starts_with(b"https:")) { "; Secure" } else { "" };
    axum::extract::DefaultBodyLimit::max(MAX_LOGIN).apply(&mut request);
    let JsonBody(mut body) = JsonBody::from_request(request, &()).await?;
    let mut text = |key: &str| match body.remove(key) {
        Some(Value::String(text)) => Ok(text),
        _ => Err(ApiError::bad_value("session", key, format!("a login needs '{key}', a text"))),
    };
    let (user, password) = (text("user")?, text("password")?);
    let caller = app.info.logins.log_in(&user, &password, via).await.map_err(ApiError::login_refused)?;
    let token = app.info.sessions.begin(caller);
    let mut response = Json(json!({ "broker": app.info.name, "user": user, "open": false })).into_response();
    let cookie = format!("{name}={token}; Path=/; HttpOnly; SameSite=Strict{secure}");
    if let Ok(cookie) = HeaderValue::from_str(&cookie) {
        response.headers_mut().insert(header::SET_COOKIE, cookie);
    }
    Ok(response)
}

/// Ends the login.
pub(super) async fn log_out(State(app): State<App>, headers: HeaderMap) -> ApiResult<Json<Value>> {
    if let Some(token) = token(&headers) {
        app.info.sessions.open().remove(token);
    }
    Ok(Json(json!({ "user": null })))
}
