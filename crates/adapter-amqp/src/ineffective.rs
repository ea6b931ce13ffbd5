//! Settings of a connection or a link that have no effect here. Each gets a warning (DIA-8).

use crate::adapter::Adapter;
use crate::source::{RABBITMQ_PRIORITY, Wanted, priority};
use postroad_amqp_codec::Value;
use postroad_amqp_codec::performative::{Attach, Open};
use postroad_amqp_codec::terminus::Source;
use postroad_model::ineffective::{Advice, VIRTUAL_HOSTS};

/// The form of an address that only another broker knows. Here all of it is the name of a queue or a topic.
pub(crate) fn of_form(address: &str) -> Option<Advice> {
    const QUEUE: &str = "use queue://NAME";
    const EXCHANGE: &str = "exchanges are not supported: use topic://NAME";
    const TEMPORARY: &str = "for a temporary queue, request a dynamic source or target";
    const WHOLE: [Advice; 2] =
        [("/management", "this management address is not supported: use the REST API"), ("/queue", QUEUE)];
    const PREFIXES: [Advice; 8] = [
        ("/queues/", QUEUE),
        ("/amq/queue/", QUEUE),
        ("/exchange/", EXCHANGE),
        ("/exchanges/", EXCHANGE),
        ("temp-queue://", TEMPORARY),
        ("temp-topic://", TEMPORARY),
        ("share:", "use topic://NAME with the capabilities 'shared' and 'global'"),
        ("private:", "use topic://NAME"),
    ];
    let whole = WHOLE.iter().find(|(known, _)| address == *known);
    whole.or_else(|| PREFIXES.iter().find(|(known, _)| address.starts_with(known))).copied()
}

impl Adapter {
    /// Names a setting without effect in the log, once.
    pub(crate) fn warn_of(&mut self, advice: Advice) {
        self.warnings.warn(&self.peer_address, &self.client, advice);
    }

    /// Warns of a virtual host of RabbitMQ other than its default.
    pub(crate) fn check_open(&mut self, open: &Open) {
        if open.hostname.as_deref().and_then(|it| it.strip_prefix("vhost:")).is_some_and(|it| it != "/") {
            self.warn_of(("hostname", VIRTUAL_HOSTS));
        }
    }

    /// Warns of all that a receiver has asked for and does not get. Few libraries compare the broker's answer with their request.
    pub(crate) fn check_source(&mut self, attach: &Attach, asked: &Source, wanted: &Wanted) {
        let filters = |source: &Source| {
            source.filter.iter().flat_map(|all| &all.0).filter(|(_, value)| *value != Value::Null).count()
        };
        if filters(asked) > filters(&wanted.source) {
            let advice = "use a selector with the descriptor apache.org:selector-filter:string; for an offset, use the link \
                 property start-event-id";
            self.warn_of(("filter", advice));
        }
        if asked.timeout != wanted.source.timeout {
            self.warn_of(("timeout", "this option applies only to unshared durable subscriptions"));
        }
        if attach.name.starts_with("share:") && wanted.spec.sharing.is_none() {
            self.warn_of(("share:", "set the capabilities 'shared' and 'global' on the source"));
        }
        if priority(attach.properties.as_ref(), RABBITMQ_PRIORITY).is_err() {
            self.warn_of((RABBITMQ_PRIORITY, "use a 32-bit integer"));
        }
    }
}
