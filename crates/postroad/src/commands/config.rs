//! `postroad config`: the configuration file and what operators changed since.

use super::api::{Api, ApiArgs, Path, read};
use super::failure::{Failure, Outcome};
use super::init;
use super::policies::{Caution, print_discards};
use super::print::{self, Column, cell};
use clap::{Args, Subcommand};
use postroad_api::{Change, Changed, ConfigDiff, Difference, Refused, Reload, StatusView, Thing};
use postroad_config::Options;
use postroad_model::definition::Noun;
use serde_json::{Map, json};
use std::path::{Path as FilePath, PathBuf};

/// Compare, reload, save or export the configuration of a running broker
#[derive(Debug, Args)]
#[command(after_help = "\
For each setting, the most recent change applies, whether it was made in the file
or at run time.

Examples:
  postroad config diff
  postroad config reload --dry-run          previews the changes
  postroad config reload
  postroad config reload --sync             also reverts run-time changes
  postroad config save                      writes changed settings to the file
  postroad config export > exported.toml    exports the running configuration, without secrets")]
pub(crate) struct ConfigCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Compare the file on disk with the running broker
    Diff {
        /// Exit with 1 if there is a difference
        #[arg(long)]
        exit_code: bool,
    },
    /// Write run-time changes to the file, and keep its comments
    Save {
        /// The file, if not the one that the broker reads
        file: Option<PathBuf>,
    },
    /// Apply the changes of the file; exits with 1 if one is refused or needs a restart
    Reload {
        #[command(flatten)]
        caution: Caution,
        /// Make the broker equal to the file: undo run-time changes, and delete the definitions that the file lacks. Those with messages also need --discard
        #[arg(long)]
        sync: bool,
    },
    /// Print all definitions and settings as a configuration file, without secrets
    Export,
}

const DIFFERENCE: &[Column<Difference>] = &[
    ("THING|OBJECT", |d| thing(d.noun, &d.name)),
    ("SETTING", |d| cell(&d.setting)),
    ("FILE", |d| print::masked(&d.file)),
    ("LINE", |d| cell(&d.line)),
    ("RUNS|RUNNING", |d| print::masked(&d.runs)),
];

const SETTING: &[Column<Change>] = &[
    ("SETTING", |c| cell(&c.setting)),
    ("FILE", |c| print::masked(&c.to)),
    ("RUNS|RUNNING", |c| print::masked(&c.from)),
];

fn thing(noun: Noun, name: &str) -> String {
    format!("{} {}", cell(&noun), print::harmless(name))
}

impl ConfigCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        match self.verb {
            Verb::Diff { exit_code } => diff(&api, exit_code),
            Verb::Save { file } => save(&api, file.as_deref()),
            Verb::Reload { caution, sync } => reload(&api, caution, sync),
            Verb::Export => {
                let answer = api.get(&Path::of("config").word("export"))?;
                if api.json {
                    print::json(&answer)
                } else {
                    print::line(read::<String>(&answer["text"])?.trim_end())
                }
            }
        }
    }
}

fn diff(api: &Api, exit_code: bool) -> Outcome {
    let answer = api.get(&Path::of("config").word("diff"))?;
    let ConfigDiff { items, refused, settings, needs_restart, discards, .. } = read(&answer)?;
    let is_empty = items.is_empty() && refused.is_empty() && settings.is_empty() && needs_restart.is_empty();
    if api.json {
        print::json(&answer)?;
    } else {
        if is_empty || !items.is_empty() {
            print::table(DIFFERENCE, &items, "the broker matches its configuration file")?;
        }
        if !settings.is_empty() {
            print::table(SETTING, &settings, "")?;
        }
        if !discards.is_empty() {
            print_discards(&discards)?;
        }
        print_unapplied(&refused, &needs_restart)?;
    }
    if exit_code && !is_empty {
        Err(Failure::failed("the broker differs from its configuration file"))
    } else {
        Ok(())
    }
}

fn reload(api: &Api, caution: Caution, sync: bool) -> Outcome {
    let answer =
        api.post(&caution.on(Path::of("config").word("reload").flag("sync", sync)), Map::new())?.body;
    let outcome: Reload = read(&answer)?;
    if api.json {
        print::json(&answer)?;
    } else {
        print_reload(&outcome, caution.dry_run, sync)?;
    }
    if outcome.refused.is_empty() && outcome.needs_restart.is_empty() {
        return Ok(());
    }
    let tense = if caution.dry_run { "would not be" } else { "were not" };
    Err(Failure::failed(format!("some changes in the file {tense} applied")))
}

fn print_unapplied(refused: &[Refused], needs_restart: &[String]) -> Outcome {
    if !needs_restart.is_empty() {
        print::line(&format!("changes that require a broker restart: {}", cell(&needs_restart)))?;
    }
    for Refused { thing: Thing { noun, name }, line, message, .. } in refused {
        let place = if *line == 0 { String::new() } else { format!("line {line}: ") };
        print::line(&format!("{place}{} can't be applied: {}", thing(*noun, name), cell(message)))?;
    }
    Ok(())
}

/// The changes of operators since the file was last read, and the definitions that the file lacks.
fn unsaved(api: &Api) -> Outcome<(ConfigDiff, Vec<String>)> {
    let path = Path::of("config").word("diff");
    let changes = api.view(&path.clone().flag("last_read", true))?;
    let on_disk: ConfigDiff = match api.view(&path) {
        // The errors of the file are told when it is saved.
        Err(failure) if failure.code() == "BAD_VALUE" => ConfigDiff::default(),
        other => other?,
    };
    let missing = on_disk.items.iter().filter(|it| it.setting.is_none() && it.file == "missing");
    Ok((changes, missing.map(|it| it.noun.named(&it.name)).collect()))
}

/// Writes the differences into the file, and has the broker read it again, so that file and broker agree.
fn save(api: &Api, file: Option<&FilePath>) -> Outcome {
    let (diff, missing) = unsaved(api)?;
    let of_broker = diff.file.as_deref();
    let is_named = file.is_some();
    let Some(file) = file.or(of_broker) else {
        return Err(Failure::failed("this broker is running without a configuration file")
            .with_advice("create one with 'postroad init', and start the broker with it"));
    };
    let shown = file.display().to_string();

    let text = postroad_text::file(file).and_then(postroad_text::text).map_err(|error| {
        Failure::failed(format!("{shown} can't be read: {error}"))
            .with_advice("run this command on the broker's host, or specify a copy of its file")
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
        print::json(&json!({ "file": shown, "written": saved.written, "left": left, "missing": missing }))?;
    } else {
        print::line(&format!("{} changes written to {shown}", saved.written))?;
        if !missing.is_empty() {
            let missing = cell(&missing);
            print::line(&format!(
                "not saved, because the file does not define them: {missing}. Use 'postroad config export' to export them"
            ))?;
        }
    }
    if left.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!("{shown} does not define {}", left.join(", ")))
        .with_advice("if it is defined in an included file, edit that file"))
}

/// A broker on another machine may name a path under which this machine has the file of another broker.
fn check_owner(api: &Api, file: &str, text: &str, options: &Options) -> Outcome {
    // Its errors are told when it is saved.
    let (Some(config), _) = postroad_config::parse_at(FilePath::new(file), text, options) else {
        return Ok(());
    };
    let (here, there) = (config.broker.name, cell(&api.view::<StatusView>(&Path::of("status"))?.name));
    if here == there {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{file} configures broker '{here}', but the changes are from broker '{there}'"
    ))
    .with_advice("run this command on that broker's host. If it was started with --name, specify its file"))
}

fn print_reload(reload: &Reload, is_plan: bool, is_sync: bool) -> Outcome {
    let Reload { created, changed, deleted, kept, refused, needs_restart, differences, settings, discards } =
        reload;
    let (would, is, was) = if is_plan { ("would be ", "would be", "is") } else { ("", "is", "was") };
    for (things, what) in
        [(created, "created"), (deleted, "deleted"), (kept, "kept, although it is no longer in the file")]
    {
        for Thing { noun, name } in things {
            print::line(&format!("{}: {would}{what}", thing(*noun, name)))?;
        }
    }
    let of_things = changed
        .iter()
        .map(|Changed { thing: it, change }| (format!("{}: ", thing(it.noun, &it.name)), change));
    for (owner, change) in of_things.chain(settings.iter().map(|change| (String::new(), change))) {
        let (setting, from, to) =
            (cell(&change.setting), print::masked(&change.from), print::masked(&change.to));
        print::line(&format!("{owner}{setting} {is} {to}, from the file; it {was} {from}"))?;
    }
    if !discards.is_empty() {
        print_discards(discards)?;
    }
    if *differences > 0 {
        print::line(&format!("{differences} settings differ from the file: see 'postroad config diff'"))?;
    }
    print_unapplied(refused, needs_restart)?;
    let is_rejected =
        !refused.is_empty() && *reload == Reload { refused: refused.clone(), ..Reload::default() };
    print::line(match (is_plan, is_sync && is_rejected) {
        (true, _) => "dry run: nothing was changed",
        (false, true) => "nothing was changed",
        (false, false) => "configuration reloaded",
    })
}
