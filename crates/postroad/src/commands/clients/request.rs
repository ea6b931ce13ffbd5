//! `request`: sends one message and prints the reply.

use std::io::{self, Read};
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use postroad_client::codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_client::codec::state::Outcome;
use postroad_client::codec::{Map, Symbol};
use postroad_client::{Credit, Delivery, Receiver, ReceiverOptions, Sender, SenderOptions};
use tokio::time::{Instant, timeout_at};

use super::connect::ConnectArgs;
use super::failure::{Failure, failed, usage};
use super::receive::print_all;
use super::show::Style;
use super::{parse, send};

/// The request, and how long to wait for its reply.
#[derive(Debug, Args)]
pub(crate) struct RequestArgs {
    /// The queue, channel or topic.
    address: String,
    /// The text; `-` reads it from standard input.
    body: String,
    /// An application property; may be repeated. Numbers, true and false have that type. 'Quoted' text is a string, as are
    /// 01067 and 1.10, which would lose digits.
    #[arg(long, short = 'p', value_name = "KEY=VALUE", value_parser = parse::property)]
    property: Vec<parse::Property>,
    /// The correlation id; without it, the message id, which is random.
    #[arg(long, value_name = "ID")]
    correlation_id: Option<String>,
    /// The MIME type of the body; the body is then sent as bytes.
    #[arg(long, value_name = "TYPE", value_parser = send::content_type)]
    content_type: Option<Symbol>,
    /// Time to live of the request.
    #[arg(long, value_name = "TIME", value_parser = send::ttl_ms)]
    ttl: Option<u32>,
    /// Fail if no reply has come after this time.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse::duration)]
    timeout: Duration,
    /// Print the header, properties and annotations of the reply too.
    #[arg(long, short = 'v')]
    verbose: bool,
    /// Print the reply as a JSON object.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl RequestArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let body = self.body()?;
        let client = self.connect.connect().await?;
        let temporary =
            ReceiverOptions { dynamic: true, credit: Credit::Auto(1), ..ReceiverOptions::default() };
        let receiver = client.receiver("", temporary).await?;
        let sender = client.sender(&self.address, SenderOptions::default()).await?;
        let reply = self.exchange(&sender, &receiver, body).await?;
        print_all(std::slice::from_ref(&reply), Style::of(self.json, self.verbose))?;
        receiver.accept(reply.number..=reply.number)?;
        Ok(client.close().await?)
    }

    /// Only this request has the temporary queue as its reply address, so the first message there is the reply.
    async fn exchange(&self, sender: &Sender, receiver: &Receiver, body: Body) -> Result<Delivery, Failure> {
        let address = &self.address;
        let deadline = Instant::now()
            .checked_add(self.timeout)
            .ok_or_else(|| usage("--timeout is too long", "use a shorter timeout"))?;
        let reply_to = receiver.address().ok_or_else(|| {
            failed(
                "the broker did not create a temporary queue",
                "use 'postroad send --reply-to' and 'postroad receive'",
            )
        })?;
        let sent = timeout_at(deadline, sender.send(&self.message(body, reply_to))).await;
        let reason = match sent {
            Ok(outcome) => match outcome? {
                Outcome::Accepted => None,
                Outcome::Rejected { error } => Some(
                    error
                        .and_then(|it| it.description)
                        .unwrap_or_else(|| "the broker rejected it".to_owned()),
                ),
                _ => Some("the broker released the message without storing it".to_owned()),
            },
            Err(_) => Some("timed out waiting for the broker's confirmation".to_owned()),
        };
        if let Some(reason) = reason {
            return Err(failed(
                format!("the request was not accepted by {address}: {reason}"),
                "check the queue with 'postroad queue show'",
            ));
        }
        let reply = timeout_at(deadline, receiver.recv()).await.unwrap_or(Ok(None))?;
        reply.ok_or_else(|| {
            failed(
                format!("no reply received from {address}; the request may still be queued there"),
                "check that the queue has a consumer, or increase --timeout",
            )
        })
    }

    fn body(&self) -> io::Result<Body> {
        let mut bytes = self.body.clone().into_bytes();
        if self.body == "-" {
            bytes.clear();
            io::stdin().read_to_end(&mut bytes)?;
        }
        Ok(match std::str::from_utf8(&bytes) {
            Ok(text) if self.content_type.is_none() => Body::Value(text.into()),
            _ => Body::Data(vec![Bytes::from(bytes)]),
        })
    }

    fn message(&self, body: Body, reply_to: &str) -> Message {
        // Responders copy either the message id or the correlation id.
        let id = uuid::Uuid::new_v4().to_string();
        let standard = Properties {
            correlation_id: Some(MessageId::String(
                self.correlation_id.clone().unwrap_or_else(|| id.clone()),
            )),
            message_id: Some(MessageId::String(id)),
            reply_to: Some(reply_to.to_owned()),
            content_type: self.content_type.clone(),
            ..Properties::default()
        };
        let mut properties = Map::new();
        self.property.iter().for_each(|it| properties.insert(it.key.as_str(), it.value.clone()));
        Message {
            header: Some(Header { durable: true, ttl: self.ttl, ..Header::default() }),
            properties: Some(standard),
            application_properties: Some(properties).filter(|properties| !properties.is_empty()),
            body,
            ..Message::default()
        }
    }
}
