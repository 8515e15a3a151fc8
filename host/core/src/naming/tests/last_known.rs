//! Last-known instances after a restart.

use super::*;
use crate::model::host_drain::HostDrain;

const OVERLAY: Overlay = Overlay {
    enabled: None,
    weight: Some(7.0),
    metadata: Metadata::new(),
    facts: Metadata::new(),
    drain: None,
};

/// Returns a node with these last-known instances of `web`.
fn node_with_last_known(instances: Vec<Instance>) -> TestNode {
    let mut node = node();
    node.step(|naming, now| naming.restore_last_known(now, [(web(), instances)]));
    node
}

fn last_known_count(node: &TestNode) -> usize {
    node.naming.view().counters().last_known
}

fn pushed(node: &TestNode) -> Vec<Vec<u16>> {
    node.pushes.iter().map(|push| push.1.clone()).collect()
}

#[test]
fn last_known_instances_are_listed_and_pushed() {
    let mut node = node_with_last_known(vec![at(80), Instance { healthy: false, ..at(81) }]);
    assert_eq!(node.listed(), [(80, true), (81, false)]);
    assert!(node.published[&web()].ephemeral);
    node.subscribe("");
    node.run_to(1_000);
    assert_eq!(pushed(&node), [vec![80, 81]]);
    assert_eq!(node.naming.view().counters().held_services, 0);
}

#[test]
fn last_known_instances_have_no_client_and_are_not_counted() {
    let node = node_with_last_known(vec![at(80)]);
    let counters = node.naming.view().counters();
    assert_eq!((counters.instances, counters.services, counters.clients, counters.targets), (0, 0, 0, 0));
    assert_eq!(counters.last_known, 1);
    assert!(node.naming.view().publishers(&web()).is_empty());
    assert!(node.naming.view().published_by(&ClientId::address(IP, 80, true)).is_none());
}

#[test]
fn light_heartbeat_makes_the_client_register_again() {
    let mut node = node_with_last_known(vec![at(80)]);
    assert!(!node.beat(80, None).known);
    assert!(node.beat(80, Some(at(80))).known);
    assert_eq!((last_known_count(&node), node.naming.view().counters().instances), (0, 1));
}

#[test]
fn registration_replaces_only_the_matching_instance() {
    let mut node = node_with_last_known(vec![at(80), at(81)]);
    node.register(with(80, &[("run", "2")]));
    assert_eq!(node.listed(), [(80, true), (81, true)]);
    assert_eq!(node.published[&web()].instances[0].metadata.get("run"), Some("2"));
    assert_eq!(last_known_count(&node), 1);
    // It is an ordinary instance now.
    node.step(|naming, now| naming.disconnect(now, &ClientId::address(IP, 80, true)));
    assert_eq!(node.listed(), [(81, true)]);
}

#[test]
fn connection_matches_by_cluster_and_http_client_by_address() {
    let elsewhere = || Instance { cluster: "B".into(), ..at(80) };
    let mut node = node_with_last_known(vec![at(80), elsewhere()]);
    let client: ClientId = "1_10.0.0.5_999".parse().unwrap();
    node.step(|naming, now| naming.register(now, &client, &web(), elsewhere())).unwrap();
    assert_eq!((last_known_count(&node), node.listed().len()), (1, 2));
    let mut node = node_with_last_known(vec![elsewhere()]);
    node.register(at(80));
    assert_eq!((last_known_count(&node), node.published[&web()].clusters().len()), (0, 1));
}

#[test]
fn remaining_instances_are_removed_with_one_push_once_no_more_providers_return() {
    let mut node = node_with_last_known(vec![at(80), at(81)]);
    let connection: ClientId = "1_10.0.0.9_999".parse().unwrap();
    let subscription = Subscription {
        client: connection,
        login: None,
        service: web(),
        ip: "10.0.0.9".into(),
        port: 0,
        clusters: "".into(),
        agent: "".into(),
        app: "".into(),
    };
    node.step(|naming, now| naming.subscribe(now, subscription));
    node.run_to(50_000);
    node.register(at(81));
    node.run_to(62_000);
    // A new provider extends nothing.
    node.register(at(82));
    node.step(|naming, now| naming.deregister(now, &ClientId::address(IP, 82, true), &web()));
    assert!(node.beat(81, None).known);
    node.run_to(69_999);
    assert_eq!(node.listed(), [(80, true), (81, true)]);
    node.pushes.clear();
    node.run_to(72_000);
    assert_eq!(node.listed(), [(81, true)]);
    assert_eq!(pushed(&node), [vec![81]]);
    assert_eq!(last_known_count(&node), 0);
}

#[test]
fn service_without_registrations_is_removed_after_the_hold() {
    let mut node = node_with_last_known(vec![at(80)]);
    node.run_to(40_000);
    node.subscribe("");
    node.run_to(59_000);
    assert!(node.published.contains_key(&web()));
    node.run_to(61_000);
    assert!(!node.published.contains_key(&web()));
    assert_eq!(pushed(&node), [vec![80], vec![]]);
}

#[test]
fn deregistration_removes_a_last_known_instance_and_pushes_the_empty_list() {
    let mut node = node_with_last_known(vec![at(80), at(81)]);
    node.subscribe("");
    node.step(|naming, now| naming.deregister(now, &ClientId::address(IP, 80, true), &web()));
    assert_eq!(node.listed(), [(81, true)]);
    node.run_to(1_000);
    node.step(|naming, now| naming.remove_last_known(now, &web(), IP, 81));
    node.step(|naming, now| naming.remove_last_known(now, &web(), IP, 99));
    assert_eq!((node.listed(), last_known_count(&node)), (vec![], 0));
    node.run_to(2_000);
    assert_eq!(pushed(&node), [vec![81], vec![]]);
}

#[test]
fn overlays_apply_to_last_known_instances_and_do_not_expire() {
    let mut node = node_with_last_known(vec![at(80)]);
    node.register(at(81));
    node.propose(Command::SetOverlay {
        service: web(),
        metadata_id: at(80).metadata_id(),
        overlay: Some(OVERLAY),
    });
    assert_eq!(node.published[&web()].instances[0].weight, 7.0);
    node.run_to(59_000);
    assert_eq!(node.rows.0.len(), 1);
}

#[test]
fn change_of_an_overlay_is_pushed_before_any_provider_has_returned() {
    let mut node = node_with_last_known(vec![at(80), at(81)]);
    node.subscribe("");
    node.run_to(1_000);
    let disabled = Overlay { enabled: Some(false), ..Overlay::default() };
    for (overlay, until) in [(Some(disabled), 2_000), (None, 3_000)] {
        let is_enabled = overlay.is_none();
        node.propose(Command::SetOverlay { service: web(), metadata_id: at(80).metadata_id(), overlay });
        assert_eq!(node.published[&web()].instances[0].enabled, is_enabled);
        node.run_to(until);
    }
    assert_eq!(node.pushes.len(), 3);
}

#[test]
fn overlay_expires_only_after_the_last_known_instances_of_its_service_are_gone() {
    let mut node = node_with_last_known(vec![at(80)]);
    node.propose(Command::SetOverlay {
        service: web(),
        metadata_id: at(80).metadata_id(),
        overlay: Some(OVERLAY),
    });
    // The first tick starts the sweeps.
    node.run_to(1);
    node.run_to(100_000);
    assert_eq!((last_known_count(&node), node.rows.0.len()), (0, 1));
    node.run_to(130_000);
    assert_eq!(node.rows.0.len(), 0);
}

#[test]
fn service_with_last_known_instances_cannot_be_deleted() {
    let mut node = node_with_last_known(vec![at(80)]);
    let result = node.step(|naming, _| naming.delete_service(&web()));
    assert!(matches!(result, Err(DeleteServiceError::NotEmpty(_))), "{result:?}");
    node.propose(Command::CreateService {
        service: web(),
        metadata: ServiceMetadata { ephemeral: true, ..ServiceMetadata::default() },
    });
    node.propose(Command::DeleteService { service: web() });
    assert_eq!(node.listed(), [(80, true)]);
}

#[test]
fn persistent_service_lists_no_last_known_instances() {
    let mut node = node_with_last_known(vec![at(80)]);
    node.register_persistent(persistent(81));
    assert_eq!((node.listed(), last_known_count(&node)), (vec![(81, true)], 0));
    let mut node = TestNode::new(NamingOptions::default());
    node.register_persistent(persistent(81));
    node.step(|naming, now| naming.restore_last_known(now, [(web(), vec![at(80)])]));
    assert_eq!((node.listed(), last_known_count(&node)), (vec![(81, true)], 0));
}

#[test]
fn last_known_instances_need_a_restart_hold() {
    let mut node = TestNode::new(NamingOptions { restart_hold: Millis(0), ..NamingOptions::default() });
    node.step(|naming, now| naming.restore_last_known(now, [(web(), vec![at(80)])]));
    assert_eq!((node.listed(), last_known_count(&node)), (vec![], 0));
}

#[test]
fn instance_that_has_registered_is_not_restored() {
    let mut node = node();
    node.register(at(80));
    node.step(|naming, now| naming.restore_last_known(now, [(web(), vec![at(80), at(81)])]));
    assert_eq!((node.listed().len(), last_known_count(&node)), (2, 1));
    node.step(|naming, now| naming.disconnect(now, &ClientId::address(IP, 80, true)));
    assert_eq!(node.listed(), [(81, true)]);
}

#[test]
fn many_last_known_instances_are_removed_in_several_steps() {
    let mut node = node();
    let list = |index: usize| (ServiceKey::new("", "", &index.to_string()), vec![at(80)]);
    node.step(|naming, now| naming.restore_last_known(now, (0..3 * MAX_STEP_ITEMS).map(list)));
    node.now = RESTART_HOLD;
    node.step(Naming::tick);
    assert_eq!(node.published.len(), 2 * MAX_STEP_ITEMS);
    node.run_to(RESTART_HOLD.0);
    assert_eq!((node.published.len(), last_known_count(&node)), (0, 0));
}

#[test]
fn saved_instance_is_enabled_when_its_drain_ends() {
    let mut node = node();
    let host = HostDrain { host: IP.into(), namespace: "*".into(), since: Millis(1), user: None };
    node.commit(&Command::DrainHost(Box::new(host.clone())));
    let drained = Instance { enabled: false, ..at(80) };
    node.step(|naming, now| naming.restore_last_known(now, [(web(), vec![drained])]));
    let is_enabled = |node: &TestNode| node.published[&web()].instances.iter().all(|one| one.enabled);
    assert!(!is_enabled(&node));
    node.propose(Command::EndHostDrain { id: host.id() });
    node.run_to(1_000);
    assert!(is_enabled(&node));
}
