//! `postroad drain`: the backlog of a broker that this one replaces (OW-39).
//!
//! A message is acknowledged at the old broker when the new one has it on disk. The new one knows a message that comes again.

mod activemq;

use super::api::{Api, ApiArgs, Path};
use super::failure::{Failure, Outcome};
use super::print;
use activemq::{Old, Source};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use postroad_api::Backlog;
use postroad_openwire::{ConsumerInfo, Destination};
use serde_json::{Map, json};

/// The prefix of the durable subscriptions that ActiveMQ makes for its neighbours.
const FOR_NEIGHBOUR: &str = "NC-DS_";
/// ActiveMQ's dead-letter queue. Expired messages of other backlogs may still arrive there, so it moves last.
const DEAD_LETTERS: &str = "ActiveMQ.DLQ";

/// Move the messages and durable subscriptions of an old broker into this one
#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  postroad drain activemq tcp://127.0.0.1:61699")]
pub(crate) struct DrainCommand {
    #[command(subcommand)]
    make: Make,
}

#[derive(Debug, Subcommand)]
enum Make {
    /// Empty the queues and durable subscriptions of ActiveMQ Classic
    ///
    /// No program and no other broker may be connected to the old broker. Start the new one with 'serve --isolated'. The command
    /// can be killed and run again: each message arrives once, in its order. Scheduled messages and prepared transactions stay.
    Activemq {
        /// The old broker: tcp://HOST:PORT
        #[arg(value_name = "URL")]
        from: String,
        /// The user at the old broker. Its password is in the environment variable ACTIVEMQ_PASSWORD
        #[arg(long, value_name = "USER")]
        from_user: Option<String>,
        /// A queue that the old broker does not list, because its advisories are off; repeatable
        #[arg(long, value_name = "NAME")]
        queue: Vec<String>,
        /// The name of a neighbour, where that or the name of its network connector has an underscore; repeatable
        #[arg(long, value_name = "NAME")]
        neighbour: Vec<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
}

impl DrainCommand {
    /// Does it.
    pub(crate) fn run(self) -> Outcome {
        let Make::Activemq { from, from_user, queue, neighbour, api } = self.make;
        let old = Old::new(
            &from,
            from_user.map(|user| (user, std::env::var("ACTIVEMQ_PASSWORD").unwrap_or_default())),
        )?;
        let api = api.connect()?;
        api.get(&Path::of("status"))?;
        let (mut report, mut is_first) = (Vec::new(), true);
        // Only a round that finds nothing shows that nothing is left.
        loop {
            let before = report.len();
            for (backlog, info) in backlogs_of(&old, &queue, &neighbour, is_first)? {
                let moved = move_one(&api, &old, backlog, info);
                if is_first || moved.count > 0 || moved.error.is_some() {
                    if !api.json {
                        print::line(&moved.to_string())?;
                    }
                    report.push(moved);
                }
            }
            is_first = false;
            if report[before..].iter().all(|moved| moved.count == 0)
                || report.iter().any(|moved| moved.error.is_some())
            {
                return conclude(&api, &report);
            }
        }
    }
}

/// The result for one backlog.
#[derive(serde::Serialize)]
struct Moved {
    backlog: Backlog,
    count: u64,
    error: Option<String>,
}

impl std::fmt::Display for Moved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {} moved", print::harmless(&title_of(&self.backlog)), self.count)?;
        self.error.iter().try_for_each(|error| write!(f, ", the rest stays: {}", print::harmless(error)))
    }
}

fn backlogs_of(
    old: &Old,
    named: &[String],
    neighbours: &[String],
    is_first: bool,
) -> Outcome<Vec<(Backlog, ConsumerInfo)>> {
    let (mut queues, subscriptions) = old.list()?;
    queues.extend(named.iter().cloned());
    if queues.is_empty() && is_first {
        print::note("the old broker lists no queue. If its advisories are off, name each queue with --queue");
    }
    let mut backlogs = subscriptions
        .into_iter()
        .map(|info| Ok((backlog_of(&info, neighbours)?, info)))
        .collect::<Outcome<Vec<_>>>()?;
    let mut queues = Vec::from_iter(queues);
    queues.sort_by_key(|name| name == DEAD_LETTERS);
    backlogs.extend(queues.into_iter().map(|name| {
        let destination = Some(Destination { name: name.clone(), ..Destination::default() });
        (Backlog::Queue { name }, ConsumerInfo { destination, ..ConsumerInfo::default() })
    }));
    Ok(backlogs)
}

/// One backlog that fails holds up no other one.
fn move_one(api: &Api, old: &Old, backlog: Backlog, info: ConsumerInfo) -> Moved {
    let (mut count, bar) = (0, print::progress(None, "{msg}: {human_pos} messages, {per_sec}"));
    bar.set_message(print::harmless(&title_of(&backlog)));
    let outcome = store(api, &backlog, &[]).and_then(|()| {
        let mut source = Source::open(old, info)?;
        while let Some((frames, more)) = source.take()? {
            store(api, &backlog, &frames)?;
            source.acknowledge()?;
            count += more;
            bar.set_position(count);
        }
        Ok(())
    });
    bar.finish_and_clear();
    Moved { backlog, count, error: outcome.err().map(|failure| failure.what().to_owned()) }
}

fn conclude(api: &Api, report: &[Moved]) -> Outcome {
    if api.json {
        print::json_items(report.iter().map(|moved| json!(moved)).collect())?;
    } else {
        let all: u64 = report.iter().map(|moved| moved.count).sum();
        print::line(&format!(
            "{all} messages moved. Scheduled messages and prepared transactions do not move."
        ))?;
    }
    match report.iter().filter(|moved| moved.error.is_some()).count() {
        0 => Ok(()),
        failed => Err(Failure::failed(format!("{failed} of the backlogs did not move whole"))
            .with_advice("correct the reasons above, and run the command again")),
    }
}

fn store(api: &Api, backlog: &Backlog, frames: &[u8]) -> Outcome {
    let body = Map::from_iter([
        ("backlog".to_owned(), json!(backlog)),
        ("frames".to_owned(), STANDARD.encode(frames).into()),
    ]);
    api.post(&Path::of("drain"), body).map(drop)
}

/// The client id of a subscription for a neighbour is `CONNECTOR_NEIGHBOUR_inbound_BROKER`.
fn backlog_of(info: &ConsumerInfo, neighbours: &[String]) -> Outcome<Backlog> {
    let (client, name) =
        (info.client_id.clone().unwrap_or_default(), info.subscription.clone().unwrap_or_default());
    let topic = info.destination.as_ref().map_or_else(String::new, |topic| topic.name.clone());
    if !name.starts_with(FOR_NEIGHBOUR) {
        return Ok(Backlog::Subscription {
            client,
            name,
            topic,
            selector: info.selector.clone(),
            no_local: info.no_local,
        });
    }
    let both = client
        .split_once("inbound")
        .map_or("", |(both, _)| both.trim_end_matches(|c: char| !c.is_alphanumeric()));
    let named = neighbours
        .iter()
        .map(String::as_str)
        .filter(|name| both.strip_suffix(name).is_some_and(|rest| !rest.ends_with(char::is_alphanumeric)));
    let plain =
        both.split_once('_').map(|(_, neighbour)| neighbour).filter(|neighbour| !neighbour.contains('_'));
    let neighbour = named.max_by_key(|name| name.len()).or(plain).ok_or_else(|| {
        Failure::failed(format!(
            "the client id '{}' does not show for which neighbour publications wait",
            print::harmless(&client)
        ))
        .with_advice("name that broker with --neighbour NAME")
    })?;
    Ok(Backlog::Neighbour { name: neighbour.to_owned(), topic })
}

fn title_of(backlog: &Backlog) -> String {
    match backlog {
        Backlog::Queue { name } => format!("queue {name}"),
        Backlog::Subscription { client, name, topic, .. } => {
            format!("subscription {name} of {client} to {topic}")
        }
        Backlog::Neighbour { name, topic } => format!("topic {topic} for broker {name}"),
    }
}
