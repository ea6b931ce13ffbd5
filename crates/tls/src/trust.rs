//! The authorities whose signature counts on the certificate of a broker or of a client.

use crate::{FileError, Identity, certificates, provider};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, RootCertStore};
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// The authorities that are trusted, and what a client needs that trusts them. Clones share it.
#[derive(Clone, Debug)]
pub struct Trust {
    authorities: Arc<[CertificateDer<'static>]>,
    config: Arc<ClientConfig>,
}

impl Trust {
    /// The authorities in a PEM file, and nobody else.
    ///
    /// # Errors
    /// [`FileError`] if the file can't be read, or holds none.
    pub fn of_file(file: &Path) -> Result<Self, FileError> {
        let authorities = certificates(file)?;
        let roots = roots(file, &authorities)?;
        Ok(Self::new(authorities, roots))
    }

    /// The authorities that this machine trusts, read when they are first needed. A machine may have none.
    #[must_use]
    pub fn of_system() -> Self {
        static SYSTEM: OnceLock<Trust> = OnceLock::new();
        let read = || {
            // Single certificates that can't be read are of no use to anybody; the others count.
            let authorities = rustls_native_certs::load_native_certs().certs;
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(authorities.iter().cloned());
            Self::new(authorities, roots)
        };
        SYSTEM.get_or_init(read).clone()
    }

    fn new(authorities: Vec<CertificateDer<'static>>, roots: RootCertStore) -> Self {
        let config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the provider serves the usual versions of TLS")
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self { authorities: authorities.into(), config: Arc::new(config) }
    }

    /// The same for a client that shows a certificate of its own.
    #[must_use]
    pub fn showing(mut self, identity: Identity) -> Self {
        let config = Arc::make_mut(&mut self.config);
        config.client_auth_cert_resolver = identity.0;
        config.resumption = rustls::client::Resumption::disabled();
        self
    }

    /// Whether the client shows a certificate.
    #[must_use]
    pub fn shows_certificate(&self) -> bool {
        self.config.client_auth_cert_resolver.has_certs()
    }

    /// The TLS settings of a client.
    #[must_use]
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.config)
    }

    /// The certificates of the authorities, in DER form.
    pub fn authorities(&self) -> impl Iterator<Item = &[u8]> {
        self.authorities.iter().map(AsRef::as_ref)
    }
}

/// The authorities that sign the certificates of clients. A client may come without one.
#[derive(Clone, Debug)]
pub struct ClientAuthorities(pub(crate) Arc<dyn ClientCertVerifier>);

impl ClientAuthorities {
    /// The authorities in a PEM file, and their lists of revoked certificates in another one.
    ///
    /// # Errors
    /// [`FileError`] names the file that can't be used.
    pub fn read(file: &Path, revoked: Option<&Path>) -> Result<Self, FileError> {
        let roots = Arc::new(roots(file, &certificates(file)?)?);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
            .allow_unauthenticated()
            .with_crls(revoked.map(revocation_lists).transpose()?.unwrap_or_default())
            // An authority without a list has revoked nothing.
            .allow_unknown_revocation_status()
            .build();
        verifier.map(Self).map_err(|error| FileError::new(revoked.unwrap_or(file), error.to_string()))
    }
}

fn revocation_lists(file: &Path) -> Result<Vec<CertificateRevocationListDer<'static>>, FileError> {
    let read =
        CertificateRevocationListDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let lists = read.map_err(|error| FileError::pem(file, "revocation list", &error))?;
    if lists.is_empty() {
        return Err(FileError::new(file, "it holds no revocation list (-----BEGIN X509 CRL-----)"));
    }
    Ok(lists)
}

fn roots(file: &Path, authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, FileError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        let added = roots.add(authority.clone());
        added.map_err(|error| FileError::new(file, format!("a certificate is damaged: {error}")))?;
    }
    Ok(roots)
}
