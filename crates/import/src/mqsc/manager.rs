//! The queue manager and its listeners: `[broker]`, `[[listener]]`, `[[user]]`.

use super::Importer;
use super::objects::Object;
use crate::Fate;
use crate::attributes::message_size;
use crate::document::{CERTIFICATE, Head, is_host};
use postroad_model::fields::unit::show_size;
use postroad_model::name::{check_broker_name, check_queue_name};

/// The imported administrator.
pub(super) const USER: &str = "postroad";

impl Importer {
    pub(super) fn name(&mut self, name: Option<&str>) {
        let broker = self.out.table(Head::Broker);
        match name.filter(|name| check_broker_name(name).is_ok()) {
            Some(name) => {
                broker.set("name", name);
            }
            None => {
                let advice = "Set name = \"...\" to the queue manager name: other brokers use it as this broker's address.";
                broker.comment(advice);
            }
        }
    }

    pub(super) fn manager(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        self.out.table(Head::Broker).comment(&description);
        for (keyword, key) in [("DEADQ", "dead_letter_queue"), ("DEFXMITQ", "default_xmitq")] {
            let Some(attribute) = object.take(keyword) else { continue };
            let queue = attribute.value();
            let is_local = self.queues.get(queue).is_none_or(|kind| *kind == "QLOCAL");
            if queue.is_empty() {
                let note = if keyword == "DEADQ" { "the dead-letter queue is 'DLQ'" } else { "" };
                self.note(&attribute, Fate::Needless, note);
            } else if check_queue_name(queue).is_ok() && is_local {
                self.out.table(Head::Broker).set(key, queue);
                self.note(&attribute, Fate::Taken, key);
            } else {
                self.note(&attribute, Fate::Missing, "the name does not refer to a local queue");
            }
        }
        if let Some(size) = self.number(&mut object, "MAXMSGL", 1..=1_u64 << 30, "max_message_size") {
            self.max_message_size = message_size(size);
            self.out.table(Head::Broker).set("max_message_size", show_size(self.max_message_size));
        }
        if self.hierarchy.reaches_parent || self.cluster.has_peer(object.text("PARENT").trim()) {
            let note = "publications are forwarded over the links to the parent: import the parent with --child and this \
                 queue manager's name";
            self.value(&mut object, "PARENT", Fate::Changed, note);
        } else {
            let note = "no sender channel leads to the parent: if both queue managers are in one cluster, import them with --member";
            self.value(&mut object, "PARENT", Fate::Missing, note);
        }
        if self.directory.is_some() {
            self.value(&mut object, "CONNAUTH", Fate::Taken, "[ldap]");
        }
        // 256 is IBM MQ's default.
        if object.text("MAXHANDS") != "256" {
            self.value(
                &mut object,
                "MAXHANDS",
                Fate::Changed,
                "the limit is [limits] max_links, for each session",
            );
        }
        self.translate(&mut object);
    }

    pub(super) fn listener(&mut self, mut object: Object) {
        let transport = object.text("TRPTYPE");
        if !matches!(transport, "" | "TCP") {
            return self.whole(object, Fate::Missing, "listeners support only TCP");
        }
        let Some(address) = self.address(&mut object, "IPADDR", 1414) else {
            let fate = if object.has_defaults() { Fate::Needless } else { Fate::Missing };
            return self.whole(object, fate, "the port is used by another listener");
        };
        let description = self.description(&mut object);
        self.listeners.push((address, description));
        let note = "mapped to a [[listener]] for AMQP 1.0: JMS applications must switch to Qpid JMS";
        self.subject(&object, Fate::Changed, note);
        self.rest(object, super::keywords::LISTENER);
    }

    /// The address of a listener, from `PORT` and the keyword with its host. `None` if the port is taken.
    pub(super) fn address(&mut self, object: &mut Object, keyword: &str, usual: u16) -> Option<String> {
        let written = object.text("PORT").parse().ok().filter(|port| *port > 0);
        let port = written.unwrap_or(usual);
        if !self.ports.insert(port) {
            return None;
        }
        self.is_reachable = true;
        self.number(object, "PORT", 0..=u16::MAX, "the port");
        let host = match object.text(keyword).trim().to_lowercase() {
            host if matches!(host.as_str(), "" | "*") => "0.0.0.0".to_owned(),
            host if host.contains(':') => format!("[{host}]"),
            host => host,
        };
        if is_host(&host) {
            self.value(object, keyword, Fate::Taken, "address");
            return Some(format!("{host}:{port}"));
        }
        self.value(object, keyword, Fate::Missing, "not a valid host: the listener is bound to 127.0.0.1");
        Some(format!("127.0.0.1:{port}"))
    }

    /// The listeners and users. A script that restricts access gets users even without a channel, which another script may define.
    pub(super) fn connections(&mut self) {
        if self.is_reachable {
            self.write_listeners();
        }
        if self.is_reachable || self.is_restricted {
            self.client_users();
            self.peer_users();
            let user = self.out.administrator(USER);
            user.comment("The administrator. IBM MQ uses operating system users: define each as a [[user]] with its groups.");
        }
    }

    fn write_listeners(&mut self) {
        let port = self.cluster_port.unwrap_or(1414);
        let is_needed = self.out.count(Head::Listener) == 0 || !self.called_with_tls.is_empty();
        if self.listeners.is_empty() && is_needed && self.ports.insert(port) {
            let comment = match self.cluster_port {
                Some(_) => {
                    "The script defines no listener. This is the port of its cluster-receiver channel."
                }
                None => "The script defines no listener. This is the default IBM MQ port.",
            };
            self.listeners.push((format!("0.0.0.0:{port}"), comment.to_owned()));
        }
        // IBM MQ has TLS for each channel, Postroad for each listener.
        let channels = self.called_with_tls.iter().cloned().collect::<Option<Vec<_>>>().unwrap_or_default();
        let tls = !channels.is_empty();
        self.share_listener(&channels);
        for (address, comment) in &self.listeners {
            let listener = self.out.listener("amqp", address, tls).comment(comment);
            super::tls::write(listener, &channels, self.users.needs_password);
            self.rules.write(listener, &self.called, true);
            if tls {
                listener.comment(&format!("All inbound channels have SSLCIPH: {CERTIFICATE}."));
            }
        }
        self.out.http_listener();
    }
}
