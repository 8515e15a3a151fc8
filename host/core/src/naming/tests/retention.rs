//! Retained and copied instances: their origin, their replacement and their end.

use super::*;

const SOURCE: &str = "http://nacos.example:8848";

fn connection(number: u64) -> ClientId {
    ClientId::Connection(format!("{number}_127.0.0.1_1").into())
}

fn register(node: &mut TestNode, number: u64) {
    node.step(|naming, now| naming.register(now, &connection(number), &web(), at(80))).unwrap();
}

fn end(node: &mut TestNode, number: u64) {
    node.step(|naming, now| naming.end_connection(now, &connection(number), false));
}

fn copy(node: &mut TestNode, ports: &[u16], two_way: bool) {
    let lifetime = ImportLifetime { ttl: Millis(120_000), grace: Millis(7_000), two_way };
    let instances = ports.iter().copied().map(at).collect();
    if two_way {
        node.step(Naming::record_listing);
    }
    node.step(|naming, now| naming.import_instances(now, &web(), instances, Some(SOURCE), lifetime)).unwrap();
}

fn origin(node: &TestNode) -> (OriginKind, Option<u64>) {
    let origin = node.naming.view().explain(node.now, &web(), IP, 80).unwrap().origin;
    assert_eq!(origin.source.as_deref(), (origin.kind == OriginKind::Imported).then_some(SOURCE));
    (origin.kind, origin.remaining_millis)
}

/// Returns a node for each way in which an instance is listed without a client.
fn nodes_without_client() -> [TestNode; 3] {
    let [mut restarted, mut drained, mut linked] = [node(), node(), node()];
    restarted.step(|naming, now| naming.restore_last_known(now, [(web(), vec![at(80)])]));
    register(&mut drained, 0);
    drained.step(|naming, now| naming.end_connection(now, &connection(0), true));
    copy(&mut linked, &[80], false);
    [restarted, drained, linked]
}

#[test]
fn instance_goes_when_its_origin_says() {
    let expected =
        [(OriginKind::Retained, 60_000), (OriginKind::Retained, 45_000), (OriginKind::Imported, 120_000)];
    for (mut node, (kind, end)) in nodes_without_client().into_iter().zip(expected) {
        node.run_to(end - 1_000);
        assert_eq!(origin(&node), (kind, Some(1_000)));
        node.run_to(end + 100);
        assert_eq!(node.listed(), []);
    }
}

#[test]
fn replacement_is_final_after_the_settling_time() {
    for (ends_at, listed) in [(9_900, 1), (10_000, 0)] {
        for mut node in nodes_without_client() {
            register(&mut node, 1);
            assert_eq!(origin(&node), (OriginKind::Registered, None));
            node.run_to(ends_at);
            end(&mut node, 1);
            assert_eq!(node.listed().len(), listed);
            node.run_to(40_000);
            assert_eq!(node.listed().len(), listed);
        }
    }
}

#[test]
fn deregistration_is_final_at_once() {
    for mut node in nodes_without_client() {
        register(&mut node, 1);
        node.step(|naming, now| naming.deregister(now, &connection(1), &web()));
        end(&mut node, 1);
        assert_eq!(node.listed(), []);
    }
}

#[test]
fn provider_that_keeps_crashing_is_not_retained_forever() {
    for mut node in nodes_without_client() {
        for attempt in 1..=10 {
            register(&mut node, attempt);
            end(&mut node, attempt);
            node.run_to(attempt * 5_000);
        }
        assert_eq!(node.listed(), []);
    }
}

#[test]
fn copies_of_a_silent_source_stay_until_the_grace_or_the_migration_ends() {
    for (is_migrating, end) in [(true, SOURCE_GRACE.0), (false, 610_000)] {
        let mut node = node();
        copy(&mut node, &[80, 81], true);
        copy(&mut node, &[80], true);
        assert_eq!(origin(&node), (OriginKind::Imported, None));
        node.run_to(600_000);
        assert_eq!(origin(&node), (OriginKind::Imported, Some(3_000_000)));
        let silence = SourceSilence { elapsed_millis: 600_000, remaining_millis: 3_000_000 };
        assert_eq!(node.naming.source_silence(node.now), Some(silence));
        node.naming.set_migrating(is_migrating);
        node.run_to(end - 1);
        assert_eq!(node.listed(), [(80, true)]);
        node.run_to(end);
        assert_eq!((node.listed(), node.naming.source_silence(node.now)), (vec![], None));
    }
}

#[test]
fn source_that_returns_empty_has_a_minute_to_refill() {
    // A restarted link does not know of the services that the source has forgotten.
    for names_the_service in [true, false] {
        let mut node = node();
        copy(&mut node, &[80], true);
        for at in (600_000..660_000).step_by(2_000) {
            node.run_to(at);
            if names_the_service {
                copy(&mut node, &[], true)
            } else {
                node.step(Naming::record_listing)
            }
            assert_eq!(origin(&node), (OriginKind::Imported, Some(660_000 - at)));
        }
        node.run_to(660_000);
        assert_eq!(node.listed(), []);
    }
}

#[test]
fn provider_that_leaves_a_refilling_source_goes_as_usual() {
    let mut node = node();
    copy(&mut node, &[80, 81], true);
    node.run_to(600_000);
    copy(&mut node, &[81], true);
    copy(&mut node, &[], true);
    node.run_to(607_000);
    assert_eq!(node.listed(), [(80, true)]);
}

#[test]
fn member_that_starts_during_a_silence_keeps_the_copies_for_the_rest_of_the_grace() {
    let [mut running, mut started] = [node(), node()];
    copy(&mut running, &[80], true);
    running.run_to(600_000);
    started.run_to(600_000);
    for records in running.naming.registry.last_known.imported.page(running.now, None).unwrap().services {
        started.step(|naming, now| naming.restore_imported(now, records));
    }
    started.run_to(1_600_000);
    assert_eq!(origin(&started), (OriginKind::Imported, Some(2_000_000)));
}
