//! The proof with which members convince a secured broker that has lost its disk, and with it the cluster's secret.
//!
//! Such a broker has only its configuration. So members show the salted hashes of the cluster's administrators, and one that fits an
//! administrator's password in that configuration is enough. The same request carries the cluster's secret, which gives access to
//! these hashes anyway.

use crate::auth::login::{Logins, read_password};
use crate::auth::passwords::{ROUNDS, in_pool, is_kept_as, rounds_of};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_config::{Config, User};
use postroad_model::definition::UserSettings;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

/// Administrators in a proof at most, so that it fits into a header.
const SHOWN: usize = 8;
/// The name under which wrong proofs are throttled.
const GUESSER: &str = "$member";

fn is_admin(groups: &[String]) -> bool {
    groups.iter().any(|group| group == "admin")
}

/// The proof of a member whose cluster has these users, for a header.
pub(crate) fn proof(users: &BTreeMap<String, UserSettings>) -> String {
    let admins = users.iter().filter(|(_, user)| is_admin(&user.groups) && !user.password.is_empty());
    let hashes: BTreeMap<_, _> = admins.take(SHOWN).map(|(name, user)| (name, &user.password)).collect();
    STANDARD.encode(serde_json::json!(hashes).to_string())
}

/// The users of a configuration against which a proof can be checked.
pub(crate) fn witnesses(config: &Config) -> impl Iterator<Item = &User> {
    config.users.iter().filter(|user| is_admin(&user.groups) && user.password.is_some())
}

/// Checks a hash against a user's password. Blocks while it hashes.
fn fits(user: &User, hash: &str) -> bool {
    if let Some(own) = user.password_hash() {
        return verify_slices_are_equal(own.as_bytes(), hash.as_bytes()).is_ok();
    }
    // The caller chooses the rounds.
    rounds_of(hash).is_some_and(|rounds| rounds <= ROUNDS)
        && read_password(user)
            .inspect_err(|error| tracing::warn!(%error, "failed to check the proof of a cluster member"))
            .is_ok_and(|password| password.is_some_and(|password| is_kept_as(hash, &password)))
}

impl Logins {
    /// Checks the proof of a caller. A wrong one is a guess at a password, and is throttled as such.
    pub(crate) async fn is_member(&self, config: &Config, proof: &str, peer: IpAddr) -> bool {
        // Otherwise many guesses could begin before the first has failed.
        static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        let hashes = STANDARD.decode(proof).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let mut hashes: BTreeMap<String, String> = hashes.unwrap_or_default();
        let pairs = witnesses(config).filter_map(|user| Some((user.clone(), hashes.remove(&user.name)?)));
        let pairs: Vec<_> = pairs.take(SHOWN).collect();
        if pairs.is_empty() {
            return false;
        }
        let mut turn = Some(TURN.lock().await);
        let Some(wait) = self.guesses(|guesses| guesses.begin(Instant::now(), peer, GUESSER)) else {
            return false;
        };
        if !wait.is_zero() {
            turn.take();
            tokio::time::sleep(wait).await;
        }
        // Counted first, because the check goes on if the caller hangs up.
        self.guesses(|guesses| guesses.failed(Instant::now(), peer, GUESSER));
        let checked = in_pool(move || pairs.iter().any(|(user, hash)| fits(user, hash))).await;
        let is_member = checked.unwrap_or(false);
        if is_member {
            self.guesses(|guesses| guesses.succeeded(peer, GUESSER));
        }
        is_member
    }
}
