//! Messages for ActiveMQ. Each asks for a response, and leaves its queue when that has come.

use super::announce::is_plain;
use super::demand::Demand;
use super::inflow::{OF_ORIGIN, TOPICS};
use super::{Line, PATH, path_of};
use crate::destination::is_pattern;
use crate::message::delivered;
use postroad_engine_api::{Annotations, Command, Delivery, FlowAttach, FlowEvent, LinkNo, Transfer};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::escaped_queue;
use postroad_model::id::{BrokerId, Origin, digest};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::transit::{Carried, FlowAnswer, FlowRequest};
use postroad_network::temporary_key;
use postroad_openwire::{Destination, Message, MessageId, MessageKind, ProducerId, Structure, Throwable};
use std::collections::{BTreeMap, BTreeSet};

/// Milliseconds without a response after which operators are told.
const STALLED_MS: u64 = 5_000;
/// Messages of which the refusals are counted.
const MAX_COUNTED: usize = 10_000;

#[derive(Debug, Default)]
struct Outflow {
    /// The queue, or the store of publications; `None` if each message names its destination.
    target: Option<String>,
    /// A join has named a topic or a channel.
    is_topic: bool,
    /// Deliveries that were sent, and those that have their outcome.
    sent: u64,
    answered: u64,
    /// Ranges of deliveries of which the engine has yet to hear that ActiveMQ has them.
    accepted: Vec<(u64, u64)>,
    /// The flow ends for this reason when all its messages have their responses. Then none is sent twice.
    refused: Option<String>,
    /// Since when it waits for a response.
    since: u64,
}

#[derive(Debug)]
struct Sent {
    attach: FlowAttach,
    delivery: u64,
    /// The same at each try.
    identity: u64,
    is_reply: bool,
}

/// All flows to ActiveMQ.
#[derive(Debug, Default)]
pub(super) struct Outflows {
    flows: BTreeMap<FlowAttach, Outflow>,
    /// By the number of its command.
    unanswered: BTreeMap<i32, Sent>,
    due: BTreeSet<FlowAttach>,
    /// How often each message was refused.
    refusals: BTreeMap<u64, u32>,
}

/// An error of ActiveMQ, for people.
pub(crate) fn text_of(error: &Throwable) -> String {
    let text = error.message.as_ref().or(error.class.as_ref()).map_or("no reason given", |text| text);
    text.lines().next().unwrap_or_default().chars().take(300).collect()
}

fn report(line: &mut Line, attach: FlowAttach, event: FlowEvent) {
    line.commands.push(Command::Flow { conn: line.conn, attach, event });
}

impl Outflow {
    fn accept(&mut self, delivery: u64) {
        match self.accepted.last_mut() {
            Some((_, last)) if *last + 1 == delivery => *last = delivery,
            _ => self.accepted.push((delivery, delivery)),
        }
    }

    fn is_of_one_queue(&self) -> bool {
        self.target.as_ref().is_some_and(|target| target != TOPICS)
    }
}

impl Outflows {
    pub(super) fn attach(
        &mut self,
        line: &mut Line,
        demand: &Demand,
        attach: FlowAttach,
        request: &FlowRequest,
    ) {
        report(line, attach, FlowEvent::Attached { answer: FlowAnswer::default(), max_message_size: 0 });
        let address = request.target.as_deref().and_then(|target| Address::parse(target, None).ok());
        let is_topic =
            address.as_ref().is_some_and(|address| address.kind.is_some_and(|kind| kind != Kind::Queue));
        let mut flow =
            Outflow { target: address.map(|address| address.name), is_topic, ..Outflow::default() };
        let queue = flow.target.clone().filter(|_| flow.is_of_one_queue()).map(|name| Destination {
            name: if is_topic { name } else { demand.name_there(&name) },
            is_topic,
            is_temporary: false,
        });
        flow.refused = queue.and_then(|queue| check(line, &queue).err()).map(|refusal| refusal.message);
        self.flows.insert(attach, flow);
        self.due.insert(attach);
    }

    pub(super) fn detach(&mut self, attach: FlowAttach) {
        self.flows.remove(&attach);
        self.unanswered.retain(|_, sent| sent.attach != attach);
    }

    pub(super) fn transfer(&mut self, line: &mut Line, demand: &Demand, transfer: &Transfer) {
        let attach = transfer.attach;
        let Some(flow) = self.flows.get_mut(&attach).filter(|flow| flow.refused.is_none()) else { return };
        let delivery = flow.sent;
        if flow.sent == flow.answered {
            flow.since = line.now_ms;
        }
        flow.sent += 1;
        match destination_of(line, demand, flow, transfer) {
            Ok(Some(to)) => {
                let (kind, message) = forwarded(line, demand, transfer, &to);
                let (command, identity) =
                    (message.head.id, message.id.as_ref().map_or(0, crate::message::identity));
                if line.frames.push_within(&Structure::Message(kind, Box::new(message)), line.site.max_frame)
                {
                    self.unanswered
                        .insert(command, Sent { attach, delivery, identity, is_reply: to.is_temporary });
                    return;
                }
                report(line, attach, FlowEvent::TooLarge { delivery, limit: line.site.max_frame as u64 });
            }
            Ok(None) => flow.accept(delivery),
            Err(refusal) => report(line, attach, FlowEvent::Refused { delivery, refusal: Box::new(refusal) }),
        }
        flow.answered += 1;
        self.due.insert(attach);
    }

    /// ActiveMQ has answered a command.
    pub(super) fn answered(&mut self, line: &mut Line, command: i32, error: Option<&Throwable>) {
        let Some(Sent { attach, delivery, identity, is_reply }) = self.unanswered.remove(&command) else {
            return;
        };
        let Some(flow) = self.flows.get_mut(&attach) else { return };
        (flow.answered, flow.since) = (flow.answered + 1, line.now_ms);
        self.due.insert(attach);
        let Some(error) = error else { return flow.accept(delivery) };
        let (class, text) =
            (error.class.as_deref().unwrap_or_default(), format!("ActiveMQ reports: {}", text_of(error)));
        let is_full = class.ends_with("ResourceAllocationException");
        // A right or room that is missing holds up its own queue, and may come. Other flows carry many destinations.
        let code = match class {
            _ if class.ends_with("SecurityException") => {
                (!flow.is_of_one_queue()).then_some(Code::NotAuthorized)
            }
            _ if is_full && flow.is_of_one_queue() => None,
            _ if is_reply && !is_full => Some(Code::TempGone),
            _ => {
                if self.refusals.len() >= MAX_COUNTED {
                    self.refusals.clear();
                }
                let count = self.refusals.entry(identity).or_default();
                *count += 1;
                (*count > line.settings.message_retry_count).then_some(if is_full {
                    Code::QueueFull
                } else {
                    Code::BadMessage
                })
            }
        };
        match code {
            Some(code) => report(
                line,
                attach,
                FlowEvent::Refused {
                    delivery,
                    refusal: Box::new(Refusal::new(code, line.site.name.clone(), text)),
                },
            ),
            None if flow.refused.is_none() => {
                flow.refused = Some(text);
                report(line, attach, FlowEvent::Credit(flow.sent));
            }
            None => {}
        }
    }

    /// Tells the engine of outcomes, and gives it credit.
    pub(super) fn report(&mut self, line: &mut Line) {
        for attach in std::mem::take(&mut self.due) {
            let Some(flow) = self.flows.get_mut(&attach) else { continue };
            for (first, last) in flow.accepted.drain(..) {
                report(line, attach, FlowEvent::Accepted { first, last });
            }
            match flow.refused.clone() {
                None => {
                    report(
                        line,
                        attach,
                        FlowEvent::Credit(flow.answered + u64::from(line.settings.prefetch)),
                    );
                }
                Some(reason) if flow.answered == flow.sent => {
                    self.flows.remove(&attach);
                    report(line, attach, FlowEvent::Ended { reason });
                }
                Some(_) => {}
            }
        }
    }

    /// The reasons why messages wait here.
    pub(super) fn reasons(&self, now_ms: u64) -> impl Iterator<Item = String> {
        let stalled = self
            .flows
            .values()
            .filter(move |flow| flow.answered < flow.sent && now_ms >= flow.since + STALLED_MS);
        stalled.map(|flow| match &flow.target {
            Some(queue) if flow.is_of_one_queue() => {
                format!("ActiveMQ is not confirming messages for '{}': it may be full", shorten(queue))
            }
            _ => "ActiveMQ is not confirming publications or replies: it may be full".to_owned(),
        })
    }
}

/// Refuses a destination that ActiveMQ would take for another one, or that its connector stops.
fn check(line: &Line, to: &Destination) -> Result<(), Refusal> {
    let name = || shorten(&to.name);
    if !is_plain(&to.name) || is_pattern(&to.name) {
        return Err(Refusal::new(
            Code::BadName,
            name(),
            format!("'{}' is not a valid ActiveMQ destination name", name()),
        ));
    }
    if !line.site.takes || !line.site.terms.admits(to) {
        return Err(Refusal::new(
            Code::NotAuthorized,
            name(),
            format!("the ActiveMQ network connector excludes '{}'", name()),
        ));
    }
    Ok(())
}

/// The destination of a message at ActiveMQ. `None` for a publication that is not to go there.
fn destination_of(
    line: &mut Line,
    demand: &Demand,
    flow: &Outflow,
    transfer: &Transfer,
) -> Result<Option<Destination>, Refusal> {
    let transit = transfer.carried.transit.as_deref();
    let addressed = transit.and_then(|transit| transit.destination.as_ref());
    if let Some(topic) = transfer
        .carried
        .topic
        .as_ref()
        .filter(|_| flow.target.as_deref().or(addressed.map(|to| &*to.store)) == Some(TOPICS))
    {
        let (to, path) = (
            Destination { name: topic.clone(), is_topic: true, is_temporary: false },
            transit.map_or(&[][..], |it| &it.path),
        );
        let limits = [line.site.terms.message_ttl, u8::try_from(line.settings.message_ttl).ok()];
        let is_too_far = limits.into_iter().flatten().any(|hops| path.len() > usize::from(hops));
        let has_been_there = path.iter().any(|broker| broker.is_same_site(line.site.id));
        return Ok((!is_too_far && !has_been_there && check(line, &to).is_ok()).then_some(to));
    }
    let mut to = match (&flow.target, addressed) {
        (Some(queue), _) if flow.is_of_one_queue() && !flow.is_topic => {
            line.config.destination_of(&demand.name_there(queue), false)
        }
        (Some(topic), _) if flow.is_of_one_queue() => line.config.destination_of(topic, true),
        (_, Some(to)) if to.broker == line.site.name => line.config.as_written(&to.store, flow.is_topic),
        _ => {
            return Err(Refusal::new(
                Code::UnknownBroker,
                line.site.name.clone(),
                "ActiveMQ can't forward messages that are addressed to a specific broker",
            ));
        }
    };
    if to.is_temporary {
        let key = temporary_key(&to.name, true);
        to.is_topic = transfer.message.is_to_topic() || line.network.has_own(&key);
    }
    check(line, &to).map(|()| Some(to))
}

/// The virtual topic of a queue's message, if ActiveMQ also gets the publication for its subscribers. It then copies that into the
/// queue itself, and keeps one of two copies that have the same id.
/// A peer that drops repeated numbers would drop the publication itself.
fn copied_by_peer(line: &Line, demand: &Demand, carried: &Carried, to: &Destination) -> Option<Destination> {
    let name = carried.topic.as_ref().filter(|topic| !to.is_topic && to.name.ends_with(*topic))?;
    let topic = Destination { name: name.clone(), is_topic: true, is_temporary: false };
    let is_copied = to.name.len() > name.len()
        && !line.site.terms.drops_lower_numbers
        && !carried.transit.iter().flat_map(|it| &it.path).any(|broker| broker.is_foreign())
        && check(line, &topic).is_ok()
        && demand.has_subscriber(name);
    is_copied.then_some(topic)
}

/// The topic and the origin of the publication whose id a queue's message gets.
fn publication_of(
    line: &Line,
    demand: &Demand,
    transfer: &Transfer,
    to: &Destination,
) -> Option<(Destination, Origin)> {
    let topic = copied_by_peer(line, demand, &transfer.carried, to)?;
    let own = transfer.carried.origin.filter(|_| transfer.message.is_single_of_openwire());
    Some((topic, transfer.carried.provenance.copied_publication().or(own)?))
}

/// The destination to which a queue's message was sent, if a join has copied it from there. ActiveMQ's selectors read that as
/// `JMSDestination`, as ours do.
fn sent_to(transfer: &Transfer, queue: &Destination) -> Option<Destination> {
    let name = transfer.message.to().filter(|name| is_plain(name) && !name.contains(['@', ':']))?;
    let is_topic = transfer.message.is_to_topic();
    let is_other = is_topic || escaped_queue(name) != escaped_queue(&queue.name);
    (is_other && !queue.is_topic && !queue.is_temporary).then(|| Destination {
        name: name.to_owned(),
        is_topic,
        is_temporary: false,
    })
}

/// The expiry time at ActiveMQ. The queue may have given the message a shorter life than its producer did.
fn expiration(line: &Line, ttl_ms: Option<u32>, of_producer: i64) -> i64 {
    let Some(ttl) = ttl_ms.filter(|ttl| *ttl < u32::MAX) else { return of_producer };
    let end = (line.wall_lead + line.now_ms + u64::from(ttl)).cast_signed();
    if (1..end + 5_000).contains(&of_producer) { of_producer } else { end }
}

/// The message as a network connector sends it.
fn forwarded(
    line: &mut Line,
    demand: &Demand,
    transfer: &Transfer,
    to: &Destination,
) -> (MessageKind, Message) {
    let Transfer { durable, priority, ttl_ms, ref carried, .. } = *transfer;
    let delivery = Delivery {
        conn: transfer.conn,
        link: LinkNo(0),
        tag: 0,
        event: transfer.number,
        message: transfer.message.clone(),
        durable,
        priority,
        ttl_ms,
        delivery_count: carried.failed,
        failed_attempts: carried.failed_attempts(),
        first_acquirer: false,
        settled: false,
        annotations: Annotations {
            dead: carried.failure.clone().map(|failure| Box::new((*failure).into())),
            ..Annotations::default()
        },
        source: None,
    };
    let (kind, mut message) = delivered(&delivery, to, 0, &line.config);
    message.original_destination = message.original_destination.or_else(|| sent_to(transfer, to));
    let publication = publication_of(line, demand, transfer, to);
    let (identified_as, origin) = publication.as_ref().map_or((to, carried.origin), |it| (&it.0, Some(it.1)));
    // ActiveMQ confirms and drops a message whose id it knows. A message that comes back to it has a new origin, and a repeat has
    // the old one. Only a publication keeps the id that its producer made: copies of it may come over other ways.
    if let (Some(id), Some(origin)) = (&mut message.id, origin)
        && (!identified_as.is_topic
            || to.is_temporary
            || !transfer.message.is_single_of_openwire()
            || id.producer.as_ref().is_some_and(|it| it.connection.as_deref() == Some("ID:postroad")))
    {
        let own = || {
            let producer = id.producer.as_ref().filter(|_| transfer.message.is_single_of_openwire())?;
            Some(format!("{}:{}", crate::message::id_text(producer), id.sequence))
        };
        let connection = Some(format!("{OF_ORIGIN}{:032x}", u128::from_be_bytes(origin.store.0)));
        // Some settings make ActiveMQ drop a message that a later one of its producer has overtaken.
        let session =
            if line.site.terms.drops_lower_numbers { origin.event.cast_signed() } else { priority.into() };
        let producer = Some(ProducerId {
            connection,
            session,
            value: (digest(&[identified_as.name.as_bytes()]) >> 1).cast_signed(),
        });
        *id = MessageId {
            text: id.text.clone().or_else(own),
            producer,
            sequence: origin.event.cast_signed(),
            broker_sequence: 0,
        };
    }
    message.expiration = expiration(line, ttl_ms, message.expiration);
    // ActiveMQ finds the way of a reply by demand (RPL-1).
    if let Some(reply_to) = message.reply_to.as_mut().filter(|it| it.is_temporary || !it.is_topic) {
        reply_to.name.truncate(reply_to.name.find('@').unwrap_or(reply_to.name.len()));
    }
    let said = transfer.message.annotation(PATH).and_then(|path| path.as_str()).unwrap_or_default();
    let known_as = |broker: &BrokerId| match broker.is_foreign() {
        true => {
            said.split('\n').find(|site| BrokerId::foreign(site, "").is_same_site(*broker)).map(str::to_owned)
        }
        false if *broker == line.own => Some(line.config.broker.clone()),
        false => line.network.name(*broker).map(ToString::to_string),
    };
    let passed = carried.transit.iter().flat_map(|transit| &transit.path);
    message.broker_path =
        path_of(passed.map(|broker| known_as(broker).unwrap_or_else(|| broker.to_string())));
    message.producer =
        Some(ProducerId { connection: Some(line.site.connection.clone()), session: 1, value: 1 });
    message.head = line.next_head(true);
    (kind, message)
}
