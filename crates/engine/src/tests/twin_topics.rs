//! Twins for topics with `subscriptions = "network"`: one history runs on a single broker and on a random network.
//!
//! Subscribers come to any broker, leave, change their selectors and unsubscribe. Publications enter anywhere, also while all links are
//! down. Both twins must give each subscription the same publications, and new subscribers the same retained ones.
//! A subscription with one consumer keeps the order of each entry broker, unless a cut can change the way of its publications.

use super::broker::Broker;
use super::histories::config;
use super::meaning::play;
use super::network::Network;
use super::owners::part;
use super::rerouting::restart;
use super::script::{attempted, stored};
use super::twins::{Shape, hubs, network_with_leaves, shape};
use crate::command::Settlement;
use proptest::prelude::*;
use std::collections::BTreeMap;

const TOPICS: [&str; 3] = ["news/a", "news/b", "news/b/c"];
const SUBSCRIPTIONS: [&str; 4] = [
    "topic://news/a durable=one conn=app",
    "topic://news/# durable=all conn=app",
    "topic://news/+ durable=team global=team",
    "topic://news/b/# global=crowd",
];
/// The subscriptions below this one have one consumer at a time.
const SHARED: usize = 2;
const VOLATILE: usize = 3;
/// Brokers with clients. Further ones only pass messages on.
const SITES: usize = 3;

#[derive(Clone, Debug)]
enum Deed {
    Publish {
        site: usize,
        topic: usize,
        count: usize,
        retain: bool,
        is_cut: bool,
    },
    /// A consumer attaches. It takes all messages, or hangs: so both twins have the same backlog when one is dropped.
    Attach {
        site: usize,
        subscription: usize,
        selects: bool,
        credit: u64,
    },
    /// One of the consumers leaves. The last one of a subscription may end it.
    Leave {
        which: usize,
        ends: bool,
    },
    /// A topic loses its retained publication.
    Clear {
        site: usize,
        topic: usize,
        is_cut: bool,
    },
    /// All consumers leave, and a broker crashes.
    Crash(usize),
    /// A pause in which a leaf forgets the subscriptions that it does not use.
    Rest,
    /// All consumers leave, and a site restarts. Behind hubs, it becomes a leaf or ceases to be one.
    Convert(usize),
}

fn deed() -> impl Strategy<Value = Deed> {
    let (credit, chance) = (prop::sample::select(vec![0, 1_000, 1_000]), prop::bool::weighted);
    prop_oneof![
        8 => (0..SITES, 0..TOPICS.len(), 1..5usize, chance(0.3), chance(0.15))
            .prop_map(|(site, topic, count, retain, is_cut)| Deed::Publish { site, topic, count, retain, is_cut }),
        7 => (0..SITES, 0..SUBSCRIPTIONS.len(), chance(0.15), credit)
            .prop_map(|(site, subscription, selects, credit)| Deed::Attach { site, subscription, selects, credit }),
        5 => (0..8usize, chance(0.25)).prop_map(|(which, ends)| Deed::Leave { which, ends }),
        1 => (0..SITES, 0..TOPICS.len(), chance(0.5)).prop_map(|(site, topic, is_cut)| Deed::Clear { site, topic, is_cut }),
        1 => (0..6usize).prop_map(Deed::Crash),
        1 => Just(Deed::Rest),
        2 => (0..SITES).prop_map(Deed::Convert),
    ]
}

struct Client {
    name: String,
    site: usize,
    subscription: usize,
}

/// One of the twins.
struct World {
    net: Network,
    /// Some brokers have several ways between them.
    is_meshed: bool,
    /// The sites are linked only with hubs.
    has_hubs: bool,
    clients: Vec<Client>,
    attached: usize,
    /// The site of each publication.
    sent: Vec<usize>,
    /// The publications of each subscription since it was last compared.
    got: [Vec<usize>; 4],
    /// The first publication whose order each subscription keeps: it came not as a retained one, nor over a way that changed.
    since: [usize; 4],
    /// Whether each has a selector, while it is there.
    defined: [Option<bool>; 4],
    latest: BTreeMap<(usize, usize), usize>,
    /// Everything that must be the same in both twins.
    seen: Vec<String>,
}

impl World {
    fn new(shape: &Shape, leaves: usize) -> Self {
        let mut net = network_with_leaves(shape, leaves);
        for broker in &mut net.brokers {
            attempted(broker, "topic news subscriptions=network").unwrap();
        }
        play(&mut net, "pass 2");
        let (clients, sent, got, since, defined, latest, seen) = Default::default();
        let is_meshed =
            (1..).zip(shape).any(|(from, (one, other, _))| other.is_some_and(|it| it % from != one % from));
        let has_hubs = leaves > 0;
        Self { net, is_meshed, has_hubs, clients, attached: 0, sent, got, since, defined, latest, seen }
    }

    /// The sites are the last brokers, so that the first ones are in between.
    fn at(&mut self, site: usize) -> &mut Broker {
        let broker = self.broker_of(site);
        &mut self.net.brokers[broker]
    }

    fn broker_of(&self, site: usize) -> usize {
        let count = self.net.brokers.len();
        count - 1 - site % count
    }

    fn act(&mut self, deed: &Deed) -> Result<(), TestCaseError> {
        match *deed {
            Deed::Publish { site, topic, count, retain, is_cut } => {
                let numbers = self.sent.len()..self.sent.len() + count;
                self.sent.resize(numbers.end, site);
                let retain = if retain { ",retain" } else { "" };
                let words: Vec<String> =
                    numbers.map(|number| format!("{number}{{k={}{retain}}}", number % 2)).collect();
                self.perform(
                    site,
                    &format!("publish topic://{} {}", TOPICS[topic], words.join(" ")),
                    is_cut,
                )?;
            }
            Deed::Clear { site, topic, is_cut } => {
                self.perform(site, &format!("clear {}", TOPICS[topic]), is_cut)?;
            }
            Deed::Attach { site, subscription, selects, credit } => {
                self.attach(site, subscription, selects, credit);
            }
            Deed::Leave { .. } if self.clients.is_empty() => {}
            Deed::Leave { which, ends } => self.leave(which % self.clients.len(), ends)?,
            Deed::Rest => self.pass(22)?,
            Deed::Crash(broker) => {
                self.leave_all(false)?;
                self.net.crash(broker % self.net.brokers.len());
                self.net.cut();
                self.come_back()?;
            }
            Deed::Convert(site) => {
                self.leave_all(false)?;
                let broker = self.broker_of(site);
                self.net.brokers[broker].settings.leaf ^= self.has_hubs;
                restart(&mut self.net, broker);
                if self.has_hubs { self.pass(8)? } else { self.come_back()? }
            }
        }
        self.pass(1)?;
        let (site, name) = (self.attached, self.new_name());
        attempted(self.at(site), &format!("consume {name} topic://news/#")).unwrap();
        let mut retained: Vec<String> =
            self.at(site).consumers[&name].got.iter().map(|got| got.text.clone()).collect();
        attempted(self.at(site), &format!("close {name}")).unwrap();
        retained.sort();
        self.seen.push(format!("retained after {deed:?}: {retained:?}"));
        Ok(())
    }

    fn new_name(&mut self) -> String {
        self.attached += 1;
        format!("C{}", self.attached)
    }

    fn perform(&mut self, site: usize, line: &str, is_cut: bool) -> Result<(), TestCaseError> {
        // A part without consumers keeps nothing for a subscription that is not durable.
        while let Some(at) = self.clients.iter().position(|it| is_cut && it.subscription == VOLATILE) {
            self.leave(at, false)?;
        }
        part(&mut self.net, is_cut);
        attempted(self.at(site), line).unwrap();
        self.net.settle();
        part(&mut self.net, false);
        if is_cut { self.come_back() } else { self.pass(0) }
    }

    /// The links come back one by one. In a mesh, publications overtake those that wait for a link which is still down (NET-1303).
    fn come_back(&mut self) -> Result<(), TestCaseError> {
        if self.is_meshed {
            self.since = [self.sent.len(); 4];
        }
        self.pass(8)
    }

    fn attach(&mut self, site: usize, subscription: usize, selects: bool, credit: u64) {
        // One broker refuses a second consumer, and another broker lets it wait.
        if subscription < SHARED && self.clients.iter().any(|client| client.subscription == subscription) {
            return;
        }
        let (name, selector) = (self.new_name(), if selects { "selector=\"k = 1\"" } else { "" });
        let line = format!("consume {name} {} credit={credit} {selector}", SUBSCRIPTIONS[subscription]);
        match self.net.patiently(self.broker_of(site), |broker| attempted(broker, &line)) {
            Ok(()) => self.clients.push(Client { name, site, subscription }),
            Err(refusal) => self.seen.push(format!("{line}: {}", refusal.code)),
        }
        let held = self.defined[subscription].replace(selects);
        if held != Some(selects) {
            self.since[subscription] = self.sent.len();
        }
    }

    fn leave(&mut self, which: usize, ends: bool) -> Result<(), TestCaseError> {
        // Messages that wait beside a member that hangs go to an idle one after a while.
        self.pass(if self.clients[which].subscription >= SHARED { 12 } else { 0 })?;
        let Client { name, site, subscription } = self.clients.remove(which);
        attempted(self.at(site), &format!("{} {name}", if ends { "close" } else { "detach" })).unwrap();
        self.defined[subscription].take_if(|_| ends);
        let mut got = std::mem::take(&mut self.got[subscription]);
        got.sort_unstable();
        self.seen.push(format!("{} has had {got:?}", SUBSCRIPTIONS[subscription]));
        self.pass(1)
    }

    fn leave_all(&mut self, ends: bool) -> Result<(), TestCaseError> {
        while !self.clients.is_empty() {
            self.leave(0, ends)?;
        }
        Ok(())
    }

    /// Runs a history, and drains the subscriptions.
    fn run(mut self, deeds: &[Deed]) -> Result<Vec<String>, TestCaseError> {
        deeds.iter().try_for_each(|deed| self.act(deed))?;
        for ends in [false, true] {
            self.leave_all(ends)?;
            for subscription in (0..VOLATILE).filter(|_| !ends) {
                self.act(&Deed::Attach { site: 1, subscription, selects: false, credit: 1_000 })?;
            }
        }
        self.pass(2)?;
        for broker in &mut self.net.brokers {
            broker.check_digest();
            self.seen.extend(stored(broker, "DLQ").unwrap());
            let queues = broker.engine.broker.storage.state.queues.keys();
            self.seen.extend(
                queues
                    .filter(|name| name.starts_with("$subscription/"))
                    .map(|name| format!("{name} is left")),
            );
        }
        Ok(self.seen)
    }

    /// Time passes, and consumers accept their deliveries.
    fn pass(&mut self, seconds: usize) -> Result<(), TestCaseError> {
        for _ in 0..seconds {
            self.net.settle();
            while self.answer()? {
                self.net.settle();
            }
            self.net.wait(1_000);
        }
        self.net.settle();
        while self.answer()? {
            self.net.settle();
        }
        Ok(())
    }

    fn answer(&mut self) -> Result<bool, TestCaseError> {
        let mut any = false;
        for at in 0..self.clients.len() {
            let Client { ref name, site, subscription } = self.clients[at];
            let name = name.clone();
            let consumer = self.at(site).consumers.get_mut(&name).unwrap();
            let from = std::mem::replace(&mut consumer.read, consumer.got.len());
            let new = consumer.got[from..].to_vec();
            for got in new {
                let number: usize = got.text.parse().unwrap();
                if subscription < SHARED && number >= self.since[subscription] {
                    let before = self.latest.insert((subscription, self.sent[number]), number);
                    prop_assert!(before < Some(number), "publication {number} comes after {before:?}");
                }
                self.got[subscription].push(number);
                self.at(site).settle(&name, got.tag, got.tag, Settlement::Accepted);
                any = true;
            }
        }
        Ok(any)
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 20, ..config(5) })]

    #[test]
    fn subscriptions_of_a_network_yield_what_those_of_one_broker_yield(shape in shape(), deeds in prop::collection::vec(deed(), 5..30)) {
        agree(World::new(&shape, 0), &deeds)?;
    }

    #[test]
    fn subscriptions_of_leaves_yield_what_those_of_one_broker_yield((shape, leaves) in hubs(), deeds in prop::collection::vec(deed(), 5..30)) {
        agree(World::new(&shape, leaves), &deeds)?;
    }
}

fn agree(world: World, deeds: &[Deed]) -> Result<(), TestCaseError> {
    let (alone, linked) = (World::new(&Shape::new(), 0).run(deeds)?, world.run(deeds)?);
    let difference = linked.iter().zip(&alone).find(|(linked, alone)| linked != alone);
    prop_assert_eq!(difference, None, "linked and alone");
    prop_assert_eq!(linked, alone);
    Ok(())
}

#[test]
fn a_store_whose_identity_begins_like_a_ticket_does_not_cost_a_message_its_place() {
    let attach = |site, subscription, credit| Deed::Attach { site, subscription, selects: false, credit };
    let deeds = [
        Deed::Rest,
        attach(2, 1, 1_000),
        attach(2, 2, 1_000),
        Deed::Convert(2),
        Deed::Convert(0),
        attach(0, 1, 0),
        Deed::Publish { site: 0, topic: 2, count: 2, retain: false, is_cut: false },
    ];
    let shape = vec![(0, None, 1_000), (0, Some(1), 1), (0, None, 1), (0, None, 1)];
    agree(World::new(&shape, 2), &deeds).unwrap();
}
