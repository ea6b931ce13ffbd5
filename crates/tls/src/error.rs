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
    pub(crate) fn new(file: &Path, reason: impl Into<String>) -> Self {
        Self { file: file.to_owned(), reason: reason.into() }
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
        ) => "the remote end does not use TLS on this port".to_owned(),
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::BadCertificate) => {
            "the remote end does not trust the local certificate".to_owned()
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the local certificate has expired".to_owned()
        }
        Error::AlertReceived(AlertDescription::CertificateRevoked) => {
            "the local certificate is revoked".to_owned()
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
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "its certificate has expired".to_owned()
        }
        CertificateError::Revoked => "its certificate is revoked".to_owned(),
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
