//! The claims in which one relay has taken part. Only a vote for a key shows that the relay has sent its messages home.

use super::statement::Round;
use super::{KeySet, Peers};
use postroad_model::id::BrokerId;
use std::collections::BTreeMap;

/// Rounds that are remembered for each claimant. The oldest ones stay, because their answers arrive first.
const MAX_ROUNDS: usize = 16;

/// The votes of one other member.
#[derive(Debug, Default)]
pub struct Votes {
    /// The keys of the rounds whose answers are awaited. Over a slow link, an answer can arrive long after its claim has ended.
    rounds: BTreeMap<(BrokerId, Round), KeySet>,
    /// The rounds that the member states its answers to, each with the keys for which that answer does not count.
    answered: BTreeMap<(BrokerId, Round), KeySet>,
    /// The keys that this broker claims itself.
    own_claim: KeySet,
    keys: KeySet,
}

impl Votes {
    /// Returns the keys for which `member` has voted. Votes for the `awaited` keys are kept from call to call, and the others count
    /// only while the member states them.
    pub fn follow(&mut self, peers: &Peers, member: BrokerId, awaited: KeySet) -> KeySet {
        self.keep_only(awaited);
        let claims = peers.statements.iter().map(|(claimant, it)| (*claimant, it.claim));
        let claims = claims.chain([(peers.own, peers.own_claim)]);
        let current: BTreeMap<_, _> =
            claims.filter_map(|(claimant, it)| Some(((claimant, it?.round), it?.keys))).collect();
        self.own_claim = peers.own_claim.map(|claim| claim.keys).unwrap_or_default();
        let answered = std::mem::take(&mut self.answered);
        if let Some(statement) = peers.statements.get(&member) {
            self.keys = self.keys | statement.claimed();
            for answer in &statement.answers {
                let round = (answer.to, answer.round);
                let keys = current.get(&round).or_else(|| self.rounds.get(&round)).copied();
                let void = answered.get(&round).copied().unwrap_or_default();
                self.answered.insert(round, void);
                self.keys = self.keys | (keys.unwrap_or_default() - void);
                self.rounds.retain(|(claimant, round), _| *claimant != answer.to || *round > answer.round);
            }
        }
        for (round, keys) in current {
            if self.rounds.keys().filter(|(claimant, _)| *claimant == round.0).count() < MAX_ROUNDS {
                self.rounds.insert(round, keys);
            }
        }
        // A leaf that does not use the queue has no messages of it, and never answers.
        if peers.bystanders.contains(&member) { KeySet::all() } else { self.keys }
    }

    /// Voids the answers so far for these keys, because the member may have got messages of them since. The answers to an own
    /// claim stay, because it is won only by two quiet rounds.
    pub fn void(&mut self, keys: KeySet) {
        let keys = keys - self.own_claim;
        self.keys = self.keys - keys;
        self.answered.values_mut().for_each(|void| *void = *void | keys);
    }

    /// Forgets the votes for all other keys.
    pub fn keep_only(&mut self, keys: KeySet) {
        self.keys = self.keys & keys;
        self.rounds.retain(|_, claimed| {
            *claimed = *claimed & keys;
            !claimed.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::Statement;
    use super::super::statement::{Answer, Claim};
    use super::*;
    use std::collections::BTreeSet;

    const CLAIMANT: BrokerId = BrokerId([1; 16]);
    const RELAY: BrokerId = BrokerId([2; 16]);

    /// A claim with its round and key, and the round that the relay has answered.
    fn peers(claim: Option<(u64, u16)>, answered: Option<u64>) -> Peers {
        let claim = claim.map(|(round, key)| Claim { round: (0, round), keys: KeySet::of(key) });
        let answers =
            answered.iter().map(|round| Answer { to: CLAIMANT, round: (0, *round), moves: 0 }).collect();
        Peers {
            awaits_voters: false,
            own: BrokerId([3; 16]),
            circle: BTreeSet::new(),
            branches: BTreeSet::new(),
            bystanders: BTreeSet::new(),
            watched_keys: BTreeMap::new(),
            statements: BTreeMap::from([
                (CLAIMANT, Statement { claim, ..Statement::default() }),
                (RELAY, Statement { answers, ..Statement::default() }),
            ]),
            own_claim: None,
            is_announced: true,
            has_outdated_member: false,
        }
    }

    #[test]
    fn an_answer_counts_only_for_the_keys_of_its_round() {
        let (mut votes, awaited) = (Votes::default(), KeySet::of(7));
        assert_eq!(votes.follow(&peers(Some((1, 5)), Some(1)), RELAY, awaited), KeySet::of(5));
        assert_eq!(votes.follow(&peers(Some((2, 7)), Some(1)), RELAY, awaited), KeySet::default());
        assert_eq!(votes.follow(&peers(Some((2, 7)), Some(2)), RELAY, awaited), awaited);
        assert_eq!(votes.follow(&peers(None, None), RELAY, awaited), awaited);
        assert_eq!(votes.follow(&peers(None, None), RELAY, KeySet::default()), KeySet::default());
    }

    #[test]
    fn a_void_answer_does_not_count_while_the_relay_still_states_it() {
        let (mut votes, awaited) = (Votes::default(), KeySet::of(7));
        assert_eq!(votes.follow(&peers(Some((1, 7)), Some(1)), RELAY, awaited), awaited);
        votes.void(awaited);
        assert_eq!(votes.follow(&peers(Some((1, 7)), Some(1)), RELAY, awaited), KeySet::default());
        assert_eq!(votes.follow(&peers(Some((2, 7)), Some(1)), RELAY, awaited), KeySet::default());
        assert_eq!(votes.follow(&peers(Some((2, 7)), Some(2)), RELAY, awaited), awaited);
    }

    #[test]
    fn an_answer_to_an_own_claim_is_never_void() {
        let (mut votes, awaited) = (Votes::default(), KeySet::of(7));
        let own_claim = Some(Claim { round: (0, 1), keys: awaited });
        let claimant = Peers { own: CLAIMANT, own_claim, ..peers(None, Some(1)) };
        assert_eq!(votes.follow(&claimant, RELAY, KeySet::default()), awaited);
        votes.void(awaited);
        assert_eq!(votes.follow(&peers(None, None), RELAY, awaited), awaited);
    }

    #[test]
    fn an_answer_counts_however_many_rounds_it_lags() {
        let (mut votes, awaited) = (Votes::default(), KeySet::of(7));
        for round in 1..100 {
            assert_eq!(votes.follow(&peers(Some((round, 7)), None), RELAY, awaited), KeySet::default());
        }
        assert_eq!(votes.rounds.len(), MAX_ROUNDS);
        assert_eq!(votes.follow(&peers(None, Some(1)), RELAY, awaited), awaited);
    }
}
