//! What neighbours may do where users log in: a link acts as the user as whom its neighbour logged in (AU-13). That user needs the
//! right to send to a store to bring messages for it, and the right to receive to get what others send there.
//!
//! Whom this broker has called is no user here, and may do everything.

use super::Subject;
use crate::broker::Broker;
use crate::command::ConnId;
use crate::join::Join;
use crate::link::call::Link;
use crate::state::State;
use crate::store::Store;
use postroad_model::definition::Right;
use postroad_model::id::StoreKey;
use postroad_model::message::Message;
use postroad_model::refusal::Refusal;
use postroad_model::report::ReportOptions;
use postroad_model::transit::{Carried, Transit};
use postroad_resolver::{Ask, Intent, Place, resolve};
use std::sync::Arc;

impl Store {
    /// What a right for this store is about.
    fn subject(&self) -> Subject {
        let name = self.name.to_string();
        if self.is_queue() { Subject::Queue(name) } else { Subject::Topic(name) }
    }
}

impl State {
    /// The user as whom a neighbour logged in; `None` if it may do everything.
    fn user_of<'a>(&'a self, link: &'a Link) -> Option<&'a str> {
        self.person(link.user()?).map(|person| person.user)
    }

    /// Refuses what a neighbour brings for something to which its user may not send.
    pub(crate) fn check_bringing(&self, conn: ConnId, to: &Subject) -> Result<(), Refusal> {
        let user = self.links.of_conn(conn).and_then(|link| self.user_of(link));
        user.map_or(Ok(()), |user| self.check_right(user, Right::Send, to))
    }

    /// As [`Self::check_bringing`], for a store.
    pub(crate) fn check_bringing_to(&self, conn: ConnId, store: StoreKey) -> Result<(), Refusal> {
        if !self.knows_users() {
            return Ok(());
        }
        // Whoever sends to another broker is asked there, and of a publication its topic counts.
        let to = self.store(store).filter(|store| !store.is_transmission() && !store.is_hidden);
        // The name of a temporary queue is its only protection, as for clients.
        let to = to.filter(|store| store.owner.is_none());
        to.map_or(Ok(()), |store| self.check_bringing(conn, &store.subject()))
    }

    /// As [`Self::check_bringing`], for a publication that has no channel of its own.
    pub(crate) fn check_publication(
        &self,
        conn: ConnId,
        store: StoreKey,
        carried: &Carried,
    ) -> Result<(), Refusal> {
        match carried.topic.as_ref().filter(|_| self.topics.log == Some(store)) {
            Some(name) => {
                self.check_bringing(conn, &Subject::Topic(self.topics.abroad.inward(name).to_string()))
            }
            None => Ok(()),
        }
    }

    /// Whether a join of publications must wait: nobody knows its neighbour's user, who may be denied some topics.
    pub(crate) fn awaits_login(&self, join: &Join) -> bool {
        let has_come =
            |link: &Link| self.knows_login(link) && link.neighbour_name() == join.interested.as_deref();
        self.topics.log == Some(join.source) && self.knows_users() && !self.links.table.values().any(has_come)
    }

    /// A command that comes over a link has the rights of the link's user, whoever the neighbour says has sent it. For a neighbour that
    /// was called, that is the user with its name.
    pub(crate) fn with_link_user(
        &self,
        conn: ConnId,
        store: StoreKey,
        transit: Arc<Transit>,
    ) -> Arc<Transit> {
        if transit.user.is_none() && !self.takes_commands(store) {
            return transit;
        }
        let neighbour = self.links.of_conn(conn).and_then(|link| link.neighbour.as_ref());
        let user =
            neighbour.map(|it| if it.call.is_some() { it.hello.name.clone() } else { it.user.clone() });
        Arc::new(Transit { user, ..Transit::clone(&transit) })
    }

    /// As [`Self::check_bringing`], for a queue at another broker. That broker asks only for the rights of this one.
    pub(crate) fn check_passing(&self, conn: ConnId, queue: &str) -> Result<(), Refusal> {
        if !self.knows_users() || queue.starts_with("$tmp.") {
            return Ok(());
        }
        self.check_bringing(conn, &Subject::Queue(queue.to_owned()))
    }

    /// The reports that a neighbour's message may cause. Those that go back over its link need no right.
    pub(crate) fn reports_of_neighbour(
        &self,
        conn: ConnId,
        asked: ReportOptions,
        message: &Message,
    ) -> ReportOptions {
        if !self.knows_users() || message.reply_to().is_none() {
            return asked;
        }
        let Some((link, user)) = self.links.of_conn(conn).and_then(|link| Some((link, self.user_of(link)?)))
        else {
            return asked;
        };
        let place = crate::report::reply_address(message)
            .and_then(|to| resolve(self, &Ask::new(&to, Intent::Put), &mut ()));
        if matches!(place, Ok(Place::Away { xmitq, .. }) if link.served_queues().contains(&xmitq)) {
            return asked;
        }
        self.reports_for(user, asked, message).unwrap_or_else(|refusal| {
            tracing::warn!(link = %link.name, error = %refusal, "a neighbour's message gets no reports");
            ReportOptions::default().not_returned()
        })
    }

    /// Whether a neighbour may get messages of a queue, channel or topic.
    pub(crate) fn may_get(&self, link: &Link, of: &Subject) -> bool {
        self.user_of(link).is_none_or(|user| self.verdict(user, Right::Receive, of).allowed)
    }

    /// As [`Self::may_get`], for the neighbour of this name and a topic or channel. A link that is down, perhaps for good, has no
    /// say while another one runs; nor has one whose user is gone while another one may come back.
    pub(crate) fn may_hear(&self, neighbour: &str, topic: &str) -> bool {
        if !self.knows_users() {
            return true;
        }
        let links = self.links.table.values();
        let links = links.filter(|link| self.knows_login(link) && link.neighbour_name() == Some(neighbour));
        let rank =
            |link: &Link| (link.conn.is_some(), link.user().is_none_or(|user| !self.was_deleted(user)));
        let best = links.clone().map(rank).max();
        let mut limited =
            links.filter(|link| Some(rank(link)) == best && self.user_of(link).is_some()).peekable();
        limited.peek().is_none() || {
            let topic = Subject::Topic(topic.to_owned());
            limited.all(|link| self.may_get(link, &topic))
        }
    }

    /// Whether it is known as whom the neighbour of a link comes. Not if the user from before the start is gone: it will come as
    /// another one.
    fn knows_login(&self, link: &Link) -> bool {
        let is_remembered = link.login.is_some() && link.user().is_none_or(|user| !self.was_deleted(user));
        link.neighbour.is_some() || is_remembered
    }
}

impl Broker {
    /// Users, groups or entries have changed: what neighbours bring and get is decided anew.
    pub(super) fn review_neighbours(&mut self) {
        let state = &mut self.storage.state;
        if state.links.table.is_empty() {
            return;
        }
        state.links.demand.plan_all();
        state.channels.keys().for_each(|channel| state.links.interest.look_at(Arc::clone(channel)));
        let open = self.storage.state.links.inflows.values().filter_map(|inflow| inflow.producer);
        let open: Vec<_> = open
            .filter_map(|key| {
                let producer = self.clients.producers.get(key)?;
                let refused = self.storage.state.check_bringing_to(producer.conn(), producer.store()?).err();
                Some((key, refused?))
            })
            .collect();
        for (producer, refusal) in open {
            self.stop_flow(producer, refusal);
        }
        self.storage.work.schedule(crate::work::Task::Talk);
    }
}
