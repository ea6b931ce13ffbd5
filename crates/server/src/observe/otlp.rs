//! Spans on their way to a collector: OTLP over HTTP, as JSON, from a thread of its own. A collector that is slow or gone
//! costs spans and nothing else.

use super::Timings;
use super::spans::{Operation, Outcome, Span};
use postroad_tls::Trust;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, SystemTime};

/// Spans that may wait for the thread.
const WAITING: usize = 16_384;
/// Spans in one request.
const BATCH: usize = 512;
/// The rest after a request that was not full.
const REST: Duration = Duration::from_millis(200);
/// How long the collector may take.
const PATIENCE: Duration = Duration::from_secs(10);
const PATH: &str = "/v1/traces";
/// Numbers of OTLP's `SpanKind` and `StatusCode`.
const PRODUCER: u8 = 4;
const CONSUMER: u8 = 5;
const ERROR: u8 = 2;

type Ended = (Span, Outcome, SystemTime);

/// The way to the thread, which ends when this is dropped.
pub(super) struct Exporter {
    spans: SyncSender<Ended>,
    timings: Arc<Timings>,
}

impl Exporter {
    pub(super) fn start(endpoint: &str, broker: &str, timings: Arc<Timings>) -> std::io::Result<Self> {
        let (spans, ended) = sync_channel(WAITING);
        let url = format!("{}{PATH}", endpoint.trim_end_matches('/').trim_end_matches(PATH));
        let (broker, counted) = (broker.to_owned(), Arc::clone(&timings));
        let send = move || send_all(&url, &broker, &ended, &counted);
        std::thread::Builder::new().name("postroad-traces".to_owned()).spawn(send)?;
        Ok(Self { spans, timings })
    }

    /// A span ends now.
    pub(super) fn export(&self, span: Span, outcome: Outcome) {
        if self.spans.try_send((span, outcome, SystemTime::now())).is_err() {
            self.count_dropped();
        }
    }

    pub(super) fn count_dropped(&self) {
        self.timings.spans_dropped.fetch_add(1, Relaxed);
    }
}

fn send_all(url: &str, broker: &str, ended: &Receiver<Ended>, timings: &Timings) {
    let (agent, mut failing) = (crate::web::agent(&Trust::of_system(), PATIENCE).build().new_agent(), false);
    while let Ok(first) = ended.recv() {
        let spans: Vec<Value> = [first].into_iter().chain(ended.try_iter()).take(BATCH).map(span).collect();
        let sent = agent.post(url).content_type("application/json").send(request(broker, &spans).to_string());
        // The connection is used again only if the answer was read.
        match sent.and_then(|mut answer| answer.body_mut().read_to_vec()) {
            Ok(_) if std::mem::take(&mut failing) => tracing::info!("the collector takes spans again"),
            Ok(_) => {}
            Err(error) => {
                timings.spans_dropped.fetch_add(spans.len() as u64, Relaxed);
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(%error, "the collector of [traces] takes no spans: they are dropped");
                }
            }
        }
        if spans.len() < BATCH {
            std::thread::sleep(REST);
        }
    }
}

fn request(broker: &str, spans: &[Value]) -> Value {
    let resource = [text("service.namespace", "postroad"), text("service.name", broker)];
    let scope = json!({ "name": "postroad", "version": env!("CARGO_PKG_VERSION") });
    let scopes = [json!({ "scope": scope, "spans": spans })];
    json!({ "resourceSpans": [{ "resource": { "attributes": resource }, "scopeSpans": scopes }] })
}

fn span((span, outcome, ended): Ended) -> Value {
    let (client, neighbour) = ("messaging.client.id", "postroad.neighbour");
    let (operation, object, kind, peer) = match span.party.operation {
        Operation::Store => ("store", &span.party.address, CONSUMER, client),
        Operation::Forward => ("forward to", &span.party.peer, PRODUCER, neighbour),
        Operation::Arrive => ("store from", &span.party.peer, CONSUMER, neighbour),
        Operation::Deliver => ("deliver", &span.party.address, PRODUCER, client),
    };
    let texts = [
        ("messaging.system", "postroad"),
        ("messaging.operation.name", operation),
        ("messaging.destination.name", &span.party.address),
        ("messaging.message.id", span.message_id.as_deref().unwrap_or_default()),
        (peer, &span.party.peer),
        outcome.map_or_else(|error| ("error.type", error), |outcome| ("postroad.outcome", outcome)),
    ];
    let texts = texts.into_iter().filter(|(_, value)| !value.is_empty()).map(|(key, value)| text(key, value));
    let size =
        json!({ "key": "messaging.message.envelope.size", "value": { "intValue": span.bytes.to_string() } });
    json!({
        "traceId": format!("{:032x}", span.parent.trace),
        "parentSpanId": format!("{:016x}", span.parent.span),
        "spanId": format!("{:016x}", uuid::Uuid::new_v4().as_u64_pair().1),
        "name": format!("{operation} {object}").trim_end(),
        "kind": kind,
        "startTimeUnixNano": nanoseconds(span.began),
        "endTimeUnixNano": nanoseconds(ended.max(span.began)),
        "attributes": texts.chain([size]).collect::<Vec<_>>(),
        "status": outcome.map_or_else(|error| json!({ "code": ERROR, "message": error }), |_| json!({})),
    })
}

fn text(key: &str, value: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}

fn nanoseconds(time: SystemTime) -> String {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_nanos().to_string()
}
