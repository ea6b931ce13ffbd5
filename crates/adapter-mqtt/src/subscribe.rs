//! Topic filters. Those of topics belong to the session and lead to its queue. `$share/GROUP/FILTER` and `$queue/NAME` are places of
//! their own, which several clients share; the session only remembers them.

use crate::adapter::Adapter;
use crate::deliver::SESSION;
use crate::message::QUEUES;
use crate::names::SHARED;
use crate::refusal::reason_for_filter;
use postroad_engine_api::{
    CloseMode, Command, ConsumerKey, ConsumerSource, ConsumerSpec, FilterOptions, Granted, Leftover, LinkNo,
    NETWORK, NETWORK_OBJECT, SessionRequest, Sharing, Subscription, is_elsewhere,
};
use postroad_model::address::{Address, Kind};
use postroad_model::id::EventId;
use postroad_model::refusal::Refusal;
use postroad_model::small::SmallMap;
use postroad_mqtt::{DecodeError, Filter, Packet, QoS, Retain, SubAck, Subscribe, Unsubscribe, reason};
use std::collections::{BTreeMap, VecDeque};

const BAD_FILTER: DecodeError =
    DecodeError::Malformed("a topic filter is empty, or a wildcard does not occupy an entire level");
/// Milliseconds until a subscription that could not be resumed is tried again: at first, and at most.
const RETRY_MS: (u64, u64) = (500, 30_000);
/// The packet id of what the adapter asks by itself. No client may use it.
const UNASKED: u16 = 0;

/// SUBSCRIBE packets without an answer, and the links of places besides the session.
#[derive(Debug, Default)]
pub(crate) struct Subscribing {
    /// The answers so far, by packet id.
    answers: SmallMap<u16, Answer>,
    /// The engine has answered a part of a SUBSCRIBE. Messages wait, so that they come behind the SUBACK.
    pub(crate) is_half_answered: bool,
    /// The filter of each link, and the answer that waits for it.
    links: BTreeMap<LinkNo, (String, Option<(u16, usize)>)>,
    /// The link of each of these filters.
    by_filter: BTreeMap<String, LinkNo>,
    last_link: u32,
    /// Subscriptions of the session that could not be resumed. The client believes that it has them.
    refused: BTreeMap<String, FilterOptions>,
    /// When they were last tried, and the pause behind that, in milliseconds.
    tried: (u64, u64),
}

/// A SUBACK in the making.
#[derive(Debug, Default)]
struct Answer {
    /// The reason code of each filter; `None` where it is not known yet.
    codes: Vec<Option<u8>>,
    /// The places of the filters that the engine has yet to answer.
    asked: VecDeque<usize>,
    /// The reason for the first refusal.
    why: Option<String>,
}

impl Subscribing {
    /// When refused subscriptions are tried again.
    pub(crate) fn next_retry(&self) -> Option<u64> {
        (!self.refused.is_empty()).then(|| self.tried.0.saturating_add(self.tried.1))
    }
}

impl Adapter {
    pub(crate) fn on_subscribe(&mut self, subscribe: Subscribe, commands: &mut Vec<Command>) {
        if self.subscribing.answers.contains_key(&subscribe.id) {
            return self
                .misbehaved(DecodeError::Protocol("the SUBSCRIBE packet id is already in use"), commands);
        }
        let number = subscribe.properties.as_ref().and_then(|properties| properties.subscription_ids.first());
        let number = number.copied().unwrap_or(0);
        if !subscribe.filters.iter().all(|wanted| is_filter(&wanted.filter)) {
            return self.misbehaved(BAD_FILTER, commands);
        }
        if subscribe.filters.iter().any(|wanted| wanted.no_local && wanted.filter.starts_with(SHARED)) {
            return self.misbehaved(
                DecodeError::Protocol("No Local can't be set on a shared subscription"),
                commands,
            );
        }
        let (id, codes) = (subscribe.id, vec![None; subscribe.filters.len()]);
        self.subscribing.answers.insert(id, Answer { codes, ..Answer::default() });
        let (mut part, mut asked) = (Vec::new(), VecDeque::new());
        for (at, Filter { filter, qos, no_local, retain_as_published, retain }) in
            subscribe.filters.into_iter().enumerate()
        {
            if no_local && is_elsewhere(&filter) {
                self.warn_of(("No Local", "supported only on topics: send and receive on separate queues"));
            }
            let filter = match self.names.filter(&filter) {
                Ok(stored) if self.is_advisory(&stored) => stored,
                Ok(stored) => {
                    self.check_topic(&filter);
                    stored
                }
                Err(refusal) => {
                    self.refuse_filter(&filter, &refusal, Some((id, at)));
                    continue;
                }
            };
            let is_bridge = self.dialect.is_bridge && !is_elsewhere(&filter);
            let (no_local, retain_as_published) = (no_local || is_bridge, retain_as_published || is_bridge);
            let options = FilterOptions { qos: qos as u8, no_local, retain_as_published, id: number };
            let searches = retain != Retain::DontSend && postroad_topics::has_wildcards(&filter);
            asked.push_back(at);
            part.push(Subscription {
                filter,
                options,
                retained: retain != Retain::DontSend,
                only_if_new: retain == Retain::SendIfNew,
            });
            // Each search among retained messages is a command of its own, so that other clients get their turns between them.
            if searches {
                self.ask(
                    SessionRequest::Subscribe { id, subscriptions: std::mem::take(&mut part) },
                    commands,
                );
            }
        }
        if !part.is_empty() {
            self.ask(SessionRequest::Subscribe { id, subscriptions: part }, commands);
        }
        self.subscribing.answers.get_or_default(id).asked = asked;
        self.answer_subscribe(id);
    }

    /// The engine says what came of the next filters of a SUBSCRIBE.
    pub(crate) fn subscribed(
        &mut self,
        id: u16,
        mut granted: Vec<Granted>,
        retained: Option<(EventId, EventId)>,
        commands: &mut Vec<Command>,
    ) {
        self.delivering.retained.extend(retained);
        for Granted { filter, refusal, .. } in &mut granted {
            if refusal.is_some() {
                self.unwatch(filter, commands);
            } else if let Err(limit) = self.watch(filter, commands) {
                *refusal = Some(limit);
                let filters = vec![filter.strip_prefix(NETWORK).unwrap_or(filter).to_owned()];
                self.ask(SessionRequest::Unsubscribe { id: UNASKED, filters }, commands);
            }
            if let Some(refusal) = refusal.as_ref().filter(|_| id == UNASKED) {
                self.refuse_filter(filter, refusal, None);
            }
        }
        let Some(Answer { asked, .. }) = self.subscribing.answers.get_mut(&id) else { return };
        let places: Vec<usize> = asked.drain(..granted.len().min(asked.len())).collect();
        self.subscribing.is_half_answered = !asked.is_empty();
        for (at, Granted { filter, options, refusal }) in places.into_iter().zip(granted) {
            match refusal {
                Some(refusal) => self.refuse_filter(&filter, &refusal, Some((id, at))),
                None if is_elsewhere(&filter) => self.read_place(filter, options, Some((id, at)), commands),
                None => {
                    self.delivering.filters.insert(filter, options);
                    self.set_answer(id, at, options.qos);
                }
            }
        }
        self.answer_subscribe(id);
        self.deliver_held(commands);
    }

    fn set_answer(&mut self, id: u16, at: usize, code: u8) {
        if let Some(answer) =
            self.subscribing.answers.get_mut(&id).and_then(|answer| answer.codes.get_mut(at))
        {
            *answer = Some(code);
        }
    }

    /// Sends a SUBACK once every filter has its code.
    fn answer_subscribe(&mut self, id: u16) {
        let answer = self.subscribing.answers.get(&id).filter(|answer| answer.asked.is_empty());
        let Some(reasons) =
            answer.and_then(|answer| answer.codes.iter().copied().collect::<Option<Vec<u8>>>())
        else {
            return;
        };
        let why =
            self.subscribing.answers.remove(&id).and_then(|answer| answer.why).filter(|_| !self.is_terse);
        self.send_explained(why.as_deref(), |properties| {
            Packet::SubAck(SubAck { id, reasons: reasons.clone(), properties })
        });
    }

    /// Attaches to a place that is not the session's queue.
    fn read_place(
        &mut self,
        filter: String,
        options: FilterOptions,
        answer: Option<(u16, usize)>,
        commands: &mut Vec<Command>,
    ) {
        self.subscribing.refused.remove(&filter);
        if let Some(topics) = filter.strip_prefix(NETWORK) {
            // Its retained messages come from the session's queue.
            self.delivering.filters.insert(topics.to_owned(), granted_elsewhere(options));
        }
        // A client that subscribes again only changes the options.
        let known = self.subscribing.by_filter.get(&filter).copied();
        if let Some(source) = known.and_then(|link| self.delivering.sources.get_mut(&link)) {
            source.options = granted_elsewhere(options);
            if let Some((id, at)) = answer {
                self.set_answer(id, at, granted_elsewhere(options).qos);
            }
            return;
        }
        let spec = match place_of(&filter) {
            Ok(spec) => spec,
            Err(refusal) => return self.refuse_filter(&filter, &refusal, answer),
        };
        self.subscribing.last_link = self.subscribing.last_link.max(SESSION.0) + 1;
        let link = LinkNo(self.subscribing.last_link);
        let source = self.delivering.sources.get_or_default(link);
        source.options = granted_elsewhere(options);
        source.queue = filter.starts_with(QUEUES).then(|| filter.clone());
        self.subscribing.by_filter.insert(filter.clone(), link);
        self.subscribing.links.insert(link, (filter, answer));
        commands.push(Command::OpenConsumer { conn: self.conn, link, spec: Box::new(spec) });
    }

    /// The client reads such a place.
    pub(crate) fn source_opened(&mut self, link: LinkNo, consumer: ConsumerKey, commands: &mut Vec<Command>) {
        if !self.subscribing.links.contains_key(&link) {
            // The client has unsubscribed meanwhile.
            let (mode, leftover) = (CloseMode::Detach, Leftover::Released);
            return commands.push(Command::CloseConsumer { consumer, mode, leftover });
        }
        self.delivering.open(link, consumer);
        let qos = self.delivering.sources.get(&link).map_or(0, |source| source.options.qos);
        self.answer_link(link, qos);
    }

    /// The client can't read such a place.
    pub(crate) fn source_refused(&mut self, link: LinkNo, refusal: &Refusal, commands: &mut Vec<Command>) {
        let source = self.delivering.sources.remove(&link);
        // The client may have unsubscribed meanwhile.
        let Some(((filter, answer), source)) = self.subscribing.links.remove(&link).zip(source) else {
            return;
        };
        self.subscribing.by_filter.remove(&filter);
        self.refuse_filter(&filter, refusal, answer);
        let Some((id, _)) = answer else {
            self.subscribing.refused.insert(filter, source.options);
            return;
        };
        self.answer_subscribe(id);
        self.ask(SessionRequest::Unsubscribe { id: UNASKED, filters: vec![filter] }, commands);
    }

    /// Tries again what could not be resumed, if it is time: the queue or the right may be back.
    pub(crate) fn retry_subscriptions(&mut self, now_ms: u64, commands: &mut Vec<Command>) {
        if self.stage.is_connected() && self.subscribing.next_retry().is_some_and(|at| at <= now_ms) {
            self.subscribing.tried = (now_ms, RETRY_MS.1.min(2 * self.subscribing.tried.1));
            for (filter, options) in std::mem::take(&mut self.subscribing.refused) {
                self.read_place(filter, options, None, commands);
            }
        }
    }

    fn answer_link(&mut self, link: LinkNo, code: u8) {
        let answer = self.subscribing.links.get_mut(&link).and_then(|(_, answer)| answer.take());
        if let Some((id, at)) = answer {
            self.set_answer(id, at, code);
            self.answer_subscribe(id);
        }
    }

    /// Logs the refusal of a filter, and notes it in the answer that waits for it.
    fn refuse_filter(&mut self, filter: &str, refusal: &Refusal, answer: Option<(u16, usize)>) {
        let (peer, client) = (&self.peer_address, &self.client);
        tracing::warn!(%peer, %client, filter, code = %refusal.code, error = %refusal, "a subscription was refused, or closed by the broker");
        let Some((id, at)) = answer else { return };
        self.set_answer(id, at, reason_for_filter(refusal.code));
        if let Some(answer) = self.subscribing.answers.get_mut(&id) {
            answer.why.get_or_insert_with(|| refusal.message.clone());
        }
    }

    pub(crate) fn on_unsubscribe(&mut self, unsubscribe: Unsubscribe, commands: &mut Vec<Command>) {
        let Unsubscribe { id, filters, .. } = unsubscribe;
        if !filters.iter().all(|filter| is_filter(filter)) {
            return self.misbehaved(BAD_FILTER, commands);
        }
        // No subscription has a filter that the dialect refuses.
        let filters: Vec<String> =
            filters.into_iter().map(|filter| self.names.filter(&filter).unwrap_or(filter)).collect();
        for filter in &filters {
            // The end of a subscription of the network detaches its consumers, which would end the connection.
            self.leave_place(&format!("{NETWORK}{filter}"), commands);
        }
        self.ask(SessionRequest::Unsubscribe { id, filters }, commands);
    }

    pub(crate) fn unsubscribed(&mut self, id: u16, ended: &[(String, bool)], commands: &mut Vec<Command>) {
        if id == UNASKED {
            return;
        }
        let reasons = ended
            .iter()
            .map(|(_, existed)| if *existed { reason::SUCCESS } else { reason::NO_SUBSCRIPTION_EXISTED });
        let reasons = reasons.collect();
        for (filter, _) in ended {
            self.unwatch(filter, commands);
            self.delivering.filters.remove(filter.strip_prefix(NETWORK).unwrap_or(filter));
            self.leave_place(filter, commands);
        }
        self.send(&Packet::UnsubAck(SubAck { id, reasons, properties: None }));
    }

    /// Detaches from the place of a filter, if it has one.
    fn leave_place(&mut self, filter: &str, commands: &mut Vec<Command>) {
        self.subscribing.refused.remove(filter);
        let Some(link) = self.subscribing.by_filter.remove(filter) else { return };
        self.answer_link(link, self.delivering.sources.get(&link).map_or(0, |source| source.options.qos));
        self.delivering.flush(commands);
        self.subscribing.links.remove(&link);
        let source = self.delivering.sources.remove(&link);
        if let Some(consumer) = source.and_then(|source| source.consumer()) {
            let (mode, leftover) = (CloseMode::Detach, Leftover::MaybeSeen);
            commands.push(Command::CloseConsumer { consumer, mode, leftover });
        }
    }

    /// The subscriptions that the session had when the client came back to it.
    pub(crate) fn resume_subscriptions(
        &mut self,
        filters: Vec<(String, FilterOptions)>,
        commands: &mut Vec<Command>,
    ) {
        self.subscribing.tried = (self.heard, RETRY_MS.0);
        for (filter, options) in filters {
            if self.is_advisory(&filter) {
                // A repeated subscription makes the engine check the permission again.
                let filter = filter.strip_prefix(NETWORK).unwrap_or(&filter).to_owned();
                let subscriptions =
                    vec![Subscription { filter, options, retained: false, only_if_new: true }];
                self.ask(SessionRequest::Subscribe { id: UNASKED, subscriptions }, commands);
            }
            if is_elsewhere(&filter) {
                self.read_place(filter, options, None, commands);
            } else {
                self.delivering.filters.insert(filter, options);
            }
        }
    }
}

/// QoS 2 needs a session that remembers packet ids, and these messages belong to none.
fn granted_elsewhere(options: FilterOptions) -> FilterOptions {
    FilterOptions { qos: options.qos.min(QoS::AtLeastOnce as u8), ..options }
}

/// How to read `$share/GROUP/FILTER`, `$queue/NAME`, or a subscription of the network.
fn place_of(filter: &str) -> Result<ConsumerSpec, Refusal> {
    if let Some(queue) = filter.strip_prefix(QUEUES) {
        let address = Address::parse(queue, Some(Kind::Queue))?;
        return Ok(ConsumerSpec::new(ConsumerSource::Address(address)));
    }
    if let Some(topics) = filter.strip_prefix(NETWORK) {
        let address = Address { kind: Some(Kind::Topic), name: topics.to_owned(), ..Address::default() };
        let durable = Some(format!("{NETWORK_OBJECT}{topics}"));
        return Ok(ConsumerSpec {
            durable,
            skips_retained: true,
            ..ConsumerSpec::new(ConsumerSource::Address(address))
        });
    }
    let shared = filter.strip_prefix(SHARED).unwrap_or_default();
    let (_, topics) = shared.split_once('/').unwrap_or_default();
    let address = Address { kind: Some(Kind::Topic), name: topics.to_owned(), ..Address::default() };
    // Subscriptions of one group to other topics are others: the name has both.
    let sharing = Some(Sharing { name: shared.to_owned(), global: true });
    // Section 4.8.2: a group gets no retained messages.
    Ok(ConsumerSpec { sharing, skips_retained: true, ..ConsumerSpec::new(ConsumerSource::Address(address)) })
}

/// Whether a text is a topic filter (section 4.7.1): wildcards stand alone in their level, `#` in the last one.
fn is_filter(text: &str) -> bool {
    let topics = match text.strip_prefix(SHARED) {
        None => text,
        Some(shared) => match shared.split_once('/') {
            Some((group, topics)) if !group.is_empty() && !group.contains(['+', '#']) => topics,
            _ => return false,
        },
    };
    let levels = topics.split('/').count();
    let fits = |(at, level): (usize, &str)| match level {
        "+" => true,
        "#" => at + 1 == levels,
        _ => !level.contains(['+', '#']),
    };
    !topics.is_empty() && topics.split('/').enumerate().all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_stand_alone_in_their_level() {
        for good in ["#", "+", "a/#", "+/b/+", "/", "a//b", "$SYS/#", "$share/g/a/#", "$queue/Q"] {
            assert!(is_filter(good), "{good}");
        }
        for bad in ["", "a#", "#/a", "a/b+", "$share/g", "$share//a", "$share/g/", "$share/+/a"] {
            assert!(!is_filter(bad), "{bad}");
        }
    }
}
