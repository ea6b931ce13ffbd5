//! A checkpoint takes as many turns as its state needs, and holds that state as it is in the last of them.

use super::{Broker, setup};
use crate::Use;
use postroad_engine::admin::{Request, StoreKind};
use postroad_engine::{Command, LinkNo, ProducerKey, ProducerTarget};
use postroad_journal::MemDisk;
use postroad_model::message::Incoming;
use postroad_model::settings::QueueSettings;

const SEGMENT: u64 = 8 << 20;

fn name(number: u64) -> String {
    format!("{number:0200}")
}

/// A broker with queues that hold a message each, and whose next step makes a checkpoint due.
struct Crowd {
    broker: Broker,
    disk: MemDisk,
    producer: ProducerKey,
    sent: u64,
}

impl Crowd {
    fn of(queues: u64) -> Self {
        let disk = MemDisk::new();
        let mut broker =
            Broker::open_with(&disk, crate::Setup { twin: None, ..setup(u64::MAX, SEGMENT) }).unwrap();
        let conn = broker.connect(1);
        broker.engine.handle(
            broker.now,
            Command::OpenProducer { conn, link: LinkNo(0), target: Box::new(ProducerTarget::PerMessage) },
        );
        broker.engine.flush().unwrap();
        let mut opened = None;
        broker.settle_seeing(|effect| {
            if let postroad_engine::Effect::ProducerOpened { producer, .. } = effect {
                opened = Some(*producer);
            }
        });
        let mut crowd = Self { broker, disk, producer: opened.unwrap(), sent: 0 };
        for number in 0..queues {
            crowd.create(number);
            crowd.send(number);
            if number % 100 == 99 {
                crowd.broker.turn();
                crowd.broker.settle();
            }
        }
        crowd.broker.engine.log.checkpoint_every = 1;
        crowd
    }

    fn ask(&mut self, request: Request) {
        self.broker.engine.ask(self.broker.now, Box::new(request));
    }

    fn create(&mut self, number: u64) {
        self.ask(Request::PutQueue { name: name(number), settings: QueueSettings::default(), force: true });
    }

    fn send(&mut self, number: u64) {
        let message = Box::new(Incoming { to: Some(name(number)), ..super::message(100) });
        let (producer, tag) = (self.producer, self.sent);
        self.broker
            .engine
            .handle(self.broker.now, Command::Publish { producer, tag, message, settled: true, txn: None });
        self.sent += 1;
    }

    /// Turns until a checkpoint is complete, with `load` before each turn. Gives the most bytes that one turn encoded or appended.
    fn checkpoint(&mut self, mut load: impl FnMut(&mut Self, u64)) -> u64 {
        let mut most = 0;
        for turn in 0..1_000 {
            load(self, turn);
            let before = self.broker.engine.engine().checkpoint_work();
            self.broker.turn();
            let appended: usize = self.broker.batches.iter().map(postroad_journal::Batch::bytes).sum();
            most = most.max(appended as u64).max(self.broker.engine.engine().checkpoint_work() - before);
            self.broker.sync();
            let is_begun = self.broker.engine.checkpoints() > 0;
            if is_begun && self.broker.engine.log.waiting() == 0 {
                self.broker.engine.log.checkpoint_every = u64::MAX;
                self.broker.settle();
                return most;
            }
        }
        panic!("the checkpoint never ends");
    }

    /// The state that a start finds, which must be the running broker's.
    fn check_recovery(&self, disk: MemDisk) -> Option<Use> {
        let mut first = None;
        let setup = crate::Setup { twin: None, ..setup(u64::MAX, SEGMENT) };
        let reading = crate::read(std::sync::Arc::new(disk.copy()), setup.clone(), |frame| {
            first = first.or(Some(frame.used));
        });
        drop(reading.unwrap());
        let found = crate::look(std::sync::Arc::new(disk), &setup).unwrap();
        let mut read = |wanted: &_| crate::read_messages(&self.broker.reader, &[*wanted]).pop()?.bytes.ok();
        assert_eq!(found.digest(&mut read), self.broker.engine.engine().digest(&mut read));
        first
    }
}

#[test]
fn a_turn_does_as_much_for_a_checkpoint_of_ten_times_the_queues() {
    let [few, many] = [320, 3_200].map(|queues| {
        Crowd::of(queues)
            .checkpoint(|crowd, turn| (0..20).for_each(|n| crowd.send((turn * 20 + n) * 7_919 % queues)))
    });
    assert!(many <= 2 * few, "{few} and {many} bytes in one turn");
}

#[test]
fn a_turn_does_as_much_for_a_members_copy_of_ten_times_the_queues() {
    let [few, many] = [320, 3_200].map(|queues| {
        let mut crowd = Crowd::of(queues);
        crowd.broker.engine.log.checkpoint_every = u64::MAX;
        let mut most = 0;
        for turn in 0..100 {
            crowd.send(turn * 7_919 % queues);
            crowd.broker.turn();
            let engine = &mut crowd.broker.engine;
            let before = engine.engine().checkpoint_work();
            let copy = engine.prepare_copy().then(|| engine.engine.finish_draft());
            most = most.max(engine.engine().checkpoint_work() - before);
            if copy.is_some() {
                engine.end_copying();
                assert!(!engine.has_encoding_work());
                return most;
            }
        }
        panic!("the copy never ends");
    });
    assert!(many <= 2 * few, "{few} and {many} bytes in one turn");
}

/// Queues change before and after their turn in the checkpoint, and more of them in each turn than it encodes at first.
#[test]
fn a_checkpoint_holds_what_changed_while_it_was_encoded() {
    for sends in [5, 400] {
        let (mut crowd, mut turns) = (Crowd::of(700), 0);
        crowd.checkpoint(|crowd, turn| {
            let queue = |n: u64| (turn * 401 + n) * 7_919 % 700;
            (0..sends).for_each(|n| crowd.send(queue(n)));
            crowd.broker.purge(&name(queue(1)));
            crowd.ask(Request::DeleteStore {
                kind: StoreKind::Queue,
                name: name(queue(2)),
                cascade: false,
                force: true,
                discard: turn % 2 == 0,
            });
            crowd.create(1_000 + turn);
            crowd.send(1_000 + turn);
            turns = turn + 1;
        });
        assert!(turns > 2, "one turn shows nothing");
        assert_eq!(crowd.check_recovery(crowd.disk.crash(sends)), Some(Use::Checkpoint));
    }
}

#[test]
fn a_full_disk_frees_segments_with_little_room_left() {
    const SMALL: u64 = 48 << 10;
    let disk = MemDisk::new();
    let mut broker = Broker::start_with(&disk, u64::MAX, SMALL);
    broker.make_queue("q");
    disk.set_capacity(Some(12 * SMALL));
    let ((_, producer), mut sent) = (broker.producer(1, "q"), 0);
    while !broker.engine.is_full() {
        broker.publish(producer, sent, 4_000);
        broker.turn();
        broker.settle();
        sent += 1;
    }
    assert_eq!(broker.consume("q"), sent);
    assert!(!broker.engine.is_full());
}
