//! Brokers in a line, each with a real table and real agreements, and a model of one queue in place of an engine.

use crate::ownership::{
    Action, Agreements, Assignment, Event, KeySet, LocalQueue, Rank, Review, WHOLE_QUEUE, Wishes,
};
use crate::tests::{id, link};
use crate::{Capabilities, Control, Key, Name, Network};
use postroad_model::definition::LinkSettings;

pub(super) const QUEUE: &str = "jobs";

pub(super) struct Broker {
    table: Network,
    pub(super) agreements: Agreements,
    pub(super) queue: LocalQueue,
    pub(super) wishes: Wishes,
    pub(super) assignment: Option<Box<Assignment>>,
    /// Messages that are away from their home, which is broker 0.
    pub(super) strays: u64,
    moves: u64,
    /// Keys whose messages wait for a recall.
    pub(super) rerouted: KeySet,
    /// True while it can't send messages home.
    pub(super) is_slow: bool,
    /// True while it relays the table, but reviews nothing.
    pub(super) hangs: bool,
    pub(super) timeouts: u32,
}

pub(super) struct Cluster {
    pub(super) brokers: Vec<Broker>,
    /// Whether the link between each broker and the next is up.
    is_up: Vec<bool>,
    now: u64,
}

impl Cluster {
    pub(super) fn line(count: usize) -> Self {
        Self::with_outdated(count, None)
    }

    /// A line in which one broker may behave as a release before 0.7.
    pub(super) fn with_outdated(count: usize, outdated: Option<usize>) -> Self {
        let broker = |number| {
            let mut table = Network::new(id(number), &format!("b{number}"), 1);
            let mut capabilities = Capabilities::new(|_| false);
            capabilities.is_outdated = outdated == Some(number);
            table.set(Key::Capabilities, Some(capabilities.into()), 0);
            Broker {
                table,
                agreements: Agreements::default(),
                queue: LocalQueue::existing(),
                wishes: Wishes::default(),
                assignment: None,
                strays: 0,
                moves: 0,
                rerouted: KeySet::default(),
                is_slow: false,
                hangs: false,
                timeouts: 0,
            }
        };
        let mut cluster =
            Self { brokers: (0..count).map(broker).collect(), is_up: vec![false; count - 1], now: 0 };
        (0..count - 1).for_each(|left| cluster.set_link(left, true));
        cluster.settle();
        cluster
    }

    /// Connects or cuts the link between a broker and the next one.
    pub(super) fn set_link(&mut self, left: usize, is_up: bool) {
        self.is_up[left] = is_up;
        for (from, to) in [(left, left + 1), (left + 1, left)] {
            let table = &mut self.brokers[from].table;
            let state = is_up.then(|| link(id(to), &LinkSettings::default()));
            table.set(Key::Link(format!("to-{to}").into()), state, self.now);
            if is_up {
                table.attach(id(to));
            } else {
                table.detach(id(to));
            }
        }
    }

    /// Replaces the queue of a broker, and reviews it.
    pub(super) fn set_queue(&mut self, at: usize, queue: LocalQueue) {
        self.brokers[at].queue = queue;
        self.brokers[at].agreements.mark_due(QUEUE.into());
        self.work(at);
    }

    /// Gives a broker an exclusive consumer in place of any other, and returns its rank.
    pub(super) fn attach(&mut self, at: usize, priority: i32) -> Rank {
        let since = self.brokers[at].agreements.time_of_attach(QUEUE, self.now);
        let rank = Rank::new(false, priority, since);
        self.set_queue(at, LocalQueue::existing().with_exclusive_consumers(rank, since));
        rank
    }

    pub(super) fn detach(&mut self, at: usize) {
        self.set_queue(at, LocalQueue::existing());
    }

    /// Lets a consumer of a broker ask for a group.
    pub(super) fn want(&mut self, at: usize, key: u16) {
        self.brokers[at].wishes.want(key);
        self.brokers[at].agreements.mark_due(QUEUE.into());
        self.work(at);
    }

    /// The brokers that dispatch a key to their consumers.
    pub(super) fn owners(&self, key: u16) -> Vec<usize> {
        let owns = |at: &usize| self.brokers[*at].assignment.as_ref().is_some_and(|it| it.own().has(key));
        (0..self.brokers.len()).filter(owns).collect()
    }

    /// Carries one message of the table to a neighbour, as bytes. Returns whether there was one.
    pub(super) fn carry(&mut self, from: usize, to: usize) -> bool {
        if !self.is_up[from.min(to)] {
            return false;
        }
        let Some(say) = self.brokers[from].table.say(id(to)) else { return false };
        let mut bytes = Vec::new();
        Control::Table(say).encode(&mut bytes);
        let Ok(Some(Control::Table(say))) = Control::decode(&bytes) else { panic!("it reads back") };
        self.brokers[to].table.hear(id(from), say, self.now).unwrap();
        true
    }

    /// Reviews what is due at a broker. Returns whether it asks to be woken.
    pub(super) fn work(&mut self, at: usize) -> bool {
        let partners = (0..self.brokers.len())
            .filter(|other| other.abs_diff(at) == 1 && self.brokers[*other].strays > 0);
        let partners = partners.map(id).collect();
        let broker = &mut self.brokers[at];
        if broker.hangs {
            return false;
        }
        for key in broker.table.changed() {
            if let Key::Owner(queue) = key {
                broker.agreements.mark_due(queue);
            }
        }
        broker.agreements.resume_waiting();
        let Some(queue) = broker.agreements.next_due() else { return false };
        let peers = broker.table.peers(&queue);
        let local = broker.queue.clone().with_partners(partners).with_rerouted(broker.rerouted);
        let review = Review::new(local, std::mem::take(&mut broker.wishes), peers, 1);
        broker.agreements.handle(&queue, Event::Review(Box::new(review)), self.now);
        let mut is_woken = false;
        while let Some((queue, action)) = self.brokers[at].agreements.poll_action() {
            let broker = &mut self.brokers[at];
            match action {
                Action::Assign(assignment) => broker.assignment = Some(assignment),
                Action::KeepWishes(wishes) => broker.wishes = *wishes,
                Action::SendHome(keys) => self.send_home(at, &queue, keys),
                Action::Publish(statement) => {
                    broker.table.publish_statement(queue, statement.as_deref(), self.now);
                }
                Action::ForgetRoutes(keys) => broker.rerouted = broker.rerouted - keys,
                Action::StoreLastOwned(keys) => broker.queue = broker.queue.clone().with_last_owned(keys),
                Action::Wake => is_woken = true,
                Action::WarnOfTimeout => broker.timeouts += 1,
                Action::Unassign => broker.assignment = None,
                Action::Forget => broker.moves = 0,
            }
        }
        is_woken
    }

    /// Moves the strays of a broker one hop toward their home.
    fn send_home(&mut self, at: usize, queue: &Name, keys: KeySet) {
        let mut is_complete = true;
        if keys.has(WHOLE_QUEUE) && self.brokers[at].strays > 0 {
            is_complete = !self.brokers[at].is_slow;
            if is_complete {
                let strays = std::mem::take(&mut self.brokers[at].strays);
                self.brokers[at].moves += strays;
                if at > 1 {
                    self.brokers[at - 1].strays += strays;
                }
            }
        }
        let broker = &mut self.brokers[at];
        broker.agreements.handle(
            queue,
            Event::SentHome { is_complete, is_returning: false, moves: broker.moves },
            self.now,
        );
    }

    /// Runs until nothing changes any more. No time passes.
    pub(super) fn settle(&mut self) {
        for _ in 0..1_000 {
            let mut is_busy = false;
            for at in 0..self.brokers.len() {
                is_busy |= self.work(at);
            }
            for left in 0..self.is_up.len() {
                is_busy |= self.carry(left, left + 1);
                is_busy |= self.carry(left + 1, left);
            }
            if !is_busy {
                return;
            }
        }
        panic!("the brokers do not settle");
    }

    pub(super) fn pass_seconds(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += 1_000;
            for broker in &mut self.brokers {
                broker.table.tick(self.now);
                broker.agreements.mark_all_due();
                for queue in broker.agreements.active_queues() {
                    broker.agreements.handle(&queue, Event::Tick { groups: broker.queue.groups }, self.now);
                }
            }
            self.settle();
        }
    }
}
