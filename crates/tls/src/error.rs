//! Faults of files, and the reasons of failed handshakes, in words that help.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};
use std::io;
use std::path::{Path, PathBuf};

/// The fault of a certificate of version 1, and the remedy.
pub(crate) const VERSION_1: &str = "certificate is X.509 version 1, but version 3 is required: have it reissued with a \
                                    subjectAltName (with 'openssl x509 -req', use -extfile)";

/// A file that can't be used, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} can't be used for TLS: {reason}", file.display())]
pub struct FileError {
    /// The file.
    pub file: PathBuf,
    /// The fault.
    pub reason: String,
}

impl FileError {
    /// A fault of this file.
    pub fn new(file: &Path, reason: impl Into<String>) -> Self {
        Self { file: file.to_owned(), reason: reason.into() }
    }
}

const NO_TLS: &str = "the remote end does not use TLS on this port";
const LOCAL_UNTRUSTED: &str = "the remote end does not trust the local certificate";
const LOCAL_MISSING: &str = "the remote end requires a client certificate";
const LOCAL_EXPIRED: &str = "the local certificate has expired";
const LOCAL_REVOKED: &str = "the local certificate is revoked";
const LOCAL_UNSUITED: &str =
    "the remote end does not accept the local certificate: its extended key usage must include clientAuth";
const REMOTE_EXPIRED: &str = "its certificate has expired";
const REMOTE_REVOKED: &str = "its certificate is revoked";

/// The kind of a failed handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeFailure {
    /// The remote end does not use TLS.
    NoTls,
    /// The remote end refuses the local certificate.
    LocalCertificate,
    /// The remote end's certificate has expired or is revoked.
    RemoteOutdated,
    /// Anything else, such as an unknown CA or a wrong host name.
    Other,
}

impl HandshakeFailure {
    /// The kind of a result of [`reason`], which is all that the client's public error type holds.
    #[must_use]
    pub fn of(reason: &str) -> Self {
        match reason {
            NO_TLS => Self::NoTls,
            LOCAL_MISSING | LOCAL_UNTRUSTED | LOCAL_EXPIRED | LOCAL_REVOKED | LOCAL_UNSUITED => {
                Self::LocalCertificate
            }
            REMOTE_EXPIRED | REMOTE_REVOKED => Self::RemoteOutdated,
            _ => Self::Other,
        }
    }
}

/// Why TLS refused a connection; `None` if the error is none of TLS.
#[must_use]
pub fn reason(error: &io::Error) -> Option<String> {
    let error = error.get_ref()?.downcast_ref::<Error>()?;
    Some(match error {
        Error::InvalidCertificate(wrong) => certificate(wrong),
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => NO_TLS.to_owned(),
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::BadCertificate) => {
            LOCAL_UNTRUSTED.to_owned()
        }
        Error::AlertReceived(AlertDescription::UnsupportedCertificate) => LOCAL_UNSUITED.to_owned(),
        Error::AlertReceived(AlertDescription::CertificateExpired) => LOCAL_EXPIRED.to_owned(),
        Error::AlertReceived(AlertDescription::CertificateRevoked) => LOCAL_REVOKED.to_owned(),
        Error::AlertReceived(AlertDescription::CertificateRequired) => LOCAL_MISSING.to_owned(),
        Error::AlertReceived(AlertDescription::ProtocolVersion) => {
            "the remote end requires another TLS version".to_owned()
        }
        other => other.to_string(),
    })
}

fn certificate(wrong: &CertificateError) -> String {
    match wrong {
        // An authority of the same name as a trusted one, with another key, gives a bad signature.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is not signed by a trusted CA".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => REMOTE_EXPIRED.to_owned(),
        CertificateError::Revoked => REMOTE_REVOKED.to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "its certificate is not valid yet: check the system clocks".to_owned()
        }
        // The verifier's own type is not among what rustls shows.
        other if format!("{other:?}").contains("CaUsedAsEndEntity") => {
            "its certificate is a CA certificate: a broker needs its own certificate, signed by the CA"
                .to_owned()
        }
        other if is_version_1(other) => format!("its {VERSION_1}"),
        other => format!("its certificate is not accepted: {other}"),
    }
}

pub(crate) fn is_version_1(wrong: &CertificateError) -> bool {
    format!("{wrong:?}").contains("UnsupportedCertVersion")
}
