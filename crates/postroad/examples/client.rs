//! Uses a queue, a topic and a durable subscription, and reconnects when the connection is lost.
#![expect(clippy::print_stdout, reason = "the example prints its messages")]

use postroad_client::codec::Value;
use postroad_client::codec::message::{Body, Header, Message};
use postroad_client::{Client, ConnectOptions, ReceiverOptions, SenderOptions};
use std::error::Error;
use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    // The arguments are the URLs of a cluster's members.
    let mut urls: Vec<String> = std::env::args().skip(1).collect();
    if urls.is_empty() {
        urls.push("amqp://127.0.0.1:5672".to_owned());
    }
    stay_connected(&urls, |text| println!("{text}")).await
}

async fn stay_connected(urls: &[String], handle: impl Fn(String)) -> Result<(), Box<dyn Error>> {
    for url in urls.iter().cycle() {
        let mut options = ConnectOptions::new(url.parse()?);
        "billing".clone_into(&mut options.container_id);
        options.idle_timeout = Some(Duration::from_secs(5));
        if let Err(error) = run(&options, &handle).await {
            eprintln!("reconnecting: {error}");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

async fn run(options: &ConnectOptions, handle: impl Fn(String)) -> Result<(), Box<dyn Error>> {
    let client = Client::connect(options).await?;
    let orders = client.receiver("orders", ReceiverOptions::default()).await?;
    let durable = ReceiverOptions { durable: Some("news".to_owned()), ..ReceiverOptions::default() };
    let news = client.receiver("topic://news/#", durable).await?;

    for (address, text) in [("orders", "order 1"), ("topic://news/eu", "hello")] {
        let message = Message {
            header: Some(Header { durable: true, ..Header::default() }),
            body: Body::Value(Value::String(text.to_owned())),
            ..Message::default()
        };
        client.sender(address, SenderOptions::default()).await?.send(&message).await?;
    }

    // The order comes first, and then the publications.
    let mut receiver = &orders;
    while let Some(delivery) = receiver.recv().await? {
        if let Body::Value(Value::String(text)) = delivery.message()?.body {
            handle(text);
        }
        receiver.accept(delivery.number..=delivery.number)?;
        receiver = &news;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use postroad_config::{Config, Listener};
    use postroad_server::{Broker, EngineThread};

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
    }

    fn start(data: &std::path::Path, url: &str) -> (Broker, String) {
        let mut config = Config::development("client");
        config.data_dir = data.join("broker");
        config.listeners = vec![Listener::of_url(url).unwrap()];
        let broker = Broker::start(&config, EngineThread::default()).unwrap();
        let (_, address) = broker.addresses()[0];
        (broker, format!("amqp://{address}"))
    }

    #[test]
    fn a_publication_from_the_time_offline_arrives_after_the_reconnect() {
        let data = tempfile::tempdir().unwrap();
        let (broker, url) = start(data.path(), "amqp://127.0.0.1:0");
        let (handled, texts) = std::sync::mpsc::channel();
        let target = url.clone();
        std::thread::spawn(move || {
            block_on(stay_connected(&[target], |text| drop(handled.send(text)))).is_ok()
        });
        let mut texts = std::iter::from_fn(|| texts.recv_timeout(Duration::from_secs(30)).ok());
        assert_eq!(texts.by_ref().take(2).collect::<Vec<_>>(), ["order 1", "hello"]);
        broker.stop().unwrap();

        // The example can't reach the broker at this other port.
        let (broker, other) = start(data.path(), "amqp://127.0.0.1:0");
        block_on(async {
            let client = Client::connect(&ConnectOptions::new(other.parse().unwrap())).await.unwrap();
            let sender = client.sender("topic://news/us", SenderOptions::default()).await.unwrap();
            let header = Some(Header { durable: true, ..Header::default() });
            let body = Body::Value(Value::String("missed".to_owned()));
            sender.send(&Message { header, body, ..Message::default() }).await.unwrap();
        });
        broker.stop().unwrap();

        let (broker, _) = start(data.path(), &url);
        assert!(texts.any(|text| text == "missed"));
        broker.stop().unwrap();
    }

    #[test]
    fn the_manual_shows_this_example() {
        let (example, _) = include_str!("client.rs").split_once("\n#[cfg(test)]").unwrap();
        let (_, code) = example.split_once("\n\n").unwrap();
        assert!(include_str!("../../../docs/clients/rust.md").contains(code));
    }
}
