//! For each release, an application that embeds `server` and uses `client` with the items of that release. Only add to this file:
//! an edit that it needs to compile is a broken promise.

use postroad_api::{Origin, Request, Response, StoreKind, ask};
use postroad_client::codec::message::{Body, Message};
use postroad_client::{Client, ConnectOptions, ReceiverOptions, SenderOptions};
use postroad_config::{Config, Protocol};
use postroad_server::{Broker, EngineThread, ServeOptions};

const FILE: &str = r#"
    listener = [{ protocol = "amqp", address = "127.0.0.1:0" }]
    queue = [{ name = "q" }]
"#;

/// Runs an application against an embedded broker. Returns the directory of the stopped broker, and its configuration.
fn run(
    options: ServeOptions,
    application: impl AsyncFnOnce(&Broker, &Config, &Client),
) -> (tempfile::TempDir, Config) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("broker.toml");
    std::fs::write(&file, FILE).unwrap();
    let options =
        ServeOptions { config_file: Some(file), data_dir: Some(directory.path().join("data")), ..options };
    let config = postroad_server::configuration(&options).unwrap();
    let broker = Broker::start(&config, EngineThread::Own).unwrap();
    let (_, address) = broker.addresses().iter().find(|(protocol, _)| *protocol == Protocol::Amqp).unwrap();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let client = Client::connect(&ConnectOptions::new(format!("amqp://{address}").parse().unwrap()))
            .await
            .unwrap();
        application(&broker, &config, &client).await;
        client.close().await.unwrap();
    });
    broker.stop().unwrap();
    (directory, config)
}

fn message() -> Message {
    Message { body: Body::Data(vec!["order".into()]), ..Message::default() }
}

#[test]
fn release_0_1() {
    run(ServeOptions::default(), async |_, _, client| {
        client.sender("q", SenderOptions::default()).await.unwrap().send(&message()).await.unwrap();
        let receiver = client.receiver("q", ReceiverOptions::default()).await.unwrap();
        assert_eq!(receiver.recv().await.unwrap().unwrap().message().unwrap().body, message().body);
    });
}

#[test]
fn release_0_2() {
    run(ServeOptions::default(), async |broker, config, client| {
        let coordinator = client.coordinator().await.unwrap();
        coordinator.commit(coordinator.begin().await.unwrap()).await.unwrap();
        let mut changed = config.clone();
        changed.broker.max_hops += 1;
        assert_eq!(broker.redefine(&changed).await.unwrap().refused, []);
    });
}

#[test]
fn release_0_3() {
    run(ServeOptions::default(), async |broker, _, client| {
        client.sender("q", SenderOptions::default()).await.unwrap().send(&message()).await.unwrap();
        assert_eq!(broker.admin().ask(ask::show_store(StoreKind::Queue, "q".into())).await.unwrap().depth, 1);
    });
}

#[test]
fn release_0_4() {
    let (_directory, config) = run(ServeOptions::default(), async |broker, _, client| {
        client.coordinator_with(&[]).await.unwrap();
        assert!(matches!(broker.admin().request(Request::Status).await, Ok(Response::Status(_))));
    });
    let report = postroad_server::check_upgrade(&config.data_dir, Some(&config)).unwrap();
    assert!(report.status.queues > 0);
}

#[test]
fn release_0_5() {
    run(ServeOptions::default(), async |broker, _, client| {
        client.limit_read_ahead(1 << 20);
        let request = Request::As {
            principal: "app".into(),
            origin: Origin::Local,
            request: Box::new(Request::Status),
        };
        let response = broker.admin().request(request).await;
        assert!(matches!(response, Ok(Response::Status(status)) if status.compatibility == "0.7"));
    });
}

#[test]
fn release_0_6() {
    run(ServeOptions::default(), async |broker, _, _| {
        assert_eq!(broker.admin().ask(ask::status()).await.unwrap().compatibility, "0.7");
    });
}
