//! Definitions without messages, such as aliases, links and topic objects: their records, lookups, and who may change them.

pub(crate) mod bridge;
pub(crate) mod holdings;

use crate::channel::named_object::Object;
use crate::federation;
use crate::join::Join;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::topic::settings;
use postroad_model::definition::{Definition, Noun, Plain};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{Changes, QueueSettings};
use postroad_model::suggest::{NEIGHBOURS, did_you_mean, nearest};
use postroad_record::{FileSettings, MadeBy, Owner};
use std::borrow::Cow;

/// A definition that has no messages.
#[derive(Clone, Debug)]
pub(crate) struct Defined {
    /// Its settings.
    pub(crate) definition: Definition,
    /// Its maker.
    pub(crate) made_by: MadeBy,
}

pub(crate) fn apply_defined(storage: &mut Storage, name: String, definition: Definition, made_by: MadeBy) {
    storage.state.runtime.definitions_changed += 1;
    let key = (definition.noun(), name);
    if key.0 == Noun::Policy {
        storage.state.inheritance.note_change();
        storage.wake_policies();
    }
    federation::on_definition_changing(storage, &key, Some(&definition));
    settings::file_topic_object(storage, &key, Some(&definition));
    if let Definition::Authority(entry) = &definition {
        storage.state.access.entries.insert(&key.1, entry.clone());
    }
    let is_new = storage.state.definitions.insert(key.clone(), Defined { definition, made_by }).is_none();
    storage.state.other_names += usize::from(is_new && key.0.is_queue_like());
    on_stored(storage, &key);
}

pub(crate) fn apply_undefined(storage: &mut Storage, noun: Noun, name: String) {
    storage.state.runtime.definitions_changed += 1;
    let key = (noun, name);
    if noun == Noun::Policy {
        storage.state.inheritance.note_change();
        storage.wake_policies();
    }
    federation::on_definition_changing(storage, &key, None);
    settings::file_topic_object(storage, &key, None);
    if noun == Noun::Authority {
        storage.state.access.entries.remove(&key.1);
    }
    let was_there = storage.state.definitions.remove(&key).is_some();
    storage.state.other_names -= usize::from(was_there && noun.is_queue_like());
    on_stored(storage, &key);
}

/// Updates what is derived from a definition, after it was stored or removed.
fn on_stored(storage: &mut Storage, (noun, name): &(Noun, String)) {
    match noun {
        Noun::Link => federation::on_link_stored(storage, name),
        Noun::Authority => storage.state.index_branches(name),
        Noun::Topic => storage.state.index_branches_of(name),
        _ => {}
    }
}

/// Whether the broker has a definition of this kind and name.
pub(crate) fn exists(state: &State, noun: Noun, name: &str) -> bool {
    match noun {
        Noun::Queue => queue_settings(state, name).is_some(),
        Noun::Channel => state.channels.contains_key(name),
        Noun::NamedObject => native_object(state, name).is_some(),
        Noun::Stream => settings::stream_settings(state, name).is_some(),
        Noun::Join => state.join_index.by_name.contains_key(name),
        _ => state.definitions.contains_key(&(noun, name.to_owned())),
    }
}

pub(crate) fn said<'a>(state: &'a State, noun: Noun, name: &str) -> Option<&'a FileSettings> {
    state.facts.configured.get(&(noun, name.to_owned()))
}

/// Refuses an operator's change of what the file defines, if the file is law here.
pub(crate) fn check_changeable(state: &State, noun: Noun, name: &str) -> Result<(), Refusal> {
    let is_leftover = noun == Noun::Join && join_named(state, name).is_some_and(Join::is_leftover);
    if state.settings.changes == Changes::Allow || is_leftover || said(state, noun, name).is_none() {
        return Ok(());
    }
    let text = format!(
        "{} is defined in the configuration file, so operators can't change it at runtime: edit the file and reload it",
        noun.named(name)
    );
    Err(Refusal::new(Code::DefinedInFile, name, text))
}

/// Likewise for pausing a join or stopping a link, if the file says whether it runs.
pub(crate) fn check_switchable(state: &State, noun: Noun, name: &str) -> Result<(), Refusal> {
    let is_said = said(state, noun, name).is_some_and(|text| text.members().contains_key("enabled"));
    if is_said { check_changeable(state, noun, name) } else { Ok(()) }
}

pub(crate) fn queue_settings<'a>(state: &'a State, name: &str) -> Option<&'a QueueSettings> {
    state
        .queues
        .get(name)
        .and_then(|key| state.store(*key))
        .and_then(Store::queue)
        .map(|queue| &queue.settings)
}

/// The native object that is named `CHANNEL::NAME`.
pub(crate) fn native_object<'a>(state: &'a State, name: &str) -> Option<&'a Object> {
    let (channel, name) = name.split_once("::")?;
    let key = state.find_object(*state.channels.get(channel)?, &Owner::Native, name)?;
    state.objects.get(&key).map(|object| &**object)
}

/// The settings of a definition without messages.
pub(crate) fn plain<'a, S: Plain>(state: &'a State, name: &str) -> Option<&'a S> {
    S::unwrap(&state.definitions.get(&(S::NOUN, name.to_owned()))?.definition)
}

pub(crate) fn join_named<'a>(state: &'a State, name: &str) -> Option<&'a Join> {
    state.join_index.by_name.get(name).and_then(|key| state.joins.get(key))
}

pub(crate) fn defined<'a>(state: &'a State, noun: Noun, name: &str) -> Result<Cow<'a, Defined>, Refusal> {
    let defined = state.definitions.get(&(noun, name.to_owned())).map(Cow::Borrowed);
    defined.or_else(|| settings::implied(state, noun, name).map(Cow::Owned)).ok_or_else(|| {
        let known = state.definitions.keys().filter(|(of, _)| *of == noun).map(|(_, name)| name.as_str());
        let hint = did_you_mean(nearest(name, known.take(NEIGHBOURS)));
        let text = format!("there is no {} on broker {}{hint}", noun.named(name), state.settings.name);
        Refusal::new(noun.not_found(), shorten(name), text)
    })
}
