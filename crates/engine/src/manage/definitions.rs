//! Definitions by which brokers reach each other: aliases, remote queues, broker aliases and links.

use crate::admin::{DefinitionView, Response};
use crate::channel::named_object::made_by_text;
use crate::definition::{Defined, defined};
use crate::engine::Engine;
use crate::manage::{bridges, compare, policies, topics};
use crate::state::State;
use crate::storage::Storage;
use crate::topic::mq::attributes;
use crate::topic::settings;
use crate::{definition, federation, topic};
use postroad_model::definition::{AuthoritySettings, BridgeSettings, Definition, Noun, Plain};
use postroad_model::pattern;
use postroad_model::refusal::{Code, Refusal};
use postroad_record::{MadeBy, Record};
use postroad_resolver::leads_nowhere;
use std::ops::Bound;

/// An operator makes or alters a definition.
pub(super) fn put_definition(
    engine: &mut Engine,
    name: &str,
    definition: Definition,
) -> Result<Response, Refusal> {
    let noun = definition.noun();
    definition::check_changeable(engine.state(), noun, name)?;
    federation::check_strands_nothing(engine.state(), name, &definition)?;
    if noun == Noun::User {
        engine.state().check_former_grants(name)?;
    }
    let created = topics::define(&mut engine.broker, name, definition, MadeBy::Operator)?;
    if noun == Noun::Link {
        federation::on_link_defined(&mut engine.broker, name);
    }
    let mut response = definition_response(engine.state(), noun, name, created)?;
    if let (Noun::Policy, Response::Definition(view)) = (noun, &mut response) {
        view.warnings.extend(policies::mode_warnings(&mut engine.broker, name));
    }
    Ok(response)
}

pub(super) fn delete_definition(engine: &mut Engine, noun: Noun, name: String) -> Result<Response, Refusal> {
    definition::check_changeable(engine.state(), noun, &name)?;
    defined(engine.state(), noun, &name)?;
    if noun == Noun::Stream {
        topics::end_stream(&mut engine.broker, &name);
        return Ok(Response::Deleted { name });
    }
    if noun == Noun::Link {
        federation::check_nothing_in_doubt(engine.state(), &name)?;
    }
    undefine(engine, noun, &name);
    if noun == Noun::User {
        engine.broker.disown(&name);
    }
    Ok(Response::Deleted { name })
}

/// Takes a definition away, and what the broker had made for it.
pub(crate) fn undefine(engine: &mut Engine, noun: Noun, name: &str) {
    if noun == Noun::Link {
        return federation::delete_link(&mut engine.broker, name);
    }
    if noun == Noun::Bridge {
        bridges::end(&mut engine.broker, name);
    }
    prepare_access(engine.storage(), noun, name, None);
    engine.storage().record(Record::Undefined { noun, name: name.to_owned() }, true);
    topic::subscribe::end_subscription_named(&mut engine.broker, noun, name);
}

/// Updates the facts about ACL entries, before a definition is written or deleted.
fn prepare_access(storage: &mut Storage, noun: Noun, name: &str, new: Option<&Definition>) {
    if noun == Noun::Authority {
        let (old, new) = (
            definition::plain::<AuthoritySettings>(&storage.state, name),
            new.and_then(AuthoritySettings::unwrap),
        );
        // Another `deny` alone does not grant the entry's `allow` anew.
        let changes_only_deny = old.zip(new).is_some_and(|(old, new)| {
            old.deny != new.deny && *new == AuthoritySettings { deny: new.deny.clone(), ..old.clone() }
        });
        if !changes_only_deny {
            storage.unmark_former_grant(name);
        }
        storage.release_denied_topics(name, new);
    } else if noun == Noun::Topic && definition::exists(&storage.state, noun, name) != new.is_some() {
        storage.keep_denied_topics(name);
    }
}

/// Makes or alters a definition; whether it is new.
pub(super) fn define(
    storage: &mut Storage,
    name: &str,
    definition: Definition,
    made_by: MadeBy,
) -> Result<bool, Refusal> {
    definition.check(name)?;
    let noun = definition.noun();
    if noun.is_queue_like() {
        check_name_is_free(&storage.state, name, Some(noun))?;
    }
    if let Definition::Topic(topic) = &definition {
        settings::check_topic_object(&storage.state, name, topic)?;
        if settings::is_stream(&storage.state, name) {
            settings::check_stream(&storage.state, name, topic.string_of(name))?;
        }
    }
    let known = storage.state.definitions.get(&(noun, name.to_owned()));
    let created = known.is_none();
    // An operator who changes a setting does not take the thing away from the file.
    let stays = known.is_some_and(|known| known.made_by == MadeBy::Configuration);
    let is_from_file = made_by == MadeBy::Configuration;
    let made_by = if stays && made_by == MadeBy::Operator { MadeBy::Configuration } else { made_by };
    let differs = known.is_none_or(|known| known.definition != definition || known.made_by != made_by);
    if differs {
        storage.state.check_disk(name)?;
    }
    // A start or a reload repeats the file's entries, and so grants nothing anew.
    if differs || !is_from_file {
        prepare_access(storage, noun, name, Some(&definition));
    }
    if differs {
        attributes::records(name, definition, made_by).for_each(|record| storage.record(record, true));
    }
    Ok(created)
}

/// Checks that nothing else than a definition of kind `own` has a name among those of queues (ADR-2).
pub(super) fn check_name_is_free(state: &State, name: &str, own: Option<Noun>) -> Result<(), Refusal> {
    let nouns = [Noun::Alias, Noun::Remote, Noun::BrokerAlias, Noun::Template].into_iter();
    let others = nouns.filter(|noun| Some(*noun) != own);
    let taken = others.map(|noun| (noun, name.to_owned())).find(|key| state.definitions.contains_key(key));
    let what = match taken {
        Some((noun, _)) => noun.as_str(),
        None if own.is_some() && state.queues.contains_key(name) => "queue",
        None => return Ok(()),
    };
    let text = format!("{what} '{name}' already exists: use a different name");
    Err(Refusal::new(Code::NameTaken, name, text))
}

/// A definition with what is worth a warning.
pub(crate) fn definition_response(
    state: &State,
    noun: Noun,
    name: &str,
    created: bool,
) -> Result<Response, Refusal> {
    let defined = defined(state, noun, name)?;
    let unserved = if noun == Noun::Link { federation::unservable_queue(state, name) } else { None };
    let warning = unserved.or_else(|| leads_nowhere(state, name, &defined.definition));
    let warnings = warning.map(|refusal| refusal.message).into_iter();
    let warnings = warnings.chain(topics::topic_warnings(state, noun, name));
    let warnings = warnings.chain(pattern::warnings(&defined.definition));
    let bridge = BridgeSettings::unwrap(&defined.definition);
    let warnings = warnings.chain(bridge.into_iter().flat_map(|bridge| bridges::warnings(state, bridge)));
    let warnings =
        warnings.chain((noun == Noun::Link).then(|| federation::link_warning(state, name)).flatten());
    let warnings = warnings.chain(state.user_warning(noun, name, created)).collect();
    let differs = compare::differences_of(state, noun, name);
    let view = DefinitionView { created, warnings, differs, ..definition_view(state, name, &defined) };
    Ok(Response::Definition(Box::new(view)))
}

pub(super) fn list_definitions(state: &State, noun: Noun, after: Option<String>, limit: usize) -> Response {
    if matches!(noun, Noun::Stream | Noun::Topic) {
        return list_about_topics(state, noun, after.as_deref(), limit);
    }
    let first = after.map_or(Bound::Included((noun, String::new())), |name| Bound::Excluded((noun, name)));
    let of_noun = state.definitions.range((first, Bound::Unbounded)).take_while(|((of, _), _)| *of == noun);
    let views = of_noun.take(limit).map(|((_, name), defined)| definition_view(state, name, defined));
    Response::Definitions { items: views.collect() }
}

/// Those that are not kept as such stand among the others.
fn list_about_topics(state: &State, noun: Noun, after: Option<&str>, limit: usize) -> Response {
    let mut all = topics::all_implied(state, noun);
    let kept = state.definitions.iter().filter(|((of, _), _)| *of == noun);
    all.extend(kept.map(|((_, name), defined)| (name.clone(), defined.clone())));
    let behind = all.iter().filter(|(name, _)| after.is_none_or(|after| name.as_str() > after));
    let views = behind.take(limit).map(|(name, defined)| DefinitionView {
        warnings: topics::topic_warnings(state, noun, name),
        ..definition_view(state, name, defined)
    });
    Response::Definitions { items: views.collect() }
}

fn definition_view(state: &State, name: &str, defined: &Defined) -> DefinitionView {
    let is_link = defined.definition.noun() == Noun::Link;
    DefinitionView {
        name: name.to_owned(),
        created: false,
        made_by: made_by_text(defined.made_by),
        definition: defined.definition.clone(),
        link: if is_link { federation::describe_link(state, name).map(Box::new) } else { None },
        bridge: BridgeSettings::unwrap(&defined.definition)
            .map(|it| Box::new(bridges::view(state, name, it))),
        warnings: Vec::new(),
        differs: Vec::new(),
    }
}
