//! Tests of the built `postroad` binary. They share one test binary, because each one is linked separately.

// A panic is how a test fails; the lint's exception does not reach helper functions.
#![allow(clippy::unwrap_used)]

mod bad_input;
mod cli;
mod compatibility;
mod embedding;
mod journal;
mod links;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use postroad_testkit::{Launcher, Process};

const BINARY: &str = env!("CARGO_BIN_EXE_postroad");

fn free_port() -> u16 {
    postroad_testkit::reserve_port().unwrap()
}

/// Starts the broker that `broker.toml` in `directory` describes, and waits until it is ready.
#[track_caller]
fn start_broker(directory: &Path, http_port: u16) -> Process {
    match Launcher::new(BINARY, directory).start(SocketAddr::from((Ipv4Addr::LOCALHOST, http_port))) {
        Ok(process) => process,
        Err(error) => panic!("{error}"),
    }
}

/// Adds a broker's log to the output of a test that is failing.
fn show_log_on_failure(directory: &Path) {
    if std::thread::panicking() {
        eprintln!(
            "log of the broker in {}:\n{}",
            directory.display(),
            Launcher::new(BINARY, directory).log_tail()
        );
    }
}
