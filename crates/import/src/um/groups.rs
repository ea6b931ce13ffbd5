//! The security groups of a realm as the groups of `[[user]]`.

use super::{ADMINISTRATOR, Importer};
use crate::Fate;
use crate::document::group_name;
use crate::xml::{Element, children, tag};
use std::collections::{BTreeMap, BTreeSet};

/// A user at a host. Either may be `*`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject {
    pub(super) user: String,
    pub(super) host: String,
}

/// The direct members of each group: subjects, and other groups.
#[derive(Debug, Default)]
pub(super) struct Groups(BTreeMap<String, (Vec<Subject>, Vec<String>)>);

impl Groups {
    /// The subjects of a group, including those of the groups in it.
    pub(super) fn members(&self, group: &str) -> BTreeSet<&Subject> {
        let (mut seen, mut open, mut members) = (BTreeSet::from([group]), vec![group], BTreeSet::new());
        while let Some(group) = open.pop() {
            let Some((subjects, groups)) = self.0.get(group) else { continue };
            members.extend(subjects);
            open.extend(groups.iter().map(String::as_str).filter(|inner| seen.insert(inner)));
        }
        members
    }
}

impl Importer<'_> {
    pub(super) fn subject(&mut self, entry: Element<'_>) -> Option<Subject> {
        Some(Subject { user: self.reading.text(entry, "name")?, host: self.reading.text(entry, "host")? })
    }

    /// Reads `RealmSecurityGroupSet`.
    pub(super) fn security_groups(&mut self, set: Element<'_>) {
        self.reading.container(set);
        for group in children(set) {
            let named = children(group).find(|entry| tag(*entry) == "RealmSecurityGroupEntry");
            let Some((entry, name)) = named.and_then(|it| Some((it, self.reading.text(it, "groupname")?)))
            else {
                let note = "its members are not imported: see 'postroad user create NAME --groups GROUP'";
                self.reading.whole(group, Fate::Missing, note);
                continue;
            };
            self.reading.container(group);
            self.reading.whole(entry, Fate::Taken, "mapped to the 'groups' setting of [[user]]");
            let (mut subjects, mut groups) = (Vec::new(), Vec::new());
            for entry in children(group) {
                if tag(entry) == "SecurityGroupReferenceEntry"
                    && let Some(inner) = self.reading.text(entry, "groupname")
                {
                    self.reading.whole(entry, Fate::Taken, "mapped to the 'groups' setting of [[user]]");
                    groups.push(inner);
                } else if tag(entry) == "SecurityGroupSubjectEntry"
                    && let Some(subject) = self.subject(entry)
                {
                    let (fate, note) = match (subject.user.as_str(), subject.host.as_str()) {
                        ("*", "*") if name == "Everyone" => (Fate::Needless, ""),
                        (ADMINISTRATOR, _) => {
                            (Fate::Missing, "this name is reserved for the imported broker's administrator")
                        }
                        (user, "*") if user != "*" => (
                            Fate::Changed,
                            "mapped to a [[user]] with its groups: store a new password in its password_file",
                        ),
                        _ => (
                            Fate::Missing,
                            "group members must be named users without a host restriction: see 'postroad user create NAME \
                             --groups GROUP'",
                        ),
                    };
                    self.reading.whole(entry, fate, note);
                    subjects.push(subject);
                }
            }
            self.groups.0.insert(name, (subjects, groups));
        }
    }

    /// Defines a user for each member. A member for one host gets nothing, because a login can't be tied to an address.
    pub(super) fn group_users(&mut self) {
        let mut users: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for group in self.groups.0.keys().filter(|group| *group != "Everyone") {
            let named = self.groups.members(group).into_iter().filter(|it| it.host == "*" && it.user != "*");
            named.for_each(|it| users.entry(&it.user).or_default().push(group_name(group)));
        }
        for (name, groups) in users.into_iter().filter(|(name, _)| *name != ADMINISTRATOR) {
            self.out.password_user(name, &groups);
            self.needs_logins = true;
        }
    }
}
