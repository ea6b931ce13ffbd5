//! Interest for operators: which channels go to which neighbours, and why (INT-16).

use crate::admin::{
    ConditionView, ExplainedInterest, InterestRequest, InterestView, InterestedView, Response,
};
use crate::join::Join;
use crate::link::routing::interest::Standing;
use crate::state::State;
use crate::store::Store;
use postroad_model::name::{normalise_channel_name, shorten};
use postroad_model::refusal::{Code, Refusal};
use postroad_network::{Key, Wanted};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// A channel at a neighbour: its interest, and the join to it.
#[derive(Default)]
struct Neighbour<'a> {
    wanted: Option<&'a Wanted>,
    join: Option<&'a Join>,
}

impl State {
    pub(super) fn answer_interest(&self, request: InterestRequest) -> Result<Response, Refusal> {
        match request {
            InterestRequest::Show { channel } => self.show_interest(&channel),
            InterestRequest::List { after, limit } => Ok(self.list_interest(after.as_deref(), limit)),
            InterestRequest::Explain { channel, from, to } => self.explain_interest(&channel, from, to),
        }
    }

    fn show_interest(&self, channel: &str) -> Result<Response, Refusal> {
        let name = normalise_channel_name(channel);
        if self.channels.contains_key(name.as_str()) {
            let changes = self.links.interest.changes;
            return Ok(Response::Interest { items: vec![self.interest_view(&name)], changes });
        }
        if self.queues.contains_key(channel) {
            let text =
                format!("'{}' is a queue: only channels go to neighbours by interest", shorten(channel));
            return Err(Refusal::new(Code::InterestNotAChannel, shorten(channel), text));
        }
        let text = format!("there is no channel '{}' on broker {}", shorten(channel), self.settings.name);
        Err(Refusal::new(Code::ChannelNotFound, shorten(channel), text))
    }

    fn list_interest(&self, after: Option<&str>, limit: usize) -> Response {
        let changes = self.links.interest.changes;
        if limit == 0 {
            return Response::Interest { items: Vec::new(), changes };
        }
        let has_switch = |key| self.store(key).is_some_and(|store| self.is_switched_on(store));
        let after = after.unwrap_or_default();
        let here = self.channels.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        let here = here.filter(|(_, key)| has_switch(**key)).map(|(name, _)| &**name).take(limit);
        let there = self.links.network.iter().flat_map(|network| network.channels(after));
        let names: BTreeSet<&str> = here.chain(there.map(|name| &**name).take(limit)).collect();
        let items = names.into_iter().take(limit).map(|name| self.interest_view(name)).collect();
        Response::Interest { items, changes }
    }

    fn interest_view(&self, name: &str) -> InterestView {
        let store = self.channels.get(name).and_then(|key| self.store(*key));
        let settings = store.and_then(Store::channel).map(|channel| channel.settings.clone());
        let settings = settings.unwrap_or_default();
        let mut neighbours: BTreeMap<&str, Neighbour<'_>> = BTreeMap::new();
        for (broker, wanted) in self.said_of(name) {
            neighbours.entry(broker).or_default().wanted = Some(wanted);
        }
        for join in store.iter().flat_map(|store| &store.joins_out).filter_map(|key| self.joins.get(key)) {
            if let Some(broker) = &join.interested {
                neighbours.entry(broker).or_default().join = Some(join);
            }
        }
        InterestView {
            channel: name.to_owned(),
            can_send: settings.can_send,
            can_receive: settings.can_receive,
            interest_filter: settings.interest_filter,
            relay: settings.relay,
            relay_max_hops: settings.relay_max_hops,
            subscribers: self.subscribed(name).is_some_and(|wanted| wanted.consumers > 0),
            neighbours: neighbours.iter().map(|(to, known)| self.interested_view(name, to, known)).collect(),
        }
    }

    /// Words of connected neighbours about their channel of this name.
    fn said_of<'a>(&'a self, channel: &'a str) -> impl Iterator<Item = (&'a str, &'a Wanted)> {
        let network = self.links.network.as_ref();
        let key = Key::Channel(channel.into());
        let links = self.links.table.values().filter(|link| link.conn.is_some());
        links.filter_map(move |link| Some((link.neighbour_name()?, network?.said(link.peer()?, &key)?)))
    }

    fn interested_view(&self, channel: &str, to: &str, known: &Neighbour<'_>) -> InterestedView {
        let wanted = known.wanted.filter(|wanted| wanted.consumers > 0);
        let mut view = InterestedView {
            broker: to.to_owned(),
            subscribers: wanted.is_some(),
            durable: wanted.is_some_and(|wanted| wanted.durable),
            state: "off",
            reason: String::new(),
            since: 0,
            forwarded_total: 0,
            waiting: 0,
        };
        let Some(join) = known.join else {
            let conditions = self.conditions_from_here(channel, to);
            let first = conditions.into_iter().find(|condition| condition.holds == Some(false));
            view.reason = first.map_or_else(String::new, |condition| condition.reason);
            return view;
        };
        let queue = self.queue_of(join.key);
        let flow = queue.and_then(|queue| self.links.outflows.get(&self.links.flow_of(queue, to)?));
        let refused = flow.and_then(|flow| flow.refused.as_ref()).map(|refused| refused.reason.as_str());
        let (standing, since) = self.links.interest.standing(join.key);
        let reason = join.stop.map(|stop| stop.texts().1).or(refused);
        (view.state, view.reason) = match (standing, reason) {
            (Standing::Away(_), _) => ("held", "the neighbour is not connected".to_owned()),
            (_, Some(reason)) => ("blocked", reason.to_owned()),
            (Standing::Left(_), None) => ("leaving", "the last subscriber has left".to_owned()),
            (Standing::Back(..), None) => {
                ("leaving", "the neighbour is back, and has named no subscriber".to_owned())
            }
            (Standing::Wanted { .. }, None) => ("forwarding", String::new()),
        };
        view.since = since;
        view.forwarded_total = join.counters.forwarded_total;
        view.waiting = queue.and_then(|queue| self.store(queue)).map_or(0, |queue| queue.log.len());
        view
    }

    /// Says why a channel goes from one broker to another, as far as this one knows.
    fn explain_interest(&self, channel: &str, from: Option<String>, to: String) -> Result<Response, Refusal> {
        let own = &self.settings.name;
        let (channel, from) = (normalise_channel_name(channel), from.unwrap_or_else(|| own.clone()));
        let conditions = match (from == *own, to == *own) {
            (true, false) => self.conditions_from_here(&channel, &to),
            (false, true) => self.conditions_to_here(&channel, &from),
            _ => {
                let text = format!(
                    "broker '{own}' can't say what goes from '{}' to '{}': ask one of them, and name two brokers",
                    shorten(&from),
                    shorten(&to)
                );
                return Err(Refusal::new(Code::BadValue, shorten(&to), text));
            }
        };
        Ok(Response::ExplainedInterest(Box::new(ExplainedInterest { channel, from, to, conditions })))
    }

    fn conditions_from_here(&self, channel: &str, to: &str) -> Vec<ConditionView> {
        let said = self.said_of(channel).find(|(broker, _)| *broker == to).map(|(_, wanted)| wanted);
        let store = self.channels.get(channel).and_then(|key| self.store(*key));
        let settings = store.and_then(Store::channel).map(|channel| &channel.settings);
        let links = || self.links.table.values().filter(|link| link.neighbour_name() == Some(to));
        let link =
            links().find(|link| link.peer().is_some_and(|peer| self.links.sending_link(peer).is_some()));
        let mut joins = store.iter().flat_map(|store| &store.joins_out).filter_map(|key| self.joins.get(key));
        let join = joins.find(|join| join.interested.as_deref() == Some(to));
        let subscribed = match join.map(|join| self.links.interest.standing(join.key)) {
            Some((Standing::Wanted { .. }, since)) => since,
            _ => 0,
        };
        let no_link = || match links().next() {
            Some(link) if link.conn.is_some() => {
                format!("link '{}' sends nothing to '{to}': see its direction", link.name)
            }
            Some(link) => format!("link '{}' is not connected: {}", link.name, link.reason),
            None => format!("no link leads to '{to}'"),
        };
        let relays = settings.is_some_and(|settings| settings.relay);
        // A neighbour that is away says nothing, and what it said before may be wrong by now.
        let is_connected = self.links.is_connected(to);
        let (said_nothing, nobody) = if is_connected {
            let nothing = format!("'{to}' has no channel '{channel}', or its can_receive is off");
            (nothing, format!("'{channel}' has no subscriber at '{to}'"))
        } else {
            (format!("'{to}' is not connected"), format!("'{to}' is not connected"))
        };
        let has_subscriber = said.is_some_and(|said| said.consumers > 0);
        vec![
            condition(CHANNEL, said.map(|_| true), &said_nothing, 0),
            condition(CAN_RECEIVE, is_connected.then_some(said.is_some()), &said_nothing, 0),
            condition(SUBSCRIBER, is_connected.then_some(has_subscriber), &nobody, subscribed),
            self.can_send(channel, store.map(|store| self.sends_to(store, to))),
            condition(LINK, Some(link.is_some()), &no_link(), link.map_or(0, |link| link.since)),
            per_event(HOPS, if relays { "relay is on: events that came so go on" } else { "relay is off" }),
            per_event(ORIGIN, ""),
        ]
    }

    fn conditions_to_here(&self, channel: &str, from: &str) -> Vec<ConditionView> {
        let own = &self.settings.name;
        let store = self.channels.get(channel).and_then(|key| self.store(*key));
        let receives = self.subscribed(channel).is_some();
        let subscribed = self.subscribed(channel).is_some_and(|wanted| wanted.consumers > 0);
        let link =
            self.links.table.values().find(|link| link.neighbour_name() == Some(from) && link.conn.is_some());
        let no_channel = if self.queues.contains_key(channel) {
            format!("type-mismatch: '{channel}' is a queue at '{own}'")
        } else {
            format!("there is no channel '{channel}' at '{own}'")
        };
        let ask = format!("ask '{from}'");
        vec![
            condition(CHANNEL, Some(store.is_some()), &no_channel, 0),
            condition(
                CAN_RECEIVE,
                Some(receives),
                &format!("can_receive of '{channel}' is off at '{own}'"),
                0,
            ),
            condition(SUBSCRIBER, Some(subscribed), &format!("'{channel}' has no subscriber at '{own}'"), 0),
            per_event(CAN_SEND, &ask),
            condition(
                LINK,
                Some(link.is_some()),
                &format!("'{from}' is not connected"),
                link.map_or(0, |link| link.since),
            ),
            per_event(HOPS, &ask),
            per_event(ORIGIN, ""),
        ]
    }

    fn can_send(&self, channel: &str, can_send: Option<bool>) -> ConditionView {
        let own = &self.settings.name;
        let reason = match can_send {
            Some(_) => format!("can_send of '{channel}' is off at '{own}'"),
            None => format!("there is no channel '{channel}' at '{own}'"),
        };
        condition(CAN_SEND, Some(can_send == Some(true)), &reason, 0)
    }
}

const CHANNEL: &str = "the receiving broker has a channel of that name";
const CAN_RECEIVE: &str = "can_receive is on there";
const SUBSCRIBER: &str = "the channel has a subscriber there";
const CAN_SEND: &str = "can_send is on at the sending broker";
const LINK: &str = "a link connects the brokers and sends that way";
const HOPS: &str = "the event did not come over a link for subscribers only";
const ORIGIN: &str = "the event did not come from the receiving broker";

/// A condition, with the reason why it does not hold.
fn condition(condition: &'static str, holds: Option<bool>, reason: &str, since: u64) -> ConditionView {
    let is_so = holds == Some(true);
    let reason = if is_so { String::new() } else { reason.to_owned() };
    ConditionView { condition, holds, reason, since: if is_so { since } else { 0 } }
}

/// A condition that differs from event to event, or that this broker can't know.
fn per_event(condition: &'static str, note: &str) -> ConditionView {
    ConditionView { condition, holds: None, reason: note.to_owned(), since: 0 }
}
