//! The parts of a URL (RFC 3986), for every setting and flag that names a server. Each of them has its own rules for the parts.
//!
//! The libraries for URLs refuse what people write and Postroad takes: no scheme, and passwords that are not percent-encoded.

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

/// Host and port of `HOST`, `HOST:PORT`, `[IPV6]` or `[IPV6]:PORT`. The host has no brackets.
///
/// # Errors
/// What is wrong with the brackets.
pub fn split_address(address: &str) -> Result<(&str, Option<&str>), &'static str> {
    let Some(rest) = address.strip_prefix('[') else {
        return Ok(address.rsplit_once(':').map_or((address, None), |(host, port)| (host, Some(port))));
    };
    match rest.split_once(']').ok_or("an IPv6 address in brackets ends with ]")? {
        (host, "") => Ok((host, None)),
        (host, after) => Ok((host, Some(after.strip_prefix(':').ok_or("after ] comes :PORT")?))),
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

#[cfg(test)]
mod tests {
    use super::*;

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
