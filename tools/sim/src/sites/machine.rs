//! One machine of a site: its disk, and its process in each role.

use super::clients::Session;
use super::fetch::Fetch;
use super::hardware::Hardware;
use crate::broker::Config;
use crate::broker::Sabotage;
use crate::check::Violation;
use crate::faults::after_death;
use crate::random::Random;
use crate::run::Plan;
use crate::world::Tally;
use bytes::Bytes;
use postroad_cluster::{Fault, Group, MemberId, Packet, Sites};
use postroad_durable::member::{RetentionLimits, StoredEntries, Transfer};
use postroad_durable::{DurableEngine, DurableError, OpenedFollower, Reading, Setup, read_messages};
use postroad_engine::{Effect, Engine, Now, Wanted};
use postroad_journal::{
    BatchWriter, Checkpoint, Disk, Keeper, MemDisk, Options, ReadInProgress, Reader, Work,
};
use postroad_model::settings::BrokerSettings;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The journal that is kept for members that lag. A long outage exceeds it.
const RETAINED: RetentionLimits = RetentionLimits { most: 8 << 20, keep_free: 0 };
/// Bytes of one batch of old entries.
const BATCH: usize = 100_000;
/// Milliseconds that a hand-over may take.
const HAND_OVER_MS: u64 = 1_000;

/// The clocks at a moment of the simulation.
pub(super) const fn clocks(now: u64) -> Now {
    Now { wall: 1_000_000 + now, mono: now }
}

/// The binary and the configuration with which a machine starts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Program {
    /// The highest record level that it knows.
    pub(super) level: u8,
    /// Bytes between checkpoints.
    pub(super) checkpoint_every: u64,
    pub(super) priority: u8,
    pub(super) sabotage: Sabotage,
    /// In milliseconds.
    pub(super) failure_timeout: u64,
    /// Bytes of entries that stay in memory for members that lag, if not the usual number.
    pub(super) log_cache: Option<usize>,
}

impl Program {
    pub(super) const fn of(plan: &Plan) -> Self {
        Self {
            level: postroad_durable::LEVEL,
            checkpoint_every: 600_000,
            priority: 0,
            sabotage: plan.sabotage,
            failure_timeout: 1_000,
            log_cache: None,
        }
    }

    pub(super) fn setup(self, now: u64, seed: u64) -> Setup {
        let Self { level, checkpoint_every, .. } = self;
        let settings = BrokerSettings {
            name: "sim".into(),
            auto_create_queues: vec![">".into()],
            cache: 2_000,
            ..BrokerSettings::default()
        };
        let config =
            Config { settings, checkpoint_every, sabotage: Sabotage::None, started: clocks(now).wall };
        let setup = config.setup(seed);
        // A piece of a fetched state can have more than two megabytes.
        let journal = Options { segment_size: 256 << 10, max_payload: 4 << 20, ..setup.journal };
        Setup { twin: None, journal, level, ..setup }
    }
}

/// Does all of a journal's housekeeping, and gives the checkpoints that it has completed.
pub(crate) fn keep(keeper: &mut Keeper) -> Result<Vec<Checkpoint>, DurableError> {
    let mut completed = Vec::new();
    loop {
        match keeper.work()? {
            Work::Nothing | Work::NoSpace => return Ok(completed),
            Work::Checkpointed(checkpoint) => completed.push(checkpoint),
            Work::Ready | Work::Removed(_) | Work::Noted(_) => {}
        }
    }
}

#[derive(Debug)]
pub(super) enum Role {
    /// It has an empty folder, and asks to join.
    Joins,
    Fetches(Box<Fetch>),
    Down,
    Follows(Box<OpenedFollower>),
    Leads(Box<Leader>),
    /// It was replaced, and does not start again.
    Fenced,
}

#[derive(Debug)]
pub(super) struct Leader {
    pub(super) engine: DurableEngine<()>,
    writer: BatchWriter,
    keeper: Keeper,
    reader: Reader,
    pub(super) session: Session,
    /// The effects for other connections than the session's.
    pub(super) for_guests: Vec<Effect>,
    hanging_read: Option<ReadInProgress>,
    /// It hands over, at most until this time.
    pub(super) resigns_at: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) site: usize,
    pub(super) program: Program,
    pub(super) member: MemberId,
    /// The latest member whose state was stored at this address.
    pub(super) stored_as: Option<MemberId>,
    pub(super) role: Role,
    pub(super) disk: MemDisk,
    pub(super) hardware: Hardware,
    /// The number of starts of its process.
    pub(super) starts: u64,
    /// Where the next old entries for each member lie.
    stored: BTreeMap<MemberId, StoredEntries>,
    /// The generation of its data, as of its last start.
    pub(super) generation: u64,
    /// The generation that it follows no more.
    pub(super) frozen: Option<u64>,
    pub(super) paused_until: u64,
    pub(super) slow_until: u64,
    pub(super) isolated_until: u64,
}

impl Machine {
    pub(super) fn new(site: usize, program: Program) -> Self {
        Self {
            site,
            program,
            member: 0,
            stored_as: None,
            role: Role::Joins,
            disk: MemDisk::new(),
            hardware: Hardware::default(),
            starts: 0,
            stored: BTreeMap::new(),
            generation: 0,
            frozen: None,
            paused_until: 0,
            slow_until: 0,
            isolated_until: 0,
        }
    }

    /// Reads the folder of a process that is down.
    pub(super) fn read(&mut self, now: u64, seed: u64) -> Result<Reading, Violation> {
        self.disk = self.disk.kill();
        let reading =
            postroad_durable::read(Arc::new(self.disk.clone()), self.program.setup(now, seed), |_| ());
        reading.map_err(|error| {
            Violation::new("recovery", format!("member {} does not start: {error}", self.member))
        })
    }

    /// Becomes the first member.
    pub(super) fn found(&mut self) -> Result<(), Violation> {
        let founded = self.read(0, 0)?.found_cluster("0".into(), [1; 16], String::new());
        (self.member, self.stored_as, self.role) = (1, Some(1), Role::Down);
        founded.map_err(|error| Violation::new("recovery", error.to_string()))
    }

    pub(super) fn start(&mut self, now: u64, seed: u64) -> Result<(), Violation> {
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let interrupted = Transfer::interrupted(&disk, &self.program.setup(now, seed));
        if let Some(transfer) = interrupted.map_err(|error| Violation::new("recovery", error.to_string()))? {
            self.role = Fetch::role(transfer, 0);
            return Ok(());
        }
        let opened = self.read(now, seed)?.retaining(RETAINED).follow(now);
        let mut opened = opened.map_err(|error| Violation::new("recovery", error.to_string()))?;
        opened.follower.set_priority(self.program.priority);
        let group = opened.follower.group_mut();
        group.set_failure_timeout(self.program.failure_timeout);
        self.program.log_cache.into_iter().for_each(|bytes| group.set_cache(bytes));
        self.hardware.abandon_sync();
        self.stored.clear();
        self.starts += 1;
        self.generation = opened.follower.engine().generation();
        self.role = Role::Follows(Box::new(opened));
        Ok(())
    }

    /// The process dies, with loss of power or without.
    pub(super) fn die(&mut self, random: &mut Random) {
        if !matches!(self.role, Role::Joins | Role::Fenced) {
            self.role = Role::Down;
            self.disk = after_death(&self.disk, random);
        }
    }

    pub(super) fn is_frozen(&self) -> bool {
        self.frozen == Some(self.generation)
    }

    pub(super) fn group(&self) -> Option<&Group> {
        match &self.role {
            Role::Follows(opened) => Some(opened.follower.group()),
            Role::Leads(leader) => leader.engine.group(),
            _ => None,
        }
    }

    pub(super) fn may_tell(&self, now: u64) -> bool {
        let is_overlong = self.program.sabotage == Sabotage::OwnTimeoutLease;
        let now = if is_overlong { now.saturating_sub(self.program.failure_timeout) } else { now };
        matches!(&self.role, Role::Leads(leader) if leader.engine.may_tell(now))
    }

    pub(super) fn has_handed_over(&self, now: u64) -> bool {
        let is_late =
            matches!(&self.role, Role::Leads(leader) if leader.resigns_at.is_some_and(|at| at <= now));
        is_late || self.group().is_some_and(Group::has_handed_over)
    }

    pub(super) fn receive(&mut self, now: u64, from: MemberId, bytes: &Bytes) -> Result<(), Fault> {
        match &mut self.role {
            Role::Follows(opened) => opened.follower.receive(now, from, bytes),
            Role::Leads(leader) => leader.engine.receive(now, from, bytes),
            _ => Ok(()),
        }
    }

    pub(super) fn take_packets(&mut self) -> Vec<Packet> {
        let packets = match &mut self.role {
            Role::Follows(opened) => opened.follower.take_packets(),
            Role::Leads(leader) => leader.engine.take_packets(),
            _ => Vec::new(),
        };
        if self.is_frozen() { Vec::new() } else { packets }
    }

    /// One turn of the process, and of its disk.
    pub(super) fn turn(
        &mut self,
        now: u64,
        sites: Sites,
        syncs: bool,
        tally: &mut Tally,
    ) -> Result<(), DurableError> {
        self.backfill(tally)?;
        let is_frozen = self.is_frozen();
        let opened = match &mut self.role {
            Role::Leads(leader) => return leader.turn(now, sites, syncs, &mut self.hardware),
            Role::Follows(opened) => opened,
            _ => return Ok(()),
        };
        let OpenedFollower { follower, writer, keeper, .. } = &mut **opened;
        follower.set_sites(sites);
        if !is_frozen {
            follower.tick(now);
        }
        follower.flush()?;
        writer.write(follower.take_batch().as_slice())?;
        if syncs && let Some(synced) = self.hardware.sync(now, writer)? {
            follower.became_durable(synced)?;
            for checkpoint in keep(keeper)? {
                follower.checkpointed(checkpoint).expect("the journal has just completed it");
            }
        }
        if follower.may_lead()
            && !is_frozen
            && let Role::Follows(opened) = std::mem::replace(&mut self.role, Role::Down)
        {
            let OpenedFollower { follower, writer, keeper, reader, .. } = *opened;
            let mut engine = follower.lead(&self.program.setup(now, 0).broker, clocks(now).wall);
            let session = Session::open(&mut engine, now);
            engine.flush()?;
            self.role = Role::Leads(Box::new(Leader {
                engine,
                writer,
                keeper,
                reader,
                session,
                for_guests: Vec::new(),
                hanging_read: None,
                resigns_at: None,
            }));
        }
        Ok(())
    }

    /// Sends members the entries that are only in the journal.
    fn backfill(&mut self, tally: &mut Tally) -> Result<(), DurableError> {
        let (group, reader) = match &mut self.role {
            Role::Follows(opened) => (Some(opened.follower.group_mut()), &opened.reader),
            Role::Leads(leader) => (leader.engine.group_mut(), &leader.reader),
            _ => return Ok(()),
        };
        let Some(group) = group else { return Ok(()) };
        while let Some(missing) = group.take_missing() {
            let mut entries = self.stored.entry(missing.member).or_default().read(reader, &missing, BATCH)?;
            if let (Sabotage::HollowBackfill, Some(first)) = (self.program.sabotage, entries.first_mut()) {
                first.data.clear();
            }
            tally.backfills += u64::from(!entries.is_empty());
            group.backfill(&missing, entries);
        }
        Ok(())
    }

    /// The engine of a member that runs, and the reader of its journal.
    pub(super) fn engine(&self) -> Option<(&Engine, &Reader)> {
        match &self.role {
            Role::Follows(opened) => Some((opened.follower.engine(), &opened.reader)),
            Role::Leads(leader) => Some((leader.engine.engine(), &leader.reader)),
            _ => None,
        }
    }

    /// The hash of the state, unless the member is down or has counted other messages than its leader.
    pub(super) fn digest(&self) -> Option<u64> {
        let (engine, reader) = self.engine()?;
        let mut read =
            |wanted: &Wanted| read_messages(reader, std::slice::from_ref(wanted)).pop()?.bytes.ok();
        engine.miscount().is_none().then(|| engine.digest(&mut read))
    }
}

impl Leader {
    fn turn(
        &mut self,
        now: u64,
        sites: Sites,
        syncs: bool,
        hardware: &mut Hardware,
    ) -> Result<(), DurableError> {
        let Self { engine, writer, keeper, reader, hanging_read, resigns_at, .. } = self;
        *hanging_read =
            hardware.reads_hang.then(|| hanging_read.take().unwrap_or_else(|| reader.start_read()));
        if resigns_at.is_none() {
            while engine.run(clocks(now), 10) {}
            engine.flush()?;
            let wanted = if hardware.reads_hang { Vec::new() } else { engine.take_loads() };
            if !wanted.is_empty() {
                engine.loaded(clocks(now), read_messages(reader, &wanted));
            }
        }
        engine.set_sites(sites);
        engine.tick(now);
        engine.attend()?;
        writer.write(engine.take_batch().as_slice())?;
        if syncs && let Some(synced) = hardware.sync(now, writer)? {
            engine.became_durable(synced);
            for checkpoint in keep(keeper)? {
                engine.checkpointed(checkpoint).expect("the journal has just completed it");
            }
            engine.space()?;
        }
        if let Some(successor) = engine.group().and_then(Group::successor).filter(|_| resigns_at.is_none()) {
            *resigns_at = engine.hand_over(Some(successor)).ok().map(|_| now + HAND_OVER_MS);
        }
        Ok(())
    }
}
