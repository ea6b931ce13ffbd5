//! `postroad client`: who is connected.

use super::api::{Api, ApiArgs, Path, read};
use super::failure::{Failure, Outcome};
use super::lists::{ListArgs, age};
use super::print::{self, Column, cell, cut, time, written};
use clap::{Args, Subcommand};
use postroad_api::{ClientRow, ClientTransport, Disconnect, Remarks};
use postroad_model::fields::unit::show_duration;
use serde_json::Value;

/// Client connections, with their producers and consumers
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad client list --sort=-unacked
  postroad client list billing --at munich --watch
  postroad client close 4294967299")]
pub(crate) struct ConnectedCommand {
    #[command(flatten)]
    api: ApiArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List clients (up to two seconds old); consumers that hold unacknowledged messages are flagged
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show a client with its producers and consumers
    #[command(visible_alias = "info")]
    Show {
        /// Its id in the list, or a name that no other client has. A number is always an id
        id: String,
    },
    /// Close a client's connection. Its unacknowledged messages are redelivered, and it may reconnect
    Close {
        /// Its id in the list, or a name that no other client has. A number is always an id
        #[arg(required_unless_present = "of_user")]
        id: Option<String>,
        /// Close all connections of this user instead
        #[arg(long, value_name = "NAME", conflicts_with = "id")]
        of_user: Option<String>,
    },
    /// List the last 100 disconnects, with their causes
    Disconnects,
}

const DISCONNECTS: &[Column<Disconnect>] = &[
    ("TIME", |d| time(d.time)),
    ("NAME", |d| cut(&cell(&d.client), 30)),
    ("USER", |d| cell(&d.user)),
    ("ADDRESS", |d| cell(&d.address)),
    ("PROTOCOL", |d| cell(&d.protocol)),
    ("CAUSE", |d| cell(&d.cause)),
    ("DETAIL", |d| cell(&d.detail)),
];

const CLIENTS: &[Column<ClientRow>] = &[
    ("ID", |c| cell(&c.id)),
    ("NAME", |c| cut(&cell(&c.name), 30)),
    ("USER", |c| cell(&c.user)),
    ("FROM|ADDRESS", |c| cell(&c.address)),
    ("PROTOCOL", |c| cell(&c.protocol)),
    ("DOES|ACTIVITY", |c| cut(&cell(&c.does), 40)),
    ("MESSAGES/S", |c| cell(&c.rate)),
    ("HOLDS|UNACKED", |c| cell(&c.holds)),
    ("FOR|OLDEST", |c| age(c.held_ms)),
    ("WHY IT NEEDS A LOOK|WARNING", |c| cell(&c.why)),
];

const ENDS: &[Column<Value>] = &[
    ("ROLE", role),
    ("DESTINATION", destination),
    ("SUBSCRIPTION", |end| cell(&end["named_object"])),
    ("PREFETCH", |end| of_consumer(end, "prefetch")),
    ("UNACKED", |end| of_consumer(end, "held")),
    ("SELECTOR", |end| cell(&end["selector"])),
];

impl ConnectedCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let api = self.api.connect()?;
        match self.verb {
            Verb::List(list) => list.show(&api, "clients", None, CLIENTS, "no client is connected"),
            Verb::Show { id } => {
                let client = api.get(&Path::of("clients").name(&id))?;
                if api.is_brief { summary(&client) } else { api.show(&client, &["id", "name", "does"]) }
            }
            Verb::Close { id: Some(id), .. } => close(&api, &id),
            Verb::Close { of_user, .. } => {
                let clients: Vec<ClientRow> = api.views(&Path::of("clients").flag("fresh", true))?;
                let meant = clients.iter().filter(|client| Some(&client.user) == of_user.as_ref());
                // One that has left meanwhile is reported after the others are closed.
                meant
                    .map(|client| close(&api, &client.id))
                    .reduce(Result::and)
                    .unwrap_or_else(|| Err(Failure::failed("that user has no connection".to_owned())))
            }
            Verb::Disconnects => {
                let page: postroad_api::Items<Value> = api.view(&Path::of("disconnects"))?;
                api.table(DISCONNECTS, page.items, "no disconnects")
            }
        }
    }
}

/// A client for a terminal: its figures, and a table of its producers and consumers.
fn summary(answer: &Value) -> Outcome {
    let client: ClientRow = read(answer)?;
    let mut rows = vec![
        ("name", written(&client.name)),
        ("id", cell(&client.id)),
        ("user", written(&client.user)),
        ("protocol", cell(&client.protocol)),
        ("address", written(&client.address)),
        ("connected", time(client.since)),
        ("messages/s", cell(&client.rate)),
        ("unacked", cell(&client.holds)),
    ];
    if client.holds > 0 {
        rows.push(("oldest", age(client.held_ms)));
    }
    if let Some(transport) = read::<Option<ClientTransport>>(&answer["transport"])? {
        let timeout = transport.heartbeat_timeout_ms.map(|ms| format!("timeout {}", show_duration(ms)));
        rows.extend([
            ("TLS", if transport.tls { "yes" } else { "no" }.to_owned()),
            ("heartbeat", timeout.unwrap_or_else(|| "none".to_owned())),
            ("bytes in", cell(&transport.bytes_received)),
            ("bytes out", cell(&transport.bytes_sent)),
        ]);
    }
    if !client.why.is_empty() {
        rows.push(("warning", cell(&client.why)));
    }
    rows.iter().try_for_each(|(name, value)| print::line(&format!("{name:12}{value}")))?;
    print::line("")?;
    let ends = answer["links"].as_array().map_or(&[][..], Vec::as_slice);
    print::table(ENDS, ends, "no producers or consumers")?;
    if client.links_total > ends.len() {
        print::line(&format!("{} of {} producers and consumers", ends.len(), client.links_total))?;
    }
    Ok(())
}

fn role(end: &Value) -> String {
    match (end["takes"] == true, end["browses"] == true) {
        (false, _) => "producer",
        (true, true) => "browser",
        (true, false) => "consumer",
    }
    .to_owned()
}

fn destination(end: &Value) -> String {
    if end["topics"].as_array().is_some_and(|topics| !topics.is_empty()) {
        let more = end["topics_omitted"].as_u64().filter(|more| *more > 0);
        let more = more.map(|more| format!(" and {more} more")).unwrap_or_default();
        return format!("topic {}{more}", cell(&end["topics"]));
    }
    if end["store"].is_null() {
        return "any address".to_owned();
    }
    format!("{} {}", cell(&end["kind"]), cell(&end["store"]))
}

/// A figure that only consumers have.
fn of_consumer(end: &Value, member: &str) -> String {
    if end["takes"] == true { cell(&end[member]) } else { "-".to_owned() }
}

fn close(api: &Api, id: &str) -> Outcome {
    let closed = api.delete(&Path::of("clients").name(id))?;
    api.tell(&closed, |_: Remarks| format!("connection {id} closed"))
}
