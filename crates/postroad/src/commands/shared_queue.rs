//! The messages of a queue at the other brokers of its network, for `queue show`, `purge`, `move` and `export`.

use super::api::{Api, Path, read};
use super::dead_letters::{check_none_stuck, resend_pages};
use super::events::PurgeArgs;
use super::failure::{Failure, Outcome};
use super::print::{self, cell, written};
use super::shared_order::{Upstream, oldest_first};
use postroad_api::{NetworkBrokerView, Purged, Station, Topology};
use postroad_model::address::{Address, Kind};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// Brokers that are asked at the same time.
const AT_ONCE: usize = 16;
/// Brokers that a note names.
const NAMED: usize = 10;
/// The time that a note about other brokers may add to a command.
const NOTE_WITHIN: Duration = Duration::from_millis(1_500);

/// A broker that has messages of the queue.
#[derive(Debug, Serialize)]
struct Holder {
    broker: String,
    /// Its messages, including the scheduled ones.
    messages: u64,
    depth: u64,
    #[serde(skip)]
    id: String,
    #[serde(skip)]
    is_exclusive: bool,
    /// Whether it is the broker at which the command runs.
    #[serde(skip)]
    is_here: bool,
}

impl Holder {
    fn new(broker: String, id: String, queue: &Value) -> Self {
        let (depth, is_exclusive) = (count(queue, "depth"), queue["exclusive"] == true);
        Self { broker, messages: depth + count(queue, "scheduled"), depth, id, is_exclusive, is_here: false }
    }

    fn api(&self, api: &Api) -> Api {
        if self.is_here { api.clone() } else { api.over_links(&self.broker) }
    }
}

/// A broker that did not answer or refused.
#[derive(Debug, Serialize)]
struct Missed {
    broker: String,
    reason: String,
}

/// The responses of the other brokers that share a queue.
#[derive(Debug, Default)]
pub(super) struct Survey {
    holders: Vec<Holder>,
    missed: Vec<Missed>,
    /// Whether messages that must keep their order lie at several brokers.
    is_spread: bool,
    /// A broker that has messages, but did not show them.
    unread: Option<String>,
}

fn path_of(queue: &str) -> Path {
    Path::of("queues").name(queue)
}

fn count(resource: &Value, member: &str) -> u64 {
    resource[member].as_u64().unwrap_or_default()
}

/// Reads a queue at another broker. Returns `None` if it does not exist there.
fn look(api: &Api, broker: &NetworkBrokerView, queue: &str) -> Outcome<Option<Value>> {
    if broker.id.is_empty() {
        return Err(Failure::failed("unreachable"));
    }
    let there = api.over_links(&broker.name);
    let found = there.find(&path_of(queue))?;
    // A broker that can't tell is listed. A purge or a move asks it again, and then leaves it out.
    Ok(found.filter(|it| {
        count(it, "depth") + count(it, "scheduled") == 0 || !matches!(is_shared(&there, queue), Ok(false))
    }))
}

/// Whether a broker shares its queue of this name. It does not share a dead-letter queue or a transmission queue.
fn is_shared(api: &Api, queue: &str) -> Outcome<bool> {
    Ok(!api.view::<Topology>(&sharing(queue))?.brokers.is_empty())
}

fn sharing(queue: &str) -> Path {
    Path::of("network").word("topology").query("queue", queue)
}

/// The name and id of the broker at which the command runs.
fn own_broker(api: &Api, queue: &str) -> Outcome<NetworkBrokerView> {
    let here = api.view::<Topology>(&sharing(queue))?.here;
    here.ok_or_else(|| {
        Failure::failed("the broker did not report its name and id: upgrade it to release 0.7 or later")
    })
}

/// Asks brokers concurrently, and returns their responses in their order.
fn ask_each<B: Sync, T: Send>(brokers: &[B], ask: impl Fn(&B) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let parts = brokers.chunks(brokers.len().div_ceil(AT_ONCE).max(1));
        let ask = &ask;
        let threads: Vec<_> =
            parts.map(|part| scope.spawn(move || part.iter().map(ask).collect::<Vec<_>>())).collect();
        let joined =
            threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        joined.flatten().collect()
    })
}

/// Drops the unreachable brokers to which no link of a reachable one would let the queue pass. All stay if a broker can't tell.
fn drop_unrelated(api: &Api, queue: &str, brokers: &mut Vec<NetworkBrokerView>) {
    let is_doubtful = |broker: &NetworkBrokerView| broker.id.is_empty() && broker.via.is_none();
    if !brokers.iter().any(is_doubtful) {
        return;
    }
    let path = sharing(queue).flag("unreachable", true);
    let reachable: Vec<_> = brokers.iter().filter(|it| !it.id.is_empty()).cloned().collect();
    let lists = ask_each(&reachable, |broker| api.over_links(&broker.name).view::<Topology>(&path));
    if let Ok(lists) = lists.into_iter().collect::<Outcome<Vec<_>>>() {
        let linked = lists.into_iter().flat_map(|list| list.brokers).filter(|it| it.via.is_some());
        let linked: BTreeSet<String> = linked.map(|it| it.name).collect();
        brokers.retain(|broker| !is_doubtful(broker) || linked.contains(&broker.name));
    }
}

impl Survey {
    /// Asks the other brokers. With a `limit`, those that have not answered by then count as missed.
    fn of(api: &Api, queue: &str, limit: Option<Duration>) -> Outcome<Self> {
        let Topology { mut brokers, .. } = api.view(&sharing(queue))?;
        // Each step has its own share, so a broker that hangs does not use up the time of the others.
        let hurried = || limit.map_or_else(|| api.clone(), |limit| api.within(limit / 3));
        let mut survey = Self::default();
        survey.add_lists_of_hubs(&hurried(), queue, &mut brokers)?;
        drop_unrelated(&hurried(), queue, &mut brokers);
        let api = hurried();
        let responses = ask_each(&brokers, |broker| look(&api, broker, queue));
        for (NetworkBrokerView { name: broker, id, .. }, response) in brokers.into_iter().zip(responses) {
            match response {
                Ok(None) => {}
                Ok(Some(found)) => survey.holders.push(Holder::new(broker, id, &found)),
                Err(failure) => survey.missed.push(Missed { broker, reason: failure.what().to_owned() }),
            }
        }
        survey.holders.retain(|holder| holder.messages > 0);
        Ok(survey)
    }

    /// Asks the other brokers, and puts those with a producer's older messages first. This broker is among them if it has any.
    pub(super) fn in_order(api: &Api, queue: &str) -> Outcome<Self> {
        let mut survey = Self::of(api, queue, None)?;
        if let Some(found) = api.find(&path_of(queue))?.filter(|it| count(it, "depth") > 0) {
            let NetworkBrokerView { name, id, .. } = own_broker(api, queue)?;
            let here = Holder::new(name, id, &found);
            survey.holders.insert(0, Holder { is_here: true, ..here });
        }
        if survey.holders.len() < 2 {
            return Ok(survey);
        }
        let is_exclusive = survey.holders.iter().any(|holder| holder.is_exclusive);
        let holders = std::mem::take(&mut survey.holders);
        let responses = ask_each(&holders, |it| Upstream::at(&it.api(api), &path_of(queue), is_exclusive));
        let mut known = Vec::new();
        for (holder, response) in holders.into_iter().zip(responses) {
            match response {
                Ok(upstream) => known.push((holder, upstream)),
                Err(failure) if holder.is_here => return Err(failure),
                Err(failure) => {
                    survey.unread = Some(holder.broker.clone());
                    survey.missed.push(Missed { broker: holder.broker, reason: failure.what().to_owned() });
                }
            }
        }
        let is_passed = |id: &String| known.iter().any(|(_, upstream)| upstream.ordered.contains(id));
        survey.is_spread = known.iter().any(|(holder, _)| is_passed(&holder.id));
        survey.holders = oldest_first(known, |holder| &holder.id);
        Ok(survey)
    }

    /// Whether the messages here come first. If so, this broker is removed from the list.
    pub(super) fn take_here(&mut self) -> bool {
        match self.holders.iter().position(|holder| holder.is_here) {
            Some(0) => drop(self.holders.remove(0)),
            Some(_) => return false,
            None => {}
        }
        true
    }

    /// A leaf lists only the brokers that concern it, and its hubs know the others.
    fn add_lists_of_hubs(&mut self, api: &Api, queue: &str, brokers: &mut Vec<NetworkBrokerView>) -> Outcome {
        let hubs: Vec<_> = brokers.iter().filter(|broker| broker.hub).cloned().collect();
        if hubs.is_empty() {
            return Ok(());
        }
        let own = own_broker(api, queue)?.name;
        let lists = ask_each(&hubs, |hub| api.over_links(&hub.name).view::<Topology>(&sharing(queue)));
        for (hub, list) in hubs.iter().zip(lists) {
            match list {
                Ok(list) => brokers.extend(list.brokers.into_iter().filter(|broker| broker.name != own)),
                Err(failure) => self.missed.push(Missed {
                    broker: format!("brokers reached through {}", hub.name),
                    reason: failure.what().to_owned(),
                }),
            }
        }
        brokers.sort_by_cached_key(|it| (it.name.clone(), it.id.is_empty(), it.via.is_none()));
        brokers.dedup_by(|later, first| later.name == first.name);
        Ok(())
    }

    fn holders_text(&self) -> String {
        listed(self.holders.iter().map(|it| format!("{} ({})", cell(&it.broker), it.messages)))
    }

    fn missed_text(&self) -> String {
        listed(self.missed.iter().map(|it| format!("{} ({})", cell(&it.broker), cell(&it.reason))))
    }
}

fn listed(items: impl ExactSizeIterator<Item = String>) -> String {
    let more = (items.len() > NAMED).then(|| format!("and {} more", items.len() - NAMED));
    items.take(NAMED).chain(more).collect::<Vec<_>>().join(", ")
}

/// Names the other brokers that hold messages of a queue on standard error. The command's work is done, so this does not fail.
pub(super) fn note_others(api: &Api, queue: &str, advice: &str) {
    match Survey::of(api, queue, Some(NOTE_WITHIN)) {
        Ok(survey) => {
            if !survey.holders.is_empty() {
                eprintln!(
                    "note: other brokers hold messages for '{}': {}. {advice}",
                    written(queue),
                    survey.holders_text()
                );
            }
            if !survey.missed.is_empty() {
                eprintln!(
                    "note: these brokers could not be queried, and may hold messages: {}",
                    survey.missed_text()
                );
            }
        }
        // The user may not see the network.
        Err(failure) if failure.code() == "NOT_AUTHORIZED" => {}
        Err(failure) => {
            eprintln!(
                "note: failed to query other brokers, which may also hold messages: {}",
                failure.what()
            );
        }
    }
}

/// Whether this broker lacks a queue of which other brokers hold messages, as a hub often does.
pub(super) fn is_only_elsewhere(api: &Api, queue: &str) -> Outcome<bool> {
    Ok(api.find(&path_of(queue))?.is_none() && !Survey::of(api, queue, None)?.holders.is_empty())
}

/// The description of a queue, with its depth in the whole network.
pub(super) fn describe(api: &Api, queue: &str) -> Outcome<Value> {
    let survey = Survey::of(api, queue, None)?;
    let mut resource = match api.find(&path_of(queue))? {
        Some(found) => found,
        None if survey.holders.is_empty() => api.get(&path_of(queue))?,
        None => json!({ "name": queue }),
    };
    resource["network_depth"] =
        (count(&resource, "depth") + survey.holders.iter().map(|it| it.depth).sum::<u64>()).into();
    resource["other_brokers"] = if api.json { json!(survey.holders) } else { survey.holders_text().into() };
    if !survey.missed.is_empty() {
        resource["not_counted"] = if api.json { json!(survey.missed) } else { survey.missed_text().into() };
    }
    Ok(resource)
}

/// Purges a queue here and at the brokers that share it.
pub(super) fn purge(api: &Api, queue: &str, which: PurgeArgs, asks: bool) -> Outcome {
    if asks {
        let survey = Survey::of(api, queue, None)?;
        let others =
            if survey.holders.is_empty() { "currently none".to_owned() } else { survey.holders_text() };
        if !print::asks(&format!(
            "Remove messages from '{}' permanently, on this broker and on other brokers ({others})?",
            written(queue)
        ))? {
            return Err(Failure::failed("nothing was removed"));
        }
    }
    let (path, body) = (path_of(queue).word("purge"), which.body());
    everywhere(api, queue, ("purged", "removed"), |api, _| {
        Ok(read::<Purged>(&api.post(&path, body.clone())?.body)?.purged)
    })
}

/// Moves the messages of a queue here and at the brokers that share it. All go to the destination that `to` means here.
pub(super) fn move_to(api: &Api, queue: &str, to: &str, which: &PurgeArgs) -> Outcome {
    let mut from_afar = Address::parse(to, None).map_err(|refusal| Failure::usage(refusal.message))?;
    if from_afar.kind.is_none_or(|kind| kind == Kind::Queue) {
        let own = own_broker(api, queue)?.name;
        let broker = from_afar.broker.get_or_insert_with(|| own.clone()).clone();
        // Messages from other brokers create no queue, and would become dead letters.
        let arrival = Path::of("explain").query("address", &from_afar.to_string()).query("intent", "arrive");
        let is_refused = if broker == own {
            api.view::<Station>(&arrival)?.error.is_some()
        } else {
            // A broker that is down, or answers no operators, may well have the queue.
            api.over_links(&broker).view::<Station>(&arrival).is_ok_and(|station| station.error.is_some())
        };
        if is_refused {
            let (to, at) = (written(to), if broker == own { "here" } else { "there" });
            let text = format!("'{to}' does not exist {at}, or does not accept messages from other brokers");
            return Err(Failure::failed(text).with_advice("create the queue first"));
        }
    }
    let survey = Survey::in_order(api, queue)?;
    if let Some(broker) = &survey.unread {
        let text =
            format!("nothing was moved, because the message order at {} can't be determined", cell(broker));
        return Err(Failure::failed(text).with_advice("try again, or run the move on each broker with --at"));
    }
    if survey.is_spread {
        // They would travel to the destination side by side.
        let text = format!(
            "nothing was moved, because ordered messages are stored on several brokers (oldest first): {}",
            survey.holders_text()
        );
        return Err(Failure::failed(text).with_advice(
            "pause the queue on these brokers, then run the move on each in turn with --at. Wait for each broker's messages \
             to arrive before the next",
        ));
    }
    everywhere(api, queue, ("resent", "resent"), |api, is_here| {
        let to = if is_here { to.to_owned() } else { from_afar.to_string() };
        let (resent, stuck) = resend_pages(api, queue.to_owned(), "forward", Some(to), which.clone())?;
        check_none_stuck(&stuck).map_err(|failure| failure.and(&format!(". {resent} were resent")))?;
        Ok(resent)
    })
}

/// Runs `act` at each broker of a survey, and returns those that were left out.
pub(super) fn at_holders(
    api: &Api,
    queue: &str,
    mut survey: Survey,
    mut act: impl FnMut(&Api, &str) -> Outcome,
) -> LeftOut {
    for holder in std::mem::take(&mut survey.holders) {
        let there = holder.api(api);
        let done = is_shared(&there, queue)
            .and_then(|is_shared| if is_shared { act(&there, &holder.broker) } else { Ok(()) });
        if let Err(failure) = done {
            survey.missed.push(Missed { broker: holder.broker, reason: failure.what().to_owned() });
        }
    }
    LeftOut(survey)
}

/// The brokers at which a command could not do its work.
pub(super) struct LeftOut(Survey);

impl LeftOut {
    /// Fails if there are any.
    pub(super) fn check(&self) -> Outcome {
        if self.0.missed.is_empty() {
            return Ok(());
        }
        Err(Failure::failed(format!("messages may remain on these brokers: {}", self.0.missed_text()))
            .with_advice("fix the cause, and run the command again. If a broker refuses remote management, run it on that \
                 broker, or set 'operators = \"manage\"' on the links"))
    }
}

/// Runs `act` here, and then at each other broker with messages. It fails at the end if a broker was left out.
///
/// This broker comes first, so that it forwards nothing to a broker that is done.
fn everywhere(
    api: &Api,
    queue: &str,
    (member, verb): (&str, &str),
    act: impl Fn(&Api, bool) -> Outcome<u64>,
) -> Outcome {
    // A user who may not see the network is refused before anything changes.
    is_shared(api, queue)?;
    let here = if is_only_elsewhere(api, queue)? { 0 } else { act(api, true)? };
    let (mut total, mut others, mut lines) = (here, Vec::new(), vec![format!("{here} {verb} here")]);
    let survey =
        Survey::of(api, queue, None).map_err(|failure| failure.and(&format!(". {here} {verb} here")))?;
    let left_out = at_holders(api, queue, survey, |there, broker| {
        let count = act(there, false)?;
        total += count;
        lines.push(format!("{count} {verb} at {}", cell(&broker)));
        others.push(json!({ "broker": broker, member: count }));
        Ok(())
    });
    if api.json {
        print::json(&json!({ member: total, "other_brokers": others, "left_out": left_out.0.missed }))?;
    } else {
        lines.iter().try_for_each(|line| print::line(line))?;
    }
    left_out.check()
}
