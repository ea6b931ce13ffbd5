//! Linked brokers whose disks are the only thing that takes time, so that a test can count the syncs that a client waits for.

use super::{Broker, message};
use postroad_engine::admin::Request;
use postroad_engine::{
    Arriving, Command, ConnId, ConsumerKey, ConsumerSpec, Effect, FlowAttach, FlowEvent, LinkNo, Neighbour,
    ProducerKey, ProducerTarget, Transfer,
};
use postroad_journal::{Batch, MemDisk};
use postroad_model::address::Address;
use postroad_model::definition::{Definition, LinkSettings};
use postroad_model::message::Incoming;
use postroad_model::transit::Hello;
use std::collections::{BTreeMap, VecDeque};

/// The route of the connection between the two brokers.
const LINK: u32 = 0;
/// Milliseconds that a sync takes.
const SYNC_MS: u64 = 20;

/// A broker with a writer like the real one: an idle disk begins an urgent sync at once, and other batches wait for the next.
pub(super) struct Node {
    pub(super) broker: Broker,
    pub(super) disk: MemDisk,
    syncing: Vec<Batch>,
    is_urgent: bool,
    /// Effects for clients.
    received: VecDeque<Effect>,
    link: Option<ConnId>,
    /// The neighbour's flows, each with its producer here and the messages that it has brought.
    inflows: BTreeMap<FlowAttach, (ProducerKey, u64)>,
}

/// One broker, or two with a link.
pub(super) struct Site {
    pub(super) nodes: Vec<Node>,
    /// Syncs in series that clients have waited for.
    pub(super) syncs: u64,
    call: Option<postroad_engine::Call>,
}

impl Node {
    fn start(name: &str) -> Self {
        let (disk, mut setup) = (MemDisk::new(), super::setup(u64::MAX, 1 << 20));
        (setup.broker.name, setup.seed, setup.twin) = (name.into(), [name.as_bytes()[0]; 16], None);
        let broker = Broker::open_with(&disk, setup).unwrap();
        let (syncing, received, inflows) = Default::default();
        Self { broker, disk, syncing, is_urgent: false, received, link: None, inflows }
    }

    /// One turn; gives the effects for the neighbour.
    fn turn(&mut self) -> Vec<Effect> {
        let broker = &mut self.broker;
        loop {
            while broker.engine.run(broker.now, 10) {}
            broker.engine.flush().unwrap();
            let wanted = broker.engine.take_loads();
            if wanted.is_empty() {
                break;
            }
            broker.engine.loaded(broker.now, crate::read_messages(&broker.reader, &wanted));
        }
        broker.batches.extend(broker.engine.take_batch());
        self.is_urgent = (self.is_urgent | broker.engine.take_urgency()) && !broker.batches.is_empty();
        if self.syncing.is_empty() && std::mem::take(&mut self.is_urgent) {
            self.syncing = std::mem::take(&mut broker.batches);
        }
        let mut linked = Vec::new();
        broker.engine.send_ready(|_, route, effects| match *route {
            LINK => linked.extend(effects),
            _ => self.received.extend(effects),
        });
        linked
    }

    fn end_sync(&mut self) {
        let broker = &mut self.broker;
        (broker.now.mono, broker.now.wall) = (broker.now.mono + SYNC_MS, broker.now.wall + SYNC_MS);
        // A disk that was idle begins with the deferred batches.
        self.is_urgent |= self.syncing.is_empty();
        broker.writer.write(&std::mem::take(&mut self.syncing)).unwrap();
        broker.engine.became_durable(broker.writer.sync().unwrap());
        while broker.keeper.work().unwrap() != postroad_journal::Work::Nothing {
            broker.engine.space().unwrap();
        }
    }
}

impl Site {
    pub(super) fn single() -> Self {
        Self { nodes: vec![Node::start("a")], syncs: 0, call: None }
    }

    /// Broker `a` with a link to broker `b`.
    pub(super) fn linked() -> Self {
        let mut site = Self { nodes: vec![Node::start("a"), Node::start("b")], syncs: 0, call: None };
        let settings = LinkSettings { address: vec!["amqp://b".into()], ..LinkSettings::default() };
        site.ask(
            0,
            Request::PutDefinition { name: "b".into(), definition: Definition::Link(Box::new(settings)) },
        );
        let dial = site.nodes[0].broker.engine.take_dials().pop().unwrap();
        site.call = Some(dial.call);
        site.greet(1, dial.hello);
        site.rest();
        site
    }

    pub(super) fn ask(&mut self, at: usize, request: Request) {
        let broker = &mut self.nodes[at].broker;
        broker.engine.ask(broker.now, Box::new(request));
        self.rest();
        self.nodes[at].broker.engine.take_reply().unwrap().result.unwrap();
    }

    /// Handles a command, and lets everything happen that needs no sync.
    pub(super) fn tell(&mut self, at: usize, command: Command) {
        let broker = &mut self.nodes[at].broker;
        broker.engine.handle(broker.now, command);
        self.carry();
    }

    /// Waits for the next effect for a client that `find` takes. Those before it are dropped.
    pub(super) fn wait<T>(&mut self, at: usize, mut find: impl FnMut(Effect) -> Option<T>) -> T {
        for _ in 0..100 {
            if let Some(found) =
                std::iter::from_fn(|| self.nodes[at].received.pop_front()).find_map(&mut find)
            {
                return found;
            }
            self.sync();
            self.syncs += 1;
        }
        panic!("the effect never comes");
    }

    /// Lets two seconds pass, in which the disks and the link finish their work.
    pub(super) fn rest(&mut self) {
        self.carry();
        (0..2_000 / SYNC_MS).for_each(|_| self.sync());
    }

    pub(super) fn producer(&mut self, at: usize, address: &str) -> (ConnId, ProducerKey) {
        let conn = self.nodes[at].broker.connect(1);
        let target = ProducerTarget::Address(Address::parse(address, None).unwrap());
        self.tell(at, Command::OpenProducer { conn, link: LinkNo(0), target: Box::new(target) });
        self.wait(at, |effect| match effect {
            Effect::ProducerOpened { producer, .. } => Some((conn, producer)),
            _ => None,
        })
    }

    pub(super) fn consumer(&mut self, at: usize, conn: ConnId, spec: ConsumerSpec) -> ConsumerKey {
        self.tell(at, Command::OpenConsumer { conn, link: LinkNo(1), spec: Box::new(spec) });
        self.wait(at, |effect| match effect {
            Effect::ConsumerOpened { consumer, .. } => Some(consumer),
            _ => None,
        })
    }

    fn sync(&mut self) {
        self.nodes.iter_mut().for_each(Node::end_sync);
        self.carry();
    }

    fn carry(&mut self) {
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for from in 0..self.nodes.len() {
                for effect in self.nodes[from].turn() {
                    self.cross(from, effect);
                    has_moved = true;
                }
            }
        }
    }

    fn greet(&mut self, at: usize, hello: Hello) {
        let node = &mut self.nodes[at];
        let conn = *node.link.insert(node.broker.ids.take());
        node.broker.engine.register(conn, LINK);
        let (user, address) = ("u".into(), "pipe".into());
        let call = if at == 0 { self.call.take() } else { None };
        let neighbour = Box::new(Neighbour { hello, user, speaks_for: None, address, call });
        node.broker.engine.handle(node.broker.now, Command::Link { conn, neighbour });
    }

    /// Does what the two adapters of a link would do with an effect.
    fn cross(&mut self, from: usize, effect: Effect) {
        let to = 1 - from;
        if let Effect::Linked { hello, .. } = effect {
            if self.nodes[to].link.is_none() {
                self.greet(to, *hello);
            }
            return;
        }
        let conn = self.nodes[to].link.unwrap();
        let flow = |link: LinkNo, event| Command::Flow { conn, attach: FlowAttach(link.0.into()), event };
        let commands = match effect {
            Effect::SendControl { words, .. } => vec![Command::ControlReceived { conn, words }],
            Effect::AttachFlow { attach, request, .. } => {
                vec![Command::OpenFlow { conn, link: LinkNo(attach.0.try_into().unwrap()), request }]
            }
            Effect::FlowOpened { link, producer, answer, credit, .. } => {
                self.nodes[from].inflows.insert(FlowAttach(link.0.into()), (producer, 0));
                let attached = FlowEvent::Attached { answer, max_message_size: 0 };
                vec![flow(link, attached), flow(link, FlowEvent::Credit(credit))]
            }
            Effect::ProducerCredit { link, limit, .. } => vec![flow(link, FlowEvent::Credit(limit))],
            Effect::Published { link, first, last, .. } => {
                vec![flow(link, FlowEvent::Accepted { first, last })]
            }
            Effect::Transfer(transfer) => {
                let Transfer { attach, number, stored, message: bytes, durable, carried, .. } = *transfer;
                let (producer, count) = self.nodes[to].inflows.get_mut(&attach).unwrap();
                let tag = std::mem::replace(count, *count + 1);
                let message = Incoming { message: bytes, durable, ..message(0) };
                let messages = vec![Arriving { tag, number, stored, message, carried, foreign: None }];
                vec![Command::Arrive { producer: *producer, messages }]
            }
            other => panic!("the link of these tests carries no {other:?}"),
        };
        let broker = &mut self.nodes[to].broker;
        commands.into_iter().for_each(|command| broker.engine.handle(broker.now, command));
    }
}
