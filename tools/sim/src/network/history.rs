//! What happens to the brokers: messages from the first to the last one, while everything breaks; then peace, and the count.

use super::{Network, Seat, narrow};
use crate::broker::Input;
use crate::check::Violation;
use crate::client::{Client, Place, Wanted};
use crate::line::Line;
use crate::run::Plan;
use postroad_engine::admin::{Request, Response, StoreKind};
use postroad_journal::MemFault;
use postroad_model::definition::{Backoff, Definition, LinkSettings, Noun};
use postroad_model::settings::{ChannelSettings, JoinSettings, QueueSettings, Start};
use std::collections::BTreeSet;

/// Where messages are sent at the first broker, and the queue at the last one where they end: by address, over a join, and
/// forwarded to a consumer.
pub(super) const WAYS: [(&str, &str); 3] = [("mail@B", "mail"), ("news", "news"), ("jobs", "jobs")];

/// The channel whose events a join carries.
const JOINED: &str = "news";

/// Rounds after which brokers that still have something to do at one moment make no progress.
const ROUNDS: u32 = 5_000;

/// Rounds without any movement after which nothing moves any more. In a single one, chance may have let bytes lie.
const QUIET: u32 = 8;

/// A whole history.
pub(super) fn play(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let ends = match network.nodes.len() {
        2 => vec![network.feature_random.index(2)],
        brokers => vec![0, brokers - 1],
    };
    network.choose_leaves(plan, &ends);
    for at in 0..network.nodes.len() {
        network.start(at)?;
    }
    define(network)?;
    settle(network)?;
    while network.tally.operations < plan.operations {
        something(network, plan, |network, _| operate(network))?;
    }
    heal(network)?;
    count(network)
}

pub(crate) fn queue(name: &str) -> Request {
    Request::PutQueue { name: name.into(), settings: QueueSettings::default(), force: false }
}

pub(super) fn link_settings(to: &str, cost: u16) -> LinkSettings {
    let backoff = Backoff { first: 50, max: 400, ..Backoff::default() };
    let address = vec![format!("amqp://{to}")];
    LinkSettings { to: to.into(), address, backoff, cost, ..LinkSettings::default() }
}

pub(super) fn link(to: &str, cost: u16) -> Request {
    Request::PutDefinition {
        name: to.into(),
        definition: Definition::Link(Box::new(link_settings(to, cost))),
    }
}

fn join(start: Start) -> Request {
    let settings = JoinSettings {
        source: JOINED.into(),
        destination: "news@B".into(),
        start,
        ..JoinSettings::default()
    };
    Request::CreateJoin { name: Some(JOINED.into()), settings }
}

fn define(network: &mut Network) -> Result<(), Violation> {
    let (names, last) = (network.names, network.nodes.len() - 1);
    if last > 1 {
        // Who knows no way to a broker can't make a join to it.
        for (node, next) in network.nodes.iter_mut().zip(&names[1..]) {
            node.push(Input::Admin(Box::new(link(next, 1))));
        }
        settle(network)?;
        if network.narrow.is_some() {
            wait(network, 10)?;
        }
    }
    let first = vec![
        link(names[1], 1),
        queue("jobs"),
        Request::PutChannel { name: "news".into(), settings: ChannelSettings::default() },
        join(Start::New),
    ];
    let mut second: Vec<Request> = WAYS.iter().map(|(_, name)| queue(name)).collect();
    if network.random.one_in(3) {
        second.push(link(names[last - 1], 1));
    }
    for (node, requests) in [(0, first), (last, second)] {
        requests.into_iter().for_each(|request| network.nodes[node].push(Input::Admin(Box::new(request))));
    }
    Ok(())
}

/// One small thing, as chance chooses.
pub(super) fn something(
    network: &mut Network,
    plan: &Plan,
    operate: fn(&mut Network, &Plan),
) -> Result<(), Violation> {
    let at = network.random.index(network.nodes.len());
    match network.random.below(100) {
        0..=19 => operate(network, plan),
        20..=34 => drop(network.carry_client(at)?),
        35..=59 => {
            let wire = network.random.index(network.wires.len());
            network.carry(wire);
        }
        60..=79 => {
            let (inputs, tasks) = (network.random.index(6), network.random.index(20));
            network.turn(at, inputs, tasks)?;
        }
        80..=92 => network.disk_work(at, false)?,
        93..=94 => {
            let most = if network.random.one_in(20) { 4_000 } else { 60 };
            pass(network, most);
        }
        95..=96 if network.nodes[at].broker.is_none() => network.start(at)?,
        97..=98 if !plan.calm && network.random.one_in(2) => {
            check_duplicates(network)?;
            // A question may have made steps.
            (0..network.nodes.len()).try_for_each(|at| network.after_turn(at))?;
            strike(network, at)?;
        }
        _ => {}
    }
    network.wires.retain(|wire| !wire.is_gone());
    narrow::pause_faults(network)
}

fn pass(network: &mut Network, most: u64) {
    let ms = network.random.below(most);
    network.now.mono += ms;
    network.now.wall += ms;
}

/// The client at the first broker sends; the one at the last only shows that it wants the jobs.
fn operate(network: &mut Network) {
    network.tally.operations += 1;
    let at = network.random.index(2) * (network.nodes.len() - 1);
    if network.seats[at].live.is_none() {
        return connect(network, at);
    }
    let Some((client, _)) = network.seats[at].live.as_mut().filter(|(client, _)| client.is_ready()) else {
        return;
    };
    if at == 0 && client.senders.is_empty() {
        WAYS.iter().for_each(|(address, _)| client.attach_sender(Some(address)));
    } else if at == 0 {
        let way = network.random.index(WAYS.len());
        if client.senders.get(way).is_some_and(|sender| sender.attached) {
            let durable = !network.random.one_in(4);
            let (number, bytes) = network.messages.plain(0, durable);
            client.send(way, number, WAYS[way].0, bytes, false);
        }
    } else if client.receivers.is_empty() {
        read_all(client);
    }
}

pub(super) fn connect(network: &mut Network, at: usize) {
    let node = &mut network.nodes[at];
    if node.broker.is_some() {
        let (conn, mono) = (node.conns.take(), network.now.mono);
        node.push(Input::Register(conn));
        let client = Client::new(&format!("client-{at}"), mono, 0);
        network.seats[at] = Seat { live: Some((client, Line::new(conn, &node.adapter, mono))) };
    }
}

/// Attaches a receiver for each queue, without credit.
pub(super) fn read_all(client: &mut Client) {
    for (_, queue) in WAYS {
        client.attach_receiver(Wanted::at(Place::Queue(queue.to_owned())));
    }
}

/// Something goes wrong now, or soon.
fn strike(network: &mut Network, at: usize) -> Result<(), Violation> {
    let wire = network.random.index(network.wires.len());
    match network.random.below(13) {
        // A restore loses messages and repeats others, which these checks do not allow.
        10..=12 if network.deliveries.is_some() => {}
        10 => network.back_up(at),
        11..=12 => network.restore(at)?,
        0..=1 => network.kill(at),
        2..=4 => {
            let operation = network.random.range(1, 60);
            let fault = match network.random.below(4) {
                0 => MemFault::FailSync(operation),
                1 => MemFault::FailWrite(operation),
                _ => MemFault::CrashAt(operation),
            };
            network.nodes[at].disk.inject(fault);
        }
        5..=7 => {
            // Each has an end at the caller, and one at whom it called.
            let end = at.min(1);
            network.note(|| format!("line {wire} is cut, and its end {end} knows"));
            network.hang_up(wire, end);
            let (old_bytes_come, is_told) = (network.random.one_in(2), !network.random.one_in(3));
            if let Some(wire) = network.wires.get_mut(wire) {
                wire.half_open = !is_told;
                if !old_bytes_come {
                    wire.drop_bytes();
                }
            }
        }
        _ => {
            let until = network.now.mono + network.random.below(8_000);
            network.note(|| format!("line {wire} stands still until {until} ms"));
            if let Some(wire) = network.wires.get_mut(wire) {
                wire.stalled = until;
            }
        }
    }
    Ok(())
}

/// Lets everything happen that can happen at this moment.
pub(super) fn settle(network: &mut Network) -> Result<(), Violation> {
    let mut quiet = 0;
    for _ in 0..ROUNDS {
        let mut moved = false;
        for at in 0..network.nodes.len() {
            moved |= network.turn(at, usize::MAX, 1_000)?;
            network.disk_work(at, true)?;
            moved |= network.carry_client(at)?;
        }
        for wire in 0..network.wires.len() {
            moved |= network.carry(wire);
        }
        network.wires.retain(|wire| !wire.is_gone());
        let is_idle = |node: &super::Node| node.broker.as_ref().is_none_or(crate::broker::Broker::is_idle);
        quiet = if !moved && network.nodes.iter().all(is_idle) { quiet + 1 } else { 0 };
        if quiet == QUIET {
            return Ok(());
        }
    }
    Err(Violation::new("rest", "the brokers never come to rest"))
}

/// Everything runs again, and stays so; the client at the last broker takes all that comes.
fn heal(network: &mut Network) -> Result<(), Violation> {
    network.note(|| "healing begins".into());
    for at in 0..network.nodes.len() {
        // Injected faults stay with the old handle of the disk.
        network.kill(at);
        network.start(at)?;
    }
    settle(network)?;
    let last = network.nodes.len() - 1;
    connect(network, last);
    settle(network)?;
    if let Some((client, _)) = &mut network.seats[last].live {
        read_all(client);
    }
    settle(network)?;
    if let Some((client, _)) = &mut network.seats[last].live {
        (0..WAYS.len()).for_each(|way| client.credit(way, 1_000_000, false));
    }
    // A call that is never answered is given up after 10 seconds.
    wait(network, 60)?;
    if last > 1 && network.was_restored(last) {
        // Only the restore has cost events so far.
        (0..WAYS.len()).try_for_each(|way| network.check_missing(way, false))?;
        // The source notices only the restore of a peer. For the others, its operator follows docs/tasks/backup.md.
        for request in
            [Request::DeleteJoin { name: JOINED.into(), drain: false, discard: true }, join(Start::Oldest)]
        {
            network.nodes[0].push(Input::Admin(Box::new(request)));
            settle(network)?;
        }
        wait(network, 10)?;
    }
    Ok(())
}

/// Lets time pass in peace.
pub(super) fn wait(network: &mut Network, half_seconds: u32) -> Result<(), Violation> {
    if network.narrow.is_some() {
        return narrow::wait(network, 500 * u64::from(half_seconds));
    }
    for _ in 0..half_seconds {
        network.now.mono += 500;
        network.now.wall += 500;
        settle(network)?;
    }
    Ok(())
}

/// No broker got a message again from the other one, also where it recognised it. After a restore it may, a publication may
/// take several routes, and a relay passes on its copy of a message that was resent.
fn check_duplicates(network: &mut Network) -> Result<(), Violation> {
    let has_resent = network.accounts.iter().any(|account| account.has_resent);
    if has_resent || !network.restores.is_empty() || network.names == super::order::NAMES {
        return Ok(());
    }
    let now = network.now;
    for (node, name) in network.nodes.iter_mut().zip(network.names) {
        let request = Request::ListDefinitions { noun: Noun::Link, after: None, limit: 10 };
        let Some(Ok(Response::Definitions { items })) =
            node.broker.as_mut().and_then(|b| b.ask(now, request))
        else {
            continue;
        };
        let links = items.iter().filter_map(|item| item.link.as_ref());
        let again: u64 = links.map(|link| link.duplicates_total).sum();
        if again > 0 {
            return Err(Violation::new("nothing comes again", format!("{name} got {again} messages again")));
        }
    }
    Ok(())
}

/// What was confirmed has arrived, once, in order, and nothing is left elsewhere. A crash may take what is not durable.
fn count(network: &mut Network) -> Result<(), Violation> {
    check_duplicates(network)?;
    for (way, (address, _)) in WAYS.iter().enumerate() {
        network.check_missing(way, *address == JOINED)?;
        let received = &network.received[way];
        network.tally.delivered += received.len() as u64;
        // What is sent again after a restore comes behind what is new.
        let all: BTreeSet<&u64> = received.iter().collect();
        let in_order = received.is_sorted_by(|a, b| a < b);
        if all.len() < received.len() || (network.restores.is_empty() && !in_order) {
            let text = format!("messages to {address} are doubled or out of order: {received:?}");
            return Err(Violation::new("once and in order", text));
        }
    }
    // The client at the last broker has settled nothing.
    let last = network.nodes.len() - 1;
    check_nothing_left(network, |at, store| at == last && WAYS.iter().any(|(_, queue)| *queue == store))
}

/// All queues of the running brokers are empty, except those at a broker for which `is_held` is true.
pub(super) fn check_nothing_left(
    network: &mut Network,
    is_held: impl Fn(usize, &str) -> bool,
) -> Result<(), Violation> {
    let now = network.now;
    for (at, (node, name)) in network.nodes.iter_mut().zip(network.names).enumerate() {
        let Some(broker) = &mut node.broker else { continue };
        let request = Request::ListStores { kind: StoreKind::Queue, after: None, limit: 100 };
        let Some(Ok(Response::Stores { items, .. })) = broker.ask(now, request) else {
            return Err(Violation::new("operators", format!("{name} does not list its queues")));
        };
        if let Some(left) = items.iter().find(|store| store.depth > 0 && !is_held(at, &store.name)) {
            let text = format!("{name} still has {} messages in {}", left.depth, left.name);
            return Err(Violation::new("nothing is left", text));
        }
    }
    Ok(())
}
