//! Shared subscriptions to topics. Each is filled by the rights of one user, at first its maker. Other users may share it if they
//! may receive all of its topics (AU-10).

use super::{Subject, stem_of};
use crate::broker::Broker;
use crate::channel::named_object::Object;
use crate::command::{ConnId, ConsumerKey};
use crate::state::State;
use crate::{federation, session};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{BRIDGE_CLIENT, Right};
use postroad_model::id::ObjectKey;
use postroad_model::login::user_name;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::ObjectType;
use postroad_record::{Fact, Owner, Record};

impl Object {
    /// Whether it is a client's own durable subscription to a channel, whose user is kept as a fact (AU-33).
    pub(crate) fn takes_subscriber(&self) -> bool {
        matches!(&self.owner, Owner::Client(id) if !id.starts_with(BRIDGE_CLIENT))
            && self.settings.topics.is_none()
            && self.settings.persistent
            && self.settings.object_type == ObjectType::Exclusive
    }
}

impl State {
    /// The principal of a subscription to topics, or the user of one to a channel.
    pub(super) fn subscriber_of<'a>(&'a self, object: &'a Object) -> Option<&'a str> {
        let of_topics = object.settings.topics.as_ref().map(|topics| &topics.user);
        of_topics.or_else(|| self.facts.subscribers.get(&object.key)).map(String::as_str)
    }

    /// Whether a user may receive every topic of a filter. Entries for other users don't matter.
    pub(crate) fn may_have_all(&self, user: &str, filter: &str) -> bool {
        user.is_empty() || self.verdict(user, Right::Receive, &Subject::Topics(filter.to_owned())).allowed
    }

    /// Whether a principal may receive every topic of a filter that an earlier one may.
    pub(super) fn covers(&self, principal: &str, earlier: &str, filter: &str) -> bool {
        let policies = [principal, earlier].into_iter().filter_map(|it| self.policy(it));
        let mut samples = policies.flat_map(|policy| policy.samples(filter));
        samples.all(|topic| !self.withholds(principal, &topic) || self.withholds(earlier, &topic))
    }

    /// The filter of a subscription that fills a queue for a wider token of the same user. The principal may not read that queue: a
    /// demoted user would go on receiving the topics through it.
    pub(super) fn wider_filling(&self, principal: &str, right: Right, queue: &str) -> Option<&str> {
        if !matches!(right, Right::Receive | Right::Browse)
            || !self.access.company.has_other_tokens(principal)
        {
            return None;
        }
        let fills =
            |to: &str| to == queue || Address::parse(to, Some(Kind::Queue)).is_ok_and(|to| to.name == queue);
        let mut subscriptions = self.objects.values().filter_map(|object| object.settings.topics.as_ref());
        let wider = subscriptions.find(|topics| {
            user_name(&topics.user) == user_name(principal)
                && fills(&topics.to)
                && !self.covers(principal, &topics.user, &topics.filter)
        });
        wider.map(|topics| topics.filter.as_str())
    }

    /// Refuses a backlog that was collected for a token of the same user with more permissions.
    pub(crate) fn check_backlog(&self, key: ObjectKey, principal: &str) -> Result<(), Refusal> {
        let object = &self.objects[&key];
        let Some(topics) = object.settings.topics.as_ref().filter(|it| it.user != principal) else {
            return Ok(());
        };
        let is_empty =
            self.object_index.backlogs.get(&key).is_some_and(|queue| self.stores[*queue].log.is_empty())
                && self.kept_for(object.reader).0 == 0;
        let covers = |filter: &String| self.covers(principal, &topics.user, filter);
        let is_covered = match session::session_filters(self, &object.owner) {
            Some(filters) if topics.filter.is_empty() => filters.keys().all(covers),
            _ => covers(&topics.filter),
        };
        if is_empty || is_covered {
            return Ok(());
        }
        let text = format!(
            "the backlog of subscription '{}' was collected with an OAuth token that had more permissions: log in with an equivalent \
             token, or have an operator purge the subscription",
            object.name
        );
        Err(Refusal::new(Code::NotAuthorized, &object.name, text))
    }
}

impl Broker {
    /// A subscription gets the permissions of the credentials that resume it. One to a channel belongs to the user who opens it first.
    pub(crate) fn rebind(&mut self, key: ObjectKey, conn: ConnId) {
        let (state, principal) = (&self.storage.state, self.user_of(conn));
        let is_unowned =
            state.objects[&key].takes_subscriber() && !state.facts.subscribers.contains_key(&key);
        if is_unowned && state.knows_users() {
            let user = Some(user_name(principal).to_owned());
            return self.storage.record_fact(Fact::Subscriber { object: key, user });
        }
        let topics = self.storage.state.objects[&key].settings.topics.as_ref();
        if topics.is_some_and(|it| it.user != principal && user_name(&it.user) == user_name(principal)) {
            self.set_principal(key, self.user_of(conn).to_owned());
        }
    }

    pub(super) fn set_principal(&mut self, key: ObjectKey, principal: String) {
        let object = &self.storage.state.objects[&key];
        let mut settings = (*object.settings).clone();
        let Some(topics) = settings.topics.as_mut() else {
            return self.storage.record_fact(Fact::Subscriber { object: key, user: Some(principal) });
        };
        topics.user = principal;
        let (reader, durable) = (object.reader, settings.persistent);
        self.storage.record(Record::ObjectAltered { object: key, settings }, durable);
        self.storage.state.readers[reader].cleared = None;
    }

    /// Rights have changed. A subscription whose user lacks some of its topics goes to a consumer who has them all, and consumers who
    /// may not share it any more are closed.
    pub(super) fn review_sharers(&mut self) {
        self.review_network_consumers();
        let objects = self.storage.state.objects.values();
        let objects = objects
            .filter(|object| federation::network_subscription_of(&self.storage.state, object).is_none());
        let shared = objects.filter(|object| {
            object.settings.topics.is_some() && object.settings.object_type == ObjectType::Shared
        });
        for key in shared.map(|object| object.key).collect::<Vec<_>>() {
            for (_, conn) in self.sharers(key) {
                self.inherit(key, conn, |state, user, filter| !state.may_have_all(user, filter));
            }
            self.close_other_sharers(key);
        }
    }

    fn sharers(&self, key: ObjectKey) -> Vec<(ConsumerKey, ConnId)> {
        let consumers = self.storage.state.backlog(key).into_iter().flat_map(|queue| &queue.consumers);
        consumers.map(|&consumer| (consumer, self.clients.consumers[consumer].conn)).collect()
    }

    /// Closes the consumers of a subscription who may not share it any more.
    fn close_other_sharers(&mut self, key: ObjectKey) {
        for (consumer, conn) in self.sharers(key) {
            if let Err(refusal) = self.storage.state.check_sharing(key, self.user_of(conn)) {
                self.throw_out(consumer, refusal);
            }
        }
    }

    /// Closes the consumers of subscriptions of the network who may not have all of their topics any more.
    fn review_network_consumers(&mut self) {
        let state = &self.storage.state;
        let queues =
            state.objects.values().filter_map(|it| Some((it.key, federation::network_queue_of(state, it)?)));
        let consumers = queues
            .flat_map(|(key, queue)| state.stores[queue].expect_queue().rings.all().map(move |it| (key, it)));
        let refused = consumers.filter_map(|(key, consumer)| {
            let user = self.user_of(self.clients.consumers[consumer].conn);
            Some((consumer, state.check_claim(key, user).err()?))
        });
        for (consumer, refusal) in refused.collect::<Vec<_>>() {
            self.throw_out(consumer, refusal);
        }
    }

    /// A new consumer inherits a subscription to which its user could not attach any more.
    pub(crate) fn inherit_orphan(&mut self, key: ObjectKey, conn: ConnId) {
        if self.storage.state.consumer_of(key).is_none() {
            self.rebind(key, conn);
        }
        // A narrow token must not narrow the subscription for consumers with wider permissions.
        let has_lost = |state: &State, principal: &str, filter: &str| {
            let is_token = user_name(principal) != principal;
            state.withholds(principal, &stem_of(filter))
                || (is_token && !state.may_have_all(principal, filter))
        };
        if self.inherit(key, conn, has_lost) {
            self.close_other_sharers(key);
        }
    }

    /// Gives a subscription to the user of a connection, if that may have all of its topics and its own user has lost some. True if so.
    fn inherit(
        &mut self,
        key: ObjectKey,
        conn: ConnId,
        has_lost: impl Fn(&State, &str, &str) -> bool,
    ) -> bool {
        let (state, heir) = (&self.storage.state, self.user_of(conn));
        let object = &state.objects[&key];
        let Some(topics) = object.settings.topics.as_ref().filter(|topics| topics.user != heir) else {
            return false;
        };
        let inherits =
            has_lost(state, &topics.user, &topics.filter) && state.may_have_all(heir, &topics.filter);
        if inherits {
            tracing::warn!(subscription = %object.name, from = user_name(&topics.user), to = user_name(heir), "shared subscription now uses \
                 another subscriber's permissions: its previous user lost access to the topics");
            self.set_principal(key, self.user_of(conn).to_owned());
        }
        inherits
    }
}
