//! `postroad status`.

use super::api::{ApiArgs, Path};
use super::failure::Outcome;
use super::print::{self, member};
use clap::Args;
use serde_json::Value;

/// Show what a broker is and does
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
        let overview = api.get(&Path::of("overview"))?;
        // Right after a start nothing was counted yet.
        if let Some(headline) =
            overview.get("headline").and_then(Value::as_str).filter(|text| !text.is_empty())
        {
            print::line(headline)?;
        }
        for alarm in overview.get("alarms").and_then(Value::as_array).into_iter().flatten() {
            print::line(&format!("- {}. {}", member(alarm, "what"), member(alarm, "why")))?;
        }
        print::line("")?;
        let members = api.list(&Path::of("members"))?;
        if !members.is_empty() {
            print::table(super::members::MEMBER, &members, "")?;
            print::line("")?;
        }
        print::resource(&status, &["name", "version", "uptime_seconds", "connections"])
    }
}
