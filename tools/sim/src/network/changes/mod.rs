//! Durable subscribers in a network that its operator reorganises: hubs are replaced, branches change their role, links get filters,
//! and a channel changes its mode. Each change meets a backlog behind an outage.
//!
//! `setup` is what the operator has defined, `operator` changes it, and `oracle` derives from it who is owed each publication.
//! `deliveries` checks the order, and that nothing comes twice.

mod operator;
mod oracle;
mod setup;

use super::Network;
use super::branches::accept;
use super::deliveries::Deliveries;
use super::history::{check_nothing_left, connect, settle, something, wait};
use crate::check::Violation;
use crate::client::{Place, Wanted};
use crate::run::Plan;
use operator::Operator;
pub(super) use oracle::Oracle;
pub(super) use setup::NAMES;
use setup::{BRANCHES, PUBLISHERS, Setup, Topic};
use std::str::FromStr;

/// Rounds of 5 seconds within which a healed network must deliver all that is owed.
const PATIENCE: u32 = 24;

/// The kinds of change in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Changes {
    /// Branches gain and lose hubs, and one hub fails for good.
    Hubs,
    /// Branches become leaves, and cease to be.
    Roles,
    /// Links exclude a topic, also beside a parallel link.
    Filters,
    /// Interest replaces a channel's topic mode, and is cleared.
    Interest,
    /// A filtered join does, and is deleted.
    Joins,
    /// One end alone sets `can_receive`, or switches `can_send` off.
    Switches,
    /// Each change is of any of these kinds.
    All,
}

impl Changes {
    /// The single kinds, with their names on the command line.
    pub const KINDS: [(&'static str, Self); 6] = [
        ("hubs", Self::Hubs),
        ("roles", Self::Roles),
        ("filters", Self::Filters),
        ("interest", Self::Interest),
        ("joins", Self::Joins),
        ("switches", Self::Switches),
    ];
}

impl FromStr for Changes {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::KINDS.into_iter().chain([("all", Self::All)]).find(|(name, _)| *name == text);
        found.map(|(_, kind)| kind).ok_or_else(|| format!("there is no kind of change '{text}'"))
    }
}

/// A whole history: episodes of an outage, a backlog, a change and more publications.
pub(super) fn play(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let changes = plan.changes.unwrap_or(Changes::All);
    network.deliveries = Some(Deliveries::default());
    network.choose_leaves(plan, &BRANCHES);
    network.oracle = Some(Oracle::new(Setup::new(changes, &mut network.random)));
    Operator(network).install()?;
    heal(network)?;
    while network.tally.operations < plan.operations {
        Operator(network).cause_outage()?;
        for _ in 0..network.random.range(1, 3) {
            traffic(network, plan)?;
            // A change may widen what a subscriber can get, and so hide an earlier leak.
            consume(network)?;
            Operator(network).change(changes)?;
            let half_seconds = network.random.pick(&[0, 0, 4, 16]).copied().unwrap_or_default();
            wait(network, half_seconds)?;
        }
        traffic(network, plan)?;
        if !network.random.one_in(3) {
            heal(network)?;
        }
    }
    heal(network)?;
    (0..NAMES.len()).for_each(|at| network.kill(at));
    heal(network)?;
    let failed = network.oracle().setup.failed_hub;
    patiently(network, |network| {
        check_nothing_left(network, |at, name| failed == Some(at) || !name.starts_with('$'))
    })
}

impl Network {
    fn oracle(&mut self) -> &mut Oracle {
        // Invariant: `play` sets it before anything else runs.
        self.oracle.as_mut().expect("a history of changes has an oracle")
    }

    /// Runs a check of the oracle against the deliveries so far.
    fn judge(&self, check: fn(&Oracle, &Deliveries) -> Result<(), Violation>) -> Result<(), Violation> {
        let both = self.oracle.as_ref().zip(self.deliveries.as_ref());
        both.map_or(Ok(()), |(oracle, deliveries)| check(oracle, deliveries))
    }
}

/// Some operations of clients, between which the brokers work in any order. The operator causes the faults.
fn traffic(network: &mut Network, plan: &Plan) -> Result<(), Violation> {
    let (calm, end) = (Plan { calm: true, ..*plan }, network.tally.operations + network.random.range(8, 24));
    while network.tally.operations < end {
        something(network, &calm, operate)?;
    }
    if network.random.one_in(6) {
        let at = network.random.index(NAMES.len());
        network.kill(at);
    }
    Ok(())
}

fn operate(network: &mut Network, _: &Plan) {
    network.tally.operations += 1;
    let source = network.oracle().setup.source;
    let at =
        if network.random.one_in(3) { source } else { PUBLISHERS[network.random.index(PUBLISHERS.len())] };
    attach(network, at);
    let receivers = network.seats[at].live.as_ref().map_or(0, |(client, _)| client.receivers.len());
    if network.random.one_in(5) {
        let receiver = network.random.index(receivers);
        accept(network, at, receiver, 1_000);
    } else {
        let topics = if at == source { &Topic::ALL[..] } else { &Topic::ALL[..Topic::Channel as usize] };
        let is_for_channel = at == source && network.random.one_in(2);
        let topic = if is_for_channel { Topic::Channel } else { topics[network.random.index(topics.len())] };
        publish(network, at, topic);
    }
}

/// Takes the next step towards a client with all its senders and receivers.
fn attach(network: &mut Network, at: usize) {
    let subscriptions: Vec<_> = network.oracle().setup.subscriptions().filter(|it| it.broker == at).collect();
    let Some((client, _)) = &mut network.seats[at].live else { return connect(network, at) };
    if !client.is_ready() {
        return;
    }
    if client.senders.is_empty() {
        Topic::ALL.iter().for_each(|topic| client.attach_sender(Some(&topic.address())));
    }
    for subscription in subscriptions {
        let address = format!("topic://{}", subscription.filter);
        let place = Place::Object(address, Some(format!("client-{at}")), subscription.name.into());
        if !client.has_link_to(&place) {
            client.attach_receiver(Wanted { second: true, ..Wanted::at(place) });
        }
    }
}

fn publish(network: &mut Network, at: usize, topic: Topic) {
    let Network { seats, random, messages, deliveries: Some(deliveries), oracle: Some(oracle), .. } = network
    else {
        return;
    };
    let Some((client, _)) = &mut seats[at].live else { return };
    if !client.senders.get(topic as usize).is_some_and(|sender| client.amqp.can_send(sender.link)) {
        return;
    }
    let colour = random.index(2);
    let (number, bytes) = messages.plain(colour, true);
    deliveries.note_sent(number, at, topic.subscriptions(), Some(String::new()));
    oracle.note_publication(number, at, topic, colour);
    client.send(topic as usize, number, &topic.address(), bytes, false);
    network
        .note(|| format!("{} publishes message {number} of colour {colour} to {}", NAMES[at], topic.name()));
}

/// The brokers take all that was sent, and the subscribers all that has arrived. None of that may be a leak.
fn consume(network: &mut Network) -> Result<(), Violation> {
    for at in PUBLISHERS {
        attach(network, at);
        let receivers = network.seats[at].live.as_ref().map_or(0, |(client, _)| client.receivers.len());
        (0..receivers).for_each(|receiver| accept(network, at, receiver, 1_000));
    }
    settle(network)?;
    network.judge(Oracle::check_no_leak)
}

/// Ends the outages. All that is owed must then arrive, and every broker learns of the changes.
fn heal(network: &mut Network) -> Result<(), Violation> {
    network.note(|| "healing begins".into());
    Operator(network).end_outages()?;
    patiently(network, |network| network.judge(Oracle::check_delivered))?;
    patiently(network, |network| Operator(network).check_connected())?;
    network.oracle().setup.note_known();
    Ok(())
}

/// Lets subscribers consume for 5 seconds at a time, until a check passes.
fn patiently(
    network: &mut Network,
    check: impl Fn(&mut Network) -> Result<(), Violation>,
) -> Result<(), Violation> {
    let mut checked = Ok(());
    for _ in 0..PATIENCE {
        for _ in 0..5 {
            consume(network)?;
            wait(network, 2)?;
        }
        checked = check(network);
        if checked.is_ok() {
            return Ok(());
        }
    }
    for (at, name) in NAMES.iter().enumerate() {
        let line = format!("{name} holds {:?}", network.accounts[at].holdings());
        network.note(|| line);
    }
    checked
}
