//! Lists of what changes all the time: chosen, sorted, cut, and kept up to date on the screen, all in one way.

use super::api::{Api, Path};
use super::define::Pattern;
use super::failure::Outcome;
use super::print::{self, Column, cell, cut};
use clap::Args;
use postroad_api::{Items, StoreRow};
use serde::de::DeserializeOwned;
use std::io::IsTerminal;
use std::time::Duration;

/// The time between two looks.
const PERIOD: Duration = Duration::from_secs(2);

/// Which items, and in which order.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    name: Pattern,
    /// Only rows that match this condition, such as "waits > 100"
    #[arg(long, value_name = "CONDITION")]
    filter: Option<String>,
    /// Sort by this column; a leading - sorts in descending order, as in --sort=-waits
    #[arg(long, value_name = "MEMBER", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Maximum number of rows
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
    /// Keep the list on the screen up to date, until Ctrl-C
    #[arg(long)]
    watch: bool,
}

/// Columns for queues and channels at work.
pub(crate) const STORES: &[Column<StoreRow>] = &[
    ("NAME", |s| cell(&s.name)),
    ("WAIT", |s| cell(&s.waits)),
    ("OLDEST", |s| age(s.oldest_ms)),
    ("IN/S", |s| cell(&s.in_rate)),
    ("OUT/S", |s| cell(&s.out_rate)),
    ("CONSUMERS", |s| cell(&s.consumers)),
    ("WHY IT WAITS", |s| cut(&cell(&s.why), 50)),
];

/// A duration in its largest unit; `-` for none.
pub(crate) fn age(ms: u64) -> String {
    let seconds = ms / 1_000;
    match seconds {
        0 => "-".to_owned(),
        1..60 => format!("{seconds} s"),
        60..3_600 => format!("{} min", seconds / 60),
        3_600..86_400 => format!("{} h", seconds / 3_600),
        _ => format!("{} d", seconds / 86_400),
    }
}

impl ListArgs {
    /// The pattern, if nothing else was said.
    pub(crate) const fn only_pattern(&self) -> Option<&Pattern> {
        let said = self.watch || self.filter.is_some() || self.sort.is_some() || self.limit.is_some();
        if said { None } else { Some(&self.name) }
    }

    /// Shows the list; with `--watch` again and again. `only` is a condition that holds besides.
    pub(crate) fn show<T: DeserializeOwned>(
        &self,
        api: &Api,
        collection: &str,
        only: Option<&str>,
        columns: &[Column<T>],
        none: &str,
    ) -> Outcome {
        let filter = match (only, &self.filter) {
            (Some(only), Some(filter)) => Some(format!("{only} AND ({filter})")),
            (only, filter) => only.map(str::to_owned).or_else(|| filter.clone()),
        };
        let limit = self.limit.map(|limit| limit.to_string());
        let said =
            [("match", &self.name.pattern), ("filter", &filter), ("sort", &self.sort), ("limit", &limit)];
        let path = said.into_iter().fold(Path::of(collection), |path, (name, value)| match value {
            Some(value) => path.query(name, value),
            None => path,
        });
        loop {
            let Items { items, .. } = api.view(&path)?;
            if self.watch && !api.json && std::io::stdout().is_terminal() {
                // Clears the screen and begins at its top.
                print::line("\x1b[2J\x1b[H")?;
            }
            api.table(columns, items, none)?;
            if !self.watch {
                return Ok(());
            }
            std::thread::sleep(PERIOD);
        }
    }
}
