//! References between the things that the journal brought back: checked once, when everything was read. From then on the
//! engine relies on them, and an index into a table asserts what was checked here.

use crate::state::State;
use crate::store::Store;
use postroad_model::id::StoreKey;

/// Something refers to a thing that the journal does not have. The records were sound, so a fault of the broker wrote them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} refers to {to}, which does not exist")]
pub struct BrokenReference {
    /// Which thing refers to it, as operators know it.
    pub what: String,
    /// The missing thing.
    pub to: String,
}

impl State {
    pub(crate) fn check_references(&self) -> Result<(), BrokenReference> {
        for object in self.objects.values() {
            let what = || format!("named object '{}'", object.name);
            self.check_channel(object.store, what)?;
            let queue = self.readers.get(object.reader).and_then(|reader| reader.backlog);
            if let Some(queue) =
                queue.filter(|&queue| !self.stores.peek(queue).is_some_and(|store| store.is_queue()))
            {
                return Err(BrokenReference {
                    what: what(),
                    to: format!("the queue with number {}", queue.0),
                });
            }
        }
        for join in self.joins.values() {
            self.check_channel(join.source, || format!("join '{}'", join.name))?;
        }
        for job in self.jobs.values() {
            let store = job.store().filter(|&store| self.store(store).is_none());
            let object = job.object().filter(|object| !self.objects.contains_key(object));
            let missing = store.map(|store| format!("{store:?}"));
            if let Some(to) = missing.or_else(|| object.map(|object| format!("{object:?}"))) {
                return Err(BrokenReference { what: format!("purge {}", job.key.0), to });
            }
        }
        Ok(())
    }

    fn check_channel(&self, key: StoreKey, what: impl Fn() -> String) -> Result<(), BrokenReference> {
        match self.store(key).and_then(Store::channel) {
            Some(_) => Ok(()),
            None => Err(BrokenReference { what: what(), to: format!("the channel with number {}", key.0) }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Engine;
    use postroad_model::id::JoinKey;
    use postroad_model::settings::{BrokerSettings, JoinSettings};
    use postroad_record::{FramePlace, MadeBy, Record, append};

    #[test]
    fn a_join_without_its_channel_is_found() {
        let mut engine = Engine::new(BrokerSettings::default(), [7; 16]);
        assert_eq!(engine.check_references(), Ok(()));
        let join = Record::JoinCreated {
            join: JoinKey(0),
            name: "lost".into(),
            source: StoreKey(9),
            settings: JoinSettings::default(),
            cursor: 0,
            made_by: MadeBy::Operator,
        };
        let mut step = Vec::new();
        append(&join, &mut step);
        engine.replay(&step, FramePlace::default()).unwrap();
        let broken = engine.check_references().unwrap_err();
        assert_eq!(
            broken.to_string(),
            "join 'lost' refers to the channel with number 9, which does not exist"
        );
    }
}
