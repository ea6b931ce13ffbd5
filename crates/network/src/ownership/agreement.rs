//! The rules by which one broker releases, claims and grants the keys of one queue.
//!
//! A review has two halves. [`Agreement::begin_review`] releases keys, and asks for messages to be sent home.
//! [`Agreement::finish_review`] gets the result, counts the answers to the own claim, and answers the claims of others.

use super::statement::{Answer, Claim, Round};
use super::{Action, Assignment, KeySet, LocalQueue, Peers, Review, Statement, WHOLE_QUEUE};
use postroad_model::id::BrokerId;
use std::collections::{BTreeMap, BTreeSet};

/// Milliseconds for which an unreachable broker stays an owner, because its link may be back at once.
pub const GRACE_MS: u64 = 5_000;
/// Milliseconds after which a round counts as answered, so that a broker that hangs does not stop the others.
/// It does not apply with [`Peers::awaits_voters`].
const ROUND_TIMEOUT_MS: u64 = 10_000;
/// Rounds in which messages without a group return. Each round brings them at least one link nearer to their entry broker.
const RETURN_ROUNDS: u32 = 16;
/// Round trips of the slowest link that a round may take in addition. A claim and its answers may cross several slow links.
const SLOW_ROUND_TRIPS: u64 = 4;
/// Milliseconds after which a claim is overdue.
const OVERDUE_MS: u64 = 2_000;
/// Milliseconds after which a recall is repeated, because the claim for it has ended without this broker's answer.
const RECALL_AGAIN_MS: u64 = 15_000;
/// Recalls that an owner follows in one second. Brokers that disagree about the routes recall the same messages again and again.
const RECALLS_PER_TICK: u32 = 16;
/// Milliseconds for which a broker states that its exclusive consumer has left. Its demand must be withdrawn well before.
pub const DEPARTURE_MS: u64 = 1_000;

/// A round-trip time in milliseconds as 4, 16, 64 or more seconds. Each change of a statement adds to the traffic on the slow link.
fn coarse_lag(lag: u64) -> u64 {
    4_u64.pow((lag / 1_000).max(1).ilog(4) + 1)
}

/// The source of round numbers. It outlives the agreements, so that an old answer never matches a new claim.
#[derive(Debug, Default)]
pub(super) struct Rounds(u64);

impl Rounds {
    const fn next(&mut self, incarnation: u64) -> Round {
        self.0 += 1;
        (incarnation, self.0)
    }
}

/// Another broker with a statement.
#[derive(Debug)]
struct Peer {
    statement: Statement,
    unreachable_since: Option<u64>,
}

/// A round that all members have answered.
#[derive(Debug)]
struct AnsweredRound {
    keys: KeySet,
    moves: BTreeMap<BrokerId, u64>,
}

/// A review that waits for [`Event::SentHome`](super::Event::SentHome).
#[derive(Debug)]
struct PendingReview {
    review: Review,
    /// The keys that this broker is to claim.
    wanted: KeySet,
}

/// The result of a review for the scheduling of further ones.
#[derive(Default)]
pub(super) struct Outcome {
    /// Another review is needed even if no statement changes.
    pub(super) is_waiting: bool,
    /// The queue is gone, and nobody has a statement about it.
    pub(super) is_obsolete: bool,
}

/// One broker's state for one queue.
#[derive(Debug, Default)]
pub(super) struct Agreement {
    /// False until another broker shares the queue.
    is_open: bool,
    own: Statement,
    is_published: bool,
    others: BTreeMap<BrokerId, Peer>,
    round_began_at: u64,
    /// The longest round-trip time of any link during the current round, in seconds.
    round_lag: u64,
    /// The time of the first review that has seen the current claims.
    claims_since: Option<u64>,
    /// Milliseconds for which they had lasted at the last review.
    claims_age: u64,
    /// The latest round of the current claims, and the number of rounds that reviews have seen of them.
    latest_round: Option<Round>,
    rounds_seen: u32,
    previous_round: Option<AnsweredRound>,
    /// The voters that are overdue with their answers to a round without a built-in time limit.
    silent: Vec<BrokerId>,
    /// An operator has ended the wait for them.
    is_resolved: bool,
    /// The time at which the last exclusive consumer here left.
    left_at: Option<u64>,
    /// Keys that another broker has owned or claimed since this one had them.
    foreign: KeySet,
    /// Own groups that had no consumer at the last tick.
    unused_once: KeySet,
    /// Those of them that had none at the tick before, too.
    unused_twice: KeySet,
    /// The time at which the own recall got its number.
    recalled_at: u64,
    /// The recalls that this broker has followed. Each is followed once, so a broker that hangs with one does not stop the queue.
    followed: BTreeMap<BrokerId, Round>,
    /// Own keys that are released at the end of the current round, in order to be claimed again.
    recalled: KeySet,
    /// The number of reviews since the last tick that have followed new recalls.
    recent_recalls: u32,
    /// The members that have joined the circle while a new neighbour's entries were arriving. Their statements may be old ones.
    unconfirmed: BTreeSet<BrokerId>,
    pending: Option<Box<PendingReview>>,
}

impl Agreement {
    pub(super) const fn is_open(&self) -> bool {
        self.is_open
    }

    /// Whether any broker has a statement.
    pub(super) fn is_active(&self) -> bool {
        self.is_published || !self.others.is_empty()
    }

    pub(super) const fn is_claiming(&self) -> bool {
        self.own.claim.is_some()
    }

    pub(super) const fn is_overdue(&self) -> bool {
        self.claims_age >= OVERDUE_MS
    }

    pub(super) fn silent_voters(&self) -> &[BrokerId] {
        &self.silent
    }

    pub(super) const fn resolve(&mut self) {
        self.is_resolved = true;
    }

    pub(super) fn set_returning(&mut self, is_returning: bool) {
        self.own.is_returning = is_returning && self.has_claims();
    }

    /// The other brokers at which relayed messages are in doubt.
    pub(super) fn doubting(&self) -> impl Iterator<Item = BrokerId> {
        self.statements().filter(|(_, it)| !it.in_doubt.is_empty()).map(|(broker, _)| broker)
    }

    pub(super) fn time_of_attach(&self, wall_clock: u64) -> u64 {
        self.statements().map(|(_, it)| it.latest_attach.saturating_add(1)).fold(wall_clock, u64::max)
    }

    pub(super) fn delay(&self) -> Option<&'static str> {
        if self.others.values().any(|it| it.unreachable_since.is_some() && !it.statement.owns.is_empty()) {
            return Some(
                "the broker that owns the queue or message group is unreachable, and keeps ownership for 5 seconds",
            );
        }
        self.has_claims()
            .then_some("the brokers have not yet agreed on ownership of the queue or message group")
    }

    /// Ages the own groups that are not among those in use.
    pub(super) fn tick(&mut self, used: KeySet) {
        let unused = self.own.owns - used;
        self.unused_twice = unused & self.unused_once;
        self.unused_once = unused;
        self.recent_recalls = 0;
    }

    /// Takes over the statements of the others, and updates the facts about local consumers in the own one.
    pub(super) fn observe(&mut self, review: &mut Review, now: u64) {
        debug_assert!(self.pending.is_none(), "an ownership review must finish before the next begins");
        self.others.retain(|broker, peer| {
            peer.statement = peer.statement.while_unreachable();
            let matters = !(peer.statement.owns | peer.statement.in_doubt).is_empty()
                || peer.statement.is_defined_exclusive;
            let since = *peer.unreachable_since.get_or_insert(now);
            !review.peers.circle.contains(broker) && matters && now < since + GRACE_MS
        });
        for (broker, statement) in std::mem::take(&mut review.peers.statements) {
            self.others.insert(broker, Peer { statement, unreachable_since: None });
        }
        self.foreign = (self.foreign | self.taken_by_others() | review.local.forwarded) - self.own.owns;

        self.claims_since = self.has_claims().then(|| self.claims_since.unwrap_or(now));
        self.claims_age = self.claims_since.map_or(0, |since| now.saturating_sub(since));
        let claims = self.statements().filter_map(|(_, it)| it.claim).chain(self.own.claim);
        let latest = claims.map(|claim| claim.round).max();
        let is_new = std::mem::replace(&mut self.latest_round, latest) != latest;
        self.rounds_seen = if latest.is_some() { self.rounds_seen.saturating_add(is_new.into()) } else { 0 };

        match review.local.newcomers.take() {
            Some(newcomers) => self.unconfirmed.extend(newcomers),
            None => self.unconfirmed.clear(),
        }

        let local = &review.local;
        if self.own.rank.is_some() {
            self.left_at = Some(now);
        }
        self.left_at.take_if(|at| local.has_consumer || now >= *at + DEPARTURE_MS);
        self.own.has_left = self.left_at.is_some();
        self.own.rank = local.rank;
        self.own.latest_attach = local.latest_attach;
        self.own.has_leftovers = local.has_leftovers();
        self.own.in_doubt = local.in_doubt;
        self.own.returning_to.clone_from(&local.returning_to);
        self.own.is_waiting = local.is_waiting;
        let lag = local.lag.map(coarse_lag);
        self.own.lag = lag.filter(|_| self.statements().any(|(_, it)| it.claim.is_some()));
        if self.own.claim.is_some() {
            let lags = self.statements().filter_map(|(_, it)| it.lag).chain(lag);
            self.round_lag = lags.fold(self.round_lag, u64::max);
        }
        let do_others_wait = self.statements().any(|(_, it)| it.is_waiting || !it.in_doubt.is_empty())
            || (review.peers.awaits_voters && self.is_overdue());
        self.own.order_timeout = if do_others_wait { local.order_timeout } else { None };
        let are_leftovers = local.has_leftovers() || self.statements().any(|(_, it)| it.has_leftovers);
        self.own.is_defined_exclusive =
            local.is_defined_exclusive && (are_leftovers || !local.remote_consumers.is_empty());
    }

    /// Whether there is anything to agree on.
    pub(super) fn is_shared(&self, review: &Review) -> bool {
        let circle = &review.peers.circle;
        let is_used = self.own.rank.is_some()
            || self.own.has_left
            || self.own.has_leftovers
            || self.own.claim.is_some()
            || !(self.own.owns | self.own.renewing).is_empty()
            || !review.local.remote_consumers.is_disjoint(circle);
        !self.others.is_empty()
            || !self.own.returning_to.is_empty()
            || review.local.has_messages_elsewhere
            || (circle.len() > 1 && is_used)
    }

    pub(super) fn begin_review(
        &mut self,
        mut review: Review,
        rounds: &mut Rounds,
        now: u64,
        out: &mut Vec<Action>,
    ) {
        if !self.is_open {
            self.open(&review.local);
        }
        self.release_keys(&review);
        let is_recalled = self.follow_recalls(review.local.rerouted);
        self.update_recall(&review, rounds, now);
        self.take_spare_groups(&review);
        self.update_wishes(&mut review);
        let wanted = self.wanted(&review);
        self.own.renewing = self.own.renewing & wanted;
        let wanted = wanted - self.in_doubt();
        // Dispatch must stop sending before this broker answers that it has.
        out.push(Action::Assign(self.assignment(&review)));
        out.push(Action::KeepWishes(Box::new(std::mem::take(&mut review.wishes))));
        let is_outdated =
            |claim: Claim| !(claim.keys - wanted).is_empty() || (claim.keys | self.recalled).is_empty();
        if is_recalled || self.own.claim.is_none_or(is_outdated) {
            self.begin_round(rounds.next(review.incarnation), wanted, now);
        }
        // A claimant has the oldest messages, and keeps them, unless they were on their way to another owner.
        let possibly_won = self.of_others(|broker, it| self.possibly_won(broker, it));
        let changing =
            (self.of_others(|_, it| it.claimed()) - possibly_won) | (self.own.claimed() & self.foreign);
        let may_send = self.name_branches(&review);
        let going =
            if may_send { changing - self.owned_by_any() - self.own.in_doubt } else { KeySet::default() };
        out.push(Action::StoreLastOwned(self.last_owned(&review.local)));
        out.push(Action::SendHome(going));
        self.pending = Some(Box::new(PendingReview { review, wanted }));
    }

    pub(super) fn finish_review(
        &mut self,
        is_complete: bool,
        moves: u64,
        rounds: &mut Rounds,
        now: u64,
        out: &mut Vec<Action>,
    ) -> Outcome {
        debug_assert!(self.pending.is_some(), "an ownership review must be pending");
        let Some(pending) = self.pending.take() else { return Outcome::default() };
        let PendingReview { review, wanted } = *pending;
        let own_moves = is_complete.then_some(moves);
        let voters = self.voters(&review);
        let won = self.end_round(&review, &voters, own_moves, now, out);
        if let Some(won) = won {
            let released = std::mem::take(&mut self.recalled);
            self.own.owns = (self.own.owns | won) - released;
            self.own.renewing = (self.own.renewing - won) | released;
            // Messages here that were in doubt on the route to a former owner are younger than those that return from there.
            self.foreign = self.foreign | (released & review.local.rerouted);
            self.begin_round(rounds.next(review.incarnation), (wanted - won) | released, now);
            // The next round may have further keys, whose messages must go home first.
            out.push(Action::Wake);
        }
        let answered = self.answer_claims(own_moves.filter(|_| voters.contains(&review.peers.own)));
        self.forget_routes(answered | won.unwrap_or_default(), out);
        if !self.has_claims() {
            self.own.branches.clear();
        }
        self.own.is_sole = self.is_sole(&review) && !self.own.owns.is_empty();
        self.assert_invariants(review.peers.own);
        out.push(Action::Assign(self.assignment(&review)));
        let has_statement = self.own != Statement::default();
        if has_statement || self.is_published {
            out.push(Action::Publish(has_statement.then(|| Box::new(self.own.clone()))));
        }
        self.is_published = has_statement;
        Outcome {
            is_waiting: !is_complete || won.is_some(),
            is_obsolete: !review.local.exists && !self.is_active(),
        }
    }

    /// Begins to share the queue. The broker keeps the keys that it served alone, unless another one owns them.
    fn open(&mut self, local: &LocalQueue) {
        self.is_open = true;
        if local.has_leftovers() {
            // After a restart or a partition, they may have come for any other owner.
            self.foreign = self.foreign | (KeySet::all() - local.last_owned);
        }
        // The messages of a former consumer must go home first, which takes a claim.
        let has_predecessor = self.statements().any(|(_, it)| it.has_leftovers || it.has_left);
        let whole = if has_predecessor { KeySet::default() } else { KeySet::of(WHOLE_QUEUE) };
        self.own.owns = (local.groups | whole) - self.of_others(|_, it| it.firmly_owned());
    }

    /// The keys that this broker owns, or has owned without a successor.
    fn last_owned(&self, local: &LocalQueue) -> KeySet {
        self.own.owns | (local.last_owned - self.foreign - self.taken_by_others())
    }

    /// The keys whose messages other brokers own or claim. The whole queue has the messages of all groups.
    fn taken_by_others(&self) -> KeySet {
        match self.of_others(|_, it| it.owns | it.claimed()) {
            keys if keys.is_empty() => keys,
            keys if keys.has(WHOLE_QUEUE) => KeySet::all(),
            keys => keys | KeySet::of(WHOLE_QUEUE),
        }
    }

    /// Whether this broker has the only consumers of a queue that is not exclusive.
    fn is_sole(&self, Review { local, peers, .. }: &Review) -> bool {
        local.has_consumer
            && local.remote_consumers.is_empty()
            && self.best_ranked(peers.own).is_none()
            && self.of_others(|_, it| it.owns | it.renewing | it.claimed()).is_empty()
    }

    /// With the only consumers, takes all groups as soon as it needs one. It needs no answers for groups that nobody else has had,
    /// as little as it did before the queue was shared.
    fn take_spare_groups(&mut self, review: &Review) {
        let needed = review.wishes.here | self.of_others(|_, it| it.offered_to(review.peers.own));
        if self.is_sole(review)
            && !(needed - self.own.owns).is_empty()
            && self.own.claim.is_none()
            && self.statements().all(|(_, it)| !it.has_leftovers)
        {
            self.own.owns =
                self.own.owns | (KeySet::groups() - self.foreign - self.own.renewing - self.in_doubt());
        }
    }

    /// Releases the keys that this broker can't serve, and those that a broker with a lower id also owns after a partition.
    fn release_keys(&mut self, review: &Review) {
        let own = review.peers.own;
        let local = &review.local;
        let whole = KeySet::of(WHOLE_QUEUE);
        self.own.owns = match self.best_ranked(own) {
            Some(best) if best == own => self.own.owns & whole,
            None if self.is_sole(review) => self.own.owns - whole,
            None if local.has_consumer => {
                let mut released = self
                    .of_others(|broker, it| if broker < own { it.firmly_owned() } else { KeySet::default() });
                if self.own.is_sole {
                    released = released | (self.own.owns - local.groups);
                }
                if local.has_idle_consumer {
                    released = released | (self.unused_twice - local.groups);
                }
                self.own.owns
                    - whole
                    - released
                    - (review.wishes.handed_over - local.groups - self.in_doubt())
            }
            _ => KeySet::default(),
        };
        self.unused_once = self.unused_once & self.own.owns;
        self.unused_twice = self.unused_twice & self.own.owns;
    }

    /// Notes the own keys that other brokers recall or that are `rerouted` here, and returns whether there are new ones.
    ///
    /// They are released after one round, whose answers bring the doubts of all relays. A released key can't be taken back, and
    /// could not be claimed again while a message of it is in doubt.
    fn follow_recalls(&mut self, rerouted: KeySet) -> bool {
        let recalls: BTreeMap<BrokerId, Claim> =
            self.statements().filter_map(|(broker, it)| Some((broker, it.recall?))).collect();
        let standing = KeySet::union(recalls.values().map(|recall| recall.keys)) | rerouted;
        if self.recent_recalls == RECALLS_PER_TICK {
            self.recalled = (self.recalled & standing & self.own.owns) - self.in_doubt();
            return false;
        }
        let new = recalls.iter().filter(|(broker, recall)| self.followed.get(broker) != Some(&recall.round));
        let new = KeySet::union(new.map(|(_, recall)| recall.keys)) | rerouted;
        self.followed = recalls.into_iter().map(|(broker, recall)| (broker, recall.round)).collect();
        let before = self.recalled;
        self.recalled = ((before | new) & standing & self.own.owns) - self.in_doubt();
        let has_new = !(self.recalled - before).is_empty();
        self.recent_recalls += u32::from(has_new);
        has_new
    }

    /// Recalls the keys whose route has changed.
    fn update_recall(&mut self, review: &Review, rounds: &mut Rounds, now: u64) {
        let rerouted = review.local.rerouted - self.in_doubt();
        let keys = rerouted & self.of_others(|_, it| it.owns | it.renewing);
        self.own.recall = match self.own.recall {
            _ if keys.is_empty() => None,
            Some(recall) if (keys - recall.keys).is_empty() && now < self.recalled_at + RECALL_AGAIN_MS => {
                Some(Claim { keys, ..recall })
            }
            _ => {
                self.recalled_at = now;
                Some(Claim { round: rounds.next(review.incarnation), keys })
            }
        };
    }

    fn forget_routes(&mut self, keys: KeySet, out: &mut Vec<Action>) {
        if keys.is_empty() {
            return;
        }
        let recall = self.own.recall.map(|recall| Claim { keys: recall.keys - keys, ..recall });
        self.own.recall = recall.filter(|recall| !recall.keys.is_empty());
        out.push(Action::ForgetRoutes(keys));
    }

    /// Names the branches that must answer the current claims, and returns whether messages may go home.
    ///
    /// A branch whose first message arrives after this broker's answer is not named before the next round, and may still be sending.
    /// If that message went home now, its next one could overtake it.
    fn name_branches(&mut self, review: &Review) -> bool {
        if !self.has_claims() {
            return true;
        }
        let with_part = self.statements().filter(|(_, it)| it.takes_part()).map(|(broker, _)| broker);
        let partners = review.local.partners.iter().copied();
        let is_new =
            |broker: &BrokerId| review.peers.branches.contains(broker) && !self.own.branches.contains(broker);
        let has_new_partner = partners.clone().any(|broker| is_new(&broker));
        let is_asked = |(to, it): (BrokerId, &Statement)| {
            it.claim.is_some_and(|claim| self.own.answer_to(to, claim.round).is_none())
        };
        if self.own.claim.is_none() && !self.statements().any(is_asked) {
            return !has_new_partner;
        }
        // A branch has partners that are branches too if the link between them has failed.
        let is_branch = review.peers.branches.contains(&review.peers.own);
        let new: Vec<BrokerId> = partners.chain(with_part.filter(|_| !is_branch)).filter(is_new).collect();
        self.own.branches.extend(new);
        true
    }

    /// The members whose answers a claim needs: all but the branches and leaves that have no part in the queue or in its keys.
    /// A new neighbour counts until its entries show whether it has one.
    fn voters(&self, review: &Review) -> BTreeSet<BrokerId> {
        let Review { local, peers, .. } = review;
        let mut involved = local.remote_consumers.clone();
        involved.extend(local.has_consumer.then_some(peers.own));
        for (broker, statement) in self.statements().chain([(peers.own, &self.own)]) {
            involved.extend(statement.takes_part().then_some(broker));
            involved.extend(&statement.branches);
        }
        peers
            .circle
            .iter()
            .copied()
            .filter(|it| {
                !peers.bystanders.contains(it)
                    && peers.may_send(*it, self.own.claimed())
                    && (!peers.branches.contains(it) || involved.contains(it))
            })
            .chain(local.new_neighbours.iter().copied())
            .collect()
    }

    /// Drops the wishes that are fulfilled or void, and states the remaining offers.
    fn update_wishes(&mut self, review: &mut Review) {
        let Review { local, wishes, peers, .. } = review;
        let owned = self.owned_by_any();
        let is_exclusive = self.best_ranked(peers.own).is_some();
        wishes.here = if local.has_consumer && !is_exclusive {
            wishes.here - owned - KeySet::of(WHOLE_QUEUE)
        } else {
            KeySet::default()
        };
        wishes.elsewhere.retain(|broker, keys| {
            *keys = *keys - owned - wishes.here;
            !is_exclusive && local.remote_consumers.contains(broker) && !keys.is_empty()
        });
        wishes.are_new = false;
        wishes.handed_over = KeySet::default();
        self.own.offers = wishes.elsewhere.iter().map(|(broker, keys)| (*broker, *keys)).collect();
    }

    /// The keys that this broker is to claim.
    fn wanted(&self, review: &Review) -> KeySet {
        let own = review.peers.own;
        let whole = KeySet::of(WHOLE_QUEUE);
        match self.best_ranked(own) {
            _ if review.peers.has_outdated_member => KeySet::default(),
            Some(best) if best == own => whole - self.owned_by_any(),
            None if review.local.has_consumer => {
                let offered = self.of_others(|_, it| it.offered_to(own));
                // Of two concurrent claims, that of the lower id stays. A later claim does not begin.
                let claimed = self.own.claimed();
                let contested = self
                    .of_others(|broker, it| if broker < own { it.claimed() } else { it.claimed() - claimed });
                let mut new =
                    (review.wishes.here | offered) - contested - self.of_others(|_, it| it.renewing);
                if self.is_sole(review)
                    && !(new - self.own.owns - self.own.renewing - self.in_doubt()).is_empty()
                {
                    new = KeySet::groups();
                }
                (new | self.own.renewing) - whole - self.owned_by_any()
            }
            _ => KeySet::default(),
        }
    }

    /// Begins a round, or ends the claim if no keys are wanted or recalled.
    fn begin_round(&mut self, round: Round, keys: KeySet, now: u64) {
        self.own.claim = if (keys | self.recalled).is_empty() { None } else { Some(Claim { round, keys }) };
        if let Some(previous) = &mut self.previous_round {
            previous.keys = previous.keys & keys;
            self.own.winnable = previous.keys;
        }
        self.round_began_at = now;
        self.round_lag = 0;
    }

    /// Milliseconds after which a round is won without all answers; `None` if there is no limit.
    fn round_limit(&self, Review { local, peers, .. }: &Review) -> Option<u64> {
        if peers.awaits_voters {
            let stated = self.statements().filter_map(|(_, it)| it.order_timeout).min();
            return local.order_timeout.or(stated.filter(|_| local.inherits_settings));
        }
        Some(ROUND_TIMEOUT_MS.saturating_add(self.round_lag.saturating_mul(SLOW_ROUND_TRIPS * 1_000)))
    }

    /// Ends the current round if all voters have answered or it has timed out, and returns the keys that are won.
    fn end_round(
        &mut self,
        review: &Review,
        voters: &BTreeSet<BrokerId>,
        own_moves: Option<u64>,
        now: u64,
        out: &mut Vec<Action>,
    ) -> Option<KeySet> {
        self.silent.clear();
        let is_resolved = std::mem::take(&mut self.is_resolved);
        let claim = self.own.claim?;
        let peers = &review.peers;
        let own = peers.own;
        let moves_of = |broker: BrokerId| {
            if broker == own {
                return own_moves;
            }
            Some(self.others.get(&broker)?.statement.answer_to(own, claim.round)?.moves)
        };
        let moves: Option<BTreeMap<BrokerId, u64>> =
            voters.iter().map(|&broker| Some((broker, moves_of(broker)?))).collect();
        let Some(moves) = moves else {
            let silent: Vec<BrokerId> = voters.iter().copied().filter(|it| moves_of(*it).is_none()).collect();
            if self.own.is_returning || self.statements().any(|(_, it)| it.is_returning) {
                self.round_began_at = now;
            }
            let age = now.saturating_sub(self.round_began_at);
            if !is_resolved && self.round_limit(review).is_none_or(|limit| age < limit) {
                if peers.awaits_voters && age >= OVERDUE_MS {
                    self.silent = silent;
                }
                return None;
            }
            out.push(Action::WarnOfTimeout);
            return Some(claim.keys);
        };
        let won = self.previous_round.as_ref().map_or_else(KeySet::default, |previous| {
            // Leaves that answer only for further keys must not delay these.
            let keys = previous.keys & claim.keys;
            let counts = |(broker, _): &(&BrokerId, &u64)| peers.may_send(**broker, keys);
            let is_quiet = previous.moves.iter().filter(counts).eq(moves.iter().filter(counts));
            if is_quiet { keys } else { KeySet::default() }
        });
        self.previous_round = Some(AnsweredRound { keys: claim.keys, moves });
        Some(won)
    }

    /// The keys that a claimant may have won with this broker's answer. A leaf can learn that from another hub, and send messages for
    /// the new owner. Those must not go home, or later ones would overtake them.
    fn possibly_won(&self, claimant: BrokerId, statement: &Statement) -> KeySet {
        let answer = statement.claim.and_then(|claim| self.own.answer_to(claimant, claim.round));
        answer.map_or_else(KeySet::default, |_| statement.winnable)
    }

    /// Answers the claims that nothing stands against, and returns the keys of the new answers. `own_moves` is `None` while
    /// messages are still going home, or if no answer is needed.
    fn answer_claims(&mut self, own_moves: Option<u64>) -> KeySet {
        let taken = self.own.claimed() | self.owned_by_any() | self.own.in_doubt;
        let mut answered = KeySet::default();
        let answers = self.statements().filter_map(|(to, statement)| {
            let Claim { round, keys } = statement.claim?;
            if let Some(given) = self.own.answer_to(to, round) {
                return Some(given);
            }
            // An answer ends the trails of the keys, also if the claim was given up long ago.
            let own_moves = own_moves.filter(|_| !self.unconfirmed.contains(&to));
            // The messages of a key that a rival may have won have not gone home.
            let contested = self.of_others(|rival, it| self.possibly_won(rival, it));
            let moves = own_moves.filter(|_| (keys & (taken | contested)).is_empty())?;
            answered = answered | keys;
            Some(Answer { to, round, moves })
        });
        self.own.answers = answers.collect();
        answered
    }

    fn assignment(&self, review: &Review) -> Box<Assignment> {
        let Review { local, peers, .. } = review;
        // An owner that is outranked gets nothing more, even if it hangs and has yet to release the queue.
        let best = self.best_ranked(peers.own);
        let lost = |broker| {
            if best.is_some_and(|it| it != broker) { KeySet::of(WHOLE_QUEUE) } else { KeySet::default() }
        };
        let owners = self.statements().map(|(broker, it)| (broker, it.owns - lost(broker)));
        let has_one_taker = usize::from(local.has_consumer) + local.remote_consumers.len() == 1;
        let awaited = if has_one_taker { KeySet::groups() - self.in_doubt() } else { KeySet::default() };
        Box::new(Assignment {
            circle: review.peers.circle.clone(),
            is_exclusive: best.is_some() || self.has_unranked_demand(review),
            inherits_exclusive: review.local.inherits_settings
                && self.statements().any(|(_, it)| it.is_defined_exclusive),
            own: self.own.owns,
            others: owners.filter(|(_, keys)| !keys.is_empty()).collect(),
            has_sole_owner: self.statements().any(|(_, it)| it.is_sole),
            awaited,
            ungrouped: self.key_of_ungrouped(awaited, peers),
        })
    }

    /// One of the `awaited` groups, if all of them are recalled. An entry broker that does not hold the returning messages sends them
    /// again at once, so that no round is quiet. So there is a time limit. Where claims
    /// wait for their voters, it also counts rounds, because a slow link takes long without any message going back and forth.
    fn key_of_ungrouped(&self, awaited: KeySet, peers: &Peers) -> Option<u16> {
        let renewed = awaited & (self.own.renewing | self.of_others(|_, it| it.renewing));
        let are_all_recalled = !renewed.is_empty() && (self.owned_by_any() & awaited).is_empty();
        let is_within_limit =
            self.claims_age < ROUND_TIMEOUT_MS || (peers.awaits_voters && self.rounds_seen <= RETURN_ROUNDS);
        let may_return = are_all_recalled && is_within_limit;
        may_return.then(|| (0..WHOLE_QUEUE).find(|key| renewed.has(*key)))?
    }

    /// The broker with the first consumer of an exclusive queue. Returns `None` if no broker has an exclusive consumer.
    fn best_ranked(&self, own: BrokerId) -> Option<BrokerId> {
        let all = self.statements().chain([(own, &self.own)]);
        all.filter_map(|(broker, it)| Some((it.rank?.order(), broker))).min().map(|(_, broker)| broker)
    }

    /// Whether the demand for the queue is that of exclusive consumers without a rank: they have left, or their broker has just
    /// connected or restarted. Its messages then stay where they are, because they would lose their order on the routes to these brokers.
    fn has_unranked_demand(&self, Review { local, peers, .. }: &Review) -> bool {
        let has_left = |broker| self.others.get(broker).is_some_and(|peer| peer.statement.has_left);
        let have_all_left = !local.remote_consumers.is_empty() && local.remote_consumers.iter().all(has_left);
        !local.has_consumer && (have_all_left || !local.exclusive_demand.is_disjoint(&peers.circle))
    }

    fn statements(&self) -> impl Iterator<Item = (BrokerId, &Statement)> {
        self.others.iter().map(|(broker, peer)| (*broker, &peer.statement))
    }

    fn of_others(&self, keys: impl Fn(BrokerId, &Statement) -> KeySet) -> KeySet {
        KeySet::union(self.statements().map(|(broker, statement)| keys(broker, statement)))
    }

    fn has_claims(&self) -> bool {
        self.own.claim.is_some() || self.statements().any(|(_, it)| it.claim.is_some())
    }

    fn in_doubt(&self) -> KeySet {
        self.own.in_doubt | self.of_others(|_, it| it.in_doubt)
    }

    fn owned_by_any(&self) -> KeySet {
        self.own.owns | self.of_others(|_, it| it.owns)
    }

    /// Asserts what holds after each review, whatever the other brokers state.
    fn assert_invariants(&self, own: BrokerId) {
        debug_assert!((self.own.claimed() & self.owned_by_any()).is_empty(), "a claimed key must be unowned");
        let held = self.own.owns | self.own.claimed();
        match self.best_ranked(own) {
            Some(best) if best == own => {
                debug_assert!(
                    (held - KeySet::of(WHOLE_QUEUE)).is_empty(),
                    "an exclusive queue must not own message groups"
                );
            }
            Some(_) => debug_assert!(held.is_empty(), "only the broker with the first consumer may own keys"),
            None => {
                debug_assert!(!held.has(WHOLE_QUEUE), "a non-exclusive queue must not have an owner");
            }
        }
    }
}
