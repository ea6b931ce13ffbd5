//! Runs stages from one queue. Each is a process of this program (`ci --only STAGE`), so its output stays in one piece.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::outcome::{Outcome, Records, minutes};
use super::stages::Stage;
use crate::report::Totals;
use crate::run;
use crate::scratch::Scratch;

/// Stages that run at once. Each starts about as many threads or processes as there are cores, and tests with real clients often wait.
const AT_ONCE: usize = 2;

/// Starts stages.
pub(super) struct Runner<'a> {
    records: &'a Records,
    program: PathBuf,
    scratch: Option<Scratch>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(records: &'a Records) -> Result<Self, String> {
        // A copy: the build replaces this program while stages are still to be started.
        let program = records.directory().join("xtask");
        let copied = std::env::current_exe().and_then(|own| std::fs::copy(own, &program));
        copied.map_err(|e| format!("{}: {e}", program.display()))?;
        Ok(Self { records, program, scratch: Scratch::in_memory()? })
    }

    /// Runs stages of one tier. A free worker takes the next one. The outcomes have the order of the stages.
    pub(super) fn run<'s>(
        &self,
        stages: &[&'s Stage],
        resume: bool,
    ) -> Result<Vec<(&'s Stage, Outcome)>, String> {
        // Some long stages measure how long clients wait, so they run alone.
        let workers = if stages.iter().any(|stage| stage.tier.is_long()) { 1 } else { AT_ONCE };
        let next = AtomicUsize::new(0);
        let work = || {
            let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            let mine = places.take_while(|place| *place < stages.len());
            mine.map(|place| (place, self.outcome(stages[place], resume))).collect::<Vec<_>>()
        };
        let mut ended: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
            let joined = threads.into_iter().map(|thread| thread.join());
            joined.flat_map(|ended| ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
        });
        ended.sort_by_key(|(place, _)| *place);
        ended.into_iter().map(|(place, outcome)| Ok((stages[place], outcome?))).collect()
    }

    fn outcome(&self, stage: &Stage, resume: bool) -> Result<Outcome, String> {
        let Some(passed) = self.records.passed(&stage.name)?.filter(|_| resume) else {
            return self.start(stage);
        };
        println!("{}: passed earlier on these sources", stage.name);
        Ok(passed)
    }

    /// Runs one stage, and then prints its output.
    fn start(&self, stage: &Stage) -> Result<Outcome, String> {
        let (name, log) = (&stage.name, self.records.log(&stage.name));
        println!("{name}: started; its output goes to {}", log.display());
        self.records.forget(name)?;
        let mut command = Command::new(&self.program);
        command.args(["ci", "--only", name]).stdin(Stdio::null());
        // The long stages test the disk, too.
        let scratch = self.scratch.as_ref().filter(|_| !stage.tier.is_long());
        command.envs(scratch.map(|scratch| ("TMPDIR", scratch.path())));
        // A build server throws its target folder away.
        command.envs(run::is_build_server().then_some(("CARGO_INCREMENTAL", "0")));
        let status =
            File::create(&log).and_then(|file| command.stdout(file.try_clone()?).stderr(file).status());
        let status = status.map_err(|e| format!("the stage `{name}` could not be run: {e}"))?;
        let mut outcome = self.records.read(name)?.unwrap_or_default();
        outcome.totals.failed = outcome.totals.failed.max((!status.success()).into());
        let output = self.records.output(name)?;
        println!("\n==== {name}: {}\n{}", minutes(outcome.seconds), Totals::without_line(&output));
        Ok(outcome)
    }
}
