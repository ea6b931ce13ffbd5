//! `postroad demo joins`: how far an event gets over joins in a row.

use super::network::{Network, numbered};
use super::say;
use postroad_client::{NodeKind, Receiver, ReceiverOptions, SenderOptions};
use postroad_config::Definition;
use postroad_model::settings::{ChannelSettings, JoinSettings};
use std::error::Error;
use std::time::Duration;

/// Channels of the example.
const CHANNELS: usize = 10;
/// The hop limit of its first join.
const FIRST_HOPS: u8 = 5;
/// How long an event may take through all channels before the demonstration gives up.
const PATIENCE: Duration = Duration::from_secs(10);

/// Runs the demonstration.
pub(super) fn run() -> Result<(), Box<dyn Error>> {
    let mut network = Network::new()?;
    network.start("demo", definitions())?;
    say("One broker with ten channels, chained by nine joins:")?;
    say(&format!("  channel0 -({FIRST_HOPS})-> channel1 -(10)-> channel2 -(10)-> ... -(10)-> channel9"))?;
    say(
        "Each number is the join's hop limit: how many stores an event may pass through after the join's source.",
    )?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let arrived =
        runtime.block_on(async { tokio::time::timeout(PATIENCE, publish_and_watch(&network)).await });
    network.stop()?;
    let arrived = arrived.map_err(|_| "timed out waiting for the event")??;
    report(&arrived)?;
    let expected: Vec<usize> =
        (0..CHANNELS).map(|at| usize::from(at <= usize::from(FIRST_HOPS) + 1)).collect();
    if arrived == expected {
        Ok(())
    } else {
        Err(format!("expected {expected:?} events, got {arrived:?}").into())
    }
}

/// The channels and joins of the example.
fn definitions() -> Vec<Definition> {
    let channels = (0..CHANNELS).map(|at| Definition::new(channel(at), &ChannelSettings::default()));
    let joins = (1..CHANNELS).map(|at| {
        let (source, destination) = (channel(at - 1), channel(at));
        let name = format!("{source}->{destination}");
        let mut settings = JoinSettings { source, destination, ..JoinSettings::default() };
        if at == 1 {
            settings.max_hops = FIRST_HOPS;
        }
        Definition::new(name, &settings)
    });
    channels.chain(joins).collect()
}

fn channel(at: usize) -> String {
    format!("channel{at}")
}

/// Subscribes to every channel, publishes one event to the first, and counts what each subscriber got.
async fn publish_and_watch(network: &Network) -> Result<Vec<usize>, Box<dyn Error>> {
    let subscriber = network.client("demo").await?;
    let mut receivers = Vec::new();
    for at in 0..CHANNELS {
        let options = ReceiverOptions { kind: Some(NodeKind::Topic), ..ReceiverOptions::default() };
        receivers.push(subscriber.receiver(&channel(at), options).await?);
    }
    let publisher = network.client("demo").await?;
    let options = SenderOptions { kind: Some(NodeKind::Topic), ..SenderOptions::default() };
    let sender = publisher.sender(&channel(0), options).await?;
    let outcome = sender.send(&numbered(1)).await?;
    say(&format!("One event was published to channel0: {outcome:?}."))?;
    // The last store that it may reach has it after all before it; then nothing is on the way any more.
    let last = usize::from(FIRST_HOPS) + 1;
    let mut arrived = vec![0; CHANNELS];
    for at in (0..=last).rev() {
        arrived[at] += count_one(&receivers[at]).await?;
    }
    for (at, receiver) in receivers.iter().enumerate() {
        receiver.drain(1)?;
        while receiver.recv().await?.is_some() {
            arrived[at] += 1;
        }
    }
    publisher.close().await?;
    subscriber.close().await?;
    Ok(arrived)
}

async fn count_one(receiver: &Receiver) -> Result<usize, Box<dyn Error>> {
    Ok(usize::from(receiver.recv().await?.is_some()))
}

fn report(arrived: &[usize]) -> std::io::Result<()> {
    for (at, count) in arrived.iter().enumerate() {
        let what = match at {
            0 => "the source",
            _ if at <= usize::from(FIRST_HOPS) => "between",
            _ if at == usize::from(FIRST_HOPS) + 1 => "the last channel reached",
            _ => "not reached: hop limit exceeded",
        };
        say(&format!("  channel{at}: {count} event{}   {what}", if *count == 1 { " " } else { "s" }))?;
    }
    Ok(())
}
