//! From a file, or its text, to a configuration and a report.

use crate::check;
use crate::config::Config;
use crate::diagnostic::{Diagnostic, Report, Sink};
use crate::includes::Files;
use crate::source::Span;
use crate::table::Table;
use crate::{export, read, table, variables};
use postroad_model::refusal::Code;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

/// Facts that a file does not contain but its meaning depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// The broker's name if the file gives none: the host's name.
    pub broker_name: String,
    /// `--allow-open-remote` on the command line: listeners that others can reach may go without logins.
    pub allow_open_remote: bool,
    /// The broker's data may hold channels and queues that the file does not define: a join to one that is not in the
    /// file is then worth a warning only.
    pub stores_elsewhere: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self { broker_name: host_name(), allow_open_remote: false, stores_elsewhere: false }
    }
}

/// Reads and judges the text of one file. `file` is its name as people know it.
///
/// The configuration is there if, and only if, the report has no errors; relative paths in it are as written.
/// Selectors, names and joins are checked too, so `postroad check` needs nothing but this.
#[must_use]
pub fn parse(file: &str, text: &str, options: &Options) -> (Option<Config>, Report) {
    read_files(&Files::of_text(file, text), file, text, options)
}

/// Like [`parse`], for the text of the file at `path`, with the files that it includes.
#[must_use]
pub fn parse_at(path: &Path, text: &str, options: &Options) -> (Option<Config>, Report) {
    read_files(&Files::read(path, text), &path.display().to_string(), text, options)
}

/// `file` and `text` are those of the main file.
fn read_files(files: &Files, file: &str, text: &str, options: &Options) -> (Option<Config>, Report) {
    let sink = Sink::new(files.source());
    let (mut root, is_toml) = files.merged(&sink);
    let expands = variables::is_enabled(&mut root, &sink);
    let written = table::members(&root);
    let mut references = variables::References::default();
    if expands {
        variables::expand(&mut root, &sink);
        references = variables::References::between(&written, &table::members(&root));
    }
    let mut tables = export::process_tables(written);
    if !expands {
        tables.values_mut().for_each(variables::escape);
    }
    // Without a file or a variable, further findings would mislead.
    if is_toml && sink.has_errors() {
        return (None, sink.into_report());
    }
    let at = Span { start: 0, end: 1 };
    let draft = read::document(Table::new(&sink, &root, "the file", at), &options.broker_name);
    if is_toml {
        check::literals(&root, expands, &sink);
        check::draft(&draft, options, &sink);
        let config = Config { tables, references, ..draft.into_config() };
        let report = sink.into_report();
        return ((!report.has_errors()).then_some(config), report);
    }
    // TOML that is broken in one place still has tables, whatever its comments say.
    let has_tables = text.lines().any(|line| line.starts_with("[broker]") || line.starts_with("[["));
    if let Some(other) = postroad_text::product(text, "Postroad").filter(|_| !has_tables) {
        return (None, Report { diagnostics: vec![Diagnostic::of_file(Code::Syntax, file, other, "")] });
    }
    (None, without_followers(sink.into_report()))
}

/// Drops what may only be there because a line did not parse: findings in that line, and absent keys.
fn without_followers(mut report: Report) -> Report {
    let broken = report.diagnostics.iter().filter(|found| found.code == Code::Syntax);
    let broken: BTreeSet<_> = broken.map(|found| (found.file.clone(), found.line)).collect();
    report.diagnostics.retain(|found| {
        let certain = !matches!(found.code, Code::MissingKey | Code::JoinNoDestination | Code::Conflict);
        found.code == Code::Syntax || (certain && !broken.contains(&(found.file.clone(), found.line)))
    });
    report
}

/// Reads and judges a file. Relative paths in it, and in the files that it includes, start at the folder of the file.
#[must_use]
pub fn load(path: &Path, options: &Options) -> (Option<Config>, Report) {
    let file = path.display().to_string();
    match postroad_text::file(path).and_then(postroad_text::text) {
        Ok(text) => {
            let (mut config, report) = parse_at(path, &text, options);
            if let Some(config) = &mut config {
                config.anchor(path.parent().unwrap_or(Path::new("")));
                config.file = Some(path.to_owned());
            }
            (config, report)
        }
        Err(error) => {
            let message = format!("the configuration file can't be read: {error}");
            let advice = match error.kind() {
                ErrorKind::InvalidData | ErrorKind::FileTooLarge => "",
                _ => "check the path, and that the broker's user has read permission",
            };
            let found = Diagnostic::of_file(Code::FileUnreadable, &file, message, advice);
            (None, Report { diagnostics: vec![found] })
        }
    }
}

/// The name of this machine as far as it can name a broker (`broker.name`), else `postroad`.
#[must_use]
pub fn host_name() -> String {
    let node = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let allowed = |c: &char| c.is_ascii_alphanumeric() || "._-".contains(*c);
    let name: String = node.chars().filter(allowed).take(64).collect();
    if name.is_empty() { String::from("postroad") } else { name }
}
