//! The headers with which programs for ActiveMQ, Artemis and RabbitMQ describe a subscription.

use crate::destination::kind_of;
use crate::fault::{Fault, is_cleared, is_set, number};
use postroad_adapter::Destination;
use postroad_engine_api::{ConsumerSpec, Sharing};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{ConsumerOptions, Names, Source};
use postroad_stomp::Frame;

/// Messages that a subscription may have without an outcome: at most, and if the client does not say how many.
const PREFETCH: u64 = 1_000;

/// The name of a durable subscription, as ActiveMQ and Artemis have it.
pub(crate) fn durable_name(frame: &Frame) -> Option<&str> {
    let names = ["durable-subscription-name", "durable-subscriber-name", "activemq.subscriptionName"];
    names.into_iter().find_map(|name| frame.header(name))
}

/// Whether a frame means a durable subscription, as RabbitMQ has it.
pub(crate) fn is_durable_queue(frame: &Frame) -> bool {
    let stays = frame.command == "UNSUBSCRIBE" || is_cleared(frame, "auto-delete");
    stays && (is_set(frame, "durable") || is_set(frame, "persistent"))
}

/// The name of the queue that RabbitMQ would make for a subscription to a topic, if other connections can find it.
pub(crate) fn queue_name(frame: &Frame, user: &str) -> Option<String> {
    let made = || Some(format!("{user}/{}{}", frame.header("id")?, frame.header("destination")?));
    frame.header("x-queue-name").map(str::to_owned).or_else(|| made().filter(|_| is_durable_queue(frame)))
}

/// Messages that a subscription may have without an outcome.
pub(crate) fn prefetch(frame: &Frame, options: &ConsumerOptions) -> Result<u64, Fault> {
    // For RabbitMQ 0 means no limit. Artemis counts bytes, and 0 means one message at a time.
    let rabbit = number(frame, &["prefetch-count"])?.filter(|count| *count > 0);
    let artemis = (frame.header("consumer-window-size") == Some("0")).then_some(1);
    Ok(number(frame, &["activemq.prefetchSize"])?
        .or(options.prefetch)
        .or(rabbit)
        .or(artemis)
        .unwrap_or(PREFETCH)
        .clamp(1, PREFETCH))
}

/// The consumer that a SUBSCRIBE asks for. `is_nameless`: the client has no id of its own.
pub(crate) fn consumer(
    frame: &Frame,
    (sources, options): (&[Source], &ConsumerOptions),
    user: &str,
    is_nameless: bool,
) -> Result<ConsumerSpec, Fault> {
    let mut spec = ConsumerSpec {
        selector: options.selector.clone().or_else(|| frame.header("selector").map(str::to_owned)),
        no_local: options.no_local || is_set(frame, "activemq.noLocal") || is_set(frame, "no-local"),
        skips_retained: options.skips_retained || is_cleared(frame, "activemq.retroactive"),
        is_retroactive: options.is_retroactive || is_set(frame, "activemq.retroactive"),
        browse: is_set(frame, "browser"),
        priority: number(frame, &["activemq.priority", "x-priority"])?.or(options.priority).unwrap_or(0),
        exclusive: options.exclusive || is_set(frame, "activemq.exclusive"),
        ..ConsumerSpec::of_sources(sources.to_vec())
    };
    if let Some(selector) = frame.header("selector").filter(|_| options.selector.is_some()) {
        return Err(Fault::value(
            "selector",
            selector,
            "the destination also has a selector: combine them with AND",
        ));
    }
    if let Some(name) = durable_name(frame) {
        spec.durable = Some(name.to_owned());
        spec.sharing =
            is_set(frame, "shared").then(|| Sharing { name: name.to_owned(), global: is_nameless });
        if is_nameless && spec.sharing.is_none() {
            return Err(Fault::Nameless);
        }
    } else if sources.iter().any(is_topic) {
        let name = queue_name(frame, user);
        if is_durable_queue(frame) {
            spec.durable = Some(name.clone().ok_or(Fault::Missing("id"))?);
        }
        spec.sharing = name.map(|name| Sharing { name, global: true });
    }
    Ok(spec)
}

/// Whether a place is a topic, or a filter of topics.
pub(crate) fn is_topic(source: &Source) -> bool {
    source.address.kind == Some(Kind::Topic)
}

/// The places that a SUBSCRIBE names, and the options in their name.
pub(crate) fn sources(names: &Names, from: &Destination) -> Result<(Vec<Source>, ConsumerOptions), Fault> {
    if names.is_activemq() {
        return Ok(names.sources(&from.name, Some(kind_of(from)))?);
    }
    Ok((vec![address_of(from)?.into()], ConsumerOptions::default()))
}

fn address_of(Destination { name, is_queue }: &Destination) -> Result<Address, Fault> {
    if *is_queue {
        return Ok(Address::parse(name, Some(Kind::Queue))?);
    }
    // Here they would be ordinary characters, and the subscriber would wait in vain.
    if name != "#" && name.split('.').any(|level| matches!(level, "*" | ">" | "#")) {
        let advice = "separate levels with /, and use + for one level and # for any number of levels; or set dialect = \
             \"activemq\" on the listener";
        return Err(Fault::value("destination", name, advice));
    }
    Ok(Address::parse(&format!("topic://{name}"), None)?)
}
