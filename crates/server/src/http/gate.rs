//! The layer before every route: it checks the route's right, gives the handler the caller's permissions, and records changes.

use super::App;
use super::body::{Noted, Said};
use super::errors::{ApiError, ApiResult};
use super::remote::FromAfar;
use super::rights::{Asker, Redaction, Subject};
use super::routes::rights_for;
use crate::audit::{Kind, Record};
use crate::auth::login::Caller;
use crate::handoff::admin::{Accesses, AdminHandle};
use crate::handoff::visible::Visible;
use axum::body::to_bytes;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use postroad_api::RightOn;
use postroad_model::definition::Right;
use postroad_model::percent::percent_decoded;
use postroad_model::refusal::Code;
use postroad_model::url::parameters;
use serde_json::Value;
use std::sync::Arc;

/// A route's row in the table.
#[derive(Clone)]
pub(super) struct Gate {
    pub(super) app: App,
    pub(super) right: Right,
    pub(super) subject: Subject,
    pub(super) does: Arc<str>,
    pub(super) has_dry_run: bool,
    pub(super) takes_turns: bool,
}

/// Lets a request through if its caller has the right.
pub(super) async fn permit(
    State(gate): State<Gate>,
    names: Result<RawPathParams, RawPathParamsRejection>,
    mut request: Request,
    next: Next,
) -> ApiResult<Response> {
    let path = request.uri().path().trim_start_matches("/api/v1/").to_owned();
    let redaction = gate.authorize(&path, &mut request).await?;
    let is_dry = gate.right == Right::Manage
        && request.uri().query().is_some_and(|query| parameters(query).any(|it| it.text == "dry_run=true"));
    if is_dry && !gate.has_dry_run {
        return Err(ApiError::bad_value("query", "dry_run", "this request does not support a dry run"));
    }
    let _turn = if gate.takes_turns { Some(gate.app.info.answers.turn().await?) } else { None };
    let Some(kind) = gate.audited_as(request.method(), &path).filter(|_| !is_dry) else {
        return Ok(redaction.apply(&path, next.run(request).await).await);
    };
    // The handler refuses names that are no text.
    let text = with_names(&gate.does, &names.iter().flat_map(RawPathParams::iter).collect::<Vec<_>>());
    let mut record = Record::new(kind, request.extensions().get(), text, percent_decoded(&path));
    record.resolve(resource_in(&path));
    if let Some(from_afar) = request.extensions().get::<FromAfar>() {
        record.user.clone_from(&from_afar.user);
    }
    let recorded = run_recorded(gate.app.clone(), record, request, next);
    // A task of its own: a caller who hangs up must not leave a change half made, or without its record.
    let response = if kind == Kind::Read { recorded.await? } else { tokio::spawn(recorded).await?? };
    Ok(redaction.apply(&path, response).await)
}

/// Replaces each `{name}` of a route's description. A value is never searched for further ones.
fn with_names(description: &str, names: &[(&str, &str)]) -> String {
    let replaced = description.split_inclusive('}').map(|part| {
        let found =
            names.iter().find_map(|(name, value)| Some((part.strip_suffix(&format!("{{{name}}}"))?, value)));
        found.map_or_else(|| part.to_owned(), |(before, value)| format!("{before}{value}"))
    });
    replaced.collect()
}

/// The resource of a path without its action: `links/munich` for `links/munich/stop`.
fn resource_in(path: &str) -> String {
    let path = path.strip_prefix("network/").unwrap_or(path);
    let parts = match path.split('/').next() {
        Some("config" | "invitations") => 1,
        Some("at") => usize::MAX,
        _ => 2,
    };
    percent_decoded(&path.split('/').take(parts).collect::<Vec<_>>().join("/"))
}

impl Gate {
    async fn authorize(&self, path: &str, request: &mut Request) -> ApiResult<Redaction> {
        let Self { app, right, subject, .. } = self;
        let from_afar = request.extensions().get::<FromAfar>();
        let may_only_look = from_afar.is_some_and(|it| !it.may_manage);
        let limit = match right {
            Right::Browse if may_only_look && !app.info.logins.is_open() => {
                Some("may not read messages on this broker")
            }
            Right::Manage if may_only_look => Some("have read-only access to this broker"),
            _ => None,
        };
        if let Some(limit) = limit {
            let text = format!("operators of other brokers {limit}: set 'operators' of the link to manage");
            return Err(ApiError::coded(Code::NotAuthorized, "request", text));
        }
        let has_urls = Redaction::has_urls(path);
        let Some(asker) = Asker::of(app, request.extensions().get::<Caller>(), from_afar) else {
            return Ok(Redaction { suggestions: false, urls: has_urls && may_only_look });
        };
        asker.check(*right, *subject, path).await?;
        let urls = has_urls && (may_only_look || !asker.allows(Right::Manage, RightOn::Broker).await?);
        let mut admin = asker.admin.filtered().await?;
        let redaction = Redaction { suggestions: !admin.visible.is_all(), urls };
        if *right != Right::View {
            // The response to a change is about what was changed, and needs no `view`.
            admin.visible = Visible::default();
        }
        request.extensions_mut().insert(admin);
        Ok(redaction)
    }

    fn audited_as(&self, method: &Method, path: &str) -> Option<Kind> {
        let reads_remotely = || {
            let remote = path.strip_prefix("at/").and_then(|rest| rest.split_once('/'));
            remote.is_some_and(|(_, path)| rights_for("GET", path).iter().any(|right| *right != Right::View))
        };
        match self.right {
            _ if self.subject == Subject::Message => Some(Kind::Send),
            Right::Manage if !method.is_safe() => Some(Kind::Change),
            Right::Manage | Right::Browse => Some(Kind::Read),
            _ => reads_remotely().then_some(Kind::Read),
        }
    }
}

/// The number of items in a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct Items(pub(super) usize);

/// The unfiltered effect of a reload. Each of its steps gets a record of its own.
#[derive(Clone, Debug)]
pub(super) struct Steps(pub(super) postroad_api::Reload);

/// Runs a handler, and records its success before the caller gets the response.
async fn run_recorded(app: App, mut record: Record, mut request: Request, next: Next) -> ApiResult<Response> {
    // The broker may choose the name.
    let is_new_join = request.uri().path() == "/api/v1/joins";
    let said = Said::default();
    request.extensions_mut().insert(said.clone());
    let accesses = Accesses::default();
    let admin = request.extensions_mut().remove::<AdminHandle>().unwrap_or_else(|| app.admin.clone());
    request.extensions_mut().insert(admin.audited(&accesses));
    let (parts, mut body) = next.run(request).await.into_parts();
    if !parts.status.is_success() {
        return Ok(Response::from_parts(parts, body));
    }
    if let Some(detail) = parts.extensions.get().map(|Noted(text)| text.as_str()).or_else(|| said.get()) {
        record.add_detail(detail);
    }
    if let Some(Steps(effect)) = parts.extensions.get() {
        app.info.audit.write_steps(&record, effect).await;
    }
    if let Some((access, _)) = accesses.take(record.kind).into_iter().next() {
        record.resolve(access.resource);
    }
    record.count = match record.kind {
        Kind::Send => Some(1),
        Kind::Read => parts.extensions.get().map(|Items(items)| *items as u64),
        Kind::Change => {
            let bytes = to_bytes(body, usize::MAX).await.map_err(|_| ApiError::internal())?;
            let result: Value = serde_json::from_slice(&bytes).unwrap_or_default();
            body = bytes.into();
            if let Some(name) = result["name"].as_str().filter(|_| is_new_join) {
                record.resolve(format!("joins/{name}"));
            }
            ["purged", "resent", "discarded"].iter().find_map(|member| result[member].as_u64())
        }
    };
    note(&app, record).await;
    Ok(Response::from_parts(parts, body))
}

/// Writes an audit record.
pub(super) async fn note(app: &App, record: Record) {
    app.info.audit.note(&app.info.statistics, record).await;
}
