//! A member goes on without the others, in a new generation. The replaced members later list what only they have.

use crate::driven::Driven;
use crate::member::frames::{Identity, MemberFrame, encoded};
use crate::member::reading::Resumed;
use crate::member::{StateError, StateWriter};
use crate::open::Reading;
use postroad_cluster::{Kind, Members, Past, Position, Vote};
use postroad_engine::{Engine, Fork, Lost};
use postroad_journal::Reader;
use postroad_model::transit::Generation;

/// Terms that a takeover skips, so that no entry of the lost members has the term of a new one.
const SKIPPED_TERMS: u64 = 1 << 20;

/// The last three digits of a generation are those of the member that began it, so two takeovers never have one number.
const MEMBERS: u64 = 1_000;

/// A generation that begins. The caller signs it, and may amend the settings.
#[derive(Debug)]
pub struct Succession {
    /// Its number, without a proof yet.
    pub generation: Generation,
    /// The cluster's settings.
    pub settings: String,
    /// The addresses of the members that have no part in it.
    pub left_behind: Vec<String>,
}

/// The messages that only a replaced member has.
#[derive(Debug)]
pub struct Leftovers {
    /// The member's last entry; 0 for a single broker. Of several members, the one with the highest term, and then index, has all confirmed messages.
    pub end: Position,
    /// The messages.
    pub lost: Lost,
    /// Reads them.
    pub reader: Reader,
}

impl Resumed {
    /// The cluster's latest settings, also if they are not committed.
    fn settings(&self) -> String {
        let turns = self.saved.entries.iter().filter(|entry| entry.kind == Kind::Turn);
        let amended = turns.map(|entry| &entry.context[..]).rfind(|context| !context.is_empty());
        amended.map_or_else(
            || self.frame.identity.settings.clone(),
            |text| String::from_utf8_lossy(text).into_owned(),
        )
    }

    fn end(&self) -> Position {
        self.saved
            .entries
            .last()
            .map(|entry| entry.at)
            .filter(|at| at.index > self.frame.at.index)
            .unwrap_or(self.frame.at)
    }

    /// Replays those of the remaining entries that are wanted.
    fn replay(&self, engine: &mut Driven, is_wanted: impl Fn(u64) -> bool) -> Result<(), StateError> {
        let mut steps = self.steps.iter().filter(|(step, _)| is_wanted(step.index));
        steps.try_for_each(|(step, place)| {
            engine.replay(&step.payload, *place).map_err(|_| StateError::Unreadable)
        })
    }

    /// Replays all entries, and begins a generation with these members. `now` is in milliseconds since 1970. Gives the settings.
    fn fork(
        &self,
        engine: &mut Driven,
        (survivors, now): (&Members, u64),
        sign: impl FnOnce(&mut Succession) -> std::io::Result<()>,
    ) -> Result<String, StateError> {
        self.replay(engine, |index| index <= self.saved.safe)?;
        let committed = engine.engine().committed_stores();
        self.replay(engine, |index| index > self.saved.safe)?;
        engine.each(Engine::replayed);
        // Two replicas may take over from one generation without knowing of each other. The clock makes the later one win.
        let second = (engine.engine().generation() / MEMBERS + 1).max(now / 1_000);
        let me = self.frame.identity.me;
        let mut others = self.saved.addresses();
        others.retain(|member, _| *member != me && !survivors.addresses.contains_key(member));
        let mut succession = Succession {
            generation: Generation { number: second * MEMBERS + me % MEMBERS, proof: String::new() },
            settings: self.settings(),
            left_behind: others.into_values().collect(),
        };
        sign(&mut succession).map_err(StateError::Unsigned)?;
        engine.each(|engine| engine.begin_generation(succession.generation.clone(), committed.clone()));
        Ok(succession.settings)
    }
}

impl Reading {
    /// Makes a broker of its own of what a member has, all of it, also if nobody else had it. For when the others are lost. The next
    /// start takes it for a broker that crashed, so its stores get new identities. Gives the cluster's settings.
    ///
    /// # Errors
    /// If this is no member, or the folder can't be written; then it is what it was.
    pub fn leave_cluster(
        self,
        sign: impl FnOnce(&mut Succession) -> std::io::Result<()>,
    ) -> Result<String, StateError> {
        let Self { mut engine, journal, found, setup, .. } = self;
        let resumed = found.finish().ok_or(StateError::Unreadable)?;
        let settings = resumed.fork(&mut engine, (&Members::default(), setup.started), sign)?;
        StateWriter::with_state(journal, resumed.saved.vote, engine.engine())?.finish_alone()?;
        Ok(settings)
    }

    /// Makes this member the only voter of its cluster, with all that it has. `survivors` are from [`Members::after_takeover`]; the
    /// others among them must fetch its state.
    ///
    /// # Errors
    /// If this is no member, or the folder can't be written; then it is what it was.
    pub fn take_over(
        self,
        survivors: &Members,
        sign: impl FnOnce(&mut Succession) -> std::io::Result<()>,
    ) -> Result<(), StateError> {
        let Self { mut engine, journal, found, setup, .. } = self;
        let resumed = found.finish().ok_or(StateError::Unreadable)?;
        let settings = resumed.fork(&mut engine, (survivors, setup.started), sign)?;
        engine.each(Engine::distrust_lost_members);
        let identity = Identity { settings, ..resumed.frame.identity.clone() };
        let at = Position { index: resumed.end().index + 1, term: resumed.saved.vote.term + SKIPPED_TERMS };
        let vote = Vote::none_in(at.term);
        let members = survivors.clone();
        let frame =
            MemberFrame { identity, at, before: at, members, vote, past: Past::default(), promise_ms: 0 };
        StateWriter::with_state(journal, vote, engine.engine())?.finish(&encoded(&frame)).map(drop)
    }

    /// The messages that this broker has, and that a successor with these takeovers never had. `None` if the two remember no
    /// generation in common.
    ///
    /// # Errors
    /// If an entry can't be read.
    pub fn leftovers(self, successor: &[Fork]) -> Result<Option<Leftovers>, StateError> {
        let Self { mut engine, journal, found, .. } = self;
        let resumed = found.finish();
        resumed.iter().try_for_each(|resumed| resumed.replay(&mut engine, |_| true))?;
        let end = resumed.as_ref().map(Resumed::end).unwrap_or_default();
        Ok(engine.engine().lost_to(successor).map(|lost| Leftovers { end, lost, reader: journal.reader }))
    }
}
