//! The permissions of a network connector at its own broker (IMP-16).
//!
//! ActiveMQ forwards only what the connector's user may read, and takes in only what it may write. A link that this broker opens
//! has no user here, and its peer's name is not in the file, so only the link's filters can keep those limits.

use super::Importer;
use super::links::DISABLED_FOR_FILTER;
use crate::Fate;
use crate::document::Head;
use crate::xml::{Element, children, tag};
use postroad_model::definition::{BASE_TOPIC, Direction, Right};
use std::collections::{BTreeMap, BTreeSet};

/// The facts that tell whether a user is limited.
#[derive(Debug, Default)]
pub(super) struct Grants {
    /// The groups of each user.
    groups: BTreeMap<String, Vec<String>>,
    /// The permissions for all queues (`>`) or all topics, each with its holder.
    wide: BTreeSet<(String, String, Right)>,
}

impl Grants {
    pub(super) fn add_user(&mut self, name: &str, groups: &[&str]) {
        self.groups.insert(name.to_owned(), groups.iter().map(|group| format!("group:{group}")).collect());
    }

    pub(super) fn allow(&mut self, who: &str, place: &str, rights: &[Right]) {
        if [">", BASE_TOPIC].contains(&place) {
            self.wide.extend(rights.iter().map(|right| (who.to_owned(), place.to_owned(), *right)));
        }
    }

    fn has_everywhere(&self, user: &str, right: Right) -> bool {
        let holders = || self.groups.get(user).into_iter().flatten().map(String::as_str).chain(["anyone"]);
        let has =
            |place: &str| holders().any(|who| self.wide.contains(&(who.to_owned(), place.to_owned(), right)));
        has(">") && has(BASE_TOPIC)
    }
}

impl Importer<'_> {
    /// Disables the links whose connectors could not use all destinations.
    pub(super) fn limit_links(&mut self, broker: Element<'_>) {
        let blocks = children(broker).filter(|block| tag(*block) == "networkConnectors");
        for connector in blocks.flat_map(children) {
            let user = self.reading.peek(connector, "userName").unwrap_or_else(|| self.guest.clone());
            let (line, has) =
                (self.reading.line(connector), |right| self.grants.has_everywhere(&user, right));
            for (name, (_, link)) in self.links.iter().filter(|(_, (at, _))| *at == line) {
                if has(Right::Receive) && (link.direction == Direction::Out || has(Right::Send)) {
                    continue;
                }
                if let Some(table) = self.out.named(Head::Link, name) {
                    table.set("enabled", false);
                }
                let note = format!("its user may not use all queues and topics, so {DISABLED_FOR_FILTER}");
                self.reading.note(connector, Fate::Changed, &note);
            }
        }
    }
}
