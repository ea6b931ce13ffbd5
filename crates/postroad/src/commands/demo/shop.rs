//! `postroad demo mesh --console`: six sites of a shop at work, until the user has seen enough of their console.

use super::members::{free_port, run_broker};
use super::network::Folder;
use super::say;
use postroad_amqp_codec::message::{Body, Header, Message, MessageId, Properties};
use postroad_amqp_codec::{Map, Value};
use postroad_client::{Client, ConnectOptions, ReceiverOptions, SenderOptions};
use postroad_proxy::{Line, Proxy};
use serde_json::json;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::process::Child;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::LocalSet;

/// Each site with its definitions, in the order in which they start.
const SITES: [(&str, &str); 6] = [
    (
        "milan",
        "channel = [{ name = 'prices', ttl = '10m' }]\nqueue = [{ name = 'orders.it' }, { name = 'ledger' }]",
    ),
    ("munich", MUNICH),
    ("hamburg", HAMBURG),
    ("warsaw", "queue = [{ name = 'stock.sync' }]"),
    ("lyon", "queue = [{ name = 'labels.print' }]"),
    ("rotterdam", "channel = [{ name = 'tracking.events' }]"),
];
const MUNICH: &str = "
channel = [{ name = 'prices', ttl = '10m' }]
queue = [{ name = 'orders.eu', max_delivery_attempts = 3 }, { name = 'invoices.print' }]
join = [{ name = 'prices', source = 'prices', destination = 'prices@milan' }]";
const HAMBURG: &str = r#"
channel = [{ name = 'orders', ttl = '1h' }, { name = 'rates' }]
queue = [{ name = 'orders.archive' }]
join = [
  { name = 'to-munich', source = 'orders', destination = 'orders.eu@munich', filter = "region = 'EU'" },
  { name = 'archive', source = 'orders', destination = 'orders.archive', archive = true },
]"#;
/// The first broker calls the second, which starts before it. The first link can be cut.
const LINKS: [(&str, &str); 7] = [
    ("munich", "milan"),
    ("hamburg", "munich"),
    ("warsaw", "hamburg"),
    ("warsaw", "munich"),
    ("lyon", "milan"),
    ("rotterdam", "hamburg"),
    ("rotterdam", "lyon"),
];
/// Site, client id and address. A producer has the milliseconds between its messages, and the prefix of their ids.
type Worker = (&'static str, &'static str, &'static str, Option<(u64, &'static str)>);
const WORKERS: [Worker; 10] = [
    ("milan", "fulfil-3", "orders.it", None),
    ("munich", "shop-4", "orders.it@milan", Some((200, "it"))),
    ("munich", "billing-1", "orders.eu", None),
    ("munich", "billing-3", "orders.eu", None),
    ("lyon", "printer", "labels.print", None),
    ("milan", "rates-board", "prices", None),
    ("hamburg", "shop-7", "orders", Some((40, "ord"))),
    ("munich", "rates-feed", "prices", Some((60, "price"))),
    ("rotterdam", "dock-2", "labels.print@lyon", Some((200, "label"))),
    ("warsaw", "shop-2", "orders.eu@munich", Some((150, "web"))),
];

/// A broker's process, which ends with this.
struct Site {
    amqp: u16,
    http: u16,
    process: Child,
}

impl Drop for Site {
    fn drop(&mut self) {
        // Ctrl-C may have ended it already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs the demonstration.
pub(super) fn run() -> Result<(), Box<dyn Error>> {
    let folder = Folder::new()?;
    let (mut sites, mut line) = (BTreeMap::<&str, Site>::new(), None);
    for (name, definitions) in SITES {
        let mut text = format!("{definitions}\n[broker]\nname = '{name}'\n[auto_create]\nenabled = true\n");
        for (from, to) in LINKS {
            if to == name {
                writeln!(text, "[[link]]\nname = '{from}'\noperators = 'manage'\ninitiate = 'never'")?;
            } else if from == name {
                let mut address = ([127, 0, 0, 1], sites[to].amqp).into();
                if (from, to) == LINKS[0] {
                    address = line.insert(Proxy::start(address)?).address();
                }
                writeln!(
                    text,
                    "[[link]]\nname = '{to}'\noperators = 'manage'\naddress = ['amqp://{address}']"
                )?;
                text.push_str("backoff = { first = '200ms', max = '2s' }\n");
            }
        }
        let [amqp, http] = [free_port()?, free_port()?].map(|(_, port)| port);
        for (protocol, port) in [("amqp", amqp), ("http", http)] {
            writeln!(text, "[[listener]]\nprotocol = '{protocol}'\naddress = '127.0.0.1:{port}'")?;
        }
        let own = folder.of(name)?;
        std::fs::write(own.join("postroad.toml"), text)?;
        sites.insert(name, Site { amqp, http, process: run_broker(&own, http, &[])? });
        say(&format!("  {name:<10} amqp://127.0.0.1:{amqp}  http://127.0.0.1:{http}"))?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, stay(&sites, &line.ok_or("there is no link to disconnect")?))
}

/// Lets the clients work, and cuts the link on request.
async fn stay(sites: &BTreeMap<&str, Site>, line: &Proxy) -> Result<(), Box<dyn Error>> {
    let (mut interrupted, mut terminated) =
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    for worker in WORKERS {
        let port = sites[worker.0].amqp;
        tokio::task::spawn_local(async move {
            // The user may close its connection, or delete its queue.
            while let Err(error) = work(port, worker).await {
                tokio::time::sleep(Duration::from_secs(2)).await;
                eprintln!("{} is reconnecting: {error}", worker.1);
            }
        });
    }
    // The end of the input ends the demonstration, unless there never was any, as in the background.
    let device =
        |path: &str| std::fs::metadata(path).ok().map(|file| std::os::unix::fs::MetadataExt::rdev(&file));
    let has_input = device("/dev/stdin") != device("/dev/null");
    let (typed, mut keys) = tokio::sync::mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|_| typed.blocking_send(()))
    });
    say(&format!("\nOpen http://127.0.0.1:{}/", sites["hamburg"].http))?;
    say(
        "Press Enter to cut or restore the link between munich and milan. Press Ctrl-C to stop all brokers and delete their data.",
    )?;
    for (state, text) in
        [(Line::Cut, "The link is cut."), (Line::Up, "The link is restored.")].into_iter().cycle()
    {
        tokio::select! {
            key = keys.recv(), if has_input => if key.is_none() { break },
            _ = interrupted.recv() => break,
            _ = terminated.recv() => break,
        }
        line.set(state);
        say(text)?;
    }
    Ok(())
}

async fn work(port: u16, (_, id, address, sends): Worker) -> Result<(), Box<dyn Error>> {
    let options = ConnectOptions::new(format!("amqp://127.0.0.1:{port}").parse()?);
    let client = Client::connect(&ConnectOptions { container_id: id.to_owned(), ..options }).await?;
    if let Some((pause, prefix)) = sends {
        let sender = client.sender(address, SenderOptions::default()).await?;
        for number in 4_180_001..u32::MAX {
            sender.send(&order(prefix, number)).await?;
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
    } else {
        let receiver = client.receiver(address, ReceiverOptions::default()).await?;
        while let Some(delivery) = receiver.recv().await? {
            receiver.accept(delivery.number..=delivery.number)?;
        }
    }
    Ok(())
}

fn order(prefix: &str, number: u32) -> Message {
    let (id, mut properties) = (format!("{prefix}-{number}"), Map::default());
    for (name, value) in [
        ("region", Value::String(if number.is_multiple_of(4) { "IT" } else { "EU" }.to_owned())),
        ("customer", Value::String(format!("C-{}", 20_418 + number % 61 * 137))),
        ("total", Value::Double(12.0 + f64::from(number % 23) * 37.5)),
    ] {
        properties.insert(Value::String(name.to_owned()), value);
    }
    let body = json!({ "id": id, "lines": [{ "article": "74-201", "pieces": number % 5 + 1 }] });
    Message {
        header: Some(Header { durable: true, ..Header::default() }),
        properties: Some(Properties { message_id: Some(MessageId::String(id)), ..Properties::default() }),
        application_properties: Some(properties),
        body: Body::Value(Value::String(body.to_string())),
        ..Message::default()
    }
}
