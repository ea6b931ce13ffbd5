//! The HTTP client by which the broker calls other services.

use postroad_tls::Trust;
use std::time::Duration;
use ureq::config::ConfigBuilder;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::typestate::AgentScope;

/// A client that trusts these authorities, uses no proxy, and gives each request this time.
pub(crate) fn agent(trust: &Trust, patience: Duration) -> ConfigBuilder<AgentScope> {
    let roots: Vec<_> = trust.authorities().map(|der| Certificate::from_der(der).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&roots))
        .unversioned_rustls_crypto_provider(postroad_tls::provider());
    ureq::Agent::config_builder().tls_config(tls.build()).proxy(None).timeout_global(Some(patience))
}
