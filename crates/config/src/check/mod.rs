//! Checks of a file as a whole: names are unique and lead somewhere, joins can work, no listener is open to the world
//! by accident.

mod interest;
mod joins;
mod literals;
mod names;
mod reach;
mod resolution;
mod security;
mod stores;

pub(crate) use literals::literals;

use crate::diagnostic::Sink;
use crate::load::Options;
use crate::read::Draft;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{LinkSettings, Noun, PolicyTarget};
use postroad_model::fields::merge_held;
use postroad_model::inherit::Policies;
use postroad_model::name::normalise_channel_name;
use postroad_model::pattern::BrokerPatterns;
use postroad_model::refusal::Code;
use std::collections::BTreeSet;

/// Checks a whole file.
pub(crate) fn draft(draft: &Draft, options: &Options, sink: &Sink<'_>) {
    let directory = Directory::new(draft);
    names::check(draft, sink);
    stores::check(draft, &directory, sink);
    let edges = joins::check(draft, &directory, options.stores_elsewhere, sink);
    reach::check(&edges, sink);
    security::check(draft, options.allow_open_remote, sink);
    resolution::check(draft, sink);
    links(draft, sink);
    interest::check(draft, &directory, sink);
}

/// Warns about the patterns in a link's `exclude` that are probably misspelled, and refuses a TLS policy that `[tls]` makes impossible.
fn links(draft: &Draft, sink: &Sink<'_>) {
    for link in draft.others.iter().filter(|it| it.value.written.noun == Noun::Link) {
        // The reader has reported settings that are not valid.
        let Ok(settings) = merge_held(&LinkSettings::default(), link.value.written.settings.clone()) else {
            continue;
        };
        for warning in settings.exclude_warnings() {
            sink.warn(Code::BadValue, link.places.of("exclude"), warning, "");
        }
        security::tls_conflict(draft, &settings.tls_policy(), &link.places, sink);
    }
}

/// A store that a name leads to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Store {
    Channel(String),
    Queue(String),
}

impl Store {
    fn name(&self) -> &str {
        match self {
            Self::Channel(name) | Self::Queue(name) => name,
        }
    }

    /// "channel" or "queue".
    fn kind(&self) -> &'static str {
        match self {
            Self::Channel(_) => "channel",
            Self::Queue(_) => "queue",
        }
    }
}

/// The thing that a reference leads to.
enum Found {
    /// A store that the file defines, or the broker's own dead-letter queue.
    Here(Store),
    /// Nothing here, but first use would make it.
    MadeByUse(Store),
    /// Nothing.
    Nowhere,
    /// A store at another broker.
    Elsewhere(String),
    /// The text is no address.
    Malformed(String),
}

/// The stores that the file defines.
struct Directory<'d> {
    channels: BTreeSet<&'d str>,
    queues: BTreeSet<&'d str>,
    policies: Policies,
    patterns: BrokerPatterns,
    draft: &'d Draft,
}

impl<'d> Directory<'d> {
    fn new(draft: &'d Draft) -> Self {
        let channels = draft.channels.iter().map(|defined| defined.channel.value.name.as_str()).collect();
        let defined = draft.queues.iter().map(|defined| defined.value.name.as_str());
        let own = draft.config.broker.dead_letter_queue.as_str();
        let policies = crate::names::policies(draft.others.iter().map(|other| &other.value.written));
        let patterns = BrokerPatterns::new(&draft.config.broker);
        Self { channels, queues: defined.chain(std::iter::once(own)).collect(), policies, patterns, draft }
    }

    fn may_create(&self, target: PolicyTarget, name: &str) -> bool {
        self.policies.may_create(&self.patterns, target, name)
    }

    fn has_queue(&self, name: &str) -> bool {
        self.queues.contains(name)
    }

    /// Whether a name is that of an alias or a remote queue, or may be advertised by another broker.
    fn may_lead_on(&self, name: &str) -> bool {
        let mut others = self.draft.others.iter().map(|other| &other.value.written);
        self.draft.config.broker.use_advertised
            || others.any(|it| matches!(it.noun, Noun::Alias | Noun::Remote) && it.name == name)
    }

    fn has_channel(&self, name: &str) -> bool {
        self.channels.contains(name)
    }

    /// Where a written store leads (ADR-6): where both exist the queue, unless it says `channel://`.
    fn find(&self, written: &str) -> Found {
        let address = match Address::parse(written, None) {
            Ok(address) => address,
            Err(refusal) => return Found::Malformed(refusal.message),
        };
        if let Some(broker) = address.broker.filter(|broker| *broker != self.draft.config.broker.name) {
            return Found::Elsewhere(broker);
        }
        if address.object.is_some() {
            return Found::Malformed(String::from("'::' refers to a named object, not a queue or channel"));
        }
        let channel = normalise_channel_name(&address.name);
        let queue = address.name;
        let (may_be_queue, may_be_channel) = match address.kind {
            Some(Kind::Queue) => (true, false),
            Some(Kind::Channel | Kind::Topic | Kind::TopicObject) => (false, true),
            None => (true, true),
        };
        if may_be_queue && self.has_queue(&queue) {
            return Found::Here(Store::Queue(queue));
        }
        if may_be_channel && self.has_channel(&channel) {
            return Found::Here(Store::Channel(channel));
        }
        if may_be_queue && self.may_create(PolicyTarget::Queue, &queue) {
            return Found::MadeByUse(Store::Queue(queue));
        }
        if may_be_channel && self.may_create(PolicyTarget::Channel, &channel) {
            return Found::MadeByUse(Store::Channel(channel));
        }
        Found::Nowhere
    }
}

/// "did you mean" with the nearest defined name, to be put behind an advice.
fn near<'n>(sink: &Sink<'_>, written: &str, names: impl IntoIterator<Item = &'n str>) -> String {
    if sink.is_full() {
        return String::new();
    }
    match postroad_model::suggest::nearest(written, names) {
        Some(name) => format!("; did you mean '{name}'?"),
        None => String::new(),
    }
}
