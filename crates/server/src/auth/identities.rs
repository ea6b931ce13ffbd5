//! Recognises a user that returns to the configuration file with the same credentials (USR-6).
//!
//! The journal stores a verifier for each user: its password hash. Hashing the plain passwords of a file would delay each start, so they
//! first get an HMAC. Its key is in neither the journal nor a backup, and is deleted once a background task has stored their hashes.

use crate::ServeError;
use crate::auth::login::read_password;
use crate::auth::passwords::{in_pool, is_kept_as, keep, random};
use crate::handoff::admin::AdminHandle;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_api::RemovedUser;
use postroad_api::ask::{self, Ask};
use postroad_config::Config;
use postroad_model::definition::UserSettings;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};

/// The file with the key, in the data directory.
const KEY_FILE: &str = "users.key";
/// Begins the verifier of a user that can log in with a certificate.
const CERTIFICATE: &str = "certificate ";
/// The mark of an HMAC in a verifier.
const KEYED: &str = "hmac ";
/// The time that a start leaves to reconnecting clients before it hashes.
const DELAY: Duration = Duration::from_secs(10);

/// The users of a cluster, with their password hashes.
pub(crate) type Hashed = BTreeMap<String, UserSettings>;

/// The credentials of a user whose password is not hashed in the file.
struct Plain {
    prefix: &'static str,
    password: String,
}

/// The verifiers of the file that was last applied.
#[derive(Default)]
pub(crate) struct Identities {
    directory: PathBuf,
    /// The users that still have an HMAC.
    unhashed: BTreeMap<String, Plain>,
    /// The hashes that this process has computed, by user.
    hashes: BTreeMap<String, String>,
    /// The verifiers with those hashes that the journal does not have yet.
    unstored: BTreeMap<String, String>,
    changed: Arc<Notify>,
}

impl std::fmt::Debug for Identities {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identities").finish_non_exhaustive()
    }
}

impl Identities {
    pub(crate) fn new(directory: PathBuf) -> Self {
        Self { directory, ..Self::default() }
    }

    /// The request that stores the verifiers of a file's users, and restores those of the `removed` ones that are back.
    pub(crate) fn identify(
        &mut self,
        file: &Config,
        hashed: Option<&Hashed>,
        removed: Vec<RemovedUser>,
    ) -> Result<Ask<()>, ServeError> {
        // A full disk must not prevent a start. A key of this call alone recognises nobody.
        let key = LazyCell::new(|| {
            let secret = secret_in(&self.directory).unwrap_or_else(|error| {
                tracing::warn!(%error, file = KEY_FILE, "failed to read or create a key: users that return to the file are not recognised");
                random()
            });
            hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
        });
        let keyed = |name: &str, password: &str| {
            format!("{KEYED}{}", STANDARD.encode(hmac::sign(&key, format!("{name}\0{password}").as_bytes())))
        };
        let prefix = |has_certificate| if has_certificate { CERTIFICATE } else { "" };
        let mut verifiers = BTreeMap::new();
        for (name, user) in hashed.into_iter().flatten() {
            verifiers.insert(name.clone(), format!("{}{}", prefix(user.certificate), user.password));
        }
        let (mut passwords, mut unhashed) = (BTreeMap::new(), BTreeMap::new());
        for user in &file.users {
            let password = if user.password_hash().is_some() { None } else { read_password(user)? };
            let prefix = prefix(user.certificate);
            verifiers.entry(user.name.clone()).or_insert_with(|| {
                match (&password, self.hashes.get(&user.name)) {
                    (None, _) => format!("{prefix}{}", user.password_hash().unwrap_or_default()),
                    (Some(password), Some(hash)) if is_kept_as(hash, password) => format!("{prefix}{hash}"),
                    (Some(password), _) => {
                        unhashed.insert(user.name.clone(), Plain { prefix, password: password.clone() });
                        format!("{prefix}{}", keyed(&user.name, password))
                    }
                }
            });
            passwords.insert(&user.name, (prefix, password));
        }
        let is_back = |it: &RemovedUser| match passwords.get(&it.name) {
            Some((prefix, Some(password))) => it
                .verifier
                .strip_prefix(prefix)
                .is_some_and(|hash| is_kept_as(hash, password) || hash == keyed(&it.name, password)),
            Some((_, None)) => verifiers[&it.name] == it.verifier,
            None => false,
        };
        let returned = removed.into_iter().filter(is_back).map(|it| it.principal).collect();
        (self.unhashed, self.unstored) = (unhashed, BTreeMap::new());
        self.changed.notify_one();
        Ok(ask::identify_users(verifiers, returned))
    }

    /// Replaces the HMACs with hashes, after each start and reload. A reload holds the lock until its users are in effect.
    pub(crate) async fn keep_hashing(shared: Arc<Mutex<Self>>, admin: AdminHandle) {
        let changed = Arc::clone(&shared.lock().await.changed);
        loop {
            changed.notified().await;
            tokio::time::sleep(DELAY).await;
            if let Err(error) = Self::hash_all(&shared, &admin).await {
                tracing::warn!(%error, file = KEY_FILE, "failed to store the users' password hashes: the key stays until the next reload");
            }
        }
    }

    async fn hash_all(shared: &Mutex<Self>, admin: &AdminHandle) -> Result<(), Box<dyn std::error::Error>> {
        loop {
            let mut this = shared.lock().await;
            let Some((name, Plain { prefix, password })) = this.unhashed.pop_first() else {
                return this.store(admin).await;
            };
            let hash = in_pool(move || keep(&password)).await?;
            this.unstored.insert(name.clone(), format!("{prefix}{hash}"));
            this.hashes.insert(name, hash);
        }
    }

    /// Stores the new hashes. Deletes the key, unless a user was removed before it had one.
    async fn store(&mut self, admin: &AdminHandle) -> Result<(), Box<dyn std::error::Error>> {
        admin.ask(ask::identify_users(std::mem::take(&mut self.unstored), Vec::new())).await?;
        let is_needed = admin.ask(ask::removed_users()).await?.iter().any(|it| it.verifier.contains(KEYED));
        let path = self.directory.join(KEY_FILE);
        if !is_needed {
            tokio::task::spawn_blocking(
                move || if path.exists() { std::fs::remove_file(path) } else { Ok(()) },
            )
            .await??;
        }
        Ok(())
    }
}

/// Reads the key, or creates it.
fn secret_in(directory: &Path) -> io::Result<String> {
    let path = directory.join(KEY_FILE);
    let new = random();
    match std::fs::read_to_string(&path) {
        Ok(secret) if secret.len() == new.len() => return Ok(secret),
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file =
        std::fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(new.as_bytes())?;
    file.sync_all()?;
    std::fs::File::open(directory)?.sync_all()?;
    Ok(new)
}
