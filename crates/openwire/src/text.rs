//! Java's modified UTF-8: NUL takes two bytes, and a character beyond 16 bits is written as two surrogates of three bytes each.

pub use simd_cesu8::mutf8::encode;
use std::borrow::Cow;

/// Reads modified UTF-8, or the usual one, which some clients write. `None` if it is neither, or has half a pair of surrogates.
#[must_use]
pub fn decode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    simd_cesu8::mutf8::decode(bytes).ok()
}

/// Whether these bytes have a NUL or a four-byte character of standard UTF-8. Java writes neither.
#[must_use]
pub fn is_standard_only(bytes: &[u8]) -> bool {
    bytes.iter().fold(false, |differs, &byte| differs | (byte == 0) | (byte >= 0xf0))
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
