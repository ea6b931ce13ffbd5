//! The forms in which keys and certificates come. PEM and DER are read. The others are named, with the command that converts them.

use crate::FileError;
use ::pem::{EncodeConfig, LineEnding, Pem};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::{self, PemObject};
use std::path::Path;
use x509_parser::prelude::{CertificateRevocationList, FromDer, X509Certificate};

const PKCS12: &str = "it is a PKCS#12 key store. Convert it with 'openssl pkcs12 -in FILE -nokeys -out certificate.pem' and \
                      'openssl pkcs12 -in FILE -nocerts -nodes -out key.pem'; add -legacy for older key stores";
const JAVA: &str = "it is a Java key store (JKS or JCEKS). Convert it with 'keytool -importkeystore -srckeystore FILE \
                    -destkeystore store.p12 -deststoretype PKCS12', then 'openssl pkcs12 -in store.p12 -nokeys -out certificate.pem' and \
                    'openssl pkcs12 -in store.p12 -nocerts -nodes -out key.pem'";
const CMS: &str = "it is an IBM MQ key database (CMS). Export it as PKCS#12 with 'runmqakm -cert -export', and use the exported file";
const ENCRYPTED: &str = "the key is encrypted with a passphrase. Give a broker its passphrase in [tls] key_password_file, and a \
                         command in --tls-key-password-file, or decrypt it with 'openssl pkey -in FILE -out key.pem'";
const OLD_ENCRYPTED: &str = "the key has a passphrase, but another form than PKCS#8 with PBES2 in PEM. Convert it with \
                             'openssl pkey -in FILE -aes256 -out key.pem', or without -aes256 to decrypt it";
const PKCS7: &str =
    "it is a PKCS#7 bundle. Convert it with 'openssl pkcs7 -in FILE -print_certs -out certificate.pem'";
const PKCS7_DER: &str = "it is a PKCS#7 bundle. Convert it with 'openssl pkcs7 -inform DER -in FILE -print_certs -out certificate.pem'";

/// Texts in PEM files that are of no use as they are.
const BLOCKS: [(&str, &str); 6] = [
    ("BEGIN ENCRYPTED PRIVATE KEY", ENCRYPTED),
    ("Proc-Type: 4,ENCRYPTED", OLD_ENCRYPTED),
    ("BEGIN PKCS7", PKCS7),
    (
        "BEGIN TRUSTED CERTIFICATE",
        "it contains OpenSSL trust settings. Remove them with 'openssl x509 -in FILE -out certificate.pem'",
    ),
    (
        "BEGIN OPENSSH PRIVATE KEY",
        "it is an OpenSSH key. Convert a copy with 'ssh-keygen -p -m PKCS8 -f COPY'",
    ),
    (
        "CERTIFICATE REQUEST-----",
        "it is a certificate signing request: use the certificate that your CA issued for it",
    ),
];

/// The start of the object identifiers of PKCS (1.2.840.113549.1). The next number says which standard.
const PKCS: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01";

/// A file with certificates, a key or revocation lists as clean PEM text.
///
/// # Errors
/// [`FileError`] if the file can't be read, or is a key store or another binary form than DER.
pub fn read_pem(file: &Path) -> Result<String, FileError> {
    let unreadable = |error: std::io::Error| FileError::new(file, error.to_string());
    let bytes = postroad_text::file(file).map_err(unreadable)?;
    if let Some(form) = binary_form(file, &bytes) {
        return Err(named(file, form));
    }
    der_as_pem(&bytes).map_or_else(|| postroad_text::text_or_latin1(bytes).map_err(unreadable), Ok)
}

/// All things of one kind in a file, at least one.
pub(crate) fn all<T: PemObject>(file: &Path, thing: &str) -> Result<Vec<T>, FileError> {
    let text = read_pem(file)?;
    let found: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    let found = found.and_then(|all| if all.is_empty() { Err(pem::Error::NoItemsFound) } else { Ok(all) });
    found.map_err(|error| refusal(file, &text, thing, &error))
}

/// The text of a key file, as [`read_pem`] gives it, but decrypted. The passphrase matters only if the key is encrypted.
///
/// # Errors
/// As [`read_pem`], and if the passphrase is wrong.
pub fn read_key_pem(file: &Path, passphrase: Option<&str>) -> Result<String, FileError> {
    let text = read_pem(file)?;
    let Some(passphrase) = passphrase else { return Ok(text) };
    let blocks = ::pem::parse_many(&text)
        .map_err(|error| FileError::new(file, format!("it is not a PEM file: {error}")))?;
    let Some(block) = blocks.iter().find(|block| block.tag() == "ENCRYPTED PRIVATE KEY") else {
        return Ok(text);
    };
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(block.contents()).ok();
    let encrypted = encrypted.filter(|key| key.encryption_algorithm.pbes2().is_some());
    let plain = encrypted.ok_or_else(|| named(file, OLD_ENCRYPTED))?.decrypt(passphrase);
    let plain = plain.map_err(|_| FileError::new(file, "the passphrase does not decrypt the key"))?;
    Ok(pem_block("PRIVATE KEY", plain.as_bytes()))
}

/// DER as a block of PEM with this label.
#[must_use]
pub fn pem_block(label: &str, der: &[u8]) -> String {
    ::pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}

/// The first private key in a file.
pub(crate) fn key(file: &Path, passphrase: Option<&str>) -> Result<PrivateKeyDer<'static>, FileError> {
    let text = read_key_pem(file, passphrase)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|error| refusal(file, &text, "private key", &error))
}

fn refusal(file: &Path, text: &str, thing: &str, error: &pem::Error) -> FileError {
    match (BLOCKS.iter().find(|(mark, _)| text.contains(mark)), error) {
        (Some((_, form)), _) => named(file, &format!("it contains no readable {thing}: {form}")),
        (None, pem::Error::NoItemsFound) => {
            FileError::new(file, format!("it contains no {thing} in PEM or DER format"))
        }
        (None, other) => FileError::new(file, format!("it is not a PEM file: {other}")),
    }
}

/// Puts the file's name into the commands, if a shell takes it as it is.
fn named(file: &Path, form: &str) -> FileError {
    let plain = |name: &&str| name.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    FileError::new(file, form.replace("FILE", file.to_str().filter(plain).unwrap_or("FILE")))
}

fn binary_form(file: &Path, bytes: &[u8]) -> Option<&'static str> {
    if matches!(bytes, [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..]) {
        return Some(JAVA);
    } else if file.extension().is_some_and(|ending| ending == "kdb") && bytes.contains(&0) {
        return Some(CMS);
    }
    let standard = |inner: &[u8]| inner.strip_prefix(&[6])?.get(1..)?.strip_prefix(PKCS)?.first().copied();
    let inner = sequence(bytes)?;
    match (standard(inner), sequence(inner).and_then(standard)) {
        _ if inner.starts_with(&[2, 1, 3]) => Some(PKCS12),
        (Some(7), _) => Some(PKCS7_DER),
        (_, Some(5 | 12)) => Some(OLD_ENCRYPTED),
        _ => None,
    }
}

/// The bytes behind the tag and length of an ASN.1 sequence. Key stores are often BER, which parsers of DER refuse.
fn sequence(bytes: &[u8]) -> Option<&[u8]> {
    let [0x30, length, rest @ ..] = bytes else { return None };
    rest.get(usize::from(length.saturating_sub(0x80))..)
}

/// `None` unless all bytes are DER. Certificates and lists may stand one behind the other.
fn der_as_pem(mut bytes: &[u8]) -> Option<String> {
    let mut text = String::new();
    while !bytes.trim_ascii().is_empty() {
        let (rest, label) = if let Ok((rest, _)) = X509Certificate::from_der(bytes) {
            (rest, "CERTIFICATE")
        } else if let Ok((rest, _)) = CertificateRevocationList::from_der(bytes) {
            (rest, "X509 CRL")
        } else {
            match PrivateKeyDer::try_from(bytes).ok()? {
                PrivateKeyDer::Pkcs1(_) => (&[][..], "RSA PRIVATE KEY"),
                PrivateKeyDer::Sec1(_) => (&[][..], "EC PRIVATE KEY"),
                _ => (&[][..], "PRIVATE KEY"),
            }
        };
        text.push_str(&pem_block(label, &bytes[..bytes.len() - rest.len()]));
        bytes = rest;
    }
    Some(text)
}
