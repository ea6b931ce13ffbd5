//! The parts of a URL (RFC 3986), for every setting and flag that names a server. Each of them has its own rules for the parts.
//!
//! The libraries for URLs refuse what people write and Postroad takes: no scheme, and passwords that are not percent-encoded.

use std::borrow::Cow;

/// `[SCHEME://][LOGIN@]ADDRESS[PATH]`, as it is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct UrlParts<'a> {
    /// The word before `://`.
    pub scheme: Option<&'a str>,
    /// `USER` or `USER:PASSWORD`.
    pub login: Option<&'a str>,
    /// Host and port, for [`split_address`].
    pub address: &'a str,
    /// The rest, from the first `/`, `?` or `#` on.
    pub path: &'a str,
}

impl<'a> UrlParts<'a> {
    /// Takes a text apart.
    #[must_use]
    pub fn of(text: &'a str) -> Self {
        let (scheme, rest) = text.split_once("://").map_or((None, text), |(it, rest)| (Some(it), rest));
        let (server, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (login, address) = server.rsplit_once('@').map_or((None, server), |(it, rest)| (Some(it), rest));
        Self { scheme, login, address, path }
    }
}

/// One part of a query, as it is written: nothing is percent-decoded.
#[derive(Clone, Copy)]
pub struct Parameter<'a> {
    /// The whole part. It is empty between two `&`.
    pub text: &'a str,
    /// The text before the first `=`.
    pub name: &'a str,
    /// The text behind the first `=`; empty without one.
    pub value: &'a str,
}

/// The parts of a query, which is the text behind a `?`.
pub fn parameters(query: &str) -> impl Iterator<Item = Parameter<'_>> + Clone {
    query.split('&').map(|text| {
        let (name, value) = text.split_once('=').unwrap_or((text, ""));
        Parameter { text, name, value }
    })
}

/// Host and port of `HOST`, `HOST:PORT`, `[IPV6]` or `[IPV6]:PORT`. The host has no brackets.
///
/// # Errors
/// What is wrong with the brackets.
pub fn split_address(address: &str) -> Result<(&str, Option<&str>), &'static str> {
    let Some(rest) = address.strip_prefix('[') else {
        return Ok(address.rsplit_once(':').map_or((address, None), |(host, port)| (host, Some(port))));
    };
    match rest.split_once(']').ok_or("an IPv6 address in brackets must end with ]")? {
        (host, "") => Ok((host, None)),
        (host, after) => {
            Ok((host, Some(after.strip_prefix(':').ok_or("expected :PORT after the IPv6 address")?)))
        }
    }
}

/// `HOST:PORT`, with brackets round an IPv6 address.
#[must_use]
pub fn join_address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Whether a text can be the name of a host, or an IPv4 address.
#[must_use]
pub fn is_host_name(host: &str) -> bool {
    let name_like = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_');
    (1..=253).contains(&host.len()) && host.bytes().all(name_like)
}

/// Replaces a secret in displayed text.
pub const MASK: &str = "***";

/// Masks the credentials and the query of every server URL in a text. Destination addresses such as `queue://A@B` are left alone.
#[must_use]
pub fn mask_urls(text: &str) -> Cow<'_, str> {
    if !text.contains("://") {
        return Cow::Borrowed(text);
    }
    let mut masked = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("://") {
        masked.extend([before, "://"]);
        rest = after;
        if ["queue", "topic", "channel", "topic-object"].iter().any(|scheme| before.ends_with(scheme)) {
            continue;
        }
        // A quoted URL may have blanks in its password.
        let quote = before
            .trim_end_matches(char::is_alphanumeric)
            .chars()
            .next_back()
            .filter(|c| matches!(c, '"' | '\''));
        let end =
            quote.and_then(|quote| closing_quote(after, quote)).or_else(|| after.find(char::is_whitespace));
        let url;
        (url, rest) = after.split_at(end.unwrap_or(after.len()));
        let (server, query) = url.split_once('?').unwrap_or((url, ""));
        match server.rsplit_once('@') {
            // The question mark may be part of a password.
            _ if query.contains('@') => masked.push_str(MASK),
            Some((_, host)) => masked.extend([MASK, "@", host]),
            None => masked.push_str(server),
        }
        if url.contains('?') {
            masked.extend(["?", if query.is_empty() { "" } else { MASK }]);
        }
    }
    Cow::Owned(masked + rest)
}

/// The position of the first quote that is followed by a delimiter.
fn closing_quote(text: &str, quote: char) -> Option<usize> {
    let closes =
        |at: &usize| text[at + 1..].chars().next().is_none_or(|c| c.is_whitespace() || ",:;.)]}".contains(c));
    text.match_indices(quote).map(|(at, _)| at).find(closes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_and_queries_are_masked() {
        for (text, masked) in [
            ("to amqp://jo:p/w@b:1 failed", "to amqp://***@b:1 failed"),
            (r#"["wss://b/x?sig=1","ws://jo:a b@c"]"#, r#"["wss://b/x?***","ws://***@c"]"#),
            ("'http://jo:it's?@b' is wrong", "'http://***?***' is wrong"),
            ("queue://A@B?ttl=1, or ws://", "queue://A@B?ttl=1, or ws://"),
        ] {
            assert_eq!(mask_urls(text), masked);
        }
    }

    #[test]
    fn a_url_is_taken_apart() {
        let parts = |text| {
            let UrlParts { scheme, login, address, path } = UrlParts::of(text);
            (scheme, login, split_address(address), path)
        };
        assert_eq!(parts("b1"), (None, None, Ok(("b1", None)), ""));
        assert_eq!(parts("ws://b1:80/a@b?c"), (Some("ws"), None, Ok(("b1", Some("80"))), "/a@b?c"));
        assert_eq!(parts("jo:sü@ß@[::1]:9?x"), (None, Some("jo:sü@ß"), Ok(("::1", Some("9"))), "?x"));
        assert!(split_address("[::1").is_err() && split_address("[::1]9").is_err());
        assert_eq!([join_address("::1", 9), join_address("b1", 9)], ["[::1]:9", "b1:9"]);
    }
}
