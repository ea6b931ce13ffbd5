//! Sites: only the members of the active site vote. A planned switch exchanges voters and learners by joint consensus:
//!
//! 1. The leader proposes the joint configuration. From its commit on, entries and elections need a majority at both sites.
//! 2. It hands over to a voter of the new site.
//! 3. That leader ends the joint configuration.
//!
//! Each step follows from the configuration alone, so any leader completes a switch that a crash has interrupted.

use super::Group;
use crate::fault::Unchanged;
use crate::members::{Change, MemberId};
use std::collections::{BTreeMap, VecDeque};

/// The site of a member that names none.
pub const DEFAULT_SITE: &str = "default";
/// Milliseconds that a synchronous standby may lag before it counts as lost.
const SYNC_PATIENCE_MS: u64 = 2_000;
/// Times of entries that are remembered. Older ones become coarser.
const SAMPLES: usize = 4_096;

/// Whether confirmations wait for a disk at another site than the leader's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Replication {
    /// They don't.
    #[default]
    Async,
    /// They do while the standby keeps up.
    SyncOrAlarm,
    /// They always do.
    SyncOrBlock,
}

/// The owner's knowledge of the sites.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sites {
    /// The site of each member of which it is known. It must be known of each member whose packets arrive.
    pub of: BTreeMap<MemberId, String>,
    /// The cluster's setting.
    pub replication: Replication,
}

/// The state of replication to other sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standby {
    /// Confirmations don't wait, as configured.
    Async,
    /// They wait, and the standby keeps up.
    Sync,
    /// They wait for a standby that does not keep up.
    Blocked,
    /// They should wait, but the standby does not keep up, or there is none.
    Degraded,
}

/// A site, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Site {
    /// Its members.
    pub members: Vec<MemberId>,
    /// How many of them answer.
    pub reached: u64,
    /// The age of the oldest entry that none of them has, in milliseconds. Entries from before the election count from the election on.
    pub lag_ms: u64,
}

/// When a leader's entries were appended.
#[derive(Debug, Default)]
pub(super) struct Lag {
    /// Pairs of an entry and a time: the entries behind the pair before, up to this one, were there by then.
    samples: VecDeque<(u64, u64)>,
    /// The standby has fallen behind, and has not caught up since.
    is_lost: bool,
}

impl Group {
    /// Tells the group of the sites. Call it before each tick.
    pub fn set_sites(&mut self, sites: Sites) {
        self.sites = sites;
    }

    fn site_of(&self, member: MemberId) -> Option<&str> {
        self.sites.of.get(&member).map(String::as_str)
    }

    /// The site with the most voters.
    #[must_use]
    pub fn active_site(&self) -> Option<&str> {
        let sites = self.members.voters.iter().filter_map(|voter| self.site_of(*voter));
        let own = self.site_of(self.me);
        sites
            .clone()
            .max_by_key(|site| (sites.clone().filter(|other| other == site).count(), Some(*site) == own))
    }

    /// Whether a member may become a voter.
    pub(super) fn is_at_active_site(&self, member: MemberId) -> bool {
        self.site_of(member) == self.active_site()
    }

    /// The members whose disks count as another site's. A voter, or a member that names no site, may be next door with a setting
    /// that was forgotten, so it counts only if there is no better one.
    pub(super) fn remote(&self) -> impl Iterator<Item = MemberId> {
        let own = self.site_of(self.me);
        let known = self.sites.of.iter().filter(|(member, _)| self.members.addresses.contains_key(member));
        let others = known.filter(move |(_, site)| Some(site.as_str()) != own).map(|(member, site)| {
            let is_standby = self.members.is_switching() || !self.members.voters.contains(member);
            (*member, (is_standby, site != DEFAULT_SITE))
        });
        let best = others.clone().map(|(_, rank)| rank).max();
        others.filter(move |(_, rank)| Some(*rank) == best).map(|(member, _)| member)
    }

    /// The last entry that is known to be on a member's disk.
    pub(super) fn matched(&self, member: MemberId) -> u64 {
        self.node.raft.prs().get(member).map_or(0, |progress| progress.matched)
    }

    /// The last entry on a disk at another site; `None` if there is no such site.
    fn replicated(&self) -> Option<u64> {
        self.remote().map(|member| self.matched(member)).max()
    }

    /// The last entry that may be confirmed: it is safe, and at a synchronous standby.
    #[must_use]
    pub fn confirmable(&self) -> u64 {
        let replicated = if self.waits_for_standby() { self.replicated() } else { None };
        replicated.map_or(self.safe(), |has| has.min(self.safe()))
    }

    /// Whether confirmations wait for the standby site, if there is one.
    pub(super) const fn waits_for_standby(&self) -> bool {
        match self.sites.replication {
            Replication::Async => false,
            Replication::SyncOrAlarm => !self.lag.is_lost,
            Replication::SyncOrBlock => true,
        }
    }

    fn lag_ms(&self, has: u64) -> u64 {
        let samples = &self.lag.samples;
        let oldest = samples.get(samples.partition_point(|(index, _)| *index <= has));
        oldest.map_or(0, |(_, time)| self.now.saturating_sub(*time))
    }

    /// Notes the time of new entries, and whether the standby keeps up.
    pub(super) fn measure_lag(&mut self) {
        let Some(has) = self.replicated().filter(|_| self.is_leader()) else {
            self.lag = Lag::default();
            return;
        };
        let (last, everywhere) = (self.last(), self.past.everywhere);
        let samples = &mut self.lag.samples;
        while samples.pop_front_if(|(index, _)| *index <= everywhere).is_some() {}
        if samples.back().map_or(everywhere, |(index, _)| *index) < last {
            samples.push_back((last, self.now));
        }
        if samples.len() > SAMPLES {
            let older: Vec<_> = samples.drain(..SAMPLES / 2).collect();
            older.as_chunks::<2>().0.iter().rev().for_each(|pair| samples.push_front((pair[1].0, pair[0].1)));
        }
        let patience = if self.lag.is_lost { SYNC_PATIENCE_MS / 2 } else { SYNC_PATIENCE_MS };
        let is_silent = self.remote().all(|member| self.silent_ms(member) > patience);
        self.lag.is_lost = is_silent || self.lag_ms(has) > patience;
    }

    /// When a packet of the leader would have come if it had not waited behind others. On a narrow WAN that can be minutes ago.
    pub(super) fn undelayed_arrival(&mut self, sent: u64) -> u64 {
        let due = self.fastest.filter(|(term, ..)| *term == self.term()).map(|(_, first_sent, came)| {
            let later = sent.saturating_sub(first_sent);
            // The two clocks may drift apart by a thousandth.
            came.saturating_add(later).saturating_add(later / 1_000)
        });
        due.filter(|due| *due <= self.now).unwrap_or_else(|| {
            self.fastest = Some((self.term(), sent, self.now));
            self.now
        })
    }

    /// The state of replication to other sites, if this member leads.
    #[must_use]
    pub fn standby(&self) -> Standby {
        match self.sites.replication {
            Replication::Async => Standby::Async,
            _ if self.replicated().is_none() => Standby::Degraded,
            _ if !self.lag.is_lost => Standby::Sync,
            Replication::SyncOrAlarm => Standby::Degraded,
            Replication::SyncOrBlock => Standby::Blocked,
        }
    }

    /// The sites by name. Only a leader knows their progress.
    #[must_use]
    pub fn sites(&self) -> BTreeMap<&str, Site> {
        let mut sites = BTreeMap::<&str, Site>::new();
        for &member in self.members.addresses.keys() {
            let Some(name) = self.site_of(member) else { continue };
            let lag_ms = if member == self.me { 0 } else { self.lag_ms(self.matched(member)) };
            let site = sites.entry(name).or_insert(Site { lag_ms, ..Site::default() });
            site.members.push(member);
            site.reached += u64::from(self.is_reached(member));
            site.lag_ms = site.lag_ms.min(lag_ms);
        }
        sites
    }

    /// Begins a planned switch, unless only this site votes already. Only members that have answered a packet from after the time
    /// `asked` count as responding.
    ///
    /// # Errors
    /// If the site could not serve, or the members can't be changed now. Then nothing was changed.
    pub fn switch_to(&mut self, site: &str, asked: u64) -> Result<(), Unchanged> {
        let mut there = self.sites().remove(site).ok_or(Unchanged::UnknownSite)?.members;
        let voters = &self.members.voters;
        let demotes: Vec<_> = voters.iter().copied().filter(|voter| !there.contains(voter)).collect();
        if demotes.is_empty() {
            return Ok(());
        }
        let responds = |member: &MemberId| *member == self.me || self.has_answered_since(*member, asked);
        let is_ready = |member: &MemberId| {
            let has_room = self.answers.get(member).is_some_and(|answer| answer.priority.is_some());
            *member == self.me || (responds(member) && has_room && self.is_up_to_date(*member))
        };
        there.sort_by_key(|member| {
            (*member != self.me, !is_ready(member), !responds(member), !voters.contains(member))
        });
        // Two of two voters would be less available than one.
        let spare = if there.len().is_multiple_of(2) { there.pop() } else { None };
        if 2 * there.iter().filter(|member| responds(member)).count() <= there.len() {
            return Err(Unchanged::SiteUnreachable);
        }
        if 2 * there.iter().filter(|member| is_ready(member)).count() <= there.len() {
            return Err(Unchanged::SiteBehind);
        }
        let demotes = demotes.into_iter().chain(spare.filter(|spare| voters.contains(spare))).collect();
        there.retain(|member| !voters.contains(member));
        self.change(&Change { votes: there, demotes, ..Change::default() })
    }

    /// At a leader of the outgoing site: the voter that is to lead next. It must know that it is a voter.
    pub(super) fn incoming_leader(&self) -> Option<MemberId> {
        let voters = &self.members.voters;
        let ready = self.answers.iter().filter(|(member, answer)| {
            voters.contains(member)
                && answer.safe.min(self.matched(**member)) >= self.changed_at
                && self.is_up_to_date(**member)
        });
        let best = ready
            .max_by_key(|(member, answer)| (!answer.facts.differs, answer.priority, self.matched(**member)));
        best.map(|(member, _)| *member)
    }

    /// During a switch, at a leader of the incoming site: ends the joint configuration.
    pub(super) fn complete_switch(&mut self) {
        if self.members.is_switching()
            && self.is_leader()
            && self.members.voters.contains(&self.me)
            && !self.node.raft.has_pending_conf()
        {
            // A proposal that is dropped is made again with the next tick.
            let _ = self.node.propose_conf_change(Vec::new(), Change::default().to_raft());
        }
    }

    /// Whether a site switch is under way. It is over when the disks of the new voters know that they need no other site.
    #[must_use]
    pub fn is_switching(&self) -> bool {
        let is_known = self.promoted.1.is_some_and(|entry| entry <= self.safe().min(self.on_disk()));
        self.members.is_switching() || (self.has_switched && !is_known)
    }
}
