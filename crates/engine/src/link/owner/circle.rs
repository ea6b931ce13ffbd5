//! The *circle* of a queue: the brokers that agree on its owners. All members must compute the same circle.
//!
//! A broker at compatibility 0.2 picks its consumers locally, and stays outside like one of release 0.2. Release 0.3 can't tell that,
//! and waits for its answers. So in a circle with a broker of 0.3 it is a passive member: it answers claims and accepts offered
//! groups, and forwards nothing that has no owner yet. Its own consumers ignore the owners.

use crate::link::roster::KEEPS;
use postroad_model::compatibility::{Behaviour, Compatibility};
use postroad_model::definition::topics_of_queue;
use postroad_model::id::BrokerId;
use postroad_network::{Key, Network, Wanted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const LOCAL: &str = "owners=local";
const NETWORK: &str = "owners=network";

/// The way in which a broker picks consumers, as it announces it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Local,
    Network,
    /// Release 0.3 announces no mode, and reads none.
    Unannounced,
}

/// The value of this broker's entry [`KEEPS`]. Earlier releases pass it on unread.
pub(crate) fn announcement(compatibility: Compatibility) -> Wanted {
    let mode = if compatibility.has(Behaviour::NetworkOwners) { NETWORK } else { LOCAL };
    Wanted::of_queue(0, [mode.into()])
}

fn mode_of(announcement: &Wanted) -> Mode {
    match announcement.selectors().first().map(AsRef::as_ref) {
        Some(LOCAL) => Mode::Local,
        Some(_) => Mode::Network,
        None => Mode::Unannounced,
    }
}

/// Whether this broker picks the consumers of a queue by itself. Network subscriptions need an owner at every compatibility.
pub(super) fn is_local(compatibility: Compatibility, queue: &str) -> bool {
    !compatibility.has(Behaviour::NetworkOwners) && topics_of_queue(queue).is_none()
}

/// The circle of a queue, this broker included.
pub(super) fn members(
    network: &mut Network,
    own: BrokerId,
    compatibility: Compatibility,
    queue: &Arc<str>,
) -> BTreeSet<BrokerId> {
    let announced = network.wanting(&Key::Awaited(KEEPS.into()));
    let mut modes: BTreeMap<BrokerId, Mode> =
        announced.iter().map(|entry| (entry.broker, mode_of(entry.wanted))).collect();
    let own_mode = if is_local(compatibility, queue) { Mode::Local } else { Mode::Network };
    modes.insert(own, own_mode);
    let key = Key::Queue(Arc::clone(queue));
    let all = network.circle(&key, |broker| modes.contains_key(&broker));
    let has = |mode| all.iter().any(|broker| modes.get(broker) == Some(&mode));
    if !has(Mode::Local) || has(Mode::Unannounced) || topics_of_queue(queue).is_some() {
        return all;
    }
    network.circle(&key, |broker| modes.get(&broker) == Some(&Mode::Network))
}
