//! Expected failures: each case asserts the right behaviour, and the product is known to fail that assertion.
//!
//! When a fix makes a case pass, make the case an ordinary test, and delete the limit from the reference.

use crate::failure_of;
use crate::replication::{
    A, A_WHILE, ALL_IDS, B, C, MINUTE, NEW, NOTHING, assert_now, for_each_check, with_stray_server,
};
use crate::world::Server::Writable;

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

#[test]
fn an_expected_failure_fails_if_the_fault_is_gone_or_has_another_cause() {
    assert_known_fault(&["old", "list"], || panic!("an old list"));
    let gone = failure_of(|| assert_known_fault(&["old"], || {}));
    assert!(gone.as_ref().is_some_and(|message| message.contains("is gone")), "{gone:?}");
    let other = failure_of(|| assert_known_fault(&["old", "list"], || panic!("an empty list")));
    assert!(other.as_ref().is_some_and(|message| message.contains("another reason")), "{other:?}");
}
