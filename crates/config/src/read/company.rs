//! The company's services: `[ldap]`, `[oauth]` and `[proxy]`.

use super::broker::at_least_one;
use super::set;
use crate::company::{LdapSettings, OauthSettings, Provider};
use crate::config::{Listener, Password, Protocol};
use crate::proxy::ProxySettings;
use crate::table::Table;
use crate::value::quote;
use postroad_model::refusal::Code;
use postroad_model::url::UrlParts;
use std::path::PathBuf;

/// Reads `[ldap]`.
pub(super) fn ldap(mut table: Table<'_>) -> Provider<LdapSettings> {
    let mut settings = LdapSettings::default();
    set(&mut settings.start_tls, table.boolean("start_tls"));
    for url in table.texts("url").unwrap_or_default() {
        match server_of(&url.value) {
            Some(("ldap", server, "" | "/")) if !settings.start_tls && !server.is_loopback() => {
                let message = format!("passwords are sent to {} unencrypted", quote(&url.value));
                table.sink.warn(
                    Code::OpenToNetwork,
                    url.span,
                    message,
                    "remove start_tls = false, or use ldaps://",
                );
            }
            Some(("ldap" | "ldaps", _, "" | "/")) => {}
            _ => table.bad_value(
                "url",
                url.span,
                "is not an LDAP URL",
                "use ldaps://HOST[:PORT] or ldap://HOST[:PORT]",
            ),
        }
        settings.urls.push(url.value);
    }
    if settings.urls.is_empty() {
        table.missing(Code::MissingKey, "url", "\"ldaps://ldap.example.com\"");
    }
    settings.user_dn = pattern(&mut table, "user_dn", &["{user}"]);
    settings.bind_dn = text(&mut table, "bind_dn");
    settings.user_base = base(&mut table, "user_base");
    settings.group_base = base(&mut table, "group_base");
    set(&mut settings.user_attribute, text(&mut table, "user_attribute"));
    let by_name = || format!("({}={{user}})", settings.user_attribute);
    settings.user_filter = pattern(&mut table, "user_filter", &["{user}"]).unwrap_or_else(by_name);
    set(&mut settings.group_filter, pattern(&mut table, "group_filter", &["{dn}", "{user}"]));
    set(&mut settings.resolve_groups, table.boolean("resolve_groups"));
    set(&mut settings.group_attribute, text(&mut table, "group_attribute"));
    settings.admin_groups = texts(&mut table, "admin_groups");
    set(&mut settings.timeout, at_least_one(&mut table, "timeout"));
    let secret = secret(&mut table, ["bind_password", "bind_password_env", "bind_password_file"]);
    for (is_missing, key, example) in [
        (!table.has("user_dn"), "user_base", "\"ou=people,dc=example,dc=com\", or set user_dn"),
        (table.has("admin_groups"), "group_base", "\"ou=groups,dc=example,dc=com\""),
        (secret.is_some(), "bind_dn", "\"DN of the bind account\""),
        (
            table.has("bind_dn") && secret.is_none(),
            "bind_password_file",
            "\"path to the bind password file\"",
        ),
    ] {
        if is_missing && !table.has(key) {
            table.missing(Code::MissingKey, key, example);
        }
    }
    let ca = text(&mut table, "ca").map(PathBuf::from);
    table.finish();
    Provider { settings, secret, ca }
}

/// Reads `[oauth]`.
pub(super) fn oauth(mut table: Table<'_>) -> Provider<OauthSettings> {
    let mut settings = OauthSettings::default();
    if let Some(issuer) = table.text("issuer") {
        match server_of(&issuer.value) {
            Some(("https", ..)) => {}
            Some(("http", server, _)) if server.is_loopback() => {}
            _ => {
                let advice = "use the https:// URL exactly as it appears in the issuer's tokens; http:// is allowed only for localhost";
                table.bad_value("issuer", issuer.span, "is not an HTTPS URL", advice);
            }
        }
        settings.issuer = issuer.value;
    }
    set(&mut settings.audience, text(&mut table, "audience"));
    set(&mut settings.audience_claim, text(&mut table, "audience_claim"));
    set(&mut settings.accept_id_tokens, table.boolean("accept_id_tokens"));
    if let Some(file) = table.text("discovery_token_file") {
        if !file.value.starts_with('/') {
            table.bad_value(
                "discovery_token_file",
                file.span,
                "is a relative path",
                "specify an absolute path",
            );
        }
        settings.discovery_token_file = Some(file.value);
    }
    set(&mut settings.user_claim, text(&mut table, "user_claim"));
    set(&mut settings.groups_claim, text(&mut table, "groups_claim"));
    settings.admin_groups = texts(&mut table, "admin_groups");
    set(&mut settings.disconnect_at_expiry, table.boolean("disconnect_at_expiry"));
    settings.client_id = text(&mut table, "client_id");
    if settings.client_id.as_ref() == Some(&settings.audience) {
        let message = "the client id equals the audience, so ID tokens may be accepted as access tokens";
        table.sink.warn(
            Code::Conflict,
            table.place("client_id"),
            message,
            "use a different client id for the console",
        );
    }
    settings.scopes = texts(&mut table, "scopes");
    set(&mut settings.refresh_keys, at_least_one(&mut table, "refresh_keys"));
    set(&mut settings.timeout, at_least_one(&mut table, "timeout"));
    let secret = secret(&mut table, ["client_secret", "client_secret_env", "client_secret_file"]);
    for (is_needed, key, example) in [
        (true, "issuer", "\"https://login.example.com\""),
        (true, "audience", "\"expected token audience\""),
        (secret.is_some(), "client_id", "\"client id for this secret\""),
    ] {
        if is_needed && !table.has(key) {
            table.missing(Code::MissingKey, key, example);
        }
    }
    let ca = text(&mut table, "ca").map(PathBuf::from);
    table.finish();
    Provider { settings, secret, ca }
}

/// Reads `[proxy]`.
pub(super) fn proxy(mut table: Table<'_>) -> Option<ProxySettings> {
    let server = table.text("url").and_then(|url| match server_of(&url.value) {
        Some(("http", server, "" | "/"))
            if url.value.trim_end_matches('/').ends_with(&format!(":{}", server.port)) =>
        {
            Some(server)
        }
        _ => {
            let advice = "use http://HOST:PORT, and set credentials in 'user' and 'password_file'";
            table.bad_value("url", url.span, "is not a proxy URL", advice);
            None
        }
    });
    let (user, except) = (text(&mut table, "user"), texts(&mut table, "except"));
    let password = secret(&mut table, ["password", "password_env", "password_file"]);
    for (is_needed, key, example) in [
        (true, "url", "\"http://proxy.example.com:3128\""),
        (password.is_some(), "user", "\"proxy user name\""),
        (user.is_some() && password.is_none(), "password_file", "\"path to the bind password file\""),
    ] {
        if is_needed && !table.has(key) {
            table.missing(Code::MissingKey, key, example);
        }
    }
    table.finish();
    server.map(|Listener { host, port, .. }| ProxySettings { host, port, user, password, except })
}

/// The distinguished name of an entry below which a search begins (RFC 4514).
fn base(table: &mut Table<'_>, key: &'static str) -> Option<String> {
    let name = text(table, key)?;
    let mut is_escaped = false;
    let ends_part = |c: char| {
        let was_escaped = is_escaped;
        is_escaped = c == '\\' && !was_escaped;
        !was_escaped && matches!(c, ',' | '+')
    };
    let is_part = |part: &str| {
        let (attribute, value) = part.split_once('=').unwrap_or_default();
        let attribute = attribute.trim();
        !attribute.is_empty()
            && !value.is_empty()
            && attribute.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
    };
    if !name.is_empty() && !name.split(ends_part).all(is_part) {
        let advice = "use comma-separated ATTRIBUTE=VALUE pairs, such as \"ou=people,dc=example,dc=com\"";
        table.bad_value(key, table.place(key), "is not a distinguished name", advice);
    }
    Some(name)
}

/// The scheme, the server and the path of a URL.
fn server_of(url: &str) -> Option<(&str, Listener, &str)> {
    let UrlParts { scheme, login: None, address, path } = UrlParts::of(url) else { return None };
    let server = Listener::parse(Protocol::Http, false, address).ok()?;
    (!path.starts_with(['?', '#'])).then_some((scheme?, server, path))
}

fn text(table: &mut Table<'_>, key: &'static str) -> Option<String> {
    let written = table.text(key)?;
    if written.value.is_empty() {
        table.bad_value(key, written.span, "is empty", "specify a value, or remove the setting");
    }
    Some(written.value)
}

fn texts(table: &mut Table<'_>, key: &'static str) -> Vec<String> {
    table.texts(key).into_iter().flatten().map(|text| text.value).collect()
}

/// A text that must have one of these placeholders. Without one it would mean the same entries for everybody.
fn pattern(table: &mut Table<'_>, key: &'static str, placeholders: &[&str]) -> Option<String> {
    let written = table.text(key)?;
    if !placeholders.iter().any(|placeholder| written.value.contains(placeholder)) {
        let advice = format!("use {} as a placeholder for the user name", placeholders.join(" or "));
        table.bad_value(key, written.span, "has no user name placeholder", &advice);
    }
    Some(written.value)
}

/// A secret that stands in the file, in a variable, or in a file of its own.
fn secret(table: &mut Table<'_>, keys @ [plain, variable, file]: [&'static str; 3]) -> Option<Password> {
    let given = [
        text(table, plain).map(Password::Plain),
        text(table, variable).map(Password::Environment),
        text(table, file).map(|path| Password::File(path.into())),
    ];
    if given.iter().flatten().count() > 1 {
        let advice = format!("set only one of '{}'", keys.join("', '"));
        table.sink.error(Code::Conflict, table.at, format!("'{plain}' is specified more than once"), advice);
    }
    given.into_iter().flatten().next()
}
