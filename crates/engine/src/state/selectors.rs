//! Selectors in the journal. One that does not parse must never act as "no filter": a purge would then delete every message.

use postroad_model::name::shorten;
use postroad_model::settings::NamedObjectSettings;
use postroad_record::{KeptReader, Record, Work};
use postroad_selector::{Selector, SyntaxError};

/// A selector in the journal that this version can't parse.
#[derive(Debug, thiserror::Error)]
#[error(
    "the stored selector \"{selector}\" does not parse {source}. Start the Postroad version that stored it"
)]
pub struct UnreadableSelector {
    selector: String,
    source: SyntaxError,
}

/// Checks the selectors of a record that was read back, before it is applied.
pub(crate) fn check_record(record: &Record) -> Result<(), UnreadableSelector> {
    match record {
        Record::ObjectCreated { settings, .. }
        | Record::ObjectAltered { settings, .. }
        | Record::ObjectSet { settings, .. } => check_object(settings),
        Record::ObjectBound { selector, .. } => check(Some(selector)),
        Record::JoinCreated { settings, .. } | Record::JoinAltered { settings, .. } => {
            check(settings.filter.as_deref())
        }
        Record::JobStarted { work, .. } => match work {
            Work::Purge { filter, .. } | Work::PurgeObject { filter, .. } => check(filter.as_deref()),
            Work::KeepReader { reader: KeptReader::Join(join), .. } => check(join.settings.filter.as_deref()),
            Work::KeepReader { reader: KeptReader::Object(object), .. } => {
                check(object.bound.as_deref())?;
                check_object(&object.settings)
            }
            Work::Delete { .. } | Work::Keep { .. } => Ok(()),
        },
        _ => Ok(()),
    }
}

fn check_object(settings: &NamedObjectSettings) -> Result<(), UnreadableSelector> {
    check(settings.selector.as_deref())?;
    settings.earlier.iter().try_for_each(|(_, text)| check(text.as_deref()))
}

fn check(text: Option<&str>) -> Result<(), UnreadableSelector> {
    parse(text).map(drop)
}

fn parse(text: Option<&str>) -> Result<Option<Selector>, UnreadableSelector> {
    let text = text.unwrap_or_default();
    Selector::parse_optional(text).map_err(|source| UnreadableSelector { selector: shorten(text), source })
}

/// The selector of a record that is being applied; blank means none.
///
/// Requests and replay have checked it. Only a salvage applies unchecked records: it keeps their text and delivers nothing.
pub(crate) fn stored_selector(text: Option<&str>) -> Option<Selector> {
    parse(text).unwrap_or_else(|error| {
        tracing::error!(%error, "failed to parse a stored selector: it will match no messages");
        // Invariant: the literal is a selector.
        Some(Selector::parse("FALSE").expect("FALSE parses"))
    })
}
