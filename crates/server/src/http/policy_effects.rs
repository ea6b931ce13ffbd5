//! `/api/v1/policies/NAME/destinations`: the destinations that a policy matches, and the settings that each takes from elsewhere.

use super::App;
use super::answers::Large;
use super::body::{Names, Params};
use super::errors::ApiResult;
use super::paging::{PageParams, first_page};
use crate::handoff::admin::AdminError;
use crate::stats;
use postroad_api::{ObjectView, Sources, StoreKind, ask};
use postroad_model::definition::{PolicySettings, PolicyTarget};
use postroad_model::inherit::{Policies, Policy};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;

/// A queue, channel or subscription whose name matches a policy.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct PolicyEffect {
    /// Name of the queue or channel; `CHANNEL::OWNER/NAME` for a subscription.
    name: String,
    /// The settings that it takes from the policy.
    applied: Vec<String>,
    /// The policy's other settings, each with its source: `own`, `policy NAME`, `defaults`, `peer` or `built-in`.
    overridden: Sources,
}

/// The request for the settings of one destination.
enum Matched {
    Store(StoreKind),
    Subscription { channel: String, owner: String, name: String },
}

pub(super) async fn list(
    app: App,
    Names(name): Names<String>,
    Params(page): Params<PageParams>,
) -> ApiResult<Large> {
    let (limit, source) = (page.limit()?, format!("policy {name}"));
    let settings: PolicySettings = app.admin.ask(ask::settings(name.clone())).await?;
    let keys: Vec<String> = settings.values.keys().cloned().collect();
    let mut matched = matched(&app, Policy { name, settings }).await?;
    let total = matched.len();
    matched.retain(|name, _| page.after.as_ref().is_none_or(|after| name > after));
    let mut items = Vec::new();
    for (name, it) in matched {
        let sources = match it {
            _ if items.len() > limit => break,
            Matched::Store(kind) => {
                app.admin.ask(ask::show_store(kind, name.clone())).await.map(|it| it.sources)
            }
            Matched::Subscription { channel, owner, name } => {
                let client =
                    (owner != "native").then(|| owner.strip_prefix("client:").unwrap_or_default().to_owned());
                app.admin.ask(ask::show_object(channel, client, name)).await.map(|it| it.sources)
            }
        };
        let sources = match sources {
            // It was deleted since the list was made.
            Err(AdminError::Refused(refusal)) if refusal.code.http_status() == 404 => continue,
            sources => sources?,
        };
        let of = |key: &String| (key.clone(), sources.get(key).map_or("built-in", String::as_str).to_owned());
        let (applied, overridden): (Sources, Sources) =
            keys.iter().map(of).partition(|(_, it)| *it == source);
        items.push(PolicyEffect { name, applied: applied.into_keys().collect(), overridden });
    }
    let mut page = first_page(&items, limit, |it| it.name.clone(), |it| json!(it));
    page.total = Some(total);
    Ok(page)
}

/// The destinations that match a policy's pattern and that the caller may see, by name.
async fn matched(app: &App, policy: Policy) -> ApiResult<BTreeMap<String, Matched>> {
    let Some(target) = policy.settings.pattern().map(|(target, _)| target) else {
        return Ok(BTreeMap::new());
    };
    // Each destination, after the name by which policies match it.
    let all: Vec<(String, (String, Matched))> = if target == PolicyTarget::Subscription {
        let objects = app.admin.ask(ask::list_objects(None)).await?;
        let entry = |ObjectView { id, channel, owner, name, .. }| {
            (channel.clone(), (format!("{channel}::{id}"), Matched::Subscription { channel, owner, name }))
        };
        objects.into_iter().map(entry).collect()
    } else {
        let kind = if target == PolicyTarget::Queue { StoreKind::Queue } else { StoreKind::Channel };
        let stores = stats::stores(&app.admin.unrestricted(), kind).await?;
        let visible = stores.iter().filter(|it| app.admin.visible.store(kind, &it.name));
        visible.map(|it| (it.name.to_string(), (it.name.to_string(), Matched::Store(kind)))).collect()
    };
    let alone = Policies::new([policy]);
    Ok(all
        .into_iter()
        .filter(|(name, _)| !alone.matching(target, name).is_empty())
        .map(|(_, it)| it)
        .collect())
}
