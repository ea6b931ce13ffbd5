//! Salvage of journals whose last checkpoint is damaged.

use super::logs::with_messages;
use super::{Broker, message, setup};
use crate::{Findings, Salvage, Use, look, open};
use postroad_engine::{Command, Effect, LinkNo, XaOrder, Xid};
use postroad_journal::{Disk, MemDisk, Options};
use postroad_model::annotations::Repeat;
use postroad_model::message::Incoming;
use std::sync::Arc;

/// Ends a broker, and makes zeros of bytes in the checkpoint at which the next start would begin.
fn damage_checkpoint(broker: Broker, disk: &MemDisk) {
    drop(broker);
    let mut pieces = Vec::new();
    let see = |frame: crate::Frame<'_>| {
        pieces.extend((frame.used == Use::Checkpoint).then(|| frame.payload.to_vec()));
    };
    open::<()>(Arc::new(disk.copy()), setup(u64::MAX, Options::small().segment_size), see).unwrap();
    let piece = pieces.pop().unwrap();
    let find = |name: String| {
        let content = disk.content(&name)?;
        let at = content.windows(piece.len()).rposition(|bytes| bytes == piece)?;
        Some((name, content, at))
    };
    let (name, mut content, at) = disk.list().unwrap().into_iter().find_map(find).unwrap();
    content[at..at + piece.len()].fill(0);
    disk.put(&name, content);
}

/// The findings, and the broker that starts afterwards.
fn salvaged(disk: &MemDisk) -> (Findings, Broker) {
    let setup = setup(u64::MAX, Options::small().segment_size);
    assert!(look(Arc::new(disk.copy()), &setup).is_err(), "the damage is noticed");
    let (mut salvage, sound) = (Salvage::read(disk, setup).unwrap(), MemDisk::new());
    salvage.write(Arc::new(sound.clone())).unwrap();
    (salvage.findings, Broker::start(&sound, u64::MAX))
}

/// Makes a checkpoint, and stores so many messages behind it.
fn checkpoint_and_publish(broker: &mut Broker, count: u64) {
    broker.engine.checkpoint_at_end().unwrap();
    broker.pass_on();
    broker.settle();
    let (_, producer) = broker.producer(5, "q");
    for tag in 0..count {
        broker.publish(producer, tag, 1_000);
        broker.turn();
        broker.settle();
    }
}

#[test]
fn the_steps_before_a_damaged_checkpoint_stand_in_for_it() {
    let disk = MemDisk::new();
    // A message must fit into the first segment, or the checkpoint frees that.
    let mut broker = with_messages(&disk, 200_000, 80, 200);
    checkpoint_and_publish(&mut broker, 3);
    damage_checkpoint(broker, &disk);
    let (findings, mut broker) = salvaged(&disk);
    assert!(!findings.lost_state && !findings.lost_tail && findings.lost.is_empty(), "{findings:?}");
    assert_eq!(broker.depth(), 83);
}

#[test]
fn a_salvaged_state_that_loses_its_end_does_not_count_as_whole() {
    let (disk, sound) = (MemDisk::new(), MemDisk::new());
    let mut broker = with_messages(&disk, 200_000, 20, 1_000);
    checkpoint_and_publish(&mut broker, 3);
    damage_checkpoint(broker, &disk);
    let mut salvage = Salvage::read(&disk, setup(u64::MAX, Options::small().segment_size)).unwrap();
    salvage.write(Arc::new(sound.clone())).unwrap();
    damage_checkpoint(with_messages(&sound, u64::MAX, 3, 1_000), &sound);
    let (findings, _) = salvaged(&sound);
    assert!(findings.lost_state, "{findings:?}");
}

#[test]
fn messages_outlive_a_damaged_checkpoint_behind_freed_segments() {
    let disk = MemDisk::new();
    let mut broker = with_messages(&disk, 1_000_000, 60, 1_000);
    assert_eq!(broker.consume("q"), 60);
    drop(broker);
    let mut broker = with_messages(&disk, 1_000_000, 20, 1_000);
    checkpoint_and_publish(&mut broker, 3);
    damage_checkpoint(broker, &disk);
    let (findings, mut broker) = salvaged(&disk);
    assert!(findings.lost_state, "{findings:?}");
    assert!(findings.lost.iter().any(|lost| lost.contains("the broker's id")), "{findings:?}");
    let holding: Vec<_> = findings.stores.iter().filter(|store| store.saved > 0).collect();
    let [store] = holding[..] else { panic!("{findings:?}") };
    let name = store.what.split('\'').nth(1).unwrap();
    // Some come back that were consumed: the steps that said so are gone.
    assert!(store.saved >= 23 && store.last == 83 && store.missing.is_empty(), "{findings:?}");
    assert_eq!(broker.consume(name), store.saved);
}

#[test]
fn repeats_outlive_a_damaged_checkpoint_and_a_prepared_transaction_is_reported() {
    let disk = MemDisk::new();
    assert_eq!(with_messages(&disk, 1_000_000, 60, 1_000).consume("q"), 60);
    let mut broker = with_messages(&disk, 1_000_000, 20, 1_000);
    let ((conn, producer), now, mut txn) = (broker.producer(6, "q"), broker.now, None);
    broker.engine.handle(now, Command::Declare { conn, link: LinkNo(1), tag: 0 });
    broker.engine.flush().unwrap();
    broker.settle_seeing(|effect| {
        if let Effect::Declared { txn: number, .. } = effect {
            txn = Some(*number);
        }
    });
    let repeat = Repeat { wait: 10_000, period: 10_000, count: Some(1), ..Repeat::default() };
    let repeated = Incoming { repeat: Some(Box::new(repeat)), ..message(10) };
    for (tag, message, txn) in [(0, repeated, None), (1, message(10), txn)] {
        let message = Box::new(message);
        broker.engine.handle(now, Command::Publish { producer, tag, message, settled: false, txn });
    }
    let xid = Xid { format: 1, global: vec![2], branch: vec![3] };
    let end = XaOrder::End { xid: xid.clone(), txn: txn.unwrap(), accepted: Vec::new() };
    for order in [end, XaOrder::Prepare { xid, stamp: 0 }] {
        broker.engine.handle(now, Command::Xa { conn, tag: 0, order: Box::new(order) });
    }
    broker.turn();
    broker.settle();
    checkpoint_and_publish(&mut broker, 3);
    damage_checkpoint(broker, &disk);
    let (findings, mut broker) = salvaged(&disk);
    assert!(findings.lost.iter().any(|lost| lost.contains("transaction 1:02:03")), "{findings:?}");
    for _ in 0..3 {
        broker.now.wall += 20_000;
        broker.now.mono += 20_000;
        broker.turn();
        broker.settle();
    }
    let store = findings.stores.iter().find(|store| store.saved > 0).unwrap();
    assert_eq!(broker.consume(store.what.split('\'').nth(1).unwrap()), store.saved + 1);
}
