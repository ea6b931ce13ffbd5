//! The `postroad` program: the broker, and everything to look after one from a terminal.
//!
//! This crate knows the words of the command line, and how answers look to people (tables) and programs (`--json`).
//! It must never know how a broker works. `serve` hands over to `postroad-server`; operators' commands use the REST
//! interface and nothing else, but for `audit`, `journal`, `restore`, `recover`, `site lost` and `upgrade check`, which open data directories; clients'
//! commands speak AMQP like any client.

mod cli;
mod commands;
mod help;

use indexmap as _;
use postroad_allocator as _;
use std::process::ExitCode;

fn main() -> ExitCode {
    cli::Cli::read().run()
}
