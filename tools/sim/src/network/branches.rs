//! Two hubs and three branches. Clients at every broker send to shared queues, and consumers move from broker to broker, while brokers
//! crash and connections are cut. `deliveries` has the checks of messages.
//!
//! The features add message groups, a queue that a policy makes exclusive, and the queues of a virtual topic, and make branches leaves.
//! The last branch has no consumers, and the shortest route between the hubs leads through it unless it is a leaf.
//! The seed chooses an ending: a hub is lost for good amid the faults, all lines become slow, a hub is lost at rest, or a hub
//! is cut off with messages that it has not confirmed.

use super::Network;
use super::deliveries::Deliveries;
use super::history::{check_nothing_left, connect, link, queue, settle, something, wait};
use crate::broker::{Input, Sabotage};
use crate::check::Violation;
use crate::client::{Client, Place, Wanted};
use crate::profile::Feature;
use crate::run::Plan;
use postroad_amqp_codec::state::DeliveryState;
use postroad_engine::admin::{Disposal, NetworkRequest, Request, Retirement};
use postroad_model::definition::{Definition, PolicySettings, PolicyTarget};
use postroad_model::settings::QueueSettings;
use std::ops::Range;

pub(super) const NAMES: &[&str] = &["G", "H", "P", "Q", "R"];
const HUBS: Range<usize> = 0..2;
const BRANCHES: Range<usize> = 2..5;
/// The branch without consumers. It is linked to both hubs.
const SENDER: usize = 4;

const ORDERS: &str = "orders";
const EXCLUSIVE: &str = "ledger.in";
const DEAD_LETTERS: &str = "DLQ";
const TOPIC: &str = "topic://VirtualTopic.prices";
const COPIES: [&str; 2] = ["Consumer.audit.VirtualTopic.prices", "Consumer.shop.VirtualTopic.prices"];

/// Rounds of 5 seconds within which everything must be consumed. A rerouted message may wait a minute (NET-1103).
const PATIENCE: u32 = 40;

/// A whole history.
pub(super) fn play(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    network.deliveries = Some(Deliveries::default());
    configure(network, plan);
    (0..NAMES.len()).try_for_each(|at| network.start(at))?;
    define(network, plan);
    wait(network, 6)?;
    while network.tally.operations < plan.operations {
        something(network, plan, operate)?;
        // Starts are rare among five brokers, and most of a history should have routes.
        let at = network.random.index(NAMES.len());
        if network.nodes[at].broker.is_none() && network.random.one_in(50) {
            network.start(at)?;
        }
        if network.random.one_in(300) {
            let half_seconds = 1 << network.random.below(4);
            wait(network, half_seconds)?;
        }
    }
    let ending = plan.seed % 4;
    let lost = (ending == 1).then(|| network.random.index(HUBS.end));
    heal(network, plan, lost)?;
    match ending {
        0 => isolate_relay(network, plan)?,
        2 => slow_down(network, plan)?,
        3 => lose_relay(network, plan)?,
        _ => {}
    }
    check_sender(network, plan)
}

fn configure(network: &mut Network, plan: &Plan) {
    for at in 0..NAMES.len() {
        let is_leaf = match at {
            SENDER => plan.sabotage != Sabotage::RelayingLeaf,
            _ => BRANCHES.contains(&at) && !network.feature_random.one_in(4),
        };
        let settings = network.nodes[at].settings();
        settings.leaf = is_leaf && plan.profile.has(Feature::Leaves);
        settings.has_virtual_topics = at != SENDER || plan.sabotage != Sabotage::NoVirtualCopies;
        settings.auto_create_queues = vec!["Consumer.>".into()];
    }
}

fn define(network: &mut Network, plan: &Plan) {
    let mut requests = vec![(0, link(NAMES[1], 3))];
    for branch in BRANCHES {
        let has_both = branch == SENDER || network.random.one_in(2);
        let hubs = HUBS.filter(|hub| has_both || *hub == branch % 2);
        requests.extend(hubs.map(|hub| (branch, link(NAMES[hub], 1))));
    }
    for at in 0..NAMES.len() {
        requests.push((at, queue(ORDERS)));
        if plan.profile.has(Feature::Policies) {
            let mut policy = PolicySettings::of(PolicyTarget::Queue, "ledger.>");
            policy.values.insert("exclusive".into(), true.into());
            let definition = Definition::Policy(Box::new(policy));
            requests.push((at, queue(EXCLUSIVE)));
            requests.push((at, Request::PutDefinition { name: "ledgers".into(), definition }));
        } else {
            let settings = QueueSettings { exclusive: true, ..QueueSettings::default() };
            requests.push((at, Request::PutQueue { name: EXCLUSIVE.into(), settings, force: false }));
        }
    }
    if plan.profile.has(Feature::VirtualTopics) {
        requests.extend(COPIES.map(|name| (network.feature_random.index(SENDER), queue(name))));
    }
    for (at, request) in requests {
        network.nodes[at].push(Input::Admin(Box::new(request)));
    }
}

fn addresses(plan: &Plan) -> &'static [&'static str] {
    if plan.profile.has(Feature::VirtualTopics) { &[ORDERS, EXCLUSIVE, TOPIC] } else { &[ORDERS, EXCLUSIVE] }
}

fn queues(plan: &Plan) -> &'static [&'static str] {
    const ALL: [&str; 4] = [ORDERS, EXCLUSIVE, COPIES[0], COPIES[1]];
    if plan.profile.has(Feature::VirtualTopics) { &ALL } else { &ALL[..2] }
}

/// One operation of a client.
fn operate(network: &mut Network, plan: &Plan) {
    network.tally.operations += 1;
    let at = network.random.index(NAMES.len());
    let Some((client, _)) = &mut network.seats[at].live else { return connect(network, at) };
    if !client.is_ready() {
        return;
    }
    if client.senders.is_empty() {
        return addresses(plan).iter().for_each(|address| client.attach_sender(Some(address)));
    }
    let receiver = network.random.index(client.receivers.len());
    match network.random.below(20) {
        0..=1 if at != SENDER => {
            let name = queues(plan)[network.random.index(queues(plan).len())];
            attach(client, name, network.random.range(1, 10));
            network.note(|| format!("a consumer of {name} attaches at {}", NAMES[at]));
        }
        2 => {
            let left = client.detach(receiver, true);
            network.note(|| format!("a consumer detaches at {}: {left:?}", NAMES[at]));
        }
        3..=10 => {
            let credit = network.random.range(0, 10);
            accept(network, at, receiver, credit);
        }
        _ => send(network, plan, at),
    }
}

pub(super) fn attach(client: &mut Client, name: &str, credit: u64) {
    let place = Place::Queue(name.into());
    if !client.has_link_to(&place) {
        client.attach_receiver(Wanted { second: true, ..Wanted::at(place) });
        client.credit(client.receivers.len() - 1, credit, false);
    }
}

/// A consumer accepts all that it holds, and grants credit.
pub(super) fn accept(network: &mut Network, at: usize, receiver: usize, credit: u64) {
    let Some((client, _)) = &mut network.seats[at].live else { return };
    let accepted = client.settle(receiver, 0, usize::MAX, &DeliveryState::Accepted);
    client.credit(receiver, credit, false);
    if !accepted.is_empty() {
        let numbers: Vec<u64> = accepted.iter().map(|held| held.number).collect();
        let broker = network.names[at];
        network.note(|| format!("a consumer at {broker} accepts {numbers:?}"));
    }
}

fn send(network: &mut Network, plan: &Plan, at: usize) {
    let Network { seats, random, feature_random, messages, deliveries: Some(deliveries), .. } = network
    else {
        return;
    };
    let Some((client, _)) = &mut seats[at].live else { return };
    let index = random.index(client.senders.len());
    let sender = &client.senders[index];
    let Some(address) = sender.target.clone().filter(|_| client.amqp.can_send(sender.link)) else { return };
    let has_group = address != EXCLUSIVE && plan.profile.has(Feature::Groups) && !feature_random.one_in(5);
    let group = has_group.then(|| format!("g{}", feature_random.below(4)));
    let (number, bytes) = messages.grouped(group.clone());
    let (queues, key) = match address.as_str() {
        ORDERS => (&[ORDERS][..], group),
        EXCLUSIVE => (&[EXCLUSIVE][..], Some(String::new())),
        _ => (&COPIES[..], group),
    };
    deliveries.note_sent(number, at, queues, key.clone());
    client.send(index, number, &address, bytes, false);
    network.note(|| format!("{} sends message {number} to {address} with key {key:?}", NAMES[at]));
}

/// All brokers but a lost hub restart, and each queue gets one consumer that takes everything.
fn heal(network: &mut Network, plan: &Plan, lost: Option<usize>) -> Result<(), Violation> {
    network.note(|| "healing begins".into());
    for at in 0..NAMES.len() {
        // Injected faults stay with the old handle of the disk.
        network.kill(at);
        network.start(at)?;
        connect(network, at);
    }
    if let Some(hub) = lost {
        lose(network, hub);
        link_branches(network, 1 - hub);
    }
    settle(network)?;
    let places: Vec<usize> = (0..SENDER).filter(|at| lost != Some(*at)).collect();
    attach_all(network, plan, &places);
    lost.map_or(Ok(()), |hub| retire(network, hub))?;
    drain(network, plan, check_drained)
}

fn attach_all(network: &mut Network, plan: &Plan, places: &[usize]) {
    for name in queues(plan) {
        let at = places[network.random.index(places.len())];
        network.seats[at].live.iter_mut().for_each(|(client, _)| attach(client, name, 1_000));
        network.note(|| format!("a consumer of {name} attaches at {}", NAMES[at]));
    }
}

type Check = fn(&mut Network) -> Result<(), Violation>;

/// Consumers take everything until a check holds.
fn drain(network: &mut Network, plan: &Plan, check: Check) -> Result<(), Violation> {
    let mut checked = Ok(());
    // A slow line may need minutes to bring a backlog home, and as long to bring it to the consumers.
    // Control traffic takes most of the slowest one, which carries 400 bytes a second.
    let rounds = match network.pace {
        usize::MAX => PATIENCE,
        ..=200 => 12 * PATIENCE,
        _ => 6 * PATIENCE,
    };
    for _ in 0..rounds {
        for _ in 0..10 {
            for at in 0..SENDER {
                (0..queues(plan).len()).for_each(|receiver| accept(network, at, receiver, 1_000));
            }
            wait(network, 1)?;
        }
        checked = check(network);
        if checked.is_ok() {
            break;
        }
    }
    for (at, name) in NAMES.iter().enumerate() {
        let line = format!("{name} holds {:?}", network.accounts[at].holdings());
        network.note(|| line);
    }
    checked
}

pub(super) fn check_drained(network: &mut Network) -> Result<(), Violation> {
    let Network { deliveries: Some(deliveries), accounts, nodes, .. } = network else { return Ok(()) };
    let has_lost_hub = nodes.iter().any(|node| node.broker.is_none());
    let is_dead_letter = |name: &str| has_lost_hub && name == DEAD_LETTERS;
    accounts.iter().for_each(|account| deliveries.excuse(&account.numbers_in(is_dead_letter)));
    deliveries.check_all_delivered()?;
    check_nothing_left(network, |_, name| is_dead_letter(name))
}

/// A hub never returns. Only the messages on its disk are excused.
fn lose(network: &mut Network, hub: usize) {
    network.kill(hub);
    let held = network.accounts[hub].numbers_in(|_| true);
    let others = (0..NAMES.len()).filter(|at| *at != hub);
    let elsewhere: Vec<_> = others.map(|at| (NAMES[at], network.accounts[at].numbers_in(|_| true))).collect();
    if let Some(deliveries) = &mut network.deliveries {
        deliveries.excuse(&held);
        deliveries.note_lost_entry(hub, &elsewhere);
    }
}

fn link_branches(network: &mut Network, hub: usize) {
    BRANCHES.for_each(|at| network.nodes[at].push(Input::Admin(Box::new(link(NAMES[hub], 1)))));
}

/// The runbook for a lost hub: each broker gets the order, as from `postroad broker retire`.
fn retire(network: &mut Network, hub: usize) -> Result<(), Violation> {
    network.wires.iter_mut().for_each(|wire| wire.half_open = false);
    wait(network, 30)?;
    network.note(|| format!("{} is retired", NAMES[hub]));
    for at in (0..NAMES.len()).filter(|at| *at != hub) {
        let order =
            Retirement { name: NAMES[hub].into(), disposal: Some(Disposal::DeadLetters), only_here: false };
        let (request, now) = (Request::Network(NetworkRequest::Retire(Box::new(order))), network.now);
        let answer = network.nodes[at].broker.as_mut().and_then(|broker| broker.ask(now, request));
        network.note(|| format!("{}: {answer:?}", NAMES[at]));
        network.after_turn(at)?;
    }
    Ok(())
}

/// Clients at these brokers send this many messages in all.
fn send_burst(network: &mut Network, plan: &Plan, senders: &[usize], count: usize) -> Result<(), Violation> {
    for (client, _) in network.seats.iter_mut().flat_map(|seat| &mut seat.live) {
        if client.senders.is_empty() {
            addresses(plan).iter().for_each(|address| client.attach_sender(Some(address)));
        }
    }
    settle(network)?;
    senders.iter().cycle().take(count).for_each(|at| send(network, plan, *at));
    settle(network)
}

/// All consumers leave, and others attach at some of these brokers.
fn move_consumers(network: &mut Network, plan: &Plan, places: &[usize]) -> Result<(), Violation> {
    for (client, _) in network.seats.iter_mut().flat_map(|seat| &mut seat.live) {
        (0..client.receivers.len()).rev().for_each(|receiver| drop(client.detach(receiver, true)));
    }
    settle(network)?;
    attach_all(network, plan, places);
    Ok(())
}

/// Nothing fails, but a backlog needs minutes to follow its consumers. Order must hold without an operator.
fn slow_down(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let places: Vec<usize> = (0..SENDER).collect();
    send_burst(network, plan, &[SENDER], 300)?;
    wait(network, 2)?;
    network.pace = 200 << network.random.below(3);
    network.note(|| "all lines are slow".into());
    move_consumers(network, plan, &places)?;
    send_burst(network, plan, &[SENDER], 20)?;
    drain(network, plan, |network| {
        network.deliveries.as_ref().map_or(Ok(()), Deliveries::check_all_delivered)
    })?;
    network.pace = usize::MAX;
    drain(network, plan, check_drained)
}

/// Links all branches with both hubs, gives them the consumers, and returns one hub.
fn use_hubs_as_relays(network: &mut Network, plan: &Plan) -> Result<usize, Violation> {
    let hub = network.random.index(HUBS.end);
    HUBS.for_each(|hub| link_branches(network, hub));
    move_consumers(network, plan, &[BRANCHES.start, BRANCHES.start + 1])?;
    wait(network, 20)?;
    send_burst(network, plan, &[SENDER], 10)?;
    drain(network, plan, check_drained)?;
    Ok(hub)
}

fn check_progress(network: &mut Network) -> Result<(), Violation> {
    network.deliveries.as_ref().map_or(Ok(()), Deliveries::check_progress)
}

/// A hub stores messages, and is cut off before it confirms or forwards them. It gets consumers of its own, perhaps after a restart,
/// while the sender uses the other hub. No message may arrive twice.
fn isolate_relay(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let hub = use_hubs_as_relays(network, plan)?;
    network.note(|| format!("{} hears only {}", NAMES[hub], NAMES[SENDER]));
    network.isolated = Some(hub);
    for wire in 0..network.wires.len() {
        if network.wires[wire].end_of(SENDER).is_none() {
            network.wires[wire].end_of(hub).into_iter().for_each(|end| network.hang_up(wire, end));
            network.wires[wire].half_open = true;
        }
    }
    send_burst(network, plan, &[SENDER], 20)?;
    for wire in 0..network.wires.len() {
        network.wires[wire].half_open = false;
        if let Some(end) = network.wires[wire].end_of(hub) {
            network.hang_up(wire, end);
            network.wires[wire].drop_bytes();
        }
    }
    if network.random.one_in(2) {
        network.kill(hub);
        network.start(hub)?;
        connect(network, hub);
    }
    settle(network)?;
    attach_all(network, plan, &[hub]);
    (0..=network.random.below(3)).try_for_each(|_| drain(network, plan, check_progress))?;
    if network.random.one_in(2) {
        move_consumers(network, plan, &[hub, 1 - hub, BRANCHES.start])?;
    }
    network.note(|| format!("{} is back", NAMES[hub]));
    network.isolated = None;
    send_burst(network, plan, &[SENDER], 10)?;
    drain(network, plan, check_drained)
}

/// A hub without consumers is lost at rest, and its neighbours may not notice at once. Keys go on before it is retired.
fn lose_relay(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let hub = use_hubs_as_relays(network, plan)?;
    lose(network, hub);
    send_burst(network, plan, &[SENDER], 20)?;
    drain(network, plan, check_progress)?;
    retire(network, hub)?;
    send_burst(network, plan, &[SENDER, 1 - hub], 10)?;
    drain(network, plan, check_drained)
}

/// A leaf relays nothing (NET-1501), so one without consumers has only stored the messages of its own clients.
fn check_sender(network: &Network, plan: &Plan) -> Result<(), Violation> {
    let Some(deliveries) = network.deliveries.as_ref().filter(|_| plan.profile.has(Feature::Leaves)) else {
        return Ok(());
    };
    match network.accounts[SENDER].arrived().find(|number| deliveries.entry_of(*number) != Some(SENDER)) {
        Some(number) => {
            let text = format!("the leaf {} has stored message {number} of another broker", NAMES[SENDER]);
            Err(Violation::new("a leaf relays nothing", text))
        }
        None => Ok(()),
    }
}
