//! The adapter: one client connection between its socket's bytes and the engine's commands and effects.

use crate::config::{AdapterConfig, SOLE_CONNECTION};
use crate::consumer::Said;
use crate::coordinator::transaction_of;
use crate::deliver::LatestSection;
use crate::links::Links;
use crate::loose::Loose;
use crate::peer::{LINK, Peer, refused};
use crate::producer::AcceptedRun;
use crate::reception::Piece;
use crate::refusal::{amqp_error, client_id_in_use};
use crate::source::Ends;
use crate::staging::Staging;
use bytes::BytesMut;
use postroad_adapter::ProtocolAdapter;
use postroad_amqp::{Connection, Event, OpenReply, Output, Password, SessionId};
use postroad_amqp_codec::AmqpError;
use postroad_amqp_codec::error::condition;
use postroad_amqp_codec::performative::{Open, Role};
use postroad_amqp_codec::sasl::SaslCode;
use postroad_amqp_codec::state::DeliveryState;
use postroad_engine_api::{Client, Command, ConnId, Effect};
use postroad_model::dialect::Names;
use postroad_model::ineffective::Warnings;
use postroad_model::login::{self, ANONYMOUS, Farewell, Login, LoginRequest};
use postroad_model::refusal::{Code, Refusal};
use postroad_wire::Outgoing;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bytes of answers that a client may leave unread before nothing more is read from it. Whoever reads has far fewer.
const CLOGGED_FROM: usize = 256 * 1024;
/// The same for a neighbour. Both brokers attach all their flows at once, and would else wait for each other to read.
const NEIGHBOUR_CLOGGED_FROM: usize = 16 * 1024 * 1024;
/// Bytes of a client's container-id.
const MAX_CLIENT_ID: usize = 1_024;

/// How far the client has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The engine does not know it.
    Fresh,
    /// The engine has been told of it, or has it.
    Known,
    /// The engine has been told that it left, or has refused it.
    Over,
}

/// One client connection. See the crate's page for the loop around it.
#[derive(Debug)]
pub struct Adapter {
    pub(crate) conn: ConnId,
    pub(crate) config: Arc<AdapterConfig>,
    pub(crate) amqp: Connection,
    pub(crate) links: Links,
    /// Durable subscriptions of detached links that are to end with their session or with the connection.
    pub(crate) lingering: BTreeMap<String, (SessionId, Ends)>,
    /// Accepted deliveries that are told with the next ones.
    pub(crate) accepted: Option<AcceptedRun>,
    /// Room for messages of which pieces are to come.
    pub(crate) staging: Arc<Staging>,
    pub(crate) loose: Loose,
    /// True if it has sent large messages: the engine's answers are looked at for them.
    pub(crate) sends_large: bool,
    /// Where the heads of deliveries are written.
    pub(crate) scratch: Vec<u8>,
    pub(crate) latest_section: LatestSection,
    /// The latest delivery state with its meaning, until all events are taken: one frame may name it for many ranges.
    pub(crate) latest_state: Option<Box<(Arc<DeliveryState>, Said)>>,
    pub(crate) stage: Stage,
    pub(crate) peer_address: String,
    /// The connection was ended with an error.
    pub(crate) has_failed: bool,
    pub(crate) user: String,
    /// Messages with the `user-id` of somebody else are refused.
    checks_user_ids: bool,
    /// The user as whom SASL ANONYMOUS logs in.
    anonymous_user: Option<Box<str>>,
    pub(crate) names: Names,
    /// Whether the client is Postroad's MQI library.
    pub(crate) is_mqi: bool,
    /// Whether it is Qpid JMS, which reads the kind of a destination from annotations.
    pub(crate) is_qpid_jms: bool,
    pub(crate) warnings: Warnings,
    /// The client id, once it has opened.
    pub(crate) client: String,
    sole: bool,
    /// The engine has accepted the client.
    is_admitted: bool,
    /// Host and port of the members of the cluster, until the client was told.
    pub(crate) members: Box<[(String, u16)]>,
    request: Option<LoginRequest>,
    /// The user that the client's certificate names.
    certified: Option<Box<str>>,
    /// The brokers that it may be, by name; `None`: any.
    pub(crate) speaks_for: Option<Arc<[String]>>,
    /// Its requests to the management node, once it has made one.
    pub(crate) requests: Option<Box<crate::management::Requests>>,
    /// Its advisory links, once it has attached one.
    pub(crate) watching: Option<Box<crate::advisory::Watching>>,
    /// Messages on their way to the client.
    pub(crate) outgoing: Outgoing,
    /// The neighbour broker that it is, if it is none of the clients.
    pub(crate) peer: Option<Box<Peer>>,
}

impl Adapter {
    /// A connection that was just accepted. `conn` is its number, never used before while the broker runs;
    /// `peer_address` is for people; `now_ms` as everywhere here is a monotonic clock in milliseconds.
    #[must_use]
    pub fn new(conn: ConnId, config: Arc<AdapterConfig>, peer_address: String, now_ms: u64) -> Self {
        Self::over(Connection::accept(config.protocol(), config.sasl, now_ms), conn, config, peer_address)
    }

    pub(crate) fn over(
        amqp: Connection,
        conn: ConnId,
        config: Arc<AdapterConfig>,
        peer_address: String,
    ) -> Self {
        Self {
            conn,
            amqp,
            links: Links::default(),
            lingering: BTreeMap::new(),
            accepted: None,
            staging: config.connection_staging(),
            loose: Loose::new(&config.loose_links),
            speaks_for: (!config.anyone_may_link).then(Arc::default),
            config,
            sends_large: false,
            scratch: Vec::new(),
            latest_section: LatestSection::default(),
            latest_state: None,
            stage: Stage::Fresh,
            peer_address,
            has_failed: false,
            user: String::from(ANONYMOUS),
            checks_user_ids: false,
            anonymous_user: None,
            warnings: Warnings::default(),
            names: Names::default(),
            is_mqi: false,
            is_qpid_jms: false,
            client: String::new(),
            sole: false,
            is_admitted: false,
            members: Box::default(),
            request: None,
            certified: None,
            requests: None,
            watching: None,
            outgoing: Outgoing::default(),
            peer: None,
        }
    }

    #[inline]
    fn take_effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        match effect {
            Effect::Published { conn, link, first, last, outcome } if conn == self.conn => {
                self.published(link, (first, last), &outcome, commands);
            }
            Effect::Deliver(delivery) if delivery.conn == self.conn => self.deliver(&delivery, commands),
            Effect::Transfer(transfer) if transfer.conn == self.conn => self.give(transfer, commands),
            Effect::Settled { conn, link, first, last, outcome, txn } if conn == self.conn => {
                self.settled(link, (first, last), &outcome, txn);
            }
            Effect::ProducerCredit { conn, link, limit } if conn == self.conn => {
                self.producer_credit(link, limit);
            }
            Effect::Declared { conn, link, tag, txn } if conn == self.conn => {
                self.declared(link, tag, txn, commands);
            }
            Effect::Drained { conn, link } if conn == self.conn => self.drained(link, commands),
            other => self.rare_effect(other, commands),
        }
    }

    /// Effects about connections and links, not about messages.
    fn rare_effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        match effect {
            Effect::Connected { conn } if conn == self.conn => self.connected(),
            Effect::ConnectRefused { conn, refusal } if conn == self.conn => self.connect_refused(&refusal),
            Effect::ProducerOpened { conn, link, producer, resolved, credit } if conn == self.conn => {
                self.producer_opened(link, producer, resolved, credit, commands);
            }
            Effect::ConsumerOpened { conn, link, consumer, resolved } if conn == self.conn => {
                self.consumer_opened(link, consumer, resolved, commands);
            }
            Effect::LinkRefused { conn, link, refusal } if conn == self.conn => {
                self.link_refused(link, &refusal);
            }
            Effect::LinkClosed { conn, link } | Effect::SubscriptionDeleted { conn, link }
                if conn == self.conn =>
            {
                self.watch_begun(link, commands);
                self.link_closed(link);
            }
            Effect::Seen { conn, .. } | Effect::Temporary { conn, .. } if conn == self.conn => {
                self.advise_of(effect, commands);
            }
            Effect::DetachLink { conn, link, refusal } if conn == self.conn => {
                self.detach_link(link, &refusal, commands);
            }
            Effect::SubscriptionFound { conn, link, address, settings } if conn == self.conn => {
                self.subscription_found(link, address, &settings, commands);
            }
            other => self.link_effect(other, commands),
        }
    }

    /// Effects about links to other brokers.
    fn link_effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        match effect {
            Effect::Linked { conn, hello, settings } if conn == self.conn => {
                self.linked(&hello, &settings, commands);
            }
            Effect::HangUp { conn, refusal } if conn == self.conn => self.dismiss(&refusal),
            Effect::AttachFlow { conn, attach, request } if conn == self.conn => {
                self.attach_outflow(attach, &request, commands);
            }
            Effect::DetachFlow { conn, attach, forget } if conn == self.conn => {
                self.detach_outflow(attach, forget);
            }
            Effect::FlowOpened { conn, link, producer, answer, credit, max_message_size }
                if conn == self.conn =>
            {
                self.flow_opened(link, producer, answer, (credit, max_message_size), commands);
            }
            Effect::SendAhead(ahead) if ahead.conn == self.conn => self.send_ahead(&ahead, commands),
            Effect::CancelAhead { conn, attach, event } if conn == self.conn => {
                self.cancel_ahead(attach, event, commands);
            }
            Effect::SendControl { conn, words } if conn == self.conn => self.tell(words, commands),
            _ => {}
        }
    }

    /// Says whether messages are refused whose `user-id` is not that of the login (AU-17).
    pub const fn check_user_ids(&mut self, checks: bool) {
        self.checks_user_ids = checks;
    }

    /// Closes the connection. The client's answer, or 5 seconds, end it.
    pub(crate) fn close_with(&mut self, error: AmqpError) {
        self.has_failed = true;
        self.flush_accepted();
        // Fails only when it is closed already.
        let _ = self.amqp.close(Some(error));
    }

    /// The client's address and its id, for the log.
    pub(crate) fn who(&self) -> (&str, &str) {
        (&self.peer_address, &self.client)
    }

    fn pump(&mut self, commands: &mut Vec<Command>) {
        while let Some(event) = self.amqp.poll_event() {
            if self.peer.is_none() {
                self.event(event, commands);
            } else if let Some(event) = self.peer_event(event, commands) {
                self.event(event, commands);
            }
        }
        self.latest_state = None;
    }

    fn event(&mut self, event: Event, commands: &mut Vec<Command>) {
        match event {
            Event::Outcome { link, first, last, state, settled } => {
                self.outcome(link, (first, last), state.as_ref(), settled, commands);
            }
            Event::Credit { link, limit, drain, .. } => self.credit(link, limit, drain, commands),
            Event::Sendable { link } => self.sendable(link, commands),
            Event::RemoteAttach { link, session, attach } => {
                match attach.role {
                    Role::Sender => self.attach_producer(link, session, &attach, commands),
                    Role::Receiver => self.attach_consumer(link, session, &attach, commands),
                }
                self.loose_link_came();
            }
            Event::Detach { link, closed, .. } => {
                self.on_detach(link, closed, commands);
                self.loose_links_went(false);
            }
            Event::TransactedDropped { state, .. } => {
                self.spoil_dropped(transaction_of(Some(&state)), commands);
            }
            Event::LinkFailed { link, error } => {
                self.report_link(&error);
                self.on_link_failed(link, commands);
            }
            Event::End { session, .. } => {
                self.on_end(session, commands);
                self.loose_links_went(true);
            }
            Event::SessionFailed { session, error } => {
                self.report_session(&error);
                self.on_end(session, commands);
            }
            Event::RemoteOpen(open) => self.on_open(&open, commands),
            Event::SaslAnonymous { .. } => match self.anonymous_user.clone() {
                Some(user) => self.on_plain("", user.into(), &Password::default(), commands),
                None => self.login_result(&Login::Accepted { brokers: Arc::default() }, commands),
            },
            Event::SaslPlain { authzid, user, password } => {
                self.on_plain(&authzid, user, &password, commands);
            }
            Event::SaslExternal { authzid } => {
                let user = self.certified.take().unwrap_or_default();
                self.on_plain(&authzid, user.into(), &Password::default(), commands);
            }
            Event::Close { .. } => self.leave_connection(true, commands),
            Event::Failed(error) => {
                self.report_failed(&error);
                self.has_failed = true;
                self.leave_connection(false, commands);
            }
            // Only a neighbour's connection has sessions and links of ours; the rest needs no answer.
            Event::RemoteBegin { .. }
            | Event::Begun { .. }
            | Event::Attached { .. }
            | Event::SenderFlow { .. }
            | Event::SenderState { .. } => {}
            transfer @ Event::Transfer { .. } => {
                if let Some(piece) = Piece::of(transfer) {
                    self.transfer(&piece, commands);
                }
            }
        }
    }

    fn on_plain(&mut self, authzid: &str, user: String, password: &Password, commands: &mut Vec<Command>) {
        // Nobody acts as somebody else here.
        if !authzid.is_empty() && authzid != user {
            self.report_other_identity(&user, authzid);
            return self.login_result(&Login::Refused, commands);
        }
        self.user.clone_from(&user);
        self.request =
            Some(LoginRequest { user, password: login::Password::new(password.as_str().to_owned()) });
    }

    fn on_open(&mut self, open: &Open, commands: &mut Vec<Command>) {
        if open.desired_capabilities.contains(&LINK) {
            return self.on_called(open, commands);
        }
        let length = open.container_id.len();
        if length > MAX_CLIENT_ID {
            let text = format!("the container-id is {length} bytes long; the maximum is {MAX_CLIENT_ID}");
            let refusal = Refusal::new(Code::BadName, "container-id", text);
            self.report_refused("a connection", &refusal);
            return self.refuse_connection(amqp_error(&refusal));
        }
        self.note_product(open);
        self.note_host(open.hostname.as_deref());
        self.sole = open.desired_capabilities.contains(&SOLE_CONNECTION);
        self.stage = Stage::Known;
        self.client.clone_from(&open.container_id);
        self.check_open(open);
        let client = Client {
            id: open.container_id.clone(),
            user: self.user.clone(),
            address: self.peer_address.clone(),
            protocol: "amqp",
            sole: self.sole,
            checks_user_id: self.checks_user_ids,
        };
        commands.push(Command::Connect { conn: self.conn, client });
    }

    /// The engine takes the client (AM-1).
    fn connected(&mut self) {
        self.is_admitted = true;
        let mut reply = OpenReply { properties: self.take_members(), ..OpenReply::default() };
        if self.sole {
            reply.offered_capabilities.push(SOLE_CONNECTION);
            // "Weak": only a connection that asks to be the only one is compared with the others.
            reply.properties.insert("sole-connection-detection-policy", 1_u32);
        }
        // Fails only when the client has closed meanwhile.
        let _ = self.amqp.open(reply);
    }

    /// The engine refuses the client (AM-2).
    fn connect_refused(&mut self, refusal: &Refusal) {
        if self.peer.is_some() {
            return self.dismiss(refusal);
        }
        self.report_refused("a connection", refusal);
        let is_login = refusal.code == Code::NotAuthorized;
        self.refuse_connection(if is_login { amqp_error(refusal) } else { client_id_in_use(refusal) });
    }

    pub(crate) fn refuse_connection(&mut self, error: AmqpError) {
        self.has_failed = true;
        self.stage = Stage::Over;
        // Fails only when the client has closed meanwhile.
        let _ = self.amqp.refuse_open(refused(), error);
    }

    pub(crate) fn leave_connection(&mut self, orderly: bool, commands: &mut Vec<Command>) {
        if self.stage == Stage::Known {
            match &self.peer {
                Some(peer) => {
                    commands.extend(peer.unsent(self.conn));
                    commands.push(Command::LinkLost { conn: self.conn, reason: peer.reason() });
                }
                None => self.leave_all(orderly, commands),
            }
            commands.push(Command::Disconnect { conn: self.conn });
        }
        self.stage = Stage::Over;
        self.links = Links::default();
        if let Some(peer) = &mut self.peer {
            peer.forget_outflows();
        }
    }

    /// Reads the AMQP frames at the front of the input.
    #[inline]
    pub(crate) fn amqp_input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        loop {
            let before = bytes.len();
            let has_many_events = self.amqp.handle_input(now_ms, bytes);
            self.pump(commands);
            // An anonymous login is answered at once, and the client's open may wait behind it.
            let may_open = self.stage == Stage::Fresh && (1..before).contains(&bytes.len());
            if !has_many_events && !may_open {
                return;
            }
        }
    }
}

impl ProtocolAdapter for Adapter {
    fn input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        if self.peer.is_none() {
            self.amqp_input(now_ms, bytes, commands);
        }
        if self.peer.is_some() {
            self.link_input(now_ms, bytes, commands);
        }
    }

    fn note_time(&mut self, now_ms: u64) {
        if let Some(peer) = &mut self.peer {
            peer.note_time(now_ms);
        }
    }

    fn effect(&mut self, effect: Effect, commands: &mut Vec<Command>) {
        if let Effect::Deliver(delivery) = &effect
            && delivery.conn == self.conn
        {
            self.outgoing.take(delivery.weight());
        }
        self.take_effect(effect, commands);
        self.pump(commands);
    }

    fn output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        if out.is_empty()
            && let Some(bytes) = self.outgoing.take_written()
            && self.stage == Stage::Known
        {
            commands.push(Command::Written { conn: self.conn, bytes });
        }
        self.flush_accepted();
        if self.peer.is_some() {
            self.link_output(out, commands);
        } else {
            self.amqp.poll_output(out);
        }
        if let Some(watching) = &mut self.watching {
            watching.note_waiting(out.len() + usize::try_from(self.amqp.waiting_bytes()).unwrap_or(0));
        }
        // An idle connection keeps nothing of a message with many annotations.
        self.scratch.clear();
        self.scratch.shrink_to(256);
        // Transfers to a neighbour count as their bytes alone.
        let besides = match &self.peer {
            Some(peer) => peer.unwritten(),
            None => (self.amqp.waiting_deliveries() * postroad_engine_api::Delivery::OVERHEAD) as u64,
        };
        self.outgoing.polled(self.amqp.waiting_bytes() + besides);
    }

    fn is_clogged(&self) -> bool {
        self.amqp.answers_waiting() >= if self.peer.is_some() { NEIGHBOUR_CLOGGED_FROM } else { CLOGGED_FROM }
    }

    fn note_life(&mut self, now_ms: u64) {
        self.amqp.note_life(now_ms);
    }

    fn heartbeat_timeout_ms(&self) -> Option<u64> {
        self.config.idle_timeout_ms.map(u64::from)
    }

    fn next_deadline(&self) -> Option<u64> {
        let Some(peer) = self.peer.as_ref().filter(|_| self.stage == Stage::Known && self.amqp.is_open())
        else {
            return self.amqp.next_deadline();
        };
        self.amqp.next_deadline().into_iter().chain(peer.next_deadline()).min()
    }

    fn deadline(&mut self, now_ms: u64, commands: &mut Vec<Command>) {
        self.amqp.handle_deadline(now_ms);
        self.note_time(now_ms);
        self.review_line(commands);
        self.pump(commands);
    }

    fn lost(&mut self, commands: &mut Vec<Command>) {
        self.leave_connection(false, commands);
    }

    fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn is_closed(&self) -> bool {
        self.amqp.is_finished()
    }

    fn shut_down(&mut self, farewell: Farewell<'_>, _: &mut Vec<Command>) {
        self.close_with(match farewell {
            Farewell::Stopping => AmqpError::new(condition::CONNECTION_FORCED, "the broker is stopping"),
            Farewell::Removed(text) => AmqpError::new(condition::UNAUTHORIZED_ACCESS, text),
        });
    }

    fn report_unread(&self, bytes: usize) {
        let (peer, client) = self.who();
        tracing::warn!(%peer, %client, bytes, "connection closed: the client is not reading its messages");
    }

    fn allow_anonymous(&mut self, user: &str) {
        self.anonymous_user = Some(user.into());
        self.amqp.offer_anonymous();
        self.amqp.treat_skip_as_anonymous();
    }

    fn certify(&mut self, user: &str) {
        self.certified = Some(user.into());
        self.amqp.offer_external();
    }

    fn poll_management(&mut self) -> Option<postroad_adapter::Management> {
        // The engine decides whether the user may connect, and the client may have attached before it knew.
        if self.is_admitted && self.stage == Stage::Known { self.next_request() } else { None }
    }

    fn management_result(&mut self, result: &Result<(), Refusal>, commands: &mut Vec<Command>) {
        self.request_done(result.as_ref().map(|()| String::new()), commands);
    }

    fn management_reply(&mut self, reply: String, commands: &mut Vec<Command>) {
        self.request_done(Ok(reply), commands);
        self.pump(commands);
    }

    fn poll_login(&mut self) -> Option<LoginRequest> {
        self.request.take()
    }

    fn login_result(&mut self, login: &Login, commands: &mut Vec<Command>) {
        let code = match login {
            Login::Accepted { brokers } => {
                self.speaks_for = self.speaks_for.take().map(|_| Arc::clone(brokers));
                SaslCode::Ok
            }
            Login::Company { user } => {
                self.user.clone_from(user);
                self.speaks_for = self.speaks_for.take().map(|_| Arc::default());
                SaslCode::Ok
            }
            Login::Refused | Login::Denied(_) => SaslCode::Auth,
            Login::Unavailable(_) => SaslCode::SysTemp,
        };
        let _ = self.amqp.sasl_outcome(code);
        self.pump(commands);
    }

    fn note_end(&mut self, reason: &str) {
        if let Some(peer) = &mut self.peer {
            peer.note_end(reason);
        }
    }

    fn unanswered(&self) -> Option<String> {
        self.peer.as_ref()?.unanswered()
    }
}
