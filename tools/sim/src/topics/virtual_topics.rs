//! Queues of virtual topics, which an operator creates and deletes. A queue gets each publication of its topic from the moment it
//! exists, once (VT-1). Nobody consumes from them, so a browse shows all that they got.

use super::Hall;
use super::play::ask;
use crate::broker::Sabotage;
use crate::check::Violation;
use crate::network::history::queue;
use postroad_engine::admin::{Page, Request, Response, Selection, StoreKind};
use postroad_model::settings::{BrokerSettings, VirtualTopicRule};
use std::collections::BTreeSet;

/// Each queue with its topic.
const QUEUES: [(&str, &str); 3] =
    [("Consumer.audit.t", "t"), ("Consumer.billing.t", "t"), ("Consumer.audit.u", "u")];

/// Makes all topics virtual.
pub(super) fn configure(settings: &mut BrokerSettings, sabotage: Sabotage) {
    settings.virtual_topics = vec![VirtualTopicRule { topic: ">".into(), ..VirtualTopicRule::default() }];
    settings.has_virtual_topics = sabotage != Sabotage::NoVirtualCopies;
}

/// Creates a queue, or checks and deletes it. No publication is in flight meanwhile.
pub(super) fn change(hall: &mut Hall) -> Result<(), Violation> {
    let (name, _) = QUEUES[hall.feature_random.index(QUEUES.len())];
    if !hall.virtual_queues.contains_key(name) {
        hall.note(|| format!("the operator creates {name}"));
        ask(hall, &queue(name))?;
        hall.virtual_queues.insert(name, hall.messages.len());
    } else if hall.feature_random.one_in(3) {
        // The response comes from a broker that runs and has no work left.
        ask(hall, &Request::Status)?;
        check(hall)?;
        hall.note(|| format!("the operator deletes {name}"));
        hall.virtual_queues.remove(name);
        let kind = StoreKind::Queue;
        ask(
            hall,
            &Request::DeleteStore { kind, name: name.into(), cascade: true, force: true, discard: true },
        )?;
    }
    Ok(())
}

/// Compares the queues of an idle broker with the publications.
pub(super) fn check(hall: &mut Hall) -> Result<(), Violation> {
    for (name, topic) in QUEUES {
        let Some(&since) = hall.virtual_queues.get(name) else { continue };
        let Some(stored) = browse(hall, name)? else { return Ok(()) };
        let is_due =
            |number: u64| number >= since && hall.publication(number).is_some_and(|it| it.topic == topic);
        let mut copies = BTreeSet::new();
        if let Some(number) = stored.into_iter().find(|number| !is_due(*number) || !copies.insert(*number)) {
            let text = format!("{name} has a copy too many of message {number}");
            return Err(Violation::new("virtual topics: once", text));
        }
        if let Some(number) =
            hall.confirmed.iter().find(|number| is_due(**number) && !copies.contains(number))
        {
            return Err(Violation::new("virtual topics: all", format!("{name} lacks message {number}")));
        }
    }
    Ok(())
}

/// The numbers of the messages in a queue; `None` if the broker is down, or an injected disk fault ends it.
fn browse(hall: &mut Hall, name: &str) -> Result<Option<Vec<u64>>, Violation> {
    let mut numbers = Vec::new();
    let mut after = None;
    loop {
        let page = Page { after, limit: usize::MAX };
        let selection = Selection::default();
        let request = Request::BrowseStore { kind: StoreKind::Queue, name: name.into(), selection, page };
        let now = hall.now;
        let Some(response) = hall.node.broker.as_mut().and_then(|broker| broker.ask(now, request)) else {
            return Ok(None);
        };
        let Ok(Response::Events { items, next }) = response else {
            return Err(Violation::new(
                "virtual topics: all",
                format!("{name} can't be browsed: {response:?}"),
            ));
        };
        for item in items {
            let number = item.message_id.as_deref().and_then(|id| id.strip_prefix('m')?.parse::<u64>().ok());
            numbers.push(number.ok_or_else(|| Violation::new("content", format!("{name} shows {item:?}")))?);
        }
        if next.is_none() {
            return Ok(Some(numbers));
        }
        after = next;
    }
}
