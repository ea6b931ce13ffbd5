//! Shared subscriptions to topics. Each is filled by the rights of one user, at first its maker. Other users may share it if they
//! may receive all of its topics (AU-10).

use super::{Clearance, MANY_ENTRIES, stem_of};
use crate::broker::Broker;
use crate::command::{ConnId, ConsumerKey};
use crate::state::State;
use crate::topic::settings::before_wildcards;
use crate::topic::{network, settings};
use postroad_access::On;
use postroad_model::definition::Right;
use postroad_model::id::ObjectKey;
use postroad_model::settings::ObjectType;
use postroad_record::Record;
use postroad_topics::below;

impl State {
    /// Whether a user may receive every topic of a filter. Entries for other users don't matter.
    pub(crate) fn may_have_all(&self, user: &str, filter: &str) -> bool {
        let (clearance, root) = (self.clearance(user, filter), before_wildcards(filter));
        if clearance != Clearance::Some {
            return clearance == Clearance::All;
        }
        let denies = |on: &On| {
            let (On::Topic(name) | On::Own(name)) = on else { return false };
            let string = settings::string_of_object(self, name).unwrap_or(name);
            let topic = match on {
                On::Own(_) if string.is_empty() => user.to_owned(),
                On::Own(_) => format!("{string}/{user}"),
                _ => string.to_owned(),
            };
            (root.is_empty() || below(&topic, root).is_some()) && self.withholds(user, &topic)
        };
        let mut entries = self.access.entries.topics_with(Right::Receive);
        // `A.>` allows the topic `A`, and not `A/B`.
        !self.withholds(user, root)
            && (root.is_empty() || !self.withholds(user, &format!("{root}/+")))
            && !entries.by_ref().take(MANY_ENTRIES).any(denies)
            && entries.next().is_none()
    }
}

impl Broker {
    /// Rights have changed. A subscription whose user lacks some of its topics goes to a consumer who has them all, and consumers who
    /// may not share it any more are closed.
    pub(super) fn review_sharers(&mut self) {
        self.review_network_consumers();
        let objects = self.storage.state.objects.values();
        let objects = objects.filter(|object| network::register_of(&self.storage.state, object).is_none());
        let shared = objects.filter(|object| {
            object.settings.topics.is_some() && object.settings.object_type == ObjectType::Shared
        });
        for key in shared.map(|object| object.key).collect::<Vec<_>>() {
            let consumers = self.storage.state.backlog(key).into_iter().flat_map(|queue| &queue.consumers);
            let sharers: Vec<(ConsumerKey, ConnId)> =
                consumers.map(|&consumer| (consumer, self.clients.consumers[consumer].conn)).collect();
            for &(_, conn) in &sharers {
                self.inherit(key, conn, |state, user, filter| !state.may_have_all(user, filter));
            }
            for (consumer, conn) in sharers {
                if let Err(refusal) = self.storage.state.check_sharing(key, self.user_of(conn)) {
                    self.throw_out(consumer, refusal);
                }
            }
        }
    }

    /// Closes the consumers of subscriptions of the network who may not have all of their topics any more.
    fn review_network_consumers(&mut self) {
        let state = &self.storage.state;
        let queues = state.objects.values().filter_map(|it| Some((it.key, network::queue_of(state, it)?)));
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
        self.inherit(key, conn, |state, user, filter| state.withholds(user, &stem_of(filter)));
    }

    fn inherit(&mut self, key: ObjectKey, conn: ConnId, has_lost: impl Fn(&State, &str, &str) -> bool) {
        let (state, heir) = (&self.storage.state, self.user_of(conn));
        let object = &state.objects[&key];
        let mut settings = (*object.settings).clone();
        let Some(topics) = settings.topics.as_mut().filter(|topics| topics.user != heir) else { return };
        if has_lost(state, &topics.user, &topics.filter) && state.may_have_all(heir, &topics.filter) {
            tracing::warn!(subscription = %object.name, from = %topics.user, to = heir, "a shared subscription goes by the rights of another user");
            heir.clone_into(&mut topics.user);
            let (reader, durable) = (object.reader, settings.persistent);
            self.storage.record(Record::ObjectAltered { object: key, settings }, durable);
            self.storage.state.readers[reader].cleared = None;
        }
    }
}
