//! The facts of a client's connection, on their way to the login. In a cluster the connection may end at a follower. The follower
//! passes the facts on in a header, signed with the cluster's secret.

use crate::auth::login::Certified;
use crate::cluster::Transport;
use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue};
use postroad_config::ListenerOptions;
use postroad_model::dialect::Dialect;
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// The origin of a request, as its extension.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The client's address.
    pub(crate) peer: SocketAddr,
    pub(crate) tls: bool,
    /// The verified name in its certificate.
    pub(crate) certified: Option<String>,
    /// The ids of that certificate and of its authorities.
    #[serde(default)]
    path: Vec<String>,
    /// Its listener refuses a `user-id` that is not the user's.
    #[serde(default)]
    pub(crate) checks_user_id: bool,
    /// The `anonymous_user` of its listener.
    #[serde(default)]
    pub(crate) anonymous_user: Option<String>,
    /// The dialect of its listener.
    #[serde(default)]
    pub(crate) dialect: Dialect,
    /// The member that relays it to the leader.
    #[serde(default)]
    pub(crate) member: Option<u64>,
    /// That member aborts the connection unless the client ends it. All members do, but a leader of release 0.7 reads this.
    #[serde(default)]
    aborts: bool,
}

const HEADER: HeaderName = HeaderName::from_static("postroad-client");

impl Origin {
    pub(crate) fn new(
        peer: SocketAddr,
        tls: bool,
        certified: Option<Certified>,
        options: &ListenerOptions,
    ) -> Self {
        let (certified, path) = certified.map(|Certified { name, path }| (name, path)).unzip();
        let (checks_user_id, dialect) = (options.check_user_id, options.dialect);
        Self {
            peer,
            tls,
            certified: certified.flatten(),
            path: path.unwrap_or_default(),
            checks_user_id,
            dialect,
            anonymous_user: options.anonymous_user.clone(),
            member: None,
            aborts: false,
        }
    }

    /// The client's certificate.
    pub(crate) fn certificate(&self) -> Option<Certified> {
        let is_shown = self.certified.is_some() || !self.path.is_empty();
        is_shown.then(|| Certified { name: self.certified.clone(), path: self.path.clone() })
    }

    /// The origin of a request. One that came over no socket has the address 0.0.0.0.
    pub(super) fn of(request: &Request) -> Self {
        let nowhere = Self::new(([0, 0, 0, 0], 0).into(), false, None, &ListenerOptions::default());
        request.extensions().get().cloned().unwrap_or(nowhere)
    }

    /// The header with which a member vouches for these facts.
    pub(crate) fn header(&self, transport: &Transport) -> (HeaderName, String) {
        let relayed = Self { member: Some(transport.me()), aborts: true, ..self.clone() };
        (HEADER, transport.common().secrets.sign(serde_json::json!(relayed).to_string().as_bytes()))
    }

    /// Prepares a client's request for the leader.
    pub(crate) fn pass_on(request: &mut Request, transport: &Transport) {
        let (name, text) = Self::of(request).header(transport);
        request.headers_mut().insert(name, HeaderValue::try_from(text).expect("base64 is text for a header"));
    }

    /// A layer: the origin for which a member vouches replaces that of the connection.
    pub(crate) async fn believe_members(State(transport): State<Transport>, mut request: Request) -> Request {
        let signed = request.headers().get(HEADER).and_then(|signed| signed.to_str().ok());
        let text = signed.and_then(|signed| transport.common().secrets.verify(signed));
        if let Some(origin) = text.and_then(|text| serde_json::from_slice::<Self>(&text).ok()) {
            request.extensions_mut().insert(origin);
        }
        request
    }
}
