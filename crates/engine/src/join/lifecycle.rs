//! The lifecycle of a join, and its stored form.
//!
//! Records have no field for it. A leftover is stored with a reserved filter that no event passes, so every release stops
//! forwarding new events over it, and keeps the earlier filter for its backlog (FIL-4).

use crate::storage::Storage;
use postroad_model::id::JoinKey;
use postroad_model::settings::{JoinSettings, OnBlock};
use postroad_record::Record;

const LEFTOVER_FILTER: &str = "'removed from the configuration file' = ''";

/// Whether a join still takes new events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lifecycle {
    /// It forwards events until it is deleted.
    Active,
    /// It ends when its backlog is forwarded, because it has left the configuration file (CFG-13), or `can_send` was cleared (INT-8).
    Leftover,
}

impl Lifecycle {
    /// Decodes the lifecycle from the stored filter of a join.
    pub(super) fn decode(filter: Option<&str>) -> Self {
        if filter == Some(LEFTOVER_FILTER) { Self::Leftover } else { Self::Active }
    }

    /// The settings under which a join is stored as a leftover.
    pub(crate) fn encode_leftover(settings: &JoinSettings) -> JoinSettings {
        JoinSettings { filter: Some(LEFTOVER_FILTER.to_owned()), on_block: OnBlock::Hold, ..settings.clone() }
    }
}

/// Records new settings of a join, and before a new filter how far the old one was used (FIL-4).
pub(crate) fn record_altered(storage: &mut Storage, join: JoinKey, settings: JoinSettings) {
    let state = &storage.state.joins[&join];
    let source = &storage.state.stores[state.source];
    let (settled, filter_from) = if settings.archive {
        (state.passed, source.last_arrival())
    } else {
        (storage.state.join_position(join).saturating_sub(1), source.last_id())
    };
    if state.settings.filter != settings.filter && settled > state.cursor {
        storage.record(Record::JoinMoved { join, cursor: settled }, true);
    }
    storage.record(Record::JoinAltered { join, settings, filter_from }, true);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leftover_is_stored_as_in_release_0_6() {
        let stored = Lifecycle::encode_leftover(&JoinSettings::default());
        assert_eq!(stored.filter.as_deref(), Some("'removed from the configuration file' = ''"));
        assert_eq!(Lifecycle::decode(stored.filter.as_deref()), Lifecycle::Leftover);
        assert_eq!(Lifecycle::decode(Some("a = ''")), Lifecycle::Active);
    }
}
