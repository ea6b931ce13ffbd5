//! The ACLs of a realm and of its stores as `[[authority]]`.
//!
//! A subject is `USER@HOST` or a group. An authority entry names no host, so a subject with a host grants nothing here, and
//! what it withholds is withheld from every host.

use super::Importer;
use crate::Fate;
use crate::document::group_name;
use crate::xml::{Element, Known, children, tag};
use postroad_model::definition::{AuthoritySettings, Right};
use std::collections::{BTreeMap, BTreeSet};

const ANYONE: &str = "anyone";

type Rights = BTreeSet<Right>;

/// The permissions of one kind of ACL.
struct Kind {
    /// Each attribute, with the rights that it grants.
    grants: &'static [(&'static str, &'static [Right])],
    /// The attributes without a right of their own.
    others: &'static [Known],
}

const ONLY_FULL: &str = "this operation requires the 'manage' permission, which only fullControl grants";
const STORE_CONTROL: &[Right] = &[Right::Send, Right::Receive, Right::Browse, Right::Manage, Right::View];

const CHANNEL: Kind = Kind {
    grants: &[
        ("fullControl", STORE_CONTROL),
        ("publish", &[Right::Send]),
        ("subscribe", &[Right::Receive, Right::Browse]),
    ],
    others: &[
        (&["purgeEvents", "modifyACLEntries", "listACLEntries"], Fate::Missing, ONLY_FULL),
        (&["getLastEID"], Fate::Needless, ""),
    ],
};

const QUEUE: Kind = Kind {
    grants: &[
        ("fullControl", STORE_CONTROL),
        ("push", &[Right::Send]),
        ("pop", &[Right::Receive]),
        ("peek", &[Right::Browse]),
    ],
    others: &[(&["purge", "modifyACLEntries", "listACLEntries"], Fate::Missing, ONLY_FULL)],
};

const REALM: Kind = Kind {
    grants: &[
        ("fullControl", &[Right::Connect, Right::Manage, Right::View]),
        ("connectToRealm", &[Right::Connect]),
        ("useAdminAPI", &[Right::View]),
    ],
    others: &[
        (
            &["changeRealmConfig", "addremoveChannels", "addremoveJoins", "addremoveRealms"],
            Fate::Missing,
            ONLY_FULL,
        ),
        (&["modifyACLEntries", "listACLEntries", "overrideConnectionCount"], Fate::Missing, ONLY_FULL),
        (
            &["manageDatagroups", "publishDatagroups", "ownDatagroups"],
            Fate::Missing,
            "data groups are not supported",
        ),
    ],
};

/// One entry of an ACL.
struct Grant<'d> {
    element: Element<'d>,
    who: String,
    is_for_one_host: bool,
    rights: Rights,
}

/// The rights of each user and group at one place.
#[derive(Debug, Default)]
pub(super) struct Acl {
    allow: BTreeMap<String, Rights>,
    deny: BTreeMap<String, Rights>,
}

impl Acl {
    fn of(grants: &[Grant<'_>]) -> Self {
        let mut acl = Self::default();
        for grant in grants.iter().filter(|grant| !grant.is_for_one_host) {
            acl.allow.entry(grant.who.clone()).or_default().extend(&grant.rights);
        }
        for grant in grants.iter().filter(|grant| grant.is_for_one_host) {
            // `*@HOST` covers every user and group.
            for (_, rights) in
                acl.allow.iter_mut().filter(|(who, _)| grant.who == ANYONE || grant.who == **who)
            {
                rights.retain(|right| grant.rights.contains(right));
            }
        }
        let common = acl.allow.get(ANYONE).cloned().unwrap_or_default();
        // An export does not say who is in a group, so any user may be.
        let shared = acl.allow.iter().filter(|(who, _)| !who.starts_with("user:"));
        let shared: Rights = shared.flat_map(|(_, rights)| rights).copied().collect();
        for grant in grants.iter().filter(|grant| grant.who != ANYONE) {
            let inherited = if grant.is_for_one_host { &shared } else { &common };
            acl.deny.entry(grant.who.clone()).or_default().extend(inherited.difference(&grant.rights));
        }
        acl
    }

    fn allows(&self, who: &str, right: Right) -> bool {
        let has =
            |rights: &BTreeMap<String, Rights>, who| rights.get(who).is_some_and(|it| it.contains(&right));
        (has(&self.allow, who) || has(&self.allow, ANYONE)) && !has(&self.deny, who)
    }

    /// Denies what is granted only at a channel above. True if that may take a right from somebody who has it here.
    fn shield_from(&mut self, above: &Self) -> bool {
        let mut takes_more = false;
        for (who, rights) in &above.allow {
            for &right in rights {
                if !self.allows(who, right) {
                    self.deny.entry(who.clone()).or_default().insert(right);
                    takes_more |=
                        !who.starts_with("user:") && self.allow.values().any(|it| it.contains(&right));
                }
            }
        }
        takes_more
    }

    fn entries(&self, place: &AuthoritySettings) -> Vec<AuthoritySettings> {
        let people: BTreeSet<&String> = self.allow.keys().chain(self.deny.keys()).collect();
        let list = |rights: Option<&Rights>| rights.into_iter().flatten().copied().collect();
        let entries = people.into_iter().map(|who| AuthoritySettings {
            who: who.clone(),
            allow: list(self.allow.get(who)),
            deny: list(self.deny.get(who)),
            ..place.clone()
        });
        entries.filter(|entry| !entry.allow.is_empty() || !entry.deny.is_empty()).collect()
    }
}

impl Importer<'_> {
    /// Imports `RealmPermissionSet`.
    pub(super) fn realm_acl(&mut self, set: Element<'_>) {
        let mut acl = self.acl(&[set], &REALM);
        // Everybody may connect until an entry allows it to somebody.
        if !acl.allow.values().any(|rights| rights.contains(&Right::Connect)) {
            acl.allow.entry("group:admin".to_owned()).or_default().insert(Right::Connect);
        }
        self.write_acl(set, &acl, &AuthoritySettings::default());
    }

    /// Imports the ACL of a queue that was defined.
    pub(super) fn queue_acl(&mut self, entry: Element<'_>, name: &str) {
        let acl = self.acl(&permission_sets(entry), &QUEUE);
        self.write_acl(entry, &acl, &AuthoritySettings { queue: name.to_owned(), ..Default::default() });
    }

    /// Imports the ACLs of the channels that were defined. An authority entry also covers the channels below its own.
    pub(super) fn channel_acls(&mut self, channels: &BTreeMap<String, Element<'_>>) {
        let mut acls: BTreeMap<&str, Acl> = BTreeMap::new();
        for (name, &entry) in channels {
            let mut acl = self.acl(&permission_sets(entry), &CHANNEL);
            for above in name.match_indices('/').filter_map(|(at, _)| acls.get(&name[..at])) {
                if acl.shield_from(above) {
                    let note = "a deny entry blocks the permissions inherited from a parent channel, including for the users and \
                                groups in this ACL: restrict the parent channel's entry, then remove the deny entry";
                    self.reading.note(entry, Fate::Changed, note);
                }
            }
            self.write_acl(entry, &acl, &AuthoritySettings { topic: name.clone(), ..Default::default() });
            acls.insert(name, acl);
        }
    }

    fn write_acl(&mut self, element: Element<'_>, acl: &Acl, place: &AuthoritySettings) {
        for entry in acl.entries(place) {
            if let Err(why) = self.out.authority(&entry) {
                self.reading.note(element, Fate::Missing, &why);
            }
        }
    }

    fn acl(&mut self, sets: &[Element<'_>], kind: &Kind) -> Acl {
        let mut grants = Vec::new();
        for &set in sets {
            self.needs_logins = true;
            self.reading.container(set);
            let entries = children(set).filter(|entry| tag(*entry).ends_with("ACLEntry"));
            grants.extend(entries.filter_map(|entry| self.grant(entry, kind)));
        }
        let acl = Acl::of(&grants);
        for grant in &grants {
            self.report(grant, &acl, kind);
        }
        acl
    }

    fn grant<'d>(&mut self, element: Element<'d>, kind: &Kind) -> Option<Grant<'d>> {
        let reading = &mut self.reading;
        let who =
            match (reading.text(element, "groupname").as_deref(), reading.text(element, "name").as_deref()) {
                (Some("Everyone"), _) | (None, Some("*")) => ANYONE.to_owned(),
                (Some(group), _) => format!("group:{}", group_name(group)),
                (None, Some(user)) => format!("user:{user}"),
                (None, None) => return None,
            };
        let is_for_one_host = reading.text(element, "host").is_some_and(|host| host != "*");
        let granted = kind.grants.iter().filter(|(name, _)| reading.flag(element, name) == Some(true));
        let rights = granted.flat_map(|(_, rights)| rights.iter().copied()).collect();
        Some(Grant { element, who, is_for_one_host, rights })
    }

    fn report(&mut self, grant: &Grant<'_>, acl: &Acl, kind: &Kind) {
        let Grant { element, who, .. } = grant;
        let is_kept = grant.rights.iter().all(|right| acl.allows(who, *right));
        let (fate, note) = match (grant.is_for_one_host, is_kept) {
            (true, false) => (
                Fate::Missing,
                "the entry grants nothing, because an [[authority]] can't be limited to a host: see 'postroad authority create' and \
                 the listener's allow_from",
            ),
            (true, true) => (
                Fate::Changed,
                "permissions that this entry omits are denied for all hosts; other entries grant the remaining permissions",
            ),
            (false, false) => (
                Fate::Changed,
                "mapped to an [[authority]], except for permissions that a host-specific entry withholds",
            ),
            (false, true) if who == ANYONE => {
                (Fate::Changed, "mapped to an [[authority]] for all authenticated users")
            }
            (false, true) => (
                Fate::Changed,
                "mapped to [[authority]]; add users with 'postroad user create NAME --groups GROUP'",
            ),
        };
        if grant.is_for_one_host || grant.rights.contains(&Right::Manage) {
            return self.reading.whole(*element, fate, note);
        }
        self.reading.note(*element, fate, note);
        for name in kind.grants.iter().map(|(name, _)| *name).chain(["name", "host", "groupname"]) {
            self.reading.attribute(*element, name, fate, note);
        }
        // The export spells it so.
        let durables = "useNamedSubcription";
        if grant.rights.contains(&Right::Receive) && self.reading.is(*element, durables) == Some(false) {
            self.reading.attribute(
                *element,
                durables,
                Fate::Missing,
                "the 'receive' permission also allows durable subscriptions",
            );
        } else {
            self.reading.attribute(*element, durables, Fate::Needless, "");
        }
        self.reading.known(*element, kind.others);
    }
}

fn permission_sets(entry: Element<'_>) -> Vec<Element<'_>> {
    children(entry).filter(|set| tag(*set).ends_with("PermissionSet")).collect()
}
