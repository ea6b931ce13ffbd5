//! Output: tables for people, JSON for programs, never a mixture.

use super::api::{Api, read};
use super::failure::Outcome;
use chrono::DateTime;
use comfy_table::Table;
use comfy_table::presets::NOTHING;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};
use postroad_api::{Difference, Remarks};
use postroad_model::fields::Members;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::io::{IsTerminal, Write};

/// Writes a line.
pub(crate) fn line(text: &str) -> Outcome {
    writeln!(std::io::stdout().lock(), "{text}")?;
    Ok(())
}

/// Writes what a resource warns of, if anything, to standard error.
pub(crate) fn warnings(warnings: &[String]) {
    warnings.iter().for_each(|warning| eprintln!("warning: {}", harmless(warning)));
}

/// Writes to standard error what a person should know of an answer.
pub(crate) fn note(text: &str) {
    eprintln!("{}", harmless(text));
}

/// Writes to standard error what the configuration file says of settings that were changed just now.
pub(crate) fn file_says(resource: &Remarks, changed: &Members) {
    for Difference { setting, file, runs, line, .. } in &resource.differs {
        let (setting, file, runs) = (cell(setting), masked(file), masked(runs));
        if changed.contains_key(&setting) {
            let line = line.map_or_else(String::new, |line| format!(" (line {line})"));
            eprintln!(
                "note: the configuration file sets {setting} = {file}{line}; {runs} applies until the file changes"
            );
        }
    }
}

/// Writes to standard error that the configuration file still defines what was deleted.
pub(crate) fn file_still_defines(deleted: &Remarks) {
    if let Some(line) = deleted.line {
        eprintln!(
            "note: the configuration file still defines this object (line {line}); it remains deleted until that definition changes"
        );
    }
}

/// Whether a person is there to answer. Scripts are asked nothing.
pub(crate) fn is_attended() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// Asks a question on the terminal. Only `y` and `yes` mean yes.
pub(crate) fn asks(question: &str) -> Outcome<bool> {
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}

/// The progress of long work, shown where standard error is a terminal. `template` is indicatif's.
pub(crate) fn progress(total: Option<u64>, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).expect("the templates are constants");
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr());
    bar.with_style(style).with_finish(ProgressFinish::AndClear)
}

/// `--json` of a command that asks no broker.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Form {
    /// Print JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

impl Form {
    /// Writes the result: `fields` for programs, `text` for people.
    pub(crate) fn tell(self, fields: &Value, text: &str) -> Outcome {
        if self.json { json(fields) } else { line(text) }
    }

    /// Writes a line that only people get.
    pub(crate) fn remark(self, text: &str) -> Outcome {
        if self.json { Ok(()) } else { line(text) }
    }
}

/// Writes JSON, indented.
pub(crate) fn json(value: &Value) -> Outcome {
    line(&format!("{value:#}"))
}

/// A collection in the form of the REST interface.
pub(crate) fn json_items(items: Vec<Value>) -> Outcome {
    json(&Value::Object(Map::from_iter([("items".to_owned(), items.into())])))
}

impl Api {
    /// Writes an answer as it came for programs; for people, the line that `say` makes of it.
    pub(crate) fn tell<T: DeserializeOwned>(&self, answer: &Value, say: impl FnOnce(T) -> String) -> Outcome {
        if self.json { json(answer) } else { line(&say(read(answer)?)) }
    }

    /// Writes items as they came for programs, or as a table.
    pub(crate) fn table<T: DeserializeOwned>(
        &self,
        columns: &[Column<T>],
        items: Vec<Value>,
        none: &str,
    ) -> Outcome {
        if self.json { json_items(items) } else { table(columns, &read::<Vec<T>>(&items.into())?, none) }
    }

    /// Writes an answer as it came for programs, or a member a line.
    pub(crate) fn show(&self, answer: &Value, first: &[&str]) -> Outcome {
        if self.json { json(answer) } else { resource(answer, first) }
    }
}

/// A column: its heading and what it shows of an item.
///
/// Scripts rely on piped tables, so a better heading for terminals follows a bar: `DOES|ACTIVITY`. A column with nothing
/// before the bar is printed only on a terminal.
pub(crate) type Column<T> = (&'static str, fn(&T) -> String);

/// The heading of a column for the present standard output.
pub(crate) fn heading(headings: &'static str) -> &'static str {
    let (piped, terminal) = headings.split_once('|').unwrap_or((headings, headings));
    if std::io::stdout().is_terminal() { terminal } else { piped }
}

/// Writes a table; `none` if there is nothing to show.
pub(crate) fn table<T>(columns: &[Column<T>], items: &[T], none: &str) -> Outcome {
    if items.is_empty() {
        return line(none);
    }
    let mut table = plain_table();
    let columns: Vec<&Column<T>> =
        columns.iter().filter(|(headings, _)| !heading(headings).is_empty()).collect();
    table.set_header(columns.iter().map(|(headings, _)| heading(headings)));
    for item in items {
        table.add_row(columns.iter().map(|(_, show)| show(item)));
    }
    write_table(table)
}

/// Writes a resource, a member a line; those named in `first` come first.
pub(crate) fn resource(resource: &Value, first: &[&str]) -> Outcome {
    let Some(members) = resource.as_object() else { return json(resource) };
    let mut table = plain_table();
    let leading = first.iter().filter_map(|name| members.get_key_value(*name));
    let others = members.iter().filter(|(name, _)| !first.contains(&name.as_str()));
    for (name, value) in leading.chain(others) {
        rows(name, value, &mut table);
    }
    write_table(table)
}

/// A row for a member, or for each of its own members: `dead_letter.reason`, `jobs.1.kind`.
fn rows(name: &str, value: &Value, table: &mut Table) {
    match value {
        Value::Object(members) if !members.is_empty() => {
            members
                .iter()
                .for_each(|(member, value)| rows(&format!("{name}.{}", harmless(member)), value, table));
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            items.iter().zip(1..).for_each(|(item, number)| rows(&format!("{name}.{number}"), item, table));
        }
        value => drop(table.add_row([name.to_owned(), shown(value)])),
    }
}

fn plain_table() -> Table {
    let mut table = Table::new();
    table.load_style(NOTHING);
    table
}

fn write_table(mut table: Table) -> Outcome {
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    // In one piece: 'grep -q' and 'head' close the pipe at the first line that they need.
    let rows: Vec<String> = table.lines().map(|row| row.trim_end().to_owned()).collect();
    line(&rows.join("\n"))
}

/// A value as people read it.
pub(crate) fn shown(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => harmless(text),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Array(items) => items.iter().map(shown).collect::<Vec<_>>().join(", "),
        other => harmless(&other.to_string()),
    }
}

/// The value of a setting without the secrets of its URLs, for output that ends up in the logs of deployments.
pub(crate) fn masked(value: &impl Serialize) -> String {
    postroad_model::url::mask_urls(&cell(value)).into_owned()
}

/// A member of a view as people read it.
pub(crate) fn cell(member: &impl Serialize) -> String {
    shown(&serde_json::json!(member))
}

/// A text, `-` for a blank one.
pub(crate) fn written(text: &str) -> String {
    harmless(if text.is_empty() { "-" } else { text })
}

/// `yes` or `no`.
pub(crate) fn yes_or_no(is_so: bool) -> String {
    if is_so { "yes" } else { "no" }.to_owned()
}

/// Text without what would move a terminal's cursor.
pub(crate) fn harmless(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect()
}

/// Text cut to a width.
pub(crate) fn cut(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    text.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// The form of a time in UTC.
pub(crate) const TIME: &str = "%Y-%m-%dT%H:%M:%SZ";

/// Milliseconds since 1970 as UTC; `-` for 0.
pub(crate) fn time(ms: u64) -> String {
    if ms == 0 {
        return "-".to_owned();
    }
    let time = DateTime::from_timestamp_secs((ms / 1_000).cast_signed());
    time.unwrap_or(DateTime::<chrono::Utc>::MAX_UTC).format(TIME).to_string()
}

/// Bytes as people read them.
pub(crate) fn bytes(count: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let (mut whole, mut tenths) = (count, 0);
    for unit in units {
        if whole < 1_024 {
            return if unit == "B" { format!("{whole} B") } else { format!("{whole}.{tenths} {unit}") };
        }
        tenths = whole % 1_024 * 10 / 1_024;
        whole /= 1_024;
    }
    format!("{whole} EiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_utc() {
        assert_eq!(time(0), "-");
        assert_eq!(time(1), "1970-01-01T00:00:00Z");
        assert_eq!(time(951_782_400_000), "2000-02-29T00:00:00Z");
        assert_eq!(time(1_767_225_599_999), "2025-12-31T23:59:59Z");
        assert_eq!(time(4_107_542_400_000), "2100-03-01T00:00:00Z");
        assert!(time(u64::MAX).ends_with('Z'));
    }

    #[test]
    fn sizes_are_short() {
        let cases = [(0, "0 B"), (1_023, "1023 B"), (1_536, "1.5 KiB"), (5 << 30, "5.0 GiB")];
        for (count, expected) in cases {
            assert_eq!(bytes(count), expected);
        }
        assert_eq!(bytes(u64::MAX), "15 EiB");
    }

    #[test]
    fn terminals_are_left_alone() {
        assert_eq!(shown(&"a\u{1b}[1m".into()), "a\u{fffd}[1m");
        assert_eq!(cut("abcdef", 4), "abc…");
    }
}
