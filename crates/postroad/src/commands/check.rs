//! `postroad check`: judges configuration files before a broker runs with them.

use super::failure::{Failure, Outcome};
use super::print;
use clap::Args;
use postroad_config::{Code, Diagnostic, Options, Password, Severity};
use std::path::{Path, PathBuf};

/// Validate configuration files
///
/// Each finding has a file, line and column, and says how to fix it. The exit code is 1 if there are errors, and 0 if there are
/// only warnings.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad check postroad.toml
  postroad check --json sites/*.toml")]
pub(crate) struct CheckCommand {
    /// The files
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Validate as 'serve --allow-open-remote' would
    #[arg(long)]
    allow_open_remote: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

impl CheckCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let options = Options { allow_open_remote: self.allow_open_remote, ..Options::default() };
        let found: Vec<Diagnostic> = self.files.iter().flat_map(|file| findings(file, &options)).collect();
        let errors = found.iter().filter(|finding| finding.severity == Severity::Error).count();
        if self.json {
            print::json(&serde_json::to_value(&found).unwrap_or_default())?;
        } else {
            for finding in &found {
                print::line(&format!("{finding}\n"))?;
            }
            let warnings = found.len() - errors;
            let counts = [(self.files.len(), "file"), (errors, "error"), (warnings, "warning")];
            print::line(&counts.map(|(count, word)| counted(count, word)).join(", "))?;
        }
        if errors == 0 { Ok(()) } else { Err(Failure::silent()) }
    }
}

/// The faults of a file, and of the certificates and passwords that it names. A password in the environment is the
/// business of the one who starts the broker.
fn findings(file: &Path, options: &Options) -> Vec<Diagnostic> {
    let (config, report) = postroad_config::load(file, options);
    let mut found = report.diagnostics;
    let Some(mut config) = config else { return found };
    let of_users = config.users.iter().filter_map(|user| match &user.password {
        Some(Password::File(path)) => Some((format!("user '{}'", user.name), path.clone())),
        _ => None,
    });
    let of_links = config.definitions.iter().filter_map(|defined| {
        let path = defined.written.settings.get("auth")?.get("password_file")?.as_str()?;
        Some((format!("link '{}'", defined.written.name), PathBuf::from(path)))
    });
    for (owner, path) in of_users.chain(of_links) {
        let place = path.display().to_string();
        match Password::File(path).read().map(|password| postroad_text::password_doubt(&password)) {
            Ok(None) => {}
            Ok(Some(doubt)) => {
                let message = format!("the password of {owner} {doubt}");
                let advice = "the file must contain only the password";
                let mut warning = Diagnostic::of_file(Code::BadValue, &place, message, advice);
                warning.severity = Severity::Warning;
                found.push(warning);
            }
            Err(error) => {
                let message = format!("the password of {owner} can't be read: {error}");
                let advice =
                    "store the password in this file, and make it readable only by the broker's user";
                found.push(Diagnostic::of_file(Code::FileUnreadable, &place, message, advice));
            }
        }
    }
    found.extend(unsuited_certificates(&config));
    if let Err(error) = postroad_server::check_tls(&config) {
        let advice = format!("fix this file, or specify a different one under [tls] in {}", file.display());
        let place = error.file.display().to_string();
        found.push(Diagnostic::of_file(Code::FileUnreadable, &place, error.to_string(), &advice));
    }
    let secrets =
        [config.ldap.as_mut().map(|it| &mut it.secret), config.oauth.as_mut().map(|it| &mut it.secret)];
    for secret in secrets.into_iter().flatten() {
        secret.take_if(|secret| matches!(secret, Password::Environment(_)));
    }
    if let Err(error) = postroad_server::check_company_logins(&config) {
        found.push(Diagnostic::of_file(
            Code::BadValue,
            &file.display().to_string(),
            error.to_string(),
            "correct the [ldap] or [oauth] settings",
        ));
    }
    found
}

fn counted(count: usize, word: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {word}{ending}")
}

/// The client certificates of links and bridges that can't be read, or that their servers would refuse.
fn unsuited_certificates(config: &postroad_config::Config) -> Vec<Diagnostic> {
    let check = |defined: &postroad_config::Definition| {
        let (name, path) =
            (&defined.written.name, defined.written.settings.get("auth")?.get("certificate")?.as_str()?);
        match postroad_tls::Facts::of_file(path.as_ref()) {
            Ok(facts) if facts.is_for_clients => None,
            Ok(_) => {
                let message = format!("the certificate of '{name}' is not valid for clients");
                let advice = "reissue it with clientAuth in its extended key usage";
                let mut found = Diagnostic::of_file(Code::BadValue, path, message, advice);
                // A bridge's server may ignore the usage.
                if defined.written.noun != postroad_model::definition::Noun::Link {
                    found.severity = Severity::Warning;
                }
                Some(found)
            }
            Err(error) => {
                let advice = format!("fix this file, or specify a different one in 'auth' of '{name}'");
                let mut found = Diagnostic::of_file(Code::FileUnreadable, path, error.to_string(), &advice);
                found.severity = Severity::Warning;
                Some(found)
            }
        }
    };
    config.definitions.iter().filter_map(check).collect()
}
