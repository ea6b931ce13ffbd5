//! A hub and a branch of each product. The branch connects to the hub with TLS.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::super::activemq::ActiveMq;
use super::super::process::{Process, await_that, free_port};
use super::super::secured::LOGIN;
use super::super::servers::{Postroad, Running, Server, Site};
use super::super::{Bench, peers, rest, write};
use super::line::{HUB, Line};
use crate::run;

/// The hub's port for the link. Its namespace is new, so the port is free.
const LINK_PORT: u16 = 7_000;

pub(super) enum Product<'a> {
    Postroad(&'a Postroad),
    Nats(PathBuf),
    ActiveMq(ActiveMq),
}

/// The settings that a row gives Postroad's link.
#[derive(Clone, Copy)]
pub(super) struct Link {
    pub(super) settings: &'static str,
    /// The hub defines its end too, with the same settings.
    pub(super) has_both_ends: bool,
}

impl<'a> Product<'a> {
    /// The builds of Postroad, and the other brokers that take part.
    pub(super) fn all(bench: &Bench<'a>) -> Result<Vec<Self>, String> {
        let mut all: Vec<_> = bench.builds.iter().map(Self::Postroad).collect();
        if bench.options.is_beside("nats") {
            all.push(Self::Nats(peers::nats(bench.workspace)?));
        }
        if bench.options.is_beside("activemq") {
            all.push(Self::ActiveMq(ActiveMq::install(bench)?));
        }
        Ok(all)
    }

    pub(super) fn column(&self) -> String {
        match self {
            Self::Postroad(build) => build.column(),
            Self::Nats(_) => format!("NATS leaf {}", peers::NATS),
            Self::ActiveMq(activemq) => activemq.column.clone(),
        }
    }

    /// The protocol of its clients.
    pub(super) const fn protocol(&self) -> &'static str {
        match self {
            Self::Postroad(_) => "amqp",
            Self::Nats(_) => "nats",
            Self::ActiveMq(_) => "stomp",
        }
    }

    /// Starts the hub and then the branch. `tls` is the directory of [`create_certificates`].
    pub(super) fn start(&self, site: &mut Site, line: &Line, tls: &Path, link: Link) -> Result<(), String> {
        for (is_hub, namespace) in [(true, &line.hub), (false, &line.branch)] {
            namespace.within(|| {
                site.start(|folder| match self {
                    Self::Postroad(build) => postroad(build, folder, is_hub, tls, link),
                    Self::Nats(program) => nats(program, folder, is_hub, tls),
                    Self::ActiveMq(product) => activemq(product, folder, is_hub, tls),
                })
            })?;
        }
        Ok(())
    }
}

/// Writes a CA and the hub's certificate, also as a key store for Java, and returns their directory.
pub(super) fn create_certificates(bench: &Bench) -> Result<PathBuf, String> {
    let mut init = Command::new(&bench.programs.postroad);
    run::output(init.args(["init", "--host", HUB]).arg(bench.data.join("unused.toml")))?;
    let tls = bench.data.join("tls");
    if bench.options.is_beside("activemq") {
        let export =
            format!("pkcs12 -export -in broker.pem -inkey broker.key -out keys.p12 -passout pass:{LOGIN}");
        run::output(Command::new("openssl").args(export.split(' ')).current_dir(&tls))?;
        let import = format!("-importcert -noprompt -file ca.pem -keystore trust.p12 -storepass {LOGIN}");
        run::output(Command::new("keytool").args(import.split(' ')).current_dir(&tls))?;
    }
    Ok(tls)
}

fn postroad(
    build: &Postroad,
    folder: &Path,
    is_hub: bool,
    tls: &Path,
    link: Link,
) -> Result<Running, String> {
    let (tls, settings) = (tls.display(), link.settings);
    let mut tables =
        ["bulk", "urgent", "replies"].map(|name| format!("[[queue]]\nname = '{name}'\n")).concat();
    tables += &format!(
        "[tls]\ncertificate = '{tls}/broker.pem'\nkey = '{tls}/broker.key'\nca = '{tls}/ca.pem'\n\
         [[user]]\nname = '{LOGIN}'\ngroups = ['admin']\npassword = '{LOGIN}'\n"
    );
    if is_hub {
        tables += &format!(
            "[[user]]\nname = 'branch'\ngroups = ['admin']\npassword = '{LOGIN}'\nlink = true\n\
             [[listener]]\nprotocol = 'amqp'\naddress = '{HUB}:{LINK_PORT}'\ntls = true\n"
        );
        if link.has_both_ends {
            tables += &format!("[[link]]\nname = 'branch'\nto = 'branch'\ninitiate = 'never'\n{settings}");
        }
    } else {
        let password = folder.join("password");
        write(&password, LOGIN)?;
        tables += &format!(
            "[[link]]\nname = 'hub'\nto = 'hub'\naddress = ['amqps://{HUB}:{LINK_PORT}']\n\
             auth = {{ user = 'branch', password_file = '{}' }}\n{settings}",
            password.display()
        );
    }
    let name = if is_hub { "hub" } else { "branch" };
    let broker = Running { login: Some(LOGIN), ..build.start_with(folder, name, &tables, &[])? };
    if !is_hub {
        await_that("the link runs", || Ok(rest::get(&broker, "links")?["items"][0]["state"] == "running"))?;
    }
    Ok(broker)
}

/// NATS has its defaults, which compress a leaf connection by its round trip. Only `max_payload` is raised, for the file.
fn nats(program: &Path, folder: &Path, is_hub: bool, tls: &Path) -> Result<Running, String> {
    let (port, tls) = (free_port()?, tls.display());
    // The default timeout of the handshake is too short for the slowest line.
    let leaf = if is_hub {
        format!(
            "listen: '{HUB}:{LINK_PORT}'\ntls {{\ncert_file: '{tls}/broker.pem'\nkey_file: '{tls}/broker.key'\ntimeout: 10\n}}\nauthorization {{\ntimeout: 10\n}}"
        )
    } else {
        format!(
            "remotes: [{{\nurl: 'tls://{HUB}:{LINK_PORT}'\nfirst_info_timeout: '10s'\ntls {{\nca_file: '{tls}/ca.pem'\ntimeout: 10\n}}\n}}]"
        )
    };
    write(
        &folder.join("nats.conf"),
        &format!("listen: '127.0.0.1:{port}'\nmax_payload: 32MB\nleafnodes {{\n{leaf}\n}}\n"),
    )?;
    let mut command = Command::new(program);
    command.args(["-c", "nats.conf"]).current_dir(folder);
    Running::listening(Process::start("nats", &mut command, folder)?, port)
}

fn activemq(activemq: &ActiveMq, folder: &Path, is_hub: bool, tls: &Path) -> Result<Running, String> {
    let port = free_port()?;
    let mut java = activemq.java(port);
    for (store, file) in [("keyStore", "keys.p12"), ("trustStore", "trust.p12")] {
        java.arg(format!("-Djavax.net.ssl.{store}={}", tls.join(file).display()));
        java.arg(format!("-Djavax.net.ssl.{store}Password={LOGIN}"));
    }
    java.args(["-Xms64M", "-Xmx1G", "WanBroker", if is_hub { "hub" } else { "branch" }]);
    java.args([format!("ssl://{HUB}:{LINK_PORT}"), format!("stomp://127.0.0.1:{port}")]);
    Running::listening(Process::start("activemq", java.current_dir(folder), folder)?, port)
}
