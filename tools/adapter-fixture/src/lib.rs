//! The broker behind the tests of every protocol adapter: the real engine, with a disk in memory that syncs when a test says so.
//!
//! A test with one connection calls [`Broker::exchange`]. One with several gives commands to [`Broker::handle`], runs [`Broker::work`],
//! and passes [`Broker::take_effects`] to its adapters. [`Broker::restart`] is a crash that loses the steps that were not synced.
//!
//! This crate must never know a protocol: clients and their frames stay in each adapter's tests.

use bytes::{BufMut, Bytes, BytesMut};
use postroad_adapter::ProtocolAdapter;
use postroad_engine::{Command, Effect, Engine, Loaded, Now, Step, StepBytes, Wanted};
use postroad_model::settings::BrokerSettings;
use postroad_record::FramePlace;
use postroad_wire::Output;
use std::collections::{BTreeSet, VecDeque};

/// An engine with its disk, and the effects that wait for the disk.
#[derive(Debug)]
pub struct Broker {
    /// The engine.
    pub engine: Engine,
    /// Both clocks, in milliseconds.
    pub now: u64,
    /// Every step is synced at once. Otherwise steps wait for [`Self::sync`].
    pub syncs: bool,
    settings: BrokerSettings,
    synced: Vec<Vec<u8>>,
    unsynced: VecDeque<StepBytes>,
    durable: Step,
    held: VecDeque<(Step, Effect)>,
    starts: u8,
}

impl Broker {
    /// Starts a broker on an empty disk.
    #[must_use]
    pub fn new(settings: BrokerSettings) -> Self {
        let mut broker = Self {
            engine: Engine::new(settings.clone(), [0; 16]),
            now: 1_000,
            syncs: true,
            settings,
            synced: Vec::new(),
            unsynced: VecDeque::new(),
            durable: Step(0),
            held: VecDeque::new(),
            starts: 0,
        };
        broker.restart();
        broker
    }

    /// Starts the broker again with the steps that were synced.
    pub fn restart(&mut self) {
        self.start(|engine| engine.recovered(false));
    }

    /// Continues with those steps as the next leader of a cluster.
    pub fn take_over(&mut self) {
        self.start(Engine::took_over);
    }

    fn start(&mut self, end_replay: fn(&mut Engine)) {
        self.unsynced.clear();
        self.held.clear();
        self.durable = Step(0);
        self.starts += 1;
        // Entropy that differs in only a few bits would give two brokers the same store ids.
        let mut entropy = [self.starts; 16];
        entropy.iter_mut().zip(self.settings.name.bytes().cycle()).for_each(|(byte, letter)| *byte ^= letter);
        self.engine = Engine::new(self.settings.clone(), entropy);
        for (at, step) in self.synced.iter().enumerate() {
            self.engine.replay(step, frame(at)).expect("the engine wrote this step");
        }
        end_replay(&mut self.engine);
        self.engine.bootstrap(self.now);
    }

    /// Gives commands to the engine.
    pub fn handle(&mut self, commands: impl IntoIterator<Item = Command>) {
        let now = Now { wall: self.now, mono: self.now };
        commands.into_iter().for_each(|command| self.engine.handle(now, command));
    }

    /// One turn of the engine; whether it has more to do.
    pub fn work(&mut self) -> bool {
        let has_tasks = self.engine.run(Now { wall: self.now, mono: self.now }, 64);
        let mut out = postroad_engine::Output::default();
        self.engine.take_output(&mut out);
        for step in out.steps {
            self.engine.placed(step.step, frame(self.synced.len() + self.unsynced.len()));
            self.unsynced.push_back(step);
        }
        self.held.extend(out.effects);
        let is_syncing = self.syncs && !self.unsynced.is_empty();
        if is_syncing {
            self.sync(usize::MAX);
        }
        has_tasks || is_syncing
    }

    /// Syncs at most so many steps.
    pub fn sync(&mut self, steps: usize) {
        for step in self.unsynced.drain(..steps.min(self.unsynced.len())) {
            self.durable = step.step;
            self.synced.push(step.payload);
        }
        self.engine.became_durable(self.durable);
    }

    /// The effects whose steps are synced, in the order of each connection. `is_early` lets an effect pass before that, to plant a bug.
    pub fn take_effects(&mut self, is_early: impl Fn(&Effect) -> bool) -> Vec<Effect> {
        let mut ready = Vec::new();
        let mut blocked = BTreeSet::new();
        for (after, effect) in std::mem::take(&mut self.held) {
            let conn = effect.conn();
            if (after > self.durable && !is_early(&effect)) || conn.is_some_and(|it| blocked.contains(&it)) {
                blocked.extend(conn);
                self.held.push_back((after, effect));
                continue;
            }
            if let Effect::Load { wanted } = &effect {
                let loaded = wanted.iter().map(|wanted| self.read(wanted)).collect();
                self.handle([Command::Loaded { loaded }]);
            }
            ready.push(effect);
        }
        ready
    }

    fn read(&self, wanted: &Wanted) -> Loaded {
        let step = usize::try_from(wanted.place.frame.segment).expect("`frame` made this from an index");
        let bytes = &self.synced[step][wanted.place.at as usize..][..wanted.length as usize];
        Loaded { body: wanted.body, bytes: Ok(Bytes::copy_from_slice(bytes)) }
    }

    /// Serves the only connection until nothing is left to do, and returns the bytes for its client.
    ///
    /// # Panics
    /// If the broker does not become idle.
    pub fn exchange(&mut self, adapter: &mut impl ProtocolAdapter, input: &mut BytesMut) -> BytesMut {
        let mut commands = Vec::new();
        let mut written = BytesMut::new();
        adapter.input(self.now, input, &mut commands);
        for _ in 0..1_000 {
            self.handle(commands.drain(..));
            let is_busy = self.work();
            let effects = self.take_effects(|_| false);
            let has_effects = !effects.is_empty();
            effects.into_iter().for_each(|effect| adapter.effect(effect, &mut commands));
            write(adapter, &mut written, &mut commands);
            if !is_busy && !has_effects && commands.is_empty() {
                return written;
            }
        }
        panic!("the broker does not become idle");
    }
}

/// Appends an adapter's next output to `socket`, and returns its length in bytes.
pub fn write(
    adapter: &mut impl ProtocolAdapter,
    socket: &mut BytesMut,
    commands: &mut Vec<Command>,
) -> usize {
    let before = socket.len();
    let mut output = Output::new();
    adapter.output(&mut output, commands);
    socket.put(output);
    socket.len() - before
}

/// Each step lies in a segment of its own.
const fn frame(at: usize) -> FramePlace {
    FramePlace { segment: at as u64, offset: 0, length: 0 }
}
