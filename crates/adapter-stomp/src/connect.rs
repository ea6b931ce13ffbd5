//! Versions, login, heart-beats, and the end of the connection.

use crate::adapter::{Adapter, Progress};
use crate::receipts::MAX_NAME;
use crate::send::Sending;
use postroad_engine_api::{Client, CloseMode, Command, ProducerTarget};
use postroad_model::login::{ANONYMOUS, LoginRequest, Password};
use postroad_stomp::{Frame, Version};

/// How often the broker shows that it is there at most, and wants to hear the client, in milliseconds.
const BEAT_MS: u64 = 1_000;

/// How far the client has come.
#[derive(Debug)]
pub(crate) enum Stage {
    /// The client has sent nothing.
    Fresh,
    /// Its login is looked at.
    LoggingIn(String),
    /// The engine knows it, and it is not told yet.
    Opening,
    /// The client is connected.
    Open,
    /// The connection has ended, or is about to end.
    Over,
}

impl Stage {
    pub(crate) const fn is_known(&self) -> bool {
        matches!(self, Self::Opening | Self::Open)
    }

    pub(crate) const fn takes_frames(&self) -> bool {
        matches!(self, Self::Fresh | Self::Opening | Self::Open)
    }
}

/// When which side was heard, in monotonic milliseconds.
#[derive(Debug)]
pub(crate) struct Beats {
    pub(crate) heard: u64,
    pub(crate) said: u64,
    /// How long the client may be silent, and the broker.
    pub(crate) patience: Option<u64>,
    pub(crate) pace: Option<u64>,
}

impl Beats {
    pub(crate) const fn new(now: u64, patience: Option<u64>) -> Self {
        Self { heard: now, said: now, patience, pace: None }
    }

    /// Heart-beats that the client can send, and those that it wants: `x,y`.
    fn asked(header: Option<&str>) -> (u64, u64) {
        let numbers = header.and_then(|text| text.split_once(','));
        let number = |text: &str| text.trim().parse::<u64>().unwrap_or(0);
        numbers.map_or((0, 0), |(can, wants)| (number(can), number(wants)))
    }

    fn agree(&mut self, header: Option<&str>) {
        let (can, wants) = Self::asked(header);
        // Clients are late now and then: twice the time that was agreed.
        self.patience = (can > 0).then(|| can.max(BEAT_MS).saturating_mul(2));
        // As often as the client, at least: over WebSocket a ping goes with each, which a browser answers for a sleeping page.
        self.pace = [can, wants].into_iter().filter(|ms| *ms > 0).min().map(|ms| ms.max(BEAT_MS));
    }

    pub(crate) fn next(&self) -> Option<u64> {
        let silent = self.patience.map(|patience| self.heard.saturating_add(patience));
        let due = self.pace.map(|pace| self.said.saturating_add(pace));
        [silent, due].into_iter().flatten().min()
    }
}

impl Adapter {
    pub(crate) fn on_connect(&mut self, frame: &Frame, commands: &mut Vec<Command>) {
        if !matches!(frame.command.as_str(), "CONNECT" | "STOMP") {
            return self.fail("the first frame is not CONNECT", "connect first", None, commands);
        }
        let accepted = frame.header("accept-version").unwrap_or("1.0");
        let known = Version::ALL
            .into_iter()
            .find(|version| accepted.split(',').any(|word| word.trim() == version.as_str()));
        let Some(version) = known else {
            return self.fail(
                "no common protocol version",
                "this broker supports STOMP 1.0, 1.1 and 1.2",
                None,
                commands,
            );
        };
        self.version = version;
        self.beats.agree(frame.header("heart-beat").filter(|_| version > Version::V10));
        self.client = frame.header("client-id").unwrap_or_default().to_owned();
        if self.client.len() > MAX_NAME {
            self.client.clear();
            return self.fail("invalid client-id", "use at most 1,024 bytes", None, commands);
        }
        if version == Version::V10 && Beats::asked(frame.header("heart-beat")) != (0, 0) {
            self.warn_of(("heart-beat", "STOMP 1.0 does not support heart-beats: send accept-version:1.2"));
        }
        self.check_values(frame);
        self.request_id = frame.header("request-id").map(str::to_owned);
        let certified = self.certified.take();
        match frame.header("login").filter(|user| !user.is_empty()).or(certified.as_deref()) {
            Some(user) => {
                let password = Password::new(frame.header("passcode").unwrap_or_default().to_owned());
                self.request = Some(LoginRequest { user: user.to_owned(), password });
                self.stage = Stage::LoggingIn(user.to_owned());
            }
            None if self.config.anonymous => self.open(ANONYMOUS.to_owned(), commands),
            None => self.fail(
                "login refused",
                "authentication is required: send login and passcode",
                None,
                commands,
            ),
        }
    }

    pub(crate) fn open(&mut self, user: String, commands: &mut Vec<Command>) {
        self.user.clone_from(&user);
        self.is_nameless = self.client.is_empty();
        if self.is_nameless {
            self.client = format!("stomp-{:x}-{:x}", self.config.seed, self.conn.0);
        }
        let client = Client {
            id: self.client.clone(),
            user,
            address: self.peer_address.clone(),
            protocol: "stomp",
            sole: false,
            checks_user_id: self.checks_user_ids,
        };
        commands.push(Command::Connect { conn: self.conn, client });
        let (conn, link, target) = (self.conn, Sending::LINK, ProducerTarget::PerMessage);
        commands.push(Command::OpenProducer { conn, link, target: Box::new(target) });
        self.stage = Stage::Opening;
    }

    /// The client may send and subscribe.
    pub(crate) fn connected(&mut self) {
        self.stage = Stage::Open;
        let beats = format!("{BEAT_MS},{BEAT_MS}");
        // Libraries such as stomp-php choose their headers by the product that they find here.
        let server = if self.names.is_activemq() { "postroad (ActiveMQ dialect)" } else { "postroad" };
        let answer = Frame::new("CONNECTED").with("server", server).with("session", self.client.clone());
        let mut answer = match self.version {
            Version::V10 if self.names.is_activemq() => answer.with("version", "1.0"),
            Version::V10 => answer,
            version => answer.with("version", version.as_str()).with("heart-beat", beats),
        };
        answer.headers.extend(self.request_id.take().map(|id| ("response-id".to_owned(), id)));
        self.send(&answer);
    }

    /// The client leaves in order, when everything before is answered. Messages that it holds count as no failed attempts.
    pub(crate) fn on_disconnect(&mut self, commands: &mut Vec<Command>) -> Progress {
        // One after another: each answer of the engine leads here again.
        while let Some(&link) = self.subscriptions.all.keys().next() {
            if self.subscriptions.close(self.conn, link, CloseMode::Detach, commands) != Progress::Done {
                return Progress::Later;
            }
        }
        if !self.receipts.is_empty() {
            return Progress::Later;
        }
        commands.push(Command::CloseCoordinator { conn: self.conn, link: Sending::COORDINATOR });
        self.leave(commands);
        Progress::Done
    }

    /// Tells the engine that the client is gone, once.
    pub(crate) fn leave(&mut self, commands: &mut Vec<Command>) {
        if self.stage.is_known() {
            commands.push(Command::Disconnect { conn: self.conn });
        }
        self.stage = Stage::Over;
    }
}
