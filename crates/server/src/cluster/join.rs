//! How a machine with an empty data folder becomes a member.

use crate::ServeError;
use crate::auth::login::read_password;
use crate::cluster::call;
use crate::cluster::fetch::{Fetched, fetch};
use crate::cluster::relay::{EMPTY, turning_away};
use crate::cluster::{MemberError, MemberInfo};
use crate::http::{Joined, Joining};
use crate::reactor::tls::Certificates;
use crate::startup::broker::Bound;
use axum::body::Body;
use axum::http::request::Builder;
use axum::http::{Request, Response, StatusCode, Uri, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::body::Incoming;
use postroad_config::{Config, Password, member_url};
use postroad_durable::member::Transfer;
use postroad_model::release::is_current;
use postroad_tls::Vouching;
use std::net::UdpSocket;
use std::time::Duration;

/// The port of the HTTP listener unless a URL says otherwise.
const PORT: u16 = 8161;
/// The environment variable with the default of `[cluster] advertise`.
const ADVERTISE: &str = "POSTROAD_ADVERTISE";
/// How long a member that wants to join waits before it asks again.
const REST: Duration = Duration::from_millis(300);
/// How often a new member asks for the state before it asks to join again.
const TRIES: u32 = 100;
/// The largest status of a broker, in bytes. It lists links and stopped definitions.
const LONGEST_STATUS: usize = 16 << 20;

/// Where somebody asks to join, and as whom.
#[derive(Debug, PartialEq, Eq)]
struct Contact {
    url: String,
    login: Option<String>,
}

impl Contact {
    /// `HOST`, `HOST:PORT` or `http(s)://[USER:PASSWORD@]HOST[:PORT]`. Without a scheme `tls` says which.
    fn parse(text: &str, tls: bool) -> Result<Self, MemberError> {
        let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + 3));
        let (login, host) = rest.rsplit_once('@').map_or((None, rest), |(login, host)| (Some(login), host));
        let text = format!("{scheme}{host}");
        let url = member_url(&text, tls, PORT).map_err(|why| MemberError::Address(text, why))?;
        let from_environment = || {
            let name = std::env::var("POSTROAD_USER").ok()?;
            Some(format!(
                "{name}:{}",
                Password::Environment("POSTROAD_PASSWORD".to_owned()).read().unwrap_or_default()
            ))
        };
        Ok(Self { url, login: login.map(str::to_owned).or_else(from_environment) })
    }
}

/// The URL that `[cluster] advertise` gives this member; the parts that it leaves out are those of the HTTP listener.
pub(crate) fn advertised(config: &Config) -> Result<Option<String>, MemberError> {
    let text = config
        .cluster
        .advertise
        .clone()
        .or_else(|| std::env::var(ADVERTISE).ok().filter(|it| !it.is_empty()));
    let Some(text) = text else { return Ok(None) };
    let http = config.listeners.iter().filter(|listener| listener.serves_members());
    let http =
        http.min_by_key(|listener| (listener.is_loopback(), !listener.tls)).ok_or(MemberError::NoListener)?;
    member_url(&text, http.tls, http.port).map(Some).map_err(|why| MemberError::Address(text, why))
}

/// Whether this machine may found the cluster: it has `bootstrap`, and is the first of these members.
pub(crate) fn is_bootstrapping(config: &Config, places: &[String]) -> Result<bool, MemberError> {
    let (true, Some(first)) = (config.cluster.bootstrap, places.first()) else { return Ok(false) };
    let Some(own) = advertised(config)? else { return Err(MemberError::NoAdvertise) };
    Ok(Contact::parse(first, own.starts_with("https:"))?.url == own)
}

/// Whether all these machines wait with empty data folders. Then no cluster exists that a founder would split.
async fn are_empty(contacts: &[Contact], certificates: &Certificates) -> bool {
    for contact in contacts {
        let Ok(request) = Request::get(EMPTY).body(Body::empty()) else { return false };
        let answer = call::ask(&contact.url, certificates, request).await;
        if !answer.is_ok_and(|answer| answer.status() == StatusCode::NO_CONTENT) {
            return false;
        }
    }
    true
}

/// How the wait of a machine with an empty data folder has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entered {
    /// It is a member.
    Joined,
    /// It is to start as a single broker, which the others then join.
    Founds,
}

/// The URL of a listener. One on all addresses is reached at the one that leads to `towards`.
fn own_address(http: &Bound, towards: &str) -> String {
    let scheme = if http.tls { "https" } else { "http" };
    let mut address = http.address;
    if address.ip().is_unspecified() {
        let authority = towards.split_once("://").map_or(towards, |(_, authority)| authority);
        let own = UdpSocket::bind((address.ip(), 0)).and_then(|socket| {
            socket.connect(authority)?;
            socket.local_addr()
        });
        address.set_ip(own.map_or(address.ip(), |own| own.ip()));
    }
    format!("{scheme}://{address}")
}

/// Joins the cluster at one of these places, and stores its state. Waits while nobody is there.
///
/// # Errors
/// If the cluster refuses, or the state can't be stored.
pub(crate) async fn join(config: &Config, bound: &[Bound], places: &[String]) -> Result<Entered, ServeError> {
    let certificates = Certificates::read(config)?;
    turning_away(bound, &certificates, true, ask_everywhere(config, bound, places, &certificates)).await
}

async fn ask_everywhere(
    config: &Config,
    bound: &[Bound],
    places: &[String],
    certificates: &Certificates,
) -> Result<Entered, ServeError> {
    let http = bound.iter().filter(|bound| bound.serves_members());
    let http = http.min_by_key(|bound| (bound.loopback, !bound.tls)).ok_or(MemberError::NoListener)?;
    let mut contacts =
        places.iter().map(|place| Contact::parse(place, http.tls)).collect::<Result<Vec<_>, _>>()?;
    // A broker without a file has one user, its administrator.
    if let Some(admin) = config.users.first().filter(|_| config.development) {
        let login = read_password(admin)?.map(|password| format!("{}:{password}", admin.name));
        contacts.iter_mut().filter(|it| it.login.is_none()).for_each(|it| it.login.clone_from(&login));
    }
    let mut told = std::collections::BTreeMap::new();
    let may_found = is_bootstrapping(config, places)?;
    for contact in contacts.iter().cycle() {
        if may_found && *contact == contacts[0] && are_empty(&contacts[1..], certificates).await {
            tracing::info!("no other member has data: bootstrapping the cluster");
            return Ok(Entered::Founds);
        }
        let address = advertised(config)?.unwrap_or_else(|| own_address(http, &contact.url));
        // All members may have the same list.
        if address == contact.url && contacts.iter().any(|other| other.url != address) {
            continue;
        }
        check_certificate(config, &address)?;
        let joining = Joining { info: MemberInfo::new(config, address), found_at: contact.url.clone() };
        let why = match ask_to_join(contact, &joining, certificates).await {
            Ok(joined) => match fetch_first(config, contact, certificates, &joined).await? {
                Fetched::Stored => {
                    tracing::info!(member = joined.member, cluster = contact.url, "joined the cluster");
                    return Ok(Entered::Joined);
                }
                Fetched::Later(why) => why,
            },
            Err(Refusal::Final(why)) => return Err(MemberError::Refused(contact.url.clone(), why).into()),
            Err(Refusal::Older) => return Err(MemberError::OlderCluster(contact.url.clone()).into()),
            Err(Refusal::Later(why)) => why,
        };
        if told.get(&contact.url) != Some(&why) {
            tracing::info!(cluster = contact.url, why, "waiting to join the cluster");
            // The wait has no limit, and the other members may start only after this one.
            crate::tell_ready();
            told.insert(&contact.url, why);
        }
        tokio::time::sleep(REST).await;
    }
    Err(MemberError::Refused(String::new(), "no address was specified".to_owned()).into())
}

/// Refuses to become a member that the others could not call. Where they trust the system's authorities, only they can tell.
fn check_certificate(config: &Config, address: &str) -> Result<(), MemberError> {
    let (Some(certificate), Some(ca)) = (&config.tls.certificate, &config.tls.ca) else { return Ok(()) };
    let url = address.parse::<Uri>().ok().filter(|url| url.scheme_str() == Some("https"));
    let Some(host) = url.as_ref().and_then(Uri::host).map(|host| host.trim_matches(['[', ']'])) else {
        return Ok(());
    };
    let vouching = Vouching::read(certificate, ca).map_err(|error| error.to_string());
    let checked = vouching.and_then(|vouching| vouching.authority_for(host).map(drop));
    checked.map_err(|why| MemberError::Certificate { host: host.to_owned(), why })
}

/// Fetches the state as a new member. While its own entry is not on a majority of the disks there is none to be had.
async fn fetch_first(
    config: &Config,
    contact: &Contact,
    certificates: &Certificates,
    joined: &Joined,
) -> Result<Fetched, ServeError> {
    let mut transfer = Transfer::first(joined.member);
    (transfer.sources, transfer.secret) = (vec![contact.url.clone()], joined.secret.clone());
    let mut tries = 0;
    loop {
        tries += 1;
        match fetch(config, certificates, transfer.clone()).await? {
            Fetched::Later(_) if tries < TRIES => {}
            fetched => return Ok(fetched),
        }
    }
}

enum Refusal {
    /// Try again: the answer may differ in a moment.
    Later(String),
    Final(String),
    /// The broker there runs at a compatibility below 0.7.
    Older,
}

/// Sends a request with the contact's credentials.
async fn ask(
    contact: &Contact,
    mut request: Builder,
    body: Body,
    certificates: &Certificates,
) -> Result<Response<Incoming>, Refusal> {
    if let Some(login) = &contact.login {
        request = request.header(header::AUTHORIZATION, format!("Basic {}", STANDARD.encode(login)));
    }
    let request = request.body(body).map_err(|error| Refusal::Final(error.to_string()))?;
    let answer = call::ask(&contact.url, certificates, request).await.map_err(Refusal::Later)?;
    if answer.status() == StatusCode::SERVICE_UNAVAILABLE {
        return Err(Refusal::Later(call::reason(answer).await));
    }
    Ok(answer)
}

/// Checks the broker's compatibility first, because an older release would admit this member.
async fn check_compatibility(contact: &Contact, certificates: &Certificates) -> Result<(), Refusal> {
    let answer = ask(contact, Request::get("/api/v1/status"), Body::empty(), certificates).await?;
    if answer.status() != StatusCode::OK {
        // The request to join reports wrong credentials. If it succeeds, the start checks the fetched settings.
        return Ok(());
    }
    let text = axum::body::to_bytes(Body::new(answer), LONGEST_STATUS).await;
    let text = text.map_err(|error| Refusal::Later(error.to_string()))?;
    let status: serde_json::Value =
        serde_json::from_slice(&text).map_err(|error| Refusal::Final(error.to_string()))?;
    if status["compatibility"].as_str().is_some_and(is_current) { Ok(()) } else { Err(Refusal::Older) }
}

async fn ask_to_join(
    contact: &Contact,
    joining: &Joining,
    certificates: &Certificates,
) -> Result<Joined, Refusal> {
    check_compatibility(contact, certificates).await?;
    let body = serde_json::to_vec(joining).map_err(|error| Refusal::Final(error.to_string()))?;
    let request = Request::post("/api/v1/members").header(header::CONTENT_TYPE, "application/json");
    let answer = ask(contact, request, Body::from(body), certificates).await?;
    if answer.status() != StatusCode::OK {
        return Err(Refusal::Final(call::reason(answer).await));
    }
    let text = axum::body::to_bytes(Body::new(answer), call::LONGEST_ANSWER).await;
    let text = text.map_err(|error| Refusal::Later(error.to_string()))?;
    serde_json::from_slice(&text).map_err(|error| Refusal::Final(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_host_or_a_url() {
        let url = |text| Contact::parse(text, false).unwrap().url;
        assert_eq!(url("a.example"), "http://a.example:8161");
        assert_eq!(url("127.0.0.1:99"), "http://127.0.0.1:99");
        assert_eq!(url("https://a.example/"), "https://a.example:8161");
        let contact = Contact::parse("http://jo:p@ss@a.example:80", true).unwrap();
        assert_eq!(contact, Contact { url: "http://a.example:80".into(), login: Some("jo:p@ss".into()) });
    }
}
