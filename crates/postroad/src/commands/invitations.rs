//! `postroad link invite` and `accept`: two sites are linked by one line of text.

use super::api::{Api, Path};
use super::failure::{Failure, Outcome};
use super::print::{self, member};
use serde_json::{Map, Value};
use std::time::{Duration, Instant};

/// How long an accepted link may take to run before its state is told as it is.
const PATIENCE: Duration = Duration::from_secs(10);

/// Prints the line for the other operator. Only that goes to standard output.
pub(super) fn invite(api: &Api, broker: &str, address: Vec<String>) -> Outcome {
    let mut body = Map::from_iter([("broker".to_owned(), Value::from(broker))]);
    if !address.is_empty() {
        body.insert("address".to_owned(), address.into());
    }
    let answer = api.post(&Path::of("invitations"), body)?.body;
    if api.json {
        return print::json(&answer);
    }
    print::warnings(&answer);
    let address = member(&answer, "address");
    print::note(&format!(
        "Paste this line at {broker} within an hour. That broker must reach {address}. The line is secret: whoever has it can \
         connect as {broker}."
    ));
    print::note(&format!(
        "If this broker has logins, {broker} needs rights here: 'postroad authority create {broker} --who user:{broker} \
         --allow send,receive'."
    ));
    print::line(&format!("postroad link accept {}", member(&answer, "invitation")))
}

/// Makes the link, and waits until it runs.
pub(super) fn accept(api: &Api, invitation: &[String], replace: bool) -> Outcome {
    let body = Map::from_iter([
        ("invitation".to_owned(), Value::from(invitation.concat())),
        ("replace".to_owned(), replace.into()),
    ]);
    let made = api
        .post(&Path::of("invitations").word("accept"), body)
        .map_err(|failure| match failure.code() {
            "NAME_TAKEN" => failure.with_advice("add --replace if the line comes from that broker"),
            _ => failure,
        })?
        .body;
    let name = member(&made, "name");
    let path = Path::of("links").name(&name);
    let began = Instant::now();
    loop {
        let link = api.get(&path)?;
        let state = member(&link, "state");
        let runs = state == "running";
        if !runs && began.elapsed() < PATIENCE {
            std::thread::sleep(Duration::from_millis(100));
            continue;
        }
        if api.json {
            print::json(&link)?;
        } else if runs {
            print::line(&format!("link '{name}' runs"))?;
        }
        if runs {
            return Ok(());
        }
        let why = member(&link, "reason");
        return Err(Failure::failed(format!("link '{name}' is made, and does not run yet: {why}"))
            .with_advice(format!("it goes on trying: see 'postroad link show {name}'")));
    }
}
