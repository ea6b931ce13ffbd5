//! Messages that nobody confirms, beside NATS core.

use std::process::Command;

use super::cluster::{Cost, PATIENCE};
use super::process::{Process, free_port};
use super::table::Row;
use super::{Bench, load};
use crate::run;

/// Measures both brokers; nothing where there is no `nats-server`.
pub(crate) fn measure(bench: &Bench) -> Result<Option<Row>, String> {
    let Ok(version) = run::output(Command::new("nats-server").arg("--version")) else {
        println!("\nNATS core is left out: put nats-server on the PATH");
        return Ok(None);
    };
    let messages = bench.linked_messages() * 6;
    let ours = bench.with(&bench.postroad, |broker| {
        Cost::of(&[broker.pid], messages, |messages| {
            let options = ["--non-persistent", "--presettled", "--ahead", "20000", "--messages", &messages]
                .map(str::to_owned);
            load::run(&bench.programs, broker, &broker.queue, &options, PATIENCE)?
                .complaint
                .map_or(Ok(()), Err)
        })
    })??;
    let program = std::path::absolute(bench.data.join("nats-load")).map_err(|e| e.to_string())?;
    let source = bench.programs.settings.join("jetstream").join("core");
    run::must(Command::new("go").args(["build", "-buildvcs=false", "-o"]).arg(&program).current_dir(source))?;
    let port = free_port()?.to_string();
    let server = Process::start(
        "nats",
        Command::new("nats-server").args(["-a", "127.0.0.1", "-p", &port]),
        &bench.data,
    )?;
    let theirs = Cost::of(&[server.id()], messages, |messages| {
        let arguments = [messages, format!("127.0.0.1:{port}")];
        Process::start("nats-load", Command::new(&program).args(arguments), &bench.data)?.wait(PATIENCE)
    })?;
    let mut row = Row::new("non-persistent, settled, beside NATS core");
    row.limit = format!("{}: {}", version.trim(), theirs.shown());
    row.cells.insert("Postroad", ours.shown());
    row.of_best_peer = Some(ours.per_second / theirs.per_second);
    Ok(Some(row))
}
