//! Health checks of ephemeral instances.

use super::*;
use crate::service::{CheckerSettings, ClusterSettings};

/// Sets the checker of the service cluster `DEFAULT`.
fn set_checker(node: &mut Node, kind: &str) {
    let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
    let settings = ClusterSettings { checker, ..ClusterSettings::default() };
    let (service, cluster) = (web(), "DEFAULT".to_owned());
    node.propose(Command::UpdateCluster { service, ephemeral: true, cluster, settings });
}

fn node() -> Node {
    let mut node = Node::new(Options::default());
    node.register(Instance::new(IP, 80));
    node
}

/// Sends heartbeats and completes every probe with `outcome`, until `end`.
fn live(node: &mut Node, end: u64, outcome: Outcome) {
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

fn shown(node: &Node) -> Vec<(bool, usize)> {
    let instances = &node.published[&web()].instances;
    instances.iter().map(|instance| (instance.healthy, instance.metadata.iter().count())).collect()
}

#[test]
fn nobody_is_checked_who_was_not_asked_for() {
    let mut node = node();
    live(&mut node, 60_000, Outcome::Failed);
    assert_eq!((node.naming.counters().targets, shown(&node)), (0, vec![(true, 0)]));
}

#[test]
fn a_check_turns_an_instance_that_goes_on_beating_and_turns_it_back() {
    let mut node = node();
    set_checker(&mut node, "HTTP");
    live(&mut node, 40_000, Outcome::Failed);
    assert_eq!(shown(&node), [(false, 0)]);
    let why = node.naming.explain(node.now, &web(), IP, 80).unwrap();
    assert_eq!((why.checker.as_deref(), why.judged_here, why.instance.healthy), (Some("HTTP"), true, false));
    live(&mut node, 80_000, Outcome::Passed);
    assert_eq!(shown(&node), [(true, 0)]);
}

#[test]
fn what_was_found_goes_with_the_checker_and_with_the_instance() {
    let mut node = node();
    set_checker(&mut node, "HTTP");
    live(&mut node, 40_000, Outcome::Failed);
    set_checker(&mut node, "NONE");
    assert_eq!((node.naming.counters().targets, shown(&node)), (0, vec![(true, 0)]));
    set_checker(&mut node, "HTTP");
    live(&mut node, 80_000, Outcome::Failed);
    let client = ClientId::address(IP, 80, true);
    node.step(|naming, now| naming.deregister(now, &client, &web()));
    assert_eq!(node.naming.counters().targets, 0);
    node.run_to(200_000);
    let left = node.rows.0.keys().filter(|key| matches!(key, RowKey::Overlay(..))).count();
    assert_eq!(left, 0);
}

#[test]
fn one_member_checks_also_what_connections_registered() {
    let (ids, mut checks) = ([1, 2, 3].map(NodeId), 0);
    for id in ids {
        let mut node = Node::new(Options::default());
        node.naming.join(id);
        let others = ids.into_iter().filter(|other| *other != id).map(|other| (other, true)).collect();
        node.step(|naming, now| naming.set_view(now, View { others }));
        let client = ClientId::Connection("1_127.0.0.1_5000".into());
        node.step(|naming, now| naming.register(now, &client, &web(), Instance::new(IP, 80))).unwrap();
        set_checker(&mut node, "HTTP");
        node.run_to(30_000);
        checks += usize::from(!node.probes.is_empty());
    }
    assert_eq!(checks, 1);
}
