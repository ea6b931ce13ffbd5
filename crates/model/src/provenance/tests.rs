//! The golden bytes are those of release 0.6, whose brokers store and relay them.

use super::*;
use crate::id::BrokerId;
use crate::transit::Destination;

const STORE: StoreUid = StoreUid([0x11; 16]);
const BROKER: BrokerId = BrokerId([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]);

/// The entries in hexadecimal. One whose bytes are all the same is written as that byte.
fn hex(provenance: &Provenance) -> Vec<String> {
    let write = |entry: &Entry| match u128::from_be_bytes(*entry) {
        _ if *entry == [entry[0]; 16] => format!("{:02x}", entry[0]),
        number => format!("{number:032x}"),
    };
    provenance.0.iter().map(write).collect()
}

fn changed(mut provenance: Provenance, change: impl FnOnce(&mut Provenance)) -> Provenance {
    change(&mut provenance);
    provenance
}

fn joined(change: impl FnOnce(&mut Provenance)) -> Provenance {
    changed(Provenance::of_store(STORE), change)
}

fn redirection() -> Redirection {
    Redirection::new("office", &Destination { store: "to-rates".into(), broker: "office".into() })
}

#[test]
fn a_redirection_is_appended() {
    let provenance = joined(|it| it.push_redirection(redirection()));
    assert_eq!(hex(&provenance), ["11", "72656469726563747ea3f6e18b262ac6"]);
    assert!(provenance.has_redirection(redirection()));
    assert_eq!((provenance.redirections(), provenance.last_store()), (1, None));
}

#[test]
fn a_message_returns_with_its_ticket_alone() {
    const TICKET: &str = "22222222222222220000000000000107";
    let ticket = |event| Ticket::new(StoreUid([0x22; 16]), event);
    let mut provenance = joined(|it| it.set_ticket(ticket(0x107)));
    provenance.set_passed_on();
    provenance.set_passed_on();
    provenance.set_resend_marker(ResendMarker::new(BROKER));
    assert_eq!(hex(&provenance), ["726573656e642d3e0a0c0e1012141618", TICKET, "11", "fb"]);
    assert_eq!(provenance.resend_marker(), Some(ResendMarker::new(BROKER)));

    provenance.begin_return();
    provenance.begin_return();
    assert_eq!(hex(&provenance), ["ff", TICKET, "11"]);
    assert_eq!(provenance.id_at_entry_broker(), Some(0x107));

    provenance.end_return();
    assert_eq!(provenance.redeem_ticket(|event| Some(Ticket::new(STORE, event))), None);
    assert_eq!(provenance.redeem_ticket(|event| Some(ticket(event))), Some(0x107));
    assert_eq!(provenance, Provenance::of_store(STORE));
}

#[test]
fn the_markers_of_publications_stand_first() {
    let subscription = FillMarker::of_subscription("prices", "all");
    let queue = FillMarker::of_virtual_queue("orders", "Consumer.A");
    let mut provenance = joined(|it| it.add_subscription_markers(&[subscription]));
    provenance.add_subscription_markers(&[subscription]);
    provenance.add_fill_markers([queue]);
    provenance.set_second_copy();
    assert_eq!(
        hex(&provenance),
        ["fc", "13ab0a520364433f42c3fa2cf0b8df58", "b62041998d378cd8e6d4f03b5406970c", "fa", "11"]
    );
    assert!(provenance.is_second_copy() && provenance.has_fill_markers(queue, subscription));
    assert!(!provenance.has_fill_markers(subscription, queue));
    assert_eq!(provenance.without_subscription_markers(), Provenance::of_store(STORE));
}

#[test]
fn a_copy_names_its_publication() {
    let origin = Origin { store: StoreUid([0x22; 16]), event: 0x107 };
    let provenance = joined(|it| it.set_copied_publication(origin));
    assert_eq!(hex(&provenance), ["636f70792d6f663a0000000000000107", "dd", "11"]);
    assert_eq!(provenance.copied_publication(), Some(origin));
    assert!(!provenance.has_passed(|store| store == origin.store));
}

#[test]
fn a_retained_publication_has_its_stamp_first() {
    const STAMP: &str = "0000000000000107090a0b0c0d0e0f10";
    let stamp = RetainStamp::new(0x107, BROKER);
    assert!(stamp.time() == 0x107 && stamp.is_of(BROKER) && !stamp.is_of(BrokerId::default()));
    for (change, expected) in [
        (RetainedChange::Published, &[STAMP][..]),
        (RetainedChange::Late, &[STAMP, "fd"]),
        (RetainedChange::Removed, &[STAMP, "fe"]),
    ] {
        let provenance = Provenance::of_retained(stamp, change);
        assert_eq!(hex(&provenance), expected);
        assert_eq!((provenance.retain_stamp(), provenance.retained_change()), (Some(stamp), change));
    }
}

#[test]
fn markers_do_not_make_a_message_joined() {
    let markers: [fn(&mut Provenance); 5] = [
        |it| it.push_redirection(redirection()),
        |it| it.set_resend_marker(ResendMarker::new(BROKER)),
        Provenance::set_passed_on,
        Provenance::begin_return,
        Provenance::set_second_copy,
    ];
    for add in markers {
        assert!(!changed(Provenance::default(), add).is_joined());
        assert_eq!(joined(add).source(), Some(STORE));
    }
}

#[test]
fn the_oldest_stores_are_forgotten_and_subscription_markers_stay() {
    let marker = FillMarker::of_subscription("prices", "all");
    let mut provenance = joined(|it| it.add_subscription_markers(&[marker]));
    for number in 0..MAX_STORES as u128 {
        provenance.push_store(StoreUid(number.to_be_bytes()));
        provenance.forget_oldest_stores();
    }
    assert!(provenance.has_fill_marker(marker) && !provenance.has_passed(|store| store == STORE));
    assert_eq!(provenance.without_subscription_markers().entry_count(), MAX_STORES);
}

#[test]
fn only_whole_entries_are_decoded() {
    let provenance = joined(Provenance::set_passed_on);
    assert_eq!(Provenance::from_bytes(provenance.as_bytes()).as_ref(), Some(&provenance));
    assert_eq!(Provenance::from_bytes(&provenance.as_bytes()[1..]), None);
}

#[test]
fn an_order_stamp_reads_back_outlasts_long_routes_and_is_replaced_whole() {
    use super::{Digest, OrderStamp, Previous};
    let (own, other) = (StoreUid([1; 16]), StoreUid([2; 16]));
    let earlier = [own, other].map(|store| Previous::Publication(Origin { store, event: 7 }));
    let all = [Previous::None, Previous::Unknown, earlier[0], earlier[1]];
    let predecessors: Vec<_> = ["a", "b", "c", "d"].map(Digest::of_filter).into_iter().zip(all).collect();
    let stamp = OrderStamp { entry: Digest::of_broker(BrokerId([3; 16])), sequence: 9 };
    let (mut provenance, origin) = (Provenance::of_store(own), Origin { store: own, event: 20 });
    provenance.set_order_stamp(OrderStamp { sequence: 1, ..stamp }, origin, &predecessors[3..]);
    assert_eq!(provenance.entry_count(), 4);
    provenance.remove_order_stamp();
    assert_eq!(provenance, Provenance::of_store(own));
    provenance.set_order_stamp(stamp, origin, &predecessors);
    provenance.remove_order_stamp();
    assert_eq!(provenance, Provenance::of_store(own));
    provenance.set_order_stamp(stamp, origin, &predecessors);
    (0..100).for_each(|_| provenance.push_store(own));
    provenance.forget_oldest_stores();
    assert_eq!(provenance.order_stamp(origin), Some(stamp));
    assert_eq!(provenance.predecessors(origin).collect::<Vec<_>>(), predecessors);
    assert!(!provenance.has_passed(|store| store == other));
}

#[test]
fn consecutive_publications_have_equal_order_stamps() {
    use super::{Digest, OrderStamp, Previous};
    let stamped = |event| {
        let own = Origin { store: StoreUid([1; 16]), event };
        let previous = Previous::Publication(Origin { event: event - 1, ..own });
        let stamp = OrderStamp { entry: Digest::of_broker(BrokerId([3; 16])), sequence: event + 100 };
        let mut provenance = Provenance::default();
        provenance.set_order_stamp(stamp, own, &[(Digest::of_filter("a"), previous)]);
        provenance
    };
    assert_eq!(stamped(5), stamped(6));
}

#[test]
fn a_barrier_and_a_stamp_are_set_and_removed_independently() {
    use super::{Barrier, BarrierKind, Digest, OrderStamp, Previous};
    let barrier = Barrier { entry: Digest::of_broker(BROKER), sequence: 9, kind: BarrierKind::EntryBroker };
    let (origin, stamp) =
        (Origin { store: STORE, event: 20 }, OrderStamp { entry: barrier.entry, sequence: 3 });
    let mut provenance = joined(|_| ());
    for kind in [BarrierKind::LeafToHub, BarrierKind::LeafBeyondHub(BROKER)] {
        provenance.set_barrier(Some(Barrier { kind, ..barrier }));
        assert_eq!(provenance.barrier(), Some(Barrier { kind, ..barrier }));
    }
    provenance.set_barrier(Some(barrier));
    assert_eq!(hex(&provenance), [format!("f9626172{}0000000000000009", barrier.entry), "11".into()]);
    assert_eq!(provenance.order_stamp(origin), None);
    provenance.set_order_stamp(stamp, origin, &[(Digest::of_filter("a"), Previous::None)]);
    assert_eq!((provenance.barrier(), provenance.order_stamp(origin)), (Some(barrier), Some(stamp)));
    provenance.remove_order_stamp();
    assert_eq!(provenance.barrier(), Some(barrier));
    provenance.set_barrier(None);
    assert_eq!(provenance, Provenance::of_store(STORE));
}

#[test]
fn the_stamp_of_a_leaf_is_no_store_and_is_removed_like_any_other() {
    use super::{Digest, LeafStamp};
    let store = StoreUid([1; 16]);
    let mut provenance = Provenance::of_store(store);
    for (closings, is_routed) in [(Some(9), false), (None, true)] {
        let stamp = LeafStamp { hub: Digest::of_broker(BrokerId([3; 16])), closings, is_routed };
        provenance.set_leaf_stamp(stamp);
        assert_eq!((provenance.leaf_stamp(), provenance.entry_count()), (Some(stamp), 2));
        assert_eq!(provenance.source(), Some(store));
    }
    provenance.remove_order_stamp();
    assert_eq!(provenance, Provenance::of_store(store));
}
