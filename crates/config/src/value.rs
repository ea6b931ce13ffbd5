//! How single values are written: words of an enumeration, and any text in a message.

use serde::de::{self, DeserializeOwned};

/// A word of an enumeration, `-` and `_` alike. The words are those that the type itself is serialized with.
///
/// # Errors
/// The words that would have been right.
pub(crate) fn word<T: DeserializeOwned>(text: &str) -> Result<T, &'static [&'static str]> {
    let plain = text.replace('_', "-");
    T::deserialize(de::value::StrDeserializer::<WordError>::new(&plain)).map_err(|error| error.expected)
}

/// All words of an enumeration.
pub(crate) fn words<T: DeserializeOwned>() -> &'static [&'static str] {
    word::<T>("").err().unwrap_or_default()
}

/// Text in quotes with everything escaped that a terminal would not show as itself, shortened if long.
pub(crate) fn quote(text: &str) -> String {
    const SHOWN: usize = 80;
    let text = postroad_model::url::mask_urls(text);
    let mut shown: String = text.chars().take(SHOWN).flat_map(char::escape_debug).collect();
    if text.chars().count() > SHOWN {
        shown.push('…');
    }
    format!("'{}'", shown.replace("\\'", "'").replace("\\\"", "\""))
}

/// Keeps the list of words that a derived `Deserialize` would have taken.
#[derive(Debug)]
struct WordError {
    expected: &'static [&'static str],
}

impl std::fmt::Display for WordError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "expected one of {:?}", self.expected)
    }
}

impl std::error::Error for WordError {}

impl de::Error for WordError {
    fn custom<T: std::fmt::Display>(_: T) -> Self {
        Self { expected: &[] }
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self { expected }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use postroad_model::settings::{PublisherDedupe, StoreType};

    #[test]
    fn words_take_dashes_and_underscores_alike() {
        assert_eq!(word("message-id"), Ok(PublisherDedupe::MessageId));
        assert_eq!(word("message_id"), Ok(PublisherDedupe::MessageId));
        assert_eq!(word::<StoreType>("Mixed"), Err(&["persistent", "reliable", "mixed", "transient"][..]));
    }

    #[test]
    fn quoted_text_is_short_and_harmless() {
        assert_eq!(quote("it's \"so\""), "'it's \"so\"'");
        assert_eq!(quote("a\u{1b}[1m"), "'a\\u{1b}[1m'");
        assert_eq!(quote(&"x".repeat(200)).chars().count(), 83);
    }
}
