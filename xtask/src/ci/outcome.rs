//! The result of each stage's last run: files under `target/ci`.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::report::Totals;
use crate::run;
use crate::workspace::Workspace;

/// The unit of times in `/proc`, which is the same on every Linux.
const TICKS_PER_SECOND: u64 = 100;

/// The result of one run of a stage.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Outcome {
    /// The commit, and a digest of the changes that were not committed.
    pub(super) sources: String,
    pub(super) totals: Totals,
    pub(super) seconds: u64,
    /// Includes every process that the stage has waited for.
    pub(super) cpu_seconds: u64,
}

/// The directory with the outcome, the output and the proved ids of each stage.
pub(super) struct Records {
    directory: PathBuf,
    /// The sources of this run, as in [`Outcome::sources`].
    sources: String,
}

impl Records {
    pub(super) fn open(workspace: &Workspace) -> Result<Self, String> {
        let directory = workspace.output().join("ci");
        std::fs::create_dir_all(&directory).map_err(|e| format!("{}: {e}", directory.display()))?;
        Ok(Self { directory, sources: sources(workspace.root())? })
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    fn file(&self, stage: &str, extension: &str) -> PathBuf {
        self.directory.join(format!("{}.{extension}", stage.replace([' ', '/'], "-")))
    }

    /// The file for a stage's output.
    pub(super) fn log(&self, stage: &str) -> PathBuf {
        self.file(stage, "log")
    }

    /// The file for the ids that a stage's tests prove.
    pub(super) fn ids(&self, stage: &str) -> PathBuf {
        self.file(stage, "ids")
    }

    pub(super) fn output(&self, stage: &str) -> Result<String, String> {
        let log = self.log(stage);
        let bytes = std::fs::read(&log).map_err(|e| format!("{}: {e}", log.display()))?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    pub(super) fn forget(&self, stage: &str) -> Result<(), String> {
        for file in [self.file(stage, "json"), self.ids(stage)] {
            match std::fs::remove_file(&file) {
                Err(e) if e.kind() != ErrorKind::NotFound => return Err(format!("{}: {e}", file.display())),
                _ => {}
            }
        }
        Ok(())
    }

    /// Records the stage that this process has run.
    pub(super) fn write(&self, stage: &str, totals: Totals, took: Duration) -> Result<(), String> {
        let Totals { passed, failed, skipped, retries } = totals;
        let record = json!({
            "sources": self.sources, "seconds": took.as_secs(), "cpu_seconds": cpu_seconds()?,
            "passed": passed, "failed": failed, "skipped": skipped, "retries": retries,
        });
        let (file, partial) = (self.file(stage, "json"), self.file(stage, "partial"));
        let written =
            std::fs::write(&partial, record.to_string()).and_then(|()| std::fs::rename(&partial, &file));
        written.map_err(|e| format!("{}: {e}", file.display()))
    }

    /// `None` if the stage has not run to its end.
    pub(super) fn read(&self, stage: &str) -> Result<Option<Outcome>, String> {
        let file = self.file(stage, "json");
        match std::fs::read(&file) {
            Ok(bytes) => {
                parse(&bytes).map(Some).ok_or_else(|| format!("{} is damaged: delete it", file.display()))
            }
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(None),
            Err(e) => Err(format!("{}: {e}", file.display())),
        }
    }

    /// The outcome of a stage, if all of it has passed on the sources of this run.
    pub(super) fn passed(&self, stage: &str) -> Result<Option<Outcome>, String> {
        Ok(self
            .read(stage)?
            .filter(|it| it.sources == self.sources && it.totals.failed + it.totals.skipped == 0))
    }
}

fn parse(bytes: &[u8]) -> Option<Outcome> {
    let record: Value = serde_json::from_slice(bytes).ok()?;
    let number = |key: &str| record[key].as_u64();
    Some(Outcome {
        sources: record["sources"].as_str()?.to_owned(),
        totals: Totals {
            passed: number("passed")?,
            failed: number("failed")?,
            skipped: number("skipped")?,
            retries: number("retries")?,
        },
        seconds: number("seconds")?,
        cpu_seconds: number("cpu_seconds")?,
    })
}

/// The commit of a checkout, followed by a digest if files differ from it.
fn sources(root: &Path) -> Result<String, String> {
    let git = |arguments: &[&str]| run::output(Command::new("git").args(arguments).current_dir(root));
    let commit = git(&["rev-parse", "--short", "HEAD"])?.trim().to_owned();
    let changes = git(&["diff", "--binary", "--no-ext-diff", "HEAD"])?;
    let untracked = git(&["ls-files", "--others", "--exclude-standard", "-z"])?;
    if changes.is_empty() && untracked.is_empty() {
        return Ok(commit);
    }
    let mut digest = DefaultHasher::new();
    (&changes, &untracked).hash(&mut digest);
    for file in untracked.split_terminator('\0').map(|name| root.join(name)).filter(|file| file.is_file()) {
        std::fs::read(&file).map_err(|e| format!("{}: {e}", file.display()))?.hash(&mut digest);
    }
    Ok(format!("{commit}+{:016x}", digest.finish()))
}

/// User and system time of this process, and of the children that have ended.
fn cpu_seconds() -> Result<u64, String> {
    let stat = std::fs::read_to_string("/proc/self/stat").map_err(|e| format!("/proc/self/stat: {e}"))?;
    ticks(&stat).map(|ticks| ticks / TICKS_PER_SECOND).ok_or_else(|| format!("/proc/self/stat is `{stat}`"))
}

/// The sum of fields 14 to 17. The second field is the program's name in brackets, and may contain spaces.
fn ticks(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(") ")?;
    fields.split(' ').skip(11).take(4).map(|field| field.parse::<u64>().ok()).sum()
}

pub(super) fn minutes(seconds: u64) -> String {
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(directory: &Path, sources: &str) -> Records {
        Records { directory: directory.to_owned(), sources: sources.to_owned() }
    }

    #[test]
    fn only_a_stage_that_passed_on_the_same_sources_is_resumed() {
        let directory = tempfile::tempdir().unwrap();
        let (before, after) = (records(directory.path(), "a"), records(directory.path(), "b"));
        let passed = Totals { passed: 3, retries: 1, ..Totals::default() };
        let took = Duration::from_secs(61);
        before.write("twins 1/4", passed, took).unwrap();
        before.write("failed", Totals { failed: 1, ..passed }, took).unwrap();
        before.write("skipped", Totals { skipped: 1, ..passed }, took).unwrap();

        let outcome = before.passed("twins 1/4").unwrap().unwrap();
        assert_eq!((outcome.totals, minutes(outcome.seconds).as_str()), (passed, "1:01"));
        assert_eq!(after.passed("twins 1/4"), Ok(None));
        for stage in ["failed", "skipped", "never run"] {
            assert_eq!(before.passed(stage), Ok(None), "{stage}");
        }
        before.forget("twins 1/4").unwrap();
        assert_eq!(before.read("twins 1/4"), Ok(None));
    }

    #[test]
    fn every_change_of_a_file_gives_other_sources() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let git =
            |arguments: &[&str]| run::output(Command::new("git").args(arguments).current_dir(root)).unwrap();
        git(&["init", "--quiet"]);
        std::fs::write(root.join("tracked"), "1").unwrap();
        git(&["add", "."]);
        git(&[
            "-c",
            "user.name=test",
            "-c",
            "user.email=test@localhost",
            "commit",
            "--no-gpg-sign",
            "-qm",
            "first",
        ]);
        let mut seen = vec![sources(root).unwrap()];
        for (file, text) in [("tracked", "2"), ("new", "1"), ("new", "2")] {
            std::fs::write(root.join(file), text).unwrap();
            let changed = sources(root).unwrap();
            assert!(!seen.contains(&changed), "{file} = {text}");
            assert_eq!(sources(root).unwrap(), changed);
            seen.push(changed);
        }
    }

    #[test]
    fn cpu_time_includes_children() {
        assert_eq!(ticks("7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 1 20 300 4000 20 0 1"), Some(4321));
    }
}
