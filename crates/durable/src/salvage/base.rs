//! The frame at which a salvage begins its replay: a checkpoint, or the first frame of all.

use super::is_piece;
use crate::log::{KIND_CHECKPOINT_BEGIN, KIND_MEMBER, KIND_STEP};
use postroad_engine::SNAPSHOT_PIECE;
use postroad_journal::{Begin, Lsn, Remains, Remnant};

/// A place in the log from which the state can be rebuilt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Base {
    pub(super) first: Lsn,
    /// The frame behind the pieces of its checkpoint.
    end: Lsn,
    /// No piece is missing, as far as can be told.
    pub(super) is_whole: bool,
}

/// A checkpoint that was seen.
#[derive(Clone, Copy, Debug)]
struct Seen {
    base: Base,
    /// Its last piece is a short one, or a member's frame follows. One that a crash or a full disk has cut short ends otherwise.
    has_end: bool,
    /// The last frame that was missing before it.
    gap: Lsn,
    /// Pieces may follow.
    is_open: bool,
}

impl Base {
    const FIRST: Self = Self { first: Lsn(1), end: Lsn(1), is_whole: true };

    /// The checkpoint that the control file names. If that is damaged: an earlier state, if all steps since are there.
    pub(super) fn choose(remains: &Remains) -> Self {
        let named = match remains.begin() {
            Begin::First => return Self::FIRST,
            Begin::At(lsn) => Some(lsn),
            Begin::Unknown => None,
        };
        let (seen, only_steps) = checkpoints(remains, named);
        let wanted = match named {
            Some(lsn) => seen.iter().find(|seen| seen.base.first == lsn),
            None => seen.iter().rfind(|seen| seen.has_end).or(seen.last()),
        };
        let Some(wanted) = wanted else { return Self::FIRST };
        let is_whole = wanted.base.is_whole && (named.is_some() || wanted.has_end);
        if is_whole || !only_steps {
            return Self { is_whole, ..wanted.base };
        }
        let serves = |other: &&Seen| {
            other.base.is_whole
                && other.has_end
                && other.base.first < wanted.base.first
                && other.gap == wanted.gap
        };
        let earlier = seen.iter().rfind(serves).map(|other| other.base);
        earlier.or((wanted.gap == Lsn(0)).then_some(Self::FIRST)).unwrap_or(Self { is_whole, ..wanted.base })
    }

    /// Whether this belongs to the base's checkpoint.
    pub(super) fn holds(self, remnant: &Remnant) -> bool {
        match remnant {
            Remnant::Frame(frame) => frame.lsn < self.end,
            Remnant::Gap(gap) => gap.first < self.end,
        }
    }
}

/// The checkpoints in the log, with the `named` one also if its first piece is lost. And whether each of them follows from the steps before it,
/// unlike a state that was fetched from a cluster or salvaged.
fn checkpoints(remains: &Remains, named: Option<Lsn>) -> (Vec<Seen>, bool) {
    let (mut seen, mut only_steps, mut last_gap) = (Vec::<Seen>::new(), true, Lsn(0));
    let begin = |first, is_whole, gap| Seen {
        base: Base { first, end: first, is_whole },
        has_end: false,
        gap,
        is_open: true,
    };
    for remnant in remains.remnants() {
        match remnant {
            Remnant::Gap(gap) => {
                if let Some(first) = named.filter(|named| (gap.first..=gap.last).contains(named)) {
                    seen.push(begin(
                        first,
                        false,
                        if gap.first < first { first.previous() } else { last_gap },
                    ));
                }
                if let Some(open) = seen.last_mut().filter(|last| last.is_open && !last.has_end) {
                    (open.base.is_whole, open.base.end) = (false, gap.last.next());
                }
                last_gap = gap.last;
            }
            Remnant::Frame(frame) => {
                let kind = frame.label.kind;
                only_steps &= kind == KIND_STEP || is_piece(kind);
                if kind == KIND_CHECKPOINT_BEGIN {
                    seen.push(begin(frame.lsn, true, last_gap));
                }
                let Some(open) = seen.last_mut().filter(|last| last.is_open) else { continue };
                if is_piece(kind) {
                    open.base.is_whole &= open.base.end == frame.lsn;
                    // A salvaged state begins with an empty piece.
                    let is_start = kind == KIND_CHECKPOINT_BEGIN && frame.payload.is_empty();
                    open.has_end = frame.payload.len() < SNAPSHOT_PIECE && !is_start;
                    open.base.end = frame.lsn.next();
                } else {
                    open.has_end |= kind == KIND_MEMBER;
                    open.is_open = false;
                }
            }
        }
    }
    (seen, only_steps)
}
