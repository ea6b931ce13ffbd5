//! The authorities of `SET AUTHREC`: the permission that each grants, or the consequence of its loss.

use super::rights::items;
use postroad_model::definition::Right;
use std::collections::BTreeSet;

/// The kind of object that a record is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Queue,
    Topic,
    Manager,
}

/// A permission, with authorities that grant it together.
type Grant = (Right, &'static [&'static str]);

const MANAGE: Grant = (Right::Manage, &["CHG", "CLR", "DLT"]);

impl Scope {
    const fn grants(self) -> &'static [Grant] {
        match self {
            Self::Queue => &[
                (Right::Send, &["PUT"]),
                (Right::Receive, &["GET"]),
                (Right::Browse, &["BROWSE"]),
                (Right::View, &["DSP"]),
                (Right::View, &["INQ"]),
                MANAGE,
            ],
            Self::Topic => {
                &[(Right::Send, &["PUB"]), (Right::Receive, &["SUB"]), (Right::View, &["DSP"]), MANAGE]
            }
            Self::Manager => &[(Right::Connect, &["CONNECT"]), (Right::View, &["DSP"])],
        }
    }

    /// A list of authorities, with its short forms written out.
    pub(super) fn expand(self, list: &str) -> impl Iterator<Item = &str> {
        let (calls, commands): (&[&str], &[&str]) = match self {
            Self::Queue => (
                &["PUT", "GET", "BROWSE", "INQ", "SET", "PASSID", "PASSALL", "SETID", "SETALL"],
                &["CHG", "CLR", "DLT", "DSP"],
            ),
            Self::Topic => (
                &["PUB", "SUB", "RESUME", "PASSID", "PASSALL", "SETID", "SETALL"],
                &["CHG", "CLR", "DLT", "DSP", "CTRL"],
            ),
            Self::Manager => {
                (&["CONNECT", "INQ", "SET", "SETID", "SETALL", "ALTUSR"], &["CHG", "DLT", "DSP", "CTRL"])
            }
        };
        items(list).flat_map(move |word| match word {
            "ALL" => [calls, commands].concat(),
            "ALLMQI" => calls.to_vec(),
            "ALLADM" => commands.to_vec(),
            "NONE" => Vec::new(),
            word => vec![word],
        })
    }

    fn granted(self, held: &BTreeSet<&str>) -> impl Iterator<Item = &'static Grant> {
        self.grants().iter().filter(|(_, needed)| needed.iter().all(|it| held.contains(it)))
    }

    /// The permissions that these authorities grant.
    pub(super) fn rights(self, held: &BTreeSet<&str>) -> Vec<Right> {
        self.granted(held).map(|(right, _)| *right).collect()
    }

    /// Those of them that grant nothing, each with the consequence.
    pub(super) fn lost<'s>(self, held: &BTreeSet<&'s str>) -> Vec<(&'s str, &'static str)> {
        let is_kept = |word: &&str| self.granted(held).any(|(_, needed)| needed.contains(word));
        let is_managed = self.rights(held).contains(&Right::Manage);
        let consequence = |word| match (self, word) {
            // Every user may inquire the queue manager, and pass on the context of a message that it has received.
            (Self::Manager, "INQ") | (_, "PASSID" | "PASSALL") => None,
            (Self::Topic, "RESUME") if held.contains("SUB") => None,
            (_, "SET" | "CTRL") if is_managed => None,
            (_, "SETID" | "SETALL" | "ALTUSR") => {
                Some("only administrators, links and bridges can send with another user's id")
            }
            (Self::Manager, _) => {
                Some("not granted: administering the broker needs 'manage' for it, or the group 'admin'")
            }
            (_, "CHG" | "CLR" | "DLT" | "SET" | "CTRL") => {
                Some("not granted: this needs 'manage', which only CHG, CLR and DLT together grant")
            }
            _ => Some("not granted: no permission corresponds to this authority"),
        };
        held.iter()
            .filter(|word| !is_kept(word))
            .filter_map(|word| Some((*word, consequence(*word)?)))
            .collect()
    }
}
