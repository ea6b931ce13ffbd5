//! The receiving link of an object handle. It has credit for one message, and only during a get (MQI-6).
//!
//! A link's selector is fixed, so a get with another match replaces the link. The new one attaches before the old one leaves: the
//! queue never looks unused, which would trigger it, end exclusive input, or delete it if it is temporary.

use crate::log;
use crate::reason::{Failure, Result, Warning, fail};
use libmqm_sys as mq;
use postroad_client::codec::performative::{ReceiverSettleMode, SenderSettleMode};
use postroad_client::codec::state::{DeliveryState, Outcome};
use postroad_client::codec::{Fields, Symbol, Value};
use postroad_client::{Client, Credit, Delivery, NodeKind, Receiver, ReceiverOptions, Transaction};
use std::time::Duration;
use tokio::time::Instant;

/// The place of a message in its queue: its priority and its event id.
pub(crate) type Position = (u8, u64);
/// The place before all messages.
pub(crate) const START: Position = (u8::MAX, 0);
/// The longest time between two looks of a browser that waits. The broker does not wake browsers.
pub(crate) const POLL: Duration = Duration::from_millis(100);

/// The messages that a link gets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    /// A selector besides that of the handle.
    pub(crate) selector: Option<String>,
    /// For a browser: the message behind which it goes on.
    pub(crate) after: Option<Position>,
}

/// How long a get waits.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Wait {
    No,
    Until(Instant),
    Unlimited,
}

impl Wait {
    /// Ends when the time is over.
    pub(crate) async fn over(self) {
        match self {
            Self::No => {}
            Self::Until(deadline) => tokio::time::sleep_until(deadline).await,
            Self::Unlimited => std::future::pending().await,
        }
    }

    fn is_over(self) -> bool {
        match self {
            Self::No => true,
            Self::Until(deadline) => deadline <= Instant::now(),
            Self::Unlimited => false,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) address: String,
    options: ReceiverOptions,
    link: Option<Receiver>,
    /// The messages that `link` gets.
    pub(crate) wanted: Wanted,
    /// The link is to be replaced before the next get.
    is_stale: bool,
    /// A message that arrived for a callback, which is about to be called with it.
    arrived: Option<Delivery>,
}

impl Reader {
    /// A reader of a queue. `sole` is the value of the link property for exclusive input (AM-19), and `None` for a browser.
    pub(crate) fn of_queue(address: &str, selector: Option<String>, sole: Option<&str>) -> Self {
        let mut properties = Fields::new();
        sole.into_iter().for_each(|sole| properties.insert("postroad:sole-consumer", sole));
        let options = ReceiverOptions {
            kind: Some(NodeKind::Queue),
            selector,
            copy: sole.is_none(),
            settle_mode: if sole.is_none() { SenderSettleMode::Settled } else { SenderSettleMode::Unsettled },
            capabilities: ["postroad:resolve", "postroad:fail-if-paused"].map(Symbol::from_static).into(),
            properties: Some(properties),
            ..ReceiverOptions::default()
        };
        Self::new(address, options)
    }

    pub(crate) fn new(address: &str, options: ReceiverOptions) -> Self {
        let options = ReceiverOptions {
            credit: Credit::Manual,
            receiver_settle_mode: ReceiverSettleMode::Second,
            ..options
        };
        let wanted = Wanted { selector: None, after: options.copy.then_some(START) };
        Self { address: address.to_owned(), options, link: None, wanted, is_stale: false, arrived: None }
    }

    /// Whether it reads a subscription, whose selector can't change.
    pub(crate) fn is_subscription(&self) -> bool {
        self.options.kind == Some(NodeKind::Topic)
    }

    /// Makes sure that there is a link for these messages, and returns the address that it has resolved to.
    pub(crate) async fn attach(&mut self, client: &Client, wanted: Wanted) -> Result<&str> {
        if self.link.is_none() || self.wanted != wanted || (self.is_stale && self.arrived.is_none()) {
            let mut options = self.options.clone();
            options.selector = match (options.selector, &wanted.selector) {
                (Some(own), Some(further)) => Some(format!("{further} AND ({own})")),
                (own, further) => own.or_else(|| further.clone()),
            };
            if let Some((priority, id)) = wanted.after {
                let cursor = Value::List(vec![Value::Ubyte(priority), Value::Ulong(id)]);
                options.properties.get_or_insert_default().insert("postroad:browse-after", cursor);
            }
            if let Some(name) = &mut options.durable {
                name.push_str(&crate::connection::next_handle().to_string());
            }
            let link = Box::pin(client.receiver(&self.address, options)).await?;
            if let Some(created) = link.address().filter(|address| address.starts_with("$tmp.")) {
                // The first link to a template has created a queue, which the later ones must read.
                created.clone_into(&mut self.address);
            }
            (self.link, self.wanted, self.is_stale, self.arrived) = (Some(link), wanted, false, None);
        }
        Ok(self.link.as_ref().and_then(Receiver::address).unwrap_or(&self.address))
    }

    /// The attach property with the queue's attributes.
    pub(crate) fn attributes(&self) -> Option<&Value> {
        self.link.as_ref()?.property(postroad_model::settings::MqiSettings::PROPERTY)
    }

    /// Replaces the link with one for exclusive input.
    pub(crate) async fn make_exclusive(&mut self, client: &Client) -> Result<()> {
        self.options.properties = Self::of_queue("", None, Some("always")).options.properties;
        self.is_stale = true;
        self.attach(client, self.wanted.clone()).await.map(drop)
    }

    /// Replaces the link before the next get. The broker delays a message that one link has returned ten times (AK-2), and gives
    /// all messages of a group to the link that had its first (QU-11). IBM MQ does neither.
    pub(crate) fn note_return(&mut self) {
        // A non-durable subscription would end with its link.
        self.is_stale = !self.is_subscription() || self.options.durable.is_some();
    }

    /// Replaces a stale or lost link now. If that fails, the next get tries again and reports why.
    pub(crate) async fn renew(&mut self, client: &Client) {
        if let Err(failure) = self.attach(client, self.wanted.clone()).await {
            log::report("MQGET", &failure);
        }
    }

    /// Takes the link, so that the next get attaches again.
    pub(crate) fn detach(&mut self) -> Option<Receiver> {
        self.arrived = None;
        self.link.take()
    }

    fn link(&self) -> Result<&Receiver> {
        self.link.as_ref().ok_or_else(|| {
            fail(mq::MQRC_OBJECT_CHANGED, "the broker closed the AMQP link for this object handle")
        })
    }

    /// A link that has failed is attached again by the next get.
    fn checked<T>(&mut self, result: std::result::Result<T, postroad_client::Error>) -> Result<T> {
        result.map_err(|error| {
            self.detach();
            Failure::from(error)
        })
    }

    /// The next message of the link, or `None` at the end of the wait. The link has no credit afterwards.
    pub(crate) async fn next(&mut self, wait: Wait) -> Result<Option<Delivery>> {
        if let Some(arrived) = self.arrived.take() {
            return Ok(Some(arrived));
        }
        if !self.options.copy && !wait.is_over() {
            self.offer_credit()?;
            tokio::select! {
                biased;
                arrived = self.arrival() => return arrived.map(|()| self.arrived.take()),
                () = wait.over() => return self.drain(0).await,
            }
        }
        let mut pause = POLL / 16;
        loop {
            let next = self.drain(1).await?;
            if next.is_some() || wait.is_over() {
                return Ok(next);
            }
            // The look at the end of the wait is the last one.
            drop(tokio::time::timeout(pause, wait.over()).await);
            pause = POLL.min(pause * 2);
        }
    }

    /// Gives credit for one message. [`Self::arrival`] or [`Self::withdraw_credit`] must follow.
    pub(crate) fn offer_credit(&mut self) -> Result<()> {
        let granted = self.link()?.grant(1);
        self.checked(granted)
    }

    /// Waits for the message that there is credit for, and keeps it for [`Self::next`].
    pub(crate) async fn arrival(&mut self) -> Result<()> {
        while self.arrived.is_none() {
            let next = self.link()?.recv().await;
            self.arrived = self.checked(next)?;
        }
        Ok(())
    }

    /// Takes the credit back, and returns to its queue a message that has used it.
    pub(crate) async fn withdraw_credit(&mut self, client: &Client) -> Result<()> {
        if let Some(delivery) = self.drain(0).await? {
            self.give_back(&delivery)?;
            self.renew(client).await;
        }
        Ok(())
    }

    async fn drain(&mut self, credit: u32) -> Result<Option<Delivery>> {
        let link = self.link()?;
        let drained = async {
            link.drain(credit)?;
            let mut found = None;
            while let Some(delivery) = link.recv().await? {
                found = Some(delivery);
            }
            Ok(found)
        };
        let drained = drained.await;
        self.checked(drained)
    }

    /// Returns a message to its place, without a failed attempt. `released` would count as one with `count_released`.
    pub(crate) fn give_back(&mut self, delivery: &Delivery) -> Result<()> {
        self.note_return();
        self.settle(
            delivery,
            DeliveryState::Modified {
                delivery_failed: false,
                undeliverable_here: false,
                message_annotations: None,
            },
        )
    }

    fn settle(&mut self, delivery: &Delivery, state: DeliveryState) -> Result<()> {
        let settled = self.link()?.settle_unconfirmed(delivery.number..=delivery.number, state);
        self.checked(settled)
    }

    /// Removes a message from its queue, now or with a transaction. For a persistent one this waits until the removal is durable.
    pub(crate) async fn remove(
        &mut self,
        delivery: &Delivery,
        transaction: Option<&Transaction>,
        is_persistent: bool,
    ) -> Result<Warning> {
        if transaction.is_some() || !is_persistent {
            let state = transaction.map_or(DeliveryState::Accepted, |it| it.state(Some(Outcome::Accepted)));
            return self.settle(delivery, state).map(|()| None);
        }
        let accepted = self.link()?.accept(delivery.number..=delivery.number);
        self.checked(accepted)?;
        // The broker may have removed the message, so the application must get it. If not, it comes again with a backout count.
        if self.link()?.settled().await.is_err() {
            self.detach();
            log::notice(
                "MQGET returned warning 2549: the removal of a message was not confirmed, so it may be redelivered",
            );
            return Ok(Some(mq::MQRC_CALL_INTERRUPTED));
        }
        Ok(None)
    }
}
