//! How names and values are written in a line.

use std::fmt::{self, Debug};
use tracing::field::{Field, Visit};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::Writer;

/// Characters of a value that are written at most: clients choose names, and names get into many lines.
pub(super) const LONGEST: usize = 1_000;

/// Fields as `name=value`, with one blank between. Control characters are escaped wherever they come from, and values with
/// blanks are quoted: nobody can add a line, a field, or a command for the terminal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Escaped;

impl<'a> FormatFields<'a> for Escaped {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut visitor = Fields { writer, result: Ok(()), is_first: true };
        fields.record(&mut visitor);
        visitor.result
    }
}

/// The fields of one line.
#[derive(Debug)]
struct Fields<'a> {
    writer: Writer<'a>,
    result: fmt::Result,
    is_first: bool,
}

impl Fields<'_> {
    fn write(&mut self, field: &Field, value: &str) -> fmt::Result {
        if !std::mem::take(&mut self.is_first) {
            self.writer.write_char(' ')?;
        }
        if field.name() == "message" {
            return escape(&mut self.writer, value);
        }
        if self.writer.has_ansi_escapes() {
            write!(self.writer, "\x1b[3m{field}\x1b[0m\x1b[2m=\x1b[0m")?;
        } else {
            write!(self.writer, "{field}=")?;
        }
        if value.is_empty() || value.contains([' ', '=', '"']) {
            escape(&mut self.writer, &format!("{value:?}"))
        } else {
            escape(&mut self.writer, value)
        }
    }
}

impl Visit for Fields<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.result = self.result.and_then(|()| self.write(field, &postroad_model::url::mask_urls(value)));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

fn escape(writer: &mut Writer<'_>, text: &str) -> fmt::Result {
    for (count, character) in text.chars().enumerate() {
        if count == LONGEST {
            return writer.write_str("…");
        }
        if is_harmful(character) {
            write!(writer, "{}", character.escape_default())?;
        } else {
            writer.write_char(character)?;
        }
    }
    Ok(())
}

/// Whether a character ends a line, commands a terminal, or changes the order in which others are shown.
pub(super) fn is_harmful(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};
    use tracing_subscriber::fmt::MakeWriter;

    #[derive(Clone, Default)]
    struct Text(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for Text {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    impl MakeWriter<'_> for Text {
        type Writer = Self;

        fn make_writer(&self) -> Self {
            self.clone()
        }
    }

    /// The log lines that a closure writes.
    fn logged(log: impl FnOnce()) -> String {
        let text = Text::default();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(text.clone())
            .without_time()
            .with_target(false)
            .with_ansi(false)
            .compact()
            .fmt_fields(Escaped)
            .finish();
        tracing::subscriber::with_default(subscriber, log);
        String::from_utf8(text.0.lock().unwrap().clone()).unwrap()
    }

    #[test]
    fn what_a_client_chose_stays_in_its_line_and_field() {
        let name = "x\n2026-12-17T09:00:00Z  INFO stopped by operator\x1b[2J\u{9b}\u{202e}";
        let shown = r#""x\n2026-12-17T09:00:00Z  INFO stopped by operator\u{1b}[2J\u{9b}\u{202e}""#;
        for text in [
            logged(|| tracing::warn!(user = %name, peer = "p", "login refused")),
            logged(|| tracing::warn!(user = name, peer = "p", "login refused")),
        ] {
            assert_eq!(text, format!(" WARN login refused user={shown} peer=p\n"));
        }
        let text = logged(|| tracing::warn!("{name}"));
        assert_eq!(text.lines().count(), 1, "{text}");
        for (name, shown) in [
            ("a peer=b", r#""a peer=b""#),
            (r#""a" peer="b""#, r#""\"a\" peer=\"b\"""#),
            (r#""a\" peer="b""#, r#""\"a\\\" peer=\"b\"""#),
            ("", r#""""#),
        ] {
            let text = logged(|| tracing::warn!(user = %name, "login refused"));
            assert_eq!(text, format!(" WARN login refused user={shown}\n"));
        }
    }

    #[test]
    fn simple_values_are_written_as_they_are() {
        let text = logged(|| tracing::info!(address = %"127.0.0.1:5672", count = 3, "serving"));
        assert_eq!(text, " INFO serving address=127.0.0.1:5672 count=3\n");
    }

    #[test]
    fn long_values_are_cut() {
        let text = logged(|| tracing::info!(name = %"n".repeat(5_000), "long"));
        assert!(text.chars().count() < LONGEST + 50 && text.ends_with("n…\n"), "{text}");
    }
}
