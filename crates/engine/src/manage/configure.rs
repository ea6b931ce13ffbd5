//! Definitions of the configuration file, and where the broker runs differently ([`postroad_api::Written`] gives the
//! rule).

use crate::admin::{Change, OWN, OnLoss, Response, Step, Thing, Undo, Written, changed, settled};
use crate::broker::Broker;
use crate::definition::{join_named, native_object, plain, said};
use crate::engine::Engine;
use crate::federation;
use crate::manage::{compare, joins, object_changes, objects, plan, policies, stores, topics, views};
use crate::state::State;
use crate::state::inherit::Heir;
use crate::storage::Storage;
use crate::store::{Kind, Store};
use crate::topic::settings;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BridgeSettings, BrokerAliasSettings, LinkSettings, Noun, Plain,
    PolicySettings, RemoteSettings, SubscriptionSettings, TemplateSettings, TopicSettings, UserSettings,
};
use postroad_model::fields::{Fault, Members, Settings, held, merge_held};
use postroad_model::inherit::{Inheritance, Inherits};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::JoinSettings;
use postroad_record::{Fact, FileSettings, MadeBy, StoreDefinition};

/// Things that one page of differences looks at.
const PAGE: usize = 500;

/// The file's words about a thing, now and when it was read before.
pub(super) struct Words {
    before: Option<Members>,
    now: Members,
    /// `now` as it is recorded.
    text: FileSettings,
    /// Present if the file overrules run-time changes. It lists the settings that keep theirs nevertheless.
    kept: Option<Vec<&'static str>>,
    /// Run-time changes are undone.
    pub(super) is_undoing: bool,
}

fn first_refusal<S: Settings>(name: &str, faults: &[Fault]) -> Refusal {
    let refusal = faults.first().map(|fault| fault.refusal(S::NOUN, name));
    refusal.unwrap_or_else(|| Refusal::new(Code::BadValue, name, S::NOUN.named(name)))
}

/// Whether a setting stands in the thing's own table; `None` if these words do not tell that from `[defaults]`.
fn is_own(words: &Members, setting: &str) -> Option<bool> {
    Some(words.get(OWN)?.as_array()?.iter().any(|key| key == setting))
}

/// The settings in which a definition may differ from a file that overrules run-time changes.
fn kept_settings(state: &State, written: &Written) -> Vec<&'static str> {
    let mut kept = Vec::new();
    if written.undo == Undo::Forbidden && !written.settings.contains_key("enabled") {
        kept.push("enabled");
    }
    // A stream sets these for the queue and the topic object of its name.
    if written.noun != Noun::Stream && said(state, Noun::Stream, &written.name).is_some() {
        kept.extend(["stream", "topic_string"]);
    }
    kept
}

impl Words {
    /// The words about a thing, unless they are those of the last reading and undo nothing.
    pub(super) fn if_new(state: &State, written: &Written) -> Option<Self> {
        let before = said(state, written.noun, &written.name);
        let text = FileSettings::new(written.settings.clone());
        let kept = (written.undo != Undo::Nothing).then(|| kept_settings(state, written));
        let is_undoing = kept.as_ref().is_some_and(|kept| {
            let differences = compare::differences_of(state, written.noun, &written.name);
            differences.iter().any(|it| it.setting.as_deref().is_none_or(|setting| !kept.contains(&setting)))
        });
        (before != Some(&text) || is_undoing).then(|| Self {
            before: before.map(FileSettings::members),
            now: written.settings.clone(),
            text,
            kept,
            is_undoing,
        })
    }

    /// The words about a thing, as a new broker would read them.
    pub(super) fn first(written: &Written) -> Self {
        Self {
            before: None,
            now: written.settings.clone(),
            text: FileSettings::default(),
            kept: None,
            is_undoing: false,
        }
    }

    /// Whether a setting gets the file's value even if that is not new.
    fn overrules(&self, setting: &str) -> bool {
        self.kept.as_ref().is_some_and(|kept| !kept.contains(&setting))
    }

    /// Records that they were applied.
    pub(super) fn record(self, storage: &mut Storage, noun: Noun, name: String) {
        storage.record_fact(Fact::Configured { noun, name, settings: Some(self.text) });
    }

    /// The settings from now on, and what changes by them.
    pub(super) fn settle<S: Settings>(
        &self,
        name: &str,
        running: Option<&S>,
    ) -> Result<(S, Vec<Change>), Refusal> {
        let mut before = self.before.clone().unwrap_or_default();
        if let Some(running) = running.filter(|_| self.kept.is_some()) {
            before.retain(|setting, _| !self.overrules(setting));
            before.extend(held(running).into_iter().filter(|(setting, _)| self.overrules(setting)));
        }
        let settings =
            settled(running, Some(&before), &self.now).map_err(|faults| first_refusal::<S>(name, &faults))?;
        let changes = running.map_or_else(Vec::new, |running| changed(running, &settings));
        Ok((settings, changes))
    }

    /// The own values of a destination from now on, with the inheritance that names them. Its other values are yet to be resolved.
    pub(super) fn settle_own<S: Inherits>(
        &self,
        state: &State,
        name: &str,
        running: Option<(Heir<'_>, &S)>,
    ) -> Result<S, Refusal> {
        let (settings, _) = self.settle(name, running.map(|(_, running)| running))?;
        let mut inheritance =
            running.map_or_else(Inheritance::default, |(heir, it)| state.resolver().inheritance_of(heir, it));
        let (stored, mut values) =
            (running.map(|(_, running)| held(running)).unwrap_or_default(), Members::new());
        let before = self.before.as_ref().filter(|_| running.is_some());
        for field in S::fields().iter().filter(|field| S::is_inheritable(&field.name)) {
            let setting = &field.name;
            let own = is_own(&self.now, setting).unwrap_or_else(|| self.now.contains_key(setting));
            let has_new_value = self.now.get(setting) != before.and_then(|before| before.get(setting));
            // A new default is no word about this destination. Earlier releases did not record which values were defaults.
            let is_new = match before.and_then(|before| is_own(before, setting)) {
                _ if self.overrules(setting) => true,
                Some(was_own) => own != was_own || (own && has_new_value),
                None => has_new_value || (own && before.is_none()),
            };
            if is_new || own {
                if own {
                    inheritance.own.insert(setting.clone())
                } else {
                    inheritance.own.remove(setting)
                };
            }
            let source = if is_new || running.is_none() { &self.now } else { &stored };
            values.insert(setting.clone(), source.get(setting).unwrap_or(&field.default).clone());
        }
        let settings = merge_held(&settings, values).map_err(|faults| first_refusal::<S>(name, &faults))?;
        Ok(settings.with_inheritance(Some(inheritance)))
    }
}

/// Applies what is new in a definition of the file. Returns whether it was created, and the changed settings.
pub(super) fn configure_thing(broker: &mut Broker, written: Written) -> Result<(bool, Vec<Change>), Refusal> {
    let Some(words) = Words::if_new(&broker.storage.state, &written) else {
        return Ok((false, Vec::new()));
    };
    let Written { noun, name, .. } = written;
    let (created, changes) = match noun {
        Noun::Queue | Noun::Channel => configure_store(broker, noun, &name, &words)?,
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
        Noun::Policy => configure_definition::<PolicySettings>(broker, &name, &words)?,
        Noun::Stream => {
            let running = settings::stream_settings(&broker.storage.state, &name);
            let (settings, changes) = words.settle(&name, running.as_ref())?;
            (topics::define(broker, &name, settings.wrap(), MadeBy::Configuration)?, changes)
        }
    };
    words.record(&mut broker.storage, noun, name);
    Ok((created, changes))
}

/// The definition that the file's words want for an existing store, before its inherited values are resolved.
pub(super) fn wanted_store(state: &State, store: &Store, words: &Words) -> Result<StoreDefinition, Refusal> {
    let (name, heir) = (&*store.name, state.heir(store));
    Ok(match &store.kind {
        Kind::Queue(it) => {
            StoreDefinition::Queue(words.settle_own(state, name, heir.map(|heir| (heir, &it.settings)))?)
        }
        Kind::Channel(it) => {
            StoreDefinition::Channel(words.settle_own(state, name, heir.map(|heir| (heir, &it.settings)))?)
        }
    })
}

fn configure_store(
    broker: &mut Broker,
    noun: Noun,
    name: &str,
    words: &Words,
) -> Result<(bool, Vec<Change>), Refusal> {
    let state = &broker.storage.state;
    let key = if noun == Noun::Queue { state.queues.get(name) } else { state.channels.get(name) }.copied();
    let before = key.map(|key| state.stores[key].definition());
    let wanted = match key {
        Some(key) => wanted_store(state, &state.stores[key], words)?,
        None if noun == Noun::Queue => StoreDefinition::Queue(words.settle_own(state, name, None)?),
        None => StoreDefinition::Channel(words.settle_own(state, name, None)?),
    };
    match wanted {
        StoreDefinition::Channel(settings) => {
            stores::put_channel(broker, name, settings, MadeBy::Configuration)?
        }
        StoreDefinition::Queue(settings) | StoreDefinition::Backlog { settings, .. } => {
            // A file that defines both means both.
            if said(state, Noun::Channel, name).is_none() {
                views::check_diverts_nobody(state, name)?;
            }
            stores::put_queue(broker, name, settings, MadeBy::Configuration)?
        }
    };
    let changes = match before.zip(key.map(|key| broker.storage.state.stores[key].definition())) {
        Some((StoreDefinition::Queue(old), StoreDefinition::Queue(new))) => changed(&old, &new),
        Some((StoreDefinition::Channel(old), StoreDefinition::Channel(new))) => {
            compare::changed_own(&old, &new)
        }
        _ => Vec::new(),
    };
    Ok((key.is_none(), changes))
}

fn configure_object(broker: &mut Broker, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
    let state = &broker.storage.state;
    let Some(object) = native_object(state, name) else {
        let settings = words.settle_own(state, name, None)?;
        let (channel, name) = name.split_once("::").unwrap_or((name, ""));
        let (_, created) =
            objects::make_native(&mut broker.storage, channel, name, settings, MadeBy::Configuration)?;
        return Ok((created, Vec::new()));
    };
    let (key, before) = (object.key, object.settings.clone());
    let heir = state.object_heir(object.store, &object.owner, &object.settings);
    let settings = words.settle_own(state, name, heir.map(|heir| (heir, &*before)))?;
    // Inherited values change while consumers are attached; own ones do not.
    policies::refresh_object(broker, key);
    object_changes::alter_object(broker, key, settings)?;
    Ok((false, changed(&*before, &*broker.storage.state.objects[&key].settings)))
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
    if let Err(refusal) = federation::check_strands_nothing(&broker.storage.state, name, &definition) {
        tracing::warn!(link = %name, error = %refusal, "link settings changed: messages for the peer remain queued until the previous \
             settings are restored");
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

/// An embedding application releases a definition of the file, and gives up the backlog of a join or bridge.
pub(super) fn unconfigure(engine: &mut Engine, noun: Noun, name: String) -> Result<Response, Refusal> {
    if said(engine.state(), noun, &name).is_none() {
        return Ok(Response::Unconfigured { deleted: false, stays: false, not_forwarded: 0 });
    }
    let effect = plan::apply(engine, Step::Release(Thing { noun, name }), OnLoss::Discard)?;
    let not_forwarded = effect.discards.iter().map(|it| it.messages).sum();
    Ok(Response::Unconfigured {
        deleted: !effect.deleted.is_empty(),
        stays: !effect.kept.is_empty(),
        not_forwarded,
    })
}

/// The file's definitions in alphabetical order of kind and name.
fn configured(state: &State) -> impl Iterator<Item = (Noun, &String)> {
    let mut nouns = Noun::ALL;
    nouns.sort_unstable_by_key(|noun| noun.as_str());
    nouns.into_iter().flat_map(|noun| {
        let rest = state.facts.configured.range((noun, String::new())..);
        rest.map_while(move |((kind, name), _)| (*kind == noun).then_some((noun, name)))
    })
}

pub(super) fn list_configured(state: &State) -> Response {
    Response::ConfiguredThings { items: configured(state).map(|(noun, name)| (noun, name.clone())).collect() }
}

pub(super) fn list_differences(state: &State, after: Option<(Noun, String)>) -> Response {
    let after = after.map(|(noun, name)| (noun.as_str(), name));
    let is_listed = |(noun, name): &(Noun, &String)| {
        after.as_ref().is_some_and(|(kind, last)| (noun.as_str(), *name) <= (*kind, last))
    };
    let things: Vec<(Noun, &String)> = configured(state).skip_while(is_listed).take(PAGE).collect();
    let next = things.last().filter(|_| things.len() == PAGE).map(|(noun, name)| (*noun, (*name).clone()));
    let items =
        things.into_iter().flat_map(|(noun, name)| compare::differences_of(state, noun, name)).collect();
    Response::Differences { items, next }
}

/// A definition as the file had it when it was last read.
pub(super) fn last_read(state: &State, noun: Noun, name: &str) -> Option<Written> {
    said(state, noun, name).map(|text| Written {
        noun,
        name: name.to_owned(),
        settings: text.members(),
        undo: Undo::Nothing,
    })
}
