//! The servers that writers get in a service with one primary, if its check reports only roles.

use crate::world::Server::{Frozen, Locked, ReadOnly, Stopped, Writable};
use crate::world::{FaultPlan, World};
use crate::{CALM, for_each_seed};

const A: u16 = 1;
const B: u16 = 2;
const C: u16 = 3;
const NEW: u16 = 4;
const NOTHING: &[u16] = &[];
const MINUTE: u64 = 60_000;
/// Enough for every change of health, also that of a frozen server.
const A_WHILE: u64 = 25_000;

#[test]
fn writers_get_one_primary_through_random_failovers() {
    for_each_seed("failovers", |seed| {
        let nodes = if seed.is_multiple_of(4) { 5 } else { 3 };
        World::new(seed, FaultPlan { nodes, skew: 20_000 * (seed % 2), ..CALM }).run_failovers()
    });
}

/// Returns a cluster in which A is the primary, and B and C are its replicas.
fn with_primary_a() -> World {
    let mut world = World::new(0, CALM);
    world.start_databases(true, false);
    assert_last(&mut world, &[A]);
    world
}

/// Returns a cluster in which B has replaced A, which has returned writable.
fn after_a_failover() -> World {
    let mut world = with_primary_a();
    world.set_server(A, Stopped);
    world.wait(A_WHILE);
    world.set_server(B, Writable);
    assert_next(&mut world, A_WHILE, &[&[A], NOTHING, &[B]]);
    world.set_server(A, Writable);
    assert_next(&mut world, A_WHILE, &[&[B]]);
    world
}

/// Waits, and asserts the lists that every member has had since the last assertion.
#[track_caller]
fn assert_next(world: &mut World, millis: u64, expected: &[&[u16]]) {
    world.wait(millis);
    let history = world.take_writers();
    assert!(history.len() >= 2, "{history:?}");
    for (node, lists) in history {
        assert_eq!(lists, expected, "at node {node}");
    }
}

/// Asserts the present list of every member.
#[track_caller]
fn assert_last(world: &mut World, expected: &[u16]) {
    world.take_writers();
    assert_next(world, 0, &[expected]);
}

#[test]
fn writers_follow_a_promotion_within_an_interval_and_a_second() {
    for former in [ReadOnly, Stopped] {
        let mut world = with_primary_a();
        world.set_server(A, former);
        assert_next(&mut world, A_WHILE, &[&[A], NOTHING]);
        world.set_server(B, Writable);
        assert_next(&mut world, 3_000, &[NOTHING, &[B]]);
    }
}

#[test]
fn a_promotion_counts_for_five_minutes_beside_a_working_primary() {
    for former in [ReadOnly, Stopped, Frozen, Locked] {
        let mut world = with_primary_a();
        world.set_server(B, Writable);
        assert_next(&mut world, 4 * MINUTE, &[&[A]]);
        world.set_server(A, former);
        world.wait(A_WHILE);
        assert_last(&mut world, &[B]);
        world.set_server(A, Writable);
        assert_next(&mut world, A_WHILE, &[&[B]]);
    }
}

#[test]
fn a_primary_without_verdicts_yields_only_to_a_promotion() {
    let mut world = with_primary_a();
    [A, B, C].into_iter().for_each(|port| world.set_server(port, Locked));
    assert_next(&mut world, 10 * MINUTE, &[&[A]]);
    world.set_server(B, Writable);
    world.wait(A_WHILE);
    assert_last(&mut world, &[B]);
}

#[test]
fn a_primary_that_thaws_before_it_has_failed_keeps_the_writers() {
    let mut world = with_primary_a();
    world.set_server(A, Frozen);
    world.set_server(B, Writable);
    world.wait(800);
    world.set_server(A, Writable);
    assert_next(&mut world, A_WHILE, &[&[A]]);
}

#[test]
fn a_demoted_primary_gets_no_writers_if_its_failure_is_committed_late() {
    for next in [Locked, Frozen] {
        let mut world = with_primary_a();
        world.delay_health_writes(10_000);
        world.set_server(A, ReadOnly);
        world.wait(5_000);
        world.set_server(A, next);
        assert_next(&mut world, MINUTE, &[&[A], NOTHING]);
        world.set_server(A, Writable);
        assert_next(&mut world, MINUTE, &[NOTHING, &[A]]);
    }
}

#[test]
fn a_restart_of_the_new_primary_gives_the_former_one_no_writers() {
    let mut world = after_a_failover();
    world.set_server(B, Stopped);
    world.wait(10 * MINUTE);
    world.set_server(B, ReadOnly);
    world.wait(MINUTE / 2);
    world.set_server(B, Writable);
    assert_next(&mut world, A_WHILE, &[&[B], NOTHING, &[B]]);
}

#[test]
fn only_an_operator_moves_the_record_to_a_server_that_was_no_replica() {
    let mut world = after_a_failover();
    world.set_server(B, ReadOnly);
    assert_next(&mut world, 10 * MINUTE, &[&[B], NOTHING]);
    world.set_server(A, Stopped);
    world.add_server(NEW, Writable);
    world.deregister_server(B);
    assert_next(&mut world, A_WHILE, &[NOTHING]);
    assert_eq!(world.conflicts(), 1);
    world.choose_server(NEW);
    assert_next(&mut world, 1_000, &[NOTHING, &[NEW]]);
}

#[test]
fn registering_the_servers_anew_gives_the_former_primary_no_writers() {
    let mut world = after_a_failover();
    for port in [A, B] {
        world.deregister_server(port);
        world.wait(5_000);
        world.add_server(port, Writable);
        world.wait(5_000);
    }
    assert_next(&mut world, A_WHILE, &[&[B], NOTHING, &[B]]);
}

#[test]
fn a_former_primary_gets_no_writers_in_a_service_that_was_emptied() {
    let mut world = after_a_failover();
    [A, B, C].into_iter().for_each(|port| world.deregister_server(port));
    // Its health and its role are separate writes, which may be committed in either order.
    world.disturb_writes();
    for _ in 0..10 {
        world.wait(A_WHILE);
        world.add_server(A, Writable);
        world.wait(A_WHILE);
        world.deregister_server(A);
    }
    world.end_faults();
    world.add_server(B, Writable);
    assert_next(&mut world, A_WHILE, &[&[B], NOTHING, &[B]]);
}

#[test]
fn a_member_that_missed_a_failover_does_not_undo_it() {
    let mut world = with_primary_a();
    let member = world.prober_of(A);
    world.kill_member(member);
    world.set_server(A, Stopped);
    world.set_server(B, Writable);
    world.wait(A_WHILE);
    world.set_server(A, Writable);
    world.wait(A_WHILE);
    assert_last(&mut world, &[B]);
    world.start_member(member);
    assert_next(&mut world, MINUTE, &[&[B]]);
}

#[test]
fn a_stray_writable_server_gets_no_writers_when_the_primary_restarts_later() {
    let mut world = with_primary_a();
    world.set_server(B, Writable);
    world.add_server(NEW, Writable);
    assert_next(&mut world, 10 * MINUTE, &[&[A]]);
    world.set_server(A, Stopped);
    world.wait(A_WHILE);
    world.set_server(A, Writable);
    assert_next(&mut world, A_WHILE, &[&[A], NOTHING, &[A]]);
}

#[test]
fn one_of_two_simultaneous_promotions_gets_the_writers() {
    let mut world = with_primary_a();
    world.set_server(A, Stopped);
    world.wait(A_WHILE);
    world.set_server(B, Writable);
    world.set_server(C, Writable);
    world.wait(A_WHILE);
    let first = world.writers_at(0).unwrap();
    assert!(first == [B] || first == [C], "{first:?}");
    assert_next(&mut world, 10 * MINUTE, &[&[A], NOTHING, &first]);
}

#[test]
fn a_disabled_primary_keeps_the_record() {
    let mut world = with_primary_a();
    world.enable_server(A, false);
    world.set_server(B, Writable);
    assert_next(&mut world, A_WHILE, &[&[A], NOTHING]);
    world.enable_server(A, true);
    assert_next(&mut world, A_WHILE, &[NOTHING, &[A]]);
}

#[test]
fn an_operator_moves_the_writers_at_once() {
    let mut world = after_a_failover();
    world.choose_server(A);
    world.wait(500);
    assert_last(&mut world, &[A]);
    world.set_server(A, Stopped);
    assert_next(&mut world, 10 * MINUTE, &[&[A], NOTHING]);
}

#[test]
fn no_server_becomes_a_primary_before_the_record_exists() {
    let mut world = World::new(0, CALM);
    world.expect_inherited(&[A, B, C]);
    world.start_databases(false, false);
    assert_last(&mut world, &[A]);
    world.lose_first_record(true);
    world.declare_single_primary(true);
    world.set_server(B, Writable);
    assert_next(&mut world, A_WHILE, &[&[A]]);
    world.lose_first_record(false);
    assert_next(&mut world, A_WHILE, &[&[A]]);

    world.set_server(A, Stopped);
    world.wait(A_WHILE);
    assert_last(&mut world, &[B]);
}

#[test]
fn declaring_a_single_primary_causes_no_gap() {
    let mut world = World::new(0, CALM);
    world.expect_inherited(&[A, B, C]);
    world.start_databases(false, false);
    assert_last(&mut world, &[A]);
    world.expect_inherited(&[]);
    world.declare_single_primary(true);
    world.set_server(B, Writable);
    assert_next(&mut world, A_WHILE, &[&[A]]);
}

#[test]
fn inherited_primaries_stay_listed_until_one_is_left() {
    let mut world = World::new(0, CALM);
    world.expect_inherited(&[A, B, C]);
    world.start_databases(false, false);
    world.set_server(B, Writable);
    world.wait(A_WHILE);
    assert_last(&mut world, &[A, B]);
    world.declare_single_primary(true);
    assert_next(&mut world, 10 * MINUTE, &[&[A, B]]);
    world.set_server(A, Stopped);
    world.wait(A_WHILE);
    world.set_server(A, Writable);
    assert_next(&mut world, A_WHILE, &[&[A, B], &[B]]);

    world.declare_single_primary(false);
    assert_next(&mut world, A_WHILE, &[&[B], &[A, B]]);
}

#[test]
fn an_isolated_member_lists_no_primary_once_it_sees_a_failure_or_a_promotion() {
    for is_promoted in [false, true] {
        let mut world = with_primary_a();
        let member = world.prober_of(A);
        world.isolate_member(member);
        assert_next(&mut world, MINUTE, &[&[A]]);
        world.set_server(A, Stopped);
        world.set_server(B, if is_promoted { Writable } else { ReadOnly });
        world.wait(A_WHILE);
        assert_eq!(world.writers_at(member).unwrap(), NOTHING);
        world.take_writers();

        world.set_server(A, Writable);
        world.wait(A_WHILE);
        world.end_faults();
        world.wait(A_WHILE);
        let primary = if is_promoted { B } else { A };
        let lists = world.take_writers().remove(&member).unwrap();
        assert!(lists.iter().all(|list| list.is_empty() || *list == [primary]), "{lists:?}");
        assert_last(&mut world, &[primary]);
    }
}

#[test]
fn an_isolated_member_that_cannot_see_the_promotion_does_not_list_the_former_primary_again() {
    let mut world = with_primary_a();
    let member = world.prober_of(A);
    world.isolate_member(member);
    world.lose_route(member, B);
    world.wait(MINUTE);
    world.set_server(A, Stopped);
    world.wait(A_WHILE);
    world.set_server(B, Writable);
    world.wait(A_WHILE);
    assert_eq!(world.writers_at((member + 1) % 3).unwrap(), [B]);

    world.set_server(A, Writable);
    world.wait(A_WHILE);
    assert_eq!(world.writers_at(member).unwrap(), NOTHING);
}
