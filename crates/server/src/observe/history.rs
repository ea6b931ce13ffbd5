//! The latest deliveries of messages that have an id, for `explain message` (EXP-6).
//!
//! Writing must be cheap, so it only appends to a ring: a hash of the id when a delivery begins, a range when deliveries end.
//! A search puts the two together.

use super::spans::{Outcome, Party};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// Deliveries that are told of one message: the first half of them, and the latest.
const TOLD: usize = 32;

#[derive(Debug)]
enum Entry {
    /// The time of the entries behind it.
    Time(u64),
    Begun {
        party: Arc<Party>,
        number: u64,
        id: u64,
        /// The topic or queue, where the link does not name it.
        address: Option<Arc<str>>,
    },
    Ended {
        party: Arc<Party>,
        first: u64,
        last: u64,
        outcome: Outcome,
    },
}

impl Entry {
    fn bytes(&self) -> usize {
        size_of::<Self>()
            + match self {
                // The last entry of a link pays for its names.
                Self::Ended { party, last: u64::MAX, .. } => 128 + party.address.len() + party.peer.len(),
                Self::Begun { address: Some(address), .. } => 32 + address.len(),
                _ => 0,
            }
    }
}

#[derive(Debug, Default)]
struct Ring {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The time of the first entries; `None` if no history is kept.
    since: Option<u64>,
}

/// The history, for those who search it.
#[derive(Clone, Debug, Default)]
pub(crate) struct History(Arc<Mutex<Ring>>);

/// One delivery to this broker or from it.
#[derive(Debug)]
pub(crate) struct Passage {
    pub(crate) time: u64,
    pub(crate) party: Arc<Party>,
    /// `None` while it is open.
    pub(crate) outcome: Option<Outcome>,
    number: u64,
    address: Option<Arc<str>>,
}

impl Passage {
    /// The queue, channel or topic; empty if it is unknown.
    pub(crate) fn address(&self) -> &str {
        self.address.as_ref().unwrap_or(&self.party.address)
    }
}

/// The history of one message.
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// Nothing is known of earlier times; `None` if no history is kept.
    pub(crate) since: Option<u64>,
    pub(crate) passages: Vec<Passage>,
    /// Deliveries that are left out.
    pub(crate) omitted: usize,
}

impl History {
    /// Reads the whole ring: call it on a thread that may block.
    pub(crate) fn of(&self, id: &str) -> Past {
        let ring = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (wanted, mut time) = (hash(id), ring.since.unwrap_or_default());
        let mut past = Past { since: ring.since, ..Past::default() };
        for entry in &ring.entries {
            match entry {
                Entry::Time(then) => time = *then,
                Entry::Begun { party, number, id, address } if *id == wanted => {
                    if past.passages.len() == TOLD {
                        past.passages.remove(TOLD / 2);
                        past.omitted += 1;
                    }
                    past.passages.push(Passage {
                        time,
                        party: Arc::clone(party),
                        outcome: None,
                        number: *number,
                        address: address.clone(),
                    });
                }
                Entry::Begun { .. } => {}
                Entry::Ended { party, first, last, outcome } => {
                    for passage in &mut past.passages {
                        if Arc::ptr_eq(&passage.party, party) && (*first..=*last).contains(&passage.number) {
                            passage.outcome.get_or_insert(*outcome);
                        }
                    }
                }
            }
        }
        past
    }
}

/// The engine loop's end of the history.
pub(super) struct Recorder {
    history: History,
    limit: usize,
    /// Entries that are not in the ring yet.
    fresh: Vec<Entry>,
    /// The time of the newest entries.
    time: u64,
}

impl Recorder {
    /// Begins a history of so many bytes.
    pub(super) fn new(history: History, limit: usize, now: u64) -> Self {
        history.0.lock().unwrap_or_else(PoisonError::into_inner).since = Some(now);
        Self { history, limit, fresh: Vec::new(), time: now }
    }

    pub(super) fn begin(
        &mut self,
        now: u64,
        party: &Arc<Party>,
        number: u64,
        id: &str,
        address: Option<Arc<str>>,
    ) {
        if std::mem::replace(&mut self.time, now) != now {
            self.fresh.push(Entry::Time(now));
        }
        self.fresh.push(Entry::Begun { party: Arc::clone(party), number, id: hash(id), address });
    }

    pub(super) fn end(&mut self, party: &Arc<Party>, (first, last): (u64, u64), outcome: Outcome) {
        self.fresh.push(Entry::Ended { party: Arc::clone(party), first, last, outcome });
    }

    /// Moves new entries into the ring. During a search they wait, up to the size of the ring.
    pub(super) fn flush(&mut self) {
        if self.fresh.is_empty() {
            return;
        }
        let most = self.limit / size_of::<Entry>();
        let shared = &self.history.0;
        let ring = if self.fresh.len() < most { shared.try_lock().ok() } else { shared.lock().ok() };
        let Some(mut ring) = ring else { return };
        if ring.entries.capacity() == 0 {
            // Growth by doubling would pass the limit.
            ring.entries.reserve_exact(most);
        }
        for entry in self.fresh.drain(..) {
            ring.bytes += entry.bytes();
            while ring.bytes > self.limit
                && let Some(oldest) = ring.entries.pop_front()
            {
                ring.bytes -= oldest.bytes();
                if let Entry::Time(time) = oldest {
                    ring.since = Some(time);
                }
            }
            ring.entries.push_back(entry);
        }
    }
}

/// Needs no secret key: a sender who wants a collision can send the same id.
fn hash(id: &str) -> u64 {
    let mix = |hash: u64, word: u64| (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    // Libraries of JMS show ids with this prefix, and some send them without it.
    let id = id.strip_prefix("ID:").unwrap_or(id);
    let (words, rest) = id.as_bytes().as_chunks::<8>();
    let rest = rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte));
    words.iter().fold(mix(0, rest), |hash, word| mix(mix(hash, u64::from_le_bytes(*word)), 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::Operation;

    #[test]
    fn the_oldest_deliveries_are_forgotten_and_the_answer_says_since_when() {
        let history = History::default();
        let mut recorder = Recorder::new(history.clone(), 30 * size_of::<Entry>(), 0);
        let party = Arc::new(Party { operation: Operation::Deliver, address: "q".into(), peer: "c".into() });
        for number in 1..=100 {
            recorder.begin(number, &party, number, &format!("ID:order-number-{number}"), None);
            recorder.end(&party, (0, number - 1), Ok("accepted"));
            recorder.flush();
        }
        let of = |number: u64| history.of(&format!("order-number-{number}"));
        let told = |number| of(number).passages.iter().map(|one| (one.time, one.outcome)).collect::<Vec<_>>();
        assert_eq!((told(90), of(90).since), (vec![], Some(90)));
        assert_eq!([told(91), told(100)], [[(91, Some(Ok("accepted")))], [(100, None)]]);
    }
}
