//! Durable subscriptions. One with a destination is a `[[subscription]]`, and a managed one is shared by all clients (AM-4).

use crate::api::{self, of_client, path, text};
use crate::reply::{Result, reason, refused};
use postroad_client::codec::Symbol;
use postroad_client::{Client, Credit, NodeKind, ReceiverOptions};
use postroad_model::address::{Address, Kind};
use postroad_model::percent::percent_encoded;
use serde_json::{Value as Json, json};

/// A durable subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    /// Its name.
    pub name: String,
    /// Its topic string, perhaps with wildcards.
    pub topic: String,
    /// The address of the queue that it fills; `None` if it is managed.
    pub to: Option<String>,
    /// Its selector.
    pub selector: Option<String>,
}

impl Subscription {
    /// The form that the table of attributes reads.
    pub(crate) fn resource(&self) -> Json {
        let to =
            self.to.as_deref().and_then(|to| Address::parse(to, Some(Kind::Queue)).ok()).unwrap_or_default();
        json!({
            "name": self.name, "topic": self.topic, "selector": self.selector,
            "managed": self.to.is_none(), "queue": to.name, "broker": to.broker,
        })
    }

    /// Creates it, or replaces the one of its name.
    ///
    /// # Errors
    /// The broker's refusal, or the failure of the connection.
    pub async fn define(&self, client: &Client) -> Result<()> {
        if let Some(to) = &self.to {
            let body = json!({ "topic": self.topic, "to": to, "selector": self.selector });
            return api::request(client, "PUT", &path("subscriptions", &self.name), Some(body))
                .await
                .map(drop);
        }
        let options = ReceiverOptions { selector: self.selector.clone(), ..managed(&self.name)? };
        let link = client.receiver(&format!("topic://{}", self.topic), options).await.map_err(of_client)?;
        link.detach().await.map_err(of_client)
    }
}

/// The options of a link to the managed subscription of this name.
///
/// # Errors
/// The name has a `|`, which ends a subscription's name in AMQP.
pub fn managed(name: &str) -> Result<ReceiverOptions> {
    if name.contains('|') {
        return Err(refused(reason::VALUE, "a subscription name can't contain '|'"));
    }
    Ok(ReceiverOptions {
        kind: Some(NodeKind::Topic),
        credit: Credit::Manual,
        durable: Some(format!("{name}|global")),
        capabilities: ["shared", "global"].map(Symbol::from_static).into(),
        ..ReceiverOptions::default()
    })
}

/// The subscription of this name that fills a queue.
///
/// # Errors
/// The broker's refusal, or the failure of the connection.
pub async fn with_destination(client: &Client, name: &str) -> Result<Option<Subscription>> {
    Ok(api::find(client, &path("subscriptions", name)).await?.map(|it| Subscription {
        name: name.to_owned(),
        topic: text(&it["topic"]).to_owned(),
        to: Some(text(&it["to"]).to_owned()),
        selector: it["selector"].as_str().map(str::to_owned),
    }))
}

/// The subscriptions whose name is `name`, or begins with what stands before its `*`.
pub(crate) async fn matching(client: &Client, name: &str) -> Result<Vec<Subscription>> {
    let prefix = name.strip_suffix('*');
    let listed = api::list(client, "subscriptions", prefix.unwrap_or(name), "").await?;
    let read = |it: &Json| {
        let to = it["topics"]["to"].as_str().filter(|to| it["owner"] == "native" && !to.is_empty());
        let is_managed = it["owner"] == "global" && it["persistent"] == true;
        (to.is_some() || is_managed).then(|| Subscription {
            name: text(&it["name"]).to_owned(),
            topic: text(&it["channel"]).to_owned(),
            to: to.map(str::to_owned),
            selector: it["selector"].as_str().map(str::to_owned),
        })
    };
    Ok(listed.iter().filter_map(read).filter(|it| prefix.is_some() || it.name == name).collect())
}

/// The topic string of a topic object, followed by `rest`.
///
/// # Errors
/// The object does not exist, or the user may not view it.
pub async fn topic_string(client: &Client, object: &str, rest: &str) -> Result<String> {
    if matches!(object, "" | postroad_model::definition::BASE_TOPIC) {
        return Ok(rest.to_owned());
    }
    let found = api::request(client, "GET", &path("topics", object), None).await?;
    let root = found["topic_string"].as_str().filter(|it| !it.is_empty()).unwrap_or(object);
    Ok(if rest.is_empty() { root.to_owned() } else { format!("{root}/{rest}") })
}

/// Applies the attributes of `DEFINE` or `ALTER` to `held`, which is null for `DEFINE`.
pub(crate) async fn change(client: &Client, name: &str, held: Json, patch: &Json) -> Result<()> {
    let now = |member| patch.get(member).unwrap_or(&held[member]);
    let is_managed = *now("managed") == true;
    let broker = now("broker").as_str().map(str::to_owned);
    let to = Address { name: text(now("queue")).to_owned(), broker, ..Address::default() };
    if is_managed != to.name.is_empty() {
        return Err(refused(reason::VALUE, "a subscription requires either DEST or DESTCLAS(MANAGED)"));
    }
    let wanted = Subscription {
        name: name.to_owned(),
        topic: topic_string(client, text(now("topic_object")), text(now("topic"))).await?,
        to: (!is_managed).then(|| to.to_string()),
        selector: now("selector").as_str().map(str::to_owned),
    };
    // The broker would delete the backlog of a managed one, or keep both kinds under one name.
    if matching(client, name).await?.iter().any(|old| (old.to.is_none() || is_managed) && *old != wanted) {
        return Err(refused(
            reason::VALUE,
            "a managed subscription can't be changed: delete it, and define it again",
        ));
    }
    wanted.define(client).await
}

/// Deletes a subscription of either kind.
///
/// # Errors
/// There is none of that name, it is in use, it has a backlog and `discard` is not set, or the connection has failed.
pub async fn delete(client: &Client, name: &str, discard: bool) -> Result<()> {
    let own = match matching(client, name).await?.pop() {
        Some(Subscription { to: None, topic, .. }) => {
            format!("{}/global/{}?discard={discard}", path("subscriptions", &topic), percent_encoded(name))
        }
        _ => path("subscriptions", name),
    };
    api::request(client, "DELETE", &own, None).await.map(drop)
}
