//! Sources: what a receiving client asks for, as the engine understands it, and what it is told.

use crate::dynamic;
use crate::refusal::{amqp_error, invalid_field};
use bytes::{Bytes, BytesMut};
use postroad_amqp_codec::performative::{Attach, SenderSettleMode};
use postroad_amqp_codec::state::{DeliveryState, Outcome};
use postroad_amqp_codec::terminus::{
    Source, TerminusDurability, TerminusExpiryPolicy, distribution_mode, outcome,
};
use postroad_amqp_codec::{AmqpError, Encode, Fields, Symbol, Value};
use postroad_engine_api::{
    CloseMode, ConsumerSource, ConsumerSpec, Expiry, IfOther, Resolved, Settlement, Sharing, Sole,
};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::Names;
use postroad_model::settings::{ExpiryPolicy, MqiSettings, NamedObjectSettings, ObjectType, Start};

/// The descriptors of the selector filter (AM-9).
const SELECTOR: (u64, &str) = (0x0000_468C_0000_0004, "apache.org:selector-filter:string");
/// The descriptors of the no-local filter (AM-9).
const NO_LOCAL: (u64, &str) = (0x0000_468C_0000_0003, "apache.org:no-local-filter:list");

/// RabbitMQ's name for the link property `priority`.
pub(crate) const RABBITMQ_PRIORITY: &str = "rabbitmq:priority";

/// The largest default outcome, in bytes: what it carries is kept for as long as the link lives.
const MAX_DEFAULT_OUTCOME: usize = 1024;

/// The source that a client's attach asks for.
#[derive(Debug)]
pub(crate) struct Wanted {
    pub(crate) spec: ConsumerSpec,
    /// The answer if it gets it; the address of a dynamic source is filled in then.
    pub(crate) source: Source,
    pub(crate) default: Settlement,
    pub(crate) ends: Ends,
}

/// When a durable subscription begins to expire, besides that a closing detach ends it (AM-6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ends(ExpiryPolicy);

impl Ends {
    /// The peer detached the link, or we did.
    pub(crate) fn at_detach(self, closed: bool) -> CloseMode {
        match self.0 {
            _ if closed => CloseMode::Close,
            ExpiryPolicy::LinkDetach => CloseMode::Expire,
            _ => CloseMode::Detach,
        }
    }

    /// The session ended.
    pub(crate) fn at_end(self) -> CloseMode {
        match self.0 {
            ExpiryPolicy::LinkDetach | ExpiryPolicy::SessionEnd => CloseMode::Expire,
            ExpiryPolicy::ConnectionClose | ExpiryPolicy::Never => CloseMode::Detach,
        }
    }

    /// The connection closed.
    pub(crate) fn at_close(self) -> CloseMode {
        if self.0 == ExpiryPolicy::Never { CloseMode::Detach } else { CloseMode::Expire }
    }

    /// The meaning of a session's or a connection's end for a subscription whose link was detached before.
    pub(crate) fn lingers(self) -> bool {
        matches!(self.0, ExpiryPolicy::SessionEnd | ExpiryPolicy::ConnectionClose)
    }

    /// A detached link's subscription begins to expire with the session.
    pub(crate) fn with_session(self) -> bool {
        self.0 == ExpiryPolicy::SessionEnd
    }
}

/// The kind of address that the capabilities of a terminus name (ADR-6).
pub(crate) fn kind_of(capabilities: &[Symbol]) -> Option<Kind> {
    capabilities.iter().find_map(|capability| match capability.as_str() {
        "queue" | "temporary-queue" => Some(Kind::Queue),
        "topic" | "temporary-topic" => Some(Kind::Topic),
        _ => None,
    })
}

/// The capability of a terminus whose reply is to name the resolved address (AM-22).
pub(crate) const RESOLVE: &str = "postroad:resolve";

pub(crate) fn has_capability(capabilities: &[Symbol], name: &str) -> bool {
    capabilities.iter().any(|capability| capability.as_str() == name)
}

/// Whether a sender takes the outcome `rejected`. One that names no outcomes takes all.
pub(crate) fn knows_rejected(source: Option<&Source>) -> bool {
    source.is_none_or(|source| source.outcomes.is_empty() || source.outcomes.contains(&outcome::REJECTED))
}

/// How a subscription is shared, as the capabilities of its source or link say; never the name of the link (AM-4).
pub(crate) fn sharing(link: &str, capabilities: &[Symbol]) -> Option<Sharing> {
    let has = |word: &str| capabilities.iter().any(|capability| capability.as_str() == word);
    has("shared").then(|| Sharing { name: subscription_name(link).to_owned(), global: has("global") })
}

/// A subscription's name is its link's up to the first `|` (AM-4).
pub(crate) fn subscription_name(link: &str) -> &str {
    link.split('|').next().unwrap_or(link)
}

/// Reads the attach of a receiving client.
pub(crate) fn read(attach: &Attach, source: &Source, names: &Names) -> Result<Wanted, AmqpError> {
    let named = place(source, names)?;
    let filters = Filters::read(source.filter.as_ref())?;
    if named.selector.is_some() && filters.selector.is_some() {
        return Err(invalid_field("filter", "the source has two selectors: combine them with AND"));
    }
    let durable = durable_name(&attach.name, source, &named.source);
    let sharing = sharing(&attach.name, &source.capabilities);
    let expiry = match sharing {
        // One of its consumers does not decide for the others.
        Some(_) => Expiry::default(),
        None => Expiry { policy: expiry_policy(source.expiry_policy), timeout: source.timeout },
    };
    let is_queue = names_only_queues(&named.source);
    // A value that is no number only causes a warning.
    let of_rabbitmq = priority(attach.properties.as_ref(), RABBITMQ_PRIORITY).unwrap_or(None);
    let spec = ConsumerSpec {
        selector: named.selector.or(filters.selector),
        no_local: named.no_local || filters.no_local,
        // Copies of a queue's messages are no subscription.
        may_be_queue: source.distribution_mode.as_ref() != Some(&distribution_mode::COPY),
        // Durable subscriptions have this mode too.
        browse: source.distribution_mode.as_ref() == Some(&distribution_mode::COPY)
            && (is_queue || source.durable == TerminusDurability::None),
        must_exist: has_capability(&source.capabilities, "postroad:must-exist"),
        skips_retained: named.skips_retained || has_capability(&source.capabilities, "postroad:no-retained"),
        fails_if_paused: has_capability(&source.capabilities, "postroad:fail-if-paused"),
        sole: sole(attach.properties.as_ref())?,
        browse_after: browse_after(attach.properties.as_ref())?,
        presettled: attach.snd_settle_mode == SenderSettleMode::Settled,
        durable,
        if_other: if_other(attach.properties.as_ref())?,
        sharing,
        expiry,
        start: start(attach.properties.as_ref())?,
        priority: priority(attach.properties.as_ref(), "priority")?.or(of_rabbitmq).unwrap_or(named.priority),
        ..named
    };
    let mut reply = source.clone();
    reply.filter = Some(filters.honoured).filter(|filters| !filters.is_empty());
    reply.outcomes = outcomes(&source.outcomes);
    outlive(&mut reply, &spec);
    let ends = Ends(if spec.durable.is_some() { spec.expiry.policy } else { ExpiryPolicy::Never });
    let default = default_outcome(source)?;
    Ok(Wanted { spec, source: reply, default, ends })
}

/// The outcome of deliveries that the client settles without one.
fn default_outcome(source: &Source) -> Result<Settlement, AmqpError> {
    let Some(outcome) = source.default_outcome.clone() else { return Ok(Settlement::Released) };
    let default = settlement(&outcome.into());
    let size = match &default {
        Settlement::Rejected { reason } => reason.as_ref().map_or(0, String::len),
        Settlement::Modified { annotations, .. } => annotations.as_ref().map_or(0, Bytes::len),
        Settlement::Accepted | Settlement::Released => 0,
    };
    if size > MAX_DEFAULT_OUTCOME {
        let text = format!("the default outcome is {size} bytes; the maximum is {MAX_DEFAULT_OUTCOME}");
        return Err(invalid_field("default-outcome", &text));
    }
    Ok(default)
}

/// Fills in what only the engine knows.
pub(crate) fn resolve(source: &mut Source, resolved: Resolved) {
    let is_asked = resolved.is_queue && has_capability(&source.capabilities, RESOLVE);
    if source.dynamic || resolved.is_temporary || source.address.is_none() || is_asked {
        source.address = Some(resolved.address);
    }
}

/// The attach properties for a client that asks where its address leads (AM-22).
pub(crate) fn resolved_properties(capabilities: &[Symbol], resolved: &Resolved) -> Option<Fields> {
    let attributes = resolved.mqi.as_ref().filter(|_| has_capability(capabilities, RESOLVE))?;
    let mut properties = Fields::new();
    properties.insert(MqiSettings::PROPERTY, attributes.to_json());
    Some(properties)
}

fn place(source: &Source, names: &Names) -> Result<ConsumerSpec, AmqpError> {
    if source.dynamic {
        let properties = source.dynamic_node_properties.as_ref();
        let node = dynamic::read(&source.capabilities, properties)?;
        return Ok(ConsumerSpec::new(ConsumerSource::Temporary(node)));
    }
    let Some(address) = &source.address else {
        return Err(invalid_field("source", "the source has no address: specify a queue or topic"));
    };
    crate::names::consumer(names, address, kind_of(&source.capabilities)).map_err(|r| amqp_error(&r))
}

fn names_only_queues(place: &ConsumerSource) -> bool {
    match place {
        ConsumerSource::Address(address) => address.kind == Some(Kind::Queue),
        ConsumerSource::Composite(sources) => sources.iter().all(|it| it.address.kind == Some(Kind::Queue)),
        ConsumerSource::Temporary(_) => false,
    }
}

/// The name of the durable subscription that is asked for. On a queue, on a temporary one and on a native named object
/// a durable terminus asks for nothing that is not there anyway (AM-5, AM-17).
fn durable_name(link: &str, source: &Source, place: &ConsumerSource) -> Option<String> {
    let may_be_topic = |address: &Address| address.kind != Some(Kind::Queue) && address.object.is_none();
    let subscribes = match place {
        ConsumerSource::Address(address) => may_be_topic(address),
        ConsumerSource::Composite(sources) => sources.iter().any(|it| may_be_topic(&it.address)),
        ConsumerSource::Temporary(_) => false,
    };
    let durable = source.durable != TerminusDurability::None;
    (durable && subscribes).then(|| subscription_name(link).to_owned())
}

/// Writes into the reply what of the terminus survives.
fn outlive(reply: &mut Source, spec: &ConsumerSpec) {
    if let ConsumerSource::Temporary(queue) = &spec.source {
        reply.dynamic_node_properties = Some(dynamic::properties(queue.lifetime));
    }
    if spec.durable.is_some() {
        reply.expiry_policy = terminus_policy(spec.expiry.policy);
        reply.timeout = spec.expiry.timeout;
        return;
    }
    let native = matches!(&spec.source, ConsumerSource::Address(address) if address.object.is_some());
    reply.timeout = 0;
    if native {
        reply.expiry_policy = TerminusExpiryPolicy::Never;
    } else {
        // Nothing of it outlives its link; what it reads is defined apart from it.
        reply.durable = TerminusDurability::None;
        reply.expiry_policy = TerminusExpiryPolicy::LinkDetach;
    }
}

const fn expiry_policy(policy: TerminusExpiryPolicy) -> ExpiryPolicy {
    match policy {
        TerminusExpiryPolicy::LinkDetach => ExpiryPolicy::LinkDetach,
        TerminusExpiryPolicy::SessionEnd => ExpiryPolicy::SessionEnd,
        TerminusExpiryPolicy::ConnectionClose => ExpiryPolicy::ConnectionClose,
        TerminusExpiryPolicy::Never => ExpiryPolicy::Never,
    }
}

const fn terminus_policy(policy: ExpiryPolicy) -> TerminusExpiryPolicy {
    match policy {
        ExpiryPolicy::LinkDetach => TerminusExpiryPolicy::LinkDetach,
        ExpiryPolicy::SessionEnd => TerminusExpiryPolicy::SessionEnd,
        ExpiryPolicy::ConnectionClose => TerminusExpiryPolicy::ConnectionClose,
        ExpiryPolicy::Never => TerminusExpiryPolicy::Never,
    }
}

/// The filters of a source, recognised by their descriptors (AM-9).
#[derive(Debug, Default)]
struct Filters {
    selector: Option<String>,
    no_local: bool,
    /// Keys and values of those that are honoured, as the client wrote them.
    honoured: Fields,
}

impl Filters {
    fn read(fields: Option<&Fields>) -> Result<Self, AmqpError> {
        let mut filters = Self::default();
        for (key, value) in fields.into_iter().flat_map(Fields::iter) {
            let Value::Described(filter) = value else { continue };
            if filter.is(SELECTOR.0, SELECTOR.1) {
                let Value::String(text) = &filter.value else {
                    return Err(invalid_field("filter", "a selector filter must be a string"));
                };
                if filters.selector.is_some() {
                    return Err(invalid_field(
                        "filter",
                        "the source has two selectors: combine them with AND",
                    ));
                }
                filters.selector = Some(text.clone());
            } else if filter.is(NO_LOCAL.0, NO_LOCAL.1) {
                filters.no_local = true;
            } else {
                continue;
            }
            filters.honoured.0.push((key.clone(), value.clone()));
        }
        Ok(filters)
    }
}

/// Where a subscription begins, if its attach says so (AM-17, NO-10).
fn start(properties: Option<&Fields>) -> Result<Option<Start>, AmqpError> {
    let Some(value) = properties.and_then(|p| p.get("start-event-id")) else { return Ok(None) };
    match (value.as_u64(), value.as_str()) {
        (Some(0), _) => Ok(Some(Start::Oldest)),
        (Some(id), _) => Ok(Some(Start::At(id))),
        (None, Some("new")) => Ok(Some(Start::New)),
        _ => Err(invalid_field("start-event-id", "start-event-id must be a non-negative integer or \"new\"")),
    }
}

/// The treatment of a durable subscription that exists with another definition (AM-11).
fn if_other(properties: Option<&Fields>) -> Result<IfOther, AmqpError> {
    match properties.and_then(|p| p.get("other-definition")).map(Value::as_str) {
        None | Some(Some("redefine")) => Ok(IfOther::Redefine),
        Some(Some("keep")) => Ok(IfOther::Keep),
        Some(Some("refuse")) => Ok(IfOther::Refuse),
        Some(_) => Err(invalid_field(
            "other-definition",
            "the link property other-definition must be redefine, keep or refuse",
        )),
    }
}

/// When the consumer excludes those of other connections (AM-19).
fn sole(properties: Option<&Fields>) -> Result<Sole, AmqpError> {
    match properties.and_then(|p| p.get("postroad:sole-consumer")).map(Value::as_str) {
        None => Ok(Sole::Never),
        Some(Some("always")) => Ok(Sole::Always),
        Some(Some("if-exclusive")) => Ok(Sole::IfExclusive),
        Some(_) => Err(invalid_field("properties", "postroad:sole-consumer must be always or if-exclusive")),
    }
}

/// The cursor of a browser: a priority and an event id (AM-20).
fn browse_after(properties: Option<&Fields>) -> Result<Option<(u8, u64)>, AmqpError> {
    let Some(value) = properties.and_then(|p| p.get("postroad:browse-after")) else { return Ok(None) };
    let cursor = || match value {
        Value::List(pair) if pair.len() == 2 => Some((pair[0].as_u64()?.try_into().ok()?, pair[1].as_u64()?)),
        _ => None,
    };
    let invalid =
        || invalid_field("properties", "postroad:browse-after must be a list of a priority and an event id");
    cursor().map(Some).ok_or_else(invalid)
}

/// The consumer's priority (AM-17).
pub(crate) fn priority(properties: Option<&Fields>, name: &str) -> Result<Option<i32>, AmqpError> {
    let Some(value) = properties.and_then(|p| p.get(name)) else { return Ok(None) };
    let number = value.as_i64().and_then(|number| i32::try_from(number).ok());
    number.map(Some).ok_or_else(|| invalid_field("priority", "priority must be a 32-bit integer"))
}

/// The outcomes that we know of those that the client wants, all four if it names none.
fn outcomes(wanted: &[Symbol]) -> Vec<Symbol> {
    let known = [outcome::ACCEPTED, outcome::REJECTED, outcome::RELEASED, outcome::MODIFIED];
    if wanted.is_empty() {
        return known.to_vec();
    }
    wanted.iter().filter(|symbol| known.contains(symbol)).cloned().collect()
}

/// The source of a durable subscription that was looked up (AM-7).
pub(crate) fn of_subscription(address: String, settings: &NamedObjectSettings, global: bool) -> Source {
    let shared = settings.object_type == ObjectType::Shared;
    let words = [(true, "topic"), (shared, "shared"), (global, "global")];
    let capabilities = words.into_iter().filter(|(has, _)| *has);
    let capabilities = capabilities.map(|(_, word)| Symbol::from_static(word)).collect();
    let mut filter = Fields::new();
    if let Some(selector) = &settings.selector {
        filter.insert("jms-selector", Value::described(SELECTOR.0, selector.as_str()));
    }
    if settings.no_local {
        filter.insert("no-local", Value::described(NO_LOCAL.0, Value::List(Vec::new())));
    }
    // The store of a subscription with a filter is internal.
    let topics = settings.topics.as_ref().map(|topics| topics.filter.clone()).filter(|it| !it.is_empty());
    Source {
        address: Some(topics.unwrap_or(address)),
        durable: TerminusDurability::UnsettledState,
        expiry_policy: terminus_policy(settings.expiry_policy),
        timeout: settings.expiry_timeout,
        distribution_mode: Some(distribution_mode::COPY),
        filter: Some(filter).filter(|filter| !filter.is_empty()),
        outcomes: outcomes(&[]),
        capabilities,
        ..Source::default()
    }
}

/// The outcome that a delivery state is; what is none counts as released.
pub(crate) fn settlement(state: &DeliveryState) -> Settlement {
    match state {
        DeliveryState::Accepted => Settlement::Accepted,
        DeliveryState::Rejected { error } => Settlement::Rejected { reason: error.as_ref().map(reason) },
        DeliveryState::Modified { delivery_failed, undeliverable_here, message_annotations } => {
            Settlement::Modified {
                failed: *delivery_failed,
                undeliverable_here: *undeliverable_here,
                annotations: message_annotations.as_ref().filter(|map| !map.is_empty()).map(encoded),
            }
        }
        _ => Settlement::Released,
    }
}

/// The delivery state that says an outcome.
pub(crate) fn state(outcome: &Settlement) -> DeliveryState {
    match *outcome {
        Settlement::Accepted => DeliveryState::Accepted,
        Settlement::Released => DeliveryState::Released,
        Settlement::Modified { failed, undeliverable_here, .. } => DeliveryState::from(Outcome::Modified {
            delivery_failed: failed,
            undeliverable_here,
            message_annotations: None,
        }),
        Settlement::Rejected { .. } => DeliveryState::Rejected { error: None },
    }
}

fn encoded(annotations: &Fields) -> Bytes {
    let mut bytes = BytesMut::new();
    annotations.encode(&mut bytes);
    bytes.freeze()
}

/// Bytes of a reason that go to the engine. It keeps fewer, and a default outcome must be shorter.
const MAX_REASON: usize = MAX_DEFAULT_OUTCOME + 4;

/// The reason of a client that rejects, in its words or by its condition.
fn reason(error: &AmqpError) -> String {
    let text = match error.description.as_deref() {
        Some(text) if !text.is_empty() => text,
        _ => error.condition.as_str(),
    };
    text[..text.floor_char_boundary(MAX_REASON)].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_outcome_is_small() {
        for (len, taken) in [(1024, true), (1025, false)] {
            let error = AmqpError::new(Symbol::from_static("amqp:not-allowed"), "x".repeat(len));
            let default_outcome = Some(Outcome::Rejected { error: Some(error) });
            let address = Some(String::from("q"));
            let source = Source { address, default_outcome, ..Source::default() };
            assert_eq!(read(&Attach::default(), &source, &Names::default()).is_ok(), taken, "{len} bytes");
        }
        let mut annotations = Fields::new();
        annotations.insert("note", "x".repeat(2_000));
        let default_outcome = Some(Outcome::Modified {
            delivery_failed: true,
            undeliverable_here: false,
            message_annotations: Some(annotations),
        });
        let source = Source { address: Some(String::from("q")), default_outcome, ..Source::default() };
        assert!(read(&Attach::default(), &source, &Names::default()).is_err());
    }
}
