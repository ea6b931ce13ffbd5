//! Joins for operators (JOIN-2 to JOIN-9, FIL-4, DEL-1, DEL-2).

use crate::admin::{JoinCounters, JoinView, Response, Thing};
use crate::broker::Broker;
use crate::channel::named_object::made_by_text;
use crate::channel::reader::Position;
use crate::client::consume::parse_selector;
use crate::definition::holdings::Holder;
use crate::join::Join;
use crate::join::forward::stands_by;
use crate::join::lifecycle::record_altered;
use crate::manage::plan;
use crate::state::State;
use crate::storage::Storage;
use crate::store::Store;
use crate::store::role::INTEREST_JOIN;
use crate::{definition, federation};
use postroad_api::JoinState;
use postroad_model::address::Address;
use postroad_model::definition::Noun;
use postroad_model::fields::Settings;
use postroad_model::id::{JoinKey, StoreKey};
use postroad_model::name::{check_object_name, normalise_channel_name, shorten};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{JoinRole, JoinSettings, Start};
use postroad_model::suggest::{did_you_mean, nearest_in};
use postroad_record::{MadeBy, Record};

/// An operator pauses or resumes a join.
pub(super) fn switch_join(broker: &mut Broker, name: &str, enabled: bool) -> Result<Response, Refusal> {
    definition::check_switchable(&broker.storage.state, Noun::Join, name)?;
    enable_join(broker, name, enabled)
}

pub(super) fn enable_join(broker: &mut Broker, name: &str, enabled: bool) -> Result<Response, Refusal> {
    let key = join_key(&broker.storage.state, name)?;
    let Some(join) = broker.storage.state.joins.get_mut(&key) else {
        return join_response(&broker.storage.state, key, false);
    };
    if join.settings.enabled != enabled {
        let settings = JoinSettings { enabled, ..join.settings.clone() };
        if enabled {
            // The join runs from now on, though its first turn is still to come.
            join.stop = None;
        }
        record_altered(&mut broker.storage, key, settings);
        if !enabled {
            broker.run_join(key);
        }
    }
    join_response(&broker.storage.state, key, false)
}

/// Deletes a join at once, or (`None`) once it has forwarded what waits.
pub(super) fn delete_join(
    broker: &mut Broker,
    reply: u64,
    name: &str,
    drain: bool,
    discard: bool,
) -> Result<Option<Response>, Refusal> {
    let key = join_key(&broker.storage.state, name)?;
    definition::check_changeable(&broker.storage.state, Noun::Join, name)?;
    if drain && !stands_by(&broker.storage.state, key) {
        broker.storage.drain_join(key, reply)?;
        return Ok(None);
    }
    plan::check_command(
        broker,
        &Thing { noun: Noun::Join, name: name.to_owned() },
        &[Holder::Join(key)],
        discard,
    )?;
    let not_forwarded = broker.delete_join_now(key);
    Ok(Some(Response::JoinDeleted { name: name.to_owned(), not_forwarded }))
}

/// A join that nothing refuses.
pub(super) enum NewJoin {
    /// The join exists, or was paused.
    Known(Response),
    /// The join can be made.
    Free { name: String, source: StoreKey, settings: JoinSettings },
}

pub(super) fn create_join(
    storage: &mut Storage,
    name: Option<String>,
    settings: JoinSettings,
    made_by: MadeBy,
) -> Result<Response, Refusal> {
    let (name, source, settings) = match new_join(storage, name, settings)? {
        NewJoin::Known(response) => return Ok(response),
        NewJoin::Free { name, source, settings } => (name, source, settings),
    };
    let cursor = start_cursor(&storage.state, source, &settings);
    let join = JoinKey(storage.state.join_index.next_key);
    let channel = settings.source.clone();
    let exchange = federation::Exchange::of(&storage.state, &channel);
    storage.record(Record::JoinCreated { join, name, source, settings, cursor, made_by }, true);
    let mut response = join_response(&storage.state, join, true)?;
    if let Response::Join(view) = &mut response {
        view.warnings = exchange.warnings(&storage.state, &channel);
    }
    Ok(response)
}

/// Everything that may refuse a new join. Changes nothing.
pub(super) fn new_join(
    storage: &mut Storage,
    name: Option<String>,
    mut settings: JoinSettings,
) -> Result<NewJoin, Refusal> {
    settings.check(name.as_deref().unwrap_or("join"))?;
    let written = normalise_ends(&storage.state, &mut settings);
    let source = join_source(&storage.state, &settings)?;
    check_destination(&storage.state, &settings, &written, source)?;
    let filter = parse_selector(settings.filter.as_deref())?;
    settings.filter = filter.map(|filter| filter.source().to_owned());
    if let Some(key) = same_join(&storage.state, &settings, name.as_deref()) {
        return join_again(&storage.state, key, name.as_deref(), &settings).map(NewJoin::Known);
    }
    let name = name.unwrap_or_else(|| free_join_name(&storage.state, &settings));
    check_object_name(&name)?;
    if name.starts_with(INTEREST_JOIN) {
        let text = format!("join names that begin with {INTEREST_JOIN} are reserved for the broker");
        return Err(Refusal::new(Code::BadName, shorten(&name), text));
    }
    check_role(&storage.state, &name, source, &settings)?;
    storage.state.check_disk(&name)?;
    if storage.state.join_index.by_name.contains_key(&name) {
        let text = format!("join '{name}' already exists with a different source or destination");
        return Err(Refusal::new(Code::JoinExists, name, text));
    }
    Ok(NewJoin::Free { name, source, settings })
}

/// An operator changes a join.
pub(super) fn alter_join_asked(
    storage: &mut Storage,
    name: &str,
    settings: JoinSettings,
) -> Result<Response, Refusal> {
    definition::check_changeable(&storage.state, Noun::Join, name)?;
    alter_join(storage, name, settings)
}

pub(super) fn alter_join(
    storage: &mut Storage,
    name: &str,
    mut settings: JoinSettings,
) -> Result<Response, Refusal> {
    let key = join_key(&storage.state, name)?;
    let join = &storage.state.joins[&key];
    settings.check(name)?;
    let held = &join.settings;
    normalise_ends(&storage.state, &mut settings);
    let moved = held.source != settings.source
        || held.destination != settings.destination
        || held.archive != settings.archive
        || held.via != settings.via;
    if moved {
        let text = format!(
            "can't change the source, destination, via or archive of join '{name}': create a new join instead"
        );
        return Err(Refusal::new(Code::JoinExists, name, text));
    }
    settings.start = held.start;
    check_role(&storage.state, name, join.source, &settings)?;
    if settings.role == JoinRole::Standby && held.role != JoinRole::Standby {
        plan::check_standby(&storage.state, key)?;
    }
    let filter = parse_selector(settings.filter.as_deref())?;
    settings.filter = filter.map(|filter| filter.source().to_owned());
    record_altered(storage, key, settings);
    join_response(&storage.state, key, false)
}

/// Brings source and destination into the one form in which they are held and compared, so that what made a join
/// is also found to be the same join. The destination as it was written, for refusals.
pub(super) fn normalise_ends(state: &State, settings: &mut JoinSettings) -> String {
    settings.source = normalise_channel_name(&settings.source);
    let written = settings.destination.clone();
    let address = Address::parse(&written, None).ok();
    let own =
        |address: &Address| address.broker.as_ref().is_some_and(|broker| *broker == state.settings.name);
    if let Some(Address { name, .. }) = address.filter(own) {
        // The own broker's name says nothing: the destination is kept without it.
        settings.destination = Address { name, ..Address::default() }.to_string();
    }
    written
}

/// A standby names its primary, which may be made later; one that is there reads the same channel (ORD-3).
fn check_role(state: &State, name: &str, source: StoreKey, settings: &JoinSettings) -> Result<(), Refusal> {
    if settings.role != JoinRole::Standby {
        return Ok(());
    }
    let another = |primary: &&String| !settings.archive && primary.as_str() != name;
    let Some(primary) = settings.standby_for.as_ref().filter(another) else {
        let text = format!(
            "join '{name}' can't be a standby: standby_for must specify a different join, and archive must be off"
        );
        return Err(Refusal::new(Code::BadValue, name, text));
    };
    let primary = state.join_index.by_name.get(primary).and_then(|key| state.joins.get(key));
    if primary.is_some_and(|primary| primary.settings.archive) {
        let text = format!("join '{name}' can't be a standby for an archive join");
        return Err(Refusal::new(Code::BadValue, name, text));
    }
    let Some(primary) = primary.filter(|primary| primary.source != source) else { return Ok(()) };
    let text = format!(
        "join '{name}' can't be a standby for '{}', whose source is '{}': specify a join whose source is also '{}'",
        primary.name, primary.settings.source, settings.source
    );
    Err(Refusal::new(Code::BadValue, name, text))
}

fn join_source(state: &State, settings: &JoinSettings) -> Result<StoreKey, Refusal> {
    let name = settings.source.as_str();
    if let Some(&key) = state.channels.get(name) {
        if state.stores[key].in_memory {
            let text = format!(
                "'{name}' is a temporary topic: only a permanent channel can be the source of a join"
            );
            return Err(Refusal::new(Code::JoinSourceNotFound, name, text));
        }
        return Ok(key);
    }
    if state.queues.contains_key(name) {
        let text = format!("'{name}' is a queue: only a channel can be the source of a join");
        return Err(Refusal::new(Code::JoinSourceIsQueue, name, text));
    }
    let hint = did_you_mean(nearest_in(&state.channels, name));
    let text =
        format!("there is no channel '{name}' on broker {}{hint}: create it first", state.settings.name);
    Err(Refusal::new(Code::JoinSourceNotFound, name, text))
}

fn check_destination(
    state: &State,
    settings: &JoinSettings,
    written: &str,
    source: StoreKey,
) -> Result<(), Refusal> {
    if written.is_empty() {
        let text = "a join requires a destination: specify a channel or queue";
        return Err(Refusal::new(Code::JoinNoDestination, "destination", text));
    }
    if let Some(broker) =
        Address::parse(written, None)?.broker.filter(|broker| *broker != state.settings.name)
    {
        if settings.allow_missing {
            return Ok(());
        }
        if settings.via != "auto" {
            return federation::check_via(state, settings, &broker);
        }
        if federation::can_reach(state, &broker, written) {
            return Ok(());
        }
        let text = format!(
            "there is no link to '{}': create one with 'postroad link create', or set allow_missing",
            shorten(&broker)
        );
        return Err(Refusal::new(Code::LinkMissing, written, text));
    }
    match state.find_destination(settings) {
        Some(target) if target == source => {
            let text = format!("'{written}' can't be joined to itself");
            Err(Refusal::new(Code::JoinSelf, written, text))
        }
        Some(target) if settings.archive && !state.store(target).is_some_and(Store::is_queue) => {
            let text =
                format!("the destination of an archive join must be a queue, but '{written}' is a channel");
            Err(Refusal::new(Code::ArchiveNeedsQueue, written, text))
        }
        None if !settings.allow_missing => {
            let text = format!(
                "there is no queue or channel '{written}' on broker {}: create it first, or set allow_missing",
                state.settings.name
            );
            Err(Refusal::new(Code::JoinDestNotFound, written, text))
        }
        Some(_) | None => Ok(()),
    }
}

/// A join is known by source, destination, link and archive flag, and by its name (JOIN-7).
fn same_join(state: &State, settings: &JoinSettings, name: Option<&str>) -> Option<JoinKey> {
    let same = |join: &&Join| {
        let held = &join.settings;
        join.interested.is_none()
            && held.source == settings.source
            && held.destination == settings.destination
            && held.via == settings.via
            && held.archive == settings.archive
            && name.is_none_or(|name| name == join.name)
    };
    state.joins.values().find(same).map(|join| join.key)
}

fn join_again(
    state: &State,
    key: JoinKey,
    name: Option<&str>,
    settings: &JoinSettings,
) -> Result<Response, Refusal> {
    let join = &state.joins[&key];
    // Where it began, and whether it is paused now, are no attributes that tell joins apart.
    let (start, enabled) = (join.settings.start, join.settings.enabled);
    let wanted = JoinSettings { start, enabled, ..settings.clone() };
    if join.settings == wanted && name.is_none_or(|name| name == join.name) {
        return join_response(state, key, false);
    }
    let text = format!(
        "join '{}' from {} to {} already exists with different settings: alter or delete it",
        join.name, join.settings.source, join.settings.destination
    );
    Err(Refusal::new(Code::JoinExists, join.name.clone(), text))
}

fn free_join_name(state: &State, settings: &JoinSettings) -> String {
    let plain = format!("{}->{}", settings.source, settings.destination);
    let archive = if settings.archive { " archive" } else { "" };
    let base: String = format!("{plain}{archive}").chars().take(200).collect();
    if !state.join_index.by_name.contains_key(&base) {
        return base;
    }
    let numbered = (2u32..).map(|n| format!("{base} {n}"));
    numbered.into_iter().find(|name| !state.join_index.by_name.contains_key(name)).unwrap_or(base)
}

/// JOIN-9: the cursor from which a new join begins.
fn start_cursor(state: &State, source: StoreKey, settings: &JoinSettings) -> u64 {
    let store = &state.stores[source];
    if settings.archive {
        // An archive records arrivals; those before it are not kept.
        return store.last_arrival();
    }
    let start = match settings.start {
        Start::New => store.last_id(),
        Start::Oldest => 0,
        Start::At(id) => id.saturating_sub(1),
    };
    // A standby begins where its primary is, wherever that is (ORD-3).
    let primary =
        settings.standby_for.as_ref().and_then(|name| state.joins.get(state.join_index.by_name.get(name)?));
    let primary = primary.filter(|primary| primary.source == source && settings.role == JoinRole::Standby);
    primary.map_or(start, |primary| primary.cursor)
}

/// A join that somebody defined. Those for neighbours' subscribers come and go by themselves.
fn join_key(state: &State, name: &str) -> Result<JoinKey, Refusal> {
    let key = state.join_index.by_name.get(name).copied().filter(|_| !name.starts_with(INTEREST_JOIN));
    key.ok_or_else(|| {
        let hint = did_you_mean(nearest_in(&state.join_index.by_name, name));
        let text = format!("there is no join '{}' on broker {}{hint}", shorten(name), state.settings.name);
        Refusal::new(Code::JoinNotFound, shorten(name), text)
    })
}

pub(super) fn show_join(state: &State, name: &str) -> Result<Response, Refusal> {
    join_response(state, join_key(state, name)?, false)
}

pub(super) fn list_joins(state: &State, store: Option<&str>, after: Option<&str>, limit: usize) -> Response {
    use std::ops::Bound::{Excluded, Unbounded};
    let at = |join: &JoinView| {
        store.is_none_or(|name| join.settings.source == name || join.settings.destination == name)
    };
    let behind = state.join_index.by_name.range::<str, _>((after.map_or(Unbounded, Excluded), Unbounded));
    let keys = behind.filter(|(name, _)| !name.starts_with(INTEREST_JOIN)).map(|(_, key)| *key);
    Response::Joins {
        items: keys.filter_map(|key| join_view(state, key, false)).filter(at).take(limit).collect(),
    }
}

fn join_response(state: &State, key: JoinKey, created: bool) -> Result<Response, Refusal> {
    let view = join_view(state, key, created);
    let view = view.ok_or_else(|| Refusal::new(Code::IllegalState, "join", "the join was deleted"))?;
    let differs = super::compare::differences_of(state, Noun::Join, &view.name);
    Ok(Response::Join(Box::new(JoinView { differs, ..view })))
}

fn join_view(here: &State, key: JoinKey, created: bool) -> Option<JoinView> {
    let join = here.joins.get(&key)?;
    let store = here.store(join.source)?;
    // Past what it was offered and did not want, a join stands at the tail, whatever its durable cursor says.
    let offered = store.channel()?.offered;
    let cursor = match here.readers.get(join.reader)?.position {
        _ if join.settings.archive => join.passed,
        Position::Tail => offered.max(join.cursor),
        Position::Behind(at) => at.saturating_sub(1).max(join.cursor),
    };
    // Arrivals that were only in memory are gone after a restart, and their numbers with them.
    let to_record = store.arrivals.values().rev().take_while(|arrival| arrival.number > join.passed);
    let lag_events = match join.settings.archive {
        true => to_record.count() as u64,
        false => store.last_id().saturating_sub(cursor),
    } + federation::join_backlog_on_link(here, join.key);
    let (state, reason) = match join.stop {
        None if let Some(reason) = federation::why_join_waits(here, join.key) => (JoinState::Waiting, reason),
        stop => stop.map_or((JoinState::Running, ""), crate::join::Stop::texts),
    };
    Some(JoinView {
        name: join.name.clone(),
        created,
        made_by: made_by_text(join.made_by),
        settings: join.settings.clone(),
        state,
        reason: reason.to_owned(),
        cursor,
        lag_events,
        differs: Vec::new(),
        warnings: Vec::new(),
        counters: join_counters(here, join),
    })
}

/// The counters of a join, with what its filter kept back at the tail since it stood there.
fn join_counters(state: &State, join: &Join) -> JoinCounters {
    let mut counters = join.counters.clone();
    let at_tail = state.readers.get(join.reader).is_some_and(|reader| reader.position == Position::Tail);
    if let Some(channel) = state.store(join.source).and_then(Store::channel).filter(|_| at_tail) {
        counters.filtered_total += channel.offers.saturating_sub(join.offers_seen);
    }
    counters
}
