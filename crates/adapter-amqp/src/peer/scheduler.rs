//! The order in which a link's messages take the line: the highest priority first, and a slice of each flow in turn (LNK-25).
//!
//! Control messages, credit and confirmations never wait here. The engine gives each flow only about its share of one window, so
//! the backlog stays in the queues, where it can still expire, be overtaken or take another route.

use super::carried::{Counters, Latest, MAX_LONG_ANNOTATIONS, Tag};
use super::frames::{Content, Frame, MAX_DATA, PartOf};
use super::line::Line;
use super::partials::{LARGE, Offer};
use bytes::Bytes;
use postroad_amqp::{ApiMisuse, Connection, Delivery, LinkId};
use postroad_engine_api::{Ahead, FlowAttach, FlowEvent, Transfer};
use std::collections::{BTreeMap, VecDeque};

const PRIORITIES: usize = 10;
/// Every so many turns go to the source that has waited longest, so that no priority is shut out.
const OLDEST_EVERY: u64 = 8;

/// A flow, or with an event id one of the messages that it sends ahead.
type Source = (LinkId, Option<u64>);

/// A message that is written a slice at a time.
#[derive(Debug)]
struct Upload {
    bytes: Bytes,
    written: usize,
    /// Its first frame is written, and it counts against the peer's memory.
    is_begun: bool,
    content: Option<Content>,
    priority: u8,
}

impl Upload {
    const fn new(bytes: Bytes, priority: u8) -> Self {
        Self { bytes, written: 0, is_begun: false, content: None, priority }
    }

    fn is_done(&self) -> bool {
        self.is_begun && self.written == self.bytes.len()
    }

    /// The bytes that it takes of the peer's memory for large messages.
    fn weight(&self) -> u64 {
        Some(self.bytes.len() as u64).filter(|len| *len >= LARGE).unwrap_or(0)
    }
}

/// A flow that is attached, or is being attached.
#[derive(Debug)]
pub(super) struct Outflow {
    pub(super) attach: FlowAttach,
    /// The largest message that the peer takes, in bytes.
    pub(super) max_message_size: u64,
    /// The interrupted transfers that the peer has kept.
    pub(super) offers: Vec<Offer>,
    latest: Latest,
    counters: Counters,
    /// The deliveries that the peer allows, and those that are written.
    credit: u64,
    delivered: u64,
    /// Unwritten messages, each with the time at which it came.
    waiting: VecDeque<(Box<Transfer>, u64)>,
    /// How many of them have each priority. The flow has the highest, because an urgent message can't overtake within it.
    priorities: [u32; PRIORITIES],
    /// The priority at which it waits for its turn.
    listed: Option<u8>,
    /// The first of them, if that is larger than a slice.
    upload: Option<Upload>,
    ahead: BTreeMap<u64, Upload>,
    /// The bytes of the messages that are written, and whether the engine has yet to hear of some.
    written: u64,
    is_unreported: bool,
}

/// The flows of a link.
#[derive(Debug, Default)]
pub(super) struct Outflows {
    links: BTreeMap<FlowAttach, LinkId>,
    flows: BTreeMap<LinkId, Outflow>,
    /// The sources that have something to write, by priority, each with the turn at which it was listed.
    rings: [VecDeque<(u64, Source)>; PRIORITIES],
    listed: usize,
    turn: u64,
    /// The sources that wait for the peer's memory.
    blocked: Vec<Source>,
    account: Account,
    pub(super) peer: PeerLimits,
}

/// The counts of all flows together.
#[derive(Debug, Default)]
struct Account {
    /// The bytes of messages that are not written.
    unwritten: u64,
    /// The weight of the uploads that are begun, and of those of them that are still being written.
    at_peer: u64,
    uploading: u64,
    /// The flows and the bytes that the engine has yet to hear of.
    unreported: (Vec<LinkId>, u64),
}

/// The limits of the peer.
#[derive(Debug, Default)]
pub(super) struct PeerLimits {
    /// The bytes of large messages that may be incomplete there. One message may always be.
    pub(super) partial_bytes: u64,
}

/// The connection while messages are written to it.
pub(super) struct Writer<'a> {
    pub(super) amqp: &'a mut Connection,
    pub(super) line: &'a mut Line,
    pub(super) scratch: &'a mut Vec<u8>,
    /// The news for the engine.
    pub(super) events: Vec<(FlowAttach, FlowEvent)>,
}

impl Account {
    fn note_written(&mut self, link: LinkId, flow: &mut Outflow, bytes: u64) {
        flow.written += bytes;
        self.unreported.1 += bytes;
        if !std::mem::replace(&mut flow.is_unreported, true) {
            self.unreported.0.push(link);
        }
    }

    /// An upload has its transfer, or gets none.
    fn release(&mut self, upload: &Upload) {
        if upload.is_begun {
            self.at_peer -= upload.weight();
            self.uploading -= if upload.is_done() { 0 } else { upload.weight() };
        }
    }
}

impl Outflow {
    fn priority(&self) -> Option<u8> {
        (0..=9_u8).rev().find(|priority| self.priorities[usize::from(*priority)] > 0)
    }

    /// Writes the header and the annotation of a message. Returns the delivery, and whether the peer takes it.
    fn write_front(
        &mut self,
        transfer: &Transfer,
        parts: Option<u64>,
        front: &mut Vec<u8>,
    ) -> (Delivery, bool) {
        front.clear();
        let mut tag = self.latest.write_front(transfer, front);
        tag.parts = parts;
        let size = (front.len() + transfer.message.len()) as u64;
        let fits = front.len() <= MAX_LONG_ANNOTATIONS
            && (self.max_message_size == 0 || size <= self.max_message_size);
        (Delivery { tag: tag.write(), ..Delivery::default() }, fits)
    }

    /// Writes the delivery of a message, with so many of its bytes. Returns false if it is too large for the peer.
    fn deliver(
        &mut self,
        link: LinkId,
        transfer: &mut Transfer,
        body: Body,
        writer: &mut Writer<'_>,
    ) -> Result<bool, ApiMisuse> {
        let parts = matches!(body, Body::Parts).then_some(transfer.event);
        let mut counters = self.counters;
        counters.subtract(&mut transfer.number, &mut transfer.carried);
        let (head, fits) = self.write_front(transfer, parts, writer.scratch);
        if !fits {
            // The neighbour does not see its annotation.
            self.latest = Latest::default();
            let delivery = writer.skip_delivery(link)?;
            writer.events.push((self.attach, FlowEvent::TooLarge { delivery, limit: self.max_message_size }));
            return Ok(false);
        }
        self.counters = counters;
        let bytes = transfer.message.bytes();
        let from = if matches!(body, Body::Whole) { 0 } else { bytes.len() };
        writer.amqp.send_stored(link, &head, writer.scratch, (bytes, from))?;
        writer.line.unpolled += (writer.scratch.len() + bytes.len() - from + FRAME_BYTES) as u64;
        Ok(true)
    }
}

/// The usual bytes of a transfer frame besides its payload.
const FRAME_BYTES: usize = 32;

/// Where the bytes of a message are, seen from its delivery.
#[derive(Clone, Copy)]
enum Body {
    Whole,
    /// They went before it, in line frames.
    Parts,
}

impl Writer<'_> {
    /// Uses up a delivery number, as the engine has, and gives it.
    fn skip_delivery(&mut self, link: LinkId) -> Result<u64, ApiMisuse> {
        let head = Delivery { tag: Tag::default().write(), more: true, ..Delivery::default() };
        let delivery = self.amqp.send(link, &head, &[])?;
        self.amqp.abort(link).map(|()| delivery)
    }

    fn put(
        &mut self,
        link: LinkId,
        event: u64,
        frame: impl FnOnce(PartOf) -> Frame,
    ) -> Result<(), ApiMisuse> {
        let (channel, handle) = self.amqp.output_handle(link).ok_or(ApiMisuse::LinkGone)?;
        let (head, data) = frame(PartOf { channel, handle, event }).encode();
        self.line.unpolled += (head.len() + data.len()) as u64;
        self.amqp.write_extension_frame(&head, &data);
        Ok(())
    }

    /// Writes the next slice of an upload. Returns the bytes that it has advanced, with those that the peer had kept.
    fn upload(
        &mut self,
        (link, event): (LinkId, u64),
        upload: &mut Upload,
        offers: &mut Vec<Offer>,
        account: &mut Account,
    ) -> Result<u64, ApiMisuse> {
        let before = upload.written;
        if !std::mem::replace(&mut upload.is_begun, true) {
            account.at_peer += upload.weight();
            account.uploading += upload.weight();
            let content = *upload.content.insert(Content::of(&upload.bytes));
            let kept = offers.extract_if(.., |offer| offer.event == event).find(|it| it.content == content);
            let offset = kept.map_or(0, |offer| offer.received);
            upload.written = usize::try_from(offset).unwrap_or(0);
            self.put(link, event, |of| Frame::Begin { of, content, offset })?;
        }
        let slice = usize::try_from(self.line.slice()).unwrap_or(usize::MAX);
        let mut data = upload.bytes.slice(upload.written..upload.bytes.len().min(upload.written + slice));
        upload.written += data.len();
        account.unwritten -= (upload.written - before) as u64;
        account.uploading -= if upload.is_done() { upload.weight() } else { 0 };
        while !data.is_empty() {
            let data = data.split_to(data.len().min(MAX_DATA));
            self.put(link, event, |of| Frame::Part { of, data })?;
        }
        Ok((upload.written - before) as u64)
    }
}

impl Outflows {
    pub(super) fn len(&self) -> usize {
        self.flows.len()
    }

    pub(super) fn link_of(&self, attach: FlowAttach) -> Option<LinkId> {
        self.links.get(&attach).copied()
    }

    pub(super) fn get(&self, link: LinkId) -> Option<&Outflow> {
        self.flows.get(&link)
    }

    pub(super) fn get_mut(&mut self, link: LinkId) -> Option<&mut Outflow> {
        self.flows.get_mut(&link)
    }

    /// Whether something waits for the line.
    pub(super) const fn is_waiting(&self) -> bool {
        self.listed > 0
    }

    pub(super) const fn unwritten(&self) -> u64 {
        self.account.unwritten
    }

    pub(super) const fn unreported(&self) -> u64 {
        self.account.unreported.1
    }

    /// The flows that have written since the last call, each with its total.
    pub(super) fn take_progress(&mut self) -> Vec<(FlowAttach, u64)> {
        let (links, _) = std::mem::take(&mut self.account.unreported);
        let progress = links.into_iter().filter_map(|link| {
            let flow = self.flows.get_mut(&link)?;
            flow.is_unreported = false;
            Some((flow.attach, flow.written))
        });
        progress.collect()
    }

    /// The connection has ended: each flow that has unwritten messages, with the number of the first.
    pub(super) fn unsent(&self) -> impl Iterator<Item = (FlowAttach, u64)> {
        self.flows.values().filter(|flow| !flow.waiting.is_empty()).map(|flow| (flow.attach, flow.delivered))
    }

    pub(super) fn insert(&mut self, link: LinkId, attach: FlowAttach) {
        let flow = Outflow {
            attach,
            max_message_size: 0,
            offers: Vec::new(),
            latest: Latest::default(),
            counters: Counters::default(),
            credit: 0,
            delivered: 0,
            waiting: VecDeque::new(),
            priorities: [0; PRIORITIES],
            listed: None,
            upload: None,
            ahead: BTreeMap::new(),
            written: 0,
            is_unreported: false,
        };
        self.links.insert(attach, link);
        self.flows.insert(link, flow);
    }

    /// Forgets a flow with all that it has not written.
    pub(super) fn remove(&mut self, link: LinkId) -> Option<FlowAttach> {
        let flow = self.flows.remove(&link)?;
        self.links.remove(&flow.attach);
        let waiting: usize = flow.waiting.iter().map(|(transfer, _)| transfer.message.len()).sum();
        let ahead: usize = flow.ahead.values().map(|upload| upload.bytes.len() - upload.written).sum();
        self.account.unwritten -= (waiting + ahead - flow.upload.as_ref().map_or(0, |it| it.written)) as u64;
        flow.upload.iter().chain(flow.ahead.values()).for_each(|upload| self.account.release(upload));
        if !flow.waiting.is_empty() || !flow.ahead.is_empty() {
            self.unlist(|source| source.0 == link);
            self.unblock();
        }
        Some(flow.attach)
    }

    fn unlist(&mut self, is_meant: impl Fn(Source) -> bool) {
        self.rings.iter_mut().for_each(|ring| ring.retain(|(_, source)| !is_meant(*source)));
        self.listed = self.rings.iter().map(VecDeque::len).sum();
    }

    /// Lets a source wait for its turn, if it can write.
    fn list(&mut self, source: Source) {
        let Some(flow) = self.flows.get_mut(&source.0) else { return };
        let priority = match source.1 {
            Some(event) => flow.ahead.get(&event).filter(|it| !it.is_done()).map(|upload| upload.priority),
            None => flow.priority().filter(|_| flow.delivered < flow.credit || flow.upload.is_some()),
        };
        let Some(priority) = priority else { return };
        if source.1.is_none() {
            match flow.listed {
                Some(listed) if listed >= priority => return,
                before => {
                    flow.listed = Some(priority);
                    before.inspect(|_| self.unlist(|other| other == source));
                }
            }
        }
        self.rings[usize::from(priority)].push_back((self.turn, source));
        self.listed += 1;
    }

    /// Some of the peer's memory may be free.
    fn unblock(&mut self) {
        std::mem::take(&mut self.blocked).into_iter().for_each(|source| self.list(source));
    }

    pub(super) fn set_credit(&mut self, link: LinkId, credit: u64) {
        if let Some(flow) = self.flows.get_mut(&link) {
            flow.credit = credit;
            self.list((link, None));
        }
    }

    /// Writes a message at once if nothing waits, and queues it otherwise.
    #[inline]
    pub(super) fn push(
        &mut self,
        link: LinkId,
        mut transfer: Box<Transfer>,
        writer: &mut Writer<'_>,
    ) -> Result<(), ApiMisuse> {
        let Some(flow) = self.flows.get_mut(&link) else { return Ok(()) };
        let len = transfer.message.len() as u64;
        let is_next = self.listed == 0
            && flow.waiting.is_empty()
            && flow.ahead.is_empty()
            && flow.delivered < flow.credit;
        if is_next && len <= writer.line.slice() && writer.line.has_room() {
            flow.deliver(link, &mut transfer, Body::Whole, writer)?;
            flow.delivered += 1;
            self.account.note_written(link, flow, len);
            return Ok(());
        }
        self.account.unwritten += len;
        flow.priorities[usize::from(transfer.priority.min(9))] += 1;
        flow.waiting.push_back((transfer, writer.line.now));
        self.list((link, None));
        Ok(())
    }

    /// Queues the bytes of a message whose transfer follows once they are written.
    pub(super) fn push_ahead(
        &mut self,
        link: LinkId,
        ahead: &Ahead,
        writer: &mut Writer<'_>,
    ) -> Result<(), ApiMisuse> {
        self.cancel_ahead(link, ahead.event, writer)?;
        let Some(flow) = self.flows.get_mut(&link) else { return Ok(()) };
        self.account.unwritten += ahead.message.len() as u64;
        flow.ahead.insert(ahead.event, Upload::new(ahead.message.bytes().clone(), ahead.priority.min(9)));
        self.list((link, Some(ahead.event)));
        Ok(())
    }

    pub(super) fn cancel_ahead(
        &mut self,
        link: LinkId,
        event: u64,
        writer: &mut Writer<'_>,
    ) -> Result<(), ApiMisuse> {
        let Some(upload) = self.flows.get_mut(&link).and_then(|flow| flow.ahead.remove(&event)) else {
            return Ok(());
        };
        self.account.unwritten -= (upload.bytes.len() - upload.written) as u64;
        self.account.release(&upload);
        self.unlist(|source| source == (link, Some(event)));
        self.blocked.retain(|source| *source != (link, Some(event)));
        self.unblock();
        if upload.is_begun { writer.put(link, event, Frame::Cancel) } else { Ok(()) }
    }

    /// Writes what waits, as far as the line has room. `Err` names a flow that can't go on.
    pub(super) fn write(&mut self, writer: &mut Writer<'_>) -> Result<(), (LinkId, ApiMisuse)> {
        while self.listed > 0 && writer.line.has_room() {
            self.turn += 1;
            let mut rings = self.rings.iter_mut().rev().filter(|ring| !ring.is_empty());
            let ring = match self.turn % OLDEST_EVERY {
                0 => rings.min_by_key(|ring| ring.front().map(|(turn, _)| *turn)),
                _ => rings.next(),
            };
            let Some((_, source)) = ring.and_then(VecDeque::pop_front) else { break };
            self.listed -= 1;
            let at_peer = (self.account.at_peer, self.account.uploading);
            let goes_on = match source {
                (link, None) => self.write_flow(link, writer),
                (link, Some(event)) => self.write_ahead(link, event, writer),
            };
            if goes_on.map_err(|error| (source.0, error))? {
                self.list(source);
            } else if !self.blocked.contains(&source) {
                self.blocked.push(source);
            }
            if self.account.at_peer < at_peer.0 || self.account.uploading < at_peer.1 {
                self.unblock();
            }
        }
        Ok(())
    }

    /// Writes a slice of a message that is sent ahead. Returns false if the peer has no memory for it.
    fn write_ahead(&mut self, link: LinkId, event: u64, writer: &mut Writer<'_>) -> Result<bool, ApiMisuse> {
        let Some(flow) = self.flows.get_mut(&link) else { return Ok(true) };
        let Some(upload) = flow.ahead.get_mut(&event) else { return Ok(true) };
        if !upload.is_begun && !self.peer.has_memory(self.account.at_peer, upload.weight()) {
            return Ok(false);
        }
        let bytes = writer.upload((link, event), upload, &mut flow.offers, &mut self.account)?;
        if upload.is_done() {
            writer.events.push((flow.attach, FlowEvent::SentAhead(event)));
        }
        // These bytes are not given yet, but the engine looks at the flow when it hears of them.
        self.account.unreported.1 += bytes;
        self.account.note_written(link, flow, 0);
        Ok(true)
    }

    /// Writes a slice of a flow. Returns false if the peer has no memory for its next message.
    fn write_flow(&mut self, link: LinkId, writer: &mut Writer<'_>) -> Result<bool, ApiMisuse> {
        let Some(flow) = self.flows.get_mut(&link) else { return Ok(true) };
        flow.listed = None;
        while writer.line.has_room()
            && (flow.delivered < flow.credit || flow.upload.is_some())
            && let Some((mut transfer, since)) = flow.waiting.pop_front()
        {
            let waited = u32::try_from(writer.line.now - since).unwrap_or(u32::MAX);
            let has_expired = transfer.ttl_ms.is_some_and(|ms| ms <= waited);
            // The peer takes 0 for no limit.
            transfer.ttl_ms = transfer.ttl_ms.map(|ms| ms.saturating_sub(waited).max(1));
            let step = if has_expired && flow.upload.is_some() {
                flow.give_up(link, &transfer, &mut self.account, writer)
            } else {
                flow.advance(link, &mut transfer, (&self.peer, &mut self.account), writer)
            };
            if matches!(step, Ok(Step::Done)) {
                flow.delivered += 1;
                flow.priorities[usize::from(transfer.priority.min(9))] -= 1;
                continue;
            }
            flow.waiting.push_front((transfer, writer.line.now));
            return Ok(step? == Step::Part);
        }
        Ok(true)
    }
}

impl PeerLimits {
    const fn has_memory(&self, used: u64, weight: u64) -> bool {
        weight == 0 || used == 0 || used + weight <= self.partial_bytes
    }
}

/// How far a turn has brought the first message of a flow.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Done,
    Part,
    /// The peer has no memory for it.
    Blocked,
}

impl Outflow {
    /// Stops writing the parts of the first message, which has expired.
    fn give_up(
        &mut self,
        link: LinkId,
        transfer: &Transfer,
        account: &mut Account,
        writer: &mut Writer<'_>,
    ) -> Result<Step, ApiMisuse> {
        writer.put(link, transfer.event, Frame::Cancel)?;
        let delivery = writer.skip_delivery(link)?;
        writer.events.push((self.attach, FlowEvent::Expired(delivery)));
        if let Some(upload) = self.upload.take() {
            let left = (upload.bytes.len() - upload.written) as u64;
            account.unwritten -= left;
            account.release(&upload);
            account.note_written(link, self, left);
        }
        Ok(Step::Done)
    }

    /// Writes the first message, or a slice of it.
    fn advance(
        &mut self,
        link: LinkId,
        transfer: &mut Transfer,
        (peer, account): (&PeerLimits, &mut Account),
        writer: &mut Writer<'_>,
    ) -> Result<Step, ApiMisuse> {
        let (len, event) = (transfer.message.len() as u64, transfer.event);
        if let Some(ahead) = self.ahead.remove(&event) {
            account.unwritten -= (ahead.bytes.len() - ahead.written) as u64;
            if ahead.is_done() && ahead.content == Some(Content::of(transfer.message.bytes())) {
                account.unwritten -= len;
                account.note_written(link, self, len);
                self.upload = Some(ahead);
            } else {
                account.release(&ahead);
                writer.put(link, event, Frame::Cancel)?;
            }
        }
        if self.upload.is_none() {
            let upload = Upload::new(transfer.message.bytes().clone(), transfer.priority);
            let is_sliced = len > writer.line.slice();
            // Messages that were sent ahead wait for transfers behind this one, so it can't wait for their memory.
            if is_sliced && account.uploading > 0 && !peer.has_memory(account.at_peer, upload.weight()) {
                return Ok(Step::Blocked);
            }
            if !is_sliced {
                self.deliver(link, transfer, Body::Whole, writer)?;
                account.unwritten -= len;
                account.note_written(link, self, len);
                return Ok(Step::Done);
            }
            self.upload = Some(upload);
        }
        if let Some(upload) = self.upload.as_mut().filter(|upload| !upload.is_done()) {
            let bytes = writer.upload((link, event), upload, &mut self.offers, account)?;
            account.note_written(link, self, bytes);
        }
        if !self.upload.as_ref().is_some_and(Upload::is_done) {
            return Ok(Step::Part);
        }
        if !self.deliver(link, transfer, Body::Parts, writer)? {
            writer.put(link, event, Frame::Cancel)?;
        }
        self.upload.take().inspect(|upload| account.release(upload));
        Ok(Step::Done)
    }
}
