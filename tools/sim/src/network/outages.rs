//! Three brokers in a row under steady load, from the first to the last one. Short outages follow each other faster than the brokers
//! can agree on owners, so a backlog builds up, and each outage meets it on its way. `deliveries` has the checks of messages.
//!
//! With an even seed the consumer moves among the brokers. The features make leaves of the first and the last one.

use super::Network;
use super::branches::{accept, attach, check_drained};
use super::deliveries::Deliveries;
use super::history::{connect, link_settings, queue, settle, wait};
use crate::broker::Input;
use crate::check::Violation;
use crate::run::Plan;
use postroad_engine::admin::Request;
use postroad_model::definition::{Backoff, Definition, LinkSettings, PolicySettings, PolicyTarget};

pub(super) const NAMES: &[&str] = &["entry", "relay", "owner"];
const ENTRY: usize = 0;
const OWNER: usize = 2;

const EXCLUSIVE: &str = "ledger.in";
const GROUPED: &str = "orders";
const QUEUES: [&str; 2] = [EXCLUSIVE, GROUPED];

/// Milliseconds of one tick.
const TICK_MS: u64 = 20;
/// Rounds of 5 seconds within which everything must be consumed.
const PATIENCE: u32 = 12;

/// The load of one history.
#[derive(Clone, Copy)]
struct Load {
    /// The most messages that the producer sends in a tick.
    messages: u64,
    /// The pieces of work in a tick, of all brokers, disks and lines together.
    work: u64,
    /// The broker of the consumer.
    consumer: usize,
}

/// A whole history. An operation is one outage.
pub(super) fn play(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    network.deliveries = Some(Deliveries::default());
    network.choose_leaves(plan, &[ENTRY, OWNER]);
    network.nodes.iter_mut().for_each(|node| node.settings().auto_create_queues = vec![">".into()]);
    (0..NAMES.len()).try_for_each(|at| network.start(at))?;
    define(network);
    wait(network, 6)?;
    let mut load =
        Load { messages: 1 << network.random.below(4), work: 20 << network.random.below(4), consumer: OWNER };
    while network.tally.operations < plan.operations {
        network.tally.operations += 1;
        if plan.seed.is_multiple_of(2) && network.random.one_in(3) {
            if let Some((client, _)) = &mut network.seats[load.consumer].live {
                (0..client.receivers.len()).rev().for_each(|receiver| drop(client.detach(receiver, true)));
            }
            load.consumer = network.random.index(NAMES.len());
        }
        let calm = network.random.range(100, 1_000);
        run(network, load, calm)?;
        interrupt(network, load)?;
    }
    run(network, load, 1_000)?;
    drain(network, load.consumer)
}

fn define(network: &mut Network) {
    let mut requests = vec![(ENTRY, queue(EXCLUSIVE)), (ENTRY, queue(GROUPED))];
    for (at, to) in [(0, 1), (1, 0), (2, 1)] {
        let backoff = Backoff { first: 20, max: 200, ..Backoff::default() };
        let settings = LinkSettings { heartbeat: 200, dead: 1_000, backoff, ..link_settings(NAMES[to], 1) };
        let definition = Definition::Link(Box::new(settings));
        requests.push((at, Request::PutDefinition { name: NAMES[to].into(), definition }));
    }
    for at in 0..NAMES.len() {
        let mut policy = PolicySettings::of(PolicyTarget::Queue, "ledger.>");
        policy.values.insert("exclusive".into(), true.into());
        let definition = Definition::Policy(Box::new(policy));
        requests.push((at, Request::PutDefinition { name: "ledgers".into(), definition }));
    }
    for (at, request) in requests {
        network.nodes[at].push(Input::Admin(Box::new(request)));
    }
}

/// One outage, which is over when this returns.
fn interrupt(network: &mut Network, load: Load) -> Result<(), Violation> {
    let (at, wire) = (network.random.index(NAMES.len()), network.random.index(network.wires.len()));
    let mut length = network.random.below(500);
    match network.random.below(10) {
        0..=4 => network.kill(at),
        5 => [at, (at + 1) % NAMES.len()].into_iter().for_each(|at| network.kill(at)),
        6..=7 => {
            network.note(|| format!("line {wire} is cut"));
            (0..2).for_each(|end| network.hang_up(wire, end));
        }
        _ => {
            length *= 5;
            let until = network.now.mono + length;
            network.note(|| format!("line {wire} stands still until {until} ms"));
            network.wires.get_mut(wire).into_iter().for_each(|wire| wire.stalled = until);
        }
    }
    run(network, load, length)?;
    for at in 0..NAMES.len() {
        if network.nodes[at].broker.is_none() {
            network.start(at)?;
        }
    }
    Ok(())
}

/// Lets the load run for some milliseconds. The brokers do a limited amount of work in that time.
fn run(network: &mut Network, load: Load, ms: u64) -> Result<(), Violation> {
    for _ in 0..ms / TICK_MS {
        network.now.mono += TICK_MS;
        network.now.wall += TICK_MS;
        (0..network.random.range(0, load.messages)).for_each(|_| produce(network));
        consume(network, load.consumer);
        for _ in 0..load.work {
            let at = network.random.index(NAMES.len());
            match network.random.below(4) {
                0 => drop(network.carry_client(at)?),
                1 => {
                    let wire = network.random.index(network.wires.len());
                    network.carry(wire);
                }
                2 => drop(network.turn(at, 20, 20)?),
                _ => network.disk_work(at, true)?,
            }
            network.wires.retain(|wire| !wire.is_gone());
        }
    }
    Ok(())
}

fn produce(network: &mut Network) {
    let Network { seats, random, messages, deliveries: Some(deliveries), .. } = network else { return };
    let Some((client, _)) = &mut seats[ENTRY].live else { return connect(network, ENTRY) };
    if client.is_ready() && client.senders.is_empty() {
        QUEUES.iter().for_each(|name| client.attach_sender(Some(name)));
    }
    let index = random.index(QUEUES.len());
    if !client.senders.get(index).is_some_and(|sender| client.amqp.can_send(sender.link)) {
        return;
    }
    let group = (QUEUES[index] == GROUPED).then(|| format!("g{}", random.below(4)));
    let (number, bytes) = messages.grouped(group.clone());
    deliveries.note_sent(number, ENTRY, &QUEUES[index..=index], Some(group.unwrap_or_default()));
    client.send(index, number, QUEUES[index], bytes, false);
}

fn consume(network: &mut Network, at: usize) {
    let Some((client, _)) = &mut network.seats[at].live else { return connect(network, at) };
    if client.is_ready() {
        QUEUES.iter().for_each(|name| attach(client, name, 0));
        (0..QUEUES.len()).for_each(|receiver| accept(network, at, receiver, 20));
    }
}

/// Nothing fails any more, and the consumer takes everything.
fn drain(network: &mut Network, at: usize) -> Result<(), Violation> {
    let mut checked = Ok(());
    for _ in 0..PATIENCE {
        for _ in 0..10 {
            consume(network, at);
            (0..QUEUES.len()).for_each(|receiver| accept(network, at, receiver, 1_000));
            wait(network, 1)?;
        }
        settle(network)?;
        checked = check_drained(network);
        if checked.is_ok() {
            break;
        }
    }
    checked
}
