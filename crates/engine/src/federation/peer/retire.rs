//! The retirement of a broker that is gone for good. Its waiting messages are redirected, discarded or dead-lettered.

use crate::admin::{AbsentView, Disposal, Response, Retirement, RetirementView};
use crate::broker::Broker;
use crate::definition;
use crate::federation::flow::{joins, sender};
use crate::federation::ownership::{lost_relay, recall, waits};
use crate::federation::peer::connection::Link;
use crate::federation::peer::roster;
use crate::federation::publication::custody::{AT_ONCE, Rescue};
use crate::federation::publication::origin_flags::Mark;
use crate::federation::publication::rebuilt_hub;
use crate::federation::publication::subscription::succession;
use crate::federation::publication::subscription::succession::Filling;
use crate::federation::publication::{custody, remote_subscribers};
use crate::federation::routing::{advertised, stranded};
use crate::join::Join;
use crate::message::transit::topic_of;
use crate::scheduler::Task;
use crate::state::State;
use crate::store::dead_letter::Cause;
use crate::store::event_log::Hold;
use crate::store::origins::{Origins, Verdict};
use crate::store::role::kept_queue;
use crate::store::role::{Role, WAY_QUEUE};
use postroad_model::definition::Noun;
use postroad_model::id::{BrokerId, EventId, JoinKey, StoreKey};
use postroad_model::name::{check_broker_name, shorten};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::DedupeSettings;
use postroad_record::{Component, Removal, StoredEvent};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why a message waits for the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    Publication,
    Addressed,
    Joined,
    /// The broker was given it, and may have passed it on.
    InDoubt,
    /// It is for a broker behind that one.
    Passing,
    /// A publication whose subscribers get it from other brokers.
    Spare,
}

/// The broker that is retired.
#[derive(Debug)]
struct Gone {
    name: String,
    /// The absent brokers of that name.
    ids: Vec<BrokerId>,
    /// No broker that is there has the name, so whatever waits for the name is meant too.
    has_name: bool,
}

impl Gone {
    /// Whether a name is its present or a former one, and leads to no other broker.
    fn is_called(&self, state: &State, name: &str) -> bool {
        let rosters = &state.federation.peers.rosters;
        let had_it =
            |id: &BrokerId| rosters.all.get(id).is_some_and(|it| it.former.iter().any(|it| it == name));
        let is_former = rosters.renamed(name) == Some(&self.name)
            || (rosters.is_retired(name) && self.ids.iter().any(had_it));
        self.has_name && (name == self.name || is_former)
    }
}

/// How far the queues have been gone through.
#[derive(Debug, Default)]
struct Scan {
    /// The next event of each queue.
    next: BTreeMap<Arc<str>, EventId>,
    /// The publications so far.
    counted: Origins,
    /// The next publication of each queue that the broker's network subscriptions may lack.
    filled: BTreeMap<StoreKey, EventId>,
}

/// A retirement, or a count of what it would concern. It goes through a backlog in pieces. The last piece also finds what has come
/// meanwhile, and ends the filters and joins in the same turn.
#[derive(Debug)]
pub(crate) struct Retiring {
    gone: Gone,
    /// `None`: the messages are only counted.
    disposal: Option<Disposal>,
    heir: Option<BrokerId>,
    /// The operator's request, and whether it is for this broker alone. `None`: the news came from a neighbour.
    asked: Option<(u64, bool)>,
    rescue: Rescue,
    scan: Scan,
    view: RetirementView,
}

impl Retiring {
    fn new(gone: Gone, disposal: Option<Disposal>) -> Self {
        let (rescue, scan, view) = Default::default();
        Self { gone, disposal, heir: None, asked: None, rescue, scan, view }
    }

    /// The brokers that it concerns.
    pub(crate) fn brokers(&self) -> &[BrokerId] {
        &self.gone.ids
    }
}

/// Begins to count what waits here for a broker; with a disposal it also retires that broker. The operator is answered at the end.
pub(crate) fn retire(broker: &mut Broker, reply: u64, order: Retirement) -> Result<(), Refusal> {
    let gone = gone(&mut broker.storage.state, &order.name)?;
    let heir = match &order.disposal {
        Some(Disposal::Redirect(to)) => Some(successor(&mut broker.storage.state, to, &gone)?),
        _ => None,
    };
    if order.disposal.is_some() {
        broker.state().check_disk(&gone.name)?;
    }
    let asked = Some((reply, order.only_here));
    broker.storage.state.federation.peers.retirements.push_back(Retiring {
        heir,
        asked,
        ..Retiring::new(gone, order.disposal)
    });
    broker.storage.work.schedule(Task::Retire);
    Ok(())
}

/// A broker was retired elsewhere. No operator was told what waits here, so that goes to the successor `to`, or becomes dead letters.
pub(crate) fn follow_retirement(broker: &mut Broker, id: BrokerId, name_lives: bool, to: Option<String>) {
    let state = &mut broker.storage.state;
    let mut gone = Gone { name: state.federation.peers.rosters.name_of(id), ids: vec![id], has_name: false };
    let heir = to.and_then(|to| successor(state, &to, &gone).ok());
    let federation = &state.federation;
    gone.has_name = (!name_lives || heir.is_some())
        && federation.peers.rosters.is_retired(&gone.name)
        && !federation.is_connected(&gone.name);
    let heir = heir.filter(|_| gone.has_name);
    let retirements = &mut broker.storage.state.federation.peers.retirements;
    retirements.push_back(Retiring { heir, ..Retiring::new(gone, Some(Disposal::DeadLetters)) });
    broker.storage.work.schedule(Task::Retire);
}

/// Does a piece of the first retirement; whether there is more to do.
pub(crate) fn go_on_retiring(broker: &mut Broker) -> bool {
    let Some(mut retiring) = broker.storage.state.federation.peers.retirements.pop_front() else {
        return false;
    };
    match (dispose_some(broker, &mut retiring), retiring.asked) {
        (Ok(Filling::More), _) => broker.storage.state.federation.peers.retirements.push_front(retiring),
        (Ok(Filling::Waits), _) => {
            broker.storage.state.federation.peers.retirements.push_front(retiring);
            return false;
        }
        (Ok(Filling::Done), _) => finish_retiring(broker, retiring),
        (Err(refusal), Some((reply, _))) => broker.storage.work.answer_operator(reply, Err(refusal)),
        (Err(refusal), None) => {
            tracing::error!(broker = %retiring.gone.name, error = %refusal, "failed to remove a retired broker's messages: they remain queued");
        }
    }
    if broker.storage.state.federation.peers.retirements.is_empty() {
        broker.storage.work.schedule(Task::Talk);
    }
    !broker.storage.state.federation.peers.retirements.is_empty()
}

/// Counts some of the messages that wait, and disposes of them.
fn dispose_some(broker: &mut Broker, retiring: &mut Retiring) -> Result<Filling, Refusal> {
    let Retiring { gone, disposal, heir, rescue, scan, view, .. } = retiring;
    let federation = &mut broker.storage.state.federation;
    if gone.ids.iter().any(|id| federation.is_there(*id))
        || (gone.has_name && federation.is_connected(&gone.name))
    {
        let text = format!("broker '{}' has reconnected and will receive its remaining backlog", gone.name);
        return Err(Refusal::new(Code::IllegalState, &gone.name, text));
    }
    if disposal.is_some() {
        let progress =
            if gather(broker, gone, rescue) { Filling::More } else { hand_over(broker, gone, scan) };
        if std::mem::take(&mut rescue.is_blocked) {
            return Err(no_room_for_letters(&gone.name));
        }
        if progress != Filling::Done {
            return Ok(progress);
        }
        if gone.has_name {
            lost_relay::back_out_missing(&mut broker.storage, &gone.name);
            let state = &broker.storage.state;
            let outflows = &state.federation.flows.outflows;
            let flows =
                outflows.values().filter(|it| gone.is_called(state, &it.to) && joins::may_resend(state, it));
            for key in flows.map(|it| it.key).collect::<Vec<_>>() {
                joins::resend_in_doubt(&mut broker.storage, key);
            }
        }
        // Returning messages are meant for the consumers of their queue, and not for that broker.
        recall::release(broker, |state, home| gone.is_called(state, &home.broker))?;
    }
    let mut looks = AT_ONCE;
    for (queue, id, reason) in waiting_for(&broker.storage.state, gone, scan, &mut looks) {
        *match reason {
            Reason::Publication => &mut view.publications,
            Reason::Addressed => &mut view.messages,
            Reason::Joined => &mut view.events,
            Reason::InDoubt => &mut view.in_doubt,
            Reason::Passing | Reason::Spare => &mut view.passing,
        } += 1;
        let Some((event, disposal)) =
            custody::event_in(&broker.storage.state, queue, id).zip(disposal.as_ref())
        else {
            continue;
        };
        if reason == Reason::Passing {
            let to = event.destination().map(|to| to.broker.clone()).unwrap_or_default();
            let way = sender::transmission_queue(&mut broker.storage, &format!("{WAY_QUEUE}{to}"))?;
            stranded::readdress(broker, queue, &event, &to, Some(way))?;
        } else if reason == Reason::Spare {
            broker.take_out(queue, &[id], Removal::Forwarded);
        } else if heir.is_some_and(|heir| redirect(broker, queue, &event, reason, heir)) {
            view.redirected += 1;
        } else if matches!(disposal, Disposal::Discard(most) if view.discarded < *most) {
            view.discarded += 1;
            broker.take_out(queue, &[id], Removal::Purged);
        } else {
            dead_letter_for(broker, gone, queue, &event, reason)?;
            view.dead_lettered += 1;
        }
        broker.storage.work.end_long_step();
    }
    Ok(if looks == 0 { Filling::More } else { Filling::Done })
}

/// Gives some of the kept publications to the subscribers that outlive a broker.
fn hand_over(here: &mut Broker, gone: &Gone, scan: &mut Scan) -> Filling {
    let state = &here.storage.state;
    if gone.ids.iter().any(|id| rebuilt_hub::is_predecessor(state, *id)) && rebuilt_hub::pass_on_finally(here)
    {
        return Filling::More;
    }
    if succession::orphans(&here.storage.state, &gone.ids).next().is_none() {
        return Filling::Done;
    }
    for id in &gone.ids {
        let Some(&queue) = here.storage.state.queues.get(kept_queue(*id).as_str()) else { continue };
        match succession::fill(here, &gone.ids, queue, scan.filled.entry(queue).or_default()) {
            Filling::Done => {}
            unfinished => return unfinished,
        }
    }
    Filling::Done
}

/// At a leaf: the hub that gets the publications which wait for a retired one. It drops those that it has had.
fn other_hub<'s>(state: &'s State, gone: &Gone) -> Option<&'s str> {
    let federation = &state.federation;
    let sending = federation.peers.links.values().filter(|link| federation.is_leaf() && link.sends());
    let mut hubs = federation.default_link().into_iter().chain(sending).filter_map(Link::neighbour_name);
    hubs.find(|hub| *hub != gone.name && !federation.is_left_behind(hub))
}

/// Brings some of what is meant for a broker into the queues where it waits; whether there is more.
fn gather(here: &mut Broker, gone: &Gone, rescue: &mut Rescue) -> bool {
    let joins: Vec<JoinKey> = joins_to(&here.storage.state, gone).map(|join| join.key).collect();
    if joins.into_iter().any(|join| custody::catch_up(here, join)) {
        return true;
    }
    let ways =
        custody::topic_join(&here.storage.state, &gone.name).filter(|_| gone.has_name).map(|join| join.key);
    let hub = other_hub(&here.storage.state, gone).map(str::to_owned);
    let has_more =
        ways.and_then(|join| joins::join_queue(&here.storage.state, join)).is_some_and(|queue| match &hub {
            Some(hub) => custody::rescue_to_hub(here, queue, hub, rescue),
            None => custody::rescue(here, queue, rescue),
        });
    if has_more {
        return true;
    }
    custody::review_repeats(here, |_, broker| gone.ids.contains(&broker));
    false
}

/// Nothing waits any more that was not counted.
fn finish_retiring(broker: &mut Broker, Retiring { gone, disposal, heir, asked, view, .. }: Retiring) {
    let mut view = retirement_view(broker.state(), &gone, view);
    view.retired = disposal.is_some();
    if view.retired {
        forget(broker, &gone, heir.is_some());
        let RetirementView { redirected, discarded, dead_lettered, .. } = view;
        tracing::warn!(broker = %gone.name, redirected, discarded, dead_lettered, "broker retired");
    }
    let pass_name = |broker: &mut Broker| {
        let federation = &mut broker.storage.state.federation;
        let rosters = gone.ids.iter().filter_map(|id| federation.peers.rosters.all.get(id));
        let mut names: Vec<String> = rosters.flat_map(|it| &it.former).cloned().collect();
        names.retain(|name| federation.peers.rosters.is_retired(name));
        names.extend(gone.has_name.then(|| gone.name.clone()));
        // A broker that was set up anew has the name already, and gets the former ones.
        let mut namesake = || federation.routing.network.as_mut()?.broker(&gone.name);
        if let Some(heir) = if gone.has_name { heir } else { namesake() } {
            names.iter().for_each(|name| roster::pass_name(&mut broker.storage, name, heir));
        }
    };
    let Some((reply, only_here)) = asked else { return pass_name(broker) };
    if view.retired {
        for link in std::mem::take(&mut view.links) {
            let is_free = definition::check_changeable(broker.state(), Noun::Link, &link).is_ok();
            if is_free {
                super::operations::delete_link(broker, &link);
            }
            (if is_free { &mut view.links_deleted } else { &mut view.links }).push(link);
        }
        for &id in gone.ids.iter().filter(|_| !only_here) {
            let term = broker.state().federation.peers.rosters.all[&id].term;
            roster::set_term(&mut broker.storage, id, term | 1);
        }
        pass_name(broker);
    }
    broker.storage.work.answer_operator(reply, Ok(Response::Retirement(Box::new(view))));
}

/// Whether a message goes to the successor.
fn redirect(
    broker: &mut Broker,
    queue: StoreKey,
    event: &StoredEvent,
    reason: Reason,
    heir: BrokerId,
) -> bool {
    match reason {
        Reason::Publication if custody::is_wanted_at(&broker.storage.state, heir, event) => {
            let kept = custody::open_kept_queue(&mut broker.storage, heir);
            custody::copy_publication(broker, event, kept, None);
            let origin = broker.storage.state.stores[queue].origin_of(event);
            Mark::Redirected.set(&mut broker.storage, kept, origin);
            broker.take_out(queue, &[event.id], Removal::Forwarded);
            broker.storage.state.federation.publications.receipts.note_cut(heir);
            true
        }
        Reason::Addressed => {
            let name = broker.storage.state.federation.peers.rosters.name_of(heir);
            stranded::readdress(broker, queue, event, &name, None).is_ok()
        }
        // The join follows the name, and its queue with it.
        Reason::Joined => heir != BrokerId(broker.storage.state.broker_id),
        Reason::Publication | Reason::InDoubt | Reason::Passing | Reason::Spare => false,
    }
}

fn dead_letter_for(
    broker: &mut Broker,
    gone: &Gone,
    queue: StoreKey,
    event: &StoredEvent,
    reason: Reason,
) -> Result<(), Refusal> {
    let (state, name) = (&broker.storage.state, &gone.name);
    let topic =
        topic_of(event).map(|topic| format!("topic://{}", state.federation.publications.local.inward(topic)));
    let dest = topic.or_else(|| event.destination().map(|to| to.store.clone()));
    let join = joins::join_of(state, queue).map(|join| &state.joins[&join]);
    let dest = dest.or_else(|| Some(join?.settings.destination.clone()));
    let dest = dest.unwrap_or_else(|| state.stores[queue].name.to_string());
    let doubt = if reason == Reason::InDoubt { ", and may already have received this message" } else { "" };
    let (text, component) = (format!("broker '{name}' was retired{doubt}"), Component::Broker(name).into());
    let cause = Cause { code: Code::BrokerRetired, text, component, named_object: None, annotations: None };
    let letters = broker.storage.dead_letter_queue();
    if !broker.store_dead_letter(letters, queue, event, &dest, &cause) {
        return Err(no_room_for_letters(name));
    }
    broker.take_out(queue, &[event.id], Removal::DeadLettered);
    Ok(())
}

fn no_room_for_letters(name: &str) -> Refusal {
    let text = format!(
        "the dead-letter queue has insufficient space for the backlog of broker '{name}': free space in the queue, then \
         retire the broker again"
    );
    Refusal::new(Code::QueueFull, name, text)
}

/// Ends the filters of a broker, and the joins that were made for its subscribers.
fn forget(broker: &mut Broker, gone: &Gone, is_redirected: bool) {
    succession::adopt(broker, &gone.ids);
    for &id in &gone.ids {
        let rosters = &broker.storage.state.federation.peers.rosters.all;
        for filter in rosters.get(&id).map(|it| it.filters.clone()).unwrap_or_default() {
            roster::end_filter(&mut broker.storage, id, &filter);
            broker.storage.work.end_long_step();
        }
        if let Some(&queue) = broker.storage.state.queues.get(kept_queue(id).as_str()) {
            custody::end_keeping(broker, id, queue);
        }
    }
    if !gone.has_name {
        return;
    }
    remote_subscribers::end_ways_of(&mut broker.storage, &gone.name);
    let state = &broker.storage.state;
    let is_over =
        |join: &&Join| join.interested.is_some() && (!is_redirected || Some(join.source) == state.fanout.log);
    for join in joins_to(state, gone).filter(is_over).map(|join| join.key).collect::<Vec<_>>() {
        broker.end_join(join);
    }
}

/// The broker that a name or an id means, if it may be retired.
fn gone(state: &mut State, name: &str) -> Result<Gone, Refusal> {
    check_broker_name(name)?;
    let (own, federation) = (BrokerId(state.broker_id), &mut state.federation);
    let named = federation.peers.rosters.all.iter().filter(|(_, roster)| roster.name == name);
    let mut ids: Vec<BrokerId> = named.map(|(id, _)| *id).collect();
    ids.retain(|id| *id != own && !federation.is_there(*id));
    let is_linked = federation.is_connected(name)
        || federation.routing.network.as_mut().is_some_and(|it| it.broker(name).is_some());
    let gone = Gone { name: name.to_owned(), ids, has_name: !is_linked && name != state.settings.name };
    let text = if let Some(now) = state.federation.peers.rosters.renamed(name).filter(|_| gone.ids.is_empty())
    {
        format!(
            "'{name}' is a former name of broker '{now}', which now receives the messages addressed to it"
        )
    } else if gone.ids.is_empty() && !gone.has_name {
        format!("broker '{name}' is running and linked: stop it before you retire it")
    } else if gone.ids.is_empty() && !knows_name(state, &gone) {
        let text = format!("broker {} does not know a broker named '{}'", state.settings.name, shorten(name));
        return Err(Refusal::new(Code::UnknownBroker, shorten(name), text));
    } else {
        return Ok(gone);
    };
    Err(Refusal::new(Code::IllegalState, name, text))
}

/// Whether something here refers to a broker that has no roster.
fn knows_name(state: &State, gone: &Gone) -> bool {
    let name = gone.name.as_str();
    let has_queue = state.queues.get(name).is_some_and(|key| state.stores[*key].is_transmission())
        || state.queues.contains_key(format!("{WAY_QUEUE}{name}").as_str());
    let has_way =
        state.federation.peers.lead_to(name) || state.federation.routing.next_hops.contains_key(name);
    has_queue
        || has_way
        || state.federation.publications.remote.awaits(name)
        || joins_to(state, gone).next().is_some()
}

/// The broker that is to get the messages of a retired one.
fn successor(state: &mut State, name: &str, gone: &Gone) -> Result<BrokerId, Refusal> {
    let there = state.federation.routing.network.as_mut().and_then(|network| network.broker(name));
    let mut known = state.federation.peers.rosters.all.iter();
    let known = known.find(|(id, it)| it.name == name && !it.is_retired() && !gone.ids.contains(id));
    there.or(known.map(|(id, _)| *id)).ok_or_else(|| {
        let (own, name) = (&state.settings.name, shorten(name));
        let text =
            format!("the successor broker '{name}' is unknown to broker {own}: create a link to it first");
        Refusal::new(Code::UnknownBroker, name, text)
    })
}

/// The joins that lead to a broker, or keep publications for it.
fn joins_to<'a>(state: &'a State, gone: &'a Gone) -> impl Iterator<Item = &'a Join> {
    state.joins.values().filter(|join| match join.keeps_for {
        Some(id) => gone.ids.contains(&id),
        None => {
            let to = state.destination_away(&join.settings).and_then(|to| to.broker);
            gone.has_name && to.as_ref() == Some(&gone.name)
        }
    })
}

/// The next messages that wait here for a broker, among so many. A publication that waits in several queues counts once.
fn waiting_for(
    state: &State,
    gone: &Gone,
    scan: &mut Scan,
    looks: &mut usize,
) -> Vec<(StoreKey, EventId, Reason)> {
    let (mut waiting, counted) = (Vec::new(), &mut scan.counted);
    let joined: BTreeMap<StoreKey, &Join> =
        joins_to(state, gone).filter_map(|join| Some((joins::join_queue(state, join.key)?, join))).collect();
    let flows = state.federation.flows.outflows.values().filter(|flow| gone.is_called(state, &flow.to));
    let flows = flows.filter(|it| !joins::may_resend(state, it));
    let in_doubt: BTreeMap<_, _> = flows.map(|flow| (flow.key, flow.queue)).collect();
    let kept = gone.ids.iter().filter_map(|id| state.queues.get(kept_queue(*id).as_str()));
    let others = state.queues.iter().filter(|(name, _)| gone.has_name && Role::of(name).kept_for().is_none());
    for &key in kept.chain(others.map(|(_, key)| key)) {
        let store = state.stores.peek(key);
        let Some(store) =
            store.filter(|it| it.is_transmission() || in_doubt.values().any(|queue| *queue == key))
        else {
            continue;
        };
        let join = joined.get(&key);
        let is_of_topics = joins::join_of(state, key)
            .is_some_and(|join| Some(state.joins[&join].source) == state.fanout.log);
        let is_kept = store.role().kept_for().is_some();
        if store.role() == Role::Repeated || (is_of_topics && join.is_none()) {
            continue;
        }
        let unkept =
            if is_of_topics { remote_subscribers::unkept_filters(state, &gone.name) } else { Vec::new() };
        let next = scan.next.entry(Arc::clone(&store.name)).or_default();
        for entry in store.log.from(*next).take(*looks) {
            (*next, *looks) = (entry.event().id + 1, *looks - 1);
            let (event, to) = (entry.event(), entry.event().destination().map(|to| &to.broker));
            let reason = match entry.hold() {
                _ if is_kept || is_of_topics => {
                    let matches = |filter: &String| {
                        topic_of(event).is_some_and(|it| {
                            postroad_topics::matches(filter, &state.federation.publications.local.inward(it))
                        })
                    };
                    let is_its = is_kept
                        || gone.ids.iter().any(|id| custody::is_wanted_at(state, *id, event))
                        || unkept.iter().any(matches);
                    if !is_its || (!is_kept && counted.judge(store.origin_of(event)) == Verdict::Duplicate) {
                        continue;
                    }
                    counted.take(store.origin_of(event), state.now.wall, &DedupeSettings::default());
                    if is_spare(state, gone, event, is_kept) { Reason::Spare } else { Reason::Publication }
                }
                Hold::Given(flow) if in_doubt.contains_key(&flow) => {
                    let goes_on = store.is_transmission()
                        && to.is_some_and(|to| !gone.is_called(state, to) && joins::is_one_broker(state, to));
                    if goes_on && joins::is_relayed_event(event) { Reason::Passing } else { Reason::InDoubt }
                }
                Hold::Given(_) => continue,
                _ if join.is_some() => Reason::Joined,
                _ if !store.is_transmission() || joins::join_of(state, key).is_some() => continue,
                _ if to.is_some_and(|to| gone.is_called(state, to)) => Reason::Addressed,
                _ if to.is_some() && gone.is_called(state, &store.name) => {
                    // No route leads to an advertised broker alias: the message was meant for this instance of it.
                    let is_alias = to.is_some_and(|to| advertised::is_broker_alias(state, to));
                    if is_alias { Reason::Addressed } else { Reason::Passing }
                }
                _ => continue,
            };
            waiting.push((key, event.id, reason));
        }
    }
    waiting
}

/// Whether the subscribers of a publication that waits for a broker get it without that broker. A leaf gives another hub only the
/// backlog of its link, and not what it has kept from before it was a leaf.
fn is_spare(state: &State, gone: &Gone, event: &StoredEvent, is_kept: bool) -> bool {
    if gone.ids.iter().any(|id| rebuilt_hub::is_predecessor(state, *id)) {
        return rebuilt_hub::is_passed_on(state, event);
    }
    (!is_kept && gone.has_name && other_hub(state, gone).is_some())
        || succession::is_covered(state, &gone.ids, event)
}

fn retirement_view(state: &State, gone: &Gone, counts: RetirementView) -> RetirementView {
    let defined = joins_to(state, gone).filter(|join| join.interested.is_none());
    RetirementView {
        broker: state.settings.name.clone(),
        name: gone.name.clone(),
        links: state
            .federation
            .peers
            .named_where(|link| gone.has_name && link.neighbour_name() == Some(&gone.name)),
        joins: defined.map(|join| join.name.clone()).collect(),
        subscriptions: succession::orphans(state, &gone.ids).count() as u64,
        blocked_queues: if gone.has_name { waits::count_for(state, &gone.name) } else { 0 },
        ..counts
    }
}

/// The brokers that are away, and for whose subscribers messages wait here.
pub(crate) fn absent_brokers(state: &State) -> Vec<AbsentView> {
    let kept = custody::kept_queues(state)
        .into_iter()
        .filter(|(id, _)| state.federation.publications.receipts.is_away(*id));
    let kept = kept.map(|(id, queue)| (state.federation.peers.rosters.name_of(id), queue));
    let left = state.joins.values().filter(|join| join.keeps_for.is_none()).filter_map(|join| {
        let to = join.interested.as_deref().filter(|to| !state.federation.peers.may_lead_to(to))?;
        Some((to.to_owned(), joins::join_queue(state, join.key)?))
    });
    let mut all = BTreeMap::<String, AbsentView>::new();
    for (name, queue) in kept.chain(left) {
        let log = &state.stores[queue].log;
        let Some(oldest) = log.first().map(|entry| entry.event().arrived) else { continue };
        let view = all.entry(name.clone()).or_insert(AbsentView { name, waiting: 0, oldest });
        (view.waiting, view.oldest) = (view.waiting + log.len(), view.oldest.min(oldest));
    }
    all.into_values().collect()
}
