//! Health checks of ephemeral instances.

use super::*;
use crate::service::{CheckerSettings, ClusterSettings};

/// Sets the checker of the service cluster `DEFAULT`.
fn set_checker(node: &mut TestNode, kind: &str) {
    let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
    let settings = ClusterSettings { checker, ..ClusterSettings::default() };
    let (service, cluster) = (web(), "DEFAULT".to_owned());
    node.propose(Command::UpdateCluster { service, ephemeral: true, cluster, settings });
}

fn node() -> TestNode {
    let mut node = TestNode::new(NamingOptions::default());
    node.register(Instance::new(IP, 80));
    node
}

/// Sends heartbeats and completes every probe with `outcome`, until `end`.
fn run_with_heartbeats(node: &mut TestNode, end: u64, outcome: Outcome) {
    let mut at = node.now.0;
    while at < end {
        at = (at + 1_000).min(end);
        node.run_to(at);
        node.beat(80, None);
        while !node.probes.is_empty() {
            node.report(outcome);
        }
    }
}

fn listed(node: &TestNode) -> Vec<(bool, usize)> {
    let instances = &node.published[&web()].instances;
    instances.iter().map(|instance| (instance.healthy, instance.metadata.iter().count())).collect()
}

#[test]
fn ephemeral_instances_are_not_checked_by_default() {
    let mut node = node();
    run_with_heartbeats(&mut node, 60_000, Outcome::Failed);
    assert_eq!((node.naming.counters().targets, listed(&node)), (0, vec![(true, 0)]));
}

#[test]
fn check_overrides_heartbeats_until_it_passes() {
    let mut node = node();
    set_checker(&mut node, "HTTP");
    run_with_heartbeats(&mut node, 40_000, Outcome::Failed);
    assert_eq!(listed(&node), [(false, 0)]);
    let explanation = node.naming.explain(node.now, &web(), IP, 80).unwrap();
    assert_eq!(
        (explanation.checker.as_deref(), explanation.is_responsible, explanation.instance.healthy),
        (Some("HTTP"), true, false)
    );
    run_with_heartbeats(&mut node, 80_000, Outcome::Passed);
    assert_eq!(listed(&node), [(true, 0)]);
}

#[test]
fn check_result_is_removed_with_the_checker_or_instance() {
    let mut node = node();
    set_checker(&mut node, "HTTP");
    run_with_heartbeats(&mut node, 40_000, Outcome::Failed);
    set_checker(&mut node, "NONE");
    assert_eq!((node.naming.counters().targets, listed(&node)), (0, vec![(true, 0)]));
    set_checker(&mut node, "HTTP");
    run_with_heartbeats(&mut node, 80_000, Outcome::Failed);
    let client = ClientId::address(IP, 80, true);
    node.step(|naming, now| naming.deregister(now, &client, &web()));
    assert_eq!(node.naming.counters().targets, 0);
    node.run_to(200_000);
    let left = node.rows.0.keys().filter(|key| matches!(key, RowKey::Overlay(..))).count();
    assert_eq!(left, 0);
}

#[test]
fn instance_of_a_connection_is_checked_by_one_member() {
    let (ids, mut checks) = ([1, 2, 3].map(NodeId), 0);
    for id in ids {
        let mut node = TestNode::new(NamingOptions::default());
        node.naming.join(id);
        let others = ids.into_iter().filter(|other| *other != id).map(|other| (other, true)).collect();
        node.step(|naming, now| naming.set_view(now, MemberView { others }));
        let client = ClientId::Connection("1_127.0.0.1_5000".into());
        node.step(|naming, now| naming.register(now, &client, &web(), Instance::new(IP, 80))).unwrap();
        set_checker(&mut node, "HTTP");
        node.run_to(30_000);
        checks += usize::from(!node.probes.is_empty());
    }
    assert_eq!(checks, 1);
}
