//! Figures for which the engine may have to read messages. They are fetched only when metrics are asked for, and once a round
//! at most, however many scrape.

use super::{AT_ONCE, Statistics};
use crate::handoff::admin::{AdminError, AdminHandle};
use postroad_api::{InterestedView, ObjectView, ask};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The costly figures of one round.
#[derive(Debug, Default)]
pub(crate) struct Details {
    pub(crate) objects: Vec<ObjectView>,
    /// Channels, each with a neighbour.
    pub(crate) interest: Vec<(String, InterestedView)>,
    /// Messages that match no consumer, by queue.
    pub(crate) stranded: BTreeMap<Arc<str>, u64>,
}

impl Statistics {
    /// The details of the present round.
    pub(crate) async fn details(&self, admin: &AdminHandle) -> Result<Arc<Details>, AdminError> {
        let _alone = self.fetching.lock().await;
        let queues: Vec<Arc<str>> = {
            let table = self.table();
            if let Some(details) = &table.details {
                return Ok(Arc::clone(details));
            }
            let counts = table.stores().map(|store| &store.count);
            let waiting = counts.filter(|count| count.consumers > 0 && count.depth > count.in_delivery);
            waiting.map(|count| Arc::clone(&count.name)).collect()
        };
        let mut stranded = BTreeMap::new();
        for names in queues.chunks(AT_ONCE) {
            let counts = admin.ask(ask::count_stranded(names.to_vec())).await?;
            stranded.extend(names.iter().cloned().zip(counts));
        }
        let objects = admin.ask(ask::list_objects(None)).await?;
        let details = Arc::new(Details { objects, interest: all_interest(admin).await?, stranded });
        self.table().details = Some(Arc::clone(&details));
        Ok(details)
    }
}

/// Every channel that has to do with neighbours' subscribers, with each of these neighbours.
async fn all_interest(admin: &AdminHandle) -> Result<Vec<(String, InterestedView)>, AdminError> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let items = admin.ask(ask::list_interest(after, AT_ONCE)).await?;
        let is_last = items.len() < AT_ONCE;
        after = items.last().map(|view| view.channel.clone());
        for view in items {
            all.extend(view.neighbours.into_iter().map(|neighbour| (view.channel.clone(), neighbour)));
        }
        if is_last {
            return Ok(all);
        }
    }
}
