//! Roles: protection, failovers, and facts that cannot be committed.

use super::facts::{PRIMARY, REPLICA, ROLE, check, check_with_code, listed, node, pairs, role};
use super::*;
use crate::cluster::fitness::Freshness;
use Outcome::{Failed, FailedNow, Inconclusive, Passed};

pub(super) const SINGLE_PRIMARY: &[(&str, &str)] = &[("muster.single-primary", "true")];

/// Returns the ports that a client sees as healthy.
pub(super) fn shown(node: &TestNode) -> Vec<u16> {
    let found = node.published[&web()].select(&InstanceQuery::default());
    let healthy = found.instances.iter().filter(|one| one.is_shown_healthy(found.protected));
    let ports: Vec<u16> = healthy.map(|one| one.port).collect();
    assert_eq!(
        node.published[&web()].summary(Protection::Nacos, ServiceState::Working).effective_healthy,
        ports.len()
    );
    ports
}

/// Returns a node whose check accepts only the primary, at port 1.
fn pair(metadata: &[(&str, &str)]) -> TestNode {
    with_first_verdicts(node(metadata, &[1, 2]))
}

pub(super) fn with_first_verdicts(mut node: TestNode) -> TestNode {
    check(&mut node, 1, Passed, PRIMARY);
    check(&mut node, 2, Failed, REPLICA);
    assert_eq!(shown(&node), [1]);
    node
}

pub(super) fn deregister(node: &mut TestNode, port: u16) {
    node.propose(Command::DeregisterInstance { service: web(), address: at(port).address() });
}

#[test]
fn each_change_of_role_takes_one_check() {
    let mut node = pair(&[]);
    for (old, new) in [(1, 2), (2, 1)].repeat(3) {
        check(&mut node, old, Failed, REPLICA);
        assert_eq!(shown(&node), [0_u16; 0]);
        check(&mut node, new, Passed, PRIMARY);
        assert_eq!((shown(&node), listed(&node, new)), (vec![new], Metadata::new()));
    }
}

#[test]
fn protection_revives_neither_the_replica_nor_the_dead_primary() {
    let mut node = pair(&[]);
    node.propose(Command::UpdateService {
        service: web(),
        ephemeral: false,
        protect_threshold: 1.0,
        metadata: Metadata::new(),
        selector: crate::model::service::Selector::None,
    });
    check(&mut node, 1, FailedNow, &[]);
    assert_eq!(shown(&node), [0_u16; 0]);
    check(&mut node, 2, Passed, PRIMARY);
    for outcome in [FailedNow, Inconclusive] {
        check(&mut node, 1, outcome, &[]);
        assert_eq!(shown(&node), [2]);
    }
}

#[test]
fn replica_stays_unhealthy_when_it_is_registered_again_or_dies() {
    let mut node = pair(&[]);
    node.register_persistent(Instance { weight: 2.0, ..persistent(2) });
    assert_eq!(shown(&node), [1]);
    [2, 1].into_iter().for_each(|port| check(&mut node, port, FailedNow, &[]));
    assert_eq!(shown(&node), [0_u16; 0]);
}

#[test]
fn lagging_and_dead_replicas_keep_their_thresholds_and_protection() {
    let mut node = node(&[], &[1, 2, 3]);
    check(&mut node, 1, Failed, PRIMARY);
    [2, 3].into_iter().for_each(|port| check(&mut node, port, Passed, REPLICA));
    check(&mut node, 3, FailedNow, &[]);
    for _ in 0..3 {
        assert_eq!(shown(&node), [2]);
        check_with_code(&mut node, 2, (Failed, "db.lag"), REPLICA);
    }
    assert_eq!((shown(&node), HealthCounts::of(&node.published[&web()].instances).working), (vec![2, 3], 0));
}

#[test]
fn failure_in_an_accepted_role_needs_the_thresholds() {
    let mut node = pair(&[]);
    for (outcome, before) in [(Failed, vec![1]), (Passed, vec![])] {
        for _ in 0..3 {
            assert_eq!(shown(&node), before);
            check(&mut node, 1, outcome, PRIMARY);
        }
    }
    assert_eq!(shown(&node), [1]);
}

#[test]
fn new_instance_of_a_single_primary_service_is_checked_at_once() {
    let mut node = node(SINGLE_PRIMARY, &[1]);
    node.run_to(100);
    assert_eq!(node.probes.len(), 1);
}

#[test]
fn facts_end_with_the_registration_even_if_their_removal_is_lost() {
    for is_lost in [false, true] {
        let mut node = node(ROLE, &[1]);
        check(&mut node, 1, Passed, PRIMARY);
        node.drops_proposals = is_lost;
        deregister(&mut node, 1);
        node.register_persistent(persistent(1));
        assert_eq!(listed(&node, 1), Metadata::new());
        node.drops_proposals = false;
        node.probes.clear();
        check(&mut node, 1, Passed, PRIMARY);
        assert_eq!(listed(&node, 1), pairs(&[("muster.fact.role", "primary")]));
        assert!(node.naming.checks.roles().masks(&web()).is_none());
    }
}

#[test]
fn facts_of_an_ephemeral_instance_end_with_its_last_connection() {
    let mut node = node(ROLE, &[]);
    node.propose(Command::DeleteService { service: web() });
    let mut stored = ServiceMetadata { ephemeral: true, metadata: pairs(ROLE), ..ServiceMetadata::default() };
    stored.clusters.insert("DEFAULT".into(), ClusterSettings::default());
    node.propose(Command::CreateService { service: web(), metadata: stored });
    let [first, second] = ["a", "b"].map(|id| ClientId::Connection(id.into()));
    let register = |node: &mut TestNode, client| {
        node.step(|naming, now| naming.register(now, client, &web(), at(1))).unwrap();
    };
    register(&mut node, &first);
    check(&mut node, 1, Passed, PRIMARY);
    register(&mut node, &second);
    node.step(|naming, now| naming.disconnect(now, &first));
    assert_eq!(role(&node, 1).as_deref(), Some("primary"));
    node.step(|naming, now| naming.disconnect(now, &second));
    register(&mut node, &first);
    assert_eq!(role(&node, 1), None);
}

#[test]
fn demotion_that_cannot_be_committed_applies_locally() {
    let mut node = pair(&[("muster.facts", "role,version")]);
    node.drops_proposals = true;
    check(&mut node, 1, Failed, REPLICA);
    check(&mut node, 2, Passed, PRIMARY);
    node.run_to(node.now.0 + 1_100);
    for outcome in [Failed, Inconclusive, FailedNow] {
        assert_eq!((shown(&node), role(&node, 1), role(&node, 2)), (vec![], None, Some("replica".into())));
        assert!([1, 2].iter().all(|port| listed(&node, *port).get("muster.facts.stale") == Some("true")));
        check(&mut node, 1, outcome, &[]);
    }
    node.drops_proposals = false;
    for _ in 0..2 {
        check(&mut node, 1, Failed, REPLICA);
        check(&mut node, 2, Passed, PRIMARY);
    }
    assert_eq!((shown(&node), role(&node, 2)), (vec![2], Some("primary".into())));
    assert!(node.naming.checks.roles().masks(&web()).is_none());
}

#[test]
fn member_that_is_behind_marks_the_facts_that_it_cannot_confirm() {
    let mut node = node(ROLE, &[]);
    let ports = 1..=8;
    for port in ports.clone() {
        node.register_persistent(persistent(port));
        check(&mut node, port, Passed, REPLICA);
    }
    node.naming.join(NodeId(1));
    let view = MemberView { suspected: Default::default(), others: [(NodeId(2), true)].into() };
    node.step(|naming, now| naming.set_view(now, view));
    let stale = |node: &TestNode| -> Vec<u16> {
        ports.clone().filter(|port| listed(node, *port).get("muster.facts.stale").is_some()).collect()
    };
    let remote: Vec<u16> = ports
        .clone()
        .filter(|port| node.naming.view().responsible_member(IP, *port) == Some(NodeId(2)))
        .collect();
    assert!((1..8).contains(&remote.len()), "{remote:?}");
    node.step(|naming, now| naming.checks.set_freshness(now, Freshness::Behind { since: now }));
    node.run_to(node.now.0 + 4_000);
    assert_eq!(stale(&node), [0_u16; 0], "an election marks nothing");
    node.run_to(node.now.0 + 7_000);
    assert_eq!(stale(&node), remote);
    node.step(|naming, now| naming.checks.set_freshness(now, Freshness::Fresh));
    assert_eq!(stale(&node), [0_u16; 0]);
}
