//! The command line as a whole: which commands there are, and what they have in common.

use crate::commands::clients::ClientCommand;
use crate::commands::demo::Demo;
use crate::commands::failure::{Failure, Outcome};
use crate::commands::flags;
use crate::commands::manual::ManualCommand;
use crate::commands::operators::OperatorCommand;
use crate::commands::print;
use crate::help;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;
use postroad_config::{Config, Listener, LogFormat, LogSettings, Options, Preset};
use postroad_server::{Compatibility, EngineThread, ServeOptions};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Columns of help texts at most.
const WIDTH: usize = 110;

const ABOUT: &str = "Postroad, a federated message broker";

const AFTER_HELP: &str = "\
Environment:
  POSTROAD_URL       Broker URL: http://HOST[:8161] for all commands, or
                     amqp://HOST[:5672] for messaging commands. For TLS,
                     use https:// or amqps://.
  POSTROAD_CA        CA certificates (PEM) used to verify the broker.
                     Defaults to the system trust store.
  POSTROAD_USER      User name, if the broker requires authentication.
  POSTROAD_PASSWORD  Password of that user.
  POSTROAD_TLS_CERT  Client certificate (PEM), used instead of a password.
  POSTROAD_TLS_KEY   Private key (PEM) of the client certificate.
  POSTROAD_CONFIG    Configuration file for 'serve'.
  POSTROAD_LISTEN    Comma-separated --listen URLs, for 'serve' without a
                     configuration file.
  POSTROAD_ADVERTISE Default value of [cluster] advertise, for 'serve'.
  POSTROAD_LOG       Log level of 'serve': error, warn, info, debug or trace.
                     Can be set per module: info,postroad_server=debug.

Exit codes: 0 success, 1 refused or failed, 2 usage error, 3 broker unreachable.

Examples:
  postroad serve                starts a local broker for evaluation
  postroad send orders hello    sends a message to the queue 'orders'
  postroad receive orders       receives and prints messages
  postroad queue list --json    lists queues as JSON";

/// The whole command line.
#[derive(Debug, Parser)]
#[command(name = "postroad", version, about = ABOUT, after_help = AFTER_HELP, max_term_width = WIDTH)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

// The command line of a broker. The definitions of all other commands would take 2 MiB of its memory for as long as it runs.
#[derive(Debug, Parser)]
#[command(name = "postroad", max_term_width = WIDTH)]
enum ServeOnly {
    Serve(ServeCommand),
}

#[derive(Debug, Subcommand)]
enum Command {
    Serve(ServeCommand),
    #[command(flatten)]
    Operators(Box<OperatorCommand>),
    #[command(flatten)]
    Clients(Box<ClientCommand>),
    /// Run a demonstration with real brokers and clients on free local ports
    ///
    /// Example: postroad demo joins
    Demo {
        #[command(subcommand)]
        what: Demo,
    },
    Manual(ManualCommand),
    /// Continue as a single broker from the last surviving member of a cluster
    ///
    /// Run it where 'postroad serve' ran, with the broker stopped. Messages that only the other members had are lost. The other
    /// members stop as soon as they reach the recovered broker, even if they are a majority, and rejoin with empty data directories.
    Recover {
        /// The configuration file
        #[arg(long, value_name = "FILE", env = "POSTROAD_CONFIG")]
        config: Option<PathBuf>,
        /// The data directory; overrides the configuration
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
        #[command(flatten)]
        form: print::Form,
    },
    /// Print a completion script for a shell
    ///
    /// Example for bash: postroad completions bash > /etc/bash_completion.d/postroad
    Completions {
        /// The shell
        shell: Shell,
    },
}

/// Run a broker until SIGINT or SIGTERM
///
/// Without a configuration file, the broker listens on this machine only (AMQP 5672, MQTT 1883, OpenWire 61616, HTTP 8161),
/// requires no authentication, and auto-creates queues and channels. For production, start with 'postroad init'.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad serve --compatibility latest
  postroad serve --config /etc/postroad.toml
  postroad serve --preset activemq --compatibility latest
  postroad serve --data-dir /var/lib/postroad
  postroad serve --join a.example

Start a second broker on this machine, and list its queues:
  postroad serve --name second --data-dir second --listen amqp://127.0.0.1:5673 --listen http://127.0.0.1:8162
  postroad queue list --url http://127.0.0.1:8162")]
struct ServeCommand {
    /// The configuration file
    #[arg(long, value_name = "FILE", env = "POSTROAD_CONFIG")]
    config: Option<PathBuf>,
    /// The data directory; overrides the configuration
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The broker's name, which must be unique in a network; overrides the configuration
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A listener: amqp://HOST:PORT, or the same with mqtt, stomp, openwire or http; with TLS amqps:// and so on; repeatable.
    /// Replaces the listeners of the configuration
    #[arg(long, value_name = "URL", value_parser = Listener::of_url)]
    listen: Vec<Listener>,
    /// Without a file: the address of the default listeners in place of 127.0.0.1
    #[arg(long, value_name = "IP", conflicts_with_all = ["config", "listen"])]
    bind: Option<IpAddr>,
    /// Without a file: start with the settings of 'postroad init' (standard), or behave like a stock ActiveMQ (activemq)
    #[arg(long, value_name = "standard|activemq", env = "POSTROAD_PRESET", conflicts_with = "config")]
    preset: Option<Preset>,
    /// The release whose behaviour the broker has, such as 0.5, or 'latest'; overrides the configuration and a preset. The data
    /// directory remembers it
    #[arg(long, value_name = "VERSION|latest", env = "POSTROAD_COMPATIBILITY")]
    compatibility: Option<Compatibility>,
    /// Without a file: require authentication, and define this administrator
    #[arg(long, value_name = "NAME", env = "POSTROAD_ADMIN_USER", conflicts_with_all = ["config", "without_logins"])]
    #[arg(
        long_help = "Without a configuration file: require authentication and define this administrator, with the password \
             from POSTROAD_ADMIN_PASSWORD"
    )]
    admin_user: Option<String>,
    /// Join the cluster of this broker, or form one with it: HOST, HOST:PORT of its HTTP listener, or a URL
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    join: Vec<String>,
    /// Let other machines connect without authentication; for closed networks only
    #[arg(long)]
    allow_open_remote: bool,
    /// Serve only the management API: no clients and no links. For 'postroad drain'
    #[arg(long, conflicts_with = "join")]
    isolated: bool,
    /// Open a data directory that last ran with authentication without its configuration file. Every local user gets full access
    #[arg(long)]
    without_logins: bool,
    /// Write each line of the log as a JSON object; overrides the configuration
    #[arg(long)]
    log_json: bool,
    /// Where the engine runs, for measurements: on a thread of its own, or on the reactor's
    #[arg(long, value_name = "own|reactor", hide = true, value_parser = engine_thread)]
    engine_thread: Option<EngineThread>,
}

fn engine_thread(text: &str) -> Result<EngineThread, String> {
    match text {
        "own" => Ok(EngineThread::Own),
        "reactor" => Ok(EngineThread::Reactor),
        _ => Err("expected 'own' or 'reactor'".to_owned()),
    }
}

/// The whole command line, with its short and long help.
fn program() -> clap::Command {
    help::arrange(Cli::command())
}

impl Cli {
    /// Reads the command line of this process. Ends the process on bad usage, and after a help text.
    pub(crate) fn read() -> Self {
        if std::env::args_os().nth(1).is_none_or(|first| first != "serve") {
            return flags::parse(program, flags::command_first(std::env::args_os().collect()))
                .unwrap_or_else(|error| error.exit());
        }
        let matches = help::shorten(ServeOnly::command()).get_matches();
        let ServeOnly::Serve(serve) =
            ServeOnly::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        Self { command: Command::Serve(serve) }
    }

    /// Does what the command line says.
    pub(crate) fn run(self) -> ExitCode {
        let outcome = match self.command {
            Command::Clients(command) => return command.run(),
            Command::Serve(serve) => serve.run(),
            Command::Operators(command) => command.run(),
            Command::Demo { what } => what.run().map_err(|error| Failure::failed(error.to_string())),
            Command::Manual(manual) => manual.run(program()),
            Command::Recover { config, data_dir, form } => recover(config, data_dir, form),
            Command::Completions { shell } => completions(shell),
        };
        match outcome {
            Ok(()) => ExitCode::SUCCESS,
            Err(failure) => failure.report(),
        }
    }
}

impl ServeCommand {
    fn run(self) -> Outcome {
        let mut log = log_settings(self.config.as_deref());
        if self.log_json {
            log.format = LogFormat::Json;
        }
        // To be dropped last: it writes what is still to be logged.
        let _log = postroad_server::logging::start(&log)
            .map_err(|error| Failure::failed(format!("failed to initialise logging: {error}")))?;
        if cfg!(debug_assertions) {
            tracing::info!("this build is not optimised: build with --release for load tests and production");
        }
        let config = self.config.is_none().then(|| self.config_without_file()).transpose()?;
        let listeners = config.as_ref().map_or_else(|| Ok(self.listen.clone()), |it| self.listeners(it))?;
        let options = ServeOptions {
            config_file: self.config,
            data_dir: self.data_dir,
            name: self.name,
            listeners,
            allow_open_remote: self.allow_open_remote,
            without_logins: self.without_logins,
            isolated: self.isolated,
            engine_thread: self.engine_thread.unwrap_or_default(),
            join: self.join,
            compatibility: self.compatibility,
        };
        let served = match config {
            Some(config) => postroad_server::serve_without_file(config, &options),
            None => postroad_server::serve(&options),
        };
        served.map_err(|error| Failure::failed(error.to_string()))
    }

    fn config_without_file(&self) -> Outcome<Config> {
        let password = postroad_config::ADMIN_PASSWORD;
        if self.admin_user.is_none() && !self.without_logins && std::env::var_os(password).is_some() {
            return Err(Failure::failed(format!(
                "{password} is set without an administrator name: set POSTROAD_ADMIN_USER, or unset the password"
            )));
        }
        Config::without_file(self.preset, self.admin_user.as_deref(), &Options::default())
            .map_err(|report| Failure::usage(report.to_string()))
    }

    /// The listeners of a broker without a file: by `--listen`, else `POSTROAD_LISTEN`, else `--bind`. None for the default ones.
    fn listeners(&self, config: &Config) -> Outcome<Vec<Listener>> {
        let mut listeners = self.listen.clone();
        if let Some(urls) = std::env::var_os("POSTROAD_LISTEN").filter(|_| listeners.is_empty()) {
            let urls = urls.to_string_lossy();
            let read = urls.split(',').map(str::trim).filter(|url| !url.is_empty()).map(Listener::of_url);
            listeners = read
                .collect::<Result<_, _>>()
                .map_err(|why| Failure::usage(format!("POSTROAD_LISTEN: {why}")))?;
        }
        if let Some(preset) = self.preset {
            listeners.iter_mut().for_each(|listener| preset.adapt(listener));
        }
        if let Some(host) = self.bind.filter(|_| listeners.is_empty()) {
            listeners
                .extend(config.listeners.iter().map(|it| Listener { host: host.to_string(), ..it.clone() }));
        }
        Ok(listeners)
    }
}

fn recover(config_file: Option<PathBuf>, data_dir: Option<PathBuf>, form: print::Form) -> Outcome {
    let options = ServeOptions { config_file, data_dir, allow_open_remote: true, ..ServeOptions::default() };
    postroad_server::recover(&options).map_err(|error| Failure::failed(error.to_string()))?;
    form.tell(
        &serde_json::json!({ "recovered": true }),
        "the broker is now standalone: start it with 'postroad serve', then rejoin the other members",
    )
}

fn completions(shell: Shell) -> Outcome {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "postroad", &mut script);
    print::line(String::from_utf8_lossy(&script).trim_end())
}

/// `[log]` of the configuration, whatever else is in it: a file that can't be used says so when the broker starts, not here.
fn log_settings(config: Option<&Path>) -> LogSettings {
    let options = Options { allow_open_remote: true, stores_elsewhere: true, ..Options::default() };
    let read = config.and_then(|file| postroad_config::load(file, &options).0);
    read.map(|config| config.log).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        program().debug_assert();
    }

    #[test]
    fn every_short_help_fits_on_a_screen() {
        let mut program = program().term_width(WIDTH);
        program.build();
        let (mut pending, mut too_long) = (vec![program], Vec::new());
        while let Some(mut command) = pending.pop() {
            let lines = command.render_help().to_string().lines().count();
            too_long.extend((lines > 36).then(|| format!("{:?}: {lines}", command.get_bin_name())));
            pending.extend(command.get_subcommands().filter(|below| below.get_name() != "help").cloned());
        }
        assert_eq!(too_long, [""; 0]);
    }
}
