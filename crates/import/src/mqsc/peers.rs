//! The logins of other queue managers, and their permissions (IMP-16).
//!
//! Both ends of a channel know its name, so separate imports agree on the user `link-NAME` and on its password file.

use super::Importer;
use super::addresses::Claim;
use super::users::{Inbound, PRIVILEGED, is_usable};
use crate::Fate;
use crate::document::Head;
use postroad_model::definition::{
    AuthoritySettings, BASE_TOPIC, DestinationKind, Direction, Initiate, LinkAuth, LinkRights, LinkSettings,
    Right,
};
use postroad_model::name::{check_broker_name, check_object_name};
use std::collections::BTreeSet;

/// A queue manager that may connect, as its user is to be written.
struct Peer<'p> {
    user: String,
    /// The principal whose authority records apply.
    identity: &'p str,
    /// Its name, if the scripts tell.
    broker: Option<&'p str>,
    direction: Direction,
    /// Publications cross its link.
    has_topics: bool,
    /// The queues whose messages it draws on demand.
    queues: Vec<&'p str>,
}

fn user_of(link: &str) -> String {
    format!("link-{link}")
}

/// Whether a channel can use a permission of its identity. It only puts to queues, except that cluster members share work.
pub(super) fn can_use(direction: Direction, right: Right, is_topic: bool) -> bool {
    match right {
        Right::Send => direction != Direction::Out,
        Right::Receive => is_topic || direction == Direction::Both,
        _ => false,
    }
}

impl Importer {
    /// The credentials with which a link logs in at its peer.
    pub(super) fn link_auth(&mut self, link: &str) -> LinkAuth {
        let user = user_of(link);
        let file = self.out.password_file("", &user);
        LinkAuth { user, password_file: Some(file), ..LinkAuth::default() }
    }

    /// The identities with which a channel admits a queue manager, or all that no rule names.
    fn peer_identities(&self, channel: &Inbound, broker: Option<&str>) -> BTreeSet<String> {
        let identities = self.identities(channel, Claim::Manager(broker.unwrap_or_default())).into_iter();
        identities.map(|it| if it.is_empty() { PRIVILEGED.to_owned() } else { it }).collect()
    }

    /// Writes the users for the channels from other queue managers. Known cluster members have theirs already.
    pub(super) fn peer_users(&mut self) {
        let channels = std::mem::take(&mut self.users.channels);
        for channel in &channels {
            let Some(direction) = channel.direction else { continue };
            if self.cluster.knows_callers_of(&channel.name) {
                continue;
            }
            let named = self.rules.named_managers(&channel.name).into_iter().map(Some);
            let mut callers: Vec<_> =
                named.chain([None]).map(|it| (self.peer_identities(channel, it.as_deref()), it)).collect();
            callers.retain(|(identities, _)| identities.iter().any(|it| is_usable(it)));
            for (identities, broker) in &callers {
                for identity in identities.iter().filter(|it| is_usable(it)) {
                    let parts = [
                        Some(channel.name.as_str()),
                        broker.as_deref().filter(|_| callers.len() > 1),
                        (identities.len() > 1).then_some(identity.as_str()),
                    ];
                    let user = user_of(&parts.into_iter().flatten().collect::<Vec<_>>().join("-"));
                    let (broker, has_topics) = (broker.as_deref(), channel.has_topics);
                    let peer = Peer { user, identity, broker, direction, has_topics, queues: Vec::new() };
                    self.admit(channel, &peer);
                }
            }
        }
        self.users.channels = channels;
    }

    /// Gives a link to a cluster member the limits of the own cluster receivers, whichever end connects.
    pub(super) fn limit_member(&mut self, receivers: &[String], name: &str, link: &mut LinkSettings) {
        let channels = std::mem::take(&mut self.users.channels);
        let own: Vec<&Inbound> = channels.iter().filter(|it| receivers.contains(&it.name)).collect();
        let admitted = own.iter().flat_map(|channel| self.peer_identities(channel, Some(&link.to)));
        let mut identities: BTreeSet<String> = admitted.collect();
        if identities.len() > 1 {
            identities.remove(PRIVILEGED);
        }
        // Of several limited identities, the script does not tell which one is the member's.
        let is_closed = !identities.iter().any(|it| is_usable(it));
        let identity = identities.first().filter(|_| identities.len() == 1).map_or("", String::as_str);
        if let Some(channel) = own.first() {
            if link.initiate != Initiate::Never {
                self.limit_called_member(channel, identity, link);
            } else if is_closed {
                self.note_of(
                    channel,
                    Fate::Changed,
                    &format!("it refuses '{}', which gets no user", link.to),
                );
            } else {
                let of_kind = |kind| link.include.iter().filter(move |it| it.kind == kind);
                let peer = Peer {
                    user: user_of(name),
                    identity,
                    broker: Some(&link.to),
                    direction: Direction::Both,
                    has_topics: of_kind(DestinationKind::Topic).next().is_some(),
                    queues: of_kind(DestinationKind::Queue).map(|it| it.pattern.as_str()).collect(),
                };
                self.admit(channel, &peer);
            }
        }
        self.users.channels = channels;
    }

    /// A member that this broker connects to is the user with its name.
    fn limit_called_member(&mut self, channel: &Inbound, identity: &str, link: &mut LinkSettings) {
        if identity == PRIVILEGED {
            return;
        }
        link.rights = LinkRights::Granted;
        let member = if link.to.is_empty() { "MEMBER" } else { &link.to };
        if !link.to.is_empty() {
            self.users.add_peer(member, identity, Direction::Both);
        }
        let note = format!(
            "'{member}' has only the permissions that an [[authority]] grants to user:{member}: those of the channel's user (if there \
             is only one, and the link has 'to'). Also grant 'receive' on the cluster's topics"
        );
        self.note_of(channel, Fate::Changed, &note);
    }

    fn admit(&mut self, channel: &Inbound, peer: &Peer<'_>) {
        let (fate, note) = match self.write_peer(peer) {
            Err(why) => (Fate::Missing, format!("the peer gets no user or permissions: {why}")),
            Ok(file) => {
                let rights = match (peer.identity, peer.direction) {
                    (_, Direction::Out) => "It only takes the messages of its link",
                    (PRIVILEGED, _) => "It may send to all destinations, but not administer this broker",
                    (_, Direction::In) => "It may send where the records of the channel's user allow it",
                    _ => {
                        "It has the records of the channel's user: also grant 'receive' on the cluster's topics"
                    }
                };
                let shared = match (peer.direction, peer.broker) {
                    (Direction::Both, None) => ". All members share it: pass --member for a user for each",
                    _ => "",
                };
                let user = &peer.user;
                let login =
                    format!("the peer logs in as '{user}': store one new password in {file} at both ends");
                let is_other = *user != user_of(&channel.name) && user.starts_with(&user_of(&channel.name));
                let auth = if is_other { ", and set that user in 'auth' of the peer's link" } else { "" };
                (Fate::Changed, format!("{login}{auth}. {rights}{shared}"))
            }
        };
        self.note_of(channel, fate, &note);
    }

    /// Writes a peer's user, and the permissions that no authority record gives. Returns its password file.
    fn write_peer(&mut self, peer: &Peer<'_>) -> Result<String, String> {
        check_object_name(&peer.user).map_err(|refusal| refusal.message)?;
        peer.broker.map_or(Ok(()), check_broker_name).map_err(|refusal| refusal.message)?;
        if !self.users.add_peer(&peer.user, peer.identity, peer.direction) {
            return Err(format!("another peer has the user '{}'", peer.user));
        }
        let file = self.out.password_file("", &peer.user);
        let user =
            self.out.add(Head::User).set("name", peer.user.as_str()).set("password_file", file.as_str());
        user.set("groups", [""; 0].as_slice())
            .set("link", true)
            .set("brokers", vec![peer.broker.unwrap_or("*")]);
        let own = AuthoritySettings { who: format!("user:{}", peer.user), ..AuthoritySettings::default() };
        let receive = AuthoritySettings { allow: vec![Right::Receive], ..own.clone() };
        let mut entries = Vec::new();
        if peer.direction == Direction::In {
            // Addressed messages need no permission, so the user could fetch them under another broker's name.
            entries.push(AuthoritySettings {
                queue: ">".to_owned(),
                deny: vec![Right::Receive],
                ..own.clone()
            });
        }
        if peer.identity == PRIVILEGED {
            let send = AuthoritySettings { allow: vec![Right::Send], ..own };
            entries.extend((peer.direction != Direction::Out).then_some(send));
            let topics = AuthoritySettings { topic: BASE_TOPIC.to_owned(), ..receive.clone() };
            entries.extend(peer.has_topics.then_some(topics));
            let queue = |name: &&str| AuthoritySettings { queue: (*name).to_owned(), ..receive.clone() };
            entries.extend(peer.queues.iter().map(queue));
        }
        entries.iter().try_for_each(|entry| self.out.authority(entry))?;
        Ok(file)
    }

    fn note_of(&mut self, channel: &Inbound, fate: Fate, note: &str) {
        if let Some(subject) = &channel.subject {
            self.accountant.note(subject, subject.line, "", fate, note);
        }
    }
}
