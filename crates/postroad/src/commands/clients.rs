//! The commands of clients: they talk AMQP 1.0 to any broker, ours or not.

mod bench;
mod browse;
mod connect;
mod export_network;
mod failure;
mod import;
mod json_body;
mod json_line;
mod json_value;
pub(super) mod lost;
mod mqsc;
pub(super) mod parse;
mod receive;
mod request;
mod send;
mod show;
pub(crate) mod transfer;
mod trigger_commands;
mod trigger_monitor;

pub(super) use connect::check_same_broker;
pub(super) use import::ImportArgs;

use std::future::Future;
use std::process::ExitCode;

use clap::Subcommand;
use postroad_client::NodeKind;

use failure::{Failure, failed};

/// Commands that are clients of a broker.
#[derive(Debug, Subcommand)]
pub(crate) enum ClientCommand {
    /// Send messages to an address, and report the broker's response
    ///
    /// Examples:
    ///   postroad send orders 'hello'
    ///   postroad send orders --count 1000 --size 1024 --rate 200
    ///   echo 'from a pipe' | postroad send orders - --property region=EU
    #[command(verbatim_doc_comment)]
    Send(send::SendArgs),
    /// Receive messages from an address, print and acknowledge them
    ///
    /// Examples:
    ///   postroad receive orders --count 1
    ///   postroad receive orders --timeout 5s --json
    ///   postroad receive prices --durable mine --client-id desk-7 --selector "region = 'EU'"
    #[command(verbatim_doc_comment)]
    Receive(receive::ReceiveArgs),
    /// Send a request with a temporary reply queue, and print the reply
    ///
    /// Example:
    ///   postroad request quotes '{"symbol": "ACME"}' --timeout 5s
    #[command(verbatim_doc_comment)]
    Request(request::RequestArgs),
    /// Print the messages of a queue or channel without consuming them
    ///
    /// Example:
    ///   postroad browse orders --count 20
    #[command(verbatim_doc_comment)]
    Browse(browse::BrowseArgs),
    /// Publish messages to a topic
    ///
    /// Example:
    ///   postroad publish prices/eu '42' --property currency=EUR
    #[command(verbatim_doc_comment)]
    Publish(send::SendArgs),
    /// Subscribe to a topic, and print its messages
    ///
    /// A subscriber gets new messages, and a durable subscription also its backlog.
    ///
    /// Example:
    ///   postroad subscribe prices/eu --durable mine --client-id desk-7
    #[command(verbatim_doc_comment)]
    Subscribe(receive::ReceiveArgs),
    /// Start a command for each trigger message on an initiation queue
    ///
    /// Only commands that the file lists are started, with the file's arguments and without a shell.
    /// They get the trigger message's fields as environment variables, such as POSTROAD_TRIGGER_QUEUE.
    ///
    /// Example:
    ///   postroad trigger-monitor INIT --commands triggers.toml
    #[command(verbatim_doc_comment)]
    TriggerMonitor(trigger_monitor::TriggerMonitorArgs),
    /// Run MQSC commands of IBM MQ against a running broker
    ///
    /// DISPLAY, DEFINE, ALTER, DELETE and CLEAR work for queues, topics and subscriptions, and DISPLAY CHSTATUS shows links.
    /// A failed command does not stop the script, and makes the exit code 1.
    ///
    /// Examples:
    ///   postroad mqsc queues.mqsc
    ///   echo 'DISPLAY QLOCAL(*) CURDEPTH' | postroad mqsc
    #[command(verbatim_doc_comment)]
    Mqsc(mqsc::MqscArgs),
    /// Run a load test, and measure throughput, latency and the broker's CPU time
    ///
    /// With --rate, latency is measured from the time at which each message was due, which avoids coordinated omission. Without
    /// --rate, each producer keeps its window full. Another application's message on the queue ends the run.
    ///
    /// Examples:
    ///   postroad bench --producers 2 --consumers 2 --duration 10s
    ///   postroad bench --rate 20000 --non-persistent --pid "$(pidof postroad)"
    #[command(verbatim_doc_comment)]
    Bench(bench::BenchArgs),
}

impl ClientCommand {
    /// Runs the command. Exit codes: 0 done, 1 refused or failed, 2 bad usage, 3 could not reach the broker.
    pub(crate) fn run(self) -> ExitCode {
        let result = match self {
            Self::Send(args) => block_on(args.run(None)),
            Self::Publish(args) => block_on(args.run(Some(NodeKind::Topic))),
            Self::Receive(args) => block_on(args.run(None)),
            Self::Subscribe(args) => block_on(args.run(Some(NodeKind::Topic))),
            Self::Request(args) => block_on(args.run()),
            Self::Browse(args) => block_on(args.run()),
            Self::TriggerMonitor(args) => block_on(args.run()),
            Self::Mqsc(args) => args.run(),
            Self::Bench(args) => args.run(),
        };
        match result {
            Ok(()) => ExitCode::SUCCESS,
            Err(failure) => failure.report(),
        }
    }
}

/// Runs a command. Its input and output can block this thread, so a second one serves the connection and its heartbeats.
fn block_on(command: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = runtime()?;
    std::thread::scope(|scope| {
        let (_running, ended) = tokio::sync::oneshot::channel::<()>();
        scope.spawn(|| runtime.block_on(ended));
        runtime.handle().block_on(command)
    })
}

fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| failed(format!("failed to start the async runtime: {error}"), "try again"))
}
