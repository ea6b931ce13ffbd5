//! `postroad status`.

use super::api::{Api, ApiArgs, Path};
use super::failure::Outcome;
use super::print::{self, cell};
use clap::Args;
use postroad_api::Overview;
use serde_json::Value;
use std::io::IsTerminal;

/// Alarms that a terminal gets without `--verbose`.
const ALARMS: usize = 5;

/// Show a broker's identity, state and alarms
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad status
  postroad status --url http://broker-2:8161 --json")]
pub(crate) struct StatusCommand {
    #[command(flatten)]
    api: ApiArgs,
}

impl StatusCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let is_verbose = self.api.verbose;
        let api = self.api.connect()?;
        let mut status = api.get(&Path::of("status"))?;
        if api.json {
            return print::json(&status);
        }
        let overview: Overview = api.view(&Path::of("overview"))?;
        // Right after a start nothing was counted yet.
        if !overview.headline.is_empty() {
            print::line(&overview.headline)?;
        }
        let shown = if api.is_brief { ALARMS } else { usize::MAX };
        let is_terminal = std::io::stdout().is_terminal();
        for alarm in overview.alarms.iter().take(shown) {
            // Scripts rely on the piped lines.
            let code = if is_terminal { format!(" [{}]", cell(&alarm.code)) } else { String::new() };
            print::line(&format!("- {}{code}. {}", cell(&alarm.what), cell(&alarm.why)))?;
        }
        if overview.alarms.len() > shown {
            print::line("- Use --verbose to list more alarms.")?;
        }
        print::line("")?;
        let members = api.views(&Path::of("members"))?;
        if !members.is_empty() {
            print::table(super::members::MEMBER, &members, "")?;
            print::line("")?;
        }
        if api.is_brief {
            return summary(&api, &status, &overview);
        }
        // Scripts rely on the piped rows.
        if let Some(members) = status.as_object_mut().filter(|_| !is_verbose) {
            members.retain(|name, value| match name.as_str() {
                "messages_in_total" | "messages_out_total" | "balance_priority" => false,
                "is_suspended" => *value == true,
                _ => true,
            });
        }
        print::resource(
            &status,
            &["name", "version", "compatibility", "oldest_release", "uptime_seconds", "connections"],
        )
    }
}

/// The figures that fit on a screen below the alarms.
fn summary(api: &Api, status: &Value, overview: &Overview) -> Outcome {
    let of = |name: &str| print::shown(&status[name]);
    let size = |name: &str| status[name].as_u64().map_or_else(|| "-".to_owned(), print::bytes);
    let listeners = api.get(&Path::of("listeners"))?;
    let listeners = listeners["items"].as_array().into_iter().flatten().map(|it| {
        format!(
            "{}{}://{}",
            cell(&it["protocol"]),
            if it["tls"] == true { "s" } else { "" },
            cell(&it["address"])
        )
    });
    let rows = [
        ("name", of("name") + if status["is_suspended"] == true { " (suspended)" } else { "" }),
        ("version", format!("{}, oldest_release {}", of("version"), of("oldest_release"))),
        ("uptime", super::lists::age(overview.uptime_seconds * 1_000)),
        ("listeners", listeners.collect::<Vec<_>>().join(" ")),
        ("connections", of("connections")),
        (
            "destinations",
            format!(
                "{} queues, {} channels, {} subscriptions",
                of("queues"),
                of("channels"),
                of("named_objects")
            ),
        ),
        ("messages in", format!("{} ({}/s)", of("messages_in_total"), overview.in_rate)),
        ("messages out", format!("{} ({}/s)", of("messages_out_total"), overview.out_rate)),
        ("backlog", overview.waits.to_string()),
        ("dead letters", overview.dead_letters.to_string()),
        ("stored", size("message_bytes")),
        ("disk free", size("disk_free_bytes")),
        ("memory", size("memory_bytes")),
    ];
    rows.iter().try_for_each(|(name, value)| print::line(&format!("{name:14}{value}")))
}
