//! The values that selectors compute with, and the adapter through which they come in.

/// The value of a property or header field, borrowed from the encoded message.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    /// The property is absent, or present with the null value; selectors do not tell the two apart.
    Null,
    /// A boolean.
    Bool(bool),
    /// An exact number: every integer type that fits, and points in time as milliseconds since 1970.
    Long(i64),
    /// An approximate number: the floating-point types, single precision widened.
    Double(f64),
    /// A text.
    Text(&'a str),
    /// Present, but of a type that selectors cannot compare (binary, list, map, an integer beyond 64 bits ...).
    ///
    /// A value that is not null, and like no other value: every comparison with it is FALSE.
    Opaque,
}

/// Where a selector looks its identifiers up.
///
/// The engine implements this on the encoded message, so that nothing is decoded that no selector asks for.
pub trait Properties {
    /// The value that `identifier` stands for in this message; [`Value::Null`] if the message has none.
    ///
    /// Names are case-sensitive. Header fields come under their JMS names: `JMSDeliveryMode` (the text
    /// `PERSISTENT` or `NON_PERSISTENT`), `JMSPriority`, `JMSMessageID`, `JMSTimestamp` (milliseconds since
    /// 1970), `JMSCorrelationID` and `JMSType` (Jakarta Messaging 3.1, 3.8.1.1 and 3.8.1.3).
    fn property(&self, identifier: &str) -> Value<'_>;

    /// Whether a text counts as the number or truth value that it spells, where a selector needs one. It is asked only then.
    fn converts_texts(&self) -> bool {
        false
    }
}

impl<P: Properties + ?Sized> Properties for &P {
    fn property(&self, identifier: &str) -> Value<'_> {
        (**self).property(identifier)
    }

    fn converts_texts(&self) -> bool {
        (**self).converts_texts()
    }
}

/// Properties under the prefix `convert_string_expressions:`.
pub(crate) struct Converting<'p>(pub(crate) &'p dyn Properties);

impl Properties for Converting<'_> {
    fn property(&self, identifier: &str) -> Value<'_> {
        self.0.property(identifier)
    }

    fn converts_texts(&self) -> bool {
        true
    }
}

impl Value<'_> {
    /// The number or truth value that a text spells, if these properties convert texts; else the value itself.
    #[inline]
    pub(crate) fn typed<P: Properties + ?Sized>(self, properties: &P) -> Self {
        match self {
            Value::Text(text) => spelled(text).filter(|_| properties.converts_texts()).unwrap_or(self),
            _ => self,
        }
    }
}

#[cold]
fn spelled(text: &str) -> Option<Value<'static>> {
    /// Longer texts are not read: the cost of a comparison does not depend on its values.
    const LONGEST: usize = 64;
    if text.len() > LONGEST {
        return None;
    }
    let truth =
        [("true", true), ("false", false)].into_iter().find(|(word, _)| text.eq_ignore_ascii_case(word));
    let double = || text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::Double);
    truth.map(|(_, truth)| Value::Bool(truth)).or_else(|| text.parse().ok().map(Value::Long)).or_else(double)
}
