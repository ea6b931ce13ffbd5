//! `postroad config`: the configuration file and what operators changed since.

use super::api::{Api, ApiArgs, Path};
use super::failure::{Failure, Outcome};
use super::init;
use super::print::{self, Column, member, shown};
use clap::{Args, Subcommand};
use postroad_api::Difference;
use postroad_config::Options;
use serde_json::{Map, Value, json};
use std::path::{Path as FilePath, PathBuf};

/// The configuration file of a running broker, and what operators changed since
#[derive(Debug, Args)]
#[command(after_help = "\
The later change counts, setting by setting: an operator's until the file says
something new, the file's until an operator changes it.

Examples:
  postroad config diff
  postroad config save                      what operators changed is in the file from now on
  postroad config reload")]
pub(crate) struct ConfigCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show where the broker runs differently from its file
    Diff,
    /// Write into the file what operators changed since; its comments stay
    Save {
        /// The file, if not the one that the broker reads
        file: Option<PathBuf>,
    },
    /// Read the file again: apply what is new in it, and say what needs a restart
    Reload,
}

const DIFFERENCE: &[Column] = &[
    ("THING", thing),
    ("SETTING", |d| member(d, "setting")),
    ("FILE", |d| member(d, "file")),
    ("LINE", |d| member(d, "line")),
    ("RUNS", |d| member(d, "runs")),
];

fn thing(item: &Value) -> String {
    format!("{} {}", member(item, "noun"), member(item, "name"))
}

impl ConfigCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        let diff = || api.get(&Path::of("config").word("diff"));
        let answer = match &self.verb {
            Verb::Save { file } => return save(&api, file.as_deref(), &diff()?),
            Verb::Diff => diff()?,
            Verb::Reload => api.post(&Path::of("config").word("reload"), Map::new())?.body,
        };
        if api.json {
            return print::json(&answer);
        }
        match self.verb {
            Verb::Diff => {
                print::table(DIFFERENCE, items(&answer, "items"), "the broker runs as its file says")?;
            }
            Verb::Reload | Verb::Save { .. } => reloaded(&answer)?,
        }
        for refused in items(&answer, "refused") {
            let line = member(refused, "line");
            print::line(&format!(
                "line {line}: {} can't be applied: {}",
                thing(refused),
                member(refused, "message")
            ))?;
        }
        Ok(())
    }
}

/// Writes the differences into the file, and has the broker read it again, so that file and broker agree.
fn save(api: &Api, file: Option<&FilePath>, diff: &Value) -> Outcome {
    let of_broker = diff.get("file").and_then(Value::as_str).map(FilePath::new);
    let is_named = file.is_some();
    let Some(file) = file.or(of_broker) else {
        return Err(Failure::failed("this broker runs without a configuration file")
            .with_advice("write one with 'postroad init', and start the broker with it"));
    };
    let shown = file.display().to_string();
    let differences: Vec<Difference> = serde_json::from_value(diff.get("items").cloned().unwrap_or_default())
        .map_err(|error| Failure::failed(format!("the broker's answer can't be read: {error}")))?;
    let text = std::fs::read_to_string(file).map_err(|error| {
        Failure::failed(format!("{shown} can't be read: {error}"))
            .with_advice("run this where the broker runs, or name a copy of its file")
    })?;
    // Stores that only operators made are in the broker, not in the file.
    let options = Options { allow_open_remote: true, stores_elsewhere: true, ..Options::default() };
    if !is_named {
        check_owner(api, &shown, &text, &options)?;
    }
    let saved = postroad_config::save(&shown, &text, &options, &differences).map_err(|report| {
        Failure::failed(format!("{shown} was not changed, because it has errors:\n{report}"))
    })?;
    if saved.written > 0 {
        let real = std::fs::canonicalize(file).map_err(|error| init::unwritable(file, &error))?;
        init::replace(&real, &saved.text, 0o600)?;
        if of_broker == Some(file) {
            api.post(&Path::of("config").word("reload"), Map::new())?;
        }
    }
    let left: Vec<String> =
        saved.left.iter().map(|difference| difference.noun.named(&difference.name)).collect();
    if api.json {
        print::json(&json!({ "file": shown, "written": saved.written, "left": left }))?;
    } else {
        print::line(&format!("{} changes written to {shown}", saved.written))?;
    }
    if left.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!("{shown} does not define {}", left.join(", "))))
}

/// A broker on another machine may name a path under which this machine has the file of another broker.
fn check_owner(api: &Api, file: &str, text: &str, options: &Options) -> Outcome {
    // Its errors are told when it is saved.
    let (Some(config), _) = postroad_config::parse(file, text, options) else { return Ok(()) };
    let (here, there) = (config.broker.name, member(&api.get(&Path::of("status"))?, "name"));
    if here == there {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{file} is the file of broker '{here}', and the changes are those of '{there}'"
    ))
    .with_advice("run this where that broker runs. If it was started with --name, name its file"))
}

fn items<'v>(answer: &'v Value, name: &str) -> &'v [Value] {
    answer.get(name).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn reloaded(answer: &Value) -> Outcome {
    for (name, what) in
        [("created", "created"), ("deleted", "deleted"), ("kept", "kept: the file has it no more")]
    {
        for item in items(answer, name) {
            print::line(&format!("{}: {what}", thing(item)))?;
        }
    }
    for item in items(answer, "changed") {
        let (setting, from, to) = (member(item, "setting"), member(item, "from"), member(item, "to"));
        print::line(&format!("{}: {setting} is {to}, as the file says; it was {from}", thing(item)))?;
    }
    let restart: Vec<String> = items(answer, "needs_restart").iter().map(shown).collect();
    if !restart.is_empty() {
        print::line(&format!("changes that need a restart of the broker: {}", restart.join(", ")))?;
    }
    let differences = member(answer, "differences");
    if differences != "0" {
        print::line(&format!(
            "{differences} settings run differently from the file: see 'postroad config diff'"
        ))?;
    }
    print::line("configuration reloaded")
}
