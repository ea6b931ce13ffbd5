//! Several brokers without a world, and lines between them that drop, stall and bring old frames.

use super::broker::{Broker, LINKS_FROM};
use crate::command::{Arriving, Call, ConnId, FlowAttach, FlowEvent, LinkNo, Neighbour, ProducerKey};
use crate::effect::{Effect, Publication, Transfer};
use crate::{Command, Engine};
use bytes::Bytes;
use postroad_model::definition::{Definition, LinkSettings};
use postroad_model::message::Incoming;
use postroad_model::report::ReportOptions;
use postroad_model::settings::BrokerSettings;
use postroad_model::transit::{FlowAnswer, FlowRequest, Hello};
use postroad_record::{MadeBy, Record};
use std::collections::{BTreeMap, VecDeque};

/// What crosses a line.
#[derive(Debug)]
enum Frame {
    Hello(Box<Hello>),
    Refused(String),
    Attach(FlowAttach, Box<FlowRequest>),
    Opened(FlowAttach, FlowAnswer),
    Credit(FlowAttach, u64),
    Transfers(Vec<Transfer>),
    Accepted(FlowAttach, u64, u64),
    Ended(FlowAttach, String),
    Detached(FlowAttach, bool),
    Said(Bytes),
}

/// One end of a line, at one broker.
#[derive(Debug, Default)]
struct End {
    broker: usize,
    conn: u64,
    /// What it has sent, and the other end has not read.
    sent: VecDeque<Frame>,
    /// Flows of the other end: their links here, and the producers behind them.
    links: BTreeMap<u32, FlowAttach>,
    producers: BTreeMap<FlowAttach, ProducerKey>,
    next_link: u32,
    /// Deliveries that came on each flow.
    received: BTreeMap<FlowAttach, u64>,
    /// This broker knows that the line is gone.
    lost: bool,
}

#[derive(Debug)]
struct Line {
    call: Call,
    ends: [End; 2],
}

/// Brokers and their lines.
pub(super) struct Network {
    pub(super) brokers: Vec<Broker>,
    lines: Vec<Line>,
    next_conn: u64,
    /// Callers log in as the users with their names; else all as `link`.
    pub(super) own_users: bool,
    /// No call is answered.
    pub(super) apart: bool,
    /// No call between these two brokers is answered.
    pub(super) barred: Option<[usize; 2]>,
    /// No call from or to this broker is answered.
    pub(super) down: Option<usize>,
    /// Nor from or to this second one.
    pub(super) also_down: Option<usize>,
    /// The messages that this broker gives away wait here, as behind a long backlog.
    pub(super) stalled: Option<usize>,
    /// So do its words about the network.
    pub(super) is_mute: bool,
    pub(super) held: Vec<(usize, Effect)>,
    /// Messages about the network that were sent so far, and all other frames.
    pub(super) said: usize,
    pub(super) sent: usize,
    /// The bytes of those messages about the network.
    pub(super) said_bytes: usize,
    /// How often one end of a flow looked like an old copy to the other.
    pub(super) regressed: usize,
}

impl Network {
    /// Brokers with these names.
    pub(super) fn new(names: &[&str]) -> Self {
        Self::with_leaves(names, names.len())
    }

    /// The same, where the brokers behind the first `routers` are leaves.
    pub(super) fn with_leaves(names: &[&str], routers: usize) -> Self {
        let broker = |(salt, name): (u16, &&str)| {
            let leaf = usize::from(salt) > routers;
            let settings = BrokerSettings { name: (*name).to_owned(), leaf, ..BrokerSettings::default() };
            Broker::salted(settings, salt)
        };
        let brokers = (1..).zip(names).map(broker).collect();
        Self {
            brokers,
            lines: Vec::new(),
            next_conn: LINKS_FROM,
            own_users: false,
            apart: false,
            barred: None,
            down: None,
            also_down: None,
            stalled: None,
            is_mute: false,
            held: Vec::new(),
            said: 0,
            said_bytes: 0,
            sent: 0,
            regressed: 0,
        }
    }

    /// Defines a link.
    pub(super) fn link(&mut self, from: usize, name: &str, to: usize, settings: LinkSettings) {
        let address = vec![format!("amqp://broker{to}")];
        let settings = LinkSettings { address, ..settings };
        let definition = Definition::Link(Box::new(settings));
        let broker = &mut self.brokers[from];
        let record = Record::Defined { name: name.to_owned(), definition, made_by: MadeBy::Operator };
        broker.engine.broker.storage.record(record, true);
        broker.engine.broker.storage.work.commit();
        broker.run();
    }

    /// Lets everything happen that can happen at once.
    pub(super) fn settle(&mut self) {
        for _ in 0..100_000 {
            if !self.step_all() {
                return;
            }
        }
        panic!("the network never comes to rest");
    }

    /// Does something at a broker. If a leaf holds the command back, it is done again after the hubs have answered.
    pub(super) fn patiently<T>(&mut self, broker: usize, act: impl Fn(&mut Broker) -> T) -> T {
        let first = act(&mut self.brokers[broker]);
        if !std::mem::take(&mut self.brokers[broker].has_held_back) {
            return first;
        }
        self.settle();
        let second = act(&mut self.brokers[broker]);
        assert!(!self.brokers[broker].has_held_back, "the hubs do not answer");
        second
    }

    /// Lets each frame cross one link; whether anything happened.
    pub(super) fn step_all(&mut self) -> bool {
        let mut moved = false;
        for broker in 0..self.brokers.len() {
            self.brokers[broker].run();
            moved |= self.carry_out(broker);
        }
        for line in 0..self.lines.len() {
            for end in 0..2 {
                moved |= self.read(line, end, usize::MAX);
            }
        }
        moved
    }

    /// Time passes at all brokers.
    pub(super) fn wait(&mut self, ms: u64) {
        for broker in &mut self.brokers {
            broker.wait(ms);
        }
    }

    /// Does what a broker asks of the world about links.
    pub(super) fn carry_out(&mut self, broker: usize) -> bool {
        let held = self.held.extract_if(.., |(of, _)| *of == broker && self.stalled != Some(broker));
        let mut effects: Vec<Effect> = held.map(|(_, effect)| effect).collect();
        effects.extend(self.brokers[broker].linked.drain(..));
        let moved = !effects.is_empty();
        for effect in effects {
            self.perform(broker, effect);
        }
        moved
    }

    fn perform(&mut self, broker: usize, effect: Effect) {
        match effect {
            Effect::Dial { call, settings, hello } => self.dial(broker, call, &settings, hello),
            Effect::Linked { conn, hello, .. } => {
                // Who called has said it already.
                if self.end_of(broker, conn).is_some_and(|(_, end)| end == 1) {
                    self.send(broker, conn, Frame::Hello(hello));
                }
            }
            Effect::ConnectRefused { conn, refusal } | Effect::HangUp { conn, refusal } => {
                self.send(broker, conn, Frame::Refused(refusal.message));
                if let Some((line, end)) = self.end_of(broker, conn) {
                    self.lines[line].ends[end].lost = true;
                }
            }
            Effect::AttachFlow { conn, attach, request } => {
                self.send(broker, conn, Frame::Attach(attach, request));
            }
            Effect::DetachFlow { conn, attach, forget } => {
                self.send(broker, conn, Frame::Detached(attach, forget));
            }
            Effect::Transfer(_) if self.stalled == Some(broker) => self.held.push((broker, effect)),
            Effect::SendControl { .. } if self.stalled == Some(broker) && self.is_mute => {
                self.held.push((broker, effect));
            }
            Effect::Transfer(transfer) => self.send(broker, transfer.conn, Frame::Transfers(vec![*transfer])),
            Effect::SendControl { conn, words } => {
                self.said_bytes += words.len();
                self.send(broker, conn, Frame::Said(words));
            }
            Effect::FlowOpened { conn, link, producer, answer, credit, .. } => {
                let Some((line, end)) = self.end_of(broker, conn) else { return };
                let end = &mut self.lines[line].ends[end];
                let Some(&attach) = end.links.get(&link.0) else { return };
                end.producers.insert(attach, producer);
                end.sent.push_back(Frame::Opened(attach, answer));
                end.sent.push_back(Frame::Credit(attach, credit));
            }
            Effect::ProducerCredit { conn, link, limit } => {
                self.tell(broker, conn, link, |attach| Frame::Credit(attach, limit));
            }
            Effect::Published { conn, link, first, last, outcome: Publication::Accepted } => {
                self.tell(broker, conn, link, |attach| Frame::Accepted(attach, first, last));
            }
            Effect::LinkRefused { conn, link, refusal } | Effect::DetachLink { conn, link, refusal } => {
                self.tell(broker, conn, link, |attach| Frame::Ended(attach, refusal.message));
                if let Some((line, end)) = self.end_of(broker, conn) {
                    let end = &mut self.lines[line].ends[end];
                    if let Some(attach) = end.links.remove(&link.0) {
                        end.producers.remove(&attach);
                    }
                }
            }
            Effect::LinkClosed { .. } => {}
            other => panic!("a link has no {other:?}"),
        }
    }

    pub(super) fn is_down(&self, broker: usize) -> bool {
        [self.down, self.also_down].contains(&Some(broker))
    }

    fn dial(&mut self, broker: usize, call: Call, settings: &LinkSettings, hello: Box<Hello>) {
        let to: usize = settings.address[0].trim_start_matches("amqp://broker").parse().unwrap();
        let is_down = [broker, to].into_iter().any(|end| self.is_down(end));
        if self.apart
            || is_down
            || self.barred.is_some_and(|pair| pair.contains(&broker) && pair.contains(&to))
        {
            let reason = "no route to host".to_owned();
            return self.brokers[broker].send(Command::CallFailed { call, reason });
        }
        let mut end = |broker| {
            self.next_conn += 1;
            End { broker, conn: self.next_conn, ..End::default() }
        };
        let mut line = Line { call, ends: [end(broker), end(to)] };
        line.ends[0].sent.push_back(Frame::Hello(hello));
        self.lines.push(line);
    }

    fn end_of(&self, broker: usize, conn: ConnId) -> Option<(usize, usize)> {
        // Lines stay in the order of their connections' numbers.
        let line = self.lines.partition_point(|line| line.ends[1].conn < conn.0);
        let end =
            self.lines.get(line)?.ends.iter().position(|end| (end.broker, end.conn) == (broker, conn.0))?;
        Some((line, end))
    }

    fn send(&mut self, broker: usize, conn: ConnId, frame: Frame) {
        *(if matches!(frame, Frame::Said(_)) { &mut self.said } else { &mut self.sent }) += 1;
        if let Some((line, end)) =
            self.end_of(broker, conn).filter(|&(line, end)| !self.lines[line].ends[end].lost)
        {
            self.lines[line].ends[end].sent.push_back(frame);
        }
    }

    fn tell(&mut self, broker: usize, conn: ConnId, link: LinkNo, frame: impl FnOnce(FlowAttach) -> Frame) {
        let Some((line, end)) = self.end_of(broker, conn) else { return };
        let end = &mut self.lines[line].ends[end];
        if let Some(&attach) = end.links.get(&link.0).filter(|_| !end.lost) {
            end.sent.push_back(frame(attach));
        }
    }

    /// How many lines there are that somebody still holds for sound.
    pub(super) fn lines(&self) -> usize {
        self.lines.len()
    }

    /// A broker learns that a line is gone; what the other end sent on it may still come.
    pub(super) fn lose(&mut self, line: usize, end: usize) {
        let Some(state) = self.lines.get_mut(line).map(|line| &mut line.ends[end]) else { return };
        if !std::mem::replace(&mut state.lost, true) {
            let (broker, conn) = (state.broker, ConnId(state.conn));
            self.brokers[broker].send(Command::LinkLost { conn, reason: "the line was cut".into() });
            self.brokers[broker].send(Command::Disconnect { conn });
            let call = self.lines[line].call.clone();
            if end == 0 {
                self.brokers[broker].send(Command::CallFailed { call, reason: "the line was cut".into() });
            }
        }
    }

    /// Cuts every line at both ends; nothing that was under way arrives.
    pub(super) fn cut(&mut self) {
        self.cut_at(&[]);
    }

    /// The same for the lines that have each of these brokers at an end.
    pub(super) fn cut_at(&mut self, brokers: &[usize]) {
        let is_meant =
            |line: &Line| brokers.iter().all(|broker| line.ends.iter().any(|end| end.broker == *broker));
        for line in 0..self.lines.len() {
            if is_meant(&self.lines[line]) {
                self.lines[line].ends[0].sent.clear();
                self.lines[line].ends[1].sent.clear();
                self.lose(line, 0);
                self.lose(line, 1);
            }
        }
        self.lines.retain(|line| !is_meant(line));
    }

    /// The lines between two brokers fail, and only the first one notices.
    pub(super) fn cut_noticed_by(&mut self, [first, other]: [usize; 2]) {
        for line in 0..self.lines.len() {
            let ends = &mut self.lines[line].ends;
            if let Some(end) = (0..2).find(|end| (ends[*end].broker, ends[1 - end].broker) == (first, other))
            {
                ends.iter_mut().for_each(|end| end.sent.clear());
                self.lose(line, end);
            }
        }
    }

    /// A broker dies: what is not on its disk is gone, and nobody reads its ends of the lines any more.
    pub(super) fn crash(&mut self, broker: usize) {
        self.brokers[broker].linked.clear();
        for end in self.lines.iter_mut().flat_map(|line| &mut line.ends).filter(|end| end.broker == broker) {
            end.lost = true;
        }
        self.brokers[broker].crash();
    }

    /// One end reads up to `frames` of what the other one has sent.
    pub(super) fn read(&mut self, line: usize, end: usize, frames: usize) -> bool {
        let sent = &mut self.lines[line].ends[1 - end].sent;
        let mut frames: VecDeque<Frame> = sent.drain(..frames.min(sent.len())).collect();
        let any = !frames.is_empty();
        while let Some(mut frame) = frames.pop_front() {
            // An adapter hands over the messages of one read together.
            while let (Frame::Transfers(run), Some(Frame::Transfers(next))) = (&mut frame, frames.front_mut())
                && run[0].attach == next[0].attach
            {
                run.append(next);
                frames.pop_front();
            }
            if !self.lines[line].ends[end].lost {
                self.take(line, end, frame);
            }
        }
        any
    }

    fn take(&mut self, line: usize, at: usize, frame: Frame) {
        if let Frame::Detached(..) = frame {
            // An adapter waits for the answer to an attach before it detaches.
            self.carry_out(self.lines[line].ends[at].broker);
        }
        let call = self.lines[line].call.clone();
        let end = &mut self.lines[line].ends[at];
        let (broker, conn) = (end.broker, ConnId(end.conn));
        let flow = |attach, event| Command::Flow { conn, attach, event };
        let command = match frame {
            Frame::Hello(hello) => {
                let neighbour = Neighbour {
                    user: if self.own_users { hello.name.clone() } else { "link".into() },
                    hello: *hello,
                    speaks_for: None,
                    address: "10.0.0.9:1".into(),
                    call: (at == 0).then_some(call),
                };
                Command::Link { conn, neighbour: Box::new(neighbour) }
            }
            Frame::Refused(reason) => {
                if at == 0 {
                    self.brokers[broker].send(Command::CallFailed { call, reason: reason.clone() });
                }
                self.brokers[broker].send(Command::LinkLost { conn, reason });
                self.lines[line].ends[at].lost = true;
                Command::Disconnect { conn }
            }
            Frame::Attach(attach, request) => {
                end.next_link += 1;
                end.links.insert(end.next_link, attach);
                Command::OpenFlow { conn, link: LinkNo(end.next_link), request }
            }
            Frame::Transfers(run) => {
                let Some(&producer) = end.producers.get(&run[0].attach) else { return };
                let received = end.received.entry(run[0].attach).or_default();
                let first = std::mem::replace(received, *received + run.len() as u64);
                Command::Arrive { producer, messages: (first..).zip(run).map(arriving).collect() }
            }
            Frame::Detached(attach, forget) => {
                let Some(producer) = end.producers.remove(&attach) else { return };
                end.links.retain(|_, of| *of != attach);
                if forget { Command::ForgetFlow { producer } } else { Command::CloseProducer { producer } }
            }
            Frame::Said(words) => Command::ControlReceived { conn, words },
            Frame::Opened(attach, answer) => {
                let federation = &self.brokers[broker].engine.broker.storage.state.federation;
                let known = federation.outflow_of(attach);
                let regressed = known.is_some_and(|flow| !(flow.told..=flow.sent).contains(&answer.stored));
                self.regressed += usize::from(regressed);
                flow(attach, FlowEvent::Attached { answer, max_message_size: 0 })
            }
            Frame::Credit(attach, limit) => flow(attach, FlowEvent::Credit(limit)),
            Frame::Accepted(attach, first, last) => flow(attach, FlowEvent::Accepted { first, last }),
            Frame::Ended(attach, reason) => flow(attach, FlowEvent::Ended { reason }),
        };
        self.brokers[broker].send(command);
    }
}

/// A transfer as the receiving adapter hands it over.
fn arriving((tag, transfer): (u64, Transfer)) -> Arriving {
    let Transfer { number, stored, message, durable, priority, ttl_ms, carried, .. } = transfer;
    let message_id = message.message_id().and_then(|id| id.as_str().map(str::to_owned));
    let message = Incoming {
        message,
        durable,
        priority,
        ttl_ms,
        absolute_expiry: None,
        to: None,
        to_kind: None,
        message_id,
        delay: None,
        repeat: None,
        retain: false,
        report: ReportOptions::default(),
        is_unanswered: false,
        import: None,
        may_mean_topic: false,
        has_ineffective: false,
    };
    Arriving { tag, number, stored, message, carried, foreign: None }
}

/// How far a link has come, for people.
pub(super) fn state_of(engine: &Engine, link: &str) -> (&'static str, String) {
    let link = engine.broker.storage.state.federation.link(link).expect("the link is defined");
    (link.phase.as_str(), link.reason.clone())
}
