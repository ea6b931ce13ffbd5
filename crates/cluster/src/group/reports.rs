//! Measures this member's [`Health`], keeps the reports of the others, and chooses a successor from them.

use super::Group;
use super::timing::Contact;
use crate::health::{Health, Outlook, Resources, STALL_MS};
use crate::members::MemberId;
use crate::packet::{Content, Report};

/// Milliseconds for which a member must have been responsive and fast before it takes the lead for its priority.
const STEADY_MS: u64 = 3_000;
/// The same after its disk has stalled or been full. Each change of the leader disconnects all clients.
const PROBATION_MS: u64 = 60_000;
/// Milliseconds of lag, besides the failure timeout, after which a follower that had caught up is behind again.
const BEHIND_MS: u64 = 10_000;

/// Measurements of this member.
#[derive(Debug, Default)]
pub(super) struct Vitals {
    resources: Resources,
    outlook: Option<Outlook>,
    pub(super) sync_ms: u64,
    snapshot_bytes: u64,
    lacks_space: bool,
    pub(super) full_since: Option<u64>,
    slow_since: Option<u64>,
    /// The oldest unfinished read: its number, and when it was first seen.
    read: Option<(u64, u64)>,
    /// An entry that this member must reach, and when the leader had committed it.
    target: Option<(u64, u64)>,
    /// The time of the latest news from a leader.
    informed_at: u64,
    behind_since: Option<u64>,
}

impl Vitals {
    /// A member that starts is behind until it has heard otherwise.
    pub(super) fn at_start(now: u64) -> Self {
        Self { behind_since: Some(now), ..Self::default() }
    }
}

/// The knowledge about another member that outlasts a term.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peer {
    pub(super) health: Option<Health>,
    /// Its latest outlook, and the milliseconds by which its clock was ahead of this member's then.
    outlook: Option<(Outlook, i64)>,
    /// Its priority does not count before this time.
    fit_from: u64,
    /// The last entry that it knew to be safe.
    safe: u64,
    pub(super) contact: Contact,
}

impl Group {
    /// Sets the figures of this machine.
    pub const fn set_resources(&mut self, resources: Resources) {
        self.vitals.resources = resources;
    }

    /// Sets this member's outlook. Call it with each tick.
    pub const fn set_outlook(&mut self, outlook: Outlook) {
        self.vitals.outlook = Some(outlook);
    }

    /// The latest outlook of a member, and the milliseconds by which its clock is ahead of this member's.
    #[must_use]
    pub fn outlook_of(&self, member: MemberId) -> Option<(Outlook, i64)> {
        if member == self.me { Some((self.vitals.outlook?, 0)) } else { self.peers.get(&member)?.outlook }
    }

    /// Sets [`Health::lacks_space`].
    pub const fn set_lacks_space(&mut self, lacks_space: bool) {
        self.vitals.lacks_space = lacks_space;
    }

    /// Sets the size of a snapshot, and the number of the oldest read that has not returned. Call it after each tick.
    pub fn note_journal(&mut self, snapshot_bytes: u64, oldest_read: Option<u64>) {
        let seen = self.vitals.read.filter(|(number, _)| Some(*number) == oldest_read);
        self.vitals.read = seen.or(oldest_read.map(|number| (number, self.now)));
        self.vitals.snapshot_bytes = snapshot_bytes;
    }

    /// This member's report.
    #[must_use]
    pub fn health(&self) -> Health {
        let Vitals {
            resources, sync_ms, snapshot_bytes, lacks_space, slow_since, read, behind_since, ..
        } = self.vitals;
        let age = |since: u64| self.now.saturating_sub(since);
        let waits = [self.held.front().map(|oldest| oldest.since), read.map(|(_, since)| since)];
        Health {
            resources,
            sync_ms,
            wait_ms: waits.into_iter().flatten().min().map_or(0, age),
            slow_for_ms: slow_since.map_or(0, age),
            lag_ms: behind_since.map(age),
            snapshot_bytes,
            lacks_space,
            is_fetching: false,
        }
    }

    /// The latest report of a member.
    #[must_use]
    pub fn health_of(&self, member: MemberId) -> Option<Health> {
        if member == self.me { Some(self.health()) } else { self.peers.get(&member)?.health }
    }

    /// Takes the report of another member. One that fetches a snapshot sends it with that request.
    pub fn note_health(&mut self, member: MemberId, health: Option<Health>) {
        let own_latency = self.health().latency_ms();
        let peer = self.peers.entry(member).or_default();
        peer.health = health;
        if let Some(health) = health.filter(|it| it.is_slow() && it.latency_ms() > own_latency) {
            // A leader resigns when its disk stalls, so its last report comes a little before that.
            let wait = if health.latency_ms() >= STALL_MS / 2 { PROBATION_MS } else { STEADY_MS };
            peer.fit_from = peer.fit_from.max(self.now + wait);
        }
    }

    /// Keeps a member that does not respond from taking the lead for its priority until it has been back for `wait_ms`.
    pub fn put_on_probation(&mut self, member: MemberId, wait_ms: u64) {
        if !self.is_reached(member)
            && let Some(peer) = self.peers.get_mut(&member)
        {
            peer.fit_from = peer.fit_from.max(self.now + wait_ms);
        }
    }

    /// A packet of a member has come, with a report if its text carries one.
    pub(super) fn note_packet(&mut self, member: MemberId, content: &Content) {
        if content.to != self.me
            || !content.text.carries_report()
            || !self.members.addresses.contains_key(&member)
        {
            return;
        }
        self.note_health(member, content.report.map(|report| report.health));
        let peer = self.peers.entry(member).or_default();
        peer.safe = content.safe;
        let outlooks = content.report.and_then(|report| report.outlook).zip(self.vitals.outlook);
        peer.outlook = outlooks.map(|(its, own)| (its, its.wall.wrapping_sub(own.wall).cast_signed()));
        if content.priority.is_none() {
            peer.fit_from = self.now + PROBATION_MS;
        }
    }

    pub(super) fn report_for(&self, member: MemberId) -> Report {
        let (timeout_ms, promised_ms) = (self.timeout_for(member), self.timing.promised_ms(self.now));
        Report { timeout_ms, promised_ms, health: self.health(), outlook: self.vitals.outlook }
    }

    /// The leader had committed this entry at this time.
    pub(super) fn note_committed(&mut self, index: u64, at: u64) {
        if at > std::mem::replace(&mut self.vitals.informed_at, at) + 2 * self.timing.timeout_ms() {
            // After a partition or a pause, it may have missed anything.
            self.vitals.behind_since.get_or_insert(at);
            self.vitals.target = None;
        }
        self.vitals.target.get_or_insert((index, at));
        self.measure_health();
    }

    pub(super) fn measure_health(&mut self) {
        let (now, has, health) = (self.now, self.safe().min(self.on_disk()), self.health());
        let (usual_lag, is_leader) = (2 * (self.timing.timeout_ms() + health.sync_ms), self.is_leader());
        let vitals = &mut self.vitals;
        vitals.slow_since = health.is_slow().then(|| vitals.slow_since.unwrap_or(now));
        match vitals.target {
            _ if is_leader => (vitals.target, vitals.behind_since) = (None, None),
            Some((index, at)) if has >= index => {
                vitals.target = None;
                vitals.behind_since.take_if(|_| now <= at + usual_lag);
            }
            Some((_, at)) if now > at + usual_lag + BEHIND_MS => drop(vitals.behind_since.get_or_insert(at)),
            _ => {}
        }
    }

    /// Whether a snapshot of this member would replace all that is on this disk: it is the leader and has committed more, or
    /// there is no leader and it has applied as much.
    #[must_use]
    pub fn is_left_behind_by(&self, member: MemberId) -> bool {
        match self.leader() {
            Some(leader) => {
                leader == member && self.vitals.target.is_some_and(|(index, _)| index > self.on_disk())
            }
            None => self.peers.get(&member).is_some_and(|peer| peer.safe >= self.on_disk()),
        }
    }

    /// Whether this follower could stand in for another one. No majority depends on a standby site, so its lag does not count.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        let health = self.health();
        let is_standby = !self.members.voters.contains(&self.me) && !self.is_at_active_site(self.me);
        is_standby || (health.lag_ms.is_none() && !health.is_stalled() && !health.lacks_space)
    }

    /// Whether a responding member's last write was slow. Only another write can show that its disk has recovered.
    pub(super) fn has_slow_member(&self) -> bool {
        let mut reached = self.members.addresses.keys().filter(|member| self.is_reached(**member));
        reached.any(|member| self.health_of(*member).is_some_and(|health| health.is_slow()))
    }

    /// Whether a member's disk has lately had space, and been fast or no slower than this one.
    pub(super) fn is_fit(&self, member: MemberId) -> bool {
        self.peers.get(&member).is_none_or(|peer| self.now >= peer.fit_from)
    }

    /// A voter that should lead instead of this member: it has a higher priority, this disk is full or stalled, or the sites switch.
    #[must_use]
    pub fn successor(&self) -> Option<MemberId> {
        // Also after a switch: an outgoing voter can be elected with the entry that ends it, and `raft` lets it lead on.
        if !self.members.voters.contains(&self.me) {
            return self.incoming_leader();
        }
        if self.members.is_switching() {
            return None;
        }
        // A stalled or full disk holds up this member's vote, too: a hand-over helps only if the others can do without it.
        let others = self.members.voters.iter().filter(|id| **id != self.me && self.is_reached(**id));
        let is_majority = |count: usize| 2 * count > self.members.voters.len();
        // A disk that a snapshot's segments have filled frees them at once. The next leader would repeat the transfer at the full rate.
        let may_recover =
            self.has_transfer() && self.vitals.full_since.is_some_and(|since| self.now < since + STEADY_MS);
        let is_better = |member: MemberId, priority: u8| match self.priority() {
            _ if self.health().is_stalled() => {
                let is_faster = |other: Health| other.latency_ms() < self.health().wait_ms / 4;
                is_majority(others.clone().count()) && self.health_of(member).is_none_or(is_faster)
            }
            None => {
                !may_recover && is_majority(others.clone().filter(|id| !self.has_full_disk(**id)).count())
            }
            Some(own) => priority > own && self.is_fit(member) && self.is_near(member),
        };
        let better = self.answers.iter().filter(|(id, answer)| {
            answer.priority.is_some_and(|priority| is_better(**id, priority))
                && !answer.facts.differs
                && self.now >= answer.since + STEADY_MS
                && self.members.voters.contains(id)
                && self.is_up_to_date(**id)
        });
        better.max_by_key(|(id, answer)| (self.is_fit(**id), answer.priority)).map(|(id, _)| *id)
    }

    /// For a member that is elected and can't begin to lead, because its disk has stalled: lets the others elect again.
    pub fn withdraw_if_stalled(&mut self) {
        if self.is_leader() && self.health().is_stalled() && self.successor().is_some() {
            self.node.raft.become_follower(self.term(), raft::INVALID_ID);
            self.note_role();
        }
    }
}
