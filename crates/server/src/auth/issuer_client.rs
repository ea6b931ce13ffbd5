//! HTTP requests to the token issuer: directly, or through `[proxy]` if there is no direct connection.

use postroad_config::ProxySettings;
use postroad_tls::Trust;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use ureq::http::{Response, Uri};
use ureq::{Agent, Body, Error, Proxy, ProxyProtocol};

#[derive(Debug)]
pub(super) struct IssuerClient {
    trust: Trust,
    timeout: Duration,
    /// It belongs to the machine, while `[oauth]` is the same for a whole cluster.
    proxy: OnceLock<Arc<ProxySettings>>,
    /// The route that worked last is tried first.
    prefers_proxy: AtomicBool,
}

impl IssuerClient {
    pub(super) const fn new(trust: Trust, timeout: Duration) -> Self {
        Self { trust, timeout, proxy: OnceLock::new(), prefers_proxy: AtomicBool::new(false) }
    }

    pub(super) fn offer_proxy(&self, proxy: &Arc<ProxySettings>) {
        self.proxy.get_or_init(|| Arc::clone(proxy));
    }

    /// Makes a request, and blocks until its response begins.
    pub(super) fn call(
        &self,
        url: &str,
        send: impl Fn(&Agent, &str) -> Result<Response<Body>, Error>,
    ) -> Result<Response<Body>, String> {
        let uri = url.parse::<Uri>().map_err(|error| error.to_string())?;
        let proxy = self.proxy.get().filter(|proxy| uri.host().is_some_and(|host| proxy.serves(host)));
        // A firewall may drop packets silently, and the other route needs time too.
        let connect_within = proxy.map(|_| self.timeout / 2);
        let attempt = |proxy: Option<&Arc<ProxySettings>>| {
            let agent = crate::web::agent(&self.trust, self.timeout)
                .proxy(proxy.map(|settings| proxy_of(settings)).transpose()?)
                .timeout_resolve(connect_within)
                .timeout_connect(connect_within)
                .max_redirects(0)
                .http_status_as_error(false);
            send(&agent.build().new_agent(), url)
                .inspect(|_| self.prefers_proxy.store(proxy.is_some(), Ordering::Relaxed))
        };
        let [first, second] =
            if self.prefers_proxy.load(Ordering::Relaxed) { [proxy, None] } else { [None, proxy] };
        attempt(first).or_else(|error| match proxy {
            Some(_) => attempt(second)
                .map_err(|next| format!("failed both directly and through [proxy]: {error}; {next}")),
            None => Err(error.to_string()),
        })
    }
}

fn proxy_of(settings: &ProxySettings) -> Result<Proxy, Error> {
    let host =
        if settings.host.contains(':') { format!("[{}]", settings.host) } else { settings.host.clone() };
    let mut proxy = Proxy::builder(ProxyProtocol::Http).host(&host).port(settings.port).force_tunnel(true);
    if let (Some(user), Some(password)) = (&settings.user, &settings.password) {
        proxy = proxy.username(user).password(&password.read()?);
    }
    proxy.build()
}
