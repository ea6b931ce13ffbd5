//! One generated history runs against every form of durable subscription. Deliveries, dead letters, backlogs and the number of stored
//! messages must agree with one model.

use super::broker::{Broker, Consumer};
use super::meaning::play;
use super::network::Network;
use super::script::{attempted, stored};
use crate::admin::Request;
use crate::scheduler::mix;
use crate::{Command, ConnId, Effect, SESSION_LINK, SessionEvent, SessionRequest, Subscription};
use postroad_model::definition::{Definition, LinkSettings};
use postroad_record::FilterOptions;
use postroad_testkit::proves;
use std::collections::BTreeMap;

/// The time to live in seconds. All restarts of a history together take less.
const TTL: u64 = 200;
const STEPS: usize = 40;
/// The subscribers that consume. Those with an odd number have a selector, and any others stay offline.
const ACTIVE: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Exclusive,
    Shared,
    NamedObject(&'static str),
    FillsQueue,
    /// MQTT has no selectors and no rejection, and policies do not apply to its sessions.
    Session,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Channel {
    None,
    AutoCreated,
    Defined,
}

#[derive(Clone, Copy, Debug)]
struct Form {
    kind: Kind,
    filter: &'static str,
    channel: Channel,
    offline: usize,
    is_behind_link: bool,
}

impl Form {
    /// Whether the subscriptions read the one copy in a channel. That has one time to live, also after retries (AK-9).
    fn reads_channel(self) -> bool {
        let is_exclusive = matches!(self.kind, Kind::Exclusive | Kind::NamedObject("exclusive"));
        is_exclusive && self.channel != Channel::None && self.filter == EXACT.filter
    }
}

const EXACT: Form =
    Form { kind: Kind::Exclusive, filter: "t/x", channel: Channel::None, offline: 0, is_behind_link: false };
const WILDCARD: Form = Form { filter: "t/#", ..EXACT };

/// A publication that a subscriber is owed.
#[derive(Clone, Copy, Debug)]
struct Owed {
    expires: bool,
    /// Its place in the order is not specified.
    is_retried: bool,
}

struct History {
    form: Form,
    net: Network,
    seed: u64,
    /// The steps so far, for the message of a failure.
    steps: Vec<String>,
    published: u64,
    owed: Vec<BTreeMap<u64, Owed>>,
    dead: Vec<(usize, u64, Owed)>,
}

impl History {
    fn new(form: Form, seed: u64) -> Self {
        let mut net = Network::new(&["a", "b"][..=usize::from(form.is_behind_link)]);
        if form.channel == Channel::AutoCreated {
            net.brokers[0].settings.auto_create_channels = vec!["#".into()];
            net.brokers[0].crash();
        }
        if form.is_behind_link {
            net.link(0, "b", 1, LinkSettings::default());
        }
        let policy = serde_json::from_str(r##"{"topic": "#", "expiry_queue": "DLQ"}"##).unwrap();
        let request = Request::PutDefinition { name: "all".into(), definition: Definition::Policy(policy) };
        net.brokers[0].ask(request).unwrap();
        let owed = vec![BTreeMap::new(); ACTIVE + form.offline];
        let mut history =
            Self { form, net, seed: seed << 32, steps: Vec::new(), published: 0, owed, dead: Vec::new() };
        if form.channel == Channel::Defined {
            history.run("channel t/x retention=interest");
        }
        (0..history.owed.len()).for_each(|number| history.subscribe(number));
        play(&mut history.net, "pass 3");
        history
    }

    fn broker(&mut self) -> &mut Broker {
        &mut self.net.brokers[0]
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.seed += 1;
        mix(self.seed) % limit
    }

    fn run(&mut self, line: &str) {
        self.steps.push(line.to_owned());
        attempted(self.broker(), line).unwrap();
        self.net.settle();
    }

    fn has_selector(&self, number: usize) -> bool {
        number < ACTIVE && number % 2 == 1 && self.form.kind != Kind::Session
    }

    fn selector(&self, number: usize) -> &'static str {
        if self.has_selector(number) { "selector=\"color = 'R'\"" } else { "" }
    }

    fn subscribe(&mut self, number: usize) {
        let (filter, selector) = (self.form.filter, self.selector(number));
        match self.form.kind {
            Kind::NamedObject(kind) => {
                self.run(&format!("object t/x::s{number} type={kind} ack_policy=individual {selector}"));
            }
            Kind::FillsQueue => {
                self.run(&format!("queue q{number} expiry_queue=DLQ"));
                self.run(&format!("subscription s{number} topic={filter} to=q{number} {selector}"));
            }
            Kind::Session => {
                let conn = self.broker().open_session(&format!("c{number}"), u32::MAX);
                let options = FilterOptions { qos: 1, ..FilterOptions::default() };
                let wanted =
                    Subscription { filter: filter.into(), options, retained: false, only_if_new: false };
                let ask = Box::new(SessionRequest::Subscribe { id: 1, subscriptions: vec![wanted] });
                self.broker().send(Command::Session { conn, ask });
                self.leave(number);
            }
            Kind::Exclusive | Kind::Shared => {
                self.attach(number);
                self.leave(number);
            }
        }
    }

    /// Attaches the consumer `S` to a subscription.
    fn attach(&mut self, number: usize) {
        let (filter, selector) = (self.form.filter, self.selector(number));
        let source = match self.form.kind {
            Kind::Exclusive => format!("topic://{filter} durable=s {selector}"),
            Kind::Shared => format!("topic://{filter} durable=s shared=s {selector}"),
            Kind::NamedObject(_) => format!("t/x::s{number}"),
            Kind::FillsQueue => format!("q{number}"),
            Kind::Session => return self.resume_session(number),
        };
        self.run(&format!("consume S {source} conn=c{number}"));
    }

    fn resume_session(&mut self, number: usize) {
        let broker = self.broker();
        let ConnId(conn) = broker.open_session(&format!("c{number}"), u32::MAX);
        let consumer = broker.seen_effects.iter().rev().find_map(|(_, effect)| match effect {
            Effect::Session { event, .. } => match **event {
                SessionEvent::Consuming { consumer, .. } => Some(consumer),
                _ => None,
            },
            _ => None,
        });
        broker
            .consumers
            .insert("S".into(), Consumer { conn, link: SESSION_LINK.0, consumer, ..Consumer::default() });
        self.run("credit S 1000");
    }

    fn leave(&mut self, number: usize) {
        if self.form.kind != Kind::Session {
            self.run("detach S");
        }
        self.run(&format!("cut c{number}"));
    }

    /// The name under which an operator finds the backlog.
    fn backlog(&self, number: usize) -> String {
        match self.form.kind {
            Kind::Exclusive | Kind::Shared => format!("{}::c{number}/s", self.form.filter),
            Kind::NamedObject(_) => format!("t/x::s{number}"),
            Kind::FillsQueue => format!("q{number}"),
            Kind::Session => format!("$topics::c{number}/$mqtt"),
        }
    }

    fn publish(&mut self) {
        self.published += 1;
        let (is_red, expires) = (self.below(3) == 0, self.below(3) == 0);
        let color = if is_red { "R" } else { "B" };
        let ttl = if expires { format!(",ttl={}", TTL * 1_000) } else { String::new() };
        let line = format!("publish topic://t/x {}{{color={color}{ttl}}}", self.published);
        attempted(self.net.brokers.last_mut().unwrap(), &line).unwrap();
        self.steps.push(line);
        self.net.settle();
        for number in 0..self.owed.len() {
            if is_red || !self.has_selector(number) {
                self.owed[number].insert(self.published, Owed { expires, is_retried: false });
            }
        }
    }

    /// A consumer gets its backlog. It accepts or rejects some of that, and leaves.
    fn visit(&mut self, number: usize) {
        self.attach(number);
        let got = self.broker().consumers["S"].got.iter().map(|got| got.text.parse().unwrap());
        let mut got: Vec<u64> = got.collect();
        let first_time = got.iter().filter(|it| self.owed[number].get(it).is_some_and(|it| !it.is_retried));
        assert!(first_time.is_sorted(), "{got:?} is out of order");
        got.sort_unstable();
        assert_eq!(got, Vec::from_iter(self.owed[number].keys().copied()), "deliveries");
        let is_slow = self.below(4) == 0;
        if is_slow {
            self.pass_ttl();
        }
        for text in got {
            match self.below(4) {
                0 => continue,
                1 if self.form.kind != Kind::Session => {
                    self.run(&format!("reject S {text}"));
                    let expires = self.owed[number][&text].expires && !is_slow;
                    self.dead.push((number, text, Owed { expires, is_retried: true }));
                }
                _ => self.run(&format!("ack S {text}")),
            }
            self.owed[number].remove(&text);
        }
        self.leave(number);
        if is_slow {
            self.expire_in_model();
        }
    }

    fn pass_ttl(&mut self) {
        self.steps.push("the time to live passes".to_owned());
        play(&mut self.net, &format!("pass {}", TTL + 1));
    }

    fn expire_in_model(&mut self) {
        play(&mut self.net, "pass 2");
        for (number, owed) in self.owed.iter_mut().enumerate() {
            for (text, _) in owed.extract_if(.., |_, it| it.expires) {
                if self.form.kind != Kind::Session {
                    self.dead.push((number, text, Owed { expires: false, is_retried: true }));
                }
            }
        }
    }

    /// The broker crashes, and is down for so many seconds.
    fn crash(&mut self, seconds: u64) {
        self.steps.push(format!("down for {seconds} s"));
        for broker in &mut self.net.brokers {
            broker.now.wall += seconds * 1_000;
            broker.now.mono += seconds * 1_000;
        }
        self.net.crash(0);
        self.net.cut();
        play(&mut self.net, "pass 4");
    }

    fn step(&mut self) {
        let number = usize::try_from(self.below(ACTIVE as u64)).unwrap();
        match self.below(14) {
            0..=3 => (0..3).for_each(|_| self.publish()),
            4..=7 => self.visit(number),
            8 => {
                self.pass_ttl();
                self.expire_in_model();
            }
            9 => {
                self.crash(TTL + 1);
                self.expire_in_model();
            }
            10 => self.crash(0),
            11 => {
                self.run(&format!("purge {}", self.backlog(number)));
                self.owed[number].clear();
            }
            _ => {
                while !stored(self.broker(), "DLQ").unwrap().is_empty() {
                    self.run("retry");
                }
                for (number, text, mut owed) in self.dead.drain(..) {
                    if let Some(other) =
                        self.owed.iter().find_map(|it| it.get(&text)).filter(|_| self.form.reads_channel())
                    {
                        owed.expires = other.expires;
                    }
                    self.owed[number].insert(text, owed);
                }
            }
        }
    }

    fn check(&mut self) {
        let letters = stored(self.broker(), "DLQ").unwrap();
        let mut letters: Vec<u64> = letters.iter().map(|text| text.parse().unwrap()).collect();
        let mut needed: Vec<u64> = self.dead.iter().map(|(_, text, _)| *text).collect();
        letters.sort_unstable();
        needed.sort_unstable();
        assert_eq!(letters, needed, "dead letters");
        for number in 0..self.owed.len().min(ACTIVE + 1) {
            let figure = if self.form.kind == Kind::FillsQueue { "depth" } else { "backlog" };
            let line = format!("view {} {figure}={}", self.backlog(number), self.owed[number].len());
            attempted(self.broker(), &line).unwrap();
        }
        needed.extend(self.owed.iter().flat_map(BTreeMap::keys));
        needed.sort_unstable();
        needed.dedup();
        assert_eq!(self.broker().engine.state().bodies.len(), needed.len(), "stored messages");
    }
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{:?}, seed {}:\n{}", self.form, self.seed >> 32, self.steps.join("\n"));
        }
    }
}

fn agrees_with_the_model(form: Form) {
    let factor = std::env::var("POSTROAD_CASES_FACTOR").map_or(1, |factor| factor.parse().unwrap());
    for seed in 0..factor * if form.offline > 0 || form.is_behind_link { 1 } else { 3 } {
        let mut history = History::new(form, seed);
        for _ in 0..STEPS {
            history.step();
            history.check();
        }
        (0..ACTIVE).for_each(|number| history.visit(number));
    }
    proves("WC-9");
}

macro_rules! forms {
    ($($name:ident: $form:expr,)*) => { $(
        #[test]
        fn $name() {
            agrees_with_the_model($form);
        }
    )* };
}

forms! {
    exact: EXACT,
    exact_with_an_auto_created_channel: Form { channel: Channel::AutoCreated, ..EXACT },
    exact_with_a_defined_channel: Form { channel: Channel::Defined, ..EXACT },
    wildcard: WILDCARD,
    wildcard_with_a_channel: Form { channel: Channel::Defined, ..WILDCARD },
    wildcard_among_offline_ones: Form { offline: 40, ..WILDCARD },
    channel_among_offline_ones: Form { offline: 40, channel: Channel::AutoCreated, ..EXACT },
    shared: Form { kind: Kind::Shared, ..WILDCARD },
    shared_with_a_channel: Form { kind: Kind::Shared, channel: Channel::AutoCreated, ..EXACT },
    exclusive_named_object: Form { kind: Kind::NamedObject("exclusive"), channel: Channel::Defined, ..EXACT },
    shared_named_object: Form { kind: Kind::NamedObject("shared"), channel: Channel::Defined, ..EXACT },
    filling_a_queue: Form { kind: Kind::FillsQueue, ..WILDCARD },
    mqtt_session: Form { kind: Kind::Session, ..WILDCARD },
    wildcard_behind_a_link: Form { is_behind_link: true, ..WILDCARD },
    channel_behind_a_link: Form { is_behind_link: true, channel: Channel::AutoCreated, ..EXACT },
}
