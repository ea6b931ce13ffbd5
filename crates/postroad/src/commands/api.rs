//! The way to the broker: its REST interface.

use super::failure::{Failure, Outcome, tls_advice};
use super::target::{Resolved, Target};
use clap::Args;
use postroad_api::{Items, Problem, Session};
use postroad_client::{Url, UrlError};
use postroad_model::percent::percent_encoded;
use postroad_model::url::{UrlParts, join_address, split_address};
use postroad_tls::{Trust, read_key_pem, read_pem};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::io::{BufRead, BufReader, IsTerminal};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};
use ureq::Timeout;
use ureq::http::request::Builder;
use ureq::http::{Method, Request, StatusCode, header};
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig};

/// Where a broker on this machine listens.
const DEFAULT_URL: &str = "http://127.0.0.1:8161";
/// The port of the HTTP listener unless a URL says otherwise.
const DEFAULT_PORT: u16 = 8161;
/// A broker that takes longer than this to connect is not there.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);
/// A member of a cluster that takes longer than this to say that it is ready is passed over.
const READY_WITHIN: Duration = Duration::from_secs(3);
/// Long enough for a purge or a drain of a full store.
const ANSWER_WITHIN: Duration = Duration::from_secs(300);
/// Items of a page, where the caller chooses.
const PAGE: usize = 1_000;
/// Bytes of an answer at most.
const MAX_ANSWER_BYTES: u64 = 256 << 20;

/// Options of every operator's command.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Broker")]
pub(crate) struct ApiArgs {
    #[command(flatten)]
    target: Resolved<Target>,
    /// Send the request to another broker of the network, over the links
    #[arg(long, global = true, value_name = "BROKER")]
    at: Option<String>,
    /// Print JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Also print default settings and internal objects on a terminal, and with 'explain' the rules that did not apply
    #[arg(long, short = 'v', global = true)]
    pub(crate) verbose: bool,
}

/// A broker's REST interface.
#[derive(Clone)]
pub(crate) struct Api {
    agent: ureq::Agent,
    root: String,
    /// Prefix of the paths.
    prefix: String,
    login: Option<String>,
    /// What to do about a refused login.
    login_advice: &'static str,
    /// The time after which no request waits for its answer.
    deadline: Option<Instant>,
    pub(crate) json: bool,
    /// Output for a terminal, without default settings and internal objects.
    pub(crate) is_brief: bool,
}

impl ApiArgs {
    /// The same for another broker.
    pub(crate) fn at(&self, url: &str) -> Self {
        let target = Target { url: Some(url.to_owned()), ..self.target.0.clone() };
        Self { target: Resolved(target), ..self.clone() }
    }

    /// The broker and the login, for work that is done over AMQP.
    pub(crate) fn into_target(self) -> Outcome<Target> {
        match self.at {
            Some(_) => Err(Failure::usage(
                "this command requires a direct connection to the broker: use --url instead of --at",
            )),
            None => Ok(self.target.0),
        }
    }

    /// The interface of the broker that is meant.
    pub(crate) fn connect(self) -> Outcome<Api> {
        // The default HTTP port of a host may belong to another broker than its AMQP port.
        if self.target.0.url.as_deref().is_some_and(|url| url.parse::<Url>().is_ok()) {
            super::clients::check_same_broker(&self.target.0, &session(&self.target.0)?)?;
        }
        self.interface()
    }

    fn interface(self) -> Outcome<Api> {
        let Resolved(target) = self.target;
        let place = Place::parse(target.url.as_deref().unwrap_or(DEFAULT_URL))?;
        // The system's authorities are many files, which nobody needs without TLS.
        let tls = place.root.starts_with("https:").then(|| tls(&target)).transpose()?;
        let password = target.password.or(place.password);
        let by_password = password.is_some() || target.certificate.is_none();
        let user = target.user.or(place.user).filter(|_| by_password);
        let login = user.map(|user| basic(&user, &password.unwrap_or_default()));
        let login_advice = if by_password {
            "specify --user and --password, or set POSTROAD_USER and POSTROAD_PASSWORD"
        } else {
            "the certificate matches no user of this broker, or the listener does not request client certificates: see the broker's log"
        };
        let config = ureq::Agent::config_builder()
            .tls_config(tls.unwrap_or_default())
            .http_status_as_error(false)
            .proxy(None)
            .max_redirects(0)
            .timeout_connect(Some(CONNECT_WITHIN))
            .timeout_global(Some(ANSWER_WITHIN))
            .build();
        let at = self.at.map(|broker| format!("/at/{}", percent_encoded(&broker)));
        let prefix = format!("/api/v1{}", at.unwrap_or_default());
        Ok(Api {
            agent: config.new_agent(),
            root: place.root,
            prefix,
            login,
            login_advice,
            deadline: None,
            json: self.json,
            is_brief: !self.json && !self.verbose && std::io::stdout().is_terminal(),
        })
    }
}

/// Asks the broker of an HTTP URL for its identity and its AMQP ports.
pub(crate) fn session(target: &Target) -> Outcome<Session> {
    ApiArgs { target: Resolved(target.clone()), at: None, json: false, verbose: false }
        .interface()?
        .view(&Path::of("session"))
}

/// An HTTP URL with its port and its path prefix, and without credentials.
pub(crate) fn http_root(url: &str) -> Outcome<String> {
    Ok(Place::parse(url)?.root)
}

/// Whether the broker of a target takes clients now. Without HTTP, whether it takes a connection.
pub(super) fn is_ready(target: &Target) -> bool {
    let url = target.url.as_deref().unwrap_or(DEFAULT_URL);
    if let Ok(Url { host, port, .. }) = url.parse() {
        let mut addresses = (host, port).to_socket_addrs().into_iter().flatten();
        return addresses.any(|address| TcpStream::connect_timeout(&address, READY_WITHIN).is_ok());
    }
    let api = ApiArgs { target: Resolved(target.clone()), at: None, json: false, verbose: false }.connect();
    api.is_ok_and(|api| {
        let request =
            api.agent.get(format!("{}/readyz", api.root)).config().timeout_global(Some(READY_WITHIN));
        request.build().call().is_ok_and(|answer| answer.status().is_success())
    })
}

/// The TLS settings of the HTTP client.
fn tls(target: &Target) -> Outcome<TlsConfig> {
    let trust = target.trust.clone().unwrap_or_else(Trust::of_system);
    let authorities: Vec<_> = trust.authorities().map(|der| Certificate::from_der(der).to_owned()).collect();
    let own =
        target.certificate.as_ref().map(|(certificate, key)| -> Result<_, Box<dyn std::error::Error>> {
            let mut chain = Vec::new();
            for item in ureq::tls::parse_pem(read_pem(certificate)?.as_bytes()) {
                if let PemItem::Certificate(certificate) = item? {
                    chain.push(certificate.to_owned());
                }
            }
            let key = read_key_pem(key, target.passphrase.as_deref())?;
            Ok(ClientCert::new_with_certs(&chain, PrivateKey::from_pem(key.as_bytes())?))
        });
    let unusable = |error| Failure::usage(format!("the client certificate can't be used: {error}"));
    Ok(TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&authorities))
        .client_cert(own.transpose().map_err(unusable)?)
        .unversioned_rustls_crypto_provider(postroad_tls::provider())
        .build())
}

/// A URL taken apart.
#[derive(Debug, PartialEq, Eq)]
struct Place {
    root: String,
    user: Option<String>,
    password: Option<String>,
}

impl Place {
    fn parse(url: &str) -> Outcome<Self> {
        let bad = |why: &str| {
            // A password may stand before the last `@`, and a token behind `?`.
            let url = url.rsplit_once('@').map_or_else(|| url.to_owned(), |(_, rest)| format!("…@{rest}"));
            let url = url.split_once('?').map_or_else(|| url.clone(), |(server, _)| format!("{server}?…"));
            Failure::usage(format!("'{url}' is not a valid broker URL: {why}"))
                .with_advice("use --url http://HOST:PORT, or set POSTROAD_URL")
        };
        let UrlParts { scheme, login, address, path } = UrlParts::of(url);
        let scheme = scheme.ok_or_else(|| bad("the scheme is missing"))?;
        if path.starts_with(['?', '#']) && path.contains('@') {
            return Err(bad("percent-encode ? and # in the password as %3F and %23"));
        }
        let (name, port) = split_address(address).map_err(bad)?;
        let port = port
            .map_or(Ok(DEFAULT_PORT), str::parse)
            .map_err(|_| bad("the port must be a number up to 65535"))?;
        if name.is_empty() {
            return Err(bad("the host is missing"));
        }
        let root = match scheme {
            "http" | "https" if path.split('/').any(|part| part == "api") || path.contains(['?', '#']) => {
                return Err(bad("a path is not allowed"));
            }
            // A proxy may serve the broker below a prefix.
            "http" | "https" => {
                format!("{scheme}://{}{path}", join_address(name, port)).trim_end_matches('/').to_owned()
            }
            // Set for clients; the broker's HTTP listener is on the same host.
            "amqp" => format!("http://{}", join_address(name, DEFAULT_PORT)),
            "amqps" => format!("https://{}", join_address(name, DEFAULT_PORT)),
            _ => return Err(bad("the scheme must be http or https")),
        };
        // Read as clients' commands read it.
        let server = login.map_or_else(|| address.to_owned(), |login| format!("{login}@{address}"));
        let Url { user, password, .. } = server.parse().map_err(|error: UrlError| bad(&error.to_string()))?;
        Ok(Self { root, user, password })
    }
}

/// An answer: what it says, and whether the request made something.
pub(crate) struct Answer {
    pub(crate) body: Value,
    pub(crate) created: bool,
}

/// An answer as the type that the broker wrote it from. The answer itself stays for `--json`: it may have more members.
pub(crate) fn read<T: DeserializeOwned>(answer: &Value) -> Outcome<T> {
    T::deserialize(answer)
        .map_err(|error| Failure::failed(format!("the broker's response can't be read: {error}")))
}

impl Api {
    /// The interface of another broker of the network, over the links.
    pub(crate) fn over_links(&self, broker: &str) -> Self {
        Self { prefix: format!("/api/v1/at/{}", percent_encoded(broker)), ..self.clone() }
    }

    /// The same for reads that may take only so long, all together.
    pub(crate) fn within(&self, limit: Duration) -> Self {
        Self { deadline: Some(Instant::now() + limit), ..self.clone() }
    }

    /// Reads a resource as its type.
    pub(crate) fn view<T: DeserializeOwned>(&self, path: &Path) -> Outcome<T> {
        read(&self.get(path)?)
    }

    /// All items of a collection as their type.
    pub(crate) fn views<T: DeserializeOwned>(&self, path: &Path) -> Outcome<Vec<T>> {
        self.list(path)?.iter().map(read).collect()
    }

    /// Reads a resource.
    pub(crate) fn get(&self, path: &Path) -> Outcome<Value> {
        Ok(self.send(Method::GET, path, None)?.body)
    }

    /// Reads a resource that may be absent: `None` for 404.
    pub(crate) fn find(&self, path: &Path) -> Outcome<Option<Value>> {
        let (status, body) = self.exchange(Method::GET, path, None)?;
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        self.judged(status, &body).map(|answer| Some(answer.body))
    }

    /// All items of a collection, page by page.
    pub(crate) fn list(&self, path: &Path) -> Outcome<Vec<Value>> {
        let Items { mut items, mut next } = self.view(path)?;
        while let Some(after) = next {
            let page: Items<Value> = self.view(&path.clone().query("after", &after))?;
            items.extend(page.items);
            next = page.next;
        }
        Ok(items)
    }

    /// The first items of a collection whose pages are of a size that the caller says, on as many pages as that takes.
    pub(crate) fn first(&self, path: &Path, max: usize) -> Outcome<Vec<Value>> {
        Ok(first(path, max, |page| self.get(page).map(Some))?.unwrap_or_default())
    }

    /// As [`Self::first`], of a collection that may be absent: `None` for 404.
    pub(crate) fn find_first(&self, path: &Path, max: usize) -> Outcome<Option<Vec<Value>>> {
        first(path, max, |page| self.find(page))
    }

    /// Creates or replaces a resource.
    pub(crate) fn put(&self, path: &Path, body: Map<String, Value>) -> Outcome<Answer> {
        self.send(Method::PUT, path, Some(body))
    }

    /// Changes a resource.
    pub(crate) fn patch(&self, path: &Path, body: Map<String, Value>) -> Outcome<Answer> {
        self.send(Method::PATCH, path, Some(body))
    }

    /// Does something to a resource, or adds one to a collection.
    pub(crate) fn post(&self, path: &Path, body: Map<String, Value>) -> Outcome<Answer> {
        self.send(Method::POST, path, Some(body))
    }

    /// Removes a resource.
    pub(crate) fn delete(&self, path: &Path) -> Outcome<Value> {
        Ok(self.send(Method::DELETE, path, None)?.body)
    }

    /// Reads bytes.
    pub(crate) fn bytes(&self, path: &Path) -> Outcome<Vec<u8>> {
        let request = self.request(Method::GET, path).body(()).map_err(|error| odd(&error))?;
        let mut response = self.agent.run(request).map_err(|error| self.unreachable(&error))?;
        if !response.status().is_success() {
            let text = response.body_mut().read_to_string().unwrap_or_default();
            return self.judged(response.status(), &text).map(|_| Vec::new());
        }
        let read = response.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_vec();
        read.map_err(|error| self.unanswered(&error))
    }

    /// Reads a stream of events until the broker ends it.
    pub(crate) fn follow(&self, path: &Path, mut each: impl FnMut(Value) -> Outcome) -> Outcome {
        let request = self.request(Method::GET, path).header(header::ACCEPT, "text/event-stream").body(());
        let request =
            self.agent.configure_request(request.map_err(|error| odd(&error))?).timeout_global(None).build();
        let mut response = self.agent.run(request).map_err(|error| self.unreachable(&error))?;
        if !response.status().is_success() {
            let text = response.body_mut().read_to_string().unwrap_or_default();
            return self.judged(response.status(), &text).map(drop);
        }
        for line in BufReader::new(response.into_body().into_reader()).lines() {
            let line = line.map_err(|error| Failure::failed(format!("the connection was lost: {error}")))?;
            // Other lines are the event's name, and signs of life.
            if let Some(event) = line.strip_prefix("data:").and_then(|text| serde_json::from_str(text).ok()) {
                each(event)?;
            }
        }
        Ok(())
    }

    /// The answer, or the refusal.
    fn judged(&self, status: StatusCode, body: &str) -> Outcome<Answer> {
        let json: Option<Value> = serde_json::from_str(body).ok();
        if status.is_success() {
            let Some(body) = json else {
                return Err(Failure::failed(
                    "the response is not JSON: is this the HTTP listener of a broker?",
                ));
            };
            return Ok(Answer { body, created: status == StatusCode::CREATED });
        }
        let Some(Problem { code, message, detail, .. }) = json.and_then(|json| read(&json).ok()) else {
            return Err(Failure::failed(format!(
                "HTTP status {status}: is this the HTTP listener of a broker?"
            )));
        };
        let failure = Failure::failed(format!("{message} [{code}]"))
            .with_code(&code)
            .with_field(detail["field"].as_str());
        Err(if status == StatusCode::UNAUTHORIZED { failure.with_advice(self.login_advice) } else { failure })
    }

    fn send(&self, method: Method, path: &Path, body: Option<Map<String, Value>>) -> Outcome<Answer> {
        let (status, body) = self.exchange(method, path, body)?;
        self.judged(status, &body)
    }

    fn exchange(
        &self,
        method: Method,
        path: &Path,
        body: Option<Map<String, Value>>,
    ) -> Outcome<(StatusCode, String)> {
        let request = self.request(method, path).header(header::ACCEPT, "application/json");
        let answered = match body {
            Some(body) => {
                let request = request.header(header::CONTENT_TYPE, "application/json");
                self.agent.run(request.body(Value::Object(body).to_string()).map_err(|error| odd(&error))?)
            }
            None => {
                let left =
                    self.deadline.map_or(ANSWER_WITHIN, |at| at.saturating_duration_since(Instant::now()));
                if left.is_zero() {
                    return Err(late());
                }
                let request = self.agent.configure_request(request.body(()).map_err(|error| odd(&error))?);
                self.agent.run(request.timeout_global(Some(left)).build())
            }
        };
        let mut response = answered.map_err(|error| match error {
            ureq::Error::Timeout(_) if self.deadline.is_some() => late(),
            ureq::Error::Timeout(Timeout::Resolve | Timeout::Connect) => self.unreachable(&error),
            ureq::Error::Timeout(_) => self.unanswered(&error),
            _ => self.unreachable(&error),
        })?;
        let text = response.body_mut().with_config().limit(MAX_ANSWER_BYTES).read_to_string();
        Ok((response.status(), text.map_err(|error| self.unanswered(&error))?))
    }

    fn request(&self, method: Method, path: &Path) -> Builder {
        let request =
            Request::builder().method(method).uri(format!("{}{}{}", self.root, self.prefix, path.0));
        self.login.iter().fold(request, |request, login| request.header(header::AUTHORIZATION, login))
    }

    /// The broker has the request; nobody here knows what came of it.
    fn unanswered(&self, error: &ureq::Error) -> Failure {
        Failure::failed(format!(
            "the request was sent to the broker at {}, but no response arrived: {error}",
            self.root
        ))
        .with_advice(
            "the request may have been executed or may still be running: check its result before retrying",
        )
    }

    fn unreachable(&self, error: &ureq::Error) -> Failure {
        if let ureq::Error::Io(error) = error
            && let Some(reason) = postroad_tls::reason(error)
        {
            return Failure::unreachable(format!("TLS connection to {} failed: {reason}", self.root))
                .with_advice(tls_advice(&reason));
        }
        let advice = match error {
            ureq::Error::Protocol(_) if self.root.ends_with(":5672") || self.root.ends_with(":5671") => {
                "this is the AMQP port: use the HTTP listener, usually on port 8161"
            }
            ureq::Error::Protocol(_) if self.root.starts_with("http://") => {
                "the server did not respond with plain HTTP. If the broker uses TLS, use https:// in --url or POSTROAD_URL"
            }
            _ => {
                "start it with 'postroad serve' or 'postroad dev', or specify another broker with --url or POSTROAD_URL"
            }
        };
        Failure::unreachable(format!("the broker at {} can't be reached: {error}", self.root))
            .with_advice(advice)
    }
}

fn late() -> Failure {
    Failure::failed("request timed out")
}

fn odd(error: &ureq::http::Error) -> Failure {
    Failure::usage(format!("failed to build the request: {error}"))
}

fn first(
    path: &Path,
    max: usize,
    fetch: impl Fn(&Path) -> Outcome<Option<Value>>,
) -> Outcome<Option<Vec<Value>>> {
    let (mut items, mut after): (Vec<Value>, Option<String>) = (Vec::new(), None);
    loop {
        let size = (max - items.len()).min(PAGE);
        let mut wanted = path.clone().query("max", &size.to_string());
        if let Some(next) = &after {
            wanted = wanted.query("after", next);
        }
        let Some(page) = fetch(&wanted)? else { return Ok(None) };
        let page: Items<Value> = read(&page)?;
        items.extend(page.items);
        after = page.next;
        if after.is_none() || items.len() >= max {
            items.truncate(max);
            return Ok(Some(items));
        }
    }
}

/// A path below `/api/v1`, built from names that may hold anything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Path(String);

impl Path {
    /// A collection.
    pub(crate) fn of(collection: &str) -> Self {
        Self(format!("/{collection}"))
    }

    /// Appends a name to the path.
    pub(crate) fn name(mut self, name: &str) -> Self {
        self.0.push('/');
        self.0.push_str(&percent_encoded(name));
        self
    }

    /// A word of the interface below.
    pub(crate) fn word(mut self, word: &str) -> Self {
        self.0.push('/');
        self.0.push_str(word);
        self
    }

    /// A parameter.
    pub(crate) fn query(mut self, name: &str, value: &str) -> Self {
        let separator = if self.0.contains('?') { '&' } else { '?' };
        self.0.push(separator);
        self.0.push_str(&format!("{name}={}", percent_encoded(value)));
        self
    }

    /// A parameter that is there or not.
    pub(crate) fn flag(self, name: &str, set: bool) -> Self {
        if set { self.query(name, "true") } else { self }
    }
}

/// The header of HTTP Basic (RFC 7617).
fn basic(user: &str, password: &str) -> String {
    use base64::Engine as _;
    let coded = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
    format!("Basic {coded}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root(url: &str) -> Option<String> {
        Place::parse(url).ok().map(|place| place.root)
    }

    /// 2,500 items on pages of at most 700, whatever is asked for.
    #[test]
    fn the_first_items_come_on_as_many_pages_as_they_take() {
        let page = |path: &Path| {
            let number =
                |name: &str| path.0.split(['?', '&']).find_map(|part| part.strip_prefix(name)?.parse().ok());
            let (from, size): (u64, u64) = (number("after=").unwrap_or(0), number("max=").unwrap_or(0));
            assert!((1..=PAGE as u64).contains(&size), "{}", path.0);
            let to = 2_500.min(from + size.min(700));
            let items: Vec<u64> = (from..to).collect();
            let next = (to < 2_500).then(|| to.to_string());
            Ok(Some(serde_json::json!({ "items": items, "next": next })))
        };
        for (max, found) in [(10, 10), (2_000, 2_000), (20_000, 2_500)] {
            let items = first(&Path::of("queues"), max, page).ok().flatten().unwrap_or_default();
            assert_eq!(items.len(), found);
            assert_eq!(items.last().and_then(Value::as_u64), Some(found as u64 - 1));
        }
    }

    #[test]
    fn urls_lead_to_the_http_listener() {
        for (url, expected) in [
            ("http://127.0.0.1:8161", Some("http://127.0.0.1:8161")),
            ("http://broker", Some("http://broker:8161")),
            ("http://broker:80/", Some("http://broker:80")),
            ("http://[::1]:9000", Some("http://[::1]:9000")),
            ("http://[::1]", Some("http://[::1]:8161")),
            ("amqp://broker:5672", Some("http://broker:8161")),
            ("https://broker", Some("https://broker:8161")),
            ("amqps://broker:5671", Some("https://broker:8161")),
            ("broker:8161", None),
            ("http://", None),
            ("http://proxy:80/mq/hamburg/", Some("http://proxy:80/mq/hamburg")),
            ("http://broker/api/v1", None),
        ] {
            assert_eq!(root(url).as_deref(), expected, "{url}");
        }
        for url in ["http://jo:s3cret@b:99999", "amqp://jo:123#s3cret@b"] {
            assert!(!Place::parse(url).unwrap_err().what().contains("s3cret"), "{url}");
        }
        let place = Place::parse("http://jo:s3c:ret%40@broker").unwrap();
        assert_eq!((place.user.as_deref(), place.password.as_deref()), (Some("jo"), Some("s3c:ret@")));
    }

    #[test]
    fn names_are_percent_encoded() {
        let path = Path::of("channels")
            .name("eur/rates é")
            .word("purge")
            .query("filter", "a = 'b'")
            .flag("force", true);
        assert_eq!(path.0, "/channels/eur%2Frates%20%C3%A9/purge?filter=a%20%3D%20%27b%27&force=true");
    }
}
