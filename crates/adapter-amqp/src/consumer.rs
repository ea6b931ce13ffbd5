//! Links on which the client receives: attach, credit and drain, deliveries, outcomes.

use crate::adapter::Adapter;
use crate::config::SHARED_SUBS;
use crate::coordinator::{plain, provisional, transaction_of};
use crate::deliver;
use crate::dynamic;
use crate::links::{End, Held, Link, Wire};
use crate::refusal::with_reason;
use crate::source::{self, Ends, Wanted, settlement, sharing, subscription_name};
use postroad_adapter::activemq::{dead_letter_properties, with_prefixed_topics};
use postroad_amqp::{ApiMisuse, AttachReply, Delivery as Sent, LinkId, SessionId};
use postroad_amqp_codec::Symbol;
use postroad_amqp_codec::error::condition;
use postroad_amqp_codec::performative::{Attach, DeliveryTag, SenderSettleMode};
use postroad_amqp_codec::state::DeliveryState;
use postroad_amqp_codec::terminus::{Source, TargetKind};
use postroad_engine_api::{Command, ConsumerKey, Delivery, LinkNo, Resolved, Settlement, TxnNo};
use postroad_model::ineffective::of_source;
use postroad_model::settings::NamedObjectSettings;
use std::sync::Arc;

/// A link on which the client receives.
#[derive(Debug)]
pub(crate) struct Consumer {
    /// The source that the client is told when it is attached.
    source: Source,
    target: Option<TargetKind>,
    snd_settle_mode: SenderSettleMode,
    /// The outcome of deliveries that the client settles without one.
    default: Settlement,
    pub(crate) ends: Ends,
    /// The name of the durable subscription, if it is one.
    pub(crate) durable: Option<String>,
    /// The extensions that the client asked for on its link and that this broker has.
    offered: Vec<Symbol>,
    drain: Drain,
}

/// A drain under way. The engine's answer is about the credit that it knew, so no other credit is passed on before it:
/// otherwise credit that came meanwhile would be let go, too, and numbers of deliveries would part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Drain {
    No,
    /// The engine has been asked.
    Asked,
    /// The engine has nothing more, but deliveries wait for the session's window.
    Sending,
    /// The engine has been asked, and credit came since; whether it is to be drained too.
    Overtaken {
        limit: u64,
        drain: bool,
    },
}

impl Consumer {
    fn new(wanted: Wanted, attach: &Attach) -> Self {
        Self {
            durable: wanted.spec.durable,
            source: wanted.source,
            target: attach.target.clone(),
            snd_settle_mode: match attach.snd_settle_mode {
                SenderSettleMode::Settled => SenderSettleMode::Settled,
                // Nobody who leaves it open is sent what is settled already.
                SenderSettleMode::Unsettled | SenderSettleMode::Mixed => SenderSettleMode::Unsettled,
            },
            default: wanted.default,
            ends: wanted.ends,
            offered: attach
                .desired_capabilities
                .iter()
                .filter(|wanted| **wanted == SHARED_SUBS)
                .cloned()
                .collect(),
            drain: Drain::No,
        }
    }

    fn reply(&mut self, resolved: Resolved) -> AttachReply {
        let mut source = std::mem::take(&mut self.source);
        let properties = source::resolved_properties(&source.capabilities, &resolved);
        source::resolve(&mut source, resolved);
        AttachReply {
            properties,
            source: Some(source),
            target: self.target.take(),
            snd_settle_mode: self.snd_settle_mode,
            offered_capabilities: std::mem::take(&mut self.offered),
            ..AttachReply::default()
        }
    }
}

/// The meaning of a delivery state, within a transaction or not.
#[derive(Clone, Debug)]
pub(crate) enum Said {
    Outcome(Settlement),
    /// It is no outcome.
    Nothing,
    /// It is one that this broker does not know.
    Unknown,
}

impl Said {
    fn by(state: &DeliveryState) -> Self {
        match plain(Some(state)) {
            None | Some(DeliveryState::Received { .. }) => Self::Nothing,
            Some(DeliveryState::Other(_)) => Self::Unknown,
            Some(state) => Self::Outcome(settlement(&state)),
        }
    }
}

impl Adapter {
    /// The client attaches to receive.
    pub(crate) fn attach_consumer(
        &mut self,
        id: LinkId,
        session: SessionId,
        attach: &Attach,
        commands: &mut Vec<Command>,
    ) {
        if self.attach_management(id, session, attach) {
            return;
        }
        // Some libraries can't leave the source out: one that names nothing asks for nothing else.
        let asks = |source: &&Source| source.address.is_some() || source.dynamic;
        let Some(source) = attach.source.as_ref().filter(asks) else {
            return self.attach_lookup(id, session, attach, commands);
        };
        if self.attach_watcher(id, session, source, commands) {
            return;
        }
        self.check_address(source.address.as_deref(), |from| {
            of_source(from, source::kind_of(&source.capabilities))
        });
        match source::read(attach, source, &self.names) {
            Ok(wanted) => {
                self.check_source(attach, source, &wanted);
                let spec = Box::new(wanted.spec.clone());
                let consumer = End::Consumer(Box::new(Consumer::new(wanted, attach)));
                let keeps_node = dynamic::outlives_detach(source.dynamic, source.expiry_policy);
                let link = self.links.insert(Link { keeps_node, ..Link::new(id, session, consumer) });
                commands.push(Command::OpenConsumer { conn: self.conn, link, spec });
            }
            Err(error) => self.refuse(id, error),
        }
    }

    /// An attach without a source asks for a durable subscription by its name (AM-7).
    fn attach_lookup(
        &mut self,
        id: LinkId,
        session: SessionId,
        attach: &Attach,
        commands: &mut Vec<Command>,
    ) {
        let name = subscription_name(&attach.name).to_owned();
        let global =
            sharing(&attach.name, &attach.desired_capabilities).is_some_and(|sharing| sharing.global);
        let link = self.links.insert(Link::new(id, session, End::Lookup { name: name.clone(), global }));
        commands.push(Command::FindSubscription { conn: self.conn, link, name, global });
    }

    /// The engine has a consumer for a link.
    pub(crate) fn consumer_opened(
        &mut self,
        no: LinkNo,
        key: ConsumerKey,
        resolved: Resolved,
        commands: &mut Vec<Command>,
    ) {
        let Some(link) = self.asked(no) else { return };
        link.held = Held::Consumer(key);
        let End::Consumer(consumer) = &mut link.end else { return };
        let (reply, durable) = (consumer.reply(resolved), consumer.durable.clone());
        // Only now: an attach that is refused leaves its subscription as it was.
        if let Some(name) = durable {
            self.lingering.remove(&name);
        }
        self.answer_attach(no, reply, commands);
    }

    /// The engine knows the subscription that was asked for.
    pub(crate) fn subscription_found(
        &mut self,
        no: LinkNo,
        address: String,
        settings: &NamedObjectSettings,
        commands: &mut Vec<Command>,
    ) {
        let Some(link) = self.asked(no) else { return };
        link.held = Held::Subscription;
        let global = matches!(link.end, End::Lookup { global: true, .. });
        let source = Some(source::of_subscription(address, settings, global));
        self.answer_attach(no, AttachReply { source, ..AttachReply::default() }, commands);
    }

    /// The client gave credit, took some back, or wants it used up (AM-15).
    pub(crate) fn credit(&mut self, id: LinkId, limit: u64, drain: bool, commands: &mut Vec<Command>) {
        let Some(no) = self.links.number(id) else { return };
        let Some(link) = self.links.get_mut(no) else { return };
        if limit > 0 && matches!(link.end, End::Lookup { .. }) {
            return self.warn_of((
                "link-credit",
                "a link without a source receives no messages: to resume the subscription, detach the link without closing it, then \
                 reattach with the topic's address",
            ));
        }
        let Some((consumer, state)) = link.consumer_mut() else {
            if let End::Management(reply) = &mut link.end
                && let Some(reply) = reply.take_if(|_| limit > 0)
            {
                self.send_reply(no, id, reply, commands);
            } else if matches!(link.end, End::Advisories) {
                self.send_advisories(no);
                if drain {
                    // The link may be gone in frames that are not read yet.
                    let _ = self.amqp.drained(id);
                }
            }
            return;
        };
        match state.drain {
            Drain::Asked | Drain::Overtaken { .. } => {
                state.drain = Drain::Overtaken { limit, drain };
                return;
            }
            // The engine has answered, and nothing but this credit would make it answer again.
            Drain::No | Drain::Sending => state.drain = if drain { Drain::Asked } else { Drain::No },
        }
        commands.push(Command::Credit { consumer, limit, drain });
    }

    /// The engine has sent all that it has.
    pub(crate) fn drained(&mut self, no: LinkNo, commands: &mut Vec<Command>) {
        let Some(link) = self.links.get_mut(no) else { return };
        let id = link.id;
        let Some((consumer, state)) = link.consumer_mut() else { return };
        match state.drain {
            Drain::Asked if self.amqp.waiting(id) > 0 => state.drain = Drain::Sending,
            Drain::Asked | Drain::Sending => {
                state.drain = Drain::No;
                let _ = self.amqp.drained(id);
            }
            Drain::Overtaken { limit, drain } => {
                state.drain = if drain { Drain::Asked } else { Drain::No };
                commands.push(Command::Credit { consumer, limit, drain });
            }
            Drain::No => {}
        }
    }

    /// Writes deliveries that waited for the session's window.
    pub(crate) fn sendable(&mut self, id: LinkId, commands: &mut Vec<Command>) {
        let Some(no) = self.links.number(id) else { return };
        let Some((_, consumer)) = self.links.get_mut(no).and_then(Link::consumer_mut) else { return };
        if consumer.drain == Drain::Sending {
            self.drained(no, commands);
        }
    }

    /// A message for a client.
    pub(crate) fn deliver(&mut self, delivery: &Delivery, commands: &mut Vec<Command>) {
        let no = delivery.link;
        let Some(link) = self.links.get_mut(no).filter(|link| link.wire == Wire::Open) else { return };
        let id = link.id;
        let Some((consumer, _)) = link.consumer_mut() else { return };
        self.scratch.clear();
        let is_activemq = self.names.is_activemq();
        // Applications of ActiveMQ and IBM MQ take the count for attempts that they have made themselves (AK-10).
        let counts_failures = is_activemq || self.is_mqi;
        let count = if counts_failures { delivery.failed_attempts } else { delivery.delivery_count };
        let added = if is_activemq { dead_letter_properties(delivery) } else { Vec::new() };
        let prefixed = (is_activemq && !self.is_qpid_jms).then(|| with_prefixed_topics(&delivery.message));
        let prefixed = prefixed.flatten().map(|message| Delivery { message, ..delivery.clone() });
        let delivery = prefixed.as_ref().unwrap_or(delivery);
        let from = deliver::write_front(
            delivery,
            (count, &added),
            &self.config,
            &mut self.latest_section,
            &mut self.scratch,
        );
        let head = Sent {
            tag: DeliveryTag::from_number(delivery.tag),
            settled: delivery.settled,
            ..Sent::default()
        };
        match self.amqp.send_stored(id, &head, &self.scratch, (delivery.message.bytes(), from)) {
            Ok(number) => {
                debug_assert_eq!(number, delivery.tag, "the delivery number must match the engine's tag");
            }
            Err(ApiMisuse::MessageTooLarge) => {
                self.report_too_large(delivery.message.len());
                self.skip_delivery(id, &head);
                // The message must not come back to this consumer: it would be too large again.
                let outcome =
                    Settlement::Modified { failed: false, undeliverable_here: true, annotations: None };
                let (first, last) = (delivery.tag, delivery.tag);
                commands.push(Command::Settle { consumer, first, last, outcome, confirm: false, txn: None });
            }
            // The client has gone in frames that are yet to be looked at.
            Err(ApiMisuse::LinkGone | ApiMisuse::ConnectionGone | ApiMisuse::SessionGone) => {}
            Err(error) => {
                tracing::error!(%error, tag = delivery.tag, "link detached: failed to send a message");
                let text = "inconsistent link credit: reattach the link";
                let error = with_reason(condition::INTERNAL_ERROR, "ILLEGAL_STATE", text);
                self.detach_for(no, error, commands);
            }
        }
    }

    /// A delivery that the peer's limit forbids still has its number, which this gives: it goes out empty, and given up.
    pub(crate) fn skip_delivery(&mut self, id: LinkId, head: &Sent) -> Option<u64> {
        let head = Sent { more: true, settled: false, ..head.clone() };
        let number = self.amqp.send(id, &head, &[]).ok()?;
        let _ = self.amqp.abort(id);
        Some(number)
    }

    /// The client's outcome for a range of deliveries (AK-2).
    pub(crate) fn outcome(
        &mut self,
        id: LinkId,
        (first, last): (u64, u64),
        state: Option<&Arc<DeliveryState>>,
        settled: bool,
        commands: &mut Vec<Command>,
    ) {
        let (txn, link) = (
            transaction_of(state.map(Arc::as_ref)),
            self.links.number(id).and_then(|no| self.links.get_mut(no)),
        );
        let Some((consumer, attached)) = link.and_then(Link::consumer_mut) else {
            return self.spoil_dropped(txn, commands);
        };
        let said = match state {
            Some(state) if **state == DeliveryState::Accepted => Said::Outcome(Settlement::Accepted),
            Some(state) => {
                let known = self.latest_state.take().filter(|known| Arc::ptr_eq(&known.0, state));
                let known = known.unwrap_or_else(|| Box::new((Arc::clone(state), Said::by(state))));
                self.latest_state.insert(known).1.clone()
            }
            None => Said::Nothing,
        };
        let outcome = match said {
            Said::Outcome(Settlement::Modified { undeliverable_here: true, .. })
                if self.names.is_activemq() =>
            {
                Settlement::Rejected { reason: Some("the consumer reported undeliverable-here".to_owned()) }
            }
            Said::Outcome(outcome) => outcome,
            Said::Nothing if !settled => return,
            // Settled without an outcome: the source's default (part 3, section 3.5.3).
            Said::Nothing | Said::Unknown => attached.default.clone(),
        };
        commands.push(Command::Settle { consumer, first, last, outcome, confirm: !settled, txn });
    }

    /// Outcomes are durable: now the deliveries are settled here, too.
    pub(crate) fn settled(
        &mut self,
        no: LinkNo,
        (first, last): (u64, u64),
        outcome: &Settlement,
        txn: Option<TxnNo>,
    ) {
        let Some(link) = self.links.get_mut(no) else { return };
        let id = link.id;
        if link.consumer_mut().is_some() {
            let state = source::state(outcome);
            let state = txn.map_or_else(|| state.clone(), |txn| provisional(txn, state.clone()));
            let _ = self.amqp.settle_outgoing(id, first, last, Some(state));
        }
    }
}
