//! Headers of other brokers that have no effect here. None is passed over in silence (STOMP-13).

use crate::adapter::Adapter;
use crate::fault::{Fault, is_set};
use crate::message::timestamp;
use postroad_adapter::activemq::xstream::Format;
use postroad_model::ineffective::{Advice, VIRTUAL_HOSTS};
use postroad_stomp::Frame;

/// ActiveMQ's own. Its dialect refuses it.
const PENDING_LIMIT: Advice =
    ("activemq.maximumPendingMessageLimit", "omit this header, and set a time to live on the messages");
const TRANSFORMATION: Advice = (
    "transformation",
    "omit this header, and convert the body in the application; maps and advisories are converted only with dialect = \"activemq\"",
);

/// The options of a subscription that are known behind `activemq.`. The last three are hints for tuning.
const OPTIONS: [&str; 10] = [
    "subscriptionName",
    "exclusive",
    "noLocal",
    "priority",
    "retroactive",
    "prefetchSize",
    "maximumPendingMessageLimit",
    "dispatchAsync",
    "optimizedAcknowledge",
    "noRangeAcks",
];
const OTHER_OPTION: Advice = (
    "activemq.*",
    "unknown option: check the spelling of activemq.subscriptionName, and specify selector and browser without the prefix",
);
/// Options of other frames. In a SEND they are properties of the application.
const NOT_OF_SEND: [&str; 6] = ["browser", "shared", "no-local", "requeue", "host", "heart-beat"];

const DEAD_LETTERS: &str = "for /queue/NAME, set x-dead-letter-exchange to an empty string and x-dead-letter-routing-key to a queue name";
const CAPACITY: &str =
    "for /queue/NAME, set x-max-length to 1 or more, and x-overflow to drop-head or reject-publish";
const UNUSED: &str = "auto-created queues are deleted after [auto_create] delete_after; use /temp-queue/NAME for a connection-scoped \
     queue";
const STREAMS: &str = "instead of a stream, use a channel, and a named object to track the read position";

/// Those of RabbitMQ. ActiveMQ passes over them, and libraries send them to every broker, so no dialect refuses them.
const OF_OTHERS: [Advice; 17] = [
    ("x-dead-letter-exchange", DEAD_LETTERS),
    ("x-dead-letter-routing-key", DEAD_LETTERS),
    ("x-max-length", CAPACITY),
    ("x-max-length-bytes", "queue capacity is counted in messages: use x-max-length"),
    ("x-overflow", CAPACITY),
    ("x-message-ttl", "for /queue/NAME, specify at least 1 ms; otherwise set expiration in each SEND"),
    ("x-expires", UNUSED),
    ("auto-delete", UNUSED),
    (
        "exclusive",
        "use /temp-queue/NAME for a private queue, or activemq.exclusive:true for an exclusive consumer",
    ),
    (
        "x-queue-type",
        "queue types are not supported: instead of a quorum queue, set persistent:true in each SEND; instead of a stream, use a channel",
    ),
    (
        "x-consumer-timeout",
        "unacknowledged messages are released only on disconnect: set heart-beat to detect dead consumers",
    ),
    ("x-max-age", STREAMS),
    ("x-stream-offset", STREAMS),
    ("x-stream-filter", "use a selector"),
    ("x-stream-match-unfiltered", "use a selector"),
    ("x-single-active-consumer", "use activemq.exclusive:true"),
    ("x-delivery-limit", "set max_delivery_attempts on the queue"),
];

/// Whether a value of a header has an effect.
type IsRead = fn(&Frame, &str) -> bool;

fn is_one_of(words: [&str; 2], value: &str) -> bool {
    words.iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// Only `true` means yes. Other words mean no, as at ActiveMQ, though their writers may have meant yes.
const fn truth(name: &'static str) -> (Advice, IsRead) {
    ((name, "use true or false"), |_, value| is_one_of(["true", "false"], value))
}

const fn time_to_live(name: &'static str) -> (Advice, IsRead) {
    (
        (
            name,
            "specify 1 ms to 49 days, or use expires; 0 disables expiry, and larger values are capped at 49 days",
        ),
        |_, value| value.trim().parse::<u32>().is_ok_and(|ms| ms > 0),
    )
}

const fn routing_type(name: &'static str) -> (Advice, IsRead) {
    let advice = "use ANYCAST or MULTICAST; a /queue/ or /topic/ prefix takes precedence";
    ((name, advice), |frame, value| {
        let to = frame.header("destination").unwrap_or_default();
        matches!(value, "ANYCAST" | "MULTICAST")
            && (!to.starts_with('/')
                || (value == "MULTICAST") == (to.starts_with("/topic/") || to.starts_with("/temp-topic/")))
    })
}

/// Headers that work, and of which releases accept values without effect.
const OF_VALUES: [(Advice, IsRead); 21] = [
    truth("persistent"),
    (("browser", "use true or false; only queues can be browsed"), |frame, value| {
        value.eq_ignore_ascii_case("false") || (value.eq_ignore_ascii_case("true") && !is_topic(frame))
    }),
    truth("durable"),
    truth("shared"),
    truth("retain"),
    truth("no-local"),
    truth("activemq.noLocal"),
    truth("activemq.exclusive"),
    truth("activemq.retroactive"),
    truth("auto-delete"),
    truth("exclusive"),
    truth("requeue"),
    routing_type("destination-type"),
    routing_type("subscription-type"),
    (("amq-msg-type", "use text or bytes"), |_, value| is_one_of(["text", "bytes"], value)),
    (("timestamp", "use a Unix timestamp in milliseconds"), |_, value| timestamp(value).is_some()),
    // Libraries write the name of the machine here, which can't be told from a virtual host without a slash.
    (("host", VIRTUAL_HOSTS), |_, value| value == "/" || !value.starts_with('/')),
    (("expires", "use a Unix timestamp in milliseconds, or 0 for no expiry"), |_, value| {
        !value.trim().starts_with('-')
    }),
    time_to_live("expiration"),
    time_to_live("ttl"),
    (("heart-beat", "specify two intervals in milliseconds, such as 10000,10000"), |_, value| {
        value
            .split_once(',')
            .is_some_and(|(can, wants)| [can, wants].iter().all(|ms| ms.trim().parse::<u64>().is_ok()))
    }),
];

fn is_topic(frame: &Frame) -> bool {
    frame.header("destination").is_some_and(|to| to.starts_with("/topic/"))
}

/// Whether a value asks for something else than this broker does anyway.
fn asks_for_more(frame: &Frame, name: &str, value: &str) -> bool {
    match name {
        _ if crate::arguments::has(frame, name, value) => false,
        "activemq.maximumPendingMessageLimit" => !matches!(value, "0" | "-1"),
        "transformation" => value != "jms-byte",
        "x-queue-type" => value != "classic" && !(value == "quorum" && is_set(frame, "persistent")),
        "x-stream-offset" => value != "next",
        "auto-delete" | "exclusive" => value.eq_ignore_ascii_case("true") && !is_topic(frame),
        "x-single-active-consumer" => !value.eq_ignore_ascii_case("false"),
        _ => true,
    }
}

impl Adapter {
    /// Refuses such headers of a SEND or SUBSCRIBE, or warns of each once.
    pub(crate) fn check_headers(&mut self, frame: &Frame) -> Result<(), Fault> {
        for (name, value) in &frame.headers {
            if matches!(name.as_str(), "ttl" | "expiration") && self.names.is_activemq() {
                self.warn_of((
                    "ttl, expiration",
                    "the ActiveMQ dialect treats these headers as ordinary properties: use the 'expires' header",
                ));
            }
            let found =
                [PENDING_LIMIT, TRANSFORMATION].iter().chain(&OF_OTHERS).find(|(known, _)| known == name);
            let Some(row @ &(header, advice)) = found.filter(|_| asks_for_more(frame, name, value)) else {
                continue;
            };
            if self.names.is_activemq() && header == "transformation" && Format::of(value).is_some() {
                continue;
            }
            if self.names.is_activemq() && *row == PENDING_LIMIT {
                return Err(Fault::value(header, value, advice));
            }
            self.warn_of(*row);
        }
        Ok(())
    }

    /// Warns of values without effect in any frame, once for each header.
    pub(crate) fn check_values(&mut self, frame: &Frame) {
        for (name, value) in &frame.headers {
            if name
                .strip_prefix("activemq.")
                .is_some_and(|it| frame.command != "SEND" && !OPTIONS.contains(&it))
            {
                self.warn_of(OTHER_OPTION);
            }
            let found = OF_VALUES.iter().find(|((known, _), _)| {
                known == name && !(frame.command == "SEND" && NOT_OF_SEND.contains(known))
            });
            if let Some((row, _)) = found.filter(|(_, is_read)| !is_read(frame, value)) {
                self.warn_of(*row);
            }
        }
    }

    /// Names a header without effect in the log, once.
    pub(crate) fn warn_of(&mut self, advice: Advice) {
        self.warnings.warn(&self.peer_address, &self.client, advice);
    }
}
