//! The exchange of a link's password for a new one (LNK-22).
//!
//! The calling broker makes a *successor*: a new secret together with a proof of the current password. It stores that as its password
//! before it connects. At the first login, the other broker checks the proof, stores the successor's hash, and only then answers. Each
//! side thus writes once, and every later login is an ordinary one, so a crash or a failover at any point needs no recovery.

use crate::auth::login::{LoginError, Logins, since_1970};
use crate::auth::passwords::{is_key_of, keep_random, key_of};
use crate::handoff::admin::AdminError;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use postroad_api::ask;
use postroad_model::definition::{Plain, UserSettings};

/// The beginning of each successor; the number is that of its form.
const PREFIX: &str = "prx1.";

/// The password that replaces `current`. `seed` is a random secret of this broker. Equal arguments give the same successor, so an
/// interrupted exchange can be repeated.
pub(crate) fn successor(current: &str, seed: &str) -> String {
    let secret = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, seed.as_bytes()), current.as_bytes());
    format!("{PREFIX}{}.{}", URL_SAFE_NO_PAD.encode(secret), URL_SAFE_NO_PAD.encode(key_of(current)))
}

/// The proof of the previous password, if this is a successor.
pub(crate) fn proof_in(password: &str) -> Option<Vec<u8>> {
    let (secret, proof) = password.strip_prefix(PREFIX)?.split_once('.')?;
    URL_SAFE_NO_PAD.decode(secret).ok().filter(|secret| secret.len() == hmac::HMAC_SHA256.tag_len())?;
    URL_SAFE_NO_PAD.decode(proof).ok()
}

/// Checks that a password is a successor of the one with the hash `kept`.
pub(super) fn succeeds(password: &str, kept: &str) -> bool {
    proof_in(password).is_some_and(|proof| is_key_of(kept, &proof))
}

impl Logins {
    /// Makes a successor the password of an invited user, durably. Changes nothing if the stored user has no valid invitation that it
    /// succeeds.
    pub(super) async fn exchange(&self, user: &str, password: &str) -> Result<(), LoginError> {
        let unavailable = LoginError::Unavailable("the invitation can't be exchanged now: try again later");
        let engine = self.engine.as_ref().ok_or(unavailable)?;
        let exchanging = async {
            let change = engine.change().await;
            // An earlier attempt may have been stored, and cut off before the logins learned of it.
            let mut held: UserSettings = change.read(ask::settings(user.to_owned())).await?;
            if held.invited_until >= since_1970() && succeeds(password, &held.password) {
                held = UserSettings { password: keep_random(password), invited_until: 0, ..held };
                change.ask(ask::put_definition(user.to_owned(), held.clone().wrap())).await?;
                tracing::info!(user, "a peer exchanged its link invitation for a password");
            }
            self.know_one(user, Some(held));
            Ok(())
        };
        exchanging.await.map_err(|error: AdminError| {
            tracing::warn!(user, %error, "failed to store the password of an invited peer: the peer will try again");
            unavailable
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::passwords::{make, random};

    #[test]
    fn each_successor_proves_only_the_password_before_it_and_stays_short() {
        let (mut current, mut kept) = make();
        let mut earlier = Vec::<String>::new();
        for _ in 0..5 {
            let next = successor(&current, &random());
            assert!(succeeds(&next, &kept) && !succeeds(&current, &kept) && next.len() < 160);
            assert!(!earlier.iter().any(|kept| succeeds(&next, kept)));
            earlier.push(std::mem::replace(&mut kept, keep_random(&next)));
            current = next;
        }
    }

    #[test]
    fn only_the_same_seed_gives_the_same_successor() {
        assert_eq!(successor("a", "seed"), successor("a", "seed"));
        assert_ne!(successor("a", "seed"), successor("a", "other"));
    }

    #[test]
    fn a_successor_needs_a_whole_secret() {
        for text in ["", "prx1.", "prx1..YQ", "prx1.YQ.YQ", "prx1.ä.ä", &random()] {
            assert_eq!(proof_in(text), None, "{text}");
        }
    }
}
