//! `postroad journal`: the files of a broker that does not run.

use super::failure::{Failure, Outcome};
use super::print::{self, Column, bytes, cell, yes_or_no};
use clap::{Args, Subcommand};
use postroad_journal::{Damage, Error, FileDisk, Report, SegmentReport, verify};
use serde_json::{Value, json};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Verify or salvage the journal, the files in which a broker stores its data
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad journal verify /var/lib/postroad
  postroad journal verify data --json
  postroad journal salvage /var/lib/postroad")]
pub(crate) struct JournalCommand {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Read the whole journal of a stopped broker, and report any corruption
    ///
    /// The checksum and sequence of every frame are checked, and nothing is changed. A torn tail after kill -9 or a power failure
    /// is not corruption: nothing in it was confirmed. The command refuses to run while a broker uses the directory.
    ///
    /// The exit code is 0 if the journal is intact, and 1 if it is corrupt, in use or missing.
    Verify(Verify),
    /// Recover every readable message of a corrupt journal, and list what is missing
    ///
    /// The original is moved unchanged to DIR.damaged, and a repaired directory replaces it. That needs free space for all stored
    /// messages. The list is saved there as salvage.txt. A cluster member becomes a single broker. An intact journal is left
    /// alone. If the command is interrupted, run it again.
    ///
    /// The exit code is 0 if there is an intact directory afterwards, even if messages are missing.
    Salvage(Salvage),
}

#[derive(Debug, Args)]
struct Salvage {
    /// The broker's data directory
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Write the repaired directory here, and leave DIR in place: for a mount point or a failing disk
    #[arg(long, value_name = "NEW_DIR")]
    to: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct Verify {
    /// The broker's data directory
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

const COLUMNS: &[Column<SegmentReport>] = &[
    ("SEGMENT", |s| s.number.dotted()),
    ("FILE", |s| cell(&s.file)),
    ("SIZE", |s| bytes(s.size)),
    ("USED", |s| bytes(s.used)),
    ("FRAMES", |s| cell(&s.frames)),
    ("FIRST", |s| cell(&s.first.0)),
    ("LAST", |s| cell(&s.last.0)),
    ("READ AT START", |s| yes_or_no(s.is_replayed)),
];

impl JournalCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        match self.verb {
            Verb::Verify(command) => command.run(),
            Verb::Salvage(Salvage { folder, to }) => {
                let report = postroad_server::salvage(&folder, to.as_deref());
                print::line(&report.map_err(|error| Failure::failed(error.to_string()))?)
            }
        }
    }
}

impl Verify {
    fn run(&self) -> Outcome {
        let report = look(&self.folder)?;
        let segments: Vec<Value> = report.segments.iter().map(segment).collect();
        if self.json {
            print::json(&whole(&report, &segments))?;
        } else {
            print::table(COLUMNS, &report.segments, "no segments")?;
            print::line(&summary(&report))?;
            for file in &report.unreadable {
                print::line(&format!(
                    "the header of {file} is damaged, or was left incomplete by a crash; start the broker to check whether it recovers"
                ))?;
            }
        }
        if report.damage.is_empty() {
            return Ok(());
        }
        for damage in &report.damage {
            eprintln!("error: {damage}");
        }
        Err(Failure::silent().with_advice(format!(
            "damaged data may prevent the broker from starting: {}",
            remedy(&self.folder)
        )))
    }
}

fn remedy(folder: &Path) -> String {
    format!(
        "run 'postroad journal salvage {}' to save all readable messages, or restore a backup into another directory",
        folder.display()
    )
}

/// Reads the journal in `folder`. A control file that can't be read leaves nothing to check, but it is damage like any
/// other.
fn look(folder: &Path) -> Outcome<Report> {
    let shown = folder.display();
    let holds_journal = FileDisk::holds_journal(folder).map_err(|error| match error.kind() {
        ErrorKind::NotFound => Failure::failed(format!("directory {shown} does not exist")),
        _ => Failure::failed(format!("the directory {shown} can't be read: {error}")),
    })?;
    if !holds_journal {
        let advice = "specify the broker's data directory: the value of data_dir or --data-dir";
        return Err(Failure::failed(format!("no journal found in {shown}")).with_advice(advice));
    }
    verify(&FileDisk::read_only(folder)).map_err(|error| {
        let failure = Failure::failed(error.to_string());
        match error {
            Error::Locked { .. } => failure.with_advice("stop the broker before checking its journal"),
            Error::Damage(_) => failure.with_advice(format!(
                "the journal can't be checked without its control file: {}",
                remedy(folder)
            )),
            _ => failure,
        }
    })
}

fn segment(report: &SegmentReport) -> Value {
    json!({
        "segment": report.number.dotted(), "file": report.file,
        "size": report.size, "used": report.used, "frames": report.frames,
        "first": report.first.0, "last": report.last.0, "is_replayed": report.is_replayed,
    })
}

fn whole(report: &Report, segments: &[Value]) -> Value {
    let place = |damage: &Damage| json!({ "file": damage.file, "offset": damage.offset, "flaw": damage.flaw.to_string() });
    json!({
        "sound": report.damage.is_empty(), "life": report.life,
        "start": report.start.map(|(segment, lsn)| {
            json!({ "segment": segment.dotted(), "lsn": lsn.0 })
        }),
        "last": report.last.0, "clean_stop": report.clean_stop, "spare_files": report.spare,
        "unreadable_files": report.unreadable, "cut_off_segments": report.cut_off, "segments": segments,
        "damage": report.damage.iter().map(place).collect::<Vec<_>>(),
    })
}

fn summary(report: &Report) -> String {
    let frames: u64 = report.segments.iter().map(|segment| segment.frames).sum();
    let start = match report.start {
        Some((segment, lsn)) => format!("recovery starts at {lsn} in {segment}"),
        None => "recovery reads the whole journal".to_owned(),
    };
    let stop = if report.clean_stop { "clean shutdown" } else { "unclean shutdown" };
    let damage = match report.damage.len() {
        0 => "sound".to_owned(),
        1 => "damaged in 1 place".to_owned(),
        places => format!("damaged in {places} places"),
    };
    format!(
        "{damage}: {frames} frames up to {}, {stop}; {start}; run {}, {} spare files, {} segments truncated",
        report.last, report.life, report.spare, report.cut_off
    )
}
