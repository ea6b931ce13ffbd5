//! A leaf, its old and its new hub, a second origin and one receiver, which has a wildcard subscriber and a channel.
//!
//! All state is durable, so a crash is a pause. Each transfer arrives at once or is lost, and one at a time may be delayed without limit.

use super::script::{self, Claim, Topic, Word};
use crate::carrier::{self, Carrier};
use crate::inbox::{self, Inbox};
use crate::keeper::{self, Content, Keeper, Offer};
use crate::outbox::{self, Availability, Outbox};
use crate::{Audience, Interval, Number, Report, Time, Transfer};
use std::collections::{BTreeSet, VecDeque};

const OLD_HUB: usize = 0;
const NEW_HUB: usize = 1;
/// The leaf as its own keeper, once it has changed its role.
const LEAF: usize = 2;
/// The second origin.
const ROUTER: usize = 3;
const WILDCARD: usize = 0;
const CHANNEL: usize = 1;

/// Faults and changes that happen once in a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Fault {
    /// The leaf gets a second hub, which knows nothing.
    NewHub,
    /// The old hub loses its disk.
    HubLost,
    /// It returns to a backup without the leaf's publications.
    HubRestored,
    /// The leaf evicts all that it may.
    Eviction,
    /// The leaf becomes its own keeper.
    NewRole,
    /// The receiver returns to a backup without any publication.
    ReceiverRestored,
}

/// Mistakes in the use of the machines. Each one removes a rule of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bug {
    NoPredecessor,
    EvictedIsNothing,
    StoredIsDelivered,
    FilteredIsNothing,
    StaleRosterTrusted,
    NoRereading,
    OneReportSuffices,
    OldReportCounts,
    CurrentModeDecides,
    JoinOvertakesAtChannel,
    JoinOvertakesAtFilters,
    BacklogNotNumbered,
}

pub(super) struct Rules {
    words: Vec<Word>,
    claims: Vec<[Claim; 2]>,
    faults: &'static [Fault],
    bug: Option<Bug>,
}

impl Rules {
    pub(super) fn new(script: &str, faults: &'static [Fault], bug: Option<Bug>) -> Self {
        let words = script::parse(script);
        Self { claims: script::claims(&words), words, faults, bug }
    }

    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn is_of_same_origin(&self, one: usize, other: usize) -> bool {
        matches!((self.words[one], self.words[other]), (Word::Publish(_, a), Word::Publish(_, b)) if a == b)
    }
}

/// The fate of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Arrives,
    Delayed,
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The script's next word.
    Word,
    /// A keeper asks its origin for a number.
    Read(usize, Number, Fate),
    /// A keeper learns the receiver's roster.
    Learn(usize),
    /// The receiver confirms to all keepers, and they report to the leaf.
    Report,
    /// The new hub's report arrives. It may be late if the old hub is lost meanwhile.
    ReportArrives,
    /// The receiver confirms to a keeper, which resends one transfer.
    Resend(usize, Transfer, Fate),
    /// The delayed transfer arrives, or is lost.
    EndDelay(Fate),
    /// The join hands its first event to the receiver.
    Join,
    /// The leaf ceases to count the lost hub.
    Retire,
    Fault(Fault),
}

impl Step {
    pub(super) const fn is_fault(self) -> bool {
        match self {
            Self::Read(.., fate) | Self::EndDelay(fate) => matches!(fate, Fate::Lost),
            Self::Fault(fault) => !matches!(fault, Fault::NewHub),
            _ => false,
        }
    }
}

/// A numbered publication.
#[derive(Clone, Copy, Debug, Hash)]
struct Entry {
    /// The place of its word in the script.
    event: usize,
    topic: Topic,
    audience: Audience,
    /// The number that its joined copy awaits at the channel.
    after: Number,
    /// It is from a join's backlog, and only for the channel.
    is_renumbered: bool,
}

#[derive(Clone, Debug, Default, Hash)]
struct Site {
    keeper: Keeper<()>,
    kept: BTreeSet<Number>,
    /// The time of the receiver's latest change that it knows.
    roster: Time,
}

/// A message at the receiver: a publication, or a joined event on its way into the channel or on to the filters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Publication(Number),
    ForChannel(Number),
    ForFilters(Number),
}

#[derive(Clone, Debug, Default, Hash)]
struct Receiver {
    inboxes: [Inbox<Message>; 2],
    /// The events of the wildcard subscriber and of the channel, in order.
    got: [Vec<usize>; 2],
}

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct World {
    word: usize,
    /// The publications of the leaf and of the second origin.
    logs: [Vec<Entry>; 2],
    known: Time,
    outbox: Outbox<usize>,
    carrier: Carrier<()>,
    has_filtered_join: bool,
    /// The numbers whose events the join has yet to hand over.
    join: VecDeque<Number>,
    sites: [Site; 4],
    report: Option<(u64, Report)>,
    delayed: Option<(usize, Transfer)>,
    receiver: Receiver,
    /// The time of the receiver's latest change.
    clock: Time,
    wildcard: Option<Interval>,
    channel: Vec<Interval>,
    faults: BTreeSet<Fault>,
    /// The events that the receiver had before its restore.
    excused: BTreeSet<usize>,
}

const fn origin_of(site: usize) -> usize {
    (site == ROUTER) as usize
}

impl World {
    /// The state before the script's first publication.
    pub(super) fn new(rules: &Rules) -> Self {
        let mut world = Self { clock: Time(1), ..Self::default() };
        world.channel.push(Interval { from: world.clock, until: None });
        world.outbox.step(outbox::Input::KeeperAdded(OLD_HUB));
        while !matches!(rules.words[world.word], Word::Publish(..)) {
            world.say(rules);
        }
        world
    }

    fn runs(&self, site: usize) -> bool {
        match site {
            OLD_HUB => !self.faults.contains(&Fault::HubLost),
            LEAF => self.faults.contains(&Fault::NewRole),
            NEW_HUB => self.faults.contains(&Fault::NewHub),
            _ => !self.logs[1].is_empty(),
        }
    }

    fn entry(&self, origin: usize, number: Number) -> Entry {
        self.logs[origin][usize::try_from(number).unwrap() - 1]
    }

    /// Whether the wildcard and the channel are owed a publication, by the receiver's intervals up to a time.
    fn audience_of(&self, entry: Entry, roster: Time) -> [bool; 2] {
        let wildcard = self.wildcard.filter(|it| it.from <= roster && !entry.is_renumbered);
        let mut open = self.channel.iter().filter(|it| it.from <= roster);
        [
            entry.topic != Topic::Unwanted && wildcard.is_some_and(|it| entry.audience.includes(it)),
            matches!(entry.topic, Topic::Channel { .. })
                && open.any(|it| entry.audience.includes_channel(*it, true)),
        ]
    }

    pub(super) fn steps(&self, rules: &Rules) -> Vec<Step> {
        let mut steps = Vec::from_iter((self.word < rules.words.len()).then_some(Step::Word));
        let fates =
            if self.delayed.is_none() { &[Fate::Arrives, Fate::Delayed][..] } else { &[Fate::Arrives] };
        for (at, site) in self.sites.iter().enumerate().filter(|(at, _)| self.runs(*at)) {
            let (next, holes) = (site.keeper.position() + 1, site.keeper.holes());
            let numbers = 1..=self.logs[origin_of(at)].len() as Number;
            for number in numbers.filter(|it| *it == next || holes.contains(*it)) {
                steps.extend(fates.iter().chain(&[Fate::Lost]).map(|fate| Step::Read(at, number, *fate)));
            }
            steps.extend((at != ROUTER && site.roster < self.clock).then_some(Step::Learn(at)));
            // The receiver confirms to all keepers of an origin if one of them asks, or while something waits.
            let asks = |other: &usize| {
                origin_of(*other) == origin_of(at)
                    && self.runs(*other)
                    && self.sites[*other].keeper.awaited().count() > 0
            };
            let is_due =
                self.receiver.inboxes[origin_of(at)].awaited().is_some() || (0..4).any(|it| asks(&it));
            if is_due {
                let (confirmed, kept) =
                    (self.receiver.inboxes[origin_of(at)].confirmed(), Vec::from_iter(site.kept.clone()));
                for transfer in site.keeper.resend(((), site.roster), confirmed, &kept, Number::MAX) {
                    steps.extend(fates.iter().map(|fate| Step::Resend(at, transfer, *fate)));
                }
            }
        }
        steps.push(Step::Report);
        steps.extend(self.report.map(|_| Step::ReportArrives));
        steps.extend(self.delayed.iter().flat_map(|_| [Fate::Arrives, Fate::Lost].map(Step::EndDelay)));
        steps.extend(self.join.front().map(|_| Step::Join));
        let is_succeeded = self.runs(NEW_HUB) && self.sites[NEW_HUB].roster >= self.sites[OLD_HUB].roster;
        steps.extend((!self.runs(OLD_HUB) && is_succeeded).then_some(Step::Retire));
        steps.extend(rules.faults.iter().filter(|it| !self.faults.contains(it)).copied().map(Step::Fault));
        steps
    }

    pub(super) fn take(&mut self, rules: &Rules, step: Step) {
        match step {
            Step::Word => self.say(rules),
            Step::Read(site, number, fate) => {
                if let Some(transfer) = self.read(rules, site, number) {
                    self.send(rules, origin_of(site), transfer, fate);
                }
            }
            Step::Learn(site) => self.learn(rules, site),
            Step::Report => (0..self.sites.len()).for_each(|site| self.report(rules, site)),
            Step::ReportArrives => {
                let (epoch, report) = self.report.take().unwrap();
                self.hear(rules, NEW_HUB, epoch, report);
            }
            Step::Resend(site, transfer, fate) => {
                self.confirm(site);
                self.send(rules, origin_of(site), transfer, fate);
            }
            Step::EndDelay(fate) => {
                let (origin, transfer) = self.delayed.take().unwrap();
                self.send(rules, origin, transfer, fate);
            }
            Step::Join => {
                let number = self.join.pop_front().unwrap();
                let after =
                    if rules.has(Bug::JoinOvertakesAtChannel) { 0 } else { self.entry(0, number).after };
                self.receive(rules, 0, inbox::Input::Joined(Message::ForChannel(number), after));
            }
            Step::Retire => drop(self.outbox.step(outbox::Input::KeeperRemoved(OLD_HUB))),
            Step::Fault(fault) => self.strike(fault),
        }
    }

    fn confirm(&mut self, site: usize) {
        self.tell(site, keeper::Input::Confirmed((), self.receiver.inboxes[origin_of(site)].confirmed()));
    }

    fn report(&mut self, rules: &Rules, site: usize) {
        self.confirm(site);
        if site == ROUTER || !self.runs(site) {
            return;
        }
        self.tell(site, keeper::Input::Released(self.outbox.released()));
        let mut report = self.sites[site].keeper.report();
        report.delivered = if rules.has(Bug::StoredIsDelivered) { report.stored } else { report.delivered };
        match site {
            NEW_HUB if rules.faults.contains(&Fault::HubLost) => {
                self.report = Some((self.outbox.epoch(), report));
            }
            _ => self.hear(rules, site, self.outbox.epoch(), report),
        }
    }

    fn say(&mut self, rules: &Rules) {
        let event = self.word;
        self.word += 1;
        match rules.words[event] {
            Word::Publish(topic, origin) => self.publish(event, topic, origin),
            Word::Subscribe => self.wildcard = Some(Interval { from: self.tick(), until: None }),
            Word::Close => self.close(),
            Word::Learn => {
                self.known = self.known.max(self.clock);
                let teller = if self.runs(OLD_HUB) { OLD_HUB } else { NEW_HUB };
                [teller, ROUTER].into_iter().for_each(|site| self.learn(rules, site));
                if self.channel.last().unwrap().until.is_none() {
                    self.change_carrier(rules, carrier::Input::PeerOpen(()));
                }
            }
            Word::Later => self.known = self.clock.next(0),
            Word::Join => self.has_filtered_join = true,
            Word::Interest => {
                self.change_carrier(rules, carrier::Input::InterestSet(BTreeSet::from([()])));
                self.close();
            }
            Word::Clear => {
                self.change_carrier(rules, carrier::Input::InterestCleared);
                let from = self.tick();
                self.channel.push(Interval { from, until: None });
            }
        }
    }

    fn tick(&mut self) -> Time {
        self.clock = self.clock.max(self.known).next(0);
        self.clock
    }

    fn close(&mut self) {
        let until = Some(self.tick());
        self.channel.last_mut().unwrap().until = until;
    }

    fn publish(&mut self, event: usize, topic: Topic, origin: usize) {
        let is_routed = self.has_filtered_join || self.carrier.is_routed();
        let known = if origin == 0 { self.known } else { self.sites[ROUTER].roster };
        let (audience, after) = (Audience { known, is_routed }, self.carrier.last_unrouted());
        self.logs[origin].push(Entry { event, topic, audience, after, is_renumbered: false });
        let number = self.logs[origin].len() as Number;
        match topic {
            Topic::Channel { .. } if !is_routed => self.carrier.note_unrouted(number),
            Topic::Channel { is_rejected: false } => self.join.push_back(number),
            _ => {}
        }
    }

    fn change_carrier(&mut self, rules: &Rules, input: carrier::Input<()>) {
        if self.carrier.step(input).contains(&carrier::Action::NumberBacklog(())) {
            for number in
                std::mem::take(&mut self.join).into_iter().filter(|_| !rules.has(Bug::BacklogNotNumbered))
            {
                let audience = Audience { known: self.known, is_routed: false };
                let entry = Entry { audience, is_renumbered: true, ..self.entry(0, number) };
                self.logs[0].push(entry);
                self.carrier.note_unrouted(self.logs[0].len() as Number);
            }
        }
    }

    fn learn(&mut self, rules: &Rules, site: usize) {
        let before = std::mem::replace(&mut self.sites[site].roster, self.clock);
        let earliest =
            self.wildcard.iter().chain(&self.channel).map(|it| it.from).filter(|it| *it > before).min();
        if let Some(from) = earliest.filter(|_| !rules.has(Bug::NoRereading)) {
            self.tell(site, keeper::Input::Subscribed((), from));
        }
    }

    fn read(&mut self, rules: &Rules, site: usize, number: Number) -> Option<Transfer> {
        let (entry, roster) = (self.entry(origin_of(site), number), self.sites[site].roster);
        let availability =
            if site == ROUTER { Availability::Retained } else { self.outbox.availability(number) };
        let is_excluded = site == NEW_HUB && entry.topic == Topic::Wildcard { is_excluded: true };
        let missing = |bug| match rules.has(bug) {
            true => Content::Nothing,
            false => Content::Missing(Vec::from_iter((roster > Time(0)).then_some(()))),
        };
        let content = match availability {
            Availability::Released => Content::Nothing,
            Availability::Evicted => missing(Bug::EvictedIsNothing),
            Availability::Retained if is_excluded => missing(Bug::FilteredIsNothing),
            Availability::Retained => {
                let is_owed = self.audience_of(entry, roster).contains(&true);
                Content::Publication(Vec::from_iter(is_owed.then_some(((), roster))))
            }
        };
        let audience = (site != ROUTER).then_some(entry.audience.known);
        self.tell(site, keeper::Input::Offered(Offer { first: number, last: number, audience, content }))
    }

    /// Gives a keeper an input, and returns the transfer that it sends.
    fn tell(&mut self, at: usize, input: keeper::Input<()>) -> Option<Transfer> {
        let site = &mut self.sites[at];
        match site.keeper.step(input).pop()? {
            keeper::Action::Keep((), transfer) => {
                site.kept.insert(transfer.number);
                Some(transfer)
            }
            keeper::Action::Release((), last) => {
                site.kept.retain(|number| *number > last);
                None
            }
        }
    }

    fn send(&mut self, rules: &Rules, origin: usize, transfer: Transfer, fate: Fate) {
        match fate {
            Fate::Arrives => self.arrive(rules, origin, transfer),
            Fate::Delayed => self.delayed = Some((origin, transfer)),
            Fate::Lost => {}
        }
    }

    fn hear(&mut self, rules: &Rules, keeper: usize, epoch: u64, report: Report) {
        let epoch = if rules.has(Bug::OldReportCounts) { self.outbox.epoch() } else { epoch };
        let keepers = if rules.has(Bug::OneReportSuffices) { vec![OLD_HUB, NEW_HUB] } else { vec![keeper] };
        for keeper in keepers {
            self.outbox.step(outbox::Input::Reported { keeper, epoch, report });
        }
    }

    fn arrive(&mut self, rules: &Rules, origin: usize, mut transfer: Transfer) {
        transfer.previous = if rules.has(Bug::NoPredecessor) { 0 } else { transfer.previous };
        let begun =
            self.wildcard.iter().chain(&self.channel).map(|it| it.from).filter(|it| *it <= transfer.audience);
        let subscribed = begun.max().filter(|_| !rules.has(Bug::StaleRosterTrusted)).unwrap_or_default();
        let message = transfer.has_body.then_some(Message::Publication(transfer.number));
        self.receive(rules, origin, inbox::Input::Transferred { transfer, message, subscribed });
    }

    fn receive(&mut self, rules: &Rules, origin: usize, input: inbox::Input<Message>) {
        let mut onward = Vec::new();
        for action in self.receiver.inboxes[origin].step(input) {
            let inbox::Action::Deliver(message) = action else { continue };
            let (Message::Publication(number) | Message::ForChannel(number) | Message::ForFilters(number)) =
                message;
            let mut entry = self.entry(origin, number);
            entry.audience.known =
                if rules.has(Bug::CurrentModeDecides) { self.clock } else { entry.audience.known };
            let [wildcard, channel] = self.audience_of(entry, self.clock);
            let takers = match message {
                Message::Publication(_) => [wildcard, channel],
                Message::ForChannel(_) => [false, true],
                Message::ForFilters(_) => [wildcard, false],
            };
            // Each store takes an event once.
            for (got, _) in self
                .receiver
                .got
                .iter_mut()
                .zip(takers)
                .filter(|(got, takes)| *takes && !got.contains(&entry.event))
            {
                got.push(entry.event);
            }
            onward.extend((matches!(message, Message::ForChannel(_)) && wildcard).then_some(number));
        }
        for number in onward {
            let after = if rules.has(Bug::JoinOvertakesAtFilters) { 0 } else { number };
            self.receive(rules, origin, inbox::Input::Joined(Message::ForFilters(number), after));
        }
    }

    fn strike(&mut self, fault: Fault) {
        self.faults.insert(fault);
        match fault {
            Fault::HubLost | Fault::HubRestored => {
                self.sites[OLD_HUB] = Site { roster: self.sites[OLD_HUB].roster, ..Site::default() };
            }
            Fault::Eviction => drop(self.outbox.step(outbox::Input::OverBudget(Number::MAX))),
            Fault::NewHub => drop(self.outbox.step(outbox::Input::KeeperAdded(NEW_HUB))),
            Fault::NewRole => drop(self.outbox.step(outbox::Input::KeeperAdded(LEAF))),
            Fault::ReceiverRestored => self.excused.extend(std::mem::take(&mut self.receiver).got.concat()),
        }
    }

    /// The events before this one that a subscriber is owed and lacks.
    fn lacking(&self, rules: &Rules, subscriber: usize, end: usize) -> impl Iterator<Item = usize> {
        let lacks = move |event: &usize| {
            !self.receiver.got[subscriber].contains(event) && !self.excused.contains(event)
        };
        (0..end).filter(move |event| rules.claims[*event][subscriber] == Claim::Owed).filter(lacks)
    }

    /// Whether each subscriber has each origin's events in order, without a gap and without a barred one.
    pub(super) fn is_safe(&self, rules: &Rules) -> bool {
        [WILDCARD, CHANNEL].into_iter().all(|subscriber| {
            let got = &self.receiver.got[subscriber];
            got.iter().enumerate().all(|(at, &event)| {
                let later = got[at + 1..].iter().copied().filter(|other| *other < event);
                let mut overtaken = later.chain(self.lacking(rules, subscriber, event));
                rules.claims[event][subscriber] != Claim::Barred
                    && !overtaken.any(|it| rules.is_of_same_origin(it, event))
            })
        })
    }

    /// Whether all is delivered, and no copy is left.
    pub(super) fn is_complete(&self, rules: &Rules) -> bool {
        self.word == rules.words.len()
            && [WILDCARD, CHANNEL].into_iter().all(|it| self.lacking(rules, it, self.word).count() == 0)
            && self.outbox.released() == self.logs[0].len() as Number
            && self.sites.iter().all(|site| site.kept.is_empty())
    }

    /// Whether an eviction or the lost hub's route has not taken the last copy of a number. If so, only an operator can end the wait.
    pub(super) fn has_copies(&self, rules: &Rules) -> bool {
        let has_route = self.runs(OLD_HUB) || self.runs(LEAF);
        let is_excluded =
            |word: &Word| matches!(word, Word::Publish(Topic::Wildcard { is_excluded: true }, _));
        let has_copy = |number: Number| {
            self.outbox.availability(number) != Availability::Evicted
                || !self.audience_of(self.entry(0, number), self.clock).contains(&true)
                || self.sites[..ROUTER].iter().any(|site| site.kept.contains(&number))
        };
        (has_route || !rules.words.iter().any(is_excluded))
            && (self.receiver.inboxes[0].confirmed() + 1..=self.logs[0].len() as Number).all(has_copy)
    }
}
