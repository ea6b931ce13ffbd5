use super::*;
use crate::destinations::{job_id, parse_job_id};
use crate::jolokia::Requests;
use crate::object_name::{ObjectName, decode, encode, matches};
use postroad_api::{ConsoleRequest, DestinationFigures, JobId, MonitorRequest, Monitored, Request, Response};
use postroad_model::dialect::Dialect;
use postroad_model::id::{StoreKey, StoreUid};
use serde_json::{Value, json};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

const QUEUES: &str =
    "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=";

/// A broker with empty queues, which counts the requests and the items that it answers.
struct Counting {
    identity: Identity,
    names: Vec<String>,
    work: AtomicUsize,
}

impl Counting {
    fn with(queues: usize) -> Self {
        let names = Names::new(Dialect::ActiveMq, &"DLQ".into());
        let identity = Identity {
            name: "localhost".into(),
            alias: "A".into(),
            version: "0".into(),
            names,
            max_message_size: 1 << 20,
        };
        Self {
            identity,
            names: (0..queues).map(|number| format!("q_{number:05}")).collect(),
            work: AtomicUsize::new(0),
        }
    }

    fn figures(&self, names: &[String], next: Option<String>) -> Monitored {
        self.work.fetch_add(names.len(), Ordering::Relaxed);
        let of = |name: &String| DestinationFigures {
            name: name.as_str().into(),
            ..DestinationFigures::default()
        };
        Monitored::Destinations(names.iter().map(of).collect(), next)
    }
}

impl Backend for Counting {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    async fn ask<T: Send>(&self, ask: Ask<T>) -> Result<T, Refusal> {
        self.work.fetch_add(1, Ordering::Relaxed);
        let Request::Console(ConsoleRequest::Monitor(request)) = ask.request else { panic!("{}", ask.name) };
        let answer = match request {
            MonitorRequest::Destinations { after, .. } => {
                let rest = &self.names[self.names.partition_point(|name| Some(name) <= after.as_ref())..];
                self.figures(&rest[..rest.len().min(256)], rest.get(255).cloned())
            }
            MonitorRequest::Destination { name, .. } => {
                self.figures(self.names.binary_search(&name).map_or(&[], |at| &self.names[at..=at]), None)
            }
            MonitorRequest::Consumers { .. } => Monitored::Consumers(Vec::new(), None),
            other => panic!("{other:?}"),
        };
        Ok((ask.read)(Response::Monitored(answer)).unwrap())
    }

    async fn send(&self, to: &Address, _: Vec<u8>) -> Result<(), Refusal> {
        panic!("a read sends to {to}")
    }

    async fn send_to_each(&self, _: Vec<postroad_model::message::Incoming>) -> Result<(), Refusal> {
        panic!("a read sends")
    }

    async fn require(&self, _: Right, _: RightOn) -> Result<(), Refusal> {
        Ok(())
    }

    async fn audit(&self, entry: Audited) {
        panic!("a read is audited: {entry:?}")
    }

    fn machine(&self) -> MachineView {
        MachineView::default()
    }

    fn now(&self) -> u64 {
        0
    }

    fn uptime(&self) -> u64 {
        0
    }

    fn unique(&self) -> u128 {
        0
    }
}

fn ready<T>(future: impl Future<Output = T>) -> T {
    let Poll::Ready(value) = pin!(future).poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("it waits")
    };
    value
}

fn post(broker: &Counting, request: &Value) -> String {
    ready(jolokia::answer(broker, Requests::of_json(request.to_string().as_bytes(), "")))
}

#[test]
fn reading_ten_times_the_queues_costs_at_most_twelve_times_as_much() {
    let read = |name: &str, attribute: Value| json!({ "type": "read", "mbean": format!("{QUEUES}{name}"), "attribute": attribute });
    let ways: [&dyn Fn(&Counting) -> String; 3] = [
        &|broker| post(broker, &read("*", Value::Null)),
        &|broker| post(broker, &broker.names.iter().map(|name| read(name, json!("Name"))).collect()),
        &|broker| ready(xml::page(broker, "queues.jsp")).unwrap().unwrap(),
    ];
    for way in ways {
        let [few, many] = [1_000, 10_000].map(|queues| {
            let broker = Counting::with(queues);
            let text = way(&broker);
            assert_eq!(text.matches("\"q_").count(), queues);
            (broker.work.into_inner(), text.len())
        });
        assert!(many.0 <= 12 * few.0 && many.1 <= 12 * few.1, "{few:?} and {many:?}");
    }
}

#[test]
fn one_queue_is_read_without_a_list() {
    let broker = Counting::with(1_000);
    let text =
        ready(jolokia::answer(&broker, Requests::of_url(&format!("/read/{QUEUES}q_00007/QueueSize"), "")));
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["value"], 0);
    assert_eq!(broker.work.into_inner(), 2);
}

#[test]
fn object_names_are_read_as_jmx_reads_them() {
    let name = ObjectName::parse(r#"d:z=1,a="x,\"y",*"#).unwrap();
    assert_eq!((name.is_pattern(), name.canonical().to_string()), (true, r#"d:a="x,\"y",z=1,*"#.to_owned()));
    for bad in
        ["", "d", "d:", "d:a", "d:a=1,", "d:a=1,a=2", "d:*,*", "d:=1", &format!("d:a={}", "x".repeat(5_000))]
    {
        assert!(ObjectName::parse(bad).is_err(), "{bad}");
    }
    for (pattern, text, fits) in
        [("*", "", true), ("a*b?", "axbbü", true), ("a*b", "abc", false), ("?", "", false)]
    {
        assert_eq!(matches(pattern, text), fits, "{pattern} {text}");
    }
    assert_eq!(
        (encode("a:b,c=*?"), decode(&encode("c=*?"))),
        ("a_b_c&amp;&ast;&qe;".to_owned(), "c=*?".to_owned())
    );
}

#[test]
fn only_known_readers_count_as_harmless() {
    for (operation, changes) in
        [("browse()", false), ("healthStatus", false), ("purge", true), ("purge(browse", true)]
    {
        assert_eq!(Requests::of_url(&format!("/EXEC/{QUEUES}q/{operation}"), "").may_change(), changes);
    }
}

#[test]
fn xml_holds_any_name() {
    assert_eq!(xml::escape("<a b=\"&'\">\n\u{1}ü"), "&#60;a b=&#34;&#38;&#39;&#34;&#62;&#10;\u{fffd}ü");
}

#[test]
fn a_job_id_reads_back() {
    let id = JobId { store: StoreKey(7), uid: StoreUid([9; 16]), number: u64::MAX };
    assert_eq!((parse_job_id(&job_id(id)), parse_job_id("ID:host-1:1:1:1:1")), (Some(id), None));
}
