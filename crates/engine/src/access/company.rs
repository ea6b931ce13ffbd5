//! Users of a company's directory or token issuer (LGN-3). Their groups come with each login. They are kept, because rights are also asked
//! for while a user is away: for durable subscriptions, sessions and wills.

use crate::admin::Response;
use crate::broker::Broker;
use crate::command::ConnId;
use crate::definition;
use crate::state::State;
use postroad_access::{ADMIN, Person};
use postroad_model::definition::{Noun, UserSettings};
use postroad_model::id::{WallMs, digest};
use postroad_model::login::{PRINCIPAL_SEPARATOR, user_name};
use postroad_model::refusal::{Code, Refusal};
use postroad_record::Record;
use postroad_store::checkpoint::{Sink, TrackedMap};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The prefix of users who log in with a token.
pub(crate) const TOKEN_USER: &str = "oauth:";
/// The prefix of the users of a directory. Their names are in lower case.
pub(super) const DIRECTORY_USER: &str = "ldap:";
const DAY_MS: u64 = 24 * 3_600_000;
/// A user who has nothing at this broker is forgotten so long after its last login. No login of the console lasts that long.
const KEPT_MS: u64 = 7 * DAY_MS;
/// Users that are kept at most.
const MOST: usize = 500_000;
/// Users that one login forgets at most.
const FORGOTTEN_AT_ONCE: usize = 5_000;
/// Milliseconds between two looks for users to forget.
const SWEEP_MS: u64 = 600_000;

/// The company users who have logged in.
#[derive(Debug, Default)]
pub(crate) struct CompanyUsers {
    known: TrackedMap<String, Known>,
    next_sweep: WallMs,
}

#[derive(Clone, Debug)]
struct Known {
    groups: Vec<String>,
    /// The time of a login on the day of its last one.
    at: WallMs,
    /// When the first token with these groups was issued; 0 if that is not known.
    issued: WallMs,
}

/// The record that keeps a user, or forgets it.
fn record_of(user: &str, known: Option<Known>) -> Record {
    let (at, issued) = known.as_ref().map_or((0, 0), |known| (known.at, known.issued));
    Record::CompanyUser { user: user.to_owned(), groups: known.map(|known| known.groups), at, issued }
}

impl CompanyUsers {
    pub(super) fn groups(&self, user: &str) -> Option<&Vec<String>> {
        self.known.get(user).map(|known| &known.groups)
    }

    /// Whether the user of a token's principal has also logged in with other groups.
    pub(super) fn has_other_tokens(&self, principal: &str) -> bool {
        let user = user_name(principal);
        let of_user = self.known.range::<str, _>((Bound::Included(user), Bound::Unbounded));
        let mut of_user = of_user.take_while(|(other, _)| user_name(other) == user);
        of_user.any(|(_, other)| Some(&other.groups) != self.groups(principal))
    }

    /// The records of a checkpoint.
    pub(super) fn visit(&self, sink: &mut Sink<'_>) {
        sink.each(&self.known, |user, known, visit| visit(record_of(user, Some(known.clone()))));
    }
}

impl State {
    /// Applies [`Record::CompanyUser`].
    pub(crate) fn apply_company_user(
        &mut self,
        user: String,
        groups: Option<Vec<String>>,
        at: WallMs,
        issued: WallMs,
    ) {
        let known = &mut self.access.company.known;
        let before = known.remove(&user).map(|known| known.groups);
        self.runtime.definitions_changed += u64::from(before.is_some() && before != groups);
        if let Some(groups) = groups {
            known.insert(user, Known { groups, at, issued });
        }
    }

    /// The groups of a user that the file or an operator has made. A directory ignores case, so its user matches any spelling.
    pub(super) fn local_groups(&self, user: &str) -> Option<&Vec<String>> {
        let exact = |name: &str| {
            let in_file = self.access.people.as_ref().and_then(|people| people.get(name));
            in_file.or_else(|| definition::plain::<UserSettings>(self, name).map(|user| &user.groups))
        };
        let other_spelling = || {
            let in_file =
                self.access.people.iter().flat_map(|people| people.range(DIRECTORY_USER.to_owned()..));
            let in_file = in_file.map(|(name, _)| name).take_while(|name| name.starts_with(DIRECTORY_USER));
            let defined =
                self.definitions.range((Noun::User, DIRECTORY_USER.to_owned())..).map(|(key, _)| key);
            let defined =
                defined.take_while(|(noun, name)| *noun == Noun::User && name.starts_with(DIRECTORY_USER));
            in_file.chain(defined.map(|(_, name)| name)).find(|name| name.to_lowercase() == user)
        };
        exact(user).or_else(|| exact(user.starts_with(DIRECTORY_USER).then(other_spelling)??))
    }

    fn is_local_user(&self, user: &str) -> bool {
        self.local_groups(user).is_some()
    }

    /// Whether a user is known only from its logins.
    pub(super) fn is_company_user(&self, user: &str) -> bool {
        self.access.company.groups(user).is_some() && !self.is_local_user(user)
    }
}

impl Broker {
    /// A company user has logged in with these groups. Returns the principal of the login.
    ///
    /// A token's principal keeps the token's groups. A directory user has one password, and so one principal with its current groups.
    pub(crate) fn admit_company_user(
        &mut self,
        user: &str,
        groups: Vec<String>,
        issued: WallMs,
    ) -> Result<Response, Refusal> {
        self.forget_company_users();
        let state = &self.storage.state;
        if state.is_local_user(user) {
            return Err(Refusal::new(
                Code::NameTaken,
                user,
                format!("a local user named '{user}' already exists"),
            ));
        }
        let known = &state.access.company.known;
        let is_outdated =
            known.get(user).is_some_and(|it| it.groups != groups && (1..=it.issued).contains(&issued));
        let mut principal = user.to_owned();
        if user.starts_with(TOKEN_USER) {
            let digest = digest(&groups.iter().map(String::as_bytes).collect::<Vec<_>>());
            principal = format!("{user}{PRINCIPAL_SEPARATOR}{digest:x}");
            // After a collision, or a change of `admin_groups`, the digest may stand for other groups.
            while known.get(&principal).is_some_and(|it| it.groups != groups) {
                principal.push('+');
            }
            self.keep_groups(&principal, groups.clone(), issued)?;
        } else if is_outdated {
            return Err(Refusal::new(
                Code::NotAuthorized,
                user,
                "the token is outdated: a newer token for this user has different groups",
            ));
        }
        // The plain name serves `explain access`, and subscriptions that were created before version 0.4.
        if !is_outdated {
            self.keep_groups(user, groups, issued)?;
        }
        Ok(Response::Principal(principal))
    }

    /// A connection goes on with another principal of its user. Its producers are checked again with their next message.
    pub(crate) fn change_principal(&mut self, conn: ConnId, principal: String) {
        let Some(open) = self.clients.conns.get_mut(&conn) else { return };
        for &consumer in open.consumers.iter() {
            if let Some(user) = self.clients.consumers.get_mut(consumer).and_then(|it| it.user.as_mut()) {
                *user = principal.as_str().into();
            }
        }
        open.client.user = principal;
        self.storage.state.runtime.definitions_changed += 1;
    }

    /// Stores the groups of a principal.
    fn keep_groups(&mut self, user: &str, groups: Vec<String>, issued: WallMs) -> Result<(), Refusal> {
        let state = &self.storage.state;
        let (known, now) = (&state.access.company.known, state.now.wall);
        let before = known.get(user);
        let same = before.filter(|before| before.groups == groups);
        if same.is_some_and(|same| now < same.at.saturating_add(DAY_MS)) {
            return Ok(());
        }
        let has_other_groups = before.is_some() && same.is_none();
        if before.is_none() && known.len() >= MOST {
            let text = format!("the limit of {MOST} recently logged-in LDAP and OAuth users is reached");
            return Err(Refusal::new(Code::LimitReached, "users", text));
        }
        let issued = same.map_or(issued, |same| same.issued);
        let record = record_of(user, Some(Known { groups, at: now, issued }));
        self.storage.record(record, true);
        let is_connected = || self.clients.conns_of(user).any(|conn| conn.client.user == user);
        if has_other_groups && (!user.starts_with(TOKEN_USER) || is_connected()) {
            tracing::info!(user, "group membership of an LDAP or OAuth user changed");
            self.review_consumers();
        }
        Ok(())
    }

    /// The configuration has these directories and issuers now. Users of others are forgotten, and administrators whose groups make none
    /// any more lose that at once: their subscriptions and wills would keep it until their next login.
    pub(crate) fn follow_company_sources(&mut self, sources: &BTreeMap<String, Vec<String>>) -> Response {
        let changed = self.storage.state.access.company.known.iter().filter_map(|(user, known)| {
            let Some((_, admin_groups)) = sources.iter().find(|(prefix, _)| user.starts_with(*prefix)) else {
                return Some(record_of(user, None));
            };
            let is_admin = Person { user, groups: &known.groups }.is_admin();
            (is_admin
                && !admin_groups.iter().any(|group| postroad_access::groups::is_member(&known.groups, group)))
            .then(|| {
                let groups = known.groups.iter().filter(|group| *group != ADMIN).cloned().collect();
                record_of(user, Some(Known { groups, ..*known }))
            })
        });
        let changed: Vec<Record> = changed.collect();
        let is_news = !changed.is_empty();
        for record in changed {
            self.storage.record(record, true);
            self.storage.work.end_long_step();
        }
        if is_news {
            self.review_consumers();
        }
        Response::Done
    }

    /// Forgets users who have not logged in for long, unless something at this broker goes by their rights.
    fn forget_company_users(&mut self) {
        let state = &mut self.storage.state;
        let now = state.now.wall;
        if now < state.access.company.next_sweep {
            return;
        }
        state.access.company.next_sweep = now + SWEEP_MS;
        let known = state.access.company.known.iter();
        let mut idle: BTreeSet<&str> = known
            .filter(|(_, known)| known.at.saturating_add(KEPT_MS) < now)
            .map(|(user, _)| &**user)
            .collect();
        if idle.is_empty() {
            return;
        }
        let subscribers = state.objects.values().filter_map(|object| object.settings.topics.as_ref());
        for user in subscribers.map(|topics| topics.user.as_str()).chain(state.sessions.users()) {
            idle.remove(user);
            idle.remove(user_name(user));
        }
        let gone = idle.into_iter().filter(|user| self.clients.conns_of(user).next().is_none());
        for user in gone.take(FORGOTTEN_AT_ONCE).map(str::to_owned).collect::<Vec<_>>() {
            self.storage.record(record_of(&user, None), true);
            self.storage.work.end_long_step();
        }
    }
}
