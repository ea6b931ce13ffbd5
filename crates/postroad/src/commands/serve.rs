//! `postroad serve`, and `postroad dev`, which is `serve` with the choices of a developer's machine.

use super::failure::{Failure, Outcome};
use super::print;
use clap::Args;
use postroad_config::{Config, Listener, LogFormat, LogSettings, Options, Password, Preset, Protocol};
use postroad_model::release;
use postroad_server::{EngineThread, GENERATED_ADMIN, ServeOptions, generated_password_file};
use serde_json::json;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

/// Run a broker until SIGINT or SIGTERM
///
/// Without a configuration file, the broker listens on this machine only (AMQP 5672, MQTT 1883, OpenWire 61616, HTTP 8161),
/// requires no authentication, and auto-creates queues and channels. For development, use 'postroad dev'. For production,
/// start with 'postroad init'.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad serve --config /etc/postroad.toml
  postroad serve --config /etc/postroad.toml --data-dir /var/lib/postroad
  postroad serve --config /etc/postroad.toml --join a.example")]
pub(crate) struct ServeCommand {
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
    /// Without a file: the address of the default listeners in place of 127.0.0.1. Unless it is a loopback address, clients must
    /// authenticate; without --admin-user, as admin with a generated password
    #[arg(long, value_name = "IP", conflicts_with_all = ["config", "listen"])]
    bind: Option<IpAddr>,
    /// Without a file: start with the settings of 'postroad init' (standard), or behave like a stock ActiveMQ (activemq)
    #[arg(long, value_name = "standard|activemq", env = "POSTROAD_PRESET", conflicts_with = "config")]
    preset: Option<Preset>,
    /// Has no effect. It is accepted so that scripts for earlier releases keep working; a version below 0.7 causes a warning
    #[arg(long, value_name = "VERSION|latest", env = "POSTROAD_COMPATIBILITY", value_parser = release::ACCEPTED, hide_possible_values = true)]
    compatibility: Option<String>,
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
    /// Open a data directory that last ran with authentication although no users are configured. Every local user gets full access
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

impl ServeCommand {
    /// Runs the broker until it is stopped.
    pub(crate) fn run(self) -> Outcome {
        let mut log = log_settings(self.config.as_deref());
        if self.log_json {
            log.format = LogFormat::Json;
        }
        let _log = start_log(&log)?;
        check_compatibility(self.compatibility.as_deref());
        let config = self.config.is_none().then(|| self.without_file()).transpose()?;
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
        };
        let served = match config {
            Some(config) => postroad_server::serve_without_file(config, &options),
            None => postroad_server::serve(&options),
        };
        served.map_err(|error| Failure::failed(error.to_string()))
    }

    /// The configuration of a broker without a file. One that other machines reach gets an administrator.
    fn without_file(&self) -> Outcome<Config> {
        let config = config_without_file(self.preset, self.admin_user.as_deref(), self.without_logins)?;
        let is_reachable = self.bind.is_some_and(|address| !address.is_loopback());
        if !is_reachable || self.admin_user.is_some() || self.allow_open_remote || self.without_logins {
            return Ok(config);
        }
        if !self.join.is_empty() {
            return Err(Failure::usage("the members of a cluster need the same administrator").with_advice(
                "set POSTROAD_ADMIN_USER and POSTROAD_ADMIN_PASSWORD as at the first member, or use --config",
            ));
        }
        let file = generated_password_file(self.data_dir.as_ref().unwrap_or(&config.data_dir));
        let mut config = config_without_file(self.preset, Some(GENERATED_ADMIN), false)?;
        // `config export` prints these tables.
        let written = config.tables.get_mut("user").and_then(|users| users.get_mut(0)?.as_object_mut());
        if let Some(written) = written {
            written.remove("password_env");
            written.insert("password_file".to_owned(), file.to_string_lossy().into());
        }
        config.users.iter_mut().for_each(|admin| admin.password = Some(Password::File(file.clone())));
        Ok(config)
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

/// Starts the log. Drop the result last: it then writes what is still to be logged.
fn start_log(settings: &LogSettings) -> Outcome<impl Sized + use<>> {
    let log = postroad_server::logging::start(settings)
        .map_err(|error| Failure::failed(format!("failed to initialise logging: {error}")))?;
    if cfg!(debug_assertions) {
        tracing::info!("this build is not optimised: build with --release for load tests and production");
    }
    Ok(log)
}

/// Warns if `--compatibility` or its variable asks for a behaviour that the broker no longer has.
fn check_compatibility(value: Option<&str>) {
    if let Some(value) = value.filter(|value| !release::is_current(value)) {
        postroad_server::logging::warn_of_older_compatibility(&format!(
            "--compatibility or POSTROAD_COMPATIBILITY is '{value}'"
        ));
    }
}

fn config_without_file(preset: Option<Preset>, admin: Option<&str>, without_logins: bool) -> Outcome<Config> {
    let password = postroad_config::ADMIN_PASSWORD;
    if admin.is_none() && !without_logins && std::env::var_os(password).is_some() {
        return Err(Failure::failed(format!(
            "{password} is set without an administrator name: set POSTROAD_ADMIN_USER, or unset the password"
        )));
    }
    Config::without_file(preset, admin, &Options::default())
        .map_err(|report| Failure::usage(report.to_string()))
}

/// `[log]` of the configuration, whatever else is in it: a file that can't be used says so when the broker starts, not here.
fn log_settings(config: Option<&Path>) -> LogSettings {
    let options = Options { allow_open_remote: true, stores_elsewhere: true, ..Options::default() };
    let read = config.and_then(|file| postroad_config::load(file, &options).0);
    read.map(|config| config.log).unwrap_or_default()
}

/// Run a broker for development and tests
///
/// The broker listens on this machine only (AMQP 5672, MQTT 1883, OpenWire 61616, HTTP 8161), requires no authentication, and
/// auto-creates queues and channels. When it is ready, it prints its addresses on standard output. It logs to standard error, and
/// runs until SIGINT or SIGTERM.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad dev
  postroad dev --temp --free-ports --json
  postroad dev --preset activemq

Start a second broker on this machine, and list its queues:
  postroad dev --name second --data-dir second --listen amqp://127.0.0.1:5673 --listen http://127.0.0.1:8162
  postroad queue list --url http://127.0.0.1:8162")]
pub(crate) struct DevCommand {
    /// Keep the data in a temporary directory, which is deleted when the broker stops
    #[arg(long, conflicts_with = "data_dir")]
    temp: bool,
    /// Listen on ports that the system chooses
    #[arg(long, conflicts_with = "listen")]
    free_ports: bool,
    /// Print the addresses as one line of JSON, with a URL for each protocol
    #[arg(long)]
    json: bool,
    /// The data directory [default: data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The broker's name, which must be unique in a network [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// A listener in place of the default ones: amqp://HOST:PORT, or the same with mqtt, stomp, openwire or http; repeatable.
    /// Port 0 is a free port
    #[arg(long, value_name = "URL", value_parser = Listener::of_url)]
    listen: Vec<Listener>,
    /// Start with the settings of 'postroad init' (standard), or behave like a stock ActiveMQ (activemq)
    #[arg(long, value_name = "standard|activemq")]
    preset: Option<Preset>,
    /// Has no effect. It is accepted so that scripts for earlier releases keep working; a version below 0.7 causes a warning
    #[arg(long, value_name = "VERSION|latest", value_parser = release::ACCEPTED, hide_possible_values = true)]
    compatibility: Option<String>,
    /// Require authentication, and define this administrator, with the password from POSTROAD_ADMIN_PASSWORD
    #[arg(long, value_name = "NAME", env = "POSTROAD_ADMIN_USER")]
    admin_user: Option<String>,
    /// Let --listen name addresses that other machines reach, without authentication; for closed networks only
    #[arg(long)]
    allow_open_remote: bool,
}

impl DevCommand {
    /// Runs the broker until it is stopped.
    pub(crate) fn run(self) -> Outcome {
        let _log = start_log(&LogSettings::default())?;
        check_compatibility(self.compatibility.as_deref());
        let config = config_without_file(self.preset, self.admin_user.as_deref(), false)?;
        let temporary = self.temp.then(|| tempfile::Builder::new().prefix("postroad-").tempdir()).transpose();
        let temporary = temporary
            .map_err(|error| Failure::failed(format!("failed to create a temporary directory: {error}")))?;
        let data_dir = match &temporary {
            Some(directory) => directory.path().to_owned(),
            None => self.data_dir.clone().unwrap_or_else(|| config.data_dir.clone()),
        };
        let options = ServeOptions {
            data_dir: Some(data_dir.clone()),
            name: self.name.clone(),
            listeners: self.listeners(&config),
            allow_open_remote: self.allow_open_remote,
            ..ServeOptions::default()
        };
        let name = self.name.clone().unwrap_or_else(|| config.broker.name.clone());
        postroad_server::serve_and_announce(config, &options, |addresses| {
            if let Err(failure) = print::line(&self.announcement(&name, &data_dir, addresses)) {
                tracing::warn!(error = failure.what(), "failed to print the broker's addresses");
            }
        })
        .map_err(|error| Failure::failed(error.to_string()))?;
        let removed = temporary.map_or(Ok(()), tempfile::TempDir::close);
        removed.map_err(|error| Failure::failed(format!("failed to delete the temporary directory: {error}")))
    }

    /// The listeners in place of those of `config`. None if these apply.
    fn listeners(&self, config: &Config) -> Vec<Listener> {
        if self.free_ports {
            return config.listeners.iter().map(|it| Listener { port: 0, ..it.clone() }).collect();
        }
        let mut listeners = self.listen.clone();
        if let Some(preset) = self.preset {
            listeners.iter_mut().for_each(|listener| preset.adapt(listener));
        }
        listeners
    }

    fn announcement(&self, name: &str, data_dir: &Path, addresses: &[(Protocol, SocketAddr)]) -> String {
        let urls = addresses.iter().map(|(protocol, at)| (protocol, format!("{}://{at}", protocol.as_str())));
        if self.json {
            let mut members = json!({ "name": name, "compatibility": release::COMPATIBILITY, "data_dir": data_dir.to_string_lossy() });
            // The first listener of a protocol stands for it.
            urls.rev().for_each(|(protocol, url)| members[protocol.as_str()] = url.into());
            return members.to_string();
        }
        let mut lines = vec![format!("Broker '{name}' is ready")];
        lines.extend(urls.map(|(protocol, url)| format!("  {:10}{url}", protocol.as_str())));
        lines.push(format!("  {:10}{}", "data", data_dir.display()));
        lines.join("\n")
    }
}
