//! `/api/v1/config`: where the broker runs differently from its configuration file, and reading the file again.

use super::App;
use super::body::NoParams;
use super::errors::ApiResult;
use axum::Json;
use postroad_api::{ConfigDiff, Reload, ask};
use serde_json::{Value, json};

/// Shows the changes by operators since the file was read, and the definitions of the file that could not be applied.
pub(super) async fn diff(app: App, _: NoParams) -> ApiResult<Json<Value>> {
    let (file, mut found, mut after) = (app.admin.file(), Vec::new(), None);
    loop {
        let (mut items, next) = app.admin.ask(ask::list_differences(after)).await?;
        file.place(&mut items);
        found.append(&mut items);
        after = next;
        if after.is_none() {
            return Ok(Json(json!(ConfigDiff {
                file: file.path(),
                items: found,
                refused: file
                    .refused
                    .iter()
                    .filter(|it| app.admin.visible.named(it.thing.noun, &it.thing.name))
                    .cloned()
                    .collect()
            })));
        }
    }
}

/// Reads the file again, as SIGHUP does.
pub(super) async fn reload(app: App, _: NoParams) -> ApiResult<Json<Reload>> {
    Ok(Json(app.admin.reload().await?))
}
