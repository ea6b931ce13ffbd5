//! The JNDI names of a realm as a `jndi.properties` for Qpid JMS. A realm keeps each name as an event of one channel.

use super::Importer;
use crate::Fate;
use crate::document::is_host;
use crate::xml::{Element, children, tag};
use postroad_model::name::{check_channel_name, check_queue_name, normalise_channel_name};
use std::collections::BTreeMap;

/// The channel with the names.
pub(super) const CONTEXT: &str = "naming/defaultContext";

const HEADER: &str = "\
# Imported from a realm of Universal Messaging, for Qpid JMS.
java.naming.factory.initial = org.apache.qpid.jms.jndi.JmsInitialContextFactory
";

/// The target of a JNDI name.
#[derive(Debug)]
pub(super) struct Binding {
    /// The prefix of its key.
    kind: &'static str,
    value: String,
}

impl Importer<'_> {
    /// Imports the `EventsSet` of the channel [`CONTEXT`]. A later event replaces an earlier one of its name.
    pub(super) fn jndi_names(&mut self, set: Element<'_>) {
        self.reading.container(set);
        for event in children(set).filter(|event| tag(*event) == "Event") {
            let property = |name: &str| {
                let mut properties =
                    event.descendants().filter(|it| it.is_element() && tag(*it) == "EventProp");
                properties.find(|it| it.attribute("name") == Some(name))?.attribute("value")
            };
            let name = property("alias").unwrap_or_default();
            let kind = property("alias.stringRefAddr.type").unwrap_or_default();
            let address = property("alias.stringRefAddr.addr").unwrap_or_default();
            match binding(kind, address).filter(|_| !name.is_empty()) {
                Some(binding) => {
                    let note = match binding.kind {
                        "connectionfactory" => {
                            "mapped to a Qpid JMS connection factory (URL only) in the --jndi file"
                        }
                        _ => "mapped to a JNDI name in the --jndi file",
                    };
                    self.reading.whole(event, Fate::Changed, note);
                    self.bindings.insert(name.to_owned(), binding);
                }
                None => {
                    let why = match kind.starts_with("XA") {
                        true => {
                            "Qpid JMS does not support XA: use the ActiveMQ client with an OpenWire listener"
                        }
                        false => "only queues, topics and supported connection factories can be imported",
                    };
                    let note =
                        format!("the JNDI name '{}' is not imported: {why}", crate::account::shown(name));
                    self.reading.whole(event, Fate::Missing, &note);
                    self.bindings.remove(name);
                }
            }
        }
    }
}

fn binding(kind: &str, address: &str) -> Option<Binding> {
    let store = normalise_channel_name(address);
    match kind {
        "Queue" => check_queue_name(&store).is_ok().then_some(Binding { kind: "queue", value: store }),
        "Topic" => check_channel_name(&store).is_ok().then_some(Binding { kind: "topic", value: store }),
        "ConnectionFactory" | "QueueConnectionFactory" | "TopicConnectionFactory" => {
            let urls: Vec<String> = address.split(',').map(url).collect::<Option<_>>()?;
            let value =
                if urls.len() == 1 { urls.concat() } else { format!("failover:({})", urls.join(",")) };
            Some(Binding { kind: "connectionfactory", value })
        }
        _ => None,
    }
}

/// The URL of the listener that replaces the interface with this one.
fn url(realm_url: &str) -> Option<String> {
    let (scheme, rest) = realm_url.trim().split_once("://")?;
    let scheme = match scheme {
        "nsp" | "nhp" => "amqp",
        "nsps" | "nhps" => "amqps",
        _ => return None,
    };
    let (host, port) = rest.trim_end_matches('/').rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    is_host(host).then(|| format!("{scheme}://{host}:{port}"))
}

/// The text of the file; `None` without names.
pub(super) fn properties(bindings: &BTreeMap<String, Binding>) -> Option<String> {
    let line = |(name, Binding { kind, value }): (&String, &Binding)| {
        format!("{kind}.{} = {}\n", escape(name, " =:\\"), escape(value, " \\"))
    };
    (!bindings.is_empty()).then(|| HEADER.to_owned() + &bindings.iter().map(line).collect::<String>())
}

/// Text as `java.util.Properties` reads it in any encoding, with a backslash before each character of `special`.
fn escape(text: &str, special: &str) -> String {
    let escaped = |unit: u16| match u8::try_from(unit).map(char::from) {
        Ok(sign) if special.contains(sign) => format!("\\{sign}"),
        Ok(sign) if sign.is_ascii_graphic() => sign.to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escaped).collect()
}
