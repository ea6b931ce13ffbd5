//! Fencing over links: a broker remembers the generation of each neighbour, refuses a lower one, and tells it of its successor (DR-3).

use crate::broker::Broker;
use crate::command::{ConnId, Neighbour};
use crate::effect::{Effect, Step};
use crate::federation::peer::connection::{Link, hang_up, hello};
use crate::federation::peer::identity::mismatch;
use crate::state::{LinkKey, State};
use crate::storage::Storage;
use postroad_model::id::BrokerId;
use postroad_model::refusal::Refusal;
use postroad_model::transit::{Generation, Hello};
use postroad_record::Record;
use std::sync::Arc;

/// The highest generation that a link to a broker knows of it, with that link. A claim ends when another broker takes the link.
fn latest(state: &State, broker: BrokerId) -> Option<(&Link, &Generation)> {
    let links = state
        .federation
        .peers
        .links
        .values()
        .filter(|link| link.met.as_ref().is_some_and(|(_, id)| *id == broker));
    let known = links.filter_map(|link| {
        let (id, generation) = link.generation.as_ref()?;
        (*id == broker).then_some((link, generation))
    });
    known.max_by_key(|(_, generation)| generation.number)
}

/// The generation of a broker as a greeting to it has it.
pub(super) fn of_peer(state: &State, broker: BrokerId) -> Option<(BrokerId, Generation)> {
    latest(state, broker).map(|(_, generation)| (broker, generation.clone()))
}

/// Refuses a connection at one of whose ends a broker was replaced. A replaced caller is greeted first, so that it learns of that.
pub(super) fn check(
    storage: &mut Storage,
    key: LinkKey,
    conn: ConnId,
    neighbour: &Neighbour,
) -> Result<(), Refusal> {
    let Hello { name, id, generation, peer_generation, link: its_link, .. } = &neighbour.hello;
    let state = &mut storage.state;
    let own = state.generations.own().number;
    if let Some((_, later)) =
        peer_generation.as_ref().filter(|(of, it)| of.0 == state.broker_id && it.number > own)
    {
        state.generations.reported = Some(later.clone());
        let text = format!(
            "broker '{}' was replaced by a takeover: '{name}' has seen generation {}, but this is generation {own}. If the newer \
             generation is permanently lost, delete and recreate the link at '{name}'",
            state.settings.name, later.number
        );
        return Err(mismatch(name, text));
    }
    let Some((link, later)) = latest(state, *id).filter(|(_, later)| later.number > generation.number) else {
        return Ok(());
    };
    let text = format!(
        "broker '{name}' at {} (generation {}) was replaced by generation {}: stop the old broker. If the newer generation is \
         permanently lost, delete and recreate link '{}' at '{}'",
        neighbour.address, generation.number, later.number, link.name, state.settings.name
    );
    if neighbour.call.is_none() {
        let settings = Arc::clone(&state.federation.peers.links[&key].settings);
        let hello = hello(state, its_link, (settings.direction, None), Some(*id));
        storage.work.emit(Step(0), Effect::Linked { conn, hello, settings });
    }
    Err(mismatch(name, text))
}

/// Keeps a neighbour's generation on disk.
fn store(broker: &mut Broker, key: LinkKey, Hello { id, generation, .. }: &Hello) {
    let link = &broker.state().federation.peers.links[&key];
    let is_known = |(known, it): &(BrokerId, Generation)| known == id && it.number == generation.number;
    if generation.number == 0 || link.generation.as_ref().is_some_and(is_known) {
        return;
    }
    let record =
        Record::GenerationMet { link: link.name.to_string(), id: *id, generation: generation.clone() };
    broker.storage.record(record, true);
}

/// Stores a neighbour's generation, and ends the connections to its earlier ones.
pub(super) fn remember(broker: &mut Broker, key: LinkKey, hello: &Hello) {
    let Hello { id, generation, .. } = hello;
    if generation.number == 0 {
        return;
    }
    store(broker, key, hello);
    let is_earlier = |it: &Neighbour| it.hello.id == *id && it.hello.generation.number < generation.number;
    let links = &broker.state().federation.peers.links;
    let earlier = links.values().filter(|link| link.neighbour.as_ref().is_some_and(is_earlier));
    let earlier: Vec<_> = earlier.filter_map(|link| Some((link.key, link.conn?))).collect();
    for (key, conn) in earlier {
        hang_up(broker, key, conn, "a later generation of that broker has connected after a takeover");
    }
}
