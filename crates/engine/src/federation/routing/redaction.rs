//! Keeps the definitions of subscriptions, and the claims of MQTT sessions, from neighbours that their topics cannot reach (AU-24).
//!
//! A neighbour is told an entry if any route of links may carry its topics there. In a mesh, a redacted entry can reach a broker
//! that may have the whole one, and arrive first. The network table then completes it from the later copy.

use crate::state::State;
use postroad_model::definition::{Border, Rules, SUBSCRIPTION_QUEUE};
use postroad_model::id::BrokerId;
use postroad_network::{Key, Network, Say, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Ticks after a topology change on which entries are published again. By the second, the redacting broker has seen the change too.
const REPUBLICATIONS: u8 = 2;

#[derive(Debug, Default)]
pub(crate) struct Redaction {
    /// Claims that a restricted neighbour has, by neighbour and origin. Only their withdrawal is sent, as it names the client id.
    sent_claims: BTreeMap<(BrokerId, BrokerId), BTreeSet<Key>>,
    topology: u64,
    had_borders: bool,
    republications: u8,
}

/// The links that lead to each broker: where they begin, and the border that this end sets.
struct Routes<'a> {
    own: BrokerId,
    incoming: BTreeMap<BrokerId, Vec<(BrokerId, &'a Border)>>,
}

impl<'a> Routes<'a> {
    fn new(network: &'a Network, own: BrokerId) -> Self {
        let mut incoming: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (from, _, link) in network.links() {
            incoming.entry(link.to).or_default().push((from, &link.border));
        }
        Self { own, incoming }
    }

    /// The brokers from which open borders lead to the peer, without passing this one. The peer's own links can't open a route.
    fn upstream(&self, peer: BrokerId, is_open: impl Fn(&Border) -> bool) -> BTreeSet<BrokerId> {
        let mut found = BTreeSet::from([peer]);
        let mut pending = vec![peer];
        while let Some(broker) = pending.pop() {
            for &(from, border) in self.incoming.get(&broker).into_iter().flatten() {
                if is_open(border) && found.insert(from) && from != self.own {
                    pending.push(from);
                }
            }
        }
        found
    }

    /// Whether open borders lead from this broker to another one.
    fn lead_to(&self, broker: BrokerId, is_open: impl Fn(&Border) -> bool) -> bool {
        broker != self.own && self.upstream(broker, is_open).contains(&self.own)
    }
}

fn passes(border: &Border, test: impl Fn(&Rules) -> bool) -> bool {
    test(&border.filters) && (test(&border.receive) || test(&border.send))
}

fn passes_all_of(border: &Border, filter: &str) -> bool {
    let queue = format!("{SUBSCRIPTION_QUEUE}/{filter}");
    passes(border, |rules| rules.pass_queue(&queue))
}

fn passes_any_topic(border: &Border) -> bool {
    passes(border, |rules| rules.may_pass_topics("#"))
}

/// Removes from a message what the neighbour may not learn.
pub(crate) fn redact(state: &mut State, peer: BrokerId, say: &mut Say) {
    let (Say::Changes { changes, .. }, Some(network)) = (say, &state.federation.routing.network) else {
        return;
    };
    if !changes.entries.iter().any(|(_, key, _)| key.is_confidential()) {
        return;
    }
    let routes = Routes::new(network, BrokerId(state.broker_id));
    let crosses = |filter: &str| routes.lead_to(peer, |border| passes_all_of(border, filter));
    if crosses("#") {
        return;
    }
    let any_crosses = routes.lead_to(peer, passes_any_topic);
    let sent = state.federation.routing.redaction.sent_claims.entry((peer, changes.broker)).or_default();
    if changes.after == 0 {
        sent.clear();
    }
    changes.entries.retain_mut(|(_, key, value)| {
        let is_claim = matches!(key, Key::Session(_));
        let content = match value {
            _ if !key.is_confidential() => return true,
            Some(content) => content,
            None => return !is_claim || sent.remove(key),
        };
        if redact_entry(content, crosses, any_crosses) {
            sent.extend(is_claim.then(|| key.clone()));
            return true;
        }
        *value = None;
        sent.remove(key)
    });
}

/// The same for an entry in the view of a leaf, which only its own links lead to. Returns false to withhold all of it.
pub(crate) fn redact_for_leaf(borders: &[&Border], value: &mut Value) -> bool {
    let crosses = |filter: &str| borders.iter().any(|border| passes_all_of(border, filter));
    crosses("#") || redact_entry(value, crosses, borders.iter().any(|border| passes_any_topic(border)))
}

/// Empties a definition whose topics do not cross, and returns false for such a claim.
fn redact_entry(value: &mut Value, crosses: impl Fn(&str) -> bool, any_crosses: bool) -> bool {
    match value {
        Value::Subscription(subscription) => {
            if !subscription.definition.as_ref().is_some_and(|it| crosses(&it.filter)) {
                // The key is a hash. It stays, so that a broker that is cut off knows that the subscription is still in use.
                *value = subscription.redacted().into();
            }
            true
        }
        Value::Session(claim) if !claim.topics.is_empty() => claim.topics.iter().any(|topic| crosses(topic)),
        // A claim whose topics are unknown.
        _ => any_crosses,
    }
}

/// Publishes this broker's entries again after links or their permissions have changed, so that redaction is decided anew.
pub(crate) fn follow_topology(state: &mut State, is_tick: bool) {
    let Some(network) = state.federation.routing.network.as_mut() else { return };
    let redaction = &mut state.federation.routing.redaction;
    let topology = network.topology();
    let mut is_due = is_tick && redaction.republications > 0;
    redaction.republications -= u8::from(is_due);
    if std::mem::replace(&mut redaction.topology, topology) != topology {
        let has_borders = network.links().any(|(.., link)| !passes_all_of(&link.border, "#"));
        if has_borders || redaction.had_borders {
            is_due = true;
            redaction.republications = REPUBLICATIONS;
        }
        // A neighbour keeps redacted entries while its link is down.
        redaction.had_borders |= has_borders;
        redaction
            .sent_claims
            .retain(|(peer, origin), _| network.name(*peer).and(network.name(*origin)).is_some());
    }
    if is_due {
        network.republish(Key::is_confidential, state.now.mono);
    }
}
