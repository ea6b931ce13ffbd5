//! The filters that an accepted connection takes from the links defined for its peer (NET-606).
//!
//! A peer chooses the name under which it connects, so it could otherwise get a link without filters beside the one that has them.

use crate::federation::peer::connection::Link;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::definition::{
    Definition, DestinationPattern, Direction, LinkSettings, MAX_PATTERNS, Noun,
};
use postroad_record::{Fact, MadeBy};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The peer whose connections get a link's filters.
pub(crate) fn peer_of<'a>(state: &'a State, link: &'a Link) -> &'a str {
    let refused = || state.facts.refused_peers.get(&*link.name).map(String::as_str);
    link.neighbour_name().or_else(refused).unwrap_or(&link.name)
}

/// Records the broker that has answered a link's call, although the link was not let through. `None` removes the record.
pub(crate) fn note_refused_peer(storage: &mut Storage, link: &str, peer: Option<&str>) {
    let before = storage.state.facts.refused_peers.get(link).cloned();
    if before.as_deref() != peer {
        storage.record_fact(Fact::RefusedPeer { link: link.to_owned(), peer: peer.map(str::to_owned) });
        for peer in [before.as_deref(), peer].into_iter().flatten() {
            share_filters(storage, peer);
        }
    }
}

/// A link with its stored definition. `Link::settings` also has what the link inherits.
struct Defined<'a> {
    link: &'a Link,
    settings: &'a LinkSettings,
    is_auto_created: bool,
}

impl<'a> Defined<'a> {
    fn of(state: &'a State, link: &'a Link) -> Option<Self> {
        let defined = state.definitions.get(&(Noun::Link, link.name.to_string()))?;
        let Definition::Link(settings) = &defined.definition else { return None };
        Some(Self { link, settings, is_auto_created: defined.made_by == MadeBy::FirstUse })
    }

    /// Whether this link's filters also hold for another link to its peer.
    fn binds(&self, other: &Self) -> bool {
        // A pair of one-way links has separate filters for each direction.
        let is_opposite = self.settings.direction != Direction::Both
            && other.settings.direction != Direction::Both
            && self.settings.direction != other.settings.direction;
        !is_opposite
            && !self.settings.limits().admits_all()
            && !other.link.calls_itself()
            && other.settings.limits().admits_all()
            && (other.is_auto_created || self.link.calls_itself())
    }
}

fn everything() -> Vec<DestinationPattern> {
    vec![DestinationPattern::queue(">"), DestinationPattern::topic("#")]
}

/// Adds the streams that `$private-streams` stands for to a link's `exclude` (STR-18).
fn exclude_private_streams(state: &State, settings: &mut LinkSettings) {
    let limits = settings.limits();
    let streams = crate::topic::settings::streams(state);
    let private: Vec<_> = streams.filter_map(|(name, root)| limits.exclusion_of_stream(name, root)).collect();
    if !private.is_empty() && settings.exclude.len() + private.len() > MAX_PATTERNS {
        settings.exclude = everything();
    } else {
        settings.exclude.extend(private);
    }
}

/// Gives the accepting links to a peer the filters of its other links. One whose patterns change connects anew.
pub(crate) fn share_filters(storage: &mut Storage, peer: &str) {
    let state = &storage.state;
    let links = state
        .federation
        .peers
        .links
        .values()
        .filter(|link| link.leads_to(peer) || peer_of(state, link) == peer);
    let links: Vec<Defined<'_>> = links.filter_map(|link| Defined::of(state, link)).collect();
    let mut changed = Vec::new();
    for own in &links {
        let binding = || links.iter().filter(|other| other.binds(own)).map(|other| other.settings);
        let excluded: BTreeSet<_> = binding().flat_map(|other| &other.exclude).collect();
        let mut included = BTreeSet::new();
        // A broker that only claims the peer's name must not widen what the peer gets.
        let is_verified = |other: &&Defined<'_>| other.link.leads_to(peer) && other.binds(own);
        let verified = || links.iter().filter(is_verified).map(|other| other.settings);
        if verified().all(|other| !other.include.is_empty()) {
            included.extend(verified().flat_map(|other| other.include.iter().chain(&other.r#static)));
        }
        let mut settings = own.settings.clone();
        if excluded.len() + included.len() > MAX_PATTERNS {
            settings.exclude = everything();
        } else {
            settings.exclude.extend(excluded.into_iter().cloned());
            settings.include.extend(included.into_iter().cloned());
        }
        exclude_private_streams(state, &mut settings);
        if settings != *own.link.settings {
            changed.push((own.link.key, settings));
        }
    }
    for (key, settings) in changed {
        if let Some(link) = storage.state.federation.peers.links.get_mut(&key) {
            link.configure(Arc::new(settings));
        }
        storage.state.runtime.definitions_changed += 1;
        storage.work.schedule(Task::Link(key));
    }
}

/// The same for all peers, at the start and when streams have changed.
pub(crate) fn share_all_filters(storage: &mut Storage) {
    let filtered = storage.state.federation.peers.links.values().filter(|link| !link.limits.admits_all());
    let peers: BTreeSet<String> = filtered.map(|link| peer_of(&storage.state, link).to_owned()).collect();
    for peer in peers {
        share_filters(storage, &peer);
    }
}

/// The patterns that a link has from other links, as a sentence.
pub(crate) fn inherited_filters(state: &State, link: &Link) -> Option<String> {
    let mut own = Defined::of(state, link)?.settings.clone();
    exclude_private_streams(state, &mut own);
    if own == *link.settings {
        return None;
    }
    let lists = [("include", &link.settings.include), ("exclude", &link.settings.exclude)];
    let lists = lists.iter().filter(|(_, list)| !list.is_empty()).map(|(name, list)| {
        format!("{name} '{}'", list.iter().map(|it| it.pattern.as_str()).collect::<Vec<_>>().join("', '"))
    });
    Some(format!(
        "the include and exclude filters of the other links to this peer apply: {}",
        lists.collect::<Vec<_>>().join("; ")
    ))
}
