//! Short runs with fixed seeds; long ones are `cargo xtask sim`.

use crate::broker::Sabotage;
use crate::run::{Plan, run};
use crate::{network, topics};

const PLAN: Plan = Plan {
    seed: 1,
    operations: 400,
    sabotage: Sabotage::None,
    calm: false,
    transactions: false,
    brokers: 2,
    trace: 60,
};

/// Runs this history; a promise that is broken in it fails the test, with its trace.
#[track_caller]
fn keeps_its_promises(seed: u64, operations: u64) {
    if let Some((violation, trace)) = run(&Plan { seed, operations, ..PLAN }).violation {
        panic!("seed {seed}: {violation}\n{}", trace.join("\n"));
    }
}

#[test]
fn no_promise_is_broken() {
    for seed in 1..=8 {
        keeps_its_promises(seed, PLAN.operations);
    }
}

/// An idle broker compacted and wrote checkpoints for ever, each of which made the other due.
#[test]
fn what_was_moved_is_not_moved_again_and_again() {
    for (seed, operations) in [(3_006_411, 600), (3_008_575, 600), (50_000_270, 2_000)] {
        keeps_its_promises(seed, operations);
    }
}

/// The segment behind a clean stop was passed over where its header was damaged, with what was durable in it.
#[test]
fn a_damaged_header_behind_a_clean_stop_is_reported() {
    keeps_its_promises(700_199, 1_500);
}

/// A store was given more time to live just when a subscriber had passed what had none left.
#[test]
fn what_had_expired_for_a_subscriber_is_needed_no_more() {
    keeps_its_promises(700_175, 1_500);
}

/// An event that became due kept a message-id that its store did not recognise any more.
#[test]
fn what_becomes_due_is_as_if_it_were_published_then() {
    keeps_its_promises(700_094, 1_500);
}

/// A broker that starts on a full disk has no place for the note that what it read back is synced.
#[test]
fn damage_is_not_looked_for_where_it_looks_like_a_torn_tail() {
    keeps_its_promises(700_006, 1_500);
}

/// A purge counted what became due under it only in memory.
#[test]
fn what_a_purge_takes_when_it_is_due_is_counted_on_disk() {
    keeps_its_promises(40_001_521, 1_000);
}

/// A join had one filter, another, and the first again, and a crash took the events that the second was for.
#[test]
fn a_filter_that_came_back_is_in_a_checkpoint_once() {
    keeps_its_promises(80_002_810, 2_000);
}

/// What was under way to a consumer whose object was taken over may come after the next one has acknowledged it.
#[test]
fn a_first_attempt_may_come_late() {
    keeps_its_promises(80_004_364, 1_400);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let plan = Plan { seed: 99, ..PLAN };
    assert_eq!(run(&plan).digest, run(&plan).digest);
}

/// Bugs that are put back on purpose are found, and soon: else all the silence above means nothing.
#[test]
fn what_is_sabotaged_is_found() {
    let rule_of = |sabotage: Sabotage| {
        let plans = (1..=20).map(|seed| Plan { seed, sabotage, ..PLAN });
        let found = plans.filter_map(|plan| run(&plan).violation).map(|(violation, _)| violation.rule).next();
        found.unwrap_or("nothing")
    };
    assert!(rule_of(Sabotage::EarlyEffects).ends_with("is durable"));
    assert_ne!(rule_of(Sabotage::NoSentMark), "nothing");
}

/// Transactions, and named objects that consumers share.
const SHARING: Plan = Plan { transactions: true, ..PLAN };

#[test]
fn transactions_and_shared_objects_keep_their_promises() {
    // The last two send, and accept, in a transaction over a link that the broker has ended.
    let special = [(42_003, 2_000), (61_034, 2_000)];
    for (seed, operations) in (1..=8).map(|seed| (seed, SHARING.operations)).chain(special) {
        if let Some((violation, trace)) = run(&Plan { seed, operations, ..SHARING }).violation {
            panic!("seed {seed}: {violation}\n{}", trace.join("\n"));
        }
    }
}

#[test]
fn sabotaged_transactions_and_shared_objects_are_found() {
    let atomic = "transactions are atomic";
    let bugs = [
        (Sabotage::SplitCommit, atomic),
        (Sabotage::EarlySends, atomic),
        (Sabotage::FreeEnlisted, "messages are held"),
        (Sabotage::NoCopies, "shared objects"),
    ];
    for (sabotage, rule) in bugs {
        let plans = (1..=40).map(|seed| Plan { seed, sabotage, ..SHARING });
        let mut found = plans.filter_map(|plan| run(&plan).violation).map(|(violation, _)| violation.rule);
        assert!(found.any(|found| found == rule), "{sabotage:?} is not found by the rule \"{rule}\"");
    }
}

#[test]
fn linked_brokers_lose_and_double_nothing() {
    for brokers in [2, 3] {
        let mut confirmed = 0;
        for seed in 1..=15 {
            let outcome = network::run(&Plan { seed, operations: 300, brokers, ..PLAN });
            if let Some((violation, trace)) = outcome.violation {
                panic!("{brokers} brokers, seed {seed}: {violation}\n{}", trace.join("\n"));
            }
            confirmed += outcome.tally.confirmed;
        }
        assert!(confirmed > 300, "only {confirmed} messages were confirmed");
    }
}

#[test]
fn equal_ways_carry_equal_shares() {
    for seed in 1..=4 {
        let outcome = network::run_shares(&Plan { seed, operations: 150, ..PLAN });
        assert!(outcome.violation.is_none(), "seed {seed}: {:?}", outcome.violation);
        assert!(outcome.tally.delivered >= 150 && outcome.tally.crashes > 0);
    }
    let found = network::run_shares(&Plan { sabotage: Sabotage::NeglectedRoute, ..PLAN }).violation;
    assert_eq!(found.map(|(violation, _)| violation.rule), Some("shares"));
}

#[test]
fn no_confirmed_message_ends_in_silence_whatever_operators_do() {
    let mut confirmed = 0;
    // In 5 and 12 messages wait for a renamed broker behind some that are in doubt.
    // In 21 and 22 a broker is replaced before all its neighbours have seen that it is dead.
    for seed in [5, 12, 21, 22] {
        let outcome = network::run_operators(&Plan { seed, operations: 40, ..PLAN });
        if let Some((violation, trace)) = outcome.violation {
            panic!("seed {seed}: {violation}\n{}", trace.join("\n"));
        }
        confirmed += outcome.tally.confirmed;
    }
    assert!(confirmed > 40, "only {confirmed} messages were confirmed");
}

#[test]
fn the_ledger_finds_publications_that_the_ways_have_lost() {
    let plans =
        (1..=20).map(|seed| Plan { seed, sabotage: Sabotage::NoReceipts, operations: 40, trace: 0, ..PLAN });
    let mut found = plans.filter_map(|plan| network::run_operators(&plan).violation);
    assert!(found.any(|(found, _)| found.rule == "ledger: kept"));
}

#[test]
fn the_ledger_finds_other_faults_of_operators_days() {
    // Without a sabotage these histories are sound.
    for (sabotage, seed) in
        [(Sabotage::NoHearsay, 22), (Sabotage::CopyAccepted, 4), (Sabotage::NoDeadLetters, 1)]
    {
        let found =
            network::run_operators(&Plan { seed, sabotage, operations: 40, trace: 0, ..PLAN }).violation;
        assert_eq!(found.map(|(found, _)| found.rule), Some("ledger: kept"), "{sabotage:?}");
    }
}

#[test]
fn bugs_of_links_are_found() {
    let bugs = [
        (Sabotage::EarlyEffects, "numbers"),
        (Sabotage::FreedAtCut, "holder"),
        (Sabotage::OldLineKept, ""),
        (Sabotage::NumbersInBlocks, "numbers"),
    ];
    for (sabotage, rule) in bugs {
        let plans = (1..=400).map(|seed| Plan { seed, sabotage, operations: 600, ..PLAN });
        let mut found = plans.filter_map(|plan| network::run(&plan).violation);
        assert!(found.any(|(found, _)| found.rule.contains(rule)), "{sabotage:?} is never found");
    }
}

#[test]
fn the_same_seed_gives_linked_brokers_the_same_history() {
    let plan = Plan { seed: 99, ..PLAN };
    assert_eq!(network::run(&plan).digest, network::run(&plan).digest);
}

#[test]
fn a_cluster_keeps_the_promises_of_one_broker() {
    let mut confirmed = 0;
    for seed in 1..=6 {
        let outcome = crate::run::run_cluster(&Plan { seed, operations: 800, ..SHARING });
        if let Some((violation, trace)) = outcome.violation {
            panic!("seed {seed}: {violation}\n{}", trace.join("\n"));
        }
        confirmed += outcome.tally.confirmed;
    }
    assert!(confirmed > 200, "only {confirmed} messages were confirmed");
}

#[test]
fn each_rule_of_clusters_that_is_taken_away_is_found() {
    use Sabotage::{
        EarlyLeader, ForgetfulMember, HastyFollower, NoLease, NoSwept, OwnDisk, UnsafeCheckpoint,
    };
    for sabotage in [EarlyLeader, OwnDisk, UnsafeCheckpoint, NoLease, ForgetfulMember, HastyFollower, NoSwept]
    {
        let run = |seed, sabotage| {
            crate::run::run_cluster(&Plan { seed, sabotage, operations: 1_000, trace: 0, ..SHARING })
        };
        assert!((1..=60).any(|seed| run(seed, sabotage).violation.is_some()), "{sabotage:?} is never found");
    }
}

#[test]
fn listeners_get_what_they_may_have_and_nothing_else() {
    let mut delivered = 0;
    for seed in 1..=12 {
        let outcome = topics::run(&Plan { seed, operations: 500, ..PLAN });
        if let Some((violation, trace)) = outcome.violation {
            panic!("seed {seed}: {violation}\n{}", trace.join("\n"));
        }
        delivered += outcome.tally.delivered;
    }
    assert!(delivered > 500, "only {delivered} messages were delivered");
}

#[test]
fn bugs_of_listeners_and_rights_are_found() {
    for (sabotage, rule) in [(Sabotage::NoCopies, "listeners"), (Sabotage::ForgottenRights, "rights")] {
        let plans = (1..=60).map(|seed| Plan { seed, sabotage, operations: 500, ..PLAN });
        let mut found =
            plans.filter_map(|plan| topics::run(&plan).violation).map(|(violation, _)| violation.rule);
        assert!(found.any(|found| found == rule), "{sabotage:?} is not found by the rule \"{rule}\"");
    }
}
