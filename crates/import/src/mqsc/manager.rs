//! The queue manager and its listeners: `[broker]`, `[[listener]]`, `[[user]]`.

use super::objects::Object;
use super::{Importer, keywords};
use crate::Fate;
use crate::document::Head;
use postroad_model::fields::unit::show_size;
use postroad_model::name::{check_broker_name, check_queue_name};

/// The name with which all imported brokers log in at each other, and the file with its password.
pub(super) const USER: &str = "postroad";
pub(super) const PASSWORD_FILE: &str = "secrets/postroad";

impl Importer {
    pub(super) fn name(&mut self, name: Option<&str>) {
        let broker = self.out.table(Head::Broker);
        match name.filter(|name| check_broker_name(name).is_ok()) {
            Some(name) => {
                broker.set("name", name);
            }
            None => {
                let advice =
                    "Write name = \"...\": other brokers find this one by the name of its queue manager.";
                broker.comment(advice);
            }
        }
    }

    pub(super) fn manager(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        self.out.table(Head::Broker).comment(&description);
        for (keyword, key) in [("DEADQ", "dead_letter_queue"), ("DEFXMITQ", "default_xmitq")] {
            let Some(attribute) = object.take(keyword) else { continue };
            let queue = attribute.value.as_str();
            let is_local = self.queues.get(queue).is_none_or(|kind| *kind == "QLOCAL");
            if queue.is_empty() {
                let note = if keyword == "DEADQ" { "the dead-letter queue is 'DLQ'" } else { "" };
                self.note(&attribute, Fate::Needless, note);
            } else if check_queue_name(queue).is_ok() && is_local {
                self.out.table(Head::Broker).set(key, queue);
                self.note(&attribute, Fate::Taken, key);
            } else {
                self.note(&attribute, Fate::Missing, "it is no local queue");
            }
        }
        if let Some(size) = self.number(&mut object, "MAXMSGL", 1..=1_u64 << 30, "max_message_size") {
            self.max_message_size = size;
            self.out.table(Head::Broker).set("max_message_size", show_size(size));
        }
        self.rest(object, keywords::MANAGER);
    }

    pub(super) fn listener(&mut self, mut object: Object) {
        let transport = object.text("TRPTYPE");
        if !matches!(transport, "" | "TCP") {
            return self.whole(object, Fate::Missing, "listeners speak TCP");
        }
        let port = self.number(&mut object, "PORT", 1..=u16::MAX, "the port, for AMQP").unwrap_or(1414);
        let address = self.value(&mut object, "IPADDR", Fate::Taken, "address").unwrap_or_default();
        let host = match address.parse::<std::net::IpAddr>() {
            Ok(std::net::IpAddr::V6(address)) => format!("[{address}]"),
            Ok(std::net::IpAddr::V4(address)) => address.to_string(),
            Err(_) => "0.0.0.0".to_owned(),
        };
        if !self.ports.insert(port) {
            return self.whole(object, Fate::Missing, "the port has another listener");
        }
        let description = self.description(&mut object);
        let listener = self.out.add(Head::Listener);
        listener.comment(&description).set("protocol", "amqp").set("address", format!("{host}:{port}"));
        self.is_reachable = true;
        self.whole(object, Fate::Changed, "a [[listener]] for AMQP 1.0: JMS programs change to Qpid JMS");
    }

    /// Settings that every broker with neighbours or clients elsewhere needs.
    pub(super) fn connections(&mut self) {
        if !self.is_reachable {
            return;
        }
        if self.out.count(Head::Listener) == 0 {
            let listener = self.out.add(Head::Listener);
            listener.comment("The script defines no listener. This is the usual port of a queue manager.");
            listener.set("protocol", "amqp").set("address", "0.0.0.0:1414");
        }
        let http = self.out.add(Head::Listener);
        http.comment("For operators: REST interface, health and metrics.");
        http.set("protocol", "http").set("address", "127.0.0.1:8161");
        let user = self.out.add(Head::User);
        user.comment(
            "The user of the links of all imported brokers. It names no groups, so it is an administrator.",
        );
        user.comment("IBM MQ asks the system for its users. Give each of yours its groups: else no authority entry limits it.");
        user.comment(&format!("Write one password into {PASSWORD_FILE} at each of them."));
        user.set("name", USER)
            .set("password_file", PASSWORD_FILE)
            .set("link", true)
            .set("brokers", vec!["*"]);
    }
}
