//! The dialect of a listener, and the names of ActiveMQ and Artemis (DIA-1 to DIA-7, DIA-9).

use crate::address::{Address, Kind, unescape};
use crate::name::{MAX_NAME_BYTES, is_in_queue_names, shorten};
use crate::refusal::{Code, Refusal};
use crate::url::{Parameter, parameters};
use percent_encoding::percent_encode_byte;
use postroad_topics::{DOTTED, has_wildcards};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The prefix of ActiveMQ's advisory topics.
pub const ADVISORY: &str = "ActiveMQ.Advisory.";
/// ActiveMQ's name for the dead-letter queue.
pub const DEAD_LETTERS: &str = "ActiveMQ.DLQ";
/// The prefix of a temporary destination's name.
pub const TEMPORARY: &str = "$tmp.";
/// The prefixes with `$` that clients use for the broker's own destinations.
const RESERVED: [&str; 3] = [TEMPORARY, "$SYS/", "$postroad"];
/// The stored form of a leading `$`.
const ESCAPED_DOLLAR: &str = "%24";
/// The stored form of `@` in the name of a queue.
pub const ESCAPED_AT: &str = "%40";
/// The stored form of `::` in the name of a queue.
const ESCAPED_COLONS: &str = "%3A%3A";
/// Destinations in a composite one.
pub const MAX_PARTS: usize = 100;
/// The log's line for a name that [`Names::misses_dialect`].
pub const MISSING: &str = "a client uses a name that is special in ActiveMQ or Artemis, but not on this listener: set dialect = \
     \"activemq\" on the listener";

/// The way in which the clients of a listener write the names of queues and topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dialect {
    /// Postroad's own addresses.
    #[default]
    Postroad,
    /// The names of ActiveMQ and Artemis.
    ActiveMq,
}

/// Whether a name has ActiveMQ's wildcards.
#[must_use]
pub fn is_pattern(name: &str) -> bool {
    name.split('.').any(|level| matches!(level, "*" | ">"))
}

/// The topic whose publications the queue `Consumer.NAME.VirtualTopic.TOPIC` gets (OW-14).
#[must_use]
pub fn virtual_topic(queue: &str) -> Option<&str> {
    let (_, topic) = queue.strip_prefix("Consumer.")?.split_once('.')?;
    topic.starts_with("VirtualTopic.").then_some(topic)
}

/// Whether the stored name of a queue determines that it gets this topic, so that its consumer had no choice.
#[must_use]
pub fn is_queue_of_topic(queue: &str, topic: &str) -> bool {
    virtual_topic(queue).is_some_and(|named| named == escaped(topic, is_in_queue_names))
        && !has_wildcards(topic)
}

/// The topic or topic filter for the part of a queue's name behind the prefix of a virtual topic.
#[must_use]
pub fn topics_of_name(name: &str) -> String {
    if is_pattern(name) { format!("{DOTTED}{}", escaped_topic(name)) } else { escaped_topic(name) }
}

/// The stored name of the queue that has a stored prefix, and then a topic or a pattern of topics as a client writes it.
#[must_use]
pub fn queue_of_prefix(prefix: &str, topic: &str) -> String {
    format!("{prefix}{}", escaped_queue(topic))
}

/// The names between the commas of a composite destination, each once.
///
/// # Errors
/// `BAD_ADDRESS` for none, or more than [`MAX_PARTS`].
pub fn split(whole: &str) -> Result<Vec<&str>, Refusal> {
    let mut names = Vec::new();
    for name in whole.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        if names.len() <= MAX_PARTS && !names.contains(&name) {
            names.push(name);
        }
    }
    if (1..=MAX_PARTS).contains(&names.len()) {
        return Ok(names);
    }
    Err(refusal(Code::BadAddress, whole, &format!("must list 1 to {MAX_PARTS} destinations")))
}

/// Limits the memory that the copies of a message for a composite destination take together.
///
/// # Errors
/// `MSG_TOO_BIG` if `copies` messages of `bytes` exceed `limit`, which is `max_message_size`.
pub fn check_copies(bytes: usize, copies: usize, limit: u64) -> Result<(), Refusal> {
    let total = (bytes as u64).saturating_mul(copies as u64);
    if total <= limit {
        return Ok(());
    }
    let text = format!(
        "the copies for a composite destination total {total} bytes, which exceeds max_message_size: send to each destination \
         separately"
    );
    Err(Refusal::new(Code::MsgTooBig, "message", text))
}

/// The stored form of a queue name with wildcards.
#[must_use]
pub fn queue_pattern(pattern: &str) -> String {
    escaped(pattern, |c| is_in_queue_names(c) || matches!(c, '*' | '>')).replace("::", ESCAPED_COLONS)
}

/// The stored form of a topic with dotted wildcards, without [`DOTTED`].
#[must_use]
pub fn topic_pattern(pattern: &str) -> String {
    if has_wildcards(pattern) { pattern.to_owned() } else { escaped_topic(pattern) }
}

/// The stored form of the destination in an advisory topic, which may have wildcards.
#[must_use]
pub fn watched_pattern(pattern: &str, is_topic: bool) -> String {
    let escaped = Names::new(Dialect::ActiveMq, &DEAD_LETTERS.into()).with_escaped_ends(pattern, None);
    let pattern = escaped.as_deref().filter(|_| pattern.starts_with('$')).unwrap_or(pattern);
    if is_topic { topic_pattern(pattern) } else { queue_pattern(pattern) }
}

/// A stored queue name as a client of ActiveMQ writes it. The escapes stay if the name would not read back without them.
#[must_use]
pub fn queue_as_written(queue: &str) -> String {
    let written = unescape(queue);
    let is_plain = !written.contains(['@', '?']) && !is_pattern(&written);
    if is_plain && escaped_queue(&unescape(&written)) == queue { written } else { queue.to_owned() }
}

/// The name of a stored queue or queue pattern at a linked ActiveMQ broker, where `@` is an ordinary character.
/// The escapes stay if ActiveMQ would read the name as a list, as options or as a further wildcard.
#[must_use]
pub fn queue_at_activemq(queue: &str) -> String {
    let written = unescape(queue);
    let stored = if is_pattern(queue) { queue_pattern(&written) } else { escaped_queue(&written) };
    let is_same = stored == queue && is_pattern(&written) == is_pattern(queue);
    if is_same && !written.contains([',', '?']) && written.trim() == written {
        written
    } else {
        queue.to_owned()
    }
}

/// A topic as a client of the dialect has written it.
#[must_use]
pub fn topic_as_written(topic: &str) -> String {
    topic.replace("%2B", "+").replace("%23", "#")
}

/// A stored name as ActiveMQ's clients write it (DIA-7, DIA-9).
#[must_use]
pub fn as_written(stored: &str, is_topic: bool) -> String {
    if !stored.contains('%') || stored.starts_with(TEMPORARY) {
        return stored.to_owned();
    }
    let (dollar, rest) = stored.strip_prefix(ESCAPED_DOLLAR).map_or(("", stored), |rest| ("$", rest));
    let name = if is_topic {
        topic_as_written(rest)
    } else {
        rest.split(ESCAPED_AT).map(queue_as_written).collect::<Vec<_>>().join("@")
    };
    format!("{dollar}{name}")
}

/// The stored name of the local queue that an address means if its `@` names no broker (DIA-9).
#[must_use]
pub fn literal_queue(address: &Address) -> Option<String> {
    let suffix = address.broker.as_deref().filter(|_| address.options.literal)?;
    Some(format!("{}{ESCAPED_AT}{}", address.name, escaped_queue(suffix)))
}

/// The names of one connection.
#[derive(Clone, Debug, Default)]
pub struct Names {
    /// The queue that [`DEAD_LETTERS`] means; `None` in Postroad's own dialect.
    dead_letters: Option<Arc<str>>,
    /// The log has said that the client seems to need the dialect.
    is_reported: bool,
}

/// The place of a consumer, or one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// A queue, a topic or a filter of topics.
    pub address: Address,
    /// The topic that is to fill the queue.
    pub virtual_topic: Option<String>,
    /// The address has wildcards, and means all queues that match.
    pub is_queue_pattern: bool,
    /// The other reading of a queue name with `::`. A consumer takes from this named object if it exists.
    pub named_object: Option<Box<Address>>,
}

impl Source {
    /// Whether it is a topic that a dotted wildcard among `others` matches. A consumer leaves it out, so that it gets each
    /// publication once.
    #[must_use]
    pub fn is_covered_by(&self, others: &[Self]) -> bool {
        let Address { kind, name, .. } = &self.address;
        let mut filters = others.iter().map(|it| &it.address.name).filter(|it| it.starts_with(DOTTED));
        *kind == Some(Kind::Topic)
            && !has_wildcards(name)
            && filters.any(|filter| postroad_topics::matches(filter, name))
    }

    /// The address for a send to this destination, which the client wrote as `text`.
    ///
    /// # Errors
    /// `NOT_SUPPORTED` for wildcards.
    pub fn into_target(mut self, text: &str) -> Result<Address, Refusal> {
        if self.is_queue_pattern || self.address.name.starts_with(DOTTED) {
            let why = "contains wildcards, which only consumers can use: list the destinations, separated by commas";
            return Err(refusal(Code::NotSupported, text, why));
        }
        // No topic can have the wildcards of MQTT, so a sender means the characters.
        let Address { kind, name, .. } = &mut self.address;
        if *kind == Some(Kind::Topic) && !name.starts_with('$') && has_wildcards(name) {
            *name = escaped_topic(name);
        }
        Ok(self.address)
    }
}

impl From<Address> for Source {
    fn from(address: Address) -> Self {
        Self { address, virtual_topic: None, is_queue_pattern: false, named_object: None }
    }
}

/// ActiveMQ's destination options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerOptions {
    /// `consumer.exclusive`.
    pub exclusive: bool,
    /// `consumer.noLocal`.
    pub no_local: bool,
    /// `consumer.retroactive=false`.
    pub skips_retained: bool,
    /// `consumer.retroactive=true`.
    pub is_retroactive: bool,
    /// `consumer.priority`.
    pub priority: Option<i32>,
    /// `consumer.prefetchSize`.
    pub prefetch: Option<u64>,
    /// `consumer.selector`.
    pub selector: Option<String>,
}

impl Names {
    /// The names of a listener's client. `dead_letters` is the queue that [`DEAD_LETTERS`] means.
    #[must_use]
    pub fn new(dialect: Dialect, dead_letters: &Arc<str>) -> Self {
        let dead_letters = (dialect == Dialect::ActiveMq).then(|| Arc::clone(dead_letters));
        Self { dead_letters, ..Self::default() }
    }

    /// Whether a name is an address in Postroad's own syntax, which needs no translation.
    fn is_native(&self, name: &str) -> bool {
        let is_reserved =
            || RESERVED.iter().any(|prefix| name.starts_with(prefix)) || name.starts_with("$share/");
        (name.starts_with('$') && (!self.is_activemq() || is_reserved()))
            || ["channel://", "topic-object://", "queue:///"].iter().any(|prefix| name.starts_with(prefix))
    }

    /// Escapes the characters at both ends of a name that an address would not keep.
    fn with_escaped_ends(&self, name: &str, kind: Option<Kind>) -> Option<String> {
        if !self.is_activemq() || self.is_native(name) {
            return None;
        }
        let lacks_part = kind != Some(Kind::Topic) && (name.starts_with('@') || name.ends_with('@'));
        match name.strip_prefix('$') {
            Some(rest) => Some(format!("{ESCAPED_DOLLAR}{rest}")),
            None => lacks_part.then(|| name.replace('@', ESCAPED_AT)),
        }
    }

    /// Whether the client writes the names of ActiveMQ and Artemis.
    #[must_use]
    pub const fn is_activemq(&self) -> bool {
        self.dead_letters.is_some()
    }

    /// True for the connection's first name that has a meaning in ActiveMQ or Artemis which it lacks on this listener.
    pub fn misses_dialect(&mut self, text: &str) -> bool {
        if self.is_reported || self.is_activemq() {
            return false;
        }
        let name = kind_and_name(text, None).1;
        self.is_reported = name.contains(',')
            || text.starts_with("/queue/")
            || text.starts_with("/topic/")
            || is_pattern(name)
            || name.ends_with(".#")
            || name.contains("?consumer.")
            || name.starts_with("ActiveMQ.")
            || name.starts_with("VirtualTopic.")
            || virtual_topic(name).is_some()
            || name.split_once("::").is_some_and(|(address, queue)| address == queue);
        self.is_reported
    }

    /// The addresses to which a client of the dialect sends. `kind` is what its protocol says.
    ///
    /// # Errors
    /// `BAD_ADDRESS`, or `NOT_SUPPORTED` for wildcards and advisory topics.
    pub fn targets(&self, text: &str, kind: Option<Kind>) -> Result<Vec<Address>, Refusal> {
        // A sender can't mean a topic filter, so `a/+/b` without a prefix is a queue (DIA-12).
        let is_queue = self.is_activemq() && has_wildcards(text);
        let (sources, _) = self.read(text, kind.or(is_queue.then_some(Kind::Queue)))?;
        sources.into_iter().map(|source| source.into_target(text)).collect()
    }

    /// The places from which a client of the dialect receives. A topic is left out if one of the wildcards has it, too.
    ///
    /// # Errors
    /// `BAD_ADDRESS`, or `NOT_SUPPORTED` for advisory topics and for wildcards that this broker lacks.
    pub fn sources(&self, text: &str, kind: Option<Kind>) -> Result<(Vec<Source>, ConsumerOptions), Refusal> {
        let (all, options) = self.read(text, kind)?;
        Ok((all.iter().filter(|source| !source.is_covered_by(&all)).cloned().collect(), options))
    }

    fn read(&self, text: &str, kind: Option<Kind>) -> Result<(Vec<Source>, ConsumerOptions), Refusal> {
        let (names, options, others) = match text.split_once('?') {
            Some((names, query)) => read_options(text, query).map(|(ours, others)| (names, ours, others))?,
            None => (text, ConsumerOptions::default(), String::new()),
        };
        let (kind, mut sources) = (kind_and_name(names, kind).0, Vec::new());
        for name in split(names)? {
            // A topic's address has no options, so they would become part of its name.
            let is_cut = self.is_activemq() && kind_and_name(name, kind).0 == Some(Kind::Topic);
            let source = self.source(&[name, if is_cut { "" } else { &others }].concat(), kind)?;
            if !sources.contains(&source) {
                sources.push(source);
            }
        }
        Ok((sources, options))
    }

    /// Reads one name over STOMP or AMQP, where clients also write prefixes, and the `::` and `#` of Artemis.
    fn source(&self, text: &str, kind: Option<Kind>) -> Result<Source, Refusal> {
        let (kind, name) = kind_and_name(text, kind);
        if self.is_native(name) {
            return Address::parse(name, kind).map(Source::from);
        }
        if name.starts_with(ADVISORY) {
            let why = "is not a supported advisory topic: subscribe without a selector to Connection, Queue, Topic, \
                       TempQueue, TempTopic, or a topic under Consumer, Producer, MessageDLQd or Expired";
            return Err(refusal(Code::NotSupported, name, why));
        }
        if let Some((address, queue)) = name.split_once("::") {
            let mut source = self.queue(Address::parse(queue, Some(Kind::Queue))?);
            if address != queue || kind == Some(Kind::Topic) {
                source.virtual_topic = Some(topics(&topic_of_artemis(address)?));
            }
            return Ok(source);
        }
        let has_any = name.split('.').any(|level| level == "#");
        if kind == Some(Kind::Topic) || (kind.is_none() && (has_any || has_wildcards(name))) {
            return self.destination(&topic_of_artemis(name)?, Some(Kind::Topic));
        }
        let name = without_artemis_wildcard(name)?;
        if is_pattern(&name) && virtual_topic(&name).is_some_and(|topic| !is_pattern(topic)) {
            return Err(no_wildcards(&name));
        }
        self.destination(&name, kind)
    }

    /// Reads one name as ActiveMQ does. OpenWire has the kind and the options apart from the name, so it begins here.
    ///
    /// # Errors
    /// `BAD_ADDRESS`, or `NOT_SUPPORTED` for wildcards that this broker lacks.
    pub fn destination(&self, name: &str, kind: Option<Kind>) -> Result<Source, Refusal> {
        if let Some(escaped) = self.with_escaped_ends(name, kind) {
            return self.destination(&escaped, kind);
        }
        if !is_pattern(name) && self.is_native(name) {
            return Address::parse(name, kind).map(Source::from);
        }
        if kind == Some(Kind::Topic) {
            return Address::parse(&topics(name), kind).map(Source::from);
        }
        if !is_pattern(name) {
            return Address::parse(name, kind).map(|address| self.queue(address));
        }
        if name.len() > MAX_NAME_BYTES || name.contains(['@', '?']) {
            return Err(no_wildcards(name));
        }
        let address = Address { kind: Some(Kind::Queue), name: queue_pattern(name), ..Address::default() };
        Ok(Source { is_queue_pattern: true, ..address.into() })
    }

    fn queue(&self, mut address: Address) -> Source {
        if address.kind == Some(Kind::Topic) {
            return address.into();
        }
        let named_object = address.object.is_some().then(|| Box::new(address.clone()));
        if let Some(object) = address.object.take() {
            address.name = format!("{}::{object}", address.name);
        }
        let is_here = address.broker.is_none();
        address.options.literal = !is_here && self.is_activemq();
        let topic = virtual_topic(&address.name).filter(|_| is_here).map(escaped_topic);
        address.name = match &self.dead_letters {
            Some(queue) if is_here && address.name == DEAD_LETTERS => queue.to_string(),
            _ => match address.name.strip_prefix('$').filter(|_| self.is_activemq()) {
                Some(rest) => format!("{ESCAPED_DOLLAR}{}", escaped_queue(rest)),
                None => escaped_queue(&address.name),
            },
        };
        if topic.is_some() || self.is_activemq() {
            address.kind.get_or_insert(Kind::Queue);
        }
        Source { virtual_topic: topic, named_object, ..address.into() }
    }
}

fn no_wildcards(name: &str) -> Refusal {
    refusal(Code::NotSupported, name, "can't contain wildcards: list the queues, separated by commas")
}

/// Takes the prefix off that names a kind.
#[must_use]
pub fn kind_and_name(text: &str, kind: Option<Kind>) -> (Option<Kind>, &str) {
    let prefixes = [
        ("queue://", Kind::Queue),
        ("topic://", Kind::Topic),
        ("/queue/", Kind::Queue),
        ("/topic/", Kind::Topic),
    ];
    let found =
        prefixes.into_iter().find_map(|(prefix, kind)| Some((Some(kind), text.strip_prefix(prefix)?)));
    found.filter(|_| !text.starts_with("queue:///")).unwrap_or((kind, text))
}

/// Replaces the final `#` of Artemis by ActiveMQ's `>`.
fn without_artemis_wildcard(name: &str) -> Result<String, Refusal> {
    let name = match name.strip_suffix('#').filter(|head| head.is_empty() || head.ends_with('.')) {
        Some(head) => format!("{head}>"),
        None => name.to_owned(),
    };
    if name.split('.').any(|level| level == "#") {
        let why = "has # before its last level: use * for each level, or # at the end";
        return Err(refusal(Code::NotSupported, &name, why));
    }
    Ok(name)
}

/// The same for a topic, unless it has wildcards between slashes.
fn topic_of_artemis(name: &str) -> Result<String, Refusal> {
    if has_wildcards(name) { Ok(name.to_owned()) } else { without_artemis_wildcard(name) }
}

/// The topic or filter for a name. Wildcards between slashes keep their meaning.
fn topics(name: &str) -> String {
    if !has_wildcards(name) {
        return topics_of_name(name);
    }
    let level = |level: &str| if has_wildcards(level) { level.to_owned() } else { escaped_topic(level) };
    name.split('/').map(level).collect::<Vec<_>>().join("/")
}

/// The stored name of one queue (DIA-7). Wildcards are escaped, too.
#[must_use]
pub fn escaped_queue(name: &str) -> String {
    let name = escaped(name, is_in_queue_names);
    if name.contains("::") { name.replace("::", ESCAPED_COLONS) } else { name }
}

fn escaped_topic(name: &str) -> String {
    escaped(name, |c| !matches!(c, '+' | '#'))
}

/// The name with `%HH` for each byte of a character that is not allowed.
pub fn escaped(name: &str, is_allowed: impl Fn(char) -> bool) -> String {
    let mut text = String::with_capacity(name.len());
    for c in name.chars() {
        if is_allowed(c) {
            text.push(c);
        } else {
            text.extend(c.encode_utf8(&mut [0; 4]).bytes().map(percent_encode_byte));
        }
    }
    text
}

/// The options of a consumer, and the rest of the query with its `?`.
fn read_options(whole: &str, query: &str) -> Result<(ConsumerOptions, String), Refusal> {
    let (mut options, mut others) = (ConsumerOptions::default(), String::new());
    for Parameter { text: pair, name: key, value } in parameters(query) {
        let bad = |what| refusal(Code::BadAddress, whole, &format!("is invalid: {} {what}", shorten(key)));
        let flag = || value.to_ascii_lowercase().parse::<bool>().map_err(|_| bad("must be true or false"));
        let no_number = |_| bad("must be a whole number");
        match key {
            "consumer.exclusive" | "exclusive" => options.exclusive = flag()?,
            "consumer.noLocal" => options.no_local = flag()?,
            "consumer.priority" | "consumer-priority" => {
                options.priority = Some(value.parse().map_err(no_number)?);
            }
            "consumer.prefetchSize" => options.prefetch = Some(value.parse().map_err(no_number)?),
            "consumer.selector" => {
                options.selector = Some(unescape(&value.replace('+', " ")));
            }
            "consumer.retroactive" => {
                options.is_retroactive = flag()?;
                options.skips_retained = !options.is_retroactive;
            }
            "consumer.dispatchAsync" => _ = flag()?,
            "consumer.maximumPendingMessageLimit" if matches!(value, "0" | "-1") => {}
            _ if key.starts_with("consumer.") => return Err(bad("is not supported: remove it")),
            _ => others = format!("{others}{}{pair}", if others.is_empty() { '?' } else { '&' }),
        }
    }
    Ok((options, others))
}

fn refusal(code: Code, name: &str, why: &str) -> Refusal {
    Refusal::new(code, shorten(name), format!("'{}' {why}", shorten(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(text: &str, kind: Option<Kind>) -> Result<Vec<String>, Code> {
        let names = Names::new(Dialect::ActiveMq, &"DLQ".into());
        let shown = |it: Source| match (it.virtual_topic, it.is_queue_pattern) {
            (Some(topic), _) => format!("{} from {topic}", it.address),
            (None, true) => format!("all {}", it.address.name),
            (None, false) => it.address.to_string(),
        };
        let (sources, _) = names.sources(text, kind).map_err(|refusal| refusal.code)?;
        Ok(sources.into_iter().map(shown).collect())
    }

    #[test]
    fn names_of_activemq_and_artemis_become_addresses() {
        let (queue, topic) = (Some(Kind::Queue), Some(Kind::Topic));
        for (text, kind, expected) in [
            ("a, b,/topic/c,queue://a", queue, &["queue:///a", "queue:///b", "topic://c"][..]),
            ("topic://a.*,a.b,c", None, &["topic://+/$dots/a.*", "topic://c"]),
            ("a.#", None, &["topic://+/$dots/a.>"]),
            ("a.#", queue, &["all a.>"]),
            ("a/+/b", topic, &["topic://a/+/b"]),
            ("sms.+49", topic, &["topic://sms.%2B49"]),
            ("a b|c%40d", queue, &["queue:///a%2520b%257Cc%2540d"]),
            (
                "a@site?consumer.exclusive=true&priority=3",
                queue,
                &["queue:///a@site?priority=3&literal=true"],
            ),
            ("a::a", None, &["queue:///a"]),
            ("t::q", queue, &["queue:///q from t"]),
            ("channel://c::o", None, &["channel://c::o"]),
            ("Consumer.A.VirtualTopic.X", None, &["queue:///Consumer.A.VirtualTopic.X from VirtualTopic.X"]),
            ("ActiveMQ.DLQ", queue, &["queue:///DLQ"]),
        ] {
            assert_eq!(sources(text, kind).unwrap(), expected, "{text}");
        }
        for (text, code) in [
            ("a.#.b", Code::NotSupported),
            ("ActiveMQ.Advisory.Queue", Code::NotSupported),
            ("Consumer.*.VirtualTopic.X", Code::NotSupported),
            (" , ", Code::BadAddress),
            ("a::", Code::BadAddress),
            ("a?consumer.priority=high", Code::BadAddress),
            ("a?consumer.maximumPendingMessageLimit=5", Code::BadAddress),
        ] {
            assert_eq!(sources(text, queue), Err(code), "{text}");
        }
    }

    #[test]
    fn names_over_openwire_have_no_syntax_of_artemis() {
        let names = Names::new(Dialect::ActiveMq, &"DLQ".into());
        for (name, kind, stored) in [
            ("my queue", Kind::Queue, "my%20queue"),
            ("a.#", Kind::Queue, "a.%23"),
            ("/queue/a", Kind::Queue, "/queue/a"),
            ("A::B", Kind::Queue, "A%3A%3AB"),
            ("Consumer.*.VirtualTopic.X", Kind::Queue, "Consumer.*.VirtualTopic.X"),
            ("sms.+49", Kind::Topic, "sms.%2B49"),
            ("up/+", Kind::Topic, "up/+"),
            ("a.>", Kind::Topic, "+/$dots/a.>"),
        ] {
            assert_eq!(names.destination(name, Some(kind)).unwrap().address.name, stored);
        }
        let object = names.destination("A::B", Some(Kind::Queue)).unwrap().named_object.unwrap();
        assert_eq!((&*object.name, object.object.as_deref()), ("A", Some("B")));
    }

    #[test]
    fn literal_names_read_back_as_they_were_written() {
        let names = Names::new(Dialect::ActiveMq, &"DLQ".into());
        for (name, kind, stored) in [
            ("a b@example.com", Kind::Queue, "a%20b%40example.com"),
            ("a@b@c d", Kind::Queue, "a%40b%40c%20d"),
            ("a@", Kind::Queue, "a%40"),
            ("@a", Kind::Queue, "%40a"),
            ("$sys", Kind::Queue, "%24sys"),
            ("$a@b", Kind::Queue, "%24a%40b"),
            ("$tmp.x", Kind::Queue, "$tmp.x"),
            ("$sys", Kind::Topic, "%24sys"),
            ("a@b", Kind::Topic, "a@b"),
            ("C++/+", Kind::Topic, "C%2B%2B/%2B"),
            ("a/#", Kind::Topic, "a/%23"),
        ] {
            let address = names.destination(name, Some(kind)).unwrap().into_target(name).unwrap();
            assert_eq!(Address::parse(&address.to_string(), None).unwrap(), address);
            assert_eq!(literal_queue(&address).unwrap_or(address.name), stored);
            assert_eq!(as_written(stored, kind == Kind::Topic), name);
        }
        assert_eq!(names.destination("%24sys", Some(Kind::Queue)).unwrap().address.name, "%24sys");
        assert_eq!(names.destination("C++/+", Some(Kind::Topic)).unwrap().address.name, "C%2B%2B/+");
        assert_eq!(names.destination("$sys.>", Some(Kind::Queue)).unwrap().address.name, "%24sys.>");
    }

    #[test]
    fn a_stored_queue_name_is_shown_as_it_reads_back() {
        for (stored, written) in [
            ("my%20queue", "my queue"),
            ("A%3A%3AB", "A::B"),
            ("100%", "100%"),
            ("a%40b", "a%40b"),
            ("a.%2A", "a.%2A"),
            ("a%41", "a%41"),
        ] {
            assert_eq!(queue_as_written(stored), written);
        }
    }
}
