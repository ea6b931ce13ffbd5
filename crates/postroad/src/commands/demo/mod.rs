//! `postroad demo`: real brokers in this process or beside it, with real clients over them. Every figure comes from those.

mod cluster;
mod factory;
mod joins;
mod machine;
mod members;
mod mesh;
mod network;
mod programs;
mod shop;
mod sites;
mod streams;

use std::error::Error;
use std::io::Write;

/// The demonstrations.
#[derive(Clone, Copy, Debug, clap::Subcommand)]
pub(crate) enum Demo {
    /// Ten channels joined in a row; the first join lets an event cross five more stores
    Joins,
    /// Two brokers with a link that is cut while messages cross it: none is lost, none comes twice
    Sites,
    /// A program that only knows queues and one that knows topics exchange results over a stream, whatever its topic string
    Streams,
    /// Six brokers: messages take the shortest way to the consumer, and other ways when that is full or cut
    Mesh {
        /// Keep six brokers at work, to look at their console and to cut a link by hand
        #[arg(long)]
        console: bool,
    },
    /// A machine that speaks MQTT, an office at another site, and a broker and a line that fail between them
    Factory,
    /// One broker on three members, whose leader is killed again and again while clients send and receive
    Cluster,
}

impl Demo {
    /// Runs the demonstration and prints what happened.
    ///
    /// # Errors
    /// If a broker can't start on free ports, or something else happened than should.
    pub(crate) fn run(self) -> Result<(), Box<dyn Error>> {
        match self {
            Self::Joins => joins::run(),
            Self::Sites => sites::run(),
            Self::Streams => streams::run(),
            Self::Mesh { console: false } => mesh::run(),
            Self::Mesh { console: true } => shop::run(),
            Self::Factory => factory::run(),
            Self::Cluster => cluster::run(),
        }
    }
}

/// Prints a line.
fn say(text: &str) -> std::io::Result<()> {
    writeln!(std::io::stdout().lock(), "{text}")
}
