//! `postroad member`: the machines of a cluster.

use super::api::{ApiArgs, Path};
use super::failure::Outcome;
use super::print::{self, Column, member};
use clap::{Args, Subcommand};
use serde_json::Map;

/// The members of a cluster: one broker on several machines
///
/// A machine joins with 'postroad serve --join HOST'.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad member list
  postroad member list --url http://b.example --json
  postroad member lead 2")]
pub(crate) struct MemberCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show who leads, who votes, and what each one lacks
    List,
    /// Let another member lead; clients reconnect within a moment
    Lead {
        /// Its number, as 'member list' shows it
        member: u64,
    },
    /// Remove a member for good; its broker stops. Empty its folder before it joins again
    Remove {
        /// Its number, as 'member list' shows it
        member: u64,
    },
    /// Give the members a new secret, so that old disks and backups can't pose as one. All members must be running
    RotateSecret,
}

pub(super) const MEMBER: &[Column] = &[
    ("MEMBER", |m| member(m, "member")),
    ("ROLE", |m| member(m, "role")),
    ("REACHED", |m| member(m, "reached")),
    ("BEHIND", |m| member(m, "behind")),
    ("PRIORITY", |m| member(m, "priority")),
    ("VERSION", |m| member(m, "version")),
    ("LEVEL", |m| member(m, "level")),
    ("ADDRESS", |m| member(m, "address")),
];

impl MemberCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        let path = Path::of("members");
        match self.verb {
            Verb::List => {}
            Verb::Lead { member } => {
                api.post(&path.name(&member.to_string()).word("lead"), Map::new())?;
                return print::line(&format!("member {member} leads"));
            }
            Verb::RotateSecret => {
                api.post(&path.word("secret"), Map::new())?;
                return print::line("all members have a new secret, and the old one is refused");
            }
            Verb::Remove { member } => {
                api.delete(&path.name(&member.to_string()))?;
                return print::line(&format!("member {member} removed"));
            }
        }
        let items = api.list(&path)?;
        if api.json {
            return print::json_items(items);
        }
        print::table(
            MEMBER,
            &items,
            "this broker is no cluster: another machine joins with 'postroad serve --join HOST'",
        )
    }
}
