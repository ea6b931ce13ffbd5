//! Two hubs and three branches with durable subscribers. Clients at every broker publish, while brokers crash, lines are cut or stall,
//! and links are stopped or change their cost. Each subscriber must get each publisher's publications once and in order (HI-8).
//!
//! With every fourth seed, joins carry the events of one topic along links as well. With every eighth, they lead from branch to branch.
//!
//! The features make branches leaves. `deliveries` has the checks, in which a subscription counts as an exclusive queue.

use super::Network;
use super::branches::accept;
use super::deliveries::Deliveries;
use super::history::{check_nothing_left, connect, link_settings, settle, something, wait};
use crate::broker::Input;
use crate::check::Violation;
use crate::client::{Place, Wanted};
use crate::run::Plan;
use postroad_engine::admin::Request;
use postroad_model::definition::{Definition, LinkSettings};
use postroad_model::settings::{ChannelSettings, JoinSettings};

pub(super) const NAMES: &[&str] = &["G", "H", "X", "Y", "Z"];
const BRANCHES: [usize; 3] = [2, 3, 4];
/// Each link, from the broker that defines it.
const LINKS: [(usize, usize); 7] = [(0, 1), (2, 0), (2, 1), (3, 0), (3, 1), (4, 0), (4, 1)];

/// Each subscription with its broker and its filter. An exact topic has a channel, whose events have origins of their own.
const SUBSCRIPTIONS: [(&str, usize, &str); 5] = [
    ("all-H", 1, "topic://prices/#"),
    ("all-X", 2, "topic://prices/#"),
    ("gold-X", 2, "topic://+/gold"),
    ("oil-Y", 3, "topic://prices/oil"),
    ("gold-Z", 4, "topic://+/gold"),
];
/// Each topic with the subscriptions that match it.
const TOPICS: [(&str, &[&str]); 3] = [
    ("topic://prices/gold", &["all-H", "all-X", "gold-X", "gold-Z"]),
    ("topic://prices/oil", &["all-H", "all-X", "oil-Y"]),
    ("topic://stock/gold", &["gold-X", "gold-Z"]),
];

const JOINED: &str = "stock/gold";

/// Rounds of 5 seconds within which everything must be consumed.
const PATIENCE: u32 = 24;

/// A whole history.
pub(super) fn play(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    network.deliveries = Some(Deliveries::default());
    network.choose_leaves(plan, &BRANCHES);
    begin(network)?;
    if plan.seed.is_multiple_of(3) {
        // A route that is replaced ends after some seconds, and the operator's changes seldom last that long.
        BRANCHES.into_iter().for_each(|branch| define(network, (branch, branch % 2), 5, true));
    }
    if plan.seed % 4 == 1 {
        define_joins(network, &LINKS, 4);
    } else if plan.seed % 8 == 2 {
        define_joins(network, &[(2, 3), (2, 4), (3, 4)], 2);
    }
    wait(network, 20)?;
    while network.tally.operations < plan.operations {
        something(network, plan, operate)?;
        let at = network.random.index(NAMES.len());
        if network.nodes[at].broker.is_none() && network.random.one_in(50) {
            network.start(at)?;
        }
        if network.random.one_in(100) {
            let half_seconds = 1 << network.random.below(4);
            wait(network, half_seconds)?;
        }
    }
    network.note(|| "healing begins".into());
    // Injected faults stay with the old handle of the disk.
    (0..NAMES.len()).for_each(|at| network.kill(at));
    begin(network)?;
    drain(network)
}

/// Starts all brokers with all their links, and attaches the subscribers.
fn begin(network: &mut Network) -> Result<(), Violation> {
    for at in 0..NAMES.len() {
        network.start(at)?;
        connect(network, at);
    }
    LINKS.into_iter().for_each(|link| define(network, link, 1, true));
    settle(network)?;
    (0..NAMES.len()).for_each(|at| subscribe(network, at));
    settle(network)
}

fn define(network: &mut Network, (from, to): (usize, usize), cost: u16, enabled: bool) {
    let definition = Definition::Link(Box::new(LinkSettings { enabled, ..link_settings(NAMES[to], cost) }));
    network.nodes[from]
        .push(Input::Admin(Box::new(Request::PutDefinition { name: NAMES[to].into(), definition })));
    network.note(|| {
        format!("the link from {} to {} has cost {cost}, enabled: {enabled}", NAMES[from], NAMES[to])
    });
}

/// Defines the channel of a topic that only wildcards match, and joins it in one in `rarity` directions between these brokers.
fn define_joins(network: &mut Network, pairs: &[(usize, usize)], rarity: u64) {
    for node in &mut network.nodes {
        let request = Request::PutChannel { name: JOINED.into(), settings: ChannelSettings::default() };
        node.push(Input::Admin(Box::new(request)));
    }
    for (from, to) in pairs.iter().flat_map(|&(one, other)| [(one, other), (other, one)]) {
        if network.random.one_in(rarity) {
            let destination = format!("{JOINED}@{}", NAMES[to]);
            network.note(|| format!("{} joins {JOINED} to {destination}", NAMES[from]));
            // Narrow lines are not up yet.
            let settings = JoinSettings {
                source: JOINED.into(),
                destination,
                allow_missing: true,
                ..JoinSettings::default()
            };
            network.nodes[from].push(Input::Admin(Box::new(Request::CreateJoin { name: None, settings })));
        }
    }
}

fn subscribe(network: &mut Network, at: usize) {
    let Some((client, _)) = &mut network.seats[at].live else { return };
    for (name, _, filter) in SUBSCRIPTIONS.into_iter().filter(|(_, broker, _)| *broker == at) {
        let place = Place::Object(filter.into(), Some(format!("client-{at}")), name.into());
        client.attach_receiver(Wanted { second: true, ..Wanted::at(place) });
    }
    TOPICS.iter().for_each(|(topic, _)| client.attach_sender(Some(topic)));
}

/// One operation of a client or an operator.
fn operate(network: &mut Network, plan: &Plan) {
    network.tally.operations += 1;
    let at = network.random.index(NAMES.len());
    let Some((client, _)) = &mut network.seats[at].live else { return connect(network, at) };
    if !client.is_ready() {
        return;
    }
    if client.senders.is_empty() {
        return subscribe(network, at);
    }
    let receiver = network.random.index(client.receivers.len());
    match network.random.below(20) {
        0 if !plan.calm => {
            let link = LINKS[network.random.index(LINKS.len())];
            let (cost, enabled) = ([1, 1, 2, 5][network.random.index(4)], !network.random.one_in(3));
            define(network, link, cost, enabled);
        }
        0..=6 => accept(network, at, receiver, 20),
        _ => publish(network, at),
    }
}

fn publish(network: &mut Network, at: usize) {
    let Network { seats, random, messages, deliveries: Some(deliveries), .. } = network else { return };
    let Some((client, _)) = &mut seats[at].live else { return };
    let index = random.index(TOPICS.len());
    if !client.senders.get(index).is_some_and(|sender| client.amqp.can_send(sender.link)) {
        return;
    }
    let ((topic, subscriptions), (number, bytes)) = (TOPICS[index], messages.plain(0, true));
    deliveries.note_sent(number, at, subscriptions, Some(String::new()));
    client.send(index, number, topic, bytes, false);
    network.note(|| format!("{} publishes message {number} to {topic}", NAMES[at]));
}

/// The subscribers take everything, and no broker keeps a copy.
fn drain(network: &mut Network) -> Result<(), Violation> {
    let mut checked = Ok(());
    for _ in 0..PATIENCE {
        for _ in 0..10 {
            for at in 0..NAMES.len() {
                (0..2).for_each(|receiver| accept(network, at, receiver, 1_000));
            }
            wait(network, 1)?;
        }
        checked = network.deliveries.as_ref().map_or(Ok(()), Deliveries::check_all_delivered);
        checked = checked.and_then(|()| check_nothing_left(network, |_, name| !name.starts_with('$')));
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
