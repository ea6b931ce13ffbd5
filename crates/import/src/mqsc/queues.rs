//! Queues of all kinds: `[[queue]]`, `[[remote]]`, `[[broker_alias]]`, `[[alias]]`.

use super::Importer;
use super::objects::Object;
use crate::Fate;
use crate::document::Head;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BrokerAliasSettings, RemoteSettings, Right, TemplateSettings,
};
use postroad_model::fields::Settings;
use postroad_model::settings::{QueueSettings, TriggerType};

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
        let description = self.description(&mut object);
        if let Some(queue) = self.queue(&mut object)
            && self.define(Head::Template, &object, &TemplateSettings(queue), &description)
        {
            self.subject(&object, Fate::Taken, "[[template]]");
        }
    }

    pub(super) fn local_queue(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        let is_on = object.has("TRIGGER");
        let trigger = if object.is_transmission() { None } else { self.trigger(&mut object) };
        let paused = !object.is_transmission() && object.text("GET") == "DISABLED";
        if paused {
            self.deny_get(&mut object);
        }
        let Some(queue) = self.queue(&mut object) else { return };
        let mut queue = QueueSettings { trigger, paused, ..queue };
        let mqi = queue.mqi.get_or_insert_default();
        if let Some(trigger) = queue.trigger.as_mut().filter(|_| !is_on) {
            mqi.trigger_type = Some(std::mem::replace(&mut trigger.trigger_type, TriggerType::Off));
        }
        if self.define(Head::Queue, &object, &queue, &description) {
            self.subject(&object, Fate::Taken, "[[queue]]");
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
            "the queue is paused, and an [[authority]] denies receive and browse: undo both to enable GET";
        match self.out.authority(&entry) {
            Ok(()) => self.value(object, "GET", Fate::Changed, note),
            Err(why) => self.value(object, "GET", Fate::Missing, &why),
        };
    }

    /// The settings of a local or model queue.
    fn queue(&mut self, object: &mut Object) -> Option<QueueSettings> {
        let is_closed = object.text("MAXDEPTH").parse() == Ok(0_u32);
        if is_closed {
            self.value(object, "MAXDEPTH", Fate::Changed, "mapped to put = false: capacity = 0 is unlimited");
        }
        let backout = object.text("BOQNAME");
        if backout == object.name || self.queues.get(backout).is_some_and(|kind| *kind != "QLOCAL") {
            let note = "dead_letter_queue must be another local queue: the broker's dead-letter queue is used instead";
            self.value(object, "BOQNAME", Fate::Missing, note);
        }
        let mut queue: QueueSettings = self.settings(object)?;
        queue.put &= !is_closed;
        // A queue has the broker's limit unless its own is lower.
        if queue.max_message_size >= self.max_message_size {
            queue.max_message_size = 0;
        }
        Some(queue)
    }

    pub(super) fn remote_queue(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        if !object.text("RNAME").is_empty() {
            if let Some(remote) = self.settings::<RemoteSettings>(&mut object)
                && self.define(Head::Remote, &object, &remote, &description)
            {
                self.subject(&object, Fate::Taken, "[[remote]]");
            }
            return;
        }
        if object.text("PUT") == "DISABLED" {
            let why = "not imported, because a [[broker_alias]] can't be disabled. Messages for that name are still forwarded if a \
                 link or default route exists";
            return self.whole(object, Fate::Missing, why);
        }
        if self.workload.is_member()
            && object.text("RQMNAME") == object.name
            && object.text("XMITQ").is_empty()
        {
            return self.whole(
                object,
                Fate::Needless,
                "linked brokers learn the route to this queue manager, also across clusters",
            );
        }
        let note = "a [[broker_alias]] has no default persistence or priority: MQI messages are persistent, and use the transmission queue's priority";
        for (keyword, kept) in [("DEFPSIST", "YES"), ("DEFPRTY", "0")] {
            let (fate, note) =
                if object.text(keyword) == kept { (Fate::Needless, "") } else { (Fate::Changed, note) };
            self.value(&mut object, keyword, fate, note);
        }
        if let Some(RemoteSettings { broker, xmitq, advertise, balance, .. }) = self.settings(&mut object)
            && self.define(
                Head::BrokerAlias,
                &object,
                &BrokerAliasSettings { broker, xmitq, advertise, balance },
                &description,
            )
        {
            self.subject(&object, Fate::Taken, "mapped to a [[broker_alias]], because RNAME is blank");
        }
    }

    pub(super) fn alias(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        let topic = match (object.text("TARGTYPE") == "TOPIC")
            .then(|| self.target_for_alias(object.text("TARGET")))
        {
            Some(Err(why)) => return self.whole(object, Fate::Missing, &why),
            found => found.and_then(Result::ok),
        };
        let Some(mut alias) = self.settings::<AliasSettings>(&mut object) else { return };
        alias.target = topic.unwrap_or(alias.target);
        alias.get &= !self.get_disabled.contains(&alias.target);
        if self.define(Head::Alias, &object, &alias, &description) {
            self.subject(&object, Fate::Taken, "[[alias]]");
        }
    }
}
