//! Users of other brokers, whose management requests arrive over links (AU-27).
//!
//! Such a user is a principal only while one of its requests is carried out. Nothing of it is stored.

use crate::admin::{Origin, Response};
use crate::state::State;
use postroad_access::{ADMIN, Grants, ON_DESTINATIONS, Person, Policy};
use std::sync::Arc;

/// The user whose request is being carried out.
#[derive(Debug)]
pub(super) struct RemoteUser {
    principal: String,
    /// Its groups at its own broker, and those of a user of the same name here.
    groups: Vec<String>,
    /// Its permissions at its own broker.
    home: Grants,
}

impl RemoteUser {
    pub(super) fn person(&self) -> Person<'_> {
        Person { user: self.home.person().user, groups: &self.groups }
    }

    pub(super) fn policy<'a>(&'a self, state: &'a State) -> Policy<'a, State> {
        let person = self.person();
        let entries = if person.is_admin() { &super::NO_ENTRIES } else { &state.access.entries };
        Policy { entries, catalog: state, person, home: Some(&self.home) }
    }
}

impl State {
    /// Makes a principal from another broker known, until [`State::forget_remote_user`].
    pub(crate) fn admit_remote_user(&mut self, principal: &str, origin: &Origin) {
        let home = match origin {
            Origin::Local => return,
            Origin::Peer(grants) => Grants::clone(grants).with_definitions(self),
        };
        let Person { user, groups } = home.person();
        let local = self.local_groups(user);
        let mut groups: Vec<String> = groups.iter().chain(local.into_iter().flatten()).cloned().collect();
        if !self.knows_users() {
            groups.push(ADMIN.to_owned());
        }
        self.access.remote = Some(RemoteUser { principal: principal.to_owned(), groups, home });
    }

    /// The request of [`State::admit_remote_user`] is over.
    pub(crate) fn forget_remote_user(&mut self) {
        self.access.remote = None;
    }

    pub(super) fn remote_user(&self, principal: &str) -> Option<&RemoteUser> {
        self.access.remote.as_ref().filter(|remote| remote.principal == principal)
    }

    /// The permissions that a principal's request takes to another broker.
    pub(crate) fn grants(&self, principal: &str) -> Response {
        Response::Grants(self.policy(principal).map(|policy| Arc::new(Grants::of(&policy, &ON_DESTINATIONS))))
    }
}
