//! The demand that one direction of a link lets through: both of its ends must agree.

use crate::entry::{Key, LinkState};
use postroad_model::definition::{Crossing, DestinationKind, LinkLimits, Rules, topics_of_queue};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Gate {
    /// Filters and hop limits of the end that sends.
    pub(crate) limits: LinkLimits,
    /// Rights that this end gives to the other one.
    leaving: Rules,
    /// Rights and filters of the end that receives. Links of two brokers are not paired, so each of its links counts.
    arriving: Vec<[Rules; 2]>,
    /// One end has announced no capabilities, like ActiveMQ, and so refuses the queues of subscriptions.
    pub(crate) is_old: bool,
}

impl Gate {
    /// Of a link, and the links that lead back.
    pub(crate) fn new<'a>(link: &LinkState, back: impl Iterator<Item = &'a LinkState>) -> Self {
        let mut arriving: Vec<[Rules; 2]> =
            back.map(|back| [back.border.send.clone(), back.border.filters.clone()]).collect();
        if arriving.iter().any(|both| both.iter().all(|rules| rules.0.is_empty())) {
            arriving.clear();
        }
        Self { limits: link.limits.clone(), leaving: link.border.receive.clone(), arriving, is_old: false }
    }

    pub(crate) const fn admits_all(&self) -> bool {
        self.limits.admits_all() && self.leaving.0.is_empty() && self.arriving.is_empty()
    }

    /// Whether a queue crosses, or some of the topics of a filter.
    pub(crate) fn admits(&self, destination: &Key) -> bool {
        let (name, is_queue) =
            (destination.name(), matches!(destination, Key::Queue(_) | Key::QueuePattern(_)));
        let pass =
            |rules: &Rules| if is_queue { rules.pass_queue(name) } else { rules.may_pass_topics(name) };
        let crosses = match is_queue {
            true => self.limits.crossing(DestinationKind::Queue, name) != Crossing::Never,
            false => self.limits.may_cross(name),
        };
        crosses
            && !(self.is_old && topics_of_queue(name).is_some())
            && pass(&self.leaving)
            && (self.arriving.is_empty() || self.arriving.iter().any(|both| both.iter().all(pass)))
    }
}
