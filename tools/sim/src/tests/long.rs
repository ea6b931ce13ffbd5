//! Planted bugs that the checkers take long to find. The stage `sim checkers` of `cargo xtask ci --long` runs these tests.

use super::*;

fn the_ledger_finds(sabotage: Sabotage, seed: u64) {
    let plan = Plan { seed, sabotage, operations: 40, ..PLAN };
    is_found(plan, 60, "ledger: kept", network::run_operators);
}

#[test]
fn the_ledger_finds_publications_that_the_ways_have_lost() {
    the_ledger_finds(Sabotage::NoReceipts, 1);
}

#[test]
fn the_ledger_finds_other_faults_of_operators_days() {
    the_ledger_finds(Sabotage::NoHearsay, 1);
    the_ledger_finds(Sabotage::CopyAccepted, 3);
    the_ledger_finds(Sabotage::NoDeadLetters, 1);
}

#[test]
fn bugs_of_links_are_found() {
    let bugs = [
        (Sabotage::EarlyEffects, "numbers", 1),
        (Sabotage::FreedAtCut, "holder", 6),
        (Sabotage::OldLineKept, "", 144),
        (Sabotage::NumbersInBlocks, "numbers", 47),
    ];
    for (sabotage, rule, seed) in bugs {
        let plan = Plan { seed, sabotage, operations: 600, ..PLAN };
        is_found(plan, 400, rule, network::run);
    }
}

#[test]
fn each_rule_of_clusters_that_is_taken_away_is_found() {
    let bugs = [
        (Sabotage::EarlyLeader, 1),
        (Sabotage::OwnDisk, 1),
        (Sabotage::UnsafeCheckpoint, 1),
        (Sabotage::NoLease, 5),
        (Sabotage::ForgetfulMember, 8),
        (Sabotage::HastyFollower, 2),
        (Sabotage::NoSwept, 1),
    ];
    for (sabotage, seed) in bugs {
        let plan = Plan { seed, sabotage, operations: 1_000, ..SHARING };
        is_found(plan, 60, "", run_cluster);
    }
}

#[test]
fn bugs_of_the_catch_up_and_of_the_lease_are_found() {
    for (sabotage, rule, seed) in [(Sabotage::HollowBackfill, "", 4), (Sabotage::OwnTimeoutLease, "one", 7)] {
        let plan = Plan { seed, sabotage, operations: sites::maintenance::INCIDENT, ..FULL };
        is_found(plan, 60, rule, sites::maintenance::run);
    }
}

#[test]
fn a_confirmation_without_the_synchronous_standby_is_found() {
    let plan = Plan { seed: 6, sabotage: Sabotage::NoStandbyWait, operations: 1_500, ..PLAN };
    is_found(plan, 60, "", sites::run);
}

#[test]
fn a_takeover_by_the_stalest_member_is_found() {
    let plan = Plan { seed: 73, sabotage: Sabotage::StaleCandidate, operations: 2_000, ..PLAN };
    is_found(plan, 200, "lost", sites::run);
}

#[test]
fn bugs_of_listeners_and_rights_are_found() {
    let bugs = [(Sabotage::NoCopies, "listeners", 9), (Sabotage::ForgottenRights, "rights", 14)];
    for (sabotage, rule, seed) in bugs {
        is_found(Plan { seed, sabotage, operations: 500, ..PLAN }, 60, rule, topics::run);
    }
}

#[test]
fn bugs_of_policies_and_groups_are_found() {
    let bugs = [
        (Sabotage::SkippedPolicy, "inherited settings", 1),
        (Sabotage::StalledPolicy, "policies are applied", 1),
        (Sabotage::IgnoredGroups, "one consumer per group", 2),
        (Sabotage::SwappedDeliveries, "order of a group", 2),
    ];
    for (sabotage, rule, seed) in bugs {
        is_found(Plan { seed, sabotage, ..FULL }, 200, rule, run);
    }
}

#[test]
fn bugs_of_virtual_topics_are_found() {
    let bugs = [
        (Sabotage::NoVirtualCopies, "virtual topics: all", 1),
        (Sabotage::RepeatedCopies, "virtual topics: once", 1),
    ];
    for (sabotage, rule, seed) in bugs {
        is_found(Plan { seed, sabotage, ..FULL }, 60, rule, topics::run);
    }
}

#[test]
fn bugs_of_hubs_and_branches_are_found() {
    let bugs = [
        (Sabotage::IgnoredGroups, "order of a key", 1),
        (Sabotage::ForgottenAcks, "once", 1),
        (Sabotage::RelayingLeaf, "a leaf relays nothing", 1),
        (Sabotage::NoVirtualCopies, "delivered", 1),
    ];
    for (sabotage, rule, seed) in bugs {
        is_found(Plan { seed, sabotage, operations: 300, ..FULL }, 60, rule, network::run_branches);
    }
}

#[test]
fn bugs_in_the_order_of_publications_are_found() {
    for (sabotage, seed) in [(Sabotage::NoOrderStamps, 1), (Sabotage::HastyFloor, 1)] {
        is_found(Plan { seed, sabotage, operations: 200, ..FULL }, 60, "order of a key", network::run_order);
    }
}

/// The faults that docs/adr/0017 is to remove. This list may only shrink.
#[test]
fn the_known_faults_of_changes_remain() {
    let faults = [
        (Changes::Hubs, "order of a key", 4),
        (Changes::Filters, "order of a key", 5),
        (Changes::Interest, "delivered", 6),
        (Changes::Switches, "order of a key", 4),
    ];
    for (changes, rule, seed) in faults {
        let plan = Plan { operations: 150, changes: Some(changes), ..of_seed(seed, FULL) };
        is_found(plan, 30, rule, network::run_order);
    }
}
