//! Groups (`$share/GROUP/FILTER`) with lasting sessions. Such a group is a durable shared subscription that is named like its filter.
//! It ends when no lasting session has that filter and its last consumer has left.

use crate::broker::Broker;
use crate::command::{ConnId, ConsumerSpec};
use crate::session::Session;
use crate::session::keeper::SessionKeeper;
use crate::state::State;
use postroad_model::name::check_object_name;
use postroad_record::{Owner, SessionKey};

const PREFIX: &str = "$share/";
/// Stands for the groups among the sessions that are due.
pub(super) const GROUPS: SessionKey = SessionKey(u64::MAX);
/// Milliseconds between two looks at the groups that sessions have left.
const LOOK_MS: u64 = 1_000;

impl Broker {
    /// What a consumer of a global shared subscription attaches to instead, if that is a group with lasting sessions.
    pub(crate) fn lasting_group(&self, conn: ConnId, spec: &ConsumerSpec) -> Option<ConsumerSpec> {
        let mut sharing = spec.sharing.clone().filter(|sharing| sharing.global && spec.durable.is_none())?;
        let (state, filter) = (&self.storage.state, format!("{PREFIX}{}", sharing.name));
        if state.find_durable(&Owner::Global, &filter).is_none() {
            let session = state.sessions.all.get(&self.clients.conns.get(&conn)?.session?)?;
            // A second subscription beside that of the present members would get every message, too.
            let is_first = state.find_volatile(&Owner::Global, &sharing.name).is_none();
            if !is_first || !session.keeps(&filter) || check_object_name(&filter).is_err() {
                return None;
            }
        }
        sharing.name.clone_from(&filter);
        Some(ConsumerSpec { sharing: Some(sharing), durable: Some(filter), ..spec.clone() })
    }
}

impl Session {
    fn keeps(&self, filter: &str) -> bool {
        self.expiry > 0 && self.filters.contains_key(filter)
    }
}

impl State {
    /// After a start any group may be one that its sessions have left. Whether there are any.
    pub(super) fn review_groups(&mut self) -> bool {
        let groups =
            self.objects.values().filter(|it| it.owner == Owner::Global && it.name.starts_with(PREFIX));
        self.sessions.left_groups = groups.map(|group| group.name.clone()).collect();
        !self.sessions.left_groups.is_empty() && self.sessions.due.insert((0, GROUPS))
    }
}

impl SessionKeeper<'_> {
    /// A session has a filter no more.
    pub(super) fn leave_group(&mut self, filter: &str) {
        let state = self.state();
        if !filter.starts_with(PREFIX) || state.find_durable(&Owner::Global, filter).is_none() {
            return;
        }
        if state.sessions.left_groups.is_empty() {
            state.sessions.due.insert((state.now.wall + LOOK_MS, GROUPS));
        }
        state.sessions.left_groups.insert(filter.to_owned());
        self.set_timer();
    }

    /// Ends the groups that nobody keeps. One with consumers is looked at again.
    pub(super) fn end_groups(&mut self) {
        for filter in std::mem::take(&mut self.state().sessions.left_groups) {
            let state = self.state();
            let Some(object) = state.find_durable(&Owner::Global, &filter) else { continue };
            if state.sessions.all.values().any(|session| session.keeps(&filter)) {
                continue;
            }
            if state.consumer_of(object).is_some() {
                self.leave_group(&filter);
            } else {
                self.broker.delete_object_now(object);
            }
        }
    }
}
