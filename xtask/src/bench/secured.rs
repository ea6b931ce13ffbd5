//! The production set-up: three members with users, and TLS for clients and among themselves. Beside a plain single broker,
//! RabbitMQ and JetStream.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::process::free_port;
use super::servers::{Postroad, Running};
use super::single::{CONFIRM, LATENCY};
use super::table::{Figure, RATE_AND_CPU, micros};
use super::turns::Contestant;
use super::{Bench, Piece, cluster, load, pause, peers, single};
use crate::run;

pub(super) const PIECE: Piece = Piece {
    id: "secured",
    published: &["secured-rate", "secured-confirm", "secured-window", "secured-latency"],
    further: &["secured-pause"],
    measure,
};

/// The user's name and password.
pub(super) const LOGIN: &str = "benchmark";
/// The same as an HTTP header.
pub(super) const AUTHORIZATION: &str = "authorization: Basic YmVuY2htYXJrOmJlbmNobWFyaw==\r\n";

const SLOWEST_CONFIRM: &[Figure] =
    &[Figure::new(load::CONFIRM_P99, "99th percentile of the time to confirm", micros)];

/// Each row's id and text, the options of its load programs, and its figures.
const ROWS: [(&str, &str, &str, &[Figure]); 5] = [
    ("secured-rate", "pipelined", "", RATE_AND_CPU),
    ("secured-confirm", "one at a time", "--window 1", CONFIRM),
    ("secured-window", "16 unconfirmed", "--window 16", SLOWEST_CONFIRM),
    ("secured-latency", "1,000 per second", "--rate 1000", LATENCY),
    ("secured-latency", "5,000 per second", "--rate 5000", LATENCY),
];

fn measure(bench: &Bench) -> Result<(), String> {
    run::output(Command::new(&bench.programs.postroad).arg("init").arg(bench.data.join("unused.toml")))?;
    let tls = bench.data.join("tls");
    if ROWS.iter().any(|row| bench.wants(row.0)) {
        measure_loads(bench, &tls)?;
    }
    if bench.wants("secured-pause") {
        pause::measure(bench, &tls)?;
    }
    Ok(())
}

fn measure_loads(bench: &Bench, tls: &Path) -> Result<(), String> {
    let alone = bench.start(bench.postroad())?;
    let mut sites = bench.sites(|build, site| {
        for member in Member::three(tls)? {
            site.start(|folder| member.start(build, folder))?;
        }
        cluster::await_members(site, |member| member["role"] != "copy")
    })?;
    sites.extend(
        bench.compare.then(|| peers::rabbitmq(bench.workspace)?.cluster(bench, Some(tls))).transpose()?,
    );
    let jetstream =
        bench.compare.then(|| super::jetstream::JetStream::start(bench, Some(tls))).transpose()?;
    for (_, what, options, figures) in ROWS.into_iter().filter(|row| bench.wants(row.0)) {
        let mut contestants =
            vec![single::contestant(bench, &format!("{what}, one plain broker"), &alone, options)];
        for (member, place) in ["at the leader", "through a follower"].into_iter().enumerate() {
            let row = format!("{what}, {place}");
            contestants.extend(sites.iter().map(|site| {
                let broker = &site.brokers[member];
                Contestant::new((&row, &site.column), &site.brokers, move |turn| {
                    load::turn(bench.programs, broker, &broker.queue, options, turn)
                })
            }));
            contestants.extend(
                jetstream.iter().map(|it| it.contestant(&row, format!("{options} --member {member}"))),
            );
        }
        let contest = bench.contest(contestants, figures)?;
        let mut table = bench.table.borrow_mut();
        table.add_multiples(&contest, figures[0].key, "against one plain broker");
        table.add_multiples(&contest[1..], figures[0].key, "against the leader");
    }
    Ok(())
}

/// The settings with which a member starts, and starts again.
pub(super) struct Member {
    /// The port at which the other members reach it.
    pub(super) https: u16,
    pub(super) tables: String,
    client_port: u16,
    options: Vec<String>,
    ca: PathBuf,
}

impl Member {
    /// Three members with the certificates in the directory `tls`. The others join the first.
    pub(super) fn three(tls: &Path) -> Result<Vec<Self>, String> {
        let ports = [free_port()?, free_port()?, free_port()?];
        let join = ["--join".to_owned(), format!("https://{LOGIN}:{LOGIN}@127.0.0.1:{}", ports[0])];
        let member = |https| {
            let (client_port, files) = (free_port()?, tls.display());
            let tables = format!(
                "[tls]\ncertificate = '{files}/broker.pem'\nkey = '{files}/broker.key'\nca = '{files}/ca.pem'\n\
                 [[listener]]\nprotocol = 'http'\naddress = '127.0.0.1:{https}'\ntls = true\n\
                 [[listener]]\nprotocol = 'amqp'\naddress = '127.0.0.1:{client_port}'\ntls = true\n\
                 [[user]]\nname = '{LOGIN}'\ngroups = ['admin']\npassword = '{LOGIN}'\n"
            );
            let options = if https == ports[0] { Vec::new() } else { join.to_vec() };
            Ok(Self { https, tables, client_port, options, ca: tls.join("ca.pem") })
        };
        ports.into_iter().map(member).collect()
    }

    pub(super) fn start(&self, build: &Postroad, folder: &Path) -> Result<Running, String> {
        let member = build.start_with(folder, "bench", &self.tables, &self.options)?;
        Ok(Running { client_port: self.client_port, login: Some(LOGIN), ca: Some(self.ca.clone()), ..member })
    }
}
