//! Addresses in the dialect of the client's listener (DIA-1).

use crate::adapter::Adapter;
use crate::ineffective::of_form;
use postroad_amqp_codec::performative::Open;
use postroad_engine_api::{ConsumerSource, ConsumerSpec};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{MISSING, Names};
use postroad_model::ineffective::{Advice, of_target};
use postroad_model::message::Incoming;
use postroad_model::name::shorten;
use postroad_model::refusal::Refusal;

/// The address to which a link or a message sends. Only a composite one gives several.
pub(crate) fn targets(names: &Names, text: &str, kind: Option<Kind>) -> Result<Vec<Address>, Refusal> {
    if names.is_activemq() { names.targets(text, kind) } else { Ok(vec![Address::parse(text, kind)?]) }
}

/// The consumer of an address, with the options in that address.
pub(crate) fn consumer(names: &Names, text: &str, kind: Option<Kind>) -> Result<ConsumerSpec, Refusal> {
    if !names.is_activemq() {
        return Ok(ConsumerSpec::new(ConsumerSource::Address(Address::parse(text, kind)?)));
    }
    let (sources, options) = names.sources(text, kind)?;
    // The link's credit is the prefetch.
    Ok(ConsumerSpec {
        selector: options.selector,
        no_local: options.no_local,
        skips_retained: options.skips_retained,
        is_retroactive: options.is_retroactive,
        priority: options.priority.unwrap_or(0),
        exclusive: options.exclusive,
        ..ConsumerSpec::of_sources(sources)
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
        self.is_qpid_jms = product == Some("QpidJMS");
        if product == Some("postroad-client") {
            self.names = Names::default();
            self.is_mqi = open.container_id.starts_with("mqi-");
        }
    }

    /// Warns once if `find` knows an address as another broker's, or if it has a meaning only in ActiveMQ's dialect.
    pub(crate) fn check_address(&mut self, address: Option<&str>, find: impl FnOnce(&str) -> Option<Advice>) {
        let Some(address) = address else { return };
        if let Some(advice) = of_form(address).or_else(|| find(address)) {
            self.warn_of(advice);
        } else if self.names.misses_dialect(address) {
            let (peer, client) = self.who();
            tracing::warn!(%peer, %client, name = shorten(address), "{MISSING}");
        }
    }

    /// Gives a message of an anonymous producer the broker's address for its `to`. If that names several, it returns them.
    pub(crate) fn readdress(&mut self, message: &mut Incoming) -> Result<Vec<Address>, Refusal> {
        self.check_address(message.to.as_deref(), |to| of_target(to, message.to_kind));
        let Some(to) = message.to.as_mut().filter(|_| self.names.is_activemq()) else {
            return Ok(Vec::new());
        };
        let all = targets(&self.names, to, message.to_kind)?;
        let [address] = &all[..] else { return Ok(all) };
        (*to, message.to_kind) = (address.to_string(), address.kind);
        Ok(Vec::new())
    }
}
