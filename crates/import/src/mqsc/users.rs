//! `MCAUSER`, client certificates and the user rules of `SET CHLAUTH` as `[[user]]` and the right to connect (IMP-13).
//!
//! In IBM MQ a channel decides whose authority records hold for a connection: its identity. Here the login decides. So each identity
//! becomes a user with a new password, and credentials that exist already (certificates, LDAP) work only where they did before.

use super::Importer;
use super::addresses::{Claim, Source};
use super::manager::USER;
use super::objects::Object;
use super::peers::can_use;
use crate::Fate;
use crate::account::Subject;
use crate::document::Head;
use postroad_model::definition::{Direction, Right};
use postroad_model::name::check_object_name;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The administrator of a queue manager.
pub(super) const PRIVILEGED: &str = "mqm";
/// The file with the CAs of client certificates.
pub(super) const CLIENT_CA: &str = "tls/client-ca.pem";
/// The report's note on a certificate that a channel or a rule names.
pub(super) const CERTIFICATE_USER: &str = "mapped to a [[user]] with certificate = true, or with a password if CHCKCLNT requires one, if the listener uses TLS. The user is denied \
     'connect' if the rule checks more than the common name";

/// A channel that accepts connections.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    pub(super) name: String,
    /// The command that defines it.
    pub(super) subject: Option<Rc<Subject>>,
    /// The direction of its messages; `None` for a channel of clients.
    pub(super) direction: Option<Direction>,
    /// Publications cross it.
    pub(super) has_topics: bool,
    mca_user: String,
    needs_certificate: bool,
    /// `SSLPEER`.
    peer: String,
}

/// A channel's login for the certificates of one common name.
struct CertificateLogin<'c> {
    channel: &'c Inbound,
    /// `None` if the common name alone does not determine it.
    identity: Option<String>,
    /// Nothing but the common name was checked.
    is_whole: bool,
}

/// The users that stand for the identities of the channels.
#[derive(Debug, Default)]
pub(super) struct Users {
    pub(super) channels: Vec<Inbound>,
    /// `ADOPTCTX(YES)`: a user who logs in keeps that identity in spite of the channel's `MCAUSER`.
    pub(super) adopts_login: bool,
    /// `CHCKCLNT(REQUIRED)`: a certificate alone logs nobody in.
    pub(super) needs_password: bool,
    /// The identity of each user that was written; blank if it has none.
    identities: BTreeMap<String, String>,
    /// The direction of the channel of each of them that is another queue manager.
    peers: BTreeMap<String, Direction>,
}

impl Users {
    /// Gives a peer the authority records of an identity. False if it has some already.
    pub(super) fn add_peer(&mut self, user: &str, identity: &str, direction: Direction) -> bool {
        self.identities.insert(user.to_owned(), identity.to_owned());
        self.peers.insert(format!("user:{user}"), direction).is_none()
    }

    pub(super) fn is_peer(&self, who: &str) -> bool {
        self.peers.contains_key(who)
    }

    /// Whether a holder of authority records gets one of their permissions.
    pub(super) fn gets(&self, who: &str, right: Right, is_topic: bool) -> bool {
        self.peers.get(who).is_none_or(|direction| can_use(*direction, right, is_topic))
    }

    /// The users that get the authority records of a principal.
    pub(super) fn holders(&self, principal: &str, has_directory: bool) -> Vec<String> {
        let written = self.identities.iter().filter(|(_, identity)| *identity == principal);
        let mut holders: Vec<String> = written.map(|(name, _)| format!("user:{name}")).collect();
        if has_directory {
            holders.push(format!("user:ldap:{principal}"));
        } else if !self.identities.contains_key(principal) {
            holders.push(format!("user:{principal}"));
        }
        holders
    }
}

/// The common name in a distinguished name, unless it is a pattern, and whether the name says nothing else.
pub(super) fn common_name(peer: &str) -> Option<(&str, bool)> {
    let parts: Vec<&str> = peer.split([',', ';']).map(str::trim).collect();
    let mut names = parts.iter().filter_map(|part| {
        let (key, value) = part.split_once('=')?;
        key.trim().eq_ignore_ascii_case("CN").then(|| value.trim())
    });
    let name = names.next().filter(|name| !name.contains('*') && is_usable(name))?;
    (names.next().is_none() && !peer.contains(['\\', '"'])).then_some((name, parts.len() == 1))
}

/// Whether a user can have this name. `nobody` and `*NOACCESS` are the usual ways to lock a channel.
pub(super) fn is_usable(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-@ ".contains(c);
    check_object_name(name).is_ok()
        && name.chars().all(is_plain)
        && !name.starts_with("link-")
        && !name.eq_ignore_ascii_case("nobody")
        && name != USER
}

impl Importer {
    /// Remembers a channel that accepts connections, and accounts for its `MCAUSER` and `SSLPEER`.
    pub(super) fn inbound(&mut self, object: &mut Object) {
        let direction = match object.text("CHLTYPE") {
            "SVRCONN" | "AMQP" | "MQTT" => None,
            "SVR" => Some(Direction::Out),
            "CLUSRCVR" => Some(Direction::Both),
            _ => Some(Direction::In),
        };
        let is_for_clients = direction.is_none();
        let has_tls = !object.text("SSLCIPH").trim().is_empty();
        let peer = if has_tls { object.text("SSLPEER").trim().to_owned() } else { String::new() };
        let channel = Inbound {
            name: object.name.clone(),
            subject: Some(Rc::clone(&object.subject)),
            direction,
            // A topic crosses only if all links to its peer allow it.
            has_topics: self.hierarchy.carries_topics(object) || self.cluster.carries_topics(),
            mca_user: object.text("MCAUSER").trim().to_owned(),
            needs_certificate: has_tls && object.text("SSLCAUTH") != "OPTIONAL",
            peer,
        };
        let (fate, note) = match channel.mca_user.as_str() {
            PRIVILEGED => (Fate::Changed, "this user has no privileges here: add administrators to 'admin'"),
            name if !is_usable(name) => (Fate::Changed, "no [[user]] is created for this identity"),
            _ if is_for_clients => (
                Fate::Changed,
                "clients log in as a [[user]] with this identity's authority records: add that user's groups",
            ),
            _ => (
                Fate::Changed,
                "the peer's user gets this identity's authority records: add that user's groups",
            ),
        };
        self.value(object, "MCAUSER", fate, note);
        if is_for_clients && common_name(&channel.peer).is_some() {
            self.value(object, "SSLPEER", Fate::Changed, CERTIFICATE_USER);
        }
        self.users.channels.push(channel);
    }

    /// The identities with which a channel admits a claim. A blank one is the client's own.
    pub(super) fn identities(&self, channel: &Inbound, claim: Claim<'_>) -> BTreeSet<String> {
        let is_adopted = self.users.adopts_login && matches!(claim, Claim::User(_));
        let identity = |source: &Source| match source {
            Source::Map(user) => Some(user.clone()),
            Source::Channel if is_adopted => Some(String::new()),
            Source::Channel => Some(channel.mca_user.clone()),
            Source::Ambiguous => None,
        };
        let is_admitted = |identity: &String| {
            let user = match claim {
                Claim::User(own) | Claim::Certificate(own) if identity.is_empty() => own,
                _ => identity,
            };
            channel.direction.is_some() || !self.rules.blocks(&channel.name, user)
        };
        self.rules.sources(&channel.name, claim).iter().filter_map(identity).filter(is_admitted).collect()
    }

    /// Writes the users of clients, and who may connect.
    pub(super) fn client_users(&mut self) {
        let all = std::mem::take(&mut self.users.channels);
        let unnamed = [Inbound::default()];
        let mut channels: Vec<&Inbound> = all.iter().filter(|channel| channel.direction.is_none()).collect();
        let has_channels = !channels.is_empty();
        if !has_channels {
            channels.extend(&unnamed);
        }
        let mut admitted = self.certificate_users(&channels);
        channels.retain(|channel| !channel.needs_certificate);
        for name in channels
            .iter()
            .flat_map(|channel| self.identities(channel, Claim::AnyClient))
            .collect::<BTreeSet<_>>()
        {
            if has_channels
                && name != PRIVILEGED
                && is_usable(&name)
                && !self.users.identities.contains_key(&name)
            {
                self.users.identities.insert(name.clone(), name.clone());
                let user = self.out.password_user(&name, &[]);
                user.comment(&format!("Replaces the IBM MQ identity '{name}'."));
                admitted.insert(format!("user:{name}"));
            }
        }
        let keeps_identity = |name: &str| {
            let is_own = |identity: &String| identity.is_empty() || identity == name;
            channels.iter().any(|channel| self.identities(channel, Claim::User(name)).iter().any(is_own))
        };
        let mut refused = BTreeSet::new();
        for name in self.rules.named_users() {
            let who = if self.directory.is_some() {
                format!("user:ldap:{}", name.to_lowercase())
            } else {
                format!("user:{name}")
            };
            if keeps_identity(name) {
                admitted.insert(who)
            } else {
                refused.insert(who)
            };
        }
        let is_closed = has_channels && !keeps_identity("");
        refused.difference(&admitted).for_each(|who| self.out.connect(who, false));
        if is_closed {
            admitted.insert("group:admin".to_owned());
            admitted.iter().for_each(|who| self.out.connect(who, true));
        }
        self.users.channels = all;
    }

    /// The login of a certificate at a channel; `None` if the channel refuses it.
    fn certificate_login<'c>(
        &self,
        channel: &'c Inbound,
        name: &str,
        is_whole: bool,
    ) -> Option<CertificateLogin<'c>> {
        let claim = Claim::Certificate(name);
        let mut identities = self.identities(channel, claim);
        let first = identities.pop_first()?;
        let is_ambiguous =
            !identities.is_empty() || self.rules.sources(&channel.name, claim).contains(&Source::Ambiguous);
        let identity = if first.is_empty() { name.to_owned() } else { first };
        Some(CertificateLogin {
            channel,
            identity: (!is_ambiguous).then_some(identity),
            is_whole: is_whole && self.rules.needs_only_common_name(name),
        })
    }

    /// Writes a user for each certificate that a channel or a rule names, and returns them.
    fn certificate_users(&mut self, channels: &[&Inbound]) -> BTreeSet<String> {
        let mut found: BTreeMap<String, CertificateLogin<'_>> = BTreeMap::new();
        for channel in channels {
            let peers =
                if channel.peer.is_empty() { self.rules.named_peers() } else { vec![channel.peer.as_str()] };
            let mut names: Vec<_> = peers.into_iter().filter_map(common_name).collect();
            // Any certificate had the channel's identity, so one with that name may have it.
            if channel.needs_certificate && channel.peer.is_empty() && is_usable(&channel.mca_user) {
                names.push((&channel.mca_user, true));
            }
            for (name, is_whole) in names {
                if let Some(login) = self.certificate_login(channel, name, is_whole) {
                    found.entry(name.to_owned()).or_insert(login);
                }
            }
        }
        if self.out.count(Head::Tls) == 0 {
            return BTreeSet::new();
        }
        if !found.is_empty() || channels.iter().any(|channel| channel.needs_certificate) {
            self.out.table(Head::Tls).set("client_ca", CLIENT_CA);
        }
        for (name, login) in &found {
            let user = if self.users.needs_password {
                self.out
                    .password_user(name, &[])
                    .comment("Its channel required a password besides the certificate.")
            } else {
                let user = self.out.add(Head::User).set("name", name.as_str()).set("certificate", true);
                user.set("groups", [""; 0].as_slice())
            };
            if login.identity.is_none() {
                let note = format!(
                    "the user '{name}' is denied 'connect' and has no imported permissions, because CHLAUTH rules for addresses or \
                     other certificate fields may remap or block it: grant its permissions, then remove the deny entry"
                );
                user.comment("CHLAUTH rules mapped this user by address or other certificate fields: see the import report.");
                if let Some(subject) = &login.channel.subject {
                    self.accountant.note(subject, subject.line, "", Fate::Missing, &note);
                }
            } else if !login.is_whole {
                user.comment("Only the common name is checked. If no other client has a certificate with this name, remove the entry \
                     that denies 'connect'.");
            }
            if login.identity.is_none() || !login.is_whole {
                self.out.connect(&format!("user:{name}"), false);
            }
            self.users.identities.insert(name.clone(), login.identity.clone().unwrap_or_default());
        }
        found.keys().map(|name| format!("user:{name}")).collect()
    }
}
