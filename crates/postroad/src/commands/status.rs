//! `postroad status`.

use super::api::{ApiArgs, Path};
use super::failure::Outcome;
use super::print::{self, cell};
use clap::Args;
use postroad_api::Overview;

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
        let api = self.api.connect()?;
        let status = api.get(&Path::of("status"))?;
        if api.json {
            return print::json(&status);
        }
        let overview: Overview = api.view(&Path::of("overview"))?;
        // Right after a start nothing was counted yet.
        if !overview.headline.is_empty() {
            print::line(&overview.headline)?;
        }
        for alarm in &overview.alarms {
            print::line(&format!("- {}. {}", cell(&alarm.what), cell(&alarm.why)))?;
        }
        print::line("")?;
        let members = api.views(&Path::of("members"))?;
        if !members.is_empty() {
            print::table(super::members::MEMBER, &members, "")?;
            print::line("")?;
        }
        print::resource(
            &status,
            &["name", "version", "compatibility", "oldest_release", "uptime_seconds", "connections"],
        )
    }
}
