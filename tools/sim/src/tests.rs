//! Short runs with fixed seeds; long ones are `cargo xtask sim`.

mod long;

use crate::broker::Sabotage;
use crate::network::Changes;
use crate::profile::{Feature, Features, Profile};
use crate::run::{Outcome, Plan, run, run_cluster};
use crate::world::Tally;
use crate::{disks, network, sites, topics};

/// Regression seeds and planted bugs keep the profile with which they were found. For most of them it is this one.
pub(crate) const PLAN: Plan = Plan {
    seed: 1,
    profile: Profile { features: Features::NONE },
    operations: 400,
    sabotage: Sabotage::None,
    calm: false,
    transactions: false,
    brokers: 2,
    narrow: false,
    changes: None,
    trace: 60,
};

const FULL: Plan = Plan { profile: Profile::FULL, ..PLAN };

/// A plan with the profile that the command line gives this seed.
fn of_seed(seed: u64, plan: Plan) -> Plan {
    Plan { seed, profile: Profile::of_seed(seed), ..plan }
}

/// Runs a history. A violation fails the test, with its trace.
#[track_caller]
fn passes(run: fn(&Plan) -> Outcome, plan: Plan) -> Tally {
    let outcome = run(&plan);
    if let Some((violation, trace)) = outcome.violation {
        panic!("--seed {} {}: {violation}\n{}", plan.seed, plan.profile, trace.join("\n"));
    }
    outcome.tally
}

#[track_caller]
fn keeps_its_promises(seed: u64, operations: u64) {
    passes(run, Plan { seed, operations, ..PLAN });
}

/// Some history of the seeds up to `last` shows a sabotage, by a rule whose name has this text.
///
/// The seed of the plan is tried first. A change of the engine can shift histories: the search then takes longer, and prints a better seed.
#[track_caller]
fn is_found(plan: Plan, last: u64, rule: &str, run: fn(&Plan) -> Outcome) {
    let mut seeds = [plan.seed].into_iter().chain((1..=last).filter(|seed| *seed != plan.seed));
    let shows = |&seed: &u64| {
        run(&Plan { seed, trace: 0, ..plan }).violation.is_some_and(|(it, _)| it.rule.contains(rule))
    };
    let Some(seed) = seeds.find(shows) else { panic!("{:?} is not found by \"{rule}\"", plan.sabotage) };
    println!("{:?} is found by \"{rule}\" with seed {seed}", plan.sabotage);
}

#[test]
fn no_promise_is_broken() {
    for seed in 1..=8 {
        passes(run, of_seed(seed, PLAN));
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

/// In seed 60 the object loses its expiry queue while such an event is under way. In seed 321 the event is only in memory.
#[test]
fn an_event_that_waited_for_expiry_may_come_late() {
    for (seed, operations) in [(60, 1_700), (321, 1_400)] {
        passes(run, of_seed(seed, Plan { operations, transactions: true, ..PLAN }));
    }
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
    let plan = Plan { seed: 99, ..FULL };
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
    for seed in 1..=8 {
        passes(run, of_seed(seed, SHARING));
    }
    // These send, and accept, in a transaction over a link that the broker has ended.
    for seed in [42_003, 61_034] {
        passes(run, Plan { seed, operations: 2_000, ..SHARING });
    }
}

#[test]
fn sabotaged_transactions_and_shared_objects_are_found() {
    let atomic = "transactions are atomic";
    let bugs = [
        (Sabotage::SplitCommit, atomic, 84),
        (Sabotage::EarlySends, atomic, 1),
        (Sabotage::FreeEnlisted, "messages are held", 24),
        (Sabotage::NoCopies, "shared objects", 1),
    ];
    for (sabotage, rule, seed) in bugs {
        is_found(Plan { seed, sabotage, ..SHARING }, 40, rule, run);
    }
}

#[test]
fn linked_brokers_lose_and_double_nothing() {
    for brokers in [2, 3] {
        let plans = (1..=15).map(|seed| of_seed(seed, Plan { operations: 300, brokers, ..PLAN }));
        let confirmed: u64 = plans.map(|plan| passes(network::run, plan).confirmed).sum();
        assert!(confirmed > 300, "only {confirmed} messages were confirmed");
    }
}

#[test]
fn narrow_lines_keep_the_promises_through_cuts_in_large_transfers() {
    let plans = (1..=3).map(|seed| Plan { seed, operations: 300, narrow: true, ..FULL });
    let tallies: Vec<Tally> = plans.map(|plan| passes(network::run, plan)).collect();
    assert!(tallies.iter().any(|tally| tally.cut_transfers > 0 && tally.delivered > 20), "{tallies:?}");
}

#[test]
fn equal_ways_carry_equal_shares() {
    for seed in 1..=4 {
        let tally = passes(network::run_shares, of_seed(seed, Plan { operations: 150, ..PLAN }));
        assert!(tally.delivered >= 150 && tally.crashes > 0);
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
        confirmed += passes(network::run_operators, Plan { seed, operations: 40, ..PLAN }).confirmed;
    }
    confirmed += passes(network::run_operators, Plan { operations: 40, ..FULL }).confirmed;
    assert!(confirmed > 40, "only {confirmed} messages were confirmed");
}

/// The damage takes the record that made `$topics`.
#[test]
fn a_salvaged_subscription_keeps_its_backlog_when_its_subscriber_returns() {
    passes(network::run_operators, Plan { seed: 23, operations: 100, ..PLAN });
}

/// The same at a broker that only forwards publications.
#[test]
fn the_salvaged_joins_to_peers_read_the_log_of_topics() {
    passes(network::run_operators, of_seed(453, Plan { operations: 100, transactions: true, ..PLAN }));
}

/// The same at a rebuilt broker, where only the publications that it keeps for returning subscribers are left.
#[test]
fn a_salvage_without_the_log_of_topics_does_not_take_kept_publications_again() {
    passes(network::run_operators, of_seed(99, Plan { operations: 100, transactions: true, ..PLAN }));
}

/// The leaf is replaced, and its hub forwards the publications that waited for it before its subscriber is back.
#[test]
fn a_replaced_leaf_gets_the_publications_that_were_kept_for_its_predecessor() {
    let profile = Profile { features: Features::NONE.with(Feature::Leaves) };
    passes(network::run_operators, Plan { seed: 26, profile, operations: 40, ..PLAN });
}

/// The ledger notices this sabotage.
#[track_caller]
#[test]
fn a_tail_that_is_lost_unnoticed_after_an_orderly_stop_is_found() {
    let plan = Plan { seed: 6, sabotage: Sabotage::NoWitness, operations: 40, ..PLAN };
    is_found(plan, 60, "recovery", network::run_operators);
}

#[test]
fn the_same_seed_gives_linked_brokers_the_same_history() {
    let plan = Plan { seed: 99, ..FULL };
    assert_eq!(network::run(&plan).digest, network::run(&plan).digest);
}

#[test]
fn a_cluster_keeps_the_promises_of_one_broker() {
    let plans = (1..=6).map(|seed| of_seed(seed, Plan { operations: 800, ..SHARING }));
    let confirmed: u64 = plans.map(|plan| passes(run_cluster, plan).confirmed).sum();
    assert!(confirmed > 200, "only {confirmed} messages were confirmed");
}

/// One member has lost its disk, and the other needs the whole state before the elected member has a majority.
#[test]
fn an_elected_member_sends_its_state_before_it_leads() {
    passes(run_cluster, of_seed(72, Plan { operations: 1_850, ..SHARING }));
}

#[test]
fn site_switches_lose_only_what_the_replaced_site_lists() {
    let mut all = [0; 3];
    for seed in [1, 4] {
        let tally = passes(sites::run, of_seed(seed, Plan { operations: 600, ..PLAN }));
        let counts = [tally.confirmed, tally.stops, tally.restores];
        all = std::array::from_fn(|at| all[at] + counts[at]);
    }
    assert!(all.iter().all(|count| *count > 0), "confirmed, planned, forced: {all:?} is no trial");
}

#[test]
fn a_leader_that_a_switch_has_made_a_learner_hands_over() {
    passes(sites::run, Plan { seed: 592, operations: 2_000, ..PLAN });
}

#[test]
fn listeners_get_what_they_may_have_and_nothing_else() {
    let plans = (1..=12).map(|seed| of_seed(seed, Plan { operations: 500, ..PLAN }));
    let delivered: u64 = plans.map(|plan| passes(topics::run, plan).delivered).sum();
    assert!(delivered > 500, "only {delivered} messages were delivered");
}

/// The crash leaves a publication in `$topics`, so the subscriptions read it again after the start.
#[test]
fn a_withheld_publication_is_not_delivered_after_a_crash() {
    for seed in [120, 161] {
        passes(topics::run, Plan { seed, operations: 2_000, ..PLAN });
    }
}

#[test]
fn hubs_and_branches_deliver_each_message_once_and_in_order() {
    let plans = (1..=2).map(|seed| of_seed(seed, Plan { operations: 300, ..PLAN }));
    let confirmed: u64 = plans.map(|plan| passes(network::run_branches, plan).confirmed).sum();
    assert!(confirmed > 60, "only {confirmed} messages were confirmed");
}

/// Seed 4 ends with a hub that is cut off with unconfirmed messages, and gets consumers.
#[test]
fn a_relay_that_is_cut_off_delivers_no_resent_message() {
    passes(network::run_branches, of_seed(4, Plan { operations: 30, ..PLAN }));
}

/// Two routes wait at different messages, and the cache holds neither. Loading one must not evict the other again and again.
#[test]
fn routes_that_wait_do_not_reload_their_messages_for_ever() {
    let features = Features::NONE.with(Feature::Policies).with(Feature::Groups);
    let profile = Profile { features };
    passes(network::run_branches, Plan { seed: 75, profile, operations: 250, ..PLAN });
}

/// A leaf's former route leads over a hub that is cut off from the owner, so that hub answers no claim.
#[test]
fn recalls_pause_while_a_hub_is_cut_off() {
    let features = Features::NONE.with(Feature::Groups).with(Feature::Leaves);
    let profile = Profile { features };
    passes(network::run_branches, Plan { seed: 68, profile, operations: 320, ..PLAN });
}

/// A half-open link keeps the statement of a former owner alive, so the others send its messages home again.
#[test]
fn messages_do_not_go_back_and_forth_while_brokers_disagree_about_an_owner() {
    let profile = Profile::of_seed(261);
    passes(network::run_branches, Plan { seed: 261, profile, operations: 410, ..PLAN });
}

/// A hub sees one consumer and returns the messages without a group. Their entry brokers still see two.
#[test]
fn messages_without_a_key_do_not_go_back_and_forth() {
    passes(network::run_branches, of_seed(47, Plan { operations: 350, ..PLAN }));
}

/// The leaf learns the new owner from one hub, and sends through the other, which still sees the claim.
#[test]
fn a_hub_on_a_slow_line_does_not_return_messages_for_the_new_owner() {
    passes(network::run_branches, of_seed(230, Plan { operations: 600, ..PLAN }));
}

/// The consumer of a leaf has left, and its only link leads back to where the messages came from.
#[test]
fn messages_of_a_group_wait_for_the_next_owner_without_a_consumer() {
    passes(network::run_branches, of_seed(150, Plan { operations: 600, ..PLAN }));
}

/// In seed 191 the recall waits for a restarting neighbour, and in seed 142 for the claim of a hub that is cut off.
#[test]
fn a_recall_that_must_wait_does_not_repeat_other_recalls() {
    for (seed, operations) in [(191, 410), (142, 520)] {
        passes(network::run_branches, of_seed(seed, Plan { operations, ..PLAN }));
    }
}

/// Both queues have an idle consumer at another broker, and the cache holds neither backlog.
#[test]
fn two_backlogs_are_not_read_again_without_a_pause() {
    passes(network::run_branches, of_seed(38, Plan { operations: 600, ..PLAN }));
}

/// One hub has earlier messages of a group, and does not hear that the other one claims it.
#[test]
fn a_leaf_keeps_the_order_while_its_hubs_are_cut_off_from_each_other() {
    passes(network::run_branches, of_seed(180, Plan { operations: 600, ..PLAN }));
}

/// A leaf restarts just after its groups have moved, while its hub forwards them to the new owner. Later, that hub is lost.
#[test]
fn a_route_to_a_former_owner_blocks_nothing_after_its_messages_are_consumed() {
    passes(network::run_branches, of_seed(127, Plan { operations: 600, ..PLAN }));
}

/// In seed 183 a leaf hears that its messages have left the former owner before it knows the new one. In seed 396 a hub sees a claim
/// among the old entries of a peer that has just reconnected, and in seed 720 it uses those of a leaf.
#[test]
fn old_or_incomplete_routing_entries_end_no_wait() {
    for (seed, operations) in [(183, 320), (396, 600), (720, 600)] {
        passes(network::run_branches, of_seed(seed, Plan { operations, ..SHARING }));
    }
}

/// The former owner has kept messages through its own claim, and a broker that was cut off owns their key too.
#[test]
fn a_second_owner_gets_no_messages_before_those_of_the_first() {
    passes(network::run_branches, of_seed(3519, Plan { operations: 300, ..SHARING }));
}

/// A reply says that the messages have gone on, while an old entry still names their former owner.
#[test]
fn an_old_entry_of_the_former_owner_ends_no_holding() {
    passes(network::run_branches, of_seed(10_500_503, Plan { operations: 300, narrow: true, ..SHARING }));
}

/// A dispatch is due when the second hub's answer arrives.
#[test]
fn a_leaf_reviews_the_owners_before_it_forwards() {
    passes(network::run_branches, of_seed(83, Plan { operations: 600, ..SHARING }));
}

/// A claim ends while both are away, and the owner is back first.
#[test]
fn a_group_waits_for_a_relay_that_was_lost_with_its_owner() {
    passes(network::run_branches, of_seed(9_700_085, Plan { operations: 200, narrow: true, ..SHARING }));
}

/// The relay has said that it holds nothing, and is lost before the next message asks for the recall that the group still needs.
#[test]
fn a_recall_that_is_due_does_not_wait_for_an_empty_relay() {
    passes(network::run_branches, of_seed(9_800_112, Plan { operations: 300, narrow: true, ..SHARING }));
}

/// Two brokers each take the other for the way to the owner.
#[test]
fn recalls_pause_while_brokers_disagree_about_a_route() {
    passes(network::run_branches, of_seed(659, Plan { operations: 500, ..SHARING }));
}

/// Seed 93 interrupts the return of groups, and seed 195 that of an exclusive queue.
#[test]
fn a_relay_forwards_no_rest_of_a_backlog_that_has_partly_gone_home() {
    for (seed, operations) in [(93, 8), (195, 8)] {
        let profile = Profile { features: Features::NONE };
        passes(network::run_outages, Plan { seed, profile, operations, ..PLAN });
    }
}

/// A relay that had just started stamped publications again.
#[test]
fn publications_keep_their_order_when_hubs_restart() {
    for seed in [1, 7] {
        passes(network::run_order, Plan { operations: 200, ..of_seed(seed, PLAN) });
    }
}

#[test]
fn a_filtered_join_that_is_created_during_an_outage_leaks_nothing() {
    passes(network::run_order, Plan { operations: 60, changes: Some(Changes::Joins), ..of_seed(1, PLAN) });
}

/// A relay stamped a join's copy (21), or took it for a resent publication (77). A leaf replaced its hub's barrier (69).
#[test]
fn joins_keep_the_order_of_publications() {
    for seed in [21, 69, 77] {
        passes(network::run_order, Plan { operations: 200, ..of_seed(seed, PLAN) });
    }
}

/// A hub's event waited behind that of a leaf, and lost its own barrier. A hub joined on what it had only from the other hub.
#[test]
fn joins_from_leaves_and_hubs_keep_their_barriers() {
    for (seed, operations) in [(10_600_425, 400), (10_800_049, 100)] {
        passes(network::run_order, Plan { operations, ..of_seed(seed, PLAN) });
    }
}

/// A leaf that got the event of another leaf through a second join could not tell whose barrier it had.
#[test]
fn a_chain_of_joins_from_leaf_to_leaf_keeps_the_order() {
    passes(network::run_order, Plan { operations: 260, ..of_seed(13_100_002, PLAN) });
}

/// A hub dropped a leaf's overtaken publication, and then published the copy of the leaf's join ahead of the leaf's other topics.
#[test]
fn the_join_of_a_leaf_does_not_publish_an_overtaken_publication_again() {
    passes(network::run_order, Plan { operations: 400, ..of_seed(13_301_693, PLAN) });
}

/// A hub resent a leaf's publication, and took it for confirmed because the copy of a join with its origin waited at the receiver.
#[test]
fn the_resent_copy_of_a_join_does_not_confirm_its_publication() {
    passes(network::run_order, Plan { operations: 400, ..of_seed(13_400_986, PLAN) });
}

/// A hub took an event that one leaf had joined to another for the latest publication of the first.
#[test]
fn a_joined_event_that_another_leaf_publishes_is_no_predecessor_of_its_first_leaf() {
    let profile = Profile { features: Features::NONE.with(Feature::Leaves) };
    passes(network::run_order, Plan { seed: 14_300_602, operations: 400, profile, ..PLAN });
}

/// A relay answered in the place of a neighbour whose entries had just arrived, so the entry broker gave up its copies.
#[test]
fn a_relay_does_not_take_a_new_neighbour_for_an_old_release() {
    passes(network::run_order, Plan { operations: 400, ..of_seed(10_601_516, PLAN) });
}

/// A follower of three in seed 48, and a synchronous standby in seed 49.
#[test]
fn compaction_leaves_a_full_member_the_room_for_a_checkpoint() {
    for seed in [48, 49] {
        passes(disks::run, of_seed(seed, PLAN));
    }
}

/// Two sites, two single brokers, and a cluster.
#[test]
fn producers_continue_when_half_of_a_full_disk_is_drained() {
    for seed in [1, 2, 3, 24] {
        assert!(passes(disks::run, of_seed(seed, PLAN)).confirmed > 100);
    }
}

/// Slow disks and lines, an absence, small disks and an isolated leader. `test_cluster_health.py` has the other incidents, with processes.
#[test]
fn a_cluster_serves_while_a_majority_can_write() {
    for seed in [3, 4, 70_052, 7, 8, 81_005, 91_125] {
        let plan = Plan { operations: sites::maintenance::INCIDENT, ..PLAN };
        assert!(passes(sites::maintenance::run, of_seed(seed, plan)).confirmed > 100);
    }
}

#[test]
fn two_lagging_members_do_not_wait_for_each_other() {
    assert!(passes(sites::maintenance::run_lagging_pair, of_seed(3, PLAN)).confirmed > 100);
}

/// A hand-over during each snapshot transfer, a long promise at a restart, and hand-overs that fail on a slow line.
#[test]
fn an_incident_leaves_nothing_behind_for_the_next() {
    for (seed, incidents) in [(930_009, 2), (930_018, 2), (930_159, 3), (930_441, 3)] {
        let profile = Profile::of_seed(seed);
        let plan = Plan { seed, profile, operations: incidents * sites::maintenance::INCIDENT, ..PLAN };
        assert!(passes(sites::maintenance::run, plan).confirmed > 100);
    }
}
