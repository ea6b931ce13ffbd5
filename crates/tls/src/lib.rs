//! Certificates: PEM files, read and made into what both ends of a TLS connection need.
//!
//! This crate knows which authorities count, which certificate is shown, and how to say why a connection was refused.
//! The broker, the client and the command line read the same files with it. It must never know sockets, or the bytes
//! that are sent over them.

mod authority;
mod error;
mod facts;
mod identity;
mod revocation;
mod trust;
mod vouching;

pub use authority::{Authority, IssueError, Issued, Made, SERVER_DAYS, make};
pub use error::{FileError, reason};
pub use facts::Facts;
pub use identity::Identity;
pub use revocation::Revocations;
pub use rustls::crypto::CryptoProvider;
pub use rustls::pki_types::ServerName;
pub use rustls::{ClientConfig, ServerConfig};
pub use trust::{ClientAuthorities, Trust};
pub use vouching::Vouching;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The cryptography that everybody here uses.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    Arc::clone(PROVIDER.get_or_init(|| Arc::new(rustls::crypto::aws_lc_rs::default_provider())))
}

/// All certificates of a PEM file, at least one.
fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let found = read.map_err(|error| FileError::pem(file, "certificate", &error))?;
    if found.is_empty() {
        return Err(FileError::new(file, "it holds no certificate (-----BEGIN CERTIFICATE-----)"));
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
