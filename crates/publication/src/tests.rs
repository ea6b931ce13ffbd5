//! An exhaustive search of small networks. `script` says what is published and who is owed it, `world` connects the machines, and
//! `search` visits every state.

mod script;
mod search;
mod world;

use crate::inbox::{Action, Inbox, Input};
use crate::{Time, Transfer};
use search::search;
use world::{Bug, Fault, Rules};

const TWO_HUBS: &[Fault] = &[Fault::NewHub];
const REPLACED_HUB: &[Fault] = &[Fault::NewHub, Fault::HubLost];

#[track_caller]
fn holds(script: &str, faults: &'static [Fault]) {
    let (states, violation) = search(&Rules::new(script, faults, None));
    assert_eq!(violation, None, "{script}");
    println!("{script}: {states} states");
}

#[test]
fn a_replaced_hub_and_a_new_role_keep_order_and_delivery() {
    holds("subscribe learn w w", REPLACED_HUB);
    holds("subscribe learn w w", &[Fault::NewRole, Fault::Eviction]);
}

#[test]
fn a_link_filter_keeps_them() {
    holds("subscribe learn x w", TWO_HUBS);
}

#[test]
fn a_subscription_that_begins_during_a_backlog_misses_nothing() {
    holds("learn c subscribe later w learn w", &[]);
}

#[test]
fn the_audience_outlasts_a_change_of_mode() {
    holds("learn c close c learn c", &[]);
    holds("subscribe learn c join c- c", &[]);
}

#[test]
fn no_event_falls_between_interest_and_publications() {
    holds("learn c interest c clear c learn c", &[]);
}

#[test]
fn restores_reorder_nothing() {
    holds("subscribe learn w w", &[Fault::HubRestored, Fault::ReceiverRestored]);
}

#[test]
fn two_origins_share_a_receiver() {
    holds("w' subscribe learn w w' w'", &[]);
}

#[test]
fn each_planted_bug_is_found() {
    let bugs: [(Bug, &str, &[Fault]); 12] = [
        (Bug::NoPredecessor, "subscribe learn w w", &[]),
        (Bug::EvictedIsNothing, "subscribe learn w w", &[Fault::NewHub, Fault::Eviction]),
        (Bug::StoredIsDelivered, "subscribe learn w", REPLACED_HUB),
        (Bug::FilteredIsNothing, "subscribe learn x w", TWO_HUBS),
        (Bug::StaleRosterTrusted, "subscribe learn w c", TWO_HUBS),
        (Bug::NoRereading, "subscribe learn w w", TWO_HUBS),
        (Bug::OneReportSuffices, "subscribe learn w", TWO_HUBS),
        (Bug::OldReportCounts, "subscribe learn w", REPLACED_HUB),
        (Bug::CurrentModeDecides, "learn c close", &[]),
        (Bug::JoinOvertakesAtChannel, "learn c join c", &[]),
        (Bug::JoinOvertakesAtFilters, "subscribe learn w join c", &[]),
        (Bug::BacklogNotNumbered, "learn interest c clear learn c", &[]),
    ];
    for (bug, script, faults) in bugs {
        let (_, violation) = search(&Rules::new(script, faults, Some(bug)));
        assert!(violation.is_some(), "{bug:?} is not found");
    }
}

#[test]
fn a_skipped_publication_stays_unconfirmed_and_is_delivered_late() {
    let transfer = |number: u64| Input::Transferred {
        transfer: Transfer {
            number,
            previous: number - 1,
            has_body: true,
            roster: Time(0),
            audience: Time(0),
        },
        message: Some(number),
        subscribed: Time(0),
    };
    let mut inbox = Inbox::default();
    assert_eq!(inbox.step(transfer(3)), [Action::Hold(3)]);
    assert_eq!((inbox.step(Input::Skip), inbox.confirmed()), (vec![Action::Deliver(3)], 0));
    assert_eq!((inbox.step(transfer(1)), inbox.confirmed()), (vec![Action::Deliver(1)], 1));
    assert_eq!(inbox.step(transfer(1)), [Action::Drop(1)]);
    inbox.step(Input::GiveUp);
    assert_eq!(inbox.confirmed(), 3);
}

#[test]
fn a_time_follows_those_seen_even_if_the_clock_is_behind() {
    assert_eq!((Time(7).next(3), Time(7).next(20)), (Time(8), Time(20)));
}

mod long {
    use super::{Fault, REPLACED_HUB, TWO_HUBS, holds};

    #[test]
    fn longer_scripts_hold_under_faults() {
        holds("subscribe learn w w", &[Fault::NewHub, Fault::HubLost, Fault::Eviction]);
        holds("subscribe learn x u w", TWO_HUBS);
        holds("subscribe learn x w", REPLACED_HUB);
        holds("subscribe learn c join c", REPLACED_HUB);
        holds("learn c close c", REPLACED_HUB);
        holds("learn interest c c clear learn c", &[]);
    }
}
