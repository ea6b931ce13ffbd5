//! The configuration file and operators' changes.
//!
//! **The later word counts, setting by setting.** A file speaks when it is read and says something else than at its last
//! reading. An operator speaks when he changes something. The broker keeps what the file said last, and needs no more.

use postroad_model::definition::Noun;
use postroad_model::fields::{self, Fault, Members, Settings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The member of [`Written::settings`] that lists the keys in the table of a queue, channel or named object. Its other members come
/// from `[defaults]`. Without this member all of them are the thing's own.
pub const OWN: &str = "own_keys";

/// A thing as the configuration file defines it.
#[derive(Clone, Debug, PartialEq)]
pub struct Written {
    /// Its kind.
    pub noun: Noun,
    /// Its name, of a named object `CHANNEL::NAME`.
    pub name: String,
    /// The settings in the file, as they are held. A setting that is missing has its default.
    pub settings: Members,
    /// The run-time changes that this definition undoes.
    pub undo: Undo,
}

/// The run-time changes that are undone when the file is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Undo {
    /// None: for each setting, the latest change wins.
    #[default]
    Nothing,
    /// Those that `changes = "refuse"` forbids. A paused join or a stopped link stays so unless the file sets `enabled`.
    Forbidden,
    /// All of them.
    Everything,
}

impl Written {
    /// A definition that says everything that is not the default anyway.
    pub fn new<S: Settings>(name: impl Into<String>, settings: &S) -> Self {
        let (mut held, defaults) = (fields::held(settings), fields::held(&S::default()));
        held.retain(|name, value| defaults.get(name) != Some(value));
        Self { noun: S::NOUN, name: name.into(), settings: held, undo: Undo::Nothing }
    }
}

/// A running definition as a file would have it.
#[derive(Clone, Debug, PartialEq)]
pub struct Exported {
    /// The thing, with the settings that a file must write. They are as people write them.
    pub written: Written,
    /// Whether the file defined it when it was last read.
    pub is_from_file: bool,
    /// Whether it is an auto-created store that is listed only because a join or a named object needs it.
    pub is_implied: bool,
}

/// Definitions of a file, compared with those that run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Comparison {
    /// The differences.
    pub differences: Vec<Difference>,
    /// The effect of a reload.
    pub plan: Reload,
    /// Differing settings that count only at creation, each with its name. No reload applies them.
    pub fixed: Vec<(Refused, String)>,
}

/// A setting that has another value now; both as people write them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Change {
    /// Which one.
    pub setting: String,
    /// Its value before.
    pub from: Value,
    /// Its value now.
    pub to: Value,
}

/// Where the broker runs differently from the configuration file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    /// The kind of thing.
    #[schemars(with = "String")]
    pub noun: Noun,
    /// Its name, of a named object `CHANNEL::NAME`.
    pub name: String,
    /// The setting; `None` if only the file or only the broker has the thing.
    pub setting: Option<String>,
    /// The value in the file or, if there is none, the default; as people write it.
    pub file: Value,
    /// The value in force.
    pub runs: Value,
    /// The line of the file, if it is known and the file says something.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
}

/// Result of reading the configuration file again.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Reload {
    /// Things that the file defines and that were not there.
    pub created: Vec<Thing>,
    /// Settings that have another value now.
    pub changed: Vec<Changed>,
    /// Things that are gone because the file defines them no more.
    pub deleted: Vec<Thing>,
    /// Things that the file defines no more, and that stay because they may hold messages.
    pub kept: Vec<Thing>,
    /// Definitions that could not be applied.
    pub refused: Vec<Refused>,
    /// Parts of the file whose changes count from the next start of the broker.
    pub needs_restart: Vec<String>,
    /// How many settings run differently from the file, because operators changed them.
    pub differences: usize,
    /// Settings outside definitions that have another value now, such as `log.level`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<Change>,
    /// Stored messages that the changes expire or evict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub discards: Vec<crate::Discard>,
}

/// Something that is defined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Thing {
    /// Its kind.
    #[schemars(with = "String")]
    pub noun: Noun,
    /// Its name, of a named object `CHANNEL::NAME`.
    pub name: String,
}

/// A setting of a thing that has another value now.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Changed {
    /// The thing.
    #[serde(flatten)]
    pub thing: Thing,
    /// The setting.
    #[serde(flatten)]
    pub change: Change,
}

/// A definition that could not be applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Refused {
    /// The thing.
    #[serde(flatten)]
    pub thing: Thing,
    /// The line of its definition.
    pub line: usize,
    /// The stable code.
    pub code: String,
    /// The problem, and the remedy.
    pub message: String,
}

/// The settings of a thing once the file was read again: what it says anew counts, and all else stays as it runs.
///
/// # Errors
/// A fault if what the file says are no such settings.
pub fn settled<S: Settings>(
    running: Option<&S>,
    before: Option<&Members>,
    file: &Members,
) -> Result<S, Vec<Fault>> {
    let Some(running) = running else {
        let mut settings = file.clone();
        settings.remove(OWN);
        return fields::merge_held(&S::default(), settings);
    };
    let mut settings = fields::held(running);
    for field in S::fields().iter().filter(|field| !field.once) {
        let (new, old) = (file.get(&field.name), before.and_then(|before| before.get(&field.name)));
        if new != old {
            settings.insert(field.name.clone(), new.unwrap_or(&field.default).clone());
        }
    }
    fields::merge_held(&S::default(), settings)
}

/// The settings in which two differ.
pub fn changed<S: Settings>(from: &S, to: &S) -> Vec<Change> {
    let (from, to) = (fields::held(from), fields::held(to));
    let change = |field: &fields::Field| {
        // Some settings are not held while they have their default.
        let [from, to] = [&from, &to].map(|held| held.get(&field.name).unwrap_or(&field.default));
        (from != to).then(|| Change {
            setting: field.name.clone(),
            from: field.show(from),
            to: field.show(to),
        })
    };
    S::fields().iter().filter_map(change).collect()
}
