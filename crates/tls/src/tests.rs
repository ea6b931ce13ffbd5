use super::*;
use rcgen::{CertificateParams, KeyPair};
use std::path::PathBuf;
use tempfile::TempDir;

struct Files(TempDir);

impl Files {
    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// A certificate and its key.
    fn pair(&self, name: &str) -> (PathBuf, PathBuf) {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec![name.to_owned()]).unwrap().self_signed(&key).unwrap();
        let certificate = self.write(&format!("{name}.pem"), &certificate.pem());
        (certificate, self.write(&format!("{name}.key"), &key.serialize_pem()))
    }
}

#[test]
fn a_file_that_can_not_be_used_is_named_with_the_reason() {
    let files = Files(tempfile::tempdir().unwrap());
    let ((one, one_key), (_, other_key)) = (files.pair("one"), files.pair("other"));
    let (absent, text) = (files.0.path().join("absent"), files.write("text", "no PEM"));
    let damaged = files.write("damaged", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    assert!(Identity::read(&one, &one_key).is_ok() && Trust::of_file(&one).is_ok());
    for (certificate, key, wrong, why) in [
        (&absent, &one_key, &absent, "No such file"),
        (&text, &one_key, &text, "no certificate"),
        (&one_key, &one_key, &one_key, "no certificate"),
        (&one, &absent, &absent, "No such file"),
        (&one, &one, &one, "no private key"),
        (&one, &other_key, &other_key, "not the key of the certificate"),
        (&damaged, &one_key, &damaged, "damaged"),
    ] {
        let error = Identity::read(certificate, key).unwrap_err();
        assert!(error.file == *wrong && error.reason.contains(why), "{error}");
    }
    for (file, why) in [(&absent, "No such file"), (&text, "no certificate"), (&damaged, "damaged")] {
        let error = Trust::of_file(file).unwrap_err();
        assert!(error.to_string().contains(why) && error.file == *file, "{error}");
    }
}

#[test]
fn an_authority_that_is_read_again_signs_for_those_who_trust_it() {
    let files = Files(tempfile::tempdir().unwrap());
    let hosts = ["hamburg.example", "10.1.2.3", "::1"].map(str::to_owned);
    let own = make(&hosts).unwrap().authority;
    let (ca, key) = (files.write("ca.pem", &own.certificate), files.write("ca.key", &own.key));
    let now = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let (before, life) = (now(), std::time::Duration::from_secs(3_600));
    let renewed = Authority::read(&ca, &key).unwrap().for_broker(&hosts, life).unwrap();
    let renewed = files.write("renewed.pem", &renewed.certificate);
    Vouching::read(&renewed, &ca).unwrap().authority_for("10.1.2.3").unwrap();
    let facts = Facts::of_file(&renewed).unwrap();
    assert_eq!((facts.name.as_deref(), &facts.hosts[..]), (Some("hamburg.example"), &hosts[..]));
    assert!((before..=now()).contains(&(facts.expires / 1_000 - 3_600)));

    let (foreign, foreign_key) = files.pair("foreign");
    assert!(Authority::read(&foreign, &foreign_key).is_err() && Authority::read(&ca, &foreign_key).is_err());
}

#[test]
fn a_certificate_with_two_common_names_names_nobody() {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CustomDnType(vec![2, 5, 4, 3]), "admin");
    let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
    let der = certificate.der();
    assert_eq!(Facts::of_der(der).unwrap().name, None);
    assert!((0..der.len()).all(|length| Facts::of_der(&der[..length]).is_none()));
}

#[test]
fn a_revocation_list_needs_the_signature_of_the_authority_that_it_names() {
    let files = Files(tempfile::tempdir().unwrap());
    let mut params = CertificateParams::default();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let (own, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let ca = files.write("ca.pem", &params.self_signed(&own).unwrap().pem());
    let read = |key: &KeyPair| {
        let list = rcgen::CertificateRevocationListParams {
            this_update: rcgen::date_time_ymd(2025, 1, 1),
            next_update: rcgen::date_time_ymd(2026, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: Vec::new(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&rcgen::Issuer::from_params(&params, key)).unwrap();
        ClientAuthorities::read(&ca, Some(&files.write("crl.pem", &list.pem().unwrap())))
    };
    read(&own).unwrap();
    assert!(read(&other).unwrap_err().reason.contains("has not signed it"));
}
