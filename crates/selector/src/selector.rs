//! A compiled selector.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{self, AtomicU64};
use std::sync::{Arc, OnceLock};

use crate::equality::Equality;
use crate::error::SyntaxError;
use crate::lexer::{Lexer, Token};
use crate::parser;
use crate::tree::{Comparison, Condition, Literal, Name, Term, as_double, conjunction};
use crate::value::{Properties, Value};

/// The longest source that [`Selector::parse`] takes, in bytes of UTF-8: 16 KiB.
pub const MAX_LENGTH: usize = 16 * 1024;

/// The weight of a LIKE, where a property that is looked for weighs 1.
pub const LIKE_WEIGHT: u32 = 8;

/// The most conjuncts of one selector that indexes use.
const MAX_ENTRIES: usize = 3;

/// A selector that is parsed, checked and compiled.
///
/// Cloning shares the compiled form. Two selectors are equal if their sources are, character by character; their
/// order and their hash are those of the sources too.
#[derive(Clone)]
pub struct Selector {
    compiled: Arc<Compiled>,
}

struct Compiled {
    source: Box<str>,
    /// All must be TRUE for a message to match; there is at least one.
    conjuncts: Box<[Condition]>,
    /// The conjuncts under which an index may file this selector, the most promising first.
    entries: Box<[Entry]>,
    /// The same conjuncts, for an index of messages.
    equality: Option<Equality>,
    weight: u32,
    counted: OnceLock<Counted>,
}

/// Bytes of the selectors that somebody keeps. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Tally(Arc<AtomicU64>);

impl Tally {
    /// The sum.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.load(atomic::Ordering::Relaxed)
    }
}

/// Takes a selector out of its tallies when it is gone.
struct Counted {
    bytes: u64,
    tallies: Box<[Tally]>,
}

impl Drop for Counted {
    fn drop(&mut self) {
        for tally in &self.tallies {
            tally.0.fetch_sub(self.bytes, atomic::Ordering::Relaxed);
        }
    }
}

/// One conjunct that is an equality of an identifier and constants.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    position: usize,
    /// Whether every message that the index finds under this conjunct fulfils it.
    exact: bool,
}

/// Where an index files a selector: the identifier, and what it must be equal to.
#[derive(Clone, Copy)]
pub(crate) enum Key<'s> {
    /// One of these texts, each there once.
    Texts(&'s str, &'s [Box<str>]),
    Text(&'s str, &'s str),
    /// As [`number_key`] gives it.
    Number(&'s str, u64),
    Bool(&'s str, bool),
}

impl<'s> Key<'s> {
    pub(crate) const fn identifier(self) -> &'s str {
        let (Self::Texts(name, _) | Self::Text(name, _) | Self::Number(name, _) | Self::Bool(name, _)) = self;
        name
    }
}

impl Selector {
    /// Parses, checks and compiles `source`, a selector of Jakarta Messaging 3.1, section 3.8.1.1.
    ///
    /// # Errors
    ///
    /// If the source is longer than [`MAX_LENGTH`], nested deeper than [`MAX_NESTING`](crate::MAX_NESTING), empty,
    /// or not a selector. For the place where an empty selector means none, see [`Selector::parse_optional`].
    pub fn parse(source: &str) -> Result<Selector, SyntaxError> {
        if source.len() > MAX_LENGTH {
            return Err(SyntaxError::new(
                1,
                format!("the selector exceeds the maximum of {MAX_LENGTH} bytes"),
            ));
        }
        let conjuncts = match parser::parse(source)? {
            Condition::And(parts) => parts,
            condition => Box::new([condition]),
        };
        let (entries, keys): (Vec<_>, Vec<_>) = entries(&conjuncts).into_iter().unzip();
        let equality = Equality::of(&keys);
        let weight = conjuncts.iter().map(Condition::weight).sum();
        Ok(Selector {
            compiled: Arc::new(Compiled {
                source: source.into(),
                conjuncts,
                entries: entries.into(),
                equality,
                weight,
                counted: OnceLock::new(),
            }),
        })
    }

    /// Like [`Selector::parse`], but an empty or blank source is no selector: `None`, which takes every message
    /// (Jakarta Messaging 3.1, 3.8.1.1).
    ///
    /// # Errors
    ///
    /// If the source is neither blank nor a selector.
    pub fn parse_optional(source: &str) -> Result<Option<Selector>, SyntaxError> {
        if source.bytes().all(|b| b.is_ascii_whitespace()) {
            Ok(None)
        } else {
            Selector::parse(source).map(Some)
        }
    }

    /// The source, as it was given.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.compiled.source
    }

    /// The conditions that must all hold, each as it is written.
    #[must_use]
    pub fn parts(&self) -> Vec<&str> {
        crate::parts::parts(self.source())
    }

    /// The identifiers that it names, in their order.
    pub fn identifiers(&self) -> impl Iterator<Item = Box<str>> {
        self.tokens().filter_map(|token| match token {
            Token::Identifier(name) => Some(name),
            _ => None,
        })
    }

    fn tokens(&self) -> impl Iterator<Item = Token> {
        let mut lexer = Lexer::new(self.source());
        std::iter::from_fn(move || match lexer.next().ok()?.0 {
            Token::End => None,
            token => Some(token),
        })
    }

    /// About how many bytes of memory it takes: its compiled form is some ten times as long as its source, and each text in it may be
    /// an entry of an index.
    #[must_use]
    pub fn memory(&self) -> u64 {
        let source = self.source();
        (256 + 11 * source.len() + 100 * source.matches('\'').count()) as u64
    }

    /// Counts it in these tallies until its last clone is gone. Only the first call has an effect.
    pub fn count_in(&self, tallies: &[&Tally]) {
        let bytes = self.memory();
        self.compiled.counted.get_or_init(|| {
            let tallies: Box<[Tally]> = tallies.iter().copied().cloned().collect();
            for tally in &tallies {
                tally.0.fetch_add(bytes, atomic::Ordering::Relaxed);
            }
            Counted { bytes, tallies }
        });
    }

    /// How much an evaluation costs at most, for each byte of the message's properties: 1 for each property that is looked for, and
    /// [`LIKE_WEIGHT`] for each LIKE, which reads its text.
    #[must_use]
    pub fn weight(&self) -> u32 {
        self.compiled.weight
    }

    /// Whether a message with these properties passes: only TRUE does, FALSE and UNKNOWN do not (FIL-2).
    ///
    /// Allocates nothing.
    pub fn matches<P: Properties + ?Sized>(&self, properties: &P) -> bool {
        self.compiled.conjuncts.iter().all(|condition| condition.evaluate(properties) == Some(true))
    }

    /// TRUE, FALSE or, as `None`, UNKNOWN (Jakarta Messaging 3.1, 3.8.1.2).
    ///
    /// Allocates nothing.
    pub fn evaluate<P: Properties + ?Sized>(&self, properties: &P) -> Option<bool> {
        conjunction(&self.compiled.conjuncts, properties)
    }

    /// Equalities that every matching message meets, if the selector has any.
    #[must_use]
    pub fn equality(&self) -> Option<&Equality> {
        self.compiled.equality.as_ref()
    }

    /// The places where an index can file this selector so that only messages that fulfil the key, or nearly do, find it.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (Entry, Key<'_>)> {
        let Compiled { entries, conjuncts, .. } = &*self.compiled;
        entries.iter().filter_map(|entry| Some((*entry, key_of(conjuncts.get(entry.position)?)?)))
    }

    /// [`Selector::matches`] for a message that an index found under one of [`Selector::keys`].
    pub(crate) fn matches_beyond<P: Properties + ?Sized>(
        &self,
        entry: Option<Entry>,
        properties: &P,
    ) -> bool {
        let known = entry.filter(|entry| entry.exact).map(|entry| entry.position);
        let mut conjuncts = self.compiled.conjuncts.iter().enumerate();
        conjuncts.all(|(position, condition)| {
            Some(position) == known || condition.evaluate(properties) == Some(true)
        })
    }
}

/// The number under which an index files every value that is equal to `value`; `None` for what equals no number.
///
/// Equal numbers have equal keys, also a `long` and a `double`. The converse fails only for two unequal `long`s
/// that round to the same `double`, at 2^53 and beyond.
pub(crate) fn number_key(value: Value<'_>) -> Option<u64> {
    let number = as_double(value).filter(|number| !number.is_nan())?;
    // Adding zero turns -0.0 into 0.0, to which it is equal.
    Some((number + 0.0).to_bits())
}

/// The conjuncts for indexes, one for each identifier. An id tells messages apart so well that it needs no other. Else only the data
/// can say which is best: texts come first, and booleans last.
fn entries(conjuncts: &[Condition]) -> Vec<(Entry, Key<'_>)> {
    let rank = |key: &Key<'_>| match *key {
        Key::Texts(name, _) | Key::Text(name, _) => {
            u8::from(!matches!(name, "JMSCorrelationID" | "JMSMessageID"))
        }
        Key::Number(..) => 2,
        Key::Bool(..) => 3,
    };
    let all = conjuncts.iter().enumerate().filter_map(|(position, condition)| {
        Some((Entry { position, exact: is_exact(condition) }, key_of(condition)?))
    });
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|(_, key)| rank(key));
    let most = if all.first().is_some_and(|(_, key)| rank(key) == 0) { 1 } else { MAX_ENTRIES };
    let mut chosen: Vec<(Entry, Key<'_>)> = Vec::new();
    for (entry, key) in all {
        if chosen.len() < most && chosen.iter().all(|(_, other)| other.identifier() != key.identifier()) {
            chosen.push((entry, key));
        }
    }
    chosen
}

/// Whether every value with the same key as this equality's constant is equal to it.
fn is_exact(condition: &Condition) -> bool {
    match equality(condition) {
        Some((_, Literal::Long(value))) => value.unsigned_abs() < 1 << 53,
        _ => true,
    }
}

fn key_of(condition: &Condition) -> Option<Key<'_>> {
    if let Condition::In { name, negated: false, texts } = condition {
        return Some(Key::Texts(name, texts));
    }
    let (name, literal) = equality(condition)?;
    Some(match literal {
        Literal::Text(text) => Key::Text(name, text),
        Literal::Bool(value) => Key::Bool(name, *value),
        Literal::Long(_) | Literal::Double(_) => Key::Number(name, number_key(literal.value())?),
    })
}

/// The two sides of `identifier = literal`, in whichever order they stand.
fn equality(condition: &Condition) -> Option<(&Name, &Literal)> {
    match condition {
        Condition::Compare { left, operator: Comparison::Equal, right } => match (left, right) {
            (Term::Identifier(name), Term::Literal(literal))
            | (Term::Literal(literal), Term::Identifier(name)) => Some((name, literal)),
            _ => None,
        },
        _ => None,
    }
}

impl fmt::Debug for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Selector").field(&self.source()).finish()
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.source())
    }
}

impl PartialEq for Selector {
    fn eq(&self, other: &Selector) -> bool {
        Arc::ptr_eq(&self.compiled, &other.compiled) || self.source() == other.source()
    }
}

impl Eq for Selector {}

impl PartialOrd for Selector {
    fn partial_cmp(&self, other: &Selector) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Selector {
    fn cmp(&self, other: &Selector) -> Ordering {
        self.source().cmp(other.source())
    }
}

impl Hash for Selector {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.source().hash(state);
    }
}
