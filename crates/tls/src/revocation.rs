//! Revoked certificates of clients. rustls takes only the first list of an issuer, and asks no list about an authority that is itself
//! trusted. Here every list counts, for every certificate between a client and its root.

use crate::FileError;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use x509_parser::prelude::{CertificateRevocationList, FromDer, ReasonCode, X509Certificate, X509Error};

/// The certificates that are revoked, and the authorities of clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revocations {
    revoked: BTreeSet<String>,
    authorities: Vec<CertificateDer<'static>>,
}

/// One entry of a revocation list.
pub(crate) struct Entry {
    /// The name of its issuer, in DER form.
    pub(crate) issuer: Vec<u8>,
    pub(crate) serial: Vec<u8>,
    /// When it was revoked, in seconds since 1970.
    pub(crate) since: u64,
}

/// The entries of all lists in a PEM file. A list that names one of these authorities must have its signature. That of another authority
/// counts unchecked: only clients show its certificate, and a list can only lock somebody out.
pub(crate) fn entries(file: &Path, authorities: &[CertificateDer<'_>]) -> Result<Vec<Entry>, FileError> {
    let lists: Vec<CertificateRevocationListDer<'_>> = crate::forms::all(file, "revocation list")?;
    let mut entries = Vec::new();
    for der in &lists {
        let (_, list) = CertificateRevocationList::from_der(der)
            .map_err(|error| FileError::new(file, format!("a revocation list is damaged: {error}")))?;
        if is_forged(&list, authorities) {
            let issuer = list.issuer();
            return Err(FileError::new(
                file,
                format!("a revocation list is not signed by its stated issuer '{issuer}'"),
            ));
        }
        let revoked = list.iter_revoked_certificates();
        let revoked = revoked
            .filter(|entry| entry.reason_code().is_none_or(|(_, why)| why != ReasonCode::RemoveFromCRL));
        entries.extend(revoked.map(|entry| Entry {
            issuer: list.issuer().as_raw().to_vec(),
            serial: entry.raw_serial().to_vec(),
            since: u64::try_from(entry.revocation_date.timestamp()).unwrap_or_default(),
        }));
    }
    Ok(entries)
}

fn is_forged(list: &CertificateRevocationList<'_>, authorities: &[CertificateDer<'_>]) -> bool {
    let authorities = authorities.iter().filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1));
    let mut named =
        authorities.filter(|authority| authority.subject().as_raw() == list.issuer().as_raw()).peekable();
    let is_wrong = |authority: X509Certificate<'_>| {
        !matches!(
            list.verify_signature(authority.public_key()),
            Ok(()) | Err(X509Error::SignatureUnsupportedAlgorithm)
        )
    };
    named.peek().is_some() && named.all(is_wrong)
}

/// A certificate is known by its issuer and its serial number (RFC 5280, section 4.1.2.2).
fn id(issuer: &[u8], serial: &[u8]) -> String {
    postroad_model::message_id::hex(&[issuer, serial].concat())
}

impl Revocations {
    pub(crate) fn read(
        authorities: Vec<CertificateDer<'static>>,
        lists: Option<&Path>,
    ) -> Result<Self, FileError> {
        let entries = lists.map(|file| entries(file, &authorities)).transpose()?.unwrap_or_default();
        Ok(Self {
            revoked: entries.iter().map(|entry| id(&entry.issuer, &entry.serial)).collect(),
            authorities,
        })
    }

    /// The ids of the first of these certificates, and of all above it, among these and the authorities.
    pub fn path_of<'a>(&'a self, shown: impl IntoIterator<Item = &'a CertificateDer<'a>>) -> Vec<String> {
        let all = shown.into_iter().chain(&self.authorities);
        let mut rest: Vec<_> = all.filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1)).collect();
        let mut open: Vec<_> = rest.drain(..rest.len().min(1)).collect();
        let mut path = Vec::new();
        while let Some(certificate) = open.pop() {
            let issuer = certificate.issuer().as_raw();
            path.push(id(issuer, certificate.raw_serial()));
            open.extend(rest.extract_if(.., |above| above.subject().as_raw() == issuer));
        }
        path
    }

    /// Whether a certificate on a path of [`Self::path_of`] is revoked.
    #[must_use]
    pub fn has_any(&self, path: &[String]) -> bool {
        path.iter().any(|id| self.revoked.contains(id))
    }
}

/// The verifier of rustls, and then the lists.
#[derive(Clone, Debug)]
pub(crate) struct Verifier {
    pub(crate) chains: Arc<dyn ClientCertVerifier>,
    pub(crate) revocations: Arc<Revocations>,
    /// A client without a certificate fails the handshake.
    pub(crate) is_mandatory: bool,
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chains.verify_client_cert(own, between, now)?;
        // A certificate that can't be read here would be on no list.
        let mut shown = std::iter::once(own).chain(between);
        if shown.any(|der| X509Certificate::from_der(der).is_err()) {
            return Err(CertificateError::BadEncoding.into());
        }
        let path = self.revocations.path_of(std::iter::once(own).chain(between));
        if self.revocations.has_any(&path) { Err(CertificateError::Revoked.into()) } else { Ok(verified) }
    }

    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chains.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
