//! `trigger-monitor`: reads an initiation queue, and starts a command for each trigger message (TRG-8).

use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use postroad_client::codec::{AmqpError, Symbol, Value};
use postroad_client::{Client, Credit, Delivery, Error, NodeKind, ReceiverOptions};
use postroad_model::name::shorten;
use postroad_model::trigger;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connect::ConnectArgs;
use super::failure::Failure;
use super::trigger_commands::Commands;

const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The initiation queue, and the commands that may be started.
#[derive(Debug, Args)]
pub(crate) struct TriggerMonitorArgs {
    /// The initiation queue.
    queue: String,
    /// The TOML file that lists the allowed commands.
    #[arg(long, value_name = "FILE")]
    commands: PathBuf,
    /// How many commands may run at once. Further trigger messages wait in the queue.
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..))]
    max_running: u16,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl TriggerMonitorArgs {
    /// Runs until Ctrl-C or a refusal. Commands that were started keep running.
    pub(super) async fn run(self) -> Result<(), Failure> {
        let commands = Commands::read(&self.commands)?;
        let mut connected = None;
        tokio::select! {
            biased;
            interrupted = tokio::signal::ctrl_c() => interrupted?,
            result = self.monitor(&commands, &mut connected) => return result,
        }
        // The acknowledgement of a started command may not be written yet. Without it, the command would start again.
        if let Some(client) = connected {
            client.close().await?;
        }
        Ok(())
    }

    async fn monitor(&self, commands: &Commands, connected: &mut Option<Client>) -> Result<(), Failure> {
        let slots = Arc::new(Semaphore::new(self.max_running.into()));
        let mut client = self.connect.connect().await?;
        loop {
            let served = self.serve(connected.insert(client), commands, &slots).await;
            *connected = None;
            match served {
                Err(error) if is_disconnect(&error) => eprintln!("connection lost, reconnecting: {error}"),
                ended => return Ok(ended?),
            }
            client = self.reconnect().await;
        }
    }

    async fn reconnect(&self) -> Client {
        let mut reported = String::new();
        loop {
            tokio::time::sleep(RECONNECT_DELAY).await;
            match self.connect.connect().await {
                Ok(client) => return client,
                Err(failure) if failure.what() == reported => {}
                Err(failure) => {
                    failure.what().clone_into(&mut reported);
                    eprintln!("still reconnecting: {reported}");
                }
            }
        }
    }

    /// Takes one trigger message at a time, and acknowledges it once its command has started.
    async fn serve(&self, client: &Client, commands: &Commands, slots: &Arc<Semaphore>) -> Result<(), Error> {
        let options = ReceiverOptions {
            kind: Some(NodeKind::Queue),
            credit: Credit::Manual,
            ..ReceiverOptions::default()
        };
        let receiver = client.receiver(&self.queue, options).await?;
        eprintln!("waiting for trigger messages on {}", self.queue);
        while let Ok(slot) = Arc::clone(slots).acquire_owned().await {
            receiver.grant(1)?;
            let Some(delivery) = receiver.recv().await? else { break };
            let number = delivery.number..=delivery.number;
            match start(commands, &delivery) {
                Ok(child) => {
                    receiver.accept(number)?;
                    std::thread::spawn(move || wait(child, slot));
                }
                Err(why) => {
                    eprintln!("trigger message rejected: {why}");
                    receiver.reject(number, Some(AmqpError::new(Symbol::from("amqp:not-allowed"), why)))?;
                }
            }
        }
        Ok(())
    }
}

/// Whether the broker has gone away, as in a restart or a failover.
fn is_disconnect(error: &Error) -> bool {
    matches!(error, Error::Lost { .. } | Error::TimedOut { .. })
        || error.peer().is_some_and(|peer| peer.condition == "amqp:connection:forced")
}

/// Starts the command of a trigger message. The message's text reaches the command only as environment variables with fixed names,
/// and in MQTMC2 where the file asks for that.
fn start(commands: &Commands, delivery: &Delivery) -> Result<Child, String> {
    let message = delivery.message().map_err(|error| format!("decoding failed: {error}"))?;
    let properties = message.application_properties.unwrap_or_default();
    let text = |name: &str| match properties.get(name) {
        Some(Value::Int(number)) => number.to_string(),
        value => value.and_then(Value::as_str).unwrap_or_default().to_owned(),
    };
    let (process, queue) = (text(trigger::PROCESS), text(trigger::QUEUE));
    if queue.is_empty() {
        return Err(format!("missing property {}", trigger::QUEUE));
    }
    let cause = format!("process {:?} of queue {:?}", shorten(&process), shorten(&queue));
    let allowed = commands.find(&process, &queue).and_then(|it| Some((it.run.split_first()?, it)));
    let ((binary, arguments), entry) = allowed.ok_or_else(|| format!("no [[command]] matches {cause}"))?;
    let mut command = std::process::Command::new(binary);
    command.args(arguments).stdin(Stdio::null());
    command.envs(trigger::PROPERTIES.map(|name| (name.to_uppercase(), text(name))));
    if entry.mqtmc2 {
        command.arg(mqtmc2(text));
    }
    if let Some(directory) = &entry.directory {
        command.current_dir(directory);
    }
    let child = command.spawn().map_err(|error| format!("{binary} can't be started for {cause}: {error}"))?;
    eprintln!("started {binary} as pid {} for {cause}", child.id());
    Ok(child)
}

/// The fields of a trigger message as MQTMC2, which has only text fields that are padded with blanks.
fn mqtmc2(text: impl Fn(&str) -> String) -> String {
    let fields = [
        (text(trigger::QUEUE), 48),
        (text(trigger::PROCESS), 48),
        (text(trigger::DATA), 64),
        (String::new(), 4),
        (text(trigger::APPLICATION_ID), 256),
        (text(trigger::ENVIRONMENT_DATA), 128),
        (text(trigger::USER_DATA), 128),
        (text(trigger::BROKER), 48),
    ];
    fields.into_iter().fold("TMC    2".to_owned(), |all, (text, width)| {
        let text = &text[..text.floor_char_boundary(width)];
        all + text + &" ".repeat(width - text.len())
    })
}

/// Holds a slot until the command ends.
fn wait(mut child: Child, _slot: OwnedSemaphorePermit) {
    match child.wait() {
        Ok(status) => eprintln!("pid {} terminated: {status}", child.id()),
        Err(error) => eprintln!("failed to wait for pid {}: {error}", child.id()),
    }
}
