//! Tests of the engine as a whole, through commands and effects alone. Most are scripts (`script`): a line a thing
//! that happens or must be so.

mod broker;
mod script;

mod absent;
mod activemq_policies;
mod addresses;
mod advertised;
mod ahead;
mod annotated;
mod backlogs;
mod borders;
mod channels;
mod clock;
mod composite_histories;
mod composites;
mod configured;
mod costs;
mod dead_letters;
mod definitions;
mod delivery_memory;
mod demand;
mod detours;
mod distant;
mod entry_histories;
mod excerpts;
mod expiry;
mod facts;
mod filtered_routes;
mod forwarding;
mod groups;
mod handover;
mod histories;
mod interest;
mod interest_switches;
mod invariants;
mod jobs;
mod joined_order;
mod joins;
mod kept;
mod lagging;
mod large_network;
mod leaf_mode_changes;
mod leaf_order;
mod leaf_subscriptions;
mod leaves;
mod leftovers;
mod link_histories;
mod links;
mod lost_brokers;
mod meaning;
mod memory;
mod mode_changes;
mod network;
mod network_topics;
mod networks;
mod new_hubs;
mod objects;
mod outages;
mod owners;
mod paging;
mod passing;
mod paths;
mod pauses;
mod policies;
mod publication_order;
mod queues;
mod rebalance;
mod redirection;
mod remade;
mod renaming;
mod rerouting;
mod resending;
mod resting;
mod retries;
mod returns;
mod rights;
mod runs;
mod schedule;
mod selectors;
mod sessions;
mod shared;
mod slow_links;
mod steps;
mod stored_selectors;
mod subscription_forms;
mod temporaries;
mod timers;
mod topic_channels;
mod topic_filters;
mod topics;
mod transaction_histories;
mod transactions;
mod transit;
mod turns;
mod twin_topics;
mod twins;
mod upgrade;
mod users;
mod virtual_topics;
mod wild;
mod wildcard_demand;
mod xa;

use bytes::Bytes;
use postroad_amqp_codec::message::{Body, Header, Message as Whole, MessageId, Properties, map_entries};
use postroad_amqp_codec::{Decode, Encode, Map, Symbol, Value};
use postroad_model::message::{Incoming, Message};

/// What a test says of a message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Draft {
    pub(crate) text: String,
    /// The body, if it is not the text.
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) reply_to: Option<String>,
    pub(crate) nondurable: bool,
    pub(crate) priority: Option<u8>,
    pub(crate) ttl: Option<u32>,
    pub(crate) id: Option<String>,
    pub(crate) correlation_id: Option<String>,
    pub(crate) to: Option<String>,
    pub(crate) group: Option<String>,
    pub(crate) group_sequence: Option<u32>,
    pub(crate) properties: Vec<(String, Value)>,
    pub(crate) annotations: Vec<(&'static str, Value)>,
}

impl Draft {
    pub(crate) fn new(text: &str) -> Self {
        Self { text: text.to_owned(), ..Self::default() }
    }

    /// The message as a protocol adapter hands it over.
    pub(crate) fn incoming(&self) -> Incoming {
        Incoming::parse(&self.encoded()).unwrap()
    }

    fn encoded(&self) -> Vec<u8> {
        let mut properties = Map::default();
        for (key, value) in &self.properties {
            properties.0.push((Value::String(key.as_str().into()), value.clone()));
        }
        let mut annotations = Map::default();
        for (key, value) in &self.annotations {
            annotations.0.push((Value::Symbol(postroad_amqp_codec::Symbol::from_static(key)), value.clone()));
        }
        let message = Whole {
            header: Some(Header {
                durable: !self.nondurable,
                priority: self.priority.unwrap_or(Header::DEFAULT_PRIORITY),
                ttl: self.ttl,
                ..Header::default()
            }),
            message_annotations: (!annotations.0.is_empty()).then_some(annotations),
            properties: Some(Properties {
                message_id: self.id.clone().map(MessageId::String),
                correlation_id: self.correlation_id.clone().map(MessageId::String),
                to: self.to.clone(),
                group_id: self.group.clone(),
                reply_to: self.reply_to.clone(),
                group_sequence: self.group_sequence,
                ..Properties::default()
            }),
            application_properties: (!properties.0.is_empty()).then_some(properties),
            body: match &self.data {
                Some(data) => Body::Data(vec![data.clone().into()]),
                None => Body::Value(Value::String(self.text.as_str().into())),
            },
            ..Whole::default()
        };
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        bytes
    }
}

/// The annotations of a message, as `key=value`, but those that the broker reads.
pub(crate) fn notes(message: &Message) -> Vec<String> {
    let Some(section) = message.annotations() else { return Vec::new() };
    let entries = map_entries(section).unwrap().map(Result::unwrap);
    let notes = entries.filter_map(|entry| {
        let key = entry.key.as_str().filter(|key| {
            !["x-opt-delivery-", "x-opt-postroad-retain", "x-opt-mq-"].iter().any(|own| key.starts_with(own))
        })?;
        Some(format!("{key}={}", entry.value_ref().unwrap().as_str().unwrap_or_default()))
    });
    notes.collect()
}

/// A map of annotations, encoded, from `key=value` words.
pub(crate) fn noted(words: &[&str]) -> Bytes {
    let pairs = words.iter().filter_map(|word| word.split_once('='));
    let map =
        pairs.map(|(key, value)| (Value::Symbol(Symbol::new(key).unwrap()), Value::String(value.into())));
    let mut bytes = Vec::new();
    Value::Map(Map(map.collect())).encode(&mut bytes);
    bytes.into()
}

/// The text of a message that a [`Draft`] made.
/// What a queued program reads: `TOPIC:DATA` of a publication, the completion and the reasons of an answer, else the data.
fn queued_text(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes);
    if let Some((_, answer)) = text.split_once("<Completion>") {
        let reasons = answer.split("<Reason>").skip(1).filter_map(|reason| reason.split('<').next());
        let completion = answer.split('<').next().unwrap_or_default();
        return std::iter::once(completion).chain(reasons).collect::<Vec<_>>().join(":");
    }
    match postroad_rfh::read(bytes).unwrap() {
        Some(command) => {
            let data = String::from_utf8_lossy(&bytes[command.data..]).into_owned();
            format!("{}:{data}", command.first("Topic").unwrap_or_default())
        }
        None => text.into_owned(),
    }
}

pub(crate) fn body_text(message: &Message) -> String {
    match Value::decode_all(message.body()) {
        Ok(Value::Described(described)) => match described.value {
            Value::String(text) => text.to_string(),
            Value::Binary(bytes) => queued_text(&bytes),
            other => format!("{other:?}"),
        },
        other => format!("{other:?}"),
    }
}
