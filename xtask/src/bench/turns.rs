//! Two builds of Postroad in turns, under the same load program: has a change made a line slower?

use std::path::Path;
use std::time::Duration;

use super::Bench;
use super::lines::Line;
use super::servers::{Postroad, Programs};

/// This build must be at least so fast beside the other. Runs of one build differ by about that much.
const LEAST: f64 = 0.9;

/// Measures each line at both builds, and prints the median runs; whether no line has become slower.
pub(crate) fn compare<'a>(
    bench: &Bench,
    other: &Path,
    lines: impl Iterator<Item = &'a Line>,
) -> Result<bool, String> {
    let other = Postroad { programs: Programs { postroad: other.to_owned(), ..bench.programs.clone() } };
    let times = (Duration::from_secs(1), Duration::from_secs(if bench.quick { 1 } else { 5 }));
    let mut passes = true;
    println!("\n| line | other build | this build | times as fast |\n| --- | --- | --- | --- |");
    for line in lines {
        let mut runs = [Vec::new(), Vec::new()];
        // Five rounds, and neither build is always the first.
        for build in [0, 1, 1, 0, 0, 1, 1, 0, 0, 1] {
            let load = line.load(bench, [&other, &bench.postroad][build], times)??;
            let speed = line.speed(&load).filter(|_| load.complaint.is_none());
            runs[build]
                .push((speed.ok_or_else(|| format!("{}: {}", line.id, line.cell(&load)))?, line.cell(&load)));
        }
        let [before, now] = runs.map(|mut runs| {
            runs.sort_by(|one, next| one.0.total_cmp(&next.0));
            runs.swap_remove(runs.len() / 2)
        });
        let ratio = now.0 / before.0;
        let verdict = if ratio < LEAST { " SLOWER" } else { "" };
        println!("| {} | {} | {} | {ratio:.2}{verdict} |", line.what, before.1, now.1);
        passes &= ratio >= LEAST;
    }
    Ok(passes)
}
