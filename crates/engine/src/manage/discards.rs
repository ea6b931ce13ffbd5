//! Counts the stored messages that a change of settings would expire or evict, before the change is made (POL-5).

use crate::admin::{Discard, Proposal, Response, SettingsView, StoreKind, Written};
use crate::channel::named_object::Object;
use crate::channel::page_counts::Owed;
use crate::client::start::first_since;
use crate::manage::configure::{self, Words};
use crate::manage::{policies, stores};
use crate::state::State;
use crate::state::inherit::Resolver;
use crate::store::Store;
use postroad_model::definition::Noun;
use postroad_model::id::StoreKey;
use postroad_model::inherit::{Policies, Policy, Rules};
use postroad_model::refusal::Refusal;
use postroad_model::settings::NamedObjectSettings;
use postroad_record::StoreDefinition;

/// Stores that one page looks at.
const PAGE: usize = 256;

/// Counts for one page of stores. Those that rest have no messages.
pub(super) fn count(state: &State, proposal: &Proposal, from: StoreKey) -> Result<Response, Refusal> {
    let (proposed, defaults, file) = match proposal {
        Proposal::Store(name, settings) => return Ok(of_one_store(state, name, settings)),
        Proposal::File(file) | Proposal::Sync(file) => {
            let policies = policies::after_reload(state, file, matches!(proposal, Proposal::Sync(_)))?;
            (Some(policies), &file.defaults, Some(&**file))
        }
        Proposal::Definitions(file) => (None, &state.settings.defaults, Some(&**file)),
        Proposal::Policy(name, policy) => {
            let mut all = policies::running(state);
            all.remove(name);
            if let Some(policy) = policy {
                policies::check_policy(state, name, policy)?;
                all.insert(name.clone(), policy.clone());
            }
            (Some(all), &state.settings.defaults, None)
        }
    };
    let index =
        proposed.map(|all| Policies::new(all.into_iter().map(|(name, settings)| Policy { name, settings })));
    let resolver = Resolver {
        state,
        rules: Rules { policies: index.as_ref().unwrap_or_else(|| state.policy_index()), defaults },
    };
    let mut stores = state.stores.awake_from(from);
    let page = stores.by_ref().take(PAGE).filter(|store| has_messages(store));
    let written = |store: &Store| file?.definitions.get(&(stores::noun_of(store), store.name.to_string()));
    let items = page
        .flat_map(|store| {
            of_store(resolver, written(store), store).into_iter().chain(of_subscriptions(resolver, store))
        })
        .collect();
    Ok(Response::Discards { items, next: stores.next().map(|store| store.key) })
}

/// The losses of the subscriptions whose backlog begins in a store.
fn of_subscriptions(proposed: Resolver<'_>, store: &Store) -> Vec<Discard> {
    let state = proposed.state;
    let readers =
        store.channel().into_iter().flat_map(|channel| &channel.readers.all).map(|key| &state.readers[*key]);
    let behind = readers.filter(|it| {
        it.lowest_need().is_some() && it.backlog.is_none_or(|queue| state.stores[queue].log.is_empty())
    });
    let objects = behind
        .filter_map(|reader| reader.who.object())
        .chain(store.backlog_of)
        .filter_map(|key| state.objects.get(&key));
    objects.filter_map(|object| of_subscription(state, object, &proposed.refreshed_object(object)?)).collect()
}

/// The messages that new limits would take from a subscription. Selectors are not evaluated, so it may lose fewer.
pub(super) fn of_subscription(state: &State, object: &Object, new: &NamedObjectSettings) -> Option<Discard> {
    let is_sooner =
        new.offline_timeout > 0 && !(1..=new.offline_timeout).contains(&object.settings.offline_timeout);
    let times_out = is_sooner && object.can_time_out() && state.consumer_of(object.key).is_none();
    if !(new.limits_backlog() || times_out) || object.fills_queue() {
        return None;
    }
    let source = state.store(object.store)?;
    let backlog = object.estimate_backlog(state);
    let above = |it: &NamedObjectSettings| excess(backlog, it.capacity, it.max_bytes);
    // Limits that wait for an earlier backlog are in force already, and no part of this change.
    let in_force = state.resolver().refreshed_object(object).filter(|_| object.defers_limits());
    let messages = above(new).saturating_sub(above(in_force.as_ref().unwrap_or(&object.settings)));
    let expire_later = if times_out { backlog.events - messages } else { 0 };
    (messages + expire_later > 0).then(|| Discard {
        kind: StoreKind::Channel,
        name: format!("{}::{}", object.channel_name(source), object.name),
        messages,
        expire_later,
        needs_confirmation: messages > 0,
        is_inherited: true,
    })
}

fn has_messages(store: &Store) -> bool {
    !store.log.is_empty() || !store.spool.is_empty()
}

fn of_one_store(state: &State, name: &str, settings: &SettingsView) -> Response {
    let (kind, wanted) = match settings.clone() {
        SettingsView::Queue(settings) => (StoreKind::Queue, StoreDefinition::Queue(settings)),
        SettingsView::Channel(settings) => (StoreKind::Channel, StoreDefinition::Channel(settings)),
    };
    let store = stores::store_key(state, kind, name).ok().and_then(|key| state.store(key));
    let found =
        store.and_then(|store| discarded(state, store, &state.resolver().altered_store(store, wanted)));
    Response::Discards { items: found.into_iter().collect(), next: None }
}

/// The messages that a definition of the file would discard, under the policies in force.
pub(super) fn of_definition(state: &State, written: &Written) -> Option<Discard> {
    let names = match written.noun {
        Noun::Queue => &state.queues,
        Noun::Channel => &state.channels,
        _ => return None,
    };
    let store = state.stores.if_awake(*names.get(written.name.as_str())?).filter(|it| has_messages(it))?;
    of_store(state.resolver(), Some(written), store)
}

fn of_store(proposed: Resolver<'_>, written: Option<&Written>, store: &Store) -> Option<Discard> {
    let state = proposed.state;
    state.heir(store)?;
    let words = written.and_then(|written| Words::if_new(state, written));
    // A definition that is refused changes nothing.
    let wanted = words.and_then(|words| configure::wanted_store(state, store, &words).ok());
    let wanted = wanted.filter(|wanted| stores::check_definition(store, wanted).is_ok());
    let count = |resolver: Resolver<'_>, wanted: Option<&StoreDefinition>| {
        let new = match wanted {
            Some(wanted) => resolver.altered_store(store, wanted.clone()),
            None => resolver.refreshed_store(store)?,
        };
        discarded(state, store, &new)
    };
    let messages = |resolver, wanted| count(resolver, wanted).map_or(0, |it| it.messages);
    let found = count(proposed, wanted.as_ref())?;
    // A definition that waits for a confirmation leaves the store to the new policies.
    let is_inherited = messages(state.resolver(), wanted.as_ref()) < found.messages
        || (found.needs_confirmation && messages(state.resolver(), None) < messages(proposed, None));
    Some(Discard { is_inherited, ..found })
}

/// The messages that a store would lose with another definition; `None` if that affects none.
pub(super) fn discarded(state: &State, store: &Store, new: &StoreDefinition) -> Option<Discard> {
    let probe = Store::new(store.key, store.uid, store.name.clone(), new.clone(), store.made_by);
    let stored = store.log.len();
    let is_shorter = probe.ttl() > 0 && (store.ttl() == 0 || probe.ttl() < store.ttl());
    let oldest_kept = (state.now.wall + 1).saturating_sub(probe.ttl());
    let expired = if is_shorter { store.log.count_below(first_since(store, oldest_kept)) } else { 0 };
    let evicted = above_limits(store, &probe).saturating_sub(above_limits(store, store));
    let unneeded = match (store.channel(), probe.channel()) {
        (Some(old), Some(new)) if new.keeps_by_interest() && !old.keeps_by_interest() => {
            store.log.count_below(old.lowest_need())
        }
        _ => 0,
    };
    // Events that are kept only for joins expire too.
    let spooled =
        store.spool.values().take_while(|it| is_shorter && store.corrected(it.event()).arrived < oldest_kept);
    // All three take the oldest messages.
    let messages = expired.max(evicted).max(unneeded).min(stored) + spooled.count() as u64;
    let expire_later = if is_shorter { stored + store.spool.len() as u64 - messages } else { 0 };
    (messages + expire_later > 0).then(|| Discard {
        kind: if store.is_queue() { StoreKind::Queue } else { StoreKind::Channel },
        name: store.name.to_string(),
        messages,
        expire_later,
        needs_confirmation: messages > 0,
        is_inherited: false,
    })
}

/// The messages of `store` that the limits of `limited` evict.
fn above_limits(store: &Store, limited: &Store) -> u64 {
    if limited.honour_capacity() {
        return 0;
    }
    let held = Owed { events: store.taken(), bytes: store.bytes };
    let by_bytes = excess(held, 0, limited.max_bytes()).min(store.log.len().saturating_sub(1));
    excess(held, limited.capacity().into(), 0).max(by_bytes)
}

/// The messages of a backlog that are above these limits, by their average size.
fn excess(held: Owed, capacity: u64, max_bytes: u64) -> u64 {
    let above = |held: u64, limit: u64| if limit == 0 { 0 } else { held.saturating_sub(limit) };
    let average = (held.bytes / held.events.max(1)).max(1);
    above(held.bytes, max_bytes)
        .div_ceil(average)
        .min(held.events.saturating_sub(1))
        .max(above(held.events, capacity))
}
