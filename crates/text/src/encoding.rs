//! Bytes as text. A BOM gives the encoding, else the file's format does.

use crate::{bounded, invalid};
use encoding_rs::{DecoderResult, Encoding, UTF_8};
use std::io::{self, BufRead, BufReader, Cursor, Read};

/// Decodes bytes by their BOM, or as `unmarked` without one. An error shows no byte, because the text may be a password.
pub(crate) fn decode(bytes: &[u8], unmarked: &'static Encoding) -> io::Result<String> {
    let encoding = Encoding::for_bom(bytes).map_or(unmarked, |(marked, _)| marked);
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let room = decoder.max_utf8_buffer_length_without_replacement(bytes.len());
    let mut text = String::with_capacity(room.ok_or(io::ErrorKind::FileTooLarge)?);
    let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, true);
    let (before, fault) = match text.split_once('\0') {
        Some((before, _)) => {
            (before, "contains a NUL, as binary files, UTF-32 and UTF-16 without a BOM do".into())
        }
        None if result == DecoderResult::InputEmpty => return Ok(text),
        None => (text.as_str(), format!("is not valid {}", encoding.name())),
    };
    let line = before.matches('\n').count().max(before.matches('\r').count()) + 1;
    Err(invalid(format!(
        "line {line} {fault}: save the whole file as UTF-8 text, for example with 'iconv -f ITS-ENCODING -t UTF-8'"
    )))
}

/// The encoding that an XML declaration names, else UTF-8. A declaration that reads as ASCII is not in UTF-16, whatever it says.
pub(crate) fn declared(bytes: &[u8]) -> &'static Encoding {
    let declaration =
        bytes.trim_ascii_start().strip_prefix(b"<?xml").and_then(|it| it.split(|c| *c == b'>').next());
    let label = declaration
        .and_then(|it| str::from_utf8(it).ok()?.split_once("encoding")?.1.split(['"', '\'']).nth(1));
    label.and_then(|label| Encoding::for_label(label.as_bytes())).map_or(UTF_8, Encoding::output_encoding)
}

/// A source that starts with ASCII text, as UTF-8. UTF-8 may have any size, and its reader validates it. UTF-16 is decoded as a whole.
///
/// # Errors
/// The source can't be read. It is not UTF-8, and is invalid or larger than [`crate::MAX_BYTES`].
pub fn unicode_stream<'a>(mut source: impl Read + 'a) -> io::Result<Box<dyn BufRead + 'a>> {
    let mut head = Vec::new();
    source.by_ref().take(3).read_to_end(&mut head)?;
    let is_utf8 = str::from_utf8(&head).is_ok_and(|text| !text.contains('\0'));
    let source = Cursor::new(head).chain(source);
    if is_utf8 {
        return Ok(Box::new(BufReader::new(source)));
    }
    Ok(Box::new(Cursor::new(decode(&bounded(source)?, UTF_8)?)))
}
