//! Java's files of properties.

use crate::{invalid, text_or_latin1};
use java_properties::{LineContent, PropertiesIter};
use std::collections::BTreeMap;
use std::io;

/// The names and values in a file of properties. As in Java, the last value of a name counts.
///
/// # Errors
/// As for [`text_or_latin1`], or a line has an escape that is no whole character.
pub fn properties(bytes: Vec<u8>) -> io::Result<BTreeMap<String, String>> {
    // Without a line behind it, the library drops a last line that ends with a backslash.
    let text = with_surrogate_pairs_decoded(&text_or_latin1(bytes)?) + "\n";
    let lines: Vec<&str> = text.lines().collect();
    let mut pairs = BTreeMap::new();
    for line in PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8) {
        match line.map(java_properties::Line::consume_content) {
            Ok(LineContent::KVPair(name, value)) => drop(pairs.insert(name, value)),
            Ok(LineContent::Comment(_)) => {}
            Err(error) => {
                let number = error.line_number().unwrap_or(1);
                // The library reads escapes in comments too. Java does not.
                if !lines.get(number - 1).is_some_and(|line| line.trim_start().starts_with(['#', '!'])) {
                    let advice = "use the character itself, or \\\\ for a backslash";
                    return Err(invalid(format!(
                        "line {number} has a \\u escape that is no whole character: {advice}"
                    )));
                }
            }
        }
    }
    Ok(pairs)
}

/// The library reads each `\u` escape by itself, so it refuses a character that needs two.
fn with_surrogate_pairs_decoded(text: &str) -> String {
    let unit = |at: usize| u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    let pair = |at: usize| {
        char::decode_utf16([unit(at)?, unit(at + 6)?]).next()?.ok().filter(|it| it.len_utf16() == 2)
    };
    let mut decoded = String::with_capacity(text.len());
    let mut rest = text.char_indices();
    while let Some((at, character)) = rest.next() {
        if let Some(whole) = pair(at) {
            decoded.push(whole);
            // The other 11 characters of the two escapes.
            rest.nth(10);
            continue;
        }
        decoded.push(character);
        if character == '\\' {
            decoded.extend(rest.next().map(|(_, escaped)| escaped));
        }
    }
    decoded
}
