//! Recognises a user that returns to the configuration file with the same credentials (USR-6).
//!
//! The journal stores a verifier for each user: its password hash, where the file or the cluster has one. A slow hash of every other
//! password would delay each start, so these get an HMAC. Its key is in neither the journal nor a backup.

use crate::ServeError;
use crate::auth::login::read_password;
use crate::auth::passwords::{is_kept_as, random};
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
use std::path::Path;

/// The file with the key, in the data directory.
const KEY_FILE: &str = "users.key";
/// Begins the verifier of a user that can log in with a certificate.
const CERTIFICATE: &str = "certificate ";

/// The users of a cluster, with their password hashes.
pub(crate) type Hashed = BTreeMap<String, UserSettings>;

/// The request that stores the verifiers of a file's users, and restores those of the `removed` ones that are back.
pub(crate) fn identify(
    file: &Config,
    hashed: Option<&Hashed>,
    removed: Vec<RemovedUser>,
) -> Result<Ask<()>, ServeError> {
    // A full disk must not prevent a start. A key of this call alone recognises nobody.
    let key = LazyCell::new(|| {
        let secret = secret_in(&file.data_dir).unwrap_or_else(|error| {
            tracing::warn!(%error, file = KEY_FILE, "failed to read or create a key: users that return to the file are not recognised");
            random()
        });
        hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
    });
    let keyed = |name: &str, password: &str| {
        STANDARD.encode(hmac::sign(&key, format!("{name}\0{password}").as_bytes()))
    };
    let prefix = |has_certificate| if has_certificate { CERTIFICATE } else { "" };
    let mut verifiers = BTreeMap::new();
    for (name, user) in hashed.into_iter().flatten() {
        verifiers.insert(name.clone(), format!("{}{}", prefix(user.certificate), user.password));
    }
    let mut passwords = BTreeMap::new();
    for user in &file.users {
        let password = if user.password_hash().is_some() { None } else { read_password(user)? };
        verifiers.entry(user.name.clone()).or_insert_with(|| {
            let hash = password.as_ref().map(|it| keyed(&user.name, it));
            format!(
                "{}{}",
                prefix(user.certificate),
                hash.as_deref().or(user.password_hash()).unwrap_or_default()
            )
        });
        passwords.insert(&user.name, (prefix(user.certificate), password));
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
    Ok(ask::identify_users(verifiers, returned))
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
