//! Rights of operators. The table of routes says which right a request needs, and for what.

use super::App;
use super::body::Params;
use super::errors::{ApiError, ApiResult};
use super::remote::FromAfar;
use crate::auth::login::Caller;
use axum::body::{Body, to_bytes};
use axum::extract::Request as HttpRequest;
use axum::http::{StatusCode, header};
use axum::response::Response as HttpResponse;
use axum::{Extension, Json};
use postroad_api::{RightOn, RightView, Rights, ask};
use postroad_model::definition::Right;
use postroad_model::name::normalise_channel_name;
use postroad_model::percent::percent_decoded;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::suggest::without_suggestion;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;

/// Bytes of a refusal at most.
const MAX_REFUSAL: usize = 64 << 10;
/// Bytes of settings at most, and how long they may take to arrive.
const MAX_SETTINGS: usize = 1 << 20;
const SETTINGS_TIME: Duration = Duration::from_secs(30);

/// The thing that a route is about. Its name is the second part of the path; a list has none, and is about the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Broker,
    Queue,
    Channel,
    Topic,
    /// A client's subscription may reach any topic. So it needs the right for the broker, and for the channel.
    Subscription,
}

impl Subject {
    fn in_path(self, path: &str) -> RightOn {
        let name = path.split('/').nth(1).map(percent_decoded).unwrap_or_default();
        match self {
            _ if name.is_empty() => RightOn::Broker,
            Self::Queue => RightOn::Queue(name),
            Self::Channel | Self::Subscription => RightOn::Topic(normalise_channel_name(&name)),
            // Filters reach topics of others, too.
            Self::Topic if !name.split('/').any(|level| matches!(level, "+" | "#")) => RightOn::Topic(name),
            Self::Topic | Self::Broker => RightOn::Broker,
        }
    }
}

/// Refuses a request for which the caller lacks the right. The path is below `/api/v1/`.
pub(super) async fn check(
    app: &App,
    caller: &Caller,
    right: Right,
    subject: Subject,
    path: &str,
) -> ApiResult<()> {
    if subject == Subject::Subscription {
        require(app, caller, right, RightOn::Broker).await?;
    }
    // Filters and sessions may hold topics that are denied to the caller.
    let is_wide = matches!(subject.in_path(path), RightOn::Topic(name) if name.contains(['+', '#', '$']));
    let is_object = subject == Subject::Subscription || path.split('/').nth(2) == Some("named-objects");
    if is_wide && is_object && right != Right::View {
        require(app, caller, Right::Manage, RightOn::Broker).await?;
    }
    require(app, caller, right, subject.in_path(path)).await
}

/// Refuses settings of a queue or channel that lead its messages to a place where the caller may not send.
pub(super) async fn check_outlets(
    app: &App,
    caller: Option<&Caller>,
    subject: Subject,
    request: HttpRequest,
) -> ApiResult<HttpRequest> {
    let Some(caller) = caller.filter(|_| subject != Subject::Broker) else {
        return Ok(request);
    };
    // A manager of the whole broker can give that right anyway.
    if ask(app, caller.user.clone(), Right::Manage, RightOn::Broker).await?.allowed {
        return Ok(request);
    }
    let (parts, body) = request.into_parts();
    let body =
        tokio::time::timeout(SETTINGS_TIME, to_bytes(body, MAX_SETTINGS)).await.ok().and_then(Result::ok);
    let body =
        body.ok_or_else(|| ApiError::bad_value("request", "body", "it is too large, or did not arrive"))?;
    // The handler refuses a body that is no JSON.
    let outlets = outlets(&serde_json::from_slice(&body).unwrap_or_default());
    for on in outlets {
        require(app, caller, Right::Send, on).await?;
    }
    Ok(HttpRequest::from_parts(parts, Body::from(body)))
}

/// The places to which settings lead messages.
fn outlets(settings: &Value) -> Vec<RightOn> {
    let outlet = |key| {
        let name = settings[key].as_str().filter(|name| !name.is_empty())?.to_owned();
        Some(if key == "dead_letter_queue" { RightOn::Queue(name) } else { RightOn::Address(name) })
    };
    ["dead_event_store", "expiry_queue", "dead_letter_queue"].into_iter().filter_map(outlet).collect()
}

pub(super) async fn require(app: &App, caller: &Caller, right: Right, on: RightOn) -> ApiResult<()> {
    let view = ask(app, caller.user.clone(), right, on).await?;
    if view.allowed {
        return Ok(());
    }
    let RightView { user, right, on, reason, .. } = view;
    tracing::warn!(%user, right, %on, %reason, peer = %caller.via.peer, "an operator's request was refused");
    let text = format!("the user '{user}' lacks the right '{right}' for {on}: an administrator can give it");
    Err(Refusal::new(Code::NotAuthorized, on, text).into())
}

async fn ask(app: &App, user: String, right: Right, on: RightOn) -> ApiResult<RightView> {
    Ok(app.admin.ask(ask::explain_right(user, right, on)).await?)
}

/// A refusal that suggests a name does so only to those who may look at everything: it may be one that the caller has no right to see.
pub(super) async fn without_names(
    app: &App,
    caller: Option<&Caller>,
    response: HttpResponse,
) -> HttpResponse {
    let Some(caller) = caller.filter(|_| response.status() == StatusCode::NOT_FOUND) else { return response };
    let sees_all = ask(app, caller.user.clone(), Right::View, RightOn::Broker).await;
    if sees_all.is_ok_and(|view| view.allowed) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let refusal = to_bytes(body, MAX_REFUSAL).await.ok().and_then(|body| serde_json::from_slice(&body).ok());
    let mut refusal: Value = refusal.unwrap_or_default();
    if let Some(text) = refusal.get("message").and_then(Value::as_str) {
        refusal["message"] = without_suggestion(text).into();
    }
    parts.headers.remove(header::CONTENT_LENGTH);
    HttpResponse::from_parts(parts, Body::from(refusal.to_string()))
}

/// `?user=&on=&right=`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RightParams {
    user: String,
    /// An address; `.` for the broker.
    on: String,
    right: String,
}

/// Whether a user has a right, and which entry decides.
pub(super) async fn explain(
    app: App,
    Params(RightParams { user, on, right }): Params<RightParams>,
) -> ApiResult<Json<Value>> {
    let Some(right) = Right::parse(&right) else {
        let text = "write one of: send, receive, browse, manage, view, connect, link";
        return Err(ApiError::bad_value("query", "right", text));
    };
    let on = if on == "." { RightOn::Broker } else { RightOn::Address(on) };
    Ok(Json(serde_json::to_value(ask(&app, user, right, on).await?).unwrap_or_default()))
}

/// `?queue=` or `?topic=`; without both, the broker.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct OwnParams {
    queue: Option<String>,
    /// A topic or channel.
    topic: Option<String>,
}

/// The caller's own rights, so that a console offers only what is allowed.
pub(super) async fn own(
    app: App,
    caller: Option<Extension<Caller>>,
    from_afar: Option<Extension<FromAfar>>,
    Params(OwnParams { queue, topic }): Params<OwnParams>,
) -> ApiResult<Json<Rights>> {
    let Some(Extension(Caller { user, .. })) = caller else {
        let manage = from_afar.is_none_or(|from_afar| from_afar.may_manage);
        return Ok(Json(Rights { manage, browse: manage || app.info.logins.watch().is_none() }));
    };
    let topic = topic.map(|name| RightOn::Topic(normalise_channel_name(&name)));
    let on = queue.map(RightOn::Queue).or(topic).unwrap_or(RightOn::Broker);
    let browse = ask(&app, user.clone(), Right::Browse, on.clone()).await?.allowed;
    Ok(Json(Rights { browse, manage: ask(&app, user, Right::Manage, on).await?.allowed }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggestion_can_be_left_out() {
        let text = "there is no queue 'a' on broker A (did you mean 'b'?): create it first";
        assert_eq!(without_suggestion(text), "there is no queue 'a' on broker A: create it first");
        assert_eq!(without_suggestion("nothing"), "nothing");
    }

    #[test]
    fn a_request_is_about_what_its_path_names() {
        let queue = |name: &str| RightOn::Queue(name.to_owned());
        for (subject, path, on) in [
            (Subject::Queue, "queues/a%2Fb/purge", queue("a/b")),
            (Subject::Queue, "queues", RightOn::Broker),
            (Subject::Channel, "channels/%2Feur%2F%2Frates", RightOn::Topic("eur/rates".into())),
            (Subject::Broker, "links/munich", RightOn::Broker),
            (Subject::Topic, "topic-strings/a%2Fb/retained", RightOn::Topic("a/b".into())),
            (Subject::Topic, "topic-strings/a%2Fb%2F%23/retained", RightOn::Broker),
        ] {
            assert_eq!(subject.in_path(path), on, "{path}");
        }
    }
}
