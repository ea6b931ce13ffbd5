//! Sent marks on their way to the disk (AK-10). A delivery waits for the first mark that covers it, and for no later one.

use crate::effect::Step;
use postroad_model::id::EventId;

/// The steps that moved the sent mark of a queue or named object lately, oldest first, each with the mark before it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SentMarks {
    /// The step that covers everything before `latest`. It is on this disk, but may not be safe in a cluster yet.
    earlier: Step,
    latest: Vec<(Step, EventId)>,
}

impl SentMarks {
    /// A step moves the mark on from `before`.
    pub(crate) fn moved(&mut self, step: Step, before: EventId, durable: Step) {
        let written = self.latest.partition_point(|&(step, _)| step <= durable);
        self.earlier = self.latest.drain(..written).fold(self.earlier, |last, (step, _)| last.max(step));
        self.latest.push((step, before));
    }

    /// The step that must be durable before an event is sent.
    pub(crate) fn step_for(&self, id: EventId) -> Step {
        let covering = &self.latest[..self.latest.partition_point(|&(_, before)| before < id)];
        covering.last().map_or(self.earlier, |&(step, _)| step)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_waits_for_the_mark_that_first_covered_it() {
        let mut marks = SentMarks::default();
        marks.moved(Step(3), 0, Step(0));
        marks.moved(Step(7), 100, Step(0));
        marks.moved(Step(9), 200, Step(3));
        assert_eq!([1, 100, 101, 200, 201].map(|id| marks.step_for(id).0), [3, 3, 7, 7, 9]);
    }
}
