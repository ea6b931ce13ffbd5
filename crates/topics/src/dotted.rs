//! Filters as ActiveMQ writes them: levels between dots, `*` for one level, and `>` for the rest, which may be nothing (OW-13).
//!
//! `PRICE.*` is a legal topic, so such a filter stands behind [`DOTTED`]. To all who don't know better that is a filter whose first
//! level is a wildcard, and which matches nothing.

use crate::{ANY, ONE};

/// The prefix of a filter with dots.
pub const DOTTED: &str = "+/$dots/";

/// A topic with its dots as the slashes between levels. Its own slashes become NUL, which no topic has.
pub(crate) fn topic(dotted: &str) -> String {
    dotted.replace('/', "\0").replace('.', "/")
}

/// The filter that matches what [`topic`] makes of the topics of a filter; `None` if that is not dotted.
#[inline]
pub(crate) fn filter(filter: &str) -> Option<String> {
    filter.strip_prefix(DOTTED).map(with_slashes)
}

/// The beginning of all topics that a dotted filter matches; `None` if the filter is not dotted.
#[must_use]
pub fn dotted_stem(filter: &str) -> Option<&str> {
    let dotted = filter.strip_prefix(DOTTED)?;
    let levels = dotted.split('.').take_while(|level| !matches!(*level, "*" | ">"));
    dotted.get(..levels.map(|level| level.len() + 1).sum::<usize>().saturating_sub(1))
}

fn with_slashes(dotted: &str) -> String {
    let mut levels = Vec::new();
    for level in dotted.split('.') {
        levels.push(match level {
            "*" => ONE.to_owned(),
            ">" => ANY.to_owned(),
            // Here they are no wildcards, and no topic has them.
            ONE | ANY => format!("{level}{level}"),
            level => level.replace('/', "\0"),
        });
        if level == ">" {
            break;
        }
    }
    levels.join("/")
}
