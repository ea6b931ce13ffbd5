//! The configuration file and operators' changes: the later word counts, setting by setting.

use super::broker::Broker;
use super::histories::config;
use super::script::{check, continue_with};
use crate::admin::{Difference, Request, Response, StoreKind, Written};
use postroad_model::definition::Noun;
use postroad_model::fields::{Members, Settings, held, merge_held};
use postroad_model::refusal::Code;
use postroad_model::settings::{BrokerSettings, Changes, JoinSettings, QueueSettings};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

type Thing = (Noun, &'static str);
type File = BTreeMap<Thing, Members>;

/// What the histories change: three things with three settings each.
const THINGS: [(Thing, [&str; 3]); 3] = [
    ((Noun::Queue, "a"), ["ttl", "capacity", "max_delivery_attempts"]),
    ((Noun::Queue, "b"), ["ttl", "capacity", "max_delivery_attempts"]),
    ((Noun::Join, "from->to"), ["max_hops", "batch", "standby_delay"]),
];

fn members(value: Value) -> Members {
    match value {
        Value::Object(members) => members,
        other => panic!("no object: {other}"),
    }
}

/// What a definition can't do without.
fn bare(thing: Thing) -> Members {
    match thing.0 {
        Noun::Join => members(json!({ "source": "from", "destination": "to" })),
        _ => Members::new(),
    }
}

fn default_of(thing: Thing, setting: &str) -> Value {
    match thing.0 {
        Noun::Join => held(&JoinSettings::default())[setting].clone(),
        _ => held(&QueueSettings::default())[setting].clone(),
    }
}

/// Reads a file as a start, a signal and `config reload` do.
fn read_file(broker: &mut Broker, file: &File) {
    let Ok(Response::ConfiguredThings { items }) = broker.ask(Request::ListConfigured) else {
        panic!("no list")
    };
    let gone =
        items.into_iter().filter(|(noun, name)| !file.keys().any(|thing| thing == &(*noun, name.as_str())));
    for (noun, name) in gone {
        broker.ask(Request::Unconfigure { noun, name }).unwrap();
    }
    for ((noun, name), settings) in file {
        let written = Written {
            noun: *noun,
            name: (*name).to_owned(),
            settings: settings.clone(),
            undo: Default::default(),
        };
        broker.ask(Request::Configure(Box::new(written))).unwrap();
    }
}

/// The settings that run, or `None` if the thing is not there.
fn running(broker: &mut Broker, (noun, name): Thing) -> Option<Members> {
    let name = name.to_owned();
    let request = match noun {
        Noun::Join => Request::ShowJoin { name },
        _ => Request::ShowStore { kind: StoreKind::Queue, name },
    };
    match broker.ask(request) {
        Ok(Response::Store(view)) => Some(held(&view.settings)),
        Ok(Response::Join(view)) => Some(held(&view.settings)),
        _ => None,
    }
}

/// An operator makes a thing or gives it other settings.
fn put(broker: &mut Broker, (noun, name): Thing, settings: Members) {
    fn typed<S: Settings>(settings: Members) -> S {
        merge_held(&S::default(), settings).unwrap()
    }
    let (exists, name) = (running(broker, (noun, name)).is_some(), name.to_owned());
    let request = match noun {
        Noun::Join if exists => Request::AlterJoin { name, settings: typed(settings) },
        Noun::Join => Request::CreateJoin { name: Some(name), settings: typed(settings) },
        _ => Request::PutQueue { name, settings: typed(settings), force: false },
    };
    broker.ask(request).unwrap();
}

fn delete(broker: &mut Broker, (noun, name): Thing) {
    let name = name.to_owned();
    let request = match noun {
        Noun::Join => Request::DeleteJoin { name, drain: false, discard: true },
        _ => {
            let kind = StoreKind::Queue;
            Request::DeleteStore { kind, name, cascade: false, force: false, discard: false }
        }
    };
    broker.ask(request).unwrap();
}

fn differences(broker: &mut Broker) -> Vec<Difference> {
    match broker.ask(Request::ListDifferences { after: None }) {
        Ok(Response::Differences { items, next: None }) => items,
        other => panic!("no differences: {other:?}"),
    }
}

/// Remembers every word with its time; the latest one counts.
#[derive(Default)]
struct Oracle {
    now: u64,
    words: BTreeMap<(Thing, String), (u64, Value)>,
    there: BTreeSet<Thing>,
    file: File,
}

impl Oracle {
    fn say(&mut self, thing: Thing, setting: &str, value: Value) {
        self.now += 1;
        self.words.insert((thing, setting.to_owned()), (self.now, value));
    }

    fn make(&mut self, thing: Thing, settings: [&str; 3], said: &Members) {
        self.there.insert(thing);
        for setting in settings {
            let value = said.get(setting).cloned().unwrap_or_else(|| default_of(thing, setting));
            self.say(thing, setting, value);
        }
    }

    fn read_file(&mut self, file: &File) {
        for (thing, settings) in THINGS {
            let (old, new) = (self.file.get(&thing).cloned(), file.get(&thing));
            match new {
                _ if old.as_ref() == new => {}
                None if thing.0.holds_messages() => {}
                None => drop(self.there.remove(&thing)),
                Some(new) if !self.there.contains(&thing) => self.make(thing, settings, new),
                Some(new) => {
                    let old = old.unwrap_or_default();
                    for setting in
                        settings.into_iter().filter(|setting| old.get(*setting) != new.get(*setting))
                    {
                        let value = new.get(setting).cloned().unwrap_or_else(|| default_of(thing, setting));
                        self.say(thing, setting, value);
                    }
                }
            }
        }
        self.file = file.clone();
    }
}

/// One thing that happens: which, to what, and a value.
type Happening = (u8, usize, usize, u64);

fn history(happenings: &[Happening]) {
    let mut broker = Broker::with(Broker::settings());
    continue_with(&mut broker, "channel from\nchannel to");
    let (mut oracle, mut file) = (Oracle::default(), File::new());
    for &(what, thing, setting, value) in happenings {
        let (thing, settings) = THINGS[thing];
        let (setting, value) = (settings[setting], Value::from(value));
        let there = running(&mut broker, thing);
        match (what, there) {
            (0 | 1, _) => {
                file.entry(thing).or_insert_with(|| bare(thing)).insert(setting.into(), value);
            }
            (2, _) => drop(file.get_mut(&thing).map(|said| said.remove(setting))),
            (3, _) => drop(file.remove(&thing)),
            (4 | 5, _) => {
                read_file(&mut broker, &file);
                oracle.read_file(&file);
                let digest = broker.digest();
                read_file(&mut broker, &file);
                assert_eq!(broker.digest(), digest, "the same file again changed something");
            }
            (6 | 7, Some(mut running)) => {
                running.insert(setting.into(), value.clone());
                put(&mut broker, thing, running);
                oracle.say(thing, setting, value);
            }
            (6 | 7, None) => {
                put(&mut broker, thing, bare(thing));
                oracle.make(thing, settings, &Members::new());
            }
            (8, Some(_)) => {
                delete(&mut broker, thing);
                oracle.there.remove(&thing);
            }
            _ => broker.crash(),
        }
        for (thing, settings) in THINGS {
            let running = running(&mut broker, thing);
            assert_eq!(running.is_some(), oracle.there.contains(&thing), "{thing:?}");
            for (setting, running) in running.iter().flat_map(|running| settings.map(|s| (s, &running[s]))) {
                assert_eq!(*running, oracle.words[&(thing, setting.to_owned())].1, "{setting} of {thing:?}");
            }
        }
    }
    saved(&mut broker, &file);
}

/// A file that says what runs is no change, and no difference is left.
fn saved(broker: &mut Broker, file: &File) {
    read_file(broker, file);
    let settings = |thing: Thing| Some((thing, running(broker, thing)?));
    let all: File = file.keys().copied().filter_map(settings).collect();
    let before: Vec<_> = THINGS.iter().map(|(thing, _)| running(broker, *thing)).collect();
    read_file(broker, &all);
    let after: Vec<_> = THINGS.iter().map(|(thing, _)| running(broker, *thing)).collect();
    assert_eq!((before, differences(broker)), (after, Vec::new()));
}

proptest! {
    #![proptest_config(config(200))]

    #[test]
    fn what_runs_is_always_what_was_said_last(
        happenings in prop::collection::vec((0..10u8, 0..3usize, 0..3usize, 1..4u64), 5..40),
    ) {
        history(&happenings);
    }
}

#[test]
fn the_answer_to_a_change_says_what_the_file_says() {
    let mut broker = Broker::with(Broker::settings());
    let file = File::from([((Noun::Queue, "q"), members(json!({ "ttl": 5_000 })))]);
    read_file(&mut broker, &file);
    let settings = QueueSettings { ttl: 3_600_000, capacity: 7, ..QueueSettings::default() };
    let Ok(Response::Store(view)) =
        broker.ask(Request::PutQueue { name: "q".into(), settings, force: false })
    else {
        panic!("no queue")
    };
    let differs: Vec<_> =
        view.differs.iter().map(|d| (d.setting.as_deref().unwrap(), &d.file, &d.runs)).collect();
    assert_eq!(differs, [("capacity", &json!(0), &json!(7)), ("ttl", &json!("5s"), &json!("1h"))]);
    delete(&mut broker, (Noun::Queue, "q"));
    read_file(&mut broker, &file);
    let gone = differences(&mut broker);
    assert!(matches!(&gone[..], [Difference { setting: None, .. }]), "{gone:?}");
}

#[test]
fn a_join_that_leaves_the_file_goes_and_says_what_it_had_not_forwarded() {
    let mut broker = Broker::with(Broker::settings());
    continue_with(&mut broker, "channel from\nchannel to");
    let thing = (Noun::Join, "from->to");
    let mut said = bare(thing);
    said.insert("enabled".into(), false.into());
    read_file(&mut broker, &File::from([(thing, said)]));
    continue_with(
        &mut broker,
        "view from->to state=paused made_by=configuration\npublish channel://from 1..3",
    );
    let gone = broker.ask(Request::Unconfigure { noun: Noun::Join, name: "from->to".into() });
    assert_eq!(gone, Ok(Response::Unconfigured { deleted: true, stays: false, not_forwarded: 3 }));
}

#[test]
fn where_the_file_is_law_operators_can_not_change_what_it_defines() {
    let mut broker = Broker::with(BrokerSettings { changes: Changes::Refuse, ..Broker::settings() });
    continue_with(&mut broker, "channel from\nchannel to");
    let join = (Noun::Join, "from->to");
    let file = File::from([((Noun::Queue, "q"), Members::new()), (join, bare(join))]);
    read_file(&mut broker, &file);
    continue_with(
        &mut broker,
        "queue q
         queue q ttl=5 => DEFINED_IN_FILE
         delete q => DEFINED_IN_FILE
         alter from->to max_hops=3 => DEFINED_IN_FILE
         delete from->to => DEFINED_IN_FILE
         delete from cascade => DEFINED_IN_FILE
         pause from->to
         resume from->to
         queue free ttl=5
         delete free",
    );
    let name = "q".to_owned();
    let settings = members(json!({ "ttl": 5 }));
    broker
        .ask(Request::Configure(Box::new(Written {
            noun: Noun::Queue,
            name,
            settings,
            undo: Default::default(),
        })))
        .unwrap();
    assert_eq!(running(&mut broker, (Noun::Queue, "q")).unwrap()["ttl"], 5);
}

#[test]
fn a_queue_beside_a_channel_is_made_only_by_force() {
    check(
        "channel orders
         queue orders unforced => NAME_TAKEN
         queue orders
         queue orders unforced
         channel news
         queue news.eu unforced",
    );
    let mut broker = Broker::with(Broker::settings());
    continue_with(&mut broker, "channel orders");
    let written = |noun, name: &str| {
        Request::Configure(Box::new(Written {
            noun,
            name: name.into(),
            settings: Members::new(),
            undo: Default::default(),
        }))
    };
    let refused = broker.ask(written(Noun::Queue, "orders")).unwrap_err();
    assert_eq!(refused.code, Code::NameTaken);
    // A file that defines both means both.
    broker.ask(written(Noun::Channel, "orders")).unwrap();
    broker.ask(written(Noun::Queue, "orders")).unwrap();
    postroad_testkit::proves("ADR-2");
}

#[test]
fn a_store_that_holds_messages_is_deleted_only_with_them() {
    check(
        "queue q
         channel c
         delete q if_empty
         queue q
         publish q 1..2 3{delay=60000}
         publish channel://c 1
         delete q if_empty => QUEUE_NOT_EMPTY
         delete c if_empty => CHANNEL_NOT_EMPTY
         stored q = 1 2
         delete q
         purge c
         delete c if_empty",
    );
}

#[test]
fn a_dead_letter_queue_hides_nothing_of_its_name() {
    for (noun, settings, dead_in, sent_to) in [
        (Noun::Alias, json!({ "target": "real" }), "real", "real = 1 2"),
        (Noun::Channel, json!({}), "DLQ", "ERR = 2"),
    ] {
        let mut broker = Broker::with(Broker::settings());
        let file = File::from([
            ((Noun::Queue, "real"), Members::new()),
            ((Noun::Queue, "q"), members(json!({ "dead_letter_queue": "ERR" }))),
            ((noun, "ERR"), members(settings)),
        ]);
        read_file(&mut broker, &file);
        continue_with(&mut broker, "publish q 1\nconsume A q credit=1\nreject A 1");
        continue_with(&mut broker, &format!("stored {dead_in} = 1\npublish ERR 2\nstored {sent_to}"));
    }
}

#[test]
fn aliases_of_the_file_lead_to_queues_and_go_with_it() {
    let mut broker = Broker::with(Broker::settings());
    let alias = (Noun::Alias, "AL");
    let file = File::from([((Noun::Queue, "q"), Members::new()), (alias, members(json!({ "target": "q" })))]);
    read_file(&mut broker, &file);
    continue_with(&mut broker, "publish AL 1\nstored q = 1\nqueue AL => NAME_TAKEN\ncrash\npublish AL 2");
    let remote = Written {
        undo: Default::default(),
        noun: Noun::Remote,
        name: "q".into(),
        settings: members(json!({ "queue": "q", "broker": "b" })),
    };
    assert_eq!(broker.ask(Request::Configure(Box::new(remote))).unwrap_err().code, Code::NameTaken);
    read_file(&mut broker, &File::from([((Noun::Queue, "q"), Members::new())]));
    continue_with(&mut broker, "publish AL 3 by=other => QUEUE_NOT_FOUND\nstored q = 1 2");
}
