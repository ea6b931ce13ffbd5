//! Temporary destinations, and the advisories without which a client does not send to them (OW-9).

use crate::adapter::{Adapter, Progress, Reply};
use crate::fault::{Fault, required};
use postroad_adapter::Management;
use postroad_engine_api::{Command, LinkNo, ProducerKey, ProducerTarget, TemporaryNode};
use postroad_model::name::shorten;
use postroad_model::refusal::Code;
use postroad_openwire::{Destination, DestinationInfo};
use std::collections::{BTreeMap, VecDeque};

/// Destinations that a client is told of because a reply-to named them. Nobody tells when they go, so the oldest is withdrawn.
const MAX_MENTIONED: usize = 10_000;
/// Bytes of such a name: the longest queue at the longest broker.
const MAX_MENTIONED_NAME: usize = 512;

/// The temporary destinations of a connection, and those that it knows of.
#[derive(Debug, Default)]
pub(crate) struct Temporaries {
    /// Each lives as long as the producer that made it.
    own: BTreeMap<Destination, (LinkNo, ProducerKey)>,
    /// Destinations of any kind that the engine is making.
    asked: BTreeMap<LinkNo, (Destination, Reply)>,
    mentioned: VecDeque<Destination>,
}

impl Temporaries {
    pub(crate) fn are_being_made(&self) -> bool {
        !self.asked.is_empty()
    }

    /// The link that made a destination, or was to make it, has ended. Who waits for it.
    pub(crate) fn failed(&mut self, link: LinkNo) -> Option<Reply> {
        self.own.retain(|_, (maker, _)| *maker != link);
        self.asked.remove(&link).map(|(_, reply)| reply)
    }
}

impl Adapter {
    pub(crate) fn on_destination(
        &mut self,
        info: &DestinationInfo,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        let destination = required(info.destination.as_ref(), "destination")?;
        if info.is_removed && !destination.is_temporary && self.config.serves_tools {
            let request =
                Management::Destroy { name: destination.name.clone(), is_topic: destination.is_topic };
            return Ok(self.begin_management(request, Reply::from(info.head).into()));
        }
        if info.is_removed {
            return self.delete_temporary(destination, info.head.into(), commands);
        }
        let target = if destination.is_temporary {
            let node =
                TemporaryNode { private: true, is_topic: destination.is_topic, ..TemporaryNode::default() };
            ProducerTarget::NamedTemporary(node, destination.name.clone())
        } else {
            ProducerTarget::Address(self.target_of(destination)?)
        };
        let link = self.next_link()?;
        self.temporaries.asked.insert(link, (destination.clone(), info.head.into()));
        commands.push(Command::OpenProducer { conn: self.conn, link, target: Box::new(target) });
        Ok(Progress::Asked)
    }

    /// A producer was opened, which may have been asked for to make a destination. One that is not temporary is made by this use.
    pub(crate) fn destination_made(
        &mut self,
        link: LinkNo,
        producer: ProducerKey,
        commands: &mut Vec<Command>,
    ) {
        let Some((destination, reply)) = self.temporaries.asked.remove(&link) else { return };
        if destination.is_temporary {
            self.temporaries.own.insert(destination, (link, producer));
        } else {
            commands.push(Command::CloseProducer { producer });
        }
        self.respond(reply);
    }

    fn delete_temporary(
        &mut self,
        destination: &Destination,
        reply: Reply,
        commands: &mut Vec<Command>,
    ) -> Result<Progress, Fault> {
        if self.temporaries.are_being_made() {
            return Ok(Progress::Later);
        }
        if let Some((link, producer)) = self.temporaries.own.remove(destination) {
            self.closing.insert(link, reply);
            commands.push(Command::CloseProducer { producer });
            return Ok(Progress::Asked);
        }
        if destination.is_temporary && destination.name.starts_with(&self.peer.connection_id) {
            // It was deleted before.
            return Ok(Progress::Done);
        }
        let name = shorten(&destination.name);
        Err(Fault::new(
            Code::NotSupported,
            format_args!(
                "can't delete '{name}': a client can delete only its own temporary destinations, unless [broker] activemq_tools is set"
            ),
        ))
    }

    pub(crate) fn delete_temporaries(&mut self, commands: &mut Vec<Command>) {
        let own = std::mem::take(&mut self.temporaries.own);
        commands.extend(own.into_values().map(|(_, producer)| Command::CloseProducer { producer }));
    }

    /// A message that is about to be delivered names a reply-to. It may be of another protocol, user or broker.
    pub(crate) fn mention(&mut self, reply_to: &Destination) {
        if !reply_to.is_temporary
            || reply_to.name.len() > MAX_MENTIONED_NAME
            || !self.advise_of_temporary(reply_to, true)
        {
            return;
        }
        self.temporaries.mentioned.push_back(reply_to.clone());
        if self.temporaries.mentioned.len() > MAX_MENTIONED
            && let Some(oldest) = self.temporaries.mentioned.pop_front()
        {
            self.advise_of_temporary(&oldest, false);
        }
    }
}
