//! Producers, and messages from the client (OW-4).

use crate::adapter::{Adapter, MAX_ID, Progress, Reply};
use crate::consume::Key;
use crate::destination::parts;
use crate::fault::{Class, Fault, required};
use crate::message::{Stored, id_text};
use crate::transaction::{Readiness, TxnKey};
use postroad_engine_api::{
    Command, CompositeSend, LinkNo, ProducerKey, ProducerTarget, Publication, SendNumber, TxnNo,
};
use postroad_model::dialect::check_copies;
use postroad_model::ineffective::of_target;
use postroad_model::message::Incoming;
use postroad_model::refusal::Code;
use postroad_openwire::{Destination, Message, MessageKind, ProducerAck, ProducerId, ProducerInfo};
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Bytes of messages without an answer from which on nothing more is read.
const MAX_UNANSWERED: usize = 8 << 20;
/// Bytes that clients count for a message besides its properties and its content.
const MESSAGE_OVERHEAD: usize = 1_024;
/// Producers of one connection.
const MAX_PRODUCERS: usize = 100_000;

/// The client's producers, and its messages that are not answered.
#[derive(Debug)]
pub(crate) struct Sending {
    producers: BTreeMap<Key, Producer>,
    outlets: BTreeMap<LinkNo, Outlet>,
    /// The outlet for messages whose producer has none for their destination.
    pub(crate) relay: LinkNo,
    /// Waiting sends and closes, by session. No list is empty.
    lanes: BTreeMap<i64, VecDeque<Waiting>>,
    /// Bytes of the messages that wait, here or in the engine.
    unanswered: usize,
}

impl Sending {
    /// Bytes of unanswered messages beyond those that each connection may have.
    pub(crate) const fn excess(&self) -> usize {
        self.unanswered.saturating_sub(MAX_UNANSWERED)
    }
}

impl Default for Sending {
    fn default() -> Self {
        let (producers, outlets, lanes) = Default::default();
        Self { producers, outlets, relay: LinkNo(u32::MAX), lanes, unanswered: 0 }
    }
}

#[derive(Debug)]
struct Producer {
    outlet: Option<LinkNo>,
    /// It counts the bytes that it sends, and wants them back.
    has_window: bool,
    /// Watches were told of it.
    is_announced: bool,
}

/// A producer of the engine. That of one destination gets credit as its queue has room.
#[derive(Debug, Default)]
struct Outlet {
    destination: Option<Destination>,
    key: Option<ProducerKey>,
    /// Waits until it is open.
    reply: Reply,
    /// Its producer and the stored name of its destination, until it is open.
    unannounced: Option<(Key, Arc<str>)>,
    /// Messages that the engine takes so far, and those that it was sent.
    granted: u64,
    sent: u64,
    unanswered: BTreeMap<u64, Receipt>,
}

/// The answers that are due when a message has its outcome.
#[derive(Debug, Default)]
pub(crate) struct Receipt {
    pub(crate) reply: Reply,
    /// Bytes for the window of this producer.
    window: Option<(ProducerId, i32)>,
    /// Its share of the bytes without an answer.
    bytes: usize,
    /// The commit tells of a refusal.
    is_in_transaction: bool,
}

impl Receipt {
    /// The answers to a send that its producer counts as `size` bytes.
    fn of(message: &Message, producer: Option<(&ProducerId, &Producer)>, size: usize) -> Self {
        let reply = Reply::from(message.head);
        let counting = producer.filter(|(_, producer)| producer.has_window && reply.0.is_none());
        let window = counting.map(|(id, _)| (id.clone(), i32::try_from(size).unwrap_or(i32::MAX)));
        Self { reply, window, ..Self::default() }
    }
}

impl From<Reply> for Receipt {
    fn from(reply: Reply) -> Self {
        Self { reply, ..Self::default() }
    }
}

#[derive(Debug)]
enum Waiting {
    Send(Box<Send>),
    Close(LinkNo),
}

#[derive(Debug)]
struct Send {
    outlet: Option<LinkNo>,
    payload: Payload,
    txn: Option<TxnKey>,
    number: Option<SendNumber>,
    receipt: Receipt,
}

/// The message of a send.
#[derive(Debug)]
enum Payload {
    Single(Box<Incoming>),
    /// One copy for each part of a composite destination.
    Copies(Vec<Incoming>),
}

impl Sending {
    pub(crate) fn has_waiting(&self) -> bool {
        !self.lanes.is_empty()
    }

    pub(crate) fn closed(&mut self, link: LinkNo) {
        self.outlets.remove(&link);
    }
}

/// False for the usual names, which are stored as they are written.
fn may_be_escaped(name: &str) -> bool {
    !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-' | b'/'))
}

/// The bytes of a message as its client counts them.
fn size_of_message(message: &Message) -> usize {
    let content = message.content.as_ref().map_or(0, |content| content.bytes.len());
    MESSAGE_OVERHEAD + content + message.properties.as_ref().map_or(0, bytes::Bytes::len)
}

impl Adapter {
    /// Warns of a destination at which only another broker has a service.
    fn check_target(&mut self, to: Option<&Destination>) {
        if let Some(advice) = to.and_then(|to| of_target(&to.name, None)) {
            self.peer.warn_of(advice);
        }
    }

    pub(crate) fn open_relay(&mut self, commands: &mut Vec<Command>) -> Result<(), Fault> {
        let link = self.next_link()?;
        self.sending.relay = link;
        self.sending.outlets.insert(link, Outlet::default());
        commands.push(Command::OpenProducer {
            conn: self.conn,
            link,
            target: Box::new(ProducerTarget::PerMessage),
        });
        Ok(())
    }

    pub(crate) fn on_producer(
        &mut self,
        info: &ProducerInfo,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let id = required(info.producer.as_ref(), "producer id")?;
        let key = (id.session, id.value);
        // A client that fails over names the producers of its transactions twice.
        self.close_producers(key..=key, commands);
        if self.sending.producers.len() >= MAX_PRODUCERS {
            return Err(Fault::new(
                Code::LimitReached,
                format_args!(
                    "the connection has reached the limit of {MAX_PRODUCERS} producers: close unused producers"
                ),
            ));
        }
        let destination = info.destination.as_ref().filter(|to| !self.is_management(to));
        self.check_target(destination);
        let parts = destination.map(parts).transpose()?.unwrap_or_default();
        let mut addresses = parts.iter().map(|part| self.target_of(part)).collect::<Result<Vec<_>, _>>()?;
        let mut producer = Producer { outlet: None, has_window: info.window > 0, is_announced: false };
        if let ([only], [address]) = (&parts[..], &addresses[..])
            && only.is_temporary
            && address.name.len() <= 2 * MAX_ID
        {
            let destination = Some((only.is_topic, address.name.as_str().into()));
            commands.push(Command::AnnounceProducer { conn: self.conn, label: key, destination });
            producer.is_announced = true;
        }
        // Whoever answers to a temporary destination learns with the message that it is gone.
        if let Some(address) = addresses.pop().filter(|_| parts.len() == 1 && !parts[0].is_temporary) {
            let link = self.next_link()?;
            let outlet = Outlet {
                destination: info.destination.clone(),
                reply: info.head.into(),
                unannounced: Some((key, address.name.as_str().into())),
                ..Outlet::default()
            };
            self.sending.outlets.insert(link, outlet);
            producer.outlet = Some(link);
            commands.push(Command::OpenProducer {
                conn: self.conn,
                link,
                target: Box::new(ProducerTarget::Address(address)),
            });
        }
        let progress = if producer.outlet.is_some() { Progress::Asked } else { Progress::Done };
        self.sending.producers.insert(key, producer);
        Ok(progress)
    }

    pub(crate) fn producer_opened(
        &mut self,
        link: LinkNo,
        key: ProducerKey,
        credit: u64,
        commands: &mut Vec<Command>,
    ) {
        let Some(outlet) = self.sending.outlets.get_mut(&link) else { return };
        outlet.key = Some(key);
        let reply = std::mem::take(&mut outlet.reply);
        if let Some((label, name)) = outlet.unannounced.take()
            && let Some(producer) =
                self.sending.producers.get_mut(&label).filter(|it| it.outlet == Some(link))
        {
            producer.is_announced = true;
            let destination = outlet.destination.as_ref().map(|to| (to.is_topic, name));
            commands.push(Command::AnnounceProducer { conn: self.conn, label, destination });
        }
        self.respond(reply);
        self.producer_credit(link, credit, commands);
    }

    pub(crate) fn producer_credit(&mut self, link: LinkNo, limit: u64, commands: &mut Vec<Command>) {
        if let Some(outlet) = self.sending.outlets.get_mut(&link) {
            outlet.granted = limit;
            self.advance_all(commands);
        }
    }

    /// The engine has refused an outlet, or ended it. Later messages of its producer name their destination again.
    pub(crate) fn producer_failed(&mut self, link: LinkNo, fault: &Fault, commands: &mut Vec<Command>) {
        let Some(outlet) = self.sending.outlets.remove(&link) else { return };
        match outlet.key {
            Some(producer) => commands.push(Command::CloseProducer { producer }),
            None => {
                // One that a failover has restored goes on sending, and must get its window back.
                self.sending
                    .producers
                    .retain(|_, producer| producer.outlet != Some(link) || producer.has_window);
                self.refuse(outlet.reply, fault);
            }
        }
        outlet.unanswered.into_values().for_each(|receipt| self.finish(receipt, Some(fault)));
        self.advance_all(commands);
    }

    /// Producers end behind their messages.
    pub(crate) fn close_producers(&mut self, keys: RangeInclusive<Key>, commands: &mut Vec<Command>) {
        let closed: Vec<_> = self.sending.producers.extract_if(keys, |_, _| true).collect();
        for (label @ (session, _), producer) in closed {
            if producer.is_announced {
                commands.push(Command::AnnounceProducer { conn: self.conn, label, destination: None });
            }
            if let Some(link) = producer.outlet {
                self.sending.lanes.entry(session).or_default().push_back(Waiting::Close(link));
                self.advance(session, commands);
            }
        }
    }

    /// Whether that is done; an outlet that is not open yet can't be closed.
    pub(crate) fn close_outlet(&mut self, link: LinkNo, commands: &mut Vec<Command>) -> bool {
        let Some(outlet) = self.sending.outlets.get(&link) else { return true };
        commands.extend(outlet.key.map(|producer| Command::CloseProducer { producer }));
        outlet.key.is_some()
    }

    pub(crate) fn on_message(
        &mut self,
        kind: MessageKind,
        message: &Message,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let id = message.producer.as_ref().or_else(|| message.id.as_ref()?.producer.as_ref());
        let id = required(id, "producer id")?;
        if self.sending.unanswered >= MAX_UNANSWERED && !self.reads_past(id.session, message) {
            return Ok(Progress::Later);
        }
        if id.connection.as_ref().is_some_and(|connection| connection.len() > MAX_ID) {
            return Err(Fault::fatal("the connection id exceeds the maximum of 255 bytes"));
        }
        let producer = self.sending.producers.get(&(id.session, id.value));
        let mut receipt = Receipt::of(message, producer.map(|it| (id, it)), size_of_message(message));
        let is_its_own = |link: &LinkNo| {
            self.sending.outlets.get(link).is_some_and(|outlet| outlet.destination == message.destination)
        };
        let outlet = producer.and_then(|producer| producer.outlet).filter(is_its_own);
        if outlet.is_none() && message.destination.as_ref().is_some_and(|to| self.is_management(to)) {
            match self.request_in(kind, message) {
                Ok(Some(request)) => return Ok(self.begin_management(request, receipt)),
                Ok(None) => {}
                Err(fault) if fault.class == Class::Fatal => return Err(fault),
                Err(fault) => {
                    self.finish(receipt, Some(&fault));
                    return Ok(Progress::Asked);
                }
            }
        } else if outlet.is_none() {
            self.check_target(message.destination.as_ref());
        }
        let txn = self.transactions.find(message.transaction.as_ref());
        receipt.is_in_transaction = matches!(txn, Ok(Some(_)));
        match txn.clone().and_then(|txn| Ok((txn, self.convert(kind, message, outlet.is_some())?))) {
            Ok((txn, payload)) => {
                let number = self.number_of(message).filter(|_| txn.is_none());
                self.enqueue(id.session, Send { outlet, payload, txn, number, receipt });
                self.advance(id.session, commands);
            }
            Err(fault) if fault.class == Class::Fatal => return Err(fault),
            Err(fault) => {
                txn.into_iter().flatten().for_each(|txn| self.transactions.spoil(txn, &fault));
                self.finish(receipt, Some(&fault));
            }
        }
        Ok(Progress::Asked)
    }

    /// Refuses a message whose frame of `size` bytes was skipped. Its transaction can no longer commit.
    pub(crate) fn refuse_oversized(&mut self, envelope: &Message, size: usize) {
        let limit = self.config.max_message;
        let text = format!(
            "the message size ({size} bytes) exceeds max_message_size ({limit} bytes): send a smaller message, or raise that limit"
        );
        let fault = Fault::new(Code::MsgTooBig, text);
        let id = envelope.producer.as_ref();
        let producer = id.and_then(|id| self.sending.producers.get(&(id.session, id.value)));
        let mut receipt = Receipt::of(envelope, id.zip(producer), size.saturating_add(MESSAGE_OVERHEAD));
        if let Ok(Some(txn)) = self.transactions.find(envelope.transaction.as_ref()) {
            receipt.is_in_transaction = true;
            self.transactions.spoil(txn, &fault);
        }
        self.finish(receipt, Some(&fault));
    }

    /// Whether a message is taken beyond the connection's bound, from the memory of all clients. A session that waits for the response
    /// sends no second one. Acknowledgements behind it may be the only way to new credit.
    fn reads_past(&mut self, session: i64, message: &Message) -> bool {
        let is_only_one = message.head.response_required && !self.sending.lanes.contains_key(&session);
        is_only_one && self.sending.has_waiting() && self.has_share_for(size_of_message(message))
    }

    /// The message as it enters the broker. The destination of an outlet is checked already.
    fn convert(&self, kind: MessageKind, message: &Message, has_outlet: bool) -> Result<Payload, Fault> {
        let stored = Stored::of(kind, message, &self.config)?;
        let parts = parts(required(message.destination.as_ref(), "destination")?)?;
        let copy = |part: &Destination| -> Result<Incoming, Fault> {
            let mut copy = stored.sent_to(part, &self.config)?;
            // An outlet may end while its message waits. Then the message goes by its `to`, which must be the stored name.
            if !has_outlet || may_be_escaped(&part.name) {
                let address = self.target_of(part)?;
                if address.name.contains('%') || address.options.literal {
                    copy.to = Some(address.to_string());
                }
            }
            Ok(copy)
        };
        if let [only] = &parts[..] {
            return Ok(Payload::Single(Box::new(copy(only)?)));
        }
        let mut copies = Vec::with_capacity(parts.len());
        for part in &parts {
            let copy = copy(part)?;
            check_copies(copy.message.len(), parts.len(), self.config.max_message as u64)?;
            copies.push(copy);
        }
        Ok(Payload::Copies(copies))
    }

    /// By which the engine knows a message that comes again after a failover (OW-11).
    fn number_of(&self, message: &Message) -> Option<SendNumber> {
        let id = message.id.as_ref().filter(|_| self.peer.fails_over && message.persistent)?;
        let producer = id_text(id.producer.as_ref()?);
        let sequence = u64::try_from(id.sequence).ok()?;
        (producer.len() <= 2 * MAX_ID).then_some(SendNumber { producer, sequence })
    }

    /// Puts a send behind the others of its session.
    fn enqueue(&mut self, session: i64, mut send: Send) {
        let bytes = |message: &Incoming| MESSAGE_OVERHEAD + message.message.len();
        send.receipt.bytes = match &mut send.payload {
            Payload::Single(message) => {
                message.is_unanswered = send.receipt.reply.0.is_none() && send.txn.is_none();
                bytes(message)
            }
            Payload::Copies(copies) => copies.iter().map(bytes).sum(),
        };
        self.sending.unanswered += send.receipt.bytes;
        if let Some(txn) = send.txn {
            self.transactions.note_waiting(txn);
        }
        self.sending.lanes.entry(session).or_default().push_back(Waiting::Send(Box::new(send)));
    }

    pub(crate) fn advance_all(&mut self, commands: &mut Vec<Command>) {
        let sessions: Vec<i64> = self.sending.lanes.keys().copied().collect();
        sessions.into_iter().for_each(|session| self.advance(session, commands));
    }

    /// Gives the engine what a session has waiting, as far as there is credit.
    fn advance(&mut self, session: i64, commands: &mut Vec<Command>) {
        let Some(mut lane) = self.sending.lanes.remove(&session) else { return };
        while let Some(waiting) = lane.pop_front() {
            let left = match waiting {
                Waiting::Close(link) => (!self.close_outlet(link, commands)).then_some(waiting),
                Waiting::Send(send) => self.try_send(send, commands).map(Waiting::Send),
            };
            if let Some(left) = left {
                lane.push_front(left);
                self.sending.lanes.insert(session, lane);
                return;
            }
        }
    }

    /// Gives the message back if it has to wait.
    fn try_send(&mut self, send: Box<Send>, commands: &mut Vec<Command>) -> Option<Box<Send>> {
        let key = send.txn;
        let left = match key.map(|txn| self.prepare(txn, commands)) {
            None => self.publish(send, None, commands),
            Some(Readiness::Open(txn)) => self.publish(send, Some(txn), commands),
            Some(Readiness::Beginning) => Some(send),
            Some(Readiness::Failed(fault)) => {
                self.finish(send.receipt, Some(&fault));
                None
            }
        };
        if let Some(txn) = key.filter(|_| left.is_none()) {
            self.note_sent(txn, commands);
        }
        left
    }

    fn publish(
        &mut self,
        send: Box<Send>,
        txn: Option<TxnNo>,
        commands: &mut Vec<Command>,
    ) -> Option<Box<Send>> {
        let Sending { outlets, relay, .. } = &mut self.sending;
        let link = send.outlet.filter(|link| outlets.contains_key(link)).unwrap_or(*relay);
        let Some(outlet) = outlets.get_mut(&link).filter(|outlet| outlet.sent < outlet.granted) else {
            return Some(send);
        };
        let Some(producer) = outlet.key else { return Some(send) };
        let (Send { payload, number, receipt, .. }, tag) = (*send, outlet.sent);
        outlet.sent += 1;
        outlet.unanswered.insert(tag, receipt);
        commands.push(match (payload, number) {
            (Payload::Single(message), None) => {
                Command::Publish { producer, tag, message, settled: false, txn }
            }
            (Payload::Single(message), Some(number)) => {
                Command::PublishOnce { producer, tag, message, number: Box::new(number) }
            }
            (Payload::Copies(copies), number) => Command::PublishToEach(Box::new(CompositeSend {
                producer,
                tag,
                copies,
                skips_deleted_temporaries: true,
                number,
                settled: false,
                txn,
            })),
        });
        None
    }

    /// The engine has answered messages.
    pub(crate) fn published(&mut self, link: LinkNo, tags: RangeInclusive<u64>, outcome: &Publication) {
        let refusal = if let Publication::Refused(refusal) = outcome { Some(&**refusal) } else { None };
        for tag in tags {
            let receipt =
                self.sending.outlets.get_mut(&link).and_then(|outlet| outlet.unanswered.remove(&tag));
            let Some(receipt) = receipt else { continue };
            // Frameworks close a connection that has an error. A worker must not lose its own because somebody did not wait.
            let is_late =
                receipt.reply.0.is_none() && refusal.is_some_and(|refusal| refusal.code == Code::TempGone);
            if is_late {
                tracing::info!(client = %self.peer.client_id, "reply dropped: the requesting client has disconnected");
            }
            self.finish(receipt, refusal.filter(|_| !is_late).map(Fault::from).as_ref());
        }
    }

    /// Tells the client the outcome of a message, or of the end of a transaction.
    pub(crate) fn finish(&mut self, receipt: Receipt, fault: Option<&Fault>) {
        self.sending.unanswered -= receipt.bytes;
        if let Some((producer, size)) = receipt.window {
            self.send(ProducerAck { producer: Some(producer), size, ..ProducerAck::default() });
        }
        match fault {
            None => self.respond(receipt.reply),
            Some(_) if receipt.is_in_transaction && receipt.reply.0.is_none() => {}
            Some(fault) => self.refuse(receipt.reply, fault),
        }
    }
}
