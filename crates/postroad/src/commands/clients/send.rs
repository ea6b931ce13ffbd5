//! `send` and `publish`.

use std::collections::VecDeque;
use std::io::{self, IsTerminal, Read, Write};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::state::Outcome;
use postroad_client::codec::value::Timestamp;
use postroad_client::codec::{AmqpError, Encode, Fields, Map, Symbol};
use postroad_client::{NodeKind, Outcomes, Sender, SenderOptions};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::connect::ConnectArgs;
use super::failure::{Failure, failed, usage};
use super::{parse, show};

/// The annotation with which a message is delayed by so many milliseconds.
pub(super) const DELAY: Symbol = Symbol::from_static("x-opt-delivery-delay");

/// The message, its destination, and how often to send it.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// The queue, channel or topic.
    address: String,
    /// The text; `-` reads it from standard input. For a file, use `- < FILE`, and `receive --raw` to get it back.
    body: Option<String>,
    /// How many messages to send.
    #[arg(long, short = 'n', default_value_t = 1)]
    count: u64,
    /// Send bodies of this many bytes instead of a text.
    #[arg(long, value_name = "BYTES", conflicts_with = "body")]
    size: Option<usize>,
    /// With `-`: every line of standard input is a message.
    #[arg(long, conflicts_with = "count")]
    lines: bool,
    /// An application property; may be repeated. Numbers, true and false have that type. 'Quoted' text is a string, as are
    /// 01067 and 1.10, which would lose digits.
    #[arg(long, short = 'p', value_name = "KEY=VALUE", value_parser = parse::property)]
    property: Vec<parse::Property>,
    /// Send persistent messages; this is the default.
    #[arg(long, overrides_with = "non_durable")]
    durable: bool,
    /// Send non-persistent messages.
    #[arg(long, overrides_with = "durable")]
    non_durable: bool,
    /// Priority, 0 to 9.
    #[arg(long, value_parser = clap::value_parser!(u8).range(0..=9))]
    priority: Option<u8>,
    /// Time to live.
    #[arg(long, value_name = "TIME", value_parser = ttl_ms)]
    ttl: Option<u32>,
    /// Delivery delay.
    #[arg(long, value_name = "TIME", value_parser = parse::duration)]
    delay: Option<Duration>,
    /// The message id; with several messages, their number is appended.
    #[arg(long, value_name = "ID")]
    message_id: Option<String>,
    /// The message group (JMSXGroupID).
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// For a topic: keep the message as its retained publication.
    #[arg(long)]
    retain: bool,
    /// Subject of the message.
    #[arg(long)]
    subject: Option<String>,
    /// Reply-to address.
    #[arg(long, value_name = "ADDRESS")]
    reply_to: Option<String>,
    /// Correlation id.
    #[arg(long, value_name = "ID")]
    correlation_id: Option<String>,
    /// The MIME type of the body; the body is then sent as bytes.
    #[arg(long, value_name = "TYPE", value_parser = content_type)]
    content_type: Option<Symbol>,
    /// Messages per second; as fast as possible without it.
    #[arg(long, value_name = "N")]
    rate: Option<f64>,
    /// Maximum number of unconfirmed messages.
    #[arg(long, default_value_t = 1000)]
    window: u32,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Counts of the messages, by outcome.
#[derive(Debug, Default)]
struct Tally {
    sent: u64,
    accepted: u64,
    rejected: u64,
    /// Released or modified: not taken, but not invalid either.
    returned: u64,
    /// The first reason for a rejection.
    reason: Option<AmqpError>,
}

impl Tally {
    fn add(&mut self, Outcomes { first, last, outcome }: Outcomes) {
        let count = last - first + 1;
        match outcome {
            Outcome::Accepted => self.accepted += count,
            Outcome::Rejected { error } => {
                self.rejected += count;
                if self.reason.is_none() {
                    self.reason = error;
                }
            }
            _ => self.returned += count,
        }
    }

    /// The counts up to a failure, in words.
    fn until_now(&self) -> String {
        let accepted = show::messages(self.accepted);
        match self.sent - self.total() {
            0 => format!(". Accepted so far: {accepted}"),
            open => format!(". Accepted so far: {accepted}; {open} more may have been stored"),
        }
    }

    const fn total(&self) -> u64 {
        self.accepted + self.rejected + self.returned
    }
}

impl SendArgs {
    pub(super) async fn run(self, kind: Option<NodeKind>) -> Result<(), Failure> {
        if self.rate.is_some_and(|rate| !rate.is_finite() || rate <= 0.0) {
            return Err(usage("the rate can't be 0", "set --rate to a value above 0"));
        }
        let mut bodies = self.bodies()?;
        let client = self.connect.connect().await?;
        // Who publishes to a queue by mistake would never hear of it: a topic without subscribers takes everything.
        let mut properties = Fields::new();
        if kind == Some(NodeKind::Topic) {
            properties.insert("nobody-subscribes", "refuse");
        }
        let properties = Some(properties);
        let options = SenderOptions { kind, window: self.window, properties, ..SenderOptions::default() };
        let sender = client.sender(&self.address, options).await?;
        let start = Instant::now();
        let mut tally = Tally::default();
        if let Err(failure) = self.send_all(&sender, &mut bodies, &mut tally).await {
            std::iter::from_fn(|| sender.try_outcomes()).for_each(|outcomes| tally.add(outcomes));
            return Err(failure.and(&tally.until_now()));
        }
        let seconds = start.elapsed().as_secs_f64();
        sender.close().await?;
        client.close().await?;
        self.report(&tally, seconds)
    }

    /// Sends everything, as many ahead as the window allows, and waits for all outcomes.
    async fn send_all(&self, sender: &Sender, bodies: &mut Bodies, tally: &mut Tally) -> Result<(), Failure> {
        let (start, mut shown) = (Instant::now(), Instant::now());
        let mut next = bodies.next();
        while next.is_some() || tally.total() < tally.sent {
            let due = self.due(start, tally.sent);
            if let Some(body) = &next
                && due.is_none_or(|due| due <= Instant::now())
                && sender.try_send(&[self.message(body, tally.sent).to_bytes()], false)?.is_some()
            {
                tally.sent += 1;
                next = bodies.next();
                continue;
            }
            // Nothing may be sent: the window is full, or it is not time yet.
            let waits = next.is_some() && due.is_some_and(|due| due > Instant::now());
            tokio::select! {
                outcomes = sender.outcomes() => tally.add(outcomes?),
                ready = sender.ready(), if next.is_some() && !waits => drop(ready?),
                () = sleep_until(due.unwrap_or(start)), if waits => {}
            }
            self.progress(&mut shown, tally.total());
        }
        Ok(())
    }

    /// When message `number` is to be sent.
    fn due(&self, start: Instant, number: u64) -> Option<Instant> {
        #[expect(clippy::cast_precision_loss, reason = "a count below 2^53 is exact")]
        let offset = self.rate.map(|rate| number as f64 / rate)?;
        start.checked_add(Duration::try_from_secs_f64(offset).ok()?)
    }

    fn progress(&self, shown: &mut Instant, done: u64) {
        if self.json || shown.elapsed() < Duration::from_secs(1) || !io::stderr().is_terminal() {
            return;
        }
        *shown = Instant::now();
        let _ = write!(io::stderr(), "\r{done} of {} sent ", self.count);
    }

    fn bodies(&self) -> Result<Bodies, Failure> {
        let one = |body: Bytes| Bodies { left: self.count, body, lines: VecDeque::new() };
        if let Some(size) = self.size {
            return Ok(one(vec![b'x'; size].into()));
        }
        let Some(text) = self.body.clone() else {
            if self.lines {
                return Err(usage("--lines requires a body argument", "use `-` as the body to read stdin"));
            }
            return Ok(one(Bytes::new()));
        };
        if text != "-" {
            return Ok(one(text.into_bytes().into()));
        }
        let mut input = Vec::new();
        io::stdin().read_to_end(&mut input)?;
        if !self.lines {
            return Ok(one(input.into()));
        }
        let lines = postroad_text::lines(input)?.into_iter().map(Bytes::from).collect();
        Ok(Bodies { left: 0, body: Bytes::new(), lines })
    }

    fn message(&self, body: &Bytes, number: u64) -> Message {
        let header = Header {
            durable: !self.non_durable,
            priority: self.priority.unwrap_or(Header::DEFAULT_PRIORITY),
            ttl: self.ttl,
            ..Header::default()
        };
        let mut properties = Map::new();
        self.property.iter().for_each(|it| properties.insert(it.key.as_str(), it.value.clone()));
        let mut annotations = Map::new();
        if let Some(delay) = self.delay {
            annotations.insert(DELAY, i64::try_from(delay.as_millis()).unwrap_or(i64::MAX));
        }
        if self.retain {
            annotations.insert(Symbol::from_static(postroad_model::annotations::RETAIN), true);
        }
        Message {
            header: Some(header),
            message_annotations: Some(annotations).filter(|annotations| !annotations.is_empty()),
            properties: Some(self.properties(number)),
            application_properties: Some(properties).filter(|properties| !properties.is_empty()),
            body: self.body_of(body),
            ..Message::default()
        }
    }

    /// Text as a value, as other clients send text; bytes as data.
    fn body_of(&self, body: &Bytes) -> Body {
        match std::str::from_utf8(body) {
            Ok(text) if self.content_type.is_none() && self.size.is_none() => Body::Value(text.into()),
            _ => Body::Data(vec![body.clone()]),
        }
    }

    fn properties(&self, number: u64) -> Properties {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        let one = self.count == 1 && !self.lines;
        let id = self.message_id.as_ref().map(|id| if one { id.clone() } else { format!("{id}-{number}") });
        Properties {
            message_id: id.map(MessageId::String),
            group_id: self.group.clone(),
            subject: self.subject.clone(),
            reply_to: self.reply_to.clone(),
            correlation_id: self.correlation_id.clone().map(MessageId::String),
            content_type: self.content_type.clone(),
            creation_time: Some(Timestamp(i64::try_from(now.as_millis()).unwrap_or(i64::MAX))),
            ..Properties::default()
        }
    }

    fn report(&self, tally: &Tally, seconds: f64) -> Result<(), Failure> {
        let fields = json!({
            "address": self.address, "broker": self.connect.broker(), "accepted": tally.accepted,
            "rejected": tally.rejected, "returned": tally.returned, "seconds": seconds,
        });
        let text = format!("sent {} to {} in {seconds:.3} s", show::messages(tally.accepted), self.address);
        if self.json || tally.accepted == tally.total() {
            show::summary(&mut io::stdout().lock(), self.json, &fields, &text)?;
        }
        if tally.accepted == tally.total() {
            return Ok(());
        }
        let reason = tally.reason.as_ref().map_or_else(
            || "the broker released the messages without storing them".to_owned(),
            |error| error.description.clone().unwrap_or_else(|| error.condition.as_str().to_owned()),
        );
        let (all, refused) = (show::messages(tally.total()), tally.total() - tally.accepted);
        let what = format!("{refused} of {all} not accepted by {}: {reason}", self.address);
        Err(failed(what, "fix the cause, and resend the messages that were not accepted"))
    }
}

/// Messages that are still to be sent.
#[derive(Debug)]
struct Bodies {
    left: u64,
    body: Bytes,
    lines: VecDeque<Bytes>,
}

impl Bodies {
    fn next(&mut self) -> Option<Bytes> {
        if let Some(line) = self.lines.pop_front() {
            return Some(line);
        }
        self.left = self.left.checked_sub(1)?;
        Some(self.body.clone())
    }
}

pub(super) fn ttl_ms(text: &str) -> Result<u32, String> {
    let ttl = parse::duration(text)?;
    u32::try_from(ttl.as_millis()).map_err(|_| "the maximum time to live is 49 days".to_owned())
}

pub(super) fn content_type(text: &str) -> Result<Symbol, String> {
    Symbol::new(text).map_err(|_| "a content type must contain only ASCII characters".to_owned())
}
