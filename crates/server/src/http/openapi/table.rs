//! The types of each route. A route without a row takes no parameters, and answers with any object.

use super::{Types, query, read, settings};
use crate::http::paging::PageParams;
use crate::http::policies::ChangeParams;
use crate::http::{
    backups, causes, definitions, deleted, events, interest, joins, lists, named_objects, network, overview,
    rights, scheduled, send, sites, stores, trace,
};
use postroad_api::*;
use postroad_model::definition::*;
use postroad_model::fields::Described;
use postroad_model::settings::{ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use serde_json::{Value, json};

/// The parameters, the body and the answer of a route.
pub(super) struct Shape {
    pub(super) query: Vec<Value>,
    pub(super) body: Option<Value>,
    pub(super) answer: Value,
}

fn answers(answer: Value) -> Shape {
    Shape { query: Vec::new(), body: None, answer }
}

impl Shape {
    fn query<T: schemars::JsonSchema>(self) -> Self {
        Self { query: query::<T>(), ..self }
    }

    fn body(self, body: Value) -> Self {
        Self { body: Some(body), ..self }
    }
}

/// An object that may have these members, each of a simple type or a list of them.
fn object(members: &[(&str, &str)]) -> Value {
    let of = |kind: &str| match kind.strip_suffix("[]") {
        Some(item) => json!({ "type": "array", "items": { "type": item } }),
        None => json!({ "type": kind }),
    };
    json!({ "type": "object", "properties": Value::from_iter(members.iter().map(|(name, kind)| (*name, of(kind)))) })
}

/// The explanation of an address.
fn explanation(types: &mut Types) -> Value {
    let lists = [("next", "object[]"), ("candidates", "object[]"), ("way", "string[]")];
    let others = [("text", "string"), ("summary", "string"), ("complete", "boolean"), ("choice", "object")];
    let mut explanation = object(&[&lists[..], &others].concat());
    let members = &mut explanation["properties"];
    members["receivers"] = json!({ "type": "array", "items": types.of::<postroad_api::Receiver>() });
    members["destinations"] = json!({ "type": "array", "items": types.of::<postroad_api::Destination>() });
    explanation
}

fn page(item: &Value) -> Value {
    let mut page = object(&[("next", "string"), ("total", "integer")]);
    page["properties"]["items"] = json!({ "type": "array", "items": item });
    page["required"] = json!(["items"]);
    page
}

fn all(parts: &[Value]) -> Value {
    json!({ "allOf": parts })
}

impl Types {
    /// The settings of a kind of thing, and the thing with them and its `state`.
    fn thing<S: Described>(&mut self, name: &str, mut state: Vec<Value>) -> (Value, Value) {
        let settings = self.named(&format!("{name}Settings"), settings::schema(S::fields()));
        state.push(settings.clone());
        (settings, self.named(name, all(&state)))
    }

    fn store<S: Described>(&mut self, name: &str) -> (Value, Value) {
        let mut shown = settings::schema(S::fields());
        let settings = self.named(&format!("{name}Settings"), shown.clone());
        // In a response, `first_event_id` is the oldest stored event, and the setting has another name.
        let first = shown["properties"].as_object_mut().and_then(|members| members.remove("first_event_id"));
        shown["properties"]["configured_first_event_id"] = first.into();
        let parts = [self.of::<StoreView<QueueSettings>>(), self.named(&format!("{name}Values"), shown)];
        (settings, self.named(name, all(&parts)))
    }

    fn definition(&mut self, plural: &str) -> Option<(Value, Value)> {
        let mut state = vec![self.of::<DefinitionView<LinkSettings>>()];
        Some(match plural {
            "aliases" => self.thing::<AliasSettings>("Alias", state),
            "remotes" => self.thing::<RemoteSettings>("Remote", state),
            "broker-aliases" => self.thing::<BrokerAliasSettings>("BrokerAlias", state),
            "templates" => self.thing::<TemplateSettings>("Template", state),
            "policies" => self.thing::<postroad_model::definition::PolicySettings>("Policy", state),
            "topics" => self.thing::<TopicSettings>("Topic", state),
            "streams" => self.thing::<StreamSettings>("Stream", state),
            "authorities" => self.thing::<AuthoritySettings>("Authority", state),
            "subscriptions" => self.thing::<SubscriptionSettings>("Subscription", state),
            "users" => self.thing::<UserSettings>("User", state),
            "bridges" => {
                state.push(self.of::<postroad_api::BridgeView>());
                self.thing::<BridgeSettings>("Bridge", state)
            }
            "links" => {
                state.push(self.of::<LinkView>());
                self.thing::<LinkSettings>("Link", state)
            }
            _ => return None,
        })
    }

    fn events(&mut self) -> Shape {
        answers(page(&self.of::<EventView>())).query::<events::BrowseParams>()
    }
}

/// The shape of a route. `path` has its parts below `/api/v1`.
pub(super) fn shape(method: &str, path: &[&str], types: &mut Types) -> Shape {
    let tables = [of_broker, of_network, of_objects, of_stores, of_joins, of_definitions];
    tables.iter().find_map(|table| table(method, path, types)).unwrap_or_else(|| answers(object(&[])))
}

/// One client, which has a transport while its connection is open.
fn with_transport(types: &mut Types, client: Value) -> Value {
    let transport = json!({ "anyOf": [types.of::<postroad_api::ClientTransport>(), { "type": "null" }] });
    all(&[client, json!({ "type": "object", "properties": { "transport": transport } })])
}

fn of_broker(method: &str, path: &[&str], types: &mut Types) -> Option<Shape> {
    let samples = object(&[("samples", "number[]"), ("stored", "number[]"), ("delivered", "number[]")]);
    let links = json!({ "type": "object", "properties": { "links": { "type": "array", "items": types.of::<EndCount>() } } });
    let client = all(&[types.of::<ClientRow>(), samples.clone(), links]);
    let store = all(&[types.of::<StoreRow>(), samples]);
    Some(match (method, path) {
        (_, ["overview"]) => answers(types.of::<Overview>()),
        (_, ["activity"]) => answers(page(&types.of::<Notice>())).query::<overview::ActivityParams>(),
        (_, ["status"]) => {
            let mut more = object(&[("version", "string"), ("uptime_seconds", "integer")]);
            for figure in ["disk_free_bytes", "memory_bytes"] {
                more["properties"][figure] = types.of::<Option<u64>>();
            }
            answers(all(&[types.of::<StatusView>(), more]))
        }
        (_, ["history"] | ["stores", _, _, "history"]) => answers(types.of::<History>()),
        (_, ["disconnects"]) => answers(page(&types.of::<postroad_api::Disconnect>())),
        (_, ["listeners"]) => {
            answers(page(&object(&[("protocol", "string"), ("address", "string"), ("tls", "boolean")])))
        }
        (_, ["rights"]) => answers(types.of::<Rights>()).query::<rights::OwnParams>(),
        (_, ["stores"]) => answers(page(&store)).query::<lists::ListParams>(),
        (_, ["stores", _, _]) => answers(store),
        (_, ["clients"]) => answers(page(&client)).query::<lists::ListParams>(),
        ("GET", ["clients", _]) => answers(with_transport(types, client)),
        (_, ["clients", _]) => answers(object(&[("id", "string")])),
        (_, ["messages"]) => {
            let mut sent = read::<send::Sent>();
            sent["properties"]["properties"] = json!({ "type": "object", "additionalProperties": { "type": ["string", "number", "boolean"] } });
            answers(object(&[("to", "string")])).body(sent)
        }
        ("GET", ["dead-letters"]) => {
            let more =
                [("queue", "string"), ("others", "string[]"), ("letters", "integer"), ("more", "boolean")];
            answers(all(&[page(&types.of::<causes::Cause>()), object(&more)])).query::<causes::CauseParams>()
        }
        (_, ["dead-letters"]) => {
            let texts = ["action", "address", "queue", "filter"].map(|name| (name, "string"));
            let mut body = object(&[&texts[..], &[("from", "integer"), ("to", "integer")]].concat());
            body["properties"]["action"]["enum"] = json!(["retry", "return", "forward"]);
            body["required"] = json!(["action"]);
            answers(types.of::<Resent>()).body(body)
        }
        (_, ["drain"]) => {
            answers(object(&[("messages", "integer")])).body(types.of::<crate::http::backlogs::Batch>())
        }
        (_, ["config", "diff"]) => {
            answers(types.of::<ConfigDiff>()).query::<crate::http::configuration::DiffParams>()
        }
        (_, ["config", "reload"]) => {
            answers(types.of::<Reload>()).query::<crate::http::configuration::ReloadParams>()
        }
        (_, ["config", "export"]) => answers(object(&[("text", "string")])),
        (_, ["inherited", ..]) => answers(types.of::<postroad_api::InheritedSettings>()),
        (_, ["backups", _, "segments", _]) => answers(Value::Null).query::<backups::ReadParams>(),
        (_, ["backups", .., "digest"]) => answers(types.of::<Digest>()),
        (_, ["deleted"]) => answers(page(&types.of::<DeletedView>())),
        (_, ["deleted", _]) => answers(types.of::<Remarks>()),
        (_, ["deleted", _, _]) => {
            answers(types.of::<StoreView<QueueSettings>>()).query::<deleted::UndeleteParams>()
        }
        (_, ["transactions"]) => answers(page(&types.of::<TransactionView>())),
        (_, ["transactions", ..]) => answers(types.of::<TransactionView>()),
        ("GET", ["members"]) => answers(page(&types.of::<MemberView>())),
        (_, ["sites"]) => answers(page(&types.of::<SiteView>())),
        (_, ["sites", _, "switch"]) => answers(types.of::<SiteSwitch>()).query::<sites::SwitchParams>(),
        (_, ["explain", "right"]) => answers(types.of::<RightView>()).query::<rights::RightParams>(),
        _ => return None,
    })
}

fn of_network(method: &str, path: &[&str], types: &mut Types) -> Option<Shape> {
    let explained = || answers(object(&[("text", "string"), ("next", "object[]")]));
    let invitation = |own: [(&'static str, &'static str); 2]| {
        object(&[own[0], own[1], ("allow", "string[]"), ("queue", "string"), ("topic", "string")])
    };
    Some(match (method, path) {
        (_, ["network"]) => answers(types.of::<NetworkOverview>()),
        (_, ["explain"]) => answers(explanation(types)).query::<crate::http::explain::ExplainParams>(),
        (_, ["policies", _, "destinations"]) => {
            answers(page(&types.of::<crate::http::policy_effects::PolicyEffect>())).query::<PageParams>()
        }
        (_, ["explain", "message"]) => explained().query::<trace::MessageParams>(),
        (_, ["network", "topology"]) => answers(types.of::<Topology>()).query::<network::TopologyParams>(),
        (_, ["network", "demand"]) => answers(page(&types.of::<DemandView>())).query::<PageParams>(),
        (_, ["network", "routes", _]) => {
            answers(page(&types.of::<RouteView>())).query::<network::RouteParams>()
        }
        (_, ["network", "activity"]) => answers(types.of::<ActivityView>()),
        (_, ["network", "streams"]) => answers(types.of::<StreamCheck>()),
        (_, ["network", "brokers", _]) => answers(types.of::<RetirementView>()),
        (_, ["network", "brokers", _, "retire"]) => {
            answers(types.of::<RetirementView>()).query::<network::RetireParams>()
        }
        (_, ["network", "instances"]) => answers(page(&types.of::<InstanceView>())).query::<PageParams>(),
        (_, ["network", "suspend" | "resume"]) => answers(types.of::<SuspensionView>()),
        (_, ["network", "resting"]) => answers(page(&types.of::<RestingView>())),
        (_, ["interest"]) => answers(page(&types.of::<InterestView>())).query::<PageParams>(),
        (_, ["interest", "explain"]) => {
            answers(types.of::<ExplainedInterest>()).query::<interest::ExplainParams>()
        }
        ("GET", ["channels", _, "interest"]) => answers(types.of::<InterestView>()),
        (_, ["channels", _, "interest"]) => {
            answers(types.of::<InterestView>()).body(types.store::<ChannelSettings>("Channel").0)
        }
        (_, ["topic-strings", _]) => answers(page(&types.of::<TopicView>())).query::<PageParams>(),
        (_, ["topic-strings", _, "subscriptions"]) => {
            answers(page(&types.of::<MatchView>())).query::<PageParams>()
        }
        (_, ["topic-strings", _, "tail"]) => {
            answers(page(&all(&[types.of::<EventView>(), object(&[("topic", "string")])])))
                .query::<crate::http::topics::TailParams>()
        }
        ("GET", ["topic-strings", _, "retained"]) => answers(page(&types.of::<EventView>())),
        (_, ["topic-strings", _, "retained"]) => answers(types.of::<Purged>()),
        (_, ["invitations"]) => {
            answers(types.of::<Invited>()).body(invitation([("broker", "string"), ("address", "string[]")]))
        }
        (_, ["invitations", "accept"]) => answers(types.definition("links")?.1)
            .body(invitation([("invitation", "string"), ("replace", "boolean")])),
        (_, ["links", _, "resolve"]) => answers(types.definition("links")?.1).query::<definitions::Doubt>(),
        (_, ["bridges", _, _]) => answers(types.definition("bridges")?.1),
        ("PUT" | "PATCH" | "DELETE", ["bridges", _]) => {
            of_definitions(method, path, types)?.query::<crate::http::bridges::Discard>()
        }
        (_, ["links", _, _]) => answers(types.definition("links")?.1),
        _ => return None,
    })
}

fn of_objects(method: &str, path: &[&str], types: &mut Types) -> Option<Shape> {
    let mut consumers = object(&[("consumers", "integer")]);
    consumers["properties"]["attached_consumers"] = types.of::<Vec<ConsumerView>>();
    let state = vec![types.of::<ObjectView>(), consumers];
    let (settings, one) = types.thing::<NamedObjectSettings>("NamedObject", state);
    let below = match (method, path) {
        (_, ["named-objects" | "subscriptions"]) => {
            return Some(answers(page(&one)).query::<named_objects::ObjectParams>());
        }
        ("GET", ["channels", _, "named-objects"]) => return Some(answers(page(&one)).query::<PageParams>()),
        (_, ["channels", _, "named-objects"]) => {
            return Some(answers(one).body(all(&[settings, object(&[("name", "string")])])));
        }
        (_, ["channels", _, "named-objects", _, below @ ..] | ["subscriptions", _, _, _, below @ ..]) => {
            below
        }
        _ => return None,
    };
    Some(match (method, below) {
        ("PUT" | "PATCH", []) => answers(one).body(settings),
        ("DELETE", []) => answers(types.of::<Remarks>()).query::<named_objects::DeleteParams>(),
        (_, ["events"]) => types.events(),
        (_, ["purge"]) => answers(types.of::<Purged>()).body(read::<Selection>()),
        (_, ["ack"]) => answers(types.of::<Purged>()).body(object(&[("up_to", "integer")])),
        (_, ["seek"]) => answers(one).body(object(&[("event_id", "integer"), ("time", "integer")])),
        (_, ["rename"]) => answers(one).body(object(&[("to", "string")])),
        _ => answers(one),
    })
}

fn of_stores(method: &str, path: &[&str], types: &mut Types) -> Option<Shape> {
    let ((settings, one), below) = match path {
        ["queues", below @ ..] => (types.store::<QueueSettings>("Queue"), below),
        ["channels", below @ ..] => (types.store::<ChannelSettings>("Channel"), below),
        _ => return None,
    };
    Some(match (method, below) {
        (_, []) => answers(page(&one)).query::<PageParams>(),
        ("GET", [_]) => answers(one),
        ("PUT", [_]) => answers(one).body(settings).query::<stores::PutParams>(),
        ("PATCH", [_]) => answers(one).body(settings).query::<stores::AlterParams>(),
        (_, [_]) => answers(types.of::<Remarks>()).query::<stores::DeleteParams>(),
        (_, [_, "purge"]) => {
            let purged = all(&[types.of::<Purged>(), object(&[("more", "boolean"), ("to", "integer")])]);
            answers(purged).body(read::<Selection>()).query::<stores::PurgeParams>()
        }
        ("GET", [_, "browse"]) => types.events(),
        (_, [_, "browse"]) => answers(types.events().answer).body(read::<events::BrowseParams>()),
        (_, [.., "body"]) => answers(types.of::<BodyPiece>()).query::<stores::BodyParams>(),
        (_, [.., "resend"]) => answers(object(&[("resent", "integer")])).body(read::<postroad_api::Repair>()),
        (_, [_, "scheduled"]) => answers(page(&types.of::<ScheduledView>())).query::<scheduled::ListParams>(),
        (_, [_, "scheduled", _]) => answers(object(&[("number", "integer")])),
        _ => return None,
    })
}

fn of_joins(method: &str, path: &[&str], types: &mut Types) -> Option<Shape> {
    let ["joins", below @ ..] = path else { return None };
    let state = vec![types.of::<JoinView>(), object(&[("rate", "number")])];
    let (settings, one) = types.thing::<JoinSettings>("Join", state);
    Some(match (method, below) {
        ("GET", []) => answers(page(&one)).query::<joins::ListParams>(),
        (_, []) => {
            let tried = [
                ("tried", "integer"),
                ("matching", "integer"),
                ("rate", "number"),
                ("consequences", "object[]"),
            ];
            let mut preview = object(&tried);
            preview["required"] = json!(["consequences"]);
            let body = all(&[settings, object(&[("name", "string")])]);
            answers(json!({ "anyOf": [one, preview] })).body(body).query::<joins::CreateParams>()
        }
        ("PUT" | "PATCH", [_]) => answers(one).body(settings),
        ("DELETE", [_]) => answers(types.of::<Remarks>()).query::<joins::DeleteParams>(),
        _ => answers(one),
    })
}

fn of_definitions(method: &str, path: &[&str], types: &mut Types) -> Option<Shape> {
    let (settings, one) = types.definition(path.first()?)?;
    Some(match (method, path) {
        (_, [_]) => answers(page(&one)).query::<PageParams>(),
        ("GET", [_, _]) => answers(one),
        ("DELETE", ["policies", _]) => answers(types.of::<Remarks>()).query::<ChangeParams>(),
        ("PUT" | "PATCH", ["policies", _]) => answers(one).body(settings).query::<ChangeParams>(),
        ("DELETE", [_, _]) => answers(types.of::<Remarks>()),
        ("PUT" | "PATCH", [_, _]) => answers(one).body(settings),
        _ => return None,
    })
}
