//! `/api/v1/policies`, and the settings that a new destination would inherit.

use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::settings::{drop_name, settings, with_patterns};
use super::{App, shapes, warnings};
use crate::handoff::admin::Change;
use crate::startup::define::until_policies_applied;
use crate::startup::drift;
use axum::Json;
use axum::response::{IntoResponse, Response as HttpResponse};
use postroad_api::{Discard, InheritedSettings, Proposal, ask};
use postroad_model::definition::{Noun, Plain, PolicySettings};
use postroad_model::fields::{self, Members};
use postroad_model::inherit::{Inheritance, Inherits, differing};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

/// The parameters of a change that may cost stored messages.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ChangeParams {
    /// Reports the effect without making changes.
    pub(super) dry_run: bool,
    /// Confirms that the change may expire or evict stored messages.
    pub(super) discard: bool,
}

/// Creates a policy, or replaces all of its settings.
pub(super) async fn put(
    app: App,
    Names(name): Names<String>,
    Params(params): Params<ChangeParams>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let policy = with_patterns(&name, &PolicySettings::default(), body)?;
    change(&app, app.admin.change().await, name, Some(policy), params).await
}

/// Changes what the body names and keeps the rest. `null` removes a setting from the policy.
pub(super) async fn alter(
    app: App,
    Names(name): Names<String>,
    Params(params): Params<ChangeParams>,
    JsonBody(mut body): JsonBody,
) -> ApiResult<HttpResponse> {
    drop_name(&name, &mut body)?;
    let turn = app.admin.change().await;
    let held: PolicySettings = turn.read(ask::settings(name.clone())).await?;
    let policy = with_patterns(&name, &held, body)?;
    change(&app, turn, name, Some(policy), params).await
}

pub(super) async fn delete(
    app: App,
    Names(name): Names<String>,
    Params(params): Params<ChangeParams>,
) -> ApiResult<HttpResponse> {
    let turn = app.admin.change().await;
    turn.read(ask::show_definition(Noun::Policy, name.clone())).await?;
    change(&app, turn, name, None, params).await
}

async fn change(
    app: &App,
    turn: Change<'_>,
    name: String,
    policy: Option<PolicySettings>,
    ChangeParams { dry_run, discard }: ChangeParams,
) -> ApiResult<HttpResponse> {
    let found = drift::discards(&app.admin, Proposal::Policy(name.clone(), policy.clone())).await?;
    if dry_run {
        return Ok(Json(json!({ "name": name, "discards": visible(app, found) })).into_response());
    }
    check_discards(app, &name, found, discard)?;
    let file = turn.file();
    let response = match policy {
        Some(policy) => super::definitions::changed(turn, ask::put_definition(name, policy.wrap())).await?,
        None => {
            let name = turn.ask(ask::delete_definition(Noun::Policy, name)).await?;
            Json(shapes::deleted(&name, file.line(Noun::Policy, &name))).into_response()
        }
    };
    until_policies_applied(&app.admin).await?;
    Ok(response)
}

/// The counts, without the names that the caller may not see.
fn visible(app: &App, mut found: Vec<Discard>) -> Vec<Discard> {
    for hidden in found.iter_mut().filter(|it| !app.admin.visible.named(it.kind.noun(), &it.name)) {
        hidden.name = "(hidden)".to_owned();
    }
    found
}

/// Refuses a change that needs a confirmation and has none. Otherwise the response tells what it does to stored messages.
pub(super) fn check_discards(
    app: &App,
    name: &str,
    found: Vec<Discard>,
    is_confirmed: bool,
) -> ApiResult<()> {
    let found = visible(app, found);
    if !is_confirmed && found.iter().any(|it| it.needs_confirmation) {
        return Err(ApiError::from(Discard::refusal(name, &found)).with_detail(json!({ "discards": found })));
    }
    if let Some(summary) = Discard::summary(&found) {
        warnings::warn(&summary);
    }
    Ok(())
}

/// The settings that a new queue, channel or named object would have. For an object, the name is that of its channel.
pub(super) async fn inherited(
    app: App,
    Names((kind, name)): Names<(String, String)>,
    _: NoParams,
) -> ApiResult<Json<InheritedSettings>> {
    let Some(noun) = Noun::parse(&kind).filter(|noun| noun.holds_messages()) else {
        return Err(ApiError::bad_value(&kind, "kind", "the kind must be queue, channel or named-object"));
    };
    Ok(Json(app.admin.ask(ask::inherited(noun, name)).await?))
}

/// The settings of a PUT: those in the body are the destination's own, and it inherits the others. Policies go by `matched`.
pub(super) async fn replaced<S: Inherits>(
    app: &App,
    matched: &str,
    name: &str,
    body: &Members,
) -> ApiResult<S> {
    // An application that embeds the HTTP interface may bring defaults of its own.
    let embedded = S::defaults(&app.info.defaults);
    let (base, own) = if *embedded == S::default() {
        let inherited = app.admin.unrestricted().ask(ask::inherited(S::NOUN, matched.to_owned())).await?;
        (fields::merge(embedded, &inherited.settings).map_err(|_| ApiError::internal())?, Default::default())
    } else {
        (embedded.clone(), differing(embedded, &S::default()))
    };
    patched(name, &base, Inheritance { own, ..Inheritance::default() }, body)
}

/// The settings of a PATCH: those in the body become the destination's own, and `null` lets it inherit one again.
pub(super) fn patched<S: Inherits>(
    name: &str,
    held: &S,
    inheritance: Inheritance,
    body: &Members,
) -> ApiResult<S> {
    Ok(settings(name, held, body)?.with_inheritance(Some(inheritance.with_written(body))))
}
