//! Any bytes as a request to Jolokia or `/api/message`: Jolokia's response is JSON with a status, and nothing panics.
#![no_main]

use libfuzzer_sys::fuzz_target;
use postroad_activemq_tools::jolokia::{self, Requests};
use postroad_activemq_tools::{Audited, Backend, Identity, rest};
use postroad_engine::admin::ask::Ask;
use postroad_engine::admin::{MachineView, RightOn};
use postroad_model::address::Address;
use postroad_model::definition::Right;
use postroad_model::dialect::{Dialect, Names};
use postroad_model::refusal::{Code, Refusal};
use serde_json::Value;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

/// A broker that takes messages, and refuses everything else.
struct Refusing(Identity);

impl Backend for Refusing {
    fn identity(&self) -> &Identity {
        &self.0
    }

    async fn ask<T: Send>(&self, ask: Ask<T>) -> Result<T, Refusal> {
        Err(Refusal::new(Code::NotAuthorized, ask.name, "refused"))
    }

    async fn send(&self, _: &Address, message: Vec<u8>) -> Result<(), Refusal> {
        postroad_model::message::Incoming::parse(&message).map(drop)
    }

    async fn send_to_each(&self, _: Vec<postroad_model::message::Incoming>) -> Result<(), Refusal> {
        Ok(())
    }

    async fn require(&self, _: Right, _: RightOn) -> Result<(), Refusal> {
        Ok(())
    }

    async fn audit(&self, _: Audited) {}

    fn machine(&self) -> MachineView {
        MachineView::default()
    }

    fn now(&self) -> u64 {
        1 << 41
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

fuzz_target!(|bytes: &[u8]| {
    let names = Names::new(Dialect::ActiveMq, &"DLQ".into());
    let broker = Refusing(Identity {
        name: "localhost".into(),
        alias: "A".into(),
        version: "0".into(),
        names,
        max_message_size: 1 << 20,
    });
    let text = String::from_utf8_lossy(bytes);
    let (path, query) = text.split_once('?').unwrap_or((&text, ""));
    for requests in [Requests::of_url(path, query), Requests::of_json(bytes, "")] {
        let response: Value =
            serde_json::from_str(&ready(jolokia::answer(&broker, requests))).expect("it is JSON");
        let items = response.as_array().map_or(std::slice::from_ref(&response), Vec::as_slice);
        assert!(items.iter().all(|item| item["status"].is_u64()));
    }
    assert!(std::str::from_utf8(&rest::in_utf8(bytes.to_vec().into(), "charset=iso-8859-1", true)).is_ok());
    if let Ok(request) = rest::Request::parse(path, query, true, bytes) {
        drop(request.receive(&broker.0));
        drop(ready(request.send(&broker)));
    }
});
