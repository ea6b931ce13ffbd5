//! The account: the fate of each part of a source.

use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// Longest text of one part that is shown, in characters.
const SHOWN: usize = 80;

/// The fate of a part of the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// The part has a counterpart with the same meaning.
    Taken,
    /// The part has a counterpart, and something differs or is left to do.
    Changed,
    /// The part has no counterpart: something that worked before does not.
    Missing,
    /// Postroad works without it.
    Needless,
}

impl Fate {
    /// All of them, in the order in which they are counted.
    pub const ALL: [Self; 4] = [Self::Taken, Self::Changed, Self::Missing, Self::Needless];

    /// As people read it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Taken => "taken over",
            Self::Changed => "changed",
            Self::Missing => "no counterpart",
            Self::Needless => "not needed",
        }
    }
}

/// One entry: parts of one element or command with the same fate for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Entry {
    /// The line of the first part, from 1.
    pub line: usize,
    /// The element or command, such as `QLOCAL(ORDERS)`.
    pub subject: String,
    /// Its attributes as they are written, without passwords; empty for the element or command itself.
    pub parts: String,
    /// Their fate.
    pub fate: Fate,
    /// As what they were taken over, or why not.
    pub note: String,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.subject)?;
        if !self.parts.is_empty() {
            write!(f, " {}", self.parts)?;
        }
        write!(f, ": {}", self.fate.as_str())?;
        if self.note.is_empty() { Ok(()) } else { write!(f, ": {}", self.note) }
    }
}

/// The fate of each part of the source, in the order of its lines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Account {
    /// The entries.
    pub entries: Vec<Entry>,
}

impl Account {
    /// The entries with one fate.
    pub fn of(&self, fate: Fate) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.fate == fate)
    }

    /// The entries as text, with one line for those that say the same about elements of one kind. It names the line of each
    /// entry that needs a person.
    #[must_use]
    pub fn grouped(&self) -> Vec<String> {
        let mut groups: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
        for entry in &self.entries {
            let kind = entry.subject.split(' ').next();
            let attribute = entry.parts.split('=').next();
            groups.entry((kind, attribute, entry.fate, &entry.note)).or_default().push(entry);
        }
        let mut groups: Vec<Vec<&Entry>> = groups.into_values().collect();
        groups.sort_by_key(|group| group.first().map(|entry| entry.line));
        let line = |group: &Vec<&Entry>| {
            let (first, others) = group.split_first()?;
            let lines: Vec<String> = others.iter().map(|entry| entry.line.to_string()).collect();
            Some(match first.fate {
                _ if others.is_empty() => first.to_string(),
                Fate::Taken | Fate::Needless => format!("{first} (and {} more)", others.len()),
                Fate::Changed | Fate::Missing => {
                    format!("{first} (and {} more: line {})", others.len(), lines.join(", "))
                }
            })
        };
        groups.iter().filter_map(line).collect()
    }

    /// `12 taken over, 2 changed, 1 no counterpart, 5 not needed`.
    #[must_use]
    pub fn summary(&self) -> String {
        let counts = Fate::ALL.map(|fate| format!("{} {}", self.of(fate).count(), fate.as_str()));
        counts.join(", ")
    }
}

/// An element or a command: its line and what people call it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subject {
    pub(crate) line: usize,
    pub(crate) name: String,
}

/// Collects entries. Parts of one subject with the same fate and note become one entry.
#[derive(Debug, Default)]
pub(crate) struct Accountant {
    groups: BTreeMap<(Subject, Fate, String), (usize, String)>,
}

impl Accountant {
    /// Notes what became of a part, which is in `line`; an empty `part` is the subject itself.
    pub(crate) fn note(&mut self, subject: &Subject, line: usize, part: &str, fate: Fate, note: &str) {
        let group = self.groups.entry((subject.clone(), fate, note.to_owned()));
        let (first, parts) = group.or_insert_with(|| (line, String::new()));
        *first = line.min(*first);
        if !part.is_empty() {
            parts.push_str(if parts.is_empty() { "" } else { " " });
            parts.push_str(&shown(part));
        }
    }

    pub(crate) fn finish(self) -> Account {
        let entry = |((subject, fate, note), (line, parts)): ((Subject, Fate, String), (usize, String))| {
            let Subject { name, .. } = subject;
            Entry { line, subject: name, parts, fate, note }
        };
        let mut entries: Vec<Entry> = self.groups.into_iter().map(entry).collect();
        entries.sort_by_key(|entry| entry.line);
        Account { entries }
    }
}

/// Text that fits into a line and moves no cursor.
pub(crate) fn shown(text: &str) -> String {
    let mut plain = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let mut shown: String = plain.by_ref().take(SHOWN).collect();
    if plain.next().is_some() {
        shown.push_str("...");
    }
    shown
}
