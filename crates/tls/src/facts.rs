//! Names and expiry of a certificate (RFC 5280, section 4.1). Whether it is valid is decided by rustls alone.

use crate::{FileError, certificates};
use std::net::IpAddr;
use std::path::Path;
use std::time::SystemTime;
use yasna::models::{ObjectIdentifier, TaggedDerValue};
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, Tag};

const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
const ALTERNATIVE_NAMES: [u64; 4] = [2, 5, 29, 17];

/// The statements of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Facts {
    /// The common name of its subject. `None` if there are several: nobody can tell which one is meant.
    pub name: Option<String>,
    /// The host names and addresses for which it is valid.
    pub hosts: Vec<String>,
    /// Its expiry, in milliseconds since 1970.
    pub expires: u64,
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

    /// Reads a certificate; `None` if it is damaged.
    #[must_use]
    pub fn of_der(certificate: &[u8]) -> Option<Self> {
        let parts =
            |der: &[u8]| yasna::parse_der(der, |all| all.collect_sequence_of(|one| one.read_der())).ok();
        let signed = parts(parts(certificate)?.first()?)?;
        let [_version, _serial, _algorithm, _issuer, validity, subject, _key, rest @ ..] = &signed[..] else {
            return None;
        };
        let expires = yasna::parse_der(parts(validity)?.last()?, time).ok()?;
        let names = yasna::parse_der(subject, common_names).ok()?;
        let name = if let [only] = &names[..] { only.as_str().map(str::to_owned) } else { None };
        let hosts = rest.iter().find_map(|part| yasna::parse_der(part, hosts).ok()).unwrap_or_default();
        Some(Self { name, hosts, expires })
    }
}

fn time(reader: BERReader<'_, '_>) -> ASN1Result<u64> {
    let time = match reader.lookahead_tag()? {
        TAG_UTCTIME => *reader.read_utctime()?.datetime(),
        _ => *reader.read_generalized_time()?.datetime(),
    };
    let since = SystemTime::from(time).duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Ok(since.as_secs().saturating_mul(1_000))
}

fn common_names(subject: BERReader<'_, '_>) -> ASN1Result<Vec<TaggedDerValue>> {
    let attribute = |reader: BERReader<'_, '_>| {
        reader.read_sequence(|pair| Ok((pair.next().read_oid()?, pair.next().read_tagged_der()?)))
    };
    let attributes = subject.collect_sequence_of(|set| set.collect_set_of(attribute))?.into_iter().flatten();
    Ok(attributes.filter(|(kind, _)| *kind.components() == COMMON_NAME).map(|(_, value)| value).collect())
}

fn hosts(extensions: BERReader<'_, '_>) -> ASN1Result<Vec<String>> {
    let all = extensions.read_tagged(Tag::context(3), |list| list.collect_sequence_of(extension))?;
    let Some((_, names)) = all.iter().find(|(kind, _)| *kind.components() == ALTERNATIVE_NAMES) else {
        return Ok(Vec::new());
    };
    let names = yasna::parse_der(names, |list| list.collect_sequence_of(|name| name.read_tagged_der()))?;
    Ok(names.iter().filter_map(host).collect())
}

fn extension(reader: BERReader<'_, '_>) -> ASN1Result<(ObjectIdentifier, Vec<u8>)> {
    reader.read_sequence(|parts| {
        let kind = parts.next().read_oid()?;
        parts.read_optional(|critical| critical.read_bool())?;
        Ok((kind, parts.next().read_bytes()?))
    })
}

/// A `GeneralName`, if it is a `dNSName` or an `iPAddress`.
fn host(name: &TaggedDerValue) -> Option<String> {
    let bytes = name.value();
    match (name.tag().tag_number, bytes.len()) {
        (2, _) => String::from_utf8(bytes.to_vec()).ok(),
        (7, 4) => Some(IpAddr::from(<[u8; 4]>::try_from(bytes).ok()?).to_string()),
        (7, _) => Some(IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_string()),
        _ => None,
    }
}
