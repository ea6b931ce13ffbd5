//! Subscriptions to queues with wildcards (DIA-2). The engine names the queues that match, and each becomes a part of the subscription.

use crate::adapter::Adapter;
use crate::receipts::Answer;
use crate::subscribe::Subscription;
use postroad_engine_api::{Command, ConsumerSource, ConsumerSpec, LinkNo, Sighting};
use postroad_model::address::{Address, Kind};
use postroad_model::dialect::{MAX_QUEUES, is_passed_over};
use postroad_model::refusal::{Code, Refusal};
use std::collections::BTreeSet;

impl Adapter {
    pub(crate) fn queues_seen(
        &mut self,
        link: LinkNo,
        sightings: Vec<Sighting>,
        commands: &mut Vec<Command>,
    ) {
        let subscriptions = &mut self.subscriptions;
        let (Some(watch), Some(spec)) = (subscriptions.all.get(&link), subscriptions.watches.get(&link))
        else {
            return;
        };
        let (watch, spec) = (watch.clone(), spec.clone());
        let parts = subscriptions.links_of(&watch.id).filter_map(|link| subscriptions.all.get(&link));
        let mut known: BTreeSet<String> = parts.map(|part| part.destination.clone()).collect();
        for sighting in sightings {
            let Sighting::Store { name, exists: true } = sighting else { continue };
            let address = Address { name: name.to_string(), ..Address::default() };
            let destination = format!("/queue/{address}");
            if self.names.is_dead_letter_queue(&name) || !known.insert(destination.clone()) {
                continue;
            }
            if known.len() > MAX_QUEUES + 1 {
                let text =
                    format!("the wildcard matches more than {MAX_QUEUES} queues: write a narrower one");
                let refusal = Refusal::new(Code::LimitReached, watch.destination, text);
                return self.refuse(&refusal, Some(Answer::Link(link)), commands);
            }
            let source = ConsumerSource::Address(Address { kind: Some(Kind::Queue), ..address });
            let link = subscriptions.add(Subscription { destination, is_found: true, ..watch.clone() });
            let spec = Box::new(ConsumerSpec { source, ..spec.clone() });
            commands.push(Command::OpenConsumer { conn: self.conn, link, spec });
        }
        self.answered(Answer::Link(link));
    }

    /// Whether a subscription goes on without this part: a wildcard has found its queue, which is gone, or closed to the user.
    pub(crate) fn pass_over(&mut self, link: LinkNo, refusal: &Refusal) -> bool {
        let is_found = self.subscriptions.all.get(&link).is_some_and(|part| part.is_found);
        let passes = is_found && is_passed_over(refusal.code);
        if passes {
            self.subscriptions.remove(link);
            self.answered(Answer::Link(link));
        }
        passes
    }
}
