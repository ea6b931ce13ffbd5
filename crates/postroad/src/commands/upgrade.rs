//! `postroad upgrade check`: whether this version opens a broker's data, and what its migration will do.

use super::backup;
use super::failure::{Failure, Outcome};
use super::print;
use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use postroad_config::{Config, Options};
use postroad_model::release;
use postroad_server::{UpgradeReport, check_upgrade};
use serde_json::json;
use std::path::{Path, PathBuf};

/// Upgrades: check the data of an earlier version, and preview its migration
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad upgrade check /backup/hamburg
  postroad upgrade check /var/lib/postroad --config /etc/postroad/postroad.toml")]
pub(crate) struct UpgradeCommand {
    #[command(flatten)]
    form: print::Form,
    #[command(subcommand)]
    verb: UpgradeVerb,
}

#[derive(Debug, Subcommand)]
enum UpgradeVerb {
    /// Read the data of a stopped broker, or a backup, as a start would, and change nothing
    ///
    /// It names the objects that the migration will affect, and the definitions that permissions or link filters stop.
    Check {
        /// A data directory, a backup, or a directory of backups: then the newest one is read
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// The broker's configuration file, for its definitions, users and listeners
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Has no effect
        #[arg(long = "compatibility", value_name = "VERSION", hide = true, value_parser = PossibleValuesParser::new(release::ACCEPTED))]
        _compatibility: Option<String>,
    },
}

impl UpgradeCommand {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let UpgradeVerb::Check { folder, config, .. } = self.verb;
        let config = config.as_deref().map(load).transpose()?;
        let folder = backup::data_or_newest(folder)?;
        let report =
            check_upgrade(&folder, config.as_ref()).map_err(|error| Failure::failed(error.to_string()))?;
        let version = env!("CARGO_PKG_VERSION");
        let folder = folder.display().to_string();
        let stores = report.status.queues + report.status.channels;
        let messages = report.status.events;
        let mut lines = vec![format!(
            "version {version} can open {folder}: {stores} queues and channels, {messages} messages"
        )];
        if config.is_none() {
            lines.push("the effects of the configuration file and of permissions were not checked, so this report is incomplete: use --config".to_owned());
        }
        describe(&report, &mut lines);
        let fields = json!({
            "version": version, "folder": folder, "stores": stores, "messages": messages,
            "migration": report.migration, "stopped": report.stopped,
        });
        self.form.tell(&fields, &lines.join("\n"))
    }
}

fn load(file: &Path) -> Outcome<Config> {
    // Nothing listens here, and the broker may be started with --allow-open-remote.
    let options = Options { allow_open_remote: true, ..Options::default() };
    let (config, report) = postroad_config::load(file, &options);
    for finding in &report.diagnostics {
        finding.to_string().lines().for_each(print::note);
    }
    config.ok_or_else(|| Failure::failed(format!("{} has errors", file.display())))
}

fn describe(UpgradeReport { migration, stopped, .. }: &UpgradeReport, lines: &mut Vec<String>) {
    if !migration.is_empty() {
        lines.push(
            "\nthe first start will affect these objects (CHANGELOG.md describes each change):".to_owned(),
        );
        let affected =
            migration.iter().map(|it| format!("  {} {} ({}): {}", it.noun, it.name, it.change, it.effect));
        lines.extend(affected.map(|line| print::harmless(&line)));
    }
    if !stopped.is_empty() {
        lines.push("\nthese definitions do not work as written:".to_owned());
        let stopped = stopped.iter().map(|it| format!("  {} {}: {}", it.noun, it.name, it.reason));
        lines.extend(stopped.map(|line| print::harmless(&line)));
    }
}
