//! Lets every member verify the passwords of its configuration file in advance, so that a new leader hashes none at a login.
//!
//! The cluster stores a salted hash for each user, and a joint hash over all of these and their passwords. A member with the same
//! passwords verifies only the joint hash, however many users there are. A guess against it is as slow as against any other hash,
//! and must get all passwords right.

use crate::auth::login::read_password;
use crate::auth::passwords::{in_pool, is_kept_as, keep, remember};
use crate::cluster::{Common, Transport};
use crate::{ServeError, ServeOptions};
use postroad_config::Config;
use postroad_model::definition::UserSettings;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How often a member checks whether the cluster's users have changed.
const INTERVAL: Duration = Duration::from_millis(200);

/// The plain-text passwords of a file, each under the cluster's hash for its user. They need not match.
pub(super) struct FilePasswords(BTreeMap<String, String>);

impl FilePasswords {
    pub(super) fn read(file: &Config, stored: &BTreeMap<String, UserSettings>) -> Result<Self, ServeError> {
        let mut passwords = BTreeMap::new();
        for user in file.users.iter().filter(|user| user.password_hash().is_none()) {
            if let Some((stored, password)) = stored.get(&user.name).zip(read_password(user)?) {
                passwords.insert(stored.password.clone(), password);
            }
        }
        Ok(Self(passwords))
    }

    fn text(&self) -> String {
        serde_json::json!(self.0).to_string()
    }

    /// The hash that proves that each password matches its own hash. Empty if one does not, or if it would save no work.
    pub(super) fn joint_hash(&self, previous: &str) -> String {
        if self.0.len() < 2 || !self.0.iter().all(|(hash, password)| is_kept_as(hash, password)) {
            return String::new();
        }
        let text = self.text();
        if is_kept_as(previous, &text) { previous.to_owned() } else { keep(&text) }
    }

    /// Caches all passwords if the joint hash proves them.
    pub(super) fn verify_jointly(&self, joint_hash: &str) {
        if !self.0.is_empty() && is_kept_as(joint_hash, &self.text()) {
            for (hash, password) in &self.0 {
                remember(hash, password);
            }
        }
    }
}

/// Verifies this member's passwords whenever the cluster's users change. Never ends.
pub(super) async fn verify_in_advance(transport: Transport, options: ServeOptions) {
    let mut seen = Arc::<Common>::default();
    loop {
        let before = std::mem::replace(&mut seen, transport.common());
        if !Arc::ptr_eq(&before, &seen)
            && before.settings.users != seen.settings.users
            && let Err(error) = verify(Arc::clone(&seen), options.clone()).await
        {
            tracing::warn!(%error, "failed to verify the configured passwords in advance: logins after a failover will be slower");
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn verify(common: Arc<Common>, options: ServeOptions) -> Result<(), Box<dyn std::error::Error>> {
    let read = move || {
        let passwords = FilePasswords::read(&crate::configuration(&options)?, &common.settings.users)?;
        passwords.verify_jointly(&common.settings.joint_hash);
        Ok::<_, ServeError>(passwords)
    };
    // Without a matching joint hash, each password takes a turn of its own, so that logins get theirs.
    for (hash, password) in in_pool(read).await??.0 {
        in_pool(move || is_kept_as(&hash, &password)).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joint_hash_proves_only_the_passwords_that_it_covers() {
        // No hashing could verify these texts.
        let file = |second: &str| {
            FilePasswords([("hash a".into(), "a".into()), ("hash b".into(), second.into())].into())
        };
        assert_eq!(file("b").joint_hash(""), "");
        let joint_hash = keep(&file("b").text());
        file("outdated").verify_jointly(&joint_hash);
        assert!(!is_kept_as("hash a", "a") && !is_kept_as("hash b", "outdated"));
        file("b").verify_jointly(&joint_hash);
        assert!(is_kept_as("hash a", "a") && is_kept_as("hash b", "b") && !is_kept_as("hash b", "a"));
    }
}
