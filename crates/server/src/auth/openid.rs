//! The authorization code flow of OpenID Connect, by which the console logs in (LGN-4).

use super::company::{Account, Denied};
use super::issuer::{Issuer, claim, is_token};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use postroad_model::percent::percent_encoded;
use serde::Deserialize;
use serde_json::Value;

/// One attempt to log in. The browser keeps it in a cookie, so the broker keeps nothing for strangers, and any leader of a cluster can
/// finish it. State, nonce and code verifier are all derived from its secret.
pub(crate) struct Attempt {
    secret: String,
    /// The address to which the issuer sends the browser back.
    pub(crate) redirect: String,
}

impl Attempt {
    pub(crate) fn new(redirect: String) -> Self {
        Self {
            secret: format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple()),
            redirect,
        }
    }

    /// The value of its cookie.
    pub(crate) fn cookie(&self) -> String {
        format!("{}.{}", self.secret, URL_SAFE_NO_PAD.encode(&self.redirect))
    }

    /// The attempt in a cookie, if this is its state.
    pub(crate) fn resumed(cookie: &str, state: &str) -> Option<Self> {
        let (secret, redirect) = cookie.split_once('.')?;
        let redirect = String::from_utf8(URL_SAFE_NO_PAD.decode(redirect).ok()?).ok()?;
        Some(Self { secret: secret.to_owned(), redirect }).filter(|attempt| attempt.derived("state") == state)
    }

    fn derived(&self, purpose: &str) -> String {
        hashed(&format!("{purpose} {}", self.secret))
    }
}

fn hashed(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: String,
}

/// Adds the claims that an ID token lacks.
fn complete(claims: &mut Value, more: &Value) {
    for (name, value) in more.as_object().into_iter().flatten() {
        if claims.get(name).is_none() {
            claims[name] = value.clone();
        }
    }
}

fn lacks(endpoint: &str) -> Denied {
    Denied::Unavailable(format!("the issuer's discovery document has no {endpoint}"))
}

impl Issuer {
    /// The console's client, if it has one.
    pub(super) fn client_id(&self) -> Option<&str> {
        self.loaded.settings.client_id.as_deref()
    }

    /// The issuer's page at which the user logs in.
    pub(super) async fn login_page(&self, attempt: &Attempt) -> Result<String, Denied> {
        let published = self.published().await?;
        let page = published
            .endpoints
            .authorization_endpoint
            .as_ref()
            .ok_or_else(|| lacks("authorization_endpoint"))?;
        self.check_endpoint(page)?;
        let others =
            self.loaded.settings.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
        let scopes: Vec<&str> = std::iter::once("openid").chain(others).collect();
        let parameters = [
            ("response_type", "code"),
            ("client_id", self.client_id().unwrap_or_default()),
            ("redirect_uri", &attempt.redirect),
            ("scope", &scopes.join(" ")),
            ("state", &attempt.derived("state")),
            ("nonce", &attempt.derived("nonce")),
            ("code_challenge", &hashed(&attempt.derived("verifier"))),
            ("code_challenge_method", "S256"),
        ];
        let query = parameters.map(|(name, value)| format!("{name}={}", percent_encoded(value))).join("&");
        Ok(format!("{page}{}{query}", if page.contains('?') { '&' } else { '?' }))
    }

    /// The user for whom the issuer has given this code.
    pub(super) async fn redeem(&self, attempt: &Attempt, code: &str) -> Result<Account, Denied> {
        let (published, settings) = (self.published().await?, &self.loaded.settings);
        let client = self.client_id().unwrap_or_default();
        let mut form = vec![
            ("grant_type", "authorization_code".to_owned()),
            ("code", code.to_owned()),
            ("redirect_uri", attempt.redirect.clone()),
            ("code_verifier", attempt.derived("verifier")),
        ];
        // RFC 6749, section 2.3.1.
        let login = self.loaded.secret.as_ref().map(|secret| {
            format!("Basic {}", STANDARD.encode([client, &secret.0].map(percent_encoded).join(":")))
        });
        form.extend(login.is_none().then(|| ("client_id", client.to_owned())));
        let endpoint = published.endpoints.token_endpoint.as_ref().ok_or_else(|| lacks("token_endpoint"))?;
        let exchange = self.call(endpoint, move |agent, url| {
            login
                .iter()
                .fold(agent.post(url), |post, login| post.header("authorization", login))
                .send_form(form.clone())
        });
        let Tokens { id_token, access_token } = exchange.await?.json()?;
        let mut claims = self.verify(&id_token, "aud", client).await?;
        if claims["nonce"] != attempt.derived("nonce")
            || claims.get("azp").is_some_and(|party| party != client)
        {
            return Err(Denied::Refused("the ID token belongs to a different login attempt"));
        }
        let is_complete = |claims: &Value| {
            [&settings.user_claim, &settings.groups_claim].iter().all(|name| claim(claims, name).is_some())
        };
        let mut is_for_broker = false;
        // Some issuers put groups into access tokens only. One that is not for this broker says nothing.
        if !is_complete(&claims)
            && is_token(&access_token)
            && let Ok(more) = self.verify_access_token(&access_token).await
        {
            // Both tokens came in one response. Their `sub` differs at Okta and Entra ID.
            complete(&mut claims, &more);
            is_for_broker = true;
        }
        // Others tell a user's claims only there (OpenID Connect Core 1.0, section 5.4).
        if let Some(endpoint) =
            published.endpoints.userinfo_endpoint.as_ref().filter(|_| !is_complete(&claims))
        {
            let bearer = format!("Bearer {access_token}");
            let more =
                self.call(endpoint, move |agent, url| agent.get(url).header("authorization", &bearer).call());
            let reply = more.await?;
            // Entra ID refuses a token for another API there. That token has all the claims that a REST login would have.
            if is_for_broker && reply.status == ureq::http::StatusCode::UNAUTHORIZED {
                return self.account(&claims);
            }
            let more: Value = reply.json()?;
            if more["sub"] != claims["sub"] {
                return Err(Denied::Refused(
                    "the issuer's user info does not match the subject of the ID token",
                ));
            }
            complete(&mut claims, &more);
        }
        if claim(&claims, &settings.groups_claim).is_none() {
            tracing::warn!(
                claim = settings.groups_claim,
                "the issuer returned no groups for a console login"
            );
        }
        self.account(&claims)
    }
}
