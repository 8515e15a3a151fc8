//! Expected failures: each case asserts the right behaviour, and the product is known to fail that assertion.
//!
//! When a fix makes a case pass, make the case an ordinary test, and delete the limit from the reference.

use crate::replication::{
    A, A_WHILE, ALL_IDS, B, C, MINUTE, NEW, NOTHING, assert_now, for_each_check, with_stray_server,
};
use crate::world::Server::Writable;
use crate::world::World;
use crate::{CALM, failure_of};

/// The seeds of the cases with a lost clock, in which clients and subscribers act at random.
const CLOCK_SEEDS: std::ops::Range<u64> = 0..3;

/// Asserts that `case` fails, with a message that has every part of `symptom`.
#[track_caller]
fn assert_known_fault(symptom: &[&str], case: impl FnOnce()) {
    let Some(message) = failure_of(case) else {
        panic!(
            "the known fault {symptom:?} is gone; make its case an ordinary test, and update the reference"
        );
    };
    let is_expected = symptom.iter().all(|part| message.contains(part));
    assert!(is_expected, "the case of the known fault {symptom:?} fails for another reason: {message}");
}

/// See `reference/databases.md#limits`: a promotion beside a working primary looks like a test.
#[test]
fn a_missed_failover_in_a_pair_still_gives_the_former_primary_writers() {
    let wrong_list = format!("lists {A} instead of {B}");
    for lost in [&[0, 1][..], &[1, 2], &[0, 1, 2]] {
        for_each_check(ALL_IDS, |world| {
            world.deregister_server(C);
            world.wait(A_WHILE);
            lost.iter().for_each(|node| world.kill_member(*node));
            world.wait(A_WHILE);
            world.detach(B);
            world.wait(A_WHILE);
            world.crash_server(A);
            world.complete_promotion(B);
            world.wait(A_WHILE);
            world.take_writers();
            world.set_server(A, Writable);
            world.end_faults();
            assert_known_fault(&["WritersGetThePromotedData is broken", &wrong_list], || {
                world.wait(10 * MINUTE);
                let lists = Vec::from_iter(world.take_writers().into_values().flatten());
                assert!(lists.iter().all(|list| !list.contains(&A)), "{lists:?}");
            });
        });
    }
}

/// See `reference/databases.md#limits`: a stray writable server looks like a shard.
#[test]
fn a_stray_writable_server_of_a_new_service_still_gets_writers() {
    const SYMPTOM: &str = "the stray server gets writers";
    for (order, pause, writers) in [
        ([A, NEW, B], 0, &[A][..]),
        ([A, NEW, B], A_WHILE, &[A]),
        ([NEW, A, B], A_WHILE, &[A]),
        // Writers have had only the stray server, so an operator must move them.
        ([NEW, B, A], A_WHILE, NOTHING),
    ] {
        for ids in ALL_IDS {
            let mut world = with_stray_server(*ids, order, pause);
            assert_known_fault(&[SYMPTOM], || {
                let found = world.writers_at(0).unwrap();
                assert!(!found.contains(&NEW), "{SYMPTOM}: {found:?} after {order:?}, with {ids:?}");
                assert_now(&mut world, writers, NOTHING);
            });
        }
    }
}

/// See `reference/pushes.md#clocks`: the member that was ahead is lost before another has reached it.
#[test]
fn subscribers_of_a_lost_member_whose_clock_nobody_read_still_keep_an_outdated_list() {
    for seed in CLOCK_SEEDS {
        assert_known_fault(&["SubscriberHoldsCurrentList is broken", "ms ahead of the node"], || {
            World::new(seed, CALM).run_with_lost_clock(true);
        });
    }
}

/// Differs from the known fault by one working link, so the isolation alone causes that fault.
#[test]
fn subscribers_of_a_lost_member_get_lists_if_one_other_member_read_its_clock() {
    CLOCK_SEEDS.for_each(|seed| World::new(seed, CALM).run_with_lost_clock(false));
}

#[test]
fn an_expected_failure_fails_if_the_fault_is_gone_or_has_another_cause() {
    assert_known_fault(&["old", "list"], || panic!("an old list"));
    let gone = failure_of(|| assert_known_fault(&["old"], || {}));
    assert!(gone.as_ref().is_some_and(|message| message.contains("is gone")), "{gone:?}");
    let other = failure_of(|| assert_known_fault(&["old", "list"], || panic!("an empty list")));
    assert!(other.as_ref().is_some_and(|message| message.contains("another reason")), "{other:?}");
}
