//! Consumers of queues with wildcards (OW-19). The engine names the queues that match, and each becomes a part of the consumer.

use crate::adapter::Adapter;
use crate::consume::{Part, PartState};
use crate::fault::Fault;
use postroad_engine_api::{Command, ConsumerSource, ConsumerSpec, LinkNo, Sighting};
use postroad_model::dialect::MAX_QUEUES;
pub(crate) use postroad_model::dialect::is_passed_over;
use postroad_model::refusal::Code;
use postroad_openwire::Destination;

impl Adapter {
    pub(crate) fn queues_seen(
        &mut self,
        link: LinkNo,
        sightings: Vec<Sighting>,
        commands: &mut Vec<Command>,
    ) {
        let Some((first, consumer, at)) = self.consumers.of_link(link) else { return };
        let Some(spec) = consumer.parts[at].pattern.clone() else { return };
        if consumer.closed_at.is_none() {
            for sighting in sightings {
                if let Sighting::Store { name, exists: true } = sighting
                    && let Err(fault) = self.add_queue(first, &name, &spec, commands)
                {
                    return self.consumer_failed(link, &fault, commands);
                }
            }
        }
        self.consumer_opened(link, None, commands);
    }

    fn add_queue(
        &mut self,
        first: LinkNo,
        name: &str,
        spec: &ConsumerSpec,
        commands: &mut Vec<Command>,
    ) -> Result<(), Fault> {
        let (link, destination) =
            (self.next_link()?, Destination { name: name.to_owned(), ..Destination::default() });
        let Some(consumer) = self.consumers.all.get_mut(&first) else { return Ok(()) };
        let has_it = |part: &Part| part.destination == destination && part.state != PartState::Ended;
        if name == self.config.dead_letter_queue || consumer.parts.iter().any(has_it) {
            return Ok(());
        }
        let source = ConsumerSource::Address(self.config.address_of(&destination)?);
        // The place of a queue that is gone is free when the client has finished its messages.
        let is_free = |at: &usize| {
            consumer.parts[*at].state == PartState::Ended
                && consumer.open.values().all(|open| open.part != *at)
        };
        let (free, part) =
            ((consumer.named..consumer.parts.len()).find(is_free), Part::of(link, destination));
        let at = free.unwrap_or(consumer.parts.len());
        if at - consumer.named >= MAX_QUEUES {
            let text =
                format_args!("the wildcard matches more than {MAX_QUEUES} queues: write a narrower one");
            return Err(Fault::new(Code::LimitReached, text));
        }
        match consumer.parts.get_mut(at) {
            Some(place) => _ = self.consumers.found.remove(&std::mem::replace(place, part).link),
            None => consumer.parts.push(part),
        }
        self.consumers.found.insert(link, (first, at));
        self.consumers.opening += 1;
        commands.push(Command::OpenConsumer {
            conn: self.conn,
            link,
            spec: Box::new(ConsumerSpec { source, ..spec.clone() }),
        });
        Ok(())
    }
}
