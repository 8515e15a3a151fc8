//! The effects of a member's fitness on its checks, its pushes and the clients of the others.

use super::*;
use crate::cluster::{DistroMessage, PublicationKey, PublicationRecord, PublicationState, Version};

const ISOLATED: Fitness = Fitness { has_quorum: false, ..Fitness::FIT };
const WITHDRAWN: Fitness = Fitness { defect: Some(Defect::Stale), is_withdrawn: true, ..Fitness::FIT };

impl TestNode {
    fn set_fitness(&mut self, fitness: Fitness) {
        self.step(|naming, now| naming.set_fitness(now, fitness));
    }

    fn set_peers_serving(&mut self, is_serving: bool) {
        let others = [NodeId(2), NodeId(3)].map(|id| (id, is_serving)).into();
        self.step(|naming, now| naming.set_view(now, MemberView { suspected: Default::default(), others }));
    }

    fn receive_from_peer(&mut self, client: &ClientId, port: u16) {
        let record = PublicationRecord {
            key: PublicationKey::new(client, &web()),
            version: Version::new(1, NodeId(2)),
            state: PublicationState::Live(vec![Arc::new(at(port))]),
            disconnected: false,
            deregistered: false,
            retained_for: None,
        };
        let sync = DistroMessage::Sync { seq: 1, records: vec![record] };
        self.step(|naming, now| naming.receive(now, NodeId(2), sync));
    }

    fn pushed_ports(&self) -> Vec<Vec<u16>> {
        self.pushes.iter().map(|(_, ports, _)| ports.clone()).collect()
    }

    /// Advances the clock like [`TestNode::run_to`], while the subscriber keeps polling.
    fn poll_to(&mut self, end: u64) {
        while self.now.0 < end {
            self.subscribe("");
            self.run_to(end.min(self.now.0 + 10_000));
        }
    }
}

fn member() -> TestNode {
    let mut node = node();
    node.naming.join(NodeId(1));
    node.set_peers_serving(true);
    node
}

#[test]
fn withdrawn_member_checks_nothing_and_expires_nothing_even_without_a_serving_peer() {
    for is_serving in [true, false] {
        let mut node = node_with_second_opinions();
        node.set_peers_serving(is_serving);
        node.set_fitness(WITHDRAWN);
        node.run_to(60_000);
        assert!(node.probes.is_empty());
        assert!((1..100).all(|port| !node.naming.owns(&ClientId::address(IP, port, true))));
        node.set_fitness(Fitness::FIT);
        node.run_to(70_000);
        assert!(!node.probes.is_empty());
    }
}

#[test]
fn isolated_member_stores_no_verdict_for_later() {
    let mut node = node_with_second_opinions();
    node.set_peers_serving(false);
    node.set_fitness(ISOLATED);
    for _ in 0..5 {
        run_until_probe(&mut node);
        node.report(Outcome::Failed);
    }
    node.set_fitness(Fitness::FIT);
    run_until_probe(&mut node);
    node.report(Outcome::Failed);
    assert!(node.listed()[0].1, "the failures during the isolation do not count");
    run_until_probe(&mut node);
    node.report(Outcome::Failed);
    assert!(!node.listed()[0].1);
}

#[test]
fn failure_that_no_member_responds_to_changes_nothing() {
    let mut node = node_with_second_opinions();
    fail_twice(&mut node);
    let (id, _) = node.opinion_requests.pop().unwrap();
    node.step(|naming, now| naming.receive_opinions(now, id, &[]));
    assert!(node.listed()[0].1);
}

#[test]
fn instance_recovers_although_its_member_cannot_reach_it() {
    let mut node = node_with_second_opinions();
    let verdicts = [[Outcome::Failed; 2], [Outcome::Passed, Outcome::Failed], [Outcome::Passed; 2]];
    let mut seen = Vec::new();
    for outcomes in verdicts {
        while node.opinion_requests.is_empty() {
            run_until_probe(&mut node);
            node.report(Outcome::Failed);
        }
        let (id, _) = node.opinion_requests.pop().unwrap();
        node.step(|naming, now| naming.receive_opinions(now, id, &outcomes));
        seen.push((node.now, node.listed()[0].1));
    }
    assert_eq!(seen.iter().map(|(_, healthy)| *healthy).collect::<Vec<_>>(), [false, false, true]);
    assert!(seen.windows(2).all(|pair| pair[1].0.since(pair[0].0) >= Millis::from_secs(10)), "{seen:?}");
}

#[test]
fn isolated_member_keeps_the_clients_of_others_for_the_grace_and_expires_its_own() {
    let mut node = member();
    node.receive_from_peer(&ClientId::Connection("1_10.0.0.5_1".into()), 1);
    node.receive_from_peer(&ClientId::address(IP, 2, true), 2);
    // One client sends every third heartbeat here, and one all of them.
    [3, 4].into_iter().for_each(|port| node.register(at(port)));
    node.set_fitness(ISOLATED);
    for second in (5..=60).step_by(5) {
        node.run_to(second * 1_000);
        node.set_peers_serving(second < 20);
        node.beat(4, None);
        if second % 15 == 10 {
            node.beat(3, None);
        }
    }
    node.run_to(ISOLATION_GRACE.0 - 1_000);
    assert_eq!(node.listed(), [(1, true), (2, true), (3, true)]);
    node.run_to(ISOLATION_GRACE.0 + 35_000);
    assert_eq!(node.listed(), []);
}

#[test]
fn member_without_a_quorum_that_hears_all_others_expires_their_clients() {
    let mut node = member();
    let port = (1..).find(|port| node.naming.owns(&ClientId::address(IP, *port, true))).unwrap();
    node.receive_from_peer(&ClientId::address(IP, port, true), port);
    node.set_fitness(ISOLATED);
    node.run_to(65_000);
    assert_eq!(node.listed(), []);
}

#[test]
fn member_that_restarts_in_isolation_keeps_its_last_known_instances() {
    let mut node = member();
    node.step(|naming, now| naming.restore_last_known(now, [(web(), vec![at(80)])]));
    node.set_fitness(Fitness::STARTING);
    node.run_to(15_000);
    node.set_fitness(Fitness { has_caught_up: false, ..ISOLATED });
    node.run_to(600_000);
    node.set_fitness(Fitness::FIT);
    node.run_to(600_000 + RESTART_HOLD.0 - 1);
    assert_eq!(node.listed(), [(80, true)]);
    node.run_to(600_000 + RESTART_HOLD.0);
    assert_eq!(node.listed(), []);
}

#[test]
fn list_that_a_query_would_not_get_is_pushed_only_once_it_would() {
    let mut node = member();
    node.set_fitness(Fitness::STARTING);
    node.poll_to(2 * RESTART_HOLD.0);
    assert_eq!(node.pushed_ports(), [[0_u16; 0]; 0], "the service may have persistent instances");
    node.receive_from_peer(&ClientId::Connection("1_10.0.0.5_1".into()), 1);
    node.poll_to(node.now.0 + 1_000);
    node.set_fitness(WITHDRAWN);
    node.receive_from_peer(&ClientId::Connection("1_10.0.0.5_2".into()), 2);
    node.poll_to(node.now.0 + 1_000);
    assert_eq!(node.pushed_ports(), [[1]]);
    node.set_fitness(Fitness::FIT);
    node.poll_to(node.now.0 + 1_000);
    assert_eq!(node.pushed_ports(), [vec![1], vec![1, 2]]);
}
