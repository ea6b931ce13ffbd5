//! One consumer.

use std::sync::Arc;
use std::time::Duration;

use postroad_client::codec::Value;
use postroad_client::codec::performative::SenderSettleMode;
use postroad_client::{Client, Credit, Delivery, NodeKind, Receiver, ReceiverOptions};
use tokio::time::timeout;

use super::super::failure::{Failure, failed};
use super::super::receive::range_of;
use super::BenchArgs;
use super::payload;
use super::plan::Plan;
use super::tally::Tally;

/// How many deliveries are taken at once.
const BATCH: usize = 512;

/// The maximum number of waiting messages that are inspected before a run.
const PROBE_DEPTH: u32 = 1000;

/// How often a waiting consumer looks whether all is over.
const LOOK: Duration = Duration::from_millis(100);

/// How long after the last message was sent, and after the last one came, more are waited for.
const PATIENCE_NANOS: u64 = 10_000_000_000;

/// A receiving link with its connection.
#[derive(Debug)]
pub(super) struct Consumer {
    client: Client,
    receiver: Receiver,
    args: Arc<BenchArgs>,
    number: u32,
}

fn source(args: &BenchArgs, number: u32) -> String {
    let address = args.address_for(number);
    args.shared.as_ref().map_or(address.clone(), |object| format!("{address}::{object}"))
}

fn is_foreign(delivery: &Delivery) -> bool {
    !payload::is_benchmark(&delivery.payload)
}

fn foreign_message(source: &str, is_consumed: bool) -> Failure {
    let result = if is_consumed { "which --presettled has consumed" } else { "which were not consumed" };
    let what = format!("'{source}' has messages of another application, {result}");
    failed(what, "set --address to a name that only the benchmark uses")
}

/// Fails if the first messages of an address include another application's. This must precede all consumers and producers:
/// a pre-settled delivery can't be released, and the application must not get benchmark messages.
pub(super) async fn probe(args: &BenchArgs, client: &Client, number: u32) -> Result<(), Failure> {
    let properties = client.peer().properties.unwrap_or_default();
    // Other AMQP servers may support neither drain nor a second link.
    let is_postroad = properties.get("product").and_then(Value::as_str) == Some("Postroad");
    if !is_postroad || number >= args.addresses || args.has_private_copies() {
        return Ok(());
    }
    let options = ReceiverOptions {
        kind: args.topic.then_some(NodeKind::Topic),
        credit: Credit::Manual,
        settle_mode: SenderSettleMode::Unsettled,
        ..ReceiverOptions::default()
    };
    let source = source(args, number);
    let receiver = client.receiver(&source, options).await?;
    receiver.drain(args.credit.min(PROBE_DEPTH))?;
    let mut has_foreign = false;
    while let Ok(next) = timeout(Duration::from_nanos(PATIENCE_NANOS), receiver.recv()).await {
        let Some(delivery) = next? else { break };
        has_foreign |= is_foreign(&delivery);
    }
    // The detach releases the deliveries without counting them (AM-14).
    receiver.close().await?;
    if has_foreign { Err(foreign_message(&source, false)) } else { Ok(()) }
}

impl Consumer {
    pub(super) async fn attach(args: &Arc<BenchArgs>, client: Client, number: u32) -> Result<Self, Failure> {
        let settle_mode =
            if args.presettled { SenderSettleMode::Settled } else { SenderSettleMode::Unsettled };
        let options = ReceiverOptions {
            kind: args.topic.then_some(NodeKind::Topic),
            credit: Credit::Auto(args.credit),
            settle_mode,
            ..ReceiverOptions::default()
        };
        let receiver = client.receiver(&source(args, number), options).await?;
        Ok(Self { client, receiver, args: Arc::clone(args), number })
    }

    /// Receives until everything that was sent is here, or nothing comes any more.
    pub(super) async fn run(self, plan: Arc<Plan>) -> Result<Tally, Failure> {
        let result = self.consume(&plan).await;
        if result.is_err() {
            plan.abort();
        }
        let _ = self.receiver.close().await;
        let _ = self.client.close().await;
        result
    }

    async fn consume(&self, plan: &Plan) -> Result<Tally, Failure> {
        let is_shared = !self.args.has_private_copies();
        let (mut tally, mut batch) = (Tally::default(), Vec::with_capacity(BATCH));
        // Since when all is sent and nothing came.
        let mut quiet_since = None;
        while !plan.is_aborted() {
            match timeout(LOOK, self.receiver.recv_many(&mut batch, BATCH)).await {
                Ok(Ok(_)) => quiet_since = None,
                Ok(Err(error)) => return Err(error.into()),
                Err(_) if plan.is_complete() => break,
                Err(_) => {
                    let now = plan.now();
                    if plan.is_sent() && now > *quiet_since.get_or_insert(now) + PATIENCE_NANOS {
                        break;
                    }
                    continue;
                }
            }
            count(plan, &batch, &mut tally);
            if is_shared && tally.foreign > 0 {
                // The detach releases the foreign messages. A cumulative acknowledgement behind one would consume it.
                for own in batch.iter().take_while(|it| !is_foreign(it)).filter(|it| !it.settled) {
                    self.receiver.accept(own.number..=own.number)?;
                }
                let is_consumed = batch.iter().any(|delivery| delivery.settled);
                return Err(foreign_message(&source(&self.args, self.number), is_consumed));
            }
            if let Some(range) = range_of(&batch).filter(|_| batch.iter().any(|delivery| !delivery.settled)) {
                self.receiver.accept(range)?;
            }
            batch.clear();
        }
        Ok(tally)
    }
}

fn count(plan: &Plan, batch: &[Delivery], tally: &mut Tally) {
    let (now, (from, to)) = (plan.now(), plan.measured());
    let mut mine = 0;
    for delivery in batch {
        let Some(due) = payload::due(plan.run, &delivery.payload) else {
            if is_foreign(delivery) {
                tally.foreign += 1;
            } else {
                tally.strange += 1;
            }
            continue;
        };
        mine += 1;
        if (from..to).contains(&due) {
            tally.record_latency(now.saturating_sub(due));
        }
    }
    tally.received_in_all += mine;
    tally.last_receipt = now;
    if (from..to).contains(&now) {
        tally.received += mine;
    }
    plan.add_received(mine);
}
