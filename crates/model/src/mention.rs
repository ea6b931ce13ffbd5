//! The parts of a message text that are read back: names that some readers may not see, and the mark of a plain rejection.
//!
//! Dead letters, stored notices and the errors of peer brokers consist of a text only, and other brokers redact the
//! replies that they forward by these same delimiters. The delimiters are therefore a stored and wire format that must not change.
//! Only this module knows them, so the rest of a sentence can be reworded freely.

use std::fmt;

const USER: &str = "user '";
const PEER_USER: &str = "peer '";
const PEER_USER_OF_0_4: &str = "neighbour '";
const EXPECTED_USER: &str = "(JMSXUserID) does not match '";
const EXPECTED_USER_OF_0_4: &str = "(JMSXUserID) of the message is not '";
const BEFORE_USERS: [&str; 5] = [USER, PEER_USER, PEER_USER_OF_0_4, EXPECTED_USER, EXPECTED_USER_OF_0_4];
const SUGGESTION: &str = " (did you mean '";
const SUGGESTION_END: &str = "'?)";

/// Ends the text of a dead letter whose consumer gave no reason. Selectors for retries match it.
pub const PLAIN_REJECTION: &str = " rejected it without a reason";

/// A name in a message text that can be redacted later.
#[derive(Clone, Copy, Debug)]
pub enum Mention<'a> {
    /// `user 'NAME'`.
    User(&'a str),
    /// `peer 'NAME'`, for the user of a link.
    PeerUser(&'a str),
    /// `(JMSXUserID) does not match 'NAME'`.
    ExpectedUser(&'a str),
    /// `(did you mean 'NAME'?)`, after a space.
    Suggestion(&'a str),
}

impl fmt::Display for Mention<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (start, name, end) = match *self {
            Self::User(name) => (USER, name, "'"),
            Self::PeerUser(name) => (PEER_USER, name, "'"),
            Self::ExpectedUser(name) => (EXPECTED_USER, name, "'"),
            Self::Suggestion(name) => (SUGGESTION, name, SUGGESTION_END),
        };
        // A quote that a reader would take for the end of the name is written as a typographic apostrophe.
        if name.split('\'').skip(1).all(|rest| rest.starts_with(char::is_alphanumeric)) {
            write!(f, "{start}{name}{end}")
        } else {
            write!(f, "{start}{}{end}", name.replace('\'', "\u{2019}"))
        }
    }
}

/// The text with `...` in place of each user's name.
#[must_use]
pub fn without_users(text: &str) -> String {
    let mut shown = String::new();
    let mut copied = 0;
    for (quote, _) in text.match_indices('\'') {
        let Some(before) = text.get(copied..=quote) else { continue };
        if BEFORE_USERS.iter().any(|start| before.ends_with(start)) {
            shown.extend([before, "..."]);
            copied = quote + 1 + quoted_length(&text[quote + 1..]);
        }
    }
    shown + &text[copied..]
}

/// The length of the name at the start of `text`. A name may contain quotes, so it ends at the last closing quote before the
/// next quotation. In a truncated text it has no end.
fn quoted_length(text: &str) -> usize {
    let mut end = None;
    for (at, _) in text.match_indices('\'') {
        if end.is_some() && text[..at].ends_with([' ', '(']) {
            break;
        }
        if !text[at + 1..].starts_with(char::is_alphanumeric) {
            end = Some(at);
        }
    }
    end.unwrap_or(text.len())
}

/// The text without any [`Mention::Suggestion`], including a truncated one.
#[must_use]
pub fn without_suggestion(text: &str) -> String {
    let mut parts = text.split(SUGGESTION);
    let first = parts.next();
    first.into_iter().chain(parts.filter_map(|part| Some(part.split_once(SUGGESTION_END)?.1))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_hidden_whatever_its_name() {
        for name in ["jo", "o'neil", "james' laptop", "a'-b", "jo'", "'jo'", "zoë", "user 'x", "a' 'b", ""] {
            for mention in [Mention::User, Mention::PeerUser, Mention::ExpectedUser] {
                let text = |name| format!("the {0} can't 'send' to the link's queue ({0})", mention(name));
                assert_eq!(without_users(&text(name)), text("..."));
            }
        }
    }

    #[test]
    fn texts_of_earlier_releases_are_redacted_even_if_truncated() {
        for start in [
            "the user '",
            "the peer '",
            "the neighbour '",
            "user-id (JMSXUserID) does not match '",
            "user-id (JMSXUserID) of the message is not '",
        ] {
            assert_eq!(without_users(&format!("{start}jo': no")), format!("{start}...': no"));
            assert_eq!(without_users(&format!("{start}j")), format!("{start}..."));
        }
        assert_eq!(without_suggestion("no 'a' (did you mean 'b'?): create it"), "no 'a': create it");
        assert_eq!(without_suggestion("no 'a' (did you mean 'secr"), "no 'a'");
    }
}
