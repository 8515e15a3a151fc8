//! A member that reaches its clients and their instances, but no other member.

use super::{Cluster, Sickness, connection, service_of};
use muster_core::cluster::isolation::ReconnectPacer;
use muster_core::persist::Command;
use muster_core::{Instance, Millis};

const ALONE: usize = 0;

/// Returns a cluster with these instances, whose first member has just been isolated.
fn isolated_with(ports: std::ops::Range<u16>) -> Cluster {
    let mut cluster = Cluster::with(ports, 50);
    cluster.isolate(Some(ALONE));
    cluster
}

#[test]
fn an_isolated_member_hides_a_failing_instance_as_soon_as_the_majority_and_lists_it_again() {
    let mut cluster = isolated_with(0..9);
    let mut control = Cluster::with(0..9, 50);
    let limit = (0..3).map(|port| control.time_to_hide(port, &[ALONE])).max().unwrap() + 1_000;
    for port in 0..3 {
        assert!(cluster.time_to_hide(port, &[ALONE]) <= limit);
    }
    cluster.sick.clear();
    cluster.run(15);
    assert_eq!(cluster.called(ALONE, 0), Vec::from_iter(0..9));
}

#[test]
fn an_isolated_member_lists_an_instance_whose_failure_was_committed_once_it_recovers() {
    let mut cluster = Cluster::with(0..6, 50);
    (0..3).for_each(|port| _ = cluster.time_to_hide(port, &[ALONE]));
    cluster.isolate(Some(ALONE));
    cluster.sick.clear();
    cluster.run(15);
    assert_eq!(cluster.called(ALONE, 0), Vec::from_iter(0..6));
}

#[test]
fn an_isolated_member_judges_persistent_instances_too() {
    let mut cluster = Cluster::with([], 50);
    for port in 0..3 {
        let instance = Instance { ephemeral: false, ..Instance::new(super::IP, port) };
        cluster.administer(Command::RegisterInstance { service: service_of(0), instance });
    }
    cluster.run(20);
    cluster.isolate(Some(ALONE));
    for (sickness, expected) in [(Some(Sickness::Errors), [false, true, true]), (None, [true; 3])] {
        cluster.sick = sickness.map(|sickness| (0, sickness)).into_iter().collect();
        cluster.run(30);
        let list = &cluster.lists[ALONE][&service_of(0)];
        assert_eq!(Vec::from_iter(list.instances.iter().map(|one| one.healthy)), expected);
    }
}

#[test]
fn failures_hide_nothing_without_a_pass_and_silence_at_most_half() {
    for (sickness, failing, called) in [
        (Sickness::Errors, 10, 10),
        (Sickness::Errors, 9, 1),
        (Sickness::Silence, 9, 5),
        (Sickness::Silence, 3, 7),
    ] {
        let mut cluster = isolated_with(0..10);
        cluster.sick.extend((0..failing).map(|port| (port, sickness)));
        cluster.run(30);
        assert_eq!(cluster.called(ALONE, 0).len(), called, "{failing} with {sickness:?}");
    }
}

#[test]
fn own_verdicts_end_with_the_isolation_without_a_gap() {
    let mut cluster = isolated_with(0..9);
    (0..4).for_each(|port| _ = cluster.time_to_hide(port, &[ALONE]));
    cluster.run(10);
    // Some of them failed only because of the network.
    cluster.sick.retain(|port, _| *port < 2);
    cluster.isolate(None);
    for _ in 0..600 {
        cluster.step();
        assert!(!cluster.called(ALONE, 0).iter().any(|port| *port < 2));
    }
    assert!((0..3).all(|node| cluster.called(node, 0) == Vec::from_iter(2..9)));
    cluster.sick.clear();
    cluster.run(15);
    assert!((0..3).all(|node| cluster.called(node, 0).len() == 9));
}

#[test]
fn a_member_that_catches_up_does_not_repeat_the_failures_that_it_has_seen_end() {
    let mut cluster = isolated_with(0..6);
    (0..3).for_each(|port| _ = cluster.time_to_hide(port, &[0, 1, 2]));
    cluster.sick.clear();
    cluster.run(30);
    for change in std::mem::take(&mut cluster.missed) {
        cluster.apply(ALONE, &[change]);
        cluster.step();
        assert_eq!(cluster.called(ALONE, 0).len(), 6);
    }
}

#[test]
fn the_clients_of_an_isolated_member_move_before_any_consumer_loses_them() {
    // Each is the only provider of its service, and is connected to the first member.
    let ports: Vec<u16> = (0..30).map(|index| index * 300).collect();
    let mut cluster = Cluster::with(ports.clone(), 50);
    let mut clients: Vec<_> = ports.iter().map(|port| (cluster.network.now, (*port, 0))).collect();
    cluster.run(60);
    cluster.isolate(Some(ALONE));
    let mut pacer = ReconnectPacer::default();
    for second in 0..620 {
        let now = cluster.network.now;
        let asked = pacer.select(now, cluster.isolated.is_some(), || clients.clone());
        clients.retain(|(_, client)| !asked.contains(client));
        for (port, number) in asked {
            cluster
                .network
                .step(ALONE, |naming, now| naming.end_connection(now, &connection(port, number), true));
            // A balancer sends every third back.
            let node = if number == 0 { usize::from(port / 300) % 3 } else { 1 };
            cluster.start(port, number + 1, node);
            clients.extend((node == ALONE).then_some((now, (port, number + 1))));
        }
        if second == 560 {
            cluster.isolate(None);
        }
        cluster.run(1);
        for (node, port) in (0..3).flat_map(|node| ports.iter().map(move |port| (node, *port))) {
            assert_eq!(cluster.called(node, port), [port], "at member {node} after {second} s");
        }
    }
    assert!(clients.is_empty());
}

#[test]
fn a_sole_survivor_asks_a_thirtieth_of_its_clients_a_second_and_each_less_and_less_often() {
    let start = Millis::from_secs(1_000);
    let mut connected_at = [Millis(0); 600];
    let mut pacer = ReconnectPacer::default();
    let mut rounds = Vec::new();
    for now in (0..2 * 3_600).map(|step| start + Millis(500 * step)) {
        let asked =
            pacer.select(now, true, || connected_at.iter().copied().zip(0..).collect::<Vec<(_, usize)>>());
        assert!(asked.len() <= 600 / 60 + 1, "{asked:?}");
        rounds.extend(asked.contains(&0).then(|| now.since(start).0 / 1_000));
        asked.into_iter().for_each(|client| connected_at[client] = now);
    }
    assert_eq!(rounds, [15, 75, 151, 303, 607, 1_215, 2_431]);
    assert_eq!(pacer.select(start + Millis::from_secs(9_000), false, || vec![(Millis(0), ())]), []);
}
