//! Three brokers in a row, each on an address of its own, and the lines between them.
//!
//! `a` calls `b`; `b` and `c` call each other, so that it has to be settled whose call counts.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use postroad_proxy::{Line, Proxy};

use super::traffic::DIRECTIONS;
use crate::books::Violation;
use crate::broker::Broker;

/// The names of the brokers.
pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];

/// The brokers and lines.
#[derive(Debug)]
pub(super) struct Sites {
    pub(super) brokers: [Broker; 3],
    /// From `a` to `b`, from `b` to `c`, from `c` to `b`.
    lines: [Proxy; 3],
}

impl Sites {
    /// Prepares the brokers' folders. Nothing is started.
    ///
    /// # Errors
    /// [`Violation`] with what the system says.
    pub(super) fn prepare(binary: &Path, folder: &Path) -> Result<Self, Violation> {
        let prepare = |at: u8, name: &str| {
            let host = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2 + at));
            Broker::prepare(binary, &folder.join(name), host)
        };
        let build = || {
            let brokers = [prepare(0, "a")?, prepare(1, "b")?, prepare(2, "c")?];
            let [_, b, c] = &brokers;
            let lines = [Proxy::start(b.amqp())?, Proxy::start(c.amqp())?, Proxy::start(b.amqp())?];
            let [ab, bc, cb] = &lines;
            let calls = [
                vec![("b", Some(ab.address()))],
                vec![("a", None), ("c", Some(bc.address()))],
                vec![("b", Some(cb.address()))],
            ];
            for ((broker, name), calls) in brokers.iter().zip(NAMES).zip(calls) {
                broker.configure(&configuration(name, &calls))?;
            }
            Ok::<_, std::io::Error>(Self { brokers, lines })
        };
        build().map_err(|e| Violation::new(format!("{} cannot be prepared: {e}", folder.display())))
    }

    /// Changes the line between `a` and `b` (0), or between `b` and `c` (1).
    pub(super) fn set_line(&self, which: usize, line: Line) {
        let [ab, between @ ..] = &self.lines;
        match which {
            0 => ab.set(line),
            _ => between.iter().for_each(|proxy| proxy.set(line)),
        }
    }

    /// Checks that no broker got a message again from a neighbour, also where it recognised it.
    ///
    /// # Errors
    /// [`Violation`] if one did, or does not answer.
    pub(super) fn check_duplicates(&self) -> Result<(), Violation> {
        for (broker, name) in self.brokers.iter().zip(NAMES) {
            let links = broker.ask("links")?;
            for link in links["items"].as_array().into_iter().flatten() {
                if link["duplicates_total"] != 0 {
                    let text = format!("{name} got messages again from its neighbour: {link}");
                    return Err(Violation::new(text));
                }
            }
        }
        Ok(())
    }

    /// Queues that are not empty, with their depth: `a/DLQ 3`.
    ///
    /// # Errors
    /// [`Violation`] if a broker does not answer.
    pub(super) fn left(&self) -> Result<Vec<String>, Violation> {
        let mut left = Vec::new();
        for (broker, name) in self.brokers.iter().zip(NAMES) {
            let queues = broker.ask("queues?limit=1000")?;
            for queue in queues["items"].as_array().into_iter().flatten() {
                if let depth @ 1.. = queue["depth"].as_u64().unwrap_or(u64::MAX) {
                    left.push(format!("{name}/{} {depth}", queue["name"].as_str().unwrap_or_default()));
                }
            }
        }
        Ok(left)
    }
}

/// Links that notice soon that a line is dead, and a queue or channel for each stream.
fn configuration(name: &str, calls: &[(&str, Option<SocketAddr>)]) -> String {
    let mut text = format!("[broker]\nname = \"{name}\"\n\n[defaults.queue]\nmax_delivery_attempts = -1\n");
    // Messages for the other end wait here also while nobody knows a way there.
    for far in NAMES.iter().filter(|far| name != "b" && **far != "b" && **far != name) {
        text += &format!("\n[[broker_alias]]\nname = \"{far}\"\nbroker = \"{far}\"\nxmitq = \"b\"\n");
    }
    for (to, address) in calls {
        let call = match address {
            Some(address) => format!("address = [\"amqp://{address}\"]"),
            None => "initiate = \"never\"".to_owned(),
        };
        text += &format!(
            "\n[[link]]\nname = \"{to}\"\nto = \"{to}\"\n{call}\nheartbeat = \"200ms\"\ndead = \"1s\"\n\
             backoff = {{ first = \"20ms\", max = \"200ms\" }}\n"
        );
    }
    for (direction, [from, over, to]) in DIRECTIONS {
        let join = |to: &str| {
            format!(
                "\n[[channel]]\nname = \"news-{direction}\"\nretention = \"interest\"\n\n[[join]]\n\
                 source = \"news-{direction}\"\ndestination = \"news-{direction}@{to}\"\n"
            )
        };
        let queue = |kind: &str| format!("\n[[queue]]\nname = \"{kind}-{direction}\"\n");
        if name == from {
            text += &(join(over) + &queue("jobs"));
        } else if name == over {
            text += &join(to);
        } else {
            text += &["mail", "news", "jobs"].map(queue).concat();
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stream_has_a_place_at_each_broker() {
        let [a, b, c] = NAMES.map(|name| configuration(name, &[]));
        assert!(a.contains("destination = \"news-east@b\"") && a.contains("name = \"mail-west\""), "{a}");
        assert!(b.contains("news-east@c") && b.contains("news-west@a"), "{b}");
        assert!(c.contains("news-west@b") && c.contains("name = \"mail-east\""), "{c}");
    }
}
