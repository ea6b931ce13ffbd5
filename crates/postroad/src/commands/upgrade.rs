//! `postroad upgrade check`: whether this version opens a broker's data, and what a higher `compatibility` would change.

use super::backup;
use super::failure::{Failure, Outcome};
use super::print;
use clap::{Args, Subcommand};
use postroad_config::{Config, Options};
use postroad_model::compatibility::{Compatibility, Scope};
use postroad_server::{PendingChange, UpgradeReport, check_upgrade};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// The most names of one kind that the text lists for a change.
const LISTED: usize = 20;

/// The record level from which data can't be of release 0.4.
const LEVEL_OF_0_5: u8 = 4;

/// The differences from release 0.4 that no `compatibility` undoes, by name.
const SINCE_0_5: [(&str, &str); 5] = [
    (
        "redelivery-flag",
        "after a crash, ActiveMQ's clients and MQI applications get interrupted deliveries with JMSRedelivered = false: set \
         persist_count_before_delivery where the flag is needed",
    ),
    (
        "subscription-delete",
        "'subscription list' includes the subscriptions of clients, and a repeated 'subscription delete NAME' can delete an empty one",
    ),
    (
        "changes-refuse",
        "with changes = \"refuse\", a start undoes run-time changes: run 'config save' before the upgrade",
    ),
    (
        "orderly-stop",
        "an orderly stop with unacknowledged messages also flags earlier, undelivered messages as redelivered",
    ),
    ("config-diff", "'config diff --json' names each changed key, such as tls.ca, instead of its table"),
];

/// Upgrades: check the data of an earlier version, and preview changes of behaviour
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
    /// It names the definitions that permissions or link filters stop. It also lists the links, queues and listeners that a higher 'compatibility' would affect.
    Check {
        /// A data directory, a backup, or a directory of backups: then the newest one is read
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// The broker's configuration file, for its listeners and its 'compatibility'
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// The value with which the broker is started, if that overrides its file. It applies with --config
        #[arg(long, value_name = "VERSION|latest", env = "POSTROAD_COMPATIBILITY")]
        compatibility: Option<Compatibility>,
    },
}

impl UpgradeCommand {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let UpgradeVerb::Check { folder, config, compatibility } = self.verb;
        let config = config.as_deref().map(load).transpose()?.map(|mut config| {
            config.broker.compatibility = compatibility.or(config.broker.compatibility);
            config
        });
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
        describe(&report, config.is_some(), &mut lines);
        let immediate = if report.status.record_level < LEVEL_OF_0_5 { &SINCE_0_5[..] } else { &[] };
        if !immediate.is_empty() {
            lines.push(
                "\nif the broker runs 0.4 or earlier, these change regardless of compatibility:".to_owned(),
            );
            lines.extend(immediate.iter().map(|(name, after)| format!("  {name}: {after}")));
        }
        let immediate: Vec<Value> = immediate
            .iter()
            .map(|(name, after)| json!({ "name": name, "since": "0.5", "after": after }))
            .collect();
        let changes: Vec<Value> = report.pending.iter().map(as_json).collect();
        let fields = json!({
            "version": version, "folder": folder, "stores": stores, "messages": messages,
            "compatibility": report.compatibility, "changes": changes, "stopped": report.stopped, "immediate": immediate,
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

fn as_json(PendingChange { change, links, queues, listeners }: &PendingChange) -> Value {
    json!({
        "name": change.name, "since": change.since, "before": change.before, "after": change.after,
        "links": links, "queues": queues, "listeners": listeners,
    })
}

fn describe(report: &UpgradeReport, has_config: bool, lines: &mut Vec<String>) {
    let proviso = if has_config { "" } else { ", unless its configuration file sets a different value" };
    lines.push(format!("the broker runs at compatibility {}{proviso}", report.compatibility));
    if !has_config {
        lines.push("permissions were not checked: use --config to load the users".to_owned());
    }
    if !report.stopped.is_empty() {
        lines.push("\nthese definitions do not work as written, regardless of compatibility:".to_owned());
        let stopped = report.stopped.iter().map(|it| format!("  {} {}: {}", it.noun, it.name, it.reason));
        lines.extend(stopped.map(|line| print::harmless(&line)));
    }
    let is_pending =
        |value: &Compatibility| report.pending.iter().any(|pending| pending.change.since == *value);
    for value in Compatibility::ALL.into_iter().filter(is_pending) {
        let mut changes = Vec::new();
        for pending in report.pending.iter().filter(|pending| pending.change.since == value) {
            let parts = affected(pending, has_config);
            if !parts.is_empty() {
                changes.push(format!("  {}: {}", pending.change.name, pending.change.after));
                changes.extend(parts.iter().map(|part| format!("    {part}")));
            }
        }
        let effect = if changes.is_empty() { "does not affect this broker" } else { "would change:" };
        lines.push(format!("\ncompatibility = \"{value}\" {effect}"));
        lines.append(&mut changes);
    }
}

/// One line for each kind of part that a change affects.
fn affected(pending: &PendingChange, has_config: bool) -> Vec<String> {
    match pending.change.scope {
        Scope::CommandLine => return vec!["scripts that run the command".to_owned()],
        Scope::AllListeners => return vec!["listeners: all".to_owned()],
        Scope::Listeners(protocols) if !has_config => {
            return vec![format!(
                "listeners: all {} listeners (use --config to list them)",
                protocols.join(", ")
            )];
        }
        _ => {}
    }
    let kinds = [("links", &pending.links), ("queues", &pending.queues), ("listeners", &pending.listeners)];
    let mut lines = Vec::new();
    for (kind, names) in kinds.into_iter().filter(|(_, names)| !names.is_empty()) {
        let mut listed: Vec<String> = names.iter().take(LISTED).map(|name| print::harmless(name)).collect();
        if names.len() > LISTED {
            listed.push(format!("and {} more (--json lists all)", names.len() - LISTED));
        }
        lines.push(format!("{kind}: {}", listed.join(", ")));
    }
    lines
}
