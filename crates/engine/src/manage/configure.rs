//! Definitions of the configuration file, and where the broker runs differently ([`postroad_api::Written`] gives the
//! rule).

use crate::admin::{Change, Difference, Response, Written, changed, differences, settled};
use crate::broker::Broker;
use crate::engine::Engine;
use crate::join::Join;
use crate::manage::{definitions, joins, links, object_changes, objects, stores, topics, views};
use crate::state::State;
use crate::store::Store;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BridgeSettings, BrokerAliasSettings, LinkSettings, Noun, Plain,
    RemoteSettings, SubscriptionSettings, TemplateSettings, TopicSettings, UserSettings,
};
use postroad_model::fields::{Members, Settings};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{Changes, ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_record::{MadeBy, Owner, Record};
use serde_json::Value;

/// Things that one page of differences looks at.
const PAGE: usize = 500;

/// The file's words about a thing, now and when it was read before.
struct Words {
    before: Option<Members>,
    now: Members,
}

impl Words {
    /// The settings from now on, and what changes by them.
    fn settle<S: Settings>(&self, name: &str, running: Option<&S>) -> Result<(S, Vec<Change>), Refusal> {
        let settings = settled(running, self.before.as_ref(), &self.now).map_err(|faults| {
            let refusal = faults.first().map(|fault| fault.refusal(S::NOUN, name));
            refusal.unwrap_or_else(|| Refusal::new(Code::BadValue, name, S::NOUN.named(name)))
        })?;
        let changes = running.map_or_else(Vec::new, |running| changed(running, &settings));
        Ok((settings, changes))
    }
}

/// Takes what the file says anew.
pub(super) fn configure_thing(broker: &mut Broker, written: Written) -> Result<Response, Refusal> {
    let Written { noun, name, settings } = written;
    let text = Value::Object(settings.clone()).to_string();
    let before = said(&broker.storage.state, noun, &name);
    if before.is_some_and(|before| *before == text) {
        return Ok(Response::Configured { created: false, changes: Vec::new() });
    }
    let words = Words { before: before.map(|text| members(text)), now: settings };
    let (created, changes) = match noun {
        Noun::Queue => configure_queue(broker, &name, &words)?,
        Noun::Channel => configure_channel(broker, &name, &words)?,
        Noun::NamedObject => configure_object(broker, &name, &words)?,
        Noun::Join => configure_join(broker, &name, &words)?,
        Noun::Alias => configure_definition::<AliasSettings>(broker, &name, &words)?,
        Noun::Remote => configure_definition::<RemoteSettings>(broker, &name, &words)?,
        Noun::BrokerAlias => configure_definition::<BrokerAliasSettings>(broker, &name, &words)?,
        Noun::Link => configure_definition::<LinkSettings>(broker, &name, &words)?,
        Noun::Bridge => configure_definition::<BridgeSettings>(broker, &name, &words)?,
        Noun::Template => configure_definition::<TemplateSettings>(broker, &name, &words)?,
        Noun::Topic => configure_definition::<TopicSettings>(broker, &name, &words)?,
        Noun::Authority => configure_definition::<AuthoritySettings>(broker, &name, &words)?,
        Noun::User => configure_definition::<UserSettings>(broker, &name, &words)?,
        Noun::Subscription => configure_definition::<SubscriptionSettings>(broker, &name, &words)?,
        Noun::Stream => {
            let running = topics::stream_settings(&broker.storage.state, &name);
            let (settings, changes) = words.settle(&name, running.as_ref())?;
            (topics::define(broker, &name, settings.wrap(), MadeBy::Configuration)?, changes)
        }
    };
    broker.storage.record(Record::Said { noun: noun.as_str().to_owned(), name, text }, true);
    Ok(Response::Configured { created, changes })
}

fn configure_queue(broker: &mut Broker, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
    let running = queue_settings(&broker.storage.state, name);
    let (settings, changes) = words.settle(name, running)?;
    let created = running.is_none();
    // A file that defines both means both.
    if said(&broker.storage.state, Noun::Channel, name).is_none() {
        views::check_diverts_nobody(&broker.storage.state, name)?;
    }
    stores::put_queue(broker, name, settings, MadeBy::Configuration)?;
    Ok((created, changes))
}

fn configure_channel(broker: &mut Broker, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
    let running = channel_settings(&broker.storage.state, name);
    let (settings, changes) = words.settle(name, running)?;
    let created = running.is_none();
    stores::put_channel(broker, name, settings, MadeBy::Configuration)?;
    Ok((created, changes))
}

fn configure_object(broker: &mut Broker, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
    let (settings, changes) = words.settle(name, object_settings(&broker.storage.state, name))?;
    let (channel, name) = name.split_once("::").unwrap_or((name, ""));
    if !changes.is_empty() {
        let key = objects::object_key(&broker.storage.state, channel, None, name)?;
        object_changes::alter_object(broker, key, settings)?;
        return Ok((false, changes));
    }
    let (_, created) =
        objects::make_native(&mut broker.storage, channel, name, settings, MadeBy::Configuration)?;
    Ok((created, changes))
}

/// Definitions without messages.
fn configure_definition<S: Plain>(
    broker: &mut Broker,
    name: &str,
    words: &Words,
) -> Result<(bool, Vec<Change>), Refusal> {
    let running = plain::<S>(&broker.storage.state, name);
    let (settings, changes) = words.settle(name, running)?;
    let definition = settings.wrap();
    // A refusal would keep the broker from starting.
    if let Err(refusal) = links::check_strands_nothing(&broker.storage.state, name, &definition) {
        tracing::warn!(link = %name, error = %refusal, "messages wait until the link has its former settings again");
    }
    let created = topics::define(broker, name, definition, MadeBy::Configuration)?;
    Ok((created, changes))
}

fn configure_join(broker: &mut Broker, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
    let running = join_named(&broker.storage.state, name).map(|join| join.settings.clone());
    let (mut settings, _) = words.settle(name, running.as_ref())?;
    let Some(running) = running else {
        joins::create_join(&mut broker.storage, Some(name.to_owned()), settings, MadeBy::Configuration)?;
        return Ok((true, Vec::new()));
    };
    joins::normalise_ends(&broker.storage.state, &mut settings);
    let enabled = settings.enabled;
    // Whether it runs is asked for by itself: a join that is paused ends its turn first.
    let others = JoinSettings { enabled: running.enabled, ..settings.clone() };
    if others != running {
        joins::alter_join(&mut broker.storage, name, others)?;
    }
    if enabled != running.enabled {
        joins::enable_join(broker, name, enabled)?;
    }
    Ok((false, changed(&running, &settings)))
}

/// Forgets what the file said of a thing. What holds messages stays; the rest goes with its definition.
pub(super) fn unconfigure(engine: &mut Engine, noun: Noun, name: &str) -> Response {
    if said(engine.state(), noun, name).is_none() {
        return Response::Unconfigured { deleted: false, stays: false, not_forwarded: 0 };
    }
    let (word, name) = (noun.as_str().to_owned(), name.to_owned());
    let join = engine.state().join_names.get(&name).copied().filter(|_| noun == Noun::Join);
    let stays = match noun {
        Noun::Queue => queue_settings(engine.state(), &name).is_some(),
        Noun::Channel => channel_settings(engine.state(), &name).is_some(),
        Noun::NamedObject => object_settings(engine.state(), &name).is_some(),
        Noun::Stream => topics::stream_settings(engine.state(), &name).is_some(),
        _ => false,
    };
    let is_defined = engine.state().definitions.contains_key(&(noun, name.clone()));
    let in_doubt = Some(noun).filter(|noun| *noun == Noun::Link && is_defined);
    let in_doubt = in_doubt.and_then(|_| links::check_nothing_in_doubt(engine.state(), &name).err());
    if let Some(refusal) = &in_doubt {
        tracing::warn!(link = %name, error = %refusal, "a link that left the configuration file stays");
    } else if is_defined {
        definitions::undefine(engine, noun, &name);
    }
    let (is_defined, stays) = (is_defined && in_doubt.is_none(), stays || in_doubt.is_some());
    engine.storage().record(Record::Said { noun: word, name, text: String::new() }, true);
    let not_forwarded = join.map_or(0, |join| engine.broker.delete_join_now(join));
    Response::Unconfigured { deleted: join.is_some() || is_defined, stays, not_forwarded }
}

fn said<'a>(state: &'a State, noun: Noun, name: &str) -> Option<&'a String> {
    state.said.get(&(noun.as_str().to_owned(), name.to_owned()))
}

/// Refuses an operator's change of what the file defines, if the file is law here.
pub(super) fn check_changeable(state: &State, noun: Noun, name: &str) -> Result<(), Refusal> {
    if state.settings.changes == Changes::Allow || said(state, noun, name).is_none() {
        return Ok(());
    }
    let text = format!(
        "{} is defined in the configuration file, and operators can't change that here: change the file, then \
         reload it",
        noun.named(name)
    );
    Err(Refusal::new(Code::DefinedInFile, name, text))
}

/// Likewise for pausing a join or stopping a link, if the file says whether it runs.
pub(super) fn check_switchable(state: &State, noun: Noun, name: &str) -> Result<(), Refusal> {
    let is_said = said(state, noun, name).is_some_and(|text| members(text).contains_key("enabled"));
    if is_said { check_changeable(state, noun, name) } else { Ok(()) }
}

pub(super) fn list_configured(state: &State) -> Response {
    let thing = |(noun, name): &(String, String)| Some((Noun::parse(noun)?, name.clone()));
    Response::ConfiguredThings { items: state.said.keys().filter_map(thing).collect() }
}

pub(super) fn list_differences(state: &State, after: Option<(Noun, String)>) -> Response {
    let after = after.map(|(noun, name)| (noun.as_str().to_owned(), name));
    let behind = state.said.keys().filter(|key| after.as_ref().is_none_or(|after| *key > after));
    let things: Vec<(Noun, &String)> =
        behind.take(PAGE).filter_map(|(noun, name)| Some((Noun::parse(noun)?, name))).collect();
    let next = things.last().filter(|_| things.len() == PAGE).map(|(noun, name)| (*noun, (*name).clone()));
    let items = things.into_iter().flat_map(|(noun, name)| differences_of(state, noun, name)).collect();
    Response::Differences { items, next }
}

/// Where one thing runs differently from the file, if the file defines it.
pub(super) fn differences_of(state: &State, noun: Noun, name: &str) -> Vec<Difference> {
    let Some(file) = said(state, noun, name).map(|text| members(text)) else { return Vec::new() };
    let found = match noun {
        Noun::Queue => compare(name, &file, queue_settings(state, name), |_| ()),
        Noun::Channel => compare(name, &file, channel_settings(state, name), |_| ()),
        Noun::NamedObject => compare(name, &file, object_settings(state, name), |_| ()),
        Noun::Join => {
            let running = join_named(state, name).map(|join| &join.settings);
            compare(name, &file, running, |file| drop(joins::normalise_ends(state, file)))
        }
        Noun::Alias => compare(name, &file, plain::<AliasSettings>(state, name), |_| ()),
        Noun::Remote => compare(name, &file, plain::<RemoteSettings>(state, name), |_| ()),
        Noun::BrokerAlias => compare(name, &file, plain::<BrokerAliasSettings>(state, name), |_| ()),
        Noun::Link => compare(name, &file, plain::<LinkSettings>(state, name), |_| ()),
        Noun::Bridge => compare(name, &file, plain::<BridgeSettings>(state, name), |_| ()),
        Noun::Authority => compare(name, &file, plain::<AuthoritySettings>(state, name), |_| ()),
        Noun::User => compare(name, &file, plain::<UserSettings>(state, name), |_| ()),
        Noun::Topic => compare(name, &file, plain::<TopicSettings>(state, name), |_| ()),
        Noun::Subscription => compare(name, &file, plain::<SubscriptionSettings>(state, name), |_| ()),
        Noun::Stream => compare(name, &file, topics::stream_settings(state, name).as_ref(), |_| ()),
        Noun::Template => compare(name, &file, plain::<TemplateSettings>(state, name), |_| ()),
    };
    let deleted = || Difference {
        noun,
        name: name.to_owned(),
        setting: None,
        file: "defined".into(),
        runs: "deleted".into(),
        line: None,
    };
    found.unwrap_or_else(|| vec![deleted()])
}

pub(super) fn queue_settings<'a>(state: &'a State, name: &str) -> Option<&'a QueueSettings> {
    state
        .queues
        .get(name)
        .and_then(|key| state.store(*key))
        .and_then(Store::queue)
        .map(|queue| &queue.settings)
}

fn channel_settings<'a>(state: &'a State, name: &str) -> Option<&'a ChannelSettings> {
    let store = state.channels.get(name).and_then(|key| state.store(*key))?;
    store.channel().map(|channel| &channel.settings)
}

/// Settings of a native object that is named `CHANNEL::NAME`.
fn object_settings<'a>(state: &'a State, name: &str) -> Option<&'a NamedObjectSettings> {
    let (channel, name) = name.split_once("::")?;
    let key = state.find_object(*state.channels.get(channel)?, &Owner::Native, name)?;
    state.objects.get(&key).map(|object| &*object.settings)
}

/// The settings of a definition without messages.
pub(crate) fn plain<'a, S: Plain>(state: &'a State, name: &str) -> Option<&'a S> {
    S::unwrap(&state.definitions.get(&(S::NOUN, name.to_owned()))?.definition)
}

fn join_named<'a>(state: &'a State, name: &str) -> Option<&'a Join> {
    state.join_names.get(name).and_then(|key| state.joins.get(key))
}

/// The differences between what a file says and what runs; `None` if nothing runs.
fn compare<S: Settings>(
    name: &str,
    file: &Members,
    running: Option<&S>,
    normalise: impl Fn(&mut S),
) -> Option<Vec<Difference>> {
    let running = running?;
    let mut file: S = settled(None, None, file).unwrap_or_else(|_| running.clone());
    normalise(&mut file);
    Some(differences(name, &file, running))
}

/// The settings in a record; one that is no JSON object says nothing.
fn members(text: &str) -> Members {
    serde_json::from_str(text).unwrap_or_default()
}
