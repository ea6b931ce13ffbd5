//! Java's modified UTF-8: NUL takes two bytes, and a character beyond 16 bits is written as two surrogates of three bytes each.

use std::borrow::Cow;

/// Reads modified UTF-8, or the usual one, which some clients write. `None` if it is neither, or has half a pair of surrogates.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let mut rest = match std::str::from_utf8(bytes) {
        Ok(text) => return Some(Cow::Borrowed(text)),
        Err(_) => bytes,
    };
    let mut text = String::with_capacity(bytes.len());
    while let Some(chunk) = rest.utf8_chunks().next() {
        text.push_str(chunk.valid());
        rest = match &rest[chunk.valid().len()..] {
            [] => break,
            [0xc0, 0x80, behind @ ..] => {
                text.push('\0');
                behind
            }
            [0xed, a @ 0xa0..=0xaf, b @ 0x80..=0xbf, 0xed, c @ 0xb0..=0xbf, d @ 0x80..=0xbf, behind @ ..] => {
                let ten_bits = |high: &u8, low: &u8| u32::from(high & 0x0f) << 6 | u32::from(low & 0x3f);
                text.push(char::from_u32(0x1_0000 + (ten_bits(a, b) << 10 | ten_bits(c, d)))?);
                behind
            }
            _ => return None,
        };
    }
    Some(Cow::Owned(text))
}

/// Whether these bytes have a NUL or a four-byte character of standard UTF-8. Java writes neither.
#[must_use]
pub fn is_standard_only(bytes: &[u8]) -> bool {
    bytes.iter().fold(false, |differs, &byte| differs | (byte == 0) | (byte >= 0xf0))
}

/// Writes modified UTF-8. Most text is the same in both forms.
#[must_use]
pub fn encode(text: &str) -> Cow<'_, [u8]> {
    if !is_standard_only(text.as_bytes()) {
        return Cow::Borrowed(text.as_bytes());
    }
    let mut bytes = Vec::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c.len_utf8() {
            _ if c == '\0' => bytes.extend([0xc0, 0x80]),
            4 => {
                for unit in c.encode_utf16(&mut [0; 2]) {
                    let [high, low] = unit.to_be_bytes();
                    bytes.extend([0xed, 0x80 | (high & 0x0f) << 2 | low >> 6, 0x80 | low & 0x3f]);
                }
            }
            _ => bytes.extend(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Cow::Owned(bytes)
}

/// As [`encode`], for a field whose length has 16 bits, with that length. Text of another protocol that does not fit is cut.
pub(crate) fn encode_short(text: &str) -> (u16, Cow<'_, [u8]>) {
    let bytes = encode(text);
    match u16::try_from(bytes.len()) {
        Ok(length) => (length, bytes),
        // No character takes more than twice its bytes.
        Err(_) => encode_short(&text[..text.floor_char_boundary(usize::from(u16::MAX) / 2)]),
    }
}
