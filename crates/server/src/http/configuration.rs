//! `/api/v1/config`: the differences between the broker and its configuration file, reloads, and the export.

use super::App;
use super::body::{NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::gate::Steps;
use crate::handoff::admin::ReloadFlags;
use crate::handoff::visible::Visible;
use crate::startup::{drift, sync};
use axum::{Extension, Json};
use postroad_api::{Change, ConfigDiff, Difference, Discard, Refused, Reload, Written, ask};
use postroad_config::Config;
use postroad_model::definition::{Noun, Right};
use postroad_model::refusal::Code;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct DiffParams {
    /// Compares the broker with the configuration file as last loaded, not as it is on disk, so that only run-time changes are listed.
    last_read: bool,
}

/// Compares the file on disk with the running broker.
pub(super) async fn diff(
    app: App,
    Params(DiffParams { last_read }): Params<DiffParams>,
) -> ApiResult<Json<ConfigDiff>> {
    let (file, gate) = (app.admin.file(), app.info.gate.as_ref());
    let config = if last_read { None } else { drift::on_disk(&file, gate).await? };
    let mut diff = match config {
        Some(config) => {
            drift::compare(&app.admin.unrestricted(), &config, gate, ReloadFlags::default()).await?.diff
        }
        None => since_last_read(&app).await?,
    };
    let visible = &app.admin.visible;
    diff.items.retain(|it| visible.named(it.noun, &it.name));
    diff.refused.retain(|it| visible.named(it.thing.noun, &it.thing.name));
    diff.discards.retain(|it| visible.named(it.kind.noun(), &it.name));
    hide_values(visible, &mut diff.settings);
    Ok(Json(diff))
}

/// Such values may name any destination.
fn hide_values(visible: &Visible, settings: &mut [Change]) {
    for change in settings.iter_mut().filter(|_| !visible.is_all()) {
        (change.from, change.to) = (Value::Null, Value::Null);
    }
}

/// Operators' changes since the file was last read.
async fn since_last_read(app: &App) -> ApiResult<ConfigDiff> {
    let (file, mut items, mut after) = (app.admin.file(), Vec::new(), None);
    loop {
        let (mut page, next) = app.admin.ask(ask::list_differences(after)).await?;
        items.append(&mut page);
        after = next;
        if after.is_none() {
            break;
        }
    }
    file.place(&mut items);
    Ok(ConfigDiff { file: file.path(), items, refused: file.refused.clone(), ..ConfigDiff::default() })
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ReloadParams {
    /// Reports the effect without making changes.
    dry_run: bool,
    /// Confirms that the reload may expire or evict stored messages, and delete them with their definitions.
    discard: bool,
    /// Also reverts run-time changes, and deletes definitions that are not in the file.
    sync: bool,
}

/// Reads the file again, as SIGHUP does.
pub(super) async fn reload(
    app: App,
    Params(ReloadParams { dry_run, discard, sync }): Params<ReloadParams>,
) -> ApiResult<(Extension<Steps>, Json<Reload>)> {
    let flags = ReloadFlags { discard, sync };
    // A reload may delete its caller, so this comes first.
    let visible = &if is_denied_view(&app).await? {
        app.admin.clone().filtered().await?.visible
    } else {
        Visible::default()
    };
    let mut outcome = if dry_run || sync || discard {
        run_plan(&app, flags, dry_run).await?
    } else {
        app.admin.reload(flags).await?
    };
    let steps = Steps(outcome.clone());
    for things in [&mut outcome.created, &mut outcome.deleted, &mut outcome.kept] {
        things.retain(|it| visible.named(it.noun, &it.name));
    }
    outcome.changed.retain(|it| visible.named(it.thing.noun, &it.thing.name));
    for hidden in outcome.discards.iter_mut().filter(|it| !visible.named(it.kind.noun(), &it.name)) {
        hidden.name = "(hidden)".to_owned();
    }
    // A hidden refusal must still stop a deployment.
    for refused in outcome.refused.iter_mut().filter(|it| !visible.named(it.thing.noun, &it.thing.name)) {
        (refused.thing.name, refused.message) = (String::new(), "see the broker's log".to_owned());
    }
    hide_values(visible, &mut outcome.settings);
    Ok((Extension(steps), Json(outcome)))
}

/// Refusals of a new definition that the deletion of another one can resolve.
const CLASHES: [Code; 3] = [Code::NameTaken, Code::TopicStringInUse, Code::StreamCollision];

/// Plans a reload, and applies it unless it is a dry run or the plan is refused.
async fn run_plan(app: &App, flags: ReloadFlags, is_dry: bool) -> ApiResult<Reload> {
    let drift::Drift { mut plan, mut removals, fixed, .. } = plan(app, flags).await?;
    let is_fatal = |it: &Refused| {
        let is_fixed = it.code == Code::BadValue.as_str() && fixed.contains(&it.thing);
        it.code == Code::NotAuthorized.as_str() || (flags.sync && !is_fixed)
    };
    if plan.refused.iter().any(is_fatal) {
        for Refused { code, message, .. } in &plan.refused {
            tracing::warn!(code, error = message, is_dry, "a step of a reload is refused");
        }
        return Ok(Reload { refused: plan.refused, ..Reload::default() });
    }
    let left_out = if flags.sync { sync::leave_out_refused(&mut removals, &mut plan) } else { Vec::new() };
    if is_dry {
        return Ok(plan);
    }
    let mut outcome = app.admin.reload(flags).await?;
    // A new definition may need the name or the topic of one that is yet to be deleted.
    let is_in_the_way = |it: &Refused| {
        plan.created.contains(&it.thing) && CLASHES.iter().any(|code| code.as_str() == it.code)
    };
    if flags.sync && outcome.refused.iter().all(|it| !is_fatal(it) || is_in_the_way(it)) {
        sync::prune(&app.admin.unrestricted(), &app.info.logins, removals, flags, &mut outcome).await?;
        if outcome.refused.iter().any(is_in_the_way) {
            let again = app.admin.reload(flags).await?;
            outcome.refused.retain(|it| !again.created.contains(&it.thing));
            outcome.created.extend(again.created);
        }
        outcome.refused.extend(left_out);
        // A channel that keeps events only for its readers loses them with the last one, before its own step.
        let is_missing = |it: &Discard| {
            !outcome.discards.iter().any(|done| (done.kind, &done.name) == (it.kind, &it.name))
                && outcome.deleted.iter().any(|thing| thing.noun == Noun::Channel && thing.name == it.name)
        };
        outcome.discards.extend(plan.discards.into_iter().filter(is_missing).collect::<Vec<_>>());
    }
    Ok(outcome)
}

async fn is_denied_view(app: &App) -> ApiResult<bool> {
    let Some(principal) = app.admin.principal() else { return Ok(false) };
    Ok(app.admin.ask(ask::grants(principal.to_owned())).await?.is_some_and(|it| it.denies(Right::View)))
}

async fn plan(app: &App, flags: ReloadFlags) -> ApiResult<drift::Drift> {
    let gate = app.info.gate.as_ref();
    let Some(config) = drift::on_disk(&app.admin.file(), gate).await?.filter(|config| config.file.is_some())
    else {
        return Err(ApiError::coded(
            Code::BadValue,
            "configuration",
            "this broker is running without a configuration file",
        ));
    };
    drift::check_secrets(&config)?;
    let mut drift = drift::compare(&app.admin, &config, gate, flags).await?;
    let drift::Drift { diff, plan, .. } = &mut drift;
    let is_planned = |it: &&Difference| match &it.setting {
        Some(setting) => plan
            .changed
            .iter()
            .any(|c| (c.thing.noun, &c.thing.name, &c.change.setting) == (it.noun, &it.name, setting)),
        None => {
            it.file == "missing"
                || plan.created.iter().any(|thing| (thing.noun, &thing.name) == (it.noun, &it.name))
        }
    };
    plan.differences = diff.items.iter().filter(|it| !is_planned(it)).count();
    Ok(drift)
}

/// All definitions and settings as the text of a file, without secrets.
pub(super) async fn export(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    if is_denied_view(&app).await? {
        let text = "can't export: an ACL entry denies you the permission 'view', which is required for all destinations";
        return Err(ApiError::coded(Code::NotAuthorized, "configuration", text));
    }
    let (things, defaults) = drift::running(&app.admin.unrestricted()).await?;
    let file = app.admin.file();
    let started = file.started().unwrap_or_else(|| Config::development(&app.info.name).into());
    let reloaded = file.applied().unwrap_or_else(|| started.clone());
    let definitions: Vec<Written> = things.into_iter().map(|it| it.written).collect();
    Ok(Json(json!({ "text": postroad_config::export(&started, &reloaded, &defaults, &definitions) })))
}
