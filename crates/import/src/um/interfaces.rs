//! The interfaces of a realm as `[[listener]]`.

use super::Importer;
use crate::Fate;
use crate::document::{CERTIFICATE, is_host};
use crate::xml::{Element, Known, children, tag};
use std::collections::BTreeSet;

const TUNING: &[Known] = &[(
    &[
        "advertise",
        "authtime",
        "backlog",
        "acceptThreads",
        "selectThreads",
        "sendbuffersize",
        "receivebuffersize",
        "allowforinterrealm",
        "EnableNIO",
    ],
    Fate::Needless,
    "",
)];

/// The port of the listener for operators.
const HTTP_PORT: u16 = 8161;

impl Importer<'_> {
    /// Imports `RealmInterfaces`.
    pub(super) fn interfaces(&mut self, set: Element<'_>) {
        self.reading.container(set);
        let mut ports = BTreeSet::from([HTTP_PORT]);
        for wrapper in children(set) {
            // Any other kind may be encrypted, and must not become a plain listener.
            let is_plain = matches!(tag(wrapper), "RealmNSPInterface" | "RealmNHPInterface");
            for element in wrapper.descendants().filter(Element::is_element) {
                match tag(element) {
                    "RealmInterface" => {
                        let outer = element.ancestors().skip(1).take_while(|outer| *outer != set);
                        outer.for_each(|outer| self.reading.container(outer));
                        self.interface(element, !is_plain, &mut ports);
                    }
                    "RealmInterfacePlugin" | "JavascriptConfigEntry" => {
                        let note =
                            "a listener has no plugins: browsers use AMQP, MQTT or STOMP over WebSocket";
                        self.reading.whole(element, Fate::Missing, note);
                    }
                    _ => {}
                }
            }
        }
    }

    fn interface(&mut self, element: Element<'_>, tls: bool, ports: &mut BTreeSet<u16>) {
        let reading = &mut self.reading;
        if ["autostart", "allowclientconnections"]
            .iter()
            .any(|name| reading.flag(element, name) == Some(false))
        {
            return reading.whole(
                element,
                Fate::Missing,
                "it is not started, or takes no clients, so it gets no listener",
            );
        }
        let host = reading.text(element, "adapter").unwrap_or_default();
        let host = if host.contains(':') && !host.starts_with('[') { format!("[{host}]") } else { host };
        let Some(port) = reading.number(element, "port", 1..=u16::MAX).filter(|_| is_host(&host)) else {
            return reading.whole(element, Fate::Missing, "it needs an adapter and a port");
        };
        if !ports.insert(port) {
            return reading.whole(element, Fate::Missing, "the port has another listener");
        }
        self.needs_logins = true;
        self.out.listener("amqp", &format!("{host}:{port}"), tls);
        let note =
            "a [[listener]] for AMQP 1.0: JMS applications change to Qpid JMS, and log in as a [[user]]";
        let note = if tls { format!("{note}; {CERTIFICATE}") } else { note.to_owned() };
        reading.note(element, Fate::Changed, &note);
        for name in ["name", "adapter", "port", "autostart", "allowclientconnections"] {
            reading.attribute(element, name, Fate::Changed, &note);
        }
        reading.known(element, TUNING);
    }
}
