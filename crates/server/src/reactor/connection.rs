//! One connection, of a client or a neighbour broker: a stream, a protocol adapter, and the way to the engine loop and back. Reading,
//! writing, effects and time-outs go on side by side, so a peer that does not read never stops us from reading.

use super::browsers::Browsers;
use super::closing::{self, Closing};
use crate::audit::SecurityLog;
use crate::auth::login::{Caller, Certified, LoginError, Logins, Users, Via};
use crate::cluster::Transport;
use crate::handoff::Input;
use crate::handoff::mailbox::{Inbox, mailbox};
use crate::observe::{Cause, ConnectionRecord};
use crate::reactor::host_watch::{HostWatch, UploadWatch};
use crate::reactor::listener::Seat;
use crate::reactor::scheduler::Burst;
use crate::reactor::stream::{Movable, Stream};
use crate::reactor::threads::Place;
use crate::reactor::unauthenticated::{GiveWay, Newcomer};
use crate::reactor::{Adapter, Reactor, scheduler};
use bytes::{Buf, BytesMut};
use postroad_adapter::Management;
use postroad_cluster::MemberId;
use postroad_dial::Endpoints;
use postroad_engine::{Command, ConnId, DisconnectCause, Effect, SessionRequest};
use postroad_model::login::{Farewell, Login};
use postroad_model::mention::Mention;
use postroad_model::refusal::{Code, Refusal};
use postroad_wire::Output;
use std::future::{pending, poll_fn};
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Sleep;

/// Chunks written in one call.
const WRITE_SLICES: usize = 64;
/// Bytes after which a connection lets others write.
const WRITTEN_AT_ONCE: usize = 2 << 20;
/// Milliseconds that a client may take nothing of what waits for it once the connection is over.
const CLOSED_PATIENCE_MS: u64 = 5_000;

/// Somebody who has connected, and has not opened yet.
#[derive(Debug)]
pub(crate) struct Arrival {
    /// From where, and in which protocol.
    pub via: Via,
    /// Whether it uses TLS, here or at the member that relays it.
    pub tls: bool,
    /// Its place among others that nobody knows, until it has sent credentials.
    pub newcomer: Option<Newcomer>,
    /// Few seats are free, so unverified credentials do not keep it from being closed for a later connection.
    pub is_crowded: bool,
    /// Tells it to leave.
    pub give_way: GiveWay,
    /// Its certificate, which has a name only if that is a user who logs in with it.
    pub certified: Option<Certified>,
    /// The `anonymous_user` of its listener.
    pub anonymous_user: Option<Box<str>>,
}

impl Arrival {
    /// Lets the client log in without credentials, if its listener has a user for that.
    pub(crate) fn allow_anonymous(&mut self, user: Option<&str>, adapter: &mut Adapter) {
        if let Some(user) = user {
            adapter.allow_anonymous(user);
            self.anonymous_user = Some(user.into());
        }
    }

    /// The client has shown a certificate with this name. If that is a user's, the client needs no password.
    pub(crate) fn certify(&mut self, certified: Option<Certified>, adapter: &mut Adapter, logins: &Logins) {
        let Some(mut certified) = certified else { return };
        certified.name = logins.by_certificate(&certified, self.via).map(|caller| caller.user);
        if let Some(name) = &certified.name {
            adapter.certify(name);
        }
        self.certified = Some(certified);
    }
}

/// Serves a connection until it ends; `arrival` is there unless this broker has made it. Of a call to a neighbour broker that
/// came to nothing it says why.
pub(crate) async fn serve(
    stream: impl Stream,
    adapter: Adapter,
    conn: ConnId,
    arrival: Option<Arrival>,
    reactor: Rc<Reactor>,
) -> Option<String> {
    serve_relayed(stream, adapter, conn, arrival, None, reactor).await
}

/// As [`serve`]. A connection that a `relay` passes on also ends when that member is lost, and a broken relay is not the client's fault.
pub(crate) async fn serve_relayed(
    stream: impl Stream,
    adapter: Adapter,
    conn: ConnId,
    arrival: Option<Arrival>,
    relay: Option<MemberId>,
    reactor: Rc<Reactor>,
) -> Option<String> {
    let mut connection = Connection::new(stream, adapter, conn, arrival, &reactor);
    connection.relay = reactor.transport.clone().zip(relay).map(Box::new);
    if let Some(member) = relay {
        reactor.engine.send(Input::Relayed { conn, member });
        // The socket leads to the member, which watches the client's host itself.
        connection.host_watch = HostWatch::OFF;
    }
    // A client may give up a frozen member, and replace its connection, before that member counts as lost.
    let note_contact = |is_reached| {
        let cause = if is_reached { DisconnectCause::Client } else { DisconnectCause::Broker };
        reactor.engine.send(Input::Command(Box::new(Command::SetDisconnectCause { conn, cause })));
    };
    let lost = async {
        match reactor.transport.as_ref().zip(relay) {
            Some((transport, member)) => Box::pin(transport.lost(member, note_contact)).await,
            None => pending().await,
        }
    };
    let ended = tokio::select! {
        ended = connection.run(false) => ended,
        () = lost => Err(io::Error::new(io::ErrorKind::TimedOut, "the member that relays this connection does not respond")),
    };
    // A relay closes the stream in order if the client ends it, and aborts it otherwise.
    // A clogged connection is not read, so the orderly close that reports a crashed client ends in a reset too.
    if relay.is_some() && connection.stream.was_aborted() && !connection.adapter.is_clogged() {
        connection.blame_broker();
    }
    connection.end(ended).await;
    connection.adapter.unanswered()
}

/// A connection. Each sleeping device has one, so parts that are large or rare lie in boxes.
pub(crate) struct Connection<S> {
    stream: S,
    adapter: Adapter,
    conn: ConnId,
    place: Place,
    inbox: Inbox,
    /// The timer and its time. Each read moves the deadline away, so the timer follows only when it has fired.
    timer: Option<(u64, Pin<Box<Sleep>>)>,
    input: BytesMut,
    output: Output,
    /// Since when the client has taken nothing of the output, in monotonic milliseconds.
    blocked: Option<u64>,
    host_watch: HostWatch,
    upload_watch: Option<Box<UploadWatch>>,
    /// The stream's count of bytes when the adapter last heard of them.
    received: u64,
    commands: Vec<Command>,
    /// Until the client has logged in and opened.
    arrival: Option<Box<Arrival>>,
    /// The login that is being looked at. Nothing is read meanwhile.
    login: Option<PendingLogin>,
    /// The management request that is being carried out.
    managing: Option<JoinHandle<Result<Option<String>, Refusal>>>,
    /// The user who has logged in.
    caller: Option<Arc<Caller>>,
    /// The certificate of that user. Its revocation also ends a login by password.
    certified: Option<Arc<Certified>>,
    browsers: Option<Box<Browsers>>,
    /// Ends when that login counts no more, and says why.
    removal: Option<Pin<Box<dyn Future<Output = &'static str> + Send>>>,
    relay: Option<Box<(Transport, MemberId)>>,
    /// `None` if this broker has made the connection.
    record: Option<Box<ConnectionRecord>>,
    /// Once a drain closes it.
    closing: Option<Closing>,
}

/// Why a connection is no longer served on its thread.
enum Left {
    Ended,
    /// A drain has closed it, and its last replies may still be in the output.
    Drained,
    Moves,
}

type PendingLogin = Pin<Box<dyn Future<Output = Result<Caller, LoginError>> + Send>>;

/// The event that woke the connection.
enum Woken {
    Readable(io::Result<()>),
    Writable(io::Result<()>),
    Effects(Option<Vec<Effect>>),
    Deadline,
    Impatience,
    HostCheck,
    Login(Box<Result<Caller, LoginError>>),
    /// A management request has ended, perhaps with a reply.
    Managed(Box<Result<Option<String>, Refusal>>),
    Removed(&'static str),
    GiveWay,
    Stop,
}

/// Waits for what the connection can go on with.
fn poll_stream(
    stream: &mut impl Stream,
    reads: bool,
    writes: bool,
    context: &mut Context<'_>,
) -> Poll<Woken> {
    if reads && let Poll::Ready(ready) = stream.poll_readable(context) {
        return Poll::Ready(Woken::Readable(ready));
    }
    if writes {
        return stream.poll_writable(context).map(Woken::Writable);
    }
    Poll::Pending
}

/// Ends when a login counts no more.
async fn removal(
    caller: Arc<Caller>,
    certified: Option<Arc<Certified>>,
    mut users: watch::Receiver<Users>,
) -> &'static str {
    loop {
        let changed = match caller.time_left() {
            Some(left) => Box::pin(tokio::time::timeout(left, users.changed())).await.unwrap_or(Ok(())),
            None => users.changed().await,
        };
        // Its other end is among what every connection has, so this never fails.
        if changed.is_err() {
            return pending().await;
        }
        let users = users.borrow_and_update();
        if let Some(why) = users.why_out(&caller) {
            return why;
        } else if certified.as_ref().is_some_and(|certified| users.revokes(certified)) {
            return "connected with a certificate that is revoked";
        }
    }
}

/// Result of one read.
enum Read {
    /// All that had come: so many bytes.
    All(usize),
    /// The buffer is full, so very likely there is more.
    Part,
    /// The client sends nothing any more.
    End,
}

impl<S> Drop for Connection<S> {
    /// After a fault of the program in this connection, its messages go to other consumers.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.place.threads.engine.send(Input::Unregister { conn: self.conn });
        }
    }
}

impl<S: Movable> Connection<S> {
    /// Serves it in a task of this thread, and of each further one that it moves to.
    pub(crate) fn start(mut self: Box<Self>, seat: Seat) {
        tokio::task::spawn_local(async move {
            match self.run(true).await {
                Ok(Left::Moves) => self.leave_thread(seat),
                ended => self.end(ended).await,
            }
        });
    }

    /// Takes socket and timers from this thread's runtime, and goes on at its new place.
    fn leave_thread(mut self: Box<Self>, seat: Seat) {
        (self.timer, self.removal) = (None, None);
        let socket = self.stream.socket().take().map(TcpStream::into_std);
        self.place.courier().run(move || {
            // Without its socket the connection ends as one that is lost.
            let socket = socket.map(|socket| socket.and_then(TcpStream::from_std)).transpose();
            *self.stream.socket() = socket.unwrap_or_else(|error| {
                tracing::warn!(%error, "connection lost during handover to another I/O thread");
                None
            });
            if let Some((caller, mut users)) = self.caller.clone().zip(self.place.threads.logins.watch()) {
                users.mark_changed();
                self.removal = Some(Box::pin(removal(caller, self.certified.clone(), users)));
            }
            self.start(seat);
        });
    }
}

impl<S: Stream> Connection<S> {
    /// A connection that the engine loop knows from now on. It must be served.
    pub(crate) fn new(
        stream: S,
        adapter: Adapter,
        conn: ConnId,
        arrival: Option<Arrival>,
        reactor: &Reactor,
    ) -> Self {
        let (effects, inbox) = mailbox();
        reactor.engine.send(Input::Register { conn, effects });
        Self {
            stream,
            upload_watch: adapter.watches_uploads().then(Box::default),
            adapter,
            conn,
            place: Place::first(&reactor.threads),
            inbox,
            timer: None,
            input: BytesMut::new(),
            output: Output::new(),
            blocked: None,
            host_watch: if arrival.is_some() { reactor.host_watch } else { HostWatch::OFF },
            received: 0,
            commands: Vec::new(),
            record: arrival.as_ref().map(|arrival| Box::new(ConnectionRecord::new(arrival.via, arrival.tls))),
            arrival: arrival.map(Box::new),
            login: None,
            managing: None,
            caller: None,
            certified: None,
            browsers: None,
            removal: None,
            relay: None,
            closing: None,
        }
    }

    /// The coming end of this connection uses up no delivery attempt.
    fn blame_broker(&mut self) {
        self.commands.push(Command::SetDisconnectCause { conn: self.conn, cause: DisconnectCause::Broker });
    }

    fn note_cause(&mut self, cause: Cause) {
        if let Some(record) = &mut self.record {
            record.cause.get_or_insert(cause);
        }
    }

    fn security_log(&self) -> &SecurityLog {
        &self.place.threads.logins.security
    }

    fn note_not_reading(&mut self) {
        self.note_cause(Cause::NotReading);
        self.adapter.report_unread(self.output.len());
    }

    /// Tells the engine of the end.
    async fn end(&mut self, ended: io::Result<Left>) {
        let is_drained = matches!(ended, Ok(Left::Drained));
        match ended {
            Ok(_) => self.adapter.note_closed(),
            Err(error) => {
                tracing::debug!(conn = self.conn.0, %error, "connection lost");
                let reason = postroad_tls::reason(&error).unwrap_or_else(|| error.to_string());
                self.adapter.note_end(&format!("the connection was lost: {reason}"));
            }
        }
        if !is_drained {
            self.stream.say_goodbye();
        }
        let before = self.commands.len();
        self.adapter.lost(&mut self.commands);
        // An adapter that has seen the client disconnect has nothing left to tell the engine.
        let cause = if self.commands.len() == before {
            Cause::Client
        } else if *self.place.threads.stop.borrow() {
            Cause::Shutdown
        } else {
            Cause::Lost
        };
        if let Some(arrival) = self.arrival.as_ref().filter(|_| self.adapter.has_failed())
            && self.caller.is_none()
            && self.record.as_ref().is_some_and(|record| record.cause.is_none())
        {
            self.security_log().refused_login("", arrival.via, "no credentials, or an invalid handshake");
        }
        self.note_cause(if self.adapter.has_failed() { Cause::Error } else { cause });
        if let Some(record) = &self.record {
            self.place.threads.log.closed(self.conn, record);
        }
        self.send_commands();
        self.place.threads.engine.send(Input::Unregister { conn: self.conn });
        if is_drained {
            Box::pin(closing::linger(&mut self.stream, &mut self.output)).await;
        }
        // Commands may still wait for the engine. The connection keeps its place so long, which bounds their memory.
        while poll_fn(|context| self.inbox.poll_recv(context)).await.is_some() {}
    }

    /// Serves it until it ends, or is to go on at another thread.
    async fn run(&mut self, may_move: bool) -> io::Result<Left> {
        let mut stop = self.place.threads.stop.clone();
        let mut stop = pin!(stop.wait_for(|stop| *stop));
        let (mut stopping, mut is_busy, mut burst) = (false, false, Burst::default());
        loop {
            let (mut crowded, mut turn) = (false, None);
            self.write()?;
            self.send_commands();
            if let Some(left) = self.leave_if_over()? {
                return Ok(left);
            }
            let woken = poll_fn(|context| match stopping || stop.as_mut().poll(context).is_pending() {
                true => self.poll_woken(context),
                false => Poll::Ready(Woken::Stop),
            });
            match woken.await {
                Woken::Readable(ready) => {
                    ready?;
                    if self.inbox.is_braked() {
                        continue;
                    }
                    if is_busy {
                        turn = Box::pin(self.place.turn_to_read()).await;
                    }
                    is_busy = match self.read()? {
                        Read::End => return Ok(Left::Ended),
                        Read::All(read) => self.place.is_ahead_of_writers(&mut burst, read),
                        Read::Part => true,
                    };
                    crowded = is_busy;
                }
                Woken::Deadline => {
                    // Frames that came while this process stood still count as in time.
                    if self.reads_at_deadline() && matches!(self.read()?, Read::End) {
                        return Ok(Left::Ended);
                    }
                    self.pass_deadline();
                }
                Woken::Writable(ready) => {
                    ready?;
                    // All that waited in the stream is out: the client reads.
                    self.blocked = None;
                    Box::pin(self.write_in_line(Vec::new())).await?;
                }
                Woken::Effects(Some(effects)) if scheduler::is_bulk(&effects) => {
                    Box::pin(self.write_in_line(effects)).await?;
                }
                Woken::Effects(Some(effects)) => crowded = self.take_few(effects),
                Woken::Effects(None) => return Ok(Left::Ended),
                Woken::Impatience => {
                    self.note_not_reading();
                    return Ok(Left::Ended);
                }
                Woken::HostCheck => self.check_host()?,
                Woken::Login(result) => self.logged_in(*result),
                Woken::Managed(result) => self.managed(*result),
                Woken::Removed(why) => self.leave_as_removed(why),
                Woken::GiveWay => return Ok(Left::Ended),
                Woken::Stop => {
                    stopping = true;
                    self.note_cause(Cause::Shutdown);
                    self.adapter.shut_down(Farewell::Stopping, &mut self.commands);
                }
            }
            self.begin_requests();
            self.hand_over(crowded, turn).await;
            let is_settled = self.arrival.is_none() && self.login.is_none();
            if may_move && !stopping && is_settled && self.place.note_activity() {
                return Ok(Left::Moves);
            }
        }
    }

    /// Ends a connection whose protocol has closed, or that a drain closes and that has all its replies.
    #[inline]
    fn leave_if_over(&mut self) -> io::Result<Option<Left>> {
        if self.output.is_empty() && !self.stream.has_unsent() && self.adapter.is_closed() {
            Ok(Some(Left::Ended))
        } else if self.closing.is_some_and(Closing::is_answered) && self.managing.is_none() {
            self.leave_as_drained().map(Some)
        } else {
            Ok(None)
        }
    }

    fn leave_as_drained(&mut self) -> io::Result<Left> {
        self.note_cause(Cause::Shutdown);
        self.adapter.output(&mut self.output, &mut self.commands);
        self.adapter.shut_down(Farewell::Stopping, &mut self.commands);
        self.adapter.output(&mut self.output, &mut self.commands);
        self.write().map(|()| Left::Drained)
    }

    /// Gives the commands to the engine, and the turn to the next connection.
    async fn hand_over(&mut self, crowded: bool, turn: Option<OwnedSemaphorePermit>) {
        let says_goodbye = !self.commands.is_empty() && self.adapter.is_closed();
        if self.arrival.is_some() && !self.commands.is_empty() && !self.place.threads.are_gathered() {
            Box::pin(self.place.threads.catch_up()).await;
        }
        self.send_commands();
        if crowded {
            // The engine loop and the other connections have their turn first. A producer that is read for as long as it sends
            // would build up a backlog that the consumers are too late for.
            crate::tasks::yield_to_sockets().await;
        }
        drop(turn);
        if says_goodbye {
            // The last answer waits until the engine has carried out all commands: who has it may rely on what it did before.
            let (done, is_done) = oneshot::channel();
            self.place.threads.engine.send(Input::Await { conn: self.conn, done });
            let _ = is_done.await;
        }
    }

    /// The next event. The stream comes last, because a client can keep it ready for ever.
    fn poll_woken(&mut self, context: &mut Context<'_>) -> Poll<Woken> {
        if let Some(Poll::Ready(result)) = self.login.as_mut().map(|login| login.as_mut().poll(context)) {
            return Poll::Ready(Woken::Login(Box::new(result)));
        }
        if let Some(Poll::Ready(ended)) = self.managing.as_mut().map(|task| Pin::new(task).poll(context)) {
            self.managing = None;
            let failed =
                |_| Err(Refusal::new(Code::IllegalState, "request", "internal error: see the broker's log"));
            return Poll::Ready(Woken::Managed(Box::new(ended.unwrap_or_else(failed))));
        }
        if let Some(Poll::Ready(why)) = self.removal.as_mut().map(|user| user.as_mut().poll(context)) {
            return Poll::Ready(Woken::Removed(why));
        }
        if self.arrival.as_mut().is_some_and(|arrival| arrival.give_way.poll_told(context).is_ready()) {
            return Poll::Ready(Woken::GiveWay);
        }
        if let Poll::Ready(effects) = self.inbox.poll_recv(context) {
            return Poll::Ready(Woken::Effects(effects));
        }
        if let Poll::Ready(woken) = self.poll_timer(context) {
            return Poll::Ready(woken);
        }
        let (reads, writes) =
            (self.reads() && !self.inbox.is_braked(), !self.output.is_empty() || self.stream.has_unsent());
        poll_stream(&mut self.stream, reads, writes, context)
    }

    fn poll_timer(&mut self, context: &mut Context<'_>) -> Poll<Woken> {
        let impatient = self.blocked.map(|since| since.saturating_add(self.patience()));
        let deadline =
            [self.adapter.next_deadline(), impatient, self.host_watch.due()].into_iter().flatten().min();
        let (Some(deadline), clock) = (deadline, self.place.threads.clock) else { return Poll::Pending };
        self.timer.take_if(|(at, _)| *at > deadline);
        loop {
            let set = || (deadline, Box::pin(tokio::time::sleep_until(clock.instant(deadline))));
            ready!(self.timer.get_or_insert_with(set).1.as_mut().poll(context));
            if self.timer.take().is_some_and(|(at, _)| at == deadline) {
                if self.host_watch.due() == Some(deadline) {
                    return Poll::Ready(Woken::HostCheck);
                }
                let is_impatient = impatient.is_some_and(|at| at <= clock.mono());
                return Poll::Ready(if is_impatient { Woken::Impatience } else { Woken::Deadline });
            }
        }
    }

    /// Fails if the client's host is unreachable.
    fn check_host(&mut self) -> io::Result<()> {
        let endpoints = self.stream.tcp().and_then(Endpoints::of);
        let now = self.place.threads.clock.mono();
        self.host_watch.check(now, endpoints)?;
        // Unsent output in the stream reaches the socket without another write.
        if self.stream.has_unsent() {
            self.host_watch.note_output(|| now);
        }
        Ok(())
    }

    /// A peer is not silent while a record or a message of it is coming, however slowly, nor while it is not read.
    /// Nor is a bridge's server while a message is going to it.
    fn pass_deadline(&mut self) {
        let (now, received) = (self.place.threads.clock.mono(), self.stream.received());
        if std::mem::replace(&mut self.received, received) != received || !self.reads() {
            self.adapter.note_life(now);
        }
        if let Some(upload) = &mut self.upload_watch {
            if self.stream.has_unsent() {
                upload.note_output();
            }
            if upload.has_progressed(now, || self.stream.tcp().and_then(Endpoints::of)) {
                self.adapter.note_upload(now);
                // The socket becomes writable only when much of its buffer is free.
                self.blocked = self.blocked.map(|_| now);
            }
        }
        let mut closing = Vec::new();
        self.adapter.deadline(now, &mut closing);
        if closing.iter().any(|it| matches!(it, Command::Disconnect { .. })) {
            self.note_cause(Cause::Heartbeat);
            // The client's heartbeats may be stuck at a frozen member.
            if self.relay.as_deref().is_some_and(|(transport, member)| transport.is_silent(*member)) {
                self.blame_broker();
            }
        }
        self.commands.append(&mut closing);
    }

    /// Whether what the client sends can be taken.
    fn reads(&self) -> bool {
        self.login.is_none() && self.closing.is_none() && !self.adapter.is_clogged()
    }

    /// A client that waits for its login is read too, because it may have given up, and must not keep its seat.
    fn reads_at_deadline(&self) -> bool {
        self.reads() || (self.login.is_some() && self.input.is_empty())
    }

    /// How long the client may take nothing of what waits for it, in milliseconds.
    fn patience(&self) -> u64 {
        if self.adapter.is_closed() { CLOSED_PATIENCE_MS } else { self.place.threads.patience_ms }
    }

    /// Reads a bounded piece of what is there.
    fn read(&mut self) -> io::Result<Read> {
        self.place.thread().buffer.lend(&mut self.input);
        let read = self.take_input();
        self.place.thread().buffer.take_back(&mut self.input);
        read
    }

    fn take_input(&mut self) -> io::Result<Read> {
        let before = self.input.len();
        match self.stream.try_read(&mut self.input) {
            Poll::Ready(Ok(0)) => Ok(Read::End),
            Poll::Ready(Ok(read)) => {
                let full = self.input.len() == self.input.capacity();
                self.received = self.stream.received();
                self.host_watch.note_input(&self.input);
                if let Some(record) = &self.record {
                    record.count_received(self.input.len() - before);
                }
                self.adapter.input(self.place.threads.clock.mono(), &mut self.input, &mut self.commands);
                if !full && self.adapter.needs_tcp_ack() {
                    self.stream.acknowledge();
                }
                Ok(if full { Read::Part } else { Read::All(read) })
            }
            Poll::Ready(Err(error)) => Err(error),
            Poll::Pending => Ok(Read::All(0)),
        }
    }

    /// Writes as much of the adapter's output as the socket takes.
    fn write(&mut self) -> io::Result<()> {
        if self.output.is_empty() {
            self.adapter.note_time(self.place.threads.clock.mono());
            self.adapter.output(&mut self.output, &mut self.commands);
        }
        let mut progress = 0;
        while !self.output.is_empty() && progress < WRITTEN_AT_ONCE {
            let mut slices = [IoSlice::new(&[]); WRITE_SLICES];
            let filled = self.output.chunks_vectored(&mut slices);
            match self.stream.try_write(&slices[..filled]) {
                Poll::Ready(written) => {
                    let written = written?;
                    self.output.advance(written);
                    progress += written;
                    if let Some(record) = &self.record {
                        record.count_sent(written);
                    }
                    self.host_watch.note_output(|| self.place.threads.clock.mono());
                    if let Some(upload) = &mut self.upload_watch {
                        upload.note_output();
                    }
                }
                Poll::Pending => {
                    if progress > 0 || self.blocked.is_none() {
                        self.blocked = Some(self.place.threads.clock.mono());
                    }
                    return Ok(());
                }
            }
            if self.output.is_empty() {
                self.adapter.output(&mut self.output, &mut self.commands);
            }
        }
        if self.stream.has_unsent() {
            self.blocked.get_or_insert(self.place.threads.clock.mono());
        } else {
            self.blocked = None;
        }
        self.output.shrink();
        Ok(())
    }

    /// Translates a few effects; whether other connections are to have their turn now. An engine on another thread may
    /// bring the next ones as fast as these are done.
    fn take_few(&mut self, effects: Vec<Effect>) -> bool {
        self.take_effects(effects);
        self.inbox.has_effects()
    }

    /// Translates and writes much, a slice of time whenever it is this connection's turn.
    async fn write_in_line(&mut self, effects: Vec<Effect>) -> io::Result<()> {
        let _unwritten = self.place.note_unwritten(&effects);
        let mut effects = effects.into_iter();
        loop {
            self.place.thread().scheduler.admit().await;
            let began = Instant::now();
            loop {
                // Each piece goes to the socket while its bytes are in the processor's cache.
                let piece = scheduler::piece(effects.as_slice());
                let mut piece = effects.by_ref().take(piece);
                // Small messages can take long too, if many filters match them.
                loop {
                    self.take_effects(piece.by_ref().take(scheduler::FEW));
                    if piece.len() == 0 || began.elapsed() >= scheduler::SLICE {
                        break;
                    }
                }
                self.write()?;
                if effects.len() == 0 || began.elapsed() >= scheduler::SLICE {
                    break;
                }
            }
            self.place.thread().scheduler.spend(began.elapsed());
            if effects.len() == 0 {
                return Ok(());
            }
        }
    }

    fn take_effects(&mut self, effects: impl IntoIterator<Item = Effect>) {
        self.adapter.note_time(self.place.threads.clock.mono());
        for effect in effects {
            if let Some(browsers) = &mut self.browsers {
                browsers.effect(&effect);
            }
            if let Some(caller) = &self.caller {
                effect.for_each_refusal(|refusal| self.security_log().refusal(caller, refusal));
            }
            match (&effect, &mut self.record) {
                (Effect::Connected { .. }, Some(record)) => {
                    record.set_heartbeat_timeout(self.adapter.heartbeat_timeout_ms());
                    self.place.threads.log.opened(self.conn, record);
                }
                (Effect::Linked { .. }, _) => {
                    // The listener's probes would cost a metered line traffic, and end the link before its `dead`.
                    if let Some(Err(error)) = self.stream.tcp().map(postroad_dial::socket::end_keepalive) {
                        tracing::warn!(%error, "failed to turn off TCP keepalive for a link");
                    }
                }
                (Effect::ConnectRefused { refusal, .. }, _) => self.note_cause(Cause::Refused(refusal.code)),
                (Effect::HangUp { refusal, .. }, _) => self.note_cause(Cause::Broker(refusal.code)),
                (Effect::Closing { .. }, _) => {
                    self.closing.get_or_insert_default();
                    continue;
                }
                (Effect::Flushed { .. }, _) => {
                    self.closing.iter_mut().for_each(Closing::note_flushed);
                    continue;
                }
                _ => {}
            }
            self.adapter.effect(effect, &mut self.commands);
        }
    }

    /// Starts the work that the adapter has asked for.
    fn begin_requests(&mut self) {
        self.begin_login();
        self.begin_renewal();
        self.begin_management();
    }

    /// Has credentials looked at, if some came.
    fn begin_login(&mut self) {
        let (Some(request), Some(arrival)) = (self.adapter.poll_login(), &mut self.arrival) else { return };
        // From here on the client waits for the broker, so it is not closed as an idle stranger.
        arrival.newcomer.take_if(|_| !arrival.is_crowded);
        let (logins, via) = (self.place.threads.logins.clone(), arrival.via);
        let certified =
            arrival.certified.clone().filter(|certified| certified.name.as_ref() == Some(&request.user));
        let is_anonymous = arrival.anonymous_user.as_deref() == Some(request.user.as_str())
            && request.password.as_str().is_empty();
        self.login = Some(Box::pin(async move {
            if let Some(certified) = certified {
                return logins.by_certificate(&certified, via).ok_or(LoginError::Refused);
            }
            if is_anonymous {
                return logins.anonymously(request.user, via);
            }
            logins.log_in(&request.user, request.password.as_str(), via).await
        }));
    }

    /// Has a new token looked at, if one came.
    fn begin_renewal(&mut self) {
        let Some(token) = self.adapter.poll_renewal() else { return };
        let logins = self.place.threads.logins.clone();
        match self.caller.clone() {
            Some(caller) => {
                self.login = Some(Box::pin(async move { logins.renew(&caller, token.as_str()).await }));
            }
            None if logins.is_open() => {
                self.adapter.login_result(&Login::Accepted { brokers: Arc::default() }, &mut self.commands);
            }
            None => self.adapter.login_result(&Login::Refused, &mut self.commands),
        }
    }

    /// Has a management request carried out, if one came. It is a task of its own, so that a client who leaves does not cut a change
    /// off from its audit record.
    fn begin_management(&mut self) {
        let Some(request) = self.adapter.poll_management() else { return };
        let (tools, node) = (self.place.threads.tools.clone(), Arc::clone(&self.place.threads.node));
        // It must see what the client has sent before.
        self.send_commands();
        let (done, is_done) = oneshot::channel();
        self.place.threads.engine.send(Input::Await { conn: self.conn, done });
        let (caller, is_open) = (self.caller.as_deref().cloned(), self.place.threads.logins.is_open());
        self.managing = Some(tokio::spawn(async move {
            let _ = is_done.await;
            if caller.is_none() && !is_open {
                return Err(Refusal::new(
                    Code::NotAuthorized,
                    "request",
                    "the authentication is no longer valid",
                ));
            }
            match (request, tools) {
                (Management::Api { request, peer }, _) => {
                    node.answer(caller, &peer, &request).await.map(Some)
                }
                (request, Some(tools)) => tools.manage(caller, request).await.map(|()| None),
                (_, None) => Err(Refusal::new(
                    Code::NotSupported,
                    "request",
                    "ActiveMQ management requests are disabled: set [broker] activemq_tools",
                )),
            }
        }));
    }

    fn managed(&mut self, result: Result<Option<String>, Refusal>) {
        match result {
            Ok(Some(reply)) => self.adapter.management_reply(reply, &mut self.commands),
            result => self.adapter.management_result(&result.map(drop), &mut self.commands),
        }
    }

    fn logged_in(&mut self, result: Result<Caller, LoginError>) {
        self.login = None;
        self.adapter.note_life(self.place.threads.clock.mono());
        if result.is_err() {
            self.note_cause(Cause::LoginRefused);
        }
        let login = match result {
            Ok(caller) => {
                let what = if self.caller.is_some() { "Renew the login" } else { "Connect" };
                self.security_log().login(&caller, what);
                let login = match caller.is_of_company() {
                    true => Login::Company { user: caller.user.clone() },
                    false => Login::Accepted { brokers: Arc::clone(&caller.brokers) },
                };
                if let Some(users) = self.place.threads.logins.watch() {
                    if let Some(arrival) = &self.arrival {
                        self.certified = arrival.certified.clone().map(Arc::new);
                    }
                    let caller = Arc::clone(self.caller.insert(Arc::new(caller)));
                    self.removal = Some(Box::pin(removal(caller, self.certified.clone(), users)));
                }
                login
            }
            Err(LoginError::Refused) => Login::Refused,
            Err(LoginError::TooMany) => Login::Unavailable("too many failed logins: try again later"),
            Err(LoginError::Denied(why)) => Login::Denied(why),
            Err(LoginError::Unavailable(why)) => Login::Unavailable(why),
        };
        self.adapter.login_result(&login, &mut self.commands);
        // Frames behind the client's credentials wait in the buffer.
        self.adapter.input(self.place.threads.clock.mono(), &mut self.input, &mut self.commands);
    }

    /// Closes a connection whose login counts no more.
    fn leave_as_removed(&mut self, why: &str) {
        // A renewal that is being checked comes too late.
        (self.removal, self.login) = (None, None);
        let Some(caller) = self.caller.take() else { return };
        let Caller { user, via, .. } = &*caller;
        tracing::info!(%user, peer = %via.peer, "disconnecting a user who {why}");
        let text = format!("the {} {why}", Mention::User(user));
        self.security_log().denied(user, Some(*via), "connection", &text);
        self.blame_broker();
        self.note_cause(Cause::Revoked);
        self.adapter.shut_down(Farewell::Removed(&text), &mut self.commands);
    }

    /// Connects under the login's principal, which adapters do not know, and follows browsers for the audit log.
    fn attribute_commands(&mut self) {
        let Some(caller) = &self.caller else { return };
        for command in &mut self.commands {
            match command {
                Command::Connect { client, .. } if caller.is_of_company() => {
                    caller.principal().clone_into(&mut client.user);
                }
                Command::Session { ask, .. } => {
                    if let SessionRequest::Renew { principal } = &mut **ask {
                        caller.principal().clone_into(principal);
                    }
                }
                Command::CallerRefused { refusal, .. } => {
                    self.place.threads.logins.security.refusal(caller, refusal);
                }
                Command::OpenConsumer { spec, .. } if spec.browse && self.browsers.is_none() => {
                    self.browsers = Some(Box::new(Browsers::new(&self.place.threads.audit, caller)));
                }
                _ => {}
            }
            if let Some(browsers) = &mut self.browsers {
                browsers.command(command);
            }
        }
    }

    fn send_commands(&mut self) {
        if let Some(closing) = &mut self.closing {
            closing.flush_behind(self.conn, &mut self.commands);
        }
        if !self.commands.is_empty() {
            // The first thing that the engine hears is that the client has opened.
            self.arrival = None;
            self.attribute_commands();
            if let Some(record) = self.record.as_mut().filter(|record| !record.is_open) {
                for command in &self.commands {
                    if let Command::Connect { client, .. } = command {
                        record.identify(client);
                    }
                }
            }
            let (commands, brake) = (std::mem::take(&mut self.commands), self.inbox.brake());
            self.place.threads.engine.send(Input::Commands { conn: self.conn, commands, brake });
        }
    }
}
