//! The name in a client's certificate, on its way from the handshake to the login. In a cluster the handshake may have
//! been at a follower. The follower passes the name on in a header, signed with the cluster's secret.

use aws_lc_rs::hmac;
use axum::extract::Request;
use axum::http::{HeaderName, HeaderValue};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The verified name, as an extension of a request.
#[derive(Clone, Debug)]
pub(crate) struct Certified(pub(crate) String);

const HEADER: HeaderName = HeaderName::from_static("postroad-certified");

impl Certified {
    /// The header with which a member vouches for the name.
    pub(crate) fn header(&self, secret: &[u8]) -> (HeaderName, String) {
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), self.0.as_bytes());
        (HEADER, format!("{} {}", STANDARD.encode(&self.0), STANDARD.encode(signature)))
    }

    /// Prepares a client's request for the leader.
    pub(crate) fn pass_on(request: &mut Request, secret: &[u8]) {
        let Some((name, text)) = request.extensions().get::<Self>().map(|own| own.header(secret)) else {
            return;
        };
        request.headers_mut().insert(name, HeaderValue::try_from(text).expect("base64 is text for a header"));
    }

    /// The name for which a member vouches, or else the one of the request's own connection.
    pub(super) fn of(request: &Request, secret: Option<&[u8]>) -> Option<String> {
        let vouched = secret.and_then(|secret| {
            let (name, signature) = request.headers().get(HEADER)?.to_str().ok()?.split_once(' ')?;
            let (name, signature) = (STANDARD.decode(name).ok()?, STANDARD.decode(signature).ok()?);
            hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, secret), &name, &signature).ok()?;
            String::from_utf8(name).ok()
        });
        vouched.or_else(|| Some(request.extensions().get::<Self>()?.0.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_can_vouch_for_a_name() {
        let (name, text) = Certified("admin".into()).header(b"secret");
        let request = Request::builder().header(name, text).body(axum::body::Body::empty()).unwrap();
        assert_eq!(Certified::of(&request, Some(b"secret")).as_deref(), Some("admin"));
        assert_eq!(Certified::of(&request, Some(b"another")), None);
        assert_eq!(Certified::of(&request, None), None);
    }
}
