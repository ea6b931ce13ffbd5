//! The order of a queue's messages that lie at several brokers. Of one producer's messages, the oldest have come furthest.

use super::api::{Api, Path};
use super::failure::Outcome;
use postroad_api::{EventView, Items};
use std::collections::BTreeSet;

/// Messages of a broker that are looked at.
const SAMPLED: usize = 1_000;
/// Messages of one page. A response crosses links only up to 256 KiB, and a message's excerpt can take a good part of that.
const PAGES: [usize; 2] = [100, 1];

/// Calls `visit` for the messages that a browse path lists, until it returns false.
pub(super) fn browse(
    api: &Api,
    browse: &Path,
    mut visit: impl FnMut(&EventView) -> Outcome<bool>,
) -> Outcome {
    let mut path = browse.clone();
    loop {
        let page = |size: usize| api.view::<Items<EventView>>(&path.clone().query("max", &size.to_string()));
        let Items { items, next } = match page(PAGES[0]) {
            Err(failure) if failure.code() == "ANSWER_TOO_LARGE" => page(PAGES[1])?,
            other => other?,
        };
        for event in &items {
            if !visit(event)? {
                return Ok(());
            }
        }
        let Some(after) = next else { return Ok(()) };
        path = browse.clone().query("after", &after);
    }
}

/// The ids of the brokers that the first messages at one broker have passed.
#[derive(Debug, Default)]
pub(super) struct Upstream {
    /// For all of these messages.
    all: BTreeSet<String>,
    /// For those with a group, or all in an exclusive queue.
    pub(super) ordered: BTreeSet<String>,
}

impl Upstream {
    /// Reads them at a broker.
    pub(super) fn at(api: &Api, queue: &Path, is_exclusive: bool) -> Outcome<Self> {
        let (mut upstream, mut count) = (Self::default(), 0);
        browse(api, &queue.clone().word("browse"), |event| {
            upstream.all.extend(event.passed.iter().cloned());
            if is_exclusive || event.headers.contains_key("group_id") {
                upstream.ordered.extend(event.passed.iter().cloned());
            }
            count += 1;
            Ok(count < SAMPLED)
        })?;
        Ok(upstream)
    }
}

/// Puts each broker before those that its messages have passed. Otherwise, and in a cycle, they keep their order.
pub(super) fn oldest_first<T>(mut brokers: Vec<(T, Upstream)>, id: impl Fn(&T) -> &str) -> Vec<T> {
    let mut sorted = Vec::new();
    while !brokers.is_empty() {
        let is_passed = |broker: &T| brokers.iter().any(|(_, upstream)| upstream.all.contains(id(broker)));
        let next = brokers.iter().position(|(broker, _)| !is_passed(broker)).unwrap_or(0);
        sorted.push(brokers.remove(next).0);
    }
    sorted
}
