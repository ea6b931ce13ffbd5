//! The topic filters that a hub tells its leaves (NET-1504). They cover all subscriptions of the network, and are few.

use crate::federation::publication::known_channels;
use crate::federation::publication::subscription::follow::are_all_there;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use postroad_network::{Key, Summary};
use postroad_topics::{ANY, DOTTED, STREAM};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The number of filters above which they are cut to fewer levels.
const MAX_FILTERS: usize = 64;
/// The numbers of levels that are tried, one after the other.
const DEPTHS: [usize; 5] = [usize::MAX, 3, 2, 1, 0];
/// Each so many filters of the network delay the next summary by a millisecond.
const FILTERS_PER_MS: usize = 100;

/// When the summary is made anew.
#[derive(Debug, Default)]
pub(crate) struct Schedule {
    /// A filter has changed.
    pub(crate) is_due: bool,
    /// The monotonic time before which it waits.
    not_before: u64,
    /// The rosters' count of changes at the last time.
    rosters: u64,
}

/// Whether a change of the summary waits for the rate limit.
pub(crate) const fn is_delayed(state: &State) -> bool {
    let schedule = &state.federation.publications.remote.summary;
    schedule.is_due && state.now.mono < schedule.not_before
}

/// Brings the summary up to date, if this broker has leaves. `has_moved`: brokers may have come or gone.
pub(crate) fn update(storage: &mut Storage, has_moved: bool) {
    let state = &mut storage.state;
    let Some(network) = state.federation.routing.network.as_ref().filter(|network| network.has_leaves())
    else {
        return;
    };
    if !state.federation.publications.remote.is_up_to_date() {
        // The ways for a filter must exist before a leaf sends its publications.
        return;
    }
    let (schedule, rosters) =
        (&mut state.federation.publications.remote.summary, &state.federation.peers.rosters);
    schedule.is_due |= std::mem::replace(&mut schedule.rosters, rosters.changes) != rosters.changes;
    let waits = schedule.is_due && state.now.mono < schedule.not_before;
    if waits {
        storage.work.wake_by(schedule.not_before, Task::Talk);
    }
    let (topics, own) = match network.summary().filter(|_| !schedule.is_due || waits) {
        Some(_) if !has_moved => return,
        Some(summary) => (summary.topics.clone(), summary.own.clone()),
        None => {
            // After a start, and for brokers that are away, only the disk has the durable subscriptions.
            let stored = rosters
                .filters()
                .chain(state.federation.publications.remote.durable_filters())
                .map(|it| (it, true));
            let told = network.all_demand().filter(|(key, ..)| matches!(key, Key::Topic(_)));
            let filters: Vec<_> = told.map(|(key, _, it)| (key.name(), it.durable)).chain(stored).collect();
            let (topics, count) = (summarise(&filters), filters.len());
            let not_before = state.now.mono + (count / FILTERS_PER_MS) as u64;
            state.federation.publications.remote.summary =
                Schedule { is_due: false, not_before, rosters: rosters.changes };
            let local = &state.federation.publications.local;
            let own = local.durable_names().flat_map(|filter| DEPTHS.map(|depth| cut(filter, depth)));
            let own = own.filter_map(|filter| Some(Arc::clone(topics.get_key_value(&*filter)?.0))).collect();
            (topics, own)
        }
    };
    let is_whole = are_all_there(state);
    let closings = known_channels::count_for_leaves(storage);
    if let Some(network) = &mut storage.state.federation.routing.network {
        network.set_summary(Summary { topics, own, closings, is_whole });
    }
}

/// Filters that cover these, each with whether it covers a durable one.
fn summarise(filters: &[(&Arc<str>, bool)]) -> BTreeMap<Arc<str>, bool> {
    let mut summary = BTreeMap::new();
    for depth in DEPTHS {
        summary.clear();
        for (filter, durable) in filters {
            *summary.entry(cut(filter, depth).into()).or_default() |= *durable;
            if summary.len() > MAX_FILTERS && depth > 0 {
                break;
            }
        }
        if summary.len() <= MAX_FILTERS {
            break;
        }
    }
    summary
}

/// A filter that has the first `depth` levels of this one, and matches at least its topics.
fn cut(filter: &str, depth: usize) -> String {
    let (prefix, rest, separator, any) = match filter.strip_prefix(DOTTED) {
        Some(dotted) => (DOTTED, dotted, ".", ">"),
        None => ("", filter, "/", ANY),
    };
    let levels: Vec<&str> = rest.split(separator).collect();
    // No wildcard matches a first level with `$`, and a stream's name is translated at each broker.
    let least = usize::from(rest.starts_with('$')) + usize::from(levels[0] == STREAM);
    match depth.max(least) {
        0 => ANY.to_owned(),
        kept if levels.len() <= kept => filter.to_owned(),
        kept => format!("{prefix}{}{separator}{any}", levels[..kept].join(separator)),
    }
}

#[cfg(test)]
mod tests {
    use postroad_topics::matches;

    #[test]
    fn a_cut_filter_matches_all_topics_of_the_whole_one() {
        let filters =
            ["a", "a/b/c/d", "+/b/#", "#/d", "$SYS/x/y", "$stream/s/t", "+/$dots/a.*.c", "+/$dots/$x.y"];
        let topics = ["a", "a/b/c/d", "x/b", "$SYS/x/y", "$stream/s/t", "a.b.c", "$x.y"];
        for (filter, depth) in filters.iter().flat_map(|filter| {
            crate::federation::publication::leaf_summary::DEPTHS.map(|depth| (filter, depth))
        }) {
            let matching: Vec<_> = topics.iter().filter(|topic| matches(filter, topic)).collect();
            let wider = crate::federation::publication::leaf_summary::cut(filter, depth);
            assert!(
                !matching.is_empty() && matching.iter().all(|topic| matches(&wider, topic)),
                "{filter} as {wider}"
            );
        }
    }
}
