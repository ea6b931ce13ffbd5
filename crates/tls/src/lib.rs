//! Certificates: PEM and DER files, read and made into what both ends of a TLS connection need.
//!
//! This crate knows which authorities count, which certificate is shown, and how to say why a connection was refused.
//! The broker, the client and the command line read the same files with it. It must never know sockets, or the bytes
//! that are sent over them.

mod authority;
mod error;
mod facts;
mod forms;
mod identity;
mod policy;
mod revocation;
mod trust;
mod vouching;

pub use authority::{Authority, IssueError, Issued, Made, SERVER_DAYS, make};
pub use error::{FileError, HandshakeFailure, reason};
pub use facts::Facts;
pub use forms::{pem_block, read_key_pem, read_pem};
pub use identity::Identity;
pub use revocation::Revocations;
pub use rustls::crypto::CryptoProvider;
pub use rustls::pki_types::ServerName;
pub use rustls::{ClientConfig, ServerConfig};
pub use trust::{ClientAuthorities, Trust};
pub use vouching::Vouching;

use rustls::pki_types::CertificateDer;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The cryptography that everybody here uses.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    Arc::clone(PROVIDER.get_or_init(|| Arc::new(rustls::crypto::aws_lc_rs::default_provider())))
}

/// All certificates of a file, at least one.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    forms::all(file, "certificate")
}

#[cfg(test)]
mod tests;
