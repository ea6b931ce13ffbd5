//! `postroad manual`: the reference of this version, made from the program itself.

mod commands;
mod settings;

use super::failure::{Failure, Outcome};
use super::print;
use clap::{Args, Command, ValueEnum};
use postroad_config::Code;
use postroad_server::http::{Metric, metric_list, paths};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// Print a part of the reference, or write all of it to a directory
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad manual codes | less
  postroad manual --markdown docs/reference
  postroad manual --man /usr/share/man/man1")]
pub(crate) struct ManualCommand {
    /// Which part to print
    #[arg(value_enum)]
    part: Option<Part>,
    /// Write a page for each part
    #[arg(long, value_name = "DIR", conflicts_with = "part")]
    markdown: Option<PathBuf>,
    /// Write a man page for each command
    #[arg(long, value_name = "DIR", conflicts_with = "part")]
    man: Option<PathBuf>,
}

/// A part of the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// All commands with their flags
    Commands,
    /// The configuration file, and all settings of queues, channels, joins and so on
    Settings,
    /// The REST interface
    Rest,
    /// Error and dead-letter codes
    Codes,
    /// The metrics for Prometheus
    Metrics,
}

impl ManualCommand {
    /// Does it. `program` is the whole command line.
    pub(crate) fn run(&self, program: Command) -> Outcome {
        if let Some(part) = self.part {
            return print::line(page(part, &program).trim_end());
        }
        if self.markdown.is_none() && self.man.is_none() {
            let parts = Part::value_variants().iter().filter_map(ValueEnum::to_possible_value);
            let parts: Vec<String> = parts.map(|part| part.get_name().to_owned()).collect();
            return Err(Failure::usage("specify a part of the manual")
                .with_advice(format!("available parts: {}", parts.join(", "))));
        }
        if let Some(folder) = &self.markdown {
            make(folder)?;
            for part in Part::value_variants() {
                let name =
                    part.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned());
                let file = folder.join(format!("{name}.md"));
                std::fs::write(&file, page(*part, &program)).map_err(|error| unwritable(&file, &error))?;
            }
        }
        if let Some(folder) = &self.man {
            make(folder)?;
            clap_mangen::generate_to(program, folder).map_err(|error| unwritable(folder, &error))?;
        }
        Ok(())
    }
}

fn make(folder: &Path) -> Outcome {
    std::fs::create_dir_all(folder).map_err(|error| unwritable(folder, &error))
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("{} can't be written: {error}", path.display()))
}

fn page(part: Part, program: &Command) -> String {
    let mut text = String::new();
    match part {
        Part::Commands => commands::write(program, &mut text),
        Part::Settings => settings::write(&mut text),
        Part::Rest => rest(&mut text),
        Part::Metrics => metrics(&mut text),
        Part::Codes => codes(&mut text),
    }
    text
}

const DEFINITIONS: &str = "
## Definitions
`GET` on a collection lists its definitions, and `GET` on `COLLECTION/{name}` returns one; these require the `view` permission. `PUT` defines one, `PATCH` changes the given settings, and `DELETE` deletes it; these require `manage`. The collections are ";

fn rest(text: &mut String) {
    text.push_str(include_str!("rest.md"));
    let paths = paths();
    let defined = paths.iter().filter(|path| path.method == "PUT");
    let collections =
        defined.filter_map(|path| path.path.strip_suffix("/{name}")).filter(|it| !it.contains('{'));
    let collections: Vec<&str> = collections.collect();
    let names: Vec<String> = collections.iter().map(|path| format!("`{path}`")).collect();
    add(text, format_args!("{DEFINITIONS}{}.\n", names.join(", ")));
    text.push_str("\n## Other endpoints\n| request | permission | purpose |\n| --- | --- | --- |\n");
    let is_described = |path: &str| collections.contains(&path.trim_end_matches("/{name}"));
    for path in paths.iter().filter(|path| path.method == "POST" || !is_described(&path.path)) {
        add(
            text,
            format_args!(
                "| `{} {}` | {} | {} |\n",
                path.method,
                path.path,
                path.right.as_str(),
                cell(&path.does)
            ),
        );
    }
}

fn metrics(text: &mut String) {
    text.push_str(
        "# Metrics\n\n`GET /metrics` returns these metrics as OpenMetrics text, for Prometheus. Counters reset when the \
         broker starts. Labels identify the store, object, join, link or bridge.\n\n| metric | type | meaning |\n| --- | --- \
         | --- |\n",
    );
    for Metric { name, kind, help } in metric_list() {
        add(text, format_args!("| `{name}` | {kind} | {} |\n", cell(help)));
    }
}

fn codes(text: &mut String) {
    text.push_str(
        "# Codes\n\nErrors and dead letters have a stable reason code. AMQP clients find it in the error's `reason` field.\n\n| code \
         | HTTP | AMQP | meaning |\n| --- | --- | --- | --- |\n",
    );
    for code in Code::ALL {
        let (name, http, amqp) = (code.as_str(), code.http_status(), code.amqp_condition());
        add(text, format_args!("| `{name}` | {http} | `{amqp}` | {} |\n", cell(code.help())));
    }
    text.push_str(include_str!("management-codes.md"));
}

/// Text for a cell of a table.
fn cell(text: &str) -> String {
    text.trim().replace('|', "\\|").replace('\n', " ")
}

fn add(text: &mut String, more: std::fmt::Arguments<'_>) {
    text.write_fmt(more).expect("text takes everything");
}
