//! The group as its owner drives it. Five rules make it safe to hand out what it decides (docs/behaviour/clusters.md).

mod backfill;
mod changes;
mod forks;
mod idle;
mod probes;
mod reports;
mod sites;
mod throttle;
mod timing;
mod upstream;

pub use backfill::Missing;
pub use changes::Progress;
pub use sites::{DEFAULT_SITE, Replication, Site, Sites, Standby};
pub use timing::TICK_MS;

use crate::entry::{Entry, Kind, Position, Saved, Vote, Work};
use crate::fault::{Deposed, Fault};
use crate::health::STALL_MS;
use crate::members::{Change, MemberId, Members};
use crate::packet::{Content, Facts, Packet, Report, Sent, Text};
use crate::past::Past;
use crate::tail::Tail;
use bytes::Bytes;
use raft::eraftpb::{Entry as RaftEntry, HardState, Message, MessageType};
use raft::{Config, RawNode, StateRole};
use std::collections::{BTreeMap, VecDeque};
use timing::{ELECTION, NEVER, PROMISE_MS, Timing};

/// Ticks between two signs of life of a leader.
const HEARTBEAT: usize = 3;
/// Milliseconds for which a member may lag, and still count as up to date; up to twice as many, by chance.
const LAG_MS: u64 = 250;
/// Bytes of entries in one message, unless one entry has more.
const MESSAGE: u64 = 1 << 20;
/// Messages on their way to a member.
const IN_FLIGHT: usize = 256;
/// Bytes of entries that are kept in memory for members that are behind.
const KEPT: usize = 64 << 20;
/// Bytes of entries that are written again behind a checkpoint, for members that lack only these.
const KEPT_BEHIND_STATE: usize = 1 << 20;
/// The mark that `raft` writes into the votes that it asks for after a leader has handed over.
const HANDED_OVER: &[u8] = b"CampaignTransfer";

/// The answers of another member to this leader. Times are by the leader's clock.
#[derive(Clone, Copy, Debug, Default)]
struct Answer {
    /// When its latest answer came.
    came: u64,
    /// Since when its answers come without a gap.
    since: u64,
    /// The last entry that it knows to be safe.
    safe: u64,
    priority: Option<u8>,
    facts: Facts,
    room: Option<u64>,
}

/// A piece of [`Work`] that is not on disk yet, and the messages that wait for it.
struct Held {
    number: u64,
    since: u64,
    /// Bytes of its entries.
    bytes: usize,
    has_vote: bool,
    /// It writes entries, a vote or a promise.
    writes: bool,
    messages: Vec<Message>,
}

/// A member's part in the group.
pub struct Group {
    node: RawNode<Tail>,
    me: MemberId,
    members: Members,
    vote: Vote,
    /// The time of the latest call, in milliseconds.
    now: u64,
    timing: Timing,
    /// The latest piece of work that writes [`Self::vote`].
    vote_work: u64,
    vitals: reports::Vitals,
    peers: BTreeMap<MemberId, reports::Peer>,
    /// When this member last did not lead.
    elected: u64,
    priority: u8,
    room: Option<u64>,
    facts: Facts,
    past: Past,
    /// The latest packets of leaders: when each was sent, and in which term.
    leaders: BTreeMap<MemberId, (u64, u64)>,
    /// Answers in the term in which this member leads.
    answers: BTreeMap<MemberId, Answer>,
    /// Messages that must wait until what they say is on disk.
    held: VecDeque<Held>,
    /// Bytes of their entries.
    unwritten: usize,
    packets: Vec<Packet>,
    /// Bytes of entries that are kept in memory.
    cache: usize,
    /// The latest snapshot transfer, while its receiver may need the entries behind it.
    transfer: Option<backfill::Transfer>,
    /// A safe entry that the leader can't send this member.
    unobtainable: Option<u64>,
    /// The latest term in which each member was told to fetch the state.
    told_to_fetch: BTreeMap<MemberId, u64>,
    /// The highest safe entry at each of the last two looks, and the time of the last look.
    safe_lately: ([u64; 2], u64),
    /// The copies that this leader made voters last, and the entry that tells their disks so.
    promoted: (Vec<MemberId>, Option<u64>),
    /// The latest entry with settings that this member proposed.
    amended: u64,
    /// This member has begun to hand over.
    resigned: bool,
    /// Another member was told to take over.
    handed_over: bool,
    told: idle::Told,
    probes: BTreeMap<MemberId, probes::Probe>,
    sites: Sites,
    lag: sites::Lag,
    /// No change of the members behind this entry is applied.
    changed_at: u64,
    /// The last change of the voters was a site switch, which this leader has completed.
    has_switched: bool,
    /// When this follower last had every entry that its leader knew to be safe.
    complete_at: Option<u64>,
    /// The leader's packet with the shortest delay: its term, when it was sent by the leader's clock, and when it came.
    fastest: Option<(u64, u64, u64)>,
    backfills: BTreeMap<MemberId, backfill::Backfill>,
    throttle: Option<throttle::Throttle>,
}

impl std::fmt::Debug for Group {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Group").field("me", &self.me).field("members", &self.members).finish_non_exhaustive()
    }
}

/// Starts `raft` on what was saved. It takes the entries.
fn raft_node(me: MemberId, saved: &mut Saved) -> RawNode<Tail> {
    let last = saved.entries.last().map_or(saved.at.index, |entry| entry.at.index);
    let commit = saved.safe.clamp(saved.at.index, last);
    let hard = HardState { term: saved.vote.term, vote: saved.vote.member, commit, ..HardState::default() };
    let raft_entry =
        |entry: Entry| entry.kind.entry(entry.at.index, entry.at.term, entry.data, entry.context);
    let entries: Vec<RaftEntry> = saved.entries.drain(..).map(raft_entry).collect();
    let tail = Tail::new((hard, saved.members.conf_state()), saved.before, &entries);
    let config = Config {
        id: me,
        applied: saved.at.index,
        election_tick: ELECTION,
        heartbeat_tick: HEARTBEAT,
        min_election_tick: ELECTION,
        max_election_tick: NEVER + 1,
        check_quorum: true,
        pre_vote: true,
        max_size_per_msg: MESSAGE,
        max_inflight_msgs: IN_FLIGHT,
        // Followers learn what is safe with the next entry or sign of life. That halves the packets.
        skip_bcast_commit: true,
        ..Config::default()
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    RawNode::new(&config, tail, &logger).expect("what was saved agrees with itself")
}

impl Group {
    /// A member that goes on where its disk says. `now` is in milliseconds, by a clock that never goes back.
    ///
    /// # Panics
    /// If what was saved contradicts itself, which no journal that passed its checks does.
    #[must_use]
    pub fn new(me: MemberId, now: u64, mut saved: Saved) -> Self {
        let node = raft_node(me, &mut saved);
        let mut group = Self {
            node,
            me,
            vote: saved.vote,
            now,
            timing: Timing::at_start(now, saved.vote),
            vote_work: 0,
            vitals: reports::Vitals::at_start(now),
            peers: BTreeMap::new(),
            elected: now,
            priority: 0,
            room: None,
            facts: Facts::default(),
            past: saved.past,
            resigned: false,
            amended: 0,
            promoted: (Vec::new(), None),
            leaders: BTreeMap::new(),
            answers: BTreeMap::new(),
            held: VecDeque::new(),
            unwritten: 0,
            packets: Vec::new(),
            cache: KEPT,
            transfer: None,
            unobtainable: None,
            told_to_fetch: BTreeMap::new(),
            safe_lately: ([u64::MAX; 2], 0),
            handed_over: false,
            told: idle::Told::default(),
            probes: BTreeMap::new(),
            sites: Sites::default(),
            lag: sites::Lag::default(),
            changed_at: saved.at.index,
            has_switched: false,
            complete_at: None,
            fastest: None,
            backfills: BTreeMap::new(),
            throttle: None,
            members: saved.members,
        };
        if group.is_alone() {
            // Nobody else can have been elected, so there is nothing to wait for.
            group.campaign();
        }
        group
    }

    fn campaign(&mut self) {
        // Only leaders and members that can't be elected are refused, and then there is nothing to do.
        let _ = self.node.campaign();
    }

    fn is_alone(&self) -> bool {
        self.members.voters == [self.me] && !self.members.is_joint()
    }

    // ---- what comes in ----

    /// To be called every [`TICK_MS`], never more often than that in all.
    pub fn tick(&mut self, now: u64) {
        self.now = now;
        self.set_timers();
        self.node.tick();
        self.note_role();
        if let ([_, latest], looked) = self.safe_lately
            && now >= looked + LAG_MS
        {
            self.safe_lately = ([latest, self.safe()], now);
        }
        self.complete_switch();
        self.promote();
        self.trim();
        self.tell_disks();
        self.measure_lag();
        self.measure_health();
        self.review_throttle();
    }

    /// Forgets the entries that nobody will ask for, and those beyond the limit. While all members keep up, the same few
    /// megabytes are used again and again.
    fn trim(&mut self) {
        let applied = self.node.raft.raft_log.applied;
        if self.is_leader() {
            let matched = self.node.raft.prs().iter().map(|(_, progress)| progress.matched);
            self.past.everywhere = matched.fold(applied, u64::min).max(self.past.everywhere);
        }
        self.node.mut_store().trim(applied, self.cache);
        self.node.mut_store().trim(applied.min(self.past.everywhere), KEPT_BEHIND_STATE);
    }

    /// A packet came.
    ///
    /// # Errors
    /// [`Fault`]: of the sender, whose connection is to be closed, or of this member, which can't go on.
    pub fn receive(&mut self, now: u64, from: MemberId, bytes: &Bytes) -> Result<(), Fault> {
        self.now = now;
        let content = Content::read(from, bytes)?;
        self.note_packet(from, &content);
        let Content { to, sent, heard, end, safe, priority, text, facts, terms, room, report } = content;
        let answer = Answer { came: now, since: now, safe, priority, facts, room };
        let message = match text {
            _ if self.members.has_left(self.me) => return Err(Fault::Removed),
            _ if to != self.me => return Ok(()),
            Text::Removed => return Err(Fault::Removed),
            _ if self.members.has_left(from) => {
                self.write(from, Text::Removed);
                return Ok(());
            }
            // Every member checks this, so an old copy is found before it votes, also while there is no leader.
            _ if facts.everywhere > self.last() => {
                return Err(Fault::Lost { confirmed: facts.everywhere, last: self.last() });
            }
            Text::Behind { term, kept } if term == self.term() && self.safe() < kept => {
                self.agrees(from, terms, safe)?;
                self.unobtainable = Some(kept);
                return Err(Fault::Behind);
            }
            // The state of an earlier leader may lack entries that this member has confirmed since.
            Text::Behind { .. } => return Ok(()),
            Text::Receiving(term) => {
                if self.leading() == Some(term) {
                    self.note_answer(from, answer, heard, report.as_ref());
                }
                return Ok(());
            }
            Text::Message(message) => message.message(from, self.me)?,
        };
        let (kind, term, last) = (message.get_msg_type(), message.term, self.last());
        // A leader that hands over holds nobody to the promise.
        let asks = matches!(kind, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote)
            && message.context != HANDED_OVER;
        if asks && self.timing.promised_ms(now) > 0 {
            return Ok(());
        }
        if kind == MessageType::MsgHeartbeat && message.commit > last {
            // A leader names no entry that this member has not confirmed.
            return Err(Fault::Lost { confirmed: message.commit, last });
        }
        // The packet may be newer than its message, and its `safe` be about other entries.
        if !self.agrees(from, forks::named(&message), message.commit)? {
            // `raft` would confirm these entries, because it has safe ones with their numbers.
            return Ok(());
        }
        let answers = matches!(kind, MessageType::MsgHeartbeatResponse | MessageType::MsgAppendResponse);
        if answers && self.leading() == Some(term) {
            if message.index > last {
                return Err(Fault::Misbehaved(
                    from,
                    "an acknowledgement for entries that were never sent".to_owned(),
                ));
            }
            self.note_answer(from, answer, heard, report.as_ref());
            self.find_place(from, end, safe);
            if kind == MessageType::MsgHeartbeatResponse {
                self.probe_behind(from, end);
            }
        }
        self.step(message, report.as_ref());
        if matches!(kind, MessageType::MsgHeartbeat | MessageType::MsgAppend) && term == self.term() {
            self.note_leader(from, sent, safe, facts);
        }
        Ok(())
    }

    fn step(&mut self, message: Message, report: Option<&Report>) {
        self.defer_to_candidate(&message);
        let (from, term) = (message.from, message.term);
        let is_heartbeat = message.get_msg_type() == MessageType::MsgHeartbeat && term >= self.term();
        if is_heartbeat {
            self.timing.note_request(report);
        }
        if is_heartbeat && self.is_write_stalled() && self.leader() == Some(from) && term == self.term() {
            // The answers would pile up behind the disk.
            self.node.raft.election_elapsed = 0;
            // A leader that reads no reports would take this member for healthy.
            if report.is_some() {
                self.write(from, Text::Receiving(term));
            }
        } else if !self.is_stale_rejection(&message) {
            // `raft` refuses messages that are out of date.
            let _ = self.node.step(message);
        }
        self.note_role();
    }

    /// A packet has come from the leader of this term.
    fn note_leader(&mut self, leader: MemberId, sent: u64, safe: u64, facts: Facts) {
        let term = self.term();
        self.timing.renew_promise(self.now);
        self.past.everywhere = facts.everywhere.max(self.past.everywhere);
        let latest = self.leaders.entry(leader).or_default();
        *latest = (if latest.1 == term { sent.max(latest.0) } else { sent }, term);
        let due = self.undelayed_arrival(sent);
        self.note_committed(safe, due);
        if self.safe() >= safe {
            self.complete_at = Some(due);
        }
    }

    /// A member has answered this leader, so it counts for the majority without which a leader resigns.
    fn note_answer(&mut self, from: MemberId, answer: Answer, heard: Option<u64>, report: Option<&Report>) {
        let peer = self.peers.entry(from).or_default();
        peer.contact.note(self.now, heard, report);
        if report.is_some_and(|it| it.health.is_stalled()) || peer.health.is_some_and(|it| it.lacks_space) {
            // It keeps its promise, but stores nothing.
            return;
        }
        let before = self.answers.get(&from).filter(|before| self.now < before.came + PROMISE_MS);
        let since = before.map_or(answer.since, |before| before.since);
        self.answers.insert(from, Answer { since, ..answer });
        if let Some(progress) = self.node.raft.mut_prs().get_mut(from) {
            progress.recent_active = true;
        }
    }

    /// Bytes of a packet come in, and it is not whole yet. The leader's signs of life wait behind it, so these bytes stand for them:
    /// this member begins no election, and tells the leader that it still follows. The lease is not renewed by that.
    pub fn receiving(&mut self, now: u64, from: MemberId) {
        self.now = now;
        if self.node.raft.leader_id == from && !self.is_leader() {
            self.node.raft.election_elapsed = 0;
            self.write(from, Text::Receiving(self.term()));
        }
    }

    /// Answers count for one term.
    fn note_role(&mut self) {
        if !self.is_leader() {
            self.answers.clear();
            self.backfills.clear();
            self.peers.values_mut().for_each(|peer| peer.contact = timing::Contact::default());
            self.elected = self.now;
        }
    }

    /// Sets the bytes of entries that stay in memory for members that lag. A simulator lowers it.
    pub const fn set_cache(&mut self, bytes: usize) {
        self.cache = bytes;
    }

    /// Sets this member's priority: see [`Self::successor`].
    pub const fn set_priority(&mut self, priority: u8) {
        self.priority = priority;
    }

    /// Sets the highest level of records that this member reads: see [`Self::common_level`].
    pub const fn set_level(&mut self, level: u8) {
        self.facts.level = level;
    }

    /// The highest level of records that this member reads.
    #[must_use]
    pub const fn level(&self) -> u8 {
        self.facts.level
    }

    /// This member's state is not the leader's. It is handed the lead only if an operator names it, or nobody else answers.
    pub const fn set_differs(&mut self) {
        self.facts.differs = true;
    }

    /// Says that this member's disk is full, with the bytes that it can still write, or with `None` that it is not.
    pub fn set_full(&mut self, room: Option<u64>) {
        self.room = room;
        self.vitals.full_since = room.map(|_| self.vitals.full_since.unwrap_or(self.now));
    }

    /// This member's priority; `None` while its disk is full.
    #[must_use]
    pub fn priority(&self) -> Option<u8> {
        if self.room.is_none() { Some(self.priority) } else { None }
    }

    /// Whether a write has kept this member waiting for seconds.
    #[must_use]
    pub fn is_write_stalled(&self) -> bool {
        self.held.front().is_some_and(|oldest| self.now >= oldest.since + STALL_MS)
    }

    /// Whether this member's disk lags so far that nothing more should be confirmed, though a majority has it. Entries stay in
    /// memory until they are written here.
    #[must_use]
    pub const fn is_far_behind(&self) -> bool {
        self.unwritten > KEPT
    }

    /// Proposes an entry, in the term in which it was decided.
    ///
    /// # Errors
    /// If this member leads no more in that term. Its state is then ahead of the log, and is to be dropped.
    pub fn propose(&mut self, term: u64, data: Bytes) -> Result<u64, Deposed> {
        if self.leading() != Some(term) {
            return Err(Deposed);
        }
        let bytes = data.len() as u64;
        let index = self.step_proposal(RaftEntry { data, ..RaftEntry::default() })?;
        if let Some(throttle) = &mut self.throttle {
            throttle.note_entry(index, bytes, self.now);
        }
        Ok(index)
    }

    fn step_proposal(&mut self, entry: RaftEntry) -> Result<u64, Deposed> {
        let mut message = Message { from: self.me, entries: vec![entry].into(), ..Message::default() };
        message.set_msg_type(MessageType::MsgPropose);
        self.node.raft.step(message).map_err(|_| Deposed)?;
        Ok(self.last())
    }

    /// Everything that this [`Work`] had to write is on disk.
    pub fn written(&mut self, number: u64) {
        self.node.on_persist_ready(number);
        if number >= self.vote_work {
            self.timing.note_durable(self.vote);
        }
        if let Some(oldest) =
            self.held.iter().take_while(|held| held.number <= number).find(|held| held.writes)
        {
            self.vitals.sync_ms = self.now.saturating_sub(oldest.since);
        }
        while let Some(Held { bytes, messages, .. }) = self.held.pop_front_if(|held| held.number <= number) {
            self.unwritten -= bytes;
            self.send_all(messages);
        }
    }

    // ---- what is to be done ----

    /// The next work: writing and applying; `None` if there is none.
    pub fn work(&mut self) -> Option<Work> {
        if !self.node.has_ready() {
            return None;
        }
        let mut ready = self.node.ready();
        self.send_all(ready.take_messages());
        self.node.mut_store().append(ready.entries());
        let (number, before) = (ready.number(), self.vote);
        let (term, member) = ready.hs().map_or((before.term, before.member), |hard| (hard.term, hard.vote));
        self.vote =
            Vote { term, member, promise_ms: self.timing.promise_to_record(self.now, before.promise_ms) };
        let has_vote = (term, member) != (before.term, before.member);
        let vote = Some(self.vote).filter(|vote| *vote != before);
        if vote.is_some() {
            self.vote_work = number;
        }
        let writes = vote.is_some() || !ready.entries().is_empty();
        let entries = ready.entries().iter().map(Entry::from).collect();
        let bytes = ready.entries().iter().map(|entry| entry.data.len()).sum();
        self.unwritten += bytes;
        let safe = ready.take_committed_entries();
        let mut messages = ready.take_persisted_messages();
        let is_fresh = |held: &Held| !held.has_vote && self.now < held.since + STALL_MS;
        if !has_vote && self.held.iter().all(is_fresh) {
            // These say nothing of entries. So a slow sync, or a large checkpoint, costs the leader no lease.
            let is_sign_of_life =
                |message: &mut Message| message.get_msg_type() == MessageType::MsgHeartbeatResponse;
            self.send_all(messages.extract_if(.., is_sign_of_life).collect());
        }
        self.held.push_back(Held { number, since: self.now, bytes, has_vote, writes, messages });
        self.node.advance_append_async(ready);
        self.shrink_unstable();
        for entry in &safe {
            self.past.note(Position { index: entry.index, term: entry.term });
            if Kind::of(entry) == Kind::Members {
                self.change_members(entry);
            }
        }
        self.node.advance_apply();
        self.trim();
        Some(Work { number, vote, entries, safe: safe.iter().map(Entry::from).collect() })
    }

    fn change_members(&mut self, entry: &RaftEntry) {
        // An empty one ends the change before. One that can't be read was refused where it came from.
        let change: Change = postcard::from_bytes(&entry.context).unwrap_or_default();
        if let Ok(state) = self.node.apply_conf_change(&change.to_raft()) {
            let before: Vec<MemberId> = self.members.addresses.keys().copied().collect();
            let was_switching = self.members.is_switching();
            self.members.changed(&change, state);
            self.changed_at = entry.index;
            if was_switching && self.is_leader() {
                self.promoted = (self.members.voters.clone(), None);
                self.has_switched = true;
            }
            for member in before {
                if self.is_leader() && self.members.has_left(member) {
                    self.write(member, Text::Removed);
                }
            }
        }
    }

    fn send_all(&mut self, messages: Vec<Message>) {
        for message in messages {
            if self.repeats_probe(&message) {
                continue;
            }
            let to = message.to;
            self.handed_over |= message.get_msg_type() == MessageType::MsgTimeoutNow;
            if let Some(sent) = Sent::of(message) {
                self.write(to, Text::Message(Box::new(sent)));
            }
        }
    }

    fn write(&mut self, to: MemberId, text: Text) {
        let heard = self.leaders.get(&to).filter(|(_, term)| *term == self.term()).map(|(sent, _)| *sent);
        let (end, safe, priority) = (self.end(), self.safe(), self.priority());
        let (sent, facts) = (self.now, Facts { everywhere: self.past.everywhere, ..self.facts });
        let terms = if matches!(text, Text::Behind { .. }) { self.past.terms.clone() } else { Vec::new() };
        let (room, report) = (self.room, text.carries_report().then(|| self.report_for(to)));
        self.packets.push(
            Content { to, sent, heard, end, safe, priority, text, facts, terms, room, report }.packet(),
        );
    }

    /// The packets for others. They may be lost, or come late, but not twice in another order.
    pub fn take_packets(&mut self) -> Vec<Packet> {
        std::mem::take(&mut self.packets)
    }

    // ---- questions ----

    /// This member.
    #[must_use]
    pub const fn me(&self) -> MemberId {
        self.me
    }

    fn term(&self) -> u64 {
        self.node.raft.term
    }

    fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// The term in which this member leads, if it does.
    #[must_use]
    pub fn leading(&self) -> Option<u64> {
        self.is_leader().then(|| self.term())
    }

    /// The term in which this member may begin to decide: it leads, and all of its log is applied, an entry of its own
    /// term included.
    #[must_use]
    pub fn may_begin(&self) -> Option<u64> {
        let log = &self.node.raft.raft_log;
        let is_whole = log.applied == log.last_index() && log.term(log.applied) == Ok(self.term());
        self.leading().filter(|_| is_whole)
    }

    /// When this member last had every entry that its leader knew to be safe; `None` if it never did since its start.
    #[must_use]
    pub const fn complete_at(&self) -> Option<u64> {
        self.complete_at
    }

    /// The last entry on this member's disk, with its term.
    #[must_use]
    pub fn end_on_disk(&self) -> Position {
        let index = self.on_disk();
        Position { index, term: self.node.raft.raft_log.term(index).unwrap_or(0) }
    }

    /// The last entry that is on a majority of the disks.
    #[must_use]
    pub fn safe(&self) -> u64 {
        self.node.raft.raft_log.committed
    }

    /// The last entry that is on this member's disk.
    #[must_use]
    pub fn on_disk(&self) -> u64 {
        self.node.raft.raft_log.persisted
    }

    /// The last entry that there is here.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.node.raft.raft_log.last_index()
    }

    /// The last entry that [`Group::work`] gave out as safe.
    #[must_use]
    pub fn applied(&self) -> Position {
        let log = &self.node.raft.raft_log;
        Position { index: log.applied, term: log.term(log.applied).unwrap_or(0) }
    }

    /// The last entry that there is here, with its term.
    #[must_use]
    pub fn end(&self) -> Position {
        let log = &self.node.raft.raft_log;
        Position { index: log.last_index(), term: log.last_term() }
    }

    /// The entries that must stand behind a checkpoint of the state after entry `at`: those behind that one, and the latest before
    /// it, so that members that lack only these can still be sent them. Those have `most` bytes at most. With the entry before the first.
    #[must_use]
    pub fn behind(&self, at: u64, most: usize) -> (Position, Vec<Entry>) {
        let log = &self.node.raft.raft_log;
        let from = self.node.store().first_within(at, most.min(KEPT_BEHIND_STATE));
        let entries = log.entries(from, u64::MAX, raft::GetEntriesContext::empty(false)).unwrap_or_default();
        let before = Position { index: from - 1, term: log.term(from - 1).unwrap_or(0) };
        (before, entries.iter().map(Entry::from).collect())
    }

    /// The facts about earlier entries, to be kept with each checkpoint.
    #[must_use]
    pub const fn past(&self) -> &Past {
        &self.past
    }

    /// The latest vote of this member.
    #[must_use]
    pub const fn vote(&self) -> Vote {
        self.vote
    }
}
