//! Channels: `[[link]]`.

use super::manager::{PASSWORD_FILE, USER};
use super::objects::Object;
use super::{Importer, keywords};
use crate::Fate;
use crate::document::Head;
use postroad_model::definition::{DestinationPattern, Direction, Initiate, LinkAuth, LinkSettings};

impl Importer {
    pub(super) fn channel(&mut self, mut object: Object) {
        let is_called = object.text("CONNAME").trim().is_empty();
        match object.text("CHLTYPE") {
            "SVRCONN" => {
                self.is_reachable = true;
                let note = "write tls = true at the listener, and its certificates in [tls]";
                self.value(&mut object, "SSLCIPH", Fate::Missing, note);
                let note = "clients connect to the [[listener]] and log in as a [[user]]";
                self.whole(object, Fate::Changed, note);
            }
            "CLNTCONN" => self.whole(object, Fate::Needless, "programs have the address of the broker"),
            "AMQP" => self.amqp(object),
            "SDR" | "SVR" if !is_called => self.link(object, Direction::Out, Initiate::Always),
            "RQSTR" if !is_called => self.link(object, Direction::In, Initiate::Always),
            "SVR" => self.link(object, Direction::Out, Initiate::Never),
            "RCVR" | "RQSTR" => self.link(object, Direction::In, Initiate::Never),
            "CLUSSDR" | "CLUSRCVR" => {
                let note = "linked brokers share queues of one name: define a [[link]] to each neighbour";
                self.whole(object, Fate::Missing, note);
            }
            "" => self.whole(object, Fate::Missing, "it has no CHLTYPE"),
            _ => self.whole(object, Fate::Missing, "the importer does not know this type of channel"),
        }
    }

    /// A channel for AMQP clients is a listener.
    fn amqp(&mut self, mut object: Object) {
        let port = self.number(&mut object, "PORT", 1..=u16::MAX, "the port").unwrap_or(5672);
        if !self.ports.insert(port) {
            return self.whole(object, Fate::Missing, "the port has another listener");
        }
        self.is_reachable = true;
        self.out.add(Head::Listener).set("protocol", "amqp").set("address", format!("0.0.0.0:{port}"));
        self.whole(object, Fate::Taken, "[[listener]]");
    }

    fn link(&mut self, mut object: Object, direction: Direction, initiate: Initiate) {
        self.is_reachable = true;
        self.takes_messages |= direction == Direction::In;
        let description = self.description(&mut object);
        let is_tls = !object.text("SSLCIPH").trim().is_empty();
        let mut link = LinkSettings {
            direction,
            initiate,
            enabled: !is_tls,
            // In IBM MQ only messages that name another queue manager cross.
            exclude: vec![DestinationPattern::queue(">"), DestinationPattern::topic("#")],
            ..LinkSettings::default()
        };
        if initiate == Initiate::Always {
            let scheme = if is_tls { "amqps" } else { "amqp" };
            let names = self.value(
                &mut object,
                "CONNAME",
                Fate::Changed,
                "address: the neighbour must have an AMQP listener there",
            );
            link.address = addresses(&names.unwrap_or_default(), scheme);
            link.auth = Some(LinkAuth {
                user: USER.into(),
                password_file: Some(PASSWORD_FILE.into()),
                ..LinkAuth::default()
            });
        }
        let queue = self.value(&mut object, "XMITQ", Fate::Taken, "xmitq");
        link.xmitq.extend(queue);
        if let Some(count) = self.number(&mut object, "MRRTY", 0..=u32::MAX, "message_retry_count") {
            link.message_retry_count = count;
        }
        if let Some(interval) =
            self.number(&mut object, "MRTMR", 0..=u64::from(u32::MAX), "message_retry_interval")
        {
            link.message_retry_interval = interval;
        }
        if is_tls {
            let note = "the link is disabled until you write enabled = true and an amqps:// address";
            self.value(&mut object, "SSLCIPH", Fate::Missing, note);
        }
        for keyword in ["USERID", "PASSWORD"] {
            self.value(&mut object, keyword, Fate::Changed, "auth");
        }
        if self.define(Head::Link, &object, &link, &description) {
            self.subject(&object, Fate::Taken, "[[link]]");
        }
        self.rest(object, keywords::CHANNEL);
    }
}

/// The addresses in `host(port),host(port)`.
fn addresses(names: &str, scheme: &str) -> Vec<String> {
    let address = |name: &str| {
        let (host, port) = name.split_once('(').unwrap_or((name, "1414)"));
        let (host, port) = (host.trim().to_lowercase(), port.trim_end().trim_end_matches(')').trim());
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        format!("{scheme}://{host}:{port}")
    };
    names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(address).collect()
}

#[cfg(test)]
mod tests {
    use super::addresses;

    #[test]
    fn connection_names_are_addresses() {
        assert_eq!(addresses("QM2(1415), host3", "amqp"), ["amqp://qm2:1415", "amqp://host3:1414"]);
        assert_eq!(addresses("::1(9)", "amqps"), ["amqps://[::1]:9"]);
        assert!(addresses("", "amqp").is_empty());
    }
}
