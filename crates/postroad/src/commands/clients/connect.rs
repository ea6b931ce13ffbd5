//! Which broker, and who we are there.

use std::time::Duration;

use clap::Args;
use postroad_client::{Client, ConnectOptions, Url, UrlError};

use super::failure::Failure;
use super::parse;
use crate::commands::api::amqp_port;
use crate::commands::target::{Resolved, Target};
use postroad_tls::Trust;

/// Where the broker is.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(super) struct ConnectArgs {
    #[command(flatten)]
    target: Resolved<AmqpTarget>,
    /// The container id: who owns a durable subscription.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// How long connecting, and every other question, may take.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse::duration)]
    connect_timeout: Duration,
}

/// The broker's AMQP listener, with the login in the URL.
#[derive(Clone, Debug)]
struct AmqpTarget {
    url: Url,
    trust: Option<Trust>,
    /// Why the HTTP listener has not told the port. It is no fault of usage, so it is reported later.
    failure: Option<Failure>,
}

impl TryFrom<Target> for AmqpTarget {
    type Error = String;

    fn try_from(target: Target) -> Result<Self, String> {
        let text =
            target.amqp_url.as_ref().or(target.url.as_ref()).map_or("amqp://127.0.0.1:5672", String::as_str);
        let mut url = url(text).map_err(|error| format!("invalid --url: {error}"))?;
        let mut failure = None;
        if matches!(text.split_once("://"), Some(("http" | "https", _))) {
            match amqp_port(&target, url.tls) {
                Ok(port) => url.port = port.unwrap_or(url.port),
                Err(refused) => failure = Some(refused.and(". So the AMQP port is unknown")),
            }
        }
        if url.user.is_none() && target.user.is_some() {
            (url.user, url.password) = (target.user, target.password);
        }
        Ok(Self { url, trust: target.trust, failure })
    }
}

fn url(text: &str) -> Result<Url, UrlError> {
    match text.split_once("://") {
        Some((scheme @ ("http" | "https"), rest)) => {
            let mut url: Url = rest.parse()?;
            url.tls = scheme == "https";
            url.port = if url.tls { 5671 } else { 5672 };
            Ok(url)
        }
        _ => text.parse(),
    }
}

impl ConnectArgs {
    /// For a command of operators.
    pub(super) fn of(target: Target) -> Result<Self, Failure> {
        let target = Resolved(target.try_into().map_err(Failure::usage)?);
        Ok(Self { target, client_id: None, connect_timeout: Duration::from_secs(10) })
    }

    /// The broker, without user and password.
    pub(super) fn broker(&self) -> String {
        self.target.0.url.to_string()
    }

    pub(super) fn options(&self) -> Result<ConnectOptions, Failure> {
        if let Some(failure) = &self.target.0.failure {
            return Err(failure.clone());
        }
        let mut options = ConnectOptions::new(self.target.0.url.clone());
        options.timeout = self.connect_timeout;
        options.trust.clone_from(&self.target.0.trust);
        if let Some(id) = &self.client_id {
            options.container_id.clone_from(id);
        }
        Ok(options)
    }

    pub(super) async fn connect(&self) -> Result<Client, Failure> {
        Ok(Client::connect(&self.options()?).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_the_rest_interface_name_the_host() {
        assert_eq!(url("http://h:8161/x").map(|url| url.authority()), Ok("h:5672".to_owned()));
        assert_eq!(url("https://h:8161").map(|url| url.to_string()), Ok("amqps://h:5671".to_owned()));
        assert_eq!(url("amqp://h:99").map(|url| url.authority()), Ok("h:99".to_owned()));
        assert!(url("mqtt://h").is_err());
    }
}
