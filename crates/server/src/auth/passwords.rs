//! Passwords as they are kept: those of the configuration file as a code under a key of this start, those of users whom
//! operators made as a salted code in the journal.

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_model::definition::UserSettings;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU32;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use tokio::sync::{OwnedMutexGuard, Semaphore};
use tokio::task::JoinError;

/// A code under a key of this start, from which nobody reads the password.
#[derive(Clone, Copy)]
pub(crate) struct Code(hmac::Tag);

/// The key. It is in memory only, like the codes.
static KEY: LazyLock<hmac::Key> = LazyLock::new(|| {
    // Invariant: without randomness the system can't run TLS either.
    hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).expect("the system gives randomness")
});

impl Code {
    pub(crate) fn of(password: &str) -> Self {
        Self(hmac::sign(&KEY, password.as_bytes()))
    }

    /// Compares in a time that does not tell how alike they are.
    pub(crate) fn is(&self, password: &str) -> bool {
        hmac::verify(&KEY, password.as_bytes(), self.0.as_ref()).is_ok()
    }
}

/// A user's password.
#[derive(Clone)]
pub(crate) enum Password {
    /// From the configuration file.
    Written(Code),
    /// From the journal.
    Kept(Arc<Kept>),
    /// The user logs in with a certificate only.
    Absent,
}

/// A salted hash. Comparing it with a password takes a tenth of a second or more, unless it is in [`VERIFIED`].
pub(crate) struct Kept {
    text: String,
    turn: Arc<tokio::sync::Mutex<()>>,
}

/// The passwords of the salted hashes that this process has computed or verified. It outlasts reloads and changes of leader.
static VERIFIED: Mutex<BTreeMap<String, Code>> = Mutex::new(BTreeMap::new());
/// Entries of [`VERIFIED`] at most.
const MOST_VERIFIED: usize = 100_000;

/// PBKDF2 pads a password with NUL, so the cache must ignore that too.
fn unpadded(password: &str) -> &str {
    password.trim_end_matches('\0')
}

/// Notes the password of a salted hash. The caller must have proof of it.
pub(crate) fn remember(kept: &str, password: &str) {
    let code = Code::of(unpadded(password));
    let mut verified = VERIFIED.lock().unwrap_or_else(PoisonError::into_inner);
    if verified.len() >= MOST_VERIFIED {
        verified.pop_first();
    }
    verified.insert(kept.to_owned(), code);
}

/// Whether a salted hash is that of a password, if that is known without slow hashing.
fn recall(kept: &str, password: &str) -> Option<bool> {
    if is_made(kept) {
        return Some(compare(kept, password.as_bytes()).is_some());
    }
    let code = VERIFIED.lock().unwrap_or_else(PoisonError::into_inner).get(kept).copied()?;
    Some(code.is(unpadded(password)))
}

/// Runs slow hashing in its turn. At most half of the cores hash at a time.
pub(crate) async fn in_pool<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    static POOL: LazyLock<Semaphore> = LazyLock::new(|| {
        Semaphore::new(std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2)))
    });
    let permit = POOL.acquire().await;
    tokio::task::spawn_blocking(move || {
        // The work goes on if its client disconnects, and so must keep the permit.
        let _permit = permit;
        work()
    })
    .await
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password(..)")
    }
}

impl Password {
    /// A password as the journal has it.
    pub(crate) fn kept(text: String) -> Self {
        Self::Kept(Arc::new(Kept { text, turn: Arc::default() }))
    }

    /// Whether the user has no password. A cluster stores that as an empty hash.
    pub(crate) fn is_absent(&self) -> bool {
        match self {
            Self::Absent => true,
            Self::Written(_) => false,
            Self::Kept(kept) => kept.text.is_empty(),
        }
    }

    /// Checks that a password is a successor of this one.
    pub(super) fn precedes(&self, password: &str) -> bool {
        matches!(self, Self::Kept(kept) if super::exchange::succeeds(password, &kept.text))
    }

    /// Whether it is this one.
    pub(crate) async fn is(&self, password: &str) -> bool {
        let kept = match self {
            Self::Absent => return false,
            Self::Written(code) => return code.is(password),
            Self::Kept(kept) => Arc::clone(kept),
        };
        if let Some(is_right) = recall(&kept.text, password) {
            return is_right;
        }
        let password = password.to_owned();
        // A thread that ended without a word has proven nothing.
        in_pool(move || is_kept_as(&kept.text, &password)).await.unwrap_or(false)
    }

    /// Waits for this user's other logins, if they may need hashing. Otherwise many guesses could begin before the first has failed.
    pub(crate) async fn turn(&self) -> Option<OwnedMutexGuard<()>> {
        let Self::Kept(kept) = self else { return None };
        Some(Arc::clone(&kept.turn).lock_owned().await)
    }

    /// A number that changes with the password, and tells nothing of it.
    pub(crate) fn mark(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        match self {
            Self::Written(code) => code.0.as_ref().hash(&mut hasher),
            Self::Kept(kept) => kept.text.hash(&mut hasher),
            Self::Absent => {}
        }
        hasher.finish()
    }

    /// Whether both are kept alike.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Written(one), Self::Written(other)) => one.0.as_ref() == other.0.as_ref(),
            (Self::Kept(one), Self::Kept(other)) => one.text == other.text,
            (Self::Absent, Self::Absent) => true,
            _ => false,
        }
    }
}

/// Rounds of the salted code, as OWASP's Password Storage Cheat Sheet has them. A code says its own rounds, so older ones still work.
pub(crate) const ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not 0");
const BYTES: usize = 32;

/// The salted hash of a password, as the journal and `password_hash` of a `[[user]]` have it.
#[must_use]
pub fn keep(password: &str) -> String {
    let kept = keep_with(ROUNDS, password);
    remember(&kept, password);
    kept
}

/// A new password, and its form for the journal. Nobody guesses 244 random bits, so one round is enough: after a restart thousands
/// of devices log in at once.
pub(crate) fn make() -> (String, String) {
    let password = random();
    let kept = keep_random(&password);
    (password, kept)
}

/// The salted hash of a password that is as hard to guess as one of [`make`].
pub(super) fn keep_random(password: &str) -> String {
    keep_with(NonZeroU32::MIN, password)
}

/// At most 64 bytes that have the same salted hashes as a password: HMAC replaces a key that is longer than its block with the key's
/// digest (RFC 2104, section 2).
pub(super) fn key_of(password: &str) -> Vec<u8> {
    if password.len() <= digest::SHA256.block_len() {
        return password.as_bytes().to_vec();
    }
    digest::digest(&digest::SHA256, password.as_bytes()).as_ref().to_vec()
}

/// Checks the result of [`key_of`] against a hash of [`keep_random`].
pub(super) fn is_key_of(kept: &str, key: &[u8]) -> bool {
    is_made(kept) && compare(kept, key).is_some()
}

/// The rounds of a salted hash.
pub(super) fn rounds_of(kept: &str) -> Option<NonZeroU32> {
    kept.strip_prefix(UserSettings::KEPT)?.split_once(':')?.0.parse().ok()
}

/// Whether a kept password comes from [`make`], and so is compared in no time.
fn is_made(kept: &str) -> bool {
    rounds_of(kept) == Some(NonZeroU32::MIN)
}

fn keep_with(rounds: NonZeroU32, password: &str) -> String {
    let (mut salt, mut code) = ([0; 16], [0; BYTES]);
    // Invariant: see [`KEY`].
    SystemRandom::new().fill(&mut salt).expect("the system gives randomness");
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut code);
    format!("{}{rounds}:{}:{}", UserSettings::KEPT, STANDARD.encode(salt), STANDARD.encode(code))
}

/// Whether a salted hash is that of a password. Blocks while it hashes.
pub(crate) fn is_kept_as(kept: &str, password: &str) -> bool {
    recall(kept, password).unwrap_or_else(|| {
        compare(kept, password.as_bytes()).inspect(|()| remember(kept, password)).is_some()
    })
}

/// `None` if the password is another one, or the text is none of ours.
fn compare(kept: &str, password: &[u8]) -> Option<()> {
    let mut parts = kept.strip_prefix(UserSettings::KEPT)?.splitn(3, ':');
    let rounds: NonZeroU32 = parts.next()?.parse().ok()?;
    let salt = STANDARD.decode(parts.next()?).ok()?;
    let code = STANDARD.decode(parts.next()?).ok()?;
    pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password, &code).ok()
}

/// A password that nobody guesses.
pub(crate) fn random() -> String {
    format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_password_is_the_same() {
        let code = Code::of("secret");
        assert!(code.is("secret") && !code.is("secre") && !code.is("secretsecret") && !code.is(""));
        assert!(!format!("{:?}", code.0).contains("secret"));
    }

    #[test]
    fn only_a_made_password_is_compared_at_once() {
        let (password, kept) = make();
        assert!(is_made(&kept) && !is_made(&keep(&password)));
        assert!(is_key_of(&kept, password.as_bytes()) && !is_key_of(&kept, make().0.as_bytes()));
    }

    #[tokio::test]
    async fn a_kept_password_is_known_again_and_can_not_be_read() {
        let (one, other) = (keep_with(ROUNDS, "secret"), keep("secret"));
        assert!(one != other && !one.contains("secret"), "{one}");
        let password = Password::kept(one);
        assert!(!password.is("secre").await && !password.is("").await);
        // The second time it is remembered.
        assert!(password.is("secret").await && password.is("secret").await);
        assert!(!password.is("secre").await && !Password::kept("secret".into()).is("secret").await);
    }
}
