//! `MQOPEN` and `MQCLOSE` (MQI-5).

use crate::connection::{Connection, lock, next_handle};
use crate::encode::queue_address;
use crate::reader::{Position, Reader, START, Wait};
use crate::reason::{Result, check_options, fail, require};
use crate::session::Session;
use crate::{field, log};
use libmqm_sys as mq;
use postroad_client::codec::{Symbol, Value};
use postroad_client::{Client, Credit, NodeKind, ReceiverOptions, Sender, SenderOptions};
use postroad_model::address::{Address, Kind};
use postroad_model::settings::MqiSettings;
use std::collections::BTreeMap;
use std::sync::Mutex;

pub(crate) const COMMAND_QUEUE: &str = "SYSTEM.ADMIN.COMMAND.QUEUE";
/// The model queues that every queue manager has. Without a template of such a name, it gives a plain temporary queue.
const BUILT_IN_MODELS: [&str; 3] =
    ["SYSTEM.DEFAULT.MODEL.QUEUE", "SYSTEM.MQSC.REPLY.QUEUE", "SYSTEM.JMS.TEMPQ.MODEL"];

const INPUT: i32 = mq::MQOO_INPUT_AS_Q_DEF | mq::MQOO_INPUT_SHARED | mq::MQOO_INPUT_EXCLUSIVE;
const READING: i32 = INPUT | mq::MQOO_BROWSE;
const ACCESS: i32 = READING | mq::MQOO_OUTPUT | mq::MQOO_INQUIRE | mq::MQOO_SET;
pub(crate) const CONTEXT: i32 = mq::MQOO_PASS_IDENTITY_CONTEXT
    | mq::MQOO_PASS_ALL_CONTEXT
    | mq::MQOO_SET_IDENTITY_CONTEXT
    | mq::MQOO_SET_ALL_CONTEXT;
const BINDING: i32 = mq::MQOO_BIND_ON_OPEN | mq::MQOO_BIND_NOT_FIXED | mq::MQOO_BIND_ON_GROUP;
/// Options that hold anyway, or that only allow something.
const MET: i32 =
    mq::MQOO_FAIL_IF_QUIESCING | mq::MQOO_NO_READ_AHEAD | mq::MQOO_NO_MULTICAST | mq::MQOO_RESOLVE_NAMES;
const INEFFECTIVE: i32 = mq::MQOO_READ_AHEAD | mq::MQOO_RESOLVE_LOCAL_Q;

/// The variable-length strings of MQOD.
#[derive(Clone, Debug, Default)]
pub struct OpenRequest {
    /// `ObjectString`.
    pub topic: String,
    /// `SelectionString`.
    pub selector: String,
    /// Whether the application has a buffer for `ResObjectString`.
    pub wants_topic: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    Queue,
    /// A queue that this handle has created from a model.
    Dynamic,
    /// The queue of a managed subscription.
    Managed,
    Topic,
    Manager,
    /// The command queue, whose messages the library executes.
    Commands,
}

/// An open object.
#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) kind: ObjectKind,
    pub(crate) options: i32,
    /// The name that the application knows; for a topic, its string if that is known.
    pub(crate) name: String,
    pub(crate) address: String,
    /// Whether `ObjectQMgrName` is the connected broker.
    pub(crate) names_own_broker: bool,
    /// The queue and its broker, behind aliases and remote queues.
    pub(crate) resolved: (String, String),
    pub(crate) output: Option<Sender>,
    pub(crate) input: Option<Reader>,
    pub(crate) browser: Option<Reader>,
    /// The attributes that the broker has named for its links.
    pub(crate) attributes: MqiSettings,
    /// The message under the browse cursor.
    pub(crate) cursor: Position,
    /// The descriptor of the last message, for `MQPMO_PASS_*_CONTEXT`.
    pub(crate) context: Option<Box<mq::MQMD>>,
    /// It reads the rest of a subscription whose handle is closed.
    pub(crate) ends_when_empty: bool,
    /// It is a dynamic queue that ends with its sending link, even if it has messages.
    pub(crate) is_built_in: bool,
    /// For a dynamic queue: how it is created again after a reconnection.
    pub(crate) origin: Option<Box<Origin>>,
}

/// For each dynamic queue that was created again: the name that its application knows, and its present one.
static RENAMED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// The present name of a queue.
pub(crate) fn present_name(name: &str) -> String {
    lock(&RENAMED).get(name).map_or(name, String::as_str).to_owned()
}

#[derive(Debug)]
pub(crate) struct Origin {
    model: String,
    request: OpenRequest,
    first_name: String,
}

impl Drop for Origin {
    fn drop(&mut self) {
        lock(&RENAMED).remove(&self.first_name);
    }
}

impl Object {
    pub(crate) fn new(kind: ObjectKind, options: i32, name: &str, address: String, broker: &str) -> Self {
        let (name, resolved) = (name.to_owned(), (name.to_owned(), broker.to_owned()));
        Self {
            kind,
            options,
            name,
            address,
            names_own_broker: false,
            resolved,
            output: None,
            input: None,
            browser: None,
            attributes: MqiSettings::default(),
            cursor: START,
            context: None,
            ends_when_empty: false,
            is_built_in: false,
            origin: None,
        }
    }

    /// The topic of all its messages, if it reads a subscription without wildcards.
    pub(crate) fn topic(&self) -> Option<&str> {
        self.address.strip_prefix("topic://").filter(|topic| !topic.contains(['+', '#']))
    }

    /// The sending link, which is attached again if it was lost.
    pub(crate) async fn sender(&mut self, client: &Client) -> Result<&Sender> {
        if let Some(sender) = self.output.take() {
            return Ok(self.output.insert(sender));
        }
        let kind = Some(if self.kind == ObjectKind::Topic { NodeKind::Topic } else { NodeKind::Queue });
        let capabilities = vec![Symbol::from_static("postroad:resolve")];
        let options = SenderOptions { kind, capabilities, ..SenderOptions::default() };
        let sender = Box::pin(client.sender(&self.output_address(), options)).await?;
        self.learn(sender.property(MqiSettings::PROPERTY));
        Ok(self.output.insert(sender))
    }

    /// The address with the options that select an instance of a cluster queue (RES-L16).
    fn output_address(&self) -> String {
        let bind = match self.options & BINDING {
            mq::MQOO_BIND_ON_OPEN => Some("bind=producer"),
            mq::MQOO_BIND_NOT_FIXED => Some("bind=message"),
            mq::MQOO_BIND_ON_GROUP => Some("bind=group"),
            _ => None,
        };
        let is_local = self.names_own_broker || self.options & (READING | mq::MQOO_SET) != 0;
        let options: Vec<&str> = bind.into_iter().chain(is_local.then_some("local=true")).collect();
        // A referenced reply address may be a topic, or have options of its own.
        let is_plain = self.kind == ObjectKind::Queue && !self.address.contains(['?', ':', '$']);
        if options.is_empty() || !is_plain {
            return self.address.clone();
        }
        format!("{}?{}", self.address, options.join("&"))
    }

    /// Takes the attributes from the property of an attach.
    fn learn(&mut self, property: Option<&Value>) {
        if let Some(attributes) = property.and_then(Value::as_str).and_then(MqiSettings::from_json) {
            self.attributes = attributes;
        }
    }

    /// Attaches for input on a new connection. If that fails, the next get tries again and reports why.
    async fn reopen(&mut self, client: &Client) {
        // The new connection may lead to another broker, where the cursor's place means another message.
        (self.output, self.cursor) = (None, START);
        self.input.take_if(|_| self.ends_when_empty);
        self.browser.as_mut().map(Reader::detach);
        if let Some(input) = &mut self.input {
            input.detach();
            if let Err(failure) = input.attach(client, input.wanted.clone()).await {
                log::report("reconnection", &failure);
            }
        }
    }

    /// Takes note of the address to which one of its links has resolved.
    fn resolve(&mut self, resolved: &str) {
        let Ok(Address { name, broker, .. }) = Address::parse(resolved, Some(Kind::Queue)) else { return };
        if name.starts_with("$tmp.")
            && !self.address.contains("$tmp.")
            && broker.as_ref() == Some(&self.resolved.1)
        {
            (self.kind, self.name, self.address) = (ObjectKind::Dynamic, name.clone(), resolved.to_owned());
        }
        self.resolved = (name, broker.unwrap_or_else(|| self.resolved.1.clone()));
    }
}

/// The address of a topic object with a further string, or of a topic string alone.
pub(crate) fn topic_address(object: &str, topic: &str) -> Result<String> {
    match (object, topic) {
        ("", "") => {
            Err(fail(mq::MQRC_UNKNOWN_OBJECT_NAME, "no topic is specified in ObjectName or ObjectString"))
        }
        ("" | postroad_model::definition::BASE_TOPIC, topic) => Ok(format!("topic://{topic}")),
        (object, "") => Ok(format!("topic-object://{}", object.replace('/', "%2F"))),
        (object, topic) => Ok(format!("topic-object://{}/{topic}", object.replace('/', "%2F"))),
    }
}

/// `MQOPEN`: the handle, and the topic string if it was asked for.
pub fn open(handle: i32, od: &mut mq::MQOD, request: &OpenRequest, options: i32) -> Result<(i32, String)> {
    Connection::call(handle, async |session| {
        session.check_free_handle()?;
        let mut object = Box::pin(session.open(od, request, options)).await?;
        if object.kind == ObjectKind::Dynamic {
            let (model, first_name) = (field::text(&od.ObjectName), object.name.clone());
            object.origin = Some(Box::new(Origin { model, request: request.clone(), first_name }));
            check_dynamic_name(&field::text(&od.DynamicQName))?;
            field::set(&mut od.ObjectName, &object.name);
            field::set(&mut od.ObjectQMgrName, &session.broker);
        }
        let topic = describe(od, &object);
        let handle = next_handle();
        session.objects.insert(handle, object);
        Ok((handle, topic))
    })
}

/// Fills the output fields of MQOD, and returns the topic string.
pub(crate) fn describe(od: &mut mq::MQOD, object: &Object) -> String {
    let is_topic = object.kind == ObjectKind::Topic;
    field::set(&mut od.ResolvedQName, if is_topic { "" } else { &object.resolved.0 });
    field::set(&mut od.ResolvedQMgrName, if is_topic { "" } else { &object.resolved.1 });
    od.ResolvedType = od.ObjectType;
    if is_topic { object.name.clone() } else { String::new() }
}

/// The broker names temporary queues, so an application can't rely on a name of its own.
fn check_dynamic_name(name: &str) -> Result<()> {
    let text =
        "the broker generates dynamic queue names: end DynamicQName with *, and use the returned ObjectName";
    require(name.ends_with('*'), mq::MQRC_DYNAMIC_Q_NAME_ERROR, text)?;
    if !matches!(name, "AMQ.*" | "CSQ.*" | "*") {
        log::notice("the prefix in DynamicQName has no effect: the names of dynamic queues begin with $tmp.");
    }
    Ok(())
}

fn check_open(od: &mq::MQOD, request: &OpenRequest, options: i32) -> Result<()> {
    let is_own_user = options & mq::MQOO_ALTERNATE_USER_AUTHORITY == 0;
    require(
        is_own_user,
        mq::MQRC_NOT_AUTHORIZED,
        "an alternate user is not supported: connect as that user",
    )?;
    check_options(
        options,
        ACCESS | CONTEXT | BINDING | MET | INEFFECTIVE | mq::MQOO_SAVE_ALL_CONTEXT,
        &[INPUT, BINDING],
    )?;
    require(options & ACCESS != 0, mq::MQRC_OPTIONS_ERROR, "the open options specify no access mode")?;
    require(
        options & CONTEXT == 0 || options & mq::MQOO_OUTPUT != 0,
        mq::MQRC_OPTIONS_ERROR,
        "context options require MQOO_OUTPUT",
    )?;
    let saves = options & mq::MQOO_SAVE_ALL_CONTEXT != 0;
    require(
        !saves || options & INPUT != 0,
        mq::MQRC_OPTIONS_ERROR,
        "MQOO_SAVE_ALL_CONTEXT requires an input option",
    )?;
    require(od.RecsPresent == 0, mq::MQRC_RECS_PRESENT_ERROR, "distribution lists are not supported")?;
    let reads = options & READING != 0;
    require(
        request.selector.is_empty() || reads,
        mq::MQRC_SELECTOR_INVALID_FOR_TYPE,
        "a selector requires an input or browse option",
    )?;
    if options & INEFFECTIVE != 0 {
        log::notice("MQOO_READ_AHEAD and MQOO_RESOLVE_LOCAL_Q have no effect");
    }
    Ok(())
}

impl Session {
    pub(crate) async fn open(
        &mut self,
        od: &mq::MQOD,
        request: &OpenRequest,
        options: i32,
    ) -> Result<Object> {
        check_open(od, request, options)?;
        let (name, manager) = (field::text(&od.ObjectName), field::text(&od.ObjectQMgrName));
        let is_here = manager.is_empty() || manager == self.broker;
        let only = |allowed: i32| {
            require(
                options & ACCESS & !allowed == 0,
                mq::MQRC_OPTION_NOT_VALID_FOR_TYPE,
                "the open options are not valid for this object",
            )
        };
        let object = |kind, name: &str, address| Object::new(kind, options, name, address, &self.broker);
        match od.ObjectType {
            mq::MQOT_Q_MGR | mq::MQOT_TOPIC if !is_here => Err(fail(
                mq::MQRC_UNKNOWN_OBJECT_Q_MGR,
                format!("the object must be on the connected broker '{}'", self.broker),
            )),
            mq::MQOT_Q_MGR => {
                require(
                    name.is_empty() || name == self.broker,
                    mq::MQRC_UNKNOWN_OBJECT_NAME,
                    "ObjectName is not the connected queue manager",
                )?;
                only(mq::MQOO_INQUIRE).map(|()| object(ObjectKind::Manager, &self.broker, String::new()))
            }
            mq::MQOT_TOPIC => {
                only(mq::MQOO_OUTPUT)?;
                let known = if name.is_empty() { &request.topic } else { "" };
                let mut topic = object(ObjectKind::Topic, known, topic_address(&name, &request.topic)?);
                topic.sender(&self.client).await?;
                if request.wants_topic {
                    topic.name = self.topic_string(&name, &request.topic).await?;
                }
                Ok(topic)
            }
            mq::MQOT_Q if name == COMMAND_QUEUE => {
                require(
                    is_here,
                    mq::MQRC_FUNCTION_NOT_SUPPORTED,
                    "PCF commands can run only on the connected broker",
                )?;
                only(mq::MQOO_OUTPUT).map(|()| object(ObjectKind::Commands, &name, String::new()))
            }
            mq::MQOT_Q => {
                require(!name.is_empty(), mq::MQRC_UNKNOWN_OBJECT_NAME, "ObjectName is blank")?;
                let mut queue =
                    object(ObjectKind::Queue, &name, queue_address(&name, &manager, &self.broker));
                queue.names_own_broker = manager == self.broker;
                if !is_here {
                    only(mq::MQOO_OUTPUT)?;
                } else if BUILT_IN_MODELS.contains(&name.as_str()) {
                    self.open_built_in_model(&mut queue).await?;
                }
                self.open_queue(queue, Some(request.selector.clone()).filter(|it| !it.is_empty())).await
            }
            other => {
                Err(fail(mq::MQRC_OBJECT_TYPE_ERROR, format!("objects of type {other} are not supported")))
            }
        }
    }

    /// Opens an object on a new connection. A dynamic queue has ended with the old one, and is created again.
    pub(crate) async fn reopen(&mut self, object: &mut Object) {
        let Some(origin) = &object.origin else { return object.reopen(&self.client).await };
        let mut od = libmqm_default::MQOD_DEFAULT;
        field::set(&mut od.ObjectName, &origin.model);
        match Box::pin(self.open(&od, &origin.request, object.options)).await {
            Ok(created) => {
                lock(&RENAMED).insert(origin.first_name.clone(), created.name.clone());
                *object = Object { origin: object.origin.take(), ..created };
            }
            Err(failure) => {
                log::report("reconnection", &failure);
                object.reopen(&self.client).await;
            }
        }
    }

    /// The whole string of a topic, or an empty one if the user may not view its topic object.
    pub(crate) async fn topic_string(&self, object: &str, rest: &str) -> Result<String> {
        match postroad_mqsc::subscriptions::topic_string(&self.client, object, rest).await {
            Err(postroad_mqsc::Error::Refused { text, .. }) => {
                log::notice(&format!("ResObjectString is not set: {text}"));
                Ok(String::new())
            }
            other => Ok(other?),
        }
    }

    /// Creates a temporary queue, unless the broker has a template of the model's name. Its sending link keeps it alive.
    async fn open_built_in_model(&self, queue: &mut Object) -> Result<()> {
        let capabilities = vec![Symbol::from_static("postroad:must-exist")];
        let probe = ReceiverOptions {
            kind: Some(NodeKind::Queue),
            credit: Credit::Manual,
            capabilities,
            ..ReceiverOptions::default()
        };
        match self.client.receiver(&queue.address, probe).await.map_err(crate::Failure::from) {
            Err(failure) if failure.reason == mq::MQRC_UNKNOWN_OBJECT_NAME => {}
            other => return other.map(drop),
        }
        let creator =
            self.client.sender("", SenderOptions { dynamic: true, ..SenderOptions::default() }).await?;
        queue.resolve(creator.address().unwrap_or_default());
        (queue.output, queue.is_built_in) = (Some(creator), true);
        Ok(())
    }

    async fn open_queue(&self, mut queue: Object, selector: Option<String>) -> Result<Object> {
        if queue.options & INPUT != 0 {
            let is_exclusive = queue.options & mq::MQOO_INPUT_EXCLUSIVE != 0;
            let sole = if is_exclusive { "always" } else { "if-exclusive" };
            let mut input = Reader::of_queue(&queue.address, selector.clone(), Some(sole));
            queue.resolve(input.attach(&self.client, input.wanted.clone()).await?);
            queue.learn(input.attributes());
            if queue.options & mq::MQOO_INPUT_AS_Q_DEF != 0 && queue.attributes.exclusive_input == Some(true)
            {
                queue.options |= mq::MQOO_INPUT_EXCLUSIVE;
                input.make_exclusive(&self.client).await?;
            }
            // The broker lets the links of one connection share a queue, so that a handle can replace its link.
            self.check_not_exclusive(&queue.resolved.0, queue.options & mq::MQOO_INPUT_EXCLUSIVE != 0)?;
            queue.input = Some(input);
        }
        if queue.options & mq::MQOO_BROWSE != 0 {
            let mut browser = Reader::of_queue(&queue.address, selector, None);
            queue.resolve(browser.attach(&self.client, browser.wanted.clone()).await?);
            queue.learn(browser.attributes());
            queue.browser = Some(browser);
        }
        if queue.options & mq::MQOO_OUTPUT != 0 {
            let resolved = queue.sender(&self.client).await?.address().unwrap_or_default().to_owned();
            queue.resolve(&resolved);
        }
        if queue.options & (READING | mq::MQOO_OUTPUT) == 0 {
            postroad_mqsc::inquire_queue(&self.client, &queue.name).await?;
        }
        Ok(queue)
    }

    /// Refuses input that conflicts with another handle of this connection.
    fn check_not_exclusive(&self, queue: &str, is_exclusive: bool) -> Result<()> {
        let mut others = self.objects.values().filter(|it| it.options & INPUT != 0 && it.resolved.0 == queue);
        let conflicts = others.any(|it| is_exclusive || it.options & mq::MQOO_INPUT_EXCLUSIVE != 0);
        require(
            !conflicts,
            mq::MQRC_OBJECT_IN_USE,
            "exclusive input conflicts with another handle on this connection",
        )
    }

    async fn close(&mut self, handle: i32, options: i32) -> Result<()> {
        let object = self.object(handle)?;
        let deletes = options & (mq::MQCO_DELETE | mq::MQCO_DELETE_PURGE) != 0;
        let is_valid = options & (mq::MQCO_KEEP_SUB | mq::MQCO_REMOVE_SUB) == 0
            && (!deletes || object.kind == ObjectKind::Dynamic);
        require(
            is_valid,
            mq::MQRC_OPTION_NOT_VALID_FOR_TYPE,
            "this close option is valid only for dynamic queues or subscriptions",
        )?;
        let Some(mut object) = self.objects.remove(&handle) else { return Ok(()) };
        if object.kind == ObjectKind::Managed {
            // The link is the subscription, which has a handle of its own.
            if let Some(subscription) = self.subscriptions.values_mut().find(|it| it.queue == handle) {
                subscription.idle = object.input.take();
            }
            return Ok(());
        }
        if let (ObjectKind::Dynamic, false, Some(input)) =
            (object.kind, object.is_built_in, &mut object.input)
        {
            // A template's queue would stay as long as it has messages.
            input.attach(&self.client, crate::reader::Wanted::default()).await?;
            while let Some(delivery) = input.next(Wait::No).await? {
                input.remove(&delivery, None, false).await?;
            }
        }
        // Others may open or delete the queue as soon as this call returns.
        for link in [object.input, object.browser].iter_mut().flatten().filter_map(Reader::detach) {
            drop(link.close().await);
        }
        if let Some(sender) = object.output {
            // A link that has failed is closed already.
            drop(sender.close().await);
        }
        Ok(())
    }
}

/// `MQCLOSE`.
pub fn close(connection: i32, handle: i32, options: i32) -> Result<()> {
    let all = mq::MQCO_DELETE | mq::MQCO_DELETE_PURGE | mq::MQCO_KEEP_SUB | mq::MQCO_REMOVE_SUB;
    let closed = Connection::of(connection)?;
    check_options(options, all | mq::MQCO_QUIESCE, &[all])?;
    Connection::call(connection, async |session| match session.subscriptions.contains_key(&handle) {
        true => Box::pin(session.close_subscription(handle, options)).await,
        false => match Box::pin(session.close(handle, options)).await {
            // The handle is gone, and so is a dynamic queue that could not be emptied.
            Err(failure)
                if ![mq::MQRC_HOBJ_ERROR, mq::MQRC_OPTION_NOT_VALID_FOR_TYPE].contains(&failure.reason) =>
            {
                log::report("MQCLOSE", &failure);
                Ok(())
            }
            other => other,
        },
    })?;
    crate::callback::forget(&closed, handle);
    Ok(())
}
