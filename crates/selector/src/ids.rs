//! The spellings by which a selector finds a message id or correlation id, and the 24-byte form that IBM MQ's MQMD shows.

use crate::tree::{Comparison, Condition, Literal, Name, Term};

const BINARY: &str = "ID:AMQP_BINARY:";
/// The beginning of the 24-byte form of a longer id.
pub const HASHED_ID: &[u8; 8] = b"AMQ HASH";

fn bytes_of(digits: &str) -> Option<Vec<u8>> {
    data_encoding::HEXUPPER_PERMISSIVE.decode(digits.as_bytes()).ok().filter(|bytes| !bytes.is_empty())
}

fn binary_text(bytes: &[u8]) -> Box<str> {
    format!("{BINARY}{}", data_encoding::HEXUPPER.encode(bytes)).into()
}

/// The 24-byte form of an id, from the text that Qpid JMS shows for it. Up to 24 bytes are padded with zeros, and a longer id
/// becomes [`HASHED_ID`] and its 128-bit FNV-1a hash. Applications store this form, so it must never change.
#[must_use]
pub fn mq_id(text: &str) -> [u8; 24] {
    // IBM's JMS classes write the 24 bytes as `ID:` and their digits.
    let digits = text.strip_prefix(BINARY).or_else(|| text.strip_prefix("ID:").filter(|it| it.len() == 48));
    let binary = digits.and_then(bytes_of);
    let bytes = binary.as_deref().unwrap_or(text.as_bytes());
    let mut id = [0; 24];
    if let Some(start) = id.get_mut(..bytes.len()) {
        start.copy_from_slice(bytes);
    } else {
        let step = |hash: u128, byte: &u8| (hash ^ u128::from(*byte)).wrapping_mul((1 << 88) + 0x13b);
        let hash = bytes.iter().fold(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d, step);
        HASHED_ID.iter().chain(&hash.to_be_bytes()).zip(&mut id).for_each(|(byte, place)| *place = *byte);
    }
    id
}

pub(crate) fn is_id(name: &str) -> bool {
    matches!(name, "JMSMessageID" | "JMSCorrelationID")
}

/// The condition that an identifier is, or is not, one of some texts. For an id, each text also stands for its other spellings.
pub(crate) fn among(name: Name, negated: bool, mut texts: Vec<Box<str>>) -> Condition {
    let mut numbers = Vec::new();
    for text in if is_id(&name) { texts.clone() } else { Vec::new() } {
        // Qpid JMS puts these before a string that lacks `ID:`, or that looks like an id of another type.
        let own = ["ID:AMQP_NO_PREFIX:", "ID:AMQP_STRING:"].iter().find_map(|it| text.strip_prefix(it));
        texts.extend(own.map(Box::from));
        texts.extend(text.strip_prefix("ID:").and_then(bytes_of).as_deref().map(binary_text));
        // Only a hash is added: the padded form of a short id could be the id of another message.
        let id = own.unwrap_or(&text);
        let form = Some(mq_id(id)).filter(|form| id.len() > form.len() && form.starts_with(HASHED_ID));
        texts.extend(form.map(|form| binary_text(&form)));
        numbers.extend(text.strip_prefix("ID:AMQP_ULONG:").and_then(|digits| digits.parse::<i64>().ok()));
    }
    texts.sort_unstable();
    texts.dedup();
    let is_number = |number| Condition::Compare {
        left: Term::Identifier(name.clone()),
        operator: Comparison::Equal,
        right: Term::Literal(Literal::Long(number)),
    };
    let mut any: Vec<Condition> = numbers.into_iter().map(is_number).collect();
    if any.is_empty() {
        return Condition::In { name, negated, texts: texts.into() };
    }
    any.push(Condition::In { name, negated: false, texts: texts.into() });
    let any = Condition::Or(any.into());
    if negated { Condition::Not(Box::new(any)) } else { any }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Properties, Selector, Value};

    struct Reply<'v>(Value<'v>);

    impl Properties for Reply<'_> {
        fn property(&self, _: &str) -> Value<'_> {
            self.0
        }
    }

    #[test]
    fn the_form_of_an_id_never_changes() {
        assert_eq!(&mq_id("abc"), b"abc\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0");
        assert_eq!(mq_id("ID:AMQP_BINARY:616263"), mq_id("abc"));
        assert_eq!(
            &*binary_text(&mq_id("an id that is longer than twenty-four bytes")),
            "ID:AMQP_BINARY:414D51204841534829E86E72968CB1656EF4147C3B9D54EF"
        );
    }

    #[test]
    fn a_short_text_does_not_find_its_padded_form() {
        for written in ["abc", ""] {
            let selector = Selector::parse(&format!("JMSCorrelationID = '{written}'")).unwrap();
            assert!(!selector.matches(&Reply(Value::Text(&binary_text(&mq_id(written))))));
        }
    }

    #[test]
    fn a_selector_finds_every_spelling_of_an_id() {
        let long = "ID:7f3c1b9e-5a44-4c0e-9d55-0f6f3f1f2a10:1:1:1-1";
        let hashed = binary_text(&mq_id(long));
        for (written, held) in [
            (long, Value::Text(long)),
            (long, Value::Text(&hashed)),
            ("ID:01fe", Value::Text("ID:AMQP_BINARY:01FE")),
            ("ID:AMQP_NO_PREFIX:seven", Value::Text("seven")),
            ("ID:AMQP_ULONG:42", Value::Long(42)),
        ] {
            for (condition, is_found) in [("= '{}'", true), ("IN ('x', '{}')", true), ("<> '{}'", false)] {
                let selector =
                    Selector::parse(&format!("JMSCorrelationID {}", condition.replace("{}", written)))
                        .unwrap();
                assert_eq!(selector.matches(&Reply(held)), is_found, "{written} {condition}");
                assert_eq!(
                    selector.matches(&Reply(Value::Text("other"))),
                    !is_found,
                    "{written} {condition}"
                );
            }
        }
    }
}
