//! Whole sources, judged as the broker judges its configuration.

mod activemq;
mod arbitrary;
mod meaning;
mod mqsc;
mod mqsc_users;
mod um;
mod values;

use crate::{Fate, Fault, Imported, Options};
use postroad_config::Config;

/// The configuration in the text. Errors in it fail the test.
fn checked(imported: &Imported) -> Config {
    let options = postroad_config::Options { broker_name: "host".into(), ..Default::default() };
    let (config, report) = postroad_config::parse("imported.toml", &imported.config, &options);
    config.unwrap_or_else(|| panic!("{report}\n{}", imported.config))
}

/// The tables of the configuration, without comments.
fn tables(imported: &Imported) -> String {
    checked(imported);
    let lines = imported.config.lines().filter(|line| !line.starts_with('#'));
    lines.skip_while(|line| line.is_empty()).collect::<Vec<_>>().join("\n")
}

/// The entries with one fate.
fn entries(imported: &Imported, fate: Fate) -> Vec<String> {
    imported.account.of(fate).map(ToString::to_string).collect()
}

fn options() -> Options {
    Options::default()
}

fn fault(result: Result<Imported, Fault>) -> (usize, String) {
    let fault = result.expect_err("the source is broken");
    (fault.line, fault.message)
}
