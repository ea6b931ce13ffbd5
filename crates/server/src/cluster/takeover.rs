//! A forced site switch (DR-8). The member that the operator asks does three steps with the members of the site:
//!
//! 1. It surveys them. If one still hears a leader, nothing is changed.
//! 2. It freezes them: they follow their generation no more, also after a restart. So the lost site can confirm nothing further with
//!    their disks, should it return, and the positions that they report are final.
//! 3. The member with the newest log begins a generation. The others fetch its state as soon as they hear from it.
//!
//! A member that learns of its successor tells the others of its generation, so that they elect no further leader.

use crate::StorageError;
use crate::clock::Clock;
use crate::cluster::call::{self, SECRET};
use crate::cluster::retired::write_synced;
use crate::cluster::{FromMember, MemberGate, Transport};
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use postroad_api::SiteSwitch;
use postroad_cluster::{Group, MemberId, Replication, Unchanged};
use postroad_durable::member::Follower;
use postroad_model::id::WallMs;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The path at which members take these steps.
pub(crate) const TAKEOVER: &str = "/cluster/takeover";
/// The file that names the generation which a member follows no more.
const FROZEN: &str = "frozen.txt";
/// The file with the last time at which a standby member had everything, in milliseconds since 1970.
const COMPLETE: &str = "replicated.txt";
/// Milliseconds between two writes of that file.
const NOTE_MS: u64 = 1_000;
/// How long a member may take for a step.
const PATIENCE: Duration = Duration::from_secs(5);

/// A step of a takeover.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    Survey,
    Freeze,
    /// Begin a generation, with these other members.
    Lead(BTreeMap<MemberId, String>),
    /// This generation was replaced.
    Stop(u64),
}

/// A member's state after a step.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Candidate {
    leads: bool,
    has_leader: bool,
    is_frozen: bool,
    /// The level of its records, which release 0.7 requires.
    level: u8,
    /// Its generation, and the term and index of the last entry on its disk. The greatest has everything that was confirmed with the others.
    end: (u64, u64, u64),
    complete_at: Option<WallMs>,
    /// The members of its site, and whether replication blocks, as far as it knows.
    site: Vec<MemberId>,
    blocks: bool,
}

impl Candidate {
    /// The response of a member that leads.
    pub(super) fn leader() -> Self {
        Self { leads: true, ..Self::default() }
    }
}

/// A follower's part in a takeover.
#[derive(Debug)]
pub(super) struct Readiness {
    folder: PathBuf,
    clock: Clock,
    is_frozen: bool,
    /// The time in [`COMPLETE`].
    noted: Option<WallMs>,
}

/// The number in a file, if there is such a file and its write was not cut short.
fn read_number(path: &Path) -> Result<Option<u64>, StorageError> {
    match std::fs::read(path) {
        Ok(bytes) => {
            Ok(String::from_utf8_lossy(&bytes).strip_suffix('\n').and_then(|text| text.parse().ok()))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(StorageError::Folder { folder: path.to_owned(), source }),
    }
}

impl Readiness {
    pub(super) fn read(folder: &Path, generation: u64, clock: Clock) -> Result<Self, StorageError> {
        let is_frozen = read_number(&folder.join(FROZEN))? == Some(generation);
        if is_frozen {
            tracing::warn!(
                "this member is paused for a forced site switch. If the switch was interrupted, run it again"
            );
        }
        Ok(Self { folder: folder.to_owned(), clock, is_frozen, noted: read_number(&folder.join(COMPLETE))? })
    }

    pub(super) const fn is_frozen(&self) -> bool {
        self.is_frozen
    }

    /// When this member last had everything that was confirmed.
    pub(super) fn complete_at(&self, group: &Group) -> Option<WallMs> {
        let now = self.clock.now();
        group.complete_at().map(|mono| now.wall.saturating_sub(now.mono.saturating_sub(mono))).or(self.noted)
    }

    /// Keeps that time for the next start. It only informs operators, so it is not synced.
    pub(super) fn note(&mut self, group: &Group) {
        let is_due = |at: &WallMs| self.noted.is_none_or(|noted| noted.abs_diff(*at) >= NOTE_MS);
        let Some(at) = self.complete_at(group).filter(is_due) else { return };
        self.noted = Some(at);
        if let Err(error) = std::fs::write(self.folder.join(COMPLETE), format!("{at}\n")) {
            tracing::debug!(%error, "failed to record the last replication time");
        }
    }

    /// This member has had everything until now, and gets nothing from another one from now on.
    pub(super) fn forget(&self) {
        match std::fs::remove_file(self.folder.join(COMPLETE)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::warn!(%error, "failed to remove the recorded replication time");
            }
            _ => {}
        }
    }

    /// Follows this generation no more.
    pub(super) fn freeze(&mut self, generation: u64) {
        if self.is_frozen {
            return;
        }
        match write_synced(&self.folder.join(FROZEN), &format!("{generation}\n")) {
            Ok(()) => self.is_frozen = true,
            Err(error) => tracing::error!(%error, "this member can't take part in the forced site switch"),
        }
    }

    pub(super) fn candidate(&self, follower: &Follower, transport: &Transport) -> Candidate {
        let (group, engine) = (follower.group(), follower.engine());
        let (end, sites) = (group.end_on_disk(), transport.sites());
        let mut members = transport.addresses();
        members.retain(|member, _| sites.of.get(member) == sites.of.get(&transport.me()));
        Candidate {
            leads: false,
            has_leader: !self.is_frozen && group.leader().is_some(),
            is_frozen: self.is_frozen,
            level: engine.level(),
            end: (engine.generation(), end.term, end.index),
            complete_at: self.complete_at(group),
            site: members.into_keys().collect(),
            blocks: sites.replication == Replication::SyncOrBlock,
        }
    }
}

/// Why a site does not take over.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refused {
    #[error(transparent)]
    Unchanged(#[from] Unchanged),
    #[error(
        "member {0} is still connected to a leader, so the active site is not lost: run the switch on that member without --force"
    )]
    HasLeader(MemberId),
    #[error("none of the site's members is responding")]
    Silent,
    #[error(
        "member {0} has newer data and a more complete list of the site's members: run the command on that member"
    )]
    Outdated(MemberId),
    #[error(
        "member {missing} does not respond, and may be the only one with the latest confirmed messages. Start it. To continue \
         without it, stop member {best} and run 'postroad recover' on that member"
    )]
    Incomplete { missing: MemberId, best: MemberId },
    #[error("member {0} stopped responding, and the site now has no leader: run the command again")]
    Interrupted(MemberId),
}

type Candidates = BTreeMap<MemberId, Candidate>;

/// The member with the newest log.
fn best(candidates: &Candidates) -> Option<(MemberId, Candidate)> {
    let newest = candidates.iter().max_by_key(|(member, it)| (it.end, std::cmp::Reverse(**member)));
    newest.map(|(member, candidate)| (*member, candidate.clone()))
}

/// Lets a site take over without the active one, or only says what it has.
pub(crate) async fn force(gate: MemberGate, site: String, is_dry: bool) -> Result<SiteSwitch, Refused> {
    let sites = gate.transport().sites();
    let mut members = gate.transport().addresses();
    members.retain(|member, _| sites.of.get(member) == Some(&site));
    if members.is_empty() {
        return Err(Unchanged::UnknownSite.into());
    }
    let mut candidates = ask_all(&gate, &members, &Step::Survey).await;
    let (mut leader, mut newest) = best(&candidates).ok_or(Refused::Silent)?;
    let missing: Vec<_> =
        members.extract_if(.., |member, _| !candidates.contains_key(member)).map(|(it, _)| it).collect();
    // A takeover that was interrupted is completed, also if the active site is back.
    let is_begun = |generation| candidates.values().any(|it| it.is_frozen && it.end.0 == generation);
    if let Some((member, _)) =
        candidates.iter().find(|(_, it)| it.leads || (it.has_leader && !is_begun(it.end.0)))
    {
        return Err(Refused::HasLeader(*member));
    }
    // This member may have been down while another one joined, or while the settings changed.
    if newest.site.iter().any(|member| !members.contains_key(member) && !missing.contains(member)) {
        return Err(Refused::Outdated(leader));
    }
    let blocks = newest.blocks || sites.replication == Replication::SyncOrBlock;
    if let Some(&missing) = missing.first().filter(|_| blocks) {
        return Err(Refused::Incomplete { missing, best: leader });
    }
    if !is_dry {
        candidates = ask_all(&gate, &members, &Step::Freeze).await;
        if let Some(member) =
            members.keys().find(|member| !candidates.get(member).is_some_and(|it| it.is_frozen))
        {
            return Err(Refused::Interrupted(*member));
        }
        (leader, newest) = best(&candidates).ok_or(Refused::Silent)?;
        let told = ask(&gate, leader, &members[&leader], &Step::Lead(members.clone())).await;
        told.filter(|it| it.is_frozen).ok_or(Refused::Interrupted(leader))?;
    }
    let age_ms = newest.complete_at.map(|at| Clock::new().now().wall.saturating_sub(at));
    Ok(SiteSwitch { forced: true, member: Some(leader), complete_at: newest.complete_at, age_ms, missing })
}

async fn ask_all(gate: &MemberGate, members: &BTreeMap<MemberId, String>, step: &Step) -> Candidates {
    let asked = members
        .iter()
        .map(|(member, address)| async move { Some((*member, ask(gate, *member, address, step).await?)) });
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}

/// Whether this member waits for the state of a new generation.
pub(crate) async fn is_frozen(gate: &MemberGate) -> bool {
    gate.answer(|answer| FromMember::Takeover(Step::Survey, answer)).await.is_some_and(|it| it.is_frozen)
}

/// Tells the other members that this generation was replaced. One that stops gives no response.
pub(super) async fn stop_others(transport: &Transport) {
    let (step, mut members) = (Step::Stop(transport.generation()), transport.addresses());
    members.remove(&transport.me());
    let told = members.iter().map(async |(member, address)| {
        if let Err(outcome) = call_member(transport, *member, address, &step).await {
            tracing::debug!(member, address, outcome, "no response from a member that was asked to stop");
        }
    });
    futures_util::future::join_all(told).await;
}

/// `None` if the member does not respond.
async fn ask(gate: &MemberGate, member: MemberId, address: &str, step: &Step) -> Option<Candidate> {
    if member == gate.transport().me() {
        return gate.answer(|answer| FromMember::Takeover(step.clone(), answer)).await;
    }
    let answered = call_member(gate.transport(), member, address, step).await;
    answered
        .inspect_err(|error| {
            tracing::warn!(member, address, error, "a member is not participating in the forced site switch");
        })
        .ok()
}

async fn call_member(
    transport: &Transport,
    member: MemberId,
    address: &str,
    step: &Step,
) -> Result<Candidate, String> {
    let request = Request::post(TAKEOVER)
        .header(SECRET, transport.common().secrets.shown())
        .header(header::CONTENT_TYPE, "application/json")
        .body(Body::from(serde_json::json!((member, step)).to_string()));
    let asking = async {
        let answer =
            call::ask(address, transport.certificates(), request.map_err(|error| error.to_string())?).await?;
        if answer.status() != StatusCode::OK {
            return Err(call::reason(answer).await);
        }
        call::json(answer).await
    };
    tokio::time::timeout(PATIENCE, asking).await.unwrap_or_else(|_| Err("request timed out".to_owned()))
}
