//! Composite topics and queues. Each becomes a channel with joins; a queue copies its messages to its channel, or is an alias of it.

use super::destinations::{address, interceptors};
use super::patterns::{destinations, is_pattern};
use super::{DEAD_LETTERS, Importer};
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, children, tag};
use postroad_model::address::Kind;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, DestinationKind, Reach, Right, Switch, TopicSettings,
};
use postroad_model::name::{
    check_channel_name, check_queue_name, normalise_channel_name, queue_pattern_matches,
};
use std::collections::BTreeSet;

/// The topic below which the channels of composite queues lie.
const BRANCH: &str = "composite-queues";

fn channel_of(queue: &str) -> String {
    normalise_channel_name(&format!("{BRANCH}/{queue}"))
}

impl Importer<'_> {
    /// Collects the names of composite queues, so that nothing else defines a queue of such a name.
    pub(super) fn find_composite_queues(&mut self, broker: Element<'_>) {
        let rules = interceptors(broker).filter(|rule| tag(*rule) == "compositeQueue");
        let is_possible = |name: &String| {
            let is_name = check_queue_name(name).is_ok() && check_channel_name(&channel_of(name)).is_ok();
            is_name && !is_pattern(name) && !name.contains(['/', ',']) && name != DEAD_LETTERS
        };
        // A queue stores one copy, and never copies a copy. So mirrored queues and the targets of other composites can't use it.
        let is_mirrored = interceptors(broker).any(|rule| tag(rule) == "mirroredQueue");
        let mut targets = BTreeSet::new();
        for target in interceptors(broker).filter(|it| tag(*it) == "forwardTo").flat_map(children) {
            let list =
                self.reading.peek(target, if tag(target) == "queue" { "physicalName" } else { "queue" });
            targets.extend(destinations(&list.unwrap_or_default(), false).map(|(name, _)| name.to_owned()));
        }
        for rule in rules {
            let Some(name) = self.reading.peek(rule, "name").filter(is_possible) else { continue };
            if self.composite_queues.contains(&name) || self.tapped_queues.contains(&name) {
                continue;
            }
            let is_tapped = self.reading.is(rule, "forwardOnly") == Some(false)
                && !is_mirrored
                && !targets.contains(&name);
            if is_tapped { &mut self.tapped_queues } else { &mut self.composite_queues }.insert(name);
        }
    }

    fn composite_queue(&mut self, rule: Element<'_>) -> Result<(), String> {
        let name = self
            .reading
            .text(rule, "name")
            .filter(|name| self.composite_queues.contains(name) || self.tapped_queues.contains(name));
        let name = name.ok_or(
            "a composite queue requires a single name without wildcards: define an [[alias]], a [[channel]] and joins for each queue",
        )?;
        let channel = channel_of(&name);
        if self.channels.contains(&channel) {
            return Err("another composite queue has the same name".to_owned());
        }
        self.close_branch()?;
        let base = self.channel_base.clone();
        self.out.define(Head::Channel, &channel, &base, &base).map_err(|refusal| refusal.message)?;
        self.channels.insert(channel.clone());
        let note = if self.tapped_queues.contains(&name) {
            self.tapped_queue(rule, &name, &channel)?
        } else {
            self.alias_of_channel(rule, &name, &channel)?
        };
        let note =
            format!("{note}Without authentication, subscribers to all topics also receive its messages");
        self.reading.note(rule, Fate::Changed, &note);
        ["name", "forwardOnly"].iter().for_each(|it| self.reading.attribute(rule, it, Fate::Changed, &note));
        Ok(())
    }

    /// Defines a queue that keeps its messages, and copies them to its channel. Returns the start of the report's note.
    fn tapped_queue(&mut self, rule: Element<'_>, name: &str, channel: &str) -> Result<String, String> {
        self.queue(name)?;
        if self.forward_all(channel, rule)
            && let Some(queue) = self.out.named(Head::Queue, name)
        {
            queue.set("copy_to", address(Kind::Channel, channel).to_string()).set("copy_required", true);
        }
        Ok(format!(
            "mapped to a [[queue]] with copy_to the [[channel]] '{channel}', which has the joins. A message is copied once in a \
             network, and its copies do not expire with it. "
        ))
    }

    /// Defines an alias that leads senders to the channel. Returns the start of the report's note.
    fn alias_of_channel(&mut self, rule: Element<'_>, name: &str, channel: &str) -> Result<String, String> {
        let own = (self.reading.flag(rule, "forwardOnly") == Some(false)).then(|| format!("{name}.own"));
        // A neighbour's message for the queue is forwarded, too.
        self.out.table(Head::Broker).set("arrival_rename", "alias");
        let consumers = match &own {
            Some(own) => {
                let settings = self.own_settings(name);
                self.out
                    .define(Head::Queue, own, &settings, &self.queue_base)
                    .map_err(|refusal| refusal.message)?;
                self.queues.insert(own.clone());
                self.join(channel, &address(Kind::Queue, own), None)?;
                format!(
                    "Consumers of this name receive from the queue '{own}', and other brokers, wildcard consumers and Jolokia \
                     know it only by that name"
                )
            }
            None => "Consuming from this name is refused".to_owned(),
        };
        // Without a join, the channel would confirm each message and keep none.
        let is_open = self.forward_all(channel, rule) || own.is_some();
        let alias = AliasSettings {
            target: channel.to_owned(),
            kind: DestinationKind::Topic,
            put: is_open,
            get: own.is_some(),
            get_from: own,
            ..AliasSettings::default()
        };
        self.out
            .define(Head::Alias, name, &alias, &AliasSettings::default())
            .map_err(|refusal| refusal.message)?;
        let senders = if is_open {
            ""
        } else {
            "Senders are also refused, because no forwardTo destination was imported. "
        };
        Ok(format!(
            "mapped to an [[alias]] of the [[channel]] '{channel}', with joins. {consumers}. {senders}"
        ))
    }

    /// Keeps those who have rights for all topics away from the channels of composite queues.
    fn close_branch(&mut self) -> Result<(), String> {
        if std::mem::replace(&mut self.is_branch_closed, true) {
            return Ok(());
        }
        let base = TopicSettings::default();
        let closed =
            TopicSettings { subscribe: Some(Switch::Disabled), scope: Some(Reach::Broker), ..base.clone() };
        self.out.define(Head::Topic, BRANCH, &closed, &base).map_err(|refusal| refusal.message)?;
        let (who, topic, deny) =
            ("anyone".to_owned(), BRANCH.to_owned(), vec![Right::Send, Right::Receive, Right::Browse]);
        self.out.authority(&AuthoritySettings { who, topic, deny, ..AuthoritySettings::default() })
    }

    /// Those who may send to a composite queue need that right for its channel.
    pub(super) fn allow_composites(&mut self, who: &str, queues: &str) -> Result<(), String> {
        let begin = queues.trim_end_matches('>');
        let near = self.composite_queues.range(begin.to_owned()..).take_while(|name| name.starts_with(begin));
        for topic in near.filter(|name| queue_pattern_matches(queues, name)).map(|name| channel_of(name)) {
            let (who, allow) = (who.to_owned(), vec![Right::Send]);
            self.out.authority(&AuthoritySettings { who, topic, allow, ..AuthoritySettings::default() })?;
        }
        Ok(())
    }

    /// Reads `destinationInterceptors`.
    pub(super) fn composites(&mut self, block: Element<'_>) {
        self.reading.container(block);
        for interceptor in children(block).filter(|element| tag(*element) == "virtualDestinationInterceptor")
        {
            self.reading.container(interceptor);
            children(interceptor).for_each(|list| self.reading.container(list));
        }
        for rule in block.descendants().filter(Element::is_element) {
            match tag(rule) {
                "compositeTopic" => self.composite_topic(rule),
                "compositeQueue" => {
                    if let Err(why) = self.composite_queue(rule) {
                        self.reading.whole(rule, Fate::Missing, &why);
                    }
                }
                _ => {}
            }
        }
    }

    fn composite_topic(&mut self, rule: Element<'_>) {
        let Some(topic) = self.reading.text(rule, "name") else { return };
        if let Err(why) = self.topic(&topic) {
            return self.reading.whole(rule, Fate::Missing, &why);
        }
        let note = "mapped to a [[channel]] with a [[join]] for each destination";
        self.reading.note(rule, Fate::Changed, note);
        self.reading.attribute(rule, "name", Fate::Changed, note);
        if self.reading.flag(rule, "forwardOnly") == Some(false) {
            self.reading.attribute(
                rule,
                "forwardOnly",
                Fate::Taken,
                "a channel always delivers to both its subscribers and its joins",
            );
        } else {
            let note = "subscribers of the composite topic also receive its messages";
            self.reading.note(rule, Fate::Changed, note);
            self.reading.attribute(rule, "forwardOnly", Fate::Changed, note);
        }
        self.forward_all(&topic, rule);
    }

    /// Makes the joins of a rule; whether there is any.
    fn forward_all(&mut self, topic: &str, rule: Element<'_>) -> bool {
        let mut has_join = false;
        for forward in children(rule).filter(|element| tag(*element) == "forwardTo") {
            self.reading.container(forward);
            for destination in children(forward) {
                let joins = self.forward(topic, destination);
                has_join |= joins.is_ok();
                match joins {
                    Ok(1) => self.reading.whole(destination, Fate::Taken, "[[join]]"),
                    Ok(_) => {
                        let note = "mapped to a [[join]] for each listed name, although ActiveMQ does not split a list in forwardTo";
                        self.reading.whole(destination, Fate::Changed, note);
                    }
                    Err(why) => {
                        let note = format!("{why}. Messages that match only this target are dropped");
                        self.reading.whole(destination, Fate::Missing, &note);
                    }
                }
            }
        }
        has_join
    }

    /// Makes the joins for one element of `forwardTo`, and counts them.
    fn forward(&mut self, topic: &str, destination: Element<'_>) -> Result<usize, String> {
        let is_filtered = tag(destination) == "filteredDestination";
        let attribute = |kind: &'static str| if is_filtered { kind } else { "physicalName" };
        let filter = self.reading.text(destination, "selector").filter(|_| is_filtered);
        let is_queue =
            if is_filtered { destination.has_attribute("queue") } else { tag(destination) == "queue" };
        let kind = if is_queue { "queue" } else { "topic" };
        let list = self.reading.text(destination, attribute(kind)).ok_or("no queue or topic is specified")?;
        for (name, is_topic) in destinations(&list, !is_queue) {
            let to = if is_topic {
                self.topic(name)?;
                address(Kind::Channel, &normalise_channel_name(name))
            } else if self.composite_queues.contains(name) {
                address(Kind::Channel, &channel_of(name))
            } else {
                self.queue(name)?;
                address(Kind::Queue, name)
            };
            self.join(topic, &to, filter.clone())?;
        }
        Ok(list.split(',').count())
    }
}
