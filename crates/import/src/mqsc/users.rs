//! `MCAUSER`, client certificates and the user rules of `SET CHLAUTH` as `[[user]]` and the right to connect (IMP-13).
//!
//! In IBM MQ a channel decides whose authority records hold for a connection: its identity. Here the login decides. So each identity
//! becomes a user with a new password, and credentials that exist already (certificates, LDAP) work only where they did before.

use super::Importer;
use super::addresses::{Claim, Source};
use super::manager::USER;
use super::objects::Object;
use crate::Fate;
use crate::account::Subject;
use crate::document::{Head, Table};
use postroad_model::name::check_object_name;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// The administrator of a queue manager.
const PRIVILEGED: &str = "mqm";
/// The file with the CAs of client certificates.
pub(super) const CLIENT_CA: &str = "tls/client-ca.pem";
/// The report's note on a certificate that a channel or a rule names.
pub(super) const CERTIFICATE_USER: &str = "mapped to a [[user]] with certificate = true, if the listener uses TLS. The user is denied \
     'connect' if the rule checks more than the common name";

/// A channel that accepts connections.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    name: String,
    /// The command that defines it.
    subject: Option<Rc<Subject>>,
    is_for_clients: bool,
    /// `CHLTYPE(SVR)`: no message comes in over it.
    only_sends: bool,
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

/// The user as whom neighbours log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LinkLogin {
    /// [`USER`], an administrator.
    Administrator,
    /// `link-NAME`.
    PerIdentity,
}

/// The users that stand for the identities of the channels.
#[derive(Debug, Default)]
pub(super) struct Users {
    pub(super) channels: Vec<Inbound>,
    /// `ADOPTCTX(YES)`: a user who logs in keeps that identity in spite of the channel's `MCAUSER`.
    pub(super) adopts_login: bool,
    /// The identity of each user that was written; blank if it has none.
    identities: BTreeMap<String, String>,
}

impl Users {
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
fn is_usable(name: &str) -> bool {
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
        let is_for_clients = matches!(object.text("CHLTYPE"), "SVRCONN" | "AMQP" | "MQTT");
        let has_tls = !object.text("SSLCIPH").trim().is_empty();
        let peer = if has_tls { object.text("SSLPEER").trim().to_owned() } else { String::new() };
        let channel = Inbound {
            name: object.name.clone(),
            subject: Some(Rc::clone(&object.subject)),
            is_for_clients,
            only_sends: object.text("CHLTYPE") == "SVR",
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
                "the peer logs in as the [[user]] link-NAME, with this identity's authority records: set that user in 'auth' \
                 of the peer's link",
            ),
        };
        self.value(object, "MCAUSER", fate, note);
        if is_for_clients && common_name(&channel.peer).is_some() {
            self.value(object, "SSLPEER", Fate::Changed, CERTIFICATE_USER);
        }
        self.users.channels.push(channel);
    }

    /// The identities with which a channel admits a claim. A blank one is the client's own.
    fn identities(&self, channel: &Inbound, claim: Claim<'_>) -> BTreeSet<String> {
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
            !channel.is_for_clients || !self.rules.blocks(&channel.name, user)
        };
        self.rules.sources(&channel.name, claim).iter().filter_map(identity).filter(is_admitted).collect()
    }

    /// Writes the users of clients, and who may connect.
    pub(super) fn client_users(&mut self) {
        let all = std::mem::take(&mut self.users.channels);
        let unnamed = [Inbound { is_for_clients: true, ..Inbound::default() }];
        let mut channels: Vec<&Inbound> = all.iter().filter(|channel| channel.is_for_clients).collect();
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
                self.password_user(&name, &name).set("groups", [""; 0].as_slice());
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
            let user = self.out.add(Head::User).set("name", name.as_str()).set("certificate", true);
            user.set("groups", [""; 0].as_slice());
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

    /// The identities of the channels from other queue managers, and whether each may deliver messages.
    fn link_identities(&self) -> BTreeMap<String, bool> {
        let mut identities = BTreeMap::new();
        for channel in self.users.channels.iter().filter(|channel| !channel.is_for_clients) {
            for identity in self.identities(channel, Claim::AnyManager) {
                let identity = if identity.is_empty() { PRIVILEGED.to_owned() } else { identity };
                *identities.entry(identity).or_default() |= !channel.only_sends;
            }
        }
        identities
    }

    /// The user that another member has on its link; `None` if the cluster receiver admits only privileged senders.
    /// A member that this broker connects to is the user with its name, which gets the records of the only limited identity.
    pub(super) fn member_user(&mut self, receiver: &str, member: &str, connects: bool) -> Option<String> {
        let channel = self.users.channels.iter().find(|channel| channel.name == receiver)?;
        let mut identities = self.identities(channel, Claim::AnyManager);
        let is_closed = identities.is_empty();
        identities.retain(|identity| !identity.is_empty() && identity != PRIVILEGED);
        if identities.is_empty() && !is_closed {
            return None;
        }
        let only = identities.pop_first().filter(|it| identities.is_empty() && is_usable(it));
        if !connects {
            return only.map(|identity| format!("user:link-{identity}"));
        }
        self.users.identities.insert(member.to_owned(), only.unwrap_or_default());
        Some(format!("user:{member}"))
    }

    /// Writes a user for each identity of the channels from other queue managers, unless all of them are privileged.
    pub(super) fn link_users(&mut self) -> LinkLogin {
        let identities = self.link_identities();
        if self.users.channels.iter().all(|channel| channel.is_for_clients)
            || identities.keys().eq([PRIVILEGED])
        {
            return LinkLogin::Administrator;
        }
        for (identity, delivers) in identities.iter().filter(|(identity, _)| is_usable(identity)) {
            let name = format!("link-{identity}");
            let is_admin = identity == PRIVILEGED && *delivers;
            let user = self.password_user(&name, identity);
            user.set("link", true).set("brokers", vec!["*"]);
            user.set("groups", if is_admin { vec!["admin"] } else { Vec::new() });
        }
        LinkLogin::PerIdentity
    }

    fn password_user(&mut self, name: &str, identity: &str) -> &mut Table {
        self.users.identities.insert(name.to_owned(), identity.to_owned());
        self.out.password_user(name).comment(&format!("Replaces the IBM MQ identity '{identity}'."))
    }
}
