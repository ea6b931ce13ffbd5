//! A member that leads: what its engine decides is told when a majority of the disks has it.

use crate::engine::{DurableEngine, DurableError};
use crate::member::state::StateCopy;
use bytes::Bytes;
use postroad_cluster::{Fault, Group, MemberId, Packet, Sites, TooOld, Unchanged};
use postroad_engine::{ConnId, Engine};

impl<R> DurableEngine<R> {
    /// Does what the group wants, and hears from it what is safe. Does nothing for a broker of its own.
    pub(crate) fn follow_group(&mut self) -> Result<(), DurableError> {
        let Self { engine, log, replica, outbox, out, .. } = self;
        let Some(replica) = replica else { return Ok(()) };
        replica.work(log, |step, place| {
            engine.placed(step.step, place);
            out.reuse(step.payload);
        })?;
        if replica.group.leading() != Some(replica.term) {
            return Err(DurableError::Deposed);
        }
        // Producers get their credit with the confirms, so this slows them down to the pace of the own disk.
        if !replica.group.is_far_behind()
            && let Some(step) = replica.take_safe_step()
        {
            outbox.release(step);
        }
        if replica.is_checkpoint_safe() {
            log.checkpoint_is_safe();
        }
        self.tell_disk_full();
        Ok(())
    }

    /// Refuses messages while fewer than `least` members vote. Call it again when the members change.
    pub fn require_voters(&mut self, least: u8) {
        let voters = self.group().map_or(1, |group| group.members().voters.len());
        self.engine.each(|engine| engine.set_lacks_voters(voters < least.into()));
    }

    /// For a member of a cluster: to be called every [`TICK_MS`](postroad_cluster::TICK_MS).
    pub fn tick(&mut self, now: u64) {
        if let Some(replica) = &mut self.replica {
            replica.tick(now, &mut self.log, self.engine.engine());
        }
    }

    /// As [`Group::set_sites`].
    pub fn set_sites(&mut self, sites: Sites) {
        if let Some(replica) = &mut self.replica {
            replica.group.set_sites(sites);
        }
    }

    /// As [`Group::switch_to`].
    ///
    /// # Errors
    /// [`Unchanged`] with the reason.
    pub fn switch_to(&mut self, site: &str, asked: u64) -> Result<(), Unchanged> {
        self.replica.as_mut().ok_or(Unchanged::Busy)?.group.switch_to(site, asked)
    }

    /// A packet came from another member. The next flush does what follows of it.
    ///
    /// # Errors
    /// [`Fault`], of the other member or of this one.
    pub fn receive(&mut self, now: u64, from: MemberId, bytes: &Bytes) -> Result<(), Fault> {
        self.replica.as_mut().map_or(Ok(()), |replica| replica.group.receive(now, from, bytes))
    }

    /// The packets for other members.
    pub fn take_packets(&mut self) -> Vec<Packet> {
        self.replica.as_mut().map(|replica| replica.group.take_packets()).unwrap_or_default()
    }

    /// Whether effects and answers may be handed out: always by a broker of its own, and by a member while nobody else can lead.
    /// To be asked each time before [`Self::send_ready`].
    #[must_use]
    pub fn may_tell(&self, now: u64) -> bool {
        self.replica.as_ref().is_none_or(|replica| replica.group.has_lease(now))
    }

    /// Whether everything that was decided is on a majority of the disks. Of a broker of its own [`Self::is_idle`] says it.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        self.replica.as_ref().is_none_or(|replica| replica.is_safe())
    }

    /// The group, if this is a member of a cluster.
    #[must_use]
    pub fn group(&self) -> Option<&Group> {
        self.replica.as_ref().map(|replica| &replica.group)
    }

    /// The same, to set its measurements and to serve [`Group::take_missing`].
    pub fn group_mut(&mut self) -> Option<&mut Group> {
        self.replica.as_mut().map(|replica| &mut replica.group)
    }

    /// Lets somebody join the cluster who is reached at this URL and reads records up to this level; gives the number that it gets.
    ///
    /// # Errors
    /// [`Unchanged`] if it is too old, another change is under way, or this is no member that leads.
    pub fn admit(&mut self, address: &str, level: u8) -> Result<MemberId, Unchanged> {
        TooOld::check(level, self.engine().level())?;
        let replica = self.replica.as_mut().ok_or(Unchanged::Busy)?;
        replica.group.admit(address)
    }

    /// Proposes other settings for the cluster; gives the entry with which they count.
    ///
    /// # Errors
    /// As [`Self::admit`].
    pub fn amend(&mut self, settings: String) -> Result<u64, Unchanged> {
        self.replica.as_mut().ok_or(Unchanged::Busy)?.group.amend(settings.into())
    }

    /// Ends the membership of another member, if most of the other voters have answered since the time `asked`.
    ///
    /// # Errors
    /// [`Unchanged`] if that can't be done now, or there is no such member.
    pub fn remove_member(&mut self, member: MemberId, asked: u64) -> Result<(), Unchanged> {
        let replica = self.replica.as_mut().ok_or(Unchanged::Busy)?;
        replica.group.remove(member, asked)
    }

    /// The registered connections.
    #[must_use]
    pub fn conns(&self) -> Vec<ConnId> {
        self.outbox.ids()
    }

    /// As [`Engine::pause_deliveries`].
    pub fn pause_deliveries(&mut self, conn: ConnId) -> u64 {
        let mut unfinished = 0;
        self.engine.each(|engine| unfinished = engine.pause_deliveries(conn));
        unfinished
    }

    /// As [`Engine::pause_replies`].
    pub fn pause_replies(&mut self, conn: ConnId) -> u64 {
        let mut open = 0;
        self.engine.each(|engine| open = engine.pause_replies(conn));
        open
    }

    /// As [`Engine::close_drained`].
    pub fn close_drained(&mut self, conn: ConnId) {
        self.engine.each(|engine| engine.close_drained(conn));
    }

    /// As [`Engine::count_discards`].
    pub fn count_discards(&mut self) {
        self.engine.each(Engine::count_discards);
    }

    /// As [`Engine::carry_backlog`].
    pub fn carry_backlog(&mut self) {
        self.engine.each(Engine::carry_backlog);
    }

    /// Lets another member lead: this one, or the one that has most. Flush nothing and hand out nothing from here on, but call
    /// [`Self::attend`] until the group says that it has handed over.
    ///
    /// # Errors
    /// [`Unchanged`] if no such member can.
    pub fn hand_over(&mut self, to: Option<MemberId>) -> Result<MemberId, Unchanged> {
        let replica = self.replica.as_mut().ok_or(Unchanged::Busy)?;
        replica.group.hand_over(to)
    }

    /// Does what the group wants, while nothing is flushed any more.
    ///
    /// # Errors
    /// As [`Self::flush`].
    pub fn attend(&mut self) -> Result<(), DurableError> {
        self.follow_group()
    }

    /// Encodes a bounded part of the state for [`Self::copy_state`], and returns whether that call has little left to do. Call it in
    /// each turn until then. Flushes keep the encoded parts until [`Self::end_copying`].
    pub fn prepare_copy(&mut self) -> bool {
        self.is_copying = true;
        // A flush that begins a checkpoint leaves steps for the next one. They would be in the copy and in a later entry too.
        self.engine().steps_waiting() == 0 && self.engine.advance_draft()
    }

    /// No member waits for a copy any more.
    pub const fn end_copying(&mut self) {
        self.is_copying = false;
    }

    /// A copy of the state, to be made right after a flush: a later change would be in the copy and in a later entry too. Hand
    /// nothing of it out before its last entry is safe. `None` while the members change, and for a broker of its own.
    pub fn copy_state(&mut self) -> Option<StateCopy> {
        let replica = self.replica.as_ref().filter(|replica| !replica.group.is_changing())?;
        Some(StateCopy::of(&mut self.engine, replica, replica.group.end(), &mut self.log))
    }
}
