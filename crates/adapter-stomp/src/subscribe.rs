//! The begin and the end of subscriptions.

use crate::adapter::{Adapter, Progress};
use crate::arguments;
use crate::destination::{TEMP_QUEUE, destination_at, text_of};
use crate::dialect::{self, durable_name, is_durable_queue, queue_name};
use crate::fault::{Fault, required};
use crate::receipts::Answer;
use crate::send::Sending;
use postroad_engine_api::{CloseMode, Command, ConnId, ConsumerKey, ConsumerSpec, Leftover, LinkNo, Watch};
use postroad_model::dialect::{ConsumerOptions, MAX_WATCHES, Source};
use postroad_stomp::Frame;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Deliveries that an ACK finishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// None: each message is finished when it is sent.
    Auto,
    /// The message and all before it.
    Cumulative,
    /// The message alone.
    Single,
    /// None: the messages stay in their queue.
    Browse,
}

/// A delivery without an outcome.
#[derive(Clone, Debug)]
pub(crate) struct Open {
    /// Its place among the deliveries of the connection.
    pub(crate) order: u64,
    /// Its message-id, if the message has one of its own.
    pub(crate) id: Option<Arc<str>>,
}

/// One subscription, or one part of a subscription to several destinations.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    /// The client's name for it, and its destination as the client wrote it.
    pub(crate) id: String,
    pub(crate) destination: String,
    /// Its messages have their own topics as destination.
    pub(crate) is_topic: bool,
    pub(crate) mode: Mode,
    pub(crate) consumer: Option<ConsumerKey>,
    /// Other parts may have the same id.
    pub(crate) is_part: bool,
    /// A wildcard has found its queue.
    pub(crate) is_found: bool,
    /// Deliveries without an outcome by their numbers.
    pub(crate) open: BTreeMap<u64, Open>,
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

    /// Gives credit if enough was taken, or the client would wait for it.
    pub(crate) fn give_credit(&mut self, commands: &mut Vec<Command>) {
        let Some(consumer) = self.consumer else { return };
        let drain = self.mode == Mode::Browse;
        let limit =
            if drain { u32::MAX.into() } else { self.delivered - self.open.len() as u64 + self.prefetch };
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
    by_id: BTreeMap<String, BTreeSet<LinkNo>>,
    /// The parts that are wildcards, with the consumer of each queue that they find.
    pub(crate) watches: BTreeMap<LinkNo, ConsumerSpec>,
    /// Deliveries of the connection that have needed an outcome.
    pub(crate) deliveries: u64,
    /// Each subscription under its destination, and a durable one under its name, too.
    by_place: BTreeSet<(Place, LinkNo)>,
    /// Deliveries without an outcome by their own message-ids.
    pub(crate) by_message: BTreeSet<(Arc<str>, LinkNo, u64)>,
    last: u32,
    /// The operator was told of an ACK for a message that the client does not have.
    pub(crate) is_reported: bool,
}

impl Subscriptions {
    pub(crate) fn next_link(&mut self) -> LinkNo {
        self.last = self.last.wrapping_add(1).max(Sending::COORDINATOR.0 + 1);
        LinkNo(self.last)
    }

    pub(crate) fn links_of(&self, id: &str) -> impl Iterator<Item = LinkNo> + use<'_> {
        self.by_id.get(id).into_iter().flatten().copied()
    }

    fn link_of(&self, id: &str) -> Option<LinkNo> {
        self.links_of(id).next()
    }

    pub(crate) fn add(&mut self, subscription: Subscription) -> LinkNo {
        let link = self.next_link();
        self.by_id.entry(subscription.id.clone()).or_default().insert(link);
        self.by_place.extend(subscription.places().map(|place| (place, link)));
        self.all.insert(link, subscription);
        link
    }

    fn free_id(&mut self, id: &str, link: LinkNo) {
        if self.by_id.get_mut(id).is_some_and(|links| links.remove(&link) && links.is_empty()) {
            self.by_id.remove(id);
        }
    }

    /// Ends wildcards. The queues that they have found stay.
    pub(crate) fn stop_watching(
        &mut self,
        conn: ConnId,
        is_meant: impl Fn(&LinkNo) -> bool,
        commands: &mut Vec<Command>,
    ) {
        let ended: Vec<_> = self.watches.extract_if(.., |link, _| is_meant(link)).collect();
        for (link, _) in ended {
            commands.push(Command::Watch { conn, link, watch: None });
            self.remove(link);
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
    pub(crate) fn forget_deliveries(&mut self, link: LinkNo, over: impl IntoIterator<Item = (u64, Open)>) {
        for (id, tag) in over.into_iter().filter_map(|(tag, open)| Some((open.id?, tag))) {
            self.by_message.remove(&(id, link, tag));
        }
    }

    /// Ends a subscription, once it has begun. It is kept until the engine answers, for messages that are finished and on their way.
    pub(crate) fn close(&mut self, link: LinkNo, mode: CloseMode, commands: &mut Vec<Command>) -> Progress {
        let Some(subscription) = self.all.get_mut(&link) else { return Progress::Done };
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
        let closed = implied.map(|link| self.subscriptions.close(link, CloseMode::Detach, commands));
        if closed == Some(Progress::Later) || self.make_temporary(frame, commands) {
            return Ok(Progress::Later);
        }
        let id = frame.header("id").unwrap_or(destination).to_owned();
        if self.subscriptions.by_id.contains_key(&id) {
            return Err(Fault::Exists("subscription", id));
        }
        let from = self.destination_of(frame)?;
        let (sources, options) = dialect::sources(&self.names, &from)?;
        let patterns = sources.iter().filter(|source| source.is_queue_pattern).count();
        if self.subscriptions.watches.len() + patterns > MAX_WATCHES {
            let advice = "a connection has 100 wildcards for queues at most";
            return Err(Fault::value("destination", destination, advice));
        }
        let is_part = sources.len() > 1 || patterns > 0;
        let read = |source| self.read_part(frame, &id, is_part, (source, &options));
        let parts = sources.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        for (source, (subscription, spec)) in sources.into_iter().zip(parts) {
            let (conn, link) = (self.conn, self.subscriptions.add(subscription));
            commands.extend(arguments::declaration(conn, frame, || Some(source.address.clone())));
            if source.is_queue_pattern {
                let watch = Watch { is_topic: false, pattern: source.address.name, of_consumers: false };
                commands.push(Command::Watch { conn, link, watch: Some(Box::new(watch)) });
                self.subscriptions.watches.insert(link, spec);
            } else {
                commands.push(Command::OpenConsumer { conn, link, spec: Box::new(spec) });
            }
            if !is_part {
                return Ok(Progress::Asked(Answer::Link(link)));
            }
            self.receipts.push_part(Answer::Link(link), frame);
        }
        Ok(Progress::Done)
    }

    /// The subscription to one of the places that a SUBSCRIBE names.
    fn read_part(
        &self,
        frame: &Frame,
        id: &str,
        is_part: bool,
        (source, options): (&Source, &ConsumerOptions),
    ) -> Result<(Subscription, ConsumerSpec), Fault> {
        let written = required(frame, "destination")?;
        let mut spec = dialect::consumer(
            frame,
            (source, options),
            &self.user,
            self.is_nameless,
            self.config.compatibility,
        )?;
        if is_part && (spec.browse || spec.durable.is_some() || spec.sharing.is_some()) {
            let advice = "a browser and a subscription with a name have one destination: subscribe to each";
            return Err(Fault::value("destination", written, advice));
        }
        let mode = match frame.header("ack").unwrap_or("auto") {
            _ if spec.browse => Mode::Browse,
            "auto" => Mode::Auto,
            "client" => Mode::Cumulative,
            "client-individual" => Mode::Single,
            other => return Err(Fault::value("ack", other, "write auto, client or client-individual")),
        };
        spec.presettled = matches!(mode, Mode::Auto | Mode::Browse);
        let subscription = Subscription {
            id: id.to_owned(),
            destination: if is_part {
                text_of(&destination_at(source.address.clone()))
            } else {
                written.to_owned()
            },
            is_topic: dialect::is_topic(source),
            mode,
            consumer: None,
            is_part,
            is_found: false,
            open: BTreeMap::new(),
            delivered: 0,
            limit: 0,
            prefetch: dialect::prefetch(frame, options)?,
            durable: spec.durable.clone(),
        };
        spec.prefetch = u32::try_from(subscription.prefetch).unwrap_or(u32::MAX);
        Ok((subscription, spec))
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
            self.on_subscribe(&Frame::new("SUBSCRIBE").with("destination", queue), commands)?;
        }
        Ok(())
    }

    pub(crate) fn subscribed(&mut self, link: LinkNo, consumer: ConsumerKey, commands: &mut Vec<Command>) {
        let Some(subscription) = self.subscriptions.all.get_mut(&link) else { return };
        subscription.consumer = Some(consumer);
        subscription.give_credit(commands);
        self.answered(Answer::Link(link));
    }

    /// Ends the subscription that has this link, once all of its parts have begun.
    fn close_all_parts(
        &mut self,
        link: LinkNo,
        mode: CloseMode,
        frame: &Frame,
        commands: &mut Vec<Command>,
    ) -> Progress {
        let subscriptions = &mut self.subscriptions;
        let Some(part) = subscriptions.all.get(&link).filter(|it| it.is_part) else {
            return subscriptions.close(link, mode, commands);
        };
        let links: Vec<_> = subscriptions.links_of(&part.id).collect();
        let is_opening = |link: &LinkNo| match subscriptions.watches.contains_key(link) {
            true => self.receipts.awaits(Answer::Link(*link)),
            false => subscriptions.all.get(link).is_some_and(|part| part.consumer.is_none()),
        };
        if links.iter().any(is_opening) {
            return Progress::Later;
        }
        subscriptions.stop_watching(self.conn, |link| links.contains(link), commands);
        for link in links {
            if let Progress::Asked(answer) = subscriptions.close(link, mode, commands) {
                self.receipts.push_part(answer, frame);
            }
        }
        Progress::Done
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
            let mode = if deletes { CloseMode::Close } else { CloseMode::Detach };
            return Ok(self.close_all_parts(link, mode, frame, commands));
        }
        let name = durable.map(str::to_owned).or_else(|| queue_name(frame, &self.user)).filter(|_| deletes);
        let name = name.ok_or_else(|| Fault::Unknown("subscription", id.unwrap_or_default().to_owned()))?;
        let (link, global) = (subscriptions.next_link(), durable.is_none() || self.is_nameless);
        commands.push(Command::DeleteSubscription { conn: self.conn, link, name, global });
        Ok(Progress::Asked(Answer::Link(link)))
    }
}
