//! The engine's time for watching 10,000 stores: the table of statistics, and a console that asks as fast as it can.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use super::table::Row;
use super::{Bench, Role};

const STORES: usize = 10_000;
/// The requests of the console's pages Network, Broker and Queues.
const PAGES: [&str; 3] = ["network", "overview", "stores?sort=-waits&limit=100"];

/// Measures it.
pub(crate) fn measure(bench: &Bench) -> Result<Row, String> {
    let what = "watching 10,000 queues with a message each: share of the engine's time";
    println!("\n{what}");
    let server = bench.server(Role::Postroad);
    let share = bench.with(server, |running| {
        let port = running.http.ok_or("the broker has no address for operators")?;
        for number in 0..STORES {
            ask(port, &format!("PUT /api/v1/queues/q{number}"), "{}")?;
            ask(port, "POST /api/v1/messages", &format!(r#"{{"to": "q{number}", "body": "x"}}"#))?;
        }
        // The figure includes one scrape of the metrics.
        let (before, began) = (engine_seconds(port)?, Instant::now());
        while began.elapsed() < 3 * bench.times(Role::Postroad).1 {
            PAGES.iter().try_for_each(|page| ask(port, &format!("GET /api/v1/{page}"), "").map(drop))?;
        }
        Ok((engine_seconds(port)? - before) / began.elapsed().as_secs_f64())
    })?;
    let mut row = Row::new(what);
    row.goal("1 % at most", share.as_ref().ok().map(|&share| share <= 0.01));
    let cell =
        share.map_or_else(|error| format!("can't: {error}"), |share| format!("{:.2} %", share * 100.0));
    println!("  {:<10} {cell}", server.name());
    row.cells.insert(server.name(), cell);
    Ok(row)
}

/// All the time that the engine has worked.
fn engine_seconds(port: u16) -> Result<f64, String> {
    let page = ask(port, "GET /metrics", "")?;
    let sum = |part: &str| {
        let name = format!("postroad_engine_{part}_seconds_sum ");
        page.lines()
            .find_map(|line| line.strip_prefix(&name)?.parse::<f64>().ok())
            .ok_or(format!("no {name}"))
    };
    Ok(sum("turn")? + sum("request")?)
}

fn ask(port: u16, line: &str, body: &str) -> Result<String, String> {
    let mut answer = String::new();
    let asked = TcpStream::connect(("127.0.0.1", port)).and_then(|mut stream| {
        stream.write_all(
            format!("{line} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes(),
        )?;
        stream.read_to_string(&mut answer)
    });
    asked.map_err(|error| format!("{line}: {error}"))?;
    if answer.starts_with("HTTP/1.0 2") { Ok(answer) } else { Err(format!("{line}: {answer}")) }
}
