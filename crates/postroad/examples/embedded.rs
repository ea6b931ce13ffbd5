//! Embeds a broker, creates a join and a named object, and sends and receives messages.

use postroad_amqp_codec::Value;
use postroad_amqp_codec::message::{Body, Header, Message};
use postroad_api::ask;
use postroad_client::{Client, ConnectOptions, ReceiverOptions, SenderOptions};
use postroad_config::{Config, Listener};
use postroad_model::settings::{ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_server::{Broker, EngineThread};
use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    let data = tempfile::tempdir()?;
    let mut config = Config::development("embedded");
    config.data_dir = data.path().join("broker");
    config.listeners = vec![Listener::of_url("amqp://127.0.0.1:0")?];

    // `start` and `stop` block, so call them outside the async runtime.
    let broker = Broker::start(&config, EngineThread::default())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(async {
        define(&broker).await?;
        send_and_receive(&broker).await
    });
    broker.stop()?;
    result
}

/// Creates the channel `orders`, its named object `billing`, and a join to the queue `shipping`.
async fn define(broker: &Broker) -> Result<(), Box<dyn Error>> {
    let admin = broker.admin();
    admin.ask(ask::put_channel("orders".into(), ChannelSettings::default())).await?;
    admin.ask(ask::create_object("orders".into(), "billing".into(), NamedObjectSettings::default())).await?;
    admin.ask(ask::put_queue("shipping".into(), QueueSettings::default(), false)).await?;
    let join = JoinSettings { source: "orders".into(), destination: "shipping".into(), ..Default::default() };
    admin.ask(ask::create_join(None, join)).await?;
    Ok(())
}

async fn send_and_receive(broker: &Broker) -> Result<(), Box<dyn Error>> {
    let (_, address) = broker.addresses()[0];
    let client = Client::connect(&ConnectOptions::new(format!("amqp://{address}").parse()?)).await?;
    let sender = client.sender("orders", SenderOptions::default()).await?;
    let coordinator = client.coordinator().await?;

    let transaction = coordinator.begin().await?;
    sender.send_in(Some(&transaction))?;
    sender.send(&persistent("cancelled order")).await?;
    coordinator.roll_back(transaction).await?;

    let transaction = coordinator.begin().await?;
    sender.send_in(Some(&transaction))?;
    sender.send(&persistent("order 1")).await?;
    coordinator.commit(transaction).await?;

    // The named object and the joined queue each get the committed message.
    for source in ["orders::billing", "shipping"] {
        let receiver = client.receiver(source, ReceiverOptions::default()).await?;
        let delivery = receiver.recv().await?.ok_or("the receiver was detached")?;
        assert_eq!(delivery.message()?.body, persistent("order 1").body);
        receiver.accept(delivery.number..=delivery.number)?;
    }
    Ok(client.close().await?)
}

fn persistent(text: &str) -> Message {
    Message {
        header: Some(Header { durable: true, ..Header::default() }),
        body: Body::Value(Value::String(text.to_owned())),
        ..Message::default()
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_committed_message_arrives() {
        super::main().unwrap();
    }

    #[test]
    fn the_manual_shows_this_example() {
        let (example, _) = include_str!("embedded.rs").split_once("\n#[cfg(test)]").unwrap();
        assert!(include_str!("../../../docs/clients/rust.md").contains(example));
    }
}
