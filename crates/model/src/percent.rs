//! Percent-encoding (RFC 3986), for names that become part of a URL or of a file name.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A name in a path.
#[must_use]
pub fn percent_decoded(name: &str) -> String {
    percent_decode_str(name).decode_utf8_lossy().into_owned()
}

/// A text as one part of a URL or of a file name.
#[must_use]
pub fn percent_encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_paths_are_decoded_whatever_they_hold() {
        assert_eq!(percent_decoded("a%2Fb%25"), "a/b%");
        assert_eq!(percent_decoded("%zz%+1%4"), "%zz%+1%4");
        assert_eq!(percent_decoded("%C3%A9"), "é");
        assert_eq!(percent_decoded(&percent_encoded("ID:a/b é&%")), "ID:a/b é&%");
    }
}
