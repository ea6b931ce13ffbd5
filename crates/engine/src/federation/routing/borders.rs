//! The border that a link is for demand (NET-605). Its filters and the rights of its neighbour become rules in the network's table, so
//! that no broker sends messages towards a link that would stop them. The rules are advice to others: the end of the link checks each
//! flow and each publication itself.

use crate::access::Subject;
use crate::command::ConnId;
use crate::federation::peer::connection::Link;
use crate::federation::peer::permissions::Party;
use crate::federation::peer::roster;
use crate::federation::routing::{demand, known_links};
use crate::state::State;
use crate::topic::settings;
use postroad_access::{On, way_of_queue};
use postroad_model::definition::{
    Border, Crossing, DestinationKind, DestinationPattern, Right, Rule, Rules, SUBSCRIPTION_QUEUE,
    topics_of_queue,
};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_network::{Key, LinkState, MAX_RULES, Value};
use postroad_topics::DOTTED;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Bytes of the patterns for one right and one kind of destination at most. A link's entry must fit into a control message.
const MAX_BYTES: usize = 64 << 10;

impl State {
    fn border_of(&self, link: &Link) -> Border {
        let rules = |right| {
            let both = self
                .party(link)
                .map(|party| [self.queue_rules(party, right), self.topic_rules(party, right)]);
            Rules(both.into_iter().flatten().flat_map(|rules| worth_telling(link, rules)).collect())
        };
        Border {
            receive: rules(Right::Receive),
            send: rules(Right::Send),
            filters: Rules::from(&link.limits),
        }
    }

    /// Whether a link's filters accept a destination from its peer.
    fn accepts(&self, link: &Link, kind: DestinationKind, name: &str) -> bool {
        link.limits.admits_all() || link.limits.crossing(kind, name) != Crossing::Never
    }

    /// The places where an entry says something about a right of a neighbour.
    fn places<'a>(&'a self, party: Party<'a>, right: Right) -> BTreeSet<&'a On> {
        let entries = self.access.entries.of(party.person);
        let entries =
            entries.filter(|(.., entry)| entry.allow.contains(&right) || entry.deny.contains(&right));
        entries.map(|(on, ..)| on).collect()
    }

    fn queue_rules(&self, party: Party<'_>, right: Right) -> Vec<Rule> {
        let named = self.places(party, right).into_iter().filter_map(|on| match on {
            On::Queue(pattern) if pattern != ">" => Some(pattern.as_str()),
            _ => None,
        });
        let mut patterns: Vec<&str> = named.chain([">"]).collect();
        patterns.sort_by_key(|pattern| (pattern.ends_with('>'), Reverse(pattern.len())));
        let rule = |pattern: &str| {
            let way: Vec<On> = match pattern.strip_suffix(".>") {
                Some(level) => way_of_queue(level).skip(1).collect(),
                None if pattern == ">" => vec![On::Queue(pattern.to_owned()), On::Broker],
                None => way_of_queue(pattern).collect(),
            };
            let passes = party.judge(self.access.entries.may(party.person, right, way)).allowed;
            Rule { pattern: DestinationPattern::queue(pattern), passes }
        };
        patterns.into_iter().map(rule).collect()
    }

    fn topic_rules(&self, party: Party<'_>, right: Right) -> Vec<Rule> {
        let rules = self.own_topic_rules(party, right);
        // Streams give topics other names in the network, which the patterns don't cover.
        let renames = || settings::streams(self).any(|(name, string)| name != string);
        if rules.iter().any(|rule| rule.passes) && renames() { Vec::new() } else { rules }
    }

    /// Whether a neighbour has a right for all topics of the subscription whose queue has this name.
    pub(in crate::federation) fn may_have_subscription(
        &self,
        party: Party<'_>,
        right: Right,
        queue: &str,
    ) -> bool {
        let filter = self.federation.publications.local.inward(topics_of_queue(queue).unwrap_or_default());
        Rules(self.own_topic_rules(party, right)).pass_queue(&format!("{SUBSCRIPTION_QUEUE}/{filter}"))
    }

    /// The rules for topics by the names that they have here.
    fn own_topic_rules(&self, party: Party<'_>, right: Right) -> Vec<Rule> {
        let may = |topic: &str| self.verdict_for(party, right, &Subject::Topic(topic.to_owned())).allowed;
        let (mut exact, mut branches) = (Vec::new(), Vec::new());
        for on in self.places(party, right) {
            if let On::Exact(topic) = on {
                exact.push((topic.clone(), may(topic)));
            }
            let (On::Topic(name) | On::Own(name)) = on else { continue };
            let topic = match (on, settings::string_of_object(self, name).unwrap_or(name)) {
                (On::Own(_), "") => party.person.user.to_owned(),
                (On::Own(_), string) => format!("{string}/{}", party.person.user),
                (_, string) => string.to_owned(),
            };
            // An entry for a channel holds as soon as somebody makes the channel.
            let passes = may(&self.access.entries.sample_of_subtree(&topic))
                || self.access.entries.may(party.person, right, [on.clone()]).allowed;
            // No publication has such a topic, and as a pattern it would stop others.
            branches.extend((!topic.is_empty() && !topic.contains(['+', '#'])).then_some((topic, passes)));
        }
        let stem = |topic: &str| topic.strip_suffix(".>").map(str::len);
        branches
            .sort_by_key(|(topic, _)| (Reverse(stem(topic).unwrap_or(topic.len())), stem(topic).is_some()));
        let pattern = |topic: &str| {
            if stem(topic).is_some() { format!("{DOTTED}{topic}") } else { format!("{topic}/#") }
        };
        let patterns = branches.into_iter().map(|(topic, passes)| (pattern(&topic), passes));
        let patterns = exact.into_iter().chain(patterns).chain([("#".to_owned(), may(""))]);
        patterns
            .map(|(pattern, passes)| Rule { pattern: DestinationPattern::topic(&pattern), passes })
            .collect()
    }

    /// Tells the network of a link that is up.
    pub(in crate::federation) fn tell_link(&mut self, name: &Arc<str>) {
        let Some(link) = self.federation.peers.named(name) else { return };
        let Some(peer) = link.peer() else { return };
        let mut state = LinkState::new(peer, &link.settings).with_border(self.border_of(link));
        state.sends = link.sends();
        if let Some((theirs, hop_priority)) = &link.terms {
            let lower = |own: Option<u8>, theirs| own.into_iter().chain(theirs).min();
            state.limits.message_ttl = lower(state.limits.message_ttl, theirs.message_ttl);
            state.limits.consumer_ttl = lower(state.limits.consumer_ttl, theirs.consumer_ttl);
            state.hop_priority &= hop_priority;
        }
        if let Some(network) = self.federation.routing.network.as_mut() {
            network.set(Key::Link(Arc::clone(name)), Some(Value::Link(Arc::new(state))), self.now.mono);
        }
        self.federation.routing.borders_told = None;
    }

    /// Tells the network of borders that have changed with definitions or users.
    pub(in crate::federation) fn tell_borders(&mut self) {
        if self.federation.routing.borders_told == Some(self.runtime.definitions_changed) {
            return;
        }
        let up = self.federation.peers.links.values().filter(|link| link.conn.is_some());
        for name in up.map(|link| Arc::clone(&link.name)).collect::<Vec<_>>() {
            self.tell_link(&name);
        }
        roster::announce_capabilities(self);
        known_links::announce(self);
        self.federation.routing.borders_told = Some(self.runtime.definitions_changed);
        let is_limited = |link: &Link| self.party(link).is_some() || !link.limits.admits_all();
        let all_are_limited = self.federation.peers.links.values().all(is_limited);
        if std::mem::replace(&mut self.federation.peers.all_are_limited, all_are_limited) || all_are_limited {
            demand::tell_all_demand(self);
        }
    }

    /// Whether no link would let messages in for a queue. Then no neighbour learns of its consumers.
    pub(in crate::federation) fn is_out_of_reach(&self, queue: &str) -> bool {
        let lets_in = |link: &Link| {
            let may_send =
                |party| self.verdict_for(party, Right::Send, &Subject::Queue(queue.to_owned())).allowed;
            self.accepts(link, DestinationKind::Queue, queue) && self.party(link).is_none_or(may_send)
        };
        self.federation.peers.all_are_limited && !self.federation.peers.links.values().any(lets_in)
    }

    /// Whether `include` and `exclude` let a destination come from the neighbour on this connection. The neighbour does not know which
    /// of several links has which filters, so one of them is enough.
    pub(in crate::federation) fn filters_let_in(
        &self,
        conn: ConnId,
        kind: DestinationKind,
        name: &str,
    ) -> bool {
        let Some(link) = self.federation.peers.of_conn(conn).filter(|link| !self.accepts(link, kind, name))
        else {
            return true;
        };
        let links = &self.federation.peers.links;
        let mut others = links.values().filter(|other| other.neighbour_name() == link.neighbour_name());
        others.any(|other| other.conn.is_some() && self.accepts(other, kind, name))
    }

    /// Refuses a flow on demand that `include` and `exclude` don't let in.
    pub(in crate::federation) fn check_filters(
        &self,
        conn: ConnId,
        kind: DestinationKind,
        name: &str,
    ) -> Result<(), Refusal> {
        if self.filters_let_in(conn, kind, name) {
            return Ok(());
        }
        let (name, broker) = (shorten(name), &self.settings.name);
        let text = format!(
            "'{name}' is blocked by the link filters at broker '{broker}': check the link's 'include' and 'exclude'"
        );
        Err(Refusal::new(Code::NotAuthorized, name, text))
    }

    /// Whether a neighbour may get the messages of every queue.
    pub(in crate::federation) fn may_get_all(&self, link: &Link) -> bool {
        self.party(link)
            .is_none_or(|party| self.queue_rules(party, Right::Receive).iter().all(|rule| rule.passes))
    }
}

/// The rules of one kind without those at the end that pass anyway. None if they are too many for the table.
fn worth_telling(link: &Link, mut rules: Vec<Rule>) -> Vec<Rule> {
    rules.truncate(rules.iter().rposition(|rule| !rule.passes).map_or(0, |last| last + 1));
    let bytes = |rules: &[Rule]| rules.iter().map(|rule| rule.pattern.pattern.len()).sum::<usize>();
    if rules.len() <= MAX_RULES / 2 && bytes(&rules) <= MAX_BYTES {
        return rules;
    }
    tracing::warn!(link = %link.name, entries = rules.len(), "too many ACL entries to advertise a peer's permissions: other brokers \
         may forward messages that this broker then refuses");
    Vec::new()
}
