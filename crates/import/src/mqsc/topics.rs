//! Topics and subscriptions that a script defines: `[[topic]]`, `[[subscription]]`, `[[stream]]`. Topic strings are kept exactly:
//! `/a`, `a/` and `a` are three topics.

use super::Importer;
use super::objects::Object;
use crate::Fate;
use crate::document::Head;
use postroad_model::address::Address;
use postroad_model::definition::{BASE_TOPIC, Reach, StreamSettings, SubscriptionSettings, TopicSettings};
use postroad_model::name::{check_broker_name, check_queue_name};
use postroad_selector::Selector;
use postroad_topics::below;
use serde_json::json;

impl Importer {
    pub(super) fn topic(&mut self, mut object: Object) {
        let topic_string = object.text("TOPICSTR").to_owned();
        if topic_string.is_empty() && object.name != BASE_TOPIC {
            return self.whole(object, Fate::Missing, "the topic string is missing");
        } else if !self.taken_topics.insert(topic_string) && !self.streams.contains_key(&object.name) {
            return self.whole(object, Fate::Missing, "another object has the same topic string");
        }
        let description = self.description(&mut object);
        self.cluster_topic(&mut object);
        if let Some(settings) = self.topic_settings(&mut object)
            && self.define(Head::Topic, &object, &settings, &description)
        {
            self.topic_objects.insert(object.name.clone());
            self.subject(&object, Fate::Taken, "[[topic]]");
        }
    }

    /// Defines the topic objects that the script needs and leaves out. All topics inherit the priority 0 of IBM MQ's root.
    pub(super) fn implied_topics(&mut self) {
        for topic in self.namesakes.iter().filter(|topic| !self.topics.values().any(|it| it == *topic)) {
            let is_stream = self.streams.get(topic) == Some(topic);
            let table = self.out.add(Head::Topic);
            table.set(
                "name",
                if is_stream { topic.clone() } else { format!("PRIVATE.{}", topic.replace('%', "_")) },
            );
            table.set("topic_string", topic.as_str()).set("scope", "broker");
        }
        let mut mqi = json!({ "default_priority": 0 });
        if self.shares_retained() {
            mqi["share_retained"] = true.into();
        }
        if (self.shares_retained() || !self.topics.is_empty()) && !self.topics.contains_key(BASE_TOPIC) {
            self.out.add(Head::Topic).set("name", BASE_TOPIC).set("mqi", mqi);
        }
    }

    /// Whether publications cross links. `subscriptions = "network"` would also merge equal subscriptions of two queue managers.
    fn shares_retained(&self) -> bool {
        self.hierarchy.is_member() || self.cluster.carries_topics()
    }

    /// The settings that hold at a topic and below it.
    fn topic_settings(&mut self, object: &mut Object) -> Option<TopicSettings> {
        let scopes = [object.text("PUBSCOPE"), object.text("SUBSCOPE")];
        let (scope, fate, note) = match scopes {
            ["QMGR", "QMGR"] => (Some(Reach::Broker), Fate::Taken, "scope"),
            ["ALL", "ALL"] => (Some(Reach::All), Fate::Taken, "scope"),
            _ if scopes.contains(&"QMGR") => {
                (Some(Reach::Broker), Fate::Changed, "mapped to scope, for both PUBSCOPE and SUBSCOPE")
            }
            _ if scopes.contains(&"ALL") => (
                None,
                Fate::Changed,
                "the parent's scope is used, because PUBSCOPE and SUBSCOPE can't differ",
            ),
            _ => (None, Fate::Needless, ""),
        };
        self.value(object, "PUBSCOPE", fate, note);
        self.value(object, "SUBSCOPE", fate, note);
        let scope =
            if self.namesakes.contains(object.text("TOPICSTR")) { Some(Reach::Broker) } else { scope };
        let mut settings = TopicSettings { scope, ..self.settings(object)? };
        if object.name == BASE_TOPIC {
            let mqi = settings.mqi.get_or_insert_default();
            mqi.default_priority.get_or_insert(0);
            mqi.share_retained = self.shares_retained().then_some(true);
        }
        Some(settings)
    }

    /// The queues of this list take commands of queued programs.
    pub(super) fn streams(&mut self, list: Object) {
        for name in super::rights::items(list.text("NAMES")).filter(|name| !name.starts_with("SYSTEM.")) {
            let topic_string =
                self.topics.get(name).filter(|it| !it.is_empty()).map_or(name, String::as_str).to_owned();
            let defined = match self.queues.get(name) {
                Some(&"QLOCAL") => self.stream(name, topic_string),
                _ => Err("it is not a local queue in this script".to_owned()),
            };
            if let Err(why) = defined {
                self.subject(&list, Fate::Missing, &format!("{name} is not a stream: {why}"));
            }
        }
        self.whole(list, Fate::Taken, "mapped to a [[stream]] for each name except IBM MQ's built-in ones");
    }

    pub(super) fn stream(&mut self, name: &str, topic_string: String) -> Result<(), String> {
        if self
            .streams
            .values()
            .any(|other| below(other, &topic_string).or(below(&topic_string, other)).is_some())
        {
            return Err("its topics overlap with those of another stream".to_owned());
        }
        let settings = StreamSettings { topic_string };
        self.out
            .define(Head::Stream, name, &settings, &StreamSettings::default())
            .map_err(|refusal| refusal.message)?;
        self.topic_objects.insert(name.to_owned());
        self.taken_topics.insert(settings.topic_string.clone());
        self.streams.insert(name.to_owned(), settings.topic_string);
        Ok(())
    }

    /// The target of an alias that publishes to a topic object.
    pub(super) fn target_for_alias(&self, object: &str) -> Result<String, String> {
        match self.topics.get(object) {
            Some(topic) if !topic.is_empty() => Ok(format!("topic-object://{}", object.replace('/', "%2F"))),
            _ => Err("the script does not define its topic".to_owned()),
        }
    }

    pub(super) fn subscription(&mut self, mut object: Object) {
        let settings = match self.subscription_settings(&object) {
            Ok(settings) => settings,
            Err(why) => return self.whole(object, Fate::Missing, &why),
        };
        if !self.define(Head::Subscription, &object, &settings, "") {
            return self.whole(object, Fate::Missing, "the subscription is invalid");
        }
        self.subject(&object, Fate::Taken, "[[subscription]]");
        for keyword in ["TOPICSTR", "TOPICOBJ", "DEST", "DESTQMGR", "DESTCLAS", "SELECTOR", "WSCHEMA"] {
            self.value(&mut object, keyword, Fate::Taken, "[[subscription]]");
        }
        self.translate(&mut object);
    }

    fn subscription_settings(&self, object: &Object) -> Result<SubscriptionSettings, String> {
        let parent = match object.text("TOPICOBJ") {
            "" | BASE_TOPIC => "",
            name => {
                self.topics.get(name).map(String::as_str).ok_or("the script does not define its topic")?
            }
        };
        // IBM MQ always puts a slash between the two parts.
        let topic = match (parent, object.text("TOPICSTR")) {
            (topic, "") | ("", topic) => topic.to_owned(),
            (parent, topic) => format!("{parent}/{topic}"),
        };
        if topic.contains(['*', '?']) || (object.text("WSCHEMA") == "CHAR" && topic.contains(['#', '+'])) {
            return Err(
                "wildcards must match whole levels: define a [[subscription]] with + and #".to_owned()
            );
        }
        let (queue, manager) = (object.text("DEST"), object.text("DESTQMGR"));
        let is_here = manager.is_empty()
            || !check_broker_name(manager).is_ok_and(|()| self.own_name.as_deref() != Some(manager));
        let is_queue = self.queues.get(queue).is_some_and(|kind| *kind != "QMODEL");
        if queue.is_empty() || (is_here && !is_queue) {
            return Err("the destination is not a queue in this script".to_owned());
        } else if is_here && self.topic_aliases.contains(queue) {
            return Err("the destination is a topic alias, but a subscription requires a queue".to_owned());
        }
        check_queue_name(queue).map_err(|refusal| format!("invalid destination: {}", refusal.message))?;
        let selector = Some(object.text("SELECTOR").to_owned()).filter(|text| !text.trim().is_empty());
        if let Some(Err(error)) = selector.as_deref().map(Selector::parse) {
            return Err(format!("the selector does not parse: {error}"));
        }
        let broker = if is_here { None } else { Some(manager.to_owned()) };
        let to = Address { name: queue.to_owned(), broker, ..Address::default() }.to_string();
        Ok(SubscriptionSettings { topic, to, selector, ..SubscriptionSettings::default() })
    }
}
