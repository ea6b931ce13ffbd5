//! The programs and libraries that the tests need from the system. Missing ones are installed where that is allowed.

use std::io::IsTerminal;
use std::process::Command;

use crate::run;

/// A program that Debian 12 has only in an older version, so the user installs it.
struct Tool {
    name: &'static str,
    /// The oldest version that serves.
    oldest: &'static str,
    /// A shell command whose output has the version as its first number.
    probe: &'static str,
}

const TEST_TOOLS: &[Tool] = &[
    Tool { name: "Python", oldest: include_str!("../../.python-version"), probe: "python3 --version" },
    Tool { name: "JDK", oldest: "25", probe: "javac --version" },
    Tool { name: "Maven", oldest: "3.10", probe: "mvn --batch-mode --version" },
];

/// The further tools for `ci`.
const CI_TOOLS: &[Tool] = &[
    Tool { name: "Node.js with npm", oldest: "26", probe: "command -v npm > /dev/null && node --version" },
    Tool { name: "Go", oldest: "1.27", probe: "go version" },
    Tool { name: "GCC", oldest: "16", probe: "cc -dumpversion" },
];

/// The Debian packages for `test`, each with a shell command that succeeds where the machine has the thing, whoever installed it.
const TEST_NEEDS: &[(&str, &str)] = &[
    ("build-essential", "command -v cc && command -v c++ && command -v make"),
    ("cmake", "command -v cmake"),
    ("pkg-config", "command -v pkg-config"),
    ("git", "command -v git"),
    ("iproute2", "command -v ip"),
    ("procps", "command -v ps"),
    ("curl", "command -v curl"),
    ("openssl", "command -v openssl"),
    // Proton for Python is built from source. Without these it would know neither TLS nor a mechanism but ANONYMOUS.
    ("libssl-dev", "echo '#include <openssl/ssl.h>' | cc -E -"),
    ("libsasl2-dev", "echo '#include <sasl/sasl.h>' | cc -E -"),
    ("libsasl2-modules", "ls /usr/lib*/sasl2/libplain* || ls /usr/lib/*/sasl2/libplain*"),
    ("python3-venv", "python3 -c 'import ensurepip'"),
    (
        "python3-dev",
        "test -f \"$(python3 -c 'import sysconfig as s; print(s.get_path(\"include\"))')/Python.h\"",
    ),
    ("mosquitto-clients", "command -v mosquitto_pub"),
];

/// The further packages for `ci`.
const CI_NEEDS: &[(&str, &str)] = &[
    ("valgrind", "command -v valgrind"),
    ("libqpid-proton11-dev", "echo '#include <proton/proactor.h>' | cc -E -"),
    ("gnucobol", "command -v cobc"),
    ("mosquitto", "command -v mosquitto || test -x /usr/sbin/mosquitto"),
    ("haproxy", "command -v haproxy || test -x /usr/sbin/haproxy"),
    ("slapd", "command -v slapd || test -x /usr/sbin/slapd"),
    ("gpg", "command -v gpg"),
    ("gpg-agent", "command -v gpg-agent"),
    ("gpgv", "command -v gpgv"),
    ("chromium", HAS_BROWSER),
];

/// The packages of a Samba domain controller, which only `ci --long` needs.
pub(crate) const SAMBA: &[(&str, &str)] = &[
    ("samba", "test -x /usr/sbin/samba"),
    ("samba-ad-provision", "test -d /usr/share/samba/setup/ad-schema"),
    ("samba-dsdb-modules", "ls /usr/lib/*/samba/ldb/samba_dsdb.so"),
    ("samba-vfs-modules", "ls /usr/lib/*/samba/vfs/acl_xattr.so"),
];

/// Chromium has several names.
pub(crate) const HAS_BROWSER: &str =
    "test -n \"$CHROMIUM\" || command -v chromium || command -v chromium-browser || command -v google-chrome";

/// Parts of the Rust toolchain that a minimal installation lacks, each with its command of cargo.
const COMPONENTS: [(&str, &str); 2] = [("clippy", "clippy"), ("rustfmt", "fmt")];

/// Installs what is missing for the first tier of tests.
pub(crate) fn for_test() -> Result<(), String> {
    require(TEST_TOOLS)?;
    install(TEST_NEEDS)
}

/// Installs what is missing for all of `ci`. The error names the packages that it may not or can not install.
pub(crate) fn run() -> Result<(), String> {
    require(TEST_TOOLS.iter().chain(CI_TOOLS))?;
    for (component, command) in COMPONENTS {
        if !run::answers("cargo", &[command, "--version"]) {
            run::must(Command::new("rustup").args(["component", "add", component]))?;
        }
    }
    install(&[TEST_NEEDS, CI_NEEDS].concat())
}

/// The error names each tool that is missing or too old.
fn require<'a>(tools: impl IntoIterator<Item = &'a Tool>) -> Result<(), String> {
    let lacks: Vec<String> = tools.into_iter().filter_map(Tool::lack).collect();
    if lacks.is_empty() {
        return Ok(());
    }
    Err(format!("install these for the tests, and put them first in PATH:\n  {}", lacks.join("\n  ")))
}

impl Tool {
    /// The required and the installed version, as a message; `None` if the installed one is recent enough.
    fn lack(&self) -> Option<String> {
        let output = run::output(Command::new("sh").args(["-c", self.probe])).unwrap_or_default();
        let oldest = self.oldest.trim();
        let found = match version(&output) {
            Some(found) if numbers(found) >= numbers(oldest) => return None,
            found => found.unwrap_or("none"),
        };
        Some(format!("{} {oldest} or later (found: {found})", self.name))
    }
}

/// The first number of a text, with its dots.
fn version(text: &str) -> Option<&str> {
    let mut words = text.split(|it: char| !it.is_ascii_digit() && it != '.');
    words.find(|word| word.starts_with(|it: char| it.is_ascii_digit()))
}

fn numbers(version: &str) -> Vec<u32> {
    version.split('.').map_while(|part| part.parse().ok()).collect()
}

/// Installs the packages whose probes fail.
pub(crate) fn install(needs: &[(&str, &str)]) -> Result<(), String> {
    let packages = missing(needs);
    if packages.is_empty() {
        println!("set-up: this machine has everything that the tests need");
        return Ok(());
    }
    let names = packages.join(" ");
    let Some(as_root) = as_root().filter(|_| run::answers("apt-get", &["--version"])) else {
        return Err(format!(
            "the tests need packages that this command may not install. On Debian:\n  sudo apt-get install {names}"
        ));
    };
    println!("set-up: the tests need packages that this machine lacks. Installing: {names}");
    let apt = |arguments: &[&str]| {
        let words =
            [as_root, &["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"], arguments].concat();
        run::status(Command::new(words[0]).args(&words[1..]))
    };
    if packages.contains(&"slapd") {
        // Without a configuration the package starts no service. The tests bring their own.
        let preseed = "echo slapd slapd/no_configuration boolean true | debconf-set-selections";
        let words = [as_root, &["sh", "-c", preseed]].concat();
        run::must(Command::new(words[0]).args(&words[1..]))?;
    }
    // One source that can't be reached fails the update, though the others may have the packages.
    apt(&["update"])?;
    apt(&[&["install", "--yes", "--no-install-recommends"], &packages[..]].concat())?;
    if packages.contains(&"mosquitto") && std::path::Path::new("/run/systemd/system").exists() {
        // The package has started a service on MQTT's port. The tests start their own.
        let words = [as_root, &["systemctl", "disable", "--now", "mosquitto"]].concat();
        run::status(Command::new(words[0]).args(&words[1..]))?;
    }
    if packages.contains(&"samba") && std::path::Path::new("/run/systemd/system").exists() {
        let words = [as_root, &["systemctl", "disable", "--now", "smbd", "nmbd"]].concat();
        run::status(Command::new(words[0]).args(&words[1..]))?;
    }
    match missing(needs).join(" ") {
        names if names.is_empty() => Ok(()),
        names => Err(format!("these packages could not be installed: {names}")),
    }
}

fn missing<'a>(needs: &[(&'a str, &str)]) -> Vec<&'a str> {
    let lacks = needs.iter().filter(|(_, probe)| !run::answers("sh", &["-c", probe]));
    lacks.map(|(package, _)| *package).collect()
}

/// The words before a command that run it as root, if this user may. `sudo` asks for a password only on a terminal.
fn as_root() -> Option<&'static [&'static str]> {
    if rustix::process::geteuid().is_root() {
        return Some(&[]);
    }
    let may_ask = std::io::stdin().is_terminal() && run::answers("sudo", &["--version"]);
    (may_ask || run::answers("sudo", &["--non-interactive", "true"])).then_some(&["sudo"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_package_is_missing_where_its_probe_fails() {
        let needs = [("dash", "command -v sh"), ("nothing", "command -v no-such-program")];
        assert_eq!(missing(&needs), ["nothing"]);
    }

    #[test]
    fn a_tool_serves_from_its_oldest_version_on() {
        let lack = |probe| Tool { name: "Go", oldest: "1.27\n", probe }.lack();
        for probe in ["echo go version go1.27.5 linux/amd64", "echo go1.27rc1", "echo 1.100", "echo v2.0"] {
            assert_eq!(lack(probe), None, "{probe}");
        }
        assert_eq!(lack("echo go1.9.2").as_deref(), Some("Go 1.27 or later (found: 1.9.2)"));
        assert_eq!(lack("false").as_deref(), Some("Go 1.27 or later (found: none)"));
    }
}
