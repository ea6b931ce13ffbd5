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
    let text = text_or_latin1(bytes)? + "\n";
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
