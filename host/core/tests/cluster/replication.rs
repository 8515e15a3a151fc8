//! The servers that writers and readers get if the check reports who replicates from whom.
//!
//! A is recorded, and B and C are its replicas. Each case runs with the checks for writers and for readers.

use crate::world::Server::{Locked, ReadOnly, Stopped, Writable};
use crate::world::{FaultPlan, Ids, World};
use crate::{CALM, for_each_seed};

pub(crate) const A: u16 = 1;
pub(crate) const B: u16 = 2;
pub(crate) const C: u16 = 3;
pub(crate) const NEW: u16 = 4;
pub(crate) const NOTHING: &[u16] = &[];
pub(crate) const MINUTE: u64 = 60_000;
/// Enough for every change of health.
pub(crate) const A_WHILE: u64 = 25_000;
pub(crate) const ALL_IDS: &[Ids] = &[Ids::OfServers, Ids::OfHistories];

#[test]
fn lists_follow_the_data_through_random_failovers() {
    for_each_seed("replication", |seed| {
        World::new(seed, FaultPlan { skew: 20_000 * (seed % 2), ..CALM }).run_replication()
    });
}

#[expect(clippy::print_stdout, reason = "names the case that fails")]
pub(crate) fn for_each_check(kinds: &[Ids], case: impl Fn(&mut World)) {
    for (ids, is_for_readers) in kinds.iter().flat_map(|ids| [(*ids, false), (*ids, true)]) {
        println!("{ids:?}, for readers: {is_for_readers}");
        let mut world = World::new(0, CALM);
        world.start_replication(ids, is_for_readers);
        assert_now(&mut world, &[A], &[A, B, C]);
        case(&mut world);
    }
}

/// Asserts the present lists of every member.
#[track_caller]
pub(crate) fn assert_now(world: &mut World, writers: &[u16], readers: &[u16]) {
    world.take_writers();
    for node in 0..3 {
        assert_eq!(world.writers_at(node).unwrap(), writers, "writers at node {node}");
        assert!(world.readers_at(node).is_none_or(|found| found == readers), "{:?}", world.readers_at(node));
    }
}

/// Waits, and asserts the lists that writers have had since the last assertion, and the one of readers now.
#[track_caller]
fn assert_next(world: &mut World, millis: u64, writers: &[&[u16]], readers: &[u16]) {
    world.wait(millis);
    for (node, lists) in world.take_writers() {
        assert_eq!(lists, writers, "at node {node}");
    }
    assert_now(world, writers[writers.len() - 1], readers);
}

/// Asserts that readers get none of these servers for a while.
#[track_caller]
fn assert_unread(world: &mut World, ports: &[u16]) {
    for _ in 0..A_WHILE / 20 {
        world.wait(20);
        let readers: Vec<_> = (0..3).filter_map(|node| world.readers_at(node)).flatten().collect();
        assert!(ports.iter().all(|port| !readers.contains(port)), "{readers:?}");
    }
}

fn fail_over(world: &mut World) {
    world.crash_server(A);
    assert_next(world, A_WHILE, &[&[A], NOTHING], &[B, C]);
    world.detach(B);
    assert_next(world, 3_000, &[NOTHING, &[B]], &[B]);
    world.repoint(C, B);
    world.complete_promotion(B);
    assert_next(world, 6_000, &[&[B]], &[B, C]);
}

#[test]
fn a_promotion_may_precede_the_end_of_the_primary() {
    for_each_check(ALL_IDS, |world| {
        world.detach(B);
        assert_next(world, 4 * MINUTE, &[&[A]], &[A, C]);
        world.crash_server(A);
        world.wait(A_WHILE);
        assert_now(world, &[B], &[B]);
    });
}

#[test]
fn a_former_primary_gets_no_calls_and_neither_does_its_replica() {
    for_each_check(ALL_IDS, |world| {
        fail_over(world);
        for (state, conflicts) in [(ReadOnly, 0), (Writable, 1)] {
            world.set_server(A, state);
            assert_unread(world, &[A]);
            assert_eq!(world.conflicts(), conflicts);
        }
        world.repoint(C, A);
        assert_next(world, A_WHILE, &[&[B]], &[B]);
    });
}

#[test]
fn a_replica_of_a_deregistered_former_primary_gets_no_readers() {
    for_each_check(ALL_IDS, |world| {
        fail_over(world);
        world.deregister_server(A);
        world.set_server(A, Writable);
        world.repoint(C, A);
        assert_next(world, A_WHILE, &[&[B]], &[B]);
    });
}

#[test]
fn a_replica_that_is_reinstalled_is_not_promoted() {
    for_each_check(ALL_IDS, |world| {
        world.set_server(B, Stopped);
        world.wait(A_WHILE);
        world.reinstall_server(B, Writable);
        world.wait(A_WHILE);
        world.set_server(A, Stopped);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[C]);
        world.detach(C);
        assert_next(world, 3_000, &[NOTHING, &[C]], &[C]);
    });
    for_each_check(&[Ids::OfServers], |world| {
        world.reinstall_server(B, ReadOnly);
        world.wait(A_WHILE);
        world.set_server(B, Writable);
        world.set_server(A, Stopped);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[C]);
    });
}

#[test]
fn a_primary_that_returns_empty_gets_no_calls_until_an_operator_chooses() {
    // The replicas of PostgreSQL refuse such a source, and those of MySQL may stream from it.
    for (do_replicas_stream, chosen) in [(false, A), (false, B), (true, A), (true, B)] {
        for_each_check(ALL_IDS, |world| {
            world.crash_server(A);
            [B, C].into_iter().filter(|_| !do_replicas_stream).for_each(|port| world.pause_replica(port));
            assert_next(world, A_WHILE, &[&[A], NOTHING], &[B, C]);
            world.reinstall_server(A, Writable);
            assert_next(world, 10 * MINUTE, &[NOTHING], &[B, C]);
            assert_eq!(world.conflicts(), 1);

            if chosen == B {
                world.set_server(A, Stopped);
                world.detach(B);
            } else {
                world.repoint(B, A);
            }
            world.repoint(C, chosen);
            world.wait(A_WHILE);
            world.choose_server(chosen);
            let readers = if chosen == B { &[B, C][..] } else { &[A, B, C] };
            assert_next(world, A_WHILE, &[NOTHING, &[chosen]], readers);
        });
    }
}

#[test]
fn a_primary_without_replicas_may_be_reinstalled() {
    for_each_check(ALL_IDS, |world| {
        [B, C].into_iter().for_each(|port| world.deregister_server(port));
        world.set_server(A, Stopped);
        assert_next(world, A_WHILE, &[&[A], NOTHING], NOTHING);
        world.reinstall_server(A, Writable);
        assert_next(world, A_WHILE, &[NOTHING, &[A]], &[A]);
    });
}

#[test]
fn a_switchover_counts_in_whichever_order_it_is_probed() {
    for delay in (0..5_000).step_by(1_000) {
        for_each_check(ALL_IDS, |world| {
            world.set_server(C, Stopped);
            world.wait(A_WHILE + delay);
            world.set_server(A, ReadOnly);
            world.detach(B);
            world.repoint(A, B);
            world.complete_promotion(B);
            world.wait(A_WHILE);
            assert_now(world, &[B], &[A, B]);
        });
    }
}

#[test]
fn a_replica_that_was_down_may_be_promoted_after_its_return() {
    for_each_check(ALL_IDS, |world| {
        world.set_server(B, Stopped);
        world.wait(A_WHILE);
        world.crash_server(A);
        world.set_server(B, ReadOnly);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[C]);
        world.detach(B);
        assert_next(world, 3_000, &[NOTHING, &[B]], &[B]);
    });
}

#[test]
fn writers_get_the_failing_primary_as_unhealthy_instead_of_an_empty_list() {
    for_each_check(ALL_IDS, |world| {
        world.crash_server(A);
        world.wait(A_WHILE);
        let expected = if world.readers_at(0).is_some() { NOTHING } else { &[A] };
        assert_eq!(world.unhealthy_at(0), expected);
        world.detach(B);
        world.wait(3_000);
        assert_eq!(world.unhealthy_at(0), NOTHING);
    });
}

#[test]
fn a_primary_that_restarts_read_only_keeps_the_record() {
    for_each_check(ALL_IDS, |world| {
        fail_over(world);
        world.set_server(A, Writable);
        world.set_server(B, Stopped);
        world.wait(A_WHILE);
        world.set_server(B, ReadOnly);
        assert_next(world, 10 * MINUTE, &[&[B], NOTHING], &[B, C]);
        world.set_server(B, Writable);
        assert_next(world, 3_000, &[NOTHING, &[B]], &[B, C]);
    });
}

#[test]
fn the_record_moves_to_the_server_from_which_the_primary_streams() {
    for_each_check(ALL_IDS, |world| {
        fail_over(world);
        world.set_server(A, Writable);
        world.set_server(C, Stopped);
        world.wait(A_WHILE);
        world.set_server(B, ReadOnly);
        world.repoint(B, A);
        world.complete_promotion(A);
        world.wait(3_500);
        assert_now(world, &[A], &[A, B]);
    });
}

#[test]
fn a_drained_replica_takes_the_record() {
    for_each_check(ALL_IDS, |world| {
        world.enable_server(B, false);
        world.crash_server(A);
        world.wait(A_WHILE);
        world.detach(B);
        world.complete_promotion(B);
        world.wait(5_000);
        world.set_server(A, Writable);
        assert_next(world, A_WHILE, &[&[A], NOTHING], NOTHING);
        world.enable_server(B, true);
        assert_next(world, 1_000, &[NOTHING, &[B]], &[B]);
    });
}

#[test]
fn a_replica_that_was_detached_for_a_test_does_not_replace_a_restarting_primary() {
    for_each_check(ALL_IDS, |world| {
        world.enable_server(B, false);
        world.detach(B);
        world.wait(10 * MINUTE);
        assert_eq!(world.conflicts(), 0);
        world.enable_server(B, true);
        world.set_server(A, Stopped);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[C]);
        world.set_server(A, Writable);
        assert_next(world, A_WHILE, &[NOTHING, &[A]], &[A, C]);
    });
}

#[test]
fn an_empty_server_does_not_replace_a_deregistered_primary() {
    for_each_check(ALL_IDS, |world| {
        world.add_server(NEW, Writable);
        assert_unread(world, &[NEW]);
        world.crash_server(A);
        world.wait(A_WHILE);
        world.deregister_server(A);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[B, C]);
        world.detach(B);
        assert_next(world, 3_000, &[NOTHING, &[B]], &[B]);
    });
}

#[test]
fn a_failover_without_a_quorum_counts() {
    for lost in [&[0, 1][..], &[1, 2], &[0, 1, 2]] {
        for_each_check(ALL_IDS, |world| {
            lost.iter().for_each(|node| world.kill_member(*node));
            world.crash_server(A);
            world.wait(A_WHILE);
            world.detach(B);
            world.repoint(C, B);
            world.complete_promotion(B);
            world.wait(A_WHILE);
            world.take_writers();
            world.set_server(A, Writable);
            world.end_faults();
            world.wait(A_WHILE);
            let lists: Vec<_> = world.take_writers().into_values().flatten().collect();
            assert!(lists.iter().all(|list| !list.contains(&A)), "{lists:?}");
            assert_now(world, &[B], &[B, C]);
        });
    }
}

#[test]
fn a_restart_of_all_members_gives_writers_no_empty_list() {
    for_each_check(ALL_IDS, |world| {
        (0..3).for_each(|node| world.kill_member(node));
        world.wait(A_WHILE);
        world.end_faults();
        assert_next(world, A_WHILE, &[&[A]], &[A, B, C]);
    });
}

#[test]
fn the_record_follows_the_replicas_away_from_a_working_primary() {
    for_each_check(ALL_IDS, |world| {
        world.detach(B);
        assert_next(world, 6_000, &[&[A]], &[A, C]);
        world.repoint(C, B);
        world.complete_promotion(B);
        world.wait(6_000);
        assert_now(world, &[B], &[B, C]);
    });
}

#[test]
fn a_relay_that_is_detached_with_its_replica_takes_no_writers() {
    for_each_check(&[Ids::OfServers], |world| {
        world.repoint(C, B);
        assert_next(world, 6 * MINUTE, &[&[A]], &[A, B, C]);
        world.detach(B);
        assert_next(world, A_WHILE, &[&[A]], &[A]);
    });
}

#[test]
fn a_replica_that_accepts_writes_stays_a_replica_even_if_it_is_stopped() {
    for_each_check(&[Ids::OfServers], |world| {
        [B, C].into_iter().for_each(|port| world.set_server(port, Writable));
        assert_next(world, A_WHILE, &[&[A]], &[A, B, C]);
        assert_eq!(world.conflicts(), 0);
        world.crash_server(A);
        [B, C].into_iter().for_each(|port| world.pause_replica(port));
        assert_next(world, MINUTE, &[&[A], NOTHING], &[B, C]);
    });
}

#[test]
fn a_replica_that_had_lost_its_link_gets_no_readers_when_the_primary_dies() {
    for_each_check(ALL_IDS, |world| {
        world.pause_replica(C);
        assert_next(world, 6_000, &[&[A]], &[A, B]);
        world.crash_server(A);
        assert_unread(world, &[C]);
        assert_now(world, NOTHING, &[B]);
    });
}

#[test]
fn a_replica_that_had_stopped_applying_gets_no_readers_when_the_primary_dies() {
    for_each_check(&[Ids::OfServers], |world| {
        world.repoint(C, B);
        world.wait(A_WHILE);
        world.stop_applier(B);
        assert_next(world, A_WHILE, &[&[A]], &[A]);
        world.crash_server(A);
        assert_unread(world, &[B, C]);
    });
}

#[test]
fn a_primary_may_return_at_a_new_address() {
    for_each_check(ALL_IDS, |world| {
        world.set_server(A, Stopped);
        world.wait(A_WHILE);
        world.move_server(A, NEW);
        world.add_server(NEW, Writable);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[B, C]);
        world.deregister_server(A);
        assert_next(world, 1_000, &[NOTHING, &[NEW]], &[B, C, NEW]);
    });
}

#[test]
fn two_writable_masters_are_a_conflict() {
    for_each_check(&[Ids::OfServers], |world| {
        world.expect_two_masters();
        world.repoint(A, B);
        world.set_server(B, Writable);
        assert_next(world, 10 * MINUTE, &[&[A]], &[A, C]);
        assert_eq!(world.conflicts(), 1);
    });
}

#[test]
fn a_primary_may_stream_from_a_server_outside_the_service() {
    for_each_check(&[Ids::OfServers], |world| {
        world.set_server(NEW, Writable);
        world.repoint(A, NEW);
        assert_next(world, MINUTE, &[&[A]], &[A, B, C]);
    });
}

#[test]
fn a_service_of_replicas_drops_one_that_is_detached() {
    for ids in ALL_IDS {
        let mut world = World::new(0, CALM);
        world.prepare_replication(*ids, true);
        world.set_server(A, Writable);
        for port in [B, C] {
            world.repoint(port, A);
            world.add_server(port, ReadOnly);
        }
        world.wait(A_WHILE);
        assert_now(&mut world, NOTHING, &[B, C]);
        world.detach(B);
        assert_next(&mut world, A_WHILE, &[NOTHING], &[C]);
        for (port, state) in [(A, Stopped), (A, Writable), (C, Stopped), (C, ReadOnly)] {
            world.set_server(port, state);
            assert_unread(&mut world, &[B]);
        }
        assert_now(&mut world, NOTHING, &[C]);
    }
}

#[test]
fn independent_servers_all_get_writers() {
    let all = [1, 2, 3, 4, 5];
    let mut world = World::new(0, CALM);
    world.expect_inherited(&all);
    world.prepare_replication(Ids::OfHistories, false);
    all.into_iter().for_each(|port| world.add_server(port, Writable));
    world.wait(A_WHILE);
    assert_now(&mut world, &all, NOTHING);
    assert_eq!(world.conflicts(), 0);
}

/// Returns a new service with the primary A, its replica B and the stray writable server NEW. The servers are
/// registered in this `order`, with a `pause` after each.
pub(crate) fn with_stray_server(ids: Ids, order: [u16; 3], pause: u64) -> World {
    let mut world = World::new(0, CALM);
    world.expect_inherited(&order);
    world.prepare_replication(ids, false);
    world.repoint(B, A);
    world.set_server(A, Writable);
    for port in order {
        world.add_server(port, if port == B { ReadOnly } else { Writable });
        world.wait(pause);
    }
    world.wait(A_WHILE);
    world
}

/// `known_faults` has the other orders.
#[test]
fn a_stray_writable_server_that_is_registered_after_a_replica_gets_no_writers() {
    for ids in ALL_IDS {
        assert_now(&mut with_stray_server(*ids, [B, NEW, A], A_WHILE), NOTHING, NOTHING);
    }
}

#[test]
fn a_stray_server_does_not_take_an_empty_record_when_the_primary_stops() {
    for ids in ALL_IDS {
        let mut world = World::new(0, CALM);
        world.prepare_replication(*ids, false);
        world.declare_single_primary(true);
        world.set_server(A, Writable);
        world.repoint(B, A);
        for (port, state) in [(B, ReadOnly), (NEW, Writable), (A, Writable)] {
            world.add_server(port, state);
            world.wait(A_WHILE);
        }
        assert_now(&mut world, NOTHING, NOTHING);
        assert_eq!(world.conflicts(), 2);
        world.set_server(A, Stopped);
        assert_next(&mut world, MINUTE, &[NOTHING], NOTHING);
        world.set_server(A, Writable);
        world.deregister_server(NEW);
        assert_next(&mut world, A_WHILE, &[NOTHING, &[A]], NOTHING);
    }
}

#[test]
fn a_replica_that_returns_empty_during_an_outage_is_not_promoted() {
    for_each_check(ALL_IDS, |world| {
        world.crash_server(A);
        world.set_server(B, Stopped);
        world.wait(A_WHILE);
        world.reinstall_server(B, Writable);
        assert_next(world, A_WHILE, &[&[A], NOTHING], &[C]);
        world.detach(C);
        assert_next(world, 3_000, &[NOTHING, &[C]], &[C]);
    });
}

#[test]
fn the_first_verdict_after_a_time_without_any_takes_no_empty_record() {
    for (ids, stray) in ALL_IDS.iter().flat_map(|ids| [(*ids, C), (*ids, NEW)]) {
        let mut world = World::new(0, CALM);
        world.prepare_replication(ids, false);
        world.declare_single_primary(true);
        world.wait(A_WHILE);
        world.repoint(B, A);
        [A, B, stray].into_iter().for_each(|port| world.add_server(port, Locked));
        world.wait(A_WHILE);
        for (port, state) in [(A, Writable), (B, ReadOnly), (stray, Writable)] {
            world.set_server(port, state);
        }
        assert_next(&mut world, MINUTE, &[NOTHING], NOTHING);
        assert_eq!(world.conflicts(), 2);
    }
}

#[test]
fn a_wrong_password_changes_no_list() {
    for_each_check(ALL_IDS, |world| {
        [A, B, C].into_iter().for_each(|port| world.set_server(port, Locked));
        assert_next(world, 10 * MINUTE, &[&[A]], &[A, B, C]);
    });
}
