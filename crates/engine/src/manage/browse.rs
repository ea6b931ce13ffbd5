//! Browsing for operators, a page at a time: what a page costs does not grow with the store (OP-1, QU-2).

use super::views::Deliveries;
use crate::admin::{BodyPiece, Page, Response, Selection, StoreKind};
use crate::broker::Broker;
use crate::channel::reader::{Attempts, Pending};
use crate::client::consume::parse_selector;
use crate::client::redelivery::Tries;
use crate::manage::{objects, stores, views};
use crate::store::Store;
use crate::store::event_log::Entry;
use crate::traffic::excerpt::{Budget, single_value};
use crate::view::View;
use postroad_amqp_codec::message::ValueRef;
use postroad_model::definition::Right;
use postroad_model::id::{EventId, StoreKey};
use postroad_model::message::Message;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::RedeliverySettings;
use postroad_selector::Selector;
use std::cell::Cell;

/// Events of one page at most.
const PAGE_ITEMS: usize = 256;
/// Events that one page looks at at most.
const PAGE_LOOKS: usize = 4_096;
/// Bytes of bodies after which the page of a search ends.
const PAGE_SEARCHED: usize = 4 << 20;

/// Where a page begins: in the order of delivery, so by priority first (QU-7). Channels have one level.
#[derive(Clone, Copy)]
struct Place {
    level: u8,
    at: EventId,
}

pub(super) fn browse_store(
    broker: &Broker,
    (kind, name): (StoreKind, &str),
    selection: &Selection,
    text: Option<&str>,
    page: &Page,
    by: Option<&str>,
) -> Result<Response, Refusal> {
    let key = stores::store_key(&broker.storage.state, kind, name)?;
    browse_events(broker, key, name, selection, text, page, by)
}

/// The form of a body, and its bytes. Those of a map or a list are its AMQP encoding, in which texts are UTF-8.
fn body_of(message: &Message) -> (&'static str, &[u8]) {
    match single_value(message) {
        Some(ValueRef::Text(text)) => ("text", text.as_bytes()),
        Some(ValueRef::Binary(bytes)) => ("bytes", bytes),
        _ => ("amqp", message.body()),
    }
}

/// One message with its store and its entry. If it is on disk only, the request is repeated once it has been read.
pub(super) fn stored_message<'b>(
    broker: &'b Broker,
    (kind, name): (StoreKind, &str),
    event: EventId,
) -> Result<(StoreKey, &'b Entry, &'b Message), Refusal> {
    let key = stores::store_key(&broker.storage.state, kind, name)?;
    let Some(entry) = broker.storage.state.stores[key].log.get(event) else {
        let text = format!("there is no message {event} in '{name}': it may have been consumed");
        return Err(Refusal::new(Code::MessageNotFound, name, text));
    };
    let unread = || Refusal::new(Code::MessageDamaged, name, "failed to read the message content");
    Ok((key, entry, broker.look_at(entry.event().body).ok_or_else(unread)?))
}

/// A piece of the body of a message, or of the `whole` encoded message. The message stays where it is.
pub(super) fn body_piece(
    broker: &Broker,
    (kind, name): (StoreKind, &str),
    event: EventId,
    range: std::ops::Range<usize>,
    whole: bool,
) -> Result<Response, Refusal> {
    let (_, _, message) = stored_message(broker, (kind, name), event)?;
    let (form, body) = if whole { ("message", &message.bytes()[..]) } else { body_of(message) };
    let piece = body.get(range.start..range.end.min(body.len())).unwrap_or_default();
    Ok(Response::Body(BodyPiece { form, size: body.len(), data: message.bytes().slice_ref(piece) }))
}

/// With `text`, only messages whose body contains it. Dead letters that the principal `by` is denied are left out.
pub(crate) fn browse_events(
    broker: &Broker,
    key: StoreKey,
    name: &str,
    selection: &Selection,
    text: Option<&str>,
    page: &Page,
    by: Option<&str>,
) -> Result<Response, Refusal> {
    let filter = parse_selector(selection.filter.as_deref())?;
    let range = super::stores::selection_range(selection, name)?;
    let Some(store) = broker.storage.state.store(key) else { return Ok(nothing()) };
    let first = Place { level: store.queue().map_or(0, |queue| queue.level(u8::MAX)), at: 0 };
    let begin = begin(page, name)?.unwrap_or(first);
    let searched = Cell::new(0);
    let enough = || searched.get() > PAGE_SEARCHED || broker.storage.state.turn.have_looked_enough();
    let lacks_text = |entry: &Entry| {
        let Some(text) = text else { return false };
        let Some(message) = broker.look_at(entry.event().body) else { return true };
        let (_, body) = body_of(message);
        searched.set(searched.get() + body.len());
        !body.utf8_chunks().any(|chunk| chunk.valid().contains(text))
    };
    let screened = by.filter(|_| broker.storage.state.screens(store));
    let (entries, next) = look_through(store, range, begin, page.limit, enough, |entry| {
        if screened
            .is_some_and(|by| broker.storage.state.is_denied_letter(by, Right::Browse, store, entry.event()))
        {
            return Look::Pass;
        }
        match look_for(broker, &filter, entry) {
            Look::Take if lacks_text(entry) => Look::Pass,
            other => other,
        }
    });
    let deliveries = |entry: &Entry| match store.queue() {
        Some(queue) => Deliveries {
            under_way: entry.hold().is_out(),
            tries: Tries { failed: entry.failed(), counted: entry.counted() },
            limit: limit(&queue.settings.redelivery),
        },
        None => Deliveries::default(),
    };
    Ok(page_of(broker, store, entries, next, deliveries))
}

pub(super) fn browse_object(
    broker: &Broker,
    channel: &str,
    owner: Option<String>,
    name: &str,
    selection: &Selection,
    page: &Page,
) -> Result<Response, Refusal> {
    let key = objects::object_key(&broker.storage.state, channel, owner, name)?;
    if let Some(queue) = broker.storage.state.backlog(key).map(|queue| queue.key) {
        // The events that are not in the queue yet follow those that are.
        let response = browse_events(broker, queue, name, selection, None, page, None)?;
        let (Response::Events { items, next: None }, Some(unfilled)) =
            (&response, broker.storage.state.first_unfilled(key))
        else {
            return Ok(response);
        };
        if let Some(last) = items.last() {
            let next = Some(text(Place { level: 0, at: unfilled.max(last.id + 1) }));
            return Ok(Response::Events { items: items.clone(), next });
        }
    }
    let filter = parse_selector(selection.filter.as_deref())?;
    let (from, to) = super::stores::selection_range(selection, name)?;
    let begin = begin(page, name)?.unwrap_or(Place { level: 0, at: 0 });
    let enough = || broker.storage.state.turn.have_looked_enough();
    let Some(object) = broker.storage.state.objects.get(&key) else { return Ok(nothing()) };
    let (Some(store), Some(reader)) =
        (broker.storage.state.store(object.store), broker.storage.state.readers.get(object.reader))
    else {
        return Ok(nothing());
    };
    let from = from.max(reader.lowest_need().unwrap_or(u64::MAX));
    let (entries, next) = look_through(store, (from, to), begin, page.limit, enough, |entry| {
        if broker.storage.state.is_pending_for(object.reader, entry.event().id) {
            look_for(broker, &filter, entry)
        } else {
            Look::Pass
        }
    });
    let deliveries = |entry: &Entry| {
        let Attempts { failed, counted, .. } =
            reader.attempts.get(&entry.event().id).copied().unwrap_or_default();
        Deliveries {
            under_way: matches!(
                reader.pending().get(&entry.event().id),
                Some(Pending::Delivered(_) | Pending::Enlisted)
            ),
            tries: Tries { failed, counted },
            limit: limit(&object.settings.redelivery),
        }
    };
    Ok(page_of(broker, store, entries, next, deliveries))
}

/// The views of these events, as far as there is room for them in a page.
fn page_of(
    broker: &Broker,
    store: &Store,
    entries: Vec<&Entry>,
    mut next: Option<Place>,
    deliveries: impl Fn(&Entry) -> Deliveries,
) -> Response {
    let (mut items, mut budget) = (Vec::new(), Budget::page());
    for entry in entries {
        if budget.is_spent() {
            let level = store.level_of(entry.event());
            next = Some(Place { level, at: entry.event().id });
            break;
        }
        let view = views::event_view(broker, store, entry, &deliveries(entry));
        budget.spend(view.bytes(), view.size);
        items.push(view);
    }
    Response::Events { items, next: next.map(text) }
}

/// Whether an event is to be shown. One whose message must be read first ends the page, unless this is the first try:
/// then the request is carried out again with it.
fn look_for(broker: &Broker, filter: &Option<Selector>, entry: &Entry) -> Look {
    let message = broker.look_at(entry.event().body);
    match (message, filter) {
        (None, _) if broker.is_page_over(entry.event().body) => Look::Stop,
        (Some(message), Some(filter))
            if !broker.storage.state.turn.passes(filter, &View::new(message, entry.event())) =>
        {
            Look::Pass
        }
        _ => Look::Take,
    }
}

/// Decision about an event that a page looks at.
enum Look {
    Take,
    Pass,
    /// The next page begins here.
    Stop,
}

/// Up to a page of events of a store between two ids, in the order of delivery, and where the next page begins.
fn look_through(
    store: &Store,
    (from, to): (EventId, EventId),
    begin: Place,
    limit: usize,
    enough: impl Fn() -> bool,
    judge: impl Fn(&Entry) -> Look,
) -> (Vec<&Entry>, Option<Place>) {
    let limit = limit.clamp(1, PAGE_ITEMS);
    let (mut entries, mut looks) = (Vec::new(), 0);
    let Place { mut level, mut at } = begin;
    at = at.max(from);
    loop {
        let used = store.queue().is_none_or(|queue| queue.has_level(level));
        while let Some(entry) = store.log.first_from(at).filter(|entry| used && entry.event().id <= to) {
            if entries.len() == limit || looks == PAGE_LOOKS {
                return (entries, Some(Place { level, at }));
            }
            let here = store.queue().is_none_or(|queue| queue.level_of(entry.event()) == level);
            match if here { judge(entry) } else { Look::Pass } {
                Look::Take => entries.push(entry),
                Look::Pass => {}
                Look::Stop => return (entries, Some(Place { level, at })),
            }
            at = entry.event().id + 1;
            looks += 1;
            if enough() {
                return (entries, Some(Place { level, at }));
            }
        }
        let Some(lower) = level.checked_sub(1) else { return (entries, None) };
        (level, at) = (lower, from);
    }
}

/// Attempts after which an event is a dead letter.
fn limit(settings: &RedeliverySettings) -> Option<u32> {
    u32::try_from(settings.max_delivery_attempts).ok()
}

/// A page's cursor, as an earlier page gave it.
fn begin(page: &Page, object: &str) -> Result<Option<Place>, Refusal> {
    let Some(after) = &page.after else { return Ok(None) };
    let parts = after.split_once('-');
    let place =
        parts.and_then(|(level, at)| Some(Place { level: level.parse().ok()?, at: at.parse().ok()? }));
    match place.filter(|place| place.level <= 9) {
        Some(place) => Ok(Some(place)),
        None => {
            let text =
                "invalid cursor: use the 'next' value of the previous page, or browse from the beginning";
            Err(Refusal::new(Code::BadValue, object, text))
        }
    }
}

fn text(place: Place) -> String {
    format!("{}-{}", place.level, place.at)
}

const fn nothing() -> Response {
    Response::Events { items: Vec::new(), next: None }
}
