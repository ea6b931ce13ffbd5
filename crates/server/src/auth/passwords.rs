//! Passwords as they are kept: those of the configuration file as a code under a key of this start, those of users whom
//! operators made as a salted code in the journal.

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use aws_lc_rs::{hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_model::definition::UserSettings;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU32;
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};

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

/// A salted code. Who compares it with a password works for a tenth of a second or more, so the right one is remembered.
pub(crate) struct Kept {
    text: String,
    proven: OnceLock<Code>,
}

impl std::fmt::Debug for Password {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Password(..)")
    }
}

impl Password {
    /// A password as the journal has it.
    pub(crate) fn kept(text: String) -> Self {
        Self::Kept(Arc::new(Kept { text, proven: OnceLock::new() }))
    }

    /// Whether it is this one.
    pub(crate) async fn is(&self, password: &str) -> bool {
        let kept = match self {
            Self::Absent => return false,
            Self::Written(code) => return code.is(password),
            Self::Kept(kept) if kept.proven.get().is_some_and(|code| code.is(password)) => return true,
            Self::Kept(kept) if is_made(&kept.text) => return compare(&kept.text, password).is_some(),
            Self::Kept(kept) => Arc::clone(kept),
        };
        let password = password.to_owned();
        // A thread that ended without a word has proven nothing.
        let compared = tokio::task::spawn_blocking(move || {
            let is_right = compare(&kept.text, &password).is_some();
            if is_right {
                kept.proven.get_or_init(|| Code::of(&password));
            }
            is_right
        });
        compared.await.unwrap_or(false)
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
    keep_with(ROUNDS, password)
}

/// A new password, and its form for the journal. Nobody guesses 244 random bits, so one round is enough: after a restart thousands
/// of devices log in at once.
pub(crate) fn make() -> (String, String) {
    let password = random();
    let kept = keep_with(NonZeroU32::MIN, &password);
    (password, kept)
}

/// Whether a kept password comes from [`make`], and so is compared in no time.
fn is_made(kept: &str) -> bool {
    kept.strip_prefix(UserSettings::KEPT).is_some_and(|rest| rest.starts_with("1:"))
}

fn keep_with(rounds: NonZeroU32, password: &str) -> String {
    let (mut salt, mut code) = ([0; 16], [0; BYTES]);
    // Invariant: see [`KEY`].
    SystemRandom::new().fill(&mut salt).expect("the system gives randomness");
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut code);
    format!("{}{rounds}:{}:{}", UserSettings::KEPT, STANDARD.encode(salt), STANDARD.encode(code))
}

/// Whether this is the code of a password of the configuration file. A cluster asks that for each user at each reload, so the answer
/// is remembered.
pub(crate) fn is_kept_as(kept: &str, password: &str) -> bool {
    static PROVEN: Mutex<BTreeMap<String, Code>> = Mutex::new(BTreeMap::new());
    let proven = || PROVEN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(code) = proven().get(kept) {
        return code.is(password);
    }
    compare(kept, password).map(|()| proven().insert(kept.to_owned(), Code::of(password))).is_some()
}

/// `None` if the password is another one, or the text is none of ours.
fn compare(kept: &str, password: &str) -> Option<()> {
    let mut parts = kept.strip_prefix(UserSettings::KEPT)?.splitn(3, ':');
    let rounds: NonZeroU32 = parts.next()?.parse().ok()?;
    let salt = STANDARD.decode(parts.next()?).ok()?;
    let code = STANDARD.decode(parts.next()?).ok()?;
    pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &code).ok()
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
        assert!(compare(&kept, &password).is_some() && compare(&kept, &make().0).is_none());
    }

    #[tokio::test]
    async fn a_kept_password_is_known_again_and_can_not_be_read() {
        let (one, other) = (keep("secret"), keep("secret"));
        assert!(one != other && !one.contains("secret"), "{one}");
        let password = Password::kept(one);
        assert!(!password.is("secre").await && !password.is("").await);
        // The second time it is remembered.
        assert!(password.is("secret").await && password.is("secret").await);
        assert!(!password.is("secre").await && !Password::kept("secret".into()).is("secret").await);
    }
}
