//! The names that a configuration file defines, as the resolver asks for them.

use postroad_api::Written;
use postroad_model::address::Address;
use postroad_model::definition::{
    AliasSettings, BASE_TOPIC, BrokerAliasSettings, DEFAULT_STREAM, LinkSettings, Noun, Plain, PolicyTarget,
    RemoteSettings, TopicSettings,
};
use postroad_model::fields::merge_held;
use postroad_model::inherit::{Policies, Policy};
use postroad_model::pattern::BrokerPatterns;
use postroad_model::refusal::Refusal;
use postroad_model::settings::BrokerSettings;
use postroad_resolver::{Ask, Explanation, Intent, Object, Place, Tables};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The thing that a name stands for.
enum Named {
    Queue,
    TransmissionQueue,
    Alias(AliasSettings),
    Remote(RemoteSettings),
    BrokerAlias(BrokerAliasSettings),
    Template,
}

/// Where a link leads.
struct Leads {
    link: String,
    xmitq: String,
    /// The file does not say the neighbour's name. It is taken to be that of the link.
    is_guess: bool,
}

/// The names of one broker, before it runs.
pub(crate) struct Names<'f> {
    settings: &'f BrokerSettings,
    objects: BTreeMap<String, Named>,
    channels: BTreeSet<String>,
    /// The topic strings of topic objects.
    topics: BTreeMap<String, String>,
    neighbours: BTreeMap<String, Leads>,
    policies: Policies,
    patterns: BrokerPatterns,
}

impl<'f> Names<'f> {
    pub(crate) fn new<'w>(
        settings: &'f BrokerSettings,
        definitions: impl Iterator<Item = &'w Written> + Clone,
    ) -> Self {
        let mut names = Self {
            settings,
            objects: BTreeMap::from([(settings.dead_letter_queue.clone(), Named::Queue)]),
            channels: BTreeSet::new(),
            topics: [BASE_TOPIC, DEFAULT_STREAM].map(|name| (name.to_owned(), String::new())).into(),
            neighbours: BTreeMap::new(),
            policies: policies(definitions.clone()),
            patterns: BrokerPatterns::new(settings),
        };
        definitions.clone().for_each(|written| names.add(written));
        definitions.filter(|written| written.noun == Noun::Link).for_each(|link| names.add_link(link));
        names
    }

    fn add(&mut self, written: &Written) {
        if matches!(written.noun, Noun::Topic | Noun::Stream) {
            let string = written.settings.get("topic_string").and_then(Value::as_str).unwrap_or_default();
            let topic = TopicSettings { topic_string: string.to_owned(), ..TopicSettings::default() };
            self.topics.insert(written.name.clone(), topic.string_of(&written.name).to_owned());
        }
        let object = match written.noun {
            Noun::Channel => {
                self.channels.insert(written.name.clone());
                return;
            }
            Noun::Queue if written.settings.get("transmission").is_some_and(|value| value == true) => {
                Some(Named::TransmissionQueue)
            }
            Noun::Queue | Noun::Stream => Some(Named::Queue),
            Noun::Alias => typed(written).map(Named::Alias),
            Noun::Remote => typed(written).map(Named::Remote),
            Noun::BrokerAlias => typed(written).map(Named::BrokerAlias),
            Noun::Template => Some(Named::Template),
            Noun::Link
            | Noun::Bridge
            | Noun::Policy
            | Noun::NamedObject
            | Noun::Join
            | Noun::Topic
            | Noun::Subscription
            | Noun::Authority
            | Noun::User => None,
        };
        self.objects.extend(object.map(|object| (written.name.clone(), object)));
    }

    /// A link makes the transmission queues that it serves (RES-7).
    fn add_link(&mut self, written: &Written) {
        let Some(settings) = typed::<LinkSettings>(written) else { return };
        let is_guess = settings.to.is_empty();
        let to = if is_guess { written.name.clone() } else { settings.to };
        let served = if settings.xmitq.is_empty() { vec![to.clone()] } else { settings.xmitq };
        if let Some(xmitq) = served.first().cloned() {
            self.neighbours.entry(to).or_insert(Leads { link: written.name.clone(), xmitq, is_guess });
        }
        for queue in served {
            self.objects.entry(queue).or_insert(Named::TransmissionQueue);
        }
    }

    /// How an address will be resolved.
    pub(crate) fn explain(&self, written: &str, intent: Intent) -> Result<Explanation, Refusal> {
        let address = Address::parse(written, None)?;
        let mut explanation = postroad_resolver::explain(self, &Ask::new(&address, intent));
        if let Ok(Place::Away { xmitq, broker, .. }) = &explanation.result {
            let guessed = self.neighbours.values().filter(|leads| leads.is_guess && leads.xmitq == *xmitq);
            // A transmission queue that the link names is served whoever the neighbour is.
            let guessed = guessed.filter(|leads| leads.link == *broker || leads.link == *xmitq);
            let note = |Leads { link, .. }: &Leads| {
                format!("link {link} has no 'to' setting: assuming that the peer broker is named {link}")
            };
            explanation.notes = guessed.map(note).collect();
        }
        Ok(explanation)
    }
}

/// The settings of a definition; `None` if they are no such settings, which the file's report says.
fn typed<S: Plain>(written: &Written) -> Option<S> {
    merge_held(&S::default(), written.settings.clone()).ok()
}

/// The policies among some definitions.
pub(crate) fn policies<'w>(definitions: impl Iterator<Item = &'w Written>) -> Policies {
    let policies = definitions.filter(|written| written.noun == Noun::Policy);
    Policies::new(
        policies.filter_map(|written| Some(Policy { name: written.name.clone(), settings: typed(written)? })),
    )
}

impl Tables for Names<'_> {
    fn settings(&self) -> &BrokerSettings {
        self.settings
    }

    fn object(&self, name: &str) -> Option<Object<'_>> {
        Some(match self.objects.get(name)? {
            Named::Queue => Object::Queue,
            Named::TransmissionQueue => Object::TransmissionQueue,
            Named::Alias(alias) => Object::Alias(alias),
            Named::Remote(remote) => Object::Remote(remote),
            Named::BrokerAlias(alias) => Object::BrokerAlias(alias),
            Named::Template => Object::Template,
        })
    }

    fn may_create(&self, target: PolicyTarget, name: &str) -> bool {
        self.policies.may_create(&self.patterns, target, name)
    }

    fn has_channel(&self, name: &str) -> bool {
        self.channels.contains(name)
    }

    fn topic_string(&self, object: &str) -> Option<&str> {
        self.topics.get(object).map(String::as_str)
    }

    fn way_to(&self, broker: &str) -> Option<&str> {
        self.neighbours.get(broker).map(|leads| leads.xmitq.as_str())
    }
}
