//! The search for a publication in the stores that have no names of their own: retained publications, the log of topics, and the
//! queues of subscriptions and sessions (EXP-5).

use crate::admin::{Page, PublicationView, Response, SearchPlace, Selection};
use crate::engine::Engine;
use crate::manage::browse;
use crate::session;
use crate::state::State;
use postroad_model::id::{ObjectKey, StoreKey};
use postroad_model::refusal::Refusal;
use postroad_record::Owner;

/// The numbers of the stores in a search. Those of subscriptions follow, in the order of their objects.
const RETAINED: u64 = 0;
const LOG: u64 = 1;
const SUBSCRIPTIONS: u64 = 2;
/// Stores that one request passes over at most, because they are empty.
const PASSED: usize = 1_024;
/// Events in one answer at most.
const FOUND: usize = 10;

/// Looks through one page of the first store from `from` on that holds anything.
pub(super) fn search(engine: &Engine, filter: String, from: SearchPlace) -> Result<Response, Refusal> {
    let state = engine.state();
    let is_filled = |key| state.stores.peek(key).is_some_and(|store| !store.log.is_empty());
    let mut stores = stores(state, from.store).enumerate();
    let Some((_, (number, key))) =
        stores.find(|(passed, (_, key))| *passed == PASSED || key.is_some_and(is_filled))
    else {
        return Ok(Response::Publications { items: Vec::new(), next: None });
    };
    let behind = SearchPlace { store: number + 1, page: None };
    let Some(store) = key.and_then(|key| state.store(key)) else {
        return Ok(Response::Publications { items: Vec::new(), next: Some(behind) });
    };
    let selection = Selection { filter: Some(filter), ..Selection::default() };
    let page = Page { after: from.page.filter(|_| number == from.store), limit: FOUND };
    let (events, page) =
        match browse::browse_events(&engine.broker, store.key, &store.name, &selection, None, &page, None)? {
            Response::Events { items, next } => (items, next),
            _ => (Vec::new(), None),
        };
    let items = events.into_iter().map(|event| {
        let topic = store.log.get(event.id).and_then(|entry| entry.event().extra.as_ref()?.topic.clone());
        PublicationView {
            holder: holder(state, number, store.backlog_of),
            topic: topic.unwrap_or_default(),
            event,
        }
    });
    let next = if page.is_some() { SearchPlace { store: number, page } } else { behind };
    Ok(Response::Publications { items: items.collect(), next: Some(next) })
}

/// The stores from a number on; `None` in the place of one that does not exist or belongs to a channel.
fn stores(state: &State, from: u64) -> impl Iterator<Item = (u64, Option<StoreKey>)> {
    let first = ObjectKey(from.saturating_sub(SUBSCRIPTIONS));
    let queues = state.object_index.backlogs.range(first..).map(|(object, &queue)| {
        let of_topics =
            state.objects.get(object).is_some_and(|object| Some(object.store) == state.fanout.log);
        (SUBSCRIPTIONS + object.0, of_topics.then_some(queue))
    });
    let own = [(RETAINED, state.fanout.retained), (LOG, state.fanout.log)];
    own.into_iter().chain(queues).filter(move |(number, _)| *number >= from)
}

/// A store, for people.
fn holder(state: &State, number: u64, object: Option<ObjectKey>) -> String {
    match object.and_then(|object| state.objects.get(&object)).map(|object| (&object.owner, &*object.name)) {
        None if number == RETAINED => "the store of retained publications".to_owned(),
        None => "the publication backlog of slow subscribers and peer brokers".to_owned(),
        Some((Owner::Client(client), session::OBJECT)) => format!("the MQTT session of client '{client}'"),
        Some((Owner::Client(client), name)) => format!("subscription '{name}' of client '{client}'"),
        Some((_, name)) => format!("subscription '{name}'"),
    }
}
