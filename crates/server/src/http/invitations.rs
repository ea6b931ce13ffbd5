//! `/api/v1/invitations`: two sites are linked by one line of text, which one operator makes and the other one pastes.
//!
//! The line says where this broker is reached, which authorities vouch for its certificate, and how the other one logs in. Its
//! password is good for one exchange, which `auth::exchange` describes.

use super::App;
use super::body::{JsonBody, NoParams};
use super::errors::{ApiError, ApiResult};
use super::grants::Grant;
use super::shapes;
use super::users::{check_not_in_file, follow};
use crate::auth::exchange::successor;
use crate::auth::link_files::LinkFiles;
use crate::auth::login::since_1970;
use crate::auth::passwords::{make, random};
use crate::cluster::Amendment;
use crate::handoff::admin::{AdminError, Change};
use crate::reactor::protocols::amqp_listeners;
use axum::Json;
use axum::response::Response as HttpResponse;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use postroad_api::{Invited, LinkOrder, Remarks, ask};
use postroad_config::{Config, Protocol, TlsSettings, host_name};
use postroad_model::definition::{
    Endpoint, Initiate, LinkAuth, LinkRights, LinkSettings, Plain, UserSettings,
};
use postroad_model::fields::{Members, Settings};
use postroad_model::name::check_broker_name;
use postroad_model::refusal::Code;
use postroad_tls::Vouching;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

/// How long the other operator has to paste the line.
const VALID_MS: u64 = 3_600_000;
/// Each line begins so; the number is that of its form.
const PREFIX: &str = "prl1.";

/// What this broker tells others of itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reach {
    /// Its AMQP listeners, as a neighbour writes them.
    addresses: Vec<String>,
    /// The port of each AMQP listener, and whether it has TLS. Those for other machines come first.
    pub(super) ports: Vec<(u16, bool)>,
    /// All listeners, as REST shows them.
    pub(super) listeners: Vec<serde_json::Value>,
    tls: TlsSettings,
    /// Where the passwords and authorities of accepted invitations are kept.
    secrets: LinkFiles,
}

impl Reach {
    /// Of a broker with these sockets.
    pub(crate) fn of(config: &Config, bound: &[(Protocol, SocketAddr)]) -> Self {
        let protocol = amqp_listeners(config);
        let amqp = || {
            let listeners = config.listeners.iter().zip(bound);
            listeners
                .filter(|(listener, _)| listener.protocol == protocol && !listener.options.proxy_protocol)
        };
        // Listeners for this machine alone are of use only where there are no others.
        let (remote, safe) =
            (amqp().any(|(listener, _)| !listener.is_loopback()), amqp().any(|(listener, _)| listener.tls));
        let wanted =
            amqp().filter(|(listener, _)| listener.tls == safe && (!remote || !listener.is_loopback()));
        let address = |(listener, (_, address)): (&postroad_config::Listener, &(Protocol, SocketAddr))| {
            let scheme = if listener.tls { "amqps" } else { "amqp" };
            let host = match listener.host.parse::<IpAddr>() {
                Ok(ip) if ip.is_unspecified() => host_name(),
                Ok(IpAddr::V6(ip)) => format!("[{ip}]"),
                _ => listener.host.clone(),
            };
            format!("{scheme}://{host}:{}", address.port())
        };
        let (near, far): (Vec<_>, Vec<_>) = amqp().partition(|(listener, _)| listener.is_loopback());
        let listeners = config.listeners.iter().zip(bound);
        let listeners = listeners.map(|(it, (_, address))| serde_json::json!({ "protocol": it.protocol, "address": address, "tls": it.tls }));
        Self {
            listeners: listeners.collect(),
            addresses: wanted.map(address).collect(),
            ports: far
                .iter()
                .chain(&near)
                .map(|(listener, (_, address))| (address.port(), listener.tls))
                .collect(),
            tls: config.tls.clone(),
            secrets: LinkFiles::of(config),
        }
    }
}

/// What the line says.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Invitation {
    /// The broker that invites.
    from: String,
    /// The broker that is invited; it logs in as the user of this name.
    to: String,
    address: Vec<String>,
    password: String,
    /// The password must be exchanged. An inviter of release 0.7 can't do that, and leaves this out.
    #[serde(default)]
    once: bool,
    /// Certificates of authorities, in DER form as base64. None: those count that the other system trusts.
    ca: Vec<String>,
    until: u64,
}

impl Invitation {
    fn line(&self) -> String {
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(json!(self).to_string()))
    }

    fn read(line: &str) -> Option<Self> {
        // Mail programs break long lines.
        let line: String = line.chars().filter(|c| !c.is_whitespace()).collect();
        let bytes = URL_SAFE_NO_PAD.decode(line.strip_prefix(PREFIX)?).ok()?;
        serde_json::from_slice(&bytes)
            .ok()
            .filter(|it: &Self| it.ca.iter().all(|der| STANDARD.decode(der).is_ok()))
    }

    /// The authorities as a PEM file.
    fn pem(&self) -> String {
        let authorities = self.ca.iter().filter_map(|der| STANDARD.decode(der).ok());
        authorities.map(|der| postroad_tls::pem_block("CERTIFICATE", &der)).collect()
    }
}

/// `{"broker": NAME, "address": [URL, …], "allow": [RIGHT, …]}`: makes a user for that broker, and the line.
pub(super) async fn invite(app: App, _: NoParams, JsonBody(mut body): JsonBody) -> ApiResult<Json<Value>> {
    let Some(Value::String(to)) = body.remove("broker") else {
        return Err(ApiError::bad_value(
            "invitation",
            "broker",
            "'broker' must be the name of the invited broker",
        ));
    };
    check_broker_name(&to)?;
    if to == app.info.name {
        return Err(ApiError::bad_value(&to, "broker", "a broker can't be linked to itself"));
    }
    check_not_in_file(&app.info.logins, &to)?;
    let grant = grant_for(&app, &mut body, &to).await?;
    let (members, is_whole) = members(&app);
    let known = if members.is_empty() { &app.info.reach.addresses } else { &members };
    let address = addresses(known, body.remove("address"))?;
    if let Some((other, _)) = body.iter().next() {
        return Err(ApiError::bad_value(
            "invitation",
            other,
            format!("'{other}' is not a valid invitation field"),
        ));
    }
    // The other members show certificates of their own, from the same authority.
    let is_own = |address: &&String| !members.iter().skip(1).any(|other| other == *address);
    let own: Vec<String> = address.iter().filter(is_own).cloned().collect();
    let (ca, mut warnings) =
        vouching(&app.info.reach.tls, if own.is_empty() { &known[..1] } else { &own }).await?;
    if !is_whole && address == *known {
        warnings.push(
            "a member's AMQP address is unknown: specify the addresses of all members with --address"
                .to_owned(),
        );
    }
    let (from, (password, kept), until) = (app.info.name.clone(), make(), since_1970() + VALID_MS);
    let taken = || {
        let text = format!(
            "user '{to}' already exists and is not a broker account: an invitation would replace its password"
        );
        ApiError::coded(Code::NameTaken, &to, text)
    };
    if let Some(grant) = &grant {
        user_of(&app.admin.change().await, &to).await?.ok_or_else(taken)?;
        // First, so that a site whose user was deleted is never without its permissions.
        grant.apply(&app).await?;
    }
    let change = app.admin.change().await;
    let user = user_of(&change, &to).await?.ok_or_else(taken)?;
    let user = UserSettings { password: kept, invited_until: until, ..user };
    let view = change.ask(ask::put_definition(to.clone(), user.wrap())).await?;
    follow(&app.admin, &app.info.logins).await?;
    let without = "has only the permissions that ACL entries grant it: add permissions with --allow send,receive or 'postroad \
         authority create'";
    let rights = Grant::told(grant.as_ref(), &app, &to, without);
    if !view.created {
        warnings.push(format!(
            "{to} can't connect until it accepts this invitation: its password and earlier invitations are no longer valid"
        ));
    }
    warnings.extend(view.warnings);
    let invitation = Invitation { from, to, address, password, once: true, ca, until };
    let (invitation, broker, address) = (invitation.line(), invitation.to, invitation.address);
    Ok(Json(json!(Invited { broker, address, until, warnings, invitation, may: rights })))
}

/// The permissions that a request grants to a broker. Without `allow`, one that has a user or a link here keeps its permissions, and
/// any other one gets none, whatever an earlier broker of its name had.
async fn grant_for(app: &App, body: &mut Members, broker: &str) -> ApiResult<Option<Grant>> {
    if let Some(grant) = Grant::take(body, broker)? {
        return Ok(Some(grant));
    }
    let change = app.admin.change().await;
    let is_known = app.info.logins.in_file().iter().any(|(name, ..)| name == broker)
        || stored::<UserSettings>(&change, broker).await?.is_some()
        || stored::<LinkSettings>(&change, broker).await?.is_some();
    Ok((!is_known).then(|| Grant::nothing(broker)))
}

/// The settings of a definition, if it exists.
async fn stored<S: Plain + Settings + Clone>(change: &Change<'_>, name: &str) -> ApiResult<Option<S>> {
    match change.read(ask::settings::<S>(name.to_owned())).await {
        Ok(held) => Ok(Some(held)),
        Err(AdminError::Refused(refusal)) if refusal.code == S::NOUN.not_found() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The user as whom a broker logs in: the one of an earlier invitation, or a new one. `None`: a client has that name.
async fn user_of(change: &Change<'_>, broker: &str) -> ApiResult<Option<UserSettings>> {
    let new = || UserSettings { brokers: vec![broker.to_owned()], ..UserSettings::default() };
    let held = Some(stored(change, broker).await?.unwrap_or_else(new));
    Ok(held.filter(|user| user.brokers.iter().any(|name| name == broker)))
}

/// The known AMQP addresses of a cluster's members, this one's first, and whether these are all.
fn members(app: &App) -> (Vec<String>, bool) {
    let tls = app.info.reach.ports.iter().any(|(_, tls)| *tls);
    let listeners = app.info.gate.as_ref().map(|gate| gate.transport().listeners(tls)).unwrap_or_default();
    let scheme = if tls { "amqps" } else { "amqp" };
    let urls = listeners.iter().flatten().map(|(host, port)| format!("{scheme}://{host}:{port}"));
    (urls.collect(), listeners.iter().all(Option::is_some))
}

/// The addresses that were written, else those that the broker knows itself.
fn addresses(known: &[String], written: Option<Value>) -> ApiResult<Vec<String>> {
    let address = match written {
        None | Some(Value::Null) => known.to_vec(),
        Some(Value::String(address)) => vec![address],
        Some(value) => serde_json::from_value(value).map_err(|_| {
            ApiError::bad_value(
                "invitation",
                "address",
                "'address' must be a list of strings like amqps://HOST:PORT",
            )
        })?,
    };
    address.iter().try_for_each(|address| Endpoint::parse(address).map(drop))?;
    if address.is_empty() {
        let text = "this broker has no AMQP listener: specify an address at which it is reachable";
        return Err(ApiError::coded(Code::LinkBadAddress, "invitation", text));
    }
    Ok(address)
}

/// The authorities that make the other broker believe this one at all these addresses, and what is worth a warning.
async fn vouching(tls: &TlsSettings, address: &[String]) -> ApiResult<(Vec<String>, Vec<String>)> {
    let endpoints = address.iter().map(|address| Endpoint::parse(address)).collect::<Result<Vec<_>, _>>()?;
    let (safe, open): (Vec<_>, Vec<_>) = endpoints.into_iter().partition(|endpoint| endpoint.tls);
    let warnings = open.iter().map(|Endpoint { host, port, .. }| {
        format!("{host}:{port} is not encrypted: the password and messages can be read in transit")
    });
    let warnings = warnings.collect();
    let (Some(certificate), Some(ca)) = (tls.certificate.clone(), tls.ca.clone()) else {
        return Ok((Vec::new(), warnings));
    };
    let checked = tokio::task::spawn_blocking(move || {
        let vouching = Vouching::read(&certificate, &ca).map_err(|error| error.to_string())?;
        let mut found = Vec::new();
        for Endpoint { host, .. } in &safe {
            let authority = vouching.authority_for(host).map_err(|why| {
                format!("the other broker would not trust this broker's certificate for '{host}': {why}. Use a different \
                     address, or renew the certificate")
            })?;
            let authority = STANDARD.encode(authority);
            if !found.contains(&authority) {
                found.push(authority);
            }
        }
        Ok(found)
    });
    let checked: Result<Vec<String>, String> = checked.await?;
    checked.map(|ca| (ca, warnings)).map_err(|why| ApiError::coded(Code::LinkBadAddress, "invitation", why))
}

/// `{"invitation": LINE, "replace": false, "allow": [RIGHT, …]}`: makes the link.
pub(super) async fn accept(app: App, _: NoParams, JsonBody(mut body): JsonBody) -> ApiResult<HttpResponse> {
    let refused = |why: &str| ApiError::bad_value("invitation", "invitation", why);
    let Some(Value::String(line)) = body.remove("invitation") else {
        return Err(refused("'invitation' must be the line that 'postroad link invite' printed"));
    };
    let invitation = Invitation::read(&line).ok_or_else(|| {
        refused("the invitation is invalid or incomplete: copy the whole line that 'postroad link invite' printed")
    })?;
    if invitation.to != app.info.name {
        let (to, own) = (&invitation.to, &app.info.name);
        return Err(refused(&format!("this invitation is for broker '{to}', but this broker is '{own}'")));
    }
    if invitation.until < since_1970() {
        return Err(refused("this invitation has expired: request a new one"));
    }
    check_broker_name(&invitation.from)?;
    let name = invitation.from.clone();
    let grant = grant_for(&app, &mut body, &name).await?;
    let change = app.admin.change().await;
    let held = stored::<LinkSettings>(&change, &name).await?;
    // Only a link that this broker has called already has permissions of its own to keep.
    let kept_rights = held.as_ref().filter(|held| grant.is_none() && !held.address.is_empty());
    let rights = kept_rights.map_or(LinkRights::Granted, |held| held.rights);
    if rights == LinkRights::Granted {
        check_no_other_user(&app, &change, &name).await?;
    }
    if let Some(held) = held.as_ref().filter(|_| body.get("replace") != Some(&Value::Bool(true))) {
        check_same_broker(held, &invitation).await?;
    }
    let is_replaced = held.as_ref().is_some_and(|held| held.enabled);
    let settings = kept(&app, LinkSettings { rights, ..held.unwrap_or_default() }, invitation).await?;
    drop(change);
    if let Some(grant) = &grant {
        // First, so that the first messages of the link find them.
        grant.apply(&app).await?;
    }
    let without = match rights {
        LinkRights::Granted => "has only the permissions that ACL entries grant it",
        LinkRights::UnlessDenied => {
            "may do everything that no ACL entry denies on this broker: restrict it with --allow"
        }
    };
    let rights = Grant::told(grant.as_ref(), &app, &name, without);
    let change = app.admin.change().await;
    if is_replaced {
        // The settings may be the same. Only a new call shows whether the new password is right.
        change.read(ask::order_link(name.clone(), LinkOrder::Stop)).await?;
    }
    let view = change.ask(ask::put_definition(name, settings.wrap())).await?;
    Ok(shapes::remarked(&view, Remarks { may: Some(rights), ..Remarks::default() }))
}

/// The inviter chooses the name in the line, and must not get the rights of a user here by that.
async fn check_no_other_user(app: &App, change: &Change<'_>, broker: &str) -> ApiResult<()> {
    let in_file = app.info.logins.in_file().into_iter().find(|(name, ..)| name == broker);
    let is_its = match in_file {
        Some((.., brokers)) => brokers.iter().any(|name| name == broker),
        None => user_of(change, broker).await?.is_some(),
    };
    let text = format!(
        "user '{broker}' already exists and is not a broker account: the link would inherit its permissions. Rename the user \
         or the broker"
    );
    if is_its { Ok(()) } else { Err(ApiError::coded(Code::NameTaken, broker, text)) }
}

/// The inviter chooses the name in the line, and must not get the rights of another broker's link by that (LNK-23).
async fn check_same_broker(held: &LinkSettings, invitation: &Invitation) -> ApiResult<()> {
    let file = held.ca.clone();
    let read = move || if file.is_empty() { Ok(file) } else { std::fs::read_to_string(file) };
    let authorities = tokio::task::spawn_blocking(read).await?;
    if held.address == invitation.address && authorities.is_ok_and(|pem| pem == invitation.pem()) {
        return Ok(());
    }
    let (name, address) = (&invitation.from, invitation.address.join(", "));
    let text = format!(
        "link '{name}' already exists with a different address or CA: this invitation would transfer its messages and \
         permissions to {address}"
    );
    Err(ApiError::coded(Code::NameTaken, name, text).with_detail(json!({ "field": "replace" })))
}

/// Keeps the secrets in files of their own, and names them in the settings of the link.
async fn kept(app: &App, held: LinkSettings, invitation: Invitation) -> ApiResult<LinkSettings> {
    let (folder, [password, ca]) = (app.info.reach.secrets.clone(), LinkFiles::names(&invitation.from));
    let pem = (!invitation.ca.is_empty()).then(|| invitation.pem());
    let (seed_name, seed) = seed(app, &invitation.from).await?;
    let secret = if invitation.once { successor(&invitation.password, &seed) } else { invitation.password };
    let auth =
        LinkAuth { user: invitation.to, password_file: Some(folder.path(&password)), ..LinkAuth::default() };
    let settings = LinkSettings {
        to: invitation.from,
        address: invitation.address,
        auth: Some(auth),
        ca: if pem.is_some() { folder.path(&ca) } else { String::new() },
        initiate: Initiate::Always,
        enabled: true,
        ..held
    };
    let mut files = BTreeMap::from([(password, secret), (seed_name, seed)]);
    files.extend(pem.map(|pem| (ca, pem)));
    if let Some(gate) = &app.info.gate {
        gate.amend(Amendment::LinkFiles(files.clone())).await.ok_or_else(super::members::busy)?;
    }
    let written = tokio::task::spawn_blocking(move || folder.write(&files)).await?;
    written.map_err(|error| ApiError::unavailable(format!("failed to write the link's secrets: {error}")))?;
    Ok(settings)
}

/// The seed of the passwords for a neighbour, after the name of its file. It stays the same, so that this broker can accept an
/// invitation again.
async fn seed(app: &App, neighbour: &str) -> ApiResult<(String, String)> {
    let (folder, name) = (app.info.reach.secrets.clone(), LinkFiles::seed_name(neighbour));
    let held = match &app.info.gate {
        Some(gate) => gate.transport().common().link_files.get(&name).cloned(),
        None => tokio::task::spawn_blocking(move || folder.read())
            .await?
            .map_err(|error| ApiError::unavailable(format!("failed to read the link's secrets: {error}")))?
            .remove(&name),
    };
    Ok((name, held.unwrap_or_else(random)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_comes_back_whole_also_from_a_mail_and_nothing_else_is_one() {
        let invitation = Invitation {
            from: "hamburg".into(),
            to: "munich".into(),
            address: vec!["amqps://hamburg:5671".into()],
            password: "secret".into(),
            once: true,
            ca: vec![STANDARD.encode([7; 100])],
            until: 5,
        };
        let line = invitation.line();
        let (head, tail) = line.split_at(70);
        assert_eq!(Invitation::read(&format!(" {head}\n {tail}\n")).as_ref(), Some(&invitation));
        assert!(invitation.pem().lines().all(|line| line.len() <= 64));
        for other in ["", "prl1.", head, "hello", &line.replace("prl1", "prl2")] {
            assert_eq!(Invitation::read(other), None, "{other}");
        }
    }
}
