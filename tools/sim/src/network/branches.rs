//! Two hubs and three branches. Clients at every broker send to shared queues, and consumers move from broker to broker, while brokers
//! crash and connections are cut. `deliveries` has the checks of messages.
//!
//! The features add message groups, a queue that a policy makes exclusive, and the queues of a virtual topic, and make branches leaves.
//! The last branch has no consumers, and the shortest route between the hubs leads through it unless it is a leaf.

use super::Network;
use super::deliveries::Deliveries;
use super::history::{check_nothing_left, connect, link, queue, settle, something, wait};
use crate::broker::{Input, Sabotage};
use crate::check::Violation;
use crate::client::{Client, Place, Wanted};
use crate::profile::Feature;
use crate::run::Plan;
use postroad_amqp_codec::state::DeliveryState;
use postroad_engine::admin::Request;
use postroad_model::compatibility::Behaviour;
use postroad_model::definition::{Definition, PolicySettings, PolicyTarget};
use postroad_model::settings::{QueueSettings, VirtualTopicRule};
use std::ops::Range;

pub(super) const NAMES: &[&str] = &["G", "H", "P", "Q", "R"];
const HUBS: Range<usize> = 0..2;
const BRANCHES: Range<usize> = 2..5;
/// The branch without consumers. It is linked to both hubs.
const SENDER: usize = 4;

const ORDERS: &str = "orders";
const EXCLUSIVE: &str = "ledger.in";
const TOPIC: &str = "topic://VirtualTopic.prices";
const COPIES: [&str; 2] = ["Consumer.audit.VirtualTopic.prices", "Consumer.shop.VirtualTopic.prices"];

/// Rounds of 5 seconds within which everything must be consumed. A rerouted message may wait a minute (NET-1103).
const PATIENCE: u32 = 40;

/// A whole history.
pub(super) fn play(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let keeps_order = plan.profile.compatibility.has(Behaviour::OrderThroughOutages);
    network.deliveries = Some(Deliveries::new(keeps_order));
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
    heal(network, plan)?;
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
        if !plan.profile.compatibility.has(Behaviour::VirtualTopicRule)
            && plan.profile.has(Feature::VirtualTopics)
        {
            settings.virtual_topics = vec![VirtualTopicRule::default()];
        }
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

fn attach(client: &mut Client, name: &str, credit: u64) {
    let place = Place::Queue(name.into());
    if !client.has_link_to(&place) {
        client.attach_receiver(Wanted { second: true, ..Wanted::at(place) });
        client.credit(client.receivers.len() - 1, credit, false);
    }
}

/// A consumer accepts all that it holds, and grants credit.
fn accept(network: &mut Network, at: usize, receiver: usize, credit: u64) {
    let Some((client, _)) = &mut network.seats[at].live else { return };
    let accepted = client.settle(receiver, 0, usize::MAX, &DeliveryState::Accepted);
    client.credit(receiver, credit, false);
    if !accepted.is_empty() {
        let numbers: Vec<u64> = accepted.iter().map(|held| held.number).collect();
        network.note(|| format!("a consumer at {} accepts {numbers:?}", NAMES[at]));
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

/// All brokers restart, and each queue gets one consumer that takes everything.
fn heal(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    network.note(|| "healing begins".into());
    for at in 0..NAMES.len() {
        // Injected faults stay with the old handle of the disk.
        network.kill(at);
        network.start(at)?;
        connect(network, at);
    }
    settle(network)?;
    for name in queues(plan) {
        let at = network.random.index(SENDER);
        network.seats[at].live.iter_mut().for_each(|(client, _)| attach(client, name, 1_000));
        network.note(|| format!("a consumer of {name} attaches at {}", NAMES[at]));
    }
    let mut drained = Ok(());
    for _ in 0..PATIENCE {
        for _ in 0..10 {
            for at in 0..SENDER {
                (0..queues(plan).len()).for_each(|receiver| accept(network, at, receiver, 1_000));
            }
            wait(network, 1)?;
        }
        drained = check_nothing_left(network, |_, _| false);
        if drained.is_ok() {
            break;
        }
    }
    for (at, name) in NAMES.iter().enumerate() {
        let line = format!("{name} holds {:?}", network.accounts[at].holdings());
        network.note(|| line);
    }
    network.deliveries.as_ref().map_or(Ok(()), Deliveries::check_all_delivered)?;
    drained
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
