//! `export` and `import` of a queue or channel: its messages as [JSON Lines](super::json_line).

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use postroad_client::codec::Encode;
use postroad_client::codec::performative::SenderSettleMode;
use postroad_client::codec::state::Outcome;
use postroad_client::{Credit, Outcomes, Receiver, ReceiverOptions, Sender, SenderOptions};
use serde_json::json;
use tokio::signal::ctrl_c;

use super::connect::ConnectArgs;
use super::failure::{Failure, failed};
use super::{block_on, json_line, show};
use crate::commands::api::ApiArgs;
use crate::commands::init::unwritable;
use crate::commands::print::{self, Form};

/// Messages that are asked for at once.
const BATCH: u32 = 500;

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The name
    pub(crate) name: String,
    /// A new file; without it, or with -, standard output
    file: Option<PathBuf>,
    /// Only what matches this selector
    #[arg(long, value_name = "SELECTOR", visible_alias = "selector")]
    filter: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The name
    name: String,
    /// The file; - for standard input
    file: PathBuf,
}

impl ExportArgs {
    /// Does it, for a store of this kind.
    pub(crate) fn run(self, api: ApiArgs, kind: &str) -> Result<(), Failure> {
        let (form, connect) = (Form { json: api.json }, ConnectArgs::of(api.into_target()?)?);
        block_on(async {
            let client = connect.connect().await?;
            let (credit, settle_mode) = (Credit::Manual, SenderSettleMode::Settled);
            let options = ReceiverOptions {
                credit,
                settle_mode,
                selector: self.filter,
                copy: true,
                ..ReceiverOptions::default()
            };
            let receiver = client.receiver(&format!("{kind}://{}", self.name), options).await?;
            let Some(path) = self.file.as_deref().filter(|path| *path != Path::new("-")) else {
                write_all(&receiver, io::stdout().lock()).await?;
                return Ok(client.close().await?);
            };
            let count = write_file(&receiver, path).await?;
            client.close().await?;
            form.tell(
                &json!({ "exported": count }),
                &format!("{} written to {}", show::messages(count), path.display()),
            )
        })
    }
}

/// Writes `FILE.part`, and gives it its name when it is whole.
async fn write_file(receiver: &Receiver, path: &Path) -> Result<u64, Failure> {
    let taken = |path: &Path, error: io::Error| unwritable(path, &error).with_advice("name a new file");
    let check_free = || match path.symlink_metadata() {
        Ok(_) => Err(taken(path, io::ErrorKind::AlreadyExists.into())),
        Err(_) => Ok(()),
    };
    check_free()?;
    let mut part = path.to_owned();
    part.as_mut_os_string().push(".part");
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&part);
    let file = file.map_err(|error| taken(&part, error))?;
    let incomplete = format!(". {} is incomplete", part.display());
    let count = write_all(receiver, &file).await.map_err(|failure| failure.and(&incomplete))?;
    file.sync_all().map_err(|error| unwritable(&part, &error))?;
    check_free().map_err(|failure| failure.and(&format!(". The export is in {}", part.display())))?;
    std::fs::rename(&part, path).map_err(|error| unwritable(path, &error))?;
    Ok(count)
}

/// Writes a line for each message, and gives their number.
async fn write_all(receiver: &Receiver, out: impl Write) -> Result<u64, Failure> {
    let (mut out, progress) = (BufWriter::new(out), print::progress(None, "{human_pos} exported"));
    loop {
        receiver.drain(BATCH)?;
        let before = progress.position();
        while let Some(delivery) = receiver.recv().await? {
            writeln!(out, "{}", json_line::write(delivery.message().map_err(postroad_client::Error::from)?))?;
            progress.inc(1);
        }
        if progress.position() - before < u64::from(BATCH) {
            out.flush()?;
            return Ok(progress.position());
        }
    }
}

impl ImportArgs {
    /// Does it, for a store of this kind.
    pub(crate) fn run(self, api: ApiArgs, kind: &str) -> Result<(), Failure> {
        let (form, connect) = (Form { json: api.json }, ConnectArgs::of(api.into_target()?)?);
        let input: Box<dyn BufRead> = match self.file == Path::new("-") {
            true => Box::new(io::stdin().lock()),
            false => Box::new(BufReader::new(File::open(&self.file).map_err(|error| {
                Failure::usage(format!("{} can't be read: {error}", self.file.display()))
            })?)),
        };
        block_on(async {
            let client = connect.connect().await?;
            let sender = client.sender(&format!("{kind}://{}", self.name), SenderOptions::default()).await?;
            let mut tally = Tally::default();
            // A read from a pipe or a terminal can block this thread, so there Ctrl-C ends the program as usual.
            let is_file = self.file != Path::new("-") && self.file.is_file();
            let sent = tokio::select! {
                biased;
                Ok(()) = ctrl_c(), if is_file => None,
                sent = tally.send_all(&sender, input) => Some(sent),
            };
            let sent = sent.unwrap_or_else(|| {
                let next = tally.lines.last().map_or(1, |(_, line)| line + 1);
                Err(failed("interrupted", format!("import the file from line {next} on")))
            });
            let answered = tokio::select! {
                Ok(()) = ctrl_c(), if is_file => Err(Failure::failed("interrupted")),
                answered = tally.await_rest(&sender) => answered,
            };
            let imported = show::messages(tally.accepted);
            if let Err(failure) = tally.refusal.take().map_or(sent.and(answered), Err) {
                let unknown = tally.lines.len() as u64 - tally.answered;
                let unknown =
                    if unknown == 0 { String::new() } else { format!("; {unknown} more may have arrived") };
                return Err(failure.and(&format!(". Imported: {imported}{unknown}")));
            }
            client.close().await?;
            form.tell(&json!({ "imported": tally.accepted }), &format!("{imported} imported"))
        })
    }
}

/// The messages of an import, by their outcomes.
#[derive(Default)]
struct Tally {
    /// The sender's number and the line of each message that was sent.
    lines: Vec<(u64, usize)>,
    answered: u64,
    accepted: u64,
    /// The first one. No further line is sent after it.
    refusal: Option<Failure>,
}

impl Tally {
    async fn send_all(&mut self, sender: &Sender, input: impl BufRead) -> Result<(), Failure> {
        let progress = print::progress(None, "{human_pos} imported");
        for (line, text) in (1..).zip(input.lines()) {
            let bad = |why: String| {
                failed(format!("line {line}: {why}"), "mend that line, and import the file from there on")
            };
            let text = text.map_err(|error| bad(error.to_string()))?;
            let text = text.trim_start_matches('\u{feff}').trim();
            if text.is_empty() {
                continue;
            }
            let payload = [json_line::read(text).map_err(bad)?.to_bytes()];
            while self.refusal.is_none() {
                if let Some(number) =
                    sender.try_send(&payload, false).map_err(|error| bad(error.to_string()))?
                {
                    self.lines.push((number, line));
                    break;
                }
                tokio::select! {
                    outcomes = sender.outcomes() => self.count(outcomes?),
                    ready = sender.ready() => drop(ready?),
                }
            }
            if self.refusal.is_some() {
                break;
            }
            progress.set_position(self.accepted);
        }
        Ok(())
    }

    async fn await_rest(&mut self, sender: &Sender) -> Result<(), Failure> {
        while self.answered < self.lines.len() as u64 {
            self.count(sender.outcomes().await?);
        }
        Ok(())
    }

    fn count(&mut self, Outcomes { first, last, outcome }: Outcomes) {
        self.answered += last - first + 1;
        let reason = match outcome {
            Outcome::Accepted => return self.accepted += last - first + 1,
            Outcome::Rejected { error: Some(error) } => error.description.unwrap_or_default(),
            _ => "the broker gave it back".to_owned(),
        };
        let line = self
            .lines
            .get(self.lines.partition_point(|(number, _)| *number < first))
            .map_or(0, |sent| sent.1);
        let advice =
            "mend the cause. Lines behind that one may have been taken: look before you import them again";
        self.refusal.get_or_insert_with(|| failed(format!("line {line} was refused: {reason}"), advice));
    }
}
