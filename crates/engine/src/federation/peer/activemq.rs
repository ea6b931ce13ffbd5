//! Links to ActiveMQ: duplicate detection and stored subscriptions (docs/adr/0012).
//!
//! ActiveMQ remembers no numbers of flows, and sends again what was not answered. So the broker remembers digests of the messages
//! that it took. ActiveMQ also tells of a durable subscription only while its client is there, so the broker remembers those, too.

use crate::broker::Broker;
use crate::command::{ConnId, Neighbour};
use crate::effect::Effect;
use crate::federation::Federation;
use crate::federation::peer::connection::{Concern, Link};
use crate::federation::publication::remote_subscribers;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::role::Role;
use postroad_engine_api::foreign::ForeignNews;
use postroad_model::id::{BrokerId, StoreKey, digest};
use postroad_model::message::Incoming;
use postroad_model::transit::{Carried, ForeignSubscription};
use postroad_network::{Value, Wanted, temporary_key};
use postroad_record::{Record, StoredEvent};
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// Digests that are remembered of each source.
const DIGESTS: usize = 65_536;
/// Digests in one record of a checkpoint.
const PER_RECORD: usize = 4_096;

/// The memory of ActiveMQ's messages and subscriptions.
#[derive(Debug, Default)]
pub(crate) struct ActiveMqPeers {
    /// The network has had an ActiveMQ broker since this start.
    pub(crate) is_near: bool,
    /// The digests on disk by their source, oldest first.
    taken: TrackedMap<String, VecDeque<u64>>,
    /// The digests that are not on disk.
    seen: VecDeque<u64>,
    /// Both kinds.
    known: BTreeSet<u64>,
    /// The path to each durable subscription, by neighbour, filter and owner.
    subscriptions: TrackedMap<(String, String, String), Vec<String>>,
}

fn remember(latest: &mut VecDeque<u64>, known: &mut BTreeSet<u64>, digest: u64) {
    latest.push_back(digest);
    known.insert(digest);
    if latest.len() > DIGESTS
        && let Some(oldest) = latest.pop_front()
    {
        known.remove(&oldest);
    }
}

impl ActiveMqPeers {
    /// Whether a message with this digest was taken.
    pub(crate) fn has(&self, digest: u64) -> bool {
        self.known.contains(&digest)
    }

    /// Applies [`Record::ForeignTaken`].
    pub(crate) fn apply_taken(&mut self, source: String, digests: &[u64]) {
        let latest = self.taken.entry(source).or_default();
        digests.iter().for_each(|digest| remember(latest, &mut self.known, *digest));
    }

    /// Applies [`Record::ForeignSubscribed`].
    pub(crate) fn apply_subscribed(
        &mut self,
        neighbour: String,
        subscription: ForeignSubscription,
        exists: bool,
    ) {
        let key = (neighbour, subscription.filter, subscription.owner);
        if exists {
            self.subscriptions.insert(key, subscription.behind);
        } else {
            self.subscriptions.remove(&key);
        }
    }

    /// Whether a neighbour has a durable subscription with this filter.
    pub(crate) fn keeps(&self, neighbour: &str, filter: &str) -> bool {
        let first =
            || self.subscriptions.range((neighbour.to_owned(), filter.to_owned(), String::new())..).next();
        !self.subscriptions.is_empty()
            && first().is_some_and(|((of, its, _), _)| of == neighbour && its == filter)
    }

    fn subscriptions_of(&self, neighbour: &str) -> Vec<ForeignSubscription> {
        let all = self.subscriptions.iter().filter(|((of, ..), _)| of == neighbour);
        all.map(|((_, filter, owner), behind)| ForeignSubscription {
            filter: filter.clone(),
            owner: owner.clone(),
            behind: behind.clone(),
        })
        .collect()
    }

    /// For a checkpoint.
    pub(crate) fn visit(&self, sink: &mut Sink<'_>) {
        sink.each(&self.taken, |source, latest, visit| {
            for digests in Vec::from_iter(latest.iter().copied()).chunks(PER_RECORD) {
                visit(Record::ForeignTaken { source: source.clone(), digests: digests.to_vec() });
            }
        });
        sink.each(&self.subscriptions, |key, behind, visit| {
            let (neighbour, filter, owner) = key.clone();
            let subscription = Box::new(ForeignSubscription { filter, owner, behind: behind.clone() });
            visit(Record::ForeignSubscribed { neighbour, subscription, exists: true });
        });
    }
}

impl Link {
    /// Whether its neighbour is ActiveMQ, or was at the last meeting.
    pub(crate) fn is_foreign(&self) -> bool {
        self.peer().or_else(|| Some(self.met.as_ref()?.1)).is_some_and(BrokerId::is_foreign)
    }
}

impl Federation {
    /// Whether a publication has been at the ActiveMQ neighbour of this name.
    pub(in crate::federation) fn has_been_at_foreign(&self, neighbour: &str, event: &StoredEvent) -> bool {
        let transit = event
            .extra
            .as_ref()
            .and_then(|extra| extra.transit.as_ref())
            .filter(|_| self.peers.activemq.is_near);
        transit.is_some_and(|transit| {
            let mut peers = self
                .peers
                .links
                .values()
                .filter(|link| link.neighbour_name() == Some(neighbour))
                .filter_map(Link::peer);
            peers.any(|peer| transit.path.iter().any(|passed| passed.is_same_site(peer)))
        })
    }
}

/// A neighbour of either make is about to be connected.
pub(crate) fn meet(storage: &mut Storage, conn: ConnId, neighbour: &Neighbour) {
    let (federation, name) = (&storage.state.federation, &neighbour.hello.name);
    if neighbour.hello.id.is_foreign() {
        // Its id changes with each of its starts, and its flows with each connection.
        let over = federation
            .flows
            .inflows
            .values()
            .filter(|inflow| inflow.peer.is_foreign() && federation.peers.conn_to(inflow.peer).is_none());
        let over: Vec<_> = over.map(|inflow| Record::InflowEnded { inflow: inflow.key }).collect();
        over.into_iter().for_each(|record| storage.record(record, true));
        let subscriptions = storage.state.federation.peers.activemq.subscriptions_of(name);
        storage.work.emit(storage.work.latest_step(), Effect::ForeignSubscriptions { conn, subscriptions });
        return note_near(&mut storage.state);
    }
    // A Postroad broker that takes the place of ActiveMQ knows no flow. That is no restore from an old copy.
    let mut met = federation
        .peers
        .links
        .values()
        .filter_map(|link| link.met.as_ref())
        .filter(|(met, _)| met == name)
        .peekable();
    let was_foreign = met.peek().is_some() && met.all(|(_, id)| id.is_foreign());
    let outflows = &federation.flows.outflows;
    let flows =
        outflows.values().filter(|flow| was_foreign && *flow.to == **name && flow.attachment.is_none());
    let anew: Vec<_> = flows.map(|flow| Record::Answered { flow: flow.key, stored: 0 }).collect();
    anew.into_iter().for_each(|record| storage.record(record, true));
    end_subscriptions(storage, name);
}

/// The network has an ActiveMQ broker. Its programs answer only to temporary destinations of which they were told.
pub(crate) fn note_near(state: &mut State) {
    if !std::mem::replace(&mut state.federation.peers.activemq.is_near, true) {
        let all: Vec<StoreKey> =
            state.all_stores().filter(|store| store.owner.is_some()).map(|store| store.key).collect();
        all.into_iter().for_each(|store| tell_temporary(state, store, true));
    }
}

/// A store was made, or is deleted.
pub(crate) fn on_temporary_changed(storage: &mut Storage, store: StoreKey, exists: bool) {
    if storage.state.federation.peers.activemq.is_near {
        tell_temporary(&mut storage.state, store, exists);
        storage.work.schedule(Task::Talk);
    }
}

fn tell_temporary(state: &mut State, store: StoreKey, exists: bool) {
    let store = &state.stores[store];
    if let (Role::Temporary { name }, Some(network)) =
        (store.role(), state.federation.routing.network.as_mut())
    {
        let value = exists.then(|| Value::Wanted(Wanted::new(1, [])));
        network.set(temporary_key(name, !store.is_queue()), value, state.now.mono);
    }
}

/// Writes that a durable subscription of a neighbour exists or has ended.
pub(crate) fn note_subscription(
    storage: &mut Storage,
    neighbour: &str,
    subscription: ForeignSubscription,
    exists: bool,
) {
    storage.state.federation.publications.remote.look_at(subscription.filter.as_str().into());
    storage.work.schedule(Task::Talk);
    storage.record(
        Record::ForeignSubscribed {
            neighbour: neighbour.to_owned(),
            subscription: Box::new(subscription),
            exists,
        },
        true,
    );
}

/// Takes the news of a link's adapter.
pub(crate) fn hear(broker: &mut Broker, conn: ConnId, news: ForeignNews) {
    let federation = &mut broker.storage.state.federation;
    let Some(link) = federation.peers.conns.get(&conn).and_then(|key| federation.peers.links.get_mut(key))
    else {
        return;
    };
    let (name, neighbour) = (Arc::clone(&link.name), link.neighbour_name().unwrap_or_default().to_owned());
    match news {
        ForeignNews::Terms { limits, hop_priority } => {
            link.terms = Some((limits, hop_priority));
            broker.storage.state.tell_link(&name);
        }
        ForeignNews::Warning(warning) => link.note(Concern::ActiveMq, warning),
        ForeignNews::Subscription { subscription, exists } => {
            note_subscription(&mut broker.storage, &neighbour, subscription, exists);
        }
    }
}

/// The digest of a publication whose id a client of OpenWire has made. Each link to ActiveMQ gives a copy another origin.
pub(crate) fn digest_of_publication(message: &Incoming, carried: &Carried) -> Option<u64> {
    let (id, topic) = message.message_id.as_ref().zip(carried.topic.as_ref())?;
    let is_number = |part: &&str| part.parse::<i64>().is_ok();
    let is_unique =
        id.rsplit(':').take_while(is_number).count() >= 3 && message.message.is_single_of_openwire();
    is_unique.then(|| digest(&[id.as_bytes(), topic.as_bytes()]))
}

/// The source of the digests of a neighbour's messages. Only a broker with a link to ActiveMQ writes digests down.
pub(crate) fn source_of(state: &State, conn: ConnId) -> Option<String> {
    let is_written = state.federation.peers.links.values().any(Link::is_foreign);
    let peers = &state.federation.peers;
    peers.of_conn(conn).and_then(Link::neighbour_name).filter(|_| is_written).map(str::to_owned)
}

/// Adds a digest to the step that stores its message.
pub(crate) fn note_taken(storage: &mut Storage, source: Option<String>, digest: u64, is_stored: bool) {
    let foreign = &mut storage.state.federation.peers.activemq;
    match source.filter(|_| is_stored) {
        Some(source) => storage.record(Record::ForeignTaken { source, digests: vec![digest] }, true),
        None => remember(&mut foreign.seen, &mut foreign.known, digest),
    }
}

/// A neighbour is gone for good, or is ActiveMQ no more; whether it had durable subscriptions.
pub(crate) fn end_subscriptions(storage: &mut Storage, neighbour: &str) -> bool {
    let all = storage.state.federation.peers.activemq.subscriptions_of(neighbour);
    let had_some = !all.is_empty();
    all.into_iter().for_each(|subscription| note_subscription(storage, neighbour, subscription, false));
    had_some
}

/// A link is about to be deleted. With the last one to ActiveMQ, publications wait for its subscribers no more.
pub(crate) fn note_deleted(storage: &mut Storage, link: &str) {
    let federation = &storage.state.federation;
    let neighbour = federation.peers.named(link).and_then(Link::neighbour_name).map(str::to_owned);
    let is_last =
        |name: &String| federation.peers.links.values().filter(|link| link.leads_to(name)).count() == 1;
    if let Some(neighbour) = neighbour.filter(is_last)
        && end_subscriptions(storage, &neighbour)
    {
        remote_subscribers::end_ways_of(storage, &neighbour);
    }
}
