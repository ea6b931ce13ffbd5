//! Derives the configuration files of three cluster members from the file of a single broker.
//!
//! The members use the test's port numbers on further loopback addresses, so their addresses stay reserved across restarts.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use toml::{Table, Value, toml};

/// The member that has the test's listeners. It has the lowest priority, so it follows.
pub(crate) const ENTRY: u8 = 2;
/// The administrator as whom members join a broker that requires authentication.
pub(crate) const USER: &str = "launcher";
pub(crate) const PASSWORD: &str = "password-of-the-launcher";
/// Its hash has one round, so that it adds no time to a start.
const PASSWORD_HASH: &str = "pbkdf2-sha256:1:bGF1bmNoZXI=:qW2L0uBlN2xyDDP9fYHd7o3fKjK3/E+TM2NwgKqzfM8=";

/// The test's configuration, with the additions that all members share.
pub(crate) struct Template {
    path: PathBuf,
    file: Table,
    listeners: Vec<Value>,
    http_port: u16,
    /// False if the test has its own `[tls]`, whose certificate does not cover the members' addresses.
    has_member_tls: bool,
}

impl Template {
    /// Reads the test's file, and creates certificates in `directory` unless they exist.
    pub(crate) fn read(path: &Path, binary: &str, directory: &Path) -> io::Result<Self> {
        let mut file: Table = fs::read_to_string(path)?.parse().map_err(io::Error::other)?;
        let listeners = file.get("listener").and_then(Value::as_array).cloned().unwrap_or_default();
        let http_port = listeners.iter().filter(|it| is_http(it)).find_map(port_of);
        let http_port = http_port.ok_or_else(|| io::Error::other("a cluster needs an HTTP listener"))?;
        let has_member_tls = !file.contains_key("tls");
        if has_member_tls {
            file.insert("tls".into(), certificates(binary, directory)?.into());
        }
        if ["user", "ldap", "oauth"].iter().any(|table| file.contains_key(*table)) {
            let mut users = file.get("user").and_then(Value::as_array).cloned().unwrap_or_default();
            users.push(toml! { name = USER groups = ["admin"] password_hash = PASSWORD_HASH }.into());
            file.insert("user".into(), users.into());
        }
        Ok(Self { path: path.to_owned(), file, listeners, http_port, has_member_tls })
    }

    /// The URL at which the other members reach a member.
    pub(crate) fn url(&self, member: u8) -> String {
        let scheme = if self.has_member_tls { "https" } else { "http" };
        format!("{scheme}://{}:{}", host(member), self.http_port)
    }

    /// A member's plain HTTP listener for the launcher.
    pub(crate) fn probe(&self, member: u8) -> SocketAddr {
        ([127, 0, 2, member + 1], self.http_port).into()
    }

    /// Writes a member's file beside the test's, so that relative paths keep their meaning.
    pub(crate) fn write(&self, member: u8) -> io::Result<PathBuf> {
        let at = |port| format!("{}:{port}", host(member));
        let mut listeners = self.listeners.clone();
        if member != ENTRY {
            listeners.retain(|listener| !is_http(listener));
            for listener in &mut listeners {
                let port = port_of(listener).ok_or_else(|| io::Error::other("a listener has no port"))?;
                listener["address"] = at(port).into();
            }
        }
        for (address, tls) in
            [(at(self.http_port), self.has_member_tls), (self.probe(member).to_string(), false)]
        {
            listeners.push(toml! { protocol = "http" address = address tls = tls }.into());
        }
        let mut cluster = Table::new();
        cluster.insert("advertise".into(), self.url(member).into());
        cluster.insert("priority".into(), u8::from(member != ENTRY).into());
        if member > 0 {
            cluster.insert("join".into(), vec![self.url(0)].into());
        }
        let mut file = self.file.clone();
        file.insert("listener".into(), listeners.into());
        file.insert("cluster".into(), cluster.into());
        let path = self.path.with_file_name(format!("member-{member}.toml"));
        fs::write(&path, file.to_string())?;
        Ok(path)
    }
}

const fn host(member: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, member + 1)
}

fn is_http(listener: &Value) -> bool {
    listener.get("protocol").and_then(Value::as_str) == Some("http")
}

fn port_of(listener: &Value) -> Option<u16> {
    listener.get("address")?.as_str()?.rsplit_once(':')?.1.parse().ok()
}

/// The table `[tls]`, with a certificate for all members.
fn certificates(binary: &str, directory: &Path) -> io::Result<Table> {
    let tls = directory.join("tls");
    if !tls.exists() {
        let hosts = (0..=ENTRY).map(|member| format!("--host={}", host(member)));
        let init =
            Command::new(binary).arg("init").arg(directory.join("unused.toml")).args(hosts).output()?;
        if !init.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&init.stderr)));
        }
    }
    let files = [("certificate", "broker.pem"), ("key", "broker.key"), ("ca", "ca.pem")];
    Ok(files
        .into_iter()
        .map(|(key, name)| (key.into(), tls.join(name).display().to_string().into()))
        .collect())
}
