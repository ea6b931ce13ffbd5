//! `export` and `import` of a queue or channel: its messages as JSON Lines.
//!
//! A line has the members of `receive --json`, for people and for `jq`. JSON has fewer types than AMQP, so the member `amqp` holds the
//! whole message, and an import sends that.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::performative::SenderSettleMode;
use postroad_client::codec::state::Outcome;
use postroad_client::codec::{Decode, Encode, Map, Symbol, Value};
use postroad_client::{Credit, Outcomes, Receiver, ReceiverOptions, Sender, SenderOptions};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::connect::ConnectArgs;
use super::failure::{Failure, failed};
use super::{block_on, send, show};
use crate::commands::api::ApiArgs;
use crate::commands::init::unwritable;
use crate::commands::print::{self, Form};

/// Messages that are asked for at once.
const BATCH: u32 = 500;

#[derive(Debug, Args)]
pub(crate) struct ExportArgs {
    /// The name
    name: String,
    /// A new file; without it standard output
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
            let Some(path) = &self.file else {
                write_all(&receiver, io::stdout().lock()).await?;
                return Ok(client.close().await?);
            };
            let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
            let file = file.map_err(|error| unwritable(path, &error).with_advice("name a new file"))?;
            let count = write_all(&receiver, &file)
                .await
                .map_err(|failure| failure.and(". The file is incomplete"))?;
            file.sync_all().map_err(|error| unwritable(path, &error))?;
            client.close().await?;
            form.tell(
                &json!({ "exported": count }),
                &format!("{} written to {}", show::messages(count), path.display()),
            )
        })
    }
}

/// Writes a line for each message, and gives their number.
async fn write_all(receiver: &Receiver, out: impl Write) -> Result<u64, Failure> {
    let (mut out, progress) = (BufWriter::new(out), print::progress(None, "{human_pos} exported"));
    loop {
        receiver.drain(BATCH)?;
        let before = progress.position();
        while let Some(delivery) = receiver.recv().await? {
            let message = as_sent(delivery.message().map_err(postroad_client::Error::from)?);
            let mut line = show::to_json(&message);
            line["amqp"] = STANDARD.encode(message.to_bytes()).into();
            // JSON escapes only the first 32 control characters, and terminals obey the others, too.
            let line = line.to_string();
            let escape =
                |c: char| if c.is_control() { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
            let line =
                if line.contains(char::is_control) { line.chars().map(escape).collect() } else { line };
            writeln!(out, "{line}")?;
            progress.inc(1);
        }
        if progress.position() - before < u64::from(BATCH) {
            out.flush()?;
            return Ok(progress.position());
        }
    }
}

/// A message without what the broker has added to its delivery, and without a delay that is over.
fn as_sent(message: Message) -> Message {
    let is_senders = |key: &Value| {
        key.as_str().is_none_or(|key| !key.starts_with("x-opt-postroad-") && key != send::DELAY.as_str())
    };
    let mut annotations = Map::new();
    for (key, value) in
        message.message_annotations.iter().flat_map(Map::iter).filter(|(key, _)| is_senders(key))
    {
        annotations.insert(key.clone(), value.clone());
    }
    Message {
        header: message.header.map(|header| Header { first_acquirer: false, delivery_count: 0, ..header }),
        delivery_annotations: None,
        message_annotations: Some(annotations).filter(|all| !all.is_empty()),
        ..message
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
            let sent = tally.send_all(&sender, input).await;
            let answered = tally.await_rest(&sender).await;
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
            let payload = [read_line(text).map_err(bad)?.to_bytes()];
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

/// A line that a person or a program has written.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Written {
    body: Option<String>,
    message_id: Option<String>,
    correlation_id: Option<String>,
    subject: Option<String>,
    reply_to: Option<String>,
    group_id: Option<String>,
    content_type: Option<String>,
    durable: Option<bool>,
    priority: Option<u8>,
    ttl_ms: Option<u32>,
    properties: serde_json::Map<String, Json>,
}

fn read_line(text: &str) -> Result<Message, String> {
    let mut members: serde_json::Map<String, Json> =
        serde_json::from_str(text).map_err(|error| format!("it is no JSON object: {error}"))?;
    let Some(amqp) = members.remove("amqp") else {
        return serde_json::from_value::<Written>(members.into())
            .map_err(|error| error.to_string())?
            .message();
    };
    let bytes = amqp.as_str().and_then(|text| STANDARD.decode(text).ok()).ok_or("'amqp' is no Base64")?;
    let message = Message::decode_all(&bytes).map_err(|error| format!("'amqp' is no message: {error}"))?;
    // Both are read from text, so that fractions compare equal.
    let shown: Json = serde_json::from_str(&show::to_json(&message).to_string()).unwrap_or_default();
    match members.iter().find(|(name, value)| shown[*name] != **value) {
        Some((name, _)) => Err(format!("'{name}' differs from the message in 'amqp': remove one of the two")),
        None => Ok(message),
    }
}

impl Written {
    fn message(self) -> Result<Message, String> {
        let mut own = Map::new();
        for (name, value) in self.properties {
            let value: Value = match value {
                Json::Null => Value::Null,
                Json::Bool(is_so) => is_so.into(),
                Json::String(text) => text.as_str().into(),
                Json::Number(number) => {
                    number.as_i64().map_or_else(|| number.as_f64().unwrap_or_default().into(), Value::from)
                }
                _ => return Err(format!("property '{name}' must be a text, a number, true or false")),
            };
            own.insert(name.as_str(), value);
        }
        let content_type = self.content_type.map(|text| Symbol::new(text.as_str())).transpose();
        let content_type = content_type.map_err(|_| "a content type has ASCII characters only")?;
        let body = match self.body {
            Some(text) if content_type.is_some() => Body::Data(vec![text.into()]),
            text => Body::Value(text.map_or(Value::Null, Value::String)),
        };
        let (durable, priority) =
            (self.durable.unwrap_or(true), self.priority.unwrap_or(Header::DEFAULT_PRIORITY));
        let properties = Properties {
            message_id: self.message_id.map(MessageId::String),
            correlation_id: self.correlation_id.map(MessageId::String),
            subject: self.subject,
            reply_to: self.reply_to,
            group_id: self.group_id,
            content_type,
            ..Properties::default()
        };
        Ok(Message {
            header: Some(Header { durable, priority, ttl: self.ttl_ms, ..Header::default() }),
            properties: Some(properties),
            application_properties: Some(own).filter(|all| !all.is_empty()),
            body,
            ..Message::default()
        })
    }
}
