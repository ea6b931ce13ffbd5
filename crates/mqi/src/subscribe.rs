//! `MQSUB`, and the end of subscriptions (MQI-15).
//!
//! | subscription | at the broker |
//! | --- | --- |
//! | managed | a subscription of AMQP, which the queue's handle reads. A durable one is shared, so its name is valid for all clients |
//! | to a queue, durable | a `[[subscription]]` |
//! | to a queue, not durable | a subscription of AMQP, whose publications this connection forwards |

use crate::connection::{Connection, next_handle};
use crate::open::{Object, ObjectKind, topic_address};
use crate::reader::{Reader, Wait, Wanted};
use crate::reason::{Failure, Result, check_options, fail, require};
use crate::session::Session;
use crate::{field, log};
use libmqm_sys as mq;
use postroad_client::codec::state::Outcome;
use postroad_client::codec::{Symbol, Value};
use postroad_client::{Client, NodeKind, Receiver, ReceiverOptions, Sender, SenderOptions};
use postroad_mqsc::subscriptions;
use std::sync::Arc;
use tokio::task::JoinHandle;

const ACTIONS: i32 = mq::MQSO_CREATE | mq::MQSO_RESUME | mq::MQSO_ALTER;
const WILDCARDS: i32 = mq::MQSO_WILDCARD_CHAR | mq::MQSO_WILDCARD_TOPIC;
const MET: i32 = mq::MQSO_FAIL_IF_QUIESCING | mq::MQSO_NO_MULTICAST | mq::MQSO_NO_READ_AHEAD;
const INEFFECTIVE: i32 = mq::MQSO_READ_AHEAD | mq::MQSO_FIXED_USERID | mq::MQSO_ANY_USERID;
const OTHERS: i32 = mq::MQSO_DURABLE | mq::MQSO_MANAGED | mq::MQSO_NEW_PUBLICATIONS_ONLY;

/// The variable-length strings of MQSD.
#[derive(Clone, Debug, Default)]
pub struct SubscribeRequest {
    /// `ObjectString`.
    pub topic: String,
    /// `SubName`.
    pub name: String,
    /// `SelectionString`.
    pub selector: String,
    /// Whether `SubUserData` has any.
    pub has_user_data: bool,
    /// Whether the application has a buffer for `ResObjectString`.
    pub wants_topic: bool,
}

/// The result of `MQSUB`.
#[derive(Clone, Debug)]
pub struct Subscribed {
    /// The handle of the queue that gets the publications.
    pub queue: i32,
    /// The handle of the subscription.
    pub subscription: i32,
    /// The whole topic string.
    pub topic: String,
}

/// An open subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    /// The handle of its queue.
    pub(crate) queue: i32,
    /// The link of a managed one whose queue handle is closed.
    pub(crate) idle: Option<Reader>,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    /// Its name, if it is durable.
    Managed(Option<String>),
    Defined(String),
    Forwarded(Box<Forwarder>),
}

#[derive(Debug)]
struct Forwarder {
    topic: String,
    options: ReceiverOptions,
    queue: String,
    task: Option<JoinHandle<()>>,
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        self.task.iter().for_each(JoinHandle::abort);
    }
}

impl Forwarder {
    async fn start(&mut self, client: &Client, running: &Arc<()>) -> Result<()> {
        let to = client
            .sender(&self.queue, SenderOptions { kind: Some(NodeKind::Queue), ..SenderOptions::default() })
            .await?;
        let (from, running) =
            (client.receiver(&self.topic, self.options.clone()).await?, Arc::clone(running));
        self.task = Some(tokio::spawn(async move {
            if let Err(error) = forward(&from, &to).await {
                log::report("a subscription to a queue", &error.into());
            }
            drop(running);
        }));
        Ok(())
    }
}

/// Moves publications to the queue. One that the queue refuses becomes a dead letter.
async fn forward(from: &Receiver, to: &Sender) -> std::result::Result<(), postroad_client::Error> {
    while let Some(delivery) = from.recv().await? {
        let number = delivery.number..=delivery.number;
        let mut message = delivery.message()?;
        // Only the publisher may ask for these.
        if let Some(all) = &mut message.application_properties {
            all.0.retain(|(name, _)| {
                name.as_str().is_none_or(|it| !it.starts_with("JMS_IBM_Report_") && it != "postroad_report")
            });
        }
        message
            .message_annotations
            .iter_mut()
            .for_each(|all| all.0.retain(|(name, _)| name.as_str() != Some("x-opt-postroad-report")));
        message.properties.iter_mut().for_each(|it| it.user_id = None);
        match to.send(&message).await {
            Ok(Outcome::Accepted) => from.accept(number)?,
            Ok(Outcome::Rejected { error }) => from.reject(number, error)?,
            Ok(_) | Err(postroad_client::Error::TooLarge) => from.reject(number, None)?,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

impl Object {
    /// Ends the non-durable subscription that it reads. With a backlog, that happens when a get finds no more.
    async fn end_subscription(&mut self) {
        let Some(input) = &mut self.input else { return };
        match input.next(Wait::No).await {
            Ok(Some(first)) if input.give_back(&first).is_ok() => {
                log::notice(
                    "the subscription will be removed when its queue is empty or the queue handle is closed",
                );
                self.ends_when_empty = true;
            }
            _ => self.input = None,
        }
    }
}

impl Subscription {
    /// Subscribes again on a new connection, where its queue handle does not.
    pub(crate) async fn reopen(&mut self, client: &Client, running: &Arc<()>) {
        self.idle = None;
        if let Kind::Forwarded(forwarder) = &mut self.kind
            && let Err(failure) = forwarder.start(client, running).await
        {
            log::report("reconnection", &failure);
        }
    }
}

fn check_descriptor(sd: &mq::MQSD, request: &SubscribeRequest) -> Result<()> {
    let options = sd.Options;
    require(
        options & mq::MQSO_ALTERNATE_USER_AUTHORITY == 0,
        mq::MQRC_NOT_AUTHORIZED,
        "an alternate user is not supported",
    )?;
    check_options(options, ACTIONS | WILDCARDS | MET | INEFFECTIVE | OTHERS, &[WILDCARDS])?;
    require(
        options & ACTIONS != 0,
        mq::MQRC_OPTIONS_ERROR,
        "MQSO_CREATE, MQSO_RESUME or MQSO_ALTER is required",
    )?;
    let wildcards = if options & mq::MQSO_WILDCARD_CHAR == 0 { &[][..] } else { &['*', '?', '+', '#'] };
    require(
        !request.topic.contains(wildcards),
        mq::MQRC_TOPIC_STRING_ERROR,
        "character wildcards are not supported: use + and #",
    )?;
    // 0 is the default of the Python binding. Higher levels intercept publications.
    require(matches!(sd.SubLevel, 0 | 1), mq::MQRC_SD_ERROR, "subscription levels are not supported")?;
    require(sd.SubExpiry == mq::MQEI_UNLIMITED, mq::MQRC_SD_ERROR, "SubExpiry is not supported")?;
    match sd.PubPriority {
        mq::MQPRI_PRIORITY_AS_PUBLISHED => {}
        // The default of the Python binding.
        mq::MQPRI_PRIORITY_AS_Q_DEF => {
            log::notice("PubPriority has no effect: a publication keeps its priority");
        }
        _ => return Err(fail(mq::MQRC_SD_ERROR, "PubPriority is not supported")),
    }
    require(!request.has_user_data, mq::MQRC_SUB_USER_DATA_ERROR, "SubUserData is not supported")?;
    let needs_name = options & mq::MQSO_DURABLE != 0 || options & mq::MQSO_CREATE == 0;
    require(!needs_name || !request.name.is_empty(), mq::MQRC_SUB_NAME_ERROR, "SubName is missing")?;
    require(!request.name.contains('|'), mq::MQRC_SUB_NAME_ERROR, "SubName can't contain '|'")?;
    if options & INEFFECTIVE != 0 {
        log::notice("MQSO_READ_AHEAD, MQSO_FIXED_USERID and MQSO_ANY_USERID have no effect");
    }
    Ok(())
}

/// `MQSUB`. `queue` is the handle of the queue that gets the publications, unless the subscription is managed.
pub fn subscribe(
    connection: i32,
    sd: &mut mq::MQSD,
    request: &SubscribeRequest,
    queue: i32,
) -> Result<Subscribed> {
    Connection::call(connection, async |session| {
        check_descriptor(sd, request)?;
        session.check_free_handle()?;
        let (subscription, topic) = Box::pin(session.subscribe(sd, request, queue)).await?;
        let subscribed = Subscribed { queue: subscription.queue, subscription: next_handle(), topic };
        session.subscriptions.insert(subscribed.subscription, subscription);
        Ok(subscribed)
    })
}

/// `MQSUBRQ`, which needs `MQSO_PUBLICATIONS_ON_REQUEST`.
pub fn request_publications(connection: i32, handle: i32) -> Result<()> {
    Connection::call(connection, async |session| {
        require(
            session.subscriptions.contains_key(&handle),
            mq::MQRC_HOBJ_ERROR,
            "the subscription handle is not valid",
        )?;
        Err(fail(
            mq::MQRC_FUNCTION_NOT_SUPPORTED,
            "MQSUBRQ is not supported: subscribe again to receive retained publications",
        ))
    })
}

impl Session {
    /// The durable subscription of a name. A user who may not view definitions finds only managed ones.
    async fn find_subscription(&self, name: &str) -> Result<Option<subscriptions::Subscription>> {
        match self.client.global_subscription(name).await.map_err(Failure::from) {
            Ok(lookup) => {
                let source = lookup.source().cloned().unwrap_or_default();
                let selector = match source.filter.as_ref().and_then(|all| all.get("jms-selector")) {
                    Some(Value::Described(filter)) => filter.value.as_str().map(str::to_owned),
                    _ => None,
                };
                let topic = source.address.unwrap_or_default();
                return Ok(Some(subscriptions::Subscription {
                    name: name.to_owned(),
                    topic,
                    to: None,
                    selector,
                }));
            }
            Err(failure) if [mq::MQRC_NO_SUBSCRIPTION, 3073].contains(&failure.reason) => {}
            Err(failure) => return Err(failure),
        }
        match subscriptions::with_destination(&self.client, name).await.map_err(Failure::from) {
            Err(failure) if failure.reason == mq::MQRC_NOT_AUTHORIZED => Ok(None),
            other => other,
        }
    }

    async fn subscribe(
        &mut self,
        sd: &mut mq::MQSD,
        request: &SubscribeRequest,
        queue: i32,
    ) -> Result<(Subscription, String)> {
        let is_durable = sd.Options & mq::MQSO_DURABLE != 0;
        let may_exist = !request.name.is_empty() && (is_durable || sd.Options & ACTIONS != mq::MQSO_CREATE);
        if let Some(found) = if may_exist { self.find_subscription(&request.name).await? } else { None } {
            return self.resume(sd, request, found, queue).await;
        }
        require(
            sd.Options & mq::MQSO_CREATE != 0,
            mq::MQRC_NO_SUBSCRIPTION,
            "no durable subscription with this name exists",
        )?;
        let object = field::text(&sd.ObjectName);
        let address = topic_address(&object, &request.topic)?;
        let selector = Some(request.selector.clone()).filter(|it| !it.is_empty());
        let skips_retained = sd.Options & mq::MQSO_NEW_PUBLICATIONS_ONLY != 0;
        let mut options = ReceiverOptions { kind: Some(NodeKind::Topic), ..ReceiverOptions::default() };
        if is_durable {
            options = subscriptions::managed(&request.name)?;
        }
        options.selector.clone_from(&selector);
        options.capabilities.extend(skips_retained.then(|| Symbol::from_static("postroad:no-retained")));
        let topic = if request.wants_topic {
            self.topic_string(&object, &request.topic).await?
        } else {
            String::new()
        };
        if sd.Options & mq::MQSO_MANAGED != 0 {
            return Ok((
                self.manage(&address, options, is_durable.then(|| request.name.clone())).await?,
                topic,
            ));
        }
        let to = self.destination(queue)?;
        log::notice("SubCorrelId has no effect: a publication keeps its CorrelId");
        let kind = if is_durable {
            if skips_retained {
                log::notice("MQSO_NEW_PUBLICATIONS_ONLY has no effect on a durable subscription to a queue");
            }
            let topic = subscriptions::topic_string(&self.client, &object, &request.topic).await?;
            subscriptions::Subscription { name: request.name.clone(), topic, to: Some(to), selector }
                .define(&self.client)
                .await?;
            Kind::Defined(request.name.clone())
        } else {
            let mut forwarder = Box::new(Forwarder { topic: address, options, queue: to, task: None });
            forwarder.start(&self.client, &self.forwarders).await?;
            Kind::Forwarded(forwarder)
        };
        Ok((Subscription { queue, idle: None, kind }, topic))
    }

    fn destination(&mut self, queue: i32) -> Result<String> {
        let object = self.object(queue)?;
        require(
            matches!(object.kind, ObjectKind::Queue | ObjectKind::Dynamic),
            mq::MQRC_HOBJ_ERROR,
            "the destination is not a queue",
        )?;
        Ok(object.address.clone())
    }

    async fn resume(
        &mut self,
        sd: &mut mq::MQSD,
        request: &SubscribeRequest,
        mut found: subscriptions::Subscription,
        queue: i32,
    ) -> Result<(Subscription, String)> {
        require(
            sd.Options & ACTIONS != mq::MQSO_CREATE,
            mq::MQRC_SUB_ALREADY_EXISTS,
            "a subscription with this name already exists",
        )?;
        let is_open = |it: &Subscription| matches!(&it.kind, Kind::Managed(Some(name)) | Kind::Defined(name) if *name == request.name);
        require(
            !self.subscriptions.values().any(is_open),
            mq::MQRC_SUBSCRIPTION_IN_USE,
            "the subscription is already open on this connection",
        )?;
        if sd.Options & mq::MQSO_ALTER != 0 {
            let topic =
                subscriptions::topic_string(&self.client, &field::text(&sd.ObjectName), &request.topic)
                    .await?;
            require(
                topic.is_empty() || topic == found.topic,
                mq::MQRC_TOPIC_NOT_ALTERABLE,
                "MQSO_ALTER can't change the topic",
            )?;
            require(
                found.selector.as_deref().unwrap_or_default() == request.selector,
                mq::MQRC_SELECTOR_NOT_ALTERABLE,
                "MQSO_ALTER can't change the selector",
            )?;
            require(
                sd.Options & mq::MQSO_DURABLE != 0,
                mq::MQRC_DURABILITY_NOT_ALTERABLE,
                "a durable subscription requires MQSO_DURABLE",
            )?;
            require(
                (sd.Options & mq::MQSO_MANAGED != 0) == found.to.is_none(),
                mq::MQRC_DEST_CLASS_NOT_ALTERABLE,
                "MQSO_ALTER can't change MQSO_MANAGED",
            )?;
            if found.to.is_some() {
                found.to = Some(self.destination(queue)?);
                found.define(&self.client).await?;
            }
        }
        sd.Options |= mq::MQSO_DURABLE | if found.to.is_none() { mq::MQSO_MANAGED } else { 0 };
        let subscription = match &found.to {
            None => {
                let mut options = subscriptions::managed(&found.name)?;
                options.selector.clone_from(&found.selector);
                // Another definition would replace the subscription, and delete its backlog.
                options.properties.get_or_insert_default().insert("other-definition", "refuse");
                self.manage(&format!("topic://{}", found.topic), options, Some(found.name)).await?
            }
            Some(to) if queue != mq::MQHO_NONE => {
                require(
                    self.destination(queue)? == *to,
                    mq::MQRC_HOBJ_ERROR,
                    "the subscription uses a different queue",
                )?;
                Subscription { queue, idle: None, kind: Kind::Defined(found.name) }
            }
            Some(_) => Subscription { queue, idle: None, kind: Kind::Defined(found.name) },
        };
        Ok((subscription, found.topic))
    }

    /// Attaches to a managed subscription, and opens a queue handle that reads it.
    async fn manage(
        &mut self,
        address: &str,
        mut options: ReceiverOptions,
        name: Option<String>,
    ) -> Result<Subscription> {
        if name.is_some() {
            options.properties.get_or_insert_default().insert("postroad:sole-consumer", "always");
        }
        let mut reader = Reader::new(address, options);
        reader.attach(&self.client, Wanted::default()).await.map_err(|failure| match failure.reason {
            mq::MQRC_OBJECT_IN_USE => Failure { reason: mq::MQRC_SUBSCRIPTION_IN_USE, ..failure },
            _ => failure,
        })?;
        let queue = next_handle();
        let durability = if name.is_some() { "DURABLE" } else { "NDURABLE" };
        let shown = format!("SYSTEM.MANAGED.{durability}.{queue:016X}");
        let object =
            Object::new(ObjectKind::Managed, mq::MQOO_INQUIRE, &shown, address.to_owned(), &self.broker);
        self.objects.insert(queue, Object { input: Some(reader), ..object });
        Ok(Subscription { queue, idle: None, kind: Kind::Managed(name) })
    }

    pub(crate) async fn close_subscription(&mut self, handle: i32, options: i32) -> Result<()> {
        let removes = options & mq::MQCO_REMOVE_SUB != 0;
        let Some(subscription) = self.subscriptions.get_mut(&handle) else { return Ok(()) };
        let is_durable = matches!(subscription.kind, Kind::Managed(Some(_)) | Kind::Defined(_));
        let invalid =
            mq::MQCO_DELETE | mq::MQCO_DELETE_PURGE | if is_durable { 0 } else { mq::MQCO_KEEP_SUB };
        require(
            options & invalid == 0,
            mq::MQRC_OPTION_NOT_VALID_FOR_TYPE,
            "the close option does not apply to this subscription",
        )?;
        match &subscription.kind {
            Kind::Defined(name) if removes => subscriptions::delete(&self.client, name, true).await?,
            Kind::Managed(None) if let Some(queue) = self.objects.get_mut(&subscription.queue) => {
                queue.end_subscription().await;
            }
            Kind::Managed(name) => {
                let open = self.objects.get_mut(&subscription.queue).and_then(|queue| queue.input.take());
                if let Some(link) = open.or(subscription.idle.take()).and_then(|mut reader| reader.detach()) {
                    // A link that has failed has left its subscription already.
                    drop(link.detach().await);
                }
                if let Some(name) = name.as_ref().filter(|_| removes) {
                    self.client.global_subscription(name).await?.close().await?;
                }
            }
            Kind::Defined(_) | Kind::Forwarded(_) => {}
        }
        self.subscriptions.remove(&handle);
        Ok(())
    }
}
