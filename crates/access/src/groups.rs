//! Group memberships. Most are plain names, compared with case. A directory adds two kinds that ignore case.
//!
//! They share one list, marked by a control character that no name contains. So an older cluster member ignores them.

const IGNORING_CASE: char = '\u{1e}';
const DENY_ONLY: char = '\u{1f}';

/// A group's name or DN as a directory compares it: in lower case, and without blanks around `,` and `=`.
#[must_use]
pub fn normalize(name: &str) -> String {
    let component = |text: &str| text.split('=').map(str::trim).collect::<Vec<_>>().join("=");
    name.to_lowercase().split(',').map(component).collect::<Vec<_>>().join(",")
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
        Some(name) => name == normalized.get_or_insert_with(|| normalize(group)),
        None => membership == group,
    })
}

pub(crate) fn is_member_for_deny(memberships: &[String], group: &str) -> bool {
    let group = normalize(group);
    memberships.iter().any(|membership| {
        let name = membership.trim_start_matches([IGNORING_CASE, DENY_ONLY]);
        name.eq_ignore_ascii_case(&group)
    })
}
