//! `SET AUTHREC` as `[[authority]]` (IMP-6).
//!
//! In IBM MQ the most specific profile of a user or group decides about a queue alone. Here a right that an entry does not
//! mention comes from above, so the entry denies it.

use super::Importer;
use super::authorities::Scope;
use super::objects::whole;
use super::script::Command;
use crate::Fate;
use crate::document::{Head, group_name};
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Right, is_command_queue};
use std::collections::{BTreeMap, BTreeSet};

/// IBM MQ's limit for names.
const LONGEST: usize = 48;

/// A profile of one user or group. The order is from the least specific to the most specific.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Profile<'s> {
    who: String,
    scope: Scope,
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
        let mut people: BTreeMap<_, Places<'_>> = BTreeMap::new();
        // The users and groups that may view the broker.
        let mut viewers = BTreeSet::new();
        for (Profile { who, scope, name, .. }, (held, command)) in records {
            let rights = scope.rights(&held);
            for (lost, why) in scope.lost(&held) {
                let subject = super::objects::subject(command);
                // ALL and ALLMQI are kept for the most part.
                let is_named = items(command.value("AUTHADD")).any(|word| word == lost);
                let fate = if is_named { Fate::Missing } else { Fate::Changed };
                self.accountant.note(&subject, command.line, lost, fate, why);
            }
            if scope == Scope::Manager {
                self.manager_rights(&who, &rights, command);
                if rights.contains(&Right::View) {
                    for (is_topic, top) in [(false, ">"), (true, BASE_TOPIC)] {
                        let places = people.entry((who.clone(), is_topic)).or_default();
                        places.entry(top.to_owned()).or_insert((Vec::new(), command));
                    }
                    viewers.insert(who);
                }
                continue;
            }
            let is_topic = scope == Scope::Topic;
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
        for ((who, is_topic), places) in &people {
            for holder in self.holders(who) {
                self.write_places(&holder, *is_topic, places, viewers.contains(who));
            }
        }
    }

    /// The users, or the group, that get the records of a principal or group.
    fn holders(&self, who: &str) -> Vec<String> {
        match who.strip_prefix("user:") {
            Some(principal) => self.users.holders(principal, self.directory.is_some()),
            None => vec![who.to_owned()],
        }
    }

    fn write_places(&mut self, who: &str, is_topic: bool, places: &Places<'_>, views_broker: bool) {
        for (place, (held, command)) in places {
            let ends = place.match_indices('.').map(|(at, _)| at + 1).chain([0]);
            let above: Vec<_> = ends.filter_map(|end| places.get(&format!("{}>", &place[..end]))).collect();
            let is_top = place == if is_topic { BASE_TOPIC } else { ">" };
            let inherits = |right: &Right| {
                above.iter().any(|(rights, _)| rights.contains(right))
                    || (views_broker && is_top && *right == Right::View)
            };
            let usable = Right::ALL.into_iter().filter(|right| self.users.gets(who, *right, is_topic));
            let (allow, mut deny): (Vec<_>, Vec<_>) = usable.partition(|right| held.contains(right));
            deny.retain(inherits);
            if allow.is_empty() && deny.is_empty() {
                continue;
            }
            let (topic, queue) =
                if is_topic { (place.clone(), String::new()) } else { (String::new(), place.clone()) };
            let who = who.to_owned();
            self.write_entry(
                &AuthoritySettings { topic, queue, who, allow, deny, ..Default::default() },
                command,
            );
        }
    }

    /// Writes a record for the queue manager. Only its lack of `CONNECT` counts, because the channels say who else may connect.
    fn manager_rights(&mut self, who: &str, rights: &[Right], command: &Command) {
        for who in self.holders(who) {
            let is_peer = self.users.is_peer(&who);
            let mut entry = AuthoritySettings { who, ..AuthoritySettings::default() };
            if !rights.contains(&Right::Connect) {
                entry.deny.push(Right::Connect);
                entry.deny.extend(is_peer.then_some(Right::Link));
            }
            if rights.contains(&Right::View) && !is_peer {
                entry.allow.push(Right::View);
            }
            if !entry.allow.is_empty() || !entry.deny.is_empty() {
                self.write_entry(&entry, command);
            }
        }
    }

    fn write_entry(&mut self, entry: &AuthoritySettings, command: &Command) {
        if let Err(why) = self.out.authority(entry) {
            whole(&mut self.accountant, command, Fate::Missing, &why);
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
            apply(command, Profile { who, scope: Scope::Manager, rank: Vec::new(), name: "" }, records);
            return (
                Fate::Changed,
                "without CONNECT, the user or group is denied 'connect', even if another record grants it. DSP grants 'view' for \
                 the broker and its links, but not for its queues and topics",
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
        let scope = if is_topic { Scope::Topic } else { Scope::Queue };
        let profile = Profile { who, scope, rank: rank(name), name };
        if command.verb == "DELETE" {
            records.remove(&profile);
            return (Fate::Taken, "the profile is not imported");
        }
        apply(command, profile, records);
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

/// Changes the authorities of a profile as a command says.
fn apply<'s>(command: &'s Command, profile: Profile<'s>, records: &mut Records<'s>) {
    let scope = profile.scope;
    let (held, _) = records.entry(profile).or_insert((BTreeSet::new(), command));
    let removed = if command.verb == "DELETE" { "ALL" } else { command.value("AUTHRMV") };
    for authority in scope.expand(removed) {
        held.remove(authority);
    }
    held.extend(scope.expand(command.value("AUTHADD")));
}

/// `A.**` as `A.>`; `None` for any other profile.
fn below(profile: &str) -> Option<String> {
    let begin = profile.strip_suffix("**").filter(|begin| !begin.contains(['*', '?']))?;
    (begin.is_empty() || begin.ends_with('.')).then(|| format!("{begin}>"))
}
