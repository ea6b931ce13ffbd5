//! `--filter`, `--sort` and `--limit` of a list. They work on the printed columns, so each heading is a valid name.

use super::api::{Api, read};
use super::failure::{Failure, Outcome};
use super::print::{self, Column};
use clap::Args;
use postroad_model::fields::unit;
use postroad_selector::{Properties, Selector, Value as Property};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::cmp::Ordering;

/// The rows to print, and their order.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Rows {
    /// Only rows that match this condition on their columns, such as "messages > 100"
    ///
    /// Write a heading with _ for each space or slash. Sizes are in bytes and ages in seconds, rounded as they are printed.
    #[arg(long, value_name = "CONDITION")]
    pub(super) filter: Option<String>,
    /// Sort by this column; a leading - sorts in descending order, as in --sort=-messages
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(super) sort: Option<String>,
    /// Maximum number of rows
    #[arg(long, value_name = "COUNT")]
    pub(super) limit: Option<usize>,
}

impl Rows {
    pub(super) const fn is_empty(&self) -> bool {
        self.filter.is_none() && self.sort.is_none() && self.limit.is_none()
    }

    fn selector(&self) -> Outcome<Option<Selector>> {
        Selector::parse_optional(self.filter.as_deref().unwrap_or_default())
            .map_err(|error| Failure::failed(format!("the filter does not parse {error} [FILTER_SYNTAX]")))
    }

    /// The columns that the filter and the sort order name.
    pub(super) fn names(&self) -> Outcome<Vec<String>> {
        let mut names: Vec<String> =
            self.selector()?.iter().flat_map(Selector::identifiers).map(String::from).collect();
        names.extend(self.sort.as_deref().map(|sort| sort.trim_start_matches('-').to_owned()));
        Ok(names)
    }

    /// Prints the selected items as a table or as JSON.
    pub(crate) fn table<T: DeserializeOwned>(
        &self,
        api: &Api,
        columns: &[Column<T>],
        items: Vec<Value>,
        none: &str,
    ) -> Outcome {
        let mut rows = Vec::new();
        for item in items {
            rows.push((read::<T>(&item)?, item));
        }
        let views: Vec<&T> = rows.iter().map(|(view, _)| view).collect();
        let selected = self.select(columns, &views)?;
        let none = if self.filter.is_some() && !rows.is_empty() { "no rows match the filter" } else { none };
        api.table(columns, selected.into_iter().map(|row| rows[row].1.take()).collect(), none)
    }

    /// The indexes of the rows to print, in their order.
    fn select<T>(&self, columns: &[Column<T>], views: &[&T]) -> Outcome<Vec<usize>> {
        let mut named = Vec::new();
        for name in self.names()? {
            let (_, show) = find(columns, &name).ok_or_else(|| unknown(columns, &name))?;
            named.push((name, typed(views.iter().map(|view| show(view)).collect())));
        }
        let selector = self.selector()?;
        let matches = |row: &usize| selector.as_ref().is_none_or(|it| it.matches(&Row(&named, *row)));
        let mut rows: Vec<usize> = (0..views.len()).filter(matches).collect();
        if let Some((sort, (_, cells))) = self.sort.as_ref().zip(named.last()) {
            rows.sort_by(|a, b| {
                let order = cells[*a].partial_cmp(&cells[*b]).unwrap_or(Ordering::Equal);
                if sort.starts_with('-') { order.reverse() } else { order }
            });
        }
        rows.truncate(self.limit.unwrap_or(usize::MAX));
        Ok(rows)
    }
}

/// The column with this heading, in its form for a terminal or for a pipe.
pub(super) fn find<'c, T>(columns: &'c [Column<T>], name: &str) -> Option<&'c Column<T>> {
    columns.iter().find(|(headings, _)| headings.split('|').any(|it| identifier(it) == identifier(name)))
}

fn identifier(heading: &str) -> String {
    heading.to_lowercase().replace([' ', '/', '-'], "_")
}

fn unknown<T>(columns: &[Column<T>], name: &str) -> Failure {
    let known: Vec<String> =
        columns.iter().map(|(headings, _)| identifier(print::heading(headings))).collect();
    Failure::failed(format!("unknown column '{name}' [BAD_VALUE]"))
        .with_advice(format!("the columns are: {}", known.join(", ")))
}

/// The value of a printed cell. A missing one sorts first.
#[derive(PartialEq, PartialOrd)]
enum Cell {
    Missing,
    Bool(bool),
    Number(f64),
    Text(String),
}

/// The values of one column. It has numbers or booleans only if all its cells do, so that a queue named 7 keeps its name.
fn typed(texts: Vec<String>) -> Vec<Cell> {
    let scalar = |text: &String| match text.as_str() {
        "-" => Some(Cell::Missing),
        text => text.parse().ok().map(Cell::Bool).or_else(|| number(text).map(Cell::Number)),
    };
    let scalars: Option<Vec<Cell>> = texts.iter().map(scalar).collect();
    scalars.unwrap_or_else(|| {
        texts.into_iter().map(|text| if text == "-" { Cell::Missing } else { Cell::Text(text) }).collect()
    })
}

fn number(text: &str) -> Option<f64> {
    // A size with its unit is printed with four digits at most, so the conversion loses nothing.
    #[allow(clippy::cast_precision_loss)]
    let size = unit::size_bytes(text).ok().map(|bytes| bytes as f64);
    let plain = text.parse().ok().filter(|number: &f64| number.is_finite());
    plain.or(size).or_else(|| Some(unit::duration(text).ok()?.as_secs_f64()))
}

/// One row of the named columns.
struct Row<'a>(&'a [(String, Vec<Cell>)], usize);

impl Properties for Row<'_> {
    fn property(&self, identifier: &str) -> Property<'_> {
        match self.0.iter().find(|(name, _)| name == identifier).map(|(_, cells)| &cells[self.1]) {
            None | Some(Cell::Missing) => Property::Null,
            Some(Cell::Bool(value)) => Property::Bool(*value),
            Some(Cell::Number(number)) => Property::Double(*number),
            Some(Cell::Text(text)) => Property::Text(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: &[Column<[&str; 3]>] = &[
        ("QUEUE", |row| row[0].to_owned()),
        ("SIZE", |row| row[1].to_owned()),
        ("FOR|OLDEST AGE", |row| row[2].to_owned()),
    ];

    fn select(filter: Option<&str>, sort: Option<&str>) -> Outcome<Vec<usize>> {
        let rows = Rows { filter: filter.map(str::to_owned), sort: sort.map(str::to_owned), limit: None };
        rows.select(COLUMNS, &[&["7", "900 B", "2 min"], &["b", "1.5 KiB", "-"], &["inf", "20 B", "30 s"]])
    }

    #[test]
    fn columns_sort_by_their_value() {
        assert_eq!(select(None, Some("size")).unwrap(), [2, 0, 1]);
        assert_eq!(select(None, Some("-Oldest Age")).unwrap(), [0, 2, 1]);
        assert_eq!(select(None, Some("-queue")).unwrap(), [2, 1, 0]);
    }

    #[test]
    fn a_filter_names_columns_by_either_heading() {
        assert_eq!(select(Some("size > 1000 OR oldest_age > 60"), None).unwrap(), [0, 1]);
        assert_eq!(select(Some("FOR = 30"), Some("size")).unwrap(), [2]);
        assert_eq!(select(Some("queue = '7'"), None).unwrap(), [0]);
    }

    #[test]
    fn an_unknown_column_is_an_error() {
        assert!(select(Some("depth > 0"), None).unwrap_err().what().contains("unknown column 'depth'"));
        assert!(select(None, Some("-depth")).is_err());
    }
}
