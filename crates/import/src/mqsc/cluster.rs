//! The members of a cluster as linked brokers (IMP-11).
//!
//! Every two members get a link, as IBM MQ creates channels between them, so no member depends on a third. A link carries on demand
//! only the cluster's topics, and the queues of a uniform cluster: the resolver addresses the other messages. Each member's import has all scripts, so both
//! ends of a link come to the same result.

use super::channels::{USUAL_PORT, addresses, first_address};
use super::objects::{Object, Objects};
use super::workload::Workload;
use super::{Importer, STREAMS, inserts, rights, script};
use crate::account::{Accountant, Subject};
use crate::document::{DISABLED_FOR_TLS, Head};
use crate::tls::{of_cipher_spec, restrict_link};
use crate::{Fate, Fault, Options};
use postroad_model::definition::{BASE_TOPIC, DestinationKind, DestinationPattern, Initiate, LinkSettings};
use postroad_topics::{below, level_of};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
struct Member {
    /// Its cluster receiver for each cluster.
    receivers: BTreeMap<String, Object>,
    /// The `CONNAME` of each of its cluster senders.
    senders: BTreeMap<String, String>,
    /// The names of its queues of all kinds, each with its clusters.
    queues: BTreeMap<String, BTreeSet<String>>,
    /// The local queues that its applications read.
    work_queues: BTreeSet<String>,
    /// Its topic objects, each with its clusters.
    topics: BTreeMap<String, (Object, BTreeSet<String>)>,
    /// The names of its streams.
    streams: Vec<String>,
    /// Its `PARENT`.
    parent: String,
}

impl Member {
    fn of(objects: &[Object]) -> Self {
        let workload = Workload::read(objects);
        let list = objects.iter().find(|it| it.kind == "NAMELIST" && it.name == STREAMS);
        let streams =
            rights::items(list.map_or("", |it| it.text("NAMES"))).filter(|it| !it.starts_with("SYSTEM."));
        let mut member = Self { streams: streams.map(str::to_owned).collect(), ..Self::default() };
        // Trigger messages and dead letters are about one queue manager.
        let private: BTreeSet<&str> =
            objects.iter().flat_map(|it| [it.text("INITQ"), it.text("DEADQ")]).collect();
        let queues =
            objects.iter().filter(|it| it.kind == "QLOCAL" && !it.is_transmission()).map(|it| &it.name);
        let is_work = |it: &&String| !it.starts_with("SYSTEM.") && !private.contains(it.as_str());
        member.work_queues =
            queues.filter(is_work).filter(|it| !member.streams.contains(it)).cloned().collect();
        for object in objects {
            let clusters = workload.clusters_of(object).into_iter();
            match object.kind {
                "CHANNEL" if object.text("CHLTYPE") == "CLUSRCVR" => {
                    member.receivers.extend(clusters.map(|cluster| (cluster, object.clone())));
                }
                "CHANNEL" if object.text("CHLTYPE") == "CLUSSDR" => {
                    member.senders.insert(object.name.clone(), object.text("CONNAME").to_owned());
                }
                "QMGR" => object.text("PARENT").trim().clone_into(&mut member.parent),
                "TOPIC" if object.name == BASE_TOPIC || !object.name.starts_with("SYSTEM.") => {
                    member.topics.insert(object.name.clone(), (object.clone(), clusters.collect()));
                }
                "QLOCAL" | "QALIAS" | "QREMOTE" if !object.is_transmission() => {
                    member.queues.insert(object.name.clone(), clusters.collect());
                }
                _ => {}
            }
        }
        member
    }
}

/// All members by their names, with the queue manager that is imported. Without `--member` there are none.
#[derive(Default)]
pub(super) struct Cluster {
    own: String,
    members: BTreeMap<String, Member>,
    /// The name of the uniform cluster.
    uniform: Option<String>,
}

impl Cluster {
    pub(super) fn read(own: Option<&str>, objects: &[Object], options: &Options) -> Result<Self, Fault> {
        let (others, uniform) = (&options.members, options.uniform_cluster.clone());
        if others.is_empty() && uniform.is_none() {
            return Ok(Self::default());
        }
        let own = own.ok_or_else(|| Fault::new(1, "a member of a cluster requires a name: pass --name"))?;
        let mut members = BTreeMap::from([(own.to_owned(), Member::of(objects))]);
        for (other, number) in others.iter().zip(1..) {
            let fault =
                |why: String| Fault::new(1, format!("the script of member {number} can't be used: {why}"));
            let mut script = script::read(&other.script).map_err(|it| fault(it.to_string()))?;
            let name = other.name.clone().or(script.queue_manager.take());
            let name = name.ok_or_else(|| {
                fault("the script contains no queue manager name: use --member NAME=FILE".to_owned())
            })?;
            inserts::replace(&mut script, Some(&name), options).map_err(|it| fault(it.to_string()))?;
            let mut objects = Objects::default();
            for command in &script.commands {
                objects.apply(command, &mut Accountant::default());
            }
            if name != own && members.insert(name.clone(), Member::of(&objects.finish())).is_some() {
                return Err(fault(format!("another script also defines '{name}'")));
            }
        }
        let cluster = Self { own: own.to_owned(), members, uniform };
        let mut others = cluster.members.iter().filter(|(name, _)| *name != own);
        match &cluster.uniform {
            Some(name) if !others.any(|(_, other)| cluster.is_uniform_with(other)) => Err(Fault::new(
                1,
                format!(
                    "no other member shares the uniform cluster '{name}': check its name, and pass each with --member"
                ),
            )),
            _ => Ok(cluster),
        }
    }

    fn is_uniform_with(&self, other: &Member) -> bool {
        self.shared_with(other).any(|it| Some(it) == self.uniform.as_deref())
    }

    /// The clusters of which the own queue manager and another one are members.
    fn shared_with<'c>(&'c self, other: &'c Member) -> impl Iterator<Item = &'c str> {
        let own = self.members.get(&self.own).into_iter().flat_map(|own| own.receivers.keys());
        own.filter(|cluster| other.receivers.contains_key(*cluster)).map(String::as_str)
    }

    /// The own first cluster receiver. Entries about the objects of other members stand at its line.
    fn receiver(&self) -> Option<&Object> {
        self.members.get(&self.own)?.receivers.values().next()
    }

    /// Whether a queue manager shares a cluster with the own one.
    pub(super) fn has_peer(&self, name: &str) -> bool {
        self.members.get(name).is_some_and(|other| self.shared_with(other).next().is_some())
    }

    /// Whether a channel is an own cluster receiver whose clusters all have other known members.
    pub(super) fn knows_callers_of(&self, channel: &str) -> bool {
        let receivers = self.members.get(&self.own).into_iter().flat_map(|own| &own.receivers);
        let mut clusters = receivers.filter(|(_, it)| it.name == channel).map(|(name, _)| name).peekable();
        let others = || self.members.iter().filter(|(name, _)| **name != self.own);
        clusters.peek().is_some()
            && clusters.all(|it| others().any(|(_, other)| other.receivers.contains_key(it)))
    }

    /// Whether an own topic is in a cluster that has another member.
    fn shares(&self, object: &Object) -> bool {
        let Some(own) = self.members.get(&self.own) else { return false };
        let defined = own.topics.get(&object.name);
        let others = self.members.iter().filter(|(name, _)| **name != self.own);
        others
            .flat_map(|(_, other)| self.shared_with(other))
            .any(|it| defined.is_some_and(|(_, clusters)| clusters.contains(it)))
    }

    /// The topic objects of the clusters that the own queue manager shares with a member, each with the member that defines it.
    fn topics<'c>(&'c self, with: &'c Member) -> impl Iterator<Item = (&'c str, &'c Object)> {
        let all =
            self.members.iter().flat_map(|(name, member)| member.topics.values().map(move |it| (name, it)));
        all.filter(|(_, (_, clusters))| self.shared_with(with).any(|it| clusters.contains(it)))
            .map(|(member, (topic, _))| (member.as_str(), topic))
    }

    /// Adds the cluster topics of other members to the own objects. As in IBM MQ, a local definition takes precedence, and every
    /// queue manager has one of the base topic.
    pub(super) fn adopt_topics(&self, objects: &mut Vec<Object>) {
        let (Some(own), Some(receiver)) = (self.members.get(&self.own), self.receiver()) else { return };
        let mut known: BTreeSet<&str> = own.topics.keys().map(String::as_str).chain([BASE_TOPIC]).collect();
        for (member, topic) in self.topics(own).filter(|(_, topic)| known.insert(&topic.name)) {
            let name = format!("{} of '{member}'", topic.subject.name);
            objects.push(topic.adopted(Subject { line: receiver.subject.line, name }));
        }
    }

    /// The topic string of a member's stream: that of the local or cluster topic object with its name, or else the name.
    fn root_of<'c>(&'c self, member: &'c Member, stream: &'c str) -> &'c str {
        let adopted = || self.topics(member).map(|(_, topic)| topic).find(|topic| topic.name == stream);
        let topic = member.topics.get(stream).map(|(topic, _)| topic).or_else(adopted);
        topic.map_or(stream, |topic| topic.text("TOPICSTR"))
    }

    /// The name and topic string of each stream that has some of those topics, and their filter. On a link, the topics of a stream
    /// begin with its name (STR-10).
    fn streams<'c>(&'c self, with: &'c Member) -> impl Iterator<Item = (&'c str, &'c str, String)> {
        let all =
            self.members.values().flat_map(|member| member.streams.iter().map(move |name| (member, name)));
        all.flat_map(|(member, name)| {
            let root = self.root_of(member, name);
            self.topics(with).filter_map(move |(_, topic)| {
                let topic = topic.text("TOPICSTR");
                let rest =
                    if topic.is_empty() || below(root, topic).is_some() { "" } else { below(topic, root)? };
                Some((name.as_str(), root, format!("{}{rest}/#", level_of(name))))
            })
        })
    }

    /// The topic strings of private streams that have the name of a shared topic or stream.
    pub(super) fn namesakes(&self) -> BTreeSet<String> {
        let has_child = self.members.values().any(|it| it.parent == self.own);
        let Some(own) = self.members.get(&self.own).filter(|_| !has_child) else { return BTreeSet::new() };
        let is_private = |level: &String| {
            let mut shared = self.topics(own).map(|(_, topic)| topic.text("TOPICSTR"));
            !shared.any(|topic| topic.is_empty() || below(topic, level).or(below(level, topic)).is_some())
        };
        let is_admitted = |stream: &&String| {
            self.streams(own).any(|(name, ..)| name == *stream)
                || self
                    .topics(own)
                    .any(|(_, topic)| below(topic.text("TOPICSTR"), &level_of(stream)).is_some())
        };
        let roots = own.streams.iter().filter(is_admitted).map(|stream| self.root_of(own, stream).to_owned());
        roots.filter(is_private).collect()
    }

    /// Whether a link to another member carries topics.
    pub(super) fn carries_topics(&self) -> bool {
        let others = self.members.iter().filter(|(name, _)| **name != self.own);
        let mut links = others.filter_map(|(name, other)| self.link_to(name, other));
        links.any(|(_, link)| link.include.iter().any(|it| it.kind == DestinationKind::Topic))
    }

    /// The first address of each member's cluster receivers, with its name.
    pub(super) fn addresses(&self) -> impl Iterator<Item = (String, String)> {
        self.members.iter().flat_map(|(name, member)| {
            member.receivers.values().filter_map(|receiver| Some((first_address(receiver)?, name.clone())))
        })
    }

    /// Whether a cluster sender leads to one of the members.
    pub(super) fn has_receiver(&self, sender: &Object) -> bool {
        let address = first_address(sender);
        let mut receivers = self.members.values().flat_map(|member| member.receivers.values());
        receivers.any(|it| it.name == sender.name || (address.is_some() && first_address(it) == address))
    }

    /// The `CONNAME` of a cluster receiver. If that is blank, a sender of its name may have it.
    fn connection_name<'c>(&'c self, receiver: &'c Object) -> Option<&'c str> {
        let senders = self.members.values().filter_map(|member| member.senders.get(&receiver.name));
        [receiver.text("CONNAME")]
            .into_iter()
            .chain(senders.map(String::as_str))
            .find(|it| !it.trim().is_empty())
    }

    /// The link to another member, and its name; `None` if they share no cluster. The member whose name is first connects, unless
    /// only its own address is known.
    fn link_to(&self, name: &str, other: &Member) -> Option<(String, LinkSettings)> {
        let own = self.members.get(&self.own)?;
        let shared: Vec<&str> = self.shared_with(other).collect();
        let receiver = other.receivers.get(*shared.first()?)?;
        let has_tls = |member: &Member| {
            shared
                .first()
                .and_then(|it| member.receivers.get(*it))
                .is_some_and(|it| !it.text("SSLCIPH").is_empty())
        };
        let is_hierarchy = own.parent == name || other.parent == self.own;
        let topics =
            self.topics(other).map(|(_, topic)| topic.text("TOPICSTR")).chain(is_hierarchy.then_some(""));
        let filters =
            topics.map(|topic| if topic.is_empty() { "#".to_owned() } else { format!("{topic}/#") });
        let filters = filters.chain(self.streams(other).map(|(.., filter)| filter));
        let include: BTreeSet<_> = filters.map(|filter| DestinationPattern::topic(&filter)).collect();
        let has_topics = !include.is_empty();
        let mut link = LinkSettings {
            to: name.to_owned(),
            include: include.into_iter().collect(),
            ..LinkSettings::default()
        };
        if self.is_uniform_with(other) {
            // IBM MQ moves consumers to the members that have none. Here the messages move to the consumers.
            link.include.extend(
                own.work_queues.intersection(&other.work_queues).map(|it| DestinationPattern::queue(it)),
            );
        }
        if link.include.is_empty() {
            link.exclude = vec![DestinationPattern::queue(">"), DestinationPattern::topic("#")];
        } else if has_topics && !is_hierarchy {
            let is_shared = |root: &str| {
                let mut shared = self.topics(other).map(|(_, topic)| topic.text("TOPICSTR"));
                shared.any(|topic| topic.is_empty() || below(topic, root).or(below(root, topic)).is_some())
            };
            let private = own.streams.iter().filter(|stream| !is_shared(self.root_of(own, stream)));
            let streams = private.map(|stream| format!("$stream/{}", level_of(stream)));
            // The filter of a shared stream also matches the plain topics of its name.
            let plain =
                self.streams(other).map(|(name, ..)| level_of(name)).filter(|level| !is_shared(level));
            let patterns: BTreeSet<_> = streams.chain(plain.map(|level| format!("$plain/{level}"))).collect();
            link.exclude = patterns.iter().map(|it| DestinationPattern::topic(it)).collect();
            if !link.include.contains(&DestinationPattern::topic("#")) {
                link.exclude.push(DestinationPattern::private_streams());
            }
        }
        let own_address = self.connection_name(own.receivers.get(*shared.first()?)?);
        let peer_address = self.connection_name(receiver);
        if (own_address.is_some(), self.own.as_str()) > (peer_address.is_some(), name) {
            let link = LinkSettings { initiate: Initiate::Never, enabled: !has_tls(own), ..link };
            return Some((format!("cluster.{name}.{}", self.own), link));
        }
        let address = addresses(
            peer_address.unwrap_or_default(),
            if has_tls(other) { "amqps" } else { "amqp" },
            USUAL_PORT,
        );
        let mut link = LinkSettings { address, enabled: !has_tls(other), ..link };
        restrict_link(&mut link, of_cipher_spec(receiver.text("SSLCIPH")).unwrap_or_default());
        Some((format!("cluster.{}.{name}", self.own), link))
    }
}

impl Importer {
    /// Takes the cluster attributes of a topic, if the other members' imports have this script.
    pub(super) fn cluster_topic(&mut self, object: &mut Object) {
        if self.cluster.shares(object) {
            let note = "the topic object is defined on each imported member; its topics are forwarded over the links";
            for keyword in ["CLUSTER", "CLUSNL"] {
                self.value(object, keyword, Fate::Changed, note);
            }
        }
    }

    /// Defines the streams of other members, and notes the names of their cluster queues for subscriptions and authority records.
    pub(super) fn foreign_objects(&mut self) {
        let cluster = std::mem::take(&mut self.cluster);
        // A queue manager without a cluster receiver is not a member, so it is imported as if there were none.
        let (Some(own), Some(receiver)) = (cluster.members.get(&cluster.own), cluster.receiver()) else {
            return;
        };
        for (name, root, _) in cluster.streams(own) {
            let is_taken =
                self.queues.contains_key(name) || self.topics.get(name).is_some_and(|it| it != root);
            if self.streams.get(name).is_some_and(|it| it == root) {
                continue;
            }
            let defined = if is_taken {
                Err("its name is already in use by another object on this broker".to_owned())
            } else {
                self.stream(name, root.to_owned())
            };
            self.queues.entry(name.to_owned()).or_insert("QLOCAL");
            if let Err(why) = defined {
                self.subject(receiver, Fate::Missing, &format!("the cluster's stream '{name}': {why}"));
            }
        }
        for member in cluster.members.values() {
            for (queue, clusters) in &member.queues {
                if cluster.shared_with(member).any(|it| clusters.contains(it)) {
                    self.queues.entry(queue.clone()).or_insert("QCLUSTER");
                }
            }
        }
        self.cluster = cluster;
    }

    /// Defines the links to the other members.
    pub(super) fn join_members(&mut self) {
        let cluster = std::mem::take(&mut self.cluster);
        let Some(receiver) = cluster.receiver() else { return };
        for (member, other) in cluster.members.iter().filter(|(name, _)| **name != cluster.own) {
            let Some((name, mut link)) = cluster.link_to(member, other) else { continue };
            for shared in cluster.shared_with(other) {
                let spec = other.receivers.get(shared).map_or("", |it| it.text("SSLCIPH").trim());
                if !spec.is_empty() && !link.address.is_empty() && of_cipher_spec(spec).is_none() {
                    let note = format!(
                        "the SSLCIPH of '{member}' is not supported: choose tls_ciphers for the link '{name}'"
                    );
                    self.subject(receiver, Fate::Missing, &note);
                }
            }
            let own =
                cluster.shared_with(other).map(|it| cluster.members[&cluster.own].receivers[it].name.clone());
            self.limit_member(&own.collect::<Vec<_>>(), &name, &mut link);
            link.auth = (link.initiate != Initiate::Never).then(|| self.link_auth(&name));
            if let Err(refusal) = self.out.define(Head::Link, &name, &link, &LinkSettings::default()) {
                self.subject(
                    receiver,
                    Fate::Missing,
                    &format!("the link to '{member}': {}", refusal.message),
                );
            } else if !link.enabled {
                self.subject(receiver, Fate::Changed, &format!("'{name}' uses TLS, so {DISABLED_FOR_TLS}"));
            }
        }
        self.cluster = cluster;
    }
}
