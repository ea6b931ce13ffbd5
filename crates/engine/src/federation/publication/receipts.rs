//! Receipts: a broker asks another one which of the publications that it keeps for it have arrived, and repeats the others.
//!
//! A question goes from neighbour to neighbour on the shortest way, and its receipt comes back on the same one. Nobody in between
//! remembers either: a question without a receipt is asked again.

use crate::broker::Broker;
use crate::command::ConnId;
use crate::federation::flow::joins;
use crate::federation::peer::connection;
use crate::federation::publication::order::resends::Resend;
use crate::federation::publication::order::{barriers, floor, holds, resends};
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::{channel_mode, custody, forward, mode_change, order, rebuilt_broker};
use crate::federation::routing::gossip::send_control;
use crate::federation::routing::known_links;
use crate::federation::routing::offline_rosters;
use crate::federation::routing::offline_rosters::Word;
use crate::message::transit::topic_of;
use crate::scheduler::Task;
use crate::state::State;
use crate::storage::Storage;
use crate::store::dead_letter::Cause;
use crate::store::origins::Verdict;
use crate::store::role;
use crate::store::role::REPEAT_QUEUE;
use crate::topic::settings;
use postroad_model::id::{BrokerId, EventId, Origin, StoreKey, StoreUid};
use postroad_model::refusal::Code;
use postroad_network::{Control, Key};
use postroad_record::{Component, Removal};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Publications in one question: after a receipt for none, and at most.
const BATCH: (usize, usize) = (256, 4_096);
/// Bytes of topics in one question. JSON may take six times as many.
const TOPIC_BYTES: usize = 64 * 1024;
/// Repeated publications that may wait for one neighbour before the next question is asked.
const WINDOW: u64 = 4_096;
/// Milliseconds after which a question is asked again.
const ASK_AGAIN_MS: u64 = 5_000;
/// Milliseconds for which the oldest publication may be missing behind a backlog on its way.
const BEHIND_MS: u64 = 30_000;
/// Brokers that a question passes at most.
pub(crate) const MAX_PATH: usize = 255;

/// Which of some publications does a broker have?
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Question {
    to: BrokerId,
    number: u64,
    /// The brokers that it has passed, from the one that asks.
    path: Vec<BrokerId>,
    /// Names in the network. One is empty from where its own route differs.
    topics: Vec<String>,
    /// The places in `topics` of those that can't reach the broker.
    barred: BTreeSet<usize>,
    /// The places in `topics` of those whose publications have the mark of `mode_change`. A topic may be there with and without.
    /// Its name moves here where its route differs. That discloses nothing: it is a filter that the receiver has announced.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    named: BTreeMap<usize, String>,
    stores: Vec<StoreUid>,
    /// The publications: the places of their topic and of their origin store, the first event id there, and how many follow in a row.
    runs: Vec<(usize, usize, EventId, u16)>,
    /// The places of the publications that were meant for a retired broker.
    redirected: BTreeSet<usize>,
    /// Publications wait for a link on the way.
    behind: bool,
    /// The resent publications among them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    resent: Option<Resent>,
}

/// The state of the publications that the asking broker has resent and still keeps.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Resent {
    /// They are among the first so many publications of the question.
    #[serde(skip_serializing_if = "is_zero")]
    count: usize,
    /// The places of those that have a join's barrier.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    joined: BTreeSet<usize>,
    /// The places of those that have ended on the way, or at their broker.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    ended: BTreeSet<usize>,
    /// Some may still be on the way.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    under_way: bool,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The answer to a [`Question`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Receipt {
    to: BrokerId,
    number: u64,
    /// The brokers that it has yet to pass, the next one last.
    path: Vec<BrokerId>,
    /// The publications that are missing, by their places in the question: the first, and how many follow in a row.
    lacks: Vec<(usize, usize)>,
    /// Likewise those that can't reach its subscribers: no open way lets them pass, or they are redirected and it has had them before.
    barred: Vec<(usize, usize)>,
    behind: bool,
    /// A broker on the way gives no receipts, so nobody knows what is missing.
    blind: bool,
    /// Whether resent publications may still be on the way. Absent if the receipt is `blind`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    is_resending: Option<bool>,
}

/// The answer of a broker about one publication.
enum Arrival {
    /// It has not arrived, though a subscriber here may want it.
    Lacking,
    /// It came over the ways, perhaps before some of today's subscriptions were made; or nobody wants it.
    Earlier,
    Repeated,
}

/// A question without a receipt.
#[derive(Debug)]
struct Open {
    number: u64,
    conn: ConnId,
    /// The neighbour that was asked. It may answer over another link.
    next: BrokerId,
    to: BrokerId,
    ids: Vec<EventId>,
    at: u64,
    /// The version of the links for which the question has skipped publications.
    version: u64,
}

/// How far the publications for one broker are settled.
#[derive(Debug, Default)]
struct Progress {
    open: Option<Open>,
    /// The last publication at the two latest ticks. The ways had time to bring those up to the first.
    ripe: (EventId, EventId),
    /// Missing publications up to this one are repeated without waiting.
    repeat_up_to: EventId,
    /// Missing publications up to this one have been resent, and may still be kept.
    resent_up_to: EventId,
    /// The oldest missing publication, and since when it is that.
    missing: (EventId, u64),
    /// The latest receipt settled nothing, or all that was ripe: the next question waits for a tick.
    rests: bool,
    /// The latest receipt left publications missing, so the next question is short.
    is_slow: bool,
    /// No way led to the broker at the latest tick.
    is_away: bool,
    /// The ways have not been cut since the oldest publication was kept.
    is_unbroken: bool,
    /// A broker that was set up anew wants no publication up to this one, as long as the rosters have this count of changes.
    unwanted: (EventId, u64),
    /// The publications up to this one wait for links that are down, as long as the links have this version. Questions skip them.
    unroutable: (EventId, u64),
}

/// The progress of each broker for which publications are kept.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    all: BTreeMap<BrokerId, Progress>,
    last_number: u64,
}

impl Receipts {
    /// The ways may have lost publications that wait for a broker.
    pub(crate) fn note_cut(&mut self, broker: BrokerId) {
        self.all.entry(broker).and_modify(|progress| progress.is_unbroken = false);
    }

    /// The last link is deleted, and with it the ticks that would notice that all brokers are away.
    pub(crate) fn note_no_links(&mut self) {
        for progress in self.all.values_mut() {
            *progress = Progress { is_away: true, rests: true, ..Progress::default() };
        }
    }

    /// Whether no way to a broker is known.
    pub(crate) fn is_away(&self, broker: BrokerId) -> bool {
        self.all.get(&broker).is_none_or(|progress| progress.is_away)
    }

    /// A broker waits for publications up to `last`, so the next question does not wait for a tick.
    pub(crate) fn ask_now(&mut self, broker: BrokerId, last: EventId) {
        let progress = self.all.entry(broker).or_default();
        (progress.ripe, progress.rests) = ((last, last), false);
    }

    /// A neighbour has repeated a publication, which goes on as soon as possible.
    pub(crate) fn note_repeated(&mut self, broker: BrokerId, id: EventId) {
        let progress = self.all.entry(broker).or_default();
        (progress.repeat_up_to, progress.rests) = (id, false);
    }
}

impl Question {
    fn add(&mut self, topic: usize, origin: Origin) {
        let store = self.stores.iter().rposition(|store| *store == origin.store).unwrap_or_else(|| {
            self.stores.push(origin.store);
            self.stores.len() - 1
        });
        match self.runs.last_mut() {
            Some((of, at, first, count))
                if (*of, *at, first.checked_add(u64::from(*count))) == (topic, store, Some(origin.event)) =>
            {
                *count += 1;
            }
            _ => self.runs.push((topic, store, origin.event, 1)),
        }
    }

    /// The publications, each with the place of its topic; `None` for one that a neighbour has named wrongly.
    fn publications(&self) -> impl Iterator<Item = Option<(usize, Origin)>> {
        let each = self.runs.iter().flat_map(move |&(topic, store, first, count)| {
            (0..count).map(move |n| {
                let origin = Origin { store: *self.stores.get(store)?, event: first.checked_add(n.into())? };
                (topic < self.topics.len()).then_some((topic, origin))
            })
        });
        each.take(BATCH.1)
    }

    /// Notes the resent publications that have ended at this broker.
    fn note_ended(&mut self, state: &State) {
        let Some(mut resent) = self.resent.take() else { return };
        let entry = self.path.first().copied().unwrap_or(BrokerId(state.broker_id));
        for (at, publication) in self.publications().enumerate().take(resent.count) {
            let resend = |origin| Resend::new(origin, entry, self.to, resent.joined.contains(&at));
            if publication.is_some_and(|(_, origin)| resend(origin).has_ended(state)) {
                resent.ended.insert(at);
            }
        }
        self.resent = Some(resent);
    }

    /// The receipt, by what `lacks` says of each publication that is not barred.
    fn receipt(self, blind: bool, arrival: impl Fn(&str, Option<&String>, Origin) -> Arrival) -> Receipt {
        let (mut missing, mut barred) = (Vec::new(), Vec::new());
        for (at, publication) in self.publications().enumerate() {
            let runs: &mut Vec<(usize, usize)> = match publication {
                Some((topic, _)) if self.barred.contains(&topic) => &mut barred,
                Some(_) if self.resent.as_ref().is_some_and(|it| it.ended.contains(&at)) => continue,
                Some((topic, origin)) => match arrival(&self.topics[topic], self.named.get(&topic), origin) {
                    Arrival::Lacking => &mut missing,
                    Arrival::Earlier if self.redirected.contains(&at) => &mut barred,
                    Arrival::Earlier | Arrival::Repeated => continue,
                },
                None => &mut missing,
            };
            match runs.last_mut() {
                Some((first, count)) if *first + *count == at => *count += 1,
                _ => runs.push((at, 1)),
            }
        }
        Receipt {
            to: self.to,
            number: self.number,
            path: self.path,
            lacks: missing,
            barred,
            behind: self.behind,
            blind,
            is_resending: self.resent.filter(|_| !blind).map(|it| it.under_way),
        }
    }
}

/// The connection and the neighbour on the shortest way to a broker, for a topic or for anything.
pub(crate) fn next_towards(
    state: &mut State,
    broker: BrokerId,
    passed: &[BrokerId],
    topic: Option<&str>,
) -> Option<(ConnId, BrokerId, String)> {
    let key = topic.map(|topic| Key::Topic(topic.into()));
    let network = state.federation.routing.network.as_mut()?;
    let link = match network.next_hop(broker, passed, key.as_ref(), 0) {
        Some(next) => state.federation.sending_link(next)?,
        None if network.name(broker).is_none() => state.federation.default_link()?,
        None => return None,
    };
    Some((link.conn?, link.peer()?, link.neighbour_name()?.to_owned()))
}

/// Whether publications are kept for a reachable broker, whose receipt will release them.
pub(crate) fn are_awaited(state: &mut State) -> bool {
    let kept = custody::kept_queues(state);
    kept.into_iter().any(|(broker, queue)| !state.stores[queue].log.is_empty() && reaches(state, broker))
}

/// Whether messages can go from here to a broker now.
fn reaches(state: &mut State, broker: BrokerId) -> bool {
    next_towards(state, broker, &[], None).is_some()
}

/// The neighbour that takes a topic towards a broker; `None` if a scope, a link or a right bars it.
fn next_for_topic(state: &mut State, broker: BrokerId, topic: &str) -> Option<String> {
    let (.., neighbour) = next_towards(state, broker, &[], Some(topic))?;
    let here = state.federation.publications.local.inward(topic);
    (settings::goes_abroad(state, &here) && forward::lets_topic_pass(state, &neighbour, &here))
        .then_some(neighbour)
}

/// Whether a topic may go to a broker, but only over links that are down.
fn awaits_route(state: &mut State, broker: BrokerId, topic: &str) -> bool {
    known_links::is_route_down(state, broker, topic)
        && settings::goes_abroad(state, &state.federation.publications.local.inward(topic))
}

/// Whether and how a publication has arrived. Its topic is empty if it is not known.
fn arrival_of(
    state: &State,
    asker: BrokerId,
    topic: &str,
    named: Option<&String>,
    origin: Origin,
) -> Arrival {
    let is_repeated = Mark::Repeated.is_set_here(state, origin);
    let (here, origin) = (
        state.federation.publications.local.inward(topic),
        rebuilt_broker::late_origin(state, origin).unwrap_or(origin),
    );
    let channel_of = |name: &str| state.channels.get(name).and_then(|key| state.store(*key));
    let named = named.map(|moved| if topic.is_empty() { moved } else { topic });
    let marked = named.and_then(|name| channel_of(&state.federation.publications.local.inward(name)));
    if marked.is_some_and(|channel| mode_change::is_owed(state, channel, origin)) {
        return Arrival::Lacking;
    }
    let channel = channel_of(&here).filter(|channel| channel_mode::takes_publications(state, channel));
    let is_wanted = topic.is_empty() || channel.is_some() || state.fanout.may_match(&here);
    let is_in_channel = channel.is_some_and(|channel| channel.origins.judge(origin) == Verdict::Duplicate);
    let has_arrived = state.has_publication(origin) || holds::is_held(state, asker, origin);
    if is_wanted && !has_arrived && (!is_in_channel || state.fanout.may_match(&here)) {
        Arrival::Lacking
    } else if is_repeated {
        Arrival::Repeated
    } else {
        Arrival::Earlier
    }
}

/// A neighbour asks about publications, for itself or for a broker behind it.
pub(crate) fn hear_about_publications(storage: &mut Storage, conn: ConnId, mut question: Question) {
    let peer = storage.state.federation.peers.of_conn(conn).and_then(connection::Link::peer);
    if question.path.last() != peer.as_ref()
        || question.path.len() > MAX_PATH
        || question.topics.len() > BATCH.1
    {
        return;
    }
    for (at, topic) in question.topics.iter().enumerate().filter(|(_, topic)| !topic.is_empty()) {
        // Such a publication is a dead letter here already.
        if !storage.state.may_bring_topic(conn, topic) {
            question.barred.insert(at);
        }
    }
    let receipt =
        if question.to == BrokerId(storage.state.broker_id) {
            let Some(&asker) = question.path.first() else { return };
            question.note_ended(&storage.state);
            Some(question.receipt(false, |topic, named, origin| {
                arrival_of(&storage.state, asker, topic, named, origin)
            }))
        } else {
            pass_question(storage, question)
        };
    if let Some(receipt) = receipt {
        pass_receipt(storage, receipt);
    }
}

/// Sends a question to the next broker on its way. If that gives no receipts, this one answers in its place.
fn pass_question(storage: &mut Storage, mut question: Question) -> Option<Receipt> {
    let state = &mut storage.state;
    let (conn, next, neighbour) = next_towards(state, question.to, &question.path, None)?;
    for (at, topic) in question.topics.iter_mut().enumerate().filter(|(_, topic)| !topic.is_empty()) {
        let route = next_for_topic(state, question.to, topic);
        if route.is_none() && !awaits_route(state, question.to, topic) {
            question.barred.insert(at);
        }
        // The filters on the question's route don't decide about a topic that takes another one.
        if question.barred.contains(&at) || route.as_ref() != Some(&neighbour) {
            let name = std::mem::take(topic);
            question.named.entry(at).and_modify(|moved| *moved = name);
        }
    }
    question.behind |= custody::topic_join(state, &neighbour)
        .is_some_and(|join| joins::join_backlog_on_link(state, join.key) > 0);
    question.note_ended(state);
    if let Some(resent) = question.resent.as_mut().filter(|it| it.count > 0) {
        resent.under_way |= resends::wait_for(state, &neighbour)
            || (!question.path.is_empty() && relays_resends(state, question.to));
    }
    // `keepers` follows the table only in a later step.
    let network = state.federation.routing.network.as_ref();
    if state.federation.peers.rosters.keepers.contains(&next) || network.is_some_and(|it| it.takes_part(next))
    {
        question.path.push(BrokerId(state.broker_id));
        offline_rosters::say(storage, conn, &Word::Question(question));
        return None;
    }
    network?.is_complete(next).then(|| question.receipt(true, |_, _, _| Arrival::Lacking))
}

/// Whether publications that other brokers have resent to a broker may wait here.
fn relays_resends(state: &State, broker: BrokerId) -> bool {
    let queue = state.queues.get(role::kept_queue(broker).as_str()).map(|key| &state.stores[*key]);
    let mut kept = queue.into_iter().flat_map(|queue| queue.log.from(0)).take(BATCH.1);
    kept.any(|entry| order::is_stamped_elsewhere(state, entry.event()))
}

/// Sends a receipt to the next broker on its way back, once all that it confirms is on disk.
fn pass_receipt(storage: &mut Storage, mut receipt: Receipt) {
    let Some(conn) = receipt.path.pop().and_then(|next| storage.state.federation.peers.conn_to(next)) else {
        return;
    };
    let control = Control::Keeping { text: Word::Receipt(receipt).text() };
    send_control(storage, storage.work.latest_step(), conn, &control);
}

/// Asks the brokers for which publications are kept, if their turn has come.
pub(crate) fn ask_for_receipts(here: &mut Broker, is_tick: bool) {
    if is_tick {
        custody::review_repeats(here, reaches);
        let kept = custody::kept_queues(&here.storage.state);
        let receipts = &mut here.storage.state.federation.publications.receipts.all;
        receipts.retain(|id, _| kept.iter().any(|(broker, _)| broker == id));
        for (broker, queue) in kept {
            let state = &mut here.storage.state;
            let (last, is_empty) = (state.stores[queue].last_id(), state.stores[queue].log.is_empty());
            let is_reached = reaches(state, broker);
            let progress = state.federation.publications.receipts.all.entry(broker).or_default();
            progress.ripe = (progress.ripe.1, last);
            (progress.rests, progress.is_away) = (is_empty, !is_reached);
            progress.is_unbroken = is_reached && (is_empty || progress.is_unbroken);
            custody::end_keeping(here, broker, queue);
        }
    }
    let due = here
        .storage
        .state
        .federation
        .publications
        .receipts
        .all
        .iter()
        .filter(|(_, progress)| !progress.rests);
    for broker in due.map(|(broker, _)| *broker).collect::<Vec<_>>() {
        ask(here, broker);
    }
}

fn ask(here: &mut Broker, broker: BrokerId) -> Option<()> {
    let state = &mut here.storage.state;
    let (now, queue) = (state.now.mono, *state.queues.get(role::kept_queue(broker).as_str())?);
    let to = state.federation.heir_of(broker).unwrap_or(broker);
    let way = next_towards(state, to, &[], None);
    let progress = state.federation.publications.receipts.all.get_mut(&broker)?;
    let Some((conn, next, neighbour)) = way else {
        // No way has brought what comes until there is one again.
        (progress.open, progress.is_unbroken, progress.ripe.0) = (None, false, progress.ripe.1);
        return None;
    };
    if progress.open.as_ref().is_some_and(|open| open.conn == conn && now < open.at + ASK_AGAIN_MS) {
        return None;
    }
    let repeats = state.queues.get(format!("{REPEAT_QUEUE}{neighbour}").as_str()).copied();
    if let Some(full) = repeats.and_then(|key| state.store_mut(key)).filter(|store| store.log.len() >= WINDOW)
    {
        full.waiting.insert(Task::Talk);
        return None;
    }
    let (question, ids) = question_for(&mut here.storage.state, broker, queue, to)?;
    let version = known_links::version(&here.storage.state);
    let open = Open { number: question.number, conn, next, to, ids, at: now, version };
    here.storage.state.federation.publications.receipts.all.get_mut(&broker)?.open = Some(open);
    let own = pass_question(&mut here.storage, question)?;
    hear_receipt(here, conn, own);
    Some(())
}

/// A neighbour brings a receipt, for this broker or for one behind it.
pub(crate) fn hear_receipt(here: &mut Broker, conn: ConnId, receipt: Receipt) {
    if !receipt.path.is_empty() {
        return pass_receipt(&mut here.storage, receipt);
    }
    let peer = here.storage.state.federation.peers.of_conn(conn).and_then(connection::Link::peer);
    let is_its =
        |open: &mut Open| (open.number, Some(open.next), open.to) == (receipt.number, peer, receipt.to);
    let mut all = here.storage.state.federation.publications.receipts.all.iter_mut();
    let asked = all.find_map(|(broker, progress)| Some((*broker, progress.open.take_if(is_its)?)));
    let Some((broker, Open { ids, version, .. })) = asked else { return };
    let state = &mut here.storage.state;
    let Some(&queue) = state.queues.get(role::kept_queue(broker).as_str()) else { return };
    let mut is_missing = vec![false; ids.len()];
    for &(first, count) in receipt.lacks.iter().take(ids.len()) {
        is_missing.iter_mut().skip(first).take(count).for_each(|missing| *missing = true);
    }
    let those =
        |missing: bool| ids.iter().zip(&is_missing).filter(move |(_, is)| **is == missing).map(|(id, _)| *id);
    let (mut settled, mut missing): (Vec<EventId>, Vec<EventId>) =
        (those(false).collect(), those(true).collect());
    let lacking = missing.len();
    let mut waits = BTreeMap::new();
    missing.retain(|id| {
        let topic = state.stores[queue].log.get(*id).and_then(|entry| topic_of(entry.event()).cloned());
        !topic.is_some_and(|topic| {
            *waits.entry(topic).or_insert_with_key(|it| awaits_route(state, receipt.to, it))
        })
    });
    let Some(progress) = state.federation.publications.receipts.all.get_mut(&broker) else { return };
    if let Some(&last) = ids.last().filter(|_| lacking > 0 && missing.is_empty()) {
        progress.unroutable = (last, version);
    }
    progress.judge(&receipt, &settled, missing.first().copied(), state.now.mono);
    let later = missing.split_off(missing.partition_point(|id| *id <= progress.repeat_up_to));
    let overtaken = missing.partition_point(|id| Some(id) < settled.last());
    if overtaken > 0 && receipt.is_resending.is_none() {
        let broker = state.federation.peers.rosters.name_of(receipt.to);
        tracing::warn!(%broker, publications = overtaken, "resending lost publications: they arrive out of order");
    }
    let is_trusted = receipt.blind && progress.is_unbroken;
    progress.is_slow = !later.is_empty() && !is_trusted;
    progress.rests = progress.is_slow;
    if let Some(is_resending) = receipt.is_resending {
        progress.select_resends(&mut missing, is_resending, !settled.is_empty());
    }
    settled.extend(later.into_iter().filter(|_| is_trusted));
    let barred =
        receipt.barred.iter().take(ids.len()).flat_map(|&(first, count)| ids.iter().skip(first).take(count));
    let barred: BTreeSet<EventId> = barred.copied().collect();
    settled.retain(|id| state.stores[queue].log.get(*id).is_some());
    settled.retain(|id| !barred.contains(id) || dead_letter_barred(here, queue, *id, receipt.to));
    settled.sort_unstable();
    here.take_out(queue, &settled, Removal::Forwarded);
    repeat(here, queue, receipt.to, &missing, receipt.is_resending.is_some());
    floor::reply(here, receipt.to);
    here.storage.work.schedule(Task::Talk);
}

/// Makes a dead letter of a publication that can't reach a broker's subscribers, if it was owed to them. False if that has no room.
fn dead_letter_barred(here: &mut Broker, queue: StoreKey, id: EventId, to: BrokerId) -> bool {
    let state = &here.storage.state;
    let Some(event) = custody::event_in(state, queue, id) else { return true };
    let topic =
        topic_of(&event).map(|topic| state.federation.publications.local.inward(topic)).unwrap_or_default();
    let name = state.federation.peers.rosters.name_of(to);
    let has = |mark: Mark| mark.is_set(state, queue, state.stores[queue].origin_of(&event));
    let (code, text) = if has(Mark::Redirected) {
        let why = "already received the publication, or has no route for this topic: subscriptions created there later will miss it";
        (Code::BrokerRetired, format!("the destination broker was retired, and its successor '{name}' {why}"))
    } else if has(Mark::Rescued) {
        let text = format!(
            "the publication's link was deleted, and no other route to broker '{name}' allows this topic"
        );
        (Code::UnknownBroker, text)
    } else {
        return true;
    };
    let component = Component::Broker(&name).into();
    let cause = Cause { code, text, component, named_object: None, annotations: None };
    let letters = here.storage.dead_letter_queue();
    here.store_dead_letter(letters, queue, &event, &format!("topic://{topic}"), &cause)
}

/// Moves kept publications to the queues of the next neighbours on their way to a broker. If the way `keeps_order`, those that
/// this broker has stamped also stay.
fn repeat(here: &mut Broker, queue: StoreKey, to: BrokerId, ids: &[EventId], keeps_order: bool) {
    if ids.is_empty() || !reaches(&mut here.storage.state, to) {
        return;
    }
    let broker = here.storage.state.federation.peers.rosters.name_of(to);
    tracing::debug!(%broker, publications = ids.len(), "resending publications that a broker did not receive");
    for &id in ids {
        let Some(event) = custody::event_in(&here.storage.state, queue, id) else { continue };
        if let Some(topic) = topic_of(&event) {
            // If the ways have changed since the question, the next one decides.
            let Some(neighbour) = next_for_topic(&mut here.storage.state, to, topic) else { continue };
            let repeats = custody::queue_over(&mut here.storage, REPEAT_QUEUE, &neighbour);
            custody::copy_publication(here, &event, repeats, Some(to));
        }
        let origin = here.storage.state.stores[queue].origin_of(&event);
        if keeps_order && order::own_sequence(&here.storage.state, &event).is_some() {
            Mark::StillKept.set(&mut here.storage, queue, origin);
        } else {
            if Mark::StillKept.is_set(&here.storage.state, queue, origin) {
                Mark::NoLongerKept.set(&mut here.storage, queue, origin);
            }
            here.take_out(queue, &[id], Removal::Forwarded);
        }
        here.storage.work.end_long_step();
    }
}

impl Progress {
    /// Leaves those of the `missing` publications that are to be resent now. One that was resent before is lost only if none is on the
    /// way. The next question waits for a tick unless this receipt has changed something.
    fn select_resends(&mut self, missing: &mut Vec<EventId>, is_resending: bool, has_settled: bool) {
        let has_new = missing.last().is_some_and(|last| *last > self.resent_up_to);
        self.rests |= !missing.is_empty() && !has_new && !has_settled;
        if is_resending {
            missing.retain(|id| *id > self.resent_up_to);
        }
        self.resent_up_to = self.resent_up_to.max(missing.last().copied().unwrap_or(0));
    }

    /// Decides by a receipt whether the ways have lost publications. They keep the order, so a gap is a loss.
    fn judge(&mut self, receipt: &Receipt, settled: &[EventId], missing: Option<EventId>, now: u64) {
        let Some(first) = missing else { return };
        if self.missing.0 != first {
            self.missing = (first, now);
        }
        let has_waited = !receipt.behind || now >= self.missing.1 + BEHIND_MS;
        let up_to = match settled.last() {
            _ if receipt.blind && self.is_unbroken => 0,
            _ if receipt.blind && has_waited => {
                self.is_unbroken = true;
                self.ripe.1
            }
            _ if has_waited => self.ripe.0,
            Some(&arrived) if !receipt.blind => arrived,
            _ => 0,
        };
        self.repeat_up_to = self.repeat_up_to.max(up_to);
    }
}

/// The next question about what is kept for a broker, and the events that it is about. `to` is that broker, or its heir: then only the
/// publications count that its own roster wants.
fn question_for(
    state: &mut State,
    broker: BrokerId,
    queue: StoreKey,
    to: BrokerId,
) -> Option<(Question, Vec<EventId>)> {
    let (progress, changes) =
        (state.federation.publications.receipts.all.get(&broker)?, state.federation.peers.rosters.changes);
    let (ripe, most) =
        (progress.ripe.0.max(progress.repeat_up_to), if progress.is_slow { BATCH.0 } else { BATCH.1 });
    let mut unwanted = if to != broker && progress.unwanted.1 == changes { progress.unwanted.0 } else { 0 };
    let unroutable =
        if progress.unroutable.1 == known_links::version(state) { progress.unroutable.0 } else { 0 };
    let (mut question, mut ids) = (Question { to, ..Question::default() }, Vec::new());
    let (mut topics, mut bytes) = (BTreeMap::<(Arc<str>, bool), usize>::new(), 0);
    let store = &state.stores[queue];
    for entry in
        store.log.from(unwanted.max(unroutable) + 1).take_while(|entry| entry.event().id <= ripe).take(most)
    {
        if to != broker && !custody::is_wanted_at(state, to, entry.event()) {
            unwanted = if ids.is_empty() && unroutable == 0 { entry.event().id } else { unwanted };
            continue;
        }
        let topic = topic_of(entry.event()).cloned().unwrap_or_default();
        let at = *topics.entry((topic, mode_change::is_marked(entry.event(), to))).or_insert_with_key(
            |(topic, is_marked)| {
                bytes += topic.len();
                question.named.extend(is_marked.then_some((question.topics.len(), String::new())));
                question.topics.push(topic.to_string());
                question.topics.len() - 1
            },
        );
        let origin = store.origin_of(entry.event());
        question.add(at, origin);
        question.redirected.extend(Mark::Redirected.is_set(state, queue, origin).then_some(ids.len()));
        ids.push(entry.event().id);
        if bytes >= TOPIC_BYTES {
            break;
        }
    }
    let receipts = &mut state.federation.publications.receipts;
    let progress = receipts.all.get_mut(&broker)?;
    let count = ids.partition_point(|id| *id <= progress.resent_up_to);
    let has_barrier =
        |at: &usize| store.log.get(ids[*at]).is_some_and(|it| barriers::barrier_of(it.event()).is_some());
    question.resent =
        Some(Resent { count, joined: (0..count).filter(has_barrier).collect(), ..Resent::default() });
    (progress.unwanted, progress.rests) = ((unwanted, changes), ids.is_empty());
    receipts.last_number += 1;
    question.number = receipts.last_number;
    (!ids.is_empty()).then_some((question, ids))
}
