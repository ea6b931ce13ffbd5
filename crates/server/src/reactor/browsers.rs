//! Audit records for the queue browsers of one connection. `postroad queue export` is such a browser.

use crate::audit::{Audit, Kind, Record};
use crate::auth::login::Caller;
use postroad_engine::{Command, ConsumerKey, ConsumerSource, Effect, LinkNo};
use postroad_model::address::Address;
use std::collections::BTreeMap;
use std::sync::Arc;

struct Browser {
    address: String,
    /// The destination that the engine has opened.
    resource: String,
    /// `None` until the engine has accepted it.
    consumer: Option<ConsumerKey>,
    delivered: u64,
}

pub(super) struct Browsers {
    audit: Audit,
    caller: Arc<Caller>,
    open: BTreeMap<LinkNo, Browser>,
}

impl Browsers {
    pub(super) fn new(audit: &Audit, caller: &Arc<Caller>) -> Self {
        Self { audit: audit.clone(), caller: Arc::clone(caller), open: BTreeMap::new() }
    }

    pub(super) fn command(&mut self, command: &Command) {
        match command {
            Command::OpenConsumer { link, spec, .. } if spec.browse => {
                let address = match &spec.source {
                    ConsumerSource::Address(address) => address.to_string(),
                    ConsumerSource::Composite(sources) => {
                        sources.iter().map(|it| it.address.to_string()).collect::<Vec<_>>().join(",")
                    }
                    ConsumerSource::Temporary(_) => return,
                };
                self.close(*link);
                self.open.insert(
                    *link,
                    Browser { address, resource: String::new(), consumer: None, delivered: 0 },
                );
            }
            Command::CloseConsumer { consumer, .. } => {
                if let Some((&link, _)) = self.open.iter().find(|(_, it)| it.consumer == Some(*consumer)) {
                    self.close(link);
                }
            }
            _ => {}
        }
    }

    pub(super) fn effect(&mut self, effect: &Effect) {
        match effect {
            Effect::ConsumerOpened { link, consumer, resolved, .. } => {
                let Some(browser) = self.open.get_mut(link) else { return };
                browser.consumer = Some(*consumer);
                let name = Address::parse(&resolved.address, None)
                    .map_or_else(|_| resolved.address.clone(), |it| it.name);
                browser.resource = format!("{}://{name}", if resolved.is_queue { "queue" } else { "topic" });
                self.record("Open a browser", &self.open[link], None);
            }
            Effect::Deliver(delivery) => {
                self.open.entry(delivery.link).and_modify(|browser| browser.delivered += 1);
            }
            Effect::LinkRefused { link, .. } | Effect::DetachLink { link, .. } => self.close(*link),
            _ => {}
        }
    }

    fn close(&mut self, link: LinkNo) {
        if let Some(browser) = self.open.remove(&link).filter(|browser| browser.consumer.is_some()) {
            self.record("Close a browser", &browser, Some(browser.delivered));
        }
    }

    fn record(&self, action: &str, browser: &Browser, count: Option<u64>) {
        let mut record =
            Record::new(Kind::Read, Some(&self.caller), action.to_owned(), browser.address.clone());
        // A composite has its parts in its address.
        if !browser.address.contains(',') {
            record.resolve(browser.resource.clone());
        }
        record.count = count;
        self.audit.submit(record);
    }
}

impl Drop for Browsers {
    fn drop(&mut self) {
        while let Some(&link) = self.open.keys().next() {
            self.close(link);
        }
    }
}
