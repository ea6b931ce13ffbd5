//! Faults that must lose no message. Each is over when its function returns.

use std::time::Instant;

use postroad_proxy::Line;
use rustix::process::Signal;

use super::brokers::MEMBERS;
use super::ledger::Ledger;
use super::{Run, wait_for};
use crate::books::Violation;

/// One entry in the list of a topology.
#[derive(Clone, Copy)]
pub(super) struct Fault {
    /// A plural for the summary.
    pub(super) name: &'static str,
    pub(super) inject: fn(&mut Run<'_>) -> Result<(), Violation>,
}

impl Fault {
    pub(super) const fn new(name: &'static str, inject: fn(&mut Run<'_>) -> Result<(), Violation>) -> Self {
        Self { name, inject }
    }
}

/// Faults of any topology.
impl Run<'_> {
    /// Kills `count` random brokers, and restarts them after at most `downtime_ms`.
    pub(super) fn kill(&mut self, count: usize, downtime_ms: u64) -> Result<(), Violation> {
        let killed = self.random.sample(count, self.brokers.all.len());
        killed.iter().try_for_each(|&index| self.brokers.all[index].kill())?;
        self.pause(0, downtime_ms);
        killed.iter().try_for_each(|&index| self.brokers.restart(index))
    }

    /// Cuts or silences `count` random links for at most `duration_ms`. After a silence, old frames arrive late.
    pub(super) fn interrupt_links(
        &mut self,
        count: usize,
        state: Line,
        duration_ms: u64,
    ) -> Result<(), Violation> {
        let paths = self.random.sample(count, self.brokers.path_count());
        self.interrupt(&paths, state, 0, duration_ms);
        self.traffic.control.check()
    }

    fn interrupt(&mut self, paths: &[usize], state: Line, least_ms: u64, most_ms: u64) {
        paths.iter().for_each(|&path| self.brokers.set_path(path, state));
        self.pause(least_ms, most_ms);
        paths.iter().for_each(|&path| self.brokers.set_path(path, Line::Up));
    }

    /// Waits until a producer gets one more confirm.
    pub(super) fn await_confirm(&self) -> Result<(), Violation> {
        self.await_next("confirm", |ledger| ledger.confirmed)
    }

    /// Waits until a consumer gets one more message.
    pub(super) fn await_delivery(&self) -> Result<(), Violation> {
        self.await_next("delivery", |ledger| ledger.deliveries)
    }

    fn await_next(&self, event: &str, counter: fn(&Ledger) -> u64) -> Result<(), Violation> {
        let before = self.traffic.total(counter);
        wait_for(|| {
            if self.traffic.total(counter) > before || self.traffic.control.check().is_err() {
                return Ok(());
            }
            Err(Violation::new(format!("there was no further {event}")))
        })?;
        self.traffic.control.check()
    }
}

/// Faults of a cluster. An `offset` counts members from the leader, so 0 is the leader.
impl Run<'_> {
    fn member(&mut self, offset: usize) -> Result<usize, Violation> {
        Ok((self.brokers.await_membership()?.leader + offset) % MEMBERS)
    }

    /// The other two must continue without it.
    pub(super) fn kill_leader(&mut self) -> Result<(), Violation> {
        let leader = self.member(0)?;
        let began = Instant::now();
        self.brokers.all[leader].kill()?;
        // Its last confirms are still in flight. No election ends this soon.
        self.pause(500, 500);
        self.await_confirm()?;
        self.summary.failovers.push(began.elapsed());
        self.brokers.restart(leader)
    }

    /// Kills the leader when only one other member has what it confirmed last.
    pub(super) fn kill_leader_while_one_lags(&mut self) -> Result<(), Violation> {
        let leader = self.member(0)?;
        let lagging = (leader + 1 + self.random.index(2)) % MEMBERS;
        self.brokers.all[lagging].kill()?;
        self.pause(300, 2_000);
        self.brokers.all[leader].kill()?;
        self.brokers.restart(lagging)?;
        self.pause(500, 500);
        self.await_confirm()?;
        self.brokers.restart(leader)
    }

    pub(super) fn freeze_member(&mut self, offset: usize) -> Result<(), Violation> {
        let member = self.member(offset)?;
        self.brokers.all[member].signal(Signal::STOP)?;
        self.pause(500, 3_000);
        self.brokers.all[member].signal(Signal::CONT)
    }

    /// These members receive nothing from the others for a while, and keep their clients.
    pub(super) fn isolate_members(&mut self, offsets: &[usize]) -> Result<(), Violation> {
        let leader = self.member(0)?;
        let members: Vec<usize> = offsets.iter().map(|offset| (leader + offset) % MEMBERS).collect();
        let state = if self.random.happens(500) { Line::Cut } else { Line::Silent };
        self.interrupt(&members, state, 500, 3_500);
        self.await_confirm()
    }

    pub(super) fn lose_disk(&mut self) -> Result<(), Violation> {
        let broker = &mut self.brokers.all[self.random.index(MEMBERS)];
        broker.kill()?;
        broker.lose_data()?;
        broker.spawn()
    }

    pub(super) fn rolling_restart(&mut self) -> Result<(), Violation> {
        for member in 0..MEMBERS {
            self.brokers.all[member].stop()?;
            self.brokers.restart(member)?;
            self.brokers.await_membership()?;
        }
        Ok(())
    }

    pub(super) fn transfer_leadership(&mut self) -> Result<(), Violation> {
        let next = self.member(1)?;
        wait_for(|| {
            let membership = self.brokers.await_membership()?;
            if membership.leader == next {
                return Ok(());
            }
            let number = &membership.numbers[next];
            self.brokers.all[membership.leader].post(&format!("members/{number}/lead"))?;
            Err(Violation::new(format!("member {number} does not take over")))
        })
    }
}
