//! Addresses in the dialect of the client's listener (DIA-1).

use crate::adapter::Adapter;
use postroad_amqp_codec::performative::Open;
use postroad_engine_api::{ConsumerSource, ConsumerSpec};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{MISSING, Names};
use postroad_model::message::Incoming;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};

/// The address to which a link or a message sends.
pub(crate) fn target(names: &Names, text: &str, kind: Option<Kind>) -> Result<Address, Refusal> {
    if !names.is_activemq() {
        return Address::parse(text, kind);
    }
    only(names.targets(text, kind)?, text, "send to each, in one transaction")
}

/// The consumer of an address, with all that the address says of it.
pub(crate) fn consumer(names: &Names, text: &str, kind: Option<Kind>) -> Result<ConsumerSpec, Refusal> {
    if !names.is_activemq() {
        return Ok(ConsumerSpec::new(ConsumerSource::Address(Address::parse(text, kind)?)));
    }
    let (sources, options) = names.sources(text, kind)?;
    let source = only(sources, text, "attach a link to each")?;
    if source.is_queue_pattern {
        let why = "has wildcards, and a link of AMQP reads one queue: attach a link to each, or write topic:// before topics";
        return Err(Refusal::new(Code::NotSupported, shorten(text), format!("'{}' {why}", shorten(text))));
    }
    // The link's credit is the prefetch.
    Ok(ConsumerSpec {
        selector: options.selector,
        no_local: options.no_local,
        priority: options.priority.unwrap_or(0),
        exclusive: options.exclusive,
        virtual_topic: source.virtual_topic,
        ..ConsumerSpec::new(ConsumerSource::Address(source.address))
    })
}

fn only<T>(mut all: Vec<T>, text: &str, advice: &str) -> Result<T, Refusal> {
    all.pop().filter(|_| all.is_empty()).ok_or_else(|| {
        let why = format!(
            "'{}' names several destinations, and an address of AMQP has one: {advice}",
            shorten(text)
        );
        Refusal::new(Code::NotSupported, shorten(text), why)
    })
}

impl Adapter {
    /// Sets the names of the client's listener.
    pub fn use_names(&mut self, names: Names) {
        self.names = names;
    }

    /// Postroad's command line writes Postroad's addresses on every listener.
    pub(crate) fn note_product(&mut self, open: &Open) {
        let product = open.properties.as_ref().and_then(|all| all.get("product")?.as_str());
        if product == Some("postroad-client") {
            self.names = Names::default();
        }
    }

    /// Warns once if an address has a meaning only in ActiveMQ's dialect.
    pub(crate) fn check_dialect(&mut self, address: Option<&str>) {
        if let Some(address) = address.filter(|address| self.names.misses_dialect(address)) {
            let (peer, client) = self.who();
            tracing::warn!(%peer, %client, name = shorten(address), "{MISSING}");
        }
    }

    /// Gives a message of an anonymous producer the broker's address for its `to`.
    pub(crate) fn readdress(&mut self, mut message: Incoming) -> Result<Incoming, Refusal> {
        self.check_dialect(message.to.as_deref());
        if let Some(to) = message.to.as_mut().filter(|_| self.names.is_activemq()) {
            let address = target(&self.names, to, message.to_kind)?;
            (*to, message.to_kind) = (address.to_string(), address.kind);
        }
        Ok(message)
    }
}
