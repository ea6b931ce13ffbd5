//! Six brokers and seven lines between them.
//!
//! ```text
//! a --- b --- c
//! |     |     |
//! f --- e --- d
//! ```

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use postroad_proxy::Proxy;

use crate::books::Violation;
use crate::broker::Broker;

/// The names of the brokers.
pub(super) const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// The links: the second broker calls the first.
pub(super) const LINKS: [(usize, usize); 7] = [(0, 1), (1, 2), (2, 3), (3, 4), (1, 4), (4, 5), (0, 5)];

/// How many queues there are, each at all brokers.
pub(super) const QUEUES: usize = 3;

/// The brokers and lines.
#[derive(Debug)]
pub(super) struct Brokers {
    pub(super) all: Vec<Broker>,
    /// In the order of [`LINKS`].
    pub(super) lines: Vec<Proxy>,
}

impl Brokers {
    /// Prepares the brokers' folders. Nothing is started.
    ///
    /// # Errors
    /// [`Violation`] with what the system says.
    pub(super) fn prepare(binary: &Path, folder: &Path) -> Result<Self, Violation> {
        let prepare = |(at, name): (u8, &&str)| {
            let host = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2 + at));
            Broker::prepare(binary, &folder.join(name), host)
        };
        let build = || {
            let all = (0..).zip(&NAMES).map(prepare).collect::<std::io::Result<Vec<Broker>>>()?;
            let line = |(called, _): &(usize, usize)| Proxy::start(all[*called].amqp());
            let lines = LINKS.iter().map(line).collect::<std::io::Result<Vec<Proxy>>>()?;
            for (at, broker) in all.iter().enumerate() {
                broker.configure(&configuration(at, &lines))?;
            }
            Ok::<_, std::io::Error>(Self { all, lines })
        };
        build().map_err(|e| Violation::new(format!("{} cannot be prepared: {e}", folder.display())))
    }

    /// Queues that are not empty, with their depth: `a/DLQ 3`.
    ///
    /// # Errors
    /// [`Violation`] if a broker does not answer.
    pub(super) fn left(&self) -> Result<Vec<String>, Violation> {
        let mut left = Vec::new();
        for (broker, name) in self.all.iter().zip(NAMES) {
            let queues = broker.ask("queues?limit=1000")?;
            for queue in queues["items"].as_array().into_iter().flatten() {
                if let depth @ 1.. = queue["depth"].as_u64().unwrap_or(u64::MAX) {
                    left.push(format!("{name}/{} {depth}", queue["name"].as_str().unwrap_or_default()));
                }
            }
        }
        Ok(left)
    }

    /// Messages that crossed links since the brokers were started last.
    ///
    /// # Errors
    /// [`Violation`] if a broker does not answer.
    pub(super) fn crossed(&self) -> Result<u64, Violation> {
        let mut crossed = 0;
        for broker in &self.all {
            let links = broker.ask("links")?;
            let links = links["items"].as_array().into_iter().flatten();
            crossed += links.filter_map(|link| link["forwarded_total"].as_u64()).sum::<u64>();
        }
        Ok(crossed)
    }
}

/// Links that take few messages, so that many go other ways, and notice soon that a line is dead.
fn configuration(at: usize, lines: &[Proxy]) -> String {
    let name = NAMES[at];
    let mut text = format!("[broker]\nname = \"{name}\"\n\n[defaults.queue]\nmax_delivery_attempts = -1\n");
    for queue in 0..QUEUES {
        text += &format!("\n[[queue]]\nname = \"orders-{queue}\"\n");
    }
    for ((called, calling), line) in LINKS.iter().zip(lines) {
        let (to, call) = match at {
            _ if at == *called => (*calling, "initiate = \"never\"".to_owned()),
            _ if at == *calling => (*called, format!("address = [\"amqp://{}\"]", line.address())),
            _ => continue,
        };
        let to = NAMES[to];
        text += &format!(
            "\n[[link]]\nname = \"{to}\"\nto = \"{to}\"\n{call}\nheartbeat = \"200ms\"\ndead = \"1s\"\nprefetch = 20\n\
             backoff = {{ first = \"20ms\", max = \"200ms\" }}\n"
        );
    }
    text
}
