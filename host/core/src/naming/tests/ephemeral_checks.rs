//! Health checks of ephemeral instances.

use super::*;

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
    assert_eq!((node.naming.view().counters().targets, listed(&node)), (0, vec![(true, 0)]));
}

#[test]
fn check_overrides_heartbeats_until_it_passes() {
    let mut node = node();
    node.set_check("HTTP", &[]);
    run_with_heartbeats(&mut node, 40_000, Outcome::Failed);
    assert_eq!(listed(&node), [(false, 0)]);
    let explanation = node.naming.view().explain(node.now, &web(), IP, 80).unwrap();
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
    node.set_check("HTTP", &[]);
    run_with_heartbeats(&mut node, 40_000, Outcome::Failed);
    node.set_check("NONE", &[]);
    assert_eq!((node.naming.view().counters().targets, listed(&node)), (0, vec![(true, 0)]));
    node.set_check("HTTP", &[]);
    run_with_heartbeats(&mut node, 80_000, Outcome::Failed);
    let client = ClientId::address(IP, 80, true);
    node.step(|naming, now| naming.deregister(now, &client, &web()));
    assert_eq!(node.naming.view().counters().targets, 0);
    node.run_to(210_000);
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
        node.step(|naming, now| naming.set_view(now, MemberView { suspected: Default::default(), others }));
        let client = ClientId::Connection("1_127.0.0.1_5000".into());
        node.step(|naming, now| naming.register(now, &client, &web(), Instance::new(IP, 80))).unwrap();
        node.set_check("HTTP", &[]);
        node.run_to(30_000);
        checks += usize::from(!node.probes.is_empty());
    }
    assert_eq!(checks, 1);
}

fn failed_node() -> TestNode {
    let mut node = node();
    node.set_check("HTTP", &[]);
    run_with_heartbeats(&mut node, 40_000, Outcome::Failed);
    assert_eq!(listed(&node), [(false, 0)]);
    node
}

#[test]
fn failure_outlasts_a_restart_of_the_application_only_with_its_check() {
    for (kind, is_healthy) in [("HTTP", false), ("NONE", true)] {
        let mut node = failed_node();
        node.step(|naming, now| naming.deregister(now, &ClientId::address(IP, 80, true), &web()));
        node.set_check(kind, &[]);
        node.register(at(80));
        assert_eq!(listed(&node), [(is_healthy, 0)], "{kind}");
    }
}

#[test]
fn stored_results_are_withdrawn_after_a_start_without_the_check() {
    let mut node = TestNode::new(NamingOptions::default());
    let overlay = Overlay {
        metadata: [("muster.checked", "failed"), ("muster.warning", "slow"), ("zone", "a")]
            .into_iter()
            .collect(),
        facts: [(crate::verdicts::facts::KEY_ROLE, "primary")].into_iter().collect(),
        ..Overlay::default()
    };
    let key = RowKey::Overlay(web(), at(80).metadata_id());
    let row = Row::Overlay(overlay);
    node.rows.0.insert(key.clone(), row.clone());
    node.step(|naming, now| naming.apply_committed(now, RowChange { key, row: Some(row) }));
    node.register(at(80));
    assert_eq!(*node.published[&web()].instances[0], with(80, &[("zone", "a")]));
}

#[test]
fn lost_withdrawal_is_repeated() {
    let mut node = failed_node();
    node.drops_proposals = true;
    node.set_check("NONE", &[]);
    run_with_heartbeats(&mut node, 60_000, Outcome::Failed);
    node.drops_proposals = false;
    run_with_heartbeats(&mut node, 66_000, Outcome::Failed);
    assert_eq!(listed(&node), [(true, 0)]);
}

#[test]
fn member_withdraws_a_failure_only_once_the_instance_is_its_own() {
    let mut node = TestNode::new(NamingOptions::default());
    node.naming.join(NodeId(1));
    let view =
        |is_serving| MemberView { suspected: Default::default(), others: [(NodeId(2), is_serving)].into() };
    node.step(Naming::load);
    node.run_to(120_000);
    node.step(|naming, now| naming.set_view(now, view(true)));
    assert!(node.naming.is_loaded());
    let port = (80..999).find(|port| !node.naming.owns(&ClientId::address(IP, *port, true))).unwrap();
    node.register(at(port));
    let edit = MetadataEdit::Put([("muster.checked", "failed")].into_iter().collect());
    node.propose(Command::BatchMetadata { service: web(), metadata_ids: vec![at(port).metadata_id()], edit });
    node.run_to(126_000);
    assert_eq!(listed(&node), [(false, 0)], "the other member may have a rule for it");
    node.step(|naming, now| naming.set_view(now, view(false)));
    node.run_to(132_000);
    assert_eq!(listed(&node), [(true, 0)]);
}

#[test]
fn instance_that_joins_a_batch_loses_its_failure_and_is_reported() {
    let mut node = failed_node();
    let client = ClientId::address(IP, 80, true);
    node.step(|naming, now| naming.batch_register(now, &client, &web(), vec![at(80), at(81)])).unwrap();
    run_with_heartbeats(&mut node, 60_000, Outcome::Failed);
    assert_eq!(listed(&node), [(true, 0); 2]);
    assert!(node.published[&web()].checks.skips_batches());
    assert_eq!(node.naming.view().counters().unchecked, []);
    node.register(at(80));
    run_with_heartbeats(&mut node, 80_000, Outcome::Failed);
    assert_eq!((listed(&node), node.naming.view().counters().unchecked), (vec![(false, 0)], vec![]));
}
