//! The permissions of neighbours at a broker with authentication (AU-13). A neighbour that connects has those of its user. One that
//! this broker calls is the user with its name, and may also do what no entry denies, unless its link says otherwise.
//!
//! It needs the right to send to a store to bring messages for it, and the right to receive to draw messages from there. Messages that
//! were addressed to it need no right, and are stopped only by an entry that denies it to receive them.

use crate::access::{Subject, refuse_unless};
use crate::broker::Broker;
use crate::command::{ConnId, Neighbour};
use crate::federation::flow::{joins, receiver, sender};
use crate::federation::peer::connection::Link;
use crate::federation::routing::wildcards;
use crate::join::Join;
use crate::state::{LinkKey, State};
use crate::store::Store;
use crate::store::role::Role;
use postroad_access::{On, Person, Verdict};
use postroad_model::definition::{BASE_TOPIC, LinkRights, Right, topics_of_queue};
use postroad_model::id::StoreKey;
use postroad_model::login::user_name;
use postroad_model::mention::{Mention, without_suggestion};
use postroad_model::message::Message;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::report::ReportOptions;
use postroad_model::settings::Limit;
use postroad_model::transit::{Carried, Transit};
use postroad_record::StoredEvent;
use postroad_resolver::{Ask, Intent, Place, resolve};
use std::sync::Arc;

/// A neighbour that may not do everything.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Party<'a> {
    pub(crate) person: Person<'a>,
    /// True if it may do what no entry mentions.
    is_trusted: bool,
}

impl Party<'_> {
    /// The verdict of the entries, as it holds for this neighbour.
    pub(crate) fn judge(self, verdict: Verdict) -> Verdict {
        Verdict { allowed: verdict.allowed || (self.is_trusted && verdict.entry.is_none()), ..verdict }
    }
}

impl Store {
    /// What a right for this store is about.
    fn subject(&self) -> Subject {
        let name = self.name.to_string();
        if self.is_queue() { Subject::Queue(name) } else { Subject::Topic(name) }
    }
}

impl Link {
    /// The user whose rights and limits its neighbour has.
    pub(crate) fn acts_as(&self) -> Option<&str> {
        self.user().or_else(|| self.neighbour_name())
    }

    fn is_trusted(&self) -> bool {
        self.user().is_none() && self.settings.rights == LinkRights::UnlessDenied
    }
}

impl State {
    /// The neighbour of a link; `None` if it may do everything.
    pub(in crate::federation) fn party<'a>(&'a self, link: &'a Link) -> Option<Party<'a>> {
        let is_trusted = link.is_trusted();
        if !self.knows_users() || (is_trusted && !self.access.entries.has_denials()) {
            return None;
        }
        let user = link.acts_as()?;
        // A broker that is called by its address alone chooses its name, so the groups of that name are not its own.
        let is_proven = link.user().is_some() || !link.settings.to.is_empty();
        let person = if is_proven { self.person(user)? } else { Person { user, groups: &[] } };
        Some(Party { person, is_trusted })
    }

    /// Whether this broker calls a neighbour of that name, which may do what no entry denies.
    pub(in crate::federation) fn is_trusted_neighbour(&self, name: &str) -> bool {
        self.federation
            .peers
            .links
            .values()
            .any(|link| link.is_trusted() && link.neighbour_name() == Some(name))
    }

    pub(in crate::federation) fn verdict_for(
        &self,
        party: Party<'_>,
        right: Right,
        subject: &Subject,
    ) -> Verdict {
        if let Subject::Queue(name) = subject
            && topics_of_queue(name).is_some()
        {
            return Verdict { allowed: self.may_have_subscription(party, right, name), entry: None };
        }
        if let Subject::Queue(name) = subject
            && let Some(topics) = crate::topic::virtual_topic::guarded_topics(self, right, name)
            && let denied @ Verdict { allowed: false, .. } = self.verdict_for(party, Right::Receive, &topics)
        {
            return denied;
        }
        party.judge(self.verdict_of(party.person, right, subject))
    }

    /// Refuses what a neighbour brings for something to which its user may not send.
    pub(in crate::federation) fn check_bringing(&self, conn: ConnId, to: &Subject) -> Result<(), Refusal> {
        let Some(party) = self.federation.peers.of_conn(conn).and_then(|link| self.party(link)) else {
            return Ok(());
        };
        refuse_unless(self.verdict_for(party, Right::Send, to), party.person.user, Right::Send, to)
    }

    /// The refusal of a name that leads nowhere, as a neighbour is told. One without the right for it does not learn whether it exists.
    pub(in crate::federation) fn refusal_for_neighbour(
        &self,
        conn: ConnId,
        name: &str,
        refusal: Refusal,
    ) -> Refusal {
        let party = self.federation.peers.of_conn(conn).and_then(|link| self.party(link));
        let Some(party) = party.filter(|_| refusal.code != Code::NotAuthorized) else { return refusal };
        let queue = match Role::of(name).is_temporary() {
            true => self.temporary_subject(name, None),
            false => Subject::Queue(name.to_owned()),
        };
        // The queue is gone, and with it the knowledge of who may answer.
        let may_be_answer = refusal.code == Code::TempGone && self.has_some_right(party.person);
        if !may_be_answer
            && !self.verdict_for(party, Right::Send, &Subject::Topic(name.to_owned())).allowed
            && let Err(lacks) = self.check_bringing(conn, &queue)
        {
            return lacks;
        }
        Refusal { message: without_suggestion(&refusal.message), ..refusal }
    }

    /// As [`Self::check_bringing`], for a store.
    pub(in crate::federation) fn check_bringing_to(
        &self,
        conn: ConnId,
        store: StoreKey,
    ) -> Result<(), Refusal> {
        if !self.knows_users() {
            return Ok(());
        }
        // Whoever sends to another broker is asked there, and of a publication its topic counts.
        let to = self.store(store).filter(|store| !store.is_transmission() && !store.is_hidden);
        to.map_or(Ok(()), |store| match store.owner {
            Some(_) => self.check_bringing(conn, &self.temporary_subject(&store.name, None)),
            None => self.check_bringing(conn, &store.subject()),
        })
    }

    /// As [`Self::check_bringing`], for a publication that has no channel of its own. `target` is the store that its flow names.
    pub(in crate::federation) fn check_publication(
        &self,
        conn: ConnId,
        target: Option<StoreKey>,
        carried: &Carried,
    ) -> Result<(), Refusal> {
        let Some(name) = carried.topic.as_ref().filter(|_| self.knows_users()) else { return Ok(()) };
        let is_published = match target {
            Some(store) => self.fanout.log == Some(store),
            None => carried
                .transit
                .as_ref()
                .and_then(|it| it.destination.as_ref())
                .is_some_and(|to| to.store == crate::channel::fanout::TOPICS),
        };
        match is_published {
            true => self.check_bringing(
                conn,
                &Subject::Topic(self.federation.publications.local.inward(name).to_string()),
            ),
            false => Ok(()),
        }
    }

    /// Whether a neighbour's user lacks some rights.
    pub(in crate::federation) fn is_limited(&self, link: &Link) -> bool {
        self.party(link).is_some()
    }

    /// Whether a neighbour may bring publications of a topic, by its name in the network.
    pub(in crate::federation) fn may_bring_topic(&self, conn: ConnId, name: &str) -> bool {
        self.filters_let_in(conn, postroad_model::definition::DestinationKind::Topic, name)
            && self
                .check_bringing(
                    conn,
                    &Subject::Topic(self.federation.publications.local.inward(name).to_string()),
                )
                .is_ok()
    }

    /// Whether a join of publications must wait: nobody knows its neighbour's user, who may be denied some topics.
    /// A leaf's join to a hub that is left behind goes on, because another hub gets its queue once it has caught up.
    pub(in crate::federation) fn awaits_login(&self, join: &Join) -> bool {
        let has_come =
            |link: &Link| self.knows_login(link) && link.neighbour_name() == join.interested.as_deref();
        self.fanout.log == Some(join.source)
            && self.knows_users()
            && join.keeps_for.is_none()
            && !self.federation.peers.links.values().any(has_come)
            && !(self.federation.is_leaf()
                && join.interested.as_deref().is_some_and(|hub| self.federation.is_left_behind(hub)))
    }

    /// A command that comes over a link has the rights of the link's user, whoever the neighbour says has sent it. For a neighbour that
    /// was called, that is the user with its name.
    pub(in crate::federation) fn with_link_user(
        &self,
        conn: ConnId,
        store: StoreKey,
        transit: Arc<Transit>,
    ) -> Arc<Transit> {
        if transit.user.is_none() && !self.takes_commands(store) {
            return transit;
        }
        let neighbour = self.federation.peers.of_conn(conn).and_then(|link| link.neighbour.as_ref());
        let user =
            neighbour.map(|it| if it.call.is_some() { it.hello.name.clone() } else { it.user.clone() });
        Arc::new(Transit { user, ..Transit::clone(&transit) })
    }

    /// As [`Self::check_bringing`], for a queue at another broker. That broker asks only for the rights of this one.
    pub(in crate::federation) fn check_passing(
        &self,
        conn: ConnId,
        queue: &str,
        broker: &str,
    ) -> Result<(), Refusal> {
        match self.knows_users() {
            false => Ok(()),
            true if Role::of(queue).is_temporary() => {
                self.check_bringing(conn, &self.temporary_subject(queue, Some(broker)))
            }
            true => {
                self.check_bringing(conn, &Subject::Queue(queue.to_owned()))?;
                let Some(party) = self.federation.peers.of_conn(conn).and_then(|link| self.party(link))
                else {
                    return Ok(());
                };
                self.denial_of_topic(party, Right::Send, queue).map_or(Ok(()), |denial| {
                    refuse_unless(denial, party.person.user, Right::Send, &Subject::Topic(queue.to_owned()))
                })
            }
        }
    }

    /// The entry that denies a neighbour the topic or channel of this name: an address at another broker does not say its kind. Entries
    /// for all topics don't count, as they would stop messages for all queues.
    fn denial_of_topic(&self, party: Party<'_>, right: Right, name: &str) -> Option<Verdict> {
        if !self.access.entries.has_denials() {
            return None;
        }
        let is_named = |on: &On| matches!(on, On::Topic(name) | On::Own(name) if name != BASE_TOPIC);
        let way = self.way_of_subject(party.person.user, &Subject::Topic(name.to_owned()));
        // The channel need not exist here.
        let way = std::iter::once(On::Topic(name.to_owned())).chain(way).filter(is_named);
        let way = std::iter::once(On::Exact(name.to_owned())).chain(way);
        Some(self.access.entries.may(party.person, right, way)).filter(|it| !it.allowed && it.entry.is_some())
    }

    /// Whether an entry denies a neighbour to receive something.
    fn is_denied(&self, party: Party<'_>, of: &Subject) -> bool {
        if matches!(of, Subject::Queue(name) if topics_of_queue(name).is_some()) {
            return !self.verdict_for(party, Right::Receive, of).allowed;
        }
        matches!(
            self.verdict_of(party.person, Right::Receive, of),
            Verdict { allowed: false, entry: Some(_) }
        )
    }

    /// Whether an entry keeps a message that is addressed to another broker off a link. Answers to temporary queues pass.
    /// A repeated publication was judged by its topic.
    pub(in crate::federation) fn bars_addressed(&self, conn: ConnId, event: &StoredEvent) -> bool {
        self.access.entries.has_denials()
            && event
                .destination()
                .filter(|to| {
                    !Role::of(&to.store).is_temporary() && to.store != crate::channel::fanout::TOPICS
                })
                .is_some_and(|to| {
                    let party = self.federation.peers.of_conn(conn).and_then(|link| self.party(link));
                    party.is_some_and(|party| {
                        self.is_denied(party, &Subject::Queue(to.store.clone()))
                            || self.denial_of_topic(party, Right::Receive, &to.store).is_some()
                    })
                })
    }

    /// Whether an entry keeps the events of an operator's join off a link.
    pub(in crate::federation) fn bars_join(&self, link: &Link, join: &Join) -> bool {
        let source = self.store(join.source).filter(|_| join.interested.is_none());
        source.zip(self.party(link)).is_some_and(|(source, party)| self.is_denied(party, &source.subject()))
    }

    /// The reports that a neighbour's message may cause. Those that go back over its link need no right.
    pub(in crate::federation) fn reports_of_neighbour(
        &self,
        conn: ConnId,
        asked: ReportOptions,
        message: &Message,
    ) -> ReportOptions {
        if !self.knows_users() || message.reply_to().is_none() {
            return asked;
        }
        let Some((link, party)) =
            self.federation.peers.of_conn(conn).and_then(|link| Some((link, self.party(link)?)))
        else {
            return asked;
        };
        let place = crate::report::reply_address(message)
            .and_then(|to| resolve(self, &Ask::new(&to, Intent::Put), &mut ()));
        if matches!(place, Ok(Place::Away { xmitq, .. }) if link.served_queues().contains(&xmitq)) {
            return asked;
        }
        let to = self.subject_of_reply(message);
        let Some(to) = to.filter(|to| !self.verdict_for(party, Right::Send, to).allowed) else {
            return asked;
        };
        if !asked.needs_reply_to() {
            return asked.not_returned();
        }
        let (user, to) = (party.person.user, to.named());
        tracing::warn!(link = %link.name, user, %to, "report messages suppressed for a peer's message: the peer lacks the permission \
             'send' for the reply-to address");
        asked.only_marks().not_returned()
    }

    /// Whether a neighbour may get messages of a queue, channel or topic.
    pub(in crate::federation) fn may_get(&self, link: &Link, of: &Subject) -> bool {
        self.party(link).is_none_or(|party| self.verdict_for(party, Right::Receive, of).allowed)
    }

    /// As [`Self::may_get`], for the neighbour of this name and a topic or channel. A link that is down, perhaps for good, has no
    /// say while another one runs; nor has one whose user is gone while another one may come back.
    pub(in crate::federation) fn may_hear(&self, neighbour: &str, topic: &str) -> bool {
        if !self.knows_users() {
            return true;
        }
        let links = self.federation.peers.links.values();
        let links = links.filter(|link| self.knows_login(link) && link.neighbour_name() == Some(neighbour));
        let rank =
            |link: &Link| (link.conn.is_some(), link.user().is_none_or(|user| !self.was_deleted(user)));
        let best = links.clone().map(rank).max();
        let mut limited =
            links.filter(|link| Some(rank(link)) == best && self.party(link).is_some()).peekable();
        limited.peek().is_none() || {
            let topic = Subject::Topic(topic.to_owned());
            limited.all(|link| self.may_get(link, &topic))
        }
    }

    /// Whether it is known as whom the neighbour of a link comes. Not if the link is down and its user is gone: it will come as
    /// another one.
    fn knows_login(&self, link: &Link) -> bool {
        let is_deleted = link.user().is_some_and(|user| self.was_deleted(user));
        link.conn.is_some() || (!is_deleted && (link.neighbour.is_some() || link.login.is_some()))
    }
}

impl Broker {
    /// Ends the connections of peers whose users are deleted. Such a peer counts as offline at once, so that it keeps its backlog.
    fn cut_deleted_users(&mut self) {
        let state = &self.storage.state;
        let logins = state.federation.peers.links.values().filter_map(|link| link.conn.zip(link.user()));
        let deleted = logins.filter(|(_, user)| state.was_deleted(user));
        for (conn, user) in deleted.map(|(conn, user)| (conn, user_name(user).to_owned())).collect::<Vec<_>>()
        {
            let text =
                format!("the {} was removed, or may no longer connect as a broker", Mention::User(&user));
            self.hang_up(conn, Refusal::new(Code::NotAuthorized, &user, text));
            self.disconnect(conn);
        }
    }

    /// Users, groups or entries have changed: what neighbours bring and get is decided anew.
    pub(in crate::federation) fn review_neighbours(&mut self) {
        self.cut_deleted_users();
        let state = &mut self.storage.state;
        if state.federation.peers.links.is_empty() {
            return;
        }
        state.federation.routing.demand.plan_all();
        wildcards::note_permissions(state);
        crate::topic::virtual_topic::review::note_all(&mut self.storage);
        let state = &mut self.storage.state;
        state
            .channels
            .keys()
            .for_each(|channel| state.federation.routing.interest.look_at(Arc::clone(channel)));
        let open = self.storage.state.federation.flows.inflows.values().filter_map(|inflow| inflow.producer);
        let open: Vec<_> = open
            .filter_map(|key| {
                let producer = self.clients.producers.get(key)?;
                let refused = self.storage.state.check_bringing_to(producer.conn(), producer.store()?).err();
                Some((key, refused?))
            })
            .collect();
        for (producer, refusal) in open {
            receiver::stop_flow(self, producer, refusal);
        }
        let state = &self.storage.state;
        let outflows = &state.federation.flows.outflows;
        let of_joins = outflows.values().filter(|flow| joins::join_of(state, flow.queue).is_some());
        for flow in of_joins.map(|flow| flow.key).collect::<Vec<_>>() {
            sender::leave_wrong_link(self, flow);
        }
        sender::wake_links(&mut self.storage);
        self.storage.work.schedule(crate::scheduler::Task::Talk);
    }
}

impl State {
    /// Refuses one more flow of a neighbour.
    pub(in crate::federation) fn check_flows(&self, conn: ConnId) -> Result<(), Refusal> {
        let Some(user) = self.neighbour_user(conn) else { return Ok(()) };
        let peer = self.federation.peers.of_conn(conn).and_then(|link| link.peer());
        let inflows = &self.federation.flows.inflows;
        let open = inflows.values().filter(|flow| Some(flow.peer) == peer && flow.producer.is_some());
        self.check_limit(user, Limit::Links, || open.count() as u64 + 1)
    }

    /// Whether a message is discarded because its neighbour has too many dead letters, and it must not wait and hold up the link. That
    /// is an answer to a temporary queue that is gone, or a forbidden publication that a wildcard subscriber has drawn.
    pub(in crate::federation) fn discards_beyond_quota(
        &self,
        conn: ConnId,
        queue: StoreKey,
        size: u64,
        why: &Refusal,
        is_publication: bool,
    ) -> bool {
        let is_undeliverable =
            why.code == Code::TempGone || (is_publication && why.code == Code::NotAuthorized);
        let link = self.federation.peers.of_conn(conn).filter(|_| is_undeliverable);
        let Some(user) = link.and_then(|link| self.party(link)).map(|party| party.person.user) else {
            return false;
        };
        let is_beyond = self.check_dead_letter_limits(user, queue, size).is_err();
        if is_beyond {
            tracing::warn!(
                user,
                reason = %why.code,
                "undeliverable message from a peer discarded: the peer's user has reached its dead-letter limit"
            );
        }
        is_beyond
    }
}

impl Broker {
    /// The same for a neighbour that calls. A connection that replaces its last one is not one more.
    pub(in crate::federation) fn check_link_limit(
        &self,
        key: LinkKey,
        neighbour: &Neighbour,
    ) -> Result<LinkKey, Refusal> {
        let replaces =
            self.storage.state.federation.peers.links.get(&key).is_some_and(|link| link.conn.is_some());
        if neighbour.call.is_none() && !replaces {
            self.check_connections(&neighbour.user)?;
        }
        Ok(key)
    }
}

impl State {
    /// Whether messages for a queue of another broker leave over this link.
    pub(in crate::federation) fn leads_over(&self, link: &Link, queue: &str, broker: &str) -> bool {
        let ask = Ask { queue, broker: Some(broker), kind: None, named_object: false, intent: Intent::Put };
        link.neighbour_name() == Some(broker)
            || matches!(resolve(self, &ask, &mut ()), Ok(Place::Away { xmitq, .. }) if link.served_queues().contains(&xmitq))
    }
}
