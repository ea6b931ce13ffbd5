//! Starts a broker process in a test's directory.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::readiness::await_ready;

/// The environment variable with the compatibility value of tests that ask for none. Only releases up to 0.7 need one.
const DEFAULT_VARIABLE: &str = "POSTROAD_TEST_COMPATIBILITY";
/// The broker's own variable. Unlike an unknown flag, it does not stop the binary of an older release.
const BROKER_VARIABLE: &str = "POSTROAD_COMPATIBILITY";
/// The compatibility value that leaves the choice to the broker.
const UNSET: &str = "unset";

/// How to start one broker. Its directory holds `broker.toml` (optional), `data` and `broker.log`.
#[derive(Clone, Debug)]
pub struct Launcher {
    binary: PathBuf,
    directory: PathBuf,
    arguments: Vec<OsString>,
    compatibility: OsString,
}

impl Launcher {
    /// A broker that runs `binary`, of this or an older release, in `directory`.
    pub fn new(binary: impl Into<PathBuf>, directory: impl Into<PathBuf>) -> Self {
        let compatibility = std::env::var_os(DEFAULT_VARIABLE).unwrap_or_else(|| UNSET.into());
        Self { binary: binary.into(), directory: directory.into(), arguments: Vec::new(), compatibility }
    }

    /// Adds arguments of `postroad serve`. `--config` and `--data-dir` replace the paths in the directory.
    #[must_use]
    pub fn arguments(mut self, arguments: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.arguments.extend(arguments.into_iter().map(Into::into));
        self
    }

    /// Sets the compatibility value for a release up to 0.7: a version, `latest` or `unset`. A value in the configuration file takes precedence.
    #[must_use]
    pub fn compatibility(mut self, value: &str) -> Self {
        self.compatibility = value.into();
        self
    }

    /// The default path of the configuration file.
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.directory.join("broker.toml")
    }

    /// The log of all runs so far, or the reason why it can't be read.
    #[must_use]
    pub fn log(&self) -> String {
        match fs::read(self.log_file()) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) => format!("{}: {error}", self.log_file().display()),
        }
    }

    /// The last lines of the log, for an error message.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(60)..].join("\n")
    }

    fn log_file(&self) -> PathBuf {
        self.directory.join("broker.log")
    }

    /// The command, for a test that handles the broker's output itself.
    #[must_use]
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command.arg("serve").stdin(Stdio::null()).env_remove(BROKER_VARIABLE);
        if self.value_of("--config").is_none() && self.config().exists() {
            command.arg("--config").arg(self.config());
        }
        if self.value_of("--data-dir").is_none() {
            command.arg("--data-dir").arg(self.directory.join("data"));
        }
        // The broker's variable would override the file.
        let config = self.value_of("--config").map_or_else(|| self.config(), PathBuf::from);
        if self.compatibility != UNSET && !sets_compatibility(&config) {
            command.env(BROKER_VARIABLE, &self.compatibility);
        }
        command.args(&self.arguments);
        command
    }

    /// The command, with its output appended to the log.
    ///
    /// # Errors
    /// If the log can't be opened.
    pub fn logged_command(&self) -> io::Result<Command> {
        let log = OpenOptions::new().create(true).append(true).open(self.log_file())?;
        let mut command = self.command();
        command.stdout(log.try_clone()?).stderr(log);
        Ok(command)
    }

    fn value_of(&self, flag: &str) -> Option<&OsString> {
        self.arguments.iter().skip_while(|argument| *argument != flag).nth(1)
    }

    /// Starts the broker without waiting for it.
    ///
    /// # Errors
    /// If the binary can't be executed.
    pub fn spawn(&self) -> io::Result<Process> {
        self.logged_command()?.spawn().map(Process)
    }

    /// Starts the broker, and waits until its HTTP listener at `http` reports that it is ready.
    ///
    /// # Errors
    /// If it exits or does not become ready. The message includes the end of the log.
    pub fn start(&self, http: SocketAddr) -> io::Result<Process> {
        let process = self.spawn()?;
        self.await_ready(process.id(), http)?;
        Ok(process)
    }

    /// Waits until the broker with this process id reports at `http` that it is ready.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn await_ready(&self, pid: u32, http: SocketAddr) -> io::Result<()> {
        await_ready(pid, http)
            .map_err(|error| io::Error::other(format!("{error}; its log ends with:\n{}", self.log_tail())))
    }
}

/// A file that can't be read sets nothing: the broker reports that error itself.
fn sets_compatibility(config: &Path) -> bool {
    let is_setting = |line: &str| line.split_once('=').is_some_and(|(key, _)| key.trim() == "compatibility");
    fs::read_to_string(config).is_ok_and(|text| text.lines().any(is_setting))
}

/// A child process that gets SIGKILL when this value is dropped.
#[derive(Debug)]
pub struct Process(pub Child);

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("process {} could not be killed: {error}", self.0.id());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed_value(launcher: &Launcher) -> Option<OsString> {
        let command = launcher.command();
        command.get_envs().find(|(name, _)| *name == BROKER_VARIABLE)?.1.map(Into::into)
    }

    #[test]
    fn a_value_in_the_file_is_not_overridden() {
        let directory = std::env::temp_dir().join(format!("postroad-launcher-{}", std::process::id()));
        fs::create_dir_all(&directory).unwrap();
        let launcher = Launcher::new("postroad", &directory).compatibility("0.4");
        fs::write(launcher.config(), "[broker]\n# compatibility = \"0.3\"\n").unwrap();
        assert_eq!(passed_value(&launcher), Some("0.4".into()));
        assert_eq!(passed_value(&launcher.clone().compatibility(UNSET)), None);
        fs::write(launcher.config(), "[broker]\ncompatibility = \"0.3\"\n").unwrap();
        assert_eq!(passed_value(&launcher), None);
        assert_eq!(passed_value(&launcher.arguments(["--config", "other.toml"])), Some("0.4".into()));
        fs::remove_dir_all(&directory).unwrap();
    }
}
