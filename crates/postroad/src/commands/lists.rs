//! Lists of what changes all the time: chosen, sorted, cut, and kept up to date on the screen, all in one way.

use super::api::{Api, Path};
use super::define::{Kind, Pattern};
use super::failure::{Failure, Outcome};
use super::print::{self, Column, cell, cut};
use super::rows::{self, Rows};
use clap::Args;
use postroad_api::{Items, StoreRow};
use serde::Serialize;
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
    /// Keep the list on the screen up to date, until Ctrl-C
    #[arg(long)]
    watch: bool,
}

/// Columns for queues and channels at work.
const STORES: &[Column<StoreRow>] = &[
    ("NAME", |s| cell(&s.name)),
    ("WAIT|BACKLOG", |s| cell(&s.waits)),
    ("OLDEST", |s| age(s.oldest_ms)),
    ("IN/S", |s| cell(&s.in_rate)),
    ("OUT/S", |s| cell(&s.out_rate)),
    ("CONSUMERS", |s| cell(&s.consumers)),
    ("WHY IT WAITS|REASON", |s| cut(&cell(&s.why), 50)),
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
    /// Whether the filter and the sort order name only members of `T`, which the broker evaluates.
    fn names_members<T: Default + Serialize>(&self) -> Outcome<bool> {
        let members = serde_json::json!(T::default());
        Ok(self.name.rows.names()?.iter().all(|name| members.get(name).is_some()))
    }

    /// Lists queues or channels: with rates and reasons if the options ask for no column that only the plain list has.
    pub(crate) fn stores(&self, api: &Api, kind: &Kind<impl DeserializeOwned>) -> Outcome {
        let rows = &self.name.rows;
        let names = rows.names()?;
        let has_columns = names.iter().all(|name| rows::find(STORES, name).is_some());
        if (self.watch || !rows.is_empty()) && (has_columns || self.names_members::<StoreRow>()?) {
            let only = format!("kind = '{}'", kind.word);
            return self.show(api, "stores", Some(&only), STORES, "none found");
        }
        let is_rate =
            |name: &&String| rows::find(STORES, name).is_some() && rows::find(kind.columns, name).is_none();
        if let Some(name) = names.iter().find(is_rate) {
            let other = names.iter().find(|name| rows::find(STORES, name).is_none()).unwrap_or(name);
            return Err(Failure::failed(format!(
                "the column '{name}' can't be combined with '{other}' [BAD_VALUE]"
            ))
            .with_advice(
                "the table of rates has the columns name, backlog, oldest, in_s, out_s, consumers and reason",
            ));
        }
        self.repeat(api, || kind.list(api, &self.name))
    }

    /// Shows the list; with `--watch` again and again. `only` is a condition that holds besides.
    pub(crate) fn show<T: Default + Serialize + DeserializeOwned>(
        &self,
        api: &Api,
        collection: &str,
        only: Option<&str>,
        columns: &[Column<T>],
        none: &str,
    ) -> Outcome {
        let is_remote = self.names_members::<T>()?;
        let remote = if is_remote { self.name.rows.clone() } else { Rows::default() };
        let filter = match (only, remote.filter) {
            (Some(only), Some(filter)) => Some(format!("{only} AND ({filter})")),
            (only, filter) => only.map(str::to_owned).or(filter),
        };
        let limit = remote.limit.map(|limit| limit.to_string());
        let said =
            [("match", &self.name.pattern), ("filter", &filter), ("sort", &remote.sort), ("limit", &limit)];
        let path = said.into_iter().fold(Path::of(collection), |path, (name, value)| match value {
            Some(value) => path.query(name, value),
            None => path,
        });
        self.repeat(api, || {
            if is_remote {
                api.table(columns, api.view::<Items<_>>(&path)?.items, none)
            } else {
                self.name.rows.table(api, columns, api.list(&path)?, none)
            }
        })
    }

    fn repeat(&self, api: &Api, show: impl Fn() -> Outcome) -> Outcome {
        loop {
            if self.watch && !api.json && std::io::stdout().is_terminal() {
                // Clears the screen and begins at its top.
                print::line("\x1b[2J\x1b[H")?;
            }
            show()?;
            if !self.watch {
                return Ok(());
            }
            std::thread::sleep(PERIOD);
        }
    }
}
