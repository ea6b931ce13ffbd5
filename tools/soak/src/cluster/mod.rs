//! `cluster`: three members under load are killed, paused, cut off, restarted one by one, and lose their disks.

mod checker;
mod members;
mod traffic;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use postroad_proxy::Line;
use rustix::process::Signal;
use tokio::runtime::Builder;

use crate::books::Violation;
use crate::broker::Broker;
use crate::control::{Control, Phase};
use crate::kill::Plan;
use crate::random::Random;
use checker::Checker;
use members::{MEMBERS, Members};
use traffic::{Actor, STREAMS, Shared};

/// How long a cluster may take to get over a fault.
const PATIENCE: Duration = Duration::from_secs(120);

/// A fault, which is over when the function returns. It is given the machine that leads.
type Fault = fn(&mut Run<'_>, usize) -> Result<(), Violation>;

/// One fault a round, in turn, so that a short run has each of them.
const FAULTS: [(&str, Fault); 10] = [
    ("kills", |run, leader| run.kill_leader(leader)),
    ("pauses", |run, leader| run.pause(leader)),
    ("cuts", |run, leader| run.cut(&[leader])),
    ("lost disks", |run, _| run.lose_disk()),
    ("kills", |run, _| run.kill_some()),
    ("restarts one by one", |run, _| run.restart_each()),
    ("cuts", |run, leader| run.cut(&[(leader + 1) % MEMBERS, (leader + 2) % MEMBERS])),
    ("hand-overs", |run, leader| run.hand_over(leader)),
    ("pauses", |run, leader| run.pause((leader + 1) % MEMBERS)),
    ("kills", |run, leader| run.kill_while_behind(leader)),
];

/// What was done, when no promise was broken.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    faults: BTreeMap<&'static str, u32>,
    messages: u64,
    redeliveries: u64,
    /// From the kill of a leader to the next confirm, in order.
    failovers: Vec<Duration>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { faults, messages, redeliveries, failovers } = self;
        faults.iter().try_for_each(|(name, count)| write!(f, "{count} {name}, "))?;
        write!(
            f,
            "{messages} messages confirmed: none lost, none doubled, {redeliveries} delivered again and flagged"
        )?;
        if let (Some(middle), Some(most)) = (failovers.get(failovers.len() / 2), failovers.last()) {
            write!(
                f,
                "\nleader killed, to the next confirm: {middle:.2?} in the middle, {most:.2?} at most"
            )?;
        }
        Ok(())
    }
}

/// Runs the rounds, then waits until everything has arrived.
///
/// # Errors
/// The first [`Violation`].
pub(crate) fn run(plan: &Plan) -> Result<Summary, Violation> {
    let members = Members::start(plan)?;
    let options = members.brokers.iter().map(|broker| broker.options("")).collect();
    let shared = &Shared { control: Control::new(), members: options, checkers: Mutex::default() };
    let mut run = Run { members, shared, random: Random::new(plan.seed, 0), summary: Summary::default() };
    let kept = std::thread::scope(|scope| {
        for index in 0..2 * STREAMS.len() {
            let random = Random::new(plan.seed, index as u64 + 1);
            let actor = Actor { shared, stream: index / 2, produces: index % 2 == 0, random };
            scope.spawn(move || match Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime.block_on(actor.run()),
                Err(error) => {
                    shared.control.fail(Violation::new(format!("no runtime for a client: {error}")));
                }
            });
        }
        let kept = run.all_rounds(plan.rounds);
        shared.control.set_phase(Phase::Stop);
        kept
    });
    shared.control.check().and(kept)?;
    run.members.brokers.iter().try_for_each(Broker::check_log)?;
    run.summary.failovers.sort_unstable();
    let redeliveries = shared.checkers().iter().map(|checker| checker.redeliveries).sum();
    Ok(Summary { messages: run.confirmed(), redeliveries, ..run.summary })
}

/// Asks until the answer is good; the last bad one if it does not become so.
fn wait_for<T>(mut look: impl FnMut() -> Result<T, Violation>) -> Result<T, Violation> {
    let began = Instant::now();
    loop {
        match look() {
            Err(_) if began.elapsed() < PATIENCE => std::thread::sleep(Duration::from_millis(20)),
            seen => return seen,
        }
    }
}

fn pick(random: &mut Random, of: usize) -> usize {
    usize::try_from(random.between(0, of as u64 - 1)).unwrap_or_default()
}

struct Run<'s> {
    members: Members,
    shared: &'s Shared,
    random: Random,
    summary: Summary,
}

impl Run<'_> {
    fn all_rounds(&mut self, rounds: u32) -> Result<(), Violation> {
        for (round, (name, fault)) in (1..=rounds).zip(FAULTS.iter().cycle()) {
            let in_round = |violation| Violation::new(format!("round {round} ({name}): {violation}"));
            self.next_confirm().map_err(in_round)?;
            self.rest(100, 600);
            self.members.whole().and_then(|(leader, _)| fault(self, leader)).map_err(in_round)?;
            *self.summary.faults.entry(name).or_default() += 1;
        }
        self.members.whole()?;
        self.next_confirm()?;
        self.shared.control.set_phase(Phase::Finish);
        wait_for(|| self.shared.checkers().iter().try_for_each(Checker::check_end))
    }

    fn confirmed(&self) -> u64 {
        self.shared.checkers().iter().map(|checker| checker.confirmed).sum()
    }

    fn next_confirm(&self) -> Result<(), Violation> {
        let before = self.confirmed();
        let is_over = || self.confirmed() > before || self.shared.control.check().is_err();
        wait_for(|| {
            is_over().then_some(()).ok_or_else(|| Violation::new("nothing is confirmed any more".into()))
        })?;
        self.shared.control.check()
    }

    fn rest(&mut self, low: u64, high: u64) {
        std::thread::sleep(Duration::from_millis(self.random.between(low, high)));
    }

    /// The other two must go on without it.
    fn kill_leader(&mut self, leader: usize) -> Result<(), Violation> {
        let began = Instant::now();
        self.members.brokers[leader].kill()?;
        // Its last confirms are still on their way. Nobody is elected so soon.
        self.rest(500, 500);
        self.next_confirm()?;
        self.summary.failovers.push(began.elapsed());
        self.members.brokers[leader].spawn()
    }

    /// Kills one, two or all of them.
    fn kill_some(&mut self) -> Result<(), Violation> {
        let first = pick(&mut self.random, MEMBERS);
        let killed = first..=first + pick(&mut self.random, MEMBERS);
        killed.clone().try_for_each(|at| self.members.brokers[at % MEMBERS].kill())?;
        self.rest(0, 1_500);
        killed.into_iter().try_for_each(|at| self.members.brokers[at % MEMBERS].spawn())
    }

    /// Kills the leader when only one other member has what it confirmed last.
    fn kill_while_behind(&mut self, leader: usize) -> Result<(), Violation> {
        let behind = (leader + 1 + pick(&mut self.random, 2)) % MEMBERS;
        self.members.brokers[behind].kill()?;
        self.rest(300, 2_000);
        self.members.brokers[leader].kill()?;
        self.members.brokers[behind].spawn()?;
        self.rest(500, 500);
        self.next_confirm()?;
        self.members.brokers[leader].spawn()
    }

    fn pause(&mut self, at: usize) -> Result<(), Violation> {
        self.members.brokers[at].signal(Signal::STOP)?;
        self.rest(500, 3_000);
        self.members.brokers[at].signal(Signal::CONT)
    }

    /// These members hear nothing of the others for a while, and keep their clients.
    fn cut(&mut self, deaf: &[usize]) -> Result<(), Violation> {
        let line = if pick(&mut self.random, 2) == 0 { Line::Cut } else { Line::Silent };
        deaf.iter().for_each(|&at| self.members.lines[at].set(line));
        self.rest(500, 3_500);
        deaf.iter().for_each(|&at| self.members.lines[at].set(Line::Up));
        self.next_confirm()
    }

    fn lose_disk(&mut self) -> Result<(), Violation> {
        let broker = &mut self.members.brokers[pick(&mut self.random, MEMBERS)];
        broker.kill()?;
        broker.lose_data()?;
        broker.spawn()
    }

    /// As for an upgrade.
    fn restart_each(&mut self) -> Result<(), Violation> {
        for at in 0..MEMBERS {
            self.members.brokers[at].stop()?;
            self.members.brokers[at].spawn()?;
            self.members.whole()?;
        }
        Ok(())
    }

    fn hand_over(&mut self, leader: usize) -> Result<(), Violation> {
        let next = (leader + 1) % MEMBERS;
        wait_for(|| {
            let (leader, numbers) = self.members.whole()?;
            if leader == next {
                return Ok(());
            }
            self.members.brokers[leader].post(&format!("members/{}/lead", numbers[next]))?;
            Err(Violation::new(format!("member {} does not take over", numbers[next])))
        })
    }
}
