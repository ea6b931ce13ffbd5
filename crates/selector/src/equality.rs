//! Hashes of the values that selectors compare for equality, for an index of messages.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;

use crate::selector::{Key, number_key};
use crate::value::{Properties, Value};

/// A condition that every message of a selector meets: the identifier equals one of some constants.
#[derive(Clone, Debug)]
pub struct Equality {
    identifier: Arc<str>,
    hashes: Arc<[u64]>,
}

impl Equality {
    pub(crate) fn of(key: &Key<'_>) -> Self {
        let hashes = match *key {
            Key::Texts(_, texts) => texts.iter().map(|text| hash_text(text)).collect(),
            Key::Text(_, text) => [hash_text(text)].into(),
            Key::Number(_, number) => [number].into(),
            Key::Bool(_, value) => [value.into()].into(),
        };
        let (Key::Texts(name, _) | Key::Text(name, _) | Key::Number(name, _) | Key::Bool(name, _)) = *key;
        Self { identifier: name.into(), hashes }
    }

    /// The property or header field.
    #[must_use]
    pub fn identifier(&self) -> &str {
        &self.identifier
    }

    /// The hashes of the constants. A message can match only if [`value_hashes`] gives one of them.
    #[must_use]
    pub fn hashes(&self) -> &[u64] {
        &self.hashes
    }
}

/// The hashes of an identifier's value in a message: none if it equals nothing, and two for a text that also counts as a number
/// or a boolean.
pub fn value_hashes<P: Properties + ?Sized>(
    properties: &P,
    identifier: &str,
) -> impl Iterator<Item = u64> + use<P> {
    let value = properties.property(identifier);
    let typed = Some(value.typed(properties)).filter(|typed| *typed != value);
    [hash(value), typed.and_then(hash)].into_iter().flatten()
}

fn hash(value: Value<'_>) -> Option<u64> {
    match value {
        Value::Text(text) => Some(hash_text(text)),
        Value::Long(_) | Value::Double(_) => number_key(value),
        Value::Bool(value) => Some(value.into()),
        Value::Null | Value::Opaque => None,
    }
}

/// A collision costs only the evaluation of one more message, so the seed is fixed.
fn hash_text(text: &str) -> u64 {
    FixedState::default().hash_one(text)
}
