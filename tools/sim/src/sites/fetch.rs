//! A machine that joins, or fetches a snapshot.

use super::machine::{Machine, Role};
use postroad_durable::member::{StateCopy, StateError, StateWriter, Transfer};
use postroad_durable::read_messages;
use std::sync::Arc;

/// A machine's attempts to get a snapshot.
#[derive(Debug)]
pub(super) struct Fetch {
    pub(super) transfer: Transfer,
    /// The machine that it asks.
    pub(super) source: usize,
    /// The copy that the source has made, with the source's start count and term.
    copy: Option<((u64, u64), StateCopy)>,
    /// The transfer has begun, and ends at this time.
    writer: Option<(u64, StateWriter)>,
}

impl Fetch {
    pub(super) fn role(transfer: Transfer, source: usize) -> Role {
        Role::Fetches(Box::new(Self { transfer, source, copy: None, writer: None }))
    }
}

impl Machine {
    /// A member that has a state of its own starts on that again. One that has discarded it asks the next machine.
    pub(super) fn give_up_fetching(&mut self) {
        let Role::Fetches(fetch) = &self.role else { return };
        let has_journal = !fetch.transfer.is_first() && !fetch.transfer.has_discarded();
        self.role =
            if has_journal { Role::Down } else { Fetch::role(fetch.transfer.clone(), fetch.source + 1) };
    }

    /// Goes on with joining or fetching; whether the state is stored.
    pub(super) fn fetch(&mut self, address: usize, source: &mut Self, now: u64) -> Result<bool, StateError> {
        let is_new = !matches!(&self.role, Role::Fetches(fetch) if !fetch.transfer.is_first());
        let known_at = source.group().and_then(|group| group.members().addresses.get(&self.member));
        if is_new && known_at != Some(&address.to_string()) {
            if let Role::Leads(leader) = &mut source.role
                && let Ok(member) = leader.engine.admit(&address.to_string(), self.program.level)
            {
                (self.member, self.role) = (member, Fetch::role(Transfer::first(member), 0));
            }
            return Ok(false);
        }
        match (self.receive_snapshot(source, now), &mut self.role) {
            (Err(StateError::GivenUp), _) => self.give_up_fetching(),
            (Err(error), Role::Fetches(fetch)) if error.is_no_space() => {
                fetch.transfer.note_no_space();
                (fetch.copy, fetch.writer) = (None, None);
            }
            (stored, _) => return stored,
        }
        Ok(false)
    }

    fn receive_snapshot(&mut self, source: &mut Self, now: u64) -> Result<bool, StateError> {
        let Role::Fetches(fetch) = &mut self.role else { return Ok(false) };
        let Fetch { transfer, copy, writer, .. } = &mut **fetch;
        let group = source.group().filter(|_| !self.hardware.awaits_turn).ok_or(StateError::GivenUp)?;
        let (origin, safe) = ((source.starts, group.vote().term), group.safe().min(group.on_disk()));
        if copy.is_none() {
            *copy = source.copy_state(transfer).map(|copy| (origin, copy));
        }
        let (_, copy) = copy.as_mut().filter(|(of, _)| *of == origin).ok_or(StateError::GivenUp)?;
        let setup = self.program.setup(0, now);
        if writer.is_none() && copy.index() <= safe {
            if !Transfer::room(&self.disk, &setup)?.holds(copy.bytes()) {
                return Err(StateError::GivenUp);
            }
            let begun = transfer.begin(Arc::new(self.disk.clone()), &setup, copy.bytes())?;
            *writer = Some((now + self.hardware.transfer_ms, begun));
        }
        let Some((_, mut writer)) = writer.take_if(|(end, _)| *end <= now) else { return Ok(false) };
        let (_, reader) = source.engine().ok_or(StateError::GivenUp)?;
        while let Some(piece) = copy.next(|wanted| Some(read_messages(reader, wanted)))? {
            writer.write(&piece)?;
        }
        transfer.finish(&self.disk, writer, &copy.end(self.member))?;
        (self.stored_as, self.role) = (Some(self.member), Role::Down);
        Ok(true)
    }

    fn copy_state(&mut self, transfer: &Transfer) -> Option<StateCopy> {
        match &mut self.role {
            Role::Leads(leader) if leader.resigns_at.is_none() => {
                leader.engine.flush().ok()?;
                leader.engine.copy_state()
            }
            Role::Follows(opened) => opened.follower.copy_state(transfer.member, transfer.floor()),
            _ => None,
        }
    }
}
