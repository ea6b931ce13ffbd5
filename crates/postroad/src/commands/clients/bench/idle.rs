//! Connections that do nothing but stay open, and subscriptions that nobody reads.

use std::sync::Arc;

use postroad_client::{Client, Credit, Error, NodeKind, ReceiverOptions};
use tokio::signal::ctrl_c;
use tokio::task::JoinSet;

use super::super::failure::{Failure, failed};
use super::BenchArgs;
use super::plan::Plan;

/// How many connect at the same time.
const AT_ONCE: usize = 64;

/// Opens a connection for each of these numbers.
pub(super) async fn connect(
    args: &Arc<BenchArgs>,
    numbers: impl Iterator<Item = u32>,
) -> Result<Vec<Client>, Failure> {
    let (mut connecting, mut clients) = (JoinSet::new(), Vec::new());
    for number in numbers {
        if connecting.len() == AT_ONCE {
            clients.extend(next(&mut connecting).await?);
        }
        let args = Arc::clone(args);
        connecting.spawn_local(async move { args.client("idle", number).await });
    }
    while let Some(client) = next(&mut connecting).await? {
        clients.push(client);
    }
    Ok(clients)
}

async fn next(connecting: &mut JoinSet<Result<Client, Failure>>) -> Result<Option<Client>, Failure> {
    match connecting.join_next().await {
        None => Ok(None),
        Some(Ok(client)) => client.map(Some),
        Some(Err(_)) => Err(failed("a load generator task failed", "report this as a bug")),
    }
}

/// Closes them.
pub(super) async fn close(clients: Vec<Client>) {
    for client in clients {
        // The figures are there; what a broker makes of a goodbye is not measured.
        let _ = client.close().await;
    }
}

/// Creates the durable subscriptions, and leaves them without a consumer.
pub(super) async fn subscribe(args: &Arc<BenchArgs>, plan: &Arc<Plan>) -> Result<(), Failure> {
    for_each_subscription(args, plan, create).await
}

/// Deletes the durable subscriptions. A failure is only a warning, because the measurement remains valid.
pub(super) async fn unsubscribe(args: &Arc<BenchArgs>, plan: &Arc<Plan>) {
    let result = tokio::select! {
        result = for_each_subscription(args, plan, delete) => result,
        Ok(()) = ctrl_c() => Err(Failure::failed("interrupted")),
    };
    if let Err(failure) = result {
        eprintln!(
            "warning: subscriptions of this run may remain on '{}': {}. Find them with `postroad subscription list`",
            args.address,
            failure.what()
        );
    }
}

fn subscription_name(number: u32) -> String {
    format!("subscription-{number}")
}

async fn create(args: &BenchArgs, client: &Client, number: u32) -> Result<(), Error> {
    let options = ReceiverOptions {
        kind: Some(NodeKind::Topic),
        durable: Some(subscription_name(number)),
        credit: Credit::Manual,
        ..ReceiverOptions::default()
    };
    let topic = args.address_for(number);
    let filter = if args.wildcards { format!("{topic}/{number}/#") } else { topic };
    client.receiver(&filter, options).await?.detach().await
}

async fn delete(_: &BenchArgs, client: &Client, number: u32) -> Result<(), Error> {
    match client.unsubscribe(&subscription_name(number)).await {
        // A failed or interrupted run has not created all of them.
        Err(Error::LinkRefused { error, .. }) if error.condition == "amqp:not-found" => Ok(()),
        result => result,
    }
}

/// Runs `action` for each subscription, on a few connections. A subscription has the same client id in every call.
async fn for_each_subscription(
    args: &Arc<BenchArgs>,
    plan: &Arc<Plan>,
    action: impl AsyncFn(&BenchArgs, &Client, u32) -> Result<(), Error> + Copy + 'static,
) -> Result<(), Failure> {
    let numbers: Vec<u32> = (0..args.subscriptions).collect();
    let mut tasks = JoinSet::new();
    for some in numbers.chunks(numbers.len().div_ceil(AT_ONCE).max(1)) {
        let (args, plan, some) = (Arc::clone(args), Arc::clone(plan), some.to_vec());
        tasks.spawn_local(async move {
            let client = args.client("subscriber", some[0]).await?;
            plan.mark_subscribed();
            for number in some {
                action(&args, &client, number).await?;
            }
            Ok(client.close().await?)
        });
    }
    // One failure must not cancel the other connections' deletions.
    tasks.join_all().await.into_iter().collect()
}
