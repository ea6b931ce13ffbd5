//! `postroad config`: the configuration file and what operators changed since.

use super::api::{Api, ApiArgs, Path, read};
use super::failure::{Failure, Outcome};
use super::init;
use super::print::{self, Column, cell};
use clap::{Args, Subcommand};
use postroad_api::{Changed, ConfigDiff, Difference, Refused, Reload, StatusView, Thing};
use postroad_config::Options;
use postroad_model::definition::Noun;
use serde_json::{Map, json};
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

const DIFFERENCE: &[Column<Difference>] = &[
    ("THING", |d| thing(d.noun, &d.name)),
    ("SETTING", |d| cell(&d.setting)),
    ("FILE", |d| cell(&d.file)),
    ("LINE", |d| cell(&d.line)),
    ("RUNS", |d| cell(&d.runs)),
];

fn thing(noun: Noun, name: &str) -> String {
    format!("{} {}", cell(&noun), print::harmless(name))
}

impl ConfigCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        let diff = || api.get(&Path::of("config").word("diff"));
        let answer = match &self.verb {
            Verb::Save { file } => return save(&api, file.as_deref(), &read(&diff()?)?),
            Verb::Diff => diff()?,
            Verb::Reload => api.post(&Path::of("config").word("reload"), Map::new())?.body,
        };
        if api.json {
            return print::json(&answer);
        }
        let refused = if matches!(self.verb, Verb::Diff) {
            let ConfigDiff { items, refused, .. } = read(&answer)?;
            print::table(DIFFERENCE, &items, "the broker runs as its file says")?;
            refused
        } else {
            let reload = read(&answer)?;
            reloaded(&reload)?;
            reload.refused
        };
        for Refused { thing: Thing { noun, name }, line, message, .. } in refused {
            print::line(&format!(
                "line {line}: {} can't be applied: {}",
                thing(noun, &name),
                cell(&message)
            ))?;
        }
        Ok(())
    }
}

/// Writes the differences into the file, and has the broker read it again, so that file and broker agree.
fn save(api: &Api, file: Option<&FilePath>, diff: &ConfigDiff) -> Outcome {
    let of_broker = diff.file.as_deref();
    let is_named = file.is_some();
    let Some(file) = file.or(of_broker) else {
        return Err(Failure::failed("this broker runs without a configuration file")
            .with_advice("write one with 'postroad init', and start the broker with it"));
    };
    let shown = file.display().to_string();

    let text = postroad_text::file(file).and_then(postroad_text::text).map_err(|error| {
        Failure::failed(format!("{shown} can't be read: {error}"))
            .with_advice("run this where the broker runs, or name a copy of its file")
    })?;
    // Stores that only operators made are in the broker, not in the file.
    let options = Options { allow_open_remote: true, stores_elsewhere: true, ..Options::default() };
    if !is_named {
        check_owner(api, &shown, &text, &options)?;
    }
    let saved = postroad_config::save(&shown, &text, &options, &diff.items).map_err(|report| {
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
    let (here, there) = (config.broker.name, cell(&api.view::<StatusView>(&Path::of("status"))?.name));
    if here == there {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{file} is the file of broker '{here}', and the changes are those of '{there}'"
    ))
    .with_advice("run this where that broker runs. If it was started with --name, name its file"))
}

fn reloaded(reload: &Reload) -> Outcome {
    let Reload { created, changed, deleted, kept, needs_restart, differences, .. } = reload;
    for (things, what) in
        [(created, "created"), (deleted, "deleted"), (kept, "kept: the file has it no more")]
    {
        for Thing { noun, name } in things {
            print::line(&format!("{}: {what}", thing(*noun, name)))?;
        }
    }
    for Changed { thing: Thing { noun, name }, change } in changed {
        let (setting, from, to) = (cell(&change.setting), cell(&change.from), cell(&change.to));
        print::line(&format!("{}: {setting} is {to}, as the file says; it was {from}", thing(*noun, name)))?;
    }
    if !needs_restart.is_empty() {
        print::line(&format!("changes that need a restart of the broker: {}", cell(needs_restart)))?;
    }
    if *differences > 0 {
        print::line(&format!(
            "{differences} settings run differently from the file: see 'postroad config diff'"
        ))?;
    }
    print::line("configuration reloaded")
}
