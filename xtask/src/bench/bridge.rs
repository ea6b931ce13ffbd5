//! A bridge from Postroad to Artemis, beside Artemis' own bridge to the same kind of server.

use super::Bench;
use super::links::{bridged, shown};
use super::table::Row;

/// Measures both. Without Artemis there is no line.
pub(crate) fn measure(bench: &Bench) -> Result<Option<Row>, String> {
    let Some(artemis) = bench.peers.iter().find(|peer| peer.name() == "Artemis") else { return Ok(None) };
    let mut row = Row::new("a bridge to Artemis, persistent: rate, and CPU of both brokers");
    println!("\na bridge to Artemis, persistent");
    let own = bridged(bench, &bench.postroad, artemis.as_ref())?;
    let other = bridged(bench, artemis.as_ref(), artemis.as_ref())?;
    for (name, way) in [("Postroad", own), ("Artemis", other)] {
        println!("  {name:<10} {}", shown(way));
        row.cells.insert(name, shown(way));
    }
    row.limit = "Artemis' own bridge".to_owned();
    row.of_limit = Some(own.per_second / other.per_second);
    row.goal("at least its rate".to_owned(), Some(own.per_second >= other.per_second));
    Ok(Some(row))
}
