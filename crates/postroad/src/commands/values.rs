//! How single values are written on the command line.

use super::failure::{Failure, Outcome};
use super::print::harmless;
use postroad_model::pattern::BulkPattern;

/// Reads `A..B`, both included, either of which may be left out.
pub(crate) fn id_range(text: &str) -> Result<(Option<u64>, Option<u64>), String> {
    let advice = || "expected FIRST..LAST, FIRST.. or ..LAST, such as 10..20".to_owned();
    let (first, last) = text.split_once("..").ok_or_else(advice)?;
    let id =
        |text: &str| if text.is_empty() { Ok(None) } else { text.parse().map(Some).map_err(|_| advice()) };
    Ok((id(first)?, id(last)?))
}

/// Reads a time in UTC, such as `2026-01-31T12:00:00Z`, as milliseconds since 1970.
pub(crate) fn utc(text: &str) -> Result<u64, String> {
    let time = chrono::NaiveDateTime::parse_from_str(text, super::print::TIME).ok();
    time.and_then(|time| u64::try_from(time.and_utc().timestamp_millis()).ok())
        .ok_or_else(|| "expected a UTC time, such as 2026-01-31T12:00:00Z".to_owned())
}

/// Whether a name matches a search. On the command line `*` always stands for any text, so `ORDERS.*` also finds `ORDERS.a.b`.
pub(crate) fn name_matches(pattern: &str, name: &str) -> bool {
    postroad_model::name::search_matches(pattern, name) || postroad_model::name::glob_matches(pattern, name)
}

/// Reads the pattern of a command that changes or deletes several destinations.
pub(crate) fn bulk_pattern(text: &str) -> Outcome<BulkPattern> {
    BulkPattern::parse(text).map_err(|advice| {
        Failure::failed(format!("'{}' is not a valid pattern", harmless(text))).with_advice(harmless(&advice))
    })
}

/// Reads `KEY=VALUE`, the value as JSON if it is some, else as text.
pub(crate) fn key_value(text: &str) -> Result<(String, serde_json::Value), String> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE")?;
    let value = serde_json::from_str(value).unwrap_or_else(|_| value.into());
    Ok((key.to_owned(), value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_may_be_open() {
        assert_eq!(id_range("2..5"), Ok((Some(2), Some(5))));
        assert_eq!(id_range("2.."), Ok((Some(2), None)));
        assert_eq!(id_range("..5"), Ok((None, Some(5))));
        assert!(id_range("5").is_err() && id_range("a..b").is_err());
    }

    #[test]
    fn times_are_read_as_they_are_shown() {
        for ms in [0, 951_782_400_000, 1_767_225_599_000, 4_102_444_800_000] {
            let shown =
                if ms == 0 { "1970-01-01T00:00:00Z".to_owned() } else { crate::commands::print::time(ms) };
            assert_eq!(utc(&shown), Ok(ms), "{shown}");
        }
        for bad in
            ["2026-01-31", "2026-02-31T00:00:00Z", "2026-13-01T00:00:00Z", "2026-01-31T24:00:00Z", "now"]
        {
            assert!(utc(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn patterns_choose_names() {
        for (pattern, name, expected) in [
            ("pay", "pay", true),
            ("pay", "payments", false),
            ("pay*", "payments", true),
            ("*", "", true),
            ("*.eu", "orders.eu", true),
            ("*.eu", "orders.eu.old", false),
            ("a*a", "a", false),
            ("a*b*c", "a1b2c", true),
            ("a*b*c", "a1c2b", false),
            ("**x", "x", true),
            ("ORDERS.>", "ORDERS.a.b", true),
            ("ORDERS.*", "ORDERS.a.b", true),
            ("ORDERS.>", "OTHER.a", false),
        ] {
            assert_eq!(name_matches(pattern, name), expected, "{pattern} {name}");
        }
    }

    #[test]
    fn values_are_json_or_text() {
        assert_eq!(key_value("a=5"), Ok(("a".into(), 5.into())));
        assert_eq!(key_value("a=b=c"), Ok(("a".into(), "b=c".into())));
        assert_eq!(key_value("a="), Ok(("a".into(), "".into())));
        assert!(key_value("a").is_err());
    }
}
