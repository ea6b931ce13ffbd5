//! Queues of all kinds: `[[queue]]`, `[[remote]]`, `[[broker_alias]]`, `[[alias]]`.

use super::objects::Object;
use super::{Importer, keywords};
use crate::Fate;
use crate::document::Head;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BrokerAliasSettings, DestinationKind, RemoteSettings, Right,
    TemplateSettings,
};
use postroad_model::fields::Settings;
use postroad_model::settings::{QueueSettings, StoreType};

/// The defaults of IBM MQ for `MAXDEPTH` and `MAXMSGL`.
const DEPTH: u32 = 5_000;
const MESSAGE_SIZE: u64 = 4 << 20;

impl Importer {
    /// Defines an object, or notes why that is not possible; false in that case.
    pub(super) fn define<S: Settings>(
        &mut self,
        head: Head,
        object: &Object,
        settings: &S,
        comment: &str,
    ) -> bool {
        match self.out.define(head, &object.name, settings, &S::default()) {
            Ok(table) => {
                table.comment(comment);
                true
            }
            Err(refusal) => {
                self.subject(object, Fate::Missing, &refusal.message);
                false
            }
        }
    }

    /// A model of temporary queues. They go with their connections, also those of `DEFTYPE(PERMDYN)`.
    pub(super) fn model(&mut self, mut object: Object) {
        let (queue, description) = self.queue(&mut object);
        if object.text("DEFTYPE") == "TEMPDYN" {
            self.value(&mut object, "DEFTYPE", Fate::Needless, "");
        } else {
            self.value(&mut object, "DEFTYPE", Fate::Changed, "each queue goes with its connection");
        }
        if self.define(Head::Template, &object, &TemplateSettings(queue), &description) {
            self.subject(&object, Fate::Taken, "[[template]]");
        }
        self.rest(object, keywords::QUEUE);
    }

    pub(super) fn local_queue(&mut self, mut object: Object) {
        let (mut queue, description) = self.queue(&mut object);
        if !queue.transmission {
            queue.trigger = self.trigger(&mut object);
        }
        let note = if queue.put {
            "advertise: all linked brokers with use_advertised reach it by its name, whatever their cluster was. \
             Of several instances, each broker sends to one. Its persistence and priority hold once a message has arrived"
        } else {
            "not advertised, because PUT is disabled: set advertise = true when you open the queue"
        };
        for keyword in if queue.transmission { &[][..] } else { &["CLUSTER", "CLUSNL"] } {
            queue.advertise |= self.value(&mut object, keyword, Fate::Changed, note).is_some() && queue.put;
        }
        queue.paused = !queue.transmission && object.text("GET") == "DISABLED";
        if self.define(Head::Queue, &object, &queue, &description) {
            self.subject(&object, Fate::Taken, "[[queue]]");
            if queue.paused {
                self.deny_get(&mut object);
            }
        }
        if queue.transmission {
            let known: Vec<_> = keywords::TRANSMISSION.iter().chain(keywords::QUEUE).copied().collect();
            self.rest(object, &known);
        } else {
            self.rest(object, keywords::QUEUE);
        }
    }

    /// `GET(DISABLED)` also refuses consumers and browsers, which a pause alone does not.
    fn deny_get(&mut self, object: &mut Object) {
        let entry = AuthoritySettings {
            who: "anyone".to_owned(),
            queue: object.name.clone(),
            deny: vec![Right::Receive, Right::Browse],
            ..AuthoritySettings::default()
        };
        let note =
            "paused, and an [[authority]] that denies receive and browse: remove both to enable the queue";
        match self.out.authority(&entry) {
            Ok(()) => self.value(object, "GET", Fate::Changed, note),
            Err(why) => self.value(object, "GET", Fate::Missing, &why),
        };
    }

    /// The settings of a queue, and its description.
    fn queue(&mut self, object: &mut Object) -> (QueueSettings, String) {
        let mut queue =
            QueueSettings { transmission: object.text("USAGE") == "XMITQ", ..QueueSettings::default() };
        let description = self.description(object);
        let usage = if queue.transmission { "transmission" } else { "" };
        self.value(object, "USAGE", Fate::Taken, usage);
        if object.text("PUT") == "DISABLED" {
            queue.put = false;
            self.value(object, "PUT", Fate::Taken, "put");
        }
        if object.text("MAXDEPTH").parse() == Ok(0_u32) {
            queue.put = false;
            self.value(object, "MAXDEPTH", Fate::Changed, "put = false, because capacity = 0 means no limit");
        }
        queue.capacity = self.number(object, "MAXDEPTH", 1..=999_999_999, "capacity").unwrap_or(DEPTH);
        let size =
            self.number(object, "MAXMSGL", 1..=1_u64 << 30, "max_message_size").unwrap_or(MESSAGE_SIZE);
        // A queue has the broker's limit unless its own is lower.
        queue.max_message_size = if size < self.max_message_size { size } else { 0 };
        if object.text("DEFPSIST") == "YES" {
            queue.store_type = StoreType::Persistent;
            let note = "type = \"persistent\": every message is on disk, whatever its sender says";
            self.value(object, "DEFPSIST", Fate::Changed, note);
        }
        queue.expiry_max = self.expiry_limit(object, "expiry_max").unwrap_or(queue.expiry_max);
        if !queue.transmission {
            self.deliveries(object, &mut queue);
        }
        (queue, description)
    }

    /// The longest life of a message in milliseconds, for this setting. IBM MQ counts tenths of a second.
    pub(super) fn expiry_limit(&mut self, object: &mut Object, setting: &str) -> Option<u64> {
        let custom = object.text("CUSTOM").to_uppercase();
        let custom =
            custom.strip_prefix("CAPEXPRY(").and_then(|rest| rest.strip_suffix(')')).map(str::to_owned);
        let keyword = if custom.is_some() { "CUSTOM" } else { "CAPEXPRY" };
        let text = custom.unwrap_or_else(|| object.text("CAPEXPRY").to_owned());
        let attribute = (!text.is_empty()).then(|| object.take(keyword))??;
        let tenths = text.parse::<u32>().ok();
        match (tenths, text.as_str()) {
            (Some(_), _) => self.note(&attribute, Fate::Taken, setting),
            (None, "NOLIMIT" | "ASPARENT") => self.note(&attribute, Fate::Needless, ""),
            (None, _) => self.note(&attribute, Fate::Missing, "the value is no number of tenths of a second"),
        }
        tenths.map(|tenths| u64::from(tenths) * 100)
    }

    /// How messages are delivered, and what becomes of those that fail.
    fn deliveries(&mut self, object: &mut Object, queue: &mut QueueSettings) {
        let attempts = "max_delivery_attempts";
        // Zero, the default, means that messages are never set aside.
        let threshold = self.number(object, "BOTHRESH", 0..=999_999_999, attempts);
        queue.redelivery.max_delivery_attempts = threshold.filter(|threshold| *threshold > 0).unwrap_or(-1);
        // IBM MQ also backs out a message whose listener throws.
        queue.count_released = queue.redelivery.max_delivery_attempts > 0;
        let backout = object.text("BOQNAME");
        if backout == object.name || self.queues.get(backout).is_some_and(|kind| *kind != "QLOCAL") {
            let note = "dead_letter_queue takes another local queue: the messages go to the broker's dead-letter queue";
            self.value(object, "BOQNAME", Fate::Missing, note);
        } else {
            queue.redelivery.dead_letter_queue =
                self.value(object, "BOQNAME", Fate::Taken, "dead_letter_queue");
        }
        if let Some(order) = self.value(object, "MSGDLVSQ", Fate::Taken, "max_priority") {
            queue.max_priority = if order == "FIFO" { 0 } else { 9 };
        }
        let waits = "exclusive: further consumers wait, and are not refused";
        if let Some(attribute) = object.take("NOSHARE") {
            queue.exclusive = true;
            self.note(&attribute, Fate::Changed, waits);
        }
        if object.text("DEFSOPT") == "EXCL" {
            queue.exclusive = true;
            self.value(object, "DEFSOPT", Fate::Changed, waits);
        }
        self.value(object, "DEFSOPT", Fate::Needless, "");
    }

    pub(super) fn remote_queue(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        let queue = self.value(&mut object, "RNAME", Fate::Taken, "queue").unwrap_or_default();
        let broker = self.value(&mut object, "RQMNAME", Fate::Taken, "broker").unwrap_or_default();
        let xmitq = self.value(&mut object, "XMITQ", Fate::Taken, "xmitq").unwrap_or_default();
        let is_closed = object.text("PUT") == "DISABLED";
        let (is_defined, note) = if queue.is_empty() && is_closed {
            let why = "a [[broker_alias]] can't be disabled, so it is left out: a link or a default route to that name would carry its messages";
            return self.whole(object, Fate::Missing, why);
        } else if queue.is_empty() {
            let alias = BrokerAliasSettings { broker, xmitq };
            (
                self.define(Head::BrokerAlias, &object, &alias, &description),
                "[[broker_alias]], as RNAME is blank",
            )
        } else {
            if is_closed {
                self.value(&mut object, "PUT", Fate::Taken, "reply_only");
            }
            let remote = RemoteSettings { queue, broker, xmitq, reply_only: is_closed };
            (self.define(Head::Remote, &object, &remote, &description), "[[remote]]")
        };
        if is_defined {
            self.subject(&object, Fate::Taken, note);
        }
        self.rest(object, keywords::QUEUE);
    }

    pub(super) fn alias(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        let mut alias = AliasSettings::default();
        if object.text("TARGTYPE") == "TOPIC" {
            alias.kind = DestinationKind::Topic;
            match self.target_for_alias(object.text("TARGET")) {
                Ok(target) => alias.target = target,
                Err(why) => return self.whole(object, Fate::Missing, &why),
            }
        } else {
            object.text("TARGET").clone_into(&mut alias.target);
        }
        self.value(&mut object, "TARGET", Fate::Taken, "target");
        self.value(&mut object, "TARGTYPE", Fate::Taken, "kind");
        alias.put = object.text("PUT") != "DISABLED";
        alias.get = object.text("GET") != "DISABLED" && !self.get_disabled.contains(&alias.target);
        self.value(&mut object, "PUT", Fate::Taken, "put");
        self.value(&mut object, "GET", Fate::Taken, "get");
        alias.default_priority = self.number(&mut object, "DEFPRTY", 0..=9, "default_priority");
        let persistence = self.value(&mut object, "DEFPSIST", Fate::Taken, "default_persistent");
        alias.default_persistent = persistence.map(|text| text == "YES");
        if self.define(Head::Alias, &object, &alias, &description) {
            self.subject(&object, Fate::Taken, "[[alias]]");
        }
        self.rest(object, keywords::QUEUE);
    }
}
