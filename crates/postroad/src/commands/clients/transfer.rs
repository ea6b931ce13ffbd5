//! `export` of a queue or channel: its messages as [JSON Lines](super::json_line).

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use postroad_client::codec::Symbol;
use postroad_client::codec::performative::SenderSettleMode;
use postroad_client::{Credit, Receiver, ReceiverOptions};
use serde_json::json;

use super::connect::ConnectArgs;
use super::failure::Failure;
use super::json_body::Split;
use super::{block_on, export_network, json_line, show};
use crate::commands::api::{Api, ApiArgs};
use crate::commands::init::unwritable;
use crate::commands::print::{self, Form};
use crate::commands::shared_queue::{self, LeftOut, Survey};

/// Messages that are asked for at once.
const BATCH: u32 = 500;

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The name
    pub(crate) name: String,
    /// A new file; without it, or with -, standard output
    file: Option<PathBuf>,
    /// Only messages that match this selector
    #[arg(long, value_name = "SELECTOR", visible_alias = "selector")]
    filter: Option<String>,
    /// For a queue: also write its messages at linked brokers
    #[arg(long)]
    pub(crate) network: bool,
}

/// The other brokers of an export with `--network`.
struct Others {
    api: Api,
    queue: String,
    filter: Option<String>,
    survey: Survey,
}

/// The number of exported messages, and the brokers that `--network` has left out.
struct Written {
    count: u64,
    left_out: Option<LeftOut>,
}

impl Written {
    /// Appends the messages of the other brokers.
    fn add(&mut self, others: Option<Others>, out: impl Write) -> Result<(), Failure> {
        let Some(Others { api, queue, filter, survey }) = others else { return Ok(()) };
        let mut out = BufWriter::new(out);
        self.left_out = Some(shared_queue::at_holders(&api, &queue, survey, |there, _| {
            export_network::write_all(there, &queue, filter.as_deref(), &mut out, &mut self.count)
        }));
        Ok(out.flush()?)
    }

    fn check(&self) -> Result<(), Failure> {
        self.left_out.as_ref().map_or(Ok(()), LeftOut::check)
    }
}

impl ExportArgs {
    /// Does it, for a store of this kind.
    pub(crate) fn run(self, api: ApiArgs, kind: &str) -> Result<(), Failure> {
        if self.network && kind != "queue" {
            return Err(Failure::usage("--network applies only to queues"));
        }
        let (mut others, mut is_here) = (None, true);
        if self.network {
            let (api, queue, filter) = (api.clone().connect()?, self.name.clone(), self.filter.clone());
            let mut survey = Survey::in_order(&api, &queue)?;
            // If other brokers have older messages, this one is read in its turn, as they are.
            is_here = survey.take_here() && !shared_queue::is_only_elsewhere(&api, &queue)?;
            others = Some(Others { api, queue, filter, survey });
        }
        let (form, connect) = (Form { json: api.json }, ConnectArgs::of(api.into_target()?)?);
        block_on(async {
            let client = connect.connect().await?;
            let (credit, settle_mode) = (Credit::Manual, SenderSettleMode::Settled);
            let options = ReceiverOptions {
                credit,
                settle_mode,
                selector: self.filter,
                copy: true,
                capabilities: vec![Symbol::from_static("postroad:must-exist")],
                ..ReceiverOptions::default()
            };
            let address = format!("{kind}://{}", self.name);
            let receiver = if is_here { Some(client.receiver(&address, options).await?) } else { None };
            let Some(path) = self.file.as_deref().filter(|path| *path != Path::new("-")) else {
                let mut written = write_all(receiver, io::stdout().lock()).await?;
                client.close().await?;
                written.add(others, io::stdout().lock())?;
                return written.check();
            };
            let written = write_file(path, async |file| {
                let mut written = write_all(receiver, file).await?;
                client.close().await?;
                written.add(others, file)?;
                Ok(written)
            });
            let written = written.await?;
            let count = written.count;
            form.tell(
                &json!({ "exported": count }),
                &format!("{} written to {}", show::messages(count), path.display()),
            )?;
            written.check()
        })
    }
}

/// Writes `FILE.part`, and gives it its name when it is whole.
async fn write_file(
    path: &Path,
    write: impl AsyncFnOnce(&File) -> Result<Written, Failure>,
) -> Result<Written, Failure> {
    let taken = |path: &Path, error: io::Error| unwritable(path, &error).with_advice("specify a new file");
    let check_free = || match path.symlink_metadata() {
        Ok(_) => Err(taken(path, io::ErrorKind::AlreadyExists.into())),
        Err(_) => Ok(()),
    };
    check_free()?;
    let mut part = path.to_owned();
    part.as_mut_os_string().push(".part");
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&part);
    let file = file.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => unwritable(&part, &error)
            .with_advice("another export is writing this file. If it was interrupted, delete the file"),
        _ => unwritable(&part, &error),
    })?;
    let incomplete = format!(". {} is incomplete", part.display());
    let written = write(&file).await.map_err(|failure| failure.and(&incomplete))?;
    file.sync_all().map_err(|error| unwritable(&part, &error))?;
    check_free().map_err(|failure| failure.and(&format!(". The export was saved as {}", part.display())))?;
    std::fs::rename(&part, path).map_err(|error| unwritable(path, &error))?;
    Ok(written)
}

/// Writes a line for each message, and gives their number.
async fn write_all(receiver: Option<Receiver>, out: impl Write) -> Result<Written, Failure> {
    let Some(receiver) = receiver else { return Ok(Written { count: 0, left_out: None }) };
    let (mut out, progress) = (BufWriter::new(out), print::progress(None, "{human_pos} exported"));
    loop {
        receiver.drain(BATCH)?;
        let before = progress.position();
        while let Some(delivery) = receiver.recv().await? {
            json_line::write(
                &mut out,
                Split::of(&delivery.payload).map_err(postroad_client::Error::from)?,
                false,
            )?;
            progress.inc(1);
        }
        if progress.position() - before < u64::from(BATCH) {
            out.flush()?;
            return Ok(Written { count: progress.position(), left_out: None });
        }
    }
}
