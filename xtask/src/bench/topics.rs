//! The cost of many subscriptions with wildcards, and of rights, for the messages of a topic. Postroad alone.

use super::load::{self, Load};
use super::servers::Server;
use super::table::{Row, count, size};
use super::{Bench, Role};

const ROOM: &str = "[limits]\nclient_memory = \"2GiB\"\n";
/// The user of the load program, and its password.
const USER: &str = "load";
const RIGHTS: &str = r#"
[security]
mode = "secure"
[[user]]
name = "load"
password = "load"
groups = ["programs"]
[[authority]]
topic = "news"
who = "group:programs"
allow = ["send", "receive"]
"#;

/// Measures both.
pub(crate) fn measure(bench: &Bench) -> Result<Vec<Row>, String> {
    let many: u32 = if bench.quick { 1_000 } else { 100_000 };
    let plain = run(bench, ("", None), "")?;
    let crowded = run(bench, (ROOM, None), &format!("--subscriptions {many} --wildcards"))?;
    let guarded = run(bench, (RIGHTS, Some(USER)), "")?;
    let rate = |load: &Load| load.number("/received_per_second").unwrap_or(f64::NAN);
    let row = |what: &str, load: Load| {
        let mut row = Row::new(what);
        let memory = size(load.number("/broker_memory/attached").unwrap_or(f64::NAN));
        row.limit = format!("without: {}/s", count(rate(&plain)));
        row.of_limit = Some(rate(&load) / rate(&plain));
        row.cells.insert(bench.postroad.name(), format!("{}/s, {memory}", count(rate(&load))));
        row.reports.insert(bench.postroad.name(), load.report);
        row
    };
    Ok(vec![
        row(&format!("a topic beside {} durable subscriptions with wildcards", count(many.into())), crowded),
        row("a topic whose users need rights", guarded),
    ])
}

fn run(bench: &Bench, (tables, login): (&str, Option<&'static str>), more: &str) -> Result<Load, String> {
    let (warmup, duration) = bench.times(Role::Postroad);
    let times = format!("--warmup {}s --duration {}s", warmup.as_secs(), duration.as_secs());
    let options: Vec<String> =
        format!("--topic --non-persistent {times} {more}").split_whitespace().map(str::to_owned).collect();
    let folder = bench.folder(&bench.postroad)?;
    let mut running = bench.postroad.start_with(&folder, "bench", tables, &[])?;
    running.login = login;
    let load = load::run(&bench.programs, &running, &running.topic, &options, warmup + duration);
    running.kill();
    bench.remove(&folder)?;
    load
}
