//! `MCAUSER`, client certificates and the user rules of `SET CHLAUTH` as `[[user]]` and the right to connect (IMP-13).
//!
//! In IBM MQ a channel decides whose authority records hold for a connection: its identity. Here the login decides. So each identity
//! becomes a user with a new password, and credentials that exist already (certificates, LDAP) work only where they did before.

use super::Importer;
use super::addresses::{Claim, Source};
use super::manager::USER;
use super::objects::Object;
use crate::Fate;
use crate::document::{Head, Table, file_name};
use postroad_model::name::check_object_name;
use std::collections::{BTreeMap, BTreeSet};

/// The administrator of a queue manager.
const PRIVILEGED: &str = "mqm";
/// The file with the CAs of client certificates.
pub(super) const CLIENT_CA: &str = "tls/client-ca.pem";
/// The report's note on a certificate that a channel or a rule names.
pub(super) const CERTIFICATE_USER: &str = "a [[user]] with certificate = true, if the listener has TLS. It is denied 'connect' if more than its common name was checked";

/// A channel that accepts connections.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    name: String,
    is_for_clients: bool,
    mca_user: String,
    needs_certificate: bool,
    /// `SSLPEER`.
    peer: String,
}

/// The users that stand for the identities of the channels.
#[derive(Debug, Default)]
pub(super) struct Users {
    pub(super) channels: Vec<Inbound>,
    /// `ADOPTCTX(YES)`: a user who logs in keeps that identity in spite of the channel's `MCAUSER`.
    pub(super) adopts_login: bool,
    /// The identity of each user that was written.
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
            is_for_clients,
            mca_user: object.text("MCAUSER").trim().to_owned(),
            needs_certificate: has_tls && object.text("SSLCAUTH") != "OPTIONAL",
            peer,
        };
        let (fate, note) = match channel.mca_user.as_str() {
            PRIVILEGED => (Fate::Changed, "it grants nothing: put administrators into the group 'admin'"),
            name if !is_usable(name) => (Fate::Changed, "no [[user]] gets this identity"),
            _ if is_for_clients => {
                (Fate::Changed, "clients log in as a [[user]] that has its authority records: add its groups")
            }
            _ => (
                Fate::Changed,
                "the neighbour logs in as the [[user]] link-NAME, which has its authority records: write that into auth of its link",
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
            Source::Map(user) => user.clone(),
            Source::Channel if is_adopted => String::new(),
            Source::Channel => channel.mca_user.clone(),
        };
        let is_admitted = |identity: &String| {
            let user = if let (Claim::User(own), "") = (claim, identity.as_str()) { own } else { identity };
            !channel.is_for_clients || !self.rules.blocks(&channel.name, user)
        };
        self.rules.sources(&channel.name, claim).iter().map(identity).filter(is_admitted).collect()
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

    /// Writes a user for each certificate that a channel or a rule names, and returns them.
    fn certificate_users(&mut self, channels: &[&Inbound]) -> BTreeSet<String> {
        let mut found: BTreeMap<String, (String, bool)> = BTreeMap::new();
        for channel in channels {
            let peers =
                if channel.peer.is_empty() { self.rules.named_peers() } else { vec![channel.peer.as_str()] };
            for (name, is_whole) in peers.into_iter().filter_map(common_name) {
                if let Some(identity) = self.identities(channel, Claim::Certificate(name)).pop_first() {
                    let is_whole = is_whole && self.rules.needs_only_common_name(name);
                    found.entry(name.to_owned()).or_insert((identity, is_whole));
                }
            }
            // Any certificate had the channel's identity, so one with that name may have it.
            if channel.needs_certificate && channel.peer.is_empty() && is_usable(&channel.mca_user) {
                let identity = self.identities(channel, Claim::Certificate(&channel.mca_user)).pop_first();
                if let Some(identity) = identity {
                    found.entry(channel.mca_user.clone()).or_insert((identity, true));
                }
            }
        }
        if self.out.count(Head::Tls) == 0 {
            return BTreeSet::new();
        }
        if !found.is_empty() || channels.iter().any(|channel| channel.needs_certificate) {
            self.out.table(Head::Tls).set("client_ca", CLIENT_CA);
        }
        for (name, (identity, is_whole)) in &found {
            let user = self.out.add(Head::User).set("name", name.as_str()).set("certificate", true);
            user.set("groups", [""; 0].as_slice());
            if !is_whole {
                user.comment("Only the common name is compared here. If the CA issues it to nobody else, remove the entry that denies 'connect'.");
                self.out.connect(&format!("user:{name}"), false);
            }
            self.users
                .identities
                .insert(name.clone(), if identity.is_empty() { name.clone() } else { identity.clone() });
        }
        found.keys().map(|name| format!("user:{name}")).collect()
    }

    /// Writes a user for each identity of the channels from other queue managers. False if all of them are privileged.
    pub(super) fn link_users(&mut self) -> bool {
        let channels = self.users.channels.iter().filter(|channel| !channel.is_for_clients);
        let has_channels = channels.clone().next().is_some();
        let identities = channels.flat_map(|channel| self.identities(channel, Claim::AnyManager));
        let identities: BTreeSet<String> =
            identities.map(|it| if it.is_empty() { PRIVILEGED.to_owned() } else { it }).collect();
        if !has_channels || identities.iter().eq([PRIVILEGED]) {
            return false;
        }
        for identity in identities.iter().filter(|identity| is_usable(identity)) {
            let user = self.password_user(&format!("link-{identity}"), identity);
            user.set("link", true).set("brokers", vec!["*"]);
            user.set("groups", if identity == PRIVILEGED { vec!["admin"] } else { Vec::new() });
        }
        true
    }

    fn password_user(&mut self, name: &str, identity: &str) -> &mut Table {
        self.users.identities.insert(name.to_owned(), identity.to_owned());
        let user = self.out.add(Head::User).comment(&format!("For connections that ran as '{identity}'."));
        user.set("name", name).set("password_file", format!("secrets/user-{}", file_name(name)))
    }
}
