//! Names and expiry of a certificate (RFC 5280, section 4.1). Whether it is valid is decided by rustls alone.

use crate::{FileError, certificates};
use std::net::IpAddr;
use std::path::Path;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// The statements of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// The common name of its subject. `None` if there are several: nobody can tell which one is meant.
    pub name: Option<String>,
    /// The host names and addresses for which it is valid.
    pub hosts: Vec<String>,
    /// Its expiry, in milliseconds since 1970.
    pub expires: u64,
    /// A client may show it: it has no extended key usage, or that includes `clientAuth`.
    pub is_for_clients: bool,
}

impl Facts {
    /// Reads the first certificate of a PEM file.
    ///
    /// # Errors
    /// [`FileError`] if the file holds none, or a damaged one.
    pub fn of_file(file: &Path) -> Result<Self, FileError> {
        let facts = certificates(file)?.first().and_then(|first| Self::of_der(first));
        facts.ok_or_else(|| FileError::new(file, "the certificate is damaged"))
    }

    /// The earliest expiry among the certificates of a PEM file: a chain ends with its first certificate to end.
    ///
    /// # Errors
    /// [`FileError`] if the file holds none, or a damaged one.
    pub fn end_of_chain(file: &Path) -> Result<u64, FileError> {
        let ends = certificates(file)?.iter().map(|der| Some(Self::of_der(der)?.expires)).min();
        ends.flatten().ok_or_else(|| FileError::new(file, "a certificate is damaged"))
    }

    /// Reads a certificate; `None` if it is damaged.
    #[must_use]
    pub fn of_der(certificate: &[u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        let names: Vec<_> = certificate.subject().iter_common_name().collect();
        let name = if let [only] = names[..] { only.as_str().ok().map(str::to_owned) } else { None };
        let others = certificate.subject_alternative_name().ok().flatten();
        let hosts = others.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect();
        let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or_default();
        let is_for_clients =
            certificate.extended_key_usage().ok().flatten().is_none_or(|it| it.value.client_auth);
        Some(Self { name, hosts, expires: seconds.saturating_mul(1_000), is_for_clients })
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            Some(short.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?.to_string())
        }
        _ => None,
    }
}
