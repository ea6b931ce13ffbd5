//! `[ldap]` and `[oauth]`: logins that a company's directory or token issuer decides.

use crate::Password;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The settings of a directory or an issuer, and where its secret and its authorities are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provider<S> {
    /// The settings that name no file.
    pub settings: S,
    /// The password of `bind_dn`, or the secret of `client_id`.
    pub secret: Option<Password>,
    /// The PEM file of the authorities that its certificate must come from; without it, those that the system trusts.
    pub ca: Option<PathBuf>,
}

impl<S> Provider<S> {
    /// Makes relative paths start at `folder`.
    pub(crate) fn anchor(&mut self, folder: &Path) {
        let secret = match &mut self.secret {
            Some(Password::File(path)) => Some(path),
            _ => None,
        };
        for path in [secret, self.ca.as_mut()].into_iter().flatten() {
            *path = folder.join(&*path);
        }
    }
}

/// `[ldap]`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct LdapSettings {
    /// `url`: servers with the same entries. The next one is tried when one can't be reached.
    pub urls: Vec<String>,
    /// Whether connections to `ldap://` are encrypted by StartTLS.
    pub start_tls: bool,
    /// The name under which a user binds, with `{user}`. Without it the user's entry is searched first.
    pub user_dn: Option<String>,
    /// The account that searches; without it searches are anonymous, or the user's own.
    pub bind_dn: Option<String>,
    /// The entry below which users are searched.
    pub user_base: Option<String>,
    /// The filter that finds a user, with `{user}`.
    pub user_filter: String,
    /// The attribute with the user's name.
    pub user_attribute: String,
    /// The entry below which groups are searched; without it users have none.
    pub group_base: Option<String>,
    /// The filter that finds a user's groups, with `{dn}` or `{user}`.
    pub group_filter: String,
    /// The attribute with a group's name.
    pub group_attribute: String,
    /// The groups whose members are administrators.
    pub admin_groups: Vec<String>,
    /// Whether nested and primary groups grant permissions, and group names ignore case. A `deny` always works that way.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resolve_groups: bool,
    /// Milliseconds that a login may take.
    pub timeout: u64,
}

impl Default for LdapSettings {
    fn default() -> Self {
        Self {
            urls: Vec::new(),
            start_tls: true,
            user_dn: None,
            bind_dn: None,
            user_base: None,
            user_filter: "(uid={user})".to_owned(),
            user_attribute: "uid".to_owned(),
            group_base: None,
            group_filter: "(|(member={dn})(uniqueMember={dn})(memberUid={user}))".to_owned(),
            group_attribute: "cn".to_owned(),
            resolve_groups: false,
            admin_groups: Vec::new(),
            timeout: 4_000,
        }
    }
}

/// `[oauth]`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct OauthSettings {
    /// The issuer, exactly as its tokens name it.
    pub issuer: String,
    /// The audience that an access token must name.
    pub audience: String,
    /// The claim of an access token that has the audience.
    pub audience_claim: String,
    /// Whether tokens with the marks of an ID token are accepted too.
    pub accept_id_tokens: bool,
    /// The absolute path of a bearer token for the discovery document and the keys.
    pub discovery_token_file: Option<String>,
    /// The claim with the user's name.
    pub user_claim: String,
    /// The claim with the user's groups.
    pub groups_claim: String,
    /// The groups whose members are administrators.
    pub admin_groups: Vec<String>,
    /// Whether a connection is closed when its token expires.
    pub disconnect_at_expiry: bool,
    /// The console's client at the issuer; without it the console has no login by OpenID Connect.
    pub client_id: Option<String>,
    /// The scopes that the console asks for, besides `openid`.
    pub scopes: Vec<String>,
    /// Milliseconds after which the issuer's keys are fetched again.
    pub refresh_keys: u64,
    /// Milliseconds that the issuer has to answer.
    pub timeout: u64,
}

impl Default for OauthSettings {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            audience: String::new(),
            audience_claim: "aud".to_owned(),
            accept_id_tokens: false,
            discovery_token_file: None,
            user_claim: "sub".to_owned(),
            groups_claim: "groups".to_owned(),
            admin_groups: Vec::new(),
            disconnect_at_expiry: true,
            client_id: None,
            scopes: Vec::new(),
            refresh_keys: 300_000,
            timeout: 4_000,
        }
    }
}
