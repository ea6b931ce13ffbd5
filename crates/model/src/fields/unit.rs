//! Durations and sizes as people write them: a number and a unit. Files, REST, flags and the filters of lists read them here.
//!
//! The libraries for this read `5M` as months and `1MB` as a million bytes. Here both are errors, because people mean other things by them.

use std::time::Duration;

/// Units of durations in milliseconds, the longest first.
const DURATIONS: &[(&str, u64)] =
    &[("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Units of sizes in bytes, the largest first.
const SIZES: &[(&str, u64)] =
    &[("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

/// Units of durations that are read, in microseconds.
const MICROSECONDS: &[(&str, u64)] = &[
    ("d", 86_400_000_000),
    ("h", 3_600_000_000),
    ("m", 60_000_000),
    ("min", 60_000_000),
    ("s", 1_000_000),
    ("ms", 1_000),
    ("us", 1),
];

/// Reads `250ms`, `1.5s`, `10m`, `1h`, `7d`. Without a unit only 0 is a duration.
///
/// # Errors
/// Advice on what to write.
pub fn duration(text: &str) -> Result<Duration, String> {
    let micros = read(text, MICROSECONDS).filter(|micros| micros / 1_000 <= u64::MAX.into());
    micros
        .map(|micros| Duration::from_nanos_u128(micros * 1_000))
        .ok_or_else(|| "use a number followed by ms, s, m, h or d, such as \"250ms\" or \"5s\"".to_owned())
}

/// As [`duration`], in milliseconds.
///
/// # Errors
/// Advice on what to write.
pub fn duration_ms(text: &str) -> Result<u64, String> {
    let whole = Some(duration(text)?).filter(|time| time.subsec_micros().is_multiple_of(1_000));
    whole.and_then(|time| time.as_millis().try_into().ok()).ok_or_else(|| "use whole milliseconds".to_owned())
}

/// Reads `512B`, `64KiB`, `1GiB` as bytes. Without a unit only 0 is a size.
///
/// # Errors
/// Advice on what to write.
pub fn size_bytes(text: &str) -> Result<u64, String> {
    read(text, SIZES)
        .and_then(|bytes| bytes.try_into().ok())
        .ok_or_else(|| "use a number followed by B, KiB, MiB, GiB or TiB, such as \"64KiB\"".to_owned())
}

/// Milliseconds in the largest unit that needs no fraction: `90s`, `7d`; 0 as `0`.
#[must_use]
pub fn show_duration(ms: u64) -> String {
    show(ms, DURATIONS)
}

/// Bytes likewise: `64KiB`, `1000B`.
#[must_use]
pub fn show_size(bytes: u64) -> String {
    show(bytes, SIZES)
}

/// Reads a number with one of these units, rounded down to a whole number of the smallest. A fraction must not round to 0, which
/// often means "no limit". Underscores may group the digits, and blanks may separate the unit.
#[must_use]
pub fn read(text: &str, units: &[(&str, u64)]) -> Option<u128> {
    let text = text.trim();
    let (number, unit) =
        text.split_at(text.find(|c| !matches!(c, '0'..='9' | '_' | '.')).unwrap_or(text.len()));
    let number = number.replace('_', "");
    let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
    let digits: u128 = [whole, fraction].concat().parse().ok()?;
    let Some((_, factor)) = units.iter().find(|(name, _)| *name == unit.trim_start()) else {
        return (unit.is_empty() && digits == 0).then_some(0);
    };
    let scaled =
        digits.checked_mul((*factor).into())? / 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (scaled > 0 || digits == 0).then_some(scaled)
}

fn show(number: u64, units: &[(&str, u64)]) -> String {
    let unit = units.iter().find(|(_, factor)| number.is_multiple_of(*factor));
    match unit {
        Some((name, factor)) if number > 0 => format!("{}{name}", number / factor),
        _ => number.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_and_sizes_have_units() {
        assert_eq!(duration_ms("250ms"), Ok(250));
        assert_eq!((duration_ms("5m"), duration_ms("5min")), (Ok(300_000), Ok(300_000)));
        assert_eq!(duration_ms("7d"), Ok(604_800_000));
        assert_eq!(duration_ms("1_000 s"), Ok(1_000_000));
        assert_eq!((duration_ms("1.5s"), size_bytes("1.5 KiB")), (Ok(1_500), Ok(1_536)));
        assert_eq!(duration("5us"), Ok(Duration::from_micros(5)));
        assert_eq!(size_bytes("64KiB"), Ok(65_536));
        assert_eq!((duration_ms("0"), size_bytes("0")), (Ok(0), Ok(0)));
        for bad in [
            "",
            "5",
            "s",
            "-5s",
            "1.2.3s",
            "5us",
            "5M",
            "5 weeks",
            "99999999999999999999s",
            "18446744073709551615d",
            "５s",
        ] {
            assert!(duration_ms(bad).is_err(), "{bad}");
        }
        for bad in ["", "5", "1KB", "0.1B", "1 kib", "-1B", "16777216TiB"] {
            assert!(size_bytes(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_largest_unit_without_a_fraction_is_shown() {
        let shown = [0, 1_500, 90_000, 604_800_000].map(show_duration);
        assert_eq!(shown, ["0", "1500ms", "90s", "7d"]);
        assert_eq!([1_000, 65_536, 1 << 30].map(show_size), ["1000B", "64KiB", "1GiB"]);
    }

    proptest! {
        #[test]
        fn what_is_shown_reads_back(number in any::<u64>(), zeros in 0u32..64) {
            let number = number >> zeros << (zeros / 2);
            prop_assert_eq!(duration_ms(&show_duration(number)), Ok(number));
            prop_assert_eq!(size_bytes(&show_size(number)), Ok(number));
        }
    }
}
