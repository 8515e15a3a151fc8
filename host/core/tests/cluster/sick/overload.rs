//! A commit queue that is slower than the failures.

use super::{Cluster, IP, Sickness, connection, id_of, service_of};
use muster_core::Millis;
use muster_core::cluster::fitness::Fitness;
use muster_core::persist::{Command, RowKey};
use std::ops::Range;

/// The ports of a service that is never part of an outage.
const BYSTANDERS: Range<u16> = 9_000..9_030;
const ALL_MEMBERS: &[usize] = &[0, 1, 2];

/// Returns a cluster in which these instances have failed, and were then stopped.
fn after_outage(ports: Range<u16>, sync_time: u64) -> Cluster {
    let mut cluster = Cluster::with(ports.clone().chain(BYSTANDERS), sync_time);
    cluster.sick.extend(ports.clone().map(|port| (port, Sickness::Errors)));
    cluster.run(15);
    ports.for_each(|port| cluster.stop(port));
    cluster
}

fn overlay_count(cluster: &Cluster) -> usize {
    cluster.rows.0.keys().filter(|key| matches!(key, RowKey::Overlay(..))).count()
}

/// Returns the number of rows in verdicts, and that of the other background commands.
fn write_counts(cluster: &Cluster) -> (usize, usize) {
    let rows = |command: &Command| match command {
        Command::BatchMetadata { metadata_ids, .. } => Some(metadata_ids.len()),
        _ => None,
    };
    let all = || cluster.written.iter().map(rows);
    (all().flatten().sum(), all().filter(Option::is_none).count())
}

#[test]
fn verdicts_do_not_wait_for_the_clean_up_of_an_outage() {
    let control = Cluster::with(BYSTANDERS, 250).time_to_hide(BYSTANDERS.start, ALL_MEMBERS);
    let mut cluster = after_outage(0..3_000, 250);
    assert_eq!(overlay_count(&cluster), 3_000);
    cluster.run(50);
    for port in BYSTANDERS.take(6) {
        let delay = cluster.time_to_hide(port, ALL_MEMBERS);
        assert!(delay <= control + 5_000, "{delay} ms, and {control} ms without the outage");
    }
    assert_eq!(overlay_count(&cluster), 6);
    let (verdicts, clean_ups) = write_counts(&cluster);
    assert!(verdicts == 3_006 && clean_ups <= 3_000 / 256, "{verdicts} verdicts, {clean_ups} clean-ups");
}

#[test]
fn a_steady_stream_of_failures_is_cleaned_up_in_batches() {
    let mut cluster = Cluster::with(0..1_024, 500);
    for round in 0..73 {
        let ports = |round: u16| (round * 16..(round + 1) * 16).filter(|port| *port < 1_024);
        cluster.sick.extend(ports(round).map(|port| (port, Sickness::Errors)));
        round.checked_sub(9).into_iter().flat_map(ports).for_each(|port| cluster.stop(port));
        cluster.run(2);
    }
    cluster.run(130);
    let (verdicts, clean_ups) = write_counts(&cluster);
    assert!(verdicts == 1_024 && clean_ups <= 4, "{verdicts} verdicts, {clean_ups} clean-ups");
    assert_eq!(overlay_count(&cluster), 0);
}

#[test]
fn no_clean_up_removes_the_drain_of_a_provider_that_has_returned() {
    let mut cluster = after_outage(0..1_200, 250);
    cluster.run(55);
    let returned = || (1_000..1_200).rev();
    for port in returned() {
        cluster.start(port, 1, 0);
        let drain = Command::Drain { service: service_of(port), metadata_id: id_of(port), at: Millis(1) };
        cluster.administer(drain);
        (0..2).for_each(|_| cluster.step());
    }
    cluster.run(130);
    assert_eq!(overlay_count(&cluster), 200);
    assert!(returned().all(|port| !cluster.called(1, port).contains(&port)));
}

#[test]
fn the_end_of_overrides_spares_those_of_the_next_process() {
    let mut cluster = Cluster::with(0..3, 500);
    let patch = |enabled, weight| Command::PatchOverlay {
        service: service_of(0),
        metadata_id: id_of(0),
        enabled,
        weight,
        metadata: None,
    };
    cluster.administer(patch(None, Some(2.0)));
    cluster.run(1);
    cluster
        .network
        .step(0, |naming, now| naming.deregister_at(now, &connection(0, 0), &service_of(0), Some((IP, 0))));
    cluster.start(0, 1, 1);
    cluster.administer(patch(Some(false), None));
    cluster.run(10);
    assert_eq!(cluster.called(2, 0), [1, 2]);
}

#[test]
fn a_failure_that_is_over_before_its_write_is_never_committed() {
    let mut cluster = Cluster::with(0..60, 60_000);
    // Every member gets a batch in flight.
    cluster.sick.extend((0..30).map(|port| (port, Sickness::Errors)));
    cluster.run(10);
    cluster.sick.insert(50, Sickness::Errors);
    cluster.run(10);
    cluster.sick.remove(&50);
    cluster.sync_time = Millis(50);
    for _ in 0..1_600 {
        cluster.step();
        assert!(cluster.called(0, 50).contains(&50));
    }
    assert_eq!((cluster.called(0, 50).len(), write_counts(&cluster).0), (30, 30));
}

#[test]
fn the_age_of_a_backlog_shows_until_its_verdicts_are_committed() {
    let mut cluster = Cluster::with(0..3, 40_000);
    let backlog = |cluster: &Cluster| {
        let since =
            cluster.network.nodes.iter().filter_map(|node| node.view().counters().verdicts_waiting_since);
        since.min().map(|since| cluster.network.now.since(since).0 / 10_000)
    };
    assert_eq!(backlog(&cluster), None);
    cluster.sick.insert(0, Sickness::Errors);
    cluster.run(30);
    assert_eq!(backlog(&cluster), Some(2));
    cluster.run(20);
    assert_eq!(backlog(&cluster), None);

    // Disks that hang cost the quorum, although the members stay connected.
    let set_quorum = |cluster: &mut Cluster, has_quorum| {
        let fitness = Fitness { has_quorum, ..Fitness::FIT };
        (0..3).for_each(|node| cluster.network.step(node, |naming, now| naming.set_fitness(now, fitness)));
    };
    set_quorum(&mut cluster, false);
    cluster.sick.insert(1, Sickness::Errors);
    cluster.run(40);
    assert_eq!(backlog(&cluster), Some(3));
    cluster.sync_time = Millis(50);
    set_quorum(&mut cluster, true);
    cluster.run(10);
    assert_eq!((backlog(&cluster), cluster.called(0, 0)), (None, vec![2]));
}
