//! Topics and subscriptions that a script defines: `[[channel]]`, `[[join]]`, `[[topic]]`, `[[subscription]]`, `[[stream]]`.

use super::objects::Object;
use super::{Importer, keywords};
use crate::Fate;
use crate::document::Head;
use postroad_model::address::Address;
use postroad_model::definition::{Reach, StreamSettings, SubscriptionSettings, Switch, TopicSettings};
use postroad_model::name::{check_broker_name, check_channel_name, check_queue_name, normalise_channel_name};
use postroad_model::settings::{ChannelSettings, Retention};
use postroad_selector::Selector;

impl Importer {
    pub(super) fn topic(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        let Some(topic) = object.take("TOPICSTR").filter(|topic| !topic.value().is_empty()) else {
            return self.whole(object, Fate::Missing, "it has no topic string");
        };
        // Scripts often write 'dev/' for the topics below 'dev'.
        let branch = topic.value().trim_end_matches('/');
        match self.define_topic(topic.value(), &description).and_then(|()| self.define_topic(branch, "")) {
            Ok(()) => {
                self.note(&topic, Fate::Taken, "[[channel]]");
                self.topic_settings(&mut object, normalise_channel_name(branch));
                self.lost(&mut object, keywords::TOPIC);
                self.whole(object, Fate::Changed, "a [[channel]]; topics below it are channels of their own");
            }
            Err(why) => {
                self.note(&topic, Fate::Missing, &why);
                self.whole(object, Fate::Missing, &why);
            }
        }
    }

    /// The root of all topics, where it forbids something.
    pub(super) fn base_topic(&mut self, mut object: Object) {
        self.topic_settings(&mut object, String::new());
        self.whole(object, Fate::Needless, "an object of IBM MQ itself");
    }

    /// Settings that hold below a topic, too, need a topic object.
    fn topic_settings(&mut self, object: &mut Object, topic_string: String) {
        let switch = |keyword| match object.text(keyword) {
            "ENABLED" => Some(Switch::Enabled),
            "DISABLED" => Some(Switch::Disabled),
            _ => None,
        };
        let scope =
            [object.text("PUBSCOPE"), object.text("SUBSCOPE")].contains(&"QMGR").then_some(Reach::Broker);
        let is_free = self.taken_topics.insert(topic_string.clone());
        if !topic_string.is_empty() {
            self.topic_places.insert(object.name.clone(), topic_string.clone());
        }
        let base = TopicSettings::default();
        let settings =
            TopicSettings { publish: switch("PUB"), subscribe: switch("SUB"), scope, ..base.clone() };
        if settings == base {
            return;
        }
        let settings = TopicSettings { topic_string, ..settings };
        let (fate, note) =
            match is_free.then(|| self.out.define(Head::Topic, &object.name, &settings, &base).map(drop)) {
                Some(Ok(())) if scope.is_some() => {
                    (Fate::Changed, "[[topic]]; its scope holds for both directions".to_owned())
                }
                Some(Ok(())) => (Fate::Taken, "[[topic]]".to_owned()),
                Some(Err(refusal)) => (Fate::Missing, refusal.message),
                None => (Fate::Missing, "another object has this topic string".to_owned()),
            };
        for keyword in ["PUB", "SUB", "PUBSCOPE", "SUBSCOPE"] {
            self.value(object, keyword, fate, &note);
        }
    }

    /// The queues of this list take commands of queued programs.
    pub(super) fn streams(&mut self, list: Object) {
        for name in super::rights::items(list.text("NAMES")).filter(|name| !name.starts_with("SYSTEM.")) {
            if let Err(why) = self.stream(name) {
                self.subject(&list, Fate::Missing, &format!("{name} is no stream: {why}"));
            }
        }
        self.whole(list, Fate::Taken, "a [[stream]] for each name that is not IBM MQ's own");
    }

    fn stream(&mut self, name: &str) -> Result<(), String> {
        let topic_string =
            self.topics.get(name).filter(|topic| !topic.is_empty()).map_or(name, String::as_str).to_owned();
        let overlaps =
            |other: &String| other.split('/').zip(topic_string.split('/')).all(|(one, two)| one == two);
        if self.queues.get(name) != Some(&"QLOCAL") {
            return Err("it is no local queue of this script".to_owned());
        } else if self.streams.values().any(overlaps) {
            return Err("its topics overlap with those of another stream".to_owned());
        }
        let settings = StreamSettings { topic_string };
        self.out
            .define(Head::Stream, name, &settings, &StreamSettings::default())
            .map_err(|refusal| refusal.message)?;
        self.topic_places.insert(name.to_owned(), name.to_owned());
        self.taken_topics.insert(settings.topic_string.clone());
        self.streams.insert(name.to_owned(), settings.topic_string);
        Ok(())
    }

    fn define_topic(&mut self, topic: &str, comment: &str) -> Result<(), String> {
        let name = normalise_channel_name(topic);
        let base = ChannelSettings { retention: Retention::Interest, ..ChannelSettings::default() };
        if !self.channels.contains(&name) {
            let table =
                self.out.define(Head::Channel, &name, &base, &base).map_err(|refusal| refusal.message)?;
            table.comment(comment);
            self.channels.insert(name);
            let made = self.out.table(Head::AutoCreate);
            made.comment("In IBM MQ nobody defines a topic before it is used.").set("enabled", true);
            made.set("channels", vec!["#"]);
            let defaults = self.out.table(Head::DefaultChannel);
            defaults
                .comment("A topic keeps a message only while a subscriber needs it.")
                .set("retention", "interest");
        }
        Ok(())
    }

    /// A subscription that puts messages into a queue is a join, if its topic can be the name of a channel.
    pub(super) fn subscription(&mut self, mut object: Object) {
        match self.join(&object) {
            Ok(note) => {
                self.subject(&object, Fate::Taken, note);
                for keyword in ["TOPICSTR", "TOPICOBJ", "DEST", "DESTQMGR", "SELECTOR", "WSCHEMA"] {
                    self.value(&mut object, keyword, Fate::Taken, note);
                }
                self.rest(object, keywords::SUBSCRIPTION);
            }
            Err(why) => self.whole(object, Fate::Missing, &why),
        }
    }

    fn join(&mut self, object: &Object) -> Result<&'static str, String> {
        let parent = match object.text("TOPICOBJ") {
            "" | postroad_model::definition::BASE_TOPIC => "",
            name => {
                self.topics.get(name).map(String::as_str).ok_or("the script does not define its topic")?
            }
        };
        let topic = match (parent.trim_end_matches('/'), object.text("TOPICSTR")) {
            (parent, "") => parent.to_owned(),
            ("", topic) => topic.to_owned(),
            (parent, topic) => format!("{parent}/{topic}"),
        };
        if topic.contains(['*', '?']) || (object.text("WSCHEMA") == "CHAR" && topic.contains(['#', '+'])) {
            return Err("wildcards stand for whole levels: define a [[subscription]] with + and #".to_owned());
        }
        let (queue, manager) = (object.text("DEST"), object.text("DESTQMGR"));
        let is_here = manager.is_empty() || !check_broker_name(manager).is_ok_and(|()| !self.is_own(manager));
        if queue.is_empty() || (is_here && self.queues.get(queue) != Some(&"QLOCAL")) {
            return Err("its destination is no local queue of this script".to_owned());
        }
        check_queue_name(queue).map_err(|refusal| format!("its destination: {}", refusal.message))?;
        let filter = Some(object.text("SELECTOR").to_owned()).filter(|text| !text.trim().is_empty());
        let broker = Some(manager.to_owned()).filter(|_| !is_here);
        let to = Address { name: queue.to_owned(), broker, ..Address::default() };
        if check_channel_name(&topic).is_err() {
            if let Some(Err(error)) = filter.as_deref().map(Selector::parse) {
                return Err(format!("the selector does not parse: {error}"));
            }
            let (base, topic) = (SubscriptionSettings::default(), normalise_channel_name(&topic));
            let settings =
                SubscriptionSettings { topic, to: to.to_string(), selector: filter, ..base.clone() };
            self.out
                .define(Head::Subscription, &object.name, &settings, &base)
                .map_err(|refusal| refusal.message)?;
            return Ok("[[subscription]]");
        }
        self.define_topic(&topic, "")?;
        self.out.join(&object.name, &normalise_channel_name(&topic), &to, filter)?;
        Ok("a [[join]] from the topic's channel to the queue")
    }

    fn is_own(&self, manager: &str) -> bool {
        self.own_name.as_deref() == Some(manager)
    }
}
