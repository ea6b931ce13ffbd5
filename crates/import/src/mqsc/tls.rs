//! `SSLCIPH` and `SSLCAUTH`. IBM MQ has them for each channel, and Postroad for each listener and link.

use super::Importer;
use super::objects::Object;
use super::users::CLIENT_CA;
use crate::Fate;
use crate::account::Subject;
use crate::document::{Head, Table};
use crate::tls::{of_cipher_spec, restrict, weakest};
use postroad_model::tls::TlsPolicy;
use std::rc::Rc;

/// The demands of an inbound channel with TLS.
#[derive(Clone, Debug)]
pub(super) struct ChannelTls {
    subject: Rc<Subject>,
    policy: TlsPolicy,
    /// Its clients need a certificate. Imported links log in with a password instead.
    needs_certificate: bool,
}

impl Importer {
    /// The policy for a channel's `SSLCIPH`; `None` without TLS. A cipher suite that is not supported is reported.
    pub(super) fn cipher_spec(&mut self, object: &Object) -> Option<TlsPolicy> {
        let spec = Some(object.text("SSLCIPH").trim()).filter(|spec| !spec.is_empty())?;
        let policy = of_cipher_spec(spec);
        if policy.is_none() {
            let note = "its SSLCIPH is not supported, so all supported cipher suites are allowed: choose some in tls_ciphers";
            self.subject(object, Fate::Missing, note);
        }
        Some(policy.unwrap_or_default())
    }

    /// Accounts for the TLS of an inbound channel; `None` if it has none.
    pub(super) fn inbound_tls(&mut self, object: &mut Object, note: &str) -> Option<ChannelTls> {
        let policy = self.cipher_spec(object);
        self.value(object, "SSLCIPH", Fate::Changed, note);
        let is_for_clients = matches!(object.text("CHLTYPE"), "SVRCONN" | "AMQP" | "MQTT");
        // Without SSLCAUTH, IBM MQ demands a certificate.
        let is_required = policy.is_some() && object.text("SSLCAUTH") != "OPTIONAL";
        if is_required {
            let (fate, note) = match is_for_clients {
                true if self.users.needs_password => (
                    Fate::Changed,
                    format!("clients need a certificate and a password: store their CA in {CLIENT_CA}"),
                ),
                true => (
                    Fate::Changed,
                    format!(
                        "clients authenticate by certificate: store their CA in {CLIENT_CA}, and do not set passwords for their users"
                    ),
                ),
                false => (
                    Fate::Missing,
                    "the peer logs in with a password: to use a certificate, see the link's auth.certificate"
                        .to_owned(),
                ),
            };
            self.subject(object, fate, &note);
            self.value(object, "SSLCAUTH", fate, &note);
        }
        self.value(object, "SSLCAUTH", Fate::Needless, "");
        let subject = Rc::clone(&object.subject);
        Some(ChannelTls { subject, policy: policy?, needs_certificate: is_required && is_for_clients })
    }

    /// Reports the demands that a listener for all these channels can't keep.
    pub(super) fn share_listener(&mut self, channels: &[ChannelTls]) {
        let (shared, needs_certificate) = common(channels);
        if needs_certificate {
            self.out.table(Head::Tls).set("client_ca", CLIENT_CA);
        }
        for ChannelTls { subject, policy, needs_certificate: own } in channels {
            let looser = [
                (policy.suites().count() < shared.suites().count(), "more than its SSLCIPH allows"),
                (*own && !needs_certificate, "clients without a certificate"),
            ];
            for (_, what) in looser.into_iter().filter(|(is_looser, _)| *is_looser) {
                let note = format!(
                    "its listener also serves other channels, so it accepts {what}: add a [[listener]] for it"
                );
                self.accountant.note(subject, subject.line, "", Fate::Missing, &note);
            }
        }
    }
}

/// The policy that suits all channels, and whether each needs a certificate.
fn common(channels: &[ChannelTls]) -> (TlsPolicy, bool) {
    let needs_certificate = !channels.is_empty() && channels.iter().all(|channel| channel.needs_certificate);
    (weakest(channels.iter().map(|channel| channel.policy.clone())), needs_certificate)
}

/// Writes the demands that all these channels have into their listener.
pub(super) fn write(listener: &mut Table, channels: &[ChannelTls], needs_password: bool) {
    let (policy, needs_certificate) = common(channels);
    restrict(listener, &policy);
    if needs_certificate {
        listener
            .set("client_certificate", if needs_password { "required-with-password" } else { "required" });
    }
}
