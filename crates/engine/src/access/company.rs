//! Users of a company's directory or token issuer (LGN-3). Their groups come with each login. They are kept, because rights are also asked
//! for while a user is away: for durable subscriptions, sessions and wills.

use crate::admin::Response;
use crate::broker::Broker;
use crate::manage::configure;
use crate::state::State;
use postroad_model::definition::UserSettings;
use postroad_model::id::WallMs;
use postroad_model::refusal::{Code, Refusal};
use postroad_record::Record;
use std::collections::{BTreeMap, BTreeSet};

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
    /// The groups of each, and the time of a login on the day of its last one.
    known: BTreeMap<String, (Vec<String>, WallMs)>,
    next_sweep: WallMs,
}

impl CompanyUsers {
    pub(super) fn groups(&self, user: &str) -> Option<&Vec<String>> {
        self.known.get(user).map(|(groups, _)| groups)
    }

    /// The records of a checkpoint.
    pub(super) fn visit(&self, visit: &mut dyn FnMut(Record)) {
        for (user, (groups, at)) in &self.known {
            visit(Record::CompanyUser { user: user.clone(), groups: Some(groups.clone()), at: *at });
        }
    }
}

impl State {
    /// Applies [`Record::CompanyUser`].
    pub(crate) fn apply_company_user(&mut self, user: String, groups: Option<Vec<String>>, at: WallMs) {
        let known = &mut self.access.company.known;
        let before = known.remove(&user).map(|(groups, _)| groups);
        self.definitions_changed += u64::from(before.is_some() && before != groups);
        known.extend(groups.map(|groups| (user, (groups, at))));
    }

    /// Whether the file or an operator has made a user of this name.
    fn is_local_user(&self, user: &str) -> bool {
        self.access.people.as_ref().is_some_and(|people| people.contains_key(user))
            || configure::plain::<UserSettings>(self, user).is_some()
    }

    /// Whether a user is known only from its logins.
    pub(super) fn is_company_user(&self, user: &str) -> bool {
        self.access.company.groups(user).is_some() && !self.is_local_user(user)
    }
}

impl Broker {
    /// A company user has logged in with these groups. They hold for all its connections from now on.
    pub(crate) fn admit_company_user(
        &mut self,
        user: &str,
        groups: Vec<String>,
    ) -> Result<Response, Refusal> {
        self.forget_company_users();
        let state = &self.storage.state;
        if state.is_local_user(user) {
            return Err(Refusal::new(Code::NameTaken, user, format!("a local user has the name '{user}'")));
        }
        let (known, now) = (&state.access.company.known, state.now.wall);
        let before = known.get(user);
        if before.is_some_and(|(before, at)| *before == groups && now < at.saturating_add(DAY_MS)) {
            return Ok(Response::Done);
        }
        if before.is_none() && known.len() >= MOST {
            let text = format!("{MOST} company users have logged in lately, which is the limit");
            return Err(Refusal::new(Code::LimitReached, "users", text));
        }
        let has_other_groups = before.is_some_and(|(before, _)| *before != groups);
        let record = Record::CompanyUser { user: user.to_owned(), groups: Some(groups), at: now };
        if record.level() > state.level {
            let text = "a member of this cluster knows no company logins: upgrade all members first";
            return Err(Refusal::new(Code::NotSupported, user, text));
        }
        self.storage.record(record, true);
        if has_other_groups {
            tracing::info!(user, "a company user has logged in with other groups");
            self.review_consumers();
        }
        Ok(Response::Done)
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
        let mut idle: BTreeSet<&str> =
            known.filter(|(_, (_, at))| at.saturating_add(KEPT_MS) < now).map(|(user, _)| &**user).collect();
        if idle.is_empty() {
            return;
        }
        let subscribers = state.objects.values().filter_map(|object| object.settings.topics.as_ref());
        for user in subscribers.map(|topics| topics.user.as_str()).chain(state.sessions.users()) {
            idle.remove(user);
        }
        let gone = idle.into_iter().filter(|user| self.clients.conns_of(user).next().is_none());
        for user in gone.take(FORGOTTEN_AT_ONCE).map(str::to_owned).collect::<Vec<_>>() {
            self.storage.record(Record::CompanyUser { user, groups: None, at: now }, true);
            self.storage.work.end_long_step();
        }
    }
}
