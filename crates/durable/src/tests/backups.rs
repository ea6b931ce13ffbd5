//! A backup that is made while the broker works replays to the digest that the broker had at that place of the log.

use super::{Broker, setup};
use crate::{look, read_messages};
use postroad_engine::{Engine, Wanted};
use postroad_journal::{JournalId, MemDisk, Options, Pin, Reader, Recovery};
use std::sync::Arc;

const CHECKPOINT_EVERY: u64 = 30_000;

fn digest(engine: &Engine, reader: &Reader) -> u64 {
    engine
        .digest(&mut |wanted: &Wanted| read_messages(reader, std::slice::from_ref(wanted)).pop()?.bytes.ok())
}

/// The digest of the backup that is made of a pin.
fn restored(pin: &Pin) -> u64 {
    let disk = MemDisk::new();
    disk.put("control", pin.control().to_vec());
    for (segment, name) in pin.segments().iter().zip(1..) {
        let size = usize::try_from(segment.size).unwrap();
        let mut bytes = pin.read(segment.number, 0, size).unwrap().to_vec();
        bytes.resize(size, 0);
        disk.put(&format!("{name:08}.seg"), bytes);
    }
    let setup = setup(CHECKPOINT_EVERY, Options::small().segment_size);
    let engine = look(Arc::new(disk.clone()), &setup).unwrap();
    let mut recovery = Recovery::open(Arc::new(disk), setup.journal, JournalId(setup.seed)).unwrap();
    while recovery.next_frame().unwrap().is_some() {}
    digest(&engine, &recovery.finish().unwrap().reader)
}

/// Messages come to two queues. One of them is emptied, so segments are freed, and the other's messages are moved.
fn work(broker: &mut Broker, round: usize) {
    let [(one, busy), (other, kept)] = [broker.producer(1, "q"), broker.producer(2, "kept")];
    broker.publish(kept, 0, 50);
    (0..round as u64 % 13).for_each(|tag| broker.publish(busy, tag, 3_000 + round));
    for conn in [one, other] {
        broker.engine.unregister(broker.now, conn);
    }
    if round % 4 == 3 {
        broker.purge("q");
    }
    broker.turn();
}

#[test]
fn a_backup_under_load_replays_to_the_state_of_its_moment() {
    let (mut disk, mut digests, mut checkpoints) = (MemDisk::new(), Vec::new(), 0);
    for life in 0..12 {
        let mut broker = Broker::start(&disk, CHECKPOINT_EVERY);
        ["q", "kept"].into_iter().for_each(|queue| broker.make_queue(queue));
        for round in 0..=life {
            work(&mut broker, life + round);
        }
        let (_, producer) = broker.producer(3, "q");
        broker.settle();
        let moment = digest(broker.engine.engine(), &broker.reader);
        // This one is written, and not synced: it is no part of the moment.
        broker.publish(producer, 0, 100);
        broker.turn();
        broker.writer.write(&std::mem::take(&mut broker.batches)).unwrap();
        let (pin, before) = (broker.reader.pin().unwrap(), broker.engine.checkpoints());
        for round in 0..16 {
            work(&mut broker, round);
            broker.settle();
        }
        assert_eq!(restored(&pin), moment, "life {life}");
        checkpoints += broker.engine.checkpoints() - before;
        digests.push(moment);
        work(&mut broker, life);
        drop((pin, broker));
        disk = disk.crash(life as u64);
    }
    digests.dedup();
    assert!(digests.len() == 12 && checkpoints > 24, "{checkpoints} checkpoints are no trial");
}
