//! `postroad user`: who may log in.

use super::api::{Api, ApiArgs, Path, read};
use super::define::{Kind, Name, Pattern};
use super::failure::{Failure, Outcome};
use super::print::{self, cell};
use clap::{Args, Subcommand};
use postroad_api::{DefinitionView, Remarks};
use postroad_model::definition::UserSettings;
use postroad_model::fields::Described;
use serde_json::{Map, Value, json};
use std::path::PathBuf;

/// Users and their groups
#[derive(Debug, Args)]
// Here --password-file is that of the user who is made or changed.
#[command(mut_arg("login_password_file", |arg| arg.long("login-password-file")))]
#[command(after_help = "\
Grant permissions to groups and users with 'postroad authority'. Members of the group 'admin' have all permissions. Users defined in the
configuration file are listed here, but must be changed in the file.

Examples:
  postroad user create shop-1 --groups shops            prints the password
  postroad user create shop-2 --groups shops --password-file secrets/shop-2
  postroad user alter shop-1 --new-password
  postroad user hash --password-file secrets/admin      for password_hash in the file
  postroad user list")]
pub(crate) struct UserCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a user
    Create {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        settings: Settings,
    },
    /// Change the given settings
    Alter {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        settings: Settings,
        /// Generate a new password, and print it
        #[arg(long, conflicts_with = "password_file")]
        new_password: bool,
    },
    /// Change your own password
    Password {
        /// The file that holds the new password; - for standard input
        #[arg(long, value_name = "FILE")]
        password_file: PathBuf,
    },
    /// Print the hash of a password, for a user of the configuration file; needs no broker
    Hash {
        /// The file that holds the password; - for standard input
        #[arg(long, value_name = "FILE", default_value = "-")]
        password_file: PathBuf,
    },
    /// Print the password that 'serve --bind' has generated for the user admin; reads the data directory
    AdminPassword {
        /// The broker's data directory; in the container image, /data
        #[arg(long, value_name = "DIR")]
        data_dir: PathBuf,
    },
    /// Show one
    #[command(visible_alias = "info")]
    Show(Name),
    /// List all, or those whose names match
    #[command(visible_alias = "ls")]
    List(Pattern),
    /// Delete one; it is disconnected at once
    #[command(visible_alias = "rm")]
    Delete(Name),
}

#[derive(Debug, Args)]
struct Settings {
    /// The groups to which the user belongs
    #[arg(long, value_name = "TEXT,...", value_delimiter = ',')]
    groups: Option<Vec<String>>,
    /// Brokers that may connect as this user; * means any
    #[arg(long, value_name = "TEXT,...", value_delimiter = ',')]
    brokers: Option<Vec<String>>,
    /// Whether a client certificate with the user's name logs the user in
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    certificate: Option<bool>,
    /// The file that holds the password; - for standard input. Without it a new user gets a password that is printed, unless it logs in by certificate
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

const USER: Kind<DefinitionView<UserSettings>> = Kind {
    word: "user",
    collection: "users",
    exists: "USER_EXISTS",
    first: &["name", "groups", "brokers", "made_by"],
    settings: UserSettings::fields,
    columns: &[
        ("USER", |u| cell(&u.name)),
        ("GROUPS", |u| cell(&u.definition.groups)),
        ("BROKERS", |u| cell(&u.definition.brokers)),
        ("MADE BY|CREATED BY", |u| cell(&u.made_by)),
    ],
};

impl UserCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let is_misread = matches!(self.verb, Verb::Create { .. } | Verb::Alter { .. })
            && std::env::args_os().any(|word| word == "--password");
        self.perform().map_err(|failure| match failure.code() {
            "LOGIN_REFUSED" if is_misread => failure.with_advice(
                "--password is your own login password. Use --password-file to set the password of the specified user",
            ),
            _ => failure,
        })
    }

    fn perform(self) -> Outcome {
        let connect = || self.api.clone().connect();
        match self.verb {
            Verb::Hash { password_file } => {
                let password = read_password(&password_file)?;
                if password.is_empty() {
                    return Err(Failure::usage("the password is empty"));
                }
                let hash = postroad_server::hash_password(&password);
                if self.api.json {
                    print::json(&json!({ "password_hash": hash }))
                } else {
                    print::line(&hash)
                }
            }
            Verb::Create { name, settings } => {
                let api = connect()?;
                if api.find(&USER.path(&name))?.is_some() {
                    let name = &name.name;
                    return Err(Failure::failed(format!("user '{name}' already exists [USER_EXISTS]"))
                        .with_advice(format!("change it with 'postroad user alter {name} ...'")));
                }
                let has_certificate = settings.certificate == Some(true);
                let mut answer = api.put(&USER.path(&name), settings.said()?)?.body;
                if let Some(answer) = answer.as_object_mut().filter(|_| has_certificate) {
                    // Nobody learns the password that the broker made, so the certificate is the only way in.
                    answer.remove("password");
                }
                told(&api, &answer, "created")
            }
            Verb::Alter { name, settings, new_password } => {
                let api = connect()?;
                let mut body = settings.said()?;
                if new_password {
                    body.insert("password".to_owned(), Value::Null);
                }
                told(&api, &api.patch(&USER.path(&name), body)?.body, "altered")
            }
            Verb::Password { password_file } => {
                let api = connect()?;
                let settings = Settings {
                    groups: None,
                    brokers: None,
                    certificate: None,
                    password_file: Some(password_file),
                };
                let mut body = settings.said()?;
                let current = self.api.into_target()?.password.ok_or_else(|| {
                    Failure::usage("your current password is required")
                        .with_advice("set POSTROAD_PASSWORD, or use --login-password-file")
                })?;
                body.insert("current".to_owned(), current.into());
                told(&api, &api.put(&Path::of("session").word("password"), body)?.body, "altered")
            }
            Verb::AdminPassword { data_dir } => print_generated_password(&data_dir, self.api.json),
            Verb::Show(name) => USER.show(&connect()?, &name),
            Verb::List(pattern) => USER.list(&connect()?, &pattern),
            Verb::Delete(name) => {
                let api = connect()?;
                USER.done(&api, &api.delete(&USER.path(&name))?, &Map::new(), "deleted")
            }
        }
    }
}

impl Settings {
    fn said(self) -> Outcome<Map<String, Value>> {
        let mut body = Map::new();
        let lists = [("groups", self.groups), ("brokers", self.brokers)];
        body.extend(lists.into_iter().filter_map(|(key, list)| Some((key.to_owned(), Value::from(list?)))));
        body.extend(self.certificate.map(|allowed| ("certificate".to_owned(), allowed.into())));
        if let Some(file) = self.password_file {
            body.insert("password".to_owned(), read_password(&file)?.into());
        }
        Ok(body)
    }
}

fn read_password(file: &std::path::Path) -> Outcome<String> {
    let read = postroad_text::input(file).and_then(postroad_text::password);
    let text = read.map_err(|error| {
        Failure::usage(format!("the password can't be read from {}: {error}", file.display()))
    })?;
    if let Some(doubt) = postroad_text::password_doubt(&text) {
        eprintln!("warning: the password in {} {doubt}", file.display());
    }
    Ok(text)
}

fn told(api: &Api, answer: &Value, done: &str) -> Outcome {
    USER.done(api, answer, &Map::new(), done)?;
    match read::<Remarks>(answer)?.password {
        Some(password) if !api.json => {
            print::line(&format!("password: {password}"))?;
            print::line(
                "the password is shown only once: save it now, or generate a new one with --new-password",
            )
        }
        _ => Ok(()),
    }
}

fn print_generated_password(data_dir: &std::path::Path, as_json: bool) -> Outcome {
    let file = postroad_config::Password::File(postroad_server::generated_password_file(data_dir));
    let password = file.read().map_err(|error| {
        Failure::failed(format!("failed to read the generated password: {error}"))
            .with_advice("only 'postroad serve --bind' without configured users generates one")
    })?;
    if as_json { print::json(&json!({ "password": password })) } else { print::line(&password) }
}
