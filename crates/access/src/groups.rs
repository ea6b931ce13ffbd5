//! Group memberships. Most are plain names, compared with case. A directory adds two kinds that ignore case.
//!
//! They share one list, marked by a control character that no name contains. So an older cluster member ignores them.

use std::borrow::Cow;

const IGNORING_CASE: char = '\u{1e}';
const DENY_ONLY: char = '\u{1f}';

/// A group's name or DN as a directory compares it: in lower case, and without blanks around `,` and `=`.
#[must_use]
pub fn normalize(name: &str) -> String {
    let component = |text: &str| text.split('=').map(str::trim).collect::<Vec<_>>().join("=");
    without_hex_escapes(name).to_lowercase().split(',').map(component).collect::<Vec<_>>().join(",")
}

/// Gives the escapes of a DN one spelling: `\2C` becomes `\,`, and `\C3\BC` becomes `ü` (RFC 4514, section 2.4).
fn without_hex_escapes(name: &str) -> Cow<'_, str> {
    // `DOMAIN\admins` is not a DN.
    if !name.contains('\\') || !name.contains('=') {
        return name.into();
    }
    let digit = |byte: u8| u8::try_from(char::from(byte).to_digit(16)?).ok();
    let mut out = Vec::new();
    let mut rest = name.as_bytes();
    while let [first, tail @ ..] = rest {
        rest = tail;
        let (b'\\', [next, after @ ..]) = (*first, tail) else {
            out.push(*first);
            continue;
        };
        let hex = after.first().and_then(|low| Some(digit(*next)? * 16 + digit(*low)?));
        let byte = hex.unwrap_or(*next);
        if hex.is_none() || b" \"#+,;<=>\\".contains(&byte) {
            out.push(b'\\');
        }
        out.push(byte);
        rest = &after[usize::from(hex.is_some())..];
    }
    String::from_utf8(out).map_or(name.into(), Cow::Owned)
}

/// Memberships that a release before 0.6 stored still have their hex escapes.
fn stored(name: &str) -> Cow<'_, str> {
    if name.contains('\\') { normalize(name).into() } else { name.into() }
}

/// A membership that counts for `allow` and `deny` in any spelling.
#[must_use]
pub fn ignoring_case(name: &str) -> String {
    format!("{IGNORING_CASE}{}", normalize(name))
}

/// A membership that counts only for `deny`.
#[must_use]
pub fn deny_only(name: &str) -> String {
    format!("{DENY_ONLY}{}", normalize(name))
}

/// Whether a membership is a plain name, which can be displayed.
#[must_use]
pub fn is_plain(membership: &str) -> bool {
    !membership.starts_with([IGNORING_CASE, DENY_ONLY])
}

/// Whether these memberships get what is granted to a group.
#[must_use]
pub fn is_member(memberships: &[String], group: &str) -> bool {
    let mut normalized = None;
    memberships.iter().any(|membership| match membership.strip_prefix(IGNORING_CASE) {
        Some(name) => stored(name) == normalized.get_or_insert_with(|| normalize(group)).as_str(),
        None => membership == group,
    })
}

pub(crate) fn is_member_for_deny(memberships: &[String], group: &str) -> bool {
    let group = normalize(group);
    memberships.iter().any(|membership| {
        let name = membership.trim_start_matches([IGNORING_CASE, DENY_ONLY]);
        stored(name).eq_ignore_ascii_case(&group)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dn_matches_in_each_spelling_of_its_escapes() {
        let spellings = [r"CN=Süd\, Sales,dc=x", r"cn=Süd\2C Sales, dc=x", r"cn=S\C3\9Cd\2c Sales,dc=x"];
        let of_release_0_5 = format!(r"{IGNORING_CASE}cn=süd\2c sales,dc=x");
        for membership in spellings.map(ignoring_case).into_iter().chain([of_release_0_5]) {
            let all = [membership];
            assert!(spellings.iter().all(|group| is_member(&all, group) && is_member_for_deny(&all, group)));
        }
        for other in ["cn=a,ou=b", r"cn=a\\2Cou=b", r"cn=a\5C,ou=b", r"cn=a\", r"cn=a\ff"] {
            assert_ne!(normalize(r"cn=a\2Cou=b"), normalize(other));
        }
        assert_eq!(normalize(r"CORP\41"), r"corp\41");
    }
}
