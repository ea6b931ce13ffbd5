//! `postroad demo factory`: a machine at the plant, a program at the head office, and everything between them that can fail.

use super::machine::Machine;
use super::members::{free_port, run_broker};
use super::network::{Network, faults, link_from};
use super::programs::{Jms, Mosquitto, Process};
use super::say;
use postroad_amqp_codec::message::Body;
use postroad_client::{Delivery, ReceiverOptions};
use postroad_config::Definition;
use postroad_model::settings::QueueSettings;
use postroad_proxy::{Line, Proxy};
use std::cell::RefCell;
use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Seconds after which something happens.
const CUT: u64 = 2;
const KILL: u64 = 4;
const UP_AGAIN: u64 = 7;
const KILL_AGAIN: u64 = 8;
const END: u64 = 10;
/// How long the last events may take.
const PATIENCE: Duration = Duration::from_secs(90);

const INTRODUCTION: &str = "\
A machine publishes events over MQTT, with QoS 2, to the broker at the plant. An application at the head office reads them
from the queue EVENTS over AMQP. One subscription on the plant's broker connects the two:

  [[subscription]]  topic = \"line/+/events\", to = \"EVENTS@hq\"
";

/// Runs the demonstration.
pub(super) fn run() -> Result<(), Box<dyn Error>> {
    say(INTRODUCTION)?;
    let mut network = Network::new()?;
    let office =
        [Definition::new("plant", &link_from("plant")), Definition::new("EVENTS", &QueueSettings::default())];
    let hq = network.start("hq", office.into())?;
    let line = Proxy::start(hq)?;
    let folder = network.folder().of("plant")?;
    let [mqtt, http] = [free_port()?, free_port()?].map(|(_, port)| port);
    std::fs::write(folder.join("postroad.toml"), plant(mqtt, http, line.address()))?;
    let mut broker = Process(run_broker(&folder, http, &[])?);
    let (jms, mut mosquitto) = (Jms::start(&folder, hq)?, Mosquitto::start(mqtt)?);
    say(match mosquitto {
        Some(_) => "The machine is simulated with mosquitto_pub.",
        None => "The machine is simulated by a built-in client. Install mosquitto_pub to use it instead.",
    })?;
    say(match jms {
        Some(_) => "The office runs a JMS application.\n",
        None => {
            "The office runs a built-in client. To use a JMS client instead, install Java and add Qpid JMS to CLASSPATH.\n"
        }
    })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let received = RefCell::new(Vec::new());
    let sent = runtime.block_on(async {
        let until = Instant::now() + Duration::from_secs(END);
        let finished = async {
            let sent = match &mut mosquitto {
                Some(mosquitto) => mosquitto.work(until).await?,
                None => Machine::default().work(mqtt, until).await,
            };
            while !received.borrow().contains(&sent) {
                sleep(Duration::from_millis(100)).await;
            }
            Ok(sent)
        };
        let show = async { tokio::try_join!(finished, watch(&line, (&folder, http), &mut broker, until)) };
        tokio::select! {
            shown = timeout(Duration::from_secs(END) + PATIENCE, show) => shown.map_err(|_| "timed out waiting for events")?,
            read = read(&network, jms, &received) => read.and(Err("the office application lost its connection to the broker".into())),
        }
    });
    drop((mosquitto, broker));
    network.stop()?;
    report(sent?.0, &received.borrow())
}

/// The configuration of the broker at the plant.
fn plant(mqtt: u16, http: u16, office: SocketAddr) -> String {
    format!(
        "[broker]\nname = \"plant\"\n\
         [[listener]]\nprotocol = \"mqtt\"\naddress = \"127.0.0.1:{mqtt}\"\n\
         [[listener]]\nprotocol = \"http\"\naddress = \"127.0.0.1:{http}\"\n\
         [[link]]\nname = \"hq\"\nto = \"hq\"\naddress = [\"amqp://{office}\"]\nbackoff = {{ first = \"100ms\", max = \"300ms\" }}\n\
         [[topic]]\nname = \"line\"\ncontent_type = \"text/plain\"\n\
         [[subscription]]\nname = \"events\"\ntopic = \"line/+/events\"\nto = \"EVENTS@hq\"\n"
    )
}

/// Makes everything fail that can, and says so.
async fn watch(
    line: &Proxy,
    (folder, http): (&Path, u16),
    broker: &mut Process,
    until: Instant,
) -> Result<(), Box<dyn Error>> {
    let began = until - Duration::from_secs(END);
    for (second, text) in [
        (CUT, "the connection between plant and office is cut"),
        (KILL, "the broker at the plant is killed (kill -9) and restarted"),
        (UP_AGAIN, "the connection is restored"),
        (KILL_AGAIN, "the broker at the plant is killed again"),
        (END, "the machine stops publishing"),
    ] {
        sleep_until(began + Duration::from_secs(second)).await;
        say(&format!("  second {second:>2}  {text}"))?;
        match second {
            CUT => line.set(Line::Cut),
            UP_AGAIN => line.set(Line::Up),
            KILL | KILL_AGAIN => {
                broker.kill()?;
                let folder = folder.to_owned();
                let started = tokio::task::spawn_blocking(move || {
                    run_broker(&folder, http, &[]).map(Process).map_err(|error| error.to_string())
                });
                *broker = started.await??;
            }
            _ => {}
        }
    }
    Ok(())
}

/// The program at the office.
async fn read(
    network: &Network,
    jms: Option<Jms>,
    received: &RefCell<Vec<u64>>,
) -> Result<(), Box<dyn Error>> {
    if let Some(mut jms) = jms {
        while let Some(event) = jms.events.recv().await {
            received.borrow_mut().push(event.parse()?);
        }
        return Ok(());
    }
    let client = network.client("hq").await?;
    let receiver = client.receiver("EVENTS", ReceiverOptions::default()).await?;
    while let Some(delivery) = receiver.recv().await? {
        received.borrow_mut().push(number_of(&delivery)?);
        receiver.accept(delivery.number..=delivery.number)?;
    }
    Ok(())
}

fn number_of(delivery: &Delivery) -> Result<u64, Box<dyn Error>> {
    match delivery.message()?.body {
        Body::Data(parts) => Ok(std::str::from_utf8(&parts.concat())?.parse()?),
        other => Err(format!("received an unexpected message: {other:?}").into()),
    }
}

fn report(sent: u64, received: &[u64]) -> Result<(), Box<dyn Error>> {
    let [missing, doubled, late] = faults(sent, received);
    say(&format!(
        "\nThe machine published {sent} events. The office received {}: {missing} missing, {doubled} duplicated, {late} out of order.",
        received.len()
    ))?;
    if missing + doubled + late > 0 {
        Err("events were lost, duplicated or reordered".into())
    } else {
        Ok(())
    }
}
