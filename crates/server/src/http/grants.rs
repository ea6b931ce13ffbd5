//! The rights that an invitation, or its acceptance, gives to the other broker: `allow`, and `queue` or `topic` to narrow it.

use super::errors::{ApiError, ApiResult};
use crate::handoff::admin::{AdminError, Change};
use postroad_api::ask;
use postroad_model::definition::{AuthoritySettings, Noun, Plain, Right};
use postroad_model::fields::{Members, Settings};
use serde_json::Value;

/// Authority entries for a neighbour, by name. `None`: the entry of an earlier invitation goes.
#[derive(Debug)]
pub(super) struct Grant([(String, Option<AuthoritySettings>); 3]);

impl Grant {
    /// Takes the members about rights out of a body; `None` if it has none.
    pub(super) fn take(body: &mut Members, broker: &str) -> ApiResult<Option<Self>> {
        let mut text = |key| match body.remove(key) {
            None | Some(Value::Null) => Ok(String::new()),
            Some(Value::String(text)) if !text.is_empty() => Ok(text),
            Some(_) => Err(ApiError::bad_value("invitation", key, format!("'{key}' must be a name"))),
        };
        let (queue, topic) = (text("queue")?, text("topic")?);
        let is_wide = queue.is_empty() && topic.is_empty();
        let bad = || {
            ApiError::bad_value(
                "invitation",
                "allow",
                "'allow' must list any of: send, receive, browse, view",
            )
        };
        let allow: Vec<Right> = match body.remove("allow") {
            None | Some(Value::Null) if is_wide => return Ok(None),
            written => serde_json::from_value(written.unwrap_or_default()).map_err(|_| bad())?,
        };
        if allow.iter().any(|right| matches!(right, Right::Manage | Right::Connect | Right::Link)) {
            return Err(bad());
        }
        let grant = Self::of(broker, &allow, &queue, &topic);
        grant
            .0
            .iter()
            .try_for_each(|(name, entry)| entry.as_ref().map_or(Ok(()), |entry| entry.check(name)))?;
        Ok(Some(grant))
    }

    /// No permissions.
    pub(super) fn nothing(broker: &str) -> Self {
        Self::of(broker, &[], "", "")
    }

    fn of(broker: &str, allow: &[Right], queue: &str, topic: &str) -> Self {
        let entry = |ending: &str, is_meant: bool, queue: &str, topic: &str| {
            let (who, queue, topic) = (format!("user:{broker}"), queue.to_owned(), topic.to_owned());
            let settings = AuthoritySettings {
                who,
                queue,
                topic,
                allow: allow.to_vec(),
                ..AuthoritySettings::default()
            };
            (format!("link:{broker}{ending}"), (is_meant && !allow.is_empty()).then_some(settings))
        };
        Self([
            entry("", queue.is_empty() && topic.is_empty(), "", ""),
            entry(":queue", !queue.is_empty(), queue, ""),
            entry(":topic", !topic.is_empty(), "", topic),
        ])
    }

    /// Makes the entries, in place of those of an earlier invitation.
    pub(super) async fn apply(&self, app: &super::App) -> ApiResult<()> {
        for (name, entry) in self.0.clone() {
            let change: Change<'_> = app.admin.change().await;
            let done = match entry {
                Some(entry) => change.ask(ask::put_definition(name, entry.wrap())).await.map(drop),
                None => change.ask(ask::delete_definition(Noun::Authority, name)).await.map(drop),
            };
            match done {
                Err(AdminError::Refused(refusal)) if refusal.code == Noun::Authority.not_found() => {}
                other => other?,
            }
        }
        Ok(())
    }

    /// What the other broker may do here, as a sentence. `without` says it where nothing was granted.
    pub(super) fn told(grant: Option<&Self>, app: &super::App, broker: &str, without: &str) -> String {
        let said = |entry: &AuthoritySettings| {
            let rights = entry.allow.iter().map(|right| right.as_str()).collect::<Vec<_>>().join(", ");
            match (entry.queue.as_str(), entry.topic.as_str()) {
                ("", "") => format!("{rights} on all queues and topics"),
                ("", topic) => format!("{rights} on topic '{topic}'"),
                (queue, _) => format!("{rights} on queue '{queue}'"),
            }
        };
        let granted = grant.map(|grant| {
            grant.0.iter().filter_map(|(_, entry)| entry.as_ref()).map(said).collect::<Vec<_>>()
        });
        match granted {
            _ if app.info.logins.is_open() => {
                format!("{broker} has full access to this broker, because authentication is disabled")
            }
            None => format!("{broker} {without}"),
            Some(granted) if granted.is_empty() => {
                format!(
                    "{broker} is granted nothing: add permissions with --allow, or with ACL entries for 'user:{broker}'"
                )
            }
            Some(granted) => {
                format!("{broker} is granted: {}. Other ACL entries may grant more", granted.join("; "))
            }
        }
    }
}
