//! `postroad demo streams`: a program that only knows queues and one that knows topics exchange results over a stream.

use super::network::{Network, POLL, link_from, link_to, send_all};
use super::say;
use postroad_amqp_codec::Value;
use postroad_amqp_codec::message::{Body, Header, Message};
use postroad_api::ask;
use postroad_client::{Client, Delivery, NodeKind, Receiver, ReceiverOptions, SenderOptions};
use postroad_config::Definition;
use postroad_model::definition::StreamSettings;
use postroad_model::settings::QueueSettings;
use postroad_rfh::Version;
use std::error::Error;

/// The topic strings that the stream has, one after the other.
const STRINGS: [&str; 2] = ["Sport", "xyz"];
const TOPIC: &str = "Soccer/Results";

/// Runs the demonstration.
pub(super) fn run() -> Result<(), Box<dyn Error>> {
    say(
        "One application uses queued publish/subscribe through the queue 'Sport'. The other uses topics directly.",
    )?;
    for string in STRINGS {
        let mut network = Network::new()?;
        let stream = StreamSettings { topic_string: string.to_owned() };
        let definitions =
            vec![Definition::new("RESULTS", &QueueSettings::default()), Definition::new("Sport", &stream)];
        network.start("demo", definitions)?;
        say(&format!("\nStream Sport, with the topic string '{string}':"))?;
        network.play(async |network| exchange(network, string).await)?;
    }
    say("\nNeither application was changed, and neither needs to know the topic string.")?;
    between_brokers()
}

/// A link carries the stream's name instead of its topic string, so each broker may have another one (STR-10).
fn between_brokers() -> Result<(), Box<dyn Error>> {
    let [at_munich, at_london] = STRINGS;
    say(&format!(
        "\nTwo linked brokers: the topic string of Sport is '{at_london}' at london, and '{at_munich}' at munich."
    ))?;
    let stream = |string: &str| Definition::new("Sport", &StreamSettings { topic_string: string.to_owned() });
    let mut network = Network::new()?;
    let munich =
        network.start("munich", vec![stream(at_munich), Definition::new("wan", &link_from("london"))])?;
    network.start("london", vec![stream(at_london), Definition::new("wan", &link_to("munich", munich))])?;
    network.play(async |network| {
        let london = network.client("london").await?;
        let munich = network.client("munich").await?;
        let published = format!("{at_london}/{TOPIC}");
        let subscribed = format!("{at_munich}/{TOPIC}");
        let subscriber = subscribe(&munich, &subscribed).await?;
        while network
            .ask("london", ask::match_topic(published.clone(), 1, postroad_api::Leg::default()))
            .await?
            .0
            .is_empty()
        {
            tokio::time::sleep(POLL).await;
        }
        send_all(
            &london,
            &format!("topic://{published}"),
            &[message(Body::Value(Value::String("4-1".into())))],
        )
        .await?;
        say(&format!(
            "  london publishes '4-1' on {published}, and the prefix '{at_london}' is removed for the link"
        ))?;
        expect(&format!("munich's subscriber of {subscribed}"), &subscriber, "4-1").await?;
        london.close().await?;
        Ok(munich.close().await?)
    })
}

/// Both programs subscribe, and then both publish.
async fn exchange(network: &Network, string: &str) -> Result<(), Box<dyn Error>> {
    let (queued, other) = (network.client("demo").await?, network.client("demo").await?);
    let address = format!("topic-object://Sport/{TOPIC}");
    let results = queued.receiver("RESULTS", ReceiverOptions::default()).await?;
    command(&queued, "RegSub", &[("Topic", TOPIC), ("QName", "RESULTS")], "").await?;
    let subscriber = subscribe(&other, &address).await?;
    let plain = subscribe(&other, &format!("{string}/{TOPIC}")).await?;

    command(&queued, "Publish", &[("Topic", TOPIC)], "2-1").await?;
    say(&format!("  the queued application publishes '2-1' on {TOPIC}"))?;
    expect("the subscriber of the topic object", &subscriber, "2-1").await?;
    expect(&format!("the subscriber of {string}/{TOPIC}"), &plain, "2-1").await?;
    expect("the queue RESULTS", &results, &format!("{TOPIC}: 2-1")).await?;

    let sender = other.sender(&address, SenderOptions::default()).await?;
    sender.send(&message(Body::Value(Value::String("3-1".into())))).await?;
    say(&format!("  the other application publishes '3-1' to {address}"))?;
    expect("the subscriber of the topic object", &subscriber, "3-1").await?;
    expect(&format!("the subscriber of {string}/{TOPIC}"), &plain, "3-1").await?;
    expect("the queue RESULTS", &results, &format!("{TOPIC}: 3-1")).await?;
    queued.close().await?;
    other.close().await?;
    Ok(())
}

async fn subscribe(client: &Client, address: &str) -> Result<Receiver, Box<dyn Error>> {
    let options = ReceiverOptions { kind: Some(NodeKind::Topic), ..ReceiverOptions::default() };
    Ok(client.receiver(address, options).await?)
}

/// Puts a command on the queue of the stream, as programs of IBM MQ do.
async fn command(
    client: &Client,
    name: &str,
    fields: &[(&str, &str)],
    data: &str,
) -> Result<(), Box<dyn Error>> {
    let mut bytes = postroad_rfh::command(Version::Two, name, fields, true);
    bytes.extend_from_slice(data.as_bytes());
    let sender = client.sender("queue:///Sport", SenderOptions::default()).await?;
    sender.send(&message(Body::Data(vec![bytes.into()]))).await?;
    Ok(sender.close().await?)
}

fn message(body: Body) -> Message {
    Message { header: Some(Header { durable: true, ..Header::default() }), body, ..Message::default() }
}

/// Waits for a publication, and fails if it is another one.
async fn expect(who: &str, receiver: &Receiver, expected: &str) -> Result<(), Box<dyn Error>> {
    let delivery = receiver.recv().await?.ok_or("the receiver was closed")?;
    let got = text_of(&delivery)?;
    say(&format!("    {who} gets '{got}'"))?;
    if got == expected { Ok(()) } else { Err(format!("expected '{expected}'").into()) }
}

/// The data of a message, with the topic that its header names if it has one.
fn text_of(delivery: &Delivery) -> Result<String, Box<dyn Error>> {
    let data = match delivery.message()?.body {
        Body::Value(Value::String(text)) => return Ok(text),
        Body::Data(parts) => parts.concat(),
        other => return Err(format!("received an unexpected message: {other:?}").into()),
    };
    let command = postroad_rfh::read(&data)?;
    let text = |from: usize| String::from_utf8_lossy(data.get(from..).unwrap_or_default()).into_owned();
    Ok(match command {
        Some(command) => format!("{}: {}", command.first("Topic").unwrap_or_default(), text(command.data)),
        None => text(0),
    })
}
