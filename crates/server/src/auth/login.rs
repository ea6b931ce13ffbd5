//! Logins for all protocols: the configured users, and limits for those who guess passwords.

use crate::ServeError;
use crate::audit::SecurityLog;
use crate::auth::company::{Company, Providers};
use crate::auth::issuer::is_token;
use crate::auth::passwords::{Code, Password};
use crate::auth::throttle::Guesses;
use crate::http::AdminHandle;
use postroad_config::{Config, Protocol, ProxySettings, SecurityMode};
use postroad_model::definition::UserSettings;
use postroad_tls::Revocations;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tokio::time::Instant;

/// Every refusal takes at least this long, and as long as the latest slow comparison of a password did. So the time does not show whether
/// a user exists.
pub(super) const REFUSAL: Duration = Duration::from_millis(100);
/// On an overloaded machine a comparison can take longer still.
const LONGEST_REFUSAL: Duration = Duration::from_secs(1);

/// Somebody who was let in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The user's name.
    pub user: String,
    /// The brokers that may connect as this user, by name.
    pub brokers: Arc<[String]>,
    /// Where the request came from.
    pub via: Via,
    /// The login ends when this counts no more.
    pub(crate) proof: Proof,
}

/// How somebody has logged in.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Proof {
    /// Without credentials, as the `anonymous_user` of a listener.
    Anonymous,
    /// With the password that has this mark.
    Password(u64),
    /// With a certificate: its id, and those of its authorities.
    Certificate(Arc<[String]>),
    /// At the directory or the issuer whose settings have this mark. It ends at a time, in milliseconds since 1970, if there is one.
    Company { mark: u64, until: Option<u64>, principal: String },
}

impl Caller {
    /// The principal that has the permissions of these credentials.
    pub(crate) fn principal(&self) -> &str {
        match &self.proof {
            Proof::Company { principal, .. } => principal,
            Proof::Anonymous | Proof::Password(_) | Proof::Certificate(_) => &self.user,
        }
    }

    /// The time that is left of a login that ends by itself.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let Proof::Company { until, .. } = self.proof else { return None };
        until.map(|until| Duration::from_millis(until.saturating_sub(since_1970())))
    }

    /// Whether a directory or an issuer has named the user.
    pub(crate) const fn is_of_company(&self) -> bool {
        matches!(self.proof, Proof::Company { .. })
    }
}

/// A client certificate that a handshake has verified.
#[derive(Clone, Debug)]
pub(crate) struct Certified {
    /// Its common name, if it has one and may log in with it.
    pub(crate) name: Option<String>,
    /// Its id and those of its authorities, by which lists revoke them.
    pub(crate) path: Vec<String>,
}

/// The way on which a request reaches the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Via {
    /// The protocol.
    pub protocol: Protocol,
    /// The client's address.
    pub peer: SocketAddr,
}

/// Why a login failed. The client learns no more than this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    /// The name or the password is wrong.
    #[error("login refused: unknown user or wrong password")]
    Refused,
    /// So many logins failed that this one was not looked at.
    #[error(
        "login refused: too many failed logins for this user from your address. Try again in a few seconds"
    )]
    TooMany,
    /// A token or a login at the issuer is not good, for this reason.
    #[error("login refused: {0}")]
    Denied(&'static str),
    /// The login can't be checked now, for this reason.
    #[error("login refused: {0}")]
    Unavailable(&'static str),
}

/// The users that may log in, and their passwords.
#[derive(Clone, Debug, Default)]
pub struct Users {
    known: BTreeMap<String, User>,
    revoked: Arc<Revocations>,
    company: Company,
}

#[derive(Clone)]
struct User {
    password: Password,
    /// A client certificate with this name is as good as the password.
    certificate: bool,
    groups: Arc<[String]>,
    /// The brokers that may connect as this user.
    brokers: Arc<[String]>,
    /// When an invitation ends that was not accepted yet, in milliseconds since 1970; 0 for none.
    invited_until: u64,
}

impl User {
    /// The broker drops the line end of a secret from a variable or a file. Its clients may not.
    async fn has_password(&self, password: &str) -> bool {
        let trimmed = password.trim_end_matches(['\r', '\n']);
        self.password.is(trimmed).await || (trimmed != password && self.password.is(password).await)
    }
}

impl fmt::Debug for User {
    /// Never shows the password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("User").field("brokers", &self.brokers).finish_non_exhaustive()
    }
}

/// The password of a user of the configuration, in clear.
pub(crate) fn read_password(user: &postroad_config::User) -> Result<Option<String>, ServeError> {
    let written = user.password.as_ref().map(postroad_config::Password::read).transpose();
    written.map_err(|source| ServeError::Password { user: user.name.clone(), source })
}

impl Users {
    /// The users of the configuration, with their passwords read from where it says.
    ///
    /// # Errors
    /// [`ServeError::Password`] if one can't be read.
    pub(crate) fn read(config: &Config) -> Result<Self, ServeError> {
        let read = |user: &postroad_config::User| {
            let password = match user.password_hash() {
                Some(hash) => Password::kept(hash.to_owned()),
                None => {
                    read_password(user)?.map_or(Password::Absent, |text| Password::Written(Code::of(&text)))
                }
            };
            let (groups, brokers) = (user.groups.as_slice().into(), user.speaks_for().into());
            let certificate = user.certificate;
            Ok((user.name.clone(), User { password, certificate, groups, brokers, invited_until: 0 }))
        };
        let known = config.users.iter().map(read).collect::<Result<_, ServeError>>()?;
        Ok(Self { known, ..Self::default() }.with_company(Providers::read(config)?))
    }

    /// These users, and those of a directory and an issuer.
    pub(crate) fn with_company(self, providers: Providers) -> Self {
        Self { company: Company::new(providers), ..self }
    }

    /// Users whose passwords are kept as codes: those whom operators made, and all of a cluster.
    pub(crate) fn made(users: impl IntoIterator<Item = (String, UserSettings)>) -> Self {
        let user = |(name, settings): (String, UserSettings)| {
            let UserSettings { password, certificate, groups, brokers, invited_until } = settings;
            let password = Password::kept(password);
            (
                name,
                User { password, certificate, groups: groups.into(), brokers: brokers.into(), invited_until },
            )
        };
        Self { known: users.into_iter().map(user).collect(), ..Self::default() }
    }

    /// Why somebody who was let in is out; `None` while the login counts.
    pub(crate) fn why_out(&self, caller: &Caller) -> Option<&'static str> {
        let user = self.known.get(&caller.user);
        if let Proof::Company { mark, .. } = caller.proof {
            return match user {
                Some(_) => Some("has the same name as a new local user"),
                None if !self.company.has(mark) => {
                    Some("logged in before the authentication settings were changed")
                }
                None => {
                    (caller.time_left() == Some(Duration::ZERO)).then_some("has a token that has expired")
                }
            };
        }
        let Some(user) =
            user.filter(|user| caller.brokers.iter().all(|broker| user.brokers.contains(broker)))
        else {
            return Some("was removed, or may no longer connect as a broker");
        };
        match &caller.proof {
            // A file that removes `anonymous_user` must give its user credentials, so its reload ends anonymous access.
            Proof::Anonymous if user.certificate || !user.password.is_absent() => Some("now has credentials"),
            Proof::Password(mark) if *mark != user.password.mark() => Some("has a new password"),
            Proof::Certificate(_) if !user.certificate => Some("may no longer log in with a certificate"),
            Proof::Certificate(path) if self.revoked.has_any(path) => {
                Some("logged in with a certificate that is revoked")
            }
            _ => None,
        }
    }

    /// Whether a list revokes a certificate, or one of its authorities.
    pub(crate) fn revokes(&self, certified: &Certified) -> bool {
        self.revoked.has_any(&certified.path)
    }

    fn has(&self, caller: &Caller) -> bool {
        self.why_out(caller).is_none()
    }
}

impl FromIterator<(String, String)> for Users {
    /// Users from names and passwords.
    fn from_iter<T: IntoIterator<Item = (String, String)>>(users: T) -> Self {
        let user = |(name, password): (String, String)| {
            let password = Password::Written(Code::of(&password));
            (
                name,
                User {
                    password,
                    certificate: false,
                    groups: Arc::default(),
                    brokers: Arc::default(),
                    invited_until: 0,
                },
            )
        };
        Self { known: users.into_iter().map(user).collect(), ..Self::default() }
    }
}

/// A user of the configuration file: name, groups, and the brokers that may connect as he.
pub(crate) type Listed = (String, Arc<[String]>, Arc<[String]>);

/// Where users come from. The file's word counts where both have one of a name.
#[derive(Debug, Default)]
struct Sources {
    file: Users,
    made: Users,
}

/// Checks logins. Clones share everything.
#[derive(Clone, Debug)]
pub struct Logins {
    /// Everybody is let in; a configured user still needs the right password.
    open: bool,
    users: Arc<watch::Sender<Users>>,
    sources: Arc<Mutex<Sources>>,
    guesses: Arc<Mutex<Guesses>>,
    /// How long the latest slow comparison of a password took.
    comparing: Arc<Mutex<Duration>>,
    /// The engine, which keeps the groups of company users and exchanged passwords.
    pub(super) engine: Option<AdminHandle>,
    /// This machine's `[proxy]`, for the issuer.
    proxy: Option<Arc<ProxySettings>>,
    /// Gets each refusal from here. Callers record a success, because they know what it was for.
    pub(crate) security: SecurityLog,
}

impl Logins {
    /// Logins of these users.
    #[must_use]
    pub fn new(mode: SecurityMode, users: Users) -> Self {
        let open = mode == SecurityMode::Open;
        let sources = Sources { file: users.clone(), made: Users::default() };
        let users = Arc::new(watch::Sender::new(users));
        let sources = Arc::new(Mutex::new(sources));
        Self {
            open,
            users,
            sources,
            guesses: Arc::default(),
            comparing: Arc::default(),
            engine: None,
            proxy: None,
            security: SecurityLog::default(),
        }
    }

    /// The same logins for a running broker.
    pub(crate) fn with_engine(self, engine: AdminHandle, proxy: Option<ProxySettings>) -> Self {
        Self { engine: Some(engine), proxy: proxy.map(Arc::new), ..self }
    }

    /// The same logins with a security log.
    pub(crate) fn recorded_in(self, security: SecurityLog) -> Self {
        Self { security, ..self }
    }

    /// Whether the file or an operator has made a user of this name.
    pub(super) fn is_local(&self, user: &str) -> bool {
        self.users.borrow().known.contains_key(user)
    }

    /// The directory and the issuer. Where everybody is let in, none is asked.
    pub(super) fn company(&self) -> Company {
        let company = if self.open { Company::default() } else { self.users.borrow().company.clone() };
        if let Some((issuer, proxy)) = company.issuer.as_ref().zip(self.proxy.as_ref()) {
            issuer.client.offer_proxy(proxy);
        }
        company
    }

    /// Whether everybody is let in.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.open
    }

    /// The configuration file has other users from now on.
    pub(crate) fn replace(&self, mut file: Users) {
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        file.company.inherit(&sources.file.company);
        sources.file = file;
        self.follow(&sources);
    }

    /// Operators have made these users.
    pub(crate) fn know(&self, made: Users) {
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        sources.made = made;
        self.follow(&sources);
    }

    /// An operator has made, changed or deleted one user. That costs the same however many there are.
    pub(crate) fn know_one(&self, name: &str, settings: Option<UserSettings>) {
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        let new = Users::made(settings.map(|settings| (name.to_owned(), settings))).known;
        let replace = |users: &mut Users| {
            let before = users.known.remove(name);
            users.known.extend(new.clone());
            before.is_some()
        };
        let existed = replace(&mut sources.made);
        if !sources.file.known.contains_key(name) {
            // A new user concerns no connection, unless a company user has its name.
            self.users.send_if_modified(|users| replace(users) || name.contains(':'));
        }
        let change = if new.is_empty() {
            "deleted"
        } else if existed {
            "altered"
        } else {
            "created"
        };
        tracing::info!(user = name, change, "user definition changed");
    }

    /// These certificates are revoked from now on. Their logins end.
    pub(crate) fn revoke(&self, revoked: &Arc<Revocations>) {
        // The order of the two locks is that of all other changes.
        let _sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        self.users
            .send_if_modified(|users| std::mem::replace(&mut users.revoked, Arc::clone(revoked)) != *revoked);
    }

    /// The users of the configuration file.
    pub(crate) fn in_file(&self) -> Vec<Listed> {
        let sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        let listed = |(name, user): (&String, &User)| {
            (name.clone(), Arc::clone(&user.groups), Arc::clone(&user.brokers))
        };
        sources.file.known.iter().map(listed).collect()
    }

    /// Other users from now on: those that were removed, or have a new password, are disconnected.
    fn follow(&self, sources: &Sources) {
        let mut known = sources.made.known.clone();
        known.extend(sources.file.known.clone());
        let revoked = Arc::clone(&self.users.borrow().revoked);
        let old = self.users.send_replace(Users { known, revoked, company: sources.file.company.clone() });
        let new = self.users.borrow();
        let names = |users: &Users, is_one: &dyn Fn(&str, &User) -> bool| -> String {
            let users = users.known.iter().filter(|(name, user)| is_one(name, user));
            users.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let added = names(&new, &|name, _| !old.known.contains_key(name));
        let removed = names(&old, &|name, _| !new.known.contains_key(name));
        let changed = names(&new, &|name, user| {
            old.known.get(name).is_some_and(|old| !old.password.is_same(&user.password))
        });
        if [&added, &removed, &changed].iter().any(|names| !names.is_empty()) {
            tracing::info!(added, removed, other_password = changed, "user definition changed");
        }
    }

    /// Whether somebody who was let in is still a user, with the rights that he had then.
    pub(crate) fn still_has(&self, caller: &Caller) -> bool {
        self.open || self.users.borrow().has(caller)
    }

    /// Whether a certificate was revoked since its handshake.
    pub(crate) fn is_revoked(&self, certified: &Certified) -> bool {
        self.users.borrow().revokes(certified)
    }

    /// The users, to be told of when there are others; and once at first, because that may have been meanwhile. `None` if
    /// that does not matter, because everybody is let in.
    pub(crate) fn watch(&self) -> Option<watch::Receiver<Users>> {
        let mut users = self.users.subscribe();
        users.mark_changed();
        (!self.open).then_some(users)
    }

    /// Logs in the `anonymous_user` of a listener. It can never connect as a broker.
    pub(crate) fn anonymously(&self, user: String, via: Via) -> Result<Caller, LoginError> {
        let caller = Caller { user, brokers: Arc::default(), via, proof: Proof::Anonymous };
        if !self.still_has(&caller) {
            tracing::warn!(user = caller.user, peer = %via.peer, "login refused: the listener's anonymous_user does not exist, or has credentials");
            self.security.refused_login(&caller.user, via, "anonymous access is disabled");
            return Err(LoginError::Refused);
        }
        Ok(caller)
    }

    /// Logs in the user that a verified certificate names (TLS-8).
    pub(crate) fn by_certificate(&self, certified: &Certified, via: Via) -> Option<Caller> {
        let (users, user) = (self.users.borrow(), certified.name.as_deref()?);
        let reason = match users.known.get(user) {
            _ if users.revokes(certified) => "the certificate is revoked",
            Some(known) if known.certificate => {
                let proof = Proof::Certificate(certified.path.as_slice().into());
                return Some(Caller {
                    user: user.to_owned(),
                    brokers: Arc::clone(&known.brokers),
                    via,
                    proof,
                });
            }
            Some(_) => "certificate login is not enabled for the user: set 'certificate'",
            None => "unknown user",
        };
        let Via { protocol, peer } = via;
        tracing::warn!(user, %peer, protocol = protocol.as_str(), reason, "client certificate does not match any user");
        self.security.refused_login(user, via, &format!("client certificate: {reason}"));
        None
    }

    /// Looks at a login: a token goes to the issuer, and the name of no local user to the directory. Where others of the same user from the same address have failed lately, that takes its time. One that
    /// fails is logged.
    ///
    /// # Errors
    /// [`LoginError`]; it does not tell whether the user exists.
    pub async fn log_in(&self, user: &str, password: &str, via: Via) -> Result<Caller, LoginError> {
        let Company { directory, issuer } = self.company();
        let directory = directory.filter(|_| !self.is_local(user));
        // These futures are large, and most logins need neither.
        match directory {
            _ if issuer.is_some() && is_token(password) => Box::pin(self.by_token(password, via)).await,
            Some(directory) => Box::pin(self.by_directory(&directory, (user, password), via)).await,
            None => self.by_password(user, password, via).await,
        }
    }

    async fn by_password(&self, user: &str, password: &str, via: Via) -> Result<Caller, LoginError> {
        let address = via.peer.ip();
        let came = Instant::now();
        let stored = self.users.borrow().known.get(user).map_or(Password::Absent, |it| it.password.clone());
        let mut turn = stored.turn().await;
        let wait = self.guesses(|guesses| guesses.begin(Instant::now().into_std(), address, user));
        let Some(wait) = wait else {
            drop(turn);
            return Err(self.throttled(user, via, came).await);
        };
        if !wait.is_zero() {
            turn = None;
            tokio::time::sleep(wait).await;
        }
        let began = Instant::now();
        let current = || self.users.borrow().known.get(user).cloned();
        let mut known = current();
        if known.as_ref().is_some_and(|it| it.invited_until >= since_1970() && it.password.precedes(password))
        {
            Box::pin(self.exchange(user, password)).await?;
            known = current();
        }
        let proof = Proof::Password(known.as_ref().map_or(0, |known| known.password.mark()));
        let (reason, brokers) = match known {
            Some(known) if (1..since_1970()).contains(&known.invited_until) => {
                (Some("the invitation has expired"), Arc::default())
            }
            Some(known) if !known.has_password(password).await => (Some("wrong password"), Arc::default()),
            Some(known) if known.invited_until != 0 => {
                (Some("an invitation is no password: use 'postroad link accept'"), Arc::default())
            }
            Some(known) => (None, known.brokers),
            None if self.open => (None, Arc::default()),
            None => (Some("unknown user"), Arc::default()),
        };
        let refusal = self.time_of_refusal(began.elapsed());
        let Some(reason) = reason else {
            self.guesses(|guesses| guesses.succeeded(address, user));
            return Ok(Caller { user: user.to_owned(), brokers, via, proof });
        };
        let unchecked = self.guesses(|guesses| guesses.failed(began.into_std(), address, user));
        let Via { protocol, peer } = via;
        tracing::warn!(user, %peer, protocol = protocol.as_str(), reason, unchecked, "login refused");
        self.security.refused_login(user, via, reason);
        drop(turn);
        tokio::time::sleep_until(began + refusal).await;
        Err(LoginError::Refused)
    }

    /// Refuses a login without a look at its credentials.
    pub(super) async fn throttled(&self, user: &str, via: Via, came: Instant) -> LoginError {
        self.security.refused_login(user, via, "too many failed logins");
        tokio::time::sleep_until(came + REFUSAL).await;
        LoginError::TooMany
    }

    /// Notes how long a comparison took, and says how long a refusal takes.
    pub(super) fn time_of_refusal(&self, took: Duration) -> Duration {
        let mut comparing = self.comparing.lock().unwrap_or_else(PoisonError::into_inner);
        if took > REFUSAL / 4 {
            *comparing = took;
        }
        (*comparing).clamp(REFUSAL, LONGEST_REFUSAL)
    }

    pub(super) fn guesses<T>(&self, with: impl FnOnce(&mut Guesses) -> T) -> T {
        with(&mut self.guesses.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Milliseconds since 1970, as definitions have them.
pub(crate) fn since_1970() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logins(mode: SecurityMode) -> Logins {
        Logins::new(mode, [("jo".to_owned(), "right".to_owned())].into_iter().collect())
    }

    fn via(last: u8) -> Via {
        Via { protocol: Protocol::Amqp, peer: SocketAddr::from(([10, 0, 0, last], 1)) }
    }

    #[test]
    fn whoever_lost_the_right_to_link_is_out() {
        let brokers = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let users = |names| {
            let settings = UserSettings { brokers: brokers(names), ..UserSettings::default() };
            Users::made([("jo".to_owned(), settings)])
        };
        let proof = Proof::Password(Password::kept(String::new()).mark());
        let caller = |names| Caller {
            user: "jo".into(),
            brokers: brokers(names).into(),
            via: via(1),
            proof: proof.clone(),
        };
        assert!(users(&["a", "b"]).has(&caller(&["b"])) && users(&["a"]).has(&caller(&[])));
        assert!(!users(&["a"]).has(&caller(&["a", "b"])) && !users(&[]).has(&caller(&["a"])));
        assert!(!Users::default().has(&caller(&[])));
    }

    #[tokio::test(start_paused = true)]
    async fn a_configured_user_needs_the_password_in_open_mode_too() {
        let (open, secure) = (logins(SecurityMode::Open), logins(SecurityMode::Secure));
        let proof = Proof::Password(Password::Written(Code::of("right")).mark());
        let caller = Caller { user: "jo".into(), brokers: Arc::default(), via: via(1), proof };
        assert_eq!(secure.log_in("jo", "right", via(1)).await, Ok(caller));
        assert!(open.log_in("anybody", "", via(1)).await.is_ok());
        assert!(secure.log_in("anybody", "", via(1)).await.is_err());
        assert!(open.log_in("jo", "wrong", via(1)).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn an_invitation_is_no_password_and_is_exchanged_only_until_it_ends() {
        let logins = logins(SecurityMode::Secure);
        let user = |invited_until| {
            let password = crate::auth::passwords::keep_random("secret");
            ("munich".to_owned(), UserSettings { password, invited_until, ..UserSettings::default() })
        };
        let successor = crate::auth::exchange::successor("secret", "seed");
        for ended in [0, 1] {
            logins.know(Users::made([user(ended)]));
            assert_eq!(logins.log_in("munich", &successor, via(1)).await, Err(LoginError::Refused));
        }
        logins.know(Users::made([user(u64::MAX)]));
        // No engine stores the exchange here.
        assert!(matches!(logins.log_in("munich", &successor, via(1)).await, Err(LoginError::Unavailable(_))));
        assert_eq!(logins.log_in("munich", "secret", via(1)).await, Err(LoginError::Refused));
        // The file's users are there still, and its word counts.
        logins.know(Users::made([("jo".to_owned(), user(0).1)]));
        assert!(logins.log_in("jo", "right", via(2)).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_takes_the_same_time_for_every_name() {
        let logins = logins(SecurityMode::Secure);
        let made =
            UserSettings { password: crate::auth::passwords::keep("secret"), ..UserSettings::default() };
        logins.know(Users::made([("made".to_owned(), made)]));
        for (address, user) in (1..).zip(["jo", "made", "nobody"]) {
            let began = Instant::now();
            assert_eq!(logins.log_in(user, "guess", via(address)).await, Err(LoginError::Refused));
            assert_eq!(began.elapsed(), REFUSAL, "{user}");
        }
    }

    /// Guessing took as long as an answer takes: thousands of passwords a second.
    #[tokio::test(start_paused = true)]
    async fn guesses_take_longer_and_longer_and_do_not_hold_up_others() {
        let logins = logins(SecurityMode::Secure);
        let began = Instant::now();
        for _ in 0..30 {
            assert_eq!(logins.log_in("jo", "guess", via(1)).await, Err(LoginError::Refused));
        }
        assert!(began.elapsed().as_secs() > 30, "{:?}", began.elapsed());
        let before = Instant::now();
        assert!(logins.log_in("jo", "right", via(2)).await.is_ok());
        assert!(before.elapsed().is_zero());
        // From the same address it comes through as well, in its turn; and then all is as before.
        assert!(logins.log_in("jo", "right", via(1)).await.is_ok());
        let before = Instant::now();
        assert!(logins.log_in("jo", "right", via(1)).await.is_ok());
        assert!(before.elapsed().is_zero());
    }
}
