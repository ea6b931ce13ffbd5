//! Which broker, and who we are there.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use postroad_client::{Client, ConnectOptions, Error, Url};

use super::failure::{Failure, failed};
use super::parse;
use crate::commands::api::{http_root, session};
use crate::commands::target::{Resolved, Target};
use postroad_api::Session;
use postroad_model::url::UrlParts;
use postroad_tls::Trust;

/// Bytes of unread messages above which a command pauses the broker's transfers.
const READ_AHEAD: usize = 8 << 20;
/// Frames of up to 64 KiB that can still arrive then.
const WINDOW_FRAMES: u32 = 512;

/// Where the broker is.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Connection")]
pub(super) struct ConnectArgs {
    #[command(flatten)]
    target: Resolved<AmqpTarget>,
    /// The client id (AMQP container id), which owns durable subscriptions.
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Timeout for connecting, and for each request to the broker.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse::duration)]
    connect_timeout: Duration,
}

/// The broker's AMQP or HTTP listener, with the login in the URL.
#[derive(Clone, Debug)]
struct AmqpTarget {
    url: Url,
    trust: Option<Trust>,
    http: Option<Arc<HttpListener>>,
}

/// The HTTP listener that a URL names.
#[derive(Debug)]
struct HttpListener {
    target: Target,
    root: String,
    /// The broker's identity and AMQP ports, once they were needed.
    session: OnceLock<Result<Session, Failure>>,
}

impl TryFrom<Target> for AmqpTarget {
    type Error = String;

    fn try_from(target: Target) -> Result<Self, String> {
        let text =
            target.amqp_url.as_ref().or(target.url.as_ref()).map_or("amqp://127.0.0.1:5672", String::as_str);
        let parse = |text: &str| text.parse::<Url>().map_err(|error| format!("invalid --url: {error}"));
        let (mut url, http) = match text.split_once("://") {
            Some((scheme @ ("http" | "https"), rest)) => {
                let root = http_root(text).map_err(|failure| failure.what().to_owned())?;
                let port = parse(UrlParts::of(&root).address)?.port;
                let target = Target { url: Some(text.to_owned()), ..target.clone() };
                let http = HttpListener { target, root, session: OnceLock::new() };
                (Url { tls: scheme == "https", port, ..parse(rest)? }, Some(Arc::new(http)))
            }
            _ => (parse(text)?, None),
        };
        if url.user.is_none() && target.user.is_some() {
            (url.user, url.password) = (target.user, target.password);
        }
        Ok(Self { url, trust: target.trust, http })
    }
}

/// Whether an AMQP connection leads to the broker that has described itself over HTTP.
fn is_same_broker(client: &Client, session: &Session) -> bool {
    let open = client.peer();
    let instance = open.properties.as_ref().and_then(|all| all.get("postroad:instance")?.as_str());
    open.container_id == session.broker && instance.unwrap_or_default() == session.instance
}

/// Fails unless the AMQP URL of `target` names the broker of `session`.
pub(crate) fn check_same_broker(target: &Target, session: &Session) -> Result<(), Failure> {
    let args = ConnectArgs::of(target.clone())?;
    let port = args.target.0.url.port;
    let is_expected =
        matches!(port, 5671 | 5672) || session.amqp.iter().any(|listener| listener.port == port);
    super::block_on(async {
        let client = match args.connect().await {
            // An operator may lack the permission or the network route to connect, so only a proven mismatch counts here.
            Err(_) if is_expected => return Ok(()),
            connected => connected?,
        };
        // A load balancer may lead the two ports to different members of one cluster, which share their name.
        let is_same =
            is_same_broker(&client, session) || (is_expected && client.peer().container_id == session.broker);
        client.close().await?;
        if is_same {
            return Ok(());
        }
        let what = format!(
            "the HTTP listener on the default port belongs to broker '{}', but {} is a different broker",
            session.broker,
            args.broker()
        );
        Err(failed(what, "specify its HTTP listener with --url http://HOST:PORT"))
    })
}

impl HttpListener {
    /// Connects to the AMQP port that the broker names. Behind a mapped port or a tunnel, that number may lead to another broker.
    async fn connect_direct(&self, mut options: ConnectOptions) -> Result<Client, Failure> {
        let advice = "allow WebSocket connections to the HTTP listener, or specify the AMQP listener with --url amqp://HOST:PORT";
        let session = self.session.get_or_init(|| session(&self.target)).as_ref().map_err(Clone::clone)?;
        let Some(listener) = session.amqp.iter().find(|listener| listener.tls == options.url.tls) else {
            let kind = if options.url.tls { "with" } else { "without" };
            return Err(failed(
                format!("the broker at {} has no AMQP listener {kind} TLS", self.root),
                advice,
            ));
        };
        options.url.port = listener.port;
        let client = Client::connect(&options).await?;
        if is_same_broker(&client, session) {
            return Ok(client);
        }
        Err(failed(
            format!("{} is a different broker from '{}' at {}", options.url, session.broker, self.root),
            advice,
        ))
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
        let target = &self.target.0;
        target.http.as_ref().map_or_else(|| target.url.to_string(), |http| http.root.clone())
    }

    pub(super) fn options(&self) -> ConnectOptions {
        let mut options = ConnectOptions::new(self.target.0.url.clone());
        options.timeout = self.connect_timeout;
        options.trust.clone_from(&self.target.0.trust);
        if let Some(id) = &self.client_id {
            options.container_id.clone_from(id);
        }
        options
    }

    /// Connects. With an HTTP URL, AMQP runs over that same port, unless a proxy refuses WebSocket.
    pub(super) async fn connect(&self) -> Result<Client, Failure> {
        // Commands have one receiver at most, and their output can be slower than the network.
        let options = ConnectOptions { incoming_window: WINDOW_FRAMES, ..self.options() };
        let client = self.connect_with(options).await?;
        client.limit_read_ahead(READ_AHEAD);
        Ok(client)
    }

    async fn connect_with(&self, options: ConnectOptions) -> Result<Client, Failure> {
        if let Some(http) = &self.target.0.http {
            match Client::connect_websocket(&options, &format!("{}/ws", UrlParts::of(&http.root).path)).await
            {
                Err(Error::Unreachable { .. } | Error::TimedOut { .. }) => {}
                connected => return Ok(connected?),
            }
        }
        self.connect_direct(options).await
    }

    /// Connects to the broker's AMQP listener, without WebSocket.
    pub(super) async fn connect_direct(&self, options: ConnectOptions) -> Result<Client, Failure> {
        match &self.target.0.http {
            Some(http) => http.connect_direct(options).await,
            None => Ok(Client::connect(&options).await?),
        }
    }
}
