//! Policies and defaults in the engine's state, and the effective settings that they give stores and named objects (POL).
//!
//! Every record holds effective settings, so replay and followers resolve nothing. `manage::policies` brings
//! a change to the existing destinations.

use crate::admin::Sources;
use crate::channel::named_object::Object;
use crate::channel::switch_off::Switch;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::Role;
use crate::store::{Kind, Store};
use postroad_model::definition::{Noun, Plain, PolicySettings, PolicyTarget, topics_of_queue};
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::inherit::{
    Base, Inheritance, Inherits, Policies, Policy, Resolved, Rules, Source, adopted, differing,
};
use postroad_model::settings::{Defaults, NamedObjectSettings, QueueSettings, RedeliverySettings};
use postroad_record::{MadeBy, Owner, Record, StoreDefinition};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// The next destination that a change has yet to reach.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sweep {
    Stores(StoreKey),
    Objects(ObjectKey),
}

/// The part of the state that inheritance needs.
#[derive(Debug, Default)]
pub(crate) struct InheritanceState {
    /// Built from the definitions on first use after a change.
    index: OnceCell<Policies>,
    /// Likewise, for the policies that switch interest off. Publications consult it, and it is usually empty.
    interest_off: OnceCell<Policies>,
    /// The first recorded defaults.
    baseline: Option<Box<Defaults>>,
    /// The latest ones. They take the place of those that a start brings, until the file's are applied.
    pub(crate) defaults: Option<Box<Defaults>>,
    /// Set while a change is under way. Only that fact is durable: a new leader or a start begins again.
    pub(crate) sweep: Option<Sweep>,
    /// For each name, the number of stores that send dead or expired messages there.
    outlets: BTreeMap<String, u32>,
    /// Stores that have become such an outlet, or have ceased to be one.
    pub(crate) stale: BTreeSet<StoreKey>,
}

impl InheritanceState {
    /// Notes that a policy or the defaults changed.
    pub(crate) fn note_change(&mut self) {
        self.index.take();
        self.interest_off.take();
        self.sweep = Some(Sweep::Stores(StoreKey(0)));
    }

    /// Whether [`Task::ApplyPolicies`] has work.
    pub(crate) fn is_pending(&self) -> bool {
        self.sweep.is_some() || !self.stale.is_empty()
    }

    /// The records for a checkpoint. They follow the definitions.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Record)) {
        for defaults in self.baseline.iter().chain(&self.defaults) {
            visit(Record::DefaultsSet { defaults: defaults.clone() });
        }
        if self.baseline.is_some() && self.sweep.is_none() {
            visit(Record::PoliciesApplied);
        }
    }
}

/// A store or subscription, as far as inheritance depends on it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Heir<'a> {
    /// The name that policies match.
    name: &'a str,
    /// Its base, unless its settings record one.
    base: Base,
    /// Whether its name or its content makes it a place for dead letters, or for messages of other brokers.
    is_protected: bool,
    has_messages: bool,
    /// The queue of a network subscription goes by the policies of subscriptions.
    is_subscription_queue: bool,
}

/// Resolves settings by the rules in force, or by proposed ones.
#[derive(Clone, Copy)]
pub(crate) struct Resolver<'a> {
    pub(crate) state: &'a State,
    pub(crate) rules: Rules<'a>,
}

impl State {
    /// All policies.
    pub(crate) fn policy_definitions(&self) -> impl Iterator<Item = (&String, &PolicySettings)> {
        let behind = self.definitions.range((Noun::Policy, String::new())..);
        behind.map_while(|((_, name), defined)| Some((name, PolicySettings::unwrap(&defined.definition)?)))
    }

    /// Their index.
    pub(crate) fn policy_index(&self) -> &Policies {
        self.inheritance.index.get_or_init(|| self.index_policies(|_| true))
    }

    /// The index of those that set `can_send` or `can_receive` to false.
    pub(crate) fn interest_off_policies(&self) -> &Policies {
        let is_off = |it: &PolicySettings| Switch::Send.is_off_in(it) || Switch::Receive.is_off_in(it);
        self.inheritance.interest_off.get_or_init(|| self.index_policies(is_off))
    }

    fn index_policies(&self, is_included: impl Fn(&PolicySettings) -> bool) -> Policies {
        let included = self.policy_definitions().filter(|(_, settings)| is_included(settings));
        Policies::new(
            included.map(|(name, settings)| Policy { name: name.clone(), settings: settings.clone() }),
        )
    }

    /// A resolver with the rules in force.
    pub(crate) fn resolver(&self) -> Resolver<'_> {
        Resolver {
            state: self,
            rules: Rules { policies: self.policy_index(), defaults: &self.settings.defaults },
        }
    }

    /// A store that does not exist yet; `None` if it inherits nothing.
    pub(crate) fn new_heir<'a>(
        &self,
        name: &'a str,
        made_by: MadeBy,
        is_transmission: bool,
    ) -> Option<Heir<'a>> {
        let filter = topics_of_queue(name);
        if (!Role::of(name).is_ordinary() && filter.is_none())
            || (is_transmission && made_by == MadeBy::Broker)
        {
            return None;
        }
        let base = match made_by {
            _ if filter.is_some() => Base::BuiltIn,
            MadeBy::Broker => Base::BuiltIn,
            MadeBy::FirstUse => Base::AutoCreated,
            MadeBy::Transit => Base::Transit,
            MadeBy::Configuration | MadeBy::Operator => Base::Defaults,
        };
        let of_broker = name.strip_prefix(&*self.settings.dead_letter_queue);
        let is_protected = filter.is_none()
            && (is_transmission
                || made_by == MadeBy::Broker
                || of_broker.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
                || self.inheritance.outlets.contains_key(name));
        let is_subscription_queue = filter.is_some();
        Some(Heir {
            name: filter.unwrap_or(name),
            base,
            is_protected,
            has_messages: false,
            is_subscription_queue,
        })
    }

    /// An existing store; `None` if it inherits nothing. The queue of a named object follows its object.
    pub(crate) fn heir<'a>(&self, store: &'a Store) -> Option<Heir<'a>> {
        if store.in_memory || store.deleted || store.backlog_of.is_some() {
            return None;
        }
        let heir = self.new_heir(&store.name, store.made_by, store.is_transmission())?;
        let ends = || store.log.first().into_iter().chain(store.log.get(store.last_id()));
        let has_letters =
            || ends().any(|entry| entry.event().extra.as_ref().is_some_and(|it| it.dead.is_some()));
        Some(Heir {
            is_protected: heir.is_protected || has_letters(),
            has_messages: store.taken() > 0,
            ..heir
        })
    }

    /// An existing store as a new broker would see its definition: without the protection that its messages give it.
    pub(crate) fn declared_heir<'a>(&self, store: &'a Store) -> Option<Heir<'a>> {
        self.heir(store).and(self.new_heir(&store.name, store.made_by, store.is_transmission()))
    }

    /// Whether a store would lose inherited settings if another store named it as an outlet.
    pub(crate) fn protection_changes(&self, name: &str) -> bool {
        let Some(store) = self.named_store(name).and_then(|key| self.stores.peek(key)) else {
            let Some(heir) = self.new_heir(name, MadeBy::Operator, false) else { return false };
            let [now, protected] = [heir, Heir { is_protected: true, ..heir }].map(|heir| {
                without_inheritance(StoreDefinition::Queue(self.resolver().inherited(Some(heir)).0))
            });
            return now != protected;
        };
        let Some(heir) = self.heir(&store) else { return false };
        let [now, protected] = [heir, Heir { is_protected: true, ..heir }].map(|heir| {
            without_inheritance(
                self.resolver().refreshed_as(heir, &store).unwrap_or_else(|| store.definition()),
            )
        });
        now != protected
    }

    /// A named object or subscription on this channel; `None` for an MQTT session, which has no single topic.
    pub(crate) fn object_heir<'a>(
        &'a self,
        channel: StoreKey,
        owner: &Owner,
        settings: &'a NamedObjectSettings,
    ) -> Option<Heir<'a>> {
        let (name, base) = match &settings.topics {
            Some(topics) => (topics.filter.as_str(), Base::BuiltIn),
            None => (
                &*self.store(channel)?.name,
                if *owner == Owner::Native { Base::Defaults } else { Base::BuiltIn },
            ),
        };
        let heir =
            Heir { name, base, is_protected: false, has_messages: false, is_subscription_queue: false };
        (!name.is_empty()).then_some(heir)
    }

    /// The settings of a subscription with wildcards for the dead letters of one topic, whose policies may be narrower than its
    /// filter. `None`: its stored settings hold.
    pub(crate) fn settings_for_topic(&self, object: &Object, topic: &str) -> Option<NamedObjectSettings> {
        let settings: &NamedObjectSettings = &object.settings;
        settings.topics.as_ref().filter(|topics| !topics.filter.is_empty() && topics.filter != topic)?;
        let (resolver, heir) = (self.resolver(), self.object_heir(object.store, &object.owner, settings)?);
        let inheritance = resolver.inheritance_of(heir, settings);
        Some(resolver.resolve(Heir { name: topic, ..heir }, settings, &inheritance).settings)
    }

    /// The settings that policies give a new subscription to a topic.
    pub(crate) fn settings_of_topic(&self, topic: &str) -> NamedObjectSettings {
        let heir = Heir {
            name: topic,
            base: Base::BuiltIn,
            is_protected: false,
            has_messages: false,
            is_subscription_queue: false,
        };
        self.resolver().effective(heir, None, NamedObjectSettings::default())
    }

    /// Keeps count of the outlets that a store names.
    pub(super) fn count_outlets(&mut self, names: Vec<String>, more: bool) {
        for name in names {
            let count = self.inheritance.outlets.entry(name.clone()).or_default();
            *count = if more { *count + 1 } else { count.saturating_sub(1) };
            let is_turn = *count == u32::from(more);
            if *count == 0 {
                self.inheritance.outlets.remove(&name);
            }
            // A store without a recorded inheritance has inherited no value that protection would change.
            let inherits =
                |key: &StoreKey| self.stores.peek(*key).is_some_and(|it| it.inheritance().is_some());
            let stale = self.named_store(&name).filter(|key| is_turn && inherits(key));
            self.inheritance.stale.extend(stale);
        }
    }
}

impl Store {
    /// The recorded inheritance of its settings.
    fn inheritance(&self) -> Option<&Inheritance> {
        match &self.kind {
            Kind::Queue(queue) => queue.settings.inheritance(),
            Kind::Channel(channel) => channel.settings.inheritance(),
        }
    }

    /// The stores to which it sends dead or expired messages.
    pub(super) fn outlets(&self) -> Vec<String> {
        let letters = self.queue().and_then(|queue| queue.settings.redelivery.dead_letter_queue.as_deref());
        [letters, self.expiry_queue(), self.dead_event_store()]
            .into_iter()
            .flatten()
            .map(str::to_owned)
            .collect()
    }
}

impl<'a> Resolver<'a> {
    /// The inheritance of stored settings.
    pub(crate) fn inheritance_of<S: Inherits>(self, heir: Heir<'_>, stored: &S) -> Inheritance {
        let baseline = self.state.inheritance.baseline.as_deref().unwrap_or(&self.state.settings.defaults);
        stored.inheritance().cloned().unwrap_or_else(|| heir.adopt(stored, baseline))
    }

    /// The settings to record. `wanted` without an inheritance are whole values: those that differ from `stored`, or for a new
    /// destination from the defaults, become its own.
    pub(crate) fn effective<S: Inherits>(self, heir: Heir<'_>, stored: Option<&S>, wanted: S) -> S {
        let is_plain = wanted.inheritance().is_none() && stored.is_none_or(|it| it.inheritance().is_none());
        if is_plain && self.gives_nothing::<S>(heir) {
            return wanted;
        }
        let mut inheritance = match (wanted.inheritance(), stored) {
            (Some(inheritance), _) => inheritance.clone(),
            (None, None) => heir.adopt(&wanted, self.rules.defaults),
            (None, Some(stored)) => {
                let mut inheritance = self.inheritance_of(heir, stored);
                inheritance.own.append(&mut differing(stored, &wanted));
                inheritance
            }
        };
        inheritance.own.retain(|setting| S::is_inheritable(setting));
        let was_protected = stored.and_then(Inherits::inheritance).is_some_and(|it| it.is_protected);
        inheritance.is_protected = heir.is_protected || (was_protected && heir.has_messages);
        let Resolved { settings, sources } = self.resolve(heir, &wanted, &inheritance);
        inheritance.follows_peer = sources.values().any(|source| *source == Source::Peer);
        // Most brokers have no policies and no defaults. Their records stay as short as they were.
        let is_implied = || {
            self.gives_nothing::<S>(heir)
                && Inheritance { is_protected: heir.is_protected, ..inheritance.clone() }
                    == self.inheritance_of(heir, &settings)
        };
        let is_recorded = !is_implied();
        settings.with_inheritance(is_recorded.then_some(inheritance))
    }

    /// Whether only built-in values lie below a destination's own.
    fn gives_nothing<S: Inherits>(self, heir: Heir<'_>) -> bool {
        let target = if heir.is_subscription_queue { PolicyTarget::Subscription } else { S::TARGET };
        let mut defaults =
            self.state.inheritance.baseline.as_deref().into_iter().chain([self.rules.defaults]);
        self.rules.policies.matching(target, heir.name).is_empty()
            && (heir.base == Base::BuiltIn || defaults.all(|it| *S::defaults(it) == S::default()))
    }

    fn resolve<S: Inherits>(self, heir: Heir<'_>, current: &S, inheritance: &Inheritance) -> Resolved<'a, S> {
        let target = if heir.is_subscription_queue { PolicyTarget::Subscription } else { S::TARGET };
        self.rules.resolve_as(target, heir.name, current, inheritance)
    }

    /// Stored settings after a change of the rules.
    pub(crate) fn refreshed<S: Inherits>(self, heir: Heir<'_>, stored: &S) -> S {
        let fresh = self.effective(heir, Some(stored), stored.clone());
        // Settings without an inheritance need no record as long as their values stay, unless protection may be the reason for that.
        let is_same = stored.inheritance().is_none()
            && !(heir.is_protected && heir.base != Base::BuiltIn)
            && fresh.clone().with_inheritance(None) == *stored;
        if is_same { stored.clone() } else { fresh }
    }

    /// The settings of a destination that would set nothing itself.
    pub(crate) fn inherited<S: Inherits>(self, heir: Option<Heir<'_>>) -> (S, Sources) {
        let defaults = S::defaults(self.rules.defaults);
        let Some(heir) = heir else { return (defaults.clone(), Sources::new()) };
        let inheritance = Inheritance { is_protected: heir.is_protected, ..Inheritance::default() };
        let resolved = self.resolve(heir, defaults, &inheritance);
        (resolved.settings, shown(resolved.sources))
    }

    /// The inheritance of stored settings, and the source of each.
    pub(crate) fn explain<S: Inherits>(self, heir: Option<Heir<'_>>, stored: &S) -> (Inheritance, Sources) {
        let Some(heir) = heir else {
            return (
                Inheritance {
                    own: differing(stored, &S::default()),
                    base: Base::BuiltIn,
                    ..Inheritance::default()
                },
                Sources::new(),
            );
        };
        let inheritance = self.inheritance_of(heir, stored);
        let sources = shown(self.resolve(heir, stored, &inheritance).sources);
        (inheritance, sources)
    }

    /// The definition to record for a new store.
    pub(crate) fn new_store(self, name: &str, wanted: StoreDefinition, made_by: MadeBy) -> StoreDefinition {
        match (self.state.new_heir(name, made_by, is_transmission(&wanted)), wanted) {
            (Some(heir), StoreDefinition::Queue(it)) => {
                StoreDefinition::Queue(self.effective(heir, None, it))
            }
            (Some(heir), StoreDefinition::Channel(it)) => {
                StoreDefinition::Channel(self.effective(heir, None, it))
            }
            (_, wanted) => without_inheritance(wanted),
        }
    }

    /// The definition to record for an existing store.
    pub(crate) fn altered_store(self, store: &Store, wanted: StoreDefinition) -> StoreDefinition {
        let heir = self
            .state
            .heir(store)
            .map(|it| Heir { is_protected: it.is_protected || is_transmission(&wanted), ..it });
        match (heir, &store.kind, wanted) {
            (Some(heir), Kind::Queue(queue), StoreDefinition::Queue(it)) => {
                StoreDefinition::Queue(self.effective(heir, Some(&queue.settings), it))
            }
            (Some(heir), Kind::Channel(channel), StoreDefinition::Channel(it)) => {
                StoreDefinition::Channel(self.effective(heir, Some(&channel.settings), it))
            }
            (_, _, wanted) => without_inheritance(wanted),
        }
    }

    /// The definition to record for a store that keeps `kept` wherever it differs from `inherited`.
    pub(crate) fn pinned(
        self,
        store: &Store,
        kept: StoreDefinition,
        inherited: &StoreDefinition,
    ) -> StoreDefinition {
        fn pin<S: Inherits>(kept: S, inherited: &S) -> S {
            let mut inheritance = inherited.inheritance().cloned().unwrap_or_default();
            inheritance.own.append(&mut differing(&kept, inherited));
            kept.with_inheritance(Some(inheritance))
        }
        let wanted = match (kept, inherited) {
            (StoreDefinition::Queue(kept), StoreDefinition::Queue(other)) => {
                StoreDefinition::Queue(pin(kept, other))
            }
            (StoreDefinition::Channel(kept), StoreDefinition::Channel(other)) => {
                StoreDefinition::Channel(pin(kept, other))
            }
            (kept, _) => kept,
        };
        self.altered_store(store, wanted)
    }

    /// The definition of a store after a change of the rules; `None` if it stays.
    pub(crate) fn refreshed_store(self, store: &Store) -> Option<StoreDefinition> {
        self.refreshed_as(self.state.heir(store)?, store)
    }

    fn refreshed_as(self, heir: Heir<'_>, store: &Store) -> Option<StoreDefinition> {
        match &store.kind {
            Kind::Queue(queue) => Some(self.refreshed(heir, &queue.settings))
                .filter(|it| *it != queue.settings)
                .map(StoreDefinition::Queue),
            Kind::Channel(channel) => Some(self.refreshed(heir, &channel.settings))
                .filter(|it| *it != channel.settings)
                .map(StoreDefinition::Channel),
        }
    }

    /// The settings of a named object after a change of the rules; `None` if they stay.
    pub(crate) fn refreshed_object(self, object: &Object) -> Option<NamedObjectSettings> {
        let fresh = match self.state.object_heir(object.store, &object.owner, &object.settings) {
            Some(heir) => self.refreshed(heir, &*object.settings),
            None => NamedObjectSettings {
                capacity: self.session_limit(&object.owner, "capacity").unwrap_or(0),
                max_bytes: self.session_limit(&object.owner, "max_bytes").unwrap_or(0),
                offline_timeout: self.session_limit(&object.owner, "offline_timeout").unwrap_or(0),
                ..(*object.settings).clone()
            },
        };
        Some(fresh).filter(|it| *it != *object.settings)
    }

    /// An MQTT session has one backlog for all its filters, so it gets the highest of their limits, and none if one has none.
    fn session_limit(self, owner: &Owner, setting: &str) -> Option<u64> {
        let mut filters = crate::session::session_filters(self.state, owner)?.keys();
        filters.try_fold(0, |highest: u64, filter| {
            if crate::session::is_elsewhere(filter) {
                // Its messages wait in another queue, but the end of the session could end that too.
                return (setting != "offline_timeout").then_some(highest);
            }
            let policies = self.rules.policies.matching(PolicyTarget::Subscription, filter);
            let limit = policies.iter().find_map(|policy| policy.settings.values.get(setting))?.as_u64()?;
            (limit > 0).then_some(highest.max(limit))
        })
    }

    /// The settings to record for a named object. `stored` are its present ones, if it exists.
    pub(crate) fn object(
        self,
        channel: StoreKey,
        owner: &Owner,
        stored: Option<&NamedObjectSettings>,
        wanted: NamedObjectSettings,
    ) -> NamedObjectSettings {
        if wanted.inheritance.is_none() && *owner != Owner::Native && self.rules.policies.is_empty() {
            return wanted;
        }
        match self.state.object_heir(channel, owner, &wanted) {
            Some(heir) => self.effective(heir, stored, wanted.clone()),
            None => wanted.with_inheritance(None),
        }
    }

    /// The settings of a queue that takes a peer's redelivery settings (NET-1105).
    pub(crate) fn following_peer(self, queue: &Store, redelivery: RedeliverySettings) -> QueueSettings {
        let stored = &queue.expect_queue().settings;
        let heir = self.state.heir(queue);
        let inheritance =
            heir.map(|heir| Inheritance { follows_peer: true, ..self.inheritance_of(heir, stored) });
        QueueSettings { redelivery, ..stored.clone() }.with_inheritance(inheritance)
    }
}

impl Heir<'_> {
    fn adopt<S: Inherits>(self, settings: &S, defaults: &Defaults) -> Inheritance {
        adopted(
            settings,
            defaults,
            Inheritance { base: self.base, is_protected: self.is_protected, ..Inheritance::default() },
        )
    }
}

impl Storage {
    /// Records the defaults for the first time.
    pub(crate) fn record_baseline(&mut self) {
        if self.state.inheritance.baseline.is_none() {
            self.record(
                Record::DefaultsSet { defaults: Box::new(self.state.settings.defaults.clone()) },
                true,
            );
        }
    }

    pub(super) fn apply_defaults(&mut self, defaults: Box<Defaults>) {
        let inheritance = &mut self.state.inheritance;
        if inheritance.baseline.is_none() {
            inheritance.baseline = Some(defaults.clone());
        } else {
            inheritance.note_change();
        }
        self.state.settings.defaults.clone_from(&defaults);
        inheritance.defaults = Some(defaults);
        self.wake_policies();
    }

    /// Schedules the work that a record has left for [`Task::ApplyPolicies`].
    pub(crate) fn wake_policies(&mut self) {
        if self.state.inheritance.is_pending() && !self.work.replaying {
            self.work.schedule(Task::ApplyPolicies);
        }
    }

    /// Drops the inherited settings that would discard the dead letter which a store is about to get (POL-6).
    pub(crate) fn protect_dead_letters(&mut self, key: StoreKey) {
        if self.state.stores[key].inheritance().is_some_and(|it| !it.is_protected) {
            self.protect(key);
        }
    }

    /// Records the protection of a store's outlets before the store changes or is deleted. Otherwise a change of policies that is
    /// under way could find them unprotected, and discard messages that it has not counted.
    pub(crate) fn protect_outlets(&mut self, key: StoreKey) {
        if self.state.inheritance.sweep.is_none() {
            return;
        }
        for name in self.state.stores.peek(key).map(|store| store.outlets()).unwrap_or_default() {
            if let Some(outlet) = self.state.named_store(&name).filter(|outlet| *outlet != key) {
                self.protect(outlet);
            }
        }
    }

    fn protect(&mut self, key: StoreKey) {
        let protected = self.state.stores.peek(key).and_then(|store| {
            let heir = Heir { is_protected: true, ..self.state.heir(&store)? };
            let is_recorded = store.inheritance().is_some_and(|it| it.is_protected);
            let definition = self.state.resolver().refreshed_as(heir, &store).filter(|_| !is_recorded)?;
            Some(Record::StoreAltered { store: key, definition, made_by: store.made_by })
        });
        if let Some(record) = protected {
            self.record(record, true);
        }
    }

    /// Creates the expiry queue of a queue if a policy names it: with `{name}` nobody could define it beforehand.
    pub(crate) fn provide_expiry_queue(&mut self, key: StoreKey) {
        let store = &self.state.stores[key];
        let is_inherited = store
            .inheritance()
            .is_some_and(|it| !it.own.contains("expiry_queue") && it.base != Base::Transit);
        let of_defaults = self.state.settings.defaults.queue.expiry_queue.as_deref();
        let name = store.expiry_queue().filter(|name| is_inherited && Some(*name) != of_defaults);
        if let Some(name) = name.filter(|name| self.state.is_free_for_queue(name)).map(str::to_owned) {
            self.create_store(&name, StoreDefinition::Queue(QueueSettings::default()), MadeBy::Broker, true);
        }
    }
}

const fn is_transmission(definition: &StoreDefinition) -> bool {
    matches!(definition, StoreDefinition::Queue(settings) if settings.transmission)
}

/// A definition with its values alone.
pub(crate) fn without_inheritance(definition: StoreDefinition) -> StoreDefinition {
    match definition {
        StoreDefinition::Queue(settings) => StoreDefinition::Queue(settings.with_inheritance(None)),
        StoreDefinition::Channel(settings) => StoreDefinition::Channel(settings.with_inheritance(None)),
        backlog @ StoreDefinition::Backlog { .. } => backlog,
    }
}

fn shown(sources: BTreeMap<&str, Source<'_>>) -> Sources {
    let text = |source| match source {
        Source::Own => "own".to_owned(),
        Source::Policy(name) => format!("policy {name}"),
        Source::Peer => "peer".to_owned(),
        Source::Defaults => "defaults".to_owned(),
    };
    sources.into_iter().map(|(setting, source)| (setting.to_owned(), text(source))).collect()
}
