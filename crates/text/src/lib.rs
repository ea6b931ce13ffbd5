//! Text files as people save them: with a byte-order mark (BOM), in UTF-16, with any line ends.
//!
//! Every file that a user writes is read here, so each gives the same result as a clean UTF-8 file. Invalid bytes and NULs are
//! refused with [`io::ErrorKind::InvalidData`], their line and the remedy.

mod encoding;
mod json_objects;
mod product;
mod properties;

pub use encoding::unicode_stream;
pub use json_objects::JsonObjects;
pub use product::product;
pub use properties::properties;

use encoding_rs::{UTF_8, WINDOWS_1252};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The largest file that is read, in bytes. A dump of IBM MQ with 100,000 queues has about 150 MiB.
pub const MAX_BYTES: u64 = 512 << 20;

/// The bytes of a file.
///
/// # Errors
/// It can't be read, or is larger than [`MAX_BYTES`].
pub fn file(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    check_size(file.metadata()?.len())?;
    bounded(file)
}

/// The bytes of a file that is named on the command line, where `-` is standard input.
///
/// # Errors
/// As for [`file`].
pub fn input(path: &Path) -> io::Result<Vec<u8>> {
    if path.as_os_str() == "-" { bounded(io::stdin().lock()) } else { file(path) }
}

fn bounded(source: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    check_size(bytes.len() as u64)?;
    Ok(bytes)
}

fn check_size(bytes: u64) -> io::Result<()> {
    if bytes <= MAX_BYTES {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("it is larger than {} MiB", MAX_BYTES >> 20)))
}

/// The text in these bytes. Its lines end with LF.
///
/// # Errors
/// The bytes have a NUL, or are not valid in their encoding: that of their BOM, else that of their XML declaration, else UTF-8.
pub fn text(bytes: impl AsRef<[u8]>) -> io::Result<String> {
    encoding::decode(bytes.as_ref(), encoding::declared(bytes.as_ref())).map(tidy)
}

/// As [`text`], but a file without a BOM that is not UTF-8 is Latin-1. Java reads its properties by this rule, and PEM allows any
/// bytes around its blocks.
///
/// # Errors
/// The bytes have a NUL, or are not valid in the encoding of their BOM.
pub fn text_or_latin1(bytes: impl AsRef<[u8]>) -> io::Result<String> {
    encoding::decode(
        bytes.as_ref(),
        if str::from_utf8(bytes.as_ref()).is_ok() { UTF_8 } else { WINDOWS_1252 },
    )
    .map(tidy)
}

/// Makes all line ends LF. Drops what joining files leaves: a BOM at the start of a line, and the Ctrl-Z of DOS at the end.
fn tidy(mut text: String) -> String {
    text.truncate(text.trim_end_matches('\u{1a}').len());
    let ends = ["\r\r\n", "\r\n", "\r", "\n\u{feff}"];
    ends.into_iter().fold(text, |text, end| if text.contains(end) { text.replace(end, "\n") } else { text })
}

/// The lines in these bytes, without their ends.
/// A CR alone ends a line only where there is no LF: formats such as HL7 have it inside of their records.
///
/// # Errors
/// As for [`password`].
pub fn lines(bytes: impl AsRef<[u8]>) -> io::Result<Vec<String>> {
    let text = encoding::decode(bytes.as_ref(), UTF_8)?;
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
    Ok(text.lines().map(str::to_owned).collect())
}

/// The password in the bytes of a file: everything but the line ends behind it.
///
/// # Errors
/// The bytes have a NUL, or are neither UTF-8 nor UTF-16 with a BOM. The message shows none of them.
pub fn password(bytes: impl AsRef<[u8]>) -> io::Result<String> {
    Ok(secret(&encoding::decode(bytes.as_ref(), UTF_8)?).to_owned())
}

/// A secret from a file or an environment variable. A line end after it is not part of it.
#[must_use]
pub fn secret(text: &str) -> &str {
    text.trim_end_matches(['\r', '\n'])
}

/// The secret in an environment variable.
///
/// # Errors
/// If the variable is not set, or is not UTF-8.
pub fn secret_variable(name: &str) -> Result<String, std::env::VarError> {
    std::env::var(name).map(|text| secret(&text).to_owned())
}

/// The part of a password from a file that its writer may not have meant.
#[must_use]
pub fn password_doubt(password: &str) -> Option<&'static str> {
    if password.contains(['\r', '\n']) {
        Some("has multiple lines, which are all part of the password")
    } else {
        (password.trim() != password).then_some("begins or ends with a space, which is part of the password")
    }
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

#[cfg(test)]
mod tests;
