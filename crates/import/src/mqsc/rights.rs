//! `SET AUTHREC` as `[[authority]]` (IMP-6).
//!
//! In IBM MQ the most specific profile of a user or group decides about a queue alone. Here a right that an entry does not
//! mention comes from above, so the entry denies it.

use super::Importer;
use super::objects::whole;
use super::script::Command;
use crate::Fate;
use crate::document::{Head, group_name};
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Right, is_command_queue};
use std::collections::{BTreeMap, BTreeSet};

/// Each right with authorities that give it together.
const RIGHTS: [(Right, &[&str]); 8] = [
    (Right::Send, &["PUT"]),
    (Right::Send, &["PUB"]),
    (Right::Receive, &["GET"]),
    (Right::Receive, &["SUB"]),
    (Right::Browse, &["BROWSE"]),
    (Right::View, &["DSP"]),
    (Right::View, &["INQ"]),
    (Right::Manage, &["CHG", "CLR", "DLT"]),
];
/// IBM MQ's limit for names.
const LONGEST: usize = 48;

/// A profile of one user or group. The order is from the least specific to the most specific.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Profile<'s> {
    who: String,
    is_topic: bool,
    rank: Vec<u8>,
    name: &'s str,
}

/// The authorities of a profile, and the first command that named it.
type Records<'s> = BTreeMap<Profile<'s>, (BTreeSet<&'s str>, &'s Command)>;

/// The rights of one user or group by queue or topic, each with the command that gives them.
type Places<'s> = BTreeMap<String, (Vec<Right>, &'s Command)>;

pub(super) fn is_record(command: &Command) -> bool {
    matches!(command.verb, "SET" | "DELETE") && command.kind() == "AUTHREC"
}

/// The items of a list in brackets.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ' ', '\'']).filter(|item| !item.is_empty())
}

/// A list of authorities, with its short forms written out as far as they matter here.
fn authorities(list: &str, is_topic: bool) -> impl Iterator<Item = &str> {
    let calls: &[&str] = if is_topic { &["PUB", "SUB"] } else { &["PUT", "GET", "BROWSE", "INQ"] };
    let commands: &[&str] = &["CHG", "CLR", "DLT", "DSP"];
    items(list).flat_map(move |word| match word {
        "ALL" => [calls, commands].concat(),
        "ALLMQI" => calls.to_vec(),
        "ALLADM" => commands.to_vec(),
        word => vec![word],
    })
}

/// Profiles are compared from the left: a character is more specific than `?`, that than `*`, and that than `**`.
pub(super) fn rank(profile: &str) -> Vec<u8> {
    let of = |sign| match sign {
        '\0' => 0,
        '*' => 1,
        '?' => 2,
        _ => 3,
    };
    profile.replace("**", "\0").chars().map(of).chain([4]).collect()
}

/// Whether a pattern matches, in which `many` stands for any number of items.
pub(super) fn matches<T: Copy + PartialEq>(
    pattern: impl Iterator<Item = T>,
    text: &[T],
    many: T,
    one: impl Fn(T, T) -> bool,
) -> bool {
    let mut reached = BTreeSet::from([0]);
    for part in pattern {
        reached = match reached.first() {
            Some(&first) if part == many => (first..=text.len()).collect(),
            _ => reached
                .iter()
                .filter(|&&at| text.get(at).is_some_and(|&item| one(part, item)))
                .map(|at| at + 1)
                .collect(),
        };
    }
    reached.contains(&text.len())
}

fn covers(profile: &str, name: &str) -> bool {
    let qualifier = |pattern: &str, text: &str| {
        matches(pattern.bytes(), text.as_bytes(), b'*', |sign, byte| sign == b'?' || sign == byte)
    };
    matches(profile.split('.'), &name.split('.').collect::<Vec<_>>(), "**", qualifier)
}

/// The entries whose names begin so.
fn beginning_with<'m, T>(
    map: &'m BTreeMap<String, T>,
    begin: &str,
) -> impl Iterator<Item = (&'m String, &'m T)> {
    map.range(begin.to_owned()..).take_while(move |(name, _)| name.starts_with(begin))
}

impl Importer {
    pub(super) fn rights(&mut self, commands: &[Command]) {
        let mut records = Records::new();
        for command in commands {
            let (fate, note) = self.record(command, &mut records);
            whole(&mut self.accountant, command, fate, note);
        }
        if !records.is_empty() {
            self.out.table(Head::Broker).set("xmitq_permissions", true);
        }
        self.deny_connect(commands);
        let mut people: BTreeMap<_, Places<'_>> = BTreeMap::new();
        for (Profile { who, is_topic, name, .. }, (held, command)) in records {
            let given = RIGHTS.iter().filter(|(_, needed)| needed.iter().all(|one| held.contains(one)));
            let mut rights: Vec<Right> = given.map(|(right, _)| *right).collect();
            rights.dedup();
            let places = people.entry((who, is_topic)).or_default();
            for place in self.places(name, is_topic) {
                if let Some(begin) = place.strip_suffix('>') {
                    let below: Vec<String> =
                        beginning_with(places, begin).map(|(place, _)| place.clone()).collect();
                    below.iter().for_each(|earlier| drop(places.remove(earlier)));
                }
                places.insert(place, (rights.clone(), command));
            }
        }
        let holders = |who: &String| match who.strip_prefix("user:") {
            Some(principal) => self.users.holders(principal, self.directory.is_some()),
            None => vec![who.clone()],
        };
        let people = people.iter().flat_map(|((who, is_topic), places)| {
            holders(who).into_iter().map(move |holder| (holder, *is_topic, places))
        });
        for (who, is_topic, places) in people.collect::<Vec<_>>() {
            for (place, (allow, command)) in places {
                let ends = place.match_indices('.').map(|(at, _)| at + 1).chain([0]);
                let above: Vec<_> =
                    ends.filter_map(|end| places.get(&format!("{}>", &place[..end]))).collect();
                let inherits = |right: &Right| above.iter().any(|(rights, _)| rights.contains(right));
                let deny: Vec<Right> =
                    Right::ALL.into_iter().filter(|right| !allow.contains(right)).filter(inherits).collect();
                if allow.is_empty() && deny.is_empty() {
                    continue;
                }
                let (topic, queue) =
                    if is_topic { (place.clone(), String::new()) } else { (String::new(), place.clone()) };
                let entry = AuthoritySettings {
                    topic,
                    queue,
                    who: who.clone(),
                    allow: allow.clone(),
                    deny,
                    own: false,
                };
                if let Err(why) = self.out.authority(&entry) {
                    whole(&mut self.accountant, command, Fate::Missing, &why);
                }
            }
        }
    }

    /// Denies `connect` to each principal whose record for the queue manager ends without it.
    fn deny_connect(&mut self, commands: &[Command]) {
        let names_connect = |list| items(list).any(|word| matches!(word, "CONNECT" | "ALLMQI" | "ALL"));
        let mut may_connect: BTreeMap<&str, bool> = BTreeMap::new();
        for command in commands.iter().filter(|command| command.value("OBJTYPE") == "QMGR") {
            let held = may_connect.entry(command.value("PRINCIPAL")).or_default();
            *held &= command.verb != "DELETE" && !names_connect(command.value("AUTHRMV"));
            *held |= names_connect(command.value("AUTHADD"));
        }
        for (principal, _) in
            may_connect.into_iter().filter(|(name, may)| !may && !matches!(*name, "" | "mqm"))
        {
            for holder in self.users.holders(principal, self.directory.is_some()) {
                self.out.connect(&holder, false);
            }
        }
    }

    /// Applies one command, and gives its fate.
    fn record<'s>(&self, command: &'s Command, records: &mut Records<'s>) -> (Fate, &'static str) {
        let (name, kind) = (command.value("PROFILE"), command.value("OBJTYPE"));
        let who = match (command.value("PRINCIPAL"), command.value("GROUP")) {
            ("mqm", _) | (_, "mqm") => {
                return (Fate::Needless, "administrators are members of the group 'admin'");
            }
            ("", "") => return (Fate::Missing, "neither PRINCIPAL nor GROUP is specified"),
            ("", group) => format!("group:{}", group_name(group)),
            (user, _) => format!("user:{user}"),
        };
        let is_topic = kind == "TOPIC";
        let is_kept = if is_topic {
            name == BASE_TOPIC || self.topic_objects.contains(name)
        } else {
            is_command_queue(name)
        };
        if kind == "QMGR" {
            return (
                Fate::Changed,
                "a principal without CONNECT authority is denied 'connect', even if its group has it; add administrators to the group 'admin'",
            );
        } else if name.starts_with("SYSTEM.") && !is_kept && !self.queues.contains_key(name) {
            return (Fate::Needless, "an IBM MQ system object");
        } else if !(is_topic || kind == "QUEUE") || name.starts_with('@') {
            return (
                Fate::Missing,
                "only permissions for queues and topics are imported: see 'postroad authority'",
            );
        } else if name.len() > LONGEST || name.contains('>') || self.places(name, is_topic).is_empty() {
            return (Fate::Missing, "the profile matches no object in this script: see 'postroad authority'");
        }
        let profile = Profile { who, is_topic, rank: rank(name), name };
        if command.verb == "DELETE" {
            records.remove(&profile);
            return (Fate::Taken, "the profile is not imported");
        }
        let (held, _) = records.entry(profile).or_insert((BTreeSet::new(), command));
        for removed in authorities(command.value("AUTHRMV"), is_topic) {
            held.remove(removed);
        }
        held.extend(authorities(command.value("AUTHADD"), is_topic));
        if name.contains(['*', '?']) && (is_topic || below(name).is_none()) {
            return (
                Fate::Changed,
                "mapped to an [[authority]] for the matching objects in this script, but not for objects created later",
            );
        }
        (Fate::Changed, "mapped to [[authority]]; add users with 'postroad user create NAME --groups GROUP'")
    }

    /// The places of the entries for a profile.
    fn places(&self, profile: &str, is_topic: bool) -> Vec<String> {
        let begin = profile.split(['*', '?']).next().unwrap_or_default().trim_end_matches('.');
        if is_topic {
            let objects = self.topic_objects.range(begin.to_owned()..).map(String::as_str);
            let objects = objects.take_while(|name| name.starts_with(begin)).chain([BASE_TOPIC]);
            return objects.filter(|name| covers(profile, name)).map(str::to_owned).collect();
        }
        if !profile.is_empty() && !profile.contains(['*', '?']) {
            return vec![profile.to_owned()];
        }
        if let Some(pattern) = below(profile) {
            // `A.**` covers `A` too, and `A.>` does not.
            let own = self.queues.contains_key(begin).then(|| begin.to_owned());
            return own.into_iter().chain([pattern]).collect();
        }
        let names = beginning_with(&self.queues, begin).map(|(name, _)| name);
        names.filter(|name| covers(profile, name)).cloned().collect()
    }
}

/// `A.**` as `A.>`; `None` for any other profile.
fn below(profile: &str) -> Option<String> {
    let begin = profile.strip_suffix("**").filter(|begin| !begin.contains(['*', '?']))?;
    (begin.is_empty() || begin.ends_with('.')).then(|| format!("{begin}>"))
}
