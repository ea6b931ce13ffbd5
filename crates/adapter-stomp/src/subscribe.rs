//! The begin and the end of subscriptions.

use crate::adapter::{Adapter, Progress};
use crate::arguments;
use crate::destination::{TEMP_QUEUE, kind_of, text_of};
use crate::dialect::{self, durable_name, is_durable_queue, queue_name};
use crate::fault::{Fault, required};
use crate::receipts::Answer;
use crate::send::Sending;
use postroad_adapter::Destination;
use postroad_adapter::activemq::advisory::{Advisories, advisory_topics};
use postroad_adapter::activemq::enlisted::Enlisted;
use postroad_engine_api::{CloseMode, Command, ConnId, ConsumerKey, Delivery, Leftover, LinkNo, TxnNo};
use postroad_model::address::Address;
use postroad_model::dialect::{Names, Source};
use postroad_stomp::{Frame, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Deliveries that an ACK finishes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// None: each message is finished when it is sent.
    #[default]
    Auto,
    /// The message and all before it.
    Cumulative,
    /// The message alone.
    Single,
    /// None: the messages stay in their queue.
    Browse,
    /// None: advisories are not stored.
    Advisory,
}

/// The message-id of a delivery without an outcome, if its message has one of its own.
pub(crate) type OwnId = Option<Arc<str>>;

/// One subscription.
#[derive(Debug, Default)]
pub(crate) struct Subscription {
    /// The client's name for it, and its destination as the client wrote it.
    pub(crate) id: String,
    pub(crate) destination: String,
    /// The destinations that it lists.
    pub(crate) sources: Vec<Source>,
    /// Its messages have no `subscription` header, because its SUBSCRIBE of STOMP 1.0 had no `id`.
    pub(crate) hides_id: bool,
    pub(crate) transformation: Option<String>,
    pub(crate) mode: Mode,
    pub(crate) consumer: Option<ConsumerKey>,
    /// Deliveries without an outcome by their numbers.
    pub(crate) open: BTreeMap<u64, OwnId>,
    /// Those of them that a transaction has acknowledged.
    pub(crate) enlisted: Enlisted<u64, TxnNo>,
    /// Deliveries so far, and those that the engine may make.
    pub(crate) delivered: u64,
    pub(crate) limit: u64,
    pub(crate) prefetch: u64,
    pub(crate) durable: Option<String>,
}

impl Subscription {
    fn places(&self) -> impl Iterator<Item = Place> {
        std::iter::once(Place::Destination(self.destination.clone()))
            .chain(self.durable.clone().map(Place::Durable))
    }

    /// The `destination` header of a delivery: its topic, its queue if there are several, or the name as the client wrote it.
    pub(crate) fn destination_of(&self, delivery: &Delivery, names: &Names) -> String {
        let part = delivery.source.as_deref();
        let Some(source) = self.sources.get(part.map_or(0, |part| part.index)) else {
            return self.destination.clone();
        };
        match (&delivery.annotations.topic, part) {
            (Some(topic), _) if dialect::is_topic(source) && names.is_activemq() => {
                text_of(&Destination::written(topic, false))
            }
            (Some(topic), _) if dialect::is_topic(source) => format!("/topic/{topic}"),
            (_, Some(part)) => {
                let address = Address { name: part.name.to_string(), ..source.address.clone() };
                text_of(&Destination::written_at(&address))
            }
            (_, None) => self.destination.clone(),
        }
    }

    /// The beginning of a MESSAGE.
    pub(crate) fn message(&self, destination: String, id: &str) -> Frame {
        let frame = Frame::new("MESSAGE");
        let frame = if self.hides_id { frame } else { frame.with("subscription", &self.id) };
        frame.with("destination", destination).with("message-id", id)
    }

    /// Gives credit if enough was taken, or the client would wait for it.
    pub(crate) fn give_credit(&mut self, commands: &mut Vec<Command>) {
        let Some(consumer) = self.consumer else { return };
        let drain = self.mode == Mode::Browse;
        let held = (self.open.len() - self.enlisted.count()) as u64;
        let limit = if drain { u32::MAX.into() } else { self.delivered - held + self.prefetch };
        if limit > self.limit && ((limit - self.limit) * 2 >= self.prefetch || self.delivered == self.limit) {
            self.limit = limit;
            commands.push(Command::Credit { consumer, limit, drain });
        }
    }
}

/// The ways in which a client names a subscription, besides its id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Destination(String),
    Durable(String),
}

/// The subscriptions of a client.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    pub(crate) all: BTreeMap<LinkNo, Subscription>,
    /// Those that are not closed.
    by_id: BTreeMap<String, LinkNo>,
    /// Each subscription under its destination, and a durable one under its name, too.
    by_place: BTreeSet<(Place, LinkNo)>,
    /// Deliveries without an outcome by their own message-ids.
    pub(crate) by_message: BTreeSet<(Arc<str>, LinkNo, u64)>,
    /// The subscriptions to advisory topics, by the numbers of their links.
    pub(crate) advisories: Advisories<u32>,
    last: u32,
    /// The operator was told of an ACK for a message that the client does not have.
    pub(crate) is_reported: bool,
}

impl Subscriptions {
    pub(crate) fn next_link(&mut self) -> LinkNo {
        self.last = self.last.wrapping_add(1).max(Sending::COORDINATOR.0 + 1);
        LinkNo(self.last)
    }

    pub(crate) fn link_of(&self, id: &str) -> Option<LinkNo> {
        self.by_id.get(id).copied()
    }

    pub(crate) fn add(&mut self, subscription: Subscription) -> LinkNo {
        let link = self.next_link();
        self.by_id.insert(subscription.id.clone(), link);
        self.by_place.extend(subscription.places().map(|place| (place, link)));
        self.all.insert(link, subscription);
        link
    }

    /// A new subscription may have taken the id of one that is closing.
    fn free_id(&mut self, id: &str, link: LinkNo) {
        if self.link_of(id) == Some(link) {
            self.by_id.remove(id);
        }
    }

    fn find(&self, place: Place) -> Option<LinkNo> {
        let found = self.by_place.range((place.clone(), LinkNo(0))..=(place, LinkNo(u32::MAX))).next();
        found.map(|(_, link)| *link)
    }

    /// Forgets a subscription that has ended.
    pub(crate) fn remove(&mut self, link: LinkNo) {
        let Some(subscription) = self.all.remove(&link) else { return };
        self.free_id(&subscription.id, link);
        for place in subscription.places() {
            self.by_place.remove(&(place, link));
        }
        self.forget_deliveries(link, subscription.open);
    }

    /// Takes deliveries out of the index of message-ids.
    pub(crate) fn forget_deliveries(&mut self, link: LinkNo, over: impl IntoIterator<Item = (u64, OwnId)>) {
        for (id, tag) in over.into_iter().filter_map(|(tag, id)| Some((id?, tag))) {
            self.by_message.remove(&(id, link, tag));
        }
    }

    /// Ends a subscription, once it has begun. It is kept until the engine answers, for messages that are finished and on their way.
    pub(crate) fn close(
        &mut self,
        conn: ConnId,
        link: LinkNo,
        mode: CloseMode,
        commands: &mut Vec<Command>,
    ) -> Progress {
        self.submit_enlisted(link, |all| all.take(.., |_| true), commands);
        let Some(subscription) = self.all.get_mut(&link) else { return Progress::Done };
        if subscription.mode == Mode::Advisory {
            self.advisories.remove(conn, &(link.0..=link.0), commands);
            self.remove(link);
            return Progress::Done;
        }
        let Some(consumer) = subscription.consumer.take() else { return Progress::Later };
        commands.push(Command::CloseConsumer { consumer, mode, leftover: Leftover::MaybeSeen });
        let id = subscription.id.clone();
        self.free_id(&id, link);
        Progress::Asked(Answer::Link(link))
    }
}

impl Adapter {
    pub(crate) fn on_subscribe(
        &mut self,
        frame: &Frame,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let destination = required(frame, "destination")?;
        // It takes the place of the subscription that a reply-to has made.
        let implied = self.subscriptions.link_of(destination).filter(|_| destination.starts_with(TEMP_QUEUE));
        let closed =
            implied.map(|link| self.subscriptions.close(self.conn, link, CloseMode::Detach, commands));
        if closed == Some(Progress::Later) || self.make_temporary(frame, commands) {
            return Ok(Progress::Later);
        }
        let id = frame.header("id").unwrap_or(destination).to_owned();
        if self.subscriptions.by_id.contains_key(&id) {
            return Err(Fault::Exists("subscription", id));
        }
        let from = self.destination_of(frame)?;
        let subscription = Subscription {
            id,
            destination: destination.to_owned(),
            hides_id: self.version == Version::V10
                && frame.header("id").is_none()
                && self.names.is_activemq(),
            transformation: frame
                .header("transformation")
                .filter(|_| self.names.is_activemq())
                .map(str::to_owned),
            ..Subscription::default()
        };
        if let Some(topics) =
            advisory_topics(&from.name, Some(kind_of(&from))).filter(|_| self.names.is_activemq())
        {
            return self.watch(frame, &topics, subscription, commands);
        }
        let (sources, options) = dialect::sources(&self.names, &from)?;
        let mut spec = dialect::consumer(frame, (&sources, &options), &self.user, self.is_nameless)?;
        let mode = match frame.header("ack").unwrap_or("auto") {
            _ if spec.browse => Mode::Browse,
            "auto" => Mode::Auto,
            "client" => Mode::Cumulative,
            "client-individual" => Mode::Single,
            other => return Err(Fault::value("ack", other, "use auto, client or client-individual")),
        };
        spec.presettled = matches!(mode, Mode::Auto | Mode::Browse);
        spec.holds_many = self.names.is_activemq();
        let prefetch = dialect::prefetch(frame, &options)?;
        spec.prefetch = u32::try_from(prefetch).unwrap_or(u32::MAX);
        for source in &sources {
            commands.extend(arguments::declaration(self.conn, frame, || Some(source.address.clone())));
        }
        let durable = spec.durable.clone();
        let link = self.subscriptions.add(Subscription { sources, mode, prefetch, durable, ..subscription });
        commands.push(Command::OpenConsumer { conn: self.conn, link, spec: Box::new(spec) });
        Ok(Progress::Asked(Answer::Link(link)))
    }

    /// Programs for RabbitMQ name a temporary queue as reply-to, and expect its messages without a SUBSCRIBE.
    pub(crate) fn subscribe_to_replies(
        &mut self,
        frame: &Frame,
        commands: &mut Vec<Command>,
    ) -> Result<(), Fault> {
        if let Some(queue) = frame.header("reply-to").filter(|name| name.starts_with(TEMP_QUEUE))
            && self.subscriptions.find(Place::Destination(queue.to_owned())).is_none()
        {
            self.on_subscribe(
                &Frame::new("SUBSCRIBE").with("destination", queue).with("id", queue),
                commands,
            )?;
        }
        Ok(())
    }

    pub(crate) fn subscribed(&mut self, link: LinkNo, consumer: ConsumerKey, commands: &mut Vec<Command>) {
        let Some(subscription) = self.subscriptions.all.get_mut(&link) else { return };
        subscription.consumer = Some(consumer);
        if matches!(subscription.mode, Mode::Single) {
            commands.push(Command::AcknowledgeIndividually { consumer });
        }
        subscription.give_credit(commands);
        let has_receipt = self.receipts.id_of(Answer::Link(link)).is_some();
        self.answered(Answer::Link(link));
        if has_receipt && self.names.is_activemq() {
            self.pause_output();
        }
    }

    /// With the headers that made it, a durable subscription is deleted, whether the client is attached to it or not.
    pub(crate) fn on_unsubscribe(
        &mut self,
        frame: &Frame,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let id = frame.header("id").or_else(|| frame.header("destination"));
        let (subscriptions, durable) = (&mut self.subscriptions, durable_name(frame));
        let attached = match (durable, id) {
            (Some(name), _) => subscriptions.find(Place::Durable(name.to_owned())),
            (None, Some(id)) => {
                subscriptions.link_of(id).or_else(|| subscriptions.find(Place::Destination(id.to_owned())))
            }
            (None, None) => return Err(Fault::Missing("id")),
        };
        let deletes = durable.is_some() || is_durable_queue(frame);
        if let Some(link) = attached {
            if let Some(name) = frame.header("activemq.subscriptionName")
                && self.names.is_activemq()
                && subscriptions.all.get(&link).is_some_and(|it| subscriptions.link_of(&it.id) == Some(link))
            {
                return Err(Fault::InUse(postroad_model::name::shorten(name)));
            }
            let mode = if deletes { CloseMode::Close } else { CloseMode::Detach };
            return Ok(subscriptions.close(self.conn, link, mode, commands));
        }
        let name = durable.map(str::to_owned).or_else(|| queue_name(frame, &self.user)).filter(|_| deletes);
        let name = name.ok_or_else(|| Fault::Unknown("subscription", id.unwrap_or_default().to_owned()))?;
        let (link, global) = (subscriptions.next_link(), durable.is_none() || self.is_nameless);
        commands.push(Command::DeleteSubscription { conn: self.conn, link, name, global });
        Ok(Progress::Asked(Answer::Link(link)))
    }
}
