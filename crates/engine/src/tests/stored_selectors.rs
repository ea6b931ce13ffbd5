//! Selectors in the journal: every cluster member must be able to read them, and none may turn into "no filter".

use super::broker::Broker;
use super::script::continue_with;
use crate::{Engine, ReplayError};
use postroad_model::id::{JobKey, JoinKey, ObjectKey, StoreKey};
use postroad_model::settings::{JoinSettings, NamedObjectSettings};
use postroad_record::{FramePlace, MadeBy, Owner, Record, Work};

#[test]
fn replay_stops_at_a_selector_that_does_not_parse() {
    let text = || Some("later_syntax: size > 5".to_owned());
    let store = StoreKey(1);
    let object = ObjectKey(1);
    let join = JoinKey(1);
    let made_by = MadeBy::Operator;
    let filtered = JoinSettings { filter: text(), ..JoinSettings::default() };
    let created = |settings| Record::ObjectCreated {
        object,
        store,
        owner: Owner::Native,
        name: "o".into(),
        settings,
        low: 1,
        made_by,
    };
    let started = |work| Record::JobStarted { job: JobKey(1), work };
    for record in [
        created(NamedObjectSettings { selector: text(), ..NamedObjectSettings::default() }),
        created(NamedObjectSettings { earlier: vec![(1, text())], ..NamedObjectSettings::default() }),
        Record::ObjectBound { object, selector: text().unwrap(), from: 1 },
        Record::JoinCreated {
            join,
            name: "j".into(),
            source: store,
            settings: filtered.clone(),
            cursor: 0,
            made_by,
        },
        Record::JoinAltered { join, settings: filtered, filter_from: 1 },
        started(Work::Purge { store, from: 1, to: 9, filter: text(), joins: Vec::new() }),
        started(Work::PurgeObject { object, from: 1, to: 9, filter: text() }),
    ] {
        let mut step = Vec::new();
        postroad_record::append(&record, &mut step);
        let error =
            Engine::new(Broker::settings(), [1; 16]).replay(&step, FramePlace::default()).unwrap_err();
        assert!(matches!(error, ReplayError::Selector(_)), "{record:?}: {error}");
        assert!(error.to_string().contains("later_syntax: size > 5"), "{error}");
    }
}

#[test]
fn a_blank_stored_selector_means_no_filter() {
    let script = "channel c\nobject c::o selector=\" \"\npublish c 1\ncrash\npublish c 2\nowed c::o = 1 2";
    continue_with(&mut Broker::new(), script);
}
