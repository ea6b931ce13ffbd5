//! Headers of other brokers that have no effect here. None is passed over in silence (STOMP-13).

use crate::adapter::Adapter;
use crate::fault::Fault;
use postroad_stomp::Frame;

/// A header's name, and the way to get its effect.
type Advice = (&'static str, &'static str);

/// ActiveMQ's own. Its dialect refuses them.
const OF_ACTIVEMQ: [Advice; 2] = [
    ("transformation", "leave it out, and convert the body in the program; maps and lists arrive as JSON"),
    ("activemq.maximumPendingMessageLimit", "leave it out, and give the messages a time to live"),
];

const DEAD_LETTERS: &str =
    "for /queue/NAME, write an empty x-dead-letter-exchange, and a queue as x-dead-letter-routing-key";
const CAPACITY: &str =
    "for /queue/NAME, write x-max-length from 1, and x-overflow as drop-head or reject-publish";
const UNUSED: &str = "a queue that first use made ends after [auto_create] delete_after; /temp-queue/NAME ends with its connection";
const STREAMS: &str = "a channel keeps events, and a named object reads them from a position";

/// Those of RabbitMQ and Artemis. ActiveMQ passes over them, and libraries send them to every broker, so no dialect refuses them.
const OF_OTHERS: [Advice; 17] = [
    ("x-dead-letter-exchange", DEAD_LETTERS),
    ("x-dead-letter-routing-key", DEAD_LETTERS),
    ("x-max-length", CAPACITY),
    ("x-max-length-bytes", "a capacity counts messages: write x-max-length"),
    ("x-overflow", CAPACITY),
    ("x-message-ttl", "for /queue/NAME, write milliseconds from 1; else write expiration in each SEND"),
    ("x-expires", UNUSED),
    ("auto-delete", UNUSED),
    (
        "exclusive",
        "write /temp-queue/NAME for a private queue, or activemq.exclusive:true to be its only consumer",
    ),
    ("x-queue-type", STREAMS),
    ("x-max-age", STREAMS),
    ("x-stream-offset", STREAMS),
    ("x-stream-filter", "write a selector"),
    ("x-stream-match-unfiltered", "write a selector"),
    ("_AMQ_LVQ_NAME", "a channel with publish keys keeps the last event of each key"),
    ("x-single-active-consumer", "write activemq.exclusive:true"),
    ("x-delivery-limit", "give the queue max_delivery_attempts"),
];

const TRUTH: &str = "write true or false";

/// Headers for which only `true` means yes. Other words mean no, as at ActiveMQ, though their writers may have meant yes.
const OF_TRUTH: [Advice; 8] = [
    ("persistent", TRUTH),
    ("browser", TRUTH),
    ("durable", TRUTH),
    ("shared", TRUTH),
    ("retain", TRUTH),
    ("no-local", TRUTH),
    ("activemq.noLocal", TRUTH),
    ("activemq.exclusive", TRUTH),
];

/// Whether a value asks for something else than this broker does anyway.
fn asks_for_more(frame: &Frame, name: &str, value: &str) -> bool {
    let is_topic = || frame.header("destination").is_some_and(|to| to.starts_with("/topic/"));
    match name {
        _ if crate::arguments::has(frame, name, value) => false,
        "activemq.maximumPendingMessageLimit" => !matches!(value, "0" | "-1"),
        "transformation" => value != "jms-byte",
        "x-queue-type" => value == "stream",
        "x-stream-offset" => value != "next",
        "auto-delete" | "exclusive" => value.eq_ignore_ascii_case("true") && !is_topic(),
        "x-single-active-consumer" => !value.eq_ignore_ascii_case("false"),
        _ if OF_TRUTH.contains(&(name, TRUTH)) => {
            !["true", "false"].iter().any(|it| value.eq_ignore_ascii_case(it))
        }
        _ => true,
    }
}

impl Adapter {
    /// Refuses such headers of a SEND or SUBSCRIBE, or warns of each once.
    pub(crate) fn check_headers(&mut self, frame: &Frame) -> Result<(), Fault> {
        for (name, value) in &frame.headers {
            let found =
                OF_ACTIVEMQ.iter().chain(&OF_OTHERS).chain(&OF_TRUTH).find(|(known, _)| known == name);
            let Some(row @ &(header, advice)) = found.filter(|_| asks_for_more(frame, name, value)) else {
                continue;
            };
            if self.names.is_activemq() && OF_ACTIVEMQ.contains(row) {
                return Err(Fault::value(header, value, advice));
            }
            if self.warned_of.insert(header) {
                let (peer, client) = (&self.peer_address, &self.client);
                tracing::warn!(%peer, %client, header, advice, "a client writes a header that has no effect here");
            }
        }
        Ok(())
    }
}
