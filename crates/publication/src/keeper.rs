//! A keeper addresses an origin's publications, and keeps each one until its receiver confirms it.
//!
//! It vouches only for numbers that it has seen. Its state grows with the holes, and not with the kept publications.

use crate::{Number, Report, Time, Transfer};
use postroad_store::ranges::RangeSet;
use std::collections::BTreeMap;

/// A receiver, with the time of its latest subscription that the keeper knows.
pub type Addressee<R> = (R, Time);

/// The origin's statement about consecutive numbers. The first offer of a number follows that of the one before.
#[derive(Clone, Debug)]
pub struct Offer<R> {
    /// The first number.
    pub first: Number,
    /// The last one.
    pub last: Number,
    /// The latest time in their audiences, if a leaf has accepted them. Any other origin knows its receivers itself.
    pub audience: Option<Time>,
    /// The publications.
    pub content: Content<R>,
}

/// The publications of an [`Offer`], with the receivers that the keeper's rosters give.
#[derive(Clone, Debug)]
pub enum Content<R> {
    /// The last number is a publication for these receivers. Nobody is owed the others.
    Publication(Vec<Addressee<R>>),
    /// Nobody is owed them.
    Nothing,
    /// They are evicted, or the link excludes their topics. These receivers may be owed some.
    Missing(Vec<R>),
}

/// An event at a keeper. `R` names a receiver.
#[derive(Clone, Debug)]
pub enum Input<R> {
    /// The origin offers new numbers, or those of a hole.
    Offered(Offer<R>),
    /// The origin has released all up to this number.
    Released(Number),
    /// The keeper has learned of a receiver's subscription that began at this time.
    Subscribed(R, Time),
    /// A receiver has confirmed all up to this number.
    Confirmed(R, Number),
    /// A receiver is retired.
    Retired(R),
}

/// A keeper's reaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<R> {
    /// Keep the offered publication for this receiver, and send it with this transfer.
    Keep(R, Transfer),
    /// Remove the publications that are kept for this receiver, up to this number.
    Release(R, Number),
}

/// The numbers that one receiver has yet to confirm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Unconfirmed {
    /// The kept publications lie between these numbers, inclusive.
    kept: Option<(Number, Number)>,
    holes: RangeSet,
}

impl Unconfirmed {
    fn first_hole(&self) -> Option<Number> {
        self.holes.iter().next().map(|(first, _)| first)
    }

    /// The predecessor of a number, or a higher one: that costs only a round trip.
    fn previous(&self, number: Number) -> Number {
        let kept = self.kept.filter(|(first, _)| *first < number).map(|(_, last)| last.min(number - 1));
        kept.max(self.holes.last_below(number)).unwrap_or(0)
    }

    fn is_empty(&self) -> bool {
        self.kept.is_none() && self.holes.is_empty()
    }
}

/// The state of a keeper for one origin.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Keeper<R> {
    /// The highest number that was offered.
    position: Number,
    released: Number,
    /// The first number of each audience time, as far as it may be unreleased.
    audiences: BTreeMap<Time, Number>,
    /// Only the receivers that have something to confirm.
    receivers: BTreeMap<R, Unconfirmed>,
}

impl<R> Default for Keeper<R> {
    fn default() -> Self {
        Self { position: 0, released: 0, audiences: BTreeMap::new(), receivers: BTreeMap::new() }
    }
}

impl<R: Ord + Copy> Keeper<R> {
    /// Takes an input.
    pub fn step(&mut self, input: Input<R>) -> Vec<Action<R>> {
        match input {
            Input::Offered(offer) => return self.take(offer),
            Input::Released(last) => self.note_released(last),
            Input::Subscribed(receiver, time) => self.reopen(receiver, time),
            Input::Confirmed(receiver, last) => return self.confirm(receiver, last),
            Input::Retired(receiver) => return self.confirm(receiver, Number::MAX),
        }
        Vec::new()
    }

    fn take(&mut self, Offer { first, last, audience, content }: Offer<R>) -> Vec<Action<R>> {
        let new = self.position + 1;
        // The origin has not heard yet that this keeper was restored from a backup.
        if first > new || first > last {
            return Vec::new();
        }
        if let Some(time) = audience.filter(|time| last >= new && *time > self.latest_audience()) {
            self.audiences.insert(time, new);
        }
        self.position = self.position.max(last);
        let mut owed = match content {
            Content::Publication(owed) => owed,
            Content::Nothing => Vec::new(),
            Content::Missing(receivers) => {
                for receiver in receivers.into_iter().filter(|_| last >= new) {
                    self.receivers.entry(receiver).or_default().holes.insert(new, last);
                }
                return Vec::new();
            }
        };
        if first < new {
            let lacks = |receiver| self.receivers.get(&receiver).is_some_and(|it| it.holes.contains(last));
            owed.retain(|(receiver, _)| last >= new || lacks(*receiver));
            self.receivers.values_mut().for_each(|it| it.holes.remove(first, last));
            self.receivers.retain(|_, it| !it.is_empty());
        }
        owed.into_iter().map(|addressee| self.keep(addressee, last)).collect()
    }

    fn keep(&mut self, (receiver, roster): Addressee<R>, number: Number) -> Action<R> {
        let audience = self.latest_audience();
        let unconfirmed = self.receivers.entry(receiver).or_default();
        let previous = unconfirmed.previous(number);
        let (first, last) = unconfirmed.kept.unwrap_or((number, number));
        unconfirmed.kept = Some((first.min(number), last.max(number)));
        Action::Keep(receiver, Transfer { number, previous, has_body: true, roster, audience })
    }

    fn latest_audience(&self) -> Time {
        self.audiences.last_key_value().map_or(Time::default(), |(time, _)| *time)
    }

    fn note_released(&mut self, last: Number) {
        self.released = self.released.max(last);
        self.position = self.position.max(last);
        while self.audiences.values().nth(1).is_some_and(|second| *second <= last + 1) {
            self.audiences.pop_first();
        }
        self.receivers.values_mut().for_each(|it| it.holes.trim_below(last + 1));
        self.receivers.retain(|_, it| !it.is_empty());
    }

    /// Makes holes of the numbers that a subscription may be owed although the keeper did not know it then.
    fn reopen(&mut self, receiver: R, subscribed: Time) {
        let first =
            self.audiences.range(subscribed..).next().map(|(_, first)| (self.released + 1).max(*first));
        if let Some(first) = first.filter(|first| *first <= self.position) {
            self.receivers.entry(receiver).or_default().holes.insert(first, self.position);
        }
    }

    fn confirm(&mut self, receiver: R, confirmed: Number) -> Vec<Action<R>> {
        let Some(unconfirmed) = self.receivers.get_mut(&receiver) else { return Vec::new() };
        let (kept, next) = (unconfirmed.kept, confirmed.saturating_add(1));
        unconfirmed.kept =
            kept.filter(|(_, last)| *last > confirmed).map(|(first, last)| (first.max(next), last));
        unconfirmed.holes.trim_below(next);
        if unconfirmed.is_empty() {
            self.receivers.remove(&receiver);
        }
        Vec::from_iter(
            kept.filter(|(first, _)| *first <= confirmed).map(|_| Action::Release(receiver, confirmed)),
        )
    }

    /// The highest number that the origin has offered. It goes on behind that.
    #[must_use]
    pub const fn position(&self) -> Number {
        self.position
    }

    /// The numbers that the keeper asks the origin for again.
    #[must_use]
    pub fn holes(&self) -> RangeSet {
        let mut all = RangeSet::new();
        self.receivers
            .values()
            .flat_map(|it| it.holes.iter())
            .for_each(|(first, last)| all.insert(first, last));
        all
    }

    /// The receivers whose confirmation the keeper asks for.
    pub fn awaited(&self) -> impl Iterator<Item = R> {
        self.receivers.keys().copied()
    }

    /// The progress, for the origin.
    #[must_use]
    pub fn report(&self) -> Report {
        let before = |first: Option<Number>| first.map_or(self.position, |first| first - 1);
        let stored = before(self.receivers.values().filter_map(Unconfirmed::first_hole).min());
        let kept = self.receivers.values().filter_map(|it| it.kept).map(|(first, _)| first).min();
        Report { stored, delivered: stored.min(before(kept)) }
    }

    /// The transfers that move a receiver on from its confirmed number to `last`, except through holes. `kept` has the numbers of all
    /// publications that are kept for it in between, in ascending order.
    #[must_use]
    pub fn resend(
        &self,
        (receiver, roster): Addressee<R>,
        confirmed: Number,
        kept: &[Number],
        last: Number,
    ) -> Vec<Transfer> {
        let (none, last) = (RangeSet::new(), last.min(self.position));
        let holes = self.receivers.get(&receiver).map_or(&none, |it| &it.holes);
        let before_holes = holes.iter().map(|(first, _)| first - 1);
        let mut ends: BTreeMap<Number, bool> =
            before_holes.chain([last]).filter(|it| !holes.contains(*it)).map(|it| (it, false)).collect();
        ends.extend(kept.iter().map(|number| (*number, true)));
        ends.retain(|number, _| confirmed < *number && *number <= last);
        let (audience, mut before) = (self.latest_audience(), confirmed);
        let transfer = |(number, has_body)| {
            let previous = std::mem::replace(&mut before, number).max(holes.last_below(number).unwrap_or(0));
            Transfer { number, previous, has_body, roster, audience }
        };
        ends.into_iter().map(transfer).collect()
    }
}
