//! `postroad certificate`: the broker's own authority at work. It reads and writes files, and asks no broker.

use super::failure::{Failure, Outcome};
use super::init::{replace, write};
use super::print::{self, Form};
use clap::{Args, Subcommand};
use postroad_model::name::check_object_name;
use postroad_tls::{Authority, Facts, SERVER_DAYS};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Days that the certificate of a client lasts by default.
const CLIENT_DAYS: u64 = 825;

/// Renew the broker's certificate, and issue or revoke client certificates
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad certificate show tls/broker.pem
  postroad certificate renew --host broker.example.org
  postroad certificate issue shop-1 --days 365
  postroad certificate revoke shop-1.pem")]
pub(crate) struct CertificateCommand {
    #[command(flatten)]
    form: Form,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show the name, the hosts and the expiry of a certificate
    Show {
        /// A PEM file; without it the broker's certificate
        file: Option<PathBuf>,
        /// The directory that 'postroad init' created
        #[arg(long, value_name = "DIR", default_value = "tls", conflicts_with = "file")]
        dir: PathBuf,
    },
    /// Replace the broker's certificate and key; a running broker uses them within seconds
    Renew {
        /// An additional host name or address of the broker; repeatable
        #[arg(long, value_name = "HOST")]
        host: Vec<String>,
        #[command(flatten)]
        signing: Signing,
    },
    /// Write USER.pem and USER.key, with which a client or a peer broker authenticates
    Issue {
        /// The user
        user: String,
        #[command(flatten)]
        signing: Signing,
    },
    /// Add a client certificate to the revocation list; a running broker closes its connections within seconds
    Revoke {
        /// The certificate: a PEM file, or the user whose USER.pem is in the current directory
        certificate: String,
        /// The directory that 'postroad init' created
        #[arg(long, value_name = "DIR", default_value = "tls")]
        dir: PathBuf,
    },
}

#[derive(Debug, Args)]
struct Signing {
    /// The directory that 'postroad init' created
    #[arg(long, value_name = "DIR", default_value = "tls")]
    dir: PathBuf,
    /// Days until the certificate expires [default: 820 for the broker, 825 for a client]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3_650))]
    days: Option<u64>,
}

impl CertificateCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        match self.verb {
            Verb::Show { file, dir } => show(&file.unwrap_or_else(|| dir.join("broker.pem")), self.form),
            Verb::Renew { host, signing } => signing.renew(host, self.form),
            Verb::Issue { user, signing } => signing.issue(&user, self.form),
            Verb::Revoke { certificate, dir } => revoke(&certificate, &dir, self.form),
        }
    }
}

impl Signing {
    fn renew(&self, more: Vec<String>, form: Form) -> Outcome {
        let (authority, life) = self.authority("ca", SERVER_DAYS)?;
        if self.days.is_some_and(|days| days > SERVER_DAYS) {
            print::note(&format!(
                "warning: the validity exceeds {SERVER_DAYS} days. Apple systems reject server certificates valid for more \
                 than 825 days"
            ));
        }
        let file = self.dir.join("broker.pem");
        let mut hosts = match Facts::of_file(&file) {
            Ok(old) => old.hosts,
            Err(error) if more.is_empty() => {
                return Err(failed(error).with_advice("specify all hosts with --host"));
            }
            Err(_) => Vec::new(),
        };
        hosts.retain(|host| !more.contains(host));
        hosts.extend(more);
        let issued = authority.for_broker(&hosts, life).map_err(failed)?;
        replace(&self.dir.join("broker.key"), &issued.key, 0o600)?;
        replace(&file, &issued.certificate, 0o644)?;
        show(&file, form)
    }

    fn issue(&self, user: &str, form: Form) -> Outcome {
        check_object_name(user).map_err(|refusal| Failure::usage(refusal.message))?;
        let [file, key] = ["pem", "key"].map(|ending| file_of(user, ending));
        if let Some(there) = [&file, &key].into_iter().find(|file| file.exists()) {
            return Err(Failure::failed(format!("{} exists", there.display()))
                .with_advice("move or rename the existing file first"));
        }
        // Not ca.pem: the authorities of neighbours are appended there, and they must not make users here.
        let ca = self.dir.join("client-ca.pem");
        if !ca.exists() {
            let owner = format!("clients {}", uuid::Uuid::new_v4().simple());
            let (_, own) = Authority::create(&owner).map_err(failed)?;
            write(&ca.with_extension("key"), &own.key, false, 0o600)?;
            write(&ca, &own.certificate, false, 0o644)?;
            form.remark(&format!("{} written: set it as client_ca in [tls]", ca.display()))?;
        }
        let (authority, life) = self.authority("client-ca", CLIENT_DAYS)?;
        let issued = authority.for_user(user, life).map_err(failed)?;
        write(&key, &issued.key, false, 0o600)?;
        write(&file, &issued.certificate, false, 0o644)?;
        show(&file, form)?;
        form.remark(&format!(
            "private key written to {}. To allow certificate login, set 'certificate' on the user",
            key.display()
        ))
    }

    /// An authority of the folder, and how long its next certificate lasts: not longer than the authority does.
    fn authority(&self, name: &str, usual_days: u64) -> Outcome<(Authority, Duration)> {
        let file = self.dir.join(name).with_extension("pem");
        let authority = Authority::read(&file, &file.with_extension("key")).map_err(failed)?;
        let expires = Duration::from_millis(Facts::of_file(&file).map_err(failed)?.expires);
        let Some(left) = expires.checked_sub(std::time::UNIX_EPOCH.elapsed().map_err(failed)?) else {
            return Err(Failure::failed(format!("the CA in {} has expired", file.display()))
                .with_advice("create a new CA in an empty directory with 'postroad init'"));
        };
        Ok((authority, left.min(Duration::from_hours(24 * self.days.unwrap_or(usual_days)))))
    }
}

/// A file of a user in the present folder. A slash in the name leads to no other folder, and no two users share a file.
fn file_of(user: &str, ending: &str) -> PathBuf {
    PathBuf::from(format!("{}.{ending}", user.replace('%', "%25").replace('/', "%2F")))
}

fn revoke(certificate: &str, dir: &Path, form: Form) -> Outcome {
    let file = Some(PathBuf::from(certificate))
        .filter(|file| file.is_file())
        .unwrap_or_else(|| file_of(certificate, "pem"));
    let (own, list) = (dir.join("client-ca.pem"), dir.join("client-crl.pem"));
    let authority = Authority::read(&own, &own.with_extension("key")).map_err(failed)?;
    replace(&list, &authority.revoke(&own, &file, &list).map_err(failed)?, 0o644)?;
    form.tell(&json!({ "file": file.display().to_string(), "list": list.display().to_string() }), &format!(
        "{} is on the revocation list {}. To enforce the list, set it as client_crl in [tls], if not already set, and reload \
         the configuration",
        file.display(),
        list.display()
    ))
}

fn show(file: &Path, form: Form) -> Outcome {
    let Facts { name, hosts, expires, .. } = Facts::of_file(file).map_err(failed)?;
    let fields =
        json!({ "file": file.display().to_string(), "name": name, "hosts": hosts, "expires": expires });
    let names = if hosts.is_empty() { name.unwrap_or_else(|| "nobody".to_owned()) } else { hosts.join(", ") };
    form.tell(
        &fields,
        &format!(
            "{}: issued for {}, valid until {}",
            file.display(),
            print::harmless(&names),
            print::time(expires)
        ),
    )
}

fn failed(error: impl std::error::Error) -> Failure {
    Failure::failed(error.to_string())
}
