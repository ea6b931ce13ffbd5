//! The encoding of control messages. They are AMQP composites, so that brokers of different versions understand each
//! other: a missing field has its default, and unknown fields are ignored.
//!
//! Older brokers drop entries of a kind that they don't know. So newer kinds travel as demand for an awaited broker with a reserved
//! name: see `keys` and `values`. Only this module knows these encodings.

mod keys;
mod values;

pub use values::Encoded;
pub(crate) use values::Form;

use crate::entry::{Key, LinkState, Name, Reach, Value, Wanted};
use crate::say::{Changes, Control, Holds, Origin, Part, Say, Version, View};
use postroad_amqp_codec::composite::{FieldReader, FieldWriter, encode_fields};
use postroad_amqp_codec::decode_error::DecodeErrorKind;
use postroad_amqp_codec::writer::Compound;
use postroad_amqp_codec::{Buffer, Decode, DecodeError, Encode, Reader};
use postroad_model::definition::{
    Border, DestinationKind, DestinationPattern, LinkLimits, MAX_PATTERNS, Rule, Rules,
};
use postroad_model::id::BrokerId;
use std::sync::Arc;

/// Maximum size of a control message, in bytes.
pub const MAX_CONTROL: usize = 1024 * 1024;

/// Maximum number of rules in each list of a link's border.
pub const MAX_RULES: usize = 2_048;

/// The descriptors. They are valid only inside a control message.
mod code {
    pub(super) const SUM: u64 = 1;
    pub(super) const VERSIONS: u64 = 2;
    pub(super) const CHANGES: u64 = 3;
    pub(super) const ASK: u64 = 4;
    pub(super) const ANSWER: u64 = 5;
    pub(super) const KEEPING: u64 = 6;
    pub(super) const HOLDS: u64 = 7;
    pub(super) const VIEW: u64 = 8;
    pub(super) const VERSION: u64 = 16;
    pub(super) const WITHDRAWN: u64 = 17;
    pub(super) const LINK: u64 = 18;
    pub(super) const WANTED: u64 = 19;
    pub(super) const PATTERN: u64 = 20;
    pub(super) const PART: u64 = 21;
    pub(super) const RULE: u64 = 32;
}

impl Control {
    /// Appends the bytes of the message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Table(Say::Sum { reach, sum }) => encode_fields(code::SUM, out, |fields| {
                fields.put(&is_near(*reach));
                fields.put(sum);
            }),
            Self::Table(Say::Versions { reach, all, known }) => {
                encode_fields(code::VERSIONS, out, |fields| {
                    fields.put(&is_near(*reach));
                    fields.put(all);
                    fields.put(&Many(known));
                });
            }
            Self::Table(Say::Changes { reach, changes }) => encode_fields(code::CHANGES, out, |fields| {
                fields.put(&is_near(*reach));
                put_changes(changes, fields);
            }),
            Self::Table(Say::Holds(holds)) => encode_fields(code::HOLDS, out, |fields| {
                fields.put(&holds.request);
                put_version(holds.version, fields);
                fields.put(&Many(&holds.digests));
            }),
            Self::Table(Say::View(view)) => encode_fields(code::VIEW, out, |fields| put_view(view, fields)),
            Self::Ask { number, text } => put_text(code::ASK, *number, text, out),
            Self::Answer { number, text } => put_text(code::ANSWER, *number, text, out),
            Self::Keeping { text } => encode_fields(code::KEEPING, out, |fields| fields.put(text.as_str())),
        }
    }

    /// Reads a message. `None`: a kind of message that this version does not know.
    ///
    /// # Errors
    /// If the bytes are no control message.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, DecodeError> {
        let mut reader = Reader::new(bytes);
        if bytes.len() > MAX_CONTROL {
            let kind = DecodeErrorKind::TooLong {
                expected: "a control message",
                limit: MAX_CONTROL,
                found: bytes.len(),
            };
            return Err(reader.error(kind));
        }
        let (descriptor, mut fields) = reader.composite()?;
        let control = match descriptor.code() {
            Some(code::SUM) => {
                Self::Table(Say::Sum { reach: reach(&mut fields)?, sum: fields.mandatory("sum", "sum")? })
            }
            Some(code::VERSIONS) => Self::Table(Say::Versions {
                reach: reach(&mut fields)?,
                all: fields.optional()?.unwrap_or_default(),
                known: fields.optional::<List<_>>()?.unwrap_or_default().0,
            }),
            Some(code::CHANGES) => {
                Self::Table(Say::Changes { reach: reach(&mut fields)?, changes: changes(&mut fields)? })
            }
            Some(code::HOLDS) => Self::Table(Say::Holds(Holds {
                request: fields.mandatory("holds", "request")?,
                version: version(&mut fields)?,
                digests: fields.optional::<List<_>>()?.unwrap_or_default().0,
            })),
            Some(code::VIEW) => Self::Table(Say::View(view(&mut fields)?)),
            Some(code::ASK) => Self::Ask {
                number: fields.mandatory("ask", "number")?,
                text: fields.mandatory("ask", "text")?,
            },
            Some(code::ANSWER) => Self::Answer {
                number: fields.mandatory("answer", "number")?,
                text: fields.mandatory("answer", "text")?,
            },
            Some(code::KEEPING) => Self::Keeping { text: fields.mandatory("keeping", "text")? },
            _ => return Ok(None),
        };
        fields.finish()?;
        reader.finish()?;
        Ok(Some(control))
    }
}

fn put_text(code: u64, number: u64, text: &str, out: &mut Vec<u8>) {
    encode_fields(code, out, |fields| {
        fields.put(&number);
        fields.put(text);
    });
}

const fn is_near(reach: Reach) -> bool {
    matches!(reach, Reach::Near)
}

fn reach(fields: &mut FieldReader<'_>) -> Result<Reach, DecodeError> {
    Ok(if fields.optional()?.unwrap_or_default() { Reach::Near } else { Reach::Wide })
}

fn put_changes<B: Buffer>(changes: &Changes, fields: &mut FieldWriter<'_, B>) {
    fields.put(&Id(changes.broker));
    fields.put(changes.name.as_str());
    fields.put(&changes.incarnation);
    fields.put(&changes.after);
    fields.put(&changes.upto);
    fields.put(&changes.newest);
    fields.put(&Many(&changes.entries));
}

fn changes(fields: &mut FieldReader<'_>) -> Result<Changes, DecodeError> {
    const CHANGES: &str = "changes";
    Ok(Changes {
        broker: fields.mandatory::<Id>(CHANGES, "broker")?.0,
        name: fields.mandatory(CHANGES, "name")?,
        incarnation: fields.mandatory(CHANGES, "incarnation")?,
        after: fields.mandatory(CHANGES, "after")?,
        upto: fields.mandatory(CHANGES, "upto")?,
        newest: fields.mandatory(CHANGES, "newest")?,
        entries: fields.optional::<List<_>>()?.unwrap_or_default().0,
    })
}

fn put_version<B: Buffer>(version: Version, fields: &mut FieldWriter<'_, B>) {
    fields.put(&version.incarnation);
    fields.put(&version.number);
}

fn version(fields: &mut FieldReader<'_>) -> Result<Version, DecodeError> {
    Ok(Version {
        incarnation: fields.optional()?.unwrap_or_default(),
        number: fields.optional()?.unwrap_or_default(),
    })
}

fn put_view<B: Buffer>(view: &View, fields: &mut FieldWriter<'_, B>) {
    fields.put(&view.request);
    fields.put(&Many(&view.removed));
    fields.put(&Many(&view.parts));
    fields.put_optional(view.sum.as_ref());
    put_version(view.seen, fields);
    fields.put(&view.is_whole);
    fields.put(&view.leaves);
    fields.put_optional(view.closings.as_ref());
}

fn view(fields: &mut FieldReader<'_>) -> Result<View, DecodeError> {
    Ok(View {
        request: fields.mandatory("view", "request")?,
        removed: fields.optional::<List<_>>()?.unwrap_or_default().0,
        parts: fields.optional::<List<_>>()?.unwrap_or_default().0,
        sum: fields.optional()?,
        seen: version(fields)?,
        is_whole: fields.optional()?.unwrap_or_default(),
        leaves: fields.optional()?.unwrap_or_default(),
        closings: fields.optional()?,
    })
}

/// The digest that stands for an entry in a view. It stays the same across restarts of the hub and of the entry's broker.
pub(crate) fn entry_digest(broker: BrokerId, key: &Key, value: &Value) -> u64 {
    let mut bytes = Vec::new();
    (0, key.clone(), Some(value.clone())).put(&mut bytes);
    postroad_model::id::digest(&[&broker.0, &bytes])
}

/// A broker's id, as a UUID.
struct Id(BrokerId);

impl Encode for Id {
    fn encode<B: Buffer>(&self, out: &mut B) {
        postroad_amqp_codec::Value::Uuid(self.0.0).encode(out);
    }
}

impl Decode for Id {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.uuid().map(|id| Self(BrokerId(id)))
    }
}

/// A list to write.
struct Many<'a, T>(&'a [T]);

impl<T: Item> Encode for Many<'_, T> {
    fn encode<B: Buffer>(&self, out: &mut B) {
        let list = Compound::begin(out);
        self.0.iter().for_each(|item| item.put(out));
        list.end_list(out, u32::try_from(self.0.len()).unwrap_or(u32::MAX));
    }
}

/// A list that was read. Its claimed length allocates nothing.
struct List<T>(Vec<T>);

impl<T> Default for List<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Item> Decode for List<T> {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (mut items, count) = reader.list()?;
        let mut list = Vec::new();
        for _ in 0..count {
            // An element with an unknown descriptor is skipped, and so not passed on.
            list.extend(T::take(&mut items)?);
        }
        items.finish()?;
        Ok(Self(list))
    }
}

/// An element of a list.
trait Item: Sized {
    fn put<B: Buffer>(&self, out: &mut B);
    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError>;
}

impl Item for (BrokerId, Version) {
    fn put<B: Buffer>(&self, out: &mut B) {
        encode_fields(code::VERSION, out, |fields| {
            fields.put(&Id(self.0));
            put_version(self.1, fields);
        });
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let id = fields.mandatory::<Id>("version", "broker")?.0;
        let version = version(&mut fields)?;
        fields.finish()?;
        Ok(Some((id, version)))
    }
}

impl Item for u64 {
    fn put<B: Buffer>(&self, out: &mut B) {
        self.encode(out);
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        Self::decode(reader).map(Some)
    }
}

impl Item for Part {
    fn put<B: Buffer>(&self, out: &mut B) {
        encode_fields(code::PART, out, |fields| {
            fields.put(&Id(self.broker));
            fields.put(self.origin.name.as_str());
            put_version(self.origin.version, fields);
            fields.put(&self.origin.is_lost);
            fields.put(&Many(&self.entries));
        });
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let broker = fields.mandatory::<Id>("part", "broker")?.0;
        let name = fields.mandatory("part", "name")?;
        let origin =
            Origin { name, version: version(&mut fields)?, is_lost: fields.optional()?.unwrap_or_default() };
        let entries = fields.optional::<List<_>>()?.unwrap_or_default().0;
        fields.finish()?;
        Ok(Some(Self { broker, origin, entries }))
    }
}

impl Item for DestinationPattern {
    fn put<B: Buffer>(&self, out: &mut B) {
        encode_fields(code::PATTERN, out, |fields| {
            fields.put(&(self.kind == DestinationKind::Topic));
            fields.put(&self.pattern);
        });
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let is_topic = fields.optional()?.unwrap_or_default();
        let kind = if is_topic { DestinationKind::Topic } else { DestinationKind::Queue };
        let pattern = fields.mandatory("pattern", "match")?;
        fields.finish()?;
        Ok(Some(Self { kind, pattern }))
    }
}

impl Item for Rule {
    fn put<B: Buffer>(&self, out: &mut B) {
        encode_fields(code::RULE, out, |fields| {
            fields.put(&(self.pattern.kind == DestinationKind::Topic));
            fields.put(&self.pattern.pattern);
            fields.put(&self.passes);
        });
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let (_, mut fields) = reader.composite()?;
        let is_topic = fields.optional()?.unwrap_or_default();
        let kind = if is_topic { DestinationKind::Topic } else { DestinationKind::Queue };
        let pattern = DestinationPattern { kind, pattern: fields.mandatory("rule", "match")? };
        let passes = fields.mandatory("rule", "passes")?;
        fields.finish()?;
        Ok(Some(Self { pattern, passes }))
    }
}

impl Item for Name {
    fn put<B: Buffer>(&self, out: &mut B) {
        (**self).encode(out);
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        reader.str().map(|name| Some(name.into()))
    }
}

/// An entry: version, kind of key, name, then the fields of its value.
impl Item for (u64, Key, Option<Value>) {
    fn put<B: Buffer>(&self, out: &mut B) {
        let (number, key, value) = self;
        let (kind, _) = key.wire_kind();
        let form = value.as_ref().map(Value::form);
        let code = match form {
            None => code::WITHDRAWN,
            Some(Form::Link(_)) => code::LINK,
            Some(Form::Demand(_)) => code::WANTED,
        };
        encode_fields(code, out, |fields| {
            fields.put(number);
            fields.put(&kind);
            fields.put(&*key.wire_name());
            match form {
                None => {}
                Some(Form::Link(link)) => put_link(link, fields),
                Some(Form::Demand(wanted)) => put_wanted(wanted, fields),
            }
        });
    }

    fn take(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        let (descriptor, mut fields) = reader.composite()?;
        let number = fields.mandatory("entry", "version")?;
        let kind: u8 = fields.mandatory("entry", "kind")?;
        let key = Key::from_wire(kind, &fields.mandatory::<String>("entry", "name")?);
        let value = match descriptor.code() {
            Some(code::WITHDRAWN) => Some(None),
            Some(code::LINK) if !matches!(key, Key::Unknown { .. }) => {
                Some(Some(Value::Link(Arc::new(link(&mut fields)?))))
            }
            Some(code::WANTED) => Some(Some(Value::from_wire(&key, wanted(&mut fields)?))),
            _ => None,
        };
        fields.finish()?;
        Ok(value.map(|value| (number, key, value)))
    }
}

/// The encoded form of a link, which is the same at every broker.
pub(crate) fn link_bytes(link: &LinkState) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_fields(code::LINK, &mut bytes, |fields| put_link(link, fields));
    bytes
}

fn put_link<B: Buffer>(link: &LinkState, fields: &mut FieldWriter<'_, B>) {
    let LinkLimits { message_ttl, consumer_ttl, include, r#static, exclude } = &link.limits;
    fields.put(&Id(link.to));
    fields.put(&link.sends);
    fields.put(&link.cost);
    fields.put(&link.hop_priority);
    fields.put_optional(message_ttl.as_ref());
    fields.put_optional(consumer_ttl.as_ref());
    for patterns in [include, r#static, exclude] {
        fields.put_optional((!patterns.is_empty()).then_some(&Many(patterns)));
    }
    let Border { receive, send, filters } = &link.border;
    for Rules(rules) in [receive, send, filters] {
        fields.put_optional((!rules.is_empty()).then_some(&Many(rules)));
    }
}

fn link(fields: &mut FieldReader<'_>) -> Result<LinkState, DecodeError> {
    let to = fields.mandatory::<Id>("link", "to")?.0;
    let sends = fields.optional()?.unwrap_or(true);
    let cost = fields.optional()?.unwrap_or(1);
    let hop_priority = fields.optional()?.unwrap_or(true);
    let message_ttl = fields.optional()?;
    let consumer_ttl = fields.optional()?;
    let mut patterns = || fields.optional::<List<_>>().map(|list| list.unwrap_or_default().0);
    let (include, r#static, exclude) = (patterns()?, patterns()?, patterns()?);
    let limits = LinkLimits { message_ttl, consumer_ttl, include, r#static, exclude };
    if limits.include.len() + limits.r#static.len() + limits.exclude.len() > MAX_PATTERNS {
        let found = limits.include.len() + limits.r#static.len() + limits.exclude.len();
        let kind =
            DecodeErrorKind::TooLong { expected: "the patterns of a link", limit: MAX_PATTERNS, found };
        return Err(DecodeError { offset: fields.offset(), kind });
    }
    let border = Border { receive: rules(fields)?, send: rules(fields)?, filters: rules(fields)? };
    Ok(LinkState { to, sends, cost, hop_priority, limits, border })
}

fn rules(fields: &mut FieldReader<'_>) -> Result<Rules, DecodeError> {
    let rules = fields.optional::<List<Rule>>()?.unwrap_or_default().0;
    if rules.len() > MAX_RULES {
        let kind = DecodeErrorKind::TooLong {
            expected: "the rules of a link",
            limit: MAX_RULES,
            found: rules.len(),
        };
        return Err(DecodeError { offset: fields.offset(), kind });
    }
    Ok(Rules(rules))
}

fn put_wanted<B: Buffer>(wanted: &Wanted, fields: &mut FieldWriter<'_, B>) {
    fields.put(&wanted.consumers);
    fields.put_unless(&wanted.durable, &false);
    fields.put_unless(&wanted.can_receive, &true);
    fields.put_optional((!wanted.selectors().is_empty()).then_some(&Many(wanted.selectors())));
    fields.put_optional((!wanted.copies.is_empty()).then_some(&Many(&wanted.copies)));
    fields.put_unless(&wanted.idle, &false);
    fields.put_optional((!wanted.paths.is_empty()).then_some(&Many(&wanted.paths)));
}

fn wanted(fields: &mut FieldReader<'_>) -> Result<Wanted, DecodeError> {
    let consumers = fields.optional()?.unwrap_or_default();
    let durable = fields.optional()?.unwrap_or_default();
    let can_receive = fields.optional()?.unwrap_or(true);
    let mut wanted = Wanted::of_queue(consumers, fields.optional::<List<Name>>()?.unwrap_or_default().0);
    (wanted.durable, wanted.can_receive) = (durable, can_receive);
    let mut wanted = wanted.with_copies(fields.optional::<List<Name>>()?.unwrap_or_default().0);
    wanted.idle = fields.optional()?.unwrap_or_default();
    wanted.paths =
        fields.optional::<List<Name>>()?.unwrap_or_default().0.into_iter().take(crate::MAX_PATHS).collect();
    Ok(wanted)
}
