//! Only failures count toward the attempts of a message: each is a client's own word, or a lost connection (AK-5, AM-14).
//! What a client had prefetched when it left in order is none.

use super::{View, Violation};
use crate::client::Place;
use postroad_model::id::EventId;
use postroad_record::Place as Holder;

/// Checks the count of an event's attempts that is about to be recorded.
///
/// # Errors
/// The broken promise.
pub fn check(view: &View<'_>, holder: Holder, event: EventId, counted: u32) -> Result<(), Violation> {
    let found = match holder {
        Holder::Store(key) => view
            .ledger
            .stores
            .get(&key)
            .and_then(|store| Some(view.ledger.place_of(store, store.events.get(&event)?))),
        Holder::Object(key) => view.ledger.objects.get(&key).and_then(|object| {
            let channel = view.ledger.stores.get(&object.store)?.name.clone();
            Some((Place::Object(channel, object.owner.clone(), object.name.clone()), event))
        }),
    };
    // Of what is in memory only there are no records.
    let Some((place, item)) = found else { return Ok(()) };
    let lost = view.shadow.lost.get(&place).copied().unwrap_or(0);
    let told = view.shadow.failed.get(&(place.clone(), item)).copied().unwrap_or(0);
    if u64::from(counted) <= told + lost {
        return Ok(());
    }
    let text = format!(
        "{counted} failed attempts of item {item} of {place:?} count; clients told of {told}, and {lost} links were lost"
    );
    Err(Violation::new("attempts", text))
}
