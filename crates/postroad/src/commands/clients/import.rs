//! `import` of a queue or channel: sends [JSON Lines](super::json_line), and counts the messages that the broker has stored.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

use clap::Args;
use postroad_client::codec::state::Outcome;
use postroad_client::codec::{Symbol, Value};
use postroad_client::{Outcomes, Sender, SenderOptions};
use postroad_model::annotations::IMPORT;
use postroad_model::refusal::Code;
use postroad_text::{JsonObjects, unicode_stream};
use serde_json::json;
use tokio::signal::ctrl_c;

use super::connect::ConnectArgs;
use super::failure::{Failure, failed};
use super::json_body::Split;
use super::json_line::{Line, is_restored};
use super::{block_on, json_line, show};
use crate::commands::api::ApiArgs;
use crate::commands::print::{self, Form};

/// Bytes of unconfirmed messages from which on no further line is read.
const SEND_AHEAD: usize = 1 << 20;
/// Skipped lines that are named one by one.
const NAMED: u64 = 20;

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The name
    name: String,
    /// The file; - for standard input
    file: PathBuf,
}

impl ImportArgs {
    /// Does it, for a store of this kind.
    pub(crate) fn run(self, api: ApiArgs, kind: &str) -> Result<(), Failure> {
        let (form, connect) = (Form { json: api.json }, ConnectArgs::of(api.into_target()?)?);
        let is_stdin = self.file == Path::new("-");
        let input = if is_stdin {
            unicode_stream(io::stdin().lock())
        } else {
            File::open(&self.file).and_then(unicode_stream)
        };
        let input = input
            .map_err(|error| Failure::usage(format!("{} can't be read: {error}", self.file.display())))?;
        block_on(async {
            let client = connect.connect().await?;
            let is_topic = kind == "channel" && self.name.starts_with("topic://");
            let address = if is_topic { self.name.clone() } else { format!("{kind}://{}", self.name) };
            let sender = client.sender(&address, SenderOptions::default()).await?;
            let mut tally = Tally::default();
            // A read from a pipe or a terminal can block this thread, so there Ctrl-C ends the program as usual.
            let is_file = !is_stdin && self.file.is_file();
            let sent = tokio::select! {
                biased;
                Ok(()) = ctrl_c(), if is_file => None,
                sent = tally.send_all(&sender, JsonObjects::new(input)) => Some(sent),
            };
            let answered = tally.await_rest(&sender, is_file, sent.is_none()).await;
            let sent = sent.unwrap_or_else(|| {
                Err(failed("interrupted", format!("resume the import from line {}", tally.next_line.max(1))))
            });
            if tally.expired > 0 {
                eprintln!(
                    "note: the expiry time of {} has passed. The broker keeps them, but JMS clients may discard them",
                    show::messages(tally.expired)
                );
            }
            let imported = show::messages(tally.stored);
            let skipped =
                if tally.skipped == 0 { String::new() } else { format!(", {} skipped", tally.skipped) };
            if let Err(failure) = tally.refusal.take().map_or(answered.and(sent), Err) {
                let unknown = tally.open.len();
                let unknown = if unknown == 0 {
                    String::new()
                } else {
                    format!("; {unknown} more may have been stored")
                };
                return Err(failure.and(&format!(". Imported: {imported}{skipped}{unknown}")));
            }
            client.close().await?;
            let mut counts = json!({ "imported": tally.stored });
            if tally.skipped > 0 {
                counts["skipped"] = tally.skipped.into();
            }
            form.tell(&counts, &format!("{imported} imported{skipped}"))
        })
    }
}

/// A message without an outcome.
struct Sent {
    line: usize,
    bytes: usize,
}

/// The messages of an import, by their outcomes.
#[derive(Default)]
struct Tally {
    /// By the sender's numbers.
    open: BTreeMap<u64, Sent>,
    open_bytes: usize,
    /// The line behind the last message that was sent.
    next_line: usize,
    stored: u64,
    skipped: u64,
    expired: u64,
    /// Whether the user may restore topics and dead-letter headers, once a message has shown that.
    may_restore: Option<bool>,
    /// The first one. No further line is sent after it.
    refusal: Option<Failure>,
}

fn bad_line(line: usize, why: impl std::fmt::Display) -> Failure {
    failed(format!("line {line}: {why}"), "fix that line, and resume the import from it")
}

impl Tally {
    async fn send_all(
        &mut self,
        sender: &Sender,
        mut input: JsonObjects<impl BufRead>,
    ) -> Result<(), Failure> {
        let progress = print::progress(None, "{human_pos} imported");
        let now = i64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis())
            .unwrap_or(i64::MAX);
        while self.refusal.is_none() && input.next_object().map_err(|error| bad_line(input.line(), error))? {
            let line = input.line();
            let Line { mut message, is_exported } =
                json_line::read(&mut input).map_err(|why| bad_line(line, why))?;
            let expiry = message.head.properties.as_ref().and_then(|all| all.absolute_expiry_time);
            self.expired += u64::from(expiry.is_some_and(|at| (1..=now).contains(&at.0)));
            let annotations = message.head.message_annotations.get_or_insert_default();
            annotations.insert(Value::Symbol(Symbol::from_static(IMPORT)), is_exported);
            let is_probe = self.may_restore.is_none() && annotations.iter().any(|(key, _)| is_restored(key));
            if is_probe {
                self.await_outcomes(sender, 0).await?;
            }
            self.send(sender, &mut message, line).await?;
            self.next_line = input.line() + 1;
            if is_probe && self.refusal.is_none() {
                self.await_outcomes(sender, 0).await?;
                let denial = self.refusal.take_if(|refusal| refusal.code() == Code::NotAuthorized.as_str());
                self.may_restore = Some(denial.is_none());
                if let Some(denial) = denial {
                    eprintln!(
                        "note: messages are imported without their topics and dead-letter headers, because {}",
                        denial.what()
                    );
                    self.send(sender, &mut message, line).await?;
                }
            }
            self.await_outcomes(sender, SEND_AHEAD).await?;
            progress.set_position(self.stored);
        }
        Ok(())
    }

    async fn send(&mut self, sender: &Sender, message: &mut Split, line: usize) -> Result<(), Failure> {
        if self.may_restore == Some(false) {
            message.head.message_annotations.get_or_insert_default().0.retain(|(key, _)| !is_restored(key));
        }
        let payload = message.parts();
        while self.refusal.is_none() {
            if let Some(number) = sender.try_send(&payload, false).map_err(|error| bad_line(line, error))? {
                let bytes = payload.iter().map(bytes::Bytes::len).sum();
                self.open.insert(number, Sent { line, bytes });
                self.open_bytes += bytes;
                break;
            }
            tokio::select! {
                outcomes = sender.outcomes() => self.count(outcomes?),
                ready = sender.ready() => drop(ready?),
            }
        }
        Ok(())
    }

    /// Waits for the outcomes of all messages that were sent. Only a second Ctrl-C leaves them unknown.
    async fn await_rest(
        &mut self,
        sender: &Sender,
        takes_ctrl_c: bool,
        mut was_interrupted: bool,
    ) -> Result<(), Failure> {
        loop {
            if was_interrupted && !self.open.is_empty() {
                eprintln!(
                    "note: waiting for the broker to confirm the sent messages. Press Ctrl-C again to abort"
                );
            }
            tokio::select! {
                Ok(()) = ctrl_c(), if takes_ctrl_c => {}
                answered = self.await_outcomes(sender, 0) => return answered,
            }
            if std::mem::replace(&mut was_interrupted, true) {
                let line = self.open.values().next().map_or(self.next_line, |sent| sent.line);
                return Err(failed(
                    "interrupted",
                    format!(
                        "before importing again, check which messages from line {line} onward were stored"
                    ),
                ));
            }
        }
    }

    /// Waits until at most so many bytes have no outcome.
    async fn await_outcomes(&mut self, sender: &Sender, bytes: usize) -> Result<(), Failure> {
        while self.open_bytes > bytes {
            self.count(sender.outcomes().await?);
        }
        Ok(())
    }

    fn count(&mut self, Outcomes { first, last, outcome }: Outcomes) {
        let error = if let Outcome::Rejected { error } = &outcome { error.as_ref() } else { None };
        let code = error.and_then(|error| error.info.as_ref()?.get("reason")?.as_str()).unwrap_or_default();
        let reason = error
            .and_then(|error| error.description.as_deref())
            .unwrap_or("the broker released the message without storing it");
        for (_, Sent { line, bytes }) in self.open.extract_if(first..=last, |_, _| true) {
            self.open_bytes -= bytes;
            if matches!(outcome, Outcome::Accepted) {
                self.stored += 1;
            } else if code == Code::NotStored.as_str() {
                self.skipped += 1;
                if self.skipped <= NAMED {
                    eprintln!("note: line {line} was skipped: {reason}");
                }
            } else {
                let advice =
                    "fix the cause. Later lines may have been stored: check before importing them again";
                self.refusal.get_or_insert_with(|| {
                    failed(format!("line {line} was refused: {reason}"), advice).with_code(code)
                });
            }
        }
    }
}
