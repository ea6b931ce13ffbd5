//! Where the rules of bridges resume at their servers: stream offsets, and whether an MQTT session should exist.

use crate::storage::Storage;
use postroad_model::definition::FetchPosition;
use postroad_record::Record;
use std::collections::BTreeMap;

/// Positions by bridge and rule key.
#[derive(Debug, Default)]
pub(crate) struct BridgePositions(BTreeMap<String, BTreeMap<String, FetchPosition>>);

impl BridgePositions {
    pub(crate) fn get(&self, bridge: &str, key: &str) -> Option<FetchPosition> {
        self.0.get(bridge)?.get(key).copied()
    }

    /// Applies [`Record::BridgePosition`].
    pub(crate) fn apply(&mut self, bridge: String, key: String, position: Option<FetchPosition>) {
        if let Some(position) = position {
            self.0.entry(bridge).or_default().insert(key, position);
        } else if let Some(rules) = self.0.get_mut(&bridge) {
            rules.remove(&key);
            if rules.is_empty() {
                self.0.remove(&bridge);
            }
        }
    }

    /// The records for a checkpoint.
    pub(crate) fn visit(&self, visit: &mut dyn FnMut(Record)) {
        for (bridge, rules) in &self.0 {
            for (key, position) in rules {
                visit(Record::BridgePosition {
                    bridge: bridge.clone(),
                    key: key.clone(),
                    position: Some(*position),
                });
            }
        }
    }
}

/// Stores or removes a position.
pub(crate) fn store(storage: &mut Storage, bridge: &str, key: String, position: Option<FetchPosition>) {
    storage.record(Record::BridgePosition { bridge: bridge.to_owned(), key, position }, true);
}

/// Gives a new rule the earliest position of the rules that it replaces, so that it skips no message.
pub(crate) fn inherit(storage: &mut Storage, bridge: &str, key: String, earlier_keys: &[String]) {
    let positions = earlier_keys.iter().filter_map(|key| storage.state.bridge_positions.get(bridge, key));
    if let Some(earliest) = positions.min() {
        store(storage, bridge, key, Some(earliest));
    }
}

/// Removes the positions of a bridge, except those with these keys.
pub(crate) fn retain(storage: &mut Storage, bridge: &str, keys: &[String]) {
    let stored = storage.state.bridge_positions.0.get(bridge).into_iter().flat_map(BTreeMap::keys);
    let removed: Vec<String> = stored.filter(|key| !keys.contains(key)).cloned().collect();
    for key in removed {
        store(storage, bridge, key, None);
    }
}
