//! Work of a leader's engine loop for the other members.

use crate::clock::Clock;
use crate::cluster::backfill::{Backfills, Batch};
use crate::cluster::damage::{Lacking, Spares};
use crate::cluster::requests::{Change, Changed, LeadRequest, Requests};
use crate::cluster::state::CopyRequest;
use crate::cluster::takeover::{Candidate, Step};
use crate::cluster::transport::Transport;
use crate::cluster::{Amendment, Common, Postponed, Receiver, health, sites};
use crate::engine_loop::EngineLoopError;
use crate::handoff::mailbox::EffectSender;
use bytes::Bytes;
use postroad_api::{Concerns, MemberView, SiteView};
use postroad_cluster::{Fault, Group, MemberId, Position, Progress, TICK_MS};
use postroad_durable::DurableEngine;
use postroad_durable::member::StateCopy;
use postroad_engine::Wanted;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long another member may take to get what it lacks before it leads, in milliseconds.
const HAND_OVER_MS: u64 = 1_000;
/// How long packets may be deferred, in ticks of the millisecond clock: one to two milliseconds.
const LINGER_MS: u64 = 2;

/// Requests of another member, or of an operator of the cluster.
#[derive(Debug)]
pub(crate) enum FromMember {
    /// A packet for the group.
    Packet {
        /// The sender.
        from: MemberId,
        /// The packet.
        bytes: Bytes,
    },
    /// A large packet of this member is coming in.
    Receiving(MemberId),
    /// Change the members, or their leader.
    Change(Change, Changed),
    /// A member needs the whole state.
    Copy(MemberId, Box<Receiver>, oneshot::Sender<Result<StateCopy, Postponed>>),
    /// The same at a member that has not begun to lead.
    Applied(MemberId, Box<Receiver>, oneshot::Sender<(StateCopy, postroad_journal::Reader)>),
    /// Change what the members have in common. The answer comes when a majority has the change.
    Amend(Amendment, oneshot::Sender<()>),
    /// Answer when this disk has everything that is safe now.
    Written(oneshot::Sender<()>),
    /// The same for the disks of all other members.
    Everywhere(oneshot::Sender<()>),
    /// A message can't be read here, for this reason. The answer is the last entry, and the members that can be asked.
    Damaged(Wanted, String, oneshot::Sender<(Position, Vec<String>)>),
    /// The leader asks a follower for messages.
    Messages(Lacking, oneshot::Sender<Spares>),
    /// This member's file differs from the cluster's settings in these.
    FileDiffers(Vec<String>),
    /// Whether this follower has caught up, and can write.
    IsReady(oneshot::Sender<bool>),
    /// A follower is about to stop. The answer comes when the clients that it relays are drained.
    Drain(MemberId, oneshot::Sender<()>),
    /// Estimate the non-persistent messages that a handover would lose.
    LostByHandover(oneshot::Sender<u64>),
    /// List the members.
    List(oneshot::Sender<Vec<MemberView>>),
    /// List the sites.
    Sites(oneshot::Sender<Vec<SiteView>>),
    /// Take a step of a forced site switch.
    Takeover(Step, oneshot::Sender<Candidate>),
    /// The process at a member's address has replaced this generation.
    Superseded(u64),
    /// Entries for a lagging member were read from the journal.
    Backfill(Box<Batch>),
}

/// Why a leader hands over.
#[derive(Debug)]
pub(crate) enum Reason {
    /// An operator has asked for it.
    Requested(LeadRequest),
    /// This member stops. The sender is dropped when it leads no more.
    Stop(std::sync::mpsc::Sender<()>),
    /// Another member is better suited.
    Planned(&'static str),
    /// This member can't write, so a drain could not finish.
    Disk(&'static str),
}

impl Reason {
    /// The text for the log.
    pub(crate) const fn text(&self) -> &'static str {
        match self {
            Self::Requested(_) => "requested by an operator",
            Self::Stop(_) => "this member is stopping",
            Self::Planned(text) | Self::Disk(text) => text,
        }
    }
}

/// The members as their leader sees them.
pub(crate) fn views(group: &Group, transport: &Transport) -> Vec<MemberView> {
    let (followers, members) = (group.followers(), group.members());
    let sites = transport.sites().of;
    let view = |(&member, address): (&MemberId, &String)| {
        let is_own = member == group.me();
        let votes = members.voters.contains(&member);
        let (has, priority, level) = (group.last(), group.priority(), is_own.then(|| group.level()));
        let own = Progress { has, votes, silent_ms: 0, reached: is_own, priority, level, differs: false };
        let Progress { has, votes, silent_ms, reached, priority, level, differs } =
            followers.get(&member).copied().unwrap_or(own);
        let role = match member {
            member if group.leader() == Some(member) => "leader",
            _ if votes => "voter",
            _ => "copy",
        };
        let lacks_space = group.health_of(member).is_some_and(|health| health.lacks_space);
        let (behind, disk_full) =
            (group.last().saturating_sub(has), lacks_space || (level.is_some() && priority.is_none()));
        let info = if is_own { Some(transport.info().clone()) } else { transport.info_of(member) };
        let too_old = transport.too_old(member);
        let view = MemberView {
            member,
            address: address.clone(),
            site: sites.get(&member).cloned(),
            role,
            reached,
            silent_ms,
            behind,
            disk_full,
            priority,
            too_old: too_old.is_some(),
            version: too_old.or(info.map(|info| info.version)),
            level,
            differs,
            twin: transport.twin(member),
            health: None,
            lost_by_handover: 0,
            concerns: Concerns::default(),
        };
        MemberView { health: health::view(group, &view), concerns: health::concerns(group, &view), ..view }
    };
    members.addresses.iter().map(view).collect()
}

/// The other members, at the loop of the one that leads.
#[derive(Debug)]
pub(crate) struct LeaderTasks {
    inbox: mpsc::UnboundedReceiver<FromMember>,
    transport: Transport,
    next_tick: u64,
    /// When deferred packets are sent at the latest.
    deferred_until: Option<u64>,
    /// Members that wait while the state is encoded, in the order of their requests.
    copy_requests: VecDeque<CopyRequest>,
    /// Copies of the state that wait until all that they hold is safe.
    copies: Vec<(StateCopy, oneshot::Sender<Result<StateCopy, Postponed>>)>,
    known: BTreeMap<MemberId, String>,
    /// [`Group::throttled_to`], as of the last turn.
    throttled_to: Option<u64>,
    requests: Requests,
    drains: Vec<(MemberId, oneshot::Sender<()>)>,
    /// The members that drain their clients in order to stop, as of the last turn.
    stopping: Vec<MemberId>,
    amendments: VecDeque<(Amendment, oneshot::Sender<()>)>,
    /// The result of the amendment that is under way.
    amending: Option<(Common, oneshot::Sender<()>)>,
    /// Requests that wait until this disk has an entry, and until all others have one.
    written: Vec<(u64, oneshot::Sender<()>)>,
    everywhere: Vec<(u64, oneshot::Sender<()>)>,
    concerns: Concerns,
    backfills: Backfills,
    /// `[cluster] min_voters`.
    min_voters: u8,
}

impl LeaderTasks {
    /// Packets come from `inbox` and go to `transport`.
    pub(super) fn new(
        inbox: mpsc::UnboundedReceiver<FromMember>,
        transport: Transport,
        backfills: Backfills,
        min_voters: u8,
    ) -> Self {
        Self {
            inbox,
            transport,
            next_tick: 0,
            deferred_until: None,
            copy_requests: VecDeque::new(),
            copies: Vec::new(),
            known: BTreeMap::new(),
            throttled_to: None,
            requests: Requests::default(),
            drains: Vec::new(),
            stopping: Vec::new(),
            amendments: VecDeque::new(),
            amending: None,
            written: Vec::new(),
            everywhere: Vec::new(),
            concerns: Concerns::default(),
            backfills,
            min_voters,
        }
    }

    /// The next thing that another member wants; never, if there is none.
    pub(crate) async fn next(leader: &mut Option<Self>) -> FromMember {
        if let Some(leader) = leader
            && let Some(message) = leader.inbox.recv().await
        {
            return message;
        }
        std::future::pending().await
    }

    /// When [`Self::turn`] is to be called at the latest, in monotonic milliseconds.
    pub(crate) fn deadline(&self) -> u64 {
        self.deferred_until.map_or(self.next_tick, |until| until.min(self.next_tick))
    }

    /// Holds packets back, because nobody waits for their entries. Those share the followers' next sync instead of delaying it.
    pub(crate) fn defer_packets(&mut self, now: u64) {
        self.deferred_until.get_or_insert(now + LINGER_MS);
    }

    /// Lets the next turn send all packets.
    pub(crate) const fn release_packets(&mut self) {
        self.deferred_until = None;
    }

    /// Takes everything that came.
    pub(crate) fn take_all(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        clock: Clock,
    ) -> Result<(), EngineLoopError> {
        while let Ok(message) = self.inbox.try_recv() {
            self.take(engine, clock, message)?;
        }
        Ok(())
    }

    /// Does what another member wants.
    pub(crate) fn take(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        clock: Clock,
        message: FromMember,
    ) -> Result<(), EngineLoopError> {
        let safe = engine.group().map_or(0, Group::safe);
        match message {
            FromMember::Packet { from, bytes } => match engine.receive(clock.mono(), from, &bytes) {
                Ok(()) => {}
                Err(error @ (Fault::Misbehaved(..) | Fault::Version(..))) => {
                    tracing::warn!(from, %error, "ignoring a cluster packet");
                }
                Err(fault) => return Err(EngineLoopError::Member(fault)),
            },
            FromMember::Change(change, answer) => self.requests.push(change, clock.mono(), answer),
            FromMember::Copy(member, receiver, answer)
                if receiver.generation <= engine.engine().generation() =>
            {
                match engine.group_mut().map(|group| receiver.check(member, group)) {
                    Some(Err(refusal)) => drop(answer.send(Err(refusal))),
                    _ => self.copy_requests.push_back(CopyRequest { answer, since: clock.mono() }),
                }
            }
            FromMember::List(answer) => {
                let mut views = engine.group().map(|group| views(group, &self.transport)).unwrap_or_default();
                for view in &mut views {
                    view.concerns =
                        Concerns { stopping: self.stopping.contains(&view.member), ..self.concerns_of(view) };
                }
                drop(answer.send(views));
            }
            FromMember::Amend(amendment, answer) => {
                if matches!(amendment, Amendment::Settings(_)) {
                    self.concerns.file_differs = Some(Vec::new());
                }
                self.amendments.push_back((amendment, answer));
            }
            // A reload may have been faster than the comparison.
            FromMember::FileDiffers(settings) => drop(self.concerns.file_differs.get_or_insert(settings)),
            FromMember::Drain(member, answer) => self.drains.push((member, answer)),
            FromMember::LostByHandover(answer) => drop(answer.send(engine.engine().lost_by_handover())),
            FromMember::Written(answer) => self.written.push((safe, answer)),
            FromMember::Everywhere(answer) => self.everywhere.push((safe, answer)),
            FromMember::Damaged(wanted, reason, answer) => {
                // A read also fails where the message was consumed or moved meanwhile.
                if self.concerns.damage.is_none()
                    && engine.engine().message_on_disk(wanted.body) == Some(wanted)
                {
                    tracing::error!(
                        reason,
                        "this member's disk is damaged: reading messages from other members. Replace the disk"
                    );
                    self.concerns.damage = Some(reason);
                }
                if let Some(group) = engine.group().filter(|group| group.has_lease(clock.mono())) {
                    let others = views(group, &self.transport)
                        .into_iter()
                        .filter(|view| view.reached && view.member != group.me());
                    drop(answer.send((group.end(), others.map(|view| view.address).collect())));
                }
            }
            other => return self.take_of_sites(engine, other),
        }
        Ok(())
    }

    /// Encodes more of the snapshot that a member waits for. Call it once in each turn, after the flush.
    pub(crate) fn prepare_copy(&mut self, engine: &mut DurableEngine<EffectSender>, now: u64) {
        self.copy_requests.retain(|request| !request.answer.is_closed());
        let is_ready =
            |request: &mut CopyRequest| (0..request.slices_per_turn(now)).any(|_| engine.prepare_copy());
        if let Some(request) = self.copy_requests.pop_front_if(is_ready) {
            // Without a copy, the member asks again.
            self.copies.extend(engine.copy_state().map(|copy| (copy, request.answer)));
        }
        if self.copy_requests.is_empty() {
            engine.end_copying();
        } else if let Some(group) = engine.group_mut() {
            group.note_transfer();
        }
    }

    fn concerns_of(&self, member: &MemberView) -> Concerns {
        let mut concerns = member.concerns.clone();
        if member.role == "leader" {
            concerns.damage.clone_from(&self.concerns.damage);
            concerns.file_differs.clone_from(&self.concerns.file_differs);
            concerns.min_voters = Some(self.min_voters);
        }
        let parts = self.transport.file_differences(member.member);
        if !parts.is_empty() && concerns.file_differs.as_ref().is_none_or(Vec::is_empty) {
            concerns.file_differs = Some(parts);
        }
        concerns
    }

    fn take_of_sites(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        message: FromMember,
    ) -> Result<(), EngineLoopError> {
        let generation = engine.engine().generation();
        match message {
            FromMember::Sites(answer) => {
                drop(answer.send(
                    engine.group().map(|group| sites::at_leader(group, generation)).unwrap_or_default(),
                ));
            }
            FromMember::Superseded(replaced) | FromMember::Takeover(Step::Stop(replaced), _)
                if replaced == generation =>
            {
                return Err(EngineLoopError::Member(Fault::Superseded));
            }
            FromMember::Takeover(_, answer) => drop(answer.send(Candidate::leader())),
            FromMember::Backfill(batch) => {
                if let Some(group) = engine.group_mut() {
                    self.backfills.finish(*batch, group);
                }
            }
            // The others are for followers.
            _ => {}
        }
        Ok(())
    }

    /// Proposes one amendment after the other, each when the one before is safe.
    fn amend(&mut self, engine: &mut DurableEngine<EffectSender>) {
        if engine.group().is_none_or(|group| group.leading().is_none() || group.is_changing()) {
            return;
        }
        if let Some((common, answer)) = self.amending.take() {
            self.transport.adopt(common);
            // The asker may have gone.
            let _ = answer.send(());
        }
        if let Some((amendment, answer)) = self.amendments.pop_front() {
            let common = Common::clone(&self.transport.common()).amended(amendment);
            // Only a member that hands over is refused. The asker then gets no answer, and says so.
            self.amending = engine.amend(common.text()).is_ok().then_some((common, answer));
        }
    }

    /// Tells the group of the sites, and records them for leaders that have not heard from every member.
    fn follow_sites(&mut self, engine: &mut DurableEngine<EffectSender>) {
        let sites = self.transport.sites();
        if self.amending.is_none() && self.amendments.is_empty() && sites.of != self.transport.common().sites
        {
            self.amendments.push_back((Amendment::Sites(sites.of.clone()), oneshot::channel().0));
        }
        engine.set_sites(sites);
    }

    /// Records the new address of one member that responds there.
    fn record_move(&self, group: &mut Group) {
        let recorded = &group.members().addresses;
        let mut present = self.transport.moves().addresses(recorded).into_iter();
        let has_moved = |(member, address): &(MemberId, String)| {
            recorded.get(member) != Some(address)
                && match group.followers().get(member) {
                    Some(follower) => follower.reached,
                    None => *member == group.me() && self.transport.moves().has_own_response(),
                }
        };
        // A change that is refused is tried again with the next tick.
        if let Some((member, address)) = present.find(has_moved)
            && group.move_member(member, &address).is_ok()
        {
            tracing::info!(member, address, "recording a member's new address");
        }
    }

    /// Answers the requests that wait for disks.
    fn tell_written(&mut self, group: &Group) {
        let is_everywhere = |entry| group.followers().values().all(|follower| follower.has >= entry);
        let here = self.written.extract_if(.., |(entry, _)| *entry <= group.on_disk());
        let everywhere =
            self.everywhere.extract_if(.., |(entry, answer)| answer.is_closed() || is_everywhere(*entry));
        for (_, answer) in here.chain(everywhere).filter(|_| group.leading().is_some()) {
            let _ = answer.send(());
        }
    }

    /// Changes the members as operators have asked. Returns the member that is to lead instead of this one, if they want that or
    /// another member is better suited.
    pub(crate) fn change_members(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        now: u64,
    ) -> Option<(MemberId, Reason)> {
        if let Some(request) = self.requests.advance(engine, now) {
            return Some((request.member(), Reason::Requested(request)));
        }
        let group = engine.group()?;
        let member = group.candidate(Some(group.successor()?)).ok()?;
        let reason = if group.is_switching() {
            Reason::Planned("a site switch to the target member's site is in progress")
        } else if engine.is_full() {
            Reason::Disk("the disk is full")
        } else if group.health().is_stalled() {
            Reason::Disk("the disk has stalled")
        } else {
            Reason::Planned("the target member has a higher priority")
        };
        Some((member, reason))
    }

    /// The followers that have asked for a drain of their clients since the last call.
    pub(crate) fn take_drains(&mut self) -> Vec<(MemberId, oneshot::Sender<()>)> {
        std::mem::take(&mut self.drains)
    }

    /// Notes the followers that are stopping, and whether this member is.
    pub(crate) fn note_stopping(&mut self, followers: impl Iterator<Item = MemberId>, is_stopping: bool) {
        self.stopping = followers.chain(is_stopping.then(|| self.transport.me())).collect();
    }

    /// Waits until a member has everything and was told to lead; whether it was. If it has failed meanwhile, or takes too long, the
    /// others elect one.
    pub(crate) async fn transfer(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        clock: Clock,
        to: Option<MemberId>,
    ) -> bool {
        if engine.hand_over(to).is_err() {
            return false;
        }
        let until = clock.mono() + HAND_OVER_MS;
        self.release_packets();
        while clock.mono() < until {
            // The new leader has been told.
            let deposed = engine.attend().is_err();
            self.turn(engine, clock);
            if deposed || engine.group().is_none_or(Group::has_handed_over) {
                break;
            }
            let wait = tokio::time::sleep(Duration::from_millis(TICK_MS));
            tokio::select! {
                Some(message) = self.inbox.recv() => {
                    if self.take(engine, clock, message).is_err() {
                        break;
                    }
                }
                () = wait => {}
            }
        }
        self.requests.refuse_waiting();
        // The packets leave on another thread.
        tokio::time::sleep(Duration::from_millis(TICK_MS)).await;
        engine.group().is_some_and(Group::has_handed_over)
    }

    fn log_throttle(&mut self, rate: Option<u64>) {
        match rate {
            _ if std::mem::replace(&mut self.throttled_to, rate) == rate => {}
            Some(bytes_per_second) => tracing::warn!(
                bytes_per_second,
                "throttling publishers until a member has caught up: its last snapshot was outdated on arrival"
            ),
            None => tracing::info!("publishers are no longer throttled"),
        }
    }

    /// Sends the packets that are due.
    pub(crate) fn turn(&mut self, engine: &mut DurableEngine<EffectSender>, clock: Clock) {
        let now = clock.mono();
        if now >= self.next_tick {
            self.follow_sites(engine);
            engine.require_voters(self.min_voters);
            engine.tick(now);
            if let Some(group) = engine.group_mut() {
                health::measure(group, &self.transport, clock.now().wall);
                for (member, wait_ms) in self.transport.probations() {
                    group.put_on_probation(member, wait_ms);
                }
                self.record_move(group);
            }
            self.next_tick = now + TICK_MS;
        }
        self.amend(engine);
        let Some(group) = engine.group_mut() else { return };
        self.backfills.start(group);
        self.log_throttle(group.throttled_to());
        self.deferred_until.take_if(|until| *until <= now);
        if group.members().addresses != self.known {
            self.release_packets();
            self.known.clone_from(&group.members().addresses);
            self.transport.members(&self.known);
        }
        if self.deferred_until.is_none() {
            self.transport.send(group.take_packets());
        }
        self.tell_written(group);
        // Under another leader that entry may be another one.
        // Its messages are read from this disk, which may be the slowest.
        let is_safe =
            |copy: &StateCopy| group.leading().is_some() && copy.index() <= group.safe().min(group.on_disk());
        for (copy, answer) in self.copies.extract_if(.., |(copy, answer)| is_safe(copy) || answer.is_closed())
        {
            // The asker may have gone.
            let _ = answer.send(Ok(copy));
        }
    }
}
