//! A broker's statement about the keys of a queue. It is an entry of the network's table, which repeats it until all brokers have it.

use crate::queue::owners::Keys;
use postroad_model::id::BrokerId;
use postroad_network::{Key, Network, Value, Wanted};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The entry is that of a broker with this prefix before the queue's name, and has the statement as its one selector. Brokers of earlier
/// versions pass such an entry on, and would drop one of a new kind.
pub(super) const PREFIX: &str = "$owner/";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Statement {
    /// Its first consumer, if the queue is exclusive there.
    pub(super) rank: Option<Rank>,
    /// The time of attach of its youngest consumer then. Consumers that attach later are younger, at any broker.
    pub(super) latest_attach: u64,
    /// Its last consumer was exclusive, and has just left. Its demand lasts a moment longer, and must draw no messages.
    pub(super) has_left: bool,
    /// Messages of other brokers lie there, and no consumer takes them.
    pub(super) has_leftovers: bool,
    /// Its queue has the setting `exclusive`. It says so while another broker has consumers, or any has leftovers.
    pub(super) is_defined_exclusive: bool,
    pub(super) owns: Keys,
    pub(super) claim: Option<Claim>,
    /// Groups that it asks other brokers to claim.
    pub(super) offers: Vec<(BrokerId, Keys)>,
    pub(super) answers: Vec<Answer>,
}

/// The facts by which the consumers of an exclusive queue are ordered (QU-3, OW-6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rank {
    /// The consumer itself has asked for all messages.
    pub(super) asked: bool,
    pub(super) priority: i32,
    pub(super) since: u64,
}

impl Rank {
    /// The lowest is served.
    pub(super) const fn order(self) -> (Reverse<(bool, i32)>, u64) {
        (Reverse((self.asked, self.priority)), self.since)
    }
}

/// A question to all brokers that share the queue: may this one own these keys?
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    /// The claimant's start, and a number that rises.
    pub(super) round: (u64, u64),
    pub(super) keys: Keys,
}

/// A yes: the broker knows of no owner, and has no message of these keys that has left its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) to: BrokerId,
    pub(super) round: (u64, u64),
    /// Messages of the queue that it has sent or passed home so far.
    pub(super) moves: u64,
}

impl Statement {
    pub(super) fn claimed(&self) -> Keys {
        self.claim.map_or_else(Keys::default, |claim| claim.keys)
    }
}

fn key_for(queue: &str) -> Key {
    Key::Awaited(format!("{PREFIX}{queue}").into())
}

/// Whether any other broker has a statement about a queue.
pub(super) fn is_told(network: &Network, queue: &str) -> bool {
    network.is_wanted(&key_for(queue))
}

/// The statements of the others among them. One that does not read says nothing.
pub(super) fn read(
    network: &Network,
    queue: &str,
    circle: &BTreeSet<BrokerId>,
) -> BTreeMap<BrokerId, Statement> {
    let entries = network.wanting(&key_for(queue)).into_iter().filter(|it| circle.contains(&it.broker));
    entries
        .filter_map(|it| Some((it.broker, serde_json::from_str(it.wanted.selectors().first()?).ok()?)))
        .collect()
}

/// Publishes this broker's statement, or withdraws it.
pub(super) fn publish(network: &mut Network, queue: &str, statement: Option<&Statement>, now: u64) {
    // Invariant: the type has no maps, and nothing else fails to be written.
    let text = statement.map(|statement| serde_json::to_string(statement).expect("a statement is JSON"));
    network.set(key_for(queue), text.map(|text| Value::Wanted(Wanted::of_queue(0, [text.into()]))), now);
}
