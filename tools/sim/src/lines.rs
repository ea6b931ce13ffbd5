//! The lines of a world: connections that come and go, bytes in both directions, and what clients see at their ends.

use crate::broker::Input;
use crate::check::groups::{Consumer, Delivered};
use crate::check::{Violation, atom, delivery, schedule};
use crate::client::{Client, Held, Place, Saw};
use crate::line::Line;
use crate::messages::Received;
use crate::transaction::Transaction;
use crate::world::{Seat, World};
use postroad_amqp::LinkId;
use postroad_model::settings::ObjectType;

impl World {
    /// Connects a client.
    pub fn connect(&mut self, seat: usize) {
        let first_id = if self.random.one_in(2) { 0 } else { u32::MAX - 20 };
        let connection = self.seats.iter().map(|seat| seat.connection).max().unwrap_or(0) + 1;
        let Some(place) = self.seats.get_mut(seat).filter(|seat| seat.live.is_none()) else { return };
        let conn = self.conns.take();
        if let Some(broker) = &mut self.broker {
            broker.push(Input::Register(conn));
        }
        let client = Client::new(&place.id, self.now.mono, first_id);
        place.connection = connection;
        place.live = Some((client, Line::new(conn, &self.adapter, self.now.mono)));
        self.note(|| format!("client-{seat} connects as {}", conn.0));
    }

    /// Moves bytes of one connection in both directions; says whether anything moved.
    ///
    /// # Errors
    /// A broken promise.
    pub fn carry(&mut self, seat: usize) -> Result<bool, Violation> {
        let mut commands = Vec::new();
        let mono = self.now.mono;
        let Some((client, line)) = self.seats.get_mut(seat).and_then(|s| s.live.as_mut()) else {
            return Ok(false);
        };
        let mut moved = line.client_side(mono, &mut self.random, &mut client.amqp);
        moved |= line.broker_side(mono, &mut self.random, &mut commands);
        let over = line.end.is_over();
        moved |= !commands.is_empty();
        if let Some(broker) = self.broker.as_mut().filter(|_| !commands.is_empty()) {
            broker.push(Input::Commands(commands));
        }
        let gone = self.listen(seat)?;
        if over || gone {
            self.lose(seat);
        }
        Ok(moved)
    }

    /// The address of one of the temporary queues that there are.
    pub fn temporary_queue(&mut self) -> Option<String> {
        let live = self.seats.iter().filter_map(|seat| seat.live.as_ref());
        let made: Vec<String> =
            live.flat_map(|(client, _)| client.receivers.iter().filter_map(|r| r.made.clone())).collect();
        self.random.pick(&made).cloned()
    }

    /// A connection is gone: the broker learns it, the client has what it has.
    pub fn lose(&mut self, seat: usize) {
        let Some((client, mut line)) = self.seats.get_mut(seat).and_then(|s| s.live.take()) else { return };
        self.note(|| format!("client-{seat} is cut off"));
        if let Some(broker) = &mut self.broker {
            let mut commands = Vec::new();
            line.end.lost(&mut commands);
            broker.push(Input::Commands(commands));
            broker.push(Input::Unregister(line.end.conn));
        }
        self.conns.give_back(line.end.conn);
        if let Some(open) = &client.txns.open {
            self.shadow.enlisted.end(open);
        }
        self.lost(client);
    }

    /// What the links of a client held comes back without a word of it.
    fn lost(&mut self, client: Client) {
        for (place, held, orderly) in client.end() {
            self.returned(&place, &held, orderly);
            *self.shadow.lost.entry(place).or_default() += 1;
        }
    }

    pub(crate) fn lose_all(&mut self) {
        self.shadow.enlisted.clear();
        for seat in 0..self.seats.len() {
            let Some((client, _)) = self.seats.get_mut(seat).and_then(|s| s.live.take()) else { continue };
            self.lost(client);
        }
    }

    /// Deliveries go back without an outcome. After a detach they are released, if the broker got that far. After the end of
    /// their connection they are flagged, whether or not it was orderly.
    pub fn returned(&mut self, place: &Place, held: &[Held], orderly: bool) {
        for held in held {
            if let Some(item) = delivery::item(place, held)
                && let Some(seen) = self.shadow.seen.get_mut(place).and_then(|seen| seen.get_mut(&item))
            {
                seen.returned = true;
                seen.excused |= orderly;
            }
        }
    }

    // ---- what clients see ----

    /// Takes in what a client learned; says whether its connection is over.
    fn listen(&mut self, seat: usize) -> Result<bool, Violation> {
        let mut over = false;
        let first = self.messages.len();
        let live = self.seats.get_mut(seat).and_then(|seat| seat.live.as_mut());
        for receiver in live.into_iter().flat_map(|(client, _)| &mut client.receivers) {
            if receiver.attached {
                receiver.since.get_or_insert(first);
            }
        }
        while let Some(saw) =
            self.seats.get_mut(seat).and_then(|s| s.live.as_mut()).and_then(|(c, _)| c.poll())
        {
            match saw {
                Saw::Confirmed { number, store } => self.confirmed(number, &store)?,
                Saw::Refused { number } => {
                    self.mix(number);
                    self.note(|| format!("message {number} is refused"));
                }
                Saw::Delivered { link, delivery, payload, settled } => {
                    self.delivered(seat, link, delivery, &payload, settled)?;
                }
                Saw::AckConfirmed { place, held, accepted } => self.ack_confirmed(&place, &held, accepted)?,
                Saw::LinkGone { place, held, orderly } => {
                    if let Some(place) = place {
                        self.returned(&place, &held, orderly);
                    }
                }
                Saw::Ended { transaction, committed } => self.ended(&transaction, committed)?,
                Saw::Over => over = true,
            }
        }
        Ok(over)
    }

    /// A client is told that its transaction has ended.
    fn ended(&mut self, transaction: &Transaction, committed: bool) -> Result<(), Violation> {
        self.mix(transaction.number << 1 | u64::from(committed));
        self.note(|| format!("transaction {} has ended (committed: {committed})", transaction.number));
        atom::check_answer(transaction, committed)?;
        if committed {
            for (number, store) in &transaction.puts {
                self.confirmed(*number, store)?;
            }
            for (_, place, held) in &transaction.takes {
                self.ack_confirmed(place, held, true)?;
            }
        }
        Ok(())
    }

    fn confirmed(&mut self, number: u64, store: &str) -> Result<(), Violation> {
        self.mix(number.wrapping_mul(3));
        self.note(|| format!("message {number} is confirmed by {store}"));
        let durable = self.durable();
        let counted = delivery::check_confirmed(&self.ledger, &self.messages, number, store, durable)?;
        self.tally.confirmed += u64::from(counted);
        Ok(())
    }

    fn delivered(
        &mut self,
        seat: usize,
        link: LinkId,
        number: u64,
        payload: &[u8],
        settled: bool,
    ) -> Result<(), Violation> {
        let received = self.messages.read(payload).map_err(|text| Violation::new("content", text))?;
        let resent = self.messages.get(received.number).is_some_and(|sent| sent.resent);
        delivery::check_note(&self.shadow, &received)?;
        let durable = self.durable();
        self.mix(received.number << 8 | u64::from(received.delivery_count));
        let found = self.seats.get_mut(seat).and_then(|s| s.live.as_mut());
        let leaving = found.as_ref().is_some_and(|(client, _)| client.is_leaving(link));
        let Some(receiver) = found.and_then(|(client, _)| client.receiver(link)) else { return Ok(()) };
        let place = receiver.wanted.place.clone();
        let since = receiver.since.filter(|_| receiver.wanted.no_local);
        if since.is_some_and(|since| since <= received.number)
            && let Some(sent) = self.messages.get(received.number)
        {
            delivery::check_no_local(&place, seat, received.number, sent)?;
        }
        if let Place::Queue(name) | Place::Volatile(name) | Place::Object(name, ..) = &place
            && !delivery::may_repeat(name)
        {
            let delay = self.messages.get(received.number).and_then(|sent| sent.delay);
            schedule::check_delivered(delay, received.number, self.latest.wall)?;
        }
        let held = Held { number: received.number, event: received.event };
        if !settled {
            receiver.held.insert(number, held);
        }
        // What came back follows its own order.
        let fresh = matches!(place, Place::Object(..))
            && received
                .event
                .is_some_and(|event| self.shadow.met.entry(place.clone()).or_default().insert(event));
        if !resent {
            self.shadow.enlisted.check_delivered(&place, received.number)?;
        }
        let is_ordered = match &place {
            // Of those that others returned some are new to this consumer.
            Place::Object(channel, owner, name) => {
                let object = self.ledger.object(channel, owner.as_deref(), name);
                // An event that waited for a full expiry queue comes late if its channel gives it more time.
                let event = self.ledger.named(channel).zip(received.event);
                let may_be_late = object
                    .is_some_and(|it| it.had_expiry_queue || it.settings.expiry_queue.is_some())
                    && event.is_some_and(|(store, id)| match store.events.get(&id) {
                        Some(event) => self.shadow.has_expired(store, event, self.latest.wall),
                        // The ledger lacks events that are only in memory, and those evicted while under way.
                        None => store.was_ttl_raised,
                    });
                object.is_some_and(|object| object.settings.object_type == ObjectType::Exclusive)
                    && !may_be_late
            }
            _ => true,
        };
        if let (true, Some(event)) = (fresh && is_ordered, received.event) {
            if event <= receiver.highest {
                let text = format!("event {event} of {place:?} came behind event {}", receiver.highest);
                return Err(Violation::new("order of one consumer", text));
            }
            receiver.highest = event;
        }
        self.note(|| {
            format!(
                "client-{seat} gets message {} of {place:?} (event {:?}, count {})",
                received.number, received.event, received.delivery_count
            )
        });
        delivery::check_delivered(&mut self.shadow, &self.ledger, &place, &received, resent, durable)?;
        if leaving {
            self.returned(&place, &[held], true);
        }
        self.check_group(seat, link, &received)
    }

    /// Checks a delivery from a queue or a shared object against the earlier ones of its group.
    fn check_group(&mut self, seat: usize, link: LinkId, received: &Received) -> Result<(), Violation> {
        let consumers = |seat: usize| {
            let Seat { connection, live, .. } = &self.seats[seat];
            let client = live.iter().map(|(client, _)| client).filter(|client| client.is_ready());
            let receivers = client.flat_map(|client| &client.receivers);
            receivers
                .map(|receiver| (Consumer { connection: *connection, serial: receiver.serial }, receiver))
        };
        let Some((consumer, receiver)) = consumers(seat).find(|(_, receiver)| receiver.link == link) else {
            return Ok(());
        };
        let place = &receiver.wanted.place;
        let queue = match place {
            Place::Queue(name) if !delivery::may_repeat(name) => self.ledger.named(name),
            Place::Object(channel, None, name) => self.ledger.shared_queue(channel, name),
            _ => None,
        };
        // On a full disk the broker may end a link before its client learns of that.
        let queue = queue.filter(|_| !self.shadow.enlisted.is_off());
        let Some((queue, sent)) = queue.zip(self.messages.get(received.number)) else { return Ok(()) };
        let is_first_attempt = received.delivery_count == 0;
        let delivered = Delivered { place, queue, consumer, number: received.number, sent, is_first_attempt };
        let is_attached = |owner| (0..self.seats.len()).flat_map(consumers).any(|(other, _)| other == owner);
        self.shadow.groups.check(delivered, is_attached)
    }

    fn ack_confirmed(&mut self, place: &Place, held: &Held, accepted: bool) -> Result<(), Violation> {
        let durable = self.durable();
        let item = delivery::item(place, held).filter(|_| accepted);
        let resent = self.messages.get(held.number).is_some_and(|sent| sent.resent);
        let Some(item) = item.filter(|_| !resent) else { return Ok(()) };
        self.note(|| format!("the acknowledgement of message {} of {place:?} is confirmed", held.number));
        let on_disk = self.messages.get(held.number).is_some_and(|sent| sent.durable);
        if on_disk {
            delivery::check_ack_confirmed(&self.ledger, place, held, durable)?;
        }
        self.shadow.confirmed.entry(place.clone()).or_default().insert(item);
        Ok(())
    }
}
