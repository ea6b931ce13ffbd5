//! The operations of the MBeans (AMT-3). The engine checks the permission for each, and each change is audited.

use crate::beans::{Bean, Class, Found};
use crate::jolokia::Failure;
use crate::object_name::{ObjectName, decode};
use crate::view::{Part, Subscription, View};
use crate::{Backend, attributes, browse, rest, unqualified};
use postroad_adapter::{Body, Draft};
use postroad_api::{Resend, RightOn, Selection, StoreKind, ask};
use postroad_model::definition::Right;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use serde_json::{Value, json};

/// An operation with its Java types.
pub(crate) struct Signature {
    pub(crate) name: &'static str,
    pub(crate) arguments: &'static [&'static str],
    pub(crate) returns: &'static str,
}

/// The operations that [`execute`] has for a class. Overloads are adjacent.
pub(crate) fn signatures(class: Class) -> Vec<Signature> {
    const STRING: &str = "java.lang.String";
    const MAP: &str = "java.util.Map";
    const MESSAGES: &str = "[Ljavax.management.openmbean.CompositeData;";
    let of = |name, arguments: &'static [&'static str], returns| Signature { name, arguments, returns };
    let mut all = match class {
        Class::Broker => ["addQueue", "addTopic", "removeQueue", "removeTopic"]
            .map(|name| of(name, &[STRING], "void"))
            .into(),
        Class::Health => vec![of("healthStatus", &[], STRING), of("healthList", &[], "java.util.List")],
        Class::Subscription(StoreKind::Queue) => Vec::new(),
        Class::Subscription(_) => vec![of("destroy", &[], "void")],
        Class::Destination(_) => vec![
            of("sendTextMessage", &[STRING], STRING),
            of("sendTextMessage", &[MAP, STRING], STRING),
            of("sendTextMessage", &[STRING, STRING, STRING], STRING),
            of("sendTextMessage", &[MAP, STRING, STRING, STRING], STRING),
        ],
    };
    if class == Class::Destination(StoreKind::Queue) {
        all.extend([
            of("browse", &[], MESSAGES),
            of("browse", &[STRING], MESSAGES),
            of("purge", &[], "void"),
            of("removeMessage", &[STRING], "boolean"),
            of("removeMatchingMessages", &[STRING], "int"),
            of("retryMessage", &[STRING], "boolean"),
            of("retryMessages", &[], "int"),
            of("moveMessageTo", &[STRING, STRING], "boolean"),
            of("moveMatchingMessagesTo", &[STRING, STRING], "int"),
        ]);
    }
    all
}

/// Whether an operation of this name changes nothing.
pub(crate) fn only_reads(operation: &str) -> bool {
    matches!(name_of(operation), "browse" | "healthList" | "healthStatus")
}

/// The number of arguments chooses among the signatures.
fn name_of(operation: &str) -> &str {
    operation.split('(').next().unwrap_or(operation)
}

/// One call of an operation.
struct Call<'a, B> {
    backend: &'a B,
    name: &'a str,
    arguments: &'a [Value],
}

/// `None`: the bean has no such operation.
type Outcome = Result<Option<Value>, Failure>;

pub(crate) async fn execute(
    backend: &impl Backend,
    bean: &ObjectName,
    found: Found,
    operation: &str,
    arguments: &[Value],
) -> Result<Value, Failure> {
    if bean.is_pattern() || found.is_ambiguous {
        return Err(Failure::invalid(format!(
            "{bean} is a pattern, but an operation requires exactly one MBean"
        )));
    }
    let call = Call { backend, name: name_of(operation), arguments };
    let outcome = match (found.beans.into_values().next(), &Class::meant_by(bean, backend).0[..]) {
        (Some(Bean::Broker), _) => call.on_broker().await,
        (Some(Bean::Health), _) => call.on_health().await,
        (Some(Bean::Subscription(subscription)), _) => call.on_subscription(&subscription).await,
        (Some(Bean::Destination(it)), _) if call.name == "sendTextMessage" => {
            call.send(it.kind, &it.name).await
        }
        (Some(Bean::Destination(it)), _) if it.kind == StoreKind::Queue => call.on_queue(&it.name).await,
        (Some(Bean::Destination(_)), _) => Ok(None),
        // A change needs no `view`. The engine refuses a missing permission before it says whether the queue exists.
        (None, [Class::Destination(StoreKind::Queue)]) if call.name != "sendTextMessage" => {
            let name = decode(bean.value("destinationName").unwrap_or_default());
            call.on_queue(&backend.identity().stored_name(StoreKind::Queue, &name)?).await
        }
        (None, _) => Err(Failure::no_bean(bean)),
    };
    outcome?.ok_or_else(|| {
        let (operation, count) = (shorten(operation), arguments.len());
        Failure::invalid(format!("No operation {operation} with {count} arguments found on MBean {bean}"))
    })
}

impl<B: Backend> Call<'_, B> {
    fn text(&self, index: usize) -> Result<&str, Failure> {
        let text = self.arguments.get(index).and_then(Value::as_str);
        text.ok_or_else(|| {
            Failure::invalid(format!("argument {} of {} must be a string", index + 1, self.name))
        })
    }

    /// A selector that says nothing is a mistake, such as a script's variable that is not set. It must not select everything.
    fn matching(&self, index: usize) -> Result<Selection, Failure> {
        match self.text(index)? {
            selector if selector.trim().is_empty() => Err(Failure::invalid("the selector is empty")),
            selector => Ok(Selection { filter: Some(selector.to_owned()), ..Selection::default() }),
        }
    }

    async fn on_broker(&self) -> Outcome {
        let (kind, adds) = match (self.name, self.arguments.len()) {
            ("addQueue", 1) => (StoreKind::Queue, true),
            ("addTopic", 1) => (StoreKind::Channel, true),
            ("removeQueue", 1) => (StoreKind::Queue, false),
            ("removeTopic", 1) => (StoreKind::Channel, false),
            _ => return Ok(None),
        };
        let name = self.backend.identity().stored_name(kind, self.text(0)?)?;
        if adds {
            self.backend.ask(ask::provide(kind, name)).await?;
        } else {
            delete(self.backend, kind, &name, true).await?;
        }
        Ok(Some(Value::Null))
    }

    async fn on_health(&self) -> Outcome {
        let mut view = View::new(self.backend);
        view.load(self.backend, &[Part::Broker]).await?;
        let item = |(id, text)| json!({ "healthId": format!("postroad.{id}"), "level": "WARNING", "message": text, "resource": view.broker_name });
        Ok(match (self.name, self.arguments.len()) {
            ("healthStatus", 0) => Some(attributes::health(&view).into()),
            ("healthList", 0) => Some(view.problems().into_iter().map(item).collect()),
            _ => None,
        })
    }

    async fn on_subscription(&self, subscription: &Subscription) -> Outcome {
        let Some(name) =
            subscription.name.as_ref().filter(|_| self.name == "destroy" && self.arguments.is_empty())
        else {
            return Ok(None);
        };
        // As on the REST route: permission for one topic does not cover a wildcard.
        if subscription.channel.contains(['+', '#', '$']) {
            self.backend.require(Right::Manage, RightOn::Broker).await?;
        }
        let owner = subscription.figures.client_id.clone();
        self.backend
            .ask(ask::delete_object(subscription.channel.clone(), Some(owner), name.clone(), false, true))
            .await?;
        Ok(Some(Value::Null))
    }

    async fn on_queue(&self, queue: &str) -> Outcome {
        let by_id = || self.text(0).map(browse::selection_of_id);
        let target = || {
            let (kind, name) = unqualified(self.text(1)?, StoreKind::Queue);
            Ok::<_, Failure>(Resend::Forward(self.backend.identity().address(kind, name)?.to_string()))
        };
        Ok(Some(match (self.name, self.arguments.len()) {
            ("browse", 0) => browse::messages(self.backend, queue, None).await?,
            ("browse", 1) => browse::messages(self.backend, queue, self.arguments[0].as_str()).await?,
            ("purge", 0) => self.remove(queue, Selection::default()).await.map(|_| Value::Null)?,
            ("removeMessage", 1) => json!(self.remove(queue, by_id()?).await? > 0),
            ("removeMatchingMessages", 1) => json!(self.remove(queue, self.matching(0)?).await?),
            ("retryMessage", 1) => json!(self.resend(queue, by_id()?, Resend::Retry).await? > 0),
            ("retryMessages", 0) => json!(self.resend(queue, Selection::default(), Resend::Retry).await?),
            ("moveMessageTo", 2) => json!(self.resend(queue, by_id()?, target()?).await? > 0),
            // Scripts move all messages with an empty selector, and nothing is lost by that.
            ("moveMatchingMessagesTo", 2) => {
                let selection =
                    if self.text(0)?.trim().is_empty() { Selection::default() } else { self.matching(0)? };
                json!(self.resend(queue, selection, target()?).await?)
            }
            _ => return Ok(None),
        }))
    }

    async fn remove(&self, queue: &str, mut selection: Selection) -> Result<u64, Failure> {
        // A selection without bounds would also cancel the scheduled messages, which ActiveMQ keeps outside its queues.
        selection.from.get_or_insert(0);
        Ok(self.backend.ask(ask::purge_store(StoreKind::Queue, queue.to_owned(), selection)).await?.purged)
    }

    async fn resend(&self, queue: &str, mut selection: Selection, to: Resend) -> Result<u64, Failure> {
        let (mut moved, mut stuck, mut reason) = (0, 0, None);
        loop {
            let piece =
                self.backend.ask(ask::resend(queue.to_owned(), selection.clone(), to.clone())).await?;
            moved += piece.resent;
            stuck += piece.stuck.len();
            reason = reason.or_else(|| piece.stuck.into_iter().next().map(|it| it.reason));
            if piece.next.is_none() {
                break;
            }
            (selection.from, selection.to) = (piece.next, Some(piece.to));
        }
        let Some(reason) = reason else { return Ok(moved) };
        let text = format!("{moved} messages were moved; {stuck} remain in the queue: {reason}");
        Err(Refusal::new(Code::IllegalState, queue, text).into())
    }

    /// A user and a password among the arguments are ignored: the message is sent as the caller.
    async fn send(&self, kind: StoreKind, name: &str) -> Outcome {
        let (headers, body) = match self.arguments.len() {
            1 | 3 => (None, self.text(0)?),
            2 | 4 => (self.arguments.first(), self.text(1)?),
            _ => return Ok(None),
        };
        let headers = match headers {
            // A URL has the map as JSON text.
            Some(Value::String(text)) => serde_json::from_str(text).ok(),
            Some(Value::Object(headers)) => Some(headers.clone()),
            Some(Value::Null) | None => Some(serde_json::Map::new()),
            Some(_) => None,
        };
        let headers = headers
            .ok_or_else(|| Failure::invalid("the headers of sendTextMessage must be a JSON object"))?;
        let to = self.backend.identity().address(kind, &crate::written(kind, name))?;
        let draft = Draft { body: Body::Text(body.to_owned()), ..Draft::default() };
        let ttl = headers.get("timeToLive");
        // A later `JMSExpiration` takes precedence.
        let ttl = ttl.map(|ttl| ("JMSTimeToLive".to_owned(), ttl.clone()));
        let message = rest::Outgoing::new(self.backend, vec![to], draft, ttl.into_iter().chain(headers))?;
        Ok(Some(message.send(self.backend).await?.into()))
    }
}

/// Deletes a destination with its messages. One that does not exist is no error in ActiveMQ.
pub(crate) async fn delete(
    backend: &impl Backend,
    kind: StoreKind,
    name: &str,
    force: bool,
) -> Result<(), Refusal> {
    match backend.ask(ask::delete_store(kind, name.to_owned(), false, force, true)).await {
        Err(refusal) if matches!(refusal.code, Code::UnknownQueue | Code::ChannelNotFound) => Ok(()),
        deleted => deleted.map(drop),
    }
}
