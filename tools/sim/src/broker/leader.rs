//! A broker that leads a cluster: its steps count when a majority has them, and it tells things only while it has the lease.

use super::{Broker, Sabotage};
use postroad_cluster::Group;
use postroad_durable::{DurableEngine, DurableError, OpenedFollower};
use postroad_journal::Reader;

/// One term of a leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct Term {
    pub(crate) number: u64,
    /// The time by its machine's clock, in milliseconds.
    now: u64,
    /// Entries, each with the number of this term's steps up to it.
    entries: Vec<(u64, u64)>,
    /// Steps that the leader holds for safe.
    pub(crate) safe: u64,
}

impl Term {
    /// The steps of this term in a log that has its entries up to this one.
    pub(crate) fn steps_up_to(&self, index: u64) -> u64 {
        self.entries.iter().rfind(|(entry, _)| *entry <= index).map_or(0, |(_, steps)| *steps)
    }
}

impl Broker {
    /// A member was elected.
    pub(crate) fn lead(
        opened: OpenedFollower,
        config: &super::Config,
        now: u64,
    ) -> Result<Self, DurableError> {
        let OpenedFollower { follower, writer, keeper, reader, .. } = opened;
        let number = follower.group().leading().unwrap_or(0);
        let engine = follower.lead(&config.settings, config.started);
        let mut broker = Self::over(engine, (writer, keeper, reader), config.sabotage);
        broker.term = Some(Term { number, now, ..Term::default() });
        broker.flush()?;
        Ok(broker)
    }

    pub(crate) fn group(&self) -> Option<&Group> {
        self.engine.group()
    }

    /// Engine and journal, for the work with other members.
    pub(crate) const fn member(&mut self) -> (&mut DurableEngine<()>, &Reader) {
        (&mut self.engine, &self.reader)
    }

    /// The clock goes on, also while the process stands still.
    pub(crate) const fn set_clock(&mut self, now: u64) {
        if let Some(term) = &mut self.term {
            term.now = now;
        }
    }

    /// Does what follows of packets and ticks.
    pub(crate) fn attend(&mut self) -> Result<(), DurableError> {
        self.engine.attend()?;
        self.pass_on();
        Ok(())
    }

    pub(crate) fn may_tell(&self) -> bool {
        self.term
            .as_ref()
            .is_none_or(|term| self.sabotage == Sabotage::NoLease || self.engine.may_tell(term.now))
    }

    /// Notes which entry has the latest steps, and how many are safe.
    pub(super) fn note_entries(&mut self) {
        let (Some(term), Some(group)) = (&mut self.term, self.engine.group()) else { return };
        if group.leading() == Some(term.number) {
            if term.steps_up_to(u64::MAX) < self.steps {
                term.entries.push((group.last(), self.steps));
            }
            term.safe = term.steps_up_to(group.safe());
        }
    }
}
