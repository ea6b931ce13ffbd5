//! The engine as the engine drives it, and for a simulator a twin beside it: a second engine that is told the same, whose
//! hash tables get other seeds again and again, and whose output is taken in other pieces. Both must give the same, byte for byte. Without a twin this is
//! the engine and nothing else.

use postroad_engine::ReplayError;
use postroad_engine::admin::{Response, StatusView};
use postroad_engine::{Command, Effect, Engine, Now, Output, Snapshot, Step};
use postroad_model::settings::BrokerSettings;
use postroad_record::{Format, FramePlace};

/// The engine, with a twin if one is wanted.
#[derive(Debug)]
pub(crate) struct Driven {
    engine: Engine,
    twin: Option<Box<Twin>>,
}

/// A second engine that is told the same.
#[derive(Debug)]
struct Twin {
    engine: Engine,
    /// Where its seeds and the moments at which it gets them come from.
    chance: u64,
    output: Output,
    difference: Option<String>,
}

impl Driven {
    /// An empty engine, and an empty twin if there is a seed for one.
    pub(crate) fn new(settings: &BrokerSettings, seed: [u8; 16], twin: Option<u64>) -> Self {
        let engine = || Engine::new(settings.clone(), seed);
        let twin = twin.map(|chance| {
            Box::new(Twin { engine: engine(), chance, output: Output::default(), difference: None })
        });
        Self { engine: engine(), twin }
    }

    /// The engine alone.
    pub(crate) fn into_engine(self) -> Engine {
        self.engine
    }

    /// As [`Engine::replay`].
    pub(crate) fn replay(&mut self, payload: &[u8], place: FramePlace) -> Result<(), ReplayError> {
        self.replay_as(Format::Current, payload, place)
    }

    /// As [`Engine::replay_as`].
    pub(crate) fn replay_as(
        &mut self,
        format: Format,
        payload: &[u8],
        place: FramePlace,
    ) -> Result<(), ReplayError> {
        if let Some(twin) = &mut self.twin {
            twin.engine.replay_as(format, payload, place)?;
        }
        self.engine.replay_as(format, payload, place)
    }

    /// The end of the replay: as [`Engine::recovered`], [`Engine::configure`] and [`Engine::bootstrap`].
    pub(crate) fn bootstrap(&mut self, continues: bool, setup: &crate::Setup) {
        self.each(|engine| {
            engine.recovered(continues);
            engine.configure(setup.broker.clone());
            engine.bootstrap(setup.started);
        });
    }

    /// The end of following: as [`Engine::took_over`], [`Engine::configure`] and [`Engine::bootstrap`].
    pub(crate) fn took_over(&mut self, settings: &BrokerSettings, started: u64) {
        self.each(|engine| {
            engine.took_over();
            engine.configure(settings.clone());
            engine.bootstrap(started);
        });
    }

    /// Does the same with both.
    pub(crate) fn each(&mut self, mut tell: impl FnMut(&mut Engine)) {
        tell(&mut self.engine);
        if let Some(twin) = &mut self.twin {
            tell(&mut twin.engine);
            twin.shuffle();
        }
    }

    /// As [`Engine::must_wait`].
    #[inline]
    pub(crate) fn must_wait(&mut self, now: Now, command: &Command) -> bool {
        if let Some(twin) = &mut self.twin {
            twin.engine.must_wait(now, command);
        }
        self.engine.must_wait(now, command)
    }

    /// As [`Engine::begin_stop`].
    pub(crate) fn begin_stop(&mut self) {
        if let Some(twin) = &mut self.twin {
            twin.engine.begin_stop();
        }
        self.engine.begin_stop();
    }

    /// As [`Engine::handle`].
    pub(crate) fn handle(&mut self, now: Now, command: Command) {
        if let Some(twin) = &mut self.twin {
            twin.engine.handle(now, command.clone());
            twin.shuffle();
        }
        self.engine.handle(now, command);
    }

    /// As [`Engine::run`].
    pub(crate) fn run(&mut self, now: Now, budget: usize) -> bool {
        if let Some(twin) = &mut self.twin {
            twin.engine.run(now, budget);
            twin.shuffle();
        }
        self.engine.run(now, budget)
    }

    /// As [`Engine::placed`].
    pub(crate) fn placed(&mut self, step: Step, place: FramePlace) {
        self.each(|engine| engine.placed(step, place));
    }

    /// As [`Engine::became_durable`].
    pub(crate) fn became_durable(&mut self, step: Step) {
        self.each(|engine| engine.became_durable(step));
    }

    /// As [`Engine::set_disk_room`].
    pub(crate) fn set_disk_room(&mut self, room: postroad_engine::DiskRoom) {
        self.each(|engine| engine.set_disk_room(room));
    }

    /// As [`Engine::set_disk_full`].
    pub(crate) fn set_disk_full(&mut self, full: bool) {
        self.each(|engine| engine.set_disk_full(full));
    }

    /// As [`Engine::draft_checkpoint`]. It changes no output, so the twin does without.
    pub(crate) fn draft_checkpoint(&mut self) -> Option<Snapshot> {
        self.engine.draft_checkpoint()
    }

    /// As [`Engine::advance_draft`].
    pub(crate) fn advance_draft(&mut self) -> bool {
        self.engine.advance_draft()
    }

    /// Completes a checkpoint, however much of it is left to encode.
    pub(crate) fn finish_draft(&mut self) -> Snapshot {
        loop {
            if let Some(snapshot) = self.draft_checkpoint() {
                return snapshot;
            }
        }
    }

    /// As [`Engine::drop_draft`].
    pub(crate) fn drop_draft(&mut self) {
        self.engine.drop_draft();
    }

    /// As [`Engine::take_output`].
    pub(crate) fn take_output(&mut self, out: &mut Output) {
        self.engine.take_output(out);
        if let Some(twin) = &mut self.twin {
            twin.compare(out);
        }
    }

    /// The engine itself.
    pub(crate) const fn engine(&self) -> &Engine {
        &self.engine
    }

    /// The first difference between engine and twin, if there is one.
    pub(crate) fn difference(&self) -> Option<&str> {
        self.twin.as_ref()?.difference.as_deref()
    }
}

impl Twin {
    fn below(&mut self, limit: u64) -> u64 {
        self.chance = self.chance.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        (self.chance >> 33).checked_rem(limit).unwrap_or(0)
    }

    /// Gives the hash tables another seed, now and then, and takes what there is so far.
    fn shuffle(&mut self) {
        if self.below(8) == 0 {
            self.engine.rehash(self.chance);
        }
        if self.below(2) == 0 {
            self.engine.take_so_far(&mut self.output);
        }
    }

    fn compare(&mut self, out: &Output) {
        let mut rest = Output::default();
        self.engine.take_output(&mut rest);
        self.output.append(&mut rest);
        let Output { steps, effects, .. } = std::mem::take(&mut self.output);
        if self.difference.is_some() {
            return;
        }
        let same = |at: usize| {
            let (own, other) = (steps.get(at), out.steps.get(at));
            own.map(|s| (s.step, &s.payload)) == other.map(|s| (s.step, &s.payload))
        };
        let count = steps.len().max(out.steps.len());
        if let Some(at) = (0..count).find(|&at| !same(at)) {
            self.difference = Some(format!("step {at} of {count} in a command batch"));
            return;
        }
        let count = effects.len().max(out.effects.len());
        let text = |effects: &[(Step, Effect)], at: usize| {
            let (step, effect) = effects.get(at)?;
            // The memory estimates of a status depend on when pages are packed, which differs on purpose.
            if let Effect::AdminReply { result, .. } = effect
                && let Ok(Response::Status(status)) = &**result
            {
                return Some(format!(
                    "{step:?} {:?}",
                    StatusView { budgets: Vec::new(), ..(**status).clone() }
                ));
            }
            Some(format!("{step:?} {effect:?}"))
        };
        self.difference = (0..count).find_map(|at| {
            let (own, other) = (text(&effects, at), text(&out.effects, at));
            (own != other).then(|| format!("{own:?} instead of {other:?}"))
        });
    }
}
