//! `/api/v1/config`: the differences between the broker and its configuration file, reloads, and the export.

use super::App;
use super::body::{NoParams, Params};
use super::errors::{ApiError, ApiResult};
use crate::handoff::admin::ReloadFlags;
use crate::handoff::visible::Visible;
use crate::startup::drift;
use axum::Json;
use postroad_api::{Change, ConfigDiff, Difference, Reload, Written, ask};
use postroad_config::Config;
use postroad_model::definition::Right;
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
    /// Confirms that the reload may expire or evict stored messages, or delete them with `sync`.
    discard: bool,
    /// Also reverts run-time changes, and deletes definitions that are not in the file.
    sync: bool,
}

/// Reads the file again, as SIGHUP does.
pub(super) async fn reload(
    app: App,
    Params(ReloadParams { dry_run, discard, sync }): Params<ReloadParams>,
) -> ApiResult<Json<Reload>> {
    let flags = ReloadFlags { discard, sync };
    let mut outcome = if dry_run { plan(&app, flags).await? } else { app.admin.reload(flags).await? };
    if sync && !dry_run {
        crate::startup::sync::prune(&app.admin, &app.info.logins, discard, &mut outcome).await?;
    }
    let visible = &app.admin.visible;
    for things in [&mut outcome.created, &mut outcome.deleted, &mut outcome.kept] {
        things.retain(|it| visible.named(it.noun, &it.name));
    }
    outcome.changed.retain(|it| visible.named(it.thing.noun, &it.thing.name));
    outcome.discards.retain(|it| visible.named(it.kind.noun(), &it.name));
    // A hidden refusal must still stop a deployment.
    for refused in outcome.refused.iter_mut().filter(|it| !visible.named(it.thing.noun, &it.thing.name)) {
        (refused.thing.name, refused.message) = (String::new(), "see the broker's log".to_owned());
    }
    hide_values(visible, &mut outcome.settings);
    Ok(Json(outcome))
}

async fn plan(app: &App, flags: ReloadFlags) -> ApiResult<Reload> {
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
    let drift::Drift { diff, mut plan } =
        drift::compare(&app.admin.unrestricted(), &config, gate, flags).await?;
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
    Ok(plan)
}

/// All definitions and settings as the text of a file, without secrets.
pub(super) async fn export(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    let grants = match app.admin.principal() {
        Some(principal) => app.admin.ask(ask::grants(principal.to_owned())).await?,
        None => None,
    };
    if grants.is_some_and(|grants| grants.denies(Right::View)) {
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
