//! The redelivery settings of a queue hold where its messages are consumed (NET-1105), unless somebody has chosen others there.

use crate::command::ConnId;
use crate::federation::flow::transit;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use postroad_model::id::{StoreKey, WallMs};
use postroad_model::settings::RedeliverySettings;
use postroad_model::transit::QueueTraits;
use postroad_record::{MadeBy, Record, StoreDefinition};
use serde::{Deserialize, Serialize};

/// The redelivery settings that a queue tells its neighbours, with their time.
#[derive(Serialize, Deserialize)]
struct Told {
    /// When the broker where they were chosen told them; 0 if a restart has lost the time. Queues that pass settings on keep it,
    /// so that old settings which come back do not replace newer ones.
    as_of: WallMs,
    settings: RedeliverySettings,
}

/// The settings that a queue tells its neighbours. Those of a subscription's queue are the same everywhere.
pub(super) fn told_by(state: &State, queue: &Store) -> Option<String> {
    let held = queue.queue().filter(|_| !queue.role().is_subscription())?;
    let (settings, usual) = (&held.settings.redelivery, &state.resolver().rules.redelivery_of(&queue.name));
    let as_of = match queue.made_by {
        MadeBy::FirstUse | MadeBy::Transit if held.redelivery_as_of > 0 || settings != usual => {
            held.redelivery_as_of
        }
        MadeBy::Transit => return None,
        MadeBy::FirstUse if *settings == RedeliverySettings::default() => return None,
        _ => state.now.wall,
    };
    // Invariant: the type has no maps, and nothing else fails to be written.
    Some(serde_json::to_string(&Told { as_of, settings: settings.clone() }).expect("settings are JSON"))
}

/// The settings of a neighbour, without dead-letter queues to which it may bring nothing.
fn read(state: &State, conn: ConnId, queue: &str, text: &str) -> Option<Told> {
    let Told { as_of, mut settings } = serde_json::from_str(text).ok()?;
    settings.dead_letter_queue.take_if(|outlet| !transit::may_fill(state, conn, queue, outlet));
    let is_sound = (settings.max_delivery_attempts == -1 || settings.max_delivery_attempts > 0)
        && settings.redelivery_multiplier >= 0.0
        && (0.0..=1.0).contains(&settings.redelivery_spread);
    // A clock that is ahead would hold off all later settings.
    is_sound.then_some(Told { as_of: as_of.min(state.now.wall), settings })
}

/// A neighbour begins to send to a queue on demand.
pub(super) fn follow(storage: &mut Storage, conn: ConnId, store: StoreKey, traits: &QueueTraits) {
    let (state, queue) = (&storage.state, &storage.state.stores[store]);
    let (Some(text), Some(held)) = (&traits.redelivery, queue.queue()) else { return };
    let neighbour = state.federation.peers.of_conn(conn).and_then(|link| link.neighbour_name());
    let Some(Told { as_of, settings: redelivery }) = read(state, conn, &queue.name, text) else {
        return tracing::warn!(queue = %queue.name, neighbour, "ignoring a peer's redelivery settings");
    };
    let usual = &state.resolver().rules.redelivery_of(&queue.name);
    let is_free = match queue.made_by {
        MadeBy::FirstUse | MadeBy::Transit if *usual == RedeliverySettings::default() => true,
        MadeBy::Transit => held.rings.is_empty(),
        _ => false,
    };
    let differs = redelivery != held.settings.redelivery;
    if !is_free {
        if differs {
            tracing::warn!(
                queue = %queue.name, neighbour,
                "a queue's redelivery settings differ from those of a peer, so the local settings apply: use the same settings on both brokers"
            );
        }
        return;
    }
    if as_of < held.redelivery_as_of || (as_of == 0 && held.settings.redelivery != *usual) {
        return;
    }
    if differs {
        tracing::info!(queue = %queue.name, neighbour, "queue inherited its redelivery settings from a peer");
        let (definition, made_by) =
            (StoreDefinition::Queue(state.resolver().following_peer(queue, redelivery)), queue.made_by);
        storage.record(Record::StoreAltered { store, definition, made_by }, true);
    }
    storage.state.stores[store].expect_queue_mut().redelivery_as_of = as_of;
}
