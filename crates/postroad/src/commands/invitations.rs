//! `postroad link invite` and `accept`: two sites are linked by one line of text.

use super::api::{Api, Path, read};
use super::failure::{Failure, Outcome};
use super::print::{self, cell};
use postroad_api::{Invited, LinkState, LinkView, Remarks};
use serde_json::{Map, Value};
use std::time::{Duration, Instant};

/// How long an accepted link may take to run before its state is told as it is.
const PATIENCE: Duration = Duration::from_secs(10);

/// The rights of the other broker at this one.
#[derive(Debug, clap::Args)]
pub(super) struct Allowed {
    /// Permissions of the other broker on this one: send, receive, browse, view; or none. Without it, a new link grants none, and
    /// an existing one keeps its permissions
    #[arg(long, value_name = "RIGHT,...", value_delimiter = ',', value_parser = ["send", "receive", "browse", "view", "none"], hide_possible_values = true)]
    allow: Vec<String>,
    /// Limit them to this queue, or to a prefix such as ORDERS.>
    #[arg(long, value_name = "QUEUE", requires = "allow")]
    queue: Option<String>,
    /// Limit them to this topic object or channel
    #[arg(long, value_name = "TOPIC", requires = "allow")]
    topic: Option<String>,
}

impl Allowed {
    fn add_to(self, body: &mut Map<String, Value>) {
        if !self.allow.is_empty() {
            body.insert("allow".to_owned(), self.allow.into_iter().filter(|right| right != "none").collect());
        }
        let narrowed = [("queue", self.queue), ("topic", self.topic)];
        body.extend(narrowed.into_iter().filter_map(|(key, name)| Some((key.to_owned(), name?.into()))));
    }
}

/// Says what the other broker may do here.
fn tell_rights(may: &str) {
    if !may.is_empty() {
        print::note(&format!("{may}."));
    }
}

/// Prints the line for the other operator. Only that goes to standard output.
pub(super) fn invite(api: &Api, broker: &str, address: Vec<String>, allowed: Allowed) -> Outcome {
    let mut body = Map::from_iter([("broker".to_owned(), Value::from(broker))]);
    allowed.add_to(&mut body);
    if !address.is_empty() {
        body.insert("address".to_owned(), address.into());
    }
    let answer = api.post(&Path::of("invitations"), body)?.body;
    if api.json {
        return print::json(&answer);
    }
    let invited: Invited = read(&answer)?;
    print::warnings(&invited.warnings);
    let address = cell(&invited.address);
    print::note(&format!(
        "Run this command on {broker} within an hour. That broker must be able to reach {address}. The command works once. Keep \
         it secret until then: the first broker that uses it connects as {broker}."
    ));
    tell_rights(&invited.may);
    print::note(&format!(
        "On {broker}, the command grants a new link nothing, and keeps the permissions of an existing one. To grant permissions, add \
         for example --allow send,receive."
    ));
    print::line(&format!("postroad link accept {}", cell(&invited.invitation)))
}

/// Makes the link, and waits until it runs.
pub(super) fn accept(api: &Api, invitation: &[String], replace: bool, allowed: Allowed) -> Outcome {
    let mut body = Map::from_iter([
        ("invitation".to_owned(), Value::from(invitation.concat())),
        ("replace".to_owned(), replace.into()),
    ]);
    allowed.add_to(&mut body);
    let made = api
        .post(&Path::of("invitations").word("accept"), body)
        .map_err(|failure| match failure.code() {
            "NAME_TAKEN" if failure.field() == Some("replace") => {
                failure.with_advice("add --replace if the invitation is from that broker")
            }
            _ => failure,
        })?
        .body;
    let made: Remarks = read(&made)?;
    tell_rights(&made.may.filter(|_| !api.json).unwrap_or_default());
    let name = cell(&made.name);
    let path = Path::of("links").name(&name);
    let began = Instant::now();
    loop {
        let link = api.get(&path)?;
        let LinkView { state, reason, .. } = read(&link)?;
        let runs = state == LinkState::Running;
        if !runs && began.elapsed() < PATIENCE {
            std::thread::sleep(Duration::from_millis(100));
            continue;
        }
        if api.json {
            print::json(&link)?;
        } else if runs {
            print::line(&format!("link '{name}' is running"))?;
        }
        if runs {
            return Ok(());
        }
        let why = cell(&reason);
        return Err(Failure::failed(format!("link '{name}' was created, but is not running yet: {why}"))
            .with_advice(format!(
                "the link keeps retrying: see 'postroad link show {name}'. A used or replaced invitation is refused: request a new one"
            )));
    }
}
