//! Packets between members, on a thread of its own: it goes on while the member changes its role. Each member sends over connections
//! that it has made, and the other end says now and then that packets arrive. What is lost is sent again by who wrote it.

use crate::ServeError;
use crate::auth::link_files::LinkFiles;
use crate::cluster::Common;
use crate::cluster::call::{self, INFO, MEMBER, PROCESS, PROOF, SECRET};
use crate::cluster::duplicates::{Process, Processes};
use crate::cluster::failures::Failures;
use crate::cluster::fencing::SUPERSEDED;
use crate::cluster::info::MemberInfo;
use crate::cluster::lead::FromMember;
use crate::cluster::moves::Moves;
use crate::reactor::socket::Wire;
use crate::reactor::tls::Certificates;
use crate::reactor::websocket::Upgraded;
use crate::stats::Charts;
use bytes::{Bytes, BytesMut};
use hyper_util::rt::TokioIo;
use postroad_audit::Anchor;
use postroad_cluster::{DEFAULT_SITE, MemberId, Packet, Replication, Resources, Sites};
use postroad_config::Config;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::IoSlice;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::Instant;

/// The path at which members take packets.
pub(crate) const PACKETS: &str = "/cluster/packets";
/// The first words of the refusal of a second process.
/// Members of all releases compare this text, so it must not change.
pub(crate) const TWIN: &str = "another process answers as member";
/// Packets that wait for a connection at most; others are dropped.
const WAITING: usize = 1_024;
/// Packets in one write at most.
const TOGETHER: usize = 64;
/// Bytes of a packet at most: twice the largest `max_message_size`, because an entry holds more than the body.
pub(super) const LONGEST: u32 = 1 << 31;
/// How long a member that can't be reached is left alone.
const REST: Duration = Duration::from_millis(100);
/// Different reasons that are logged while a member can not be reached.
const REASONS: usize = 16;
/// How long packets may go out without a word that they arrive.
const SILENCE: Duration = Duration::from_secs(2);
/// How long a member may send nothing before its connection is closed. Its machine may be gone.
const GONE: Duration = Duration::from_secs(10);
/// The time without a connection to a member after which the leader closes the clients that the member relays.
const LOST: Duration = Duration::from_secs(3);
/// After so long without packets an empty one is sent.
const IDLE: Duration = Duration::from_millis(500);
/// How often the word is sent that packets arrive.
const WORD: Duration = Duration::from_millis(200);

/// Sends packets, and knows what this member knows of the cluster in any role. Clones share one thread, which ends with the last of them.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    orders: mpsc::UnboundedSender<Order>,
    runtime: tokio::runtime::Handle,
    own: Arc<Own>,
}

/// This member, as all its threads see it.
#[derive(Debug)]
struct Own {
    me: MemberId,
    info: MemberInfo,
    moves: Moves,
    certificates: Certificates,
    link_files: LinkFiles,
    started: Instant,
    resources: tokio::sync::watch::Receiver<Resources>,
    /// `[cluster] failure_timeout`.
    failure_timeout: Duration,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    members: BTreeMap<MemberId, String>,
    processes: Processes,
    /// The latest info of each member that has connected.
    infos: BTreeMap<MemberId, MemberInfo>,
    /// The version of each member that is refused until it is upgraded.
    too_old: BTreeMap<MemberId, String>,
    /// Without secrets until the log is applied, so nobody is let in.
    common: Arc<Common>,
    /// The generation of this member's data.
    generation: u64,
    /// The members that were called, and have not said that this one was replaced.
    tried: BTreeSet<MemberId>,
    /// When each member last sent something, to within [`WORD`].
    heard: BTreeMap<MemberId, Instant>,
    failures: Failures,
    /// The latest copy of a leader's charts.
    charts: Charts,
    /// The last audit records of a leader, as of that copy.
    audit_anchors: Vec<Anchor>,
}

impl Own {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
enum Order {
    Members(BTreeMap<MemberId, String>),
    Packets(Vec<Packet>),
    /// Every caller must show a secret again.
    HangUp,
    /// The same, and this member introduces itself again.
    Reconnect,
    Came(MemberId, String, Process, Box<Upgraded>),
    Owner(mpsc::UnboundedSender<FromMember>),
}

impl Transport {
    /// Starts the thread, for the packets of this member.
    pub(crate) fn start(
        me: MemberId,
        config: &Config,
        info: MemberInfo,
        moves: Moves,
        certificates: Certificates,
    ) -> Result<Self, ServeError> {
        let (orders, inbox) = mpsc::unbounded_channel();
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(ServeError::Thread)?;
        let own = Arc::new(Own {
            me,
            info,
            moves,
            certificates,
            link_files: LinkFiles::of(config),
            resources: super::health::watch_resources(crate::stats::Machine::of(config))?,
            failure_timeout: Duration::from_millis(config.cluster.failure_timeout),
            started: Instant::now(),
            known: Mutex::default(),
        });
        let transport = Self { orders, runtime: runtime.handle().clone(), own: Arc::clone(&own) };
        transport.spawn(own.moves.clone().call_own_address(me, own.certificates.clone()));
        let thread = std::thread::Builder::new().name("postroad-members".to_owned());
        let run = move || {
            let switch = Switch {
                own,
                lines: BTreeMap::new(),
                members: BTreeMap::new(),
                callers: BTreeMap::new(),
                owner: Rc::default(),
            };
            runtime.block_on(LocalSet::new().run_until(switch.run(inbox)));
        };
        thread.spawn(run).map_err(ServeError::Thread)?;
        Ok(transport)
    }

    /// Runs a task on this thread.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    pub(crate) fn me(&self) -> MemberId {
        self.own.me
    }

    /// The latest figures of this machine.
    pub(super) fn resources(&self) -> Resources {
        *self.own.resources.borrow()
    }

    /// The time since this process became a member.
    pub(super) fn uptime(&self) -> Duration {
        self.own.started.elapsed()
    }

    /// The generation of this member's data.
    pub(crate) fn generation(&self) -> u64 {
        self.own.known().generation
    }

    /// This member's data has this generation and these members now. No connection of another generation stays.
    pub(super) fn enter_generation(&self, generation: u64, members: &BTreeMap<MemberId, String>) {
        let mut known = self.own.known();
        if std::mem::replace(&mut known.generation, generation) != generation {
            known.members = self.own.moves.addresses(members);
            self.order(Order::Members(BTreeMap::new()));
            self.order(Order::Reconnect);
        }
    }

    /// Whether each of these members was called. One of them may have replaced this one.
    pub(super) fn has_tried(&self, members: &[MemberId]) -> bool {
        let known = self.own.known();
        members.iter().all(|member| known.tried.contains(member))
    }

    /// Ends when a member has had no connection for a while. Its clients would otherwise keep their consumers until they time out.
    /// `note_contact` is called whenever the member becomes unreachable or reachable.
    pub(crate) async fn lost(&self, member: MemberId, note_contact: impl Fn(bool)) {
        let mut reached = Instant::now();
        let mut is_reached = true;
        while reached.elapsed() < LOST.max(self.own.failure_timeout) {
            tokio::time::sleep(SILENCE / 2).await;
            if is_reached != self.reaches(member) {
                is_reached = !is_reached;
                note_contact(is_reached);
            }
            if is_reached {
                reached = Instant::now();
            }
        }
    }

    /// Whether a member's next packet is overdue. That shows sooner than a lost connection.
    pub(crate) fn is_silent(&self, member: MemberId) -> bool {
        self.own.known().heard.get(&member).is_some_and(|heard| heard.elapsed() > IDLE)
    }

    /// This member follows a leader no more. That one has failed, unless it still responds.
    pub(super) fn note_leader_lost(&self, leader: MemberId) {
        if self.is_silent(leader) {
            self.own.known().failures.note(leader, self.uptime());
        }
    }

    pub(super) fn keep_charts(&self, charts: Charts, audit_anchors: Vec<Anchor>) {
        let mut known = self.own.known();
        known.charts = charts;
        known.audit_anchors = audit_anchors;
    }

    /// The anchors to which this member chains its audit log when it begins to lead.
    pub(crate) fn audit_anchors(&self) -> Vec<Anchor> {
        self.own.known().audit_anchors.clone()
    }

    /// The charts with which this member begins to lead.
    pub(crate) fn take_charts(&self) -> Charts {
        std::mem::take(&mut self.own.known().charts)
    }

    /// As [`Failures::waits`].
    pub(super) fn probations(&self) -> Vec<(MemberId, u64)> {
        self.own.known().failures.waits(self.uptime())
    }

    /// Whether this member has a connection to one, or is that one.
    pub(super) fn reaches(&self, member: MemberId) -> bool {
        member == self.own.me || self.own.known().processes.is_reached(member)
    }

    /// The members, and where each is reached.
    pub(crate) fn addresses(&self) -> BTreeMap<MemberId, String> {
        self.own.known().members.clone()
    }

    /// The site of each member: the one that it has told this process, or else the recorded one. None if the cluster has no sites.
    pub(super) fn sites(&self) -> Sites {
        let known = self.own.known();
        let site_of = |member: &MemberId| {
            let info = if *member == self.own.me { Some(self.info()) } else { known.infos.get(member) };
            let told = info.map(|info| info.site.as_deref().unwrap_or(DEFAULT_SITE).to_owned());
            Some((*member, told.or_else(|| known.common.sites.get(member).cloned())?))
        };
        let mut of: BTreeMap<_, _> = known.members.keys().filter_map(site_of).collect();
        let replication = known.common.settings.replication();
        if replication == Replication::Async && of.values().all(|site| site == DEFAULT_SITE) {
            of.clear();
        }
        Sites { of, replication }
    }

    pub(super) fn certificates(&self) -> &Certificates {
        &self.own.certificates
    }

    /// The cluster's settings and secrets, as far as this member has applied the log.
    pub(crate) fn common(&self) -> Arc<Common> {
        Arc::clone(&self.own.known().common)
    }

    /// The cluster has these settings and secrets from now on.
    pub(super) fn adopt(&self, common: Common) {
        if let Err(error) = self.own.link_files.write(&common.link_files) {
            tracing::error!(%error, "failed to write link secrets: the affected links will fail if this member becomes the leader");
        }
        let revokes = common.secrets.revoke_any_of(&self.common().secrets);
        // A leader of release 0.7 can lower the compatibility, and is then refused.
        let is_lowered = common.settings.is_older() && !self.common().settings.is_older();
        self.own.known().common = Arc::new(common);
        if revokes || is_lowered {
            self.order(Order::HangUp);
        }
    }

    /// Host and port of each member's AMQP listener with TLS, or without, where that is known. This member is the first.
    pub(crate) fn listeners(&self, tls: bool) -> Vec<Option<(String, u16)>> {
        let known = self.own.known();
        let others = known.members.keys().filter(|member| **member != self.own.me);
        let others = others.map(|member| known.infos.get(member)?.listener(tls));
        std::iter::once(self.info().listener(tls)).chain(others).collect()
    }

    /// Which members this one reaches, in words. Only a leader checks logins, so a secured cluster names no addresses.
    pub(super) fn situation(&self) -> String {
        let known = self.own.known();
        let lines = known.members.iter().map(|(member, address)| {
            let at = if self.info().secure { String::new() } else { format!(" at {address}") };
            let state = match known.processes.is_reached(*member) {
                _ if *member == self.own.me => "is this member",
                true => "responds",
                false => "does not respond",
            };
            format!("member {member}{at} {state}")
        });
        lines.collect::<Vec<_>>().join(", ")
    }

    /// The facts of this member.
    pub(crate) fn info(&self) -> &MemberInfo {
        &self.own.info
    }

    /// The facts of another one.
    pub(crate) fn info_of(&self, member: MemberId) -> Option<MemberInfo> {
        self.own.known().infos.get(&member).cloned()
    }

    /// A member was refused because it must be upgraded.
    pub(crate) fn note_too_old(&self, member: MemberId, version: &str) {
        if self.own.known().too_old.insert(member, version.to_owned()).is_none() {
            tracing::error!(
                member,
                version,
                "refusing a member of an older release, or at a compatibility below 0.7: upgrade it"
            );
        }
    }

    /// The version of a member whose last call was refused because it must be upgraded.
    pub(super) fn too_old(&self, member: MemberId) -> Option<String> {
        self.own.known().too_old.get(&member).cloned()
    }

    pub(super) fn moves(&self) -> &Moves {
        &self.own.moves
    }

    /// These are the members, with their recorded addresses.
    pub(crate) fn members(&self, recorded: &BTreeMap<MemberId, String>) {
        let addresses = self.own.moves.addresses(recorded);
        self.own.known().members.clone_from(&addresses);
        self.order(Order::Members(addresses));
    }

    /// Sends packets, in this order.
    pub(crate) fn send(&self, packets: Vec<Packet>) {
        if !packets.is_empty() {
            self.order(Order::Packets(packets));
        }
    }

    /// Whether a caller is not the process that answers at this member's address. Its call is then noted.
    pub(crate) fn refuses_twin(&self, member: MemberId, process: Process, from: IpAddr) -> bool {
        let processes = &mut self.own.known().processes;
        let is_twin = if member == self.own.me {
            process != self.info().process
        } else {
            processes.is_twin(member, process)
        };
        if is_twin {
            processes.refuse(member, from, Instant::now());
        }
        is_twin
    }

    /// The machine of a second process that keeps calling in the name of this member.
    pub(super) fn twin(&self, member: MemberId) -> Option<IpAddr> {
        self.own.known().processes.twin(member, Instant::now())
    }

    /// A member has connected to send packets.
    pub(crate) fn came(&self, from: MemberId, info: MemberInfo, connection: Upgraded) {
        if from == self.own.me {
            // This process has called its own address.
            return;
        }
        let (address, process) = (info.address.clone(), info.process);
        self.own.known().infos.insert(from, info);
        self.own.known().too_old.remove(&from);
        self.order(Order::Came(from, address, process, Box::new(connection)));
    }

    /// From now on packets that arrive go here.
    pub(crate) fn deliver_to(&self, owner: mpsc::UnboundedSender<FromMember>) {
        self.order(Order::Owner(owner));
    }

    fn order(&self, order: Order) {
        // The thread ends only with its last order.
        let _ = self.orders.send(order);
    }
}

type Owner = Rc<RefCell<Option<mpsc::UnboundedSender<FromMember>>>>;

struct Switch {
    own: Arc<Own>,
    lines: BTreeMap<MemberId, Line>,
    members: BTreeMap<MemberId, String>,
    /// The address of each member that is connected, and the task that reads its packets. Callers are answered also if they are
    /// unknown here: they may have joined while this member was away, or must be told that they were removed.
    callers: BTreeMap<MemberId, (String, JoinHandle<()>)>,
    owner: Owner,
}

/// The way to one member.
struct Line {
    address: String,
    packets: mpsc::Sender<Vec<Bytes>>,
    task: JoinHandle<()>,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Switch {
    async fn run(mut self, mut orders: mpsc::UnboundedReceiver<Order>) {
        while let Some(order) = orders.recv().await {
            let left = self.callers.extract_if(.., |_, (_, reading)| reading.is_finished()).count();
            let changed = left > 0 || !matches!(order, Order::Packets(_));
            match order {
                Order::Members(addresses) => self.members = addresses,
                Order::Packets(packets) => {
                    for Packet { to, parts } in packets {
                        if let Some(line) = self.lines.get(&to) {
                            // One that is lost is written again.
                            let _ = line.packets.try_send(parts);
                        }
                    }
                }
                Order::Came(from, address, process, connection) => {
                    let (owner, own) = (Rc::clone(&self.owner), Arc::clone(&self.own));
                    let reading = crate::tasks::spawn_local(async move {
                        let is_twin = || own.known().processes.is_twin(from, process);
                        if let Err(error) = receive(from, *connection, &owner, &own, is_twin).await {
                            tracing::debug!(from, %error, "lost the connection to a member");
                        }
                    });
                    if let Some((_, older)) = self.callers.insert(from, (address, reading)) {
                        older.abort();
                    }
                }
                Order::HangUp => self.hang_up(),
                Order::Reconnect => {
                    self.hang_up();
                    self.lines.clear();
                }
                Order::Owner(owner) => *self.owner.borrow_mut() = Some(owner),
            }
            if changed {
                self.set_lines();
            }
        }
    }

    fn hang_up(&mut self) {
        std::mem::take(&mut self.callers).values().for_each(|(_, reading)| reading.abort());
    }

    fn set_lines(&mut self) {
        let callers = self.callers.iter().map(|(member, (address, _))| (*member, address.clone()));
        let addresses: BTreeMap<MemberId, String> = callers.chain(self.members.clone()).collect();
        self.lines.retain(|member, line| addresses.get(member) == Some(&line.address));
        for (&member, address) in addresses.iter().filter(|(member, _)| **member != self.own.me) {
            if self.lines.contains_key(&member) {
                continue;
            }
            let (packets, inbox) = mpsc::channel(WAITING);
            let carrying =
                carry(member, address.clone(), inbox, Arc::clone(&self.own), Rc::clone(&self.owner));
            let task = crate::tasks::spawn_local(carrying);
            self.lines.insert(member, Line { address: address.clone(), packets, task });
        }
    }
}

/// Brings packets to a member, over one connection after the other.
async fn carry(
    member: MemberId,
    address: String,
    mut packets: mpsc::Receiver<Vec<Bytes>>,
    own: Arc<Own>,
    owner: Owner,
) {
    // A member that ends each connection at once, as one with another number does, is not logged each time.
    let (mut told, mut is_flapping) = (Vec::new(), false);
    loop {
        let mut info = own.info.clone();
        info.generation = own.known().generation;
        let common = Arc::clone(&own.known().common);
        let headers = [
            (MEMBER, own.me.to_string()),
            (SECRET, common.secrets.shown()),
            (PROOF, crate::auth::membership::proof(&common.settings.users)),
            (INFO, serde_json::json!(info).to_string()),
        ];
        drop(common);
        let connected = call::upgrade(&address, &own.certificates, PACKETS, headers.clone()).await;
        if connected.as_ref().is_err_and(|reason| reason.starts_with(TWIN)) {
            // If this is a copy of the leader, only this call tells the leader of it. The answer is of no use.
            drop(call::upgrade(&own.info.address, &own.certificates, PACKETS, headers).await);
        }
        if !connected.as_ref().is_err_and(|reason| reason == SUPERSEDED) {
            own.known().tried.insert(member);
        } else if let Some(owner) = owner.borrow().as_ref() {
            // Between two roles nobody takes it, and the next call tells it again.
            let _ = owner.send(FromMember::Superseded(info.generation));
        }
        let error = match connected {
            Ok((stream, answer)) => {
                if !is_flapping && !std::mem::take(&mut told).is_empty() {
                    tracing::info!(member, address, "a member is reachable again");
                }
                let process = answer.get(PROCESS).and_then(|number| number.to_str().ok()?.parse().ok());
                own.known().processes.connected(member, process);
                let began = Instant::now();
                let ended = carry_over(stream, &mut packets, SILENCE.max(own.failure_timeout / 2)).await;
                is_flapping = began.elapsed() < REST;
                if !is_flapping {
                    told.clear();
                }
                match ended {
                    Ok(()) => return,
                    Err(error) => error.to_string(),
                }
            }
            Err(error) => error,
        };
        own.known().processes.disconnected(member);
        if told.len() < REASONS && !told.contains(&error) {
            tracing::warn!(member, address, error, "a member is unreachable");
            told.push(error);
        }
        tokio::time::sleep(REST).await;
        // They are old by now.
        while packets.try_recv().is_ok() {}
    }
}

async fn carry_over(
    stream: TokioIo<hyper::upgrade::Upgraded>,
    packets: &mut mpsc::Receiver<Vec<Bytes>>,
    silence: Duration,
) -> std::io::Result<()> {
    // Bytes that came with the HTTP response only say that the member is alive.
    let parts =
        stream.into_inner().downcast::<TokioIo<Wire>>().map_err(|_| std::io::ErrorKind::Unsupported)?;
    let (mut reader, mut writer) = tokio::io::split(parts.io.into_inner().for_replication());
    let listen = async {
        let mut words = [0; 64];
        loop {
            moves(silence, reader.read(&mut words)).await?;
        }
    };
    let send = async {
        let mut due = Vec::new();
        loop {
            match tokio::time::timeout(IDLE, packets.recv_many(&mut due, TOGETHER)).await {
                Ok(0) => return Ok(()),
                Ok(_) => {}
                Err(_) => due.push(Vec::new()),
            }
            write_packets(&mut writer, &due).await?;
            due.clear();
        }
    };
    tokio::select! {
        ended = listen => ended,
        ended = send => ended,
    }
}

/// Writes packets, each behind its length, without copying them.
async fn write_packets(
    writer: &mut (impl AsyncWrite + Unpin),
    packets: &[Vec<Bytes>],
) -> std::io::Result<()> {
    let head = |parts: &Vec<Bytes>| {
        let length = u32::try_from(parts.iter().map(Bytes::len).sum::<usize>()).ok();
        length.filter(|length| *length <= LONGEST).map(u32::to_le_bytes)
    };
    let heads: Option<Vec<_>> = packets.iter().map(head).collect();
    let heads = heads.ok_or_else(|| std::io::Error::other("packet exceeds the maximum size"))?;
    let mut slices = Vec::new();
    for (head, parts) in heads.iter().zip(packets) {
        slices.push(IoSlice::new(head));
        slices.extend(parts.iter().map(|part| IoSlice::new(part)));
    }
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match writer.write_vectored(rest).await? {
            0 => return Err(std::io::ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut rest, written),
        }
    }
    writer.flush().await
}

/// Waits for a read that must bring something within a time.
async fn moves(within: Duration, read: impl Future<Output = std::io::Result<usize>>) -> std::io::Result<()> {
    match tokio::time::timeout(within, read).await?? {
        0 => Err(std::io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

/// Passes on the packets of a member, and tells it now and then that they arrive. A twin that called while the member was down is
/// cut off when the member is back.
async fn receive(
    from: MemberId,
    connection: Upgraded,
    owner: &Owner,
    own: &Own,
    is_twin: impl Fn() -> bool,
) -> std::io::Result<()> {
    let stream = connection.socket.attach()?.for_replication();
    let (reader, mut writer) = tokio::io::split(stream);
    let mut reader = BufReader::new(AsyncReadExt::chain(std::io::Cursor::new(connection.read), reader));
    let mut told = Instant::now();
    // Between two roles nobody takes a packet, and it is sent again.
    let pass_on = |message| drop(owner.borrow().as_ref().map(|owner| owner.send(message)));
    loop {
        let length = tokio::time::timeout(GONE, reader.read_u32_le()).await??;
        if length > LONGEST {
            return Err(std::io::Error::other("packet exceeds the maximum size"));
        }
        let mut packet = BytesMut::with_capacity(length.min(2 << 20) as usize);
        let (mut rest, began) = ((&mut reader).take(length.into()), Instant::now());
        loop {
            // A large packet may take long, as long as it moves.
            if told.elapsed() >= WORD {
                if is_twin() {
                    return Err(std::io::Error::other(
                        "another process is responding at this member's address",
                    ));
                }
                told = Instant::now();
                own.known().heard.insert(from, told);
                if began.elapsed() >= WORD {
                    pass_on(FromMember::Receiving(from));
                }
                writer.write_all(&[0]).await?;
                writer.flush().await?;
            }
            if packet.len() == length as usize {
                break;
            }
            moves(GONE, rest.read_buf(&mut packet)).await?;
        }
        if length > 0 {
            pass_on(FromMember::Packet { from, bytes: packet.freeze() });
        }
    }
}
