//! The objects that a migration affects, for `upgrade check` and for the log of the first start.

use crate::channel::switch_off::Switch;
use crate::federation;
use crate::message::transit;
use crate::state::State;
use crate::store::Store;
use postroad_model::definition::{Crossing, DestinationKind, LinkLimits, Noun, PolicyTarget};
use postroad_model::ineffective::UNSEEN;
use postroad_model::pattern;
use postroad_model::settings::PublisherDedupe;
use postroad_record::MadeBy;
use postroad_selector::Selector;
use serde::Serialize;
use std::collections::BTreeMap;

const NO_VIRTUAL_QUEUES: &str = "the link forwards virtual topics but not their consumer queues, which then miss publications: include the queues Consumer.>";

/// The effect of one change of behaviour on one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Migration {
    /// The change's name in the changelog, such as `pattern-spellings`.
    pub change: &'static str,
    /// The type of the object, such as `link`.
    pub noun: &'static str,
    /// The object's name.
    pub name: String,
    /// The consequence for the object, or the step that the operator must take.
    pub effect: String,
}

/// The effects by change and object.
#[derive(Debug, Default)]
pub(crate) struct Report(BTreeMap<(&'static str, Noun, String), Vec<String>>);

impl Report {
    pub(super) fn add(&mut self, change: &'static str, noun: Noun, name: &str, effect: String) {
        self.0.entry((change, noun, name.to_owned())).or_default().push(effect);
    }

    pub(crate) fn into_list(self) -> Vec<Migration> {
        let entry = |((change, noun, name), effects): ((_, Noun, _), Vec<String>)| Migration {
            change,
            noun: noun.as_str(),
            name,
            effect: effects.join("; "),
        };
        self.0.into_iter().map(entry).collect()
    }

    /// Begins with the file's patterns that had no effect. They are replaced when the file is applied.
    pub(super) fn before_file(state: &State, from: u8) -> Self {
        let mut report = Self::default();
        let of_file =
            state.definitions.iter().filter(|(_, it)| from < 5 && it.made_by == MadeBy::Configuration);
        for ((noun, name), _) in of_file.filter(|(_, it)| !pattern::warnings(&it.definition).is_empty()) {
            let effect = "a pattern that matched only its literal text now takes effect, or is refused";
            report.add("pattern-spellings", *noun, name, effect.to_owned());
        }
        report
    }

    /// Adds the effects that depend on the file.
    pub(super) fn add_after_file(&mut self, state: &State, from: u8, has_activemq_dialect: bool) {
        if from < 5 {
            self.add_selectors(state);
        }
        let is_defined = |it: &&Store| matches!(it.made_by, MadeBy::Operator | MadeBy::Configuration);
        for channel in state.channels.values().filter_map(|key| state.store(*key)).filter(is_defined) {
            if from < 5 && has_activemq_dialect && !state.queues.contains_key(&channel.name) {
                let effect = "in the ActiveMQ dialect, its name without a prefix now means a queue: clients must add topic://";
                self.add("literal-names", Noun::Channel, &channel.name, effect.to_owned());
            }
            if state.federation.has_links() {
                self.add_switched_off(state, from, channel);
            }
        }
        if from < 3 && state.federation.has_links() {
            self.add_deduplicating(state);
        }
        if from < 5 {
            self.add_links(state, from);
        }
    }

    fn add_selectors(&mut self, state: &State) {
        for object in state.objects.values() {
            let texts = [&object.settings.selector, &object.bound].into_iter().flatten();
            let mut selectors = texts.filter_map(|text| Selector::parse(text).ok());
            if selectors.any(|it| it.identifiers().any(|name| UNSEEN.contains(&&*name))) {
                let effect = "it keeps its selector and its backlog, but a new subscription with that selector is refused";
                self.add("unseen-identifiers", Noun::Subscription, &object.name, effect.to_owned());
            }
        }
    }

    /// Release 0.6 was the first to follow a channel's or a policy's `false`, and 0.7 that of a rule or of the defaults.
    fn add_switched_off(&mut self, state: &State, from: u8, channel: &Store) {
        let policies = state.interest_off_policies().matching(PolicyTarget::Channel, &channel.name);
        for switch in Switch::BOTH.into_iter().filter(|it| it.is_off(state, channel)) {
            let is_explicit = switch.is_own_off(&channel.expect_channel().settings)
                || policies.iter().any(|it| switch.is_off_in(&it.settings));
            if from >= 6 && is_explicit {
                continue;
            }
            let mut effect = format!("{} = false now stops forwarding", switch.setting());
            let joins = channel.joins_out.iter().filter(|key| state.joins[*key].interested.is_some());
            let waiting: u64 = joins.map(|key| federation::join_backlog_on_link(state, *key)).sum();
            if matches!(switch, Switch::Send) && waiting > 0 {
                effect = format!("{effect}, and {waiting} queued events become dead letters");
            }
            self.add("inherited-off", Noun::Channel, &channel.name, effect);
        }
    }

    fn add_deduplicating(&mut self, state: &State) {
        let queues = state.queues.values().filter_map(|key| state.stores.peek(*key));
        for queue in
            queues.filter(|it| it.is_public_queue() && it.publisher_dedupe() == PublisherDedupe::MessageId)
        {
            let effect = format!(
                "message ids must now be unique across brokers; its {} stored messages are forwarded without that check",
                queue.log.len()
            );
            self.add("network-dedupe", Noun::Queue, &queue.name, effect);
        }
    }

    fn add_links(&mut self, state: &State, from: u8) {
        let has_enabled = |peer| federation::filtered_links(state).any(|it| it.peer == peer && it.is_enabled);
        for link in federation::filtered_links(state) {
            if from < 3 && !link.limits.include.is_empty() {
                let effect = "'include' now also limits what this broker accepts: list the destinations of both directions";
                self.add("inbound-include", Noun::Link, link.name, effect.to_owned());
            }
            if from < 4 && lacks_virtual_queues(state, link.limits) {
                self.add("virtual-topic-rule", Noun::Link, link.name, NO_VIRTUAL_QUEUES.to_owned());
            }
            if let barred @ 1.. = link
                .peer
                .filter(|_| link.is_enabled || !has_enabled(link.peer))
                .map_or(0, |peer| count_barred(state, peer))
            {
                let is_respelt =
                    self.0.contains_key(&("pattern-spellings", Noun::Link, link.name.to_owned()));
                let change = if is_respelt { "pattern-spellings" } else { "peer-include" };
                let effect =
                    format!("{barred} queued publications may no longer cross it, and become dead letters");
                self.add(change, Noun::Link, link.name, effect);
            }
        }
    }
}

/// Warns at the links that carry virtual topics without their queues. Releases before 0.4 needed only the topics.
pub(super) fn warn_of_virtual_queues(state: &mut State) {
    let links = federation::filtered_links(state).filter(|link| lacks_virtual_queues(state, link.limits));
    for link in links.map(|link| link.name.to_owned()).collect::<Vec<_>>() {
        federation::warn_of_virtual_queues(state, &link, NO_VIRTUAL_QUEUES);
    }
}

/// Whether `include` admits virtual topics of the default rule, and none of their queues.
fn lacks_virtual_queues(state: &State, limits: &LinkLimits) -> bool {
    let included = || limits.include.iter().chain(&limits.r#static);
    let names_topic =
        included().any(|it| it.kind == DestinationKind::Topic && it.pattern.contains("VirtualTopic."));
    let has_topic =
        names_topic || limits.crossing(DestinationKind::Topic, "VirtualTopic.x") != Crossing::Never;
    let names_queue =
        included().any(|it| it.kind == DestinationKind::Queue && it.pattern.starts_with("Consumer."));
    let has_queue = names_queue
        || limits.crossing(DestinationKind::Queue, "Consumer.x.VirtualTopic.x") != Crossing::Never;
    state.settings.has_virtual_topics && has_topic && !has_queue
}

/// The queued publications and events that filters keep from a peer.
fn count_barred(state: &State, peer: &str) -> usize {
    let joins = state.joins.values().filter(|join| join.interested.as_deref() == Some(peer));
    let queues =
        joins.filter_map(|join| Some((join, state.store(federation::join_queue(state, join.key)?)?)));
    let topics = queues.flat_map(|(join, queue)| {
        queue
            .log
            .from(0)
            .map(|it| transit::topic_of(it.event()).map_or(&*join.settings.source, |topic| topic))
    });
    topics.filter(|topic| federation::is_stopped_at_either_end(state, peer, topic)).count()
}
