//! A sequence of JSON objects, read member by member: JSON Lines, indented objects, or an array of objects.
//!
//! This file only finds where values end, and `serde_json` parses them. That library alone would hold each string in memory as a whole.

use crate::invalid;
use std::io::{self, BufRead};

/// Bytes of a string that are parsed at once.
const CHUNK: usize = 64 * 1024;

/// The reader. After each [`Self::next_member`], call one of the methods that read a value.
#[derive(Debug)]
pub struct JsonObjects<R> {
    source: R,
    line: usize,
    previous: u8,
    is_in_array: bool,
}

impl<R: BufRead> JsonObjects<R> {
    /// Reads UTF-8 from `source`.
    pub const fn new(source: R) -> Self {
        Self { source, line: 1, previous: 0, is_in_array: false }
    }

    /// The line that it has reached, from 1.
    pub const fn line(&self) -> usize {
        self.line
    }

    fn take(&mut self) -> io::Result<u8> {
        let byte = *self
            .source
            .fill_buf()?
            .first()
            .ok_or_else(|| error("unexpected end of file in a JSON value"))?;
        self.source.consume(1);
        self.line += usize::from(byte == b'\r' || (byte == b'\n' && self.previous != b'\r'));
        self.previous = byte;
        Ok(byte)
    }

    /// The next byte that is not white space.
    fn peek(&mut self) -> io::Result<Option<u8>> {
        loop {
            match self.source.fill_buf()?.first() {
                Some(byte) if byte.is_ascii_whitespace() => self.take()?,
                next => return Ok(next.copied()),
            };
        }
    }

    fn skip(&mut self, byte: u8) -> io::Result<bool> {
        Ok(self.peek()? == Some(byte) && self.take()? == byte)
    }

    /// Enters the next object; false at the end of the source.
    ///
    /// # Errors
    /// Something else follows, or the source can't be read.
    pub fn next_object(&mut self) -> io::Result<bool> {
        while self.peek()?.is_some() || self.is_in_array {
            match self.take()? {
                b'{' => return Ok(true),
                b'[' if !self.is_in_array => self.is_in_array = true,
                b']' if self.is_in_array => self.is_in_array = false,
                // Joining files leaves a BOM, or the Ctrl-Z of DOS.
                0xef if [self.take()?, self.take()?] == [0xbb, 0xbf] => {}
                b',' | 0x1a => {}
                _ => return Err(error("it is not a JSON object")),
            }
        }
        Ok(false)
    }

    /// The name of the next member; `None` at the end of the object.
    ///
    /// # Errors
    /// Something else follows, or the source can't be read.
    pub fn next_member(&mut self) -> io::Result<Option<String>> {
        let is_separated = self.previous == b'{' || self.skip(b',')?;
        if self.skip(b'}')? {
            return Ok(None);
        }
        if !is_separated {
            return Err(error("it is not a JSON object: expected ',' or '}'"));
        }
        if !self.is_string()? {
            return Err(error("it is not a JSON object: expected a member name in double quotes"));
        }
        let name = self.string()?;
        if self.skip(b':')? { Ok(Some(name)) } else { Err(error("it is not a JSON object: expected ':'")) }
    }

    /// Whether the next value is a string.
    ///
    /// # Errors
    /// The source can't be read.
    pub fn is_string(&mut self) -> io::Result<bool> {
        Ok(self.peek()? == Some(b'"'))
    }

    /// Reads a string.
    ///
    /// # Errors
    /// The value is no valid string.
    pub fn string(&mut self) -> io::Result<String> {
        let mut whole = String::new();
        self.string_in_chunks(|chunk| {
            if whole.capacity() - whole.len() < chunk.len() {
                // The allocator keeps outgrown buffers for a while. With doubling, they would add up to twice the string.
                whole.reserve(3 * whole.len());
            }
            whole.push_str(chunk);
            Ok(())
        })?;
        Ok(whole)
    }

    /// Passes a string to `each` in chunks of about 64 KiB.
    ///
    /// # Errors
    /// The value is no valid string, or `each` fails.
    pub fn string_in_chunks(&mut self, mut each: impl FnMut(&str) -> io::Result<()>) -> io::Result<()> {
        if !self.skip(b'"')? {
            return Err(error("expected a string"));
        }
        let mut chunk = vec![b'"'];
        loop {
            let byte = self.take()?;
            if byte == b'"'
                || (chunk.len() >= CHUNK && byte & 0xc0 != 0x80 && !ends_with_high_surrogate(&chunk))
            {
                chunk.push(b'"');
                each(&serde_json::from_str::<String>(utf8(&chunk)?).map_err(|why| syntax(&why))?)?;
                chunk.truncate(1);
            }
            chunk.push(byte);
            match byte {
                b'"' => return Ok(()),
                b'\n' | b'\r' => return Err(error("unterminated string: missing closing quote")),
                b'\\' => {
                    chunk.push(self.take()?);
                    for _ in 0..if self.previous == b'u' { 4 } else { 0 } {
                        chunk.push(self.take()?);
                    }
                }
                _ if chunk.len() < CHUNK => {
                    let buffer = self.source.fill_buf()?;
                    let plain = buffer
                        .iter()
                        .take(CHUNK)
                        .take_while(|it| !matches!(it, b'"' | b'\\' | b'\n' | b'\r'))
                        .count();
                    chunk.extend_from_slice(&buffer[..plain]);
                    self.source.consume(plain);
                }
                _ => {}
            }
        }
    }

    /// Reads any value. With it comes its text as it was written.
    ///
    /// # Errors
    /// The value is no valid JSON.
    pub fn value(&mut self) -> io::Result<(serde_json::Value, String)> {
        self.peek()?;
        self.value_after(&[])
    }

    /// Consumes the bytes that equal the start of `text`, which has no line ends, and returns their number.
    ///
    /// # Errors
    /// The source can't be read.
    pub fn skip_equal(&mut self, text: &[u8]) -> io::Result<usize> {
        let mut same = 0;
        loop {
            let buffer = self.source.fill_buf()?;
            let more = buffer.iter().zip(&text[same..]).take_while(|(read, wanted)| read == wanted).count();
            if more == 0 {
                return Ok(same);
            }
            self.source.consume(more);
            same += more;
            self.previous = text[same - 1];
        }
    }

    /// Reads the rest of a value whose start [`Self::skip_equal`] has consumed.
    ///
    /// # Errors
    /// The value is no valid JSON.
    pub fn value_after(&mut self, start: &[u8]) -> io::Result<(serde_json::Value, String)> {
        let mut text = start.to_vec();
        let mut depth = 0_usize;
        let mut is_quoted = false;
        let mut is_escaped = false;
        for at in 0.. {
            if at == text.len() {
                let is_inside = is_quoted || depth > 0;
                if !is_inside
                    && matches!(self.source.fill_buf()?.first(), Some(b',' | b'}' | b']' | b'\n' | b'\r'))
                {
                    break;
                }
                text.push(self.take()?);
            }
            match (text[at], is_quoted) {
                _ if is_escaped => is_escaped = false,
                (b'\\', true) => is_escaped = true,
                (b'\n' | b'\r', true) => break,
                (b'"', _) => is_quoted = !is_quoted,
                (b'{' | b'[', false) => depth += 1,
                (b'}' | b']', false) => depth -= 1,
                _ => {}
            }
        }
        let text = utf8(text.trim_ascii_end())?;
        Ok((serde_json::from_str(text).map_err(|why| syntax(&why))?, text.to_owned()))
    }
}

fn ends_with_high_surrogate(chunk: &[u8]) -> bool {
    matches!(chunk, [.., b'\\', b'u', b'd' | b'D', b'8' | b'9' | b'a' | b'b' | b'A' | b'B', _, _])
}

fn utf8(bytes: &[u8]) -> io::Result<&str> {
    str::from_utf8(bytes).map_err(|_| error("it is not valid UTF-8: save the whole file as UTF-8 text"))
}

/// The library's error without its position, which counts from the value and not from the file.
fn syntax(why: &serde_json::Error) -> io::Error {
    invalid(format!("invalid JSON: {}", why.to_string().split(" at line ").next().unwrap_or_default()))
}

fn error(text: &str) -> io::Error {
    invalid(text.to_owned())
}
