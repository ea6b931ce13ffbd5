//! One machine of a cluster: its disk, its clock, and its process.

use crate::broker::{Broker, Config, Sabotage};
use crate::check::Violation;
use crate::faults::after_death;
use crate::random::Random;
use postroad_cluster::{Fault, Group, MemberId, Packet, TICK_MS, Vote};
use postroad_durable::member::{StateCopy, StateError, StateWriter, StoredEntries};
use postroad_durable::{DurableError, OpenError, OpenedFollower, Setup};
use postroad_journal::{Error, MemDisk, Reader, Work};
use std::sync::Arc;

/// The state of a machine's process.
#[derive(Debug, Default)]
pub(super) enum Role {
    /// It has an empty folder, and asks to join.
    #[default]
    Joins,
    /// It waits for the state: its vote, and the copy that the leader of a term has made for it.
    Fetches(Vote, Option<(u64, Box<StateCopy>)>),
    Down,
    Follows(Box<OpenedFollower>),
    Leads(Box<Broker>),
}

/// The times until which faults of a machine last.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Until {
    /// It does nothing, not even start.
    pub(super) paused: u64,
    /// Its disk syncs nothing.
    pub(super) slow: u64,
    pub(super) full: u64,
    /// It runs a version with other packets.
    pub(super) foreign: u64,
    /// Its packets to each machine are lost.
    pub(super) cut: [u64; super::MACHINES],
}

#[derive(Debug, Default)]
pub(super) struct Machine {
    pub(super) member: MemberId,
    pub(super) role: Role,
    pub(super) disk: MemDisk,
    /// Its folder as it was some time ago.
    pub(super) yesterday: Option<MemDisk>,
    /// It was put back to that, so it is right to refuse it.
    pub(super) restored: bool,
    pub(super) until: Until,
    pub(super) priority: u8,
    /// When the process started, and the pace of its clock in per cent.
    clock: (u64, u64),
    next_tick: u64,
}

impl Machine {
    /// The time by the process's own clock.
    pub(super) const fn clock(&self, now: u64) -> u64 {
        (now - self.clock.0) * self.clock.1 / 100
    }

    pub(super) fn group(&self) -> Option<&Group> {
        match &self.role {
            Role::Follows(opened) => Some(opened.follower.group()),
            Role::Leads(broker) => broker.group(),
            _ => None,
        }
    }

    /// Starts the process on its folder.
    pub(super) fn start(&mut self, config: &Config, now: u64, random: &mut Random) -> Result<(), Violation> {
        (self.clock, self.next_tick) = ((now, random.range(98, 102)), 0);
        let read = postroad_durable::read(Arc::new(self.disk.clone()), config.setup(random.bits()), |_| ());
        if read.as_ref().is_ok_and(postroad_durable::Reading::is_empty) {
            self.role = Role::Joins;
            return Ok(());
        }
        match read.and_then(|reading| reading.follow(0)) {
            Ok(mut opened) => {
                opened.follower.set_priority(self.priority);
                self.role = Role::Follows(Box::new(opened));
            }
            Err(OpenError::Journal(Error::Io { .. } | Error::PreviousIo)) => self.die(random),
            Err(error) => {
                return Err(Violation::new(
                    "recovery",
                    format!("member {} does not start: {error}", self.member),
                ));
            }
        }
        Ok(())
    }

    /// A member that has a state of its own starts on that again when its leader is gone, as the server does.
    pub(super) fn give_up_fetching(&mut self) {
        if matches!(self.role, Role::Fetches(vote, _) if vote != Vote::default()) {
            self.role = Role::Down;
        }
    }

    /// The process dies, with loss of power or without.
    pub(super) fn die(&mut self, random: &mut Random) {
        self.role = Role::Down;
        self.disk = after_death(&self.disk, random);
    }

    pub(super) fn receive(&mut self, now: u64, from: MemberId, bytes: &bytes::Bytes) -> Result<(), Fault> {
        let now = self.clock(now);
        match &mut self.role {
            Role::Follows(opened) => opened.follower.receive(now, from, bytes),
            Role::Leads(broker) => broker.member().0.receive(now, from, bytes),
            _ => Ok(()),
        }
    }

    /// One turn of the process; the packets that it sends.
    pub(super) fn turn(
        &mut self,
        now: u64,
        syncs: bool,
        sabotage: Sabotage,
    ) -> Result<Vec<Packet>, DurableError> {
        let now = self.clock(now);
        let ticks = now >= self.next_tick;
        if ticks {
            self.next_tick = now.max(self.next_tick + TICK_MS);
        }
        match &mut self.role {
            Role::Follows(opened) => {
                if ticks {
                    opened.follower.tick(now);
                }
                follow(opened, syncs, sabotage)?;
                backfill(opened.follower.group_mut(), &opened.reader)?;
                Ok(opened.follower.take_packets())
            }
            Role::Leads(broker) => {
                if ticks {
                    broker.member().0.tick(now);
                }
                if syncs {
                    broker.disk_idle()?;
                }
                broker.attend()?;
                let (engine, reader) = broker.member();
                engine.group_mut().map_or(Ok(()), |group| backfill(group, reader))?;
                Ok(engine.take_packets())
            }
            _ => Ok(Vec::new()),
        }
    }
}

/// Sends members the entries that are only in the journal.
fn backfill(group: &mut Group, reader: &Reader) -> Result<(), Error> {
    while let Some(missing) = group.take_missing() {
        group.backfill(&missing, StoredEntries::default().read(reader, &missing, 20_000)?);
    }
    Ok(())
}

/// Writes the state that another member has copied into a member's folder.
pub(crate) fn store_state(
    disk: &MemDisk,
    setup: &Setup,
    member: MemberId,
    vote: Vote,
    mut copy: StateCopy,
    from: &Reader,
) -> Result<(), StateError> {
    let mut writer = StateWriter::open(Arc::new(disk.clone()), setup.journal.clone(), setup.seed, vote)?;
    let read = |wanted: &[_]| {
        let loaded = postroad_durable::read_messages(from, wanted);
        loaded.iter().all(|read| read.bytes.is_ok()).then_some(loaded)
    };
    while let Some(piece) = copy.next(read)? {
        writer.write(&piece)?;
    }
    writer.finish(&copy.end(member)).map(drop)
}

/// A turn of a follower, and of its disk.
fn follow(opened: &mut OpenedFollower, syncs: bool, sabotage: Sabotage) -> Result<(), DurableError> {
    let OpenedFollower { follower, writer, keeper, .. } = opened;
    follower.flush()?;
    if let Some(batch) = follower.take_batch() {
        writer.write(std::slice::from_ref(&batch))?;
        if sabotage == Sabotage::HastyFollower {
            follower.became_durable(batch.last())?;
        }
    }
    if syncs {
        follower.became_durable(writer.sync()?)?;
        if let Work::Checkpointed(checkpoint) = keeper.work()? {
            follower
                .checkpointed(checkpoint)
                .expect("the journal has just said that this checkpoint is complete");
        }
    }
    Ok(())
}
