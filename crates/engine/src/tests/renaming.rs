//! Random joins between the channels of a ring of brokers, against a model: an event is in each channel once that it can reach, and is
//! one publication for each name that it gets (HI-8).

use super::broker::Broker;
use super::detours::pass;
use super::histories::config;
use super::network::Network;
use super::script::continue_with;
use postroad_model::definition::LinkSettings;
use postroad_model::settings::BrokerSettings;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const BROKERS: [&str; 3] = ["a", "b", "c"];
/// Last levels of the topics. The first two belong to a stream, whose topic string is the name of each broker.
const TOPICS: [&str; 3] = ["x", "y", "z"];

/// A broker and a topic.
type Place = (usize, usize);

#[derive(Debug)]
struct Setup {
    /// Where channels are, and whether first use has made them.
    channels: BTreeMap<Place, bool>,
    /// Source and destination, and whether the join has a split horizon.
    joins: BTreeMap<(Place, Place), bool>,
    published_at: Place,
}

fn channel_name((broker, topic): Place) -> String {
    format!("{}/{}", if topic < 2 { BROKERS[broker] } else { "plain" }, TOPICS[topic])
}

fn setups() -> impl Strategy<Value = Setup> {
    let place = || (0..BROKERS.len(), 0..TOPICS.len());
    let channels = prop::collection::btree_map(place(), any::<bool>(), 2..7);
    channels.prop_flat_map(move |channels| {
        let end = || prop::sample::select(channels.keys().copied().collect::<Vec<_>>());
        let joins = prop::collection::btree_map((end(), end()), any::<bool>(), 1..7);
        (Just(channels), joins, place()).prop_map(|(channels, mut joins, published_at)| {
            joins.retain(|(source, destination), _| source != destination);
            Setup { channels, joins, published_at }
        })
    })
}

impl Setup {
    /// Whether a channel takes the publications of other brokers. A defined one does unless its name has a remote join (INT-18).
    fn takes_publications(&self, place: Place) -> bool {
        let routes_it = |(source, to): &(Place, Place)| {
            source.0 != to.0 && !self.channels[source] && channel_name(*source) == channel_name(place)
        };
        self.channels[&place] || !self.joins.keys().any(routes_it)
    }

    /// The places that the event reaches, by joins and as a publication.
    fn reached(&self) -> BTreeSet<Place> {
        let (mut reached, mut next) = (BTreeSet::new(), vec![self.published_at]);
        while let Some(place) = next.pop() {
            if reached.insert(place) {
                next.extend(self.joins.keys().filter(|(source, _)| *source == place).map(|(_, to)| *to));
                let takes_it = |other: &Place| other.1 == place.1 && self.takes_publications(*other);
                next.extend(self.channels.keys().copied().filter(takes_it));
            }
        }
        reached
    }

    fn network(&self) -> Network {
        let mut net = Network::new(&BROKERS);
        for (salt, (broker, name)) in (1..).zip(net.brokers.iter_mut().zip(BROKERS)) {
            let auto_create_channels = vec!["#".into()];
            let settings =
                BrokerSettings { name: name.into(), auto_create_channels, ..BrokerSettings::default() };
            *broker = Broker::salted(settings, salt);
            continue_with(broker, &format!("queue Sport\nstream Sport topic_string={name}"));
            for topic in TOPICS {
                continue_with(broker, &format!("consume {topic} topic://+/{topic} credit=99"));
            }
        }
        for from in 0..BROKERS.len() {
            let to = (from + 1) % BROKERS.len();
            net.link(from, BROKERS[to], to, LinkSettings::default());
        }
        for (&place, &by_first_use) in &self.channels {
            let name = channel_name(place);
            let definition = if by_first_use { String::new() } else { format!("channel {name}\n") };
            let script = format!("{definition}consume C{} topic://{name} credit=99", place.1);
            continue_with(&mut net.brokers[place.0], &script);
        }
        pass(&mut net, 2);
        for (&(source, to), split_horizon) in &self.joins {
            let at = if to.0 == source.0 { String::new() } else { format!("@{}", BROKERS[to.0]) };
            let join = format!("{}->{}{at}", channel_name(source), channel_name(to));
            continue_with(&mut net.brokers[source.0], &format!("join {join} split_horizon={split_horizon}"));
        }
        pass(&mut net, 2);
        net
    }
}

proptest! {
    #![proptest_config(config(48))]

    #[test]
    fn an_event_is_published_once_under_each_name_that_joins_give_it(setup in setups()) {
        let mut net = setup.network();
        let publish = format!("publish topic://{} 1", channel_name(setup.published_at));
        continue_with(&mut net.brokers[setup.published_at.0], &publish);
        pass(&mut net, 2);
        let reached = setup.reached();
        let once_if = |is_reached: bool| if is_reached { "1" } else { "" };
        for place in setup.channels.keys() {
            let expected = format!("got C{} = {}", place.1, once_if(reached.contains(place)));
            continue_with(&mut net.brokers[place.0], &expected);
        }
        for (number, topic) in TOPICS.iter().enumerate() {
            let expected = format!("got {topic} = {}", once_if(reached.iter().any(|place| place.1 == number)));
            net.brokers.iter_mut().for_each(|broker| continue_with(broker, &expected));
        }
    }
}
