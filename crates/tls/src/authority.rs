//! A small authority of one's own, for those who have none.

use crate::{Facts, FileError, Identity};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Days that the certificate of a broker lasts by default. Apple's systems refuse one of more than 825.
pub const SERVER_DAYS: u64 = 820;
/// How long an authority lasts.
const LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);
/// The clocks of others may be behind.
const BEFORE: Duration = Duration::from_secs(24 * 3_600);
/// The name of each authority that was made here begins so.
const OURS: &str = "Postroad authority of ";

/// A name can't stand in a certificate, or the system gives no random numbers.
#[derive(Debug, thiserror::Error)]
#[error("failed to create the certificate: {0}")]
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
            let reason = "this CA was not created by Postroad. Request the certificate from the CA's owner";
            return Err(FileError::new(certificate, reason));
        };
        Identity::read(certificate, key)?;
        let text = crate::read_pem(key)?;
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

    /// A revocation list, as PEM, with the certificate in `file` and all that the list in `earlier` has, if that exists. `own` is the
    /// file of this authority's certificate.
    ///
    /// # Errors
    /// [`FileError`] if a file can't be read, or is of another authority.
    pub fn revoke(&self, own: &Path, file: &Path, earlier: &Path) -> Result<String, FileError> {
        let (own_der, der) = (crate::certificates(own)?.remove(0), crate::certificates(file)?.remove(0));
        let read = |der, file| {
            X509Certificate::from_der(der).map_err(|_| FileError::new(file, "the certificate is damaged"))
        };
        let ((_, authority), (_, certificate)) = (read(&own_der, own)?, read(&der, file)?);
        let (issuer, now) = (authority.subject().as_raw(), SystemTime::now());
        if certificate.issuer().as_raw() != issuer || certificate.subject().as_raw() == issuer {
            return Err(FileError::new(file, format!("it was not issued by the CA in {}", own.display())));
        }
        let before = if earlier.exists() {
            crate::revocation::entries(earlier, std::slice::from_ref(&own_der))?
        } else {
            Vec::new()
        };
        if before.iter().any(|entry| entry.issuer != issuer) {
            return Err(FileError::new(
                earlier,
                "it contains another CA's revocation list, which would be overwritten",
            ));
        }
        let mut revoked: BTreeMap<Vec<u8>, SystemTime> = before
            .into_iter()
            .map(|entry| (entry.serial, SystemTime::UNIX_EPOCH + Duration::from_secs(entry.since)))
            .collect();
        revoked.entry(certificate.raw_serial().to_vec()).or_insert(now);
        let entry = |(serial, since): (&Vec<u8>, &SystemTime)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: (*since).into(),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: (now + LIFE).into(),
            crl_number: SerialNumber::from(revoked.len() as u64),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0)
            .and_then(|list| list.pem())
            .map_err(|error| FileError::new(earlier, error.to_string()))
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
    Ok(Made { authority, broker: signer.for_broker(hosts, Duration::from_hours(24 * SERVER_DAYS))? })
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
