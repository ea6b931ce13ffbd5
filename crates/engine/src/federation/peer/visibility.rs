//! The visibility of a broker with authentication, and of the brokers behind it, to operators across a link (CON-9).
//!
//! Unless they may manage, they see no users and no rights, and only the stores on which the neighbour has a right. Brokers further on
//! know nothing of that neighbour. So the broker at the border screens requests and answers, wherever they go.

use crate::access::Subject;
use crate::command::ConnId;
use crate::federation::peer::connection::Link;
use crate::federation::peer::permissions::Party;
use crate::state::State;
use crate::topic::settings;
use postroad_access::{On, Verdict};
use postroad_model::definition::{Operators, Right};
use postroad_model::mention::{without_suggestion, without_users};
use postroad_model::name::normalise_channel_name;
use postroad_model::percent::{percent_decoded, percent_encoded};
use postroad_model::refusal::{Code, Refusal};
use serde_json::{Value, json};
use std::collections::VecDeque;

/// Items of a page before it is screened. With fewer, the ends of pages would tell hidden names.
const PAGE: usize = 100;
/// Cursors that are remembered.
const CURSORS: usize = 1_024;
/// A cursor that stands for another one begins so.
const CURSOR: &str = "~~";

/// What is taken out of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Screen {
    /// The names of users, and what operators have changed.
    Users,
    /// The queues or channels of a list on which the neighbour has no right. `None`: each item says its kind.
    Stores { are_queues: Option<bool> },
    /// The streams of a list, likewise.
    Streams,
    /// Everything but the broker's name and version.
    Overview,
}

/// The ends of pages that were screened. They are names of stores, so neighbours get numbers in their place.
#[derive(Debug, Default)]
pub(crate) struct Cursors {
    forgotten: usize,
    latest: VecDeque<String>,
}

impl Cursors {
    fn hide(&mut self, cursor: &str) -> String {
        if self.latest.len() == CURSORS {
            self.latest.pop_front();
            self.forgotten += 1;
        }
        self.latest.push_back(cursor.to_owned());
        format!("{CURSOR}{}", self.forgotten + self.latest.len() - 1)
    }

    fn reveal(&self, hidden: &str) -> Option<&String> {
        self.latest.get(hidden.strip_prefix(CURSOR)?.parse::<usize>().ok()?.checked_sub(self.forgotten)?)
    }
}

impl State {
    /// What operators behind a link may do: what its setting says, and no entry denies.
    pub(in crate::federation) fn operators_of(&self, link: &Link) -> Operators {
        let is_denied = |party: Party<'_>| {
            matches!(
                self.verdict_of(party.person, Right::Manage, &Subject::Broker),
                Verdict { allowed: false, entry: Some(_) }
            )
        };
        let most = if self.party(link).is_some_and(is_denied) { Operators::View } else { Operators::Manage };
        link.settings.operators.min(most)
    }

    /// Whether a neighbour may know of a store. An entry about `view` decides, else any right is enough.
    fn sees(&self, party: Party<'_>, subject: &Subject) -> bool {
        let view = self.verdict_for(party, Right::View, subject);
        let others = [Right::Send, Right::Receive, Right::Browse, Right::Manage];
        view.allowed
            || (view.entry.is_none()
                && others.into_iter().any(|right| self.verdict_for(party, right, subject).allowed))
    }

    /// The neighbour of a link, if there can be stores that it may not know of.
    fn half_blind<'a>(&'a self, link: &'a Link) -> Option<Party<'a>> {
        let party = self.party(link)?;
        let topic = |name: &str| settings::string_of_object(self, name).unwrap_or(name).to_owned();
        let subtree = |topic: &str| Subject::Topic(self.access.entries.sample_of_subtree(topic));
        let places = self.access.entries.of(party.person).map(|(on, ..)| match on {
            // No queue has this name, so it stands for all that the pattern covers.
            On::Queue(pattern) => Subject::Queue(pattern.replace('>', "*")),
            On::Topic(name) => subtree(&topic(name)),
            On::Exact(topic) => Subject::Topic(topic.clone()),
            On::Own(name) => subtree(&format!("{}/{}", topic(name), party.person.user)),
            On::Broker => Subject::Queue("*".to_owned()),
        });
        let mut all =
            [Subject::Queue("*".to_owned()), Subject::Topic(String::new())].into_iter().chain(places);
        all.any(|subject| !self.sees(party, &subject)).then_some(party)
    }

    /// Whether a neighbour that traces an address may know where it leads.
    pub(in crate::federation) fn may_trace(&self, conn: ConnId, name: &str) -> bool {
        self.federation.peers.of_conn(conn).and_then(|link| self.half_blind(link)).is_none_or(|party| {
            let is_channel = !self.queues.contains_key(name) && self.channels.contains_key(name);
            self.sees(party, &store(!is_channel, name))
        })
    }

    /// A reply for a peer, without suggested names if it may not know all.
    pub(in crate::federation) fn told_to(&self, conn: ConnId, mut reply: Value) -> Value {
        if self.federation.peers.of_conn(conn).is_some_and(|link| self.half_blind(link).is_some()) {
            hide_suggestions(&mut reply);
        }
        reply
    }

    /// Looks at the request of an operator behind a link who may not manage, and may rewrite it. The result is for its answer.
    ///
    /// # Errors
    /// `NOT_AUTHORIZED`
    pub(in crate::federation) fn screen_request(
        &self,
        link: &Link,
        text: &mut String,
    ) -> Result<Option<Screen>, Refusal> {
        if !self.knows_users() {
            return Ok(None);
        }
        let mut request: Value = serde_json::from_str(text).unwrap_or_default();
        let whole = request["path"].as_str().unwrap_or_default().split('#').next().unwrap_or_default();
        let (path, query) = whole.split_once('?').unwrap_or((whole, ""));
        let parts: Vec<&str> = path.split('/').skip(1).collect();
        let asked: Vec<_> = postroad_model::url::parameters(query).map(|it| (it.name, it.value)).collect();
        let mut asked = asked.into_iter().filter(|(_, value)| !value.is_empty());
        let searches = asked.clone().any(|(key, _)| !matches!(key, "after" | "limit" | "sort" | "store"));
        let refused = |why: &str| {
            let text =
                format!("operators behind link '{}' of broker {} {why}", link.name, self.settings.name);
            Refusal::new(Code::NotAuthorized, &*link.name, text)
        };
        if matches!(parts[..], ["users" | "authorities" | "config", ..] | ["explain", "right"])
            || (searches && parts == ["clients"])
        {
            return Err(refused("may not view users and permissions: set the link's 'operators' to manage"));
        }
        let Some(party) = self.half_blind(link) else { return Ok(Some(Screen::Users)) };
        let sees = |is_queue, name: &str| self.sees(party, &store(is_queue, &percent_decoded(name)));
        let screen = match parts[..] {
            ["queues", name] | ["stores", "queue", name] if sees(true, name) => {
                return Ok(Some(Screen::Users));
            }
            ["channels", name] | ["stores", "channel", name] if sees(false, name) => {
                return Ok(Some(Screen::Users));
            }
            ["overview"] => return Ok(Some(Screen::Overview)),
            ["streams"] => Screen::Streams,
            ["stores"] if !searches => Screen::Stores { are_queues: None },
            [kind @ ("queues" | "channels")] => Screen::Stores { are_queues: Some(kind == "queues") },
            _ => {
                return Err(refused(
                    "may view only queues and channels for which the peer has a permission: grant the peer 'view'",
                ));
            }
        };
        let after = asked.find(|(key, _)| *key == "after").map(|(_, hidden)| {
            let cursor = self.federation.peers.remote_requests.cursors.reveal(&percent_decoded(hidden));
            let cursor = cursor.ok_or_else(|| {
                refused("must use the 'next' cursor returned with the previous page: restart the listing")
            })?;
            Ok(format!("&after={}", percent_encoded(cursor)))
        });
        request["path"] = format!("{path}?limit={PAGE}{}", after.transpose()?.unwrap_or_default()).into();
        *text = request.to_string();
        Ok(Some(screen))
    }

    /// An answer without what the neighbour on this connection may not see.
    pub(in crate::federation) fn screen_answer(
        &mut self,
        conn: ConnId,
        screen: Screen,
        text: &str,
    ) -> String {
        let mut answer = self.told_to(conn, serde_json::from_str(text).unwrap_or_default());
        let is_success = answer["status"] == 200;
        hide_users(&mut answer);
        let Some(body) = answer.get_mut("body").filter(|body| is_success && body.is_object()) else {
            return answer.to_string();
        };
        let party = self.federation.peers.of_conn(conn).and_then(|link| self.party(link));
        let is_seen = |item: &Value| {
            let text = |member: &str| item[member].as_str().unwrap_or_default();
            let subject = match screen {
                Screen::Stores { are_queues } => {
                    store(are_queues.unwrap_or(text("kind") == "queue"), text("name"))
                }
                _ if text("topic_string").is_empty() => Subject::Topic(text("name").to_owned()),
                _ => Subject::Topic(text("topic_string").to_owned()),
            };
            party.is_none_or(|party| self.sees(party, &subject))
        };
        match screen {
            Screen::Users => {}
            Screen::Overview => {
                let headline = "Statistics are hidden, because the requesting broker lacks permission for some queues or channels.";
                *body = json!({ "name": body["name"], "version": body["version"], "headline": headline });
            }
            Screen::Stores { .. } | Screen::Streams => {
                let items: Vec<&Value> =
                    body["items"].as_array().into_iter().flatten().filter(|item| is_seen(item)).collect();
                let next = body["next"]
                    .as_str()
                    .map(|next| self.federation.peers.remote_requests.cursors.hide(next));
                *body = json!({ "items": items, "next": next });
            }
        }
        answer.to_string()
    }
}

fn store(is_queue: bool, name: &str) -> Subject {
    if is_queue { Subject::Queue(name.to_owned()) } else { Subject::Topic(normalise_channel_name(name)) }
}

fn hide_suggestions(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(hide_suggestions),
        Value::Object(members) => members.values_mut().for_each(hide_suggestions),
        Value::String(text) => *text = without_suggestion(text),
        _ => {}
    }
}

/// Blanks the names of users, and removes the notices of changes: they tell of users and rights.
fn hide_users(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.retain(|item| item["code"] != "CHANGED");
            items.iter_mut().for_each(hide_users);
        }
        Value::Object(members) => {
            // In the list of demand, these are definitions of subscriptions, with their users and client ids.
            if members.get("kind").is_some_and(|kind| kind == "broker")
                && let Some(selectors) = members.get_mut("selectors")
            {
                *selectors = json!([]);
            }
            for (name, member) in members {
                match member {
                    Value::String(user) if name == "user" => user.clear(),
                    other => hide_users(other),
                }
            }
        }
        Value::String(text) => *text = without_users(text),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use crate::federation::peer::visibility::*;

    #[test]
    fn reasons_name_no_users() {
        let mut answer =
            json!({ "routes": [{ "why": "its user 'o'neil' lacks 'receive' (user 'jo')", "user": "jo" }] });
        crate::federation::peer::visibility::hide_users(&mut answer);
        assert_eq!(
            answer,
            json!({ "routes": [{ "why": "its user '...' lacks 'receive' (user '...')", "user": "" }] })
        );
    }

    #[test]
    fn a_truncated_suggestion_does_not_reach_into_the_next_member() {
        let mut reply =
            json!([{ "text": "a (did you mean 'secr" }, { "text": "b (did you mean 'secret'?)" }]);
        crate::federation::peer::visibility::hide_suggestions(&mut reply);
        assert_eq!(reply, json!([{ "text": "a" }, { "text": "b" }]));
    }
}
