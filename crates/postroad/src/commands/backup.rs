//! `postroad backup` and `restore`: the data of a broker, saved while it runs, and put back.
//!
//! A backup is a folder of its own below the one that is named: the journal's segments, its control file, and `backup.json`, which
//! says what they are. A backup shares a full segment with the one before by a hard link, if both have the same digest.

use super::api::{Api, ApiArgs, Path, read};
use super::failure::{Failure, Outcome};
use super::print::{self, bytes};
use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use postroad_api::Digest;
use postroad_journal::{FileDisk, verify};
use postroad_model::name::check_broker_name;
use postroad_server::{BACKUP, UNFINISHED_RESTORE};
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path as FilePath, PathBuf};
use std::time::SystemTime;

/// Bytes that are written, or left as a hole, together.
const BLOCK: usize = 256 << 10;

/// The journal's control file.
const CONTROL: &str = "control";

/// Take a consistent online backup of all queues, channels and subscriptions
///
/// Each backup is a complete subdirectory of DIR. Data that is unchanged since the previous backup is neither transferred nor
/// stored again. The configuration file, certificates and passwords are not included.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad backup /backup/hamburg
  postroad restore /backup/hamburg --instead --data-dir /var/lib/postroad")]
pub(crate) struct BackupCommand {
    #[command(flatten)]
    api: ApiArgs,
    /// The directory for this broker's backups
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

/// Create a data directory from a backup
///
/// Specify whether the new broker replaces the original or runs beside it.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad restore /backup/hamburg --instead --data-dir /var/lib/postroad
  postroad restore /backup/hamburg/20261217T093000Z --beside test --data-dir test")]
#[command(group = clap::ArgGroup::new("as").required(true))]
pub(crate) struct RestoreCommand {
    /// A backup, or a directory of backups, of which the newest is used
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,
    /// Replace the original broker, with the same name and id
    #[arg(long, group = "as")]
    instead: bool,
    /// Run beside the original under this name. Links, bridges and joins to other brokers are stopped
    #[arg(long, group = "as", value_name = "NAME")]
    beside: Option<String>,
    /// The new data directory
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    #[command(flatten)]
    form: print::Form,
}

/// The description in a backup's folder.
#[derive(Debug, Serialize, Deserialize)]
struct Manifest {
    /// The broker's name.
    broker: String,
    /// The version that wrote the data.
    version: String,
    /// The journal's id.
    journal: String,
    /// Whether the data is that of a cluster's leader.
    #[serde(default)]
    cluster: bool,
    /// The broker required authentication. Releases up to 0.7 do not record it.
    #[serde(default)]
    secured: Option<bool>,
    /// The last frame.
    last: u64,
    segments: Vec<Segment>,
}

/// A segment of the journal, in the file of its place in the list.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Segment {
    number: u64,
    size: u64,
    used: u64,
    full: bool,
    /// The digest of the used bytes. The broker tells it on request.
    #[serde(default)]
    sha256: String,
}

impl Segment {
    /// Whether a file has this content.
    fn is_in(&self, file: &FilePath) -> io::Result<bool> {
        let mut file = File::open(file)?.take(self.used);
        let (mut digest, mut piece) = (Context::new(&SHA256), vec![0; 1 << 20]);
        loop {
            match file.read(&mut piece)? {
                0 => return Ok(STANDARD.encode(digest.finish()) == self.sha256),
                length => digest.update(&piece[..length]),
            }
        }
    }
}

impl Manifest {
    fn progress(&self, done: &str) -> indicatif::ProgressBar {
        let total = self.segments.iter().map(|segment| segment.used).sum();
        print::progress(
            Some(total),
            &format!("{{wide_bar}} {{binary_bytes}} of {{binary_total_bytes}} {done}"),
        )
    }

    /// Refuses a backup whose files have changed. The journal's own check takes a missing end for a crash.
    fn check_files(&self, backup: &FilePath) -> Outcome {
        let progress = self.progress("checked");
        for (place, segment) in self.segments.iter().enumerate() {
            let file = backup.join(file_name(place));
            if !segment.is_in(&file).map_err(|error| unusable(&file, &error))? {
                return Err(Failure::failed(format!("{} is damaged or incomplete", file.display()))
                    .with_advice("copy this backup again, or use a different backup"));
            }
            progress.inc(segment.used);
        }
        Ok(())
    }

    /// The file of this backup that a later one can share for a segment.
    fn file_with(&self, backup: &FilePath, segment: &Segment) -> Option<PathBuf> {
        let place = self.segments.iter().position(|held| held.full && held.sha256 == segment.sha256)?;
        let file = backup.join(file_name(place));
        if segment.is_in(&file).is_ok_and(|is_sound| is_sound) {
            return Some(file);
        }
        print::note(&format!(
            "warning: {} is damaged, and so are the older backups that share this file. Copying it again for this backup",
            file.display()
        ));
        None
    }
}

/// The broker's description of a backup that begins.
#[derive(Debug, Deserialize)]
struct Begun {
    id: u64,
    control: String,
    #[serde(flatten)]
    manifest: Manifest,
}

/// The name of a backup's file for the segment at this place of the list.
fn file_name(place: usize) -> String {
    format!("{:08}.seg", place + 1)
}

impl BackupCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        private_folder(&self.folder)?;
        let _running = clear_unfinished(&self.folder).map_err(|error| unusable(&self.folder, &error))?;
        let before = newest(&self.folder)?;
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let name = free_name(&self.folder, u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
        let target = self.folder.join(&name);
        let mut begun: Begun = read(&api.post(&Path::of("backups"), Map::new())?.body)?;
        let unfinished = self.folder.join(format!("{name}.unfinished"));
        let copied = copy(&api, &mut begun, &unfinished, before.as_deref());
        // The broker may have given it up already.
        drop(api.delete(&Path::of("backups").name(&begun.id.to_string())));
        let saved = copied.and_then(|copied| {
            check(&unfinished, begun.manifest.last)?;
            fs::rename(&unfinished, &target)
                .and_then(|()| sync(&self.folder))
                .map_err(|e| unusable(&target, &e))?;
            Ok(copied)
        });
        let (read, shared) = match saved {
            Ok(saved) => saved,
            Err(failure) => {
                // An unfinished backup is of no use.
                drop(fs::remove_dir_all(&unfinished));
                return Err(failure);
            }
        };
        if api.json {
            let folder = target.display().to_string();
            return print::json(&json!({ "folder": folder, "read_bytes": read, "shared_bytes": shared }));
        }
        let (read, shared) = (bytes(read), bytes(shared));
        print::line(&format!("{} written and verified: {read} read, {shared} unchanged", target.display()))
    }
}

/// Removes the backups that were broken off, unless another one is running. The lock that it gives tells that this one is.
fn clear_unfinished(folder: &FilePath) -> io::Result<File> {
    let lock = File::open(folder)?;
    match lock.try_lock() {
        Ok(()) => {
            for entry in fs::read_dir(folder)? {
                let entry = entry?;
                if entry
                    .file_name()
                    .to_str()
                    .and_then(|name| name.strip_suffix(".unfinished"))
                    .is_some_and(is_time)
                {
                    fs::remove_dir_all(entry.path())?;
                }
            }
        }
        Err(fs::TryLockError::WouldBlock) => {}
        // A file system without locks keeps them.
        Err(fs::TryLockError::Error(_)) => return Ok(lock),
    }
    lock.lock_shared()?;
    Ok(lock)
}

fn is_time(name: &str) -> bool {
    name.len() >= 16 && name.bytes().all(|byte| byte.is_ascii_digit() || b"TZ-".contains(&byte))
}

/// The time as a name, with a number behind it where there was another backup in this second.
fn free_name(folder: &FilePath, now: u64) -> String {
    let time = print::time(now).replace(['-', ':'], "");
    let numbered = (2..).map(|number| format!("{time}-{number}"));
    let mut names = std::iter::once(time.clone()).chain(numbered);
    names.find(|name| !folder.join(name).exists()).unwrap_or(time)
}

/// Copies all files into a new folder. How many bytes were read, and how many the backup `before` had already.
fn copy(api: &Api, begun: &mut Begun, folder: &FilePath, before: Option<&FilePath>) -> Outcome<(u64, u64)> {
    private_folder(folder)?;
    let old = before.and_then(|before| {
        let warn = |_: &Failure| {
            print::note(&format!(
                "warning: the backup {} is damaged: taking a full backup instead",
                before.display()
            ));
        };
        manifest(before).inspect_err(warn).ok()
    });
    let old = old.filter(|old| old.journal == begun.manifest.journal);
    let path = Path::of("backups").name(&begun.id.to_string()).word("segments");
    let (mut read, mut shared, progress) = (0, 0, begun.manifest.progress("saved"));
    for (place, segment) in begun.manifest.segments.iter_mut().enumerate() {
        let digest: Digest = api.view(&path.clone().name(&segment.number.to_string()).word("digest"))?;
        segment.sha256 = digest.sha256;
        let target = folder.join(file_name(place));
        if let (Some(old), Some(before)) = (&old, before)
            && let Some(file) = old.file_with(before, segment)
            && fs::hard_link(file, &target).is_ok()
        {
            shared += segment.used;
            progress.inc(segment.used);
            continue;
        }
        let file = new_file(&target)?;
        let mut at = 0;
        while at < segment.used {
            let from = path.clone().name(&segment.number.to_string()).query("from", &at.to_string());
            let piece = api.bytes(&from)?;
            if piece.is_empty() {
                return Err(Failure::failed("the broker's response is truncated").with_advice("try again"));
            }
            // The end of a segment that a crash left is mostly zeros, which need no room.
            for (block, at) in piece.chunks(BLOCK).zip((at..).step_by(BLOCK)) {
                if block.iter().any(|byte| *byte != 0) {
                    file.write_all_at(block, at).map_err(|error| unusable(&target, &error))?;
                }
            }
            at += piece.len() as u64;
            progress.inc(piece.len() as u64);
        }
        file.set_len(segment.size)
            .and_then(|()| file.sync_all())
            .map_err(|error| unusable(&target, &error))?;
        if !segment.is_in(&target).map_err(|error| unusable(&target, &error))? {
            return Err(Failure::failed("a segment was corrupted in transit from the broker")
                .with_advice("try again"));
        }
        read += at;
    }
    let control = STANDARD.decode(&begun.control).unwrap_or_default();
    write(&folder.join(CONTROL), &control)?;
    let text = serde_json::to_vec_pretty(&begun.manifest).unwrap_or_default();
    write(&folder.join(BACKUP), &text)?;
    sync(folder).map_err(|error| unusable(folder, &error))?;
    Ok((read, shared))
}

/// Reads the copy from end to end.
fn check(folder: &FilePath, last: u64) -> Outcome {
    let disk = FileDisk::new(folder).map_err(|error| unusable(folder, &error))?;
    let report = verify(&disk).map_err(|error| Failure::failed(error.to_string()))?;
    // The lock belongs to nobody.
    drop(fs::remove_file(folder.join("lock")));
    match report.damage.first() {
        None if report.last.0 < last => Err(Failure::failed(format!(
            "the copy is incomplete: it ends at frame {} of {last}",
            report.last.0
        ))),
        None => Ok(()),
        Some(damage) => Err(Failure::failed(format!("the copy is damaged: {damage}"))
            .with_advice("stop the broker, and check its data with 'postroad journal verify'")),
    }
}

/// The newest backup in a folder. One that somebody has renamed has no time as its name, and does not count.
fn newest(folder: &FilePath) -> Outcome<Option<PathBuf>> {
    let entries = fs::read_dir(folder).map_err(|error| unusable(folder, &error))?;
    let folders = entries.filter_map(|entry| Some(entry.ok()?.path()));
    let is_named_by_time =
        |path: &PathBuf| path.file_name().and_then(|name| name.to_str()).is_some_and(is_time);
    Ok(folders.filter(is_named_by_time).filter(|path| path.join(BACKUP).exists()).max())
}

fn manifest(backup: &FilePath) -> Outcome<Manifest> {
    let file = backup.join(BACKUP);
    let text = fs::read(&file).map_err(|error| unusable(&file, &error))?;
    serde_json::from_slice(&text)
        .map_err(|error| Failure::failed(format!("{} can't be read: {error}", file.display())))
}

/// A data folder that was filled from a backup.
struct Restored {
    /// The links, joins and bridges that were stopped for a broker beside the original.
    stopped: [Vec<String>; 3],
    /// It needs authentication, as the original did.
    is_secured: bool,
}

/// Fills an empty data folder. The files are made in a folder below: if this is broken off, nobody can start a twin of the original on
/// them.
fn restore(
    backup: &FilePath,
    manifest: &Manifest,
    data: &FilePath,
    beside: Option<&str>,
) -> Outcome<Restored> {
    let unfinished = data.join(UNFINISHED_RESTORE);
    private_folder(&unfinished)?;
    let progress = manifest.progress("restored");
    for (place, segment) in manifest.segments.iter().enumerate() {
        put_back(backup, &unfinished, &file_name(place), Some(segment.size))?;
        progress.inc(segment.used);
    }
    put_back(backup, &unfinished, CONTROL, None)?;
    check(&unfinished, manifest.last)?;
    if manifest.cluster {
        // An old copy must never vote.
        postroad_server::leave_cluster(&unfinished).map_err(|error| Failure::failed(error.to_string()))?;
    }
    let is_secured = postroad_server::keep_secured(&unfinished, manifest.secured)
        .map_err(|error| Failure::failed(error.to_string()))?;
    let stopped = beside.map(|name| postroad_server::separate(&unfinished, name)).transpose();
    let stopped = stopped.map_err(|error| Failure::failed(error.to_string()))?;
    move_up(&unfinished, data).map_err(|error| unusable(data, &error))?;
    Ok(Restored { stopped: stopped.unwrap_or_default(), is_secured })
}

/// Moves all files of a folder into the one above, the control file last.
fn move_up(folder: &FilePath, above: &FilePath) -> io::Result<()> {
    let mut names =
        fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.sort_by_key(|name| name == CONTROL);
    names.iter().try_for_each(|name| fs::rename(folder.join(name), above.join(name)))?;
    fs::remove_dir(folder)?;
    sync(above)
}

impl RestoreCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let backup = if self.backup.join(BACKUP).exists() {
            self.backup
        } else {
            let found = newest(&self.backup)?;
            found.ok_or_else(|| Failure::failed(format!("no backup found in {}", self.backup.display())))?
        };
        if let Some(name) = &self.beside {
            check_broker_name(name).map_err(|refusal| Failure::usage(refusal.message))?;
        }
        let data = &self.data_dir;
        // A new file system has that folder.
        let is_content =
            |entry: io::Result<fs::DirEntry>| !entry.is_ok_and(|it| it.file_name() == "lost+found");
        if fs::read_dir(data).is_ok_and(|mut entries| entries.any(is_content)) {
            return Err(Failure::failed(format!("{} is not empty", data.display()))
                .with_advice("specify a new directory; existing files are never overwritten"));
        }
        let manifest = manifest(&backup)?;
        manifest.check_files(&backup)?;
        let Restored { stopped: [links, joins, bridges], is_secured } =
            restore(&backup, &manifest, data, self.beside.as_deref())?;
        if self.form.json {
            let (backup, data) = (backup.display().to_string(), data.display().to_string());
            let broker = self.beside.unwrap_or(manifest.broker);
            return print::json(
                &json!({ "backup": backup, "data_dir": data, "broker": broker, "stopped_links": links, "stopped_joins": joins, "stopped_bridges": bridges }),
            );
        }
        if manifest.cluster {
            print::line(
                "this cluster backup is restored as a standalone broker: rejoin the other members with empty data directories",
            )?;
        }
        let (from, to) = (backup.display(), data.display());
        let Some(name) = self.beside else {
            print::note(
                "If a link that was created by an invitation does not reconnect, run 'link invite' and 'link accept --replace' \
                 again. Without --allow, both brokers keep their permissions.",
            );
            return print::line(&format!(
                "restored into {to} from {from}: start the broker '{}' with its configuration and this data_dir",
                manifest.broker
            ));
        };
        print::line(&format!("restored into {to} from {from}, as a separate broker. Start it with\n"))?;
        let (admin, access) = if is_secured {
            (
                " --admin-user admin",
                "The original required authentication: first set POSTROAD_ADMIN_PASSWORD to a password for the copy.",
            )
        } else {
            (
                "",
                "Without a configuration file, authentication is disabled: any local user can read the broker's messages.",
            )
        };
        print::line(&format!(
            "  postroad serve --name {name} --data-dir {to}{admin} --listen amqp://127.0.0.1:5673 --listen http://127.0.0.1:8162\n"
        ))?;
        print::note(access);
        for (what, stopped) in [("links", links), ("joins to other brokers", joins), ("bridges", bridges)] {
            if !stopped.is_empty() {
                print::line(&format!(
                    "stopped {what}, to avoid duplicating the original broker's messages: {}",
                    stopped.join(", ")
                ))?;
            }
        }
        Ok(())
    }
}

/// The directory itself if it holds a journal, else the newest backup in it. The files of a backup are checked.
pub(super) fn data_or_newest(folder: PathBuf) -> Outcome<PathBuf> {
    let folder = if FileDisk::holds_journal(&folder).unwrap_or_default() {
        folder
    } else {
        let missing = format!("no broker data or backup found in {}", folder.display());
        newest(&folder)?.ok_or_else(|| Failure::failed(missing))?
    };
    if folder.join(BACKUP).exists() {
        manifest(&folder)?.check_files(&folder)?;
    }
    Ok(folder)
}

/// Copies a file back, with the size that the broker expects.
fn put_back(backup: &FilePath, data: &FilePath, name: &str, size: Option<u64>) -> Outcome {
    let (from, to) = (backup.join(name), data.join(name));
    let copied = || -> io::Result<()> {
        fs::copy(&from, &to)?;
        let file = File::options().write(true).open(&to)?;
        if let Some(size) = size {
            file.set_len(size)?;
        }
        file.sync_all()
    };
    copied().map_err(|error| Failure::failed(format!("{} can't be copied: {error}", from.display())))
}

fn private_folder(folder: &FilePath) -> Outcome {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
    made.map_err(|error| unusable(folder, &error))
}

fn new_file(path: &FilePath) -> Outcome<File> {
    let opened = File::options().write(true).create_new(true).mode(0o600).open(path);
    opened.map_err(|error| unusable(path, &error))
}

fn write(path: &FilePath, content: &[u8]) -> Outcome {
    let mut file = new_file(path)?;
    file.write_all(content).and_then(|()| file.sync_all()).map_err(|error| unusable(path, &error))
}

fn sync(folder: &FilePath) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn unusable(path: &FilePath, error: &io::Error) -> Failure {
    Failure::failed(format!("{} can't be used: {error}", path.display()))
}
