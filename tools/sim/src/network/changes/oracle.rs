//! The audience of each publication, derived from the operator's changes alone. The oracle never looks into a broker.

use super::setup::{Carrier, LATE, NAMED_OBJECT, NAMES, Setup, Subscription, Topic};
use crate::check::Violation;
use crate::network::deliveries::Deliveries;
use std::collections::{BTreeMap, BTreeSet};

/// The claim of a subscription to a publication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Claim {
    Owed,
    /// A change may not have reached all brokers, so either result is right.
    Optional,
    Barred,
}

#[derive(Debug)]
struct Publication {
    origin: usize,
    topic: Topic,
    carrier: Carrier,
    claims: Vec<(Subscription, Claim)>,
    /// For the excluded topic: the brokers that links have let it reach so far.
    reach: Option<BTreeSet<usize>>,
}

/// The operator's definitions, and the publications under them.
#[derive(Debug)]
pub(in crate::network) struct Oracle {
    pub(super) setup: Setup,
    publications: BTreeMap<u64, Publication>,
}

impl Oracle {
    pub(super) const fn new(setup: Setup) -> Self {
        Self { setup, publications: BTreeMap::new() }
    }

    /// Decides the audience of a publication that a client sends now.
    pub(super) fn note_publication(&mut self, number: u64, origin: usize, topic: Topic, colour: usize) {
        let matching = self.setup.all_subscriptions().filter(|it| topic.subscriptions().contains(&it.name));
        let claims = matching.map(|it| (it, self.claim(it, origin, topic, colour))).collect();
        let mut reach = (topic == Topic::Secret).then(|| BTreeSet::from([origin]));
        reach.iter_mut().for_each(|brokers| self.setup.spread_secret(brokers));
        self.publications
            .insert(number, Publication { origin, topic, carrier: self.setup.carrier, claims, reach });
    }

    fn claim(&self, subscription: Subscription, origin: usize, topic: Topic, colour: usize) -> Claim {
        let setup = &self.setup;
        let if_known = |claim| if setup.is_mode_known { claim } else { Claim::Optional };
        match (topic, setup.carrier) {
            _ if subscription.name == LATE && setup.is_late_known != Some(true) => Claim::Optional,
            _ if subscription.broker == origin => Claim::Owed,
            (Topic::Secret, _) if !setup.has_known_route(origin, subscription.broker) => Claim::Optional,
            (Topic::Channel, Carrier::Off) => Claim::Barred,
            _ if subscription.name != NAMED_OBJECT => Claim::Owed,
            (_, Carrier::Join(_)) if colour == 0 => Claim::Owed,
            (_, Carrier::Join(_)) => Claim::Barred,
            (_, Carrier::Closed) => if_known(Claim::Barred),
            _ => if_known(Claim::Owed),
        }
    }

    /// Follows a change of the setup. A filter, `can_send = false` or the end of a join may stop a backlog, and a new route may carry one.
    pub(super) fn note_change(&mut self, deliveries: &Deliveries) {
        let setup = &self.setup;
        for (number, publication) in &mut self.publications {
            publication.reach.iter_mut().for_each(|brokers| setup.spread_secret(brokers));
            let has_lost_join =
                matches!(publication.carrier, Carrier::Join(_)) && publication.carrier != setup.carrier;
            for (subscription, claim) in &mut publication.claims {
                let is_stopped = match publication.topic {
                    Topic::Secret => !setup.has_known_route(publication.origin, subscription.broker),
                    Topic::Channel if has_lost_join && subscription.name == NAMED_OBJECT => true,
                    Topic::Channel => {
                        setup.carrier == Carrier::Off && subscription.broker != publication.origin
                    }
                    Topic::Gold | Topic::Oil => false,
                };
                if *claim == Claim::Owed
                    && is_stopped
                    && !deliveries.has_delivered(subscription.name, *number)
                {
                    *claim = Claim::Optional;
                }
            }
        }
    }

    /// No subscription has a publication that is barred for it, or that no link could bring.
    pub(super) fn check_no_leak(&self, deliveries: &Deliveries) -> Result<(), Violation> {
        self.check("no leak", "gets", |number, publication, subscription, claim| {
            let is_beyond = publication.reach.as_ref().is_some_and(|it| !it.contains(&subscription.broker));
            (claim == Claim::Barred || is_beyond) && deliveries.has_delivered(subscription.name, number)
        })
    }

    /// Each subscription has the confirmed publications that it is owed.
    pub(super) fn check_delivered(&self, deliveries: &Deliveries) -> Result<(), Violation> {
        self.check("delivered", "lacks", |number, _, subscription, claim| {
            claim == Claim::Owed
                && deliveries.is_confirmed(number)
                && !deliveries.has_delivered(subscription.name, number)
        })
    }

    fn check(
        &self,
        rule: &'static str,
        verb: &str,
        is_wrong: impl Fn(u64, &Publication, Subscription, Claim) -> bool,
    ) -> Result<(), Violation> {
        for (number, publication) in &self.publications {
            let mut claims = publication.claims.iter();
            if let Some((it, _)) = claims.find(|(it, claim)| is_wrong(*number, publication, *it, *claim)) {
                let (origin, topic) = (NAMES[publication.origin], publication.topic.name());
                let text =
                    format!("{} {verb} message {number}, which {origin} published to {topic}", it.name);
                return Err(Violation::new(rule, text));
            }
        }
        Ok(())
    }
}
