//! Histories in which network subscriptions begin, and brokers join them, while publications are under way (NS-1, NS-5, NS-7).
//!
//! A subscription gets no publication twice, and each one whose entry broker knew of it. That holds for any number of subscriptions.

use super::histories::config;
use super::meaning::play;
use super::network::Network;
use super::rerouting::{restart, stop, texts};
use super::script::attempted;
use super::twins::network_with_leaves;
use super::virtual_topics::configure;
use crate::effect::Effect;
use crate::federation::testing::talk;
use postroad_model::definition::{Backoff, DestinationPattern, LinkSettings};
use postroad_record::Record;
use postroad_testkit::proves;
use proptest::prelude::*;

const BROKERS: usize = 3;
/// The broker that may lack the setting for all but one topic at first. It only publishes.
const NARROW: usize = 2;

/// The topics for which that broker has the setting at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Setting {
    Wide,
    Narrow,
    Absent,
}

#[derive(Clone, Copy, Debug)]
enum Deed {
    Subscribe(usize),
    Publish(usize),
    /// Frames cross some links.
    Step(usize),
    /// The messages of a broker wait behind a backlog, or those of none.
    Stall(Option<usize>),
    /// A broker is cut off, and the one before it is back.
    Cut(usize),
    /// The narrow broker restarts.
    Restart,
    /// It restarts on the data of release 0.3, which stores nothing about subscriptions that it does not fill.
    Upgrade,
    /// It has the setting for one topic again.
    Narrow,
    /// The narrow broker gets the setting for all topics.
    Widen,
    /// The link to the narrow broker stops a topic of the subscriptions, or admits it again.
    Bar(bool),
    /// A pause after which unreachable brokers are forgotten.
    Wait,
    Heal,
}

fn deed() -> impl Strategy<Value = Deed> {
    prop_oneof![
        4 => (0..NARROW).prop_map(Deed::Subscribe),
        8 => prop_oneof![0..BROKERS, Just(NARROW)].prop_map(Deed::Publish),
        6 => (1..4_usize).prop_map(Deed::Step),
        2 => prop::option::of(0..BROKERS).prop_map(Deed::Stall),
        2 => (0..BROKERS).prop_map(Deed::Cut),
        1 => Just(Deed::Restart),
        1 => Just(Deed::Upgrade),
        1 => any::<bool>().prop_map(Deed::Bar),
        1 => Just(Deed::Widen),
        1 => Just(Deed::Narrow),
        1 => Just(Deed::Wait),
        2 => Just(Deed::Heal),
    ]
}

struct Subscription {
    site: usize,
    /// The number of the first publication after all brokers have heard of it.
    known_from: Option<usize>,
}

struct World {
    net: Network,
    setting: Setting,
    is_barred: bool,
    subscriptions: Vec<Subscription>,
    /// The entry broker of each publication.
    sent: Vec<usize>,
}

impl World {
    /// A line of brokers with `others` subscriptions that all of them fill.
    fn new(others: usize, setting: Setting) -> Self {
        let mut net = network_with_leaves(&vec![(0, None, 9), (1, None, 9)], 0);
        configure(&mut net, "abc", |_| ());
        let object = match setting {
            Setting::Wide => "news",
            Setting::Narrow => "own topic_string=news/x",
            Setting::Absent => "other",
        };
        let scope = if setting == Setting::Absent { "broker" } else { "network" };
        play(&mut net, "ab: topic news subscriptions=network");
        play(&mut net, &format!("c: topic {object} subscriptions={scope}\npass 2"));
        for n in 0..others {
            play(&mut net, &format!("b: consume O{n} topic://news/x durable=o{n} conn=app"));
        }
        play(&mut net, "pass 2");
        Self { net, setting, is_barred: false, subscriptions: Vec::new(), sent: Vec::new() }
    }

    fn perform(&mut self, site: usize, line: &str) {
        attempted(&mut self.net.brokers[site], line).unwrap();
    }

    fn act(&mut self, deed: Deed) {
        match deed {
            Deed::Subscribe(site) => {
                let n = self.subscriptions.len();
                self.perform(site, &format!("consume S{n} topic://news/# durable=s{n} conn=app"));
                self.subscriptions.push(Subscription { site, known_from: None });
            }
            Deed::Publish(site) => {
                self.perform(site, &format!("publish topic://news/x {}", self.sent.len()));
                self.sent.push(site);
            }
            Deed::Step(steps) => (0..steps).for_each(|_| _ = self.net.step_all()),
            Deed::Stall(site) => self.net.stalled = site,
            Deed::Cut(site) => {
                stop(&mut self.net, site);
                play(&mut self.net, "pass 2");
            }
            Deed::Restart => restart(&mut self.net, NARROW),
            Deed::Upgrade => {
                self.net.crash(NARROW);
                self.net.brokers[NARROW].start_without(|it| {
                    matches!(it, Record::SubscriptionSkipped { .. } | Record::SkipsTracked { .. })
                });
                self.net.cut_at(&[NARROW]);
            }
            Deed::Widen => self.perform(NARROW, "topic news subscriptions=network"),
            Deed::Narrow if self.setting != Setting::Wide => {
                self.perform(NARROW, "topic news subscriptions=broker");
            }
            Deed::Narrow => {}
            Deed::Bar(is_barred) if is_barred == self.is_barred => {}
            Deed::Bar(is_barred) => {
                self.is_barred = is_barred;
                let exclude = Vec::from_iter(is_barred.then(|| DestinationPattern::topic("news/secret")));
                let backoff = Backoff { first: 200, max: 200, ..Backoff::default() };
                let settings = LinkSettings { prefetch: 9, backoff, exclude, ..LinkSettings::default() };
                self.net.link(1, "c", NARROW, settings);
                play(&mut self.net, "pass 1");
            }
            Deed::Wait => play(&mut self.net, "pass 70"),
            Deed::Heal => {
                (self.net.down, self.net.stalled) = (None, None);
                play(&mut self.net, "pass 15");
                let next = self.sent.len();
                self.subscriptions.iter_mut().for_each(|it| _ = it.known_from.get_or_insert(next));
            }
        }
    }

    /// With `is_gapless`, a subscription gets the publications of each broker in order, and all after its first one.
    fn check(mut self, deeds: &[Deed], is_gapless: bool) -> Result<(), TestCaseError> {
        deeds.iter().chain(&[Deed::Bar(false), Deed::Heal, Deed::Heal]).for_each(|deed| self.act(*deed));
        for (n, Subscription { site, known_from }) in self.subscriptions.iter().enumerate() {
            let got = texts(&self.net, *site, &format!("S{n}"));
            let got: Vec<usize> = got.iter().map(|text| text.parse().unwrap()).collect();
            for number in 0..self.sent.len() {
                let copies = got.iter().filter(|it| **it == number).count();
                let least = usize::from(*known_from <= Some(number));
                prop_assert!((least..=1).contains(&copies), "S{n} has {copies} of {number}: {got:?}");
            }
            for entry in (0..BROKERS).filter(|_| is_gapless) {
                let of_entry = |number: &usize| self.sent[*number] == entry;
                let sent: Vec<usize> = (0..self.sent.len()).filter(of_entry).collect();
                let got: Vec<usize> = got.iter().copied().filter(of_entry).collect();
                prop_assert!(sent.ends_with(&got), "S{n} has {got:?} of {sent:?}");
            }
        }
        Ok(())
    }

    /// The subscriber is away during these deeds, and then connects at a site.
    fn check_backlog(mut self, deeds: &[Deed], site: usize) -> Result<(), TestCaseError> {
        [Deed::Subscribe(0), Deed::Heal].into_iter().for_each(|deed| self.act(deed));
        self.perform(0, "detach S0");
        [Deed::Heal]
            .iter()
            .chain(deeds)
            .chain(&[Deed::Bar(false), Deed::Widen, Deed::Heal])
            .for_each(|deed| self.act(*deed));
        self.perform(site, "consume S0 topic://news/# durable=s0 conn=app");
        self.subscriptions[0].site = site;
        self.check(&[], true)
    }
}

fn others() -> impl Strategy<Value = usize> {
    prop::sample::select(vec![1, 15, 18])
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 200, ..config(4) })]

    #[test]
    fn a_broker_that_joins_subscriptions_loses_and_repeats_nothing(others in others(), deeds in prop::collection::vec(deed(), 5..30)) {
        let deeds = [&[Deed::Subscribe(0), Deed::Heal], &deeds[..]].concat();
        World::new(others, Setting::Narrow).check(&deeds, false)?;
    }

    #[test]
    fn a_broker_that_joins_subscriptions_keeps_its_order(
        others in others(),
        setting in prop::sample::select(vec![Setting::Narrow, Setting::Absent]),
        site in 0..BROKERS,
        deeds in prop::collection::vec(deed(), 5..30),
    ) {
        let deeds: Vec<Deed> = deeds.into_iter().filter(|deed| !matches!(deed, Deed::Subscribe(_))).collect();
        World::new(others, setting).check_backlog(&deeds, site)?;
    }

    #[test]
    fn a_new_subscription_begins_without_a_gap_and_in_order(others in others(), deeds in prop::collection::vec(deed(), 5..30)) {
        let deeds: Vec<Deed> = deeds.into_iter().filter(|deed| !matches!(deed, Deed::Upgrade | Deed::Bar(_))).collect();
        World::new(others, Setting::Wide).check(&deeds, true)?;
    }
}

#[test]
fn a_publication_is_not_lost_when_its_broker_joins_the_subscription_or_is_forgotten() {
    use Deed::{Cut, Heal, Narrow, Publish, Restart, Stall, Step, Subscribe, Upgrade, Wait, Widen};
    let histories: [&[Deed]; 6] = [
        &[Widen, Heal, Narrow, Subscribe(0), Heal, Cut(NARROW), Wait, Upgrade, Wait, Publish(NARROW)],
        &[Widen, Heal, Narrow, Subscribe(0), Heal, Cut(0), Wait, Restart, Wait, Publish(NARROW)],
        &[Stall(Some(NARROW)), Publish(NARROW), Widen, Step(9)],
        &[Cut(NARROW), Widen, Wait, Publish(NARROW)],
        &[Cut(0), Publish(NARROW), Step(9), Cut(0), Stall(Some(1)), Cut(NARROW), Wait],
        &[Cut(NARROW), Restart, Publish(NARROW), Stall(Some(1)), Cut(0), Cut(NARROW), Wait],
    ];
    for deeds in histories {
        let deeds = [&[Subscribe(0), Heal], deeds].concat();
        let result = World::new(18, Setting::Narrow).check(&deeds, false);
        assert!(result.is_ok(), "{deeds:?}: {result:?}");
    }
    proves("NS-5");
}

#[test]
fn a_publication_is_not_lost_when_its_broker_joins_the_subscription_before_it_has_left() {
    for crashes in [false, true] {
        let mut world = World::new(1, Setting::Narrow);
        [Deed::Subscribe(0), Deed::Heal].into_iter().for_each(|deed| world.act(deed));
        world.net.brokers[NARROW].runs_tasks = false;
        [Deed::Widen, Deed::Publish(NARROW)].into_iter().for_each(|deed| world.act(deed));
        if crashes {
            // It joins the subscription, and forwards nothing.
            let broker = &mut world.net.brokers[NARROW];
            talk(&mut broker.engine.broker);
            broker.engine.storage().work.commit();
            broker.run();
            [Deed::Restart, Deed::Publish(NARROW)].into_iter().for_each(|deed| world.act(deed));
        }
        world.net.brokers[NARROW].runs_tasks = true;
        world.check(&[], !crashes).unwrap();
    }
}

#[test]
fn a_subscription_that_a_broker_does_not_fill_costs_one_mark_however_many_it_fills() {
    let mut world = World::new(40, Setting::Narrow);
    [Deed::Subscribe(0), Deed::Heal, Deed::Stall(Some(NARROW)), Deed::Publish(NARROW), Deed::Step(3)]
        .into_iter()
        .for_each(|deed| world.act(deed));
    let paths = world.net.held.iter().filter_map(|(_, effect)| match effect {
        Effect::Transfer(transfer) => {
            let mut provenance = transfer.carried.provenance.clone();
            provenance.remove_order_stamp();
            Some(provenance.entry_count())
        }
        _ => None,
    });
    // Three marks, their end, and the store.
    assert_eq!(paths.max(), Some(5));
    world.check(&[], true).unwrap();
}

#[test]
fn publications_from_before_a_subscription_do_not_follow_later_ones() {
    use Deed::{Publish, Stall, Step, Subscribe};
    for others in [1, 15, 18] {
        let deeds = [Stall(Some(NARROW)), Publish(NARROW), Subscribe(1), Step(9), Publish(NARROW), Step(9)];
        let mut world = World::new(others, Setting::Wide);
        deeds.into_iter().chain([Deed::Heal]).for_each(|deed| world.act(deed));
        assert_eq!(texts(&world.net, 1, "S0"), ["1"], "{others}");
    }
    proves("NS-1");
}

#[test]
fn a_broker_that_gets_the_setting_later_does_not_overtake_its_earlier_publications() {
    use Deed::{Cut, Heal, Publish, Restart, Upgrade, Wait, Widen};
    let histories: [&[Deed]; 4] = [
        &[Publish(NARROW), Heal, Upgrade, Heal, Wait, Widen],
        &[Publish(NARROW), Heal, Widen],
        &[Publish(NARROW), Heal, Restart, Widen],
        &[Cut(NARROW), Publish(NARROW), Widen, Restart],
    ];
    for (setting, others) in [(Setting::Narrow, 1), (Setting::Narrow, 18), (Setting::Absent, 18)] {
        for deeds in histories {
            let world = World::new(others, setting);
            let result = world.check_backlog(&[deeds, &[Heal, Publish(NARROW)]].concat(), NARROW);
            assert!(result.is_ok(), "{setting:?}, {others}, {deeds:?}: {result:?}");
        }
    }
    proves("NS-5");
}

#[test]
fn a_broker_that_a_link_kept_out_for_a_moment_does_not_overtake_its_earlier_publications() {
    use Deed::{Bar, Heal, Publish, Subscribe};
    for others in [1, 18] {
        let mut world = World::new(others, Setting::Wide);
        [Bar(true), Heal, Subscribe(0)].into_iter().for_each(|deed| world.act(deed));
        play(&mut world.net, "a: detach S0\npass 2");
        [Publish(NARROW), Bar(false), Heal, Publish(NARROW), Heal]
            .into_iter()
            .for_each(|deed| world.act(deed));
        play(&mut world.net, "c: consume T topic://news/# durable=s0 conn=app\npass 15");
        assert_eq!(texts(&world.net, NARROW, "T"), ["0", "1"], "{others}");
    }
}

#[test]
fn a_broker_that_has_sent_nothing_to_the_home_serves_its_consumer_without_it() {
    use Deed::{Bar, Cut, Heal, Publish, Restart, Subscribe, Widen};
    let histories: [(Setting, &[Deed]); 6] = [
        (Setting::Narrow, &[Subscribe(1), Heal, Publish(NARROW), Heal, Subscribe(0), Heal, Widen]),
        (Setting::Wide, &[Bar(true), Heal, Subscribe(0), Heal, Bar(false)]),
        (Setting::Absent, &[Subscribe(0), Heal, Widen]),
        (Setting::Narrow, &[Subscribe(0), Heal, Widen]),
        (Setting::Wide, &[Cut(NARROW), Subscribe(0), Publish(NARROW)]),
        (Setting::Wide, &[Cut(NARROW), Subscribe(0), Restart, Publish(NARROW)]),
    ];
    for (setting, deeds) in histories {
        let mut world = World::new(0, setting);
        deeds.iter().chain(&[Heal, Cut(0)]).for_each(|deed| world.act(*deed));
        let last = world.subscriptions.len() - 1;
        play(&mut world.net, &format!("pass 10\nc: consume T topic://news/# durable=s{last} conn=app"));
        play(&mut world.net, "pass 10\nc: publish topic://news/x new\npass 2");
        assert_eq!(texts(&world.net, NARROW, "T"), ["new"], "{setting:?}, {deeds:?}");
    }
}

#[test]
fn other_topics_and_publications_of_other_brokers_do_not_tie_a_broker_to_the_home() {
    use Deed::{Bar, Cut, Heal, Subscribe};
    let mut world = World::new(0, Setting::Wide);
    play(&mut world.net, "c: consume N topic://news/x\nb: consume W topic://weather");
    [Bar(true), Heal, Subscribe(0), Heal].into_iter().for_each(|deed| world.act(deed));
    play(&mut world.net, "b: publish topic://news/x 0{retain}\npass 5");
    play(&mut world.net, "c: publish topic://weather rain\npass 1\nb: got W = rain\nc: got N = 0");
    [Bar(false), Heal, Cut(0)].into_iter().for_each(|deed| world.act(deed));
    play(&mut world.net, "pass 10\nc: consume T topic://news/# durable=s0 conn=app");
    play(&mut world.net, "pass 10\nc: publish topic://news/x new\npass 2");
    assert_eq!(texts(&world.net, NARROW, "T"), ["new"]);
}

#[test]
fn a_broker_that_publishes_while_it_reconnects_fills_the_subscriptions_that_began_meanwhile() {
    use Deed::{Cut, Heal, Publish, Step, Subscribe, Wait};
    for away in [&[Cut(NARROW), Subscribe(0)][..], &[Cut(NARROW), Subscribe(0), Wait]] {
        let mut world = World::new(1, Setting::Wide);
        away.iter().for_each(|deed| world.act(*deed));
        world.net.down = None;
        for _ in 0..100 {
            world.net.wait(20);
            [Publish(NARROW), Step(1)].into_iter().for_each(|deed| world.act(deed));
        }
        [Heal, Cut(0)].into_iter().for_each(|deed| world.act(deed));
        play(&mut world.net, "pass 10\nc: consume T topic://news/# durable=s0 conn=app");
        play(&mut world.net, "pass 10\nc: publish topic://news/x new\npass 2");
        assert_eq!(texts(&world.net, NARROW, "T"), ["new"], "{away:?}");
    }
}

#[test]
fn a_subscription_that_begins_after_an_outage_of_its_home_is_filled_by_all() {
    let mut world = World::new(0, Setting::Wide);
    // A filter without a network subscription, which stands for unknown ones while its broker is away.
    play(&mut world.net, "a: topic news subscriptions=broker");
    play(
        &mut world.net,
        "a: consume L topic://news/# durable=local conn=other\na: topic news subscriptions=network",
    );
    let deeds =
        [Deed::Heal, Deed::Cut(0), Deed::Publish(NARROW), Deed::Subscribe(0), Deed::Heal, Deed::Cut(0)];
    deeds.into_iter().for_each(|deed| world.act(deed));
    play(&mut world.net, "pass 10\nc: consume T topic://news/# durable=s0 conn=app");
    play(&mut world.net, "pass 10\nc: publish topic://news/x new\npass 2");
    assert_eq!(texts(&world.net, NARROW, "T"), ["new"]);
}
