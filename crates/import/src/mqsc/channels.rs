//! Channels: `[[link]]`.

use super::objects::Object;
use super::{Importer, keywords};
use crate::Fate;
use crate::attributes::message_size;
use crate::document::{CERTIFICATE, DISABLED_FOR_TLS, Head};
use postroad_model::definition::{
    Compression, DestinationPattern, Direction, Initiate, LinkRights, LinkSettings,
};
use postroad_model::name::check_broker_name;

/// IBM MQ's limit for the name of a channel. One that is so long may have been cut.
const LONGEST_NAME: usize = 20;
pub(super) const USUAL_PORT: &str = "1414";

impl Importer {
    pub(super) fn channel(&mut self, mut object: Object) {
        if matches!(object.text("CHLTYPE"), "CLUSSDR" | "CLUSRCVR") {
            self.out.table(Head::Broker).set("use_advertised", true);
        }
        let is_called = object.text("CONNAME").trim().is_empty();
        match object.text("CHLTYPE") {
            "SVRCONN" => {
                self.listened(object, "clients connect to the [[listener]] and log in as a [[user]]");
            }
            "CLNTCONN" => self.whole(object, Fate::Needless, "set the broker's address in the application"),
            "AMQP" => self.own_port(object, "amqp", 5672),
            "MQTT" => self.own_port(object, "mqtt", 1883),
            "SDR" | "SVR" if !is_called => self.link(object, Direction::Out, Initiate::Always),
            "RQSTR" if !is_called => self.link(object, Direction::In, Initiate::Always),
            "SVR" => self.link(object, Direction::Out, Initiate::Never),
            "RCVR" | "RQSTR" => self.link(object, Direction::In, Initiate::Never),
            "CLUSSDR" if self.cluster.has_receiver(&object) => {
                self.whole(object, Fate::Changed, "replaced by the [[link]] to that cluster member");
            }
            "CLUSSDR" => {
                let to = match self.member_of(&object) {
                    Some(_) => "The member name in 'to' is derived from the channel name: verify it",
                    None => "If that member also connects to this one, set 'to' to its name",
                };
                let note = &format!(
                    "mapped to a bidirectional link to one cluster member, through which all others are reached. To avoid this single \
                     point of failure, add their scripts with --member. {to}"
                );
                self.value(&mut object, "CLUSTER", Fate::Changed, note);
                self.value(&mut object, "CLUSNL", Fate::Changed, note);
                self.link(object, Direction::Both, Initiate::Always);
            }
            "CLUSRCVR" => {
                let first = first_address(&object);
                self.cluster_port = self.cluster_port.or_else(|| first?.rsplit_once(':')?.1.parse().ok());
                self.takes_messages = true;
                self.member_priority(&mut object);
                self.listened(object, "other members connect to the [[listener]], with one link per member");
            }
            "" => self.whole(object, Fate::Missing, "CHLTYPE is missing"),
            _ => self.whole(object, Fate::Missing, "the importer does not support this channel type"),
        }
    }

    /// Notes which member has which address. A second link to a member starts only if it has the member's name.
    pub(super) fn learn_members(&mut self, objects: &[Object]) {
        let senders =
            objects.iter().filter_map(|sender| Some((first_address(sender)?, self.member_of(sender)?)));
        self.member_names = senders.chain(self.cluster.addresses()).collect();
    }

    fn member_at(&self, channel: &Object) -> Option<String> {
        self.member_names.get(&first_address(channel)?).cloned()
    }

    /// The member that a cluster sender calls. The sender has the name of that member's receiver, which is probably formed as the own one is.
    fn member_of(&self, sender: &Object) -> Option<String> {
        let is_whole = sender.text("CHLTYPE") == "CLUSSDR" && sender.name.len() < LONGEST_NAME;
        let own = self.own_name.as_deref().filter(|_| is_whole)?;
        let is_apart = |(before, after): &(&str, &str)| {
            !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
        };
        let forms = self.cluster_receivers.iter().filter_map(|name| name.rsplit_once(own)).filter(is_apart);
        let mut names =
            forms.filter_map(|(before, after)| sender.name.strip_prefix(before)?.strip_suffix(after));
        names.find(|name| *name != own && check_broker_name(name).is_ok()).map(str::to_owned)
    }

    /// A channel that the listeners replace.
    fn listened(&mut self, mut object: Object, note: &str) {
        self.called(&mut object);
        self.value(&mut object, "DESCR", Fate::Needless, "");
        self.subject(&object, Fate::Changed, note);
        let own = if object.text("CHLTYPE") == "CLUSRCVR" { keywords::RECEIVER } else { keywords::CLIENTS };
        self.rest_of_channel(object, own);
    }

    /// Notes all that is left of a channel. `own` has the keywords whose meaning depends on its type.
    fn rest_of_channel(&mut self, mut object: Object, own: &[keywords::Known]) {
        // 0 stands for the limit of the queue manager.
        let size = object.text("MAXMSGL").parse().ok();
        if size.is_some_and(|size| size == 0 || message_size(size) >= self.max_message_size) {
            self.value(&mut object, "MAXMSGL", Fate::Needless, "the broker's max_message_size applies");
        } else {
            let note = "links and listeners have no size limit, so larger messages pass: set max_message_size of the broker or the queues";
            self.value(&mut object, "MAXMSGL", Fate::Missing, note);
        }
        self.rest(object, &[own, keywords::CHANNEL].concat());
    }

    /// A channel that is called at the listeners of the queue manager.
    fn called(&mut self, object: &mut Object) {
        self.is_reachable = true;
        self.inbound(object);
        let note = "the listener uses TLS only if all inbound channels have SSLCIPH; otherwise add a listener with tls = true";
        let tls = self.inbound_tls(object, note);
        self.called_with_tls.push(tls);
        self.called.push(object.name.clone());
    }

    /// A channel for AMQP or MQTT clients is a listener.
    fn own_port(&mut self, mut object: Object, protocol: &str, usual: u16) {
        let Some(address) = self.address(&mut object, "LOCLADDR", usual) else {
            return self.whole(object, Fate::Missing, "the port is used by another listener");
        };
        self.inbound(&mut object);
        let note = format!("mapped to tls = true, tls_min_version and tls_ciphers: {CERTIFICATE}");
        let tls = self.inbound_tls(&mut object, &note);
        let description = self.description(&mut object);
        self.share_listener(tls.as_slice());
        let listener = self.out.listener(protocol, &address, tls.is_some()).comment(&description);
        super::tls::write(listener, tls.as_slice(), self.users.needs_password);
        // Channels for MQTT have no CHLAUTH.
        if protocol == "amqp" {
            self.rules.write(listener, std::slice::from_ref(&object.name), false);
        }
        self.subject(&object, Fate::Changed, "mapped to a [[listener]], where clients log in as a [[user]]");
        self.rest_of_channel(object, keywords::CLIENTS);
    }

    fn link(&mut self, mut object: Object, direction: Direction, initiate: Initiate) {
        self.is_reachable = true;
        self.takes_messages |= direction == Direction::In;
        let description = self.description(&mut object);
        let is_tls = !object.text("SSLCIPH").trim().is_empty();
        let mut link = LinkSettings {
            to: self.member_at(&object).unwrap_or_default(),
            direction,
            initiate,
            enabled: !is_tls && self.started.get(&("CHANNEL", object.name.clone())) != Some(&false),
            // In IBM MQ only messages that name another queue manager cross.
            exclude: vec![DestinationPattern::queue(">")],
            ..LinkSettings::default()
        };
        if !self.hierarchy.carries_topics(&object) {
            link.exclude.push(DestinationPattern::topic("#"));
        }
        if initiate == Initiate::Always {
            let scheme = if is_tls { "amqps" } else { "amqp" };
            let names = self.value(
                &mut object,
                "CONNAME",
                Fate::Changed,
                "mapped to the link's address: the peer must have an AMQP listener at this address",
            );
            link.address = addresses(&names.unwrap_or_default(), scheme, USUAL_PORT);
            self.log_in(&mut object, &mut link);
            crate::tls::restrict_link(&mut link, self.cipher_spec(&object).unwrap_or_default());
        }
        if let Some(count) = self.number(&mut object, "MRRTY", 0..=u32::MAX, "message_retry_count") {
            link.message_retry_count = count;
        }
        if let Some(interval) =
            self.number(&mut object, "MRTMR", 0..=u64::from(u32::MAX), "message_retry_interval")
        {
            link.message_retry_interval = interval;
        }
        link.compression = self.compression(&mut object);
        if initiate == Initiate::Never {
            if is_tls {
                self.subject(
                    &object,
                    Fate::Changed,
                    "the link is disabled: set enabled = true once its listener uses TLS",
                );
            }
            self.called(&mut object);
        }
        link.xmitq.extend(self.value(&mut object, "XMITQ", Fate::Taken, "xmitq"));
        self.value(&mut object, "SSLCIPH", Fate::Changed, DISABLED_FOR_TLS);
        for keyword in ["USERID", "PASSWORD"] {
            self.value(
                &mut object,
                keyword,
                Fate::Changed,
                "the link logs in as the user in its 'auth' instead",
            );
        }
        if self.define(Head::Link, &object, &link, &description) {
            self.subject(&object, Fate::Taken, "[[link]]");
        }
        self.rest_of_channel(object, &[]);
    }

    /// Gives a link that connects its credentials, and its peer the limits of the channel.
    fn log_in(&mut self, object: &mut Object, link: &mut LinkSettings) {
        link.auth = Some(self.link_auth(&object.name));
        if link.direction == Direction::Both {
            self.limit_member(&self.cluster_receivers.clone(), &object.name, link);
        } else if link.direction == Direction::In && !matches!(object.text("MCAUSER").trim(), "" | "mqm") {
            link.rights = LinkRights::Granted;
            let note = "its MCAUSER is mapped to rights = \"granted\": the peer can send only to destinations that an [[authority]] \
                        grants to user:BROKER";
            self.subject(object, Fate::Changed, note);
        }
        // The other end can start these channels too.
        if matches!(object.text("CHLTYPE"), "RQSTR" | "SVR") {
            self.inbound(object);
        }
    }

    /// IBM MQ uses the first technique of `COMPMSG` that the peer supports. `NONE` is its default, and `ANY` only accepts.
    fn compression(&mut self, channel: &mut Object) -> Option<Compression> {
        let first = channel.text("COMPMSG").split(',').next().unwrap_or_default().trim().to_owned();
        if matches!(first.as_str(), "" | "NONE" | "ANY") {
            let note = "the link compresses while the network is the bottleneck; compression = \"off\" prevents that";
            self.value(channel, "COMPMSG", Fate::Needless, note);
            return None;
        }
        self.value(channel, "COMPMSG", Fate::Changed, "mapped to compression = \"on\", which uses Zstandard");
        Some(Compression::On)
    }
}

/// The first address in a channel's `CONNAME`, without a scheme.
pub(super) fn first_address(channel: &Object) -> Option<String> {
    addresses(channel.text("CONNAME"), "", USUAL_PORT).into_iter().next()
}

/// The addresses in `host(port),host(port)`.
pub(super) fn addresses(names: &str, scheme: &str, usual_port: &str) -> Vec<String> {
    let address = |name: &str| {
        let (host, port) = name.split_once('(').unwrap_or((name, usual_port));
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
        assert_eq!(addresses("QM2(1415), host3", "amqp", "1414"), ["amqp://qm2:1415", "amqp://host3:1414"]);
        assert_eq!(addresses("::1(9)", "amqps", "1414"), ["amqps://[::1]:9"]);
        assert!(addresses("", "amqp", "1414").is_empty());
    }
}
