//! Keeps the definitions of subscriptions, and the claims of MQTT sessions, from neighbours that their topics cannot reach (AU-24).
//!
//! A broker accepts each version of the network table from whichever neighbour sends it first. So an entry is redacted only if no
//! broker behind the neighbour can get its topics by another route: that broker would keep the redacted entry.

use crate::session::takeover;
use crate::state::State;
use crate::topic::network::register::Register;
use postroad_model::definition::{Border, Rules, SUBSCRIPTION_QUEUE};
use postroad_model::id::BrokerId;
use postroad_network::{Key, Network, Say, Value, Wanted};
use std::collections::{BTreeMap, BTreeSet};

/// Ticks after a topology change on which entries are published again. By the second, the redacting broker has seen the change too.
const REPUBLICATIONS: u8 = 2;

#[derive(Debug, Default)]
pub(super) struct Redaction {
    /// Claims that a restricted neighbour has, by neighbour and origin. Only their withdrawal is sent, as it names the client id.
    sent_claims: BTreeMap<(BrokerId, BrokerId), BTreeSet<Key>>,
    topology: u64,
    had_borders: bool,
    republications: u8,
}

fn is_private(key: &Key) -> bool {
    matches!(key, Key::Awaited(name) if name.starts_with(SUBSCRIPTION_QUEUE) || name.starts_with(takeover::PREFIX))
}

/// The brokers that a neighbour reaches without passing through this one, itself included.
fn behind(network: &Network, own: BrokerId, peer: BrokerId) -> BTreeSet<BrokerId> {
    let links: BTreeSet<_> = network.links().map(|(from, _, link)| (from, link.to)).collect();
    let mut found = BTreeSet::new();
    let mut pending = vec![peer];
    while let Some(broker) = pending.pop() {
        if broker != own && found.insert(broker) {
            let outgoing = links.range((broker, BrokerId([0; 16]))..).take_while(|(from, _)| *from == broker);
            // Both ends must publish a link, so a neighbour cannot invent one.
            pending.extend(outgoing.map(|(_, to)| *to).filter(|to| links.contains(&(*to, broker))));
        }
    }
    found
}

fn passes(border: &Border, test: impl Fn(&Rules) -> bool) -> bool {
    test(&border.filters) && (test(&border.receive) || test(&border.send))
}

fn passes_all_of(border: &Border, filter: &str) -> bool {
    let queue = format!("{SUBSCRIPTION_QUEUE}/{filter}");
    passes(border, |rules| rules.pass_queue(&queue))
}

/// Removes from a message what the neighbour may not learn.
pub(crate) fn redact(state: &mut State, peer: BrokerId, say: &mut Say) {
    let (Say::Changes { changes, .. }, Some(network)) = (say, &state.links.network) else { return };
    if !changes.entries.iter().any(|(_, key, _)| is_private(key)) {
        return;
    }
    let own = BrokerId(state.broker_id);
    let outside = behind(network, own, peer);
    let links = network.links().filter(|(from, _, link)| *from == own && outside.contains(&link.to));
    let borders: Vec<&Border> = links.map(|(.., link)| &link.border).collect();
    let crosses = |filter: &str| borders.iter().any(|border| passes_all_of(border, filter));
    if outside.contains(&changes.broker) || crosses("#") {
        return;
    }
    let any_crosses = borders.iter().any(|border| passes(border, |rules| rules.may_pass_topics("#")));
    let sent = state.access.redaction.sent_claims.entry((peer, changes.broker)).or_default();
    if changes.after == 0 {
        sent.clear();
    }
    changes.entries.retain_mut(|(_, key, value)| {
        let is_claim = key.name().starts_with(takeover::PREFIX);
        let wanted = match value {
            _ if !is_private(key) => return true,
            Some(Value::Wanted(wanted)) => wanted,
            _ => return !is_claim || sent.remove(key),
        };
        let text = wanted.selectors().first().map_or("", |text| &**text);
        if !is_claim {
            if !serde_json::from_str::<Register>(text).is_ok_and(|register| crosses(&register.filter)) {
                // The key is a hash. It stays, so that a broker that is cut off knows that the subscription is still in use.
                let mut redacted = Wanted::new(wanted.consumers, []);
                redacted.durable = wanted.durable;
                *wanted = redacted;
            }
            return true;
        }
        let topics = takeover::topics_of_claim(text);
        if topics.iter().any(|topic| crosses(topic)) || (topics.is_empty() && any_crosses) {
            sent.insert(key.clone());
            return true;
        }
        *value = None;
        sent.remove(key)
    });
}

/// Publishes this broker's entries again after links or their permissions have changed, so that redaction is decided anew.
pub(crate) fn follow_topology(state: &mut State, is_tick: bool) {
    let Some(network) = state.links.network.as_mut() else { return };
    let redaction = &mut state.access.redaction;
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
        network.republish(is_private, state.now.mono);
    }
}
