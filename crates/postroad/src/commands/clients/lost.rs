//! `site lost`: lists and exports the messages that only a replaced member has.

use std::fs::{DirBuilder, File};
use std::io::{BufWriter, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use postroad_server::{LostAt, LostMessage, LostMessages};
use serde::Serialize;

use super::export_network::with_header;
use super::json_body::Split;
use super::json_line;
use crate::commands::api::{self, Api};
use crate::commands::failure::{Failure, Outcome};
use crate::commands::init::unwritable;
use crate::commands::print::{self, Column, cell};

/// Characters of a store's name in the name of its file.
const NAME: usize = 100;

/// The lost messages of one place.
#[derive(Serialize)]
struct Row {
    kind: &'static str,
    store: String,
    detail: String,
    messages: usize,
    resent: bool,
    oldest: u64,
    newest: u64,
    file: Option<String>,
    /// The arguments of `postroad` that import the file, without its name.
    import: Vec<String>,
}

const ROW: &[Column<Row>] = &[
    ("KIND", |row| cell(&row.kind)),
    ("STORE", |row| cell(&row.store)),
    ("DETAIL", |row| cell(&row.detail)),
    ("MESSAGES", |row| cell(&row.messages)),
    ("RESENT", |row| cell(&row.resent)),
    ("OLDEST", |row| print::time(row.oldest)),
    ("NEWEST", |row| print::time(row.newest)),
    ("FILE", |row| cell(&row.file)),
    ("IMPORT", |row| cell(&row.import.join(" "))),
];

/// Does it.
pub(crate) fn run(api: &Api, directory: &Path, export: Option<&Path>) -> Outcome {
    let forks = api.get(&api::Path::of("forks"))?;
    let lost = LostMessages::find(directory, forks).map_err(|error| Failure::failed(error.to_string()))?;
    if let Some(export) = export {
        let made = DirBuilder::new().mode(0o700).create(export);
        made.map_err(|error| unwritable(export, &error).with_advice("specify a new directory"))?;
    }
    let (mut rows, mut unreadable) = (Vec::new(), 0);
    for (number, (at, messages)) in (1..).zip(lost.places()) {
        let file = export.map(|export| export.join(file_name(number, &at.store, at.is_resent)));
        if let Some(file) = &file {
            unreadable += write(&lost, messages, file).map_err(|error| unwritable(file, &error))?;
        }
        let times = messages.iter().map(|message| message.arrived);
        rows.push(Row {
            kind: at.kind,
            store: at.store.clone(),
            detail: at.detail.clone(),
            messages: messages.len(),
            resent: at.is_resent,
            oldest: times.clone().min().unwrap_or(0),
            newest: times.max().unwrap_or(0),
            file: file.map(|file| file.display().to_string()),
            import: import_command(at),
        });
    }
    let (term, index) = lost.end();
    if api.json {
        print::json(&serde_json::json!({ "term": term, "index": index, "items": rows }))?;
    } else {
        print::table(ROW, &rows, "all messages of this member were replicated to the active broker")?;
        print::line(&format!("this member's log ends at term {term}, index {index}"))?;
    }
    match unreadable {
        0 => Ok(()),
        count => Err(Failure::failed(format!("{count} messages are corrupt, and were not exported"))),
    }
}

/// Empty where the destination is not known: for XA branches, scheduled messages, and the queues of joins and named objects.
fn import_command(at: &LostAt) -> Vec<String> {
    let (kind, name) = match at.kind {
        "channel" if at.store.starts_with('$') => ("channel", format!("topic://{}", at.detail)),
        "queue" if at.detail.contains('@') => ("queue", at.detail.clone()),
        kind @ ("queue" | "channel") if !at.store.starts_with('$') && !at.store.contains("::") => {
            (kind, at.store.clone())
        }
        _ => return Vec::new(),
    };
    vec![kind.to_owned(), "import".to_owned(), name]
}

/// The number keeps apart the stores whose names differ only in characters that a file's name can't have.
fn file_name(number: usize, store: &str, is_resent: bool) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-') { c } else { '_' };
    let ending = if is_resent { "jsonl.resent" } else { "jsonl" };
    format!("{number}-{}.{ending}", store.chars().take(NAME).map(plain).collect::<String>())
}

/// Writes the messages, and gives the number of those that can't be read.
fn write(lost: &LostMessages, messages: &[LostMessage], path: &Path) -> std::io::Result<u64> {
    let file = File::create_new(path)?;
    let (mut out, mut unreadable) = (BufWriter::new(&file), 0);
    for message in messages {
        match lost.read(message).and_then(|bytes| Split::of(&bytes).map_err(|error| error.to_string())) {
            Ok(split) => {
                let split = with_header(split, true, message.priority, message.expires);
                json_line::write(&mut out, split, message.is_retained)?;
            }
            Err(why) => {
                print::note(&format!(
                    "the message that arrived at {} can't be read: {why}",
                    print::time(message.arrived)
                ));
                unreadable += 1;
            }
        }
    }
    out.flush()?;
    file.sync_all().map(|()| unreadable)
}
