//! Tokens signed with ES512 (RFC 7518, section 3.4), which `jsonwebtoken` does not support.

use super::login::since_1970;
use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::{DecodingKey, Header, Validation};
use serde_json::Value;
use std::time::Duration;

fn json_part(token: &str, index: usize) -> Option<Value> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(index)?).ok()?).ok()
}

/// The header of such a token. It names another algorithm of the same family, which serves only to select keys.
pub(super) fn header(token: &str) -> Option<Header> {
    let mut header = json_part(token, 0).filter(|header| header["alg"] == "ES512")?;
    header["alg"] = "ES384".into();
    serde_json::from_value(header).ok()
}

/// Verifies the signature, the issuer and the times, and returns the claims.
pub(super) fn decode(token: &str, key: &DecodingKey, validation: &Validation) -> Result<Value> {
    let (signed, signature) = token.rsplit_once('.').ok_or(ErrorKind::InvalidToken)?;
    let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| ErrorKind::InvalidToken)?;
    let key = UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, key.try_get_as_bytes()?);
    key.verify(signed.as_bytes(), &signature).map_err(|_| ErrorKind::InvalidSignature)?;
    let claims = json_part(signed, 1).ok_or(ErrorKind::InvalidToken)?;
    let now = Duration::from_millis(since_1970()).as_secs_f64();
    let leeway = Duration::from_secs(validation.leeway).as_secs_f64();
    let expires = claims["exp"].as_f64().ok_or_else(|| ErrorKind::MissingRequiredClaim("exp".to_owned()))?;
    let error = if !validation.iss.iter().flatten().any(|issuer| claims["iss"] == *issuer) {
        ErrorKind::InvalidIssuer
    } else if expires < now - leeway {
        ErrorKind::ExpiredSignature
    } else if claims
        .get("nbf")
        .is_some_and(|begins| begins.as_f64().is_none_or(|begins| begins > now + leeway))
    {
        ErrorKind::ImmatureSignature
    } else {
        return Ok(claims);
    };
    Err(error.into())
}
