//! A small authority of one's own, for those who have none.

use crate::{Facts, FileError, Identity};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// How long an authority lasts, and the first certificate of a broker.
const LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);
/// The clocks of others may be behind.
const BEFORE: Duration = Duration::from_secs(24 * 3_600);
/// The name of each authority that was made here begins so.
const OURS: &str = "Postroad authority of ";

/// A name can't stand in a certificate, or the system gives no random numbers.
#[derive(Debug, thiserror::Error)]
#[error("no certificate can be made: {0}")]
pub struct IssueError(#[from] rcgen::Error);

/// A certificate and its private key, as PEM.
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// Its private key.
    pub key: String,
}

/// Signs certificates.
pub struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    /// A new authority for this owner, and its own certificate.
    ///
    /// # Errors
    /// [`IssueError`].
    pub fn create(owner: &str) -> Result<(Self, Issued), IssueError> {
        let (key, params) = (KeyPair::generate()?, of_authority(&format!("{OURS}{owner}")));
        let own = Issued { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok((Self(Issuer::new(params, key)), own))
    }

    /// An authority that [`Self::create`] made. Its certificate is the first one in its file.
    ///
    /// # Errors
    /// [`FileError`] if the files can't be read, don't belong together, or are those of another authority.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, FileError> {
        let Some(name) = Facts::of_file(certificate)?.name.filter(|name| name.starts_with(OURS)) else {
            let reason = "Postroad did not make this authority. Get the certificate from its owner";
            return Err(FileError::new(certificate, reason));
        };
        Identity::read(certificate, key)?;
        let text = std::fs::read_to_string(key).map_err(|error| FileError::new(key, error.to_string()))?;
        let pair = KeyPair::from_pem(&text).map_err(|error| FileError::new(key, error.to_string()))?;
        Ok(Self(Issuer::new(of_authority(&name), pair)))
    }

    /// A certificate for a broker that is reached by these names and addresses.
    ///
    /// # Errors
    /// [`IssueError`].
    pub fn for_broker(&self, hosts: &[String], life: Duration) -> Result<Issued, IssueError> {
        let mut params = lasting(first(hosts), life);
        params.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        self.sign(params)
    }

    /// A certificate with which this user logs in. Nobody can pretend to be a broker's listener with it.
    ///
    /// # Errors
    /// [`IssueError`].
    pub fn for_user(&self, user: &str, life: Duration) -> Result<Issued, IssueError> {
        self.sign(lasting(user, life))
    }

    fn sign(&self, mut params: CertificateParams) -> Result<Issued, IssueError> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate()?;
        Ok(Issued { certificate: params.signed_by(&key, &self.0)?.pem(), key: key.serialize_pem() })
    }
}

/// An authority, and the certificate that it gave a broker.
pub struct Made {
    /// Whoever trusts this certificate believes the broker.
    pub authority: Issued,
    /// The broker's certificate.
    pub broker: Issued,
}

/// Makes an authority, and a certificate for a broker that is reached by these names and addresses.
///
/// # Errors
/// [`IssueError`].
pub fn make(hosts: &[String]) -> Result<Made, IssueError> {
    let (signer, authority) = Authority::create(first(hosts))?;
    Ok(Made { authority, broker: signer.for_broker(hosts, LIFE)? })
}

fn first(hosts: &[String]) -> &str {
    hosts.first().map_or("postroad", String::as_str)
}

fn of_authority(name: &str) -> CertificateParams {
    let mut params = lasting(name, LIFE);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn lasting(name: &str, life: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    let now = SystemTime::now();
    (params.not_before, params.not_after) = ((now - BEFORE).into(), (now + life.min(LIFE)).into());
    params
}
