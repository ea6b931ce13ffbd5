//! Settings of a user whom an operator made. Those of the configuration file are in no definition.

use super::{Noun, bad_name};
use crate::fields::{Fault, Settings};
use crate::name::{check_broker_name, check_object_name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Settings of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UserSettings {
    /// The password. The broker stores only a salted hash.
    pub password: String,
    /// Whether the user can authenticate with a client certificate that has this common name.
    pub certificate: bool,
    /// The groups to which the user belongs. Permissions are granted to groups.
    pub groups: Vec<String>,
    /// Brokers that may connect as this user; * means any.
    pub brokers: Vec<String>,
    /// When an invitation ends, in milliseconds since 1970. 0: it was accepted, or there was none.
    #[schemars(skip)]
    pub invited_until: u64,
}

impl UserSettings {
    /// A kept password begins so. Anything else is a password in clear, which no definition may hold.
    pub const KEPT: &str = "pbkdf2-sha256:";
    /// Stands for every broker in `brokers`.
    pub const ANY_BROKER: &str = "*";
}

impl Settings for UserSettings {
    const NOUN: Noun = Noun::User;

    fn conflicts(&self) -> Vec<Fault> {
        let password = (!self.password.starts_with(Self::KEPT)).then(|| {
            Fault::new("password", "is not stored as a hash", "set the password with 'postroad user'")
        });
        let named = self.brokers.iter().filter(|broker| *broker != Self::ANY_BROKER);
        let broker = named.into_iter().find_map(|broker| bad_name("brokers", check_broker_name(broker)));
        let group = self.groups.iter().find_map(|group| bad_name("groups", check_object_name(group)));
        [password, broker, group].into_iter().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::refusal::Code;

    #[test]
    fn no_definition_holds_a_password_in_clear() {
        let user = |password: &str, brokers: &[&str]| UserSettings {
            password: password.into(),
            brokers: brokers.iter().map(|broker| (*broker).to_owned()).collect(),
            ..UserSettings::default()
        };
        user("pbkdf2-sha256:1:a:b", &["munich", "*"]).check("u").unwrap();
        assert_eq!(user("secret", &[]).check("u").unwrap_err().code, Code::BadValue);
        assert_eq!(user("pbkdf2-sha256:1:a:b", &["a b"]).check("u").unwrap_err().code, Code::BadName);
    }
}
