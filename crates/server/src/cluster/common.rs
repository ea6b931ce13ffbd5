//! Settings, users and secrets that all members have in common. They are replicated as JSON, and change by entries of the log.

use crate::ServeError;
use crate::auth::company::Providers;
use crate::auth::login::Users;
use crate::auth::passwords::{is_kept_as, keep};
use crate::cluster::Secrets;
use crate::cluster::fencing::Former;
use crate::cluster::file_passwords::FilePasswords;
use crate::cluster::rollout::{AppliedFile, Fingerprint};
use crate::http::LoginTable;
use postroad_cluster::{MemberId, Replication};
use postroad_config::{Config, ReplicationMode, SecurityMode, SharedSettings, StandbyLoss, User};
use postroad_model::definition::UserSettings;
use postroad_model::release::is_current;
use postroad_model::settings::BrokerSettings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Everything that the next leader needs besides the engine's state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Common {
    pub(crate) settings: Settings,
    pub(crate) secrets: Secrets,
    /// Passwords and authorities of accepted invitations, by file name.
    pub(crate) link_files: BTreeMap<String, String>,
    /// The site that each member named last. Empty if the cluster has no sites.
    #[serde(default)]
    pub(super) sites: BTreeMap<MemberId, String>,
    #[serde(default)]
    pub(super) former: Former,
    #[serde(default)]
    pub(super) file: AppliedFile,
    #[serde(default)]
    pub(crate) console_logins: LoginTable,
}

/// A change of [`Common`].
#[derive(Debug)]
pub(crate) enum Amendment {
    Settings(Box<Settings>),
    LinkFiles(BTreeMap<String, String>),
    Sites(BTreeMap<MemberId, String>),
    File(AppliedFile),
    ConsoleLogins(LoginTable),
    AddSecret,
    DropOldSecrets,
    /// No change. A disk learns only with the next entry that an entry is safe.
    Confirm,
}

impl Common {
    /// The first member brings its own settings.
    pub(crate) fn founded(config: &Config, fingerprint: Fingerprint) -> Result<Self, ServeError> {
        let settings = Settings::read(config, &config.broker.name, &Settings::default())?;
        let link_files = crate::auth::link_files::LinkFiles::of(config).read();
        let link_files = link_files
            .map_err(|source| crate::StorageError::Folder { folder: config.data_dir.clone(), source })?;
        let former = Former::read(&config.data_dir)?;
        let file = AppliedFile::new(fingerprint, Vec::new(), Vec::new());
        Ok(Self { settings, link_files, former, file, ..Self::default() }.amended(Amendment::AddSecret))
    }

    pub(super) fn amended(mut self, amendment: Amendment) -> Self {
        match amendment {
            Amendment::Settings(settings) => self.settings = *settings,
            Amendment::LinkFiles(files) => self.link_files.extend(files),
            Amendment::Sites(sites) => self.sites = sites,
            Amendment::File(file) => self.file = file,
            Amendment::ConsoleLogins(table) => self.console_logins = table,
            Amendment::AddSecret => self.secrets.add(),
            Amendment::DropOldSecrets => {
                self.secrets.drop_old();
                self.former = Former::default();
            }
            Amendment::Confirm => {}
        }
        self
    }

    pub(crate) fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// The parts of a configuration file that decide about messages and rights.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Settings {
    #[serde(flatten)]
    pub(super) shared: SharedSettings,
    pub(super) mode: SecurityMode,
    /// Passwords are salted codes; empty for a user without one.
    pub(crate) users: BTreeMap<String, UserSettings>,
    /// See [`FilePasswords::joint_hash`].
    #[serde(default)]
    pub(super) joint_hash: String,
    #[serde(default)]
    company: Providers,
}

impl Settings {
    fn read(config: &Config, name: &str, known: &Self) -> Result<Self, ServeError> {
        FilePasswords::read(config, &known.users)?.verify_jointly(&known.joint_hash);
        let user = |user: &User| {
            // An unchanged password keeps its code, so that the user's consoles stay logged in.
            let code = |clear: String| match known.users.get(&user.name) {
                Some(known) if is_kept_as(&known.password, &clear) => known.password.clone(),
                _ => keep(&clear),
            };
            let password = match user.password_hash() {
                Some(hash) => hash.to_owned(),
                None => crate::auth::login::read_password(user)?.map(code).unwrap_or_default(),
            };
            let (certificate, groups, brokers) = (user.certificate, user.groups.clone(), user.speaks_for());
            Ok((user.name.clone(), UserSettings { password, certificate, groups, brokers, invited_until: 0 }))
        };
        let users = config.users.iter().map(user).collect::<Result<_, ServeError>>()?;
        let joint_hash = FilePasswords::read(config, &users)?.joint_hash(&known.joint_hash);
        let company = Providers::read(config)?;
        Ok(Self { shared: config.shared(name), mode: config.security.mode, users, joint_hash, company })
    }

    /// The compatibility value at which members of release 0.7 run, if these settings name one.
    pub(crate) fn compatibility(&self) -> Option<&str> {
        self.shared.broker.compatibility.as_deref()
    }

    /// Whether the cluster last ran at a compatibility below 0.7. The first leader of this release ends that.
    pub(super) fn is_older(&self) -> bool {
        !self.compatibility().is_some_and(is_current)
    }

    /// Whether confirmations wait for the standby.
    pub(super) const fn replication(&self) -> Replication {
        match (self.shared.replication, self.shared.on_standby_loss) {
            (ReplicationMode::Async, _) => Replication::Async,
            (ReplicationMode::Sync, StandbyLoss::Alarm) => Replication::SyncOrAlarm,
            (ReplicationMode::Sync, StandbyLoss::Block) => Replication::SyncOrBlock,
        }
    }

    /// Those who may log in.
    pub(crate) fn logins(self) -> Users {
        Users::made(self.users).with_company(self.company)
    }

    /// The settings that a file proposes in place of these. Takes a tenth of a second or more for each new password.
    pub(crate) fn proposed_by(&self, file: &Config) -> Result<Self, ServeError> {
        // The mode changes with a start only.
        Ok(Self { mode: self.mode, ..Self::read(file, &self.shared.broker.settings.name, self)? })
    }

    /// The configuration with which a machine leads. Its users only name their groups: logins go by [`Self::users`].
    pub(crate) fn at(&self, machine: &Config) -> Config {
        let user = |(name, user): (&String, &UserSettings)| User {
            name: name.clone(),
            password: None,
            certificate: user.certificate,
            link: !user.brokers.is_empty(),
            brokers: user.brokers.clone(),
            groups: user.groups.clone(),
        };
        Config { users: self.users.iter().map(user).collect(), ..machine.with_shared(&self.shared) }
    }

    /// The broker settings with which this machine would lead after a reload of its file.
    pub(crate) fn broker_of(&self, file: &Config) -> BrokerSettings {
        BrokerSettings { name: self.shared.broker.settings.name.clone(), ..file.broker.clone() }
    }

    /// Whether a user of a file has the password that the cluster knows.
    pub(crate) fn has_password_of(&self, user: &User) -> bool {
        match (self.users.get(&user.name), crate::auth::login::read_password(user)) {
            (Some(known), Ok(Some(password))) => is_kept_as(&known.password, &password),
            (Some(known), Ok(None)) => known.password.is_empty(),
            (Some(known), Err(_)) => user.password_hash() == Some(&known.password),
            _ => false,
        }
    }

    /// The settings and users in which a file differs from these.
    pub(super) fn differences(&self, file: &Config) -> Result<Vec<String>, ServeError> {
        let other = self.proposed_by(file)?;
        let mut found = file.shared_differences(&self.shared, &other.shared);
        if self.users != other.users {
            found.push("[[user]]".to_owned());
        }
        if self.company != other.company {
            found.push("[ldap] or [oauth]".to_owned());
        }
        Ok(found)
    }
}
