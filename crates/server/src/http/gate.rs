//! The layer before every route: it checks the route's right, gives the handler the caller's permissions, and records changes.

use super::App;
use super::body::{Noted, Said};
use super::errors::{ApiError, ApiResult};
use super::remote::FromAfar;
use super::rights::{self, Redaction, Subject};
use crate::auth::login::Caller;
use crate::handoff::visible::Visible;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::Response;
use postroad_api::{Notice, RightOn, Severity};
use postroad_model::definition::Right;
use postroad_model::refusal::Code;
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
        && request.uri().query().is_some_and(|query| query.split('&').any(|part| part == "dry_run=true"));
    if is_dry && !gate.has_dry_run {
        return Err(ApiError::bad_value("query", "dry_run", "this request has no dry run"));
    }
    let _turn = if gate.takes_turns { Some(gate.app.info.answers.turn().await?) } else { None };
    if gate.right != Right::Manage || is_dry || request.method() == Method::GET {
        return Ok(redaction.apply(&path, next.run(request).await).await);
    }
    let mut text = gate.does.to_string();
    // The handler refuses names that are no text.
    for (name, value) in names.iter().flat_map(RawPathParams::iter) {
        text = text.replace(&format!("{{{name}}}"), value);
    }
    // A task of its own: a caller who hangs up must not leave a change half made, or without its notice.
    let response = tokio::spawn(gate.clone().change(text, request, next)).await?;
    Ok(redaction.apply(&path, response).await)
}

impl Gate {
    async fn authorize(&self, path: &str, request: &mut Request) -> ApiResult<Redaction> {
        let Self { app, right, subject, .. } = self;
        let Some(caller) = request.extensions().get::<Caller>().cloned() else {
            let may_only_look = request.extensions().get::<FromAfar>().is_some_and(|it| !it.may_manage);
            let limit = match right {
                Right::Browse if may_only_look && !app.info.logins.is_open() => "may not read messages here",
                Right::Manage if may_only_look => "may only look at this one",
                _ => {
                    return Ok(Redaction {
                        suggestions: false,
                        urls: may_only_look && Redaction::has_urls(path),
                    });
                }
            };
            let text = format!("operators of other brokers {limit}: set 'operators' of the link to manage");
            return Err(ApiError::coded(Code::NotAuthorized, "request", text));
        };
        rights::check(app, &caller, *right, *subject, path).await?;
        let visible = rights::visible(app, Some(&caller)).await?;
        let urls = Redaction::has_urls(path)
            && !rights::allows(app, &caller, Right::Manage, RightOn::Broker).await?;
        let redaction = Redaction { suggestions: !visible.is_all(), urls };
        // The response to a change is about what was changed, and needs no `view`.
        let visible = if *right == Right::View { visible } else { Visible::default() };
        request.extensions_mut().insert(app.admin.acting_as(caller.principal(), visible));
        Ok(redaction)
    }

    async fn change(self, mut text: String, mut request: Request, next: Next) -> Response {
        let caller = request.extensions().get::<Caller>().cloned();
        let from_afar = request.extensions().get::<FromAfar>().map(|it| it.user.clone());
        let by = from_afar.or_else(|| Some(caller.as_ref()?.user.clone()));
        let said = Said::default();
        request.extensions_mut().insert(said.clone());
        let response = next.run(request).await;
        if response.status().is_success() {
            let noted = response.extensions().get::<Noted>().map(|Noted(text)| text.as_str());
            if let Some(said) = noted.or_else(|| said.get()) {
                text = format!("{text}: {said}");
            }
            note_change(&self.app, by, caller.as_ref(), text);
        }
        response
    }
}

pub(super) fn note_change(app: &App, by: Option<String>, caller: Option<&Caller>, text: String) {
    let by = by.unwrap_or_else(|| "an operator".to_owned());
    let peer = caller.map(|caller| caller.via.peer.to_string()).unwrap_or_default();
    tracing::info!(user = by, peer, change = text, "an operator changed something");
    let (time, code, severity) = (app.info.statistics.now(), "CHANGED".into(), Severity::Info);
    app.info.statistics.table().note(Notice { time, code, severity, by, text, ..Notice::default() });
}
