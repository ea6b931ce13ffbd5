//! Composite consumers: one consumer of several destinations, or of all queues that match a wildcard (DIA-2, DIA-3, OW-19).
//!
//! The client has one key, one credit and one sequence of delivery numbers. At each destination the composite has a *part*: an
//! ordinary [`Consumer`](super::consumer::Consumer) whose key the client never sees. Selectors, priorities, groups, permissions and
//! demand at other brokers therefore work per destination, as for any consumer.
//!
//! The composite's own key is reserved among the consumers, but finds none. Commands reach this module only after that lookup has
//! failed, so ordinary consumers don't pay for it.
//!
//! - `parts`: attaches and removes parts, and follows new queues;
//! - `turns`: decides which part uses the credit next;
//! - `outcomes`: passes settlements on to the parts.

mod credit;
pub(crate) mod outcomes;
pub(crate) mod parts;
pub(crate) mod turns;

use crate::command::{ConnId, ConsumerKey, ConsumerSpec, LinkNo};
use crate::effect::{DeliverySource, Step};
use credit::SharedCredit;
use postroad_engine_api::Watch;
use postroad_model::id::StoreKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The composite consumers of all connections.
#[derive(Debug, Default)]
pub(crate) struct Composites {
    all: BTreeMap<ConsumerKey, Composite>,
    by_conn: BTreeSet<(ConnId, ConsumerKey)>,
}

#[derive(Debug)]
struct Composite {
    conn: ConnId,
    link: LinkNo,
    /// The options of each part. Its source is replaced.
    spec: ConsumerSpec,
    /// The queue wildcards, each with its position in the client's list.
    wildcards: Vec<(usize, Watch)>,
    parts: BTreeSet<ConsumerKey>,
    /// The stores that have a part. A wildcard attaches no second one.
    stores: BTreeSet<StoreKey>,
    credit: Arc<SharedCredit>,
    /// The client's credit: deliveries that it accepts, counted from the attach.
    limit: u64,
    /// The client waits for `Drained`.
    drain: bool,
    /// The part of each unsettled delivery. An entry outlives its part, so that a transaction can't commit a delivery that has
    /// returned to its queue.
    unsettled: BTreeMap<u64, ConsumerKey>,
    /// The latest step that one of its deliveries waits for.
    after: Step,
    turns: turns::Turns,
    /// The connection is lost, and a delivery in a transaction counts as the failed attempt (AK-5).
    is_blamed: bool,
}

/// The state of a consumer that is a part of a composite.
#[derive(Debug)]
pub(crate) struct Part {
    composite: ConsumerKey,
    credit: Arc<SharedCredit>,
    source: Arc<DeliverySource>,
    /// A wildcard has found its queue. The composite goes on without such a part.
    is_matched: bool,
    /// It is among the parts that wait for a turn.
    is_waiting: bool,
}

impl Part {
    /// Deliveries that the composite may be sent now.
    pub(crate) fn window(&self) -> u64 {
        self.credit.window()
    }

    /// Uses one credit of the composite, and returns the number of the delivery.
    pub(crate) fn take_credit(&self) -> u64 {
        self.credit.take()
    }

    /// The destination, as its deliveries name it.
    pub(crate) fn source(&self) -> Arc<DeliverySource> {
        Arc::clone(&self.source)
    }
}

impl Composites {
    /// The parts of a composite consumer; none for any other consumer.
    pub(crate) fn parts_of(&self, key: ConsumerKey) -> impl Iterator<Item = ConsumerKey> {
        self.all.get(&key).into_iter().flat_map(|it| it.parts.iter().copied())
    }

    /// The connection and the link of a composite. `None` for any other key.
    pub(crate) fn link_of(&self, key: ConsumerKey) -> Option<(ConnId, LinkNo)> {
        self.all.get(&key).map(|composite| (composite.conn, composite.link))
    }

    /// Each queue wildcard, with the connection of its consumer.
    pub(crate) fn wildcards(&self) -> impl Iterator<Item = (ConnId, &str)> {
        self.all
            .values()
            .flat_map(|it| it.wildcards.iter().map(|(_, watch)| (it.conn, watch.pattern.as_str())))
    }

    fn of_conn(&self, conn: ConnId) -> Vec<ConsumerKey> {
        let lowest = ConsumerKey { index: 0, generation: 0 };
        let from = self.by_conn.range((conn, lowest)..);
        from.take_while(|(of, _)| *of == conn).map(|(_, key)| *key).collect()
    }
}
