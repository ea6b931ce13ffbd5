//! `postroad import`: configurations of other brokers as configurations of this one.

use super::failure::{Failure, Outcome};
use super::{init, print};
use clap::{Args, Subcommand};
use postroad_import::{Account, Fault, Imported, Options};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The largest file that is read, in bytes.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// Make a configuration from that of an ActiveMQ, IBM MQ or Universal Messaging broker
///
/// The configuration goes to standard output, or to --out FILE. An account of every element and command goes to standard error: what
/// it became, or why it has no counterpart.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad import activemq activemq.xml --out postroad.toml
  postroad import activemq activemq.xml --check
  dmpmqcfg -m QM1 -a | postroad import mqsc - --out postroad.toml")]
pub(crate) struct ImportCommand {
    #[command(subcommand)]
    source: Source,
}

#[derive(Debug, Subcommand)]
enum Source {
    /// Read the XML configuration of ActiveMQ Classic
    Activemq {
        #[command(flatten)]
        import: ImportArgs,
        /// A file with lines NAME=VALUE for the placeholders ${NAME}
        #[arg(long, value_name = "FILE")]
        properties: Option<PathBuf>,
    },
    /// Read the exported XML of a Universal Messaging realm: its channels and queues
    Um {
        #[command(flatten)]
        import: ImportArgs,
    },
    /// Read a script of IBM MQ, such as dmpmqcfg writes
    Mqsc {
        #[command(flatten)]
        import: ImportArgs,
    },
}

#[derive(Debug, Args)]
struct ImportArgs {
    /// The file; - for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Where to write the configuration
    #[arg(long, value_name = "FILE", conflicts_with = "check")]
    out: Option<PathBuf>,
    /// Overwrite a file that is there
    #[arg(long, requires = "out")]
    force: bool,
    /// The broker's name, if the file does not say it or another one is wanted
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Print the account only
    #[arg(long)]
    check: bool,
    /// Print the account as JSON, for programs
    #[arg(long, requires = "check")]
    json: bool,
}

impl ImportCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        match self.source {
            Source::Activemq { import, properties } => {
                let properties = properties.as_deref().map(read).transpose()?;
                import.run(&pairs(&properties.unwrap_or_default()), postroad_import::activemq)
            }
            Source::Um { import } => import.run(&BTreeMap::new(), postroad_import::um),
            Source::Mqsc { import } => import.run(&BTreeMap::new(), postroad_import::mqsc),
        }
    }
}

impl ImportArgs {
    fn run(
        self,
        properties: &BTreeMap<String, String>,
        import: fn(&str, &Options) -> Result<Imported, Fault>,
    ) -> Outcome {
        if let Some(name) = &self.name {
            postroad_model::name::check_broker_name(name)
                .map_err(|refusal| Failure::usage(refusal.message))?;
        }
        let options = Options { broker_name: self.name, properties: properties.clone() };
        let imported = import(&read(&self.file)?, &options);
        let Imported { config, account } =
            imported.map_err(|fault| Failure::failed(format!("{}, {fault}", self.file.display())))?;
        if self.json {
            return print::json(&serde_json::to_value(&account.entries).unwrap_or_default());
        }
        if self.check {
            return lines(&account).into_iter().try_for_each(|line| print::line(&line));
        }
        for line in lines(&account) {
            eprintln!("{line}");
        }
        match &self.out {
            None => print::line(config.trim_end())?,
            // The file may hold passwords.
            Some(file) => init::write(file, &config, self.force, 0o600)?,
        }
        check(&config, self.out.as_deref())
    }
}

/// The account as people read it.
fn lines(account: &Account) -> Vec<String> {
    let entries = account.entries.iter().map(|entry| print::harmless(&entry.to_string()));
    entries.chain([account.summary()]).collect()
}

/// Judges the result as `postroad check` does.
fn check(config: &str, file: Option<&Path>) -> Outcome {
    let name = file.map_or_else(|| "the result".to_owned(), |file| file.display().to_string());
    let (_, report) = postroad_config::parse(&name, config, &postroad_config::Options::default());
    if report.has_errors() {
        eprintln!("{report}");
        return Err(Failure::failed(format!("{name} needs corrections before a broker can start with it")));
    }
    if let (Some(_), warnings @ 1..) = (file, report.diagnostics.len()) {
        eprintln!("{name} written, {warnings} warnings: see 'postroad check {name}'");
    }
    Ok(())
}

/// Reads the lines `NAME=VALUE` of a file of properties.
fn pairs(text: &str) -> BTreeMap<String, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '!']));
    let pair = |line: &str| {
        line.split_once('=').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
    };
    lines.filter_map(pair).collect()
}

fn read(file: &Path) -> Outcome<String> {
    let mut bytes = Vec::new();
    let result = if file.as_os_str() == "-" {
        std::io::stdin().lock().take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)
    } else {
        std::fs::File::open(file).and_then(|opened| opened.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
    };
    let file = file.display();
    result.map_err(|error| Failure::failed(format!("{file} can't be read: {error}")))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(Failure::failed(format!("{file} is larger than {MAX_FILE_BYTES} bytes")));
    }
    String::from_utf8(bytes).map_err(|error| {
        let valid = error.as_bytes().get(..error.utf8_error().valid_up_to()).unwrap_or_default();
        let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
        Failure::failed(format!("{file}, line {line}: this is no UTF-8")).with_advice("convert it with iconv")
    })
}

#[cfg(test)]
mod tests {
    use super::pairs;

    #[test]
    fn properties_are_lines_with_a_name_and_a_value() {
        let read = pairs("# a = b\n! c = d\n\nhost = b1\r\nurl=a=b\nnothing\n");
        let expected =
            [("host", "b1"), ("url", "a=b")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(read.into_iter().collect::<Vec<_>>(), expected);
    }
}
