//! `postroad import`: configurations of other brokers as configurations of this one.

use super::failure::{Failure, Outcome};
use super::{init, print};
use clap::{Args, Subcommand};
use postroad_import::{Account, Beside, Fault, Imported, Member, Options};

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

/// Convert the configuration of an ActiveMQ, IBM MQ or Universal Messaging broker
///
/// The configuration goes to standard output, or to --out FILE. An import report goes to standard error: it says what each
/// element or command became, or why it has no counterpart.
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
    /// Read the XML configuration of ActiveMQ Classic, with jetty.xml and login.config beside it, and the properties files that they name
    Activemq {
        #[command(flatten)]
        import: ImportArgs,
        /// A file with lines NAME=VALUE for the placeholders ${NAME}
        #[arg(long, value_name = "FILE")]
        properties: Option<PathBuf>,
        /// The product that its network connectors connect to. Links to ActiveMQ keep working after that broker is replaced
        #[arg(long, value_name = "MAKE", value_parser = ["postroad", "activemq"], default_value = "postroad")]
        neighbours: String,
    },
    /// Read the exported XML of a Universal Messaging realm: its stores, durable subscriptions, ACLs, interfaces and JNDI names
    Um {
        #[command(flatten)]
        import: ImportArgs,
        /// Where to write the realm's JNDI names, as a jndi.properties for Qpid JMS
        #[arg(long, value_name = "FILE", conflicts_with = "check")]
        jndi: Option<PathBuf>,
    },
    /// Read a script of IBM MQ, such as dmpmqcfg writes
    Mqsc {
        #[command(flatten)]
        import: ImportArgs,
        /// A queue manager that has this one as its PARENT. The links to it carry publications. Repeat it for each child
        #[arg(long = "child", value_name = "NAME")]
        children: Vec<String>,
        /// The script of a member of its clusters, as FILE or NAME=FILE. Repeat it for all members, and import each with the same list
        #[arg(long = "member", value_name = "[NAME=]FILE")]
        members: Vec<String>,
        /// The name of its uniform cluster, and the value of +AUTOCL+. Messages then move to the members that have consumers
        #[arg(long, value_name = "CLUSTER", requires = "members")]
        uniform: Option<String>,
        /// The value of an insert +NAME+, as in the Variables stanza of qm.ini, for all members or for one. Repeat it for each
        #[arg(long = "variable", value_name = "[MEMBER:]NAME=VALUE", value_parser = variable)]
        variables: Vec<(String, String)>,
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
    /// Overwrite an existing file
    #[arg(long, requires = "out")]
    force: bool,
    /// The broker's name, if the file has none or you want another
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Print only the import report
    #[arg(long)]
    check: bool,
    /// Print the import report as JSON
    #[arg(long, requires = "check")]
    json: bool,
    /// Where to write the JNDI names.
    #[arg(skip)]
    jndi: Option<PathBuf>,
    /// Whether repeated entries of the report share a line.
    #[arg(skip)]
    is_grouped: bool,
}

impl ImportCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        match self.source {
            Source::Activemq { import, properties, neighbours } => {
                let properties = properties.map(|file| read(&file, postroad_text::properties)).transpose()?;
                let properties = properties.unwrap_or_default();
                let options = Options {
                    beside: beside(&import.file, &properties).unwrap_or_else(|error| {
                        eprintln!(
                            "warning: skipping the other files in the configuration directory: {error}"
                        );
                        Beside::default()
                    }),
                    properties,
                    has_activemq_neighbours: neighbours == "activemq",
                    ..Options::default()
                };
                import.run(options, "ActiveMQ Classic", postroad_import::activemq)
            }
            Source::Um { import, jndi } => ImportArgs { jndi, is_grouped: true, ..import }.run(
                Options::default(),
                "Universal Messaging",
                postroad_import::um,
            ),
            Source::Mqsc { import, children, members, uniform, variables } => {
                let variables = variables.into_iter().collect();
                let members = members.iter().map(String::as_str).map(member).collect::<Outcome<_>>()?;
                import.run(
                    Options { children, members, uniform_cluster: uniform, variables, ..Options::default() },
                    "IBM MQ script",
                    postroad_import::mqsc,
                )
            }
        }
    }
}

impl ImportArgs {
    fn run(
        self,
        options: Options,
        product: &str,
        import: fn(&str, &Options) -> Result<Imported, Fault>,
    ) -> Outcome {
        if let Some(name) = &self.name {
            postroad_model::name::check_broker_name(name)
                .map_err(|refusal| Failure::usage(refusal.message))?;
        }
        let options = Options { broker_name: self.name, ..options };
        let text = read(&self.file, postroad_text::text)?;
        let Imported { config, account, jndi } = import(&text, &options).map_err(|fault| {
            let failure = Failure::failed(format!("{}, {fault}", self.file.display()));
            postroad_text::product(&text, product).into_iter().fold(failure, Failure::with_advice)
        })?;
        drop(text);
        if self.json {
            return print::json(&serde_json::to_value(&account.entries).unwrap_or_default());
        }
        if self.check {
            return lines(&account, self.is_grouped).try_for_each(|line| print::line(&line));
        }
        let mut errors = BufWriter::new(io::stderr());
        lines(&account, self.is_grouped).try_for_each(|line| writeln!(errors, "{line}"))?;
        errors.flush()?;
        drop(account);
        if self.jndi.is_some() && jndi.is_none() {
            let advice = "export the channel /naming/defaultContext with its events, or omit --jndi";
            return Err(Failure::failed(format!("{} contains no JNDI names", self.file.display()))
                .with_advice(advice));
        }
        match &self.out {
            None => print::line(config.trim_end())?,
            // The file may hold passwords.
            Some(file) => init::write(file, &config, self.force, 0o600)?,
        }
        if let Some((file, text)) = self.jndi.zip(jndi) {
            init::write(&file, &text, self.force, 0o644)?;
        }
        check(&config, self.out.as_deref())
    }
}

/// Reads the console's configuration and the users from the directory of an ActiveMQ configuration.
fn beside(file: &Path, given: &std::collections::BTreeMap<String, String>) -> io::Result<Beside> {
    let bytes = |name: &str| {
        let path = Some(file.with_file_name(name)).filter(|path| file.is_file() && path.is_file());
        let read = path.map(|path| postroad_text::file(&path)).transpose();
        read.map_err(|error| io::Error::other(format!("{name} can't be read: {error}")))
    };
    let text = |name| {
        let read = bytes(name)?.map(postroad_text::text).transpose();
        read.map_err(|error| io::Error::other(format!("{name} can't be read: {error}")))
    };
    let mut beside =
        Beside { jetty: text("jetty.xml")?, login_config: text("login.config")?, ..Beside::default() };
    // The import itself reports a configuration that it can't read.
    let configuration = if file.is_file() { read(file, postroad_text::text).ok() } else { None };
    for name in beside.property_files(&configuration.unwrap_or_default(), given) {
        match bytes(&name).and_then(|read| read.map(postroad_text::properties).transpose()) {
            Ok(entries) => beside.properties.extend(entries.map(|entries| (name, entries))),
            Err(error) => eprintln!("warning: skipping {}", print::harmless(&format!("{name}: {error}"))),
        }
    }
    Ok(beside)
}

fn member(argument: &str) -> Outcome<Member> {
    let (name, file) =
        argument.split_once('=').map_or((None, argument), |(name, file)| (Some(name.to_owned()), file));
    Ok(Member { name, script: read(Path::new(file), postroad_text::text)? })
}

fn variable(argument: &str) -> Result<(String, String), &'static str> {
    let (name, value) = argument.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The account as people read it.
fn lines(account: &Account, is_grouped: bool) -> impl Iterator<Item = String> {
    let (groups, singles) =
        if is_grouped { (account.grouped(), &[][..]) } else { (Vec::new(), &account.entries[..]) };
    let entries = groups.into_iter().chain(singles.iter().map(ToString::to_string));
    entries.map(|entry| print::harmless(&entry)).chain([account.summary()])
}

/// Judges the result as `postroad check` does.
fn check(config: &str, file: Option<&Path>) -> Outcome {
    let name = file.map_or_else(|| "the result".to_owned(), |file| file.display().to_string());
    let (_, report) = postroad_config::parse(&name, config, &postroad_config::Options::default());
    if report.has_errors() {
        eprintln!("{report}");
        return Err(Failure::failed(format!("{name} must be corrected before a broker can start with it")));
    }
    if let (Some(_), warnings @ 1..) = (file, report.diagnostics.len()) {
        eprintln!("{name} written, {warnings} warnings: see 'postroad check {name}'");
    }
    Ok(())
}

fn read<T>(file: &Path, decode: fn(Vec<u8>) -> io::Result<T>) -> Outcome<T> {
    let read = postroad_text::input(file).and_then(decode);
    read.map_err(|error| Failure::failed(format!("{} can't be read: {error}", file.display())))
}
